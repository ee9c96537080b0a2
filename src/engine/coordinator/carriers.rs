//! Keeps the [`LastConnections`] of each transactional id that a client has used in this run. They go with their id, and are
//! part of its memory.

use super::CoordinatorState;
use crate::txn::TxnMetadata;
use crate::txn::late::{LastConnection, LastConnections, RequestKind, RequestOrigin};
use crate::{Producer, Refusal, TransactionalId};

impl CoordinatorState {
    /// Refuses a request that may be late. An InitProducerId names no `producer`.
    ///
    /// A request of another producer passes and changes nothing. The zombie then learns that it is fenced, and costs
    /// its successor no retry.
    pub fn check_origin(
        &mut self,
        id: &TransactionalId,
        producer: Option<Producer>,
        kind: RequestKind,
        origin: RequestOrigin,
    ) -> Result<(), Refusal> {
        let is_current = |txn: &&TxnMetadata| producer.is_none_or(|producer| producer == txn.producer);
        let Some(txn) = self.txns.get(id).filter(is_current) else { return Ok(()) };
        if let Some(carriers) = self.carriers.get_mut_unstored(id) {
            return carriers.admit(kind, origin, txn.ongoing());
        }
        let mut carriers = LastConnections::default();
        let admitted = carriers.admit(kind, origin, txn.ongoing());
        self.carriers.put(id.clone(), carriers);
        admitted
    }

    /// Records where a successful InitProducerId has come from.
    pub fn record_origin(&mut self, id: &TransactionalId, origin: RequestOrigin) {
        self.carriers.put(id.clone(), LastConnections::of_new_producer(origin));
    }

    pub fn carrier_of_batches(&self, id: &TransactionalId) -> LastConnection {
        self.carriers.get(id).map(|carriers| carriers.batches).unwrap_or_default()
    }
}
