//! How far groups are behind, whether or not anybody has used their partitions since the start.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::Ops;
use crate::engine::catalog::Catalog;
use crate::engine::coordinator::groups::{AssignmentMode, GroupTopics};
use crate::engine::{GroupId, Offset, PartitionId, TopicName};
use crate::metrics::{GroupGauges, GroupLag};
use crate::runtime::log_ends::LogEnds;

/// A group without members counts as active for so long after its last commit, in milliseconds.
const ACTIVE_MS: i64 = 600_000;
/// Partitions that are opened at a time to see where they end.
const OPENED_AT_ONCE: usize = 4;
/// How long a scrape waits for partitions to be opened.
const PATIENCE: Duration = Duration::from_millis(500);

/// What a group reads, and how far it has come.
#[derive(Debug, Default)]
struct Reading {
    /// Topics of which it reads every partition, for its members share them.
    topics: BTreeSet<TopicName>,
    /// Only those that it has committed.
    offsets: Vec<(PartitionId, Offset)>,
    is_active: bool,
    assigned: AssignmentMode,
}

/// Ends that are known past the owners, and partitions that have to be opened for theirs.
pub(super) struct Ends {
    /// Of partitions that nobody has used since the start; they stay as they are until somebody does.
    unused: Mutex<BTreeMap<PartitionId, LogEnds>>,
    wanted: watch::Sender<BTreeSet<PartitionId>>,
}

impl Default for Ends {
    fn default() -> Self {
        Self { unused: Mutex::default(), wanted: watch::Sender::new(BTreeSet::new()) }
    }
}

/// Opens the partitions whose ends only their logs know, a few at a time, until `stop` says true.
pub(in crate::server) async fn open_queued_partitions(ops: Arc<Ops>, mut stop: watch::Receiver<bool>) {
    let mut wanted = ops.ends_known.wanted.subscribe();
    loop {
        let some: Vec<PartitionId> = tokio::select! {
            some = wanted.wait_for(|wanted| !wanted.is_empty()) => match some {
                Ok(wanted) => wanted.iter().take(OPENED_AT_ONCE).copied().collect(),
                Err(_) => return,
            },
            // An error says that nobody is left who could stop it.
            _ = stop.wait_for(|over| *over) => return,
        };
        let mut opening = JoinSet::new();
        for part in some.iter().copied() {
            let broker = Arc::clone(&ops.broker);
            // One that does not open is damaged, or waits for room: it says so itself, and is asked for again.
            opening.spawn(async move { drop(broker.readable(part).await) });
        }
        opening.join_all().await;
        ops.ends_known.wanted.send_modify(|wanted| wanted.retain(|part| !some.contains(part)));
    }
}

impl Ops {
    /// Sets how far groups are behind. False if that cannot be said, for the broker ends.
    pub(super) async fn show_lags(&self) -> bool {
        let Some(groups) = self.readings().await else { return false };
        let catalog = self.broker.catalog();
        let topics: BTreeSet<&TopicName> = groups.values().flat_map(|reading| &reading.topics).collect();
        let shared = topics.into_iter().filter_map(|name| catalog.topic(name.as_str())).flat_map(|topic| &topic.parts);
        let committed = groups.values().flat_map(|reading| &reading.offsets).map(|(part, _)| part);
        let parts: BTreeSet<PartitionId> = shared.chain(committed).copied().collect();
        let ends = self.ends_of(parts.into_iter().collect()).await;
        if let Err(error) = self.broker.metrics().set_group_lag(lags(&catalog, &ends, &groups)) {
            tracing::warn!(%error, "lag of groups not shown");
        }
        true
    }

    async fn readings(&self) -> Option<BTreeMap<GroupId, Reading>> {
        let (catalog, now) = (self.broker.catalog(), self.broker.clock().now());
        let mut groups: BTreeMap<GroupId, Reading> = BTreeMap::new();
        for (id, reads) in self.broker.group_topics().await.ok()? {
            let GroupTopics { topics, has_members: is_active, assigned } = reads;
            let reading = Reading { topics, offsets: Vec::new(), is_active, assigned };
            groups.insert(id, reading);
        }
        for ((id, part), seen) in self.broker.visible_offsets().await.ok()? {
            let Some((topic, _)) = catalog.part(part) else { continue };
            let reading = groups.entry(id).or_default();
            reading.is_active |= now.wall_ms.saturating_sub(seen.at_wall_ms) < ACTIVE_MS;
            if seen.offset >= 0 {
                reading.offsets.push((part, seen.offset));
                if reading.assigned == AssignmentMode::ByGroup && !reading.topics.contains(&topic.name) {
                    reading.topics.insert(topic.name.clone());
                }
            }
        }
        groups.retain(|_, reading| !reading.topics.is_empty() || !reading.offsets.is_empty());
        Some(groups)
    }

    /// Where partitions begin and end; those are left out of which that is not known yet, and are being opened for it.
    pub(super) async fn ends_of(&self, parts: Vec<PartitionId>) -> BTreeMap<PartitionId, LogEnds> {
        let mut ends = self.known_ends(&parts);
        let unknown = |ends: &BTreeMap<PartitionId, LogEnds>| -> Vec<PartitionId> {
            parts.iter().filter(|part| !ends.contains_key(part)).copied().collect()
        };
        let unused = unknown(&ends);
        if unused.is_empty() {
            return ends;
        }
        let found = self.broker.closed_ends(unused).await;
        self.ends_known.unused.lock().extend(&found);
        ends.extend(found);
        let unknown = unknown(&ends);
        if !unknown.is_empty() {
            self.open_soon(unknown.iter().copied());
            let mut wanted = self.ends_known.wanted.subscribe();
            drop(tokio::time::timeout(PATIENCE, wanted.wait_for(BTreeSet::is_empty)).await);
            ends.extend(self.known_ends(&unknown));
        }
        ends
    }

    /// Has partitions opened in the background, a few at a time.
    pub(super) fn open_soon(&self, parts: impl IntoIterator<Item = PartitionId>) {
        self.ends_known.wanted.send_modify(|wanted| wanted.extend(parts));
    }

    /// What readers may know, else what the files said.
    fn known_ends(&self, parts: &[PartitionId]) -> BTreeMap<PartitionId, LogEnds> {
        let (partitions, mut unused) = (&self.broker.router().partitions, self.ends_known.unused.lock());
        let known = |part: &PartitionId| {
            let served = partitions.slot(*part).and_then(|slot| LogEnds::served(&slot.shared.published()));
            if served.is_some() {
                unused.remove(part);
            }
            Some((*part, served.or_else(|| unused.get(part).copied())?))
        };
        parts.iter().filter_map(known).collect()
    }
}

/// How far each group is behind. An offset below a log's start is as far behind as the log is long. So is a partition in which
/// it never committed, if its members share the topic; a consumer that chose its partitions itself may not read that one.
/// Nothing is said of a group one of whose ends is not known: a figure without it would be too small.
fn lags(
    catalog: &Catalog,
    ends: &BTreeMap<PartitionId, LogEnds>,
    groups: &BTreeMap<GroupId, Reading>,
) -> Vec<(GroupId, GroupGauges)> {
    let mut topics: BTreeMap<&TopicName, Option<GroupLag>> = BTreeMap::new();
    for name in groups.values().flat_map(|reading| &reading.topics) {
        // Summed once: many groups may read many partitions.
        topics.entry(name).or_insert_with(|| {
            let parts = catalog.topic(name.as_str()).map(|topic| topic.parts.as_slice()).unwrap_or_default();
            parts.iter().map(|part| ends.get(part).map(|ends| behind(ends, ends.log_start))).sum()
        });
    }
    let lag = |reading: &Reading| {
        if reading.assigned == AssignmentMode::ByMember {
            let left = |(part, offset): &(PartitionId, Offset)| Some(behind(ends.get(part)?, *offset));
            return reading.offsets.iter().map(left).sum();
        }
        let whole: GroupLag =
            reading.topics.iter().map(|name| topics.get(name).copied().flatten()).sum::<Option<_>>()?;
        let read = reading.offsets.iter().filter_map(|(part, offset)| {
            let ends = ends.get(part)?;
            let (all, left) = (behind(ends, ends.log_start), behind(ends, *offset));
            Some(all.without(left))
        });
        Some(whole.without(read.sum()))
    };
    let shown = |reading: &Reading| GroupGauges { lag: lag(reading), is_active: reading.is_active };
    groups.iter().map(|(id, reading)| (id.clone(), shown(reading))).collect()
}

pub(super) fn behind(ends: &LogEnds, offset: Offset) -> GroupLag {
    let from = offset.max(ends.log_start);
    let to = |end: Offset| u64::try_from(end.saturating_sub(from)).unwrap_or(0);
    GroupLag { to_stable: to(ends.last_stable), to_watermark: to(ends.high_watermark) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::TopicId;
    use crate::engine::catalog::{Topic, TopicSettings};

    fn catalog() -> Catalog {
        let topic = |n: u8, name: &str, parts: &[i64]| Topic {
            id: TopicId([n; 16]),
            name: TopicName::from(name),
            parts: parts.iter().copied().map(PartitionId).collect(),
            settings: TopicSettings::default(),
        };
        Catalog::of([topic(1, "a", &[1, 2]), topic(2, "b", &[3]), topic(3, "other", &[4])])
    }

    /// Of consumers that share these topics; without any, of one that chose its partitions itself.
    fn reading(topics: &[&str], offsets: &[(i64, Offset)]) -> Reading {
        let assigned = if topics.is_empty() { AssignmentMode::ByMember } else { AssignmentMode::ByGroup };
        let topics = topics.iter().map(|name| TopicName::from(*name)).collect();
        let offsets = offsets.iter().map(|(part, offset)| (PartitionId(*part), *offset)).collect();
        Reading { topics, offsets, is_active: true, assigned }
    }

    #[test]
    fn a_group_is_behind_in_all_partitions_that_it_reads() {
        let ends = |log_start, last_stable, high_watermark| LogEnds { log_start, last_stable, high_watermark };
        let known = BTreeMap::from([(PartitionId(1), ends(10, 90, 100)), (PartitionId(2), ends(0, 50, 50))]);
        let all = (80 + 50, 90 + 50);
        for (what, topics, offsets, want) in [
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
            let groups = BTreeMap::from([(GroupId::from("g"), reading(topics, offsets))]);
            let lag = lags(&catalog(), &known, &groups)[0].1.lag;
            assert_eq!(lag.map(|lag| (lag.to_stable, lag.to_watermark)), want, "{what}");
        }
    }
}
