//! A leader's announcements. Each renews the leader's row in the roster, and acts on the rows of the other members.

use std::time::Duration;

use parking_lot::{Condvar, Mutex};

use oncelog_cluster::backend::{BrokerRoster, MEMBER_MS, Unavailable};
use oncelog_cluster::members::{BrokerCondition, stopped_since};
use oncelog_engine::SortedSet;
use oncelog_metrics::Metrics;
use oncelog_store::StoreError;

use super::Leadership;
use crate::cluster::{BucketAccess, CacheWarmth, CurrentLeader, KnownMembers, announce_ms, report};

/// The pause between two announcements while a request waits for a fresh roster.
const URGENT_MS: u64 = 10;
const UNREGISTER_WAIT: Duration = Duration::from_secs(5);
/// How long a stopped broker is still listed as a replica.
pub const REGISTERED_MS: i64 = 86_400_000;

#[derive(Default)]
pub(super) struct RosterState {
    /// Whether a request waits for a fresh roster, so that the next announcement should come early.
    is_wanted: Mutex<bool>,
    wanted: Condvar,
    gaps: Mutex<RosterGaps>,
    to_unregister: Mutex<SortedSet<i32>>,
}

impl RosterState {
    pub(super) fn new(mono_ms: i64) -> Self {
        let gaps = RosterGaps { last_read_mono_ms: Some(mono_ms), whole_from_mono_ms: None };
        Self { gaps: Mutex::new(gaps), ..Self::default() }
    }
}

/// Detects gaps between reads of the roster. During an outage of the database all rows of the roster expire, so the
/// roster is incomplete until the members have renewed their rows.
#[derive(Default)]
struct RosterGaps {
    last_read_mono_ms: Option<i64>,
    whole_from_mono_ms: Option<i64>,
}

impl RosterGaps {
    /// Notes a read of the roster. Returns whether every live member has had time to renew its row since the last
    /// outage.
    fn note_roster(&mut self, mono_ms: i64) -> bool {
        if self.last_read_mono_ms.replace(mono_ms).is_some_and(|last_ms| mono_ms - last_ms > MEMBER_MS / 2) {
            self.whole_from_mono_ms = Some(mono_ms + 2 * MEMBER_MS);
        }
        self.whole_from_mono_ms.is_none_or(|from_ms| mono_ms >= from_ms)
    }
}

impl Leadership {
    /// Renews this leader's row in the roster, acts on the other rows, and updates the metrics. An outage of the
    /// database is no error here, because the appends to the journal report it.
    pub fn announce(&self, metrics: &Metrics) -> Result<(), StoreError> {
        self.applied_rules.begin(&self.writer);
        let successor = *self.handover.successor.lock();
        let answer = self.writer.announce(BrokerCondition {
            standing: CacheWarmth::Warm,
            is_sending: self.writer.is_sending(),
            bucket: if self.lacks_bucket() { BucketAccess::Fails } else { BucketAccess::Untried },
            successor,
            is_recovering: self.membership.lead() == CurrentLeader::Recovering,
            possible_loss: self.writer.replicated_state().possible_loss(),
            ..BrokerCondition::default()
        });
        let roster = answer.iter().next();
        report(self.writer.replicated_state(), roster, &self.membership, metrics);
        if let Some(roster) = roster {
            let view = self.membership.view();
            self.applied_rules.check(&self.writer, &view.members);
            let mono_ms = self.writer.replicated_state().now().mono_ms;
            let is_roster_whole = self.roster.gaps.lock().note_roster(mono_ms);
            self.note_roster(&view, is_roster_whole, mono_ms);
            self.update_strictness(roster, &view, is_roster_whole)?;
            // Store the PostgreSQL timeline, so that the next leader does not suspect lost commits after a database
            // failover that this leader has survived.
            self.writer.note_timeline(roster.timeline)?;
            self.writer.note_standby(roster.has_synchronous_standby)?;
            if self.must_make_way() {
                self.handover.requested.notify_one();
            }
            if let Err(why) = self.tidy_roster(roster, &view) {
                tracing::debug!(%why, "the row of a broker that has stopped is changed later");
            }
        }
        // The client ports use the lease in `ClusterMembership` until this leader has finished its recovery.
        self.membership.renew(self.writer.renewed_mono_ms().saturating_add(self.lease_ms));
        metrics.set_checkpoint_missing(self.writer.replicated_state().missing_checkpoint().is_some());
        metrics.set_database_behind(self.writer.waiting_rescue().is_some(), self.writer.waiting_rescue());
        metrics.set_leading(!self.is_cut_off(), self.writer.journal_bytes());
        if let Some(roster) = roster {
            self.check_standby(roster);
        }
        self.writer.check()
    }

    /// Updates how strictly the cluster enforces ACLs. The stored `AclStrictness` rises once all live members are
    /// stricter. It falls to that of a less strict leader, and such a broker can lead only with `cluster.relax_acls`.
    fn update_strictness(
        &self,
        roster: &BrokerRoster,
        view: &KnownMembers,
        is_roster_whole: bool,
    ) -> Result<(), StoreError> {
        let stored = self.writer.replicated_state().strictness();
        let own = self.membership.settings().strictness;
        let of_members: Vec<_> = view.members.iter().filter_map(|member| Some(member.settings()?.strictness)).collect();
        let least = of_members.iter().copied().fold(own, Ord::min);
        if own < stored {
            let change = "the cluster enforces ACLs less strictly from now on, as cluster.relax_acls allows";
            tracing::warn!(target: "oncelog::audit", setting = own.as_str(), "{change}");
            self.writer.set_strictness(own)
        } else if is_roster_whole && least > stored && of_members.len() == roster.members.len() {
            tracing::info!(
                setting = least.as_str(),
                "all members enforce ACLs, so no less strict broker can lead from now on"
            );
            self.writer.set_strictness(least)
        } else {
            Ok(())
        }
    }

    /// Ages the rows of stopped brokers. A row keeps the broker's address for `LINGER_MS`, then keeps only the node id,
    /// and is deleted after [`REGISTERED_MS`] or at an operator's request.
    fn tidy_roster(&self, roster: &BrokerRoster, view: &KnownMembers) -> Result<(), Unavailable> {
        let requested = std::mem::take(&mut *self.roster.to_unregister.lock());
        let wall_ms = self.writer.replicated_state().now().wall_ms;
        for row in &roster.absent {
            let stopped_ms = stopped_since(row).map(|since_ms| wall_ms.saturating_sub(since_ms));
            if requested.contains(&row.node) || stopped_ms.is_some_and(|ms| ms >= REGISTERED_MS) {
                self.writer.unregister(row.node)?;
                self.refresh_members();
            } else if stopped_ms.is_none() && view.lingering.iter().all(|member| member.node != row.node) {
                self.writer.note_stopped(row.node)?;
            }
        }
        Ok(())
    }

    /// Removes a stopped broker from the roster. Returns false if the broker is still registered after
    /// `UNREGISTER_WAIT`.
    pub async fn unregister(&self, node: i32) -> bool {
        self.roster.to_unregister.lock().insert(node);
        self.refresh_members();
        let is_gone = |view: &KnownMembers| !view.registered.contains(&node);
        tokio::time::timeout(UNREGISTER_WAIT, self.membership.view_when(is_gone)).await.is_ok()
    }

    /// Blocks until the next announcement is due or wanted early. Returns a further pause in milliseconds that the
    /// caller must make.
    pub fn await_announcement(&self) -> u64 {
        let mut is_wanted = self.roster.is_wanted.lock();
        let pause = announce_ms(self.lease_ms).unsigned_abs();
        let is_idle = |is_wanted: &mut bool| !*is_wanted && !self.applied_rules.is_awaited();
        self.roster.wanted.wait_while_for(&mut is_wanted, is_idle, Duration::from_millis(pause));
        *is_wanted = false;
        if self.writer.outage().is_some() { pause } else { URGENT_MS }
    }

    /// Asks for an early announcement, which reads the roster again.
    pub fn refresh_members(&self) {
        *self.roster.is_wanted.lock() = true;
        self.roster.wanted.notify_one();
    }
}
