//! Wipes the broker's data in one step, which gives an application's tests a clean state.

use std::sync::Arc;

use super::CoordinatorState;
use super::offsets::OffsetKey;
use super::rows::RowKey;
use crate::catalog::{Catalog, Topic};
use crate::txn::TxnMetadata;
use crate::{GroupId, PartitionId, TransactionalId};

/// What a reset removed. The coordinator uses it to notify partitions and waiting requests.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct BrokerResetSummary {
    /// These two numbers leave out the history.
    pub topics: usize,
    pub partitions: usize,
    pub parts: Vec<PartitionId>,
    pub groups: usize,
    /// The removed ids that had an open transaction, each with the transaction's number.
    pub open: Vec<(TransactionalId, u64)>,
    /// The ids with pending markers, each with its transaction's number and its decision id. These decisions now count as
    /// completed.
    pub decisions: Vec<(TransactionalId, u64, u64)>,
}

impl CoordinatorState {
    /// Removes topics, groups, offsets, open transactions and the history in this turn's commit. The caller must first
    /// release parked group requests with [`Self::stop_groups`].
    ///
    /// The id counters stay, so no producer id or partition id is reused. An idle transactional id keeps its producer,
    /// which can begin a transaction at once. An id with an open transaction is removed as if it had expired, because
    /// its producer must not commit a transaction that has lost records.
    ///
    /// Users, ACLs, quotas and subscriptions stay, so a reset neither locks clients out nor lifts a Deny.
    pub fn reset(&mut self) -> BrokerResetSummary {
        let (listed_topics, partitions) = self.catalog().listed_counts();
        let topics: Vec<Arc<Topic>> = self.catalog().iter().map(Arc::clone).collect();
        let parts: Vec<PartitionId> = topics.iter().flat_map(|topic| topic.parts.iter().copied()).collect();
        parts.iter().for_each(|part| self.remove_part(*part));
        topics.iter().for_each(|topic| self.remove_topic_rows(topic));
        self.next_catalog = Some(Arc::new(Catalog::default()));
        let groups = self.remove_all_groups();
        let open = self.remove_open_transactions();
        self.forget_all_unfinished();
        self.forget_history();
        let decisions: Vec<(TransactionalId, u64, u64)> = (self.pending_decisions())
            .map(|(decision_id, decision)| (decision.id.clone(), decision.number, decision_id))
            .collect();
        for (id, _, decision_id) in &decisions {
            self.remove_pending_markers(*decision_id);
            self.completing.remove(id.clone());
        }
        BrokerResetSummary { topics: listed_topics, partitions, parts, groups, open, decisions }
    }

    fn remove_all_groups(&mut self) -> usize {
        let offsets = self.offset_keys(|_| true);
        for OffsetKey { group, part } in offsets {
            self.rows.put(RowKey::Offset(group.clone(), part), None);
            self.offsets.remove(OffsetKey { group, part });
        }
        // A pending offset of a removed group must not become visible later.
        let masked: Vec<_> = self.masks.iter().map(|(key, _)| key.clone()).collect();
        for key in masked {
            self.masks.remove(key);
        }
        let pending: Vec<_> = self.pending.iter().map(|(key, _)| key.clone()).collect();
        for key in pending {
            self.pending.remove(key);
        }
        let groups: Vec<GroupId> = self.groups.iter().map(|(id, _)| id.clone()).collect();
        for id in &groups {
            self.remove_group(id);
        }
        self.configured_groups().iter().for_each(|id| self.put_group_configs(id, None));
        groups.len()
    }

    fn remove_open_transactions(&mut self) -> Vec<(TransactionalId, u64)> {
        let open = |(id, txn): (&TransactionalId, &TxnMetadata)| {
            let ongoing = txn.ongoing()?;
            Some((id.clone(), txn.producer.id, ongoing.number))
        };
        let open: Vec<(TransactionalId, i64, u64)> = self.txns.iter().filter_map(open).collect();
        for (id, producer_id, _) in &open {
            self.rows.unstage(id);
            self.rows.put(RowKey::Txn(id.clone()), None);
            self.owners.remove(*producer_id);
            self.txns.remove(id.clone());
            self.remove_client(id);
        }
        open.into_iter().map(|(id, _, number)| (id, number)).collect()
    }
}
