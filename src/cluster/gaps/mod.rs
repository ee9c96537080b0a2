//! Gives up the records whose objects are gone for good, as `oncelog repair --give-up` does on a single node.
//!
//! A restore with `--accept-loss` runs the single node's repair on the state that it is about to write, where lost bytes read as zeros.
//! Only the restore's root makes that count, so an interruption changes nothing.

mod disk;

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use oncelog_engine::catalog::Catalog;
use oncelog_engine::coordinator::recover::LoadedRows;
use oncelog_engine::coordinator::rows::{ChangedRows, PartitionRow, RowKey, RowValue};
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::log::Incarnations;
use oncelog_engine::log::epochs::is_nearly;
use oncelog_engine::log::segments::partition_dir;
use oncelog_engine::{Offset, PartitionId, SortedSet};
use oncelog_store::disk::Disk;
use oncelog_store::log::repair::{
    self, ChosenOutcome, IncompleteTxn, LogRepairPlan, LossPolicy, RepairInputs, RepairKind, ReportWording,
    UnknownOutcome,
};
use oncelog_store::log::{CrashTail, DirOwner, LogFacts, dir_owner};
use oncelog_store::meta::encode_commit;
use oncelog_store::{StoreError, damage_notes};

use crate::cache::view::is_segment;
use crate::checkpoints::cut::{unreadable, upload_state};
use crate::checkpoints::inventory::ObjectInventory;
use crate::checkpoints::manifest::Manifest;
use crate::checkpoints::tails::empty_cache;
use crate::journal::format::{Entry, ObjectName};
use crate::services::bucket::Bucket;
use crate::state::directory::Dir;
use crate::state::replicated_state::ReplicatedState;
use crate::{ClusterSetup, CommandProgress};
use disk::RepairDisk;

/// What becomes of a log that has lost bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogRepair {
    pub dir: String,
    /// Otherwise the log stays as it is, and damaged.
    pub is_complete: bool,
    /// The offsets that become gaps.
    pub lost: Vec<Range<Offset>>,
    /// See [`LogRepairPlan`].
    pub incomplete: Vec<IncompleteTxn>,
    pub unnamed: Vec<Range<Offset>>,
    pub unknown: Vec<UnknownOutcome>,
    /// What `oncelog repair` would print.
    pub lines: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    DryRun,
    Repair,
}

/// Repairs the logs of `manifest`, and returns the manifest of the result. What changes is uploaded under names with this
/// `claim`. No other replicated state may be using the cache.
pub(crate) fn give_up(
    setup: &ClusterSetup,
    bucket: &Bucket,
    manifest: Manifest,
    claim: i64,
    chosen: &[ChosenOutcome],
    progress: &dyn Fn(CommandProgress<'_>),
) -> Result<(Manifest, Vec<LogRepair>), StoreError> {
    let files: Vec<_> = manifest.files.iter().map(|file| Arc::clone(&file.pieces)).collect();
    let missing = ObjectInventory::of(&files).unlisted(bucket)?;
    empty_cache(setup)?;
    let replicated_state = ReplicatedState::load(setup.clone(), bucket.clone().passing_unreadable(), Some(manifest))?;
    // The list of that time may name checkpoints that are gone.
    replicated_state.state.lock().checkpoints.clear();
    let disk = RepairDisk::new(Arc::new(replicated_state), ObjectName { claim, counter: 0, writer: setup.writer });
    let repairs = repair_logs(&disk, &missing, chosen, Mode::Repair, progress)?;
    Ok((upload_state(disk.replicated_state(), disk.next_name())?, repairs))
}

/// Says what [`give_up`] would do with this state, and writes only to the cache.
pub(crate) fn foresee(
    replicated_state: Arc<ReplicatedState>,
    chosen: &[ChosenOutcome],
    progress: &dyn Fn(CommandProgress<'_>),
) -> Result<Vec<LogRepair>, StoreError> {
    let missing = ObjectInventory::begin(&replicated_state).unlisted(&replicated_state.bucket)?;
    repair_logs(&RepairDisk::new(replicated_state, ObjectName::default()), &missing, chosen, Mode::DryRun, progress)
}

/// A log, with what is needed to repair it.
struct Log<'a> {
    disk: &'a RepairDisk,
    rows: &'a LoadedRows,
    part: PartitionId,
    row: &'a PartitionRow,
    dir: String,
    /// As they are before the repair.
    files: Dir,
    starts: Incarnations,
    chosen: &'a [ChosenOutcome],
}

fn repair_logs(
    disk: &RepairDisk,
    missing: &SortedSet<ObjectName>,
    chosen: &[ChosenOutcome],
    mode: Mode,
    progress: &dyn Fn(CommandProgress<'_>),
) -> Result<Vec<LogRepair>, StoreError> {
    let replicated_state = disk.replicated_state();
    // No listing shows a wrong object, but the brokers have noted where their reads fail.
    let noted = match damage_notes::read(disk) {
        Err(StoreError::Damaged(_)) => damage_notes::DamageNotes::new(),
        notes => notes?,
    };
    if missing.is_empty() && noted.is_empty() {
        return Ok(Vec::new());
    }
    let rows = replicated_state.rows()?;
    let (logs, starts) = replicated_state.logs()?;
    let catalog = Catalog::of(logs.topics);
    let mut repairs = Vec::new();
    for (part, row) in &rows.parts {
        let Some(topic) = catalog.topic_by_id(row.topic) else { continue };
        let dir = partition_dir(topic.name.as_str(), row.index);
        let files = replicated_state.state.lock().directory.dirs().get(&dir).cloned().unwrap_or_default();
        let starts = starts.at(topic.leader_epoch(starts.current()));
        let log = Log { disk, rows: &rows, part: *part, row, dir, files, starts, chosen };
        let repair = match log.repair(missing, noted.contains_key(part), mode, progress) {
            // One log must not stop the restore of all others.
            Err(StoreError::Damaged(damage)) => {
                replicated_state.cache.check()?;
                replicated_state.state.lock().directory.put_back(&log.dir, &log.files);
                Some(log.report(LogRepairPlan::refused(damage.why)))
            }
            repair => repair?,
        };
        repairs.extend(repair);
    }
    Ok(repairs)
}

impl Log<'_> {
    /// Returns `None` if it has lost nothing.
    fn repair(
        &self,
        missing: &SortedSet<ObjectName>,
        is_noted: bool,
        mode: Mode,
        progress: &dyn Fn(CommandProgress<'_>),
    ) -> Result<Option<LogRepair>, StoreError> {
        for replicated in self.files.values() {
            self.disk.note_missing(replicated, missing)?;
        }
        if !is_noted && self.lost_paths().is_empty() {
            return Ok(None);
        }
        let dir = Path::new(&self.dir);
        // The next leader removes the files of a deleted topic.
        if matches!(dir_owner(self.disk, dir)?, DirOwner::Topic(topic) if !is_nearly(topic, self.row.topic)) {
            return Ok(None);
        }
        progress(CommandProgress::Stage(&format!("reading a damaged partition: {}", self.dir)));
        // The plan reads all segments, but not all indexes.
        for (_, replicated) in self.files.iter().filter(|(name, _)| !is_segment(name)) {
            self.disk.read_through(replicated)?;
        }
        // No crash changes a byte of a replicated file, so zeros at a log's end were records.
        let tail = if is_in(Bug::LostEndTakenForTorn) { CrashTail::MayBeTorn } else { CrashTail::AsWritten };
        let facts = LogFacts { tail, ..LogFacts::after_crash(self.row, &self.starts) };
        let state = RepairInputs::of(self.rows, (self.part, self.row), dir, facts, self.chosen);
        let disk: Arc<dyn Disk> = Arc::new(self.disk.clone());
        let plan = repair::plan(&disk, dir, &state, None)?;
        let damaged = self.lost_paths();
        if damaged.is_empty() {
            return Ok(None);
        }
        if mode == Mode::Repair && plan.is_complete(LossPolicy::Accept) {
            let point = plan.apply(&disk, dir, &state, None, &damaged)?;
            self.finish(PartitionRow { point, ..*self.row })?;
        }
        Ok(Some(self.report(plan)))
    }

    fn lost_paths(&self) -> Vec<PathBuf> {
        let lost = self.files.iter().filter(|(_, replicated)| self.disk.has_lost(replicated));
        lost.map(|(name, _)| Path::new(&self.dir).join(name)).collect()
    }

    /// A repair leaves alone what the next start removes anyway, such as a torn end.
    fn finish(&self, row: PartitionRow) -> Result<(), StoreError> {
        let replicated_state = self.disk.replicated_state();
        let left = replicated_state.state.lock().directory.dirs().get(&self.dir).cloned().unwrap_or_default();
        for replicated in left.values() {
            self.disk.write_zeros(replicated)?;
        }
        if row.point == self.row.point {
            return Ok(());
        }
        let mut rows = ChangedRows::default();
        rows.put(RowKey::Part(self.part), Some(RowValue::Part(row)));
        let commit = Entry::Rows(encode_commit(1, &rows)?);
        replicated_state.state.lock().apply(&commit).map_err(unreadable)
    }

    fn report(&self, plan: LogRepairPlan) -> LogRepair {
        let if_open = "the restore aborts it, unless its commit was decided";
        let wording = ReportWording { rows: self.rows, losses: LossPolicy::Accept, without_backup: None, if_open };
        let lost = plan.mends.iter().filter(|mend| matches!(mend.kind, RepairKind::Lost(_)));
        LogRepair {
            dir: self.dir.clone(),
            is_complete: plan.is_complete(LossPolicy::Accept),
            lost: lost.map(|mend| mend.offsets.clone()).collect(),
            lines: plan.lines(Path::new(&self.dir), &wording),
            incomplete: plan.incomplete,
            unnamed: plan.unnamed,
            unknown: plan.unknown,
        }
    }
}
