//! The faults of the link to a server on loopback: the database, the bucket or a leader's tunnel.

use std::io::ErrorKind::ConnectionAborted;
use std::io::{self, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use oncelog_test_support::relay::{Connection, Relay, each_read};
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
}

pub(super) struct FaultyRelay {
    relay: Relay,
    state: Arc<Mutex<State>>,
}

impl FaultyRelay {
    pub(super) fn to(port: u16) -> Self {
        Self::at(Ipv4Addr::LOCALHOST, port)
    }

    /// It listens on `host`, and leads to `port` on loopback.
    pub(super) fn at(host: Ipv4Addr, port: u16) -> Self {
        let state = Arc::new(Mutex::new(State { link: Link::Open, withheld: None }));
        let (at_connect, shared) = (Arc::clone(&state), Arc::clone(&state));
        let connect = move || {
            let link = at_connect.lock().link;
            if link == Link::Cut { None } else { TcpStream::connect(("127.0.0.1", port)).ok() }
        };
        let carry = move |connection: &Connection| {
            let (broker, server) = (&connection.client, &connection.server);
            connection.both_ways(|| pass(broker, server, false, &shared), || pass(server, broker, true, &shared))
        };
        Self { relay: Relay::start((host, 0).into(), connect, carry).unwrap(), state }
    }

    pub(super) fn host(&self) -> String {
        self.relay.address().to_string()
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
            self.relay.close_connections();
        }
    }
}

fn pass(from: &TcpStream, mut to: &TcpStream, is_server: bool, state: &Mutex<State>) -> io::Result<()> {
    each_read(from, |bytes| {
        let mut known = state.lock();
        let has = |word: &[u8]| bytes.windows(word.len()).any(|it| it == word);
        if is_server && known.withheld.is_some_and(has) {
            return Err(ConnectionAborted.into());
        }
        let is_answer = || APPENDED.into_iter().all(has);
        let link = match known.link {
            Link::CutsAnswer | Link::SwallowsAnswer if is_answer() => std::mem::replace(&mut known.link, Link::Open),
            Link::CutsAnswer | Link::SwallowsAnswer => Link::Open,
            link @ (Link::Open | Link::Slow | Link::Silent | Link::Cut) => link,
        };
        drop(known);
        match link {
            Link::Open => to.write_all(bytes),
            Link::Slow => {
                std::thread::sleep(DELAY);
                to.write_all(bytes)
            }
            Link::Silent | Link::SwallowsAnswer => Ok(()),
            Link::Cut | Link::CutsAnswer => Err(ConnectionAborted.into()),
        }
    })
}
