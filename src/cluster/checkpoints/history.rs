//! Chooses the checkpoints to retain.

use oncelog_engine::SortedSet;
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_store::StoreError;

use crate::checkpoints::tails::Reaches;
use crate::journal::format::RetainedCheckpoint;
use crate::restore::LEAP;
use crate::services::backend::FramePosition;
use crate::services::bucket::Bucket;

/// All checkpoints of this last period are retained, and the first of each earlier one within the history.
const PERIOD_MS: i64 = 600_000;
/// The time between two checkpoints counts as no more than this, or half of the history. Otherwise a weekend without
/// brokers, or one jump of the clock, would end the whole history. A running cluster takes a checkpoint at least hourly.
const LONGEST_STEP_MS: i64 = 7_200_000;
/// At most this many checkpoints are retained for their tails, each of which can be as large as the journal.
pub(crate) const MAX_TAILS: usize = 200;
/// A history with which no checkpoint is dropped.
pub(crate) const KEEP_ALL: i64 = i64::MAX;

/// How far the history's clock moves between two times that have no checkpoint between them.
fn step_ms(from_wall_ms: i64, to_wall_ms: i64, history_ms: i64) -> i64 {
    to_wall_ms.saturating_sub(from_wall_ms).clamp(0, (history_ms / 2).clamp(1, LONGEST_STEP_MS))
}

/// The time from the first to the last checkpoint of a list, on the history's clock.
pub(crate) fn age_of_oldest(list: &[RetainedCheckpoint], history_ms: i64) -> i64 {
    list.iter().zip(list.iter().skip(1)).map(|(one, next)| step_ms(one.wall_ms, next.wall_ms, history_ms)).sum()
}

/// The time from `wall_ms`, or from a later restore, to the last checkpoint of a list. It is on the history's clock as far as the
/// list goes back.
pub(crate) fn time_since(wall_ms: i64, mut list: &[RetainedCheckpoint], history_ms: i64) -> i64 {
    let mut passed_ms = 0;
    while let Some(last) = list.split_off_last().filter(|last| last.wall_ms > wall_ms && !last.is_root) {
        passed_ms += match list.last() {
            Some(before) => step_ms(before.wall_ms.max(wall_ms), last.wall_ms, history_ms),
            None => last.wall_ms - wall_ms,
        };
    }
    passed_ms
}

/// Thins out a list that ends with the newest checkpoint. The newest two stay, and a root until all before it have left.
/// The state that a restore has replaced stays for the whole history, and so does that before a deletion.
pub(crate) fn retain(list: &mut Vec<RetainedCheckpoint>, history_ms: i64, tails: &Reaches) {
    if history_ms == KEEP_ALL {
        return;
    }
    let mut ages_ms = vec![0; list.len()];
    let mut age_ms = 0_i64;
    for (own_ms, (checkpoint, next)) in ages_ms.iter_mut().zip(list.iter().zip(list.iter().skip(1))).rev() {
        age_ms = age_ms.saturating_add(step_ms(checkpoint.wall_ms, next.wall_ms, history_ms));
        *own_ms = age_ms;
    }
    let has_young_tail = |(checkpoint, age_ms): &(&RetainedCheckpoint, &i64)| {
        let length_ms = |reach: &i64| step_ms(checkpoint.wall_ms, *reach, history_ms);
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

/// Reads the list that ends with `last` from its manifest. If that is damaged, the one before has the others. A damaged
/// checkpoint stays in the list, because it may be a root.
pub(crate) fn read_history(
    bucket: &Bucket,
    last: RetainedCheckpoint,
    manifests: &[FramePosition],
) -> Result<Vec<RetainedCheckpoint>, StoreError> {
    let before = manifests.iter().rfind(|at| at.number < last.at.number);
    let mut unreadable = None;
    for at in [last.at].iter().chain(before) {
        match bucket.manifest(*at) {
            Ok(manifest) if *at == last.at => return Ok(manifest.checkpoints),
            Ok(manifest) => {
                let stays = |it: &RetainedCheckpoint| it.is_root || manifests.binary_search(&it.at).is_ok();
                // If the root of a restore between the two is lost too, this one keeps garbage collection from its objects.
                let is_root = last.is_root || last.at.number - at.number >= LEAP;
                return Ok(manifest
                    .checkpoints
                    .into_iter()
                    .filter(stays)
                    .chain([RetainedCheckpoint { is_root, ..last }])
                    .collect());
            }
            Err(StoreError::Damaged(damage)) if damage.is_failed_read() => unreadable = Some(damage),
            Err(error @ StoreError::Damaged(_)) => tracing::warn!(%error, "the list of checkpoints may lose some"),
            Err(error) => return Err(error),
        }
    }
    // Garbage collection would delete the history, which is not lost.
    unreadable.map_or(Ok(vec![last]), |damage| Err(StoreError::Busy(damage.why)))
}
