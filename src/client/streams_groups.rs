//! Describes streams groups.

use kafka_protocol::messages::StreamsGroupDescribeRequest;
use kafka_protocol::messages::streams_group_describe_response::{Member, Subtopology, TaskOffset};

use oncelog_engine::SortedSet;
use oncelog_engine::group::GroupType;
use oncelog_engine::group::streams::{ASSIGNOR, TaskRole, changelog_lag};

use super::cluster::text;
use super::codes::{GROUP_ID_NOT_FOUND, UNSUPPORTED_VERSION};
use super::{ClientError, ClusterClient, GroupDetails, MemberDetails, PartitionName, RequestRecipient, TopicMetadata};

/// What a streams group has besides its members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamsDetails {
    /// Why it has no tasks, if its broker says so.
    pub not_ready: Option<String>,
    pub tasks: Vec<HeldTask>,
}

/// A task that a member has in one role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeldTask {
    pub subtopology: String,
    pub partition: i32,
    pub role: TaskRole,
    pub member: String,
    pub client: String,
    pub inputs: Vec<PartitionName>,
    /// The records of its changelogs that the member lacks, if it reports them.
    pub changelog_lag: Option<i64>,
}

impl ClusterClient {
    /// Returns `None` if there is no such streams group, or if the broker has none at all.
    pub(super) async fn describe_streams_group(&mut self, name: &str) -> Result<Option<GroupDetails>, ClientError> {
        let recipient = RequestRecipient::Group(name.to_owned());
        if !self.serves::<StreamsGroupDescribeRequest>(&recipient).await? {
            return Ok(None);
        }
        let request = StreamsGroupDescribeRequest::default().with_group_ids(vec![text(name).into()]);
        let found = self.call(&recipient, 0..=0, &request).await?.groups.pop();
        let Some(group) = found.filter(|group| ![GROUP_ID_NOT_FOUND, UNSUPPORTED_VERSION].contains(&group.error_code))
        else {
            return Ok(None);
        };
        ClientError::check_code("StreamsGroupDescribe", group.error_code, group.error_message.as_ref())?;
        let existing: SortedSet<PartitionName> = self.topics().await?.iter().flat_map(TopicMetadata::parts).collect();
        let subtopologies = group.topology.and_then(|topology| topology.subtopologies).unwrap_or_default();
        let mut members = Vec::new();
        let mut tasks = Vec::new();
        for member in group.members {
            let own = held_tasks(&member, &subtopologies, &existing);
            let active = own.iter().filter(|task| task.role == TaskRole::Active);
            let assigned = active.flat_map(|task| task.inputs.iter().cloned()).collect();
            members.push(MemberDetails {
                id: member.member_id.to_string(),
                instance_id: member.instance_id.as_deref().map(str::to_owned),
                client: member.client_id.to_string(),
                host: member.client_host.to_string(),
                assigned,
            });
            tasks.extend(own);
        }
        Ok(Some(GroupDetails {
            state: group.group_state.to_string(),
            assignor: ASSIGNOR.to_owned(),
            members,
            kind: GroupType::Streams,
            streams: Some(StreamsDetails { not_ready: group.error_message.as_deref().map(str::to_owned), tasks }),
        }))
    }
}

fn held_tasks(member: &Member, subtopologies: &[Subtopology], existing: &SortedSet<PartitionName>) -> Vec<HeldTask> {
    let mut all = Vec::new();
    for (role, lists) in
        [(TaskRole::Active, &member.assignment.active_tasks), (TaskRole::Standby, &member.assignment.standby_tasks)]
    {
        for list in lists {
            let own = subtopologies.iter().filter(|subtopology| subtopology.subtopology_id == list.subtopology_id);
            let topics = own.flat_map(|it| {
                it.source_topics.iter().chain(it.repartition_source_topics.iter().map(|topic| &topic.name))
            });
            let topics: Vec<_> = topics.collect();
            all.extend(list.partitions.iter().map(|&partition| {
                let is_own = |it: &&TaskOffset| it.partition == partition && it.subtopology_id == list.subtopology_id;
                let [offset, end] =
                    [&member.task_offsets, &member.task_end_offsets].map(|all| Some(all.iter().find(is_own)?.offset));
                let inputs = topics.iter().map(|topic| PartitionName::new(topic, partition));
                HeldTask {
                    subtopology: list.subtopology_id.to_string(),
                    partition,
                    role,
                    member: member.member_id.to_string(),
                    client: member.client_id.to_string(),
                    inputs: inputs.filter(|part| existing.contains(part)).collect(),
                    changelog_lag: changelog_lag(offset, end),
                }
            }));
        }
    }
    all
}
