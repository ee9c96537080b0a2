//! What of a log's files holds it at one moment, for whoever copies them later: a log only grows, so its first bytes stay as
//! they are.

use std::path::Path;
use std::sync::Arc;

use super::aborts::counts_text;
use super::open::{DirListing, LogFacts, size_of_segment};
use super::segment::LogDir;
use super::{KeepSnapshots, Log};
use crate::engine::Offset;
use crate::engine::log::Entry;
use crate::engine::partition::Aborted;
use crate::store::StoreError;
use crate::store::disk::Disk;

/// A log at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogSpan {
    /// First offset of its oldest segment.
    pub first: Offset,
    /// First offset of the segment that is written to. Those before it never change.
    pub active: Offset,
    /// Bytes of that one.
    pub bytes: u64,
    /// The log's end; `None` where the log has not been opened since the start.
    pub end: Option<Offset>,
}

impl Log {
    /// The log as it stands.
    #[must_use]
    pub fn span(&self) -> LogSpan {
        let (active, bytes) = (self.active.base, self.active.bytes());
        LogSpan { first: self.first_base(), active, bytes, end: Some(self.next_offset) }
    }

    /// Says whether older snapshots stay where they are when a new one is written.
    pub fn keep_snapshots(&mut self, keeps: KeepSnapshots) {
        self.snapshots = keeps;
    }
}

/// A log that is not open; `None` where it has no files yet.
///
/// # Errors
/// `Damaged`: a name or a file cannot be read.
pub fn span_of(disk: Arc<dyn Disk>, dir: &Path, how: &LogFacts<'_>) -> Result<Option<LogSpan>, StoreError> {
    let place = LogDir { disk, dir: dir.to_path_buf() };
    let bases = DirListing::of(&place, how)?.bases;
    let (Some(first), Some(active)) = (bases.first().copied(), bases.last().copied()) else { return Ok(None) };
    Ok(Some(LogSpan { first, active, bytes: size_of_segment(&place, active)?, end: None }))
}

/// Lists of aborted transactions as they belong beside a copy, which has no markers at or above `end`; and the file that
/// counts them.
#[derive(Default)]
pub struct TxnIndexCopies(Vec<(Offset, u64)>);

impl TxnIndexCopies {
    /// What of the file of the segment at `base` is true of the copy.
    #[must_use]
    pub fn trim(&mut self, base: Offset, file: &[u8], end: Option<Offset>) -> Vec<u8> {
        let end = end.unwrap_or(Offset::MAX);
        let entries = file.chunks_exact(Aborted::BYTES).map_while(Aborted::decode);
        let mut kept = Vec::with_capacity(file.len());
        entries.take_while(|entry| entry.last_offset < end).for_each(|entry| entry.encode(&mut kept));
        let count = u64::try_from(kept.len() / Aborted::BYTES).unwrap_or(u64::MAX);
        self.0.push((base, count));
        kept
    }

    /// Whether there was none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The file that counts what was taken.
    #[must_use]
    pub fn counts(&self) -> String {
        counts_text(self.0.iter().copied())
    }
}
