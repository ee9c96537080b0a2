//! Checks the logs against the responses that the client received.

use std::collections::BTreeMap;

use oncelog_engine::coordinator::offsets::OffsetLookup;
use oncelog_engine::{Offset, Outcome, PartitionId, Producer};
use oncelog_runtime::harness::invariants::{all_idle, nothing_hangs, nothing_twice};
use oncelog_runtime::harness::requests::at;
use oncelog_runtime::owners::partition::published::Availability;

use super::play::Play;
use super::script::{Attempt, GROUP};

/// How many times a `read_committed` consumer sees each batch.
type Visible = BTreeMap<(Producer, i32, PartitionId), usize>;

impl Play {
    /// Call this after pending work has had time to finish and the disk has free space.
    pub(super) fn judge(&mut self) {
        self.wait(70_000);
        let parts: Vec<PartitionId> = self.harness.parts.keys().copied().collect();
        let mut visible = Visible::new();
        let mut plain: Vec<Vec<u8>> = Vec::new();
        for part in parts {
            self.harness.load(part);
            let view = self.harness.published(part);
            assert_eq!(view.availability, Availability::Open, "{part:?} is out of service");
            nothing_twice(&self.harness, part);
            for found in self.harness.read_committed(part) {
                match found.header.producer() {
                    Some(producer) => *visible.entry((producer, found.header.base_sequence, part)).or_default() += 1,
                    None => plain.push(found.payload),
                }
            }
        }
        nothing_hangs(&self.harness);
        all_idle(&self.harness);
        for (value, acked) in &self.plain {
            let there = plain.iter().any(|payload| payload.windows(value.len()).any(|part| part == value.as_bytes()));
            assert!(there || !acked, "P1: {value} is lost");
        }
        let mut offsets = BTreeMap::new();
        for attempt in &self.attempts {
            if is_committed(attempt, &visible) {
                offsets.extend(attempt.staged);
            }
        }
        self.offsets_agree(&offsets);
    }

    /// The group's offset in a partition is that of the last committed transaction that staged one there; P2, both ways.
    fn offsets_agree(&mut self, expected: &BTreeMap<PartitionId, Offset>) {
        let parts: Vec<PartitionId> = self.harness.parts.keys().copied().collect();
        for part in parts {
            let found = self.harness.offset(GROUP, part, true);
            let wanted = expected.get(&part).map_or(OffsetLookup::Absent, |offset| OffsetLookup::At(at(*offset)));
            assert_eq!(found, wanted, "P2: the offset of {part:?}, {:?}", self.attempts);
        }
    }
}

/// Whether the transaction is visible. Panics if only part of it is.
fn is_committed(attempt: &Attempt, visible: &Visible) -> bool {
    let seen = |acked: bool| {
        let sent = attempt.sent.iter().filter(move |sent| sent.acked || !acked);
        sent.map(|sent| visible.get(&(attempt.producer, sent.sequence, sent.part)).copied().unwrap_or(0))
    };
    let all = seen(true).all(|times| times == 1);
    let none = seen(false).all(|times| times == 0);
    match attempt.reported {
        Some(Outcome::Commit) => assert!(all, "P1, P2: told committed: {attempt:?}, {visible:?}"),
        Some(Outcome::Abort) => assert!(none, "P3: told aborted: {attempt:?}, {visible:?}"),
        None => assert!(all || none, "P2: {attempt:?}, {visible:?}"),
    }
    assert!(none || attempt.asked_commit, "nobody asked for a commit: {attempt:?}, {visible:?}");
    !none
}
