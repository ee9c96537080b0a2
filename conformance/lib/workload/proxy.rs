//! A proxy that cuts connections and delays bytes. It also duplicates and delays whole requests of raw clients.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use oncelog_test_support::relay::{Connection, Relay, each_read, read_frame};
use parking_lot::Mutex;

use crate::dice::Dice;
use crate::route::Route;

/// The APIs that are safe to repeat at any time: Produce (by its sequence), InitProducerId and AddPartitionsToTxn.
const REPEATABLE: [i16; 3] = [0, 22, 24];
/// The client id prefix of raw clients.
const RAW: &[u8] = b"raw";

/// State shared by all connections.
struct Network {
    broker: Route,
    seed: u64,
}

/// For each duplicated request, by correlation id, whether its first response has arrived.
type Doubled = Mutex<BTreeMap<[u8; 4], bool>>;

/// Listens until it is dropped.
pub struct Proxy(Relay);

impl Proxy {
    pub fn start(seed: u64, address: SocketAddr, broker: Route) -> io::Result<Self> {
        let network = Arc::new(Network { broker: broker.clone(), seed });
        let connect = move || broker.connect(TcpStream::connect);
        Relay::start(address, connect, move |connection| network.carry(connection)).map(Self)
    }

    pub fn address(&self) -> SocketAddr {
        self.0.address()
    }
}

impl Network {
    fn carry(self: &Arc<Self>, connection: &Connection) -> io::Result<()> {
        let (client, mut broker) = (&connection.client, &connection.server);
        let dice = |direction| Dice::new(self.seed, 2 * connection.number as u64 + direction);
        let first = read_frame(client)?;
        if first.get(14..).is_some_and(|name| name.starts_with(RAW)) {
            let doubled = Doubled::default();
            connection.both_ways(
                || self.requests(client, broker, first, &doubled, &mut dice(0)),
                || answers(broker, client, &doubled),
            )
        } else {
            broker.write_all(&first)?;
            connection.both_ways(|| stream(client, broker, dice(0)), || stream(broker, client, dice(1)))
        }
    }

    /// Forwards the requests of a raw client frame by frame, with random faults.
    fn requests(
        self: &Arc<Self>,
        client: &TcpStream,
        mut broker: &TcpStream,
        first: Vec<u8>,
        doubled: &Doubled,
        dice: &mut Dice,
    ) -> io::Result<()> {
        let mut frame = first;
        loop {
            match dice.roll(1_000) {
                // The client loses its connection, but the request is still delivered later.
                0..15 => {
                    self.deliver_later(frame, dice.ms(1, 700));
                    return Ok(());
                }
                15..20 => {
                    broker.write_all(&frame)?;
                    std::thread::sleep(dice.ms(1, 5));
                    return Ok(());
                }
                20..70 => {
                    let id = frame[8..12].try_into().unwrap();
                    doubled.lock().insert(id, false);
                    broker.write_all(&frame)?;
                    broker.write_all(&frame)?;
                }
                70..100 if REPEATABLE.contains(&i16::from_be_bytes([frame[4], frame[5]])) => {
                    broker.write_all(&frame)?;
                    self.deliver_later(frame, dice.ms(1, 700));
                }
                _ => broker.write_all(&frame)?,
            }
            frame = read_frame(client)?;
        }
    }

    /// Sends the frame later on a new connection. The broker may be down by then.
    fn deliver_later(self: &Arc<Self>, frame: Vec<u8>, after: Duration) {
        let network = Arc::clone(self);
        std::thread::spawn(move || {
            std::thread::sleep(after);
            if let Some(mut broker) = network.broker.connect(TcpStream::connect) {
                let response = broker.set_read_timeout(Some(Duration::from_secs(5)));
                let response = response.and_then(|()| broker.write_all(&frame)).and_then(|()| read_frame(&broker));
                // The sender no longer waits for the response.
                drop(response);
            }
        });
    }
}

/// Forwards bytes with random delays until the connection closes or is cut.
fn stream(from: &TcpStream, mut to: &TcpStream, mut dice: Dice) -> io::Result<()> {
    each_read(from, |read| {
        // A long read gets as many chances of a fault as several short ones.
        for bytes in read.chunks(16 << 10) {
            if dice.permille(1) {
                return Err(io::ErrorKind::ConnectionAborted.into());
            }
            let (now, later) = bytes.split_at(if dice.permille(20) { bytes.len() / 2 } else { bytes.len() });
            to.write_all(now)?;
            if !later.is_empty() {
                std::thread::sleep(dice.ms(1, 40));
                to.write_all(later)?;
            }
        }
        Ok(())
    })
}

/// Forwards responses to a raw client and drops those to duplicates.
fn answers(broker: &TcpStream, mut client: &TcpStream, doubled: &Doubled) -> io::Result<()> {
    loop {
        let frame = read_frame(broker)?;
        let id: [u8; 4] = frame[4..8].try_into().unwrap();
        let mut due = doubled.lock();
        let second = due.get(&id).copied();
        match second {
            Some(true) => drop(due.remove(&id)),
            Some(false) => drop(due.insert(id, true)),
            None => {}
        }
        drop(due);
        if second != Some(true) {
            client.write_all(&frame)?;
        }
    }
}
