//! Opens the intact prefix of a damaged log for reading. The files are flushed but not changed, so they can still be
//! repaired.

use std::path::Path;
use std::sync::Arc;

use oncelog_engine::Offset;
use oncelog_engine::log::scan::ExpectedBatch;
use oncelog_engine::log::segments::FileKind;
use oncelog_engine::log::{SegmentSettings, SegmentStats};
use oncelog_engine::partition::AbortedTxn;

use crate::StoreError;
use crate::cache::{Eviction, drop_cache};
use crate::disk::Disk;
use crate::log::continuity::check_end;
use crate::log::gaps::{Gaps, listed_end};
use crate::log::index_file::IndexFile;
use crate::log::open::{DirListing, LogFacts, LogFiles, load_epochs, size_of_segment};
use crate::log::recover::{ScanCursor, index_batch, verify_batch};
use crate::log::recovery_point::snapshots;
use crate::log::replay::{LogVisitor, read_snapshot, visit};
use crate::log::segment::{Indexes, LogDir, Segment, WALK_BYTES};
use crate::log::txn_indexes::are_complete;
use crate::log::window::{Walked, Window};
use crate::log::{Log, LogReader, ReadMode, SharedLog};

/// The part of a log before the damage.
pub struct SalvagedLog {
    pub reader: LogReader,
    /// The offset of the first unreadable batch.
    pub end: Offset,
    /// The highest leader epoch in that part.
    pub leader_epoch: Option<i32>,
}

impl Log {
    /// Opens a log that [`Log::open`] found damaged, and rebuilds the producer state up to the damage through
    /// `visitor`. Verification starts at the segment of the recovery point or of the oldest snapshot, whichever is
    /// earlier. Rebuilt indexes stay in memory. Fails with `Damaged` if nothing is readable.
    pub fn open_damaged(
        disk: Arc<dyn Disk>,
        dir: &Path,
        settings: SegmentSettings,
        facts: LogFacts<'_>,
        visitor: &mut dyn LogVisitor,
    ) -> Result<SalvagedLog, StoreError> {
        let location = LogDir { disk, dir: dir.to_path_buf() };
        let listing = DirListing::of(&location, &facts)?;
        listing.check_start(&location, facts.log_start)?;
        let kept = snapshots(&location)?;
        let prefix = |doubtful_from| {
            let (segments, next_offset) = readable_prefix(&location, &listing, &settings, doubtful_from)?;
            Ok::<_, StoreError>(LogFiles { location: location.clone(), segments, next_offset })
        };
        let mut found = prefix(verify_from(&facts, &kept))?;
        let has_snapshot = kept.iter().any(|at| *at <= found.next_offset);
        let replays_all = !has_snapshot || !are_complete(&location, &found.segments, found.next_offset)?;
        if replays_all {
            found = prefix(0)?;
        }
        let next_offset = found.next_offset;
        // Records that consumers can read must survive a power failure.
        found.location.sync_dir()?;
        let mut epochs = load_epochs(&found).unwrap_or_default();
        epochs.cut(next_offset.max(1));
        let first = found.segments.first().map_or(next_offset, |segment| segment.base);
        let mut from = None;
        if !replays_all {
            for at in kept.into_iter().filter(|at| *at <= next_offset) {
                if visitor.snapshot(&read_snapshot(&found.location, at)?) {
                    from = Some(at.max(first));
                    break;
                }
            }
        }
        let ends = found.segments.iter().skip(1).map(|next| next.base).chain([next_offset]);
        for (segment, end) in found.segments.iter().zip(ends) {
            match from {
                // Without complete indexes and a snapshot, all entries are rebuilt from the markers.
                None => segment.aborted.replace(segment.disk(), Vec::new())?,
                Some(from) if segment.aborted.is_new() => load_aborted(segment, from)?,
                Some(_) => {}
            }
            let from = from.unwrap_or(first);
            if end > from {
                visit(segment, from, &mut epochs, visitor)?;
            }
        }
        let leader_epoch = epochs.latest();
        let reader = SharedLog::read_only(found, epochs, listing);
        Ok(SalvagedLog { reader, end: next_offset, leader_epoch })
    }
}

/// Returns the offset from which every batch must be verified.
fn verify_from(facts: &LogFacts<'_>, snapshots: &[Offset]) -> Offset {
    let oldest = snapshots.last().copied().unwrap_or(0);
    facts.point.map_or(0, |point| point.active_base.min(oldest))
}

/// Returns the segments before the damage and their end offset. The last one is limited to its valid bytes.
fn readable_prefix(
    location: &LogDir,
    listing: &DirListing,
    settings: &SegmentSettings,
    doubtful_from: Offset,
) -> Result<(Vec<Arc<Segment>>, Offset), StoreError> {
    let mut front = Vec::new();
    let mut end = listing.bases.first().copied().unwrap_or(0);
    let nexts = listing.bases.iter().skip(1).map(|next| Some(*next)).chain([None]);
    for (base, next) in listing.bases.iter().copied().zip(nexts) {
        if base != end {
            break;
        }
        let size = size_of_segment(location, base)?;
        if let Some(next) = next.filter(|next| *next <= doubtful_from) {
            let aborted = listing.has(base, FileKind::TransactionIndex);
            let segment = Segment::new(location, base, size, &Indexes::Found { aborted });
            if check_end(&segment, next).is_ok() {
                front.push(Arc::new(segment));
                end = next;
                continue;
            }
        }
        let segment = Segment::new(location, base, size, &Indexes::New);
        let reached = verify(&segment, next, settings, listing.progress.gaps_end)?;
        front.push(Arc::new(segment));
        end = reached.expected.next_offset;
        if reached.pos < size {
            break;
        }
    }
    Ok((front, end))
}

/// Scans a segment up to its first invalid batch or unreadable byte. The next segment begins at `end`.
fn verify(
    segment: &Segment,
    end: Option<Offset>,
    settings: &SegmentSettings,
    gaps_end: Offset,
) -> Result<ScanCursor, StoreError> {
    let expected = ExpectedBatch { next_offset: segment.base, leader_epoch: 0 };
    let mut at = ScanCursor { pos: 0, expected, stats: SegmentStats::empty(segment.base, 0) };
    segment.sync()?;
    let file = segment.file()?;
    // If the first byte is unreadable, the loop below fails on it again and stops there.
    let source = match drop_cache(&file) {
        Ok(Eviction::Bypassed(past)) => past,
        Ok(Eviction::Dropped | Eviction::Cached) | Err(_) => Arc::clone(&file),
    };
    let size = segment.bytes();
    // The segment that follows may be lost.
    let end = listed_end(segment)?.or(end);
    let mut gaps = Gaps::of(segment, Arc::clone(&source), end, gaps_end)?;
    let mut window = Window::new(Arc::clone(&source), segment.path(), size, WALK_BYTES);
    while at.pos < size {
        let mut verify = |window: &mut Window| {
            let mut expected = at.expected;
            if let Walked::Batch(header, size) = window.walk(at.pos)? {
                expected.next_offset = gaps.base_offset(segment, at.pos, expected.next_offset, &header, size)?;
            }
            verify_batch(window, at.pos, Some(expected))
        };
        let batch = match verify(&mut window) {
            Ok(batch) => batch,
            // The error may come from read-ahead beyond the batch, so the batch is read again alone.
            Err(_) => match verify(&mut Window::new(Arc::clone(&source), segment.path(), size, 1)) {
                Ok(batch) => batch,
                Err(_) => break,
            },
        };
        match batch {
            Ok((header, size)) => index_batch(segment, &mut at, &header, size, settings),
            Err(_) => break,
        }
    }
    segment.set_bytes(at.pos);
    segment.set_largest(at.stats.largest);
    Ok(at)
}

/// Loads the aborted transactions whose markers are below `from` from the segment's index file.
fn load_aborted(segment: &Segment, from: Offset) -> Result<(), StoreError> {
    let file = IndexFile::<AbortedTxn>::unread(segment.location.path(segment.base, FileKind::TransactionIndex));
    let mut entries = Vec::new();
    file.each_after(segment.disk(), &|_| false, ReadMode::Block, &mut |entry: AbortedTxn| {
        entries.push(entry);
        true
    })?;
    for entry in entries.into_iter().filter(|entry| entry.last_offset < from) {
        let marker = segment.batch_with(entry.last_offset, segment.bytes())?;
        if marker.is_some_and(|marker| marker.is_control() && marker.producer_id == entry.producer_id) {
            segment.aborted.push(entry);
        }
    }
    Ok(())
}
