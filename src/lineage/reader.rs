//! Reads the records of a range, and says why some are missing.

use std::ops::{ControlFlow, Range};

use bytes::Bytes;

use oncelog_client::codes::{KAFKA_STORAGE_ERROR, TOPIC_AUTHORIZATION_FAILED, UNKNOWN_TOPIC_OR_PARTITION};
use oncelog_client::history::{OffsetSpanReader, ReadProgress, WantedOffsets};
use oncelog_client::{ClientError, ClusterClient, Isolation, OffsetSpec, PartitionName};
use oncelog_engine::batch::contents::{BatchContents, StoredRecord};
use oncelog_engine::batch::{BatchHeader, RecordsError};
use oncelog_engine::history::HistoryEntry;
use oncelog_engine::{Offset, SortedMap};

use crate::ahead::{Limits, MarksAhead};
use crate::marks::{Lack, Mark, Matching, Seen};

/// The memory of a record that an audit keeps, with its share of the indexes.
const RECORD_BYTES: usize = 160;

pub(crate) type Missing = Option<(Range<Offset>, Lack)>;
pub(crate) type Visit<'a> = dyn FnMut(&BatchHeader, &StoredRecord<'_>) -> ControlFlow<()> + 'a;
/// Gets a batch and the offsets that are left, and takes those that it has visited off them.
type VisitBatch<'a> = dyn FnMut(&BatchHeader, &Bytes, &mut Range<Offset>) -> Result<ControlFlow<()>, RecordsError> + 'a;

pub struct Reader {
    pub(crate) cluster: ClusterClient,
    spans: OffsetSpanReader,
    max_batch_bytes: usize,
    /// The most records that are held for one purpose.
    pub(crate) max_records: usize,
    /// For each topic id and partition, the offset below which nothing can be read, so that it is not asked for again.
    unreadable: SortedMap<(Mark, i32), (Offset, Lack)>,
    ahead: MarksAhead,
}

impl Reader {
    /// An audit or a trace takes about `memory_bytes`. Connect with the client id of the history's readers.
    pub fn new(cluster: ClusterClient, memory_bytes: usize) -> Self {
        Self {
            cluster,
            spans: OffsetSpanReader::new(memory_bytes / 8),
            max_batch_bytes: memory_bytes / 2,
            max_records: memory_bytes / 4 / RECORD_BYTES,
            unreadable: SortedMap::new(),
            ahead: MarksAhead::default(),
        }
    }

    /// Visits the records in their order. Those after a break count as too many.
    pub(crate) async fn read<'a>(
        &mut self,
        wanted: &WantedOffsets<'_>,
        upcoming: impl Iterator<Item = WantedOffsets<'a>>,
        visit: &mut Visit<'_>,
    ) -> Result<Missing, ClientError> {
        let max_bytes = self.max_batch_bytes;
        let mut visit_batch = |header: &BatchHeader, batch: &Bytes, left: &mut Range<Offset>| {
            for record in BatchContents::of(batch, max_bytes)?.records() {
                let record = record?;
                if !left.contains(&record.offset) {
                    continue;
                }
                if visit(header, &record).is_break() {
                    return Ok(ControlFlow::Break(()));
                }
                left.start = record.offset + 1;
            }
            Ok(ControlFlow::Continue(()))
        };
        self.read_batches(wanted, upcoming, &mut visit_batch).await
    }

    /// Works like [`Self::read`] for the marks of the records. `declared` must be the same in all calls.
    pub(crate) async fn read_marks<'a>(
        &mut self,
        wanted: &WantedOffsets<'_>,
        upcoming: impl Iterator<Item = WantedOffsets<'a>>,
        declared: Option<&Matching>,
        visit: &mut dyn FnMut(Seen) -> ControlFlow<()>,
    ) -> Result<Missing, ClientError> {
        let key = (Mark::of(wanted.topic_id), wanted.partition);
        let limits = Limits { batch_bytes: self.max_batch_bytes, records: self.max_records };
        let mut ahead = std::mem::take(&mut self.ahead);
        let mut visit_batch = |header: &BatchHeader, batch: &Bytes, left: &mut Range<Offset>| {
            let offsets = left.start.max(header.base_offset)..left.end.min(header.next_offset());
            ahead.visit(key, batch, offsets, declared, limits, &mut |seen| {
                visit(seen)?;
                left.start = seen.offset + 1;
                ControlFlow::Continue(())
            })
        };
        let missing = self.read_batches(wanted, upcoming, &mut visit_batch).await;
        self.ahead = ahead;
        missing
    }

    async fn read_batches<'a>(
        &mut self,
        wanted: &WantedOffsets<'_>,
        mut upcoming: impl Iterator<Item = WantedOffsets<'a>>,
        visit: &mut VisitBatch<'_>,
    ) -> Result<Missing, ClientError> {
        let key = (Mark::of(wanted.topic_id), wanted.partition);
        let Range { start, end } = wanted.offsets;
        let mut left = wanted.clone();
        loop {
            let cut = self.unreadable.get(&key).filter(|(below, _)| *below > start);
            let cut = cut.map(|&(below, lack)| (start..below.min(end), lack));
            left.offsets.start = left.offsets.start.max(cut.as_ref().map_or(start, |(offsets, _)| offsets.end));
            if left.offsets.is_empty() {
                return Ok(cut);
            }
            let first = left.offsets.start;
            let unreadable = match self.read_on(&mut left, &mut upcoming, visit).await {
                Ok(ReadProgress::End) => return Ok(cut),
                Ok(ReadProgress::Stopped) => {
                    return Ok(Some((cut.map_or(left.offsets.start, |_| start)..end, Lack::TooMany)));
                }
                Ok(ReadProgress::Hidden | ReadProgress::Open) => return Ok(Some((start..end, Lack::Hidden))),
                Ok(ReadProgress::Compacted) => return Ok(Some((start..end, Lack::Compacted))),
                Ok(ReadProgress::Gone) => match self.log(wanted.topic, wanted.topic_id, wanted.partition).await? {
                    Some(log) if log.start <= first => {
                        let worse = cut.map(|(_, lack)| lack).filter(|lack| *lack != Lack::Deleted);
                        return Ok(Some((start..end, worse.unwrap_or(Lack::Compacted))));
                    }
                    log => (log.map_or(Offset::MAX, |log| log.start), Lack::Deleted),
                },
                Err(failure) if failure.code() == Some(TOPIC_AUTHORIZATION_FAILED) => (Offset::MAX, Lack::Denied),
                Err(failure) if failure.code() == Some(KAFKA_STORAGE_ERROR) => (Offset::MAX, Lack::Damaged),
                Err(failure) => return Err(failure),
            };
            self.unreadable.insert(key, unreadable);
        }
    }

    /// Takes the visited records off `left`.
    async fn read_on<'a>(
        &mut self,
        left: &mut WantedOffsets<'_>,
        upcoming: impl Iterator<Item = WantedOffsets<'a>>,
        visit: &mut VisitBatch<'_>,
    ) -> Result<ReadProgress, ClientError> {
        let wanted = left.clone();
        let mut failure = None;
        let mut take = |batch: &Bytes| {
            let header = BatchHeader::read(batch).ok_or(RecordsError::Record);
            header.and_then(|header| visit(&header, batch, &mut left.offsets)).unwrap_or_else(|error| {
                failure = Some(error).filter(|error| !matches!(error, RecordsError::OverBudget));
                ControlFlow::Break(())
            })
        };
        let reached = self.spans.read(&mut self.cluster, &wanted, upcoming, &mut take).await?;
        failure.map_or(Ok(reached), |error| Err(error.into()))
    }

    /// Returns `None` if the topic does not exist, or the user may not see it.
    pub(crate) async fn topic_id(&mut self, topic: &str) -> Result<Option<String>, ClientError> {
        match self.cluster.topic_id(topic).await {
            Err(failure) if matches!(failure.code(), Some(UNKNOWN_TOPIC_OR_PARTITION | TOPIC_AUTHORIZATION_FAILED)) => {
                Ok(None)
            }
            id => id.map(Some),
        }
    }

    /// Returns the offsets of the partition, unless its topic is deleted.
    pub(crate) async fn log(
        &mut self,
        topic: &str,
        topic_id: &str,
        partition: i32,
    ) -> Result<Option<Range<Offset>>, ClientError> {
        if self.topic_id(topic).await?.is_none_or(|id| id != topic_id) {
            return Ok(None);
        }
        let part = PartitionName::new(topic, partition);
        let start = self.cluster.offset(&part, Isolation::ReadUncommitted, OffsetSpec::Start).await?;
        Ok(Some(start..self.cluster.offset(&part, Isolation::ReadUncommitted, OffsetSpec::End).await?))
    }
}

/// Returns why the entry does not name all that its transaction wrote.
pub(crate) fn unnamed_results(entry: &HistoryEntry) -> Option<Lack> {
    let is_unknown = entry.wrote.values().flatten().any(|span| span.first.is_none() || span.end.is_none());
    entry.cut.then_some(Lack::TooMany).or(is_unknown.then_some(Lack::Damaged))
}
