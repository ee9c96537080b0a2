//! Writes transactions, each with one record in every partition, and notes which commits were answered.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::desk::Desk;
use super::judge::{Note, PARTS};
use crate::client::{ClientError, Producer};
use crate::demo::stage::every;

/// Between two transactions.
const PERIOD: Duration = Duration::from_millis(50);
/// A writer that is gone for good holds readers back for so long.
const TIMEOUT_MS: i32 = 30_000;
/// One transaction in so many is aborted first.
const ABORTED: u64 = 8;
/// Before something is tried again.
const PAUSE: Duration = Duration::from_millis(250);

/// Writes until the desk closes, with a new producer after each failure.
pub(super) async fn write(desk: Arc<Desk>, writer: usize) {
    while !desk.is_closing() {
        if let Err(failure) = produce(&desk, writer).await {
            desk.failed(&failure);
            sleep(PAUSE).await;
        }
    }
}

async fn produce(desk: &Desk, writer: usize) -> Result<(), ClientError> {
    let id = desk.transactional_id(writer);
    let mut producer = Producer::transactional(desk.connect(&id).await?, &id, TIMEOUT_MS).await?;
    let series = desk.begin(writer);
    let mut before = [-1; PARTS];
    let mut ticks = every(PERIOD);
    for n in 1_u64.. {
        ticks.tick().await;
        if desk.is_closing() {
            break;
        }
        let mut note = Note { series: series.clone(), n, before: -1, aborted: true };
        if n.is_multiple_of(ABORTED) {
            fill(&mut producer, &note, before).await?;
            producer.end(false).await?;
        }
        note.aborted = false;
        let at = fill(&mut producer, &note, before).await?;
        desk.asks(&series, writer);
        commit(&mut producer).await?;
        desk.answered(&series, at);
        before = at;
    }
    Ok(())
}

/// Writes the transaction's records, and says where they are.
async fn fill(producer: &mut Producer, note: &Note, before: [i64; PARTS]) -> Result<[i64; PARTS], ClientError> {
    let mut at = [-1; PARTS];
    for ((part, before), at) in Desk::parts().iter().zip(before).zip(&mut at) {
        let note = Note { before, ..note.clone() };
        let text = serde_json::to_string(&note)
            .map_err(|error| ClientError::Protocol { what: "Produce", why: error.to_string() })?;
        *at = producer.send(part, vec![text]).await?;
    }
    Ok(at)
}

/// Asks for the commit until there is an outcome, however long the broker is away.
async fn commit(producer: &mut Producer) -> Result<(), ClientError> {
    loop {
        match producer.end(true).await {
            // The coordinator is away, loads or has moved, or the commit is still being carried out.
            Err(failure) if matches!(failure.code(), None | Some(14..=16 | 51)) => sleep(PAUSE).await,
            ended => return ended,
        }
    }
}
