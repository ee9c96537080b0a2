//! Writes and records the gap that a log gets after a restore.
//!
//! Fillers take up the gap's offsets, in segments of their own. Once they are durable, an empty file records the gap in its
//! name, and the owner appends the marker. So a recorded gap never holds a record that a reader needs, whatever release has
//! written to the log since. After a crash before the record, the next gap takes the fillers in.

use std::path::Path;

use oncelog_engine::Offset;
use oncelog_engine::batch::{Header, remains};
use oncelog_engine::log::restore_gaps::{GapKind, RestoreGap, RestoreGaps, UnusedOffsets};
use oncelog_engine::log::segments::is_filler;

use crate::StoreError;
use crate::disk::Disk;
use crate::log::segment::{path_text, remove_if_there};
use crate::log::{Log, LogReader};
use crate::names::{OPEN_GAP_SUFFIX, REFUSING_GAP_SUFFIX};

/// A log remembers this many gaps. Readers cross an older one by its fillers.
const KEPT_GAPS: usize = 64;
/// The number of headers that are read at a time.
const HEADS: usize = 1_024;

fn name_of(gap: &RestoreGap) -> String {
    let suffix = match gap.kind {
        GapKind::Open => OPEN_GAP_SUFFIX,
        GapKind::Refusing => REFUSING_GAP_SUFFIX,
    };
    format!("{:020}-{:020}-{}{suffix}", gap.start, gap.marker, gap.note)
}

pub(super) fn parse_gap(name: &str) -> Option<RestoreGap> {
    let (numbers, kind) = match name.strip_suffix(OPEN_GAP_SUFFIX) {
        Some(numbers) => (numbers, GapKind::Open),
        None => (name.strip_suffix(REFUSING_GAP_SUFFIX)?, GapKind::Refusing),
    };
    let (start, rest) = numbers.split_once('-')?;
    let (marker, note) = rest.split_once('-')?;
    Some(RestoreGap { start: start.parse().ok()?, marker: marker.parse().ok()?, note: note.parse().ok()?, kind })
}

/// Returns the unused offsets of a log that is not open.
pub fn unused_offsets_of(disk: &dyn Disk, dir: &Path) -> Result<UnusedOffsets, StoreError> {
    let names = match disk.list(dir) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Vec::new(),
        names => names.map_err(|error| StoreError::from_read(&path_text(dir), &error))?,
    };
    Ok(RestoreGaps::of(names.iter().filter_map(|name| parse_gap(name)).collect()).unused())
}

impl Log {
    /// Returns the log's end without the fillers of a gap that was not finished.
    pub fn end_of_records(&self) -> Result<Offset, StoreError> {
        let mut end = self.next_offset;
        for segment in self.shared.segments().iter().rev() {
            if segment.largest()?.is_some()
                || self.reader().end_of_last(segment.base, end, &|header| !is_filler(header))? > segment.base
            {
                break;
            }
            end = segment.base;
        }
        Ok(end)
    }

    /// Takes up the offsets below the gap's marker, and records the gap durably. The caller then appends the marker. The
    /// fillers have the new leader epoch, so the old one ends with the restored records (T-753).
    pub fn leave_gap(&mut self, gap: RestoreGap, leader_epoch: i32, now_ms: i64) -> Result<(), StoreError> {
        let fillers: Vec<Vec<u8>> = remains::gaps(self.next_offset..gap.marker, leader_epoch, -1).collect();
        self.roll_at_next_append();
        self.append(&fillers, now_ms)?;
        self.sync_now()?;
        let location = &self.shared.location;
        let path = location.dir.join(name_of(&gap));
        location.disk.create(&path).map_err(|error| StoreError::from_write(&path_text(&path), &error))?;
        location.sync_dir()?;
        let mut gaps = self.reader().restore_gaps().all().to_vec();
        gaps.push(gap);
        for old in gaps.drain(..gaps.len().saturating_sub(KEPT_GAPS)) {
            remove_if_there(&*location.disk, &location.dir.join(name_of(&old)))?;
        }
        *self.shared.restore_gaps.write() = RestoreGaps::of(gaps);
        Ok(())
    }

    /// Flushes all that was appended. No other sync job may be running.
    pub fn sync_now(&mut self) -> Result<(), StoreError> {
        if let Some(job) = self.take_unsynced() {
            job.run()?;
            self.record_synced(job.end());
        }
        Ok(())
    }
}

impl LogReader {
    pub fn restore_gaps(&self) -> RestoreGaps {
        self.shared.restore_gaps.read().clone()
    }

    /// See [`RestoreGaps::refuses`].
    pub fn refuses(&self, position: Offset, log_start: Offset) -> bool {
        self.shared.restore_gaps.read().refuses(position, log_start)
    }

    /// Returns the offset after the last batch between `from` and `end` that `counts`, or else `from`. It blocks.
    pub fn end_of_last(
        &self,
        from: Offset,
        end: Offset,
        counts: &dyn Fn(&Header) -> bool,
    ) -> Result<Offset, StoreError> {
        let mut found = from;
        let mut next = from;
        loop {
            let heads = self.heads(&(next..end), HEADS)?;
            let Some(last) = heads.last() else { return Ok(found) };
            next = last.header.next_offset();
            found = heads.iter().rfind(|head| counts(&head.header)).map_or(found, |head| head.header.next_offset());
        }
    }

    /// Returns how far retention may move the log start, if all below `expired` has expired. A reader at the start of a gap
    /// has missed nothing until a record behind the gap expires, so it must not be reset before that (T-755).
    pub(super) fn held_by_gaps(&self, mut expired: Offset) -> Result<Offset, StoreError> {
        let first_base = self.first_base();
        for gap in self.restore_gaps().all().iter().rev() {
            if !(first_base..expired).contains(&gap.start) {
                continue;
            }
            let heads = self.heads(&(gap.marker..expired), HEADS)?;
            if heads.len() == HEADS || heads.iter().any(|head| !head.header.is_control()) {
                break;
            }
            expired = gap.start;
        }
        Ok(expired)
    }
}
