//! `oncelog doctor` checks that clients can connect to the addresses that a broker advertises. It prints one line for
//! each step, and for each problem a sentence that names the setting to change.

mod hops;
mod report;
mod transaction;

use std::io::{self, Write};
use std::pin::pin;
use std::time::Duration;

use crate::servers::Servers;
use clap::Args;
use tokio::time::{Instant, timeout_at};

use oncelog_client::BootstrapOptions;
use oncelog_config::{Cluster, ConfigError};

use crate::broker::run_to_end;
use crate::{Credentials, cluster, values};
pub(crate) use report::Report;

/// The part of the timeout that is reserved for deleting the trial's topic and group.
const CLEANUP_TIME: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct Doctor {
    #[command(flatten)]
    pub servers: Servers,
    /// Also commit one transaction, abort another, and check what a consumer reads
    #[arg(long)]
    pub transaction: bool,
    /// Give up after N seconds, or after a duration such as 2m
    #[arg(long = "timeout-s", alias = "timeout", value_name = "N", default_value = "30", allow_hyphen_values = true)]
    #[arg(value_parser = values::seconds)]
    pub timeout: Duration,
    #[command(flatten)]
    pub credentials: Credentials,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum DoctorError {
    #[error("{0}")]
    Problem(String),
    /// The report could not be written, or the runtime could not be created.
    #[error("the report cannot be written: {0}")]
    Output(#[from] io::Error),
}

/// Runs the checks and writes the report. Returns the first problem as the error. If the settings at hand are those
/// of a `cluster`, its database and bucket come first. A client's machine need not have valid settings.
pub(crate) fn run(
    flags: &Doctor,
    cluster: Result<&Cluster, &ConfigError>,
    out: &mut (dyn Write + Send),
) -> Result<(), DoctorError> {
    if flags.transaction {
        flags.servers.announce();
    }
    let addresses = flags.servers.addresses().map_err(DoctorError::Problem)?;
    let bootstrap = flags.credentials.bootstrap(&addresses).map_err(DoctorError::Problem)?;
    let mut report = Report::new(out);
    match cluster {
        Ok(cluster) if cluster.is_enabled => cluster::check(cluster, &mut report),
        Ok(_) => {}
        Err(_) => {
            report.heading("the broker's settings here".to_owned());
            report.note("they are invalid, so no database or bucket is checked: `oncelog config` says why");
        }
    }
    run_to_end(pin!(check(flags, bootstrap, &mut report)))?;
    report.finish()
}

async fn check(flags: &Doctor, bootstrap: BootstrapOptions, report: &mut Report<'_>) {
    let deadline = Instant::now() + flags.timeout;
    if timeout_at(deadline, hops::check(&bootstrap, report)).await.is_err() {
        report.timed_out(flags.timeout);
    }
    if flags.transaction && !report.has_failed() {
        let trial = transaction::Trial::new(bootstrap);
        let until = deadline.checked_sub(CLEANUP_TIME.min(flags.timeout / 4)).unwrap_or(deadline);
        if timeout_at(until, trial.run(report)).await.is_err() {
            report.timed_out(flags.timeout);
        }
        if timeout_at(deadline, trial.clean(report)).await.is_err() {
            report.note("there was no time left to remove the topic and the group");
        }
    }
}
