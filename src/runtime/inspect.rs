//! Reading a log batch by batch, for the console. Every call waits for the device, so it belongs on a blocking thread.

use std::ops::Range;

use bytes::Bytes;

use crate::engine::batch::Header;
use crate::engine::log::outline::BatchHead;
use crate::engine::partition::Aborted;
use crate::engine::{Offset, Refusal};
use crate::runtime::broker::{Broker, Readable};
use crate::store::StoreError;
use crate::store::log::{LogRead, ReadMode, ReadOutcome};

impl Broker {
    /// The first `most` batches that have an offset in `range`, without their records.
    ///
    /// # Errors
    /// `OffsetOutOfRange` if the log start has passed the start of the range; `UnknownTopicOrPartition`; `KafkaStorageError`.
    pub fn batch_heads(&self, log: &Readable, range: &Range<Offset>, most: usize) -> Result<Vec<BatchHead>, Refusal> {
        self.check_retained(log, range.start, log.reader()?.heads(range, most))
    }

    /// The aborted transactions that touch `range`.
    ///
    /// # Errors
    /// As [`batch_heads`](Self::batch_heads).
    pub fn aborted_in(&self, log: &Readable, range: &Range<Offset>) -> Result<Vec<Aborted>, Refusal> {
        let found = log.reader()?.aborted_entries(range.start, range.end, ReadMode::Block);
        self.check_retained(log, range.start, found)?.ok_or(Refusal::KafkaStorageError)
    }

    /// The batch that has this header. The caller accounts for its memory.
    ///
    /// # Errors
    /// As [`batch_heads`](Self::batch_heads).
    pub fn read_batch(&self, log: &Readable, header: &Header) -> Result<Bytes, Refusal> {
        let (from, limit, size) = (header.base_offset, header.next_offset(), header.size().unwrap_or(0));
        let wish =
            LogRead { from, limit, max_bytes: size, at_least_one: true, memory_bytes: size, mode: ReadMode::Block };
        match self.check_retained(log, header.last_offset(), log.reader()?.read(&wish))? {
            ReadOutcome::Bytes { bytes, .. } => Ok(bytes),
            ReadOutcome::Gone => Err(Refusal::OffsetOutOfRange),
            ReadOutcome::TooLarge(_) | ReadOutcome::WouldBlock => Err(Refusal::KafkaStorageError),
        }
    }

    /// Files below the log start go without notice, so what was read there may be incomplete.
    fn check_retained<T>(&self, log: &Readable, from: Offset, read: Result<T, StoreError>) -> Result<T, Refusal> {
        let read = self.check_read(log, from, read)?;
        if log.starts_after(from) { Err(Refusal::OffsetOutOfRange) } else { Ok(read) }
    }
}
