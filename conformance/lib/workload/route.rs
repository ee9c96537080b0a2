//! The addresses at which clients look for the broker that leads.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::messages::{MetadataRequest, MetadataResponse};
use kafka_protocol::protocol::Decodable;
use parking_lot::Mutex;

use crate::raw::Client;

/// A broker that is paused or cut off must not keep a client from the others.
const LOOKUP: Duration = Duration::from_secs(1);

#[derive(Debug, Clone)]
pub struct Route(Arc<Mutex<Ways>>);

#[derive(Debug, Clone)]
struct Ways {
    addresses: Vec<SocketAddr>,
    /// The node id at each address. Without any, at most one of the addresses should have its port open.
    members: Vec<(i32, SocketAddr)>,
    /// Whether each client begins with the next address.
    takes_turns: bool,
}

impl Route {
    pub fn to(addresses: &[SocketAddr]) -> Self {
        Self(Arc::new(Mutex::new(Ways { addresses: addresses.to_vec(), members: Vec::new(), takes_turns: false })))
    }

    /// From now on it leads to brokers whose followers have open ports too.
    pub fn set_members(&self, members: &[(i32, SocketAddr)]) {
        let mut ways = self.0.lock();
        (ways.addresses, ways.members) = (members.iter().map(|(_, address)| *address).collect(), members.to_vec());
    }

    pub fn take_turns(&self) {
        self.0.lock().takes_turns = true;
    }

    pub fn first(&self) -> SocketAddr {
        self.0.lock().addresses[0]
    }

    /// All addresses, as `bootstrap.servers` lists them.
    pub fn list(&self) -> String {
        self.next().addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
    }

    /// New connections try this address first. The kernel accepts them for a paused broker too.
    pub fn prefer(&self, address: SocketAddr) {
        let addresses = &mut self.0.lock().addresses;
        addresses.retain(|other| *other != address);
        addresses.insert(0, address);
    }

    /// Leads nowhere from now on, because other brokers may get these ports.
    pub fn close(&self) {
        self.set_members(&[]);
    }

    fn next(&self) -> Ways {
        let mut ways = self.0.lock();
        if ways.takes_turns && !ways.addresses.is_empty() {
            ways.addresses.rotate_left(1);
        }
        ways.clone()
    }

    /// Connects to the first address that accepts.
    pub fn connect<T>(&self, connect: fn(SocketAddr) -> io::Result<T>) -> Option<T> {
        self.next().addresses.into_iter().find_map(|address| connect(address).ok())
    }

    /// Connects to the leader. Among members it asks the first that answers who that is, as stock clients do.
    pub fn leader(&self, client_id: &str) -> Option<Client> {
        let Ways { addresses, members, .. } = self.next();
        let connect = |address: &SocketAddr| Some(Client::try_connect(*address).ok()?.named(Some(client_id)));
        if members.is_empty() {
            return addresses.iter().find_map(connect);
        }
        let leader = addresses.into_iter().find_map(leader_named_by)?;
        let mut client = members.iter().filter(|(id, _)| *id == leader).find_map(|(_, address)| connect(address))?;
        // A follower would redirect this client for ever. A leader closes its connections before it follows.
        let named = client.try_call(9, &MetadataRequest::default().with_topics(Some(Vec::new()))).ok()?;
        (named.controller_id.0 == leader).then_some(client)
    }
}

/// Returns the node id of the controller in this broker's Metadata, unless it is slow to answer.
pub fn leader_named_by(address: SocketAddr) -> Option<i32> {
    /// Version 1, without a client id and without topics.
    const METADATA: &[u8] = &[0, 0, 0, 14, 0, 3, 0, 1, 0, 0, 0, 1, 0xff, 0xff, 0, 0, 0, 0];
    let ask = || -> io::Result<Vec<u8>> {
        let (mut stream, mut length) = (TcpStream::connect_timeout(&address, LOOKUP)?, [0; 4]);
        stream.set_read_timeout(Some(LOOKUP))?;
        stream.write_all(METADATA)?;
        stream.read_exact(&mut length)?;
        let mut frame = vec![0; usize::try_from(u32::from_be_bytes(length)).unwrap()];
        stream.read_exact(&mut frame).map(|()| frame)
    };
    let mut body = bytes::Bytes::from(ask().ok()?).slice(4..);
    Some(MetadataResponse::decode(&mut body, 1).unwrap().controller_id.0)
}
