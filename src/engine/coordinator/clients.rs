//! Which client holds a transactional id: what an operator asks when a transaction hangs, or an id is fought over. Nothing is
//! decided by it. It goes to disk with commits that are made anyway, so it is known after a restart as well.

use std::sync::Arc;

use super::CoordinatorState;
use super::rows::{RowKey, RowValue};
use crate::engine::{Now, TransactionalId};

/// Characters of a client's name for itself that are kept.
const NAME_CHARS: usize = 128;

/// A client as it shows itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TxnClient {
    /// Its name for itself: anything it likes.
    pub client_id: Option<String>,
    /// Its address, with the port it speaks from.
    pub address: String,
}

/// The client that last took an id, or put something into its transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LastClient {
    /// Who.
    pub client: Arc<TxnClient>,
    /// When that was, wall clock; after a restart, when it was last stored.
    pub seen_wall_ms: i64,
    /// Whether the id is still its own: neither a timeout nor an operator took it away.
    pub owns_id: bool,
    /// Whom it took the id from, if the last one to take it was another client.
    pub takeover: Option<Arc<IdTakeover>>,
    /// Where it is known.
    pub row_state: ClientRowState,
}

/// How far it is known who spoke for an id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientRowState {
    /// The store has it so, but for the time.
    Stored,
    /// It goes to the store with the next commit that concerns the id.
    InMemory,
}

/// An id changed hands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IdTakeover {
    /// Who had it before.
    pub from: TxnClient,
    /// When, wall clock.
    pub at_wall_ms: i64,
}

impl TxnClient {
    /// A client by its name and address. The name is cut to a length that can be kept.
    #[must_use]
    pub fn new(client_id: Option<&str>, address: String) -> Self {
        Self { client_id: client_id.map(|name| name.chars().take(NAME_CHARS).collect()), address }
    }

    /// Whether both have one name and one host, as a program has that was started again.
    #[must_use]
    pub fn has_same_name_and_host(&self, other: &Self) -> bool {
        self.client_id == other.client_id && self.host() == other.host()
    }

    fn host(&self) -> &str {
        self.address.rsplit_once(':').map_or(self.address.as_str(), |(host, _)| host)
    }
}

impl CoordinatorState {
    /// Who last spoke for an id.
    #[must_use]
    pub fn client_of(&self, id: &TransactionalId) -> Option<&LastClient> {
        self.clients.get(id)
    }

    /// The owner of an id was heard: it put something into its transaction, or recovered its own epoch.
    pub fn record_client(&mut self, id: &TransactionalId, client: &Arc<TxnClient>, now: Now) {
        let known = self.clients.get(id);
        let next = match known.filter(|known| known.client == *client && known.owns_id) {
            Some(known) => LastClient { seen_wall_ms: now.wall_ms, ..known.clone() },
            None => LastClient {
                client: Arc::clone(client),
                seen_wall_ms: now.wall_ms,
                owns_id: true,
                takeover: known.and_then(|known| known.takeover.clone()),
                row_state: ClientRowState::InMemory,
            },
        };
        self.put_client(id, next);
    }

    /// A client took the id. Gives who had it, unless that is the same one on the same connection.
    pub fn record_takeover(&mut self, id: &TransactionalId, client: &Arc<TxnClient>, now: Now) -> Option<LastClient> {
        let before = self.clients.get(id).filter(|known| known.client != *client).cloned();
        let taken = before.as_ref().filter(|before| !before.client.has_same_name_and_host(client));
        let taken =
            taken.map(|before| Arc::new(IdTakeover { from: (*before.client).clone(), at_wall_ms: now.wall_ms }));
        self.record_client(id, client, now);
        if let (Some(taken), Some(known)) = (taken, self.clients.get(id)) {
            let next = LastClient { takeover: Some(taken), row_state: ClientRowState::InMemory, ..known.clone() };
            self.put_client(id, next);
        }
        before
    }

    /// The id was taken from its owner, and nobody has it now.
    pub fn record_fenced(&mut self, id: &TransactionalId) {
        if let Some(known) = self.clients.get(id).filter(|known| known.owns_id) {
            let next = LastClient { owns_id: false, row_state: ClientRowState::InMemory, ..known.clone() };
            self.put_client(id, next);
        }
    }

    /// Stores what is new of it if this turn stores anything at all: it never makes a commit of its own.
    fn put_client(&mut self, id: &TransactionalId, mut next: LastClient) {
        if next.row_state == ClientRowState::InMemory && !self.rows.is_empty() {
            next.row_state = ClientRowState::Stored;
            self.rows.put(RowKey::Client(id.clone()), Some(RowValue::Client(next.clone())));
        }
        self.clients.put(id.clone(), next);
    }

    /// The id is forgotten, and its client with it.
    pub(super) fn remove_client(&mut self, id: &TransactionalId) {
        if self.clients.get(id).is_some() {
            self.clients.remove(id.clone());
            self.rows.put(RowKey::Client(id.clone()), None);
        }
    }

    /// A row whose id is gone was left by a release that does not know this table.
    pub(super) fn load_clients(&mut self, mut clients: Vec<(TransactionalId, LastClient)>) {
        for (id, _) in clients.extract_if(.., |(id, _)| self.txns.get(id).is_none()) {
            self.rows.put(RowKey::Client(id), None);
        }
        self.clients = clients.into_iter().collect();
    }
}
