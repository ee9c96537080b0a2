//! What one transaction did, and when. Times are in microseconds since it began.

use std::ops::Range;

use oncelog_engine::txn::end::EndCause;
use oncelog_engine::{GroupId, Offset, Outcome, PartitionId, Producer, TransactionalId};

use crate::messages::MarkerStatus;

/// How many partitions, and how many offsets of a group, are recorded for one transaction.
const MAX_PARTS: usize = 2_048;
const MAX_GROUPS: usize = 64;

/// One transaction from its beginning to its last marker.
#[derive(Debug, Clone)]
pub struct TxnTimeline {
    pub id: TransactionalId,
    pub producer: Producer,
    /// The start time that the coordinator has stored.
    pub began_wall_ms: i64,
    pub(super) began_mono_us: i64,
    /// The record count over all partitions, or `None` if the transaction began before startup.
    pub records: Option<i64>,
    /// Whether `parts` and `groups` have all that it has done.
    pub is_whole: bool,
    /// Sorted by partition.
    pub parts: Vec<TimelinePartition>,
    pub groups: Vec<TimelineGroup>,
    /// The last request to end the transaction.
    pub requested: Option<TimelineEnd>,
    /// When the last partition was sealed.
    pub sealed_us: Option<i64>,
    pub decided: Option<TimelineEnd>,
    /// The total number of partitions at the decision.
    pub partitions: usize,
    /// When the first marker was on disk, and the decision with it.
    pub flushed_us: Option<i64>,
    /// When the last marker was on disk.
    pub finished_us: Option<i64>,
}

/// A request to end a transaction, or the decision.
#[derive(Debug, Clone, Copy)]
pub struct TimelineEnd {
    pub at_us: i64,
    pub outcome: Outcome,
    pub cause: EndCause,
}

/// A transaction's activity in one partition.
#[derive(Debug, Clone)]
pub struct TimelinePartition {
    pub part: PartitionId,
    pub added_us: i64,
    pub records: i64,
    /// The range from the first record through the last. It is empty until a record is written.
    pub offsets: Range<Offset>,
    /// When the last record was written.
    pub wrote_us: i64,
    pub sealed_us: Option<i64>,
    /// The time and status of the latest marker report.
    pub marker: Option<(i64, MarkerStatus)>,
}

/// A transaction's offsets for one group.
#[derive(Debug, Clone)]
pub struct TimelineGroup {
    pub group: GroupId,
    /// When the group was added, or last received offsets.
    pub at_us: i64,
    /// The last offset that was staged for each partition, sorted by partition.
    pub offsets: Vec<(PartitionId, Offset)>,
}

impl TxnTimeline {
    pub(super) fn new(id: TransactionalId, producer: Producer, began_wall_ms: i64, began_mono_us: i64) -> Self {
        Self {
            id,
            producer,
            began_wall_ms,
            began_mono_us,
            records: Some(0),
            is_whole: true,
            parts: Vec::new(),
            groups: Vec::new(),
            requested: None,
            sealed_us: None,
            decided: None,
            partitions: 0,
            flushed_us: None,
            finished_us: None,
        }
    }

    /// Returns the memory used, including names, because clients choose their length.
    pub(super) fn bytes(&self) -> usize {
        let names: usize = self
            .groups
            .iter()
            .map(|entry| entry.group.as_str().len() + entry.offsets.capacity() * size_of::<(PartitionId, Offset)>())
            .sum();
        let lists = self.parts.capacity() * size_of::<TimelinePartition>()
            + self.groups.capacity() * size_of::<TimelineGroup>();
        size_of::<Self>() + self.id.as_str().len() + names + lists
    }

    pub(super) fn part(&mut self, part: PartitionId) -> Option<&mut TimelinePartition> {
        let at = self.parts.binary_search_by_key(&part, |entry| entry.part).ok()?;
        self.parts.get_mut(at)
    }

    pub(super) fn add_part(&mut self, part: PartitionId, added_us: i64) {
        match self.parts.binary_search_by_key(&part, |entry| entry.part) {
            Ok(_) => {}
            Err(_) if self.parts.len() >= MAX_PARTS => self.is_whole = false,
            Err(at) => {
                let entry = TimelinePartition {
                    part,
                    added_us,
                    records: 0,
                    offsets: 0..0,
                    wrote_us: 0,
                    sealed_us: None,
                    marker: None,
                };
                insert(&mut self.parts, at, entry);
            }
        }
    }

    pub(super) fn add_group(&mut self, group: &GroupId, offsets: &[(PartitionId, Offset)], at_us: i64) {
        if self.groups.len() < MAX_GROUPS && self.groups.iter().all(|entry| entry.group != *group) {
            self.groups.reserve_exact(1);
            self.groups.push(TimelineGroup { group: group.clone(), at_us, offsets: Vec::new() });
        }
        let Some(known) = self.groups.iter_mut().find(|entry| entry.group == *group) else {
            self.is_whole = false;
            return;
        };
        known.at_us = at_us;
        for staged in offsets {
            match known.offsets.binary_search_by_key(&staged.0, |(part, _)| *part) {
                Ok(at) => {
                    if let Some(earlier) = known.offsets.get_mut(at) {
                        *earlier = *staged;
                    }
                }
                Err(_) if known.offsets.len() >= MAX_PARTS => self.is_whole = false,
                Err(at) => insert(&mut known.offsets, at, *staged),
            }
        }
    }

    pub(super) fn add_records(&mut self, part: PartitionId, offsets: Range<Offset>, at_us: i64) {
        let count = offsets.end.saturating_sub(offsets.start);
        self.records = self.records.map(|records| records.saturating_add(count));
        if let Some(entry) = self.part(part) {
            entry.offsets = if entry.records == 0 { offsets } else { entry.offsets.start..offsets.end };
            entry.records = entry.records.saturating_add(count);
            entry.wrote_us = at_us;
        }
    }
}

/// Most transactions have one or two entries, for which a list's usual growth would waste memory.
fn insert<T>(list: &mut Vec<T>, at: usize, entry: T) {
    if list.len() == list.capacity() {
        list.reserve_exact((list.len() / 2).max(2));
    }
    list.insert(at, entry);
}
