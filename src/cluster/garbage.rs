//! Chooses the checkpoints to retain, and deletes the objects that none of them needs.
//!
//! An object is garbage if it is below the oldest checkpoint's floor, and neither that checkpoint nor a root names it. No
//! retained or later state can name it then, so even a deposed leader may finish a collection.
//!
//! A rescue beyond the newest checkpoint is such a later state, and the others are garbage. So are all signs but the last.

use oncelog_engine::SortedSet;
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_store::StoreError;

use super::checkpoint::Finished;
use super::format::{ObjectName, Retained};
use super::tails::{Reaches, TailName};
use super::writer::Writer;

/// All checkpoints of this last period are retained, and the first of each earlier one within the history.
const PERIOD_MS: i64 = 600_000;
/// The time between two checkpoints counts as no more than this, or half of the history. Otherwise a weekend without
/// brokers, or one jump of the clock, would end the whole history. A running cluster takes a checkpoint at least hourly.
const LONGEST_STEP_MS: i64 = 7_200_000;
/// At most this many checkpoints are retained for their tails, each of which can be as large as the journal.
pub(super) const MAX_TAILS: usize = 200;
/// A history with which no checkpoint is dropped.
pub(super) const KEEP_ALL: i64 = i64::MAX;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Collected {
    pub deleted_objects: usize,
    /// The size of the objects that are left.
    pub stored_bytes: u64,
}

/// Thins out a list that ends with the newest checkpoint. The newest two stay, and a root until all before it have left.
/// The state that a restore has replaced stays for the whole history, and so does that before a deletion.
pub(super) fn retain(list: &mut Vec<Retained>, history_ms: i64, tails: &Reaches) {
    if history_ms == KEEP_ALL {
        return;
    }
    let mut ages_ms = vec![0; list.len()];
    let mut age_ms = 0_i64;
    let longest_ms = (history_ms / 2).clamp(1, LONGEST_STEP_MS);
    for (own_ms, (checkpoint, next)) in ages_ms.iter_mut().zip(list.iter().zip(list.iter().skip(1))).rev() {
        age_ms = age_ms.saturating_add(next.wall_ms.saturating_sub(checkpoint.wall_ms).clamp(0, longest_ms));
        *own_ms = age_ms;
    }
    let has_young_tail = |(checkpoint, age_ms): &(&Retained, &i64)| {
        let length_ms = |reach: &i64| reach.saturating_sub(checkpoint.wall_ms).clamp(0, longest_ms);
        tails.get(&checkpoint.at.number).is_some_and(|reach| **age_ms - length_ms(reach) <= history_ms)
    };
    let young = list.iter().zip(&ages_ms).rev().filter(has_young_tail);
    let bases: SortedSet<i64> = young.take(MAX_TAILS).map(|(checkpoint, _)| checkpoint.at.number).collect();
    let mut kept = Vec::new();
    let mut last_period = None;
    for (index, (checkpoint, age_ms)) in list.iter().zip(ages_ms).enumerate() {
        let period = checkpoint.wall_ms.div_euclid(PERIOD_MS);
        let is_among_newest_two = index + 2 >= list.len();
        let is_in_last_period = age_ms <= PERIOD_MS;
        let is_first_of_period = last_period != Some(period);
        let is_replaced_by_restore = list.get(index + 1).is_some_and(|next| next.is_root);
        let is_history = age_ms <= history_ms && (is_in_last_period || is_first_of_period || is_replaced_by_restore);
        let is_base_of_tail = bases.contains(&checkpoint.at.number) && !is_in(Bug::BaseOfTailThinnedOut);
        let is_root_after_kept = checkpoint.is_root && !kept.is_empty();
        if is_among_newest_two || is_history || is_base_of_tail || is_root_after_kept {
            kept.push(*checkpoint);
            last_period = Some(period);
        }
    }
    *list = kept;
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
        if !manifests.contains(&self.at) && !is_in(Bug::BucketTakenOnTrust) {
            return Err(StoreError::Busy(format!("the bucket does not list checkpoint {}", self.at.number)));
        }
        let is_dropped = |number: i64| number < self.at.number && !retained.contains(&number);
        manifests.retain(|at| is_dropped(at.number));
        let mut rescues = bucket.rescues()?;
        rescues.retain(|at| at.number <= self.at.number || is_in(Bug::LatestRescueCollected));
        // The manifests go first, so that every one that is there has its objects.
        bucket.delete_manifests(&manifests)?;
        let (old_tails, tails): (Vec<_>, Vec<_>) =
            bucket.tails()?.into_iter().partition(|(name, _)| is_dropped(name.base));
        bucket.delete_tails(&old_tails.iter().map(|(name, _)| *name).collect::<Vec<TailName>>())?;
        bucket.delete_rescues(&rescues)?;
        let mut signs = bucket.signs()?;
        signs.pop();
        bucket.delete_signs(&signs)?;
        let is_garbage = |(name, _): &(ObjectName, u64)| {
            (*name < oldest.floor || is_in(Bug::CollectedAboveFloor)) && !named.contains(name)
        };
        let (garbage, kept): (Vec<_>, Vec<_>) = bucket.data()?.into_iter().partition(is_garbage);
        bucket.delete_data(&garbage.iter().map(|(name, _)| *name).collect::<Vec<ObjectName>>())?;
        let stored_bytes = kept.iter().map(|(_, bytes)| bytes).chain(tails.iter().map(|(_, bytes)| bytes)).sum();
        Ok(Collected { deleted_objects: garbage.len() + old_tails.len(), stored_bytes })
    }
}
