//! Finds the damaged logs of a data directory and plans the repair of each.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use oncelog_clock::Clock;
use oncelog_engine::coordinator::rows::PartitionRow;
use oncelog_engine::log::epochs::is_nearly;
use oncelog_engine::{Offset, PartitionId, SortedMap, SortedSet};
use oncelog_store::StoreError;
use oncelog_store::disk::{Disk, read_file};
use oncelog_store::journal::needed_lengths;
use oncelog_store::log::repair::{self, LogRepairPlan, LossPolicy, RepairInputs};
use oncelog_store::log::{DirOwner, FileFinding, FindingKind, dir_owner, stored_dir};
use oncelog_store::meta::InspectedMeta;
use oncelog_store::names::REPAIR_UNFINISHED;

use super::{RepairOptions, chosen};
use crate::verify::{Checker, StoredPartition};

pub(super) struct Plan<'a> {
    pub(super) found: &'a InspectedMeta,
    pub(super) backup: Option<&'a Arc<dyn Disk>>,
    pub(super) losses: LossPolicy,
    /// The segments that are too short for the journal, with the lengths that they need.
    pub(super) short: SortedMap<PathBuf, SortedMap<Offset, u64>>,
    pub(super) logs: Vec<DamagedLog<'a>>,
    /// The directories that an earlier repair has begun to change.
    pub(super) interrupted: SortedSet<PathBuf>,
    /// Damage that belongs to no log.
    pub(super) other: Vec<FileFinding>,
}

pub(super) struct DamagedLog<'a> {
    pub(super) id: PartitionId,
    pub(super) row: PartitionRow,
    pub(super) dir: PathBuf,
    /// The same log's directory in the backup.
    pub(super) backup_dir: Option<PathBuf>,
    pub(super) state: RepairInputs<'a>,
    pub(super) damage: Vec<FileFinding>,
    pub(super) plan: LogRepairPlan,
}

impl<'a> Plan<'a> {
    /// Replays the journal into `view`, which must keep its changes in memory, and plans the repair of the result.
    pub(super) fn make(
        view: &Arc<dyn Disk>,
        found: &'a InspectedMeta,
        backup: Option<&'a Arc<dyn Disk>>,
        options: &RepairOptions,
        clock: &Clock,
    ) -> Result<Self, StoreError> {
        let losses = if options.give_up { LossPolicy::Accept } else { LossPolicy::Refuse };
        let short = short_segments(&**view, found)?;
        let interrupted = interrupted(&**view)?;
        short.iter().try_for_each(|(dir, lengths)| repair::make_room(view, dir, lengths))?;
        let checker = Checker::new(view, found)?;
        let mut plan = Self { found, backup, losses, short, logs: Vec::new(), interrupted, other: Vec::new() };
        let chosen = chosen(&options.commit, &options.abort, &options.open);
        let mut progress = checker.progress(clock);
        for part in &checker.parts {
            let damage = only_damage(checker.check(part, &mut progress)?.findings);
            // Replay may have filled all that was missing.
            let is_begun = plan.interrupted.contains(&part.dir) || plan.short.contains_key(&part.dir);
            match part.row {
                Some(row) if is_begun || !damage.is_empty() => {
                    let state =
                        RepairInputs::of(&found.rows, (part.id, row), &part.dir, checker.facts(part, row), &chosen);
                    let log = plan.log(view, part, row, state, damage)?;
                    plan.logs.push(log);
                }
                Some(_) | None => plan.other.extend(damage),
            }
        }
        plan.other.extend(only_damage(checker.unknown_dirs()?));
        Ok(plan)
    }

    fn log(
        &self,
        view: &Arc<dyn Disk>,
        part: &StoredPartition<'_>,
        row: &PartitionRow,
        state: RepairInputs<'a>,
        damage: Vec<FileFinding>,
    ) -> Result<DamagedLog<'a>, StoreError> {
        let in_backup = |backup: &Arc<dyn Disk>| {
            let dir = stored_dir(&**backup, part.topic.name.as_str(), row.index)?;
            Ok::<_, StoreError>((dir_owner(&**backup, &dir)? == DirOwner::Topic(row.topic)).then_some(dir))
        };
        let backup_dir = self.backup.map(in_backup).transpose()?.flatten();
        let plan = match (dir_owner(&**view, &part.dir)?, &part.replayed.damage) {
            (DirOwner::Topic(topic), _) if !is_nearly(topic, row.topic) => {
                LogRepairPlan::refused("its files are those of another topic: move them away".to_owned())
            }
            (_, Some(why)) => LogRepairPlan::refused(format!("the journal cannot be replayed into it: {why}")),
            (_, None) => repair::plan(view, &part.dir, &state, self.backup.zip(backup_dir.as_deref()))?,
        };
        Ok(DamagedLog { id: part.id, row: *row, dir: part.dir.clone(), backup_dir, state, damage, plan })
    }

    /// The logs that will be sound afterwards.
    pub(super) fn complete(&self) -> impl Iterator<Item = &DamagedLog<'a>> {
        self.logs.iter().filter(|log| log.plan.is_complete(self.losses))
    }

    pub(super) fn changes_anything(&self) -> bool {
        self.complete().next().is_some()
            || self.logs.iter().any(|log| log.plan.has_lossless_part())
            || !self.interrupted.is_empty()
    }

    /// Returns the damage that the logs with a complete plan have in `view`.
    pub(super) fn remaining(
        &self,
        view: &Arc<dyn Disk>,
        found: &InspectedMeta,
        clock: &Clock,
    ) -> Result<Vec<FileFinding>, StoreError> {
        let repaired: SortedSet<PartitionId> = self.complete().map(|log| log.id).collect();
        let checker = Checker::new(view, found)?;
        let mut left = Vec::new();
        let mut progress = checker.progress(clock);
        for part in checker.parts.iter().filter(|part| repaired.contains(&part.id)) {
            left.extend(only_damage(checker.check(part, &mut progress)?.findings));
        }
        Ok(left)
    }
}

fn only_damage(mut findings: Vec<FileFinding>) -> Vec<FileFinding> {
    findings.retain(|finding| finding.kind == FindingKind::Damage);
    findings
}

/// Finds the logs that the journal cannot be replayed into, because their files are missing or end too early.
fn short_segments(
    disk: &dyn Disk,
    found: &InspectedMeta,
) -> Result<SortedMap<PathBuf, SortedMap<Offset, u64>>, StoreError> {
    let Ok(journal) = &found.journal else { return Ok(SortedMap::new()) };
    let mut needed = needed_lengths(disk, journal, &found.rows)?;
    let mut short = SortedMap::new();
    for topic in &found.rows.topics {
        for (index, lengths) in topic.numbered_parts().filter_map(|(index, id)| Some((index, needed.remove(&id)?))) {
            let dir = stored_dir(disk, topic.name.as_str(), index)?;
            let is_short = match dir_owner(disk, &dir)? {
                DirOwner::Absent => true,
                DirOwner::Topic(owner) if owner != topic.id => false,
                DirOwner::Topic(_) | DirOwner::Unknown => !repair::has_room(disk, &dir, &lengths)?,
            };
            if is_short {
                short.insert(dir, lengths);
            }
        }
    }
    Ok(short)
}

fn interrupted(disk: &dyn Disk) -> Result<SortedSet<PathBuf>, StoreError> {
    match read_file(disk, Path::new(REPAIR_UNFINISHED), u64::MAX) {
        Ok(bytes) => Ok(String::from_utf8_lossy(&bytes).split('\n').map(PathBuf::from).collect()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(SortedSet::new()),
        Err(error) => Err(StoreError::from_read(REPAIR_UNFINISHED, &error)),
    }
}
