//! Retention: finds expired segments, rolls the active one, and deletes the old ones.

use std::io;
use std::path::Path;
use std::sync::Arc;

use oncelog_engine::Offset;
use oncelog_engine::log::segments::{FileKind, file_name, parse_file_name};
use oncelog_engine::log::{IndexEntry, RetentionLimits, SegmentSpan, SegmentStats, TimeEntry};

use crate::StoreError;
use crate::disk::Disk;
use crate::log::open::list;
use crate::log::segment::{LogDir, Segment, WALK_BYTES, path_text, remove_if_there};
use crate::log::window::{Walked, Window, as_u64};
use crate::log::{FileState, Log, LogReader, ReadMode, RecoveryPoint};
use crate::names::saved_from;

/// The number and total size of the segments that left the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DroppedSegments {
    pub segments: u64,
    pub bytes: u64,
    /// The largest timestamp of their records. It is known if they have expired by age, or were written in this run.
    pub newest_ms: Option<i64>,
}

/// Whether dropped segments still have files to delete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UndeletedFiles {
    Nothing,
    More,
}

/// Describes the segments of a log that ends at `end`.
pub(super) fn spans(segments: &[Arc<Segment>], end: Offset) -> Vec<SegmentSpan> {
    let ends = segments.iter().skip(1).map(|next| next.base).chain([end]);
    let span =
        |(segment, end): (&Arc<Segment>, Offset)| SegmentSpan { base: segment.base, end, bytes: segment.bytes() };
    segments.iter().zip(ends).map(span).collect()
}

impl LogReader {
    /// Returns the end offset of the last expired segment, or the start of a gap that holds retention back.
    fn find_expired(
        &self,
        retention: &RetentionLimits,
        limit: Offset,
        end: Offset,
        now_ms: i64,
    ) -> Result<Option<Offset>, StoreError> {
        let segments = self.shared.segments();
        let extents = spans(&segments, end);
        let mut time_of = |at: usize| match segments.get(at) {
            Some(segment) => segment.written_ms(now_ms),
            None => Ok(i64::MAX),
        };
        let count = retention.expired(&extents, limit, now_ms, &mut time_of)?;
        let Some(last) = count.checked_sub(1).and_then(|last| extents.get(last)) else { return Ok(None) };
        Ok(Some(self.held_by_gaps(last.end)?).filter(|end| *end > self.first_base()))
    }
}

impl Segment {
    /// Returns the segment's largest timestamp. If that is missing or in the future, the file's modification time is
    /// used. A future timestamp would otherwise retain this segment and all later ones forever (C-79).
    pub(super) fn written_ms(&self, now_ms: i64) -> Result<i64, StoreError> {
        match self.largest()? {
            Some((timestamp, _)) if (0..=now_ms).contains(&timestamp) => Ok(timestamp),
            Some(_) | None => modified_ms(self.disk(), &self.path()),
        }
    }
}

impl LogReader {
    /// Runs [`Log::expired`] as a preliminary check without the owner, using the log end that the caller knows.
    pub fn expired(
        &self,
        retention: &RetentionLimits,
        limit: Offset,
        end: Offset,
        now_ms: i64,
    ) -> Result<Option<Offset>, StoreError> {
        self.steady(ReadMode::Block, || None, || self.find_expired(retention, limit, end, now_ms))
    }

    /// Whether a sealed segment is entirely below the log start, or the active one begins below it.
    pub fn has_deleted_segment(&self, log_start: Offset) -> bool {
        begins_with_deleted(self.shared.segments().iter().map(|segment| segment.base), log_start)
    }

    /// The total size of all segments, without indexes.
    pub fn bytes(&self) -> u64 {
        self.shared.segments().iter().map(|segment| segment.bytes()).sum()
    }

    pub fn segment_count(&self) -> usize {
        self.shared.segments().len()
    }
}

impl Log {
    /// Describes all segments, oldest first.
    pub fn extents(&self) -> Vec<SegmentSpan> {
        spans(&self.shared.segments(), self.next_offset)
    }

    /// Returns the end offset of the last expired segment, which is at most `limit`. If that is the active segment, it
    /// can be dropped only after a [`roll`](Self::roll).
    pub fn expired(
        &self,
        retention: &RetentionLimits,
        limit: Offset,
        now_ms: i64,
    ) -> Result<Option<Offset>, StoreError> {
        self.reader().find_expired(retention, limit, self.next_offset, now_ms)
    }

    pub fn active_base(&self) -> Offset {
        self.active.base
    }

    /// Whether [`drop_below`](Self::drop_below) would drop a segment.
    pub fn drops_below(&self, log_start: Offset) -> bool {
        self.shared.segments().get(1).is_some_and(|second| second.base <= log_start)
    }

    /// Seals the active segment, unless it is empty, and starts a new one. Both are durable on return. All earlier sync
    /// jobs must be done. After `Full`, nothing has changed.
    pub fn roll(&mut self, now_ms: i64) -> Result<(), StoreError> {
        if self.active.bytes() == 0 {
            return Ok(());
        }
        // The old segment is flushed first, because recovery takes a successor as proof that it is complete.
        self.active.sync()?;
        self.shared.location.sync_dir()?;
        let next = Arc::new(Segment::create(&self.shared.location, self.next_offset)?);
        self.shared.location.sync_dir()?;
        self.close_time_index();
        let segments = self.shared.segments();
        let list: Vec<_> = segments.iter().cloned().chain([Arc::clone(&next)]).collect();
        *self.shared.segments.write() = Arc::new(list);
        self.active.close_file();
        self.active = next;
        self.stats = Some(SegmentStats::empty(self.next_offset, now_ms));
        self.dir = FileState::Durable;
        self.syncing.clear();
        self.synced = self.end_position();
        Ok(())
    }

    /// Drops the sealed segments that are entirely below `log_start`. The log start must be durable and published, and
    /// a producer snapshot at or above it must be durable. Readers can finish with a dropped segment, and its files
    /// stay until [`unlink`](Self::unlink).
    pub fn drop_below(&mut self, log_start: Offset) -> DroppedSegments {
        let segments = self.shared.segments();
        let below = segments.iter().skip(1).take_while(|next| next.base <= log_start).count();
        let (gone, kept) = segments.split_at(below);
        if gone.is_empty() {
            return DroppedSegments::default();
        }
        *self.shared.segments.write() = Arc::new(kept.to_vec());
        for segment in gone {
            segment.set_removed();
            self.dropped.push_back(Arc::clone(segment));
        }
        let bytes = gone.iter().fold(0_u64, |sum, segment| sum.saturating_add(segment.bytes()));
        let newest_ms = gone.iter().filter_map(|segment| segment.known_largest_ms()).max();
        DroppedSegments { segments: as_u64(gone.len()), bytes, newest_ms }
    }

    /// Deletes the files of up to `most` dropped segments without flushing the directory. [`Log::open`] removes any
    /// that a crash brings back or that an error leaves.
    pub fn unlink(&mut self, most: usize) -> Result<UndeletedFiles, StoreError> {
        for _ in 0..most {
            let Some(segment) = self.dropped.pop_front() else { break };
            segment.remove()?;
            if self.dropped.is_empty() {
                remove_saved_bytes(&self.shared.location, &list(&self.shared.location)?, self.first_base())?;
            }
        }
        Ok(if self.dropped.is_empty() { UndeletedFiles::Nothing } else { UndeletedFiles::More })
    }
}

/// Estimates whether an unopened log has expired segments, from file names, sizes and a few index entries. The owner
/// decides after it has opened the log.
pub fn may_expire(disk: &dyn Disk, dir: &Path, retention: &RetentionLimits, now_ms: i64) -> Result<bool, StoreError> {
    let extents = list_segments(disk, dir)?;
    let mut time_of = |at: usize| match extents.get(at) {
        Some(extent) => estimate_newest_ms(disk, dir, extent.base, now_ms),
        None => Ok(i64::MAX),
    };
    retention.expired(&extents, Offset::MAX, now_ms, &mut time_of).map(|count| count > 0)
}

/// Whether the first segment of an unopened log has records, and all of them are older than `wall_ms`.
pub fn begins_before(disk: &dyn Disk, dir: &Path, wall_ms: i64) -> Result<bool, StoreError> {
    let only = match list_segments(disk, dir)?.as_slice() {
        [] => return Ok(false),
        [only] => *only,
        [first, ..] => return Ok(estimate_newest_ms(disk, dir, first.base, i64::MAX)? < wall_ms),
    };
    // The time index of the active segment lacks its last batches.
    let path = dir.join(file_name(only.base, FileKind::Log));
    let file = disk.open(&path).map_err(|error| StoreError::from_read(&path_text(&path), &error))?;
    let mut window = Window::new(file, path, only.bytes, WALK_BYTES);
    let (mut pos, mut newest_ms) = (0, -1);
    while newest_ms < wall_ms
        && let Walked::Batch(header, size) = window.walk(pos)?
    {
        newest_ms = header.max_timestamp.max(newest_ms);
        pos = pos.saturating_add(as_u64(size));
    }
    if newest_ms < 0 {
        newest_ms = modified_ms(disk, window.path())?;
    }
    Ok(pos > 0 && newest_ms < wall_ms)
}

/// [`LogReader::has_deleted_segment`] for an unopened log.
pub fn has_deleted_segment(disk: &dyn Disk, dir: &Path, log_start: Offset) -> Result<bool, StoreError> {
    Ok(log_start > 0 && begins_with_deleted(list_segments(disk, dir)?.iter().map(|span| span.base), log_start))
}

fn begins_with_deleted(mut bases: impl Iterator<Item = Offset>, log_start: Offset) -> bool {
    bases.next().is_some_and(|first| first < log_start) && bases.next().is_none_or(|second| second <= log_start)
}

/// Removes what recovery and repair have saved of the segments below `first_base`, so that it does not outlive them.
pub(super) fn remove_saved_bytes(location: &LogDir, names: &[String], first_base: Offset) -> Result<(), StoreError> {
    for name in names {
        if saved_from(name).is_some_and(|base| base < first_base) {
            remove_if_there(&*location.disk, &location.dir.join(name))?;
        }
    }
    Ok(())
}

/// Returns the total segment size of an unopened log.
pub fn bytes_of(disk: &dyn Disk, dir: &Path) -> Result<u64, StoreError> {
    Ok(list_segments(disk, dir)?.iter().map(|extent| extent.bytes).sum())
}

/// Returns how many bytes of an unopened log follow its recovery point.
pub fn unverified_bytes_of(disk: &dyn Disk, dir: &Path, point: Option<RecoveryPoint>) -> Result<u64, StoreError> {
    let unverified = |extent: &SegmentSpan| match point {
        Some(point) if extent.base < point.active_base => 0,
        Some(point) if extent.base == point.active_base => extent.bytes.saturating_sub(point.synced_pos),
        Some(_) | None => extent.bytes,
    };
    Ok(list_segments(disk, dir)?.iter().map(unverified).sum())
}

/// Returns the end of an unopened log if file names and sizes show that nothing follows its recovery point. `None`
/// means that the log must be opened.
pub fn end_of(disk: &dyn Disk, dir: &Path, point: Option<RecoveryPoint>) -> Result<Option<Offset>, StoreError> {
    let segments = list_segments(disk, dir)?;
    let end = match (segments.last(), point) {
        (None, None) => Some(0),
        (Some(active), None) if segments.len() == 1 && active.bytes == 0 => Some(active.base),
        (Some(active), Some(point)) if (active.base, active.bytes) == (point.active_base, point.synced_pos) => {
            Some(point.synced_offset)
        }
        (None, Some(_)) | (Some(_), _) => None,
    };
    Ok(end)
}

/// Describes the segments of an unopened log from file names and sizes.
pub(super) fn list_segments(disk: &dyn Disk, dir: &Path) -> Result<Vec<SegmentSpan>, StoreError> {
    let names = match disk.list(dir) {
        Ok(names) => names,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(StoreError::from_read(&path_text(dir), &error)),
    };
    let mut bases: Vec<Offset> = (names.iter().filter_map(|name| parse_file_name(name)))
        .filter(|(_, kind)| *kind == FileKind::Log)
        .map(|(base, _)| base)
        .collect();
    bases.sort_unstable();
    let ends = bases.iter().skip(1).copied().chain([Offset::MAX]);
    let extent = |(base, end): (&Offset, Offset)| {
        let path = dir.join(file_name(*base, FileKind::Log));
        let bytes = disk.size(&path).map_err(|error| StoreError::from_read(&path_text(&path), &error))?;
        Ok(SegmentSpan { base: *base, end, bytes })
    };
    bases.iter().zip(ends).map(extent).collect()
}

/// Estimates a segment's largest timestamp from its last time index entry, or else from its modification time.
fn estimate_newest_ms(disk: &dyn Disk, dir: &Path, base: Offset, now_ms: i64) -> Result<i64, StoreError> {
    let index = dir.join(file_name(base, FileKind::TimeIndex));
    let last = || {
        let file = disk.open(&index)?;
        let entries = file.size()? / as_u64(TimeEntry::BYTES);
        let mut bytes = vec![0; TimeEntry::BYTES];
        let Some(at) = entries.checked_sub(1) else { return Ok::<_, io::Error>(None) };
        file.read_at(&mut bytes, at.saturating_mul(as_u64(TimeEntry::BYTES)))?;
        Ok(TimeEntry::decode(&bytes))
    };
    match last() {
        Ok(Some(entry)) if (0..=now_ms).contains(&entry.timestamp) => Ok(entry.timestamp),
        Ok(_) => modified_ms(disk, &dir.join(file_name(base, FileKind::Log))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            modified_ms(disk, &dir.join(file_name(base, FileKind::Log)))
        }
        Err(error) => Err(StoreError::from_read(&path_text(&index), &error)),
    }
}

pub(super) fn modified_ms(disk: &dyn Disk, path: &Path) -> Result<i64, StoreError> {
    disk.modified_ms(path).map_err(|error| StoreError::from_read(&path_text(path), &error))
}
