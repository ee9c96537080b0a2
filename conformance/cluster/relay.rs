//! A relay before a server on loopback: the database, the bucket or a leader's tunnel.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

/// Of all that a broker asks of PostgreSQL, only a successful append is answered with both.
const APPENDED: [&[u8]; 2] = [b"warning", b"INSERT 0 1"];
const DELAY: Duration = Duration::from_millis(150);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Link {
    Open,
    /// Each read is passed on after a delay.
    Slow,
    /// Connections stay open, and their bytes vanish.
    Silent,
    /// Every connection is closed.
    Cut,
    /// The answer to the next append vanishes, and its connection is closed. The link is then open again.
    CutsAnswer,
    /// The same, but the connection stays open.
    SwallowsAnswer,
}

struct State {
    link: Link,
    withheld: Option<&'static [u8]>,
    is_over: bool,
    /// The brokers' ends of the connections, by their ports.
    connections: Vec<(u16, TcpStream)>,
}

pub(super) struct Relay {
    address: SocketAddr,
    state: Arc<Mutex<State>>,
}

impl Relay {
    pub(super) fn to(port: u16) -> Self {
        Self::at(Ipv4Addr::LOCALHOST, port)
    }

    /// It listens on `host`, and leads to `port` on loopback.
    pub(super) fn at(host: Ipv4Addr, port: u16) -> Self {
        let listener = TcpListener::bind((host, 0)).unwrap();
        let state =
            Arc::new(Mutex::new(State { link: Link::Open, withheld: None, is_over: false, connections: Vec::new() }));
        let relay = Self { address: listener.local_addr().unwrap(), state: Arc::clone(&state) };
        std::thread::spawn(move || {
            for broker in listener.incoming().flatten().take_while(|_| !state.lock().is_over) {
                let state = Arc::clone(&state);
                std::thread::spawn(move || carry(&broker, port, &state));
            }
        });
        relay
    }

    pub(super) fn host(&self) -> String {
        self.address.to_string()
    }

    pub(super) fn link(&self) -> Link {
        self.state.lock().link
    }

    /// Closes each connection on which the server sends these bytes. With those of records, a broker can start but not
    /// warm its cache.
    pub(super) fn withhold(&self, bytes: Option<&'static [u8]>) {
        self.state.lock().withheld = bytes;
    }

    /// A connection that has lost bytes cannot go on, so the end of a silence closes all.
    pub(super) fn set(&self, link: Link) {
        let mut state = self.state.lock();
        if std::mem::replace(&mut state.link, link) == Link::Silent || link == Link::Cut {
            state.connections.drain(..).for_each(|(_, broker)| drop(broker.shutdown(Shutdown::Both)));
        }
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.set(Link::Cut);
        self.state.lock().is_over = true;
        // Wakes the accepting thread.
        drop(TcpStream::connect(self.address));
    }
}

fn carry(broker: &TcpStream, port: u16, state: &Mutex<State>) -> io::Result<()> {
    let (peer, mut known) = (broker.peer_addr()?.port(), state.lock());
    if known.link == Link::Cut {
        return Ok(());
    }
    known.connections.push((peer, broker.try_clone()?));
    drop(known);
    let carried = TcpStream::connect(("127.0.0.1", port)).map(|server| {
        let pass = |from, to, is_server| {
            drop((pass(from, to, is_server, state), broker.shutdown(Shutdown::Both), server.shutdown(Shutdown::Both)))
        };
        std::thread::scope(|scope| {
            scope.spawn(|| pass(&server, broker, true));
            pass(broker, &server, false);
        });
    });
    state.lock().connections.retain(|(port, _)| *port != peer);
    carried
}

fn pass(mut from: &TcpStream, mut to: &TcpStream, is_server: bool, state: &Mutex<State>) -> io::Result<()> {
    to.set_nodelay(true)?;
    let mut buffer = vec![0; 256 << 10];
    loop {
        let count = from.read(&mut buffer)?;
        if count == 0 {
            return Ok(());
        }
        let (bytes, mut known) = (&buffer[..count], state.lock());
        let has = |word: &[u8]| bytes.windows(word.len()).any(|it| it == word);
        if is_server && known.withheld.is_some_and(has) {
            return Ok(());
        }
        let is_answer = || APPENDED.into_iter().all(has);
        let link = match known.link {
            Link::CutsAnswer | Link::SwallowsAnswer if is_answer() => std::mem::replace(&mut known.link, Link::Open),
            Link::CutsAnswer | Link::SwallowsAnswer => Link::Open,
            link @ (Link::Open | Link::Slow | Link::Silent | Link::Cut) => link,
        };
        drop(known);
        match link {
            Link::Open => to.write_all(bytes)?,
            Link::Slow => {
                std::thread::sleep(DELAY);
                to.write_all(bytes)?;
            }
            Link::Silent | Link::SwallowsAnswer => {}
            Link::Cut | Link::CutsAnswer => return Ok(()),
        }
    }
}
