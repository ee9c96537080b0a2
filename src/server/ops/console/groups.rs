//! Consumer groups: their lag, and the reason for it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{Answer, ApiError, Console};
use crate::engine::access::{Operation, ResourceType};
use crate::engine::catalog::Catalog;
use crate::engine::coordinator::groups::AssignmentMode;
use crate::engine::coordinator::progress::GroupProgress;
use crate::engine::{GroupId, Offset, PartitionId};
use crate::http::console::requests::Listing;
use crate::http::v1::{Holder, Page};
use crate::http::{Admin, Caller};
use crate::runtime::log_ends::LogEnds;
use crate::server::ops::lags::behind;
use crate::server::ops::transactions::is_visible;

/// Groups that the coordinator describes in one turn.
const GROUPS_AT_ONCE: usize = 64;
/// Within this many offsets of the last stable offset, lag is counted in records.
const COUNTED_LAG: u16 = 1_000;
/// How long a request reads batch headers. After that, lag is given in offsets only.
const READING: Duration = Duration::from_millis(500);
/// A group is slow if the next record that it could read is older.
const SLOW_MS: i64 = 60_000;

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

/// A figure that is not known is `None`.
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

type Lags = BTreeMap<PartitionId, (Option<LogEnds>, Lag)>;

#[derive(Serialize)]
struct GroupShown<Members> {
    group_id: String,
    state: &'static str,
    protocol: String,
    assignor: String,
    generation: i32,
    diagnosis: Diagnosis,
    members: Members,
    topics: BTreeSet<String>,
    #[serde(flatten)]
    lag: Lag,
}

#[derive(Serialize)]
struct GroupDetail<'a> {
    #[serde(flatten)]
    group: GroupShown<Vec<Value>>,
    offsets: Vec<OffsetShown<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    denied: Vec<&'static str>,
}

#[derive(Serialize)]
struct OffsetShown<'a> {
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
    pub(super) async fn list_groups(self: &Arc<Self>, Listing { prefix, limit }: &Listing, caller: &Caller) -> Answer {
        let mut ids: Vec<GroupId> = self.broker.list_groups().await?.into_iter().map(|(id, _)| id).collect();
        ids.retain(|id| id.as_str().starts_with(prefix) && caller.sees_group(id.as_str()));
        ids.sort_unstable();
        let (total, mut items) = (ids.len(), Vec::new());
        ids.truncate(*limit);
        let deadline = Instant::now() + READING;
        for some in ids.chunks(GROUPS_AT_ONCE) {
            let (mut groups, catalog) = (self.broker.group_progress(some.to_vec()).await?, self.broker.catalog());
            groups.iter_mut().for_each(|group| redact(group, caller, &catalog));
            let (ends, caller) = (self.ends_for(&groups, &catalog).await, caller.clone());
            let shown = self.blocking(move |own| {
                let shown = |group: &GroupProgress| {
                    summary(
                        group,
                        &own.lags(group, &ends, deadline, &caller),
                        &catalog,
                        group.description.members.len(),
                    )
                };
                groups.iter().map(shown).collect::<Vec<_>>()
            });
            items.extend(shown.await?);
        }
        self.reply(Page { total, items })
    }

    pub(super) async fn group(&self, id: &str) -> Result<GroupProgress, ApiError> {
        let found = self.broker.group_progress(vec![id.into()]).await?.pop();
        found.ok_or_else(|| ApiError::unknown(format!("There is no group {id}.")))
    }

    pub(super) async fn show_group(self: &Arc<Self>, id: &str, caller: &Caller) -> Answer {
        let (mut group, catalog) = (self.group(id).await?, self.broker.catalog());
        redact(&mut group, caller, &catalog);
        let ends = self.ends_for(std::slice::from_ref(&group), &catalog).await;
        let (blocked, reader) = (self.ops.blocked(caller.clone()).await?.items, caller.clone());
        let (lags, group) =
            self.blocking(move |own| (own.lags(&group, &ends, Instant::now() + READING, &reader), group)).await?;
        let holders: BTreeMap<_, _> =
            blocked.iter().map(|own| ((&*own.location.topic, own.location.partition), &own.holder)).collect();
        let (mut members, mut owners) = (Vec::new(), BTreeMap::new());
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
            Some(OffsetShown {
                topic: topic.name.as_str(),
                partition,
                committed_offset: committed.map(|own| own.offset),
                committed_unix_ms: committed.map(|own| own.at_wall_ms),
                log_start: ends.map(|own| own.log_start),
                last_stable_offset: ends.map(|own| own.last_stable),
                high_watermark: ends.map(|own| own.high_watermark),
                lag: *lag,
                owner: owners.get(part).copied(),
                pending_txn: group.pending.get(part).map(|id| id.as_str()),
                holder: holders.get(&(topic.name.as_str(), partition)).and_then(|holder| holder.as_ref()),
            })
        });
        let mut offsets: Vec<_> = offsets.collect();
        offsets.sort_unstable_by_key(|own| (own.topic, own.partition));
        self.reply(GroupDetail {
            group: summary(&group, &lags, &catalog, members),
            offsets,
            denied: caller.denied(ResourceType::Group, id),
        })
    }

    async fn ends_for(&self, groups: &[GroupProgress], catalog: &Catalog) -> BTreeMap<PartitionId, LogEnds> {
        let parts: BTreeSet<PartitionId> = groups.iter().flat_map(|group| parts_read(group, catalog)).collect();
        self.ops.ends_of(parts.into_iter().collect()).await
    }

    /// It blocks.
    fn lags(
        &self,
        group: &GroupProgress,
        ends: &BTreeMap<PartitionId, LogEnds>,
        deadline: Instant,
        caller: &Caller,
    ) -> Lags {
        let catalog = self.broker.catalog();
        let reads = |part| {
            catalog
                .part(part)
                .is_some_and(|(own, _)| caller.may(Operation::Read, ResourceType::Topic, own.name.as_str()))
        };
        let lag = |part: PartitionId| {
            let Some(ends) = ends.get(&part) else { return (None, Lag::default()) };
            let from = group.offsets.get(&part).map_or(0, |own| own.offset).max(ends.log_start);
            let offsets = behind(ends, from);
            let lag = Lag {
                lag_stable: Some(offsets.to_stable),
                lag_high_watermark: Some(offsets.to_watermark),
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

    /// Adds what the headers of the unread batches say. `None` while the partition cannot be read.
    fn with_records(&self, lag: Lag, part: PartitionId, unread: std::ops::Range<Offset>) -> Option<Lag> {
        let Some(log) = self.broker.readable_now(part) else {
            self.ops.open_soon([part]);
            return None;
        };
        let (log, is_near) = (log.ok()?, unread.end - unread.start <= COUNTED_LAG.into());
        // Further back only the age of the next record is wanted, which may lie behind a few markers.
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
}

/// Removes what the caller may not describe (T-914), before any sum or diagnosis is made of it.
fn redact(group: &mut GroupProgress, caller: &Caller, catalog: &Catalog) {
    let sees = |part: &PartitionId| is_visible(&caller.permissions, catalog, *part);
    group.offsets.retain(|part, _| sees(part));
    group.pending.retain(|part, id| sees(part) && caller.sees_transaction(id.as_str()));
    group.reads.topics.retain(|topic| caller.sees_topic(topic.as_str()));
}

/// As in the metrics: members that share a topic read all its partitions, and other consumers those they commit for.
fn parts_read(group: &GroupProgress, catalog: &Catalog) -> BTreeSet<PartitionId> {
    let mut parts: BTreeSet<PartitionId> = group.offsets.keys().chain(group.pending.keys()).copied().collect();
    if group.reads.assigned == AssignmentMode::ByGroup {
        let committed = parts.iter().filter_map(|part| Some(&catalog.part(*part)?.0.name));
        let topics: BTreeSet<_> = committed.chain(&group.reads.topics).collect();
        parts.extend(topics.into_iter().filter_map(|name| catalog.topic(name.as_str())).flat_map(|own| &own.parts));
    }
    parts
}

fn summary<Members>(group: &GroupProgress, lags: &Lags, catalog: &Catalog, members: Members) -> GroupShown<Members> {
    let sum = |of: fn(&Lag) -> Option<u64>| lags.values().map(|(_, lag)| of(lag)).sum();
    GroupShown {
        group_id: group.id.to_string(),
        state: group.description.state,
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
        let is_beyond = group.offsets.get(part).map(|own| own.offset) > ends.map(|ends| ends.last_stable);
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
