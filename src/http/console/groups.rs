//! Describes groups of all types with their lag.

use std::sync::Arc;

use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::Instant;

use oncelog_admin_api::{BlockingTxn, ListPage};
use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::catalog::{Catalog, ConfigSource, ConfigValue};
use oncelog_engine::coordinator::diagnosis::{
    Diagnosis, DiagnosisCause, PartitionLag, PartitionLags, PendingTxn, lag_age_ms,
};
use oncelog_engine::coordinator::groups::AssignmentMode;
use oncelog_engine::coordinator::offsets::GroupProgress;
use oncelog_engine::group::GroupType;
use oncelog_engine::{GroupId, Offset, PartitionId, SortedMap, SortedSet};
use oncelog_runtime::broker::group_lags::READ_BUDGET;
use oncelog_runtime::broker::log_ends::LogEnds;
use oncelog_runtime::messages::ShareDetails;

use super::share_groups::{Queue, QueueJson};
use super::streams_groups::{self, StreamsJson};
use super::{ApiError, ApiResult, Console};
use crate::Caller;
use crate::parameters::Listing;
use crate::routes::{CONSOLE, FILTERED, HttpRoute, read};

/// Groups that the coordinator describes in one turn.
const GROUPS_AT_ONCE: usize = 64;

pub(super) const ROUTES: &[HttpRoute] = &[
    CONSOLE
        .get("/v1/groups", |console, caller, _, given| read(FILTERED, console.list_groups(given.listing()?, caller))),
    CONSOLE.get("/v1/groups/{id}", |console, caller, [id, ..], _| {
        read(caller.needs(Operation::Describe, ResourceType::Group, id), console.get_group(id, caller))
    }),
    CONSOLE.get("/v1/groups/{id}/settings", |console, caller, [id, ..], _| {
        read(caller.needs(Operation::DescribeConfigs, ResourceType::Group, id), console.get_group_settings(id))
    }),
];

#[derive(Serialize)]
struct GroupJson<Members> {
    group_id: String,
    state: &'static str,
    /// `share`, or the members' `group.protocol`: `classic`, `consumer` or `streams`.
    group_type: &'static str,
    protocol: String,
    assignor: String,
    generation: i32,
    diagnosis: Diagnosis,
    members: Members,
    topics: SortedSet<String>,
    #[serde(flatten)]
    lag: PartitionLag,
    lag_age_ms: Option<i64>,
}

#[derive(Serialize)]
struct GroupDetail<'a> {
    #[serde(flatten)]
    group: GroupJson<Vec<Value>>,
    offsets: Vec<OffsetJson<'a>>,
    held_by: Vec<PendingTxn>,
    causes: Vec<DiagnosisCause>,
    overtaken: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    share: Option<QueueJson>,
    #[serde(skip_serializing_if = "Option::is_none")]
    streams: Option<StreamsJson<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    denied: Vec<&'static str>,
}

#[derive(Serialize)]
struct OffsetJson<'a> {
    topic: &'a str,
    partition: i32,
    committed_offset: Option<Offset>,
    committed_unix_ms: Option<i64>,
    log_start: Option<Offset>,
    last_stable_offset: Option<Offset>,
    high_watermark: Option<Offset>,
    #[serde(flatten)]
    lag: PartitionLag,
    lag_age_ms: Option<i64>,
    owner: Option<&'a str>,
    pending_txn: Option<&'a str>,
    holder: Option<&'a BlockingTxn>,
    #[serde(flatten)]
    queue: Option<Queue>,
}

impl Console {
    async fn list_groups(self: &Arc<Self>, Listing { prefix, limit }: Listing, caller: &Caller) -> ApiResult {
        let mut ids: Vec<GroupId> = self.broker.list_groups().await?.into_iter().map(|(id, _)| id).collect();
        ids.retain(|id| id.as_str().starts_with(&prefix) && caller.sees_group(id.as_str()));
        ids.sort();
        let total = ids.len();
        let mut items = Vec::new();
        ids.truncate(limit);
        let deadline = Instant::now() + READ_BUDGET;
        for chunk in ids.chunks(GROUPS_AT_ONCE) {
            let mut groups = self.broker.group_progress(chunk.to_vec()).await?;
            let catalog = self.broker.catalog();
            groups.iter_mut().for_each(|group| group.redact(&caller.permissions, &catalog));
            let ends = self.ends_for(&groups, &catalog).await;
            let mut dropping = SortedSet::new();
            for group in &groups {
                if self.broker.is_dropping(group, &caller.permissions, &self.ops.config).await? {
                    dropping.insert(group.id.clone());
                }
            }
            let caller = caller.clone();
            let summaries = self.blocking(move |console| {
                let summarize = |group: &GroupProgress| {
                    let lags = console.lags(group, &ends, deadline, &caller);
                    let dropping = dropping.contains(&group.id).then_some(Diagnosis::Dropping);
                    let diagnosis = dropping.unwrap_or_else(|| group.diagnose(&lags, &catalog).diagnosis);
                    summary(group, &lags, &catalog, group.description.members.len(), diagnosis)
                };
                groups.iter().map(summarize).collect::<Vec<_>>()
            });
            items.extend(summaries.await?);
        }
        self.reply(ListPage { total, items })
    }

    pub(super) async fn group(&self, id: &str) -> Result<GroupProgress, ApiError> {
        let found = self.broker.group_progress(vec![id.into()]).await?.pop();
        found.ok_or_else(|| ApiError::unknown(format!("There is no group {id}.")))
    }

    async fn get_group(self: &Arc<Self>, id: &str, caller: &Caller) -> ApiResult {
        let mut group = self.group(id).await?;
        let catalog = self.broker.catalog();
        group.redact(&caller.permissions, &catalog);
        let details =
            if group.group_type == GroupType::Share { Some(self.broker.share_details(id.into()).await?) } else { None };
        let ends = self.ends_for(std::slice::from_ref(&group), &catalog).await;
        let blocked = self.ops.blocked(caller).await?.items;
        let reader = caller.clone();
        let (lags, group, ends) = self
            .blocking(move |console| (console.lags(&group, &ends, Instant::now() + READ_BUDGET, &reader), group, ends))
            .await?;
        let holders: SortedMap<_, _> =
            blocked.iter().map(|entry| ((&*entry.location.topic, entry.location.partition), &entry.holder)).collect();
        let (members, owners) = members_of(&group, details.as_ref(), &catalog, caller);
        let windows: SortedMap<_, _> =
            details.iter().flat_map(|it| &it.windows).map(|(part, it)| (*part, it)).collect();
        let offsets = lags.iter().filter_map(|(part, lag)| {
            let ends = ends.get(part);
            let (topic, partition) = catalog.part(*part)?;
            let committed = group.offsets.get(part);
            Some(OffsetJson {
                topic: topic.name.as_str(),
                partition,
                committed_offset: committed.map(|commit| commit.offset),
                committed_unix_ms: committed.map(|commit| commit.at_wall_ms),
                log_start: ends.map(|ends| ends.log_start),
                last_stable_offset: ends.map(|ends| ends.last_stable),
                high_watermark: ends.map(|ends| ends.high_watermark),
                lag: *lag,
                lag_age_ms: lag.age_ms(),
                owner: owners.get(part).copied(),
                pending_txn: group.pending.get(part).and_then(|txn| txn.transactional_id.as_deref()),
                holder: holders.get(&(topic.name.as_str(), partition)).and_then(|holder| holder.as_ref()),
                queue: windows.get(part).map(|window| Queue::of(window, lag.lag_stable)),
            })
        });
        let mut offsets: Vec<_> = offsets.collect();
        offsets.sort_by_key(|row| (row.topic, row.partition));
        let is_dropping = details
            .as_ref()
            .is_some_and(|details| details.is_dropping(&catalog, &caller.permissions, &self.ops.config));
        let lag_of = |part| lags.get(&part).and_then(|lag| lag.lag_stable);
        let status = group.diagnose(&lags, &catalog);
        let diagnosis = if is_dropping { Diagnosis::Dropping } else { status.diagnosis };
        self.reply(GroupDetail {
            group: summary(&group, &lags, &catalog, members, diagnosis),
            offsets,
            held_by: status.held_by,
            causes: status.causes,
            overtaken: overtaking_of(&group, &catalog, caller),
            share: details.as_ref().map(|details| self.describe_queue(id, details, &catalog, caller)),
            streams: group.streams.as_ref().map(|own| streams_groups::describe(own, &lag_of, &catalog, caller)),
            denied: caller.denied(ResourceType::Group, id),
        })
    }

    /// A group may be configured before its first member joins, so it need not exist.
    async fn get_group_settings(&self, id: &str) -> ApiResult {
        let entries = self.broker.group_configs(id.into(), Vec::new()).await?.into_iter().filter_map(|entry| {
            let ConfigValue::Text(value) = entry.value else { return None };
            let source = if entry.source == ConfigSource::Group { "group" } else { "default" };
            Some(json!({ "name": entry.name, "value": value, "source": source, "description": entry.documentation }))
        });
        self.reply(json!({ "settings": entries.collect::<Value>() }))
    }

    async fn ends_for(&self, groups: &[GroupProgress], catalog: &Catalog) -> SortedMap<PartitionId, LogEnds> {
        let parts: SortedSet<PartitionId> = groups.iter().flat_map(|group| group.parts_read(catalog)).collect();
        self.ops.monitor.ends_of(parts.into_iter().collect()).await
    }

    /// This function blocks on disk reads.
    fn lags(
        &self,
        group: &GroupProgress,
        ends: &SortedMap<PartitionId, LogEnds>,
        deadline: Instant,
        caller: &Caller,
    ) -> PartitionLags {
        self.broker.group_lags(group, ends, deadline, &caller.permissions, &|part| self.ops.monitor.open_soon([part]))
    }
}

fn overtaking_of(group: &GroupProgress, catalog: &Catalog, caller: &Caller) -> Option<Value> {
    let last = group.overtaking.as_ref()?;
    let (topic, partition) = catalog.part(last.key.part).filter(|(topic, _)| caller.sees_topic(topic.name.as_str()))?;
    Some(json!({
        "topic": topic.name.as_str(),
        "partition": partition,
        "committed_offset": last.committed,
        "transactional_id": Some(last.id.as_str()).filter(|id| caller.sees_transaction(id)),
        "at_unix_ms": last.now.wall_ms,
    }))
}

/// Returns the members, and the client id that owns each partition. The members of a share group own none: each reads all
/// partitions of its topics.
fn members_of<'a>(
    group: &'a GroupProgress,
    share: Option<&ShareDetails>,
    catalog: &Catalog,
    caller: &Caller,
) -> (Vec<Value>, SortedMap<PartitionId, &'a str>) {
    let subscribed: SortedMap<_, _> =
        share.iter().flat_map(|it| it.group.members()).map(|it| (&it.id, &it.names)).collect();
    let mut members = Vec::new();
    let mut owners = SortedMap::new();
    for member in &group.description.members {
        let mut assigned =
            member.assigned().filter(|_| group.reads.assigned == AssignmentMode::ByGroup).unwrap_or_default();
        assigned.retain(|(topic, _)| caller.sees_topic(topic));
        for (topic, indexes) in &assigned {
            let parts = indexes.iter().filter_map(|index| catalog.part_id(topic, *index));
            owners.extend(parts.map(|part| (part, member.client_id.as_str())));
        }
        let shared =
            subscribed.get(&member.member).into_iter().flat_map(|names| names.iter()).map(|name| name.as_str());
        let shared = shared.filter(|name| catalog.topic(name).is_some() && caller.sees_topic(name));
        members.push(json!({
            "member_id": member.member.as_str(),
            "client_id": member.client_id,
            "address": member.client_host.trim_start_matches('/'),
            "instance_id": member.instance.as_ref().map(|id| id.as_str()),
            "partitions": assigned,
            "shared_topics": shared.collect::<Value>(),
        }));
    }
    (members, owners)
}

fn summary<Members>(
    group: &GroupProgress,
    lags: &PartitionLags,
    catalog: &Catalog,
    members: Members,
    diagnosis: Diagnosis,
) -> GroupJson<Members> {
    let sum = |of: fn(&PartitionLag) -> Option<u64>| lags.values().map(of).sum();
    GroupJson {
        group_id: group.id.to_string(),
        state: group.description.state,
        group_type: group.group_type.name(),
        protocol: group.description.protocol_type.clone(),
        assignor: group.description.protocol.clone(),
        generation: group.generation,
        diagnosis,
        members,
        topics: lags.keys().filter_map(|part| Some(catalog.part(*part)?.0.name.to_string())).collect(),
        lag: PartitionLag {
            lag_stable: sum(|lag| lag.lag_stable),
            lag_high_watermark: sum(|lag| lag.lag_high_watermark),
            left_records: sum(|lag| lag.left_records),
            ..PartitionLag::default()
        },
        lag_age_ms: lag_age_ms(lags),
    }
}
