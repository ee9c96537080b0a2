//! What the admin port asks of the broker about faults.

use std::sync::Arc;

use super::{ActiveFault, CoordinatorFault, Faults};
use crate::engine::catalog::TopicPlan;
use crate::engine::coordinator::reset::ResetSummary;
use crate::engine::{Refusal, TransactionalId};
use crate::runtime::broker::{Broker, new_topic_id, unexpected_reply};
use crate::runtime::messages::{Command, Reply};

impl Broker {
    /// The faults that wait or last; `None` where they are not switched on.
    #[must_use]
    pub fn faults(&self) -> Option<&Arc<Faults>> {
        self.faults.as_ref()
    }

    /// Whether a full disk is pretended.
    #[must_use]
    pub fn simulates_full_disk(&self) -> bool {
        self.faults.as_ref().is_some_and(|faults| faults.is_disk_full(self.clock().now()))
    }

    /// Ends an open transaction as its timeout would: aborted, and its producer fenced. Its markers are as far as EndTxn's
    /// would be when this returns.
    ///
    /// # Errors
    /// As [`Broker::abort_txn`].
    pub async fn time_out_txn(&self, id: TransactionalId) -> Result<(), Refusal> {
        self.request(Command::Fault(CoordinatorFault::TimeOut(id))).await.map(drop)
    }

    /// Takes away the fault of this number, or all; markers that one of them held back are written now.
    ///
    /// # Errors
    /// Only when the process stops.
    pub async fn remove_faults(&self, number: Option<u64>) -> Result<Vec<ActiveFault>, Refusal> {
        let Some(faults) = &self.faults else { return Ok(Vec::new()) };
        let lifted = faults.remove(number, self.clock().now());
        let held: Vec<u64> = lifted.iter().filter_map(|active| active.held).collect();
        if !held.is_empty() {
            self.request(Command::Fault(CoordinatorFault::ReleaseMarkers(held))).await?;
        }
        Ok(lifted)
    }

    /// Empties the broker: topics, groups, offsets and open transactions are gone, on disk, when this returns; faults as well.
    /// Files of records go afterwards. Nobody ever sees it without the topics of `declared`, which are made in the same step.
    ///
    /// # Errors
    /// `NotCoordinator` when there is no room to store it, or the process stops.
    pub async fn reset(&self, declared: Vec<(String, TopicPlan)>) -> Result<ResetSummary, Refusal> {
        self.remove_faults(None).await?;
        let drawn = declared.into_iter().map(|(name, planned)| (new_topic_id(), name, planned)).collect();
        let reset = Command::Fault(CoordinatorFault::Reset(drawn));
        let Reply::Reset(emptied) = self.request(reset).await? else { return Err(unexpected_reply()) };
        Ok(*emptied)
    }
}
