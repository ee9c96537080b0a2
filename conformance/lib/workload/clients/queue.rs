//! A compacted topic with retention, which a transactional producer fills and a share group works off.
//!
//! A record's value is the number of its transaction.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use kafka_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use kafka_protocol::messages::share_fetch_request::{AcknowledgementBatch, FetchPartition, FetchTopic};
use kafka_protocol::messages::{
    DescribeShareGroupOffsetsRequest, MetadataRequest, ShareFetchRequest, ShareGroupHeartbeatRequest,
};

use super::{Client, Reconnecting, Run, TRANSACTION_TIMEOUT_MS};
use crate::child::{PATIENCE, now};
use crate::dice::Dice;
use crate::history::AnomalyKind;
use crate::raw::batch::{self, Batch, NOBODY, Pid};
use crate::raw::data::{Appended, EARLIEST, Fetched, Isolation, fetch_request, list_offsets_request, produce_request};
use crate::raw::txn::{add_partitions_request, end_txn_request, init_producer_request};
use crate::raw::{self, text};

/// The name of the topic, the group and the transactional id.
const JOBS: &str = "jobs";
const RECORDS: u32 = 4;
const PAUSE: Duration = Duration::from_millis(20);
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;

/// What the clients of the queue know.
#[derive(Debug, Default)]
pub struct Ledger {
    transactions: u64,
    /// The transactions for which a commit was sent.
    committed: BTreeSet<u64>,
    /// The offsets for which an accept was sent.
    accepted: BTreeSet<i64>,
    /// The offsets whose accept was acknowledged, each with the number of those before it.
    finished: BTreeMap<i64, usize>,
    pub deliveries: u64,
}

/// The delivery limit is so high that no record reaches it.
pub fn prepare(client: &mut raw::Client) {
    let topic = [
        ("cleanup.policy", "compact,delete"),
        ("internal.segment.bytes", "8000"),
        ("retention.bytes", "30000"),
        ("delete.retention.ms", "500"),
    ];
    assert_eq!(client.create_topic_with(JOBS, 1, &topic), 0);
    let group = [
        ("share.auto.offset.reset", "earliest"),
        ("share.isolation.level", "read_committed"),
        ("share.record.lock.duration.ms", "1000"),
        ("share.delivery.count.limit", "25"),
    ];
    assert_eq!(client.alter_keys((32, JOBS), &group.map(|(key, value)| (key, 0, Some(value)))), 0);
}

/// It starts over with a new epoch after anything but success.
pub(super) struct Enqueuer<'a> {
    run: &'a Run,
    dice: Dice,
    line: Reconnecting<'a>,
    /// With its next sequence.
    producer: Option<(Pid, i32)>,
}

impl<'a> Enqueuer<'a> {
    pub(super) fn new(run: &'a Run, name: &str, dice: Dice) -> Self {
        Self { run, dice, line: Reconnecting::new(run, &run.proxy, name), producer: None }
    }

    fn transact(&mut self) -> Option<(Pid, i32)> {
        let Some((producer, sequence)) = self.producer else {
            let response = self.line.ask(4, &init_producer_request(Some(JOBS), TRANSACTION_TIMEOUT_MS, NOBODY))?;
            return (response.error_code == 0)
                .then_some((Pid { id: response.producer_id.0, epoch: response.producer_epoch }, 0));
        };
        let added = self.line.ask(3, &add_partitions_request(JOBS, producer, &[(JOBS, 0)]))?;
        (added.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code == 0).then_some(())?;
        let number = {
            let mut ledger = self.run.queue.lock();
            ledger.transactions += 1;
            ledger.transactions
        };
        // Some keys are rare, so that old records stay until retention deletes them.
        let mut key = |_| {
            let keys = if self.dice.permille(500) { 10 } else { 100_000 };
            (Some(self.dice.roll(keys).to_string().into_bytes()), Some(number.to_string().into_bytes()))
        };
        let batch =
            Batch { records: (0..RECORDS).map(&mut key).collect(), ..Batch::transactional(producer, sequence, 1) };
        (Appended::of(&self.line.ask(9, &produce_request(JOBS, 0, Some(JOBS), batch.bytes()))?).code == 0)
            .then_some(())?;
        let commits = self.dice.permille(700);
        self.run.queue.lock().committed.extend(commits.then_some(number));
        (self.line.ask(3, &end_txn_request(JOBS, producer, commits))?.error_code == 0)
            .then_some((producer, sequence + RECORDS.cast_signed()))
    }
}

impl Client for Enqueuer<'_> {
    fn attempt(&mut self) {
        self.producer = self.transact();
        std::thread::sleep(PAUSE / 2);
    }
}

/// A member of the share group. It starts over with a new session after anything but success.
pub(super) struct Worker<'a> {
    run: &'a Run,
    name: String,
    /// Without dice, it accepts every record.
    dice: Option<Dice>,
    line: Reconnecting<'a>,
    /// The session's topic and next epoch.
    session: Option<(uuid::Uuid, i32)>,
    held: Vec<i64>,
}

impl<'a> Worker<'a> {
    pub(super) fn new(run: &'a Run, name: &str, dice: Option<Dice>) -> Self {
        let line = Reconnecting::new(run, if dice.is_some() { &run.proxy } else { &run.broker }, name);
        Self { run, name: name.to_owned(), dice, line, session: None, held: Vec::new() }
    }

    fn join(&mut self) -> Option<(uuid::Uuid, i32)> {
        let join =
            ShareGroupHeartbeatRequest::default().with_group_id(text(JOBS).into()).with_member_id(text(&self.name));
        self.line.ask(1, &join.with_subscribed_topic_names(Some(vec![text(JOBS).into()])))?;
        let topics = self.line.ask(12, &MetadataRequest::default().with_topics(None))?.topics;
        Some((topics.iter().find(|topic| topic.name.as_ref().is_some_and(|name| name.as_str() == JOBS))?.topic_id, 0))
    }

    /// Accepts, releases or forgets each record that it holds.
    fn verdicts(&mut self) -> Vec<(i64, i8)> {
        let mut verdict = |offset| match self.dice.as_mut().map_or(99, |dice| dice.roll(100)) {
            0 => None,
            1..15 => Some((offset, RELEASE)),
            _ => Some((offset, ACCEPT)),
        };
        std::mem::take(&mut self.held).into_iter().filter_map(&mut verdict).collect()
    }

    fn fetch(&mut self) -> Option<(uuid::Uuid, i32)> {
        let verdicts = self.verdicts();
        let Some((topic, epoch)) = self.session else { return self.join() };
        let accepted = || verdicts.iter().filter(|(_, verdict)| *verdict == ACCEPT).map(|(offset, _)| *offset);
        let finished_before = {
            let mut ledger = self.run.queue.lock();
            ledger.accepted.extend(accepted());
            ledger.finished.len()
        };
        let ack = |(offset, verdict): &(i64, i8)| {
            AcknowledgementBatch::default()
                .with_first_offset(*offset)
                .with_last_offset(*offset)
                .with_acknowledge_types(vec![*verdict])
        };
        let partition = FetchPartition::default().with_acknowledgement_batches(verdicts.iter().map(ack).collect());
        let request =
            ShareFetchRequest::default().with_group_id(Some(text(JOBS).into())).with_member_id(Some(text(&self.name)));
        let request = request.with_share_session_epoch(epoch).with_max_wait_ms(50).with_max_records(20);
        let mut response = self.line.ask(
            1,
            &request.with_topics(vec![FetchTopic::default().with_topic_id(topic).with_partitions(vec![partition])]),
        )?;
        let partition = response.responses.pop().filter(|_| response.error_code == 0)?.partitions.pop()?;
        let mut ledger = self.run.queue.lock();
        for offset in accepted().filter(|_| partition.acknowledge_error_code == 0) {
            let before = ledger.finished.len();
            ledger.finished.entry(offset).or_insert(before);
        }
        let records: BTreeMap<i64, String> =
            batch::read(partition.records.unwrap_or_default()).into_iter().flat_map(|batch| batch.records).collect();
        self.held = partition.acquired_records.iter().flat_map(|run| run.first_offset..=run.last_offset).collect();
        for offset in &self.held {
            ledger.deliveries += 1;
            let is_own = partition.acknowledge_error_code == 0 && accepted().any(|own| own == *offset);
            if is_own || ledger.finished.get(offset).is_some_and(|before| *before < finished_before) {
                wrong(self.run, AnomalyKind::Redelivered, *offset, "after an acknowledged accept");
            }
            if !records
                .get(offset)
                .and_then(|value| value.parse().ok())
                .is_some_and(|number| ledger.committed.contains(&number))
            {
                wrong(self.run, AnomalyKind::AbortedRead, *offset, "is acquired, and has no committed record");
            }
        }
        Some((topic, epoch + 1))
    }
}

impl Client for Worker<'_> {
    fn attempt(&mut self) {
        self.session = self.fetch();
        std::thread::sleep(PAUSE);
    }
}

fn wrong(run: &Run, what: AnomalyKind, offset: i64, why: &str) {
    run.history.lock().wrong(what, None, format!("{JOBS} at {offset}: {why}"));
}

/// Checks that the group has passed no record that was not accepted. Returns whether it has reached the end, or `None` if
/// the broker cannot tell at present.
pub fn check(run: &Run) -> Option<bool> {
    let mut line = Reconnecting::new(run, &run.broker, "checker");
    let group = DescribeShareGroupOffsetsRequestGroup::default().with_group_id(text(JOBS).into()).with_topics(None);
    let described = line.ask(0, &DescribeShareGroupOffsetsRequest::default().with_groups(vec![group]))?;
    let start = described.groups[0].topics.first().map_or(0, |topic| topic.partitions[0].start_offset);
    let earliest = line.ask(7, &list_offsets_request(JOBS, 0, EARLIEST, Isolation::ReadCommitted))?;
    let mut from = earliest.topics[0].partitions[0].offset;
    loop {
        let fetched = Fetched::of(&line.ask(12, &fetch_request(JOBS, 0, from, Isolation::ReadCommitted))?);
        (fetched.code == 0).then_some(())?;
        let Some(last) = fetched.batches().last().map(|batch| batch.last_offset) else {
            return Some(start >= fetched.last_stable);
        };
        for (offset, _) in
            fetched.shown(Isolation::ReadCommitted).into_iter().filter(|(offset, _)| (from..start).contains(offset))
        {
            if !run.queue.lock().accepted.contains(&offset) {
                wrong(run, AnomalyKind::Missed, offset, "the share group has passed it, and nobody accepted it");
            }
        }
        from = last + 1;
    }
}

/// Has one worker accept what is left, which must bring the group to the end.
pub fn drain(run: &Run) {
    let (mut worker, began) = (Worker::new(run, "drainer", None), now());
    while check(run) != Some(true) {
        if began.elapsed() > run.allow(PATIENCE) {
            return wrong(run, AnomalyKind::Stuck, -1, "the share group does not reach the end");
        }
        (0..10).for_each(|_| worker.attempt());
    }
}
