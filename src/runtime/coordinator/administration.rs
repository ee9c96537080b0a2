//! Steps that administrators ask for: groups looked at and deleted, topics grown and set otherwise.

use std::sync::Arc;

use super::{AfterCommit, CatalogChange, Coordinator, Effects};
use crate::engine::catalog::{ChangeConfigs, GrowTopic};
use crate::engine::{GroupId, PartitionId, ReplyTo};
use crate::runtime::messages::Reply;

impl Coordinator {
    /// DescribeGroups, each id by itself.
    pub(super) fn describe_groups(&self, ids: &[GroupId]) -> Reply {
        let one = |id: &GroupId| (id.clone(), self.state.groups.get(id).map(|group| group.describe()));
        Reply::Groups(ids.iter().map(one).collect())
    }

    /// ListGroups.
    pub(super) fn list_groups(&self) -> Reply {
        Reply::GroupList(self.state.groups.iter().map(|(id, group)| (id.clone(), group.listing())).collect())
    }

    /// DeleteGroups, each id by itself.
    pub(super) fn delete_groups(&mut self, to: ReplyTo, ids: &[GroupId], effects: &mut Effects) {
        let deleted = ids.iter().map(|id| self.state.delete_group(id)).collect();
        effects.reply(to, Reply::Each(deleted));
    }

    /// OffsetDelete.
    pub(super) fn delete_offsets(&mut self, to: ReplyTo, id: &GroupId, parts: &[PartitionId], effects: &mut Effects) {
        let deleted = self.state.delete_offsets(id, parts);
        effects.reply(to, deleted.map_or_else(Reply::Refused, Reply::Each));
    }

    /// CreatePartitions: the request as a whole is judged, then each topic that passed grows.
    pub(super) fn grow_topics(&mut self, to: ReplyTo, specs: &[GrowTopic], validate_only: bool, effects: &mut Effects) {
        let planned = self.state.catalog().plan_grow(specs, &self.settings.topics);
        let mut created = Vec::new();
        let results = planned.into_iter().map(|(name, planned)| {
            let grown = planned.map(|added| {
                let topic = self.state.catalog().topic(&name).map(Arc::clone);
                if let Some(topic) = topic.filter(|_| !validate_only) {
                    created.extend(self.state.grow_topic(&topic, added));
                }
            });
            (name, grown)
        });
        let results = results.collect();
        if !created.is_empty() {
            effects.after_commit.push(AfterCommit::Catalog(CatalogChange { created, ..CatalogChange::default() }));
        }
        effects.after_commit.push(AfterCommit::Reply(to, Reply::Grown(results)));
    }

    /// AlterConfigs and IncrementalAlterConfigs: the request as a whole is judged, then each topic that passed is set.
    pub(super) fn change_configs(
        &mut self,
        to: ReplyTo,
        resources: &[ChangeConfigs],
        validate_only: bool,
        effects: &mut Effects,
    ) {
        let planned = self.state.catalog().plan_change(resources, &self.settings.topics);
        let mut changed = Vec::new();
        let results = planned.into_iter().map(|planned| {
            planned.map(|change| {
                if let Some((topic, settings)) = change.filter(|_| !validate_only)
                    && self.state.set_topic_settings(&topic, settings)
                {
                    changed.push(topic.id);
                }
            })
        });
        let results = results.collect();
        if !changed.is_empty() {
            effects.after_commit.push(AfterCommit::Catalog(CatalogChange { changed, ..CatalogChange::default() }));
        }
        effects.after_commit.push(AfterCommit::Reply(to, Reply::Changed(results)));
    }
}

/// What a turn changes in the catalog, as one change: its news is the catalog after all of them, and nobody may see a topic
/// there whose partitions are only told of later.
pub(super) fn changes(effects: &[Effects]) -> Option<CatalogChange> {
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
        created.retain(|(part, _)| !deleted.contains(part));
    }
    all
}
