//! Tells the records that a share group may get from the rest of what a ShareFetch has read (G-705).

use std::ops::Range;

use bytes::Bytes;

use super::AcquiredRange;
use crate::Offset;
use crate::batch::thin::each_record;
use crate::batch::{BatchHeader, RecordsError, walk};
use crate::fetch::committed::AbortedSet;
use crate::known_bugs::{Bug, is_in};
use crate::partition::AbortedTxn;

/// No group may lock more records than this, so further ranges would be of no use.
const MAX_RANGES: usize = 10_000;

/// The part of a log that a ShareFetch has read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareOffer {
    /// An offset in here that is in none of `batches` is never to be delivered: a marker, an aborted record or a gap.
    pub covered: Range<Offset>,
    /// In ascending order. A batch that compaction has thinned is listed by its consecutive records.
    pub batches: Vec<Range<Offset>>,
}

impl ShareOffer {
    /// Removes the batches of these transactions from what was read up to `end`. Clients of share groups do not do that.
    pub fn without_aborted(bytes: Bytes, aborted: &[AbortedTxn], end: Offset) -> Bytes {
        if is_in(Bug::AbortedRecordsOffered) { bytes } else { AbortedSet::of(aborted).filter(bytes, end) }
    }

    /// Describes whole batches that were read for `covered`, of which nothing below `from` is to be delivered.
    pub fn of(covered: Range<Offset>, from: Offset, bytes: &[u8]) -> Result<Self, RecordsError> {
        let mut batches = Vec::new();
        for (header, place) in walk(bytes).filter(|(header, _)| !header.is_control() && header.count != 0) {
            if batches.len() > MAX_RANGES {
                break;
            } else if is_thinned(&header) && !is_in(Bug::GapsAcquired) {
                add_records(&mut batches, bytes.get(place).unwrap_or_default(), &header, from)?;
            } else {
                batches.push(header.base_offset.max(from)..header.next_offset());
            }
        }
        Ok(Self { covered, batches }.first(MAX_RANGES))
    }

    /// Whether [`Self::of`] must read the records of a batch, which may mean decompressing them.
    pub fn takes_long(bytes: &[u8]) -> bool {
        walk(bytes).any(|(header, _)| is_thinned(&header))
    }

    /// Returns the offer up to the end of its first `count` batches.
    #[must_use]
    pub fn first(mut self, count: usize) -> Self {
        if let Some(next) = self.batches.get(count) {
            self.covered.end = next.start;
            self.batches.truncate(count);
        }
        self
    }

    /// Counts the offsets that could be acquired.
    pub fn records(&self) -> i64 {
        self.batches.iter().map(|batch| batch.end.saturating_sub(batch.start)).sum()
    }
}

fn is_thinned(header: &BatchHeader) -> bool {
    (1..header.next_offset().saturating_sub(header.base_offset)).contains(&header.count.into())
}

fn add_records(
    ranges: &mut Vec<Range<Offset>>,
    batch: &[u8],
    header: &BatchHeader,
    from: Offset,
) -> Result<(), RecordsError> {
    each_record(batch, header, |record| {
        let next = record.offset.saturating_add(1);
        let has_room = ranges.len() <= MAX_RANGES;
        match ranges.last_mut() {
            _ if record.offset < from || !has_room => {}
            Some(last) if last.end == record.offset && last.start >= header.base_offset => last.end = next,
            Some(_) | None => ranges.push(record.offset..next),
        }
    })
}

/// Returns the position of the batches in `bytes` from the first to the last that has an acquired record.
pub fn bytes_to_send(bytes: &[u8], acquired: &[AcquiredRange]) -> Range<usize> {
    let Some((first, last)) = acquired.first().zip(acquired.last()) else { return 0..0 };
    let overlaps =
        |header: &BatchHeader| header.next_offset() > first.offsets.start && header.base_offset < last.offsets.end;
    let within = walk(bytes).filter(|(header, _)| overlaps(header)).map(|(_, place)| place);
    within.reduce(|all, next| all.start..next.end).unwrap_or_default()
}
