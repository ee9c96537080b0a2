//! Runs the history's writer on a broker.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use oncelog_engine::batch::BatchHeader;
use oncelog_engine::batch::check::TimestampType;
use oncelog_engine::history::{self, UnwrittenHistoryRow};
use oncelog_engine::partition::TxnProtocol;
use oncelog_engine::{PartitionId, Refusal};

use super::{HistoryCalls, HistoryWriter};
use crate::broker::{Broker, ValidatedBatch};
use crate::messages::{Command, Reply};
use crate::owners::partition::readable::whole_bounds;
use crate::reading::walk::WalkDirection;
use crate::waiting::futures::blocking;

/// Each batch costs a flush and a new compressor, so records gather for this long unless a reader waits for them.
const GATHER: Duration = Duration::from_millis(250);
/// The pause after a pass that has failed.
const RETRY: Duration = Duration::from_millis(500);

const NOT_WRITTEN: &str = "the history of transactions cannot be written now; its entries wait, up to a limit";

/// Writes the history until `stop` becomes true. It takes no turn while no record waits.
pub async fn run(broker: Arc<Broker>, mut stop: watch::Receiver<bool>) {
    if broker.catalog().topic(history::TOPIC).is_some_and(|topic| !topic.is_history()) {
        tracing::warn!(
            "no history of transactions is written while another topic is named {}; delete that topic, or set \
             transactions.history = false",
            history::TOPIC
        );
    }
    let mut writer = HistoryWriter::new(OnBroker(Arc::clone(&broker)));
    let work = async {
        loop {
            let Err(refusal) = writer.pass().await else { continue };
            // The coordinator refuses to answer while the broker stops, which ends this task during the pause.
            tokio::time::sleep(RETRY).await;
            if let Some(silenced) = broker.router().partitions.warnings().admits(NOT_WRITTEN, broker.clock().now()) {
                tracing::warn!(topic = history::TOPIC, %refusal, silenced, "{NOT_WRITTEN}");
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

struct OnBroker(Arc<Broker>);

impl OnBroker {
    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Broker) -> Result<T, Refusal> + Send + 'static,
    ) -> Result<T, Refusal> {
        let broker = Arc::clone(&self.0);
        blocking(move || work(&broker)).await.map_err(|_stopping| Refusal::NotCoordinator)?
    }
}

impl HistoryCalls for OnBroker {
    async fn request(&self, command: Command) -> Result<Reply, Refusal> {
        self.0.request(command).await
    }

    async fn create_topic(&self) -> Result<(), Refusal> {
        self.0.create_history().await
    }

    async fn gather(&self) {
        tokio::select! {
            () = tokio::time::sleep(GATHER) => {}
            () = self.0.history_wanted.notified() => {}
        }
    }

    async fn last_key(&self, part: PartitionId) -> Result<Option<(Vec<u8>, i64)>, Refusal> {
        let log = self.0.reader().readable(part).await?;
        self.blocking(move |broker| {
            let bounds = whole_bounds(&log.published)?;
            let mut key = None;
            let all = bounds.log_start..bounds.high_watermark;
            broker.reader().walk(&log, all, WalkDirection::Backward, &mut |record| {
                key = record.key.map(|key| (key.to_vec(), record.timestamp));
                ControlFlow::Break(())
            })?;
            Ok(key)
        })
        .await
    }

    async fn append(&self, part: PartitionId, records: Vec<Arc<UnwrittenHistoryRow>>) -> Result<(), Refusal> {
        // This takes a few milliseconds at most. In the blocking pool it would keep every thread there alive, with its memory.
        let bytes = history::batch_of(&records).ok_or(Refusal::MessageTooLarge)?;
        let header = BatchHeader::read(&bytes).ok_or(Refusal::CorruptMessage)?;
        let timestamp_type = TimestampType::CreateTime;
        let batch =
            ValidatedBatch { header, bytes, id: None, durable: true, timestamp_type, protocol: TxnProtocol::Classic };
        self.0.produce(part, batch, None).await.map(drop).map_err(|refused| refused.refusal)
    }
}
