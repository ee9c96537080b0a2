//! The join phase of a rebalance. It ends when all members have joined or its deadline passes.

use std::sync::Arc;

use super::roster::MemberSet;
use super::{
    ClassicGroup, Completing, DepartureReason, Elected, GroupStep, JoinReply, JoinWait, JoinedMember, Parked,
    Preparing, State, SyncBarrier, SyncReply,
};
use crate::{MemberId, Now, Refusal, ReplyTo};

/// The minimum wait for static members when none has rejoined. Their rebalance timeout may be 0, and the coordinator
/// would then spin until their sessions expire.
const MIN_REPEATED_WAIT_MS: i64 = 1000;

impl GroupStep {
    /// Moves a Stable or Completing group to Preparing (G-407b, c). The caller checks whether all have already joined.
    pub(super) fn open_rebalance(&mut self, now: Now) {
        let leader = match &self.next.state {
            State::Empty { .. } | State::Preparing(_) => return,
            State::Completing(completing) => {
                let leader = completing.elected.leader.clone();
                self.refuse_all_parked(Refusal::RebalanceInProgress);
                self.next.roster.assign(&[]);
                leader
            }
            State::Stable(stable) => stable.elected.leader.clone(),
        };
        let until_ms = now.mono_ms.saturating_add(self.next.roster.rebalance_timeout_ms());
        self.next.state = State::Preparing(Preparing {
            wait: JoinWait::Joining { until_ms },
            leader: Some(leader),
            parked: Parked::default(),
            newcomers: MemberSet::default(),
        });
    }

    /// Starts a rebalance after members were removed, or completes the one that was waiting for them (G-435).
    pub(super) fn rebalance_after_removal(&mut self, now: Now) {
        self.open_rebalance(now);
        self.complete_if_all_joined(now);
    }

    /// Ends the join phase if no member is missing (G-407d). The initial delay ends early only if the group is empty.
    pub(super) fn complete_if_all_joined(&mut self, now: Now) {
        let State::Preparing(preparing) = &self.next.state else {
            return;
        };
        let all_parked = preparing.parked.len() == self.next.roster.len() && self.next.pending.is_empty();
        let over = match preparing.wait {
            JoinWait::Initial { delay_ms, .. } => self.next.roster.is_empty() || delay_ms == 0,
            JoinWait::Joining { .. } => self.next.roster.is_empty() || all_parked,
        };
        if over {
            self.complete(now);
        }
    }

    /// Extends the initial delay or ends the join phase when its deadline passes (G-407e, G-433).
    pub(super) fn expire_join_phase(&mut self, now: Now) {
        let State::Preparing(preparing) = &mut self.next.state else {
            return;
        };
        if let JoinWait::Initial { delay_ms, rest_ms, grew: true, .. } = preparing.wait
            && rest_ms > 0
        {
            preparing.wait = JoinWait::Initial {
                until_ms: now.mono_ms.saturating_add(delay_ms.min(rest_ms)),
                delay_ms,
                rest_ms: rest_ms.saturating_sub(delay_ms).max(0),
                grew: false,
            };
        } else {
            self.complete(now);
        }
    }

    /// Ends the join phase (G-431).
    fn complete(&mut self, now: Now) {
        let State::Preparing(preparing) = &mut self.next.state else {
            return;
        };
        let leader = preparing.leader.clone();
        let parked = preparing.parked.clone();
        let left_behind = |m: &&Arc<super::ClassicMember>| m.instance.is_none() && !parked.contains_key(&m.id);
        let gone: Vec<MemberId> = self.next.roster.iter().filter(left_behind).map(|m| m.id.clone()).collect();
        for id in &gone {
            self.remove(id, DepartureReason::DidNotRejoin, now);
        }
        if self.next.roster.is_empty() {
            self.become_empty(now);
        } else if parked.is_empty() {
            self.wait_again(now);
        } else {
            self.begin_generation(leader, &parked, now);
        }
    }

    fn become_empty(&mut self, now: Now) {
        self.next.generation = self.next.generation.saturating_add(1);
        self.next.state = State::Empty { since_ms: now.wall_ms };
        self.store_row();
    }

    /// Keeps waiting when only absent static members remain. They stay until their sessions expire (G-431.2).
    fn wait_again(&mut self, now: Now) {
        let wait_ms = self.next.roster.rebalance_timeout_ms().max(MIN_REPEATED_WAIT_MS);
        if let State::Preparing(preparing) = &mut self.next.state {
            preparing.wait = JoinWait::Joining { until_ms: now.mono_ms.saturating_add(wait_ms) };
        }
    }

    fn begin_generation(&mut self, previous_leader: Option<MemberId>, parked: &Parked, now: Now) {
        let group = &mut self.next;
        let oldest = || group.roster.iter().filter(|m| parked.contains_key(&m.id)).min_by_key(|m| m.join_order);
        let leader = previous_leader.filter(|id| parked.contains_key(id)).or_else(|| oldest().map(|m| m.id.clone()));
        let Some(leader) = leader else { return };
        group.generation = group.generation.saturating_add(1);
        group.rebalances = [group.rebalances[1], group.rebalances[2], Some(now.mono_ms)];
        group.restart_sessions(now);
        let until_ms = now.mono_ms.saturating_add(group.roster.rebalance_timeout_ms());
        let protocol = group.roster.elect(&leader);
        group.state = State::Completing(Completing {
            elected: Elected { leader, protocol },
            barrier: SyncBarrier { missing: group.roster.ids(), until_ms },
            parked: Parked::default(),
        });
        for (id, reply) in parked.iter() {
            let response = self.next.join_reply(id);
            self.reply(*reply, response);
        }
    }

    /// Removes a member. Its parked request gets UNKNOWN_MEMBER_ID (G-435).
    pub(super) fn remove(&mut self, id: &MemberId, reason: DepartureReason, now: Now) {
        self.departures.extend(self.next.departure(id, reason, now));
        self.next.roster.remove(id);
        self.next.sessions.remove(id);
        let parked = self.unpark(id);
        match &mut self.next.state {
            State::Empty { .. } => {}
            State::Preparing(preparing) => {
                preparing.newcomers.remove(id);
            }
            State::Completing(completing) => {
                completing.barrier.missing.remove(id);
            }
            State::Stable(stable) => {
                stable.barrier.missing.remove(id);
            }
        }
        if let Some(reply) = parked {
            self.refuse_parked(reply, Refusal::UnknownMemberId, MemberId::from(""));
        }
    }

    /// Removes and returns the member's parked request.
    pub(super) fn unpark(&mut self, id: &MemberId) -> Option<ReplyTo> {
        let reply = self.next.parked_mut()?.take(id)?;
        self.next.sync_pause(id);
        Some(reply)
    }

    /// Parks a JoinGroup or a SyncGroup. An earlier one from the same member gets REBALANCE_IN_PROGRESS (G-419 R).
    pub(super) fn park(&mut self, id: &MemberId, reply: ReplyTo) {
        let Some(parked) = self.next.parked_mut() else { return };
        let earlier = parked.get(id).copied();
        parked.insert(id.clone(), reply);
        self.next.sync_pause(id);
        if let Some(earlier) = earlier {
            self.refuse_parked(earlier, Refusal::RebalanceInProgress, id.clone());
        }
    }

    /// Removes and returns all parked requests.
    pub(super) fn unpark_all(&mut self) -> Parked {
        let parked = self.next.parked_mut().map(std::mem::take).unwrap_or_default();
        parked.keys().for_each(|id| self.next.sync_pause(id));
        parked
    }

    pub(super) fn refuse_all_parked(&mut self, refusal: Refusal) {
        for (id, reply) in self.unpark_all().iter() {
            self.refuse_parked(*reply, refusal, id.clone());
        }
    }

    /// Refuses a parked JoinGroup or SyncGroup. The group's state determines which of the two it is.
    pub(super) fn refuse_parked(&mut self, reply: ReplyTo, refusal: Refusal, member: MemberId) {
        match &self.next.state {
            State::Preparing(_) => self.reply(reply, JoinReply::refused(refusal, member)),
            State::Completing(_) => self.reply(reply, SyncReply::refused(refusal)),
            State::Empty { .. } | State::Stable(_) => {}
        }
    }
}

impl ClassicGroup {
    fn parked_mut(&mut self) -> Option<&mut Parked> {
        match &mut self.state {
            State::Preparing(preparing) => Some(&mut preparing.parked),
            State::Completing(completing) => Some(&mut completing.parked),
            State::Empty { .. } | State::Stable(_) => None,
        }
    }

    /// Builds the JoinGroup reply for the current generation. Only the leader gets the members' metadata (G-420).
    pub(super) fn join_reply(&self, id: &MemberId) -> JoinReply {
        let Some(elected) = self.elected() else {
            return JoinReply::refused(Refusal::RebalanceInProgress, id.clone());
        };
        JoinReply {
            refusal: None,
            generation: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol: Some(Arc::clone(&elected.protocol)),
            leader: elected.leader.clone(),
            member: id.clone(),
            members: if elected.leader == *id { self.joined_members(&elected.protocol) } else { Vec::new() },
            skip_assignment: false,
        }
    }

    fn joined_members(&self, protocol: &str) -> Vec<JoinedMember> {
        let joined = |m: &Arc<super::ClassicMember>| JoinedMember {
            member: m.id.clone(),
            instance: m.instance.clone(),
            metadata: m.metadata(protocol),
        };
        self.roster.iter().map(joined).collect()
    }
}
