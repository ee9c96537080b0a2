//! Makes a server on loopback a distant one.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use crate::child::now;

/// Returns an address that leads to `port` for the rest of the process. The server's answers arrive after `delay`.
pub(super) fn delayed(port: u16, delay: Duration) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            std::thread::spawn(move || carry(&client, port, delay));
        }
    });
    address
}

fn carry(client: &TcpStream, port: u16, delay: Duration) -> io::Result<()> {
    let server = &TcpStream::connect(("127.0.0.1", port))?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (sender, answers) = channel::<(Instant, Vec<u8>)>();
    std::thread::scope(|scope| {
        scope.spawn(move || {
            drop(each_read(client, &mut |bytes| { server }.write_all(bytes)));
            server.shutdown(Shutdown::Both)
        });
        scope.spawn(move || {
            each_read(server, &mut |bytes| sender.send((now() + delay, bytes.to_vec())).map_err(io::Error::other))
        });
        let written = answers.iter().try_for_each(|(due, bytes)| {
            std::thread::sleep(due.saturating_duration_since(now()));
            { client }.write_all(&bytes)
        });
        client.shutdown(Shutdown::Both).and(written)
    })
}

fn each_read(mut from: &TcpStream, take: &mut dyn FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
    let mut buffer = vec![0; 256 << 10];
    loop {
        match from.read(&mut buffer)? {
            0 => return Ok(()),
            count => take(&buffer[..count])?,
        }
    }
}
