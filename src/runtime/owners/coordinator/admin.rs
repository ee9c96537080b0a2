//! The coordinator's steps for topics, log starts, ACLs and credentials, and its read-only queries.

use std::sync::Arc;

use oncelog_engine::access::{AccessRules, Acl, CredentialChange, SaltSecret};
use oncelog_engine::catalog::{
    CatalogError, ChangeConfigs, CreateTopic, GrowTopic, Reassignment, ResourceKind, Topic, TopicPlan,
};
use oncelog_engine::coordinator::describe::KafkaTxnState;
use oncelog_engine::coordinator::memory::StateKind;
use oncelog_engine::coordinator::rows::PartitionRow;
use oncelog_engine::group::STATE_NAMES;
use oncelog_engine::quota::QuotaChange;
use oncelog_engine::txn::end::MarkerState;
use oncelog_engine::txn::lost::LostCommitStage;
use oncelog_engine::txn::{LAST_EPOCH, OngoingTxn, TxnMetadata};
use oncelog_engine::{Now, PartitionId, Refusal, ReplyTo, SortedMap, SortedSet, TopicId, TopicName, TransactionalId};

use super::{AfterCommit, CatalogChange, Coordinator, CoordinatorTurn, Effects, FlushLevel, ROWS_PER_TURN};
use crate::audit::{self, Configs, changed_configs, topic_configs};
use crate::messages::AccessChange;
use crate::messages::{
    CatalogUpdate, CoordinatorGauges, CreateResult, CreatedTopic, MoveLogStart, Outgoing, PartitionMessage, Reply,
    StateQuery, TopicKey,
};

// ---- Topics and partitions ----

impl Coordinator {
    /// Validates the whole request, then creates each topic that passed.
    pub(super) fn create_topics(&mut self, to: ReplyTo, specs: &[(CreateTopic, TopicId)], effects: &mut Effects) {
        let specs_only: Vec<CreateTopic> = specs.iter().map(|(spec, _)| spec.clone()).collect();
        let planned = self.state.catalog().plan_create(&specs_only, |_| Ok(()), &self.settings.topics);
        let by_name: SortedMap<&str, _> = specs.iter().rev().map(|spec| (spec.0.name.as_str(), spec)).collect();
        let mut created = Vec::new();
        let mut results = Vec::with_capacity(planned.len());
        for (name, plan) in planned {
            results.push(self.create_topic(by_name.get(name.as_str()).copied(), &name, plan, &mut created, effects));
        }
        if !created.is_empty() {
            effects.after_commit.push(AfterCommit::Catalog(CatalogChange { created, ..CatalogChange::default() }));
        }
        effects.after_commit.push(AfterCommit::Reply(to, Reply::Created(results)));
    }

    fn create_topic(
        &mut self,
        spec: Option<&(CreateTopic, TopicId)>,
        name: &str,
        plan: Result<TopicPlan, CatalogError>,
        created: &mut Vec<(PartitionId, PartitionRow)>,
        effects: &mut Effects,
    ) -> CreateResult {
        let result = plan.map_err(|refused| (refused.refusal, refused.message)).and_then(|planned| {
            let (spec, id) = spec.ok_or_else(not_in_request)?;
            let partitions = planned.partitions;
            self.state
                .admit_topic(name, partitions, Some(&planned.settings))
                .map_err(|full| (full.refusal, full.message))?;
            if !spec.validate_only {
                effects.audit(|| Some(format!("topic created: {}", audit::topic(name, partitions, &planned.settings))));
                created.extend(self.state.create_topic(*id, name, planned));
            }
            Ok(CreatedTopic { name: TopicName::from(name), id: *id, partitions })
        });
        (name.to_owned(), result)
    }

    /// Deletes as many of the topics as fit in a turn, and replies with their results.
    pub(super) fn delete_topics(&mut self, to: ReplyTo, keys: &[TopicKey], now: Now, effects: &mut Effects) {
        let mut topics: SortedMap<TopicId, Arc<Topic>> = SortedMap::new();
        let mut results = Vec::new();
        let mut rows = 0_usize;
        let mut delete = |key: &TopicKey| {
            let (topic, unknown) = match key {
                TopicKey::Name(name) => (self.state.deletable(name.as_str())?, Refusal::UnknownTopicOrPartition),
                TopicKey::Id(id) => (self.state.deletable_by_id(*id)?, Refusal::UnknownTopicId),
            };
            let names = (topic.id, topic.name.clone());
            let rows = topic.parts.len();
            topics.insert(topic.id, topic).map_or(Ok((names, rows)), |_| Err(unknown))
        };
        while let Some(key) = keys.get(results.len()).filter(|_| rows < ROWS_PER_TURN) {
            let result = delete(key);
            rows = rows.saturating_add(result.as_ref().map_or(0, |(_, rows)| *rows));
            results.push(result.map(|(names, _)| names));
        }
        let topics: Vec<Arc<Topic>> = topics.into_values().collect();
        for topic in &topics {
            let described = || audit::topic(topic.name.as_str(), topic.partition_count(), &topic.settings);
            effects.audit(|| Some(format!("topic deleted: {}", described())));
        }
        if !topics.is_empty() {
            self.state.delete_topics(&topics);
            self.state.raise_epoch(self.settings.incarnation, now);
            let deleted = topics.iter().flat_map(|topic| topic.parts.iter().copied()).collect();
            effects.after_commit.push(AfterCommit::Catalog(CatalogChange { deleted, ..CatalogChange::default() }));
        }
        effects.after_commit.push(AfterCommit::Reply(to, Reply::Deleted(results)));
    }

    /// CreatePartitions. Validates the whole request, then grows each topic that passed.
    pub(super) fn grow_topics(&mut self, to: ReplyTo, specs: &[GrowTopic], validate_only: bool, effects: &mut Effects) {
        let planned = self.state.catalog().plan_grow(specs, &self.settings.topics);
        let assigned: SortedMap<&str, &[Vec<i32>]> =
            specs.iter().filter_map(|spec| Some((spec.name.as_str(), spec.assignments.as_deref()?))).collect();
        let mut created = Vec::new();
        let results = planned.into_iter().map(|(name, planned)| {
            let grown = planned.and_then(|added| {
                self.state.admit_topic(&name, added, None)?;
                let topic = self.state.catalog().topic(&name).map(Arc::clone);
                if let Some(topic) = topic.filter(|_| !validate_only) {
                    let before = topic.partition_count();
                    let after = before.saturating_add(added);
                    effects.audit(|| Some(format!("partitions added: topic {name:?}, from {before} to {after}")));
                    let lists = assigned.get(name.as_str()).copied().unwrap_or_default();
                    created.extend(self.state.grow_topic(&topic.with_new_replicas(added, lists), added));
                }
                Ok(())
            });
            (name, grown)
        });
        let results = results.collect();
        if !created.is_empty() {
            effects.after_commit.push(AfterCommit::Catalog(CatalogChange { created, ..CatalogChange::default() }));
        }
        effects.after_commit.push(AfterCommit::Reply(to, Reply::Grown(results)));
    }

    pub(super) fn store_declarations(&mut self, to: ReplyTo, specs: &[CreateTopic], effects: &mut Effects) {
        if specs.iter().filter(|spec| self.state.store_declaration(spec)).count() > 0 {
            effects.after_commit.push(AfterCommit::Catalog(CatalogChange::default()));
        }
        effects.after_commit.push(AfterCommit::Reply(to, Reply::Done));
    }

    pub(super) fn reassign(&mut self, to: ReplyTo, reassignment: &Reassignment, effects: &mut Effects) {
        let Some(topic) = self.state.catalog().topic_by_id(reassignment.topic).map(Arc::clone) else {
            return effects.reply_result(to, Err(Refusal::UnknownTopicOrPartition));
        };
        effects.audit(|| audit::changed_replicas(&topic, reassignment));
        self.state.reassign(&topic, reassignment.lists.iter().cloned());
        let changed = vec![topic.id];
        effects.after_commit.push(AfterCommit::Catalog(CatalogChange { changed, ..CatalogChange::default() }));
        effects.after_commit.push(AfterCommit::Reply(to, Reply::Done));
    }

    /// AlterConfigs and IncrementalAlterConfigs. Validates the whole request, then changes each topic that passed.
    pub(super) fn change_configs(
        &mut self,
        to: ReplyTo,
        resources: &[ChangeConfigs],
        validate_only: bool,
        effects: &mut Effects,
    ) {
        let mut planned = self.state.catalog().plan_change(resources, &self.settings.topics);
        for (planned, ChangeConfigs { kind, name, change }) in planned.iter_mut().zip(resources) {
            let Some(kind) = ResourceKind::from_code(*kind).filter(|_| planned.is_ok()) else { continue };
            let Some((noun, before)) = self.configs_beside_catalog(kind, name) else { continue };
            let altered = if kind == ResourceKind::Group {
                self.state.alter_group_configs(&name.as_str().into(), change, &self.settings.groups, validate_only)
            } else {
                self.state.alter_subscription(name, change, validate_only)
            };
            effects.audit(|| changed_configs(noun, name, &before, &self.configs_beside_catalog(kind, name)?.1));
            *planned = altered.map(|()| None);
        }
        let mut changed = Vec::new();
        let results = planned.into_iter().map(|planned| {
            let Some((topic, settings)) = planned? else { return Ok(()) };
            self.state.admit_topic(topic.name.as_str(), 0, Some(&settings))?;
            let after = topic_configs(&settings);
            if !validate_only && self.state.set_topic_settings(&topic, settings) {
                effects
                    .audit(|| changed_configs("topic", topic.name.as_str(), &topic_configs(&topic.settings), &after));
                changed.push(topic.id);
            }
            Ok(())
        });
        let results = results.collect();
        if !changed.is_empty() {
            effects.after_commit.push(AfterCommit::Catalog(CatalogChange { changed, ..CatalogChange::default() }));
        }
        effects.after_commit.push(AfterCommit::Reply(to, Reply::Changed(results)));
    }

    /// Returns the word for a resource that the catalog does not hold, and its configs.
    fn configs_beside_catalog(&self, kind: ResourceKind, name: &str) -> Option<(&'static str, Configs)> {
        match kind {
            ResourceKind::Group => Some(("group", self.state.group_configs(&name.into()).set_by_users())),
            ResourceKind::ClientMetrics => {
                Some(("client metrics", self.state.access().subscriptions.get(name).configs().clone()))
            }
            ResourceKind::Topic | ResourceKind::Broker | ResourceKind::BrokerLogger => None,
        }
    }

    /// Builds the message that publishes the stored catalog. It must wait for the flush, or a client could see a topic
    /// that a power cut then removes.
    pub(super) fn catalog_update(&self, change: CatalogChange) -> Outgoing {
        let CatalogChange { created, deleted, changed } = change;
        let catalog = Arc::clone(self.state.stored_catalog());
        Outgoing::Catalog(CatalogUpdate { catalog, created, deleted, changed })
    }

    /// Stores a new log start. It never decreases, because an older checkpoint can arrive after it has moved.
    pub(super) fn move_log_start(&mut self, moved: &MoveLogStart, effects: &mut Effects) {
        let MoveLogStart { part, log_start, point, to } = *moved;
        let Some(stored) = self.state.part(part).copied() else {
            // The topic was deleted in the meantime.
            let gone = Reply::Refused(Refusal::UnknownTopicOrPartition);
            effects.held.extend(to.map(|to| Outgoing::Reply(to, gone)));
            return;
        };
        let row = PartitionRow { point: point.or(stored.point), log_start: stored.log_start.max(log_start), ..stored };
        self.state.put_part(part, row);
        effects.held.push(Outgoing::Partition(part, PartitionMessage::LogStartStored { log_start, point, to }));
    }
}

/// Merges a turn's catalog changes into one. The published catalog contains all of them, so separate updates would
/// expose a topic before its partitions exist.
pub(super) fn catalog_changes(effects: &[Effects]) -> Option<CatalogChange> {
    let mut all: Option<CatalogChange> = None;
    for then in effects.iter().flat_map(|effect| &effect.after_commit) {
        if let AfterCommit::Catalog(CatalogChange { created, deleted, changed }) = then {
            let all = all.get_or_insert_default();
            all.created.extend_from_slice(created);
            all.deleted.extend_from_slice(deleted);
            all.changed.extend_from_slice(changed);
        }
    }
    if let Some(CatalogChange { created, deleted, .. }) = &mut all {
        let deleted: SortedSet<PartitionId> = deleted.iter().copied().collect();
        created.retain(|(part, _)| !deleted.contains(part));
    }
    all
}

fn not_in_request() -> (Refusal, String) {
    (Refusal::InvalidRequest, "The topic is not in the request.".to_owned())
}

// ---- ACLs, credentials and quotas ----

impl Coordinator {
    pub(super) fn change_access(&mut self, to: ReplyTo, change: &AccessChange, effects: &mut Effects) {
        let mut audit = |change| effects.audit(|| Some(change));
        let reply = match change {
            AccessChange::CreateAcls(acls) => self.create_acls(acls, audit),
            AccessChange::DeleteAcls(acls) => {
                acls.iter()
                    .filter(|acl| self.state.delete_acl(acl))
                    .for_each(|acl| audit(format!("ACL deleted: {acl}")));
                Reply::Done
            }
            AccessChange::AlterCredentials(changes, secret) => self.alter_users(changes, *secret, audit),
            AccessChange::StoreDeclared(declared) => {
                self.state.store_declared_access(declared);
                Reply::Done
            }
            AccessChange::StoreLifetimes(lifetimes) => {
                self.state.store_lifetimes(lifetimes);
                Reply::Done
            }
            AccessChange::AlterQuotas { changes, validate_only } => self.alter_quotas(changes, *validate_only, audit),
        };
        effects.reply(to, reply);
    }

    /// Publishes a changed access snapshot ahead of the turn's replies. It waits for the disk even with relaxed
    /// durability, because a power cut must not bring back a revoked permission or password.
    pub(super) fn publish_access(&self, before: &Arc<AccessRules>, turn: &mut CoordinatorTurn) {
        if !Arc::ptr_eq(before, self.state.access()) {
            turn.needs = FlushLevel::Disk;
            turn.held.push(Outgoing::Access(Arc::clone(self.state.access())));
        }
    }

    fn create_acls(&mut self, acls: &[Acl], mut audit: impl FnMut(String)) -> Reply {
        let results = acls.iter().map(|acl| {
            if self.state.create_acl(acl)? {
                audit(format!("ACL created: {acl}"));
            }
            Ok(())
        });
        Reply::AclsCreated(results.collect())
    }

    fn alter_quotas(&mut self, changes: &[QuotaChange], validate_only: bool, mut audit: impl FnMut(String)) -> Reply {
        let results = self.state.alter_quotas(changes, validate_only).into_iter().map(|altered| {
            if let Some(changed) = altered? {
                audit(audit::changed_quotas(&changed));
            }
            Ok(())
        });
        Reply::QuotasAltered(results.collect())
    }

    fn alter_users(
        &mut self,
        changes: &[CredentialChange],
        secret: SaltSecret,
        mut audit: impl FnMut(String),
    ) -> Reply {
        let mut by_user: SortedMap<&str, Vec<&CredentialChange>> = SortedMap::new();
        changes.iter().for_each(|change| by_user.entry(&change.user).or_default().push(change));
        let results = by_user.into_iter().map(|(user, changes)| {
            let result = self.state.alter_user(&changes, secret);
            if result.is_ok() {
                let described: Vec<String> = changes.iter().copied().map(describe_credential).collect();
                audit(format!("{} of user {user:?}", described.join(", ")));
            }
            (user.to_owned(), result)
        });
        Reply::UsersAltered(results.collect())
    }
}

fn describe_credential(change: &CredentialChange) -> String {
    let verb = if change.credential.is_some() { "set" } else { "deleted" };
    format!("credential {verb}: {}", change.mechanism)
}

// ---- Queries ----

/// Offsets are returned in pages of this size, so that other requests can run in between.
pub(crate) const OFFSETS_PER_QUERY: usize = 4_096;
/// Groups are returned in smaller pages, because the query parses the metadata of every member.
pub(crate) const GROUPS_PER_QUERY: usize = 256;
/// An id with fewer epochs left than this is reported as nearly exhausted.
const FEW_EPOCHS: i16 = 1_000;

impl Coordinator {
    pub(super) fn query(&self, query: &StateQuery, now: Now) -> Reply {
        match query {
            StateQuery::Txns(ids) => self.describe_txns(ids),
            StateQuery::AllTxns => Reply::Txns(self.state.describe_txns().map(Ok).collect()),
            StateQuery::Find(find) => {
                let (total, found) = self.state.find_txns(find, now);
                Reply::FoundTxns(total, found)
            }
            StateQuery::Owners(producers) => {
                let owners = producers.iter().filter_map(|producer| self.state.owner_of(*producer).cloned());
                self.describe_txns(&owners.collect::<Vec<_>>())
            }
            StateQuery::GroupsWithoutOffsets(id) => {
                let open = self.state.txns.get(id).and_then(TxnMetadata::ongoing);
                Reply::GroupIds(open.map(OngoingTxn::groups_without_offsets).unwrap_or_default())
            }
            StateQuery::Unfinished => Reply::Unfinished(
                self.state.all_unfinished().filter(|kept| !self.state.is_repeated(&kept.txn)).collect(),
            ),
            StateQuery::Offsets(from) => Reply::VisibleOffsets(self.state.visible_offsets(
                from.as_ref(),
                OFFSETS_PER_QUERY,
                &self.settings.groups,
            )),
            StateQuery::Reads(from) => Reply::Reads(self.state.group_topics(from.as_ref(), GROUPS_PER_QUERY)),
            StateQuery::Groups(ids) => self.describe_groups(ids),
            StateQuery::ConsumerGroups(ids) => {
                Reply::ConsumerGroups(ids.iter().map(|id| self.state.describe_consumer_group(id)).collect())
            }
            StateQuery::StreamsGroups(ids) => {
                Reply::StreamsGroups(ids.iter().map(|id| self.state.describe_streams_group(id)).collect())
            }
            StateQuery::Progress(ids) => Reply::Progress(self.state.group_progress(ids, &self.settings.groups, now)),
            StateQuery::ProgressAfter(after) => {
                let limits = (GROUPS_PER_QUERY, OFFSETS_PER_QUERY);
                Reply::Progress(self.state.progress_after(after.as_ref(), limits, &self.settings.groups, now))
            }
            StateQuery::AllGroups => self.list_groups(),
            StateQuery::GroupConfigs(id, keys) => {
                Reply::Configs(self.state.group_configs(id).describe(keys, &self.settings.groups))
            }
            StateQuery::ConfiguredGroups => Reply::GroupIds(self.state.configured_groups()),
            StateQuery::AuditedGroups => Reply::AuditedGroups(self.state.audited_groups()),
            StateQuery::Gauges => Reply::Gauges(Box::new(self.gauges(now))),
        }
    }

    fn describe_txns(&self, ids: &[TransactionalId]) -> Reply {
        let one = |id: &TransactionalId| self.state.describe_txn(id).map_err(|refusal| (id.clone(), refusal));
        Reply::Txns(ids.iter().map(one).collect())
    }

    fn gauges(&self, now: Now) -> CoordinatorGauges {
        let mut gauges = CoordinatorGauges::default();
        for (id, txn) in self.state.txns.iter() {
            gauges.ids = gauges.ids.saturating_add(1);
            if LAST_EPOCH.saturating_sub(txn.producer.epoch) < FEW_EPOCHS {
                gauges.exhausted_soon = gauges.exhausted_soon.saturating_add(1);
            }
            let kafka_state = self.state.kafka_state(id, txn);
            let gauge = KafkaTxnState::ALL.iter().zip(gauges.txns.iter_mut()).find(|(state, _)| **state == kafka_state);
            if let Some((_, gauge)) = gauge {
                *gauge = gauge.saturating_add(1);
            }
            if let Some(ongoing) = txn.ongoing() {
                let oldest = gauges.oldest_open_wall_ms.unwrap_or(i64::MAX).min(ongoing.started_wall_ms);
                gauges.oldest_open_wall_ms = Some(oldest);
                gauges.oldest_open_age_ms = gauges.oldest_open_age_ms.max(ongoing.age_ms(now));
                if i64::from(txn.timeout_ms) > self.settings.config.transactions.max_timeout_ms {
                    gauges.long_timeout_used = gauges.long_timeout_used.max(txn.timeout_used(now));
                }
            }
        }
        for kept in self.state.all_unfinished() {
            if let LostCommitStage::Lost { commit_wall_ms } = kept.txn.stage
                && kept.txn.may_need_operator()
            {
                gauges.lost_commits = gauges.lost_commits.saturating_add(1);
                gauges.newest_lost_wall_ms = gauges.newest_lost_wall_ms.max(Some(commit_wall_ms));
            }
        }
        gauges.waiting_history_bytes = count(self.state.waiting_history_bytes());
        gauges.unfinished_bytes = count(self.state.unfinished_bytes());
        for (_, pending) in self.state.pending_decisions() {
            let open = pending.parts.values().filter(|part| part.state != MarkerState::Synced).count();
            gauges.markers_pending = gauges.markers_pending.saturating_add(count(open));
            if open > 0 {
                gauges.oldest_marker_ms = gauges.oldest_marker_ms.max(pending.age_ms(now));
            }
        }
        gauges.state_bytes = StateKind::ALL.map(|kind| count(self.state.state_bytes(kind)));
        gauges.owed_letters = self.state.owed_letters().unsigned_abs();
        gauges.pending_offsets = count(self.state.pending_offsets());
        for (id, group) in self.state.groups.iter() {
            gauges.streams.extend(group.streams().filter(|it| !it.is_empty()).map(|it| (id.clone(), it.counts())));
            let gauge = STATE_NAMES.iter().zip(gauges.groups.iter_mut()).find(|(name, _)| **name == group.state_name());
            if let Some((_, gauge)) = gauge {
                *gauge = gauge.saturating_add(1);
            }
            let types = oncelog_engine::group::GroupType::ALL.iter().zip(&mut gauges.group_types);
            types.filter(|(kind, _)| **kind == group.group_type()).for_each(|(_, gauge)| *gauge += 1);
            gauges.members = gauges.members.saturating_add(count(group.member_count()));
        }
        let groups = gauges.group_types.iter().sum();
        gauges.state_shares = StateKind::ALL.map(|kind| {
            let items = if kind == StateKind::Groups { groups } else { gauges.ids };
            count(self.state.state_share(kind, usize::try_from(items).unwrap_or(usize::MAX)))
        });
        gauges
    }
}

fn count(n: usize) -> u64 {
    u64::try_from(n).unwrap_or(u64::MAX)
}
