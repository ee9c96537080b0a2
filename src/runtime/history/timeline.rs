//! The history of one transaction. Times are in microseconds since it began.

use std::ops::Range;

use crate::engine::txn::end::EndCause;
use crate::engine::{GroupId, Offset, Outcome, PartitionId, Producer, TransactionalId};
use crate::runtime::messages::MarkerStatus;

/// How many partitions, and how many groups, of one transaction are recorded individually.
const MAX_DETAILED: usize = 64;

/// One transaction from its beginning to its last marker.
#[derive(Debug, Clone)]
pub struct Timeline {
    pub id: TransactionalId,
    pub producer: Producer,
    /// The start time that the coordinator has stored.
    pub began_wall_ms: i64,
    pub(super) began_mono_us: i64,
    /// The record count over all partitions, or `None` if the transaction began before startup.
    pub records: Option<i64>,
    /// The first [`MAX_DETAILED`] partitions.
    pub parts: Vec<InPartition>,
    /// The first [`MAX_DETAILED`] groups.
    pub groups: Vec<InGroup>,
    /// The last request to end the transaction.
    pub requested: Option<TimedEnd>,
    /// When the last partition was sealed.
    pub sealed_us: Option<i64>,
    pub decided: Option<TimedEnd>,
    /// The total number of partitions at the decision.
    pub partitions: usize,
    /// When the first marker was on disk, and the decision with it.
    pub flushed_us: Option<i64>,
    /// When the last marker was on disk.
    pub finished_us: Option<i64>,
}

/// A request to end a transaction, or the decision.
#[derive(Debug, Clone, Copy)]
pub struct TimedEnd {
    pub at_us: i64,
    pub outcome: Outcome,
    pub cause: EndCause,
}

/// A transaction's activity in one partition.
#[derive(Debug, Clone)]
pub struct InPartition {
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
pub struct InGroup {
    pub group: GroupId,
    /// When the group was added, or last received offsets.
    pub at_us: i64,
    /// The largest number of offsets in one request.
    pub offsets: usize,
}

impl Timeline {
    pub(super) fn new(id: TransactionalId, producer: Producer, began_wall_ms: i64, began_mono_us: i64) -> Self {
        Self {
            id,
            producer,
            began_wall_ms,
            began_mono_us,
            records: Some(0),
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
        let names: usize = self.groups.iter().map(|entry| entry.group.as_str().len()).sum();
        let lists = self.parts.capacity() * size_of::<InPartition>() + self.groups.capacity() * size_of::<InGroup>();
        size_of::<Self>() + self.id.as_str().len() + names + lists
    }

    pub(super) fn part(&mut self, part: PartitionId) -> Option<&mut InPartition> {
        self.parts.iter_mut().find(|entry| entry.part == part)
    }

    pub(super) fn add_part(&mut self, part: PartitionId, added_us: i64) {
        if self.parts.len() < MAX_DETAILED && self.part(part).is_none() {
            if self.parts.len() == self.parts.capacity() {
                self.parts.reserve_exact(2);
            }
            self.parts.push(InPartition {
                part,
                added_us,
                records: 0,
                offsets: 0..0,
                wrote_us: 0,
                sealed_us: None,
                marker: None,
            });
        }
    }

    pub(super) fn add_group(&mut self, group: &GroupId, offsets: usize, at_us: i64) {
        if let Some(known) = self.groups.iter_mut().find(|entry| entry.group == *group) {
            (known.at_us, known.offsets) = (at_us, known.offsets.max(offsets));
        } else if self.groups.len() < MAX_DETAILED {
            self.groups.reserve_exact(1);
            self.groups.push(InGroup { group: group.clone(), at_us, offsets });
        }
    }

    pub(super) fn add_records(&mut self, part: PartitionId, offsets: Range<Offset>, at_us: i64) {
        let count = offsets.end.saturating_sub(offsets.start);
        self.records = self.records.map(|records| records.saturating_add(count));
        if let Some(entry) = self.part(part) {
            entry.offsets = if entry.records == 0 { offsets } else { entry.offsets.start..offsets.end };
            (entry.records, entry.wrote_us) = (entry.records.saturating_add(count), at_us);
        }
    }
}
