//! The implementation of [`Disk`] on a real file system.

use std::io::{self, IoSlice, IoSliceMut};
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock, OnceLock};

use nix::sys::resource::{UsageWho, getrusage};
use rustix::fs::{Advice, AtFlags, Dir, FlockOperation, Mode, OFlags, Stat, StatxFlags};
use rustix::io::{Errno, ReadWriteFlags, retry_on_intr};
use rustix::process::{Resource, getrlimit};

use crate::StoreSizes;
use crate::disk::{DeniedFileUsers, Disk, File, FileUsers, SyncAll, write_and_sync};
use crate::reclaim::{SpaceReclaimer, is_reclaimed};

/// The limit on slices per system call (`IOV_MAX`).
const MAX_SLICES: usize = 1024;

pub struct OsDisk {
    /// The original path. Files are never opened through it, because it may name another directory by now.
    root: PathBuf,
    // This stays open, because `syncfs` reports a failed write-back only to descriptors that were opened before it.
    root_fd: Arc<OwnedFd>,
    /// How existing files are opened.
    access: OFlags,
    /// Its type. This is asked once, because a file server that is away cannot answer.
    file_system: Option<i128>,
    sync_all: SyncAll,
    sizes: StoreSizes,
    reclaimer: SpaceReclaimer,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileOwner {
    pub user: u32,
    pub group: u32,
}

/// Creates a directory that other users cannot list, because its folders have the names of topics. One that exists keeps
/// its mode.
pub fn create_private_dir(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    std::fs::DirBuilder::new().recursive(true).mode(0o750).create(path)
}

impl OsDisk {
    /// Opens the directory at `root`, creating it if necessary.
    pub fn new(root: &Path) -> io::Result<Self> {
        create_private_dir(root)?;
        Self::existing(root)
    }

    /// Opens an existing directory.
    pub fn existing(root: &Path) -> io::Result<Self> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let root_fd = rustix::fs::open(root, flags, Mode::empty())?;
        Ok(Self {
            root: root.to_path_buf(),
            file_system: file_system(&root_fd),
            root_fd: Arc::new(root_fd),
            access: OFlags::RDWR,
            sync_all: SyncAll::default(),
            sizes: StoreSizes {
                // The other half is for connections and all other files.
                open_logs: open_files_limit() / 2,
                ..StoreSizes::for_pages_of(rustix::param::page_size() as u64)
            },
            reclaimer: SpaceReclaimer::default(),
        })
    }

    /// Opens an existing directory without needing write permission or a writable file system.
    pub fn read_only(root: &Path) -> io::Result<Self> {
        Ok(Self { access: OFlags::RDONLY, ..Self::existing(root)? })
    }

    /// Creates a hard link in `to`, which must be on the same file system.
    pub fn link(&self, path: &Path, to: &Self, name: &Path) -> io::Result<()> {
        Ok(rustix::fs::linkat(&self.root_fd, path, &to.root_fd, name, AtFlags::empty())?)
    }

    /// Creates a copy-on-write clone of a file in `to`. Few file systems support this.
    pub fn reflink(&self, path: &Path, to: &Self, name: &Path) -> io::Result<()> {
        let access = OFlags::CLOEXEC;
        let mode = Mode::RUSR | Mode::WUSR | Mode::RGRP;
        let from = rustix::fs::openat(&self.root_fd, path, OFlags::RDONLY | access, Mode::empty())?;
        let new = OFlags::CREATE | OFlags::TRUNC | OFlags::RDWR;
        let to = rustix::fs::openat(&to.root_fd, name, new | access, mode)?;
        Ok(rustix::fs::ioctl_ficlone(to, from)?)
    }

    pub fn owner(&self, path: &Path) -> io::Result<FileOwner> {
        let stat = self.stat(path)?;
        Ok(FileOwner { user: stat.st_uid, group: stat.st_gid })
    }

    /// Changes the owner of a file or directory, which requires root.
    pub fn set_owner(&self, path: &Path, owner: FileOwner) -> io::Result<()> {
        let user = rustix::fs::Uid::from_raw(owner.user);
        let group = rustix::fs::Gid::from_raw(owner.group);
        Ok(rustix::fs::chownat(&self.root_fd, within(path), Some(user), Some(group), AtFlags::empty())?)
    }

    fn is_smb(&self) -> bool {
        self.file_system.is_some_and(|found| SMB.contains(&found))
    }

    /// Whether locks, counts of links and files without a name can be relied on.
    fn is_local(&self) -> bool {
        self.file_system.is_some_and(|found| [EXT4, XFS, BTRFS, ZFS, TMPFS, OVERLAY].contains(&found))
    }

    fn stat(&self, path: &Path) -> Result<Stat, Errno> {
        rustix::fs::statat(&self.root_fd, within(path), AtFlags::empty())
    }

    fn open_dir(&self, path: &Path) -> Result<OwnedFd, Errno> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        rustix::fs::openat(&self.root_fd, within(path), flags, Mode::empty())
    }

    /// Combines device and inode number with the birth time, if known, because inode numbers are reused.
    fn identity_of(&self, path: &Path) -> io::Result<String> {
        let stat = self.stat(path)?;
        let born = rustix::fs::statx(&self.root_fd, within(path), AtFlags::empty(), StatxFlags::BTIME);
        let (seconds, nanos) = born.map_or((0, 0), |found| (found.stx_btime.tv_sec, found.stx_btime.tv_nsec));
        Ok(format!("{}.{}.{seconds}.{nanos}", stat.st_dev, stat.st_ino))
    }

    fn open_with(&self, path: &Path, flags: OFlags) -> io::Result<Arc<dyn File>> {
        let mode = Mode::RUSR | Mode::WUSR | Mode::RGRP;
        let open = |flags| retry_on_intr(|| rustix::fs::openat(&self.root_fd, path, flags | OFlags::CLOEXEC, mode));
        // A read that updates the access time waits for the file system's journal, and therefore for flushes. Only a
        // file's owner may use `O_NOATIME`.
        let open = || match open(flags | OFlags::NOATIME) {
            Err(Errno::PERM) => open(flags),
            opened => opened,
        };
        let mut fd = open()?;
        // A segment that has lost its name before it was locked may be shortened already.
        if is_reclaimed(path) && self.is_local() && !lock_as_reader(&fd)? {
            fd = open()?;
            lock_as_reader(&fd)?;
        }
        Ok(Arc::new(OsFile {
            fd,
            direct: OnceLock::new(),
            root_fd: Arc::clone(&self.root_fd),
            path: path.to_path_buf(),
        }))
    }
}

impl Disk for OsDisk {
    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.open_with(path, self.access)
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.open_with(path, OFlags::RDWR | OFlags::CREATE | OFlags::TRUNC)
    }

    fn sizes(&self) -> StoreSizes {
        self.sizes
    }

    fn size(&self, path: &Path) -> io::Result<u64> {
        bytes(self.stat(path)?.st_size)
    }

    fn modified_ms(&self, path: &Path) -> io::Result<i64> {
        let stat = self.stat(path)?;
        let within = i64::try_from(stat.st_mtime_nsec).unwrap_or(0) / 1_000_000;
        Ok(stat.st_mtime.saturating_mul(1_000).saturating_add(within))
    }

    fn created_ns(&self, path: &Path) -> io::Result<Option<i64>> {
        let found = rustix::fs::statx(&self.root_fd, within(path), AtFlags::empty(), StatxFlags::BTIME)?;
        let is_known = found.stx_mask & StatxFlags::BTIME.bits() != 0;
        let born = found.stx_btime;
        Ok(is_known.then(|| born.tv_sec.saturating_mul(1_000_000_000).saturating_add(i64::from(born.tv_nsec))))
    }

    fn make_private(&self, path: &Path, outsiders: DeniedFileUsers) -> io::Result<()> {
        let mode = Mode::from_raw_mode(self.stat(path)?.st_mode);
        let closed = match outsiders {
            DeniedFileUsers::OthersAndGroup if !mode.contains(Mode::WGRP) => Mode::RWXG | Mode::RWXO,
            DeniedFileUsers::OthersAndGroup | DeniedFileUsers::Others => Mode::RWXO,
        };
        if mode.intersects(closed) {
            rustix::fs::chmodat(&self.root_fd, within(path), mode - closed, AtFlags::empty())?;
        }
        Ok(())
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        match self.stat(path) {
            Ok(_) => Ok(true),
            Err(Errno::NOENT) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        Ok(rustix::fs::renameat(&self.root_fd, from, &self.root_fd, to)?)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        Ok(rustix::fs::unlinkat(&self.root_fd, path, AtFlags::empty())?)
    }

    fn reclaimer(&self) -> Option<&SpaceReclaimer> {
        self.is_local().then_some(&self.reclaimer)
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        Ok(rustix::fs::mkdirat(&self.root_fd, path, Mode::RWXU | Mode::RGRP | Mode::XGRP)?)
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        Ok(rustix::fs::unlinkat(&self.root_fd, path, AtFlags::REMOVEDIR)?)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in Dir::new(self.open_dir(path)?)? {
            // The broker creates only UTF-8 names.
            match entry?.file_name().to_str() {
                Ok("." | "..") | Err(_) => {}
                Ok(name) => names.push(name.to_owned()),
            }
        }
        names.sort_unstable();
        Ok(names)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        match self.open_dir(path) {
            Ok(fd) => Ok(retry_on_intr(|| rustix::fs::fsync(&fd))?),
            // An error here would count as a failed flush and restart the broker. `syncfs` needs no new descriptor.
            Err(Errno::MFILE | Errno::NFILE | Errno::NOMEM) => self.sync_all(),
            Err(error) => Err(error.into()),
        }
    }

    fn sync_all(&self) -> io::Result<()> {
        self.sync_all.run(|| Ok(rustix::fs::syncfs(&self.root_fd)?))
    }

    /// Linux reports a failed write-back to `syncfs` since 5.8, and a failure of the file system since 5.17. FUSE and
    /// others may ignore the call.
    fn trusts_sync_all(&self) -> bool {
        let system = rustix::system::uname();
        let release = system.release().to_string_lossy();
        let version = release.split(['.', '-']).take(2).map(|number| number.parse().unwrap_or(0_u32));
        version.ge([5, 17]) && self.file_system.is_some_and(|found| [EXT4, XFS].contains(&found))
    }

    fn can_replace_open_files(&self) -> bool {
        !self.is_smb()
    }

    fn is_in_place(&self) -> io::Result<bool> {
        let opened = rustix::fs::fstat(&self.root_fd)?;
        match rustix::fs::stat(&self.root) {
            Ok(there) => Ok((there.st_dev, there.st_ino) == (opened.st_dev, opened.st_ino)),
            Err(Errno::NOENT | Errno::NOTDIR) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    fn identity(&self) -> io::Result<String> {
        // `meta.db` is included because a restore may replace the files and keep the directory.
        Ok(format!("{}/{}", self.identity_of(Path::new(""))?, self.identity_of(Path::new("meta.db"))?))
    }

    fn boot_id(&self) -> io::Result<Option<String>> {
        match std::fs::read_to_string("/proc/sys/kernel/random/boot_id") {
            Ok(id) => Ok(Some(id.trim().to_owned()).filter(|id| !id.is_empty())),
            // A sandbox may hide the file.
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied) => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn free_bytes(&self) -> io::Result<u64> {
        let stat = rustix::fs::fstatvfs(&self.root_fd)?;
        Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
    }

    fn capacity_bytes(&self) -> io::Result<u64> {
        let stat = rustix::fs::fstatvfs(&self.root_fd)?;
        Ok(stat.f_blocks.saturating_mul(stat.f_frsize))
    }
}

const EXT4: i128 = 0xEF53;
const XFS: i128 = 0x5846_5342;
const BTRFS: i128 = 0x9123_683E;
const ZFS: i128 = 0x2FC1_2FC1;
const TMPFS: i128 = 0x0102_1994;
const OVERLAY: i128 = 0x794C_7630;
const NFS: i128 = 0x6969;
const SMB: [i128; 2] = [0xFF53_4D42, 0xFE53_4D42];

/// Returns how many files the process may have open.
pub fn open_files_limit() -> usize {
    getrlimit(Resource::Nofile).current.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX)
}

/// Whether the directory is known to be on NFS or SMB.
pub fn is_on_network(root: &Path) -> bool {
    OsDisk::existing(root).is_ok_and(|disk| disk.file_system == Some(NFS) || disk.is_smb())
}

pub(crate) fn is_on_smb(root: &Path) -> bool {
    OsDisk::existing(root).is_ok_and(|disk| disk.is_smb())
}

/// Keeps the broker's reclaimer from shortening a segment, from whichever process. Returns whether it still has a name.
fn lock_as_reader(fd: &OwnedFd) -> io::Result<bool> {
    if let Err(error) = rustix::fs::flock(fd, FlockOperation::NonBlockingLockShared) {
        // Another program's lock is no reason to refuse a read.
        tracing::debug!(%error, "a segment is opened without a lock");
    }
    Ok(rustix::fs::fstat(fd)?.st_nlink > 0)
}

fn file_system(fd: &OwnedFd) -> Option<i128> {
    rustix::fs::fstatfs(fd).ok().map(|found| found.f_type.into())
}

/// Maps the empty path to `.` for the `*at` system calls.
fn within(path: &Path) -> &Path {
    if path.as_os_str().is_empty() { Path::new(".") } else { path }
}

struct OsFile {
    fd: OwnedFd,
    /// A second descriptor whose writes go straight to the device, where the file system allows that.
    direct: OnceLock<Option<OwnedFd>>,
    root_fd: Arc<OwnedFd>,
    path: PathBuf,
}

/// Direct I/O needs positions, lengths and addresses that are multiples of this.
const DIRECT_BYTES: usize = 4096;

impl OsFile {
    /// Fills `buf` by reading the enclosing aligned blocks from the `O_DIRECT` descriptor `fd`.
    fn read_aligned(&self, fd: &OwnedFd, buf: &mut [u8], pos: u64) -> io::Result<Option<usize>> {
        let step = u64::try_from(DIRECT_BYTES).unwrap_or(1);
        let front = usize::try_from(pos % step).unwrap_or(0);
        let len = front.saturating_add(buf.len()).next_multiple_of(DIRECT_BYTES);
        let mut memory = vec![0; len.saturating_add(DIRECT_BYTES)];
        let skip = memory.as_ptr().align_offset(DIRECT_BYTES);
        let aligned = memory.get_mut(skip..skip.saturating_add(len)).unwrap_or_default();
        let mut filled = 0_usize;
        // A read returns a partial block only at the end of the file.
        while filled.is_multiple_of(DIRECT_BYTES)
            && let Some(rest) = aligned.get_mut(filled..).filter(|rest| !rest.is_empty())
        {
            let at = (pos - pos % step).saturating_add(u64::try_from(filled).unwrap_or(u64::MAX));
            match rustix::io::pread(fd, rest, at) {
                Ok(0) => break,
                Ok(read) => filled = filled.saturating_add(read),
                Err(Errno::INTR) => {}
                Err(Errno::INVAL | Errno::OPNOTSUPP) => return Ok(None),
                Err(error) => return Err(error.into()),
            }
        }
        let found = aligned.get(front..filled).unwrap_or_default();
        let count = found.len().min(buf.len());
        if let (Some(into), Some(from)) = (buf.get_mut(..count), found.get(..count)) {
            into.copy_from_slice(from);
        }
        Ok(Some(count))
    }
}

impl File for OsFile {
    fn write_at(&self, parts: &[IoSlice<'_>], mut pos: u64) -> io::Result<()> {
        let mut slices = smallvec::SmallVec::<[IoSlice<'_>; 12]>::from_slice(parts);
        let mut left: &mut [IoSlice<'_>] = &mut slices;
        // Each advance also skips the empty slices at the front, so no write is of zero bytes.
        IoSlice::advance_slices(&mut left, 0);
        while !left.is_empty() {
            let some = left.get(..left.len().min(MAX_SLICES)).unwrap_or_default();
            let written = retry_on_intr(|| rustix::io::pwritev(&self.fd, some, pos))?;
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            pos = pos.saturating_add(u64::try_from(written).unwrap_or(u64::MAX));
            IoSlice::advance_slices(&mut left, written);
        }
        Ok(())
    }

    fn write_through(&self, blocks: &[u8], pos: u64) -> io::Result<()> {
        let flags = OFlags::WRONLY | OFlags::CLOEXEC | OFlags::DIRECT;
        let direct =
            self.direct.get_or_init(|| rustix::fs::openat(&self.root_fd, &self.path, flags, Mode::empty()).ok());
        match direct.as_ref().map(|fd| rustix::io::pwritev2(fd, &[IoSlice::new(blocks)], pos, ReadWriteFlags::DSYNC)) {
            Some(Ok(written)) if written == blocks.len() => Ok(()),
            None | Some(Ok(_) | Err(Errno::INVAL | Errno::OPNOTSUPP | Errno::NOSYS | Errno::INTR)) => {
                write_and_sync(self, blocks, pos)
            }
            Some(Err(error)) => Err(error.into()),
        }
    }

    fn read_at(&self, buf: &mut [u8], pos: u64) -> io::Result<usize> {
        let mut filled = 0_usize;
        while let Some(rest) = buf.get_mut(filled..).filter(|rest| !rest.is_empty()) {
            let at = pos.saturating_add(u64::try_from(filled).unwrap_or(u64::MAX));
            match rustix::io::pread(&self.fd, rest, at) {
                Ok(0) => break,
                Ok(read) => filled = filled.saturating_add(read),
                Err(Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(filled)
    }

    fn supports_nowait(&self) -> bool {
        // The position is past the end, so the probe starts no read.
        let probe = rustix::io::preadv2(&self.fd, &mut [IoSliceMut::new(&mut [0])], 1 << 40, ReadWriteFlags::NOWAIT);
        !matches!(probe, Err(Errno::OPNOTSUPP | Errno::NOSYS | Errno::INVAL))
    }

    fn read_at_nowait(&self, buf: &mut [u8], pos: u64) -> io::Result<Option<usize>> {
        let read =
            retry_on_intr(|| rustix::io::preadv2(&self.fd, &mut [IoSliceMut::new(buf)], pos, ReadWriteFlags::NOWAIT));
        match read {
            Ok(read) => Ok(Some(read)),
            // A file system that does not support the flag might block.
            Err(Errno::AGAIN | Errno::OPNOTSUPP | Errno::NOSYS | Errno::INVAL) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    fn read_direct(&self, buf: &mut [u8], pos: u64) -> io::Result<Option<usize>> {
        let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::DIRECT;
        match retry_on_intr(|| rustix::fs::openat(&self.root_fd, &self.path, flags, Mode::empty())) {
            Ok(fd) => self.read_aligned(&fd, buf, pos),
            Err(Errno::INVAL | Errno::OPNOTSUPP) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    fn send_to(&self, socket: BorrowedFd<'_>, mut pos: u64, len: usize) -> io::Result<usize> {
        Ok(retry_on_intr(|| rustix::fs::sendfile(socket, &self.fd, Some(&mut pos), len))?)
    }

    fn device_reads(&self) -> Option<u64> {
        // A kernel without I/O accounting lacks this file, and would always report 0.
        static IS_COUNTED: LazyLock<bool> = LazyLock::new(|| rustix::fs::stat("/proc/self/io").is_ok());
        let usage = IS_COUNTED.then(|| getrusage(UsageWho::RUSAGE_THREAD))?;
        u64::try_from(usage.ok()?.block_reads()).ok()
    }

    fn size(&self) -> io::Result<u64> {
        bytes(rustix::fs::fstat(&self.fd)?.st_size)
    }

    fn users(&self) -> io::Result<FileUsers> {
        if rustix::fs::fstat(&self.fd)?.st_nlink > 0 {
            return Ok(FileUsers::Links);
        }
        match rustix::fs::flock(&self.fd, FlockOperation::NonBlockingLockExclusive) {
            Err(Errno::WOULDBLOCK) => Ok(FileUsers::Readers),
            locked => Ok(locked.map(|()| FileUsers::None)?),
        }
    }

    fn truncate(&self, size: u64) -> io::Result<()> {
        Ok(retry_on_intr(|| rustix::fs::ftruncate(&self.fd, size))?)
    }

    fn sync_data(&self) -> io::Result<()> {
        // This is not retried even after `EINTR`, because the first call may have consumed the error.
        Ok(rustix::fs::fdatasync(&self.fd)?)
    }

    fn drop_cache(&self) -> io::Result<()> {
        Ok(rustix::fs::fadvise(&self.fd, 0, None, Advice::DontNeed)?)
    }

    fn stop_readahead(&self) -> io::Result<()> {
        Ok(rustix::fs::fadvise(&self.fd, 0, None, Advice::Random)?)
    }
}

fn bytes(size: i64) -> io::Result<u64> {
    u64::try_from(size).map_err(|_| io::ErrorKind::InvalidData.into())
}

#[cfg(test)]
mod tests;
