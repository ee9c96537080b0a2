//! Consumers at both isolation levels that record everything they read.

use std::collections::BTreeMap;

use oncelog_engine::{Offset, Outcome, PartitionId};
use oncelog_runtime::harness::Harness;
use oncelog_runtime::harness::requests::ReadBatch;
use oncelog_runtime::owners::partition::published::Availability;

use crate::edge::number_in;
use crate::history::{History, Origin};
use crate::told::Told;

/// The immutable content at an offset. A marker that recovery rewrites differs only in which startup it names.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Content {
    Records { number: Option<u64>, producer_id: i64, epoch: i16, sequence: i32 },
    Marker { producer_id: i64, outcome: Outcome },
}

fn there(found: &ReadBatch) -> Content {
    let header = &found.header;
    match found.marker {
        Some(outcome) => Content::Marker { producer_id: header.producer_id, outcome },
        None => Content::Records {
            number: number_in(&found.payload),
            producer_id: header.producer_id,
            epoch: header.producer_epoch,
            sequence: header.base_sequence,
        },
    }
}

#[derive(Debug, Clone, Default)]
pub struct Readers {
    pub(crate) told: Told,
    given: BTreeMap<PartitionId, BTreeMap<Offset, Content>>,
    read_to: BTreeMap<PartitionId, Offset>,
    /// What a read_committed consumer delivered, in order, and how far it has read.
    delivered: BTreeMap<PartitionId, Vec<(Offset, Option<u64>)>>,
    committed_to: BTreeMap<PartitionId, Offset>,
}

impl Readers {
    /// Advances all readers of one partition.
    pub fn look(&mut self, harness: &Harness, part: PartitionId, history: &History) {
        let view = harness.published(part);
        if let Some(why) = harness.parts[&part].lifecycle.damage() {
            assert!(why.is_failed_read(), "{part:?} is called damaged, and nothing synced was changed: {why}");
        }
        if view.availability != Availability::Open {
            return;
        }
        self.told.view(part, view);
        let from = self.read_to.get(&part).copied().unwrap_or(0).max(view.log_start);
        for found in harness.read_span(part, from, view.high_watermark) {
            let at = found.header.base_offset;
            if at >= from {
                self.one_value(part, at, there(&found));
            }
        }
        self.read_to.insert(part, view.high_watermark.max(from));
        let from = self.committed_to.get(&part).copied().unwrap_or(0).max(view.log_start);
        if from < view.last_stable {
            for found in harness.committed_span(part, from, view.last_stable) {
                if found.header.base_offset >= from && found.header.count > 0 {
                    self.deliver(part, &found, history);
                }
            }
            self.committed_to.insert(part, view.last_stable);
        }
    }

    fn one_value(&mut self, part: PartitionId, at: Offset, what: Content) {
        let given = self.given.entry(part).or_default();
        if let Some(before) = given.get(&at) {
            assert_eq!(before, &what, "one value per offset: {part:?} at {at}");
            return;
        }
        given.insert(at, what);
    }

    fn deliver(&mut self, part: PartitionId, found: &ReadBatch, history: &History) {
        let number = number_in(&found.payload);
        if let Some(Origin::Attempt(attempt)) = number.map(|number| history.of(number).of) {
            let attempt = &history.attempts[attempt];
            assert_ne!(attempt.reported, Some(Outcome::Abort), "P3: a record of an aborted transaction: {attempt:?}");
            assert_eq!(attempt.asked, Some(Outcome::Commit), "P3: nobody asked for a commit: {attempt:?}");
        }
        self.delivered.entry(part).or_default().push((found.header.base_offset, number));
    }

    /// Checks after a restart that everything read earlier is still there, unchanged (P1, P7).
    pub fn check_after_restart(&mut self, harness: &Harness, part: PartitionId) {
        let view = harness.published(part);
        if view.availability != Availability::Open {
            return;
        }
        self.told.view(part, view);
        let now: BTreeMap<Offset, Content> = harness
            .read_span(part, view.log_start, view.high_watermark)
            .iter()
            .map(|found| (found.header.base_offset, there(found)))
            .collect();
        for (at, what) in self.given.get(&part).into_iter().flatten().filter(|(at, _)| **at >= view.log_start) {
            assert_eq!(now.get(at), Some(what), "P7: {part:?} at {at} after a start");
        }
    }

    /// Checks that a new consumer reads the same records as one that followed the log (T-1202 (5)).
    pub fn read_again(&self, harness: &Harness, part: PartitionId) {
        let view = harness.published(part);
        let reached = self.committed_to.get(&part).copied().unwrap_or(0);
        let again: Vec<(Offset, Option<u64>)> = harness
            .read_committed(part)
            .iter()
            // A log that has had very many restores shows the fillers of its oldest gaps.
            .filter(|found| found.header.count > 0)
            .map(|found| (found.header.base_offset, number_in(&found.payload)))
            .filter(|(at, _)| *at < reached && *at >= view.log_start)
            .collect();
        let before: Vec<(Offset, Option<u64>)> = (self.delivered.get(&part).into_iter().flatten())
            .filter(|(at, _)| *at >= view.log_start)
            .copied()
            .collect();
        assert_eq!(before, again, "P3, T-1202 (5): {part:?} differs when it is read again");
    }

    /// The offset below which readers have been given everything.
    #[must_use]
    pub fn reached(&self, part: PartitionId) -> Offset {
        self.read_to.get(&part).copied().unwrap_or(0)
    }

    /// Forgets a deleted partition.
    pub fn forget(&mut self, part: PartitionId) {
        self.told.forget(part);
        self.given.remove(&part);
        self.read_to.remove(&part);
        self.delivered.remove(&part);
        self.committed_to.remove(&part);
    }
}
