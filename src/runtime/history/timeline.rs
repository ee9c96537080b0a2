//! What is remembered of one transaction. Times are microseconds since it began.

use std::ops::Range;

use crate::engine::txn::end::EndCause;
use crate::engine::{GroupId, Offset, Outcome, PartitionId, Producer, TransactionalId};
use crate::runtime::messages::MarkerStatus;

/// Partitions, and groups, of one transaction that are remembered one by one. Further ones are only counted.
const MAX_DETAILED: usize = 64;

/// One transaction from its beginning to its last marker.
#[derive(Debug, Clone)]
pub struct Timeline {
    /// Its transactional id.
    pub id: TransactionalId,
    /// The producer that began it.
    pub producer: Producer,
    /// When it began, as the coordinator has stored it.
    pub began_wall_ms: i64,
    pub(super) began_mono_us: i64,
    /// Its records in all partitions; `None` if it began before the broker started.
    pub records: Option<i64>,
    /// The first of its partitions.
    pub parts: Vec<InPartition>,
    /// The first of the groups whose offsets it carries.
    pub groups: Vec<InGroup>,
    /// The last request to end it.
    pub requested: Option<TimedEnd>,
    /// When the last partition was sealed.
    pub sealed_us: Option<i64>,
    /// The decision.
    pub decided: Option<TimedEnd>,
    /// How many partitions it had at the decision.
    pub partitions: usize,
    /// When the first marker was on disk, and the decision with it.
    pub flushed_us: Option<i64>,
    /// When the last marker was on disk.
    pub finished_us: Option<i64>,
}

/// A request to end a transaction, or the decision.
#[derive(Debug, Clone, Copy)]
pub struct TimedEnd {
    /// When it came.
    pub at_us: i64,
    /// Commit or abort.
    pub outcome: Outcome,
    /// Who wanted it.
    pub cause: EndCause,
}

/// A transaction in one partition.
#[derive(Debug, Clone)]
pub struct InPartition {
    /// The partition.
    pub part: PartitionId,
    /// When it was added.
    pub added_us: i64,
    /// How many records were written.
    pub records: i64,
    /// From the first record to just after the last one; empty before the first.
    pub offsets: Range<Offset>,
    /// When the last record was written.
    pub wrote_us: i64,
    /// When it was sealed.
    pub sealed_us: Option<i64>,
    /// The last news of its marker, and when that came.
    pub marker: Option<(i64, MarkerStatus)>,
}

/// A transaction's offsets of one group.
#[derive(Debug, Clone)]
pub struct InGroup {
    /// The group.
    pub group: GroupId,
    /// When it was added, or last got offsets.
    pub at_us: i64,
    /// The most offsets that one request brought.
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

    /// The memory that it takes, names included: clients choose how long they are.
    pub(super) fn bytes(&self) -> usize {
        let names: usize = self.groups.iter().map(|own| own.group.as_str().len()).sum();
        let lists = self.parts.capacity() * size_of::<InPartition>() + self.groups.capacity() * size_of::<InGroup>();
        size_of::<Self>() + self.id.as_str().len() + names + lists
    }

    pub(super) fn part(&mut self, part: PartitionId) -> Option<&mut InPartition> {
        self.parts.iter_mut().find(|own| own.part == part)
    }

    pub(super) fn add_part(&mut self, part: PartitionId, added_us: i64) {
        if self.parts.len() < MAX_DETAILED && self.part(part).is_none() {
            self.parts.reserve_exact(1);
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
        if let Some(known) = self.groups.iter_mut().find(|own| own.group == *group) {
            (known.at_us, known.offsets) = (at_us, known.offsets.max(offsets));
        } else if self.groups.len() < MAX_DETAILED {
            self.groups.reserve_exact(1);
            self.groups.push(InGroup { group: group.clone(), at_us, offsets });
        }
    }

    pub(super) fn add_records(&mut self, part: PartitionId, offsets: Range<Offset>, at_us: i64) {
        let count = offsets.end.saturating_sub(offsets.start);
        self.records = self.records.map(|records| records.saturating_add(count));
        if let Some(own) = self.part(part) {
            own.offsets = if own.records == 0 { offsets } else { own.offsets.start..offsets.end };
            (own.records, own.wrote_us) = (own.records.saturating_add(count), at_us);
        }
    }
}
