//! Counts what happens at the edge.

use std::sync::Arc;
use std::time::Duration;

use crate::api::service::Peer;
use crate::metrics::{AuthenticationResult, Credential};
use crate::net::{End, Observer};
use crate::runtime::broker::Broker;
use crate::server::wrong_door::WrongDoor;
use crate::wire::Api;

/// Told by the edge.
pub(in crate::server) struct Watcher {
    broker: Arc<Broker>,
    wrong_door: WrongDoor,
}

impl Watcher {
    pub(in crate::server) fn new(broker: Arc<Broker>, wrong_door: WrongDoor) -> Self {
        Self { broker, wrong_door }
    }
}

impl Observer for Watcher {
    fn opened(&self, peer: &Peer) {
        let metrics = self.broker.metrics();
        metrics.connection_opened(&peer.listener);
        self.broker.connected().opened(peer.address);
        self.wrong_door.judge(&peer.listener, peer.address.ip(), metrics);
    }

    fn closed(&self, peer: &Peer, end: &End) {
        if let End::Denied(denial) = end {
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

    fn answered(&self, api: Api, elapsed: Duration, _bytes: usize) {
        self.broker.metrics().request_answered(api.key(), elapsed);
    }
}
