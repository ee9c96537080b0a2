//! `oncelog repair` mends the logs of a stopped broker.
//!
//! The plan is made on the directory as it will be after the journal is replayed (`plan.rs`), and is printed
//! (`report.rs`) before anything changes (`apply.rs`). `store::log::repair` has the rules for one log.

mod apply;
mod notes;
mod plan;
mod report;

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use oncelog_store::error::DataDamage;

use oncelog_clock::Clock;
use oncelog_engine::coordinator::rows::ChangedRows;
use oncelog_engine::{Offset, Outcome};
use oncelog_store::StoreError;
use oncelog_store::dir_lock::{self, DirLock};
use oncelog_store::disk::Disk;
use oncelog_store::journal;
use oncelog_store::log::free_journal_names;
use oncelog_store::log::repair::ChosenOutcome;
use oncelog_store::meta::{CoordinatorStore, InspectedMeta, MetaDb, WalFile};
use oncelog_store::names::META;
use oncelog_store::os_disk::OsDisk;
use oncelog_store::space::{DiskSpace, SpaceLimits};
use oncelog_store::unfinished::refuse_unfinished_copy;

use crate::backup::{give_to_owner, is_backup};
use crate::verify::{self, Overlay, VerifyError};
use apply::RowStore;
use plan::Plan;

/// The options of `oncelog repair`.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "the options are independent")]
pub struct RepairOptions {
    pub from: Option<PathBuf>,
    pub give_up: bool,
    pub commit: Vec<(String, Offset)>,
    pub abort: Vec<(String, Offset)>,
    pub open: Vec<(String, Offset)>,
    pub dry_run: bool,
}

/// Joins the transactions of `--commit`, `--abort` and `--open`.
pub fn chosen(
    commit: &[(String, Offset)],
    abort: &[(String, Offset)],
    open: &[(String, Offset)],
) -> Vec<ChosenOutcome> {
    let mut chosen = Vec::new();
    for (named, outcome) in [(commit, Some(Outcome::Commit)), (abort, Some(Outcome::Abort)), (open, None)] {
        chosen.extend(named.iter().map(|(dir, offset)| ChosenOutcome { dir: dir.into(), offset: *offset, outcome }));
    }
    chosen
}

/// Repairs the directory at `root` and writes the plan and the result to `out`. Fails if any damage remains.
pub fn run(options: &RepairOptions, root: &Path, out: &mut dyn Write) -> Result<(), VerifyError> {
    verify::check_access(root)?;
    refuse_unfinished_copy(root).map_err(VerifyError::Failed)?;
    let _lock = if options.dry_run { DirLock::take_shared(root) } else { DirLock::take(root).map(Some) }
        .map_err(|error| in_use(root, &error))?;
    let clock = Clock::system();
    let view = Arc::new(Overlay::new(OsDisk::read_only(root)?)) as Arc<dyn Disk>;
    let found = read_meta(root, &*view, &clock)?;
    if !options.dry_run {
        // Replaying the journal would move these directories away from under the plan.
        free_journal_names(&OsDisk::existing(root).map_err(|error| in_use(root, &error))?)?;
    }
    let backup = options.from.as_deref().map(|backup| open_backup(backup, &found, &clock)).transpose()?;
    let plan = Plan::make(&view, &found, backup.as_ref().map(|(disk, _)| disk), options, &clock).map_err(unreadable)?;
    // Unlike other commands, this one must not report success when its reader has gone.
    let mut print = |text: &str| {
        let printed = out.write_all(text.as_bytes()).and_then(|()| out.flush());
        printed.map_err(|error| VerifyError::Failed(format!("the report cannot be written: {error}")))
    };
    print(&report::plan(&plan))?;
    if !options.dry_run {
        let disk: Arc<dyn Disk> = Arc::new(OsDisk::existing(root).map_err(|error| in_use(root, &error))?);
        let store = LazyMeta { disk: Arc::clone(&disk), root, clock: &clock, opened: None };
        let applied = if plan.changes_anything() { apply::apply(&disk, &plan, store) } else { Ok(()) };
        let applied = applied.and_then(|()| notes::update(&*disk, &plan));
        // Replay writes to sound partitions too, and an earlier run may have been killed before this step.
        give_to_owner(root).map_err(VerifyError::Failed)?;
        applied.map_err(|error| VerifyError::Failed(format!("{error}; remove the cause and run the repair again")))?;
        if plan.changes_anything() {
            check_result(root, &plan, &clock)?;
        }
    }
    print(&report::verdict(&plan, root, options).map_err(VerifyError::Failed)?)
}

fn in_use(root: &Path, error: &io::Error) -> VerifyError {
    VerifyError::Failed(match error.kind() == io::ErrorKind::WouldBlock {
        true => format!("{} is in use by {}: stop it first", root.display(), dir_lock::holder(root)),
        false => format!("{}: {error}", root.display()),
    })
}

/// Bytes that cannot be read are not given up, because the error may pass.
fn unreadable(error: StoreError) -> VerifyError {
    VerifyError::Failed(format!(
        "{error}; nothing was changed. If the device cannot read a part of a segment, replace the file by a copy that has \
         zeros there (ddrescue), and run the repair again"
    ))
}

/// Reads `meta.db` and the journal. Logs are repaired by what these say, so they must be sound themselves.
fn read_meta(root: &Path, disk: &dyn Disk, clock: &Clock) -> Result<InspectedMeta, VerifyError> {
    let beyond = |why: &str| VerifyError::Failed(format!("{why}; only logs can be repaired, so restore a backup"));
    let found = match verify::inspect_meta(root, disk, clock) {
        Err(StoreError::Damaged(DataDamage { why, .. })) => return Err(beyond(&why)),
        found => found?,
    };
    if let Some(flaw) = found.flaws.first() {
        return Err(beyond(&format!("{META}: {flaw}")));
    }
    if let Some(why) = found.refused.as_ref().or(found.journal.as_ref().err()) {
        return Err(VerifyError::Failed(why.clone()));
    }
    if is_backup(root) && !found.started {
        let label = root.display();
        return Err(VerifyError::Failed(format!("{label} is a backup: restore it, and repair the restored directory")));
    }
    Ok(found)
}

fn open_backup(
    backup: &Path,
    found: &InspectedMeta,
    clock: &Clock,
) -> Result<(Arc<dyn Disk>, Option<DirLock>), VerifyError> {
    verify::check_access(backup)?;
    let lock = DirLock::take_shared(backup).map_err(|error| in_use(backup, &error))?;
    let disk = OsDisk::read_only(backup).map_err(|error| in_use(backup, &error))?;
    let label = backup.display();
    let ours = &found.boot.cluster_id;
    match verify::inspect_meta(backup, &disk, clock).map(|theirs| theirs.boot.cluster_id) {
        Ok(theirs) if theirs == *ours => Ok((Arc::new(disk), lock)),
        Ok(theirs) => Err(VerifyError::Failed(format!(
            "{label} is a backup of the broker with cluster id {theirs}, and this one has {ours}"
        ))),
        Err(error) => Err(VerifyError::Failed(format!("{label}: {error}"))),
    }
}

/// Verifies the repaired logs from their files.
fn check_result(root: &Path, plan: &Plan<'_>, clock: &Clock) -> Result<(), VerifyError> {
    let view = Arc::new(Overlay::new(OsDisk::read_only(root)?)) as Arc<dyn Disk>;
    let found = read_meta(root, &*view, clock)?;
    match plan.remaining(&view, &found, clock)?.as_slice() {
        [] => Ok(()),
        left => {
            let lines: Vec<String> = left.iter().map(ToString::to_string).collect();
            Err(VerifyError::Failed(format!("this damage cannot be repaired:\n{}", lines.join("\n"))))
        }
    }
}

/// Opens `meta.db` only if it must change. That counts as a startup which ends before any partition is opened.
struct LazyMeta<'a> {
    disk: Arc<dyn Disk>,
    root: &'a Path,
    clock: &'a Clock,
    /// The database, and whether the broker had shut down cleanly.
    opened: Option<(MetaDb, WalFile, bool)>,
}

impl RowStore for LazyMeta<'_> {
    fn replay_journal(&mut self) -> Result<(), StoreError> {
        if self.opened.is_none() {
            let (mut meta, boot, wal) = MetaDb::open(&self.disk, self.root, "", self.clock.now().wall_ms)?;
            journal::start(&self.disk, &DiskSpace::new(Arc::clone(&self.disk), SpaceLimits::OFF), &mut meta, 0, 0)?;
            self.opened = Some((meta, wal, boot.clean));
        }
        Ok(())
    }

    fn finish(mut self, rows: &ChangedRows) -> Result<(), StoreError> {
        if !rows.is_empty() {
            self.replay_journal()?;
        }
        let Some((mut meta, wal, was_clean)) = self.opened else { return Ok(()) };
        if !rows.is_empty() {
            meta.commit(rows)?;
        }
        wal.sync()?;
        // After a kill, the next startup still has to recover the logs.
        if was_clean { Box::new(meta).close() } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests;
