//! Error handling for transactional calls. The client classifies each error as retriable, abortable or fatal.

use std::thread::sleep;
use std::time::Duration;

use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::types::RDKafkaErrorCode;

/// The timeout of one attempt.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);
/// The number of attempts before the session starts over. They last minutes if the broker is down.
const ATTEMPTS: u32 = 60;
const PAUSE: Duration = Duration::from_millis(200);

/// The reason why a transaction cannot continue.
#[derive(Debug)]
pub(crate) enum Stop {
    /// The transaction must be aborted. The producer remains usable.
    Abort(KafkaError),
    /// The producer is unusable, or the outcome is unknown. A new producer with the same id ends any open transaction,
    /// and the committed offsets then show what was processed.
    StartOver(KafkaError),
}

impl Stop {
    /// Returns whether another producer took the transactional id or the transaction timed out. The classic protocol
    /// reports both with the same error.
    pub(crate) fn is_fenced(&self) -> bool {
        let Self::StartOver(KafkaError::Transaction(error)) = self else { return false };
        matches!(error.code(), RDKafkaErrorCode::Fenced | RDKafkaErrorCode::ProducerFenced)
    }

    pub(crate) fn error(&self) -> &KafkaError {
        match self {
            Self::Abort(error) | Self::StartOver(error) => error,
        }
    }
}

/// Retries a transactional call while its error is retriable, up to [`ATTEMPTS`] times.
pub(crate) fn retry_txn(call: impl Fn() -> KafkaResult<()>) -> Result<(), Stop> {
    let mut last = KafkaError::Canceled;
    for _ in 0..ATTEMPTS {
        let Err(error) = call() else { return Ok(()) };
        let KafkaError::Transaction(inner) = &error else { return Err(Stop::StartOver(error)) };
        if inner.is_fatal() {
            return Err(Stop::StartOver(error));
        }
        if inner.txn_requires_abort() {
            return Err(Stop::Abort(error));
        }
        if !inner.is_retriable() {
            return Err(Stop::StartOver(error));
        }
        last = error;
        sleep(PAUSE);
    }
    Err(Stop::StartOver(last))
}
