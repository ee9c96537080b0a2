//! Turns times into offsets: where the window begins, and from where a record's counterpart cannot be deleted.
//!
//! A commit of the history gives both sides a start that belongs together. Without it, the records' timestamps give a rough
//! one, which needs a margin.

use std::ops::Range;

use oncelog_client::{ClientError, ClusterClient, Isolation, OffsetSpec};
use oncelog_engine::{Offset, SortedMap};

use super::GroupAudit;
use super::balance::PartitionBounds;
use super::partitions::{AuditSide, AuditedPartition, readable};
use super::past::{GroupPast, ReadPosition};
use crate::LineageError;
use crate::reader::UnreadCause;

/// Timestamps that are further apart than this show an order of events.
const MARGIN_MS: i64 = 15 * 60_000;

#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct AuditWindow {
    /// `None` if it is the beginning of the logs, and `i64::MAX` if deletion has left no window.
    pub(super) since_ms: Option<i64>,
    /// The topic whose deleted records make the window begin later than the user has asked for.
    pub(super) shortened_by: Option<String>,
    pub(super) is_start_exact: bool,
    pub(super) are_inputs_cut: bool,
}

/// Returns what gives the first offset of a partition with at least this timestamp.
async fn offsets_at(
    cluster: &mut ClusterClient,
    partitions: &[AuditedPartition],
    unix_ms: i64,
) -> Result<impl Fn(&AuditedPartition) -> Offset + use<>, ClientError> {
    let mut found = SortedMap::new();
    if (1..i64::MAX).contains(&unix_ms) {
        found = cluster
            .readable_offsets(&readable(partitions), Isolation::ReadUncommitted, OffsetSpec::Since(unix_ms))
            .await?;
    }
    Ok(move |one: &AuditedPartition| found.get(&one.name).copied().unwrap_or(if unix_ms > 0 { Offset::MAX } else { 0 }))
}

/// Returns where a partition stood at the past's mark. Among the results of such a range are some of both times.
fn start(one: &AuditedPartition, past: &GroupPast, by_time: Offset) -> Range<Offset> {
    let by_time = by_time.min(one.log.end);
    let committed = one.bounds.committed;
    let first = match (one.side, past.partition(&one.name).filter(|_| past.covers(past.mark_ms))) {
        (AuditSide::Inputs, None) => by_time.min(committed),
        (AuditSide::Inputs, Some(past)) => match past.read_at_mark {
            ReadPosition::Unmoved => committed,
            ReadPosition::Reached(offset) => offset,
            ReadPosition::Unknown => by_time.min(past.first_read.unwrap_or(committed)),
        },
        (AuditSide::Results, None) => by_time,
        (AuditSide::Results, Some(past)) => {
            let first = by_time.min(past.written_after_mark.unwrap_or(Offset::MAX));
            return first..first.max(past.written_before_mark);
        }
    };
    first..first
}

impl GroupAudit<'_> {
    /// Whether the history has all that the group has read and written since this time.
    fn is_on_record(&self, unix_ms: i64) -> bool {
        self.past.covers(unix_ms) && self.rule.results.iter().any(|name| self.is_written(name))
    }

    fn is_written(&self, topic: &str) -> bool {
        self.past.topics.get(topic).is_some_and(|topic| topic.written.is_used)
    }

    /// Leaves out the records that lie well before the audited time, and returns whether there are any.
    pub(super) async fn skip_old_records(&mut self, partitions: &mut [AuditedPartition]) -> Result<bool, ClientError> {
        let by_time = offsets_at(&mut self.reader.cluster, partitions, self.past.mark_ms - MARGIN_MS).await?;
        for one in &mut *partitions {
            one.read_from = one.log.start.max(start(one, &self.past, by_time(one)).start.min(by_time(one)));
        }
        Ok(partitions.iter().any(|one| one.read_from > one.log.start))
    }

    /// Returns the time from which no record of this side is missing, with the topic that decides it.
    fn whole_since(&self, partitions: &[AuditedPartition], side: AuditSide) -> Option<(i64, String)> {
        let mut all = Vec::new();
        let is_cut = |one: &&AuditedPartition| one.hole_end.is_some() || one.unused.used_in(0..one.log.start) > 0;
        for one in partitions.iter().filter(|one| one.side == side).filter(is_cut) {
            let is_cut_early = one.read_from > one.log.start && one.hole_end.is_none();
            let first_ms = if is_cut_early { Some(self.past.mark_ms - MARGIN_MS) } else { one.whole_from_ms };
            let first_ms = first_ms.unwrap_or(i64::MAX);
            // The history does not date the results that were written outside transactions.
            let is_plain = side == AuditSide::Results && (one.has_plain_records || !self.is_written(&one.name.topic));
            let known_ms =
                self.past.known_since_ms.filter(|_| one.hole_end.is_none() && !is_plain && self.is_on_record(first_ms));
            all.push((known_ms.unwrap_or(first_ms.saturating_add(MARGIN_MS)), &*one.name.topic));
        }
        for (name, topic) in &self.past.topics {
            let (used, audited, named) = match side {
                AuditSide::Inputs => (topic.read, &self.rule.inputs, &self.question.rule.inputs),
                AuditSide::Results => (topic.written, &self.rule.results, &self.question.rule.results),
            };
            // A deleted topic would have been among the defaults.
            let is_audited = audited.contains(name) || named.is_empty() && topic.id.is_err() && used.is_used;
            all.extend(used.deleted_use_ms.filter(|_| is_audited).map(|ms| (ms + 1, name.as_str())));
        }
        all.into_iter().max().map(|(ms, topic)| (ms, self.caller.topic(topic)))
    }

    /// Call this after reading, which finds the holes.
    pub(super) async fn set_bounds(&mut self, all: &mut [AuditedPartition]) -> Result<AuditWindow, LineageError> {
        let asked_ms = self.question.since_unix_ms;
        let wholes = [AuditSide::Inputs, AuditSide::Results].map(|side| self.whole_since(all, side));
        let [inputs_ms, results_ms] = wholes.each_ref().map(|whole| whole.as_ref().map(|(ms, _)| *ms));
        // A list of results has no times, so deleted input hides nothing of what is left.
        let whole = wholes.into_iter().flatten().max().filter(|_| !self.is_listed() || asked_ms.is_some());
        let (whole_ms, shortened_by) = whole.filter(|(ms, _)| *ms > asked_ms.unwrap_or(0)).unzip();
        let mut later = GroupPast::unknown(whole_ms.filter(|_| !self.is_listed()).unwrap_or(0));
        if (1..i64::MAX).contains(&later.mark_ms) && self.past.covers(later.mark_ms) {
            let topics = self.past.topics.keys().cloned().collect();
            later = GroupPast::read(self.reader, &self.caller, &self.question.group, topics, later.mark_ms).await?;
        }
        let mut at = async |unix_ms| offsets_at(&mut self.reader.cluster, all, unix_ms).await;
        let (at_asked, at_whole) = (at(self.past.mark_ms).await?, at(later.mark_ms).await?);
        let (after_inputs, after_results) = (at(inputs_ms.unwrap_or(0)).await?, at(results_ms.unwrap_or(0)).await?);
        let after_commit = at(self.past.first_commit_ms.map_or(i64::MAX, |ms| ms + 1)).await?;
        for one in all {
            let asked = if asked_ms.is_some() { start(one, &self.past, at_asked(one)) } else { 0..0 };
            let whole = start(one, &later, at_whole(one));
            let first = whole.end.max(asked.end);
            let past = self.past.partition(&one.name);
            let (owed_from, safe_from) = match one.side {
                // Input that arrived after the group's first commit is always owed.
                AuditSide::Inputs => (
                    after_commit(one).min(past.and_then(|past| past.first_read).unwrap_or(Offset::MAX)),
                    if results_ms > Some(0) { after_results(one).max(first) } else { 0 },
                ),
                AuditSide::Results => (
                    past.and_then(|past| past.first_written).unwrap_or(Offset::MAX),
                    if whole_ms.is_some() && inputs_ms > Some(0) { first } else { after_inputs(one) },
                ),
            };
            let mixed_from = whole.start.max(asked.start);
            // Timestamps can be older than the work, so a hole may lie within the window after all.
            one.unread = one.unread.or((one.hole_end > Some(mixed_from)).then_some(UnreadCause::Deleted));
            one.bounds = PartitionBounds {
                asked_from: asked.end,
                window_from: first,
                mixed_from,
                owed_from,
                safe_from,
                ..std::mem::take(&mut one.bounds)
            };
        }
        let since_ms = whole_ms.or(asked_ms);
        let is_start_exact = self.is_on_record(since_ms.unwrap_or(i64::MIN));
        Ok(AuditWindow { since_ms, shortened_by, is_start_exact, are_inputs_cut: inputs_ms.is_some() })
    }
}
