//! An index file, with a tail of newer entries that are only in memory.
//!
//! The file changes only when the log's owner flushes it, and then it either grows or is replaced by a rename. Opening
//! a log discards entries only in memory, because readers from before a reload may still be using the file.
//!
//! Kafka's formats have no checksum. Where a wrong entry would go unnoticed, the index keeps checksums in memory and
//! verifies every entry that it reads from the file.

use std::io::{self, IoSlice};
use std::ops::Range;
use std::path::PathBuf;

use parking_lot::{Mutex, RwLock};

use oncelog_engine::log::IndexEntry;
use oncelog_engine::log::index::partition_point;

use crate::StoreError;
use crate::disk::{Disk, File, ReplaceError, replace_file};
use crate::log::ReadMode;
use crate::log::window::as_u64;

const CHUNK_ENTRIES: u64 = 256;

/// A sorted index. The log's owner adds and flushes entries, and any thread may read them.
pub(super) struct IndexFile<E> {
    path: PathBuf,
    state: RwLock<State<E>>,
    // This lock serializes changes to the file.
    writing: Mutex<()>,
}

struct State<E> {
    written: Written<E>,
    file: FileTail,
    tail: Vec<E>,
    /// The CRC-32C of the file up to the end of each chunk of valid entries. The last chunk may be incomplete.
    sums: Option<Vec<u32>>,
}

/// Whether the file has more bytes than its valid entries.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FileTail {
    Clean,
    /// Discarded bytes follow the valid entries, so the next flush replaces the file.
    Stale,
}

#[derive(Clone, Copy)]
enum Written<E> {
    /// The file has not been read yet.
    Unknown,
    /// Nor has this one, which must have so many entries with this checksum.
    Expected {
        count: u64,
        sum: u32,
    },
    Known {
        count: u64,
        last: Option<E>,
    },
}

/// The result of a lookup that may not be allowed to wait for the device.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Lookup<T> {
    Found(T),
    WouldBlock,
}

/// The two entries between which a condition turns from true to false.
pub(super) type Around<E> = (Option<E>, Option<E>);

/// Validates an entry, given its predecessor.
pub(super) type EntryCheck<'a, E> = dyn FnMut(Option<&E>, &E) -> Result<bool, StoreError> + 'a;

/// The checksums of an index file, collected while it is read from the front.
pub(super) struct Summed<E> {
    pub(super) count: u64,
    last: Option<E>,
    sums: Vec<u32>,
}

impl<E: IndexEntry> Summed<E> {
    pub(super) fn new() -> Self {
        Self { count: 0, last: None, sums: Vec::new() }
    }

    pub(super) fn add(&mut self, entry: E) {
        extend_sums(&mut self.sums, self.count, &[entry]);
        self.count = self.count.saturating_add(1);
        self.last = Some(entry);
    }

    /// The checksum of all entries so far.
    pub(super) fn sum(&self) -> u32 {
        self.sums.last().copied().unwrap_or(0)
    }
}

/// Adds `entries` to the checksums of the first `count` entries.
fn extend_sums<E: IndexEntry>(sums: &mut Vec<u32>, count: u64, entries: &[E]) {
    for (at, entry) in (count..).zip(entries) {
        let sum = add_to_sum(sums.last().copied().unwrap_or(0), std::slice::from_ref(entry));
        if !at.is_multiple_of(CHUNK_ENTRIES) {
            sums.pop();
        }
        sums.push(sum);
    }
}

fn add_to_sum<E: IndexEntry>(sum: u32, entries: &[E]) -> u32 {
    let mut bytes = Vec::with_capacity(entries.len().saturating_mul(E::BYTES));
    entries.iter().for_each(|entry| entry.encode(&mut bytes));
    crc32c::crc32c_append(sum, &bytes)
}

impl<E> State<E> {
    /// Discards all entries in the file.
    fn restart(&mut self, file: FileTail, tail: Vec<E>) {
        let sums = self.sums.as_ref().map(|_| Vec::new());
        *self = Self { written: Written::Known { count: 0, last: None }, file, tail, sums };
    }

    /// Also frees the entries' memory, which a sealed segment would otherwise hold until it is deleted.
    fn drop_flushed(&mut self, count: usize) {
        self.tail.drain(..count);
        self.tail.shrink_to_fit();
    }
}

impl<E: IndexEntry> IndexFile<E> {
    /// Creates an index that has no file yet.
    pub(super) fn empty(path: PathBuf) -> Self {
        Self::with(path, Written::Known { count: 0, last: None })
    }

    /// Creates an index whose file is read on first use.
    pub(super) fn unread(path: PathBuf) -> Self {
        Self::with(path, Written::Unknown)
    }

    fn with(path: PathBuf, written: Written<E>) -> Self {
        Self {
            path,
            state: RwLock::new(State { written, file: FileTail::Clean, tail: Vec::new(), sums: None }),
            writing: Mutex::new(()),
        }
    }

    /// Makes an index that has no file yet keep checksums.
    pub(super) fn with_checksums(self) -> Self {
        self.state.write().sums = Some(Vec::new());
        self
    }

    /// Makes an index whose file is unread keep checksums. `file` is its verified content.
    pub(super) fn adopt(&self, file: &Summed<E>) {
        let mut state = self.state.write();
        if let Written::Unknown | Written::Expected { .. } = state.written {
            state.written = Written::Known { count: file.count, last: file.last };
            state.sums = Some(file.sums.clone());
        }
    }

    /// Like [`adopt`](Self::adopt), but the file is verified at its first use.
    pub(super) fn expect(&self, count: u64, sum: u32) {
        let mut state = self.state.write();
        if let Written::Unknown = state.written {
            state.written = Written::Expected { count, sum };
        }
    }

    fn verify(&self, disk: &dyn Disk, count: u64, sum: u32) -> Result<(u64, Option<E>), StoreError> {
        let file = self.open(disk)?;
        let mut summed = Summed::new();
        while summed.count < count {
            let entries = self.entries(&*file, summed.count, CHUNK_ENTRIES.min(count - summed.count))?;
            entries.into_iter().for_each(|entry| summed.add(entry));
        }
        if summed.sum() != sum {
            return Err(StoreError::damaged(format!("{} at byte 0: the entries have changed", self.path.display())));
        }
        self.adopt(&summed);
        Ok((count, summed.last))
    }

    /// Returns the number of valid entries in the file, and their checksum if the index keeps one.
    pub(super) fn stored(&self, disk: &dyn Disk) -> Result<(u64, Option<u32>), StoreError> {
        if let Written::Expected { count, sum } = self.state.read().written {
            return Ok((count, Some(sum)));
        }
        let (count, _) = self.written(disk)?;
        Ok((count, self.state.read().sums.as_ref().map(|sums| sums.last().copied().unwrap_or(0))))
    }

    pub(super) fn push(&self, entry: E) {
        self.state.write().tail.push(entry);
    }

    /// Returns the number of entries and the last entry.
    pub(super) fn last(&self, disk: &dyn Disk) -> Result<(u64, Option<E>), StoreError> {
        let (count, written_last) = self.written(disk)?;
        let state = self.state.read();
        Ok((count.saturating_add(as_u64(state.tail.len())), state.tail.last().copied().or(written_last)))
    }

    /// Returns the last entry that satisfies `holds` and the first that does not. The entries that satisfy it must form
    /// a prefix.
    pub(super) fn around(
        &self,
        disk: &dyn Disk,
        holds: &dyn Fn(&E) -> bool,
        mode: ReadMode,
    ) -> Result<Lookup<Around<E>>, StoreError> {
        let (written, next) = {
            let state = self.state.read();
            let at = state.tail.partition_point(holds);
            let next = state.tail.get(at).copied();
            if let Some(last) = at.checked_sub(1).and_then(|at| state.tail.get(at)) {
                return Ok(Lookup::Found((Some(*last), next)));
            }
            (state.written, next)
        };
        match written {
            Written::Known { last: None, .. } => return Ok(Lookup::Found((None, next))),
            Written::Known { last: Some(last), .. } if holds(&last) => return Ok(Lookup::Found((Some(last), next))),
            Written::Known { .. } | Written::Unknown | Written::Expected { .. } => {}
        }
        if mode == ReadMode::NoWait {
            return Ok(Lookup::WouldBlock);
        }
        let (count, _) = self.written(disk)?;
        if count == 0 {
            return Ok(Lookup::Found((None, next)));
        }
        let file = self.open(disk)?;
        let at = partition_point(count, |at| Ok::<_, StoreError>(holds(&self.entry(&*file, at)?)))?;
        let last = at.checked_sub(1).map(|at| self.entry(&*file, at)).transpose()?;
        let next = if at < count { Some(self.entry(&*file, at)?) } else { next };
        Ok(Lookup::Found((last, next)))
    }

    /// Skips the prefix that satisfies `skips`, then passes entries to `take` until it returns false. After a flush in
    /// between, it passes some twice. `take` runs under the index's lock, so that the tail need not be copied.
    pub(super) fn each_after(
        &self,
        disk: &dyn Disk,
        skips: &dyn Fn(&E) -> bool,
        mode: ReadMode,
        take: &mut dyn FnMut(E) -> bool,
    ) -> Result<Lookup<()>, StoreError> {
        let mut passed = None;
        loop {
            let state = self.state.read();
            let is_past_file = match state.written {
                Written::Known { count, last } => passed == Some(count) || last.is_none_or(|last| skips(&last)),
                Written::Unknown | Written::Expected { .. } => false,
            };
            if is_past_file {
                let tail = state.tail.get(state.tail.partition_point(skips)..).unwrap_or_default();
                let _reached_end = tail.iter().all(|entry| take(*entry));
                return Ok(Lookup::Found(()));
            }
            drop(state);
            if mode == ReadMode::NoWait {
                return Ok(Lookup::WouldBlock);
            }
            passed = self.each_written(disk, skips, take)?;
            if passed.is_none() {
                return Ok(Lookup::Found(()));
            }
        }
    }

    /// Runs [`each_after`](Self::each_after) over the file alone. Returns the file's number of entries if it reached the end.
    fn each_written(
        &self,
        disk: &dyn Disk,
        skips: &dyn Fn(&E) -> bool,
        take: &mut dyn FnMut(E) -> bool,
    ) -> Result<Option<u64>, StoreError> {
        let (count, _) = self.written(disk)?;
        // Both are taken before the file is opened, so that it has these entries even if a flush replaces it.
        let (count, sums) = match &*self.state.read() {
            State { written: Written::Known { count, .. }, sums, .. } => (*count, sums.clone()),
            State { written: Written::Unknown | Written::Expected { .. }, .. } => (count, None),
        };
        if count == 0 {
            return Ok(Some(count));
        }
        let file = self.open(disk)?;
        let first = partition_point(count, |at| Ok::<_, StoreError>(skips(&self.entry(&*file, at)?)))?;
        // The search is unverified. If a damaged entry has misled it, that entry is the first or the one before.
        let mut at = first.saturating_sub(1) / CHUNK_ENTRIES * CHUNK_ENTRIES;
        while at < count {
            for entry in self.chunk(&*file, at..count, sums.as_deref())? {
                if at >= first && !take(entry) {
                    return Ok(None);
                }
                at = at.saturating_add(1);
            }
        }
        Ok(Some(count))
    }

    /// Reads and verifies the first chunk of these entries.
    fn chunk(&self, file: &dyn File, rest: Range<u64>, sums: Option<&[u32]>) -> Result<Vec<E>, StoreError> {
        let entries = self.entries(file, rest.start, CHUNK_ENTRIES.min(rest.end - rest.start))?;
        let Some(sums) = sums else { return Ok(entries) };
        let number = usize::try_from(rest.start / CHUNK_ENTRIES).unwrap_or(usize::MAX);
        let before = number.checked_sub(1).and_then(|before| sums.get(before)).copied().unwrap_or(0);
        if sums.get(number) == Some(&add_to_sum(before, &entries)) {
            return Ok(entries);
        }
        let path = self.path.display();
        let pos = Self::position(rest.start);
        Err(StoreError::damaged(format!("{path} at byte {pos}: the entries have changed; a restart rebuilds them")))
    }

    /// Moves the entries that satisfy `ready` from the front of the tail into the file, drops stale bytes, and flushes.
    /// Returns true if the file is new, in which case the caller must flush the directory. A failure leaves the index
    /// unchanged. Only the log's owner may call this.
    pub(super) fn flush(&self, disk: &dyn Disk, ready: &dyn Fn(&E) -> bool) -> Result<bool, StoreError> {
        let _writing = self.writing.lock();
        let (file, moving) = {
            let state = self.state.read();
            (state.file, state.tail.iter().copied().take_while(ready).collect::<Vec<E>>())
        };
        if file == FileTail::Stale {
            return self.rewrite(disk, &moving).map(|()| false);
        }
        let Some(last) = moving.last().copied() else {
            return Ok(false);
        };
        let (count, _) = self.written(disk)?;
        let (file, created) = match disk.open(&self.path) {
            Ok(file) => (file, false),
            Err(error) if error.kind() == io::ErrorKind::NotFound => (self.create(disk)?, true),
            Err(error) => return Err(self.write_error(&error)),
        };
        let mut bytes = Vec::new();
        moving.iter().for_each(|entry| entry.encode(&mut bytes));
        file.write_at(&[IoSlice::new(&bytes)], Self::position(count)).map_err(|error| self.write_error(&error))?;
        file.sync_data().map_err(|error| StoreError::from_sync(&self.path.display().to_string(), &error))?;
        let mut state = self.state.write();
        state.drop_flushed(moving.len());
        state.sums.iter_mut().for_each(|sums| extend_sums(sums, count, &moving));
        state.written = Written::Known { count: count.saturating_add(as_u64(moving.len())), last: Some(last) };
        Ok(created)
    }

    /// Replaces the file with its valid entries followed by `moving`, the front of the tail. A concurrent reader finds
    /// the same valid entries in either file.
    fn rewrite(&self, disk: &dyn Disk, moving: &[E]) -> Result<(), StoreError> {
        let (count, last) = self.written(disk)?;
        let mut bytes = Vec::new();
        if count > 0 {
            let file = self.open(disk)?;
            self.entries(&*file, 0, count)?.iter().for_each(|entry| entry.encode(&mut bytes));
        }
        moving.iter().for_each(|entry| entry.encode(&mut bytes));
        replace_file(disk, &self.path, &bytes).map_err(|error| match error {
            ReplaceError::Write(error) => self.write_error(&error),
            ReplaceError::Sync(error) => StoreError::from_sync(&self.path.display().to_string(), &error),
        })?;
        let mut state = self.state.write();
        state.drop_flushed(moving.len());
        state.sums.iter_mut().for_each(|sums| extend_sums(sums, count, moving));
        let count = count.saturating_add(as_u64(moving.len()));
        state.written = Written::Known { count, last: moving.last().copied().or(last) };
        state.file = FileTail::Clean;
        Ok(())
    }

    /// Creates the file even if there are no entries yet.
    pub(super) fn ensure_file(&self, disk: &dyn Disk) -> Result<(), StoreError> {
        let _writing = self.writing.lock();
        if !disk.exists(&self.path).map_err(|error| self.read_error(&error))? {
            self.create(disk)?;
        }
        Ok(())
    }

    /// Discards the entries after the last one that `keeps` accepts, while the log is being opened. It searches
    /// backward, because a crash can tear only the end. The file is unchanged until the next flush.
    pub(super) fn cut(&self, disk: &dyn Disk, keeps: &mut EntryCheck<'_, E>) -> Result<(), StoreError> {
        let _writing = self.writing.lock();
        let written = self.state.read().written;
        if let Written::Expected { count, sum } = written {
            self.verify(disk, count, sum)?;
        }
        let size = self.size(disk)?;
        let mut kept = size / as_u64(E::BYTES);
        let mut last = None;
        if size > 0 {
            let file = self.open(disk)?;
            while let Some(at) = kept.checked_sub(1) {
                let entry = self.readable(&*file, at)?;
                let before = match at.checked_sub(1) {
                    Some(before) => self.readable(&*file, before)?,
                    None => None,
                };
                match entry {
                    Some(entry) if keeps(before.as_ref(), &entry)? => {
                        last = Some(entry);
                        break;
                    }
                    Some(_) | None => kept = at,
                }
            }
        }
        let file = if Self::position(kept) == size { FileTail::Clean } else { FileTail::Stale };
        let sums = self.sums_up_to(disk, kept)?;
        *self.state.write() = State { written: Written::Known { count: kept, last }, file, tail: Vec::new(), sums };
        Ok(())
    }

    /// Returns the checksums for the first `count` entries, if the index keeps any.
    fn sums_up_to(&self, disk: &dyn Disk, count: u64) -> Result<Option<Vec<u32>>, StoreError> {
        let Some(mut sums) = self.state.read().sums.clone() else { return Ok(None) };
        let whole = count / CHUNK_ENTRIES * CHUNK_ENTRIES;
        sums.truncate(usize::try_from(count / CHUNK_ENTRIES).unwrap_or(usize::MAX));
        if whole < count {
            let rest = self.entries(&*self.open(disk)?, whole, count - whole)?;
            extend_sums(&mut sums, whole, &rest);
        }
        Ok(Some(sums))
    }

    /// Whether the index is known to use no entries from its file.
    pub(super) fn is_new(&self) -> bool {
        matches!(self.state.read().written, Written::Known { count: 0, .. })
    }

    /// Whether the file differs from the index in memory.
    pub(super) fn is_pending(&self) -> bool {
        let state = self.state.read();
        !state.tail.is_empty() || state.file == FileTail::Stale
    }

    /// Replaces all entries. The file is unchanged until the next flush.
    pub(super) fn replace(&self, disk: &dyn Disk, entries: Vec<E>) -> Result<(), StoreError> {
        let _writing = self.writing.lock();
        let file = if self.size(disk)? == 0 { FileTail::Clean } else { FileTail::Stale };
        self.state.write().restart(file, entries);
        Ok(())
    }

    /// Removes the file and all entries.
    pub(super) fn remove(&self, disk: &dyn Disk) -> Result<(), StoreError> {
        let _writing = self.writing.lock();
        super::segment::remove_if_there(disk, &self.path)?;
        self.state.write().restart(FileTail::Clean, Vec::new());
        Ok(())
    }

    fn size(&self, disk: &dyn Disk) -> Result<u64, StoreError> {
        match disk.size(&self.path) {
            Ok(size) => Ok(size),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
            Err(error) => Err(self.read_error(&error)),
        }
    }

    fn written(&self, disk: &dyn Disk) -> Result<(u64, Option<E>), StoreError> {
        let written = self.state.read().written;
        match written {
            Written::Known { count, last } => return Ok((count, last)),
            Written::Expected { count, sum } => return self.verify(disk, count, sum),
            Written::Unknown => {}
        }
        let count = self.size(disk)? / as_u64(E::BYTES);
        let last = match count.checked_sub(1) {
            Some(at) => Some(self.entry(&*self.open(disk)?, at)?),
            None => None,
        };
        let mut state = self.state.write();
        if let Written::Unknown = state.written {
            state.written = Written::Known { count, last };
        }
        Ok((count, last))
    }

    fn entry(&self, file: &dyn File, at: u64) -> Result<E, StoreError> {
        let found = self.entries(file, at, 1)?;
        found.first().copied().ok_or_else(|| self.bad_entry(at))
    }

    /// Returns entry number `at`, or `None` if it cannot be decoded.
    fn readable(&self, file: &dyn File, at: u64) -> Result<Option<E>, StoreError> {
        let mut bytes = vec![0; E::BYTES];
        let read = file.read_at(&mut bytes, Self::position(at)).map_err(|error| self.read_error(&error))?;
        Ok(bytes.get(..read).and_then(E::decode))
    }

    fn entries(&self, file: &dyn File, at: u64, count: u64) -> Result<Vec<E>, StoreError> {
        let size = usize::try_from(count).unwrap_or(0).saturating_mul(E::BYTES);
        let mut bytes = vec![0; size];
        let read = file.read_at(&mut bytes, Self::position(at)).map_err(|error| self.read_error(&error))?;
        if read < size {
            return Err(self.bad_entry(at));
        }
        bytes.chunks_exact(E::BYTES).map(|entry| E::decode(entry).ok_or_else(|| self.bad_entry(at))).collect()
    }

    fn open(&self, disk: &dyn Disk) -> Result<std::sync::Arc<dyn File>, StoreError> {
        disk.open(&self.path).map_err(|error| self.read_error(&error))
    }

    fn create(&self, disk: &dyn Disk) -> Result<std::sync::Arc<dyn File>, StoreError> {
        disk.create(&self.path).map_err(|error| self.write_error(&error))
    }

    fn position(at: u64) -> u64 {
        at.saturating_mul(as_u64(E::BYTES))
    }

    fn bad_entry(&self, at: u64) -> StoreError {
        StoreError::damaged(format!("{} at byte {}: not an entry", self.path.display(), Self::position(at)))
    }

    fn read_error(&self, error: &io::Error) -> StoreError {
        StoreError::from_read(&self.path.display().to_string(), error)
    }

    fn write_error(&self, error: &io::Error) -> StoreError {
        StoreError::from_write(&self.path.display().to_string(), error)
    }
}

#[cfg(test)]
mod tests {
    use oncelog_engine::log::OffsetEntry;

    use super::*;
    use crate::mem_disk::MemDisk;

    #[test]
    fn flushed_entries_take_no_memory() {
        for file in [FileTail::Clean, FileTail::Stale] {
            let index = IndexFile::empty(PathBuf::from("index"));
            let entries = (1..=1_000).map(|number| OffsetEntry { relative_offset: number, position: number });
            index.state.write().restart(file, entries.collect());
            index.flush(&MemDisk::default(), &|_| true).unwrap();
            assert_eq!(index.state.read().tail.capacity(), 0);
        }
    }
}
