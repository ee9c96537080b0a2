//! Describes topics: their contents, their consumer groups, and whether consumers are blocked.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use oncelog_admin_api::{ListPage, MAX_LIMIT};
use oncelog_engine::coordinator::OffsetKey;
use oncelog_runtime::owners::partition::published::{held_ms, holds_back};
use serde::Serialize;
use serde_json::json;
use tokio::time::Instant;

use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::catalog::{ConfigSource, ConfigValue, Topic};
use oncelog_engine::fetch::Isolation;
use oncelog_engine::log::epochs::topic_id_text;
use oncelog_engine::log::outline::RecordCount;
use oncelog_engine::{PartitionId, SortedMap, SortedSet, TopicName};
use oncelog_runtime::broker::log_ends::LogEnds;
use oncelog_runtime::events::compaction::CompactionPhase;
use oncelog_runtime::owners::partition::published::Availability;
use oncelog_runtime::reading::aborted_reads::AbortedReader;

use super::counts::SLICE;
use super::{ApiError, ApiResult, Console};
use crate::Caller;
use crate::parameters::Listing;
use crate::routes::{CONSOLE, FILTERED, HttpRoute, read};

pub(super) const ROUTES: &[HttpRoute] = &[
    CONSOLE
        .get("/v1/topics", |console, caller, _, given| read(FILTERED, console.list_topics(given.listing()?, caller))),
    CONSOLE.get("/v1/topics/{topic}", |console, caller, [topic, ..], _| {
        read(caller.needs_on_topic(Operation::Describe, topic), console.get_topic(topic, caller))
    }),
    CONSOLE.get("/v1/topics/{topic}/readers", |console, caller, [topic, ..], given| {
        read(caller.needs_on_topic(Operation::Describe, topic), console.list_readers(topic, given.partition()?, caller))
    }),
];

/// The settings that are listed for every topic, ahead of its other overrides.
const SETTINGS: [&str; 9] = [
    "retention.ms",
    "retention.bytes",
    "cleanup.policy",
    "segment.bytes",
    "max.message.bytes",
    "message.timestamp.type",
    "min.insync.replicas",
    "compression.type",
    "isolation.level",
];
const SIZES_TTL: Duration = Duration::from_secs(5);
/// The topic list counts a partition only if at most this many offsets remain. Larger ones are counted when a user
/// opens the topic.
const COUNTED_FOR_LIST: i64 = 100_000;
/// Unloaded partitions are opened for counting only if a request covers at most this many partitions.
const MAX_OPENED: usize = 256;
/// How many of the consumers that have read aborted records are named, and for how long.
const ABORTED_READERS: usize = 10;
const ABORTED_READERS_MS: i64 = 86_400_000;

#[derive(Clone)]
pub(super) struct Sizes {
    taken: Instant,
    /// Total and free bytes.
    pub(super) disk: Option<(u64, u64)>,
    pub(super) parts: Arc<SortedMap<PartitionId, u64>>,
}

#[derive(Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "the fields of a JSON object")]
struct TopicJson {
    name: String,
    id: String,
    internal: bool,
    partitions: usize,
    offsets: Option<i64>,
    records: Option<i64>,
    aborted_records: Option<i64>,
    markers: Option<i64>,
    size_bytes: Option<u64>,
    newest_unix_ms: Option<i64>,
    groups: usize,
    held: Option<BlockedTotals>,
    damaged: usize,
    /// Whether DeleteRecords would be accepted.
    may_purge: bool,
    /// `None` unless the topic is compacted.
    compaction: Option<CompactionJson>,
    settings: Vec<Setting>,
    /// The consumers that this broker has sent aborted records of late.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    aborted_readers: Vec<AbortedReaderJson>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    denied: Vec<&'static str>,
}

impl TopicJson {
    /// Offsets need Describe, counts need Read, and settings need DescribeConfigs. The size needs Read, or Describe on
    /// the cluster as for DescribeLogDirs. Only the latter shows who other clients are.
    fn redacted(mut self, caller: &Caller) -> Self {
        if !caller.may(Operation::Read, ResourceType::Topic, &self.name) {
            self.records = None;
            self.aborted_records = None;
            self.markers = None;
            self.aborted_readers.clear();
            self.size_bytes = self.size_bytes.filter(|_| caller.may_on_cluster(Operation::Describe));
            self.compaction = self.compaction.filter(|_| self.size_bytes.is_some());
        }
        if !caller.may_on_cluster(Operation::Describe) {
            for reader in &mut self.aborted_readers {
                (reader.client_id, reader.address) = (None, None);
            }
        }
        if !caller.may(Operation::DescribeConfigs, ResourceType::Topic, &self.name) {
            self.settings.clear();
        }
        Self { denied: caller.denied(ResourceType::Topic, &self.name), ..self }
    }
}

#[derive(Default, Serialize)]
struct BlockedTotals {
    partitions: usize,
    records: i64,
    held_ms: i64,
}

/// The sums over a topic's partitions, as the cleaner last saw them.
#[derive(Serialize)]
struct CompactionJson {
    /// That of the partition which needs attention most, or `unchecked`.
    state: &'static str,
    /// The partitions that are due, running or failed.
    partitions_left: usize,
    dirty_bytes: u64,
    read_bytes: u64,
    last_pass_unix_ms: Option<i64>,
    freed_bytes: u64,
}

#[derive(Serialize)]
struct AbortedReaderJson {
    client_id: Option<String>,
    address: Option<String>,
    records: u64,
    last_unix_ms: i64,
}

#[derive(Serialize)]
struct Setting {
    name: String,
    value: String,
    source: &'static str,
}

/// Data that is collected once for all topics of a request.
struct TopicStats {
    ends: SortedMap<PartitionId, LogEnds>,
    sizes: Sizes,
    groups: SortedMap<TopicName, usize>,
    max_counted: i64,
    /// The remaining time for counting.
    counting: Duration,
}

impl TopicStats {
    fn offsets_of(&self, topic: &Topic) -> Option<i64> {
        topic.parts.iter().map(|part| self.ends.get(part).map(LogEnds::offsets)).sum()
    }
}

impl Console {
    async fn list_topics(self: &Arc<Self>, Listing { prefix, limit }: Listing, caller: &Caller) -> ApiResult {
        let catalog = self.broker.catalog();
        let mut topics: Vec<_> =
            catalog.listed().filter(|topic| topic.name.as_str().starts_with(&prefix)).cloned().collect();
        topics.retain(|topic| caller.sees_topic(topic.name.as_str()));
        let total = topics.len();
        topics.truncate(limit);
        let items = self.describe_topics(topics, COUNTED_FOR_LIST, caller).await?;
        let is_due =
            |item: &&TopicJson| item.records.is_none() && item.offsets <= Some(COUNTED_FOR_LIST) && item.damaged == 0;
        let mut due =
            items.iter().filter(is_due).filter(|it| caller.may(Operation::Read, ResourceType::Topic, &it.name));
        if let Some(topic) = due.find_map(|item| catalog.topic(&item.name)) {
            self.count_in_background(Arc::clone(topic));
        }
        self.blocking(move |console| console.reply(ListPage { total, items })).await?
    }

    async fn get_topic(self: &Arc<Self>, name: &str, caller: &Caller) -> ApiResult {
        let topic = self.topic(name)?;
        let view = self.describe_topics(vec![Arc::clone(&topic)], i64::MAX, caller).await?.pop();
        if view.as_ref().is_some_and(|view| view.records.is_none())
            && caller.may(Operation::Read, ResourceType::Topic, name)
        {
            self.count_in_background(topic);
        }
        self.reply(view)
    }

    async fn list_readers(&self, topic: &str, partition: Option<i32>, caller: &Caller) -> ApiResult {
        let indexes: SortedMap<PartitionId, i32> =
            self.parts(topic, partition)?.into_iter().map(|(index, part)| (part, index)).collect();
        let mut offsets = self.broker.visible_offsets().await?;
        offsets.retain(|OffsetKey { group, part }, _| indexes.contains_key(part) && caller.sees_group(group.as_str()));
        let items = offsets.iter().take(MAX_LIMIT).map(|(OffsetKey { group, part }, seen)| {
            let offset = (seen.offset >= 0).then_some(seen.offset);
            json!({ "group_id": group.as_str(), "partition": indexes.get(part), "committed_offset": offset })
        });
        self.reply(ListPage { total: offsets.len(), items: items.collect() })
    }

    pub(super) async fn sizes(&self) -> Result<Sizes, ApiError> {
        let mut cached = self.sizes.lock().await;
        if let Some(sizes) = cached.as_ref().filter(|sizes| sizes.taken.elapsed() < SIZES_TTL) {
            return Ok(sizes.clone());
        }
        let all = self.broker.router().partitions.all().into_iter().map(|(part, _)| part).collect();
        let used = self.broker.disk_use(all).await?;
        let parts = Arc::new(used.parts.into_iter().collect());
        Ok(cached.insert(Sizes { taken: Instant::now(), disk: used.disk, parts }).clone())
    }

    async fn describe_topics(
        self: &Arc<Self>,
        topics: Vec<Arc<Topic>>,
        max_counted: i64,
        caller: &Caller,
    ) -> Result<Vec<TopicJson>, ApiError> {
        let parts = topics.iter().flat_map(|topic| &topic.parts).copied().collect();
        let ends = self.ops.monitor.ends_of(parts).await;
        if ends.len() <= MAX_OPENED {
            let filled = ends.iter().filter(|(_, ends)| ends.log_start < ends.high_watermark).map(|(part, _)| *part);
            let closed: Vec<PartitionId> =
                filled.filter(|part| self.broker.reader().readable_now(*part).is_none()).collect();
            if !closed.is_empty() {
                self.ops.monitor.open(&closed).await;
            }
        }
        let sizes = self.sizes().await?;
        let groups = self.groups_by_topic(caller).await?;
        let mut stats = TopicStats { ends, sizes, groups, max_counted, counting: SLICE };
        let caller = caller.clone();
        self.blocking(move |console| {
            console.forget_counts_of_deleted();
            // The small topics come first, so that a large one does not use up their time for counting.
            let mut order: Vec<_> = topics.iter().enumerate().collect();
            order.sort_by_cached_key(|(_, topic)| stats.offsets_of(topic));
            let described =
                order.into_iter().map(|(at, topic)| (at, console.describe_topic(topic, &mut stats).redacted(&caller)));
            described.collect::<SortedMap<_, _>>().into_values().collect()
        })
        .await
    }

    async fn groups_by_topic(&self, caller: &Caller) -> Result<SortedMap<TopicName, usize>, ApiError> {
        let offsets = self.broker.visible_offsets().await?;
        let reads = self.broker.group_topics().await?;
        let catalog = self.broker.catalog();
        let committed =
            offsets.keys().filter_map(|OffsetKey { group, part }| Some((&catalog.part(*part)?.0.name, group)));
        let subscribed = reads.iter().flat_map(|(group, reads)| reads.topics.iter().map(move |topic| (topic, group)));
        let mut groups = SortedMap::new();
        let readers: SortedSet<_> = committed.chain(subscribed).collect();
        for (topic, _) in readers.into_iter().filter(|(_, group)| caller.sees_group(group.as_str())) {
            *groups.entry(topic.clone()).or_default() += 1;
        }
        Ok(groups)
    }

    fn describe_topic(&self, topic: &Arc<Topic>, stats: &mut TopicStats) -> TopicJson {
        let mut size_bytes = 0;
        let mut damaged = 0;
        let mut held = None::<BlockedTotals>;
        let mut newest_unix_ms: Result<Option<i64>, oncelog_engine::Refusal> = Ok(None);
        let mut counts = Vec::new();
        for part in &topic.parts {
            let Some(slot) = self.broker.router().partitions.slot(*part) else { continue };
            let view = slot.shared.published();
            let cached = stats.sizes.parts.get(part).copied().unwrap_or(0);
            size_bytes += slot.shared.reader().map_or(cached, |reader| reader.bytes());
            damaged += usize::from(self.broker.router().partitions.damages().has(*part));
            if holds_back(&view) {
                let held = held.get_or_insert_default();
                held.partitions += 1;
                held.records += view.held_records(&slot.shared.unused());
                held.held_ms = held.held_ms.max(held_ms(&view, self.now_ms()));
            }
            // The counts of an unloaded or unreadable partition are unknown unless it is empty. Readiness reports
            // damage.
            counts.push(match self.broker.reader().readable_now(*part) {
                Some(Ok(log)) if view.availability == Availability::Open => {
                    let newest = self.broker.reader().newest_timestamp(&log);
                    newest_unix_ms = newest_unix_ms.and_then(|others| Ok(others.max(newest?)));
                    let deadline = Instant::now() + stats.counting;
                    let count = self.count(&log, stats.max_counted, deadline).unwrap_or_default();
                    stats.counting = deadline.saturating_duration_since(Instant::now());
                    count
                }
                _ => stats
                    .ends
                    .get(part)
                    .filter(|ends| ends.log_start >= ends.high_watermark)
                    .map(|_| RecordCount::default()),
            });
        }
        let sum = |of: fn(&RecordCount) -> i64| counts.iter().map(|count| count.as_ref().map(of)).sum();
        TopicJson {
            name: topic.name.to_string(),
            id: topic_id_text(topic.id),
            internal: topic.is_internal(),
            partitions: topic.parts.len(),
            offsets: stats.offsets_of(topic),
            records: sum(|count| count.records),
            aborted_records: sum(|count| count.aborted),
            markers: sum(|count| count.markers),
            size_bytes: Some(size_bytes),
            // A partition that cannot be read may have the newest record.
            newest_unix_ms: newest_unix_ms.ok().flatten().filter(|_| damaged == 0),
            groups: stats.groups.get(&topic.name).copied().unwrap_or(0),
            held,
            damaged,
            may_purge: self.broker.may_delete_records(topic).is_ok(),
            compaction: self.broker.settings_of(topic).cleanup.compacts().then(|| self.compaction(topic)),
            settings: self.settings(topic),
            aborted_readers: self.aborted_readers(topic),
            denied: Vec::new(),
        }
    }

    /// Returns the latest first, and none once the topic hides aborted records.
    fn aborted_readers(&self, topic: &Topic) -> Vec<AbortedReaderJson> {
        if topic.settings.isolation(self.ops.config.topics.isolation()) == Isolation::ReadCommitted {
            return Vec::new();
        }
        let mut readers = self.broker.reader().aborted_reads().readers_of(topic.id);
        readers.retain(|reader| reader.last_wall_ms > self.now_ms() - ABORTED_READERS_MS);
        readers.sort_by_key(|reader| Reverse(reader.last_wall_ms));
        let json = |reader: &AbortedReader| AbortedReaderJson {
            client_id: reader.client.client_id.clone(),
            address: Some(reader.client.address.clone()),
            records: reader.records,
            last_unix_ms: reader.last_wall_ms,
        };
        readers.iter().take(ABORTED_READERS).map(json).collect()
    }

    fn compaction(&self, topic: &Topic) -> CompactionJson {
        let all: Vec<_> = topic.parts.iter().filter_map(|part| self.broker.router().compaction.of(*part)).collect();
        CompactionJson {
            state: match all.iter().map(|status| status.phase).max() {
                None => "unchecked",
                Some(CompactionPhase::Waiting) => "waiting",
                Some(CompactionPhase::Due) => "due",
                Some(CompactionPhase::Running) => "running",
                Some(CompactionPhase::Failed) => "failed",
            },
            partitions_left: all.iter().filter(|status| status.phase != CompactionPhase::Waiting).count(),
            dirty_bytes: all.iter().map(|status| status.dirty_bytes).sum(),
            read_bytes: all
                .iter()
                .filter(|status| status.phase == CompactionPhase::Running)
                .map(|status| status.read_bytes)
                .sum(),
            last_pass_unix_ms: all.iter().filter_map(|status| status.finished_wall_ms).max(),
            freed_bytes: all.iter().map(|status| status.freed_bytes).sum(),
        }
    }

    fn settings(&self, topic: &Topic) -> Vec<Setting> {
        let given = topic.settings.iter().map(|(name, _)| name);
        let names: Vec<String> = SETTINGS.into_iter().chain(given).map(str::to_owned).collect();
        let mut entries = topic.settings.describe(Some(&names), self.broker.defaults());
        entries.sort_by_key(|entry| names.iter().position(|name| *name == entry.name));
        let settings = entries.into_iter().filter_map(|entry| {
            let ConfigValue::Text(value) = entry.value else { return None };
            let source = if entry.source == ConfigSource::Topic { "topic" } else { "default" };
            Some(Setting { name: entry.name, value, source })
        });
        settings.collect()
    }
}
