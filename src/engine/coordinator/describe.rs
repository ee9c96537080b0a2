//! Read-only views of transactions (T-801 to T-814) for admin APIs, metrics and the console.

use super::CoordinatorState;
use super::clients::{LastAbort, LastClient};
use crate::access::{Operation, Permissions, ResourceType};
use crate::txn::end::MarkerState;
use crate::txn::{TxnMetadata, TxnState};
use crate::{Now, Outcome, PartitionId, Producer, Refusal, TransactionalId};

/// A transactional id's state as Kafka reports it (T-010).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum KafkaTxnState {
    Empty,
    Ongoing,
    PrepareCommit,
    PrepareAbort,
    CompleteCommit,
    CompleteAbort,
}

impl KafkaTxnState {
    pub const ALL: [Self; 6] = [
        Self::Empty,
        Self::Ongoing,
        Self::PrepareCommit,
        Self::PrepareAbort,
        Self::CompleteCommit,
        Self::CompleteAbort,
    ];

    /// Returns the exact spelling that tools filter by (T-811).
    pub fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Ongoing => "Ongoing",
            Self::PrepareCommit => "PrepareCommit",
            Self::PrepareAbort => "PrepareAbort",
            Self::CompleteCommit => "CompleteCommit",
            Self::CompleteAbort => "CompleteAbort",
        }
    }

    /// Returns the word that people are shown.
    pub fn word(self) -> &'static str {
        match self {
            Self::Empty => "idle",
            Self::Ongoing => "open",
            Self::PrepareCommit => "committing",
            Self::PrepareAbort => "aborting",
            Self::CompleteCommit => "committed",
            Self::CompleteAbort => "aborted",
        }
    }

    /// Takes either spelling, in any case.
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|state| [state.name(), state.word()].iter().any(|it| it.eq_ignore_ascii_case(text)))
    }
}

/// One entry of DescribeTransactions (T-802).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TxnDescription {
    pub id: TransactionalId,
    pub state: KafkaTxnState,
    pub producer: Producer,
    pub timeout_ms: i32,
    /// When the transaction times out, if it is open.
    pub deadline_mono_ms: Option<i64>,
    /// -1 if no transaction has begun since the last InitProducerId (T-803).
    pub started_wall_ms: i64,
    /// All partitions of an open transaction, or those of a decided one that still lack a marker.
    pub parts: Vec<PartitionId>,
    pub groups: Vec<crate::GroupId>,
    pub client: Option<LastClient>,
    pub last_abort: Option<LastAbort>,
}

/// What an operator has seen of a transactional id. `None` stands for any value.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TxnPrecondition {
    pub producer_epoch: Option<i16>,
    /// This tells transactions of the same epoch apart. It is -1 if the producer had begun none.
    pub started_unix_ms: Option<i64>,
}

impl TxnPrecondition {
    pub fn is(self, txn: &TxnDescription) -> bool {
        self.producer_epoch.is_none_or(|epoch| epoch == txn.producer.epoch)
            && self.started_unix_ms.is_none_or(|started| started == txn.started_wall_ms)
    }
}

#[derive(Debug, Clone, Default)]
pub struct TxnFilter {
    /// An empty list matches every state.
    pub states: Vec<KafkaTxnState>,
    /// A prefix of the transactional id.
    pub prefix: String,
    pub open_longer_than_ms: Option<i64>,
    pub limit: usize,
    /// Restricts the result to ids that these permissions may describe (T-918).
    pub visible_to: Option<Permissions>,
}

impl CoordinatorState {
    /// Returns the number of matches and up to `limit` of them, with the oldest open transaction first.
    pub fn find_txns(&self, filter: &TxnFilter, now: Now) -> (usize, Vec<TxnDescription>) {
        let mut found: Vec<(i64, &TransactionalId)> = (self.txns.iter())
            .filter(|(id, txn)| {
                let longer = |ms: i64| txn.ongoing().is_some_and(|open| open.age_ms(now) > ms);
                let may_describe = |permissions: &Permissions| {
                    permissions.allows(Operation::Describe, ResourceType::TransactionalId, id.as_str())
                };
                id.as_str().starts_with(&filter.prefix)
                    && filter.visible_to.as_ref().is_none_or(may_describe)
                    && (filter.states.is_empty() || filter.states.contains(&self.kafka_state(id, txn)))
                    && filter.open_longer_than_ms.is_none_or(longer)
            })
            .map(|(id, txn)| (txn.ongoing().map_or(i64::MAX, |open| open.started_wall_ms), id))
            .collect();
        let total = found.len();
        if filter.limit < total {
            found.select_nth_unstable(filter.limit);
            found.truncate(filter.limit);
        }
        found.sort_unstable();
        let described = found.into_iter().filter_map(|(_, id)| Some(self.describe(id, self.txns.get(id)?)));
        (total, described.collect())
    }

    /// Like [`Self::txn`], but with the error code that admin requests use for an unknown id.
    pub fn txn_for_admin(&self, id: &TransactionalId) -> Result<&TxnMetadata, Refusal> {
        self.txns.get(id).ok_or(Refusal::TransactionalIdNotFound)
    }

    /// Handles one id of DescribeTransactions (T-801).
    pub fn describe_txn(&self, id: &TransactionalId) -> Result<TxnDescription, Refusal> {
        if id.is_empty() {
            return Err(Refusal::InvalidRequest);
        }
        let txn = self.txns.get(id).ok_or(Refusal::TransactionalIdNotFound)?;
        Ok(self.describe(id, txn))
    }

    pub fn describe_txns(&self) -> impl Iterator<Item = TxnDescription> + '_ {
        self.txns.iter().map(|(id, txn)| self.describe(id, txn))
    }

    pub fn kafka_state(&self, id: &TransactionalId, txn: &TxnMetadata) -> KafkaTxnState {
        let completing = self.completing.get(id).is_some();
        match (&txn.state, completing) {
            (TxnState::Empty, _) => KafkaTxnState::Empty,
            (TxnState::Ongoing(_), _) => KafkaTxnState::Ongoing,
            (TxnState::Ended { outcome: Outcome::Commit, .. }, true) => KafkaTxnState::PrepareCommit,
            (TxnState::Ended { outcome: Outcome::Abort, .. }, true) => KafkaTxnState::PrepareAbort,
            (TxnState::Ended { outcome: Outcome::Commit, .. }, false) => KafkaTxnState::CompleteCommit,
            (TxnState::Ended { outcome: Outcome::Abort, .. }, false) => KafkaTxnState::CompleteAbort,
        }
    }

    fn describe(&self, id: &TransactionalId, txn: &TxnMetadata) -> TxnDescription {
        let (started_wall_ms, parts, groups) = match &txn.state {
            TxnState::Empty => (-1, Vec::new(), Vec::new()),
            TxnState::Ongoing(ongoing) => (
                ongoing.started_wall_ms,
                ongoing.parts.iter().copied().collect(),
                ongoing.groups.iter().cloned().collect(),
            ),
            TxnState::Ended { started_wall_ms, .. } => (*started_wall_ms, self.parts_lacking_markers(id), Vec::new()),
        };
        TxnDescription {
            id: id.clone(),
            state: self.kafka_state(id, txn),
            producer: txn.producer,
            timeout_ms: txn.timeout_ms,
            deadline_mono_ms: txn.deadline_mono_ms(),
            started_wall_ms,
            parts,
            groups,
            client: self.clients.get(id).cloned(),
            last_abort: self.observed.last_aborts.get(id).copied(),
        }
    }

    /// Whether the id's decision waits for a marker that has failed, and not only for slow ones.
    pub fn has_failed_marker(&self, id: &TransactionalId) -> bool {
        let decision = self.completing.get(id).and_then(|decision_id| self.pending_markers.get(decision_id));
        decision.is_some_and(|decision| decision.parts.values().any(|part| part.state.has_failed()))
    }

    fn parts_lacking_markers(&self, id: &TransactionalId) -> Vec<PartitionId> {
        let decision = self.completing.get(id).and_then(|decision_id| self.pending_markers.get(decision_id));
        let parts = decision.into_iter().flat_map(|decision| decision.parts.iter());
        parts.filter(|(_, part)| part.state < MarkerState::Synced).map(|(part, _)| *part).collect()
    }
}
