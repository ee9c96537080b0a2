//! A member with an epoch, and its items.

use bytes::Bytes;

use super::GroupProtocolKind;
use crate::group::ClassicMember;
use crate::{InstanceId, MemberId, SortedMap, SortedSet};

/// The epoch of a static member that has left and is expected back (G-535).
pub(in crate::group) const AWAY: i32 = -2;

/// Items, each with the member epoch at which the member got it (O-612).
pub(in crate::group) type Held<Item> = SortedMap<Item, i32>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EpochMember<K: GroupProtocolKind> {
    pub id: MemberId,
    pub instance: Option<InstanceId>,
    /// Only shown, because all partitions are on one node.
    pub rack: Option<String>,
    pub client_id: String,
    pub client_host: String,
    pub(in crate::group) session_timeout_ms: i32,
    /// The time allowed to give up items.
    pub(in crate::group) rebalance_timeout_ms: i32,
    pub own: K,
    pub epoch: i32,
    /// The epoch that the member still has if it missed the reply with `epoch` (G-515).
    pub(in crate::group) previous_epoch: i32,
    /// What the member has been told to work on.
    pub(in crate::group) assigned: Held<K::Item>,
    /// What it has been told to give up, and may still be working on.
    pub(in crate::group) revoking: Held<K::Item>,
    /// What it will have at the group epoch.
    pub(in crate::group) target: SortedSet<K::Item>,
}

impl<K: GroupProtocolKind> EpochMember<K> {
    /// Returns a member that has stated nothing, and has no items yet.
    pub(in crate::group) fn new(id: MemberId) -> Self {
        Self {
            id,
            instance: None,
            rack: None,
            client_id: String::new(),
            client_host: String::new(),
            session_timeout_ms: 0,
            rebalance_timeout_ms: 0,
            own: K::default(),
            epoch: 0,
            previous_epoch: 0,
            assigned: Held::new(),
            revoking: Held::new(),
            target: SortedSet::new(),
        }
    }

    pub(in crate::group) fn is_classic(&self) -> bool {
        self.own.classic_protocols().is_some()
    }

    /// Iterates over the items that it may be working on.
    pub fn held(&self) -> impl Iterator<Item = &K::Item> + Clone {
        self.assigned.keys().chain(self.revoking.keys())
    }

    pub fn target(&self) -> &SortedSet<K::Item> {
        &self.target
    }

    /// Returns the epoch at which the member got an item that it may still be working on.
    pub(in crate::group) fn held_since(&self, item: K::Item) -> Option<i32> {
        self.assigned.get(&item).or_else(|| self.revoking.get(&item)).copied()
    }

    /// Whether the member has exactly its target.
    pub(in crate::group) fn is_reconciled(&self, group_epoch: i32) -> bool {
        self.epoch == group_epoch && !self.is_off_target()
    }

    pub(super) fn is_off_target(&self) -> bool {
        !self.revoking.is_empty() || !self.assigned.keys().eq(self.target.iter())
    }

    pub(in crate::group) fn to_classic(&self, join_order: u64, assignment: Bytes) -> ClassicMember {
        ClassicMember {
            id: self.id.clone(),
            instance: self.instance.clone(),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            session_timeout_ms: self.session_timeout_ms,
            rebalance_timeout_ms: self.rebalance_timeout_ms,
            protocols: self.own.classic_protocols().unwrap_or_default().to_vec(),
            assignment,
            join_order,
        }
    }
}
