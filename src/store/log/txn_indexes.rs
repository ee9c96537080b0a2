//! Checks and rebuilds the transaction indexes (`.txnindex`), which list each segment's aborted transactions.
//!
//! A truncated or changed transaction index looks valid, and consumers would read aborted records as committed. A small
//! file therefore stores the number of entries in each index, and their checksum. If an index does not match, all of
//! them are rebuilt from the log.

use std::io;
use std::sync::Arc;

use oncelog_engine::log::IndexEntry;
use oncelog_engine::log::segments::FileKind;
use oncelog_engine::partition::{AbortedTxn, PartitionState};
use oncelog_engine::{Now, Offset, SortedMap};

use crate::StoreError;
use crate::disk::read_file;
use crate::log::index_file::{IndexFile, Summed};
use crate::log::open::LogFiles;
use crate::log::recovery_point::replace;
use crate::log::replay::{LogVisitor, visit};
use crate::log::segment::{LogDir, Segment, path_text};
use crate::log::window::{Walked, as_u64};
use crate::log::{FileState, Log, ReadMode, RecoveryPoint};
pub use crate::names::COUNTS_FILE;

/// Begins the lines with checksums. They follow the counts, and releases without checksums skip them.
const CHECKSUM_PREFIX: &str = "crc32c ";

const WALK_BYTES: usize = 16 * 1024;

/// What the counts file says about one index.
#[derive(Clone, Copy, Default)]
pub(super) struct Counted {
    pub(super) entries: u64,
    /// The CRC-32C of those entries.
    pub(super) sum: Option<u32>,
}

impl Log {
    /// Stores the entry count of each index file. This must precede the snapshot that relies on the entries.
    pub(super) fn write_counts(&mut self) -> Result<(), StoreError> {
        if self.aborted_counts == FileState::Durable {
            return Ok(());
        }
        let segments = self.shared.segments();
        let mut counts = Vec::with_capacity(segments.len());
        for segment in segments.iter() {
            let (entries, sum) = segment.aborted.stored(segment.disk())?;
            counts.push((segment.base, Counted { entries, sum }));
        }
        replace(&self.shared.location, COUNTS_FILE, counts_text(counts).as_bytes())?;
        if !segments.iter().any(|segment| segment.aborted.is_pending()) {
            self.aborted_counts = FileState::Durable;
        }
        Ok(())
    }

    /// Has the next recovery point add the checksums that an earlier release did not store.
    pub(super) fn add_missing_checksums(&mut self) -> Result<(), StoreError> {
        let has_entries = self.shared.segments().iter().any(|segment| !segment.aborted.is_new());
        if has_entries && read_counts(&self.shared.location)?.values().any(|counted| counted.sum.is_none()) {
            self.aborted_counts = FileState::Changed;
        }
        Ok(())
    }

    /// Removes a segment from the counts file. Returns whether it was there.
    pub(super) fn forget_count(&self, base: Offset) -> Result<bool, StoreError> {
        let mut counts = read_counts(&self.shared.location)?;
        if counts.remove(&base).is_none() {
            return Ok(false);
        }
        replace(&self.shared.location, COUNTS_FILE, counts_text(counts).as_bytes()).map(|()| true)
    }
}

/// Formats the counts file from each segment's base offset and entries.
pub(super) fn counts_text(counts: impl IntoIterator<Item = (Offset, Counted)>) -> String {
    let some: Vec<_> = counts.into_iter().filter(|(_, counted)| counted.entries > 0).collect();
    let lines: String = some.iter().map(|(base, counted)| format!("{base} {}\n", counted.entries)).collect();
    let sum_line = |(base, counted): &(Offset, Counted)| {
        counted.sum.map(|sum| format!("{CHECKSUM_PREFIX}{base} {} {sum:08x}\n", counted.entries))
    };
    format!("0\n{}\n{lines}{}", some.len(), some.iter().filter_map(sum_line).collect::<String>())
}

/// Returns the number of entries in a segment's index file.
fn stored_count(segment: &Segment) -> Result<u64, StoreError> {
    let path = segment.location.path(segment.base, FileKind::TransactionIndex);
    match segment.disk().size(&path) {
        Ok(size) => Ok(size / as_u64(AbortedTxn::BYTES)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        Err(error) => Err(StoreError::from_read(&path_text(&path), &error)),
    }
}

/// Whether every index has its counted entries unchanged, and its entries below `end` match markers in the log. Only the
/// last counted entry and those after it are compared with the log. Later reads of a complete index are verified.
pub(super) fn are_complete(location: &LogDir, segments: &[Arc<Segment>], end: Offset) -> Result<bool, StoreError> {
    are_complete_from(location, segments, Offset::MIN, end)
}

/// Like [`are_complete`]. A disk with checksums loses nothing unnoticed, and there the check would download from every
/// segment. So the indexes that the recovery point has counted whole are verified when they are first read.
pub(super) fn are_complete_or_vouched_for(found: &LogFiles, point: Option<RecoveryPoint>) -> Result<bool, StoreError> {
    let snapshot_at = point.filter(|_| found.location.disk.is_replicated()).map(|point| point.snapshot_at);
    let replayed = found.segments.iter().rfind(|segment| Some(segment.base) <= snapshot_at);
    are_complete_from(&found.location, &found.segments, replayed.map_or(Offset::MIN, |it| it.base), Offset::MAX)
}

fn are_complete_from(
    location: &LogDir,
    segments: &[Arc<Segment>],
    first_read: Offset,
    end: Offset,
) -> Result<bool, StoreError> {
    let counts = read_counts(location)?;
    for segment in segments {
        let counted = counts.get(&segment.base).copied().unwrap_or_default();
        let there = stored_count(segment)?;
        if there < counted.entries {
            return Ok(false);
        }
        if let Some(sum) = counted.sum.filter(|_| segment.base < first_read && there == counted.entries) {
            segment.aborted.expect(there, sum);
        } else if there > 0 {
            let was_open = segment.is_open();
            let plausible = is_plausible(segment, counted, end)?;
            close_again(segment, was_open, segments);
            if !plausible {
                return Ok(false);
            }
        } else {
            segment.aborted.adopt(&Summed::new());
        }
    }
    Ok(true)
}

/// Closes a sealed segment after a check, because a log may have more segments than the limit of open files.
fn close_again(segment: &Segment, was_open: bool, segments: &[Arc<Segment>]) {
    if !was_open && segments.last().is_some_and(|last| segment.base < last.base) {
        segment.close_file();
    }
}

fn is_plausible(segment: &Arc<Segment>, counted: Counted, end: Offset) -> Result<bool, StoreError> {
    let mut summed = Summed::new();
    let mut suspects = Vec::new();
    let mut is_unchanged = true;
    // On a disk with checksums, a counted entry cannot belong to another version of its segment.
    let first_suspect = counted.entries + u64::from(segment.disk().is_replicated());
    let file = IndexFile::<AbortedTxn>::unread(segment.location.path(segment.base, FileKind::TransactionIndex));
    let read = file.each_after(segment.disk(), &|_| false, ReadMode::Block, &mut |entry: AbortedTxn| {
        summed.add(entry);
        if summed.count == counted.entries {
            is_unchanged = counted.sum.is_none_or(|sum| sum == summed.sum());
        }
        if summed.count >= first_suspect && entry.last_offset < end {
            suspects.push(entry);
        }
        true
    });
    match read {
        Ok(_) if is_unchanged => {}
        Ok(_) | Err(StoreError::Damaged(_)) => return Ok(false),
        Err(error) => return Err(error),
    }
    for entry in suspects {
        if entry.first_offset >= entry.last_offset || !has_marker(segment, &entry)? {
            return Ok(false);
        }
    }
    segment.aborted.adopt(&summed);
    Ok(true)
}

/// Whether the log has the entry's marker. A damaged segment does not count against the index, and a later read reports
/// it.
fn has_marker(segment: &Segment, entry: &AbortedTxn) -> Result<bool, StoreError> {
    let mut pos = segment.start_for(entry.last_offset)?;
    let mut window = segment.window(segment.bytes(), WALK_BYTES)?;
    loop {
        match window.walk(pos)? {
            Walked::Batch(header, _) if header.last_offset() >= entry.last_offset => {
                let found = header.base_offset <= entry.last_offset && header.is_control();
                return Ok(found && header.producer_id == entry.producer_id);
            }
            Walked::Batch(_, size) => pos = pos.saturating_add(as_u64(size)),
            Walked::End => return Ok(false),
            Walked::Flawed(_) | Walked::WouldBlock => return Ok(true),
        }
    }
}

/// Rebuilds all transaction indexes in memory from the log. Their files change only at the next recovery point.
pub(super) fn rebuild(found: &LogFiles) -> Result<(), StoreError> {
    let first = found.segments.first().map_or(0, |segment| segment.base);
    let mut collect = AbortCollector { engine: PartitionState::new(first, first), aborted: Vec::new() };
    for segment in &found.segments {
        let was_open = segment.is_open();
        visit(segment, first, &mut oncelog_engine::log::LeaderEpochs::default(), &mut collect)?;
        close_again(segment, was_open, &found.segments);
        segment.aborted.adopt(&Summed::new());
        segment.aborted.replace(segment.disk(), std::mem::take(&mut collect.aborted))?;
    }
    Ok(())
}

/// Collects the aborted transactions during a replay of the log.
struct AbortCollector {
    engine: PartitionState,
    aborted: Vec<AbortedTxn>,
}

impl LogVisitor for AbortCollector {
    fn snapshot(&mut self, _: &[u8]) -> bool {
        false
    }

    fn batch(&mut self, header: &oncelog_engine::batch::BatchHeader, control: Option<&[u8]>) -> Option<AbortedTxn> {
        let aborted = self.engine.replay(header, control, Now::default());
        self.aborted.extend(aborted);
        None
    }
}

/// Returns the stored counts by base offset. A missing or malformed file yields none.
pub(super) fn read_counts(location: &LogDir) -> Result<SortedMap<Offset, Counted>, StoreError> {
    let path = location.dir.join(COUNTS_FILE);
    let bytes = match read_file(&*location.disk, &path, 1 << 24) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(SortedMap::new()),
        Err(error) => return Err(StoreError::from_read(&path_text(&path), &error)),
    };
    let text = String::from_utf8(bytes).unwrap_or_default();
    let line = |line: &str| {
        let mut fields = line.strip_prefix(CHECKSUM_PREFIX).unwrap_or(line).split(' ');
        let base = fields.next()?.parse().ok()?;
        let entries = fields.next()?.parse().ok()?;
        Some((base, Counted { entries, sum: fields.next().and_then(|sum| u32::from_str_radix(sum, 16).ok()) }))
    };
    // A line with a checksum replaces the earlier one without.
    Ok(text.lines().skip(2).filter_map(line).collect())
}
