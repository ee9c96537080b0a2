//! Who lost a transactional id to whom, as the log tells it: a line each, and of one id no more than can be read.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

use crate::engine::coordinator::clients::{LastClient, TxnClient};
use crate::engine::{Now, Producer, TransactionalId};
use crate::metrics::{FencingReason, PreviousClient};

/// Lines about one id within a window. An ordinary fencing is told in two or three: who took the id, and that the one before
/// came once more.
const LINES: u32 = 5;
/// How long a window is, in milliseconds.
const WINDOW_MS: i64 = 10_000;
/// How often it is looked whether windows are over, in milliseconds.
const CHECK_MS: i64 = 1_000;

/// A producer that lost its transactional id, or that comes with an epoch which has been replaced.
#[derive(Debug, Clone)]
pub struct Fencing {
    /// Which id.
    pub id: TransactionalId,
    /// The producer that holds it no longer.
    pub old: Producer,
    /// Who holds it, or what fences at the partitions.
    pub new: Producer,
    /// Why.
    pub reason: FencingReason,
    /// The client whose producer that was.
    pub old_client: Option<LastClient>,
    /// The client that holds the id now; nobody after a timeout or an operator's abort.
    pub new_client: Option<Arc<TxnClient>>,
    /// Whether a transaction was open, which is aborted with it.
    pub aborts: bool,
    /// When.
    pub now: Now,
}

/// Who is connected. Nothing is decided by it.
#[derive(Debug, Default)]
pub struct ConnectedClients {
    /// Addresses of the connections that are open.
    addresses: Mutex<BTreeSet<SocketAddr>>,
    /// Producers that may come back.
    pub(super) expected: ExpectedProducers,
}

/// Producers whose transactions were open at the start. They come back from other addresses, and may go on writing without a
/// word to the coordinator: the first request of each is noted.
#[derive(Debug, Default)]
pub struct ExpectedProducers {
    left: AtomicUsize,
    producers: Mutex<BTreeMap<TransactionalId, Producer>>,
}

impl ExpectedProducers {
    /// This producer has a transaction open at the start.
    pub(super) fn add(&self, id: &TransactionalId, producer: Producer) {
        let mut producers = self.producers.lock();
        producers.insert(id.clone(), producer);
        self.left.store(producers.len(), Ordering::Relaxed);
    }

    /// Whether this is the first request of a producer that was expected.
    pub(super) fn is_first_request(&self, id: &TransactionalId, producer: Producer) -> bool {
        self.remove(id, |expected| *expected == producer)
    }

    /// The transaction is over.
    pub(super) fn forget(&self, id: &TransactionalId) {
        self.remove(id, |_| true);
    }

    /// Takes no lock once nobody is expected any more.
    fn remove(&self, id: &TransactionalId, is_meant: impl FnOnce(&Producer) -> bool) -> bool {
        if self.left.load(Ordering::Relaxed) == 0 {
            return false;
        }
        let mut producers = self.producers.lock();
        let found = producers.get(id).is_some_and(is_meant);
        if found {
            producers.remove(id);
            self.left.store(producers.len(), Ordering::Relaxed);
        }
        found
    }
}

impl ConnectedClients {
    /// A client has connected.
    pub fn opened(&self, address: SocketAddr) {
        self.addresses.lock().insert(address);
    }

    /// A client has gone.
    pub fn closed(&self, address: SocketAddr) {
        self.addresses.lock().remove(&address);
    }

    fn has(&self, client: &TxnClient) -> bool {
        client.address.parse().is_ok_and(|address| self.addresses.lock().contains(&address))
    }
}

/// What was said of fencings, and who is connected.
#[derive(Debug, Default)]
pub struct FencingLog {
    pub(super) connected: Arc<ConnectedClients>,
    windows: Mutex<LogWindows>,
}

#[derive(Debug, Default)]
struct LogWindows {
    ids: BTreeMap<TransactionalId, Window>,
    checked_mono_ms: i64,
}

/// What was said of one id lately.
#[derive(Debug)]
struct Window {
    since_mono_ms: i64,
    lines: u32,
    left_out: u64,
}

impl FencingLog {
    /// What has become of the client that had an id which another connection took; `None` where no client took it.
    pub(super) fn previous(&self, fencing: &Fencing) -> Option<PreviousClient> {
        let (old, new) = (fencing.old_client.as_ref()?, fencing.new_client.as_ref()?);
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

    /// Says it, unless much was said of the id a moment ago.
    pub(super) fn log(&self, fencing: &Fencing, previous: Option<PreviousClient>, trace_id: Option<&str>) {
        let Some(left_out) = self.admits(&fencing.id, fencing.now) else { return };
        let Fencing { id, old, new, reason, old_client, new_client, aborts, .. } = fencing;
        let old_client = old_client.as_ref().map(|last| &*last.client);
        let name =
            |client: Option<&TxnClient>| client.and_then(|client| client.client_id.clone()).map(tracing::field::debug);
        let address = |client: Option<&TxnClient>| client.map(|client| client.address.clone());
        let new_client = new_client.as_deref();
        macro_rules! line {
            ($level:ident, $text:literal) => {
                tracing::$level!(
                    transactional_id = ?id.as_str(), producer_id = old.id, old_epoch = old.epoch, new_producer_id = new.id,
                    new_epoch = new.epoch, ?reason, old_client_id = name(old_client), old_client_address = address(old_client),
                    new_client_id = name(new_client), new_client_address = address(new_client), aborts_transaction = aborts,
                    left_out, trace_id, $text
                )
            };
        }
        match previous {
            Some(PreviousClient::Connected) => {
                line!(warn, "producer fenced by another one while it was connected: two use one transactional.id");
            }
            Some(PreviousClient::Gone) => line!(info, "a client took over a transactional.id whose client had gone"),
            Some(PreviousClient::Same) => line!(info, "a client came back and took its transactional.id again"),
            None => line!(info, "producer fenced"),
        }
    }

    /// How many lines about the id were left out since the last one, if there may be another.
    fn admits(&self, id: &TransactionalId, now: Now) -> Option<u64> {
        let mut said = self.windows.lock();
        let fresh = || Window { since_mono_ms: now.mono_ms, lines: 0, left_out: 0 };
        let window = said.ids.entry(id.clone()).or_insert_with(fresh);
        let left_out = if window.is_over(now) { std::mem::replace(window, fresh()).left_out } else { 0 };
        if window.lines >= LINES {
            window.left_out = window.left_out.saturating_add(1);
            return None;
        }
        window.lines = window.lines.saturating_add(1);
        Some(left_out)
    }

    /// Says of which ids lines were left out that were not followed by another, and forgets what was said long ago.
    pub(super) fn log_suppressed(&self, now: Now) {
        for (id, left_out) in self.take_expired(now) {
            tracing::warn!(transactional_id = ?id.as_str(), left_out, "more lines about who was fenced were left out");
        }
    }

    fn take_expired(&self, now: Now) -> Vec<(TransactionalId, u64)> {
        let mut said = self.windows.lock();
        if now.mono_ms.saturating_sub(said.checked_mono_ms) < CHECK_MS {
            return Vec::new();
        }
        said.checked_mono_ms = now.mono_ms;
        let over: Vec<_> = said.ids.extract_if(.., |_, window| window.is_over(now)).collect();
        let untold = over.into_iter().filter(|(_, window)| window.left_out > 0);
        untold.map(|(id, window)| (id, window.left_out)).collect()
    }
}

impl Window {
    fn is_over(&self, now: Now) -> bool {
        now.mono_ms.saturating_sub(self.since_mono_ms) >= WINDOW_MS
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::coordinator::clients::ClientRowState;

    #[test]
    fn a_fight_over_an_id_is_told_of_in_a_few_lines_and_a_number() {
        let (fencings, at) = (FencingLog::default(), |mono_ms| Now { mono_ms, wall_ms: 0 });
        let (id, other) = (TransactionalId::from("id"), TransactionalId::from("other"));
        let told = (0..100).filter(|n| fencings.admits(&id, at(*n)) == Some(0)).count();
        assert_eq!(told, 5);
        assert_eq!(fencings.admits(&other, at(99)), Some(0), "another id has lines of its own");
        assert_eq!(fencings.admits(&id, at(10_000)), Some(95), "the next one stands for all that were left out");
        assert_eq!(fencings.take_expired(at(10_100)), [], "nothing is untold");
        assert_eq!(
            (0..7).filter_map(|n| fencings.admits(&id, at(10_200 + n))).count(),
            4,
            "the window has room for four"
        );
        assert_eq!(fencings.take_expired(at(10_900)), [], "not yet over");
        assert_eq!(fencings.take_expired(at(20_000)), [(id, 3)], "though no other line came");
        assert!(fencings.windows.lock().ids.is_empty(), "nothing is kept of ids that are quiet");
    }

    #[test]
    fn a_producer_is_expected_until_it_comes_or_its_transaction_is_over() {
        let (expected, id, other) =
            (ExpectedProducers::default(), TransactionalId::from("id"), TransactionalId::from("other"));
        let (owner, zombie) = (Producer { id: 1, epoch: 3 }, Producer { id: 1, epoch: 2 });
        expected.add(&id, owner);
        expected.add(&other, owner);
        assert!(!expected.is_first_request(&id, zombie), "it does not own the transaction");
        assert!(expected.is_first_request(&id, owner));
        assert!(!expected.is_first_request(&id, owner), "once");
        expected.forget(&other);
        assert!(!expected.is_first_request(&other, owner));
        assert_eq!(expected.left.load(Ordering::Relaxed), 0, "nobody takes the lock any more");
    }

    #[test]
    fn what_became_of_the_client_before_is_told_apart() {
        let fencings = FencingLog::default();
        fencings.connected.opened("10.0.0.1:5000".parse().unwrap());
        let client = |name, address: &str| Arc::new(TxnClient::new(Some(name), address.to_owned()));
        let previous = |reason, (old, holds), new| {
            let old = LastClient {
                client: old,
                seen_wall_ms: 0,
                owns_id: holds,
                takeover: None,
                row_state: ClientRowState::Stored,
            };
            let (was, now) = (Producer { id: 1, epoch: 0 }, Now::default());
            let id = TransactionalId::from("id");
            let (old_client, new_client) = (Some(old), Some(new));
            fencings.previous(&Fencing { id, old: was, new: was, reason, old_client, new_client, aborts: false, now })
        };
        let taken = |old, new| previous(FencingReason::InitProducerId, old, new);
        let (here, there) = (client("a", "10.0.0.1:5000"), client("a", "10.0.0.2:5000"));
        assert_eq!(taken((Arc::clone(&here), true), Arc::clone(&there)), Some(PreviousClient::Connected));
        assert_eq!(
            taken((Arc::clone(&here), false), Arc::clone(&there)),
            Some(PreviousClient::Gone),
            "a timeout had taken the id from it: nobody fights"
        );
        assert_eq!(taken((client("a", "10.0.0.1:4999"), true), Arc::clone(&here)), Some(PreviousClient::Same));
        assert_eq!(taken((client("b", "10.0.0.1:4999"), true), Arc::clone(&here)), Some(PreviousClient::Gone));
        assert_eq!(previous(FencingReason::StaleEpoch, (here, true), there), None, "nothing changes hands");
        fencings.connected.closed("10.0.0.1:5000".parse().unwrap());
        let back = taken((client("a", "10.0.0.1:5000"), true), client("a", "10.0.0.1:5001"));
        assert_eq!(back, Some(PreviousClient::Same));
    }
}
