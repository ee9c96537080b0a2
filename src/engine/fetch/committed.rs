//! What a topic with `isolation.level=read_committed` leaves out of a Fetch response (T-519).

use std::collections::VecDeque;
use std::ops::Range;

use crate::batch::{self, BatchHeader};
use crate::known_bugs::{Bug, is_in};
use crate::partition::AbortedTxn;
use crate::{Offset, SortedMap};

/// How many hidden stretches a log remembers. Each consumer that is within a long one needs an entry.
const KEPT_STRETCHES: usize = 64;

/// Aborted transactions, arranged to tell their batches from all others.
#[derive(Debug, Default)]
pub struct AbortedSet {
    /// The offset of each marker, by producer id and first offset.
    markers: SortedMap<(i64, Offset), Offset>,
}

impl AbortedSet {
    pub fn of(aborted: &[AbortedTxn]) -> Self {
        Self { markers: aborted.iter().map(|txn| ((txn.producer_id, txn.first_offset), txn.last_offset)).collect() }
    }

    pub fn is_empty(&self) -> bool {
        self.markers.is_empty()
    }

    /// Whether the batch holds records of one of them. A marker does not.
    pub fn has(&self, header: &BatchHeader) -> bool {
        if !header.is_transactional() || header.is_control() {
            return false;
        }
        let begun = (header.producer_id, Offset::MIN)..=(header.producer_id, header.last_offset());
        let latest = self.markers.range(begun).next_back();
        latest.is_some_and(|(_, marker)| header.base_offset < *marker || is_in(Bug::AbortHidesLaterBatches))
    }

    /// Whether a consumer that may read up to `limit` does not get the batch. Markers are sent, because they carry its
    /// position to the end. Some clients loop on a batch that compaction has emptied, so only the last one is sent.
    fn hides(&self, header: &BatchHeader, limit: Offset) -> bool {
        self.has(header) || header.count == 0 && header.next_offset() < limit
    }

    /// Removes the hidden batches from these whole ones. It copies nothing if none is hidden.
    pub fn filter(&self, batches: bytes::Bytes, limit: Offset) -> bytes::Bytes {
        if !batch::walk(&batches).any(|(header, _)| self.hides(&header, limit)) {
            return batches;
        }
        let mut bytes = Vec::from(batches);
        let mut read = 0_usize;
        let mut kept = 0_usize;
        while let Some((header, place)) = bytes.get(read..).and_then(|rest| batch::walk(rest).next()) {
            let end = read.saturating_add(place.len());
            if !self.hides(&header, limit) {
                bytes.copy_within(read..end, kept);
                kept = kept.saturating_add(place.len());
            }
            read = end;
        }
        bytes.truncate(kept);
        bytes.shrink_to_fit();
        bytes.into()
    }
}

/// The stretches of a log in which recent reads found only hidden batches.
///
/// A scan that a download has interrupted continues where it had ended, and later consumers need none. What is hidden
/// below the last stable offset stays so.
#[derive(Debug, Clone, Default)]
pub struct AbortedOffsetRanges(VecDeque<Range<Offset>>);

impl AbortedOffsetRanges {
    /// Returns the first offset at or above `from` that is not known to be hidden.
    pub fn end_from(&self, from: Offset) -> Offset {
        self.0.iter().find(|stretch| stretch.contains(&from)).map_or(from, |stretch| stretch.end)
    }

    /// Joins the stretch with those that it touches, and forgets the one that has not grown for the longest time.
    pub fn add(&mut self, mut new: Range<Offset>) {
        if is_in(Bug::ScanResumedTooFar) {
            new.end = new.end.saturating_add(1);
        }
        self.0.retain(|known| {
            let is_apart = known.end < new.start || new.end < known.start;
            if !is_apart {
                new = known.start.min(new.start)..known.end.max(new.end);
            }
            is_apart
        });
        if self.0.len() == KEPT_STRETCHES {
            self.0.pop_front();
        }
        self.0.push_back(new);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::samples::{assemble, header};

    /// `a` and `b` are batches of two transactional producers, `A` and `B` their markers, `-` is a batch without a
    /// transaction, and `0` an empty one. Each takes one offset.
    fn log(kinds: &str) -> bytes::Bytes {
        let batch = |(base_offset, kind): (Offset, char)| {
            let (attributes, producer_id) = match kind {
                'a' => (0x10, 1),
                'b' => (0x10, 2),
                'A' => (0x30, 1),
                'B' => (0x30, 2),
                _ => (0, 1),
            };
            let count = i32::from(kind != '0');
            assemble(&BatchHeader { base_offset, attributes, producer_id, count, ..header(1) }, b"records")
        };
        (0..).zip(kinds.chars()).flat_map(batch).collect()
    }

    #[test]
    fn only_aborted_and_empty_batches_are_left_out() {
        for (kinds, aborted, shown) in [
            ("aaA", &[][..], &[0, 1, 2][..]),
            ("aaA", &[(1, 0, 2)], &[2]),
            ("aAaAaA", &[(1, 2, 3)], &[0, 1, 3, 4, 5]),
            ("abAbB", &[(2, 1, 4)], &[0, 2, 4]),
            ("a-a", &[(1, 0, 9)], &[1]),
            ("aa", &[(1, -5, 9)], &[]),
            ("0-00", &[], &[1, 3]),
        ] {
            let entry = |&(producer_id, first_offset, last_offset)| AbortedTxn {
                producer_id,
                first_offset,
                last_offset,
                last_stable_offset: 0,
            };
            let set = AbortedSet::of(&aborted.iter().map(entry).collect::<Vec<_>>());
            let bytes = set.filter(log(kinds), Offset::try_from(kinds.len()).unwrap());
            let found: Vec<Offset> = batch::walk(&bytes).map(|(header, _)| header.base_offset).collect();
            assert_eq!(found, shown, "T-519: {kinds}");
            assert_eq!(batch::walk(&bytes).last().map_or(0, |(_, place)| place.end), bytes.len(), "{kinds}");
        }
    }

    #[test]
    fn stretches_are_joined_and_bounded() {
        let mut stretches = AbortedOffsetRanges::default();
        for stretch in [10..20, 30..40, 20..30, 50..60] {
            stretches.add(stretch);
        }
        assert_eq!([9, 10, 35, 40, 55].map(|from| stretches.end_from(from)), [9, 40, 40, 40, 60]);
        for start in (100..).step_by(10).take(KEPT_STRETCHES - 1) {
            stretches.add(start..start + 5);
        }
        assert_eq!([10, 50].map(|from| stretches.end_from(from)), [10, 60]);
    }
}
