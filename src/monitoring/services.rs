//! The gauges of each group that has its own series: the age of its lag, its diagnosis, and how long it has stood still.
//!
//! A sample keeps what it has read for the next one, so only a partition whose committed offset has moved is read again.

use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, timeout};

use oncelog_engine::access::Permissions;
use oncelog_engine::catalog::Catalog;
use oncelog_engine::coordinator::diagnosis::{Diagnosis, PartitionLag, PartitionLags};
use oncelog_engine::coordinator::offsets::GroupProgress;
use oncelog_engine::group::GroupType;
use oncelog_engine::{GroupId, Now, Offset, PartitionId, SortedMap, SortedSet, TopicName};
use oncelog_metrics::{SampledPart, ServiceGauges};
use oncelog_runtime::broker::group_lags::{READ_BUDGET, lag_with_age};
use oncelog_runtime::broker::log_ends::LogEnds;
use oncelog_runtime::owners::partition::readable::ReadableLog;
use oncelog_runtime::reading::next_record::NextRecordSearch;
use oncelog_runtime::waiting::futures::blocking;

use super::BrokerMonitor;

/// How long one sample searches for records. The next one goes on, and begins with the groups that were left out.
const SEARCH_BUDGET: Duration = Duration::from_millis(200);

/// What a sample has found out about the groups that have their own series.
pub(super) struct LabeledGroups {
    pub(super) groups: Vec<GroupProgress>,
    pub(super) ends: SortedMap<PartitionId, LogEnds>,
    pub(super) catalog: Arc<Catalog>,
}

/// What one sample leaves for the next. It takes less than 128 bytes for each partition in which a group lags.
#[derive(Default)]
pub(super) struct ServiceWatch {
    /// The searches of each partition by their start, and the layout of the log, because compaction makes them void.
    searches: SortedMap<PartitionId, (u64, Searches)>,
    groups: SortedMap<GroupId, WatchedGroup>,
    mono_ms: i64,
}

type Searches = SortedMap<Offset, NextRecordSearch>;

#[derive(Default)]
struct WatchedGroup {
    stalls: SortedMap<PartitionId, Stall>,
    /// The last time at which there was time left after the group's searches.
    searched_mono_ms: i64,
    /// The first of the samples in a row at which it has been running.
    runs_since_mono_ms: Option<i64>,
    longest_run_ms: i64,
}

/// Records have waited at a committed offset.
struct Stall {
    committed: Option<Offset>,
    /// It counts only the time between samples at which progress was due.
    stalled_ms: i64,
    is_due: bool,
}

/// A partition during one sample.
struct SampledPartition {
    topic: TopicName,
    ends: LogEnds,
    is_held_long: bool,
    retention_ms: Option<i64>,
    /// It is `None` if the partition is not open.
    log: Option<ReadableLog>,
    /// The searches of the last sample, and those that this one has needed.
    earlier: Searches,
    searches: Searches,
}

impl BrokerMonitor {
    /// A read that waits for the bucket must not hold up the sample, which then shows the values of the one before.
    pub(super) async fn set_service_gauges(self: &Arc<Self>, services: LabeledGroups, began: Instant) {
        let Ok(mut watch) = Arc::clone(&self.services).try_lock_owned() else { return };
        let monitor = Arc::clone(self);
        let work = async move {
            let mut dropping = SortedSet::new();
            let all = Permissions::unrestricted();
            let shared = || services.groups.iter().filter(|group| group.group_type == GroupType::Share);
            let asked: Vec<_> =
                shared().map(|group| monitor.broker.is_dropping(group, &all, &monitor.config)).collect();
            let answers = join_all(asked).await;
            for (group, is_dropping) in shared().zip(answers) {
                if is_dropping.ok()? {
                    dropping.insert(group.id.clone());
                }
            }
            let set = move || {
                monitor.watch_services(&mut watch, services, &dropping);
                monitor.sampling.completed(SampledPart::Services, began);
            };
            blocking(set).await.ok()
        };
        drop(timeout(READ_BUDGET, work).await);
    }

    /// This function blocks on disk reads.
    fn watch_services(&self, watch: &mut ServiceWatch, services: LabeledGroups, dropping: &SortedSet<GroupId>) {
        let LabeledGroups { mut groups, ends, catalog } = services;
        let now = self.broker.serving_time();
        let passed_ms = now.mono_ms.saturating_sub(watch.mono_ms);
        let deadline = Instant::now() + SEARCH_BUDGET;
        let mut earlier = take(watch);
        let mut places = self.places(ends, &mut earlier.searches, &catalog, now);
        groups.sort_by_cached_key(|group| earlier.groups.get(&group.id).map(|known| known.searched_mono_ms));
        let mut gauges = Vec::new();
        for group in groups {
            let mut watched = earlier.groups.remove(&group.id).unwrap_or_default();
            let (lags, ages_ms) = self.lags_with_ages(&group, &mut places, &catalog, now, deadline);
            if Instant::now() < deadline {
                watched.searched_mono_ms = now.mono_ms;
            }
            let longest_run_ms = watched.note_run(&group, now.mono_ms);
            if lags.values().all(|lag| lag.lag_stable.is_some()) {
                let is_dropping = dropping.contains(&group.id);
                let diagnosis =
                    if is_dropping { Diagnosis::Dropping } else { group.diagnose(&lags, &catalog).diagnosis };
                let stalled_ms = watched.pass(&group, &group.due_parts(&lags, diagnosis, &catalog), passed_ms);
                gauges.push((group.id.clone(), ServiceGauges { diagnosis, stalled_ms, longest_run_ms, ages_ms }));
            }
            watch.groups.insert(group.id, watched);
        }
        watch.mono_ms = now.mono_ms;
        for (part, place) in places.into_iter().filter(|(_, place)| !place.searches.is_empty()) {
            match place.log {
                Some(log) => drop(watch.searches.insert(part, (log.layout(), place.searches))),
                None => self.open_soon([part]),
            }
        }
        if let Err(error) = self.broker.metrics().set_services(gauges) {
            tracing::warn!(%error, "cannot export the diagnoses of groups");
        }
    }

    fn places(
        &self,
        ends: SortedMap<PartitionId, LogEnds>,
        searches: &mut SortedMap<PartitionId, (u64, Searches)>,
        catalog: &Catalog,
        now: Now,
    ) -> SortedMap<PartitionId, SampledPartition> {
        let place = |(part, ends): (PartitionId, LogEnds)| {
            let (topic, _) = catalog.part(part)?;
            let retention_ms = self.broker.retention_ms(topic);
            let topic = topic.name.clone();
            let is_held_long = self.broker.router().partitions.slot(part)?.shared.published().is_held_long(now.wall_ms);
            let log = self.broker.reader().readable_now(part).and_then(Result::ok);
            let earlier =
                searches.remove(&part).filter(|(layout, _)| log.as_ref().is_some_and(|log| log.layout() == *layout));
            let earlier = earlier.map(|(_, searches)| searches).unwrap_or_default();
            Some((
                part,
                SampledPartition { topic, ends, is_held_long, retention_ms, log, earlier, searches: Searches::new() },
            ))
        };
        ends.into_iter().filter_map(place).collect()
    }

    /// Returns the lag of each partition, and the age of the lag in each topic for which that is known.
    fn lags_with_ages(
        &self,
        group: &GroupProgress,
        places: &mut SortedMap<PartitionId, SampledPartition>,
        catalog: &Catalog,
        now: Now,
        deadline: Instant,
    ) -> (PartitionLags, Vec<(TopicName, i64)>) {
        let mut lags = PartitionLags::new();
        let mut ages: SortedMap<TopicName, Option<i64>> = SortedMap::new();
        let mut offsets = group.offsets.iter().peekable();
        for part in group.parts_read(catalog) {
            // Both are sorted, which saves a lookup for each offset.
            while offsets.next_if(|(other, _)| **other < part).is_some() {}
            let seen = offsets.next_if(|(other, _)| **other == part).map(|(_, seen)| seen);
            let Some(place) = places.get_mut(&part) else {
                lags.insert(part, PartitionLag::default());
                continue;
            };
            let SampledPartition { ends, is_held_long, log, earlier, searches, .. } = place;
            let lag = lag_with_age(group.group_type, ends, seen, *is_held_long, now.wall_ms, &mut |unread| {
                let known = || earlier.get(&unread.start).copied().unwrap_or(NextRecordSearch::at(unread.start));
                let next = searches.entry(unread.start).or_insert_with(known);
                log.iter().for_each(|log| self.broker.search_next(log, next, unread.end, deadline));
                *next
            });
            match ages.get_mut(&place.topic) {
                Some(oldest) => *oldest = oldest.zip(lag.age_ms()).map(|(oldest, age_ms)| oldest.max(age_ms)),
                None => drop(ages.insert(place.topic.clone(), lag.age_ms())),
            }
            lags.insert(part, PartitionLag { retention_ms: place.retention_ms, ..lag });
        }
        (lags, ages.into_iter().filter_map(|(topic, age_ms)| Some((topic, age_ms?))).collect())
    }
}

impl WatchedGroup {
    /// Returns the longest time for which the group has run without a break.
    fn note_run(&mut self, group: &GroupProgress, mono_ms: i64) -> i64 {
        self.runs_since_mono_ms = group.is_running().then(|| self.runs_since_mono_ms.unwrap_or(mono_ms));
        self.longest_run_ms = self.longest_run_ms.max(mono_ms - self.runs_since_mono_ms.unwrap_or(mono_ms));
        self.longest_run_ms
    }

    /// Lets time pass, and returns the longest stall among the partitions that are due. A stall ends only when its offset
    /// moves, so a program that keeps restarting does not begin again at 0.
    fn pass(&mut self, group: &GroupProgress, due: &SortedSet<PartitionId>, passed_ms: i64) -> i64 {
        let committed = |part: &PartitionId| group.offsets.get(part).map(|seen| seen.offset);
        self.stalls.retain(|part, stall| {
            let is_due = due.contains(part);
            if is_due && stall.is_due {
                stall.stalled_ms = stall.stalled_ms.saturating_add(passed_ms);
            }
            stall.is_due = is_due;
            stall.committed == committed(part) && (is_due || stall.committed.is_some())
        });
        let mut longest_ms = 0;
        for part in due {
            let new = || Stall { committed: committed(part), stalled_ms: 0, is_due: true };
            longest_ms = self.stalls.entry(*part).or_insert_with(new).stalled_ms.max(longest_ms);
        }
        longest_ms
    }
}
