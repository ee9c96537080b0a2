//! Follows one record through all services: [`forward()`] to what became of it, and [`back()`] to where it came from.
//!
//! A hop states what is so. With a rule, that is what the audit counts for the record's id. Without one, the history relates
//! ranges, and `narrow.rs` finds the records in them that share a trace id or a key. Only a rule says that a result is missing.

mod back;
mod forward;
mod narrow;

use std::hash::{DefaultHasher, Hasher};
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use serde::Serialize;

use oncelog_client::history::WantedOffsets;
use oncelog_client::{ClientError, Isolation, OffsetSpec, PartitionName};
use oncelog_engine::access::ResourceType;
use oncelog_engine::batch::BatchHeader;
use oncelog_engine::history::{HistoryEntry, OffsetSpan, TopicSpans};
use oncelog_engine::{Offset, Producer, RecordLocation, SortedSet};
use oncelog_payload::{IdSource, RecordPart, RecordSearch, SchemaFramed, SearchFilter, SearchVerdict, ShownRecord};

use crate::audit::{AuditQuestion, AuditRule, FindingVerdict, audit_record};
use crate::reader::{LineageReader, PartitionScan, UnreadCause};
use crate::{LineageCaller, LineageError};
pub use back::back;
pub use forward::forward;

/// Topics can form a circle, and a range can have any size, so a trace is limited.
const MAX_DEPTH: usize = 16;
const MAX_RECORDS: usize = 200;
const RECORDS_PER_HOP: usize = 10;
const HOPS_PER_RECORD: usize = 32;
const MAX_NOTES: usize = 10;
const KEY_BYTES: usize = 100;
/// The memory of a record on one side of a transaction, with its share of the indexes.
const RECORD_BYTES: usize = 400;
/// A search begins this long before a record's timestamp. It starts over at the oldest entry if that was not enough.
const LEAD_MS: i64 = 60_000;

/// The rule for the hops of one group, or of all.
#[derive(Debug, Clone, Default)]
pub struct TraceRule {
    pub group: Option<String>,
    pub rule: AuditRule,
}

#[derive(Debug, Clone, Serialize)]
pub struct RecordTrace {
    pub record: TracedRecord,
    /// Why hops may be missing.
    pub notes: Vec<String>,
}

#[derive(Debug, Clone, Serialize)]
pub struct TracedRecord {
    pub topic: String,
    pub partition: i32,
    pub offset: Offset,
    /// Its beginning, if it is text.
    pub key: Option<String>,
    pub timestamp_unix_ms: Option<i64>,
    pub hops: Vec<TraceHop>,
    /// Why it has no hop, or why some are left out.
    pub end: Option<String>,
}

/// What one group did with a record, or going back, the transaction that wrote it.
#[derive(Debug, Clone, Default, Serialize)]
pub struct TraceHop {
    pub group: Option<String>,
    pub transaction: Option<i64>,
    pub transactional_id: Option<String>,
    pub at_unix_ms: Option<i64>,
    pub outcome: HopOutcome,
    pub why: String,
    pub records: Vec<TracedRecord>,
    /// How many more records belong to it.
    pub more: usize,
    /// Whether it is the verdict of a rule.
    pub by_rule: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum HopOutcome {
    /// Its records share an id, a trace id or a key with the traced one.
    Committed,
    /// The offset is committed, and nothing shows which records belong together.
    Passed,
    Aborted,
    NoResult,
    Extra,
    Waiting,
    Skipped,
    MovedBack,
    #[default]
    Unverified,
}

impl TraceHop {
    fn new(group: Option<&str>, outcome: HopOutcome, why: impl Into<String>) -> Self {
        Self { group: group.map(str::to_owned), outcome, why: why.into(), ..Self::default() }
    }

    fn in_transaction(self, number: i64, entry: &HistoryEntry, caller: &LineageCaller<'_>) -> Self {
        let transactional_id = caller.name(ResourceType::TransactionalId, &entry.id);
        Self { transaction: Some(number), transactional_id, at_unix_ms: Some(entry.ended_unix_ms), ..self }
    }
}

/// What is kept of a record.
#[derive(Clone, Default)]
struct RecordFacts {
    part: PartitionName,
    topic_id: Arc<str>,
    offset: Offset,
    /// Hashes, so that the memory does not depend on the size of keys.
    trace: Option<u64>,
    key_hash: Option<u64>,
    key: Option<String>,
    /// `None` if the record is deleted.
    timestamp_unix_ms: Option<i64>,
    /// `None` if no transaction wrote it.
    writer: Option<Producer>,
}

impl RecordFacts {
    fn of(part: &PartitionName, topic_id: &Arc<str>, header: &BatchHeader, shown: &ShownRecord<'_>) -> Self {
        let record = shown.record;
        let hash = |source: IdSource| {
            let mut hasher = None;
            source.visit(&ShownRecord { record, key: None, value: None }, &mut |id| {
                hasher.insert(DefaultHasher::new()).write(id)
            });
            hasher.map(|hasher| hasher.finish())
        };
        let text =
            shown.key.as_ref().and_then(SchemaFramed::json).or(record.key.and_then(|key| str::from_utf8(key).ok()));
        Self {
            part: part.clone(),
            topic_id: Arc::clone(topic_id),
            offset: record.offset,
            trace: hash(IdSource::Trace),
            key_hash: hash(IdSource::Key),
            key: text.and_then(|text| text.get(..text.floor_char_boundary(KEY_BYTES))).map(str::to_owned),
            timestamp_unix_ms: Some(record.timestamp),
            writer: header.producer().filter(|_| header.is_transactional()),
        }
    }

    fn location(&self) -> RecordLocation {
        RecordLocation { topic: self.part.topic.to_string(), partition: self.part.index, offset: self.offset }
    }

    fn is(&self, other: &Self) -> bool {
        (&self.part, self.offset) == (&other.part, other.offset)
    }

    /// Returns the span of its partition. `spans` must be those of a record with these topic ids.
    fn span_in(&self, spans: &TopicSpans, topic_id: Option<&String>) -> Option<OffsetSpan> {
        let spans = spans.get(&*self.part.topic).filter(|_| topic_id.is_some_and(|id| *id == *self.topic_id))?;
        spans.iter().find(|span| span.partition == self.part.index).copied()
    }

    fn is_in(&self, spans: &TopicSpans, entry: &HistoryEntry) -> bool {
        let span = self.span_in(spans, entry.topic_ids.get(&*self.part.topic));
        span.is_some_and(|span| span.may_hold(self.part.index, self.offset))
    }

    fn is_written_by(&self, entry: &HistoryEntry) -> bool {
        self.writer == Some(entry.producer()) && self.is_in(&entry.wrote, entry)
    }
}

/// The input or the results of a transaction.
#[derive(Default)]
struct TransactionSide {
    records: Vec<RecordFacts>,
    unread: Option<UnreadCause>,
}

impl TransactionSide {
    async fn add(&mut self, reader: &mut LineageReader, wanted: &WantedOffsets<'_>) -> Result<(), ClientError> {
        let (part, topic_id) = (PartitionName::new(wanted.topic, wanted.partition), wanted.topic_id.into());
        let most = reader.limits.memory_bytes / 4 / RECORD_BYTES;
        let unread = reader
            .read_span(wanted, std::iter::empty(), &mut |header, record| {
                let shown = ShownRecord { record, key: None, value: None };
                self.records.push(RecordFacts::of(&part, &topic_id, header, &shown));
                if self.records.len() < most { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })
            .await?;
        self.unread = self.unread.or(unread);
        Ok(())
    }

    async fn results(reader: &mut LineageReader, entry: &HistoryEntry) -> Result<Self, ClientError> {
        let mut side = Self { records: Vec::new(), unread: UnreadCause::of_results(entry) };
        for wanted in WantedOffsets::written(entry) {
            side.add(reader, &wanted).await?;
        }
        Ok(side)
    }

    /// Of a range without a start, it takes the last offsets. A relay's own progress record is no input.
    async fn inputs(reader: &mut LineageReader, entry: &HistoryEntry, spans: &TopicSpans) -> Result<Self, ClientError> {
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
        side.records.retain(|input| !input.is_written_by(entry));
        Ok(side)
    }
}

#[derive(Default)]
struct TraceNode {
    record: RecordFacts,
    depth: usize,
    /// Each with the indexes of its records.
    hops: Vec<(TraceHop, Range<usize>)>,
    end: Option<String>,
}

/// A trace while it is found. The first node is the record that was asked for.
struct TraceSearch<'a> {
    reader: &'a mut LineageReader,
    caller: &'a LineageCaller<'a>,
    rule: &'a TraceRule,
    nodes: Vec<TraceNode>,
    notes: Vec<String>,
    /// The only groups that can have a stored rule, if that is known.
    configured_groups: Option<SortedSet<String>>,
}

impl<'a> TraceSearch<'a> {
    async fn new(
        reader: &'a mut LineageReader,
        place: &RecordLocation,
        rule: &'a TraceRule,
        caller: &'a LineageCaller<'a>,
    ) -> Result<Self, LineageError> {
        let (record, note) = record_at(reader, place).await?;
        let nodes = vec![TraceNode { record, ..TraceNode::default() }];
        Ok(Self {
            reader,
            caller,
            rule,
            nodes,
            notes: Vec::from_iter(note.map(str::to_owned)),
            configured_groups: None,
        })
    }

    fn note(&mut self, sentence: String) {
        if self.notes.len() < MAX_NOTES && !self.notes.contains(&sentence) {
            self.notes.push(sentence);
        }
    }

    fn add(&mut self, at: usize, mut hop: TraceHop, records: Vec<RecordFacts>) {
        let first = self.nodes.len();
        let Some(node) = self.nodes.get_mut(at) else { return };
        // A record that keeps failing has many aborts, and what came after them matters more.
        if node.hops.len() >= HOPS_PER_RECORD {
            node.end = Some("some of its hops are left out".to_owned());
            let Some(abort) = node.hops.iter().rposition(|(hop, _)| hop.outcome == HopOutcome::Aborted) else { return };
            node.hops.remove(abort);
        }
        let depth = node.depth + 1;
        let room = if depth > MAX_DEPTH { 0 } else { RECORDS_PER_HOP.min(MAX_RECORDS.saturating_sub(first)) };
        let count = records.len().min(room);
        hop.more = records.len() - count;
        node.hops.push((hop, first..first + count));
        let node = |record| TraceNode { record, depth, ..TraceNode::default() };
        self.nodes.extend(records.into_iter().take(count).map(node));
    }

    /// Returns what the group's audits say of the record, by the rule that was given, or else by the group's stored ones.
    async fn hops_by_rule(
        &mut self,
        group: &str,
        record: &RecordFacts,
        is_forward: bool,
    ) -> Result<Vec<(TraceHop, Vec<RecordFacts>)>, LineageError> {
        let TraceRule { group: named, rule } = self.rule;
        let mut rules = Vec::new();
        if rule.matching.is_some() && named.as_ref().is_none_or(|named| named == group) {
            rules.push(rule.clone());
        } else if self.configured_groups.as_ref().is_none_or(|groups| groups.contains(group)) {
            // One that does not parse has the state `failing`, and says why there.
            rules.extend(self.reader.cluster.stored_audits(group).await?.iter().filter_map(|it| it.rule.parse().ok()));
            rules.retain(|rule| {
                if is_forward { &rule.inputs } else { &rule.results }.iter().any(|it| *it == *record.part.topic)
            });
        }
        let mut hops = Vec::new();
        for rule in rules {
            hops.extend(self.hop_by_rule(group, rule, record, is_forward).await?);
        }
        Ok(hops)
    }

    /// Returns the verdict on the record's id, with the records of the other side, if the rule applies.
    async fn hop_by_rule(
        &mut self,
        group: &str,
        rule: AuditRule,
        record: &RecordFacts,
        is_forward: bool,
    ) -> Result<Option<(TraceHop, Vec<RecordFacts>)>, LineageError> {
        let Some(matching) = rule.matching.clone() else { return Ok(None) };
        let since_unix_ms = record.timestamp_unix_ms.map(|ms| ms.saturating_sub(LEAD_MS));
        let question = AuditQuestion { since_unix_ms, ..AuditQuestion::new(group, rule) };
        let audited = match Box::pin(audit_record(self.reader, &question, self.caller, &record.location())).await {
            Ok(Some(audited)) => audited,
            Ok(None) => return Ok(None),
            Err(LineageError::Unanswerable(why)) => {
                self.note(format!("The rule does not apply to {group}, because {why}."));
                return Ok(None);
            }
            Err(failure) => return Err(failure),
        };
        let is_unique = audited.inputs.len() <= 1;
        let outcome = match audited.verdict {
            Some(FindingVerdict::Missing) if is_unique => HopOutcome::NoResult,
            Some(FindingVerdict::Extra) if is_unique => HopOutcome::Extra,
            Some(_) => HopOutcome::Unverified,
            None if is_unique && !audited.results.is_empty() => HopOutcome::Committed,
            None if audited.is_passed => HopOutcome::Passed,
            None => HopOutcome::Waiting,
        };
        let caveat = if is_unique { "" } else { "; the id repeats, so it is not known which belong together" };
        let hop = TraceHop::new(Some(group), outcome, format!("its id by `{matching}` has {}{caveat}", audited.why));
        let mut records = Vec::new();
        for place in if is_forward { &audited.results } else { &audited.inputs }.iter().filter(|_| is_unique) {
            records.push(record_at(self.reader, place).await?.0);
        }
        Ok(Some((TraceHop { by_rule: true, ..hop }, records)))
    }

    fn finish(self) -> RecordTrace {
        RecordTrace { record: self.traced(0), notes: self.notes }
    }

    #[expect(clippy::indexing_slicing, reason = "no node is ever removed")]
    fn traced(&self, at: usize) -> TracedRecord {
        let TraceNode { record, hops, end, .. } = &self.nodes[at];
        let complete = |(hop, records): &(TraceHop, Range<usize>)| TraceHop {
            records: records.clone().map(|at| self.traced(at)).collect(),
            ..hop.clone()
        };
        let mut hops: Vec<TraceHop> = hops.iter().map(complete).collect();
        // A rule's verdict is found first, and comes after the events that led to it.
        hops.sort_by_key(|hop| hop.by_rule);
        let RecordLocation { topic, partition, offset } = record.location();
        let (key, timestamp_unix_ms, end) = (record.key.clone(), record.timestamp_unix_ms, end.clone());
        TracedRecord { topic, partition, offset, key, timestamp_unix_ms, hops, end }
    }
}

async fn partitions(reader: &mut LineageReader, topic: &str) -> Result<(String, Vec<PartitionName>), LineageError> {
    let found = reader.topic(topic).await?;
    found.map_err(|_| LineageError::Unanswerable(format!("there is no topic {topic:?} that you may see")))
}

/// Returns the record, and what is to be said about it.
async fn record_at(
    reader: &mut LineageReader,
    place @ RecordLocation { topic, partition, offset }: &RecordLocation,
) -> Result<(RecordFacts, Option<&'static str>), LineageError> {
    let unknown = |why: &str| Err(LineageError::Unanswerable(format!("{place} {why}")));
    let (topic_id, parts) = partitions(reader, topic).await?;
    let Some(part) = parts.iter().find(|part| part.index == *partition) else { return unknown("does not exist") };
    if *offset >= reader.cluster.offset(part, Isolation::ReadUncommitted, OffsetSpec::End).await? {
        return unknown("does not exist, or its topic hides it");
    }
    let is_stable = *offset < reader.cluster.offset(part, Isolation::ReadCommitted, OffsetSpec::End).await?;
    let unused = reader.cluster.unused_offsets(std::slice::from_ref(part)).await?.remove(part).unwrap_or_default();
    let mut scan = PartitionScan::new(part, *offset..offset + 1, &[RecordPart::Key]);
    scan.isolation = if is_stable { Isolation::ReadCommitted } else { Isolation::ReadUncommitted };
    scan.unused = Some(&unused);
    let topic_id = topic_id.into();
    let mut found = None;
    let mut visit = |header: &BatchHeader, shown: &ShownRecord<'_>| {
        found = Some(RecordFacts::of(part, &topic_id, header, shown));
        ControlFlow::Continue(())
    };
    let unread = reader.scan(&mut scan, &mut visit).await?;
    match (found, unread) {
        (Some(record), _) => {
            Ok((record, (!is_stable).then_some("An open transaction holds this record back from read_committed.")))
        }
        (None, Some(cause)) => unknown(&format!("is among records that {}", cause.predicate())),
        (None, None) if scan.hole_end.is_some() => {
            let gone = RecordFacts { part: part.clone(), topic_id, offset: *offset, ..RecordFacts::default() };
            Ok((gone, Some("The record itself is deleted or compacted away.")))
        }
        (None, None) => unknown("is a marker, or an aborted record, which only read_uncommitted gets"),
    }
}

/// Returns the latest records with this key that are not known to be aborted, the oldest first, and how many there are in all.
pub async fn find(
    reader: &mut LineageReader,
    topic: &str,
    key: &str,
    caller: &LineageCaller<'_>,
) -> Result<(Vec<RecordLocation>, u64), LineageError> {
    let (_, parts) = partitions(reader, topic).await?;
    let starts = reader.cluster.offsets(&parts, Isolation::ReadCommitted, OffsetSpec::Start).await?;
    let stable = reader.cluster.offsets(&parts, Isolation::ReadCommitted, OffsetSpec::End).await?;
    let ends = reader.cluster.offsets(&parts, Isolation::ReadUncommitted, OffsetSpec::End).await?;
    let mut ranges = Vec::new();
    for (part, start) in &starts {
        let (stable, end) = (stable.get(part).map_or(*start, |end| *end.max(start)), ends.get(part).unwrap_or(start));
        ranges.extend([
            (part, *start..stable, Isolation::ReadCommitted),
            (part, stable..*end, Isolation::ReadUncommitted),
        ]);
    }
    let all = 0..ranges.iter().map(|(_, offsets, _)| offsets.end - offsets.start).sum();
    let mut search = RecordSearch::new(&SearchFilter { key: Some(key.to_owned()), ..SearchFilter::default() });
    let mut latest = Vec::new();
    let (mut count, mut done, mut obstacle) = (0, 0, None);
    for (part, offsets, isolation) in ranges {
        let mut visit = |_: &BatchHeader, shown: &ShownRecord<'_>| {
            match search.judge(shown) {
                SearchVerdict::Match => {
                    count += 1;
                    latest.push((shown.record.timestamp, part.index, shown.record.offset));
                    latest.sort_unstable();
                    latest.drain(..latest.len().saturating_sub(RECORDS_PER_HOP));
                }
                SearchVerdict::Unsearched(why) => obstacle.get_or_insert((why, 0)).1 += 1,
                SearchVerdict::Miss => {}
            }
            caller.tell(done + shown.record.offset - offsets.start, &all);
            ControlFlow::Continue(())
        };
        let mut scan = PartitionScan::new(part, offsets.clone(), &[RecordPart::Key]);
        scan.isolation = isolation;
        if let Some(cause) = reader.scan(&mut scan, &mut visit).await? {
            return Err(LineageError::Unanswerable(format!("records of {topic}-{} {}", part.index, cause.predicate())));
        }
        done += offsets.end - offsets.start;
    }
    if let Some((why, records)) = obstacle.filter(|_| count == 0) {
        return Err(LineageError::Unanswerable(format!("no record was found, but {}", why.describe(records))));
    }
    let place = |(_, partition, offset)| RecordLocation { topic: topic.to_owned(), partition, offset };
    Ok((latest.into_iter().map(place).collect(), count))
}
