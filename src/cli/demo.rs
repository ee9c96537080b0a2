//! Flags of `oncelog demo`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgAction, Args};

use super::{Credentials, values};
use crate::config::HostPort;

/// Where the demo puts its load, and for how long.
#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct Demo {
    /// Where it connects first
    #[arg(long, value_name = "HOST:PORT,…", required = true, action = ArgAction::Set, value_delimiter = ',')]
    #[arg(allow_hyphen_values = true, value_parser = values::bootstrap)]
    pub bootstrap: Vec<HostPort>,
    /// Stop after N seconds, not only when told to
    #[arg(long = "seconds", value_name = "N", allow_hyphen_values = true, value_parser = values::seconds)]
    pub length: Option<Duration>,
    /// Check instead that no answered transaction is lost, torn or there twice; exit 0 if so
    #[arg(long)]
    pub verify: bool,
    /// Remember what was answered in FILE; the next run checks it too
    #[arg(long, value_name = "FILE", requires = "verify")]
    pub state: Option<PathBuf>,
    /// TLS and authentication.
    #[command(flatten)]
    pub credentials: Credentials,
}
