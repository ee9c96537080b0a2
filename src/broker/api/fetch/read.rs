//! Reads the records of a Fetch response.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use oncelog_engine::batch::BatchHeader;
use oncelog_engine::fetch::{FetchBudget, Isolation, ReadAllowance, ReadBounds};
use oncelog_engine::{Offset, Refusal};
use oncelog_runtime::reading::log_reads::{
    BatchDelivery, BatchSelector, DownloadPermit, ReadBatches, ReadPortion, ReadRange, ReservedMemory, SelectedBatches,
    SkippedBytes,
};
use oncelog_wire::fetch_response::FetchPayload;

use super::FetchLimits;
use super::open::{CountedBytes, FetchTarget, OpenTarget, TargetState};
use crate::api::ctx::{Call, FetchCtx};
use crate::api::reservation::Wait;
use crate::api::service::ResponsePiece;

/// The size of each read while counting towards `min_bytes`.
const COUNT_BYTES: usize = 256 << 10;

/// After reading this many bytes, the task yields its thread to other connections.
const YIELD_BYTES: usize = 1 << 20;

const ZSTD: i16 = 4;

/// The first version that supports zstd. For older versions, the records are copied and searched for zstd batches.
const ZSTD_VERSION: i16 = 10;

/// The contents of the response for one partition.
pub(super) enum FetchData {
    Refused(Refusal),
    Diverged {
        bounds: ReadBounds,
        epoch: i32,
        end: Offset,
        aborted: Option<Vec<(i64, Offset)>>,
    },
    Elsewhere {
        bounds: ReadBounds,
        node: i32,
        aborted: Option<Vec<(i64, Offset)>>,
    },
    /// `sent` has the offsets from the consumer's position to the end of the records.
    Records {
        bounds: ReadBounds,
        aborted: Option<Vec<(i64, Offset)>>,
        records: ResponsePiece,
        sent: Range<Offset>,
    },
}

/// Counts the readable bytes until there are `enough`. A read error counts as enough, so the response reports it.
pub(super) async fn count(
    ctx: &FetchCtx<'_>,
    call: &Call,
    targets: &mut [FetchTarget],
    states: &[TargetState],
    enough: usize,
) -> usize {
    let mut total = 0_usize;
    let reserved = call.reserve_records(ctx.reader, COUNT_BYTES).await;
    for (target, state) in targets.iter_mut().zip(states) {
        let (FetchTarget::Open(open), TargetState::Valid { bounds, from, isolation }) = (target, state) else {
            continue;
        };
        // What is known to be hidden will not be sent.
        let shown_from = if open.topic == Isolation::ReadCommitted { open.readable.skip_hidden(*from) } else { *from };
        if open.counted.to < shown_from {
            open.counted = CountedBytes { bytes: 0, to: shown_from };
        }
        let limit = bounds.limit(*isolation);
        while open.counted.to < limit && open.counted.bytes < open.max_bytes.max(1) && total < enough {
            let from = open.counted.to;
            let range = ReadRange {
                from,
                limit,
                max_bytes: reserved.bytes(),
                at_least_one: true,
                reserved_bytes: reserved.bytes(),
            };
            let (bytes, to) = match ctx.reader.read(&open.readable, range).await {
                Ok(ReadPortion::Batches(ReadBatches { bytes, next_offset })) => (bytes.len(), next_offset),
                Ok(ReadPortion::Larger(header)) => (header.size().unwrap_or(0), header.next_offset()),
                Err(_) => return enough,
            };
            if to <= from {
                break;
            }
            open.counted.bytes = open.counted.bytes.saturating_add(bytes);
            open.counted.to = to;
            if total.saturating_add(open.counted.bytes) >= enough {
                return enough;
            }
        }
        total = total.saturating_add(open.counted.bytes.min(open.max_bytes.max(1)));
    }
    total
}

/// In cluster mode, each partition may wait for a download. After this time, the others are left to the next request.
const DOWNLOADS_TIME: Duration = Duration::from_secs(1);

/// Reads the partitions in order until the reserved memory or the request's `max_bytes` is used up. A partition whose
/// records must be downloaded first gets none and no error.
pub(super) async fn read(
    ctx: &FetchCtx<'_>,
    call: &Call,
    targets: &[FetchTarget],
    states: &[TargetState],
    limits: &FetchLimits,
) -> Vec<FetchData> {
    let bytes_needed = bytes_needed(targets, states, limits);
    let mut reserved = match bytes_needed {
        0 => None,
        bytes_needed => Some(call.reserve_records(ctx.reader, bytes_needed).await),
    };
    let mut remaining = FetchBudget::of(reserved.as_ref().map_or(0, ReservedMemory::bytes).min(bytes_needed));
    let mut served = Vec::with_capacity(states.len());
    let mut cold_turn = None;
    let mut skipped = None;
    let mut since_yield = 0_usize;
    let deadline = ctx.reader.is_in_cluster().then(|| Instant::now() + limits.max_wait.max(DOWNLOADS_TIME));
    for (target, &state) in targets.iter().zip(states) {
        let has_time = deadline.is_none_or(|deadline| Instant::now() < deadline);
        let one = match (target, state, &mut reserved) {
            (FetchTarget::Open(open), TargetState::Valid { .. }, Some(reserved)) if state.has_records() && has_time => {
                let allowance = remaining.allowance(open.max_bytes);
                let hides = open.topic == Isolation::ReadCommitted;
                let skipped = hides.then(|| Arc::clone(skipped.get_or_insert_default()));
                let mut reader = TargetReader { ctx, call, open, reserved, cold_turn: &mut cold_turn, skipped };
                match reader.serve(state, allowance).await {
                    Ok(one) => one,
                    Err(Refusal::RequestTimedOut) => empty(state),
                    Err(refusal) => FetchData::Refused(refusal),
                }
            }
            (_, state, _) => empty(state),
        };
        let bytes = one.bytes();
        remaining.consume(bytes);
        served.push(one);
        since_yield = since_yield.saturating_add(bytes);
        if since_yield >= YIELD_BYTES {
            since_yield = 0;
            tokio::task::yield_now().await;
        }
    }
    served
}

/// Sums the limits of the partitions that have records, up to `max_bytes`. If any has, the sum is at least 1 (F-725).
fn bytes_needed(targets: &[FetchTarget], states: &[TargetState], limits: &FetchLimits) -> usize {
    let with_records = targets.iter().zip(states).filter(|(_, state)| state.has_records());
    let mut bytes_needed = None;
    for (target, _) in with_records {
        let FetchTarget::Open(open) = target else { continue };
        bytes_needed = Some(bytes_needed.unwrap_or(0_usize).saturating_add(open.max_bytes));
    }
    bytes_needed.map_or(0, |bytes_needed| bytes_needed.min(limits.max_bytes).max(1))
}

/// Builds a result without records. Its aborted list is empty for `read_committed` and otherwise null (T-515).
fn empty(state: TargetState) -> FetchData {
    match state {
        TargetState::Refused(refusal) => FetchData::Refused(refusal),
        TargetState::Diverged { bounds, epoch, end, isolation } => {
            FetchData::Diverged { bounds, epoch, end, aborted: no_aborted(isolation) }
        }
        TargetState::Elsewhere { bounds, node, isolation } => {
            FetchData::Elsewhere { bounds, node, aborted: no_aborted(isolation) }
        }
        TargetState::Valid { bounds, from, isolation } => FetchData::Records {
            bounds,
            aborted: no_aborted(isolation),
            records: Bytes::new().into(),
            sent: from..from,
        },
    }
}

fn no_aborted(isolation: Isolation) -> Option<Vec<(i64, Offset)>> {
    match isolation {
        Isolation::ReadUncommitted => None,
        Isolation::ReadCommitted => Some(Vec::new()),
    }
}

impl FetchData {
    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Refused(_) | Self::Diverged { .. } | Self::Elsewhere { .. } => 0,
            Self::Records { records, .. } => records.size(),
        }
    }
}

struct TargetReader<'a> {
    ctx: &'a FetchCtx<'a>,
    call: &'a Call,
    open: &'a OpenTarget,
    reserved: &'a mut ReservedMemory,
    cold_turn: &'a mut Option<DownloadPermit>,
    skipped: Option<Arc<SkippedBytes>>,
}

impl TargetReader<'_> {
    async fn serve(&mut self, state: TargetState, allowance: Option<ReadAllowance>) -> Result<FetchData, Refusal> {
        let (TargetState::Valid { bounds, from, isolation }, Some(allowance)) = (state, allowance) else {
            return Ok(empty(state));
        };
        let layout = self.open.readable.layout();
        let (records, next_offset) = self.batches(from, bounds.limit(isolation), allowance).await?;
        if records.size() == 0 {
            return Ok(empty(state));
        }
        if self.call.version < ZSTD_VERSION && records.in_memory().is_some_and(|bytes| has_zstd(bytes)) {
            return Err(Refusal::UnsupportedCompressionType);
        }
        let sent = from..next_offset;
        let aborted = match (self.open.topic, isolation) {
            (Isolation::ReadCommitted, _) if self.open.max_bytes == 0 => Some(self.aborted_at(from).await?),
            (Isolation::ReadCommitted, _) => {
                return Ok(FetchData::Records { bounds, aborted: Some(Vec::new()), records, sent });
            }
            (_, Isolation::ReadUncommitted) => None,
            (_, Isolation::ReadCommitted) => {
                Some(self.ctx.reader.aborted(&self.open.readable, from, next_offset).await?)
            }
        };
        // The list may lack a transaction whose records were compacted away after they were read.
        if aborted.is_some() && self.open.readable.layout() != layout {
            return Ok(empty(state));
        }
        Ok(FetchData::Records { bounds, aborted, records, sent })
    }

    /// Lists the transaction of the batch that holds `offset`, if that is aborted. Nothing else tells a redrive a hidden record
    /// from one that compaction has removed (T-519).
    async fn aborted_at(&self, offset: Offset) -> Result<Vec<(i64, Offset)>, Refusal> {
        let readable = &self.open.readable;
        let until = offset.saturating_add(1);
        let range = ReadRange { from: offset, limit: Offset::MAX, max_bytes: 0, at_least_one: true, reserved_bytes: 0 };
        let ReadPortion::Larger(header) = self.ctx.reader.read(readable, range).await? else { return Ok(Vec::new()) };
        if header.base_offset >= until || !header.is_transactional() || header.is_control() {
            return Ok(Vec::new());
        }
        let mut aborted = self.ctx.reader.aborted(readable, offset, until).await?;
        aborted.retain(|(producer_id, _)| *producer_id == header.producer_id);
        Ok(aborted)
    }

    /// Reads batches within `allowance`. If the first batch exceeds the reservation, the request releases its memory and
    /// waits for more. It holds no records then, because only the first batch of a response may exceed the limits.
    async fn batches(
        &mut self,
        from: Offset,
        limit: Offset,
        allowance: ReadAllowance,
    ) -> Result<(ResponsePiece, Offset), Refusal> {
        let ReadAllowance { max_bytes, at_least_one } = allowance;
        let first_range = |this: &Self| {
            let reserved_bytes = this.reserved.bytes();
            let max_bytes = if this.cold_turn.is_some() { max_bytes.min(reserved_bytes) } else { max_bytes };
            ReadRange { from, limit, max_bytes, at_least_one, reserved_bytes }
        };
        let mut range = first_range(self);
        let delivery = if self.call.version < ZSTD_VERSION { BatchDelivery::InMemory } else { BatchDelivery::FromFile };
        loop {
            let selector = BatchSelector { delivery, skipped: self.skipped.clone() };
            let turn = self.cold_turn.as_ref();
            let selected = self.ctx.reader.select(&self.open.readable, range, selector, self.reserved, turn).await?;
            let bytes = match selected {
                SelectedBatches::File(transfer, next_offset) => {
                    return Ok((ResponsePiece::File(transfer), next_offset));
                }
                SelectedBatches::Read(ReadPortion::Batches(ReadBatches { bytes, next_offset })) => {
                    return Ok((self.reserved.bind(bytes).into(), next_offset));
                }
                SelectedBatches::Read(ReadPortion::Larger(header)) => header.size().unwrap_or(0),
                SelectedBatches::Cold => {
                    self.take_cold_turn(at_least_one).await?;
                    range = first_range(self);
                    continue;
                }
            };
            if !self.reserved.grow_to(bytes) {
                self.reserved.release();
                *self.reserved = self.call.reserve_batch(self.ctx.reader, bytes).await;
            }
            range = ReadRange { max_bytes: bytes, reserved_bytes: bytes, ..range };
        }
    }

    /// A response that holds records must not wait for memory, and leaves this partition to the next request.
    async fn take_cold_turn(&mut self, is_empty: bool) -> Result<(), Refusal> {
        let reads = self.ctx.reader.reads();
        *self.cold_turn = reads.try_cold_turn(self.reserved);
        if self.cold_turn.is_some() {
            return Ok(());
        }
        if !is_empty {
            return Err(Refusal::RequestTimedOut);
        }
        let wanted = self.reserved.bytes();
        self.reserved.release();
        self.call.begin_waiting(Wait::Memory);
        let turn = self.cold_turn.insert(reads.cold_turn(wanted).await);
        *self.reserved = self.call.reserve_batch(self.ctx.reader, turn.bytes()).await;
        Ok(())
    }
}

/// Whether any batch uses zstd, which clients before version 10 cannot decompress (F-737).
fn has_zstd(mut batches: &[u8]) -> bool {
    while let Some(header) = BatchHeader::read(batches) {
        if header.codec() == ZSTD {
            return true;
        }
        let after = header.size().and_then(|size| batches.get(size..));
        batches = after.unwrap_or_default();
    }
    false
}
