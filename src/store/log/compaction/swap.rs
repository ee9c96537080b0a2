//! Replaces consecutive segments by the one that a pass has written, so that a crash at any point leaves either.
//!
//! 1. An empty `.swap` file names the offsets. The first segment loses its indexes, without which it is still readable,
//!    and the progress file allows gaps. The directory is flushed.
//! 2. The new file is renamed over the first segment, and the directory is flushed. This is the commit point.
//! 3. The other segments are removed and the new indexes are renamed. The directory is flushed, and the `.swap` file is
//!    removed.
//!
//! After a crash, the first segment's contents show whether step 2 happened: it then reaches the end that the `.swap`
//! file names. No segment is ever removed because of a file name alone.

use std::fmt;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use oncelog_engine::Offset;
use oncelog_engine::compaction::CompactionProgress;
use oncelog_engine::log::SegmentStats;
use oncelog_engine::log::segments::{FileKind, file_name};

use super::PROGRESS_FILE;
use crate::StoreError;
use crate::log::open::size_of_segment;
use crate::log::recovery_point::{replace, snapshots};
use crate::log::segment::{Indexes, LogDir, Segment, WALK_BYTES, path_text, remove_if_there};
use crate::log::window::{Walked, as_u64};
use crate::log::{FileState, Log, LogReader, ReadMode};
use crate::names::{CLEANED_SUFFIX, SWAP_SUFFIX};
use crate::reclaim::HeldFile;

/// The files that a pass writes for a segment.
pub(super) const CLEANED_KINDS: [FileKind; 4] =
    [FileKind::Log, FileKind::OffsetIndex, FileKind::TimeIndex, FileKind::Gaps];
const INDEX_KINDS: [FileKind; 3] = [FileKind::OffsetIndex, FileKind::TimeIndex, FileKind::Gaps];

/// What a pass asks the log's owner to store. Dropping it removes the files that it has not used.
pub struct CompactionChange {
    reader: LogReader,
    progress: CompactionProgress,
    replacement: Option<Replacement>,
}

/// A durable segment under a temporary name, and the segments that it replaces.
pub(super) struct Replacement {
    pub(super) old: Vec<Arc<Segment>>,
    pub(super) end: Offset,
    pub(super) stats: SegmentStats,
}

impl CompactionChange {
    pub(super) fn new(reader: &LogReader, progress: CompactionProgress, replacement: Option<Replacement>) -> Self {
        Self { reader: reader.clone(), progress, replacement }
    }

    pub fn sizes(&self) -> SegmentSwapSizes {
        let sizes = |new: &Replacement| SegmentSwapSizes {
            old_bytes: new.old.iter().map(|old| old.bytes()).sum(),
            new_bytes: new.stats.bytes,
        };
        self.replacement.as_ref().map(sizes).unwrap_or_default()
    }
}

/// The size of the replaced segments, and that of their replacement.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SegmentSwapSizes {
    pub old_bytes: u64,
    pub new_bytes: u64,
}

impl Drop for CompactionChange {
    fn drop(&mut self) {
        if let Some(replacement) = &self.replacement {
            remove_cleaned(&self.reader.shared.location, replacement.stats.base);
        }
    }
}

impl fmt::Debug for CompactionChange {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let offsets = self.replacement.as_ref().map(|new| new.stats.base..new.end);
        formatter.debug_struct("Change").field("offsets", &offsets).finish_non_exhaustive()
    }
}

pub(super) fn cleaned_path(location: &LogDir, base: Offset, kind: FileKind) -> PathBuf {
    location.dir.join(file_name(base, kind) + CLEANED_SUFFIX)
}

pub(super) fn remove_cleaned(location: &LogDir, base: Offset) {
    for kind in CLEANED_KINDS {
        if let Err(error) = remove_if_there(&*location.disk, &cleaned_path(location, base, kind)) {
            tracing::warn!(%error, "a file of compaction is left behind until the partition is next opened");
        }
    }
}

fn swap_name(offsets: &Range<Offset>) -> String {
    format!("{:020}-{:020}{SWAP_SUFFIX}", offsets.start, offsets.end)
}

fn parse_swap_name(name: &str) -> Option<Range<Offset>> {
    let (start, end) = name.strip_suffix(SWAP_SUFFIX)?.split_once('-')?;
    Some(start.parse().ok()?..end.parse().ok()?).filter(|offsets| swap_name(offsets) == name)
}

/// Whether the file records a swap that may be unfinished.
pub fn is_swap_file(name: &str) -> bool {
    parse_swap_name(name).is_some()
}

/// Tells readers that a swap has happened. They open files by name, and the names get new contents in a swap.
#[derive(Default)]
pub(in crate::log) struct SwapGate {
    /// Rises before and after each swap, so it is odd during one.
    count: AtomicU64,
    /// The owner holds this during a swap. A reader takes it only to wait for that, so no read delays the owner.
    swapping: Mutex<()>,
}

impl LogReader {
    /// Returns a number that changes whenever compaction replaces segments. Two reads belong together, such as records
    /// and their aborted transactions, only if it is the same before the first and after the second.
    pub fn layout(&self) -> u64 {
        self.shared.gate.count.load(Ordering::SeqCst)
    }

    /// Repeats `read` until no swap has overlapped it. `blocked` gives the result of a read that may not wait.
    pub(in crate::log) fn steady<T>(
        &self,
        mode: ReadMode,
        blocked: impl FnOnce() -> T,
        mut read: impl FnMut() -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        loop {
            let layout = self.layout();
            if layout.is_multiple_of(2) {
                let result = read();
                if self.layout() == layout {
                    return result;
                }
            } else if mode == ReadMode::NoWait {
                return Ok(blocked());
            } else {
                drop(self.shared.gate.swapping.lock());
            }
        }
    }
}

impl Log {
    /// Applies a change of a pass. Returns false, and does nothing, if the log was reopened or has lost one of the
    /// segments since the pass began. After an error other than `Broken` the log is intact, with or without the change.
    pub fn apply(&mut self, change: &mut CompactionChange) -> Result<bool, StoreError> {
        if !change.reader.is_same(&self.reader()) {
            return Ok(false);
        }
        self.finish_swap()?;
        let Some(replacement) = &change.replacement else {
            return self.store_progress(change.progress).map(|()| true);
        };
        let segments = self.shared.segments();
        let first = segments.partition_point(|segment| segment.base < replacement.stats.base);
        let members = first..first.saturating_add(replacement.old.len());
        let is_there = |now: &[Arc<Segment>]| now.iter().zip(&replacement.old).all(|(now, old)| Arc::ptr_eq(now, old));
        if !segments.get(members.clone()).is_some_and(is_there) {
            return Ok(false);
        }
        let shared = Arc::clone(&self.shared);
        let swapping = shared.gate.swapping.lock();
        shared.gate.count.fetch_add(1, Ordering::SeqCst);
        let swapped = self.swap(replacement, members, change.progress);
        shared.gate.count.fetch_add(1, Ordering::SeqCst);
        drop(swapping);
        swapped?;
        self.finish_swap()?;
        change.replacement = None;
        Ok(true)
    }

    fn store_progress(&mut self, progress: CompactionProgress) -> Result<(), StoreError> {
        replace(&self.shared.location, PROGRESS_FILE, progress.to_text().as_bytes())?;
        *self.shared.progress.lock() = progress;
        Ok(())
    }

    /// Runs steps 1 and 2, and shows the new segment to readers.
    fn swap(
        &mut self,
        new: &Replacement,
        members: Range<usize>,
        progress: CompactionProgress,
    ) -> Result<(), StoreError> {
        let location = self.shared.location.clone();
        let base = new.stats.base;
        let disk = &*location.disk;
        let rename = |kind| {
            let path = location.path(base, kind);
            let renamed = disk.rename(&cleaned_path(&location, base, kind), &path);
            renamed.map_err(|error| StoreError::from_write(&path_text(&path), &error))
        };
        let name = swap_name(&(base..new.end));
        let path = location.dir.join(&name);
        disk.create(&path).map_err(|error| StoreError::from_write(&path_text(&path), &error))?;
        self.unfinished_swap.files.push(name);
        // Replay from an older snapshot could miss the marker of a transaction that is open in it (T-558).
        for offset in snapshots(&location)?.into_iter().filter(|offset| *offset < new.end) {
            remove_if_there(disk, &location.path(offset, FileKind::Snapshot))?;
        }
        if let Some(first) = new.old.first() {
            first.offsets.remove(disk)?;
            first.times.remove(disk)?;
            first.gaps.remove(disk)?;
        }
        if progress == *self.shared.progress.lock() { location.sync_dir() } else { self.store_progress(progress) }?;

        let replaced = HeldFile::open(disk, &location.path(base, FileKind::Log));
        rename(FileKind::Log)?;
        let segment = Segment::new(&location, base, new.stats.bytes, &Indexes::Found { aborted: false });
        let segment = segment.of_layout(self.reader().layout());
        segment.set_largest(new.stats.largest);
        let mut segments = self.shared.segments().to_vec();
        segments.splice(members, [Arc::new(segment)]);
        *self.shared.segments.write() = Arc::new(segments);
        new.old.iter().for_each(|old| old.set_removed());
        self.unfinished_swap.superseded.extend(new.old.iter().skip(1).map(|old| old.base));
        self.unfinished_swap.txn_index = Some(base);
        location.sync_dir()?;
        replaced.hand_over();
        INDEX_KINDS.into_iter().try_for_each(rename)
    }

    /// Runs what is left of step 3. A full disk can leave it to the next change, or to the next opening of the log.
    fn finish_swap(&mut self) -> Result<(), StoreError> {
        let location = self.shared.location.clone();
        if let Some(base) = self.unfinished_swap.txn_index {
            // The count goes first, or a crash would make the index look lost.
            if self.forget_count(base)? {
                self.aborted_counts = FileState::Changed;
            }
            remove_if_there(&*location.disk, &location.path(base, FileKind::TransactionIndex))?;
        }
        self.unfinished_swap.remove_durable(&location)?;
        self.unfinished_swap = SwapRemains::default();
        Ok(())
    }
}

/// The files that a swap or a pass has left in a directory, and that do not belong to the log.
#[derive(Default)]
pub(in crate::log) struct SwapRemains {
    /// The base offsets of the segments that were merged into an earlier one.
    pub(in crate::log) superseded: Vec<Offset>,
    /// The segment whose transaction index is obsolete. If a crash leaves that index, it is harmless: its markers stay
    /// as long as it does.
    txn_index: Option<Offset>,
    /// The names of `.swap` and `.cleaned` files.
    files: Vec<String>,
}

impl SwapRemains {
    /// Examines a directory without changing it. `names` are its files, and `bases` the segments among them.
    pub(in crate::log) fn find(location: &LogDir, names: &[String], bases: &[Offset]) -> Result<Self, StoreError> {
        let mut found = Self::default();
        for name in names.iter().filter(|name| name.ends_with(CLEANED_SUFFIX) || is_swap_file(name)) {
            found.files.push(name.clone());
            let Some(offsets) = parse_swap_name(name).filter(|offsets| bases.contains(&offsets.start)) else {
                continue;
            };
            let others: Vec<_> = bases.iter().filter(|base| **base > offsets.start && **base < offsets.end).collect();
            if !others.is_empty() && end_of_segment(location, offsets.start)? == Some(offsets.end) {
                found.superseded.extend(others);
            }
        }
        Ok(found)
    }

    /// Removes the files while the log is being opened. The process that renamed the new segment may have been killed
    /// before it flushed the directory.
    pub(in crate::log) fn remove(&self, location: &LogDir) -> Result<(), StoreError> {
        if !self.superseded.is_empty() {
            location.sync_dir()?;
        }
        self.remove_durable(location)
    }

    /// Removes the files, given that the new segment's name is durable. The `.swap` file must outlast the segments, which
    /// would be damage without it.
    fn remove_durable(&self, location: &LogDir) -> Result<(), StoreError> {
        for base in &self.superseded {
            Segment::new(location, *base, 0, &Indexes::New).remove()?;
        }
        if !self.superseded.is_empty() || self.txn_index.is_some() {
            location.sync_dir()?;
        }
        self.files.iter().try_for_each(|name| remove_if_there(&*location.disk, &location.dir.join(name)))
    }
}

/// Returns the offset after a segment's last batch, or `None` if its headers are damaged.
fn end_of_segment(location: &LogDir, base: Offset) -> Result<Option<Offset>, StoreError> {
    let segment = Segment::new(location, base, size_of_segment(location, base)?, &Indexes::New);
    let mut window = segment.window(segment.bytes(), WALK_BYTES)?;
    let mut pos = 0_u64;
    let mut end = base;
    loop {
        match window.walk(pos)? {
            Walked::Batch(header, size) => (pos, end) = (pos.saturating_add(as_u64(size)), header.next_offset()),
            Walked::End => return Ok(Some(end)),
            Walked::WouldBlock | Walked::Flawed(_) => return Ok(None),
        }
    }
}
