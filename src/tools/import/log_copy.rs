//! The copy of one partition's log. It is an ordinary log, so the broker's own recovery finds its end after a crash.
//!
//! Batches keep their bytes. Where the source has no offsets, because compaction or retention has removed them, the copy
//! has a batch without records, as after a repair.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use oncelog_engine::batch::remains::{gap, gaps};
use oncelog_engine::batch::{self, BatchHeader, marker};
use oncelog_engine::coordinator::rows::{PartitionRow, RecoveryPoint};
use oncelog_engine::log::restore_gaps::MAX_GAP_OFFSETS;
use oncelog_engine::log::scan::{CrashTail, check_shape, check_sum};
use oncelog_engine::log::{Incarnations, SegmentSettings};
use oncelog_engine::partition::{AbortedTxn, OpenTransaction, PartitionState};
use oncelog_engine::{Now, Offset, SortedSet};
use oncelog_store::StoreError;
use oncelog_store::disk::Disk;
use oncelog_store::log::{Log, LogFacts, LogReader, LogVisitor};

/// The producers of this many last batches are remembered, and those with an open transaction. That bounds the memory
/// for a log that has had millions.
const REMEMBERED_BATCHES: i64 = 20_000;
const MAGIC_AT: usize = 16;
/// The settings of a log that gets no batches.
const UNWRITTEN: SegmentSettings = SegmentSettings {
    segment_bytes: 1 << 30,
    segment_index_bytes: 10 << 20,
    index_interval_bytes: 4096,
    segment_ms: i64::MAX,
};

/// The whole batches of a Fetch response, whose checksums are verified.
#[derive(Default)]
pub(super) struct Fetched(Vec<(BatchHeader, Bytes)>);

impl Fetched {
    /// The error is a predicate about the partition.
    pub(super) fn split(mut bytes: Bytes) -> Result<Self, String> {
        let mut batches = Vec::new();
        let mut reached = 0;
        while let Some(magic) = bytes.get(MAGIC_AT) {
            if *magic < 2 {
                return Err(
                    "has records in the format of Kafka 0.10 or earlier: copy its topic with a client".to_owned()
                );
            }
            let Some(header) = BatchHeader::read(&bytes) else { break };
            let damaged = || format!("has a damaged batch at offset {}", header.base_offset);
            let size = check_shape(&header, u64::MAX).map_err(|_| damaged())?;
            if size > bytes.len() {
                break;
            }
            let batch = bytes.split_to(size);
            check_sum(&header, &batch).ok().filter(|()| header.base_offset >= reached).ok_or_else(damaged)?;
            reached = header.next_offset();
            if marker::is_placeholder(&header, &batch) {
                // The source's log does not have this marker, so the copy gets a gap.
                let empty = gap(&(header.base_offset..reached), header.leader_epoch, -1);
                batches.push((BatchHeader::read(&empty).ok_or_else(damaged)?, empty.into()));
            } else {
                batches.push((header, batch));
            }
        }
        Ok(Self(batches))
    }

    pub(super) fn end(&self) -> Option<Offset> {
        self.0.last().map(|(header, _)| header.next_offset())
    }

    pub(super) fn into_batches(self) -> Vec<(BatchHeader, Bytes)> {
        self.0
    }

    pub(super) fn bytes(&self) -> u64 {
        self.0.iter().map(|(_, batch)| batch.len() as u64).sum()
    }

    pub(super) fn producers(&self) -> SortedSet<i64> {
        self.0.iter().map(|(header, _)| header.producer_id).collect()
    }

    /// Whether compaction has removed anything at `from` or later.
    pub(super) fn is_compacted(&self, from: Offset) -> bool {
        let mut new = self.0.iter().map(|(header, _)| header).filter(|header| header.next_offset() > from);
        let is_whole =
            |next: Offset, header: &BatchHeader| header.base_offset <= next && header.count > header.last_offset_delta;
        new.try_fold(from, |next, header| is_whole(next, header).then(|| header.next_offset())).is_none()
    }

    /// Drops the batches below the copy's end. Returns false if the source has replaced the last of them, which only a
    /// later leader can do.
    pub(super) fn continue_from(&mut self, copy: &LogCopy) -> bool {
        let known = self.0.partition_point(|(header, _)| header.base_offset < copy.end());
        self.0
            .drain(..known)
            .all(|(header, _)| header.next_offset() <= copy.end() && header.leader_epoch <= copy.epoch())
    }
}

pub(super) struct LogCopy {
    log: Log,
    producers: Producers,
}

/// Its monotonic clock counts batches.
struct Producers {
    state: PartitionState,
    now: Now,
}

impl LogVisitor for Producers {
    fn snapshot(&mut self, bytes: &[u8]) -> bool {
        self.state.restore(bytes, self.now).is_ok()
    }

    fn batch(&mut self, header: &BatchHeader, control: Option<&[u8]>) -> Option<AbortedTxn> {
        self.now.mono_ms += 1;
        if self.now.mono_ms % REMEMBERED_BATCHES == 0 && self.state.producer_count() as i64 > REMEMBERED_BATCHES {
            self.state.expire(self.now, REMEMBERED_BATCHES);
        }
        self.state.replay(header, control, self.now)
    }
}

/// Opens a finished copy for reading. `disk` must keep the changes of recovery in memory.
pub(super) fn reader(disk: &Arc<dyn Disk>, dir: &Path, facts: LogFacts<'_>) -> Result<LogReader, StoreError> {
    let state = PartitionState::new(facts.log_start, facts.log_start);
    let mut producers = Producers { state, now: Now { mono_ms: 0, wall_ms: 0 } };
    let (log, _) = Log::open(Arc::clone(disk), dir, UNWRITTEN, facts, &mut producers)?;
    Ok(log.reader())
}

impl LogCopy {
    /// Opens the copy as after a power cut, or with `is_new` creates it.
    pub(super) fn open(
        disk: &Arc<dyn Disk>,
        dir: &Path,
        row: &PartitionRow,
        is_new: bool,
        settings: SegmentSettings,
        wall_ms: i64,
    ) -> Result<Self, StoreError> {
        let PartitionRow { topic, log_start, point, .. } = *row;
        let mut producers = Producers { state: PartitionState::new(0, 0), now: Now { mono_ms: 0, wall_ms } };
        let starts = &Incarnations::up_to(i32::MAX);
        let facts = LogFacts { point, log_start, clean: false, proven_end: 0, tail: CrashTail::MayBeTorn, starts };
        let log = match is_new {
            true => Log::create(Arc::clone(disk), dir, topic, 0, settings)?,
            false => Log::open(Arc::clone(disk), dir, settings, facts, &mut producers)?.0,
        };
        producers.state.set_log_end(log.next_offset());
        Ok(Self { log, producers })
    }

    pub(super) fn end(&self) -> Offset {
        self.log.next_offset()
    }

    /// The highest leader epoch.
    pub(super) fn epoch(&self) -> i32 {
        self.log.leader_epoch().unwrap_or(0)
    }

    /// What a resumed import would have to read again.
    pub(super) fn unverified_bytes(&self) -> u64 {
        self.log.unverified_bytes()
    }

    pub(super) fn has_producers(&self) -> bool {
        self.producers.state.producer_count() > 0
    }

    pub(super) fn open_transactions(&self) -> Vec<OpenTransaction> {
        self.producers.state.open_transactions().collect()
    }

    /// Appends batches that begin at the end or later, and then takes up all offsets below `until`. After an error the
    /// copy must be opened again.
    pub(super) fn append(&mut self, fetched: Fetched, until: Offset) -> Result<(), StoreError> {
        let mut batches = Vec::new();
        let mut end = self.end();
        let mut epoch = self.epoch();
        for (header, batch) in fetched.0 {
            // Segments roll by the time of their first batch. This one is never the latest of its log.
            let timestamp = if end == 0 { header.max_timestamp.saturating_sub(1).max(-1) } else { -1 };
            fill(&mut batches, end..header.base_offset, epoch, timestamp)?;
            // Some brokers leave the epoch at -1. No checksum covers it, and in our logs it never falls.
            batches.push(match header.leader_epoch < epoch {
                true => with_epoch(&batch, header.base_offset, epoch),
                false => batch,
            });
            end = header.next_offset();
            epoch = epoch.max(header.leader_epoch);
        }
        fill(&mut batches, end..until, epoch, -1)?;
        self.log.append(&batches, self.producers.now.wall_ms)?;
        for (header, batch) in batches.iter().filter_map(|batch| Some((BatchHeader::read(batch)?, batch))) {
            let aborted = self.producers.batch(&header, header.is_control().then_some(batch));
            if let Some(aborted) = aborted {
                self.log.record_aborted(aborted);
            }
        }
        Ok(())
    }

    /// Flushes everything, and returns the point for the partition's row.
    pub(super) fn close(self) -> Result<RecoveryPoint, StoreError> {
        self.log.close(&self.producers.state.snapshot())
    }
}

/// A gap keeps the epoch before it, so that a position within it is valid with the epoch of any record that it had.
fn fill(
    batches: &mut Vec<Bytes>,
    offsets: std::ops::Range<Offset>,
    epoch: i32,
    timestamp: i64,
) -> Result<(), StoreError> {
    if offsets.end.saturating_sub(offsets.start) > MAX_GAP_OFFSETS {
        return Err(StoreError::damaged(format!(
            "the source's offsets leap from {} to {}",
            offsets.start, offsets.end
        )));
    }
    batches.extend(gaps(offsets, epoch, timestamp).map(Bytes::from));
    Ok(())
}

fn with_epoch(batch: &[u8], base_offset: Offset, epoch: i32) -> Bytes {
    let mut patched = batch.to_vec();
    batch::patch(&mut patched, base_offset, epoch);
    patched.into()
}
