//! What a running broker knows about its lead, and the work that keeps it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tokio::sync::Notify;

use oncelog_cluster::backend::{MEMBER_MS, Roster, Unavailable};
use oncelog_cluster::findings::Finding;
use oncelog_cluster::members::{Condition, stopped_since};
use oncelog_cluster::{RescueFate, Writer};
use oncelog_config::{Cluster, DatabaseReplication};
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::{SortedMap, SortedSet};
use oncelog_metrics::Metrics;
use oncelog_store::StoreError;

use super::applied_rules::AppliedRules;
use super::bucket_watch::{BucketLoss, has_successor};
use super::outage::{GRACE_MS, OutageWatch};
use super::{BucketAccess, Description, KnownMembers, Lead, Membership, RESIGNING, Standing, announce_ms, report};

/// The pause between announcements while somebody waits for the roster.
const URGENT_MS: u64 = 10;
const SHOW_MS: u64 = 2;
const NO_READERS_MS: u64 = 200;
const ROSTER_WAIT: Duration = Duration::from_millis(1_500);
const UNREGISTER_WAIT: Duration = Duration::from_secs(5);
/// How long a broker that has stopped still counts as a replica.
pub const REGISTERED_MS: i64 = 86_400_000;

/// The work that keeps the journal small.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Upkeep {
    Checkpoint,
    Trim,
}

impl Upkeep {
    const ALL: [Self; 2] = [Self::Checkpoint, Self::Trim];

    /// What to say when it begins to fail, and when it works again.
    fn phrases(self) -> (&'static str, &'static str) {
        match self {
            Self::Checkpoint => ("a checkpoint cannot go on", "checkpoints work again"),
            Self::Trim => ("trimming fails", "the journal is trimmed again"),
        }
    }
}

/// What has become of the lead after a resignation.
pub enum NextLeader {
    /// A follower may still claim it, or has claimed it and recovers.
    Pending,
    Serves(Box<Description>),
    Nobody,
}

/// All rows expire during an outage of the database. The members need a moment to renew them afterwards.
#[derive(Default)]
struct RosterGaps {
    last_read_mono_ms: Option<i64>,
    whole_from_mono_ms: Option<i64>,
}

impl RosterGaps {
    /// Returns whether every member that lives has had the time to be in this roster.
    fn note_roster(&mut self, mono_ms: i64) -> bool {
        if self.last_read_mono_ms.replace(mono_ms).is_some_and(|last_ms| mono_ms - last_ms > MEMBER_MS / 2) {
            self.whole_from_mono_ms = Some(mono_ms + 2 * MEMBER_MS);
        }
        self.whole_from_mono_ms.is_none_or(|from_ms| mono_ms >= from_ms)
    }
}

pub struct Leadership {
    pub writer: Arc<Writer>,
    pub membership: Arc<Membership>,
    lease_ms: i64,
    wants_standby: bool,
    lacks_standby: AtomicBool,
    checkpoint_problem: Mutex<Option<String>>,
    trim_problem: Mutex<Option<String>>,
    outage_watch: OutageWatch,
    /// The certificate of each other member, by its node id. A member whose row may only have expired in an outage stays.
    others: Mutex<SortedMap<i32, Option<[u8; 32]>>>,
    /// When each member last said that it lacks the database, by its certificate.
    without_database: Mutex<SortedMap<[u8; 32], i64>>,
    /// Whether the bucket suggests that a process outside the last roster has taken over.
    may_be_replaced: AtomicBool,
    /// When the roster was last read, unless it showed a successor.
    unreplaced_in_roster_mono_ms: Mutex<Option<i64>>,
    /// When the bucket was last asked for a successor, if it answered that there is none.
    unreplaced_in_bucket_mono_ms: Mutex<Option<i64>>,
    /// The last frame of the last rescue.
    saved_frame: AtomicI64,
    pub(crate) applied_rules: AppliedRules,
    /// Whether the next announcement is wanted soon.
    is_roster_wanted: Mutex<bool>,
    roster_wanted: Condvar,
    roster_gaps: Mutex<RosterGaps>,
    to_unregister: Mutex<SortedSet<i32>>,
    bucket_loss: Mutex<BucketLoss>,
    handover: Notify,
    /// The node id that a hand-over has named.
    successor: Mutex<Option<i32>>,
    /// One sentence for each kind of declaration that the take-over could not apply.
    skipped: Mutex<Vec<String>>,
}

impl Leadership {
    pub fn new(writer: Arc<Writer>, membership: Arc<Membership>, settings: &Cluster) -> Self {
        let lease_ms = settings.lease_ms;
        let wants_standby = settings.database_replication == DatabaseReplication::Standby;
        let last_read_mono_ms = Some(writer.replicated_state().now().mono_ms);
        let roster_gaps = Mutex::new(RosterGaps { last_read_mono_ms, ..RosterGaps::default() });
        let leadership = Self {
            writer,
            membership,
            lease_ms,
            wants_standby,
            lacks_standby: AtomicBool::new(false),
            checkpoint_problem: Mutex::new(None),
            trim_problem: Mutex::new(None),
            outage_watch: OutageWatch::default(),
            others: Mutex::default(),
            without_database: Mutex::default(),
            may_be_replaced: AtomicBool::new(false),
            unreplaced_in_roster_mono_ms: Mutex::default(),
            unreplaced_in_bucket_mono_ms: Mutex::default(),
            saved_frame: AtomicI64::new(0),
            applied_rules: AppliedRules::default(),
            is_roster_wanted: Mutex::new(false),
            roster_wanted: Condvar::new(),
            roster_gaps,
            to_unregister: Mutex::default(),
            bucket_loss: Mutex::default(),
            handover: Notify::new(),
            successor: Mutex::default(),
            skipped: Mutex::default(),
        };
        leadership.note_others(&leadership.membership.view(), true);
        leadership
    }

    pub fn lease(&self) -> Duration {
        Duration::from_millis(self.lease_ms.unsigned_abs())
    }

    /// Whether no append has succeeded for a lease, so that another broker may be leading. Safety does not depend on this.
    /// It only sends clients to look for that broker.
    pub fn is_cut_off(&self) -> bool {
        self.writer.silent_ms() > self.lease_ms
    }

    /// Resolves with the reason at a [`check_lease`](Self::check_lease) that sends clients away.
    pub async fn cut_off(&self) -> String {
        self.outage_watch.cut_off(|| self.outage()).await
    }

    /// Whether requests must wait for the database.
    pub fn holds_requests(&self) -> bool {
        self.is_cut_off() && self.keeps_clients()
    }

    /// Resolves when they no longer must.
    pub async fn released(&self) {
        self.outage_watch.released(|| self.holds_requests()).await;
    }

    fn keeps_clients(&self) -> bool {
        !self.membership.is_resigning() && !self.outage_watch.sends_away()
    }

    /// Call this often, on a thread that never waits for the database.
    pub fn check_lease(&self) {
        let mono_ms = self.writer.replicated_state().now().mono_ms;
        let outage = self.is_cut_off().then(|| self.outage()).flatten();
        let is_shared = outage.is_some() && (self.is_only_slow(mono_ms) || self.is_outage_shared(mono_ms));
        self.outage_watch.check(outage, is_shared, mono_ms);
    }

    /// Whether appends are slow, and no other broker has taken over. The roster can be read during a slow flush, unless a trim
    /// occupies its connection. A former primary would show no successor either, so the bucket must agree.
    fn is_only_slow(&self, mono_ms: i64) -> bool {
        let confirmed_mono_ms = self.writer.confirmed_mono_ms();
        let overdue_ms = mono_ms - confirmed_mono_ms - self.lease_ms - GRACE_MS;
        // An append can wait for another session's flush before its own.
        let last_append_ms = (confirmed_mono_ms - self.writer.renewed_mono_ms()).min(2 * self.lease_ms);
        let is_recent =
            |read_ms: &Mutex<Option<i64>>| read_ms.lock().is_some_and(|read_ms| mono_ms - read_ms < self.lease_ms);
        let seems_slow = overdue_ms < last_append_ms || is_recent(&self.unreplaced_in_roster_mono_ms);
        overdue_ms < 0 || seems_slow && is_recent(&self.unreplaced_in_bucket_mono_ms)
    }

    fn is_successor(&self, member: &Description) -> bool {
        member.leads && member.position > self.writer.position()
    }

    /// A member's word counts for one lease. One that has the database again waits at least that long before it claims.
    fn is_outage_shared(&self, mono_ms: i64) -> bool {
        let without_database = self.without_database.lock();
        let has_told = |certificate: &Option<[u8; 32]>| {
            let told_ms = certificate.and_then(|certificate| without_database.get(&certificate));
            told_ms.is_some_and(|told_ms| mono_ms - told_ms <= self.lease_ms)
        };
        !self.may_be_replaced.load(Ordering::Relaxed) && self.others.lock().values().all(has_told)
    }

    fn note_others(&self, view: &KnownMembers, is_roster_whole: bool) {
        let own = self.writer.replicated_state().writer_id();
        let mut others = self.others.lock();
        if is_roster_whole {
            others.clear();
        }
        for member in view.members.iter().filter(|member| member.writer != own) {
            others.insert(member.node, member.contact.as_ref().map(|contact| contact.certificate));
        }
    }

    /// Records a member's word that it lacks the database. Returns whether it should keep its clients, because this
    /// leader lacks the database too and keeps its own.
    pub fn note_without_database(&self, certificate: [u8; 32]) -> bool {
        let mono_ms = self.writer.replicated_state().now().mono_ms;
        let mut without_database = self.without_database.lock();
        without_database.retain(|_, told_ms| mono_ms - *told_ms <= self.lease_ms);
        without_database.insert(certificate, mono_ms);
        self.writer.silent_ms() > self.lease_ms / 2 && self.keeps_clients()
    }

    /// A broker that has joined during the outage is in no roster that this leader has read, and neither is a standby with
    /// its node id. Only their signs of life show that they lead. This blocks, and returns the pause before the next call.
    pub fn look_for_successor(&self) -> u64 {
        // The answer is needed when the lease ends.
        let later_sign = (self.writer.silent_ms() > self.lease_ms / 2).then(|| self.writer.has_later_sign());
        let mono_ms = self.writer.replicated_state().now().mono_ms;
        *self.unreplaced_in_bucket_mono_ms.lock() = matches!(later_sign, Some(Ok(false))).then_some(mono_ms);
        let may_be_replaced = match later_sign.filter(|_| self.is_cut_off()) {
            None => false,
            Some(Ok(has_later_sign)) => has_later_sign,
            Some(Err(_)) => self.others.lock().is_empty(),
        };
        self.may_be_replaced.store(may_be_replaced, Ordering::Relaxed);
        announce_ms(self.lease_ms).unsigned_abs()
    }

    /// Confirms a frame unless one was confirmed since `seen`, and returns the new position. Followers then see that this
    /// leader lives.
    pub fn heartbeat(&self, seen: i64) -> Result<i64, StoreError> {
        if self.writer.position() == seen {
            self.writer.confirm()?;
        }
        Ok(self.writer.position())
    }

    /// While consumers read from followers, they must not wait for a heartbeat to see the last records. This is a heartbeat
    /// for them. It returns the new position, and the pause before the next call. It leaves the journal to a writer that
    /// `is_writing`.
    pub fn show_confirmed(&self, seen: i64, is_writing: bool) -> Result<(i64, u64), StoreError> {
        let has_readers = |member: &Description| member.condition.served.is_some_and(|served| served.partitions > 0);
        match (self.membership.view().members.iter().any(has_readers), is_writing || self.writer.has_shown_all()) {
            (false, _) => Ok((seen, NO_READERS_MS)),
            (true, true) => Ok((self.writer.position(), SHOW_MS)),
            (true, false) => Ok((self.heartbeat(seen)?, SHOW_MS)),
        }
    }

    /// Renews this broker's row, and exports the state. An outage is left to the appends to report.
    pub fn announce(&self, metrics: &Metrics) -> Result<(), StoreError> {
        self.applied_rules.begin(&self.writer);
        let successor = *self.successor.lock();
        let answer = self.writer.announce(Condition {
            standing: Standing::Warm,
            is_sending: self.writer.is_sending(),
            bucket: if self.lacks_bucket() { BucketAccess::Fails } else { BucketAccess::Untried },
            successor,
            is_recovering: self.membership.lead() == Lead::Recovering,
            possible_loss: self.writer.replicated_state().possible_loss(),
            ..Condition::default()
        });
        let roster = answer.iter().next();
        report(self.writer.replicated_state(), roster, &self.membership, metrics);
        if let Some(roster) = roster {
            let view = self.membership.view();
            self.applied_rules.check(&self.writer, &view.members);
            let mono_ms = self.writer.replicated_state().now().mono_ms;
            let is_replaced = view.members.iter().any(|member| self.is_successor(member));
            *self.unreplaced_in_roster_mono_ms.lock() = (!is_replaced).then_some(mono_ms);
            let is_roster_whole = self.roster_gaps.lock().note_roster(mono_ms);
            self.note_others(&view, is_roster_whole);
            self.update_strictness(roster, &view, is_roster_whole)?;
            // This leader has outlived a fail-over, so the next one need not be in doubt.
            self.writer.note_timeline(roster.timeline)?;
            self.writer.note_standby(roster.has_synchronous_standby)?;
            if self.must_make_way() {
                self.handover.notify_one();
            }
            if let Err(why) = self.tidy_roster(roster, &view) {
                tracing::debug!(%why, "the row of a broker that has stopped is changed later");
            }
        }
        // The ports go by this lease until recovery has ended.
        self.membership.renew(self.writer.renewed_mono_ms().saturating_add(self.lease_ms));
        metrics.set_checkpoint_missing(self.writer.replicated_state().missing_checkpoint().is_some());
        metrics.set_database_behind(self.writer.waiting_rescue().is_some(), self.writer.waiting_rescue());
        metrics.set_leading(!self.is_cut_off(), self.writer.journal_bytes());
        let lacks = roster.map(|roster| self.wants_standby && !roster.has_synchronous_standby);
        if lacks.is_some_and(|lacks| !self.lacks_standby.swap(lacks, Ordering::Relaxed) && lacks) {
            tracing::warn!("{}", Finding::NoStandby);
        }
        self.writer.check()
    }

    /// The cluster becomes stricter once all its live members are. It becomes less strict under a leader that is, which
    /// only `cluster.relax_acls` allows.
    fn update_strictness(&self, roster: &Roster, view: &KnownMembers, is_roster_whole: bool) -> Result<(), StoreError> {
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

    /// A stopped broker lingers first, is then only registered, and is forgotten in the end.
    fn tidy_roster(&self, roster: &Roster, view: &KnownMembers) -> Result<(), Unavailable> {
        let requested = std::mem::take(&mut *self.to_unregister.lock());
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

    /// Ends the registration of a broker that has stopped. Returns false if that has not happened in time.
    pub async fn unregister(&self, node: i32) -> bool {
        self.to_unregister.lock().insert(node);
        self.refresh_members();
        let is_gone = |view: &KnownMembers| !view.registered.contains(&node);
        tokio::time::timeout(UNREGISTER_WAIT, self.membership.view_when(is_gone)).await.is_ok()
    }

    /// Blocks until the next announcement is wanted, and returns how long to pause before it.
    pub fn await_announcement(&self) -> u64 {
        let mut is_wanted = self.is_roster_wanted.lock();
        let pause = announce_ms(self.lease_ms).unsigned_abs();
        let is_idle = |is_wanted: &mut bool| !*is_wanted && !self.applied_rules.is_awaited();
        self.roster_wanted.wait_while_for(&mut is_wanted, is_idle, Duration::from_millis(pause));
        *is_wanted = false;
        if self.writer.outage().is_some() { pause } else { URGENT_MS }
    }

    /// Has the roster read again soon.
    pub fn refresh_members(&self) {
        *self.is_roster_wanted.lock() = true;
        self.roster_wanted.notify_one();
    }

    /// Whether every member has applied the ACLs and credentials of this frame, or has lost its lease.
    pub fn are_rules_in_force(&self, frame: i64) -> bool {
        self.applied_rules.are_rules_in_force(frame)
    }

    /// Asks the process to resign and to start over as a follower. Returns the node ids that can take over at once, or the
    /// one that is named to.
    pub async fn request_handover(&self, named: Option<i32>) -> Result<Vec<i32>, String> {
        let warm = |view: &KnownMembers| -> Vec<i32> {
            let warm = view.followers().filter(|(member, _)| member.condition.standing == Standing::Warm);
            warm.map(|(member, _)| member.node).filter(|node| named.is_none_or(|named| named == *node)).collect()
        };
        let own_node = self.writer.replicated_state().node_id();
        let writer = self.writer.replicated_state().writer_id();
        if named == Some(own_node) {
            return Err(format!("node {own_node} leads already"));
        }
        // A follower is ready before the leader has read that.
        self.refresh_members();
        let view = tokio::time::timeout(ROSTER_WAIT, self.membership.view_when(|view| !warm(view).is_empty())).await;
        let nodes = view.as_ref().map(warm).unwrap_or_default();
        if nodes.is_empty() {
            return Err(match named {
                Some(node) => format!(
                    "node {node} is not a warm follower: `oncelog cluster status` shows the state of each follower"
                ),
                None => "no follower with another node id is ready to take over".to_owned(),
            });
        }
        // The others learn the name from this leader's row, which they read when they find the resignation.
        *self.successor.lock() = named;
        self.refresh_members();
        let is_announced =
            |view: &KnownMembers| view.members.iter().any(|it| it.writer == writer && it.condition.successor == named);
        if named.is_some() && tokio::time::timeout(ROSTER_WAIT, self.membership.view_when(is_announced)).await.is_err()
        {
            *self.successor.lock() = None;
            return Err("the database has not taken the successor's name in time: try again".to_owned());
        }
        self.handover.notify_one();
        Ok(nodes)
    }

    /// Reads the roster after a resignation, and renews this broker's row if asked to. This blocks.
    pub fn next_leader(&self, renews: bool) -> Result<NextLeader, Unavailable> {
        let renewal = renews.then(|| Condition { successor: *self.successor.lock(), ..Condition::default() });
        let members = self.writer.remaining_members(renewal)?;
        let serves = |it: &&Description| self.is_successor(it) && !it.condition.is_recovering;
        Ok(match members.iter().find(serves) {
            Some(successor) => NextLeader::Serves(Box::new(successor.clone())),
            None if members.iter().any(|member| member.condition.standing > Standing::Joining) => NextLeader::Pending,
            None => NextLeader::Nobody,
        })
    }

    pub(super) fn set_bucket_loss(&self, loss: BucketLoss) {
        if std::mem::replace(&mut *self.bucket_loss.lock(), loss) != loss {
            self.refresh_members();
        }
    }

    fn lacks_bucket(&self) -> bool {
        *self.bucket_loss.lock() != BucketLoss::None
    }

    /// Whether this leader lacks the bucket, and a follower has it. Unless the journal's limit is near, it waits for a warm
    /// one, and makes sure that the bucket has not just come back for all.
    pub fn must_make_way(&self) -> bool {
        let loss = *self.bucket_loss.lock();
        let is_urgent = self.writer.journal_bytes() > self.writer.replicated_state().limits().journal_bytes / 2;
        match loss {
            BucketLoss::Seen | BucketLoss::Alone if is_urgent => has_successor(&self.membership.view(), Standing::Cold),
            BucketLoss::Alone => has_successor(&self.membership.view(), Standing::Warm),
            BucketLoss::None | BucketLoss::Seen => false,
        }
    }

    pub async fn handover_requested(&self) {
        self.handover.notified().await;
        if self.must_make_way() {
            tracing::warn!("this leader alone has lost the bucket, so it hands its lead over");
        }
    }

    /// Returns a warning until the cluster is upgraded to this release's format. No new kind of row may be stored before.
    pub fn outdated_format(&self) -> Option<String> {
        oncelog_cluster::outdated_format(self.writer.replicated_state().format())
    }

    /// Sends the claim of the newest format that a member knows, and returns that format. Fails if another lacks it.
    pub fn upgrade(&self) -> Result<u8, String> {
        let members = self.membership.view().members;
        let current = self.writer.replicated_state().format();
        let newest = members.iter().map(|member| member.format).fold(current, u8::max);
        if let Some(old) = members.iter().find(|it| it.format < newest && !is_in(Bug::UpgradedWithoutAllMembers)) {
            let Description { node, release, .. } = old;
            return Err(format!("node {node} runs oncelog {release}, which lacks format {newest}: upgrade it first"));
        }
        if newest > current {
            self.writer.raise_format(newest).map_err(|error| error.to_string())?;
        }
        Ok(newest)
    }

    fn isolated_follower(&self) -> Option<String> {
        let view = self.membership.view();
        let (follower, _) = view.followers().find(|(member, _)| member.condition.is_isolated)?;
        let tunnel = &view.members.iter().find(|member| member.leads)?.contact.as_ref()?.tunnel;
        Some(format!("node {} has not reached this broker at {tunnel} (cluster.advertised)", follower.node))
    }

    fn problem_of(&self, upkeep: Upkeep) -> &Mutex<Option<String>> {
        match upkeep {
            Upkeep::Checkpoint => &self.checkpoint_problem,
            Upkeep::Trim => &self.trim_problem,
        }
    }

    pub(super) fn set_problem(&self, upkeep: Upkeep, why: Option<String>) {
        let (fails, works) = upkeep.phrases();
        match (std::mem::replace(&mut *self.problem_of(upkeep).lock(), why.clone()), why) {
            (None, Some(why)) => tracing::warn!(why, "{fails}, and is tried again"),
            (Some(_), None) => tracing::info!("{works}"),
            (None, None) | (Some(_), Some(_)) => {}
        }
    }

    /// Why the last step of that work has failed, if it has.
    pub fn problem(&self, upkeep: Upkeep) -> Option<String> {
        self.problem_of(upkeep).lock().clone()
    }

    pub fn note_skipped(&self, warning: String) {
        tracing::error!("{warning}");
        self.skipped.lock().push(warning);
    }

    /// Whether a rescue has the last confirmed frame.
    pub(super) fn is_saved(&self) -> bool {
        self.saved_frame.load(Ordering::Relaxed) >= self.writer.position()
    }

    pub(super) fn note_saved(&self, frame: i64) {
        self.saved_frame.store(frame, Ordering::Relaxed);
    }

    /// Why the broker cannot serve, if it cannot.
    pub fn outage(&self) -> Option<String> {
        if self.membership.is_resigning() {
            return Some(RESIGNING.to_owned());
        }
        let why = || self.writer.outage().unwrap_or_else(|| "it does not confirm commits".to_owned());
        let saved = if self.is_saved() { "; all that it has confirmed is saved in the bucket" } else { "" };
        self.is_cut_off().then(|| format!("this broker is cut off from the database: {}{saved}", why()))
    }

    /// Says what is wrong with the database and the bucket.
    pub fn problems(&self) -> Vec<String> {
        let standby = self.lacks_standby.load(Ordering::Relaxed).then(|| Finding::NoStandby.to_string());
        let rescue = self.writer.waiting_rescue().and_then(|frame| RescueFate::Waiting.sentence(frame));
        standby.into_iter().chain(rescue).chain(self.membership.problems()).collect()
    }

    /// Returns the warnings for the operator.
    pub fn alarms(&self) -> Vec<String> {
        let grows = |upkeep: Upkeep| {
            self.problem(upkeep).map(|why| format!("the journal grows, because {}: {why}", upkeep.phrases().0))
        };
        let of_members = self.membership.view().findings().into_iter().chain(self.isolated_follower());
        let of_journal: Vec<String> = match self.writer.replicated_state().missing_checkpoint() {
            Some(why) => vec![format!("the journal is kept, because {why}")],
            None => Upkeep::ALL.into_iter().filter_map(grows).collect(),
        };
        of_journal.into_iter().chain(self.problems()).chain(of_members).chain(self.skipped.lock().clone()).collect()
    }
}
