//! Flags of `oncelog backup` and `oncelog restore`.

use std::path::PathBuf;

use clap::Args;

use super::{Credentials, values};
use crate::config::HostPort;

/// Where the copy goes.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct Backup {
    /// The directory that is to hold the copy; it must not exist yet, or be empty
    #[arg(value_name = "TARGET")]
    pub target: PathBuf,
    /// The broker's admin port; admin.bind if it is not given
    #[arg(long, value_name = "HOST:PORT", allow_hyphen_values = true, value_parser = values::admin)]
    pub admin: Option<HostPort>,
    /// TLS and authentication.
    #[command(flatten)]
    pub credentials: Credentials,
}

/// What is put where.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct Restore {
    /// The directory that `oncelog backup` made
    #[arg(value_name = "BACKUP")]
    pub backup: PathBuf,
    /// The empty directory that the broker will be started on; data_dir if it is not given
    #[arg(value_name = "DATA_DIR")]
    pub data_dir: Option<PathBuf>,
    /// Remove the data that a stopped broker has left in DATA_DIR, once the backup is known to be sound; other files stay
    #[arg(long)]
    pub replace: bool,
}
