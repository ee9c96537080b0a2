//! Describes the tasks of a streams group.

use serde::Serialize;

use oncelog_engine::catalog::Catalog;
use oncelog_engine::group::streams::{StreamsGroup, StreamsMember, StreamsTask, TaskRole};
use oncelog_engine::{PartitionId, SortedMap};

use crate::Caller;

#[derive(Serialize)]
pub(super) struct StreamsJson<'a> {
    not_ready: Option<NotReadyJson>,
    tasks: Vec<TaskJson<'a>>,
}

#[derive(Serialize)]
struct NotReadyJson {
    reason: &'static str,
    /// `None` unless the caller may describe all topics of the topology.
    detail: Option<String>,
}

#[derive(Serialize)]
struct TaskJson<'a> {
    /// As Kafka Streams logs it, such as `0_3`.
    task: String,
    partition: i32,
    topics: Vec<&'a str>,
    is_stateful: bool,
    /// What the group has left to read in the task's partitions.
    lag: Option<u64>,
    active: Option<HolderJson<'a>>,
    standbys: Vec<HolderJson<'a>>,
}

#[derive(Serialize)]
struct HolderJson<'a> {
    member_id: &'a str,
    client_id: &'a str,
    /// The records of its changelogs that it lacks, if it reports them.
    changelog_lag: Option<i64>,
}

/// Lists the tasks that read a topic which the caller may describe.
pub(super) fn describe<'a>(
    group: &'a StreamsGroup,
    lag_of: &dyn Fn(PartitionId) -> Option<u64>,
    catalog: &Catalog,
    caller: &Caller,
) -> StreamsJson<'a> {
    let row = |task: StreamsTask| {
        let topics =
            group.layout().inputs_of(task).map(|topic| topic.as_str()).filter(|topic| caller.sees_topic(topic));
        let topics: Vec<&str> = topics.collect();
        let lag = topics.iter().map(|topic| lag_of(catalog.part_id(topic, task.partition)?)).sum();
        let row = TaskJson {
            task: group.task_name(task),
            partition: task.partition,
            topics,
            is_stateful: group.is_stateful(task),
            lag,
            active: None,
            standbys: Vec::new(),
        };
        (!row.topics.is_empty()).then_some((task, row))
    };
    let mut tasks: SortedMap<StreamsTask, TaskJson<'a>> = group.layout().tasks().filter_map(row).collect();
    for member in group.members() {
        for duty in member.held() {
            let Some(row) = tasks.get_mut(&duty.task) else { continue };
            match duty.role {
                TaskRole::Active => row.active = Some(holder(member, duty.task)),
                TaskRole::Standby => row.standbys.push(holder(member, duty.task)),
            }
        }
    }
    let sees_all = group.topology().topics().all(|topic| caller.sees_topic(topic.as_str()));
    let not_ready =
        group.not_ready().map(|why| NotReadyJson { reason: why.reason(), detail: sees_all.then(|| why.to_string()) });
    StreamsJson { not_ready, tasks: tasks.into_values().collect() }
}

fn holder(member: &StreamsMember, task: StreamsTask) -> HolderJson<'_> {
    HolderJson {
        member_id: member.id.as_str(),
        client_id: &member.client_id,
        changelog_lag: member.changelog_lag(task),
    }
}
