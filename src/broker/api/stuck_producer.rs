//! Frees a librdkafka producer that hangs between AddOffsetsToTxn and TxnOffsetCommit.
//!
//! librdkafka drops its brokers when all of them were down, or when one has left the cluster, but keeps the dropped one as
//! the coordinator of a group. It then waits for that broker without a timeout. It looks the coordinator up again only if
//! another connection changes its state at least a second later, so the broker closes one. No response can have that effect.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout};

use oncelog_engine::fetch::replicas::is_librdkafka;
use oncelog_runtime::broker::Broker;

use super::service::ConnectionState;

/// A producer that does not hang sends its offsets at once.
const PATIENCE: Duration = Duration::from_millis(1_500);

/// The last AddOffsetsToTxn of a connection, until it is known whether the offsets have followed.
#[derive(Debug, Default)]
pub struct AwaitedOffsets {
    since: Mutex<Option<Instant>>,
    added: Notify,
}

/// Call this when an AddOffsetsToTxn has succeeded.
pub(super) fn await_offsets(state: &ConnectionState) {
    if state.software.get().is_some_and(|(name, version)| is_librdkafka(name, version)) {
        state.awaited_offsets.restart();
    }
}

impl AwaitedOffsets {
    fn restart(&self) {
        if self.since.lock().replace(Instant::now()).is_none() {
            self.added.notify_one();
        }
    }

    async fn overdue(&self) {
        while self.since.lock().take_if(|since| since.elapsed() >= PATIENCE).is_none() {
            let since = *self.since.lock();
            match since {
                Some(since) => sleep_until(since + PATIENCE).await,
                None => self.added.notified().await,
            }
        }
    }
}

/// Resolves with the reason when the connection must close.
pub(super) async fn found(broker: &Broker, state: &ConnectionState) -> String {
    loop {
        state.awaited_offsets.overdue().await;
        let Some(id) = state.transactional_id.get() else { continue };
        match timeout(PATIENCE, Box::pin(broker.groups_without_offsets(id.clone()))).await {
            Ok(Ok(groups)) if !groups.is_empty() && state.awaited_offsets.since.lock().is_none() => {
                let id = id.as_str();
                return format!(
                    "librdkafka has not sent the offsets of {id:?}, and finds their coordinator only after a reconnect"
                );
            }
            // A refusal means that the broker is stopping, which closes the connection anyway.
            Ok(Ok(_) | Err(_)) => {}
            // The broker itself is slow, and may hold the offsets back.
            Err(_) => state.awaited_offsets.restart(),
        }
    }
}
