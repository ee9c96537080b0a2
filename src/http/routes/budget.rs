//! The memory of the answers of both ports.
//!
//! The size of an answer is known only when it is built, and building takes several times that size. So the answers that
//! grow with the broker's state are built in turns, and an answer keeps its turn until its bytes are counted.

use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use oncelog_runtime::reading::log_reads::ReadLimits;

use crate::ApiError;

/// How long a request waits for its turn, and an answer for memory.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);
/// So much of `memory.answer_bytes` allows one turn. A broker with less has one too.
const TURN_BYTES: usize = 64 << 20;
/// Smaller answers are not counted, so that slow readers cannot block them. The limits on connections bound them.
const COUNTED_FROM_BYTES: usize = 4_096;

/// Consumers have a budget of their own, and never wait for this one.
pub(crate) struct Budget {
    turns: Semaphore,
    unsent: ReadLimits,
}

impl Budget {
    pub(crate) fn of(answer_bytes: usize) -> Self {
        Self { turns: Semaphore::new((answer_bytes / TURN_BYTES).max(1)), unsent: ReadLimits::of(answer_bytes / 2) }
    }

    /// Waits until an answer that grows with the state may be built.
    pub(crate) async fn turn(&self) -> Result<SemaphorePermit<'_>, ApiError> {
        acquire(&self.turns).await
    }

    /// Counts an answer until it is sent.
    pub(crate) async fn count(&self, mut answer: Vec<u8>) -> Result<Bytes, ApiError> {
        if answer.len() < COUNTED_FROM_BYTES {
            return Ok(answer.into());
        }
        answer.shrink_to_fit();
        let reserved = timeout(QUEUE_TIMEOUT, self.unsent.reserve_exact(answer.len())).await;
        Ok(reserved.map_err(|_| busy())?.bind(answer.into()))
    }
}

pub(crate) async fn acquire(permits: &Semaphore) -> Result<SemaphorePermit<'_>, ApiError> {
    timeout(QUEUE_TIMEOUT, permits.acquire()).await.map_err(|_| busy())?.map_err(ApiError::internal)
}

fn busy() -> ApiError {
    ApiError::unavailable("The broker has too many requests at once; try again.")
}
