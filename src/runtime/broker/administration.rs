//! The [`Broker`] methods for admin clients and operators: topics, groups and transactions.
//!
//! `by` names the author of a change in the audit log. What the broker does by itself has none.

use std::sync::Arc;
use std::time::Duration;

use oncelog_engine::catalog::{
    CatalogError, ChangeConfigs, CleanupPolicy, CreateTopic, GrowTopic, Reassignment, ReplicationPolicy, Topic,
};
use oncelog_engine::coordinator::describe::{TxnDescription, TxnFilter, TxnPrecondition};
use oncelog_engine::coordinator::groups::GroupTopics;
use oncelog_engine::coordinator::offsets::{GroupProgress, OffsetKey, OffsetReset, VisibleOffset};
use oncelog_engine::coordinator::unfinished::NumberedTxn;
use oncelog_engine::group::{GroupDescription, GroupListing};
use oncelog_engine::log::incarnations::wall_ms_of;
use oncelog_engine::partition::{AdminMarker, ProducerState};
use oncelog_engine::{GroupId, Offset, PartitionId, Refusal, SortedMap, TopicId, TopicName, TransactionalId, history};

use crate::audit::{AuditLines, ChangeAuthor};
use crate::broker::{Broker, expect_reply, unexpected_reply};
use crate::messages::{
    Command, CoordinatorGauges, CoordinatorMessage, CreateResult, Outgoing, PartitionMessage, Reply, StateQuery,
    TopicKey,
};
use crate::owners::coordinator::admin::{GROUPS_PER_QUERY, OFFSETS_PER_QUERY};
use crate::owners::partition::readable::whole_bounds;
use crate::scheduler::pending_replies::PendingReply;
use crate::scheduler::router::Router;

// ---- Topics and partitions ----

/// The most topics or groups that one command deletes.
const DELETED_AT_ONCE: usize = 256;

/// A result for each item.
type Deleted<Done> = Vec<Result<Done, Refusal>>;

impl Broker {
    /// Says why new partitions are refused while space is low. A cluster runs out of it when its bucket is away or stale.
    pub fn low_space_reason(&self) -> &'static str {
        if self.leadership().is_some() {
            "the cluster's journal or cache is nearly full: check the bucket, which frees them"
        } else {
            "the disk is nearly full: delete topics, or make room"
        }
    }

    /// CreateTopics, with a result for each name. The random topic ids are generated here.
    pub async fn create_topics(
        &self,
        by: Option<&ChangeAuthor>,
        specs: Vec<CreateTopic>,
    ) -> Result<Vec<CreateResult>, Refusal> {
        if self.is_disk_low() && specs.iter().any(|spec| !spec.validate_only) {
            let why = self.low_space_reason().to_owned();
            return Ok(specs
                .into_iter()
                .map(|spec| (spec.name, Err((Refusal::KafkaStorageError, why.clone()))))
                .collect());
        }
        if self.defaults().replication == ReplicationPolicy::Refuse
            && let Some(spec) = specs.iter().find(|spec| spec.replication_factor > 1)
        {
            self.router().partitions.warnings().replicas_refused(&spec.name, self.clock().now());
        }
        let with_ids = specs.into_iter().map(|spec| self.identify(spec)).collect::<Result<_, _>>()?;
        expect_reply!(Reply::Created, self.request(Command::CreateTopics(with_ids).by(by)).await?)
    }

    /// DeleteTopics, with a result for each key.
    pub async fn delete_topics(
        &self,
        by: &ChangeAuthor,
        keys: Vec<TopicKey>,
    ) -> Result<Vec<Result<(TopicId, TopicName), Refusal>>, Refusal> {
        self.outlast_epochs(&keys).await;
        self.in_turns(by, &keys, Command::DeleteTopics, |reply| expect_reply!(Reply::Deleted, reply)).await
    }

    /// Consumers notice a recreated topic by its higher leader epoch, which is the second of the deletion (M-239). So a
    /// topic with records is not deleted in the second that is its own epoch.
    async fn outlast_epochs(&self, keys: &[TopicKey]) {
        let catalog = self.catalog();
        let topics = keys.iter().filter_map(|key| match key {
            TopicKey::Name(name) => catalog.topic(name.as_str()),
            TopicKey::Id(id) => catalog.topic_by_id(*id),
        });
        let has_records = |part: &PartitionId| self.served_ends(*part).is_some_and(|ends| ends.high_watermark > 0);
        let read = topics.filter(|topic| topic.parts.iter().any(has_records));
        let Some(epoch) = read.map(|topic| topic.leader_epoch(self.identity().incarnation)).max() else { return };
        // A longer wait means that the clock was set back, and would not help.
        if let wait_ms @ 1..=2_000 = wall_ms_of(epoch.saturating_add(1)).saturating_sub(self.clock().wall_ms()) {
            tokio::time::sleep(Duration::from_millis(wait_ms.unsigned_abs() + 1)).await;
        }
    }

    /// Repeats a command that handles only the first of its items, so that transactions can commit in between.
    async fn in_turns<Item: Clone, Done>(
        &self,
        by: &ChangeAuthor,
        items: &[Item],
        command: fn(Vec<Item>) -> Command,
        unpack: fn(Reply) -> Result<Deleted<Done>, Refusal>,
    ) -> Result<Deleted<Done>, Refusal> {
        let mut results = Vec::with_capacity(items.len());
        while let Some(some) = items.get(results.len()..).and_then(|rest| rest.chunks(DELETED_AT_ONCE).next()) {
            match self.request(command(some.to_vec()).by(Some(by))).await.and_then(unpack) {
                Ok(more) => results.extend(more),
                Err(refusal) if results.is_empty() => return Err(refusal),
                Err(refusal) => results.resize_with(items.len(), || Err(refusal)),
            }
        }
        Ok(results)
    }

    /// Puts `memory.state_bytes` into effect.
    pub async fn limit_state(&self, bytes: usize) -> Result<(), Refusal> {
        self.request(Command::LimitState(bytes)).await.map(drop)
    }

    /// CreatePartitions, with a result for each name in order of first appearance.
    pub async fn grow_topics(
        &self,
        by: Option<&ChangeAuthor>,
        specs: Vec<GrowTopic>,
        validate_only: bool,
    ) -> Result<Vec<(String, Result<(), CatalogError>)>, Refusal> {
        if self.is_disk_low() && !validate_only {
            return Err(Refusal::KafkaStorageError);
        }
        expect_reply!(Reply::Grown, self.request(Command::GrowTopics { specs, validate_only }.by(by)).await?)
    }

    pub async fn reassign(&self, by: &ChangeAuthor, reassignment: Reassignment) -> Result<(), Refusal> {
        self.request(Command::Reassign(reassignment).by(Some(by))).await.map(drop)
    }

    /// AlterConfigs and IncrementalAlterConfigs, with a result for each resource in request order. This is allowed when
    /// disk space is low, because lowering the retention is a way to free space.
    pub async fn change_configs(
        &self,
        by: Option<&ChangeAuthor>,
        resources: Vec<ChangeConfigs>,
        validate_only: bool,
    ) -> Result<Vec<Result<(), CatalogError>>, Refusal> {
        // An operator may set the history's retention before the first transaction.
        let is_new_history = |one: &ChangeConfigs| one.name == history::TOPIC && self.catalog().history().is_none();
        if !validate_only && resources.iter().any(is_new_history) {
            self.create_history().await?;
        }
        let _wakes_audits = super::audits::NotifyOnDrop(&self.configs_changed);
        expect_reply!(Reply::Changed, self.request(Command::ChangeConfigs { resources, validate_only }.by(by)).await?)
    }

    /// Refuses DeleteRecords on a topic whose only cleanup policy is compaction (T-540).
    pub fn may_delete_records(&self, topic: &Arc<Topic>) -> Result<(), Refusal> {
        match self.settings_of(topic).cleanup {
            CleanupPolicy::Compact => Err(Refusal::PolicyViolation),
            CleanupPolicy::Delete | CleanupPolicy::CompactAndDelete | CleanupPolicy::Never => Ok(()),
        }
    }

    /// Deletes the records below `offset`, where -1 means the high watermark. Returns the new log start once it is
    /// stored. The files are removed later.
    ///
    /// # Errors
    /// `OffsetOutOfRange` beyond the high watermark (T-540), `UnknownTopicOrPartition`, `KafkaStorageError`.
    pub async fn delete_records(
        &self,
        by: Option<&ChangeAuthor>,
        part: PartitionId,
        offset: Offset,
    ) -> Result<Offset, Refusal> {
        self.reader.await_acknowledged(part).await?;
        let Some(author) = by.cloned() else { return move_log_start(self.router(), part, offset).await };
        let catalog = self.catalog();
        let (topic, index) = catalog.part(part).ok_or(Refusal::UnknownTopicOrPartition)?;
        let name = topic.name.clone();
        let before = whole_bounds(&self.reader.readable(part).await?.published)?.log_start;
        let router = Arc::clone(self.router());
        #[expect(
            clippy::disallowed_methods,
            reason = "the line is written also if the client leaves before the response"
        )]
        let deleting = tokio::spawn(async move {
            let after = move_log_start(&router, part, offset).await?;
            if after > before {
                let change = format!(
                    "records deleted: topic {:?}, partition {index}, log start from {before} to {after}",
                    name.as_str()
                );
                AuditLines { author, changes: vec![change], before_wall_ms: None }.write();
            }
            Ok(after)
        });
        deleting.await.unwrap_or(Err(Refusal::RequestTimedOut))
    }

    /// DescribeProducers. Fails with `UnknownTopicOrPartition` or `KafkaStorageError`.
    pub async fn describe_producers(&self, part: PartitionId) -> Result<Vec<ProducerState>, Refusal> {
        let waiting = self.router().pending_replies.register();
        self.router().deliver(Outgoing::Partition(part, PartitionMessage::Describe(waiting.to)));
        expect_reply!(Reply::Producers, waiting.unless_refused().await?)
    }
}

async fn move_log_start(router: &Router, part: PartitionId, offset: Offset) -> Result<Offset, Refusal> {
    let waiting = router.pending_replies.register();
    router.deliver(Outgoing::Partition(part, PartitionMessage::DeleteRecords { offset, to: waiting.to }));
    expect_reply!(Reply::LogStart, waiting.unless_refused().await?)
}

// ---- Groups and offsets ----

impl Broker {
    /// DescribeGroups, in request order, with `None` unless it is a classic group.
    pub async fn describe_groups(
        &self,
        ids: Vec<GroupId>,
    ) -> Result<Vec<(GroupId, Option<GroupDescription>)>, Refusal> {
        expect_reply!(Reply::Groups, self.query(StateQuery::Groups(ids)).await?)
    }

    /// ListGroups, unfiltered.
    pub async fn list_groups(&self) -> Result<Vec<(GroupId, GroupListing)>, Refusal> {
        expect_reply!(Reply::GroupList, self.query(StateQuery::AllGroups).await?)
    }

    /// Returns the members and offsets of these groups. Unknown groups are skipped.
    pub async fn group_progress(&self, ids: Vec<GroupId>) -> Result<Vec<GroupProgress>, Refusal> {
        Ok(self.with_rewinds(expect_reply!(Reply::Progress, self.query(StateQuery::Progress(ids)).await?)?))
    }

    /// Passes on all groups in order. They are read in pages, so that no commit waits for the whole scan, and so that the
    /// caller need not hold them all.
    pub async fn scan_groups(&self, mut each: impl FnMut(GroupProgress) + Send) -> Result<(), Refusal> {
        let rewinds = self.connected.clients.rewinds(self.clock().mono_ms());
        let mut after = None;
        loop {
            let page = expect_reply!(Reply::Progress, self.query(StateQuery::ProgressAfter(after)).await?)?;
            let Some(last) = page.last() else { return Ok(()) };
            after = Some(last.id.clone());
            for mut group in page {
                group.note_rewinds(&rewinds);
                each(group);
            }
        }
    }

    fn with_rewinds(&self, mut groups: Vec<GroupProgress>) -> Vec<GroupProgress> {
        let rewinds = self.connected.clients.rewinds(self.clock().mono_ms());
        groups.iter_mut().for_each(|group| group.note_rewinds(&rewinds));
        groups
    }

    /// Atomically replaces offsets of a group without members. `CoordinatorState::reset_offsets` lists the refusals.
    pub async fn reset_offsets(
        &self,
        by: &ChangeAuthor,
        group: GroupId,
        resets: Vec<OffsetReset>,
    ) -> Result<(), Refusal> {
        self.request(Command::ResetOffsets(group, resets).by(Some(by))).await.map(drop)
    }

    /// DeleteGroups, with a result for each group in request order.
    pub async fn delete_groups(
        &self,
        by: &ChangeAuthor,
        ids: Vec<GroupId>,
    ) -> Result<Vec<Result<(), Refusal>>, Refusal> {
        self.in_turns(by, &ids, Command::DeleteGroups, |reply| expect_reply!(Reply::Each, reply)).await
    }

    /// OffsetDelete (G-466), with a result for each partition in request order.
    pub async fn delete_offsets(
        &self,
        by: &ChangeAuthor,
        group: GroupId,
        parts: Vec<PartitionId>,
    ) -> Result<Vec<Result<(), Refusal>>, Refusal> {
        expect_reply!(Reply::Each, self.request(Command::DeleteOffsets(group, parts).by(Some(by))).await?)
    }

    /// Returns all visible committed offsets. They are read in pages, so that no commit waits for the whole scan.
    pub async fn visible_offsets(&self) -> Result<SortedMap<OffsetKey, VisibleOffset>, Refusal> {
        let mut all = SortedMap::new();
        let mut from = None;
        loop {
            let page = expect_reply!(Reply::VisibleOffsets, self.query(StateQuery::Offsets(from)).await?)?;
            let full = page.len() >= OFFSETS_PER_QUERY;
            let before = all.len();
            from = page.iter().map(|(key, _)| key).max().cloned();
            all.extend(page);
            if !full || all.len() == before {
                return Ok(all);
            }
        }
    }

    /// Returns the topics that each group's members subscribe to. They are read in pages.
    pub async fn group_topics(&self) -> Result<SortedMap<GroupId, GroupTopics>, Refusal> {
        let mut all = SortedMap::new();
        let mut from = None;
        loop {
            let page = expect_reply!(Reply::Reads, self.query(StateQuery::Reads(from)).await?)?;
            let full = page.len() >= GROUPS_PER_QUERY;
            let before = all.len();
            from = page.iter().map(|(group, _)| group).max().cloned();
            all.extend(page);
            if !full || all.len() == before {
                return Ok(all);
            }
        }
    }
}

// ---- Transactions ----

impl Broker {
    /// DescribeTransactions, with a result for each id.
    pub async fn describe_txns(
        &self,
        ids: Vec<TransactionalId>,
    ) -> Result<Vec<Result<TxnDescription, (TransactionalId, Refusal)>>, Refusal> {
        expect_reply!(Reply::Txns, self.query(StateQuery::Txns(ids)).await?)
    }

    /// See [`StateQuery::GroupsWithoutOffsets`].
    pub async fn groups_without_offsets(&self, id: TransactionalId) -> Result<Vec<GroupId>, Refusal> {
        expect_reply!(Reply::GroupIds, self.query(StateQuery::GroupsWithoutOffsets(id)).await?)
    }

    /// ListTransactions, unfiltered.
    pub async fn list_txns(&self) -> Result<Vec<TxnDescription>, Refusal> {
        let txns = expect_reply!(Reply::Txns, self.query(StateQuery::AllTxns).await?)?;
        Ok(txns.into_iter().flatten().collect())
    }

    pub async fn gauges(&self) -> Result<CoordinatorGauges, Refusal> {
        Ok(*expect_reply!(Reply::Gauges, self.query(StateQuery::Gauges).await?)?)
    }

    /// Returns the number of matching transactions, and as many of them as the filter allows.
    pub async fn find_txns(&self, find: TxnFilter) -> Result<(usize, Vec<TxnDescription>), Refusal> {
        let Reply::FoundTxns(total, found) = self.query(StateQuery::Find(find)).await? else {
            return Err(unexpected_reply());
        };
        Ok((total, found))
    }

    /// Describes the transactional ids that own these producer ids. Unknown producer ids are skipped.
    pub async fn describe_owners(&self, producers: Vec<i64>) -> Result<Vec<TxnDescription>, Refusal> {
        let txns = expect_reply!(Reply::Txns, self.query(StateQuery::Owners(producers)).await?)?;
        Ok(txns.into_iter().flatten().collect())
    }

    /// Aborts an open transaction for an operator and fences its producer. If the producer's own abort is already in
    /// progress, it is not fenced. Like EndTxn, this waits for the markers.
    ///
    /// # Errors
    /// - `TransactionalIdNotFound`, or `InvalidTxnState` if no transaction is open.
    /// - `ConcurrentTransactions` if the markers take too long. The abort still completes later.
    /// - `KafkaStorageError` if a marker is waiting for a damaged partition.
    /// - `ProducerFenced` if the id has another producer or transaction than `seen`.
    pub async fn abort_txn(
        &self,
        by: Option<&ChangeAuthor>,
        id: TransactionalId,
        seen: TxnPrecondition,
    ) -> Result<(), Refusal> {
        self.request(Command::AbortTxn { id, seen }.by(by)).await.map(drop)
    }

    /// Raises the id's epoch for an operator, and aborts its open transaction if there is one. Otherwise fails like
    /// [`abort_txn`](Self::abort_txn).
    pub async fn fence_producer(
        &self,
        by: Option<&ChangeAuthor>,
        id: TransactionalId,
        seen: TxnPrecondition,
        max_timeout_ms: i32,
    ) -> Result<(), Refusal> {
        let before = self.describe_txn(&id).await?;
        match self.abort_txn(by, id.clone(), seen).await {
            Ok(()) | Err(Refusal::InvalidTxnState) => {}
            refused @ Err(_) => return refused,
        }
        let now = self.describe_txn(&id).await?;
        if now.producer != before.producer {
            return Ok(());
        }
        // No transaction was open, or the producer's own abort came first. Taking over the id raises the epoch.
        let timeout_ms = now.timeout_ms.min(max_timeout_ms);
        let init = Command::InitProducer { id: Some(id), timeout_ms, expected: None, client: None };
        self.request(init.by(by)).await.map(drop)
    }

    /// Returns the transactions that ended without their producer and are still kept, oldest first.
    pub async fn unfinished_txns(&self) -> Result<Vec<NumberedTxn>, Refusal> {
        expect_reply!(Reply::Unfinished, self.query(StateQuery::Unfinished).await?)
    }

    /// Fails with `InvalidTxnState` unless this is the number of a lost commit that is not replayed.
    pub async fn dismiss_lost_commit(&self, number: u64) -> Result<(), Refusal> {
        self.request(Command::DismissLostCommit(number)).await.map(drop)
    }

    async fn describe_txn(&self, id: &TransactionalId) -> Result<TxnDescription, Refusal> {
        let described = self.describe_txns(vec![id.clone()]).await?.into_iter().next();
        described.and_then(Result::ok).ok_or(Refusal::TransactionalIdNotFound)
    }

    /// WriteTxnMarkers. Returns a result for each partition, in order, once its marker is on disk. The coordinator gets
    /// all partitions in one message before the first await.
    pub async fn write_markers(
        &self,
        by: Option<&ChangeAuthor>,
        mark: AdminMarker,
        parts: &[PartitionId],
    ) -> Vec<Result<(), Refusal>> {
        let waiting: Vec<(PartitionId, PendingReply<'_>)> =
            parts.iter().map(|part| (*part, self.router().pending_replies.register())).collect();
        let Some((_, first)) = waiting.first() else { return Vec::new() };
        let first = first.to;
        let parts = waiting.iter().map(|(part, waiting)| (*part, waiting.to)).collect();
        let command = Command::WriteMarkers { mark, parts }.by(by);
        self.router().to_coordinator(CoordinatorMessage::Request(first, command.into()));
        let mut results = Vec::with_capacity(waiting.len());
        for (_, waiting) in waiting {
            results.push(waiting.unless_refused().await.map(drop));
        }
        results
    }
}
