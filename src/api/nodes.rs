//! The brokers that clients are told about. The leader leads every partition, and all members count as its replicas.

use kafka_protocol::messages::BrokerId;
use kafka_protocol::protocol::StrBytes;

use super::convert::text;
use super::ctx::{Call, Ctx};
use crate::runtime::cluster::Description;

/// A broker, with its address on the listener that received the request (M-209).
pub(super) struct Node {
    pub(super) id: BrokerId,
    pub(super) host: StrBytes,
    pub(super) port: u16,
    pub(super) rack: Option<StrBytes>,
}

/// What the description of every partition has.
pub(super) struct Placement {
    pub(super) leader: BrokerId,
    pub(super) replicas: Vec<BrokerId>,
    pub(super) incarnation: i32,
}

/// Returns this broker, and then the followers that serve this listener.
pub(super) fn all(ctx: &Ctx, call: &Call) -> Vec<Node> {
    with_lingering(ctx, call).0
}

/// librdkafka forgets a broker that one Metadata response lacks, and then waits for ever if that was its group's
/// coordinator. Other clients must not see such a broker: franz-go keeps dialing its coordinator until the list lacks it.
fn needs_lingering(call: &Call) -> bool {
    let is_librdkafka = |text: &str| text.contains("rdkafka") || text.starts_with("confluent-kafka");
    call.peer.state.software.get().is_some_and(|(name, version)| is_librdkafka(name) || is_librdkafka(version))
}

/// Also returns the brokers that have stopped serving a moment ago. Only Metadata lists them, and not as replicas.
pub(super) fn with_lingering(ctx: &Ctx, call: &Call) -> (Vec<Node>, Vec<Node>) {
    let (id, (host, port)) = (BrokerId(ctx.broker.identity().node_id), ctx.address_for(&call.peer.listener));
    let own = Node { id, host: text(host), port, rack: None };
    let Some(leadership) = ctx.broker.leadership() else { return (vec![own], Vec::new()) };
    let (view, own) =
        (leadership.membership.view(), Node { rack: ctx.config.cluster.rack.as_deref().map(text), ..own });
    let other = |member: &Description| Node::of(member, call).filter(|node| node.id != id);
    let followers = view.members.iter().filter(|member| member.serves()).filter_map(other);
    let lingering = view.lingering.iter().filter(|_| needs_lingering(call)).filter_map(other);
    (std::iter::once(own).chain(followers).collect(), lingering.collect())
}

pub(super) fn ids(ctx: &Ctx, call: &Call) -> Vec<BrokerId> {
    all(ctx, call).iter().map(|node| node.id).collect()
}

impl Node {
    fn of(member: &Description, call: &Call) -> Option<Self> {
        let contact = member.contact.as_ref()?;
        let (address, rack) = (contact.listener(call.peer.listener.as_str())?, contact.rack.as_deref().map(text));
        Some(Self { id: BrokerId(member.node), host: text(&address.host), port: address.port, rack })
    }
}

impl Placement {
    pub(super) fn on(ctx: &Ctx, replicas: Vec<BrokerId>) -> Self {
        let identity = ctx.broker.identity();
        Self { leader: BrokerId(identity.node_id), replicas, incarnation: identity.incarnation }
    }
}
