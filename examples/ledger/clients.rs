//! Topic names and client configuration.

use std::sync::atomic::{AtomicBool, Ordering};

use rdkafka::consumer::{BaseConsumer, ConsumerContext, Rebalance};
use rdkafka::error::KafkaResult;
use rdkafka::producer::{DefaultProducerContext, ThreadedProducer};
use rdkafka::topic_partition_list::TopicPartitionListElem;
use rdkafka::types::RDKafkaRespErr;
use rdkafka::{ClientConfig, ClientContext, TopicPartitionList};

/// The input topic.
pub(crate) const PAYMENTS: &str = "payments";
/// The output topic from which a restart restores the balances. Its partition n matches partition n of the input.
pub(crate) const CHANGES: &str = "balance-changes";
/// The second output topic, keyed by payment id.
pub(crate) const AUDIT: &str = "audit";
/// The partition count of [`PAYMENTS`] and [`CHANGES`].
pub(crate) const PARTITIONS: i32 = 4;
pub(crate) const AUDIT_PARTITIONS: i32 = 2;
/// The consumer group whose offsets record which payments have been processed.
pub(crate) const GROUP: &str = "ledger";

/// How long a transaction may stay open before the broker aborts it. If an instance dies and is not restarted,
/// `read_committed` consumers stall for this long, so keep it just above the duration of the slowest transaction.
const TRANSACTION_TIMEOUT_MS: &str = "10000";

pub(crate) type Producer = ThreadedProducer<DefaultProducerContext>;

/// Creates the producer of one instance. The id must stay the same across restarts, so that a restart aborts the
/// transaction left open. Running instances need different ids, or they would fence each other.
pub(crate) fn producer(bootstrap: &str, transactional_id: &str) -> KafkaResult<Producer> {
    ClientConfig::new()
        .set("bootstrap.servers", bootstrap)
        .set("transactional.id", transactional_id)
        .set("transaction.timeout.ms", TRANSACTION_TIMEOUT_MS)
        .set("linger.ms", "2")
        .create()
}

/// Creates the consumer of the payments. Its offsets are committed only through the producer's transactions.
pub(crate) fn consumer(bootstrap: &str) -> KafkaResult<BaseConsumer<Assignment>> {
    ClientConfig::new()
        .set("bootstrap.servers", bootstrap)
        .set("group.id", GROUP)
        .set("enable.auto.commit", "false")
        .set("isolation.level", "read_committed")
        .set("auto.offset.reset", "earliest")
        .set("session.timeout.ms", "6000")
        .create_with_context(Assignment::default())
}

/// Creates a consumer that reads assigned partitions to their end without joining the group.
pub(crate) fn reader(bootstrap: &str, isolation: &str) -> KafkaResult<BaseConsumer> {
    ClientConfig::new()
        .set("bootstrap.servers", bootstrap)
        .set("group.id", GROUP)
        .set("enable.auto.commit", "false")
        .set("enable.partition.eof", "true")
        .set("isolation.level", isolation)
        .create()
}

/// Records that a rebalance happened during a poll.
#[derive(Default)]
pub(crate) struct Assignment {
    changed: AtomicBool,
}

impl Assignment {
    /// Returns whether the assignment has changed since the last call.
    pub(crate) fn take_changed(&self) -> bool {
        self.changed.swap(false, Ordering::AcqRel)
    }
}

impl ClientContext for Assignment {}

impl ConsumerContext for Assignment {
    fn pre_rebalance(&self, _: &BaseConsumer<Self>, rebalance: &Rebalance<'_>) {
        let numbers = |list: &TopicPartitionList| -> Vec<i32> {
            list.elements().iter().map(TopicPartitionListElem::partition).collect()
        };
        match rebalance {
            Rebalance::Assign(given) => eprintln!("the group gives partitions {:?}", numbers(given)),
            Rebalance::Revoke(taken) => eprintln!("the group takes partitions {:?}", numbers(taken)),
            Rebalance::Error(error) => eprintln!("the group has no partitions for us: {error}"),
        }
        self.changed.store(true, Ordering::Release);
    }
}

pub(crate) const EXISTS: RDKafkaRespErr = RDKafkaRespErr::RD_KAFKA_RESP_ERR_TOPIC_ALREADY_EXISTS;
