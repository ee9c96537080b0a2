//! What there is of groups: their states, members and offsets.

use std::collections::BTreeMap;

use kafka_protocol::messages::consumer_group_describe_response::{Assignment, Member};
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, DescribeGroupsResponse, ListGroupsRequest, OffsetFetchRequest,
};

use super::cluster::{Recipient, text};
use super::group::assigned;
use super::{ClientError, Cluster, PartitionName};

const UNSUPPORTED_VERSION: i16 = 35;
const GROUP_ID_NOT_FOUND: i16 = 69;

/// A group as brokers list it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupOverview {
    /// Its name.
    pub name: String,
    /// Kafka's name of its state; empty if the broker is too old to list it.
    pub state: String,
    /// What its members are: `consumer`, `connect`; empty if it has offsets alone.
    pub protocol_type: String,
}

/// A group as its coordinator describes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupDetails {
    /// Kafka's name of its state.
    pub state: String,
    /// How partitions are shared out.
    pub assignor: String,
    /// Its members.
    pub members: Vec<MemberDetails>,
}

/// A member of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberDetails {
    /// Its id.
    pub id: String,
    /// Its client's name for itself.
    pub client: String,
    /// Where it connects from.
    pub host: String,
    /// The partitions that are its.
    pub assigned: Vec<PartitionName>,
}

impl Cluster {
    /// All groups of all brokers, by name.
    ///
    /// # Errors
    /// As [`Cluster::call_with_retry`].
    pub async fn groups(&mut self) -> Result<Vec<GroupOverview>, ClientError> {
        self.metadata(None).await?;
        let mut groups = Vec::new();
        for node in self.nodes() {
            let request = ListGroupsRequest::default();
            let answer =
                self.call_with_retry(&Recipient::Node(node), 0..=5, &request, |answer| answer.error_code).await?;
            groups.extend(answer.groups.iter().map(|own| GroupOverview {
                name: own.group_id.to_string(),
                state: own.group_state.to_string(),
                protocol_type: own.protocol_type.to_string(),
            }));
        }
        groups.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(groups)
    }

    /// One group, of either protocol.
    ///
    /// # Errors
    /// As [`Cluster::call_with_retry`]; GROUP_ID_NOT_FOUND if there is none of this name.
    pub async fn group(&mut self, name: &str) -> Result<GroupDetails, ClientError> {
        let request = DescribeGroupsRequest::default().with_groups(vec![text(name).into()]);
        let code = |answer: &DescribeGroupsResponse| answer.groups.first().map_or(-1, |own| own.error_code);
        let answer = self.call_with_retry(&Recipient::Group(name.to_owned()), 0..=5, &request, code).await?;
        let Some(own) = answer.groups.first().filter(|own| own.group_state.as_str() != "Dead") else {
            return self.newer_group(name).await;
        };
        let mut members = Vec::new();
        for member in &own.members {
            members.push(MemberDetails {
                id: member.member_id.to_string(),
                client: member.client_id.to_string(),
                host: member.client_host.to_string(),
                // What the leader of a group writes there is its own affair; consumers write partitions.
                assigned: assigned(member.member_assignment.clone()).unwrap_or_default(),
            });
        }
        Ok(GroupDetails { state: own.group_state.to_string(), assignor: own.protocol_data.to_string(), members })
    }

    /// Groups whose members speak the newer protocol (KIP-848) are described by a request of their own.
    async fn newer_group(&mut self, name: &str) -> Result<GroupDetails, ClientError> {
        const WHAT: &str = "DescribeGroups";
        let whom = Recipient::Group(name.to_owned());
        let none = ClientError::Refused { what: WHAT, code: GROUP_ID_NOT_FOUND };
        if !self.serves::<ConsumerGroupDescribeRequest>(&whom).await? {
            return Err(none);
        }
        let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![text(name).into()]);
        let answer = self.call(&whom, 0..=1, &request).await?;
        let Some(own) = answer.groups.first().filter(|own| own.error_code != UNSUPPORTED_VERSION) else {
            return Err(none);
        };
        ClientError::check_code(WHAT, own.error_code, own.error_message.as_ref())?;
        let joined = |member: &Member| MemberDetails {
            id: member.member_id.to_string(),
            client: member.client_id.to_string(),
            host: member.client_host.to_string(),
            assigned: parts(&member.assignment),
        };
        let members = own.members.iter().map(joined).collect();
        Ok(GroupDetails { state: own.group_state.to_string(), assignor: own.assignor_name.to_string(), members })
    }

    /// How far a group has come, wherever it has committed an offset. What open transactions carry is not in it yet.
    ///
    /// # Errors
    /// As [`Cluster::call_with_retry`].
    pub async fn all_committed(&mut self, group: &str) -> Result<BTreeMap<PartitionName, i64>, ClientError> {
        let request = OffsetFetchRequest::default().with_group_id(text(group).into()).with_topics(None);
        let whom = Recipient::Group(group.to_owned());
        let answer = self.call_with_retry(&whom, 2..=7, &request, |answer| answer.error_code).await?;
        let mut offsets = BTreeMap::new();
        for topic in &answer.topics {
            for own in &topic.partitions {
                ClientError::check_code("OffsetFetch", own.error_code, None)?;
                offsets.insert(PartitionName::new(&topic.name, own.partition_index), own.committed_offset);
            }
        }
        offsets.retain(|_, offset| *offset >= 0);
        Ok(offsets)
    }
}

fn parts(assignment: &Assignment) -> Vec<PartitionName> {
    let topics = assignment.topic_partitions.iter();
    topics
        .flat_map(|topic| topic.partitions.iter().map(|index| PartitionName::new(&topic.topic_name, *index)))
        .collect()
}
