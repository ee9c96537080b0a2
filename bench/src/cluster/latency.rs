//! Makes a server on loopback a distant one.

use std::io::{self, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use oncelog_test_support::relay::{ANY_PORT, Connection, Relay, each_read};

use crate::child::now;

/// Returns an address that leads to `port` for the rest of the process. The server's answers arrive after `delay`.
pub(super) fn delayed(port: u16, delay: Duration) -> SocketAddr {
    Relay::start(
        ANY_PORT,
        move || TcpStream::connect(("127.0.0.1", port)).ok(),
        move |connection| carry(connection, delay),
    )
    .unwrap()
    .detach()
}

/// The answers wait in a queue, so that the delay does not limit the throughput.
fn carry(connection: &Connection, delay: Duration) -> io::Result<()> {
    let (mut client, mut server) = (&connection.client, &connection.server);
    let (sender, answers) = channel::<(Instant, Vec<u8>)>();
    let deliver = move || {
        for (due, bytes) in answers {
            std::thread::sleep(due.saturating_duration_since(now()));
            client.write_all(&bytes)?;
        }
        Ok(())
    };
    std::thread::scope(|scope| {
        scope.spawn(move || {
            each_read(server, |bytes| sender.send((now() + delay, bytes.to_vec())).map_err(io::Error::other))
        });
        connection.both_ways(|| each_read(client, |bytes| server.write_all(bytes)), deliver)
    })
}
