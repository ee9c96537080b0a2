//! How far a group has read, and an operator's reset of that.

use std::collections::BTreeMap;

use super::CoordinatorState;
use super::groups::GroupTopics;
use super::offsets::{OffsetLookup, VisibleOffset};
use crate::engine::group::GroupDescription;
use crate::engine::txn::ConsumerOffset;
use crate::engine::{GroupId, Now, Offset, PartitionId, Refusal, TransactionalId};

/// A group's members and offsets at one moment.
#[derive(Debug, Clone)]
pub struct GroupProgress {
    /// The group's id.
    pub id: GroupId,
    /// Its state and members.
    pub description: GroupDescription,
    /// Its current generation.
    pub generation: i32,
    /// Whether it began three generations within the last minute.
    pub keeps_rebalancing: bool,
    /// What its members subscribe to.
    pub reads: GroupTopics,
    /// Its committed offsets, as consumers see them.
    pub offsets: BTreeMap<PartitionId, VisibleOffset>,
    /// The open transactions that carry newer offsets.
    pub pending: BTreeMap<PartitionId, TransactionalId>,
}

/// One committed offset to be replaced.
#[derive(Debug, Clone, Copy)]
pub struct OffsetReset {
    /// The partition.
    pub part: PartitionId,
    /// The offset that the operator saw; `None` if there was none.
    pub before: Option<Offset>,
    /// The new offset.
    pub offset: Offset,
}

impl CoordinatorState {
    /// The progress of those of these groups that exist.
    #[must_use]
    pub fn group_progress(&self, ids: &[GroupId], now: Now) -> Vec<GroupProgress> {
        let mut pending: BTreeMap<&GroupId, BTreeMap<PartitionId, TransactionalId>> = BTreeMap::new();
        for (txn, _, open) in self.open_transactions() {
            for (group, part) in open.staged.keys().filter(|(group, _)| ids.contains(group)) {
                pending.entry(group).or_default().insert(*part, txn.clone());
            }
        }
        let progress = |id: &GroupId| {
            let group = self.groups.get(id)?;
            let offsets = self.stored_offsets(id).filter_map(|(part, stored)| {
                Some((part, VisibleOffset { offset: self.committed(id, part)?, at_wall_ms: stored.at_wall_ms }))
            });
            Some(GroupProgress {
                id: id.clone(),
                description: group.describe(),
                generation: group.generation(),
                keeps_rebalancing: group.keeps_rebalancing(now),
                reads: GroupTopics::of(group),
                offsets: offsets.collect(),
                pending: pending.remove(id).unwrap_or_default(),
            })
        };
        ids.iter().filter_map(progress).collect()
    }

    /// Replaces all of these offsets, or none.
    ///
    /// # Errors
    /// `GroupIdNotFound`, `NonEmptyGroup`, `UnknownTopicOrPartition`; `UnstableOffsetCommit` if an offset is no longer the
    /// one that the operator saw.
    pub fn reset_offsets(&mut self, id: &GroupId, resets: &[OffsetReset], now: Now) -> Result<(), Refusal> {
        if !self.groups.get(id).ok_or(Refusal::GroupIdNotFound)?.is_empty() {
            return Err(Refusal::NonEmptyGroup);
        }
        for reset in resets {
            self.catalog().part(reset.part).ok_or(Refusal::UnknownTopicOrPartition)?;
            if self.committed(id, reset.part) != reset.before {
                return Err(Refusal::UnstableOffsetCommit);
            }
        }
        for reset in resets {
            let position = ConsumerOffset { offset: reset.offset, leader_epoch: -1, metadata: String::new() };
            self.commit_offset((id.clone(), reset.part), position, None, now);
        }
        Ok(())
    }

    fn committed(&self, id: &GroupId, part: PartitionId) -> Option<Offset> {
        match self.visible_offset(&(id.clone(), part), false) {
            OffsetLookup::At(position) => (position.offset >= 0).then_some(position.offset),
            OffsetLookup::Absent | OffsetLookup::Unstable => None,
        }
    }
}
