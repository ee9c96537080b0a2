//! Heartbeat, LeaveGroup and the timeouts that remove members.

use std::sync::Arc;

use super::{
    ClassicGroup, ClassicMember, Deadlines, GroupReply, GroupStep, JoinWait, LeaveReply, LeavingMember, State,
};
use crate::{MemberClaim, MemberId, Now, Refusal, ReplyTo};

/// Why a member was removed from its group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DepartureReason {
    /// The member or an administrator sent LeaveGroup, with this reason.
    Left(Option<String>),
    /// It sent no heartbeat within its session timeout.
    SessionTimedOut,
    /// It did not join again within the rebalance timeout.
    DidNotRejoin,
    /// It joined but did not send SyncGroup in time.
    DidNotSync,
    /// It did not give up partitions within the rebalance timeout.
    DidNotRevoke,
    /// The group exceeds `group.max.size`.
    GroupFull,
}

/// A removed member, for logs and metrics. No decision depends on it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberDeparture {
    pub member: Arc<ClassicMember>,
    pub reason: DepartureReason,
    /// The time since the member's session was last renewed.
    pub silent_ms: i64,
    /// The number of remaining members.
    pub members_left: usize,
}

/// The target of one LeaveGroup entry.
enum Leaver {
    Member(MemberId),
    /// A member id that was issued but never used to join.
    Pending(MemberId),
}

impl ClassicGroup {
    /// Handles Heartbeat (G-451). The session is renewed even if the reply is REBALANCE_IN_PROGRESS.
    pub fn heartbeat(&self, claim: &MemberClaim, reply: ReplyTo, now: Now) -> GroupStep {
        let mut step = GroupStep::of(self);
        let result = self.check_heartbeat(claim);
        if matches!(result, Ok(()) | Err(Refusal::RebalanceInProgress)) {
            step.next.restart_session(&claim.member, now);
        }
        step.reply(reply, GroupReply::Heartbeat(result));
        step
    }

    fn check_heartbeat(&self, claim: &MemberClaim) -> Result<(), Refusal> {
        self.check_member(&claim.member, claim.instance.as_ref())?;
        if claim.generation != self.generation {
            return Err(Refusal::IllegalGeneration);
        }
        match &self.state {
            State::Empty { .. } => Err(Refusal::UnknownMemberId),
            State::Preparing(_) => Err(Refusal::RebalanceInProgress),
            State::Completing(_) | State::Stable(_) => Ok(()),
        }
    }

    /// Handles LeaveGroup (G-457). Each entry gets its own result, and together they cause at most one rebalance.
    pub fn leave(&self, leaving: &[LeavingMember], reply: ReplyTo, now: Now) -> GroupStep {
        let mut step = GroupStep::of(self);
        let mut left = Vec::new();
        let mut removed = false;
        for entry in leaving {
            let result = step.next.leaver(entry);
            let refusal = result.as_ref().err().copied();
            match result {
                Ok(Leaver::Member(id)) => {
                    step.remove(&id, DepartureReason::Left(entry.reason.clone()), now);
                    removed = true;
                }
                Ok(Leaver::Pending(id)) => {
                    step.next.pending.remove(&id);
                }
                Err(_) => {}
            }
            left.push(LeaveReply { leaving: entry.clone(), refusal });
        }
        if removed {
            step.rebalance_after_removal(now);
        } else {
            // Dropping an unused id needs no rebalance, but the join phase may have been waiting only for that id.
            step.complete_if_all_joined(now);
        }
        step.reply(reply, GroupReply::Left(left));
        step
    }

    fn leaver(&self, entry: &LeavingMember) -> Result<Leaver, Refusal> {
        if entry.member.is_empty() {
            let holder = entry.instance.as_ref().and_then(|instance| self.roster.holder(instance));
            return holder.cloned().map(Leaver::Member).ok_or(Refusal::UnknownMemberId);
        }
        if self.pending.contains(&entry.member) {
            return Ok(Leaver::Pending(entry.member.clone()));
        }
        self.check_member(&entry.member, entry.instance.as_ref())?;
        Ok(Leaver::Member(entry.member.clone()))
    }

    /// Runs the timers that are due (G-408), or returns `None`. A new timer may be due at once, so the caller must
    /// check [`ClassicGroup::deadline`] again.
    pub fn expire(&self, now: Now) -> Option<GroupStep> {
        if self.deadline()? > now.mono_ms {
            return None;
        }
        let mut step = GroupStep::of(self);
        step.expire_sessions(now);
        if step.next.phase_deadline().is_some_and(|until| until <= now.mono_ms) {
            step.expire_phase(now);
        }
        Some(step)
    }

    /// Describes a member that is about to be removed. Returns `None` if there is no such member.
    pub(super) fn departure(&self, id: &MemberId, reason: DepartureReason, now: Now) -> Option<MemberDeparture> {
        let member = Arc::clone(self.roster.get(id)?);
        let session_ends_ms = self.sessions.get(id).unwrap_or(now.mono_ms);
        let renewed_ms = session_ends_ms.saturating_sub(i64::from(member.session_timeout_ms));
        let silent_ms = now.mono_ms.saturating_sub(renewed_ms).max(0);
        Some(MemberDeparture { member, reason, silent_ms, members_left: self.roster.len().saturating_sub(1) })
    }

    /// Returns the earliest deadline of the group's timers, in monotonic milliseconds.
    pub fn deadline(&self) -> Option<i64> {
        [self.pending.first(), self.sessions.first(), self.phase_deadline()].into_iter().flatten().min()
    }

    /// A member's session is paused while its request is parked (G-434). A newcomer's session keeps running, because
    /// the broker could not otherwise detect that the client is gone.
    pub(super) fn is_session_paused(&self, id: &MemberId) -> bool {
        match &self.state {
            State::Preparing(preparing) => preparing.parked.contains_key(id) && !preparing.newcomers.contains_key(id),
            State::Completing(completing) => completing.parked.contains_key(id),
            State::Empty { .. } | State::Stable(_) => false,
        }
    }

    /// Must follow whenever a member's request is parked or unparked.
    pub(super) fn sync_pause(&mut self, id: &MemberId) {
        self.sessions.set_paused(id, self.is_session_paused(id));
    }

    pub(super) fn phase_deadline(&self) -> Option<i64> {
        let barrier = match &self.state {
            State::Empty { .. } => return None,
            State::Preparing(preparing) => {
                return Some(match preparing.wait {
                    JoinWait::Initial { until_ms, .. } | JoinWait::Joining { until_ms } => until_ms,
                });
            }
            State::Completing(completing) => &completing.barrier,
            State::Stable(stable) => &stable.barrier,
        };
        (!barrier.missing.is_empty()).then_some(barrier.until_ms)
    }

    /// Renews the member's session. It never shortens one, so a newcomer keeps its longer first timeout.
    pub(super) fn restart_session(&mut self, id: &MemberId, now: Now) {
        let Some(member) = self.roster.get(id) else { return };
        let until = now.mono_ms.saturating_add(i64::from(member.session_timeout_ms));
        self.sessions.set(id, self.sessions.get(id).map_or(until, |before| before.max(until)));
    }

    pub(super) fn restart_sessions(&mut self, now: Now) {
        self.sessions = Deadlines::default();
        for member in self.roster.iter() {
            self.sessions.set(&member.id, now.mono_ms.saturating_add(i64::from(member.session_timeout_ms)));
        }
    }
}

impl GroupStep {
    fn expire_sessions(&mut self, now: Now) {
        let group = &mut self.next;
        let [gone, unused] =
            [&group.sessions, &*group.pending].map(|all| all.due(now.mono_ms).cloned().collect::<Vec<_>>());
        unused.iter().for_each(|id| group.pending.remove(id));
        for id in &gone {
            self.remove(id, DepartureReason::SessionTimedOut, now);
        }
        if gone.is_empty() {
            self.complete_if_all_joined(now);
        } else {
            self.rebalance_after_removal(now);
        }
    }

    fn expire_phase(&mut self, now: Now) {
        let missing = match &self.next.state {
            State::Empty { .. } => return,
            State::Preparing(_) => return self.expire_join_phase(now),
            State::Completing(completing) => completing.barrier.missing.clone(),
            State::Stable(stable) => stable.barrier.missing.clone(),
        };
        // These members joined but never sent SyncGroup (G-407i).
        for id in missing.keys() {
            self.remove(id, DepartureReason::DidNotSync, now);
        }
        self.rebalance_after_removal(now);
    }
}
