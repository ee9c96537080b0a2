//! Tells the offsets that compaction has removed from a damaged base offset, which no checksum covers.
//!
//! Compaction lists the batches that follow a gap in the segment's `.gaps` file. The last entry holds the length and the
//! end offset of the segment, so a file that belongs to another version of the segment is ignored.

use std::ops::Range;
use std::sync::Arc;

use oncelog_engine::Offset;
use oncelog_engine::batch::BatchHeader;
use oncelog_engine::log::GapEntry;

use crate::StoreError;
use crate::disk::File;
use crate::log::ReadMode;
use crate::log::segment::Segment;
use crate::log::window::{Walked, Window, as_u64};

/// This many entries are in memory at a time.
const LOADED_ENTRIES: usize = 2048;

const LOOKAHEAD_BYTES: usize = 8 * 1024;

/// Where offsets may be missing in one segment. Only `Nowhere` answers without blocking.
pub(super) struct Gaps {
    /// The offset at which the next segment begins.
    end: Option<Offset>,
    file: Arc<dyn File>,
    kind: Kind,
}

enum Kind {
    Nowhere,
    /// Holds all entries for the batches that begin within these bytes.
    Listed(Range<u64>, Vec<GapEntry>),
    /// The segment was compacted and has no usable list. A batch must then only fit between its neighbors.
    Unlisted(Window),
}

impl Gaps {
    /// For a segment that is known to have all its offsets.
    pub(super) fn nowhere(file: Arc<dyn File>, end: Option<Offset>) -> Self {
        Self { end, file, kind: Kind::Nowhere }
    }

    /// Looks for the segment's list. Without one, offsets may be missing only if it begins below `gaps_end`.
    pub(super) fn of(
        segment: &Segment,
        file: Arc<dyn File>,
        end: Option<Offset>,
        gaps_end: Offset,
    ) -> Result<Self, StoreError> {
        let mut gaps = Self::nowhere(file, end);
        if end.is_some() && listed_end(segment)? == end {
            gaps.kind = Kind::Listed(0..0, Vec::new());
        } else if segment.base < gaps_end {
            gaps.kind = gaps.unlisted(segment);
        }
        Ok(gaps)
    }

    fn unlisted(&self, segment: &Segment) -> Kind {
        Kind::Unlisted(segment.window_on(Arc::clone(&self.file), LOOKAHEAD_BYTES))
    }

    /// Returns the base offset that the batch of `size` bytes at `pos` must have, if the one before it ends at `reached`.
    pub(super) fn base_offset(
        &mut self,
        segment: &Segment,
        pos: u64,
        reached: Offset,
        header: &BatchHeader,
        size: usize,
    ) -> Result<Offset, StoreError> {
        if matches!(&self.kind, Kind::Listed(bytes, _) if !bytes.contains(&pos)) {
            self.kind = match load(segment, pos) {
                // The list only adds to the checks, so a segment stays readable without it.
                Err(StoreError::Damaged(_)) => self.unlisted(segment),
                loaded => loaded?,
            };
        }
        match &mut self.kind {
            Kind::Listed(_, entries) => {
                let found = entries.binary_search_by_key(&pos, |entry| u64::from(entry.position));
                Ok(found.ok().and_then(|at| entries.get(at)).map_or(reached, |entry| entry.offset(segment.base)))
            }
            Kind::Unlisted(window) if header.base_offset > reached => {
                let fits = match window.walk(pos.saturating_add(as_u64(size)))? {
                    Walked::Batch(next, _) => header.next_offset() <= next.base_offset,
                    Walked::End => self.end.is_none_or(|end| header.next_offset() == end),
                    Walked::Flawed(_) | Walked::WouldBlock => self.end.is_none_or(|end| header.next_offset() < end),
                };
                Ok(if fits { header.base_offset } else { reached })
            }
            Kind::Unlisted(_) | Kind::Nowhere => Ok(reached),
        }
    }
}

/// Returns the segment's end offset, if it has a list of gaps that matches its length.
pub(super) fn listed_end(segment: &Segment) -> Result<Option<Offset>, StoreError> {
    match segment.gaps.last(segment.disk()) {
        Ok((_, last)) => {
            Ok(last.filter(|last| u64::from(last.position) == segment.bytes()).map(|last| last.offset(segment.base)))
        }
        Err(StoreError::Damaged(_)) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Reads the entries from byte `pos` of the segment on.
fn load(segment: &Segment, pos: u64) -> Result<Kind, StoreError> {
    let mut entries = Vec::new();
    let skips = |entry: &GapEntry| u64::from(entry.position) < pos;
    segment.gaps.each_after(segment.disk(), &skips, ReadMode::Block, &mut |entry| {
        entries.push(entry);
        entries.len() < LOADED_ENTRIES
    })?;
    let last = entries.last().ok_or_else(|| segment.damaged(pos, "the list of its gaps ends here"))?;
    Ok(Kind::Listed(pos..u64::from(last.position).saturating_add(1), entries))
}
