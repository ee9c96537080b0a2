//! What a log shows of its traffic, from which the gap after a restore is estimated: its peak rate and its last write.

use std::path::Path;
use std::sync::Arc;

use oncelog_engine::Offset;
use oncelog_engine::batch::BatchHeader;
use oncelog_engine::log::incarnations::wall_ms_of;
use oncelog_engine::log::loss::PeakRate;
use oncelog_engine::log::{SegmentSpan, TimeEntry};

use crate::StoreError;
use crate::disk::Disk;
use crate::log::retention::{list_segments, modified_ms};
use crate::log::segment::{Indexes, LogDir, Segment};
use crate::log::window::{Walked, as_u64};
use crate::log::{Log, ReadMode};

/// The peak is that of this many last segments, because a cluster may have to download their indexes.
const RATE_SEGMENTS: usize = 16;
/// A segment whose index has fewer entries has few batches, or only small ones. Their headers are read instead.
const FEW_ENTRIES: u64 = 16;
const MAX_HEADS: usize = 2_048;
const WALK_BYTES: usize = 16 * 1024;

impl Log {
    /// Returns the most records that the log has got in a second, by their timestamps. It counts offsets, because compaction
    /// may have removed the records.
    pub fn peak_rate(&self) -> Result<i64, StoreError> {
        let segments = self.shared.segments();
        let spans = self.extents();
        let unused = self.reader().restore_gaps().unused();
        let mut rate = PeakRate::default();
        let mut reached = None;
        let mut add = |wall_ms: i64, offset: Offset| {
            rate.add(wall_ms, reached.replace(offset).map_or(0, |reached| unused.used_in(reached..offset)));
        };
        for (segment, span) in segments.iter().zip(&spans).skip(spans.len().saturating_sub(RATE_SEGMENTS)) {
            let was_open = segment.is_open();
            match self.add_traffic(segment, span, &mut add) {
                Ok(()) => {}
                // Damage in an old segment must not keep the whole partition out of service.
                Err(error @ StoreError::Damaged(_)) if segment.base < self.active.base => {
                    tracing::warn!(%error, "the estimate for the gap of a restore leaves out a segment");
                }
                Err(error) => return Err(error),
            }
            if !was_open && segment.base < self.active.base {
                segment.close_file();
            }
        }
        Ok(rate.per_second)
    }

    fn add_traffic(
        &self,
        segment: &Segment,
        span: &SegmentSpan,
        add: &mut dyn FnMut(i64, Offset),
    ) -> Result<(), StoreError> {
        if segment.offsets.last(segment.disk())?.0 < FEW_ENTRIES {
            for head in self.reader().heads(&(span.base..span.end), MAX_HEADS)? {
                let header = head.header;
                if header.count > 0 && header.max_timestamp >= 0 {
                    add(header.first_timestamp(), header.base_offset);
                    add(header.max_timestamp, header.next_offset());
                }
            }
            return Ok(());
        }
        segment.times.each_after(segment.disk(), &|_| false, ReadMode::Block, &mut |entry: TimeEntry| {
            add(entry.timestamp, segment.base.saturating_add(entry.relative_offset.into()));
            true
        })?;
        if let Some((wall_ms, _)) = segment.largest()? {
            add(wall_ms, span.end);
        }
        Ok(())
    }
}

/// What the files of a log show of its end.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LastWrite {
    /// The log has reached this offset.
    pub end: Offset,
    /// The log was written at this time or later.
    pub wall_ms: i64,
}

/// Reads the last batch headers of a log that is not open. It changes nothing, and stops at damage.
pub fn last_write(disk: &Arc<dyn Disk>, dir: &Path) -> Result<LastWrite, StoreError> {
    let spans = list_segments(&**disk, dir)?;
    let mut found = LastWrite { end: spans.last().map_or(0, |span| span.base), wall_ms: 0 };
    let Some(span) = spans.iter().rfind(|span| span.bytes > 0) else { return Ok(found) };
    let location = LogDir { disk: Arc::clone(disk), dir: dir.to_path_buf() };
    let segment = Segment::new(&location, span.base, span.bytes, &Indexes::Found { aborted: false });
    let mut pos = match segment.start_for(Offset::MAX) {
        Err(StoreError::Damaged(_)) => 0,
        pos => pos?,
    };
    let mut window = segment.window(span.bytes, WALK_BYTES)?;
    let mut last: Option<BatchHeader> = None;
    while let Walked::Batch(header, size) = window.walk(pos)? {
        // No checksum covers a base offset, so it counts only if it continues the log.
        let is_in_place = match last {
            Some(last) => header.base_offset == last.next_offset(),
            None => (0..=i32::MAX.into()).contains(&header.base_offset.saturating_sub(span.base)),
        };
        if !is_in_place {
            break;
        }
        last = Some(header);
        pos = pos.saturating_add(as_u64(size));
    }
    if let Some(last) = last {
        found.end = found.end.max(last.next_offset());
        // A copy can have a later modification time, and a client's clock can be ahead. Both at once are unlikely.
        found.wall_ms =
            last.max_timestamp.max(wall_ms_of(last.leader_epoch)).min(modified_ms(&**disk, &segment.path())?);
    }
    Ok(found)
}
