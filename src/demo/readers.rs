//! The demo's read-only consumers, each in its own group.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use oncelog_client::{ClientError, Isolation};

use super::consumer::GroupConsumer;
use super::forever;
use super::workload::Workload;

const FETCH_WAIT: Duration = Duration::from_millis(500);
/// How long the slow consumer stops reading.
const IDLE_TIME: Duration = Duration::from_secs(20);
/// The maximum time that the slow consumer then spends catching up.
const CATCH_UP_TIME: Duration = Duration::from_secs(10);

pub(super) fn spawn_all(workload: &Arc<Workload>, tasks: &mut JoinSet<()>) {
    tasks.spawn(forever(workload, |workload| async move {
        let payments = workload.payments.clone();
        let consumer = GroupConsumer::new(&workload, "demo-statement", &payments, Isolation::ReadCommitted).await?;
        read_steadily(&workload, consumer, Isolation::ReadCommitted).await
    }));
    // This consumer is blocked while an open transaction has records in its partition.
    tasks.spawn(forever(workload, |workload| async move {
        let audit = workload.audit.clone();
        let consumer = GroupConsumer::new(&workload, "demo-audit-committed", &audit, Isolation::ReadCommitted).await?;
        read_steadily(&workload, consumer, Isolation::ReadCommitted).await
    }));
    tasks.spawn(forever(workload, |workload| async move {
        let audit = workload.audit.clone();
        let consumer = GroupConsumer::new(&workload, "demo-audit-all", &audit, Isolation::ReadUncommitted).await?;
        read_steadily(&workload, consumer, Isolation::ReadUncommitted).await
    }));
    tasks.spawn(forever(workload, read_in_bursts));
}

async fn read_steadily(
    workload: &Workload,
    mut consumer: GroupConsumer,
    isolation: Isolation,
) -> Result<Infallible, ClientError> {
    let mut committed = Instant::now();
    let mut has_uncommitted = false;
    loop {
        let reads = consumer.poll(FETCH_WAIT).await?;
        workload.counters.read(isolation, reads.iter().map(|read| read.visible).sum());
        has_uncommitted |= consumer.advance(&reads);
        if has_uncommitted && committed.elapsed() >= Duration::from_secs(1) {
            consumer.commit().await?;
            committed = Instant::now();
            has_uncommitted = false;
        }
        // Fetching every record separately would keep a core busy.
        sleep(Duration::from_millis(100)).await;
    }
}

/// Runs a group that builds up lag, loses its only member, gets it back and catches up.
async fn read_in_bursts(workload: Arc<Workload>) -> Result<Infallible, ClientError> {
    let isolation = Isolation::ReadCommitted;
    let mut consumer = GroupConsumer::new(&workload, "demo-report", &workload.payments, isolation).await?;
    loop {
        let began = Instant::now();
        while began.elapsed() < CATCH_UP_TIME {
            let reads = consumer.poll(FETCH_WAIT).await?;
            let records: u64 = reads.iter().map(|read| read.visible).sum();
            workload.counters.read(isolation, records);
            consumer.advance(&reads);
            consumer.commit().await?;
            if reads.iter().all(|read| read.next >= read.end) {
                break;
            }
        }
        let began = Instant::now();
        while began.elapsed() < IDLE_TIME {
            consumer.keep_alive().await?;
            sleep(Duration::from_secs(1)).await;
        }
        consumer.leave().await?;
    }
}
