//! The state machine of one transactional id.
//!
//! ```text
//!          add partition / add offsets        end: row Ended{outcome} + pending markers
//! Empty ──────────────────────────→ Ongoing ─────────────────────────────────────→ Ended{outcome}
//!   ↑ init (epoch + 1)                                                                  │ next add
//!   └───────────────────────────────────────────────────────────────────────────────────┘
//! ```
//!
//! [`init`] assigns the producer, this file handles the open transaction, and [`end`] decides whether it commits.
//! Kafka's PrepareCommit and PrepareAbort are not states here. They are reported for `Ended` while markers are pending.

pub mod end;
pub mod init;
pub mod late;
pub mod lost;

use std::sync::{Arc, LazyLock};

use crate::coordinator::OffsetKey;
use crate::{
    Epoch, GroupId, MemberId, Now, Offset, Outcome, PartitionId, Producer, Refusal, SortedMap, SortedSet,
    TransactionalId,
};

/// The highest epoch that a client is given. The next bump allocates a new producer id (T-127).
pub const LAST_EPOCH: Epoch = 32766;

/// The stored state of one transactional id (T-013).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TxnMetadata {
    /// The producer that currently owns the id.
    pub producer: Producer,
    /// The epoch before the last bump, or -1 if that bump fenced the producer. It identifies a retry (T-125, T-256).
    /// Unlike in Kafka it is stored, so this works across a restart (T-118 R).
    pub last_epoch: Epoch,
    /// The producer id before the last rotation, or -1 (T-014).
    pub previous_producer_id: i64,
    /// How long a transaction may stay open.
    pub timeout_ms: i32,
    pub state: TxnState,
    /// The time of the last change, from which an idle id expires (T-612).
    pub updated_wall_ms: i64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TxnState {
    /// No transaction has begun since InitProducerId.
    Empty,
    Ongoing(OngoingTxn),
    /// The outcome is final, but markers may still be pending. The start time is kept for tools (T-803).
    Ended {
        outcome: Outcome,
        started_wall_ms: i64,
    },
}

/// An open transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OngoingTxn {
    /// Identifies the transaction among those of all ids. The epoch cannot, because classic transactions share it.
    pub number: u64,
    /// The added partitions. Each gets a marker, even if it has no records (T-405).
    pub parts: Arc<SortedSet<PartitionId>>,
    /// The groups that AddOffsetsToTxn has added.
    pub groups: Arc<SortedSet<GroupId>>,
    /// The offsets to commit. They are invisible until the markers are written (T-247).
    pub staged: Arc<SortedMap<OffsetKey, StagedOffset>>,
    /// When the first partition or group was added.
    pub started_wall_ms: i64,
    /// The start of the timeout. For a recovered transaction, this is the time of startup.
    pub since_mono_ms: i64,
    /// Set once a batch was refused for having the sequences of other records. The transaction can then only abort (T-352a).
    pub lacks_records: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerOffset {
    /// The next offset to read. It is not validated against the log (O-617).
    pub offset: Offset,
    /// The leader epoch of the last record read, or -1.
    pub leader_epoch: i32,
    pub metadata: String,
}

/// An offset that takes effect if its transaction commits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StagedOffset {
    /// The position in the order of all offset writes. A later OffsetCommit has a higher one and wins (T-823).
    pub order: u64,
    pub position: ConsumerOffset,
    /// The member of the group that the request has named. It is not stored.
    pub member: Option<MemberId>,
    pub overtaken: Option<Box<OvertakenOffset>>,
}

impl StagedOffset {
    pub fn new(order: u64, position: ConsumerOffset) -> Self {
        Self { order, position, member: None, overtaken: None }
    }

    pub fn earlier_commit(&self) -> Option<EarlierPlainCommit> {
        self.overtaken.as_ref()?.earlier
    }

    pub fn later_commit(&self) -> Option<&LaterPlainCommit> {
        self.overtaken.as_ref()?.later.as_ref()
    }
}

/// The plain commits that have passed a staged offset, and share the fate of its transaction (T-625).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct OvertakenOffset {
    pub earlier: Option<EarlierPlainCommit>,
    pub later: Option<LaterPlainCommit>,
}

/// A plain commit that came before the transaction's offset, and has become the group's offset. An abort takes it back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EarlierPlainCommit {
    /// The order of that write. Any later write stays.
    pub order: u64,
    /// The offset to go back to.
    pub from: Offset,
}

/// A plain commit that came after the transaction's offset. It takes effect only if the transaction commits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LaterPlainCommit {
    pub order: u64,
    /// That of the member's group.
    pub generation: i32,
    pub position: ConsumerOffset,
}

/// The transactional id and the producer that a request names, not yet validated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TxnClaim<'a> {
    pub id: &'a TransactionalId,
    pub producer: Producer,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TxnAddition {
    /// AddPartitionsToTxn.
    Parts(Arc<SortedSet<PartitionId>>),
    /// AddOffsetsToTxn.
    Group(GroupId),
}

impl TxnAddition {
    pub fn of_parts(parts: impl IntoIterator<Item = PartitionId>) -> Self {
        Self::Parts(Arc::new(parts.into_iter().collect()))
    }

    pub fn parts(&self) -> impl ExactSizeIterator<Item = &PartitionId> {
        static NONE: SortedSet<PartitionId> = SortedSet::new();
        match self {
            Self::Parts(parts) => parts.iter(),
            Self::Group(_) => NONE.iter(),
        }
    }
}

impl OngoingTxn {
    pub fn new(number: u64, now: Now) -> Self {
        // The empty collections are shared until they change.
        static EMPTY: LazyLock<OngoingTxn> = LazyLock::new(|| {
            let (parts, groups, staged) = Default::default();
            OngoingTxn { number: 0, parts, groups, staged, started_wall_ms: 0, since_mono_ms: 0, lacks_records: false }
        });
        Self { number, started_wall_ms: now.wall_ms, since_mono_ms: now.mono_ms, ..EMPTY.clone() }
    }

    pub fn groups_without_offsets(&self) -> Vec<GroupId> {
        let with_offsets: SortedSet<&GroupId> = self.staged.keys().map(|key| &key.group).collect();
        self.groups.iter().filter(|group| !with_offsets.contains(group)).cloned().collect()
    }

    /// Returns how long the transaction has been open, across restarts.
    pub fn age_ms(&self, now: Now) -> i64 {
        now.ms_since(self.started_wall_ms, self.since_mono_ms)
    }
}

impl TxnMetadata {
    pub fn ongoing(&self) -> Option<&OngoingTxn> {
        match &self.state {
            TxnState::Ongoing(ongoing) => Some(ongoing),
            TxnState::Empty | TxnState::Ended { .. } => None,
        }
    }

    /// Returns when the open transaction times out (T-601). A restart starts the timeout again.
    pub fn deadline_mono_ms(&self) -> Option<i64> {
        self.ongoing().map(|ongoing| ongoing.since_mono_ms.saturating_add(i64::from(self.timeout_ms)))
    }

    /// Returns the share of its timeout that the open transaction has used, or 0.
    pub fn timeout_used(&self, now: Now) -> f64 {
        let used_ms = self.ongoing().map_or(0, |ongoing| now.mono_ms.saturating_sub(ongoing.since_mono_ms));
        f64::from(i32::try_from(used_ms).unwrap_or(i32::MAX)) / f64::from(self.timeout_ms)
    }

    /// Checks that `claimed` is the current producer. The id is checked before the epoch, and a higher epoch is refused
    /// like a lower one (T-212 rows 5 and 6, X-7). An epoch above [`LAST_EPOCH`] only fences and is never valid.
    pub fn check_producer(&self, claimed: Producer) -> Result<(), Refusal> {
        if claimed.id != self.producer.id {
            return Err(Refusal::InvalidProducerIdMapping);
        }
        if claimed.epoch != self.producer.epoch || claimed.epoch > LAST_EPOCH {
            return Err(Refusal::ProducerFenced);
        }
        Ok(())
    }

    /// Handles AddPartitionsToTxn and AddOffsetsToTxn (T-212, T-231). Returns `None` if nothing changes. `number` is
    /// used if this begins a transaction.
    pub fn add(
        &self,
        claimed: Producer,
        addition: &TxnAddition,
        number: u64,
        now: Now,
    ) -> Result<Option<Self>, Refusal> {
        self.check_producer(claimed)?;
        let mut ongoing = self.ongoing().cloned().unwrap_or_else(|| OngoingTxn::new(number, now));
        let grew = match addition {
            TxnAddition::Parts(parts) if ongoing.parts.is_empty() => {
                ongoing.parts = Arc::clone(parts);
                !parts.is_empty()
            }
            TxnAddition::Parts(parts) if parts.is_subset(&ongoing.parts) => false,
            TxnAddition::Parts(parts) => {
                Arc::make_mut(&mut ongoing.parts).extend(parts.iter().copied());
                true
            }
            TxnAddition::Group(group) if ongoing.groups.contains(group) => false,
            TxnAddition::Group(group) => {
                Arc::make_mut(&mut ongoing.groups).insert(group.clone());
                true
            }
        };
        if !grew && self.ongoing().is_some() {
            return Ok(None);
        }
        Ok(Some(self.with(TxnState::Ongoing(ongoing), now)))
    }

    /// Adds the offsets of a TxnOffsetCommit to the open transaction.
    pub fn stage(
        &self,
        claimed: Producer,
        group: &GroupId,
        offsets: Vec<(PartitionId, StagedOffset)>,
        now: Now,
    ) -> Result<Self, Refusal> {
        self.may_stage(claimed, group)?;
        let mut ongoing = self.ongoing().cloned().ok_or(Refusal::InvalidTxnState)?;
        let staged = Arc::make_mut(&mut ongoing.staged);
        staged.extend(offsets.into_iter().map(|(part, offset)| (OffsetKey { group: group.clone(), part }, offset)));
        Ok(self.with(TxnState::Ongoing(ongoing), now))
    }

    /// Checks that a transaction is open and that `group` was added to it. This precedes the group's checks (T-242).
    pub(crate) fn may_stage(&self, claimed: Producer, group: &GroupId) -> Result<(), Refusal> {
        self.check_producer(claimed)?;
        match self.ongoing() {
            Some(ongoing) if ongoing.groups.contains(group) => Ok(()),
            Some(_) | None => Err(Refusal::InvalidTxnState),
        }
    }

    /// Checks that a transaction is open and that `part` was added to it (T-222). A Produce that fails this check gets
    /// INVALID_TXN_STATE.
    pub(crate) fn may_write(&self, claimed: Producer, part: PartitionId) -> Result<&OngoingTxn, Refusal> {
        self.check_producer(claimed)?;
        self.ongoing().filter(|ongoing| ongoing.parts.contains(&part)).ok_or(Refusal::InvalidTxnState)
    }

    fn with(&self, state: TxnState, now: Now) -> Self {
        Self { state, updated_wall_ms: now.wall_ms, previous_producer_id: self.producer.id, ..self.clone() }
    }
}

#[cfg(test)]
mod tests;
