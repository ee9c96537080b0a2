//! Describes consumer groups, diagnoses their lag, and resets their offsets.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::parameters::Listing;
use super::routes::{Audit, ChangeRoute, FILTERED, ReadRoute, change, get, on, read};
use super::{ApiError, ApiResult, Console};
use crate::engine::access::{Operation, ResourceType};
use crate::engine::catalog::Catalog;
use crate::engine::coordinator::groups::AssignmentMode;
use crate::engine::coordinator::offsets::{GroupProgress, OffsetReset};
use crate::engine::{GroupId, Offset, PartitionId, Refusal, SortedMap, SortedSet, sort_by, sort_by_key};
use crate::http::Caller;
use crate::http::admin::lags::behind;
use crate::http::admin::transactions::is_visible;
use crate::http::v1::{Holder, Page};
use crate::runtime::log_ends::LogEnds;
use crate::runtime::readable::whole_bounds;

/// Groups that the coordinator describes in one turn.
const GROUPS_AT_ONCE: usize = 64;
/// Within this many offsets of the last stable offset, lag is counted in records.
const COUNTED_LAG: u16 = 1_000;
/// How long a request reads batch headers. After that, lag is given in offsets only.
const READ_BUDGET: Duration = Duration::from_millis(500);
/// A group is slow if its next readable record is older than this.
const SLOW_MS: i64 = 60_000;

pub(super) const READS: &[ReadRoute] = &[
    get("/v1/groups", |console, caller, _, given| read(FILTERED, console.list_groups(given.listing()?, caller))),
    get("/v1/groups/{id}", |console, caller, [id, ..], _| {
        read(caller.needs(Operation::Describe, ResourceType::Group, id), console.get_group(id, caller))
    }),
];

pub(super) const CHANGES: &[ChangeRoute] = &[on("POST", "/v1/groups/{id}/reset", |console, caller, [id, ..], sent| {
    let reset: Reset = sent.json()?;
    let targets: Vec<String> = reset.items.iter().map(ResetItem::target).collect();
    let audit = Audit::new("reset offsets", id).details(&targets.join(", "));
    let topics = reset.items.iter().try_for_each(|item| caller.needs_on_topic(Operation::Read, &item.topic));
    let allowed = caller.needs(Operation::Read, ResourceType::Group, id).and(topics);
    // A dry run changes nothing.
    change(if reset.dry_run { audit.only_if_denied() } else { audit }, allowed, console.reset(id, reset))
})];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Reset {
    dry_run: bool,
    items: Vec<ResetItem>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ResetItem {
    topic: String,
    partition: i32,
    offset: Option<Offset>,
    time_unix_ms: Option<i64>,
    /// The offset that the group must currently have. If absent, any offset is replaced. If `null`, the group must have
    /// none.
    #[serde(default, deserialize_with = "present")]
    expected: Option<Option<Offset>>,
}

fn present<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Option<Offset>>, D::Error> {
    Option::deserialize(from).map(Some)
}

impl ResetItem {
    fn target(&self) -> String {
        match self.offset {
            Some(offset) => format!("{}-{} to {offset}", self.topic, self.partition),
            None => format!("{}-{} to time {}", self.topic, self.partition, self.time_unix_ms.unwrap_or_default()),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Diagnosis {
    Stopped,
    Rebalancing,
    Held,
    Slow,
    Idle,
    Well,
}

/// Unknown values are `None`.
#[derive(Clone, Copy, Default, Serialize)]
struct Lag {
    lag_stable: Option<u64>,
    lag_high_watermark: Option<u64>,
    /// `lag_stable` without markers and aborted records.
    left_records: Option<u64>,
    #[serde(skip)]
    next_age_ms: Option<i64>,
}

impl Lag {
    fn readable(&self) -> Option<u64> {
        self.left_records.or(self.lag_stable)
    }
}

type Lags = SortedMap<PartitionId, (Option<LogEnds>, Lag)>;

#[derive(Serialize)]
struct GroupJson<Members> {
    group_id: String,
    state: &'static str,
    /// The members' `group.protocol`: classic or consumer.
    group_type: &'static str,
    protocol: String,
    assignor: String,
    generation: i32,
    diagnosis: Diagnosis,
    members: Members,
    topics: SortedSet<String>,
    #[serde(flatten)]
    lag: Lag,
}

#[derive(Serialize)]
struct GroupDetail<'a> {
    #[serde(flatten)]
    group: GroupJson<Vec<Value>>,
    offsets: Vec<OffsetJson<'a>>,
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
    lag: Lag,
    owner: Option<&'a str>,
    pending_txn: Option<&'a str>,
    holder: Option<&'a Holder>,
}

impl Console {
    async fn list_groups(self: &Arc<Self>, Listing { prefix, limit }: Listing, caller: &Caller) -> ApiResult {
        let mut ids: Vec<GroupId> = self.broker.list_groups().await?.into_iter().map(|(id, _)| id).collect();
        ids.retain(|id| id.as_str().starts_with(&prefix) && caller.sees_group(id.as_str()));
        sort_by(&mut ids, Ord::cmp);
        let (total, mut items) = (ids.len(), Vec::new());
        ids.truncate(limit);
        let deadline = Instant::now() + READ_BUDGET;
        for chunk in ids.chunks(GROUPS_AT_ONCE) {
            let (mut groups, catalog) = (self.broker.group_progress(chunk.to_vec()).await?, self.broker.catalog());
            groups.iter_mut().for_each(|group| redact(group, caller, &catalog));
            let (ends, caller) = (self.ends_for(&groups, &catalog).await, caller.clone());
            let summaries = self.blocking(move |console| {
                let summarize = |group: &GroupProgress| {
                    summary(
                        group,
                        &console.lags(group, &ends, deadline, &caller),
                        &catalog,
                        group.description.members.len(),
                    )
                };
                groups.iter().map(summarize).collect::<Vec<_>>()
            });
            items.extend(summaries.await?);
        }
        self.reply(Page { total, items })
    }

    async fn group(&self, id: &str) -> Result<GroupProgress, ApiError> {
        let found = self.broker.group_progress(vec![id.into()]).await?.pop();
        found.ok_or_else(|| ApiError::unknown(format!("There is no group {id}.")))
    }

    async fn get_group(self: &Arc<Self>, id: &str, caller: &Caller) -> ApiResult {
        let (mut group, catalog) = (self.group(id).await?, self.broker.catalog());
        redact(&mut group, caller, &catalog);
        let ends = self.ends_for(std::slice::from_ref(&group), &catalog).await;
        let (blocked, reader) = (self.ops.blocked(caller).await?.items, caller.clone());
        let (lags, group) = self
            .blocking(move |console| (console.lags(&group, &ends, Instant::now() + READ_BUDGET, &reader), group))
            .await?;
        let holders: SortedMap<_, _> =
            blocked.iter().map(|entry| ((&*entry.location.topic, entry.location.partition), &entry.holder)).collect();
        let (mut members, mut owners) = (Vec::new(), SortedMap::new());
        for member in &group.description.members {
            let mut assigned =
                member.assigned().filter(|_| group.reads.assigned == AssignmentMode::ByGroup).unwrap_or_default();
            assigned.retain(|(topic, _)| caller.sees_topic(topic));
            for (topic, indexes) in &assigned {
                let parts = indexes.iter().filter_map(|index| catalog.part_id(topic, *index));
                owners.extend(parts.map(|part| (part, member.client_id.as_str())));
            }
            members.push(json!({
                "member_id": member.member.as_str(),
                "client_id": member.client_id,
                "address": member.client_host.trim_start_matches('/'),
                "instance_id": member.instance.as_ref().map(|id| id.as_str()),
                "partitions": assigned,
            }));
        }
        let offsets = lags.iter().filter_map(|(part, (ends, lag))| {
            let ((topic, partition), committed) = (catalog.part(*part)?, group.offsets.get(part));
            Some(OffsetJson {
                topic: topic.name.as_str(),
                partition,
                committed_offset: committed.map(|commit| commit.offset),
                committed_unix_ms: committed.map(|commit| commit.at_wall_ms),
                log_start: ends.map(|ends| ends.log_start),
                last_stable_offset: ends.map(|ends| ends.last_stable),
                high_watermark: ends.map(|ends| ends.high_watermark),
                lag: *lag,
                owner: owners.get(part).copied(),
                pending_txn: group.pending.get(part).map(|id| id.as_str()),
                holder: holders.get(&(topic.name.as_str(), partition)).and_then(|holder| holder.as_ref()),
            })
        });
        let mut offsets: Vec<_> = offsets.collect();
        sort_by_key(&mut offsets, |row| (row.topic, row.partition));
        self.reply(GroupDetail {
            group: summary(&group, &lags, &catalog, members),
            offsets,
            denied: caller.denied(ResourceType::Group, id),
        })
    }

    async fn ends_for(&self, groups: &[GroupProgress], catalog: &Catalog) -> SortedMap<PartitionId, LogEnds> {
        let parts: SortedSet<PartitionId> = groups.iter().flat_map(|group| parts_read(group, catalog)).collect();
        self.ops.ends_of(parts.into_iter().collect()).await
    }

    /// This function blocks on disk reads.
    fn lags(
        &self,
        group: &GroupProgress,
        ends: &SortedMap<PartitionId, LogEnds>,
        deadline: Instant,
        caller: &Caller,
    ) -> Lags {
        let catalog = self.broker.catalog();
        let reads = |part| {
            catalog
                .part(part)
                .is_some_and(|(topic, _)| caller.may(Operation::Read, ResourceType::Topic, topic.name.as_str()))
        };
        let lag = |part: PartitionId| {
            let Some(ends) = ends.get(&part) else { return (None, Lag::default()) };
            let from = group.offsets.get(&part).map_or(0, |commit| commit.offset).max(ends.log_start);
            let offsets = behind(ends, from);
            let lag = Lag {
                lag_stable: Some(offsets.to_stable),
                lag_high_watermark: Some(offsets.to_high_watermark),
                ..Lag::default()
            };
            let counted = match offsets.to_stable {
                0 => Some(Lag { left_records: Some(0), ..lag }),
                _ if Instant::now() >= deadline || !reads(part) => None,
                _ => self.with_records(lag, part, from..ends.last_stable),
            };
            (Some(*ends), counted.unwrap_or(lag))
        };
        parts_read(group, &catalog).into_iter().map(|part| (part, lag(part))).collect()
    }

    /// Adds the record count and age from the unread batches' headers. Returns `None` while the partition is
    /// unreadable.
    fn with_records(&self, lag: Lag, part: PartitionId, unread: std::ops::Range<Offset>) -> Option<Lag> {
        let Some(log) = self.broker.readable_now(part) else {
            self.ops.open_soon([part]);
            return None;
        };
        let (log, is_near) = (log.ok()?, unread.end - unread.start <= COUNTED_LAG.into());
        // For a large lag only the age of the next record is needed, and a few markers may precede that record.
        let mut heads = self.broker.batch_heads(&log, &unread, if is_near { COUNTED_LAG.into() } else { 32 }).ok()?;
        let last = heads.last()?.header;
        let aborted = self.broker.aborted_in(&log, &(unread.start..last.next_offset())).ok()?;
        heads.retain(|head| !head.header.is_control() && !head.is_among(&aborted));
        let next = heads.first().map(|head| head.header).or((!is_near).then_some(last));
        Some(Lag {
            left_records: is_near.then(|| heads.iter().map(|head| head.records_in(&unread).unsigned_abs()).sum()),
            next_age_ms: next.filter(|next| next.max_timestamp >= 0).map(|next| self.now_ms() - next.max_timestamp),
            ..lag
        })
    }

    async fn reset(&self, id: &str, Reset { dry_run, items }: Reset) -> ApiResult {
        let group = self.group(id).await?;
        if group.reads.has_members {
            return Err(Refusal::NonEmptyGroup.into());
        }
        let (mut resets, mut moved) = (SortedMap::new(), Vec::new());
        for ResetItem { topic, partition, offset, time_unix_ms, expected } in items {
            let part = self.part(&topic, partition)?;
            let before = group.offsets.get(&part).map(|commit| commit.offset);
            if expected.is_some_and(|expected| expected != before) {
                return Err(Refusal::UnstableOffsetCommit.into());
            }
            let log = self.broker.readable(part).await?;
            let bounds = whole_bounds(&log.published)?;
            let offset = match (offset, time_unix_ms) {
                (Some(offset), None) => offset.min(bounds.high_watermark).max(bounds.log_start),
                (None, Some(unix_ms)) => self.offset_at(&log, unix_ms).await?,
                _ => return Err(ApiError::invalid("Each item needs either offset or time_unix_ms.")),
            };
            if resets.insert(part, OffsetReset { part, before, offset }).is_some() {
                return Err(ApiError::invalid(format!("{topic}-{partition} is named twice.")));
            }
            moved.push(json!({ "topic": topic, "partition": partition, "offset": offset, "before": before }));
        }
        if !dry_run {
            // The coordinator checks members and offsets once more, in the step that stores the new ones.
            self.broker.reset_offsets(group.id, resets.into_values().collect()).await?;
        }
        self.reply(json!({ "dry_run": dry_run, "moved": moved }))
    }
}

/// Removes the entries that the caller may not describe (T-914). This must precede any sum or diagnosis.
fn redact(group: &mut GroupProgress, caller: &Caller, catalog: &Catalog) {
    let sees = |part: &PartitionId| is_visible(&caller.permissions, catalog, *part);
    group.offsets.retain(|part, _| sees(part));
    group.pending.retain(|part, id| sees(part) && caller.sees_transaction(id.as_str()));
    group.reads.topics.retain(|topic| caller.sees_topic(topic.as_str()));
}

/// As in the metrics, subscribers read all partitions of a topic, and other consumers those that they commit offsets
/// for.
fn parts_read(group: &GroupProgress, catalog: &Catalog) -> SortedSet<PartitionId> {
    let mut parts: SortedSet<PartitionId> = group.offsets.keys().chain(group.pending.keys()).copied().collect();
    if group.reads.assigned == AssignmentMode::ByGroup {
        let committed = parts.iter().filter_map(|part| Some(&catalog.part(*part)?.0.name));
        let topics: SortedSet<_> = committed.chain(&group.reads.topics).collect();
        parts.extend(topics.into_iter().filter_map(|name| catalog.topic(name.as_str())).flat_map(|topic| &topic.parts));
    }
    parts
}

fn summary<Members>(group: &GroupProgress, lags: &Lags, catalog: &Catalog, members: Members) -> GroupJson<Members> {
    let sum = |of: fn(&Lag) -> Option<u64>| lags.values().map(|(_, lag)| of(lag)).sum();
    GroupJson {
        group_id: group.id.to_string(),
        state: group.description.state,
        group_type: group.group_type.name(),
        protocol: group.description.protocol_type.clone(),
        assignor: group.description.protocol.clone(),
        generation: group.generation,
        diagnosis: diagnose(group, lags),
        members,
        topics: lags.keys().filter_map(|part| Some(catalog.part(*part)?.0.name.to_string())).collect(),
        lag: Lag {
            lag_stable: sum(|lag| lag.lag_stable),
            lag_high_watermark: sum(|lag| lag.lag_high_watermark),
            left_records: sum(|lag| lag.left_records),
            next_age_ms: None,
        },
    }
}

fn diagnose(group: &GroupProgress, lags: &Lags) -> Diagnosis {
    let any = |applies: fn(&Lag) -> bool| lags.values().any(|(_, lag)| applies(lag));
    // A group that has committed beyond the last stable offset reads uncommitted, and waits for no transaction.
    let waits = |(part, (ends, lag)): (&PartitionId, &(Option<LogEnds>, Lag))| {
        let is_beyond = group.offsets.get(part).map(|commit| commit.offset) > ends.map(|ends| ends.last_stable);
        !is_beyond && lag.readable() == Some(0) && lag.lag_high_watermark > lag.lag_stable
    };
    if !group.reads.has_members && any(|lag| lag.readable() > Some(0)) {
        Diagnosis::Stopped
    } else if group.keeps_rebalancing {
        Diagnosis::Rebalancing
    } else if lags.iter().any(waits) {
        Diagnosis::Held
    } else if any(|lag| lag.next_age_ms > Some(SLOW_MS)) {
        Diagnosis::Slow
    } else if group.reads.has_members {
        Diagnosis::Well
    } else {
        Diagnosis::Idle
    }
}
