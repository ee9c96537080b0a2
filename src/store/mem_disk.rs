//! A simulated disk that can lose unflushed data in a power cut.
//!
//! # Fault model
//!
//! Every file has a live image, which reads see, and a durable image. [`PowerSwitch::off_after`] cuts the power at any
//! change, and [`MemDisk::crash`] then treats each file independently:
//!
//! * Each sector of [`SECTOR_BYTES`] that was written since the last flush is kept or lost, so writes can be torn and
//!   reordered. A lost sector has its old content, or zeros. A sector is atomic, and bytes next to a write are
//!   unaffected.
//! * The file has its old size, its new size, or any size in between, regardless of its data. Truncated bytes may
//!   return.
//! * The write or flush during which the power fails counts as unflushed.
//! * Each directory change since the directory's last flush is kept or lost. A rename is atomic, and no name leads to
//!   another file's content.
//! * With [`PowerCut::SeedAndFlips`], bits can flip in unflushed data.
//! * Everything that a successful flush covered is kept.
//!
//! [`MemDisk::faults`] can fail any call. When a flush of the whole disk fails, the unflushed file that was written last
//! loses its data. As on Linux, that is reported once more, to the next flush of that file, and never to a later flush of
//! the whole disk. [`MemDisk::damage`] corrupts flushed data.
//!
//! The model has no disk that falsely reports a flush, and sectors change without a write only through `damage`. The
//! store promises only to detect such faults.

mod file;
mod power;
mod tree;

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use oncelog_engine::SortedMap;

use crate::StoreSizes;
use crate::disk::{Disk, File, FileUsers, SyncAll};
use crate::faults::{DiskFaults, Operation};
use crate::reclaim::SpaceReclaimer;
use file::FileNode;
use power::Choice;
pub use power::PowerSwitch;
use tree::{Node, Tree};

/// The unit of an atomic write.
pub(crate) const SECTOR_BYTES: usize = 512;

/// What a power cut does to unflushed data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PowerCut {
    /// All of it is lost.
    LoseAll,
    /// All of it has reached the disk.
    LoseNothing,
    /// The seed chooses which parts are lost.
    Seed(u64),
    /// Like `Seed`, but a surviving sector may also have a flipped bit.
    SeedAndFlips(u64),
}

/// A disk in memory. Clones share the same files.
#[derive(Default, Clone)]
pub struct MemDisk {
    tree: Arc<Mutex<Tree>>,
    faults: DiskFaults,
    power: PowerSwitch,
    capacity: Capacity,
    sync_all: Arc<SyncAll>,
    /// The number of power cuts so far, which serves as the boot id.
    boots: u64,
    sizes: Option<Arc<StoreSizes>>,
    is_like_smb: bool,
    open: Arc<OpenFiles>,
}

#[derive(Default)]
struct OpenFiles {
    reclaimer: SpaceReclaimer,
    /// Each handle has a clone of its file's entry.
    handles: Mutex<SortedMap<usize, Arc<()>>>,
}

impl MemDisk {
    pub fn with_sizes(sizes: StoreSizes) -> Self {
        Self { sizes: Some(Arc::new(sizes)), ..Self::default() }
    }

    /// Returns a disk that says that it cannot replace open files.
    pub fn like_smb() -> Self {
        Self { is_like_smb: true, ..Self::default() }
    }

    /// The injected faults. Unlike on a [`FaultyDisk`](crate::faults::FaultyDisk), a failed flush behaves as
    /// measured on Linux. The pages count as clean and read back as written, and a later flush succeeds. They are lost
    /// at the next power cut or cache eviction.
    pub fn faults(&self) -> &DiskFaults {
        &self.faults
    }

    /// The power supply, which counts changes and can be set to fail.
    pub fn power(&self) -> &PowerSwitch {
        &self.power
    }

    /// Returns the disk as it is after a power cut. This value and its handles do not affect the result.
    pub fn crash(&self, cut: PowerCut) -> Self {
        let mut choice = Choice::new(cut);
        let tree = self.tree.lock().after_cut(&mut choice);
        Self { boots: self.boots + 1, ..self.with_tree(tree) }
    }

    /// Returns the disk as it is after the process was killed. Reads see all writes, but a later power cut can still
    /// lose the unflushed ones. This value and its handles do not affect the result.
    pub fn killed(&self) -> Self {
        let tree = self.tree.lock().clone();
        self.with_tree(tree)
    }

    /// Returns the same disk with these faults, so that they can outlast a restart.
    pub fn with_faults(self, faults: DiskFaults) -> Self {
        Self { faults, ..self }
    }

    fn with_tree(&self, tree: Tree) -> Self {
        Self {
            tree: Arc::new(Mutex::new(tree)),
            capacity: self.capacity.clone(),
            boots: self.boots,
            sizes: self.sizes.clone(),
            ..Self::default()
        }
    }

    /// Whether a failed flush has lost writes that reads still return.
    pub fn has_lost_writes(&self) -> bool {
        self.tree.lock().has_lost_writes()
    }

    /// Limits the total size of all files. A write beyond the limit stores the bytes that fit and then fails.
    pub fn set_capacity(&self, bytes: u64) {
        self.capacity.set(bytes);
    }

    /// The total size of all files that have a name.
    pub fn used_bytes(&self) -> u64 {
        self.tree.lock().used_bytes()
    }

    /// Whether a failed write-back will be reported to a later flush of some file.
    pub fn has_unreported_error(&self) -> bool {
        self.tree.lock().has_unreported_error()
    }

    /// Returns the live image of a file.
    pub fn content(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.tree.lock().with_file(path, |file| file.live.clone())
    }

    /// Corrupts a file. The changed bytes are applied to both images, and unflushed data stays unflushed.
    pub fn damage(&self, path: &Path, change: impl FnOnce(&mut Vec<u8>)) -> io::Result<()> {
        self.tree.lock().with_file(path, |file| {
            let before = file.live.clone();
            change(&mut file.live);
            file.damage_durable(&before);
        })
    }

    pub fn set_modified(&self, path: &Path, wall_ms: i64) -> io::Result<()> {
        self.tree.lock().with_file(path, |file| file.modified_ms = Some(wall_ms))
    }

    fn handle(&self, path: &Path, node: usize) -> Arc<dyn File> {
        let tree = Arc::clone(&self.tree);
        let capacity = self.capacity.clone();
        let path = path.to_path_buf();
        let faults = self.faults.clone();
        let power = self.power.clone();
        let handles = Arc::clone(self.open.handles.lock().entry(node).or_default());
        Arc::new(MemFile { tree, node, path, faults, power, capacity, handles })
    }
}

impl Disk for MemDisk {
    fn sizes(&self) -> StoreSizes {
        self.sizes.as_deref().copied().unwrap_or(StoreSizes { threads: 1, ..StoreSizes::REAL })
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.faults.check(Operation::Open, path)?;
        let node = self.tree.lock().file_at(path)?;
        Ok(self.handle(path, node))
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.power.spend()?;
        self.faults.check(Operation::Create, path)?;
        let mut tree = self.tree.lock();
        if let Ok(node) = tree.file_at(path) {
            tree.file(node)?.truncate(0);
            return Ok(self.handle(path, node));
        }
        let node = tree.add(Node::File(FileNode::default()));
        tree.link(path, node)?;
        Ok(self.handle(path, node))
    }

    fn size(&self, path: &Path) -> io::Result<u64> {
        self.faults.check(Operation::Stat, path)?;
        self.tree.lock().with_file(path, |file| size_of(&file.live))
    }

    /// This disk has no clock, so a file counts as just written unless `set_modified` was called.
    fn modified_ms(&self, path: &Path) -> io::Result<i64> {
        self.faults.check(Operation::Stat, path)?;
        self.tree.lock().with_file(path, |file| file.modified_ms.unwrap_or(i64::MAX))
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.faults.check(Operation::Stat, path)?;
        Ok(self.tree.lock().resolve(path).is_ok())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.power.spend()?;
        self.faults.check(Operation::Rename, from)?;
        self.tree.lock().rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.power.spend()?;
        self.faults.check(Operation::Remove, path)?;
        let mut tree = self.tree.lock();
        tree.file_at(path)?;
        tree.unlink(path)
    }

    fn reclaimer(&self) -> Option<&SpaceReclaimer> {
        Some(&self.open.reclaimer)
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        self.power.spend()?;
        self.faults.check(Operation::Create, path)?;
        let mut tree = self.tree.lock();
        if tree.resolve(path).is_ok() {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let node = tree.add(Node::Dir(tree::DirNode::default()));
        tree.link(path, node)
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        self.power.spend()?;
        self.faults.check(Operation::Remove, path)?;
        let mut tree = self.tree.lock();
        let node = tree.resolve(path)?;
        if !tree.dir(node)?.live.is_empty() {
            return Err(io::ErrorKind::DirectoryNotEmpty.into());
        }
        tree.unlink(path)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        self.faults.check(Operation::List, path)?;
        let mut tree = self.tree.lock();
        let node = tree.resolve(path)?;
        Ok(tree.dir(node)?.live.keys().cloned().collect())
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.power.spend()?;
        self.faults.check(Operation::Sync, path)?;
        let mut tree = self.tree.lock();
        let node = tree.resolve(path)?;
        tree.dir(node)?.sync();
        Ok(())
    }

    fn sync_all(&self) -> io::Result<()> {
        self.power.spend()?;
        self.sync_all.run(|| {
            let synced = self.faults.check(Operation::Sync, Path::new(""));
            let mut tree = self.tree.lock();
            if synced.is_err() {
                tree.fail_write_back();
            }
            tree.sync_all();
            synced
        })
    }

    fn can_replace_open_files(&self) -> bool {
        !self.is_like_smb
    }

    fn trusts_sync_all(&self) -> bool {
        true
    }

    fn boot_id(&self) -> io::Result<Option<String>> {
        Ok(Some(self.boots.to_string()))
    }

    fn free_bytes(&self) -> io::Result<u64> {
        self.faults.check(Operation::Stat, Path::new(""))?;
        Ok(self.capacity.free(|| self.used_bytes()))
    }

    fn capacity_bytes(&self) -> io::Result<u64> {
        self.faults.check(Operation::Stat, Path::new(""))?;
        Ok(self.capacity.bytes())
    }
}

/// The size of the disk, shared between clones. It is unlimited by default.
#[derive(Debug, Clone)]
struct Capacity(Arc<AtomicU64>);

impl Default for Capacity {
    fn default() -> Self {
        Self(Arc::new(AtomicU64::new(u64::MAX)))
    }
}

impl Capacity {
    fn set(&self, bytes: u64) {
        self.0.store(bytes, Ordering::Relaxed);
    }

    fn bytes(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    fn free(&self, used: impl FnOnce() -> u64) -> u64 {
        match self.bytes() {
            u64::MAX => u64::MAX,
            capacity => capacity.saturating_sub(used()),
        }
    }
}

struct MemFile {
    tree: Arc<Mutex<Tree>>,
    node: usize,
    path: PathBuf,
    faults: DiskFaults,
    power: PowerSwitch,
    capacity: Capacity,
    handles: Arc<()>,
}

impl MemFile {
    /// Returns how many bytes can be written at `at`.
    fn space_at(&self, at: usize) -> io::Result<usize> {
        let mut tree = self.tree.lock();
        let free = self.capacity.free(|| tree.used_bytes());
        let size = tree.file(self.node)?.live.len();
        Ok(size.saturating_add(usize::try_from(free).unwrap_or(usize::MAX)).saturating_sub(at))
    }

    fn with<T>(&self, act: impl FnOnce(&mut FileNode) -> T) -> io::Result<T> {
        self.tree.lock().file(self.node).map(act)
    }
}

impl File for MemFile {
    fn write_at(&self, parts: &[IoSlice<'_>], pos: u64) -> io::Result<()> {
        let last = self.power.spend();
        if last.is_err() && !self.power.just_went_off() {
            return last;
        }
        self.faults.write(&self.path, parts, |parts| {
            let mut at = usize::try_from(pos).map_err(|_| io::ErrorKind::FileTooLarge)?;
            let mut space = self.space_at(at)?;
            let fits = parts.iter().map(|part| part.len()).sum::<usize>() <= space;
            self.with(|file| {
                file.written_at = self.power.spent();
                for part in parts {
                    let fits = part.get(..part.len().min(space)).unwrap_or_default();
                    file.write(fits, at);
                    at = at.saturating_add(part.len());
                    space = space.saturating_sub(part.len());
                }
            })?;
            if fits { Ok(()) } else { Err(io::ErrorKind::StorageFull.into()) }
        })?;
        last
    }

    fn read_at(&self, buf: &mut [u8], pos: u64) -> io::Result<usize> {
        self.power.check()?;
        self.faults.check(Operation::Read, &self.path)?;
        self.with(|file| {
            file.cold = false;
            file.read(buf, pos)
        })
    }

    fn read_at_nowait(&self, buf: &mut [u8], pos: u64) -> io::Result<Option<usize>> {
        self.power.check()?;
        self.faults.check(Operation::Read, &self.path)?;
        self.with(|file| if file.cold { None } else { Some(file.read(buf, pos)) })
    }

    fn size(&self) -> io::Result<u64> {
        self.faults.check(Operation::Stat, &self.path)?;
        self.with(|file| size_of(&file.live))
    }

    /// This disk has no hard links.
    fn users(&self) -> io::Result<FileUsers> {
        Ok(match Arc::strong_count(&self.handles) {
            _ if self.tree.lock().file_at(&self.path).is_ok_and(|node| node == self.node) => FileUsers::Links,
            2 => FileUsers::None,
            _ => FileUsers::Readers,
        })
    }

    fn truncate(&self, size: u64) -> io::Result<()> {
        self.power.spend()?;
        self.faults.check(Operation::Truncate, &self.path)?;
        let size = usize::try_from(size).map_err(|_| io::ErrorKind::FileTooLarge)?;
        self.with(|file| file.truncate(size))
    }

    fn sync_data(&self) -> io::Result<()> {
        self.power.spend()?;
        if let Some(fault) = self.faults.trigger(Operation::Sync, &self.path) {
            self.with(FileNode::fail_sync)?;
            return Err(fault.error());
        }
        if let Some(fault) = self.with(|file| file.unreported.take())? {
            self.faults.count_strike();
            return Err(fault.error());
        }
        self.with(FileNode::sync)
    }

    fn drop_cache(&self) -> io::Result<()> {
        self.faults.check(Operation::Evict, &self.path)?;
        self.with(FileNode::drop_cache)
    }
}

fn size_of(bytes: &[u8]) -> u64 {
    u64::try_from(bytes.len()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
