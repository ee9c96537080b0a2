//! `oncelog produce`: writes standard input to a topic, on any Kafka broker.

mod input;
mod keys;
mod schemas;
mod source;

use std::collections::VecDeque;
use std::time::Duration;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;

use oncelog_client::codes::{
    CLUSTER_AUTHORIZATION_FAILED, INVALID_PRODUCER_EPOCH, INVALID_RECORD, KAFKA_STORAGE_ERROR, MESSAGE_TOO_LARGE,
    NOT_ENOUGH_REPLICAS_AFTER_APPEND, PRODUCER_FENCED, RECORD_LIST_TOO_LARGE, REQUEST_TIMED_OUT,
    TOPIC_AUTHORIZATION_FAILED,
};
use oncelog_client::{ClientError, KafkaProducer, PartitionName, TopicSetting, UnencodedRecord, partition_for};
use oncelog_clock::Clock;
use oncelog_config::{ConfigError, ConfigFlags};

use super::broker::{BrokerArgs, block_on, explain, select_partitions};
use super::consume::output::Registered;
use super::names::TopicName;
use super::streaming::{Interrupt, retrying};
use super::table::escape;
use super::values;
use input::{Addressed, Expiry, Format, Input, Target, memory_bytes};
use keys::KeyIndex;
use schemas::{SchemaArgs, Schemas};

use oncelog_engine::SortedMap;
use oncelog_engine::catalog::ISOLATION_CONFIG;

/// How often a wait for input looks for a signal.
const SIGNAL_CHECK: Duration = Duration::from_millis(100);
/// Topics take batches of a little more than this by default.
const BATCH_BYTES: usize = 1 << 20;
/// The broker may have to create the files of each partition in a request, all within one timeout.
const BATCHES_PER_REQUEST: usize = 128;
/// A record of this age counts as new, whatever the retention is.
const NEW_RECORD_MS: i64 = 60_000;

#[derive(Debug, Clone, PartialEq, Eq, Args)]
// The broker holds the response to a commit for up to 25 s while its markers are slow.
#[command(mut_arg("timeout", |timeout| timeout.default_value("30")))]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of the command")]
pub(crate) struct Produce {
    #[command(flatten)]
    pub topic: TopicName,
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    schemas: SchemaArgs,
    /// kcat's flags for producing and for being quiet
    #[arg(short = 'P', short_alias = 'q', hide = true)]
    as_in_kcat: bool,
    /// Write to this partition (default: a JSON record's own if it goes back to its topic, for a tombstone those that hold
    /// its key, and else the one that the Java client chooses for the key)
    #[arg(long, short, value_name = "N", value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,
    /// Write all records in one transaction, which is committed at the end of the input
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    transactional_id: Option<String>,
    /// Abort the transaction at the end of the input
    #[arg(long, requires = "transactional_id")]
    abort: bool,
    /// The transaction timeout: the broker aborts the transaction if it is still open N seconds after its first record
    #[arg(
        long = "transaction-timeout-s",
        alias = "transaction-timeout",
        value_name = "N",
        default_value = "60",
        requires = "transactional_id"
    )]
    #[arg(value_parser = values::seconds)]
    transaction_timeout: Duration,
    #[command(flatten)]
    pub broker: BrokerArgs,
}

impl Produce {
    pub(crate) fn registry(&self, flags: ConfigFlags) -> Result<Registered, ConfigError> {
        Registered::find(self.schemas.schema_registry.as_deref(), flags)
    }

    /// Runs the command and returns its output.
    pub(crate) fn run(&self, registry: Registered) -> Result<String, String> {
        let schemas = Schemas::load(&self.schemas, &self.topic, registry)?;
        block_on(async {
            let mut writer = self.connect().await?;
            let copied = writer.copy_input(schemas).await;
            if self.transactional_id.is_some() { writer.end_transaction(copied).await } else { writer.report(copied) }
        })?
    }

    async fn connect(&self) -> Result<Writer<'_>, String> {
        let mut cluster =
            self.broker.connect(self.broker.timeout).await.inspect_err(|_| self.broker.servers.announce())?;
        let topic = cluster.topic_to_write(&self.topic).await.map_err(|failure| self.explain(&failure))?;
        select_partitions(&topic, self.partition.as_slice())?;
        let partitions = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
        let settings = cluster.visible_settings(&self.topic).await.map_err(|failure| self.explain(&failure))?;
        // Only oncelog has this config, and it is what a user expects at the default address.
        if !settings.iter().any(|setting| setting.name == ISOLATION_CONFIG) {
            self.broker.servers.announce();
        }
        let now_ms = Clock::system().now().wall_ms;
        let target = Target {
            topic: self.topic.to_string(),
            partitions,
            is_chosen: self.partition.is_some(),
            expiry: expiry(&settings, now_ms),
        };
        let timeout_ms = i32::try_from(self.transaction_timeout.as_millis()).unwrap_or(i32::MAX);
        let producer = match &self.transactional_id {
            Some(id) => KafkaProducer::transactional(cluster, id, timeout_ms).await,
            None => KafkaProducer::idempotent(cluster).await,
        };
        let producer = producer.map_err(|failure| self.explain(&failure))?;
        let keyless = partition_for(&now_ms.to_be_bytes(), partitions);
        Ok(Writer {
            args: self,
            producer,
            target,
            keyless,
            keys: KeyIndex::default(),
            at_once: BATCHES_PER_REQUEST,
            written: 0,
            in_doubt: SortedMap::new(),
        })
    }

    fn explain(&self, failure: &ClientError) -> String {
        if is_fenced(failure) && self.transactional_id.is_some() {
            let causes = "it has exceeded --transaction-timeout-s, or another producer or an operator has ended it";
            format!("the transaction is over, because {causes}: {}", failure.name().unwrap_or_default())
        } else if failure.code() == Some(CLUSTER_AUTHORIZATION_FAILED) {
            // A user without Write on any topic gets no producer id.
            let cure = "`oncelog acl add` grants it";
            format!("the user lacks the Write permission on the topic ({cure}): {}", failure.name().unwrap_or_default())
        } else if failure.code() == Some(INVALID_RECORD) {
            format!("{failure}; keys come from --key, --key-separator or --json")
        } else {
            explain("topic", &self.topic, failure)
        }
    }
}

struct Writer<'a> {
    args: &'a Produce,
    /// It is idempotent, so a batch that is sent again is stored once.
    producer: KafkaProducer,
    target: Target,
    /// The partition of all records without a key, so that they keep their order.
    keyless: i32,
    keys: KeyIndex,
    /// The most batches in one request.
    at_once: usize,
    /// The records that the broker has acknowledged.
    written: usize,
    /// For each partition, the records of a failed batch that the broker may have stored.
    in_doubt: SortedMap<i32, usize>,
}

impl Writer<'_> {
    /// Writes records until the input ends.
    async fn copy_input(&mut self, schemas: Schemas) -> Result<(), String> {
        let interrupt = Interrupt::default();
        interrupt.catch()?;
        let input = input::spawn(self.args.format.clone(), self.target.clone(), schemas)?;
        loop {
            // The runtime has no other task, so this may block.
            let Input { records, end, .. } = input.take(SIGNAL_CHECK);
            // Ctrl-C also ends the program that writes the input. That end must not commit the transaction.
            if interrupt.has_come() {
                return Err("interrupted".to_owned());
            }
            let by_partition = self.place(records).await?;
            self.write(by_partition).await.map_err(|why| self.args.explain(&why))?;
            if let Some(result) = end {
                return if interrupt.has_come() { Err("interrupted".to_owned()) } else { result };
            }
        }
    }

    /// Chooses the partitions of each record.
    async fn place(&mut self, records: Vec<Addressed>) -> Result<SortedMap<i32, Vec<UnencodedRecord>>, String> {
        let only = self.args.partition.or((self.target.partitions == 1).then_some(0));
        let seeks_key = |it: &Addressed| it.partition.or(only).is_none() && is_tombstone(&it.record);
        let needs_keys = records.iter().any(seeks_key);
        if needs_keys {
            self.read_keys().await?;
        }
        let mut by_partition: SortedMap<i32, Vec<UnencodedRecord>> = SortedMap::new();
        for addressed in records {
            let key = addressed.record.key.as_deref();
            let holding = key.filter(|_| seeks_key(&addressed)).map(|key| self.keys.partitions_of(key));
            let mut holding = holding.into_iter().flatten();
            let by_key = || key.map_or(self.keyless, |key| partition_for(key, self.target.partitions));
            let partition = holding.next().or(only).or(addressed.partition).unwrap_or_else(by_key);
            if needs_keys {
                self.keys.add(key, partition);
            }
            for other in holding {
                by_partition.entry(other).or_default().push(addressed.record.clone());
            }
            by_partition.entry(partition).or_default().push(addressed.record);
        }
        Ok(by_partition)
    }

    async fn read_keys(&mut self) -> Result<(), String> {
        let parts: Vec<_> =
            (0..self.target.partitions).map(|index| PartitionName::new(&self.args.topic, index)).collect();
        let read = Box::pin(self.keys.catch_up(self.producer.cluster(), &parts, self.args.broker.timeout)).await;
        read.map_err(|failure| {
            let is_denied = failure.code() == Some(TOPIC_AUTHORIZATION_FAILED);
            let cure = if is_denied { "grant Read on the topic, or give --partition" } else { "give --partition" };
            format!("the partitions that hold a tombstone's key cannot be found ({cure}): {failure}")
        })
    }

    async fn write(&mut self, by_partition: SortedMap<i32, Vec<UnencodedRecord>>) -> Result<(), ClientError> {
        let mut unsent: Vec<Unsent<'_>> = by_partition.iter().map(|(index, all)| (*index, batches(all))).collect();
        // The failure that has lowered it may have had another cause, such as a restart of the broker.
        self.at_once = BATCHES_PER_REQUEST.min(self.at_once * 2);
        while !unsent.is_empty() {
            retrying(self.args.broker.timeout, async || {
                let count = unsent.len().min(self.at_once);
                let sent = self.send_next(&mut unsent).await;
                if count > 1 && sent.as_ref().is_err_and(may_be_too_long) {
                    self.at_once = count / 2;
                }
                sent
            })
            .await?;
        }
        Ok(())
    }

    /// Sends the next batch of each partition, and takes off those that are stored.
    async fn send_next(&mut self, unsent: &mut Vec<Unsent<'_>>) -> Result<(), ClientError> {
        let next: Vec<_> = unsent
            .iter()
            .take(self.at_once)
            .map(|(index, left)| (*index, left.front().copied().unwrap_or_default()))
            .collect();
        let results = self.producer.send_each(&self.args.topic, &next).await.inspect_err(|failure| {
            let doubtful = next.iter().filter(|_| may_be_stored(failure));
            self.in_doubt.extend(doubtful.map(|(index, records)| (*index, records.len())));
        })?;
        let mut failures = Vec::new();
        for (((index, left), (_, records)), result) in unsent.iter_mut().zip(next).zip(results) {
            match result {
                Ok(()) => {
                    left.pop_front();
                    self.written += records.len();
                    self.in_doubt.remove(index);
                }
                // The topic's limit applies to a batch, so its halves may fit.
                Err(failure) if is_too_large(&failure) && records.len() > 1 => {
                    let (first, second) = records.split_at(records.len() / 2);
                    left.pop_front();
                    left.push_front(second);
                    left.push_front(first);
                }
                Err(failure) => {
                    self.in_doubt.extend(may_be_stored(&failure).then_some((*index, records.len())));
                    failures.push(failure);
                }
            }
        }
        unsent.retain(|(_, left)| !left.is_empty());
        failures.into_iter().min_by_key(ClientError::may_pass).map_or(Ok(()), Err)
    }

    /// Says what a run without a transaction has written.
    fn report(&self, copied: Result<(), String>) -> Result<String, String> {
        match (copied, self.in_doubt.values().sum::<usize>()) {
            (Ok(()), _) => Ok(format!("{}\n", self.summary("wrote"))),
            (Err(why), 0) => Err(format!("{why}; {}", self.summary("wrote"))),
            (Err(why), more) => Err(format!("{why}; {}, and perhaps {more} more", self.summary("wrote"))),
        }
    }

    /// Commits the transaction if the whole input is written and `--abort` is not set. Otherwise it aborts.
    async fn end_transaction(&mut self, copied: Result<(), String>) -> Result<String, String> {
        let commits = copied.is_ok() && !self.args.abort;
        let mut is_answer_lost = false;
        // Brokers refuse to end a transaction that has no partition.
        let ended = if self.producer.is_in_transaction() {
            retrying(self.args.broker.timeout, async || {
                self.producer.end(commits).await.inspect_err(|failure| is_answer_lost |= failure.code().is_none())
            })
            .await
        } else {
            Ok(())
        };
        let unconfirmed = |failure| format!("nothing is committed, but the abort has failed: {failure}");
        match (copied, ended) {
            (Ok(()), Ok(())) => Ok(format!("{}\n", self.summary(if commits { "committed" } else { "aborted" }))),
            (Ok(()), Err(failure)) if is_fenced(&failure) && !is_answer_lost => Err(self.args.explain(&failure)),
            (Ok(()), Err(failure)) if commits => Err(commit_in_doubt(&failure)),
            (Ok(()), Err(failure)) => Err(unconfirmed(failure)),
            (Err(why), Err(failure)) if !is_fenced(&failure) => Err(format!("{why}; {}", unconfirmed(failure))),
            (Err(why), Ok(()) | Err(_)) => Err(format!("{why}; the transaction is aborted")),
        }
    }

    fn summary(&self, verb: &str) -> String {
        let noun = if self.written == 1 { "record" } else { "records" };
        format!("{verb} {} {noun} in topic {}", self.written, escape(&self.args.topic))
    }
}

/// A partition, and its batches that are not stored yet.
type Unsent<'a> = (i32, VecDeque<&'a [UnencodedRecord]>);

fn is_tombstone(record: &UnencodedRecord) -> bool {
    record.key.is_some() && record.value.is_none()
}

fn batches(records: &[UnencodedRecord]) -> VecDeque<&[UnencodedRecord]> {
    let bytes: usize = records.iter().map(memory_bytes).sum();
    records.chunks(records.len().div_ceil(bytes.div_ceil(BATCH_BYTES))).collect()
}

/// The usual advice for an error code may be to try again, which would write the records twice.
fn commit_in_doubt(failure: &ClientError) -> String {
    let cause = failure.name().unwrap_or_else(|| failure.to_string());
    let advice = "check its state with `oncelog txn show` before you repeat the command";
    format!("the commit may or may not have succeeded ({advice}): {cause}")
}

/// There are no settings if the user may not read them.
fn expiry(settings: &[TopicSetting], now_ms: i64) -> Expiry {
    if settings.is_empty() {
        return Expiry::UnknownBefore(now_ms.saturating_sub(NEW_RECORD_MS));
    }
    retention_ms(settings).map_or(Expiry::Never, |ms| Expiry::Before(now_ms.saturating_sub(ms)))
}

/// Returns the age at which the topic deletes a record, if the producer's timestamp decides that.
fn retention_ms(settings: &[TopicSetting]) -> Option<i64> {
    let value = |name: &str| settings.iter().find(|setting| setting.name == name)?.value.as_deref();
    let applies = value("cleanup.policy")?.contains("delete") && value("message.timestamp.type")? == "CreateTime";
    value("retention.ms")?.parse().ok().filter(|ms| applies && *ms >= 0)
}

fn is_fenced(failure: &ClientError) -> bool {
    matches!(failure.code(), Some(INVALID_PRODUCER_EPOCH | PRODUCER_FENCED))
}

fn may_be_stored(failure: &ClientError) -> bool {
    matches!(failure.code(), None | Some(REQUEST_TIMED_OUT | NOT_ENOUGH_REPLICAS_AFTER_APPEND))
}

/// A request over the broker's limit gets this code from oncelog if each batch would fit, and Kafka closes the connection.
fn may_be_too_long(failure: &ClientError) -> bool {
    matches!(failure, ClientError::Disconnected { .. }) || failure.code() == Some(KAFKA_STORAGE_ERROR)
}

fn is_too_large(failure: &ClientError) -> bool {
    matches!(failure.code(), Some(MESSAGE_TOO_LARGE | RECORD_LIST_TOO_LARGE))
}
