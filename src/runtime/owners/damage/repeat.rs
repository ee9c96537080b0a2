//! Repeats a read that has failed, on the offsets that are still retained.

use std::sync::Arc;

use oncelog_engine::batch::CodecBudget;
use oncelog_engine::{Offset, PartitionId};
use oncelog_store::StoreError;
use oncelog_store::damage_notes::{DamageNote, ReadKind, RepeatableRead};
use oncelog_store::log::{LogRead, LogReader, ReadMode, ReadOutcome, SegmentScrub};

use super::ReadPause;
use crate::owners::partition::published::{Availability, SharedPartition};
use crate::owners::partition::readable::{ReadFailure, ReadableLog};
use crate::waiting::sleeper::ShuttingDown;

const STEP_BYTES: usize = 1 << 20;

pub(super) enum Outcome {
    Sound,
    /// The note leads straight to the damage, so that the next attempt is short.
    Failed(DamageNote),
    /// Consumers get the records from the page cache, but the device does not have them.
    ScrubFailed(DamageNote),
    /// The log has changed meanwhile, or cannot be read for now.
    Undecided,
}

pub(super) fn repeat(
    part: PartitionId,
    shared: &Arc<SharedPartition>,
    read: RepeatableRead,
    pause: ReadPause<'_>,
) -> Result<Outcome, ShuttingDown> {
    let readable = ReadableLog::of(part, Arc::clone(shared));
    let view = readable.published;
    let (Ok(reader), Availability::Open) = (readable.reader(), view.availability) else {
        return Ok(Outcome::Undecided);
    };
    let log = OpenLog { readable, reader };
    let from = read.from.max(view.log_start);
    let read = RepeatableRead { from, kind: read.kind };
    let within = from..view.high_watermark;
    match read.kind {
        ReadKind::Opening => log.records(RepeatableRead::batch(from), from, pause),
        ReadKind::Records { until } => log.records(read, until, pause),
        ReadKind::Rest => log.records(read, within.end, pause),
        ReadKind::Time { wanted_ms } => {
            Ok(log.judge(read, log.reader.offset_for_timestamp(wanted_ms, within, CodecBudget::MAX).map(drop)))
        }
        ReadKind::LatestTime => Ok(log.judge(read, log.reader.max_timestamp(within, CodecBudget::MAX).map(drop))),
        ReadKind::Scrub => match log.records(read, from, pause)? {
            Outcome::Sound => log.scrub_segment(from, pause),
            other @ (Outcome::Failed(_) | Outcome::ScrubFailed(_) | Outcome::Undecided) => Ok(other),
        },
    }
}

struct OpenLog {
    readable: ReadableLog,
    reader: LogReader,
}

impl OpenLog {
    /// Reads as a consumer does, at least once and then up to `until`. A failure keeps the rest of the read, because it
    /// may be another one than was found before.
    fn records(&self, mut read: RepeatableRead, until: Offset, pause: ReadPause<'_>) -> Result<Outcome, ShuttingDown> {
        loop {
            let next = match self.step(read.from) {
                Ok(Some(next)) => next,
                Ok(None) => return Ok(Outcome::Undecided),
                Err(error) => return Ok(self.judge(read, Err(error))),
            };
            if next >= until || next == read.from {
                return Ok(self.judge(read, Ok(())));
            }
            read.from = next;
            pause()?;
        }
    }

    /// Returns the offset after some batches, or `None` if they were deleted meanwhile.
    fn step(&self, from: Offset) -> Result<Option<Offset>, StoreError> {
        let limit = self.readable.published.high_watermark;
        let mode = ReadMode::Block;
        let read = LogRead { from, limit, max_bytes: STEP_BYTES, at_least_one: true, memory_bytes: STEP_BYTES, mode };
        let mut outcome = self.reader.read(&read)?;
        if let ReadOutcome::TooLarge(header) = outcome {
            outcome = self.reader.read(&LogRead { memory_bytes: header.size().unwrap_or(0), ..read })?;
        }
        match outcome {
            ReadOutcome::Bytes { next_offset, .. } => {
                Ok(self.reader.aborted(from, next_offset, mode)?.map(|_| next_offset))
            }
            ReadOutcome::TooLarge(_) | ReadOutcome::WouldBlock | ReadOutcome::Gone => Ok(None),
        }
    }

    fn scrub_segment(&self, from: Offset, pause: ReadPause<'_>) -> Result<Outcome, ShuttingDown> {
        let mut scrub = SegmentScrub::new(self.reader.clone(), from, self.readable.published.high_watermark);
        let scrubbed = loop {
            match scrub.step(STEP_BYTES as u64) {
                Ok(Some(_)) if scrub.resumes_at() == from => pause()?,
                done => break done.map(drop),
            }
        };
        let read =
            RepeatableRead { from: scrub.reached().max(self.readable.published.log_start), kind: ReadKind::Scrub };
        Ok(match self.judge(read, scrubbed) {
            Outcome::Failed(note) | Outcome::ScrubFailed(note) => Outcome::ScrubFailed(note),
            other @ (Outcome::Sound | Outcome::Undecided) => other,
        })
    }

    fn judge(&self, read: RepeatableRead, done: Result<(), StoreError>) -> Outcome {
        match self.readable.validate_read(read.from, done) {
            Ok(()) => Outcome::Sound,
            Err(ReadFailure::Failed(StoreError::Damaged(damage))) => Outcome::Failed(DamageNote { read, damage }),
            Err(ReadFailure::Failed(_) | ReadFailure::Refused(_)) => Outcome::Undecided,
        }
    }
}
