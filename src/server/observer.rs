//! Records metrics for the network layer's connection and request events.

use std::sync::Arc;
use std::time::Duration;

use oncelog_broker::api::service::ClientPeer;
use oncelog_broker::net::{CloseReason, NetworkObserver};
use oncelog_metrics::{AuthenticationResult, CredentialKind, Metrics};
use oncelog_runtime::cluster::{ClusterMembership, CurrentLeader};
use oncelog_runtime::events::fencing::ConnectedClients;
use oncelog_wire::Api;

use super::wrong_listener::WrongListener;

pub(super) struct ConnectionObserver {
    pub(super) metrics: Arc<Metrics>,
    pub(super) connected: Arc<ConnectedClients>,
    pub(super) wrong_listener: WrongListener,
    /// A follower has a counter of its own, or a forwarded request would be counted on two brokers.
    pub(super) membership: Option<Arc<ClusterMembership>>,
}

impl NetworkObserver for ConnectionObserver {
    fn opened(&self, peer: &ClientPeer) {
        let metrics = &self.metrics;
        metrics.connection_opened(&peer.listener);
        self.connected.opened(peer.address);
        peer.state.listed.get_or_init(|| self.connected.clients.opened(peer.connection, peer.address.ip()));
        self.wrong_listener.check(&peer.listener, peer.address.ip(), metrics);
    }

    fn closed(&self, peer: &ClientPeer, end: &CloseReason) {
        if let CloseReason::Denied(denial) = end {
            let (_, reason) = denial.labels();
            self.metrics.connection_refused(reason);
        }
        self.metrics.connection_closed(&peer.listener);
        self.connected.closed(peer.address);
        self.connected.clients.closed(peer.connection);
    }

    fn authenticated(&self, credential: CredentialKind, result: AuthenticationResult) {
        self.metrics.authenticated(credential, result);
    }

    fn queued(&self, waited: Duration) {
        self.metrics.request_queued(waited);
    }

    fn responded(&self, api: Api, elapsed: Duration, _bytes: usize) {
        if self.membership.as_ref().is_none_or(|membership| membership.lead() == CurrentLeader::Own) {
            self.metrics.request_answered(api.key(), elapsed);
        }
    }
}
