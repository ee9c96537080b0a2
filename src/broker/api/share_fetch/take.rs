//! Reads and acquires the records of a ShareFetch, and waits for them if there are none (G-704, G-705).

use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{join_all, select_all};
use tokio::sync::watch;

use oncelog_engine::access::Operation;
use oncelog_engine::coordinator::share_groups::ShareStartOffset;
use oncelog_engine::fetch::Isolation;
use oncelog_engine::group::OffsetReset;
use oncelog_engine::group::share::{
    AcquireAllowance, AcquiredRange, ShareFetchTicket, ShareOffer, SharePosition, ShareSessionView, bytes_to_send,
};
use oncelog_engine::{Offset, PartitionId, Refusal, SortedMap};
use oncelog_runtime::owners::partition::published::PartitionView;
use oncelog_runtime::owners::partition::readable::{ReadableLog, bounds_at, whole_bounds};
use oncelog_runtime::reading::aborted_reads::FetchedOffsets;
use oncelog_runtime::reading::log_reads::{ReadBatches, ReadPortion, ReadRange, ReservedMemory};
use oncelog_wire::share::ShareLimits;

use crate::api::fetch::DOWNLOAD_PAUSE;
use crate::api::{Call, Ctx};

/// The most that is read for one response, unless its first batch is larger. Clients allow 50 MB by default, but
/// take only 500 records.
const READ_BYTES: usize = 4 << 20;

/// How often a request reads on without waiting after it has found only markers, gaps and aborted records.
const MAX_SKIPS: usize = 64;

/// The records that a partition contributes to the response.
#[derive(Default)]
pub(super) struct Taken {
    pub(super) records: Bytes,
    pub(super) acquired: Vec<AcquiredRange>,
}

type Results = Vec<(PartitionId, Result<Taken, Refusal>)>;

/// One ShareFetch after its acknowledgments.
pub(super) struct Taker<'a> {
    ctx: &'a Ctx,
    call: &'a Call,
    ticket: ShareFetchTicket,
    allowance: AcquireAllowance,
    max_bytes: usize,
    max_wait: Duration,
    logs: SortedMap<PartitionId, Log>,
    /// Once this has an entry, the response is sent.
    results: Results,
    awaits_download: bool,
}

struct Log {
    readable: ReadableLog,
    watch: watch::Receiver<PartitionView>,
}

/// The records of a partition that might be acquired.
struct Unread {
    part: PartitionId,
    position: Offset,
    /// Above `position` if records were deleted before the group got them.
    from: Offset,
    limit: Offset,
    /// The group's level, or the topic's if that hides more.
    isolation: Isolation,
}

impl<'a> Taker<'a> {
    pub(super) fn new(
        ctx: &'a Ctx,
        call: &'a Call,
        ticket: ShareFetchTicket,
        limits: ShareLimits,
        quota_bytes: usize,
    ) -> Self {
        Self {
            ctx,
            call,
            ticket,
            allowance: AcquireAllowance::of(limits.max_records, !limits.is_strict),
            max_bytes: usize::try_from(limits.max_bytes)
                .unwrap_or(0)
                .min(ctx.config.net.max_fetch_bytes)
                .min(quota_bytes),
            max_wait: Duration::from_millis(u64::try_from(limits.max_wait_ms).unwrap_or(0)),
            logs: SortedMap::new(),
            results: Vec::new(),
            awaits_download: false,
        }
    }

    /// Returns the partitions that have records or have failed. `turn` picks the partition to read first, so that none
    /// is starved.
    pub(super) async fn take(mut self, view: ShareSessionView, turn: usize, may_wait: bool) -> Results {
        // The acknowledgments are stored, and their results must reach the client. If the coordinator refuses a later
        // step, because the disk is full or the broker stops, the response therefore only lacks records.
        if let Err(refusal) = self.take_or_wait(view, turn, may_wait).await {
            self.ctx.broker.metrics().request_refused(self.call.api.key(), refusal);
            let unserved = self.logs.keys().map(|part| (*part, Err(Refusal::KafkaStorageError)));
            self.results.extend(unserved);
        }
        self.results
    }

    async fn take_or_wait(&mut self, mut view: ShareSessionView, turn: usize, may_wait: bool) -> Result<(), Refusal> {
        let broker = &self.ctx.broker;
        let mut timeout = pin!(tokio::time::sleep(if may_wait { self.max_wait } else { Duration::ZERO }));
        self.open(&view).await;
        let mut skips = 0..MAX_SKIPS;
        loop {
            view = self.place(view).await?;
            let has_offered = self.read_and_acquire(&view, turn).await?;
            if !self.results.is_empty() {
                return Ok(());
            }
            if has_offered && skips.next().is_some() {
                let before = std::mem::replace(&mut view, broker.share_view(self.ticket.clone(), Vec::new()).await?);
                if view != before {
                    continue;
                }
            }
            if !self.call.may_wait(self.max_wait) {
                return Ok(());
            }
            // Without positions, the session has passed to another request, or has no partitions.
            let is_idle = view.positions.is_empty();
            let awaits_download = std::mem::take(&mut self.awaits_download);
            let has_room = |part: &PartitionId| matches!(view.position(*part), Some(SharePosition::At(_)));
            let watched = self.logs.iter_mut().filter(|(part, _)| has_room(part));
            let grown: Vec<_> = watched.map(|(_, log)| Box::pin(log.watch.changed())).collect();
            let is_watching = !grown.is_empty();
            tokio::select! {
                biased;
                () = timeout.as_mut() => return Ok(()),
                () = broker.reader().stopping() => return Ok(()),
                _ = async { select_all(grown).await }, if is_watching => {}
                () = tokio::time::sleep(DOWNLOAD_PAUSE), if awaits_download => {}
                changed = broker.share_view_changed(self.ticket.clone(), Arc::new(view)), if !is_idle => changed?,
            }
            // Records that are locked for a client that has left would lose one of their deliveries (V-134).
            self.call.peer.state.presence.look();
            if self.call.peer.state.presence.is_gone() {
                return Ok(());
            }
            view = broker.share_view(self.ticket.clone(), Vec::new()).await?;
        }
    }

    /// Opens the session's partitions. The Read permission is checked on every request.
    async fn open(&mut self, view: &ShareSessionView) {
        let broker = &self.ctx.broker;
        let catalog = self.ctx.broker.catalog();
        let mut may_read = self.call.rights(self.ctx).topics(Operation::Read);
        let mut opened = Vec::new();
        let mut unloaded = Vec::new();
        for (part, _) in &view.positions {
            let Some((topic, _)) = catalog.part(*part) else { continue };
            match may_read(topic.name.as_str())
                .map_or_else(|denied| Some(Err(denied)), |()| broker.reader().readable_now(*part))
            {
                Some(readable) => opened.push((*part, readable)),
                None => unloaded.push(*part),
            }
        }
        let loaded = join_all(unloaded.iter().map(|part| broker.reader().readable_within(*part, self.max_wait))).await;
        for (part, readable) in opened.into_iter().chain(unloaded.into_iter().zip(loaded)) {
            match readable {
                Ok(readable) => drop(self.logs.insert(part, Log { watch: readable.watch(), readable })),
                Err(refusal) => self.results.push((part, Err(refusal))),
            }
        }
    }

    fn fail(&mut self, part: PartitionId, refusal: Refusal) {
        // Java's share consumer throws at this code, and the records are only being downloaded.
        if refusal == Refusal::RequestTimedOut {
            self.awaits_download = true;
            return;
        }
        self.logs.remove(&part);
        self.results.push((part, Err(refusal)));
    }

    /// Returns the view after the group has got the start offsets that it lacks.
    async fn place(&mut self, view: ShareSessionView) -> Result<ShareSessionView, Refusal> {
        let placements = self.placements(&view).await;
        if placements.is_empty() {
            return Ok(view);
        }
        let view = self.ctx.broker.share_view(self.ticket.clone(), placements.clone()).await?;
        // Only the limit on memory leaves a partition without its start offset.
        for placement in placements.iter().filter(|one| view.position(one.part) == Some(SharePosition::Unstarted)) {
            self.fail(placement.part, Refusal::PolicyViolation);
        }
        Ok(view)
    }

    /// Works out where the group starts in the partitions that it has not read before. It also brings the group back
    /// from beyond the end of a log, where it would miss the records that are written next.
    async fn placements(&mut self, view: &ShareSessionView) -> Vec<ShareStartOffset> {
        let mut placements = Vec::new();
        for (part, seen) in view.positions.iter().copied() {
            let Some(log) = self.logs.get(&part) else { continue };
            let end = whole_bounds(&log.watch.borrow()).map(|bounds| bounds.high_watermark);
            let offset = match (seen, end) {
                (SharePosition::Unstarted, _) => {
                    self.start(part, view.settings.offset_reset, self.isolation(view, part)).await
                }
                (SharePosition::At(position), Ok(end))
                    if position > end && !log.readable.has_acknowledged(position) =>
                {
                    let group = self.ticket.key.group.as_str();
                    tracing::info!(group, part = part.0, position, end, "a share group returns to the end of a log");
                    Ok(end)
                }
                (SharePosition::At(_) | SharePosition::Blocked, _) => continue,
            };
            match offset {
                Ok(offset) => placements.push(ShareStartOffset { part, seen, offset }),
                // Records were deleted during the search. Clients retry on this error.
                Err(Refusal::OffsetOutOfRange) => self.fail(part, Refusal::KafkaStorageError),
                Err(refusal) => self.fail(part, refusal),
            }
        }
        placements
    }

    fn topic_isolation(&self, part: PartitionId) -> Isolation {
        let default = self.ctx.config.topics.isolation();
        self.ctx.broker.catalog().part(part).map_or(default, |(topic, _)| topic.settings.isolation(default))
    }

    fn isolation(&self, view: &ShareSessionView, part: PartitionId) -> Isolation {
        view.settings.isolation.on_topic(self.topic_isolation(part))
    }

    /// With `read_committed`, the latest offset is the last stable one, so that no open transaction is read in part.
    async fn start(&self, part: PartitionId, reset: OffsetReset, isolation: Isolation) -> Result<Offset, Refusal> {
        let readable = &self.ctx.broker.reader().readable_with_acknowledged(part).await?;
        let bounds = whole_bounds(&readable.published)?;
        let latest = bounds.limit(isolation);
        match reset {
            OffsetReset::Earliest => Ok(bounds.log_start),
            OffsetReset::Latest => Ok(latest),
            OffsetReset::ByDuration { ms } => {
                let since_ms = self.ctx.broker.clock().now().wall_ms.saturating_sub(ms).max(0);
                let found = self.ctx.broker.reader().find_time(readable, since_ms, bounds.log_start..latest).await?;
                Ok(found.map_or(latest, |found| found.offset))
            }
        }
    }

    /// Takes a new view of every log, and returns the partitions in which the group is not at the end.
    fn unread(&mut self, view: &ShareSessionView) -> Vec<Unread> {
        let mut unread = Vec::new();
        for (part, position) in &view.positions {
            let isolation = self.isolation(view, *part);
            let Some(log) = self.logs.get_mut(part) else { continue };
            let published = *log.watch.borrow_and_update();
            let SharePosition::At(position) = *position else { continue };
            match bounds_at(&published, position, isolation) {
                Ok(bounds) => {
                    let from = position.max(bounds.log_start);
                    let limit = bounds.limit(isolation);
                    if position < from.max(limit) {
                        unread.push(Unread { part: *part, position, from, limit, isolation });
                    }
                }
                Err(refusal) => self.fail(*part, refusal),
            }
        }
        unread
    }

    /// Returns whether it has offered the coordinator anything.
    async fn read_and_acquire(&mut self, view: &ShareSessionView, turn: usize) -> Result<bool, Refusal> {
        let mut unread = self.unread(view);
        let Some(turn) = turn.checked_rem(unread.len()) else { return Ok(false) };
        unread.rotate_left(turn);
        let presence = &self.call.peer.state.presence;
        let reserved = presence
            .look_after(self.call.reserve_records(self.ctx.broker.reader(), self.max_bytes.min(READ_BYTES)))
            .await;
        let records = self.allowance.records;
        let mut reader = Reader { ctx: self.ctx, call: self.call, reserved, records, is_first: true };
        let mut offers = Vec::new();
        let mut read = Vec::new();
        for unread in &unread {
            let Some(log) = self.logs.get(&unread.part).filter(|_| reader.wants_more()) else { continue };
            // The aborted transactions may lack one whose records were compacted away after they were read.
            let offer = loop {
                let layout = log.readable.layout();
                let before = (reader.records, reader.is_first);
                let offer = reader.offer(&log.readable, unread).await;
                if log.readable.layout() == layout {
                    break offer;
                }
                (reader.records, reader.is_first) = before;
            };
            match offer {
                Ok(Some((offer, bytes))) => {
                    offers.push((unread.part, offer));
                    read.push((unread.part, bytes));
                }
                // The log start has just moved, which the watch reports.
                Ok(None) | Err(Refusal::OffsetOutOfRange) => {}
                Err(refusal) => self.fail(unread.part, refusal),
            }
        }
        drop(reader);
        if offers.is_empty() || presence.is_gone() {
            return Ok(false);
        }
        let acquired = self.ctx.broker.acquire(self.ticket.clone(), offers, self.allowance).await?;
        for ((part, bytes), acquired) in read.into_iter().zip(acquired).filter(|(_, acquired)| !acquired.is_empty()) {
            let records = bytes.slice(bytes_to_send(&bytes, &acquired));
            if self.isolation(view, part) == Isolation::ReadUncommitted {
                self.count_aborted(part, &acquired);
            }
            self.results.push((part, Ok(Taken { records, acquired })));
        }
        Ok(true)
    }

    /// Has the aborted records among these counted, as far as their transactions have ended.
    fn count_aborted(&self, part: PartitionId, acquired: &[AcquiredRange]) {
        let Some((log, (first, last))) = self.logs.get(&part).zip(acquired.first().zip(acquired.last())) else {
            return;
        };
        let last_stable = log.watch.borrow().last_stable;
        if !log.readable.may_have_aborted(&(first.offsets.start..last.offsets.end)) {
            return;
        }
        let catalog = self.ctx.broker.catalog();
        let Some(((topic, _), client)) = catalog.part(part).zip(self.call.client()) else { return };
        let decided = acquired.iter().map(|run| run.offsets.start..run.offsets.end.min(last_stable));
        let sent =
            |offsets| FetchedOffsets { topic: topic.id, name: topic.name.clone(), log: log.readable.clone(), offsets };
        let all = decided.filter(|offsets| !offsets.is_empty()).map(sent).collect();
        self.ctx.broker.reader().count_aborted(all, client);
    }
}

/// Reads the partitions of one attempt within one reservation.
struct Reader<'a> {
    ctx: &'a Ctx,
    call: &'a Call,
    reserved: ReservedMemory,
    /// How many more records are worth reading.
    records: i64,
    /// Whether no memory is bound to records yet.
    is_first: bool,
}

impl Reader<'_> {
    fn wants_more(&self) -> bool {
        self.records > 0 && (self.is_first || self.reserved.bytes() > 0)
    }

    /// Returns `None` if nothing is known about the records at the position.
    async fn offer(&mut self, readable: &ReadableLog, unread: &Unread) -> Result<Option<(ShareOffer, Bytes)>, Refusal> {
        let Unread { position, from, limit, isolation, .. } = *unread;
        let mut batches = self.read(readable, from..limit.min(from.saturating_add(self.records)), usize::MAX).await?;
        if batches.bytes.is_empty() {
            // The next batch ends beyond the wanted records, or compaction has left none among them.
            batches = self.read(readable, from..limit, 0).await?;
        }
        let ReadBatches { bytes, next_offset } = batches;
        let aborted = match isolation {
            Isolation::ReadCommitted if !bytes.is_empty() => {
                self.ctx.broker.reader().aborted_entries(readable, from, next_offset).await?
            }
            Isolation::ReadCommitted | Isolation::ReadUncommitted => Vec::new(),
        };
        if next_offset == position {
            return Ok(None);
        }
        let bytes = ShareOffer::without_aborted(bytes, &aborted, next_offset);
        let batches = bytes.clone();
        let describe =
            move || ShareOffer::of(position..next_offset, from, &batches).map_err(|_| Refusal::CorruptMessage);
        let offer = if ShareOffer::takes_long(&bytes) {
            self.ctx
                .broker
                .reader()
                .codec_pool()
                .work(move |_| Some(describe()))
                .await
                .ok_or(Refusal::KafkaStorageError)??
        } else {
            describe()?
        };
        self.records = self.records.saturating_sub(offer.records());
        self.is_first &= bytes.is_empty();
        Ok(Some((offer, self.reserved.bind(bytes))))
    }

    /// Reads at least one batch, unless that exceeds the memory and the request holds records already.
    async fn read(
        &mut self,
        readable: &ReadableLog,
        offsets: Range<Offset>,
        max_bytes: usize,
    ) -> Result<ReadBatches, Refusal> {
        let from = offsets.start;
        let limit = offsets.end;
        let reserved_bytes = self.reserved.bytes();
        let max_bytes = max_bytes.min(reserved_bytes);
        let mut range = ReadRange { from, limit, max_bytes, at_least_one: true, reserved_bytes };
        loop {
            let bytes = match self.ctx.broker.reader().read(readable, range).await? {
                ReadPortion::Batches(batches) => return Ok(batches),
                ReadPortion::Larger(_) if !self.is_first => {
                    return Ok(ReadBatches { bytes: Bytes::new(), next_offset: from });
                }
                ReadPortion::Larger(header) => header.size().unwrap_or(0),
            };
            if !self.reserved.grow_to(bytes) {
                self.reserved.release();
                self.reserved = self.call.reserve_batch(self.ctx.broker.reader(), bytes).await;
            }
            range = ReadRange { max_bytes: bytes, reserved_bytes: bytes, ..range };
        }
    }
}
