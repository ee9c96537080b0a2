//! Reads the history of transactions as a Kafka client does: this file its records, and [`spans`] the records that they name.

mod selection;
mod spans;

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use tokio::task::JoinHandle;

use oncelog_engine::SortedMap;
use oncelog_engine::batch::BatchHeader;
use oncelog_engine::history::{self, GapReason, HistoryEntry, HistoryRecord};

use super::codes::{OFFSET_OUT_OF_RANGE, TOPIC_AUTHORIZATION_FAILED, UNKNOWN_TOPIC_OR_PARTITION};
use super::{ClientError, ClusterClient, Isolation, OffsetSpec, PartitionName, decompress, retrying};
pub use selection::HistorySelection;
pub use spans::{OffsetSpanReader, ReadProgress, WantedOffsets};

const FETCH_WAIT: Duration = Duration::from_millis(500);
/// Batches are decoded until their records have this size, so that a reader can see what it will need next.
const AHEAD_BYTES: usize = 1 << 20;

#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    /// The topic appears with the first decision.
    #[error(
        "the broker has no history: no transaction has ended yet, transactions.history is off, the broker is not oncelog, \
         or its log says why"
    )]
    Absent,
    #[error("the topic {} is not oncelog's history", history::TOPIC)]
    Foreign,
    #[error("the history needs Read on the topic {} and Describe on the cluster", history::TOPIC)]
    Denied,
    #[error("the history no longer has number {0}, because its entries were deleted")]
    Deleted(i64),
    #[error("the history ends at number {0}, because transactions.history is off")]
    Off(i64),
    #[error("the transactions from number {0} on are missing, because the history cannot be written now")]
    Behind(i64),
    #[error("{0}")]
    Client(#[from] ClientError),
}

/// Gives the records of the history in their order, each with its number.
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct HistoryReader {
    part: PartitionName,
    numbers: Range<i64>,
    /// Whether entries of decisions before [`Self::open`] were still missing from the topic.
    is_behind: bool,
    position: i64,
    timeline: Timeline,
    /// Whether the reader has come to its position by reading.
    has_read: bool,
    fetched_end: i64,
    records: VecDeque<(i64, HistoryRecord)>,
    /// The fetched batches after `records`. Decoding is half of an audit's work, so another thread does it meanwhile.
    decoding: Option<JoinHandle<Result<Decoded, ClientError>>>,
}

struct Decoded {
    records: VecDeque<(i64, HistoryRecord)>,
    /// The batches after those records.
    rest: VecDeque<Bytes>,
}

/// A restore gives new numbers to the entries that still waited at the backup, and they come before its gap. A reader that has
/// gone beyond the backup may have seen them under their old numbers.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Timeline {
    Present,
    Unchecked,
    /// The reader gets nothing before the restore's gap.
    Lost,
}

impl HistoryReader {
    /// Returns a reader at the oldest number.
    pub async fn open(cluster: &mut ClusterClient) -> Result<Self, HistoryError> {
        match cluster.topic_id(history::TOPIC).await {
            Ok(id) if history::is_topic_id_text(&id) => {}
            Ok(_) => return Err(HistoryError::Foreign),
            Err(failure) if failure.code() == Some(UNKNOWN_TOPIC_OR_PARTITION) => return Err(HistoryError::Absent),
            Err(failure) => return Err(explain(failure, 0)),
        }
        let part = PartitionName::new(history::TOPIC, 0);
        let first = cluster.offset(&part, Isolation::ReadUncommitted, OffsetSpec::Start).await?;
        let (end, is_behind) = cluster.history_end(&part).await?;
        Ok(Self {
            part,
            numbers: first..end,
            is_behind,
            position: first,
            timeline: Timeline::Present,
            has_read: false,
            fetched_end: first,
            records: VecDeque::new(),
            decoding: None,
        })
    }

    /// Returns the numbers that the topic had when the reader was opened.
    pub fn numbers(&self) -> Range<i64> {
        self.numbers.clone()
    }

    pub fn position(&self) -> i64 {
        self.position
    }

    pub fn seek(&mut self, number: i64) {
        self.position = number;
        self.fetched_end = number;
        self.timeline = Timeline::Present;
        self.has_read = false;
        self.records.clear();
        self.decoding = None;
    }

    /// Continues an earlier reader. If a restore has lost the number before this one, the next record is that restore's gap.
    pub fn resume(&mut self, number: i64) {
        self.seek(number);
        self.timeline = Timeline::Unchecked;
    }

    /// Returns the first number with at least this time, or the end.
    pub async fn number_at(&self, cluster: &mut ClusterClient, unix_ms: i64) -> Result<i64, HistoryError> {
        let parts = std::slice::from_ref(&self.part);
        let found = cluster.offsets(parts, Isolation::ReadUncommitted, OffsetSpec::Since(unix_ms)).await?;
        Ok(found.into_values().next().unwrap_or(self.numbers.end))
    }

    /// Iterates over those of the next entries that need no fetch.
    pub fn ahead(&self) -> impl Iterator<Item = &HistoryEntry> {
        self.records.iter().filter_map(|(_, record)| match record {
            HistoryRecord::Entry(entry) => Some(&**entry),
            HistoryRecord::Moved(_) | HistoryRecord::Fenced(_) | HistoryRecord::Gap(_) => None,
        })
    }

    /// Returns the next record below `end`. Numbers that a repair has given up come as a gap.
    pub async fn next(
        &mut self,
        cluster: &mut ClusterClient,
        end: i64,
    ) -> Result<Option<(i64, HistoryRecord)>, HistoryError> {
        while self.position < end {
            if let Some(found) = self.poll(cluster, end).await? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// Works like [`Self::next`], but also returns `None` after a fetch that brings nothing.
    pub async fn poll(
        &mut self,
        cluster: &mut ClusterClient,
        end: i64,
    ) -> Result<Option<(i64, HistoryRecord)>, HistoryError> {
        while self.position < end {
            if self.records.is_empty() {
                self.take_decoded().await?;
            }
            let number = match self.records.front().map(|(number, _)| *number) {
                Some(number) => end.min(number),
                None if self.fetched_end >= end => end,
                None if self.fetch(cluster).await? => continue,
                None => break,
            };
            let found = if number > self.position || self.timeline == Timeline::Unchecked {
                self.skip_to(cluster, number).await?
            } else {
                self.position += 1;
                self.has_read = true;
                self.records.pop_front()
            };
            // A run without a history forgets the restore, and the next one writes `not_recorded` instead.
            if matches!(found, Some((_, HistoryRecord::Gap(GapReason::Restore | GapReason::NotRecorded)))) {
                self.timeline = Timeline::Present;
            }
            if found.is_some() && self.timeline == Timeline::Present {
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// Fails if transactions have ended that a reader at the end has not got.
    pub async fn check_complete(&self, cluster: &mut ClusterClient) -> Result<(), HistoryError> {
        self.check_on(cluster).await?;
        if self.is_behind && self.position <= self.numbers.end {
            return Err(HistoryError::Behind(self.position));
        }
        Ok(())
    }

    /// The topic is internal only while the broker writes it.
    pub async fn check_on(&self, cluster: &mut ClusterClient) -> Result<(), HistoryError> {
        let topic = retrying(cluster.request_timeout, async || cluster.topic(history::TOPIC).await).await;
        let is_on = topic.map_err(|failure| explain(failure, self.position))?.internal;
        if is_on { Ok(()) } else { Err(HistoryError::Off(self.position)) }
    }

    /// Returns whether the fetch has brought anything.
    async fn fetch(&mut self, cluster: &mut ClusterClient) -> Result<bool, HistoryError> {
        let from = SortedMap::from([(self.part.clone(), self.fetched_end)]);
        let timeout = cluster.request_timeout;
        let read = retrying(timeout, async || cluster.read(&from, Isolation::ReadUncommitted, FETCH_WAIT).await).await;
        let read = read.map_err(|failure| explain(failure, self.position))?.pop();
        let Some(read) = read.filter(|read| read.next > read.from) else { return Ok(false) };
        self.fetched_end = read.next;
        let has_records = |batch: &Bytes| BatchHeader::read(batch).is_some_and(|header| header.count > 0);
        self.start_decoding(read.batches.into_iter().filter(has_records).collect());
        Ok(true)
    }

    fn start_decoding(&mut self, batches: VecDeque<Bytes>) {
        let from = self.position;
        self.decoding = (!batches.is_empty()).then(|| tokio::task::spawn_blocking(move || decode(batches, from)));
    }

    /// Leaves `records` empty only if no fetched record is left.
    async fn take_decoded(&mut self) -> Result<(), ClientError> {
        let Some(decoding) = &mut self.decoding else { return Ok(()) };
        let ended = decoding.await;
        self.decoding = None;
        let Decoded { records, rest } =
            ended.map_err(|stopped| ClientError::protocol("Fetch", stopped.to_string()))??;
        self.records = records;
        self.start_decoding(rest);
        Ok(())
    }

    /// Passes numbers without a record. Those that a restore has left unused are no gap by themselves.
    async fn skip_to(
        &mut self,
        cluster: &mut ClusterClient,
        number: i64,
    ) -> Result<Option<(i64, HistoryRecord)>, ClientError> {
        let skipped = self.position..number;
        let unused = cluster.unused_offsets(std::slice::from_ref(&self.part)).await?.remove(&self.part);
        let unused = unused.unwrap_or_default();
        let follows_unused = unused.used_in(skipped.start - 1..skipped.start) == 0;
        let is_lost = match self.timeline {
            Timeline::Present => follows_unused && self.has_read,
            Timeline::Unchecked => follows_unused,
            Timeline::Lost => true,
        };
        self.timeline = if is_lost { Timeline::Lost } else { Timeline::Present };
        self.position = number;
        self.has_read = false;
        Ok((unused.used_in(skipped.clone()) > 0).then_some((skipped.start, HistoryRecord::Gap(GapReason::Repair))))
    }
}

fn decode(mut rest: VecDeque<Bytes>, from: i64) -> Result<Decoded, ClientError> {
    let mut records = VecDeque::new();
    let mut bytes = 0;
    while bytes < AHEAD_BYTES
        && let Some(batch) = rest.pop_front()
    {
        for record in decompress(&batch, usize::MAX)?.records() {
            let record = record?;
            if record.offset >= from {
                let value = record.value.unwrap_or_default();
                bytes += value.len();
                records.push_back((record.offset, HistoryRecord::read(value)));
            }
        }
    }
    Ok(Decoded { records, rest })
}

/// Takes the failure of a request for the history's topic.
fn explain(failure: ClientError, position: i64) -> HistoryError {
    match failure.code() {
        Some(OFFSET_OUT_OF_RANGE | UNKNOWN_TOPIC_OR_PARTITION) => HistoryError::Deleted(position),
        Some(TOPIC_AUTHORIZATION_FAILED) => HistoryError::Denied,
        Some(_) | None => failure.into(),
    }
}
