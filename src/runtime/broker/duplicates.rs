//! Compares a batch that has the sequences of a stored one with that batch (T-352).
//!
//! The partition's owner knows only sequences, and must not wait for a read. So the request reads the original as a consumer
//! does, after the owner's reply has shown that it is on disk.

use bytes::Bytes;

use oncelog_engine::batch::RecordsError;
use oncelog_engine::batch::repeat::RepeatedBatch;
use oncelog_engine::{Offset, PartitionId, Refusal, TransactionalId};
use oncelog_metrics::SequenceError;

use super::Broker;
use super::produce::ValidatedBatch;
use crate::messages::{Command, DuplicateBatch, ProducedBatch};
use crate::reading::log_reads::{ReadBatches, ReadPortion, ReadRange};

impl Broker {
    /// Acknowledges a client's batch as a duplicate if it has the stored records.
    ///
    /// # Errors
    /// `OutOfOrderSequence` if it has other records. Any other error is retriable, and says that this is not known.
    pub(super) async fn confirm_duplicate(
        &self,
        part: PartitionId,
        batch: ValidatedBatch,
        DuplicateBatch { produced, txn_no }: DuplicateBatch,
    ) -> Result<ProducedBatch, Refusal> {
        if self.has_stored_records(part, produced.base_offset, &batch).await? {
            self.metrics().duplicate_batch();
            return Ok(produced);
        }
        self.forbid_commit(batch.id, txn_no).await?;
        self.metrics().sequence_error(SequenceError::OutOfOrder);
        self.router.partitions.warnings().sequence_reused(part, batch.header.producer_id, self.clock().now());
        Err(Refusal::OutOfOrderSequence)
    }

    /// A client must hear that its batch has other records only once its transaction cannot commit any more.
    pub(super) async fn forbid_commit(&self, id: Option<TransactionalId>, txn_no: Option<u64>) -> Result<(), Refusal> {
        if let (Some(id), Some(number)) = (id, txn_no) {
            self.request(Command::ForbidCommit { id, number }).await?;
        }
        Ok(())
    }

    async fn has_stored_records(
        &self,
        part: PartitionId,
        offset: Offset,
        batch: &ValidatedBatch,
    ) -> Result<bool, Refusal> {
        let stored = match self.read_original(part, offset, batch).await {
            Err(Refusal::OffsetOutOfRange) => Bytes::new(),
            read => read?,
        };
        let sent = batch.bytes.clone();
        if !(RepeatedBatch { stored: &stored, sent: &sent }).needs_decoding() {
            return Ok(true);
        }
        let compare = move |budget| match (RepeatedBatch { stored: &stored, sent: &sent }).has_same_records(budget) {
            Err(RecordsError::OverBudget) => None,
            compared => Some(compared),
        };
        self.reader.codec_pool().work(compare).await.and_then(Result::ok).ok_or(Refusal::KafkaStorageError)
    }

    /// The bytes count among those of Fetch responses until they are dropped.
    async fn read_original(&self, part: PartitionId, from: Offset, batch: &ValidatedBatch) -> Result<Bytes, Refusal> {
        let log = self.reader.readable(part).await?;
        let limit = from.saturating_add(batch.header.count.into());
        let mut max_bytes = batch.bytes.len();
        loop {
            let mut reserved = self.reader.reads().reserve_exact(max_bytes).await;
            let range = ReadRange { from, limit, max_bytes, at_least_one: true, reserved_bytes: max_bytes };
            match self.reader.read(&log, range).await? {
                ReadPortion::Batches(ReadBatches { bytes, .. }) => return Ok(reserved.bind_all(bytes)),
                ReadPortion::Larger(header) => max_bytes = header.size().ok_or(Refusal::KafkaStorageError)?,
            }
        }
    }
}
