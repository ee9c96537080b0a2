//! A partition from its files: at its first use, and again after a write that failed.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Once};

use super::checkpoint::UnverifiedBytes;
use super::published::{Availability, Published, SharedPartition};
use super::room::MemoryState;
use super::traffic::TrafficCounter;
use super::{PartitionOwner, PartitionSettings};
use crate::engine::batch::Header;
use crate::engine::batch::check::TimestampType;
use crate::engine::catalog::Topic;
use crate::engine::coordinator::rows::PartitionRow;
use crate::engine::log::epochs::topic_id_text;
use crate::engine::log::scan::Verdict;
use crate::engine::log::{Incarnations, Retention, SegmentSettings};
use crate::engine::partition::{Aborted, Partition};
use crate::engine::{Now, Offset, PartitionId, Producer};
use crate::runtime::backup::{BackupFiles, FilesLookup, TailCut};
use crate::runtime::messages::PartitionConfig;
use crate::store::StoreError;
use crate::store::disk::Disk;
use crate::store::log::{
    DirOwner, Log, LogFacts, LogReader, OpenReport, Replay, TruncatedTail, TxnIndexes, delete_dir_of, dir_owner,
    span_of, write_topic_id,
};

/// Where a partition's files are, and how its topic wants it kept.
#[derive(Clone)]
pub struct PartitionSource {
    /// The disk.
    pub disk: Arc<dyn Disk>,
    /// The partition's directory.
    pub dir: PathBuf,
    /// Its topic.
    pub topic: Arc<Topic>,
    /// Its row as the start found it, or as it was made.
    pub row: PartitionRow,
    /// Segment and index settings in effect.
    pub log: SegmentSettings,
    /// Whether the process before stopped in order: sizes can be trusted then.
    pub clean: bool,
    /// Whose timestamps the topic keeps.
    pub timestamp_type: TimestampType,
    /// What goes by age or size, if anything does.
    pub retention: Option<Retention>,
    /// A log end that is known to have been on disk: what is missing below it is damage, not a torn tail.
    pub durable_end: i64,
    /// Why the journal could not be applied to the log, which is then not served beyond `witness`.
    pub replay_error: Option<String>,
}

/// Feeds a partition's engine from its log.
struct Rebuild {
    engine: Partition,
    fresh: Partition,
    now: Now,
}

impl Replay for Rebuild {
    fn snapshot(&mut self, bytes: &[u8]) -> bool {
        let mut engine = self.fresh.clone();
        let valid = engine.restore(bytes, self.now).is_ok();
        if valid {
            self.engine = engine;
        }
        valid
    }

    fn batch(&mut self, header: &Header, control: Option<&[u8]>) -> Option<Aborted> {
        self.engine.replay(header, control, self.now)
    }
}

impl PartitionOwner {
    /// Opens the partition's files, or makes them. After an unclean stop what the scan accepted is synced before this
    /// returns (storage rule S); nobody sees it before [`show`](Self::show).
    ///
    /// # Errors
    /// `Damaged`: the partition is not served. `Broken`, `Full`.
    pub fn load(
        part: PartitionId,
        source: PartitionSource,
        settings: PartitionSettings,
        shared: Arc<SharedPartition>,
        now: Now,
    ) -> Result<Self, StoreError> {
        let (log, engine) = open(&source, &settings, now)?;
        let mut debt = UnverifiedBytes::none(&settings.unverified);
        debt.set(log.unverified_bytes());
        shared.set_reader(log.reader());
        shared.set_producers(engine.producer_count());
        let tally = TrafficCounter::of(settings.events.metrics(), &source.topic.name);
        let mut owner = Self {
            part,
            engine,
            log,
            shared,
            settings,
            source,
            grants: Vec::new(),
            sealed: BTreeSet::new(),
            moving: None,
            memory: MemoryState::InSync,
            marker_end: 0,
            next_point: None,
            unverified: debt,
            tally,
            last_turn: now,
            next_expiry_mono_ms: now.mono_ms.saturating_add(super::EXPIRY_MS),
        };
        // From here on the files are this process's own: a reload trusts its row no further than a crash would.
        owner.source.clean = false;
        let end = u64::try_from(owner.engine.log_end()).unwrap_or(0);
        let waiting = owner.shared.flush_queue.advance(end);
        debug_assert!(waiting.is_empty(), "nobody can wait for a partition that was not loaded");
        Ok(owner)
    }

    /// Reads the partition again after a write that failed: memory had run ahead of the file. Permissions stay. What is
    /// on disk by this process's own knowledge must be found: its loss is damage, not a torn tail.
    pub(super) fn reload(&mut self) -> Result<(), StoreError> {
        self.memory = MemoryState::Ahead;
        let synced = Offset::try_from(self.shared.flush_queue.position()).unwrap_or(0);
        self.source.durable_end = self.source.durable_end.max(synced);
        let (log, engine) = open(&self.source, &self.settings, self.last_turn)?;
        self.log = log;
        let missed = std::mem::take(self.engine.pending_retries());
        let before = std::mem::replace(&mut self.engine, engine);
        self.engine.pending_retries().merge(missed);
        // The log does not say when they began. One whose marker could not be written is open only to readers.
        let held = self.shared.published().oldest_open.map(|open| (open.producer.id, open.started_wall_ms));
        let open = before.open_transactions().map(|open| (open.producer.id, open.started_wall_ms));
        open.chain(held).for_each(|(producer_id, wall_ms)| self.engine.set_txn_start(producer_id, wall_ms));
        // A move that waited for the turn's bytes is gone with them.
        self.moving = None;
        self.shared.set_reader(self.log.reader());
        for grant in self.grants.clone() {
            self.engine.grant(grant);
        }
        for (producer_id, number) in self.sealed.clone() {
            self.engine.seal(producer_id, number);
        }
        self.shared.set_producers(self.engine.producer_count());
        self.memory = MemoryState::InSync;
        Ok(())
    }

    /// The coordinator says when a transaction began whose end is decided and not yet written here.
    pub fn set_txn_start(&mut self, producer_id: i64, wall_ms: i64) {
        self.engine.set_txn_start(producer_id, wall_ms);
    }

    /// Transactions that the log holds open, for the comparison with the coordinator at a start.
    #[must_use]
    pub fn open_transactions(&self) -> Vec<Producer> {
        self.engine.open_transactions().map(|open| open.producer).collect()
    }
}

/// Opens a damaged partition as far as it can be read, and gives what readers may know of it: the damage is their limit,
/// and so is a transaction that is open there. Of one that was served nothing is shown that was not on disk before, by
/// what this process knows: `synced`.
pub(super) fn salvage(
    source: &PartitionSource,
    settings: &PartitionSettings,
    synced: Option<Offset>,
    now: Now,
) -> (Published, Option<LogReader>) {
    let nothing = (Published::unavailable(Availability::Damaged), None);
    let ours = match (dir_owner(&*source.disk, &source.dir), source.row.point) {
        (Ok(DirOwner::Topic(topic)), _) => topic == source.topic.id,
        (Ok(DirOwner::Unknown), point) => point.is_some(),
        (Ok(DirOwner::Absent) | Err(_), _) => false,
    };
    if !ours {
        return nothing;
    }
    let start = source.row.log_start;
    let mut rebuild = Rebuild::of(start, now);
    let disk = Arc::clone(&source.disk);
    match Log::open_damaged(disk, &source.dir, source.log, source.open_options(&settings.starts), &mut rebuild) {
        // Rows older than the log say nothing about what is decided in it.
        Ok(salvaged) if salvaged.leader_epoch.is_some_and(|epoch| !settings.starts.contains(epoch)) => nothing,
        Ok(salvaged) if salvaged.end > start => {
            let mut engine = rebuild.engine;
            engine.set_log_end(salvaged.end);
            let synced = synced.or(source.replay_error.as_ref().map(|_| source.durable_end));
            let end = synced.map_or(salvaged.end, |synced| synced.clamp(start, salvaged.end));
            let last_stable = engine.first_unstable().unwrap_or(end).min(end);
            let open = Published::open(start, end, last_stable, None);
            (Published { availability: Availability::Damaged, ..open }, Some(salvaged.reader))
        }
        Ok(_) => nothing,
        Err(error) => {
            tracing::error!(dir = %source.dir.display(), %error, "nothing of the damaged partition can be read");
            nothing
        }
    }
}

impl Rebuild {
    fn of(log_start: Offset, now: Now) -> Self {
        let fresh = Partition::new(log_start, log_start);
        Self { engine: fresh.clone(), fresh, now }
    }
}

impl PartitionSource {
    /// Notes how the topic wants its log kept.
    pub(super) fn configure(&mut self, keeping: PartitionConfig) {
        let PartitionConfig { log, timestamp_type: times, retention } = keeping;
        self.log = log;
        self.timestamp_type = times;
        self.retention = retention;
    }

    /// What the files hold, of a partition that is not open; nothing where they are not there, or are another topic's.
    pub(in crate::runtime) fn locate(&self, starts: &Incarnations) -> FilesLookup {
        let found = || match dir_owner(&*self.disk, &self.dir)? {
            DirOwner::Topic(topic) if topic == self.topic.id => {
                span_of(Arc::clone(&self.disk), &self.dir, &self.open_options(starts))
            }
            DirOwner::Unknown if self.row.point.is_some() => {
                span_of(Arc::clone(&self.disk), &self.dir, &self.open_options(starts))
            }
            DirOwner::Absent | DirOwner::Unknown | DirOwner::Topic(_) => Ok(None),
        };
        match found() {
            Ok(span) => Ok(span.map(|span| BackupFiles::new(self, span))),
            Err(error) => Err(format!("the files of {} cannot be read: {error}", self.dir.display())),
        }
    }

    fn open_options<'a>(&self, starts: &'a Incarnations) -> LogFacts<'a> {
        let PartitionRow { point, log_start, .. } = self.row;
        LogFacts { point, log_start, clean: self.clean, proven_end: self.durable_end, starts }
    }
}

impl PartitionOwner {
    /// What is left of it when its topic is deleted.
    #[must_use]
    pub fn into_source(self) -> PartitionSource {
        self.source
    }

    /// Where its files are.
    pub(super) fn dir(&self) -> &Path {
        &self.source.dir
    }
}

fn open(source: &PartitionSource, settings: &PartitionSettings, now: Now) -> Result<(Log, Partition), StoreError> {
    let start = source.row.log_start;
    if let Some(why) = &source.replay_error {
        return Err(StoreError::Damaged(why.clone()));
    }
    if !log_exists(source)? {
        let log =
            Log::create(Arc::clone(&source.disk), &source.dir, source.topic.id, settings.incarnation, source.log)?;
        return Ok((log, Partition::new(start, start)));
    }
    let mut rebuild = Rebuild::of(start, now);
    let (log, opened) = Log::open(
        Arc::clone(&source.disk),
        &source.dir,
        source.log,
        source.open_options(&settings.starts),
        &mut rebuild,
    )?;
    log_recovery(source, &opened);
    if let Some(TruncatedTail { path, position, .. }) = &opened.torn {
        settings.backups.record_cut(TailCut::of(source, path, *position));
    }
    settings.events.metrics().log_verified(opened.scanned_bytes);
    if let Some(epoch) = log.leader_epoch().filter(|epoch| !settings.starts.contains(*epoch)) {
        let dir = source.dir.display();
        return Err(StoreError::Damaged(format!(
            "{dir}: written by start {epoch}, which meta.db does not know: meta.db is older than the logs; restore the \
             newer one"
        )));
    }
    let mut engine = rebuild.engine;
    engine.set_log_end(log.next_offset());
    Ok((log, engine))
}

/// Says what a recovery did: an operator must be able to see what was cut.
fn log_recovery(source: &PartitionSource, opened: &OpenReport) {
    static CACHE_KEPT: Once = Once::new();
    let dir = source.dir.display();
    if let Some(TruncatedTail { path, position, bytes, verdict, kept }) = &opened.torn {
        let (file, kept) = (path.display(), kept.as_ref().map(|kept| kept.display().to_string()));
        let end = opened.next_offset;
        if *verdict == Verdict::Hole {
            // Pages reach the disk in any order, and bits rot: it cannot be told which of the two it was.
            let what = "a damaged batch with sound ones behind it: cut from there on, and acknowledged records may be among them";
            tracing::error!(%file, position, bytes, end, kept, "{what}");
        } else {
            tracing::warn!(%file, position, bytes, end, kept, "torn tail cut");
        }
    }
    if opened.rejected_snapshots > 0 {
        tracing::warn!(%dir, count = opened.rejected_snapshots, "producer snapshots that are not valid were passed over");
    }
    if opened.aborted == TxnIndexes::Rebuilt {
        tracing::warn!(%dir, "lists of aborted transactions had lost entries, and were made anew from the whole log");
    }
    if opened.cache_kept {
        CACHE_KEPT.call_once(|| {
            tracing::warn!(%dir, "the file system neither drops its cache nor reads past it: recovery had to believe it");
        });
    }
}

/// Whether the partition's log is there; what a deleted topic of the same name left in its place is removed. A log that
/// has a recovery point was made and written by this partition; one that has none may be anybody's.
fn log_exists(source: &PartitionSource) -> Result<bool, StoreError> {
    let (dir, ours) = (&source.dir, source.topic.id);
    let damaged = |why: String| Err(StoreError::Damaged(format!("{}: {why}", dir.display())));
    let known_end = source.durable_end.max(source.row.log_start);
    match (dir_owner(&*source.disk, dir)?, source.row.point) {
        (DirOwner::Topic(topic), _) if topic == ours => Ok(true),
        (DirOwner::Absent, Some(_)) => Ok(true),
        (DirOwner::Unknown, Some(_)) => write_topic_id(Arc::clone(&source.disk), dir, ours).map(|()| true),
        (DirOwner::Topic(topic), Some(_)) => {
            damaged(format!("holds a log of the topic with id {}", topic_id_text(topic)))
        }
        (DirOwner::Absent | DirOwner::Unknown | DirOwner::Topic(_), None) if known_end > 0 => {
            damaged(format!("the log had reached offset {known_end}, and is not there"))
        }
        // Nothing is written to a log whose creation was interrupted: making it refuses to go over batches.
        (DirOwner::Absent | DirOwner::Unknown, None) => Ok(false),
        (DirOwner::Topic(topic), None) => delete_dir_of(&*source.disk, dir, topic).map(|_| false),
    }
}
