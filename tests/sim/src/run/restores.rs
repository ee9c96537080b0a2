//! Backups and restores at random points, while the clients live on.
//!
//! A restore takes back the promises that were made after its backup. All others must hold, and so must every later one.

use oncelog_engine::log::loss::RestoreLossNote;
use oncelog_store::mem_disk::{MemDisk, PowerCut};
use oncelog_store::restored;

use super::Run;
use crate::checks::unused_offsets::UnusedOffsets;
use crate::cluster::BucketCopy;
use crate::dice::Dice;
use crate::history::Promises;
use crate::reader::Readers;
use crate::sizes::small_disk;

/// How many backups a run keeps. Each can be restored any number of times.
const KEPT: usize = 2;

enum Data {
    /// What `oncelog backup` copies, or a volume snapshot.
    Disk(MemDisk),
    Bucket(BucketCopy),
}

struct Backup {
    data: Data,
    promises: Promises,
    readers: Readers,
    restores: u64,
}

/// A rate of n means once in n turns, and 0 means never.
pub(super) struct Restores {
    /// These choices have their own dice, so that a seed without restores does not depend on them.
    dice: Dice,
    backup_rate: u64,
    restore_rate: u64,
    backups: Vec<Backup>,
    /// The backup that the present state descends from, and that was taken or restored last.
    latest: usize,
    pub(super) unused: UnusedOffsets,
    pub(super) totals: RestoreTotals,
}

/// What the restores of a run have exercised.
#[derive(Debug, Clone, Copy, Default)]
pub struct RestoreTotals {
    pub restores: u64,
    /// The restores from a backup that was restored before.
    pub repeated: u64,
    /// The acknowledgments of batches that a restore took back.
    pub lost_batches: usize,
    /// How often a log has gone on beyond offsets that readers had been given.
    pub crossed_gaps: u64,
    pub crossed_hidden_gaps: u64,
}

impl Restores {
    pub(super) fn never() -> Self {
        Self { backup_rate: 0, restore_rate: 0, ..Self::new(0) }
    }

    pub(super) fn new(seed: u64) -> Self {
        let mut dice = Dice::new(!seed);
        let restore_rate = dice.pick(&[0, 0, 0, 100, 400]);
        let backup_rate = restore_rate * dice.pick(&[1, 2]) / 2;
        Self {
            dice,
            backup_rate,
            restore_rate,
            backups: Vec::new(),
            latest: 0,
            unused: UnusedOffsets::default(),
            totals: RestoreTotals::default(),
        }
    }
}

impl Run {
    /// Sometimes takes a backup, and sometimes restores one.
    pub(super) fn back_up_or_restore(&mut self) {
        if self.harness.lost_power() || self.harness.broken.is_some() {
            return;
        }
        if self.restores.dice.once_in(self.restores.backup_rate) {
            self.back_up();
        } else if self.restores.dice.once_in(self.restores.restore_rate) && !self.restores.backups.is_empty() {
            self.restore();
        }
    }

    fn back_up(&mut self) {
        let mut promises = self.history.promises();
        let data = match &self.cluster {
            Some(cluster) => match cluster.borrow_mut().copy_bucket(&mut self.harness) {
                Some(copy) => Data::Bucket(copy),
                None => return,
            },
            None => {
                // After a failed flush, what is only written may be gone from a copy too.
                let is_snapshot = self.restores.dice.once_in(2);
                if is_snapshot || self.is_struck() {
                    promises.forget_written(&self.history);
                }
                let cut = PowerCut::Seed(self.restores.dice.draw());
                Data::Disk(if is_snapshot { self.harness.disk.crash(cut) } else { self.harness.disk.killed() })
            }
        };
        let backups = &mut self.restores.backups;
        backups.drain(..backups.len().saturating_sub(KEPT - 1));
        self.restores.latest = backups.len();
        backups.push(Backup { data, promises, readers: self.readers.clone(), restores: 0 });
    }

    fn restore(&mut self) {
        let Restores { dice, backups, latest, totals, unused, .. } = &mut self.restores;
        let chosen = dice.index(backups.len());
        let backup = &mut backups[chosen];
        let sees_ends = self.cluster.is_none() && dice.once_in(3);
        unused.go_back(&self.harness, &self.outputs, &self.readers, &backup.readers, sees_ends);
        let disk = match (&backup.data, &self.cluster) {
            (Data::Disk(copy), _) => {
                let disk = copy.killed();
                // A backup that is copied by hand has only the mark. It has no earlier note either, as a snapshot can.
                if sees_ends || !restored::notes(&disk).expect("a copy has no faults").is_empty() {
                    let mut note = RestoreLossNote::unknown(self.harness.now.wall_ms);
                    for (part, end) in unused.reached.iter().filter(|_| sees_ends) {
                        note.raise_end(self.harness.log_dir(*part).display().to_string(), *end);
                    }
                    restored::put_note(&disk, &note).expect("a copy has no faults");
                }
                restored::mark(&disk).expect("a copy has no faults");
                disk
            }
            (Data::Bucket(copy), Some(cluster)) => {
                // The bucket as it is now has all of the latest backup, and whatever its checkpoints have added.
                let keeps_bucket = chosen == *latest && dice.once_in(2);
                cluster.borrow_mut().lose_database((!keeps_bucket).then_some(copy));
                small_disk()
            }
            (Data::Bucket(_), None) => unreachable!("only a cluster has a bucket"),
        };
        *latest = chosen;
        backup.restores += 1;
        totals.restores += 1;
        totals.repeated += u64::from(backup.restores > 1);
        totals.lost_batches += self.history.go_back_to(&backup.promises);
        self.readers = backup.readers.clone();

        // A restore takes a while, and no connection outlasts it.
        let pause_ms = 1_000 + dice.ms(2_000);
        let is_interrupted = self.swarm.while_starting && dice.once_in(2);
        match &self.cluster {
            None if is_interrupted => disk.power().off_after(1 + dice.roll(120)),
            Some(cluster) if is_interrupted => cluster.borrow_mut().next_dies_after = Some(dice.index(20)),
            None | Some(_) => {}
        }
        self.advance(pause_ms);
        self.edge.drop_requests();
        self.plains.iter_mut().for_each(|plain| plain.has_seen_restore = true);
        self.begin_again(disk);
        self.restart_if_failed();
    }
}
