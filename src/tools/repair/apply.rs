//! Carries out a plan. A kill or a power cut may come between any two steps, and a new plan then finishes the job.
//!
//! 1. The journal is replayed and retired, because it refers to positions in segments, and a gap moves them.
//! 2. `repair.unfinished` names the logs that are about to change. No broker starts while it exists.
//! 3. Each log is repaired.
//! 4. The recovery points that have moved are stored, and `repair.unfinished` is removed.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use oncelog_engine::SortedSet;
use oncelog_engine::coordinator::rows::{ChangedRows, PartitionRow, RowKey, RowValue};
use oncelog_store::StoreError;
use oncelog_store::disk::{Disk, ReplaceError, replace_file};
use oncelog_store::journal::is_kept_file;
use oncelog_store::log::repair::make_room;
use oncelog_store::names::REPAIR_UNFINISHED;

use super::plan::Plan;

/// What a repair needs of `meta.db`.
pub(super) trait RowStore {
    /// Replays the journal and the kept files as startup does, and leaves no journal in use.
    fn replay_journal(&mut self) -> Result<(), StoreError>;

    /// Stores the rows durably, if there are any.
    fn finish(self, rows: &ChangedRows) -> Result<(), StoreError>;
}

pub(super) fn apply(disk: &Arc<dyn Disk>, plan: &Plan<'_>, mut store: impl RowStore) -> Result<(), StoreError> {
    let names = disk.list(Path::new("")).map_err(|error| StoreError::from_read("data directory", &error))?;
    plan.short.iter().try_for_each(|(dir, lengths)| make_room(disk, dir, lengths))?;
    if !plan.found.boot.clean || names.iter().any(|name| is_kept_file(name)) {
        store.replay_journal()?;
    }
    // A log that an interrupted repair has changed stays listed until a plan for it is complete.
    let waiting = plan.logs.iter().filter(|log| !log.plan.is_complete(plan.losses));
    let waiting: SortedSet<&PathBuf> =
        waiting.map(|log| &log.dir).filter(|dir| plan.interrupted.contains(*dir)).collect();
    list_unfinished(&**disk, waiting.iter().copied().chain(plan.complete().map(|log| &log.dir)).collect())?;
    let mut rows = ChangedRows::default();
    for log in &plan.logs {
        let backup = plan.backup.zip(log.backup_dir.as_deref());
        if log.plan.is_complete(plan.losses) {
            let damaged: Vec<PathBuf> = log.damage.iter().map(|finding| finding.path.clone()).collect();
            let point = log.plan.apply(disk, &log.dir, &log.state, backup, &damaged)?;
            if point != log.row.point {
                rows.put(RowKey::Part(log.id), Some(RowValue::Part(PartitionRow { point, ..log.row })));
            }
        } else if log.plan.has_lossless_part() {
            log.plan.apply_lossless(disk, &log.dir, &log.state, backup)?;
        }
    }
    store.finish(&rows)?;
    list_unfinished(&**disk, waiting)
}

fn list_unfinished(disk: &dyn Disk, dirs: SortedSet<&PathBuf>) -> Result<(), StoreError> {
    let path = Path::new(REPAIR_UNFINISHED);
    let lines: String = dirs.iter().map(|dir| format!("{}\n", dir.display())).collect();
    let remove = || {
        if disk.exists(path).map_err(ReplaceError::Write)? {
            disk.remove(path).map_err(ReplaceError::Write)?;
        }
        disk.sync_dir(Path::new("")).map_err(ReplaceError::Sync)
    };
    let stored = if dirs.is_empty() { remove() } else { replace_file(disk, path, lines.as_bytes()) };
    stored.map_err(|error| error.of_file(REPAIR_UNFINISHED))
}
