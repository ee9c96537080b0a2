//! Who may end a transaction, on either port, and which transactions belong to a user of the console.

use oncelog_admin_api::{TxnAction, TxnView};
use oncelog_engine::TransactionalId;
use oncelog_engine::access::{Operation, ResourceType};

use super::{ApiError, Caller};

/// The `client.id` with which the console sends records.
pub(super) const CLIENT_ID: &str = "oncelog-console";
const TRANSACTIONAL_IDS: u8 = 16;

/// A Kafka client can perform both actions with InitProducerId (T-901), and an abort also with WriteTxnMarkers (T-909).
pub(super) fn to_act(caller: &Caller, action: TxnAction, id: &str) -> Result<(), ApiError> {
    let by_markers = action == TxnAction::Abort && caller.may_write_markers();
    caller.needs(if by_markers { Operation::Describe } else { Operation::Write }, ResourceType::TransactionalId, id)
}

/// Keeps console users from ending each other's transactions, even if one shared ACL covers all their ids.
pub(super) fn to_end(caller: &Caller, txn: &TxnView) -> Result<(), ApiError> {
    if is_consoles(txn) && !is_id_of(caller, &txn.transactional_id) && !caller.may_write_markers() {
        return Err(ApiError::forbidden("This transaction belongs to another user of the console."));
    }
    Ok(())
}

/// Each user has separate ids, so the owner of a transaction is known after a restart too.
pub(super) fn id_prefix(caller: &Caller) -> String {
    caller.principal().map_or_else(|| "console-".to_owned(), |principal| format!("console-{}-", principal.name()))
}

pub(super) fn ids_of(caller: &Caller) -> Vec<TransactionalId> {
    (1..=TRANSACTIONAL_IDS).map(|number| format!("{}{number}", id_prefix(caller)).into()).collect()
}

pub(super) fn is_id_of(caller: &Caller, id: &str) -> bool {
    ids_of(caller).iter().any(|candidate| candidate.as_str() == id)
}

pub(super) fn is_consoles(txn: &TxnView) -> bool {
    txn.client.as_ref().is_some_and(|client| client.client_id.as_deref() == Some(CLIENT_ID))
}
