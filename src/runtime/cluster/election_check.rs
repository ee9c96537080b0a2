//! What a follower checks before it claims the lead: that the bucket goes no further than the journal, and whether the
//! journal may have lost commits without a trace.
//!
//! A leader that dies with its database leaves no trace of its last seconds. Only the database's timeline then shows that
//! another server has taken its place, which may have lagged. That is a *doubt*, unless the leader has resigned or still lives.

use std::sync::Arc;

use oncelog_cluster::backend::Timeline;
use oncelog_cluster::{Behind, ClusterDisk, Doubt, Evidence, Follower, HeartbeatObject, ReplicatedState, Writer};
use oncelog_config::{Cluster, DatabaseReplication};
use oncelog_engine::Now;
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::log::loss::LossNote;
use oncelog_store::{StoreError, restored};

/// The pause between two looks at the bucket while a claim is held back.
const LOOK_MS: i64 = 1_000;
/// A sign may come this much later than its period.
const LATE_SIGN_MS: i64 = 2_000;
const WATCHING: &str = "the database has been replaced, so this broker waits for a sign of life from the last leader";
const DOUBT: &str = "the database is a promoted replica or another server, and the last leader has not resigned, so its last \
                     commits may be lost";
const REPLACED_WHILE_VACANT: &str =
    "the database has been replaced since the last leader resigned, as in a planned move";
const IF_A_COPY: &str = "If it is a copy that lacks the commits of a later leader, stop the brokers and run \
                         `oncelog cluster restore --gap OFFSETS`";

/// Returns `None` if the bucket fails or takes too long. The claim goes ahead then, and the leader compares later.
pub type ReadEvidence = Box<dyn Fn(&Arc<ReplicatedState>) -> Option<Evidence> + Send>;

/// Waits for the bucket as long as that takes.
pub fn read_evidence(replicated_state: &Arc<ReplicatedState>) -> Option<Evidence> {
    let failed = |error: &StoreError| tracing::debug!(%error, "the bucket is compared with the database later");
    replicated_state.read_evidence().inspect_err(failed).into_iter().next()
}

pub(super) struct ElectionCheck {
    pub(super) read: ReadEvidence,
    fence_in_doubt: bool,
    replication: DatabaseReplication,
    /// That of the last roster.
    pub(super) timeline: Timeline,
    /// The last that were read. They still count when the bucket has stopped answering.
    evidence: Evidence,
    behind: Option<Behind>,
    finding: Finding,
    watch: Option<Watch>,
    look_mono_ms: i64,
}

/// What a claim must act on.
#[derive(Clone, Copy)]
enum Finding {
    Nothing,
    /// The database was replaced while the cluster was stopped, and the bucket agrees with it.
    Moved,
    /// A copy that ends with a resignation looks like a planned move, if the bucket lacks the next leader's signs too.
    ReplacedWhileVacant,
    Doubt(Doubt),
}

/// The wait for a newer sign than this one.
#[derive(Clone, Copy)]
struct Watch {
    sign: HeartbeatObject,
    until_mono_ms: i64,
}

impl ElectionCheck {
    pub(super) fn new(settings: &Cluster) -> Self {
        Self {
            read: Box::new(read_evidence),
            fence_in_doubt: settings.fence_in_doubt,
            replication: settings.database_replication,
            timeline: Timeline::default(),
            evidence: Evidence::default(),
            behind: None,
            finding: Finding::Nothing,
            watch: None,
            look_mono_ms: i64::MIN,
        }
    }

    /// What the last check has found.
    pub(super) fn behind(&self) -> Option<Behind> {
        self.behind
    }

    /// Call it when the journal has grown or the database has failed. A sign from before that proves nothing.
    pub(super) fn end_watch(&mut self) {
        self.watch = None;
    }

    /// Returns why the follower must not claim now, if it must not.
    pub(super) fn check(&mut self, follower: &mut Follower, now: Now) -> Result<Option<String>, StoreError> {
        let is_held = self.behind.is_some() || self.watch.is_some_and(|watch| now.mono_ms < watch.until_mono_ms);
        let mut is_fresh = false;
        if !is_held || now.mono_ms >= self.look_mono_ms {
            self.look_mono_ms = now.mono_ms + LOOK_MS;
            let hides_loss = |evidence: &Evidence| {
                self.behind.is_some() && self.evidence.sign().is_some() && evidence.has_unread_sign()
            };
            if let Some(evidence) = (self.read)(follower.replicated_state()).filter(|evidence| !hides_loss(evidence)) {
                self.evidence = evidence;
                is_fresh = true;
            }
        }
        self.behind = follower.compare(&self.evidence)?;
        if let Some(behind) = self.behind {
            return Ok(Some(behind.to_string()));
        }

        self.finding = Finding::Nothing;
        let sign = self.evidence.sign();
        let noted = follower.noted_timeline().filter(|_| !sign.is_some_and(|sign| sign.is_of_earlier_release()));
        let is_replaced = noted.is_some_and(|noted| noted != self.timeline);
        if !is_replaced || is_in(Bug::DoubtIgnored) {
            return Ok(None);
        }
        if follower.is_vacant() {
            if !follower.replicated_state().is_marked_restored() {
                self.finding = if follower.is_at_rest() { Finding::Moved } else { Finding::ReplacedWhileVacant };
            }
            return Ok(None);
        }
        if let Some(watch) = self.watch {
            // It has confirmed nothing for a lease, and the journal has all that it had confirmed before.
            let is_of_last_leader =
                |sign: &HeartbeatObject| sign.is_cut_off && sign.at.writer == follower.last_read().writer;
            if sign.is_some_and(|sign| sign != watch.sign && is_of_last_leader(&sign)) {
                return Ok(None);
            }
        } else if self.fences(follower) && is_fresh {
            // A warning is not worth the wait.
            self.watch =
                sign.map(|sign| Watch { sign, until_mono_ms: now.mono_ms + sign.pace.period_ms() + LATE_SIGN_MS });
        }
        if self.watch.is_some_and(|watch| now.mono_ms < watch.until_mono_ms) {
            return Ok(Some(WATCHING.to_owned()));
        }
        let checkpoint_wall_ms = follower.replicated_state().counts().last_checkpoint.map_or(0, |last| last.wall_ms);
        let since_wall_ms = sign.map_or(checkpoint_wall_ms, |sign| sign.wall_ms);
        // A sign that cannot be read may be the one that shows a loss.
        self.finding =
            Finding::Doubt(Doubt { since_wall_ms, fences: self.fences(follower) || self.evidence.has_unread_sign() });
        Ok(None)
    }

    /// With a standby that never lags, fencing would only cost applications their prepared transactions.
    fn fences(&self, follower: &Follower) -> bool {
        let may_have_lagged = match self.replication {
            DatabaseReplication::None => true,
            DatabaseReplication::Standby => follower.notes_no_standby(),
            DatabaseReplication::Storage => false,
        };
        may_have_lagged || self.fence_in_doubt
    }

    /// Acts on the last check, once the claim that has followed it is won.
    pub(super) fn conclude(&self, writer: &Arc<Writer>) -> Result<(), StoreError> {
        if let Finding::Moved = self.finding {
            tracing::info!(
                timeline = self.timeline.number,
                "the cluster has moved to another database server. {IF_A_COPY}"
            );
        }
        if let Finding::ReplacedWhileVacant = self.finding {
            tracing::warn!(timeline = self.timeline.number, "{REPLACED_WHILE_VACANT}. {IF_A_COPY}");
        }
        if let Finding::Doubt(doubt) = self.finding {
            let action = if doubt.fences {
                "all clients are fenced as after a restore"
            } else {
                "nobody is fenced, as cluster.database_replication says that a failover loses nothing. If that \
                 replica was asynchronous, stop the brokers and run `oncelog cluster restore`"
            };
            tracing::warn!(since_unix_ms = doubt.since_wall_ms, timeline = self.timeline.number, "{DOUBT}: {action}");
            if doubt.fences {
                let note = LossNote::unknown(writer.replicated_state().now().wall_ms);
                let note = LossNote { since_wall_ms: Some(doubt.since_wall_ms), ..note };
                restored::put_note(&ClusterDisk::new(Arc::clone(writer)), &note)?;
            }
            writer.note_doubt(doubt)?;
        }
        writer.note_timeline(self.timeline)
    }
}
