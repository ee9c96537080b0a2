//! The group's latest aborts, and which of their results were written again.

use std::ops::RangeInclusive;

use oncelog_engine::{Offset, SortedMap};

use super::LaneId;
use super::pairing::Habits;
use crate::marks::{Mark, Output, Seen};

pub(super) struct Abort {
    /// The first commit that can have repeated its work. Another producer may do so while a zombie's transaction is open.
    pub(super) since: i64,
    /// Empty also if they are not known.
    pub(super) outputs: Vec<Output>,
    pub(super) has_all_outputs: bool,
    /// The offsets that it has sent.
    pub(super) ends: Vec<(LaneId, Offset)>,
    /// How many inputs the group had committed before it.
    pub(super) inputs_before: u64,
}

/// The last abort and the last commit with a mark.
struct Slot {
    aborted_in: i64,
    topic: Mark,
    entity: Mark,
    committed_in: Option<i64>,
}

/// An abort with a result that has an input's mark.
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(super) struct Naming<'a> {
    pub(super) number: i64,
    pub(super) abort: &'a Abort,
    pub(super) is_traced: bool,
    pub(super) is_repeated: bool,
    /// The topic and the key of the aborted result, and whether a result with both was committed since.
    pub(super) entity: Mark,
    pub(super) is_superseded: bool,
}

#[derive(Default)]
pub(super) struct Aborts {
    all: SortedMap<i64, Abort>,
    #[expect(
        clippy::disallowed_types,
        reason = "it is never iterated, and a sorted map took a tenth of an audit's time"
    )]
    slots: std::collections::HashMap<Mark, Slot>,
    weight: usize,
    pub(super) last: Option<i64>,
    /// The last one that has made room for others.
    forgotten: Option<i64>,
}

/// An abort itself takes the memory of about this many results.
const ABORT_WEIGHT: usize = 2;

fn kinds(Output { topic, seen }: &Output) -> [Option<Mark>; 3] {
    [seen.trace, seen.key, Some(Mark::of((topic, seen.content)))]
}

fn indexed(output: &Output) -> impl Iterator<Item = Mark> + use<> {
    kinds(output).into_iter().flatten().chain([output.entity()])
}

fn weight(abort: &Abort) -> usize {
    ABORT_WEIGHT + abort.outputs.len() + abort.ends.len()
}

impl Aborts {
    /// Keeps about `most` results, and always the latest abort.
    pub(super) fn add(&mut self, number: i64, abort: Abort, most: usize) {
        while self.weight > most && self.forget_oldest() {}
        for output in &abort.outputs {
            let entity = output.entity();
            for mark in indexed(output) {
                let fresh = Slot { aborted_in: number, topic: output.topic, entity, committed_in: None };
                let slot = self.slots.entry(mark).or_insert(fresh);
                slot.aborted_in = slot.aborted_in.max(number);
            }
        }
        self.weight += weight(&abort);
        self.weight -= self.all.insert(number, abort).as_ref().map_or(0, weight);
        self.last = self.last.max(Some(number));
    }

    fn forget_oldest(&mut self) -> bool {
        let number = self.all.keys().next().copied();
        let Some(abort) = number.and_then(|number| self.all.remove(&number)) else { return false };
        for mark in abort.outputs.iter().flat_map(indexed) {
            if self.slots.get(&mark).map(|slot| slot.aborted_in) == number {
                self.slots.remove(&mark);
            }
        }
        self.weight -= weight(&abort);
        self.forgotten = self.forgotten.max(number);
        true
    }

    pub(super) fn note_commit(&mut self, number: i64, outputs: &[Output]) {
        if self.slots.is_empty() {
            return;
        }
        for mark in outputs.iter().flat_map(indexed) {
            if let Some(slot) = self.slots.get_mut(&mark) {
                slot.committed_in = slot.committed_in.max(Some(number));
            }
        }
    }

    /// Returns the abort among these that has a result with the input's mark.
    pub(super) fn naming(&self, input: &Seen, among: &RangeInclusive<i64>, habits: &Habits) -> Option<Naming<'_>> {
        let by_trace = input.trace.and_then(|trace| self.slots.get(&trace));
        let key = input.key.filter(|_| input.trace.is_none() || !habits.carries_traces);
        let by_key = key.and_then(|key| self.slots.get(&key)).filter(|slot| !habits.rekeyed.contains(&slot.topic));
        let slot = by_trace.or(by_key).filter(|slot| among.contains(&slot.aborted_in))?;
        let abort = self.all.get(&slot.aborted_in)?;
        let is_repeated = slot.committed_in >= Some(abort.since);
        Some(Naming {
            number: slot.aborted_in,
            abort,
            is_traced: by_trace.is_some(),
            is_repeated,
            entity: slot.entity,
            is_superseded: self.is_committed(slot.entity, abort),
        })
    }

    /// Whether all of these aborts are still known, and pass the test.
    pub(super) fn all_pass(&self, among: &RangeInclusive<i64>, test: impl Fn(&Abort) -> bool) -> bool {
        self.forgotten < Some(*among.start()) && self.all.range(among.clone()).all(|(_, abort)| test(abort))
    }

    /// Whether the abort had results, and each was written again with its trace id, its key or its content. `counts` says
    /// which of those three count.
    pub(super) fn is_repeated(&self, abort: &Abort, counts: [bool; 3]) -> bool {
        let is_repeated = |output: &Output| {
            let mut kinds = kinds(output).into_iter().zip(counts);
            kinds.any(|(mark, counts)| counts && mark.is_some_and(|mark| self.is_committed(mark, abort)))
        };
        has_results(abort) && abort.outputs.iter().all(is_repeated)
    }

    fn is_committed(&self, mark: Mark, abort: &Abort) -> bool {
        self.slots.get(&mark).is_some_and(|slot| slot.committed_in >= Some(abort.since))
    }
}

fn has_results(abort: &Abort) -> bool {
    abort.has_all_outputs && !abort.outputs.is_empty()
}
