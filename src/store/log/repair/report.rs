//! Describes the repair of one log for the operator.

use std::ops::Range;
use std::path::Path;

use oncelog_engine::coordinator::recover::LoadedRows;
use oncelog_engine::{Offset, Outcome};

use super::{IncompleteTxn, LogRepairPlan, LossPolicy, RepairKind, RepairStep, UnknownOutcome};

/// What the lines depend on, besides the plan.
pub struct ReportWording<'a> {
    /// They name the producers.
    pub rows: &'a LoadedRows,
    pub losses: LossPolicy,
    /// Why a backup that was named cannot help with this log.
    pub without_backup: Option<&'static str>,
    /// What becomes of an open transaction that has lost records.
    pub if_open: &'static str,
}

impl LogRepairPlan {
    /// Says what is done about each damaged place of the log in `dir`, and what that means for its transactions.
    pub fn lines(&self, dir: &Path, wording: &ReportWording<'_>) -> Vec<String> {
        let dir = dir.display().to_string();
        if let Some(why) = &self.obstacle {
            return vec![format!("cannot be repaired: {dir}: {why}")];
        }
        let mut lines: Vec<String> = self.mends.iter().map(|mend| self.mend_line(mend, wording)).collect();
        if self.is_complete(wording.losses) {
            lines.extend(self.markers.iter().map(|(offset, id, outcome)| {
                let kind = if *outcome == Outcome::Commit { "commit" } else { "abort" };
                format!("marker: {dir}: the {kind} marker of {} is written at offset {offset}", wording.writer(*id))
            }));
            lines.push(format!(
                "rebuild: {dir}: the indexes, snapshots and checkpoint files that do not fit its batches"
            ));
        }
        lines.extend(self.incomplete.iter().map(|incomplete| wording.incomplete_line(&dir, incomplete)));
        lines.extend(self.unnamed.iter().map(|offsets| {
            format!(
                "incomplete: {dir}: committed transactions that cannot be named may have lost records at {}; their \
                 records in other partitions and their consumer offsets stay",
                offsets_text(offsets)
            )
        }));
        lines.extend(self.unknown.iter().map(|UnknownOutcome { producer_id, offset, has_ended }| {
            let open =
                if *has_ended { "; --open does not apply, because the transaction has ended" } else { " or --open" };
            format!(
                "unknown: {dir}: no file shows how the transaction of {} at offset {offset} ended: find out from its \
                 other partitions or its application, and add --commit {dir}:{offset}, or the same with --abort{open}",
                wording.writer(*producer_id)
            )
        }));
        lines
    }

    fn mend_line(
        &self,
        RepairStep { place: (path, byte), offsets, kind }: &RepairStep,
        wording: &ReportWording<'_>,
    ) -> String {
        let place = format!("{} at byte {byte}", path.display());
        let named = offsets_text(offsets);
        match kind {
            RepairKind::InPlace if offsets.is_empty() => format!("put right: {place}: no offsets are missing"),
            RepairKind::InPlace => format!("put right: {place}: {named}, from what is left of the batch"),
            RepairKind::FromBackup if self.is_complete(wording.losses) => {
                format!("put back: {place}: {named}, from the backup")
            }
            RepairKind::FromBackup => format!("can be put back: {place}: {named}, from the backup"),
            RepairKind::Lost(why) => {
                let why = why.or(wording.without_backup).map(|why| format!("; {why}")).unwrap_or_default();
                format!("lost: {place}: {named}{why}")
            }
            RepairKind::Truncated => {
                format!(
                    "lost: {place}: everything from offset {} on, which is not known to have been flushed",
                    offsets.start
                )
            }
        }
    }
}

impl ReportWording<'_> {
    fn incomplete_line(&self, dir: &str, incomplete: &IncompleteTxn) -> String {
        let IncompleteTxn { producer_id, offset, outcome, is_certain } = *incomplete;
        let writer = self.writer(producer_id);
        let lost = if is_certain { "has lost records" } else { "may have lost records" };
        match outcome {
            Some(_) => format!("incomplete: {dir}: the committed transaction of {writer} at offset {offset} {lost}"),
            None => {
                format!(
                    "incomplete: {dir}: the open transaction of {writer} at offset {offset} {lost}; {}",
                    self.if_open
                )
            }
        }
    }

    fn writer(&self, producer_id: i64) -> String {
        let mut txns = self.rows.txns.iter();
        match txns.find(|(_, txn)| [txn.producer.id, txn.previous_producer_id].contains(&producer_id)) {
            Some((id, _)) => format!("{:?}", id.as_str()),
            None => format!("producer id {producer_id}"),
        }
    }
}

fn offsets_text(offsets: &Range<Offset>) -> String {
    match offsets.end.saturating_sub(1) {
        _ if offsets.end == Offset::MAX => format!("offsets from {} on", offsets.start),
        last if last == offsets.start => format!("offset {last}"),
        last => format!("offsets {} to {last}", offsets.start),
    }
}
