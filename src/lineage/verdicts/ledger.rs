//! The verdicts of one partition, as ranges that do not overlap.

use std::ops::Range;

use oncelog_engine::Offset;

use super::reasons::{Reason, Verdict};

#[derive(Debug, Clone)]
pub(super) struct Segment {
    pub(super) offsets: Range<Offset>,
    pub(super) reason: Reason,
    /// Whether it got its verdict within the audited time.
    pub(super) counts: bool,
    /// Not every offset is a record, and only some ranges are counted.
    pub(super) records: Option<u64>,
}

#[derive(Default)]
pub(super) struct Ledger(pub(super) Vec<Segment>);

impl Segment {
    fn part(&self, offsets: Range<Offset>) -> Self {
        Self { records: self.records.filter(|_| offsets == self.offsets), offsets, ..self.clone() }
    }
}

impl Ledger {
    pub(super) fn at(&self, offset: Offset) -> Option<&Reason> {
        let found = self.0.get(self.0.partition_point(|segment| segment.offsets.end <= offset))?;
        found.offsets.contains(&offset).then_some(&found.reason)
    }

    /// `choose` gets the reason that each part of the offsets has, and returns its new one if it changes.
    pub(super) fn paint(
        &mut self,
        offsets: Range<Offset>,
        counts: bool,
        records: Option<u64>,
        choose: &dyn Fn(Option<&Reason>) -> Option<Reason>,
    ) {
        if offsets.is_empty() {
            return;
        }
        // The neighbours are taken too, so that they can merge.
        let first = self.0.partition_point(|segment| segment.offsets.end < offsets.start);
        let end = self.0.partition_point(|segment| segment.offsets.start <= offsets.end);
        let fresh = |part: Range<Offset>, old: Option<&Reason>| {
            let records = records.filter(|_| part == offsets);
            choose(old).map(|reason| Segment { offsets: part, reason, counts, records })
        };
        let mut parts = Vec::new();
        let mut at = offsets.start;
        for old in self.0.get(first..end).unwrap_or_default() {
            let shared = old.offsets.start.max(offsets.start)..old.offsets.end.min(offsets.end);
            append(&mut parts, fresh(at..shared.start, None));
            match fresh(shared.clone(), Some(&old.reason)).filter(|_| !shared.is_empty()) {
                Some(new) => {
                    append(&mut parts, Some(old.part(old.offsets.start..shared.start)));
                    append(&mut parts, Some(new));
                    append(&mut parts, Some(old.part(shared.end..old.offsets.end)));
                }
                None => append(&mut parts, Some(old.clone())),
            }
            at = shared.end;
        }
        append(&mut parts, fresh(at..offsets.end, None));
        self.0.splice(first..end, parts);
    }

    /// Gives a reason to the offsets that have none.
    pub(super) fn fill(&mut self, offsets: Range<Offset>, counts: bool, reason: &Reason) {
        self.paint(offsets, counts, None, &|old| old.is_none().then(|| reason.clone()));
    }

    /// Joins ranges until at most `most` are left. The earliest ones of the audited time stay as they are.
    pub(super) fn shorten(&mut self, most: usize) {
        if self.0.len() <= most {
            return;
        }
        let earlier = self.0.iter().take_while(|segment| !segment.counts).count();
        let joined = if earlier > most / 4 { 0..earlier } else { most / 2..self.0.len() };
        let all: Vec<Segment> = self.0.drain(joined.clone()).collect();
        let (Some(first), Some(last)) = (all.first(), all.last()) else { return };
        let worst = all.iter().filter(|segment| segment.counts).map(|segment| segment.reason.verdict()).max();
        let segment = Segment {
            offsets: first.offsets.start..last.offsets.end,
            reason: Reason::Many(worst.unwrap_or(Verdict::Unverified)),
            counts: worst.is_some(),
            records: None,
        };
        self.0.insert(joined.start, segment);
    }
}

fn append(parts: &mut Vec<Segment>, next: Option<Segment>) {
    let Some(next) = next.filter(|next| !next.offsets.is_empty()) else { return };
    match parts.last_mut() {
        Some(last)
            if last.offsets.end == next.offsets.start && last.counts == next.counts && last.reason == next.reason =>
        {
            last.offsets.end = next.offsets.end;
            last.records = last.records.zip(next.records).map(|(one, other)| one + other);
        }
        Some(_) | None => parts.push(next),
    }
}
