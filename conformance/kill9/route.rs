//! One address for several brokers, of which at most one should have its port open.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;

#[derive(Debug, Clone)]
pub(crate) struct Route(Arc<Mutex<Vec<SocketAddr>>>);

impl Route {
    pub(crate) fn to(addresses: &[SocketAddr]) -> Self {
        Self(Arc::new(Mutex::new(addresses.to_vec())))
    }

    pub(crate) fn first(&self) -> SocketAddr {
        self.0.lock()[0]
    }

    /// New connections try this address first. The kernel accepts them for a paused broker too.
    pub(crate) fn prefer(&self, address: SocketAddr) {
        let mut addresses = self.0.lock();
        addresses.retain(|other| *other != address);
        addresses.insert(0, address);
    }

    /// Leads nowhere from now on, because other brokers may get these ports.
    pub(crate) fn close(&self) {
        self.0.lock().clear();
    }

    /// Connects to the first address that accepts.
    pub(crate) fn connect<T>(&self, connect: fn(SocketAddr) -> io::Result<T>) -> Option<T> {
        let addresses = self.0.lock().clone();
        addresses.into_iter().find_map(|address| connect(address).ok())
    }
}
