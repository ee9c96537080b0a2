//! What `oncelog repair` prints.

use std::path::Path;

use oncelog_store::log::repair::ReportWording;

use super::RepairOptions;
use super::plan::Plan;

/// Describes the damage and what will be done about it.
pub(super) fn plan(plan: &Plan<'_>) -> String {
    let mut lines: Vec<String> = plan.other.iter().map(|finding| format!("damaged: {finding}")).collect();
    for log in &plan.logs {
        lines.extend(log.damage.iter().map(|finding| format!("damaged: {finding}")));
        let backup = (plan.backup.is_some() && log.backup_dir.is_none()).then_some("the backup has no such log");
        let if_open = "abort it with `oncelog txn abort`";
        let wording = ReportWording { rows: &plan.found.rows, losses: plan.losses, without_backup: backup, if_open };
        lines.extend(log.plan.lines(&log.dir, &wording));
    }
    lines.iter().map(|line| format!("{line}\n")).collect()
}

/// Returns the last line. It is an error if damage remains.
pub(super) fn verdict(plan: &Plan<'_>, root: &Path, options: &RepairOptions) -> Result<String, String> {
    let root = root.display();
    let repaired = plan.complete().count();
    let partitions = |count: usize| format!("{count} partition{}", if count == 1 { "" } else { "s" });
    let done = match (repaired, options.dry_run) {
        (0, _) if plan.logs.is_empty() && plan.other.is_empty() => return Ok(format!("{root}: nothing is damaged\n")),
        (_, true) => format!("{root}: nothing was changed; {} can be repaired", partitions(repaired)),
        (_, false) => format!("{root}: {} repaired", partitions(repaired)),
    };
    let left: Vec<_> = plan.logs.iter().filter(|log| !log.plan.is_complete(plan.losses)).collect();
    if left.is_empty() && plan.other.is_empty() {
        let kept = "; removed bytes are kept in .removed files. Start the broker.";
        return Ok(format!("{done}{}\n", if options.dry_run { "" } else { kept }));
    }
    let advice = match (left.iter().any(|log| log.plan.has_losses()) && !options.give_up, &options.from) {
        (true, None) => "add --from BACKUP to put the lost offsets back, or --give-up to continue without them",
        (true, Some(_)) => "try another backup, or keep --from and add --give-up to continue without the lost offsets",
        (false, _) => "see the lines above",
    };
    Err(format!("{done}, and damage remains: {advice}"))
}
