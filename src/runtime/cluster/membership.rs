//! A broker's view of its cluster: who leads, which other members exist, and whether this broker may serve clients.
//!
//! A follower authenticates clients with its own copy of the credentials, but only while it holds a *lease*. The lease
//! is counted from an announcement, and becomes valid once the follower has read the journal up to where it ended after
//! that announcement. So one lease after a change of credentials, every follower has either applied the change or
//! stopped authenticating clients. `applied_rules.rs` relies on that.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tokio::sync::{SetOnce, watch};

use oncelog_cluster::ClusterTiming;
use oncelog_cluster::backend::BrokerRoster;
use oncelog_cluster::members::differences::{differences, unfit_members};
use oncelog_cluster::members::settings::PublishedSettings;
use oncelog_cluster::members::{BrokerContact, BrokerDescription, CacheWarmth, LeadEligibility};
use oncelog_engine::SortedMap;
use oncelog_metrics::Metrics;
use oncelog_store::meta::FollowerAccessRules;

use super::bucket_watch::BucketOutage;
use super::eligibility::Ineligible;
use super::outage::OutageWatch;
use super::{BucketAccess, FollowedLogs};
use crate::events::readiness::Readiness;

/// How long a follower holds a client's request while it cannot reach a leader.
pub const HOLD_MS: i64 = 8_000;
/// How long Metadata responses to librdkafka still list a broker that has stopped serving (`api/nodes.rs`). The time is
/// limited because admin clients send requests to every listed broker.
pub const LINGER_MS: i64 = 60_000;
pub const RESIGNING: &str = "this broker is handing its lead over";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum CurrentLeader {
    #[default]
    Vacant,
    /// Another process, with this writer id, has appended the last frame. That process may have died since.
    Other(i64),
    /// This broker's claim has succeeded, but the broker is still recovering and serves no clients yet.
    Recovering,
    Own,
}

#[derive(Debug, Clone, Default)]
pub struct KnownMembers {
    pub lead: CurrentLeader,
    /// The members, sorted by node id.
    pub members: Arc<[BrokerDescription]>,
    /// The brokers that stopped serving less than [`LINGER_MS`] ago, counted from when this broker noticed.
    pub lingering: Arc<[BrokerDescription]>,
    /// The node ids of the members, and of the stopped brokers that are still listed as replicas.
    pub registered: Arc<[i32]>,
    /// The differences between the members' settings, one sentence each.
    pub differences: Arc<[String]>,
    /// Whether the client ports should be open. Once true, this stays true.
    pub is_open: bool,
}

impl KnownMembers {
    /// Returns the leader, if another broker leads and has a row in the roster.
    pub fn leader(&self) -> Option<&BrokerDescription> {
        self.members.iter().find(|member| CurrentLeader::Other(member.writer) == self.lead)
    }

    /// Returns warnings about the members that cannot lead, and about differences between the members' settings.
    pub fn findings(&self) -> Vec<String> {
        [&unfit_members(&self.members), &*self.differences].concat()
    }

    /// The followers that serve clients.
    pub fn followers(&self) -> impl Iterator<Item = (&BrokerDescription, &BrokerContact)> {
        let serving = self.members.iter().filter(|it| !it.leads && it.condition.standing > CacheWarmth::Joining);
        serving.filter_map(|member| Some((member, member.contact.as_ref()?)))
    }
}

pub struct ClusterMembership {
    timing: Arc<dyn ClusterTiming>,
    /// This broker's settings that the members compare with each other.
    settings: Arc<PublishedSettings>,
    /// Those of the last leader that this broker has followed.
    leaders_settings: Mutex<Option<Arc<PublishedSettings>>>,
    ineligible: Mutex<Option<Ineligible>>,
    view: watch::Sender<KnownMembers>,
    pub logs: FollowedLogs,
    /// Since when each broker in the roster that serves no clients has been in that state, by node id.
    away: Mutex<SortedMap<i32, i64>>,
    /// The last known tunnel certificate of each registered broker, by node id.
    certificates: Mutex<SortedMap<i32, [u8; 32]>>,
    rules: watch::Sender<Option<Arc<FollowerAccessRules>>>,
    lease_end_mono_ms: AtomicI64,
    /// Until when this follower counts as up to date with the journal. Unlike a lease, this needs no row in the roster.
    current_until_mono_ms: AtomicI64,
    /// When half of the lease will have passed. A follower that can reach the database renews its lease before then.
    half_lease_mono_ms: AtomicI64,
    /// The leader has reported that no member can reach the database. Until that report expires, this follower holds
    /// requests instead of disconnecting its clients.
    shared_outage_until_mono_ms: AtomicI64,
    outage_watch: OutageWatch,
    /// What the broker is doing or waiting for while it serves no clients, as text for the operator.
    pub status: Arc<Mutex<String>>,
    /// The reason why the cache is not warm, or `None` if a take-over would need no downloads.
    cold: Mutex<Option<String>>,
    was_warm: OnceLock<()>,
    problems: Mutex<Vec<String>>,
    faulty_objects: Mutex<Vec<String>>,
    bucket_outage: BucketOutage,
    /// Whether this follower is testing its access to the bucket, because the leader has lost its own.
    is_probed: AtomicBool,
    /// The leader to which this follower cannot open a tunnel, the time of the first failure, and the last error.
    unreached: Mutex<Option<(CurrentLeader, i64, String)>>,
    was_reached: OnceLock<()>,
    is_unreached_logged: AtomicBool,
    is_resigning: AtomicBool,
    leaves: SetOnce<()>,
}

impl ClusterMembership {
    pub fn new(timing: Arc<dyn ClusterTiming>, settings: Arc<PublishedSettings>) -> Self {
        Self {
            timing,
            settings,
            leaders_settings: Mutex::new(None),
            ineligible: Mutex::new(None),
            view: watch::Sender::default(),
            logs: FollowedLogs::default(),
            away: Mutex::default(),
            certificates: Mutex::default(),
            rules: watch::Sender::new(None),
            lease_end_mono_ms: AtomicI64::new(i64::MIN),
            current_until_mono_ms: AtomicI64::new(i64::MIN),
            half_lease_mono_ms: AtomicI64::new(i64::MIN),
            shared_outage_until_mono_ms: AtomicI64::new(i64::MIN),
            outage_watch: OutageWatch::default(),
            status: Arc::new(Mutex::new("looking for the cluster".to_owned())),
            cold: Mutex::new(Some("the cache is being warmed".to_owned())),
            was_warm: OnceLock::new(),
            problems: Mutex::default(),
            faulty_objects: Mutex::default(),
            bucket_outage: BucketOutage::default(),
            is_probed: AtomicBool::new(false),
            unreached: Mutex::new(None),
            was_reached: OnceLock::new(),
            is_unreached_logged: AtomicBool::new(false),
            is_resigning: AtomicBool::new(false),
            leaves: SetOnce::new(),
        }
    }

    /// Returns the clock that measures this broker's lease.
    pub fn timing(&self) -> &Arc<dyn ClusterTiming> {
        &self.timing
    }

    pub fn set_status(&self, text: &str) {
        let mut shown = self.status.lock();
        if *shown != text {
            text.clone_into(&mut shown);
            tracing::info!("cluster: {text}");
        }
    }

    /// Returns the problems of the database and the bucket, one sentence each. These problems do not make the broker
    /// unready.
    pub fn problems(&self) -> Vec<String> {
        let mut problems = self.problems.lock().clone();
        problems.extend_from_slice(&self.faulty_objects.lock());
        problems
    }

    pub(super) fn set_faulty_objects(&self, sentences: Vec<String>) {
        *self.faulty_objects.lock() = sentences;
    }

    pub fn set_problems(&self, problems: Vec<String>) {
        *self.problems.lock() = problems;
    }

    pub fn view(&self) -> KnownMembers {
        self.view.borrow().clone()
    }

    pub fn lead(&self) -> CurrentLeader {
        self.view.borrow().lead
    }

    /// Waits until the `KnownMembers` satisfy `is_wanted`, and returns them.
    pub async fn view_when(&self, is_wanted: impl FnMut(&KnownMembers) -> bool) -> KnownMembers {
        // `wait_for` cannot fail, because `self` owns the channel's sender.
        self.view.subscribe().wait_for(is_wanted).await.map(|view| view.clone()).unwrap_or_default()
    }

    /// Records who leads, and returns whether the leader has changed.
    pub fn set_lead(&self, lead: CurrentLeader) -> bool {
        self.view.send_if_modified(|view| std::mem::replace(&mut view.lead, lead) != lead)
    }

    /// Starts this leader's resignation. From now on it only redirects clients to the other brokers.
    pub fn begin_resigning(&self) {
        self.is_resigning.store(true, Ordering::Release);
    }

    pub fn is_resigning(&self) -> bool {
        self.is_resigning.load(Ordering::Acquire)
    }

    /// Makes this broker forward requests to the new leader `successor`, after this broker has resigned.
    pub fn follow_successor(&self, successor: BrokerDescription) {
        self.view.send_modify(|view| {
            (view.lead, view.members) = (CurrentLeader::Other(successor.writer), [successor].into())
        });
    }

    /// Stops forwarding requests after a resignation, because this broker's ports are about to close.
    pub fn leave(&self) {
        self.leaves.set(()).unwrap_or_default();
    }

    /// Resolves after [`leave`](Self::leave).
    pub async fn leaves(&self) {
        self.leaves.wait().await;
    }

    pub(super) fn set_members(&self, roster: &BrokerRoster) {
        let members = BrokerDescription::all(roster);
        let now_ms = self.timing.now().mono_ms;
        let mut away = self.away.lock();
        let mut idle: Vec<BrokerDescription> = members.iter().filter(|member| !member.serves()).cloned().collect();
        idle.extend(roster.absent.iter().filter_map(BrokerDescription::of));
        *away = idle.iter().map(|member| (member.node, away.get(&member.node).copied().unwrap_or(now_ms))).collect();
        idle.retain(|member| away.get(&member.node).is_some_and(|since_ms| now_ms - since_ms < LINGER_MS));
        self.note_certificates(roster, members.iter().chain(&idle));
        let differences = differences(&members);
        log_differences(&self.view().differences, &differences);
        self.view.send_modify(|view| {
            view.differences = differences.into();
            view.members = members.into();
            view.lingering = idle.into();
            view.registered = roster.members.iter().chain(&roster.absent).map(|row| row.node).collect();
        });
    }

    fn note_certificates<'a>(&self, roster: &BrokerRoster, described: impl Iterator<Item = &'a BrokerDescription>) {
        let mut known = self.certificates.lock();
        known.extend(described.filter_map(|member| Some((member.node, member.contact.as_ref()?.certificate))));
        known.retain(|node, _| roster.members.iter().chain(&roster.absent).any(|row| row.node == *node));
    }

    /// Whether this tunnel certificate belongs to a registered broker, even if that broker's row in the roster has
    /// expired.
    pub fn has_known(&self, certificate: &[u8; 32]) -> bool {
        self.certificates.lock().values().any(|known| known == certificate)
    }

    pub fn settings(&self) -> &PublishedSettings {
        &self.settings
    }

    /// Returns the settings of the last other leader that this was called for, also once that leader is gone.
    pub fn last_leaders_settings(&self) -> Option<Arc<PublishedSettings>> {
        let view = self.view();
        let mut known = self.leaders_settings.lock();
        let leader = view.members.iter().find(|member| CurrentLeader::Other(member.writer) == view.lead);
        *known = leader.and_then(|leader| leader.contact.as_ref()?.settings.clone()).or(known.take());
        known.clone()
    }

    /// Whether `leader` would also accept a client that has authenticated with `credential` on this follower's `port`.
    pub fn is_login_valid_at(&self, leader: CurrentLeader, port: &str, credential: &str) -> bool {
        let view = self.view.borrow();
        let leader = view.members.iter().find(|member| CurrentLeader::Other(member.writer) == leader);
        leader
            .and_then(BrokerDescription::settings)
            .is_some_and(|theirs| self.settings.logs_in_as(theirs, port, credential))
    }

    /// Whether this follower authorizes a Fetch at least as strictly as the leader, so that the follower may answer
    /// Fetch requests itself.
    pub fn fetches_as_leader(&self) -> bool {
        self.view
            .borrow()
            .leader()
            .and_then(BrokerDescription::settings)
            .is_some_and(|it| self.settings.authorizes_as(it))
    }

    pub(super) fn set_ineligible(&self, ineligible: Option<Ineligible>) {
        let mut known = self.ineligible.lock();
        match &ineligible {
            _ if *known == ineligible => {}
            Some(Ineligible { why, .. }) => tracing::error!("{why}"),
            None => tracing::info!("this broker can lead now"),
        }
        *known = ineligible;
    }

    pub(super) fn eligibility(&self) -> LeadEligibility {
        self.ineligible.lock().as_ref().map_or(LeadEligibility::Eligible, |ineligible| ineligible.eligibility)
    }

    pub(super) fn open(&self) {
        self.view.send_if_modified(|view| !std::mem::replace(&mut view.is_open, true));
    }

    /// Returns this broker's copy of the ACLs and credentials, or `None` until the broker has joined the cluster.
    /// Before authenticating a client with them, also check for an [`outage`](Self::outage).
    pub fn rules(&self) -> Option<Arc<FollowerAccessRules>> {
        self.rules.borrow().clone()
    }

    /// Resolves once the user has no password in those rules, which do not change while this broker leads.
    pub async fn user_deleted(&self, user: &str) {
        drop(self.rules.subscribe().wait_for(|rules| rules.as_ref().is_some_and(|it| !it.access.has_user(user))).await);
    }

    pub(super) fn set_rules(&self, rules: FollowerAccessRules) {
        self.rules.send_replace(Some(Arc::new(rules)));
    }

    pub(super) fn renew(&self, end_mono_ms: i64) {
        self.lease_end_mono_ms.fetch_max(end_mono_ms, Ordering::Release);
        self.half_lease_mono_ms.store(self.timing.now().mono_ms.midpoint(end_mono_ms), Ordering::Relaxed);
    }

    /// Whether this follower should report to the leader that it cannot reach the database. That is true after half of
    /// the lease, so that the report arrives before the follower's or the leader's lease ends.
    pub fn lacks_database(&self) -> bool {
        self.timing.now().mono_ms > self.half_lease_mono_ms.load(Ordering::Relaxed)
    }

    /// Records the leader's report that no member can reach the database. The report is valid for the leader's
    /// `lease_ms`.
    pub fn note_shared_outage(&self, lease_ms: i64) {
        self.shared_outage_until_mono_ms.store(self.timing.now().mono_ms + lease_ms, Ordering::Relaxed);
    }

    pub(super) fn set_current_until(&self, mono_ms: i64) {
        self.current_until_mono_ms.store(mono_ms, Ordering::Relaxed);
    }

    pub(super) fn is_current(&self) -> bool {
        self.timing.now().mono_ms < self.current_until_mono_ms.load(Ordering::Relaxed)
    }

    pub fn has_lease(&self) -> bool {
        self.timing.now().mono_ms < self.lease_end_mono_ms.load(Ordering::Acquire)
    }

    /// Returns the reason why this broker cannot serve clients now, or `None` if it can.
    pub fn outage(&self) -> Option<String> {
        let refusal = || {
            self.ineligible
                .lock()
                .clone()
                .filter(|ineligible| ineligible.eligibility.is_refused())
                .map(|ineligible| ineligible.why)
        };
        self.lapse().or_else(refusal)
    }

    fn lapse(&self) -> Option<String> {
        (!self.has_lease()).then(|| format!("this broker is not up to date with the database: {}", self.status.lock()))
    }

    /// Resolves with the reason when [`check_lease`](Self::check_lease) decides to disconnect the clients.
    pub async fn cut_off(&self) -> String {
        self.outage_watch.cut_off(|| self.outage()).await
    }

    /// Whether clients' requests must wait until the database responds again. On a leader, `Leadership::holds_requests`
    /// decides instead.
    pub fn holds_requests(&self) -> bool {
        !self.has_lease() && !self.outage_watch.sends_away() && self.lead() != CurrentLeader::Own
    }

    /// Resolves when [`holds_requests`](Self::holds_requests) has become false.
    pub async fn released(&self) {
        self.outage_watch.released(|| self.holds_requests()).await;
    }

    /// Decides whether to serve, hold or disconnect clients. Call this often, on a thread that never waits for the
    /// database.
    pub fn check_lease(&self) {
        let mono_ms = self.timing.now().mono_ms;
        // A starting broker has no lease yet. That is no outage, because its client ports are still closed.
        let outage = self.lapse().filter(|_| self.view.borrow().is_open);
        let is_shared = mono_ms < self.shared_outage_until_mono_ms.load(Ordering::Relaxed);
        self.outage_watch.check(outage, is_shared, mono_ms);
    }

    pub(super) fn set_cold(&self, why: Option<String>) {
        if why.is_none() && self.was_warm.set(()).is_ok() {
            tracing::info!("the cache is warm");
        }
        *self.cold.lock() = why;
    }

    pub fn is_warm(&self) -> bool {
        self.cold.lock().is_none()
    }

    /// Records the result of this follower's test of the bucket. `None` means that no test is needed.
    pub(super) fn set_probed(&self, outcome: Option<Result<(), String>>) {
        let is_probed = outcome.is_some();
        self.bucket_outage.set(outcome.and_then(Result::err));
        self.is_probed.store(is_probed, Ordering::Release);
    }

    pub(super) fn bucket_access(&self) -> BucketAccess {
        match (self.is_probed.load(Ordering::Acquire), self.bucket_outage.why()) {
            (_, Some(_)) => BucketAccess::Fails,
            (true, None) => BucketAccess::Works,
            (false, None) => BucketAccess::Untried,
        }
    }

    /// Whether this follower would make a full leader: its cache is warm, its access to the bucket has not failed, and
    /// it could store all the users and ACLs that its settings declare.
    pub(super) fn can_lead_at_once(&self) -> bool {
        self.is_warm() && self.eligibility() == LeadEligibility::Eligible && self.bucket_access() != BucketAccess::Fails
    }

    pub(super) fn standing(&self) -> CacheWarmth {
        let is_open = self.view.borrow().is_open;
        match (is_open && self.has_lease() && !self.eligibility().is_refused(), self.can_lead_at_once()) {
            (false, _) => CacheWarmth::Joining,
            (true, false) => CacheWarmth::Cold,
            (true, true) => CacheWarmth::Warm,
        }
    }

    /// Records the outcome of an attempt to open a tunnel to the leader.
    pub fn set_reached(&self, lead: CurrentLeader, failure: Option<String>) {
        if failure.is_none() {
            self.was_reached.get_or_init(|| ());
        }
        let mut unreached = self.unreached.lock();
        let since = unreached.take().filter(|(then, ..)| *then == lead).map(|(_, since, _)| since);
        *unreached = failure.map(|why| (lead, since.unwrap_or_else(|| self.timing.now().mono_ms), why));
        drop(unreached);
        let lasting = self.unreached();
        match (self.is_unreached_logged.swap(lasting.is_some(), Ordering::Relaxed), lasting) {
            (false, Some(why)) => tracing::warn!(why, "this follower cannot forward requests, so it gets no clients"),
            (true, None) => tracing::info!("this follower has reached the leader, or the leader has changed"),
            (false, None) | (true, Some(_)) => {}
        }
    }

    /// Returns why this follower cannot reach the leader, once that has lasted for [`HOLD_MS`]. A shorter failure is
    /// not reported, because a dead leader is replaced within that time.
    pub fn unreached(&self) -> Option<String> {
        let (lead, since_mono_ms, why) = self.unreached.lock().clone()?;
        (lead == self.lead() && self.timing.now().mono_ms - since_mono_ms >= HOLD_MS).then_some(why)
    }

    /// Returns why clients should not be sent to this follower: it cannot reach the leader, or has not reached any
    /// leader yet.
    pub(super) fn isolation(&self) -> Option<String> {
        let is_untried = self.was_reached.get().is_none() && self.lead() != CurrentLeader::Recovering;
        self.unreached().or_else(|| is_untried.then(|| "the leader has not been reached yet".to_owned()))
    }

    /// Updates the metrics of a broker that is not yet serving as the leader.
    pub fn set_gauges(&self, metrics: &Metrics) {
        let is_warm = self.is_current() && self.can_lead_at_once() && self.lead() != CurrentLeader::Recovering;
        metrics.set_following(is_warm, self.unreached().is_some());
        metrics.set_ready(self.readiness().ready);
    }

    /// Returns the readiness of a broker that is not yet serving as the leader.
    pub fn readiness(&self) -> Readiness {
        let view = self.view();
        if let Some(Ineligible { why, .. }) =
            self.ineligible.lock().clone().filter(|_| view.lead != CurrentLeader::Recovering)
        {
            return Readiness { ready: false, reasons: vec![why] };
        }
        if !view.is_open {
            return Readiness { ready: false, reasons: vec![self.status.lock().clone()] };
        }
        let outage = self.outage();
        let unreached = self.isolation();
        let cold = self.cold.lock().clone().or_else(|| self.bucket_outage.why());
        let has_warmed = self.was_warm.get().is_some() || view.lead == CurrentLeader::Recovering;
        let ready = outage.is_none() && has_warmed && unreached.is_none();
        let own = outage.into_iter().chain(unreached).chain(cold);
        Readiness { ready, reasons: own.chain(view.differences.to_vec()).chain(self.problems()).collect() }
    }
}

fn log_differences(before: &[String], now: &[String]) {
    for difference in now.iter().filter(|difference| !before.contains(difference)) {
        tracing::warn!("{difference}");
    }
    if now.is_empty() && !before.is_empty() {
        tracing::info!("the members agree again");
    }
}
