//! The two sides of Fetch from followers (KIP-392): the leader sends consumers there, and a follower waits for them.

use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use oncelog_config::Reads;
use oncelog_engine::fetch::replicas::{
    MAX_LAG_MS, REPLICA_VERSION, ReadReplica, RedirectedFetch, candidates, chosen, refusal_on_follower,
};
use oncelog_engine::quirks::returns_to_leader;
use oncelog_engine::{PartitionId, Refusal};
use oncelog_runtime::cluster::{BrokerDescription, PublishedSettings};
use oncelog_runtime::owners::partition::published::{Availability, PartitionView};

use super::open::{FetchTarget, TargetState};
use super::read::FetchData;
use crate::api::ctx::{Call, FetchCtx};

/// How long a follower waits for records that its consumer has had from the leader.
const CATCH_UP: Duration = Duration::from_millis(250);

/// Returns the nodes among which the leader divides this consumer's partitions. It is empty if there is no choice.
pub(super) fn nodes_for(ctx: &FetchCtx<'_>, call: &Call, rack: &str) -> Vec<i32> {
    let is_known = || call.peer.state.software.get().is_some_and(|(name, version)| returns_to_leader(name, version));
    let spreads = ctx.config.cluster.reads == Reads::Spread && is_known();
    let leadership =
        ctx.reader.leadership().filter(|_| call.version >= REPLICA_VERSION && (spreads || !rack.is_empty()));
    let Some(membership) = leadership.map(|leadership| &leadership.membership) else { return Vec::new() };
    // The probe would not see a rewind on a follower.
    if ctx.reader.is_probing() {
        return Vec::new();
    }
    let view = membership.view();
    let settings = membership.settings();
    let listener = call.peer.listener.as_str();
    // Any other follower would send this consumer back, could not log it in, or would show it other records.
    let agrees = |theirs: &PublishedSettings| {
        theirs.authorizes_as(settings)
            && theirs.isolates_as(settings)
            && theirs.logs_in_as(settings, listener, call.peer.credential())
    };
    let own = ReadReplica { node: ctx.reader.node_id(), rack: ctx.config.cluster.rack.as_deref() };
    let can_serve = |it: &BrokerDescription| it.serves() && it.condition.lag_ms < MAX_LAG_MS;
    let followers = view.followers().filter(|(member, contact)| {
        member.node != own.node
            && can_serve(member)
            && contact.listener(listener).is_some()
            && member.settings().is_some_and(agrees)
    });
    let followers = followers.map(|(member, contact)| ReadReplica { node: member.node, rack: contact.rack.as_deref() });
    candidates(&std::iter::once(own).chain(followers).collect::<Vec<_>>(), rack, spreads)
}

/// Returns the follower on which the consumer should read this partition, if there is one.
pub(super) fn other_node(ctx: &FetchCtx<'_>, nodes: &[i32], part: PartitionId) -> Option<i32> {
    chosen(nodes, part).filter(|node| *node != ctx.reader.node_id())
}

/// Sends the consumer away for the partitions that belong on followers. Only a valid position is sent, because the verdict
/// on any other is the leader's.
pub(super) fn redirect(
    ctx: &FetchCtx<'_>,
    call: &Call,
    nodes: &[i32],
    targets: &[FetchTarget],
    states: &mut [TargetState],
) {
    let elsewhere = |target: &FetchTarget, state: &TargetState| {
        let (part, TargetState::Valid { bounds, from, isolation }) = (target.part()?, *state) else { return None };
        let node = other_node(ctx, nodes, part)?;
        Some((
            RedirectedFetch { part, offset: from, has_records: state.has_records() },
            TargetState::Elsewhere { bounds, node, isolation },
        ))
    };
    let moves: Vec<_> = targets.iter().zip(&*states).map(|(target, state)| elsewhere(target, state)).collect();
    let parts: Vec<_> = moves.iter().flatten().map(|(part, _)| *part).collect();
    if call.peer.state.sent_away.lock().redirects(&parts, ctx.reader.clock().mono_ms()) {
        ctx.reader.metrics().reads_redirected(parts.len());
        states.iter_mut().zip(&moves).for_each(|(state, moved)| *state = moved.map_or(*state, |(_, moved)| moved));
    }
}

/// Waits until a follower has reached the consumer's positions, or for a moment.
pub(super) async fn catch_up(targets: &mut [FetchTarget]) {
    let deadline = Instant::now() + CATCH_UP;
    for target in targets {
        let FetchTarget::Open(open) = target else { continue };
        let offset = open.readable.needed_end(open.position.offset);
        let mut watch = open.readable.watch();
        let has_reached =
            |view: &PartitionView| view.high_watermark >= offset || view.availability != Availability::Open;
        drop(timeout_at(deadline, watch.wait_for(|view| has_reached(view) || open.readable.is_retired())).await);
    }
}

pub(super) fn on_follower(data: FetchData) -> FetchData {
    match data {
        FetchData::Refused(refusal) => FetchData::Refused(refusal_on_follower(refusal)),
        FetchData::Diverged { .. } | FetchData::Elsewhere { .. } => FetchData::Refused(Refusal::NotLeaderOrFollower),
        FetchData::Records { .. } => data,
    }
}
