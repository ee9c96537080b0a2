//! Reads a log from any thread, without involving its owner.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use crate::engine::Offset;
use crate::engine::batch::{HEADER_BYTES, Header, marker};
use crate::engine::log::OffsetEntry;
use crate::engine::log::outline::BatchHead;
use crate::engine::log::scan::check_shape;
use crate::engine::partition::Aborted;
use crate::store::StoreError;
use crate::store::log::index_file::Lookup;
use crate::store::log::segment::{Handle, Segment, SegmentId, path_text};
use crate::store::log::window::{View, Walked, Window, as_u64};
use crate::store::log::{ReadMode, SharedLog};

/// The buffer size for finding the first batch of a read.
const LOCATE_BYTES: usize = 8 * 1024;

/// The buffer size for collecting headers. It is small because most of a large batch is skipped.
const HEADS_BYTES: usize = 2 * 1024;

/// A longer search in a sealed segment means that its index has lost entries.
const SUSPICIOUS_WALK_BYTES: u64 = 4 * 1024 * 1024;

/// The number of cached positions. Each sequential consumer needs about one.
const HINTS: usize = 16;

/// A request to read batches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogRead {
    /// The first offset to read. The batch that holds it is returned whole.
    pub from: Offset,
    /// No batch that reaches this offset is returned.
    pub limit: Offset,
    pub max_bytes: usize,
    /// Whether to return the first batch even if it exceeds `max_bytes`.
    pub at_least_one: bool,
    /// The memory limit of the read, which also applies to an oversized first batch.
    pub memory_bytes: usize,
    pub mode: ReadMode,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReadOutcome {
    /// Whole batches from one segment, possibly none.
    Bytes {
        bytes: Bytes,
        /// The offset after the last batch, or the requested offset if there is none.
        next_offset: Offset,
    },
    /// The first batch exceeds `memory_bytes`, so only its header is returned.
    TooLarge(Header),
    /// A non-blocking read did not find the bytes in the page cache.
    WouldBlock,
    /// The offset is below the oldest segment, or its segment has just been removed.
    Gone,
}

/// The reading side of a partition's log. It sees everything that is written, durable or not, so the caller passes the
/// high watermark or the last stable offset as a limit. Its methods are grouped by job:
///
/// * Fetch: first `read` (this file) or its zero-copy form `select` (`extent.rs`). For `read_committed`, `aborted`
///   (this file) follows with the range that was returned.
/// * Offset lookup: `offset_for_timestamp`, `max_timestamp` and `epoch_at` (`timestamps.rs`), and `epoch_end` (this
///   file).
/// * Browsing in the console: `heads` and `aborted_entries` (this file).
/// * Compaction: `compaction_need` and `layout` (`compaction/`).
/// * Size and age: `bytes`, `segment_count` and `expired` (`retention.rs`).
///
/// The groups are independent of each other.
#[derive(Clone)]
pub struct LogReader {
    pub(super) shared: Arc<SharedLog>,
}

enum Located {
    At(u64),
    /// The segment ends before the offset.
    Beyond,
    WouldBlock,
    /// The expected batch is not at this position, so the index is wrong or the segment is damaged.
    BadPosition(u64),
}

impl LogReader {
    pub(super) fn new(shared: Arc<SharedLog>) -> Self {
        Self { shared }
    }

    /// Whether both readers come from the same `Log` value. A reload creates a new one.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.shared, &other.shared)
    }

    /// Closes the files of all segments but the active one. A read in progress keeps its file, and the next one opens it
    /// again.
    pub fn close_sealed_files(&self) {
        self.shared.segments().iter().rev().skip(1).for_each(|segment| segment.close_file());
    }

    /// The base offset of the oldest segment. The log start may be higher.
    #[must_use]
    pub fn first_base(&self) -> Offset {
        self.shared.segments().first().map_or(0, |segment| segment.base)
    }

    /// Returns where the leader epoch `requested` ends (F-752).
    #[must_use]
    pub fn epoch_end(&self, requested: i32, current: i32, end: Offset) -> (i32, Offset) {
        self.shared.epochs.read().end_of(requested, current, end)
    }

    /// Reads whole batches, beginning with the one that holds `from`, from one segment.
    pub fn read(&self, request: &LogRead) -> Result<ReadOutcome, StoreError> {
        self.at_first_batch(request, |segment, pos| self.read_from(segment, pos, request))
    }

    /// Calls `take` with the position of the first requested batch, if there is one.
    pub(super) fn at_first_batch<T: From<ReadOutcome>>(
        &self,
        request: &LogRead,
        take: impl Fn(&Arc<Segment>, u64) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        self.steady(request.mode, || ReadOutcome::WouldBlock.into(), || self.find_first_batch(request, &take))
    }

    fn find_first_batch<T: From<ReadOutcome>>(
        &self,
        request: &LogRead,
        take: impl Fn(&Arc<Segment>, u64) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        if request.from >= request.limit {
            return Ok(empty_read(request.from).into());
        }
        let segments = self.shared.segments();
        let Some(first) = segments.partition_point(|segment| segment.base <= request.from).checked_sub(1) else {
            return Ok(ReadOutcome::Gone.into());
        };
        for (at, segment) in segments.iter().enumerate().skip(first) {
            let sealed = at.saturating_add(1) < segments.len();
            if segment.base >= request.limit {
                break;
            }
            let pos = match self.locate(segment, request, sealed)? {
                Located::At(pos) => pos,
                Located::Beyond => continue,
                Located::WouldBlock => return Ok(ReadOutcome::WouldBlock.into()),
                Located::BadPosition(pos) => return Err(segment.damaged(pos, "not a batch")),
            };
            if segments.get(at.saturating_add(1)).is_some_and(|next| next.base < request.limit) {
                match self.is_emptied(segment, pos, request.mode)? {
                    Lookup::Found(true) => continue,
                    Lookup::Found(false) => {}
                    Lookup::WouldBlock => return Ok(ReadOutcome::WouldBlock.into()),
                }
            }
            return take(segment, pos);
        }
        let gone = segments.get(first).is_some_and(|segment| self.is_removed(segment));
        Ok(T::from(if gone { ReadOutcome::Gone } else { empty_read(request.from) }))
    }

    /// Whether compaction has left only empty batches from `pos` on. They are skipped if more follows, because librdkafka
    /// takes a response without records for a sign that its buffer is too small, and fails after ten of them.
    fn is_emptied(&self, segment: &Segment, mut pos: u64, mode: ReadMode) -> Result<Lookup<bool>, StoreError> {
        if segment.base >= self.shared.progress.lock().gaps_end {
            return Ok(Lookup::Found(false));
        }
        // The read that follows reports a missing file, a flawed batch, or a file that is not open yet.
        let Handle::File(file) = segment.handle(mode)? else { return Ok(Lookup::Found(false)) };
        let mut window = Window::new(file, segment.path(), segment.bytes(), HEADS_BYTES).mode(mode);
        loop {
            match window.walk(pos)? {
                Walked::Batch(header, size) if header.count == 0 => pos = pos.saturating_add(as_u64(size)),
                Walked::Batch(..) | Walked::Flawed(_) => return Ok(Lookup::Found(false)),
                Walked::End => return Ok(Lookup::Found(true)),
                Walked::WouldBlock => return Ok(Lookup::WouldBlock),
            }
        }
    }

    /// Returns the producer id and first offset of each aborted transaction that overlaps `from..upper`, sorted by
    /// offset and without duplicates (T-513, C-06). Returns `None` if it would block. After an error, the records must
    /// not be served either.
    pub fn aborted(
        &self,
        from: Offset,
        upper: Offset,
        mode: ReadMode,
    ) -> Result<Option<Vec<(i64, Offset)>>, StoreError> {
        let Some(entries) = self.aborted_entries(from, upper, mode)? else { return Ok(None) };
        let mut found: Vec<_> = entries.iter().map(|entry| (entry.producer_id, entry.first_offset)).collect();
        found.sort_unstable_by_key(|(producer_id, first_offset)| (*first_offset, *producer_id));
        found.dedup();
        Ok(Some(found))
    }

    /// Returns the index entries behind [`aborted`](Self::aborted), in marker order.
    pub fn aborted_entries(
        &self,
        from: Offset,
        upper: Offset,
        mode: ReadMode,
    ) -> Result<Option<Vec<Aborted>>, StoreError> {
        self.steady(mode, || None, || self.find_aborted(from, upper, mode))
    }

    fn find_aborted(&self, from: Offset, upper: Offset, mode: ReadMode) -> Result<Option<Vec<Aborted>>, StoreError> {
        let segments = self.shared.segments();
        let first = segments.partition_point(|segment| segment.base <= from).saturating_sub(1);
        let mut found = Vec::new();
        let mut is_done = false;
        for segment in segments.iter().skip(first) {
            let mut take = |entry: Aborted| {
                if entry.touches(from, upper) {
                    found.push(entry);
                }
                is_done = entry.ends_search(upper);
                !is_done
            };
            let skips = |entry: &Aborted| entry.last_offset < from;
            match segment.aborted.each_after(segment.disk(), &skips, mode, &mut take)? {
                Lookup::Found(()) if is_done => break,
                Lookup::Found(()) => {}
                Lookup::WouldBlock => return Ok(None),
            }
        }
        Ok(Some(found))
    }

    /// Returns the headers of the first `most` batches that overlap `range`. It blocks. Segments that are removed
    /// meanwhile are skipped, so the caller must check the log start afterward.
    pub fn heads(&self, range: &Range<Offset>, most: usize) -> Result<Vec<BatchHead>, StoreError> {
        self.steady(ReadMode::Block, Vec::new, || self.find_heads(range, most))
    }

    fn find_heads(&self, range: &Range<Offset>, most: usize) -> Result<Vec<BatchHead>, StoreError> {
        let (from, limit) = (range.start, range.end);
        let request =
            LogRead { from, limit, max_bytes: 0, at_least_one: false, memory_bytes: 0, mode: ReadMode::Block };
        let segments = self.shared.segments();
        let first = segments.partition_point(|segment| segment.base <= from).saturating_sub(1);
        let (mut heads, mut next) = (Vec::new(), from);
        for (at, segment) in segments.iter().enumerate().skip(first) {
            if heads.len() >= most || next >= limit {
                break;
            }
            let mut pos = match self.locate(segment, &request, at.saturating_add(1) < segments.len())? {
                Located::At(pos) => pos,
                Located::Beyond | Located::WouldBlock => continue,
                Located::BadPosition(pos) => return Err(segment.damaged(pos, "not a batch")),
            };
            let Handle::File(file) = segment.handle(ReadMode::Block)? else { continue };
            let mut window = Window::new(file, segment.path(), segment.bytes(), HEADS_BYTES);
            while heads.len() < most && next < limit {
                let (header, size) = match window.walk(pos)? {
                    Walked::Batch(header, size) => (header, size),
                    Walked::End | Walked::WouldBlock => break,
                    Walked::Flawed(_) => return Err(segment.damaged(pos, "not a batch")),
                };
                let marker = match header.is_control().then(|| window.view(pos, size)).transpose()? {
                    Some(View::Bytes(batch)) => marker::read(batch).and_then(|marker| marker.outcome),
                    Some(View::Short | View::WouldBlock) | None => None,
                };
                heads.extend((header.base_offset < limit).then_some(BatchHead { header, marker }));
                (pos, next) = (pos.saturating_add(as_u64(size)), header.next_offset());
            }
        }
        Ok(heads)
    }

    fn is_removed(&self, segment: &Arc<Segment>) -> bool {
        self.shared.segments().first().is_none_or(|first| first.base > segment.base)
    }

    /// Finds the batch that holds the requested offset, or the first one after it.
    fn locate(&self, segment: &Arc<Segment>, request: &LogRead, sealed: bool) -> Result<Located, StoreError> {
        if let Some(pos) = self.shared.hints.lock().find(segment.id(), request.from) {
            return Ok(if pos < segment.bytes() { Located::At(pos) } else { Located::Beyond });
        }
        let located = match self.indexed_start(segment, request)? {
            Lookup::WouldBlock => return Ok(Located::WouldBlock),
            Lookup::Found(0) => return self.walk_to(segment, 0, request, sealed),
            Lookup::Found(start) => self.walk_to(segment, start, request, sealed)?,
        };
        match located {
            Located::At(_) | Located::Beyond | Located::WouldBlock => Ok(located),
            Located::BadPosition(_) if request.mode == ReadMode::NoWait => Ok(Located::WouldBlock),
            // The index is only a hint, so the search restarts at the front. The active segment's index is not rebuilt
            // until the segment is sealed.
            Located::BadPosition(_) => {
                if sealed {
                    segment.rebuild_indexes()?;
                }
                self.walk_to(segment, 0, request, sealed)
            }
        }
    }

    fn indexed_start(&self, segment: &Arc<Segment>, request: &LogRead) -> Result<Lookup<u64>, StoreError> {
        if request.from <= segment.base {
            return Ok(Lookup::Found(0));
        }
        let holds = |entry: &OffsetEntry| segment.base.saturating_add(i64::from(entry.relative_offset)) <= request.from;
        match segment.offsets.around(segment.disk(), &holds, request.mode) {
            Ok(Lookup::Found((Some(entry), _))) => Ok(Lookup::Found(u64::try_from(entry.position).unwrap_or(0))),
            Ok(Lookup::Found((None, _))) => Ok(Lookup::Found(0)),
            Ok(Lookup::WouldBlock) => Ok(Lookup::WouldBlock),
            // An unreadable index only costs a search from the front.
            Err(StoreError::Damaged(_)) => Ok(Lookup::Found(0)),
            Err(error) => Err(error),
        }
    }

    fn walk_to(
        &self,
        segment: &Arc<Segment>,
        start: u64,
        request: &LogRead,
        sealed: bool,
    ) -> Result<Located, StoreError> {
        let file = match segment.handle(request.mode)? {
            Handle::File(file) => file,
            Handle::WouldBlock => return Ok(Located::WouldBlock),
            Handle::Gone => return Ok(Located::Beyond),
        };
        let mut window = Window::new(file, segment.path(), segment.bytes(), LOCATE_BYTES).mode(request.mode);
        let mut pos = start;
        loop {
            let (header, size) = match window.walk(pos)? {
                Walked::Batch(header, size) => (header, size),
                // An index entry that points past the end must not make the reader skip the rest of the segment.
                Walked::End if pos == start && start > 0 => return Ok(Located::BadPosition(pos)),
                Walked::End => return Ok(Located::Beyond),
                Walked::WouldBlock => return Ok(Located::WouldBlock),
                Walked::Flawed(_) => return Ok(Located::BadPosition(pos)),
            };
            if pos == start && start > 0 && header.base_offset > request.from {
                return Ok(Located::BadPosition(pos));
            }
            if header.last_offset() >= request.from {
                if sealed && request.mode == ReadMode::Block && pos.saturating_sub(start) > SUSPICIOUS_WALK_BYTES {
                    segment.rebuild_indexes()?;
                }
                return Ok(Located::At(pos));
            }
            pos = pos.saturating_add(as_u64(size));
        }
    }

    pub(super) fn read_from(
        &self,
        segment: &Arc<Segment>,
        pos: u64,
        request: &LogRead,
    ) -> Result<ReadOutcome, StoreError> {
        let file = match segment.handle(request.mode)? {
            Handle::File(file) => file,
            Handle::WouldBlock => return Ok(ReadOutcome::WouldBlock),
            Handle::Gone => return Ok(ReadOutcome::Gone),
        };
        let end = segment.bytes();
        let below_limit = self.end_of_limit(segment, request)?.min(end);
        let in_range = usize::try_from(below_limit.max(pos).saturating_sub(pos)).unwrap_or(usize::MAX);
        let in_file = usize::try_from(end.saturating_sub(pos)).unwrap_or(usize::MAX);
        let wanted = request.max_bytes.min(request.memory_bytes).min(in_range).max(HEADER_BYTES).min(in_file);
        let mut piece = ReadBuffer { file: &*file, segment, pos, mode: request.mode, bytes: vec![0; wanted] };
        if !piece.fill(0)? {
            return Ok(ReadOutcome::WouldBlock);
        }
        let mut cut = whole_batches(&piece.bytes, request.limit, request.max_bytes);
        if let BatchPrefix::Incomplete { size } = cut {
            let within = as_u64(size) <= end.saturating_sub(pos);
            if !within || (!request.at_least_one && size > request.max_bytes) {
                return if within { Ok(empty_read(request.from)) } else { Err(segment.damaged(pos, "not a batch")) };
            }
            if size > request.memory_bytes
                && let Some(header) = Header::read(&piece.bytes)
            {
                return Ok(ReadOutcome::TooLarge(header));
            }
            if !piece.grow(size)? {
                return Ok(ReadOutcome::WouldBlock);
            }
            cut = whole_batches(&piece.bytes, request.limit, size);
        }
        match cut {
            BatchPrefix::Whole { bytes: 0, .. } => Ok(empty_read(request.from)),
            BatchPrefix::Whole { bytes, next_offset } => {
                self.shared.hints.lock().record(segment.id(), next_offset, pos.saturating_add(as_u64(bytes)));
                // The unused memory is released now, because a response may wait a long time for its client.
                piece.bytes.truncate(bytes);
                piece.bytes.shrink_to_fit();
                Ok(ReadOutcome::Bytes { bytes: Bytes::from(piece.bytes), next_offset })
            }
            BatchPrefix::Incomplete { .. } if request.mode == ReadMode::NoWait => Ok(ReadOutcome::WouldBlock),
            BatchPrefix::Incomplete { .. } | BatchPrefix::Flawed => Err(segment.damaged(pos, "not a batch")),
        }
    }

    /// Returns an upper bound for the end of the batches below the limit. It only avoids reading too much, so it does
    /// not read the index file.
    pub(super) fn end_of_limit(&self, segment: &Arc<Segment>, request: &LogRead) -> Result<u64, StoreError> {
        if let Some(pos) = self.shared.hints.lock().find(segment.id(), request.limit) {
            return Ok(pos);
        }
        let holds = |entry: &OffsetEntry| segment.base.saturating_add(i64::from(entry.relative_offset)) < request.limit;
        match segment.offsets.around(segment.disk(), &holds, ReadMode::NoWait)? {
            Lookup::Found((_, Some(entry))) => Ok(u64::try_from(entry.position).unwrap_or(u64::MAX)),
            Lookup::Found((_, None)) | Lookup::WouldBlock => Ok(u64::MAX),
        }
    }
}

/// The bytes read from a segment, starting at `pos`.
struct ReadBuffer<'a> {
    file: &'a dyn crate::store::disk::File,
    segment: &'a Segment,
    pos: u64,
    mode: ReadMode,
    bytes: Vec<u8>,
}

impl ReadBuffer<'_> {
    /// Fills the buffer after its first `have` bytes. Returns false if that would block.
    fn fill(&mut self, have: usize) -> Result<bool, StoreError> {
        let at = self.pos.saturating_add(as_u64(have));
        let rest = self.bytes.get_mut(have..).unwrap_or_default();
        let read = match self.mode {
            ReadMode::Block => self.file.read_at(rest, at).map(Some),
            ReadMode::NoWait => self.file.read_at_nowait(rest, at),
        };
        let read = read.map_err(|error| {
            StoreError::from_read(&format!("{} at byte {at}", path_text(&self.segment.path())), &error)
        })?;
        self.bytes.truncate(have.saturating_add(read.unwrap_or(0)));
        Ok(read.is_some())
    }

    fn grow(&mut self, size: usize) -> Result<bool, StoreError> {
        let have = self.bytes.len().min(size);
        self.bytes.resize(size, 0);
        self.fill(have)
    }
}

enum BatchPrefix {
    /// The first `bytes` are whole batches below the limit.
    Whole { bytes: usize, next_offset: Offset },
    /// The first batch is longer than what was read.
    Incomplete { size: usize },
    /// There is no batch at the front.
    Flawed,
}

fn whole_batches(bytes: &[u8], limit: Offset, max_bytes: usize) -> BatchPrefix {
    let (mut end, mut next_offset) = (0_usize, 0);
    while let Some(header) = bytes.get(end..).and_then(Header::read) {
        let Ok(size) = check_shape(&header, u64::MAX) else {
            return if end == 0 { BatchPrefix::Flawed } else { BatchPrefix::Whole { bytes: end, next_offset } };
        };
        let after = end.saturating_add(size);
        if header.last_offset() >= limit {
            return BatchPrefix::Whole { bytes: end, next_offset };
        }
        if after > bytes.len() || after > max_bytes {
            return if end == 0 {
                BatchPrefix::Incomplete { size }
            } else {
                BatchPrefix::Whole { bytes: end, next_offset }
            };
        }
        end = after;
        next_offset = header.next_offset();
    }
    if end == 0 {
        BatchPrefix::Incomplete { size: HEADER_BYTES }
    } else {
        BatchPrefix::Whole { bytes: end, next_offset }
    }
}

fn empty_read(from: Offset) -> ReadOutcome {
    ReadOutcome::Bytes { bytes: Bytes::new(), next_offset: from }
}

/// Caches where recent reads ended, so that a sequential consumer needs no index. Batches never move within a
/// segment, so entries stay valid.
#[derive(Default)]
pub(super) struct Hints {
    positions: [Option<(SegmentId, Offset, u64)>; HINTS],
    next: usize,
    /// A read of an extent has failed. Later reads are copied, because a response cannot report an error once it is
    /// being sent.
    pub(super) has_failed: bool,
    /// A segment, and its bytes that were last found missing from the page cache.
    pub(super) cold: (SegmentId, Range<u64>),
}

impl Hints {
    pub(super) fn must_copy(&mut self, segment: SegmentId, pos: u64) -> bool {
        let is_cold = self.cold.0 == segment && self.cold.1.contains(&pos);
        if is_cold {
            // The reader has brought the earlier bytes into the cache.
            self.cold.1.start = pos;
        }
        self.has_failed || is_cold
    }

    fn find(&self, segment: SegmentId, offset: Offset) -> Option<u64> {
        let known = |hint: &&(SegmentId, Offset, u64)| hint.0 == segment && hint.1 == offset;
        self.positions.iter().flatten().find(known).map(|(_, _, pos)| *pos)
    }

    pub(super) fn record(&mut self, segment: SegmentId, offset: Offset, pos: u64) {
        if self.find(segment, offset).is_some() {
            return;
        }
        if let Some(hint) = self.positions.get_mut(self.next) {
            *hint = Some((segment, offset, pos));
        }
        self.next = self.next.wrapping_add(1) % HINTS;
    }
}
