//! Applies the journal's entries to the files of a log that is not open yet.
//!
//! A marker is written to its segment before its decision is durable. A marker beyond the log end in the journal may
//! therefore belong to a lost decision, and the log is truncated there. Nothing after such a marker was acknowledged.
//! If the decision did survive, startup writes the marker again. After a mere kill no decision is lost and nothing is
//! truncated, so a damaged group at the journal's end costs nothing.

use std::io::{self, IoSlice};
use std::path::PathBuf;
use std::sync::Arc;

use oncelog_engine::Offset;
use oncelog_engine::coordinator::rows::PartitionRow;
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::log::segments::{FileKind, parse_file_name};

use super::open::{list, size_of_segment};
use super::reached::store_reached;
use super::recover::verify_batch;
use super::segment::{Indexes, LogDir, Segment, path_text};
use super::window::{Walked, as_u64};
use super::{CrashTail, DirOwner, LogPosition, dir_owner};
use crate::StoreError;
use crate::cache::{Eviction, drop_cache};
use crate::disk::{Disk, FlushMethod};

const WALK_BYTES: usize = 16 << 10;

/// The state of one log during journal replay.
pub struct LogRedo {
    location: LogDir,
    row: PartitionRow,
    /// Every marker before this position has a durable decision. A recovery point proves that too, because it is stored
    /// after those decisions.
    proven: LogPosition,
    /// The segment that has been written to and is not flushed yet.
    written: Option<Segment>,
}

impl LogRedo {
    pub fn new(disk: Arc<dyn Disk>, dir: PathBuf, row: PartitionRow) -> Self {
        let point =
            row.point.map(|at| LogPosition { base: at.active_base, pos: at.synced_pos, offset: at.synced_offset });
        Self { location: LogDir { disk, dir }, row, proven: point.unwrap_or_default(), written: None }
    }

    /// Writes `batches` so that they end at `end`, unless the recovery point covers them. Fails with `Damaged` if the
    /// bytes before them are missing.
    pub fn write(&mut self, end: LogPosition, batches: &[u8]) -> Result<(), StoreError> {
        if end.offset <= self.proven.offset {
            return Ok(());
        }
        self.proven = end;
        if batches.is_empty() {
            return Ok(());
        }
        if let Some(before) = self.written.take_if(|segment| segment.base != end.base) {
            before.sync()?;
        }
        let segment = self.written.take().map_or_else(|| self.uncached(end.base), Ok)?;
        let position = end.pos.saturating_sub(as_u64(batches.len()));
        if segment.bytes() < position {
            return Err(segment
                .damaged(segment.bytes(), &format!("the file ends, and the journal continues at byte {position}")));
        }
        let written = segment.file()?.write_at(&[IoSlice::new(batches)], position);
        match written.map_err(|error| StoreError::from_write(&path_text(&segment.path()), &error)) {
            // A copy-on-write file system needs free space even to overwrite.
            Err(StoreError::Full(_)) if is_on_disk(&segment, batches, position)? => {}
            written => written?,
        }
        segment.set_bytes(segment.bytes().max(end.pos));
        self.written = Some(segment);
        Ok(())
    }

    /// Flushes and closes the file that has been written to.
    pub(crate) fn close_file(&mut self) -> Result<(), StoreError> {
        self.written.take().map_or(Ok(()), |segment| segment.sync())
    }

    /// Truncates the log at its first unproven marker and flushes it.
    pub fn finish(&self, tail: CrashTail, flush: FlushMethod) -> Result<(), StoreError> {
        let flushes = flush == FlushMethod::Each;
        self.written.iter().filter(|_| flushes).try_for_each(Segment::sync)?;
        if !self.row.transactional || !flushes && tail == CrashTail::AsWritten || is_in(Bug::UnprovenTailBelieved) {
            return Ok(());
        }
        let names = list(&self.location)?;
        let files = names.iter().filter_map(|name| parse_file_name(name));
        let bases = files.filter(|(base, kind)| *kind == FileKind::Log && *base >= self.proven.base);
        let mut bases = bases.map(|(base, _)| base);
        while let Some(base) = bases.next() {
            let segment = self.segment(base)?;
            let from = if base == self.proven.base { self.proven.pos } else { 0 };
            if tail == CrashTail::MayBeTorn
                && let Some(position) = first_marker(&segment, from)?
            {
                return self.cut(&segment, position, bases.rev());
            }
            // An earlier startup may have truncated the file and crashed before the flush.
            if flushes && self.written.as_ref().is_none_or(|written| written.base != base) {
                segment.sync()?;
            }
        }
        Ok(())
    }

    /// Records the log's end in the journal beside the log, because the journal is about to be retired. Call it after
    /// [`finish`](Self::finish).
    pub(crate) fn store_end(&self, flush: FlushMethod) -> Result<(), StoreError> {
        if self.proven.offset <= self.row.point.map_or(0, |point| point.synced_offset) {
            return Ok(());
        }
        self.check_owner()?;
        store_reached(&self.location, self.row.point, self.proven.offset, flush)
    }

    /// Later segments are removed first, durably and from newest to oldest, because a gap between segments counts as
    /// damage.
    fn cut(&self, segment: &Segment, position: u64, later: impl Iterator<Item = Offset>) -> Result<(), StoreError> {
        self.location.sync_dir()?;
        for base in later {
            self.segment(base)?.remove()?;
            self.location.sync_dir()?;
        }
        let file = path_text(&segment.path());
        tracing::info!(
            file,
            position,
            "an unacknowledged marker is removed, and written again if its decision was stored"
        );
        segment.file()?.truncate(position).map_err(|error| StoreError::from_write(&file, &error))?;
        segment.sync()
    }

    /// A page whose flush failed stays in the cache, and writing to it again does not reach the disk on every file
    /// system.
    fn uncached(&self, base: Offset) -> Result<Segment, StoreError> {
        let segment = self.segment(base)?;
        segment.file()?.drop_cache().map_err(|error| StoreError::from_read(&path_text(&segment.path()), &error))?;
        Ok(segment)
    }

    fn segment(&self, base: Offset) -> Result<Segment, StoreError> {
        self.check_owner()?;
        Ok(Segment::new(&self.location, base, size_of_segment(&self.location, base)?, &Indexes::New))
    }

    fn check_owner(&self) -> Result<(), StoreError> {
        if matches!(dir_owner(&*self.location.disk, &self.location.dir)?, DirOwner::Topic(topic) if topic != self.row.topic)
        {
            return Err(StoreError::damaged(format!(
                "{}: holds a log of another topic",
                path_text(&self.location.dir)
            )));
        }
        Ok(())
    }
}

/// Finds the first marker from `position` on. An invalid batch ends the search and is left to `Log::open`.
fn first_marker(segment: &Segment, mut position: u64) -> Result<Option<u64>, StoreError> {
    let mut window = segment.window(segment.bytes(), WALK_BYTES)?;
    while position < segment.bytes()
        && let Walked::Batch(header, size) = window.walk(position)?
    {
        if header.is_control() {
            return Ok(verify_batch(&mut window, position, None)?.is_ok().then_some(position));
        }
        position = position.saturating_add(as_u64(size));
    }
    Ok(None)
}

fn is_on_disk(segment: &Segment, batches: &[u8], position: u64) -> Result<bool, StoreError> {
    segment.sync()?;
    let failed = |error: io::Error| StoreError::from_read(&path_text(&segment.path()), &error);
    let file = segment.file()?;
    let mut found = vec![0; batches.len()];
    let file = match drop_cache(&file).map_err(failed)? {
        Eviction::Bypassed(past) => past,
        Eviction::Dropped | Eviction::Cached => file,
    };
    Ok(file.read_at(&mut found, position).map_err(failed)? == found.len() && found == batches)
}
