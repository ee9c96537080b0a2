//! The journal makes small appends to all partitions and the commits of `meta.db` durable with one shared flush.
//!
//! Data is first written to its own file without a flush, and then queued here as an *entry*. Entries are numbered and
//! written in that order. A *frame* holds the entries that arrived during the previous write. The journal alternates
//! between two files, the *halves*. A half is reused only when it is *settled*, which means that the files that its
//! entries belong to have been flushed.
//!
//! This file and `erasure` hold everything that runs while the broker serves. `format` encodes frames. `start` runs at
//! startup, where it uses `stored` to read the old journal and `replay` to apply it.

mod erasure;
mod format;
mod needs;
mod replay;
mod reread;
mod start;
mod stored;

use std::collections::VecDeque;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

pub use format::{BLOCK_BYTES, JournalEntry};
pub use needs::needed_lengths;
pub use replay::{ReplayedLog, apply_all, is_kept_file};
pub use reread::read_replayed_files;
pub use start::{JournaledRows, OpenedJournal, remove_files, start};
pub use stored::StoredJournal;

use oncelog_engine::batch::BatchWithOffsets;
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::{PartitionId, SortedMap};

use crate::disk::{Disk, File};
use crate::log::{LogPosition, SyncJob};
use crate::{StoreError, StoreSizes};
use erasure::Residue;
use format::{END_BYTES, FrameHeader, HEADER_BYTES, Held};

/// The names of the journal's files in the data directory.
pub const FILES: [&str; 2] = ["journal-0", "journal-1"];
/// A half grows by at most this many times its first size with one write.
const GROWTH_PER_WRITE: usize = 4;
/// The queue holds this many of the largest entries. Beyond that, files are flushed directly, so a slow disk cannot exhaust
/// memory.
const QUEUED_ENTRIES: usize = 32;
/// The wait for a settlement grows in proportion to the files that it flushes beyond this many.
const FILES_PER_SETTLEMENT: u64 = 8;

/// Whether a name in the data directory is a journal file, or holds entries saved for a damaged partition.
pub fn is_journal_file(name: &str) -> bool {
    FILES.contains(&name) || is_kept_file(name)
}

/// The queue of entries and the state of the two files. The default value has no files and only orders other flushes.
///
/// The methods hand out jobs and do no I/O, so the lock around the journal is never held during a write:
///
/// 1. Queue: `add_rows`, `add_batches` and `add_end` return the entry number to wait for.
/// 2. Write: `next_frame`, then [`JournalFrame::write`], then `written`. The entries are now durable.
/// 3. Settle, in the background: `next_settlement`, then the flushes of the [`JournalSettlement`], then `settled`. Busy logs are
///    also flushed in between (`next_write_back`), so that no flush is long.
/// 4. Grow, in the background: `next_extension`, then [`JournalZeroFill::write`], then `extended`.
/// 5. Erase, on the same thread (`erasure.rs`): `begin_erasure`, and then `next_erasure`, [`JournalZeroFill::write`] and `erased`.
#[derive(Default)]
pub struct Journal {
    halves: Option<Halves>,
    queue: VecDeque<Queued>,
    queued_bytes: usize,
    last_entry: u64,
    /// The logs that have bytes which are durable only in the journal.
    unsettled_logs: SortedMap<PartitionId, UnsettledLog>,
    /// Those of them that have reached [`StoreSizes::write_back_bytes`], in that order.
    write_backs: VecDeque<PartitionId>,
    unsettled_rows: bool,
}

struct UnsettledLog {
    job: SyncJob,
    /// What was appended since its last write-back.
    new_bytes: usize,
}

/// How close frames are to waiting for a settlement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JournalPressure {
    Low,
    /// The other half is not settled, and the active one is more than half full.
    High,
    /// The active half has no room left either.
    Full,
}

enum Queued {
    Entry(JournalEntry<Held>),
    /// A placeholder for commits that are not copied into the journal.
    FlushRows,
    /// The partition was deleted, so its end is no longer carried from half to half.
    Forget(PartitionId),
}

/// Entries that reach the disk together.
pub struct JournalFrame {
    /// Whether the write-ahead log of `meta.db` must be flushed before the frame is written.
    pub flushes_rows: bool,
    /// The number of its last entry.
    pub last_entry: u64,
    slot: Option<Slot>,
    entries: Vec<JournalEntry<Held>>,
    forgotten: Vec<PartitionId>,
}

/// The flushes after which the frames written so far are no longer needed.
pub struct JournalSettlement {
    /// One job for each log that is still to be flushed.
    pub logs: Vec<SyncJob>,
    /// Whether the write-ahead log of `meta.db` is among the files.
    pub flushes_rows: bool,
    last_frame: u64,
}

impl Queued {
    fn size(&self) -> usize {
        match self {
            Self::Entry(entry) => entry.size(),
            Self::FlushRows | Self::Forget(_) => 0,
        }
    }
}

impl JournalFrame {
    pub fn entry_count(&self) -> usize {
        self.entries.len()
    }

    /// Whether [`write`](Self::write) has anything to do.
    pub fn has_file(&self) -> bool {
        self.slot.is_some()
    }

    /// Writes the frame durably. `buffer` is reused between calls.
    ///
    /// # Errors
    /// A copy-on-write file system can return `Full`, and the same frame may then be written again. An I/O error is
    /// `Broken`.
    pub fn write(&self, buffer: &mut Vec<u8>) -> Result<(), StoreError> {
        self.slot.as_ref().map_or(Ok(()), |slot| slot.write(&self.entries, buffer))
    }
}

impl Journal {
    /// Whether an entry of this size can be queued now.
    pub fn accepts(&self, bytes: usize) -> bool {
        let Some(halves) = &self.halves else { return false };
        bytes <= halves.sizes.entry_bytes && self.queued_bytes < QUEUED_ENTRIES * halves.sizes.entry_bytes
    }

    /// Queues commits that SQLite has written. If `redo` is missing or does not fit, the write-ahead log is flushed
    /// instead.
    pub fn add_rows(&mut self, redo: Option<Vec<u8>>) -> u64 {
        let redo = redo.filter(|redo| self.accepts(redo.len()));
        self.unsettled_rows |= redo.is_some();
        self.push(redo.map_or(Queued::FlushRows, |redo| Queued::Entry(JournalEntry::Rows(Held::Bytes(redo)))))
    }

    /// Queues the batches that end where `job` does. Everything before them must be flushed or queued already.
    pub fn add_batches(&mut self, part: PartitionId, job: SyncJob, batches: Vec<BatchWithOffsets>) -> u64 {
        let end = job.position();
        let size = BatchWithOffsets::size_of(&batches);
        let batches = Held::Batches { size, batches };
        let earlier_bytes = self.unsettled_logs.get(&part).map_or(0, |log| log.new_bytes);
        let new_bytes = earlier_bytes + size;
        if let Some(halves) = &self.halves
            && (earlier_bytes..new_bytes).contains(&halves.sizes.write_back_bytes)
        {
            self.write_backs.push_back(part);
        }
        // The job that this replaces is for the same file, or for one that a roll or a reload has flushed.
        self.unsettled_logs.insert(part, UnsettledLog { job, new_bytes });
        self.push(Queued::Entry(JournalEntry::Log { part, end, batches }))
    }

    /// Queues the fact that a log's own file is flushed up to `end`.
    pub fn add_end(&mut self, part: PartitionId, end: LogPosition) -> u64 {
        self.push(Queued::Entry(JournalEntry::Log { part, end, batches: Held::Bytes(Vec::new()) }))
    }

    /// Forgets a partition whose deletion is durable. The caller drops the returned job, because closing a deleted file
    /// can be slow.
    pub fn forget(&mut self, part: PartitionId) -> Option<SyncJob> {
        self.push(Queued::Forget(part));
        self.unsettled_logs.remove(&part).map(|log| log.job)
    }

    fn push(&mut self, queued: Queued) -> u64 {
        self.queued_bytes += queued.size();
        self.queue.push_back(queued);
        self.last_entry += 1;
        self.last_entry
    }

    pub fn last_entry(&self) -> u64 {
        self.last_entry
    }

    /// The number of the last entry that has left the queue.
    pub fn last_taken(&self) -> u64 {
        self.last_entry - self.queue.len() as u64
    }

    /// Whether replay would find this log's end in the journal, and would therefore remove markers beyond it.
    pub fn tracks_end(&self, part: PartitionId) -> bool {
        self.halves.as_ref().is_some_and(|halves| halves.ends.contains_key(&part))
    }

    /// Takes the next frame from the queue. The previous one must be [`written`](Self::written). Returns `None` if
    /// there is nothing to write, or if the journal is full until more is settled.
    pub fn next_frame(&mut self) -> Option<JournalFrame> {
        let serves_erasure = self.erasure_needs_frame();
        let first_bytes = match self.queue.front() {
            Some(first) => first.size(),
            None if serves_erasure => 0,
            None => return None,
        };
        let mut entries = Vec::with_capacity(self.queue.len());
        let slot = match &mut self.halves {
            Some(halves) => Some(halves.next_slot(first_bytes, &mut entries)?),
            None => None,
        };
        let mut free_bytes = slot.as_ref().map_or(usize::MAX, |slot| slot.free_bytes);
        let mut flushes_rows = false;
        let mut forgotten = Vec::new();
        while let Some(queued) = self.queue.pop_front_if(|queued| queued.size() <= free_bytes) {
            free_bytes -= queued.size();
            self.queued_bytes -= queued.size();
            match queued {
                Queued::Entry(entry) => entries.push(entry),
                Queued::FlushRows => flushes_rows = true,
                Queued::Forget(part) => forgotten.push(part),
            }
        }
        let slot = slot.filter(|slot| !entries.is_empty() || slot.frees_other_half || serves_erasure);
        Some(JournalFrame { flushes_rows, last_entry: self.last_taken(), slot, entries, forgotten })
    }

    /// Records that the frame is durable.
    pub fn written(&mut self, frame: &JournalFrame) {
        let Some(halves) = &mut self.halves else { return };
        if let Some(slot) = &frame.slot {
            halves.written(slot, &frame.entries);
        }
        for part in &frame.forgotten {
            halves.ends.remove(part);
        }
    }

    /// Whether enough has been written to settle, or the other half waits for it.
    pub fn is_settlement_due(&self) -> bool {
        let Some(halves) = &self.halves else { return false };
        let files = FILES_PER_SETTLEMENT.max(self.unsettled_logs.len() as u64);
        let enough_bytes = halves.sizes.settle_bytes / FILES_PER_SETTLEMENT * files;
        halves.unsettled_bytes >= enough_bytes || !halves.is_other_settled()
    }

    pub fn pressure(&self) -> JournalPressure {
        match &self.halves {
            Some(halves) if !halves.is_other_settled() && !halves.has_room() => JournalPressure::Full,
            Some(halves) if !halves.is_other_settled() && halves.position > halves.active.bytes / 2 => {
                JournalPressure::High
            }
            Some(_) | None => JournalPressure::Low,
        }
    }

    pub fn is_write_back_due(&self) -> bool {
        !self.write_backs.is_empty()
    }

    /// Returns the flush of a log that has many new bytes. It settles nothing, so the log stays in the next settlement.
    pub fn next_write_back(&mut self) -> Option<SyncJob> {
        let log = self.unsettled_logs.get_mut(&self.write_backs.pop_front()?)?;
        log.new_bytes = 0;
        Some(log.job.clone())
    }

    /// Returns the files to flush. The previous settlement must be [`settled`](Self::settled).
    pub fn next_settlement(&mut self) -> Option<JournalSettlement> {
        let halves = self.halves.as_mut().filter(|halves| halves.settled < halves.last_frame)?;
        halves.unsettled_bytes = 0;
        self.write_backs.clear();
        let logs = std::mem::take(&mut self.unsettled_logs).into_values().map(|log| log.job);
        Some(JournalSettlement {
            logs: logs.filter(|_| !is_in(Bug::HalfReusedBeforeFiles)).collect(),
            flushes_rows: std::mem::take(&mut self.unsettled_rows) && !is_in(Bug::HalfReusedBeforeRows),
            last_frame: halves.last_frame,
        })
    }

    /// Records that all files of the settlement are flushed.
    pub fn settled(&mut self, settlement: &JournalSettlement) {
        if let Some(halves) = &mut self.halves {
            halves.settled = settlement.last_frame;
        }
    }

    /// Whether the idle half should be extended before anything is settled.
    pub fn must_grow(&self) -> bool {
        self.halves.as_ref().is_some_and(Halves::must_grow)
    }

    /// Returns the next write that grows the idle half, if it should grow.
    pub fn next_extension(&mut self) -> Option<JournalZeroFill> {
        self.halves.as_mut()?.next_extension()
    }

    /// Completes an extension. `None` means that the disk was full, and the half stays at its size.
    pub fn extended(&mut self, written: Option<&JournalZeroFill>) {
        if let Some(halves) = &mut self.halves {
            halves.extended(written);
        }
    }
}

#[derive(Clone)]
struct Half {
    name: &'static str,
    file: Arc<dyn File>,
    bytes: usize,
    residue: Residue,
}

/// The journal's two files. This type decides where the next frame goes, when the halves swap, and how they grow.
///
/// Frames only overwrite bytes that are already on disk. Such a write needs no free space and no update of the file
/// system's metadata, which makes it several times faster than an append.
struct Halves {
    id: u64,
    sizes: StoreSizes,
    active: Half,
    other: Half,
    /// Where the next frame begins in the active half.
    position: usize,
    /// The number of the active half's first frame.
    first_frame: u64,
    last_frame: u64,
    settled: u64,
    /// The value of `settled` in the newest header on disk. Replay expects to find every later frame.
    settled_on_disk: u64,
    /// The size of the frames since the last settlement began.
    unsettled_bytes: u64,
    /// The log ends that each half repeats at its beginning.
    ends: SortedMap<PartitionId, LogPosition>,
    limit_bytes: usize,
    /// The size to which the other half should grow.
    target_bytes: usize,
    /// The other half grows to this size before it is settled. Otherwise slow flushes would leave it no time to grow.
    min_bytes: usize,
    /// The other half is being extended or erased. It is not used meanwhile, because only one of two flushes would see an error.
    is_zeroing: bool,
}

/// The position and header of the next frame.
struct Slot {
    half: Half,
    position: usize,
    header: FrameHeader,
    /// The number of bytes left for queued entries.
    free_bytes: usize,
    /// The frame must be written even if it is empty, because its header records that the other half is settled.
    frees_other_half: bool,
}

/// A write that extends or erases a half.
pub struct JournalZeroFill {
    half: Half,
    range: Range<usize>,
}

impl Slot {
    fn write(&self, entries: &[JournalEntry<Held>], buffer: &mut Vec<u8>) -> Result<(), StoreError> {
        self.half.write(format::encode(self.header, entries, buffer), self.position)
    }
}

impl JournalZeroFill {
    /// Writes the zeros.
    pub fn write(&self) -> Result<(), StoreError> {
        let mut buffer = Vec::new();
        let start = format::align(&mut buffer, self.range.len());
        buffer.resize(start + self.range.len(), 0);
        self.half.write(buffer.split_at(start).1, self.range.start)
    }
}

impl Half {
    fn create(disk: &dyn Disk, name: &'static str) -> Result<Self, StoreError> {
        let file = disk.create(Path::new(name)).map_err(|error| StoreError::from_write(name, &error))?;
        let bytes = disk.sizes().new_half_bytes;
        let zeros = JournalZeroFill { half: Self { name, file, bytes, residue: Residue::default() }, range: 0..bytes };
        zeros.write()?;
        Ok(zeros.half)
    }

    /// Only the front of an existing file is relied on: a crash may have left holes where it was growing.
    fn reuse(disk: &dyn Disk, name: &'static str) -> Result<Self, StoreError> {
        let file = disk.open(Path::new(name)).map_err(|error| StoreError::from_write(name, &error))?;
        let size = file.size().map_err(|error| StoreError::from_read(name, &error))?;
        let residue = Residue::up_to(usize::try_from(size).unwrap_or(usize::MAX));
        Ok(Self { name, file, bytes: disk.sizes().new_half_bytes, residue })
    }

    fn write(&self, blocks: &[u8], position: usize) -> Result<(), StoreError> {
        self.file.write_through(blocks, position as u64).map_err(|error| StoreError::from_write(self.name, &error))
    }
}

impl Halves {
    /// Creates both files, or takes over those that have just been replayed without changing them.
    fn open(disk: &dyn Disk, id: u64, total_bytes: u64, exist: bool) -> Result<Self, StoreError> {
        let half = if exist { Half::reuse } else { Half::create };
        let active = half(disk, FILES[0])?;
        let other = half(disk, FILES[1])?;
        if !exist {
            disk.sync_dir(Path::new("")).map_err(|error| StoreError::from_sync("data directory", &error))?;
        }
        Ok(Self {
            id,
            sizes: disk.sizes(),
            active,
            other,
            position: 0,
            first_frame: 1,
            last_frame: 0,
            settled: 0,
            settled_on_disk: 0,
            unsettled_bytes: 0,
            ends: SortedMap::new(),
            limit_bytes: usize::try_from(total_bytes / 2).unwrap_or(usize::MAX) / BLOCK_BYTES * BLOCK_BYTES,
            target_bytes: 0,
            min_bytes: 0,
            is_zeroing: false,
        })
    }

    fn is_other_settled(&self) -> bool {
        self.settled + 1 >= self.first_frame
    }

    /// Whether replay no longer looks for the other half's frames.
    fn is_other_free(&self) -> bool {
        self.settled_on_disk + 1 >= self.first_frame
    }

    /// Whether any entry fits into the active half.
    fn has_room(&self) -> bool {
        self.free_bytes() > self.sizes.entry_bytes + END_BYTES
    }

    /// Returns the space for content in the active half. The last block is reserved for a header that frees the other
    /// half.
    fn free_bytes(&self) -> usize {
        self.active.bytes.saturating_sub(self.position + HEADER_BYTES + BLOCK_BYTES)
    }

    /// Finds the slot for a frame whose first entry has `bytes`, or returns `None` if the journal is full. If the frame
    /// begins a half, the log ends are added to `entries`.
    fn next_slot(&mut self, bytes: usize, entries: &mut Vec<JournalEntry<Held>>) -> Option<Slot> {
        if bytes > self.free_bytes() {
            if !self.is_other_settled() || self.is_zeroing {
                return None;
            }
            if !self.is_other_free() {
                return Some(Slot { frees_other_half: true, ..self.slot(0) });
            }
            self.swap(entries);
            self.target_bytes = self.active.bytes.saturating_mul(8).min(self.limit_bytes);
            self.min_bytes = self.other.bytes.saturating_mul(4);
        } else if self.erasure_needs_swap() {
            self.swap(entries);
        }
        Some(self.slot(self.free_bytes() - format::content_bytes(entries)))
    }

    fn swap(&mut self, entries: &mut Vec<JournalEntry<Held>>) {
        std::mem::swap(&mut self.active, &mut self.other);
        self.position = 0;
        self.first_frame = self.last_frame + 1;
        entries.extend(self.ends.iter().map(|(&part, &end)| JournalEntry::Log {
            part,
            end,
            batches: Held::Bytes(Vec::new()),
        }));
    }

    fn slot(&self, free_bytes: usize) -> Slot {
        let header =
            FrameHeader { id: self.id, number: self.last_frame + 1, first: self.first_frame, settled: self.settled };
        Slot { half: self.active.clone(), position: self.position, header, free_bytes, frees_other_half: false }
    }

    fn written(&mut self, slot: &Slot, entries: &[JournalEntry<Held>]) {
        let bytes = format::frame_bytes(format::content_bytes(entries));
        self.active
            .residue
            .frame_written(self.position..self.position + bytes, entries.iter().any(JournalEntry::has_content));
        self.position += bytes;
        self.unsettled_bytes += bytes as u64;
        self.last_frame = slot.header.number;
        self.settled_on_disk = slot.header.settled;
        // The ends take at most a quarter of a half. Markers of further partitions wait for their decision's flush.
        let max_ends = self.active.bytes.min(self.other.bytes) / 4 / END_BYTES;
        for entry in entries {
            if let JournalEntry::Log { part, end, .. } = entry
                && (self.ends.len() < max_ends || self.ends.contains_key(part))
            {
                self.ends.insert(*part, *end);
            }
        }
    }

    fn must_grow(&self) -> bool {
        self.other.bytes < self.min_bytes.min(self.target_bytes)
    }

    fn next_extension(&mut self) -> Option<JournalZeroFill> {
        let bytes =
            self.target_bytes.saturating_sub(self.other.bytes).min(GROWTH_PER_WRITE * self.sizes.new_half_bytes);
        // Optional growth stops once the next entry may not fit, because it would block the swap.
        self.is_zeroing = bytes > 0 && (self.must_grow() || self.has_room());
        self.is_zeroing
            .then(|| JournalZeroFill { half: self.other.clone(), range: self.other.bytes..self.other.bytes + bytes })
    }

    fn extended(&mut self, written: Option<&JournalZeroFill>) {
        self.is_zeroing = false;
        match written {
            Some(extension) => self.other.bytes = extension.range.end,
            None => self.target_bytes = 0,
        }
    }
}

#[cfg(test)]
mod tests;
