//! What tools are shown of transactions (T-801 to T-814).

use super::CoordinatorState;
use super::clients::LastClient;
use crate::engine::access::{Operation, Permissions, ResourceType};
use crate::engine::txn::end::MarkerState;
use crate::engine::txn::{Txn, TxnState};
use crate::engine::{Now, Outcome, PartitionId, Producer, Refusal, TransactionalId};

/// Kafka's external names of a transactional id's state (T-010).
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
    /// All of them, for filters and metrics.
    pub const ALL: [Self; 6] = [
        Self::Empty,
        Self::Ongoing,
        Self::PrepareCommit,
        Self::PrepareAbort,
        Self::CompleteCommit,
        Self::CompleteAbort,
    ];

    /// The exact spelling tools filter by (T-811).
    #[must_use]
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
}

/// One transactional id, described (T-802).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TxnDescription {
    /// The id.
    pub id: TransactionalId,
    /// Its state's name.
    pub state: KafkaTxnState,
    /// Its owner.
    pub producer: Producer,
    /// Timeout in milliseconds.
    pub timeout_ms: i32,
    /// When it times out, on the monotonic clock, while Ongoing.
    pub deadline_mono_ms: Option<i64>,
    /// Start, wall clock; -1 if none was begun since the last InitProducerId (T-803).
    pub started_wall_ms: i64,
    /// Partitions: all while Ongoing; those still lacking a marker while one is owed.
    pub parts: Vec<PartitionId>,
    /// Groups whose offsets it carries.
    pub groups: Vec<crate::engine::GroupId>,
    /// The client that last spoke for it.
    pub client: Option<LastClient>,
}

/// Which transactions are looked for.
#[derive(Debug, Clone, Default)]
pub struct TxnFilter {
    /// Those in these states; all if it is empty.
    pub states: Vec<KafkaTxnState>,
    /// Those whose id begins with it.
    pub prefix: String,
    /// Those open for longer, in milliseconds.
    pub open_longer_than_ms: Option<i64>,
    /// So many of them.
    pub limit: usize,
    /// Only those that these rights may describe (T-918).
    pub visible_to: Option<Permissions>,
}

impl CoordinatorState {
    /// Those that are looked for, the one open for longest first, and how many there are.
    #[must_use]
    pub fn find_txns(&self, find: &TxnFilter, now: Now) -> (usize, Vec<TxnDescription>) {
        let mut found: Vec<(i64, &TransactionalId)> = (self.txns.iter())
            .filter(|(id, txn)| {
                let longer = |ms: i64| txn.ongoing().is_some_and(|open| open.age_ms(now) > ms);
                let sees =
                    |own: &Permissions| own.allows(Operation::Describe, ResourceType::TransactionalId, id.as_str());
                id.as_str().starts_with(&find.prefix)
                    && find.visible_to.as_ref().is_none_or(sees)
                    && (find.states.is_empty() || find.states.contains(&self.kafka_state(id, txn)))
                    && find.open_longer_than_ms.is_none_or(longer)
            })
            .map(|(id, txn)| (txn.ongoing().map_or(i64::MAX, |open| open.started_wall_ms), id))
            .collect();
        let total = found.len();
        if find.limit < total {
            found.select_nth_unstable(find.limit);
            found.truncate(find.limit);
        }
        found.sort_unstable();
        let described = found.into_iter().filter_map(|(_, id)| Some(self.describe(id, self.txns.get(id)?)));
        (total, described.collect())
    }

    /// What is known of an id that an operator names.
    ///
    /// # Errors
    /// `TransactionalIdNotFound`.
    pub fn txn_for_admin(&self, id: &TransactionalId) -> Result<&Txn, Refusal> {
        self.txns.get(id).ok_or(Refusal::TransactionalIdNotFound)
    }

    /// Describes one id.
    ///
    /// # Errors
    /// `InvalidRequest` for "", `TransactionalIdNotFound` for one never seen (T-801).
    pub fn describe_txn(&self, id: &TransactionalId) -> Result<TxnDescription, Refusal> {
        if id.is_empty() {
            return Err(Refusal::InvalidRequest);
        }
        let txn = self.txns.get(id).ok_or(Refusal::TransactionalIdNotFound)?;
        Ok(self.describe(id, txn))
    }

    /// Every id.
    pub fn describe_txns(&self) -> impl Iterator<Item = TxnDescription> + '_ {
        self.txns.iter().map(|(id, txn)| self.describe(id, txn))
    }

    /// The state's name alone; cheap.
    #[must_use]
    pub fn kafka_state(&self, id: &TransactionalId, txn: &Txn) -> KafkaTxnState {
        let owing = self.completing.get(id).is_some();
        match (&txn.state, owing) {
            (TxnState::Empty, _) => KafkaTxnState::Empty,
            (TxnState::Ongoing(_), _) => KafkaTxnState::Ongoing,
            (TxnState::Ended { outcome: Outcome::Commit, .. }, true) => KafkaTxnState::PrepareCommit,
            (TxnState::Ended { outcome: Outcome::Abort, .. }, true) => KafkaTxnState::PrepareAbort,
            (TxnState::Ended { outcome: Outcome::Commit, .. }, false) => KafkaTxnState::CompleteCommit,
            (TxnState::Ended { outcome: Outcome::Abort, .. }, false) => KafkaTxnState::CompleteAbort,
        }
    }

    fn describe(&self, id: &TransactionalId, txn: &Txn) -> TxnDescription {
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
        }
    }

    fn parts_lacking_markers(&self, id: &TransactionalId) -> Vec<PartitionId> {
        let owed = self.completing.get(id).and_then(|seq| self.pending_markers.get(seq));
        let parts = owed.into_iter().flat_map(|owed| owed.parts.iter());
        parts.filter(|(_, part)| part.state < MarkerState::Synced).map(|(part, _)| *part).collect()
    }
}
