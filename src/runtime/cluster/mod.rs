//! Schedules the work of `oncelog_cluster`, whose README defines the journal, frames, claims, leases and checkpoints.
//! These types start no thread: the server's threads and the simulator call them.
//!
//! The *roster* is the table in the database that has a row for each broker. An *announcement* renews the broker's own
//! row and reads the roster. A follower is *warm* if its cache has all that a take-over needs.
//!
//! - [`LeaderCandidate`] follows the journal, and claims the lead when the leader has appended nothing for a lease.
//!   `eligibility.rs` checks that the broker's settings allow a claim, and `election_check.rs` that the database has
//!   lost nothing.
//! - [`WarmingJob`] keeps a follower warm, and [`LogFollower`] updates the [`FollowedLogs`] that consumers fetch from a
//!   follower.
//! - [`ClusterMembership`] is every broker's view of the cluster, and [`Leadership`] is the leader's state. `outage.rs`
//!   decides what happens to clients while a broker has no lease.
//! - [`Checkpointer`] takes checkpoints, trims the journal and collects garbage.
//! - [`IdleLogs`] gives a log a recovery point when its writes have paused.
//! - [`BucketHeartbeat`] uploads the leader's heartbeat object, and [`EmergencySnapshotter`] saves the leader's state
//!   to the bucket during an outage of the database.
//! - [`BucketProbe`] tests whether a follower reaches the bucket while the leader does not.

mod applied_rules;
mod bucket_heartbeat;
mod bucket_watch;
mod candidate;
mod checkpointer;
mod election_check;
mod election_order;
mod eligibility;
mod emergency_snapshotter;
mod followed;
mod idle_logs;
mod leadership;
mod log_follower;
mod membership;
mod metered;
mod outage;
mod purger;
mod warming;

use std::time::Duration;

pub use bucket_heartbeat::BucketHeartbeat;
pub use bucket_watch::BucketProbe;
pub use candidate::{CandidacyStep, LeaderCandidate};
pub use checkpointer::{CheckpointSchedule, Checkpointer};
pub use election_check::{ReadEvidence, read_evidence};
pub use emergency_snapshotter::EmergencySnapshotter;
pub use followed::FollowedLogs;
pub use idle_logs::IdleLogs;
pub use leadership::{JournalUpkeep, Leadership, NextLeader, REGISTERED_MS};
pub use log_follower::{LogFollower, LogOpening, OpenedLog};
pub use membership::{ClusterMembership, CurrentLeader, HOLD_MS, KnownMembers, LINGER_MS, RESIGNING};
pub use metered::{metered_journal, metered_objects};
pub use warming::{PASS_MS, WarmingJob};

pub use oncelog_cluster::members::settings::{AclStrictness, LoginMethod, PublishedSettings};
pub use oncelog_cluster::members::{
    BrokerAddress, BrokerContact, BrokerDescription, BucketAccess, CacheWarmth, LeadEligibility, ServedReads,
};
pub use oncelog_store::meta::FollowerAccessRules;

use oncelog_clock::Clock;
use oncelog_cluster::backend::BrokerRoster;
use oncelog_cluster::{ClusterTiming, ReplicatedState, TransferLimits};
use oncelog_config::Config;
use oncelog_engine::Now;
use oncelog_metrics::{ClusterGauges, Metrics};

/// The [`ClusterTiming`] outside the simulator. Leases use the system's monotonic clock, even if a test sets the broker's
/// clock.
pub struct RealTiming {
    system: Clock,
    wall: Clock,
}

impl RealTiming {
    pub fn new(wall: Clock) -> Self {
        Self { system: Clock::system(), wall }
    }
}

impl ClusterTiming for RealTiming {
    fn now(&self) -> Now {
        Now { mono_ms: self.system.mono_ms(), wall_ms: self.wall.wall_ms() }
    }

    fn mono_us(&self) -> i64 {
        i64::try_from(self.system.exact().as_micros()).unwrap_or(i64::MAX)
    }

    fn pause(&self, ms: u64) {
        std::thread::sleep(Duration::from_millis(ms));
    }
}

/// Returns the limits on uploads and downloads that fit the broker's memory limit.
pub fn transfers(config: &Config) -> TransferLimits {
    TransferLimits::within(
        u64::try_from(config.memory.limit_bytes).into_iter().find(|bytes| *bytes > 0).unwrap_or(u64::MAX),
    )
}

/// Returns the pause between two announcements. A follower needs an announcement to renew its lease.
fn announce_ms(lease_ms: i64) -> i64 {
    (lease_ms / 4).min(1_000)
}

/// Updates the cluster metrics and the `ClusterMembership` after an announcement by a leader or a follower.
fn report(
    replicated_state: &ReplicatedState,
    roster: Option<&BrokerRoster>,
    membership: &ClusterMembership,
    metrics: &Metrics,
) {
    let counts = replicated_state.counts();
    let served = membership.logs.served();
    metrics.set_cluster(&ClusterGauges {
        node_id: replicated_state.node_id(),
        format: replicated_state.format(),
        followed_partitions: served.partitions,
        served_bytes: served.bytes,
        cache_bytes: counts.cache_bytes,
        cache_misses: counts.misses,
        waiting_downloads: counts.waiting_downloads,
        page_bytes: counts.page_bytes,
        lost_pieces: counts.lost_pieces,
        unreadable_objects: counts.unreadable_objects,
        resent_frames: counts.resent_frames,
        checkpoint_wall_ms: counts.last_checkpoint.map(|checkpoint| checkpoint.wall_ms),
        sign_wall_ms: counts.sign_wall_ms,
        rescue_wall_ms: counts.rescue_wall_ms,
        doubt_wall_ms: replicated_state.doubt().map(|doubt| doubt.since_wall_ms),
        possible_loss_wall_ms: replicated_state.possible_loss().map(|loss| loss.since_wall_ms),
    });
    membership.set_faulty_objects(replicated_state.faulty_objects());
    if let Some(roster) = roster {
        membership.set_members(roster);
        metrics.set_differences(membership.view().differences.len());
        metrics.set_roster(roster.members.len(), roster.halted.is_some(), roster.has_synchronous_standby);
    }
}
