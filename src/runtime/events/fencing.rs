//! Logs which client lost a transactional id to which other client, with a rate limit for each id.
//!
//! This module only reports. The epoch checks that fence a producer are in `engine::txn` and `engine::partition`.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use parking_lot::Mutex;

use oncelog_engine::coordinator::clients::{LastClient, TxnClient};
use oncelog_engine::{Now, Producer, SortedMap, SortedSet, TransactionalId};
use oncelog_metrics::{FencingReason, PreviousClient};

use crate::clients::ClientRegistry;

/// The limit on lines about one id in a window. An ordinary fencing needs two or three: the takeover, and the old
/// producer's last requests.
const MAX_LINES: u32 = 5;
const WINDOW_MS: i64 = 10_000;
/// The interval between checks for expired windows.
const CHECK_MS: i64 = 1_000;

/// A producer lost its transactional id, or sent a request with an outdated epoch.
#[derive(Debug, Clone)]
pub struct FencingEvent {
    pub id: TransactionalId,
    pub old: Producer,
    /// The id's current producer id and epoch, which the abort markers also carry.
    pub new: Producer,
    pub reason: FencingReason,
    pub old_client: Option<LastClient>,
    /// The client that holds the id now. It is `None` after a timeout or an operator's abort.
    pub new_client: Option<Arc<TxnClient>>,
    /// Whether the fencing aborted an open transaction.
    pub aborts: bool,
    pub now: Now,
}

impl FencingEvent {
    /// Whether a new producer took an id with no open transaction. Metrics and traces do not count this as a fencing,
    /// because the previous producer may be long gone.
    pub fn is_idle_takeover(&self) -> bool {
        self.reason == FencingReason::InitProducerId && !self.aborts
    }
}

/// The open connections. They show whether a fenced client was still connected, and affect no decision.
#[derive(Debug, Default)]
pub struct ConnectedClients {
    addresses: Mutex<SortedSet<SocketAddr>>,
    pub clients: ClientRegistry,
    pub(crate) has_had_any: AtomicBool,
    pub(crate) has_had_application: AtomicBool,
    pub(crate) expected: ProducersAtStartup,
}

/// The producers whose transactions were open at startup. They reconnect from new addresses and may keep producing
/// without contacting the coordinator, so the first request of each is reported to it.
#[derive(Debug, Default)]
pub struct ProducersAtStartup {
    left: AtomicUsize,
    producers: Mutex<SortedMap<TransactionalId, Producer>>,
}

impl ProducersAtStartup {
    pub(crate) fn add(&self, id: &TransactionalId, producer: Producer) {
        let mut producers = self.producers.lock();
        producers.insert(id.clone(), producer);
        self.left.store(producers.len(), Ordering::Relaxed);
    }

    /// Whether this is the first request of an expected producer, which is then no longer expected.
    pub(crate) fn is_first_request(&self, id: &TransactionalId, producer: Producer) -> bool {
        self.remove(id, |expected| *expected == producer)
    }

    /// Stops expecting a producer whose transaction has ended.
    pub(crate) fn forget(&self, id: &TransactionalId) {
        self.remove(id, |_| true);
    }

    /// Takes no lock once the map is empty.
    fn remove(&self, id: &TransactionalId, matches: impl FnOnce(&Producer) -> bool) -> bool {
        if self.left.load(Ordering::Relaxed) == 0 {
            return false;
        }
        let mut producers = self.producers.lock();
        let found = producers.get(id).is_some_and(matches);
        if found {
            producers.remove(id);
            self.left.store(producers.len(), Ordering::Relaxed);
        }
        found
    }
}

impl ConnectedClients {
    pub fn opened(&self, address: SocketAddr) {
        self.has_had_any.store(true, Ordering::Relaxed);
        self.addresses.lock().insert(address);
    }

    pub fn closed(&self, address: SocketAddr) {
        self.addresses.lock().remove(&address);
    }

    pub(crate) fn has(&self, client: &TxnClient) -> bool {
        client.address.parse().is_ok_and(|address| self.addresses.lock().contains(&address))
    }
}

#[derive(Debug, Default)]
pub struct FencingLog {
    pub(crate) connected: Arc<ConnectedClients>,
    windows: Mutex<LogWindows>,
}

#[derive(Debug, Default)]
struct LogWindows {
    ids: SortedMap<TransactionalId, Window>,
    checked_mono_ms: i64,
}

/// The rate limit's counters for one id.
#[derive(Debug)]
struct Window {
    since_mono_ms: i64,
    lines: u32,
    left_out: u64,
}

impl FencingLog {
    pub(crate) fn of(connected: Arc<ConnectedClients>) -> Self {
        Self { connected, ..Self::default() }
    }

    /// Classifies the client that held the id before a takeover. Returns `None` if no other client took the id.
    pub(crate) fn previous(&self, fencing: &FencingEvent) -> Option<PreviousClient> {
        let old = fencing.old_client.as_ref()?;
        let new = fencing.new_client.as_ref()?;
        if fencing.reason != FencingReason::InitProducerId || old.client == *new {
            return None;
        }
        Some(if old.owns_id && self.connected.has(&old.client) {
            PreviousClient::Connected
        } else if old.client.has_same_name_and_host(new) {
            PreviousClient::Same
        } else {
            PreviousClient::Gone
        })
    }

    /// Logs the fencing, unless the id has reached its rate limit.
    pub(crate) fn log(&self, fencing: &FencingEvent, previous: Option<PreviousClient>, trace_id: Option<&str>) {
        let Some(left_out) = self.admits(&fencing.id, fencing.now) else { return };
        let FencingEvent { id, old, new, reason, old_client, new_client, aborts, .. } = fencing;
        let old_client = old_client.as_ref().map(|last| &*last.client);
        let name = |client: Option<&TxnClient>| client.and_then(|client| client.client_id.clone());
        let address = |client: Option<&TxnClient>| client.map(|client| client.address.clone());
        let new_client = new_client.as_deref();
        macro_rules! line {
            ($level:ident, $text:literal) => {
                tracing::$level!(
                    transactional_id = id.as_str(), producer_id = old.id, old_epoch = old.epoch,
                    new_producer_id = new.id, new_epoch = new.epoch, %reason,
                    old_client_id = name(old_client), old_client_address = address(old_client),
                    new_client_id = name(new_client), new_client_address = address(new_client),
                    aborts_transaction = aborts, left_out, trace_id, $text
                )
            };
        }
        match previous {
            Some(PreviousClient::Connected) => {
                line!(
                    warn,
                    "producer fenced by another one while it was connected: both use the same transactional.id"
                );
            }
            Some(PreviousClient::Gone) => {
                line!(info, "a client took over a transactional.id from a disconnected client")
            }
            Some(PreviousClient::Same) => line!(info, "a client came back and reinitialized its transactional.id"),
            None if *reason == FencingReason::TimeoutBump => line!(warn, "producer fenced"),
            None => line!(info, "producer fenced"),
        }
    }

    /// If another line about the id is allowed, returns how many were suppressed since the last one.
    fn admits(&self, id: &TransactionalId, now: Now) -> Option<u64> {
        let mut windows = self.windows.lock();
        let fresh = || Window { since_mono_ms: now.mono_ms, lines: 0, left_out: 0 };
        let window = windows.ids.entry(id.clone()).or_insert_with(fresh);
        let left_out = if window.is_expired(now) { std::mem::replace(window, fresh()).left_out } else { 0 };
        if window.lines >= MAX_LINES {
            window.left_out = window.left_out.saturating_add(1);
            return None;
        }
        window.lines = window.lines.saturating_add(1);
        Some(left_out)
    }

    /// Drops expired windows, and logs how many lines each of them suppressed.
    pub(crate) fn log_suppressed(&self, now: Now) {
        for (id, left_out) in self.take_expired(now) {
            tracing::warn!(transactional_id = id.as_str(), left_out, "further fencing lines were suppressed");
        }
    }

    fn take_expired(&self, now: Now) -> Vec<(TransactionalId, u64)> {
        let mut windows = self.windows.lock();
        if now.mono_ms.saturating_sub(windows.checked_mono_ms) < CHECK_MS {
            return Vec::new();
        }
        windows.checked_mono_ms = now.mono_ms;
        let expired = windows.ids.take_where(|_, window| window.is_expired(now));
        let unreported = expired.into_iter().filter(|(_, window)| window.left_out > 0);
        unreported.map(|(id, window)| (id, window.left_out)).collect()
    }
}

impl Window {
    fn is_expired(&self, now: Now) -> bool {
        now.mono_ms.saturating_sub(self.since_mono_ms) >= WINDOW_MS
    }
}

#[cfg(test)]
mod tests {
    use oncelog_engine::coordinator::clients::ClientRowState;

    use super::*;

    #[test]
    fn repeated_fencings_log_a_few_lines_and_a_count() {
        let (fencings, at) = (FencingLog::default(), |mono_ms| Now { mono_ms, wall_ms: 0 });
        let (id, other) = (TransactionalId::from("id"), TransactionalId::from("other"));
        let logged = (0..100).filter(|n| fencings.admits(&id, at(*n)) == Some(0)).count();
        assert_eq!(logged, 5);
        assert_eq!(fencings.admits(&other, at(99)), Some(0), "another id has lines of its own");
        assert_eq!(fencings.admits(&id, at(10_000)), Some(95), "the next line counts the suppressed ones");
        assert_eq!(fencings.take_expired(at(10_100)), [], "all suppressed lines are reported");
        assert_eq!(
            (0..7).filter_map(|n| fencings.admits(&id, at(10_200 + n))).count(),
            4,
            "the window allows four more"
        );
        assert_eq!(fencings.take_expired(at(10_900)), [], "not yet over");
        assert_eq!(fencings.take_expired(at(20_000)), [(id, 3)], "reported without a further line");
        assert!(fencings.windows.lock().ids.is_empty(), "quiet ids are removed");
    }

    #[test]
    fn a_producer_is_expected_until_it_reconnects_or_its_transaction_ends() {
        let (expected, id, other) =
            (ProducersAtStartup::default(), TransactionalId::from("id"), TransactionalId::from("other"));
        let (owner, zombie) = (Producer { id: 1, epoch: 3 }, Producer { id: 1, epoch: 2 });
        expected.add(&id, owner);
        expected.add(&other, owner);
        assert!(!expected.is_first_request(&id, zombie), "it does not own the transaction");
        assert!(expected.is_first_request(&id, owner));
        assert!(!expected.is_first_request(&id, owner), "once");
        expected.forget(&other);
        assert!(!expected.is_first_request(&other, owner));
        assert_eq!(expected.left.load(Ordering::Relaxed), 0, "the lock is no longer needed");
    }

    #[test]
    fn the_previous_client_is_classified() {
        let fencings = FencingLog::default();
        fencings.connected.opened("10.0.0.1:5000".parse().unwrap());
        let client = |name, address: &str| Arc::new(TxnClient::new(Some(name), address.to_owned()));
        let previous = |reason, (old, owns_id), new| {
            let old =
                LastClient { client: old, seen_wall_ms: 0, owns_id, takeover: None, row_state: ClientRowState::Stored };
            let (was, now) = (Producer { id: 1, epoch: 0 }, Now::default());
            let id = TransactionalId::from("id");
            let (old_client, new_client) = (Some(old), Some(new));
            fencings.previous(&FencingEvent {
                id,
                old: was,
                new: was,
                reason,
                old_client,
                new_client,
                aborts: false,
                now,
            })
        };
        let taken = |old, new| previous(FencingReason::InitProducerId, old, new);
        let (here, there) = (client("a", "10.0.0.1:5000"), client("a", "10.0.0.2:5000"));
        assert_eq!(taken((Arc::clone(&here), true), Arc::clone(&there)), Some(PreviousClient::Connected));
        assert_eq!(
            taken((Arc::clone(&here), false), Arc::clone(&there)),
            Some(PreviousClient::Gone),
            "it had already lost the id to a timeout"
        );
        assert_eq!(taken((client("a", "10.0.0.1:4999"), true), Arc::clone(&here)), Some(PreviousClient::Same));
        assert_eq!(taken((client("b", "10.0.0.1:4999"), true), Arc::clone(&here)), Some(PreviousClient::Gone));
        assert_eq!(previous(FencingReason::StaleEpoch, (here, true), there), None, "not a takeover");
        fencings.connected.closed("10.0.0.1:5000".parse().unwrap());
        let back = taken((client("a", "10.0.0.1:5000"), true), client("a", "10.0.0.1:5001"));
        assert_eq!(back, Some(PreviousClient::Same));
    }
}
