//! Runs the broker as a process, from startup until a signal requests shutdown.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::Instrument;

use oncelog_config::Config;

use super::serving::log_ports;
use super::startup::{Progress, open, stage};
use super::threads::thread;
use super::{BrokerDependencies, RunningBroker, StartError, missing_data, restart};

/// Signals within this time count as one, because a terminal and a parent process may both forward the same signal.
const DEBOUNCE: Duration = Duration::from_secs(1);
/// How long a cluster's broker that does not serve as the leader may take to leave, or to recover and then resign.
const LEAVING: Duration = Duration::from_secs(1);

/// Runs the broker until SIGTERM or SIGINT, then shuts it down cleanly. A second signal interrupts the shutdown.
pub async fn serve(config: Config, dependencies: BrokerDependencies) -> Result<(), StartError> {
    let failed = |error| StartError(format!("cannot register signal handlers: {error}"));
    let listen = |kind| signal(kind).map_err(failed);
    let mut signals = (listen(SignalKind::terminate())?, listen(SignalKind::interrupt())?);
    restart::register_signals().map_err(failed)?;
    let (stop, stopping) = oneshot::channel::<()>();
    let second_signal = async {
        if !restart::is_stop_requested() {
            next(&mut signals).await;
        }
        tracing::info!("asked to stop: finishing what is under way");
        drop(stop);
        let first = Instant::now();
        while first.elapsed() < DEBOUNCE {
            next(&mut signals).await;
        }
    };
    // Dropping the sender is the request to stop.
    let stopping = async { stopping.await.unwrap_or_default() };
    tokio::select! {
        ended = run(config, dependencies, stopping) => ended,
        () = second_signal => Err(StartError("asked to stop a second time: ended without finishing".to_owned())),
    }
}

async fn next((terminate, interrupt): &mut (Signal, Signal)) {
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
}

/// Runs the broker until `stop` completes, then shuts it down.
async fn run(
    config: Config,
    dependencies: BrokerDependencies,
    stop: impl Future<Output = ()>,
) -> Result<(), StartError> {
    let reported = config.clone();
    let progress = Arc::new(Progress::default());
    let mut stop = pin!(stop);
    let mut starting = pin!(start_in_background(config, dependencies, Arc::clone(&progress)));
    let started = tokio::select! {
        biased;
        started = starting.as_mut() => started?,
        () = stop.as_mut() => {
            progress.is_leaving.store(true, Ordering::Relaxed);
            let started = match (progress.is_listening.load(Ordering::SeqCst), reported.cluster.is_enabled) {
                // Once a port is open clients may have been served, and the rest of startup is short.
                (true, _) => starting.await?,
                (false, true) => tokio::time::timeout(LEAVING, starting).await.unwrap_or(Ok(None))?,
                (false, false) => {
                    tracing::info!(target: "oncelog::server", "stopped before any client was served: the next startup repeats the recovery");
                    None
                }
            };
            let Some(running) = started else { return Ok(()) };
            return running.stop().await;
        }
    };
    let Some(running) = started else { return Ok(()) };
    log_ports(&reported, &running.listening, running.console);
    tracing::info!(target: "oncelog::server", admin = %running.admin, data_dir = %reported.data_dir.display(), "ready");
    let follows_again = tokio::select! {
        () = stop => false,
        () = running.handover_requested() => true,
    };
    running.stop().await?;
    if follows_again { Err(restart::follow_again()) } else { Ok(()) }
}

/// Starts the broker. After a storage failure it first pauses and waits for the previous data directory.
///
/// Startup gets its own thread, because it may verify gigabytes and the process must react to signals meanwhile.
/// Interrupting it is as safe as a crash: the next startup repeats the work.
async fn start_in_background(
    config: Config,
    dependencies: BrokerDependencies,
    progress: Arc<Progress>,
) -> Result<Option<RunningBroker>, StartError> {
    restart::pause().await;
    if let Some(fingerprint) = restart::previous_data_dir() {
        missing_data::wait_for_data(&config, fingerprint).await?;
    }
    let span = stage(dependencies.traces.as_ref(), "start");
    let (done, started) = oneshot::channel();
    let runtime = Handle::current();
    thread("start", move || {
        // The send fails only if the process is exiting.
        drop(done.send(runtime.block_on(open(config, dependencies, &progress).instrument(span))));
    })?;
    started.await.map_err(|_| StartError("startup panicked".to_owned()))?
}
