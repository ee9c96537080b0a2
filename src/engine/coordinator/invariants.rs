//! Checks a turn's changes against what is stored, before they are stored too.

use super::CoordinatorState;

/// A change that only a bug can make. Storing it would break a promise to clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BrokenInvariant {
    #[error("a stored decision would change its outcome or its transaction")]
    DecisionChanged,
    #[error("the epoch of a producer would go back")]
    EpochWentBack,
    #[error("a partition id or a producer id would be assigned again")]
    IdReused,
}

impl CoordinatorState {
    /// It takes time in proportion to the changes.
    pub fn check_changes(&self) -> Result<(), BrokenInvariant> {
        for key in self.pending_markers.uncommitted_keys() {
            if let (Some(stored), Some(next)) = (self.pending_markers.committed(key), self.pending_markers.get(key))
                && (next.outcome != stored.outcome || next.number != stored.number)
            {
                return Err(BrokenInvariant::DecisionChanged);
            }
        }
        for id in self.txns.uncommitted_keys() {
            if let (Some(stored), Some(next)) = (self.txns.committed(id), self.txns.get(id))
                && next.producer.id == stored.producer.id
                && next.producer.epoch < stored.producer.epoch
            {
                return Err(BrokenInvariant::EpochWentBack);
            }
        }
        if let (Some(stored), Some(next)) = (self.id_counters.committed(&()), self.id_counters.get(&()))
            && (next.next_part < stored.next_part || next.next_producer_id < stored.next_producer_id)
        {
            return Err(BrokenInvariant::IdReused);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coordinator::rows::IdCounters;
    use crate::txn::end::PendingMarkers;
    use crate::txn::{TxnMetadata, TxnState};
    use crate::{Outcome, Producer, SortedMap};

    fn put(state: &mut CoordinatorState, outcome: Outcome, epoch: i16, next_part: i64) {
        let producer = Producer { id: 7, epoch };
        let decision = PendingMarkers {
            id: "a".into(),
            number: 1,
            marker: producer,
            outcome,
            parts: SortedMap::new(),
            offsets: Vec::new(),
            since_mono_ms: 0,
            decided_wall_ms: 0,
        };
        state.pending_markers.put(1, decision);
        let txn = TxnMetadata {
            producer,
            last_epoch: -1,
            previous_producer_id: -1,
            timeout_ms: 1,
            state: TxnState::Empty,
            updated_wall_ms: 0,
        };
        state.txns.put("a".into(), txn);
        state.id_counters.put((), IdCounters { producer_ids_end: 10, next_producer_id: 8, next_part });
    }

    #[test]
    fn a_change_may_only_go_forward() {
        for (outcome, epoch, next_part, expected) in [
            (Outcome::Commit, 5, 5, Ok(())),
            (Outcome::Commit, 6, 6, Ok(())),
            (Outcome::Abort, 5, 5, Err(BrokenInvariant::DecisionChanged)),
            (Outcome::Commit, 4, 5, Err(BrokenInvariant::EpochWentBack)),
            (Outcome::Commit, 5, 4, Err(BrokenInvariant::IdReused)),
        ] {
            let mut state = CoordinatorState::default();
            put(&mut state, Outcome::Commit, 5, 5);
            state.commit();
            put(&mut state, outcome, epoch, next_part);
            assert_eq!(state.check_changes(), expected);
        }
    }
}
