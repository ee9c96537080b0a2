//! Lost commits and their replays, through crashes, take-overs, restores, errors of the disk, compaction and deletion.
//!
//! Applications never write a record twice, and sometimes stall beyond their timeout before they commit. Operators replay
//! or dismiss what is lost, side by side and from old lists. Every record is unique, and a consumer notes each one that it
//! gets.

mod application;
mod operator;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use oncelog_engine::batch::contents::BatchContents;
use oncelog_engine::batch::samples::assemble;
use oncelog_engine::compaction::CompactionConfig;
use oncelog_engine::coordinator::unfinished::NumberedTxn;
use oncelog_engine::txn::lost::{LostCommitStage, ReplayRefusal};
use oncelog_engine::{Offset, PartitionId, Producer, ReplyTo};
use oncelog_runtime::background::compaction::{CompactionJob, JobStep};
use oncelog_runtime::harness::build::HarnessOptions;
use oncelog_runtime::harness::flushes::is_journal_full;
use oncelog_runtime::harness::requests::ReadBatch;
use oncelog_runtime::harness::{Db, Harness, invariants};
use oncelog_runtime::messages::{Command, CoordinatorMessage, Outgoing, PartitionMessage, Reply};
use oncelog_runtime::owners::partition::published::Availability;
use oncelog_runtime::replay::ReplayError;
use oncelog_store::faults::{DiskFault, DiskFaultRule, Operation};
use oncelog_store::log::PassLimits;
use oncelog_store::mem_disk::{MemDisk, PowerCut};
use oncelog_store::restored;

use crate::cluster::{BucketCopy, Cluster, KILLED, Shared};
use crate::dice::Dice;
use crate::run::{Mode, mount};
use crate::sizes::{small_disk, small_options};
use crate::swarm::JOURNAL_BYTES;
use crate::vfs;
use application::{Application, Ended, Work};
use operator::Operator;

const STEPS: usize = 15_000;

/// In some runs, ids and the transactions whose records are gone expire after this time.
const SHORT_EXPIRATION_MS: i64 = 2_000;

const COMPACTION: CompactionConfig = CompactionConfig {
    min_dirty_ratio: 0.0,
    min_lag_ms: 0,
    max_lag_ms: None,
    delete_retention_ms: 0,
    follow_up_ms: 30,
    segment_bytes: 800,
    segment_ms: i64::MAX,
    merge_span_ms: None,
};

/// What the runs have exercised.
#[derive(Debug, Default)]
pub struct Totals {
    pub lost: u64,
    pub replayed: u64,
    pub dismissed: u64,
    /// The replays that were refused because a part was gone, or because another came first.
    pub gone: u64,
    pub overtaken: u64,
    /// The replays that a crash has ended.
    pub interrupted: u64,
    pub restores: u64,
    /// The lost commits that the broker has forgotten because their group went on, or because their records were gone.
    pub repeated: u64,
    pub expired: u64,
    /// The lost commits whose input a plain commit has skipped.
    pub skipped: u64,
}

/// What the clients know. A restore takes it back to the time of its backup.
#[derive(Clone, Default)]
struct Model {
    /// How many records of each transaction the consumer has got, by its serial number, and which.
    counts: BTreeMap<u64, usize>,
    records: BTreeSet<Record>,
    followed: BTreeMap<PartitionId, Offset>,
    /// The transactions whose commit or replay was acknowledged.
    promised: BTreeSet<u64>,
    /// The transactions whose commit was refused after a timeout.
    lost: BTreeMap<Producer, u64>,
    /// Those of them whose input a plain commit has skipped.
    skipped: BTreeSet<u64>,
    /// The lost commits for which a dismissal was sent, and the transactions of those for which it was acknowledged.
    unwanted: BTreeSet<Producer>,
    dismissed: BTreeSet<u64>,
}

/// A record's key: the serial number of its transaction, and its place in it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Record {
    serial: u64,
    index: usize,
}

enum Backup {
    Disk(MemDisk),
    Bucket(BucketCopy),
}

struct World<'a> {
    harness: Harness,
    dice: Dice,
    cluster: Option<Shared>,
    parts: Vec<PartitionId>,
    applications: Vec<Application>,
    /// Every transaction that was begun, by its serial number.
    works: Vec<Work>,
    operators: Vec<Operator>,
    /// The dismissal that waits for its reply.
    dismissal: Option<(Producer, ReplyTo)>,
    /// The lost commits as operators have once seen them.
    listed: Vec<NumberedTxn>,
    job: Option<CompactionJob>,
    model: Model,
    backup: Option<(Backup, Model)>,
    /// Whether a fault that ends the process may have struck since the start.
    fatal: bool,
    id_expiration_ms: i64,
    totals: &'a mut Totals,
}

/// Runs one seed, and panics on a violation.
pub fn run(mode: Mode, seed: u64, totals: &mut Totals) {
    vfs::begin_again();
    let mut dice = Dice::new(seed);
    let expires = dice.once_in(3);
    let id_expiration_ms = if expires { SHORT_EXPIRATION_MS } else { small_options().id_expiration_ms };
    let group = dice.pick(&[None, None, Some("g")]);
    let options = HarnessOptions {
        id_expiration_ms,
        journal_bytes: dice.pick(&JOURNAL_BYTES),
        segment_bytes: 500,
        ..small_options()
    };
    let cluster = mode.cluster(&mut dice);
    // Restores are this simulation's own, because it must know of them.
    cluster.iter().for_each(|cluster| cluster.borrow_mut().rates.restores = 0);
    cluster.iter().for_each(|cluster| cluster.borrow_mut().reading.compacted = Some(|_| {}));
    let mut harness = Harness::on(options, cluster.as_ref().map_or(Db::Simulated { mount, wal: None }, Cluster::db));
    harness.tracing = false;
    let mut world = World {
        parts: harness.topic("out", 2),
        harness,
        dice,
        cluster,
        applications: vec![Application::new("a", None), Application::new("b", group)],
        works: Vec::new(),
        operators: Vec::new(),
        dismissal: None,
        listed: Vec::new(),
        job: None,
        model: Model::default(),
        backup: None,
        fatal: false,
        id_expiration_ms,
        totals,
    };
    // The other runs check that a repeated commit is forgotten.
    if seed.is_multiple_of(2) {
        world.applications[1].member = group.map(|group| world.harness.member(group, "m"));
    }
    let removals = world.dice.pick(&[0, 10, 40]);
    let restores = world.dice.pick(&[0, 0, 700]);
    for _ in 0..STEPS {
        world.step(removals);
        if world.harness.broken.is_none() && world.dice.once_in(restores) {
            world.back_up_or_restore();
        }
        world.trouble();
    }
    world.finish();
}

impl Record {
    fn key(self) -> Vec<u8> {
        format!("{} {}", self.serial, self.index).into_bytes()
    }

    fn all_in(batches: &[ReadBatch]) -> Vec<Self> {
        let mut records = Vec::new();
        for batch in batches.iter().filter(|batch| !batch.header.is_control()) {
            let bytes = assemble(&batch.header, &batch.payload);
            for record in BatchContents::of(&bytes, usize::MAX).unwrap().records().map(Result::unwrap) {
                let (serial, index) = str::from_utf8(record.key.unwrap()).unwrap().split_once(' ').unwrap();
                records.push(Self { serial: serial.parse().unwrap(), index: index.parse().unwrap() });
            }
        }
        records
    }
}

impl World<'_> {
    fn step(&mut self, removals: u64) {
        let part = self.dice.pick(&self.parts);
        let harness = &mut self.harness;
        match self.dice.roll(20) {
            0..=2 if !harness.inbox.is_empty() || harness.is_due() => harness.turn_coordinator(),
            3..=5 if !harness.parts[&part].mailbox.is_empty() => harness.turn_part(part),
            6 | 7 if harness.parts[&part].sync.is_some() => harness.sync_part(part),
            8..=10 if harness.is_frame_due() => harness.write_frame(),
            11 | 12 => self.run_application(),
            13..=15 => self.run_operator(),
            16 if self.dice.once_in(40) => harness.settle(),
            16 if self.dice.once_in(removals) => self.delete_records(part),
            19 if self.dismissal.is_some() || self.dice.once_in(30) => self.dismiss(),
            17 => self.compact(removals),
            18 => self.cluster.iter().for_each(|cluster| Cluster::step_beside(cluster, harness)),
            _ => harness.advance(self.dice.ms(4)),
        }
    }

    fn run_application(&mut self) {
        let chosen = self.dice.index(self.applications.len());
        match self.applications[chosen].act(&mut self.harness, &self.parts, &mut self.works, &mut self.dice) {
            Some(Ended::Committed(serial)) => _ = self.model.promised.insert(serial),
            Some(Ended::Lost(producer, serial)) => {
                self.model.lost.insert(producer, serial);
                self.totals.lost += 1;
                self.check_kept();
            }
            Some(Ended::Skipped(serial)) => {
                self.model.skipped.insert(serial);
                self.totals.skipped += 1;
                self.check_kept();
            }
            None => {}
        }
    }

    fn run_operator(&mut self) {
        if self.operators.len() < 2 && self.dice.once_in(25) {
            if self.dice.once_in(2) {
                self.listed = self.lost_commits();
            }
            if !self.listed.is_empty() {
                self.operators.push(Operator::replaying(self.listed[self.dice.index(self.listed.len())].clone()));
            }
        } else if !self.operators.is_empty() {
            let chosen = self.dice.index(self.operators.len());
            if let Some(result) = self.operators[chosen].act(&mut self.harness) {
                let producer = self.operators.remove(chosen).producer;
                self.note_replay(producer, result);
            }
            self.harness.lost_power();
        }
    }

    /// Sends a dismissal, or handles the reply to one.
    fn dismiss(&mut self) {
        if let Some((producer, to)) = self.dismissal.take_if(|(_, to)| self.harness.has_reply(*to)) {
            if matches!(self.harness.take_reply(to), Reply::Done) {
                self.model.dismissed.insert(self.serial_of(producer));
                self.totals.dismissed += 1;
            }
        } else if self.dismissal.is_none() && !self.listed.is_empty() {
            let NumberedTxn { number, txn } = &self.listed[self.dice.index(self.listed.len())];
            self.model.unwanted.insert(txn.producer);
            self.dismissal = Some((txn.producer, self.harness.send(Command::DismissLostCommit(*number))));
        }
    }

    fn serial_of(&self, producer: Producer) -> u64 {
        self.works.iter().rposition(|work| work.producer == producer).unwrap() as u64
    }

    fn lost_commits(&self) -> Vec<NumberedTxn> {
        self.harness.coordinator().all_unfinished().filter(|kept| kept.txn.is_lost() && !kept.txn.has_offsets).collect()
    }

    fn note_replay(&mut self, producer: Producer, result: Result<(), ReplayError>) {
        let serial = self.serial_of(producer);
        match result {
            Ok(()) => {
                assert!(self.model.promised.insert(serial), "T-623: transaction {serial} is replayed twice");
                self.totals.replayed += 1;
            }
            Err(ReplayError::Refused(ReplayRefusal::Gone(_))) => self.totals.gone += 1,
            Err(ReplayError::Refused(why)) => panic!("a lost commit is refused: {why:?}"),
            Err(ReplayError::Overtaken) => self.totals.overtaken += 1,
            Err(ReplayError::Failed(_)) => {}
        }
    }

    fn delete_records(&mut self, part: PartitionId) {
        self.follow();
        let offset = self.dice.ms(self.model.followed.get(&part).unwrap_or(&0) + 1);
        let message = PartitionMessage::DeleteRecords { offset, to: self.harness.next_reply_to() };
        self.harness.deliver(Outgoing::Partition(part, message));
    }

    /// Takes one step of the cleaner in the first partition. All keys differ, so it removes only what is aborted.
    fn compact(&mut self, rate: u64) {
        let Some(job) = &mut self.job else {
            let limits = PassLimits { map_bytes: 4_096, seed: 0, step_bytes: 600, low_free_bytes: 0 };
            self.job = self.dice.once_in(rate).then(|| CompactionJob::new(COMPACTION, limits, self.dice.once_in(2)));
            return;
        };
        match job.step(self.harness.now, Duration::ZERO) {
            _ if self.harness.lost_power() => {}
            Ok(JobStep::Send(message)) => self.harness.deliver(Outgoing::Partition(self.parts[0], message)),
            Ok(JobStep::Read(_) | JobStep::Waiting | JobStep::Postponed | JobStep::Swapped(_)) => {}
            Ok(JobStep::Finished | JobStep::Abandoned) | Err(_) => {
                self.job = None;
                self.report_clean_end(self.parts[0]);
            }
        }
    }

    fn report_clean_end(&mut self, part: PartitionId) {
        let Some(log) = self.harness.parts[&part].shared.reader() else { return };
        if let Ok(need) = log.compaction_need(&COMPACTION, 0, self.harness.now.wall_ms) {
            self.harness.deliver(Outgoing::Coordinator(CoordinatorMessage::Compacted(vec![(part, need.clean_end)])));
        }
    }

    /// Lets the consumer read all that is committed.
    fn follow(&mut self) {
        for &part in &self.parts {
            let view = self.harness.published(part);
            if view.availability != Availability::Open {
                continue;
            }
            let from = self.model.followed.insert(part, view.last_stable).unwrap_or(0);
            assert!(from <= view.last_stable, "P7: the last stable offset went back from {from}");
            for record in Record::all_in(&self.harness.committed_span(part, from, view.last_stable)) {
                let work = &self.works[usize::try_from(record.serial).unwrap()];
                assert!(work.has_sent_commit, "T-622: {record:?} is shown, and nobody has asked for its commit");
                assert_eq!(work.parts[record.index], part, "T-622: {record:?} is in another partition");
                assert!(self.model.records.insert(record), "T-623: {record:?} is shown twice");
                *self.model.counts.entry(record.serial).or_default() += 1;
            }
        }
    }

    /// Returns the later transactions of the same group whose commit was sent.
    fn successors(&self, serial: u64) -> impl Iterator<Item = u64> {
        let group = self.works[usize::try_from(serial).unwrap()].group;
        let of_group = (0..).zip(&self.works).filter(move |(_, work)| work.group.is_some() && work.group == group);
        of_group.filter(move |(later, work)| *later > serial && work.has_sent_commit).map(|(later, _)| later)
    }

    /// The coordinator knows of a new log start before the partition shows it.
    fn may_have_expired(&self, producer: Producer, serial: u64) -> bool {
        let has_records = |part: &PartitionId| {
            let log_start = self.harness.coordinator().part(*part).unwrap().log_start;
            let mut batches = self.harness.read(*part, false);
            batches.retain(|batch| batch.header.producer() == Some(producer) && batch.header.base_offset >= log_start);
            Record::all_in(&batches).iter().any(|record| record.serial == serial)
        };
        let mut open =
            self.parts.iter().filter(|part| self.harness.published(**part).availability == Availability::Open);
        self.id_expiration_ms == SHORT_EXPIRATION_MS && !open.any(has_records)
    }

    /// Every lost commit must be known, unless it may be dismissed, repeated or expired. It must be known as replayed or
    /// repeated if that was acknowledged.
    fn check_kept(&self) {
        let state = self.harness.coordinator();
        let listed = state.all_unfinished().filter(|kept| !state.is_repeated(&kept.txn));
        let kept: BTreeMap<_, _> = listed.map(|kept| (kept.txn.producer, kept.txn.stage)).collect();
        let may_skip = self.applications.iter().any(|application| application.member.is_some());
        for (producer, serial) in &self.model.lost {
            if !may_skip && self.successors(*serial).any(|later| self.model.promised.contains(&later)) {
                assert!(!kept.contains_key(producer), "T-624: transaction {serial} is repeated, and still listed");
            }
            let is_right = match kept.get(producer) {
                Some(LostCommitStage::Replayed { .. }) => true,
                Some(LostCommitStage::Lost { .. }) => {
                    !self.model.promised.contains(serial) && !self.model.dismissed.contains(serial)
                }
                Some(LostCommitStage::Aborted(_) | LostCommitStage::Restored) => false,
                None => {
                    self.model.unwanted.contains(producer)
                        || self.successors(*serial).next().is_some() && !self.model.skipped.contains(serial)
                        || self.may_have_expired(*producer, *serial)
                }
            };
            assert!(is_right, "T-621: the lost commit of transaction {serial} is kept as {:?}", kept.get(producer));
        }
    }

    fn back_up_or_restore(&mut self) {
        let Some((backup, model)) = self.backup.as_ref().filter(|_| self.dice.once_in(2)) else {
            let model = self.model.clone();
            let backup = match &self.cluster {
                Some(cluster) => cluster.borrow_mut().copy_bucket(&mut self.harness).map(Backup::Bucket),
                None => Some(Backup::Disk(self.harness.disk.crash(PowerCut::Seed(self.dice.draw())))),
            };
            self.backup = backup.map(|backup| (backup, model));
            return;
        };
        let disk = match (backup, &self.cluster) {
            (Backup::Bucket(copy), Some(cluster)) => {
                cluster.borrow_mut().lose_database(Some(copy));
                small_disk()
            }
            (Backup::Bucket(_), None) => unreachable!("only a cluster has a bucket"),
            (Backup::Disk(copy), _) => {
                let disk = copy.killed();
                restored::mark(&disk).expect("a copy has no faults");
                disk
            }
        };
        self.model = model.clone();
        self.listed.clear();
        self.applications.iter_mut().for_each(Application::see_restore);
        self.totals.restores += 1;
        self.harness.advance(1_000);
        self.start_on(disk);
    }

    fn trouble(&mut self) {
        let path = self.dice.pick(&["", "out-0/", "out-1/", "meta"]);
        let faults = self.harness.disk.faults().clone();
        if self.cluster.is_some() {
            if self.dice.once_in(300) {
                faults.add(DiskFaultRule::once(Operation::Read, "bucket", DiskFault::Io));
            }
        } else if self.dice.once_in(300) {
            faults.add(DiskFaultRule::once(
                self.dice.pick(&[Operation::Write, Operation::Create]),
                path,
                DiskFault::NoSpace,
            ));
        } else if self.dice.once_in(400) {
            faults.add(DiskFaultRule::once(Operation::Read, "out-", DiskFault::NoMemory));
        } else if self.dice.once_in(3_000) {
            self.fatal = true;
            faults.add(DiskFaultRule::once(Operation::Sync, path, DiskFault::Io));
        }
        if let Some(why) = &self.harness.broken {
            let has_cause = self.harness.disk.power().is_off() || self.fatal;
            assert!(has_cause || is_journal_full(why) || why.contains(KILLED), "P8: {why}");
        } else if !self.dice.once_in(600) {
            return;
        }
        self.crash();
    }

    fn crash(&mut self) {
        let is_kill = self.dice.once_in(3);
        let cut = PowerCut::Seed(self.dice.draw());
        let disk = if is_kill { self.harness.disk.killed() } else { self.harness.disk.crash(cut) };
        self.start_on(disk);
    }

    fn start_on(&mut self, disk: MemDisk) {
        self.totals.interrupted += self.operators.len() as u64;
        self.operators.clear();
        self.dismissal = None;
        self.applications.iter_mut().for_each(Application::reconnect);
        self.job = None;
        self.fatal = false;
        self.harness.restart(disk, usize::MAX);
        // This run can give the number of a dismissed or expired commit to another one.
        let state = self.harness.coordinator();
        self.listed.retain(|lost| state.unfinished(lost.number).is_some_and(|txn| txn.producer == lost.txn.producer));
        for part in self.parts.clone() {
            self.harness.load(part);
        }
        assert_eq!(self.harness.broken, None, "P8: a start fails");
        invariants::nothing_hangs(&self.harness);
        self.follow();
        self.check_kept();
    }

    /// Replays all that is lost, without faults. A transaction is then shown whole or not at all.
    fn finish(mut self) {
        self.cluster.iter().for_each(|cluster| cluster.borrow_mut().calm());
        self.crash();
        self.harness.run_for(2 * i64::from(application::TIMEOUT_MS));
        for lost in self.lost_commits() {
            let mut operator = Operator::replaying(lost);
            let result = std::iter::repeat_with(|| {
                self.harness.run_for(1);
                operator.act(&mut self.harness)
            });
            let result = result.take(10_000).flatten().next().expect("P6: a replay does not end");
            assert!(result.is_ok() || self.is_partly_gone(operator.producer), "T-622: a replay fails: {result:?}");
            self.note_replay(operator.producer, result);
        }
        self.harness.run_for(100);
        self.crash();
        for (producer, serial) in &self.model.lost {
            let is_kept = self.harness.coordinator().all_unfinished().any(|kept| kept.txn.producer == *producer);
            if is_kept || self.model.unwanted.contains(producer) {
                continue;
            }
            if self.successors(*serial).next().is_some() {
                self.totals.repeated += 1;
            } else {
                self.totals.expired += 1;
            }
        }
        for (serial, work) in (0..).zip(&self.works) {
            let count = self.model.counts.get(&serial).copied().unwrap_or(0);
            assert!(count == 0 || !self.model.dismissed.contains(&serial), "T-623: {work:?} is dismissed and shown");
            let may_be_absent = count == 0 && !self.model.promised.contains(&serial);
            assert!(may_be_absent || count == work.parts.len(), "P2: {count} records of {work:?} are shown");
        }
    }

    fn is_partly_gone(&self, producer: Producer) -> bool {
        let serial = self.serial_of(producer);
        let mut batches: Vec<ReadBatch> = self.parts.iter().flat_map(|part| self.whole_batches(*part)).collect();
        batches.retain(|batch| batch.header.producer() == Some(producer));
        let left = Record::all_in(&batches).iter().filter(|record| record.serial == serial).count();
        left < self.works[usize::try_from(serial).unwrap()].parts.len()
    }

    /// DeleteRecords can leave the start of the log within a batch.
    fn whole_batches(&self, part: PartitionId) -> Vec<ReadBatch> {
        let mut batches = self.harness.read(part, false);
        batches.retain(|batch| batch.header.base_offset >= self.harness.published(part).log_start);
        batches
    }
}
