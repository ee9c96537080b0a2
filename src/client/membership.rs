//! Consumer group membership with the classic protocol, and offset commits.

use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use kafka_protocol::messages::consumer_protocol_assignment::TopicPartition;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::offset_fetch_response::OffsetFetchResponsePartition;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, HeartbeatRequest, JoinGroupRequest, JoinGroupResponse,
    LeaveGroupRequest, LeaveGroupResponse, OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest,
    OffsetFetchResponse, SyncGroupRequest,
};
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};

use oncelog_engine::SortedMap;

use super::cluster::{RequestRecipient, text};
use super::codes::{ILLEGAL_GENERATION, MEMBER_ID_REQUIRED, REBALANCE_IN_PROGRESS, UNKNOWN_MEMBER_ID};
use super::{ClientError, ClusterClient, PartitionName};

/// The only supported assignor.
const PROTOCOL: &str = "roundrobin";

/// The maximum number of join attempts while other members keep triggering rebalances.
const MAX_JOIN_ATTEMPTS: usize = 10;

pub const SESSION_TIMEOUT: Duration = Duration::from_secs(10);

/// A consumer's membership in one generation of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupMembership {
    group: String,
    generation: i32,
    id: StrBytes,
    pub assigned: Vec<PartitionName>,
}

impl GroupMembership {
    pub(crate) fn generation_and_id(&self) -> (i32, &str) {
        (self.generation, self.id.as_str())
    }
}

/// Returns whether an error from a join, heartbeat or commit means that the member must join again.
pub fn must_rejoin(failure: &ClientError) -> bool {
    matches!(failure.code(), Some(ILLEGAL_GENERATION | UNKNOWN_MEMBER_ID | REBALANCE_IN_PROGRESS))
}

impl ClusterClient {
    /// Joins a group and subscribes to the topics of `parts`. `earlier` is the previous membership, if any.
    pub async fn join(
        &mut self,
        group: &str,
        parts: &[PartitionName],
        earlier: Option<&GroupMembership>,
    ) -> Result<GroupMembership, ClientError> {
        let recipient = RequestRecipient::Group(group.to_owned());
        let mut id = earlier.map(|member| member.id.clone()).unwrap_or_default();
        let mut last_error = ClientError::protocol("JoinGroup", "the group keeps rebalancing");
        for _ in 0..MAX_JOIN_ATTEMPTS {
            let response = self.call(&recipient, 2..=5, &join_request(group, &id, parts)?).await?;
            // Rejoining with the same id keeps the coordinator from waiting for the old member.
            id = response.member_id.clone();
            match response.error_code {
                0 => {}
                MEMBER_ID_REQUIRED => continue,
                code => {
                    self.forget(&recipient);
                    return Err(ClientError::Refused { what: "JoinGroup", code });
                }
            }
            match self.sync(group, &response, parts).await {
                Ok(assigned) => {
                    return Ok(GroupMembership {
                        group: group.to_owned(),
                        generation: response.generation_id,
                        id,
                        assigned,
                    });
                }
                Err(failure) if failure.code() == Some(REBALANCE_IN_PROGRESS) => last_error = failure,
                Err(failure) => return Err(failure),
            }
        }
        Err(last_error)
    }

    async fn sync(
        &mut self,
        group: &str,
        joined: &JoinGroupResponse,
        parts: &[PartitionName],
    ) -> Result<Vec<PartitionName>, ClientError> {
        let leads = joined.leader == joined.member_id;
        let request = SyncGroupRequest::default()
            .with_group_id(text(group).into())
            .with_generation_id(joined.generation_id)
            .with_member_id(joined.member_id.clone())
            .with_assignments(if leads { self.assign_round_robin(joined, parts).await? } else { Vec::new() });
        let recipient = RequestRecipient::Group(group.to_owned());
        assigned(self.call_with_retry(&recipient, 0..=3, &request, |response| response.error_code).await?.assignment)
    }

    /// Assigns each partition to one of the members that subscribe to its topic. `own` has those of this member's topics.
    async fn assign_round_robin(
        &mut self,
        joined: &JoinGroupResponse,
        own: &[PartitionName],
    ) -> Result<Vec<SyncGroupRequestAssignment>, ClientError> {
        let mut parts = own.to_vec();
        let mut members = Vec::new();
        for member in &joined.members {
            let subscription: ConsumerProtocolSubscription = unversioned(member.metadata.clone())?;
            for topic in &subscription.topics {
                if parts.iter().any(|part| *part.topic == **topic) {
                    continue;
                }
                // As in the Java client, a topic that is missing or denied has no partitions to assign.
                match self.topic(topic).await {
                    Err(refusal) if refusal.code().is_some() => {}
                    found => parts.extend(found?.parts()),
                }
            }
            members.push((&member.member_id, subscription.topics, Vec::new()));
        }
        for (n, part) in parts.iter().enumerate() {
            let mut subscribers: Vec<_> =
                members.iter_mut().filter(|(_, topics, _)| topics.iter().any(|topic| **topic == *part.topic)).collect();
            let turn = n % subscribers.len().max(1);
            if let Some((_, _, assigned)) = subscribers.get_mut(turn) {
                let topic = TopicPartition::default().with_topic(text(&part.topic).into());
                assigned.push(topic.with_partitions(vec![part.index]));
            }
        }
        let assignments = members.into_iter().map(|(id, _, assigned)| {
            let assignment = versioned(&ConsumerProtocolAssignment::default().with_assigned_partitions(assigned))?;
            Ok(SyncGroupRequestAssignment::default().with_member_id(id.clone()).with_assignment(assignment))
        });
        assignments.collect()
    }

    pub async fn heartbeat(&mut self, member: &GroupMembership) -> Result<(), ClientError> {
        let request = HeartbeatRequest::default()
            .with_group_id(text(&member.group).into())
            .with_generation_id(member.generation)
            .with_member_id(member.id.clone());
        self.call_with_retry(&RequestRecipient::Group(member.group.clone()), 0..=3, &request, |response| {
            response.error_code
        })
        .await
        .map(drop)
    }

    pub async fn leave(&mut self, member: &GroupMembership) -> Result<(), ClientError> {
        let request =
            LeaveGroupRequest::default().with_group_id(text(&member.group).into()).with_member_id(member.id.clone());
        self.call_with_retry(&RequestRecipient::Group(member.group.clone()), 0..=2, &request, |response| {
            response.error_code
        })
        .await
        .map(drop)
    }

    /// Removes a static member from its group. Fails with UNKNOWN_MEMBER_ID if none has this instance id.
    pub async fn remove_member(&mut self, group: &str, instance_id: &str) -> Result<(), ClientError> {
        let member = MemberIdentity::default()
            .with_group_instance_id(Some(text(instance_id)))
            .with_reason(Some(text("removed with oncelog group remove-member")));
        let request = LeaveGroupRequest::default().with_group_id(text(group).into()).with_members(vec![member]);
        let code =
            |response: &LeaveGroupResponse| response.members.first().map_or(response.error_code, |it| it.error_code);
        self.call_with_retry(&RequestRecipient::Group(group.to_owned()), 3..=5, &request, code).await.map(drop)
    }

    /// Commits offsets for a group without members. If the group has members, [`must_rejoin`] is true for the error.
    pub async fn reset(&mut self, group: &str, offsets: &SortedMap<PartitionName, i64>) -> Result<(), ClientError> {
        let non_member =
            GroupMembership { group: group.to_owned(), generation: -1, id: text(""), assigned: Vec::new() };
        self.commit(&non_member, offsets).await
    }

    pub async fn commit(
        &mut self,
        member: &GroupMembership,
        offsets: &SortedMap<PartitionName, i64>,
    ) -> Result<(), ClientError> {
        let mut topics: SortedMap<&str, Vec<OffsetCommitRequestPartition>> = SortedMap::new();
        for (part, offset) in offsets {
            let partition = OffsetCommitRequestPartition::default().with_partition_index(part.index);
            let partition = partition.with_committed_offset(*offset).with_committed_metadata(Some(text("")));
            topics.entry(&part.topic).or_default().push(partition);
        }
        let topic = |(name, partitions)| {
            OffsetCommitRequestTopic::default().with_name(text(name).into()).with_partitions(partitions)
        };
        let request = OffsetCommitRequest::default()
            .with_group_id(text(&member.group).into())
            .with_generation_id_or_member_epoch(member.generation)
            .with_member_id(member.id.clone())
            .with_topics(topics.into_iter().map(topic).collect());
        let code = |response: &OffsetCommitResponse| {
            let codes =
                response.topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.error_code);
            codes.into_iter().find(|code| *code != 0).unwrap_or(0)
        };
        self.call_with_retry(&RequestRecipient::Group(member.group.clone()), 2..=7, &request, code).await.map(drop)
    }

    /// Returns the group's committed offset, if any. Waits while a transaction has an offset pending (KIP-447).
    pub async fn committed(&mut self, group: &str, part: &PartitionName) -> Result<Option<i64>, ClientError> {
        let topic = OffsetFetchRequestTopic::default().with_name(text(&part.topic).into());
        let topic = topic.with_partition_indexes(vec![part.index]);
        let request = OffsetFetchRequest::default()
            .with_group_id(text(group).into())
            .with_topics(Some(vec![topic]))
            .with_require_stable(true);
        fn answer(response: &OffsetFetchResponse) -> Option<&OffsetFetchResponsePartition> {
            response.topics.first()?.partitions.first()
        }
        let code = |response: &OffsetFetchResponse| match response.error_code {
            0 => answer(response).map_or(-1, |partition| partition.error_code),
            code => code,
        };
        let recipient = RequestRecipient::Group(group.to_owned());
        let response = self.call_with_retry(&recipient, 7..=7, &request, code).await?;
        Ok(answer(&response).map(|partition| partition.committed_offset).filter(|offset| *offset >= 0))
    }
}

fn join_request(group: &str, id: &StrBytes, parts: &[PartitionName]) -> Result<JoinGroupRequest, ClientError> {
    let mut topics: Vec<StrBytes> = parts.iter().map(|part| text(&part.topic)).collect();
    topics.dedup();
    let metadata = versioned(&ConsumerProtocolSubscription::default().with_topics(topics))?;
    let session_ms = i32::try_from(SESSION_TIMEOUT.as_millis()).unwrap_or(i32::MAX);
    Ok(JoinGroupRequest::default()
        .with_group_id(text(group).into())
        .with_session_timeout_ms(session_ms)
        .with_rebalance_timeout_ms(session_ms)
        .with_member_id(id.clone())
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![JoinGroupRequestProtocol::default().with_name(text(PROTOCOL)).with_metadata(metadata)]))
}

/// Encodes a consumer protocol message in version 0, prefixed with that version.
fn versioned(message: &impl Encodable) -> Result<Bytes, ClientError> {
    let mut bytes = BytesMut::new();
    bytes.put_i16(0);
    message.encode(&mut bytes, 0).map_err(|error| ClientError::protocol("JoinGroup", error.to_string()))?;
    Ok(bytes.freeze())
}

/// Decodes the fields of version 0, with which every version of a consumer protocol message begins.
fn unversioned<M: Decodable>(mut bytes: Bytes) -> Result<M, ClientError> {
    let malformed = |why: String| ClientError::protocol("SyncGroup", why);
    bytes.try_get_i16().map_err(|error| malformed(error.to_string()))?;
    M::decode(&mut bytes, 0).map_err(|error| malformed(error.to_string()))
}

/// Decodes the assignment that the group's leader wrote.
pub(super) fn assigned(bytes: Bytes) -> Result<Vec<PartitionName>, ClientError> {
    if bytes.is_empty() {
        return Ok(Vec::new());
    }
    let decoded: ConsumerProtocolAssignment = unversioned(bytes)?;
    let parts = decoded
        .assigned_partitions
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(|index| PartitionName::new(topic.topic.as_str(), *index)));
    Ok(parts.collect())
}
