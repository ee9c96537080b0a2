//! Streams groups (KIP-1071), in which the broker assigns the tasks of a Kafka Streams application.
//!
//! The first member brings the *topology*, whose subtopologies have one *task* for each partition of their inputs. A task
//! has one active owner, and a stateful one may have *standbys* in other processes. Members reach their targets by the
//! rules of [`epochs`], with a task in one role as the item.
//!
//! - `heartbeat.rs`: StreamsGroupHeartbeat.
//! - `topology.rs`, `order.rs`, `layout.rs`: a valid topology, and its tasks with the topics of the moment.
//! - `assignor.rs`, `reconcile.rs`: the targets, and what differs for tasks on the way there.
//! - `views.rs`, `rows.rs`: endpoints and the views for operators, and the stored format.

mod assignor;
mod heartbeat;
mod layout;
mod order;
mod reconcile;
mod rows;
#[cfg(test)]
mod tests;
mod topology;
mod views;

use std::sync::Arc;

use super::epochs::{self, EpochGroup, EpochMember, EpochStep, GroupProtocolKind};
use super::roster::member_bytes;
use super::{AnyGroup, CommitKind, OffsetAge};
use crate::catalog::{Catalog, CreateTopic};
use crate::known_bugs::{Bug, is_in};
use crate::{InstanceId, MemberClaim, MemberId, Now, PartitionId, Refusal, SortedMap, SortedSet, TopicName};

pub use heartbeat::{
    CreationFailure, OwnedTasks, StreamsOutcome, StreamsReply, StreamsRequest, StreamsStatus, TaskOffset, TopicCreation,
};
pub use layout::{TaskLayout, TopologyNotReady};
pub use rows::StreamsRow;
pub use topology::{CopartitionedTopics, InternalTopic, StatedTopology, Subtopology, Topology};
pub use views::{EndpointPartitions, TaskCounts, TaskIds, TaskLists, changelog_lag};

/// The protocol type that ListGroups reports.
pub const STREAMS: &str = "streams";
/// The name of the only assignor.
pub const ASSIGNOR: &str = "sticky";

pub type StreamsGroup = EpochGroup<StreamThread>;
pub type StreamsMember = EpochMember<StreamThread>;
type Draft<'a> = epochs::UncommittedGroup<'a, StreamThread>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct StreamsTask {
    /// Its position in the topology, which changes only while the group has no members.
    pub subtopology: usize,
    pub partition: i32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum TaskRole {
    Active,
    Standby,
}

/// A task in one role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct AssignedTask {
    pub task: StreamsTask,
    pub role: TaskRole,
}

/// Where a process answers interactive queries.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct QueryEndpoint {
    pub host: String,
    pub port: u16,
}

/// What a member has stated. Each stream thread is a member.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StreamThread {
    /// The threads of one process share their state directory.
    pub process: Arc<str>,
    pub topology_epoch: i32,
    pub endpoint: Option<QueryEndpoint>,
    pub tags: Arc<[(String, String)]>,
    /// The sums of its changelog positions, and of those changelogs' ends, as it has last reported them. Not stored.
    pub offsets: Arc<SortedMap<StreamsTask, i64>>,
    pub end_offsets: Arc<SortedMap<StreamsTask, i64>>,
}

/// What the members of a group have in common.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StreamsApplication {
    topology: Arc<Topology>,
    /// What follows from the topology and the topics. Not stored.
    layout: Arc<TaskLayout>,
    /// A missing topic of this layout that could not be created. Not stored.
    failed_creation: Option<Arc<CreateTopic>>,
    /// How many standbys the targets were computed for.
    standbys: u8,
    /// It rises whenever the answer to "who serves which partition" may have changed.
    endpoint_epoch: i32,
    /// The member that has asked all to shut down. That lasts until all have left.
    shutdown_by: Option<MemberId>,
    /// No task is assigned before this monotonic time, so that members that start together move none. Not stored.
    delayed_until_ms: Option<i64>,
}

impl TaskRole {
    pub fn name(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Standby => "standby",
        }
    }
}

impl StreamsTask {
    pub fn in_role(self, role: TaskRole) -> AssignedTask {
        AssignedTask { task: self, role }
    }
}

impl GroupProtocolKind for StreamThread {
    type Item = AssignedTask;
    type Common = StreamsApplication;
    type Notes = ();

    fn stated_bytes(member: &StreamsMember) -> usize {
        let own = &member.own;
        let host = own.endpoint.as_ref().map(|endpoint| endpoint.host.as_str());
        let optional = [member.instance.as_ref().map(InstanceId::as_str), member.rack.as_deref(), host];
        let [instance, rack, host] = optional.map(Option::unwrap_or_default);
        let texts = member_bytes(&[member.id.as_str(), &member.client_id, instance, rack, host, &own.process], &[]);
        let reported = own.offsets.len().saturating_add(own.end_offsets.len()).saturating_mul(48);
        texts.saturating_add(topology::pairs_bytes(&own.tags)).saturating_add(reported).max(2 << 10)
    }

    fn derived_bytes(member: &StreamsMember) -> usize {
        member.target.len().saturating_mul(192)
    }

    fn common_bytes(application: &StreamsApplication) -> usize {
        application.topology.bytes()
    }

    /// A standby that has become active, or that is no longer wanted, needs no revocation to be harmless.
    fn may_report(member: &StreamsMember, duty: AssignedTask) -> bool {
        duty.role == TaskRole::Standby || member.held_since(duty).is_some()
    }

    fn assign(draft: &mut Draft<'_>) -> bool {
        draft.assign()
    }

    fn finish_removals(mut draft: Draft<'_>) -> EpochStep {
        if !draft.departures.is_empty() {
            draft.raise_epoch_within_memory();
            draft.raise_endpoint_epoch();
        }
        draft.finish()
    }
}

impl Draft<'_> {
    fn raise_endpoint_epoch(&mut self) {
        let epoch = &mut self.group.common.endpoint_epoch;
        *epoch = epoch.checked_add(1).unwrap_or(1);
    }

    fn finish(self) -> EpochStep {
        EpochStep { next: AnyGroup::Streams(self.group), replies: self.replies, departures: self.departures }
    }
}

/// Rules for offsets.
impl StreamsGroup {
    /// A partition is fenced by the active task that reads it (G-807).
    pub(crate) fn may_commit(
        &self,
        commit: CommitKind,
        claim: &MemberClaim,
        parts: impl Iterator<Item = PartitionId>,
        catalog: &Catalog,
    ) -> Result<(), Refusal> {
        let duty = |part| {
            let (topic, partition) = catalog.part(part)?;
            let reader = self.common.topology.reader_of(&topic.name)?;
            let subtopology = if is_in(Bug::OffsetFencedByPartitionNumber) { 0 } else { reader };
            Some(StreamsTask { subtopology, partition }.in_role(TaskRole::Active))
        };
        self.may_commit_for(commit, claim, parts.map(duty))
    }

    pub fn subscribed_topics(&self) -> SortedSet<TopicName> {
        self.common.topology.inputs().filter(|_| !self.is_empty()).cloned().collect()
    }

    pub(crate) fn is_offset_expired(&self, topic: &TopicName, offset: OffsetAge, retention_ms: i64, now: Now) -> bool {
        let is_read = !self.is_empty() && self.common.topology.reader_of(topic).is_some();
        !is_read && self.is_offset_old(offset, retention_ms, now)
    }
}
