//! The writing half: requests to answers, in the order of the requests.

use super::budget::BudgetPermit;
use super::connection::Activity;
use super::end::CloseReason;
use super::frames::{FrameAction, ReadyRequest};
use super::listener::Network;
use super::outlet::ResponseWriter;
use crate::api::service::{Peer, Piece, Reply, ReplyFuture};
use crate::wire::fetch_response::Payload;
use crate::wire::{Api, header};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::io::AsyncWrite;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::Instant;

/// Starts requests as they come and writes their answers until there are no more of either.
pub(super) async fn write<W: AsyncWrite + Unpin>(
    mut outlet: ResponseWriter<W>,
    mut requests: mpsc::Receiver<ReadyRequest>,
    peer: &Arc<Peer>,
    edge: &Network,
    activity: &Activity,
) -> CloseReason {
    let mut started = InFlightRequests::default();
    let mut more = true;
    while more || !started.0.is_empty() {
        tokio::select! {
            biased;
            done = started.next_completed(), if !started.0.is_empty() => {
                if let Err(end) = send(&mut outlet, done, edge, activity).await {
                    return end;
                }
                activity.touch();
            }
            ready = requests.recv(), if more => match ready {
                Some(ready) => started.0.push_back(start(ready, peer, edge)),
                None => more = false,
            },
        }
    }
    CloseReason::ClientClosed
}

fn start(ready: ReadyRequest, peer: &Arc<Peer>, edge: &Network) -> (RequestSlot, RequestState) {
    let (api, version, correlation_id, state, decoded) = match ready.work {
        FrameAction::Dispatch { request, decoded, is_long } => {
            let (api, version, correlation_id) = (request.api, request.version, request.correlation_id);
            let reply = if is_long {
                edge.complaints.long_request(peer, ready.frame_bytes, edge.limits.frame.max_bytes);
                edge.service.refuse_long(peer, request)
            } else {
                edge.service.call(peer, request)
            };
            (api, version, correlation_id, RequestState::Running(reply), Some(decoded))
        }
        FrameAction::Respond { api, version, correlation_id, body } => {
            (api, version, correlation_id, RequestState::Done(Reply::Response(vec![body])), None)
        }
    };
    edge.observer.started(api, ready.frame_bytes);
    let since = Instant::now();
    (RequestSlot { api, version, correlation_id, since, decoded, _turn: ready.turn }, state)
}

/// A request's place in the order of answers. Its turn goes back when its answer is written.
struct RequestSlot {
    api: Api,
    version: i16,
    correlation_id: i32,
    since: Instant,
    /// Goes back when the answer is made: a client that does not read it holds nobody up with it.
    decoded: Option<BudgetPermit>,
    _turn: OwnedSemaphorePermit,
}

enum RequestState {
    Running(ReplyFuture),
    Done(Reply),
}

/// Requests that are started and not answered, the oldest first.
#[derive(Default)]
struct InFlightRequests(VecDeque<(RequestSlot, RequestState)>);

impl InFlightRequests {
    /// Drives every request and comes with the oldest ones that are done, as soon as the very oldest is. A request
    /// is polled for the first time here, and so in its order.
    async fn next_completed(&mut self) -> Vec<(RequestSlot, Reply)> {
        poll_fn(|context| {
            for (place, state) in &mut self.0 {
                state.poll(context);
                if matches!(state, RequestState::Done(_)) {
                    place.decoded = None;
                }
            }
            let done = self.take_done();
            if done.is_empty() { Poll::Pending } else { Poll::Ready(done) }
        })
        .await
    }

    fn take_done(&mut self) -> Vec<(RequestSlot, Reply)> {
        let mut done = Vec::new();
        while let Some((_, RequestState::Done(_))) = self.0.front()
            && let Some((place, RequestState::Done(reply))) = self.0.pop_front()
        {
            done.push((place, reply));
        }
        done
    }
}

impl RequestState {
    fn poll(&mut self, context: &mut Context<'_>) {
        if let Self::Running(reply) = self
            && let Poll::Ready(reply) = reply.as_mut().poll(context)
        {
            *self = Self::Done(reply);
        }
    }
}

/// Writes answers with as few calls as it takes, up to the first reply that closes the connection.
async fn send<W: AsyncWrite + Unpin>(
    outlet: &mut ResponseWriter<W>,
    done: Vec<(RequestSlot, Reply)>,
    edge: &Network,
    activity: &Activity,
) -> Result<(), CloseReason> {
    let mut pieces = VecDeque::new();
    let mut end = None;
    let mut places = Vec::with_capacity(done.len());
    for (place, reply) in done {
        let bytes = match reply {
            Reply::Response(body) => push_response(&mut pieces, &place, body),
            Reply::WithFiles(body) => push_response(&mut pieces, &place, body),
            Reply::Nothing => Ok(0),
            Reply::Close(reason) => Err(CloseReason::Refused(reason)),
        };
        match bytes {
            Ok(bytes) => edge.observer.responded(place.api, place.since.elapsed(), bytes),
            Err(reason) => {
                end = Some(reason);
                break;
            }
        }
        places.push(place);
    }
    outlet.write(pieces, edge, activity).await?;
    end.map_or(Ok(()), Err)
}

/// Takes over an answer's pieces behind its length and header, and says how many bytes that is.
fn push_response<P: Payload + Into<Piece>>(
    pieces: &mut VecDeque<Piece>,
    place: &RequestSlot,
    body: Vec<P>,
) -> Result<usize, CloseReason> {
    let body_bytes = body.iter().fold(0_usize, |sum, piece| sum.saturating_add(piece.size()));
    let head = header::response(place.api, place.version, place.correlation_id, body_bytes)
        .ok_or(CloseReason::ResponseTooLong(place.api))?;
    let bytes = head.len().saturating_add(body_bytes);
    pieces.push_back(head.into());
    pieces.extend(body.into_iter().filter(|piece| piece.size() > 0).map(Into::into));
    Ok(bytes)
}
