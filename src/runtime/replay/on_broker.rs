//! Runs a replay on a broker.

use std::ops::Range;
use std::time::Duration;

use futures_util::future::join_all;

use oncelog_engine::{Offset, PartitionId, Refusal};

use super::ReplayCalls;
use crate::broker::{Broker, ValidatedBatch};
use crate::messages::{Command, Reply};
use crate::owners::partition::readable::whole_bounds;
use crate::reading::log_reads::{ReadBatches, ReadPortion, ReadRange};

/// How much is read, and then written with one flush.
const STEP_BYTES: usize = 1 << 20;
const PAUSE: Duration = Duration::from_millis(100);

impl ReplayCalls for Broker {
    async fn request(&self, command: Command) -> Result<Reply, Refusal> {
        Broker::request(self, command).await
    }

    /// The batches count among those of Fetch responses until they are dropped.
    async fn read(&self, part: PartitionId, offsets: Range<Offset>) -> Result<ReadBatches, Refusal> {
        let reader = self.reader();
        let log = reader.readable(part).await?;
        let limit = offsets.end.min(whole_bounds(&log.published)?.high_watermark);
        let mut max_bytes = reader.reads().fair_share(STEP_BYTES);
        loop {
            // The copies take as much again.
            let mut reserved = reader.reads().reserve_exact(max_bytes.saturating_mul(2)).await;
            let range =
                ReadRange { from: offsets.start, limit, max_bytes, at_least_one: true, reserved_bytes: max_bytes };
            match reader.read(&log, range).await? {
                ReadPortion::Batches(ReadBatches { bytes, next_offset }) => {
                    return Ok(ReadBatches { bytes: reserved.bind_all(bytes), next_offset });
                }
                ReadPortion::Larger(header) => max_bytes = header.size().ok_or(Refusal::CorruptMessage)?,
            }
        }
    }

    async fn append(&self, part: PartitionId, batches: Vec<ValidatedBatch>) -> Result<(), Refusal> {
        let stored = batches.into_iter().map(|batch| self.produce(part, batch, None));
        join_all(stored).await.into_iter().try_for_each(|result| result.map(drop).map_err(|refused| refused.refusal))
    }

    async fn pause(&self) {
        tokio::time::sleep(PAUSE).await;
    }
}
