//! Damage above the recovery point is never taken for a torn tail, and a torn tail is never taken for damage.

use std::path::{Path, PathBuf};

use oncelog_engine::{Outcome, PartitionId, Refusal};
use oncelog_store::StoreSizes;
use oncelog_store::disk::Disk;
use oncelog_store::faults::{DiskFault, DiskFaultRule, Operation};
use oncelog_store::journal::{BLOCK_BYTES, FILES};
use oncelog_store::mem_disk::PowerCut;
use oncelog_store::names::THIS_BOOT;

use super::journal::{JOURNALS, with};
use super::ordering::ready;
use crate::harness::Harness;
use crate::owners::partition::published::Availability;

#[derive(Debug, Clone, Copy)]
enum Step {
    Kill,
    Cut,
    Stop,
    /// The partition is opened.
    Load,
}
use Step::{Cut, Kill, Load, Stop};

impl Harness {
    fn play(&mut self, steps: &[Step], part: PartitionId) {
        for step in steps {
            match step {
                Kill => self.kill_and_restart(),
                Cut => self.cut_and_restart(PowerCut::LoseAll, 0),
                Stop => {
                    self.stop();
                    self.start(true);
                }
                Load => self.load(part),
            }
            assert_eq!(self.broken, None, "{step:?} of {steps:?}");
        }
    }

    fn only_segment(&self, part: PartitionId) -> PathBuf {
        self.log_dir(part).join("00000000000000000000.log")
    }
}

/// A partition with three records that has never been in a transaction, so that no startup opens it.
fn plain(journal_bytes: u64) -> (Harness, PartitionId) {
    let mut harness = Harness::new(with(journal_bytes));
    let part = harness.topic("t", 1)[0];
    harness.fill(part, 3);
    (harness, part)
}

#[test]
fn what_was_known_to_be_flushed_stays_known() {
    // The journal's size, what happens before a bit flips, and what happens after it.
    let rows: [(u64, &[Step], &[Step]); 11] = [
        (JOURNALS[0], &[Kill], &[Kill]),
        (JOURNALS[0], &[Kill], &[Cut]),
        (JOURNALS[0], &[Cut, Cut, Kill], &[Cut]),
        (JOURNALS[0], &[Cut, Stop], &[Cut]),
        (JOURNALS[0], &[Kill, Load], &[Cut, Cut]),
        (0, &[], &[Kill]),
        (0, &[Kill, Stop], &[Kill]),
        (0, &[Kill, Kill], &[Stop]),
        (0, &[Kill, Load], &[Cut]),
        (0, &[Cut, Load, Cut], &[Cut]),
        (0, &[Cut, Load, Kill, Stop], &[Cut]),
    ];
    for (journal_bytes, before, after) in rows {
        for (batch, byte) in [(0, 7), (0, 9), (1, 12), (1, 40), (2, 9), (2, 16), (2, 62)] {
            let what = format!("journal of {journal_bytes}, {before:?}, byte {byte} of batch {batch}, {after:?}");
            let (mut harness, part) = plain(journal_bytes);
            harness.play(before, part);
            let path = harness.only_segment(part);
            let flip = |bytes: &mut Vec<u8>| {
                let at = bytes.len() / 3 * batch + byte;
                bytes[at] ^= 1;
            };
            harness.disk.damage(&path, flip).unwrap();
            let damaged = harness.disk.content(&path).unwrap();
            for steps in [after, &[Cut]] {
                harness.play(steps, part);
                assert_eq!(harness.plain("next", part), Err(Refusal::KafkaStorageError), "{what}");
                assert_eq!(harness.disk.content(&path).unwrap(), damaged, "{what}");
            }
            harness.disk.damage(&path, flip).unwrap();
            harness.play(&[Kill], part);
            assert_eq!(harness.plain("next", part), Ok(3), "{what}");
        }
    }
}

#[test]
fn a_tail_that_a_power_cut_tore_is_truncated_however_many_kills_follow() {
    let rows: [&[Step]; 4] = [&[Cut], &[Cut, Kill], &[Cut, Stop, Kill, Kill], &[Kill, Cut, Kill]];
    for (steps, journal_bytes) in rows.into_iter().flat_map(|steps| JOURNALS.map(|bytes| (steps, bytes))) {
        let (mut harness, part) = plain(journal_bytes);
        harness.disk.sync_all().unwrap();
        // The file's new size has reached the disk, and its new bytes have not.
        harness.disk.damage(&harness.only_segment(part), |bytes| bytes.extend([0; 200])).unwrap();
        harness.play(steps, part);
        assert_eq!(harness.plain("next", part), Ok(3), "{steps:?}");
        // Once it is recovered, a kill explains nothing of the kind.
        harness.disk.damage(&harness.only_segment(part), |bytes| bytes.extend([0; 200])).unwrap();
        harness.play(&[Kill], part);
        assert_eq!(harness.plain("next", part), Err(Refusal::KafkaStorageError), "{steps:?}");
    }
}

#[test]
fn a_restart_after_a_failed_flush_counts_as_a_power_cut() {
    for (journal_bytes, can_remove) in JOURNALS.into_iter().flat_map(|bytes| [(bytes, true), (bytes, false)]) {
        let (mut harness, part) = plain(journal_bytes);
        harness.settle();
        harness.disk.faults().add(DiskFaultRule::once(Operation::Sync, ".log", DiskFault::Io));
        if !can_remove {
            harness.disk.faults().add(DiskFaultRule::always(Operation::Remove, THIS_BOOT, DiskFault::Io));
        }
        harness.send_plain(&"L".repeat(StoreSizes::REAL.entry_bytes), part);
        harness.run_until_idle();
        assert!(harness.broken.is_some() && harness.disk.has_lost_writes());
        assert_eq!(harness.disk.exists(Path::new(THIS_BOOT)).unwrap(), !can_remove);
        harness.play(&[Kill, Kill], part);
        assert_eq!(harness.plain("next", part), Ok(3));
    }
}

#[test]
fn a_flipped_bit_in_the_notes_of_this_boot_changes_nothing() {
    for byte in 0..36 {
        let (mut harness, part) = plain(0);
        harness.play(&[Cut, Load], part);
        harness.disk.damage(Path::new(THIS_BOOT), |bytes| bytes[byte] ^= 1 << (byte % 8)).unwrap();
        harness.play(&[Kill, Load, Kill], part);
        assert_eq!(harness.plain("next", part), Ok(3), "byte {byte}");
    }
}

#[test]
fn a_flipped_bit_in_the_journals_newest_group_loses_nothing_after_a_kill() {
    for (outcome, byte) in [Outcome::Commit, Outcome::Abort]
        .into_iter()
        .flat_map(|outcome| (0..260).step_by(7).map(move |byte| (outcome, byte)))
    {
        let (mut harness, p, q, a) = ready(with(JOURNALS[0]));
        harness.add("a", a, &[p, q]);
        harness.produce("a", (a, 0), p);
        harness.produce("a", (a, 0), q);
        // The markers and a later record share the newest group.
        let ended = harness.send_end("a", a, outcome);
        for _ in 0..2 {
            harness.turn_coordinator();
            harness.turn_part(p);
            harness.turn_part(q);
        }
        let after = harness.send_plain("after the marker", p);
        harness.turn_part(p);
        harness.run_until_idle();
        assert!(harness.status(ended).is_ok() && harness.produced(after).is_ok());
        let shown = [p, q].map(|part| harness.read(part, true));
        let flip = |file: &mut Vec<u8>| {
            let newest = file.chunks(BLOCK_BYTES).rposition(|block| block[0] != 0).unwrap();
            let group = &mut file[newest * BLOCK_BYTES..];
            assert!(group.windows(16).any(|bytes| bytes == b"after the marker"));
            group[byte] ^= 1 << (byte % 8);
        };
        harness.disk.damage(Path::new(FILES[0]), flip).unwrap();
        for step in [Kill, Cut] {
            harness.play(&[step], p);
            assert_eq!(harness.published(p).availability, Availability::Open);
            assert_eq!([p, q].map(|part| harness.read(part, true)), shown, "{outcome:?}, byte {byte}, {step:?}");
        }
    }
}
