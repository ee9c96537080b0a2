//! The clients of this broker's connections, and those that its followers have reported.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use oncelog_engine::access::Principal;
use oncelog_engine::activity::{ClientActivity, ClientIdentity, ClientList, ClientSummary, ConsumerRewind};
use oncelog_engine::{Offset, PartitionId, SortedMap};
use oncelog_metrics::Metrics;

/// Client ids and users are cut to this many characters.
const NAME_CHARS: usize = 256;
/// So many closed connections are kept, so that a short job is still named as a topic's writer.
const MAX_CLOSED: usize = 256;
const LIST_BYTES: usize = 4 << 20;
const REPORT_BYTES: usize = 512 << 10;
/// A report has so many connections that keep going back, and so many partitions of each.
const REPORTED_REWINDS: usize = 16;
/// A follower reports every two seconds.
const REPORT_LASTS: Duration = Duration::from_secs(10);

/// The last encoded list of each follower, by its certificate.
type Reports = SortedMap<[u8; 32], (Instant, Arc<str>)>;

#[derive(Debug, Default)]
pub struct ClientRegistry {
    open: Mutex<SortedMap<u64, Arc<ClientConnection>>>,
    closed: Mutex<VecDeque<Arc<ClientConnection>>>,
    reports: Mutex<Reports>,
}

#[derive(Debug)]
pub struct ClientConnection {
    host: IpAddr,
    /// The client id of its first request after the login, and the user.
    names: OnceLock<(String, String)>,
    pub software: OnceLock<(String, String)>,
    activity: Mutex<ClientActivity>,
    /// It spares a search for rewinds the locks of all other connections.
    has_rewound: AtomicBool,
}

impl ClientConnection {
    #[inline]
    pub fn identify(&self, client_id: Option<&str>, user: &Principal) {
        let cut = |text: &str| text.chars().take(NAME_CHARS).collect();
        self.names.get_or_init(|| (cut(client_id.unwrap_or_default()), cut(user.as_str())));
    }

    #[inline]
    pub fn activity(&self) -> MutexGuard<'_, ClientActivity> {
        self.activity.lock()
    }

    /// See [`ClientActivity::fetched`].
    pub fn fetched(&self, part: PartitionId, from: Offset, end: Offset, mono_ms: i64) {
        if self.activity().fetched(part, from, end, mono_ms) {
            self.has_rewound.store(true, Ordering::Relaxed);
        }
    }

    fn identity(&self) -> Option<ClientIdentity> {
        let (client_id, user) = self.names.get()?.clone();
        let (software_name, software_version) = self.software.get().cloned().unzip();
        Some(ClientIdentity { client_id, user, host: self.host.to_string(), software_name, software_version })
    }

    fn summary(&self, is_open: bool, mono_ms: i64) -> Option<ClientSummary> {
        let identity = self.identity()?;
        let summary = self.activity().summary(identity, is_open, mono_ms);
        (is_open || !summary.wrote.is_empty() || !summary.read.is_empty()).then_some(summary)
    }
}

impl ClientRegistry {
    pub fn opened(&self, number: u64, host: IpAddr) -> Arc<ClientConnection> {
        let (names, software, activity, has_rewound) = Default::default();
        let connection =
            Arc::new(ClientConnection { host: host.to_canonical(), names, software, activity, has_rewound });
        self.open.lock().insert(number, Arc::clone(&connection));
        connection
    }

    pub fn closed(&self, number: u64) {
        let connection = self.open.lock().remove(&number);
        if let Some(connection) = connection.filter(|connection| connection.activity().has_topics()) {
            let mut closed = self.closed.lock();
            closed.truncate(MAX_CLOSED - 1);
            closed.push_front(connection);
        }
    }

    /// The lock is not held while they are read, because every new connection needs it.
    fn all_open(&self) -> Vec<Arc<ClientConnection>> {
        self.open.lock().values().cloned().collect()
    }

    fn own(&self, mono_ms: i64) -> impl Iterator<Item = ClientSummary> {
        let closed = self.closed.lock().clone();
        let open = self.all_open().into_iter().filter_map(move |connection| connection.summary(true, mono_ms));
        open.chain(closed.into_iter().filter_map(move |connection| connection.summary(false, mono_ms)))
    }

    fn is_own_complete(&self, mono_ms: i64) -> bool {
        let closed = self.closed.lock().clone();
        let may_have_dropped = closed.get(MAX_CLOSED - 1).is_some_and(|last| last.summary(false, mono_ms).is_some());
        !may_have_dropped && self.all_open().iter().chain(&closed).all(|it| it.activity().is_complete(mono_ms))
    }

    /// Encodes a follower's list for its leader.
    pub fn report(&self, mono_ms: i64) -> String {
        let mut rewinds = self.own_rewinds(mono_ms);
        rewinds.truncate(REPORTED_REWINDS);
        rewinds.iter_mut().for_each(|(_, all)| all.truncate(REPORTED_REWINDS));
        let list = ClientList::of(self.own(mono_ms), REPORT_BYTES);
        ClientList { rewinds, is_complete: list.is_complete && self.is_own_complete(mono_ms), ..list }.encode()
    }

    pub fn take_report(&self, follower: [u8; 32], report: String) {
        let mut reports = self.reports.lock();
        reports.retain(|_, (at, _)| at.elapsed() < REPORT_LASTS);
        reports.insert(follower, (Instant::now(), report.into()));
    }

    /// Lists the clients of all brokers that `keeps` accepts. It can take some milliseconds. A new leader lacks the
    /// reports of its `followers` for a moment.
    pub fn list(&self, keeps: &dyn Fn(&ClientSummary) -> bool, followers: usize, mono_ms: i64) -> ClientList {
        let reported: Vec<Option<ClientList>> =
            self.current_reports().iter().map(|it| ClientList::decode(it)).collect();
        let are_complete = reported.len() >= followers
            && self.is_own_complete(mono_ms)
            && reported.iter().all(|list| list.as_ref().is_some_and(|list| list.is_complete));
        let all = self.own(mono_ms).chain(reported.into_iter().flatten().flat_map(|list| list.items));
        let list = ClientList::of(all.filter(keeps), LIST_BYTES);
        ClientList { is_complete: list.is_complete && are_complete, ..list }
    }

    fn current_reports(&self) -> Vec<Arc<str>> {
        let reports = self.reports.lock();
        reports.values().filter(|(at, _)| at.elapsed() < REPORT_LASTS).map(|(_, report)| Arc::clone(report)).collect()
    }

    /// Returns those on all brokers. Few reports have any, and the others are not decoded.
    pub(crate) fn rewinds(&self, mono_ms: i64) -> Vec<(ClientIdentity, Vec<ConsumerRewind>)> {
        let reports = self.current_reports().into_iter().filter(|report| report.contains("\"rewinds\":"));
        let reported = reports.filter_map(|report| ClientList::decode(&report)).flat_map(|list| list.rewinds);
        self.own_rewinds(mono_ms).into_iter().chain(reported).collect()
    }

    fn own_rewinds(&self, mono_ms: i64) -> Vec<(ClientIdentity, Vec<ConsumerRewind>)> {
        let open = self.open.lock();
        let rewound = open.values().filter(|connection| connection.has_rewound.load(Ordering::Relaxed));
        let all = rewound.filter_map(|it| Some((it.identity()?, Vec::from_iter(it.activity().rewinds(mono_ms)))));
        all.filter(|(_, rewinds)| !rewinds.is_empty()).collect()
    }

    pub fn set_gauges(&self, metrics: &Metrics) {
        let open = self.all_open();
        let known = open.iter().filter(|connection| connection.names.get().is_some());
        if let Err(error) = metrics.set_client_software(known.map(|connection| connection.software.get())) {
            tracing::warn!(%error, "cannot export the software of clients");
        }
    }
}
