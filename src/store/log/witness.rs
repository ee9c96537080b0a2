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

/// The offset that a file of this name stands for.
pub(super) fn parse(name: &str) -> Option<Offset> {
    name.strip_suffix(SUFFIX)?.parse().ok()
}

/// Stores the witness if `error` is damage and the recovery point proves less. Returns the error to report.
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
