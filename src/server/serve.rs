//! The broker as a process: runs until a signal asks for its end.

use std::time::Duration;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{Dependencies, StartError, restart, run};
use crate::config::Config;

/// A signal that follows another one so soon says the same again: a terminal and the program in it may both pass it on.
const SAME: Duration = Duration::from_secs(1);

/// Runs the broker until SIGTERM or SIGINT comes, and finishes what is under way. A later second one does not wait for that.
///
/// # Errors
/// What kept it from starting, or from ending in order.
pub async fn serve(config: Config, parts: Dependencies) -> Result<(), StartError> {
    let unheard = |error| StartError(format!("the system's signals cannot be listened to: {error}"));
    let listen = |kind| signal(kind).map_err(unheard);
    let mut signals = (listen(SignalKind::terminate())?, listen(SignalKind::interrupt())?);
    restart::register_signals().map_err(unheard)?;
    let (stop, stopping) = oneshot::channel::<()>();
    let told = async {
        if !restart::is_stop_requested() {
            next(&mut signals).await;
        }
        tracing::info!("asked to stop: finishing what is under way");
        drop(stop);
        let first = Instant::now();
        while first.elapsed() < SAME {
            next(&mut signals).await;
        }
    };
    // The sender says what it has to say by being dropped.
    let stopping = async { stopping.await.unwrap_or_default() };
    tokio::select! {
        ended = run(config, parts, stopping) => ended,
        () = told => Err(StartError("asked to stop a second time: ended without finishing".to_owned())),
    }
}

async fn next((terminate, interrupt): &mut (Signal, Signal)) {
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
}
