use oncelog_engine::coordinator::rows::{ChangedRows, RowKey, RowValue};

use super::*;
use crate::disk::File;
use crate::mem_disk::MemDisk;
use crate::meta::{CoordinatorStore, StoreWithReserve};

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;

fn write(disk: &MemDisk, name: &str, bytes: u64) -> io::Result<()> {
    let file: Arc<dyn File> = disk.create(Path::new(name))?;
    file.write_at(&[IoSlice::new(&vec![1; usize::try_from(bytes).unwrap()])], 0)
}

fn full(disk: &MemDisk, name: &str, bytes: u64) {
    let error = write(disk, name, bytes).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::StorageFull);
}

#[test]
fn thresholds_follow_the_disk_size_unless_configured() {
    let by_disk = SpaceLimits { reserve_bytes: 64 * MIB, ..SpaceLimits::default() };
    let set = SpaceLimits { reserve_bytes: 0, low_bytes: Some(5), high_bytes: None };
    let crossed = SpaceLimits { reserve_bytes: 1, low_bytes: Some(9), high_bytes: Some(3) };
    // The columns are the limits, the disk's size, and the expected low threshold, high threshold and reserve.
    let table = [
        (by_disk, 1000 * GIB, (256 * MIB, 512 * MIB, 64 * MIB)),
        (by_disk, 6 * GIB, (256 * MIB, 512 * MIB, 6 * GIB / 100)),
        (by_disk, 2000 * MIB, (100 * MIB, 200 * MIB, 20 * MIB)),
        (by_disk, 1000 * MIB, (50 * MIB, 100 * MIB, 10 * MIB)),
        (set, GIB, (5, 10, 0)),
        (crossed, GIB, (9, 9, 1)),
        (SpaceLimits::OFF, GIB, (0, 0, 0)),
    ];
    for (limits, capacity, (low, high, reserve)) in table {
        assert_eq!(limits.thresholds(capacity), SpaceThresholds { low, high, reserve }, "{limits:?} on {capacity}");
    }
}

#[test]
fn records_are_refused_from_the_low_threshold_until_the_high_one() {
    let disk = MemDisk::default();
    disk.set_capacity(1000);
    let limits = SpaceLimits { reserve_bytes: 0, low_bytes: Some(100), high_bytes: Some(300) };
    let space = DiskSpace::new(Arc::new(disk.clone()), limits);
    assert_eq!(space.level(), SpaceLevel::Ample, "before the first measurement");
    use SpaceLevel::{Ample, Low};
    let steps = [(0, Ample), (900, Ample), (901, Low), (900, Low), (701, Low), (700, Ample), (900, Ample), (1000, Low)];
    for (used, level) in steps {
        write(&disk, "a", used).unwrap();
        disk.open(Path::new("a")).unwrap().truncate(used).unwrap();
        let measured = space.measure().unwrap();
        assert_eq!((measured.free, measured.level, space.level()), (1000 - used, level, level), "{used} used");
        let alarms = space.alarms();
        assert_eq!(alarms.len(), usize::from(level == Low));
        for word in ["below 100 (storage.low_free_bytes)", "300 (storage.high_free_bytes)"] {
            assert!(alarms.iter().all(|alarm| alarm.contains(word)), "{alarms:?}");
        }
    }
    let disk = MemDisk::default();
    disk.set_capacity(0);
    let space = DiskSpace::new(Arc::new(disk), SpaceLimits::OFF);
    assert_eq!(space.measure().unwrap().level, Ample, "never, if it is turned off");
}

#[test]
fn the_reserve_is_fully_written_spent_once_and_renewed() {
    let disk = MemDisk::default();
    disk.set_capacity(1000 * KIB);
    let limits = SpaceLimits { reserve_bytes: 4 * KIB, low_bytes: Some(KIB), high_bytes: Some(2 * KIB) };
    let space = DiskSpace::new(Arc::new(disk.clone()), limits);
    assert!(!space.spend_reserve().unwrap(), "there is none yet");
    assert!(!renewed(&space), "nothing was measured yet");
    space.measure().unwrap();
    assert!(renewed(&space) && !renewed(&space));
    let content = disk.content(Path::new(RESERVE)).unwrap();
    assert_eq!(content.len() as u64, 4 * KIB);
    assert!(content.chunks(512).all(|sector| sector.iter().any(|byte| *byte != 0)), "not sparse");
    write(&disk, "a", 996 * KIB).unwrap();
    full(&disk, "b", 1);
    assert!(space.spend_reserve().unwrap() && !space.spend_reserve().unwrap());
    write(&disk, "b", KIB).unwrap();
    assert_eq!((space.times_spent(), space.level(), space.alarms().len()), (1, SpaceLevel::Low, 2), "not for records");
    space.measure().unwrap();
    assert!(!renewed(&space), "3 KiB are not enough");
    disk.remove(Path::new("a")).unwrap();
    space.measure().unwrap();
    assert!(renewed(&space));
    assert!(space.alarms().is_empty());
    // The next process finds the reserve.
    let next = DiskSpace::new(Arc::new(disk), limits);
    assert!(next.spend_reserve().unwrap());
}

#[test]
fn a_missing_reserve_is_reported_until_it_is_created() {
    let disk = MemDisk::default();
    disk.set_capacity(1000 * KIB);
    let limits = SpaceLimits { reserve_bytes: 4 * KIB, low_bytes: Some(KIB), high_bytes: Some(2 * KIB) };
    let space = DiskSpace::new(Arc::new(disk.clone()), limits);
    space.measure().unwrap();
    assert!(space.alarms().is_empty(), "the reserve is about to be created");
    assert!(renewed(&space) && space.spend_reserve().unwrap());
    write(&disk, "a", 995 * KIB).unwrap();
    let next = DiskSpace::new(Arc::new(disk.clone()), limits);
    next.measure().unwrap();
    let alarms = next.alarms();
    assert!(next.level() == SpaceLevel::Ample && alarms.len() == 1 && alarms[0].contains(RESERVE), "{alarms:?}");
    let without = DiskSpace::new(Arc::new(disk.clone()), SpaceLimits { reserve_bytes: 0, ..limits });
    without.measure().unwrap();
    assert!(without.alarms().is_empty(), "none is wanted");
    disk.remove(Path::new("a")).unwrap();
    next.measure().unwrap();
    assert!(renewed(&next) && next.alarms().is_empty());
}

fn renewed(space: &DiskSpace) -> bool {
    match space.renew_reserve(&|| false).unwrap() {
        ReserveRenewal::Created => true,
        ReserveRenewal::NotDue | ReserveRenewal::Interrupted => false,
        ReserveRenewal::Failed(error) => panic!("{error}"),
    }
}

#[test]
fn a_partial_reserve_is_removed() {
    use crate::faults::{DiskFault, DiskFaultRule, Operation};
    for (operation, after) in [(Operation::Write, 1), (Operation::Sync, 0), (Operation::Rename, 0)] {
        let disk = MemDisk::default();
        let limits = SpaceLimits { reserve_bytes: 4 * MIB, ..SpaceLimits::OFF };
        let space = DiskSpace::new(Arc::new(disk.clone()), limits);
        space.measure().unwrap();
        disk.faults().add(DiskFaultRule { after, ..DiskFaultRule::once(operation, "", DiskFault::NoSpace) });
        assert!(matches!(space.renew_reserve(&|| false), Ok(ReserveRenewal::Failed(_))));
        assert_eq!(disk.used_bytes(), 0, "{operation:?}");
        assert!(renewed(&space));
        // A failed directory flush affects all files, so it is fatal.
        assert!(space.spend_reserve().unwrap());
        disk.faults().add(DiskFaultRule { after: 4, ..DiskFaultRule::once(Operation::Sync, "", DiskFault::Io) });
        assert!(matches!(space.renew_reserve(&|| false), Err(StoreError::Broken(_))));
    }
}

#[test]
fn a_stop_waits_for_one_part_of_the_reserve() {
    use crate::faults::Operation::{Create, Remove, Sync, Write};
    for parts in [0, 1, 3] {
        let disk = MemDisk::default();
        let space = DiskSpace::new(Arc::new(disk.clone()), SpaceLimits { reserve_bytes: 4 * MIB, ..SpaceLimits::OFF });
        space.measure().unwrap();
        disk.faults().start_recording();
        let renewal = space.renew_reserve(&|| disk.used_bytes() >= parts as u64 * MIB);
        assert!(matches!(renewal, Ok(ReserveRenewal::Interrupted)), "{renewal:?}");
        let done: Vec<_> = disk.faults().recorded().into_iter().map(|(operation, _)| operation).collect();
        assert_eq!(done, [vec![Create], [Write, Sync].repeat(parts), vec![Remove]].concat());
        assert!(disk.used_bytes() == 0 && renewed(&space));
    }
}

#[test]
fn an_unfinished_or_small_reserve_is_replaced() {
    let disk = MemDisk::default();
    write(&disk, "reserve.bin.tmp", KIB).unwrap();
    write(&disk, RESERVE, KIB).unwrap();
    let space = DiskSpace::new(Arc::new(disk.clone()), SpaceLimits { reserve_bytes: 4 * KIB, ..SpaceLimits::OFF });
    assert_eq!(disk.used_bytes(), KIB);
    space.measure().unwrap();
    assert!(renewed(&space) && !renewed(&space));
    assert_eq!(disk.used_bytes(), 4 * KIB);
}

/// A store that writes a fixed number of bytes for each commit.
struct Writing(MemDisk, u64, u64);

impl CoordinatorStore for Writing {
    fn commit(&mut self, _: &ChangedRows) -> Result<u64, StoreError> {
        write(&self.0, &format!("commit-{}", self.1), self.2).map_err(|e| StoreError::from_write("commit", &e))?;
        self.1 += 1;
        Ok(self.1)
    }

    fn checkpoint_if_due(&mut self, _: bool) -> Result<(), StoreError> {
        Ok(())
    }

    fn written(&self) -> u64 {
        self.1
    }

    fn close(self: Box<Self>) -> Result<(), StoreError> {
        Ok(())
    }
}

#[test]
fn a_commit_on_a_full_disk_is_retried_once_with_the_reserve() {
    let disk = MemDisk::default();
    disk.set_capacity(1000 * KIB);
    let space =
        Arc::new(DiskSpace::new(Arc::new(disk.clone()), SpaceLimits { reserve_bytes: 2 * KIB, ..SpaceLimits::OFF }));
    space.measure().unwrap();
    assert!(renewed(&space));
    let mut store =
        StoreWithReserve::new(Box::new(Writing(disk.clone(), 0, KIB)), Arc::clone(&space), Box::new(|| false));
    write(&disk, "a", 998 * KIB).unwrap();
    let (mut decision, mut counters) = (ChangedRows::default(), ChangedRows::default());
    decision.put(RowKey::PendingMarkers(1), None);
    counters
        .put(RowKey::IdCounters, Some(RowValue::IdCounters(oncelog_engine::coordinator::rows::IdCounters::default())));
    assert!(matches!(store.commit(&counters), Err(StoreError::Full(_))), "not every row may use the reserve");
    assert_eq!(store.commit(&decision).unwrap(), 1);
    disk.remove(Path::new("commit-0")).unwrap();
    disk.set_capacity(disk.used_bytes());
    assert!(matches!(store.commit(&decision), Err(StoreError::Full(_))), "once");
    assert_eq!((store.written(), space.times_spent()), (1, 1));
}

#[test]
fn access_can_be_revoked_on_a_full_disk() {
    use oncelog_engine::access::ScramMechanism::Sha256;
    use oncelog_engine::access::samples::{acl, credential};
    for (key, value) in [
        (RowKey::Acl(Arc::new(acl("deny a Write topic *"))), RowValue::Acl),
        (RowKey::Credential("a".into(), Sha256), RowValue::Credential(credential(Sha256, 4_096))),
    ] {
        let disk = MemDisk::default();
        disk.set_capacity(1000 * KIB);
        let space = Arc::new(DiskSpace::new(
            Arc::new(disk.clone()),
            SpaceLimits { reserve_bytes: 2 * KIB, ..SpaceLimits::OFF },
        ));
        space.measure().unwrap();
        assert!(renewed(&space));
        write(&disk, "a", 998 * KIB).unwrap();
        let mut store = StoreWithReserve::new(Box::new(Writing(disk, 0, KIB)), Arc::clone(&space), Box::new(|| false));
        let mut rows = ChangedRows::default();
        rows.put(key, Some(value));
        assert_eq!((store.commit(&rows).unwrap(), space.times_spent()), (1, 1));
    }
}

/// A store on a full disk whose write-ahead log holds `length` commits until it is reused.
struct Looping {
    written: u64,
    free: u64,
    length: u64,
}

impl CoordinatorStore for Looping {
    fn commit(&mut self, _: &ChangedRows) -> Result<u64, StoreError> {
        self.free = self.free.checked_sub(1).ok_or_else(|| StoreError::Full("commit".to_owned()))?;
        self.written += 1;
        Ok(self.written)
    }

    fn checkpoint_if_due(&mut self, _: bool) -> Result<(), StoreError> {
        Ok(())
    }

    fn reuse_wal(&mut self) -> Result<bool, StoreError> {
        let gains = self.free < self.length;
        self.free = self.length;
        Ok(gains)
    }

    fn written(&self) -> u64 {
        self.written
    }

    fn close(self: Box<Self>) -> Result<(), StoreError> {
        Ok(())
    }
}

#[test]
fn a_full_disk_reuses_the_wal_unless_a_backup_is_copying_it() {
    let disk = MemDisk::default();
    let space = Arc::new(DiskSpace::new(Arc::new(disk), SpaceLimits { reserve_bytes: KIB, ..SpaceLimits::OFF }));
    space.measure().unwrap();
    assert!(renewed(&space));
    let copied = Arc::new(AtomicBool::new(false));
    let pinned = Arc::clone(&copied);
    let looping = Looping { written: 0, free: 3, length: 3 };
    let mut store =
        StoreWithReserve::new(Box::new(looping), Arc::clone(&space), Box::new(move || pinned.load(Ordering::Relaxed)));
    let rows = ChangedRows::default();
    for n in 1..=9 {
        assert_eq!(store.commit(&rows).unwrap(), n);
    }
    copied.store(true, Ordering::Relaxed);
    assert!(matches!(store.commit(&rows), Err(StoreError::Full(_))));
    copied.store(false, Ordering::Relaxed);
    assert_eq!(store.commit(&rows).unwrap(), 10);
    assert_eq!(space.times_spent(), 0, "the reserve is not used");
}
