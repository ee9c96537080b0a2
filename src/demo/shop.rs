//! The demo's shop. Its clients produce orders and payments, and run a pipeline of two steps whose transactions
//! include their groups' offsets: orders are settled with an invoice each, and invoices are booked in a ledger. The
//! bookkeeper loses one order, which the guide then finds.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Map, Value};
use tokio::task::JoinSet;

use oncelog_client::{
    ClientError, Isolation, KafkaProducer, PartitionName, PartitionRead, UnencodedRecord, must_rejoin,
};

use super::consumer::GroupConsumer;
use super::forever;
use super::workload::{Workload, every, pick};

const TIMEOUT_MS: i32 = 30_000;
/// A step that has fallen behind reads more at once than fits into a batch.
const RECORDS_PER_BATCH: usize = 1_000;
const LOST_ORDER: &[u8] = b"web-13-0";

/// A step of the pipeline.
#[derive(Clone, Copy)]
enum Step {
    Settlement,
    Booking,
}

pub(super) fn spawn_all(workload: &Arc<Workload>, tasks: &mut JoinSet<()>) {
    tasks.spawn(forever(workload, web_shop));
    tasks.spawn(forever(workload, branch));
    for id in ["demo-payer-1", "demo-payer-2"] {
        tasks.spawn(forever(workload, move |workload| pay(workload, id)));
    }
    for id in ["demo-settler-1", "demo-settler-2"] {
        tasks.spawn(forever(workload, move |workload| transform(workload, id, Step::Settlement)));
    }
    tasks.spawn(forever(workload, |workload| transform(workload, "demo-bookkeeper", Step::Booking)));
}

/// Its trace id is not sampled, so it starts no span.
fn order(name: String, cents: usize) -> UnencodedRecord {
    let traceparent = format!("00-{}-0000000000000001-00", uuid::Uuid::new_v4().simple());
    UnencodedRecord {
        value: Some(format!("{{\"order\":\"{name}\",\"cents\":{cents}}}").into_bytes()),
        key: Some(name.into_bytes()),
        headers: vec![(b"traceparent".to_vec(), Some(traceparent.into_bytes()))],
        timestamp_ms: None,
    }
}

/// Returns each record with its key and its headers, and with its place in this field of its value.
fn results_of(reads: &[PartitionRead], field: &str) -> Result<Vec<UnencodedRecord>, ClientError> {
    let mut results = Vec::new();
    for read in reads {
        for batch in read.batches() {
            for record in read.records(&batch?) {
                let record = record?;
                let mut value: Map<String, Value> =
                    serde_json::from_slice(record.value.unwrap_or_default()).unwrap_or_default();
                value.insert(field.to_owned(), format!("{}-{}", read.part.index, record.offset).into());
                results.push(UnencodedRecord {
                    key: record.key.map(<[u8]>::to_vec),
                    value: Some(Value::from(value).to_string().into_bytes()),
                    headers: record.headers().map(|(name, value)| (name.to_vec(), value.map(<[u8]>::to_vec))).collect(),
                    timestamp_ms: None,
                });
            }
        }
    }
    Ok(results)
}

/// Sends 40 orders a second without idempotence.
async fn web_shop(workload: Arc<Workload>) -> Result<Infallible, ClientError> {
    let mut producer = KafkaProducer::plain(workload.connect("demo-web-shop").await?);
    let mut ticks = every(Duration::from_millis(100));
    for n in 0_usize.. {
        ticks.tick().await;
        // The lost order comes last, because an audit leaves a loss unverified if no input before it has a result.
        let orders = (0..4).rev().map(|item| order(format!("web-{n}-{item}"), 100 + n % 900));
        producer.send(&pick(&workload.orders, n), orders.collect()).await?;
    }
    Err(counter_overflow())
}

/// Sends 4 orders a second with idempotence.
async fn branch(workload: Arc<Workload>) -> Result<Infallible, ClientError> {
    let mut producer = KafkaProducer::idempotent(workload.connect("demo-branch").await?).await?;
    let mut ticks = every(Duration::from_millis(250));
    for n in 0_usize.. {
        ticks.tick().await;
        producer.send(&pick(&workload.orders, n), vec![order(format!("branch-{n}"), 500 + n % 100)]).await?;
    }
    Err(counter_overflow())
}

/// Runs 12 short transactions a second over two topics, and aborts one in eight.
async fn pay(workload: Arc<Workload>, id: &'static str) -> Result<Infallible, ClientError> {
    let mut producer = workload.producer(id, TIMEOUT_MS).await?;
    let mut ticks = every(Duration::from_millis(80));
    for n in 0_usize.. {
        ticks.tick().await;
        let payment = format!("{{\"payment\":\"{id}-{n}\",\"cents\":{}}}", 100 + n % 900);
        producer.send(&pick(&workload.payments, n), vec![payment]).await?;
        producer.send(&pick(&workload.audit, 0), vec![format!("{id} {n}")]).await?;
        let commit = n % 8 != 7;
        producer.end_unless_timed_out(commit).await?;
        workload.counters.ended(commit);
    }
    Err(counter_overflow())
}

/// Writes a record for each one that it reads, and commits the offsets in the same transaction. One in ten is aborted and repeated.
async fn transform(workload: Arc<Workload>, id: &'static str, step: Step) -> Result<Infallible, ClientError> {
    let (group, input, output, field) = match step {
        Step::Settlement => ("demo-settlement", &workload.orders, &workload.invoices, "invoice"),
        Step::Booking => ("demo-booking", &workload.invoices, &workload.ledger, "booking"),
    };
    let mut producer = workload.producer(id, TIMEOUT_MS).await?;
    let mut consumer = GroupConsumer::new(&workload, group, input, Isolation::ReadCommitted).await?;
    for n in 0_usize.. {
        let reads: Vec<PartitionRead> = consumer.poll(Duration::from_millis(300)).await?;
        let mut results = results_of(&reads, field)?;
        let lost = results.iter().position(|result| result.key.as_deref() == Some(LOST_ORDER));
        if let (Step::Booking, Some(lost)) = (step, lost) {
            // The mistake of many services: it aborts, and goes on without reading the input again.
            producer.send(&pick(output, n), vec![results.remove(lost)]).await?;
            producer.end_unless_timed_out(false).await?;
            workload.counters.ended(false);
        }
        let count = results.len();
        if count == 0 {
            consumer.advance(&reads);
            continue;
        }
        workload.counters.read(Isolation::ReadCommitted, count as u64);
        for some in results.chunks(RECORDS_PER_BATCH) {
            producer.send(&pick(output, n), some.to_vec()).await?;
        }
        if let Step::Settlement = step {
            producer
                .send(&pick(&workload.payments, n), vec![format!("{{\"settled\":{count},\"by\":\"{id}\"}}")])
                .await?;
        }
        let offsets: Vec<(PartitionName, i64)> = reads.iter().map(|read| (read.part.clone(), read.next)).collect();
        match producer.send_offsets(group, consumer.member(), &offsets).await {
            Err(failure) if must_rejoin(&failure) => {
                producer.end(false).await?;
                workload.counters.ended(false);
                consumer.join().await?;
                continue;
            }
            sent => sent?,
        }
        let commit = n % 10 != 9;
        producer.end_unless_timed_out(commit).await?;
        workload.counters.ended(commit);
        if commit {
            consumer.advance(&reads);
        }
    }
    Err(counter_overflow())
}

fn counter_overflow() -> ClientError {
    ClientError::Unreachable("the counter overflowed".to_owned())
}
