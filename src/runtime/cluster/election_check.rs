//! What a follower checks before it claims the lead: that the journal has every frame that the bucket knows of, and
//! whether the journal may have lost commits that the bucket does not know of.
//!
//! If the leader dies together with its database server, the bucket does not know of the last seconds of commits. The
//! only hint is then a new PostgreSQL timeline, which shows that a standby was promoted, and that standby may have
//! lagged. This case is a [`TakeoverDoubt`], unless the last leader has resigned or is still alive.

use std::sync::Arc;

use oncelog_cluster::backend::DatabaseTimeline;
use oncelog_cluster::{
    ClusterDisk, DatabaseBehind, HeartbeatObject, JournalEvidence, JournalFollower, LeaderWriter, ReplicatedState,
    TakeoverDoubt,
};
use oncelog_config::{Cluster, DatabaseReplication};
use oncelog_engine::Now;
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::log::loss::RestoreLossNote;
use oncelog_store::{StoreError, restored};

/// The pause between two reads of the bucket while a claim is not allowed.
const LOOK_MS: i64 = 1_000;
/// How long a follower waits for the leader's next heartbeat object after that object is due.
const LATE_SIGN_MS: i64 = 2_000;
const WATCHING: &str = "the database has been replaced, so this broker waits for a sign of life from the last leader";
const DOUBT: &str = "the database is a promoted replica or another server, and the last leader has not resigned, so its last \
                     commits may be lost";
const REPLACED_WHILE_VACANT: &str =
    "the database has been replaced since the last leader resigned, as in a planned move";
const IF_A_COPY: &str = "If it is a copy that lacks the commits of a later leader, stop the brokers and run \
                         `oncelog cluster restore --gap OFFSETS`";

/// Reads the bucket's `JournalEvidence` of confirmed frames, or returns `None` if the bucket fails or is too slow. The claim
/// then goes ahead, and the new leader compares the bucket with the journal later.
pub type ReadEvidence = Box<dyn Fn(&Arc<ReplicatedState>) -> Option<JournalEvidence> + Send>;

/// The default [`ReadEvidence`], which has no timeout.
pub fn read_evidence(replicated_state: &Arc<ReplicatedState>) -> Option<JournalEvidence> {
    let failed = |error: &StoreError| tracing::debug!(%error, "the bucket is compared with the database later");
    replicated_state.read_evidence().inspect_err(failed).into_iter().next()
}

pub(super) struct ElectionCheck {
    pub(super) read: ReadEvidence,
    fence_in_doubt: bool,
    replication: DatabaseReplication,
    /// The database's PostgreSQL timeline, as read with the last roster.
    pub(super) timeline: DatabaseTimeline,
    /// The last `JournalEvidence` that was read from the bucket. It stays valid while the bucket does not respond.
    evidence: JournalEvidence,
    behind: Option<DatabaseBehind>,
    finding: Finding,
    watch: Option<Watch>,
    look_mono_ms: i64,
}

/// What the check has found out about the database. `conclude` acts on the finding after a successful claim.
#[derive(Clone, Copy)]
enum Finding {
    Nothing,
    /// The database was replaced while the cluster was stopped, and the bucket's last checkpoint has the whole journal.
    Moved,
    /// The database was replaced after the last leader had resigned. That is probably a planned move. But the database
    /// could also be an old copy that lacks a later leader's commits, if the bucket lacks that leader's heartbeat
    /// objects too.
    ReplacedWhileVacant,
    Doubt(TakeoverDoubt),
}

/// A wait for a heartbeat object that is newer than `sign`, which would show that the last leader is still alive.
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
            timeline: DatabaseTimeline::default(),
            evidence: JournalEvidence::default(),
            behind: None,
            finding: Finding::Nothing,
            watch: None,
            look_mono_ms: i64::MIN,
        }
    }

    /// Returns how the journal lags the bucket, if the last `check` has found that it does.
    pub(super) fn behind(&self) -> Option<DatabaseBehind> {
        self.behind
    }

    /// Ends the wait for a heartbeat object. Call this when the journal has grown or the database has failed, because
    /// an object from before that moment does not prove that the journal is complete.
    pub(super) fn end_watch(&mut self) {
        self.watch = None;
    }

    /// Returns the reason why the follower must not claim the lead now, or `None` if it may claim.
    pub(super) fn check(&mut self, follower: &mut JournalFollower, now: Now) -> Result<Option<String>, StoreError> {
        let is_held = self.behind.is_some() || self.watch.is_some_and(|watch| now.mono_ms < watch.until_mono_ms);
        let mut is_fresh = false;
        if !is_held || now.mono_ms >= self.look_mono_ms {
            self.look_mono_ms = now.mono_ms + LOOK_MS;
            let hides_loss = |evidence: &JournalEvidence| {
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
            // A new heartbeat object shows that the last leader is alive and cut off from the database. The object
            // names that leader's last confirmed frame, and the journal has that frame, so no commit is lost.
            let is_of_last_leader =
                |sign: &HeartbeatObject| sign.is_cut_off && sign.at.writer == follower.last_read().writer;
            if sign.is_some_and(|sign| sign != watch.sign && is_of_last_leader(&sign)) {
                return Ok(None);
            }
        } else if self.fences(follower) && is_fresh {
            // Wait for a heartbeat object only if a `TakeoverDoubt` would fence the clients. Avoiding a mere warning is not
            // worth a slower failover.
            self.watch =
                sign.map(|sign| Watch { sign, until_mono_ms: now.mono_ms + sign.pace.period_ms() + LATE_SIGN_MS });
        }
        if self.watch.is_some_and(|watch| now.mono_ms < watch.until_mono_ms) {
            return Ok(Some(WATCHING.to_owned()));
        }
        let checkpoint_wall_ms = follower.replicated_state().counts().last_checkpoint.map_or(0, |last| last.wall_ms);
        let since_wall_ms = sign.map_or(checkpoint_wall_ms, |sign| sign.wall_ms);
        // An unreadable heartbeat object might prove that commits were lost, so the clients are fenced in that case
        // too.
        self.finding = Finding::Doubt(TakeoverDoubt {
            since_wall_ms,
            fences: self.fences(follower) || self.evidence.has_unread_sign(),
        });
        Ok(None)
    }

    /// Whether a `TakeoverDoubt` fences all clients. By default it does not if the database's replication is synchronous,
    /// because no commit is lost then, and fencing would abort the applications' prepared transactions.
    fn fences(&self, follower: &JournalFollower) -> bool {
        let may_have_lagged = match self.replication {
            DatabaseReplication::None => true,
            DatabaseReplication::Standby => follower.notes_no_standby(),
            DatabaseReplication::Storage => false,
        };
        may_have_lagged || self.fence_in_doubt
    }

    /// Logs and stores the `Finding` of the last `check`. Call this after the claim has succeeded.
    pub(super) fn conclude(&self, writer: &Arc<LeaderWriter>) -> Result<(), StoreError> {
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
                let note = RestoreLossNote::unknown(writer.replicated_state().now().wall_ms);
                let note = RestoreLossNote { since_wall_ms: Some(doubt.since_wall_ms), ..note };
                restored::put_note(&ClusterDisk::new(Arc::clone(writer)), &note)?;
            }
            writer.note_doubt(doubt)?;
        }
        writer.note_timeline(self.timeline)
    }
}
