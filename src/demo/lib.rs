//! `oncelog demo` generates a light load in which transactions commit, abort, hang, time out and are fenced, so that
//! every dashboard has data. It keeps running across broker restarts. With `--verify` it checks instead that no
//! acknowledged transaction is lost.
//!
//! This crate is a Kafka client, and must not know the broker or the command line.

mod consumer;
mod counters;
mod faulty;
mod readers;
mod shop;
mod verify;
mod workload;

use std::convert::Infallible;
use std::future::Future;
use std::io::{self, Write};
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;
use tokio::time::{Instant, interval, sleep, timeout};

use oncelog_client::{BootstrapOptions, ClientError};

use workload::Workload;

const REPORT_INTERVAL: Duration = Duration::from_secs(10);
/// The backoff of a failed task doubles each time. It is reset once the task has run for `BACKOFF_RESET_AFTER`.
const MIN_BACKOFF: Duration = Duration::from_millis(250);
const MAX_BACKOFF: Duration = Duration::from_secs(4);
const BACKOFF_RESET_AFTER: Duration = Duration::from_secs(10);
/// Docker kills a container ten seconds after it has asked it to stop.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(8);

#[derive(Debug, thiserror::Error)]
pub enum DemoError {
    /// The demo ran for its whole duration without committing a transaction.
    #[error("no transaction was committed: {0}")]
    Idle(String),
    /// The readable records differ from the acknowledged ones, or could not be compared with them.
    #[error("{0}")]
    Unverified(String),
    /// The address, or the flags for TLS or SASL, cannot be used.
    #[error("{0}")]
    Flags(String),
    #[error("the demo cannot run: {0}")]
    System(#[from] io::Error),
}

pub enum DemoMode {
    Load,
    /// The file, or a default one, records the acknowledged transactions for the next run.
    Verify {
        state: Option<PathBuf>,
    },
}

/// Runs until `length` has passed, or until SIGTERM or SIGINT.
pub fn run<'a>(
    mode: DemoMode,
    bootstrap: BootstrapOptions,
    length: Option<Duration>,
    out: &'a mut (dyn Write + Send),
) -> Pin<Box<dyn Future<Output = Result<(), DemoError>> + 'a>> {
    match mode {
        DemoMode::Load => Box::pin(run_load(bootstrap, length, out)),
        DemoMode::Verify { state } => Box::pin(verify::run(bootstrap, length, state, out)),
    }
}

async fn run_load(
    bootstrap: BootstrapOptions,
    length: Option<Duration>,
    out: &mut (dyn Write + Send),
) -> Result<(), DemoError> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let workload = Arc::new(Workload::new(bootstrap));
    let mut tasks = JoinSet::new();
    shop::spawn_all(&workload, &mut tasks);
    faulty::spawn_all(&workload, &mut tasks);
    readers::spawn_all(&workload, &mut tasks);
    let began = Instant::now();
    let over = expired(length);
    tokio::pin!(over);
    let mut lines = interval(REPORT_INTERVAL);
    lines.tick().await;
    let interrupted = loop {
        tokio::select! {
            () = &mut over => break false,
            _ = terminate.recv() => break true,
            _ = interrupt.recv() => break true,
            _ = lines.tick() => writeln!(out, "{:>5} s: {}", began.elapsed().as_secs(), workload.counters)?,
        }
    };
    tasks.shutdown().await;
    match timeout(CLEANUP_TIMEOUT, workload.abort_open_transactions()).await {
        Ok(Ok(())) => {}
        Ok(Err(failure)) => writeln!(out, "open transactions are left to their timeout: {failure}")?,
        Err(_) => writeln!(out, "open transactions are left to their timeout: the broker does not respond")?,
    }
    let written = writeln!(out, "ended: {}", workload.counters);
    let idle = workload.counters.committed() == 0 && !interrupted;
    if idle { Err(DemoError::Idle(workload.counters.last_failure())) } else { Ok(written?) }
}

async fn expired(length: Option<Duration>) {
    match length {
        Some(length) => sleep(length).await,
        None => std::future::pending().await,
    }
}

/// Restarts a task after each failure. The result is boxed, so that all tasks are of one type.
fn forever<F>(workload: &Arc<Workload>, task: impl Fn(Arc<Workload>) -> F + Send + 'static) -> Boxed<()>
where
    F: Future<Output = Result<Infallible, ClientError>> + Send + 'static,
{
    Box::pin(restart(Arc::clone(workload), Box::new(move |workload| Box::pin(task(workload)))))
}

type Boxed<T> = Pin<Box<dyn Future<Output = T> + Send>>;
type Task = Box<dyn Fn(Arc<Workload>) -> Boxed<Result<Infallible, ClientError>> + Send>;

async fn restart(workload: Arc<Workload>, task: Task) {
    let mut pause = MIN_BACKOFF;
    loop {
        let began = Instant::now();
        let Err(failure) = task(Arc::clone(&workload)).await;
        workload.failed(&failure);
        if began.elapsed() > BACKOFF_RESET_AFTER {
            pause = MIN_BACKOFF;
        }
        sleep(pause).await;
        pause = (pause * 2).min(MAX_BACKOFF);
    }
}
