//! Reads the records that entries of the history name, and fetches each byte about once.
//!
//! The next entry mostly needs what follows in the same partitions, so fetches are kept, and the oldest go first. A fetch for every
//! partition in use takes a quarter of the limit, so at most that part goes unread, whatever the number of partitions.

use std::collections::VecDeque;
use std::ops::{ControlFlow, Range};

use bytes::Bytes;

use oncelog_engine::batch::BatchHeader;
use oncelog_engine::history::{HistoryEntry, OffsetSpan, TopicSpans};
use oncelog_engine::txn::lost::TxnBatchPicker;
use oncelog_engine::{Producer, SortedMap, SortedSet};

use super::FETCH_WAIT;
use crate::codes::{OFFSET_OUT_OF_RANGE, UNKNOWN_TOPIC_OR_PARTITION};
use crate::{ClientError, ClusterClient, Isolation, OffsetSpec, PartitionName, PartitionRead, retrying};

/// A fetch looks at this many upcoming spans, and asks for at most this many partitions.
const UPCOMING_SPANS: usize = 2_048;
const FETCHED_PARTITIONS: usize = 256;
/// The memory of a kept fetch, and of each batch or marker in it, beside the batches' bytes.
const FETCH_BYTES: usize = 256;
const BATCH_BYTES: usize = 80;

/// Offsets of one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WantedOffsets<'a> {
    pub topic: &'a str,
    pub topic_id: &'a str,
    pub partition: i32,
    pub offsets: Range<i64>,
    /// The producer of the transaction whose batches are wanted, committed or not. `None` asks for those that `read_committed`
    /// gets, of which the first and the last may reach beyond the offsets.
    pub writer: Option<Producer>,
}

/// How far a read has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadProgress {
    End,
    /// The caller has taken no more.
    Stopped,
    /// Records are deleted, or their topic is. For a writer, they may also be compacted away.
    Gone,
    /// All that is left was passed on, but some offsets hold nothing. Only a read without a writer ends so.
    Compacted,
    /// A writer's records are missing in a topic that hides aborted records.
    Hidden,
    /// An earlier transaction is open, and the rest can be read when it has ended.
    Open,
}

impl<'a> WantedOffsets<'a> {
    /// Leaves out the spans with an unknown bound.
    pub fn written(entry: &'a HistoryEntry) -> impl Iterator<Item = Self> {
        Self::all(entry, &entry.wrote, Some(entry.producer()))
    }

    /// Leaves out the spans with an unknown bound.
    pub fn read(entry: &'a HistoryEntry, group: &str) -> impl Iterator<Item = Self> + use<'a> {
        entry.read.get(group).into_iter().flat_map(|spans| Self::all(entry, spans, None))
    }

    fn all(entry: &'a HistoryEntry, spans: &'a TopicSpans, writer: Option<Producer>) -> impl Iterator<Item = Self> {
        spans.iter().flat_map(move |(topic, spans)| {
            let topic_id = entry.topic_ids.get(topic).map_or("", String::as_str);
            spans.iter().filter_map(move |&OffsetSpan { partition, first, end }| {
                Some(Self { topic, topic_id, partition, offsets: first?..end?, writer })
            })
        })
    }

    /// No open transaction holds up an uncommitted fetch, and an entry tells a writer's outcome.
    fn isolation(&self) -> Isolation {
        if self.writer.is_some() { Isolation::ReadUncommitted } else { Isolation::ReadCommitted }
    }
}

/// A partition as one isolation level shows it. Its topic is the number that the reader has given to the topic's id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Source {
    topic: usize,
    partition: i32,
    isolation: i8,
}

pub struct OffsetSpanReader {
    max_bytes: usize,
    topics: SortedMap<String, usize>,
    deleted_topics: SortedSet<usize>,
    sources: SortedSet<Source>,
    /// By the offset that was asked for.
    kept: SortedMap<(Source, i64), PartitionRead>,
    /// The keys of `kept` from the oldest on, with their bytes.
    ages: VecDeque<((Source, i64), usize)>,
    kept_bytes: usize,
}

impl OffsetSpanReader {
    /// The reader keeps at most `max_bytes`, and one response more.
    pub fn new(max_bytes: usize) -> Self {
        let (topics, deleted_topics, sources, kept, ages) = Default::default();
        Self { max_bytes, topics, deleted_topics, sources, kept, ages, kept_bytes: 0 }
    }

    /// Passes the wanted batches to `take` in their order. Each shares the memory of its whole response.
    /// `upcoming` is what the caller will want next, which is fetched on the way.
    pub async fn read<'a>(
        &mut self,
        cluster: &mut ClusterClient,
        wanted: &WantedOffsets<'_>,
        mut upcoming: impl Iterator<Item = WantedOffsets<'a>>,
        take: &mut dyn FnMut(&Bytes) -> ControlFlow<()>,
    ) -> Result<ReadProgress, ClientError> {
        let source = self.source(wanted);
        let mut left = wanted.offsets.clone();
        let mut picker = wanted.writer.map(|writer| TxnBatchPicker::new(writer, left.start, left.end - 1));
        let mut has_holes = false;
        while !left.is_empty() {
            let Some(read) = self.kept_at(source, left.start) else {
                let from = self.plan(wanted, source, left.start, &mut upcoming);
                match Box::pin(self.fetch(cluster, wanted, source, from)).await? {
                    ControlFlow::Continue(()) => continue,
                    ControlFlow::Break(reached) => return Ok(reached),
                }
            };
            let is_early = |batch: &Bytes| BatchHeader::read(batch).is_some_and(|it| it.next_offset() <= left.start);
            for batch in read.batches.iter().skip(read.batches.partition_point(is_early)) {
                let Some(header) = BatchHeader::read(batch).filter(|header| header.base_offset < left.end) else {
                    break;
                };
                let is_wanted = picker.as_mut().map_or(header.count > 0, |picker| picker.picks(&header));
                if is_wanted && take(batch).is_break() {
                    return Ok(ReadProgress::Stopped);
                }
            }
            has_holes |= picker.is_none() && is_compacted(read, left.start..left.end.min(read.next));
            left.start = read.next;
        }
        if has_holes {
            return Ok(ReadProgress::Compacted);
        } else if picker.is_none_or(|picker| picker.has_all()) {
            return Ok(ReadProgress::End);
        }
        let part = PartitionName::new(wanted.topic, wanted.partition);
        match Box::pin(cluster.is_hidden(&part, wanted.offsets.start)).await {
            Ok(true) => Ok(ReadProgress::Hidden),
            Err(failure) if !is_gone(&failure) => Err(failure),
            Ok(false) | Err(_) => Ok(ReadProgress::Gone),
        }
    }

    fn source(&mut self, wanted: &WantedOffsets<'_>) -> Source {
        let topic = self.topics.get(wanted.topic_id).copied().unwrap_or(self.topics.len());
        if topic == self.topics.len() {
            self.topics.insert(wanted.topic_id.to_owned(), topic);
        }
        Source { topic, partition: wanted.partition, isolation: wanted.isolation().level() }
    }

    fn kept_at(&self, source: Source, offset: i64) -> Option<&PartitionRead> {
        let (_, read) = self.kept.range((source, i64::MIN)..=(source, offset)).next_back()?;
        (offset < read.next).then_some(read)
    }

    /// Returns the offsets for a fetch. The wanted partition is its first, because only that one gets a batch of any size.
    fn plan<'a>(
        &mut self,
        wanted: &WantedOffsets<'_>,
        source: Source,
        offset: i64,
        upcoming: &mut dyn Iterator<Item = WantedOffsets<'a>>,
    ) -> SortedMap<PartitionName, i64> {
        let first = PartitionName::new(wanted.topic, wanted.partition);
        let mut from = SortedMap::from([(first.clone(), offset)]);
        self.sources.insert(source);
        for next in upcoming.take(UPCOMING_SPANS) {
            let other = self.source(&next);
            self.sources.insert(other);
            if from.len() < FETCHED_PARTITIONS
                && (other.topic, other.isolation) == (source.topic, source.isolation)
                && other.partition > source.partition
                && self.kept_at(other, next.offsets.start).is_none()
            {
                from.entry(PartitionName { index: other.partition, ..first.clone() }).or_insert(next.offsets.start);
            }
        }
        from
    }

    /// Keeps what a fetch from these offsets brings, or says why the wanted partition gives nothing.
    async fn fetch(
        &mut self,
        cluster: &mut ClusterClient,
        wanted: &WantedOffsets<'_>,
        source: Source,
        mut from: SortedMap<PartitionName, i64>,
    ) -> Result<ControlFlow<ReadProgress>, ClientError> {
        let part = PartitionName::new(wanted.topic, wanted.partition);
        let Some(&offset) = from.get(&part).filter(|_| !self.deleted_topics.contains(&source.topic)) else {
            return Ok(ControlFlow::Break(ReadProgress::Gone));
        };
        let partition_bytes = self.max_bytes / 4 / self.sources.len();
        let timeout = cluster.request_timeout;
        let fetch = async || loop {
            match cluster.read_up_to(&from, wanted.isolation(), FETCH_WAIT, partition_bytes).await {
                // The refusal may be that of a partition that is not needed yet.
                Err(failure) if failure.code().is_some() && from.len() > 1 => from.retain(|other, _| *other == part),
                Err(failure) if is_gone(&failure) => return Ok(None),
                read => return read.map(Some),
            }
        };
        let reads = retrying(timeout, fetch).await?;
        // A fetch names its topic, which may have been created again.
        let look_up = async || match cluster.topic_id(wanted.topic).await {
            Err(failure) if is_gone(&failure) => Ok(false),
            id => id.map(|id| id == wanted.topic_id),
        };
        if !retrying(timeout, look_up).await? {
            self.deleted_topics.insert(source.topic);
            return Ok(ControlFlow::Break(ReadProgress::Gone));
        }
        let Some(reads) = reads else { return Ok(ControlFlow::Break(ReadProgress::Gone)) };
        let is_at_end = reads.iter().any(|read| read.part == part && read.next <= offset && read.end <= offset);
        let is_empty = !reads.iter().any(|read| read.part == part && read.next > offset);
        self.keep(source, reads);
        if !is_empty {
            return Ok(ControlFlow::Continue(()));
        }
        // A topic that hides aborted records ends at its last stable offset for every reader.
        Ok(if is_at_end && cluster.hides_aborted(&part, offset).await? {
            ControlFlow::Break(ReadProgress::Open)
        } else if cluster.offset(&part, Isolation::ReadUncommitted, OffsetSpec::End).await? <= offset {
            ControlFlow::Break(ReadProgress::Gone)
        } else if is_at_end && wanted.writer.is_none() {
            ControlFlow::Break(ReadProgress::Open)
        } else {
            ControlFlow::Continue(())
        })
    }

    /// Takes the reads of one response, whose partitions are those of the source's topic.
    fn keep(&mut self, source: Source, reads: Vec<PartitionRead>) {
        while self.kept_bytes > self.max_bytes
            && let Some((key, bytes)) = self.ages.pop_front()
        {
            self.kept.remove(&key);
            self.kept_bytes -= bytes;
        }
        for read in reads.into_iter().filter(|read| read.next > read.from) {
            let hidden = read.hidden.iter().map(|head| head.header.size().unwrap_or(0));
            let sizes = read.batches.iter().map(Bytes::len).chain(hidden);
            let bytes = FETCH_BYTES + sizes.map(|size| size + BATCH_BYTES).sum::<usize>();
            let key = (Source { partition: read.part.index, ..source }, read.from);
            self.kept.insert(key, read);
            self.ages.push_back((key, bytes));
            self.kept_bytes += bytes;
        }
    }
}

/// Whether any of these offsets holds neither a record nor a marker. They must lie within the read.
fn is_compacted(read: &PartitionRead, offsets: Range<i64>) -> bool {
    let is_early = |header: &BatchHeader| header.next_offset() <= offsets.start;
    let is_within = |header: &BatchHeader| header.base_offset < offsets.end;
    let shared = |header: BatchHeader| header.next_offset().min(offsets.end) - header.base_offset.max(offsets.start);
    let early = read.batches.partition_point(|batch| BatchHeader::read(batch).as_ref().is_some_and(is_early));
    let visible = read.batches.iter().skip(early).filter_map(|batch| BatchHeader::read(batch)).take_while(is_within);
    let whole = visible.filter(|header| i64::from(header.count) == header.next_offset() - header.base_offset);
    let early = read.hidden.partition_point(|head| is_early(&head.header));
    let hidden = read.hidden.iter().skip(early).map(|head| head.header).take_while(is_within);
    whole.chain(hidden).map(shared).sum::<i64>() < offsets.end - offsets.start
}

fn is_gone(failure: &ClientError) -> bool {
    matches!(failure.code(), Some(OFFSET_OUT_OF_RANGE | UNKNOWN_TOPIC_OR_PARTITION))
}
