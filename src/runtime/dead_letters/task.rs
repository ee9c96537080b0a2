//! Runs the dead-letter writer on a broker.

use std::sync::Arc;
use std::time::Duration;

use oncelog_engine::coordinator::OffsetKey;
use tokio::sync::watch;

use oncelog_config::Config;
use oncelog_engine::batch::contents::BatchContents;
use oncelog_engine::catalog::CreateTopic;
use oncelog_engine::group::share::letters::DeadLetterBatcher;
use oncelog_engine::{PartitionId, Refusal};

use super::{DeadLetterCalls, DeadLetterWriter, max_batch_bytes};
use crate::broker::{Broker, ValidatedBatch};
use crate::messages::{Command, Reply};
use crate::owners::partition::readable::ReadableLog;
use crate::owners::partition::readable::whole_bounds;
use crate::waiting::futures::blocking;

/// The pause after a pass in which no letter could be written.
const RETRY: Duration = Duration::from_millis(500);

/// Writes dead letters until `stop` becomes true. It takes no turn while none is owed.
pub async fn run(broker: Arc<Broker>, config: Arc<Config>, mut stop: watch::Receiver<bool>) {
    let calls = OnBroker { broker: Arc::clone(&broker), max_batch_bytes: max_batch_bytes(&config) };
    let mut dead_letter_writer = DeadLetterWriter::new(calls, &config);
    let work = async {
        loop {
            // The coordinator refuses to answer only while the broker stops.
            let pass = dead_letter_writer.pass().await.unwrap_or_default();
            if let Some((OffsetKey { group, part }, refusal)) = pass.failure
                && let Some(silenced) = admitted(&broker, NOT_WRITTEN)
            {
                tracing::warn!(group = group.as_str(), part = part.0, %refusal, silenced, "{NOT_WRITTEN}");
            }
            if !pass.has_advanced {
                tokio::time::sleep(RETRY).await;
            }
        }
    };
    tokio::select! {
        () = Box::pin(work) => {}
        () = broker.reader().stopping() => {}
        // A dropped sender also stops the task.
        _ = stop.wait_for(|over| *over) => {}
    }
}

const NOT_WRITTEN: &str = "dead letters cannot be written now; they are kept, and tried again";
const NOT_COPIED: &str = "dead letters lack the key and value of their records, which are deleted or too large";

fn admitted(broker: &Broker, what: &'static str) -> Option<u64> {
    broker.router().partitions.warnings().admits(what, broker.clock().now())
}

struct OnBroker {
    broker: Arc<Broker>,
    max_batch_bytes: usize,
}

impl DeadLetterCalls for OnBroker {
    async fn request(&self, command: Command) -> Result<Reply, Refusal> {
        self.broker.request(command).await
    }

    async fn pack(&self, from: PartitionId, packing: DeadLetterBatcher) -> Result<DeadLetterBatcher, Refusal> {
        let log = self.broker.reader().readable(from).await?;
        let broker = Arc::clone(&self.broker);
        let max_bytes = self.max_batch_bytes;
        let packed = blocking(move || copy_records(&broker, &log, packing, max_bytes));
        let packed = packed.await.map_err(|_stopping| Refusal::NotCoordinator)??;
        if packed.bare > 0
            && let Some(silenced) = admitted(&self.broker, NOT_COPIED)
        {
            let origin = &packed.origin;
            let first_offset = packed.runs.first().map(|run| run.offsets.start);
            let group = origin.group.as_str();
            let topic = origin.topic.as_str();
            tracing::warn!(
                group,
                topic,
                partition = origin.partition,
                first_offset,
                letters = packed.bare,
                silenced,
                "{NOT_COPIED}"
            );
        }
        Ok(packed)
    }

    async fn append(&self, to: PartitionId, batch: ValidatedBatch) -> Result<(), Refusal> {
        self.broker.produce(to, batch, None).await.map(drop).map_err(|refused| refused.refusal)
    }

    async fn create_topic(&self, topic: CreateTopic) -> Result<(), Refusal> {
        let created = self.broker.create_topics(None, vec![topic]).await?;
        created.into_iter().try_for_each(|(_, result)| result.map(drop).map_err(|(refusal, _)| refusal))
    }

    fn wall_ms(&self) -> i64 {
        self.broker.clock().now().wall_ms
    }
}

/// This function blocks. A record that cannot be read now is an error, so that its letter does not go without it.
fn copy_records(
    broker: &Broker,
    log: &ReadableLog,
    mut packing: DeadLetterBatcher,
    max_bytes: usize,
) -> Result<DeadLetterBatcher, Refusal> {
    let bounds = whole_bounds(&log.published)?;
    // A batch that is too large is not read again for each of its records.
    let mut passed = bounds.log_start;
    while let Some(offset) = packing.wanted() {
        let is_there = (passed..bounds.high_watermark).contains(&offset);
        let header = if is_there { broker.reader().header_at(log, offset)? } else { None };
        passed = header.map_or(passed, |header| header.next_offset());
        let fits = header.filter(|header| header.size().is_some_and(|size| size <= max_bytes));
        let batch = fits.map(|header| broker.reader().read_batch(log, &header)).transpose()?;
        // The batch was validated when it was stored, so only the limit keeps it from being decompressed.
        packing.add_from(batch.as_ref().and_then(|batch| BatchContents::of(batch, max_bytes).ok()).as_ref());
    }
    Ok(packing)
}
