//! A backup of a broker that serves: one moment at which no file changes, and files that stay until they are copied.
//!
//! The copy is made by a process of its own, which is told here what there was at the moment: how far each log and the
//! write-ahead log of `meta.db` went. It is then what a SIGKILL at that moment would have left, since logs only grow, and the
//! rest is what a start does after any kill. While it is *held*, no checkpoint changes `meta.db` until that is copied, and no
//! file is removed that was there. Readers see what they see without it. A backup that is not heard of for a while is over.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, RwLock, RwLockReadGuard};
use tokio::sync::oneshot;

use crate::clock::Clock;
use crate::engine::log::segments::parse_file_name;
use crate::engine::{Now, Offset, PartitionId, TopicId};
use crate::runtime::broker::Broker;
use crate::runtime::coordinator::Coordinator;
use crate::runtime::messages::{CoordinatorMessage, PartitionMessage};
use crate::runtime::partition::load::PartitionSource;
use crate::runtime::router::Router;
use crate::store::StoreError;
use crate::store::disk::Disk;
use crate::store::log::{KeepSnapshots, LogSpan, remove_condemned};
use crate::store::space::SpaceLevel;

/// A backup that is not heard of for so long is over, in milliseconds.
pub const LEASE_MS: i64 = 30_000;
/// How long turns that are under way may keep the others waiting, which wait for the moment behind them.
const QUIESCE_TIMEOUT: Duration = Duration::from_millis(4);
/// Between two tries, and how many there are: a turn that opens a partition after a crash may take long.
const PAUSE: Duration = Duration::from_millis(25);
const TRIES: u32 = 2_000;
/// How long the coordinator's thread may take to hear of it; one that has ended never does.
const REPLY_TIMEOUT: Duration = Duration::from_secs(10);

/// A partition's files at the moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupFiles {
    /// Its directory.
    pub dir: PathBuf,
    /// Its topic: the name may be another's when the directory is copied.
    pub topic: TopicId,
    /// What of the files holds the log.
    pub span: LogSpan,
}

/// What was found of a partition: nothing where it has no files yet, or why they cannot be looked at.
pub type FilesLookup = Result<Option<BackupFiles>, String>;

/// The end of a log that a crash had torn, and that was cut off since the moment, when the partition was first used: from
/// there on the file holds what came later.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TailCut {
    /// The partition's directory.
    pub dir: PathBuf,
    /// Its topic.
    pub topic: TopicId,
    /// First offset of the segment.
    pub base: Offset,
    /// Where it was cut.
    pub position: u64,
}

/// What there was.
#[derive(Debug)]
pub struct BackupPoint {
    /// Which backup this is.
    pub number: i64,
    /// When it was, wall clock.
    pub wall_ms: i64,
    /// How long everything stood still for it.
    pub pause: Duration,
    /// How much of the front of `meta.db-wal` belongs to it.
    pub log_bytes: u64,
    /// Partitions that have files.
    pub parts: Vec<BackupFiles>,
}

/// Why there is no backup, or none any more.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BackupRefusal {
    /// Another one is being made.
    Busy,
    /// Turns did not come to rest for long enough.
    NotIdle,
    /// The broker does not know it: it was given up, or belonged to an earlier start.
    Expired,
    /// It would lack a partition, for this reason.
    Unreadable(String),
    /// The process stops.
    Stopping,
}

/// What is copied, if anything is.
#[derive(Default)]
pub struct Backups {
    /// Held for reading by whoever changes a partition's files.
    still: RwLock<()>,
    held: Mutex<Option<ActiveBackup>>,
    /// Whether `held` is something, for those who only want to know that.
    is_held: AtomicBool,
    wish: Mutex<Option<CaptureRequest>>,
}

struct ActiveBackup {
    number: i64,
    until_mono_ms: i64,
    /// Whether `meta.db` is still to be copied.
    meta: MetaCopy,
    /// Partitions with segments that are to be removed.
    segments: BTreeSet<PartitionId>,
    /// Directories that are to be removed.
    dirs: Vec<(Arc<dyn Disk>, PathBuf)>,
    cuts: Vec<TailCut>,
}

impl ActiveBackup {
    /// Whether there would be more room without it.
    fn keeps_files(&self) -> bool {
        !(self.segments.is_empty() && self.dirs.is_empty())
    }
}

#[derive(PartialEq, Eq)]
enum MetaCopy {
    Wanted,
    Copied,
}

/// What the coordinator's thread is asked for, and what partitions held that are not open.
struct CaptureRequest {
    number: i64,
    unopened: Arc<BTreeMap<PartitionId, FilesLookup>>,
    to: oneshot::Sender<Option<Result<BackupPoint, String>>>,
}

impl BackupFiles {
    /// Of the partition whose files are there.
    #[must_use]
    pub fn new(source: &PartitionSource, span: LogSpan) -> Self {
        Self { dir: source.dir.clone(), topic: source.topic.id, span }
    }
}

impl TailCut {
    /// Of a partition's segment.
    #[must_use]
    pub fn of(source: &PartitionSource, segment: &Path, position: u64) -> Self {
        let name = segment.file_name().and_then(|name| name.to_str());
        let base = name.and_then(parse_file_name).map_or(0, |(base, _)| base);
        Self { dir: source.dir.clone(), topic: source.topic.id, base, position }
    }
}

impl Backups {
    /// To be held by a partition's turn for as long as it may write. The coordinator's thread needs none: it is the one that takes
    /// the moment.
    pub fn writing(&self) -> RwLockReadGuard<'_, ()> {
        self.still.read()
    }

    /// Whether the database must stay as it is.
    #[must_use]
    pub fn keeps_meta(&self) -> bool {
        self.is_held.load(Ordering::Acquire)
            && self.held.lock().as_ref().is_some_and(|held| held.meta == MetaCopy::Wanted)
    }

    /// Which snapshots are to stay.
    #[must_use]
    pub fn keeps_snapshots(&self) -> KeepSnapshots {
        if self.is_held.load(Ordering::Acquire) { KeepSnapshots::All } else { KeepSnapshots::Newest }
    }

    /// Whether a partition's segments that left its log are to stay. It is told when they need not any more.
    pub fn keeps_segments(&self, part: PartitionId) -> bool {
        self.held.lock().as_mut().map(|held| held.segments.insert(part)).is_some()
    }

    /// Removes the directory of a deleted partition, now or when it need not stay any more.
    ///
    /// # Errors
    /// As any write.
    pub fn remove_dir(&self, disk: &Arc<dyn Disk>, dir: PathBuf) -> Result<(), StoreError> {
        if let Some(held) = &mut *self.held.lock() {
            held.dirs.push((Arc::clone(disk), dir));
            return Ok(());
        }
        remove_condemned(&**disk, &dir)
    }

    /// Notes that a torn end was cut off.
    pub fn record_cut(&self, cut: TailCut) {
        if let Some(held) = &mut *self.held.lock() {
            held.cuts.push(cut);
        }
    }

    fn begin(&self, now: Now) -> Result<i64, BackupRefusal> {
        let mut held = self.held.lock();
        if held.is_some() {
            return Err(BackupRefusal::Busy);
        }
        let (number, until_mono_ms) = (now.wall_ms, now.mono_ms.saturating_add(LEASE_MS));
        let (segments, dirs, cuts) = (BTreeSet::new(), Vec::new(), Vec::new());
        *held = Some(ActiveBackup { number, until_mono_ms, meta: MetaCopy::Wanted, segments, dirs, cuts });
        self.is_held.store(true, Ordering::Release);
        Ok(number)
    }

    /// Takes the moment if somebody asked for it, between two turns of the coordinator and with no other under way. Those that
    /// take long are not waited for: whoever asked does it again.
    ///
    /// # Errors
    /// `Broken`.
    pub fn capture(&self, coordinator: &Coordinator, clock: &Clock, router: &Router) -> Result<(), StoreError> {
        let Some(CaptureRequest { number, unopened, to }) = self.wish.lock().take() else { return Ok(()) };
        let began = clock.exact();
        let taken = match self.still.try_write_for(QUIESCE_TIMEOUT) {
            None => None,
            Some(still) => {
                let (log_bytes, parts) = (coordinator.wal_bytes()?, router.partitions.files(&unopened));
                drop(still);
                let (wall_ms, pause) = (clock.now().wall_ms, clock.exact().saturating_sub(began));
                Some(parts.map(|parts| BackupPoint { number, wall_ms, pause, log_bytes, parts }))
            }
        };
        // Whoever asked may have gone; the backup is over then, sooner or later.
        drop(to.send(taken));
        Ok(())
    }

    /// Ends a backup that is not heard of any more, or that keeps files where there is no room.
    pub fn expire(&self, now: Now, room: SpaceLevel, router: &Router) {
        let mut held = self.held.lock();
        let why = match &*held {
            Some(held) if held.until_mono_ms <= now.mono_ms => "it was not heard of for 30 s",
            Some(held) if room == SpaceLevel::Low && held.keeps_files() => {
                "it keeps files, and the disk is nearly full"
            }
            Some(_) | None => return,
        };
        let over = self.take(&mut held);
        drop(held);
        tracing::warn!(why, "a backup is given up");
        remove_retained(over, router);
    }

    fn take(&self, held: &mut Option<ActiveBackup>) -> Option<ActiveBackup> {
        self.is_held.store(false, Ordering::Release);
        held.take()
    }
}

/// Removes what stayed for a backup's sake.
fn remove_retained(held: Option<ActiveBackup>, router: &Router) {
    let Some(ActiveBackup { segments, dirs, .. }) = held else { return };
    for part in segments {
        router.partitions.send(part, PartitionMessage::Unlink, router);
    }
    for (disk, dir) in dirs {
        if let Err(error) = remove_condemned(&*disk, &dir) {
            tracing::warn!(dir = %dir.display(), %error, "files of a deleted partition left behind");
        }
    }
}

impl Broker {
    /// Begins a backup: from here on everything that it needs stays, until it [ends](Self::end_backup).
    ///
    /// # Errors
    /// Why there is none.
    pub async fn begin_backup(&self) -> Result<BackupPoint, BackupRefusal> {
        let router = Arc::clone(self.router());
        let number = router.partitions.backups().begin(self.clock().now())?;
        let taken = self.request_capture(number).await;
        if taken.is_err() {
            self.end_backup(number)?;
        }
        taken
    }

    async fn request_capture(&self, number: i64) -> Result<BackupPoint, BackupRefusal> {
        let looking = Arc::clone(self.router());
        // Their files do not change before they are opened, and there may be thousands: nobody waits for this look.
        let unopened = tokio::task::spawn_blocking(move || unopened(&looking)).await;
        let unopened = Arc::new(unopened.map_err(|_| BackupRefusal::Stopping)?);
        for _ in 0..TRIES {
            let (to, taken) = oneshot::channel();
            let wish = CaptureRequest { number, unopened: Arc::clone(&unopened), to };
            *self.router().partitions.backups().wish.lock() = Some(wish);
            self.router().to_coordinator(CoordinatorMessage::Wake);
            let taken = tokio::time::timeout(REPLY_TIMEOUT, taken).await.map_err(|_| BackupRefusal::Stopping)?;
            if let Some(taken) = taken.map_err(|_| BackupRefusal::Stopping)? {
                return taken.map_err(BackupRefusal::Unreadable);
            }
            tokio::time::sleep(PAUSE).await;
        }
        Err(BackupRefusal::NotIdle)
    }

    /// Hears of a backup: it goes on. `meta_copied` says that `meta.db` may change again.
    ///
    /// # Errors
    /// It is over, and not whole.
    pub fn renew_backup(&self, number: i64, meta_copied: bool) -> Result<(), BackupRefusal> {
        let mut held = self.router().partitions.backups().held.lock();
        let held = held.as_mut().filter(|held| held.number == number).ok_or(BackupRefusal::Expired)?;
        held.until_mono_ms = self.clock().now().mono_ms.saturating_add(LEASE_MS);
        if meta_copied {
            held.meta = MetaCopy::Copied;
        }
        Ok(())
    }

    /// Ends a backup: what it kept goes. Gives what was cut off since the moment.
    ///
    /// # Errors
    /// It was over before, and is not whole.
    pub fn end_backup(&self, number: i64) -> Result<Vec<TailCut>, BackupRefusal> {
        let router = Arc::clone(self.router());
        let over = {
            let backups = router.partitions.backups();
            let mut held = backups.held.lock();
            if held.as_ref().is_none_or(|held| held.number != number) {
                return Err(BackupRefusal::Expired);
            }
            backups.take(&mut held)
        };
        let cuts = over.as_ref().map(|held| held.cuts.clone()).unwrap_or_default();
        // Large files take long to remove, and nobody waits for it.
        drop(tokio::task::spawn_blocking(move || remove_retained(over, &router)));
        Ok(cuts)
    }
}

/// What partitions hold that have not been opened since the start.
fn unopened(router: &Router) -> BTreeMap<PartitionId, FilesLookup> {
    let starts = router.partitions.starts();
    let slots = router.partitions.all().into_iter();
    slots.filter_map(|(part, slot)| Some((part, router.partitions.unopened(&slot)?.locate(starts)))).collect()
}
