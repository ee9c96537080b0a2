//! Outlasts a broker's restart.

use std::cell::LazyCell;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::ClientError;

const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Repeats a request for up to `timeout` while its failure may pass, as when a broker restarts or has closed an idle
/// connection. It must be safe to send the request twice.
pub async fn retrying<T>(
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
