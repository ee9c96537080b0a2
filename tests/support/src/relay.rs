//! A TCP relay before a server. Its user decides what becomes of the bytes.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::net::{IpAddr, Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

/// A free port on loopback.
pub const ANY_PORT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// Dropping it closes its port and its connections.
pub struct Relay {
    address: SocketAddr,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    is_over: bool,
    /// The open connections, by their numbers.
    connections: BTreeMap<usize, Arc<Connection>>,
}

/// A client's connection to the relay, and the relay's to the server.
pub struct Connection {
    /// It counts the relay's clients from 0.
    pub number: usize,
    pub client: TcpStream,
    pub server: TcpStream,
}

impl Relay {
    /// Each client gets a thread, which calls `connect` and then `carry`. The client is turned away if there is no server.
    /// An error of `carry` only means that one side has closed.
    pub fn start(
        address: SocketAddr,
        connect: impl Fn() -> Option<TcpStream> + Send + Sync + 'static,
        carry: impl Fn(&Connection) -> io::Result<()> + Send + Sync + 'static,
    ) -> io::Result<Self> {
        let listener = TcpListener::bind(address)?;
        let relay = Self { address: listener.local_addr()?, state: Arc::default() };
        let state = Arc::clone(&relay.state);
        let serve = Arc::new(move |number, client| {
            let Some(server) = connect() else { return };
            let connection = Arc::new(Connection { number, client, server });
            let mut known = state.lock().unwrap();
            if known.is_over {
                return;
            }
            known.connections.insert(number, Arc::clone(&connection));
            drop(known);
            connection.close_after(connection.send_at_once().and_then(|()| carry(&connection)));
            state.lock().unwrap().connections.remove(&number);
        });
        let state = Arc::clone(&relay.state);
        std::thread::spawn(move || {
            for (number, client) in listener.incoming().flatten().enumerate() {
                if state.lock().unwrap().is_over {
                    return;
                }
                let serve = Arc::clone(&serve);
                std::thread::spawn(move || serve(number, client));
            }
        });
        Ok(relay)
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    pub fn close_connections(&self) {
        for connection in self.state.lock().unwrap().connections.values() {
            connection.close_after(Ok(()));
        }
    }

    /// Leaves it running until the process ends, and returns its address.
    pub fn detach(self) -> SocketAddr {
        std::mem::ManuallyDrop::new(self).address
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.state.lock().unwrap().is_over = true;
        self.close_connections();
        // Wakes the accepting thread.
        drop(TcpStream::connect(self.address));
    }
}

impl Connection {
    /// Carries both directions side by side. The end of either closes the connection.
    pub fn both_ways(
        &self,
        requests: impl FnOnce() -> io::Result<()>,
        responses: impl FnOnce() -> io::Result<()> + Send,
    ) -> io::Result<()> {
        std::thread::scope(|scope| {
            scope.spawn(|| self.close_after(responses()));
            self.close_after(requests());
        });
        Ok(())
    }

    fn send_at_once(&self) -> io::Result<()> {
        self.client.set_nodelay(true)?;
        self.server.set_nodelay(true)
    }

    /// Either side may be closed already.
    fn close_after(&self, carried: io::Result<()>) {
        drop((carried, self.client.shutdown(Shutdown::Both), self.server.shutdown(Shutdown::Both)));
    }
}

/// Hands on the bytes of each read, until the stream ends or `take` fails.
pub fn each_read(mut from: &TcpStream, mut take: impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
    let mut buffer = vec![0; 256 << 10];
    loop {
        match from.read(&mut buffer)? {
            0 => return Ok(()),
            count => take(&buffer[..count])?,
        }
    }
}

/// Reads a Kafka frame, including its length prefix.
pub fn read_frame(mut from: &TcpStream) -> io::Result<Vec<u8>> {
    let mut prefix = [0; 4];
    from.read_exact(&mut prefix)?;
    let length = usize::try_from(u32::from_be_bytes(prefix)).unwrap();
    if length > 128 << 20 {
        return Err(io::Error::other("no frame is so long"));
    }
    let mut frame = prefix.to_vec();
    frame.resize(4 + length, 0);
    from.read_exact(&mut frame[4..])?;
    Ok(frame)
}
