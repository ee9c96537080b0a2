//! Pages of records, single records and their bytes, and how many of those may be read at a time.

use std::sync::Arc;
use std::time::Duration;

use hyper::StatusCode;
use serde::Serialize;
use tokio::sync::{Mutex, MutexGuard, Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep_until, timeout};

use super::items::Item;
use super::outcomes::{self, Txn};
use super::scan::{Cursor, Direction, EndedBy, Scan, Scanned};
use super::{Answer, ApiError, Console, Reply};
use crate::api::join::join_all;
use crate::engine::batch::RecordsError;
use crate::engine::batch::contents::Contents;
use crate::engine::{Offset, PartitionId, Refusal};
use crate::http::Caller;
use crate::http::console::requests::{Field, MAX_PARTITIONS, Positions, RecordAt, Rows, Start};
use crate::runtime::broker::Readable;
use crate::runtime::partition::published::{Availability, Published};

/// How long a scan may take, and how long a request waits for its turn.
const SCAN_TIME: Duration = Duration::from_secs(2);
/// After a search, the next one waits this many times as long as it took. Searches back to back then take a fortieth of
/// one core from producers, and a person who searches once does not wait at all.
const SEARCH_PAUSE_FACTOR: u32 = 40;
const MAX_SEARCH_PAUSE: Duration = Duration::from_millis(1_500);
/// Bytes of the key, the value and the headers of a single record that its JSON has.
const RECORD_CUT_BYTES: usize = 1 << 20;

/// What all scans share.
pub(super) struct Scans {
    places: Semaphore,
    max_unpacked_bytes: usize,
    next_search: Mutex<Instant>,
}

impl Scans {
    pub(super) fn within(memory_bytes: usize) -> Self {
        Self {
            places: Semaphore::new((memory_bytes / (256 << 20)).clamp(1, 4)),
            max_unpacked_bytes: (memory_bytes / 32).clamp(2 << 20, 64 << 20),
            next_search: Mutex::new(Instant::now()),
        }
    }

    async fn place(&self) -> Result<SemaphorePermit<'_>, ApiError> {
        timeout(SCAN_TIME, self.places.acquire()).await.map_err(|_| busy())?.map_err(ApiError::internal)
    }

    async fn search_turn(&self) -> Result<MutexGuard<'_, Instant>, ApiError> {
        let next = timeout(SCAN_TIME, self.next_search.lock()).await.map_err(|_| busy())?;
        sleep_until(*next).await;
        Ok(next)
    }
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
}

impl Bounds {
    pub(super) fn of(partition: i32, view: &Published) -> Self {
        Self {
            partition,
            log_start: view.log_start,
            last_stable_offset: view.last_stable,
            high_watermark: view.high_watermark,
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
    #[serde(skip)]
    pub(super) unread: i64,
}

impl Console {
    pub(super) async fn list_records(
        self: &Arc<Self>,
        (topic, partition): (&str, Option<i32>),
        from: Start,
        rows: Rows,
        caller: &Caller,
    ) -> Answer {
        let parts = self.parts(topic, partition)?;
        if rows.limit == 0 {
            return self.reply(self.ends_only(&parts).await);
        }
        let turn = if rows.search.is_empty() { None } else { Some(self.scans.search_turn().await?) };
        let direction =
            if matches!(from, Start::Newest | Start::Before(_)) { Direction::Backward } else { Direction::Forward };
        let (logs, unreadable) = self.open_logs(&parts).await?;
        let mut cursors = Vec::new();
        for (index, log) in logs {
            let view = log.published;
            let end = if rows.only_committed { view.last_stable } else { view.high_watermark };
            let at = self.start_offset(&from, index, &log).await?.max(view.log_start);
            let left = if direction == Direction::Forward { at..end } else { view.log_start..at.min(end) };
            cursors.push(Cursor::new(index, log, left));
        }
        let (mut page, took) = self.read_page(cursors, direction, rows, caller).await?;
        if let Some(mut next) = turn {
            *next = Instant::now() + (took * SEARCH_PAUSE_FACTOR).min(MAX_SEARCH_PAUSE);
        }
        page.scan.partitions_left_out = parts.len().saturating_sub(MAX_PARTITIONS);
        page.scan.unreadable.extend(unreadable);
        self.reply(page)
    }

    async fn ends_only(&self, parts: &[(i32, PartitionId)]) -> RecordPage {
        let ends = self.ops.ends_of(parts.iter().map(|(_, part)| *part).collect()).await;
        let mut page = RecordPage::default();
        for (index, part) in parts {
            match ends.get(part).map(|own| Published::open(own.log_start, own.high_watermark, own.last_stable, None)) {
                Some(view) => page.partitions.push(Bounds::of(*index, &view)),
                None => page.scan.unreadable.push(*index),
            }
        }
        page
    }

    /// The partitions that one request reads, and the indexes of those that cannot be read to their end. It fails only if
    /// none can be read at all.
    pub(super) async fn open_logs(
        &self,
        parts: &[(i32, PartitionId)],
    ) -> Result<(Vec<(i32, Readable)>, Vec<i32>), Refusal> {
        let (mut logs, mut unreadable, mut failure) = (Vec::new(), Vec::new(), None);
        let opening = parts.iter().take(MAX_PARTITIONS).map(|(_, part)| self.broker.readable_within(*part, SCAN_TIME));
        let opened = join_all(opening.collect()).await;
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

    async fn start_offset(&self, from: &Start, index: i32, log: &Readable) -> Result<Offset, Refusal> {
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
    pub(super) async fn offset_at(&self, log: &Readable, unix_ms: i64) -> Result<Offset, Refusal> {
        let Published { log_start, high_watermark, .. } = log.published;
        Ok(self
            .broker
            .find_time(log, unix_ms, log_start..high_watermark)
            .await?
            .map_or(high_watermark, |found| found.offset))
    }

    /// Gives the page, and how long it took to read.
    pub(super) async fn read_page(
        self: &Arc<Self>,
        mut cursors: Vec<Cursor>,
        direction: Direction,
        rows: Rows,
        caller: &Caller,
    ) -> Result<(RecordPage, Duration), ApiError> {
        let open = join_all(cursors.iter().map(|own| outcomes::open_in(&self.broker, &own.log)).collect()).await;
        let open = open.into_iter().collect::<Result<Vec<_>, _>>()?;
        let _place = self.scans.place().await?;
        let reading = self.blocking(move |Self { broker, scans, .. }| {
            let began = Instant::now();
            let (items, scan) =
                Scan::new(broker, direction, &rows, scans.max_unpacked_bytes).run(&mut cursors, began + SCAN_TIME);
            let page = RecordPage {
                partitions: cursors.iter().map(|own| Bounds::of(own.index, &own.log.published)).collect(),
                transactions: outcomes::find(broker, &cursors, &open, &items, began + SCAN_TIME)?,
                next: (scan.ended_by != EndedBy::End).then(|| next(&cursors, direction)),
                unread: cursors.iter().map(|own| own.left.end.saturating_sub(own.left.start).max(0)).sum(),
                items,
                scan,
            };
            Ok::<_, Refusal>((page, began.elapsed()))
        });
        let (mut page, took) = reading.await??;
        self.name_transactions(&mut page.transactions, &mut page.items, caller).await?;
        Ok((page, took))
    }

    pub(super) async fn show_record(self: &Arc<Self>, at: &RecordAt, caller: &Caller) -> Answer {
        #[derive(Serialize)]
        struct Single<'a> {
            #[serde(flatten)]
            item: &'a Item,
            transaction: Option<&'a Txn>,
            bounds: Option<&'a Bounds>,
        }
        let cursor = Cursor::new(at.partition, self.log_holding(at).await?, at.offset..at.offset + 1);
        let rows = Rows { limit: 1, search: String::new(), only_committed: false, cut: RECORD_CUT_BYTES };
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

    pub(super) async fn download(self: &Arc<Self>, at: RecordAt, field: Field) -> Answer {
        let log = self.log_holding(&at).await?;
        let _place = self.scans.place().await?;
        let reading = self.blocking(move |Self { broker, scans, .. }| {
            let RecordAt { topic, partition, offset } = at;
            let head = broker.batch_heads(&log, &(offset..offset + 1), 1)?.pop();
            let header = head.filter(|head| !head.header.is_control()).ok_or_else(no_record)?.header;
            header.size().filter(|size| *size <= scans.max_unpacked_bytes).ok_or_else(too_large)?;
            let batch = broker.read_batch(&log, &header)?;
            let unread =
                |why| if why == RecordsError::OverBudget { too_large() } else { Refusal::KafkaStorageError.into() };
            let contents = Contents::of(&batch, scans.max_unpacked_bytes).map_err(unread)?;
            let record = contents.records().find(|record| record.map_or(true, |own| own.offset == offset));
            let record = record.ok_or_else(no_record)?.map_err(unread)?;
            let (name, bytes) = match field {
                Field::Key => ("key", record.key),
                Field::Value => ("value", record.value),
            };
            let bytes = bytes.ok_or_else(|| ApiError::unknown(format!("The record has no {name}.")))?.to_vec();
            Ok(Reply::Download { file_name: format!("{topic}-{partition}-{offset}.{name}"), bytes })
        });
        reading.await?
    }

    async fn log_holding(&self, at: &RecordAt) -> Result<Readable, ApiError> {
        let log = self.broker.readable_within(self.part(&at.topic, at.partition)?, SCAN_TIME).await?;
        let Published { log_start, high_watermark, .. } = log.published;
        if at.offset < log_start {
            Err(ApiError::unknown(format!("Gone. The partition begins at {log_start} now.")))
        } else if at.offset >= high_watermark {
            Err(ApiError::unknown(format!("Not written yet. The partition ends at {high_watermark}.")))
        } else {
            Ok(log)
        }
    }
}

fn no_record() -> ApiError {
    ApiError::unknown("There is no record at this offset.")
}

fn next(cursors: &[Cursor], direction: Direction) -> String {
    let positions = |at: fn(&Cursor) -> Offset| Positions(cursors.iter().map(|own| (own.index, at(own))).collect());
    match direction {
        Direction::Forward => format!("after:{}", positions(|own| own.left.start)),
        Direction::Backward => format!("before:{}", positions(|own| own.left.end)),
    }
}
