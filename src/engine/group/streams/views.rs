//! Who serves which partition, and the views for StreamsGroupDescribe, the console and the metrics (G-809, G-810).

use std::sync::Arc;

use bytes::Bytes;

use super::{
    ASSIGNOR, AssignedTask, QueryEndpoint, STREAMS, StreamsGroup, StreamsMember, StreamsTask, TaskLayout, TaskRole,
    Topology, TopologyNotReady,
};
use crate::catalog::Catalog;
use crate::group::consumer::{by_topic, encode_assignment};
use crate::group::{GroupDescription, MemberDescription};
use crate::{SortedMap, SortedSet, TopicName};

/// Some tasks of one subtopology.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskIds {
    pub subtopology: String,
    pub partitions: Vec<i32>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TaskLists {
    pub active: Vec<TaskIds>,
    pub standby: Vec<TaskIds>,
}

/// The input partitions of the tasks of one endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct EndpointPartitions {
    pub active: SortedMap<TopicName, SortedSet<i32>>,
    pub standby: SortedMap<TopicName, SortedSet<i32>>,
}

/// What the metrics show of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct TaskCounts {
    pub active: usize,
    pub standby: usize,
    pub standby_lag: i64,
    /// One of [`TopologyNotReady::REASONS`].
    pub not_ready: Option<&'static str>,
}

/// Returns how many records of a task's changelogs a member lacks, from the two sums that it has reported.
pub fn changelog_lag(offset: Option<i64>, end: Option<i64>) -> Option<i64> {
    // The client gives the largest number for an end that it does not know.
    let end = end.filter(|end| (0..i64::MAX).contains(end))?;
    Some(end.saturating_sub(offset.filter(|offset| *offset >= 0)?).max(0))
}

impl StreamsMember {
    pub fn changelog_lag(&self, task: StreamsTask) -> Option<i64> {
        changelog_lag(self.own.offsets.get(&task).copied(), self.own.end_offsets.get(&task).copied())
    }
}

impl StreamsGroup {
    pub fn topology(&self) -> &Topology {
        &self.common.topology
    }

    pub fn layout(&self) -> &TaskLayout {
        &self.common.layout
    }

    pub fn members(&self) -> impl Iterator<Item = &StreamsMember> {
        self.members.values().map(|member| &**member)
    }

    /// Returns why its members have no tasks. An empty group waits for nothing.
    pub fn not_ready(&self) -> Option<&TopologyNotReady> {
        self.common.layout.not_ready.as_ref().filter(|_| !self.is_empty())
    }

    pub fn is_stateful(&self, task: StreamsTask) -> bool {
        self.topology().subtopologies.get(task.subtopology).is_some_and(|subtopology| subtopology.is_stateful())
    }

    pub fn counts(&self) -> TaskCounts {
        let mut counts =
            TaskCounts { not_ready: self.not_ready().map(TopologyNotReady::reason), ..TaskCounts::default() };
        for (member, duty) in self.members().flat_map(|member| member.held().map(move |duty| (member, duty))) {
            if duty.role == TaskRole::Active {
                counts.active = counts.active.saturating_add(1);
            } else {
                counts.standby = counts.standby.saturating_add(1);
                counts.standby_lag = counts.standby_lag.saturating_add(member.changelog_lag(duty.task).unwrap_or(0));
            }
        }
        counts
    }

    /// The state's name, as Kafka spells it.
    pub fn state_name(&self) -> &'static str {
        if self.is_empty() {
            "Empty"
        } else if self.common.layout.not_ready.is_some() {
            "NotReady"
        } else if self.common.delayed_until_ms.is_some() {
            "Assigning"
        } else if self.is_reconciled() {
            "Stable"
        } else {
            "Reconciling"
        }
    }

    /// Returns the group with the layout for these topics. Otherwise that changes only at a heartbeat.
    #[must_use]
    pub(crate) fn seen_with(&self, catalog: &Catalog) -> Self {
        let mut group = self.clone();
        group.common.layout = Arc::new(TaskLayout::of(self.topology(), catalog));
        group
    }

    /// Returns a task's name as Kafka Streams logs it, such as `0_3`.
    pub fn task_name(&self, task: StreamsTask) -> String {
        let id = self.topology().subtopologies.get(task.subtopology).map_or("", |subtopology| &subtopology.id);
        format!("{id}_{}", task.partition)
    }

    pub fn lists<'a>(&self, duties: impl Iterator<Item = &'a AssignedTask>) -> TaskLists {
        let duties: SortedSet<&AssignedTask> = duties.collect();
        let list = |role| {
            let mut list: Vec<TaskIds> = Vec::new();
            for AssignedTask { task, .. } in duties.iter().filter(|duty| duty.role == role) {
                let Some(subtopology) = self.topology().subtopologies.get(task.subtopology) else { continue };
                match list.last_mut().filter(|last| last.subtopology == subtopology.id) {
                    Some(last) => last.partitions.push(task.partition),
                    None => {
                        list.push(TaskIds { subtopology: subtopology.id.clone(), partitions: vec![task.partition] })
                    }
                }
            }
            list
        };
        TaskLists { active: list(TaskRole::Active), standby: list(TaskRole::Standby) }
    }

    /// The threads of a process share an endpoint, and so one entry.
    pub fn endpoints(&self) -> SortedMap<&QueryEndpoint, EndpointPartitions> {
        let mut all: SortedMap<&QueryEndpoint, EndpointPartitions> = SortedMap::new();
        for member in self.members() {
            let Some(endpoint) = &member.own.endpoint else { continue };
            let served = all.entry(endpoint).or_default();
            for AssignedTask { task, role } in member.assigned.keys() {
                let topics = if *role == TaskRole::Active { &mut served.active } else { &mut served.standby };
                for topic in self.layout().inputs_of(*task) {
                    topics.entry(topic.clone()).or_default().insert(task.partition);
                }
            }
        }
        all
    }

    /// Describes it in the terms of a classic group, with the partitions of the active tasks.
    pub(crate) fn describe_as_classic(&self, catalog: &Catalog) -> GroupDescription {
        let describe = |member: &StreamsMember| {
            let active = member.assigned.keys().filter(|duty| duty.role == TaskRole::Active);
            let parts_of = |duty: &AssignedTask| {
                let task = duty.task;
                self.layout().inputs_of(task).filter_map(move |topic| catalog.part_id(topic.as_str(), task.partition))
            };
            MemberDescription {
                member: member.id.clone(),
                instance: member.instance.clone(),
                client_id: member.client_id.clone(),
                client_host: member.client_host.clone(),
                metadata: Bytes::new(),
                assignment: encode_assignment(&by_topic(&active.flat_map(parts_of).collect::<Vec<_>>(), catalog), &[]),
            }
        };
        GroupDescription {
            state: self.state_name(),
            protocol_type: STREAMS.to_owned(),
            protocol: ASSIGNOR.to_owned(),
            members: self.members().map(describe).collect(),
        }
    }
}
