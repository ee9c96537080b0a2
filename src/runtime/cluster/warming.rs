//! Says when a follower warms its cache.

use std::sync::Arc;

use oncelog_cluster::{ReplicatedState, Warmer};

use super::Membership;

/// A pass can download the same bytes again if the cache is too small, so passes are rare.
pub const PASS_MS: u64 = 60_000;
const RETRY_MS: u64 = 1_000;
const CATCH_UP_MS: u64 = 20;

pub struct Warming {
    warmer: Warmer,
    membership: Arc<Membership>,
}

impl Warming {
    pub fn new(replicated_state: Arc<ReplicatedState>, membership: Arc<Membership>) -> Self {
        Self { warmer: Warmer::new(replicated_state), membership }
    }

    /// Returns the pause before the next step. A failure of the cache also shows in the follower's next poll.
    pub fn step(&mut self) -> u64 {
        // The journal's newer frames decide what a log needs.
        if !self.membership.is_warm() && !self.membership.is_current() {
            return CATCH_UP_MS;
        }
        let (cold, pause_ms) = match self.warmer.step() {
            Ok(0) => (None, PASS_MS),
            Ok(_) if self.membership.is_warm() => (None, 0),
            Ok(left) => (Some(format!("the cache is being warmed: {left} logs are left")), 0),
            Err(why) => (Some(format!("the cache cannot be warmed: {why}")), RETRY_MS),
        };
        self.membership.set_cold(cold);
        pause_ms
    }
}
