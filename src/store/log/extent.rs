//! Zero-copy reads: long runs of batches stay in their file until they are sent.

use std::io;
use std::os::fd::BorrowedFd;
use std::sync::Arc;

use crate::engine::Offset;
use crate::store::StoreError;
use crate::store::disk::File;
use crate::store::log::segment::{Handle, Segment, path_text};
use crate::store::log::window::{View, Walked, Window, as_u64};
use crate::store::log::{LogRead, LogReader, ReadMode, ReadOutcome};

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

/// Whole batches of one segment whose headers were checked. It keeps the file open, so it outlasts the file's removal.
pub struct Extent {
    reader: LogReader,
    segment: Arc<Segment>,
    file: Arc<dyn File>,
    pos: u64,
    /// The length of the batches.
    pub bytes: usize,
    /// The offset after the last batch.
    pub next_offset: Offset,
}

/// Batches in memory or in their file.
pub enum Selection {
    /// The result of an ordinary [`LogReader::read`].
    Read(ReadOutcome),
    /// A run that is long enough to send from the file.
    Extent(Extent),
}

impl From<ReadOutcome> for Selection {
    fn from(outcome: ReadOutcome) -> Self {
        Self::Read(outcome)
    }
}

impl LogReader {
    /// Works like [`read`](Self::read), but leaves a long run of batches in its file if the run is in the page cache.
    pub fn select(&self, request: &LogRead) -> Result<Selection, StoreError> {
        self.at_first_batch(request, |segment, pos| {
            match self.extent(segment, pos, request).inspect_err(|error| self.record_failure(error))? {
                Some(selection) => Ok(selection),
                None => self.read_from(segment, pos, request).map(Selection::Read),
            }
        })
    }

    /// `None` leaves the batches to an ordinary read, which is also the one that reports damage.
    fn extent(&self, segment: &Arc<Segment>, pos: u64, request: &LogRead) -> Result<Option<Selection>, StoreError> {
        let least_end = pos.saturating_add(as_u64(MIN_EXTENT_BYTES));
        if request.max_bytes < MIN_EXTENT_BYTES
            || segment.bytes() < least_end
            || self.end_of_limit(segment, request)? < least_end
        {
            return Ok(None);
        }
        if self.shared.hints.lock().must_copy(segment.id(), pos) {
            return Ok(None);
        }
        let Handle::File(file) = segment.handle(request.mode)? else { return Ok(None) };
        let may_wait = request.mode == ReadMode::Block && !file.supports_nowait();
        let mode = if may_wait { ReadMode::Block } else { ReadMode::NoWait };
        let mut window = Window::new(Arc::clone(&file), segment.path(), segment.bytes(), WIDE_BYTES).mode(mode);
        let cold = || {
            if !file.supports_nowait() {
                return Ok(Some(ReadOutcome::WouldBlock.into()));
            }
            self.shared.hints.lock().cold = (segment.id(), pos..pos.saturating_add(COLD_BYTES).min(segment.bytes()));
            Ok(None)
        };
        let Some((bytes, next_offset)) = whole_batches(&mut window, pos, request)? else {
            return cold();
        };
        if bytes < MIN_EXTENT_BYTES {
            return Ok(None);
        }
        let end = pos.saturating_add(as_u64(bytes));
        match window.view(end.saturating_sub(1), 1)? {
            View::Bytes(_) => {}
            View::Short => return Ok(None),
            View::WouldBlock => return cold(),
        }
        self.shared.hints.lock().record(segment.id(), next_offset, end);
        let (reader, segment) = (self.clone(), Arc::clone(segment));
        Ok(Some(Selection::Extent(Extent { reader, segment, file, pos, bytes, next_offset })))
    }

    fn record_failure(&self, error: &StoreError) {
        if matches!(error, StoreError::Damaged(_)) {
            self.shared.hints.lock().has_failed = true;
        }
    }
}

/// Returns the length of the valid batches from `start` that fit the request, and the offset after them. Returns `None`
/// if a header is not cached.
fn whole_batches(window: &mut Window, start: u64, request: &LogRead) -> Result<Option<(usize, Offset)>, StoreError> {
    let (mut bytes, mut next_offset, mut small_bytes) = (0_usize, request.from, 0_usize);
    loop {
        let pos = start.saturating_add(as_u64(bytes));
        window.set_capacity(small_bytes.saturating_mul(2).clamp(NARROW_BYTES, WIDE_BYTES));
        let (header, size) = match window.walk(pos)? {
            Walked::Batch(header, size) => (header, size),
            Walked::End | Walked::Flawed(_) => break,
            Walked::WouldBlock => return Ok(None),
        };
        let fits = bytes.saturating_add(size) <= request.max_bytes || (bytes == 0 && request.at_least_one);
        if !fits || header.last_offset() >= request.limit {
            break;
        }
        small_bytes = if size < SKIPPED_BYTES { small_bytes.saturating_add(size) } else { 0 };
        (bytes, next_offset) = (bytes.saturating_add(size), header.next_offset());
    }
    Ok(Some((bytes, next_offset)))
}

impl Extent {
    /// Whether compaction has replaced the file, which is then open only for its readers.
    #[must_use]
    pub fn is_replaced(&self) -> bool {
        self.segment.is_replaced()
    }

    /// Sends as much as the socket accepts, after skipping `skip` bytes. It may wait for the device.
    pub fn send_to(&self, socket: BorrowedFd<'_>, skip: usize) -> io::Result<usize> {
        self.file.send_to(socket, self.pos.saturating_add(as_u64(skip)), self.bytes.saturating_sub(skip))
    }

    /// Reads up to `most` bytes after skipping `skip`. The result is empty only if a non-blocking read finds nothing
    /// cached. Fails with `Damaged` if the file is unreadable or has shrunk.
    pub fn read(&self, skip: usize, most: usize, mode: ReadMode) -> Result<Vec<u8>, StoreError> {
        let pos = self.pos.saturating_add(as_u64(skip));
        let mut bytes = vec![0; self.bytes.saturating_sub(skip).min(most)];
        let read = match mode {
            ReadMode::Block => self.file.read_at(&mut bytes, pos),
            ReadMode::NoWait => self.file.read_at_nowait(&mut bytes, pos).map(Option::unwrap_or_default),
        };
        let error = match read {
            Ok(0) if mode == ReadMode::Block => self.segment.damaged(pos, "the file ends within a batch"),
            Ok(read) => {
                bytes.truncate(read);
                return Ok(bytes);
            }
            Err(error) => StoreError::from_read(&format!("{} at byte {pos}", path_text(&self.segment.path())), &error),
        };
        self.reader.record_failure(&error);
        Err(error)
    }
}
