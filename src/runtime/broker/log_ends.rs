//! Finds the offsets of partitions that have not been used since startup, without opening them.

use std::sync::Arc;

use oncelog_engine::{Offset, PartitionId, SortedMap};
use oncelog_store::log::end_of;

use crate::broker::Broker;
use crate::owners::partition::published::{Availability, Published};
use crate::scheduler::router::Router;

/// Where a partition begins and ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogEnds {
    pub log_start: Offset,
    pub last_stable: Offset,
    pub high_watermark: Offset,
}

impl LogEnds {
    /// Returns the offsets of a view, if its partition is open.
    pub fn served(view: &Published) -> Option<Self> {
        let Published { log_start, last_stable, high_watermark, .. } = *view;
        (view.availability == Availability::Open).then_some(Self { log_start, last_stable, high_watermark })
    }

    fn closed(log_start: Offset, end: Offset) -> Self {
        Self { log_start, last_stable: end, high_watermark: end }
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
        return Some(LogEnds::closed(row.log_start, end));
    }
    let source = router.partitions.unopened(&slot).filter(|_| view.oldest_open.is_none())?;
    match end_of(&*source.disk, &source.dir, source.row.point) {
        Ok(end) => end.map(|end| LogEnds::closed(source.row.log_start, end)),
        Err(error) => {
            // Any damage is reported when the partition is opened.
            tracing::debug!(%error, part = part.0, "cannot find the end offset of a partition");
            None
        }
    }
}
