//! Damage that a read has found is reported until it is gone, through crashes, take-overs and errors of the disk.
//!
//! Bits flip in old batches and flip back, consumers read at random offsets, and records are deleted. The findings are
//! stored, recalled and checked again by the broker's own [`DamageRegistry`].

use std::path::{Path, PathBuf};
use std::sync::Arc;

use oncelog_engine::batch::BatchHeader;
use oncelog_engine::log::segments::{FileKind, parse_file_name};
use oncelog_engine::{Offset, PartitionId, SortedMap, SortedSet};
use oncelog_runtime::harness::build::HarnessOptions;
use oncelog_runtime::harness::{Db, Harness};
use oncelog_runtime::messages::{Outgoing, PartitionMessage, Reply};
use oncelog_runtime::owners::damage::DamageRegistry;
use oncelog_runtime::owners::partition::published::Availability;
use oncelog_store::StoreError;
use oncelog_store::damage_notes::RepeatableRead;
use oncelog_store::disk::{read_file, replace_file};
use oncelog_store::faults::{DiskFault, DiskFaultRule, Operation};
use oncelog_store::log::{LogRead, ReadMode};
use oncelog_store::mem_disk::PowerCut;
use oncelog_store::names::DAMAGE_DIR;

use crate::cluster::{Cluster, Rates, Shared};
use crate::dice::Dice;
use crate::run::{Mode, mount};
use crate::sizes::small_options;

const STEPS: u32 = 60;
const BATCHES: u32 = 90;

/// What the runs have exercised.
#[derive(Debug, Default)]
pub struct Totals {
    /// The starts that had to report damage.
    pub recalls: u64,
    /// The times that the last damage was gone, and its report with it.
    pub cures: u64,
    pub interrupted_stores: u64,
}

struct Run<'a> {
    dice: Dice,
    harness: Harness,
    cluster: Option<Shared>,
    part: PartitionId,
    damages: DamageRegistry,
    /// The batches with a flipped bit.
    harmed: SortedSet<Offset>,
    /// Those of them that this process must report, and those that every later one must.
    found: SortedSet<Offset>,
    stored: SortedSet<Offset>,
    totals: &'a mut Totals,
}

pub fn run(mode: Mode, seed: u64, totals: &mut Totals) {
    let rates = Rates { checkpoints: 2, evictions: 3, followers: 3, ..Rates::default() };
    let cluster = (mode == Mode::Cluster).then(|| Cluster::new(seed, rates).shared());
    let db = cluster.as_ref().map_or(Db::Simulated { mount, wal: None }, Cluster::db);
    // A journal would put the flipped bits right.
    let options =
        HarnessOptions { segment_bytes: 900, recovery_point_bytes: 1_000, journal_bytes: 0, ..small_options() };
    let mut harness = Harness::on(options, db);
    harness.tracing = false;
    let part = harness.topic("t", 1)[0];
    for number in 0..BATCHES {
        let sent = harness.send_plain(&format!("record {number}"), part);
        harness.run_until_idle();
        harness.produced(sent).unwrap();
    }
    harness.sync_rows().unwrap();
    let mut run = Run {
        dice: Dice::new(seed),
        harness,
        cluster,
        part,
        damages: DamageRegistry::default(),
        harmed: SortedSet::new(),
        found: SortedSet::new(),
        stored: SortedSet::new(),
        totals,
    };
    run.crash();
    for _ in 0..STEPS {
        run.step();
        run.check_reported();
    }
    run.flip(&run.harmed.clone());
    run.check_cured();
}

impl Run<'_> {
    fn step(&mut self) {
        match self.dice.roll(12) {
            0 => self.harm(),
            1 => self.heal(),
            2..=4 => self.consume(),
            5 | 6 => self.crash(),
            7 | 8 => self.recheck(),
            9 => self.store(),
            10 if self.dice.once_in(3) => self.delete_records(),
            _ => self.step_cluster(),
        }
    }

    fn step_cluster(&mut self) {
        let Some(cluster) = &self.cluster else { return };
        (0..20).for_each(|_| Cluster::step_beside(cluster, &mut self.harness));
    }

    fn log_start(&self) -> Offset {
        self.harness.published(self.part).log_start
    }

    /// Returns the file and the last byte of each batch that no startup verifies.
    fn old_batches(&self) -> SortedMap<Offset, (PathBuf, usize)> {
        let disk = self.harness.log_disk();
        let dir = self.harness.log_dir(self.part);
        let point = self.harness.coordinator().part(self.part).unwrap().point.expect("a recovery point");
        let mut batches = SortedMap::new();
        for name in disk.list(&dir).unwrap() {
            if !matches!(parse_file_name(&name), Some((base, FileKind::Log)) if base < point.active_base) {
                continue;
            }
            let bytes = read_file(&*disk, &dir.join(&name), u64::MAX).unwrap();
            let mut end = 0;
            while let Some(header) = BatchHeader::read(&bytes[end..]) {
                end += header.size().unwrap();
                if end < bytes.len() && header.next_offset() < point.snapshot_at {
                    batches.insert(header.base_offset, (dir.join(&name), end - 1));
                }
            }
        }
        batches
    }

    fn harm(&mut self) {
        // Some runs have more damaged places than a partition has findings.
        let rarity = self.dice.pick(&[2, 20, 60]);
        let start = self.log_start();
        let sound = self.old_batches().into_keys().filter(|offset| *offset >= start && !self.harmed.contains(offset));
        let chosen = sound.filter(|_| self.dice.once_in(rarity)).collect();
        self.flip(&chosen);
    }

    fn heal(&mut self) {
        let rarity = self.dice.pick(&[1, 2]);
        // The earliest places are the likeliest to have findings of their own.
        let count = self.dice.pick(&[1, 17, 100]);
        let chosen = self.harmed.iter().copied().take(count).filter(|_| self.dice.once_in(rarity)).collect();
        self.flip(&chosen);
        if self.harmed.is_empty() {
            self.check_cured();
        }
    }

    /// Flips a bit in each of these batches, and starts the broker on the changed files.
    fn flip(&mut self, offsets: &SortedSet<Offset>) {
        let disk = self.harness.log_disk();
        for (offset, (path, at)) in self.old_batches().into_iter().filter(|(offset, _)| offsets.contains(offset)) {
            let mut bytes = read_file(&*disk, &path, u64::MAX).unwrap();
            bytes[at] ^= 1;
            replace_file(&*disk, &path, &bytes).unwrap();
            if !self.harmed.insert(offset) {
                self.forget(|harmed| harmed == offset);
            }
        }
        self.harness.sync_rows().unwrap();
        self.crash();
    }

    fn forget(&mut self, is_gone: impl Fn(Offset) -> bool) {
        for set in [&mut self.harmed, &mut self.found, &mut self.stored] {
            set.retain(|offset| !is_gone(*offset));
        }
    }

    fn delete_records(&mut self) {
        let offset = (self.log_start() + self.dice.ms(15)).min(self.harness.high_watermark(self.part));
        let to = self.harness.next_reply_to();
        self.harness.deliver(Outgoing::Partition(self.part, PartitionMessage::DeleteRecords { offset, to }));
        self.harness.run_until_idle();
        assert!(matches!(self.harness.take_reply(to), Reply::LogStart(start) if start == offset));
        self.forget(|harmed| harmed < offset);
    }

    fn consume(&mut self) {
        let reader = self.harness.parts[&self.part].shared.reader().unwrap();
        let limit = self.harness.high_watermark(self.part);
        let rarity = self.dice.pick(&[1, 4]);
        for from in (self.log_start()..limit).filter(|_| self.dice.once_in(rarity)) {
            let read =
                LogRead { from, limit, max_bytes: 1, at_least_one: true, memory_bytes: 1 << 20, mode: ReadMode::Block };
            if let Err(StoreError::Damaged(why)) = reader.read(&read) {
                assert!(self.harmed.contains(&from), "offset {from} is sound: {why}");
                self.damages.record(self.part, RepeatableRead::batch(from), &why);
                self.found.insert(from);
            }
        }
        self.store();
    }

    fn store(&mut self) {
        let faults = self.harness.disk.faults().clone();
        let mut may_fail = false;
        match self.dice.roll(6) {
            0 => self.harness.disk.power().off_after(self.dice.roll(8)),
            1 => {
                let operations =
                    [Operation::Stat, Operation::Create, Operation::Write, Operation::Rename, Operation::Remove];
                let fault = self.dice.pick(&[DiskFault::NoSpace, DiskFault::Io, DiskFault::TooManyFiles]);
                faults.add(DiskFaultRule::once(self.dice.pick(&operations), DAMAGE_DIR, fault));
                may_fail = true;
            }
            2 => faults.add(DiskFaultRule::once(Operation::Sync, DAMAGE_DIR, DiskFault::Io)),
            _ => {}
        }
        let stored = self.damages.store();
        faults.clear();
        // In a cluster, what is sent and not confirmed may be lost too.
        if stored.is_err() || self.harness.disk.power().is_off() || self.dice.once_in(10) {
            self.totals.interrupted_stores += 1;
            return self.crash();
        }
        self.harness.disk.power().on();
        if may_fail {
            self.totals.interrupted_stores += 1;
            return;
        }
        self.harness.sync_rows().unwrap();
        self.stored = self.found.clone();
    }

    fn crash(&mut self) {
        self.damages = DamageRegistry::default();
        if self.dice.once_in(2) {
            self.harness.kill_and_restart();
        } else {
            self.harness.cut_and_restart(PowerCut::Seed(self.dice.draw()), 0);
        }
        self.harness.load(self.part);
        assert_eq!(self.harness.broken, None);
        assert_eq!(self.harness.published(self.part).availability, Availability::Open);
        self.found = self.stored.clone();
        self.totals.recalls += u64::from(!self.found.is_empty());
        if self.dice.once_in(4) {
            let fault = self.dice.pick(&[DiskFault::Io, DiskFault::NoMemory]);
            self.harness.disk.faults().add(DiskFaultRule::once(Operation::Read, DAMAGE_DIR, fault));
        }
        self.damages.recall(&self.harness.log_disk(), &|_| true);
        self.harness.disk.faults().clear();
        self.check_reported();
        // What could not be read must not be replaced meanwhile.
        self.damages.store().unwrap();
        self.damages.finish_recall(&|_| true);
        assert_eq!(self.damages.warning(), None, "a crash has torn the file");
    }

    fn recheck(&mut self) {
        if self.dice.once_in(3) {
            let fault = self.dice.pick(&[DiskFault::Io, DiskFault::NoMemory]);
            let rule = DiskFaultRule::once(Operation::Read, ".log", fault);
            self.harness.disk.faults().add(DiskFaultRule { after: self.dice.pick(&[0, 1, 3]), ..rule });
        }
        self.recheck_now();
        self.harness.disk.faults().clear();
    }

    fn recheck_now(&self) {
        let shared = Arc::clone(&self.harness.parts[&self.part].shared);
        self.damages.recheck(self.part, &shared, self.harness.now.mono_ms, &mut || Ok(())).unwrap();
    }

    fn check_reported(&self) {
        let reasons = self.damages.reasons();
        assert!(self.found.is_empty() || !reasons.is_empty(), "the damage at {:?} is not reported", self.found);
    }

    fn check_cured(&mut self) {
        self.totals.cures += u64::from(self.damages.has(self.part));
        self.recheck_now();
        assert_eq!(self.damages.reasons(), [""; 0], "nothing is damaged");
        self.damages.store().unwrap();
        let file = Path::new(DAMAGE_DIR).join(oncelog_store::names::DAMAGE_FILE);
        assert!(!self.harness.log_disk().exists(&file).unwrap(), "the notes stay");
    }
}
