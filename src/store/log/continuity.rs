//! Checks that the segments which recovery does not scan are contiguous. Otherwise readers would silently skip the
//! records of a missing, truncated or replaced file.

use std::sync::Arc;

use oncelog_engine::Offset;
use oncelog_engine::log::segments::FileKind;

use crate::StoreError;
use crate::log::open::LogFacts;
use crate::log::recover::{ends_at, starting_point};
use crate::log::segment::Segment;
use crate::log::window::{Walked, Window, as_u64};

const WALK_BYTES: usize = 16 * 1024;

/// A segment larger than this must have index entries, so an empty index has been lost.
const UNINDEXED_BYTES: u64 = 4 * 1024 * 1024;

/// Checks that each unscanned segment ends where the next begins. After a clean shutdown this covers all segments, and
/// the last must end at `trusted`. Only the last entry of each index and the batches after it are read. An index that
/// does not match its segment is rebuilt.
pub(super) fn check_sealed(
    segments: &[Arc<Segment>],
    facts: &LogFacts<'_>,
    trusted: Option<Offset>,
) -> Result<(), StoreError> {
    let unscanned = match trusted {
        Some(_) => segments.len(),
        None => starting_point(segments, facts)?.0,
    };
    let ends = segments.iter().skip(1).map(|next| Some(next.base)).chain([trusted]);
    for (segment, end) in segments.iter().zip(ends).take(unscanned) {
        let Some(end) = end.filter(|_| !is_vouched_for(segment)) else { continue };
        let was_open = segment.is_open();
        check_end(segment, end)?;
        if !was_open && segment.base < segments.last().map_or(0, |last| last.base) {
            // A log may have a thousand segments, and this one may never be read.
            segment.close_file();
        }
    }
    Ok(())
}

/// A disk with checksums loses nothing unnoticed, and there the check would download from every segment.
fn is_vouched_for(segment: &Segment) -> bool {
    let has = |kind| segment.disk().exists(&segment.location.path(segment.base, kind)).is_ok_and(|exists| exists);
    segment.disk().is_replicated() && has(FileKind::OffsetIndex) && has(FileKind::TimeIndex)
}

/// Checks that a segment's batches end exactly at `end`.
pub(super) fn check_end(segment: &Segment, end: Offset) -> Result<(), StoreError> {
    if segment.bytes() == 0 && segment.base == end {
        return Ok(());
    }
    let mut window = segment.window(segment.bytes(), WALK_BYTES)?;
    let from = match last_indexed_position(segment, &mut window)? {
        Some(from) => from,
        None => {
            segment.rebuild_indexes()?;
            last_indexed_position(segment, &mut window)?.unwrap_or(0)
        }
    };
    let mut pos = from;
    let mut reached = segment.base;
    loop {
        match window.walk(pos)? {
            Walked::Batch(header, size) => {
                reached = header.next_offset();
                pos = pos.saturating_add(as_u64(size));
            }
            Walked::End => break,
            Walked::WouldBlock => return Err(segment.damaged(pos, "cannot be read")),
            Walked::Flawed(flaw) => return Err(segment.damaged(pos, &format!("{flaw:?} below the recovery point"))),
        }
    }
    if reached == end {
        return Ok(());
    }
    let why = format!("the segment ends at offset {reached}, though the log continues at offset {end}");
    Err(segment.damaged(pos, &why))
}

/// Returns the position in the last offset index entry, or `None` if either index does not match the segment.
fn last_indexed_position(segment: &Segment, window: &mut Window) -> Result<Option<u64>, StoreError> {
    let offsets = segment.offsets.last(segment.disk());
    let times = segment.times.last(segment.disk());
    let (Ok((_, last)), Ok((_, latest))) = (offsets, times) else {
        // An unreadable index is rebuilt like a wrong one.
        return Ok(None);
    };
    let at = |relative: i32| segment.base.saturating_add(i64::from(relative));
    let pos = match last {
        None if segment.bytes() > UNINDEXED_BYTES => return Ok(None),
        None => 0,
        Some(entry) => {
            let pos = u64::try_from(entry.position).unwrap_or(u64::MAX);
            if pos == 0 || pos >= segment.bytes() || !ends_at(window, pos, at(entry.relative_offset))? {
                return Ok(None);
            }
            pos
        }
    };
    if let Some(entry) = latest {
        let holder = segment.batch_with(at(entry.relative_offset), segment.bytes())?;
        let fits = |holder: &oncelog_engine::batch::BatchHeader| {
            holder.last_offset() == at(entry.relative_offset) && holder.max_timestamp == entry.timestamp
        };
        if !holder.as_ref().is_some_and(fits) {
            return Ok(None);
        }
    }
    Ok(Some(pos))
}
