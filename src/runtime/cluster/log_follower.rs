//! Keeps the logs that consumers read on a follower up to date with the frames that it has applied.
//!
//! A log is opened on a [`View`] as after a crash, and then takes in what its last segment gains. When its segments change,
//! it is opened again beside the old one, which serves until then. Opening can wait for the bucket, so it is a job of its
//! own, which any thread can run.

use std::path::Path;
use std::sync::Arc;

use oncelog_cluster::{Follower, Freshness, ReplicatedState, VIEW_SETTINGS, View};
use oncelog_engine::catalog::{Catalog, Topic};
use oncelog_engine::coordinator::rows::PartitionRow;
use oncelog_engine::log::Incarnations;
use oncelog_engine::log::segments::partition_dir;
use oncelog_engine::{Now, PartitionId, SortedMap};
use oncelog_store::StoreError;
use oncelog_store::log::{DirOwner, Log, LogFacts, dir_owner, uncached_for_opening};
use oncelog_store::meta::CatalogChange;

use super::Membership;
use super::followed::Wanted;
use crate::owners::partition::load::Rebuild;
use crate::owners::partition::published::{Published, SharedPartition};

/// A log that nobody has asked for during a whole period is closed.
const IDLE_MS: i64 = 60_000;
/// Opening a log and reading the catalog are followed by a pause of this many times their duration.
const PAUSE_FACTOR: i64 = 4;
const MAX_PAUSE_MS: i64 = 1_000;
/// A log that is this far behind its files is closed. Its consumers would otherwise wait without an error, and now go to
/// the leader.
const STALE_MS: i64 = 3_000;
const BUSY_RETRY_MS: i64 = 50;
const FAILED_RETRY_MS: i64 = 5_000;

/// The job of opening one log.
pub struct Opening {
    part: PartitionId,
    shared: Arc<SharedPartition>,
    replicated_state: Arc<ReplicatedState>,
    view: Arc<View>,
    topic: Arc<Topic>,
    row: PartitionRow,
    starts: Incarnations,
    /// Whether the replicated state had notes of a loss when the view was made. Only then can it have an unfinished gap.
    had_loss_notes: bool,
}

pub struct Opened {
    part: PartitionId,
    shared: Arc<SharedPartition>,
    log: Result<Box<OpenLog>, StoreError>,
    took_ms: i64,
}

struct OpenLog {
    view: Arc<View>,
    log: Log,
    producers: Rebuild,
    /// What opening it has scanned.
    scanned_bytes: u64,
    /// Whether the view may have batches that the log lacks.
    is_behind: bool,
    /// The length that the log has yet to reach, and since when. An outdated log reaches none.
    owed: Option<(u64, i64)>,
}

/// A log that consumers want.
struct Followed {
    shared: Arc<SharedPartition>,
    open: Option<Box<OpenLog>>,
    /// When it may be opened again, or `None` while it is being opened.
    rests_until_mono_ms: Option<i64>,
}

/// It must run on the thread that polls the follower, and be dropped before the broker leads.
pub struct LogFollower {
    membership: Arc<Membership>,
    logs: SortedMap<PartitionId, Followed>,
    /// The rows of the partitions, the incarnations that their logs may hold, and what has changed since both were read.
    rows: SortedMap<PartitionId, PartitionRow>,
    starts: Option<Incarnations>,
    unread: CatalogChange,
    rests_until_mono_ms: i64,
    sweep_mono_ms: i64,
}

impl Opening {
    /// Whether it has to download.
    pub fn is_cold(&self) -> bool {
        let dir = partition_dir(self.topic.name.as_str(), self.row.index);
        uncached_for_opening(&*self.view, Path::new(&dir), self.row.point) > 0
    }

    /// This blocks.
    pub fn run(self) -> Opened {
        let began = self.replicated_state.now();
        let log = self.open(began);
        Opened {
            part: self.part,
            shared: self.shared,
            log,
            took_ms: self.replicated_state.now().mono_ms - began.mono_ms,
        }
    }

    fn open(&self, now: Now) -> Result<Box<OpenLog>, StoreError> {
        let dir = partition_dir(self.topic.name.as_str(), self.row.index);
        // The leader creates a log at its first use, and only then removes that of a deleted topic with the same name.
        if dir_owner(&*self.view, Path::new(&dir))? != DirOwner::Topic(self.topic.id) {
            return Err(StoreError::Busy(format!("{dir} is not created yet")));
        }
        let view = Arc::clone(&self.view);
        let mut producers = Rebuild::of(self.row.log_start, now);
        let facts = LogFacts::after_crash(&self.row, &self.starts);
        let (log, opened) =
            Log::open(Arc::<View>::clone(&view), Path::new(&dir), VIEW_SETTINGS, facts, &mut producers)?;
        // A leader that cannot load a log removes the mark of a restore all the same.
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
        let due = if self.view.freshness() == Freshness::Outdated { u64::MAX } else { written };
        let owed = self.owed.filter(|(length, _)| reached < *length);
        self.owed = owed.or((reached < due).then_some((due, now.mono_ms)));
        self.owed.is_some_and(|(_, since_mono_ms)| now.mono_ms - since_mono_ms > STALE_MS)
    }

    /// Every batch of a view is confirmed, so its end is the high watermark.
    fn published(&self, row: &PartitionRow) -> Published {
        // The row can be newer than an outdated view.
        let start = row.log_start.min(self.log.next_offset());
        let end = self.log.next_offset();
        let last_stable = self.producers.engine.first_unstable().map_or(end, |first| first.max(start).min(end));
        Published::open(start, end, last_stable, None).visible_in(&self.log.reader())
    }

    fn is_due(&self) -> bool {
        let followed_bytes = self.log.unverified_bytes().saturating_sub(self.scanned_bytes);
        self.view.freshness() == Freshness::Outdated || followed_bytes > self.view.max_followed_bytes()
    }
}

impl Followed {
    /// Returns false if the log must not be read any more.
    fn follow(&mut self, row: Option<&PartitionRow>, now: Now) -> bool {
        let Some((open, row)) = self.open.as_mut().zip(row) else { return self.open.is_none() };
        if open.view.freshness() == Freshness::Void {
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
    pub fn new(membership: Arc<Membership>) -> Self {
        let logs = SortedMap::new();
        let rows = SortedMap::new();
        let unread = CatalogChange::Topics;
        Self { membership, logs, rows, starts: None, unread, rests_until_mono_ms: i64::MIN, sweep_mono_ms: i64::MIN }
    }

    pub(crate) fn has_logs(&self) -> bool {
        !self.logs.is_empty()
    }

    /// Publishes what the follower has applied, and returns the logs to open. It takes time for each followed log.
    pub fn step(&mut self, follower: &mut Follower, now: Now) -> Result<Vec<Opening>, StoreError> {
        self.unread = self.unread.max(follower.take_catalog_change());
        self.take_wanted(now);
        let matters = if self.has_logs() { CatalogChange::Partitions } else { CatalogChange::Topics };
        if self.unread >= matters && now.mono_ms >= self.rests_until_mono_ms {
            self.read_catalog(follower.replicated_state())?;
        }
        let rows = &self.rows;
        let logs = &self.membership.logs;
        // A gap that is half made would carry a reader across whom it must refuse.
        let awaits_gaps = self.has_logs() && follower.replicated_state().is_marked_restored();
        self.logs.retain(|part, log| {
            let is_readable = !awaits_gaps && log.follow(rows.get(part), now);
            if !is_readable {
                logs.state.lock().void(*part);
            }
            is_readable
        });
        // A view must be as new as its row.
        let Some(starts) = self.starts.as_ref().filter(|_| self.unread == CatalogChange::None) else {
            return Ok(Vec::new());
        };
        let catalog = logs.catalog();
        let replicated_state = follower.replicated_state();
        let opening = |(part, log): (&PartitionId, &mut Followed)| {
            let topic = Arc::clone(catalog.part(*part)?.0);
            let row = *rows.get(part)?;
            let view = Arc::new(View::for_reading(replicated_state, &partition_dir(topic.name.as_str(), row.index)));
            let shared = Arc::clone(&log.shared);
            let starts = starts.at(topic.leader_epoch(starts.current()));
            log.rests_until_mono_ms = None;
            let had_loss_notes = replicated_state.has_loss_notes();
            Some(Opening {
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

    /// Adds the logs that consumers have asked for, and closes idle ones.
    fn take_wanted(&mut self, now: Now) {
        let mut state = self.membership.logs.state.lock();
        if now.mono_ms >= self.sweep_mono_ms {
            self.sweep_mono_ms = now.mono_ms + IDLE_MS;
            // A request that still waits holds the partition.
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

    /// Puts an opened log in the place of the one before it.
    pub fn finish(&mut self, Opened { part, shared, log, took_ms }: Opened, now: Now) {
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
        // A consumer must never see the end move back.
        if open.view.freshness() == Freshness::Void || open.log.next_offset() < shared.published().high_watermark {
            return;
        }
        // A reader takes the files before the view, so other files need another `SharedPartition`.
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
