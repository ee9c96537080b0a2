//! Writes and records the gap that a log gets after a restore.
//!
//! Fillers take up the gap's offsets, in segments of their own. Once they are durable, an empty file records the gap in its
//! name, and the owner appends the marker. So a recorded gap never holds a record that a reader needs, whatever release has
//! written to the log since. After a crash before the record, the next gap takes the fillers in.
//!
//! A hidden gap is recorded as an open one with a second file beside it, so a release that knows no hidden gaps still
//! serves the log correctly.

use std::path::Path;

use oncelog_engine::Offset;
use oncelog_engine::batch::{BatchHeader, remains};
use oncelog_engine::log::loss::LastBatchKind;
use oncelog_engine::log::restore_gaps::{RestoreGap, RestoreGapKind, RestoreGaps};
use oncelog_engine::log::segments::is_filler;

use crate::StoreError;
use crate::disk::Disk;
use crate::log::segment::{path_text, remove_if_there};
use crate::log::{Log, LogReader};
use crate::names::{HIDDEN_GAP_SUFFIX, OPEN_GAP_SUFFIX, REFUSING_GAP_SUFFIX};

/// A log remembers this many gaps. Readers cross an older one by its fillers.
const KEPT_GAPS: usize = 64;
/// The number of headers that are read at a time.
const HEADS: usize = 1_024;

/// Returns the suffixes of a gap's files in the order of their creation. The gap exists once the last one does.
fn suffixes(kind: RestoreGapKind) -> &'static [&'static str] {
    match kind {
        RestoreGapKind::Open => &[OPEN_GAP_SUFFIX],
        RestoreGapKind::Refusing => &[REFUSING_GAP_SUFFIX],
        RestoreGapKind::Hidden => &[HIDDEN_GAP_SUFFIX, OPEN_GAP_SUFFIX],
    }
}

fn name_of(gap: &RestoreGap, suffix: &str) -> String {
    format!("{:020}-{:020}-{}{suffix}", gap.start, gap.marker, gap.note)
}

/// Returns the gaps that the files of a partition's directory record.
pub(super) fn recorded_gaps(names: &[String]) -> RestoreGaps {
    let mut gaps: Vec<RestoreGap> = names.iter().filter_map(|name| parse_gap(name)).collect();
    for gap in &mut gaps {
        if gap.kind == RestoreGapKind::Open && names.contains(&name_of(gap, HIDDEN_GAP_SUFFIX)) {
            gap.kind = RestoreGapKind::Hidden;
        }
    }
    RestoreGaps::of(gaps)
}

pub(super) fn parse_gap(name: &str) -> Option<RestoreGap> {
    let (numbers, kind) = match name.strip_suffix(OPEN_GAP_SUFFIX) {
        Some(numbers) => (numbers, RestoreGapKind::Open),
        None => (name.strip_suffix(REFUSING_GAP_SUFFIX)?, RestoreGapKind::Refusing),
    };
    let (start, rest) = numbers.split_once('-')?;
    let (marker, note) = rest.split_once('-')?;
    Some(RestoreGap { start: start.parse().ok()?, marker: marker.parse().ok()?, note: note.parse().ok()?, kind })
}

/// Returns the gaps of a log that is not open.
pub fn restore_gaps_of(disk: &dyn Disk, dir: &Path) -> Result<RestoreGaps, StoreError> {
    let names = match disk.list(dir) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Vec::new(),
        names => names.map_err(|error| StoreError::from_read(&path_text(dir), &error))?,
    };
    Ok(recorded_gaps(&names))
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

    /// Returns the kind of the newest batch that ends a segment, apart from those of earlier gaps.
    pub fn last_batch(&self) -> Result<LastBatchKind, StoreError> {
        let reader = self.reader();
        let unused = reader.restore_gaps().unused();
        for span in self.extents().iter().rev() {
            let last = span.end.saturating_sub(1).max(span.base)..span.end;
            if unused.used_in(last.clone()) == 0 {
                continue;
            }
            match reader.heads(&last, 1).as_deref() {
                Ok([head]) if head.header.is_transactional() => return Ok(LastBatchKind::Transactional),
                Ok([head]) if !is_filler(&head.header) => return Ok(LastBatchKind::Plain),
                Ok(_) => {}
                // A damaged batch must not keep the whole partition out of service.
                Err(error @ StoreError::Damaged(_)) => {
                    tracing::warn!(%error, "the choice of a restore's gap leaves out a segment");
                }
                Err(error) => return Err(error.clone()),
            }
        }
        Ok(LastBatchKind::None)
    }

    /// Takes up the offsets below the gap's marker, and records the gap durably. The caller then appends the marker. The
    /// fillers have the new leader epoch, so the old one ends with the restored records (T-753).
    pub fn leave_gap(&mut self, gap: RestoreGap, leader_epoch: i32, now_ms: i64) -> Result<(), StoreError> {
        let fillers: Vec<Vec<u8>> = remains::gaps(self.next_offset..gap.marker, leader_epoch, -1).collect();
        self.roll_at_next_append();
        self.append(&fillers, now_ms)?;
        self.sync_now()?;
        let location = &self.shared.location;
        for suffix in suffixes(gap.kind) {
            let path = location.dir.join(name_of(&gap, suffix));
            location.disk.create(&path).map_err(|error| StoreError::from_write(&path_text(&path), &error))?;
            location.sync_dir()?;
        }
        let mut gaps = self.reader().restore_gaps().all().to_vec();
        gaps.push(gap);
        for old in gaps.drain(..gaps.len().saturating_sub(KEPT_GAPS)) {
            for suffix in suffixes(old.kind) {
                remove_if_there(&*location.disk, &location.dir.join(name_of(&old, suffix)))?;
            }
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

    /// See [`RestoreGaps::visible_end`].
    pub fn visible_end(&self, end: Offset, log_start: Offset) -> Offset {
        self.shared.restore_gaps.read().visible_end(end, log_start)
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
        counts: &dyn Fn(&BatchHeader) -> bool,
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
    /// has missed nothing until a record after the gap expires, so it must not be reset before that (T-755).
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
