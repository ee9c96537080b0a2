//! Records which partitions are damaged or cannot be read, for the readiness check and the metrics.

use super::Partitions;
use crate::engine::{Offset, PartitionId};
use crate::runtime::partition::lifecycle::Lifecycle;
use crate::runtime::partition::published::{Availability, SharedPartition};
use crate::store::error::is_failed_read;
use crate::store::log::{LogRead, ReadMode};

impl Partitions {
    /// Records a read error, and returns whether it is the partition's first damage. The record lasts until the topic
    /// is deleted or the broker restarts.
    pub fn record_unreadable(&self, part: PartitionId, why: &str) -> bool {
        let mut damages = self.damages.lock();
        let replaces = self.failed_reads.lock().remove(&part).is_some();
        let is_new = (replaces || !damages.contains_key(&part)) && self.slot(part).is_some();
        if is_new {
            damages.insert(part, why.to_owned());
        }
        is_new
    }

    /// Like [`record_unreadable`](Self::record_unreadable), for a read at offset `from`. If the device refused it, the
    /// record lasts only until [`retry_failed_reads`](Self::retry_failed_reads) succeeds there.
    pub fn record_unreadable_at(&self, part: PartitionId, from: Offset, why: &str) -> bool {
        if !is_failed_read(why) {
            return self.record_unreadable(part, why);
        }
        let mut damages = self.damages.lock();
        let is_new = !damages.contains_key(&part) && self.slot(part).is_some();
        if is_new {
            damages.insert(part, why.to_owned());
            self.failed_reads.lock().insert(part, from);
        }
        is_new
    }

    /// Repeats the reads that the device refused, so that an error which has passed does not leave the broker unready.
    pub fn retry_failed_reads(&self) {
        let failed = self.failed_reads.lock().clone();
        for (part, from) in failed {
            if self.slot(part).is_some_and(|slot| !is_readable_at(&slot.shared, from)) {
                continue;
            }
            let mut damages = self.damages.lock();
            if self.failed_reads.lock().remove(&part).is_some() && damages.remove(&part).is_some() {
                tracing::info!(part = part.0, from, "a read that failed succeeds again");
            }
        }
    }

    /// Returns the number of partitions that are partly or wholly unreadable.
    pub fn damaged(&self) -> usize {
        self.damages.lock().len()
    }

    pub fn damaged_parts(&self) -> Vec<PartitionId> {
        self.damages.lock().keys().copied().collect()
    }

    /// Describes the damage of each partition, for the readiness check.
    pub fn damages(&self) -> Vec<String> {
        self.damages.lock().values().cloned().collect()
    }

    /// Updates `damages` after a turn. The caller still holds the partition's lock.
    pub(super) fn record_damage(&self, lifecycle: &Lifecycle, was_damaged: bool) {
        match lifecycle.why_damaged() {
            Some(why) if !was_damaged => {
                self.failed_reads.lock().remove(&lifecycle.part());
                self.damages.lock().insert(lifecycle.part(), why.to_owned());
            }
            None if was_damaged => {
                self.damages.lock().remove(&lifecycle.part());
            }
            Some(_) | None => {}
        }
    }
}

/// Whether a consumer would get the batch at `from`, or at the log start if that has passed it.
fn is_readable_at(shared: &SharedPartition, from: Offset) -> bool {
    let (Some(reader), view) = (shared.reader(), shared.published()) else { return false };
    let (from, limit, mode) = (from.max(view.log_start), view.high_watermark, ReadMode::Block);
    let read = LogRead { from, limit, max_bytes: 1 << 20, at_least_one: true, memory_bytes: 1 << 20, mode };
    view.availability == Availability::Open && reader.read(&read).is_ok() && reader.aborted(from, limit, mode).is_ok()
}
