//! Sorted runs of keys in a temporary file, and their merge.
//!
//! ```text
//! block: length u32 · checksum u32 · (key id · record number i64)*
//! ```
//! A changed entry could remove a record, so the checksum covers the entries and the block's position.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io::IoSlice;
use std::ops::Range;
use std::sync::Arc;

use oncelog_engine::Offset;
use oncelog_engine::batch::thin::KeyId;
use oncelog_engine::compaction::CompactionKeyMap;
use oncelog_engine::log::segments::FileKind;

use super::output::{SYNC_BYTES, free_bytes};
use super::swap::cleaned_path;
use crate::StoreError;
use crate::disk::File;
use crate::log::segment::{LogDir, path_text, remove_if_there};
use crate::log::window::as_u64;

const BLOCK_BYTES: usize = 4 << 10;
const HEAD_BYTES: usize = 8;

/// A key id and the number of a record that has it.
pub(super) type KeyEntry = (Vec<u8>, i64);

pub(super) struct Runs {
    location: LogDir,
    /// It has no name, so nothing is left of it after the pass or a crash.
    file: Arc<dyn File>,
    /// What errors call the file.
    label: String,
    spared_bytes: u64,
    written: u64,
    synced: u64,
    runs: Vec<Run>,
    /// The smallest unmerged entry of each run, with the run's position.
    heads: BinaryHeap<Reverse<(KeyEntry, usize)>>,
    /// The bytes that were read back.
    pub(super) read_bytes: u64,
}

struct Run {
    unread: Range<u64>,
    block: Vec<u8>,
    at: usize,
}

impl Runs {
    /// The file never takes the free disk space below `spared_bytes`. For a moment it has the name of an unfinished
    /// segment at `base`, which opening the log removes.
    pub(super) fn create(location: &LogDir, base: Offset, spared_bytes: u64) -> Result<Self, StoreError> {
        let path = cleaned_path(location, base, FileKind::Log);
        let label = format!("the sorted keys of {}", path_text(&location.dir));
        let file = location.disk.create_bulk(&path).map_err(|error| StoreError::from_write(&label, &error))?;
        remove_if_there(&*location.disk, &path)?;
        let runs = Vec::new();
        let heads = BinaryHeap::new();
        Ok(Self {
            location: location.clone(),
            file,
            label,
            spared_bytes,
            written: 0,
            synced: 0,
            runs,
            heads,
            read_bytes: 0,
        })
    }

    /// Moves the map's entries into a new run.
    pub(super) fn add(&mut self, map: &mut CompactionKeyMap) -> Result<(), StoreError> {
        if free_bytes(&self.location)?.saturating_sub(as_u64(map.bytes())) < self.spared_bytes {
            return Err(StoreError::Full(format!("{} do not fit", self.label)));
        }
        let start = self.written;
        let mut block = Vec::new();
        map.drain(|key, record| {
            block.extend_from_slice(key);
            block.extend_from_slice(&record.to_be_bytes());
            if block.len() >= BLOCK_BYTES { self.write(&mut block) } else { Ok(()) }
        })?;
        if !block.is_empty() {
            self.write(&mut block)?;
        }
        self.runs.push(Run { unread: start..self.written, block: Vec::new(), at: 0 });
        self.advance(self.runs.len().saturating_sub(1))
    }

    fn write(&mut self, block: &mut Vec<u8>) -> Result<(), StoreError> {
        let length = u32::try_from(block.len()).unwrap_or(u32::MAX).to_be_bytes();
        let sum = checksum(self.written, block).to_be_bytes();
        let written =
            self.file.write_at(&[IoSlice::new(&length), IoSlice::new(&sum), IoSlice::new(block)], self.written);
        written.map_err(|error| StoreError::from_write(&self.label, &error))?;
        self.written = self.written.saturating_add(as_u64(block.len().saturating_add(HEAD_BYTES)));
        block.clear();
        if self.written.saturating_sub(self.synced) >= SYNC_BYTES {
            self.file.sync_data().map_err(|error| StoreError::from_sync(&self.label, &error))?;
            self.synced = self.written;
        }
        Ok(())
    }

    /// Takes the smallest entry of all runs.
    pub(super) fn pop(&mut self) -> Result<Option<KeyEntry>, StoreError> {
        let Some(Reverse((entry, run))) = self.heads.pop() else { return Ok(None) };
        self.advance(run).map(|()| Some(entry))
    }

    /// Puts a run's next entry among the heads.
    fn advance(&mut self, number: usize) -> Result<(), StoreError> {
        let Some(run) = self.runs.get_mut(number) else { return Ok(()) };
        if run.at >= run.block.len() && !run.unread.is_empty() {
            run.block = read_block(&*self.file, run.unread.start, &self.label)?;
            run.at = 0;
            let bytes = as_u64(run.block.len().saturating_add(HEAD_BYTES));
            run.unread.start = run.unread.start.saturating_add(bytes);
            self.read_bytes = self.read_bytes.saturating_add(bytes);
        }
        let rest = run.block.get(run.at..).unwrap_or_default();
        let key = KeyId::at_front(rest);
        if let Some(record) = rest.get(key.len()..).and_then(<[u8]>::first_chunk) {
            self.heads.push(Reverse(((key.to_vec(), i64::from_be_bytes(*record)), number)));
            run.at = run.at.saturating_add(key.len()).saturating_add(record.len());
        }
        Ok(())
    }
}

fn checksum(pos: u64, entries: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&pos.to_be_bytes()), entries)
}

fn read_block(file: &dyn File, pos: u64, label: &str) -> Result<Vec<u8>, StoreError> {
    let read =
        |bytes: &mut [u8], pos: u64| file.read_at(bytes, pos).map_err(|error| StoreError::from_read(label, &error));
    let mut head = [0; HEAD_BYTES];
    read(&mut head, pos)?;
    let [a, b, c, d, sum @ ..] = head;
    let length = usize::try_from(u32::from_be_bytes([a, b, c, d])).unwrap_or(usize::MAX);
    let mut block = vec![0; length.min(2 * BLOCK_BYTES)];
    read(&mut block, pos.saturating_add(as_u64(HEAD_BYTES)))?;
    if block.is_empty() || checksum(pos, &block) != u32::from_be_bytes(sum) {
        return Err(StoreError::damaged(format!("{label} have changed at byte {pos}")));
    }
    Ok(block)
}
