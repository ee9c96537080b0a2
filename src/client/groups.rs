//! Requests that list and describe groups and their offsets.

use kafka_protocol::messages::consumer_group_describe_response::{Assignment, Member};
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, DescribeGroupsResponse, ListGroupsRequest, OffsetFetchRequest,
};

use oncelog_engine::SortedMap;
use oncelog_engine::coordinator::diagnosis::GroupStatus;
use oncelog_engine::group::GroupType;

use super::StreamsDetails;
use super::cluster::{RequestRecipient, text};
use super::codes::{GROUP_ID_NOT_FOUND, UNSUPPORTED_VERSION};
use super::membership::assigned;
use super::{ClientError, ClusterClient, PartitionName};

/// One entry of a ListGroups response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupOverview {
    pub name: String,
    /// Kafka's name for the state. It is empty if the broker is too old to report it.
    pub state: String,
    /// For example `consumer` or `connect`. It is empty for a group that only stores offsets.
    pub protocol_type: String,
    /// Such as `classic`, `consumer`, `share` or `streams`.
    pub kind: String,
}

/// A group as its coordinator describes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupDetails {
    pub state: String,
    pub assignor: String,
    pub members: Vec<MemberDetails>,
    /// A share group has start offsets instead of committed ones.
    pub kind: GroupType,
    pub streams: Option<StreamsDetails>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberDetails {
    pub id: String,
    /// The client id.
    pub client: String,
    pub host: String,
    pub instance_id: Option<String>,
    pub assigned: Vec<PartitionName>,
}

impl ClusterClient {
    /// Returns the groups of all brokers, sorted by name.
    pub async fn groups(&mut self) -> Result<Vec<GroupOverview>, ClientError> {
        self.metadata(None).await?;
        let mut groups = Vec::new();
        for node in self.nodes() {
            let request = ListGroupsRequest::default();
            let response = self
                .call_with_retry(&RequestRecipient::Node(node), 0..=5, &request, |response| response.error_code)
                .await?;
            groups.extend(response.groups.iter().map(|group| GroupOverview {
                name: group.group_id.to_string(),
                state: group.group_state.to_string(),
                protocol_type: group.protocol_type.to_string(),
                // A broker that is too old to report types has only one.
                kind: if group.group_type.is_empty() {
                    GroupType::Classic.name().to_owned()
                } else {
                    group.group_type.to_lowercase()
                },
            }));
        }
        groups.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(groups)
    }

    /// Describes a group of any type. Fails with GROUP_ID_NOT_FOUND if it does not exist.
    pub async fn group(&mut self, name: &str) -> Result<GroupDetails, ClientError> {
        let request = DescribeGroupsRequest::default().with_groups(vec![text(name).into()]);
        let code = |response: &DescribeGroupsResponse| response.groups.first().map_or(-1, |group| group.error_code);
        let response = self.call_with_retry(&RequestRecipient::Group(name.to_owned()), 0..=5, &request, code).await?;
        let Some(group) = response.groups.first().filter(|group| group.group_state.as_str() != "Dead") else {
            return match self.describe_consumer_group(name).await {
                Err(not_found) if not_found.code() == Some(GROUP_ID_NOT_FOUND) => {
                    match self.describe_streams_group(name).await? {
                        Some(group) => Ok(group),
                        None => self.describe_share_group(name).await?.ok_or(not_found),
                    }
                }
                described => described,
            };
        };
        let mut members = Vec::new();
        for member in &group.members {
            members.push(MemberDetails {
                id: member.member_id.to_string(),
                client: member.client_id.to_string(),
                host: member.client_host.to_string(),
                instance_id: member.group_instance_id.as_deref().map(str::to_owned),
                // The group's leader chooses the format, and only consumers write partitions there.
                assigned: assigned(member.member_assignment.clone()).unwrap_or_default(),
            });
        }
        Ok(GroupDetails {
            state: group.group_state.to_string(),
            assignor: group.protocol_data.to_string(),
            members,
            kind: GroupType::Classic,
            streams: None,
        })
    }

    /// Describes a group of the KIP-848 protocol, which needs a different request.
    async fn describe_consumer_group(&mut self, name: &str) -> Result<GroupDetails, ClientError> {
        const API: &str = "DescribeGroups";
        let recipient = RequestRecipient::Group(name.to_owned());
        let not_found = ClientError::Refused { what: API, code: GROUP_ID_NOT_FOUND };
        if !self.serves::<ConsumerGroupDescribeRequest>(&recipient).await? {
            return Err(not_found);
        }
        let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![text(name).into()]);
        let response = self.call(&recipient, 0..=1, &request).await?;
        let Some(group) = response.groups.first().filter(|group| group.error_code != UNSUPPORTED_VERSION) else {
            return Err(not_found);
        };
        ClientError::check_code(API, group.error_code, group.error_message.as_ref())?;
        let describe = |member: &Member| MemberDetails {
            id: member.member_id.to_string(),
            client: member.client_id.to_string(),
            host: member.client_host.to_string(),
            instance_id: member.instance_id.as_deref().map(str::to_owned),
            assigned: parts(&member.assignment),
        };
        let members = group.members.iter().map(describe).collect();
        Ok(GroupDetails {
            state: group.group_state.to_string(),
            assignor: group.assignor_name.to_string(),
            members,
            kind: GroupType::Consumer,
            streams: None,
        })
    }

    /// Returns the broker's diagnosis of a group. Only oncelog has one.
    pub async fn group_status(&mut self, group: &str) -> Result<Option<GroupStatus>, ClientError> {
        let request = OffsetFetchRequest::default()
            .with_group_id(text(group).into())
            .with_topics(Some(Vec::new()))
            .with_unknown_tagged_field(GroupStatus::TAG, bytes::Bytes::new());
        let response = self.call(&RequestRecipient::Group(group.to_owned()), 2..=7, &request).await?;
        let field = |tag| response.unknown_tagged_fields.get(&tag).map(|bytes| &**bytes);
        let decode = |bytes| GroupStatus::decode(bytes, field(GroupStatus::DETAILS_TAG), field(GroupStatus::LAG_TAG));
        Ok(field(GroupStatus::TAG).and_then(decode))
    }

    /// Returns all committed offsets of a group, without those pending in open transactions.
    pub async fn all_committed(&mut self, group: &str) -> Result<SortedMap<PartitionName, i64>, ClientError> {
        let request = OffsetFetchRequest::default().with_group_id(text(group).into()).with_topics(None);
        let recipient = RequestRecipient::Group(group.to_owned());
        let response = self.call_with_retry(&recipient, 2..=7, &request, |response| response.error_code).await?;
        let mut offsets = SortedMap::new();
        for topic in &response.topics {
            for partition in &topic.partitions {
                ClientError::check_code("OffsetFetch", partition.error_code, None)?;
                offsets.insert(PartitionName::new(&topic.name, partition.partition_index), partition.committed_offset);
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
