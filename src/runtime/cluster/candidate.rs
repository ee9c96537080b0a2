//! A follower that reads the journal, and claims the lead when the leader has resigned or gone silent. The follower's
//! clock only decides when to try. The database decides whether the claim succeeds.

use std::sync::Arc;

use oncelog_cluster::backend::{FramePosition, MEMBER_MS, Unavailable};
use oncelog_cluster::members::{BrokerCondition, CacheWarmth};
use oncelog_cluster::{ClaimResult, DEPOSED, DatabaseBehind, JournalFollower, LeaderWriter};
use oncelog_config::Config;
use oncelog_engine::Now;
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_metrics::Metrics;
use oncelog_store::StoreError;

use super::election_check::{ElectionCheck, ReadEvidence};
use super::election_order::{First, who_claims_first};
use super::eligibility::assess;
use super::{
    ClusterMembership, CurrentLeader, KnownMembers, LogFollower, LogOpening, OpenedLog, ServedReads, announce_ms,
    report,
};

const BUSY_POLL_MS: u64 = 2;
/// The pause between two polls of the journal while consumers fetch from this follower.
const READERS_POLL_MS: u64 = 5;
const IDLE_POLL_MS: u64 = 25;
const RETRY_MS: u64 = 250;
/// After an outage of the database, a follower delays its claim by this many extra leases, so that the leader can
/// reconnect.
const OUTAGE_LEASES: i64 = 2;
/// How long a follower delays its claim if another follower would be the better leader.
const HEAD_START_MS: i64 = 250;
const FOLLOWING: &str = "following another broker";

pub struct LeaderCandidate {
    follower: Box<JournalFollower>,
    logs: LogFollower,
    /// The jobs of opening logs that `exchange_logs` has not handed out yet.
    openings: Vec<LogOpening>,
    membership: Arc<ClusterMembership>,
    config: Arc<Config>,
    lease_ms: i64,
    /// When this follower may claim the lead, if the leader appends no frame until then.
    claim_mono_ms: i64,
    last_frame_mono_ms: i64,
    /// When the last `step` began. It is `None` if `allow_for_stall` has already delayed the claim since the last
    /// frame.
    step_mono_ms: Option<i64>,
    announce_mono_ms: i64,
    renewal: Option<Renewal>,
    /// How long this follower took to catch up with the journal's end after the last announcement.
    catch_up_ms: i64,
    round_trip_us: Option<i64>,
    joined_at: Option<i64>,
    metrics: Arc<Metrics>,
    activity: Activity,
    /// What keeps this follower from claiming the lead or from serving clients.
    obstacle: Option<Obstacle>,
    election_check: ElectionCheck,
    /// The last frame that this follower had read before its claim.
    predecessor: FramePosition,
}

/// A pending renewal of the lease. Once the follower has read frame `last`, it counts as up to date until
/// `end_mono_ms`. If the follower has a row in the roster, its lease lasts until then too.
struct Renewal {
    last: i64,
    /// When the follower found that it had not read frame `last` yet. It is `None` if the follower had read that frame
    /// already.
    behind_since_mono_ms: Option<i64>,
    end_mono_ms: i64,
    has_row: bool,
}

enum Activity {
    /// The follower lags the journal's end by more than a lease.
    Reading,
    Following,
    /// The last `step` has failed for this reason.
    Retrying(String),
}

enum Obstacle {
    Halted(String),
    /// Another process has this node id.
    Namesake(String),
    /// The [`ElectionCheck`] does not allow a claim yet.
    Held(String),
}

pub enum CandidacyStep {
    /// The broker is still a follower. Call `step` again after this many milliseconds.
    Follows(Box<LeaderCandidate>, u64),
    Leads(Arc<LeaderWriter>),
}

impl LeaderCandidate {
    pub fn new(
        follower: JournalFollower,
        membership: Arc<ClusterMembership>,
        config: Arc<Config>,
        metrics: Arc<Metrics>,
    ) -> Box<Self> {
        let now = follower.replicated_state().now();
        let lease_ms = config.cluster.lease_ms;
        let election_check = ElectionCheck::new(&config.cluster);
        Box::new(Self {
            follower: Box::new(follower),
            logs: LogFollower::new(Arc::clone(&membership)),
            openings: Vec::new(),
            membership,
            config,
            lease_ms,
            claim_mono_ms: now.mono_ms + lease_ms,
            last_frame_mono_ms: now.mono_ms,
            step_mono_ms: None,
            announce_mono_ms: now.mono_ms,
            renewal: None,
            catch_up_ms: 0,
            round_trip_us: None,
            joined_at: None,
            metrics,
            activity: Activity::Reading,
            obstacle: None,
            election_check,
            predecessor: FramePosition::default(),
        })
    }

    /// Sets the function that reads the bucket before a claim. The default, `read_evidence`, has no timeout.
    pub fn read_evidence_with(&mut self, read: ReadEvidence) {
        self.election_check.read = read;
    }

    /// What this broker is doing, for an operator.
    pub fn status(&self) -> &str {
        match (&self.obstacle, &self.activity) {
            (Some(Obstacle::Halted(why) | Obstacle::Namesake(why) | Obstacle::Held(why)), _)
            | (None, Activity::Retrying(why)) => why,
            (None, Activity::Reading) => "reading the journal",
            (None, Activity::Following) => FOLLOWING,
        }
    }

    /// Takes the results of finished `LogOpening` jobs, and returns the new jobs for the caller to run.
    pub fn exchange_logs(&mut self, opened: impl Iterator<Item = OpenedLog>) -> Vec<LogOpening> {
        opened.for_each(|opened| self.logs.finish(opened, self.follower.replicated_state().now()));
        std::mem::take(&mut self.openings)
    }

    /// Removes this broker's row from the roster. Clients are then no longer sent here, and a restarted broker can use
    /// the node id at once.
    pub fn withdraw(mut self) -> Result<(), Unavailable> {
        let writer = self.follower.replicated_state().writer_id();
        self.follower.withdraw(writer)
    }

    /// Whether the cluster has no leader, according to the frames that this follower has read.
    pub fn is_vacant(&self) -> bool {
        self.follower.is_vacant()
    }

    /// Polls the journal, and claims the lead if a claim is due. After an error the process must restart.
    pub fn step(mut self: Box<Self>, now: Now) -> Result<CandidacyStep, StoreError> {
        self.allow_for_stall(now);
        match self.follow(now) {
            Ok(Some(pause_ms)) => return Ok(CandidacyStep::Follows(self, pause_ms)),
            Ok(None) => {}
            Err(StoreError::Busy(why)) => return Ok(self.retry(why, now)),
            Err(error) => return Err(error),
        }
        let why;
        (self.follower, why) = match self.follower.claim()? {
            ClaimResult::NotYet(follower, why) => (follower, why),
            ClaimResult::Won(writer) => {
                self.election_check.conclude(&writer)?;
                writer.note_predecessor(self.predecessor)?;
                self.metrics.claimed();
                self.membership.set_lead(CurrentLeader::Recovering);
                return Ok(CandidacyStep::Leads(writer));
            }
        };
        self.claim_mono_ms = now.mono_ms + self.lease_ms;
        Ok(match why {
            Some(why) => self.retry(why.to_string(), now),
            None => CandidacyStep::Follows(self, 0),
        })
    }

    /// Delays the claim by one lease if this follower has stalled, because a hung database or a paused machine has
    /// probably stalled the leader too. The claim is delayed only once between two frames.
    fn allow_for_stall(&mut self, now: Now) {
        match self.step_mono_ms {
            Some(last_ms) if now.mono_ms - last_ms > self.lease_ms / 2 => {
                self.claim_mono_ms = self.claim_mono_ms.max(now.mono_ms + self.lease_ms);
                self.step_mono_ms = None;
            }
            Some(_) => self.step_mono_ms = Some(now.mono_ms),
            None => {}
        }
    }

    fn retry(mut self: Box<Self>, why: String, now: Now) -> CandidacyStep {
        self.claim_mono_ms = now.mono_ms + (1 + OUTAGE_LEASES) * self.lease_ms;
        self.activity = Activity::Retrying(why);
        self.obstacle = None;
        self.renewal = None;
        self.election_check.end_watch();
        self.announce_mono_ms = now.mono_ms;
        CandidacyStep::Follows(self, RETRY_MS)
    }

    /// Applies new frames. Returns the pause in milliseconds before the next `step`, or `None` if a claim is due.
    fn follow(&mut self, now: Now) -> Result<Option<u64>, StoreError> {
        if self.follower.is_claiming() {
            return Ok(None);
        }
        let polled = self.follower.poll()?;
        if polled.frames > 0 {
            self.note_frame();
        }
        self.openings.extend(self.logs.step(&mut self.follower, now)?);
        // New ACLs or credentials are announced at once, because the leader waits until every follower has applied
        // them.
        let has_new_rules = self.follower.new_rules()?.map(|rules| self.membership.set_rules(rules)).is_some();
        let lead = if self.follower.is_vacant() {
            CurrentLeader::Vacant
        } else {
            CurrentLeader::Other(self.follower.last_read().writer)
        };
        let has_news = self.membership.set_lead(lead) | has_new_rules | self.renew();
        if has_news || polled.frames == 0 && self.is_due(now) || now.mono_ms >= self.announce_mono_ms {
            self.announce(now)?;
            if matches!(self.obstacle, Some(Obstacle::Halted(_))) {
                self.announce_mono_ms = now.mono_ms;
                return Ok(Some(RETRY_MS));
            }
        }
        let is_due = polled.frames == 0 && self.is_due(now);
        if (is_due || self.election_check.behind().is_some()) && self.is_held(now)? {
            return Ok(Some(RETRY_MS));
        }
        self.predecessor = self.follower.last_read();
        Ok(match polled {
            _ if is_due => None,
            polled if polled.frames > 1 || self.follower.is_vacant() && polled.frames > 0 => Some(0),
            polled if polled.entries > 0 => Some(BUSY_POLL_MS),
            _ if self.logs.has_logs() => Some(READERS_POLL_MS),
            _ => Some(IDLE_POLL_MS),
        })
    }

    fn is_held(&mut self, now: Now) -> Result<bool, StoreError> {
        let why = self.election_check.check(&mut self.follower, now)?;
        let behind = self.election_check.behind();
        self.metrics.set_database_behind(behind.is_some(), behind.and_then(DatabaseBehind::rescue));
        self.obstacle = why.map(Obstacle::Held);
        Ok(self.obstacle.is_some())
    }

    fn note_frame(&mut self) {
        self.election_check.end_watch();
        self.last_frame_mono_ms = self.follower.replicated_state().now().mono_ms;
        self.claim_mono_ms = self.last_frame_mono_ms + self.lease_ms;
        self.step_mono_ms = Some(self.last_frame_mono_ms);
        let is_behind = self.lag_ms() > self.lease_ms;
        self.activity = if is_behind { Activity::Reading } else { Activity::Following };
    }

    /// Returns how far this follower lags the journal's end. Only the follower's own clock is used.
    fn lag_ms(&self) -> i64 {
        self.renewal.as_ref().map_or(0, |renewal| self.behind_ms(renewal)).max(self.catch_up_ms)
    }

    fn behind_ms(&self, renewal: &Renewal) -> i64 {
        renewal.behind_since_mono_ms.map_or(0, |since_ms| self.follower.replicated_state().now().mono_ms - since_ms)
    }

    fn is_due(&self, now: Now) -> bool {
        let is_vacant = self.follower.is_vacant();
        let first_mono_ms = if is_vacant { self.last_frame_mono_ms } else { self.claim_mono_ms };
        if self.membership.eligibility().is_refused() || !is_vacant && now.mono_ms < first_mono_ms {
            return false;
        }
        let view = self.membership.view();
        if !is_vacant && view.leader().is_some_and(|leader| leader.condition.is_sending) {
            return false;
        }
        match self.deference_ms(&view) {
            0 => true,
            wait_ms => now.mono_ms >= first_mono_ms + wait_ms,
        }
    }

    /// Returns how long this follower delays its claim, so that a better follower can claim first.
    fn deference_ms(&self, view: &KnownMembers) -> i64 {
        let resigned = self.follower.is_vacant().then(|| self.follower.last_read().writer);
        let standing = if self.membership.can_lead_at_once() { CacheWarmth::Warm } else { CacheWarmth::Cold };
        let replicated_state = self.follower.replicated_state();
        match who_claims_first(view, replicated_state.node_id(), replicated_state.writer_id(), standing, resigned) {
            First::This => 0,
            First::Better => HEAD_START_MS.min(self.lease_ms / 4),
            First::NamedOrWarm => self.lease_ms,
        }
    }

    /// Renews the lease if the follower has caught up, and opens the client ports once the follower may serve. Returns
    /// whether the follower's `BrokerCondition` has changed enough to need an announcement.
    fn renew(&mut self) -> bool {
        let read = self.follower.last_read().number;
        if let Some(renewal) = self.renewal.take_if(|it| it.last <= read || is_in(Bug::LeaseRenewedWhileBehind)) {
            self.catch_up_ms = self.behind_ms(&renewal);
            self.joined_at.get_or_insert(renewal.last);
            self.membership.set_current_until(renewal.end_mono_ms);
            if renewal.has_row {
                self.membership.renew(renewal.end_mono_ms);
            }
        }
        let view = self.membership.view();
        let writer = self.follower.replicated_state().writer_id();
        let own = view.members.iter().find(|member| member.writer == writer);
        // The roster has one row for each node id. So if both this follower and the leader have a row, their node ids
        // differ.
        let is_admitted = own.is_some() && !self.membership.eligibility().is_refused();
        if is_admitted && view.leader().is_some() && self.membership.has_lease() {
            self.membership.open();
        }
        own.is_some_and(|own| is_news(&own.condition, &self.condition()))
    }

    fn condition(&self) -> BrokerCondition {
        let standing = self.membership.standing();
        let is_isolated = self.membership.isolation().is_some();
        BrokerCondition {
            standing,
            is_isolated,
            lag_ms: self.lag_ms(),
            served: Some(self.membership.logs.served()),
            eligibility: self.membership.eligibility(),
            is_sending: false,
            bucket: self.membership.bucket_access(),
            round_trip_us: self.round_trip_us,
            successor: None,
            possible_loss: self.follower.replicated_state().possible_loss(),
            is_recovering: false,
            joined_at: self.joined_at.unwrap_or(0),
        }
    }

    fn announce(&mut self, now: Now) -> Result<(), StoreError> {
        self.announce_mono_ms = now.mono_ms + announce_ms(self.lease_ms);
        self.metrics.set_follower_lag(self.lag_ms());
        let catalog = self.membership.logs.catalog();
        self.metrics.keep_topics(|name| catalog.topic(name.as_str()).is_some());
        let roster = self.follower.announce(self.condition())?;
        self.election_check.timeline = roster.timeline;
        report(self.follower.replicated_state(), Some(&roster), &self.membership, &self.metrics);
        // A follower claims the lead only right after it has written its row here. The eligibility is therefore assessed
        // on the very state that the claim takes over.
        let access = self.membership.rules().map(|rules| Arc::clone(&rules.access));
        self.membership.set_ineligible(assess(
            &self.config,
            &self.follower,
            &self.membership.view(),
            access.as_deref(),
            self.membership.last_leaders_settings().as_deref(),
        ));
        let node = self.follower.replicated_state().node_id();
        let writer = self.follower.replicated_state().writer_id();
        let has_row = roster.members.iter().any(|member| member.writer == writer);
        if !has_row && self.membership.view().is_open {
            return Err(StoreError::Deposed(format!("two processes have node id {node}, and {DEPOSED}")));
        }
        let namesake = || {
            let why = format!("{FOLLOWING} with closed ports, because node id {node} is in use");
            (!has_row && matches!(self.activity, Activity::Following)).then_some(Obstacle::Namesake(why))
        };
        self.obstacle = roster.halted.as_ref().map(|halt| Obstacle::Halted(halt.advice())).or_else(namesake);
        if self.renewal.is_none() && roster.halted.is_none() && self.election_check.behind().is_none() {
            let end_mono_ms = now.mono_ms + self.lease_ms.min(MEMBER_MS);
            let began_us = self.membership.timing().mono_us();
            let last = self.follower.journal_end()?;
            // Load on this machine can only lengthen a measured round trip. So the estimate falls at once, but rises
            // slowly.
            let took_us = self.membership.timing().mono_us() - began_us;
            self.round_trip_us = Some(self.round_trip_us.map_or(took_us, |known| took_us.min(known + known / 8 + 1)));
            let behind_since_mono_ms =
                (last > self.follower.last_read().number).then(|| self.follower.replicated_state().now().mono_ms);
            self.renewal = Some(Renewal { last, behind_since_mono_ms, end_mono_ms, has_row });
        }
        Ok(())
    }
}

/// Whether the `BrokerCondition` has changed enough to be announced at once. The lag and the counters are ignored, because
/// they change all the time.
fn is_news(announced: &BrokerCondition, current: &BrokerCondition) -> bool {
    let has_readers =
        |condition: &BrokerCondition| condition.served.map(|ServedReads { partitions, .. }| partitions > 0);
    announced.standing != current.standing
        || announced.is_isolated != current.is_isolated
        || announced.eligibility != current.eligibility
        || announced.bucket != current.bucket
        || has_readers(announced) != has_readers(current)
}
