//! The cache of fetch sessions: ids, epochs and eviction (F-702 to F-713).
//!
//! A request borrows its session and releases it with the response. Evicting a session is always safe, because its
//! client then gets an error and sends a full request.

use super::session::FetchSessionParts;
use crate::access::Principal;
use crate::counts::without;
use crate::{Refusal, SortedMap, SortedSet};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SessionLimits {
    /// `max.incremental.fetch.session.cache.slots`.
    pub slots: usize,
    /// The memory for all sessions. One session may use an eighth of it.
    pub bytes: usize,
    /// How long a session is protected from eviction.
    pub eviction_ms: i64,
}

impl Default for SessionLimits {
    fn default() -> Self {
        Self { slots: 1_000, bytes: 64 << 20, eviction_ms: 120_000 }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub enum FetchKind<W = ()> {
    Sessionless,
    /// The request lists all of its partitions and asks for a new session.
    Full,
    Incremental(BorrowedFetchSession<W>),
}

/// A session that a request is using.
#[derive(Debug, PartialEq, Eq)]
pub struct BorrowedFetchSession<W = ()> {
    pub id: i32,
    pub session: FetchSessionParts<W>,
    number: u64,
}

#[derive(Debug, Default)]
pub struct FetchSessionCache<W = ()> {
    limits: SessionLimits,
    sessions: SortedMap<i32, CachedSession<W>>,
    /// The memory of all sessions.
    bytes: usize,
    /// The number of the latest loan.
    loans: u64,
    evicted: u64,
}

#[derive(Debug)]
struct CachedSession<W> {
    /// The only principal that may use or close it.
    owner: Principal,
    /// The epoch of the next request.
    epoch: i32,
    created_ms: i64,
    used_ms: i64,
    /// `partitions` and `bytes` are as of the last insert or release.
    partitions: usize,
    bytes: usize,
    slot: SessionSlot<W>,
}

#[derive(Debug)]
enum SessionSlot<W> {
    Idle(FetchSessionParts<W>),
    /// A request holds the loan with this number.
    Lent(u64),
}

impl<W: Default> FetchSessionCache<W> {
    pub fn new(limits: SessionLimits) -> Self {
        Self { limits, ..Self::default() }
    }

    pub fn is_owned_by(&self, id: i32, principal: &Principal) -> bool {
        self.sessions.get(&id).is_some_and(|cached| cached.owner == *principal)
    }

    /// Validates a request's session id and epoch (F-702). A full or sessionless request closes the session that it
    /// names. A session that another request has borrowed gives `InvalidFetchSessionEpoch`.
    pub fn begin(&mut self, id: i32, epoch: i32, now_ms: i64) -> Result<FetchKind<W>, Refusal> {
        if matches!(epoch, -1 | 0) {
            self.close(id);
            return Ok(if epoch == 0 { FetchKind::Full } else { FetchKind::Sessionless });
        }
        let cached = self.sessions.get_mut(&id).ok_or(Refusal::FetchSessionIdNotFound)?;
        let number = self.loans.saturating_add(1);
        if cached.epoch != epoch {
            return Err(Refusal::InvalidFetchSessionEpoch);
        }
        match std::mem::replace(&mut cached.slot, SessionSlot::Lent(number)) {
            SessionSlot::Idle(session) => {
                self.loans = number;
                cached.epoch = epoch.checked_add(1).unwrap_or(1);
                cached.used_ms = now_ms;
                Ok(FetchKind::Incremental(BorrowedFetchSession { id, session, number }))
            }
            lent @ SessionSlot::Lent(_) => {
                cached.slot = lent;
                Err(Refusal::InvalidFetchSessionEpoch)
            }
        }
    }

    /// Caches a new session after a full response. Returns its id, or 0 if it does not fit (F-711).
    pub fn insert(
        &mut self,
        owner: Principal,
        session: FetchSessionParts<W>,
        now_ms: i64,
        mut random_id: impl FnMut() -> i32,
    ) -> i32 {
        let partitions = session.len();
        let bytes = session.bytes();
        if !self.evict_to_fit(partitions, bytes, 1, now_ms) {
            return 0;
        }
        let mut id = random_id();
        while id <= 0 || self.sessions.contains_key(&id) {
            id = random_id();
        }
        self.bytes = self.bytes.saturating_add(bytes);
        let slot = SessionSlot::Idle(session);
        self.sessions.insert(
            id,
            CachedSession { owner, epoch: 1, created_ms: now_ms, used_ms: now_ms, partitions, bytes, slot },
        );
        id
    }

    /// Ends a loan and returns the session id for the response. That is 0 if the session has no partition left
    /// (F-710), was evicted meanwhile, or no longer fits.
    pub fn release(&mut self, loan: BorrowedFetchSession<W>, now_ms: i64) -> i32 {
        let BorrowedFetchSession { id, session, number } = loan;
        let Some(cached) = self.sessions.get_mut(&id).filter(|cached| cached.is_lent_as(number)) else { return 0 };
        let partitions = session.len();
        let bytes = session.bytes();
        // The session's old size must not count against its new one, and it must not evict itself.
        self.bytes = without(self.bytes, std::mem::take(&mut cached.bytes));
        cached.partitions = usize::MAX;
        cached.used_ms = now_ms;
        if session.is_empty() || !self.evict_to_fit(partitions, bytes, 0, now_ms) {
            self.sessions.remove(&id);
            return 0;
        }
        let Some(cached) = self.sessions.get_mut(&id) else { return 0 };
        cached.partitions = partitions;
        cached.bytes = bytes;
        cached.slot = SessionSlot::Idle(session);
        self.bytes = self.bytes.saturating_add(bytes);
        id
    }

    /// Closes a lent session whose client has disconnected. The client will start again with a full request.
    pub fn abandon(&mut self, loan: &BorrowedFetchSession<W>) {
        if self.sessions.get(&loan.id).is_some_and(|cached| cached.is_lent_as(loan.number)) {
            self.close(loan.id);
        }
    }

    fn close(&mut self, id: i32) {
        if let Some(cached) = self.sessions.remove(&id) {
            self.bytes = without(self.bytes, cached.bytes);
        }
    }

    /// Evicts sessions until one of this size fits. Returns false if that is not possible.
    fn evict_to_fit(&mut self, partitions: usize, bytes: usize, slots: usize, now_ms: i64) -> bool {
        let SessionLimits { slots: max_slots, bytes: max_bytes, .. } = self.limits;
        if bytes > max_bytes / 8 {
            return false;
        }
        // Nothing is evicted until it is certain that enough can be freed.
        let mut victims = SortedSet::new();
        let mut count = self.sessions.len();
        let mut used_bytes = self.bytes;
        while count.saturating_add(slots) > max_slots || used_bytes.saturating_add(bytes) > max_bytes {
            let Some((id, frees)) = self.eviction_candidate(partitions, now_ms, &victims) else { return false };
            count = count.saturating_sub(1);
            used_bytes = used_bytes.saturating_sub(frees);
            victims.insert(id);
        }
        for id in victims {
            self.evicted = self.evicted.saturating_add(1);
            self.close(id);
        }
        true
    }

    /// Returns the number of sessions and the total number of evictions.
    pub fn stats(&self) -> (usize, u64) {
        (self.sessions.len(), self.evicted)
    }

    /// Returns the id and the bytes of the next session to evict (F-711). The first choice is the least recently used
    /// one, if it has been idle for `eviction_ms`. The second is the smallest one that is older than `eviction_ms` and
    /// has fewer than `partitions`.
    fn eviction_candidate(&self, partitions: usize, now_ms: i64, victims: &SortedSet<i32>) -> Option<(i32, usize)> {
        let is_past = |at_ms: i64| now_ms.saturating_sub(at_ms) > self.limits.eviction_ms;
        let remaining = || self.sessions.iter().filter(|(id, _)| !victims.contains(id));
        let idle = remaining().min_by_key(|(_, cached)| cached.used_ms).filter(|(_, cached)| is_past(cached.used_ms));
        let smaller = || {
            let old_enough =
                remaining().filter(|(_, cached)| cached.partitions < partitions && is_past(cached.created_ms));
            old_enough.min_by_key(|(id, cached)| (cached.partitions, **id))
        };
        idle.or_else(smaller).map(|(id, cached)| (*id, cached.bytes))
    }
}

impl<W> CachedSession<W> {
    fn is_lent_as(&self, number: u64) -> bool {
        matches!(self.slot, SessionSlot::Lent(lent) if lent == number)
    }
}

#[cfg(test)]
mod tests;
