//! `oncelog demo --verify` checks that every acknowledged transaction is readable, complete and not duplicated,
//! whatever happens to the broker during a run or between runs.

mod acks;
mod checker;
mod reader;
mod shared;
mod writer;

use std::convert::Infallible;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use oncelog_client::BootstrapOptions;

use super::workload::every;
use super::{DemoError, REPORT_INTERVAL, expired};
use acks::StateFile;
use checker::Findings;
use shared::SharedState;

const WRITERS: usize = 4;
/// If this process is killed, the acknowledgments of the last interval may not be saved.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);
/// The time allowed for the writers to finish, and again for retrying the final check.
const FINISH_TIMEOUT: Duration = Duration::from_secs(60);

/// Writes and checks until the duration has passed or a signal arrives, and then runs a final check.
pub(super) async fn run(
    bootstrap: BootstrapOptions,
    length: Option<Duration>,
    state: Option<PathBuf>,
    out: &mut (dyn Write + Send),
) -> Result<(), DemoError> {
    let mut signals = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    let path = match state {
        Some(path) => path,
        None => acks::default_path(bootstrap.addresses.first()).map_err(DemoError::Unverified)?,
    };
    let (mut state_file, acks) = StateFile::open(&path).map_err(DemoError::Unverified)?;
    let before = acks.answered();
    match before {
        0 => writeln!(out, "acknowledged transactions are recorded in {}", path.display())?,
        _ => writeln!(out, "{before} transactions of earlier runs are checked too, as recorded in {}", path.display())?,
    }
    let shared = Arc::new(SharedState::new(bootstrap, acks));
    let mut writers = JoinSet::new();
    for writer in 0..WRITERS {
        writers.spawn(writer::write(Arc::clone(&shared), writer));
    }
    let mut monitor = Monitor { shared: &shared, began: Instant::now(), out, first_failure: None };
    let was_interrupted = tokio::select! {
        ended = save_periodically(&shared, &mut state_file) => match ended? {},
        ended = monitor.run() => match ended? {},
        () = interrupted(&mut signals) => true,
        () = expired(length) => false,
    };
    shared.close();
    if shared.acks().cluster_id.is_none() {
        // No broker was reached in this run or an earlier one, so there is nothing to check.
        return if was_interrupted { Ok(()) } else { Err(DemoError::Idle(shared.last_failure().unwrap_or_default())) };
    }
    let last = tokio::select! {
        last = finish(&shared, &mut writers) => last,
        () = interrupted(&mut signals) => Err("asked to stop a second time".to_owned()),
    };
    state_file.save(&shared.acks())?;
    let findings = last.map_err(|why| unchecked(&shared, &path, &why))?;
    monitor.conclude(&findings)?;
    let idle = findings.answered == before && !was_interrupted;
    if idle { Err(DemoError::Idle(shared.last_failure().unwrap_or_default())) } else { Ok(()) }
}

async fn interrupted((terminate, interrupt): &mut (Signal, Signal)) {
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
}

/// Saves the state periodically. Fails when the cluster id changes.
async fn save_periodically(shared: &SharedState, state_file: &mut StateFile) -> Result<Infallible, DemoError> {
    let mut ticks = every(SAVE_INTERVAL);
    loop {
        ticks.tick().await;
        state_file.save(&shared.acks())?;
        if shared.other_cluster().is_some() {
            return Err(unchecked(shared, state_file.path(), ""));
        }
    }
}

/// Builds the error for a check that could not run.
fn unchecked(shared: &SharedState, path: &Path, why: &str) -> DemoError {
    let acks = shared.acks();
    let path = path.display();
    let answered = acks.answered();
    let known = acks.cluster_id.unwrap_or_default();
    DemoError::Unverified(match shared.other_cluster() {
        Some(other_cluster) => format!(
            "another cluster ({other_cluster}) responds now: the data directory was replaced, or the address belongs \
             to another broker. {answered} transactions were acknowledged by cluster {known} and are not checked; \
             remove {path} to start over"
        ),
        None => format!(
            "{answered} transactions were acknowledged and could not be checked at the end: {why}. {path} has them for the next run"
        ),
    })
}

/// Waits for the writers, and runs the final check. It retries, because the broker may be down.
async fn finish(shared: &SharedState, writers: &mut JoinSet<()>) -> Result<Findings, String> {
    let all = async { while writers.join_next().await.is_some() {} };
    if timeout(FINISH_TIMEOUT, all).await.is_err() {
        writers.shutdown().await;
    }
    let began = Instant::now();
    loop {
        match reader::check(shared).await {
            Ok(findings) => return Ok(findings),
            Err(failure) if shared.other_cluster().is_some() || began.elapsed() > FINISH_TIMEOUT => {
                return Err(failure.to_string());
            }
            Err(_) => sleep(SAVE_INTERVAL).await,
        }
    }
}

/// Runs checks repeatedly and prints their results.
struct Monitor<'a> {
    shared: &'a SharedState,
    began: Instant,
    out: &'a mut (dyn Write + Send),
    /// The first check that found something wrong.
    first_failure: Option<String>,
}

impl Monitor<'_> {
    async fn run(&mut self) -> Result<Infallible, DemoError> {
        loop {
            let began = Instant::now();
            let checked = reader::check(self.shared).await;
            let at = self.began.elapsed().as_secs();
            match checked {
                Ok(findings) => self.print(&format!("{at:>5} s"), &findings)?,
                Err(failure) => writeln!(self.out, "{at:>5} s: waiting for the broker: {failure}")?,
            }
            // Reading the whole topic can take long, so the pause grows with it to limit the load on the broker.
            sleep(REPORT_INTERVAL.max(began.elapsed().saturating_mul(5))).await;
        }
    }

    fn print(&mut self, when: &str, findings: &Findings) -> Result<(), DemoError> {
        if !findings.are_good() && self.first_failure.is_none() {
            self.first_failure = Some(format!("{}: {findings}", when.trim_start()));
        }
        findings.problems.iter().try_for_each(|what| writeln!(self.out, "         {what}"))?;
        Ok(writeln!(self.out, "{when}: {findings}")?)
    }

    fn conclude(&mut self, findings: &Findings) -> Result<(), DemoError> {
        self.print("ended", findings)?;
        match &self.first_failure {
            None => Ok(()),
            Some(_) if !findings.are_good() => Err(DemoError::Unverified(findings.to_string())),
            Some(before) => {
                Err(DemoError::Unverified(format!("the final check passed, but an earlier one failed at {before}")))
            }
        }
    }
}
