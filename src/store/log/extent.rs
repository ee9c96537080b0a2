//! Zero-copy reads: long runs of batches stay in their file until they are sent.
//!
//! A run is verified before it is selected, unless [`Checked`](super::checked::Checked) remembers it. If any of it comes
//! from the device after that, it is verified again before its last byte is sent. No client uses an incomplete response.

use std::io;
use std::os::fd::BorrowedFd;
use std::sync::Arc;

use super::reader::ColdBytes;
use oncelog_engine::Offset;
use oncelog_engine::batch::BatchHeader;

use crate::StoreError;
use crate::disk::File;
use crate::log::chain::{Chain, Next};
use crate::log::checked::Generation;
use crate::log::index_file::Lookup;
use crate::log::segment::{Segment, path_text};
use crate::log::window::{Peeked, Walked, Window, as_u64};
use crate::log::{LogRead, LogReader, ReadMode, ReadOutcome};

/// Fewer bytes than this are copied, which is cheaper than handing them to another thread.
const MIN_EXTENT_BYTES: usize = 256 << 10;

/// From this size on, a system call for the next header costs less than reading through the batch.
const SKIPPED_BYTES: usize = 4 << 10;

/// The initial buffer of a header scan holds a marker and the header after it.
const NARROW_BYTES: usize = 256;

/// The buffer grows to this size while batches are small.
const WIDE_BYTES: usize = 128 << 10;

/// After a miss in the page cache, this many bytes are copied. Jumping from header to header would defeat read-ahead.
const COLD_BYTES: u64 = 256 << 20;

/// Whole batches of one segment that were verified. It keeps the file open, so it outlasts the file's removal.
pub struct SegmentExtent {
    reader: LogReader,
    segment: Arc<Segment>,
    file: Arc<dyn File>,
    pos: u64,
    /// The batches are known to be sound for as long as the segment has this generation.
    verified_in: Generation,
    /// See [`add_header`].
    headers_sum: u32,
    /// The read that a sequential consumer makes next.
    following: LogRead,
    /// Whether compaction has left one of them without records.
    pub(super) has_empty_batch: bool,
    /// The length of the batches.
    pub bytes: usize,
    /// The offset after the last batch.
    pub next_offset: Offset,
}

/// Batches in memory or in their file.
pub enum BatchSelection {
    /// The result of an ordinary [`LogReader::read`].
    Read(ReadOutcome),
    /// A run that is long enough to send from the file.
    Extent(SegmentExtent),
}

impl From<ReadOutcome> for BatchSelection {
    fn from(outcome: ReadOutcome) -> Self {
        Self::Read(outcome)
    }
}

impl LogReader {
    /// Works like [`read`](Self::read), but leaves a long run of batches in its file if the run is in the page cache.
    pub fn select(&self, request: &LogRead) -> Result<BatchSelection, StoreError> {
        self.at_first_batch(request, |mut chain, request| {
            let start = (chain.pos, chain.reached);
            if let Some(selection) = self.extent(&mut chain, request)? {
                return Ok(selection);
            }
            (chain.pos, chain.reached) = start;
            self.read_from(chain, request).map(BatchSelection::Read)
        })
    }

    /// Verifies the run that [`select`](Self::select) would leave in its file, if it is cached. Damage is left to the
    /// read that reaches it.
    pub fn verify_ahead(&self, request: &LogRead) -> Result<(), StoreError> {
        let verify = |mut chain, request: &LogRead| {
            Ok(self.extent(&mut chain, request)?.unwrap_or(ReadOutcome::WouldBlock.into()))
        };
        self.at_first_batch(request, verify).map(drop)
    }

    /// `None` leaves the batches to an ordinary read, which is also the one that reports damage.
    fn extent(&self, chain: &mut Chain, request: &LogRead) -> Result<Option<BatchSelection>, StoreError> {
        let segment = &chain.segment;
        let pos = chain.pos;
        let least_end = pos.saturating_add(as_u64(MIN_EXTENT_BYTES));
        if request.max_bytes < MIN_EXTENT_BYTES
            || segment.bytes() < least_end
            || self.end_of_limit(segment, request)? < least_end
            || self.shared.hints.lock().must_copy(segment.id(), pos)
        {
            return Ok(None);
        }
        let (checked_end, verified_in) = segment.checked.end_from(pos);
        let may_wait = request.mode == ReadMode::Block && !chain.file.supports_nowait();
        let mut window = chain.window(WIDE_BYTES).mode(if may_wait { ReadMode::Block } else { ReadMode::NoWait });
        let run = match scan_run(chain, &mut window, checked_end, request) {
            Ok(run) => run,
            Err(error @ StoreError::Damaged(_)) => {
                self.record_failure(&error);
                return Ok(None);
            }
            Err(error) => return Err(error),
        };
        let segment = Arc::clone(&chain.segment);
        let file = Arc::clone(&chain.file);
        match run {
            Run::Sound { bytes, headers_sum, has_empty_batch } => {
                segment.checked.add_verified(pos..chain.pos, verified_in);
                self.shared.hints.lock().record(segment.id(), chain.reached, chain.pos);
                let reader = self.clone();
                let next_offset = chain.reached;
                let following = LogRead { from: next_offset, mode: ReadMode::Block, ..*request };
                let extent = SegmentExtent {
                    reader,
                    segment,
                    file,
                    pos,
                    verified_in,
                    headers_sum,
                    following,
                    has_empty_batch,
                    bytes,
                    next_offset,
                };
                Ok(Some(BatchSelection::Extent(extent)))
            }
            Run::Short => Ok(None),
            Run::Cold if file.supports_nowait() => {
                let range = pos..pos.saturating_add(COLD_BYTES).min(segment.bytes());
                self.shared.hints.lock().cold = ColdBytes { segment: segment.id(), range };
                Ok(None)
            }
            Run::Cold | Run::Unverified => Ok(Some(ReadOutcome::WouldBlock.into())),
        }
    }

    fn record_failure(&self, error: &StoreError) {
        if matches!(error, StoreError::Damaged(_)) {
            self.shared.hints.lock().has_failed = true;
        }
    }
}

/// The batches that fit a request.
enum Run {
    Sound {
        bytes: usize,
        headers_sum: u32,
        has_empty_batch: bool,
    },
    /// They are too few to be worth sending from the file.
    Short,
    /// They are not all in the page cache.
    Cold,
    /// They must be verified, which takes too long for a caller that may not wait.
    Unverified,
}

/// Passes the batches that fit the request. The checksums of those up to `checked_end` are not verified again.
fn scan_run(chain: &mut Chain, window: &mut Window, checked_end: u64, request: &LogRead) -> Result<Run, StoreError> {
    let mut bytes = 0_usize;
    let mut headers_sum = 0_u32;
    let mut small_bytes = 0_usize;
    let mut has_empty_batch = false;
    loop {
        let is_checked = chain.pos < checked_end;
        let reads_all = !is_checked && request.mode == ReadMode::Block;
        let capacity = if reads_all { WIDE_BYTES } else { small_bytes.saturating_mul(2) };
        window.set_capacity(capacity.clamp(NARROW_BYTES, WIDE_BYTES));
        let (header, size) = match chain.next(window)? {
            Next::Batch(header, size) => (header, size),
            Next::End => break,
            Next::WouldBlock => return Ok(Run::Cold),
        };
        let fits = bytes.saturating_add(size) <= request.max_bytes || (bytes == 0 && request.at_least_one);
        if !fits || header.last_offset() >= request.limit {
            break;
        }
        if chain.pos.saturating_add(as_u64(size)) > checked_end {
            if request.mode == ReadMode::NoWait {
                return Ok(Run::Unverified);
            }
            if chain.verify(window, &header, size)? == Lookup::WouldBlock {
                return Ok(Run::Cold);
            }
        }
        small_bytes = if size < SKIPPED_BYTES { small_bytes.saturating_add(size) } else { 0 };
        bytes = bytes.saturating_add(size);
        headers_sum = add_header(headers_sum, &header);
        has_empty_batch |= header.count == 0;
        chain.pass(&header, size);
    }
    if bytes < MIN_EXTENT_BYTES {
        return Ok(Run::Short);
    }
    Ok(match window.view(chain.pos.saturating_sub(1), 1)? {
        Peeked::Bytes(_) => Run::Sound { bytes, headers_sum, has_empty_batch },
        Peeked::Short => Run::Short,
        Peeked::WouldBlock => Run::Cold,
    })
}

/// Extends a checksum by the fields that a batch's own leaves out.
fn add_header(sum: u32, header: &BatchHeader) -> u32 {
    let sum = crc32c::crc32c_append(sum, &header.base_offset.to_be_bytes());
    crc32c::crc32c_append(sum, &header.leader_epoch.to_be_bytes())
}

impl SegmentExtent {
    /// Whether the file has left the log, and is open only for its readers.
    pub fn is_removed(&self) -> bool {
        self.segment.is_removed()
    }

    /// Returns the read that follows this one, if its batches are still to be verified.
    pub fn unverified_next(&self) -> Option<(LogReader, LogRead)> {
        let end = self.pos.saturating_add(as_u64(self.bytes));
        let is_unverified = end < self.segment.bytes() && self.segment.checked.end_from(end).0 == end;
        (is_unverified && self.following.from < self.following.limit).then(|| (self.reader.clone(), self.following))
    }

    /// Sends as much as the socket accepts, after skipping `skip` bytes. It may wait for the device.
    pub fn send_to(&self, socket: BorrowedFd<'_>, skip: usize) -> io::Result<usize> {
        let pos = self.pos.saturating_add(as_u64(skip));
        let left = self.bytes.saturating_sub(skip);
        if left == 1 {
            // Reading the last byte finds out whether its page is still cached, and verifies the batches if necessary.
            self.read(skip, 1, ReadMode::Block).map_err(io::Error::other)?;
        }
        let len = if left > 1 { left - 1 } else { left };
        self.segment.checked.watch(&*self.file, || self.file.send_to(socket, pos, len))
    }

    /// Reads up to `most` bytes after skipping `skip`. The result is empty only if a non-blocking read would have to
    /// wait. Fails with `Damaged` if the file is unreadable or has shrunk, and before the last byte if it has changed.
    pub fn read(&self, skip: usize, most: usize, mode: ReadMode) -> Result<Vec<u8>, StoreError> {
        self.read_verified(skip, most, mode).inspect_err(|error| self.reader.record_failure(error))
    }

    fn read_verified(&self, skip: usize, most: usize, mode: ReadMode) -> Result<Vec<u8>, StoreError> {
        let segment = &self.segment;
        let pos = self.pos.saturating_add(as_u64(skip));
        let mut bytes = vec![0; self.bytes.saturating_sub(skip).min(most)];
        let read = segment
            .checked
            .read(&*self.file, &mut bytes, pos, mode)
            .map_err(|error| StoreError::from_read(&format!("{} at byte {pos}", path_text(&segment.path())), &error))?;
        bytes.truncate(read.unwrap_or(0));
        if bytes.is_empty() && mode == ReadMode::Block {
            return Err(segment.damaged(pos, "the file ends within a batch"));
        }
        if skip.saturating_add(bytes.len()) == self.bytes && segment.checked.generation() != self.verified_in {
            match mode {
                ReadMode::NoWait => bytes.clear(),
                ReadMode::Block => self.verify_again()?,
            }
        }
        Ok(bytes)
    }

    /// Verifies the batches as they are in the page cache now, which is how they were sent.
    fn verify_again(&self) -> Result<(), StoreError> {
        let mut window = self.segment.window_on(Arc::clone(&self.file), WIDE_BYTES);
        let mut pos = self.pos;
        let end = self.pos.saturating_add(as_u64(self.bytes));
        let mut headers_sum = 0_u32;
        while pos < end {
            let Walked::Batch(header, size) = window.walk(pos)? else { break };
            window.verify(pos, &header, size)?;
            pos = pos.saturating_add(as_u64(size));
            headers_sum = add_header(headers_sum, &header);
        }
        if (pos, headers_sum) == (end, self.headers_sum) {
            return Ok(());
        }
        Err(self.segment.damaged(self.pos, &format!("a batch header before byte {end} has changed")))
    }
}
