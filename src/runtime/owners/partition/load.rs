//! Loads a partition from its files: at its first use, and again after a failed write.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Once};

use oncelog_engine::batch::BatchHeader;
use oncelog_engine::batch::check::TimestampType;
use oncelog_engine::catalog::Topic;
use oncelog_engine::coordinator::rows::PartitionRow;
use oncelog_engine::log::epochs::{is_nearly, topic_id_text};
use oncelog_engine::log::scan::{CrashTail, TailVerdict};
use oncelog_engine::log::{Incarnations, RetentionLimits, SegmentSettings};
use oncelog_engine::partition::{AbortedTxn, PartitionState};
use oncelog_engine::{Now, Offset, PartitionId, Producer, SortedSet};
use oncelog_store::StoreError;
use oncelog_store::disk::Disk;
use oncelog_store::error::DataDamage;
use oncelog_store::journal::read_replayed_files;
use oncelog_store::log::{
    DirOwner, Log, LogFacts, LogOpenReport, LogReader, LogVisitor, SegmentScrub, TruncatedTail, TxnIndexes,
    delete_dir_of, dir_owner, end_of, span_of, write_topic_id,
};

use super::published::{Availability, PartitionView, SharedPartition};
use super::recovery_point::UnverifiedBytes;
use super::restore_gap::{GapWriter, RestoreGapRequest};
use super::traffic::TrafficCounter;
use super::{MemoryState, PartitionOwner, PartitionSettings};
use crate::messages::PartitionConfig;
use crate::owners::backup::{BackupFiles, BackupFilesLookup, TailTruncation};

/// Everything that is needed to open a partition.
#[derive(Clone)]
pub struct PartitionOpenArgs {
    pub disk: Arc<dyn Disk>,
    pub dir: PathBuf,
    pub topic: Arc<Topic>,
    /// The row from startup or from the topic's creation. The owner updates its recovery point and log start.
    pub row: PartitionRow,
    pub log: SegmentSettings,
    /// Whether the previous process shut down cleanly, so that file sizes can be trusted.
    pub clean: bool,
    pub timestamp_type: TimestampType,
    pub retention: Option<RetentionLimits>,
    /// A log end that is known to have been on disk. Data missing below it is damage, not a torn tail.
    pub durable_end: i64,
    /// Why the journal could not be applied to the log, which is then not served beyond `durable_end`.
    pub replay_error: Option<DataDamage>,
    /// Set after a restore, until the log has its gap.
    pub gap_order: Option<Arc<RestoreGapRequest>>,
}

/// Rebuilds a partition's state from its log.
pub struct StateRebuild {
    pub engine: PartitionState,
    fresh: PartitionState,
    now: Now,
}

impl LogVisitor for StateRebuild {
    fn snapshot(&mut self, bytes: &[u8]) -> bool {
        let mut engine = self.fresh.clone();
        let valid = engine.restore(bytes, self.now).is_ok();
        if valid {
            self.engine = engine;
        }
        valid
    }

    fn batch(&mut self, header: &BatchHeader, control: Option<&[u8]>) -> Option<AbortedTxn> {
        self.engine.replay(header, control, self.now)
    }
}

impl PartitionOwner {
    /// Opens or creates the partition's files. After a crash, the batches that the scan accepts are flushed before this
    /// returns. Readers see nothing before [`publish`](Self::publish).
    pub fn load(
        part: PartitionId,
        mut source: PartitionOpenArgs,
        settings: PartitionSettings,
        shared: Arc<SharedPartition>,
        now: Now,
    ) -> Result<Self, StoreError> {
        let (mut log, mut engine) = open(&source, &settings, now)?;
        if let Some(order) = &source.gap_order.take() {
            GapWriter { order, log: &mut log, engine: &mut engine, source: &source, settings: &settings, now }.run()?;
        }
        log.store_reached(source.row.point)?;
        settings.this_boot.record_recovered(part)?;
        let mut unverified = UnverifiedBytes::none(&settings.unverified);
        unverified.set(log.unverified_bytes());
        shared.set_reader(log.reader());
        shared.set_producers(engine.producer_count());
        let producers = super::producer_count::ProducerCount::new(&settings.producers, 0);
        let traffic = TrafficCounter::of(settings.events.metrics(), &source.topic.name);
        let next_expiry_mono_ms = now.mono_ms.saturating_add(settings.config.producers.id_check_interval_ms);
        let mut owner = Self {
            part,
            engine,
            log,
            shared,
            settings,
            source,
            producers,
            early_seals: SortedSet::new(),
            moving: None,
            expiry: None,
            preparing: None,
            memory: MemoryState::InSync,
            marker_end: 0,
            next_point: None,
            unverified,
            postponed: None,
            traffic,
            last_turn: now,
            next_expiry_mono_ms,
        };
        // This process now writes to the files, so a reload must verify them as it would after a crash.
        owner.source.clean = false;
        let end = u64::try_from(owner.engine.log_end()).unwrap_or(0);
        let mut waiting = Vec::new();
        owner.shared.flush_queue.advance(end, &mut waiting);
        debug_assert!(waiting.is_empty(), "an unloaded partition has no waiters");
        Ok(owner)
    }

    /// Reads the partition again after a failed write left memory ahead of the file. Grants and seals are kept. If data
    /// that this process has flushed is missing, that is damage and not a torn tail.
    pub(super) fn reload(&mut self) -> Result<(), StoreError> {
        self.memory = MemoryState::Ahead;
        self.preparing = None;
        let synced = Offset::try_from(self.shared.flush_queue.position()).unwrap_or(0);
        self.source.durable_end = self.source.durable_end.max(synced);
        let (log, engine) = open(&self.source, &self.settings, self.last_turn)?;
        self.log = log;
        let missed = std::mem::take(self.engine.pending_retries());
        let before = std::mem::replace(&mut self.engine, engine);
        self.engine.pending_retries().merge(missed);
        // The log has no start times. A transaction whose marker failed is open only in the published view.
        let held = self.shared.published().oldest_open.map(|open| (open.producer.id, open.started_wall_ms));
        let open = before.open_transactions().map(|open| (open.producer.id, open.started_wall_ms));
        open.chain(held).for_each(|(producer_id, wall_ms)| self.engine.set_txn_start(producer_id, wall_ms));
        // A move of the log start that waited for the failed write is canceled.
        self.moving = None;
        self.shared.set_reader(self.log.reader());
        self.engine.take_grants_of(&before);
        self.shared.set_producers(self.engine.producer_count());
        self.memory = MemoryState::InSync;
        Ok(())
    }

    /// Sets the start time of a transaction that is decided but has no marker here yet.
    pub fn set_txn_start(&mut self, producer_id: i64, wall_ms: i64) {
        self.engine.set_txn_start(producer_id, wall_ms);
    }

    /// Returns the transactions that are open in the log. Recovery compares them with the coordinator's.
    pub fn open_transactions(&self) -> Vec<Producer> {
        self.engine.open_transactions().map(|open| open.producer).collect()
    }
}

/// Opens the readable part of a damaged partition. The view ends at the damage, and a transaction that is open there
/// bounds the last stable offset. If the partition was being served, the view also ends at `synced`, the end that this
/// process knows to be on disk.
pub(super) fn salvage(
    source: &PartitionOpenArgs,
    settings: &PartitionSettings,
    synced: Option<Offset>,
    now: Now,
) -> (PartitionView, Option<LogReader>) {
    let nothing = (PartitionView::unavailable(Availability::Damaged), None);
    let ours = match (dir_owner(&*source.disk, &source.dir), source.row.point) {
        (Ok(DirOwner::Topic(topic)), _) => topic == source.topic.id,
        (Ok(DirOwner::Unknown), point) => point.is_some(),
        (Ok(DirOwner::Absent) | Err(_), _) => false,
    };
    if !ours {
        return nothing;
    }
    let start = source.row.log_start;
    let mut rebuild = StateRebuild::of(start, now);
    let disk = Arc::clone(&source.disk);
    let starts = source.epochs(&settings.starts);
    match Log::open_damaged(disk, &source.dir, source.log, source.open_options(&starts), &mut rebuild) {
        // If `meta.db` is older than the log, the outcomes of the log's transactions are unknown.
        Ok(salvaged) if salvaged.leader_epoch.is_some_and(|epoch| !starts.contains(epoch)) => nothing,
        Ok(salvaged) if salvaged.end > start => {
            let mut engine = rebuild.engine;
            engine.set_log_end(salvaged.end);
            let synced = synced.or(source.replay_error.as_ref().map(|_| source.durable_end));
            let end = synced.map_or(salvaged.end, |synced| synced.clamp(start, salvaged.end));
            let last_stable = engine.first_unstable().unwrap_or(end).min(end);
            let open = PartitionView::open(start, end, last_stable, None).visible_in(&salvaged.reader);
            (PartitionView { availability: Availability::Damaged, ..open }, Some(salvaged.reader))
        }
        Ok(_) => nothing,
        Err(error) => {
            tracing::error!(dir = %source.dir.display(), %error, "nothing of the damaged partition can be read");
            nothing
        }
    }
}

impl StateRebuild {
    pub fn of(log_start: Offset, now: Now) -> Self {
        let fresh = PartitionState::new(log_start, log_start);
        Self { engine: fresh.clone(), fresh, now }
    }
}

impl PartitionOpenArgs {
    pub fn leader_epoch(&self, settings: &PartitionSettings) -> i32 {
        self.topic.leader_epoch(settings.incarnation)
    }

    /// The leader epochs that this log may hold.
    fn epochs(&self, starts: &Incarnations) -> Incarnations {
        starts.at(self.topic.leader_epoch(starts.current()))
    }

    pub(super) fn configure(&mut self, config: PartitionConfig) {
        let PartitionConfig { log, timestamp_type, retention } = config;
        self.log = log;
        self.timestamp_type = timestamp_type;
        self.retention = retention;
    }

    /// Finds the files of an unopened partition. Returns `None` if they are missing or belong to another topic.
    pub fn locate(&self, starts: &Incarnations) -> BackupFilesLookup {
        let starts = &self.epochs(starts);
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

    /// Prepares the scrub of an unopened partition. Returns `None` if it has no records, and fails if only opening it can
    /// show where it ends.
    pub fn scrub(&self, starts: &Incarnations, from: Offset) -> Result<Option<SegmentScrub>, StoreError> {
        match end_of(&*self.disk, &self.dir, self.row.point)?.filter(|end| *end >= self.durable_end) {
            Some(0) => Ok(None),
            Some(_) => {
                let starts = self.epochs(starts);
                SegmentScrub::of_unopened(Arc::clone(&self.disk), &self.dir, &self.open_options(&starts), from)
                    .map(Some)
            }
            None => Err(StoreError::Busy(format!("{}: the log is not recovered yet", self.dir.display()))),
        }
    }

    fn open_options<'a>(&self, starts: &'a Incarnations) -> LogFacts<'a> {
        LogFacts { clean: self.clean, proven_end: self.durable_end, ..LogFacts::after_crash(&self.row, starts) }
    }
}

impl PartitionOwner {
    pub(crate) fn into_source(self) -> PartitionOpenArgs {
        self.source
    }

    pub(super) fn dir(&self) -> &Path {
        &self.source.dir
    }
}

/// Succeeds if the reads succeed that the next startup needs for this partition.
pub(super) fn read_again(source: &PartitionOpenArgs, settings: &PartitionSettings, now: Now) -> Result<(), StoreError> {
    match source.replay_error {
        Some(_) => read_replayed_files(&*source.disk, &source.dir, source.row.point),
        None => open_once(source, settings, now).map(drop),
    }
}

/// Tries a second time after a failed read, so that a single one does not put the partition into quarantine.
fn open(
    source: &PartitionOpenArgs,
    settings: &PartitionSettings,
    now: Now,
) -> Result<(Log, PartitionState), StoreError> {
    match open_once(source, settings, now) {
        Err(StoreError::Damaged(damage)) if damage.is_failed_read() => {
            tracing::warn!(why = damage.why, "a partition could not be read and is tried again");
            open_once(source, settings, now)
        }
        opened => opened,
    }
}

fn open_once(
    source: &PartitionOpenArgs,
    settings: &PartitionSettings,
    now: Now,
) -> Result<(Log, PartitionState), StoreError> {
    let start = source.row.log_start;
    let starts = source.epochs(&settings.starts);
    if let Some(damage) = &source.replay_error {
        return Err(StoreError::Damaged(damage.clone()));
    }
    if !log_exists(source)? {
        let log = Log::create(Arc::clone(&source.disk), &source.dir, source.topic.id, starts.current(), source.log)?;
        return Ok((log, PartitionState::new(start, start)));
    }
    let mut rebuild = StateRebuild::of(start, now);
    let tail = source.topic.part(source.row.index).map_or(CrashTail::MayBeTorn, |part| settings.this_boot.tail(part));
    let facts = LogFacts { tail, ..source.open_options(&starts) };
    let (log, opened) = Log::open(Arc::clone(&source.disk), &source.dir, source.log, facts, &mut rebuild)?;
    log_recovery(source, &opened);
    if let Some(TruncatedTail { path, position, .. }) = &opened.torn {
        settings.backups.record_cut(TailTruncation::of(source, path, *position));
    }
    settings.events.metrics().log_verified(opened.scanned_bytes);
    if let Some(epoch) = log.leader_epoch().filter(|epoch| !starts.contains(*epoch)) {
        let dir = source.dir.display();
        return Err(StoreError::damaged(format!(
            "{dir}: written in leader epoch {epoch}, which meta.db does not know: meta.db is older than the logs; restore the \
             newer one"
        )));
    }
    let mut engine = rebuild.engine;
    engine.set_log_end(log.next_offset());
    Ok((log, engine))
}

/// Logs what recovery did, so that an operator can see what was truncated.
fn log_recovery(source: &PartitionOpenArgs, opened: &LogOpenReport) {
    static CACHE_KEPT: Once = Once::new();
    let dir = source.dir.display();
    if let Some(TruncatedTail { path, position, bytes, verdict, kept }) = &opened.torn {
        let file = path.display();
        let kept = kept.as_ref().map(|kept| kept.display().to_string());
        let end = opened.next_offset;
        if *verdict == TailVerdict::Hole {
            // This is either a crash that persisted pages out of order, or bit rot. The two look the same.
            let what = "log truncated at a damaged batch that valid ones follow: acknowledged records may be lost";
            tracing::error!(%file, position, bytes, end, kept, "{what}");
        } else {
            tracing::warn!(%file, position, bytes, end, kept, "torn tail cut");
        }
    }
    if opened.rejected_snapshots > 0 {
        tracing::warn!(%dir, count = opened.rejected_snapshots, "invalid producer snapshots were skipped");
    }
    if opened.aborted == TxnIndexes::Rebuilt {
        tracing::warn!(%dir, "lists of aborted transactions had lost entries, and were rebuilt from the whole log");
    }
    if opened.cache_kept {
        CACHE_KEPT.call_once(|| {
            tracing::warn!(%dir, "the file system can neither evict nor bypass the page cache: recovery had to trust the cache");
        });
    }
}

/// Returns whether the partition's log exists, and removes the files of a deleted topic with the same name. A recovery
/// point proves that this partition has written a log. Without one, the directory may belong to any topic.
fn log_exists(source: &PartitionOpenArgs) -> Result<bool, StoreError> {
    let dir = &source.dir;
    let ours = source.topic.id;
    let damaged = |why: String| Err(StoreError::damaged(format!("{}: {why}", dir.display())));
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
        // An interrupted creation leaves no batches, and `Log::create` refuses to overwrite any.
        (DirOwner::Absent | DirOwner::Unknown, None) => Ok(false),
        (DirOwner::Topic(topic), None) if is_nearly(topic, ours) => {
            damaged(format!("the topic id in its partition.metadata must be {}", topic_id_text(ours)))
        }
        (DirOwner::Topic(topic), None) => delete_dir_of(&*source.disk, dir, topic).map(|_| false),
    }
}
