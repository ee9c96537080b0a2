//! What `oncelog repair` prints.

use std::ops::Range;
use std::path::Path;

use oncelog_engine::{Offset, Outcome};
use oncelog_store::log::repair::{Incomplete, Mend, MendKind};

use super::Repair;
use super::plan::{DamagedLog, Plan};

/// Describes the damage and what will be done about it.
pub(super) fn plan(plan: &Plan<'_>) -> String {
    let mut lines: Vec<String> = plan.other.iter().map(|finding| format!("damaged: {finding}")).collect();
    for log in &plan.logs {
        let dir = log.dir.display();
        lines.extend(log.damage.iter().map(|finding| format!("damaged: {finding}")));
        if let Some(why) = &log.plan.obstacle {
            lines.push(format!("cannot be repaired: {dir}: {why}"));
            continue;
        }
        lines.extend(log.plan.mends.iter().map(|mend| mend_line(plan, log, mend)));
        if log.plan.is_complete(plan.losses) {
            lines.extend(log.plan.markers.iter().map(|(offset, id, outcome)| {
                let kind = if *outcome == Outcome::Commit { "commit" } else { "abort" };
                format!("marker: {dir}: the {kind} marker of {} is written at offset {offset}", writer(plan, *id))
            }));
            lines.push(format!(
                "rebuild: {dir}: the indexes, snapshots and checkpoint files that do not fit its batches"
            ));
        }
        lines.extend(log.plan.incomplete.iter().map(|incomplete| incomplete_line(plan, log, incomplete)));
        lines.extend(log.plan.unnamed.iter().map(|offsets| {
            format!(
                "incomplete: {dir}: committed transactions that cannot be named may have lost records at {}; their \
                 records in other partitions and their consumer offsets stay",
                offsets_text(offsets)
            )
        }));
        lines.extend(log.plan.unknown.iter().map(|(id, offset)| {
            format!(
                "unknown: {dir}: nothing tells how the transaction of {} at offset {offset} ended: find out from its other \
                 partitions or its application, and add --commit {dir}:{offset}, or the same with --abort or --open",
                writer(plan, *id)
            )
        }));
    }
    lines.iter().map(|line| format!("{line}\n")).collect()
}

fn mend_line(plan: &Plan<'_>, log: &DamagedLog<'_>, Mend { place: (path, byte), offsets, kind }: &Mend) -> String {
    let place = format!("{} at byte {byte}", path.display());
    let named = offsets_text(offsets);
    match kind {
        MendKind::InPlace if offsets.is_empty() => format!("put right: {place}: no offsets are missing"),
        MendKind::InPlace => format!("put right: {place}: {named}, from what is left of the batch"),
        MendKind::FromBackup if log.plan.is_complete(plan.losses) => {
            format!("put back: {place}: {named}, from the backup")
        }
        MendKind::FromBackup => format!("can be put back: {place}: {named}, from the backup"),
        MendKind::Lost(why) => {
            let lacks = (plan.backup.is_some() && log.backup_dir.is_none()).then_some("the backup has no such log");
            format!("lost: {place}: {named}{}", why.or(lacks).map(|why| format!("; {why}")).unwrap_or_default())
        }
        MendKind::Truncated => {
            format!(
                "lost: {place}: everything from offset {} on, which is not known to have been flushed",
                offsets.start
            )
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

fn incomplete_line(plan: &Plan<'_>, log: &DamagedLog<'_>, incomplete: &Incomplete) -> String {
    let Incomplete { producer_id, offset, outcome, is_certain } = *incomplete;
    let dir = log.dir.display();
    let writer = writer(plan, producer_id);
    let lost = if is_certain { "has lost records" } else { "may have lost records" };
    match outcome {
        Some(_) => format!("incomplete: {dir}: the committed transaction of {writer} at offset {offset} {lost}"),
        None => format!(
            "incomplete: {dir}: the open transaction of {writer} at offset {offset} {lost}; abort it with `oncelog txn abort`"
        ),
    }
}

fn writer(plan: &Plan<'_>, producer_id: i64) -> String {
    let mut txns = plan.found.rows.txns.iter();
    match txns.find(|(_, txn)| [txn.producer.id, txn.previous_producer_id].contains(&producer_id)) {
        Some((id, _)) => format!("{:?}", id.as_str()),
        None => format!("producer id {producer_id}"),
    }
}

/// Returns the last line. It is an error if damage remains.
pub(super) fn verdict(plan: &Plan<'_>, root: &Path, flags: &Repair) -> Result<String, String> {
    let root = root.display();
    let repaired = plan.complete().count();
    let partitions = |count: usize| format!("{count} partition{}", if count == 1 { "" } else { "s" });
    let done = match (repaired, flags.dry_run) {
        (0, _) if plan.logs.is_empty() && plan.other.is_empty() => return Ok(format!("{root}: nothing is damaged\n")),
        (_, true) => format!("{root}: nothing was changed; {} can be repaired", partitions(repaired)),
        (_, false) => format!("{root}: {} repaired", partitions(repaired)),
    };
    let left: Vec<_> = plan.logs.iter().filter(|log| !log.plan.is_complete(plan.losses)).collect();
    if left.is_empty() && plan.other.is_empty() {
        let kept = "; removed bytes are kept in .removed files. Start the broker.";
        return Ok(format!("{done}{}\n", if flags.dry_run { "" } else { kept }));
    }
    let advice = match (left.iter().any(|log| log.plan.has_losses()) && !flags.give_up, &flags.from) {
        (true, None) => "add --from BACKUP to put the lost offsets back, or --give-up to go on without them",
        (true, Some(_)) => "try another backup, or keep --from and add --give-up to go on without the lost offsets",
        (false, _) => "see the lines above",
    };
    Err(format!("{done}, and damage remains: {advice}"))
}
