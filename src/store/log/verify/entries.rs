//! The three lists beside a segment, held against its batches as those pass by.

use std::cmp::Ordering;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use super::{Finding, OffsetEntry, TimeEntry};
use crate::engine::Offset;
use crate::engine::batch::Header;
use crate::engine::log::Entry;
use crate::engine::log::segments::FileKind;
use crate::engine::partition::Aborted;
use crate::store::StoreError;
use crate::store::disk::File;
use crate::store::log::segment::LogDir;
use crate::store::log::window::as_u64;

/// Entries that are read at a time.
const CHUNK_ENTRIES: usize = 1024;

/// One list, from its first entry to its last.
pub(super) struct IndexCursor<E> {
    file: Option<Arc<dyn File>>,
    path: PathBuf,
    base: Offset,
    /// Where the next entry lies in the file.
    at: u64,
    chunk: Vec<u8>,
    chunk_at: u64,
    next: Option<E>,
    /// The entry before that.
    last: Option<E>,
    given_up: bool,
}

impl<E: Entry> IndexCursor<E> {
    pub(super) fn open(place: &LogDir, base: Offset, kind: FileKind) -> Result<Self, StoreError> {
        let path = place.path(base, kind);
        let file = match place.disk.open(&path) {
            Ok(file) => Some(file),
            // All three can be made from the log; where one must be there it is missed later.
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(StoreError::from_read(&path.display().to_string(), &error)),
        };
        let (chunk, next, last) = (Vec::new(), None, None);
        let mut entries = Self { file, path, base, at: 0, chunk, chunk_at: 0, next, last, given_up: false };
        entries.read();
        Ok(entries)
    }

    /// Reads the entry at `at`; none where the file ends, or cannot be read on.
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
        (self.next, self.given_up) = (None, true);
    }

    fn report_mismatch(&self, findings: &mut Vec<Finding>) {
        let what = "the entry does not fit the segment";
        findings.push(Finding::damage(self.path.clone(), Some(self.at), what));
    }

    /// Takes the entries of a batch. `place` says where an entry lies beside it, and `fits` whether one of it is right.
    fn pass(&mut self, place: impl Fn(&E) -> Ordering, fits: impl Fn(&E) -> bool, findings: &mut Vec<Finding>) {
        while let Some(entry) = self.next {
            match place(&entry) {
                Ordering::Greater => return,
                Ordering::Equal if fits(&entry) => self.step(),
                Ordering::Equal | Ordering::Less => {
                    self.report_mismatch(findings);
                    // One line a file: those that follow a wrong one often are wrong too.
                    self.give_up();
                }
            }
        }
    }
}

/// The lists of one segment.
pub(super) struct IndexCursors {
    pub(super) offsets: IndexCursor<OffsetEntry>,
    pub(super) times: IndexCursor<TimeEntry>,
    pub(super) aborted: IndexCursor<Aborted>,
}

impl IndexCursors {
    /// Holds the lists against the next batch, which lies at `pos`.
    pub(super) fn pass(&mut self, header: &Header, pos: u64, findings: &mut Vec<Finding>) {
        let (base, last) = (self.offsets.base, header.last_offset());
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

    /// Has the list of aborted transactions hold one whose marker has just passed.
    pub(super) fn require_aborted(&mut self, aborted: &Aborted, findings: &mut Vec<Finding>) {
        let list = &mut self.aborted;
        if !list.given_up && list.last.is_none_or(|last| last.last_offset != aborted.last_offset) {
            let what = format!("lacks the aborted transaction that ends at offset {}", aborted.last_offset);
            findings.push(Finding::damage(list.path.clone(), None, what));
            list.give_up();
        }
    }

    /// Behind damage in the segment nothing can be said of the lists any more.
    pub(super) fn give_up(&mut self) {
        self.offsets.give_up();
        self.times.give_up();
        self.aborted.give_up();
    }

    /// Nothing may be left where all batches have passed.
    pub(super) fn finish(&self, findings: &mut Vec<Finding>) {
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
