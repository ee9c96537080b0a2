//! Schedules the warming of a follower's cache, which downloads what the follower would need to take over as the
//! leader.

use std::sync::Arc;

use oncelog_cluster::{CacheWarmer, ReplicatedState};

use super::ClusterMembership;

/// The pause between two passes of warming over all logs. It is long because each pass may download the same bytes
/// again if the cache is too small.
pub const PASS_MS: u64 = 60_000;
const RETRY_MS: u64 = 1_000;
const CATCH_UP_MS: u64 = 20;

pub struct WarmingJob {
    warmer: CacheWarmer,
    membership: Arc<ClusterMembership>,
}

impl WarmingJob {
    pub fn new(replicated_state: Arc<ReplicatedState>, membership: Arc<ClusterMembership>) -> Self {
        Self { warmer: CacheWarmer::new(replicated_state), membership }
    }

    /// Runs one step of warming, and returns the pause in milliseconds before the next call. An error only marks the
    /// follower as cold: if the cache's disk has failed, the next poll of the journal fails too.
    pub fn step(&mut self) -> u64 {
        // Wait until the follower has caught up with the journal, because the unread frames change which bytes a log
        // needs.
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
