//! Follows one record through all services: [`forward()`] to what became of it, and [`back()`] to where it came from.
//!
//! The history relates ranges. `narrow.rs` picks from a range the records that belong to one record.

mod back;
mod forward;
mod narrow;

use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use serde::Serialize;

use oncelog_client::history::WantedOffsets;
use oncelog_client::{ClientError, Isolation, OffsetSpec, PartitionName};
use oncelog_engine::RecordLocation;
use oncelog_engine::access::ResourceType;
use oncelog_engine::batch::BatchHeader;
use oncelog_engine::batch::contents::StoredRecord;
use oncelog_engine::history::{GapReason, HistoryEntry, OffsetSpan, TopicSpans};
use oncelog_engine::{Offset, Producer};
use oncelog_payload::{RecordSearch, SearchFilter, SearchVerdict, ShownRecord};

use crate::marks::{Lack, Mark, Seen};
use crate::reader::{Reader, unnamed_results};
use crate::verdicts::Source;
use crate::{Asker, Failure};
pub use back::back;
pub use forward::forward;

/// Topics can form a circle, and a range can have any size, so a way is limited.
const MAX_DEPTH: usize = 16;
const MAX_RECORDS: usize = 200;
const RECORDS_PER_HOP: usize = 10;
const HOPS_PER_RECORD: usize = 32;
const MAX_NOTES: usize = 10;
const KEY_BYTES: usize = 100;
/// A search begins this long before a record's timestamp. It starts over at the oldest entry if that was not enough.
const LEAD_MS: i64 = 60_000;

#[derive(Debug, Clone, Serialize)]
pub struct Way {
    pub record: Stop,
    /// Why hops may be missing.
    pub notes: Vec<String>,
}

/// A record on the way.
#[derive(Debug, Clone, Serialize)]
pub struct Stop {
    pub topic: String,
    pub partition: i32,
    pub offset: Offset,
    /// Its beginning, if it is text.
    pub key: Option<String>,
    pub timestamp_unix_ms: Option<i64>,
    pub hops: Vec<Hop>,
    /// Why it has no hop, or why some are left out.
    pub end: Option<String>,
}

/// What one group did with a record, or going back, the transaction that wrote it.
#[derive(Debug, Clone, Serialize)]
pub struct Hop {
    pub group: Option<String>,
    pub transaction: Option<i64>,
    pub transactional_id: Option<String>,
    pub at_unix_ms: Option<i64>,
    pub outcome: Outcome,
    pub why: String,
    pub records: Vec<Stop>,
    /// How many more records belong to it.
    pub more: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    Committed,
    Aborted,
    NoResult,
    Waiting,
    Skipped,
    MovedBack,
    Unverified,
}

impl Outcome {
    pub fn word(self) -> &'static str {
        match self {
            Self::Committed => "committed",
            Self::Aborted => "aborted",
            Self::NoResult => "no result",
            Self::Waiting => "waiting",
            Self::Skipped => "skipped",
            Self::MovedBack => "moved back",
            Self::Unverified => "unverified",
        }
    }
}

impl Hop {
    fn new(group: Option<&str>, outcome: Outcome, why: impl Into<String>) -> Self {
        Self {
            group: group.map(str::to_owned),
            transaction: None,
            transactional_id: None,
            at_unix_ms: None,
            outcome,
            why: why.into(),
            records: Vec::new(),
            more: 0,
        }
    }

    fn in_transaction(self, number: i64, entry: &HistoryEntry, asker: &Asker<'_>) -> Self {
        let transactional_id = asker.name(ResourceType::TransactionalId, &entry.id);
        Self { transaction: Some(number), transactional_id, at_unix_ms: Some(entry.ended_unix_ms), ..self }
    }
}

/// What is kept of a record.
#[derive(Clone)]
struct Item {
    source: Arc<Source>,
    seen: Seen,
    key: Option<String>,
    /// `None` if the record is deleted.
    timestamp_unix_ms: Option<i64>,
    /// `None` if no transaction wrote it.
    writer: Option<Producer>,
}

impl Item {
    fn of(source: &Arc<Source>, header: &BatchHeader, record: &StoredRecord<'_>) -> Self {
        let text = record.key.and_then(|key| str::from_utf8(key).ok());
        Self {
            source: Arc::clone(source),
            seen: Seen::of(record, None),
            key: text.and_then(|text| text.get(..text.floor_char_boundary(KEY_BYTES))).map(str::to_owned),
            timestamp_unix_ms: Some(record.timestamp),
            writer: header.producer().filter(|_| header.is_transactional()),
        }
    }

    /// Returns the span of its partition. `spans` must be those of a record with these topic ids.
    fn span_in(&self, spans: &TopicSpans, topic_id: Option<&String>) -> Option<OffsetSpan> {
        let Source { topic, partition, .. } = &*self.source;
        let spans = spans.get(topic).filter(|_| topic_id == Some(&self.source.topic_id))?;
        spans.iter().find(|span| span.partition == *partition).copied()
    }

    fn is_in(&self, spans: &TopicSpans, entry: &HistoryEntry) -> bool {
        let span = self.span_in(spans, entry.topic_ids.get(&self.source.topic));
        span.is_some_and(|span| span.may_hold(self.source.partition, self.seen.offset))
    }
}

/// The input or the results of a transaction.
#[derive(Default)]
struct Side {
    items: Vec<Item>,
    lack: Option<Lack>,
}

impl Side {
    async fn add(&mut self, reader: &mut Reader, wanted: &WantedOffsets<'_>) -> Result<(), ClientError> {
        let (topic, topic_id) = (wanted.topic.to_owned(), wanted.topic_id.to_owned());
        let source = Arc::new(Source { topic, topic_id, partition: wanted.partition });
        let most = reader.max_records / 2;
        let missing = reader
            .read(wanted, std::iter::empty(), &mut |header, record| {
                self.items.push(Item::of(&source, header, record));
                if self.items.len() < most { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })
            .await?;
        self.lack = self.lack.or(missing.map(|(_, lack)| lack));
        Ok(())
    }

    async fn results(reader: &mut Reader, entry: &HistoryEntry) -> Result<Self, ClientError> {
        let mut side = Self { items: Vec::new(), lack: unnamed_results(entry) };
        for wanted in WantedOffsets::written(entry) {
            side.add(reader, &wanted).await?;
        }
        Ok(side)
    }

    /// Of a range without a start, it takes the last offsets.
    async fn inputs(reader: &mut Reader, entry: &HistoryEntry, spans: &TopicSpans) -> Result<Self, ClientError> {
        const LAST_OFFSETS: i64 = 10_000;
        let mut side = Self::default();
        for (topic, spans) in spans {
            let topic_id = entry.topic_ids.get(topic).map_or("", String::as_str);
            for span in spans {
                let end = span.end.unwrap_or(0);
                let offsets = span.first.unwrap_or((end - LAST_OFFSETS).max(0))..end;
                side.add(reader, &WantedOffsets { topic, topic_id, partition: span.partition, offsets, writer: None })
                    .await?;
            }
        }
        Ok(side)
    }
}

struct Node {
    item: Item,
    depth: usize,
    /// Each with the indexes of its records.
    hops: Vec<(Hop, Range<usize>)>,
    end: Option<String>,
}

/// The way while it is found. The first node is the record that was asked for.
struct Tree {
    nodes: Vec<Node>,
    notes: Vec<String>,
}

impl Tree {
    fn new(item: Item) -> Self {
        let notes =
            item.timestamp_unix_ms.is_none().then(|| "The record itself is deleted or compacted away.".to_owned());
        Self { nodes: vec![Node { item, depth: 0, hops: Vec::new(), end: None }], notes: Vec::from_iter(notes) }
    }

    fn note(&mut self, sentence: String) {
        if self.notes.len() < MAX_NOTES {
            self.notes.push(sentence);
        }
    }

    fn note_gap(&mut self, number: i64, gap: GapReason) {
        self.note(format!("Transactions may be missing at number {number}, because {}.", gap.explanation()));
    }

    fn add(&mut self, at: usize, mut hop: Hop, items: Vec<Item>) {
        let first = self.nodes.len();
        let Some(node) = self.nodes.get_mut(at) else { return };
        // A record that keeps failing has many aborts, and what came after them matters more.
        if node.hops.len() >= HOPS_PER_RECORD {
            node.end = Some("some of its hops are left out".to_owned());
            let Some(abort) = node.hops.iter().rposition(|(hop, _)| hop.outcome == Outcome::Aborted) else { return };
            node.hops.remove(abort);
        }
        let depth = node.depth + 1;
        let room = if depth > MAX_DEPTH { 0 } else { RECORDS_PER_HOP.min(MAX_RECORDS.saturating_sub(first)) };
        let count = items.len().min(room);
        hop.more = items.len() - count;
        node.hops.push((hop, first..first + count));
        self.nodes.extend(items.into_iter().take(count).map(|item| Node { item, depth, hops: Vec::new(), end: None }));
    }

    fn into_way(self) -> Way {
        Way { record: self.stop(0), notes: self.notes }
    }

    #[expect(clippy::indexing_slicing, reason = "no node is ever removed")]
    fn stop(&self, at: usize) -> Stop {
        let Node { item, hops, end, .. } = &self.nodes[at];
        let complete = |(hop, records): &(Hop, Range<usize>)| Hop {
            records: records.clone().map(|at| self.stop(at)).collect(),
            ..hop.clone()
        };
        Stop {
            topic: item.source.topic.clone(),
            partition: item.source.partition,
            offset: item.seen.offset,
            key: item.key.clone(),
            timestamp_unix_ms: item.timestamp_unix_ms,
            hops: hops.iter().map(complete).collect(),
            end: end.clone(),
        }
    }
}

async fn partitions(reader: &mut Reader, topic: &str) -> Result<(String, Vec<PartitionName>), Failure> {
    let id = reader.topic_id(topic).await?;
    let id = id.ok_or_else(|| Failure::Unknown(format!("there is no topic {topic:?} that you may see")))?;
    Ok((id, reader.cluster.topic(topic).await?.parts().collect()))
}

async fn item_at(
    reader: &mut Reader,
    place @ RecordLocation { topic, partition, offset }: &RecordLocation,
) -> Result<Item, Failure> {
    let unknown = |why: &str| Failure::Unknown(format!("{place} {why}"));
    let (topic_id, parts) = partitions(reader, topic).await?;
    let is_known = parts.iter().any(|part| part.index == *partition);
    let log = if is_known { reader.log(topic, &topic_id, *partition).await? } else { None };
    if log.is_none_or(|log| !(0..log.end).contains(offset)) {
        return Err(unknown("does not exist"));
    }
    let mut side = Side::default();
    let offsets = *offset..offset + 1;
    side.add(reader, &WantedOffsets { topic, topic_id: &topic_id, partition: *partition, offsets, writer: None })
        .await?;
    match (side.items.pop(), side.lack) {
        (Some(item), _) => Ok(item),
        (None, Some(Lack::Deleted | Lack::Compacted)) => Ok(Item {
            source: Arc::new(Source { topic: topic.clone(), topic_id, partition: *partition }),
            seen: Seen { offset: *offset, trace: None, key: None, content: Mark::of(offset) },
            key: None,
            timestamp_unix_ms: None,
            writer: None,
        }),
        (None, Some(lack)) => Err(unknown(&format!("is among records that {}", lack.predicate()))),
        (None, None) => Err(unknown("is a marker or an aborted record, which no service reads")),
    }
}

/// Returns the latest committed records with this key, the oldest first, and how many there are in all.
pub async fn find(
    reader: &mut Reader,
    topic: &str,
    key: &str,
    asker: &Asker<'_>,
) -> Result<(Vec<RecordLocation>, u64), Failure> {
    let (topic_id, parts) = partitions(reader, topic).await?;
    let starts = reader.cluster.offsets(&parts, Isolation::ReadCommitted, OffsetSpec::Start).await?;
    let ends = reader.cluster.offsets(&parts, Isolation::ReadCommitted, OffsetSpec::End).await?;
    let logs: Vec<_> = starts.iter().filter_map(|(part, start)| Some((part.index, *start..*ends.get(part)?))).collect();
    let all = 0..logs.iter().map(|(_, log)| log.end - log.start).sum();
    let mut search = RecordSearch::new(&SearchFilter { key: Some(key.to_owned()), ..SearchFilter::default() });
    let mut latest = Vec::new();
    let mut count = 0;
    let mut done = 0;
    for (partition, offsets) in logs {
        let wanted = WantedOffsets { topic, topic_id: &topic_id, partition, offsets: offsets.clone(), writer: None };
        let missing = reader
            .read(&wanted, std::iter::empty(), &mut |_, record| {
                if search.judge(&ShownRecord { record, key: None, value: None }) == SearchVerdict::Match {
                    count += 1;
                    latest.push((record.timestamp, partition, record.offset));
                    latest.sort_unstable();
                    latest.drain(..latest.len().saturating_sub(RECORDS_PER_HOP));
                }
                asker.tell(done + record.offset - offsets.start, &all);
                ControlFlow::Continue(())
            })
            .await?;
        if let Some((_, lack)) = missing.filter(|(_, lack)| !matches!(lack, Lack::Deleted | Lack::Compacted)) {
            return Err(Failure::Unknown(format!("records of {topic}-{partition} {}", lack.predicate())));
        }
        done += offsets.end - offsets.start;
    }
    let place = |(_, partition, offset)| RecordLocation { topic: topic.to_owned(), partition, offset };
    Ok((latest.into_iter().map(place).collect(), count))
}
