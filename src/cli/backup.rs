//! Flags of `oncelog backup` and `oncelog restore`.

use std::path::PathBuf;

use clap::Args;

use super::{Credentials, values};
use crate::config::HostPort;

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct Backup {
    /// The directory to write the backup to; it must be empty or not exist
    #[arg(value_name = "TARGET")]
    pub target: PathBuf,
    /// The broker's admin port (default: admin.bind)
    #[arg(long, value_name = "HOST:PORT", allow_hyphen_values = true, value_parser = values::admin)]
    pub admin: Option<HostPort>,
    /// Keep the copy even if the broker's files are damaged
    #[arg(long)]
    pub even_damaged: bool,
    #[command(flatten)]
    pub credentials: Credentials,
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of the command")]
pub struct Restore {
    /// The directory that `oncelog backup` created
    #[arg(value_name = "BACKUP")]
    pub backup: PathBuf,
    /// The empty directory to restore into (default: data_dir)
    #[arg(value_name = "DATA_DIR")]
    pub data_dir: Option<PathBuf>,
    /// Delete a stopped broker's data in DATA_DIR after the backup is verified; other files are kept
    #[arg(long)]
    pub replace: bool,
    /// Restore a partition's files even if they have changed since the backup, so that they can be repaired
    #[arg(long, conflicts_with = "replace")]
    pub even_damaged: bool,
}
