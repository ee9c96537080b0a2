//! Consume-process-produce clients. They share one group, and each has its own transactional id.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rdkafka::consumer::{BaseConsumer, Consumer, ConsumerContext, Rebalance};
use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::producer::Producer as _;
use rdkafka::{ClientContext, Message, Offset, TopicPartitionList};

use super::producer::Producer;
use super::{Client, INPUTS, OUTPUTS, Run};
use crate::child::now;
use crate::dice::Dice;
use crate::history::{Kind, KnownOutcome, Part, Topic};
use crate::librdkafka::{self, CALL, Stop, settle};

/// The group of all processors.
pub const GROUP: &str = "processors";
/// The maximum number of records in a transaction.
const RECORDS: usize = 25;
/// A partial batch is processed after this long without a record.
const SILENCE: Duration = Duration::from_millis(20);
/// A consumer that stalls this long is replaced, because it may be waiting for a response that was lost.
const SILENT: Duration = Duration::from_secs(15);

/// Records whether a rebalance assigned or revoked partitions during a poll.
#[derive(Default)]
struct Assignment {
    changed: AtomicBool,
}

impl ClientContext for Assignment {}

impl ConsumerContext for Assignment {
    fn pre_rebalance(&self, _: &BaseConsumer<Self>, _: &Rebalance<'_>) {
        self.changed.store(true, Ordering::Release);
    }
}

pub(super) struct Processor<'a> {
    run: &'a Run,
    name: String,
    dice: Dice,
    producer: Option<Producer>,
    consumer: Option<BaseConsumer<Assignment>>,
    heard: std::time::Instant,
}

impl<'a> Processor<'a> {
    pub(super) fn new(run: &'a Run, name: &str, dice: Dice) -> Self {
        Self { run, name: name.to_owned(), dice, producer: None, consumer: None, heard: now() }
    }

    /// Returns the partitions and offsets to process next. Records polled before a rebalance are read again from the
    /// committed offset.
    fn poll_batch(&mut self) -> Vec<(i32, i64)> {
        let consumer = self.consumer.get_or_insert_with(|| member(self.run, &self.name));
        let mut batch = Vec::new();
        while batch.len() < RECORDS {
            let polled = consumer.poll(SILENCE);
            if consumer.context().changed.swap(false, Ordering::AcqRel) && !batch.is_empty() {
                // After an incremental rebalance, the partitions that stay keep their positions.
                self.rewind();
                return Vec::new();
            }
            match polled {
                None => break,
                Some(Ok(message)) => batch.push((message.partition(), message.offset())),
                // The client connects again by itself.
                Some(Err(_)) => {}
            }
        }
        batch
    }

    /// Runs one transaction and records its outcome in the history.
    fn process(&mut self, producer: &Producer, batch: &[(i32, i64)]) -> Result<(), Stop> {
        settle(|| producer.client.begin_transaction())?;
        let attempt = self.run.history.lock().begin(&self.name, Kind::Transaction);
        self.run.history.lock().end(attempt, KnownOutcome::Aborted);
        let mut next: BTreeMap<i32, i64> = BTreeMap::new();
        for source in batch {
            let part = Part { topic: Topic::Out, number: self.dice.partition(OUTPUTS) };
            producer.send(self.run, attempt, part, Some(*source), &mut self.dice)?;
            next.insert(source.0, source.1 + 1);
        }
        let mut offsets = TopicPartitionList::new();
        for (partition, next) in next {
            let added = offsets.add_partition_offset(Topic::In.name(), partition, Offset::Offset(next));
            added.map_err(Stop::StartOver)?;
        }
        let member = self.consumer.as_ref().and_then(BaseConsumer::group_metadata);
        let member = member.ok_or(Stop::Abort(KafkaError::Canceled))?;
        settle(|| producer.client.send_offsets_to_transaction(&offsets, &member, CALL))?;
        if self.dice.permille(100) {
            return Err(Stop::Abort(KafkaError::Canceled));
        }
        self.run.history.lock().end(attempt, KnownOutcome::Nothing);
        producer.commit(self.run)?;
        self.run.history.lock().end(attempt, KnownOutcome::Committed);
        Ok(())
    }

    /// Seeks to the committed offsets, because an abort does not move the consumer.
    fn rewind(&mut self) {
        let rewound = self.consumer.as_ref().is_some_and(|consumer| rewind(consumer).is_ok());
        if !rewound {
            self.consumer = None;
        }
    }
}

impl Client for Processor<'_> {
    fn attempt(&mut self) {
        let Some(producer) = self.producer.take() else {
            match Producer::owner(self.run, &self.name) {
                Ok(producer) => {
                    self.producer = Some(producer);
                    self.rewind();
                }
                Err(_) => std::thread::sleep(self.dice.ms(20, 100)),
            }
            return;
        };
        let batch = self.poll_batch();
        if batch.is_empty() {
            self.producer = Some(producer);
            if self.heard.elapsed() > SILENT {
                self.consumer = None;
                self.heard = now();
            }
            return;
        }
        self.heard = now();
        let stays = match self.process(&producer, &batch) {
            Ok(()) => true,
            Err(Stop::Abort(_)) => {
                let aborted = producer.abort(self.run).is_ok();
                if aborted {
                    self.rewind();
                }
                aborted
            }
            Err(Stop::StartOver(_)) => false,
        };
        producer.report(self.run);
        // The rewind waits for the next producer, because only then is this transaction's outcome known.
        self.producer = stays.then_some(producer);
    }

    /// librdkafka sends heartbeats in the background during the pause.
    fn rest(&mut self) {
        self.heard = now();
    }
}

fn member(run: &Run, name: &str) -> BaseConsumer<Assignment> {
    let mut config = librdkafka::client(&run.bootstrap());
    config
        .set("group.id", GROUP)
        .set("enable.auto.commit", "false")
        .set("isolation.level", "read_committed")
        .set("auto.offset.reset", "earliest")
        .set("fetch.wait.max.ms", run.mode.idle().as_millis().to_string());
    if run.group_protocol == "consumer" && name.starts_with("processor-b") {
        config.set("group.protocol", "consumer");
    } else {
        config.set("heartbeat.interval.ms", "300").set("session.timeout.ms", "3000");
    }
    let consumer: BaseConsumer<Assignment> = config.create_with_context(Assignment::default()).unwrap();
    consumer.subscribe(&[Topic::In.name()]).unwrap();
    consumer
}

fn rewind(consumer: &BaseConsumer<Assignment>) -> KafkaResult<()> {
    let assigned = consumer.assignment()?;
    if assigned.count() == 0 {
        return Ok(());
    }
    let stands = consumer.committed_offsets(assigned, CALL)?;
    for mut place in stands.elements() {
        place.error()?;
        if !matches!(place.offset(), Offset::Offset(_)) {
            place.set_offset(Offset::Beginning)?;
        }
    }
    let sought = consumer.seek_partitions(stands, CALL)?;
    debug_assert!(sought.count() <= usize::try_from(INPUTS).unwrap());
    sought.elements().iter().try_for_each(|place| place.error())
}
