//! The members and start offsets of share groups (KIP-932). `share_fetches` moves their records.
//!
//! A share group has no row of its own. It exists while it has members or a window, and so after a restart only then.

use std::ops::Range;

use super::CoordinatorState;
use super::groups::{GROUPS_ARE_FULL, GroupEffects};
use super::memory::{StateKind, window_bytes};
use super::offsets::OffsetKey;
use super::rows::{RowKey, RowValue};
use crate::fetch::Isolation;
use crate::group::consumer::HeartbeatReply;
use crate::group::epochs::HeartbeatError;
use crate::group::share::{
    ShareContext, ShareGroup, ShareHeartbeat, SharePosition, ShareStep, ShareWindow, ShareWindowRow, ShareWindowView,
    is_valid_id,
};
use crate::group::{AnyGroup, GroupConfig};
use crate::log::restore_gaps::UnusedOffsets;
use crate::{GroupId, Now, Offset, PartitionId, Refusal};

/// How far a share group has come in a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareProgress {
    pub start: Offset,
    /// The offsets above `start` that are done. Some may be deleted, which the coordinator does not know at once.
    pub done: Box<[Range<Offset>]>,
    pub isolation: Isolation,
}

impl ShareProgress {
    /// Counts the offsets below `end` that are not done. With the high watermark, this is the group's lag in Kafka's
    /// protocol, and every other figure derives from it.
    pub fn lag(&self, log_start: Offset, end: Offset, unused: &UnusedOffsets) -> i64 {
        let in_log = |offsets: &Range<Offset>| unused.used_in(offsets.start.max(log_start)..offsets.end.min(end));
        in_log(&(self.start..end)).saturating_sub(self.done.iter().map(in_log).sum())
    }
}

/// The most locks of one group that operators are shown.
const MAX_LISTED_LOCKS: usize = 1_000;

/// A start offset for a partition that has none, or the end of a log that the group's position is beyond.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShareStartOffset {
    pub part: PartitionId,
    pub seen: SharePosition,
    pub offset: Offset,
}

impl CoordinatorState {
    /// Handles ShareGroupHeartbeat.
    pub fn share_heartbeat(
        &mut self,
        id: &GroupId,
        request: &ShareHeartbeat,
        broker: &GroupConfig,
        now: Now,
    ) -> Result<(HeartbeatReply, GroupEffects), HeartbeatError> {
        request.check(id.as_str())?;
        let settings = self.group_settings(id, broker);
        let context = ShareContext {
            catalog: &self.catalog,
            settings,
            max_size: broker.tuning.share_max_size.unwrap_or(broker.max_size),
            now,
        };
        // A member of a group that a restart has forgotten is told to join again.
        let (reply, step) = match self.groups.get(id) {
            Some(AnyGroup::Share(group)) => group.heartbeat(request, context)?,
            Some(AnyGroup::Classic(_) | AnyGroup::Consumer(_) | AnyGroup::Streams(_)) => {
                return Err(HeartbeatError::new(Refusal::GroupIdNotFound, "A group of another type has this id."));
            }
            None => ShareGroup::default().heartbeat(request, context)?,
        };
        self.admit_group(id, step.next.bytes()).map_err(|refusal| HeartbeatError::new(refusal, GROUPS_ARE_FULL))?;
        Ok((reply, self.apply_share_step(id, step)))
    }

    pub(super) fn apply_share_step(&mut self, id: &GroupId, step: ShareStep) -> GroupEffects {
        self.groups.put(id.clone(), AnyGroup::Share(step.next));
        let departures = step.departures.into_iter().map(|departure| (id.clone(), departure)).collect();
        GroupEffects { replies: Vec::new(), departures }
    }

    /// # Errors
    /// `GroupIdNotFound` if the id belongs to no group or to one of another type.
    pub fn share_group(&self, id: &GroupId) -> Result<&ShareGroup, Refusal> {
        self.groups.get(id).and_then(AnyGroup::share).ok_or(Refusal::GroupIdNotFound)
    }

    /// Handles DescribeShareGroupOffsets. An unknown group has no offsets.
    pub fn share_progress(&self, id: &GroupId, broker: &GroupConfig) -> Vec<(PartitionId, ShareProgress)> {
        let windows = self.windows_of(id).filter(|(part, _)| self.has_part(*part));
        windows.map(|(part, window)| (part, self.progress_of(id, window, broker))).collect()
    }

    pub(super) fn progress_of(&self, id: &GroupId, window: &ShareWindow, broker: &GroupConfig) -> ShareProgress {
        ShareProgress {
            start: window.start(),
            done: window.done(),
            isolation: self.group_settings(id, broker).isolation,
        }
    }

    /// Returns what the group has in flight and has given up.
    pub fn window_views(&self, id: &GroupId) -> Vec<(PartitionId, ShareWindowView)> {
        let mut room = MAX_LISTED_LOCKS;
        let view = |(part, window): (PartitionId, &ShareWindow)| {
            let view = window.view(room);
            room = room.saturating_sub(view.locks.len());
            (part, view)
        };
        self.windows_of(id).map(view).collect()
    }

    /// Handles AlterShareGroupOffsets, which creates the group if necessary and forgets the records in flight (G-708).
    pub fn set_start_offsets(
        &mut self,
        id: &GroupId,
        starts: &[(PartitionId, Offset)],
        now: Now,
    ) -> Result<(), Refusal> {
        let is_new = self.groups.get(id).is_none();
        if !is_new {
            self.check_vacant(id)?;
        } else if !is_valid_id(id.as_str()) {
            return Err(Refusal::InvalidGroupId);
        }
        let added = starts
            .iter()
            .filter(|(part, _)| self.windows.get(&OffsetKey { group: id.clone(), part: *part }).is_none())
            .count();
        self.admit(StateKind::Offsets, added.saturating_mul(window_bytes(id)), id.as_str())?;
        if is_new {
            self.admit_group(id, 0)?;
            self.groups.put(id.clone(), AnyGroup::Share(ShareGroup::default()));
        }
        for (part, start) in starts {
            self.store_window(OffsetKey { group: id.clone(), part: *part }, ShareWindow::starting_at(*start), now);
        }
        Ok(())
    }

    /// Moves the group to where a ShareFetch has found that it must continue, unless another one has come first. A
    /// partition for which there is no memory stays without a start offset.
    pub fn place_windows(&mut self, id: &GroupId, placements: &[ShareStartOffset], broker: &GroupConfig, now: Now) {
        let settings = self.group_settings(id, broker);
        for ShareStartOffset { part, seen, offset } in placements {
            let key = OffsetKey { group: id.clone(), part: *part };
            if self.position(&key, &settings) == *seen {
                let known = self.windows.get(&key).map(|window| window.cut_at(*offset));
                if known.is_none() && self.admit(StateKind::Offsets, window_bytes(id), id.as_str()).is_err() {
                    continue;
                }
                self.store_window(key, known.unwrap_or_else(|| ShareWindow::starting_at(*offset)), now);
            }
        }
    }

    /// Handles DeleteShareGroupOffsets.
    pub fn delete_start_offsets(&mut self, id: &GroupId, parts: &[PartitionId]) -> Result<(), Refusal> {
        self.check_vacant(id)?;
        parts.iter().for_each(|part| self.remove_window(OffsetKey { group: id.clone(), part: *part }));
        Ok(())
    }

    fn check_vacant(&self, id: &GroupId) -> Result<(), Refusal> {
        if self.share_group(id)?.is_empty() { Ok(()) } else { Err(Refusal::NonEmptyGroup) }
    }

    pub(super) fn windows_of<'a>(&'a self, id: &'a GroupId) -> impl Iterator<Item = (PartitionId, &'a ShareWindow)> {
        let windows = self
            .windows
            .range(OffsetKey { group: id.clone(), part: PartitionId(i64::MIN) }, move |key| key.group == *id);
        windows.map(|(key, window)| (key.part, window))
    }

    /// A partition that was deleted since the request looked it up gets no window, and loses one that is left.
    pub(super) fn store_window(&mut self, key: OffsetKey, mut window: ShareWindow, now: Now) {
        if self.has_part(key.part) {
            self.rows.put(RowKey::Window(key.group.clone(), key.part), Some(RowValue::Window(window.store(now))));
            self.put_window(key, Some(window));
        } else {
            self.remove_window(key);
        }
    }

    pub(super) fn remove_window(&mut self, key: OffsetKey) {
        if self.windows.get(&key).is_some() {
            self.rows.put(RowKey::Window(key.group.clone(), key.part), None);
            self.put_window(key, None);
        }
    }

    /// Removes a group's windows of deleted partitions. No other expires, because its waiting records would be skipped (G-708).
    pub(super) fn remove_orphaned_windows(&mut self, id: &GroupId) {
        let old = self.windows_of(id).filter(|(part, _)| !self.has_part(*part));
        for part in old.map(|(part, _)| part).collect::<Vec<_>>() {
            self.remove_window(OffsetKey { group: id.clone(), part });
        }
    }

    /// Restores the share groups. It deletes the windows whose partition is deleted, or whose id it
    /// has given to another group. Partitions and the other groups must be loaded.
    pub(super) fn load_windows(&mut self, rows: Vec<(OffsetKey, ShareWindowRow)>) {
        for (OffsetKey { group: id, part }, row) in rows {
            if !self.has_part(part) || self.groups.get(&id).is_some_and(|group| group.share().is_none()) {
                self.rows.put(RowKey::Window(id, part), None);
                continue;
            }
            self.groups.put(id.clone(), AnyGroup::Share(ShareGroup::default()));
            self.put_window(OffsetKey { group: id, part }, Some(ShareWindow::from_row(row)));
        }
    }
}
