//! Checks that the logs and the coordinator's rows agree on which transactions are open.

use std::path::Path;

use oncelog_engine::partition::OpenTransaction;
use oncelog_engine::txn::end::PendingMarkers;
use oncelog_engine::txn::{TxnMetadata, TxnState};
use oncelog_engine::{Offset, Outcome, PartitionId, SortedMap, TransactionalId};
use oncelog_store::log::FileFinding;
use oncelog_store::meta::InspectedMeta;

/// The coordinator's rows, indexed for this check.
pub(super) struct Transactions<'a> {
    by_producer: SortedMap<i64, (&'a TransactionalId, &'a TxnMetadata)>,
    pending: Vec<&'a PendingMarkers>,
    /// The log ends that commit decisions recorded.
    reached: SortedMap<PartitionId, Offset>,
    /// Whether a crash may have lost a row that was written but not yet durable.
    may_lack_rows: bool,
}

impl<'a> Transactions<'a> {
    pub(super) fn new(found: &'a InspectedMeta) -> Self {
        let mut reached: SortedMap<PartitionId, Offset> = SortedMap::new();
        let pending: Vec<&PendingMarkers> = found.rows.pending_markers.iter().map(|(_, pending)| pending).collect();
        for (part, state) in
            pending.iter().filter(|pending| pending.outcome == Outcome::Commit).flat_map(|pending| &pending.parts)
        {
            if state.sealed_end < Offset::MAX {
                let end = reached.entry(*part).or_default();
                *end = (*end).max(state.sealed_end);
            }
        }
        Self {
            by_producer: found.rows.txns.iter().map(|(id, txn)| (txn.producer.id, (id, txn))).collect(),
            pending,
            reached,
            may_lack_rows: !found.boot.clean && found.refused.is_none() && found.journal.is_ok(),
        }
    }

    /// An offset that the partition's log had reached when a decision was stored.
    pub(super) fn reached(&self, part: PartitionId) -> Offset {
        self.reached.get(&part).copied().unwrap_or(0)
    }

    /// Checks a transaction that has no marker in the log of `part`. Returns `None` if the coordinator has it open too.
    pub(super) fn check_open(&self, part: PartitionId, dir: &Path, open: &OpenTransaction) -> Option<FileFinding> {
        let producer = open.producer.id;
        let first = open.first_offset;
        // A decision's row can outlive the start of the producer's next transaction.
        let is_pending = |pending: &&PendingMarkers| {
            pending.marker.id == producer && pending.parts.get(&part).is_some_and(|marker| first < marker.sealed_end)
        };
        if let Some(pending) = self.pending.iter().find(|pending| is_pending(pending)) {
            let what = format!(
                "the transaction of {:?} from offset {first} on is {}, and the next start writes its marker",
                pending.id.as_str(),
                word(pending.outcome)
            );
            return Some(FileFinding::unfinished(dir.to_path_buf(), None, what));
        }
        let what = match self.by_producer.get(&producer) {
            Some((_, txn)) if txn.ongoing().is_some_and(|ongoing| ongoing.parts.contains(&part)) => return None,
            Some((id, TxnMetadata { state: TxnState::Ended { outcome, .. }, .. })) => format!(
                "a transaction of {:?} is open from offset {first} on, but its last one was {}: a marker is missing",
                id.as_str(),
                word(*outcome)
            ),
            Some((id, _)) => {
                format!(
                    "a transaction of {:?} is open from offset {first} on, and the coordinator does not know it",
                    id.as_str()
                )
            }
            None => format!(
                "a transaction of producer id {producer} is open from offset {first} on, and the coordinator does not know it"
            ),
        };
        Some(match self.may_lack_rows {
            true => FileFinding::unfinished(dir.to_path_buf(), None, format!("{what}; the next start ends it")),
            false => FileFinding::damage(dir.to_path_buf(), None, what),
        })
    }
}

fn word(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Commit => "committed",
        Outcome::Abort => "aborted",
    }
}
