//! Validates one partition's records, and recompresses them if the topic requires it.

use bytes::{Bytes, BytesMut};

use oncelog_engine::batch::check::{self, BatchRejection, BatchRules, check};
use oncelog_engine::batch::recompress::{CompressionType, RecompressedBatch, recompress};
use oncelog_engine::batch::{BatchHeader, CodecBudget, RecordsError};
use oncelog_engine::partition::TxnProtocol;
use oncelog_engine::{PartitionId, TransactionalId};
use oncelog_runtime::broker::ValidatedBatch;

/// One partition's records and the rules that apply to them.
#[derive(Debug, Clone)]
pub(super) struct PartitionRecords {
    pub(super) part: PartitionId,
    pub(super) records: Option<Bytes>,
    pub(super) rules: BatchRules,
    /// The topic's `compression.type`.
    pub(super) compression: CompressionType,
    /// The transactional id that the request names.
    pub(super) id: Option<TransactionalId>,
    /// Whether the response waits for the flush (acks=all).
    pub(super) durable: bool,
    pub(super) protocol: TxnProtocol,
}

impl PartitionRecords {
    pub(super) fn header(&self) -> Option<BatchHeader> {
        header(self.records.as_deref())
    }

    pub(super) fn needs_recompression(&self) -> bool {
        self.compression != CompressionType::AsSent
            && self.header().is_some_and(|header| self.compression.instead_of(header.codec()).is_some())
    }

    /// Validates on the connection's thread. Also returns `None` if the batch needs recompression, which is slow.
    pub(super) fn validate_inline(&self, budget: &mut CodecBudget) -> Option<Result<ValidatedBatch, BatchRejection>> {
        if self.needs_recompression() { None } else { self.validate(budget) }
    }

    /// Returns the batch to store or its rejection. Decompression uses up `budget`, and `None` means that it ran out.
    pub(super) fn validate(&self, budget: &mut CodecBudget) -> Option<Result<ValidatedBatch, BatchRejection>> {
        let whole = *budget;
        let (header, bytes) = match check(self.records.as_deref(), &self.rules, budget).transpose()? {
            Ok(header) => first_batch(self.records.as_ref(), header),
            Err(why) => return Some(Err(why)),
        };
        Some(self.recompressed(header, bytes, whole).transpose()?.map(|(header, bytes)| {
            let id = self.id.clone().filter(|_| header.is_transactional());
            ValidatedBatch {
                header,
                bytes,
                id,
                durable: self.durable,
                timestamp_type: self.rules.timestamp_type,
                protocol: self.protocol,
            }
        }))
    }

    /// Converts the batch to the topic's codec, if that is a different one.
    fn recompressed(
        &self,
        header: BatchHeader,
        bytes: Bytes,
        budget: CodecBudget,
    ) -> Result<Option<(BatchHeader, Bytes)>, BatchRejection> {
        if self.compression.instead_of(header.codec()).is_none() {
            return Ok(Some((header, bytes)));
        }
        let max_bytes = usize::try_from(self.rules.max_message_bytes).unwrap_or(usize::MAX);
        match recompress(&bytes, self.compression, max_bytes, budget) {
            Ok(RecompressedBatch::Batch(bytes)) => {
                Ok(BatchHeader::read(&bytes).map(|header| (header, Bytes::from(bytes))))
            }
            Ok(RecompressedBatch::TooLarge) => Err(BatchRejection::too_large()),
            // The records were just validated, so the only possible cause is the decompression limit.
            Err(
                RecordsError::OverBudget
                | RecordsError::Compression
                | RecordsError::Record
                | RecordsError::UnknownCodec,
            ) => Ok(None),
        }
    }
}

/// Reads the first batch header without validating it. Returns `None` unless its magic is 2.
pub(super) fn header(records: Option<&[u8]>) -> Option<BatchHeader> {
    BatchHeader::read(records?).filter(|header| header.magic == 2)
}

/// Returns the first batch. It is copied only if its maximum timestamp must be corrected.
pub(super) fn first_batch(records: Option<&Bytes>, header: BatchHeader) -> (BatchHeader, Bytes) {
    let mut batch = records.cloned().unwrap_or_default();
    batch.truncate(header.size().unwrap_or(0));
    if BatchHeader::read(&batch).is_some_and(|written| written.max_timestamp == header.max_timestamp) {
        return (header, batch);
    }
    let mut copy = BytesMut::from(&*batch);
    check::fix_max_timestamp(&mut copy, &header);
    let header = BatchHeader::read(&copy).unwrap_or(header);
    (header, copy.freeze())
}
