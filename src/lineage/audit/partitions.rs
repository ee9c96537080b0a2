//! Takes the ends of both sides, and turns their records into tallies.

use std::ops::{ControlFlow, Range};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use oncelog_client::{ClientError, Isolation, OffsetSpec, PartitionName};
use oncelog_engine::batch::BatchHeader;
use oncelog_engine::log::restore_gaps::UnusedOffsets;
use oncelog_engine::{Offset, RecordLocation, SortedSet};
use oncelog_payload::{
    IdSource, RecordPart, RecordSearch, SearchFilter, SearchVerdict, ShownRecord, ValueMeaning, comparable,
};

use super::balance::{PartitionBounds, RecordRole, Tally};
use super::rule::IdMatch;
use super::tallies::TallySorter;
use super::{AuditQuestion, GroupAudit};
use crate::reader::{PartitionScan, UnreadCause};
use crate::{LineageError, counted};

/// A repair's copy has the topic id, the partition and the offset of its original in this header.
pub(super) const COPY_HEADER: &str = "oncelog-copy-of";

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum AuditSide {
    #[default]
    Inputs,
    Results,
}

#[derive(Default)]
pub(super) struct AuditedPartition {
    pub(super) name: PartitionName,
    pub(super) topic_id: String,
    pub(super) side: AuditSide,
    /// It ends at the last stable offset.
    pub(super) log: Range<Offset>,
    pub(super) unused: UnusedOffsets,
    pub(super) read_from: Offset,
    pub(super) bounds: PartitionBounds,
    /// Who holds back records that may be committed.
    pub(super) held_by: Option<String>,
    /// The first offset of the latest transaction that does so.
    pub(super) last_open: Option<Offset>,
    pub(super) unread: Option<UnreadCause>,
    pub(super) hole_end: Option<Offset>,
    /// The timestamp of the first record that has no missing one after it.
    pub(super) whole_from_ms: Option<i64>,
    pub(super) has_plain_records: bool,
    pub(super) unidentified: Option<Unidentified>,
}

/// The records that have no id, or of which it is not known whether they meet the conditions.
#[derive(Default)]
pub(super) struct Unidentified {
    count: u64,
    /// How many are results or passed inputs. The last of those, and why it could not be decoded.
    pub(super) due: u64,
    pub(super) last_due: Option<(Offset, String)>,
    /// Whether the schema registry has failed for one.
    pub(super) lacks_answer: bool,
}

impl AuditedPartition {
    pub(super) fn location(&self, offset: Offset) -> RecordLocation {
        RecordLocation { topic: self.name.topic.to_string(), partition: self.name.index, offset }
    }

    /// Whether it has records, or may have, that the audit could not count.
    pub(super) fn is_obscure(&self) -> bool {
        let is_within = |(offset, _): &(Offset, String)| *offset >= self.bounds.mixed_from;
        let matters =
            |some: &Unidentified| self.side == AuditSide::Inputs || some.last_due.as_ref().is_some_and(is_within);
        self.held_by.is_some() || self.unread.is_some() || self.unidentified.as_ref().is_some_and(matters)
    }

    /// Says what keeps the partition from being verified. An open transaction of input matters only if the group has passed it.
    pub(super) fn doubt(&self, source: &IdSource, has_surplus: bool) -> Option<String> {
        let name = format!("{}-{}", self.name.topic, self.name.index);
        let matters = self.side == AuditSide::Results || has_surplus || self.bounds.committed > self.log.end;
        if let Some(cause) = self.unread {
            Some(format!("Records of {name} {}.", cause.predicate()))
        } else if let Some(holder) = self.held_by.as_ref().filter(|_| matters) {
            Some(format!("An open transaction of {holder} holds {name} back at offset {}.", self.log.end))
        } else {
            let Unidentified { count, last_due, .. } = self.unidentified.as_ref()?;
            let (offset, why) =
                last_due.as_ref().filter(|(offset, _)| has_surplus || *offset >= self.bounds.mixed_from)?;
            let records = counted(*count, "record");
            Some(format!("No id is found by `{source}` in {records} of {name}, as at offset {offset}{why}."))
        }
    }

    fn note_unidentified(&mut self, shown: &ShownRecord<'_>) {
        let offset = shown.record.offset;
        let why = match shown.undecoded().map(|framed| &framed.meaning) {
            Some(ValueMeaning::Undecoded(why) | ValueMeaning::Unanswered(why)) => {
                format!(", which is not decoded: {why}")
            }
            Some(ValueMeaning::Unknown) => ", which needs a schema registry".to_owned(),
            Some(ValueMeaning::Decoded { .. }) | None => String::new(),
        };
        if self.bounds.accepted_at(offset) > 0 {
            return;
        }
        let some = self.unidentified.get_or_insert_default();
        some.count += 1;
        some.lacks_answer |= shown.undecoded().is_some_and(|it| matches!(it.meaning, ValueMeaning::Unanswered(_)));
        if self.side == AuditSide::Results || offset < self.bounds.committed {
            some.due += 1;
            some.last_due = Some((offset, why));
        }
    }

    /// Services pass headers on, so the header means something only in the original's topic.
    fn copy_role(&self, shown: &ShownRecord<'_>, log_starts: &[Offset]) -> Option<RecordRole> {
        let (_, value) = shown.record.headers().find(|(name, _)| *name == COPY_HEADER.as_bytes())?;
        let place = str::from_utf8(value?).ok()?.strip_prefix(&self.topic_id)?.strip_prefix(':')?;
        let (partition, offset) = place.split_once(':')?;
        let is_there = offset.parse::<Offset>().ok()? >= *log_starts.get(partition.parse::<usize>().ok()?)?;
        Some(if is_there { RecordRole::Copy } else { RecordRole::OrphanCopy })
    }
}

impl GroupAudit<'_> {
    /// Waits for the transactions that are open now, and returns the partitions of one side.
    pub(super) async fn open_side(
        &mut self,
        side: AuditSide,
        patience: Duration,
    ) -> Result<Vec<AuditedPartition>, ClientError> {
        let mut all = Vec::new();
        for topic in if side == AuditSide::Inputs { &self.rule.inputs } else { &self.rule.results } {
            let found = self.reader.topic(topic).await?;
            let unread = found.as_ref().err().copied();
            let (id, parts) =
                found.unwrap_or_else(|_| (String::new(), vec![PartitionName::new(&self.caller.topic(topic), 0)]));
            let new = |name| AuditedPartition { name, topic_id: id.clone(), side, unread, ..Default::default() };
            all.extend(parts.into_iter().map(new));
        }
        let parts = readable(&all);
        let cluster = &mut self.reader.cluster;
        let ends = cluster.stable_ends(&parts, patience).await?;
        let starts = cluster.readable_offsets(&parts, Isolation::ReadUncommitted, OffsetSpec::Start).await?;
        let mut unused = cluster.unused_offsets(&parts).await?;
        for one in all.iter_mut().filter(|one| one.unread.is_none()) {
            let Some((start, end)) = starts.get(&one.name).zip(ends.get(&one.name)) else {
                one.unread = Some(UnreadCause::Damaged);
                continue;
            };
            one.log = *start..end.offset.max(*start);
            one.read_from = *start;
            one.unused = unused.remove(&one.name).unwrap_or_default();
            one.bounds.committed = self.committed.get(&one.name).copied().unwrap_or(0);
            for accepted in self.question.accepted.records.iter().filter(|it| it.topic_id == one.topic_id) {
                let place = accepted.record.parse::<RecordLocation>().ok().filter(|it| it.partition == one.name.index);
                one.bounds.accepted.extend(place.map(|place| (place.offset, accepted.count)));
            }
            let through = self.question.accepted.through.get(&one.topic_id).zip(usize::try_from(one.name.index).ok());
            one.bounds.accepted_through = through.and_then(|(offsets, index)| offsets.get(index).copied());
            one.last_open = end.last_open;
            // Finding the name passes over every transactional id.
            if let Some(producer) = end.held_by.filter(|_| !patience.is_zero()) {
                let id = cluster.transactional_id_of(producer).await?;
                one.held_by = Some(id.map_or_else(|| format!("producer {producer}"), |id| format!("{id:?}")));
            }
        }
        Ok(all)
    }

    pub(super) async fn tally(
        &mut self,
        partitions: &mut [AuditedPartition],
        matching: &IdMatch,
        tallies: &mut TallySorter,
    ) -> Result<(), LineageError> {
        let all = 0..partitions.iter().map(|one| (one.log.end - one.read_from).max(0)).sum();
        let mut done = 0;
        let mut first = 0;
        for topic in partitions.chunk_by_mut(|one, next| (one.side, &one.name.topic) == (next.side, &next.name.topic)) {
            let log_starts: Vec<Offset> = topic.iter().map(|one| one.log.start).collect();
            for (index, one) in (first..).zip(topic).filter(|(_, one)| one.unread.is_none()) {
                let (source, conditions) = match one.side {
                    AuditSide::Inputs => (&matching.input, self.rule.conditions.clone()),
                    AuditSide::Results => (&matching.result, self.rule.result_conditions.clone()),
                };
                let decoded: Vec<RecordPart> =
                    source.part().into_iter().chain(conditions.first().map(|_| RecordPart::Value)).collect();
                let search = (!conditions.is_empty())
                    .then(|| RecordSearch::new(&SearchFilter { conditions, ..SearchFilter::default() }));
                let (unused, from) = (one.unused.clone(), one.read_from);
                let mut scan = PartitionScan::new(&one.name, from..one.log.end, &decoded);
                scan.unused = Some(&unused);
                let question = AuditQuestion { rule: self.rule.clone(), ..self.question.clone() };
                let mut counter =
                    RecordCounter { question, index, source, search, log_starts: &log_starts, ids: Vec::new() };
                let mut counted = Ok(());
                let mut visit = |header: &BatchHeader, shown: &ShownRecord<'_>| {
                    self.caller.tell(done + shown.record.offset - from, &all);
                    counted = counter.count(one, header, shown, tallies);
                    counted.as_ref().map_or(ControlFlow::Break(()), |()| ControlFlow::Continue(()))
                };
                let unread = self.reader.scan(&mut scan, &mut visit).await?;
                counted?;
                one.unread = unread;
                one.hole_end = scan.hole_end;
                one.whole_from_ms = scan.whole_from_ms;
                done += (one.log.end - from).max(0);
            }
            first += log_starts.len();
        }
        Ok(())
    }
}

pub(super) fn readable(partitions: &[AuditedPartition]) -> Vec<PartitionName> {
    let all = partitions.iter().filter(|one| one.unread.is_none() && !one.topic_id.is_empty());
    Vec::from_iter(all.map(|one| one.name.clone()).collect::<SortedSet<_>>())
}

struct RecordCounter<'a> {
    question: AuditQuestion<'a>,
    index: usize,
    source: &'a IdSource,
    search: Option<RecordSearch>,
    log_starts: &'a [Offset],
    /// Its first entries have the ids of one record. They are kept for their memory.
    ids: Vec<Vec<u8>>,
}

impl RecordCounter<'_> {
    fn count(
        &mut self,
        partition: &mut AuditedPartition,
        header: &BatchHeader,
        shown: &ShownRecord<'_>,
        tallies: &mut TallySorter,
    ) -> Result<(), LineageError> {
        let verdict = self.search.as_mut().map_or(SearchVerdict::Match, |search| search.judge(shown));
        let mut count = 0;
        self.source.visit(shown, &mut |id| {
            match self.ids.get_mut(count) {
                Some(kept) => id.clone_into(kept),
                None => self.ids.push(id.to_vec()),
            }
            count += 1;
        });
        let AuditQuestion { rule, listed_results, until_unix_ms, .. } = &self.question;
        let is_later = until_unix_ms.is_some_and(|until| shown.record.timestamp > until);
        let role = match (partition.side, verdict, count) {
            (_, SearchVerdict::Unsearched(_), _) | (_, SearchVerdict::Match, 0) => {
                partition.note_unidentified(shown);
                return Ok(());
            }
            // In a topic that has both sides, a result must not account for itself.
            (_, SearchVerdict::Miss, _) if rule.results.iter().any(|name| *name == *partition.name.topic) => {
                return Ok(());
            }
            (AuditSide::Results, _, _) if is_later => RecordRole::LaterResult,
            (AuditSide::Results, _, _) => RecordRole::Result,
            (AuditSide::Inputs, SearchVerdict::Miss, _) => RecordRole::Exempt,
            (AuditSide::Inputs, SearchVerdict::Match, _) if is_later => RecordRole::LaterInput,
            (AuditSide::Inputs, SearchVerdict::Match, 1) => RecordRole::Input,
            (AuditSide::Inputs, SearchVerdict::Match, _) => RecordRole::SharedInput,
        };
        let role = match (partition.copy_role(shown, self.log_starts), partition.side) {
            (Some(copy), AuditSide::Inputs) if copy == RecordRole::Copy || role == RecordRole::Input => copy,
            // The repair of a service further on is no second result of this one.
            (Some(_), AuditSide::Results) if rule.inputs.iter().all(|it| *it != *partition.name.topic) => return Ok(()),
            (Some(_) | None, _) => role,
        };
        partition.has_plain_records |= !header.is_transactional();
        let tally = Tally { partition: self.index, offset: shown.record.offset, role };
        let sides_differ = listed_results.is_some() || rule.matching.as_ref().is_some_and(|it| it.input != it.result);
        let mut ids = self.ids.iter().take(count);
        ids.try_for_each(|id| tallies.add(&if sides_differ { comparable(id) } else { id.into() }, tally))
    }
}
