//! The brokers that clients are told about. The leader leads every partition, and `engine/catalog/replicas.rs` chooses
//! its other replicas.

use kafka_protocol::messages::BrokerId;
use kafka_protocol::protocol::StrBytes;

use oncelog_config::Reads;
use oncelog_engine::catalog::{ReplicaBrokers, Topic};
use oncelog_engine::quirks::is_librdkafka;
use oncelog_runtime::cluster::BrokerDescription;

use super::convert::text;
use super::ctx::{Call, Ctx};

/// A broker, with its address on the listener that received the request (M-209).
pub(super) struct Node {
    pub(super) id: BrokerId,
    pub(super) host: StrBytes,
    pub(super) port: u16,
    pub(super) rack: Option<StrBytes>,
}

/// What the descriptions of all partitions follow from.
pub(super) struct Placement {
    pub(super) brokers: ReplicaBrokers,
    /// The brokers that serve the request's listener.
    pub(super) serving: Vec<BrokerId>,
    pub(super) incarnation: i32,
}

/// The replicas of one partition. Each is either in sync or offline.
pub(super) struct ReplicaLists {
    pub(super) all: Vec<BrokerId>,
    pub(super) in_sync: Vec<BrokerId>,
    pub(super) offline: Vec<BrokerId>,
}

pub(super) fn brokers(ctx: &Ctx) -> ReplicaBrokers {
    let leader = ctx.broker.identity().node_id;
    let Some(view) = ctx.broker.leadership().map(|leadership| leadership.membership.view()) else {
        return ReplicaBrokers { leader, registered: [leader].into_iter().collect(), are_all_replicas: false };
    };
    let mut contacts = view.members.iter().chain(&*view.lingering).filter_map(|member| member.contact.as_ref());
    let has_racks = ctx.config.cluster.rack.is_some() || contacts.any(|contact| contact.rack.is_some());
    ReplicaBrokers {
        leader,
        registered: view.registered.iter().copied().chain([leader]).collect(),
        are_all_replicas: has_racks || ctx.config.cluster.reads == Reads::Spread,
    }
}

/// Returns this broker, and then the followers that serve this listener.
pub(super) fn all(ctx: &Ctx, call: &Call) -> Vec<Node> {
    with_lingering(ctx, call).serving
}

/// librdkafka forgets a broker that one Metadata response lacks, and then waits for ever if that was its group's
/// coordinator. Other clients must not see such a broker: franz-go keeps dialing its coordinator until the list lacks it.
fn needs_lingering(call: &Call) -> bool {
    call.peer.state.software.get().is_some_and(|(name, version)| is_librdkafka(name, version))
}

pub(super) struct Listed {
    pub(super) serving: Vec<Node>,
    /// The brokers that have stopped serving a moment ago. Only Metadata lists them, and not as in sync.
    pub(super) lingering: Vec<Node>,
}

pub(super) fn with_lingering(ctx: &Ctx, call: &Call) -> Listed {
    let id = BrokerId(ctx.broker.identity().node_id);
    let (host, port) = ctx.address_for(&call.peer.listener);
    let own = Node { id, host: text(host), port, rack: None };
    let Some(leadership) = ctx.broker.leadership() else { return Listed { serving: vec![own], lingering: Vec::new() } };
    let view = leadership.membership.view();
    let own = Node { rack: ctx.config.cluster.rack.as_deref().map(text), ..own };
    let other = |member: &BrokerDescription| Node::of(member, call).filter(|node| node.id != id);
    let followers = view.members.iter().filter(|member| member.serves()).filter_map(other);
    let lingering = view.lingering.iter().filter(|_| needs_lingering(call)).filter_map(other);
    Listed { serving: std::iter::once(own).chain(followers).collect(), lingering: lingering.collect() }
}

pub(super) fn ids(ctx: &Ctx, call: &Call) -> Vec<BrokerId> {
    all(ctx, call).iter().map(|node| node.id).collect()
}

impl Node {
    fn of(member: &BrokerDescription, call: &Call) -> Option<Self> {
        let contact = member.contact.as_ref()?;
        let address = contact.listener(call.peer.listener.as_str())?;
        let rack = contact.rack.as_deref().map(text);
        Some(Self { id: BrokerId(member.node), host: text(&address.host), port: address.port, rack })
    }
}

impl Placement {
    pub(super) fn on(ctx: &Ctx, serving: Vec<BrokerId>) -> Self {
        Self { brokers: brokers(ctx), serving, incarnation: ctx.broker.identity().incarnation }
    }

    pub(super) fn leader(&self) -> BrokerId {
        BrokerId(self.brokers.leader)
    }

    pub(super) fn replicas(&self, topic: &Topic, index: i32) -> ReplicaLists {
        let all: Vec<BrokerId> =
            self.brokers.replicas_of(topic.replicas.as_deref(), index).into_iter().map(BrokerId).collect();
        let (in_sync, offline) = all.iter().partition(|node| self.serving.contains(node));
        ReplicaLists { all, in_sync, offline }
    }
}
