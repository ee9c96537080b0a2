//! Where partitions end that nobody has used since the start. Looked at past the owners: none is opened for it.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::engine::{Offset, PartitionId};
use crate::runtime::broker::Broker;
use crate::runtime::partition::published::{Availability, Published};
use crate::runtime::router::Router;
use crate::store::log::end_of;

/// Where a partition begins and ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogEnds {
    /// First offset.
    pub log_start: Offset,
    /// End of what read_committed readers may have.
    pub last_stable: Offset,
    /// End of what all others may have.
    pub high_watermark: Offset,
}

impl LogEnds {
    /// As a partition that is served shows it.
    #[must_use]
    pub fn served(view: &Published) -> Option<Self> {
        let Published { log_start, last_stable, high_watermark, .. } = *view;
        (view.availability == Availability::Open).then_some(Self { log_start, last_stable, high_watermark })
    }

    fn closed(log_start: Offset, end: Offset) -> Self {
        Self { log_start, last_stable: end, high_watermark: end }
    }
}

impl Broker {
    /// The ends of partitions that are not served, by names and sizes of their files; those are left out that have to be
    /// opened for it. A start opens all that may hold an open transaction, so the others have none. Of a damaged partition
    /// it is the end that it is known to have had.
    pub async fn closed_ends(&self, parts: Vec<PartitionId>) -> BTreeMap<PartitionId, LogEnds> {
        let router = Arc::clone(self.router());
        let look = move || -> BTreeMap<PartitionId, LogEnds> {
            parts.into_iter().filter_map(|part| Some((part, closed_end(&router, part)?))).collect()
        };
        tokio::task::spawn_blocking(look).await.unwrap_or_else(|error| {
            tracing::error!(%error, "the look at the ends of partitions was given up");
            BTreeMap::new()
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
    let source = router.partitions.unopened(&slot)?;
    match end_of(&*source.disk, &source.dir, source.row.point) {
        Ok(end) => end.map(|end| LogEnds::closed(source.row.log_start, end)),
        Err(error) => {
            // Whoever opens it says whether it is damaged.
            tracing::debug!(%error, part = part.0, "where a partition ends is not known");
            None
        }
    }
}
