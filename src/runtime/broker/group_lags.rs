//! Measures how far a group is behind in each partition, which its diagnosis needs.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use oncelog_engine::access::{Operation, Permissions, ResourceType};
use oncelog_engine::coordinator::OffsetKey;
use oncelog_engine::coordinator::diagnosis::{GroupStatus, Lag, Lags};
use oncelog_engine::coordinator::offsets::{GroupProgress, VisibleOffset};
use oncelog_engine::fetch::Isolation;
use oncelog_engine::group::GroupType;
use oncelog_engine::{GroupId, Offset, PartitionId, Refusal, SortedMap, SortedSet};
use oncelog_metrics::GroupLag;

use super::log_ends::LogEnds;
use super::{Broker, expect_reply};
use crate::messages::{Reply, StateQuery};
use crate::owners::partition::readable::Readable;
use crate::waiting::futures::blocking;

/// Within this many offsets of the last stable offset, lag is counted in records.
const COUNTED_LAG: u16 = 1_000;
/// How long a request reads batch headers. After that, lag is given in offsets only.
pub const READ_BUDGET: Duration = Duration::from_millis(500);

impl Broker {
    pub async fn held_offsets(&self) -> Result<SortedSet<OffsetKey>, Refusal> {
        expect_reply!(Reply::OffsetKeys, self.query(StateQuery::HeldOffsets).await?)
    }

    /// Diagnoses a group without opening a partition. Returns `None` if it does not exist, or the broker is stopping.
    pub async fn group_status(self: Arc<Self>, id: GroupId, permissions: Permissions) -> Option<GroupStatus> {
        let mut group = self.group_progress(vec![id]).await.ok()?.pop()?;
        let catalog = self.catalog();
        group.redact(&permissions, &catalog);
        let mut ends = SortedMap::new();
        let mut unopened = Vec::new();
        for part in group.parts_read(&catalog) {
            match self.served_ends(part) {
                Some(served) => drop(ends.insert(part, served)),
                None => unopened.push(part),
            }
        }
        ends.extend(self.closed_ends(unopened).await);
        let diagnose = move || {
            let lags = self.group_lags(&group, &ends, Instant::now() + READ_BUDGET, &permissions, &|_| {});
            group.diagnose(&lags, &catalog)
        };
        blocking(diagnose).await.ok()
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
    ) -> Lags {
        let catalog = self.catalog();
        let wall_ms = self.clock().now().wall_ms;
        let reads = |part| {
            catalog
                .part(part)
                .is_some_and(|(topic, _)| permissions.allows(Operation::Read, ResourceType::Topic, topic.name.as_str()))
        };
        let lag = |part: PartitionId| {
            let Some(mut ends) = ends.get(&part).cloned() else { return Lag::default() };
            let seen = group.offsets.get(&part);
            let slot = self.router().partitions.slot(part);
            let committed = seen.map_or(ends.log_start, |commit| commit.offset);
            let from = committed.max(ends.log_start);
            if from < ends.last_stable {
                match self.search_tail(part, deadline) {
                    Some(tail) => ends.tail = Some(tail),
                    None if ends.tail.is_none() => on_unopened(part),
                    None => {}
                }
            }
            let offsets = seen.map_or_else(|| behind(&ends, from), |seen| lag_of(&ends, seen));
            let deleted = committed..ends.log_start;
            // A group that has committed beyond the last stable offset reads uncommitted, and waits for no transaction.
            let is_beyond = seen.is_some_and(|commit| commit.offset > ends.last_stable);
            let lag = Lag {
                lag_stable: Some(offsets.to_stable),
                lag_high_watermark: Some(offsets.to_high_watermark),
                is_held: !is_beyond && slot.is_some_and(|slot| slot.shared.published().is_held_long(wall_ms)),
                deleted_offsets: if ends.has_no_record(deleted.clone()) { 0 } else { ends.unused.used_in(deleted) },
                ..Lag::default()
            };
            if offsets.to_stable == 0 {
                return Lag { left_records: Some(0), ..lag };
            }
            if Instant::now() >= deadline || !reads(part) {
                return lag;
            }
            match self.reader().readable_now(part) {
                // Records above a start offset may be done, so only the age of the first one is of use.
                Some(Ok(log)) if group.group_type == GroupType::Share => {
                    Lag { left_records: None, ..self.with_records(lag, &log, from..ends.high_watermark).unwrap_or(lag) }
                }
                Some(Ok(log)) => self.with_records(lag, &log, from..ends.last_stable).unwrap_or(lag),
                Some(Err(_)) => lag,
                None => {
                    on_unopened(part);
                    lag
                }
            }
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

    /// Adds the record count and age from the unread batches' headers. Returns `None` while the partition is
    /// unreadable.
    pub(super) fn with_records(&self, lag: Lag, log: &Readable, unread: Range<Offset>) -> Option<Lag> {
        let is_near = log.unused().used_in(unread.clone()) <= COUNTED_LAG.into();
        // For a large lag only the age of the next record is needed, and a few markers may precede that record.
        let mut heads = self.reader().batch_heads(log, &unread, if is_near { COUNTED_LAG.into() } else { 32 }).ok()?;
        let last = heads.last()?.header;
        let aborted = self.reader().aborted_in(log, &(unread.start..last.next_offset())).ok()?;
        heads.retain(|head| !head.header.is_control() && !head.is_among(&aborted));
        let next = heads.first().map(|head| head.header).or((!is_near).then_some(last));
        Some(Lag {
            left_records: is_near.then(|| heads.iter().map(|head| head.records_in(&unread).unsigned_abs()).sum()),
            next_age_ms: next
                .filter(|next| next.max_timestamp >= 0)
                .map(|next| self.clock().now().wall_ms - next.max_timestamp),
            ..lag
        })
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
