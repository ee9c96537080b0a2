//! Reads a segment through a buffer of bounded size.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use oncelog_engine::Offset;
use oncelog_engine::batch::{BatchHeader, CHECKSUMMED_FROM, HEADER_BYTES};
use oncelog_engine::log::scan::{BatchFlaw, check_shape};

use crate::StoreError;
use crate::disk::File;
use crate::log::ReadMode;
use crate::log::checked::Checked;
use crate::log::index_file::Lookup;

/// A checksum is verified in pieces of at least this size.
const MIN_PIECE_BYTES: usize = 64 * 1024;

/// A buffer over the bytes `..end` of a file. It exceeds its capacity only while it holds one large batch.
pub(super) struct Window {
    file: Arc<dyn File>,
    path: PathBuf,
    /// Learns of the reads that miss the page cache.
    checked: Option<Arc<Checked>>,
    mode: ReadMode,
    capacity: usize,
    end: u64,
    start: u64,
    bytes: Vec<u8>,
}

pub(super) enum Peeked<'a> {
    Bytes(&'a [u8]),
    /// The file ends before the requested range does.
    Short,
    /// The bytes are not in the page cache.
    WouldBlock,
}

/// The result of reading a batch header.
pub(super) enum Walked {
    /// The batch's header and size. The checksum is not verified.
    Batch(BatchHeader, usize),
    /// The position is at or after the end.
    End,
    /// The header is not in the page cache.
    WouldBlock,
    Flawed(BatchFlaw),
}

impl Walked {
    pub(super) fn base_offset(&self) -> Option<Offset> {
        match self {
            Self::Batch(header, _) => Some(header.base_offset),
            Self::End | Self::WouldBlock | Self::Flawed(_) => None,
        }
    }
}

impl Window {
    pub(super) fn new(file: Arc<dyn File>, path: PathBuf, end: u64, capacity: usize) -> Self {
        Self { file, path, checked: None, mode: ReadMode::Block, capacity, end, start: 0, bytes: Vec::new() }
    }

    pub(super) fn watched(mut self, checked: &Arc<Checked>) -> Self {
        self.checked = Some(Arc::clone(checked));
        self
    }

    pub(super) fn mode(mut self, mode: ReadMode) -> Self {
        self.mode = mode;
        self
    }

    /// Changes how much is read at a time from now on.
    pub(super) fn set_capacity(&mut self, capacity: usize) {
        self.capacity = capacity;
    }

    pub(super) fn end(&self) -> u64 {
        self.end
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the `len` bytes at `pos`.
    pub(super) fn view(&mut self, pos: u64, len: usize) -> Result<Peeked<'_>, StoreError> {
        if self.end.saturating_sub(pos) < as_u64(len) {
            return Ok(Peeked::Short);
        }
        if !self.covers(pos, len) && !self.fill(pos, len)? {
            return Ok(Peeked::WouldBlock);
        }
        let at = usize::try_from(pos.saturating_sub(self.start)).unwrap_or(usize::MAX);
        Ok(self.bytes.get(at..at.saturating_add(len)).map_or(Peeked::Short, Peeked::Bytes))
    }

    /// Reads the batch header at `pos`.
    pub(super) fn walk(&mut self, pos: u64) -> Result<Walked, StoreError> {
        if pos >= self.end {
            return Ok(Walked::End);
        }
        let left = self.end - pos;
        Ok(match self.view(pos, HEADER_BYTES)? {
            Peeked::WouldBlock => Walked::WouldBlock,
            Peeked::Short => Walked::Flawed(BatchFlaw::ShortHeader),
            Peeked::Bytes(bytes) => match BatchHeader::read(bytes) {
                None => Walked::Flawed(BatchFlaw::ShortHeader),
                Some(header) => match check_shape(&header, left) {
                    Ok(size) => Walked::Batch(header, size),
                    Err(flaw) => Walked::Flawed(flaw),
                },
            },
        })
    }

    /// Verifies the checksum of the batch at `pos` piece by piece, because a damaged length can be huge.
    pub(super) fn verify(&mut self, pos: u64, header: &BatchHeader, size: usize) -> Result<Lookup<()>, StoreError> {
        let end = pos.saturating_add(as_u64(size));
        let mut at = pos.saturating_add(as_u64(CHECKSUMMED_FROM));
        let mut sum = 0_u32;
        while at < end {
            let buffered = if self.covers(at, 1) { self.buffer_end() - at } else { u64::MAX };
            let len = usize::try_from(buffered.min(end - at)).unwrap_or(usize::MAX);
            let len = len.min(self.capacity.max(MIN_PIECE_BYTES));
            match self.view(at, len)? {
                Peeked::Bytes(piece) => sum = crc32c::crc32c_append(sum, piece),
                Peeked::Short => return Err(self.flawed(pos, header, BatchFlaw::ShortBatch)),
                Peeked::WouldBlock => return Ok(Lookup::WouldBlock),
            }
            at = at.saturating_add(as_u64(len));
        }
        if sum == header.crc { Ok(Lookup::Found(())) } else { Err(self.flawed(pos, header, BatchFlaw::BadChecksum)) }
    }

    fn flawed(&self, pos: u64, header: &BatchHeader, flaw: BatchFlaw) -> StoreError {
        let path = self.path.display();
        let offset = header.base_offset;
        StoreError::damaged(format!("{path} at byte {pos}: {flaw:?} in the batch at offset {offset}"))
    }

    fn buffer_end(&self) -> u64 {
        self.start.saturating_add(as_u64(self.bytes.len()))
    }

    fn covers(&self, pos: u64, len: usize) -> bool {
        pos >= self.start && pos.saturating_add(as_u64(len)) <= self.buffer_end()
    }

    /// Fills the buffer with at least `len` bytes from `pos`. Returns false if that would block.
    fn fill(&mut self, pos: u64, len: usize) -> Result<bool, StoreError> {
        let left = usize::try_from(self.end.saturating_sub(pos)).unwrap_or(usize::MAX);
        let want = self.capacity.max(len).min(left);
        if self.bytes.capacity() > self.capacity.max(len) {
            self.bytes = Vec::new();
        }
        self.bytes.resize(want, 0);
        self.start = pos;
        let read = match (&self.checked, self.mode) {
            (Some(checked), mode) => checked.read(&*self.file, &mut self.bytes, pos, mode),
            (None, ReadMode::Block) => self.file.read_at(&mut self.bytes, pos).map(Some),
            (None, ReadMode::NoWait) => self.file.read_at_nowait(&mut self.bytes, pos),
        };
        let read = read.map_err(|error| {
            self.bytes.clear();
            StoreError::from_read(&format!("{} at byte {pos}", self.path.display()), &error)
        })?;
        self.bytes.truncate(read.unwrap_or(0));
        Ok(self.bytes.len() >= len || self.mode == ReadMode::Block)
    }
}

pub(super) fn as_u64(len: usize) -> u64 {
    u64::try_from(len).unwrap_or(u64::MAX)
}
