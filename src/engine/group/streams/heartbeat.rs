//! StreamsGroupHeartbeat: joins, topologies, acknowledgments and leaves (G-801 to G-809).

use std::sync::Arc;

use super::views::TaskLists;
use super::{
    AssignedTask, Draft, QueryEndpoint, StreamThread, StreamsApplication, StreamsGroup, StreamsMember, StreamsTask,
    TaskIds, TaskRole, Topology, TopologyNotReady,
};
use crate::catalog::CreateTopic;
use crate::group::epochs::{
    AWAY, EpochStep, GroupProtocolKind, GroupStepContext, HeartbeatError, HeartbeatSender, JOIN, LEAVE, after,
};
use crate::group::{AnyGroup, StreamsSettings};
use crate::{Refusal, SortedMap, SortedSet};

/// The interval while tasks are moving, because each step of a move waits for a heartbeat.
const QUICK_INTERVAL_MS: i32 = 250;

/// A field that is `None` has not changed since the member's last heartbeat.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamsRequest {
    pub sender: HeartbeatSender,
    /// Only a join has one.
    pub topology: Option<Arc<Topology>>,
    pub owned: Option<OwnedTasks>,
    pub process: Option<Arc<str>>,
    pub endpoint: Option<QueryEndpoint>,
    pub tags: Option<Arc<[(String, String)]>>,
    pub offsets: Option<Vec<TaskOffset>>,
    pub end_offsets: Option<Vec<TaskOffset>>,
    /// That of the endpoints that the member knows.
    pub endpoint_epoch: i32,
    /// Whether all members are to shut down.
    pub shuts_down: bool,
    pub creation: TopicCreation,
}

/// The tasks that a member is working on. It is never given a warm-up task, and one that it reports counts as a standby.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct OwnedTasks {
    pub active: Vec<TaskIds>,
    pub standby: Vec<TaskIds>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskOffset {
    pub subtopology: String,
    pub partition: i32,
    pub offset: i64,
}

/// The answer to [`StreamsOutcome::NeedsTopics`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TopicCreation {
    NotTried,
    /// With the first failure, if there was one.
    Tried(Option<CreationFailure>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreationFailure {
    pub topic: String,
    /// A sentence for the client's log.
    pub why: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StreamsOutcome {
    Answered(StreamsReply),
    Refused(HeartbeatError),
    /// Nothing has changed. The caller must create these topics with the client's rights, and repeat the request.
    NeedsTopics(Vec<CreateTopic>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamsReply {
    pub epoch: i32,
    /// `None` for a member that has left.
    pub settings: Option<StreamsSettings>,
    pub statuses: Vec<StreamsStatus>,
    /// `None` if the member has been told already.
    pub tasks: Option<TaskLists>,
    pub endpoint_epoch: i32,
    /// The group, if the member needs its [endpoints](StreamsGroup::endpoints). They are listed outside the turn.
    pub endpoints_of: Option<Box<StreamsGroup>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamsStatus {
    pub code: i8,
    pub detail: String,
}

impl StreamsStatus {
    const STALE_TOPOLOGY: i8 = 0;
    const SHUTDOWN: i8 = 4;
    const DELAYED: i8 = 5;
}

impl StreamsRequest {
    /// Checks what needs no group (G-802).
    fn check(&self) -> Result<(), HeartbeatError> {
        let joins = self.sender.epoch == JOIN;
        self.sender.check()?;
        HeartbeatError::unless_any([
            (joins && self.topology.is_none(), "A join needs a topology."),
            (joins && self.owned != Some(OwnedTasks::default()), "A join needs empty lists of tasks."),
            (!joins && self.topology.is_some(), "Only a join may have a topology."),
        ])
    }
}

impl StreamsGroup {
    /// Handles StreamsGroupHeartbeat for a group of any type, or for one that does not exist yet. There is a step only if
    /// the request is answered.
    pub fn heartbeat(
        group: Option<&AnyGroup>,
        request: &StreamsRequest,
        settings: StreamsSettings,
        context: GroupStepContext<'_>,
    ) -> (StreamsOutcome, Option<EpochStep>) {
        let draft = request.check().and_then(|()| match group.and_then(AnyGroup::streams) {
            Some(group) => Ok(group.draft(context)),
            None => Ok(Self::in_place_of(group, request.sender.epoch, context.now)?.draft(context)),
        });
        let handled = draft.and_then(|draft| match request.sender.epoch {
            LEAVE | AWAY => draft.depart(request),
            _ => draft.stay(request, settings),
        });
        handled.unwrap_or_else(|error| (StreamsOutcome::Refused(error), None))
    }
}

impl StreamsApplication {
    /// Returns the internal topics to create now. After a failure that is only the topic that has failed, so that a
    /// heartbeat costs the same however many are missing. The group needs that one anyway.
    fn creations(&self) -> Vec<CreateTopic> {
        match &self.failed_creation {
            Some(failed) => vec![CreateTopic::clone(failed)],
            None => self.layout.creations(&self.topology),
        }
    }

    fn note_failure(&mut self, failure: &CreationFailure) {
        self.failed_creation = self.creations().into_iter().find(|topic| topic.name == failure.topic).map(Arc::new);
    }
}

type Handled = Result<(StreamsOutcome, Option<EpochStep>), HeartbeatError>;

impl Draft<'_> {
    fn depart(mut self, request: &StreamsRequest) -> Handled {
        self.leave(&request.sender)?;
        self.note_shutdown(request);
        let reply = StreamsReply {
            epoch: request.sender.epoch,
            settings: None,
            statuses: Vec::new(),
            tasks: None,
            endpoint_epoch: 0,
            endpoints_of: None,
        };
        Ok((StreamsOutcome::Answered(reply), Some(StreamThread::finish_removals(self))))
    }

    fn stay(mut self, request: &StreamsRequest, settings: StreamsSettings) -> Handled {
        let sender = &request.sender;
        if let Some(topology) = &request.topology {
            self.take_topology(topology, settings)?;
            self.end_shutdown();
        }
        let owned = request.owned.as_ref().map(|owned| duties(owned, &self.group.common.topology)).transpose()?;
        let known = self.identify(sender, owned.as_ref(), settings.max_size, "groups.streams_max_size")?;
        let lacks_targets = self.follow_topics();
        match &request.creation {
            TopicCreation::NotTried => {
                let creations = self.group.common.creations();
                if !creations.is_empty() {
                    return Ok((StreamsOutcome::NeedsTopics(creations), None));
                }
            }
            TopicCreation::Tried(Some(failure)) => self.group.common.note_failure(failure),
            TopicCreation::Tried(None) => {}
        }
        let before = known.clone().unwrap_or_else(|| Arc::new(StreamsMember::new(sender.member.clone())));
        let mut member = sender.updated(&before, self.stated(&before.own, request), settings.session_timeout_ms);
        let has_moved = member.own.process != before.own.process;
        if has_moved && sender.epoch == JOIN {
            self.group.drop_tasks_of_its_process(&mut member);
        }
        self.renew_session(&sender.member, member.session_timeout_ms);
        self.group.put(member);
        self.note_shutdown(request);
        let has_new_settings = self.follow_settings(settings);
        let has_removed = !self.departures.is_empty();
        if known.is_none() || has_moved || has_removed {
            self.raise_epoch();
        } else if lacks_targets || has_new_settings {
            self.reassign();
        }
        self.reconcile(&sender.member, owned.as_ref());
        let (member, is_news) = self.tell(&before, sender)?;
        let serves_others = member.own.endpoint.is_some() && !member.assigned.keys().eq(before.assigned.keys());
        if serves_others || member.own.endpoint != before.own.endpoint || has_removed {
            self.raise_endpoint_epoch();
        }
        // A client repeats its tasks after an error, and its request may be one whose answer was lost.
        let differs = owned.is_some_and(|owned| !member.assigned.keys().eq(owned.iter()));
        let reply = self.answer(&member, request, settings, is_news || differs || sender.epoch == JOIN);
        Ok((StreamsOutcome::Answered(reply), Some(self.finish())))
    }

    /// An empty group takes any topology, and begins its first delay (G-803).
    fn take_topology(&mut self, topology: &Arc<Topology>, settings: StreamsSettings) -> Result<(), HeartbeatError> {
        let present = &self.group.common;
        if self.group.is_empty() {
            let delay_ms = Some(settings.initial_rebalance_delay_ms).filter(|ms| *ms > 0);
            self.group.common = StreamsApplication {
                topology: Arc::clone(topology),
                endpoint_epoch: present.endpoint_epoch,
                delayed_until_ms: delay_ms.map(|ms| after(self.context.now, ms)),
                ..StreamsApplication::default()
            };
            self.group.assigned_at = None;
        } else if topology.epoch > present.topology.epoch || !topology.is_same_as(&present.topology) {
            let message =
                "The group's members have another topology. Stop all of them first, and wait until the group is empty.";
            return Err(HeartbeatError::new(Refusal::InvalidRequest, message));
        }
        Ok(())
    }

    /// Returns whether the targets must be computed again.
    fn follow_settings(&mut self, settings: StreamsSettings) -> bool {
        let application = &mut self.group.common;
        let has_waited =
            application.delayed_until_ms.take_if(|until_ms| *until_ms <= self.context.now.mono_ms).is_some();
        std::mem::replace(&mut application.standbys, settings.standbys) != settings.standbys || has_waited
    }

    /// Static members stay in the group after they have shut down, so a group of only those counts as empty here.
    fn end_shutdown(&mut self) {
        if self.group.common.shutdown_by.is_some() && self.group.members().all(|member| member.epoch == AWAY) {
            self.group.common.shutdown_by = None;
        }
    }

    fn note_shutdown(&mut self, request: &StreamsRequest) {
        if request.shuts_down {
            self.group.common.shutdown_by.get_or_insert_with(|| request.sender.member.clone());
        }
    }

    /// Positions of tasks that do not exist are left out. A join repeats all that the member has to say.
    fn stated(&self, before: &StreamThread, request: &StreamsRequest) -> StreamThread {
        let StreamsApplication { topology, layout, .. } = &self.group.common;
        let position = |reported: &TaskOffset| {
            let task = StreamsTask {
                subtopology: topology.position_of(&reported.subtopology)?,
                partition: reported.partition,
            };
            layout.has(task).then_some((task, reported.offset))
        };
        let positions = |all: &Option<Vec<TaskOffset>>, before: &Arc<SortedMap<StreamsTask, i64>>| {
            all.as_ref().map_or_else(|| Arc::clone(before), |all| Arc::new(all.iter().filter_map(position).collect()))
        };
        let kept_endpoint = before.endpoint.as_ref().filter(|_| request.sender.epoch != JOIN);
        StreamThread {
            process: Arc::clone(request.process.as_ref().unwrap_or(&before.process)),
            topology_epoch: request.topology.as_ref().map_or(before.topology_epoch, |topology| topology.epoch),
            endpoint: request.endpoint.as_ref().or(kept_endpoint).cloned(),
            tags: Arc::clone(request.tags.as_ref().unwrap_or(&before.tags)),
            offsets: positions(&request.offsets, &before.offsets),
            end_offsets: positions(&request.end_offsets, &before.end_offsets),
        }
    }

    fn answer(
        &self,
        member: &StreamsMember,
        request: &StreamsRequest,
        mut settings: StreamsSettings,
        tells_tasks: bool,
    ) -> StreamsReply {
        let application = &self.group.common;
        // A client gives up after two intervals without its sources, so those stay long.
        let is_moving = self.group.is_moving(settings.heartbeat_interval_ms, self.context.now)
            || application.delayed_until_ms.is_some();
        if application.layout.not_ready.is_none() && is_moving {
            settings.heartbeat_interval_ms = settings.heartbeat_interval_ms.min(QUICK_INTERVAL_MS);
        }
        let lacks_endpoints = request.sender.epoch == JOIN || request.endpoint_epoch != application.endpoint_epoch;
        StreamsReply {
            epoch: member.epoch,
            settings: Some(settings),
            statuses: self.statuses(member, &request.creation),
            tasks: tells_tasks.then(|| self.group.lists(member.assigned.keys())),
            endpoint_epoch: application.endpoint_epoch,
            endpoints_of: lacks_endpoints.then(|| Box::new(self.group.clone())),
        }
    }

    fn statuses(&self, member: &StreamsMember, creation: &TopicCreation) -> Vec<StreamsStatus> {
        let StreamsApplication { topology, layout, shutdown_by, delayed_until_ms, .. } = &self.group.common;
        let mut all = Vec::new();
        if member.own.topology_epoch < topology.epoch {
            let detail = format!("The group's topology has the later epoch {}.", topology.epoch);
            all.push(StreamsStatus { code: StreamsStatus::STALE_TOPOLOGY, detail });
        }
        if let Some(why) = &layout.not_ready {
            let detail = match (why, creation) {
                (TopologyNotReady::MissingInternalTopics(_), TopicCreation::Tried(Some(failure))) => {
                    format!("{why} {}", failure.why)
                }
                (_, _) => why.to_string(),
            };
            all.push(StreamsStatus { code: why.number(), detail });
        }
        if let Some(asker) = shutdown_by {
            let detail = format!("Member {:.255} has asked the application to shut down.", asker.as_str());
            all.push(StreamsStatus { code: StreamsStatus::SHUTDOWN, detail });
        }
        if delayed_until_ms.is_some() {
            let detail = "The group waits for more members during streams.initial.rebalance.delay.ms.".to_owned();
            all.push(StreamsStatus { code: StreamsStatus::DELAYED, detail });
        }
        all
    }
}

/// A task beyond the last partition is accepted, because a topic may have been replaced by a smaller one.
fn duties(owned: &OwnedTasks, topology: &Topology) -> Result<SortedSet<AssignedTask>, HeartbeatError> {
    let mut all = SortedSet::new();
    for (role, lists) in [(TaskRole::Active, &owned.active), (TaskRole::Standby, &owned.standby)] {
        for TaskIds { subtopology: id, partitions } in lists {
            let unknown =
                || HeartbeatError::new(Refusal::InvalidRequest, format!("There is no subtopology {id:.255}."));
            let subtopology = topology.position_of(id).ok_or_else(unknown)?;
            HeartbeatError::unless_any([(partitions.iter().any(|it| *it < 0), "A task has a negative partition.")])?;
            all.extend(
                partitions.iter().map(|partition| StreamsTask { subtopology, partition: *partition }.in_role(role)),
            );
        }
    }
    Ok(all)
}
