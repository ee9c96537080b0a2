//! Which connections are let in: so many of one address, and so many that have not authenticated yet.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::Instant;

use crate::api::service::Peer;
use crate::auth;

/// A connection is not displaced before it is this old.
const GRACE: Duration = Duration::from_millis(250);

/// Counts the open connections of each address.
#[derive(Default)]
pub(super) struct AddressCounts(Mutex<BTreeMap<IpAddr, usize>>);

/// One counted connection.
pub(super) struct AddressPermit(Arc<AddressCounts>, IpAddr);

impl AddressCounts {
    /// `None` if the address has `limit` connections already; 0 means no limit.
    pub(super) fn count(self: &Arc<Self>, address: IpAddr, limit: usize) -> Option<AddressPermit> {
        let (address, mut all) = (address.to_canonical(), self.0.lock());
        let open = all.entry(address).or_default();
        (limit == 0 || *open < limit).then(|| {
            *open += 1;
            AddressPermit(Arc::clone(self), address)
        })
    }
}

impl Drop for AddressPermit {
    fn drop(&mut self) {
        let mut all = self.0.0.lock();
        if let Some(open @ 2..) = all.remove(&self.1) {
            all.insert(self.1, open - 1);
        }
    }
}

/// The connections that have not authenticated yet. They take nothing of `net.max_connections`.
pub(super) struct LoginSlots {
    seats: Arc<Semaphore>,
    /// So many of the oldest connections are never displaced. Handshakes and passwords are worked on in order, so when
    /// clients arrive faster than that, each would otherwise be closed just as its turn comes.
    spared: usize,
    /// By origin, then by the connection's number, so the oldest comes first.
    waiting: Mutex<BTreeMap<IpAddr, BTreeMap<u64, PendingLogin>>>,
}

struct PendingLogin {
    since: Instant,
    /// Dropping it closes the connection.
    _stay: oneshot::Sender<()>,
}

/// A place in the lobby.
pub(super) struct LoginSlot {
    /// Resolves when the connection must give up its place.
    pub(super) displaced: oneshot::Receiver<()>,
    lobby: Arc<LoginSlots>,
    origin: IpAddr,
    connection: u64,
    _permit: Option<OwnedSemaphorePermit>,
}

impl LoginSlots {
    pub(super) fn new(seats: usize) -> Arc<Self> {
        Arc::new(Self { seats: Arc::new(Semaphore::new(seats)), spared: seats / 4, waiting: Mutex::default() })
    }

    /// Takes a place. If none is free, the origin that has the most gives up its oldest one that is not spared, so
    /// connections that stay silent cannot keep others out.
    pub(super) async fn acquire(self: &Arc<Self>, peer: &Peer) -> LoginSlot {
        let mut acquire = std::pin::pin!(Arc::clone(&self.seats).acquire_owned());
        let permit = loop {
            let again = if self.seats.available_permits() == 0 { self.displace() } else { Instant::now() };
            if let Ok(permit) = tokio::time::timeout_at(again, &mut acquire).await {
                break permit;
            }
        };
        let (origin, connection) = (auth::origin(peer.address.ip()), peer.connection);
        let (stay, displaced) = oneshot::channel();
        self.waiting
            .lock()
            .entry(origin)
            .or_default()
            .insert(connection, PendingLogin { since: Instant::now(), _stay: stay });
        // The semaphore is never closed.
        LoginSlot { displaced, lobby: Arc::clone(self), origin, connection, _permit: permit.ok() }
    }

    /// Displaces one connection if it is old enough, and says when to try again.
    fn displace(&self) -> Instant {
        let (now, mut waiting) = (Instant::now(), self.waiting.lock());
        let mut numbers: Vec<u64> = waiting.values().flat_map(BTreeMap::keys).copied().collect();
        if numbers.len() <= self.spared {
            return now + GRACE;
        }
        let first = *numbers.select_nth_unstable(self.spared).1;
        let candidates = waiting.values_mut().filter_map(|own| {
            let (&number, oldest) = own.range(first..).next()?;
            Some((number, oldest.since + GRACE, own))
        });
        if let Some((number, due, own)) = candidates.max_by_key(|(number, _, own)| (own.len(), Reverse(*number))) {
            if now < due {
                return due;
            }
            own.remove(&number);
        }
        now + GRACE
    }
}

impl Drop for LoginSlot {
    fn drop(&mut self) {
        let mut waiting = self.lobby.waiting.lock();
        if let Some(own) = waiting.get_mut(&self.origin) {
            own.remove(&self.connection);
            if own.is_empty() {
                waiting.remove(&self.origin);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::ListenerName;
    use crate::engine::access::Principal;

    #[tokio::test(start_paused = true)]
    async fn the_origin_with_most_connections_makes_room_after_the_grace() {
        let (lobby, began) = (LoginSlots::new(3), Instant::now());
        let enter = async |host, connection| {
            let (address, principal) = (([192, 0, 2, host], 1).into(), Principal::anonymous());
            lobby
                .acquire(&Peer { address, listener: ListenerName::External, connection, local_port: 0, principal })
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
        assert!(lobby.waiting.lock().is_empty());
    }
}
