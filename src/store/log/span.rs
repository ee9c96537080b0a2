//! Describes a log's files for a backup. A log only grows, so the described bytes can be copied later.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use oncelog_engine::log::IndexEntry;
use oncelog_engine::partition::AbortedTxn;
use oncelog_engine::{Offset, SortedMap};

use super::open::{DirListing, LogFacts, size_of_segment};
use super::segment::LogDir;
use super::txn_indexes::{Counted, counts_text, read_counts};
use super::{Log, SnapshotsToKeep};
use crate::StoreError;
use crate::disk::Disk;

/// The segments of a log at one point in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogSpan {
    /// The base offset of the oldest segment.
    pub first: Offset,
    /// The base offset of the active segment. Earlier segments never change.
    pub active: Offset,
    /// The length of the active segment.
    pub bytes: u64,
    /// The log end offset, or `None` if the log has not been opened since startup.
    pub end: Option<Offset>,
}

impl Log {
    pub fn span(&self) -> LogSpan {
        let active = self.active.base;
        let bytes = self.active.bytes();
        LogSpan { first: self.first_base(), active, bytes, end: Some(self.next_offset) }
    }

    /// Sets which snapshots later recovery points keep.
    pub fn keep_snapshots(&mut self, keeps: SnapshotsToKeep) {
        self.snapshots = keeps;
    }
}

/// Returns the span of an unopened log, or `None` if it has no segments yet.
pub fn span_of(disk: Arc<dyn Disk>, dir: &Path, facts: &LogFacts<'_>) -> Result<Option<LogSpan>, StoreError> {
    let location = LogDir { disk, dir: dir.to_path_buf() };
    let bases = DirListing::of(&location, facts)?.bases;
    let (Some(first), Some(active)) = (bases.first().copied(), bases.last().copied()) else { return Ok(None) };
    Ok(Some(LogSpan { first, active, bytes: size_of_segment(&location, active)?, end: None }))
}

/// Trims transaction indexes to the end of a copied log and builds the matching counts file.
#[derive(Default)]
pub struct TxnIndexTrimmer {
    copied: Vec<(Offset, Counted)>,
    /// The counts of the files that are copied.
    original: SortedMap<Offset, Counted>,
}

impl TxnIndexTrimmer {
    /// Begins a copy of the indexes of the log that is the root of `disk`. They must be read after this.
    pub fn of(disk: Arc<dyn Disk>) -> Result<Self, StoreError> {
        Ok(Self { copied: Vec::new(), original: read_counts(&LogDir { disk, dir: PathBuf::new() })? })
    }

    /// Returns the entries of `file`, the index of the segment at `base`, whose markers are below `end`.
    pub fn trim(&mut self, base: Offset, file: &[u8], end: Option<Offset>) -> Vec<u8> {
        let end = end.unwrap_or(Offset::MAX);
        let entries = file.chunks_exact(AbortedTxn::BYTES).map_while(AbortedTxn::decode);
        let mut kept = Vec::with_capacity(file.len());
        entries.take_while(|entry| entry.last_offset < end).for_each(|entry| entry.encode(&mut kept));
        let count = u64::try_from(kept.len() / AbortedTxn::BYTES).unwrap_or(u64::MAX);
        // A damaged index keeps the checksum that it fails, so that the copy fails it too.
        let is_damaged = |counted: &&Counted| {
            let length = usize::try_from(counted.entries).unwrap_or(usize::MAX).saturating_mul(AbortedTxn::BYTES);
            counted.sum.zip(file.get(..length)).is_some_and(|(sum, entries)| sum != crc32c::crc32c(entries))
        };
        let fresh = Counted { entries: count, sum: Some(crc32c::crc32c(&kept)) };
        self.copied.push((base, self.original.get(&base).filter(is_damaged).copied().unwrap_or(fresh)));
        kept
    }

    pub fn is_empty(&self) -> bool {
        self.copied.is_empty()
    }

    /// Returns the content of the counts file.
    pub fn counts(&self) -> String {
        counts_text(self.copied.iter().copied())
    }
}
