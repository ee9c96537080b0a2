//! Writes transactions with one record in every partition, and records which commits were acknowledged.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use oncelog_client::{ClientError, KafkaProducer};

use super::checker::{PARTS, TxnTag};
use super::shared::SharedState;
use crate::workload::every;

/// The interval between two transactions.
const PERIOD: Duration = Duration::from_millis(50);
/// The transaction timeout, which is how long a dead writer blocks readers.
const TIMEOUT_MS: i32 = 30_000;
/// One in this many transactions is aborted first and then repeated.
const ABORT_EVERY: u64 = 8;
const RETRY_BACKOFF: Duration = Duration::from_millis(250);

/// Writes until shutdown, with a new producer after each failure.
pub(super) async fn write(shared: Arc<SharedState>, writer: usize) {
    while !shared.is_closing() {
        if let Err(failure) = produce(&shared, writer).await {
            shared.failed(&failure);
            sleep(RETRY_BACKOFF).await;
        }
    }
}

async fn produce(shared: &SharedState, writer: usize) -> Result<(), ClientError> {
    let id = shared.transactional_id(writer);
    let mut producer = KafkaProducer::transactional(shared.connect(&id).await?, &id, TIMEOUT_MS).await?;
    let series = shared.begin(writer);
    let mut before = [-1; PARTS];
    let mut ticks = every(PERIOD);
    for n in 1_u64.. {
        ticks.tick().await;
        if shared.is_closing() {
            break;
        }
        let mut tag = TxnTag { series: series.clone(), n, before: -1, aborted: true };
        if n.is_multiple_of(ABORT_EVERY) {
            write_records(&mut producer, &tag, before).await?;
            producer.end(false).await?;
        }
        tag.aborted = false;
        let at = write_records(&mut producer, &tag, before).await?;
        shared.before_commit(&series, writer);
        commit(&mut producer).await?;
        shared.record_ack(&series, at);
        before = at;
    }
    Ok(())
}

/// Writes the transaction's records and returns their offsets.
async fn write_records(
    producer: &mut KafkaProducer,
    tag: &TxnTag,
    before: [i64; PARTS],
) -> Result<[i64; PARTS], ClientError> {
    let mut at = [-1; PARTS];
    for ((part, before), at) in SharedState::parts().iter().zip(before).zip(&mut at) {
        let tag = TxnTag { before, ..tag.clone() };
        let text = serde_json::to_string(&tag)
            .map_err(|error| ClientError::Protocol { what: "Produce", why: error.to_string() })?;
        *at = producer.send(part, vec![text]).await?;
    }
    Ok(at)
}

/// Retries the commit until its outcome is known, however long the broker is down.
async fn commit(producer: &mut KafkaProducer) -> Result<(), ClientError> {
    loop {
        match producer.end(true).await {
            // The coordinator is down, is loading or has moved, or the commit is still in progress.
            Err(failure) if matches!(failure.code(), None | Some(14..=16 | 51)) => sleep(RETRY_BACKOFF).await,
            ended => return ended,
        }
    }
}
