//! Records metrics for the network layer's connection and request events.

use std::sync::Arc;
use std::time::Duration;

use super::wrong_listener::WrongListener;
use crate::api::service::Peer;
use crate::metrics::{AuthenticationResult, Credential};
use crate::net::{CloseReason, Observer};
use crate::runtime::broker::Broker;
use crate::wire::Api;

pub(super) struct ConnectionObserver {
    broker: Arc<Broker>,
    wrong_listener: WrongListener,
}

impl ConnectionObserver {
    pub(super) fn new(broker: Arc<Broker>, wrong_listener: WrongListener) -> Self {
        Self { broker, wrong_listener }
    }
}

impl Observer for ConnectionObserver {
    fn opened(&self, peer: &Peer) {
        let metrics = self.broker.metrics();
        metrics.connection_opened(&peer.listener);
        self.broker.connected().opened(peer.address);
        self.wrong_listener.check(&peer.listener, peer.address.ip(), metrics);
    }

    fn closed(&self, peer: &Peer, end: &CloseReason) {
        if let CloseReason::Denied(denial) = end {
            self.broker.metrics().connection_refused(denial.labels().1);
        }
        self.broker.metrics().connection_closed(&peer.listener);
        self.broker.connected().closed(peer.address);
    }

    fn authenticated(&self, credential: Credential, result: AuthenticationResult) {
        self.broker.metrics().authenticated(credential, result);
    }

    fn queued(&self, waited: Duration) {
        self.broker.metrics().request_queued(waited);
    }

    fn responded(&self, api: Api, elapsed: Duration, _bytes: usize) {
        self.broker.metrics().request_answered(api.key(), elapsed);
    }
}
