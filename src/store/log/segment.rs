//! A segment: one file of batches and its indexes.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;

use oncelog_engine::Offset;
use oncelog_engine::batch::{BatchHeader, HEADER_BYTES};
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::log::segments::{FileKind, file_name};
use oncelog_engine::log::{GapEntry, OffsetEntry, SegmentStats, TimeEntry};
use oncelog_engine::partition::AbortedTxn;

use crate::StoreError;
use crate::disk::{Disk, File};
use crate::log::ReadMode;
use crate::log::checked::Checked;
use crate::log::index_file::{IndexFile, Lookup};
use crate::log::window::{Walked, Window, as_u64};
use crate::reclaim::HeldFile;

/// The buffer size for scans of whole files.
pub(super) const WALK_BYTES: usize = 256 * 1024;

/// A partition's directory and the disk that holds it.
#[derive(Clone)]
pub(super) struct LogDir {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) dir: PathBuf,
}

impl LogDir {
    /// Each segment keeps several paths, and `join` would give each up to twice the memory that it needs.
    pub(super) fn path(&self, offset: Offset, kind: FileKind) -> PathBuf {
        let name = file_name(offset, kind);
        let mut path = PathBuf::with_capacity(self.dir.as_os_str().len().saturating_add(name.len()).saturating_add(1));
        path.push(&self.dir);
        path.push(name);
        path
    }

    pub(super) fn sync_dir(&self) -> Result<(), StoreError> {
        self.disk.sync_dir(&self.dir).map_err(|error| StoreError::from_sync(&self.dir.display().to_string(), &error))
    }
}

pub(super) type SegmentId = (Offset, u64);

/// A segment. Readers may hold it after it has left the log.
pub(super) struct Segment {
    pub(super) location: LogDir,
    pub(super) base: Offset,
    /// Tells a segment that compaction has written from the earlier ones with its base offset.
    layout: u64,
    /// Whether retention or compaction has taken the segment out of the log. Only then may its file be missing.
    removed: AtomicBool,
    /// The length that readers may use. It covers only whole batches whose index entries have been added.
    bytes: AtomicU64,
    /// The file is opened on first use and is never closed while it has unflushed bytes.
    file: Mutex<Option<Arc<dyn File>>>,
    /// Whether anybody has asked for the file since [`is_idle`](Self::is_idle) last looked.
    used: AtomicBool,
    synced: Mutex<SyncState>,
    largest: Mutex<Largest>,
    /// Whether the indexes have been rebuilt. A second rebuild would not help.
    rebuilt: AtomicBool,
    pub(super) offsets: IndexFile<OffsetEntry>,
    pub(super) times: IndexFile<TimeEntry>,
    pub(super) aborted: IndexFile<AbortedTxn>,
    pub(super) gaps: IndexFile<GapEntry>,
    pub(super) checked: Arc<Checked>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum SyncState {
    Trusted,
    /// A flush failed. A retry would report success although the bytes are lost.
    Failed,
}

#[derive(Clone, Copy)]
enum Largest {
    Unknown,
    Known(Option<(i64, Offset)>),
}

pub(super) enum Handle {
    File(Arc<dyn File>),
    WouldBlock,
    /// The segment has left the log, and its file is deleted.
    Gone,
}

/// Whether a segment has index files.
pub(super) enum Indexes {
    /// The indexes start empty.
    New,
    /// The indexes are read from their files. `aborted` is true if there is a transaction index.
    Found { aborted: bool },
}

impl Segment {
    pub(super) fn new(location: &LogDir, base: Offset, bytes: u64, indexes: &Indexes) -> Self {
        let path = |kind| location.path(base, kind);
        let (offsets, times, aborted) = match indexes {
            Indexes::New => (
                IndexFile::empty(path(FileKind::OffsetIndex)),
                IndexFile::empty(path(FileKind::TimeIndex)),
                IndexFile::empty(path(FileKind::TransactionIndex)).with_checksums(),
            ),
            Indexes::Found { aborted } => (
                IndexFile::unread(path(FileKind::OffsetIndex)),
                IndexFile::unread(path(FileKind::TimeIndex)),
                match aborted {
                    true => IndexFile::unread(path(FileKind::TransactionIndex)),
                    false => IndexFile::empty(path(FileKind::TransactionIndex)).with_checksums(),
                },
            ),
        };
        Self {
            location: location.clone(),
            base,
            layout: 0,
            removed: AtomicBool::new(false),
            bytes: AtomicU64::new(bytes),
            file: Mutex::new(None),
            used: AtomicBool::new(false),
            synced: Mutex::new(SyncState::Trusted),
            largest: Mutex::new(Largest::Unknown),
            rebuilt: AtomicBool::new(false),
            offsets,
            times,
            aborted,
            gaps: IndexFile::unread(path(FileKind::Gaps)),
            checked: Arc::default(),
        }
    }

    /// Creates the file of an empty segment. Its directory entry is not durable yet.
    pub(super) fn create(location: &LogDir, base: Offset) -> Result<Self, StoreError> {
        let gaps = IndexFile::empty(location.path(base, FileKind::Gaps));
        let segment = Self { gaps, ..Self::new(location, base, 0, &Indexes::New) };
        for kind in [FileKind::OffsetIndex, FileKind::TimeIndex, FileKind::TransactionIndex] {
            remove_if_there(&*location.disk, &location.path(base, kind))?;
        }
        let path = segment.path();
        let file = location.disk.create(&path).map_err(|error| StoreError::from_write(&path_text(&path), &error))?;
        *segment.file.lock() = Some(file);
        segment.set_largest(None);
        Ok(segment)
    }

    pub(super) fn of_layout(self, layout: u64) -> Self {
        Self { layout, ..self }
    }

    /// Identifies the contents of the segment's file within one opening of the log.
    pub(super) fn id(&self) -> SegmentId {
        (self.base, self.layout)
    }

    /// This must precede the deletion of the segment's file.
    pub(super) fn set_removed(&self) {
        self.removed.store(true, Ordering::SeqCst);
    }

    pub(super) fn is_removed(&self) -> bool {
        self.removed.load(Ordering::SeqCst)
    }

    pub(super) fn path(&self) -> PathBuf {
        self.location.path(self.base, FileKind::Log)
    }

    pub(super) fn disk(&self) -> &dyn Disk {
        &*self.location.disk
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Acquire)
    }

    /// Publishes a new length to readers. The index entries must be added first.
    pub(super) fn set_bytes(&self, bytes: u64) {
        self.bytes.store(bytes, Ordering::Release);
    }

    pub(super) fn set_largest(&self, largest: Option<(i64, Offset)>) {
        *self.largest.lock() = Largest::Known(largest);
    }

    pub(super) fn handle(&self, mode: ReadMode) -> Result<Handle, StoreError> {
        self.used.store(true, Ordering::Relaxed);
        let mut slot = self.file.lock();
        if let Some(file) = &*slot {
            return Ok(Handle::File(Arc::clone(file)));
        }
        if mode == ReadMode::NoWait {
            return Ok(Handle::WouldBlock);
        }
        match self.location.disk.open(&self.path()) {
            Ok(file) => {
                *slot = Some(Arc::clone(&file));
                Ok(Handle::File(file))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                match self.is_removed() || is_in(Bug::MissingSegmentSkipped) {
                    true => Ok(Handle::Gone),
                    false => Err(self.damaged(0, "the file is missing")),
                }
            }
            Err(error) => Err(StoreError::from_read(&path_text(&self.path()), &error)),
        }
    }

    /// Returns the file of a segment that must still be in the log.
    pub(super) fn file(&self) -> Result<Arc<dyn File>, StoreError> {
        match self.handle(ReadMode::Block)? {
            Handle::File(file) => Ok(file),
            Handle::WouldBlock | Handle::Gone => Err(self.damaged(0, "the file is missing")),
        }
    }

    /// Opens the file without leaving it open in the segment, because a log may have thousands.
    pub(super) fn open_apart(&self) -> Result<Arc<dyn File>, StoreError> {
        let path = self.path();
        self.disk().open(&path).map_err(|error| StoreError::from_read(&path_text(&path), &error))
    }

    pub(super) fn is_open(&self) -> bool {
        self.file.lock().is_some()
    }

    /// Whether the file is open, and nobody has used it since the previous call.
    pub(super) fn is_idle(&self) -> bool {
        !self.used.swap(false, Ordering::Relaxed) && self.is_open()
    }

    /// Closes the file of a segment, all of which is on disk.
    pub(super) fn close_file(&self) {
        let file = self.file.lock().take();
        drop(file);
    }

    pub(super) fn window(&self, end: u64, capacity: usize) -> Result<Window, StoreError> {
        Ok(Window::new(self.file()?, self.path(), end, capacity).watched(&self.checked))
    }

    /// Returns a window over the whole segment, which the caller has opened.
    pub(super) fn window_on(&self, file: Arc<dyn File>, capacity: usize) -> Window {
        Window::new(file, self.path(), self.bytes(), capacity).watched(&self.checked)
    }

    /// Flushes the segment. The kernel reports an error to only one caller, so flushes are serialized and all calls
    /// after a failure fail too.
    pub(super) fn sync(&self) -> Result<(), StoreError> {
        self.sync_file(&*self.file()?)
    }

    /// Like [`sync`](Self::sync), but skips a closed segment, which is durable and may have been removed.
    pub(super) fn sync_if_open(&self) -> Result<(), StoreError> {
        let file = self.file.lock().clone();
        file.map_or(Ok(()), |file| self.sync_file(&*file))
    }

    fn sync_file(&self, file: &dyn File) -> Result<(), StoreError> {
        let mut state = self.synced.lock();
        if *state == SyncState::Failed {
            return Err(StoreError::Broken(format!("{}: an earlier sync failed", path_text(&self.path()))));
        }
        let mut synced = file.sync_data();
        if synced.is_err() && is_in(Bug::FsyncRetried) {
            synced = file.sync_data();
        }
        synced.map_err(|error| {
            *state = SyncState::Failed;
            StoreError::from_sync(&path_text(&self.path()), &error)
        })
    }

    /// Returns the largest timestamp and the last offset of the first batch that has it. For a sealed segment, this is
    /// the last time index entry.
    pub(super) fn largest(&self) -> Result<Option<(i64, Offset)>, StoreError> {
        if let Largest::Known(largest) = *self.largest.lock() {
            return Ok(largest);
        }
        let (count, last) = self.times.last(self.disk())?;
        let largest = match last {
            Some(entry) => Some((entry.timestamp, self.base.saturating_add(i64::from(entry.relative_offset)))),
            None if count == 0 && self.bytes() > 0 => self.scan_headers()?.0.largest,
            None => None,
        };
        // The owner may have appended meanwhile, and its value takes precedence.
        let mut slot = self.largest.lock();
        match *slot {
            Largest::Known(largest) => Ok(largest),
            Largest::Unknown => {
                *slot = Largest::Known(largest);
                Ok(largest)
            }
        }
    }

    /// Returns the largest timestamp, if that needs no read.
    pub(super) fn known_largest_ms(&self) -> Option<i64> {
        match *self.largest.lock() {
            Largest::Known(largest) => largest.map(|(timestamp, _)| timestamp),
            Largest::Unknown => None,
        }
    }

    /// Has a replicated disk download what [`largest`](Self::largest) will read.
    pub(super) fn prefetch_largest(&self) {
        if self.disk().is_replicated() && matches!(*self.largest.lock(), Largest::Unknown) {
            let path = self.location.path(self.base, FileKind::TimeIndex);
            let size = self.disk().size(&path).unwrap_or(0);
            self.disk().prefetch(&path, size.saturating_sub(1)..size);
        }
    }

    /// Rebuilds the indexes of a sealed segment from its headers, at most once. Any reader may call this, so the result
    /// stays in memory until the owner's next recovery point.
    pub(super) fn rebuild_indexes(&self) -> Result<(), StoreError> {
        if self.rebuilt.swap(true, Ordering::Relaxed) {
            return Ok(());
        }
        // An attempt that lacked file descriptors or memory does not count.
        let rebuilt = self.replace_indexes();
        self.rebuilt.store(!matches!(rebuilt, Err(StoreError::Busy(_))), Ordering::Relaxed);
        rebuilt
    }

    fn replace_indexes(&self) -> Result<(), StoreError> {
        let (stats, offsets, mut times) = self.scan_headers()?;
        times.extend(stats.closing_entry());
        self.offsets.replace(self.disk(), offsets)?;
        self.times.replace(self.disk(), times)?;
        self.set_largest(stats.largest);
        Ok(())
    }

    /// Returns a position at or before the batch with offset `from`. It blocks.
    pub(super) fn start_for(&self, from: Offset) -> Result<u64, StoreError> {
        let holds = |entry: &OffsetEntry| self.base.saturating_add(i64::from(entry.relative_offset)) <= from;
        let Lookup::Found((Some(entry), _)) = self.offsets.around(self.disk(), &holds, ReadMode::Block)? else {
            return Ok(0);
        };
        let pos = u64::try_from(entry.position).unwrap_or(0);
        match self.window(self.bytes(), HEADER_BYTES)?.walk(pos)? {
            Walked::Batch(header, _) if header.base_offset <= from => Ok(pos),
            Walked::Batch(..) | Walked::End | Walked::WouldBlock | Walked::Flawed(_) => Ok(0),
        }
    }

    /// Returns the header of the batch that holds `offset`, searching up to byte `end`. It blocks.
    pub(super) fn batch_with(&self, offset: Offset, end: u64) -> Result<Option<BatchHeader>, StoreError> {
        let mut pos = self.start_for(offset)?;
        let mut window = self.window(end, 4096)?;
        while let Walked::Batch(header, size) = window.walk(pos)? {
            if header.last_offset() >= offset {
                return Ok((header.base_offset <= offset).then_some(header));
            }
            pos = pos.saturating_add(as_u64(size));
        }
        Ok(None)
    }

    /// Discards trailing transaction index entries that are at or above `from` or out of order.
    ///
    /// It must not look for their markers. `txn_indexes.rs` has done that, and one that lies after damage cannot be found.
    pub(super) fn cut_aborted(&self, from: Offset) -> Result<(), StoreError> {
        let keeps = &mut |before: Option<&AbortedTxn>, entry: &AbortedTxn| {
            let rises = before.is_none_or(|before| before.last_offset < entry.last_offset);
            Ok(rises && entry.first_offset < entry.last_offset && entry.last_offset < from)
        };
        self.aborted.cut(self.disk(), keeps)
    }

    /// Whether any index has entries that are only in memory.
    pub(super) fn has_pending_entries(&self) -> bool {
        self.offsets.is_pending() || self.times.is_pending() || self.aborted.is_pending()
    }

    fn scan_headers(&self) -> Result<(SegmentStats, Vec<OffsetEntry>, Vec<TimeEntry>), StoreError> {
        let mut window = self.window(self.bytes(), WALK_BYTES)?;
        let mut stats = SegmentStats::empty(self.base, 0);
        let mut offsets = Vec::new();
        let mut times = Vec::new();
        loop {
            match window.walk(stats.bytes)? {
                Walked::Batch(header, size) => {
                    let (next, offset, time) = stats.with(&header, as_u64(size), REBUILD_INTERVAL);
                    stats = next;
                    offsets.extend(offset);
                    times.extend(time);
                }
                Walked::End => return Ok((stats, offsets, times)),
                Walked::WouldBlock => return Err(self.damaged(stats.bytes, "cannot be read")),
                Walked::Flawed(flaw) => return Err(self.damaged(stats.bytes, &format!("{flaw:?}"))),
            }
        }
    }

    pub(super) fn damaged(&self, pos: u64, why: &str) -> StoreError {
        StoreError::damaged(format!("{} at byte {pos}: {why}", path_text(&self.path())))
    }

    /// Removes the segment's files. Readers that have them open can finish.
    pub(super) fn remove(&self) -> Result<(), StoreError> {
        for kind in FileKind::ALL.into_iter().filter(|kind| *kind != FileKind::Snapshot) {
            remove_if_there(self.disk(), &self.location.path(self.base, kind))?;
        }
        Ok(())
    }
}

/// The byte interval of a rebuilt index, which is Kafka's default.
pub(super) const REBUILD_INTERVAL: u32 = 4096;

pub(super) fn remove_if_there(disk: &dyn Disk, path: &Path) -> Result<(), StoreError> {
    let held = HeldFile::open(disk, path);
    match disk.remove(path).map(|()| held.hand_over()) {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(StoreError::from_write(&path_text(path), &error)),
    }
}

pub(super) fn path_text(path: &Path) -> String {
    path.display().to_string()
}
