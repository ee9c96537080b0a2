//! The members of a group of the consumer protocol (KIP-848), and a model of what they may own and commit.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use oncelog_engine::coordinator::OffsetKey;
use oncelog_engine::coordinator::offsets::OffsetLookup;
use oncelog_engine::group::consumer::{HeartbeatOutcome, HeartbeatReply, HeartbeatRequest, MatchedTopics};
use oncelog_engine::group::epochs::HeartbeatSender;
use oncelog_engine::{MemberClaim, Offset, PartitionId, Refusal, ReplyTo};
use oncelog_runtime::harness::Harness;
use oncelog_runtime::harness::requests::at;
use oncelog_runtime::messages::{Command, CommitOffsets, Reply};

use super::Totals;
use super::workers::configure;
use crate::dice::Dice;

const GROUP: &str = "members";
const MEMBERS: usize = 3;
const SESSION_MS: i64 = 3_000;
const TOPICS: [&str; 2] = ["other", "table"];
const PARTITIONS: usize = 4 + 1;

#[derive(Debug, Default)]
struct Member {
    /// 0 while it is not in the group.
    epoch: i32,
    assigned: BTreeSet<PartitionId>,
    /// It gives up a revoked partition only when it sends its next heartbeat.
    consuming: BTreeSet<PartitionId>,
    /// Until then the broker must not remove it, whether it restarts or not.
    safe_until_ms: i64,
    asleep_until_ms: i64,
    /// Whether its last heartbeat was answered, so that the next may leave out what has not changed.
    is_informed: bool,
    matched: Option<MatchedTopics>,
    standing: Standing,
}

#[derive(Debug, Default, PartialEq, Eq)]
enum Standing {
    #[default]
    Ordinary,
    /// It was in the group before a restore, and has not been told to join again.
    Removed,
}

enum Asked {
    /// With the time.
    Heartbeat(i64),
    Leave,
    Commit(PartitionId, Offset),
}

pub(super) struct Members {
    members: Vec<Member>,
    asked: VecDeque<(ReplyTo, usize, Asked)>,
    /// The member that was last told to consume each partition.
    owners: BTreeMap<PartitionId, usize>,
    /// The acknowledged offsets. Each commit has a greater offset than all before it.
    committed: BTreeMap<PartitionId, Offset>,
    commits: Offset,
    /// Calm members neither leave nor stall.
    pub(super) is_calm: bool,
}

impl Members {
    pub(super) fn new(harness: &mut Harness) -> Self {
        harness.topic(TOPICS[0], 4);
        configure(
            harness,
            GROUP,
            &[("consumer.session.timeout.ms", &SESSION_MS.to_string()), ("consumer.heartbeat.interval.ms", "500")],
        );
        let members = (0..MEMBERS).map(|_| Member::default()).collect();
        Self {
            members,
            asked: VecDeque::new(),
            owners: BTreeMap::new(),
            committed: BTreeMap::new(),
            commits: 0,
            is_calm: false,
        }
    }

    /// The broker has restarted, and must have kept the offsets.
    pub(super) fn disconnect(&mut self, harness: &Harness) {
        self.asked.clear();
        self.members.iter_mut().for_each(|member| (member.is_informed, member.matched) = (false, None));
        for (part, offset) in &self.committed {
            let found = harness.coordinator().visible_offset(&OffsetKey { group: GROUP.into(), part: *part }, false);
            assert!(
                matches!(&found, OffsetLookup::At(found) if found.offset >= *offset),
                "P1: {offset} was committed, and {found:?} is left"
            );
        }
    }

    /// The broker has started on restored data.
    pub(super) fn must_join_again(&mut self) {
        for member in self.members.iter_mut().filter(|member| member.epoch > 0) {
            member.safe_until_ms = 0;
            member.standing = Standing::Removed;
        }
    }

    /// Lets one member send a request.
    pub(super) fn act(&mut self, harness: &mut Harness, dice: &mut Dice) {
        let (number, now_ms) = (dice.index(MEMBERS), harness.now.wall_ms);
        let member = &mut self.members[number];
        if self.asked.iter().any(|(_, asker, _)| *asker == number) || now_ms < member.asleep_until_ms {
            return;
        }
        let consumed = member.consuming.iter().nth(dice.index(2 * member.consuming.len())).copied();
        let (command, asked) = match consumed {
            _ if !self.is_calm && dice.once_in(40) => return member.asleep_until_ms = now_ms + dice.ms(2 * SESSION_MS),
            Some(part) => {
                self.commits += 1;
                let claim =
                    MemberClaim { generation: member.epoch, member: format!("m{number}").into(), instance: None };
                let offsets = vec![(part, at(self.commits))];
                let commit = CommitOffsets {
                    group: GROUP.into(),
                    claim,
                    offsets,
                    retention_ms: None,
                    knows_member_epochs: true,
                };
                (Command::CommitOffsets(commit), Asked::Commit(part, self.commits))
            }
            None if !self.is_calm && member.epoch > 0 && dice.once_in(20) => {
                *member = Member::default();
                let mut leave = member.heartbeat(number, harness);
                leave.sender.epoch = -1;
                (Command::ConsumerHeartbeat(GROUP.into(), Arc::new(leave)), Asked::Leave)
            }
            None => (
                Command::ConsumerHeartbeat(GROUP.into(), Arc::new(member.heartbeat(number, harness))),
                Asked::Heartbeat(now_ms),
            ),
        };
        self.asked.push_back((harness.send(command), number, asked));
    }

    /// Judges the replies that have arrived, in the order of their requests.
    pub(super) fn collect(&mut self, harness: &mut Harness, totals: &mut Totals) {
        while let Some((to, number, asked)) = self.asked.pop_front_if(|(to, ..)| harness.has_reply(*to)) {
            let (outcome, sent_ms) = match (asked, harness.take_reply(to)) {
                (Asked::Heartbeat(sent_ms), Reply::ConsumerHeartbeat(outcome)) => (*outcome, sent_ms),
                (Asked::Commit(part, offset), Reply::Done) => {
                    assert_eq!(self.owners[&part], number, "P4: a member commits for {part:?}, which another has got");
                    self.committed.insert(part, offset);
                    continue;
                }
                (_, _) => continue,
            };
            let member = &mut self.members[number];
            match outcome {
                HeartbeatOutcome::Answered(reply) => self.answered(number, reply, sent_ms, harness, totals),
                HeartbeatOutcome::NeedsMatch { pattern, revision } => {
                    let topics = TOPICS.map(Into::into).into();
                    member.matched = Some(MatchedTopics { pattern, revision, topics });
                }
                HeartbeatOutcome::Refused(error) => {
                    let is_removal = [Refusal::UnknownMemberId, Refusal::FencedMemberEpoch].contains(&error.refusal);
                    assert!(
                        is_removal && member.safe_until_ms <= harness.now.wall_ms,
                        "a live member gets {error:?}: {member:?}"
                    );
                    *member = Member::default();
                }
            }
        }
    }

    fn answered(&mut self, number: usize, reply: HeartbeatReply, sent_ms: i64, harness: &Harness, totals: &mut Totals) {
        let member = &mut self.members[number];
        assert_eq!(member.standing, Standing::Ordinary, "T-751: a member goes on after a restore");
        assert!(reply.epoch >= member.epoch, "P7: the epoch goes back to {}: {member:?}", reply.epoch);
        (member.epoch, member.safe_until_ms, member.is_informed) = (reply.epoch, sent_ms + SESSION_MS, true);
        let Some(topics) = reply.assignment else { return };
        let parts = topics.iter().flat_map(|topic| {
            topic.indexes.iter().map(|index| harness.catalog.part_id(topic.name.as_str(), *index).unwrap())
        });
        member.assigned = parts.collect();
        member.consuming.extend(&member.assigned);
        for part in &self.members[number].assigned {
            for (_, other) in self.members.iter().enumerate().filter(|(other, _)| *other != number) {
                let is_live = harness.now.wall_ms < other.safe_until_ms;
                assert!(
                    !(is_live && other.consuming.contains(part)),
                    "{part:?} is given to a second member: {other:?}"
                );
            }
            totals.handovers += u64::from(self.owners.insert(*part, number).is_some_and(|before| before != number));
        }
    }

    /// Whether every member is in the group with a partition, and every partition is consumed.
    pub(super) fn own_all(&self, harness: &Harness) -> bool {
        let is_at_work = |member: &Member| harness.now.wall_ms < member.safe_until_ms && !member.assigned.is_empty();
        let assigned: usize = self.members.iter().map(|member| member.assigned.len()).sum();
        self.members.iter().all(is_at_work) && assigned == PARTITIONS
    }
}

impl Member {
    /// The first member names its topics, and the others have a pattern.
    fn heartbeat(&mut self, number: usize, harness: &Harness) -> HeartbeatRequest {
        self.consuming.clone_from(&self.assigned);
        let owned = self.assigned.iter().map(|part| harness.catalog.part(*part).unwrap());
        let is_full = !std::mem::take(&mut self.is_informed);
        HeartbeatRequest {
            sender: HeartbeatSender {
                member: format!("m{number}").into(),
                epoch: self.epoch,
                instance: None,
                rack: None,
                client_id: "member".to_owned(),
                client_host: "/127.0.0.1".to_owned(),
                rebalance_timeout_ms: is_full.then_some(600_000),
            },
            names: (is_full && number == 0).then(|| TOPICS.map(Into::into).into()),
            pattern: (is_full && number > 0).then(|| ".*".into()),
            assignor: None,
            owned: Some(owned.map(|(topic, index)| (topic.id, vec![index])).collect()),
            viewer: Arc::default(),
            matched: self.matched.take(),
        }
    }
}
