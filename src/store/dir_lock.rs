//! One process per data directory.

use std::fmt;
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use rustix::fs::FlockOperation;
use rustix::process::{Flock, FlockType, fcntl_getlk};

const NAME: &str = ".lock";
/// Longest command that a sentence repeats, in characters.
const COMMAND_CHARS: usize = 80;

/// Holds the directory until dropped, or until the process ends, however it ends.
pub struct DirLock {
    _file: File,
}

impl DirLock {
    /// Locks `.lock` in the directory the way Apache Kafka does, so that neither opens what the other has open. Both
    /// kinds of lock are taken: the POSIX one is what Kafka sees, the other one holds within one process too.
    ///
    /// # Errors
    /// The system's; `WouldBlock` when another process has it, which [`holder`] names.
    pub fn take(root: &Path) -> io::Result<Self> {
        let mut file = File::options().create(true).truncate(false).read(true).write(true).open(root.join(NAME))?;
        rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive)?;
        rustix::fs::fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive)?;
        // Only told to whoever finds the directory taken: a start on a full disk goes on without it.
        let host = rustix::system::uname();
        let note = format!("{} {}\n", std::process::id(), host.nodename().to_string_lossy());
        drop(file.set_len(0).and_then(|()| file.write_all(note.as_bytes())));
        Ok(Self { _file: file })
    }

    /// Keeps brokers from beginning in the directory, and changes nothing there; `None` where none ever did.
    ///
    /// # Errors
    /// As [`take`](Self::take).
    pub fn take_shared(root: &Path) -> io::Result<Option<Self>> {
        let file = match File::open(root.join(NAME)) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error),
        };
        rustix::fs::flock(&file, FlockOperation::NonBlockingLockShared)?;
        Ok(Some(Self { _file: file }))
    }
}

/// Who has a data directory, as far as this process can see.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LockHolder {
    /// A process of this machine or container.
    Here(Process),
    /// A process of another container. Its id means something there only; `.lock` says which one it is.
    Elsewhere {
        /// Its id there.
        pid: u32,
        /// The container's host name, which is the Pod's name in Kubernetes.
        host: String,
    },
    /// Nothing is known of it.
    Unknown,
}

impl fmt::Display for LockHolder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Here(process) => process.fmt(f),
            Self::Elsewhere { pid, host } => write!(f, "process {pid} on host {host}, according to its {NAME} file"),
            Self::Unknown => f.write_str("a process that cannot be seen from here"),
        }
    }
}

/// Who holds the lock of this data directory. Nothing is locked or changed. To be asked only where [`DirLock::take`] found it
/// taken: a process that has the lock itself would lose it by this.
#[must_use]
pub fn holder(root: &Path) -> LockHolder {
    let Ok(file) = File::open(root.join(NAME)) else { return LockHolder::Unknown };
    match fcntl_getlk(&file, &Flock::from(FlockType::ReadLock)) {
        Ok(Some(Flock { pid: Some(pid), .. })) => {
            LockHolder::Here(Process::of(pid.as_raw_nonzero().get().unsigned_abs()))
        }
        // The system does not translate ids from a container that this process does not see into.
        Ok(Some(Flock { pid: None, .. })) => read_holder(&file).unwrap_or(LockHolder::Unknown),
        Ok(None) | Err(_) => LockHolder::Unknown,
    }
}

/// What the holder wrote about itself. Apache Kafka writes nothing.
fn read_holder(file: &File) -> Option<LockHolder> {
    let text = io::read_to_string(io::Read::take(file, 512)).ok()?;
    let (pid, host) = text.trim_end().split_once(' ')?;
    let host: String = host.chars().filter(|character| !character.is_control()).collect();
    Some(LockHolder::Elsewhere { pid: pid.parse().ok()?, host })
}

/// A running process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Process {
    pid: u32,
    /// Its command line, cut short; empty where the system does not show it.
    command: String,
}

impl Process {
    /// The one that has this id now.
    #[must_use]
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

impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "process {}", self.pid)?;
        if self.command.is_empty() { Ok(()) } else { write!(f, " ({})", self.command) }
    }
}

#[cfg(test)]
mod tests;
