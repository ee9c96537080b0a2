//! Takes the leader's checkpoints when they are due, and trims the journal after each. Between checkpoints it runs
//! purges and the garbage collection of the bucket. Once a day an `ObjectInventory` follows the garbage collection, and looks
//! for missing objects.

use std::sync::Arc;

use oncelog_cluster::backend::FramePosition;
use oncelog_cluster::{CheckpointRun, FinishedCheckpoint, GarbageCollection, ObjectInventory};
use oncelog_engine::Now;
use oncelog_metrics::Metrics;
use oncelog_store::StoreError;
use oncelog_store::error::DataDamage;

use super::purger::Purger;
use super::{JournalUpkeep, Leadership};

/// A checkpoint is due early when the journal has grown by its size limit divided by this number. That growth is capped
/// at [`MAX_INTERVAL_BYTES`]. The database keeps the frames of two or three checkpoint intervals, and of a fourth during a
/// slow upload.
const INTERVAL_DIVISOR: u64 = 6;
const MAX_INTERVAL_BYTES: u64 = 1 << 30;
/// The checkpoint interval while the journal is above half of its size limit, the cache is full, or an object is newly
/// faulty.
const URGENT_MS: i64 = 5_000;
/// After this many checkpoints of an unchanged state, all tables of the journal are empty. The checkpoint interval then
/// grows to as much as `IDLE_MS`.
const IDLE_CHECKPOINTS: u32 = 3;
const IDLE_MS: i64 = 3_600_000;
const COLLECT_MS: i64 = 600_000;
const INVENTORY_MS: i64 = 86_400_000;
/// A garbage collection or an inventory runs this many steps before the `Checkpointer` checks what else is due.
const COLLECTION_STEPS: usize = 8;
/// The longest time between two checks that the bucket still has the last checkpoint. A shorter checkpoint interval
/// shortens it.
const CHECK_MS: i64 = 60_000;
/// The state before a topic's deletion is uploaded for restores. Deletions within this time share one upload.
const SAVE_MS: i64 = 1_000;
const RETRY_MS: u64 = 1_000;
const POLL_MS: u64 = 50;
/// Deleted records are erased from the bucket within twice `cluster.history_ms` plus this many checkpoint intervals.
const DEADLINE_INTERVALS: i64 = 5;
/// A failing trim is reported only after this many failures in a row, because another database session may lock a table
/// briefly.
const REPORTED_TRIMS: u32 = 3;
const TABLE_IN_USE: &str = "another session holds a table of the journal: exclude the schema oncelog from pg_dump";

#[derive(Debug, Clone, Copy)]
pub struct CheckpointSchedule {
    pub interval_ms: i64,
    pub journal_bytes: u64,
    pub history_ms: i64,
}

impl CheckpointSchedule {
    pub fn erasure_deadline_ms(self) -> i64 {
        2 * self.history_ms + DEADLINE_INTERVALS * self.interval_ms
    }
}

pub struct Checkpointer {
    leadership: Arc<Leadership>,
    schedule: CheckpointSchedule,
    metrics: Arc<Metrics>,
    running: Option<CheckpointRun>,
    /// When the last checkpoint began, and the `LeaderWriter`'s counts of appended bytes and of changes at that time.
    last_cut: (i64, u64, Option<u64>),
    unchanged: u32,
    untrimmed: Option<FramePosition>,
    trim_mono_ms: i64,
    failed_trims: u32,
    /// How many more trims must succeed to remove the frames that failed trims have left in the journal.
    owed_trims: u32,
    uncollected: Option<FinishedCheckpoint>,
    collecting: Option<GarbageCollection>,
    collect_mono_ms: i64,
    purger: Purger,
    /// When the oldest deleted bytes that may still be in the bucket were deleted, according to the last garbage
    /// collection. Before the first collection, the usual age of 1.5 times `cluster.history_ms` is assumed.
    erasing_since_mono_ms: i64,
    /// The search for missing objects. It is created when a garbage collection begins, and runs when that collection
    /// has ended.
    inventory: Option<ObjectInventory>,
    inventory_mono_ms: i64,
    listed_unreadable: Vec<String>,
    check_mono_ms: i64,
    save_mono_ms: i64,
}

impl Checkpointer {
    /// The first checkpoint is scheduled from the age of the last one, even if an earlier leader took that one.
    /// Otherwise frequent take-overs could postpone checkpoints for ever.
    pub fn new(leadership: Arc<Leadership>, schedule: CheckpointSchedule, metrics: Arc<Metrics>, now: Now) -> Self {
        let last = leadership.writer.replicated_state().counts().last_checkpoint;
        let age_ms = last.map_or(IDLE_MS, |last| now.wall_ms.saturating_sub(last.wall_ms).clamp(0, IDLE_MS));
        Self {
            leadership,
            schedule,
            metrics,
            running: None,
            last_cut: (now.mono_ms - age_ms, 0, None),
            unchanged: 0,
            untrimmed: None,
            trim_mono_ms: now.mono_ms,
            failed_trims: 0,
            owed_trims: 0,
            uncollected: None,
            collecting: None,
            collect_mono_ms: now.mono_ms,
            purger: Purger::new(schedule.history_ms),
            erasing_since_mono_ms: now.mono_ms - schedule.history_ms * 3 / 2,
            inventory: None,
            inventory_mono_ms: now.mono_ms,
            listed_unreadable: Vec::new(),
            check_mono_ms: now.mono_ms,
            save_mono_ms: now.mono_ms,
        }
    }

    /// Runs one step if any is due, and returns the pause in milliseconds before the next call. After an error the
    /// process must restart.
    pub fn step(&mut self, now: Now) -> Result<u64, StoreError> {
        self.metrics.set_erasure_age(now.mono_ms - self.erasing_since_mono_ms, self.schedule.erasure_deadline_ms());
        match self.try_step(now) {
            Err(
                StoreError::Busy(why)
                | StoreError::Full(why)
                | StoreError::Damaged(DataDamage { why, .. })
                | StoreError::NewerFormat(why),
            ) => {
                self.leadership.set_problem(JournalUpkeep::Checkpoint, Some(why));
                Ok(RETRY_MS)
            }
            stepped => stepped,
        }
    }

    /// Takes a checkpoint of the present state, for a leader that is shutting down. No error is retried.
    pub fn take_last(mut self) -> Result<(), StoreError> {
        let writer = &self.leadership.writer;
        // A running checkpoint lacks the changes since it began, so finish that checkpoint and then take another.
        if let Some(mut running) = self.running.take() {
            while running.step(writer)?.is_none() {}
        }
        let mut last = self.begin()?;
        while last.step(writer)?.is_none() {}
        Ok(())
    }

    fn begin(&self) -> Result<CheckpointRun, StoreError> {
        let writer = &self.leadership.writer;
        if let Some(evidence) = writer.uncompared_evidence()? {
            writer.halt_if_behind(&evidence)?;
        }
        CheckpointRun::begin(writer)
    }

    /// Returns whether the bucket lacks the last checkpoint. The bucket is asked if a check is due, or if the last
    /// check found the checkpoint missing.
    fn is_checkpoint_missing(&mut self, now: Now) -> bool {
        let replicated_state = self.leadership.writer.replicated_state();
        if now.mono_ms >= self.check_mono_ms || replicated_state.missing_checkpoint().is_some() {
            self.check_mono_ms = now.mono_ms + self.schedule.interval_ms.min(CHECK_MS);
            if let Err(why) = replicated_state.check_bucket() {
                // No warning is needed: `ReplicatedState` reports a missing checkpoint, and the next checkpoint reports
                // an unavailable bucket.
                tracing::debug!(%why, "the bucket is checked again later");
            }
        }
        replicated_state.missing_checkpoint().is_some()
    }

    /// Uploads the state from before the latest deletion of a topic. The next checkpoint would do that too, but the
    /// operator may want to restore that state sooner.
    fn save_deletions(&mut self, now: Now) -> Result<(), StoreError> {
        if now.mono_ms < self.save_mono_ms {
            return Ok(());
        }
        match self.leadership.writer.save_deletions() {
            Ok(false) => return Ok(()),
            Ok(true) => {}
            // If the error lasts, the next checkpoint reports it.
            Err(StoreError::Busy(why)) => tracing::debug!(why, "the state before a deletion is saved later"),
            Err(error) => return Err(error),
        }
        self.save_mono_ms = now.mono_ms + SAVE_MS;
        Ok(())
    }

    fn try_step(&mut self, now: Now) -> Result<u64, StoreError> {
        if self.is_checkpoint_missing(now) {
            return Ok(RETRY_MS);
        }
        self.save_deletions(now)?;
        let writer = &self.leadership.writer;
        if let Err(why) = writer.replicated_state().list_unreadable(&mut self.listed_unreadable) {
            tracing::debug!(%why, "the unreadable objects are listed later");
        }
        if let Some(running) = &mut self.running {
            let Some(finished) = running.step(writer)? else { return Ok(0) };
            tracing::debug!(position = finished.at.number, bytes = finished.live_bytes, "checkpoint taken");
            self.leadership.set_problem(JournalUpkeep::Checkpoint, None);
            self.metrics.set_bucket_live_bytes(finished.live_bytes);
            self.running = None;
            self.purger.note_checkpoint();
            // A purge makes checkpoints frequent. A trim after each would remove frames that followers have not read
            // yet.
            let is_early = self.purger.is_running() && now.mono_ms < self.trim_mono_ms && self.untrimmed.is_none();
            if !is_early || writer.journal_bytes() > self.schedule.journal_bytes / 3 {
                self.untrimmed = Some(finished.at);
                self.trim_mono_ms = now.mono_ms + self.schedule.interval_ms;
            }
            let is_collecting = self.collecting.is_some() || self.inventory.is_some();
            self.uncollected = (now.mono_ms >= self.collect_mono_ms && !is_collecting).then_some(finished);
            return Ok(0);
        }
        let is_trimmed = self.trim();
        // Garbage collection gets its steps first, because back-to-back checkpoints would otherwise starve it.
        let pause_ms = self.collect(now);
        let pause_ms =
            if self.purger.step(&self.leadership.writer, now)? && pause_ms < RETRY_MS { 0 } else { pause_ms };
        if !self.is_due(now) {
            return Ok(if is_trimmed { pause_ms } else { RETRY_MS });
        }
        let writer = &self.leadership.writer;
        let (.., changes_before) = self.last_cut;
        let appended = writer.appended_bytes();
        let changes = Some(writer.changes());
        self.running = Some(self.begin()?);
        self.unchanged = if changes == changes_before { self.unchanged.saturating_add(1) } else { 0 };
        self.last_cut = (now.mono_ms, appended, changes);
        Ok(0)
    }

    /// Trims the journal up to the last checkpoint if a trim is pending. Returns false if the trim has failed.
    fn trim(&mut self) -> bool {
        let writer = &self.leadership.writer;
        let trimmed = self
            .untrimmed
            .map_or(Ok(true), |at| writer.replicated_state().check_bucket().and_then(|()| writer.trim(at)));
        let is_trimmed = trimmed == Ok(true);
        self.failed_trims = if is_trimmed { 0 } else { self.failed_trims.saturating_add(1) };
        let why = || trimmed.err().map_or_else(|| TABLE_IN_USE.to_owned(), |error| error.why);
        self.leadership.set_problem(JournalUpkeep::Trim, (self.failed_trims >= REPORTED_TRIMS).then(why));
        if self.untrimmed.take_if(|_| is_trimmed).is_some() {
            self.owed_trims = self.owed_trims.saturating_sub(1);
        } else if self.failed_trims >= REPORTED_TRIMS {
            self.owed_trims = IDLE_CHECKPOINTS;
            self.unchanged = 0;
        }
        is_trimmed
    }

    /// Runs a few steps of garbage collection if one is due or running, and returns the pause in milliseconds before
    /// the next call.
    fn collect(&mut self, now: Now) -> u64 {
        let writer = &self.leadership.writer;
        let warn =
            |error: &StoreError| tracing::warn!(%error, "unused objects stay in the bucket until a later checkpoint");
        if let Some(finished) = self.uncollected.take_if(|_| !self.purger.is_reading_pages()) {
            self.collect_mono_ms = now.mono_ms + COLLECT_MS.min(self.schedule.history_ms / 10);
            self.collecting = GarbageCollection::begin(writer, &finished).inspect_err(warn).into_iter().next();
            if now.mono_ms >= self.inventory_mono_ms {
                self.inventory_mono_ms = now.mono_ms + INVENTORY_MS;
                self.inventory = Some(ObjectInventory::begin(writer.replicated_state()));
            }
        }
        let Some(collection) = &mut self.collecting else { return self.count_objects() };
        match (0..COLLECTION_STEPS).find_map(|_| collection.step(writer).transpose()) {
            None => return 0,
            Some(Ok(collected)) => {
                self.metrics.set_bucket_stored_bytes(collected.stored_bytes);
                // Deleted bytes count as erased only if the journal is trimmed, because untrimmed frames still contain
                // those bytes.
                if self.failed_trims == 0 && self.owed_trims == 0 {
                    self.metrics.set_erased_until(collected.erased_until_wall_ms);
                    self.erasing_since_mono_ms = collected.erasing_since_mono_ms;
                }
            }
            // The collection is retried instead of restarted, so that a long one survives single failures. A lasting
            // failure is logged once in `COLLECT_MS`.
            Some(Err(error @ StoreError::Busy(_))) => {
                if now.mono_ms >= self.collect_mono_ms {
                    self.collect_mono_ms = now.mono_ms + COLLECT_MS;
                    warn(&error);
                }
                return RETRY_MS;
            }
            Some(Err(error)) => warn(&error),
        }
        self.collect_mono_ms = self.collect_mono_ms.min(now.mono_ms + self.schedule.history_ms / 10);
        self.collecting = None;
        self.count_objects()
    }

    /// Runs a few steps of the `ObjectInventory` if one is running, and returns the pause in milliseconds before the next
    /// call.
    fn count_objects(&mut self) -> u64 {
        let Some(inventory) = &mut self.inventory else { return POLL_MS };
        let replicated_state = self.leadership.writer.replicated_state();
        match (0..COLLECTION_STEPS)
            .map(|_| inventory.step(replicated_state))
            .find(|stepped| !matches!(stepped, Ok(false)))
        {
            None => return 0,
            Some(Ok(_)) => {}
            // No warning is needed, because the next checkpoint reports an unavailable bucket.
            Some(Err(StoreError::Busy(_))) => return RETRY_MS,
            Some(Err(error)) => tracing::warn!(%error, "the search for missing objects has ended early"),
        }
        self.inventory = None;
        POLL_MS
    }

    fn is_due(&self, now: Now) -> bool {
        let writer = &self.leadership.writer;
        let (cut_mono_ms, appended, changes) = self.last_cut;
        let CheckpointSchedule { interval_ms, journal_bytes, history_ms } = self.schedule;
        let interval_ms = match self.unchanged >= IDLE_CHECKPOINTS && changes == Some(writer.changes()) {
            _ if writer.journal_bytes() > journal_bytes / 2 || writer.replicated_state().is_cache_full() => {
                interval_ms.min(URGENT_MS)
            }
            _ if writer.replicated_state().has_new_faulty_objects() => interval_ms.min(URGENT_MS),
            true => interval_ms.max(IDLE_MS.min(history_ms / 4)),
            false => interval_ms,
        };
        now.mono_ms - cut_mono_ms >= interval_ms.min(self.purger.interval_ms(self.schedule.interval_ms, now))
            || writer.appended_bytes() - appended >= (journal_bytes / INTERVAL_DIVISOR).min(MAX_INTERVAL_BYTES)
    }
}
