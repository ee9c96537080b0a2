//! Requests that describe share groups (KIP-932) and their start offsets, and move those.

use kafka_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition as AlteredPartition, AlterShareGroupOffsetsRequestTopic as AlteredTopic,
};
use kafka_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use kafka_protocol::messages::share_group_describe_response::{Member, TopicPartitions};
use kafka_protocol::messages::{
    AlterShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequest, ShareGroupDescribeRequest,
};

use oncelog_engine::SortedMap;
use oncelog_engine::group::GroupType;

use super::cluster::{RequestRecipient, text};
use super::codes::{GROUP_ID_NOT_FOUND, UNSUPPORTED_VERSION};
use super::groups::{GroupDetails, MemberDetails};
use super::{ClientError, ClusterClient, PartitionName};

/// A share group's position in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShareStart {
    /// The first offset that the group has not finished.
    pub offset: i64,
    /// The offsets below the high watermark that it has not finished, if the broker reports them (KIP-1226).
    pub lag: Option<i64>,
}

impl ClusterClient {
    /// Returns `None` if there is no such share group, or if the broker has none at all.
    pub(super) async fn describe_share_group(&mut self, name: &str) -> Result<Option<GroupDetails>, ClientError> {
        let recipient = RequestRecipient::Group(name.to_owned());
        if !self.serves::<ShareGroupDescribeRequest>(&recipient).await? {
            return Ok(None);
        }
        let request = ShareGroupDescribeRequest::default().with_group_ids(vec![text(name).into()]);
        let found = self.call(&recipient, 1..=1, &request).await?.groups.pop();
        let Some(group) = found.filter(|group| ![GROUP_ID_NOT_FOUND, UNSUPPORTED_VERSION].contains(&group.error_code))
        else {
            return Ok(None);
        };
        ClientError::check_code("ShareGroupDescribe", group.error_code, group.error_message.as_ref())?;
        let parts = |topic: &TopicPartitions| {
            topic.partitions.iter().map(|index| PartitionName::new(&topic.topic_name, *index)).collect::<Vec<_>>()
        };
        let describe = |member: &Member| MemberDetails {
            id: member.member_id.to_string(),
            instance_id: None,
            client: member.client_id.to_string(),
            host: member.client_host.to_string(),
            assigned: member.assignment.topic_partitions.iter().flat_map(parts).collect(),
        };
        let state = group.group_state.to_string();
        let assignor = group.assignor_name.to_string();
        Ok(Some(GroupDetails {
            state,
            assignor,
            members: group.members.iter().map(describe).collect(),
            kind: GroupType::Share,
            streams: None,
        }))
    }

    /// Moves the start offsets of a group without members.
    pub async fn set_start_offsets(
        &mut self,
        name: &str,
        starts: &SortedMap<PartitionName, i64>,
    ) -> Result<(), ClientError> {
        const API: &str = "AlterShareGroupOffsets";
        let mut topics: SortedMap<&str, Vec<AlteredPartition>> = SortedMap::new();
        for (part, start) in starts {
            let partition = AlteredPartition::default().with_partition_index(part.index).with_start_offset(*start);
            topics.entry(&part.topic).or_default().push(partition);
        }
        let topic = |(name, all)| AlteredTopic::default().with_topic_name(text(name).into()).with_partitions(all);
        let request = AlterShareGroupOffsetsRequest::default().with_group_id(text(name).into());
        let request = request.with_topics(topics.into_iter().map(topic).collect());
        let response = self.call(&RequestRecipient::Group(name.to_owned()), 0..=0, &request).await?;
        ClientError::check_code(API, response.error_code, None)?;
        let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        partitions.try_for_each(|partition| ClientError::check_code(API, partition.error_code, None))
    }

    pub async fn start_offsets(&mut self, name: &str) -> Result<SortedMap<PartitionName, ShareStart>, ClientError> {
        const API: &str = "DescribeShareGroupOffsets";
        let group = DescribeShareGroupOffsetsRequestGroup::default().with_group_id(text(name).into()).with_topics(None);
        let request = DescribeShareGroupOffsetsRequest::default().with_groups(vec![group]);
        let groups = self.call(&RequestRecipient::Group(name.to_owned()), 0..=1, &request).await?.groups;
        if groups.is_empty() {
            return Err(ClientError::protocol(API, "the response omits the group"));
        }
        let mut starts = SortedMap::new();
        for group in groups {
            ClientError::check_code(API, group.error_code, None)?;
            for (topic, one) in
                group.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |one| (topic, one)))
            {
                ClientError::check_code(API, one.error_code, None)?;
                let start = ShareStart { offset: one.start_offset, lag: Some(one.lag).filter(|lag| *lag >= 0) };
                starts.insert(PartitionName::new(&topic.topic_name, one.partition_index), start);
            }
        }
        starts.retain(|_, start| start.offset >= 0);
        Ok(starts)
    }
}
