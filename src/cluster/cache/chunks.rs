//! The chunks on the local disk. A chunk holds consecutive bytes of one file.
//!
//! A chunk only grows, because `sendfile` or an upload may be using its bytes. Its file is removed after its last user has
//! let go. No bytes are flushed, since every start begins with an empty cache.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use parking_lot::Mutex;

use oncelog_store::StoreError;
use oncelog_store::disk::{Disk, File};
use oncelog_store::names::CHUNKS;
use oncelog_store::reclaim::HeldFile;

use crate::ClusterSizes;

pub(crate) struct Cache {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) sizes: ClusterSizes,
    /// Answers the questions that hold for every file of the disk.
    pub(crate) probe: Arc<dyn File>,
    /// The number of the newest chunk. It also serves as the time of a chunk's last use.
    newest: AtomicU64,
    bytes: AtomicU64,
    /// The size of the chunks that were downloaded ahead of a reader, and that nobody has read yet.
    unread_bytes: AtomicU64,
    /// See [`chunk_limit`](Self::chunk_limit).
    pub(crate) tail_bytes: AtomicU64,
    /// The chunks that were opened last, oldest first.
    open: Mutex<VecDeque<Weak<Chunk>>>,
    unused: Mutex<Vec<u64>>,
    failure: OnceLock<String>,
}

pub(crate) struct Chunk {
    cache: Arc<Cache>,
    number: u64,
    /// Where its first byte is in the replicated file.
    pub(crate) at: u64,
    file: Mutex<Option<Arc<dyn File>>>,
    written: Mutex<Written>,
    last_used: AtomicU64,
    /// Whether opening its log has read it, when a follower last tried that.
    pub(crate) is_needed_to_open: AtomicBool,
    /// Its part of the cache's `unread_bytes`.
    unread_bytes: AtomicU64,
}

#[derive(Default)]
struct Written {
    length: usize,
    /// The CRC-32C of each block. The last block may be incomplete.
    sums: Vec<u32>,
}

/// Bytes of a file that a broker has at hand.
#[derive(Clone)]
pub(crate) enum Local {
    /// A small file from its first byte on.
    Memory(Bytes),
    Chunk(Arc<Chunk>),
}

fn path_of(number: u64) -> PathBuf {
    Path::new(CHUNKS).join(number.to_string())
}

/// Every position within a chunk or a piece fits.
pub(crate) fn as_usize(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

impl Cache {
    pub(crate) fn create(disk: Arc<dyn Disk>, sizes: ClusterSizes) -> Result<Arc<Self>, StoreError> {
        let probe = disk.create_dir(Path::new(CHUNKS)).and_then(|()| disk.create(&path_of(0)));
        let probe = probe.and_then(|probe| probe.write_at(&[IoSlice::new(&[0])], 0).map(|()| probe));
        let probe = probe.map_err(|error| StoreError::Broken(format!("the cache in data_dir: {error}")))?;
        Ok(Arc::new(Self {
            disk,
            sizes,
            probe,
            newest: AtomicU64::new(0),
            bytes: AtomicU64::new(0),
            unread_bytes: AtomicU64::new(0),
            tail_bytes: sizes.chunk_bytes.into(),
            open: Mutex::default(),
            unused: Mutex::default(),
            failure: OnceLock::new(),
        }))
    }

    /// The size of the chunks that are in use.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn unread_bytes(&self) -> u64 {
        self.unread_bytes.load(Ordering::Relaxed)
    }

    /// The size at which a file's last chunk takes no further appends. A growing chunk cannot be evicted, so the limit is
    /// lower once the bucket has its beginning. Otherwise the ends of many busy logs would fill the cache.
    pub(crate) fn chunk_limit(&self, is_stored: bool) -> u64 {
        if is_stored {
            self.tail_bytes.load(Ordering::Relaxed).min(self.sizes.chunk_bytes)
        } else {
            self.sizes.chunk_bytes
        }
    }

    /// Fails once the local disk has failed. Only a restart, which empties the cache, ends that.
    pub(crate) fn check(&self) -> Result<(), StoreError> {
        self.failure.get().map_or(Ok(()), |why| Err(StoreError::Broken(why.clone())))
    }

    /// A lack of descriptors or memory passes. Any other error is a failure, also a full disk.
    pub(crate) fn failed(&self, error: io::Error) -> io::Error {
        if matches!(StoreError::from_write("", &error), StoreError::Busy(_)) {
            return error;
        }
        io::Error::other(self.failure.get_or_init(|| format!("the cache in data_dir: {error}")).clone())
    }

    /// Creates a chunk with its first bytes.
    pub(crate) fn chunk(self: &Arc<Self>, at: u64, parts: &[IoSlice<'_>]) -> io::Result<Arc<Chunk>> {
        let number = self.newest.fetch_add(1, Ordering::Relaxed) + 1;
        let file = Mutex::new(Some(self.disk.create(&path_of(number)).map_err(|error| self.failed(error))?));
        let cache = Arc::clone(self);
        let last_used = AtomicU64::new(number);
        let (written, is_needed_to_open, unread_bytes) = Default::default();
        let chunk = Arc::new(Chunk { cache, number, at, file, written, last_used, is_needed_to_open, unread_bytes });
        self.count_as_open(&chunk);
        if parts.is_empty() { Ok(chunk) } else { chunk.append(parts).map(|()| chunk) }
    }

    fn count_as_open(&self, chunk: &Arc<Chunk>) {
        let mut open = self.open.lock();
        open.push_back(Arc::downgrade(chunk));
        let oldest = (open.len() > self.sizes.max_open_chunks).then(|| open.pop_front()).flatten();
        drop(open);
        drop(oldest.and_then(|oldest| oldest.upgrade()?.file.lock().take()));
    }

    /// Removes the files of the chunks that nobody uses. That is slow, so it is not done where the last user lets go.
    pub(crate) fn sweep(&self) {
        let unused = std::mem::take(&mut *self.unused.lock());
        for number in unused {
            let held = HeldFile::open(&*self.disk, &path_of(number));
            match self.disk.remove(&path_of(number)).map_err(|error| self.failed(error)) {
                Ok(()) => held.hand_over(),
                Err(_) => self.unused.lock().push(number),
            }
        }
    }
}

impl Chunk {
    /// Where its last byte ends in the replicated file.
    pub(crate) fn end(&self) -> u64 {
        self.at + self.written.lock().length as u64
    }

    pub(crate) fn last_used(&self) -> u64 {
        self.last_used.load(Ordering::Relaxed)
    }

    /// Appends downloaded bytes, which no reader can find yet.
    pub(crate) fn append_unread(self: &Arc<Self>, bytes: &[u8]) -> io::Result<()> {
        // An append counts as a use.
        let unread_bytes = self.unread_bytes.load(Ordering::Relaxed) + bytes.len() as u64;
        self.append(&[IoSlice::new(bytes)])?;
        self.cache.unread_bytes.fetch_add(unread_bytes, Ordering::Relaxed);
        self.unread_bytes.fetch_add(unread_bytes, Ordering::Relaxed);
        Ok(())
    }

    fn count_as_read(&self) {
        self.cache.unread_bytes.fetch_sub(self.unread_bytes.swap(0, Ordering::Relaxed), Ordering::Relaxed);
    }

    pub(crate) fn file_if_open(&self) -> Option<Arc<dyn File>> {
        self.count_as_read();
        self.last_used.store(self.cache.newest.load(Ordering::Relaxed), Ordering::Relaxed);
        self.file.lock().clone()
    }

    pub(crate) fn file(self: &Arc<Self>) -> io::Result<Arc<dyn File>> {
        if let Some(file) = self.file_if_open() {
            return Ok(file);
        }
        let file = self.cache.disk.open(&path_of(self.number)).map_err(|error| self.cache.failed(error))?;
        *self.file.lock() = Some(Arc::clone(&file));
        self.cache.count_as_open(self);
        Ok(file)
    }

    /// Only one thread may append at a time. After an error the chunk is as it was.
    pub(crate) fn append(self: &Arc<Self>, parts: &[IoSlice<'_>]) -> io::Result<()> {
        let before = self.end() - self.at;
        self.file()?.write_at(parts, before).map_err(|error| self.cache.failed(error))?;
        let mut written = self.written.lock();
        parts.iter().for_each(|part| written.add(part, self.cache.sizes.block_bytes));
        self.cache.bytes.fetch_add(written.length as u64 - before, Ordering::Relaxed);
        Ok(())
    }

    fn read(self: &Arc<Self>, buf: &mut [u8], pos: u64) -> io::Result<()> {
        match self.file()?.read_at(buf, pos - self.at) {
            Ok(read) if read == buf.len() => Ok(()),
            Ok(_) => Err(self.cache.failed(io::Error::other(format!("chunk {} has been cut short", self.number)))),
            Err(error) => Err(self.cache.failed(error)),
        }
    }

    fn read_verified(self: &Arc<Self>, range: &Range<u64>, into: &mut Vec<u8>) -> io::Result<()> {
        let start = as_usize(range.start - self.at);
        let end = as_usize(range.end - self.at);
        let block_bytes = self.cache.sizes.block_bytes;
        let blocks = start / block_bytes..end.div_ceil(block_bytes);
        let written = self.written.lock();
        let length = written.length;
        let sums = written.sums.get(blocks.clone()).map(<[u32]>::to_vec);
        drop(written);
        let sums = sums.filter(|_| end <= length).ok_or(io::ErrorKind::UnexpectedEof)?;
        let mut buffer = vec![0; block_bytes];
        for (first, sum) in blocks.map(|block| block * block_bytes).zip(sums) {
            buffer.resize(block_bytes.min(length - first), 0);
            self.read(&mut buffer, self.at + first as u64)?;
            if crc32c::crc32c(&buffer) != sum {
                return Err(self
                    .cache
                    .failed(io::Error::other(format!("chunk {} does not match its checksum", self.number))));
            }
            let used = buffer.get(start.saturating_sub(first)..buffer.len().min(end - first));
            into.extend_from_slice(used.ok_or(io::ErrorKind::UnexpectedEof)?);
        }
        Ok(())
    }
}

impl Drop for Chunk {
    fn drop(&mut self) {
        self.count_as_read();
        self.cache.bytes.fetch_sub(self.written.get_mut().length as u64, Ordering::Relaxed);
        self.cache.unused.lock().push(self.number);
    }
}

impl Written {
    fn add(&mut self, mut bytes: &[u8], block_bytes: usize) {
        while !bytes.is_empty() {
            let filled = self.length % block_bytes;
            let (block, rest) = bytes.split_at(bytes.len().min(block_bytes - filled));
            let before = if filled == 0 { None } else { self.sums.pop() };
            self.sums.push(crc32c::crc32c_append(before.unwrap_or(0), block));
            self.length += block.len();
            bytes = rest;
        }
    }
}

impl Local {
    /// Fills `buf` from `pos` of the replicated file on.
    pub(crate) fn read(&self, buf: &mut [u8], pos: u64) -> io::Result<()> {
        match self {
            Self::Chunk(chunk) => chunk.read(buf, pos),
            Self::Memory(bytes) => {
                let found = bytes.get(as_usize(pos)..).and_then(|rest| rest.get(..buf.len()));
                found.map(|found| buf.copy_from_slice(found)).ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
            }
        }
    }

    /// Appends a range of the replicated file to `into`, and checks that it is what was written.
    pub(crate) fn read_verified(&self, range: &Range<u64>, into: &mut Vec<u8>) -> io::Result<()> {
        match self {
            Self::Chunk(chunk) => chunk.read_verified(range, into),
            Self::Memory(bytes) => {
                let found = bytes.get(as_usize(range.start)..as_usize(range.end));
                found.map(|found| into.extend_from_slice(found)).ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
            }
        }
    }
}
