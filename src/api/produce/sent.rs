//! The records that a request holds for one partition, on their way to a batch that can be stored.

use bytes::{Bytes, BytesMut};

use crate::engine::batch::check::{self, Rejection, Rules, check};
use crate::engine::batch::recompress::{CompressionType, Recompressed, recompress};
use crate::engine::batch::{CodecBudget, Header, RecordsError};
use crate::engine::{PartitionId, TransactionalId};
use crate::runtime::broker::Batch;

/// Records, and all that they are judged by.
#[derive(Debug, Clone)]
pub(super) struct PartitionRecords {
    pub(super) part: PartitionId,
    pub(super) records: Option<Bytes>,
    pub(super) rules: Rules,
    /// How the topic stores it.
    pub(super) packing: CompressionType,
    /// The transactional id that the request names.
    pub(super) id: Option<TransactionalId>,
    /// Whether the answer waits for the disk (acks=all).
    pub(super) durable: bool,
}

impl PartitionRecords {
    /// The header as it was sent.
    pub(super) fn header(&self) -> Option<Header> {
        header(self.records.as_ref())
    }

    /// Whether the batch is to be recompressed: that takes long.
    pub(super) fn needs_recompression(&self) -> bool {
        self.packing != CompressionType::AsSent
            && self.header().is_some_and(|header| self.packing.instead_of(header.codec()).is_some())
    }

    /// The same as [`validate`](Self::validate) where others wait; `None` also for what is to be recompressed.
    pub(super) fn validate_inline(&self, reach: &mut CodecBudget) -> Option<Result<Batch, Rejection>> {
        if self.needs_recompression() { None } else { self.validate(reach) }
    }

    /// The batch to store, or why it is not taken. `None` where `reach` ends before that is known; it is less afterwards.
    pub(super) fn validate(&self, reach: &mut CodecBudget) -> Option<Result<Batch, Rejection>> {
        let whole = *reach;
        let checked = match check(self.records.as_deref(), &self.rules, reach).transpose()? {
            Ok(header) => first_batch(self.records.as_ref(), header),
            Err(why) => return Some(Err(why)),
        };
        Some(self.recompressed(checked, whole).transpose()?.map(|(header, bytes)| {
            let id = self.id.clone().filter(|_| header.is_transactional());
            Batch { header, bytes, id, durable: self.durable, timestamp_type: self.rules.times }
        }))
    }

    /// The batch as its topic wants it packed.
    fn recompressed(
        &self,
        (header, bytes): (Header, Bytes),
        reach: CodecBudget,
    ) -> Result<Option<(Header, Bytes)>, Rejection> {
        if self.packing.instead_of(header.codec()).is_none() {
            return Ok(Some((header, bytes)));
        }
        let most_bytes = usize::try_from(self.rules.max_message_bytes).unwrap_or(usize::MAX);
        match recompress(&bytes, self.packing, most_bytes, reach) {
            Ok(Recompressed::Batch(bytes)) => Ok(Header::read(&bytes).map(|header| (header, Bytes::from(bytes)))),
            Ok(Recompressed::TooLarge) => Err(Rejection::too_large()),
            // All its records were read a moment ago, so it can only be this.
            Err(
                RecordsError::OverBudget
                | RecordsError::Compression
                | RecordsError::Record
                | RecordsError::UnknownCodec,
            ) => Ok(None),
        }
    }
}

/// What stands at the front of a record set, if that is a header of version 2; nothing in it is checked.
pub(super) fn header(records: Option<&Bytes>) -> Option<Header> {
    Header::read(records?).filter(|header| header.magic == 2)
}

/// The one batch at the front of the records, without being copied unless its largest timestamp is put right.
pub(super) fn first_batch(records: Option<&Bytes>, header: Header) -> (Header, Bytes) {
    let records = records.cloned().unwrap_or_default();
    let size = header.size().unwrap_or(0).min(records.len());
    let batch = records.slice(..size);
    if Header::read(&batch).is_some_and(|written| written.max_timestamp == header.max_timestamp) {
        return (header, batch);
    }
    let mut copy = BytesMut::from(&*batch);
    check::fix_max_timestamp(&mut copy, &header);
    let header = Header::read(&copy).unwrap_or(header);
    (header, copy.freeze())
}
