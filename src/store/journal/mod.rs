//! The journal makes small appends to all partitions and the commits of `meta.db` durable with one shared flush.
//!
//! Data is first written to its own file without a flush, and then queued here as an *entry*. Entries are numbered and
//! written in that order. A *group* holds the entries that arrived during the previous write. The journal alternates
//! between two files, the *halves*. A half is reused only when it is *settled*, which means that the files that its
//! entries belong to have been flushed.
//!
//! This file holds everything that runs while the broker serves. `format` encodes groups. `start` runs at startup,
//! where it uses `stored` to read the old journal and `replay` to apply it.

mod format;
mod halves;
mod recorded;
mod replay;
mod start;

use std::collections::{BTreeMap, VecDeque};

pub use format::{BLOCK_BYTES, Entry};
pub use halves::{Extension, FILES, remove_files};
pub use recorded::StoredJournal;
pub use replay::{ReplayedLog, apply_all, is_kept_file};
pub use start::{JournaledRows, OpenedJournal, start};

use crate::engine::PartitionId;
use crate::known_bugs::{Bug, is_in};
use crate::store::StoreError;
use crate::store::log::{LogPosition, SyncJob};
use halves::{Halves, Slot};

/// The size limit of an entry. Writing more than this twice costs more than flushing its own file.
pub const SMALL_BYTES: usize = if cfg!(simulator) { 600 } else { 64 << 10 };
/// The size limit of the queue. Beyond it, files are flushed directly, so a slow disk cannot exhaust memory.
const QUEUE_BYTES: usize = 32 * SMALL_BYTES;
/// Files are settled after this many bytes of journal, because a long flush delays the journal's own writes.
const SETTLE_BYTES: u64 = if cfg!(simulator) { 8 << 10 } else { 4 << 20 };
/// With many files to flush, settling waits for this many bytes for each of them.
const SETTLE_BYTES_PER_FILE: u64 = SETTLE_BYTES / 8;

/// Whether a name in the data directory is that of a half or of a kept file.
#[must_use]
pub fn is_journal_file(name: &str) -> bool {
    FILES.contains(&name) || is_kept_file(name)
}

/// The queue of entries and the state of the two files. The default value has no files and only orders other flushes.
///
/// The methods hand out jobs and do no I/O, so the lock around the journal is never held during a write:
///
/// 1. Queue: `add_rows`, `add_batches` and `add_end` return the entry number to wait for.
/// 2. Write: `next_group`, then [`Group::write`], then `written`. The entries are now durable.
/// 3. Settle, in the background: `next_settlement`, then the flushes of the [`Settlement`], then `settled`.
/// 4. Grow, in the background: `next_extension`, then [`Extension::write`], then `extended`.
#[derive(Default)]
pub struct Journal {
    halves: Option<Halves>,
    queue: VecDeque<Queued>,
    queued_bytes: usize,
    last_entry: u64,
    /// The logs that have bytes which are durable only in the journal.
    unsettled_logs: BTreeMap<PartitionId, SyncJob>,
    unsettled_rows: bool,
}

enum Queued {
    Entry(Entry<Vec<u8>>),
    /// A placeholder for commits that are not copied into the journal.
    FlushRows,
    /// The partition was deleted, so its end is no longer carried from half to half.
    Forget(PartitionId),
}

/// Entries that reach the disk together.
pub struct Group {
    /// Whether the write-ahead log of `meta.db` must be flushed before the group is written.
    pub flushes_rows: bool,
    /// The number of its last entry.
    pub last_entry: u64,
    slot: Option<Slot>,
    entries: Vec<Entry<Vec<u8>>>,
    forgotten: Vec<PartitionId>,
}

/// The flushes after which the groups written so far are no longer needed.
pub struct Settlement {
    /// One job for each log.
    pub logs: Vec<SyncJob>,
    /// Whether the write-ahead log of `meta.db` is among the files.
    pub flushes_rows: bool,
    last_group: u64,
}

impl Queued {
    fn size(&self) -> usize {
        match self {
            Self::Entry(entry) => entry.size(),
            Self::FlushRows | Self::Forget(_) => 0,
        }
    }
}

impl Group {
    /// Whether [`write`](Self::write) has anything to do.
    #[must_use]
    pub fn has_file(&self) -> bool {
        self.slot.is_some()
    }

    /// Writes the group durably. `buffer` is reused between calls.
    ///
    /// # Errors
    /// A copy-on-write file system can return `Full`, and the same group may then be written again. An I/O error is
    /// `Broken`.
    pub fn write(&self, buffer: &mut Vec<u8>) -> Result<(), StoreError> {
        self.slot.as_ref().map_or(Ok(()), |slot| slot.write(&self.entries, buffer))
    }
}

impl Journal {
    /// Whether an entry of this size can be queued now.
    #[must_use]
    pub fn accepts(&self, bytes: usize) -> bool {
        self.halves.is_some() && bytes <= SMALL_BYTES && self.queued_bytes < QUEUE_BYTES
    }

    /// Queues commits that SQLite has written. If `redo` is missing or does not fit, the write-ahead log is flushed
    /// instead.
    pub fn add_rows(&mut self, redo: Option<Vec<u8>>) -> u64 {
        let redo = redo.filter(|redo| self.accepts(redo.len()));
        self.unsettled_rows |= redo.is_some();
        self.push(redo.map_or(Queued::FlushRows, |redo| Queued::Entry(Entry::Rows(redo))))
    }

    /// Queues the batches that end where `job` does. Everything before them must be flushed or queued already.
    pub fn add_batches(&mut self, part: PartitionId, job: SyncJob, batches: Vec<u8>) -> u64 {
        let end = job.position();
        // The job that this replaces is for the same file, or for one that a roll or a reload has flushed.
        self.unsettled_logs.insert(part, job);
        self.push(Queued::Entry(Entry::Log { part, end, batches }))
    }

    /// Queues the fact that a log's own file is flushed up to `end`.
    pub fn add_end(&mut self, part: PartitionId, end: LogPosition) -> u64 {
        self.push(Queued::Entry(Entry::Log { part, end, batches: Vec::new() }))
    }

    /// Forgets a partition whose deletion is durable. The caller drops the returned job, because closing a deleted file
    /// can be slow.
    pub fn forget(&mut self, part: PartitionId) -> Option<SyncJob> {
        self.push(Queued::Forget(part));
        self.unsettled_logs.remove(&part)
    }

    fn push(&mut self, queued: Queued) -> u64 {
        self.queued_bytes += queued.size();
        self.queue.push_back(queued);
        self.last_entry += 1;
        self.last_entry
    }

    #[must_use]
    pub fn last_entry(&self) -> u64 {
        self.last_entry
    }

    /// The number of the last entry that has left the queue.
    #[must_use]
    pub fn last_taken(&self) -> u64 {
        self.last_entry - self.queue.len() as u64
    }

    /// Whether replay would find this log's end in the journal, and would therefore remove markers beyond it.
    #[must_use]
    pub fn tracks_end(&self, part: PartitionId) -> bool {
        self.halves.as_ref().is_some_and(|halves| halves.ends.contains_key(&part))
    }

    /// Takes the next group from the queue. The previous one must be [`written`](Self::written). Returns `None` if the
    /// queue is empty, or if the journal is full until more is settled.
    pub fn next_group(&mut self) -> Option<Group> {
        let first_bytes = self.queue.front()?.size();
        let mut entries = Vec::with_capacity(self.queue.len());
        let slot = match &mut self.halves {
            Some(halves) => Some(halves.next_slot(first_bytes, &mut entries)?),
            None => None,
        };
        let mut room = slot.as_ref().map_or(usize::MAX, |slot| slot.room);
        let (mut flushes_rows, mut forgotten) = (false, Vec::new());
        while let Some(queued) = self.queue.pop_front_if(|queued| queued.size() <= room) {
            room -= queued.size();
            self.queued_bytes -= queued.size();
            match queued {
                Queued::Entry(entry) => entries.push(entry),
                Queued::FlushRows => flushes_rows = true,
                Queued::Forget(part) => forgotten.push(part),
            }
        }
        let slot = slot.filter(|slot| !entries.is_empty() || slot.frees_other_half);
        Some(Group { flushes_rows, last_entry: self.last_taken(), slot, entries, forgotten })
    }

    /// Records that the group is durable.
    pub fn written(&mut self, group: &Group) {
        let Some(halves) = &mut self.halves else { return };
        if let Some(slot) = &group.slot {
            halves.written(slot, &group.entries);
        }
        for part in &group.forgotten {
            halves.ends.remove(part);
        }
    }

    /// Whether enough has been written to settle, or the other half waits for it.
    #[must_use]
    pub fn is_settlement_due(&self) -> bool {
        let enough = SETTLE_BYTES.max(SETTLE_BYTES_PER_FILE * self.unsettled_logs.len() as u64);
        self.halves.as_ref().is_some_and(|halves| halves.unsettled_bytes >= enough || !halves.is_other_settled())
    }

    /// Returns the files to flush. The previous settlement must be [`settled`](Self::settled).
    pub fn next_settlement(&mut self) -> Option<Settlement> {
        let halves = self.halves.as_mut().filter(|halves| halves.settled < halves.last_group)?;
        halves.unsettled_bytes = 0;
        let logs = std::mem::take(&mut self.unsettled_logs).into_values();
        Some(Settlement {
            logs: logs.filter(|_| !is_in(Bug::HalfReusedBeforeFiles)).collect(),
            flushes_rows: std::mem::take(&mut self.unsettled_rows) && !is_in(Bug::HalfReusedBeforeRows),
            last_group: halves.last_group,
        })
    }

    /// Records that all files of the settlement are flushed.
    pub fn settled(&mut self, settlement: &Settlement) {
        if let Some(halves) = &mut self.halves {
            halves.settled = settlement.last_group;
        }
    }

    /// Whether the idle half should be extended before anything is settled.
    #[must_use]
    pub fn must_grow(&self) -> bool {
        self.halves.as_ref().is_some_and(Halves::must_grow)
    }

    /// Returns the next write that grows the idle half, if it should grow.
    pub fn next_extension(&mut self) -> Option<Extension> {
        self.halves.as_mut()?.next_extension()
    }

    /// Completes an extension. `None` means that the disk was full, and the half stays at its size.
    pub fn extended(&mut self, written: Option<&Extension>) {
        if let Some(halves) = &mut self.halves {
            halves.extended(written);
        }
    }
}

#[cfg(test)]
mod tests;
