//! Waits through failures of the source that may pass.

use std::time::Duration;

use oncelog_clock::Clock;

use super::failure::Failure;
use crate::progress::ProgressLine;

const RETRY_PAUSE: Duration = Duration::from_secs(1);

pub(super) struct RetryPolicy {
    clock: Clock,
    /// How long attempts may fail without progress. `None` means for ever.
    limit: Option<Duration>,
    stuck_since_mono_ms: Option<i64>,
}

impl RetryPolicy {
    pub(super) fn new(clock: &Clock, limit: Option<Duration>) -> Self {
        Self { clock: clock.clone(), limit, stuck_since_mono_ms: None }
    }

    /// Call this when an attempt has made progress.
    pub(super) fn renew(&mut self) {
        self.stuck_since_mono_ms = None;
    }

    /// Returns when the next attempt is due, or with the failure if there is none.
    pub(super) async fn wait(&mut self, failure: Failure, display: &ProgressLine) -> Result<(), Failure> {
        let now_ms = self.clock.mono_ms();
        let since_ms = *self.stuck_since_mono_ms.get_or_insert(now_ms);
        let stuck = Duration::from_millis((now_ms - since_ms).unsigned_abs());
        if !failure.may_pass() || self.limit.is_some_and(|limit| stuck >= limit) {
            return Err(failure);
        }
        display.stage(&format!("trying again: {failure}"));
        tokio::time::sleep(RETRY_PAUSE).await;
        Ok(())
    }
}
