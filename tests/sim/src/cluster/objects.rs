//! Objects go missing, turn wrong or always fail, while transactional clients live on under the server's own [`Checkpointer`].
//!
//! - Checkpoints and take-overs go on, and a reader gets the committed records or an error, but never fewer.
//! - An unreadable object is named, and nothing is lost when it can be read again, not even after a forced restore.
//! - What the leader has cached of a faulty object is uploaded again, once the scrub or the daily inventory has noticed it.
//! - A forced restore gives up only the lost records. No commit is torn unless the report names it or its range, and every
//!   partition takes records again.

use std::sync::Arc;

use oncelog_cluster::backend::Outage;
use oncelog_cluster::{Bucket, CacheScrub, LeaderWriter, LogRepair, ReplicatedState, RestoreRequest, preview, restore};
use oncelog_config::Config;
use oncelog_engine::{Offset, Outcome, PartitionId, Producer};
use oncelog_metrics::Metrics;
use oncelog_runtime::cluster::{CheckpointSchedule, Checkpointer, Leadership};
use oncelog_runtime::harness::Harness;
use oncelog_runtime::harness::build::HarnessOptions;
use oncelog_runtime::harness::requests::try_read_span;
use oncelog_runtime::owners::partition::published::Availability;
use oncelog_store::StoreError;
use oncelog_store::disk::read_file;
use oncelog_store::log::repair::ChosenOutcome;

use super::{Cluster, ID, KILLED, Rates, Shared};
use crate::dice::Dice;
use crate::sizes::small_options;
use crate::vfs;

const CLIENTS: [&str; 2] = ["a", "b"];
const ROUNDS: usize = 3;
const SCHEDULE: CheckpointSchedule = CheckpointSchedule { interval_ms: 1_000, journal_bytes: 1 << 30, history_ms: 0 };
const DAY_MS: i64 = 86_400_000;

/// What the runs have exercised.
#[derive(Debug, Default)]
pub struct Totals {
    pub uploaded_again: usize,
    pub damaged_starts: usize,
    pub torn_commits: usize,
    pub chosen_outcomes: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    Missing,
    Wrong,
    Unreadable(Outage),
}

struct Client {
    producer: Producer,
    sequences: Vec<i32>,
    /// Its open transaction, by index.
    open: Option<usize>,
}

struct Transaction {
    producer_id: i64,
    /// Each by the index of its partition.
    records: Vec<(usize, Offset)>,
    outcome: Option<Outcome>,
}

struct World<'a> {
    dice: Dice,
    cluster: Shared,
    harness: Harness,
    checkpointer: Checkpointer,
    parts: Vec<PartitionId>,
    clients: Vec<Client>,
    transactions: Vec<Transaction>,
    totals: &'a mut Totals,
}

fn world(seed: u64, totals: &mut Totals) -> World<'_> {
    vfs::begin_again();
    let mut dice = Dice::new(!seed);
    let mut cluster = Cluster::new(seed, Rates { upgrades: dice.pick(&[0, 0, 1]), ..Rates::default() });
    cluster.limits.cache_bytes = 1 << 30;
    let cluster = cluster.shared();
    let recovery_point_bytes = dice.pick(&[600, 1 << 20]);
    let options = HarnessOptions { segment_bytes: dice.pick(&[900, 1 << 20]), recovery_point_bytes, ..small_options() };
    let mut harness = Harness::on(options, Cluster::db(&cluster));
    harness.tracing = false;
    let parts = harness.topic("t", 3);
    parts.iter().for_each(|part| harness.load(*part));
    let checkpointer = checkpointer(&cluster, &harness);
    let mut world =
        World { dice, cluster, harness, checkpointer, parts, clients: Vec::new(), transactions: Vec::new(), totals };
    world.start_clients();
    world
}

/// Loses the four records of a committed transaction, and returns what a forced restore reports. The marker is the log's
/// last batch, and directly follows the lost bytes.
pub fn lose_all_but_a_marker(seed: u64) -> Vec<LogRepair> {
    let mut totals = Totals::default();
    let mut world = world(seed, &mut totals);
    world.checkpoint();
    for _ in 0..4 {
        world.produce(0, 0);
    }
    world.checkpoint();
    // This one trims the journal, from which a restore would take the records.
    world.checkpoint();
    let name = world.choose_with_records(1).remove(0);
    world.end(0, Outcome::Commit);
    world.writer().confirm().unwrap();
    world.strike(&name, Fault::Missing);
    world.restore(Vec::new())
}

/// Panics on a violation.
pub fn run(seed: u64, totals: &mut Totals) {
    let mut world = world(seed, totals);
    for _ in 0..ROUNDS {
        for _ in 0..3 {
            world.work(12);
            world.checkpoint();
        }
        match world.dice.roll(3) {
            0 => world.lose_cached_objects(),
            1 => world.refuse_an_object(),
            _ => world.give_up_objects(),
        }
        world.take_over();
        world.check_whole();
    }
}

fn checkpointer(cluster: &Shared, harness: &Harness) -> Checkpointer {
    let mut cluster = cluster.borrow_mut();
    let config = Config::builtin();
    let writer = Arc::clone(&cluster.leader().writer);
    let leadership = Arc::new(Leadership::new(writer, cluster.membership(), &config.cluster));
    Checkpointer::new(leadership, SCHEDULE, Arc::new(Metrics::new(&config, &[]).unwrap()), harness.now)
}

/// The clients and the brokers.
impl World<'_> {
    fn writer(&self) -> Arc<LeaderWriter> {
        Arc::clone(&self.cluster.borrow_mut().leader().writer)
    }

    fn replicated_state(&self) -> Arc<ReplicatedState> {
        Arc::clone(self.writer().replicated_state())
    }

    fn start_clients(&mut self) {
        let sequences = vec![0; self.parts.len()];
        let client = |name| Client { producer: self.harness.init(name), sequences: sequences.clone(), open: None };
        self.clients = CLIENTS.map(client).into();
    }

    fn is_open(&self, index: usize) -> bool {
        self.harness.published(self.parts[index]).availability == Availability::Open
    }

    fn work(&mut self, steps: usize) {
        for _ in 0..steps {
            let number = self.dice.index(CLIENTS.len());
            if self.clients[number].open.is_some() && self.dice.once_in(3) {
                let outcome = self.dice.pick(&[Outcome::Commit, Outcome::Commit, Outcome::Abort]);
                self.end(number, outcome);
            } else {
                let index = self.dice.index(self.parts.len());
                self.produce(number, index);
            }
        }
    }

    /// Whether a marker of the client's last transaction may wait for a damaged partition, and the client with it.
    fn may_wait(&self, client: &Client) -> bool {
        let last = self.transactions.iter().rfind(|it| it.producer_id == client.producer.id && it.outcome.is_some());
        last.is_some_and(|last| last.records.iter().any(|(index, _)| !self.is_open(*index)))
    }

    fn produce(&mut self, number: usize, index: usize) {
        if !self.is_open(index) || self.may_wait(&self.clients[number]) {
            return;
        }
        let Client { producer, sequences, open } = &mut self.clients[number];
        self.harness.add(CLIENTS[number], *producer, &[self.parts[index]]);
        let offset = self.harness.produce(CLIENTS[number], (*producer, sequences[index]), self.parts[index]);
        sequences[index] += 1;
        let at = *open.get_or_insert_with(|| {
            self.transactions.push(Transaction { producer_id: producer.id, records: Vec::new(), outcome: None });
            self.transactions.len() - 1
        });
        self.transactions[at].records.push((index, offset));
    }

    /// A transaction in a damaged partition would wait for its marker.
    fn end(&mut self, number: usize, outcome: Outcome) {
        let Some(at) = self.clients[number].open else { return };
        if self.transactions[at].records.iter().all(|(index, _)| self.is_open(*index)) {
            self.harness.end(CLIENTS[number], self.clients[number].producer, outcome).unwrap();
            self.transactions[at].outcome = Some(outcome);
            self.clients[number].open = None;
        }
    }

    /// Only the brokers' own timers see the time pass, so no transaction expires.
    fn skip(&mut self, ms: i64) {
        let mut now = self.replicated_state().now();
        now.mono_ms += ms;
        now.wall_ms += ms.min(SCHEDULE.interval_ms);
        self.cluster.borrow().set_time(now);
    }

    /// Runs a checkpoint, and the collection after it.
    fn checkpoint(&mut self) {
        let replicated_state = self.replicated_state();
        let before = replicated_state.counts().last_checkpoint;
        // Without a heartbeat, the cut would be the frame that begins a lap, which the next trim removes.
        self.writer().confirm().unwrap();
        for _ in 0..100 {
            self.skip(SCHEDULE.interval_ms);
            while self.checkpointer.step(replicated_state.now()).unwrap() == 0 {}
            if replicated_state.counts().last_checkpoint != before {
                return;
            }
        }
        panic!("checkpoints have stopped: {:?}", replicated_state.faulty_objects());
    }

    fn take_over(&mut self) {
        self.harness.now.wall_ms = self.replicated_state().now().wall_ms + 1_000;
        self.harness.kill_and_restart();
        for part in self.parts.clone() {
            self.harness.load(part);
        }
        assert_eq!(self.harness.broken, None);
        self.checkpointer = checkpointer(&self.cluster, &self.harness);
    }

    fn committed(&self, index: usize) -> Vec<Offset> {
        let committed = self.transactions.iter().filter(|it| it.outcome == Some(Outcome::Commit));
        let own = committed.flat_map(|it| &it.records).filter(|(part, _)| *part == index);
        let mut offsets: Vec<Offset> = own.map(|(_, offset)| *offset).collect();
        offsets.sort_unstable();
        offsets
    }

    fn delivered(&self, index: usize) -> Vec<Offset> {
        let batches = self.harness.read_committed(self.parts[index]).into_iter();
        batches.filter(|batch| batch.header.count > 0).map(|batch| batch.header.base_offset).collect()
    }

    fn check_whole(&mut self) {
        for index in 0..self.parts.len() {
            assert!(self.is_open(index), "partition {index} is damaged");
            self.produce(0, index);
        }
        (0..CLIENTS.len()).for_each(|number| self.end(number, Outcome::Commit));
        for index in 0..self.parts.len() {
            assert_eq!(self.delivered(index), self.committed(index), "partition {index}");
        }
    }

    /// Reads all records, as far as that works. Returns the reasons why it does not.
    fn failed_reads(&self) -> Vec<String> {
        let mut reasons = Vec::new();
        for (index, part) in self.parts.iter().enumerate().filter(|(index, _)| self.is_open(*index)) {
            let reader = self.harness.parts[part].shared.reader().unwrap();
            match try_read_span(&reader, 0, self.harness.high_watermark(*part)) {
                Ok(batches) => {
                    let is_read = |offset: &Offset| batches.iter().any(|batch| batch.header.base_offset == *offset);
                    assert!(self.committed(index).iter().all(is_read), "a read skips records");
                }
                Err(StoreError::Damaged(damage)) => reasons.push(damage.why),
                Err(error) => panic!("one object counts as an outage: {error}"),
            }
        }
        reasons
    }
}

/// The faults.
impl World<'_> {
    fn names(&self, wanted: impl Fn(&str, &[u8]) -> bool) -> Vec<String> {
        let objects = self.cluster.borrow().objects.with(|objects| objects.clone());
        objects.into_iter().filter(|(name, bytes)| wanted(name, bytes)).map(|(name, _)| name).collect()
    }

    /// Chooses among the objects with records. A page or `meta.db` may hold a small segment too, but the cache does not keep
    /// those.
    fn choose_with_records(&mut self, count: usize) -> Vec<String> {
        let objects = self.cluster.borrow().objects.with(|objects| objects.clone());
        let has = |bytes: &[u8], text: &str| bytes.windows(text.len()).any(|window| window == text.as_bytes());
        let has_records = |bytes: &[u8]| {
            self.transactions.iter().any(|it| has(bytes, &format!(" {} ", it.producer_id)))
                && bytes.len() as u64 <= crate::sizes::CLUSTER.object_bytes
                && objects.values().filter(|other| *other == bytes).count() == 1
        };
        let names = self.names(|name, bytes| Bucket::is_data(name) && has_records(bytes));
        // The newest has the ends of the logs.
        let index = |dice: &mut Dice| if dice.once_in(3) { names.len() - 1 } else { dice.index(names.len()) };
        let mut chosen: Vec<String> = (0..count).map(|_| names[index(&mut self.dice)].clone()).collect();
        chosen.sort();
        chosen.dedup();
        chosen
    }

    fn strike(&self, name: &str, fault: Fault) {
        let objects = &self.cluster.borrow().objects;
        match fault {
            Fault::Missing => drop(objects.with(|all| all.remove(name))),
            Fault::Wrong => objects.with(|all| {
                let flipped: Vec<u8> = all[name].iter().map(|byte| !byte).collect();
                all.insert(name.to_owned(), flipped.into());
            }),
            Fault::Unreadable(outage) => objects.set_unreadable(name, Some(outage)),
        }
    }

    fn lose_cached_objects(&mut self) {
        let disk = self.harness.log_disk();
        for dir in self.parts.iter().map(|part| self.harness.log_dir(*part)) {
            for name in disk.list(&dir).unwrap() {
                read_file(&*disk, &dir.join(name), u64::MAX).unwrap();
            }
        }
        let fault = self.dice.pick(&[Fault::Missing, Fault::Missing, Fault::Wrong, Fault::Unreadable(Outage::Failed)]);
        self.choose_with_records(3).iter().for_each(|name| self.strike(name, fault));
        let replicated_state = self.replicated_state();
        if fault == Fault::Missing && self.dice.once_in(2) {
            self.skip(DAY_MS);
            self.checkpoint();
        } else {
            let mut scrub = CacheScrub::new(Arc::clone(&replicated_state));
            while scrub.step().unwrap().is_some() {}
        }
        self.totals.uploaded_again += replicated_state.faulty_objects().len();
        self.work(5);
        self.checkpoint();
        assert_eq!(replicated_state.faulty_objects(), [""; 0], "cached records are not uploaded again");
    }

    /// It may be a manifest, or have pages or `meta.db`.
    fn refuse_an_object(&mut self) {
        let mut names = self.names(|name, _| Bucket::is_data(name) || name.contains("/checkpoints/"));
        let name = match self.dice.roll(4) {
            0 => self.names(|name, _| name.contains("/checkpoints/")).pop().unwrap(),
            1 => names.swap_remove(names.len() - 1 - self.dice.index(names.len().min(4))),
            _ => self.choose_with_records(1).remove(0),
        };
        let outage = self.dice.pick(&[Outage::Failed, Outage::Lasting]);
        self.strike(&name, Fault::Unreadable(outage));
        let objects = self.cluster.borrow().objects.clone();
        self.take_over();
        self.totals.damaged_starts += usize::from(!(0..self.parts.len()).all(|index| self.is_open(index)));
        let reasons = self.failed_reads();
        let asked = objects.failed_gets(&name);
        assert_eq!(self.failed_reads(), reasons);
        assert!(reasons.is_empty() || objects.failed_gets(&name) == asked, "a failed download is repeated");
        assert!(reasons.iter().all(|why| why.contains(&format!("{name} cannot be read"))), "{reasons:?}");
        for _ in 0..3 {
            self.work(5);
            self.checkpoint();
        }
        assert_eq!(self.replicated_state().counts().lost_pieces, 0, "an unreadable object counts as lost");
        if !self.failed_reads().is_empty() {
            self.checkpoint();
            let named = Bucket::new(Arc::new(objects.clone()), ID).still_unreadable().unwrap();
            assert!(named.iter().any(|why| why.contains(&name)), "the status does not name {name}");
            if self.dice.once_in(2) {
                let repairs = self.restore(Vec::new());
                assert!(repairs.iter().all(|log| !log.is_complete), "an unreadable object is given up: {repairs:?}");
                objects.set_unreadable(&name, None);
                self.go_on_after_restore();
            }
        }
        objects.set_unreadable(&name, None);
    }

    fn restore(&mut self, chosen: Vec<ChosenOutcome>) -> Vec<LogRepair> {
        self.skip(1_000);
        let mut cluster = self.cluster.borrow_mut();
        cluster.leader().writer.end(KILLED);
        let request = RestoreRequest {
            skips_leader_check: true,
            accepts_loss: true,
            chosen: chosen.leak(),
            ..RestoreRequest::default()
        };
        let foreseen = preview(&cluster.process().setup(), request, None, &|_| {}).unwrap().outcome.repairs;
        let repairs = restore(&cluster.process().setup(), request, &|_| {}).unwrap().repairs;
        assert_eq!(foreseen, repairs, "the dry run differs");
        repairs
    }

    /// A restore aborts the open transactions, and fences their producers.
    fn go_on_after_restore(&mut self) {
        self.transactions.iter_mut().for_each(|it| _ = it.outcome.get_or_insert(Outcome::Abort));
        self.take_over();
        self.start_clients();
    }

    fn give_up_objects(&mut self) {
        let count = self.dice.pick(&[1, 1, 4]);
        self.choose_with_records(count).iter().for_each(|name| self.strike(name, Fault::Missing));
        self.take_over();
        self.failed_reads();
        self.work(5);
        if self.dice.once_in(2) {
            self.checkpoint();
        }
        let mut repairs = self.restore(Vec::new());
        let chosen = self.true_outcomes(&repairs);
        if !chosen.is_empty() {
            self.totals.chosen_outcomes += chosen.len();
            repairs = self.restore(chosen);
        }
        assert!(repairs.iter().all(|log| log.is_complete), "{repairs:?}");
        self.go_on_after_restore();
        assert_eq!(Bucket::new(Arc::new(self.cluster.borrow().objects.clone()), ID).usage().unwrap().missing, 0);
        for index in 0..self.parts.len() {
            assert!(self.is_open(index), "partition {index} is still damaged after {repairs:?}");
            self.check_losses(index, repairs.iter().find(|log| log.dir == format!("t-{index}")));
        }
    }

    /// The operator finds out what the report cannot tell.
    fn true_outcomes(&self, repairs: &[LogRepair]) -> Vec<ChosenOutcome> {
        let mut chosen = Vec::new();
        for log in repairs {
            for offset in log.unknown.iter().map(|it| &it.offset) {
                let is_it = |(index, own): &(usize, Offset)| log.dir == format!("t-{index}") && own == offset;
                let outcome = self.transactions.iter().find(|it| it.records.iter().any(is_it)).unwrap().outcome;
                chosen.push(ChosenOutcome { dir: log.dir.clone().into(), offset: *offset, outcome });
            }
        }
        chosen
    }

    /// The model then forgets the records that the report has given up.
    fn check_losses(&mut self, index: usize, repair: Option<&LogRepair>) {
        let delivered = self.delivered(index);
        let end = self.harness.high_watermark(self.parts[index]);
        for transaction in &mut self.transactions {
            let own = transaction.records.iter().filter(|(part, _)| *part == index);
            assert!(own.clone().all(|(_, offset)| *offset < end), "an offset will be used twice");
            let gone: Vec<Offset> = own.map(|(_, offset)| *offset).filter(|it| !delivered.contains(it)).collect();
            if transaction.outcome != Some(Outcome::Commit) || gone.is_empty() {
                continue;
            }
            let repair = repair.unwrap_or_else(|| panic!("{gone:?} of partition {index} are gone without a report"));
            let is_named = repair.incomplete.iter().any(|it| it.producer_id == transaction.producer_id);
            for offset in &gone {
                assert!(repair.lost.iter().any(|lost| lost.contains(offset)), "{offset} is not in {repair:?}");
                let is_in_range = repair.unnamed.iter().any(|range| range.contains(offset));
                assert!(is_named || is_in_range, "the commit at {offset} is torn, and not in {repair:?}");
            }
            self.totals.torn_commits += 1;
            transaction.records.retain(|(part, offset)| *part != index || !gone.contains(offset));
        }
    }
}
