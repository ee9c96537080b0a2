//! Counts the aborted records that `read_uncommitted` consumers were sent, and remembers who they are.
//!
//! The count reads batch headers on another thread, so no response waits for it. What cannot be read is not counted.

use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Semaphore;

use oncelog_engine::coordinator::clients::TxnClient;
use oncelog_engine::fetch::committed::AbortedSet;
use oncelog_engine::{Offset, SortedMap, TopicId, TopicName};
use oncelog_metrics::Metrics;
use oncelog_store::StoreError;
use oncelog_store::log::{LogReader, ReadMode};

use crate::owners::partition::readable::ReadableLog;
use crate::reading::FetchReader;

/// How many pairs of a topic and a client id are remembered. Each has a series in the metrics.
const MAX_READERS: usize = 1_000;
/// At that limit, a new pair takes the place of those that have read no aborted record for this long.
const IDLE_MS: i64 = 3_600_000;
const COUNTING_THREADS: u8 = 4;
const HEADS_PER_READ: usize = 1_024;

/// Decided offsets that a consumer was sent.
pub struct FetchedOffsets {
    pub topic: TopicId,
    pub name: TopicName,
    pub log: ReadableLog,
    pub offsets: Range<Offset>,
}

/// A client that has read aborted records of a topic.
#[derive(Debug, Clone)]
pub struct AbortedReader {
    pub topic: TopicName,
    /// The last connection with its client id.
    pub client: Arc<TxnClient>,
    pub records: u64,
    pub last_wall_ms: i64,
}

pub struct AbortedReads {
    readers: Mutex<SortedMap<(TopicId, String), AbortedReader>>,
    threads: Arc<Semaphore>,
    metrics: Arc<Metrics>,
}

impl AbortedReads {
    pub(super) fn new(metrics: Arc<Metrics>) -> Self {
        Self { readers: Mutex::default(), threads: Arc::new(Semaphore::new(COUNTING_THREADS.into())), metrics }
    }

    pub fn readers_of(&self, topic: TopicId) -> Vec<AbortedReader> {
        let readers = self.readers.lock();
        let of_topic = readers.range((topic, String::new())..).take_while(|((id, _), _)| *id == topic);
        of_topic.map(|(_, reader)| reader.clone()).collect()
    }

    /// Waits for the counts that have begun, and returns the readers of all topics, including deleted ones.
    pub async fn all_readers(&self) -> Vec<AbortedReader> {
        drop(self.threads.acquire_many(COUNTING_THREADS.into()).await);
        self.readers.lock().values().cloned().collect()
    }

    fn add(&self, sent: &FetchedOffsets, client: &Arc<TxnClient>, records: u64, wall_ms: i64) {
        let client_id = client.client_id.as_deref().unwrap_or_default();
        let key = (sent.topic, client_id.to_owned());
        let mut readers = self.readers.lock();
        let before = readers.get(&key).map(|reader| reader.records);
        if before.is_none() && readers.len() >= MAX_READERS {
            for ((_, client_id), idle) in readers.take_where(|_, reader| reader.last_wall_ms < wall_ms - IDLE_MS) {
                self.metrics.forget_aborted_reader(&idle.topic, &client_id);
            }
            if readers.len() >= MAX_READERS {
                return self.metrics.aborted_records_read(None, records);
            }
        }
        self.metrics.aborted_records_read(Some((&sent.name, client_id)), records);
        let topic = sent.name.clone();
        let total = before.unwrap_or(0).saturating_add(records);
        readers.insert(key, AbortedReader { topic, client: Arc::clone(client), records: total, last_wall_ms: wall_ms });
        drop(readers);
        if before.is_none() {
            tracing::warn!(
                topic = sent.name.as_str(),
                client_id,
                address = client.address,
                records,
                "a consumer has read records of aborted transactions; set isolation.level=read_committed in the consumer, \
                 or as a config of the topic"
            );
        }
    }
}

impl ReadableLog {
    /// Whether an aborted transaction may overlap these offsets. It does not wait for the disk.
    pub fn may_have_aborted(&self, offsets: &Range<Offset>) -> bool {
        let Ok(reader) = self.reader() else { return false };
        let found = reader.aborted_entries(offsets.start, offsets.end, ReadMode::NoWait);
        !matches!(found, Ok(Some(aborted)) if aborted.is_empty())
    }
}

impl FetchReader {
    pub fn aborted_reads(&self) -> &AbortedReads {
        &self.aborted_reads
    }

    /// Begins to count. If all threads for that are busy, it returns the offsets.
    pub fn count_aborted(&self, all: Vec<FetchedOffsets>, client: Arc<TxnClient>) -> Vec<FetchedOffsets> {
        let Ok(permit) = Arc::clone(&self.aborted_reads.threads).try_acquire_owned() else { return all };
        let reads = Arc::clone(&self.aborted_reads);
        let wall_ms = self.clock.now().wall_ms;
        drop(crate::waiting::futures::blocking(move || {
            for sent in &all {
                let Ok(reader) = sent.log.reader() else { continue };
                match aborted_records(&reader, &sent.offsets) {
                    Ok(0) => {}
                    Ok(records) => reads.add(sent, &client, records, wall_ms),
                    Err(error) => tracing::debug!(%error, "aborted records that a consumer was sent cannot be counted"),
                }
            }
            drop(permit);
        }));
        Vec::new()
    }
}

fn aborted_records(reader: &LogReader, offsets: &Range<Offset>) -> Result<u64, StoreError> {
    let aborted = reader.aborted_entries(offsets.start, offsets.end, ReadMode::Block)?.unwrap_or_default();
    let first = aborted.iter().map(|txn| txn.first_offset).min().unwrap_or(offsets.end);
    let last_marker = aborted.iter().map(|txn| txn.last_offset).max().unwrap_or(offsets.start);
    let aborted = AbortedSet::of(&aborted);
    let mut left = first.max(offsets.start)..last_marker.min(offsets.end);
    let mut records = 0;
    while !left.is_empty() {
        let heads = reader.heads(&left, HEADS_PER_READ)?;
        let of_aborted = heads.iter().filter(|head| aborted.has(&head.header));
        records += of_aborted.map(|head| head.records_in(offsets).unsigned_abs()).sum::<u64>();
        left.start = heads.last().map_or(left.end, |head| head.header.next_offset());
    }
    Ok(records)
}
