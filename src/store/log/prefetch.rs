//! Tells a replicated disk what opening a log will read, so that it downloads side by side.
//!
//! This is only a hint. Opening reads whatever else it needs, and reports the errors that are passed over here.

use std::ops::Range;
use std::path::{Path, PathBuf};

use oncelog_engine::log::segments::{FileKind, parse_file_name};

use crate::disk::Disk;
use crate::log::{COUNTS_FILE, EPOCHS_FILE, PROGRESS_FILE, RecoveryPoint};

fn ranges(disk: &dyn Disk, dir: &Path, point: Option<RecoveryPoint>) -> Vec<(PathBuf, Range<u64>)> {
    let names = if disk.is_replicated() { disk.list(dir).unwrap_or_default() } else { Vec::new() };
    let first_base = point.map_or(0, |point| point.active_base);
    let snapshot = names.iter().rfind(|name| name.ends_with(FileKind::Snapshot.suffix()));
    let mut ranges = Vec::new();
    for name in &names {
        let parsed = parse_file_name(name);
        let is_whole = Some(name) == snapshot || [COUNTS_FILE, EPOCHS_FILE, PROGRESS_FILE].contains(&name.as_str());
        let Some((base, kind)) = parsed.filter(|(base, _)| *base >= first_base && !is_whole) else {
            if is_whole {
                ranges.push((dir.join(name), 0..disk.size(&dir.join(name)).unwrap_or(0)));
            }
            continue;
        };
        let path = dir.join(name);
        let size = disk.size(&path).unwrap_or(0);
        match (kind, point.filter(|point| point.active_base == base)) {
            // The first batch dates the segment, and the last one before the point confirms the indexes.
            (FileKind::Log, Some(point)) => {
                ranges.push((path.clone(), 0..size.min(1)));
                ranges.push((path, point.synced_pos.saturating_sub(1).min(size)..size));
            }
            (FileKind::Log | FileKind::TransactionIndex, _) => ranges.push((path, 0..size)),
            (FileKind::OffsetIndex | FileKind::TimeIndex, _) => ranges.push((path, size.saturating_sub(1)..size)),
            (FileKind::Gaps | FileKind::Snapshot, _) => {}
        }
    }
    ranges.retain(|(_, range)| !range.is_empty());
    ranges
}

pub fn prefetch_for_opening(disk: &dyn Disk, dir: &Path, point: Option<RecoveryPoint>) {
    ranges(disk, dir, point).into_iter().for_each(|(path, range)| disk.prefetch(&path, range));
}

/// Returns about how much opening the log would download.
pub fn uncached_for_opening(disk: &dyn Disk, dir: &Path, point: Option<RecoveryPoint>) -> u64 {
    ranges(disk, dir, point).into_iter().map(|(path, range)| disk.uncached_bytes(&path, range)).sum()
}
