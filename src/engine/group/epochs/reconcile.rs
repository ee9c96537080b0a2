//! Begins epochs, and moves a member toward its target (G-521 to G-533).

use super::{EpochGroup, EpochMember, GroupProtocolKind, Held, UncommittedGroup};
use crate::{Now, SortedSet};

impl<K: GroupProtocolKind> EpochGroup<K> {
    /// Whether every member has exactly its target.
    pub(in crate::group) fn is_reconciled(&self) -> bool {
        self.off_target == 0 && self.members.values().all(|member| member.epoch == self.epoch)
    }

    /// Whether items are on their way, or an epoch has begun within this time, after which more members often come.
    pub(in crate::group) fn is_moving(&self, within_ms: i32, now: Now) -> bool {
        let is_recent = |began_ms: i64| now.mono_ms.saturating_sub(began_ms) < within_ms.into();
        self.off_target > 0 || self.epoch_began_ms.is_some_and(is_recent)
    }
}

impl<K: GroupProtocolKind> EpochMember<K> {
    /// Whether it may still be working on an item that it was told to give up. `owned` is what it reports. Without that,
    /// it may still own all that it was given.
    pub(in crate::group) fn is_still_revoking(&self, owned: Option<&SortedSet<K::Item>>) -> bool {
        owns_any(&self.revoking, owned)
    }

    /// Returns the items of its target that it lacks.
    pub(in crate::group) fn lacking(&self) -> SortedSet<K::Item> {
        self.target.iter().filter(|item| !self.assigned.contains_key(item)).copied().collect()
    }
}

/// Each thread of an application begins an epoch when it starts or stops. Those within this time count as one rebalance.
const ONE_REBALANCE_MS: i64 = 5_000;

fn owns_any<Item: Ord>(items: &Held<Item>, owned: Option<&SortedSet<Item>>) -> bool {
    items.keys().any(|item| owned.is_none_or(|owned| owned.contains(item)))
}

impl<K: GroupProtocolKind> UncommittedGroup<'_, K> {
    /// Begins a new epoch, because members or what they ask for have changed (G-522).
    pub(in crate::group) fn raise_epoch(&mut self) {
        K::assign(self);
        self.begin_epoch();
    }

    /// Begins a new epoch in a step that cannot be refused. If new topics would make the group grow, they and the new
    /// targets are left to the next heartbeat, which can be.
    pub(in crate::group) fn raise_epoch_within_memory(&mut self) {
        let unassigned = self.group.clone();
        K::assign(self);
        if self.group.bytes() > self.bytes_before {
            self.group = EpochGroup { assigned_at: None, ..unassigned };
        }
        self.begin_epoch();
    }

    /// Begins a new epoch if the assignor now gives a different result.
    pub(in crate::group) fn reassign(&mut self) {
        if K::assign(self) {
            self.begin_epoch();
        }
    }

    fn begin_epoch(&mut self) {
        let group = &mut self.group;
        group.epoch = group.epoch.saturating_add(1);
        let now_ms = self.context.now.mono_ms;
        group.epoch_began_ms = Some(now_ms);
        let [_, earlier, last] = group.rebalances;
        if last.is_none_or(|last| now_ms.saturating_sub(last) >= ONE_REBALANCE_MS) {
            group.rebalances = [earlier, last, Some(now_ms)];
        }
    }

    /// Gives each member its target, and returns whether one has changed.
    pub(in crate::group) fn set_targets(
        &mut self,
        members: &[&EpochMember<K>],
        targets: Vec<SortedSet<K::Item>>,
    ) -> bool {
        let mut changed = false;
        for (member, target) in members.iter().zip(targets).filter(|(member, target)| member.target != *target) {
            self.group.put(EpochMember { target, ..EpochMember::clone(member) });
            changed = true;
        }
        changed
    }

    /// Takes a member that is not revoking one step toward its target (G-531, G-532). `released` returns the items that it
    /// lacks and that are free. The caller must put the member back.
    pub(in crate::group) fn advance(
        &mut self,
        member: &mut EpochMember<K>,
        owned: Option<&SortedSet<K::Item>>,
        released: fn(&EpochGroup<K>, &EpochMember<K>) -> SortedSet<K::Item>,
    ) {
        let surplus: Held<K::Item>;
        (member.assigned, surplus) =
            std::mem::take(&mut member.assigned).into_iter().partition(|(item, _)| member.target.contains(item));
        let must_revoke = owns_any(&surplus, owned);
        if must_revoke {
            // The epoch stays, so that the member can still commit the offsets of these items (G-533).
            member.revoking = surplus;
        } else {
            let epoch = self.group.epoch;
            member.revoking.clear();
            member.epoch = epoch;
            let released = released(&self.group, member);
            member.assigned.extend(released.into_iter().map(|item| (item, epoch)));
        }
        self.time_revocation(member, must_revoke);
    }
}
