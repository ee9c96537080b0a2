//! Reads a log from any thread, without involving its owner.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use oncelog_engine::Offset;
use oncelog_engine::batch::{BatchHeader, HEADER_BYTES, marker};
use oncelog_engine::fetch::committed::AbortedOffsetRanges;
use oncelog_engine::log::OffsetEntry;
use oncelog_engine::log::outline::BatchHead;
use oncelog_engine::partition::AbortedTxn;

use crate::StoreError;
use crate::log::chain::{Chain, Next};
use crate::log::index_file::Lookup;
use crate::log::locate::Located;
use crate::log::segment::{Segment, SegmentId, WALK_BYTES, path_text};
use crate::log::window::{Peeked, as_u64};
use crate::log::{ReadMode, SharedLog};

/// The buffer size for collecting headers. It is small because most of a large batch is skipped.
const HEADS_BYTES: usize = 2 * 1024;

/// A longer first batch is verified before memory is reserved for it, because its length may be damaged.
const PLAUSIBLE_BATCH_BYTES: usize = 4 * 1024 * 1024;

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
    TooLarge(BatchHeader),
    /// A non-blocking read did not find the bytes in the page cache.
    WouldBlock,
    /// The offset is below the oldest segment, or its segment has just been removed.
    Gone,
}

#[allow(clippy::large_enum_variant, reason = "as in `Located`")]
enum FirstBatch {
    /// The position of the batch, and the request that begins there.
    At(Chain, LogRead),
    Absent,
    WouldBlock,
    Gone,
}

/// The reading side of a partition's log. It sees everything that is written, durable or not, so the caller passes the
/// high watermark or the last stable offset as a limit. Its methods are grouped by job:
///
/// * Fetch: first `read` (this file) or its zero-copy form `select` (`extent.rs`). For `read_committed`, `aborted`
///   (this file) follows with the range that was returned. A topic that hides aborted batches is read with
///   `select_committed` (`committed.rs`) instead.
/// * Offset lookup: `offset_for_timestamp`, `max_timestamp` and `epoch_at` (`timestamps.rs`), and `epoch_end` (this
///   file).
/// * Browsing in the console: `heads` and `aborted_entries` (this file).
/// * Compaction: `compaction_need` and `layout` (`compaction/`).
/// * The gaps of restores: `restore_gaps`, `visible_end` and `refuses` (`restore_gaps.rs`).
/// * Size and age: `bytes`, `segment_count` and `expired` (`retention.rs`).
///
/// The groups are independent of each other. A read returns only verified batches (`chain.rs`). It stops before a damaged
/// one, and fails if that is its first.
#[derive(Clone)]
pub struct LogReader {
    pub(super) shared: Arc<SharedLog>,
}

impl LogReader {
    pub(super) fn new(shared: Arc<SharedLog>) -> Self {
        Self { shared }
    }

    /// Whether both readers come from the same `Log` value. A reload creates a new one.
    pub fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.shared, &other.shared)
    }

    /// Closes the files of all segments but the active one. A read in progress keeps its file, and the next one opens it
    /// again.
    pub fn close_sealed_files(&self) {
        self.shared.segments().iter().rev().skip(1).for_each(|segment| segment.close_file());
    }

    /// Whether the active segment holds a file that was neither read nor written since the previous call.
    pub fn has_idle_file(&self) -> bool {
        self.shared.segments().last().is_some_and(|segment| segment.is_idle())
    }

    /// Makes the next reads verify their batches again. The broker cannot see another program load a page from the
    /// device.
    pub fn forget_checks(&self) {
        self.shared.segments().iter().for_each(|segment| segment.checked.forget());
    }

    /// The base offset of the oldest segment. The log start may be higher.
    pub(crate) fn first_base(&self) -> Offset {
        self.shared.segments().first().map_or(0, |segment| segment.base)
    }

    /// The offset after the last batch that was appended, durable or not.
    pub fn written_end(&self) -> Offset {
        self.shared.written_end.load(std::sync::atomic::Ordering::Acquire)
    }

    /// Returns where the leader epoch `requested` ends (F-752).
    pub fn epoch_end(&self, requested: i32, current: i32, end: Offset) -> (i32, Offset) {
        self.shared.epochs.read().end_of(requested, current, end)
    }

    /// Reads whole batches, beginning with the one that holds `from`, from one segment.
    pub fn read(&self, request: &LogRead) -> Result<ReadOutcome, StoreError> {
        self.at_first_batch(request, |chain, request| self.read_from(chain, request))
    }

    /// Calls `take` with the position of the first requested batch, if there is one. The request that it gets is cut to the
    /// offsets between the gaps of restores, so no reader gets a batch inside one.
    pub(super) fn at_first_batch<T: From<ReadOutcome>>(
        &self,
        request: &LogRead,
        take: impl Fn(Chain, &LogRead) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let found = || match self.find_outside_gaps(request)? {
            FirstBatch::At(chain, request) => take(chain, &request),
            FirstBatch::Absent => Ok(empty_read(request.from).into()),
            FirstBatch::WouldBlock => Ok(ReadOutcome::WouldBlock.into()),
            FirstBatch::Gone => Ok(ReadOutcome::Gone.into()),
        };
        self.steady(request.mode, || ReadOutcome::WouldBlock.into(), found)
    }

    fn find_outside_gaps(&self, request: &LogRead) -> Result<FirstBatch, StoreError> {
        let mut from = request.from;
        loop {
            let stretch = self.shared.restore_gaps.read().stretch_from(from);
            let (mut chain, part) = match self.find_first_batch(&LogRead { from: stretch.start, ..*request })? {
                FirstBatch::At(chain, part) if stretch.end < request.limit => (chain, part),
                found @ (FirstBatch::At(..) | FirstBatch::Absent | FirstBatch::WouldBlock | FirstBatch::Gone) => {
                    return Ok(found);
                }
            };
            // Compaction may have left no batch before the gap.
            if chain.end.is_none_or(|end| end > stretch.end) {
                match chain.next(&mut chain.window(HEADER_BYTES).mode(request.mode))? {
                    Next::Batch(header, _) if header.base_offset >= stretch.end => {
                        from = stretch.end;
                        continue;
                    }
                    Next::WouldBlock => return Ok(FirstBatch::WouldBlock),
                    Next::Batch(..) | Next::End => {}
                }
            }
            return Ok(FirstBatch::At(chain, LogRead { limit: stretch.end, ..part }));
        }
    }

    fn find_first_batch(&self, request: &LogRead) -> Result<FirstBatch, StoreError> {
        if request.from >= request.limit {
            return Ok(FirstBatch::Absent);
        }
        let segments = self.shared.segments();
        let Some(first) = segments.partition_point(|segment| segment.base <= request.from).checked_sub(1) else {
            return Ok(FirstBatch::Gone);
        };
        for (at, segment) in segments.iter().enumerate().skip(first) {
            if segment.base >= request.limit {
                break;
            }
            let end = segments.get(at.saturating_add(1)).map(|next| next.base);
            let mut chain = match self.locate(segment, end, request.from, request.mode)? {
                Located::At(chain) => chain,
                Located::Beyond => continue,
                Located::WouldBlock => return Ok(FirstBatch::WouldBlock),
                Located::Gone => return Ok(FirstBatch::Gone),
            };
            if end.is_none_or(|end| end >= request.limit) || !self.is_emptied(&mut chain) {
                return Ok(FirstBatch::At(chain, *request));
            }
        }
        let is_gone = segments.get(first).is_some_and(|segment| segment.is_removed());
        Ok(if is_gone { FirstBatch::Gone } else { FirstBatch::Absent })
    }

    /// Whether compaction has left only empty batches from here on. They are skipped if more follows, because librdkafka
    /// takes a response without records for a sign that its buffer is too small, and fails after ten of them.
    fn is_emptied(&self, chain: &mut Chain) -> bool {
        if chain.segment.base >= self.shared.progress.lock().gaps_end {
            return false;
        }
        let start = (chain.pos, chain.reached);
        let mut window = chain.window(HEADS_BYTES);
        loop {
            match chain.next(&mut window) {
                Ok(Next::Batch(header, size))
                    if header.count == 0 && chain.verify(&mut window, &header, size).is_ok() =>
                {
                    chain.pass(&header, size);
                }
                Ok(Next::End) => return true,
                // The read that follows reports an error.
                Ok(Next::Batch(..) | Next::WouldBlock) | Err(_) => break,
            }
        }
        (chain.pos, chain.reached) = start;
        false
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
        Ok(self.aborted_entries(from, upper, mode)?.as_deref().map(AbortedTxn::listed))
    }

    /// Returns the index entries for [`aborted`](Self::aborted), in marker order.
    pub fn aborted_entries(
        &self,
        from: Offset,
        upper: Offset,
        mode: ReadMode,
    ) -> Result<Option<Vec<AbortedTxn>>, StoreError> {
        self.steady(mode, || None, || self.find_aborted(from, upper, mode))
    }

    fn find_aborted(&self, from: Offset, upper: Offset, mode: ReadMode) -> Result<Option<Vec<AbortedTxn>>, StoreError> {
        let segments = self.shared.segments();
        let first = segments.partition_point(|segment| segment.base <= from).saturating_sub(1);
        let mut found = Vec::new();
        let mut is_done = false;
        for segment in segments.iter().skip(first) {
            let mut take = |entry: AbortedTxn| {
                if entry.touches(from, upper) {
                    found.push(entry);
                }
                is_done = entry.ends_search(upper);
                !is_done
            };
            let skips = |entry: &AbortedTxn| entry.last_offset < from;
            match segment.aborted.each_after(segment.disk(), &skips, mode, &mut take)? {
                Lookup::Found(()) if is_done => break,
                Lookup::Found(()) => {}
                Lookup::WouldBlock => return Ok(None),
            }
        }
        Ok(Some(found))
    }

    /// Returns the headers of the first `most` batches that overlap `range`. It blocks. Segments that are removed
    /// meanwhile are skipped, so the caller must check the log start afterward. Checksums are verified only for markers
    /// and other short batches. Batches in the gap of a restore are left out.
    pub fn heads(&self, range: &Range<Offset>, most: usize) -> Result<Vec<BatchHead>, StoreError> {
        self.steady(ReadMode::Block, Vec::new, || self.find_heads(range, most))
    }

    fn find_heads(&self, range: &Range<Offset>, most: usize) -> Result<Vec<BatchHead>, StoreError> {
        let from = range.start;
        let limit = range.end;
        let segments = self.shared.segments();
        let first = segments.partition_point(|segment| segment.base <= from).saturating_sub(1);
        let mut heads = Vec::new();
        let mut next = from;
        let gaps = self.restore_gaps();
        for (at, segment) in segments.iter().enumerate().skip(first) {
            if heads.len() >= most || next >= limit {
                break;
            }
            let end = segments.get(at.saturating_add(1)).map(|next| next.base);
            let Located::At(mut chain) = self.locate(segment, end, from, ReadMode::Block)? else { continue };
            let mut window = chain.window(HEADS_BYTES);
            while heads.len() < most && next < limit {
                let Next::Batch(header, size) = chain.next(&mut window)? else { break };
                if header.is_control() || header.count == 0 || size <= HEADS_BYTES {
                    chain.verify(&mut window, &header, size)?;
                }
                let marker = match header.is_control().then(|| window.view(chain.pos, size)).transpose()? {
                    Some(Peeked::Bytes(batch)) => marker::read(batch).and_then(|marker| marker.outcome),
                    Some(Peeked::Short | Peeked::WouldBlock) | None => None,
                };
                if header.base_offset < limit && !gaps.contains(header.base_offset) {
                    heads.push(BatchHead { header, marker });
                }
                chain.pass(&header, size);
                next = chain.reached;
            }
        }
        Ok(heads)
    }

    pub(super) fn read_from(&self, mut chain: Chain, request: &LogRead) -> Result<ReadOutcome, StoreError> {
        let pos = chain.pos;
        let end = chain.segment.bytes();
        let below_limit = self.end_of_limit(&chain.segment, request)?.min(end);
        let in_range = usize::try_from(below_limit.saturating_sub(pos)).unwrap_or(usize::MAX);
        let in_file = usize::try_from(end.saturating_sub(pos)).unwrap_or(usize::MAX);
        let wanted = request.max_bytes.min(request.memory_bytes).min(in_range).max(HEADER_BYTES).min(in_file);
        let mut bytes = Vec::new();
        read_more(&chain, &mut bytes, wanted, request.mode)?;
        let Some(first) = BatchHeader::read(&bytes) else { return cut_short(&chain, request.mode) };
        let size = chain.check(&first)?;
        if first.base_offset >= request.limit || (size > request.max_bytes && !request.at_least_one) {
            return Ok(empty_read(request.from));
        }
        // A damaged header must not pass for a reason to return no records.
        let once_verified =
            |outcome| match chain.verify(&mut chain.window(WALK_BYTES).mode(request.mode), &first, size)? {
                Lookup::Found(()) => Ok(outcome),
                Lookup::WouldBlock => Ok(ReadOutcome::WouldBlock),
            };
        if first.last_offset() >= request.limit {
            return once_verified(empty_read(request.from));
        }
        if size > request.memory_bytes {
            let outcome = ReadOutcome::TooLarge(first);
            return if size > PLAUSIBLE_BATCH_BYTES { once_verified(outcome) } else { Ok(outcome) };
        }
        read_more(&chain, &mut bytes, size, request.mode)?;
        let Some(batch) = bytes.get(..size) else { return cut_short(&chain, request.mode) };
        chain.verify_bytes(&first, batch)?;
        chain.pass(&first, size);
        let mut taken = size;
        while let Some(size) = bytes.get(taken..).and_then(|rest| take_batch(&mut chain, rest, request.limit)) {
            taken = taken.saturating_add(size);
        }
        self.shared.hints.lock().record(chain.segment.id(), chain.reached, chain.pos);
        // The unused memory is released now, because a response may wait a long time for its client.
        bytes.truncate(taken);
        bytes.shrink_to_fit();
        Ok(ReadOutcome::Bytes { bytes: Bytes::from(bytes), next_offset: chain.reached })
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

/// Extends `bytes`, which begin at the chain's position, to `len`. They stay shorter if the file ends, or if a
/// non-blocking read finds less.
fn read_more(chain: &Chain, bytes: &mut Vec<u8>, len: usize, mode: ReadMode) -> Result<(), StoreError> {
    let have = bytes.len();
    if have >= len {
        return Ok(());
    }
    // Zeroed memory from the allocator is cheaper than filling it.
    if have == 0 {
        *bytes = vec![0; len]
    } else {
        bytes.resize(len, 0)
    }
    let segment = &chain.segment;
    let at = chain.pos.saturating_add(as_u64(have));
    let read = segment.checked.read(&*chain.file, bytes.get_mut(have..).unwrap_or_default(), at, mode);
    let read =
        read.map_err(|error| StoreError::from_read(&format!("{} at byte {at}", path_text(&segment.path())), &error))?;
    bytes.truncate(have.saturating_add(read.unwrap_or(0)));
    Ok(())
}

fn cut_short(chain: &Chain, mode: ReadMode) -> Result<ReadOutcome, StoreError> {
    match mode {
        ReadMode::NoWait => Ok(ReadOutcome::WouldBlock),
        ReadMode::Block => Err(chain.segment.damaged(chain.pos, "the file ends within a batch")),
    }
}

/// Passes the first batch of `bytes` and returns its size, if it is whole, sound and below `limit`. The read that begins
/// at a damaged batch reports it.
fn take_batch(chain: &mut Chain, bytes: &[u8], limit: Offset) -> Option<usize> {
    let header = BatchHeader::read(bytes).filter(|header| header.last_offset() < limit)?;
    let batch = bytes.get(..header.size()?)?;
    let is_sound = chain.check(&header).is_ok() && chain.verify_bytes(&header, batch).is_ok();
    is_sound.then(|| chain.pass(&header, batch.len())).map(|()| batch.len())
}

pub(super) fn empty_read(from: Offset) -> ReadOutcome {
    ReadOutcome::Bytes { bytes: Bytes::new(), next_offset: from }
}

/// Caches where recent reads ended, so that a sequential consumer needs no index. Batches never move within a
/// segment, so entries stay valid.
#[derive(Default)]
pub(super) struct Hints {
    positions: [Option<Hint>; HINTS],
    next: usize,
    /// A read of an extent has failed. Later reads are copied, because a response cannot report an error once it is
    /// being sent.
    pub(super) has_failed: bool,
    pub(super) cold: ColdBytes,
    pub(super) hidden: AbortedOffsetRanges,
}

/// The bytes that were last found missing from the page cache.
#[derive(Debug, Default)]
pub(super) struct ColdBytes {
    pub(super) segment: SegmentId,
    pub(super) range: Range<u64>,
}

/// Where the batch with an offset begins.
#[derive(Debug, Clone, Copy)]
struct Hint {
    segment: SegmentId,
    offset: Offset,
    pos: u64,
}

impl Hints {
    pub(super) fn must_copy(&mut self, segment: SegmentId, pos: u64) -> bool {
        let is_cold = self.cold.segment == segment && self.cold.range.contains(&pos);
        if is_cold {
            // The reader has brought the earlier bytes into the cache.
            self.cold.range.start = pos;
        }
        self.has_failed || is_cold
    }

    pub(super) fn find(&self, segment: SegmentId, offset: Offset) -> Option<u64> {
        let known = |hint: &&Hint| hint.segment == segment && hint.offset == offset;
        self.positions.iter().flatten().find(known).map(|hint| hint.pos)
    }

    pub(super) fn record(&mut self, segment: SegmentId, offset: Offset, pos: u64) {
        if self.find(segment, offset).is_some() {
            return;
        }
        if let Some(hint) = self.positions.get_mut(self.next) {
            *hint = Some(Hint { segment, offset, pos });
        }
        self.next = self.next.wrapping_add(1) % HINTS;
    }
}
