//! Keeps a follower *warm*: its cache holds what opening each log would read, so a take-over needs no download.
//!
//! The broker's own code opens the log, on a view that discards every change. So no second list of needed bytes exists.

use std::io::{self, ErrorKind, IoSlice};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::cache::{Local, as_usize};
use super::directory::Dir;
use super::mirror::Mirror;
use super::node::Node;
use super::spans::length;
use crate::engine::SortedMap;
use crate::engine::batch::Header;
use crate::engine::catalog::{Catalog, Topic};
use crate::engine::coordinator::rows::PartitionRow;
use crate::engine::log::scan::Tail;
use crate::engine::log::segments::partition_dir;
use crate::engine::log::{Incarnations, SegmentSettings};
use crate::engine::partition::Aborted;
use crate::known_bugs::{Bug, is_in};
use crate::store::StoreError;
use crate::store::disk::{Disk, File};
use crate::store::log::{Log, LogFacts, Replay};

/// They decide only what is written.
const SETTINGS: SegmentSettings = SegmentSettings {
    segment_bytes: u32::MAX,
    segment_index_bytes: u32::MAX,
    index_interval_bytes: 4_096,
    segment_ms: i64::MAX,
};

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
    let of_node = |node: &Arc<Node>| {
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
        let PartitionRow { point, log_start, .. } = *row;
        let facts = LogFacts { point, log_start, clean: false, proven_end: 0, tail: Tail::MayBeTorn, starts };
        let view = Arc::new(View::of(&self.mirror, dir, &files));
        // Damage is for the leader to report. It can also be an effect of the view, or of a row that is older than it.
        if let Err(error @ StoreError::Busy(_)) = Log::open(view, Path::new(dir), SETTINGS, facts, &mut Unread) {
            return Err(error);
        }
        self.warmed.insert(dir.clone(), coldness(&files));
        self.due.pop();
        Ok(self.due.len())
    }

    fn plan(&mut self) -> Result<(), StoreError> {
        let dirs: Vec<String> = self.mirror.state.lock().directory.dirs().keys().cloned().collect();
        let (mut before, mut cold) = (std::mem::take(&mut self.warmed), SortedMap::new());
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
        let (rows, starts) = self.mirror.with_replica(|replica| replica.logs(self.mirror.now().wall_ms))?;
        let catalog = Catalog::of(rows.topics);
        let log = |(_, row): (_, PartitionRow)| {
            let topic = catalog.topic_by_id(row.topic)?;
            let dir = partition_dir(topic.name.as_str(), row.index);
            cold.contains_key(&dir).then(|| (dir, Arc::clone(topic), row))
        };
        (self.due, self.starts) = (rows.parts.into_iter().filter_map(log).collect(), Some(starts));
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

/// One log's files with the lengths that they had at one moment.
struct View {
    mirror: Arc<Mirror>,
    dir: PathBuf,
    files: SortedMap<PathBuf, Arc<ViewedFile>>,
}

struct ViewedFile {
    mirror: Arc<Mirror>,
    /// `None` for a new file.
    node: Option<Arc<Node>>,
    size: AtomicU64,
}

/// Tells eviction which chunks to keep longest.
fn mark(node: &Node, range: &Range<u64>, is_needed: bool) {
    for span in node.content.lock().local.overlapping(range) {
        if let Local::Chunk(chunk) = &span.value {
            chunk.is_needed_to_open.store(is_needed, Ordering::Relaxed);
        }
    }
}

impl View {
    fn of(mirror: &Arc<Mirror>, dir: &str, files: &Dir) -> Self {
        let dir = PathBuf::from(dir);
        let file = |(name, node): (&String, &Arc<Node>)| {
            mark(node, &(0..u64::MAX), false);
            let (mirror, size) = (Arc::clone(mirror), node.size().into());
            (dir.join(name), Arc::new(ViewedFile { mirror, node: Some(Arc::clone(node)), size }))
        };
        Self { mirror: Arc::clone(mirror), files: files.iter().map(file).collect(), dir }
    }

    fn file(&self, path: &Path) -> io::Result<&Arc<ViewedFile>> {
        Ok(self.files.get(path).ok_or(ErrorKind::NotFound)?)
    }
}

impl Disk for View {
    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        Ok(Arc::<ViewedFile>::clone(self.file(path)?))
    }

    fn create(&self, _: &Path) -> io::Result<Arc<dyn File>> {
        Ok(Arc::new(ViewedFile { mirror: Arc::clone(&self.mirror), node: None, size: AtomicU64::new(0) }))
    }

    fn is_replicated(&self) -> bool {
        true
    }

    fn size(&self, path: &Path) -> io::Result<u64> {
        self.file(path)?.size()
    }

    fn modified_ms(&self, path: &Path) -> io::Result<i64> {
        Ok(self.file(path)?.node.as_ref().map_or(0, |node| node.content.lock().modified_ms))
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        Ok(path == self.dir || self.files.contains_key(path))
    }

    fn rename(&self, _: &Path, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn remove(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn create_dir(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn remove_dir(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn list(&self, _: &Path) -> io::Result<Vec<String>> {
        Ok(self.files.keys().filter_map(|path| Some(path.file_name()?.to_str()?.to_owned())).collect())
    }

    fn sync_dir(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn sync_all(&self) -> io::Result<()> {
        Ok(())
    }

    fn free_bytes(&self) -> io::Result<u64> {
        Ok(u64::MAX)
    }
}

impl File for ViewedFile {
    fn write_at(&self, _: &[IoSlice<'_>], _: u64) -> io::Result<()> {
        Ok(())
    }

    fn read_at(&self, buf: &mut [u8], pos: u64) -> io::Result<usize> {
        let Some(node) = &self.node else { return Ok(0) };
        let wanted = buf.len().min(as_usize(self.size()?.saturating_sub(pos)));
        let read = self.mirror.read(node, buf.split_at_mut(wanted).0, pos)?;
        mark(node, &(pos..pos + read as u64), true);
        Ok(read)
    }

    fn read_at_nowait(&self, _: &mut [u8], _: u64) -> io::Result<Option<usize>> {
        Ok(None)
    }

    fn size(&self) -> io::Result<u64> {
        Ok(self.size.load(Ordering::Relaxed))
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        self.size.fetch_min(length, Ordering::Relaxed);
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    fn drop_cache(&self) -> io::Result<()> {
        Ok(())
    }
}
