//! Keeps a request that its client has given up from acting on a later transaction (T-261).
//!
//! In the classic protocol a request names its producer, but not its transaction. A client gives a request up by
//! closing its connection, and never returns to that connection. The request can still arrive, long before the close.
//!
//! **Requests to the coordinator.** A request is executed if it comes over the connection that has last carried its kind
//! for the producer, or over one that was alive after that. Any other gets [`Refusal::MayBeLate`] and does nothing. A connection is known
//! to have been alive when it was opened, if its client has then waited for a response, and when a refusal was sent that
//! its client has answered by repeating the request. [`LastConnections`] has the kinds, and the coordinator keeps them with the id.
//!
//! **Writes** often have a connection of their own, which is older than the last abort. It is suspected only if the aborted
//! transaction has lost its connection to the coordinator, or lacks offsets that it has announced.
//!
//! Otherwise the first batch after an abort looks the same whether it is late or not, so it is stored. If it was late, the
//! producer's own batch follows over a newer connection and is refused, which fails the transaction. A partition keeps a
//! [`ProduceConnections`] for each producer.
//!
//! No carrier is stored, because only connections to a cluster's follower outlive a run of the coordinator.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

use super::OngoingTxn;
use crate::known_bugs::{Bug, is_in};
use crate::{Outcome, Refusal, SortedMap};

/// Orders events within one run of the coordinator. Each new connection and each refusal takes the next tick.
pub type ArrivalOrder = u64;

/// When a connection was last alive, if nothing shows that.
pub const UNKNOWN: ArrivalOrder = 0;
pub const FIRST_TICK: ArrivalOrder = 1;

/// How many refused requests and batches a connection remembers, in 8 KiB.
const MAX_REFUSED: usize = 512;

/// What is known of how a client library sends a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientRetryStyle {
    /// It may have several connections, and several requests under way on each. It repeats a refused request.
    Pipelined,
    /// It never gives up a batch without raising its epoch.
    KeepsBatches,
    /// It may give up several batches of a partition and use their sequence numbers again. It can hang if one is refused.
    ReusesSequences,
    /// It has one connection to the coordinator at a time, and waits for each of its responses. It may repeat nothing.
    Serial,
}

/// A request that has just arrived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestArrival {
    /// The number of its connection. A connection that the broker has accepted later has a higher one.
    pub connection: u64,
    /// The lowest tick that is not taken yet.
    pub tick: ArrivalOrder,
    pub style: ClientRetryStyle,
    pub is_produce: bool,
}

/// Where a request has come from, and when.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestOrigin {
    connection: u64,
    /// The last tick at which the connection was known to be alive.
    alive: ArrivalOrder,
    arrived: ArrivalOrder,
    style: ClientRetryStyle,
    is_repeat: bool,
}

/// The connection that has last carried a kind of request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LastConnection {
    /// One more than the connection's number, or 0 if there is none.
    rank: u64,
    /// Another connection must have been alive at this tick or later.
    since: ArrivalOrder,
}

impl Default for LastConnection {
    /// The carrier of a producer from before this run. What it has given up then is not known.
    fn default() -> Self {
        Self { rank: 0, since: FIRST_TICK }
    }
}

impl RequestOrigin {
    fn rank(self) -> u64 {
        self.connection.saturating_add(1)
    }
}

impl LastConnection {
    /// The carrier of a new producer, which cannot have given up anything yet.
    const ANY: Self = Self { rank: 0, since: UNKNOWN };

    fn of(origin: RequestOrigin) -> Self {
        Self { rank: origin.rank(), since: origin.arrived }
    }

    fn check(self, origin: RequestOrigin) -> Result<(), Refusal> {
        let is_newest =
            origin.style == ClientRetryStyle::Serial && origin.alive != UNKNOWN && origin.rank() > self.rank;
        late_unless(origin.rank() == self.rank || origin.alive >= self.since || is_newest)
    }
}

fn late_unless(passes: bool) -> Result<(), Refusal> {
    if passes || is_in(Bug::LateRequestExecuted) { Ok(()) } else { Err(Refusal::MayBeLate) }
}

/// A request to the coordinator, as far as the rule tells them apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestKind {
    Init,
    AddPartitions,
    AddOffsets,
    End(Outcome),
    Offsets,
}

/// The carriers of one transactional id. Clients may use a connection of their own for each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LastConnections {
    /// Only an InitProducerId makes an earlier one late. Otherwise a busy zombie could keep its successor out for good.
    init: LastConnection,
    /// The carrier of AddPartitionsToTxn, AddOffsetsToTxn and EndTxn.
    control: LastConnection,
    /// The rank of the connection that has begun the open transaction, or 0 if that is not known.
    first_rank: u64,
    offsets: LastConnection,
    /// Offsets that were refused before this tick belong to a transaction that has ended.
    offsets_ended: ArrivalOrder,
    /// The last abort after a lost connection. A grant takes it to the partition.
    pub batches: LastConnection,
    /// Whether a TxnOffsetCommit is known to have followed the last AddOffsetsToTxn.
    has_offsets: bool,
}

impl LastConnections {
    /// The carriers after a successful InitProducerId.
    pub fn of_new_producer(origin: RequestOrigin) -> Self {
        let any = LastConnection::ANY;
        Self { init: LastConnection::of(origin), control: any, offsets: any, batches: any, ..Self::default() }
    }

    /// Applies the rule to a request of the id's present producer. Applying it again gives the same result.
    pub fn admit(
        &mut self,
        kind: RequestKind,
        origin: RequestOrigin,
        open: Option<&OngoingTxn>,
    ) -> Result<(), Refusal> {
        match kind {
            RequestKind::Init => self.init.check(origin),
            RequestKind::AddPartitions => self.admit_control(origin, open),
            RequestKind::AddOffsets => self.admit_control(origin, open).map(|()| self.has_offsets = false),
            RequestKind::Offsets => self.admit_offsets(origin).map(|()| self.has_offsets = true),
            RequestKind::End(outcome) => self.admit_control(origin, open).map(|()| self.end(outcome, open)),
        }
    }

    fn admit_control(&mut self, origin: RequestOrigin, open: Option<&OngoingTxn>) -> Result<(), Refusal> {
        self.control.check(origin)?;
        if open.is_none() {
            self.first_rank = origin.rank();
        }
        self.control = LastConnection::of(origin);
        Ok(())
    }

    fn admit_offsets(&mut self, origin: RequestOrigin) -> Result<(), Refusal> {
        if origin.style == ClientRetryStyle::Serial {
            return self.control.check(origin);
        }
        // The carrier's repeat of offsets that got a retriable error may have been given up too.
        late_unless(!origin.is_repeat || origin.alive >= self.offsets_ended)?;
        self.offsets.check(origin)?;
        self.offsets = LastConnection::of(origin);
        Ok(())
    }

    /// Suspects the connections on which the ending transaction may have given up writes.
    fn end(&mut self, outcome: Outcome, open: Option<&OngoingTxn>) {
        if open.is_some_and(|open| !open.groups.is_empty()) {
            // If the offsets have arrived, only their repeat over another connection can be under way.
            self.offsets = if self.has_offsets {
                LastConnection { since: self.control.since, ..self.offsets }
            } else {
                self.control
            };
        }
        if outcome == Outcome::Abort && self.first_rank != self.control.rank {
            self.offsets = self.control;
            self.batches = self.control;
        }
        self.offsets_ended = self.offsets.since;
    }
}

/// What a partition knows of the connections that carry one producer's batches in one epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProduceConnections {
    last: LastConnection,
    /// Whether the first batches of the open or the next transaction may have been given up in an earlier one.
    pub(crate) is_doubted: bool,
}

impl ProduceConnections {
    pub(crate) const NEW: Self = Self { last: LastConnection::ANY, is_doubted: false };

    /// Refuses a batch over a connection that the producer may have left. `granted` is [`LastConnections::batches`].
    pub(crate) fn check(self, granted: LastConnection, origin: RequestOrigin) -> Result<(), Refusal> {
        if self.is_doubted
            && !matches!(origin.style, ClientRetryStyle::KeepsBatches | ClientRetryStyle::ReusesSequences)
        {
            granted.check(origin)?;
            late_unless(origin.rank() == self.last.rank || origin.alive != UNKNOWN)?;
        }
        late_unless(origin.rank() >= self.last.rank || origin.alive >= self.last.since)
    }

    /// Whether the open transaction must fail, because its stored batches may have been late and its producer now writes over
    /// another connection. The sequence check would miss a program that writes only the first of them again, or skips them.
    pub(crate) fn fails_on_switch(self, origin: RequestOrigin) -> bool {
        let has_switched = origin.style == ClientRetryStyle::ReusesSequences && origin.rank() != self.last.rank;
        self.is_doubted && has_switched
    }

    /// Records that a batch is stored, or is a duplicate.
    pub(crate) fn carry(&mut self, origin: RequestOrigin) {
        // The first batches of a connection that has outlived a leader can be from before any number of commits.
        let is_first = origin.rank() != self.last.rank;
        self.is_doubted |= is_first && origin.alive == UNKNOWN && origin.style == ClientRetryStyle::ReusesSequences;
        self.last = LastConnection::of(origin);
    }

    /// Keeps the connection that was known before the log was read again.
    pub(crate) fn take_connection_of(&mut self, before: Self) {
        self.last = before.last;
    }
}

/// Identifies a request or a batch among those of its connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestFingerprint(u64);

impl RequestFingerprint {
    /// The order of the entries does not count, because some clients repeat a request with another order.
    pub fn of(subject: impl Hash, entries: impl IntoIterator<Item: Hash>) -> Self {
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        Self(entries.into_iter().map(|entry| hasher.hash_one(entry)).fold(hasher.hash_one(subject), u64::wrapping_add))
    }
}

/// Whether a connection was alive when the broker accepted it. A proxy may open it after its client has given it up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum ConnectionOpening {
    /// Each request so far may have been sent before the first response.
    #[default]
    Unconfirmed,
    /// A request has arrived after the earlier ones were answered. A client that is not serial may not have waited for that.
    Answered,
    /// A request has arrived after the response to an ApiVersions or to a login, which every client waits for.
    Confirmed,
}

/// When a connection was known to be alive. The default is a connection that is older than this run, or a tunnel.
#[derive(Debug, Clone, Default)]
pub struct ConnectionLiveness {
    opened: ArrivalOrder,
    pub opening: ConnectionOpening,
    /// When the last refusal was sent that its client has answered.
    answered: ArrivalOrder,
    /// What the client is to repeat since `answered`, and when it was refused.
    refused: SortedMap<RequestFingerprint, ArrivalOrder>,
}

impl ConnectionLiveness {
    pub fn opened(at: ArrivalOrder) -> Self {
        Self { opened: at, ..Self::default() }
    }

    /// Returns the origin of a request. Only a repeat answers a refusal, because any other request may have been sent before
    /// it, and be as late as the refused one. That does not hold for a serial client's requests to the coordinator.
    pub fn arrive(&mut self, arrival: RequestArrival, prints: &dyn Fn() -> Vec<RequestFingerprint>) -> RequestOrigin {
        let RequestArrival { connection, tick, style, is_produce } = arrival;
        let answered = if self.refused.is_empty() {
            None
        } else if style == ClientRetryStyle::Serial && !is_produce {
            self.refused.values().max().copied()
        } else {
            prints().iter().filter_map(|print| self.refused.get(print)).max().copied()
        };
        if let Some(at) = answered {
            self.refused.retain(|_, refused_at| *refused_at > at);
            self.answered = at;
        }
        let needed =
            if style == ClientRetryStyle::Serial { ConnectionOpening::Answered } else { ConnectionOpening::Confirmed };
        let is_timely = self.opening >= needed || is_in(Bug::OpeningTrusted);
        let alive = if is_timely { self.answered.max(self.opened) } else { self.answered };
        RequestOrigin { connection, alive, arrived: tick, style, is_repeat: answered.is_some() }
    }

    /// Remembers a retriable refusal that is about to be sent. Returns false if there is no room. The connection must then
    /// be closed, and a client that is alive opens another.
    #[must_use]
    pub fn refuse(&mut self, at: ArrivalOrder, prints: Vec<RequestFingerprint>) -> bool {
        let fits = self.refused.len().saturating_add(prints.len()) <= MAX_REFUSED;
        if fits {
            self.refused.extend(prints.into_iter().map(|print| (print, at)));
        }
        fits
    }
}

#[cfg(test)]
mod tests;
