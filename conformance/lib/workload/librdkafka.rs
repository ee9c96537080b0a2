//! librdkafka's clients, with the settings these tests need.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::message::DeliveryResult;
use rdkafka::producer::{BaseProducer, Producer as _, ProducerContext};
use rdkafka::types::RDKafkaErrorCode;
use rdkafka::{ClientConfig, ClientContext, Message, Offset, TopicPartitionList};

use crate::child::now;

/// The client backs off after each failure, and a cluster may need several tries to find a leader.
const PATIENCE: Duration = Duration::from_secs(60);

pub type Producer = BaseProducer<Deliveries>;

/// Counts failed deliveries.
#[derive(Default)]
pub struct Deliveries {
    failed: AtomicUsize,
}

impl Deliveries {
    pub fn failed(&self) -> usize {
        self.failed.load(Ordering::Acquire)
    }
}

impl ClientContext for Deliveries {}

impl ProducerContext for Deliveries {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        if result.is_err() {
            self.failed.fetch_add(1, Ordering::AcqRel);
        }
    }
}

/// The timeout of one call, after which it is retried.
pub const CALL: Duration = Duration::from_secs(5);

/// A non-retriable failure of a transactional call.
#[derive(Debug, Clone)]
pub enum Stop {
    /// The transaction must be aborted.
    Abort(KafkaError),
    /// The producer must be replaced.
    StartOver(KafkaError),
}

impl Stop {
    pub fn error(&self) -> &KafkaError {
        match self {
            Self::Abort(error) | Self::StartOver(error) => error,
        }
    }
}

/// Returns the settings that all clients share. Short backoffs make them reconnect quickly after a restart.
pub fn client(bootstrap: &str) -> ClientConfig {
    let mut config = ClientConfig::new();
    config
        .set("bootstrap.servers", bootstrap)
        .set("reconnect.backoff.ms", "10")
        .set("reconnect.backoff.max.ms", "100")
        .set("retry.backoff.ms", "20")
        .set("log_level", "2");
    config
}

/// Creates a producer with this transactional id.
pub fn producer(bootstrap: &str, id: &str) -> Producer {
    let mut config = client(bootstrap);
    config.set("transactional.id", id).set("transaction.timeout.ms", "60000").set("linger.ms", "0");
    config.create_with_context(Deliveries::default()).unwrap()
}

/// Creates a consumer for manual assignment. Its group is used only for offsets.
pub fn consumer(bootstrap: &str, group: &str, isolation: &str) -> BaseConsumer {
    let mut config = client(bootstrap);
    config
        .set("group.id", group)
        .set("enable.auto.commit", "false")
        .set("enable.partition.eof", "true")
        .set("auto.offset.reset", "error")
        .set("fetch.wait.max.ms", "20")
        .set("isolation.level", isolation);
    config.create().unwrap()
}

/// Retries a transactional call while its error is retriable, as librdkafka's manual recommends.
pub fn settle(call: impl Fn() -> KafkaResult<()>) -> Result<(), Stop> {
    let began = now();
    loop {
        let Err(error) = call() else { return Ok(()) };
        let KafkaError::Transaction(inner) = &error else { return Err(Stop::StartOver(error)) };
        if inner.is_fatal() {
            return Err(Stop::StartOver(error));
        }
        if inner.txn_requires_abort() {
            return Err(Stop::Abort(error));
        }
        if !inner.is_retriable() {
            return Err(Stop::StartOver(error));
        }
        assert!(began.elapsed() < PATIENCE, "no outcome within {PATIENCE:?}: {error}");
    }
}

/// Waits until every record is acknowledged or has failed. The client's own `flush` polls only ten times a second.
pub fn flush(producer: &Producer) {
    let began = now();
    while producer.in_flight_count() > 0 {
        producer.poll(Duration::from_millis(1));
        assert!(began.elapsed() < PATIENCE, "records are neither acknowledged nor given up");
    }
}

/// Aborts while polling for delivery reports. The abort waits for the reports of purged records but does not poll.
pub fn abort(producer: &Producer) -> Result<(), Stop> {
    settle(|| {
        producer.poll(Duration::ZERO);
        producer.abort_transaction(Duration::from_millis(200))
    })
}

/// Retries until the call succeeds, because the broker may be down.
pub fn again<T>(what: &str, ask: impl Fn() -> KafkaResult<T>) -> T {
    let began = now();
    loop {
        match ask() {
            Ok(answer) => return answer,
            Err(error) => assert!(began.elapsed() < PATIENCE, "{what}: {error}"),
        }
    }
}

/// Returns the group's committed offset in each partition of a topic, or 0 if there is none.
pub fn committed(consumer: &BaseConsumer, topic: &str, partitions: i32) -> Vec<i64> {
    let mut asked = TopicPartitionList::new();
    for partition in 0..partitions {
        asked.add_partition(topic, partition);
    }
    let found = again("committed offsets", || {
        let found = consumer.committed_offsets(asked.clone(), CALL)?;
        found.elements().iter().try_for_each(|element| element.error())?;
        Ok(found)
    });
    let offset = |partition| match found.find_partition(topic, partition).unwrap().offset() {
        Offset::Offset(offset) => offset,
        Offset::Invalid => 0,
        other @ (Offset::Beginning | Offset::End | Offset::Stored | Offset::OffsetTail(_)) => panic!("{other:?}"),
    };
    (0..partitions).map(offset).collect()
}

/// Returns all visible values of each partition.
pub fn read(bootstrap: &str, topic: &str, partitions: i32, isolation: &str) -> Vec<Vec<String>> {
    let consumer = consumer(bootstrap, "nobody", isolation);
    let mut from_start = TopicPartitionList::new();
    for partition in 0..partitions {
        from_start.add_partition_offset(topic, partition, Offset::Beginning).unwrap();
    }
    consumer.assign(&from_start).unwrap();
    let mut values = vec![Vec::new(); usize::try_from(partitions).unwrap()];
    let (mut open, began) = (partitions, now());
    while open > 0 {
        match consumer.poll(CALL) {
            Some(Ok(message)) => {
                let value = String::from_utf8(message.payload().unwrap().to_vec()).unwrap();
                values[usize::try_from(message.partition()).unwrap()].push(value);
            }
            Some(Err(KafkaError::PartitionEOF(_))) => open -= 1,
            Some(Err(error)) => assert!(is_passing(&error), "reading {topic}: {error}"),
            None => {}
        }
        assert!(began.elapsed() < PATIENCE, "{topic}: the end is not reached");
    }
    values
}

/// Whether the error only means that the broker is unavailable.
pub fn is_passing(error: &KafkaError) -> bool {
    let KafkaError::MessageConsumption(code) = error else { return false };
    matches!(
        code,
        RDKafkaErrorCode::BrokerTransportFailure
            | RDKafkaErrorCode::AllBrokersDown
            | RDKafkaErrorCode::OperationTimedOut
    )
}
