//! Requests that describe share groups (KIP-932) and their start offsets.

use kafka_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use kafka_protocol::messages::share_group_describe_response::Member;
use kafka_protocol::messages::{DescribeShareGroupOffsetsRequest, ShareGroupDescribeRequest};

use super::cluster::{Recipient, text};
use super::groups::{GROUP_ID_NOT_FOUND, GroupDetails, MemberDetails, UNSUPPORTED_VERSION};
use super::{ClientError, Cluster, PartitionName};
use crate::engine::SortedMap;

impl Cluster {
    /// Returns `None` if there is no such share group, or if the broker has none at all.
    pub(super) async fn describe_share_group(&mut self, name: &str) -> Result<Option<GroupDetails>, ClientError> {
        let recipient = Recipient::Group(name.to_owned());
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
        let describe = |member: &Member| MemberDetails {
            id: member.member_id.to_string(),
            client: member.client_id.to_string(),
            host: member.client_host.to_string(),
            // Members share their partitions, so none is shown as the owner.
            assigned: Vec::new(),
        };
        let (state, assignor) = (group.group_state.to_string(), group.assignor_name.to_string());
        Ok(Some(GroupDetails {
            state,
            assignor,
            members: group.members.iter().map(describe).collect(),
            is_share: true,
        }))
    }

    /// Returns the first offset in each partition that the share group has not finished.
    pub async fn start_offsets(&mut self, name: &str) -> Result<SortedMap<PartitionName, i64>, ClientError> {
        const API: &str = "DescribeShareGroupOffsets";
        let group = DescribeShareGroupOffsetsRequestGroup::default().with_group_id(text(name).into()).with_topics(None);
        let request = DescribeShareGroupOffsetsRequest::default().with_groups(vec![group]);
        let mut starts = SortedMap::new();
        for group in self.call(&Recipient::Group(name.to_owned()), 0..=0, &request).await?.groups {
            ClientError::check_code(API, group.error_code, group.error_message.as_ref())?;
            for (topic, one) in group.topics.iter().flat_map(|it| it.partitions.iter().map(move |one| (it, one))) {
                ClientError::check_code(API, one.error_code, one.error_message.as_ref())?;
                starts.insert(PartitionName::new(&topic.topic_name, one.partition_index), one.start_offset);
            }
        }
        starts.retain(|_, start| *start >= 0);
        Ok(starts)
    }
}
