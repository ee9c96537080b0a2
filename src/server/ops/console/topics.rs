//! Topics: what they hold, who reads them, and whether readers are held back.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde_json::json;
use tokio::time::Instant;

use super::counts::SLICE;
use super::{Answer, ApiError, Console};
use crate::engine::access::{Operation, ResourceType};
use crate::engine::catalog::{ConfigSource, ConfigValue, Topic};
use crate::engine::log::epochs::topic_id_text;
use crate::engine::log::outline::RecordCount;
use crate::engine::{PartitionId, TopicName};
use crate::http::Caller;
use crate::http::console::requests::Listing;
use crate::http::v1::{MAX_LIMIT, Page};
use crate::runtime::broker::Readable;
use crate::runtime::log_ends::LogEnds;
use crate::runtime::partition::published::Availability;
use crate::server::ops::gauges::{held_ms, holds_back};

/// The settings that every topic shows, before those others that it was given.
const SETTINGS: [&str; 8] = [
    "retention.ms",
    "retention.bytes",
    "cleanup.policy",
    "segment.bytes",
    "max.message.bytes",
    "message.timestamp.type",
    "min.insync.replicas",
    "compression.type",
];
const SIZES_KEPT: Duration = Duration::from_secs(5);
/// The list counts a partition only if no more offsets than this are left to count. Larger ones wait until somebody opens
/// their topic.
const COUNTED_FOR_LIST: i64 = 100_000;
/// Unused partitions are opened for their figures only if a request is about no more partitions than this.
const MAX_OPENED: usize = 256;
/// How far from the end the newest record is looked for, behind markers.
const NEWEST_WITHIN: u8 = 8;

#[derive(Clone)]
pub(super) struct Sizes {
    taken: Instant,
    /// Total and free bytes.
    pub(super) disk: Option<(u64, u64)>,
    pub(super) parts: Arc<BTreeMap<PartitionId, u64>>,
}

#[derive(Serialize)]
struct TopicShown {
    name: String,
    id: String,
    partitions: usize,
    offsets: Option<i64>,
    records: Option<i64>,
    aborted_records: Option<i64>,
    markers: Option<i64>,
    size_bytes: Option<u64>,
    newest_unix_ms: Option<i64>,
    groups: usize,
    held: Option<Held>,
    damaged: usize,
    settings: Vec<Setting>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    denied: Vec<&'static str>,
}

impl TopicShown {
    /// Describe shows offsets. Counts need Fetch's right, the size that or DescribeLogDirs', and settings DescribeConfigs'.
    fn redacted(mut self, caller: &Caller) -> Self {
        if !caller.may(Operation::Read, ResourceType::Topic, &self.name) {
            (self.records, self.aborted_records, self.markers) = (None, None, None);
            self.size_bytes = self.size_bytes.filter(|_| caller.may_on_cluster(Operation::Describe));
        }
        if !caller.may(Operation::DescribeConfigs, ResourceType::Topic, &self.name) {
            self.settings.clear();
        }
        Self { denied: caller.denied(ResourceType::Topic, &self.name), ..self }
    }
}

#[derive(Default, Serialize)]
struct Held {
    partitions: usize,
    records: i64,
    held_ms: i64,
}

#[derive(Serialize)]
struct Setting {
    name: String,
    value: String,
    source: &'static str,
}

/// What is gathered once for all topics of a request.
struct Survey {
    ends: BTreeMap<PartitionId, LogEnds>,
    sizes: Sizes,
    groups: BTreeMap<TopicName, usize>,
    most_counted: i64,
    /// What is left of the time for counting.
    counting: Duration,
}

impl Console {
    pub(super) async fn list_topics(self: &Arc<Self>, Listing { prefix, limit }: &Listing, caller: &Caller) -> Answer {
        let catalog = self.broker.catalog();
        let mut topics: Vec<_> = catalog.iter().filter(|own| own.name.as_str().starts_with(prefix)).cloned().collect();
        topics.retain(|topic| caller.sees_topic(topic.name.as_str()));
        let total = topics.len();
        topics.truncate(*limit);
        let items = self.describe_topics(topics, COUNTED_FOR_LIST, caller).await?;
        self.blocking(move |own| own.reply(Page { total, items })).await?
    }

    pub(super) async fn show_topic(self: &Arc<Self>, name: &str, caller: &Caller) -> Answer {
        let topic = self.topic(name)?;
        let shown = self.describe_topics(vec![Arc::clone(&topic)], i64::MAX, caller).await?.pop();
        if shown.as_ref().is_some_and(|shown| shown.records.is_none())
            && caller.may(Operation::Read, ResourceType::Topic, name)
        {
            self.count_in_background(topic);
        }
        self.reply(shown)
    }

    pub(super) async fn list_readers(&self, topic: &str, partition: Option<i32>, caller: &Caller) -> Answer {
        let indexes: BTreeMap<PartitionId, i32> =
            self.parts(topic, partition)?.into_iter().map(|(index, part)| (part, index)).collect();
        let mut offsets = self.broker.visible_offsets().await?;
        offsets.retain(|(group, part), _| indexes.contains_key(part) && caller.sees_group(group.as_str()));
        let items = offsets.iter().take(MAX_LIMIT).map(|((group, part), seen)| {
            let offset = (seen.offset >= 0).then_some(seen.offset);
            json!({ "group_id": group.as_str(), "partition": indexes.get(part), "committed_offset": offset })
        });
        self.reply(Page { total: offsets.len(), items: items.collect() })
    }

    pub(super) async fn sizes(&self) -> Result<Sizes, ApiError> {
        let mut kept = self.sizes.lock().await;
        if let Some(sizes) = kept.as_ref().filter(|sizes| sizes.taken.elapsed() < SIZES_KEPT) {
            return Ok(sizes.clone());
        }
        let all = self.broker.router().partitions.all().into_iter().map(|(part, _)| part).collect();
        let used = self.broker.disk_use(all).await?;
        let parts = Arc::new(used.parts.into_iter().collect());
        Ok(kept.insert(Sizes { taken: Instant::now(), disk: used.disk, parts }).clone())
    }

    async fn describe_topics(
        self: &Arc<Self>,
        topics: Vec<Arc<Topic>>,
        most_counted: i64,
        caller: &Caller,
    ) -> Result<Vec<TopicShown>, ApiError> {
        let parts = topics.iter().flat_map(|topic| &topic.parts).copied().collect();
        let ends = self.ops.ends_of(parts).await;
        if ends.len() <= MAX_OPENED {
            let filled = ends.iter().filter(|(_, ends)| ends.log_start < ends.high_watermark).map(|(part, _)| *part);
            self.ops.open_soon(filled.filter(|part| self.broker.readable_now(*part).is_none()));
        }
        let (sizes, groups) = (self.sizes().await?, self.groups_by_topic(caller).await?);
        let mut survey = Survey { ends, sizes, groups, most_counted, counting: SLICE };
        let caller = caller.clone();
        self.blocking(move |own| {
            own.forget_counts_of_deleted();
            topics.iter().map(|topic| own.describe_topic(topic, &mut survey).redacted(&caller)).collect()
        })
        .await
    }

    async fn groups_by_topic(&self, caller: &Caller) -> Result<BTreeMap<TopicName, usize>, ApiError> {
        let (offsets, reads) = (self.broker.visible_offsets().await?, self.broker.group_topics().await?);
        let catalog = self.broker.catalog();
        let committed = offsets.keys().filter_map(|(group, part)| Some((&catalog.part(*part)?.0.name, group)));
        let subscribed = reads.iter().flat_map(|(group, own)| own.topics.iter().map(move |topic| (topic, group)));
        let mut groups = BTreeMap::new();
        let readers: BTreeSet<_> = committed.chain(subscribed).collect();
        for (topic, _) in readers.into_iter().filter(|(_, group)| caller.sees_group(group.as_str())) {
            *groups.entry(topic.clone()).or_default() += 1;
        }
        Ok(groups)
    }

    fn describe_topic(&self, topic: &Topic, survey: &mut Survey) -> TopicShown {
        let (mut size_bytes, mut damaged, mut held, mut newest_unix_ms) = (0, 0, None::<Held>, None);
        let mut counts = Vec::new();
        for part in &topic.parts {
            let Some(slot) = self.broker.router().partitions.slot(*part) else { continue };
            let view = slot.shared.published();
            let cached = survey.sizes.parts.get(part).copied().unwrap_or(0);
            size_bytes += slot.shared.reader().map_or(cached, |reader| reader.bytes());
            damaged += usize::from(view.availability == Availability::Damaged);
            if holds_back(&view) {
                let held = held.get_or_insert_default();
                held.partitions += 1;
                held.records += view.high_watermark - view.last_stable;
                held.held_ms = held.held_ms.max(held_ms(&view, self.now_ms()));
            }
            // The figures of a partition that is not open or cannot be read are not known; readiness names damage.
            counts.push(match self.broker.readable_now(*part) {
                Some(Ok(log)) if view.availability == Availability::Open => {
                    newest_unix_ms = newest_unix_ms.max(self.newest(&log));
                    let deadline = Instant::now() + survey.counting;
                    let count = self.count(&log, survey.most_counted, deadline).unwrap_or_default();
                    survey.counting = deadline.saturating_duration_since(Instant::now());
                    count
                }
                _ => survey
                    .ends
                    .get(part)
                    .filter(|own| own.log_start >= own.high_watermark)
                    .map(|_| RecordCount::default()),
            });
        }
        let sum = |of: fn(&RecordCount) -> i64| counts.iter().map(|count| count.as_ref().map(of)).sum();
        TopicShown {
            name: topic.name.to_string(),
            id: topic_id_text(topic.id),
            partitions: topic.parts.len(),
            offsets: topic
                .parts
                .iter()
                .map(|part| survey.ends.get(part).map(|own| own.high_watermark - own.log_start))
                .sum(),
            records: sum(|count| count.records),
            aborted_records: sum(|count| count.aborted),
            markers: sum(|count| count.markers),
            size_bytes: Some(size_bytes),
            newest_unix_ms,
            groups: survey.groups.get(&topic.name).copied().unwrap_or(0),
            held,
            damaged,
            settings: self.settings(topic),
            denied: Vec::new(),
        }
    }

    fn newest(&self, log: &Readable) -> Option<i64> {
        let view = log.published;
        let range = view.log_start.max(view.high_watermark - i64::from(NEWEST_WITHIN))..view.high_watermark;
        let heads = self.broker.batch_heads(log, &range, NEWEST_WITHIN.into()).ok()?;
        let newest = heads.iter().rfind(|head| !head.header.is_control()).or(heads.first())?;
        Some(newest.header.max_timestamp).filter(|timestamp| *timestamp >= 0)
    }

    fn settings(&self, topic: &Topic) -> Vec<Setting> {
        let given = topic.settings.iter().map(|(name, _)| name);
        let names: Vec<String> = SETTINGS.into_iter().chain(given).map(str::to_owned).collect();
        let mut entries = topic.settings.describe(Some(&names), self.broker.defaults());
        entries.sort_by_cached_key(|entry| names.iter().position(|name| *name == entry.name));
        let settings = entries.into_iter().filter_map(|entry| {
            let ConfigValue::Text(value) = entry.value else { return None };
            let source = if entry.source == ConfigSource::Topic { "topic" } else { "default" };
            Some(Setting { name: entry.name, value, source })
        });
        settings.collect()
    }
}
