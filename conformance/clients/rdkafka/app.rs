//! Clients and checks shared by all scenarios.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::{Duration, Instant};

use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::DefaultClientContext;
use rdkafka::consumer::{Consumer, StreamConsumer};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::message::BorrowedMessage;
use rdkafka::producer::{FutureProducer, FutureRecord, Producer as _};
use rdkafka::{ClientConfig, Message, Offset, TopicPartitionList};

pub(crate) type Failure = Box<dyn std::error::Error>;
/// The measurements of a passed scenario, or its failure.
pub(crate) type Outcome = Result<String, Failure>;
/// The values that were read from each partition.
pub(crate) type Read = Result<Vec<Vec<String>>, Failure>;

pub(crate) const WAIT: Duration = Duration::from_secs(30);
pub(crate) const COMMITTED: &str = "read_committed";
pub(crate) const ALL: &str = "read_uncommitted";

pub(crate) struct App {
    connection: ClientConfig,
    prefix: String,
    pub(crate) admin: AdminClient<DefaultClientContext>,
}

pub(crate) fn expect<T: PartialEq + Debug>(what: &str, seen: &T, wanted: &T) -> Result<(), Failure> {
    if seen == wanted {
        return Ok(());
    }
    let short = |value: &T| format!("{value:?}").chars().take(300).collect::<String>();
    Err(format!("{what}: {} instead of {}", short(seen), short(wanted)).into())
}

/// Polls for a value, because Kafka's controller responds before the broker applies a change.
pub(crate) async fn eventually<T: PartialEq + Debug>(
    what: &str,
    mut look: impl AsyncFnMut() -> Result<T, Failure>,
    wanted: &T,
) -> Result<(), Failure> {
    let until = deadline();
    loop {
        let seen = look().await?;
        if seen == *wanted || past(until) {
            return expect(what, &seen, wanted);
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[expect(clippy::disallowed_methods, reason = "a client has no clock but the system's")]
pub(crate) fn now() -> Instant {
    Instant::now()
}

pub(crate) fn deadline() -> Instant {
    now() + WAIT
}

pub(crate) fn past(until: Instant) -> bool {
    now() > until
}

/// Returns the error code of a call that must fail.
pub(crate) fn refusal<T: Debug>(what: &str, done: Result<T, KafkaError>) -> Result<RDKafkaErrorCode, Failure> {
    match done {
        Err(failure) => failure.rdkafka_error_code().ok_or_else(|| format!("{what}: {failure}").into()),
        Ok(done) => Err(format!("{what} succeeded: {done:?}").into()),
    }
}

pub(crate) fn numbers(from: usize, to: usize, step: usize) -> Vec<String> {
    (from..to).step_by(step).map(|n| n.to_string()).collect()
}

/// Returns when every record is in the log.
pub(crate) async fn write<V: AsRef<str>>(
    producer: &FutureProducer,
    topic: &str,
    partition: i32,
    values: &[V],
) -> Result<(), Failure> {
    let sent = values.iter().map(|value| {
        let record = FutureRecord::<(), str>::to(topic).partition(partition).payload(value.as_ref());
        producer.send_result(record).map_err(|(failure, _)| failure)
    });
    for delivery in sent.collect::<Result<Vec<_>, _>>()? {
        delivery.await?.map_err(|(failure, _)| failure)?;
    }
    Ok(())
}

impl App {
    pub(crate) fn new(bootstrap: &str, name: &str) -> Result<Self, Failure> {
        let run = uuid::Uuid::new_v4().as_fields().0;
        let mut connection = ClientConfig::new();
        connection.set("bootstrap.servers", bootstrap);
        if let Ok(ca_file) = std::env::var("TLS_CA") {
            connection
                .set("security.protocol", "SASL_SSL")
                .set("ssl.ca.location", ca_file)
                .set("sasl.mechanism", "SCRAM-SHA-512")
                .set("sasl.username", std::env::var("SASL_USER")?)
                .set("sasl.password", std::env::var("SASL_PASSWORD")?);
        }
        let admin = connection.create()?;
        Ok(Self { connection, prefix: format!("rdkafka-{run:08x}-{name}"), admin })
    }

    pub(crate) fn id(&self, suffix: &str) -> String {
        format!("{}{suffix}", self.prefix)
    }

    fn config(&self) -> ClientConfig {
        self.connection.clone()
    }

    pub(crate) async fn topic(&self, suffix: &str, partitions: i32) -> Result<String, Failure> {
        let topic = self.id(suffix);
        let new = NewTopic::new(&topic, partitions, TopicReplication::Fixed(1)).set("retention.ms", "3600000");
        for made in self.admin.create_topics([&new], &AdminOptions::new()).await? {
            made.map_err(|(name, code)| format!("{name} was not created: {code}"))?;
        }
        eventually("partitions", async || self.partitions(&topic), &usize::try_from(partitions)?).await?;
        Ok(topic)
    }

    /// Lists all topics, because requesting one by name would create it.
    pub(crate) fn partitions(&self, topic: &str) -> Result<usize, Failure> {
        let found = self.admin.inner().fetch_metadata(None, WAIT)?;
        let found = found.topics().iter().filter(|found| found.name() == topic);
        Ok(found.map(|topic| topic.partitions().len()).sum())
    }

    /// Returns a non-transactional producer that keeps order across retries.
    pub(crate) fn plain(&self) -> Result<FutureProducer, Failure> {
        Ok(self.config().set("enable.idempotence", "true").create()?)
    }

    /// Returns a producer that reconnects after half a second without a response.
    pub(crate) fn impatient(&self) -> Result<FutureProducer, Failure> {
        let mut config = self.config();
        config.set("enable.idempotence", "true").set("socket.timeout.ms", "500").set("socket.max.fails", "1");
        config.set("topic.metadata.refresh.interval.ms", "50").set("batch.num.messages", "20").set("linger.ms", "0");
        Ok(config.create()?)
    }

    pub(crate) fn transactional(&self, suffix: &str, timeout_ms: u32) -> Result<FutureProducer, Failure> {
        let mut config = self.config();
        config.set("transactional.id", self.id(suffix)).set("transaction.timeout.ms", timeout_ms.to_string());
        let producer: FutureProducer = config.create()?;
        producer.init_transactions(WAIT)?;
        Ok(producer)
    }

    pub(crate) fn reader(&self, isolation: &str, group: &str) -> Result<StreamConsumer, Failure> {
        let mut config = self.config();
        config.set("group.id", group).set("isolation.level", isolation).set("enable.auto.commit", "false");
        config.set("auto.offset.reset", "earliest").set("enable.partition.eof", "true");
        config.set("fetch.wait.max.ms", "5000").set("client.id", "member");
        Ok(config.create()?)
    }

    /// Returns the visible records of each partition, up to its current end.
    pub(crate) async fn read(&self, topic: &str, isolation: &str, partitions: i32) -> Read {
        let consumer = self.reader(isolation, &self.id("-reader"))?;
        let mut places = TopicPartitionList::new();
        for partition in 0..partitions {
            places.add_partition_offset(topic, partition, Offset::Beginning)?;
        }
        consumer.assign(&places)?;
        let mut seen = (0..partitions).map(|partition| (partition, Vec::new())).collect::<BTreeMap<_, _>>();
        let mut open = partitions;
        while open > 0 {
            match tokio::time::timeout(WAIT, receive(&consumer)).await? {
                Ok(message) => seen.entry(message.partition()).or_default().push(text(&message)),
                Err(KafkaError::PartitionEOF(_)) => open -= 1,
                Err(failure) => return Err(failure.into()),
            }
        }
        Ok(seen.into_values().collect())
    }

    /// The last stable offset, or the high watermark, of partition 0.
    pub(crate) fn last_offset(&self, topic: &str, isolation: &str) -> Result<i64, Failure> {
        Ok(self.reader(isolation, &self.id("-reader"))?.fetch_watermarks(topic, 0, WAIT)?.1)
    }
}

pub(crate) fn text(message: &impl Message) -> String {
    String::from_utf8_lossy(message.payload().unwrap_or_default()).into_owned()
}

/// A cluster's faults close connections. librdkafka reports that as an error, during SASL as one of authentication, but
/// reconnects by itself.
async fn receive(consumer: &StreamConsumer) -> Result<BorrowedMessage<'_>, KafkaError> {
    let has_faults = std::env::var_os("FAULTS_OWED_FILE").is_some();
    loop {
        match consumer.recv().await {
            Err(KafkaError::MessageConsumption(
                RDKafkaErrorCode::BrokerTransportFailure
                | RDKafkaErrorCode::AllBrokersDown
                | RDKafkaErrorCode::Authentication,
            )) if has_faults => {}
            received => return received,
        }
    }
}

/// Returns the consumer's next record, skipping end-of-partition events.
pub(crate) async fn next(consumer: &StreamConsumer) -> Result<(i64, String), Failure> {
    loop {
        match tokio::time::timeout(WAIT, receive(consumer)).await? {
            Ok(message) => return Ok((message.offset(), text(&message))),
            Err(KafkaError::PartitionEOF(_)) => {}
            Err(failure) => return Err(failure.into()),
        }
    }
}
