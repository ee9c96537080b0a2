//! Keeps a follower *warm*: its cache holds what opening each log would read, so a take-over needs no download.
//!
//! The broker's own code opens the log, on a view that discards every change. So no second list of needed bytes exists.

use std::path::Path;
use std::sync::Arc;

use oncelog_engine::batch::BatchHeader;
use oncelog_engine::catalog::{Catalog, Topic};
use oncelog_engine::coordinator::rows::PartitionRow;
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::log::Incarnations;
use oncelog_engine::log::segments::partition_dir;
use oncelog_engine::partition::AbortedTxn;
use oncelog_engine::{SortedMap, SortedSet};
use oncelog_store::log::{Log, LogFacts, LogVisitor, prefetch_for_opening, uncached_for_opening};
use oncelog_store::{StoreError, parallel};

use crate::cache::view::{CachedLogView, Purpose, VIEW_SETTINGS};
use crate::state::directory::Dir;
use crate::state::replicated_state::ReplicatedState;
use crate::state::spans::length;

/// One step opens at most this many logs, and downloads about this share of the cache.
const LOGS_AT_ONCE: usize = 512;
const CACHE_DIVISOR: u64 = 8;

/// Goes through the logs in *passes*, and opens those whose uncached bytes have changed since it last did.
pub struct CacheWarmer {
    replicated_state: Arc<ReplicatedState>,
    /// The state of each log after it was opened. It has an entry for no more than every log.
    warmed: SortedMap<String, Fingerprint>,
    /// The logs that this pass has yet to open, with the incarnations of a take-over.
    due: Vec<DueLog>,
    starts: Option<Incarnations>,
}

struct DueLog {
    dir: String,
    topic: Arc<Topic>,
    row: PartitionRow,
    /// Its state when it was last put into a view. What it has gained since is left to the next pass.
    viewed: Fingerprint,
}

/// Numbers that change with the files of a log.
#[derive(Clone, Copy, Default)]
struct Fingerprint {
    of_sizes: u64,
    /// Of the bytes that the cache lacks. It is 0 if there are none.
    of_uncached: u64,
}

impl Fingerprint {
    fn of(files: &Dir) -> Self {
        let mut sums = Self::default();
        for replicated in files.values() {
            let content = replicated.content.lock();
            let cached: u64 = content.local.all().iter().map(|span| length(&span.range)).sum();
            let weight = replicated.number.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
            sums.of_sizes = sums.of_sizes.wrapping_add(content.size.wrapping_mul(weight));
            sums.of_uncached = sums.of_uncached.wrapping_add((content.size - cached).wrapping_mul(weight));
        }
        sums
    }
}

impl CacheWarmer {
    pub fn new(replicated_state: Arc<ReplicatedState>) -> Self {
        Self { replicated_state, warmed: SortedMap::new(), due: Vec::new(), starts: None }
    }

    /// Opens the next logs side by side, and returns how many are left in this pass. After the last, the next call begins
    /// another.
    ///
    /// # Errors
    /// `Busy` while the bucket is away or slow. The next call goes on.
    pub fn step(&mut self) -> Result<usize, StoreError> {
        if self.due.is_empty() {
            self.plan()?;
        }
        let logs = self.take_next();
        let Some(starts) = self.starts.as_ref().filter(|_| !logs.is_empty()) else { return Ok(0) };
        let setup = &self.replicated_state.setup;
        let threads = if setup.has_download_threads { setup.limits.transfers.download_threads } else { 1 };
        // Neighbors often share an object, and then a request if they are asked for together.
        let ask = |(log, view): &(DueLog, Arc<CachedLogView>)| {
            prefetch_for_opening(&**view, Path::new(&log.dir), log.row.point)
        };
        parallel::map(threads, logs.iter().collect(), ask);
        let mut outcome = Ok(());
        for (opened, log) in parallel::map(threads, logs, |(log, view)| (open(&log, &view, starts), log)) {
            match opened {
                Ok(()) => {
                    let now = self.fingerprint(&log.dir);
                    self.warmed.insert(log.dir, if now.of_sizes == log.viewed.of_sizes { now } else { log.viewed });
                }
                Err(error) => {
                    self.due.push(log);
                    outcome = Err(error);
                }
            }
        }
        if self.due.is_empty() {
            self.accept_evictions();
        }
        outcome.map(|()| self.due.len())
    }

    fn take_next(&mut self) -> Vec<(DueLog, Arc<CachedLogView>)> {
        let mut logs = Vec::new();
        let mut bytes = 0;
        while logs.len() < LOGS_AT_ONCE
            && bytes <= self.replicated_state.limits().cache_bytes / CACHE_DIVISOR
            && let Some(mut log) = self.due.pop()
        {
            let files = self.replicated_state.state.lock().directory.dirs().get(&log.dir).cloned().unwrap_or_default();
            log.viewed = Fingerprint { of_uncached: 0, ..Fingerprint::of(&files) };
            let view = Arc::new(CachedLogView::of(&self.replicated_state, &log.dir, &files, Purpose::Warming));
            bytes += uncached_for_opening(&*view, Path::new(&log.dir), log.row.point);
            logs.push((log, view));
        }
        logs
    }

    fn fingerprint(&self, dir: &str) -> Fingerprint {
        self.replicated_state.state.lock().directory.dirs().get(dir).map(Fingerprint::of).unwrap_or_default()
    }

    /// What this pass has evicted of a log that it had opened, the next one would evict again.
    fn accept_evictions(&mut self) {
        for (dir, then) in std::mem::take(&mut self.warmed) {
            let now = self.fingerprint(&dir);
            self.warmed.insert(dir, if now.of_sizes == then.of_sizes { now } else { then });
        }
    }

    fn plan(&mut self) -> Result<(), StoreError> {
        let dirs: Vec<String> = self.replicated_state.state.lock().directory.dirs().keys().cloned().collect();
        let mut before = std::mem::take(&mut self.warmed);
        let mut cold = SortedSet::new();
        for dir in dirs {
            let now = self.fingerprint(&dir);
            match before.remove(&dir) {
                _ if now.of_uncached == 0 => {}
                Some(then) if then.of_uncached == now.of_uncached || is_in(Bug::WarmedOnlyOnce) => {
                    self.warmed.insert(dir, then);
                }
                Some(_) | None => drop(cold.insert(dir)),
            }
        }
        if cold.is_empty() {
            return Ok(());
        }
        let (rows, starts) = self.replicated_state.logs()?;
        let catalog = Catalog::of(rows.topics);
        let log = |(_, row): (_, PartitionRow)| {
            let topic = catalog.topic_by_id(row.topic)?;
            let dir = partition_dir(topic.name.as_str(), row.index);
            cold.contains(&dir).then(|| DueLog { dir, topic: Arc::clone(topic), row, viewed: Fingerprint::default() })
        };
        self.due = rows.parts.into_iter().filter_map(log).collect();
        self.starts = Some(starts);
        Ok(())
    }
}

fn open(log: &DueLog, view: &Arc<CachedLogView>, starts: &Incarnations) -> Result<(), StoreError> {
    let starts = &starts.at(log.topic.leader_epoch(starts.current()));
    let facts = LogFacts::after_crash(&log.row, starts);
    // Damage is for the leader to report. It can also be an effect of the view, or of a row that is older than it.
    match Log::open(Arc::<CachedLogView>::clone(view), Path::new(&log.dir), VIEW_SETTINGS, facts, &mut Unread) {
        Err(error @ StoreError::Busy(_)) => Err(error),
        Ok(_) | Err(_) => view.keep_only_needed().map_err(|error| StoreError::from_write("the cache", &error)),
    }
}

/// Lets the log be read as for its producers, and keeps nothing.
struct Unread;

impl LogVisitor for Unread {
    fn snapshot(&mut self, _bytes: &[u8]) -> bool {
        true
    }

    fn batch(&mut self, _header: &BatchHeader, _control: Option<&[u8]>) -> Option<AbortedTxn> {
        None
    }
}
