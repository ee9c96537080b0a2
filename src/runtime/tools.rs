//! What operators' tools ask for past the clients whose it is.

use std::collections::BTreeMap;

use crate::engine::coordinator::describe::{TxnDescription, TxnFilter};
use crate::engine::coordinator::groups::GroupTopics;
use crate::engine::coordinator::offsets::{OffsetKey, VisibleOffset};
use crate::engine::partition::AdminMarker;
use crate::engine::{GroupId, PartitionId, Refusal, TransactionalId};
use crate::runtime::broker::{Broker, await_reply, unexpected_reply};
use crate::runtime::coordinator::answers::{GROUPS_PER_QUERY, OFFSETS_PER_QUERY};
use crate::runtime::messages::{Command, CoordinatorMessage, Reply, StateQuery};
use crate::runtime::pending_replies::PendingReply;

impl Broker {
    /// Aborts an open transaction and fences its producer, for an operator. Where its own abort is being carried out there is
    /// nothing to fence it for. Its markers are as far as EndTxn's would be when this returns.
    ///
    /// # Errors
    /// `TransactionalIdNotFound`; `InvalidTxnState` when nothing is open; `ConcurrentTransactions` when it takes long, and is
    /// done later; `KafkaStorageError` where a marker waits for a damaged partition; `NotCoordinator` when there is no room for
    /// the decision, or the process stops.
    pub async fn abort_txn(&self, id: TransactionalId) -> Result<(), Refusal> {
        self.request(Command::AbortTxn { id }).await.map(drop)
    }

    /// Takes the id away from its owner, for an operator: what is open is aborted, and the epoch is raised in any case.
    ///
    /// # Errors
    /// As [`abort_txn`](Self::abort_txn), but that nothing is open is none.
    pub async fn fence_producer(&self, id: TransactionalId, max_timeout_ms: i32) -> Result<(), Refusal> {
        let before = self.describe_txn(&id).await?;
        match self.abort_txn(id.clone()).await {
            Ok(()) | Err(Refusal::InvalidTxnState) => {}
            refused @ Err(_) => return refused,
        }
        let now = self.describe_txn(&id).await?;
        if now.producer != before.producer {
            return Ok(());
        }
        // Nothing was open, or its own abort came first: whoever takes the id over raises the epoch.
        self.init_producer(Some(id), now.timeout_ms.min(max_timeout_ms), None, None).await.map(drop)
    }

    async fn describe_txn(&self, id: &TransactionalId) -> Result<TxnDescription, Refusal> {
        let described = self.describe_txns(vec![id.clone()]).await?.into_iter().next();
        described.and_then(Result::ok).ok_or(Refusal::TransactionalIdNotFound)
    }

    /// Some transactions, for an operator, and how many there are.
    ///
    /// # Errors
    /// Only when the process stops.
    pub async fn find_txns(&self, find: TxnFilter) -> Result<(usize, Vec<TxnDescription>), Refusal> {
        let Reply::FoundTxns(total, found) = self.request(Command::Query(StateQuery::Find(find))).await? else {
            return Err(unexpected_reply());
        };
        Ok((total, found))
    }

    /// Whose these producer ids are, as far as they are anybody's.
    ///
    /// # Errors
    /// Only when the process stops.
    pub async fn describe_owners(&self, producers: Vec<i64>) -> Result<Vec<TxnDescription>, Refusal> {
        let Reply::Txns(txns) = self.request(Command::Query(StateQuery::Owners(producers))).await? else {
            return Err(unexpected_reply());
        };
        Ok(txns.into_iter().flatten().collect())
    }

    /// Every committed offset as readers see it, asked for in slices: no decision waits for all of them.
    ///
    /// # Errors
    /// Only when the process stops.
    pub async fn visible_offsets(&self) -> Result<BTreeMap<OffsetKey, VisibleOffset>, Refusal> {
        let (mut all, mut from) = (BTreeMap::new(), None);
        loop {
            let Reply::VisibleOffsets(slice) = self.request(Command::Query(StateQuery::Offsets(from))).await? else {
                return Err(unexpected_reply());
            };
            let (full, before) = (slice.len() >= OFFSETS_PER_QUERY, all.len());
            from = slice.iter().map(|(key, _)| key).max().cloned();
            all.extend(slice);
            if !full || all.len() == before {
                return Ok(all);
            }
        }
    }

    /// What each group reads, by its members' subscriptions, asked for in slices.
    ///
    /// # Errors
    /// Only when the process stops.
    pub async fn group_topics(&self) -> Result<BTreeMap<GroupId, GroupTopics>, Refusal> {
        let (mut all, mut from) = (BTreeMap::new(), None);
        loop {
            let Reply::Reads(slice) = self.request(Command::Query(StateQuery::Reads(from))).await? else {
                return Err(unexpected_reply());
            };
            let (full, before) = (slice.len() >= GROUPS_PER_QUERY, all.len());
            from = slice.iter().map(|(group, _)| group).max().cloned();
            all.extend(slice);
            if !full || all.len() == before {
                return Ok(all);
            }
        }
    }

    /// WriteTxnMarkers: one marker in several partitions; each has its own result, in their order. On disk when this returns.
    /// Up to the first await the coordinator has been asked, about all of them at once.
    pub async fn write_markers(&self, mark: AdminMarker, parts: &[PartitionId]) -> Vec<Result<(), Refusal>> {
        let waiting: Vec<(PartitionId, PendingReply<'_>)> =
            parts.iter().map(|part| (*part, self.router().pending_replies.register())).collect();
        let Some((_, first)) = waiting.first() else { return Vec::new() };
        let (first, parts) = (first.to, waiting.iter().map(|(part, waiting)| (*part, waiting.to)).collect());
        self.router().to_coordinator(CoordinatorMessage::Request(first, Command::WriteMarkers { mark, parts }));
        let mut results = Vec::with_capacity(waiting.len());
        for (_, waiting) in waiting {
            results.push(await_reply(waiting, Refusal::NotCoordinator).await.map(drop));
        }
        results
    }
}
