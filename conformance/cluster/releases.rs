//! A rolling upgrade from the release that had one node id to three brokers, and the way back, while the clients work.

use super::fixture::Cluster;
use super::load::Load;
use super::wait;
use crate::proxy::Proxy;
use crate::route::{Route, leader_named_by};

/// The first two processes share node id 1 and an address. The others are node 2 and node 3.
const IDS: [i32; 4] = [1, 1, 2, 3];

struct Rollout<'a, 'b> {
    cluster: &'a mut Cluster<'b>,
    load: Load,
}

pub(super) fn upgrade_and_roll_back(cluster: &mut Cluster<'_>) {
    let (earlier, present) = (cluster.options.earlier.clone().unwrap(), cluster.options.broker.clone());
    // The first proxy must keep to node 1 when the clients' route leads to all members.
    let (address, node_1) = (cluster.proxies[0].address(), Route::to(&[]));
    for node in &mut cluster.nodes {
        node.process.set_program(&earlier);
        node_1.prefer(node.process.address());
    }
    cluster.proxies[0] = Proxy::start(cluster.options.seed, (address.ip(), 0).into(), node_1).unwrap();
    let shared = cluster.proxies[0].address();
    cluster.set("LISTENERS__EXTERNAL__ADVERTISED", &shared.to_string());
    cluster.run.proxy.set_members(&[(1, shared)]);
    cluster.start_both();
    let mut rollout = Rollout { load: Load::start(cluster).without_history(), cluster };

    rollout.step("nodes 2 and 3 follow the earlier release", &[1], |cluster| {
        [2, 3].into_iter().for_each(|id| cluster.add_member(id, None));
        [2, 3].into_iter().for_each(|node| cluster.nodes[node].process.spawn());
        [2, 3].into_iter().for_each(|node| cluster.nodes[node].await_ready());
    });
    // Clients may know no other address than node 1's yet, so a process of this release must be waiting to succeed it.
    rollout.step("node 1's second process follows with this release", &[1], |cluster| {
        cluster.nodes[1].process.terminate().unwrap();
        cluster.nodes[1].process.set_program(&present);
        cluster.follow(1);
    });
    rollout.step("the earlier release stops", &[1, 2, 3], |cluster| {
        cluster.nodes[0].process.terminate().unwrap();
        // As the manual says, clients use the others only now. The earlier release takes no forwarded requests.
        cluster.open_routes(&IDS);
        wait("three warm members", || cluster.nodes[1].page("/v1/cluster").matches("\"warm\"").count() == 3);
    });
    rollout.step("this release hands over", &[1, 2, 3], |cluster| {
        cluster.nodes[1].output(&["cluster", "handover"], 0);
        (1..4).for_each(|node| cluster.nodes[node].await_ready());
    });
    rollout.step("nodes 3 and 2 stop", &[1], |cluster| {
        [3, 2].into_iter().for_each(|node| cluster.nodes[node].process.terminate().unwrap());
    });
    // The earlier release must start from a checkpoint of this one, and read its groups.
    rollout.step("the earlier release follows", &[1], |cluster| {
        cluster.checkpoint(1);
        cluster.follow(0);
    });
    rollout.step("this release stops", &[1], |cluster| {
        cluster.nodes[1].process.terminate().unwrap();
        cluster.await_lead_of(0);
        cluster.nodes[1].process.set_program(&earlier);
        cluster.follow(1);
    });
    rollout.step("the earlier release takes over from itself", &[1], |cluster| cluster.nodes[0].destroy());
    let Rollout { cluster, load } = rollout;
    cluster.say(&load.finish());
}

/// Waits until a process with one of these node ids names itself as the leader, and returns it.
#[track_caller]
fn leader_among(cluster: &Cluster<'_>, ids: &[i32]) -> usize {
    let mut leader = None;
    wait(&format!("a leader among the nodes {ids:?}"), || {
        leader = cluster.nodes.iter().zip(IDS).position(|(node, id)| {
            ids.contains(&id) && node.process.is_started() && leader_named_by(node.process.address()) == Some(id)
        });
        leader.is_some()
    });
    cluster.run.broker.prefer(cluster.nodes[leader.unwrap()].process.address());
    leader.unwrap()
}

impl Rollout<'_, '_> {
    /// A transaction stays open during the change, after which one of `leaders` must lead.
    #[track_caller]
    fn step(&mut self, what: &str, leaders: &[i32], change: impl FnOnce(&mut Cluster<'_>)) {
        self.cluster.say(what);
        let open = self.cluster.pairs.begin();
        self.load.burst(std::time::Duration::from_millis(300));
        change(self.cluster);
        leader_among(self.cluster, leaders);
        self.cluster.pairs.commit(&open);
        self.load.work();
        self.load.check();
        self.cluster.pairs.check();
        let started = self.cluster.nodes.iter_mut().filter(|node| node.process.is_started());
        started.for_each(|node| node.process.runs().unwrap());
    }
}
