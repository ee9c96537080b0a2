//! An application whose consumer also commits its position plainly, before or after the offsets of its transaction (T-625).
//! Whenever it starts again, the group must not have passed input whose transaction was aborted.

use bytes::Bytes;

use oncelog_engine::coordinator::offsets::OffsetLookup;
use oncelog_engine::group::{GroupReply, SyncRequest};
use oncelog_engine::{MemberClaim, Offset, Outcome, PartitionId, Producer, Refusal, ReplyTo};
use oncelog_runtime::harness::Harness;
use oncelog_runtime::harness::requests::group;
use oncelog_runtime::messages::{Command, Reply};

use crate::dice::Dice;

const GROUP: &str = "overtaken";
const ID: &str = "overtaker";
const TIMEOUT_MS: i32 = 2_000;
/// It sends a request once in so many steps.
const PACE: u64 = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Next {
    Join,
    Sync,
    Init,
    Fetch,
    AddGroup,
    PlainBefore,
    Stage,
    PlainAfter,
    End(Outcome),
}

pub(super) struct Overtaker {
    dice: Dice,
    input: PartitionId,
    next: Next,
    asked: Option<ReplyTo>,
    member: Option<MemberClaim>,
    producer: Producer,
    /// The group's offset when the transaction began.
    from: Option<Offset>,
    /// The offset of the last acknowledged transaction.
    lowest: Offset,
    /// The highest offset that the group may have after an abort.
    highest: Offset,
    restores: u64,
}

impl Overtaker {
    pub(super) fn new(seed: u64, input: PartitionId) -> Self {
        Self {
            dice: Dice::new(seed.rotate_left(16)),
            input,
            next: Next::Join,
            asked: None,
            member: None,
            producer: Producer { id: -1, epoch: -1 },
            from: None,
            lowest: 0,
            highest: 0,
            restores: 0,
        }
    }

    /// Call this after each start, with the number of restores so far. A restore takes the promises back.
    pub(super) fn reconnect(&mut self, restores: u64) {
        self.asked = None;
        self.start_over();
        if std::mem::replace(&mut self.restores, restores) != restores {
            self.lowest = 0;
            self.highest = Offset::MAX;
        }
    }

    fn start_over(&mut self) {
        self.next = if self.member.is_some() { Next::Init } else { Next::Join };
    }

    fn to(&self) -> Offset {
        self.from.unwrap_or(0) + 2
    }

    pub(super) fn act(&mut self, harness: &mut Harness) {
        if self.asked.is_some() || !self.dice.once_in(PACE) {
            return;
        }
        if matches!(self.next, Next::PlainBefore | Next::PlainAfter | Next::End(Outcome::Commit)) {
            self.highest = self.to();
        }
        let member = || self.member.clone().expect("a member");
        self.asked = Some(match self.next {
            Next::Join => harness.send_join(GROUP, &format!("member-{}", self.dice.draw())),
            Next::Sync => {
                let assignments = vec![(member().member, Bytes::from_static(b"all"))];
                let sync = SyncRequest { claim: member(), protocol_type: None, protocol: None, assignments };
                harness.send(Command::Sync(group(GROUP), sync))
            }
            Next::Init => harness.send_init(ID, TIMEOUT_MS),
            Next::Fetch => {
                let parts = Some(vec![self.input]);
                harness.send(Command::FetchOffsets { group: group(GROUP), member: None, parts, require_stable: true })
            }
            Next::AddGroup => harness.send_add_group(ID, self.producer, GROUP),
            Next::PlainBefore | Next::PlainAfter => harness.send_commit_as(member(), GROUP, self.input, self.to()),
            Next::Stage => harness.send_stage(ID, self.producer, GROUP, (self.input, self.to())),
            Next::End(outcome) => harness.send_end(ID, self.producer, outcome),
        });
    }

    /// Call this before the edge collects, which drops the replies that it does not know.
    pub(super) fn collect(&mut self, harness: &mut Harness) {
        let Some(to) = self.asked.take_if(|to| harness.has_reply(*to)) else { return };
        let ends = [Next::End(Outcome::Commit), Next::End(Outcome::Commit), Next::End(Outcome::Abort), Next::Init];
        self.next = match (self.next, harness.take_reply(to)) {
            (Next::Join | Next::Sync, Reply::Group(reply)) => self.joined(*reply),
            (Next::Init, Reply::Producer(producer)) => {
                self.producer = producer;
                Next::Fetch
            }
            (Next::Fetch, Reply::Offsets(offsets)) => self.fetched(&offsets[0].1),
            // A partition's first commit has no offset to go back to.
            (Next::AddGroup, Reply::Done) if self.from.is_some() && self.dice.once_in(2) => Next::PlainBefore,
            (Next::AddGroup | Next::PlainBefore, Reply::Done) => Next::Stage,
            (Next::Stage, Reply::Done) => {
                self.highest = self.from.unwrap_or(0);
                if self.dice.once_in(2) { Next::PlainAfter } else { self.dice.pick(&ends) }
            }
            (Next::PlainAfter, Reply::Done) => {
                // After the timeout it is a commit like any other.
                let is_open = || harness.coordinator().txn(&ID.into()).is_ok_and(|txn| txn.ongoing().is_some());
                if harness.owner.is_some() && harness.broken.is_none() && is_open() {
                    self.highest = self.from.unwrap_or(0);
                }
                self.dice.pick(&ends)
            }
            (Next::End(outcome), Reply::Done) => {
                if outcome == Outcome::Commit {
                    self.lowest = self.to();
                }
                Next::Init
            }
            (_, Reply::Refused(refusal)) => {
                if [Refusal::UnknownMemberId, Refusal::IllegalGeneration, Refusal::RebalanceInProgress]
                    .contains(&refusal)
                {
                    self.member = None;
                }
                return self.start_over();
            }
            (asked, reply) => panic!("{asked:?} is answered {reply:?}"),
        };
    }

    fn joined(&mut self, reply: GroupReply) -> Next {
        match reply {
            GroupReply::Joined(joined) if joined.refusal.is_none() => {
                self.member =
                    Some(MemberClaim { generation: joined.generation, member: joined.member, instance: None });
                Next::Sync
            }
            GroupReply::Synced(synced) if synced.refusal.is_none() => Next::Init,
            _ => {
                self.member = None;
                Next::Join
            }
        }
    }

    fn fetched(&mut self, found: &OffsetLookup) -> Next {
        self.from = match found {
            OffsetLookup::Unstable => return Next::Fetch,
            OffsetLookup::Absent => None,
            OffsetLookup::At(position) => Some(position.offset),
        };
        let at = self.from.unwrap_or(0);
        assert!(at <= self.highest, "T-625: the group is at {at}, and has lost the input from {} on", self.highest);
        assert!(at >= self.lowest, "P1: the group is at {at}, although a transaction has committed {}", self.lowest);
        self.highest = at;
        Next::AddGroup
    }
}
