//! Remembers how far a damaged log had reached, as the name of an empty file.
//!
//! The journal that proves a log's end is gone after one start. Without this file, the next start would take the same
//! damage for a torn tail and cut it.

use super::LogFacts;
use super::checkpoint::replace;
use super::segment::LogDir;
use crate::engine::Offset;
use crate::store::StoreError;

const SUFFIX: &str = ".reached";

/// Returns the offset in the name of a file that [`store_proven_end`] wrote.
pub(super) fn parse(name: &str) -> Option<Offset> {
    name.strip_suffix(SUFFIX)?.parse().ok()
}

/// Stores the proven end of a damaged log as the name of an empty file, unless the recovery point already proves it.
/// Returns the error to report.
///
/// The journal that proves the end is gone after one startup. Without this file, the next startup would mistake the
/// same damage for a torn tail and truncate it.
pub(super) fn keep(place: &LogDir, how: &LogFacts<'_>, error: StoreError) -> StoreError {
    if !matches!(error, StoreError::Damaged(_)) || how.proven_end <= how.point.map_or(0, |point| point.synced_offset) {
        return error;
    }
    match replace(place, &format!("{:020}{SUFFIX}", how.proven_end), &[]).and_then(|()| place.sync_dir()) {
        Err(broken @ StoreError::Broken(_)) => broken,
        // A full disk must not hide the damage.
        Ok(()) | Err(_) => error,
    }
}
