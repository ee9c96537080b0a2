//! Fetch sessions (KIP-227). They record only what was sent to clients, so no owner is involved.

use std::mem;
use std::net::IpAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;

use oncelog_engine::Refusal;
use oncelog_engine::access::{AccessRules, Permissions, Principal};
use oncelog_engine::catalog::Catalog;
use oncelog_engine::fetch::Isolation;
use oncelog_engine::fetch::session::FetchSessionParts;
use oncelog_engine::fetch::sessions::{FetchKind, FetchSessionCache, SessionLimits};

use crate::owners::partition::subscriptions::ReaderSubscriptions;
use crate::reading::FetchReader;

/// A follower closes a log that nobody has asked for in a minute, so its sessions open all their partitions this often.
const REOPEN: Duration = Duration::from_secs(30);

pub type WatchedFetchSession = FetchSessionParts<Box<SessionWatch>>;

/// Tells which partitions of a session a request must look at. The others would have nothing to report.
#[derive(Default)]
pub struct SessionWatch {
    /// By each partition's order in the session.
    pub subscriptions: ReaderSubscriptions,
    conditions: Option<FetchConditions>,
}

/// All that a partition's result depends on, besides its view and the client's position.
pub struct FetchConditions {
    catalog: Weak<Catalog>,
    access: Weak<AccessRules>,
    address: Option<IpAddr>,
    isolation: Isolation,
    /// The nodes among which the partitions are divided.
    nodes: Vec<i32>,
    /// Only a follower has a time.
    since: Option<Duration>,
}

impl FetchConditions {
    pub fn now(reader: &FetchReader, permissions: &Permissions, isolation: Isolation, nodes: &[i32]) -> Self {
        let (access, address) = permissions.basis().unzip();
        Self {
            catalog: Arc::downgrade(&reader.catalog()),
            access: access.map(Arc::downgrade).unwrap_or_default(),
            address,
            isolation,
            nodes: nodes.to_vec(),
            since: reader.followed().map(|_| reader.clock().exact()),
        }
    }
}

impl SessionWatch {
    /// Starts over if the conditions have changed, or would be too old after `max_wait`. Returns whether it did, and the
    /// request must then look at all partitions.
    pub fn renew(&mut self, now: FetchConditions, max_wait: Duration) -> bool {
        let is_valid = self.conditions.as_ref().is_some_and(|then| {
            then.catalog.ptr_eq(&now.catalog)
                && then.access.ptr_eq(&now.access)
                && then.address == now.address
                && then.isolation == now.isolation
                && then.nodes == now.nodes
                && now.since.zip(then.since).is_none_or(|(now, then)| now + max_wait < then + REOPEN)
        });
        if !is_valid {
            *self = Self { subscriptions: ReaderSubscriptions::default(), conditions: Some(now) };
        }
        !is_valid
    }
}

pub struct FetchSessions(Mutex<FetchSessionCache<Box<SessionWatch>>>);

impl FetchSessions {
    /// `bytes` limits the memory of all sessions together.
    pub fn of(bytes: usize, slots: usize) -> Self {
        Self(Mutex::new(FetchSessionCache::new(SessionLimits { bytes, slots, ..SessionLimits::default() })))
    }
}

/// One Fetch request's use of a session. Dropping it before [`end`](Self::end), as a disconnect does, deletes the
/// session.
pub struct FetchSession<'a> {
    reader: &'a FetchReader,
    begun: FetchKind<Box<SessionWatch>>,
    principal: &'a Principal,
}

impl FetchReader {
    /// Returns the number of fetch sessions, and the number evicted since startup.
    pub fn fetch_session_counts(&self) -> (usize, u64) {
        self.fetches.0.lock().stats()
    }

    /// Validates the session id and epoch of a Fetch (F-702). The session of another principal counts as unknown.
    pub fn fetch_session<'a>(
        &'a self,
        principal: &'a Principal,
        id: i32,
        epoch: i32,
    ) -> Result<FetchSession<'a>, Refusal> {
        // The first two cases need no lookup, so clients without sessions do not contend for the lock.
        let begun = match (id, epoch) {
            (0, -1) => FetchKind::Sessionless,
            (0, 0) => FetchKind::Full,
            _ => {
                let mut sessions = self.fetches.0.lock();
                let id = if sessions.is_owned_by(id, principal) { id } else { 0 };
                sessions.begin(id, epoch, self.clock().now().mono_ms)?
            }
        };
        Ok(FetchSession { reader: self, begun, principal })
    }
}

impl FetchSession<'_> {
    pub fn session(&self) -> Option<&WatchedFetchSession> {
        match &self.begun {
            FetchKind::Sessionless | FetchKind::Full => None,
            FetchKind::Incremental(loan) => Some(&loan.session),
        }
    }

    pub fn session_mut(&mut self) -> Option<&mut WatchedFetchSession> {
        match &mut self.begun {
            FetchKind::Sessionless | FetchKind::Full => None,
            FetchKind::Incremental(loan) => Some(&mut loan.session),
        }
    }

    /// Prevents a new session, even if the request asks for one.
    pub fn decline(&mut self) {
        if matches!(self.begun, FetchKind::Full) {
            self.begun = FetchKind::Sessionless;
        }
    }

    /// Stores the session for the next request, and returns its id or 0. For a new session it calls `make`, which must
    /// include the response for every partition.
    pub fn end(mut self, make: impl FnOnce() -> WatchedFetchSession) -> i32 {
        let fetches = &self.reader.fetches;
        let now_ms = self.reader.clock().now().mono_ms;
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
            self.reader.fetches.0.lock().abandon(loan);
        }
    }
}

/// The caller retries if the id is not usable.
fn random_id() -> i32 {
    let [a, b, c, d, ..] = uuid::Uuid::new_v4().into_bytes();
    i32::from_be_bytes([a, b, c, d])
}
