//! Finds the batch at which a read begins.
//!
//! The offset index has no checksum, so it only says where to look. The search begins at a batch before the wanted one.
//! Two neighboring headers must then agree before a batch is served under its offset.

use std::sync::Arc;

use oncelog_engine::Offset;
use oncelog_engine::batch::BatchHeader;
use oncelog_engine::log::OffsetEntry;

use crate::StoreError;
use crate::log::chain::{Chain, Next};
use crate::log::index_file::Lookup;
use crate::log::segment::{Handle, Segment};
use crate::log::window::{Walked, Window};
use crate::log::{LogReader, ReadMode};

const LOCATE_BYTES: usize = 8 * 1024;

/// A longer search in a sealed segment means that its index has lost entries.
const SUSPICIOUS_WALK_BYTES: u64 = 4 * 1024 * 1024;

#[allow(
    clippy::large_enum_variant,
    reason = "nearly every read is the large one, and a box would cost it an allocation"
)]
pub(super) enum Located {
    At(Chain),
    /// The segment ends before the offset.
    Beyond,
    WouldBlock,
    /// The segment has left the log.
    Gone,
}

/// The position, header and size of a batch that a search has passed.
type Passed = (u64, BatchHeader, usize);

impl LogReader {
    /// Finds the batch that holds `from`, or the first one after it. The next segment begins at `end`.
    pub(super) fn locate(
        &self,
        segment: &Arc<Segment>,
        end: Option<Offset>,
        from: Offset,
        mode: ReadMode,
    ) -> Result<Located, StoreError> {
        let hint = self.shared.hints.lock().find(segment.id(), from);
        if hint.is_some_and(|pos| pos >= segment.bytes()) {
            return Ok(Located::Beyond);
        }
        let file = match segment.handle(mode)? {
            Handle::File(file) => file,
            Handle::WouldBlock => return Ok(Located::WouldBlock),
            Handle::Gone => return Ok(Located::Gone),
        };
        let Lookup::Found(mut chain) = Chain::for_read(&self.shared, segment, file, end, mode)? else {
            return Ok(Located::WouldBlock);
        };
        if let Some(pos) = hint {
            chain.pos = pos;
            chain.reached = from;
            return Ok(Located::At(chain));
        }
        let Lookup::Found(entry) = entry_before(segment, from, mode)? else { return Ok(Located::WouldBlock) };
        let mut window = chain.window(LOCATE_BYTES).mode(mode);
        let passed = match entry.map(|entry| indexed_batch(segment, &mut window, entry)).transpose()? {
            Some(Lookup::Found(None)) if mode == ReadMode::NoWait => return Ok(Located::WouldBlock),
            Some(Lookup::WouldBlock) => return Ok(Located::WouldBlock),
            Some(Lookup::Found(passed)) => passed,
            None => None,
        };
        if let Some((pos, header, size)) = passed {
            chain.pos = pos;
            chain.pass(&header, size);
        }
        let start = chain.pos;
        let is_index_wrong = entry.is_some() && passed.is_none();
        let located = walk_to(chain, &mut window, passed, from)?;
        let is_far = matches!(&located, Located::At(chain) if chain.pos.saturating_sub(start) > SUSPICIOUS_WALK_BYTES);
        // The active segment's index is not rebuilt until the segment is sealed.
        if end.is_some() && mode == ReadMode::Block && (is_index_wrong || is_far) {
            match segment.rebuild_indexes() {
                // Damage further on is reported by the read that reaches it.
                Ok(()) | Err(StoreError::Damaged(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(located)
    }
}

/// Returns the index entry of a batch that ends before `from`.
fn entry_before(segment: &Segment, from: Offset, mode: ReadMode) -> Result<Lookup<Option<OffsetEntry>>, StoreError> {
    if from <= segment.base {
        return Ok(Lookup::Found(None));
    }
    let holds = |entry: &OffsetEntry| segment.base.saturating_add(i64::from(entry.relative_offset)) < from;
    match segment.offsets.around(segment.disk(), &holds, mode) {
        Ok(Lookup::Found((entry, _))) => Ok(Lookup::Found(entry)),
        Ok(Lookup::WouldBlock) => Ok(Lookup::WouldBlock),
        // An unreadable index only costs a search from the front.
        Err(StoreError::Damaged(_)) => Ok(Lookup::Found(None)),
        Err(error) => Err(error),
    }
}

/// Returns the batch that an index entry names, or `None` if it is not where the entry says.
fn indexed_batch(
    segment: &Segment,
    window: &mut Window,
    entry: OffsetEntry,
) -> Result<Lookup<Option<Passed>>, StoreError> {
    let Ok(pos) = u64::try_from(entry.position) else { return Ok(Lookup::Found(None)) };
    let last_offset = segment.base.saturating_add(i64::from(entry.relative_offset));
    Ok(match window.walk(pos)? {
        Walked::Batch(header, size) if header.last_offset() == last_offset => Lookup::Found(Some((pos, header, size))),
        Walked::Batch(..) | Walked::End | Walked::Flawed(_) => Lookup::Found(None),
        Walked::WouldBlock => Lookup::WouldBlock,
    })
}

fn walk_to(
    mut chain: Chain,
    window: &mut Window,
    mut passed: Option<Passed>,
    from: Offset,
) -> Result<Located, StoreError> {
    let located = loop {
        match chain.next(window) {
            Ok(Next::Batch(header, size)) if header.last_offset() < from => {
                passed = Some((chain.pos, header, size));
                chain.pass(&header, size);
            }
            Ok(Next::Batch(header, _)) if header.base_offset <= from => return Ok(Located::At(chain)),
            Ok(Next::Batch(..)) => break Ok(Located::At(chain)),
            Ok(Next::End) => break Ok(Located::Beyond),
            Ok(Next::WouldBlock) => return Ok(Located::WouldBlock),
            Err(error) => break Err(error),
        }
    };
    // No batch holds the offset. A damaged length or last offset in the batch before would look the same.
    match passed.map(|(pos, header, size)| window.verify(pos, &header, size)).transpose()? {
        Some(Lookup::WouldBlock) => Ok(Located::WouldBlock),
        Some(Lookup::Found(())) | None => located,
    }
}
