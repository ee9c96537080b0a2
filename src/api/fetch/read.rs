//! Reads what a Fetch is answered with.

use bytes::Bytes;

use super::FetchLimits;
use super::open::{FetchTarget, OpenTarget, TargetState};
use crate::api::service::Piece;
use crate::api::{Call, Ctx};
use crate::engine::batch::Header;
use crate::engine::fetch::{FetchBudget, Isolation, ReadAllowance, ReadBounds};
use crate::engine::{Offset, Refusal};
use crate::runtime::reading::{Batches, Portion, ReadRange, Reserved, Selected};
use crate::wire::fetch_response::Payload;

/// Bytes that are read at a time for being counted.
const COUNT_BYTES: usize = 256 << 10;

/// Bytes that are copied from memory before other connections get their turn on the thread.
const YIELD_BYTES: usize = 1 << 20;

const ZSTD: i16 = 4;

/// The first version whose clients can unpack it. For older ones the records are read and searched for it.
const ZSTD_VERSION: i16 = 10;

/// What one partition is answered with.
pub(super) enum FetchData {
    Refused(Refusal),
    Diverged { bounds: ReadBounds, epoch: i32, end: Offset, aborted: Option<Vec<(i64, Offset)>> },
    Records { bounds: ReadBounds, aborted: Option<Vec<(i64, Offset)>>, records: Piece },
}

/// Counts the bytes below the limits, no further than to `enough`. What cannot be read counts as enough: the answer
/// will say why.
pub(super) async fn count(ctx: &Ctx, asked: &mut [FetchTarget], seen: &[TargetState], enough: usize) -> usize {
    let mut total = 0_usize;
    let room = ctx.broker.reads().reserve(COUNT_BYTES).await;
    for (asked, seen) in asked.iter_mut().zip(seen) {
        let (FetchTarget::Open(open), TargetState::Valid { bounds, isolation, .. }) = (asked, seen) else { continue };
        let limit = bounds.limit(*isolation);
        while open.counted.to < limit && open.counted.bytes < open.max_bytes.max(1) && total < enough {
            let from = open.counted.to;
            let span =
                ReadRange { from, limit, max_bytes: room.bytes(), at_least_one: true, reserved_bytes: room.bytes() };
            let (bytes, to) = match ctx.broker.read(&open.readable, span).await {
                Ok(Portion::Batches(Batches { bytes, next_offset })) => (bytes.len(), next_offset),
                Ok(Portion::Larger(header)) => (header.size().unwrap_or(0), header.next_offset()),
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

/// Reads partition after partition until the request's share of memory, or its own limit, is used up.
pub(super) async fn read(
    ctx: &Ctx,
    call: &Call,
    asked: &[FetchTarget],
    seen: Vec<TargetState>,
    wishes: &FetchLimits,
) -> Vec<FetchData> {
    let wanted = wanted(asked, &seen, wishes);
    let mut reserved = match wanted {
        0 => None,
        wanted => Some(ctx.broker.reads().reserve(wanted).await),
    };
    let mut room = FetchBudget::of(reserved.as_ref().map_or(0, Reserved::bytes).min(wanted));
    let mut served = Vec::with_capacity(seen.len());
    let mut since_turn = 0_usize;
    for (asked, seen) in asked.iter().zip(seen) {
        let one = match (asked, seen, &mut reserved) {
            (FetchTarget::Open(open), TargetState::Valid { .. }, Some(reserved)) if seen.has_records() => {
                let offer = room.allowance(open.max_bytes);
                let one = TargetReader { ctx, call, open, reserved }.serve(seen, offer).await;
                one.unwrap_or_else(FetchData::Refused)
            }
            (_, seen, _) => empty(seen),
        };
        let bytes = one.bytes();
        room.consume(bytes);
        served.push(one);
        since_turn = since_turn.saturating_add(bytes);
        if since_turn >= YIELD_BYTES {
            since_turn = 0;
            tokio::task::yield_now().await;
        }
    }
    served
}

/// Bytes that the answer can take: no more than the limits of those partitions that have something, and never nothing
/// while one has (F-725).
fn wanted(asked: &[FetchTarget], seen: &[TargetState], wishes: &FetchLimits) -> usize {
    let with_records = asked.iter().zip(seen).filter(|(_, seen)| seen.has_records());
    let mut wanted = None;
    for (asked, _) in with_records {
        let FetchTarget::Open(open) = asked else { continue };
        wanted = Some(wanted.unwrap_or(0_usize).saturating_add(open.max_bytes));
    }
    wanted.map_or(0, |wanted| wanted.min(wishes.max_bytes).max(1))
}

/// A partition without records: the list of aborted transactions is null or empty, as the isolation asks (T-515).
fn empty(seen: TargetState) -> FetchData {
    match seen {
        TargetState::Refused(refusal) => FetchData::Refused(refusal),
        TargetState::Diverged { bounds, epoch, end, isolation } => {
            FetchData::Diverged { bounds, epoch, end, aborted: no_aborted(isolation) }
        }
        TargetState::Valid { bounds, isolation, .. } => {
            FetchData::Records { bounds, aborted: no_aborted(isolation), records: Bytes::new().into() }
        }
    }
}

fn no_aborted(isolation: Isolation) -> Option<Vec<(i64, Offset)>> {
    match isolation {
        Isolation::ReadUncommitted => None,
        Isolation::ReadCommitted => Some(Vec::new()),
    }
}

impl FetchData {
    fn bytes(&self) -> usize {
        match self {
            Self::Refused(_) | Self::Diverged { .. } => 0,
            Self::Records { records, .. } => records.size(),
        }
    }
}

/// One partition being read.
struct TargetReader<'a> {
    ctx: &'a Ctx,
    call: &'a Call,
    open: &'a OpenTarget,
    reserved: &'a mut Reserved,
}

impl TargetReader<'_> {
    async fn serve(&mut self, seen: TargetState, offer: Option<ReadAllowance>) -> Result<FetchData, Refusal> {
        let (TargetState::Valid { bounds, from, isolation }, Some(offer)) = (seen, offer) else {
            return Ok(empty(seen));
        };
        let (records, next_offset) = self.batches(from, bounds.limit(isolation), offer).await?;
        if records.size() == 0 {
            return Ok(empty(seen));
        }
        if self.call.version < ZSTD_VERSION && records.in_memory().is_some_and(|bytes| has_zstd(bytes)) {
            return Err(Refusal::UnsupportedCompressionType);
        }
        let aborted = match isolation {
            Isolation::ReadUncommitted => None,
            Isolation::ReadCommitted => Some(self.ctx.broker.aborted(&self.open.readable, from, next_offset).await?),
        };
        Ok(FetchData::Records { bounds, aborted, records })
    }

    /// Reads within the offer. A first batch larger than what is set apart is read once there is room for it. While
    /// waiting for that the request holds nothing: only the first records of an answer may be larger than its room.
    async fn batches(&mut self, from: Offset, limit: Offset, offer: ReadAllowance) -> Result<(Piece, Offset), Refusal> {
        let ReadAllowance { max_bytes, at_least_one } = offer;
        let mut span = ReadRange { from, limit, max_bytes, at_least_one, reserved_bytes: self.reserved.bytes() };
        loop {
            let selected = if self.call.version < ZSTD_VERSION {
                Selected::Read(self.ctx.broker.read(&self.open.readable, span).await?)
            } else {
                self.ctx.broker.select(&self.open.readable, span, self.reserved).await?
            };
            let bytes = match selected {
                Selected::File(transfer, next_offset) => return Ok((Piece::File(transfer), next_offset)),
                Selected::Read(Portion::Batches(Batches { bytes, next_offset })) => {
                    return Ok((self.reserved.bind(bytes).into(), next_offset));
                }
                Selected::Read(Portion::Larger(header)) => header.size().unwrap_or(0),
            };
            if !self.reserved.grow_to(bytes) {
                self.reserved.release();
                *self.reserved = self.ctx.broker.reads().reserve_exact(bytes).await;
            }
            span = ReadRange { max_bytes: bytes, reserved_bytes: bytes, ..span };
        }
    }
}

/// Whether a batch is packed in a way that clients before version 10 cannot unpack (F-737).
fn has_zstd(mut batches: &[u8]) -> bool {
    while let Some(header) = Header::read(batches) {
        if header.codec() == ZSTD {
            return true;
        }
        let after = header.size().and_then(|size| batches.get(size..));
        batches = after.unwrap_or_default();
    }
    false
}
