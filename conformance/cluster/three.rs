//! Turns a scenario's cluster into three brokers, each with its own node id and address.

use std::net::{Ipv4Addr, SocketAddr};

use super::fixture::Cluster;
use super::network::{CLIENTS, Network};
use super::node::Node;
use super::wait;
use crate::proxy::Proxy;
use crate::route::{Route, leader_named_by};

pub(super) const ALL: [usize; 3] = [0, 1, 2];

pub(super) fn id_of(node: usize) -> i32 {
    i32::try_from(node).unwrap() + 1
}

pub(super) fn others(node: usize) -> [usize; 2] {
    [(node + 1) % 3, (node + 2) % 3]
}

impl Cluster<'_> {
    /// Replaces the two brokers, which must not have run. Without a network the three are on loopback.
    pub(super) fn make_three(&mut self, network: Option<&Network>) {
        self.run.broker.close();
        self.nodes.clear();
        self.proxies.clear();
        for node in ALL {
            self.add_member(id_of(node), network);
        }
        self.open_routes(&ALL.map(id_of));
    }

    /// Adds a broker behind a proxy of its own, whose address it advertises.
    pub(super) fn add_member(&mut self, id: i32, network: Option<&Network>) {
        let (node, route) = (self.nodes.len(), Route::to(&[]));
        let at = SocketAddr::from((network.map_or(Ipv4Addr::LOCALHOST, |_| CLIENTS), 0));
        let proxy = Proxy::start(self.options.seed.wrapping_add(node as u64), at, route.clone()).unwrap();
        let dir = self.dir_of(node);
        let mut member = Node::new(&self.options.broker, &dir, &dir, proxy.address());
        network.into_iter().for_each(|network| member.move_to(&network.hosts[node]));
        member.process.set("ONCELOG_CLUSTER__NODE_ID", &id.to_string());
        member.process.set("ONCELOG_CLUSTER__RACK", &format!("r{id}"));
        route.prefer(member.process.address());
        self.nodes.push(member);
        self.proxies.push(proxy);
        self.configure(node);
    }

    /// Has clients ask for the leader. `ids` are the brokers' node ids, and the proxies are those of node 1, 2 and 3.
    pub(super) fn open_routes(&self, ids: &[i32]) {
        let direct = ids.iter().copied().zip(self.nodes.iter().map(|node| node.process.address()));
        self.run.broker.set_members(&direct.collect::<Vec<_>>());
        self.run.proxy.set_members(&(1..).zip(self.proxies.iter().map(Proxy::address)).collect::<Vec<_>>());
        self.run.proxy.take_turns();
    }

    /// Starts all three on an empty cluster. The first one leads.
    pub(super) fn start_three(&mut self) {
        self.start();
        others(0).into_iter().for_each(|node| self.nodes[node].process.spawn());
        self.await_three();
    }

    /// The broker that leads according to this one's Metadata.
    pub(super) fn leader_named_by(&self, node: usize) -> Option<usize> {
        leader_named_by(self.nodes[node].process.address()).map(|id| usize::try_from(id - 1).unwrap())
    }

    /// Waits until all three are ready and name one leader, which knows them as warm. Returns that leader.
    #[track_caller]
    pub(super) fn await_three(&mut self) -> usize {
        let mut leader = None;
        wait("three ready brokers with one leader", || {
            self.nodes.iter_mut().for_each(|node| node.process.runs().unwrap());
            leader = self.nodes.iter().all(Node::is_ready).then(|| self.leader_named_by(0)).flatten();
            leader.is_some_and(|leader| {
                others(0).into_iter().all(|node| self.leader_named_by(node) == Some(leader))
                    && self.nodes[leader].page("/v1/cluster").matches("\"warm\"").count() == 3
            })
        });
        self.run.broker.prefer(self.nodes[leader.unwrap()].process.address());
        leader.unwrap()
    }

    /// Waits until both other brokers name one of them as the leader, and returns it.
    #[track_caller]
    pub(super) fn await_successor(&mut self, old: usize) -> usize {
        let mut leader = None;
        wait("a new leader", || {
            let [first, second] = others(old);
            [first, second].into_iter().for_each(|node| self.nodes[node].process.runs().unwrap());
            leader = self.leader_named_by(first).filter(|leader| *leader != old);
            leader.is_some() && self.leader_named_by(second) == leader
        });
        self.run.broker.prefer(self.nodes[leader.unwrap()].process.address());
        leader.unwrap()
    }
}
