//! What a broker's ports know about its cluster: who leads, who else is there, and whether they may serve.
//!
//! A follower logs clients in with its own copy of the credentials, but only while it holds a *lease*. The lease runs from
//! a moment at which its row was renewed, once it has read all that the journal had after that. So a member that has not
//! applied a change is harmless a lease later, and the leader can answer the change then (`applied_rules.rs`).

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tokio::sync::{SetOnce, watch};

use oncelog_cluster::Timing;
use oncelog_cluster::backend::Roster;
use oncelog_cluster::members::differences::{differences, unfit_members};
use oncelog_cluster::members::settings::Settings;
use oncelog_cluster::members::{Contact, Description, Eligibility, Standing};
use oncelog_engine::SortedMap;
use oncelog_metrics::Metrics;
use oncelog_store::meta::ClientRules;

use super::bucket_watch::BucketOutage;
use super::eligibility::Ineligible;
use super::outage::OutageWatch;
use super::{BucketAccess, FollowedLogs};
use crate::events::readiness::Readiness;

/// How long a follower holds a request while it reaches no leader.
pub const HOLD_MS: i64 = 8_000;
/// How long librdkafka is still told the address of a broker that serves no more (`api/nodes.rs`). Admin clients ask every
/// listed broker, so this must end.
pub const LINGER_MS: i64 = 60_000;
pub const RESIGNING: &str = "this broker is handing its lead over";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Lead {
    #[default]
    Vacant,
    /// The process with this writer number has written last. It may be dead.
    Other(i64),
    /// This broker has won its claim, and does not serve yet.
    Recovering,
    Own,
}

#[derive(Debug, Clone, Default)]
pub struct KnownMembers {
    pub lead: Lead,
    /// By node id.
    pub members: Arc<[Description]>,
    /// The brokers that have not served for less than [`LINGER_MS`], as far as this one has seen.
    pub lingering: Arc<[Description]>,
    /// The node ids of the members, and of the brokers that have stopped and still count as replicas.
    pub registered: Arc<[i32]>,
    /// Where the members disagree, one sentence each.
    pub differences: Arc<[String]>,
    /// Whether the ports for clients should be open. They stay so.
    pub is_open: bool,
}

impl KnownMembers {
    /// The other broker that leads, if its row is known.
    pub fn leader(&self) -> Option<&Description> {
        self.members.iter().find(|member| Lead::Other(member.writer) == self.lead)
    }

    /// Says which members cannot lead, and where the members differ.
    pub fn findings(&self) -> Vec<String> {
        [&unfit_members(&self.members), &*self.differences].concat()
    }

    /// The followers that serve clients.
    pub fn followers(&self) -> impl Iterator<Item = (&Description, &Contact)> {
        let serving = self.members.iter().filter(|it| !it.leads && it.condition.standing > Standing::Joining);
        serving.filter_map(|member| Some((member, member.contact.as_ref()?)))
    }
}

pub struct Membership {
    timing: Arc<dyn Timing>,
    /// Those of this broker.
    settings: Arc<Settings>,
    ineligible: Mutex<Option<Ineligible>>,
    view: watch::Sender<KnownMembers>,
    pub logs: FollowedLogs,
    /// Since when each broker with a row has not served.
    away: Mutex<SortedMap<i32, i64>>,
    /// The last certificate of each registered broker.
    certificates: Mutex<SortedMap<i32, [u8; 32]>>,
    rules: Mutex<Option<Arc<ClientRules>>>,
    lease_end_mono_ms: AtomicI64,
    /// Until when a follower counts as up to date. One without a row of its own has this, but no lease.
    current_until_mono_ms: AtomicI64,
    /// When half of the lease will have passed. A follower that has its database renews it before.
    half_lease_mono_ms: AtomicI64,
    /// Until when the leader's word counts that all members lack the database.
    shared_outage_until_mono_ms: AtomicI64,
    outage_watch: OutageWatch,
    /// What the broker is doing or waiting for, while it does not serve.
    pub status: Arc<Mutex<String>>,
    /// Why a take-over would need downloads.
    cold: Mutex<Option<String>>,
    was_warm: OnceLock<()>,
    problems: Mutex<Vec<String>>,
    faulty_objects: Mutex<Vec<String>>,
    bucket_outage: BucketOutage,
    /// Whether the bucket is being tested for a leader that lacks it.
    is_probed: AtomicBool,
    /// Since when the tunnel to this leader has failed, and why.
    unreached: Mutex<Option<(Lead, i64, String)>>,
    was_reached: OnceLock<()>,
    is_unreached_logged: AtomicBool,
    is_resigning: AtomicBool,
    leaves: SetOnce<()>,
}

impl Membership {
    pub fn new(timing: Arc<dyn Timing>, settings: Arc<Settings>) -> Self {
        Self {
            timing,
            settings,
            ineligible: Mutex::new(None),
            view: watch::Sender::default(),
            logs: FollowedLogs::default(),
            away: Mutex::default(),
            certificates: Mutex::default(),
            rules: Mutex::new(None),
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

    /// The clock of its lease.
    pub fn timing(&self) -> &Arc<dyn Timing> {
        &self.timing
    }

    pub fn set_status(&self, text: &str) {
        let mut shown = self.status.lock();
        if *shown != text {
            text.clone_into(&mut shown);
            tracing::info!("cluster: {text}");
        }
    }

    /// What this broker finds wrong with the database and the bucket, one sentence each. None makes it unready.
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

    pub fn lead(&self) -> Lead {
        self.view.borrow().lead
    }

    /// Waits for a view that `is_wanted`.
    pub async fn view_when(&self, is_wanted: impl FnMut(&KnownMembers) -> bool) -> KnownMembers {
        // The sender lives as long as `self`.
        self.view.subscribe().wait_for(is_wanted).await.map(|view| view.clone()).unwrap_or_default()
    }

    /// Returns whether that is news.
    pub fn set_lead(&self, lead: Lead) -> bool {
        self.view.send_if_modified(|view| std::mem::replace(&mut view.lead, lead) != lead)
    }

    /// From now on, the leader's ports only send clients to the others.
    pub fn begin_resigning(&self) {
        self.is_resigning.store(true, Ordering::Release);
    }

    pub fn is_resigning(&self) -> bool {
        self.is_resigning.load(Ordering::Acquire)
    }

    /// Makes a broker that has resigned forward requests to this one.
    pub fn follow_successor(&self, successor: Description) {
        self.view.send_modify(|view| (view.lead, view.members) = (Lead::Other(successor.writer), [successor].into()));
    }

    /// Ends the forwarding of a broker that has resigned, whose ports are about to close.
    pub fn leave(&self) {
        self.leaves.set(()).unwrap_or_default();
    }

    /// Resolves after [`leave`](Self::leave).
    pub async fn leaves(&self) {
        self.leaves.wait().await;
    }

    pub(super) fn set_members(&self, roster: &Roster) {
        let members = Description::all(roster);
        let now_ms = self.timing.now().mono_ms;
        let mut away = self.away.lock();
        let mut idle: Vec<Description> = members.iter().filter(|member| !member.serves()).cloned().collect();
        idle.extend(roster.absent.iter().filter_map(Description::of));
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

    fn note_certificates<'a>(&self, roster: &Roster, described: impl Iterator<Item = &'a Description>) {
        let mut known = self.certificates.lock();
        known.extend(described.filter_map(|member| Some((member.node, member.contact.as_ref()?.certificate))));
        known.retain(|node, _| roster.members.iter().chain(&roster.absent).any(|row| row.node == *node));
    }

    /// Whether a broker with this certificate has been a member, even if its row has expired since.
    pub fn has_known(&self, certificate: &[u8; 32]) -> bool {
        self.certificates.lock().values().any(|known| known == certificate)
    }

    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Whether this leader would log in a client that has shown `credential` on `port` here.
    pub fn is_login_valid_at(&self, leader: Lead, port: &str, credential: &str) -> bool {
        let view = self.view.borrow();
        let leader = view.members.iter().find(|member| Lead::Other(member.writer) == leader);
        leader.and_then(Description::settings).is_some_and(|theirs| self.settings.logs_in_as(theirs, port, credential))
    }

    /// Whether a Fetch that this follower answers gives a client no more than the leader would.
    pub fn fetches_as_leader(&self) -> bool {
        self.view.borrow().leader().and_then(Description::settings).is_some_and(|it| self.settings.authorizes_as(it))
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

    pub(super) fn eligibility(&self) -> Eligibility {
        self.ineligible.lock().as_ref().map_or(Eligibility::Eligible, |ineligible| ineligible.eligibility)
    }

    pub(super) fn open(&self) {
        self.view.send_if_modified(|view| !std::mem::replace(&mut view.is_open, true));
    }

    /// Returns `None` until the broker has joined. A login must also check for an [`outage`](Self::outage).
    pub fn rules(&self) -> Option<Arc<ClientRules>> {
        self.rules.lock().clone()
    }

    pub(super) fn set_rules(&self, rules: ClientRules) {
        *self.rules.lock() = Some(Arc::new(rules));
    }

    pub(super) fn renew(&self, end_mono_ms: i64) {
        self.lease_end_mono_ms.fetch_max(end_mono_ms, Ordering::Release);
        self.half_lease_mono_ms.store(self.timing.now().mono_ms.midpoint(end_mono_ms), Ordering::Relaxed);
    }

    /// Whether a follower should tell the leader that it lacks the database. It begins before either's lease has passed.
    pub fn lacks_database(&self) -> bool {
        self.timing.now().mono_ms > self.half_lease_mono_ms.load(Ordering::Relaxed)
    }

    /// Records the word of a leader with this lease that all members lack the database.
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

    /// Why the broker serves no client now.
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

    /// Resolves with the reason at a [`check_lease`](Self::check_lease) that sends clients away.
    pub async fn cut_off(&self) -> String {
        self.outage_watch.cut_off(|| self.outage()).await
    }

    /// Whether requests must wait for the database. A broker that has come to lead asks its `Leadership` instead.
    pub fn holds_requests(&self) -> bool {
        !self.has_lease() && !self.outage_watch.sends_away() && self.lead() != Lead::Own
    }

    /// Resolves when they no longer must.
    pub async fn released(&self) {
        self.outage_watch.released(|| self.holds_requests()).await;
    }

    /// Call this often, on a thread that never waits for the database.
    pub fn check_lease(&self) {
        let mono_ms = self.timing.now().mono_ms;
        // A broker that starts has neither a lease nor clients yet.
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

    /// Records the outcome of a follower's test of the bucket, or that none is needed.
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

    /// Whether it would lead without downloads, with the bucket, and with all that it declares.
    pub(super) fn can_lead_at_once(&self) -> bool {
        self.is_warm() && self.eligibility() == Eligibility::Eligible && self.bucket_access() != BucketAccess::Fails
    }

    pub(super) fn standing(&self) -> Standing {
        let is_open = self.view.borrow().is_open;
        match (is_open && self.has_lease() && !self.eligibility().is_refused(), self.can_lead_at_once()) {
            (false, _) => Standing::Joining,
            (true, false) => Standing::Cold,
            (true, true) => Standing::Warm,
        }
    }

    /// Records the outcome of an attempt to open a tunnel to the leader.
    pub fn set_reached(&self, lead: Lead, failure: Option<String>) {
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

    /// Why requests cannot be forwarded, once that has lasted longer than they are held. A leader that has died is
    /// replaced before then.
    pub fn unreached(&self) -> Option<String> {
        let (lead, since_mono_ms, why) = self.unreached.lock().clone()?;
        (lead == self.lead() && self.timing.now().mono_ms - since_mono_ms >= HOLD_MS).then_some(why)
    }

    /// Why clients should not be sent to this follower. That is also so until it has first reached a leader.
    pub(super) fn isolation(&self) -> Option<String> {
        let is_untried = self.was_reached.get().is_none() && self.lead() != Lead::Recovering;
        self.unreached().or_else(|| is_untried.then(|| "the leader has not been reached yet".to_owned()))
    }

    /// For a broker that does not lead yet.
    pub fn set_gauges(&self, metrics: &Metrics) {
        let is_warm = self.is_current() && self.can_lead_at_once() && self.lead() != Lead::Recovering;
        metrics.set_following(is_warm, self.unreached().is_some());
        metrics.set_ready(self.readiness().ready);
    }

    /// For a broker that does not lead yet.
    pub fn readiness(&self) -> Readiness {
        let view = self.view();
        if let Some(Ineligible { why, .. }) = self.ineligible.lock().clone().filter(|_| view.lead != Lead::Recovering) {
            return Readiness { ready: false, reasons: vec![why] };
        }
        if !view.is_open {
            return Readiness { ready: false, reasons: vec![self.status.lock().clone()] };
        }
        let outage = self.outage();
        let unreached = self.isolation();
        let cold = self.cold.lock().clone().or_else(|| self.bucket_outage.why());
        let has_warmed = self.was_warm.get().is_some() || view.lead == Lead::Recovering;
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
