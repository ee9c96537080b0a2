//! The readers: a long-running consumer per isolation level, and a poller of offsets.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use kafka_protocol::messages::ListTransactionsRequest;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::{Message, Offset, TopicPartitionList};

use crate::clients::{GROUP, INPUTS, Mode, OUTPUTS, Reconnecting, Run};
use crate::dice::Dice;
use crate::history::{AnomalyKind, Part, Topic, View};
use crate::librdkafka::is_passing;
use crate::raw::admin::{offset_fetch_request, offset_fetched};
use crate::raw::data::{Fetched, Isolation, LATEST, fetch_request, list_offsets_request};

/// Every partition of the run.
pub fn parts() -> impl Iterator<Item = Part> {
    let inputs = (0..INPUTS).map(|number| Part { topic: Topic::In, number });
    inputs.chain((0..OUTPUTS).map(|number| Part { topic: Topic::Out, number }))
}

fn isolation(view: View) -> Isolation {
    match view {
        View::Committed => Isolation::ReadCommitted,
        View::Uncommitted => Isolation::ReadUncommitted,
    }
}

/// Consumes all partitions with librdkafka, from the first record until the run ends.
pub fn consume(run: &Run, view: View, over: &AtomicBool) {
    let level = match view {
        View::Committed => "read_committed",
        View::Uncommitted => "read_uncommitted",
    };
    let mut config = crate::librdkafka::client(&run.bootstrap());
    config
        .set("group.id", "nobody")
        .set("enable.auto.commit", "false")
        .set("auto.offset.reset", "error")
        .set("fetch.wait.max.ms", run.mode.idle().as_millis().to_string())
        // Where brokers have racks, each consumer reads from its own, which mostly is a follower.
        .set("client.rack", if view == View::Committed { "r2" } else { "r3" })
        .set("isolation.level", level);
    let consumer: BaseConsumer = config.create().unwrap();
    let mut from_start = TopicPartitionList::new();
    for part in parts() {
        from_start.add_partition_offset(part.topic.name(), part.number, Offset::Offset(0)).unwrap();
    }
    consumer.assign(&from_start).unwrap();
    while !over.load(Ordering::Acquire) {
        match consumer.poll(Duration::from_millis(50)) {
            Some(Ok(message)) => {
                let part = Part { topic: Topic::of(message.topic()), number: message.partition() };
                let payload = String::from_utf8_lossy(message.payload().unwrap_or_default());
                run.history.lock().consumed(view, part, message.offset(), &payload);
            }
            None => {}
            Some(Err(error)) if is_passing(&error) => {}
            Some(Err(error)) => {
                run.history.lock().wrong(AnomalyKind::Missed, None, format!("the {view:?} consumer: {error}"));
            }
        }
    }
}

/// Continuously polls end offsets and committed offsets, and rereads random ranges.
pub fn poll(run: &Run, over: &AtomicBool) {
    let mut poller = Poller::new(run);
    let mut dice = Dice::new(run.seed, 1 << 41);
    while !over.load(Ordering::Acquire) {
        for part in parts() {
            let end = poller.end(part, View::Committed);
            poller.end(part, View::Uncommitted);
            if let (Some(end @ 1..), true) = (end, dice.permille(100)) {
                let from = i64::from(dice.roll(u32::try_from(end).unwrap()));
                let view = if dice.permille(500) { View::Committed } else { View::Uncommitted };
                poller.read(view, part, (from, end.min(from + 200)));
            }
        }
        for number in 0..INPUTS {
            poller.group(GROUP, number);
        }
        std::thread::sleep(run.mode.idle());
    }
}

/// Queries the broker directly, bypassing the proxy. A failed request returns `None`.
pub struct Poller<'a> {
    run: &'a Run,
    line: Reconnecting<'a>,
}

impl<'a> Poller<'a> {
    pub fn new(run: &'a Run) -> Self {
        Self { run, line: Reconnecting::new(run, &run.broker, "asker") }
    }

    /// Requests a partition's end offset in this view and records it in the history.
    pub fn end(&mut self, part: Part, view: View) -> Option<i64> {
        let known = self.run.history.lock().known_end(view, part);
        let request = list_offsets_request(part.topic.name(), part.number, LATEST, isolation(view));
        let answer = self.line.ask(8, &request)?;
        let result = &answer.topics[0].partitions[0];
        (result.error_code == 0).then(|| {
            self.run.history.lock().ends_at(view, part, (known, result.offset));
            result.offset
        })
    }

    /// Returns a group's committed offset in an input partition, or -1.
    pub fn group(&mut self, group: &str, number: i32) -> Option<i64> {
        let known = self.run.history.lock().known_committed(group, number);
        let request = offset_fetch_request(group, Topic::In.name(), number, true);
        let (code, offset) = offset_fetched(&self.line.ask(8, &request)?);
        (code == 0).then(|| {
            self.run.history.lock().record_committed(group, number, known, offset);
            offset
        })
    }

    /// Reads an offset range below the view's end into the history. Returns false if the request fails.
    pub fn read(&mut self, view: View, part: Part, (from, to): (i64, i64)) -> bool {
        let (mut records, mut at) = (Vec::new(), from);
        while at < to {
            let known = [View::Committed, View::Uncommitted].map(|view| self.run.history.lock().known_end(view, part));
            let request = fetch_request(part.topic.name(), part.number, at, isolation(view));
            let Some(answer) = self.line.ask(12, &request) else { return false };
            let fetched = Fetched::of(&answer);
            if fetched.code != 0 {
                return false;
            }
            let limit = if view == View::Committed { fetched.last_stable } else { fetched.high_watermark };
            let mut history = self.run.history.lock();
            history.ends_at(View::Committed, part, (known[0], fetched.last_stable));
            history.ends_at(View::Uncommitted, part, (known[1], fetched.high_watermark));
            let Some(last) = fetched.batches().last().map(|batch| batch.last_offset) else {
                if self.run.mode == Mode::Cluster && at < limit {
                    return false;
                }
                history.wrong(
                    AnomalyKind::LostWrite,
                    None,
                    format!("{part} gives nothing at {at}, below its end {to}"),
                );
                return true;
            };
            if last >= limit {
                history.wrong(
                    AnomalyKind::AbortedRead,
                    None,
                    format!("{part} gives {last} to {view:?}, its end is {limit}"),
                );
            }
            records.extend(fetched.shown(isolation(view)).into_iter().filter(|(offset, _)| (at..to).contains(offset)));
            at = last + 1;
        }
        self.run.history.lock().read(view, part, (from, to), &records);
        true
    }

    /// Looks up the producer epochs of the duplicates that were found.
    pub fn explain_duplicates(&mut self) {
        let copies = self.run.history.lock().unnamed_copies();
        for (part, offset) in copies {
            let request = fetch_request(part.topic.name(), part.number, offset, isolation(View::Uncommitted));
            let Some(answer) = self.line.ask(12, &request.with_max_bytes(1)) else { return };
            if let Some(batch) = Fetched::of(&answer).batches().first() {
                self.run.history.lock().name_producer(part, offset, batch.producer.id, batch.producer.epoch);
            }
        }
    }

    /// Returns the transactional ids with an unfinished transaction.
    pub fn open(&mut self) -> Option<Vec<String>> {
        let answer = self.line.ask(0, &ListTransactionsRequest::default())?;
        if answer.error_code != 0 {
            return None;
        }
        let at_rest = ["Empty", "CompleteCommit", "CompleteAbort"];
        let open = answer.transaction_states.iter().filter(|txn| !at_rest.contains(&txn.transaction_state.as_str()));
        Some(open.map(|txn| format!("{} is {}", txn.transactional_id.as_str(), txn.transaction_state)).collect())
    }
}
