use std::io::IoSlice;

use super::*;
use crate::StoreSizes;
use crate::faults::{DiskFault, DiskFaultRule, Operation};
use crate::mem_disk::{MemDisk, PowerCut};
use crate::os_disk::OsDisk;

const SEGMENT: &str = "t-0/0.log";
const NEW: &str = "t-0/0.log.cleaned";

/// Creates a segment of two and a half steps and its successor, and starts the reclaimer.
fn fill(disk: &dyn Disk) -> Vec<u8> {
    let old = vec![7; usize::try_from(disk.sizes().reclaim_step_bytes * 5 / 2).unwrap()];
    disk.create_dir(Path::new("t-0")).unwrap();
    for (name, bytes) in [(SEGMENT, &old[..]), (NEW, b"new")] {
        disk.create(Path::new(name)).unwrap().write_at(&[IoSlice::new(bytes)], 0).unwrap();
    }
    disk.sync_all().unwrap();
    disk.reclaimer().unwrap().start(Box::new(|| {}));
    old
}

fn small_disk() -> MemDisk {
    MemDisk::with_sizes(StoreSizes { reclaim_step_bytes: 1_024, ..StoreSizes::REAL })
}

fn remove(disk: &dyn Disk) -> io::Result<()> {
    gently(disk, || disk.remove(Path::new(SEGMENT)))
}

fn gently(disk: &dyn Disk, change: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    let held = HeldFile::open(disk, Path::new(SEGMENT));
    change().map(|()| held.hand_over())
}

/// Takes a step, and returns the sizes of the files that are held.
fn step(disk: &dyn Disk, now_ms: i64) -> (NextReclaimStep, Vec<u64>) {
    let reclaimer = disk.reclaimer().unwrap();
    let next = reclaimer.step(disk, now_ms, false).unwrap();
    let sizes: Vec<u64> = reclaimer.0.lock().files.iter().map(|removed| removed.file.size().unwrap()).collect();
    assert_eq!(reclaimer.waiting_bytes(), sizes.iter().sum::<u64>());
    (next, sizes)
}

#[test]
fn a_power_cut_at_any_step_brings_back_no_shortened_segment() {
    for is_replaced in [false, true] {
        let mut has_ended = false;
        for changes in 0..12 {
            let disk = small_disk();
            let old = fill(&disk);
            disk.power().off_after(changes);
            let replace = || gently(&disk, || disk.rename(Path::new(NEW), Path::new(SEGMENT)));
            if (if is_replaced { replace() } else { remove(&disk) }).is_ok() {
                let mut steps = std::iter::from_fn(|| disk.reclaimer()?.step(&disk, 0, false).ok());
                has_ended |= steps.any(|next| next == NextReclaimStep::WhenWoken);
            }
            for cut in (0..20).map(PowerCut::Seed).chain([PowerCut::LoseAll, PowerCut::LoseNothing]) {
                match disk.crash(cut).content(Path::new(SEGMENT)) {
                    Ok(found) => assert!(found == old || is_replaced && found == b"new", "{changes} {cut:?}"),
                    Err(error) => assert!(!is_replaced, "{changes} {cut:?}: {error}"),
                }
            }
        }
        assert!(has_ended);
    }
}

#[test]
fn a_segment_is_shortened_only_without_readers_and_other_links() {
    let dir = tempfile::tempdir().unwrap();
    let disk = OsDisk::new(dir.path()).unwrap();
    let whole = vec![fill(&disk).len() as u64];
    let reader = OsDisk::read_only(dir.path()).unwrap().open(Path::new(SEGMENT)).unwrap();
    remove(&disk).unwrap();
    assert!(!disk.exists(Path::new(SEGMENT)).unwrap());
    assert_eq!(step(&disk, 0), (NextReclaimStep::AfterPause, whole.clone()));
    drop(reader);
    assert_eq!(step(&disk, 0), (NextReclaimStep::AfterPause, vec![8 << 20]));
    assert_eq!(step(&disk, HURRY_MS), (NextReclaimStep::AtOnce, vec![4 << 20]));
    assert_eq!(
        [step(&disk, 0), step(&disk, 0)],
        [(NextReclaimStep::AfterPause, vec![]), (NextReclaimStep::WhenWoken, vec![])]
    );

    let dir = tempfile::tempdir().unwrap();
    let disk = OsDisk::new(dir.path()).unwrap();
    fill(&disk);
    disk.link(Path::new(SEGMENT), &disk, Path::new("backup")).unwrap();
    remove(&disk).unwrap();
    assert_eq!(step(&disk, 0), (NextReclaimStep::AfterPause, vec![]));
    assert_eq!(vec![disk.size(Path::new("backup")).unwrap()], whole);
}

#[test]
fn short_space_or_a_long_wait_frees_at_once_and_a_failed_flush_is_reported() {
    let disk = small_disk();
    fill(&disk);
    remove(&disk).unwrap();
    assert_eq!([step(&disk, 0).1, step(&disk, GIVE_UP_MS).1], [vec![2_048], vec![]]);

    let disk = small_disk();
    fill(&disk);
    remove(&disk).unwrap();
    disk.set_capacity(SHORT_BYTES);
    assert_eq!(step(&disk, 0), (NextReclaimStep::AtOnce, vec![]));

    let disk = small_disk();
    fill(&disk);
    remove(&disk).unwrap();
    disk.faults().add(DiskFaultRule::once(Operation::Sync, "t-0", DiskFault::Io));
    assert!(matches!(disk.reclaimer().unwrap().step(&disk, 0, false), Err(StoreError::Broken(_))));
}

#[test]
fn segments_and_chunks_wait_from_a_quarter_of_a_step_on() {
    for (name, bytes, waits) in
        [("t-0/1.log", 256, true), ("t-0/1.log", 255, false), ("chunks/1", 2_048, true), ("t-0/1.index", 2_048, false)]
    {
        let disk = small_disk();
        fill(&disk);
        disk.create_dir(Path::new(CHUNKS)).unwrap();
        disk.create(Path::new(name)).unwrap().write_at(&[IoSlice::new(&vec![7; bytes])], 0).unwrap();
        let held = HeldFile::open(&disk, Path::new(name));
        disk.remove(Path::new(name)).unwrap();
        held.hand_over();
        assert_eq!(disk.reclaimer().unwrap().waiting_bytes() > 0, waits, "{name} of {bytes} bytes");
    }
}

#[test]
fn chunks_that_are_removed_together_wake_once_and_wait_from_then_on() {
    let disk = small_disk();
    let (woken, wakes) = std::sync::mpsc::channel();
    disk.reclaimer().unwrap().start(Box::new(move || woken.send(()).unwrap()));
    disk.create_dir(Path::new(CHUNKS)).unwrap();
    for name in ["chunks/1", "chunks/2", "chunks/3"].map(Path::new) {
        disk.create(name).unwrap().write_at(&[IoSlice::new(&[7; 2_048])], 0).unwrap();
        let held = HeldFile::open(&disk, name);
        disk.remove(name).unwrap();
        held.hand_over();
    }
    assert_eq!(wakes.try_iter().count(), 1);
    assert_eq!(step(&disk, 0), (NextReclaimStep::AfterPause, vec![2_048, 2_048]));
    assert_eq!(step(&disk, HURRY_MS), (NextReclaimStep::AtOnce, vec![2_048]));
}
