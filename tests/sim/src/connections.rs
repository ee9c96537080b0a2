//! The connections of the transactional clients, with the broker's side of the rule on late requests.
//!
//! A client closes a connection to give a request up, and the broker never learns of that. A restart leaves the
//! connections open and of unknown age, as a follower's are when it takes over.

use std::collections::BTreeMap;

use oncelog_engine::txn::late::{FIRST_TICK, Fingerprint, Liveness, Origin, Retry, Tick};

use crate::edge::{ClientId, Request};

/// The position of a connection among all that were opened.
pub type ConnectionId = usize;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Purpose {
    Control,
    Offsets,
    Batches,
}

#[derive(Debug, Default)]
pub struct Connections {
    all: Vec<Liveness>,
    in_use: BTreeMap<(ClientId, Purpose), ConnectionId>,
    ticks_taken: Tick,
}

/// Every other client has one connection for everything, as Java has. Returns `None` outside transactions.
fn purpose(who: ClientId, request: &Request) -> Option<(ClientId, Purpose)> {
    let purpose = match request {
        Request::Init { id: Some(_), .. } | Request::Add { .. } | Request::AddGroup { .. } | Request::End { .. } => {
            Purpose::Control
        }
        Request::Stage { .. } => Purpose::Offsets,
        Request::Produce { id: Some(_), .. } => Purpose::Batches,
        _ => return None,
    };
    Some((who, if who.is_multiple_of(2) { Purpose::Control } else { purpose }))
}

fn prints(request: &Request) -> Vec<Fingerprint> {
    vec![match request {
        Request::Produce { producer, sequence, part, .. } => {
            Fingerprint::of(format!("{producer:?}{part:?}"), [sequence])
        }
        other => Fingerprint::of(format!("{other:?}"), [(); 0]),
    }]
}

impl Connections {
    fn take_tick(&mut self) -> Tick {
        self.ticks_taken += 1;
        FIRST_TICK + self.ticks_taken - 1
    }

    /// Returns the connection over which the client sends this request, and opens it if necessary.
    pub fn open(&mut self, who: ClientId, request: &Request) -> Option<ConnectionId> {
        let key = purpose(who, request)?;
        if !self.in_use.contains_key(&key) {
            let opened = Liveness::opened(self.take_tick());
            self.in_use.insert(key, self.all.len());
            self.all.push(opened);
        }
        Some(self.in_use[&key])
    }

    pub fn give_up(&mut self, who: ClientId, request: &Request) {
        if let Some(key) = purpose(who, request) {
            self.in_use.remove(&key);
        }
    }

    pub fn arrive(&mut self, connection: ConnectionId, request: &Request) -> Origin {
        self.all[connection].arrive(FIRST_TICK + self.ticks_taken, Retry::Repeats, &|| prints(request))
    }

    pub fn refuse(&mut self, connection: ConnectionId, request: &Request) {
        let at = self.take_tick();
        assert!(self.all[connection].refuse(at, prints(request)), "a connection has too many refusals");
    }

    pub fn broker_gone(&mut self) {
        self.all.fill(Liveness::default());
        self.ticks_taken = 0;
    }
}
