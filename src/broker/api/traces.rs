//! The interface through which handlers report to request tracing.

use std::sync::Arc;

use oncelog_engine::batch::BatchHeader;
use oncelog_engine::{Producer, Refusal};

use super::service::{ClientPeer, HandledRequest, HandlerFuture, IncomingRequest};

pub trait RequestTracer: Send + Sync + 'static {
    /// Begins a trace, or returns `None` if this request is not traced.
    fn request(&self, peer: &ClientPeer, request: &IncomingRequest) -> Option<Arc<dyn RequestTrace>>;
}

/// The trace of one request. It ends on drop, without a response if the client has disconnected.
pub trait RequestTrace: Send + Sync {
    /// Wraps the handler's future so that its log lines belong to the trace.
    fn follow(&self, work: HandlerFuture) -> HandlerFuture;
    /// Records a fact about the request. This must not block.
    fn record(&self, fact: TraceFact<'_>);
    fn responded(&self, handled: &HandledRequest);
}

/// A fact that a handler has learned about its request.
#[derive(Debug, Clone, Copy)]
pub enum TraceFact<'a> {
    /// The request's transactional id.
    Transaction(&'a str),
    Producer(Producer),
    /// The consumer group that the request is about.
    Group(&'a str),
    /// A partition that the request lists.
    Partition {
        topic: &'a str,
        index: i32,
    },
    /// A batch that passed validation. `bytes` is the whole batch, including its header.
    Batch {
        header: &'a BatchHeader,
        bytes: &'a [u8],
    },
    /// The request, or a part of it, was refused.
    Refused(Refusal),
}
