//! Classic consumer groups: members, generations and assignments. [`consumer`] has the groups of KIP-848,
//! [`share`] those of KIP-932, [`streams`] those of KIP-1071, and [`AnyGroup`] is any of them.
//!
//! ```text
//!             a member joins                        all joined, or time is up
//!   Empty ───────────────────→ PreparingRebalance ────────────────────────────→ CompletingRebalance
//!     ↑                          │     ↑   ↑                                      │          │
//!     └── no member is left ─────┘     │   └── a member joins, leaves, expires, ──┘          │ the leader's
//!                                      │       is replaced or never syncs                    ↓ SyncGroup
//!                                      └───────────────── the same ────────────────────── Stable
//! ```
//!
//! A request does not modify a [`ClassicGroup`]. It returns a [`GroupStep`] with the next value and the replies. A request
//! that must wait is *parked*: the group keeps its [`ReplyTo`], and a later step replies. Deadlines are plain data too.
//! There is no Dead state, because one owner handles all requests in order and a removed group is simply unknown.
//!
//! Only the Stable and Empty states are durable (G-481), so a restart returns a group to its last completed sync
//! (G-485). [`ClassicGroup::row`] keeps that state during a rebalance and can be written at any time.
//!
//! For an unknown group, SyncGroup, Heartbeat and LeaveGroup get `UnknownMemberId` (G-441, G-451, G-456). The other
//! requests go to [`join_unknown`] and [`commit_to_unknown`].

mod any;
pub mod audits;
mod awaited;
pub mod consumer;
mod deadlines;
mod describe;
pub mod epochs;
mod join;
mod liveness;
mod messages;
mod offsets;
mod rebalance;
pub mod reset;
mod roster;
mod row;
mod settings;
pub mod share;
pub mod streams;
mod sync;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use crate::shared_map::SharedMap;
use crate::{InstanceId, MemberId, Now, Refusal, ReplyTo};

pub use any::{AnyGroup, GroupType};
pub use awaited::{AwaitedMember, GroupWait, MemberWait};
pub use describe::{GroupDescription, GroupListing, MemberDescription, STATE_NAMES};
pub use join::join_unknown;
pub use liveness::{DepartureReason, MemberDeparture};
pub use messages::{
    GroupConfig, GroupReply, JoinReply, JoinRequest, JoinVersion, JoinedMember, LeaveReply, LeavingMember, SyncReply,
    SyncRequest,
};
pub(crate) use offsets::CommitKind;
pub use offsets::{GroupSubscription, OffsetAge, commit_to_unknown};
pub use roster::ClassicMember;
pub use row::{GroupRow, StoredGroupState};
pub use settings::{
    ConfigBound, GroupOverrides, GroupSettings, GroupTuning, OffsetReset, StreamsSettings, StreamsTuning,
};

use deadlines::Deadlines;
use roster::{MemberSet, Roster};

/// The protocol type of consumers, as opposed to Kafka Connect's workers, for example.
pub(crate) const CONSUMER: &str = "consumer";

/// A classic group (G-401). It is cheap to clone, because members are shared and copied only when they change.
///
/// Its methods, and those of [`GroupStep`] that make the changes, are grouped in the order of a member's life:
///
/// 1. `join.rs`: JoinGroup adds the member and parks the request.
/// 2. `rebalance.rs`: the join phase ends, and a generation begins with a leader and a protocol.
/// 3. `sync.rs`: SyncGroup distributes the leader's assignment.
/// 4. `offsets.rs`: the member commits offsets, which later expire or are deleted.
/// 5. `liveness.rs`: heartbeats keep the member until it leaves or times out.
///
/// `describe.rs` and `awaited.rs` have the views for operators. This file has loading, shutdown and shared lookups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClassicGroup {
    generation: i32,
    /// When the three newest generations began, the oldest first, in monotonic milliseconds. Not stored.
    rebalances: [Option<i64>; 3],
    protocol_type: Option<Arc<str>>,
    roster: Box<Roster>,
    /// When each member's session expires, in monotonic milliseconds. It has exactly the roster's ids, and pauses
    /// those for which [`Self::is_session_paused`] holds.
    sessions: Deadlines,
    /// The ids that were issued with MEMBER_ID_REQUIRED and not used yet, with their expiry times (G-412).
    pending: Box<Deadlines>,
    state: State,
    row: Arc<GroupRow>,
    /// The memory of the members in `row`, which outlive the roster's during a rebalance.
    row_bytes: usize,
}

/// The requests that wait, one for each member at most.
type Parked = SharedMap<MemberId, ReplyTo>;

/// The states of G-406.
#[derive(Debug, Clone, PartialEq, Eq)]
enum State {
    /// The group has no members. Offset retention counts from the wall-clock time `since_ms` (O-642).
    Empty {
        since_ms: i64,
    },
    /// The group is collecting JoinGroup requests.
    Preparing(Preparing),
    /// The generation has begun, and the group waits for the leader's assignment.
    Completing(Completing),
    Stable(Stable),
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Preparing {
    wait: JoinWait,
    /// The previous leader. It leads again if it rejoins in time.
    leader: Option<MemberId>,
    parked: Parked,
    /// Members that have had no JoinGroup response yet. Their sessions run even while they are parked (G-434).
    newcomers: MemberSet,
}

/// The deadline of the join phase.
#[derive(Debug, Clone, PartialEq, Eq)]
enum JoinWait {
    /// The group was empty. It waits for more members even if all known ones have joined (G-433).
    Initial {
        /// Monotonic milliseconds.
        until_ms: i64,
        /// `group.initial.rebalance.delay.ms` as it was when the wait began.
        delay_ms: i64,
        /// By how much the wait may still be extended.
        rest_ms: i64,
        /// Whether a member joined during this wait.
        grew: bool,
    },
    /// Dynamic members that have not rejoined by this monotonic time are removed.
    Joining { until_ms: i64 },
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Completing {
    elected: Elected,
    barrier: SyncBarrier,
    parked: Parked,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Stable {
    elected: Elected,
    barrier: SyncBarrier,
}

/// The result of a join phase.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Elected {
    leader: MemberId,
    protocol: Arc<str>,
}

/// The members of this generation that have not sent SyncGroup, and their deadline (G-407i). Without it, a member that
/// joins and never syncs would block the group forever (C-83).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct SyncBarrier {
    missing: MemberSet,
    until_ms: i64,
}

impl SyncBarrier {
    fn rename(&mut self, old: &MemberId, new: &MemberId) {
        if self.missing.take(old).is_some() {
            self.missing.insert(new.clone(), ());
        }
    }
}

impl Elected {
    fn rename(&mut self, old: &MemberId, new: &MemberId) {
        if self.leader == *old {
            self.leader = new.clone();
        }
    }
}

impl ClassicGroup {
    /// Creates an empty group without a protocol type. A "simple" group, which only stores offsets, stays like this
    /// (O-652). The caller must store its row.
    pub fn new(now: Now) -> Self {
        let row =
            GroupRow { generation: 0, protocol_type: None, state: StoredGroupState::Empty { since_ms: now.wall_ms } };
        Self {
            generation: 0,
            rebalances: [None; 3],
            protocol_type: None,
            roster: Box::default(),
            sessions: Deadlines::default(),
            pending: Box::default(),
            state: State::Empty { since_ms: now.wall_ms },
            row: Arc::new(row),
            row_bytes: 0,
        }
    }

    /// Returns the current generation, which is 0 before the first completed join.
    pub fn generation(&self) -> i32 {
        self.generation
    }

    /// Whether the group has no members. Issued but unused member ids do not count.
    pub fn is_empty(&self) -> bool {
        self.roster.is_empty()
    }

    /// The size of all subscriptions and assignments, which a rebalance stores in one row.
    pub(crate) fn payload_bytes(&self) -> usize {
        self.roster.payload_bytes()
    }

    /// Estimates the memory of its members, of the ids that it has issued, and of its protocol type.
    pub fn bytes(&self) -> usize {
        let others = self
            .pending
            .len()
            .saturating_mul(1 << 10)
            .saturating_add(self.protocol_type.as_deref().map_or(0, str::len));
        self.roster.bytes().max(self.row_bytes).saturating_add(others)
    }

    /// Returns the durable state: the group as it was when it was last Stable or Empty (G-481).
    pub fn row(&self) -> &Arc<GroupRow> {
        &self.row
    }

    /// Restores a group after a restart, with a fresh session for every member (G-482). A group that exceeds the
    /// current size limit rebalances at once (G-483).
    pub fn from_row(row: GroupRow, config: &GroupConfig, now: Now) -> Self {
        let group = Self::restored(row, now);
        if group.roster.len() > config.max_size { group.rebalancing(now) } else { group }
    }

    /// Returns the group in its next generation, which has no members.
    pub(crate) fn without_members(&self, now: Now) -> Self {
        let row = GroupRow {
            generation: self.generation.saturating_add(1),
            protocol_type: self.protocol_type.clone(),
            state: StoredGroupState::Empty { since_ms: now.wall_ms },
        };
        Self::restored(row, now)
    }

    /// A row without a protocol is that of a group that has just become classic. It has yet to rebalance (G-565).
    fn restored(row: GroupRow, now: Now) -> Self {
        let row = Arc::new(row);
        let mut group = Self {
            generation: row.generation,
            rebalances: [None; 3],
            protocol_type: row.protocol_type.clone(),
            row: Arc::clone(&row),
            ..Self::new(now)
        };
        match &row.state {
            StoredGroupState::Empty { since_ms } => group.state = State::Empty { since_ms: *since_ms },
            StoredGroupState::Stable { leader, protocol, members } => {
                *group.roster = Roster::of(members);
                group.row_bytes = group.roster.bytes();
                let elected = Elected { leader: leader.clone(), protocol: Arc::clone(protocol) };
                group.state = State::Stable(Stable { elected, barrier: SyncBarrier::default() });
                group.restart_sessions(now);
            }
        }
        if group.elected().is_some_and(|elected| elected.protocol.is_empty()) { group.rebalancing(now) } else { group }
    }

    fn rebalancing(&self, now: Now) -> Self {
        let mut step = GroupStep::of(self);
        step.open_rebalance(now);
        step.next
    }

    /// Replies NOT_COORDINATOR to every parked request at shutdown (G-484).
    pub fn stop(&self) -> GroupStep {
        self.release_parked(Refusal::NotCoordinator)
    }

    fn release_parked(&self, refusal: Refusal) -> GroupStep {
        let mut step = GroupStep::of(self);
        step.refuse_all_parked(refusal);
        step
    }

    fn elected(&self) -> Option<&Elected> {
        match &self.state {
            State::Empty { .. } | State::Preparing(_) => None,
            State::Completing(completing) => Some(&completing.elected),
            State::Stable(stable) => Some(&stable.elected),
        }
    }

    /// Checks that the member is in the group and holds the instance id (G-428).
    fn check_member(&self, member: &MemberId, instance: Option<&InstanceId>) -> Result<(), Refusal> {
        if let Some(instance) = instance {
            match self.roster.holder(instance) {
                None => return Err(Refusal::UnknownMemberId),
                Some(holder) if holder != member => return Err(Refusal::FencedInstanceId),
                Some(_) => {}
            }
        }
        if self.roster.contains(member) { Ok(()) } else { Err(Refusal::UnknownMemberId) }
    }
}

/// The result of one request or timer.
///
/// If `row_changed` is set, the caller must store `next.row()` before it adopts `next` or sends `replies`. A member
/// then finds the same state after a crash (G-444, G-486).
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub struct GroupStep {
    pub next: ClassicGroup,
    /// Each request is replied to exactly once, in this step or a later one.
    pub replies: Vec<(ReplyTo, GroupReply)>,
    pub row_changed: bool,
    /// The removed members, to be reported once the step is committed.
    pub departures: Vec<MemberDeparture>,
}

impl GroupStep {
    /// Starts a step with no changes.
    fn of(group: &ClassicGroup) -> Self {
        Self { next: group.clone(), replies: Vec::new(), row_changed: false, departures: Vec::new() }
    }

    fn reply(&mut self, reply: ReplyTo, response: impl Into<GroupReply>) {
        self.replies.push((reply, response.into()));
    }

    /// Updates the durable row from the current state. It does nothing during a rebalance.
    fn store_row(&mut self) {
        let group = &mut self.next;
        let state = match &group.state {
            State::Preparing(_) | State::Completing(_) => return,
            State::Empty { since_ms } => StoredGroupState::Empty { since_ms: *since_ms },
            State::Stable(stable) => StoredGroupState::Stable {
                leader: stable.elected.leader.clone(),
                protocol: Arc::clone(&stable.elected.protocol),
                members: group.roster.shared(),
            },
        };
        let generation = group.generation;
        let protocol_type = group.protocol_type.clone();
        group.row = Arc::new(GroupRow { generation, protocol_type, state });
        group.row_bytes = group.roster.bytes();
        self.row_changed = true;
    }
}
