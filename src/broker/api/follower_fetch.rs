//! Serves Fetch on a follower, with the leader's handler and a reader of the followed logs.

use std::sync::Arc;

use oncelog_config::Config;
use oncelog_runtime::reading::FetchReader;

use super::ctx::{Call, FetchCtx};
use super::fetch;
use super::service::{ClientPeer, HandledRequest, HandlerFuture, IncomingRequest};

pub struct FollowerFetch {
    pub reader: FetchReader,
    pub config: Arc<Config>,
}

impl FollowerFetch {
    /// The request must be a Fetch, whose handler checks all the rights and reserves all the memory that it needs.
    pub(crate) fn call(self: Arc<Self>, peer: &Arc<ClientPeer>, request: IncomingRequest) -> HandlerFuture {
        let call = Call::new(peer, request);
        Box::pin(async move {
            let ctx = FetchCtx { reader: &self.reader, config: &self.config };
            fetch::handle(&ctx, &call).await.unwrap_or_else(HandledRequest::from)
        })
    }
}
