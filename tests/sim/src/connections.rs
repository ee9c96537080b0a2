//! The connections of the transactional clients, with the broker's side of the rule on late requests.
//!
//! A client closes a connection to give a request up, and the broker never learns of that. A restart leaves the
//! connections open and of unknown age, as a follower's are when it takes over.

use std::collections::BTreeMap;

use oncelog_engine::txn::late::{
    ArrivalOrder, ClientRetryStyle, ConnectionLiveness, ConnectionOpening, FIRST_TICK, RequestArrival,
    RequestFingerprint, RequestOrigin,
};

use crate::edge::{ClientId, Exchange, Request};

/// The position of a connection among all that clients have opened.
pub type ConnectionId = usize;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Purpose {
    Control,
    Offsets,
    Batches,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Library {
    /// It has one connection for everything, as Java has.
    Shared,
    /// The same without ApiVersions. The broker sees a connection only when its first request arrives.
    WithoutApiVersions,
    /// It has a connection for each purpose, and uses the sequences of batches again, as librdkafka does.
    Separate,
}

fn library(who: ClientId) -> Library {
    [Library::Shared, Library::Separate, Library::WithoutApiVersions, Library::Separate][who % 4]
}

#[derive(Debug)]
struct Connection {
    who: ClientId,
    /// Its number and its liveness, once the broker has accepted it.
    accepted: Option<(u64, ConnectionLiveness)>,
    /// When its last request arrives. No later one arrives earlier.
    last_ms: i64,
}

#[derive(Debug, Default)]
pub struct Connections {
    all: Vec<Connection>,
    in_use: BTreeMap<(ClientId, Purpose), ConnectionId>,
    accepted: u64,
    ticks_taken: ArrivalOrder,
}

/// Returns `None` outside transactions.
fn purpose(who: ClientId, request: &Request) -> Option<(ClientId, Purpose)> {
    let purpose = match request {
        Request::Init { id: Some(_), .. } | Request::Add { .. } | Request::AddGroup { .. } | Request::End { .. } => {
            Purpose::Control
        }
        Request::Stage { .. } => Purpose::Offsets,
        Request::Produce { id: Some(_), .. } => Purpose::Batches,
        _ => return None,
    };
    Some((who, if library(who) == Library::Separate { purpose } else { Purpose::Control }))
}

fn prints(request: &Request) -> Vec<RequestFingerprint> {
    vec![match request {
        Request::Produce { producer, sequence, part, .. } => {
            RequestFingerprint::of(format!("{producer:?}{part:?}"), [sequence])
        }
        other => RequestFingerprint::of(format!("{other:?}"), [(); 0]),
    }]
}

impl Connections {
    fn take_tick(&mut self) -> ArrivalOrder {
        self.ticks_taken += 1;
        FIRST_TICK + self.ticks_taken - 1
    }

    /// Returns the broker's side of a connection, which it accepts if it has not yet.
    fn accept(&mut self, connection: ConnectionId) -> &mut (u64, ConnectionLiveness) {
        if self.all[connection].accepted.is_none() {
            self.accepted += 1;
            self.all[connection].accepted = Some((self.accepted, ConnectionLiveness::opened(self.take_tick())));
        }
        self.all[connection].accepted.as_mut().unwrap()
    }

    /// Returns the connection over which the client sends this request, and opens it if necessary.
    pub fn open(&mut self, who: ClientId, request: &Request) -> Option<ConnectionId> {
        let key = purpose(who, request)?;
        if !self.in_use.contains_key(&key) {
            self.in_use.insert(key, self.all.len());
            self.all.push(Connection { who, accepted: None, last_ms: 0 });
            if library(who) != Library::WithoutApiVersions {
                self.accept(self.in_use[&key]).1.opening = ConnectionOpening::Confirmed;
            }
        }
        Some(self.in_use[&key])
    }

    /// Returns when a request arrives that is due at `due_ms`. `i64::MAX` is never.
    pub fn in_order(&mut self, connection: Option<ConnectionId>, due_ms: i64) -> i64 {
        let Some(connection) = connection.map(|connection| &mut self.all[connection]) else { return due_ms };
        connection.last_ms = connection.last_ms.max(due_ms);
        connection.last_ms
    }

    pub fn is_in_use(&self, exchange: &Exchange) -> bool {
        purpose(exchange.who, &exchange.request).and_then(|key| self.in_use.get(&key)).copied() == exchange.connection
    }

    pub fn give_up(&mut self, who: ClientId, request: &Request) {
        if let Some(key) = purpose(who, request) {
            self.in_use.remove(&key);
        }
    }

    pub fn arrive(&mut self, connection: ConnectionId, request: &Request) -> RequestOrigin {
        let is_produce = matches!(request, Request::Produce { .. });
        let reuses = is_produce && library(self.all[connection].who) == Library::Separate;
        let style = if reuses { ClientRetryStyle::ReusesSequences } else { ClientRetryStyle::Pipelined };
        let number = self.accept(connection).0;
        let arrival = RequestArrival { connection: number, tick: FIRST_TICK + self.ticks_taken, style, is_produce };
        self.accept(connection).1.arrive(arrival, &|| prints(request))
    }

    pub fn refuse(&mut self, connection: ConnectionId, request: &Request) {
        let at = self.take_tick();
        assert!(self.accept(connection).1.refuse(at, prints(request)), "a connection has too many refusals");
    }

    pub fn broker_gone(&mut self) {
        for (_, liveness) in self.all.iter_mut().filter_map(|connection| connection.accepted.as_mut()) {
            *liveness = ConnectionLiveness::default();
        }
        self.ticks_taken = 0;
    }
}
