//! Finds the offsets of partitions that have not been used since startup, without opening them.

use std::ops::Range;
use std::sync::Arc;

use oncelog_engine::log::restore_gaps::{RestoreGaps, UnusedOffsets};
use oncelog_engine::{Offset, PartitionId, SortedMap};
use oncelog_store::log::{end_of, restore_gaps_of};

use crate::broker::Broker;
use crate::owners::partition::published::{Availability, PartitionView, SharedPartition};
use crate::scheduler::router::Router;

/// Where a partition begins and ends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogEnds {
    pub log_start: Offset,
    pub last_stable: Offset,
    pub high_watermark: Offset,
    pub unused: UnusedOffsets,
    /// Offsets that are known to hold no committed record. It is `None` if the partition must be opened to find some.
    pub tail: Option<Range<Offset>>,
}

impl LogEnds {
    /// Returns the offsets of a partition, if it is open.
    pub fn served(shared: &SharedPartition) -> Option<Self> {
        let PartitionView { availability, log_start, last_stable, high_watermark, .. } = shared.published();
        (availability == Availability::Open).then(|| Self {
            log_start,
            last_stable,
            high_watermark,
            unused: shared.unused(),
            tail: Some(shared.tail.lock().offsets.clone()),
        })
    }

    fn closed(log_start: Offset, end: Offset, gaps: &RestoreGaps, may_have_markers: bool) -> Self {
        let end = gaps.visible_end(end, log_start);
        let tail = (!may_have_markers).then_some(end..end);
        Self { log_start, last_stable: end, high_watermark: end, unused: gaps.unused(), tail }
    }

    /// Whether these offsets are known to hold nothing but markers and aborted records.
    pub fn has_no_record(&self, offsets: Range<Offset>) -> bool {
        self.tail.as_ref().is_some_and(|tail| tail.start <= offsets.start && offsets.end <= tail.end)
    }

    /// The number of offsets that the log has used.
    pub fn offsets(&self) -> i64 {
        self.unused.used_in(self.log_start..self.high_watermark)
    }
}

impl Broker {
    /// Derives the offsets of unopened partitions from file names and sizes, and omits those that need recovery first.
    /// It also omits those with a transaction that startup could not open. A damaged partition reports its last known
    /// end.
    pub async fn closed_ends(&self, parts: Vec<PartitionId>) -> SortedMap<PartitionId, LogEnds> {
        let router = Arc::clone(self.router());
        let scan = move || -> SortedMap<PartitionId, LogEnds> {
            parts.into_iter().filter_map(|part| Some((part, closed_end(&router, part)?))).collect()
        };
        crate::waiting::futures::blocking(scan).await.unwrap_or_else(|error| {
            tracing::error!(%error, "the scan of partition end offsets failed");
            SortedMap::new()
        })
    }
}

fn closed_end(router: &Router, part: PartitionId) -> Option<LogEnds> {
    let slot = router.partitions.slot(part)?;
    let view = slot.shared.published();
    if view.availability == Availability::Damaged {
        let row = router.partitions.damaged_row(&slot)?;
        let end = row.point.map_or(0, |point| point.synced_offset).max(view.high_watermark);
        let gaps = slot.shared.reader().map(|reader| reader.restore_gaps()).unwrap_or_default();
        return Some(LogEnds::closed(row.log_start, end, &gaps, false));
    }
    let source = router.partitions.unopened(&slot).filter(|_| view.oldest_open.is_none())?;
    let end = end_of(&*source.disk, &source.dir, source.row.point);
    match end.and_then(|end| Ok((end, restore_gaps_of(&*source.disk, &source.dir)?))) {
        Ok((end, gaps)) => end.map(|end| LogEnds::closed(source.row.log_start, end, &gaps, source.row.transactional)),
        Err(error) => {
            // Any damage is reported when the partition is opened.
            tracing::debug!(%error, part = part.0, "cannot find the end offset of a partition");
            None
        }
    }
}
