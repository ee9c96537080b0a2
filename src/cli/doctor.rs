//! Flags of `oncelog doctor`.

use std::time::Duration;

use clap::{ArgAction, Args};

use super::{Credentials, values};
use crate::config::HostPort;

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct Doctor {
    /// The bootstrap servers
    #[arg(long, value_name = "HOST:PORT,…", default_value = "localhost:9092", action = ArgAction::Set, value_delimiter = ',')]
    #[arg(allow_hyphen_values = true, value_parser = values::bootstrap)]
    pub bootstrap: Vec<HostPort>,
    /// Also commit one transaction, abort another, and check what a consumer reads
    #[arg(long)]
    pub transaction: bool,
    /// Give up after N seconds
    #[arg(long = "timeout-s", value_name = "N", default_value = "30", allow_hyphen_values = true)]
    #[arg(value_parser = values::seconds)]
    pub timeout: Duration,
    #[command(flatten)]
    pub credentials: Credentials,
}
