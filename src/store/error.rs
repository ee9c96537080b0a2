//! Storage errors, classified by how the broker must react.

use std::io;

use rustix::io::Errno;

/// A storage failure. It is never ignored and never reported as the client's mistake.
#[derive(Debug, Clone, thiserror::Error)]
pub enum StoreError {
    /// The disk is full and nothing changed. The caller refuses the request or retries with back-off.
    #[error("no space left: {0}")]
    Full(String),
    /// File descriptors or memory ran out, or the bucket is away. This is handled like `Full`, but freeing disk space does
    /// not help.
    #[error("{0}")]
    Busy(String),
    /// A read failed or found corrupt data, and nothing changed.
    #[error("damaged: {0}")]
    Damaged(DataDamage),
    /// A flush or a write failed, so the state on disk is unknown. The process must restart.
    #[error("storage failed: {0}")]
    Broken(String),
    /// Another process writes the data now, so this one must restart. Nothing has failed.
    #[error("{0}")]
    Deposed(String),
    /// A newer release has written the data. Unlike damage, that must never be passed over for an older copy.
    #[error("{0}")]
    NewerFormat(String),
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{why}")]
pub struct DataDamage {
    /// Names the file and the position.
    pub why: String,
    pub cause: DamageCause,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DamageCause {
    /// Bytes are wrong, or a file is missing.
    Content,
    /// The system has refused a read. That may pass.
    FailedRead,
}

impl DataDamage {
    pub fn of_content(why: String) -> Self {
        Self { why, cause: DamageCause::Content }
    }

    pub fn is_failed_read(&self) -> bool {
        self.cause == DamageCause::FailedRead
    }
}

impl StoreError {
    /// Reports wrong bytes or a missing file.
    pub fn damaged(why: String) -> Self {
        Self::Damaged(DataDamage::of_content(why))
    }

    /// The cause, without the words that name its kind.
    pub fn why(&self) -> &str {
        match self {
            Self::Full(why)
            | Self::Busy(why)
            | Self::Damaged(DataDamage { why, .. })
            | Self::Broken(why)
            | Self::Deposed(why)
            | Self::NewerFormat(why) => why,
        }
    }

    /// Memory can no longer be trusted, so the process restarts from what is stored.
    pub fn broken_invariant(what: &dyn std::fmt::Display) -> Self {
        Self::Broken(format!("internal error: {what}"))
    }

    /// Whether this process may store nothing more, and must restart.
    pub fn is_fatal(&self) -> bool {
        matches!(self, Self::Broken(_) | Self::Deposed(_))
    }

    /// Classifies a failed write or metadata operation. A lack of resources is `Full` or `Busy`, and the rest is
    /// `Broken`.
    pub fn from_write(what: &str, error: &io::Error) -> Self {
        let full = error.kind() == io::ErrorKind::StorageFull || error.kind() == io::ErrorKind::QuotaExceeded;
        if full {
            return Self::Full(format!("{what}: {error}"));
        }
        busy(what, error).unwrap_or_else(|| Self::Broken(format!("{what}: {error}")))
    }

    /// A failed flush is `Broken`, even with `ENOSPC`, because the page cache no longer matches the disk. Only the upload
    /// of a bulk file can be repeated.
    pub fn from_sync(what: &str, error: &io::Error) -> Self {
        carried(what, error).unwrap_or_else(|| Self::Broken(format!("{what}: {error}")))
    }

    /// A failed read is `Damaged`, unless file descriptors or memory ran out.
    pub fn from_read(what: &str, error: &io::Error) -> Self {
        if let Some(busy) = busy(what, error) {
            return busy;
        }
        if error.kind() == io::ErrorKind::NotFound {
            return Self::damaged(format!("{what}: {error}"));
        }
        Self::Damaged(DataDamage { why: format!("{what}: the read failed: {error}"), cause: DamageCause::FailedRead })
    }
}

/// Recognizes the errors that report a resource limit and not a problem with the file.
fn busy(what: &str, error: &io::Error) -> Option<StoreError> {
    let why = match Errno::from_io_error(error) {
        Some(Errno::MFILE) => "the limit of open files is reached: raise it for this process (ulimit -n, LimitNOFILE=)",
        Some(Errno::NFILE) => "the system's limit of open files is reached: raise fs.file-max",
        Some(Errno::NOMEM) => "the system has no memory left for it",
        Some(_) | None => return carried(what, error),
    };
    Some(StoreError::Busy(format!("{what}: {why}")))
}

/// Recognizes the causes that a replicated disk passes through the interface of a file.
fn carried(what: &str, error: &io::Error) -> Option<StoreError> {
    let cause = error.get_ref()?;
    if let Some(deposed @ StoreError::Deposed(_)) = cause.downcast_ref() {
        return Some(deposed.clone());
    }
    let why = cause.downcast_ref::<Unavailable>()?;
    Some(StoreError::Busy(format!("{what}: {why}")))
}

/// A server that keeps the data did not give an answer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{why}")]
pub struct Unavailable {
    /// One sentence that names the cause, and holds no secret.
    pub why: String,
    pub outage: Outage,
}

/// Whether waiting can help, the most hopeful first. A broker tries again in every case, and a command does not.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outage {
    /// The server has said that it is overloaded or starting.
    Busy,
    /// The server has failed at this request. It may fail at all of them, or only at one object.
    Failed,
    /// No server has answered. It may be restarting, or the address may be wrong.
    Unreachable,
    /// Somebody must correct a setting, a key or a right.
    Lasting,
}

impl Unavailable {
    /// An error that may pass.
    pub fn new(why: String) -> Self {
        Self { why, outage: Outage::Unreachable }
    }

    pub fn lasting(why: String) -> Self {
        Self { why, outage: Outage::Lasting }
    }
}

impl From<Unavailable> for StoreError {
    fn from(Unavailable { why, .. }: Unavailable) -> Self {
        Self::Busy(why)
    }
}

#[cfg(test)]
mod tests;
