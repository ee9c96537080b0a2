//! Fetch sessions, as requests go by them. No owner knows of them: they are about what clients were told.

use std::mem;

use parking_lot::Mutex;

use crate::engine::Refusal;
use crate::engine::access::Principal;
use crate::engine::fetch::session::SessionPartitions;
use crate::engine::fetch::sessions::{FetchKind, FetchSessionCache, SessionLimits};
use crate::runtime::broker::Broker;

/// All of them.
pub struct FetchSessions(Mutex<FetchSessionCache>);

impl FetchSessions {
    /// Sessions that take no more memory than this, all together.
    #[must_use]
    pub fn of(bytes: usize) -> Self {
        Self(Mutex::new(FetchSessionCache::new(SessionLimits { bytes, ..SessionLimits::default() })))
    }
}

/// How a Fetch stands to a session. Dropped with a request whose client hung up, it takes the session along.
pub struct FetchSession<'a> {
    broker: &'a Broker,
    begun: FetchKind,
    principal: &'a Principal,
}

impl Broker {
    /// How many fetch sessions there are, and how many gave way to others since the start.
    #[must_use]
    pub fn fetch_session_counts(&self) -> (usize, u64) {
        self.fetches.0.lock().stats()
    }

    /// Judges the session id and epoch of a Fetch (F-702). The session of another principal counts as unknown.
    ///
    /// # Errors
    /// `FetchSessionIdNotFound`, `InvalidFetchSessionEpoch`.
    pub fn fetch_session<'a>(
        &'a self,
        principal: &'a Principal,
        id: i32,
        epoch: i32,
    ) -> Result<FetchSession<'a>, Refusal> {
        // The two that no session is looked up for: clients without sessions do not meet at the lock.
        let begun = match (id, epoch) {
            (0, -1) => FetchKind::Sessionless,
            (0, 0) => FetchKind::Full,
            _ => {
                let mut sessions = self.fetches.0.lock();
                let id = if sessions.is_owned_by(id, principal) { id } else { 0 };
                sessions.begin(id, epoch, self.clock().now().mono_ms)?
            }
        };
        Ok(FetchSession { broker: self, begun, principal })
    }
}

impl FetchSession<'_> {
    /// The session that the request goes by, if it is in one.
    #[must_use]
    pub fn session(&self) -> Option<&SessionPartitions> {
        match &self.begun {
            FetchKind::Sessionless | FetchKind::Full => None,
            FetchKind::Incremental(loan) => Some(&loan.session),
        }
    }

    /// The same, to be changed.
    pub fn session_mut(&mut self) -> Option<&mut SessionPartitions> {
        match &mut self.begun {
            FetchKind::Sessionless | FetchKind::Full => None,
            FetchKind::Incremental(loan) => Some(&mut loan.session),
        }
    }

    /// Makes no new session, even if the request asks for one.
    pub fn decline(&mut self) {
        if matches!(self.begun, FetchKind::Full) {
            self.begun = FetchKind::Sessionless;
        }
    }

    /// Ends the request: the session is kept for the next one. A fresh one is made by `make`, with all its partitions
    /// answered. Gives the id to answer with, 0 for none.
    #[must_use]
    pub fn end(mut self, make: impl FnOnce() -> SessionPartitions) -> i32 {
        let (fetches, now_ms) = (&self.broker.fetches, self.broker.clock().now().mono_ms);
        match mem::replace(&mut self.begun, FetchKind::Sessionless) {
            FetchKind::Sessionless => 0,
            FetchKind::Full => {
                let session = make();
                fetches.0.lock().insert(self.principal.clone(), session, now_ms, random_id)
            }
            FetchKind::Incremental(loan) => fetches.0.lock().release(loan, now_ms),
        }
    }
}

impl Drop for FetchSession<'_> {
    fn drop(&mut self) {
        if let FetchKind::Incremental(loan) = &self.begun {
            self.broker.fetches.0.lock().abandon(loan);
        }
    }
}

/// Any number at all; the ones that are not fit are drawn again.
fn random_id() -> i32 {
    let [a, b, c, d, ..] = uuid::Uuid::new_v4().into_bytes();
    i32::from_be_bytes([a, b, c, d])
}
