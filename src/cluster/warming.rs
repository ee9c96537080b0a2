//! Keeps a follower *warm*: its cache holds what opening each log would read, so a take-over needs no download.
//!
//! The broker's own code opens the log, on a view that discards every change. So no second list of needed bytes exists.

use std::path::Path;
use std::sync::Arc;

use oncelog_engine::SortedMap;
use oncelog_engine::batch::Header;
use oncelog_engine::catalog::{Catalog, Topic};
use oncelog_engine::coordinator::rows::PartitionRow;
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::log::Incarnations;
use oncelog_engine::log::segments::partition_dir;
use oncelog_engine::partition::Aborted;
use oncelog_store::StoreError;
use oncelog_store::log::{Log, LogFacts, Replay};

use super::directory::Dir;
use super::mirror::Mirror;
use super::node::ReplicatedFile;
use super::spans::length;
use super::view::{Purpose, VIEW_SETTINGS, View};

/// Goes through the logs in *passes*, and opens those whose uncached bytes have changed since it last did.
pub struct Warmer {
    mirror: Arc<Mirror>,
    /// The [`coldness`] of each log after it was opened. It has an entry for no more than every log.
    warmed: SortedMap<String, u64>,
    /// The logs that this pass has yet to open, with the incarnations of a take-over.
    due: Vec<(String, Arc<Topic>, PartitionRow)>,
    starts: Option<Incarnations>,
}

/// A number that changes when other bytes of the files are missing from the cache, and is 0 if none are.
fn coldness(files: &Dir) -> u64 {
    let of_node = |node: &Arc<ReplicatedFile>| {
        let content = node.content.lock();
        let missing = content.size - content.local.all().iter().map(|span| length(&span.range)).sum::<u64>();
        missing.wrapping_mul(node.number.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1)
    };
    files.values().map(of_node).fold(0, u64::wrapping_add)
}

impl Warmer {
    pub fn new(mirror: Arc<Mirror>) -> Self {
        Self { mirror, warmed: SortedMap::new(), due: Vec::new(), starts: None }
    }

    /// Opens one log, and returns how many are left in this pass. After the last, the next call begins another.
    ///
    /// # Errors
    /// `Busy` while the bucket is away or slow. The next call goes on.
    pub fn step(&mut self) -> Result<usize, StoreError> {
        if self.due.is_empty() {
            self.plan()?;
        }
        let (Some((dir, topic, row)), Some(starts)) = (self.due.last(), &self.starts) else { return Ok(0) };
        let files = self.mirror.state.lock().directory.dirs().get(dir).cloned().unwrap_or_default();
        let starts = &starts.at(topic.leader_epoch(starts.current()));
        let facts = LogFacts::after_crash(row, starts);
        let view = Arc::new(View::of(&self.mirror, dir, &files, Purpose::Warming));
        // Damage is for the leader to report. It can also be an effect of the view, or of a row that is older than it.
        if let Err(error @ StoreError::Busy(_)) = Log::open(view, Path::new(dir), VIEW_SETTINGS, facts, &mut Unread) {
            return Err(error);
        }
        self.warmed.insert(dir.clone(), coldness(&files));
        self.due.pop();
        Ok(self.due.len())
    }

    fn plan(&mut self) -> Result<(), StoreError> {
        let dirs: Vec<String> = self.mirror.state.lock().directory.dirs().keys().cloned().collect();
        let mut before = std::mem::take(&mut self.warmed);
        let mut cold = SortedMap::new();
        for dir in dirs {
            let now = self.mirror.state.lock().directory.dirs().get(&dir).map_or(0, coldness);
            match before.remove(&dir) {
                _ if now == 0 => None,
                Some(then) if then == now || is_in(Bug::WarmedOnlyOnce) => self.warmed.insert(dir, then),
                Some(_) | None => cold.insert(dir, now),
            };
        }
        if cold.is_empty() {
            return Ok(());
        }
        let (rows, starts) = self.mirror.logs()?;
        let catalog = Catalog::of(rows.topics);
        let log = |(_, row): (_, PartitionRow)| {
            let topic = catalog.topic_by_id(row.topic)?;
            let dir = partition_dir(topic.name.as_str(), row.index);
            cold.contains_key(&dir).then(|| (dir, Arc::clone(topic), row))
        };
        self.due = rows.parts.into_iter().filter_map(log).collect();
        self.starts = Some(starts);
        Ok(())
    }
}

/// Lets the log be read as for its producers, and keeps nothing.
struct Unread;

impl Replay for Unread {
    fn snapshot(&mut self, _bytes: &[u8]) -> bool {
        true
    }

    fn batch(&mut self, _header: &Header, _control: Option<&[u8]>) -> Option<Aborted> {
        None
    }
}
