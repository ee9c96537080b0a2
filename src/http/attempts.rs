//! Slows down the guessing of passwords and tokens.

use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until, timeout};

use oncelog_config::Config;

use super::ApiError;

/// Addresses share a fixed number of queues, so no number of clients makes this grow.
const QUEUES: u8 = 255;
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);

/// Checks the credentials of one address one at a time, with a pause after each failure. Neither parallel connections
/// nor hanging up early avoid the pause.
pub(super) struct Attempts {
    port: &'static str,
    delay: Duration,
    hasher: RandomState,
    /// The earliest time of the next attempt in each queue.
    queues: Vec<Mutex<Instant>>,
}

impl Attempts {
    pub(super) fn new(port: &'static str, config: &Config) -> Self {
        let delay = Duration::from_millis(config.sasl.failure_delay_ms.unsigned_abs());
        Self {
            port,
            delay,
            hasher: RandomState::new(),
            queues: (0..QUEUES).map(|_| Mutex::new(Instant::now())).collect(),
        }
    }

    /// Returns the result of `check`, which is `None` for a wrong credential.
    pub(super) async fn throttle<T>(
        &self,
        address: SocketAddr,
        check: impl Future<Output = Option<T>>,
    ) -> Result<Option<T>, ApiError> {
        let busy = || ApiError::unavailable("Too many credentials from this address wait to be checked; try again.");
        let index = usize::try_from(self.hasher.hash_one(address.ip()) % u64::from(QUEUES)).unwrap_or_default();
        let mut next =
            timeout(QUEUE_TIMEOUT, self.queues.get(index).ok_or_else(busy)?.lock()).await.map_err(|_| busy())?;
        sleep_until(*next).await;
        let found = check.await;
        if found.is_none() {
            // The user name stays out of the log, because passwords are often typed in its place.
            tracing::warn!(%address, "authentication failed on the {} port", self.port);
            *next = Instant::now() + self.delay;
            sleep_until(*next).await;
        }
        Ok(found)
    }
}
