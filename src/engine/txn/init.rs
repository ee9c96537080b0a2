//! InitProducerId: assigns a producer id and epoch to a transactional id and fences the previous producer (T-101 to
//! T-149).

use super::{LAST_EPOCH, TxnMetadata, TxnState};
use crate::{Now, Producer, Refusal};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InitRequest {
    /// The transaction timeout.
    pub timeout_ms: i32,
    /// The client's current producer id and epoch, if it is recovering from an error (KIP-360).
    pub expected: Option<Producer>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InitProducerStep {
    /// The client owns the id once `next` is stored. `used_fresh` is set if it took the `fresh` producer id.
    Owned { next: TxnMetadata, used_fresh: bool },
    /// The previous producer's open transaction must first be aborted with a bumped epoch. The client gets
    /// CONCURRENT_TRANSACTIONS at once and retries (T-140, T-147).
    AbortFirst,
}

/// Validates a request's producer id and epoch (T-104). Unlike Kafka, it refuses every negative pair but -1/-1.
pub fn expected_producer(id: i64, epoch: i16) -> Result<Option<Producer>, Refusal> {
    match (id, epoch) {
        (-1, -1) => Ok(None),
        (0.., 0..) => Ok(Some(Producer { id, epoch })),
        (..=-1, _) | (_, ..=-1) => Err(Refusal::InvalidRequest),
    }
}

/// Validates a transaction timeout (T-109).
pub fn check_timeout(timeout_ms: i32, max_ms: i32) -> Result<(), Refusal> {
    if timeout_ms <= 0 || timeout_ms > max_ms { Err(Refusal::InvalidTransactionTimeout) } else { Ok(()) }
}

/// Computes the id's next producer. `fresh` is an unused producer id, which is taken if the transactional id is new or
/// its epochs are exhausted. The caller has validated the timeout.
///
/// # Errors
/// `ProducerFenced` if `expected` is not the current producer. An open transaction is not aborted then (T-113, T-145
/// R).
pub fn init(
    txn: Option<&TxnMetadata>,
    request: InitRequest,
    fresh: i64,
    now: Now,
) -> Result<InitProducerStep, Refusal> {
    let Some(txn) = txn else {
        return Ok(owned(Producer { id: fresh, epoch: 0 }, -1, -1, request, now));
    };
    let epoch = txn.producer.epoch;
    let rotated = request.expected.is_some_and(|pair| {
        pair.id == txn.previous_producer_id && pair.id != txn.producer.id && pair.epoch >= LAST_EPOCH
    });
    if let Some(pair) = request.expected
        && (!(pair.id == txn.producer.id || rotated) || (pair.epoch != epoch && pair.epoch != txn.last_epoch))
    {
        return Err(Refusal::ProducerFenced);
    }
    if txn.ongoing().is_some() {
        return Ok(InitProducerStep::AbortFirst);
    }
    let repeated = request.expected.is_some_and(|pair| pair.epoch != epoch || rotated);
    if repeated {
        let next = TxnMetadata {
            timeout_ms: request.timeout_ms,
            state: TxnState::Empty,
            updated_wall_ms: now.wall_ms,
            ..txn.clone()
        };
        return Ok(InitProducerStep::Owned { next, used_fresh: false });
    }
    let last_epoch = if request.expected.is_some() { epoch } else { -1 };
    if epoch >= LAST_EPOCH {
        return Ok(owned(Producer { id: fresh, epoch: 0 }, last_epoch, txn.producer.id, request, now));
    }
    let producer = Producer { id: txn.producer.id, epoch: epoch.saturating_add(1) };
    match owned(producer, last_epoch, txn.producer.id, request, now) {
        InitProducerStep::Owned { next, .. } => Ok(InitProducerStep::Owned { next, used_fresh: false }),
        InitProducerStep::AbortFirst => Ok(InitProducerStep::AbortFirst),
    }
}

fn owned(producer: Producer, last_epoch: i16, previous: i64, request: InitRequest, now: Now) -> InitProducerStep {
    let next = TxnMetadata {
        producer,
        last_epoch,
        previous_producer_id: previous,
        timeout_ms: request.timeout_ms,
        state: TxnState::Empty,
        updated_wall_ms: now.wall_ms,
    };
    InitProducerStep::Owned { next, used_fresh: true }
}
