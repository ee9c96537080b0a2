//! Looks up offsets by timestamp (T-520 to T-526).

use std::ops::Range;
use std::sync::Arc;

use oncelog_engine::Offset;
use oncelog_engine::batch::{BatchHeader, CodecBudget, RecordsError};
use oncelog_engine::log::TimeEntry;
use oncelog_engine::log::restore_gaps::RestoreGaps;
use oncelog_engine::log::timestamps::first_at_or_after;

use crate::StoreError;
use crate::log::LogReader;
use crate::log::index_file::Lookup;
use crate::log::locate::Located;
use crate::log::reader::LogRead;
use crate::log::segment::Segment;
use crate::log::window::{Peeked, Walked, as_u64};
use crate::log::{ReadMode, ReadOutcome};

const WALK_BYTES: usize = 32 * 1024;
/// In a cluster, a search downloads the time indexes of this many segments side by side.
const PREFETCHED_SEGMENTS: usize = 16;

/// A record found by its timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimestampOffset {
    pub timestamp: i64,
    pub offset: Offset,
    pub leader_epoch: i32,
}

/// The result of a lookup by timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimestampSearch {
    Found(TimestampOffset),
    Nothing,
    /// A batch that may hold the record exceeds the decompression limit.
    BeyondReach,
}

impl TimestampSearch {
    pub fn found(self) -> Option<TimestampOffset> {
        match self {
            Self::Found(found) => Some(found),
            Self::Nothing | Self::BeyondReach => None,
        }
    }
}

impl LogReader {
    /// Finds the first record whose timestamp is at least `wanted`, including control records (T-526, F-763). `within`
    /// runs from the log start to the reader's limit. It blocks. Only batches that may hold the record are read and
    /// decompressed, up to the limit in `reach`.
    pub fn offset_for_timestamp(
        &self,
        wanted: i64,
        within: Range<Offset>,
        reach: CodecBudget,
    ) -> Result<TimestampSearch, StoreError> {
        self.steady(ReadMode::Block, || TimestampSearch::Nothing, || self.find_timestamp(wanted, &within, reach))
    }

    fn find_timestamp(
        &self,
        wanted: i64,
        within: &Range<Offset>,
        reach: CodecBudget,
    ) -> Result<TimestampSearch, StoreError> {
        let segments = self.shared.segments();
        for (at, segment) in segments.iter().enumerate() {
            prefetch_time_indexes(&segments, at);
            if is_below(&segments, at, within.start)
                || segment.largest()?.is_none_or(|(timestamp, _)| timestamp < wanted)
            {
                continue;
            }
            if segment.base >= within.end {
                break;
            }
            let end = segments.get(at.saturating_add(1)).map(|next| next.base);
            match self.search(segment, end, wanted, within, reach)? {
                TimestampSearch::Found(found) if found.offset >= within.end => return Ok(TimestampSearch::Nothing),
                TimestampSearch::Nothing => {}
                sought @ (TimestampSearch::Found(_) | TimestampSearch::BeyondReach) => return Ok(sought),
            }
        }
        Ok(TimestampSearch::Nothing)
    }

    /// Searches one segment. The next one begins at `end`.
    fn search(
        &self,
        segment: &Arc<Segment>,
        end: Option<Offset>,
        wanted: i64,
        within: &Range<Offset>,
        reach: CodecBudget,
    ) -> Result<TimestampSearch, StoreError> {
        let from = start_of_search(segment, wanted)?.max(within.start);
        let Located::At(mut chain) = self.locate(segment, end, from, ReadMode::Block)? else {
            return Ok(TimestampSearch::Nothing);
        };
        let mut window = chain.window(WALK_BYTES);
        let gaps = self.restore_gaps();
        // A batch is verified even if it is passed over, because its largest timestamp may be damaged.
        while chain.reached < within.end
            && let Some((header, size)) = chain.next_verified(&mut window)?
            && header.base_offset < within.end
        {
            if header.max_timestamp >= wanted && !gaps.contains(header.base_offset) {
                let Peeked::Bytes(batch) = window.view(chain.pos, size)? else {
                    return Err(segment.damaged(chain.pos, "cannot be read"));
                };
                let leader_epoch = header.leader_epoch;
                match first_at_or_after(batch, wanted, within.start, reach) {
                    Ok(Some((timestamp, offset))) => {
                        return Ok(TimestampSearch::Found(TimestampOffset { timestamp, offset, leader_epoch }));
                    }
                    Ok(None) => {}
                    Err(RecordsError::OverBudget) => return Ok(TimestampSearch::BeyondReach),
                    Err(broken) => return Err(segment.damaged(chain.pos, &format!("{broken:?}"))),
                }
            }
            chain.pass(&header, size);
        }
        Ok(TimestampSearch::Nothing)
    }

    /// Finds the first record with the log's largest timestamp, if it is inside `within` (T-522). It blocks.
    pub fn max_timestamp(&self, within: Range<Offset>, reach: CodecBudget) -> Result<TimestampSearch, StoreError> {
        self.steady(ReadMode::Block, || TimestampSearch::Nothing, || self.find_max_timestamp(&within, reach))
    }

    fn find_max_timestamp(&self, within: &Range<Offset>, reach: CodecBudget) -> Result<TimestampSearch, StoreError> {
        let mut largest = None;
        let gaps = self.restore_gaps();
        let gaps_end = self.shared.progress.lock().gaps_end;
        let segments = self.shared.segments();
        for (at, segment) in segments.iter().enumerate() {
            prefetch_time_indexes(&segments, at);
            // The files of a segment below the log start may be deleted already.
            if is_below(&segments, at, within.start) {
                continue;
            }
            largest = largest.max(match segment.largest()? {
                Some((timestamp, offset))
                    if (offset < gaps_end || gaps.contains(offset)) && Some(timestamp) > largest =>
                {
                    largest_with_record(segment, timestamp, offset, &gaps)?
                }
                found => found.map(|(timestamp, _)| timestamp),
            });
        }
        match largest {
            Some(timestamp) => self.find_timestamp(timestamp, within, reach),
            None => Ok(TimestampSearch::Nothing),
        }
    }

    /// Returns the leader epoch of the batch that holds `offset`. It blocks.
    pub fn epoch_at(&self, offset: Offset) -> Result<Option<i32>, StoreError> {
        let limit = Offset::MAX;
        let mode = ReadMode::Block;
        let request = LogRead { from: offset, limit, max_bytes: 0, at_least_one: true, memory_bytes: 0, mode };
        Ok(match self.read(&request)? {
            ReadOutcome::TooLarge(header) => Some(header.leader_epoch),
            ReadOutcome::Bytes { bytes, .. } => BatchHeader::read(&bytes).map(|header| header.leader_epoch),
            ReadOutcome::WouldBlock | ReadOutcome::Gone => None,
        })
    }
}

/// Returns the largest timestamp of a segment's readable records. The batch at `offset` has the segment's largest
/// `timestamp`, but may have lost all its records to compaction, or be in the gap of a restore.
fn largest_with_record(
    segment: &Segment,
    timestamp: i64,
    offset: Offset,
    gaps: &RestoreGaps,
) -> Result<Option<i64>, StoreError> {
    let is_readable = |header: BatchHeader| header.count > 0 && !gaps.contains(header.base_offset);
    if segment.batch_with(offset, segment.bytes())?.is_some_and(is_readable) {
        return Ok(Some(timestamp));
    }
    let mut window = segment.window(segment.bytes(), WALK_BYTES)?;
    let mut pos = 0_u64;
    let mut largest = None;
    while let Walked::Batch(header, size) = window.walk(pos)? {
        largest = largest.max(Some(header.max_timestamp).filter(|timestamp| is_readable(header) && *timestamp >= 0));
        pos = pos.saturating_add(as_u64(size));
    }
    Ok(largest)
}

fn prefetch_time_indexes(segments: &[Arc<Segment>], at: usize) {
    if at.is_multiple_of(PREFETCHED_SEGMENTS) {
        segments.iter().skip(at).take(PREFETCHED_SEGMENTS).for_each(|segment| segment.prefetch_largest());
    }
}

/// Whether segment number `at` is entirely below `offset`.
fn is_below(segments: &[Arc<Segment>], at: usize, offset: Offset) -> bool {
    segments.get(at.saturating_add(1)).is_some_and(|next| next.base <= offset)
}

/// Returns an offset before which all timestamps are less than `wanted`. The time index has no checksum, so an entry
/// counts only if its batch confirms it.
fn start_of_search(segment: &Segment, wanted: i64) -> Result<Offset, StoreError> {
    let holds = |entry: &TimeEntry| entry.timestamp <= wanted;
    let Lookup::Found((Some(entry), _)) = segment.times.around(segment.disk(), &holds, ReadMode::Block)? else {
        return Ok(segment.base);
    };
    let offset = segment.base.saturating_add(i64::from(entry.relative_offset));
    let holder = segment.batch_with(offset, segment.bytes())?;
    let confirms = |holder: &BatchHeader| holder.last_offset() == offset && holder.max_timestamp == entry.timestamp;
    Ok(holder.filter(confirms).map_or(segment.base, |holder| holder.base_offset))
}
