//! The consume-transform-produce loop.

use std::collections::BTreeMap;
use std::time::Duration;

use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::KafkaError;
use rdkafka::producer::{BaseRecord, Producer as _};
use rdkafka::types::RDKafkaErrorCode;
use rdkafka::{Message, Offset, TopicPartitionList};

use crate::clients::{self, AUDIT, Assignment, CHANGES, PAYMENTS};
use crate::outcome::{Stop, TIMEOUT, retry_txn};
use crate::payments::Payment;
use crate::reading::{read_committed, retry};
use crate::run::Options;

/// A partial batch is processed if no record arrives for this long.
const POLL_TIMEOUT: Duration = Duration::from_millis(50);

/// Balances by account.
type Balances = BTreeMap<String, i64>;

/// The clients and state of an instance. After a fatal error the session is dropped and rebuilt from the topics.
pub(crate) struct Session<'a> {
    bootstrap: &'a str,
    options: &'a Options,
    producer: clients::Producer,
    consumer: BaseConsumer<Assignment>,
    /// The balances by partition, as of the last committed transaction.
    balances: BTreeMap<i32, Balances>,
    transactions: u32,
    aborted: u32,
    /// The consumer's last error, kept to avoid logging repeats.
    last_error: String,
}

/// Payments read and not yet processed.
#[derive(Default)]
struct Batch {
    payments: Vec<(i32, Payment)>,
    /// The next offset to read, by partition.
    next: BTreeMap<i32, i64>,
}

impl<'a> Session<'a> {
    /// Initializes the transactional id, which ends any transaction that the previous process left open, and joins the
    /// group.
    pub(crate) fn open(bootstrap: &'a str, options: &'a Options) -> Result<Self, Stop> {
        let producer =
            clients::producer(bootstrap, &format!("ledger-{}", options.instance)).map_err(Stop::StartOver)?;
        retry_txn(|| producer.init_transactions(TIMEOUT))?;
        let consumer = clients::consumer(bootstrap).map_err(Stop::StartOver)?;
        consumer.subscribe(&[PAYMENTS]).map_err(Stop::StartOver)?;
        eprintln!("instance {}: ready", options.instance);
        Ok(Self {
            bootstrap,
            options,
            producer,
            consumer,
            balances: BTreeMap::new(),
            transactions: 0,
            aborted: 0,
            last_error: String::new(),
        })
    }

    /// Processes each batch in its own transaction. Returns only when the session must start over.
    pub(crate) fn work(&mut self, committed: &mut u32) -> Result<(), Stop> {
        loop {
            let batch = self.poll_batch()?;
            if batch.payments.is_empty() {
                continue;
            }
            retry_txn(|| self.producer.begin_transaction())?;
            self.transactions += 1;
            match self.process(&batch) {
                Ok(Some(balances)) => {
                    self.keep(balances);
                    *committed += 1;
                }
                Ok(None) => self.abort("on purpose")?,
                Err(Stop::Abort(error)) => self.abort(&error.to_string())?,
                Err(stop @ Stop::StartOver(_)) => return Err(stop),
            }
        }
    }

    /// Polls until the batch is full or a poll times out. A rebalance discards the batch, because each partition's new
    /// consumer reads it again from the committed offset. That holds for eager rebalances, which are the default. With
    /// `cooperative-sticky` or `group.protocol=consumer`, you must also seek back, as `abort` does.
    fn poll_batch(&mut self) -> Result<Batch, Stop> {
        let mut batch = Batch::default();
        while batch.payments.len() < self.options.batch {
            let polled = self.consumer.poll(POLL_TIMEOUT);
            if self.consumer.context().take_changed() {
                batch = Batch::default();
                self.balances.clear();
            }
            match polled {
                None => break,
                Some(Ok(message)) => {
                    let text = String::from_utf8_lossy(message.payload().unwrap_or_default()).into_owned();
                    match Payment::parse(&text) {
                        Ok(payment) => batch.payments.push((message.partition(), payment)),
                        Err(error) => eprintln!("passed over: {error}"),
                    }
                    batch.next.insert(message.partition(), message.offset() + 1);
                }
                Some(Err(error @ KafkaError::MessageConsumptionFatal(_))) => return Err(Stop::StartOver(error)),
                // The client reconnects automatically.
                Some(Err(error)) => self.log_error(error.to_string()),
            }
        }
        Ok(batch)
    }

    fn log_error(&mut self, last_error: String) {
        if self.last_error != last_error {
            eprintln!("instance {}: {last_error}", self.options.instance);
            self.last_error = last_error;
        }
    }

    /// Writes both outputs and the offsets, then commits. Returns the new balances, or `None` if the caller should
    /// abort.
    fn process(&mut self, batch: &Batch) -> Result<Option<BTreeMap<i32, Balances>>, Stop> {
        let mut after: BTreeMap<i32, Balances> = BTreeMap::new();
        for (partition, payment) in &batch.payments {
            let before = self.balance(*partition, &payment.account)?;
            let balance = after.entry(*partition).or_default().entry(payment.account.clone()).or_insert(before);
            *balance += payment.cents;
            let change = format!("{payment},{balance}");
            self.send(BaseRecord::to(CHANGES).partition(*partition).key(&payment.account).payload(&change))?;
            self.send(BaseRecord::to(AUDIT).key(&payment.id.to_string()).payload(&payment.to_string()))?;
        }
        self.send_offsets(batch)?;
        if self.transactions == self.options.die_after {
            std::process::abort();
        }
        if self.options.abort_every > 0 && self.transactions.is_multiple_of(self.options.abort_every) {
            return Ok(None);
        }
        retry_txn(|| self.producer.commit_transaction(TIMEOUT))?;
        Ok(Some(after))
    }

    /// Returns the account's committed balance. A partition's balances are restored when its first payment arrives. By
    /// then the group's offset is stable, so the partition's previous consumer cannot commit any more changes.
    fn balance(&mut self, partition: i32, account: &str) -> Result<i64, Stop> {
        if !self.balances.contains_key(&partition) {
            let balances = self.restore(partition)?;
            eprintln!("instance {}: partition {partition} has {} accounts", self.options.instance, balances.len());
            self.balances.insert(partition, balances);
        }
        Ok(self.balances.get(&partition).and_then(|balances| balances.get(account)).copied().unwrap_or(0))
    }

    fn restore(&self, partition: i32) -> Result<Balances, Stop> {
        let records = read_committed(self.bootstrap, CHANGES, &[partition]).map_err(|failure| {
            eprintln!("instance {}: {failure}", self.options.instance);
            Stop::StartOver(KafkaError::Canceled)
        })?;
        let last = records.iter().filter_map(|record| {
            let (_, balance) = record.value.rsplit_once(',')?;
            Some((record.key.clone(), balance.parse::<i64>().ok()?))
        });
        Ok(last.collect())
    }

    fn send(&self, record: BaseRecord<'_, String, String>) -> Result<(), Stop> {
        let mut record = record;
        loop {
            match self.producer.send(record) {
                Ok(()) => return Ok(()),
                Err((KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull), back)) => {
                    record = back;
                    std::thread::sleep(POLL_TIMEOUT);
                }
                Err((error, _)) => return Err(Stop::Abort(error)),
            }
        }
    }

    /// Adds the batch's offsets to the transaction. The group metadata lets the broker reject them if this instance has
    /// lost its partitions in a rebalance.
    fn send_offsets(&self, batch: &Batch) -> Result<(), Stop> {
        let mut offsets = TopicPartitionList::new();
        for (partition, next) in &batch.next {
            let added = offsets.add_partition_offset(PAYMENTS, *partition, Offset::Offset(*next));
            added.map_err(Stop::StartOver)?;
        }
        let member = self.consumer.group_metadata().ok_or(Stop::StartOver(KafkaError::Canceled))?;
        retry_txn(|| self.producer.send_offsets_to_transaction(&offsets, &member, TIMEOUT))
    }

    /// Updates the balances in memory. Call this only after the commit has succeeded.
    fn keep(&mut self, after: BTreeMap<i32, Balances>) {
        for (partition, balances) in after {
            self.balances.entry(partition).or_default().extend(balances);
        }
        if self.transactions.is_multiple_of(20) {
            let (all, aborted) = (self.transactions, self.aborted);
            eprintln!("instance {}: {all} transactions, {aborted} of them aborted", self.options.instance);
        }
    }

    /// Aborts and seeks back to the committed offsets. An abort does not rewind the consumer, so without the seek the
    /// batch would be skipped.
    fn abort(&mut self, why: &str) -> Result<(), Stop> {
        self.aborted += 1;
        eprintln!("instance {}: transaction {} aborted: {why}", self.options.instance, self.transactions);
        retry_txn(|| self.producer.abort_transaction(TIMEOUT))?;
        let assigned = self.consumer.assignment().map_err(Stop::StartOver)?;
        if assigned.count() == 0 {
            return Ok(());
        }
        let mut committed =
            retry(|| self.consumer.committed_offsets(assigned.clone(), TIMEOUT)).map_err(Stop::StartOver)?;
        for mut place in without_offset(&mut committed) {
            place.set_offset(Offset::Beginning).map_err(Stop::StartOver)?;
        }
        self.consumer.seek_partitions(committed, TIMEOUT).map_err(Stop::StartOver).map(drop)
    }
}

/// Partitions without a committed offset are read from their start.
fn without_offset(
    committed: &mut TopicPartitionList,
) -> Vec<rdkafka::topic_partition_list::TopicPartitionListElem<'_>> {
    committed.elements().into_iter().filter(|place| !matches!(place.offset(), Offset::Offset(_))).collect()
}
