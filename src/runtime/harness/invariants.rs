//! Invariants that must hold after every step (T-1202), and at the end of a run.

use oncelog_engine::txn::TxnState;
use oncelog_engine::txn::end::MarkerState;
use oncelog_engine::{Offset, Outcome, PartitionId, Producer, SortedMap, SortedSet};

use super::Harness;
use crate::owners::coordinator::CoordinatorTurn;
use crate::owners::partition::published::{Availability, PartitionView};

/// Everything that readers have seen. It must not change within a run, and its durable part must survive restarts.
#[derive(Debug, Default)]
pub struct SeenByReaders {
    views: SortedMap<PartitionId, PartitionView>,
    /// Every offset that readers were given, with what was there.
    given: SortedMap<(PartitionId, Offset), Vec<u8>>,
    /// Where each producer's batch was, whether or not it is still there.
    placed: SortedMap<(PartitionId, Producer, i32), Offset>,
}

impl SeenByReaders {
    /// Checks every partition against what readers have seen, and remembers what they see now.
    pub fn check(&mut self, harness: &Harness) {
        let parts: Vec<PartitionId> = harness.parts.keys().copied().collect();
        for part in parts {
            let view = harness.published(part);
            if view.availability != Availability::Open {
                continue;
            }
            assert!(view.log_start <= view.last_stable, "T-541: {view:?}");
            assert!(view.last_stable <= view.high_watermark, "T-1202 (1): {view:?}");
            if let Some(before) = self.views.insert(part, view) {
                assert!(
                    before.high_watermark <= view.high_watermark,
                    "T-1202 (1): {part:?} back from {before:?} to {view:?}: {:#?}",
                    harness.tail()
                );
                assert!(before.log_start <= view.log_start, "back from {before:?} to {view:?}: {:#?}", harness.tail());
                assert!(before.last_stable <= view.last_stable, "T-1202 (1): back from {before:?} to {view:?}");
            }
            for found in harness.read(part, false) {
                let position = (part, found.header.base_offset);
                let what = [found.header.producer_id.to_be_bytes().as_slice(), &found.payload].concat();
                // Markers are compared by outcome, because one that recovery writes again has a new coordinator epoch.
                let what =
                    if found.marker.is_some() { vec![u8::from(found.marker == Some(Outcome::Commit))] } else { what };
                if let Some(producer) = found.header.producer().filter(|_| found.marker.is_none()) {
                    let batch = (part, producer, found.header.base_sequence);
                    let before = self.placed.insert(batch, position.1);
                    assert!(before.is_none_or(|before| before == position.1), "P5: {position:?} was at {before:?}");
                }
                let before = self.given.insert(position, what.clone());
                assert!(before.is_none_or(|before| before == what), "{position:?} holds something else now");
            }
        }
    }
}

/// T-1202 (2), (3): every open transaction of a log is one that the coordinator knows.
pub fn nothing_hangs(harness: &Harness) {
    let coordinator = &harness.owner.as_ref().expect("an owner").state;
    for (part, entry) in &harness.parts {
        // A partition that is not served yet aborts its orphans first.
        let is_served = entry.shared.published().availability == Availability::Open;
        let Some(owner) = entry.lifecycle.owner().filter(|_| is_served) else { continue };
        for open in owner.open_transactions() {
            let known = coordinator.txns.iter().any(|(id, txn)| {
                let ongoing = txn.ongoing().is_some_and(|ongoing| ongoing.parts.contains(part));
                let pending = coordinator.pending_decisions().any(|(_, pending)| {
                    pending.id == *id
                        && pending.marker.id == open.id
                        && pending.parts.get(part).is_some_and(|part| part.state < MarkerState::Synced)
                });
                txn.producer.id == open.id && ongoing || pending
            });
            assert!(known, "{open:?} hangs in {part:?}: {:#?}", harness.trace);
        }
    }
}

/// T-1202 (4): nothing is stored twice.
pub fn nothing_twice(harness: &Harness, part: PartitionId) {
    let mut seen = SortedSet::new();
    for found in harness.read(part, false).into_iter().filter(|found| found.marker.is_none()) {
        if let Some(producer) = found.header.producer() {
            let key = (producer, found.header.base_sequence);
            assert!(seen.insert(key), "P5: {key:?} is stored twice in {part:?}");
        }
    }
}

/// Asserts that a turn decides to commit only transactions whose records are all on disk. A client could tell that only after
/// a power cut at just this moment.
pub(crate) fn commits_follow_their_records(harness: &Harness, turn: &CoordinatorTurn) {
    for (part, requests) in &turn.markers {
        let owner = harness.parts.get(part).and_then(|partition| partition.lifecycle.owner());
        for (_, request) in requests.iter().filter(|(_, request)| request.outcome == Outcome::Commit && !request.redo) {
            let is_flushed = owner.is_none_or(|owner| owner.waits_for_space() || owner.has_flushed(request.producer));
            assert!(is_flushed, "P2: {:?} commits before its records in {part:?} are on disk", request.producer);
        }
    }
}

/// Asserts that no marker or offset is pending, no transaction is open, and no reader is held back.
pub fn all_idle(harness: &Harness) {
    let coordinator = &harness.owner.as_ref().expect("an owner").state;
    assert_eq!(coordinator.pending_decisions().count(), 0, "P6: markers stay pending");
    for (id, txn) in coordinator.txns.iter() {
        match &txn.state {
            TxnState::Empty | TxnState::Ended { .. } => {}
            TxnState::Ongoing(ongoing) => panic!("P6: {id} is open for ever: {ongoing:?}"),
        }
    }
    assert_eq!(coordinator.pending_offsets(), 0, "an offset stays pending");
    for part in harness.parts.keys() {
        let view = harness.published(*part);
        if view.availability == Availability::Open {
            assert_eq!(view.last_stable, view.high_watermark, "P6: {part:?} is held back: {:#?}", harness.trace);
        }
    }
}
