//! Refuses a request that its client may have given up, so that it cannot act on a later transaction (T-261).
//!
//! In the classic protocol a request names its producer, but not its transaction. A client gives a request up by
//! closing its connection, and never returns to that connection. The request can still arrive, long before the close.
//!
//! **The rule.** A request is executed if it comes over the connection that has last carried its kind for the producer,
//! or over one that was alive after that. Any other gets [`LATE`] and does nothing. A connection is known to have been
//! alive when it was opened, and when a refusal was sent that its client has answered by repeating the request.
//!
//! [`Carriers`] has the kinds. The coordinator keeps them with the transactional id, and applies the rule just before it
//! executes a request. A grant takes the carrier of batches to the partition, which applies the same rule. Nothing is
//! stored, because only connections to a cluster's follower outlive a run of the coordinator.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

use crate::known_bugs::{Bug, is_in};
use crate::{Refusal, SortedMap};

/// Clients retry this on the same connection. The coordinator and the partitions use it for nothing else.
pub const LATE: Refusal = Refusal::CoordinatorLoadInProgress;

/// Orders events within one run of the coordinator. Each new connection and each refusal takes the next tick.
pub type Tick = u64;

/// The age of a connection that is older than this run, or that a follower has tunneled.
pub const UNKNOWN: Tick = 0;
pub const FIRST_TICK: Tick = 1;

/// How many refused requests and batches a connection remembers, in 8 KiB.
const MAX_REFUSED: usize = 512;

/// Where a request has come from, and when.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Origin {
    /// The first tick at which the connection was known to be alive. It identifies the connection, unless it is unknown.
    connection: Tick,
    alive: Tick,
    /// The lowest tick that was not taken when the request arrived.
    arrived: Tick,
    retry: Retry,
}

/// What the client does after a retriable error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Retry {
    Repeats,
    /// It fails its transaction, so it cannot show that it is alive. It has one connection at a time, so the newest passes.
    Never,
}

/// The connection that has last carried a kind of request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Carrier {
    connection: Tick,
    /// Another connection must have been alive at this tick or later.
    since: Tick,
}

impl Default for Carrier {
    /// The carrier of a producer from before this run. What it has given up then is not known.
    fn default() -> Self {
        Self { connection: UNKNOWN, since: FIRST_TICK }
    }
}

impl Carrier {
    /// The carrier of a new producer, which cannot have given up anything yet.
    const ANY: Self = Self { connection: UNKNOWN, since: UNKNOWN };

    fn of(origin: Origin) -> Self {
        Self { connection: origin.connection, since: origin.arrived }
    }

    /// Applies the rule.
    pub fn check(self, origin: Origin) -> Result<(), Refusal> {
        let is_carrier = origin.connection == self.connection && origin.connection != UNKNOWN;
        let is_newest = origin.retry == Retry::Never && origin.connection >= self.connection;
        let passes = is_carrier || origin.alive >= self.since || is_newest || is_in(Bug::LateRequestExecuted);
        if passes { Ok(()) } else { Err(LATE) }
    }
}

/// A request to the coordinator, as far as the rule tells them apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Init,
    /// AddPartitionsToTxn, AddOffsetsToTxn, and an EndTxn that is no [`Self::ClassicAbort`].
    Control,
    /// An abort that leaves the epoch as it is.
    ClassicAbort,
    Offsets,
}

/// The carriers of one transactional id. Clients may use a connection of their own for each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Carriers {
    /// Only an InitProducerId makes an earlier one late. Otherwise a busy zombie could keep its successor out for good.
    init: Carrier,
    control: Carrier,
    offsets: Carrier,
    /// No batch changes it, because the sequences of a repeated batch already make its late copy a duplicate.
    pub batches: Carrier,
}

impl Carriers {
    /// The carriers after a successful InitProducerId.
    pub fn of_new_producer(origin: Origin) -> Self {
        Self { init: Carrier::of(origin), control: Carrier::ANY, offsets: Carrier::ANY, batches: Carrier::ANY }
    }

    /// Applies the rule to a request of the id's present producer, and returns the carriers after it.
    pub fn after(self, kind: Kind, origin: Origin) -> Result<Self, Refusal> {
        let next = Carrier::of(origin);
        match kind {
            Kind::Init => self.init.check(origin).map(|()| self),
            Kind::Offsets => self.offsets.check(origin).map(|()| Self { offsets: next, ..self }),
            Kind::Control | Kind::ClassicAbort => {
                self.control.check(origin)?;
                // A client that aborts, or has lost a connection, may have given up writes that it will never repeat.
                let has_moved = ![UNKNOWN, origin.connection].contains(&self.control.connection);
                if kind == Kind::ClassicAbort || has_moved {
                    return Ok(Self { control: next, offsets: next, batches: next, ..self });
                }
                Ok(Self { control: next, ..self })
            }
        }
    }
}

/// Identifies a request or a batch among those of its connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Fingerprint(u64);

impl Fingerprint {
    /// The order of the entries does not count, because some clients repeat a request with another order.
    pub fn of(subject: impl Hash, entries: impl IntoIterator<Item: Hash>) -> Self {
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        Self(entries.into_iter().map(|entry| hasher.hash_one(entry)).fold(hasher.hash_one(subject), u64::wrapping_add))
    }
}

/// When a connection was known to be alive. The default is a connection of unknown age.
#[derive(Debug, Clone, Default)]
pub struct Liveness {
    first: Tick,
    last: Tick,
    /// What has got [`LATE`] since `last`, and when.
    refused: SortedMap<Fingerprint, Tick>,
}

impl Liveness {
    pub fn opened(at: Tick) -> Self {
        Self { first: at, last: at, refused: SortedMap::new() }
    }

    /// Call this if the client has not waited for any response. A proxy may then have opened the connection late too.
    pub fn doubt_opening(&mut self) {
        self.last = self.last.min(FIRST_TICK);
    }

    /// Returns the origin of a request that has just arrived. Only a repeat is a sign of life: any other request may
    /// have been sent before the refusal, and be as late as the refused one.
    pub fn arrive(&mut self, arrived: Tick, retry: Retry, prints: &dyn Fn() -> Vec<Fingerprint>) -> Origin {
        if !self.refused.is_empty()
            && let Some(&at) = prints().iter().filter_map(|print| self.refused.get(print)).max()
        {
            self.refused.retain(|_, refused_at| *refused_at > at);
            self.last = at;
            if self.first == UNKNOWN {
                self.first = at;
            }
        }
        Origin { connection: self.first, alive: self.last, arrived, retry }
    }

    /// Remembers a refusal that is about to be sent. Returns false if there is no room. The connection must then be
    /// closed, and a client that is alive opens another.
    #[must_use]
    pub fn refuse(&mut self, at: Tick, prints: Vec<Fingerprint>) -> bool {
        let fits = self.refused.len().saturating_add(prints.len()) <= MAX_REFUSED;
        if fits {
            self.refused.extend(prints.into_iter().map(|print| (print, at)));
        }
        fits
    }
}

#[cfg(test)]
mod tests;
