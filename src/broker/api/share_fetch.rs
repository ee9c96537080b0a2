//! ShareFetch (78) and ShareAcknowledge (79), which is a ShareFetch that only acknowledges (G-703 to G-707).
//!
//! The coordinator knows which records are in flight, but reads no log, so the request goes back and forth:
//!
//! 1. The coordinator checks the session, stores the acknowledgments, and returns the first available offset of each
//!    partition.
//! 2. `take` reads there, and works out which offsets are markers, aborted or missing.
//! 3. The coordinator locks the records that are still available. Only their batches are sent. Locks are not stored.
//! 4. If there are none, the request waits until a log grows or the coordinator wakes it
//!    (`engine/coordinator/share_wakeups.rs`), and then goes on at step 2.

mod take;

use kafka_protocol::messages::{ShareAcknowledgeRequest, ShareFetchRequest};

use oncelog_engine::access::Operation;
use oncelog_engine::activity::ClientActivity;
use oncelog_engine::coordinator::share_fetches::{BegunShareFetch, SessionRequest};
use oncelog_engine::group::share::ShareSessionKey;
use oncelog_engine::group::share::{AckBatch, ShareSessionEpoch, is_valid_id};
use oncelog_engine::{PartitionId, Refusal, SortedMap, TopicId};
use oncelog_wire::Api;
use oncelog_wire::share::{ShareFetchRecords, ShareLimits, ShareRequest, ShareResponse};

use super::ctx::{Call, CloseConnection, Codes, Ctx, HandlerResult};
use super::service::HandledRequest;
use super::throttle::FetchQuota;
use super::topic_keys::Named;
use take::{Taken, Taker};

/// What the response says about each partition, by topic id and index.
type Results = SortedMap<(TopicId, i32), PartitionResult>;

#[derive(Default)]
struct PartitionResult {
    fetch_refusal: Option<Refusal>,
    ack_refusal: Option<Refusal>,
    taken: Taken,
}

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request = decode(call)?;
    let response = serve(ctx, call, request).await.unwrap_or_else(|refusal| {
        // These requests go to the partition's leader, so clients expect no error of a coordinator.
        let refusal = if refusal == Refusal::NotCoordinator { Refusal::ShareSessionNotFound } else { refusal };
        ShareResponse { error_code: Codes::new(ctx, call).of(Some(refusal)), ..ShareResponse::default() }
    });
    Ok(HandledRequest::Response(response.write(call.api, call.version)))
}

pub(super) fn decode(call: &Call) -> Result<ShareRequest, CloseConnection> {
    if call.api == Api::ShareFetch {
        call.decode::<ShareFetchRequest>().map(Into::into)
    } else {
        call.decode::<ShareAcknowledgeRequest>().map(Into::into)
    }
}

async fn serve(ctx: &Ctx, call: &Call, request: ShareRequest) -> Result<ShareResponse, Refusal> {
    let epoch = check(call, &request)?;
    let limits = request.limits;
    if epoch == ShareSessionEpoch::Open {
        call.peer.state.share_sessions.get_or_init(|| ctx.broker.guard_share_sessions(call.peer.connection));
    }
    let mut results = Results::new();
    let (session, acked) = session_request(ctx, call, request, &mut results);
    let BegunShareFetch { acks, ticket, view } = ctx.broker.begin_share_request(session).await?;
    for (name, result) in acked.into_iter().zip(acks) {
        results.entry(name).or_default().ack_refusal = result.err();
    }
    let lock_duration_ms = view.settings.lock_duration_ms;
    let mut throttle_ms = 0;
    if epoch != ShareSessionEpoch::Close && limits.max_records > 0 && limits.max_bytes > 0 {
        let parts = view.positions.iter().map(|(part, _)| *part);
        call.note_polled(ctx.broker.reader(), |catalog| parts.filter_map(|part| Some(catalog.part(part)?.0)).collect());
        let quota = FetchQuota::of(ctx.broker.reader(), call);
        throttle_ms = quota.held_back().unwrap_or(0);
        if throttle_ms == 0 {
            // A client must hear of a failed partition without delay.
            let may_wait = results.values().all(|result| result.fetch_refusal.is_none());
            let taker = Taker::new(ctx, call, ticket, limits, quota.max_bytes());
            let taken = taker.take(view, turn_of(epoch), may_wait).await;
            throttle_ms = quota.served(|| taken.iter().flat_map(|(_, one)| one).map(|one| one.records.len()).sum());
            add_taken(ctx, call, taken, &mut results);
        }
    }
    Ok(ShareResponse { throttle_ms, error_code: 0, lock_duration_ms, topics: topics(ctx, call, results) })
}

/// Checks what needs no session (G-703).
fn check(call: &Call, request: &ShareRequest) -> Result<ShareSessionEpoch, Refusal> {
    let epoch = ShareSessionEpoch::of(request.epoch);
    let has_acks = request.topics.iter().flat_map(|(_, partitions)| partitions).any(|one| !one.acks.is_empty());
    let fetches = ShareLimits { is_strict: false, ..request.limits } != ShareLimits::default();
    if !is_valid_id(&request.group) || !is_valid_id(&request.member) || (request.is_renewal && fetches) {
        return Err(Refusal::InvalidRequest);
    }
    match epoch {
        ShareSessionEpoch::Open if call.api == Api::ShareAcknowledge => Err(Refusal::InvalidShareSessionEpoch),
        ShareSessionEpoch::Open if has_acks => Err(Refusal::InvalidRequest),
        ShareSessionEpoch::Open | ShareSessionEpoch::Continue(_) | ShareSessionEpoch::Close => Ok(epoch),
    }
}

/// Returns a number that changes with each request of a session.
fn turn_of(epoch: ShareSessionEpoch) -> usize {
    match epoch {
        ShareSessionEpoch::Continue(epoch) => usize::try_from(epoch).unwrap_or(0),
        ShareSessionEpoch::Open | ShareSessionEpoch::Close => 0,
    }
}

/// Resolves the partitions, and enters each in `results`. Also returns the names of those whose acknowledgments go to the
/// coordinator.
fn session_request(
    ctx: &Ctx,
    call: &Call,
    request: ShareRequest,
    results: &mut Results,
) -> (SessionRequest, Vec<(TopicId, i32)>) {
    let catalog = ctx.broker.catalog();
    let is_fetch = call.api == Api::ShareFetch;
    let part_of = |id: TopicId, index: i32| catalog.topic_by_id(id)?.part(index);
    let forgotten = request.forgotten.iter().flat_map(|(id, indexes)| indexes.iter().map(move |index| (*id, *index)));
    let mut session = SessionRequest {
        key: ShareSessionKey { group: request.group.into(), member: request.member.into() },
        epoch: ShareSessionEpoch::of(request.epoch),
        connection: call.peer.connection,
        added: Vec::new(),
        forgotten: forgotten.filter_map(|(id, index)| part_of(id, index)).collect(),
        acks: Vec::new(),
    };
    // The entries of one partition are joined, because the coordinator goes through its window for each.
    let mut listed: SortedMap<(TopicId, i32), Vec<AckBatch>> = SortedMap::new();
    for (id, partitions) in request.topics {
        for one in partitions {
            listed.entry((id, one.index)).or_default().extend(one.acks);
        }
    }
    let mut acked = Vec::new();
    for ((id, index), acks) in listed {
        // A denied partition joins the session too, because the client will not name it again once it is allowed.
        session.added.extend(part_of(id, index).filter(|_| is_fetch));
        let topic = Named::ById(id).find(&catalog, call.rights(ctx), Operation::Read);
        let part = topic.and_then(|topic| topic.part(index).ok_or(Refusal::UnknownTopicOrPartition));
        let result = results.entry((id, index)).or_default();
        result.fetch_refusal = part.err().filter(|_| is_fetch);
        match part.and_then(|part| AckBatch::check(&acks, request.is_renewal).map(|()| part)) {
            Ok(_) if acks.is_empty() => {}
            Err(_) if acks.is_empty() && is_fetch => {}
            Ok(part) => {
                session.acks.push((part, acks));
                acked.push((id, index));
            }
            Err(refusal) => result.ack_refusal = Some(refusal),
        }
    }
    (session, acked)
}

fn add_taken(ctx: &Ctx, call: &Call, taken: Vec<(PartitionId, Result<Taken, Refusal>)>, results: &mut Results) {
    let catalog = ctx.broker.catalog();
    for (part, taken) in taken {
        let Some((topic, index)) = catalog.part(part) else { continue };
        let result = results.entry((topic.id, index)).or_default();
        match taken {
            Ok(taken) => {
                ctx.broker.metrics().topic(&topic.name).fetched(u64::try_from(taken.records.len()).unwrap_or(0));
                if !taken.records.is_empty() {
                    call.note_topic(ctx.broker.reader(), topic, ClientActivity::read);
                }
                result.taken = taken;
            }
            Err(refusal) => result.fetch_refusal = Some(refusal),
        }
    }
}

fn topics(ctx: &Ctx, call: &Call, results: Results) -> Vec<(TopicId, Vec<ShareFetchRecords>)> {
    let mut codes = Codes::new(ctx, call);
    let mut topics = Vec::<(TopicId, Vec<ShareFetchRecords>)>::new();
    for ((id, index), PartitionResult { fetch_refusal, ack_refusal, taken }) in results {
        let [error_code, ack_code] = [fetch_refusal, ack_refusal].map(|refusal| {
            let Some(refusal) = refusal else { return codes.of(None) };
            let name = ctx.broker.catalog().topic_by_id(id).map(|topic| topic.name.to_string());
            codes.at(&name.unwrap_or_default(), Some(index), refusal, None)
        });
        let partition =
            ShareFetchRecords { index, error_code, ack_code, records: taken.records, acquired: taken.acquired };
        match topics.last_mut().filter(|(last, _)| *last == id) {
            Some((_, partitions)) => partitions.push(partition),
            None => topics.push((id, vec![partition])),
        }
    }
    topics
}
