//! What becomes of a marker that a tool asks for, past the coordinator (WriteTxnMarkers, T-840 to T-847).
//!
//! In Kafka such a marker ends a transaction in one partition while the coordinator may still commit it in the others
//! (T-846). Here the coordinator is asked first, and its word stands: a transaction that it knows ends as a whole, by a decision
//! of its own; a decision that it has taken is carried out; only what it knows nothing of is ended in the partition alone.

use super::CoordinatorState;
use crate::engine::partition::AdminMarker;
use crate::engine::txn::end::{MarkerState, PendingMarker};
use crate::engine::{Outcome, PartitionId, Refusal, TransactionalId};

/// What a tool's marker comes to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AdminMarkerAction {
    /// The coordinator has no part in it: the partition judges by what it knows of the producer.
    PartitionOnly,
    /// It would end a part of this open transaction: all of it is to be aborted.
    AbortTransaction {
        /// Whose it is.
        id: TransactionalId,
        /// Its number.
        number: u64,
    },
    /// This very decision is being carried out there.
    InProgress {
        /// Whose.
        id: TransactionalId,
    },
}

impl CoordinatorState {
    /// Judges a tool's marker for one partition.
    ///
    /// # Errors
    /// `InvalidRequest` for negative numbers. `InvalidTxnState` for a commit, for nothing is committed but by a decision of
    /// the coordinator, and for an abort of what it has decided to commit. `InvalidProducerIdMapping` for a producer id that was
    /// never given: the marker would fence who gets it. `InvalidProducerEpoch` for an epoch that the id's owner has not
    /// reached: it would fence him (T-212 row 6). `KafkaStorageError` where a decision waits for a damaged partition to be
    /// put right.
    pub fn check_admin_marker(&self, mark: &AdminMarker, part: PartitionId) -> Result<AdminMarkerAction, Refusal> {
        let AdminMarker { producer, outcome, .. } = *mark;
        if producer.id < 0 || producer.epoch < 0 {
            return Err(Refusal::InvalidRequest);
        }
        if outcome == Outcome::Commit {
            return Err(Refusal::InvalidTxnState);
        }
        if producer.id >= self.id_counters().next_producer_id {
            return Err(Refusal::InvalidProducerIdMapping);
        }
        if let Some(under_way) = self.check_against_decision(mark, part) {
            return under_way;
        }
        let Some((id, txn)) = self.owner_of(producer.id).and_then(|id| Some((id, self.txns.get(id)?))) else {
            return Ok(AdminMarkerAction::PartitionOnly);
        };
        if producer.epoch > txn.producer.epoch {
            return Err(Refusal::InvalidProducerEpoch);
        }
        // What is open there under an older epoch is none of this transaction.
        let open = txn.ongoing().filter(|open| producer.epoch == txn.producer.epoch && open.parts.contains(&part));
        Ok(match open {
            Some(open) => AdminMarkerAction::AbortTransaction { id: id.clone(), number: open.number },
            None => AdminMarkerAction::PartitionOnly,
        })
    }

    /// The decision about a transaction of this producer whose marker the partition does not have yet.
    fn check_against_decision(
        &self,
        mark: &AdminMarker,
        part: PartitionId,
    ) -> Option<Result<AdminMarkerAction, Refusal>> {
        let owes = |owed: &PendingMarker| owed.state < MarkerState::Synced;
        let (owed, there) = self.pending_decisions().find_map(|(_, owed)| {
            let there = owed.parts.get(&part).filter(|there| owes(there))?;
            (owed.marker.id == mark.producer.id).then_some((owed, there))
        })?;
        Some(match there.state {
            MarkerState::Parked | MarkerState::Deferred => Err(Refusal::KafkaStorageError),
            MarkerState::Due { .. } | MarkerState::Requested { .. } | MarkerState::Synced => {
                if owed.outcome != mark.outcome {
                    Err(Refusal::InvalidTxnState)
                } else if mark.producer.epoch > owed.marker.epoch {
                    Err(Refusal::InvalidProducerEpoch)
                } else {
                    Ok(AdminMarkerAction::InProgress { id: owed.id.clone() })
                }
            }
        })
    }
}
