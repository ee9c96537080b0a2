//! What `oncelog produce` and `oncelog consume` need because they may run for a long time.

use std::cell::LazyCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;
use tokio::time::{Instant, sleep};

use oncelog_client::ClientError;

const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Whether Ctrl-C or SIGTERM has asked the command to stop.
#[derive(Default)]
pub(super) struct Interrupt(Arc<AtomicBool>);

impl Interrupt {
    /// Catches both signals from now on. A second signal ends the process at once.
    pub(super) fn catch(&self) -> Result<(), String> {
        let catch = |signal| {
            // Shells report 128 and its number for a program that a signal has ended.
            flag::register_conditional_shutdown(signal, 128 + signal, Arc::clone(&self.0))?;
            flag::register(signal, Arc::clone(&self.0)).map(drop)
        };
        [SIGINT, SIGTERM]
            .into_iter()
            .try_for_each(catch)
            .map_err(|error| format!("cannot register signal handlers: {error}"))
    }

    pub(super) fn has_come(&self) -> bool {
        self.0.load(Ordering::SeqCst)
    }
}

/// Repeats a request for up to `timeout` while its failure may pass, as when a broker restarts or has closed an idle
/// connection. It must be safe to send the request twice.
pub(super) async fn retrying<T>(
    timeout: Duration,
    mut request: impl AsyncFnMut() -> Result<T, ClientError>,
) -> Result<T, ClientError> {
    // The time counts from the first failure, because the process may have been suspended during the first try.
    let deadline = LazyCell::new(|| Instant::now() + timeout);
    loop {
        match request().await {
            Err(failure) if failure.may_pass() && Instant::now() < *deadline => sleep(RETRY_PAUSE).await,
            result => return result,
        }
    }
}
