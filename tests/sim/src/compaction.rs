//! Compacts one partition under transactions, retention, disk faults and crashes, while a share group, a consumer
//! group and a streams group read it.
//!
//! A consumer follows the log and is never behind the cleaner, so it sees every committed record. What it has seen is the
//! *truth*, with which the compacted log is compared.

mod declared;
mod letters;
mod members;
mod threads;
mod workers;
mod writer;

use std::collections::BTreeMap;
use std::time::Duration;

use oncelog_engine::batch::contents::BatchContents;
use oncelog_engine::batch::samples::assemble;
use oncelog_engine::compaction::CompactionConfig;
use oncelog_engine::log::RetentionLimits;
use oncelog_engine::log::loss::RestoreLossNote;
use oncelog_engine::{Offset, PartitionId};
use oncelog_runtime::background::compaction::{CompactionJob, JobStep};
use oncelog_runtime::harness::build::HarnessOptions;
use oncelog_runtime::harness::flushes::is_journal_full;
use oncelog_runtime::harness::requests::ReadBatch;
use oncelog_runtime::harness::{Db, Harness, invariants};
use oncelog_runtime::messages::{Outgoing, PartitionMessage};
use oncelog_runtime::owners::partition::published::Availability;
use oncelog_store::StoreError;
use oncelog_store::faults::{DiskFault, DiskFaultRule, Operation};
use oncelog_store::log::{LogReader, PassLimits, SegmentScrub, is_swap_file};
use oncelog_store::mem_disk::PowerCut;
use oncelog_store::restored;

use crate::cluster::{Cluster, KILLED, Shared};
use crate::dice::Dice;
use crate::hidden::HiddenFetch;
use crate::run::{Mode, mount};
use crate::sizes::small_options;
use crate::swarm::JOURNAL_BYTES;
use crate::vfs;
use declared::Declared;
use letters::Letters;
use members::Members;
use threads::Threads;
use workers::Workers;
use writer::{ABORTED, Writer};

const STEPS: usize = 9_000;
/// The rounds within which the groups must finish their work once the faults have stopped.
const CALM_ROUNDS: usize = 5_000;

/// What the runs have exercised.
#[derive(Debug, Default)]
pub struct Totals {
    pub swaps: u64,
    pub crashes: u64,
    pub crashes_in_swaps: u64,
    /// The starts that followed a restore of the very state that a crash had left.
    pub restores: u64,
    /// The starts that found a stored declaration of the topic.
    pub declarations: u64,
    pub removed_records: usize,
    pub scrubs: u64,
    /// The batches that a consumer was not sent, because its topic hides them.
    pub hidden_batches: usize,
    pub hidden_on_followers: usize,
    pub deliveries: u64,
    pub redeliveries: u64,
    pub letters: usize,
    /// How many committed batches were read from followers and compared, and how many bytes went past the database.
    pub follower_batches: usize,
    pub bulk_bytes: usize,
    /// How often a partition went from one member of the consumer group to another.
    pub handovers: u64,
    /// How often an active task went from one thread to another.
    pub task_moves: u64,
}

/// The key and value at each offset.
type Records = BTreeMap<Offset, (Vec<u8>, Option<Vec<u8>>)>;

struct World<'a> {
    harness: Harness,
    dice: Dice,
    part: PartitionId,
    settings: CompactionConfig,
    job: Option<CompactionJob>,
    scrub: Option<(LogReader, SegmentScrub)>,
    writers: Vec<Writer>,
    workers: Workers,
    /// In a third of the runs the share group has no dead-letter topic.
    letters: Option<Letters>,
    members: Members,
    threads: Threads,
    declared: Declared,
    truth: Records,
    /// The offset that the following consumer has reached.
    followed: Offset,
    /// The position of the consumer for which the broker hides aborted batches.
    unfiltered: Offset,
    /// The offsets of acknowledged, committed records.
    promised: Vec<Offset>,
    /// Whether a fault that ends the process may have struck since the start.
    fatal: bool,
    cluster: Option<Shared>,
    totals: &'a mut Totals,
}

/// Runs one seed, and panics on a violation.
pub fn run(mode: Mode, seed: u64, totals: &mut Totals) {
    vfs::begin_again();
    let mut dice = Dice::new(seed);
    let options = HarnessOptions {
        journal_bytes: dice.pick(&JOURNAL_BYTES),
        segment_bytes: dice.pick(&[300, 800]),
        recovery_point_bytes: dice.pick(&[500, 64 << 20]),
        ..small_options()
    };
    let cluster = mode.cluster(&mut dice);
    cluster.iter().for_each(|cluster| cluster.borrow_mut().reading.compacted = Some(check_not_aborted));
    let mut harness = Harness::on(options, cluster.as_ref().map_or(Db::Simulated { mount, wal: None }, Cluster::db));
    harness.tracing = false;
    let part = harness.topic("table", 1)[0];
    let settings = CompactionConfig {
        min_dirty_ratio: dice.pick(&[0.0, 0.4]),
        min_lag_ms: 0,
        max_lag_ms: None,
        delete_retention_ms: dice.pick(&[0, 300]),
        follow_up_ms: 30,
        segment_bytes: dice.pick(&[300, 2_000]),
        segment_ms: i64::MAX,
        merge_span_ms: None,
    };
    let writers = vec![Writer::new(Some("a")), Writer::new(Some("b")), Writer::new(None)];
    let letters = (!dice.once_in(3)).then(|| Letters::new(&mut harness));
    let letter_topic = if letters.is_some() { letters::TOPIC } else { "" };
    let (workers, members) = (Workers::new(&mut harness, part, letter_topic), Members::new(&mut harness));
    let threads = Threads::new(&mut harness);
    let (truth, promised) = (Records::new(), Vec::new());
    let mut world = World {
        harness,
        dice,
        part,
        settings,
        job: None,
        scrub: None,
        writers,
        workers,
        letters,
        members,
        threads,
        declared: Declared::default(),
        truth,
        followed: 0,
        unfiltered: 0,
        promised,
        fatal: false,
        cluster,
        totals,
    };
    let trims = world.dice.pick(&[0, 0, 300]);
    for _ in 0..STEPS {
        world.step(trims);
        if let Some(cluster) =
            world.cluster.as_ref().filter(|_| world.harness.broken.is_none() && world.dice.once_in(10))
        {
            Cluster::step_beside(cluster, &mut world.harness);
        }
        world.collect();
        world.trouble();
    }
    world.finish();
}

fn check_not_aborted(batch: &ReadBatch) {
    let bytes = assemble(&batch.header, &batch.payload);
    for record in BatchContents::of(&bytes, usize::MAX).unwrap().records().map(Result::unwrap) {
        assert_ne!(record.value, Some(ABORTED), "P3: an aborted record at {} is shown", record.offset);
    }
}

impl World<'_> {
    fn step(&mut self, trims: u64) {
        let (harness, part) = (&mut self.harness, self.part);
        match self.dice.roll(24) {
            22 | 23 => self.threads.act(harness, &mut self.dice),
            18..=21 => self.carry_letters(),
            0 | 1 if !harness.inbox.is_empty() || harness.is_due() => harness.turn_coordinator(),
            2 | 3 if !harness.parts[&part].mailbox.is_empty() => harness.turn_part(part),
            4 if harness.parts[&part].sync.is_some() => harness.sync_part(part),
            5 | 6 if harness.is_frame_due() => harness.write_frame(),
            7 | 8 => {
                let chosen = self.dice.index(self.writers.len());
                self.promised.extend(self.writers[chosen].act(harness, part, &mut self.dice));
            }
            9 | 10 => self.clean(),
            11 if self.dice.once_in(60) => harness.settle(),
            11 if self.dice.once_in(trims / 12) => self.trim(),
            11 if self.dice.once_in(2) => self.scrub(),
            11 => self.fetch_hidden(),
            12..=15 => {
                self.follow();
                self.workers.act(&mut self.harness, &self.truth, &mut self.dice);
            }
            16 => self.members.act(harness, &mut self.dice),
            17 if self.dice.once_in(12) => harness.advance(self.dice.ms(700)),
            17 if self.dice.once_in(8) => self.check_groups(),
            _ => harness.advance(self.dice.ms(4)),
        }
    }

    /// Takes one step of the dead-letter writer, or of the partition that it writes to.
    fn carry_letters(&mut self) {
        let Some(letters) = &mut self.letters else { return };
        let (harness, part) = (&mut self.harness, letters.part);
        match self.dice.roll(4) {
            0 if !harness.parts[&part].mailbox.is_empty() => harness.turn_part(part),
            1 if harness.parts[&part].sync.is_some() => harness.sync_part(part),
            _ => letters.act(harness, &mut self.dice),
        }
    }

    fn check_letters(&self, records: &Records) -> usize {
        let lettered = self.letters.as_ref().and_then(|letters| letters.check(&self.harness, &self.truth));
        lettered
            .inspect(|lettered| self.workers.check_letters(&self.harness, records, lettered))
            .map_or(0, |all| all.len())
    }

    fn collect(&mut self) {
        self.workers.collect(&mut self.harness, self.totals);
        self.members.collect(&mut self.harness, self.totals);
        self.threads.collect(&mut self.harness, self.totals);
    }

    fn check_groups(&mut self) {
        self.harness.run_until_idle();
        self.collect();
        if self.harness.broken.is_none() {
            self.workers.check_parked(&self.harness);
            self.check();
        }
    }

    /// Lets the share group finish all records, and the consumer group share out all partitions.
    fn finish_groups(&mut self) {
        (self.workers.is_calm, self.members.is_calm) = (true, true);
        self.threads.is_calm = true;
        for _ in 0..CALM_ROUNDS {
            if let Some(letters) = &mut self.letters {
                letters.is_calm = true;
                letters.act(&mut self.harness, &mut self.dice);
            }
            self.workers.act(&mut self.harness, &self.truth, &mut self.dice);
            self.members.act(&mut self.harness, &mut self.dice);
            self.threads.act(&mut self.harness, &mut self.dice);
            self.harness.run_for(10);
            self.collect();
            let are_shared_out = self.members.own_all(&self.harness) && self.threads.have_all(&self.harness);
            if self.workers.start(&self.harness) == Some(self.followed) && are_shared_out {
                return;
            }
        }
        panic!(
            "P6: the share group is at {:?} of {}, or partitions or tasks have no owner",
            self.workers.start(&self.harness),
            self.followed
        );
    }

    fn trim(&mut self) {
        if self.dice.once_in(2) {
            return self.harness.retain(self.part, RetentionLimits { bytes: Some(1_500), age_ms: None });
        }
        let offset = self.dice.ms(self.followed + 1);
        let message = PartitionMessage::DeleteRecords { offset, to: self.harness.next_reply_to() };
        self.harness.deliver(Outgoing::Partition(self.part, message));
    }

    /// Takes one step of the cleaner.
    fn clean(&mut self) {
        self.follow();
        let Some(job) = &mut self.job else {
            let map_bytes = self.dice.pick(&[64, 512, 4_096]);
            let limits = PassLimits { map_bytes, seed: self.dice.draw(), step_bytes: 600, low_free_bytes: 0 };
            self.job = self.dice.once_in(15).then(|| CompactionJob::new(self.settings, limits, self.dice.once_in(3)));
            return;
        };
        let step = job.step(self.harness.now, Duration::ZERO);
        if self.harness.lost_power() {
            return;
        }
        match step {
            Ok(JobStep::Send(message)) => {
                self.harness.deliver(Outgoing::Partition(self.part, message));
                match &self.cluster {
                    None if self.dice.once_in(12) => self.harness.disk.power().off_after(1 + self.dice.roll(24)),
                    Some(cluster) if self.dice.once_in(4) => {
                        cluster.borrow_mut().leader().process.die_after(Some(self.dice.index(16)));
                    }
                    None | Some(_) => {}
                }
            }
            Ok(JobStep::Read(_) | JobStep::Waiting | JobStep::Postponed) => {}
            Ok(JobStep::Swapped(sizes)) => {
                let before = sizes.old_bytes;
                self.totals.swaps += u64::from(before > 0);
                self.check();
            }
            Ok(JobStep::Finished | JobStep::Abandoned) | Err(_) => self.job = None,
        }
    }

    /// Takes one step of the scrub, which must not take a swap or retention for damage.
    fn scrub(&mut self) {
        let view = self.harness.published(self.part);
        let reader = self.harness.parts[&self.part].shared.reader();
        let Some(reader) = reader.filter(|_| view.availability == Availability::Open) else { return };
        let current = self.scrub.take().filter(|(began_with, _)| began_with.is_same(&reader));
        let mut scrub =
            current.map_or_else(|| SegmentScrub::new(reader.clone(), 0, view.high_watermark), |(_, scrub)| scrub);
        match scrub.step(200) {
            Ok(Some(_)) => self.scrub = Some((reader, scrub)),
            Ok(None) => self.totals.scrubs += 1,
            Err(StoreError::Damaged(why)) if !why.is_failed_read() => panic!("the scrub reports {why}"),
            Err(error) => assert!(!matches!(error, StoreError::Broken(_)), "the scrub reports {error}"),
        }
    }

    /// Sends one Fetch as if the topic hid aborted batches. A fault costs the consumer that request.
    fn fetch_hidden(&mut self) {
        let view = self.harness.published(self.part);
        let reader = self.harness.parts[&self.part].shared.reader();
        let Some(reader) = reader.filter(|_| view.availability == Availability::Open) else { return };
        let from = if self.dice.once_in(4) { self.dice.ms(view.last_stable + 1) } else { self.unfiltered };
        let from = from.max(view.log_start);
        if from >= view.last_stable {
            return;
        }
        let fetch = HiddenFetch::of(&reader, from, view.last_stable, &mut self.dice);
        if let (Ok(fetch), false) = (fetch, self.harness.lost_power()) {
            self.totals.hidden_batches += self.harness.without_faults(|| fetch.check(&reader)).unwrap();
            self.unfiltered = fetch.next_offset;
        }
    }

    /// Returns what a read_committed consumer gets from `from` on, and where it stops.
    fn consume(&self, from: Offset) -> Option<(Records, Offset)> {
        let view = self.harness.published(self.part);
        assert_ne!(view.availability, Availability::Damaged, "{:?}", self.harness.parts[&self.part].lifecycle.damage());
        if view.availability != Availability::Open {
            return None;
        }
        let (from, mut records) = (from.max(view.log_start), Records::new());
        for batch in self.harness.committed_span(self.part, from, view.last_stable) {
            check_not_aborted(&batch);
            let bytes = assemble(&batch.header, &batch.payload);
            let contents = BatchContents::of(&bytes, usize::MAX).unwrap();
            for record in contents.records().map(Result::unwrap).filter(|record| record.offset >= from) {
                records.insert(record.offset, (record.key.unwrap().to_vec(), record.value.map(<[u8]>::to_vec)));
            }
        }
        Some((records, view.last_stable))
    }

    fn follow(&mut self) {
        if let Some((records, end)) = self.consume(self.followed) {
            assert!(end >= self.followed, "P7: the last stable offset went back from {} to {end}", self.followed);
            self.truth.extend(records);
            self.followed = end;
        }
    }

    /// Compares the log with the truth, and returns its records.
    fn check(&mut self) -> Records {
        self.follow();
        let Some((records, end)) = self.consume(0) else { return Records::new() };
        for (offset, record) in &records {
            assert_eq!(self.truth.get(offset), Some(record), "the record at {offset}");
        }
        let start = self.harness.published(self.part).log_start;
        let last = end - 1;
        assert!(last < start || records.get(&last) == self.truth.get(&last), "T-556: the last record is gone");
        let table = |records: &Records| {
            let latest: BTreeMap<_, _> =
                records.range(start..).map(|(at, (key, value))| (key.clone(), (*at, value.is_some()))).collect();
            latest.into_iter().filter(|(_, (_, has_value))| *has_value).collect::<Vec<_>>()
        };
        assert_eq!(table(&records), table(&self.truth), "the latest offset of each key");
        self.workers.check_passed(&self.harness, &records);
        self.check_letters(&records);
        records
    }

    fn trouble(&mut self) {
        let path = self.dice.pick(&["", "table-0/", "dlq.", ".cleaned", "checkpoint"]).to_owned();
        if self.cluster.is_some() {
            if self.dice.once_in(300) {
                let times = Some(self.dice.pick(&[1, 4]));
                self.harness
                    .disk
                    .faults()
                    .add(DiskFaultRule { times, ..DiskFaultRule::once(Operation::Read, "bucket", DiskFault::Io) });
            }
        } else if self.dice.once_in(500) {
            let operation = self.dice.pick(&[Operation::Write, Operation::Create]);
            self.harness.disk.faults().add(DiskFaultRule::once(operation, &path, DiskFault::NoSpace));
        } else if self.dice.once_in(700) {
            let operation = self.dice.pick(&[Operation::Open, Operation::Create, Operation::List]);
            let times = Some(self.dice.pick(&[1, 4]));
            self.harness
                .disk
                .faults()
                .add(DiskFaultRule { times, ..DiskFaultRule::once(operation, "table-0", DiskFault::TooManyFiles) });
        } else if self.dice.once_in(1_500) {
            let operation = self.dice.pick(&[Operation::Read, Operation::Stat, Operation::Rename]);
            self.harness.disk.faults().add(DiskFaultRule::once(operation, "table-0", DiskFault::NoMemory));
        } else if self.dice.once_in(4_000) {
            self.fatal = true;
            self.harness.disk.faults().add(DiskFaultRule::once(Operation::Sync, &path, DiskFault::Io));
        }
        if let Some(why) = &self.harness.broken {
            assert!(
                self.harness.disk.power().is_off() || self.fatal || is_journal_full(why) || why.contains(KILLED),
                "P8: {why}"
            );
        } else if !self.dice.once_in(1_500) {
            return;
        }
        self.crash();
    }

    /// Kills the process or cuts the power, and restarts until that succeeds.
    fn crash(&mut self) {
        let restores = |world: &Self| world.cluster.as_ref().map_or(0, |cluster| cluster.borrow().restores);
        let restores_before = restores(self);
        self.declared.before_crash(&mut self.harness);
        let marks = self.cluster.is_none() && self.dice.once_in(5);
        loop {
            let cut = [PowerCut::LoseAll, PowerCut::Seed(self.dice.draw()), PowerCut::Seed(self.dice.draw())];
            let disk = match cut.get(self.dice.index(4)) {
                Some(cut) => self.harness.disk.crash(*cut),
                None => self.harness.disk.killed(),
            };
            let names =
                if self.cluster.is_some() { self.harness.log_disk() } else { std::sync::Arc::new(disk.clone()) }
                    .list(&self.harness.log_dir(self.part))
                    .unwrap_or_default();
            self.totals.crashes += 1;
            self.totals.crashes_in_swaps += u64::from(names.iter().any(|name| is_swap_file(name)));
            if marks {
                // The log's gap then hides the records of open transactions, and is wider than any index.
                let changelogs = self.dice.once_in(2).then(|| "table".to_owned()).into_iter().collect();
                let note = RestoreLossNote { changelogs, ..RestoreLossNote::unknown(self.harness.now.wall_ms) };
                restored::put_note(&disk, &note).expect("the disk has no faults yet");
                restored::mark(&disk).expect("the disk has no faults yet");
            }
            if self.dice.once_in(3) {
                disk.power().off_after(1 + self.dice.roll(60));
            }
            (self.job, self.scrub) = (None, None);
            self.harness.restart(disk, usize::MAX);
            if self.harness.broken.is_none() {
                self.harness.load(self.part);
            }
            self.letters = self.letters.take().map(|letters| Letters::starting(letters.part));
            if let Some(letters) = self.letters.as_ref().filter(|_| self.harness.broken.is_none()) {
                self.harness.load(letters.part);
            }
            let Some(why) = &self.harness.broken else { break };
            assert!(self.harness.disk.power().is_off(), "P8: a start fails: {why}");
        }
        self.fatal = false;
        self.writers.iter_mut().for_each(Writer::disconnect);
        self.workers.disconnect();
        self.members.disconnect(&self.harness);
        self.threads.disconnect();
        if marks || restores(self) > restores_before {
            self.members.must_join_again();
            self.threads.must_join_again();
            self.totals.restores += 1;
        }
        invariants::nothing_hangs(&self.harness);
        self.check();
        self.totals.declarations += u64::from(self.declared.check(&self.harness));
        let format = self.cluster.as_ref().map(|it| it.borrow_mut().leader().writer.replicated_state().format());
        if format.is_none_or(|format| format == oncelog_cluster::FORMAT) {
            self.declared.declare(&mut self.harness);
        }
    }

    /// Ends all transactions and compacts without faults. No key may then be left twice.
    fn finish(mut self) {
        if let Some(cluster) = self.cluster.as_ref().map(|cluster| cluster.borrow()) {
            self.totals.follower_batches += cluster.reading.compared;
            self.totals.hidden_on_followers += cluster.reading.hidden_batches;
            self.totals.bulk_bytes += cluster.bulk_bytes;
        }
        self.cluster.iter().for_each(|cluster| cluster.borrow_mut().calm());
        self.crash();
        self.harness.disk.power().on();
        self.harness.run_for(2 * i64::from(writer::TIMEOUT_MS));
        // The last record is a tombstone in a quarter of the runs, which must stay although it expires.
        Writer::new(None).act(&mut self.harness, self.part, &mut self.dice);
        self.harness.run_until_idle();
        self.follow();
        for rolls in (0..500).map(|round| round == 0) {
            self.harness.advance(self.settings.delete_retention_ms + self.settings.follow_up_ms);
            let limits = PassLimits { map_bytes: 4_096, seed: 0, step_bytes: u64::MAX, low_free_bytes: 0 };
            let mut job = CompactionJob::new(CompactionConfig { min_dirty_ratio: 0.0, ..self.settings }, limits, rolls);
            let last = loop {
                match job.step(self.harness.now, Duration::ZERO).unwrap() {
                    JobStep::Send(message) => self.harness.deliver(Outgoing::Partition(self.part, message)),
                    last @ (JobStep::Finished | JobStep::Abandoned) => break last,
                    JobStep::Waiting => panic!("P6: the owner does not answer"),
                    JobStep::Read(_) | JobStep::Postponed | JobStep::Swapped(..) => {}
                }
                self.harness.run_until_idle();
            };
            if matches!(last, JobStep::Abandoned) {
                break;
            }
        }
        self.finish_groups();
        let (records, view) = (self.check(), self.harness.published(self.part));
        assert_eq!(view.last_stable, view.high_watermark, "P6: a transaction stays open");
        let by_key: BTreeMap<_, _> = records.values().cloned().collect();
        assert_eq!(by_key.len(), records.len(), "a replaced record is left: {records:?}");
        for offset in self.promised.iter().filter(|offset| **offset >= view.log_start) {
            assert!(self.truth.contains_key(offset), "P1: the record at {offset} was never shown");
        }
        self.totals.letters += self.check_letters(&records);
        self.totals.removed_records += self.truth.range(view.log_start..).count() - records.len();
    }
}
