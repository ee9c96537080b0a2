//! The demo's deliberately faulty producers.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::sleep;

use oncelog_client::{ClientError, KafkaProducer};

use super::forever;
use super::workload::{Workload, every, pick};

pub(super) fn spawn_all(workload: &Arc<Workload>, tasks: &mut JoinSet<()>) {
    tasks.spawn(forever(workload, hang));
    tasks.spawn(forever(workload, share_an_id));
    tasks.spawn(forever(workload, stutter));
}

const HANG_TIMEOUT_MS: i32 = 20_000;
const HANG_DURATION: Duration = Duration::from_secs(24);

/// Leaves a transaction open until it times out, which blocks `read_committed` consumers of the audit topic. Then a new
/// producer commits normally for a while.
async fn hang(workload: Arc<Workload>) -> Result<Infallible, ClientError> {
    const ID: &str = "demo-hanging";
    loop {
        let mut producer = workload.producer(ID, HANG_TIMEOUT_MS).await?;
        let audit = pick(&workload.audit, 0);
        producer.send(&audit, vec!["left open".to_owned()]).await?;
        sleep(HANG_DURATION).await;
        match refusal(producer.end_unless_timed_out(true).await)? {
            Some(_) => workload.counters.timed_out.add(1),
            None => workload.counters.ended(true),
        }
        let mut producer = workload.producer(ID, HANG_TIMEOUT_MS).await?;
        for _ in 0..10 {
            producer.send(&audit, vec!["ended in time".to_owned()]).await?;
            producer.end_unless_timed_out(true).await?;
            workload.counters.ended(true);
            sleep(Duration::from_secs(1)).await;
        }
    }
}

/// Runs two producers with one transactional id. The second fences the first, whose requests are then refused.
async fn share_an_id(workload: Arc<Workload>) -> Result<Infallible, ClientError> {
    const ID: &str = "demo-shared-id";
    const TIMEOUT_MS: i32 = 30_000;
    let mut ticks = every(Duration::from_secs(3));
    loop {
        ticks.tick().await;
        let here = pick(&workload.payments, 0);
        let there = pick(&workload.payments, 1);
        let mut first = workload.producer(ID, TIMEOUT_MS).await?;
        first.send(&here, vec!["of the first".to_owned()]).await?;
        let mut second = workload.producer(ID, TIMEOUT_MS).await?;
        workload.counters.aborted.add(1);
        second.send(&here, vec!["of the second".to_owned()]).await?;
        for refused in [
            refusal(first.send(&here, vec!["of nobody".to_owned()]).await)?,
            refusal(first.end_unless_timed_out(true).await)?,
        ] {
            workload.counters.fenced.add(u64::from(refused.is_some()));
        }
        second.end_unless_timed_out(true).await?;
        workload.counters.ended(true);
        // This batch arrives after its transaction has ended. If the broker accepts it, it must be aborted.
        match refusal(second.send_unannounced(&there, vec!["too late".to_owned()]).await)? {
            Some(_) => workload.counters.stray.add(1),
            None => {
                second.send(&there, vec!["too late".to_owned()]).await?;
                second.end(false).await?;
                workload.counters.ended(false);
            }
        }
    }
}

/// Sends one batch in five twice, and one in twenty with a sequence too far ahead.
async fn stutter(workload: Arc<Workload>) -> Result<Infallible, ClientError> {
    const AHEAD: i32 = 7;
    let mut producer = KafkaProducer::idempotent(workload.connect("demo-stutter").await?).await?;
    let mut ticks = every(Duration::from_millis(250));
    let part = pick(&workload.payments, 2);
    loop {
        for n in 0..20 {
            ticks.tick().await;
            let value = vec!["stuttered".to_owned()];
            if n % 5 == 1 {
                producer.send_twice(&part, value).await?;
                workload.counters.sent_twice.add(1);
            } else if n == 3 {
                producer.skip(&part, AHEAD);
                let refused = refusal(producer.send(&part, value).await)?;
                workload.counters.out_of_order.add(u64::from(refused.is_some()));
                producer.skip(&part, -AHEAD);
            } else {
                producer.send(&part, value).await?;
            }
        }
    }
}

/// Returns the error code of an expected refusal. Other errors are passed on.
fn refusal<T>(outcome: Result<T, ClientError>) -> Result<Option<i16>, ClientError> {
    match outcome {
        Ok(_) => Ok(None),
        Err(failure) => failure.code().map(Some).ok_or(failure),
    }
}
