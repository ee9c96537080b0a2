//! Compares a segment's three indexes with its batches during a scan.

use std::cmp::Ordering;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use oncelog_engine::Offset;
use oncelog_engine::batch::BatchHeader;
use oncelog_engine::log::IndexEntry;
use oncelog_engine::log::segments::FileKind;
use oncelog_engine::partition::AbortedTxn;

use super::{FileFinding, OffsetEntry, TimeEntry};
use crate::StoreError;
use crate::disk::File;
use crate::log::segment::LogDir;
use crate::log::window::as_u64;

const CHUNK_ENTRIES: usize = 1024;

/// A sequential reader of one index file.
pub(super) struct IndexCursor<E> {
    file: Option<Arc<dyn File>>,
    path: PathBuf,
    base: Offset,
    /// The file position of `next`.
    at: u64,
    chunk: Vec<u8>,
    chunk_at: u64,
    next: Option<E>,
    /// The entry before `next`.
    last: Option<E>,
    given_up: bool,
}

impl<E: IndexEntry> IndexCursor<E> {
    pub(super) fn open(location: &LogDir, base: Offset, kind: FileKind) -> Result<Self, StoreError> {
        let path = location.path(base, kind);
        let file = match location.disk.open(&path) {
            Ok(file) => Some(file),
            // Indexes can be rebuilt from the log. `require_aborted` reports the entries that must exist.
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(StoreError::from_read(&path.display().to_string(), &error)),
        };
        let chunk = Vec::new();
        let next = None;
        let last = None;
        let mut entries = Self { file, path, base, at: 0, chunk, chunk_at: 0, next, last, given_up: false };
        entries.read();
        Ok(entries)
    }

    /// Reads the entry at `at` into `next`, which is `None` at the end of the file or after an error.
    fn read(&mut self) {
        let within = usize::try_from(self.at.saturating_sub(self.chunk_at)).unwrap_or(usize::MAX);
        if self.chunk.len() < within.saturating_add(E::BYTES)
            && let Some(file) = &self.file
        {
            self.chunk.resize(CHUNK_ENTRIES.saturating_mul(E::BYTES), 0);
            let count = file.read_at(&mut self.chunk, self.at).unwrap_or(0);
            self.chunk.truncate(count);
            self.chunk_at = self.at;
        }
        let within = usize::try_from(self.at.saturating_sub(self.chunk_at)).unwrap_or(usize::MAX);
        self.next = self.chunk.get(within..).and_then(E::decode);
    }

    fn step(&mut self) {
        self.last = self.next;
        self.at = self.at.saturating_add(as_u64(E::BYTES));
        self.read();
    }

    fn give_up(&mut self) {
        self.next = None;
        self.given_up = true;
    }

    fn report_mismatch(&self, findings: &mut Vec<FileFinding>) {
        let what = "the entry does not fit the segment";
        findings.push(FileFinding::damage(self.path.clone(), Some(self.at), what));
    }

    /// Consumes the entries of one batch. `order` compares an entry's position with the batch, and `fits` validates it.
    fn pass(&mut self, order: impl Fn(&E) -> Ordering, fits: impl Fn(&E) -> bool, findings: &mut Vec<FileFinding>) {
        while let Some(entry) = self.next {
            match order(&entry) {
                Ordering::Greater => return,
                Ordering::Equal if fits(&entry) => self.step(),
                Ordering::Equal | Ordering::Less => {
                    self.report_mismatch(findings);
                    // Only the first mismatch in a file is reported, because the later entries are often wrong too.
                    self.give_up();
                }
            }
        }
    }
}

/// The cursors over one segment's indexes.
pub(super) struct IndexCursors {
    pub(super) offsets: IndexCursor<OffsetEntry>,
    pub(super) times: IndexCursor<TimeEntry>,
    pub(super) aborted: IndexCursor<AbortedTxn>,
}

impl IndexCursors {
    /// Checks the indexes against the next batch, which is at `pos`.
    pub(super) fn pass(&mut self, header: &BatchHeader, pos: u64, findings: &mut Vec<FileFinding>) {
        let base = self.offsets.base;
        let last = header.last_offset();
        let at = |relative: i32| base.saturating_add(i64::from(relative));
        self.offsets.pass(
            |entry| i64::from(entry.position).cmp(&pos.cast_signed()),
            |entry| at(entry.relative_offset) == last,
            findings,
        );
        self.times.pass(
            |entry| at(entry.relative_offset).cmp(&last),
            |entry| entry.timestamp == header.max_timestamp,
            findings,
        );
        self.aborted.pass(
            |entry| entry.last_offset.cmp(&last),
            |entry| header.is_control() && entry.producer_id == header.producer_id,
            findings,
        );
    }

    /// Checks that the transaction index has an entry for the abort marker that was just passed.
    pub(super) fn require_aborted(&mut self, aborted: &AbortedTxn, findings: &mut Vec<FileFinding>) {
        let list = &mut self.aborted;
        if !list.given_up && list.last.is_none_or(|last| last.last_offset != aborted.last_offset) {
            let what = format!("lacks the aborted transaction that ends at offset {}", aborted.last_offset);
            findings.push(FileFinding::damage(list.path.clone(), None, what));
            list.give_up();
        }
    }

    /// Stops the checks, because indexes cannot be compared with a damaged segment.
    pub(super) fn give_up(&mut self) {
        self.offsets.give_up();
        self.times.give_up();
        self.aborted.give_up();
    }

    /// Reports the entries that remain after the last batch.
    pub(super) fn finish(&self, findings: &mut Vec<FileFinding>) {
        if self.offsets.next.is_some() {
            self.offsets.report_mismatch(findings);
        }
        if self.times.next.is_some() {
            self.times.report_mismatch(findings);
        }
        if self.aborted.next.is_some() {
            self.aborted.report_mismatch(findings);
        }
    }
}
