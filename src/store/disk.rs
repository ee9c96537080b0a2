//! The file system interface of the store. Tests and the simulator replace it with a simulated disk.
//!
//! Paths are relative to the data directory. Methods return the system's errors. The caller converts them to a
//! [`StoreError`], because the meaning depends on whether it wrote, flushed or read.

use std::io::{self, IoSlice};
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;

use oncelog_engine::known_bugs::{Bug, is_in};

use super::reclaim::SpaceReclaimer;
use super::{StoreError, StoreSizes};

/// What a large append still needs in order to be durable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FlushRoute {
    /// A call of [`File::sync_data`].
    Sync,
    /// Nothing, because an upload or a flush has sent its bytes already.
    Sent,
    /// An upload of the file with this number, which may leave some bytes or fail. The question is asked again after it.
    Upload(u64),
}

/// What a flush covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FlushedAppends {
    /// Batches outside transactions, and nothing else.
    Plain,
    Other,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileUsers {
    None,
    /// It has no name, but other handles.
    Readers,
    /// It may have a name, as in a backup.
    Links,
}

/// An open file. It has no cursor, so threads can share it.
pub trait File: Send + Sync {
    /// Writes all of `parts` back to back from `pos` on. On an error any prefix may have been written.
    fn write_at(&self, parts: &[IoSlice<'_>], pos: u64) -> io::Result<()>;

    /// Writes `blocks` durably. This is fastest if address, length and `pos` are multiples of 4,096. A failed flush is
    /// never reported as `StorageFull`.
    fn write_through(&self, blocks: &[u8], pos: u64) -> io::Result<()> {
        write_and_sync(self, blocks, pos)
    }

    /// Reads from `pos` until `buf` is full or the file ends. Returns the number of bytes read.
    fn read_at(&self, buf: &mut [u8], pos: u64) -> io::Result<usize>;

    /// Reads only from the page cache. Returns `None` if nothing is cached, and a short count if only a part is.
    fn read_at_nowait(&self, buf: &mut [u8], pos: u64) -> io::Result<Option<usize>>;

    /// Whether `read_at_nowait` works. Where it does not, as on tmpfs, its `None` says nothing about the page cache.
    fn supports_nowait(&self) -> bool {
        true
    }

    /// Reads from the device, bypassing the page cache. Returns `None` if the file system cannot do that.
    fn read_direct(&self, _buf: &mut [u8], _pos: u64) -> io::Result<Option<usize>> {
        Ok(None)
    }

    /// Sends up to `len` bytes to a socket with `sendfile` and returns the count. It may wait for the device, and fails
    /// with `WouldBlock` if the socket is full. A closed socket raises SIGPIPE, which Rust programs ignore.
    fn send_to(&self, _socket: BorrowedFd<'_>, _pos: u64, _len: usize) -> io::Result<usize> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Returns a number that rises whenever a call of this thread reads from the device, or `None` if that is unknown.
    fn device_reads(&self) -> Option<u64> {
        None
    }

    /// Whether the file's own checksums prove that these bytes, which have been read, are as they were written.
    fn is_verified(&self, _bytes: &Range<u64>) -> bool {
        false
    }

    fn size(&self) -> io::Result<u64>;

    /// Tells who else has this segment.
    fn users(&self) -> io::Result<FileUsers> {
        Ok(FileUsers::Links)
    }

    /// Shortens the file, or extends it with zeros.
    fn truncate(&self, size: u64) -> io::Result<()>;

    /// Makes earlier writes durable (`fdatasync`), but not the directory entry. After an error the state on disk is
    /// unknown, and a successful retry proves nothing.
    fn sync_data(&self) -> io::Result<()>;

    /// On a replicated disk, queues the bytes below `end` for replication, without waiting. Returns false if the caller must
    /// call [`sync_data`](Self::sync_data) instead.
    fn send(&self, _end: u64) -> io::Result<bool> {
        Ok(false)
    }

    /// Says how the bytes below `end` should become durable. It never waits.
    fn flush_route(&self, _end: u64, _appends: FlushedAppends) -> FlushRoute {
        FlushRoute::Sync
    }

    /// Asks the kernel to evict the whole file from the page cache. Evicting a range would leave large folios.
    fn drop_cache(&self) -> io::Result<()>;

    /// Asks the kernel to read no more through this handle than is requested.
    fn stop_readahead(&self) -> io::Result<()> {
        Ok(())
    }
}

/// Implements [`File::write_through`] without direct I/O.
pub(super) fn write_and_sync(file: &(impl File + ?Sized), bytes: &[u8], pos: u64) -> io::Result<()> {
    file.write_at(&[IoSlice::new(bytes)], pos)?;
    file.sync_data().map_err(io::Error::other)
}

/// Who must not open a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeniedFileUsers {
    /// Users who are neither its owner nor in its group.
    Others,
    /// Its group too, unless that may write, as on a volume that is shared through a group.
    OthersAndGroup,
}

/// A data directory.
pub trait Disk: Send + Sync {
    /// Opens an existing file for reading and writing.
    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>>;

    /// Creates a file, or empties the one that is there. Its directory entry is durable after
    /// [`sync_dir`](Self::sync_dir).
    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>>;

    /// Creates a large file that is flushed only now and then. A replicated disk uploads its bytes, and a flush can then fail
    /// with [`Unavailable`](super::error::Unavailable) and be repeated.
    fn create_bulk(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.create(path)
    }

    /// Whether the files are kept elsewhere, and only cached here. Whatever was flushed is then verified against a checksum
    /// before it is read after a restart, so opening a log need not look for files that are cut short or outdated.
    fn is_replicated(&self) -> bool {
        false
    }

    /// Returns about how much a replicated disk must download in order to read this range of a file. It never waits.
    fn uncached_bytes(&self, _path: &Path, _range: Range<u64>) -> u64 {
        0
    }

    /// Has a replicated disk start those downloads side by side. It may wait until it knows where the bytes are.
    fn prefetch(&self, _path: &Path, _range: Range<u64>) {}

    fn sizes(&self) -> StoreSizes {
        StoreSizes::REAL
    }

    fn size(&self, path: &Path) -> io::Result<u64>;

    /// Returns the modification time in Unix milliseconds.
    fn modified_ms(&self, path: &Path) -> io::Result<i64>;

    /// Returns the birth time in Unix nanoseconds, if the file system records it. A copy has a new birth time.
    fn created_ns(&self, _path: &Path) -> io::Result<Option<i64>> {
        Ok(None)
    }

    /// Takes all permissions on a file from `outsiders`.
    fn make_private(&self, _path: &Path, _outsiders: DeniedFileUsers) -> io::Result<()> {
        Ok(())
    }

    fn exists(&self, path: &Path) -> io::Result<bool>;

    /// Renames a file or directory within its directory, replacing `to`.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Removes a file. Open handles can still read it.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Without one, the space of a removed segment is freed at once.
    fn reclaimer(&self) -> Option<&SpaceReclaimer> {
        None
    }

    /// Creates a directory whose parent exists. Fails with `AlreadyExists` if the name is taken.
    fn create_dir(&self, path: &Path) -> io::Result<()>;

    /// Removes an empty directory.
    fn remove_dir(&self, path: &Path) -> io::Result<()>;

    /// Returns the sorted names in a directory.
    fn list(&self, path: &Path) -> io::Result<Vec<String>>;

    /// Makes earlier creations, renames and removals in this directory durable. After an error their state is unknown.
    fn sync_dir(&self, path: &Path) -> io::Result<()>;

    /// Flushes the whole file system (`syncfs`), including directories. After one failure every later call fails; see
    /// [`SyncAll`].
    fn sync_all(&self) -> io::Result<()>;

    /// Whether [`sync_all`](Self::sync_all) is known to flush every file and to report every failure.
    fn trusts_sync_all(&self) -> bool {
        false
    }

    /// Whether [`rename`](Self::rename) can replace a file that is open. Linux's SMB client deletes that file, and then
    /// fails.
    fn can_replace_open_files(&self) -> bool {
        true
    }

    /// Whether the directory is still at the path where it was opened. The other methods follow it if it has moved.
    fn is_in_place(&self) -> io::Result<bool> {
        Ok(true)
    }

    /// Returns a value that distinguishes this data directory from all others, including its copies. The value survives
    /// a move or a remount.
    fn identity(&self) -> io::Result<String> {
        Ok(String::new())
    }

    /// Returns a value that changes whenever the machine restarts, or `None` if the system has none.
    fn boot_id(&self) -> io::Result<Option<String>> {
        Ok(None)
    }

    /// Returns how many more bytes can be written.
    fn free_bytes(&self) -> io::Result<u64>;

    /// Returns the total size of the disk.
    fn capacity_bytes(&self) -> io::Result<u64> {
        Ok(u64::MAX)
    }
}

/// How a number of files are made durable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FlushMethod {
    Each,
    /// With one [`Disk::sync_all`] after the last change.
    Together,
}

impl FlushMethod {
    pub fn of(disk: &dyn Disk, files: usize) -> Self {
        if files >= disk.sizes().sync_all_files && disk.trusts_sync_all() { Self::Together } else { Self::Each }
    }
}

/// Runs the `syncfs` calls of one disk.
///
/// Linux reports a failed write-back to one call only, and the next one succeeds although the pages never reached the
/// device. So the calls are serialized and a failure is permanent. Files must then be flushed one by one, which reports
/// their own errors.
#[derive(Default)]
pub(super) struct SyncAll {
    has_failed: Mutex<bool>,
}

impl SyncAll {
    pub(super) fn run(&self, syncfs: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let mut has_failed = self.has_failed.lock();
        if *has_failed && !is_in(Bug::SyncfsErrorForgotten) {
            return Err(io::Error::other("an earlier flush of the file system failed"));
        }
        syncfs().inspect_err(|error| {
            *has_failed = true;
            tracing::warn!(%error, "a flush of the file system failed: files are flushed one by one until the next start");
        })
    }
}

/// Returns the size of a file, or `None` if it does not exist.
pub(crate) fn size_if_there(disk: &dyn Disk, path: &Path) -> io::Result<Option<u64>> {
    match disk.size(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        size => size.map(Some),
    }
}

/// Reads a small file into memory, up to `max_bytes`.
pub fn read_file(disk: &dyn Disk, path: &Path, max_bytes: u64) -> io::Result<Vec<u8>> {
    let file = disk.open(path)?;
    let mut bytes = vec![0; usize::try_from(file.size()?.min(max_bytes)).unwrap_or(0)];
    let count = file.read_at(&mut bytes, 0)?;
    bytes.truncate(count);
    Ok(bytes)
}

/// Replaces a small file atomically and durably. A crash or an error leaves either the old content or the new.
pub fn replace_file(disk: &dyn Disk, path: &Path, content: &[u8]) -> Result<(), ReplaceError> {
    let mut name = path.file_name().unwrap_or_default().to_os_string();
    name.push(TEMPORARY_SUFFIX);
    let temporary = path.with_file_name(name);
    write_file(disk, &temporary, content)?;
    disk.rename(&temporary, path).map_err(ReplaceError::Write)?;
    disk.sync_dir(path.parent().unwrap_or(Path::new(""))).map_err(ReplaceError::Sync)
}

/// Writes a small file and flushes it. Its name is durable only after a flush of the directory.
pub(crate) fn write_file(disk: &dyn Disk, path: &Path, content: &[u8]) -> Result<(), ReplaceError> {
    let file = disk.create(path).map_err(ReplaceError::Write)?;
    file.write_at(&[IoSlice::new(content)], 0).map_err(ReplaceError::Write)?;
    file.sync_data().map_err(ReplaceError::Sync)
}

/// Files with this suffix are unfinished and can be deleted after a crash.
pub const TEMPORARY_SUFFIX: &str = ".tmp";

/// The step at which [`replace_file`] failed. A write or rename may be retried, but a flush may not.
#[derive(Debug, thiserror::Error)]
pub enum ReplaceError {
    #[error("{0}")]
    Write(io::Error),
    #[error("{0}")]
    Sync(io::Error),
}

impl ReplaceError {
    pub fn of_file(&self, name: &str) -> StoreError {
        match self {
            Self::Write(error) => StoreError::from_write(name, error),
            Self::Sync(error) => StoreError::from_sync(name, error),
        }
    }
}
