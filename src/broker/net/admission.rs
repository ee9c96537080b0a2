//! Limits on the connections from one address, on the rate of new ones, and on those that have not authenticated yet.

use std::cmp::Reverse;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::Instant;

use oncelog_engine::SortedMap;
use oncelog_engine::quota::QuotaUsage;

use crate::api::service::ClientPeer;

/// An unauthenticated connection is not closed to make room for another before it is this old.
const GRACE: Duration = Duration::from_millis(250);

/// Counts the open connections of each address.
#[derive(Default)]
pub(super) struct AddressCounts(Mutex<SortedMap<IpAddr, usize>>);

/// Counts one connection against its address until it is dropped.
pub(super) struct AddressPermit {
    counts: Arc<AddressCounts>,
    address: IpAddr,
}

impl AddressCounts {
    /// Counts a connection, or returns `None` if the address already has `limit` of them.
    pub(super) fn count(self: &Arc<Self>, address: IpAddr, limit: usize) -> Option<AddressPermit> {
        let address = address.to_canonical();
        let mut all = self.0.lock();
        let open = all.entry(address).or_default();
        (*open < limit).then(|| {
            *open += 1;
            AddressPermit { counts: Arc::clone(self), address }
        })
    }
}

impl Drop for AddressPermit {
    fn drop(&mut self) {
        let mut all = self.counts.0.lock();
        if let Some(open @ 2..) = all.remove(&self.address) {
            all.insert(self.address, open - 1);
        }
    }
}

/// Measures new connections against a rate, with the allowance for bursts that quotas have.
pub(super) struct ConnectionRate {
    per_second: i64,
    usage: Mutex<QuotaUsage>,
    began: Instant,
}

impl ConnectionRate {
    pub(super) fn new(per_second: i64, burst_ms: i64) -> Self {
        Self { per_second, usage: Mutex::new(QuotaUsage::new(burst_ms)), began: Instant::now() }
    }

    /// Counts a connection, and returns how long it must wait.
    pub(super) fn count(&self) -> Duration {
        let now_ms = i64::try_from(self.began.elapsed().as_millis()).unwrap_or(i64::MAX);
        Duration::from_millis(self.usage.lock().charge(0, self.per_second, 1, now_ms).unsigned_abs().into())
    }

    pub(super) const fn per_second(&self) -> i64 {
        self.per_second
    }
}

/// The slots for connections that have not authenticated yet. They do not count against `net.max_connections`.
pub(super) struct LoginSlots {
    permits: Arc<Semaphore>,
    /// This many of the oldest connections are never displaced. Handshakes and passwords are checked in order, so under
    /// overload each connection would otherwise be closed just before it is served.
    spared: usize,
    /// The connections by origin and then by connection number, so that the oldest comes first.
    waiting: Mutex<SortedMap<IpAddr, SortedMap<u64, PendingLogin>>>,
}

struct PendingLogin {
    since: Instant,
    /// Dropping it closes the connection.
    _keep_open: oneshot::Sender<()>,
}

pub(super) struct LoginSlot {
    /// Resolves when the connection must give up its slot.
    pub(super) displaced: oneshot::Receiver<()>,
    slots: Arc<LoginSlots>,
    origin: IpAddr,
    connection: u64,
    _permit: Option<OwnedSemaphorePermit>,
}

impl LoginSlots {
    pub(super) fn new(permits: usize) -> Arc<Self> {
        Arc::new(Self { permits: Arc::new(Semaphore::new(permits)), spared: permits / 4, waiting: Mutex::default() })
    }

    /// Takes a slot. If none is free, the origin with the most slots loses its oldest connection that is not spared, so
    /// silent connections cannot keep others out.
    pub(super) async fn acquire(self: &Arc<Self>, peer: &ClientPeer) -> LoginSlot {
        let mut acquire = std::pin::pin!(Arc::clone(&self.permits).acquire_owned());
        let permit = loop {
            let retry_at = if self.permits.available_permits() == 0 { self.displace() } else { Instant::now() };
            if let Ok(permit) = tokio::time::timeout_at(retry_at, &mut acquire).await {
                break permit;
            }
        };
        let origin = oncelog_auth::origin(peer.address.ip());
        let connection = peer.connection;
        let (keep_open, displaced) = oneshot::channel();
        self.waiting
            .lock()
            .entry(origin)
            .or_default()
            .insert(connection, PendingLogin { since: Instant::now(), _keep_open: keep_open });
        // The semaphore is never closed.
        LoginSlot { displaced, slots: Arc::clone(self), origin, connection, _permit: permit.ok() }
    }

    /// Displaces one connection if it is old enough, and returns when to try again.
    fn displace(&self) -> Instant {
        let now = Instant::now();
        let mut waiting = self.waiting.lock();
        let mut numbers: Vec<u64> = waiting.values().flat_map(SortedMap::keys).copied().collect();
        if numbers.len() <= self.spared {
            return now + GRACE;
        }
        let (_, &mut first, _) = numbers.select_nth_unstable(self.spared);
        let candidates = waiting.values_mut().filter_map(|logins| {
            let (&number, oldest) = logins.range(first..).next()?;
            Some((number, oldest.since + GRACE, logins))
        });
        if let Some((number, due, logins)) =
            candidates.max_by_key(|(number, _, logins)| (logins.len(), Reverse(*number)))
        {
            if now < due {
                return due;
            }
            logins.remove(&number);
        }
        now + GRACE
    }
}

impl Drop for LoginSlot {
    fn drop(&mut self) {
        let mut waiting = self.slots.waiting.lock();
        if let Some(logins) = waiting.get_mut(&self.origin) {
            logins.remove(&self.connection);
            if logins.is_empty() {
                waiting.remove(&self.origin);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use oncelog_config::ListenerName;
    use oncelog_engine::access::Principal;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_busiest_origin_is_displaced_after_the_grace_period() {
        let (slots, began) = (LoginSlots::new(3), Instant::now());
        let enter = async |host, connection| {
            let (address, principal) = (([192, 0, 2, host], 1).into(), Principal::anonymous());
            slots
                .acquire(&ClientPeer {
                    address,
                    listener: ListenerName::External,
                    connection,
                    local_port: 0,
                    principal,
                    state: Arc::default(),
                })
                .await
        };
        let (mut oldest, mut crowd, younger) = (enter(1, 0).await, enter(2, 1).await, enter(2, 2).await);
        let (newest, ()) = tokio::join!(enter(3, 3), async move {
            (&mut crowd.displaced).await.unwrap_err();
            drop(crowd);
        });
        assert_eq!(began.elapsed(), GRACE);
        assert_eq!(oldest.displaced.try_recv(), Err(oneshot::error::TryRecvError::Empty));
        drop((oldest, younger, newest));
        assert!(slots.waiting.lock().is_empty());
    }
}
