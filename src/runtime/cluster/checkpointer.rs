//! Takes a leader's checkpoints when they are due. After each it trims the journal, and now and then it collects garbage.
//! Once a day, a collection goes on to look for missing objects. The steps of purges run between checkpoints.

use std::sync::Arc;

use oncelog_cluster::backend::Position;
use oncelog_cluster::{Checkpoint, Collection, Finished, Inventory};
use oncelog_engine::Now;
use oncelog_metrics::Metrics;
use oncelog_store::StoreError;
use oncelog_store::error::Damage;

use super::purger::Purger;
use super::{Leadership, Upkeep};

/// The database holds two to three intervals, and a fourth is written during a slow upload. So an interval ends after this
/// share of the journal's limit, or after [`MAX_INTERVAL_BYTES`].
const INTERVAL_DIVISOR: u64 = 6;
const MAX_INTERVAL_BYTES: u64 = 1 << 30;
/// The interval while the journal is above half of its limit, the cache is full, or an object was found faulty.
const URGENT_MS: i64 = 5_000;
/// This many checkpoints without a change have emptied all tables of the journal. The next are taken hourly.
const IDLE_CHECKPOINTS: u32 = 3;
const IDLE_MS: i64 = 3_600_000;
const COLLECT_MS: i64 = 600_000;
const INVENTORY_MS: i64 = 86_400_000;
/// A collection runs this many steps between two looks at what else is due.
const COLLECTION_STEPS: usize = 8;
/// The bucket is checked once in each interval, and at least this often, also while no checkpoint is due.
const CHECK_MS: i64 = 60_000;
/// Deletions within this time share an upload.
const SAVE_MS: i64 = 1_000;
const RETRY_MS: u64 = 1_000;
const POLL_MS: u64 = 50;
/// Deleted bytes are gone after twice the history and this many intervals.
const DEADLINE_INTERVALS: i64 = 5;
/// A reader can hold a table for a moment, so only this many failures in a row are reported.
const REPORTED_TRIMS: u32 = 3;
const TABLE_IN_USE: &str = "another session holds a table of the journal: exclude the schema oncelog from pg_dump";

#[derive(Debug, Clone, Copy)]
pub struct Schedule {
    pub interval_ms: i64,
    pub journal_bytes: u64,
    pub history_ms: i64,
}

impl Schedule {
    pub fn erasure_deadline_ms(self) -> i64 {
        2 * self.history_ms + DEADLINE_INTERVALS * self.interval_ms
    }
}

pub struct Checkpointer {
    leadership: Arc<Leadership>,
    schedule: Schedule,
    metrics: Arc<Metrics>,
    running: Option<Checkpoint>,
    /// When the last cut was taken, and how many bytes were appended and how many changes were made before it.
    last_cut: (i64, u64, Option<u64>),
    unchanged: u32,
    untrimmed: Option<Position>,
    trim_mono_ms: i64,
    failed_trims: u32,
    /// How many trims it takes until the frames are gone that failures have left in the journal.
    owed_trims: u32,
    uncollected: Option<Finished>,
    collecting: Option<Collection>,
    collect_mono_ms: i64,
    purger: Purger,
    /// As the last collection has found. Until then, the usual age of one and a half histories is assumed.
    erasing_since_mono_ms: i64,
    /// It runs after the collection with which it has begun.
    inventory: Option<Inventory>,
    inventory_mono_ms: i64,
    listed_unreadable: Vec<String>,
    check_mono_ms: i64,
    save_mono_ms: i64,
}

impl Checkpointer {
    /// The last checkpoint may be an earlier leader's. Its age counts, so that frequent take-overs cannot put the next off.
    pub fn new(leadership: Arc<Leadership>, schedule: Schedule, metrics: Arc<Metrics>, now: Now) -> Self {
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

    /// Runs one step if any is due, and returns the pause before the next call. After an error the process must restart.
    pub fn step(&mut self, now: Now) -> Result<u64, StoreError> {
        self.metrics.set_erasure_age(now.mono_ms - self.erasing_since_mono_ms, self.schedule.erasure_deadline_ms());
        match self.try_step(now) {
            Err(
                StoreError::Busy(why)
                | StoreError::Full(why)
                | StoreError::Damaged(Damage { why, .. })
                | StoreError::NewerFormat(why),
            ) => {
                self.leadership.set_problem(Upkeep::Checkpoint, Some(why));
                Ok(RETRY_MS)
            }
            stepped => stepped,
        }
    }

    /// Takes a checkpoint of the present state, for a leader that stops. It gives up at the first error.
    pub fn take_last(mut self) -> Result<(), StoreError> {
        let writer = &self.leadership.writer;
        // The one under way lacks what has come since its cut.
        if let Some(mut running) = self.running.take() {
            while running.step(writer)?.is_none() {}
        }
        let mut last = self.begin()?;
        while last.step(writer)?.is_none() {}
        Ok(())
    }

    fn begin(&self) -> Result<Checkpoint, StoreError> {
        let writer = &self.leadership.writer;
        if let Some(evidence) = writer.uncompared_evidence()? {
            writer.halt_if_behind(&evidence)?;
        }
        Checkpoint::begin(writer)
    }

    /// Checks the bucket if that is due, or if it has lacked the checkpoint before.
    fn is_checkpoint_missing(&mut self, now: Now) -> bool {
        let replicated_state = self.leadership.writer.replicated_state();
        if now.mono_ms >= self.check_mono_ms || replicated_state.missing_checkpoint().is_some() {
            self.check_mono_ms = now.mono_ms + self.schedule.interval_ms.min(CHECK_MS);
            if let Err(why) = replicated_state.check_bucket() {
                // The replicated state reports a missing checkpoint, and the next checkpoint reports a bucket that is away.
                tracing::debug!(%why, "the bucket is checked again later");
            }
        }
        replicated_state.missing_checkpoint().is_some()
    }

    /// The next checkpoint would save them too, but the operator may want that state back sooner.
    fn save_deletions(&mut self, now: Now) -> Result<(), StoreError> {
        if now.mono_ms < self.save_mono_ms {
            return Ok(());
        }
        match self.leadership.writer.save_deletions() {
            Ok(false) => return Ok(()),
            Ok(true) => {}
            // The next checkpoint reports an error that lasts.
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
            self.leadership.set_problem(Upkeep::Checkpoint, None);
            self.metrics.set_bucket_live_bytes(finished.live_bytes);
            self.running = None;
            self.purger.note_checkpoint();
            // Trims at the pace of a purge would leave followers behind.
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
        // Checkpoints may follow each other without a pause, and must not starve a collection.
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

    /// Returns whether no trim is left to do.
    fn trim(&mut self) -> bool {
        let writer = &self.leadership.writer;
        let trimmed = self
            .untrimmed
            .map_or(Ok(true), |at| writer.replicated_state().check_bucket().and_then(|()| writer.trim(at)));
        let is_trimmed = trimmed == Ok(true);
        self.failed_trims = if is_trimmed { 0 } else { self.failed_trims.saturating_add(1) };
        let why = || trimmed.err().map_or_else(|| TABLE_IN_USE.to_owned(), |error| error.why);
        self.leadership.set_problem(Upkeep::Trim, (self.failed_trims >= REPORTED_TRIMS).then(why));
        if self.untrimmed.take_if(|_| is_trimmed).is_some() {
            self.owed_trims = self.owed_trims.saturating_sub(1);
        } else if self.failed_trims >= REPORTED_TRIMS {
            self.owed_trims = IDLE_CHECKPOINTS;
            self.unchanged = 0;
        }
        is_trimmed
    }

    /// Runs a few steps of garbage collection if one is due or under way, and returns the pause before the next.
    fn collect(&mut self, now: Now) -> u64 {
        let writer = &self.leadership.writer;
        let warn =
            |error: &StoreError| tracing::warn!(%error, "unused objects stay in the bucket until a later checkpoint");
        if let Some(finished) = self.uncollected.take_if(|_| !self.purger.is_reading_pages()) {
            self.collect_mono_ms = now.mono_ms + COLLECT_MS.min(self.schedule.history_ms / 10);
            self.collecting = Collection::begin(writer, &finished).inspect_err(warn).into_iter().next();
            if now.mono_ms >= self.inventory_mono_ms {
                self.inventory_mono_ms = now.mono_ms + INVENTORY_MS;
                self.inventory = Some(Inventory::begin(writer.replicated_state()));
            }
        }
        let Some(collection) = &mut self.collecting else { return self.count_objects() };
        match (0..COLLECTION_STEPS).find_map(|_| collection.step(writer).transpose()) {
            None => return 0,
            Some(Ok(collected)) => {
                self.metrics.set_bucket_stored_bytes(collected.stored_bytes);
                // A journal that is not trimmed has the deleted bytes too.
                if self.failed_trims == 0 && self.owed_trims == 0 {
                    self.metrics.set_erased_until(collected.erased_until_wall_ms);
                    self.erasing_since_mono_ms = collected.erasing_since_mono_ms;
                }
            }
            // A long collection must get past single failures. One that lasts is reported as often as collections begin.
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

    /// Runs a few steps of the inventory if one is under way, and returns the pause before the next.
    fn count_objects(&mut self) -> u64 {
        let Some(inventory) = &mut self.inventory else { return POLL_MS };
        let replicated_state = self.leadership.writer.replicated_state();
        match (0..COLLECTION_STEPS)
            .map(|_| inventory.step(replicated_state))
            .find(|stepped| !matches!(stepped, Ok(false)))
        {
            None => return 0,
            Some(Ok(_)) => {}
            // The next checkpoint reports a bucket that is away.
            Some(Err(StoreError::Busy(_))) => return RETRY_MS,
            Some(Err(error)) => tracing::warn!(%error, "the search for missing objects has ended early"),
        }
        self.inventory = None;
        POLL_MS
    }

    fn is_due(&self, now: Now) -> bool {
        let writer = &self.leadership.writer;
        let (cut_mono_ms, appended, changes) = self.last_cut;
        let Schedule { interval_ms, journal_bytes, history_ms } = self.schedule;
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
