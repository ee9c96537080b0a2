//! The journal's two files: where the next group goes, when they take turns, and how they grow.
//!
//! Groups only overwrite bytes that are on disk already. Such a write needs no free space and no update of the file system's
//! own records, which makes it several times faster than an append.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

use super::format::{self, BLOCK_BYTES, END_BYTES, Entry, GroupHeader, HEADER_BYTES};
use crate::engine::PartitionId;
use crate::store::StoreError;
use crate::store::disk::{Disk, File};
use crate::store::log::LogPosition;

/// The names of the journal's files in the data directory.
pub const FILES: [&str; 2] = ["journal-0", "journal-1"];
/// The size of a new half. It is small to keep startup fast.
pub(super) const FIRST_BYTES: usize = if cfg!(simulator) { 4 << 10 } else { 128 << 10 };
/// A half grows by at most this much with one write.
const STEP_BYTES: usize = 4 * FIRST_BYTES;

#[derive(Clone)]
struct Half {
    name: &'static str,
    file: Arc<dyn File>,
    bytes: usize,
}

pub(super) struct Halves {
    id: u64,
    active: Half,
    other: Half,
    /// Where the next group begins in the active half.
    position: usize,
    /// The number of the active half's first group.
    first_group: u64,
    pub(super) last_group: u64,
    pub(super) settled: u64,
    /// The value of `settled` in the newest header on disk. Replay expects to find every later group.
    settled_on_disk: u64,
    pub(super) unsettled_bytes: u64,
    /// The log ends that each half repeats at its beginning.
    pub(super) ends: BTreeMap<PartitionId, LogPosition>,
    limit_bytes: usize,
    /// The size to which the other half should grow.
    target_bytes: usize,
    /// The other half grows to this size before it is settled. Otherwise slow flushes would leave it no time to grow.
    least_bytes: usize,
    /// The other half is being extended. It is not used meanwhile, because only one of two flushes would see an error.
    is_extending: bool,
}

/// The position and header of the next group.
pub(super) struct Slot {
    half: Half,
    position: usize,
    header: GroupHeader,
    /// The number of bytes left for queued entries.
    pub(super) room: usize,
    /// The group must be written even if it is empty, because its header records that the other half is settled.
    pub(super) frees_other_half: bool,
}

/// Zeros to be added to a half.
pub struct Extension {
    half: Half,
    bytes: usize,
}

impl Slot {
    pub(super) fn write(&self, entries: &[Entry<Vec<u8>>], buffer: &mut Vec<u8>) -> Result<(), StoreError> {
        self.half.write(format::encode(self.header, entries, buffer), self.position)
    }
}

impl Extension {
    /// Writes the zeros.
    pub fn write(&self) -> Result<(), StoreError> {
        let mut buffer = Vec::new();
        let start = format::align(&mut buffer, self.bytes);
        buffer.resize(start + self.bytes, 0);
        self.half.write(buffer.split_at(start).1, self.half.bytes)
    }
}

impl Half {
    fn create(disk: &dyn Disk, name: &'static str) -> Result<Self, StoreError> {
        let file = disk.create(Path::new(name)).map_err(|error| StoreError::from_write(name, &error))?;
        let extension = Extension { half: Self { name, file, bytes: 0 }, bytes: FIRST_BYTES };
        extension.write()?;
        Ok(Self { bytes: FIRST_BYTES, ..extension.half })
    }

    /// Only the front of an existing file is relied on: a crash may have left holes where it was growing.
    fn reuse(disk: &dyn Disk, name: &'static str) -> Result<Self, StoreError> {
        let file = disk.open(Path::new(name)).map_err(|error| StoreError::from_write(name, &error))?;
        Ok(Self { name, file, bytes: FIRST_BYTES })
    }

    fn write(&self, blocks: &[u8], position: usize) -> Result<(), StoreError> {
        self.file.write_through(blocks, position as u64).map_err(|error| StoreError::from_write(self.name, &error))
    }
}

impl Halves {
    /// Creates both files, or takes over those that have just been replayed without changing them.
    pub(super) fn open(disk: &dyn Disk, id: u64, total_bytes: u64, exist: bool) -> Result<Self, StoreError> {
        let half = if exist { Half::reuse } else { Half::create };
        let (active, other) = (half(disk, FILES[0])?, half(disk, FILES[1])?);
        if !exist {
            disk.sync_dir(Path::new("")).map_err(|error| StoreError::from_sync("data directory", &error))?;
        }
        Ok(Self {
            id,
            active,
            other,
            position: 0,
            first_group: 1,
            last_group: 0,
            settled: 0,
            settled_on_disk: 0,
            unsettled_bytes: 0,
            ends: BTreeMap::new(),
            limit_bytes: usize::try_from(total_bytes / 2).unwrap_or(usize::MAX) / BLOCK_BYTES * BLOCK_BYTES,
            target_bytes: 0,
            least_bytes: 0,
            is_extending: false,
        })
    }

    pub(super) fn is_other_settled(&self) -> bool {
        self.settled + 1 >= self.first_group
    }

    /// Returns the space for content in the active half. The last block is reserved for a header that frees the other
    /// half.
    fn room(&self) -> usize {
        self.active.bytes.saturating_sub(self.position + HEADER_BYTES + BLOCK_BYTES)
    }

    /// Finds the slot for a group whose first entry has `bytes`, or returns `None` if the journal is full. If the group
    /// begins a half, the log ends are added to `entries`.
    pub(super) fn next_slot(&mut self, bytes: usize, entries: &mut Vec<Entry<Vec<u8>>>) -> Option<Slot> {
        if bytes > self.room() {
            if !self.is_other_settled() || self.is_extending {
                return None;
            }
            if self.settled_on_disk + 1 < self.first_group {
                return Some(Slot { frees_other_half: true, ..self.slot(0) });
            }
            std::mem::swap(&mut self.active, &mut self.other);
            (self.position, self.first_group) = (0, self.last_group + 1);
            self.target_bytes = self.active.bytes.saturating_mul(8).min(self.limit_bytes);
            self.least_bytes = self.other.bytes.saturating_mul(4);
            entries.extend(self.ends.iter().map(|(&part, &end)| Entry::Log { part, end, batches: Vec::new() }));
        }
        Some(self.slot(self.room() - format::content_bytes(entries)))
    }

    fn slot(&self, room: usize) -> Slot {
        let header =
            GroupHeader { id: self.id, number: self.last_group + 1, first: self.first_group, settled: self.settled };
        Slot { half: self.active.clone(), position: self.position, header, room, frees_other_half: false }
    }

    pub(super) fn written(&mut self, slot: &Slot, entries: &[Entry<Vec<u8>>]) {
        let bytes = format::group_bytes(format::content_bytes(entries));
        self.position += bytes;
        self.unsettled_bytes += bytes as u64;
        (self.last_group, self.settled_on_disk) = (slot.header.number, slot.header.settled);
        // The ends take at most a quarter of a half. Markers of further partitions wait for their decision's flush.
        let most = self.active.bytes.min(self.other.bytes) / 4 / END_BYTES;
        for entry in entries {
            if let Entry::Log { part, end, .. } = entry
                && (self.ends.len() < most || self.ends.contains_key(part))
            {
                self.ends.insert(*part, *end);
            }
        }
    }

    pub(super) fn must_grow(&self) -> bool {
        self.other.bytes < self.least_bytes.min(self.target_bytes)
    }

    pub(super) fn next_extension(&mut self) -> Option<Extension> {
        let bytes = self.target_bytes.saturating_sub(self.other.bytes).min(STEP_BYTES);
        // Once the next entry may not fit, the writer needs the other half more than its growth.
        self.is_extending = bytes > 0 && (self.must_grow() || self.room() > super::SMALL_BYTES + END_BYTES);
        self.is_extending.then(|| Extension { half: self.other.clone(), bytes })
    }

    pub(super) fn extended(&mut self, written: Option<&Extension>) {
        self.is_extending = false;
        match written {
            Some(extension) => self.other.bytes += extension.bytes,
            None => self.target_bytes = 0,
        }
    }
}

/// Removes the journal's files. `meta.db` must already record durably that no journal is in use.
pub fn remove_files(disk: &dyn Disk) -> Result<(), StoreError> {
    FILES.into_iter().try_for_each(|name| match disk.remove(Path::new(name)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(StoreError::from_write(name, &error)),
        Ok(()) | Err(_) => Ok(()),
    })
}
