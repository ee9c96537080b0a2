//! Chooses the checkpoints to retain, and deletes the objects that none of them needs.
//!
//! An object is garbage if it is below the oldest checkpoint's floor, and neither that checkpoint nor a root names it. No
//! retained or later state can name it then, so even a deposed leader may finish a collection.

use super::checkpoint::Finished;
use super::format::{ObjectName, Retained};
use super::writer::Writer;
use crate::engine::SortedSet;
use crate::known_bugs::{Bug, is_in};
use crate::store::StoreError;

/// All checkpoints of this last period are retained, and the first of each earlier one within the history.
const PERIOD_MS: i64 = 600_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Collected {
    pub deleted_objects: usize,
    /// The size of the objects that are left.
    pub stored_bytes: u64,
}

/// Thins out a list that ends with the newest checkpoint. The newest two stay, and a root until all before it have left.
pub(super) fn retain(list: &mut Vec<Retained>, history_ms: i64) {
    let (Some(newest), mut remaining, mut last_period) = (list.last().copied(), list.len(), None) else { return };
    list.retain(|checkpoint| {
        let (age_ms, period) =
            (newest.wall_ms.saturating_sub(checkpoint.wall_ms), checkpoint.wall_ms.div_euclid(PERIOD_MS));
        let is_history = age_ms <= history_ms && (age_ms <= PERIOD_MS || last_period != Some(period));
        let stays = remaining <= 2 || is_history || checkpoint.is_root && last_period.is_some();
        remaining -= 1;
        last_period = if stays { Some(period) } else { last_period };
        stays
    });
}

impl Finished {
    /// Deletes what this checkpoint's list no longer needs. If a manifest cannot be read, nothing is deleted.
    pub fn collect_garbage(&self, writer: &Writer) -> Result<Collected, StoreError> {
        let (bucket, Some(oldest)) = (&writer.mirror.bucket, self.checkpoints.first()) else {
            return Ok(Collected::default());
        };
        let mut named: SortedSet<ObjectName> = SortedSet::new();
        let is_source = |it: &&Retained| it.at == oldest.at || it.is_root && !is_in(Bug::RootsCollected);
        for checkpoint in self.checkpoints.iter().filter(is_source) {
            named.extend(bucket.manifest(checkpoint.at)?.objects());
        }
        let retained: SortedSet<i64> = self.checkpoints.iter().map(|checkpoint| checkpoint.at.number).collect();
        let mut manifests = bucket.manifests()?;
        manifests.retain(|at| at.number < self.at.number && !retained.contains(&at.number));
        // The manifests go first, so that every one that is there has its objects.
        bucket.delete_manifests(&manifests)?;
        let is_garbage = |(name, _): &(ObjectName, u64)| {
            (*name < oldest.floor || is_in(Bug::CollectedAboveFloor)) && !named.contains(name)
        };
        let (garbage, kept): (Vec<_>, Vec<_>) = bucket.data()?.into_iter().partition(is_garbage);
        bucket.delete_data(&garbage.iter().map(|(name, _)| *name).collect::<Vec<ObjectName>>())?;
        Ok(Collected { deleted_objects: garbage.len(), stored_bytes: kept.iter().map(|(_, bytes)| bytes).sum() })
    }
}
