//! The threads of a streams group (KIP-1071), and a model of which tasks they may have and commit for.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use oncelog_engine::group::epochs::HeartbeatSender;
use oncelog_engine::group::streams::{
    AssignedTask, InternalTopic, OwnedTasks, StatedTopology, StreamsOutcome, StreamsReply, StreamsRequest, StreamsTask,
    Subtopology, TaskIds, TaskRole, TopicCreation, Topology,
};
use oncelog_engine::{MemberClaim, Refusal, ReplyTo};
use oncelog_runtime::harness::Harness;
use oncelog_runtime::harness::requests::at;
use oncelog_runtime::messages::{Command, CommitOffsets, Reply};

use super::Totals;
use super::workers::configure;
use crate::dice::Dice;

const GROUP: &str = "threads";
const SESSION_MS: i64 = 3_000;
/// The process of each thread.
const PROCESSES: [&str; 4] = ["p", "p", "q", "r"];
/// The source of each subtopology. The first is stateful, and has four partitions.
const SOURCES: [&str; 2] = ["other", "table"];
const DUTIES: usize = 4 + 4 + 1;

#[derive(Debug, Default)]
struct Thread {
    /// 0 while it is not in the group.
    epoch: i32,
    assigned: BTreeSet<AssignedTask>,
    /// It gives up a revoked task only when it sends its next heartbeat.
    working: BTreeSet<AssignedTask>,
    /// What its last answered heartbeat has reported.
    reported: Option<BTreeSet<AssignedTask>>,
    /// Until then the broker must not remove it, whether it restarts or not.
    safe_until_ms: i64,
    asleep_until_ms: i64,
    /// Whether it was in the group before a restore, and has not been told to join again.
    is_removed: bool,
}

enum Asked {
    Heartbeat {
        sent_ms: i64,
        owned: BTreeSet<AssignedTask>,
    },
    Leave,
    /// With the epoch that it claims.
    Commit(StreamsTask, i32),
}

pub(super) struct Threads {
    threads: [Thread; PROCESSES.len()],
    topology: Arc<Topology>,
    asked: VecDeque<(ReplyTo, usize, Asked)>,
    /// The thread that was last told to run each task.
    owners: BTreeMap<StreamsTask, usize>,
    /// Commits that the network holds back: the thread, its epoch then, and the task.
    delayed: Vec<(usize, i32, StreamsTask)>,
    /// Calm threads neither leave nor stall.
    pub(super) is_calm: bool,
}

impl Threads {
    pub(super) fn new(harness: &mut Harness) -> Self {
        let session_ms = SESSION_MS.to_string();
        configure(
            harness,
            GROUP,
            &[("streams.session.timeout.ms", &session_ms), ("streams.num.standby.replicas", "1")],
        );
        let reading = |(id, source): (usize, &&str)| Subtopology {
            id: id.to_string(),
            sources: vec![(*source).into()],
            ..Subtopology::default()
        };
        let mut subtopologies: Vec<Subtopology> = SOURCES.iter().enumerate().map(reading).collect();
        let changelog =
            InternalTopic { name: SOURCES[0].into(), partitions: 0, replication_factor: -1, configs: Vec::new() };
        subtopologies[0].changelogs.push(changelog);
        Self {
            threads: Default::default(),
            topology: Arc::new(Topology::checked(StatedTopology { epoch: 0, subtopologies }).unwrap()),
            asked: VecDeque::new(),
            owners: BTreeMap::new(),
            delayed: Vec::new(),
            is_calm: false,
        }
    }

    pub(super) fn disconnect(&mut self) {
        self.asked.clear();
        self.threads.iter_mut().for_each(|thread| thread.reported = None);
    }

    /// The broker has started on restored data.
    pub(super) fn must_join_again(&mut self) {
        for thread in self.threads.iter_mut().filter(|thread| thread.epoch > 0) {
            thread.safe_until_ms = 0;
            thread.is_removed = true;
        }
    }

    /// Lets one thread send a request.
    pub(super) fn act(&mut self, harness: &mut Harness, dice: &mut Dice) {
        if !self.delayed.is_empty() && dice.once_in(12) {
            let (number, epoch, task) = self.delayed.swap_remove(dice.index(self.delayed.len()));
            return self.commit(harness, number, epoch, task);
        }
        let (number, now_ms) = (dice.index(PROCESSES.len()), harness.now.wall_ms);
        let thread = &mut self.threads[number];
        if self.asked.iter().any(|(_, asker, _)| *asker == number) || now_ms < thread.asleep_until_ms {
            return;
        }
        let run =
            thread.working.iter().nth(dice.index(3 * thread.working.len())).filter(|it| it.role == TaskRole::Active);
        let (epoch, asked) = match run.copied() {
            _ if !self.is_calm && dice.once_in(40) => return thread.asleep_until_ms = now_ms + dice.ms(2 * SESSION_MS),
            Some(duty) => return self.delayed.push((number, thread.epoch, duty.task)),
            None if !self.is_calm && thread.epoch > 0 && dice.once_in(15) => {
                *thread = Thread::default();
                (-1, Asked::Leave)
            }
            None => {
                thread.working.clone_from(&thread.assigned);
                (thread.epoch, Asked::Heartbeat { sent_ms: now_ms, owned: thread.assigned.clone() })
            }
        };
        let request = Arc::new(self.heartbeat(number, epoch));
        self.asked.push_back((harness.send(Command::StreamsHeartbeat(GROUP.into(), request)), number, asked));
    }

    fn commit(&mut self, harness: &mut Harness, number: usize, generation: i32, task: StreamsTask) {
        let part = harness.catalog.part_id(SOURCES[task.subtopology], task.partition).unwrap();
        let commit = CommitOffsets {
            group: GROUP.into(),
            claim: MemberClaim { generation, member: format!("t{number}").into(), instance: None },
            offsets: vec![(part, at(1))],
            retention_ms: None,
            knows_member_epochs: true,
        };
        self.asked.push_back((harness.send(Command::CommitOffsets(commit)), number, Asked::Commit(task, generation)));
    }

    fn heartbeat(&mut self, number: usize, epoch: i32) -> StreamsRequest {
        let thread = &mut self.threads[number];
        let list = |role| {
            let own = thread.assigned.iter().filter(|duty| duty.role == role);
            own.map(|it| TaskIds { subtopology: it.task.subtopology.to_string(), partitions: vec![it.task.partition] })
                .collect()
        };
        let owned = OwnedTasks { active: list(TaskRole::Active), standby: list(TaskRole::Standby) };
        let is_known = thread.reported.take().is_some_and(|reported| reported == thread.assigned);
        StreamsRequest {
            sender: HeartbeatSender {
                member: format!("t{number}").into(),
                epoch,
                instance: None,
                rack: None,
                client_id: "thread".to_owned(),
                client_host: "/127.0.0.1".to_owned(),
                rebalance_timeout_ms: Some(600_000),
            },
            topology: (epoch == 0).then(|| Arc::clone(&self.topology)),
            owned: Some(owned).filter(|_| !is_known),
            process: Some(PROCESSES[number].into()),
            endpoint: None,
            tags: None,
            offsets: None,
            end_offsets: None,
            endpoint_epoch: 0,
            shuts_down: false,
            creation: TopicCreation::NotTried,
        }
    }

    /// Judges the replies that have arrived, in the order of their requests.
    pub(super) fn collect(&mut self, harness: &mut Harness, totals: &mut Totals) {
        while let Some((to, number, asked)) = self.asked.pop_front_if(|(to, ..)| harness.has_reply(*to)) {
            let now_ms = harness.now.wall_ms;
            let thread = &mut self.threads[number];
            match (asked, harness.take_reply(to)) {
                // As on Kafka, a plain commit with the thread's current epoch passes for any task (G-807).
                (Asked::Commit(task, epoch), Reply::Done) if epoch != thread.epoch => {
                    assert_eq!(self.owners[&task], number, "P4: a thread commits for {task:?}, which another has got");
                }
                (Asked::Heartbeat { sent_ms, owned }, Reply::StreamsHeartbeat(outcome)) => match *outcome {
                    StreamsOutcome::Answered(reply) => {
                        thread.safe_until_ms = sent_ms + SESSION_MS;
                        thread.reported = Some(owned);
                        self.answered(number, reply, now_ms, totals);
                    }
                    StreamsOutcome::Refused(error) => {
                        let is_removal =
                            [Refusal::UnknownMemberId, Refusal::FencedMemberEpoch].contains(&error.refusal);
                        assert!(
                            is_removal && thread.safe_until_ms <= now_ms,
                            "a live thread gets {error:?}: {thread:?}"
                        );
                        *thread = Thread::default();
                    }
                    StreamsOutcome::NeedsTopics(topics) => panic!("{topics:?} are wanted"),
                },
                (_, _) => {}
            }
        }
    }

    fn answered(&mut self, number: usize, reply: StreamsReply, now_ms: i64, totals: &mut Totals) {
        let thread = &mut self.threads[number];
        assert!(!thread.is_removed, "T-751: a thread goes on after a restore");
        assert!(reply.epoch >= thread.epoch, "P7: the epoch goes back to {}: {thread:?}", reply.epoch);
        if thread.epoch == 0 {
            // An empty group can expire, and its epochs begin again. No broker can then tell a commit of the earlier group.
            self.delayed.retain(|(sender, epoch, _)| *sender != number || *epoch < reply.epoch);
        }
        thread.epoch = reply.epoch;
        let Some(lists) = reply.tasks else { return };
        thread.assigned.clear();
        for (role, ids) in [(TaskRole::Active, lists.active), (TaskRole::Standby, lists.standby)] {
            for TaskIds { subtopology, partitions } in ids {
                let task = |partition| StreamsTask { subtopology: subtopology.parse().unwrap(), partition };
                thread.assigned.extend(partitions.into_iter().map(|partition| task(partition).in_role(role)));
            }
        }
        thread.working.extend(&thread.assigned);
        for &duty in &self.threads[number].assigned {
            let others = self.threads.iter().enumerate().filter(|(at, it)| *at != number && now_ms < it.safe_until_ms);
            for (at, other) in others {
                let has = |role| other.working.contains(&duty.task.in_role(role));
                assert!(
                    !(duty.role == TaskRole::Active && has(TaskRole::Active)),
                    "G-806: {duty:?} has two active owners"
                );
                let is_sibling = PROCESSES[at] == PROCESSES[number];
                assert!(
                    !(is_sibling && (has(TaskRole::Active) || has(TaskRole::Standby))),
                    "G-806: a process has {duty:?} twice"
                );
            }
            if duty.role == TaskRole::Active {
                totals.task_moves += u64::from(self.owners.insert(duty.task, number).is_some_and(|it| it != number));
            }
        }
    }

    /// Whether every thread is in the group, and every task has its owner and its standby.
    pub(super) fn have_all(&self, harness: &Harness) -> bool {
        let duties: BTreeSet<&AssignedTask> = self.threads.iter().flat_map(|thread| &thread.assigned).collect();
        self.threads.iter().all(|thread| harness.now.wall_ms < thread.safe_until_ms) && duties.len() == DUTIES
    }
}
