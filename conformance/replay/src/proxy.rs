//! A proxy that delays a Kafka broker's transaction markers.
//!
//! A Kafka broker sends markers to itself as WriteTxnMarkers requests over its inter-broker listener. That listener
//! advertises the address of this proxy, which delays those requests on demand.

use std::io::Write;
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;

use oncelog_test_support::relay::{Connection, Relay, each_read, read_frame};
use parking_lot::{Condvar, Mutex};

use crate::play::Gate;

/// The key of WriteTxnMarkers.
const MARKERS: [u8; 2] = [0, 27];

#[derive(Debug, Default)]
struct Held {
    is_held: Mutex<bool>,
    changed: Condvar,
}

/// Controls whether the proxy delays markers.
#[derive(Debug, Clone, Default)]
pub(crate) struct MarkerGate(Arc<Held>);

impl Gate for MarkerGate {
    fn hold(&self) {
        *self.0.is_held.lock() = true;
    }

    fn release(&self) {
        *self.0.is_held.lock() = false;
        self.0.changed.notify_all();
    }
}

impl MarkerGate {
    /// Listens at `from` and forwards to `to` until the process exits.
    pub(crate) fn between(from: SocketAddr, to: SocketAddr) -> std::io::Result<Self> {
        let gate = Self::default();
        let own = gate.clone();
        Relay::start(from, move || TcpStream::connect(to).ok(), move |connection| own.carry(connection))?.detach();
        Ok(gate)
    }

    fn carry(&self, connection: &Connection) -> std::io::Result<()> {
        let (mut near, far) = (&connection.client, &connection.server);
        connection.both_ways(|| self.forward(&connection.client, far), || each_read(far, |bytes| near.write_all(bytes)))
    }

    fn forward(&self, near: &TcpStream, mut far: &TcpStream) -> std::io::Result<()> {
        loop {
            let frame = read_frame(near)?;
            if frame.get(4..6) == Some(&MARKERS) {
                let mut is_held = self.0.is_held.lock();
                while *is_held {
                    self.0.changed.wait(&mut is_held);
                }
            }
            far.write_all(&frame)?;
        }
    }
}
