//! Updates the logs that consumers fetch from a follower, as the follower applies frames.
//!
//! A log is opened on a [`CachedLogView`] of its files, with the same recovery as after a crash. It then reads the batches that
//! are appended to its last segment. When the set of segments changes, the log is opened a second time, and the old
//! copy serves consumers until the new one is ready. Opening can wait for the bucket, so it is a separate job, an
//! [`LogOpening`], that any thread can run.

use std::path::Path;
use std::sync::Arc;

use oncelog_cluster::{CachedLogView, JournalFollower, ReplicatedState, VIEW_SETTINGS, ViewFreshness};
use oncelog_engine::catalog::{Catalog, Topic};
use oncelog_engine::coordinator::rows::PartitionRow;
use oncelog_engine::log::Incarnations;
use oncelog_engine::log::segments::partition_dir;
use oncelog_engine::{Now, PartitionId, SortedMap};
use oncelog_store::StoreError;
use oncelog_store::log::{DirOwner, Log, LogFacts, dir_owner, uncached_for_opening};
use oncelog_store::meta::CatalogChange;

use super::ClusterMembership;
use super::followed::Wanted;
use crate::owners::partition::load::StateRebuild;
use crate::owners::partition::published::{PartitionView, SharedPartition};

/// A log is closed if no consumer has fetched from it for this long.
const IDLE_MS: i64 = 60_000;
/// After opening a log or reading the catalog, the follower does not repeat that work for this many times as long as
/// the work took.
const PAUSE_FACTOR: i64 = 4;
const MAX_PAUSE_MS: i64 = 1_000;
/// A log is closed if it has lagged the journal for this long. Its consumers then fetch from the leader, instead of
/// waiting here without an error.
const STALE_MS: i64 = 3_000;
const BUSY_RETRY_MS: i64 = 50;
const FAILED_RETRY_MS: i64 = 5_000;

/// The job of opening one log.
pub struct LogOpening {
    part: PartitionId,
    shared: Arc<SharedPartition>,
    replicated_state: Arc<ReplicatedState>,
    view: Arc<CachedLogView>,
    topic: Arc<Topic>,
    row: PartitionRow,
    starts: Incarnations,
    /// Whether the `ReplicatedState` had a `RestoreLossNote` of a restore when `view` was made. Only then can the log still
    /// lack the gap in its offsets that a restore leaves.
    had_loss_notes: bool,
}

pub struct OpenedLog {
    part: PartitionId,
    shared: Arc<SharedPartition>,
    log: Result<Box<OpenLog>, StoreError>,
    took_ms: i64,
}

struct OpenLog {
    view: Arc<CachedLogView>,
    log: Log,
    producers: StateRebuild,
    /// How many bytes were scanned to open the log.
    scanned_bytes: u64,
    /// Whether `view` may have batches that `log` has not read yet.
    is_behind: bool,
    /// While the log lags: the length that its last segment must reach, and since when it has lagged. The length is
    /// `u64::MAX` if the `CachedLogView` is outdated, because only opening the log again can catch up then.
    owed: Option<(u64, i64)>,
}

/// A partition that consumers fetch from this follower, and its log once that is open.
struct Followed {
    shared: Arc<SharedPartition>,
    open: Option<Box<OpenLog>>,
    /// The earliest time at which the log may be opened again, or `None` while an `LogOpening` runs.
    rests_until_mono_ms: Option<i64>,
}

/// Opens and updates the logs in `FollowedLogs`. Use it on the thread that polls the journal, and drop it before the
/// broker leads.
pub struct LogFollower {
    membership: Arc<ClusterMembership>,
    logs: SortedMap<PartitionId, Followed>,
    /// The partitions' rows from `meta.db`. `starts` has the leader epochs that their logs may contain, and `unread`
    /// says what has changed in the catalog since both were read.
    rows: SortedMap<PartitionId, PartitionRow>,
    starts: Option<Incarnations>,
    unread: CatalogChange,
    rests_until_mono_ms: i64,
    sweep_mono_ms: i64,
}

impl LogOpening {
    /// Whether opening the log needs downloads from the bucket.
    pub fn is_cold(&self) -> bool {
        let dir = partition_dir(self.topic.name.as_str(), self.row.index);
        uncached_for_opening(&*self.view, Path::new(&dir), self.row.point) > 0
    }

    /// Opens the log. This function blocks.
    pub fn run(self) -> OpenedLog {
        let began = self.replicated_state.now();
        let log = self.open(began);
        OpenedLog {
            part: self.part,
            shared: self.shared,
            log,
            took_ms: self.replicated_state.now().mono_ms - began.mono_ms,
        }
    }

    fn open(&self, now: Now) -> Result<Box<OpenLog>, StoreError> {
        let dir = partition_dir(self.topic.name.as_str(), self.row.index);
        // The directory may be missing, or may still belong to a deleted topic of the same name. The leader replaces it
        // only at the partition's first use.
        if dir_owner(&*self.view, Path::new(&dir))? != DirOwner::Topic(self.topic.id) {
            return Err(StoreError::Busy(format!("{dir} is not created yet")));
        }
        let view = Arc::clone(&self.view);
        let mut producers = StateRebuild::of(self.row.log_start, now);
        let facts = LogFacts::after_crash(&self.row, &self.starts);
        let (log, opened) =
            Log::open(Arc::<CachedLogView>::clone(&view), Path::new(&dir), VIEW_SETTINGS, facts, &mut producers)?;
        // The log must already have the gap in its offsets that a restore leaves. The leader ends a restore even if it
        // could not load this log to write the gap.
        if self.had_loss_notes && log.end_of_records()? < log.next_offset() {
            return Err(StoreError::Busy(format!("the gap of {dir} is not finished")));
        }
        Ok(Box::new(OpenLog {
            view,
            log,
            producers,
            scanned_bytes: opened.scanned_bytes,
            is_behind: false,
            owed: None,
        }))
    }
}

impl OpenLog {
    fn follow(&mut self) -> Result<(), StoreError> {
        self.is_behind |= self.view.grow();
        if self.is_behind {
            self.log.follow(&mut self.producers)?;
            self.is_behind = false;
        }
        Ok(())
    }

    fn is_stale(&mut self, now: Now) -> bool {
        let (viewed, written) = self.view.lengths();
        let reached = if self.is_behind { 0 } else { viewed };
        let due = if self.view.freshness() == ViewFreshness::Outdated { u64::MAX } else { written };
        let owed = self.owed.filter(|(length, _)| reached < *length);
        self.owed = owed.or((reached < due).then_some((due, now.mono_ms)));
        self.owed.is_some_and(|(_, since_mono_ms)| now.mono_ms - since_mono_ms > STALE_MS)
    }

    /// Returns the offsets that consumers see. The log's end is the high watermark, because a `CachedLogView` has only confirmed
    /// batches.
    fn published(&self, row: &PartitionRow) -> PartitionView {
        // The row's log start offset can be beyond the end of an outdated `CachedLogView`.
        let start = row.log_start.min(self.log.next_offset());
        let end = self.log.next_offset();
        let last_stable = self.producers.engine.first_unstable().map_or(end, |first| first.max(start).min(end));
        PartitionView::open(start, end, last_stable, None).visible_in(&self.log.reader())
    }

    fn is_due(&self) -> bool {
        let followed_bytes = self.log.unverified_bytes().saturating_sub(self.scanned_bytes);
        self.view.freshness() == ViewFreshness::Outdated || followed_bytes > self.view.max_followed_bytes()
    }
}

impl Followed {
    /// Reads and publishes the log's new batches. Returns false if the log must be closed.
    fn follow(&mut self, row: Option<&PartitionRow>, now: Now) -> bool {
        let Some((open, row)) = self.open.as_mut().zip(row) else { return self.open.is_none() };
        if open.view.freshness() == ViewFreshness::Void {
            return false;
        }
        match open.follow() {
            Ok(()) | Err(StoreError::Busy(_)) if open.is_stale(now) => {
                tracing::warn!(
                    "this follower cannot get the newest records of a log, so its consumers read from the leader"
                );
                return false;
            }
            Ok(()) | Err(StoreError::Busy(_)) => self.shared.publish(open.published(row)),
            Err(error) => {
                tracing::warn!(%error, "this follower cannot follow a log, and opens it again");
                return false;
            }
        }
        true
    }

    fn is_due(&self, now: Now) -> bool {
        self.rests_until_mono_ms.is_some_and(|until| until <= now.mono_ms)
            && self.open.as_deref().is_none_or(OpenLog::is_due)
    }
}

impl LogFollower {
    pub fn new(membership: Arc<ClusterMembership>) -> Self {
        let logs = SortedMap::new();
        let rows = SortedMap::new();
        let unread = CatalogChange::Topics;
        Self { membership, logs, rows, starts: None, unread, rests_until_mono_ms: i64::MIN, sweep_mono_ms: i64::MIN }
    }

    pub(crate) fn has_logs(&self) -> bool {
        !self.logs.is_empty()
    }

    /// Shows consumers the records that the follower has applied, and returns the jobs of opening logs that are due.
    /// The call's duration grows with the number of followed logs.
    pub fn step(&mut self, follower: &mut JournalFollower, now: Now) -> Result<Vec<LogOpening>, StoreError> {
        self.unread = self.unread.max(follower.take_catalog_change());
        self.take_wanted(now);
        let matters = if self.has_logs() { CatalogChange::Partitions } else { CatalogChange::Topics };
        if self.unread >= matters && now.mono_ms >= self.rests_until_mono_ms {
            self.read_catalog(follower.replicated_state())?;
        }
        let rows = &self.rows;
        let logs = &self.membership.logs;
        // Serve no log until the leader has written the offset gaps of a restore. With a partly written gap, a consumer
        // could read on from an offset that must be refused.
        let awaits_gaps = self.has_logs() && follower.replicated_state().is_marked_restored();
        self.logs.retain(|part, log| {
            let is_readable = !awaits_gaps && log.follow(rows.get(part), now);
            if !is_readable {
                logs.state.lock().void(*part);
            }
            is_readable
        });
        // Open no log while the catalog has unread changes, because a log's `CachedLogView` and its `PartitionRow` must show the
        // same state.
        let Some(starts) = self.starts.as_ref().filter(|_| self.unread == CatalogChange::None) else {
            return Ok(Vec::new());
        };
        let catalog = logs.catalog();
        let replicated_state = follower.replicated_state();
        let opening = |(part, log): (&PartitionId, &mut Followed)| {
            let topic = Arc::clone(catalog.part(*part)?.0);
            let row = *rows.get(part)?;
            let view =
                Arc::new(CachedLogView::for_reading(replicated_state, &partition_dir(topic.name.as_str(), row.index)));
            let shared = Arc::clone(&log.shared);
            let starts = starts.at(topic.leader_epoch(starts.current()));
            log.rests_until_mono_ms = None;
            let had_loss_notes = replicated_state.has_loss_notes();
            Some(LogOpening {
                part: *part,
                shared,
                replicated_state: Arc::clone(replicated_state),
                view,
                topic,
                row,
                starts,
                had_loss_notes,
            })
        };
        Ok(self.logs.iter_mut().filter(|(_, log)| log.is_due(now)).filter_map(opening).collect())
    }

    /// Adds the partitions that consumers have begun to fetch, and closes idle logs.
    fn take_wanted(&mut self, now: Now) {
        let mut state = self.membership.logs.state.lock();
        if now.mono_ms >= self.sweep_mono_ms {
            self.sweep_mono_ms = now.mono_ms + IDLE_MS;
            // A third reference to the `SharedPartition` belongs to a Fetch that is still waiting, so the log is in
            // use.
            state.wanted.retain(|_, it| std::mem::take(&mut it.is_used) || Arc::strong_count(&it.shared) > 2);
            self.logs.retain(|part, _| state.wanted.contains_key(part));
        }
        if state.wanted.len() > self.logs.len() {
            for (part, Wanted { shared, .. }) in &state.wanted {
                let unopened =
                    || Followed { shared: Arc::clone(shared), open: None, rests_until_mono_ms: Some(now.mono_ms) };
                self.logs.entry(*part).or_insert_with(unopened);
            }
        }
    }

    fn read_catalog(&mut self, replicated_state: &ReplicatedState) -> Result<(), StoreError> {
        let began = replicated_state.now();
        let (rows, starts) = replicated_state.logs()?;
        let incarnation = replicated_state.incarnation()?;
        let catalog = Arc::new(Catalog::of(rows.topics));
        self.rows = rows.parts.into_iter().collect();
        self.starts = Some(starts);
        self.unread = CatalogChange::None;
        let mut state = self.membership.logs.state.lock();
        state.catalog = catalog;
        state.incarnation = incarnation;
        let is_ended =
            |(part, it): &(&PartitionId, &Wanted)| state.leader_epoch(**part) != Some(it.shared.leader_epoch);
        for part in state.wanted.iter().filter(is_ended).map(|(part, _)| *part).collect::<Vec<_>>() {
            state.void(part);
            self.logs.remove(&part);
        }
        let ended_ms = replicated_state.now().mono_ms;
        self.rests_until_mono_ms = ended_ms + PAUSE_FACTOR * (ended_ms - began.mono_ms);
        Ok(())
    }

    /// Takes the result of an `LogOpening`, and replaces the partition's earlier log with the newly opened one.
    pub fn finish(&mut self, OpenedLog { part, shared, log, took_ms }: OpenedLog, now: Now) {
        let Some(followed) = self.logs.get_mut(&part).filter(|it| Arc::ptr_eq(&it.shared, &shared)) else { return };
        let caught_up = log.and_then(|mut open| open.follow().map(|()| open));
        let pause_ms = match &caught_up {
            Ok(_) => 0,
            Err(StoreError::Busy(_)) => BUSY_RETRY_MS,
            Err(error) => {
                tracing::warn!(%error, "this follower cannot open a log, so its consumers read from the leader");
                FAILED_RETRY_MS
            }
        };
        followed.rests_until_mono_ms = Some(now.mono_ms + pause_ms.max(MAX_PAUSE_MS.min(PAUSE_FACTOR * took_ms)));
        let Some((open, row)) = caught_up.ok().zip(self.rows.get(&part)) else { return };
        // Discard the new log if it is truncated or shorter than the old one, because the high watermark must never go
        // back.
        if open.view.freshness() == ViewFreshness::Void || open.log.next_offset() < shared.published().high_watermark {
            return;
        }
        // The new log gets a new `SharedPartition`. A Fetch takes the log's files first and the published offsets
        // afterwards, and must not combine old files with new offsets.
        if let Some(earlier) = &followed.open {
            open.log.reader().keep_hidden_of(&earlier.log.reader());
            followed.shared = Arc::new(SharedPartition::unloaded(shared.leader_epoch));
        }
        followed.shared.set_reader(open.log.reader());
        followed.shared.publish(open.published(row));
        if followed.open.replace(open).is_some() {
            let mut state = self.membership.logs.state.lock();
            if let Some(it) = state.wanted.get_mut(&part) {
                it.shared = Arc::clone(&followed.shared);
            }
            shared.retire();
        }
    }
}

impl Drop for LogFollower {
    fn drop(&mut self) {
        let mut state = self.membership.logs.state.lock();
        state.catalog = Arc::default();
        for part in state.wanted.keys().copied().collect::<Vec<_>>() {
            state.void(part);
        }
    }
}
