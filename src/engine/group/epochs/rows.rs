//! The rows of a group with epochs (G-581, G-582).
//!
//! Each member has a row of its own, so a heartbeat writes only what it changed. The group's own row is that of an empty
//! classic group with the group epoch as its generation, and a *head* among the member rows says that it is more. An
//! earlier release therefore opens the directory and finds the group's offsets. If it uses the group, the head no longer
//! fits, and the member rows are dropped.

use std::sync::Arc;

use super::{EpochGroup, EpochMember, GroupProtocolKind};
use crate::group::{CONSUMER, ClassicGroup, GroupRow, StoredGroupState};
use crate::shared_map::SharedMap;
use crate::{MemberId, Now};

/// The member rows to write (`Some`) or delete (`None`).
pub type MemberRowChanges = Vec<(MemberId, Option<Vec<u8>>)>;

impl<K: GroupProtocolKind> EpochGroup<K> {
    /// Returns the group's own row. While it has members, an earlier release must not expire its offsets.
    pub fn row(&self) -> GroupRow {
        self.classic_row(StoredGroupState::Empty {
            since_ms: if self.is_empty() { self.empty_since_ms } else { i64::MAX },
        })
    }

    pub(in crate::group) fn classic_row(&self, state: StoredGroupState) -> GroupRow {
        GroupRow { generation: self.epoch, protocol_type: Some(Arc::from(CONSUMER)), state }
    }

    /// Returns the classic group that a JoinGroup finds in place of this one if it has no members.
    pub(crate) fn vacated(&self, now: Now) -> Option<ClassicGroup> {
        let state = StoredGroupState::Empty { since_ms: self.empty_since_ms };
        self.is_empty().then(|| ClassicGroup::restored(self.classic_row(state), now))
    }

    /// Returns the group of this row, without its members.
    pub(in crate::group) fn of_row(row: &GroupRow, now: Now) -> Option<Self> {
        let StoredGroupState::Empty { since_ms } = row.state else { return None };
        Some(Self { empty_since_ms: since_ms, ..Self::new(row.generation, now) })
    }

    /// Encodes the members that differ when `before` becomes `after`. Either is `None` if the group is not of this type then.
    pub(in crate::group) fn changed_members(
        before: Option<&Self>,
        after: Option<&Self>,
        encode: fn(&EpochMember<K>) -> Vec<u8>,
    ) -> MemberRowChanges {
        let none = SharedMap::default();
        let [old, new] = [before, after].map(|group| group.map_or(&none, |group| &group.members));
        let removed = old.unshared(new).filter(|(id, _)| !new.contains_key(id)).map(|(id, _)| (id.clone(), None));
        let changed = new.unshared(old).filter(|(id, member)| !old.get(id).is_some_and(|old| Arc::ptr_eq(old, member)));
        removed.chain(changed.map(|(id, member)| (id.clone(), Some(encode(member))))).collect()
    }
}
