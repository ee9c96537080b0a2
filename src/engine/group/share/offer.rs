//! Tells the records that a share group may get from the rest of what a ShareFetch has read (G-705).

use std::ops::Range;

use super::Acquired;
use crate::batch::thin::each_record;
use crate::batch::{Header, RecordsError};
use crate::known_bugs::{Bug, is_in};
use crate::{Offset, SortedSet};

/// No group may lock more records than this, so further ranges would be of no use.
const MAX_RANGES: usize = 10_000;

/// The part of a log that a ShareFetch has read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Offer {
    /// An offset in here that is in none of `batches` is never to be delivered: a marker, an aborted record or a gap.
    pub covered: Range<Offset>,
    /// In ascending order. A batch that compaction has thinned is listed by its consecutive records.
    pub batches: Vec<Range<Offset>>,
}

impl Offer {
    /// Describes whole batches that were read for `covered`, of which nothing below `from` is to be delivered. `aborted`
    /// has the producer id and first offset of each transaction to leave out, in the order of the offsets. Clients of
    /// share groups do not filter those themselves.
    pub fn of(
        covered: Range<Offset>,
        from: Offset,
        bytes: &[u8],
        aborted: &[(i64, Offset)],
    ) -> Result<Self, RecordsError> {
        let mut ahead = aborted.iter().filter(|_| !is_in(Bug::AbortedRecordsOffered)).peekable();
        let mut aborting = SortedSet::new();
        let mut batches = Vec::new();
        for (header, place) in headers(bytes) {
            while let Some((producer_id, _)) = ahead.next_if(|(_, first)| *first <= header.last_offset()) {
                aborting.insert(*producer_id);
            }
            if header.is_control() {
                aborting.remove(&header.producer_id);
            } else if batches.len() > MAX_RANGES {
                break;
            } else if header.count == 0 || header.is_transactional() && aborting.contains(&header.producer_id) {
                continue;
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
        headers(bytes).any(|(header, _)| is_thinned(&header))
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

fn is_thinned(header: &Header) -> bool {
    (1..header.next_offset().saturating_sub(header.base_offset)).contains(&header.count.into())
}

fn add_records(
    ranges: &mut Vec<Range<Offset>>,
    batch: &[u8],
    header: &Header,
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
pub fn bytes_to_send(bytes: &[u8], acquired: &[Acquired]) -> Range<usize> {
    let Some((first, last)) = acquired.first().zip(acquired.last()) else { return 0..0 };
    let overlaps =
        |header: &Header| header.next_offset() > first.offsets.start && header.base_offset < last.offsets.end;
    let within = headers(bytes).filter(|(header, _)| overlaps(header)).map(|(_, place)| place);
    within.reduce(|all, next| all.start..next.end).unwrap_or_default()
}

/// Walks whole batches, each with its position.
fn headers(bytes: &[u8]) -> impl Iterator<Item = (Header, Range<usize>)> {
    let mut at = 0_usize;
    std::iter::from_fn(move || {
        let header = Header::read(bytes.get(at..)?)?;
        let end = at.checked_add(header.size()?).filter(|end| *end <= bytes.len())?;
        Some((header, std::mem::replace(&mut at, end)..end))
    })
}
