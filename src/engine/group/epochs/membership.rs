//! Which heartbeat may join, stay in or leave a group (G-512 to G-516, G-525, G-535).

use std::sync::Arc;

use super::{AWAY, EpochGroup, EpochMember, EpochStep, GroupProtocolKind, GroupStepContext, UncommittedGroup};
use crate::group::{AnyGroup, DepartureReason, GroupReply, LeaveReply, LeavingMember};
use crate::{InstanceId, MemberId, Now, Refusal, ReplyTo, SortedMap, SortedSet};

pub(in crate::group) const JOIN: i32 = 0;
pub(in crate::group) const LEAVE: i32 = -1;

/// The epoch of a group before its first member, as in Kafka.
pub(in crate::group) const FIRST_EPOCH: i32 = 1;

/// What every heartbeat says of its member. A field that is `None` has not changed since the last one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeartbeatSender {
    pub member: MemberId,
    /// 0 to join, -1 to leave, and -2 if a static member leaves and will be back.
    pub epoch: i32,
    pub instance: Option<InstanceId>,
    pub rack: Option<String>,
    pub client_id: String,
    /// "/" followed by the address, as Kafka's tools display it.
    pub client_host: String,
    pub rebalance_timeout_ms: Option<i32>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeartbeatError {
    pub refusal: Refusal,
    pub message: Option<String>,
}

impl HeartbeatError {
    pub fn new(refusal: Refusal, message: impl Into<String>) -> Self {
        Self { refusal, message: Some(message.into()) }
    }

    /// Refuses a request for the first of these faults that applies.
    pub(in crate::group) fn unless_any<'a>(faults: impl IntoIterator<Item = (bool, &'a str)>) -> Result<(), Self> {
        let found = faults.into_iter().find(|(applies, _)| *applies);
        found.map_or(Ok(()), |(_, fault)| Err(Self::new(Refusal::InvalidRequest, fault)))
    }
}

impl From<Refusal> for HeartbeatError {
    fn from(refusal: Refusal) -> Self {
        let messages = [
            (Refusal::GroupIdNotFound, "There is no such group, or it has members of another type. Stop those first."),
            (Refusal::UnknownMemberId, "The member is not in the group. It must join again."),
            (Refusal::FencedMemberEpoch, "This is not the member's epoch. It must drop its assignment and join again."),
            (Refusal::FencedInstanceId, "Another member has taken over this instance id."),
        ];
        let message = messages.into_iter().find(|(known, _)| *known == refusal).map(|(_, text)| text.to_owned());
        Self { refusal, message }
    }
}

impl HeartbeatSender {
    pub(in crate::group) fn check(&self) -> Result<(), HeartbeatError> {
        HeartbeatError::unless_any([
            (self.member.is_empty(), "The member id is empty."),
            (self.instance.as_ref().is_some_and(InstanceId::is_empty), "The instance id is empty."),
            (self.rack.as_ref().is_some_and(String::is_empty), "The rack is empty."),
            (self.epoch == JOIN && self.rebalance_timeout_ms.is_none(), "A join needs a rebalance timeout."),
            (self.epoch == AWAY && self.instance.is_none(), "Member epoch -2 needs an instance id."),
            (self.epoch < AWAY, "The member epoch is below -2."),
        ])
    }

    /// Returns the member after this heartbeat.
    pub(in crate::group) fn updated<K: GroupProtocolKind>(
        &self,
        before: &EpochMember<K>,
        own: K,
        session_timeout_ms: i32,
    ) -> EpochMember<K> {
        EpochMember {
            id: self.member.clone(),
            instance: self.instance.clone().or_else(|| before.instance.clone()),
            rack: self.rack.clone().or_else(|| before.rack.clone()),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            session_timeout_ms,
            rebalance_timeout_ms: self.rebalance_timeout_ms.map_or(before.rebalance_timeout_ms, |ms| ms.max(0)),
            own,
            ..before.clone()
        }
    }
}

impl<K: GroupProtocolKind> EpochGroup<K> {
    /// Handles LeaveGroup, with which an administrator can remove members of any protocol (G-457).
    pub fn leave(&self, leaving: &[LeavingMember], reply: ReplyTo, context: GroupStepContext<'_>) -> EpochStep {
        let mut draft = self.draft(context);
        let mut left = Vec::new();
        // A request may list very many instance ids, so the members are not searched for each.
        let holders: SortedMap<&InstanceId, &MemberId> =
            self.members.values().filter_map(|member| Some((member.instance.as_ref()?, &member.id))).collect();
        for entry in leaving {
            let id = entry.instance.as_ref().map_or(Some(&entry.member), |instance| holders.get(instance).copied());
            let found = match id.filter(|id| draft.group.members.contains_key(id)) {
                None => Err(Refusal::UnknownMemberId),
                Some(id) if entry.member.is_empty() || *id == entry.member => Ok(id.clone()),
                Some(_) => Err(Refusal::FencedInstanceId),
            };
            if let Ok(id) = &found {
                draft.remove(id, DepartureReason::Left(entry.reason.clone()));
            }
            left.push(LeaveReply { leaving: entry.clone(), refusal: found.err() });
        }
        draft.replies.push((reply, GroupReply::Left(left)));
        K::finish_removals(draft)
    }

    /// Returns the group that a heartbeat finds in place of none, or of one of another type. A join converts a group
    /// without members. Its epochs go on, so that a commit from before is never taken for a later one (G-513, G-808).
    pub(in crate::group) fn in_place_of(other: Option<&AnyGroup>, epoch: i32, now: Now) -> Result<Self, Refusal> {
        let is_vacant = other.is_none_or(|other| other.is_empty() && other.share().is_none());
        let may_have_been_member = is_vacant || other.is_some_and(|other| other.classic().is_some());
        match epoch {
            JOIN if is_vacant => Ok(Self::new(other.map_or(0, AnyGroup::generation).max(FIRST_EPOCH), now)),
            // Kafka's GROUP_ID_NOT_FOUND would end the client. With this code it joins again.
            1.. if may_have_been_member => Err(Refusal::UnknownMemberId),
            _ => Err(Refusal::GroupIdNotFound),
        }
    }
}

impl<K: GroupProtocolKind> UncommittedGroup<'_, K> {
    /// Returns the member that a heartbeat continues, or `None` if it adds one. `owned` is what it reports, and `limit`
    /// names the setting for `max_size`.
    pub(in crate::group) fn identify(
        &mut self,
        sender: &HeartbeatSender,
        owned: Option<&SortedSet<K::Item>>,
        max_size: usize,
        limit: &str,
    ) -> Result<Option<Arc<EpochMember<K>>>, HeartbeatError> {
        if sender.epoch != JOIN {
            return Ok(Some(self.check_epoch(sender, owned)?));
        }
        let holder = sender.instance.as_ref().and_then(|instance| self.group.holder(instance));
        if let Some(holder) = holder.filter(|holder| holder.id != sender.member).cloned() {
            if holder.epoch != AWAY && !holder.is_classic() {
                let message = "Another member has this instance id, and has neither left nor timed out.";
                return Err(HeartbeatError::new(Refusal::UnreleasedInstanceId, message));
            }
            // The successor may have been a member under another instance id.
            self.remove(&sender.member, DepartureReason::Left(None));
            return Ok(self.group.take(&holder.id));
        }
        let known = self.group.members.get(&sender.member).cloned();
        if known.is_none() && self.group.members.len() >= max_size {
            let message = format!("The group has {max_size} members, which is {limit}.");
            return Err(HeartbeatError::new(Refusal::GroupMaxSizeReached, message));
        }
        Ok(known)
    }

    /// Accepts the member's epoch, or its previous one if the member has only missed a reply (G-515).
    fn check_epoch(
        &self,
        sender: &HeartbeatSender,
        owned: Option<&SortedSet<K::Item>>,
    ) -> Result<Arc<EpochMember<K>>, Refusal> {
        let member = self.group.member(&sender.member, sender.instance.as_ref())?;
        let owns_only_its_own = || owned.is_some_and(|owned| owned.iter().all(|item| K::may_report(member, *item)));
        if sender.epoch == member.epoch || (sender.epoch == member.previous_epoch && owns_only_its_own()) {
            Ok(Arc::clone(member))
        } else {
            Err(Refusal::FencedMemberEpoch)
        }
    }

    /// Returns the member that the reply describes, and whether its items may be news to it (G-525).
    pub(in crate::group) fn tell(
        &mut self,
        before: &EpochMember<K>,
        sender: &HeartbeatSender,
    ) -> Result<(Arc<EpochMember<K>>, bool), Refusal> {
        let member = Arc::clone(self.group.member(&sender.member, None)?);
        if member.epoch != sender.epoch {
            self.group.put(EpochMember { previous_epoch: sender.epoch, ..EpochMember::clone(&member) });
        }
        let is_news = sender.epoch != before.epoch || !member.assigned.keys().eq(before.assigned.keys());
        Ok((member, is_news))
    }

    /// Handles a heartbeat with the epoch -1 or -2.
    pub(in crate::group) fn leave(&mut self, sender: &HeartbeatSender) -> Result<(), Refusal> {
        let member = self.group.member(&sender.member, sender.instance.as_ref())?;
        if sender.epoch == AWAY {
            // The client has stopped working, so only the items that it may keep stay reserved.
            let mut member = EpochMember { epoch: AWAY, previous_epoch: AWAY, ..EpochMember::clone(member) };
            member.revoking.clear();
            self.time_revocation(&member, false);
            self.group.put(member);
        } else {
            self.remove(&sender.member, DepartureReason::Left(None));
        }
        Ok(())
    }
}
