//! WriteTxnMarkers from an admin tool (T-840 to T-847).
//!
//! In Kafka such a marker ends a transaction in one partition, while the coordinator may still commit it in the others
//! (T-846). Here the coordinator checks the request first. It aborts an open transaction in all of its partitions and
//! never overrides a decision. Only a transaction that it does not know is ended in one partition alone.

use super::CoordinatorState;
use crate::partition::AdminMarker;
use crate::txn::end::{MarkerState, PendingMarker};
use crate::{Outcome, PartitionId, Refusal, TransactionalId};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AdminMarkerAction {
    /// The coordinator knows no such transaction. The partition checks the marker against its own producer state.
    PartitionOnly,
    /// The partition belongs to this open transaction, so the whole transaction must be aborted.
    AbortTransaction { id: TransactionalId, number: u64 },
    /// The abort is already decided, and its marker for this partition is pending.
    InProgress { id: TransactionalId },
}

impl CoordinatorState {
    /// Checks an admin tool's marker for one partition.
    ///
    /// # Errors
    /// - `InvalidRequest`: the producer id or the epoch is negative.
    /// - `InvalidTxnState`: the marker is a commit, which only the coordinator may decide, or it contradicts a decided
    ///   commit.
    /// - `InvalidProducerIdMapping`: the producer id was never allocated. The marker would fence its future holder.
    /// - `InvalidProducerEpoch`: the epoch is above the current producer's and would fence it (T-212 row 6).
    /// - `KafkaStorageError`: a pending marker waits for this damaged partition to be repaired.
    pub fn check_admin_marker(&self, marker: &AdminMarker, part: PartitionId) -> Result<AdminMarkerAction, Refusal> {
        let AdminMarker { producer, outcome, .. } = *marker;
        if producer.id < 0 || producer.epoch < 0 {
            return Err(Refusal::InvalidRequest);
        }
        if outcome == Outcome::Commit {
            return Err(Refusal::InvalidTxnState);
        }
        if producer.id >= self.id_counters().next_producer_id {
            return Err(Refusal::InvalidProducerIdMapping);
        }
        if let Some(action) = self.check_against_decision(marker, part) {
            return action;
        }
        let Some((id, txn)) = self.owner_of(producer.id).and_then(|id| Some((id, self.txns.get(id)?))) else {
            return Ok(AdminMarkerAction::PartitionOnly);
        };
        if producer.epoch > txn.producer.epoch {
            return Err(Refusal::InvalidProducerEpoch);
        }
        // Data under an older epoch does not belong to the open transaction.
        let open = txn.ongoing().filter(|open| producer.epoch == txn.producer.epoch && open.parts.contains(&part));
        Ok(match open {
            Some(open) => AdminMarkerAction::AbortTransaction { id: id.clone(), number: open.number },
            None => AdminMarkerAction::PartitionOnly,
        })
    }

    /// Checks the marker against this producer's pending marker for the partition. Returns `None` if there is none.
    fn check_against_decision(
        &self,
        marker: &AdminMarker,
        part: PartitionId,
    ) -> Option<Result<AdminMarkerAction, Refusal>> {
        let is_pending = |decision: &PendingMarker| decision.state < MarkerState::Synced;
        let (decision, pending) = self.pending_decisions().find_map(|(_, decision)| {
            let pending = decision.parts.get(&part).filter(|pending| is_pending(pending))?;
            (decision.marker.id == marker.producer.id).then_some((decision, pending))
        })?;
        Some(match pending.state {
            MarkerState::Parked | MarkerState::Deferred => Err(Refusal::KafkaStorageError),
            MarkerState::Due { .. } | MarkerState::Requested { .. } | MarkerState::Synced => {
                if decision.outcome != marker.outcome {
                    Err(Refusal::InvalidTxnState)
                } else if marker.producer.epoch > decision.marker.epoch {
                    Err(Refusal::InvalidProducerEpoch)
                } else {
                    Ok(AdminMarkerAction::InProgress { id: decision.id.clone() })
                }
            }
        })
    }
}
