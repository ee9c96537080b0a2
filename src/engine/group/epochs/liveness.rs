//! The timeouts that remove members (G-534, G-564).

use std::sync::Arc;

use bytes::Bytes;

use super::{AWAY, EpochGroup, EpochMember, EpochStep, GroupProtocolKind, GroupStepContext, UncommittedGroup};
use crate::group::{AwaitedMember, Deadlines, DepartureReason, GroupWait, MemberDeparture, MemberWait};
use crate::shared_map::SharedMap;
use crate::{MemberId, Now};

/// What is known of a member only in memory. Times are monotonic milliseconds.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(in crate::group) struct Presence<Notes> {
    session_until_ms: i64,
    revoke_until_ms: Option<i64>,
    pub(in crate::group) owed: Option<Owed>,
    pub(in crate::group) notes: Notes,
}

/// The request that a classic member owes, and its deadline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::group) enum Owed {
    Join { until_ms: i64 },
    Sync { until_ms: i64 },
}

impl<Notes> Presence<Notes> {
    /// Returns the earliest deadline, and what it means to miss it.
    fn deadline(&self) -> (i64, DepartureReason) {
        let owed = self.owed.map(|owed| match owed {
            Owed::Join { until_ms } => (until_ms, DepartureReason::DidNotRejoin),
            Owed::Sync { until_ms } => (until_ms, DepartureReason::DidNotSync),
        });
        let others = self.revoke_until_ms.map(|until| (until, DepartureReason::DidNotRevoke)).into_iter().chain(owed);
        let session = (self.session_until_ms, DepartureReason::SessionTimedOut);
        others.fold(session, |first, other| if other.0 < first.0 { other } else { first })
    }
}

/// The presence of each member.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(in crate::group) struct Presences<Notes: Clone + Eq> {
    by_id: SharedMap<MemberId, Presence<Notes>>,
    deadlines: Deadlines,
}

impl<Notes: Clone + Eq + Default> Presences<Notes> {
    pub(in crate::group) fn get(&self, id: &MemberId) -> Option<&Presence<Notes>> {
        self.by_id.get(id)
    }

    /// Changes a member's presence, and creates it if necessary.
    pub(in crate::group) fn update(&mut self, id: &MemberId, change: impl FnOnce(&mut Presence<Notes>)) {
        let mut presence = self.get(id).cloned().unwrap_or_default();
        change(&mut presence);
        if self.get(id) != Some(&presence) {
            let (deadline_ms, _) = presence.deadline();
            self.deadlines.set(id, deadline_ms);
            self.by_id.insert(id.clone(), presence);
        }
    }

    pub(in crate::group) fn remove(&mut self, id: &MemberId) {
        self.deadlines.remove(id);
        self.by_id.remove(id);
    }
}

pub(in crate::group) fn after(now: Now, timeout_ms: i32) -> i64 {
    now.mono_ms.saturating_add(i64::from(timeout_ms))
}

impl<K: GroupProtocolKind> EpochGroup<K> {
    /// Adds a member that was loaded or converted, and starts its timers (G-582).
    pub(in crate::group) fn adopt(&mut self, member: EpochMember<K>, now: Now) {
        self.presences.update(&member.id, |presence| {
            presence.session_until_ms = after(now, member.session_timeout_ms);
            presence.revoke_until_ms = (!member.revoking.is_empty()).then(|| after(now, member.rebalance_timeout_ms));
        });
        self.put(member);
    }

    pub(in crate::group) fn restart_session(&mut self, id: &MemberId, now: Now) {
        if let Some(member) = self.members.get(id) {
            self.presences.update(id, |presence| presence.session_until_ms = after(now, member.session_timeout_ms));
        }
    }

    /// Returns the earliest deadline of the group's timers, in monotonic milliseconds.
    pub fn deadline(&self) -> Option<i64> {
        self.presences.deadlines.first()
    }

    pub(in crate::group) fn waits(&self, now: Now) -> Vec<AwaitedMember> {
        let mut all = Vec::new();
        for member in self.members.values() {
            let Some(presence) = self.presences.get(&member.id) else { continue };
            let sign = if member.epoch == AWAY { GroupWait::Return } else { GroupWait::Heartbeat };
            let silence = MemberWait::if_long(sign, presence.session_until_ms, member.session_timeout_ms.into(), now);
            let owed = match presence.owed {
                Some(Owed::Join { until_ms }) => Some((GroupWait::Join, until_ms)),
                Some(Owed::Sync { until_ms }) => Some((GroupWait::Sync, until_ms)),
                None => presence.revoke_until_ms.map(|until_ms| (GroupWait::Revocation, until_ms)),
            };
            let timeout_ms = member.rebalance_timeout_ms.into();
            let delay = owed.and_then(|(awaited, until_ms)| MemberWait::if_long(awaited, until_ms, timeout_ms, now));
            all.extend(silence.or(delay).map(|wait| wait.of(&member.to_classic(0, Bytes::new()))));
        }
        all
    }

    /// Removes the members that have missed a deadline, or returns `None`.
    pub fn expire(&self, context: GroupStepContext<'_>) -> Option<EpochStep> {
        let mut draft = self.draft(context);
        for (id, presence) in self.presences.by_id.iter() {
            let (until_ms, reason) = presence.deadline();
            if until_ms <= context.now.mono_ms {
                draft.remove(id, reason);
            }
        }
        (!draft.departures.is_empty()).then(|| K::finish_removals(draft))
    }
}

impl<K: GroupProtocolKind> UncommittedGroup<'_, K> {
    pub(in crate::group) fn renew_session(&mut self, id: &MemberId, session_timeout_ms: i32) {
        let until_ms = after(self.context.now, session_timeout_ms);
        self.group.presences.update(id, |presence| presence.session_until_ms = until_ms);
    }

    /// Starts or stops the time that the member has to give up items.
    pub(in crate::group) fn time_revocation(&mut self, member: &EpochMember<K>, is_revoking: bool) {
        let until_ms = after(self.context.now, member.rebalance_timeout_ms);
        self.group.presences.update(&member.id, |presence| presence.revoke_until_ms = is_revoking.then_some(until_ms));
    }

    /// Removes a member, which frees its items. The caller must raise the epoch.
    pub(in crate::group) fn remove(&mut self, id: &MemberId, reason: DepartureReason) {
        let now = self.context.now;
        let session_until_ms = self.group.presences.get(id).map_or(now.mono_ms, |presence| presence.session_until_ms);
        let Some(member) = self.group.take(id) else { return };
        let renewed_ms = session_until_ms.saturating_sub(i64::from(member.session_timeout_ms));
        self.departures.push(MemberDeparture {
            member: Arc::new(member.to_classic(0, Bytes::new())),
            reason,
            silent_ms: now.mono_ms.saturating_sub(renewed_ms).max(0),
            members_left: self.group.members.len(),
        });
        if self.group.is_empty() {
            self.group.empty_since_ms = now.wall_ms;
        }
    }
}
