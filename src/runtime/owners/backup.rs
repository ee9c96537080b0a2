//! Online backup: captures a point at which no file changes, and keeps the files until they are copied.
//!
//! A separate process makes the copy. It learns here how long each log and the write-ahead log of `meta.db` were at
//! that point. Logs only grow, so the copy equals what a SIGKILL at that point would have left, and ordinary recovery
//! can open it. While a backup is active no file is removed or replaced, and no checkpoint changes `meta.db` until it is copied.
//! Readers are not affected.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, RwLock, RwLockReadGuard};
use tokio::sync::oneshot;

use oncelog_clock::Clock;
use oncelog_engine::log::segments::parse_file_name;
use oncelog_engine::{Now, Offset, PartitionId, SortedMap, SortedSet, TopicId};
use oncelog_store::StoreError;
use oncelog_store::disk::Disk;
use oncelog_store::log::{LogSpan, SnapshotsToKeep, remove_condemned};
use oncelog_store::os_disk::OsDisk;
use oncelog_store::space::SpaceLevel;

use crate::owners::coordinator::Coordinator;
use crate::owners::partition::load::PartitionOpenArgs;

/// A backup expires unless it is renewed within this time.
pub const LEASE_MS: i64 = 30_000;
/// How long a capture waits for running turns. New turns are blocked meanwhile.
const QUIESCE_TIMEOUT: Duration = Duration::from_millis(4);

/// Returns the value by which `oncelog backup` recognizes the directory that is at `root` now.
pub fn identity_of(root: &Path) -> std::io::Result<String> {
    OsDisk::existing(root)?.identity()
}

/// A partition's files at the backup point.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupFiles {
    pub dir: PathBuf,
    /// Identifies the topic, whose name may have been reused when the directory is copied.
    pub topic: TopicId,
    /// The part of the files that holds the log.
    pub span: LogSpan,
}

/// A partition's files, `None` if it has none yet, or the reason why they cannot be read.
pub type BackupFilesLookup = Result<Option<BackupFiles>, String>;

/// A torn log tail that was truncated after the backup point, when the partition was first opened. From `position` on,
/// the file holds newer data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TailTruncation {
    pub dir: PathBuf,
    pub topic: TopicId,
    /// The base offset of the segment.
    pub base: Offset,
    pub position: u64,
}

/// The extent of all files at the time that a backup captures.
#[derive(Debug)]
pub struct BackupPoint {
    /// Identifies the backup.
    pub number: i64,
    pub wall_ms: i64,
    /// How long writes were blocked.
    pub pause: Duration,
    /// The length of the prefix of `meta.db-wal` that belongs to the backup.
    pub log_bytes: u64,
    pub parts: Vec<BackupFiles>,
}

/// The reason why a backup cannot begin or continue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BackupRefusal {
    /// Another backup is active.
    Busy,
    /// A turn was still running at every attempt to capture.
    NotIdle,
    /// The backup was abandoned, or began before a restart.
    Expired,
    /// A partition's files cannot be read, so the backup would be incomplete.
    Unreadable(String),
    Stopping,
    /// The broker has no files to copy.
    Cluster,
}

/// Lists the files of all partitions, given the earlier lookups of those that were not open.
pub type ListFiles<'a> = dyn Fn(&SortedMap<PartitionId, BackupFilesLookup>) -> Result<Vec<BackupFiles>, String> + 'a;

/// The state of the active backup, if there is one.
#[derive(Default)]
pub struct BackupState {
    /// Turns hold this lock for reading while they change a partition's files. A capture holds it for writing.
    write_gate: RwLock<()>,
    active: Mutex<Option<ActiveBackup>>,
    /// Mirrors `active.is_some()` without the lock.
    is_active: AtomicBool,
    request: Mutex<Option<CaptureRequest>>,
}

pub(crate) struct ActiveBackup {
    number: i64,
    until_mono_ms: i64,
    meta: MetaCopy,
    /// The partitions with segments whose removal is postponed.
    segments: SortedSet<PartitionId>,
    /// The directories whose removal is postponed.
    dirs: Vec<(Arc<dyn Disk>, PathBuf)>,
    pub(crate) cuts: Vec<TailTruncation>,
}

impl ActiveBackup {
    /// Removes the files that were kept only for the backup. `unlink` tells a partition to remove its own.
    pub(crate) fn remove_retained(self, unlink: impl FnMut(PartitionId)) {
        self.segments.into_iter().for_each(unlink);
        for (disk, dir) in self.dirs {
            if let Err(error) = remove_condemned(&*disk, &dir) {
                tracing::warn!(dir = %dir.display(), %error, "files of a deleted partition left behind");
            }
        }
    }

    /// Whether ending the backup would free disk space.
    fn keeps_files(&self) -> bool {
        !(self.segments.is_empty() && self.dirs.is_empty())
    }
}

#[derive(PartialEq, Eq)]
enum MetaCopy {
    Wanted,
    Copied,
}

/// Asks the coordinator's thread for a capture. It brings the files of the partitions that are not open.
struct CaptureRequest {
    number: i64,
    unopened: Arc<SortedMap<PartitionId, BackupFilesLookup>>,
    to: oneshot::Sender<Option<Result<BackupPoint, String>>>,
}

impl BackupFiles {
    pub fn new(source: &PartitionOpenArgs, span: LogSpan) -> Self {
        Self { dir: source.dir.clone(), topic: source.topic.id, span }
    }
}

impl TailTruncation {
    pub fn of(source: &PartitionOpenArgs, segment: &Path, position: u64) -> Self {
        let name = segment.file_name().and_then(|name| name.to_str());
        let base = name.and_then(parse_file_name).map_or(0, |(base, _)| base);
        Self { dir: source.dir.clone(), topic: source.topic.id, base, position }
    }
}

impl BackupState {
    /// Returns the guard that a partition's turn holds while it may write. The coordinator needs none, because it
    /// captures the backup point itself.
    pub fn writing(&self) -> RwLockReadGuard<'_, ()> {
        self.write_gate.read()
    }

    /// Whether a backup may be copying segments, so that compaction must not replace any.
    pub fn is_active(&self) -> bool {
        self.is_active.load(Ordering::Acquire)
    }

    /// Whether checkpoints must leave `meta.db` unchanged.
    pub fn keeps_meta(&self) -> bool {
        self.is_active.load(Ordering::Acquire)
            && self.active.lock().as_ref().is_some_and(|active| active.meta == MetaCopy::Wanted)
    }

    pub fn keeps_snapshots(&self) -> SnapshotsToKeep {
        if self.is_active.load(Ordering::Acquire) { SnapshotsToKeep::All } else { SnapshotsToKeep::Newest }
    }

    /// Whether the partition must keep the files of dropped segments. If so, it gets `Unlink` when the backup ends.
    pub(crate) fn keeps_segments(&self, part: PartitionId) -> bool {
        self.active.lock().as_mut().map(|active| active.segments.insert(part)).is_some()
    }

    /// Removes the directory of a deleted partition, now or when the active backup ends.
    pub fn remove_dir(&self, disk: &Arc<dyn Disk>, dir: PathBuf) -> Result<(), StoreError> {
        if let Some(active) = &mut *self.active.lock() {
            active.dirs.push((Arc::clone(disk), dir));
            return Ok(());
        }
        remove_condemned(&**disk, &dir)
    }

    pub(crate) fn record_cut(&self, cut: TailTruncation) {
        if let Some(active) = &mut *self.active.lock() {
            active.cuts.push(cut);
        }
    }

    pub(crate) fn begin(&self, now: Now) -> Result<i64, BackupRefusal> {
        let mut active = self.active.lock();
        if active.is_some() {
            return Err(BackupRefusal::Busy);
        }
        let number = now.wall_ms;
        let until_mono_ms = now.mono_ms.saturating_add(LEASE_MS);
        let segments = SortedSet::new();
        let dirs = Vec::new();
        let cuts = Vec::new();
        *active = Some(ActiveBackup { number, until_mono_ms, meta: MetaCopy::Wanted, segments, dirs, cuts });
        self.is_active.store(true, Ordering::Release);
        Ok(number)
    }

    /// Captures the backup point if one was requested. The coordinator calls this between two of its turns. If a
    /// partition's turn runs too long, the reply is `None` and the requester tries again.
    pub(crate) fn capture(
        &self,
        coordinator: &Coordinator,
        clock: &Clock,
        list_files: &ListFiles<'_>,
    ) -> Result<(), StoreError> {
        let Some(CaptureRequest { number, unopened, to }) = self.request.lock().take() else { return Ok(()) };
        let began = clock.exact();
        let taken = match self.write_gate.try_write_for(QUIESCE_TIMEOUT) {
            None => None,
            Some(write_gate) => {
                let log_bytes = coordinator.wal_bytes()?;
                let parts = list_files(&unopened);
                drop(write_gate);
                let wall_ms = clock.now().wall_ms;
                let pause = clock.exact().saturating_sub(began);
                Some(parts.map(|parts| BackupPoint { number, wall_ms, pause, log_bytes, parts }))
            }
        };
        // If the requester is gone, the backup expires with its lease.
        drop(to.send(taken));
        Ok(())
    }

    /// Ends a backup whose lease has run out, or that keeps files on a nearly full disk.
    pub fn expire(&self, now: Now, space: SpaceLevel, unlink: impl FnMut(PartitionId)) {
        let mut active = self.active.lock();
        let why = match &*active {
            Some(active) if active.until_mono_ms <= now.mono_ms => "its lease was not renewed for 30 s",
            Some(active) if space == SpaceLevel::Low && active.keeps_files() => {
                "it prevents file deletion, and the disk is nearly full"
            }
            Some(_) | None => return,
        };
        let ended = self.take(&mut active);
        drop(active);
        tracing::warn!(why, "a backup was abandoned");
        if let Some(ended) = ended {
            ended.remove_retained(unlink);
        }
    }

    /// Ends the active backup for the test harness, which has no router.
    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn end_with(&self, unlink: impl FnMut(PartitionId)) {
        let ended = self.take(&mut self.active.lock());
        if let Some(ended) = ended {
            ended.remove_retained(unlink);
        }
    }

    /// Leaves a request for the next [`capture`](Self::capture), and returns the wait for its result.
    pub(crate) fn request(
        &self,
        number: i64,
        unopened: Arc<SortedMap<PartitionId, BackupFilesLookup>>,
    ) -> oneshot::Receiver<Option<Result<BackupPoint, String>>> {
        let (to, taken) = oneshot::channel();
        *self.request.lock() = Some(CaptureRequest { number, unopened, to });
        taken
    }

    pub(crate) fn renew(&self, number: i64, meta_copied: bool, now: Now) -> Result<(), BackupRefusal> {
        let mut active = self.active.lock();
        let active = active.as_mut().filter(|active| active.number == number).ok_or(BackupRefusal::Expired)?;
        active.until_mono_ms = now.mono_ms.saturating_add(LEASE_MS);
        if meta_copied {
            active.meta = MetaCopy::Copied;
        }
        Ok(())
    }

    pub(crate) fn end(&self, number: i64) -> Result<ActiveBackup, BackupRefusal> {
        let mut active = self.active.lock();
        if active.as_ref().is_none_or(|active| active.number != number) {
            return Err(BackupRefusal::Expired);
        }
        self.take(&mut active).ok_or(BackupRefusal::Expired)
    }

    fn take(&self, active: &mut Option<ActiveBackup>) -> Option<ActiveBackup> {
        self.is_active.store(false, Ordering::Release);
        active.take()
    }
}
