//! The network events that are reported to metrics.

use oncelog_metrics::{AuthenticationResult, CredentialKind};
use oncelog_wire::Api;

use super::close::CloseReason;
use crate::api::service::ClientPeer;
use std::time::Duration;

/// Receives network events. The methods run on the connections' tasks, so they must not block.
pub trait NetworkObserver: Send + Sync + 'static {
    fn opened(&self, _peer: &ClientPeer) {}
    fn closed(&self, _peer: &ClientPeer, _end: &CloseReason) {}
    /// A client's credential was checked.
    fn authenticated(&self, _credential: CredentialKind, _result: AuthenticationResult) {}
    fn accept_failed(&self, _listener: &str) {}
    /// A frame waited this long for the memory budget.
    fn queued(&self, _waited: Duration) {}
    /// A request of this many bytes has started.
    fn started(&self, _api: Api, _bytes: usize) {}
    /// A response of this many bytes is ready, `elapsed` after its request started. The size is 0 with acks=0.
    fn responded(&self, _api: Api, _elapsed: Duration, _bytes: usize) {}
}

#[derive(Debug, Clone, Copy, Default)]
pub struct NoopObserver;

impl NetworkObserver for NoopObserver {}
