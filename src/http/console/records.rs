//! Serves pages of records, single records and downloads, and limits how many are read concurrently.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hyper::StatusCode;
use serde::Serialize;
use tokio::sync::{Mutex, MutexGuard, Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep, timeout};

use oncelog_engine::access::Operation;
use oncelog_engine::batch::RecordsError;
use oncelog_engine::batch::contents::BatchContents;
use oncelog_engine::log::restore_gaps::UnusedOffsets;
use oncelog_engine::{Offset, PartitionId, Refusal};
use oncelog_payload::SchemaDecoder;
use oncelog_runtime::owners::partition::published::{Availability, PartitionView};
use oncelog_runtime::owners::partition::readable::ReadableLog;

use super::items::Item;
use super::outcomes::{self, Txn};
use super::scan::{Cursor, Direction, EndedBy, Scan, Scanned};
use super::{ApiError, ApiReply, ApiResult, Console};
use crate::Caller;
use crate::parameters::{MAX_PARTITIONS, NUMBER, Positions, Rows, Start, Window};
use crate::query::parse;
use crate::routes::{CONSOLE, HttpRoute, Memory, Names, NoRoute, bounded};

/// How long a scan may take, and how long a request waits for a permit.
const SCAN_TIME: Duration = Duration::from_secs(2);
/// How long a page waits for the schemas of its values.
const REGISTRY_PATIENCE: Duration = Duration::from_secs(1);
/// A search costs this many times as long as it took. Searches back to back then take a fortieth of one core from producers.
const SEARCH_PAUSE_FACTOR: u32 = 40;
/// Time without searches is saved up to this much, so a person's search of a second does not wait at all.
const SEARCH_CREDIT: Duration = Duration::from_secs(40);
const MAX_SEARCH_PAUSE: Duration = Duration::from_millis(1_500);
/// A page is read again if compaction replaced segments meanwhile.
const PAGE_TRIES: u32 = 3;
/// The size at which the key, the value and the headers of a single record are truncated in JSON.
const RECORD_CUT_BYTES: usize = 1 << 20;

pub(super) const ROUTES: &[HttpRoute] = &[
    CONSOLE.get("/v1/topics/{topic}/records", |console, caller, [topic, ..], given| {
        let from = given.start_in_window()?;
        let partition = given.partition()?;
        let rows = given.rows()?;
        let operation = if rows.limit == 0 { Operation::Describe } else { Operation::Read };
        let is_search = !rows.filter.is_empty();
        let mut page = bounded(
            caller.needs_on_topic(operation, topic),
            console.list_records(topic, partition, from, rows, caller),
        )?;
        if is_search {
            page.memory = Memory::Search;
        }
        Ok(page)
    }),
    CONSOLE.get("/v1/topics/{topic}/partitions/{partition}/records/{offset}", |console, caller, names, _| {
        let at = RecordAt::of(names)?;
        bounded(caller.needs_on_topic(Operation::Read, &at.topic), console.get_record(at, caller))
    }),
    CONSOLE.get(
        "/v1/topics/{topic}/partitions/{partition}/records/{offset}/{field..}",
        |console, caller, names, given| {
            let at = RecordAt::of(names)?;
            let [.., field] = names;
            let field = match field.as_str() {
                "key" => Field::Key,
                "value" => Field::Value,
                _ => return Err(NoRoute::UnknownPath.error(given.request)),
            };
            bounded(caller.needs_on_topic(Operation::Read, &at.topic), console.download(at, field))
        },
    ),
];

struct RecordAt {
    topic: String,
    partition: i32,
    offset: Offset,
}

impl RecordAt {
    fn of([topic, partition, offset, _]: &Names) -> Result<Self, ApiError> {
        let partition = parse("partition", partition, NUMBER)?;
        let offset = parse("offset", offset, NUMBER)?;
        Ok(Self { topic: topic.clone(), partition, offset })
    }
}

#[derive(Clone, Copy)]
enum Field {
    Key,
    Value,
}

/// The limits that all scans share.
pub(super) struct Scans {
    permits: Semaphore,
    pub(super) max_decompressed_bytes: usize,
    /// When the searches so far are paid for.
    searches_paid: Mutex<Instant>,
    /// A schema for writing can take much memory, so one is loaded at a time.
    encoding: Mutex<()>,
}

impl Scans {
    pub(super) fn within(memory_bytes: usize) -> Self {
        Self {
            permits: Semaphore::new((memory_bytes / (256 << 20)).clamp(1, 4)),
            max_decompressed_bytes: (memory_bytes / 32).clamp(2 << 20, 64 << 20),
            searches_paid: Mutex::new(Instant::now()),
            encoding: Mutex::default(),
        }
    }

    pub(super) async fn permit(&self) -> Result<SemaphorePermit<'_>, ApiError> {
        timeout(SCAN_TIME, self.permits.acquire()).await.map_err(|_| busy())?.map_err(ApiError::internal)
    }

    pub(super) async fn turn_to_encode(&self) -> Result<MutexGuard<'_, ()>, ApiError> {
        let busy = |_| ApiError::unavailable("Another record is being encoded; try again.");
        timeout(SCAN_TIME, self.encoding.lock()).await.map_err(busy)
    }

    async fn throttle_search(&self) -> Result<MutexGuard<'_, Instant>, ApiError> {
        let paid = timeout(SCAN_TIME, self.searches_paid.lock()).await.map_err(|_| busy())?;
        sleep(search_pause(*paid, Instant::now())).await;
        Ok(paid)
    }
}

fn search_pause(paid: Instant, now: Instant) -> Duration {
    paid.saturating_duration_since(now + SEARCH_CREDIT)
}

fn charge_search(paid: Instant, now: Instant, took: Duration) -> Instant {
    (paid.max(now) + took * SEARCH_PAUSE_FACTOR).min(now + SEARCH_CREDIT + MAX_SEARCH_PAUSE)
}

fn busy() -> ApiError {
    ApiError::unavailable("Too many searches run already; try again.")
}

fn too_large() -> ApiError {
    ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, "Its batch is too large for the console. Read it with a Kafka client.")
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
pub(super) struct Bounds {
    partition: i32,
    log_start: Offset,
    last_stable_offset: Offset,
    high_watermark: Offset,
    /// How many of the offsets in between restores have left unused.
    #[serde(skip_serializing_if = "Option::is_none")]
    unused_offsets: Option<i64>,
}

impl Bounds {
    pub(super) fn of(partition: i32, view: &PartitionView, unused: &UnusedOffsets) -> Self {
        let all = view.log_start..view.high_watermark;
        Self {
            partition,
            log_start: view.log_start,
            last_stable_offset: view.last_stable,
            high_watermark: view.high_watermark,
            unused_offsets: Some(all.end - all.start - unused.used_in(all)).filter(|count| *count > 0),
        }
    }
}

#[derive(Default, Serialize)]
pub(super) struct RecordPage {
    partitions: Vec<Bounds>,
    pub(super) items: Vec<Item>,
    transactions: Vec<Txn>,
    pub(super) scan: Scanned,
    pub(super) next: Option<String>,
    /// The offsets that the scan did not reach.
    #[serde(rename = "offsets_left")]
    pub(super) unread: i64,
}

impl Console {
    async fn list_records(
        self: &Arc<Self>,
        topic: &str,
        partition: Option<i32>,
        (from, window): (Start, Window),
        rows: Rows,
        caller: &Caller,
    ) -> ApiResult {
        let parts = self.parts(topic, partition)?;
        if rows.limit == 0 {
            return self.reply(self.ends_only(&parts).await);
        }
        let later =
            parts.get(window.first..).ok_or_else(|| ApiError::invalid("from is not a cursor of this topic."))?;
        let throttle = if rows.filter.is_empty() { None } else { Some(self.scans.throttle_search().await?) };
        let mut tries_left = PAGE_TRIES;
        let ((mut page, took), unreadable) = loop {
            let (logs, unreadable) = self.open_logs(later).await?;
            let read = self.page_from(&logs, &from, rows.clone(), caller).await;
            tries_left -= 1;
            if tries_left == 0 || !logs.iter().any(|(_, log)| log.was_compacted()) {
                break (read?, unreadable);
            }
        };
        if let Some(mut paid) = throttle {
            *paid = charge_search(*paid, Instant::now(), took);
        }
        let beyond = later.len().saturating_sub(MAX_PARTITIONS);
        match window.origin.filter(|_| !rows.filter.is_empty() && parts.len() > MAX_PARTITIONS) {
            Some(origin) => {
                let following = (beyond > 0).then(|| format!("{origin}~{}~{origin}", window.first + MAX_PARTITIONS));
                page.next = page.next.map(|cursor| format!("{cursor}~{}~{origin}", window.first)).or(following);
            }
            None => page.scan.partitions_left_out = beyond,
        }
        page.scan.unreadable.extend(unreadable);
        self.reply(page)
    }

    async fn page_from(
        self: &Arc<Self>,
        logs: &[(i32, ReadableLog)],
        from: &Start,
        rows: Rows,
        caller: &Caller,
    ) -> Result<(RecordPage, Duration), ApiError> {
        let mut cursors = Vec::new();
        for (index, log) in logs {
            cursors.push(Cursor::new(*index, log.clone(), self.offsets_in_view(from, &rows, *index, log).await?));
        }
        self.read_page(cursors, direction(from), rows, caller).await
    }

    /// Returns the offsets that a view covers if it is read to its end.
    pub(super) async fn offsets_in_view(
        &self,
        from: &Start,
        rows: &Rows,
        index: i32,
        log: &ReadableLog,
    ) -> Result<Range<Offset>, Refusal> {
        let view = log.published;
        let end = if rows.only_committed { view.last_stable } else { view.high_watermark };
        let end = rows.until.map_or(end, |until| end.min(until));
        let at = self.start_offset(from, index, log).await?.max(view.log_start);
        Ok(if direction(from) == Direction::Forward { at..end } else { view.log_start..at.min(end) })
    }

    async fn ends_only(&self, parts: &[(i32, PartitionId)]) -> RecordPage {
        let ends = self.ops.monitor.ends_of(parts.iter().map(|(_, part)| *part).collect()).await;
        let mut page = RecordPage::default();
        for (index, part) in parts {
            match ends.get(part) {
                Some(ends) => {
                    let view = PartitionView::open(ends.log_start, ends.high_watermark, ends.last_stable, None);
                    page.partitions.push(Bounds::of(*index, &view, &ends.unused));
                }
                None => page.scan.unreadable.push(*index),
            }
        }
        page
    }

    /// Opens the logs for one request. Also returns the indexes of partitions that cannot be read to their end. Fails
    /// only if no partition is readable.
    pub(super) async fn open_logs(
        &self,
        parts: &[(i32, PartitionId)],
    ) -> Result<(Vec<(i32, ReadableLog)>, Vec<i32>), Refusal> {
        let mut logs = Vec::new();
        let mut unreadable = Vec::new();
        let mut failure = None;
        let opening =
            parts.iter().take(MAX_PARTITIONS).map(|(_, part)| self.broker.reader().readable_within(*part, SCAN_TIME));
        let opened = join_all(opening).await;
        for ((index, _), opened) in parts.iter().zip(opened) {
            if !opened.as_ref().is_ok_and(|log| log.published.availability == Availability::Open) {
                unreadable.push(*index);
            }
            match opened {
                Ok(log) => logs.push((*index, log)),
                Err(refusal) => failure = Some(refusal),
            }
        }
        failure.filter(|_| logs.is_empty()).map_or(Ok((logs, unreadable)), Err)
    }

    async fn start_offset(&self, from: &Start, index: i32, log: &ReadableLog) -> Result<Offset, Refusal> {
        Ok(match from {
            Start::Newest => log.published.high_watermark,
            Start::Oldest => 0,
            Start::Offset(offset) => *offset,
            Start::Time(unix_ms) => self.offset_at(log, *unix_ms).await?,
            // A partition that the cursor does not name was added later: all of it is newer.
            Start::Before(positions) | Start::After(positions) => positions.0.get(&index).copied().unwrap_or(0),
        })
    }

    /// The first offset whose time is not before `unix_ms`, or the high watermark.
    pub(super) async fn offset_at(&self, log: &ReadableLog, unix_ms: i64) -> Result<Offset, Refusal> {
        let PartitionView { log_start, high_watermark, .. } = log.published;
        Ok(self
            .broker
            .reader()
            .find_time(log, unix_ms, log_start..high_watermark)
            .await?
            .map_or(high_watermark, |found| found.offset))
    }

    /// Returns the page and the time that reading it took.
    pub(super) async fn read_page(
        self: &Arc<Self>,
        mut cursors: Vec<Cursor>,
        direction: Direction,
        rows: Rows,
        caller: &Caller,
    ) -> Result<(RecordPage, Duration), ApiError> {
        let open = join_all(cursors.iter().map(|cursor| outcomes::open_in(&self.broker, &cursor.log))).await;
        let open = open.into_iter().collect::<Result<Vec<_>, _>>()?;
        let _permit = self.scans.permit().await?;
        let mut decoder = SchemaDecoder::new(self.registry.as_ref(), REGISTRY_PATIENCE);
        let reading = self.blocking(move |Self { broker, scans, .. }| {
            let began = Instant::now();
            let scan =
                Scan::new(broker, direction, &rows, scans.max_decompressed_bytes, &mut decoder, began + SCAN_TIME);
            let (items, scan) = scan.run(&mut cursors);
            let began = began + decoder.waited();
            let page = RecordPage {
                partitions: cursors
                    .iter()
                    .map(|cursor| Bounds::of(cursor.index, &cursor.log.published, &cursor.log.unused()))
                    .collect(),
                transactions: outcomes::find(broker, &cursors, &open, &items, began + SCAN_TIME)?,
                next: (scan.ended_by != EndedBy::End).then(|| next(&cursors, direction)),
                unread: cursors.iter().map(|cursor| cursor.log.unused().used_in(cursor.left.clone())).sum(),
                items,
                scan,
            };
            Ok::<_, Refusal>((page, began.elapsed()))
        });
        let (mut page, took) = reading.await??;
        self.name_transactions(&mut page.transactions, &mut page.items, caller).await?;
        Ok((page, took))
    }

    async fn get_record(self: &Arc<Self>, at: RecordAt, caller: &Caller) -> ApiResult {
        #[derive(Serialize)]
        struct Single<'a> {
            #[serde(flatten)]
            item: &'a Item,
            transaction: Option<&'a Txn>,
            bounds: Option<&'a Bounds>,
        }
        let cursor = Cursor::new(at.partition, self.log_holding(&at).await?, at.offset..at.offset + 1);
        let rows = Rows::unfiltered(1, RECORD_CUT_BYTES);
        let (page, _) = self.read_page(vec![cursor], Direction::Forward, rows, caller).await?;
        let item = match page.items.first() {
            Some(item) => item,
            None if page.scan.too_large > 0 => return Err(too_large()),
            None if page.unread > 0 => return Err(Refusal::KafkaStorageError.into()),
            None => return Err(no_record()),
        };
        let transaction = page.transactions.iter().find(|txn| item.txn.as_ref() == Some(&txn.name));
        self.reply(Single { item, transaction, bounds: page.partitions.first() })
    }

    async fn download(self: &Arc<Self>, at: RecordAt, field: Field) -> ApiResult {
        let log = self.log_holding(&at).await?;
        let _permit = self.scans.permit().await?;
        let reading = self.blocking(move |Self { broker, scans, .. }| {
            let RecordAt { topic, partition, offset } = at;
            let header =
                broker.reader().header_at(&log, offset)?.filter(|it| !it.is_control()).ok_or_else(no_record)?;
            header.size().filter(|size| *size <= scans.max_decompressed_bytes).ok_or_else(too_large)?;
            let batch = broker.reader().read_batch(&log, &header)?;
            let unread =
                |why| if why == RecordsError::OverBudget { too_large() } else { Refusal::KafkaStorageError.into() };
            let contents = BatchContents::of(&batch, scans.max_decompressed_bytes).map_err(unread)?;
            let record = contents.records().find(|record| record.map_or(true, |record| record.offset == offset));
            let record = record.ok_or_else(no_record)?.map_err(unread)?;
            let (name, bytes) = match field {
                Field::Key => ("key", record.key),
                Field::Value => ("value", record.value),
            };
            let bytes = bytes.ok_or_else(|| ApiError::unknown(format!("The record has no {name}.")))?.to_vec();
            Ok(ApiReply::Download { file_name: format!("{topic}-{partition}-{offset}.{name}"), bytes })
        });
        reading.await?
    }

    async fn log_holding(&self, at: &RecordAt) -> Result<ReadableLog, ApiError> {
        let log = self.broker.reader().readable_within(self.part(&at.topic, at.partition)?, SCAN_TIME).await?;
        let PartitionView { log_start, high_watermark, .. } = log.published;
        if at.offset < log_start {
            Err(ApiError::unknown(format!("The record has been deleted. The partition begins at {log_start} now.")))
        } else if at.offset >= high_watermark {
            Err(ApiError::unknown(format!("Not written yet. The partition ends at {high_watermark}.")))
        } else {
            Ok(log)
        }
    }
}

fn direction(from: &Start) -> Direction {
    if matches!(from, Start::Newest | Start::Before(_)) { Direction::Backward } else { Direction::Forward }
}

fn no_record() -> ApiError {
    ApiError::unknown("There is no record at this offset.")
}

fn next(cursors: &[Cursor], direction: Direction) -> String {
    let positions =
        |at: fn(&Cursor) -> Offset| Positions(cursors.iter().map(|cursor| (cursor.index, at(cursor))).collect());
    match direction {
        Direction::Forward => format!("after:{}", positions(|cursor| cursor.left.start)),
        Direction::Backward => format!("before:{}", positions(|cursor| cursor.left.end)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn searches_run_freely_for_a_second_and_then_take_a_fortieth_of_the_time() {
        let (began, took) = (Instant::now(), Duration::from_millis(10));
        let (mut paid, mut now) = (began, began);
        let mut search = |_| {
            let pause = search_pause(paid, now);
            now += pause + took;
            paid = charge_search(paid, now, took);
            pause
        };
        assert_eq!((0..100).map(&mut search).sum::<Duration>(), Duration::ZERO);
        assert_eq!((0..100).map(&mut search).last(), Some(took * 39));
    }
}
