//! The limit on the ranges of records that share groups have in flight.
//!
//! A group may have only as many as it leaves free. One that has stopped for good therefore keeps half of them at most,
//! and the next one half of the rest.

use super::CoordinatorState;
use super::offsets::OffsetKey;
use crate::GroupId;
use crate::group::share::ShareWindow;

/// All windows together may have this many [fragments](ShareWindow::fragments), times `share_limit_factor`. Each takes about
/// 100 bytes.
const FRAGMENTS: usize = 1 << 15;
/// `share_limit_factor` is `groups.max_groups` divided by this, which is the default of a broker with 64 MiB.
const GROUPS_PER_FACTOR: usize = 1 << 14;
const MAX_FACTOR: usize = 8;
/// The most runs that an offer of one batch adds: two for the batch, and two for a gap on either side.
const RUNS_OF_A_BATCH: usize = 6;

/// What adds ranges to a window.
#[derive(Debug, Clone, Copy)]
pub(super) enum Growth {
    Fetch,
    /// It may take three times what it leaves free, so that a group at its limit can still finish its records.
    Acknowledgment,
}

impl CoordinatorState {
    /// Replaces or removes a window in memory.
    pub(super) fn put_window(&mut self, key: OffsetKey, window: Option<ShareWindow>) {
        let before = self.windows.get(&key).map_or(0, ShareWindow::fragments);
        let after = window.as_ref().map_or(0, ShareWindow::fragments);
        for owner in [None, Some(key.group.clone())].into_iter().filter(|_| before != after) {
            match self.fragments_of(&owner).saturating_sub(before).saturating_add(after) {
                0 => self.fragments.remove(owner),
                count => self.fragments.put(owner, count),
            }
        }
        match window {
            Some(window) => self.windows.put(key, window),
            None => self.windows.remove(key),
        }
    }

    /// Whether the window may have this many fragments. One that does not grow always may.
    pub(super) fn has_room(&self, key: &OffsetKey, fragments: usize, growth: Growth) -> bool {
        let more = fragments.saturating_sub(self.windows.get(key).map_or(0, ShareWindow::fragments));
        if more == 0 {
            return true;
        }
        let [all, own] = [None, Some(key.group.clone())].map(|owner| self.fragments_of(&owner).saturating_add(more));
        let free = FRAGMENTS.saturating_mul(self.share_limit_factor()).saturating_sub(all);
        match growth {
            Growth::Fetch => own <= free,
            Growth::Acknowledgment => own <= free.saturating_mul(3),
        }
    }

    /// Whether the window must wait for its locks to end, or for ranges to become free, before it takes in a batch.
    pub(super) fn is_cramped(&self, key: &OffsetKey, window: &ShareWindow) -> bool {
        !self.has_room(key, window.fragments_with(RUNS_OF_A_BATCH), Growth::Fetch) && window.deadline().is_some()
    }

    /// The factor for the limits of share groups. It grows with `groups.max_groups`, and so with the available memory.
    pub(super) fn share_limit_factor(&self) -> usize {
        match self.limits.groups {
            0 => MAX_FACTOR,
            groups => groups.div_euclid(GROUPS_PER_FACTOR).clamp(1, MAX_FACTOR),
        }
    }

    /// `None` stands for all groups.
    pub(super) fn fragments_of(&self, owner: &Option<GroupId>) -> usize {
        self.fragments.get(owner).copied().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests;
