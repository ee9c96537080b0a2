//! Finds the valid end of a segment after a crash, and classifies the bytes after it.
//!
//! The checksum covers neither the base offset nor the leader epoch, so a stale batch at the wrong position passes it.
//! The scan therefore also checks that offsets and epochs are continuous.

use crate::Offset;
use crate::batch::{self, BatchHeader, HEADER_BYTES};

/// The continuity requirements for the next batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ExpectedBatch {
    /// The exact base offset.
    pub next_offset: Offset,
    /// The minimum leader epoch.
    pub leader_epoch: i32,
}

impl ExpectedBatch {
    /// Returns the requirements for the batch after this one.
    pub fn after(header: &BatchHeader) -> Self {
        Self { next_offset: header.next_offset(), leader_epoch: header.leader_epoch }
    }

    /// Accepts a batch that begins later than expected, if the offsets before it are below `gaps_end`, where compaction
    /// may have removed them.
    #[must_use]
    pub fn across_gap(self, base_offset: Option<Offset>, gaps_end: Offset) -> Self {
        let found = base_offset.filter(|offset| (self.next_offset..gaps_end).contains(offset));
        Self { next_offset: found.unwrap_or(self.next_offset), ..self }
    }
}

/// Why a batch is not accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BatchFlaw {
    /// Fewer bytes than a header.
    ShortHeader,
    /// The length field is too small for a batch.
    BadLength,
    /// The batch goes beyond the end of the file.
    ShortBatch,
    BadMagic,
    WrongOffset,
    /// The leader epoch is lower than an earlier one.
    FallingEpoch,
    /// The leader epoch is higher than any known one, and no later batch confirms it.
    LoneEpoch,
    /// The record count, last offset delta or base offset is negative.
    BadCount,
    BadChecksum,
}

/// What a crash can have done to the bytes after a log's recovery point.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum CrashTail {
    /// The power or a flush may have failed, so any byte that was not flushed may be missing or wrong.
    #[default]
    MayBeTorn,
    /// At most the process was killed. Every write is there, and only the last may be incomplete.
    AsWritten,
}

/// The state of a segment's tail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TailVerdict {
    /// All batches are valid, and the log reaches every offset known to be durable.
    Sound,
    /// The last append did not fully reach the disk. Recovery truncates it.
    TornTail,
    /// A torn tail with valid batches after it, because pages reach the disk in any order. Recovery truncates and
    /// reports it.
    Hole,
    /// Data that was known to be durable is missing. Recovery must not truncate the log.
    Damage,
}

/// Checks everything but the checksum and returns the batch size. `left` counts the bytes from the header to the end of
/// the file.
pub fn check_header(header: &BatchHeader, left: u64, expected: ExpectedBatch) -> Result<usize, BatchFlaw> {
    let size = check_shape(header, left)?;
    if header.base_offset != expected.next_offset {
        return Err(BatchFlaw::WrongOffset);
    }
    if header.leader_epoch < expected.leader_epoch {
        return Err(BatchFlaw::FallingEpoch);
    }
    Ok(size)
}

/// Like [`check_header`], without the continuity checks.
pub fn check_shape(header: &BatchHeader, left: u64) -> Result<usize, BatchFlaw> {
    let size = header.size().ok_or(BatchFlaw::BadLength)?;
    if header.magic != 2 {
        return Err(BatchFlaw::BadMagic);
    }
    if u64::try_from(size).map_or(true, |size| size > left) {
        return Err(BatchFlaw::ShortBatch);
    }
    if header.last_offset_delta < 0 || header.count < 0 || header.base_offset < 0 {
        return Err(BatchFlaw::BadCount);
    }
    Ok(size)
}

pub fn check_sum(header: &BatchHeader, bytes: &[u8]) -> Result<(), BatchFlaw> {
    if batch::checksum(bytes) == header.crc { Ok(()) } else { Err(BatchFlaw::BadChecksum) }
}

/// Fully checks the first batch in `bytes`, which extend to the end of the file.
#[cfg(test)]
pub(crate) fn check_batch(bytes: &[u8], expected: ExpectedBatch) -> Result<(BatchHeader, usize), BatchFlaw> {
    let header = BatchHeader::read(bytes).ok_or(BatchFlaw::ShortHeader)?;
    let left = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
    let size = check_header(&header, left, expected)?;
    check_sum(&header, bytes.get(..size).ok_or(BatchFlaw::ShortBatch)?)?;
    Ok((header, size))
}

/// Classifies a tail whose valid batches end at `next_offset`. `witness` is an offset that the log is known to have
/// reached durably. `more` is true if a valid batch follows the flaw.
pub fn verdict(flaw: Option<BatchFlaw>, next_offset: Offset, witness: Offset, more: bool) -> TailVerdict {
    match flaw {
        _ if next_offset < witness => TailVerdict::Damage,
        None => TailVerdict::Sound,
        Some(_) if more => TailVerdict::Hole,
        Some(_) => TailVerdict::TornTail,
    }
}

/// Searches `window` from position `at` for a plausible header with a base offset of at least `from`. It does not
/// verify the checksum.
pub fn find_candidate(window: &[u8], at: usize, from: Offset) -> Option<(usize, BatchHeader)> {
    let last = window.len().checked_sub(HEADER_BYTES)?;
    (at..=last).find_map(|start| {
        if *window.get(start.saturating_add(16))? != 2 {
            return None;
        }
        let header = BatchHeader::read(window.get(start..)?)?;
        let near = header.base_offset >= from && header.base_offset.saturating_sub(from) <= i64::from(i32::MAX);
        (near && check_shape(&header, u64::MAX).is_ok()).then_some((start, header))
    })
}

/// The maximum number of candidates to checksum, because record data can be full of bytes that look like headers.
pub const MAX_CANDIDATES: usize = 256;

#[cfg(test)]
mod tests;
