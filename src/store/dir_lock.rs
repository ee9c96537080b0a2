//! The lock that limits a data directory to one process.
//!
//! On NFS and SMB only POSIX locks are taken. The server has one kind of lock, so an `flock` would collide with them,
//! but not reliably: an NFS client with a delegation keeps the kinds apart, and the SMB client can lose an `flock`.
//! A holder must not open the file again, because closing any descriptor releases a POSIX lock.

use std::fmt;
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use rustix::fs::FlockOperation;
use rustix::io::Errno;
use rustix::process::{Flock, FlockType, fcntl_getlk};

use crate::names::LOCK as NAME;
use crate::os_disk::is_on_network;

/// Command lines in messages are truncated to this length.
const COMMAND_CHARS: usize = 80;

/// Holds the directory until dropped, or until the process ends, however it ends.
pub struct DirLock {
    file: File,
}

impl DirLock {
    /// Locks `.lock` twice on a local disk. The POSIX lock excludes Apache Kafka, which uses the same file, and
    /// `flock` also works within one process. Fails with `WouldBlock` if the lock is taken, and [`holder`] then names
    /// the process.
    pub fn take(root: &Path) -> io::Result<Self> {
        let mut file =
            File::options().create(true).truncate(false).read(true).write(true).mode(0o660).open(root.join(NAME))?;
        let is_remote = is_on_network(root);
        if is_remote {
            rustix::fs::fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive).map_err(lock_error)?;
        } else {
            lock_exclusively(|how| rustix::fs::flock(&file, how), |how| rustix::fs::fcntl_lock(&file, how))?;
        }
        // The note only improves an error message, so startup on a full disk continues without it.
        let host = rustix::system::uname();
        let note = format!("{} {}\n", std::process::id(), host.nodename().to_string_lossy());
        drop(file.set_len(0).and_then(|()| file.write_all(note.as_bytes())));
        if is_remote {
            // Other machines see the note only once it is on the server.
            drop(file.sync_data());
        }
        Ok(Self { file })
    }

    /// Keeps brokers from starting in the directory without changing it. Returns `None` if there is no lock file.
    pub fn take_shared(root: &Path) -> io::Result<Option<Self>> {
        let file = match File::open(root.join(NAME)) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error),
        };
        lock_shared(&file, root)?;
        // On a file server, the broker of one of its clients has only the POSIX lock.
        if !is_on_network(root) && fcntl_getlk(&file, &Flock::from(FlockType::ReadLock)).map_err(lock_error)?.is_some()
        {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        Ok(Some(Self { file }))
    }
}

impl Drop for DirLock {
    /// A child that another thread is starting shares the open file, so closing it would leave the `flock` in place.
    fn drop(&mut self) {
        // If this fails, the lock ends when the last descriptor is closed.
        drop(self.file.unlock());
    }
}

/// Takes both locks, or only the POSIX lock if they collide. They do where another file system passes them on to a file
/// server.
fn lock_exclusively(
    flock: impl Fn(FlockOperation) -> Result<(), Errno>,
    posix_lock: impl Fn(FlockOperation) -> Result<(), Errno>,
) -> io::Result<()> {
    flock(FlockOperation::NonBlockingLockExclusive).map_err(lock_error)?;
    match posix_lock(FlockOperation::NonBlockingLockExclusive).map_err(lock_error) {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
            flock(FlockOperation::Unlock)?;
            posix_lock(FlockOperation::NonBlockingLockExclusive).map_err(lock_error)
        }
        outcome => outcome,
    }
}

fn lock_shared(file: &File, root: &Path) -> io::Result<()> {
    let how = FlockOperation::NonBlockingLockShared;
    let locked = if is_on_network(root) { rustix::fs::fcntl_lock(file, how) } else { rustix::fs::flock(file, how) };
    locked.map_err(lock_error)
}

fn lock_error(error: Errno) -> io::Error {
    match error {
        // This is how SMB reports a lock that is taken.
        Errno::ACCESS => Errno::WOULDBLOCK.into(),
        Errno::NOLCK | Errno::OPNOTSUPP | Errno::NOSYS => io::Error::new(
            io::ErrorKind::Unsupported,
            format!("its file system cannot lock files ({error}): use a local disk, or NFS 4"),
        ),
        other => other.into(),
    }
}

/// The process that has locked a data directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LockHolder {
    /// A process of this machine or container.
    Here(HolderProcess),
    /// A process in another container, as recorded in `.lock`. Its id is valid only there.
    Elsewhere {
        pid: u32,
        /// The container's host name, which is the Pod's name in Kubernetes.
        host: String,
    },
    /// A client of the file server, which may have crashed, with what `.lock` says of it. SMB lets nobody else read that.
    FileServerClient(Option<Box<Self>>),
    /// The holder of a shared lock, which leaves no note.
    Reader,
    Unknown,
}

impl fmt::Display for LockHolder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Here(process) => process.fmt(f),
            Self::Elsewhere { pid, host } => write!(f, "process {pid} on host {host}, according to its {NAME} file"),
            Self::FileServerClient(noted) => {
                match noted {
                    Some(holder) => holder.fmt(f)?,
                    None => f.write_str("a process on this or another machine")?,
                }
                f.write_str(" (if its machine has crashed, the file server keeps the lock for a while)")
            }
            Self::Reader => f.write_str("a command that reads it, such as `oncelog verify`"),
            Self::Unknown => f.write_str("a process that cannot be seen from here"),
        }
    }
}

/// Identifies the holder of the lock. Call this only after [`DirLock::take`] has failed: closing the file here would
/// release a POSIX lock that this process holds.
pub fn holder(root: &Path) -> LockHolder {
    let Ok(file) = File::open(root.join(NAME)) else { return LockHolder::Unknown };
    let is_shared = || lock_shared(&file, root).is_ok();
    // A file server reports no process id, or one that belongs to another process here.
    if is_on_network(root) {
        return if is_shared() {
            LockHolder::Reader
        } else {
            LockHolder::FileServerClient(read_holder(&file).map(Box::new))
        };
    }
    match fcntl_getlk(&file, &Flock::from(FlockType::ReadLock)) {
        Ok(Some(Flock { pid: Some(pid), .. })) => {
            LockHolder::Here(HolderProcess::of(pid.as_raw_nonzero().get().unsigned_abs()))
        }
        // The kernel reports no id for a process in a PID namespace that is not visible from here.
        Ok(Some(Flock { pid: None, .. })) => read_holder(&file).unwrap_or(LockHolder::Unknown),
        Ok(None) if is_shared() => LockHolder::Reader,
        Ok(None) | Err(_) => LockHolder::Unknown,
    }
}

/// Parses the note that the holder wrote into the lock file. Apache Kafka writes none.
fn read_holder(file: &File) -> Option<LockHolder> {
    let text = io::read_to_string(io::Read::take(file, 512)).ok()?;
    let (pid, host) = text.trim_end().split_once(' ')?;
    let host: String = host.chars().filter(|character| !character.is_control()).collect();
    Some(LockHolder::Elsewhere { pid: pid.parse().ok()?, host })
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HolderProcess {
    pid: u32,
    /// The truncated command line, or an empty string if it is not readable.
    command: String,
}

impl HolderProcess {
    pub fn of(pid: u32) -> Self {
        let line = std::fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        let line = line.trim_end_matches('\0');
        let mut command: String = line
            .chars()
            .take(COMMAND_CHARS)
            .map(|character| if character.is_control() { ' ' } else { character })
            .collect();
        if line.chars().nth(COMMAND_CHARS).is_some() {
            command.push('…');
        }
        Self { pid, command }
    }
}

impl fmt::Display for HolderProcess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "process {}", self.pid)?;
        if self.command.is_empty() { Ok(()) } else { write!(f, " ({})", self.command) }
    }
}

#[cfg(test)]
mod tests;
