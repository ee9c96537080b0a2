//! The [`Broker`] methods of fault injection.

use crate::broker::{Broker, expect_reply};
use crate::messages::CoordinatorFault;
use crate::messages::{Command, Reply};
use crate::owners::faults::ActiveFault;
use crate::owners::faults::InjectedFaults;
use oncelog_engine::catalog::TopicPlan;
use oncelog_engine::coordinator::reset::BrokerResetSummary;
use oncelog_engine::{Offset, PartitionId, Refusal, TopicId, TransactionalId};
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl Broker {
    /// Returns `None` unless fault injection is enabled.
    pub fn faults(&self) -> Option<&Arc<InjectedFaults>> {
        self.reader.faults.as_ref()
    }

    /// Notes a client that is not one of oncelog's commands.
    pub fn note_application(&self) {
        self.connected.has_had_application.store(true, Ordering::Relaxed);
    }

    pub fn has_had_application(&self) -> bool {
        self.connected.has_had_application.load(Ordering::Relaxed)
    }

    pub fn has_had_clients(&self) -> bool {
        self.connected.has_had_any.load(Ordering::Relaxed)
    }

    pub(crate) fn simulates_full_disk(&self) -> bool {
        self.faults().is_some_and(|faults| faults.is_disk_full(self.clock().now()))
    }

    /// Whether this is the offset of the partition's last visible record. This function blocks on disk reads.
    pub fn is_last_record(&self, part: PartitionId, offset: Offset) -> bool {
        let Some(Ok(log)) = self.reader().readable_now(part) else { return false };
        let Some(ends) = self.served_ends(part).filter(|ends| offset < ends.last_stable) else { return false };
        let records_until = |end| self.count_records(&log, offset..end);
        records_until(offset + 1) == Some(1) && records_until(ends.last_stable) == Some(1)
    }

    /// Aborts an open transaction as its timeout would. Waits and fails like [`Broker::abort_txn`].
    pub async fn time_out_txn(&self, id: TransactionalId) -> Result<(), Refusal> {
        self.request(Command::Fault(CoordinatorFault::TimeOut(id))).await.map(drop)
    }

    /// Removes one fault, or all for `None`, and releases the markers that they held back.
    pub async fn remove_faults(&self, number: Option<u64>) -> Result<Vec<ActiveFault>, Refusal> {
        let Some(faults) = self.faults() else { return Ok(Vec::new()) };
        let removed = faults.remove(number, self.clock().now());
        let held: Vec<u64> = removed.iter().filter_map(|active| active.held).collect();
        if !held.is_empty() {
            self.request(Command::Fault(CoordinatorFault::ReleaseMarkers(held))).await?;
        }
        Ok(removed)
    }

    /// Deletes all topics, groups, offsets, open transactions and faults, and creates the `declared` topics in the same
    /// commit. The commit is on disk when this returns. Log files are removed later.
    pub async fn reset(&self, declared: Vec<(TopicId, String, TopicPlan)>) -> Result<BrokerResetSummary, Refusal> {
        self.remove_faults(None).await?;
        let reset = Command::Fault(CoordinatorFault::Reset(declared));
        Ok(*expect_reply!(Reply::Reset, self.request(reset).await?)?)
    }
}
