//! `oncelog cluster restore` and `leave`, and what they say.

use std::io::Write;
use std::sync::Arc;

use clap::Args;

use oncelog_cluster::backend::BucketObjects;
use oncelog_cluster::{
    AccessChanges, EmergencySnapshotUse, PartitionLoss, RestoreFencing, RestorePreview, RestoreRequest, RestoreResult,
    leave, preview, restore, restore_into,
};
use oncelog_config::{Cluster, Config, DeclaredAcl};
use oncelog_engine::Offset;
use oncelog_engine::access::Acl;
use oncelog_server::open_bucket;
use oncelog_tools::backup::effect_on_offsets;
use oncelog_tools::{repair, size};

use super::retries::waiting_target;
use super::{timestamp, with_cache};
use crate::doctor::DoctorError;
use crate::storage::{self, GapFlags};
use crate::table::escape;
use crate::values;

/// The partitions that are named when an earlier time is chosen.
const NAMED_LOSSES: usize = 20;
/// The users and the ACLs that are named of all that the restored state has. Those that change are all named.
const NAMED_RULES: usize = 50;

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct Restore {
    /// Restore the last saved state at or before TIME, such as 2026-03-01T12:00:00Z, without any later change; `cluster
    /// history` lists the states
    #[arg(long, value_name = "TIME", value_parser = values::unix_ms)]
    pub at: Option<i64>,
    #[command(flatten)]
    pub risks: Risks,
    /// Show what would be restored and what would be lost, and change nothing; exit 1 if the restore would be refused
    #[arg(long)]
    pub dry_run: bool,
    /// Copy the cluster to this empty bucket prefix and make the copy a new cluster; cluster.database must be empty,
    /// and cluster.bucket is only read
    #[arg(long, value_name = "BUCKET")]
    pub into: Option<String>,
    /// Do not fence clients; use this only if nothing was lost
    #[arg(long = "final", conflicts_with_all = ["gap", "changelog"])]
    pub is_final: bool,
    #[command(flatten)]
    pub gaps: GapFlags,
    /// Treat this transaction as committed if its marker is lost and its outcome is unknown; may be repeated
    #[arg(long, value_name = "PARTITION:OFFSET", value_parser = storage::transaction, requires = "accept_loss")]
    pub commit: Vec<(String, Offset)>,
    /// Treat this transaction as aborted if its marker is lost and its outcome is unknown; may be repeated
    #[arg(long, value_name = "PARTITION:OFFSET", value_parser = storage::transaction, requires = "accept_loss")]
    pub abort: Vec<(String, Offset)>,
    /// Treat this transaction as open if its outcome is unknown, so that the coordinator's state decides how it ends;
    /// may be repeated
    #[arg(long, value_name = "PARTITION:OFFSET", value_parser = storage::transaction, requires = "accept_loss")]
    pub open: Vec<(String, Offset)>,
}

/// The checks that an operator may waive, each by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct Risks {
    /// Give up the data that is missing or damaged
    #[arg(long)]
    accept_loss: bool,
    /// Do not check whether a leader is running on another database; make sure yourself that all brokers have stopped
    #[arg(long)]
    skip_leader_check: bool,
}

fn request(config: &Config, risks: Risks) -> RestoreRequest {
    RestoreRequest {
        skips_leader_check: risks.skip_leader_check,
        accepts_loss: risks.accept_loss,
        lease_ms: config.cluster.lease_ms.unsigned_abs(),
        checkpoint_interval_ms: config.cluster.checkpoint_interval_ms,
        ..RestoreRequest::default()
    }
}

pub(super) fn run_leave(config: &Config, risks: Risks) -> Result<String, String> {
    let request = request(config, risks);
    let id = with_cache(config, |setup, progress| leave(setup, request, progress).map_err(|error| error.to_string()))?;
    Ok(format!(
        "Cluster {id} is halted, and the bucket has all of it. Set cluster.database to an empty database, and run `oncelog \
         cluster restore`.\n"
    ))
}

impl Restore {
    pub(super) fn run(&self, config: &Config, out: &mut dyn Write) -> Result<(), DoctorError> {
        // The process ends with this command.
        let chosen = repair::chosen(&self.commit, &self.abort, &self.open).leak();
        let request = RestoreRequest {
            at_wall_ms: self.at,
            is_final: self.is_final,
            chosen,
            gap_size: self.gaps.options().size(),
            changelogs: self.gaps.changelog.clone().leak(),
            ..request(config, self.risks)
        };
        let target = self.into.as_deref().map(|url| open_target(&config.cluster, url));
        let target = target.transpose().map_err(DoctorError::Problem)?;
        let done = with_cache(config, |setup, progress| {
            let target = target.map(|target| waiting_target(target, setup));
            let unopposed = |outcome| RestorePreview { outcome, objections: Vec::new() };
            let done = match &target {
                _ if self.dry_run => preview(setup, request, target.as_ref(), progress),
                Some(target) => restore_into(setup, request, target, progress).map(unopposed),
                None => restore(setup, request, progress).map(unopposed),
            };
            done.map_err(|error| error.to_string())
        });
        let RestorePreview { outcome, objections } = done.map_err(DoctorError::Problem)?;
        for line in self.report(&outcome) {
            writeln!(out, "{line}")?;
        }
        if objections.is_empty() {
            return Ok(());
        }
        Err(DoctorError::Problem(format!("this restore would be refused: {}", objections.join("; "))))
    }

    fn report(&self, restored: &RestoreResult) -> Vec<String> {
        let done = if self.dry_run { "Would restore" } else { "Restored" };
        let what = match &self.into {
            Some(_) if self.dry_run => "a copy of cluster",
            Some(_) => "a copy as the new cluster",
            None => "cluster",
        };
        let bytes = size::decimal(restored.live_bytes);
        let mut lines = vec![format!("{done} {what} {} {}: {bytes}.", restored.cluster_id, extent(restored))];
        lines.extend(self.losses(restored));
        lines.extend(access_lines(restored));
        let fenced = if self.dry_run { "It would fence" } else { "It has fenced" };
        lines.push(match restored.fenced {
            RestoreFencing::Everybody => format!(
                "{fenced} all producers and group members, because something may be lost. Open transactions are aborted."
            ),
            RestoreFencing::Nobody => format!("{fenced} nobody, because this is a final move. Clients continue as after a restart."),
        });
        if restored.fenced == RestoreFencing::Everybody {
            lines.push(effect_on_offsets(self.gaps.options().size(), restored.lost_ends));
        }
        if self.dry_run {
            lines.extend(
                restored.undo_wall_ms.map(|at| format!("A restore with --at {} would undo it.", timestamp(at))),
            );
            lines.push("Nothing was changed.".to_owned());
        } else if let Some(url) = &self.into {
            lines.push(format!(
                "The original was only read. Start the new cluster's brokers with cluster.bucket = {url}."
            ));
        } else {
            lines.extend(restored.undo_wall_ms.map(|at| format!("To undo this, restore with --at {}.", timestamp(at))));
            lines.push("Start its brokers; brokers that are already waiting continue automatically.".to_owned());
        }
        lines
    }

    fn losses(&self, restored: &RestoreResult) -> Vec<String> {
        let mut lines = Vec::new();
        let lost = match (&self.into, self.dry_run) {
            (Some(_), _) => "is not in the copy",
            (None, true) => "would be lost",
            (None, false) => "is lost",
        };
        if restored.fenced == RestoreFencing::Everybody && restored.has_journal {
            lines.push(format!(
                "If the database is a copy that lagged behind, whatever was acknowledged after that time {lost}."
            ));
        } else if restored.fenced == RestoreFencing::Everybody {
            lines.push(format!("Whatever was acknowledged after that time {lost}."));
        }
        if let Some(wall_ms) = restored.later_wall_ms {
            let time = timestamp(wall_ms);
            lines.push(format!(
                "The bucket has a later state, from just before a topic's deletion. --at {time} restores it."
            ));
        }
        if let Some(wall_ms) = restored.led_until_wall_ms {
            let until = timestamp(wall_ms);
            lines.push(format!("A leader went on until {until} at least, and the end of its work {lost}."));
        }
        if let EmergencySnapshotUse::PassedOver(why) = restored.rescue {
            lines.push(format!(
                "A leader has saved other changes without its database, as a rescue. Data that is only in the rescue \
                 {lost}, because {why}. `oncelog cluster history` lists the rescue's time; pass that time to --at to \
                 restore the rescue instead."
            ));
        }
        lines.extend(restored.given_up.iter().map(|damage| format!("Given up: {damage}.")));
        if restored.missing_objects > 0 {
            let count = restored.missing_objects;
            lines.push(format!("The bucket lacks {count} of its objects, whose records are lost."));
            let whole = restored.whole_wall_ms.map(timestamp);
            lines.extend(whole.map(|time| format!("An earlier state is whole. --at {time} restores it.")));
        }
        lines.extend(restored.repairs.iter().flat_map(|log| log.lines.iter().cloned()));
        for log in restored.repairs.iter().filter(|log| !log.is_complete) {
            lines.push(format!("{} stays damaged: see the lines above, and run the restore again.", log.dir));
        }
        lines.extend(later_records(&restored.losses));
        lines
    }
}

fn extent(restored: &RestoreResult) -> String {
    let time = timestamp(restored.wall_ms);
    if restored.has_journal {
        format!("with all that the database still had, as of {time}")
    } else if restored.rescue == EmergencySnapshotUse::Used {
        format!("with all that its leader had saved, as of {time}")
    } else {
        format!("as of {time}")
    }
}

fn later_records(losses: &[PartitionLoss]) -> Vec<String> {
    if losses.is_empty() {
        return Vec::new();
    }
    let total = size::decimal(losses.iter().map(|loss| loss.bytes).sum());
    let mut lines = vec![format!("About {total} of later records are left out:")];
    let mut largest: Vec<&PartitionLoss> = losses.iter().collect();
    largest.sort_by_key(|loss| std::cmp::Reverse(loss.bytes));
    let named = largest.iter().take(NAMED_LOSSES);
    lines.extend(named.map(|loss| format!("  {}: {}", loss.partition, size::decimal(loss.bytes))));
    if losses.len() > NAMED_LOSSES {
        lines.push(format!("  and {} more partitions", losses.len() - NAMED_LOSSES));
    }
    lines
}

fn access_lines(restored: &RestoreResult) -> Vec<String> {
    let AccessChanges { revived_users, earlier_passwords, removed_users, revived_acls, removed_acls, users, acls } =
        &restored.access;
    let of_users = |users: &[String]| -> Vec<String> { users.iter().map(|user| escape(user)).collect() };
    let of_acls = |acls: &[Acl]| -> Vec<String> {
        acls.iter().map(|acl| escape(&DeclaredAcl(acl.clone()).to_string())).collect()
    };
    let mut lists = vec![
        ("Deleted users that come back", of_users(revived_users), usize::MAX),
        ("Users whose earlier password comes back", of_users(earlier_passwords), usize::MAX),
        ("Later users that are left out", of_users(removed_users), usize::MAX),
        ("Removed ACLs that come back", of_acls(revived_acls), usize::MAX),
        ("Later ACLs that are left out", of_acls(removed_acls), usize::MAX),
    ];
    if restored.fenced == RestoreFencing::Everybody {
        lists.push(("All restored users; repeat any later deletion or new password", of_users(users), NAMED_RULES));
        lists.push(("All restored ACLs; repeat any later change", of_acls(acls), NAMED_RULES));
    }
    let mut lines = Vec::new();
    for (heading, items, most) in lists.into_iter().filter(|(_, items, _)| !items.is_empty()) {
        lines.push(format!("{heading}:"));
        lines.extend(items.iter().take(most).map(|item| format!("  {item}")));
        if items.len() > most {
            lines.push(format!("  and {} more", items.len() - most));
        }
    }
    lines
}

/// The copy is reached with the same endpoint and credentials as the original.
fn open_target(settings: &Cluster, url: &str) -> Result<Arc<dyn BucketObjects>, String> {
    if is_within(url, settings.bucket.as_deref().unwrap_or_default()) {
        return Err("--into must name a prefix outside cluster.bucket, which is only read".to_owned());
    }
    let settings = Cluster { bucket: Some(url.to_owned()), ..settings.clone() };
    open_bucket(&settings).map_err(|why| format!("--into is checked like cluster.bucket: {why}"))
}

fn is_within(url: &str, outer: &str) -> bool {
    fn parts(url: &str) -> Vec<&str> {
        url.trim().split('/').filter(|part| !matches!(*part, "" | ".")).collect()
    }
    !outer.is_empty() && parts(url).starts_with(&parts(outer))
}

#[cfg(test)]
mod tests {
    use super::is_within;

    #[test]
    fn a_copy_stays_outside_the_originals_prefix() {
        for (into, original, expected) in [
            ("s3://b/prod", "s3://b/prod/", true),
            ("s3://b/prod/copy", "s3://b/prod", true),
            ("s3://b/copy", "s3://b", true),
            ("file:///mnt/./prod//copy", "file:///mnt/prod", true),
            ("s3://b/prod-copy", "s3://b/prod", false),
            ("s3://other/prod", "s3://b/prod", false),
        ] {
            assert_eq!(is_within(into, original), expected, "{into}");
        }
    }
}
