//! What has gone wrong on a broker for tests, which `oncelog run` reports at its end.

use std::sync::Arc;

use oncelog_engine::coordinator::clients::TxnClient;
use oncelog_engine::{SortedMap, TransactionalId};

use super::ActiveFault;

/// The first ones are enough to find the cause. An id has at most 32 KiB, so a list takes less than 1 MiB.
const MAX_IDS: usize = 20;

#[derive(Debug, Clone, Copy)]
pub struct TimedOutTxn {
    pub timeout_ms: i32,
    /// Whether the producer was still connected.
    pub is_connected: bool,
}

#[derive(Debug, Clone, Default)]
pub struct TestRunMishaps {
    /// The ids whose transaction has timed out.
    pub timeouts: SortedMap<TransactionalId, TimedOutTxn>,
    /// The ids that were taken from a working producer, each with the old and the new client.
    pub takeovers: SortedMap<TransactionalId, [Arc<TxnClient>; 2]>,
    /// The faults that have not been triggered, including those that have ended. They have the limit of active faults.
    pub unfired: Vec<ActiveFault>,
}

impl TestRunMishaps {
    pub(crate) fn add_timeout(&mut self, id: &TransactionalId, timeout: TimedOutTxn) {
        if self.timeouts.len() < MAX_IDS {
            self.timeouts.insert(id.clone(), timeout);
        }
    }

    pub(crate) fn add_takeover(&mut self, id: &TransactionalId, old: &Arc<TxnClient>, new: &Arc<TxnClient>) {
        if self.takeovers.len() < MAX_IDS {
            self.takeovers.insert(id.clone(), [old, new].map(Arc::clone));
        }
    }
}
