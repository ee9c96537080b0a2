//! Frees a librdkafka producer that hangs between AddOffsetsToTxn and TxnOffsetCommit.
//!
//! librdkafka drops its brokers when all of them were down, or when one has left the cluster, but keeps the dropped one as
//! the coordinator of a group. It then waits for that broker without a timeout. It looks the coordinator up again only if
//! another connection changes its state at least a second later, so the broker closes one. No response can have that effect.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout};

use oncelog_engine::TransactionalId;
use oncelog_engine::quirks::is_librdkafka;
use oncelog_runtime::broker::Broker;

use super::service::ConnectionState;

/// A producer that does not hang sends its offsets at once.
const PATIENCE: Duration = Duration::from_millis(1_500);

/// The last AddOffsetsToTxn of a connection, until it is known whether the offsets have followed.
#[derive(Debug, Default)]
pub struct AwaitedTxnOffsets {
    last: Mutex<Option<(Instant, TransactionalId)>>,
    added: Notify,
}

/// Call this when an AddOffsetsToTxn has succeeded.
pub(super) fn await_offsets(state: &ConnectionState, id: TransactionalId) {
    if state.software.get().is_some_and(|(name, version)| is_librdkafka(name, version)) {
        state.awaited_offsets.restart(id);
    }
}

impl AwaitedTxnOffsets {
    fn restart(&self, id: TransactionalId) {
        if self.last.lock().replace((Instant::now(), id)).is_none() {
            self.added.notify_one();
        }
    }

    async fn overdue(&self) -> TransactionalId {
        loop {
            if let Some((_, id)) = self.last.lock().take_if(|(since, _)| since.elapsed() >= PATIENCE) {
                return id;
            }
            let since = self.last.lock().as_ref().map(|(since, _)| *since);
            match since {
                Some(since) => sleep_until(since + PATIENCE).await,
                None => self.added.notified().await,
            }
        }
    }
}

/// Resolves with the reason when the connection must close. A producer whose offsets were refused, and that is slow to abort,
/// looks the same. It reconnects without an error.
pub(super) async fn found(broker: &Broker, state: &ConnectionState) -> String {
    loop {
        let id = state.awaited_offsets.overdue().await;
        match timeout(PATIENCE, Box::pin(broker.groups_without_offsets(id.clone()))).await {
            Ok(Ok(groups)) if !groups.is_empty() && state.awaited_offsets.last.lock().is_none() => {
                let id = id.as_str();
                return format!(
                    "the transaction of {id:?} still lacks its offsets, and librdkafka may need a reconnect to send them"
                );
            }
            // A refusal means that the broker is stopping, which closes the connection anyway.
            Ok(Ok(_) | Err(_)) => {}
            // The broker itself is slow, and may hold the offsets back.
            Err(_) => state.awaited_offsets.restart(id),
        }
    }
}
