//! Crash recovery of a log: verifies the batches after the recovery point and truncates a torn tail.

use std::io::{self, IoSlice};
use std::path::PathBuf;
use std::sync::Arc;

use oncelog_engine::Offset;
use oncelog_engine::batch::{BatchHeader, HEADER_BYTES};
use oncelog_engine::log::scan::{
    BatchFlaw, CrashTail, ExpectedBatch, MAX_CANDIDATES, TailVerdict, check_header, check_sum, find_candidate, verdict,
};
use oncelog_engine::log::segments::torn_name;
use oncelog_engine::log::{OffsetEntry, SegmentSettings, SegmentStats, TimeEntry};

use crate::StoreError;
use crate::cache::{Eviction, drop_cache};
use crate::disk::File;
use crate::log::open::{LogFacts, TruncatedTail, store_proven_end};
use crate::log::segment::{Segment, WALK_BYTES, path_text};
use crate::log::tail::is_unfinished;
use crate::log::window::{Peeked, Walked, Window, as_u64};

/// At most this much of a torn tail is saved for inspection.
const MAX_KEPT_BYTES: u64 = 16 * 1024 * 1024;

pub(super) struct ScanOutcome {
    pub(super) next_offset: Offset,
    /// The state of the active segment, if it was scanned.
    pub(super) stats: Option<SegmentStats>,
    pub(super) torn: Option<TruncatedTail>,
    pub(super) scanned_bytes: u64,
    pub(super) cache_kept: bool,
}

impl ScanOutcome {
    /// The outcome for a log that needed no scan.
    pub(super) fn untouched(next_offset: Offset) -> Self {
        Self { next_offset, stats: None, torn: None, scanned_bytes: 0, cache_kept: false }
    }
}

pub(super) struct ScanCursor {
    pub(super) pos: u64,
    pub(super) expected: ExpectedBatch,
    pub(super) stats: SegmentStats,
}

/// Verifies everything after the recovery point. A segment is flushed before its successor is created, so only the last
/// one can have a torn tail.
pub(super) fn recover(
    segments: &[Arc<Segment>],
    facts: &LogFacts<'_>,
    settings: &SegmentSettings,
) -> Result<ScanOutcome, StoreError> {
    let (first, pos, offset) = starting_point(segments, facts)?;
    let mut recovered = ScanOutcome::untouched(offset);
    let mut expected = ExpectedBatch { next_offset: offset, leader_epoch: 0 };
    let mut pos = pos;
    for (at, segment) in segments.iter().enumerate().skip(first) {
        let (size, source) = open_uncached(segment, pos, &mut recovered)?;
        let start = restore_indexes(segment, pos, expected, settings)?;
        let mut window = Window::new(source, segment.path(), size, WALK_BYTES);
        let is_last = at.saturating_add(1) == segments.len();
        let (end, flaw) = scan(segment, &mut window, start, settings, is_last.then_some(facts))?;
        recovered.scanned_bytes = recovered.scanned_bytes.saturating_add(end.pos.saturating_sub(pos));
        if let Some(next) = segments.get(at.saturating_add(1)) {
            check_contiguous(segment, &end, flaw, next.base)?;
            // A later startup reads the largest timestamp from this entry, and retention goes by it.
            if let Some(entry) = end.stats.closing_entry() {
                segment.times.push(entry);
            }
        } else {
            recovered.torn = resolve_tail(segment, &mut window, &end, flaw, facts)?;
        }
        segment.set_largest(end.stats.largest);
        recovered.next_offset = end.expected.next_offset;
        recovered.stats = Some(end.stats);
        expected = end.expected;
        pos = 0;
    }
    Ok(recovered)
}

/// Returns the segment index, file position and offset at which verification begins.
pub(super) fn starting_point(
    segments: &[Arc<Segment>],
    facts: &LogFacts<'_>,
) -> Result<(usize, u64, Offset), StoreError> {
    let first = segments.first().map_or(0, |segment| segment.base);
    match facts.point {
        Some(point) if point.active_base >= first => {
            match segments.iter().position(|segment| segment.base == point.active_base) {
                Some(at) => Ok((at, point.synced_pos, point.synced_offset)),
                None => {
                    let why = format!("the segment at offset {} is missing", point.active_base);
                    Err(segments.first().map_or(StoreError::damaged(why.clone()), |first| first.damaged(0, &why)))
                }
            }
        }
        // There is no point, or retention removed its segment. The first segment was already checked against the log
        // start.
        Some(_) | None => Ok((0, 0, first)),
    }
}

/// Flushes and evicts a segment, so that the scan verifies what the device holds. Returns its size and the handle to
/// read.
fn open_uncached(
    segment: &Segment,
    synced_pos: u64,
    recovered: &mut ScanOutcome,
) -> Result<(u64, Arc<dyn File>), StoreError> {
    segment.sync()?;
    let file = segment.file()?;
    let failed = |error: io::Error| StoreError::from_read(&path_text(&segment.path()), &error);
    let size = file.size().map_err(failed)?;
    let source =
        match if segment.disk().is_replicated() { Eviction::Dropped } else { drop_cache(&file).map_err(failed)? } {
            Eviction::Dropped => file,
            Eviction::Bypassed(past) => past,
            Eviction::Cached => {
                recovered.cache_kept = true;
                file
            }
        };
    if size < synced_pos {
        return Err(segment.damaged(size, &format!("the file ends before its synced position {synced_pos}")));
    }
    Ok((size, source))
}

fn check_contiguous(
    segment: &Segment,
    end: &ScanCursor,
    flaw: Option<BatchFlaw>,
    next: Offset,
) -> Result<(), StoreError> {
    match flaw {
        Some(flaw) => Err(segment.damaged(end.pos, &format!("{flaw:?} in a sealed segment"))),
        None if end.expected.next_offset != next => {
            let why = format!("the segment ends at offset {}, the next begins at {next}", end.expected.next_offset);
            Err(segment.damaged(end.pos, &why))
        }
        None => Ok(()),
    }
}

/// Verifies and indexes the batches from `start` on.
///
/// The checksum does not cover the leader epoch. In the last segment, for which `facts` are given, an unknown epoch is a
/// flaw unless a valid batch continues it. In that case `meta.db` is older than the log.
fn scan(
    segment: &Segment,
    window: &mut Window,
    start: ScanCursor,
    settings: &SegmentSettings,
    facts: Option<&LogFacts<'_>>,
) -> Result<(ScanCursor, Option<BatchFlaw>), StoreError> {
    let mut at = start;
    // Epoch 0 is also the expected value when no batch precedes.
    let is_known = |epoch: i32| epoch == 0 || facts.is_none_or(|facts| facts.starts.contains(epoch));
    // A known epoch after an unknown one shows that a bit has flipped. After a power cut that is no reason to truncate.
    let confirms = |next: BatchHeader| {
        !is_known(next.leader_epoch) || facts.is_none_or(|facts| facts.tail == CrashTail::MayBeTorn)
    };
    while at.pos < window.end() {
        let mut found = verify_batch(window, at.pos, Some(at.expected))?;
        if let Ok((header, size)) = found
            && !is_known(header.leader_epoch)
            && is_known(at.expected.leader_epoch)
            && !verify_batch(window, at.pos.saturating_add(as_u64(size)), Some(ExpectedBatch::after(&header)))?
                .is_ok_and(|(next, _)| confirms(next))
        {
            found = Err(BatchFlaw::LoneEpoch);
        }
        match found {
            Ok((header, size)) => index_batch(segment, &mut at, &header, size, settings),
            Err(flaw) => {
                segment.set_bytes(at.pos);
                return Ok((at, Some(flaw)));
            }
        }
    }
    segment.set_bytes(at.pos);
    Ok((at, None))
}

pub(super) fn index_batch(
    segment: &Segment,
    at: &mut ScanCursor,
    header: &BatchHeader,
    size: usize,
    settings: &SegmentSettings,
) {
    let (stats, offset, time) = at.stats.with(header, as_u64(size), settings.index_interval_bytes);
    at.stats = stats;
    if let Some(entry) = offset {
        segment.offsets.push(entry);
    }
    if let Some(entry) = time {
        segment.times.push(entry);
    }
    at.pos = at.pos.saturating_add(as_u64(size));
    at.expected = ExpectedBatch::after(header);
}

/// Verifies the header and checksum of the batch at `pos`, and that it continues `expected` if that is given.
pub(super) fn verify_batch(
    window: &mut Window,
    pos: u64,
    expected: Option<ExpectedBatch>,
) -> Result<Result<(BatchHeader, usize), BatchFlaw>, StoreError> {
    let left = window.end().saturating_sub(pos);
    let header = match window.view(pos, HEADER_BYTES)? {
        Peeked::Bytes(bytes) => BatchHeader::read(bytes),
        Peeked::Short | Peeked::WouldBlock => None,
    };
    let Some(header) = header else {
        return Ok(Err(BatchFlaw::ShortHeader));
    };
    let unbound = ExpectedBatch { next_offset: header.base_offset, leader_epoch: header.leader_epoch };
    let size = match check_header(&header, left, expected.unwrap_or(unbound)) {
        Ok(size) => size,
        Err(flaw) => return Ok(Err(flaw)),
    };
    Ok(match window.view(pos, size)? {
        Peeked::Bytes(bytes) => check_sum(&header, bytes).map(|()| (header, size)),
        Peeked::Short | Peeked::WouldBlock => Err(BatchFlaw::ShortBatch),
    })
}

/// Decides whether the log's end is intact, torn or damaged, and truncates a torn one.
fn resolve_tail(
    segment: &Segment,
    window: &mut Window,
    end: &ScanCursor,
    flaw: Option<BatchFlaw>,
    facts: &LogFacts<'_>,
) -> Result<Option<TruncatedTail>, StoreError> {
    let next = end.expected.next_offset;
    let proven_end = facts.proven_end;
    if let Some(flaw) = flaw.filter(|_| facts.tail == CrashTail::AsWritten && next >= proven_end)
        && !is_unfinished(window, end.pos, end.expected)?
    {
        let why = if flaw == BatchFlaw::LoneEpoch {
            format!(
                "meta.db does not know the leader epoch at offset {next}: it is damaged, or meta.db is older than the logs"
            )
        } else {
            format!("{flaw:?} in the batch at offset {next}, which was written whole")
        };
        // The batch is flushed by now, and must count as damage after a power cut too.
        return Err(store_proven_end(&segment.location, facts, next.saturating_add(1), segment.damaged(end.pos, &why)));
    }
    let may_have_hole = flaw.is_some() && next >= proven_end && facts.tail == CrashTail::MayBeTorn;
    let more = may_have_hole && next_valid_batch(window, end.pos, next)?.is_some();
    let verdict = verdict(flaw, next, proven_end, more);
    match verdict {
        TailVerdict::Sound => Ok(None),
        TailVerdict::Damage => {
            let flaw = flaw.map_or("the file ends".to_owned(), |flaw| format!("{flaw:?}"));
            Err(segment.damaged(end.pos, &format!("{flaw}, though the log had reached offset {proven_end}")))
        }
        TailVerdict::TornTail | TailVerdict::Hole => {
            // With checksums a torn tail cannot be damage, and every take-over during a large append leaves one.
            let kept = if segment.disk().is_replicated() { None } else { keep_torn(segment, window, end.pos)? };
            let bytes = window.end().saturating_sub(end.pos);
            let path = segment.path();
            let file = segment.file()?;
            file.truncate(end.pos).map_err(|error| StoreError::from_write(&path_text(&path), &error))?;
            segment.sync()?;
            Ok(Some(TruncatedTail { path, position: end.pos, bytes, verdict, kept }))
        }
    }
}

/// Returns the position of the next valid batch after a flaw.
pub(super) fn next_valid_batch(window: &mut Window, flawed: u64, from: Offset) -> Result<Option<u64>, StoreError> {
    let mut pos = flawed.saturating_add(1);
    for _ in 0..MAX_CANDIDATES {
        let Some(found) = next_candidate(window, pos, from)? else {
            return Ok(None);
        };
        if verify_batch(window, found, None)?.is_ok() {
            return Ok(Some(found));
        }
        pos = found.saturating_add(1);
    }
    Ok(None)
}

pub(super) fn next_candidate(window: &mut Window, start: u64, from: Offset) -> Result<Option<u64>, StoreError> {
    let mut pos = start;
    loop {
        let left = usize::try_from(window.end().saturating_sub(pos)).unwrap_or(usize::MAX);
        let len = left.min(WALK_BYTES);
        let Peeked::Bytes(bytes) = window.view(pos, len)? else {
            return Ok(None);
        };
        if let Some((at, _)) = find_candidate(bytes, 0, from) {
            return Ok(Some(pos.saturating_add(as_u64(at))));
        }
        if len == left {
            return Ok(None);
        }
        // A header may begin in this piece and end in the next.
        pos = pos.saturating_add(as_u64(len - HEADER_BYTES));
    }
}

/// Saves the bytes that will be truncated in a separate file. A full disk is not an error here.
fn keep_torn(segment: &Segment, window: &mut Window, pos: u64) -> Result<Option<PathBuf>, StoreError> {
    // In a cluster they are the front of an append that was never confirmed, and no operator could delete the file.
    if segment.disk().is_replicated() {
        return Ok(None);
    }
    let path = segment.location.dir.join(torn_name(segment.base, pos));
    let end = window.end().min(pos.saturating_add(MAX_KEPT_BYTES));
    let file = match segment.disk().create(&path) {
        Ok(file) => file,
        Err(error) => return ignore_disk_full(&StoreError::from_write(&path_text(&path), &error)),
    };
    let mut from = pos;
    while from < end {
        let len = usize::try_from(end - from).unwrap_or(usize::MAX).min(WALK_BYTES);
        let Peeked::Bytes(bytes) = window.view(from, len)? else {
            return Ok(None);
        };
        if let Err(error) = file.write_at(&[IoSlice::new(bytes)], from - pos) {
            return ignore_disk_full(&StoreError::from_write(&path_text(&path), &error));
        }
        from = from.saturating_add(as_u64(len));
    }
    Ok(Some(path))
}

fn ignore_disk_full(error: &StoreError) -> Result<Option<PathBuf>, StoreError> {
    match error {
        StoreError::Full(_) | StoreError::Busy(_) => Ok(None),
        StoreError::Damaged(_) | StoreError::Broken(_) | StoreError::Deposed(_) | StoreError::NewerFormat(_) => {
            Err(error.clone())
        }
    }
}

/// Restores a segment's offset and time indexes up to `pos`, below which all bytes are durable. It discards invalid
/// entries and indexes the batches after the last valid one.
fn restore_indexes(
    segment: &Segment,
    pos: u64,
    expected: ExpectedBatch,
    settings: &SegmentSettings,
) -> Result<ScanCursor, StoreError> {
    let mut window = segment.window(pos, WALK_BYTES)?;
    let base = segment.base;
    let disk = segment.disk();
    segment.offsets.cut(disk, &mut |before: Option<&OffsetEntry>, entry: &OffsetEntry| {
        let at = u64::try_from(entry.position).unwrap_or(u64::MAX);
        let rises = before.is_none_or(|before| before.position < entry.position);
        let plausible = rises && entry.position > 0 && at < pos;
        Ok(plausible && ends_at(&mut window, at, base.saturating_add(i64::from(entry.relative_offset)))?)
    })?;
    segment.times.cut(disk, &mut |before: Option<&TimeEntry>, entry: &TimeEntry| {
        let rises = before
            .is_none_or(|before| before.timestamp < entry.timestamp && before.relative_offset < entry.relative_offset);
        let offset = base.saturating_add(i64::from(entry.relative_offset));
        let holder = if rises && offset < expected.next_offset { segment.batch_with(offset, pos)? } else { None };
        Ok(holder.is_some_and(|holder| holder.last_offset() == offset && holder.max_timestamp == entry.timestamp))
    })?;
    if segment.times.last(disk)?.0 == 0 {
        // The largest timestamp before the last offset entry is unknown, so indexing restarts at the front.
        segment.offsets.cut(disk, &mut |_, _| Ok(false))?;
    }
    let stats = stats_at_last_entry(segment, pos)?;
    // The first batch overwrites `expected` and is not checked against it.
    let mut at = ScanCursor { pos: stats.bytes, expected, stats };
    while at.pos < pos {
        match window.walk(at.pos)? {
            Walked::Batch(header, size) => index_batch(segment, &mut at, &header, size, settings),
            Walked::Flawed(flaw) => return Err(segment.damaged(at.pos, &format!("{flaw:?} in synced bytes"))),
            Walked::End | Walked::WouldBlock => return Err(segment.damaged(at.pos, "cannot be read")),
        }
    }
    if at.pos != pos || at.expected.next_offset != expected.next_offset {
        let why = format!("offset {} where {} was synced", at.expected.next_offset, expected.next_offset);
        return Err(segment.damaged(at.pos, &why));
    }
    Ok(at)
}

pub(super) fn ends_at(window: &mut Window, pos: u64, last_offset: Offset) -> Result<bool, StoreError> {
    Ok(match window.walk(pos)? {
        Walked::Batch(header, _) => header.last_offset() == last_offset,
        Walked::Flawed(_) | Walked::End | Walked::WouldBlock => false,
    })
}

fn stats_at_last_entry(segment: &Segment, end: u64) -> Result<SegmentStats, StoreError> {
    let mut stats = SegmentStats::empty(segment.base, 0);
    let (time_entries, last_time) = segment.times.last(segment.disk())?;
    stats.time_entries = time_entries;
    stats.last_time = last_time.map(|entry| entry.timestamp);
    stats.largest =
        last_time.map(|entry| (entry.timestamp, segment.base.saturating_add(i64::from(entry.relative_offset))));
    let (offset_entries, last) = segment.offsets.last(segment.disk())?;
    if let Some(entry) = last {
        stats.offset_entries = offset_entries;
        stats.bytes = u64::try_from(entry.position).unwrap_or(0);
        // The scan's window would read far beyond this header, which a cluster has to download.
        if let Walked::Batch(header, _) = segment.window(end, HEADER_BYTES)?.walk(0)? {
            stats.first_timestamp = Some(header.max_timestamp).filter(|timestamp| *timestamp >= 0);
        }
    }
    Ok(stats)
}
