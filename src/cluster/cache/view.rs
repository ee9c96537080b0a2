//! A follower's [`Disk`] for one log: its files with the lengths that they had at one moment. Every such moment is a state
//! that a crash could leave, so the broker's own code opens the log on it.
//!
//! A view holds its files, so it can be read after the leader has renamed or removed them.

use std::io::{self, ErrorKind, IoSlice};
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use oncelog_engine::SortedMap;
use oncelog_engine::log::SegmentSettings;
use oncelog_store::StoreSizes;
use oncelog_store::disk::{Disk, File};

use crate::cache::chunks::{Local, as_usize};
use crate::cache::downloads::Priority;
use crate::services::backend::Unavailable;
use crate::state::directory::Dir;
use crate::state::file::ReplicatedFile;
use crate::state::replicated_state::ReplicatedState;
use crate::state::spans::{ByteSpan, ByteSpans, length};

/// Only the interval matters, because nothing is appended.
pub const VIEW_SETTINGS: SegmentSettings = SegmentSettings {
    segment_bytes: u32::MAX,
    segment_index_bytes: u32::MAX,
    index_interval_bytes: 4_096,
    segment_ms: i64::MAX,
};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Writes are discarded, and what is read stays in the cache longest.
    Warming,
    /// Writes fail, because a log that relied on one would give wrong records.
    Reading,
}

/// How a view compares with its log now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ViewFreshness {
    Current,
    /// The log has other segments. What the view has is still right.
    Outdated,
    /// Bytes that it has were truncated.
    Void,
}

pub struct CachedLogView {
    replicated_state: Arc<ReplicatedState>,
    purpose: Purpose,
    dir: String,
    files: Mutex<SortedMap<PathBuf, Arc<ViewedFile>>>,
    /// The segments as it found them, oldest first.
    segments: Vec<Arc<ViewedFile>>,
    compared: Mutex<Comparison>,
}

struct Comparison {
    freshness: ViewFreshness,
    /// The replicated state's count at that time.
    reshapes: u64,
}

struct ViewedFile {
    replicated_state: Arc<ReplicatedState>,
    purpose: Purpose,
    /// `None` for a new file.
    replicated: Option<Arc<ReplicatedFile>>,
    truncations: u64,
    size: AtomicU64,
    /// The ranges that warming has needed.
    needed: Mutex<ByteSpans<()>>,
}

pub(crate) fn is_segment(path: &str) -> bool {
    path.ends_with(".log")
}

pub(crate) fn segments(files: &Dir) -> impl Iterator<Item = (&String, &Arc<ReplicatedFile>)> {
    files.iter().filter(|(name, _)| is_segment(name))
}

/// Tells eviction which chunks to keep longest.
fn mark(replicated: &ReplicatedFile, range: &Range<u64>, is_needed: bool) {
    for span in replicated.content.lock().local.overlapping(range) {
        if let Local::Chunk(chunk) = &span.value {
            chunk.is_needed_to_open.store(is_needed, Ordering::Relaxed);
        }
    }
}

impl CachedLogView {
    /// See [`StoreSizes::followed_bytes`](crate::ClusterSizes::followed_bytes).
    pub fn max_followed_bytes(&self) -> u64 {
        self.replicated_state.sizes().followed_bytes
    }

    /// Call this, [`grow`](Self::grow) and [`freshness`](Self::freshness) only between two polls of a follower. On a leader
    /// the files have bytes that are not confirmed.
    pub fn for_reading(replicated_state: &Arc<ReplicatedState>, dir: &str) -> Self {
        let files = replicated_state.state.lock().directory.dirs().get(dir).cloned().unwrap_or_default();
        Self::of(replicated_state, dir, &files, Purpose::Reading)
    }

    pub(crate) fn of(replicated_state: &Arc<ReplicatedState>, dir: &str, files: &Dir, purpose: Purpose) -> Self {
        let file = |(name, replicated): (&String, &Arc<ReplicatedFile>)| {
            if purpose == Purpose::Warming {
                mark(replicated, &(0..u64::MAX), false);
            }
            let replicated_state = Arc::clone(replicated_state);
            let content = replicated.content.lock();
            let size = content.size.into();
            let truncations = content.truncations;
            let file = ViewedFile {
                replicated_state,
                purpose,
                replicated: Some(Arc::clone(replicated)),
                truncations,
                size,
                needed: Mutex::default(),
            };
            (Path::new(dir).join(name), Arc::new(file))
        };
        let viewed: SortedMap<PathBuf, _> = files.iter().map(file).collect();
        let segments =
            segments(files).filter_map(|(name, _)| viewed.get(&Path::new(dir).join(name))).cloned().collect();
        let reshapes = replicated_state.counters.reshapes.load(Ordering::Relaxed);
        let compared = Mutex::new(Comparison { freshness: ViewFreshness::Current, reshapes });
        Self {
            replicated_state: Arc::clone(replicated_state),
            purpose,
            dir: dir.to_owned(),
            files: Mutex::new(viewed),
            segments,
            compared,
        }
    }

    /// Call it when warming has opened the log. A piece can be a thousand times as large as what that reads of it.
    pub(crate) fn keep_only_needed(&self) -> io::Result<()> {
        let files: Vec<Arc<ViewedFile>> = self.files.lock().values().cloned().collect();
        files.iter().try_for_each(|file| file.keep_only_needed())
    }

    /// Lets the last segment reach as far as it can be read without a download. Returns whether it has grown.
    pub fn grow(&self) -> bool {
        let Some(ViewedFile { replicated: Some(replicated), size, .. }) = self.segments.last().map(|last| &**last)
        else {
            return false;
        };
        let end = self.replicated_state.cached_end(replicated, size.load(Ordering::Relaxed));
        size.fetch_max(end, Ordering::Relaxed) < end
    }

    /// Returns the length of the last segment in the view, and in the journal.
    pub fn lengths(&self) -> (u64, u64) {
        let of = |last: &Arc<ViewedFile>| Some((last.size.load(Ordering::Relaxed), last.replicated.as_ref()?.size()));
        self.segments.last().and_then(of).unwrap_or_default()
    }

    /// This takes constant time unless a segment of any log was created, renamed, removed or truncated.
    pub fn freshness(&self) -> ViewFreshness {
        let mut compared = self.compared.lock();
        let reshapes = self.replicated_state.counters.reshapes.load(Ordering::Relaxed);
        if compared.reshapes != reshapes {
            *compared = Comparison { freshness: self.compare(), reshapes };
        }
        compared.freshness
    }

    fn compare(&self) -> ViewFreshness {
        let is_cut = |file: &Arc<ViewedFile>| {
            file.replicated.as_ref().is_some_and(|it| it.content.lock().truncations != file.truncations)
        };
        if self.files.lock().values().any(is_cut) {
            return ViewFreshness::Void;
        }
        let state = self.replicated_state.state.lock();
        let now = state
            .directory
            .dirs()
            .get(&self.dir)
            .into_iter()
            .flat_map(segments)
            .map(|(_, replicated)| replicated.number);
        let then = self.segments.iter().filter_map(|file| Some(file.replicated.as_ref()?.number));
        if now.eq(then) { ViewFreshness::Current } else { ViewFreshness::Outdated }
    }

    fn file(&self, path: &Path) -> io::Result<Arc<ViewedFile>> {
        Ok(self.files.lock().get(path).cloned().ok_or(ErrorKind::NotFound)?)
    }
}

impl Purpose {
    fn write(self) -> io::Result<()> {
        match self {
            Self::Warming => Ok(()),
            Self::Reading => Err(io::Error::other("the log needs a change that only the leader can make")),
        }
    }
}

impl Disk for CachedLogView {
    fn sizes(&self) -> StoreSizes {
        self.replicated_state.cache.disk.sizes()
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        Ok(self.file(path)?)
    }

    fn create(&self, _: &Path) -> io::Result<Arc<dyn File>> {
        let replicated_state = Arc::clone(&self.replicated_state);
        let purpose = self.purpose;
        purpose.write()?;
        let needed = Mutex::default();
        Ok(Arc::new(ViewedFile {
            replicated_state,
            purpose,
            replicated: None,
            truncations: 0,
            size: AtomicU64::new(0),
            needed,
        }))
    }

    fn is_replicated(&self) -> bool {
        true
    }

    fn uncached_bytes(&self, path: &Path, range: Range<u64>) -> u64 {
        let replicated = self.file(path).ok().and_then(|file| file.replicated.clone());
        replicated.map_or(0, |replicated| self.replicated_state.uncached_bytes(&replicated, &range))
    }

    fn prefetch(&self, path: &Path, range: Range<u64>) {
        let Ok(file) = self.file(path) else { return };
        let Some(replicated) = &file.replicated else { return };
        match self.purpose {
            Purpose::Reading => self.replicated_state.prefetch(replicated, &range, Priority::Urgent),
            Purpose::Warming => {
                self.replicated_state.prefetch(replicated, &range, Priority::Ahead);
                file.note_needed(replicated, range);
            }
        }
    }

    fn size(&self, path: &Path) -> io::Result<u64> {
        self.file(path)?.size()
    }

    fn modified_ms(&self, path: &Path) -> io::Result<i64> {
        Ok(self.file(path)?.replicated.as_ref().map_or(0, |replicated| replicated.content.lock().modified_ms))
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        let files = self.files.lock();
        Ok(path == Path::new(&self.dir) && !files.is_empty() || files.contains_key(path))
    }

    fn rename(&self, _: &Path, _: &Path) -> io::Result<()> {
        self.purpose.write()
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.files.lock().remove(path);
        Ok(())
    }

    fn create_dir(&self, _: &Path) -> io::Result<()> {
        self.purpose.write()
    }

    fn remove_dir(&self, _: &Path) -> io::Result<()> {
        self.purpose.write()
    }

    fn list(&self, _: &Path) -> io::Result<Vec<String>> {
        Ok(self.files.lock().keys().filter_map(|path| Some(path.file_name()?.to_str()?.to_owned())).collect())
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

impl ViewedFile {
    fn note_needed(&self, replicated: &ReplicatedFile, range: Range<u64>) {
        mark(replicated, &range, true);
        let mut needed = self.needed.lock();
        // Ranges that are close share a chunk.
        let near = self.replicated_state.sizes().block_bytes as u64;
        let neighbors = needed.overlapping(&(range.start.saturating_sub(near)..range.end.saturating_add(near)));
        let start = neighbors.first().map_or(range.start, |first| first.range.start.min(range.start));
        let end = neighbors.last().map_or(range.end, |last| last.range.end.max(range.end));
        needed.put(start..end, ());
    }

    /// Copies the needed bytes out of the chunks that are much larger, which may then be evicted.
    fn keep_only_needed(&self) -> io::Result<()> {
        let Some(replicated) = &self.replicated else { return Ok(()) };
        let needed = self.needed.lock();
        let is_wasteful = |span: &&ByteSpan<Local>| {
            let needed_bytes: u64 = needed.within(&span.range).map(|it| length(&it.range)).sum();
            needed_bytes > 0
                && length(&span.range) > 2 * needed_bytes + self.replicated_state.sizes().block_bytes as u64
        };
        let content = replicated.content.lock();
        let stored = content.local.all().iter().filter(|span| content.pieces.covers(&span.range));
        let wasteful: Vec<ByteSpan<Local>> = stored.filter(is_wasteful).cloned().collect();
        drop(content);
        for ByteSpan { range, value } in &wasteful {
            for ByteSpan { range, .. } in needed.within(range) {
                let mut bytes = Vec::new();
                value.read_verified(&range, &mut bytes)?;
                let chunk = self.replicated_state.cache.chunk(range.start, &[IoSlice::new(&bytes)])?;
                let mut content = replicated.content.lock();
                if content.truncations == self.truncations {
                    content.local.put(range, Local::Chunk(chunk));
                }
            }
        }
        wasteful.iter().for_each(|span| mark(replicated, &span.range, false));
        needed.all().iter().for_each(|span| mark(replicated, &span.range, true));
        Ok(())
    }

    fn within(&self, pos: u64, len: usize) -> usize {
        len.min(as_usize(self.size.load(Ordering::Relaxed).saturating_sub(pos)))
    }

    /// A short or changed transaction index would show aborted records, so a read that a truncation has met must fail.
    fn unless_cut<T>(&self, replicated: &ReplicatedFile, read: io::Result<T>) -> io::Result<T> {
        let is_whole = self.purpose == Purpose::Warming || replicated.content.lock().truncations == self.truncations;
        if is_whole {
            read
        } else {
            Err(io::Error::other(Unavailable::new("the leader has truncated the file".to_owned())))
        }
    }
}

impl File for ViewedFile {
    fn write_at(&self, _: &[IoSlice<'_>], _: u64) -> io::Result<()> {
        self.purpose.write()
    }

    fn read_at(&self, buf: &mut [u8], pos: u64) -> io::Result<usize> {
        let Some(replicated) = &self.replicated else { return Ok(0) };
        let buf = buf.split_at_mut(self.within(pos, buf.len())).0;
        if self.purpose == Purpose::Reading {
            return self.unless_cut(replicated, self.replicated_state.read_at(replicated, buf, pos));
        }
        let read = self.replicated_state.read(replicated, buf, pos)?;
        self.note_needed(replicated, pos..pos + read as u64);
        Ok(read)
    }

    fn read_at_nowait(&self, buf: &mut [u8], pos: u64) -> io::Result<Option<usize>> {
        let Some(replicated) = &self.replicated else { return Ok(None) };
        let buf = buf.split_at_mut(self.within(pos, buf.len())).0;
        self.unless_cut(replicated, self.replicated_state.read_at_nowait(replicated, buf, pos))
    }

    fn supports_nowait(&self) -> bool {
        self.replicated_state.cache.probe.supports_nowait()
    }

    fn send_to(&self, socket: BorrowedFd<'_>, pos: u64, len: usize) -> io::Result<usize> {
        let replicated = self.replicated.as_ref().ok_or(ErrorKind::Unsupported)?;
        self.unless_cut(replicated, Ok(()))?;
        self.replicated_state.send_to(replicated, socket, pos, self.within(pos, len))
    }

    fn device_reads(&self) -> Option<u64> {
        self.replicated_state.cache.probe.device_reads()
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
