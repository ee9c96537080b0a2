//! Flags of `oncelog demo`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgAction, Args};

use super::{Credentials, values};
use crate::config::HostPort;

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct Demo {
    /// The bootstrap servers
    #[arg(long, value_name = "HOST:PORT,…", required = true, action = ArgAction::Set, value_delimiter = ',')]
    #[arg(allow_hyphen_values = true, value_parser = values::bootstrap)]
    pub bootstrap: Vec<HostPort>,
    /// Stop after N seconds (default: run until interrupted)
    #[arg(long = "seconds", value_name = "N", allow_hyphen_values = true, value_parser = values::seconds)]
    pub length: Option<Duration>,
    /// Instead of the demo, check that no acknowledged transaction is lost, partial or duplicated; exit 0 if none is
    #[arg(long)]
    pub verify: bool,
    /// Record acknowledged transactions in FILE, so that the next run checks them too
    #[arg(long, value_name = "FILE", requires = "verify")]
    pub state: Option<PathBuf>,
    #[command(flatten)]
    pub credentials: Credentials,
}
