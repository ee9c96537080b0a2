//! JoinGroup: validates the request and adds, updates or replaces a member (G-411 to G-427).

use std::sync::Arc;

use bytes::Bytes;

use super::roster::MemberSet;
use super::{
    ClassicGroup, ClassicMember, DepartureReason, GroupConfig, GroupStep, JoinReply, JoinRequest, JoinVersion,
    JoinWait, Parked, Preparing, State,
};
use crate::{MemberId, Now, Refusal, ReplyTo};

/// The session timeout of a new member until it gets its first JoinGroup response (G-402, G-434).
const NEWCOMER_SESSION_MS: i64 = 300_000;

/// The limit on issued but unused member ids in a group, which bounds memory. At the limit, the id that expires first
/// is dropped. Its client gets UNKNOWN_MEMBER_ID and requests another.
const MAX_PENDING: usize = 10_000;

enum JoinKind {
    /// The client is issued a member id and must join again with it (G-412).
    NeedsId,
    New(MemberId),
    /// A restarted static member replaces the member with this id (G-426).
    Replaces(MemberId),
    Rejoin,
}

/// Handles JoinGroup for a group that does not exist. The returned step creates the group (G-411).
///
/// # Errors
/// The reply for a request that is invalid or already has a member id. No group is created then.
pub fn join_unknown(
    join: &JoinRequest,
    reply: ReplyTo,
    config: &GroupConfig,
    now: Now,
) -> Result<GroupStep, JoinReply> {
    let group = ClassicGroup::new(now);
    let result = check_session(join, config).and_then(|()| {
        let known = if join.member.is_empty() { Ok(()) } else { Err(Refusal::UnknownMemberId) };
        known.and_then(|()| group.check_protocols(join))
    });
    match result {
        Ok(()) => Ok(GroupStep { row_changed: true, ..group.join(join, reply, config, now) }),
        Err(refusal) => Err(JoinReply::refused(refusal, join.member.clone())),
    }
}

pub(super) fn check_session(join: &JoinRequest, config: &GroupConfig) -> Result<(), Refusal> {
    let allowed = config.min_session_timeout_ms..=config.max_session_timeout_ms;
    if allowed.contains(&join.session_timeout_ms) { Ok(()) } else { Err(Refusal::InvalidSessionTimeout) }
}

impl ClassicGroup {
    /// Handles JoinGroup. A refusal is one of the step's replies, because it may also change the group:
    /// MEMBER_ID_REQUIRED issues an id, and a full group removes the member.
    pub fn join(&self, join: &JoinRequest, reply: ReplyTo, config: &GroupConfig, now: Now) -> GroupStep {
        let mut step = GroupStep::of(self);
        if let Err(refusal) = check_session(join, config) {
            step.reply(reply, JoinReply::refused(refusal, join.member.clone()));
        } else if !self.has_capacity(join, config) {
            step.refuse_as_full(join, reply, now);
        } else {
            match self.check_protocols(join).and_then(|()| self.join_kind(join)) {
                Err(refusal) => step.reply(reply, JoinReply::refused(refusal, join.member.clone())),
                Ok(JoinKind::NeedsId) => step.issue_member_id(join, reply, now),
                Ok(JoinKind::New(id)) => step.add(id, join, reply, config, now),
                Ok(JoinKind::Replaces(old)) => step.replace(&old, join, reply, now),
                Ok(JoinKind::Rejoin) => step.rejoin(join, reply, now),
            }
        }
        step
    }

    /// Returns the request's member id. If it has none, the id is looked up by instance id.
    fn joining_member<'a>(&'a self, join: &'a JoinRequest) -> &'a MemberId {
        let holder = join.instance.as_ref().and_then(|instance| self.roster.holder(instance));
        holder.filter(|_| join.member.is_empty()).unwrap_or(&join.member)
    }

    /// Checks the size limit (G-418). During a rebalance only members that have rejoined count, so an oversized group
    /// shrinks to the limit.
    fn has_capacity(&self, join: &JoinRequest, config: &GroupConfig) -> bool {
        let id = self.joining_member(join);
        match &self.state {
            State::Empty { .. } => true,
            State::Preparing(preparing) => {
                preparing.parked.contains_key(id) || preparing.parked.len() < config.max_size
            }
            State::Completing(_) | State::Stable(_) => self.roster.contains(id) || self.roster.len() < config.max_size,
        }
    }

    fn check_protocols(&self, join: &JoinRequest) -> Result<(), Refusal> {
        let fits = if self.roster.is_empty() {
            !join.protocol_type.is_empty() && !join.protocols.is_empty()
        } else {
            self.protocol_type.as_deref() == Some(join.protocol_type.as_str())
                && self.roster.all_support_one_of(&join.protocols)
        };
        if fits { Ok(()) } else { Err(Refusal::InconsistentGroupProtocol) }
    }

    fn join_kind(&self, join: &JoinRequest) -> Result<JoinKind, Refusal> {
        if join.member.is_empty() {
            let holder = join.instance.as_ref().map(|instance| self.roster.holder(instance));
            return Ok(match holder {
                None if join.version >= JoinVersion::V4 => JoinKind::NeedsId,
                None | Some(None) => JoinKind::New(join.fresh_member.clone()),
                Some(Some(old)) => JoinKind::Replaces(old.clone()),
            });
        }
        if self.pending.contains(&join.member) {
            // Only dynamic members are issued ids, so a static member cannot own this one (G-421 R).
            let known = join.instance.is_none();
            return if known { Ok(JoinKind::New(join.member.clone())) } else { Err(Refusal::UnknownMemberId) };
        }
        self.check_member(&join.member, join.instance.as_ref())?;
        Ok(JoinKind::Rejoin)
    }

    /// Replaces `old` with `new` in the state. That includes the sync barrier, where the old id would later cause a
    /// rebalance (G-427 R).
    fn rename(&mut self, old: &MemberId, new: &MemberId, now: Now) {
        self.sessions.remove(old);
        self.restart_session(new, now);
        match &mut self.state {
            State::Empty { .. } => {}
            State::Preparing(preparing) => {
                preparing.leader = preparing.leader.take().map(|id| if id == *old { new.clone() } else { id });
                if preparing.newcomers.take(old).is_some() {
                    preparing.newcomers.insert(new.clone(), ());
                    let until = now.mono_ms.saturating_add(NEWCOMER_SESSION_MS);
                    self.sessions.set(new, until);
                }
            }
            State::Completing(completing) => {
                completing.elected.rename(old, new);
                completing.barrier.rename(old, new);
            }
            State::Stable(stable) => {
                stable.elected.rename(old, new);
                stable.barrier.rename(old, new);
            }
        }
    }

    /// Whether the group is Stable and would choose its protocol again.
    fn keeps_protocol(&self) -> bool {
        match &self.state {
            State::Stable(stable) => self.roster.elect(&stable.elected.leader) == stable.elected.protocol,
            State::Empty { .. } | State::Preparing(_) | State::Completing(_) => false,
        }
    }

    /// Before version 9, a replaced leader gets the *old* leader's id and no members. It then acts as a follower and
    /// does not compute a new assignment.
    fn replacement_reply(&self, new: &MemberId, join: &JoinRequest, previous_leader: Option<MemberId>) -> JoinReply {
        let mut response = self.join_reply(new);
        if join.version >= JoinVersion::V9 {
            response.skip_assignment = response.leader == *new;
        } else {
            response.leader = previous_leader.unwrap_or(response.leader);
            response.members.clear();
        }
        response
    }
}

impl GroupStep {
    /// Replies GROUP_MAX_SIZE_REACHED with an empty member id (G-418). The member or its issued id is removed, because
    /// the rebalance would otherwise wait for it (G-407d).
    fn refuse_as_full(&mut self, join: &JoinRequest, reply: ReplyTo, now: Now) {
        self.reply(reply, JoinReply::refused(Refusal::GroupMaxSizeReached, MemberId::from("")));
        if self.next.pending.contains(&join.member) {
            self.next.pending.remove(&join.member);
            self.complete_if_all_joined(now);
        } else if self.next.check_member(&join.member, join.instance.as_ref()).is_ok() {
            self.remove(&join.member, DepartureReason::GroupFull, now);
            self.rebalance_after_removal(now);
        }
    }

    fn issue_member_id(&mut self, join: &JoinRequest, reply: ReplyTo, now: Now) {
        let until = now.mono_ms.saturating_add(i64::from(join.session_timeout_ms));
        let pending = &mut self.next.pending;
        let first = pending.iter().next().filter(|_| pending.len() >= MAX_PENDING).map(|(id, _)| id.clone());
        if let Some(id) = &first {
            pending.remove(id);
        }
        pending.set(&join.fresh_member, until);
        self.reply(reply, JoinReply::refused(Refusal::MemberIdRequired, join.fresh_member.clone()));
    }

    fn add(&mut self, id: MemberId, join: &JoinRequest, reply: ReplyTo, config: &GroupConfig, now: Now) {
        self.next.pending.remove(&id);
        if self.next.roster.is_empty() {
            self.next.protocol_type = Some(Arc::from(join.protocol_type.as_str()));
        }
        let join_order = self.next.roster.next_join_order();
        self.next.roster.put(member_of(join, id.clone(), join_order, Bytes::new()));
        let until = now.mono_ms.saturating_add(NEWCOMER_SESSION_MS);
        self.next.sessions.set(&id, until);
        self.open_initial(config, now);
        self.open_rebalance(now);
        if let State::Preparing(preparing) = &mut self.next.state {
            preparing.newcomers.insert(id.clone(), ());
            if let JoinWait::Initial { grew, .. } = &mut preparing.wait {
                // The first member starts the initial delay. Only later members extend it.
                *grew = join_order > 0;
            }
        }
        self.park(&id, reply);
        self.complete_if_all_joined(now);
    }

    /// Starts the initial rebalance delay when the first member joins an empty group (G-433).
    fn open_initial(&mut self, config: &GroupConfig, now: Now) {
        if !matches!(self.next.state, State::Empty { .. }) {
            return;
        }
        let delay_ms = i64::from(config.initial_rebalance_delay_ms).max(0);
        let until_ms = now.mono_ms.saturating_add(delay_ms);
        let rest_ms = self.next.roster.rebalance_timeout_ms().saturating_sub(delay_ms).max(0);
        let wait = JoinWait::Initial { until_ms, delay_ms, rest_ms, grew: false };
        let parked = Parked::default();
        let newcomers = MemberSet::default();
        self.next.state = State::Preparing(Preparing { wait, leader: None, parked, newcomers });
    }

    fn rejoin(&mut self, join: &JoinRequest, reply: ReplyTo, now: Now) {
        let Some(member) = self.next.roster.get(&join.member) else {
            return;
        };
        // The protocols are unchanged only if names, order and metadata all match (G-415).
        let same = member.protocols == join.protocols;
        let keeps_generation = match &self.next.state {
            State::Empty { .. } | State::Preparing(_) => false,
            State::Completing(_) => same,
            State::Stable(stable) => same && stable.elected.leader != join.member,
        };
        if keeps_generation {
            let response = self.next.join_reply(&join.member);
            self.reply(reply, response);
            return;
        }
        let join_order = member.join_order;
        let assignment = member.assignment.clone();
        let mut updated = member_of(join, join.member.clone(), join_order, assignment);
        updated.instance.clone_from(&member.instance);
        self.next.roster.put(updated);
        self.open_rebalance(now);
        self.park(&join.member, reply);
        self.complete_if_all_joined(now);
    }

    /// Replaces a static member with its restarted process and fences the old member id (G-426).
    fn replace(&mut self, old: &MemberId, join: &JoinRequest, reply: ReplyTo, now: Now) {
        let Some(member) = self.next.roster.get(old) else {
            return;
        };
        let new = join.fresh_member.clone();
        let successor = member_of(join, new.clone(), member.join_order, member.assignment.clone());
        let previous_leader = self.next.elected().map(|elected| elected.leader.clone());
        if let Some(reply) = self.unpark(old) {
            self.refuse_parked(reply, Refusal::FencedInstanceId, old.clone());
        }
        self.next.roster.remove(old);
        self.next.roster.put(successor);
        self.next.rename(old, &new, now);
        if self.next.keeps_protocol() {
            let response = self.next.replacement_reply(&new, join, previous_leader);
            self.reply(reply, response);
            self.store_row();
        } else {
            self.open_rebalance(now);
            self.park(&new, reply);
            self.complete_if_all_joined(now);
        }
    }
}

fn member_of(join: &JoinRequest, id: MemberId, join_order: u64, assignment: Bytes) -> ClassicMember {
    ClassicMember {
        id,
        instance: join.instance.clone(),
        client_id: join.client_id.clone(),
        client_host: join.client_host.clone(),
        session_timeout_ms: join.session_timeout_ms,
        rebalance_timeout_ms: join.rebalance_timeout_ms.max(0),
        protocols: join.protocols.clone(),
        assignment,
        join_order,
    }
}
