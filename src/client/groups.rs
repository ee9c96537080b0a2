//! Requests that list and describe groups and their offsets.

use bytes::Bytes;
use kafka_protocol::messages::consumer_group_describe_response::{Assignment, Member};
use kafka_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use kafka_protocol::messages::offset_fetch_response::OffsetFetchResponseGroup;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, DescribeGroupsResponse, ListGroupsRequest, OffsetFetchRequest,
};

use oncelog_engine::coordinator::diagnosis::GroupStatus;
use oncelog_engine::group::GroupType;
use oncelog_engine::{SortedMap, SortedSet};

use super::StreamsDetails;
use super::cluster::{RequestRecipient, text};
use super::codes::{GROUP_ID_NOT_FOUND, UNSUPPORTED_VERSION};
use super::membership::assigned;
use super::{ClientError, ClusterClient, PartitionName};

/// How many groups' offsets one request asks for.
const GROUPS_AT_ONCE: usize = 256;

type Offsets = SortedMap<PartitionName, i64>;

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
    /// The broker that has listed it, which is its coordinator.
    pub node: Option<i32>,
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
                node: Some(node),
            }));
        }
        groups.sort_by(|one, other| one.name.cmp(&other.name));
        groups.dedup_by(|one, other| one.name == other.name);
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
            .with_unknown_tagged_field(GroupStatus::TAG, Bytes::new());
        let response = self.call(&RequestRecipient::Group(group.to_owned()), 2..=7, &request).await?;
        Ok(status_in(|tag| response.unknown_tagged_fields.get(&tag)))
    }

    /// Asks for the diagnoses of up to [`GroupStatus::MAX_GROUPS`] groups at once. The others must be asked for alone.
    pub async fn group_statuses(&mut self, groups: &[GroupOverview]) -> SortedMap<String, GroupStatus> {
        let request = OffsetFetchRequest::default().with_unknown_tagged_field(GroupStatus::TAG, Bytes::new());
        let found = self.fetch_groups(groups, &request, Some(Vec::new())).await.into_iter();
        found
            .filter_map(|it| Some((it.group_id.to_string(), status_in(|tag| it.unknown_tagged_fields.get(&tag))?)))
            .collect()
    }

    /// Returns [`Self::all_committed`] for each of the groups, in few requests.
    pub async fn all_committed_of(&mut self, groups: &[GroupOverview]) -> Vec<Result<Offsets, ClientError>> {
        let offsets = |group: OffsetFetchResponseGroup| {
            let all = group.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |it| (topic, it)));
            let committed = all.clone().filter(|(_, it)| it.committed_offset >= 0);
            let named =
                committed.map(|(topic, it)| (PartitionName::new(&topic.name, it.partition_index), it.committed_offset));
            all.clone().all(|(_, it)| it.error_code == 0).then(|| (group.group_id.to_string(), named.collect()))
        };
        let mut results = Vec::with_capacity(groups.len());
        for some in groups.chunks(GROUPS_AT_ONCE) {
            let found = self.fetch_groups(some, &OffsetFetchRequest::default(), None).await;
            let mut found: SortedMap<String, Offsets> = found.into_iter().filter_map(offsets).collect();
            for group in some {
                results.push(match found.remove(&group.name) {
                    Some(offsets) => Ok(offsets),
                    None => self.all_committed(&group.name).await,
                });
            }
        }
        results
    }

    /// Omits each group that fails for any reason. Asked for alone, it is then retried or gets its error.
    async fn fetch_groups(
        &mut self,
        groups: &[GroupOverview],
        request: &OffsetFetchRequest,
        topics: Option<Vec<OffsetFetchRequestTopics>>,
    ) -> Vec<OffsetFetchResponseGroup> {
        let query = OffsetFetchRequestGroup::default().with_topics(topics);
        let mut found = Vec::new();
        for node in groups.iter().filter_map(|group| group.node).collect::<SortedSet<_>>() {
            let own = groups.iter().filter(|group| group.node == Some(node));
            let queries = own.map(|group| query.clone().with_group_id(text(&group.name).into())).collect();
            let response = self.call(&RequestRecipient::Node(node), 8..=9, &request.clone().with_groups(queries)).await;
            found.extend(response.into_iter().flat_map(|it| it.groups).filter(|group| group.error_code == 0));
        }
        found
    }

    /// Returns all committed offsets of a group, without those pending in open transactions.
    pub async fn all_committed(&mut self, group: &str) -> Result<Offsets, ClientError> {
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

fn status_in<'a>(fields: impl Fn(i32) -> Option<&'a Bytes>) -> Option<GroupStatus> {
    let field = |tag| fields(tag).map(|bytes| &**bytes);
    GroupStatus::decode(field(GroupStatus::TAG)?, field(GroupStatus::DETAILS_TAG), field(GroupStatus::LAG_TAG))
}

fn parts(assignment: &Assignment) -> Vec<PartitionName> {
    let topics = assignment.topic_partitions.iter();
    topics
        .flat_map(|topic| topic.partitions.iter().map(|index| PartitionName::new(&topic.topic_name, *index)))
        .collect()
}
