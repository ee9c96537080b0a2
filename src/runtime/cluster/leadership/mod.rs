//! The state of the broker that leads the cluster, and the heartbeats in the journal that keep followers from taking over.

mod alarms;
mod format;
mod handover;
mod lease;
mod roster;

use std::sync::Arc;

use oncelog_cluster::LeaderWriter;
use oncelog_config::{Cluster, DatabaseReplication};
use oncelog_store::StoreError;

use super::applied_rules::AppliedRules;
use super::{BrokerDescription, ClusterMembership};
use alarms::AlarmState;
pub use alarms::JournalUpkeep;
use handover::HandoverState;
pub use handover::NextLeader;
use lease::LeaseState;
pub use roster::REGISTERED_MS;
use roster::RosterState;

const SHOW_MS: u64 = 2;
const NO_READERS_MS: u64 = 200;

/// The other methods of `Leadership` are grouped by job in `lease.rs`, `roster.rs`, `handover.rs`, `format.rs` and `alarms.rs`.
pub struct Leadership {
    pub writer: Arc<LeaderWriter>,
    pub membership: Arc<ClusterMembership>,
    lease_ms: i64,
    wants_standby: bool,
    pub(crate) applied_rules: AppliedRules,
    lease: LeaseState,
    roster: RosterState,
    handover: HandoverState,
    alarms: AlarmState,
}

impl Leadership {
    pub fn new(writer: Arc<LeaderWriter>, membership: Arc<ClusterMembership>, settings: &Cluster) -> Self {
        let leadership = Self {
            roster: RosterState::new(writer.replicated_state().now().mono_ms),
            writer,
            membership,
            lease_ms: settings.lease_ms,
            wants_standby: settings.database_replication == DatabaseReplication::Standby,
            applied_rules: AppliedRules::default(),
            lease: LeaseState::default(),
            handover: HandoverState::default(),
            alarms: AlarmState::default(),
        };
        leadership.note_others(&leadership.membership.view(), true);
        leadership
    }

    /// Appends a frame to the journal, unless one was confirmed since position `seen`, so that followers see that the
    /// leader is alive. Returns the journal's new position.
    pub fn heartbeat(&self, seen: i64) -> Result<i64, StoreError> {
        if self.writer.position() == seen {
            self.writer.confirm()?;
        }
        Ok(self.writer.position())
    }

    /// Appends an extra heartbeat frame while consumers fetch from followers. A follower applies a frame only after it
    /// has read the next one, so those consumers would otherwise wait for the regular heartbeat. Nothing is appended if
    /// the journal's writer `is_writing` a frame anyway. Returns the journal's new position, and the pause in
    /// milliseconds before the next call.
    pub fn show_confirmed(&self, seen: i64, is_writing: bool) -> Result<(i64, u64), StoreError> {
        let has_readers =
            |member: &BrokerDescription| member.condition.served.is_some_and(|served| served.partitions > 0);
        match (self.membership.view().members.iter().any(has_readers), is_writing || self.writer.has_shown_all()) {
            (false, _) => Ok((seen, NO_READERS_MS)),
            (true, true) => Ok((self.writer.position(), SHOW_MS)),
            (true, false) => Ok((self.heartbeat(seen)?, SHOW_MS)),
        }
    }

    /// Whether every member has either applied the ACLs and credentials of this frame or lost its lease.
    pub fn are_rules_in_force(&self, frame: i64) -> bool {
        self.applied_rules.are_rules_in_force(frame)
    }
}
