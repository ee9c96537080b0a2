//! Share groups (KIP-932), whose members take records from the same partitions and acknowledge each one.
//!
//! Three kinds of state make up a group, and only the last is stored:
//!
//! - The members (this file). Each is assigned all partitions of its topics, because there is one broker to fetch from.
//! - A [`ShareSession`] for each member that fetches. It is independent of the membership, as in Kafka.
//! - A [`ShareWindow`] for each partition, which knows the records that are in flight.
//!
//! After a restart, members are told to join again, and the records that they held are available.

mod acknowledgment;
pub mod letters;
mod offer;
mod session;
#[cfg(test)]
mod tests;
mod window;

use std::sync::Arc;

use bytes::Bytes;

use super::consumer::{HeartbeatReply, MAX_NAMES, TopicParts};
use super::epochs::HeartbeatError;
use super::roster::{member_bytes, names_bytes};
use super::{
    ClassicMember, Deadlines, DepartureReason, GroupDescription, GroupSettings, MemberDeparture, MemberDescription,
};
use crate::catalog::{Catalog, Topic};
use crate::shared_map::SharedMap;
use crate::{MemberId, Now, Refusal, SortedSet, TopicId, TopicName};

pub use acknowledgment::{AckBatch, AckType};
pub use offer::{ShareOffer, bytes_to_send};
pub use session::{
    ParkedShareFetch, ShareFetchTicket, ShareSession, ShareSessionEpoch, ShareSessionKey, ShareSessionView,
};
pub use window::{
    AcquireAllowance, AcquiredRange, AcquisitionLock, DeadLetterRange, DeliveryTally, GiveUpCause, GiveUpFate,
    GivenUpCounts, PendingDeadLetters, SharePosition, ShareWindow, ShareWindowRow, ShareWindowView,
};

/// The protocol type that ListGroups reports.
pub const SHARE: &str = "share";
/// The name of Kafka's only assignor for share groups.
pub const ASSIGNOR: &str = "simple";

/// The limit on a group id and a member id. Every session and lock holds them.
const MAX_ID_BYTES: usize = 255;

/// The most that Kafka allows for `group.share.max.size`. A description lists all partitions for each member.
const MAX_MEMBERS: usize = 1_000;

const JOIN: i32 = 0;
const LEAVE: i32 = -1;

/// The members of a share group. It is cheap to clone, because members are shared and copied when they change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareGroup {
    epoch: i32,
    members: SharedMap<MemberId, Arc<ShareMember>>,
    /// When each member's session times out.
    sessions: Deadlines,
    /// The estimated memory of the members.
    bytes: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareMember {
    pub id: MemberId,
    pub rack: Option<String>,
    pub client_id: String,
    pub client_host: String,
    /// The topics need not exist.
    pub names: Arc<SortedSet<TopicName>>,
    pub epoch: i32,
    /// The epoch that the member still has if it missed the reply with `epoch`.
    previous_epoch: i32,
    /// The topics of its last assignment, each with its number of partitions.
    told: Vec<(TopicId, i32)>,
    session_timeout_ms: i32,
    heard_mono_ms: i64,
    /// Its estimated memory.
    bytes: usize,
}

/// A field that is `None` has not changed since the member's last heartbeat.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareHeartbeat {
    pub member: MemberId,
    /// 0 to join, and -1 to leave.
    pub epoch: i32,
    pub rack: Option<String>,
    pub client_id: String,
    pub client_host: String,
    pub names: Option<Arc<SortedSet<TopicName>>>,
}

/// What a heartbeat needs to know besides its group.
#[derive(Debug, Clone, Copy)]
pub struct ShareContext<'a> {
    pub catalog: &'a Catalog,
    pub settings: GroupSettings,
    /// The most members that the group may have.
    pub max_size: usize,
    pub now: Now,
}

#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub struct ShareStep {
    pub next: ShareGroup,
    pub departures: Vec<MemberDeparture>,
}

/// Whether a group or a member may have this id.
pub fn is_valid_id(id: &str) -> bool {
    !id.trim().is_empty() && id.len() <= MAX_ID_BYTES
}

impl ShareHeartbeat {
    /// Checks what needs no group (G-701).
    pub fn check(&self, group: &str) -> Result<(), HeartbeatError> {
        let names = self.names.as_ref().map_or(0, |names| names.len());
        let faults = [
            (!is_valid_id(group), "The group id is empty, or longer than 255 bytes."),
            (!is_valid_id(self.member.as_str()), "The member id is empty, or longer than 255 bytes."),
            (self.rack.as_ref().is_some_and(String::is_empty), "The rack is empty."),
            (self.epoch == JOIN && names == 0, "A join needs topic names."),
            (names > MAX_NAMES, "There are too many topic names."),
            (self.epoch < LEAVE, "The member epoch is below -1."),
        ];
        let fault = faults.into_iter().find(|(applies, _)| *applies);
        fault.map_or(Ok(()), |(_, fault)| Err(HeartbeatError::new(Refusal::InvalidRequest, fault)))
    }
}

impl Default for ShareGroup {
    fn default() -> Self {
        Self { epoch: 1, members: SharedMap::default(), sessions: Deadlines::default(), bytes: 0 }
    }
}

impl ShareGroup {
    /// Handles ShareGroupHeartbeat (G-702).
    pub fn heartbeat(
        &self,
        request: &ShareHeartbeat,
        context: ShareContext<'_>,
    ) -> Result<(HeartbeatReply, ShareStep), Refusal> {
        let known = self.members.get(&request.member);
        let mut step = ShareStep { next: self.clone(), departures: Vec::new() };
        match (known, request.epoch) {
            (None, JOIN) if self.members.len() >= context.max_size.min(MAX_MEMBERS) => {
                return Err(Refusal::GroupMaxSizeReached);
            }
            (_, JOIN) => {}
            (None, _) => return Err(Refusal::UnknownMemberId),
            (Some(member), LEAVE) => {
                step.remove(member, DepartureReason::Left(None), context.now);
                let left = HeartbeatReply { member: member.id.clone(), epoch: LEAVE, interval_ms: 0, assignment: None };
                return Ok((left, step));
            }
            (Some(member), epoch) if epoch == member.epoch || epoch == member.previous_epoch => {}
            (Some(_), _) => return Err(Refusal::FencedMemberEpoch),
        }
        let names = request.names.as_ref().or(known.map(|member| &member.names)).cloned().unwrap_or_default();
        let told: Vec<_> = topics(&names, context.catalog).map(|topic| (topic.id, topic.partition_count())).collect();
        let is_unchanged = known.is_some_and(|member| member.names == names && member.told == told);
        if !is_unchanged {
            step.next.raise_epoch();
        }
        let rack = request.rack.clone().or_else(|| known?.rack.clone());
        let texts = [request.member.as_str(), rack.as_deref().unwrap_or_default(), &request.client_id];
        let member = ShareMember {
            bytes: member_bytes(&texts, &[]).saturating_add(names_bytes(&names)),
            id: request.member.clone(),
            rack,
            client_id: request.client_id.clone(),
            client_host: request.client_host.clone(),
            names,
            epoch: step.next.epoch,
            previous_epoch: request.epoch,
            told,
            session_timeout_ms: context.settings.share_session_timeout_ms,
            heard_mono_ms: context.now.mono_ms,
        };
        // A member that repeats its topics or an older epoch may have missed a reply.
        let is_informed = is_unchanged && request.names.is_none() && known.is_some_and(|m| m.epoch == request.epoch);
        let reply = HeartbeatReply {
            member: member.id.clone(),
            epoch: member.epoch,
            interval_ms: context.settings.share_heartbeat_interval_ms,
            assignment: (!is_informed).then(|| member.assignment(context.catalog)),
        };
        step.next.bytes = self.bytes.saturating_sub(known.map_or(0, |known| known.bytes)).saturating_add(member.bytes);
        step.next.sessions.set(&member.id, context.now.mono_ms.saturating_add(member.session_timeout_ms.into()));
        step.next.members.insert(member.id.clone(), Arc::new(member));
        Ok((reply, step))
    }

    /// Removes the members whose session has timed out.
    pub fn expire(&self, now: Now) -> ShareStep {
        let mut step = ShareStep { next: self.clone(), departures: Vec::new() };
        for member in self.sessions.due(now.mono_ms).filter_map(|id| self.members.get(id)) {
            step.remove(member, DepartureReason::SessionTimedOut, now);
        }
        step
    }

    fn raise_epoch(&mut self) {
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
    }

    /// Returns the end of the first session to time out, in monotonic milliseconds.
    pub fn deadline(&self) -> Option<i64> {
        self.sessions.first()
    }

    pub fn epoch(&self) -> i32 {
        self.epoch
    }

    pub fn members(&self) -> impl Iterator<Item = &ShareMember> {
        self.members.values().map(Arc::as_ref)
    }

    /// Estimates the memory of its members.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn member_count(&self) -> usize {
        self.members.len()
    }

    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// The state's name, as Kafka spells it.
    pub fn state_name(&self) -> &'static str {
        if self.is_empty() { "Empty" } else { "Stable" }
    }

    pub fn subscribed_topics(&self) -> SortedSet<TopicName> {
        self.members().flat_map(|member| member.names.iter()).cloned().collect()
    }

    /// Describes it in the terms of a classic group. No member owns a partition.
    pub(crate) fn describe_as_classic(&self) -> GroupDescription {
        let describe = |member: &ShareMember| MemberDescription {
            member: member.id.clone(),
            instance: None,
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            metadata: Bytes::new(),
            assignment: Bytes::new(),
        };
        GroupDescription {
            state: self.state_name(),
            protocol_type: SHARE.to_owned(),
            protocol: ASSIGNOR.to_owned(),
            members: self.members().map(describe).collect(),
        }
    }
}

impl ShareStep {
    fn remove(&mut self, member: &ShareMember, reason: DepartureReason, now: Now) {
        self.next.members.remove(&member.id);
        self.next.sessions.remove(&member.id);
        self.next.bytes = self.next.bytes.saturating_sub(member.bytes);
        self.next.raise_epoch();
        let logged = ClassicMember {
            id: member.id.clone(),
            instance: None,
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            session_timeout_ms: member.session_timeout_ms,
            rebalance_timeout_ms: 0,
            protocols: Vec::new(),
            assignment: Bytes::new(),
            join_order: 0,
        };
        let silent_ms = now.mono_ms.saturating_sub(member.heard_mono_ms);
        let members_left = self.next.members.len();
        self.departures.push(MemberDeparture { member: Arc::new(logged), reason, silent_ms, members_left });
    }
}

impl ShareMember {
    /// Returns all partitions of the member's topics.
    pub fn assignment(&self, catalog: &Catalog) -> Vec<TopicParts> {
        let whole = |topic: &Arc<Topic>| TopicParts {
            id: topic.id,
            name: topic.name.clone(),
            indexes: (0..topic.partition_count()).collect(),
        };
        topics(&self.names, catalog).map(whole).collect()
    }
}

fn topics<'a>(names: &'a SortedSet<TopicName>, catalog: &'a Catalog) -> impl Iterator<Item = &'a Arc<Topic>> {
    names.iter().filter_map(|name| catalog.topic(name.as_str()))
}
