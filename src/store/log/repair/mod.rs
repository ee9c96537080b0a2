//! Repairs the files of a log that no broker has open.
//!
//! [`plan`] only reads. It walks the log (`survey.rs`, `pieces.rs`) and fills each hole (`fill.rs`) from the damaged bytes
//! themselves, from a backup (`source.rs`), or with a gap and the markers that were lost in it (`outcomes.rs`).
//! [`LogRepairPlan::apply`] then replaces whole segments (`rewrite.rs`) and brings the other files in line (`derived.rs`).
//!
//! Each step is atomic, and the files that tell of lost markers change only after the last segment. A new plan after a
//! crash therefore finishes the job. No broker may start in between.

mod derived;
mod files;
mod fill;
mod outcomes;
mod pieces;
mod report;
mod rewrite;
mod source;
mod survey;

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use oncelog_engine::coordinator::recover::LoadedRows;
use oncelog_engine::coordinator::rows::PartitionRow;
use oncelog_engine::log::segments::{FileKind, file_name};
use oncelog_engine::{Offset, Outcome, PartitionId, SortedMap, SortedSet, TopicId};

use super::segment::{LogDir, path_text};
use super::{LogFacts, RecoveryPoint};
use crate::StoreError;
use crate::disk::Disk;
pub use report::ReportWording;
use rewrite::Edits;

/// What the broker tells an operator about a damaged partition.
pub fn repair_advice(is_cluster: bool) -> &'static str {
    match is_cluster {
        false => "to repair a damaged partition, stop the broker and run `oncelog repair`",
        true => {
            "to repair a damaged partition, put its missing or changed objects back into the bucket and restart the \
             broker, or give them up with `oncelog cluster restore --force`"
        }
    }
}

/// What `meta.db`, the journal and the operator say about a log.
pub struct RepairInputs<'a> {
    pub topic: TopicId,
    pub facts: LogFacts<'a>,
    /// Whether the log was ever part of a transaction.
    pub is_transactional: bool,
    /// The stored decisions whose markers may be missing here.
    pub decided: Vec<DecidedTxn>,
    /// The producers whose open transactions include this log.
    pub ongoing: SortedSet<i64>,
    /// The outcomes that the operator has named for transactions that nothing else tells of, by their first offset.
    /// `None` says that the transaction did not end among the lost offsets.
    pub chosen: SortedMap<Offset, Option<Outcome>>,
}

/// The operator's word on a transaction that nothing else tells of.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChosenOutcome {
    /// The directory of its log, and its first offset there.
    pub dir: PathBuf,
    pub offset: Offset,
    /// `None` says that it has not ended.
    pub outcome: Option<Outcome>,
}

impl<'a> RepairInputs<'a> {
    /// Collects what the rows and the operator say about the log of `part` in `dir`.
    pub fn of(
        rows: &LoadedRows,
        (part, row): (PartitionId, &PartitionRow),
        dir: &Path,
        facts: LogFacts<'a>,
        chosen: &[ChosenOutcome],
    ) -> Self {
        let decided = rows.pending_markers.iter().filter_map(|(_, pending)| {
            let sealed_end = pending.parts.get(&part)?.sealed_end;
            Some(DecidedTxn { producer_id: pending.marker.id, sealed_end, outcome: pending.outcome })
        });
        let ongoing = rows.txns.iter().filter(|(_, txn)| txn.ongoing().is_some_and(|it| it.parts.contains(&part)));
        Self {
            topic: row.topic,
            facts,
            is_transactional: row.transactional,
            decided: decided.collect(),
            ongoing: ongoing.map(|(_, txn)| txn.producer.id).collect(),
            chosen: chosen.iter().filter(|it| it.dir == dir).map(|it| (it.offset, it.outcome)).collect(),
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub struct DecidedTxn {
    pub producer_id: i64,
    /// The transaction's records are below this offset.
    pub sealed_end: Offset,
    pub outcome: Outcome,
}

/// What happens to one damaged place.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RepairStep {
    /// The segment's file and the position in it.
    pub place: (PathBuf, u64),
    pub offsets: Range<Offset>,
    pub kind: RepairKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RepairKind {
    /// The batch is put right from its own bytes and those around it.
    InPlace,
    FromBackup,
    /// Nobody has the batches. The text says why a backup does not help.
    Lost(Option<&'static str>),
    /// The log is truncated here, because nothing from here on is known to have been flushed.
    Truncated,
}

/// A transaction that was not aborted and has lost records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IncompleteTxn {
    pub producer_id: i64,
    /// The first offset that is known to belong to it.
    pub offset: Offset,
    /// `None` if it is still open.
    pub outcome: Option<Outcome>,
    /// Whether the lost records are known to include its own.
    pub is_certain: bool,
}

/// A transaction whose outcome no file shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnknownOutcome {
    pub producer_id: i64,
    /// The first offset that is known to belong to it.
    pub offset: Offset,
    /// Whether it is known not to continue after the lost offsets.
    pub has_ended: bool,
}

/// Whether offsets may be given up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LossPolicy {
    Refuse,
    Accept,
}

/// The repair of one log.
#[derive(Default)]
pub struct LogRepairPlan {
    pub mends: Vec<RepairStep>,
    /// The markers that are written among lost offsets: offset, producer id and outcome.
    pub markers: Vec<(Offset, i64, Outcome)>,
    pub incomplete: Vec<IncompleteTxn>,
    /// The lost offsets that may have had whole transactions, of which nothing is left to name them.
    pub unnamed: Vec<Range<Offset>>,
    /// The transactions whose outcome the operator must name.
    pub unknown: Vec<UnknownOutcome>,
    /// Why the log cannot be repaired at all.
    pub obstacle: Option<String>,
    edits: Edits,
    /// The offset after the last batch that the repaired log is sure to have.
    end: Offset,
    /// Compaction may have removed batches below this offset.
    gaps_end: Offset,
}

/// Plans the repair of the log in `dir`. `backup` is the directory of the same topic and partition in a backup.
pub fn plan(
    disk: &Arc<dyn Disk>,
    dir: &Path,
    state: &RepairInputs<'_>,
    backup: Option<(&Arc<dyn Disk>, &Path)>,
) -> Result<LogRepairPlan, StoreError> {
    let location = |disk: &Arc<dyn Disk>, dir: &Path| LogDir { disk: Arc::clone(disk), dir: dir.to_path_buf() };
    let files = files::Files::read(location(disk, dir), &state.facts)?;
    let source = backup.map(|(disk, dir)| files.source(location(disk, dir))).transpose()?;
    fill::plan(&files, state, source)
}

impl LogRepairPlan {
    /// The plan for a log that cannot be repaired.
    pub fn refused(why: String) -> Self {
        Self { obstacle: Some(why), ..Self::default() }
    }

    /// Whether the plan gives up any offsets.
    pub fn has_losses(&self) -> bool {
        self.mends.iter().any(|mend| matches!(mend.kind, RepairKind::Lost(_) | RepairKind::Truncated))
    }

    /// Whether [`apply`](Self::apply) leaves a sound log.
    pub fn is_complete(&self, losses: LossPolicy) -> bool {
        self.obstacle.is_none() && self.unknown.is_empty() && (losses == LossPolicy::Accept || !self.has_losses())
    }

    /// Whether [`apply_lossless`](Self::apply_lossless) changes anything.
    pub fn has_lossless_part(&self) -> bool {
        self.obstacle.is_none() && self.edits.has_lossless()
    }

    /// Carries out a complete plan, and removes the indexes and snapshots among `damaged`. The journal must be retired,
    /// because it refers to positions in segments. Returns the recovery point that fits the repaired log.
    pub fn apply(
        &self,
        disk: &Arc<dyn Disk>,
        dir: &Path,
        state: &RepairInputs<'_>,
        backup: Option<(&Arc<dyn Disk>, &Path)>,
        damaged: &[PathBuf],
    ) -> Result<Option<RecoveryPoint>, StoreError> {
        let location = LogDir { disk: Arc::clone(disk), dir: dir.to_path_buf() };
        derived::prepare_dir(&location, state.topic)?;
        self.edits.write(&location, backup, LossPolicy::Accept)?;
        derived::rebuild(&location, &state.facts, self.end, self.gaps_end, damaged)
    }

    /// Puts back only what becomes again byte for byte what it was. Every other file stays valid then.
    pub fn apply_lossless(
        &self,
        disk: &Arc<dyn Disk>,
        dir: &Path,
        state: &RepairInputs<'_>,
        backup: Option<(&Arc<dyn Disk>, &Path)>,
    ) -> Result<(), StoreError> {
        let location = LogDir { disk: Arc::clone(disk), dir: dir.to_path_buf() };
        derived::prepare_dir(&location, state.topic)?;
        self.edits.write(&location, backup, LossPolicy::Refuse)
    }
}

/// Creates the directory of a log if it is missing, and extends the segment at each base offset with zeros to its
/// length. The journal can then be replayed into the log, and what stays zero is ordinary damage.
pub fn make_room(disk: &Arc<dyn Disk>, dir: &Path, lengths: &SortedMap<Offset, u64>) -> Result<(), StoreError> {
    rewrite::extend(&LogDir { disk: Arc::clone(disk), dir: dir.to_path_buf() }, lengths)
}

/// Whether the segment at each base offset exists and has at least its length.
pub fn has_room(disk: &dyn Disk, dir: &Path, lengths: &SortedMap<Offset, u64>) -> Result<bool, StoreError> {
    for (base, length) in lengths {
        let path = dir.join(file_name(*base, FileKind::Log));
        match disk.size(&path) {
            Ok(size) if size >= *length => {}
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(StoreError::from_read(&path_text(&path), &error));
            }
            Ok(_) | Err(_) => return Ok(false),
        }
    }
    Ok(true)
}
