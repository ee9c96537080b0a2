//! Measures the disk use of partitions, without opening them or involving their owners.

use std::sync::Arc;

use oncelog_engine::{PartitionId, Refusal};
use oncelog_store::StoreError;
use oncelog_store::log::bytes_of;

use crate::broker::Broker;
use crate::scheduler::router::Router;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskUse {
    /// The total and the usable bytes of the disk, if the system reports them.
    pub disk: Option<(u64, u64)>,
    /// The bytes of batches in each partition. Deleted and unreadable partitions are omitted.
    pub parts: Vec<(PartitionId, u64)>,
}

impl Broker {
    pub async fn disk_use(&self, parts: Vec<PartitionId>) -> Result<DiskUse, Refusal> {
        let router = Arc::clone(self.router());
        let permit = Arc::clone(&self.reader.reads().sizes).acquire_owned().await;
        let scan = move || {
            let sizes: Vec<(PartitionId, Result<u64, StoreError>)> =
                parts.into_iter().filter_map(|part| Some((part, size_of(&router, part)?))).collect();
            let disk = router.partitions.space().disk_bytes();
            drop(permit);
            (disk, sizes)
        };
        let Ok((disk, sizes)) = crate::waiting::futures::blocking(scan).await else {
            tracing::error!("the scan of partition sizes failed");
            return Err(Refusal::KafkaStorageError);
        };
        if let Err(error) = &disk {
            tracing::warn!(%error, "the size of the disk is not known");
        }
        let mut known = Vec::with_capacity(sizes.len());
        for (part, size) in sizes {
            match size {
                Ok(bytes) => known.push((part, bytes)),
                // Any damage is reported when the partition is opened.
                Err(error) => tracing::warn!(%error, ?part, "the size of a partition is not known"),
            }
        }
        Ok(DiskUse { disk: disk.ok(), parts: known })
    }
}

/// Returns `None` for a deleted partition.
fn size_of(router: &Router, part: PartitionId) -> Option<Result<u64, StoreError>> {
    let slot = router.partitions.slot(part)?;
    if let Some(reader) = slot.shared.reader() {
        return Some(Ok(reader.bytes()));
    }
    match router.partitions.unopened(&slot) {
        Some(source) => match (bytes_of(&*source.disk, &source.dir), slot.shared.reader()) {
            // The partition was opened meanwhile, which may have removed files during the scan.
            (Err(_), Some(reader)) => Some(Ok(reader.bytes())),
            (size, _) => Some(size),
        },
        // The partition was opened just now, or is unreadable.
        None => Some(Ok(slot.shared.reader().map_or(0, |reader| reader.bytes()))),
    }
}
