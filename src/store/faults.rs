//! Disk fault injection for tests. No setting enables it: the test passes a [`FaultyDisk`] to the broker.

use std::io::{self, IoSlice};
use std::os::fd::BorrowedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use rustix::io::Errno;

use crate::StoreSizes;
use crate::disk::{DeniedFileUsers, Disk, File};

/// A kind of disk operation that can be made to fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    Write,
    /// Flushing a file, a directory or the file system.
    Sync,
    Read,
    Truncate,
    /// Creating a file or directory.
    Create,
    Rename,
    /// Removing a file or directory.
    Remove,
    /// Opening an existing file.
    Open,
    List,
    /// Asking for a size, a time, the existence of a name or the free space.
    Stat,
    /// Dropping a file from the page cache.
    Evict,
}

impl Operation {
    fn is_change(self) -> bool {
        match self {
            Self::Write | Self::Sync | Self::Truncate | Self::Create | Self::Rename | Self::Remove => true,
            Self::Read | Self::Open | Self::List | Self::Stat | Self::Evict => false,
        }
    }
}

/// An attempted call and the path that it applies to.
pub type DiskCall = (Operation, PathBuf);

/// The way in which an operation fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskFault {
    /// `ENOSPC`.
    NoSpace,
    /// `EIO`.
    Io,
    /// A write stores this many bytes and then fails with `ENOSPC`. Other operations fail at once.
    Short(usize),
    /// `EMFILE`.
    TooManyFiles,
    /// `ENOMEM`.
    NoMemory,
    /// `ENOENT`.
    Missing,
}

impl DiskFault {
    pub fn error(self) -> io::Error {
        match self {
            Self::NoSpace | Self::Short(_) => io::ErrorKind::StorageFull.into(),
            Self::Io => Errno::IO.into(),
            Self::TooManyFiles => Errno::MFILE.into(),
            Self::NoMemory => Errno::NOMEM.into(),
            Self::Missing => Errno::NOENT.into(),
        }
    }
}

/// A fault and the operations that trigger it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskFaultRule {
    pub operation: Operation,
    /// The rule matches paths that contain this text. An empty text matches all paths.
    pub path: String,
    /// The number of matching operations that succeed first.
    pub after: u32,
    /// The number of operations that fail, or `None` for no limit.
    pub times: Option<u32>,
    pub fault: DiskFault,
}

impl DiskFaultRule {
    /// Fails every matching operation until the rules are cleared.
    pub fn always(operation: Operation, path: &str, fault: DiskFault) -> Self {
        Self { operation, path: path.to_owned(), after: 0, times: None, fault }
    }

    /// Fails only the next matching operation.
    pub fn once(operation: Operation, path: &str, fault: DiskFault) -> Self {
        Self { times: Some(1), ..Self::always(operation, path, fault) }
    }
}

/// The active rules, shared between clones.
#[derive(Debug, Clone, Default)]
pub struct DiskFaults {
    rules: Arc<Mutex<Vec<DiskFaultRule>>>,
    /// The attempted calls, or `None` while recording is off.
    recorded: Arc<Mutex<Option<Vec<DiskCall>>>>,
    all_cached: Arc<AtomicBool>,
    is_suspended: Arc<AtomicBool>,
    struck: Arc<AtomicU64>,
    /// The calls that wait while `stall_gate` is locked.
    stalled: Arc<Mutex<Option<(Operation, String)>>>,
    stall_gate: Arc<Mutex<()>>,
}

impl DiskFaults {
    pub fn add(&self, rule: DiskFaultRule) {
        self.rules.lock().push(rule);
    }

    /// Makes this operation wait on all paths that contain `path`, until the result is dropped.
    pub fn stall(&self, operation: Operation, path: &str) -> impl Drop {
        *self.stalled.lock() = Some((operation, path.to_owned()));
        self.stall_gate.lock()
    }

    /// While this is on, a non-blocking read finds every byte. The kernel may evict any page at any time, so a test that
    /// expects cached data cannot rely on the real page cache.
    pub fn set_all_cached(&self, all_cached: bool) {
        self.all_cached.store(all_cached, Ordering::Relaxed);
    }

    /// Starts a new record of attempted calls.
    pub fn start_recording(&self) {
        *self.recorded.lock() = Some(Vec::new());
    }

    /// Returns the attempted changes in order, including those that failed.
    pub fn recorded(&self) -> Vec<DiskCall> {
        self.calls().into_iter().filter(|(operation, _)| operation.is_change()).collect()
    }

    /// Like [`recorded`](Self::recorded), with the calls that change nothing.
    pub fn calls(&self) -> Vec<DiskCall> {
        self.recorded.lock().clone().unwrap_or_default()
    }

    /// Returns how many calls have failed so far, other than for lack of disk space.
    pub fn struck(&self) -> u64 {
        self.struck.load(Ordering::Relaxed)
    }

    pub(super) fn count_strike(&self) {
        self.struck.fetch_add(1, Ordering::Relaxed);
    }

    /// Runs a test's own look at the disk, whose calls neither fail nor count.
    pub fn suspended<T>(&self, look: impl FnOnce() -> T) -> T {
        let before = self.is_suspended.swap(true, Ordering::Relaxed);
        let seen = look();
        self.is_suspended.store(before, Ordering::Relaxed);
        seen
    }

    pub fn clear(&self) {
        self.rules.lock().clear();
    }

    /// Counts the operation against the rules and returns the fault that it triggers.
    pub fn trigger(&self, operation: Operation, path: &Path) -> Option<DiskFault> {
        if self.is_suspended.load(Ordering::Relaxed) {
            return None;
        }
        if let Some(recorded) = self.recorded.lock().as_mut() {
            recorded.push((operation, path.to_path_buf()));
        }
        let path = path.to_string_lossy();
        if self.stalled.lock().as_ref().is_some_and(|(stalled, part)| *stalled == operation && path.contains(part)) {
            drop(self.stall_gate.lock());
        }
        for rule in self.rules.lock().iter_mut() {
            if rule.operation != operation || !path.contains(&rule.path) || rule.times == Some(0) {
                continue;
            }
            if rule.after > 0 {
                rule.after = rule.after.saturating_sub(1);
                continue;
            }
            rule.times = rule.times.map(|times| times.saturating_sub(1));
            if !matches!(rule.fault, DiskFault::NoSpace | DiskFault::Short(_)) {
                self.count_strike();
            }
            return Some(rule.fault);
        }
        None
    }

    /// Fails if the operation triggers a fault.
    pub fn check(&self, operation: Operation, path: &Path) -> io::Result<()> {
        self.trigger(operation, path).map_or(Ok(()), |fault| Err(fault.error()))
    }

    /// Passes to `write` as many of the bytes as the rules allow.
    pub(crate) fn write(
        &self,
        path: &Path,
        parts: &[IoSlice<'_>],
        write: impl Fn(&[IoSlice<'_>]) -> io::Result<()>,
    ) -> io::Result<()> {
        let Some(fault) = self.trigger(Operation::Write, path) else {
            return write(parts);
        };
        if let DiskFault::Short(bytes) = fault {
            let all: Vec<u8> = parts.iter().flat_map(|part| part.iter().copied()).take(bytes).collect();
            write(&[IoSlice::new(&all)])?;
        }
        Err(fault.error())
    }
}

/// A disk that checks its [`DiskFaults`] before it passes an operation on.
pub struct FaultyDisk {
    inner: Arc<dyn Disk>,
    faults: DiskFaults,
}

impl FaultyDisk {
    pub fn new(inner: Arc<dyn Disk>, faults: DiskFaults) -> Self {
        Self { inner, faults }
    }

    fn wrap(&self, path: &Path, inner: Arc<dyn File>) -> Arc<dyn File> {
        Arc::new(FaultyFile { inner, path: path.to_path_buf(), faults: self.faults.clone() })
    }
}

impl Disk for FaultyDisk {
    fn reclaimer(&self) -> Option<&super::reclaim::SpaceReclaimer> {
        self.inner.reclaimer()
    }

    fn sizes(&self) -> StoreSizes {
        self.inner.sizes()
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.faults.check(Operation::Open, path)?;
        Ok(self.wrap(path, self.inner.open(path)?))
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.faults.check(Operation::Create, path)?;
        Ok(self.wrap(path, self.inner.create(path)?))
    }

    fn create_bulk(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.faults.check(Operation::Create, path)?;
        Ok(self.wrap(path, self.inner.create_bulk(path)?))
    }

    fn can_replace_open_files(&self) -> bool {
        self.inner.can_replace_open_files()
    }

    fn is_replicated(&self) -> bool {
        self.inner.is_replicated()
    }

    fn uncached_bytes(&self, path: &Path, range: std::ops::Range<u64>) -> u64 {
        self.inner.uncached_bytes(path, range)
    }

    fn prefetch(&self, path: &Path, range: std::ops::Range<u64>) {
        self.inner.prefetch(path, range);
    }

    fn size(&self, path: &Path) -> io::Result<u64> {
        self.faults.check(Operation::Stat, path)?;
        self.inner.size(path)
    }

    fn modified_ms(&self, path: &Path) -> io::Result<i64> {
        self.faults.check(Operation::Stat, path)?;
        self.inner.modified_ms(path)
    }

    fn created_ns(&self, path: &Path) -> io::Result<Option<i64>> {
        self.inner.created_ns(path)
    }

    fn make_private(&self, path: &Path, outsiders: DeniedFileUsers) -> io::Result<()> {
        self.inner.make_private(path, outsiders)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.faults.check(Operation::Stat, path)?;
        self.inner.exists(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.faults.check(Operation::Rename, from)?;
        self.inner.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.faults.check(Operation::Remove, path)?;
        self.inner.remove(path)
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        self.faults.check(Operation::Create, path)?;
        self.inner.create_dir(path)
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        self.faults.check(Operation::Remove, path)?;
        self.inner.remove_dir(path)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        self.faults.check(Operation::List, path)?;
        self.inner.list(path)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.faults.check(Operation::Sync, path)?;
        self.inner.sync_dir(path)
    }

    fn sync_all(&self) -> io::Result<()> {
        self.faults.check(Operation::Sync, Path::new(""))?;
        self.inner.sync_all()
    }

    fn is_in_place(&self) -> io::Result<bool> {
        self.inner.is_in_place()
    }

    fn identity(&self) -> io::Result<String> {
        self.inner.identity()
    }

    fn boot_id(&self) -> io::Result<Option<String>> {
        self.inner.boot_id()
    }

    fn free_bytes(&self) -> io::Result<u64> {
        self.inner.free_bytes()
    }

    fn capacity_bytes(&self) -> io::Result<u64> {
        self.inner.capacity_bytes()
    }
}

struct FaultyFile {
    inner: Arc<dyn File>,
    path: PathBuf,
    faults: DiskFaults,
}

impl File for FaultyFile {
    fn users(&self) -> io::Result<super::disk::FileUsers> {
        self.inner.users()
    }

    fn flush_route(&self, end: u64, appends: super::disk::FlushedAppends) -> super::disk::FlushRoute {
        self.inner.flush_route(end, appends)
    }

    fn write_at(&self, parts: &[IoSlice<'_>], pos: u64) -> io::Result<()> {
        self.faults.write(&self.path, parts, |parts| self.inner.write_at(parts, pos))
    }

    fn read_at(&self, buf: &mut [u8], pos: u64) -> io::Result<usize> {
        self.faults.check(Operation::Read, &self.path)?;
        self.inner.read_at(buf, pos)
    }

    fn supports_nowait(&self) -> bool {
        self.inner.supports_nowait()
    }

    fn read_at_nowait(&self, buf: &mut [u8], pos: u64) -> io::Result<Option<usize>> {
        self.faults.check(Operation::Read, &self.path)?;
        if self.faults.all_cached.load(Ordering::Relaxed) {
            return self.inner.read_at(buf, pos).map(Some);
        }
        self.inner.read_at_nowait(buf, pos)
    }

    fn read_direct(&self, buf: &mut [u8], pos: u64) -> io::Result<Option<usize>> {
        self.faults.check(Operation::Read, &self.path)?;
        self.inner.read_direct(buf, pos)
    }

    fn send_to(&self, socket: BorrowedFd<'_>, pos: u64, len: usize) -> io::Result<usize> {
        self.faults.check(Operation::Read, &self.path)?;
        // One call sends everything if the peer keeps up, and would then miss a fault that is added meanwhile.
        self.inner.send_to(socket, pos, len.min(1 << 20))
    }

    fn device_reads(&self) -> Option<u64> {
        self.inner.device_reads()
    }

    fn size(&self) -> io::Result<u64> {
        self.inner.size()
    }

    fn truncate(&self, size: u64) -> io::Result<()> {
        self.faults.check(Operation::Truncate, &self.path)?;
        self.inner.truncate(size)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.faults.check(Operation::Sync, &self.path)?;
        self.inner.sync_data()
    }

    fn drop_cache(&self) -> io::Result<()> {
        self.faults.check(Operation::Evict, &self.path)?;
        self.inner.drop_cache()
    }

    fn stop_readahead(&self) -> io::Result<()> {
        self.inner.stop_readahead()
    }
}
