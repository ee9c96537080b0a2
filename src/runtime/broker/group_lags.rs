//! Measures how far a group is behind in each partition, which its diagnosis needs.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;

use oncelog_config::Config;
use oncelog_engine::access::{Operation, Permissions, ResourceType};
use oncelog_engine::catalog::Topic;
use oncelog_engine::coordinator::diagnosis::{Diagnosis, GroupStatus, PartitionLag, PartitionLags};
use oncelog_engine::coordinator::offsets::{GroupProgress, VisibleOffset};
use oncelog_engine::fetch::Isolation;
use oncelog_engine::group::GroupType;
use oncelog_engine::{GroupId, Offset, PartitionId, Refusal, SortedMap, SortedSet};
use oncelog_metrics::GroupLag;

use super::Broker;
use super::log_ends::LogEnds;
use crate::owners::partition::readable::ReadableLog;
use crate::reading::next_record::NextRecordSearch;
use crate::waiting::futures::blocking;

/// Within this many offsets of the last stable offset, lag is counted in records.
const COUNTED_LAG: u16 = 1_000;
/// How long a request reads batch headers. After that, lag is given in offsets only.
pub const READ_BUDGET: Duration = Duration::from_millis(500);
/// The same for all groups of a request together.
const SHARED_READ_BUDGET: Duration = Duration::from_secs(2);
/// How long it searches one partition for a committed record among aborted ones.
const SEARCH_BUDGET: Duration = Duration::from_millis(50);
/// How many partitions a diagnosis opens to find the age of their lag.
const MAX_OPENED: usize = 64;

impl Broker {
    /// Diagnoses those of the groups that exist. Returns `None` if the broker is stopping.
    pub async fn group_statuses(
        self: Arc<Self>,
        ids: Vec<GroupId>,
        permissions: Permissions,
        config: &Config,
    ) -> Option<SortedMap<GroupId, GroupStatus>> {
        let mut groups = self.group_progress(ids).await.ok()?;
        let catalog = self.catalog();
        groups.iter_mut().for_each(|group| group.redact(&permissions, &catalog));
        let mut ends = SortedMap::new();
        let mut unopened = Vec::new();
        for part in groups.iter().flat_map(|group| group.parts_read(&catalog)).collect::<SortedSet<_>>() {
            match self.served_ends(part) {
                Some(served) => drop(ends.insert(part, served)),
                None => unopened.push(part),
            }
        }
        let closed = self.closed_ends(unopened).await;
        let has_lag =
            |group: &GroupProgress, part, ends| lag_in(ends, group.offsets.get(part), false).lag_stable > Some(0);
        let unread = closed.iter().filter(|(part, ends)| groups.iter().any(|group| has_lag(group, *part, *ends)));
        let opening = unread.take(MAX_OPENED).map(|(part, _)| self.reader().readable_within(*part, READ_BUDGET));
        // The age of the lag stays unknown in a partition that does not open.
        drop(join_all(opening).await);
        ends.extend(closed);
        let mut dropping = SortedSet::new();
        for group in &groups {
            dropping.extend(self.is_dropping(group, &permissions, config).await.ok()?.then(|| group.id.clone()));
        }
        let diagnose = move || {
            let last_deadline = Instant::now() + SHARED_READ_BUDGET;
            let status = |group: GroupProgress| {
                let deadline = last_deadline.min(Instant::now() + READ_BUDGET);
                let lags = self.group_lags(&group, &ends, deadline, &permissions, &|_| {});
                let status = group.diagnose(&lags, &catalog).with_lags(&lags, &catalog);
                let diagnosis = if dropping.contains(&group.id) { Diagnosis::Dropping } else { status.diagnosis };
                (group.id, GroupStatus { diagnosis, ..status })
            };
            groups.into_iter().map(status).collect()
        };
        blocking(diagnose).await.ok()
    }

    /// Whether it is a share group that has dropped records, and would drop the next one too.
    pub async fn is_dropping(
        &self,
        group: &GroupProgress,
        permissions: &Permissions,
        config: &Config,
    ) -> Result<bool, Refusal> {
        if group.group_type != GroupType::Share {
            return Ok(false);
        }
        match self.share_details(group.id.clone()).await {
            // The group has been deleted meanwhile, or has changed its type.
            Err(Refusal::GroupIdNotFound) => Ok(false),
            details => Ok(details?.is_dropping(&self.catalog(), permissions, config)),
        }
    }

    /// Returns `None` if the topic deletes no record for its age.
    pub fn retention_ms(&self, topic: &Arc<Topic>) -> Option<i64> {
        let settings = self.settings_of(topic);
        settings.retention_ms.filter(|_| settings.cleanup.deletes())
    }

    pub(super) fn served_ends(&self, part: PartitionId) -> Option<LogEnds> {
        LogEnds::served(&self.router().partitions.slot(part)?.shared)
    }

    /// This function blocks on disk reads. `on_unopened` is told the partitions whose records it could not count yet.
    pub fn group_lags(
        &self,
        group: &GroupProgress,
        ends: &SortedMap<PartitionId, LogEnds>,
        deadline: Instant,
        permissions: &Permissions,
        on_unopened: &dyn Fn(PartitionId),
    ) -> PartitionLags {
        let catalog = self.catalog();
        let wall_ms = self.clock().now().wall_ms;
        let reads = |part| {
            catalog
                .part(part)
                .is_some_and(|(topic, _)| permissions.allows(Operation::Read, ResourceType::Topic, topic.name.as_str()))
        };
        let lag = |part: PartitionId| {
            let Some(mut ends) = ends.get(&part).cloned() else { return PartitionLag::default() };
            let seen = group.offsets.get(&part);
            let slot = self.router().partitions.slot(part);
            let from = first_unread(&ends, seen);
            if from < ends.last_stable {
                match self.search_tail(part, deadline) {
                    Some(tail) => ends.tail = Some(tail),
                    None if ends.tail.is_none() => on_unopened(part),
                    None => {}
                }
            }
            let is_held_long = slot.is_some_and(|slot| slot.shared.published().is_held_long(wall_ms));
            let mut left_records = None;
            let lag = lag_with_age(group.group_type, &ends, seen, is_held_long, wall_ms, &mut |unread| {
                let mut next = NextRecordSearch::at(unread.start);
                match (Instant::now() < deadline && reads(part)).then(|| self.reader().readable_now(part)) {
                    Some(Some(Ok(log))) => {
                        self.search_next(&log, &mut next, unread.end, Instant::now() + SEARCH_BUDGET);
                        // Records above a share group's start offset may be done, so they cannot be counted.
                        let is_countable = group.group_type != GroupType::Share;
                        left_records = is_countable.then(|| self.count_records(&log, unread)).flatten();
                    }
                    Some(None) => on_unopened(part),
                    Some(Some(Err(_))) | None => {}
                }
                next
            });
            let retention_ms = catalog.part(part).and_then(|(topic, _)| self.retention_ms(topic));
            PartitionLag { left_records: left_records.or(lag.left_records), retention_ms, ..lag }
        };
        group.parts_read(&catalog).into_iter().map(|part| (part, lag(part))).collect()
    }

    /// Returns the offsets at the end of a partition that hold no committed record, or `None` if it is not open. This
    /// function blocks on disk reads.
    pub fn search_tail(&self, part: PartitionId, deadline: Instant) -> Option<Range<Offset>> {
        let log = self.reader().readable_now(part)?.ok()?;
        if let Err(refusal) = self.reader().search_tail(&log, deadline) {
            // The read has reported any damage, and the offsets that it could not check count as lag.
            tracing::debug!(%refusal, part = part.0, "cannot search the end of a partition for its last record");
        }
        Some(log.tail().offsets)
    }

    /// Goes on with the search for the first committed record. This function blocks on disk reads.
    pub fn search_next(&self, log: &ReadableLog, next: &mut NextRecordSearch, end: Offset, deadline: Instant) {
        if let Err(refusal) = self.reader().search_next(log, next, end, deadline) {
            // The read has reported any damage, and the age stays unknown.
            tracing::debug!(%refusal, part = log.part().0, "cannot find the next record of a group");
        }
    }

    /// Counts the committed records from the headers of their batches. Returns `None` if they are too many or unreadable.
    pub(super) fn count_records(&self, log: &ReadableLog, offsets: Range<Offset>) -> Option<u64> {
        if log.unused().used_in(offsets.clone()) > COUNTED_LAG.into() {
            return None;
        }
        let heads = self.reader().batch_heads(log, &offsets, COUNTED_LAG.into()).ok()?;
        let aborted = self.reader().aborted_in(log, &offsets).ok()?;
        let committed = heads.iter().filter(|head| !head.is_among(&aborted));
        Some(committed.map(|head| head.records_in(&offsets).unsigned_abs()).sum())
    }
}

/// Returns a group's lag in one partition. If there is any, `search` is asked for the first committed record among the unread offsets.
pub fn lag_with_age(
    group_type: GroupType,
    ends: &LogEnds,
    seen: Option<&VisibleOffset>,
    is_held_long: bool,
    wall_ms: i64,
    search: &mut dyn FnMut(Range<Offset>) -> NextRecordSearch,
) -> PartitionLag {
    let lag = lag_in(ends, seen, is_held_long);
    if lag.lag_stable == Some(0) {
        return lag;
    }
    let end = if group_type == GroupType::Share { ends.high_watermark } else { ends.last_stable };
    let next = search(first_unread(ends, seen)..end);
    PartitionLag { left_records: next.is_absent(end).then_some(0), next_age_ms: next.age_ms(wall_ms), ..lag }
}

fn first_unread(ends: &LogEnds, seen: Option<&VisibleOffset>) -> Offset {
    seen.map_or(ends.log_start, |commit| commit.offset.max(ends.log_start))
}

/// Returns what the offsets alone say about a group's lag in one partition.
fn lag_in(ends: &LogEnds, seen: Option<&VisibleOffset>, is_held_long: bool) -> PartitionLag {
    let offsets = seen.map_or_else(|| behind(ends, ends.log_start), |seen| lag_of(ends, seen));
    let deleted = seen.map_or(ends.log_start, |commit| commit.offset)..ends.log_start;
    // A group that has committed beyond the last stable offset reads uncommitted, and waits for no transaction.
    let is_beyond = seen.is_some_and(|commit| commit.offset > ends.last_stable);
    let has_none_deleted = deleted.is_empty() || ends.has_no_record(deleted.clone());
    PartitionLag {
        lag_stable: Some(offsets.to_stable),
        lag_high_watermark: Some(offsets.to_high_watermark),
        left_records: (offsets.to_stable == 0).then_some(0),
        next_age_ms: None,
        is_held: is_held_long && !is_beyond,
        deleted_offsets: if has_none_deleted { 0 } else { ends.unused.used_in(deleted) },
        passed_end: seen
            .filter(|commit| ends.unused.used_in(ends.high_watermark..commit.offset) > 0)
            .map(|_| ends.high_watermark),
        retention_ms: None,
    }
}

/// No transaction holds back a share group that reads uncommitted records, so its two lags are the same.
pub fn lag_of(ends: &LogEnds, seen: &VisibleOffset) -> GroupLag {
    let Some(progress) = &seen.share else { return behind(ends, seen.offset) };
    let readable = if progress.isolation == Isolation::ReadCommitted { ends.last_stable } else { ends.high_watermark };
    let [to_stable, to_high_watermark] =
        [readable, ends.high_watermark].map(|end| progress.lag(ends.log_start, end, &ends.unused).unsigned_abs());
    GroupLag { to_stable, to_high_watermark }
}

/// Markers and aborted records count only while a committed record is left to read.
pub fn behind(ends: &LogEnds, offset: Offset) -> GroupLag {
    let mut from = offset.max(ends.log_start);
    if ends.has_no_record(from..ends.last_stable) {
        from = from.max(ends.last_stable);
    }
    let to = |end: Offset| ends.unused.used_in(from..end).unsigned_abs();
    GroupLag { to_stable: to(ends.last_stable), to_high_watermark: to(ends.high_watermark) }
}
