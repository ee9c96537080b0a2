//! Reads a log batch by batch for the console. Every call can wait for the disk, so it belongs on a blocking thread.
//!
//! The calls fail with `OffsetOutOfRange` if the log start has passed the requested offset, and otherwise with
//! `UnknownTopicOrPartition` or `KafkaStorageError`.

use std::ops::Range;

use crate::owners::partition::readable::ReadableLog;
use bytes::Bytes;

use oncelog_engine::batch::BatchHeader;
use oncelog_engine::log::outline::BatchHead;
use oncelog_engine::partition::AbortedTxn;
use oncelog_engine::{Offset, Refusal};
use oncelog_store::StoreError;
use oncelog_store::damage_notes::{ReadKind, RepeatableRead};
use oncelog_store::log::{LogRead, ReadMode, ReadOutcome};

use crate::reading::FetchReader;

/// How many offsets at the end of a log are searched for its newest record.
const NEWEST_WITHIN: u8 = 8;

impl FetchReader {
    /// Returns the first `limit` batches that overlap `range`, without their records.
    pub fn batch_heads(
        &self,
        log: &ReadableLog,
        range: &Range<Offset>,
        limit: usize,
    ) -> Result<Vec<BatchHead>, Refusal> {
        self.check_retained(log, read_of(range), log.reader()?.heads(range, limit))
    }

    /// Returns the header of the batch that holds `offset`.
    pub fn header_at(&self, log: &ReadableLog, offset: Offset) -> Result<Option<BatchHeader>, Refusal> {
        Ok(self.batch_heads(log, &(offset..offset + 1), 1)?.pop().map(|head| head.header))
    }

    /// Returns the timestamp of the newest batch of records, or of a marker if the last offsets have only markers.
    pub fn newest_timestamp(&self, log: &ReadableLog) -> Result<Option<i64>, Refusal> {
        let end = log.published.high_watermark;
        let start = log.published.log_start.max(log.unused().back_from(end, NEWEST_WITHIN.into()));
        let heads = self.batch_heads(log, &(start..end), 2 * usize::from(NEWEST_WITHIN))?;
        let newest = heads.iter().rfind(|head| !head.header.is_control()).or(heads.first());
        Ok(newest.map(|head| head.header.max_timestamp).filter(|timestamp| *timestamp >= 0))
    }

    /// Returns the aborted transactions that overlap `range`.
    pub fn aborted_in(&self, log: &ReadableLog, range: &Range<Offset>) -> Result<Vec<AbortedTxn>, Refusal> {
        let found = log.reader()?.aborted_entries(range.start, range.end, ReadMode::Block);
        self.check_retained(log, read_of(range), found)?.ok_or(Refusal::KafkaStorageError)
    }

    /// Reads the batch that has this header. The caller accounts for its memory.
    pub fn read_batch(&self, log: &ReadableLog, header: &BatchHeader) -> Result<Bytes, Refusal> {
        self.read_batches(log, header, header.next_offset(), header.size().unwrap_or(0))
    }

    /// Reads that batch, and those after it in its segment that end below `limit` and within `size` bytes.
    pub(super) fn read_batches(
        &self,
        log: &ReadableLog,
        header: &BatchHeader,
        limit: Offset,
        size: usize,
    ) -> Result<Bytes, Refusal> {
        let from = header.base_offset;
        let request =
            LogRead { from, limit, max_bytes: size, at_least_one: true, memory_bytes: size, mode: ReadMode::Block };
        match self.check_retained(log, RepeatableRead::batch(header.last_offset()), log.reader()?.read(&request))? {
            ReadOutcome::Bytes { bytes, .. } => Ok(bytes),
            ReadOutcome::Gone => Err(Refusal::OffsetOutOfRange),
            ReadOutcome::TooLarge(_) | ReadOutcome::WouldBlock => Err(Refusal::KafkaStorageError),
        }
    }

    /// Rejects a read below the log start. Files there can be deleted at any time, so the result may be incomplete.
    fn check_retained<T>(
        &self,
        log: &ReadableLog,
        at: RepeatableRead,
        read: Result<T, StoreError>,
    ) -> Result<T, Refusal> {
        let read = self.check_read(log, at, read);
        if read.is_err()
            && let Some(router) = self.router_with_new_damage()
        {
            router.store_damages();
        }
        let read = read?;
        // The caller combines several reads, so they must all see the same batches.
        if log.was_compacted() {
            return Err(Refusal::KafkaStorageError);
        }
        if log.starts_after(at.from) { Err(Refusal::OffsetOutOfRange) } else { Ok(read) }
    }
}

fn read_of(range: &Range<Offset>) -> RepeatableRead {
    RepeatableRead { from: range.start, kind: ReadKind::Records { until: range.end } }
}
