//! Reads a log whose topic hides aborted batches from every consumer.

use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;

use oncelog_engine::Offset;
use oncelog_engine::batch::marker::{MARKER_BYTES, placeholder};
use oncelog_engine::fetch::committed::AbortedSet;
use oncelog_engine::known_bugs::{Bug, is_in};

use crate::StoreError;
use crate::log::reader::empty_read;
use crate::log::{BatchSelection, LogRead, LogReader, ReadMode, ReadOutcome};

/// A scan makes at most this many reads, however little its consumer asks for.
const MAX_READS: usize = 1_024;

/// Where a read may leave its batches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BatchDelivery {
    InMemory,
    /// A long run stays in its file.
    FromFile,
}

/// The hidden bytes that one request has read in all its partitions.
#[derive(Debug, Default)]
pub struct SkippedBytes(AtomicUsize);

impl LogReader {
    /// Calls [`read`](Self::read) or [`select`](Self::select).
    pub fn select_for(&self, delivery: BatchDelivery, request: &LogRead) -> Result<BatchSelection, StoreError> {
        match delivery {
            BatchDelivery::InMemory => self.read(request).map(BatchSelection::Read),
            BatchDelivery::FromFile => self.select(request),
        }
    }

    /// Returns the offset at which [`select_committed`](Self::select_committed) would begin to read for `from`.
    pub fn skip_hidden(&self, from: Offset) -> Offset {
        self.shared.hints.lock().hidden.end_from(from)
    }

    /// Takes over the hidden stretches that an earlier reader of the same records has found.
    pub fn keep_hidden_of(&self, earlier: &Self) {
        let hidden = earlier.shared.hints.lock().hidden.clone();
        self.shared.hints.lock().hidden = hidden;
    }

    /// Works like [`select_for`](Self::select_for), and leaves out the hidden batches. Those are verified too, so that
    /// damage cannot hide a committed one. The limit must not be above the last stable offset.
    ///
    /// If it has passed only hidden batches when it reaches the limit, or when its request has skipped enough, it returns a
    /// placeholder, which carries the consumer's position over them.
    pub fn select_committed(
        &self,
        mut delivery: BatchDelivery,
        request: &LogRead,
        SkippedBytes(skipped): &SkippedBytes,
    ) -> Result<BatchSelection, StoreError> {
        let budget = self.shared.location.disk.sizes().hidden_scan_bytes;
        let mut from = self.skip_hidden(request.from);
        let remember = |end: Offset| self.shared.hints.lock().hidden.add(request.from..end);
        for _ in 0..MAX_READS {
            if skipped.load(Ordering::Relaxed) >= budget {
                break;
            }
            let part = LogRead { from, ..*request };
            let blocked = || (ReadOutcome::WouldBlock.into(), AbortedSet::default());
            let (batches, next_offset, aborted) =
                match self.steady(request.mode, blocked, || self.select_with_aborted(delivery, &part))? {
                    (BatchSelection::Read(ReadOutcome::Bytes { bytes, .. }), _) if bytes.is_empty() => break,
                    (BatchSelection::Read(ReadOutcome::Bytes { bytes, next_offset }), aborted) => {
                        (bytes, next_offset, aborted)
                    }
                    (BatchSelection::Extent(extent), aborted) if extent.has_empty_batch || !aborted.is_empty() => {
                        delivery = BatchDelivery::InMemory;
                        continue;
                    }
                    (selection, _) => return Ok(selection),
                };
            let read_bytes = batches.len();
            let bytes = aborted.filter(batches, request.limit);
            skipped.fetch_add(read_bytes.saturating_sub(bytes.len()), Ordering::Relaxed);
            if !bytes.is_empty() {
                return Ok(ReadOutcome::Bytes { bytes, next_offset }.into());
            }
            // A stretch that ends within the next read is not remembered, so that short ones do not crowd out long ones.
            if from > request.from {
                remember(next_offset);
            }
            from = next_offset;
            if from >= request.limit || skipped.load(Ordering::Relaxed) >= budget {
                break;
            }
            if request.mode == ReadMode::NoWait {
                return Ok(ReadOutcome::WouldBlock.into());
            }
        }
        if from > request.from {
            remember(from);
        }
        Ok(self.pass_hidden(request, from.min(request.limit)).into())
    }

    /// Answers a request whose batches below `next_offset` are all hidden.
    fn pass_hidden(&self, request: &LogRead, next_offset: Offset) -> ReadOutcome {
        let has_room = request.at_least_one || request.max_bytes >= MARKER_BYTES;
        if next_offset <= request.from || !has_room {
            return empty_read(request.from);
        }
        let last = next_offset.saturating_sub(1);
        let epoch = self.shared.epochs.read().at(last).map_or(-1, |(epoch, _)| epoch);
        ReadOutcome::Bytes { bytes: Bytes::copy_from_slice(&placeholder(last, epoch)), next_offset }
    }

    /// Compaction removes aborted batches and their index entries together, so no swap may come between the two reads.
    fn select_with_aborted(
        &self,
        delivery: BatchDelivery,
        request: &LogRead,
    ) -> Result<(BatchSelection, AbortedSet), StoreError> {
        let selection = self.select_for(delivery, request)?;
        let next_offset = match &selection {
            BatchSelection::Extent(extent) => extent.next_offset,
            BatchSelection::Read(ReadOutcome::Bytes { bytes, next_offset }) if !bytes.is_empty() => *next_offset,
            BatchSelection::Read(_) => return Ok((selection, AbortedSet::default())),
        };
        let Some(mut aborted) = self.aborted_entries(request.from, next_offset, request.mode)? else {
            return Ok((ReadOutcome::WouldBlock.into(), AbortedSet::default()));
        };
        if is_in(Bug::EarlierAbortOverlooked) {
            aborted.retain(|txn| txn.first_offset >= request.from);
        }
        Ok((selection, AbortedSet::of(&aborted)))
    }
}
