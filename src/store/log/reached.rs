//! A `.reached` file records, in its name, an offset up to which the log was durable.
//!
//! The journal proves a log's end for one startup only, and a scan for one run. Without this file, a later startup
//! would mistake damage between the recovery point and that end for a torn tail, and truncate it.

use oncelog_engine::Offset;

use crate::StoreError;
use crate::disk::FlushMethod;
use crate::log::open::{list, parse_proven_end};
use crate::log::segment::{LogDir, path_text, remove_if_there};
use crate::log::{Log, RecoveryPoint};
use crate::names::PROVEN_END_SUFFIX;

impl Log {
    /// Records the end of a log that was just opened for the first time in this run. `point` must be durable. After a
    /// reload the log may end with a marker that journal replay would remove, so this must not be called then.
    pub fn store_reached(&self, point: Option<RecoveryPoint>) -> Result<(), StoreError> {
        if self.next_offset == 0 {
            return Ok(());
        }
        store_reached(&self.shared.location, point, self.next_offset, FlushMethod::Each)
    }
}

/// Records `end`, unless the recovery point or an earlier file proves as much. Outdated files are removed, so a caller
/// that flushes [`FlushMethod::Together`] must keep its own proof of `end` until then.
pub(super) fn store_reached(
    location: &LogDir,
    point: Option<RecoveryPoint>,
    end: Offset,
    flush: FlushMethod,
) -> Result<(), StoreError> {
    let synced = point.map_or(0, |point| point.synced_offset);
    let stored: Vec<Offset> = list(location)?.iter().filter_map(|name| parse_proven_end(name)).collect();
    let known = stored.iter().copied().fold(synced, Offset::max);
    let path = |offset: Offset| location.dir.join(format!("{offset:020}{PROVEN_END_SUFFIX}"));
    if end > known {
        match location.disk.create(&path(end)).map_err(|error| StoreError::from_write(&path_text(&path(end)), &error)) {
            Ok(_) => {}
            // The records must stay readable on a full disk.
            Err(StoreError::Full(why)) => {
                tracing::warn!(why, "the end of a log is not recorded: after a power cut, damage may be truncated");
                return Ok(());
            }
            Err(error) => return Err(error),
        }
    }
    if end > synced && flush == FlushMethod::Each {
        // A file that is there already may be from a startup that ended before this flush.
        location.sync_dir()?;
    }
    let outdated = stored.into_iter().filter(|offset| *offset <= synced || *offset < known.max(end));
    outdated.map(path).try_for_each(|path| remove_if_there(&*location.disk, &path))
}
