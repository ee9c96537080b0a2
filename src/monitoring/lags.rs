//! Sums up the lag of each group over its partitions.

use std::sync::Arc;

use tokio::time::{Instant, timeout};

use oncelog_engine::catalog::Catalog;
use oncelog_engine::coordinator::diagnosis::LONG_HELD_MS;
use oncelog_engine::coordinator::groups::AssignmentMode;
use oncelog_engine::coordinator::offsets::{GroupProgress, VisibleOffset};
use oncelog_engine::{GroupId, PartitionId, SortedMap, SortedSet, TopicName};
use oncelog_metrics::{GroupGauges, GroupLag};
use oncelog_runtime::broker::group_lags::{READ_BUDGET, behind, lag_of};
use oncelog_runtime::broker::log_ends::LogEnds;
use oncelog_runtime::waiting::futures::blocking;

use super::BrokerMonitor;
use super::services::LabeledGroups;

/// A group without members counts as active for this long after its last commit.
const ACTIVE_MS: i64 = 600_000;
/// A whole snapshot takes more memory than its group. So a sample keeps only this many, and asks again for the few other
/// groups that get their own series.
const KEPT_SNAPSHOTS: usize = 1_000;

/// A group's subscriptions and committed offsets.
#[derive(Debug)]
struct GroupOffsets {
    /// The topics whose partitions all count, because the group assigns them to its members.
    topics: SortedSet<TopicName>,
    offsets: SortedMap<PartitionId, VisibleOffset>,
    /// The partitions whose offsets an old open transaction carries.
    held: SortedSet<PartitionId>,
    is_active: bool,
    assigned: AssignmentMode,
}

impl GroupOffsets {
    /// Returns `None` for a group that reads nothing.
    fn of(group: &GroupProgress, catalog: &Catalog, wall_ms: i64) -> Option<Self> {
        let GroupProgress { offsets, pending, reads, .. } = group;
        let topics = group.whole_topics(catalog);
        let held = pending.iter().filter(|(_, txn)| txn.age_ms >= LONG_HELD_MS).map(|(part, _)| *part).collect();
        let has_committed = || offsets.values().any(|seen| wall_ms.saturating_sub(seen.at_wall_ms) < ACTIVE_MS);
        let is_active = !group.is_batch_job && (reads.has_members || has_committed());
        (!topics.is_empty() || !offsets.is_empty()).then(|| Self {
            topics,
            offsets: offsets.clone(),
            held,
            is_active,
            assigned: reads.assigned,
        })
    }
}

impl BrokerMonitor {
    /// Sets the group lag gauges, and returns the groups that have their own series. Returns `None` if the coordinator
    /// does not reply, as during shutdown.
    pub(super) async fn set_lag_gauges(&self) -> Option<LabeledGroups> {
        let catalog = self.broker.catalog();
        let wall_ms = self.broker.clock().wall_ms();
        let mut ids = Vec::new();
        let mut snapshots = Vec::new();
        let mut groups = SortedMap::new();
        let scan = self.broker.scan_groups(|group| {
            ids.push(group.id.clone());
            groups.extend(GroupOffsets::of(&group, &catalog, wall_ms).map(|offsets| (group.id.clone(), offsets)));
            if snapshots.len() < KEPT_SNAPSHOTS {
                snapshots.push(group);
            }
        });
        scan.await.ok()?;
        let topics: SortedSet<&TopicName> = groups.values().flat_map(|group| &group.topics).collect();
        let shared = topics.into_iter().filter_map(|name| catalog.topic(name.as_str())).flat_map(|topic| &topic.parts);
        let committed = groups.values().filter(|group| group.topics.is_empty()).flat_map(|group| group.offsets.keys());
        let parts: SortedSet<PartitionId> = shared.chain(committed).copied().collect();
        let mut ends = self.ends_of(parts.into_iter().collect()).await;
        self.add_tails(unfinished(&catalog, &ends, &groups), &mut ends).await;
        let labeled = self.broker.metrics().set_group_lag(lags(&catalog, &ends, &groups)).unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot export group lag");
            SortedSet::new()
        });
        drop(groups);
        if let Err(error) = self.broker.metrics().keep_groups(|id| ids.binary_search(id).is_ok()) {
            tracing::warn!(%error, "cannot remove the series of deleted groups");
        }
        snapshots.retain(|group| labeled.contains(&group.id));
        let others: Vec<GroupId> = ids.into_iter().skip(KEPT_SNAPSHOTS).filter(|id| labeled.contains(id)).collect();
        if !others.is_empty() {
            snapshots.extend(self.broker.group_progress(others).await.ok()?);
            // Their offsets may have passed the ends that were read before.
            ends.extend(self.known_ends(&ends.keys().copied().collect::<Vec<_>>()));
        }
        Some(LabeledGroups { groups: snapshots, ends, catalog })
    }

    /// Finds the markers and aborted records at the end of these partitions, as far as a sample has time for that.
    async fn add_tails(&self, parts: Vec<PartitionId>, ends: &mut SortedMap<PartitionId, LogEnds>) {
        if parts.is_empty() {
            return;
        }
        let mut closed = parts.clone();
        closed.retain(|part| ends.get(part).is_some_and(|ends| ends.tail.is_none()));
        if !closed.is_empty() {
            self.open(&closed).await;
        }
        let broker = Arc::clone(&self.broker);
        let deadline = Instant::now() + READ_BUDGET;
        let searched = parts.clone();
        let search = blocking(move || {
            for part in searched {
                broker.search_tail(part, deadline);
            }
        });
        // A read that waits for the bucket must not hold up the sample.
        drop(timeout(READ_BUDGET, search).await);
        for (part, now) in self.known_ends(&parts) {
            if let Some(ends) = ends.get_mut(&part) {
                ends.tail = now.tail;
            }
        }
    }
}

/// Returns the partitions in which some group seems to have a lag.
fn unfinished(
    catalog: &Catalog,
    ends: &SortedMap<PartitionId, LogEnds>,
    groups: &SortedMap<GroupId, GroupOffsets>,
) -> Vec<PartitionId> {
    let mut subscribers: SortedMap<&TopicName, usize> = SortedMap::new();
    let mut with_commit: SortedMap<PartitionId, usize> = SortedMap::new();
    let mut found = SortedSet::new();
    for group in groups.values().filter(|group| group.assigned != AssignmentMode::Shared) {
        for topic in &group.topics {
            *subscribers.entry(topic).or_default() += 1;
        }
        for (part, seen) in &group.offsets {
            if group.assigned == AssignmentMode::ByGroup {
                *with_commit.entry(*part).or_default() += 1;
            }
            if !found.contains(part) && ends.get(part).is_some_and(|ends| lag_of(ends, seen).to_stable > 0) {
                found.insert(*part);
            }
        }
    }
    for (part, ends) in ends.iter() {
        let subscribed = catalog.part(*part).and_then(|(topic, _)| subscribers.get(&topic.name));
        if subscribed > with_commit.get(part) && behind(ends, ends.log_start).to_stable > 0 {
            found.insert(*part);
        }
    }
    found.into_iter().collect()
}

/// Computes each group's lag. An offset below the log start lags by the whole log. So does a partition without a
/// committed offset if the group subscribes to its topic, but not if the consumer assigns partitions itself. The lag is
/// `None` if any end offset is unknown, because a partial sum would be too small.
fn lags(
    catalog: &Catalog,
    ends: &SortedMap<PartitionId, LogEnds>,
    groups: &SortedMap<GroupId, GroupOffsets>,
) -> Vec<(GroupId, GroupGauges)> {
    let mut topics: SortedMap<&TopicName, Option<GroupLag>> = SortedMap::new();
    for name in groups.values().flat_map(|group| &group.topics) {
        // Each topic is summed once, because many groups may read many partitions.
        topics.entry(name).or_insert_with(|| {
            let parts = catalog.topic(name.as_str()).map(|topic| topic.parts.as_slice()).unwrap_or_default();
            parts.iter().map(|part| ends.get(part).map(|ends| behind(ends, ends.log_start))).sum()
        });
    }
    let lag = |group: &GroupOffsets| {
        if group.assigned != AssignmentMode::ByGroup {
            let left = |(part, seen): (&PartitionId, &VisibleOffset)| Some(lag_of(ends.get(part)?, seen));
            return group.offsets.iter().map(left).sum();
        }
        let whole: GroupLag = group.topics.iter().map(|name| topics.get(name).copied().flatten()).sum::<Option<_>>()?;
        let read = group.offsets.iter().filter_map(|(part, seen)| {
            let ends = ends.get(part)?;
            let all = behind(ends, ends.log_start);
            let left = lag_of(ends, seen);
            Some(all.without(left))
        });
        Some(whole.without(read.sum()))
    };
    let to_metric = |group: &GroupOffsets| GroupGauges {
        lag: lag(group),
        held_records: held_records(catalog, ends, group),
        is_active: group.is_active,
    };
    groups.iter().map(|(id, group)| (id.clone(), to_metric(group))).collect()
}

/// Returns the part of the group's lag that is in its held partitions.
fn held_records(catalog: &Catalog, ends: &SortedMap<PartitionId, LogEnds>, group: &GroupOffsets) -> u64 {
    let mut records = 0;
    for part in &group.held {
        let Some(ends) = ends.get(part) else { continue };
        if let Some(seen) = group.offsets.get(part) {
            records += lag_of(ends, seen).to_stable;
        } else if catalog.part(*part).is_some_and(|(topic, _)| group.topics.contains(&topic.name)) {
            records += behind(ends, ends.log_start).to_stable;
        }
    }
    records
}

#[cfg(test)]
mod tests {
    use oncelog_engine::TopicId;
    use oncelog_engine::catalog::{Topic, TopicSettings};

    use super::*;

    fn catalog() -> Catalog {
        let topic = |n: u8, name: &str, parts: &[i64]| Topic {
            id: TopicId([n; 16]),
            name: TopicName::from(name),
            parts: parts.iter().copied().map(PartitionId).collect(),
            settings: TopicSettings::default(),
            raised_epoch: None,
            declared: None,
            replicas: None,
        };
        Catalog::of([topic(1, "a", &[1, 2]), topic(2, "b", &[3]), topic(3, "other", &[4])])
    }

    /// Builds a group that subscribes to `topics`. Without topics, it assigns its partitions itself.
    fn group(topics: &[&str], offsets: SortedMap<PartitionId, VisibleOffset>) -> GroupOffsets {
        let assigned = if topics.is_empty() { AssignmentMode::ByMember } else { AssignmentMode::ByGroup };
        let topics = topics.iter().map(|name| TopicName::from(*name)).collect();
        GroupOffsets { topics, offsets, held: SortedSet::new(), is_active: true, assigned }
    }

    #[test]
    fn a_group_is_behind_in_all_partitions_that_it_reads() {
        let ends = |log_start, last_stable, high_watermark| LogEnds {
            log_start,
            last_stable,
            high_watermark,
            unused: Default::default(),
            tail: None,
        };
        let known = SortedMap::from([(PartitionId(1), ends(10, 90, 100)), (PartitionId(2), ends(0, 50, 50))]);
        let all = (80 + 50, 90 + 50);
        for (what, topics, offsets, expected) in [
            ("has read all", ["a"].as_slice(), [(1, 100), (2, 50)].as_slice(), Some((0, 0))),
            ("has read half", &["a"], &[(1, 50), (2, 25)], Some((40 + 25, 50 + 25))),
            ("never committed in one", &["a"], &[(1, 100)], Some((50, 50))),
            ("subscribed, and never committed", &["a"], &[], Some(all)),
            ("below the log's start", &["a"], &[(1, 3), (2, 0)], Some(all)),
            ("beyond the end", &["a"], &[(1, 900), (2, 900)], Some((0, 0))),
            ("one end is not known", &["a", "b"], &[(1, 100), (2, 50), (3, 0)], None),
            ("a topic that is gone", &["a", "gone"], &[(1, 100)], Some((50, 50))),
            ("chose one partition, and keeps up", &[], &[(1, 100)], Some((0, 0))),
            ("chose one partition", &[], &[(1, 50)], Some((40, 50))),
            ("chose one whose end is not known", &[], &[(1, 100), (3, 0)], None),
        ] {
            let seen = |offset| VisibleOffset { offset, at_wall_ms: 0, share: None };
            let offsets = offsets.iter().map(|(part, offset)| (PartitionId(*part), seen(*offset))).collect();
            let groups = SortedMap::from([(GroupId::from("g"), group(topics, offsets))]);
            let lag = lags(&catalog(), &known, &groups)[0].1.lag;
            assert_eq!(lag.map(|lag| (lag.to_stable, lag.to_high_watermark)), expected, "{what}");
        }
    }
}
