//! The flags of the commands that work on a data directory, whose work is in `oncelog_tools`.

use std::path::PathBuf;

use clap::Args;

use oncelog_config::HostPort;
use oncelog_engine::Offset;
use oncelog_engine::catalog::check_name;
use oncelog_engine::log::restore_gaps::MAX_GAP_OFFSETS;
use oncelog_tools::backup::{BackupOptions, GapOptions, RestoreOptions};
use oncelog_tools::repair::RepairOptions;
use oncelog_tools::verify::VerifyOptions;

use crate::{Credentials, values};

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[expect(clippy::struct_excessive_bools, reason = "one field per flag")]
pub(crate) struct Backup {
    /// The directory to write the backup to; it must be empty or not exist
    #[arg(value_name = "TARGET")]
    pub target: PathBuf,
    /// The broker's admin port (default: admin.bind)
    #[arg(long, value_name = "HOST:PORT", allow_hyphen_values = true, value_parser = values::admin)]
    pub admin: Option<HostPort>,
    /// Keep the copy even if the broker's files are damaged
    #[arg(long)]
    pub even_damaged: bool,
    /// Share closed segments with the broker instead of copying them, for a backup that you move elsewhere at once
    #[arg(long)]
    pub link: bool,
    #[command(flatten)]
    pub credentials: Credentials,
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of the command")]
pub(crate) struct Restore {
    /// The directory that `oncelog backup` created
    #[arg(value_name = "BACKUP")]
    pub backup: PathBuf,
    /// The empty directory to restore into (default: data_dir)
    #[arg(value_name = "DATA_DIR")]
    pub data_dir: Option<PathBuf>,
    /// Delete a stopped broker's data in DATA_DIR after the backup is copied and verified; other files are kept
    #[arg(long)]
    pub replace: bool,
    /// Delete that data before the copy, if the disk has no room for both; a copy that fails then leaves neither
    #[arg(long, requires = "replace")]
    pub delete_first: bool,
    /// Restore a partition's files even if they have changed since the backup, so that they can be repaired
    #[arg(long, conflicts_with = "replace")]
    pub even_damaged: bool,
    /// Do not fence clients; use this only if the broker acknowledged nothing after the backup was taken
    #[arg(long = "final", conflicts_with_all = ["even_damaged", "gap", "changelog"])]
    pub is_final: bool,
    #[command(flatten)]
    pub gaps: GapFlags,
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct MarkRestored {
    /// The data directory that was restored from a snapshot or a copy; mark it before its broker starts (default:
    /// data_dir)
    #[arg(value_name = "DIR")]
    pub dir: Option<PathBuf>,
    #[command(flatten)]
    pub gaps: GapFlags,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
pub(crate) struct GapFlags {
    /// Skip this many offsets in each partition, so that the offsets of lost records are not reused; 0 reuses them
    #[arg(long, value_name = "OFFSETS", value_parser = clap::value_parser!(i64).range(0..=MAX_GAP_OFFSETS))]
    pub gap: Option<i64>,
    /// Treat this topic as a Kafka Streams changelog, so that a Fetch at a skipped offset fails and the store is
    /// rebuilt; may be repeated
    #[arg(long, value_name = "TOPIC", value_parser = topic)]
    pub changelog: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[expect(clippy::struct_excessive_bools, reason = "one field per flag")]
pub(crate) struct Verify {
    /// A stopped broker's data directory, a backup or a copy (default: data_dir)
    #[arg(value_name = "DIR")]
    pub dir: Option<PathBuf>,
    /// If nothing is damaged, allow a broker to start on a file-by-file copy, and mark the copy as restored unless
    /// --final is given
    #[arg(long)]
    pub accept_copy: bool,
    /// Accept the copy even if it is damaged
    #[arg(long, requires = "accept_copy")]
    pub even_damaged: bool,
    /// Do not fence clients; use this only if the broker acknowledged nothing after the copy was taken
    #[arg(long = "final", requires = "accept_copy", conflicts_with = "even_damaged")]
    pub is_final: bool,
    /// Print the findings as JSON
    #[arg(long, short = 'J')]
    pub json: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[expect(clippy::struct_excessive_bools, reason = "one field per flag")]
pub(crate) struct Repair {
    /// A stopped broker's data directory (default: data_dir)
    #[arg(value_name = "DIR")]
    pub dir: Option<PathBuf>,
    /// Restore damaged or missing batches from this backup
    #[arg(long, value_name = "BACKUP")]
    pub from: Option<PathBuf>,
    /// Replace batches that cannot be recovered with a gap; their records are lost, and later records keep their
    /// offsets
    #[arg(long)]
    pub give_up: bool,
    /// Treat this transaction as committed if its marker is lost and its outcome is unknown; may be repeated
    #[arg(long, value_name = "PARTITION:OFFSET", value_parser = transaction, requires = "give_up")]
    pub commit: Vec<(String, Offset)>,
    /// Treat this transaction as aborted if its marker is lost and its outcome is unknown; may be repeated
    #[arg(long, value_name = "PARTITION:OFFSET", value_parser = transaction, requires = "give_up")]
    pub abort: Vec<(String, Offset)>,
    /// Treat this transaction as still open if its outcome is unknown; may be repeated
    #[arg(long, value_name = "PARTITION:OFFSET", value_parser = transaction, requires = "give_up")]
    pub open: Vec<(String, Offset)>,
    /// Print the plan and change nothing
    #[arg(long)]
    pub dry_run: bool,
}

impl Backup {
    pub(crate) fn options(&self) -> BackupOptions {
        let Self { target, even_damaged, link, .. } = self.clone();
        BackupOptions { target, even_damaged, link }
    }
}

impl Restore {
    pub(crate) fn options(&self) -> RestoreOptions {
        let Self { backup, replace, delete_first, even_damaged, is_final, gaps, .. } = self.clone();
        RestoreOptions { backup, replace, delete_first, even_damaged, is_final, gaps: gaps.options() }
    }
}

impl GapFlags {
    pub(crate) fn options(&self) -> GapOptions {
        GapOptions { gap: self.gap, changelog: self.changelog.clone() }
    }
}

impl Verify {
    pub(crate) fn options(&self) -> VerifyOptions {
        let Self { accept_copy, even_damaged, is_final, json, .. } = self.clone();
        VerifyOptions { accept_copy, even_damaged, is_final, json }
    }
}

impl Repair {
    pub(crate) fn options(&self) -> RepairOptions {
        let Self { from, give_up, commit, abort, open, dry_run, .. } = self.clone();
        RepairOptions { from, give_up, commit, abort, open, dry_run }
    }
}

fn topic(name: &str) -> Result<String, String> {
    check_name(name).map(|()| name.to_owned()).map_err(|_| "no topic can have this name".to_owned())
}

pub(crate) fn transaction(text: &str) -> Result<(String, Offset), String> {
    let parsed = text.rsplit_once(':').and_then(|(dir, offset)| Some((dir.to_owned(), offset.parse().ok()?)));
    parsed
        .ok_or_else(|| "expected a partition and an offset as the plan prints them, such as payments-0:120".to_owned())
}
