//! A group's requests, replies and settings, independent of the wire format.

use super::settings::GroupTuning;
use std::sync::Arc;

use bytes::Bytes;

use crate::{InstanceId, MemberClaim, MemberId, Refusal};

/// The broker's settings for groups (G-402).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GroupConfig {
    /// `group.min.session.timeout.ms`.
    pub min_session_timeout_ms: i32,
    /// `group.max.session.timeout.ms`.
    pub max_session_timeout_ms: i32,
    /// `group.initial.rebalance.delay.ms`. With 0, the first join completes at once.
    pub initial_rebalance_delay_ms: i32,
    /// `group.max.size`, in members.
    pub max_size: usize,
    /// `group.consumer.session.timeout.ms`. Members of the consumer protocol do not choose their own (G-502).
    pub consumer_session_timeout_ms: i32,
    /// `group.consumer.heartbeat.interval.ms`.
    pub consumer_heartbeat_interval_ms: i32,
    pub tuning: GroupTuning,
}

impl GroupConfig {
    /// `group.consumer.max.size`.
    pub fn consumer_max_size(&self) -> usize {
        self.tuning.consumer_max_size.unwrap_or(self.max_size)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JoinRequest {
    /// Empty if the client has no member id yet.
    pub member: MemberId,
    /// Its `group.instance.id`, if it is static.
    pub instance: Option<InstanceId>,
    pub client_id: String,
    /// "/" followed by the address, as Kafka's tools display it.
    pub client_host: String,
    pub session_timeout_ms: i32,
    /// The time allowed to rejoin and to sync. Version 0 uses the session timeout (G-415).
    pub rebalance_timeout_ms: i32,
    /// For example "consumer" or "connect".
    pub protocol_type: String,
    /// The supported protocols in order of preference, each with opaque metadata.
    pub protocols: Vec<(String, Bytes)>,
    pub version: JoinVersion,
    /// An unused member id, in case the request needs one (G-414).
    pub fresh_member: MemberId,
}

/// The JoinGroup versions at which the behavior changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum JoinVersion {
    /// A member without an id joins at once.
    V0,
    /// A dynamic member without an id is issued one and must join again with it (G-412).
    V4,
    /// In addition, a returning static leader can be told to skip the assignment (G-426).
    V9,
}

impl JoinVersion {
    pub fn of(version: i16) -> Self {
        match version {
            ..4 => Self::V0,
            4..9 => Self::V4,
            9.. => Self::V9,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JoinReply {
    pub refusal: Option<Refusal>,
    pub generation: i32,
    pub protocol_type: Option<Arc<str>>,
    pub protocol: Option<Arc<str>>,
    pub leader: MemberId,
    /// The member id that the client must use from now on.
    pub member: MemberId,
    /// All members in the reply to the leader. It is empty for followers.
    pub members: Vec<JoinedMember>,
    /// Whether the leader must keep the current assignment.
    pub skip_assignment: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JoinedMember {
    pub member: MemberId,
    /// It is not sent before version 5 (C-84).
    pub instance: Option<InstanceId>,
    /// The member's metadata for the chosen protocol.
    pub metadata: Bytes,
}

impl JoinReply {
    /// Builds an error reply with the field values that Kafka uses (G-417).
    pub fn refused(refusal: Refusal, member: MemberId) -> Self {
        Self {
            refusal: Some(refusal),
            generation: -1,
            protocol_type: None,
            protocol: None,
            leader: MemberId::from(""),
            member,
            members: Vec::new(),
            skip_assignment: false,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SyncRequest {
    pub claim: MemberClaim,
    /// This and `protocol` are `None` before version 5, and are then not checked (G-441).
    pub protocol_type: Option<String>,
    pub protocol: Option<String>,
    /// Only the leader's assignments are used.
    pub assignments: Vec<(MemberId, Bytes)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SyncReply {
    pub refusal: Option<Refusal>,
    pub protocol_type: Option<Arc<str>>,
    pub protocol: Option<Arc<str>>,
    /// The member's assignment as the leader encoded it. An empty one is valid (G-447).
    pub assignment: Bytes,
}

impl SyncReply {
    pub fn refused(refusal: Refusal) -> Self {
        Self { refusal: Some(refusal), protocol_type: None, protocol: None, assignment: Bytes::new() }
    }
}

/// One entry of a LeaveGroup. Before version 3, a request has exactly one, without an instance id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeavingMember {
    /// Empty if an administrator names only the instance id.
    pub member: MemberId,
    pub instance: Option<InstanceId>,
    /// The client's own text, from version 5 on.
    pub reason: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaveReply {
    pub leaving: LeavingMember,
    pub refusal: Option<Refusal>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GroupReply {
    Joined(JoinReply),
    Synced(SyncReply),
    Heartbeat(Result<(), Refusal>),
    /// One result for each entry of the LeaveGroup, in request order.
    Left(Vec<LeaveReply>),
}

impl From<JoinReply> for GroupReply {
    fn from(response: JoinReply) -> Self {
        Self::Joined(response)
    }
}

impl From<SyncReply> for GroupReply {
    fn from(response: SyncReply) -> Self {
        Self::Synced(response)
    }
}
