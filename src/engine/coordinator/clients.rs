//! Tracks which client uses a transactional id, so that an operator can diagnose a hanging transaction or two clients
//! that fence each other. No decision depends on it. It is stored with commits that happen anyway.

use std::sync::Arc;

use super::CoordinatorState;
use super::rows::{RowKey, RowValue};
use crate::access::Principal;
use crate::history::{FenceCause, FencingRecord, HistoryClient};
use crate::txn::end::EndCause;
use crate::{Epoch, Now, TransactionalId};

/// Longer client ids are truncated to this many characters.
const MAX_CLIENT_ID_CHARS: usize = 128;
const MAX_USER_CHARS: usize = 256;
/// Two replicas that share an id can take it from each other thousands of times a second, which must not push other
/// records out of the history.
const TAKEOVERS_PER_WINDOW: u32 = 10;
const TAKEOVER_WINDOW_MS: i64 = 60_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TxnClient {
    /// The `client.id`, which the client chooses freely.
    pub client_id: Option<String>,
    /// The peer address, with its port.
    pub address: String,
    /// The principal, unless the client is anonymous.
    pub user: Option<String>,
}

/// The client that last initialized a transactional id or added to its transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LastClient {
    pub client: Arc<TxnClient>,
    /// The time of that request. After a restart, it is the time at which the row was last stored.
    pub seen_wall_ms: i64,
    /// False once a timeout or an operator has fenced the client.
    pub owns_id: bool,
    /// The last time that the id passed from a client that was still connected, or had another client id or host.
    pub takeover: Option<Arc<IdTakeover>>,
    pub row_state: ClientRowState,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientRowState {
    /// The stored row is current, except for `seen_wall_ms`.
    Stored,
    /// The row is written with the next commit that concerns the id.
    InMemory,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IdTakeover {
    pub from: TxnClient,
    pub at_wall_ms: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LastAbort {
    pub cause: EndCause,
    pub open_ms: i64,
    pub at_wall_ms: i64,
}

/// The takeovers of an id that the history has got in the present window.
#[derive(Debug, Clone, Copy)]
pub(super) struct RecentTakeovers {
    until_mono_ms: i64,
    count: u32,
    /// The producer that was fenced last. A step that was not stored runs again with the same one.
    last: Option<(i64, Epoch)>,
}

impl From<&TxnClient> for HistoryClient {
    fn from(TxnClient { client_id, address, user }: &TxnClient) -> Self {
        Self { user: user.clone(), client: client_id.clone(), address: Some(address.clone()), operator: None }
    }
}

impl TxnClient {
    pub fn new(client_id: Option<&str>, address: String) -> Self {
        Self { client_id: client_id.map(|name| name.chars().take(MAX_CLIENT_ID_CHARS).collect()), address, user: None }
    }

    #[must_use]
    pub fn acting_as(self, principal: &Principal) -> Self {
        let is_known = *principal != Principal::anonymous();
        Self { user: is_known.then(|| principal.as_str().chars().take(MAX_USER_CHARS).collect()), ..self }
    }

    /// A match suggests that the same program has restarted.
    pub fn has_same_name_and_host(&self, other: &Self) -> bool {
        self.client_id == other.client_id && self.host() == other.host()
    }

    pub(super) fn host(&self) -> &str {
        self.address.rsplit_once(':').map_or(self.address.as_str(), |(host, _)| host)
    }
}

impl CoordinatorState {
    pub fn client_of(&self, id: &TransactionalId) -> Option<&LastClient> {
        self.clients.get(id)
    }

    /// Records that the id's producer added to its transaction or bumped its own epoch.
    pub fn record_client(&mut self, id: &TransactionalId, client: &Arc<TxnClient>, now: Now) {
        let (takeover, row_state) = match self.clients.get_mut_unstored(id) {
            Some(known) if known.client == *client && known.owns_id && known.row_state == ClientRowState::Stored => {
                return known.seen_wall_ms = now.wall_ms;
            }
            known => (known.and_then(|known| known.takeover.clone()), ClientRowState::InMemory),
        };
        let client = Arc::clone(client);
        let seen_wall_ms = now.wall_ms;
        self.put_client(id, LastClient { client, seen_wall_ms, owns_id: true, takeover, row_state });
    }

    /// Records that `client` initialized the id. Returns the previous client, unless it is the same connection.
    pub fn record_takeover(
        &mut self,
        id: &TransactionalId,
        client: &Arc<TxnClient>,
        is_connected: &dyn Fn(&TxnClient) -> bool,
        now: Now,
    ) -> Option<LastClient> {
        let before = self.clients.get(id).filter(|known| known.client != *client).cloned();
        let takeover = before.as_ref().filter(|before| {
            !before.client.has_same_name_and_host(client) || before.owns_id && is_connected(&before.client)
        });
        let takeover =
            takeover.map(|before| Arc::new(IdTakeover { from: (*before.client).clone(), at_wall_ms: now.wall_ms }));
        self.record_client(id, client, now);
        if let (Some(takeover), Some(known)) = (takeover, self.clients.get(id)) {
            let next = LastClient { takeover: Some(takeover), row_state: ClientRowState::InMemory, ..known.clone() };
            self.put_client(id, next);
        }
        before
    }

    /// Records that the id's producer was fenced without a successor.
    pub fn record_fenced(&mut self, id: &TransactionalId) {
        if let Some(known) = self.clients.get(id).filter(|known| known.owns_id) {
            let next = LastClient { owns_id: false, row_state: ClientRowState::InMemory, ..known.clone() };
            self.put_client(id, next);
        }
    }

    /// Adds the fencing to this turn's commit, unless its id has had too many takeovers lately (T-637).
    pub fn record_fencing(&mut self, id: &TransactionalId, mut fenced: FencingRecord, now: Now) {
        if fenced.fenced == FenceCause::Takeover {
            let fresh =
                RecentTakeovers { until_mono_ms: now.mono_ms.saturating_add(TAKEOVER_WINDOW_MS), count: 0, last: None };
            let recent = self.observed.takeovers.get(id).copied().filter(|it| now.mono_ms < it.until_mono_ms);
            let RecentTakeovers { until_mono_ms, count, last } = recent.unwrap_or(fresh);
            let count = count.saturating_add(u32::from(last != Some(fenced.producer)));
            if count > TAKEOVERS_PER_WINDOW {
                return;
            }
            let recent = RecentTakeovers { until_mono_ms, count, last: Some(fenced.producer) };
            self.observed.takeovers.put(id.clone(), recent, id.as_str().len());
            let until_wall_ms = now.wall_ms.saturating_add(until_mono_ms.saturating_sub(now.mono_ms));
            fenced.unlisted_until_unix_ms = (count == TAKEOVERS_PER_WINDOW).then_some(until_wall_ms);
        }
        self.record_json(serde_json::to_vec(&fenced), now);
    }

    /// Remembers an abort that is stored.
    pub fn note_abort(&mut self, id: &TransactionalId, abort: LastAbort) {
        self.observed.last_aborts.put(id.clone(), abort, id.as_str().len());
    }

    /// Writes the row only if this turn has other rows to write, so it never causes a commit.
    fn put_client(&mut self, id: &TransactionalId, mut next: LastClient) {
        if next.row_state == ClientRowState::InMemory && !self.rows.is_empty() {
            next.row_state = ClientRowState::Stored;
            self.rows.put(RowKey::Client(id.clone()), Some(RowValue::Client(next.clone())));
        }
        self.clients.put(id.clone(), next);
    }

    pub(super) fn remove_client(&mut self, id: &TransactionalId) {
        self.observed.last_aborts.remove(id);
        self.carriers.remove(id.clone());
        if self.clients.get(id).is_some() {
            self.clients.remove(id.clone());
            self.rows.put(RowKey::Client(id.clone()), None);
        }
    }

    /// Drops rows whose id no longer exists. A release that does not know this table leaves them in place.
    pub(super) fn load_clients(&mut self, mut clients: Vec<(TransactionalId, LastClient)>) {
        for (id, _) in clients.extract_if(.., |(id, _)| self.txns.get(id).is_none()) {
            self.rows.put(RowKey::Client(id), None);
        }
        self.clients = clients.into_iter().collect();
    }
}
