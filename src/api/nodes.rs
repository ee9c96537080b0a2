//! The brokers that clients are told about. The leader leads every partition, and all members count as its replicas.

use kafka_protocol::messages::BrokerId;
use kafka_protocol::protocol::StrBytes;

use super::convert::text;
use super::ctx::{Call, Ctx};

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

/// Returns this broker, and then the followers that serve this listener and can forward.
pub(super) fn all(ctx: &Ctx, call: &Call) -> Vec<Node> {
    let (id, (host, port)) = (BrokerId(ctx.broker.identity().node_id), ctx.address_for(&call.peer.listener));
    let view = ctx.broker.leadership().map(|leadership| leadership.membership.view());
    let rack = ctx.config.cluster.rack.as_deref().filter(|_| view.is_some()).map(text);
    let followers = view.iter().flat_map(|view| view.followers()).filter_map(|(member, contact)| {
        let address = contact
            .listener(call.peer.listener.as_str())
            .filter(|_| member.node != id.0 && !member.condition.is_isolated)?;
        let rack = contact.rack.as_deref().map(text);
        Some(Node { id: BrokerId(member.node), host: text(&address.host), port: address.port, rack })
    });
    std::iter::once(Node { id, host: text(host), port, rack }).chain(followers).collect()
}

pub(super) fn ids(ctx: &Ctx, call: &Call) -> Vec<BrokerId> {
    all(ctx, call).iter().map(|node| node.id).collect()
}

impl Placement {
    pub(super) fn on(ctx: &Ctx, replicas: Vec<BrokerId>) -> Self {
        let identity = ctx.broker.identity();
        Self { leader: BrokerId(identity.node_id), replicas, incarnation: identity.incarnation }
    }
}
