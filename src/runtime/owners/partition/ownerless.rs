//! The replies of a partition that has no owner, because it is deleted, damaged or cannot be opened yet.

use oncelog_engine::txn::lost::TxnRecordRange;
use oncelog_engine::{PartitionId, Refusal};

use super::turn::{SEALED_DAMAGED, seal_report};
use crate::messages::{
    CoordinatorMessage, MarkerStatus, Outgoing, PartitionMessage, Reply, SealState, SealedPartition,
};

const SEALED_UNOPENED: SealState = SealState::Durable(0);

/// Replies for a deleted partition. It counts as sealed and needs no marker.
pub(crate) fn reply_gone(part: PartitionId, message: PartitionMessage) -> Option<Outgoing> {
    reply_without_owner(part, message, Refusal::UnknownTopicOrPartition, SealState::Gone, MarkerStatus::Gone)
}

/// Replies for a partition that cannot be opened yet. Markers fail and are retried. It counts as sealed at offset 0, so
/// the seal of a transaction that may have written here must not come this far; see `PartitionLifecycle::keep_seals`.
pub(super) fn reply_unopened(part: PartitionId, message: PartitionMessage) -> Option<Outgoing> {
    let refusal = Refusal::KafkaStorageError;
    reply_without_owner(part, message, refusal, SEALED_UNOPENED, MarkerStatus::Failed(refusal))
}

/// Replies for a damaged partition. It refuses writes and counts as sealed above all its records.
pub(super) fn reply_damaged(part: PartitionId, message: PartitionMessage) -> Option<Outgoing> {
    reply_without_owner(part, message, Refusal::KafkaStorageError, SEALED_DAMAGED, MarkerStatus::Parked)
}

fn reply_without_owner(
    part: PartitionId,
    message: PartitionMessage,
    refusal: Refusal,
    state: SealState,
    result: MarkerStatus,
) -> Option<Outgoing> {
    let refused = Reply::Refused(refusal);
    match message {
        PartitionMessage::Append(append) => append.to.map(|to| Outgoing::Reply(to, refused)),
        PartitionMessage::Describe(to)
        | PartitionMessage::DeleteRecords { to, .. }
        | PartitionMessage::AdminMarker { to, .. } => Some(Outgoing::Reply(to, refused)),
        PartitionMessage::Trim(trim) => trim.to.map(|to| Outgoing::Reply(to, refused)),
        PartitionMessage::LogStartStored { to, .. } | PartitionMessage::LogStartRefused { to } => {
            to.map(|to| Outgoing::Reply(to, refused))
        }
        PartitionMessage::Seal { id, number, attempt, .. } => {
            let records = if state == SEALED_UNOPENED { TxnRecordRange::None } else { TxnRecordRange::Unknown };
            Some(seal_report(SealedPartition { id, number, attempt, part, state, records }, state))
        }
        PartitionMessage::WriteMarkers(requests) => {
            let decision_ids = requests.into_iter().map(|(decision_id, _)| decision_id).collect();
            Some(Outgoing::Coordinator(CoordinatorMessage::MarkersWritten(part, decision_ids, result)))
        }
        PartitionMessage::Grant(_)
        | PartitionMessage::Unseal { .. }
        | PartitionMessage::Missed(..)
        | PartitionMessage::Configure(_)
        | PartitionMessage::ApplyRetention
        | PartitionMessage::Unlink
        | PartitionMessage::Compact(_)
        | PartitionMessage::Idle
        | PartitionMessage::CloseFile
        | PartitionMessage::Load
        | PartitionMessage::Drop
        | PartitionMessage::Close => None,
    }
}
