//! Everything forgotten in one step, for a clean state between tests.

use std::sync::Arc;

use super::CoordinatorState;
use super::rows::RowKey;
use crate::engine::catalog::{Catalog, Topic};
use crate::engine::txn::Txn;
use crate::engine::{GroupId, PartitionId, TransactionalId};

/// What a reset took away, for its owner to tell those whom it concerns.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ResetSummary {
    /// How many topics there were.
    pub topics: usize,
    /// Their partitions.
    pub parts: Vec<PartitionId>,
    /// How many groups there were.
    pub groups: usize,
    /// Ids whose transaction was open, with its number: they are forgotten, and their producers find that out.
    pub open: Vec<(TransactionalId, u64)>,
    /// Decisions whose markers have no partition any more, with whose they are: they are carried out.
    pub decisions: Vec<(TransactionalId, u64)>,
}

impl CoordinatorState {
    /// Forgets topics, partitions, groups, offsets and open transactions; all in this turn's commit. Whoever waits in a group
    /// is to be told before ([`CoordinatorState::stop_groups`]).
    ///
    /// What is handed out once stays handed out: the marks of producer and partition ids are not touched. An id without an
    /// open transaction keeps its producer, which can begin the next one at once. One with an open transaction is forgotten
    /// as if it had expired: its producer may not go on as if nothing had happened, for half of its records are gone.
    ///
    /// Users and ACLs stay, so a reset neither locks clients out nor lifts a Deny.
    pub fn reset(&mut self) -> ResetSummary {
        let topics: Vec<Arc<Topic>> = self.catalog().iter().map(Arc::clone).collect();
        let parts: Vec<PartitionId> = topics.iter().flat_map(|topic| topic.parts.iter().copied()).collect();
        parts.iter().for_each(|part| self.remove_part(*part));
        topics.iter().for_each(|topic| self.rows.put(RowKey::Topic(topic.id), None));
        self.next_catalog = Some(Arc::new(Catalog::default()));
        let groups = self.remove_all_groups();
        let open = self.remove_open_transactions();
        let debts: Vec<(TransactionalId, u64)> =
            self.pending_markers.iter().map(|(seq, owed)| (owed.id.clone(), *seq)).collect();
        for (id, seq) in &debts {
            self.remove_pending_markers(*seq);
            self.completing.remove(id.clone());
        }
        ResetSummary { topics: topics.len(), parts, groups, open, decisions: debts }
    }

    fn remove_all_groups(&mut self) -> usize {
        let offsets = self.offset_keys(|_| true);
        for (group, part) in offsets {
            self.rows.put(RowKey::Offset(group.clone(), part), None);
            self.offsets.remove((group, part));
        }
        // Nobody is to be shown later what a transaction carried for a group that is gone.
        let held: Vec<_> = self.held.iter().map(|(key, _)| key.clone()).collect();
        held.into_iter().for_each(|key| self.held.remove(key));
        let pending: Vec<_> = self.pending.iter().map(|(key, _)| key.clone()).collect();
        pending.into_iter().for_each(|key| self.pending.remove(key));
        let groups: Vec<GroupId> = self.groups.iter().map(|(id, _)| id.clone()).collect();
        for id in &groups {
            self.rows.put(RowKey::Group(id.clone()), None);
            self.groups.remove(id.clone());
        }
        groups.len()
    }

    fn remove_open_transactions(&mut self) -> Vec<(TransactionalId, u64)> {
        let open = |(id, txn): (&TransactionalId, &Txn)| {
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
