//! Steps of groups, topics and tools.

use super::{AfterCommit, CatalogChange, Coordinator, Effects};
use crate::engine::catalog::{CatalogError, CreateTopic, Topic};
use crate::engine::coordinator::describe::KafkaTxnState;
use crate::engine::coordinator::groups::GroupEffects;
use crate::engine::group::STATE_NAMES;
use crate::engine::txn::LAST_EPOCH;
use crate::engine::txn::end::MarkerState;
use crate::engine::{GroupId, Now, PartitionId, Refusal, ReplyTo, TopicId, TopicName, TransactionalId};
use crate::runtime::events::Event;
use crate::runtime::figures::CoordinatorGauges;
use crate::runtime::messages::{
    CatalogUpdate, Command, CommitOffsets, CreateResult, CreatedTopic, Outgoing, Reply, StateQuery, TopicKey,
};

/// Offsets that one question gets: others have their turn in between.
pub(in crate::runtime) const OFFSETS_PER_QUERY: usize = 4_096;
/// Groups that one question gets: the metadata of their members are read for it.
pub(in crate::runtime) const GROUPS_PER_QUERY: usize = 256;
/// Ids with fewer epochs left than this are told of.
const FEW_EPOCHS: i16 = 1_000;

impl Coordinator {
    pub(super) fn ask_group(&mut self, to: ReplyTo, command: &Command, now: Now, effects: &mut Effects) {
        let answers = match command {
            Command::Join(id, join) => self.state.join(id, join, (to, &self.settings.groups), now),
            Command::Sync(id, sync) => self.state.sync(id, sync, to, now),
            Command::Heartbeat(id, claim) => self.state.heartbeat(id, claim, to, now),
            Command::Leave(id, leaving) => self.state.leave(id, leaving, to, now),
            Command::CommitOffsets(commit) => {
                let CommitOffsets { group, claim, offsets, retention_ms } = commit;
                let done = self.state.commit_offsets(group, claim, offsets, *retention_ms, now);
                effects.reply_result(to, done);
                return;
            }
            Command::FetchOffsets { group, parts, require_stable } => {
                let offsets = self.fetch_offsets(group, parts.as_deref(), *require_stable);
                effects.reply(to, Reply::Offsets(offsets));
                return;
            }
            Command::InitProducer { .. }
            | Command::Add { .. }
            | Command::Verify { .. }
            | Command::Reconnected { .. }
            | Command::StageOffsets(_)
            | Command::EndTxn { .. }
            | Command::WriteMarkers { .. }
            | Command::AbortTxn { .. }
            | Command::Fault(_)
            | Command::Query(_)
            | Command::DeleteGroups(_)
            | Command::DeleteOffsets(..)
            | Command::ResetOffsets(..)
            | Command::CreateTopics(_)
            | Command::DeleteTopics(_)
            | Command::GrowTopics { .. }
            | Command::ChangeAccess(..)
            | Command::ChangeConfigs { .. } => return,
        };
        effects.reply_group(answers);
    }

    fn fetch_offsets(
        &self,
        group: &GroupId,
        parts: Option<&[PartitionId]>,
        require_stable: bool,
    ) -> Vec<(PartitionId, crate::engine::coordinator::offsets::OffsetLookup)> {
        let all;
        let parts = match parts {
            Some(parts) => parts,
            None => {
                all = self.state.parts_with_offsets(group);
                &all
            }
        };
        let seen = |part: &PartitionId| (*part, self.state.visible_offset(&(group.clone(), *part), require_stable));
        parts.iter().map(seen).collect()
    }

    /// What tools, operators and metrics are shown.
    pub(super) fn query(&self, show: &StateQuery, now: Now) -> Reply {
        match show {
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
            StateQuery::Offsets(from) => {
                Reply::VisibleOffsets(self.state.visible_offsets(from.as_ref(), OFFSETS_PER_QUERY))
            }
            StateQuery::Reads(from) => Reply::Reads(self.state.group_topics(from.as_ref(), GROUPS_PER_QUERY)),
            StateQuery::Groups(ids) => self.describe_groups(ids),
            StateQuery::Progress(ids) => Reply::Progress(self.state.group_progress(ids, now)),
            StateQuery::AllGroups => self.list_groups(),
            StateQuery::Gauges => Reply::Gauges(Box::new(self.gauges(now))),
        }
    }

    /// DescribeTransactions, each id by itself.
    fn describe_txns(&self, ids: &[TransactionalId]) -> Reply {
        let one = |id: &TransactionalId| self.state.describe_txn(id).map_err(|refusal| (id.clone(), refusal));
        Reply::Txns(ids.iter().map(one).collect())
    }

    /// The coordinator in figures.
    fn gauges(&self, now: Now) -> CoordinatorGauges {
        let mut gauges = CoordinatorGauges::default();
        for (id, txn) in self.state.txns.iter() {
            gauges.ids = gauges.ids.saturating_add(1);
            if LAST_EPOCH.saturating_sub(txn.producer.epoch) < FEW_EPOCHS {
                gauges.exhausted_soon = gauges.exhausted_soon.saturating_add(1);
            }
            let shown = self.state.kafka_state(id, txn);
            let place = KafkaTxnState::ALL.iter().zip(gauges.txns.iter_mut()).find(|(state, _)| **state == shown);
            if let Some((_, place)) = place {
                *place = place.saturating_add(1);
            }
            if let Some(ongoing) = txn.ongoing() {
                let oldest = gauges.oldest_open_wall_ms.unwrap_or(i64::MAX).min(ongoing.started_wall_ms);
                gauges.oldest_open_wall_ms = Some(oldest);
                gauges.oldest_open_age_ms = gauges.oldest_open_age_ms.max(ongoing.age_ms(now));
            }
        }
        for (_, owed) in self.state.pending_decisions() {
            let open = owed.parts.values().filter(|part| part.state != MarkerState::Synced).count();
            gauges.markers_pending = gauges.markers_pending.saturating_add(count(open));
            if open > 0 {
                gauges.oldest_marker_ms = gauges.oldest_marker_ms.max(owed.age_ms(now));
            }
        }
        gauges.pending_offsets = count(self.state.pending_offsets());
        for (_, group) in self.state.groups.iter() {
            let place = STATE_NAMES.iter().zip(gauges.groups.iter_mut()).find(|(name, _)| **name == group.state_name());
            if let Some((_, place)) = place {
                *place = place.saturating_add(1);
            }
            gauges.members = gauges.members.saturating_add(count(group.member_count()));
        }
        gauges
    }

    /// CreateTopics: the request as a whole is judged, then each topic that passed is made.
    pub(super) fn create_topics(&mut self, to: ReplyTo, specs: &[(CreateTopic, TopicId)], effects: &mut Effects) {
        let specs_only: Vec<CreateTopic> = specs.iter().map(|(spec, _)| spec.clone()).collect();
        let planned = self.state.catalog().plan_create(&specs_only, |_| Ok(()), &self.settings.topics);
        let mut created = Vec::new();
        let mut results = Vec::with_capacity(planned.len());
        for (name, plan) in planned {
            results.push(self.create(specs, &name, plan, &mut created));
        }
        if !created.is_empty() {
            effects.after_commit.push(AfterCommit::Catalog(CatalogChange { created, ..CatalogChange::default() }));
        }
        effects.after_commit.push(AfterCommit::Reply(to, Reply::Created(results)));
    }

    /// DeleteTopics, each key by itself.
    pub(super) fn delete_topics(&mut self, to: ReplyTo, keys: &[TopicKey], effects: &mut Effects) {
        let mut deleted = Vec::new();
        let results = keys.iter().map(|key| self.delete(key, &mut deleted)).collect();
        if !deleted.is_empty() {
            effects.after_commit.push(AfterCommit::Catalog(CatalogChange { deleted, ..CatalogChange::default() }));
        }
        effects.after_commit.push(AfterCommit::Reply(to, Reply::Deleted(results)));
    }

    fn create(
        &mut self,
        specs: &[(CreateTopic, TopicId)],
        name: &str,
        plan: Result<crate::engine::catalog::TopicPlan, CatalogError>,
        created: &mut Vec<(PartitionId, crate::engine::coordinator::rows::PartitionRow)>,
    ) -> CreateResult {
        let result = plan.map_err(|refused| (refused.refusal, refused.message)).and_then(|planned| {
            let (spec, id) = specs.iter().find(|(spec, _)| spec.name == name).ok_or_else(unnamed)?;
            let partitions = planned.partitions;
            if !spec.validate_only {
                created.extend(self.state.create_topic(*id, name, planned));
            }
            Ok(CreatedTopic { name: TopicName::from(name), id: *id, partitions })
        });
        (name.to_owned(), result)
    }

    fn delete(&mut self, key: &TopicKey, deleted: &mut Vec<PartitionId>) -> Result<(TopicId, TopicName), Refusal> {
        let topic = match key {
            TopicKey::Name(name) => self.state.deletable(name.as_str())?,
            TopicKey::Id(id) => self.state.deletable_by_id(*id)?,
        };
        let topic: &Topic = &topic;
        self.state.delete_topic(topic);
        deleted.extend(topic.parts.iter().copied());
        Ok((topic.id, topic.name.clone()))
    }

    /// The catalog as stored, to everyone; after the flush, so that nobody sees a topic that a power cut takes back.
    pub(super) fn catalog_update(&self, change: CatalogChange) -> Outgoing {
        let CatalogChange { created, deleted, changed } = change;
        let catalog = std::sync::Arc::clone(self.state.stored_catalog());
        Outgoing::Catalog(CatalogUpdate { catalog, created, deleted, changed })
    }
}

fn unnamed() -> (Refusal, String) {
    (Refusal::InvalidRequest, "The topic is not in the request.".to_owned())
}

fn count(n: usize) -> u64 {
    u64::try_from(n).unwrap_or(u64::MAX)
}

impl Effects {
    pub(super) fn reply_group(&mut self, GroupEffects { replies: answers, departures }: GroupEffects) {
        let outgoing = |(to, answer)| Outgoing::Reply(to, Reply::Group(Box::new(answer)));
        self.held.extend(answers.into_iter().map(outgoing));
        let said = |(group, departure)| AfterCommit::Emit(Event::MemberLost { group, departure });
        self.after_commit.extend(departures.into_iter().map(said));
    }
}
