//! Scans the history for the records that a query wants, and notes the gaps on its way.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use oncelog_admin_api::{HistoryFencing, HistoryGap, HistoryScan, HistoryState, PastOffsetMove};
use oncelog_engine::RecordLocation;
use oncelog_engine::access::Operation;
use oncelog_engine::batch::contents::StoredRecord;
use oncelog_engine::history::{
    GapReason, HistoryClient, HistoryEntry, HistoryRecord, OffsetMoveCause, OffsetMoveRecord,
};
use oncelog_engine::log::epochs::topic_id_text;
use oncelog_engine::log::restore_gaps::UnusedOffsets;
use oncelog_engine::{Offset, Refusal, SortedMap};
use oncelog_runtime::owners::partition::readable::{ReadableLog, bounds};
use oncelog_runtime::reading::walk::WalkDirection;
use oncelog_runtime::waiting::futures::blocking;

use super::query::{Cursor, HistoryQuery, Subject};
use crate::admin::BrokerOps;
use crate::{ApiError, Caller};

/// Further requests wait for their turn.
pub(in crate::admin) const MAX_SCANS: usize = 2;
const SCAN_TIME: Duration = Duration::from_millis(700);
/// The time is looked up after this many records.
const DEADLINE_EVERY: u64 = 64;
const MAX_GAPS: usize = 100;

/// A record that the query wants, without what the caller may not see.
pub(super) enum Found {
    Transaction { number: Offset, entry: Box<HistoryEntry>, is_whole: bool },
    Fencing(Box<HistoryFencing>),
    Move(Box<PastOffsetMove>),
}

struct Scan<'a> {
    query: &'a HistoryQuery,
    caller: &'a Caller,
    /// That of the subject's topic.
    topic_id: &'a str,
    direction: WalkDirection,
    unused: UnusedOffsets,
    deadline: Instant,
    scanned: &'a mut HistoryScan,
    take: &'a mut dyn FnMut(Found) -> ControlFlow<()>,
}

impl BrokerOps {
    /// Passes each entry that the query wants to `take`, until that breaks or the time is over.
    pub(super) async fn search_history<T: Send + 'static>(
        self: &Arc<Self>,
        query: HistoryQuery,
        caller: &Caller,
        mut taken: T,
        take: impl Fn(&mut T, Found) -> ControlFlow<()> + Send + 'static,
    ) -> Result<(T, HistoryScan), ApiError> {
        caller.needs_history()?;
        let topic_id = query.subject.place().map(|place| self.id_of(place, caller)).transpose()?.unwrap_or_default();
        let mut scanned =
            HistoryScan { state: self.history_state(query.cursor.is_none()).await?, ..HistoryScan::default() };
        let Some(part) = self.broker.catalog().history().and_then(|topic| topic.part(0)) else {
            return Ok((taken, scanned));
        };
        let log = self.broker.reader().readable(part).await?;
        let all = offsets_of(&log)?;
        let oldest = self.broker.reader().find_time(&log, 0, all.clone()).await?;
        scanned.oldest_unix_ms = oldest.map(|oldest| oldest.timestamp);
        scanned.oldest_number = all.start;
        scanned.end_number = all.end;
        let Cursor(mut left) = match &query.cursor {
            Some(cursor) => cursor.clone(),
            None => self.first_cursor(&query, &log).await?,
        };
        for range in &mut left {
            *range = range.start.max(all.start)..range.end.min(all.end);
        }
        let permit = Arc::clone(&self.history_scans).acquire_owned().await.map_err(ApiError::internal)?;
        let broker = Arc::clone(&self.broker);
        let caller = caller.clone();
        let work = move || {
            let _permit = permit;
            let mut scan = Scan {
                query: &query,
                caller: &caller,
                topic_id: &topic_id,
                direction: query.subject.direction(),
                unused: log.unused(),
                deadline: Instant::now() + SCAN_TIME,
                scanned: &mut scanned,
                take: &mut |found| take(&mut taken, found),
            };
            for range in &mut left {
                let mut flow = ControlFlow::Continue(());
                broker.reader().walk(&log, range.clone(), scan.direction, &mut |record| {
                    flow = scan.visit(record, range);
                    flow
                })?;
                if flow.is_break() {
                    break;
                }
                scan.note_missing(range.clone());
                range.end = range.start;
            }
            left.retain(|range| !range.is_empty());
            scanned.left = left.iter().map(|range| log.unused().used_in(range.clone())).sum();
            scanned.next = (!left.is_empty()).then(|| Cursor(left).to_string());
            Ok::<_, Refusal>((taken, scanned))
        };
        Ok(blocking(work).await.map_err(ApiError::internal)??)
    }

    fn id_of(
        &self,
        RecordLocation { topic, partition, .. }: &RecordLocation,
        caller: &Caller,
    ) -> Result<String, ApiError> {
        caller.needs_on_topic(Operation::Read, topic)?;
        let catalog = self.broker.catalog();
        let found = catalog.topic(topic).filter(|found| found.part(*partition).is_some());
        let found = found.ok_or_else(|| ApiError::unknown(format!("There is no partition {topic}-{partition}.")))?;
        Ok(topic_id_text(found.id))
    }

    /// The first page of a search waits for the latest entries.
    async fn history_state(&self, is_first_page: bool) -> Result<HistoryState, Refusal> {
        let is_taken = self.broker.catalog().topic(oncelog_engine::history::TOPIC).is_some_and(|it| !it.is_history());
        Ok(if is_taken || !self.config.transactions.history {
            HistoryState::Off
        } else if !is_first_page || self.broker.await_history().await? {
            HistoryState::Current
        } else {
            HistoryState::Behind
        })
    }

    /// Returns the numbers to scan. A record's time only says where to begin, because a client or a clock can be wrong.
    async fn first_cursor(&self, query: &HistoryQuery, log: &ReadableLog) -> Result<Cursor, ApiError> {
        let all = offsets_of(log)?;
        // A gap stands before or after the time that it lacks, so the range has one more record at each end.
        let mut range = all.clone();
        if let Some(since_ms) = query.selection.since_ms {
            range.start = log.unused().back_from(self.first_since(log, since_ms).await?, 1).max(all.start);
        }
        if let Some(until_ms) = query.selection.until_ms {
            range.end = all.end.min(self.first_since(log, until_ms.saturating_add(1)).await? + 1);
        }
        let range = query.selection.numbers(range);
        let within = |offset: Offset| offset.min(range.end).max(range.start);
        Ok(Cursor(match &query.subject {
            Subject::Any => vec![range],
            Subject::Input(place) => {
                let middle = within(self.first_since(log, self.time_of(place).await?).await?);
                vec![middle..range.end, range.start..middle]
            }
            Subject::Output { marker_ms, direction, .. } => {
                let middle = within(self.first_since(log, marker_ms.saturating_add(1)).await?);
                let side = match direction {
                    WalkDirection::Backward => range.start..middle,
                    WalkDirection::Forward => middle..range.end,
                };
                vec![side]
            }
        }))
    }

    /// Returns the first number with at least this time, or the end of the history.
    async fn first_since(&self, log: &ReadableLog, wall_ms: i64) -> Result<Offset, Refusal> {
        let all = offsets_of(log)?;
        let found = self.broker.reader().find_time(log, wall_ms.max(0), all.clone()).await?;
        Ok(found.map_or(all.end, |found| found.offset))
    }

    /// Returns the time of the record's batch, or 0 if the record is gone.
    async fn time_of(&self, place: &RecordLocation) -> Result<i64, ApiError> {
        let Some(part) = self.broker.catalog().part_id(&place.topic, place.partition) else { return Ok(0) };
        Ok(self.header_at(part, place.offset).await?.map_or(0, |header| header.first_timestamp()))
    }
}

fn offsets_of(log: &ReadableLog) -> Result<Range<Offset>, Refusal> {
    bounds(&log.published).map(|bounds| bounds.log_start..bounds.high_watermark)
}

impl Scan<'_> {
    /// Takes the record off `left`, the numbers of its range that are not scanned yet.
    fn visit(&mut self, record: &StoredRecord<'_>, left: &mut Range<Offset>) -> ControlFlow<()> {
        let number = record.offset;
        self.scanned.entries += 1;
        self.scanned.reached_unix_ms = Some(record.timestamp);
        match self.direction {
            WalkDirection::Forward => self.note_missing(std::mem::replace(&mut left.start, number + 1)..number),
            WalkDirection::Backward => self.note_missing(number + 1..std::mem::replace(&mut left.end, number)),
        }
        match HistoryRecord::read(record.value.unwrap_or_default()) {
            HistoryRecord::Gap(gap) => {
                self.scanned.gaps.push(HistoryGap { number, at_unix_ms: Some(record.timestamp), gap })
            }
            HistoryRecord::Entry(entry) => self.offer_entry(number, entry)?,
            HistoryRecord::Moved(moved) => self.offer_moved(number, *moved)?,
            HistoryRecord::Fenced(fencing) => {
                if self.query.matches_fencing(&fencing) && self.caller.sees_transaction(&fencing.id) {
                    (self.take)(Found::Fencing(Box::new(HistoryFencing { number, fencing: *fencing })))?;
                }
            }
        }
        let is_late = self.scanned.entries.is_multiple_of(DEADLINE_EVERY) && Instant::now() >= self.deadline;
        if is_late || self.scanned.gaps.len() >= MAX_GAPS { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    fn offer_entry(&mut self, number: Offset, mut entry: Box<HistoryEntry>) -> ControlFlow<()> {
        if !self.caller.sees_transaction(&entry.id) {
            return ControlFlow::Continue(());
        }
        let is_whole = self.caller.redact_entry(&mut entry);
        // A page ends only between two records.
        let mut is_full = false;
        for (group, offsets) in &entry.moved {
            let HistoryEntry { user, client, address, ended_unix_ms, .. } = &*entry;
            let by =
                HistoryClient { user: user.clone(), client: client.clone(), address: address.clone(), operator: None };
            let moved = PastOffsetMove {
                number,
                cause: "transaction".to_owned(),
                group: group.clone(),
                at_unix_ms: *ended_unix_ms,
                by: Some(by),
                offsets: offsets.clone(),
            };
            is_full |= self.offer_move(moved, &entry.topic_ids).is_break();
        }
        if self.query.matches(&entry, self.topic_id) {
            (self.take)(Found::Transaction { number, entry, is_whole })?;
        }
        if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    fn offer_moved(&mut self, number: Offset, record: OffsetMoveRecord) -> ControlFlow<()> {
        let OffsetMoveRecord { moved, group, at_unix_ms, by, mut offsets, topic_ids } = record;
        offsets.retain(|topic, _| self.caller.sees_topic(topic));
        // Where a group started only explains why none of its transactions has read a record.
        let is_news = moved != OffsetMoveCause::Start || self.query.subject.place().is_some();
        if !is_news || offsets.is_empty() || !self.caller.sees_group(&group) {
            return ControlFlow::Continue(());
        }
        self.offer_move(
            PastOffsetMove { number, cause: moved.name().to_owned(), group, at_unix_ms, by, offsets },
            &topic_ids,
        )
    }

    fn offer_move(&mut self, moved: PastOffsetMove, topic_ids: &SortedMap<String, String>) -> ControlFlow<()> {
        if !self.query.matches_move(&moved, topic_ids, self.topic_id) {
            return ControlFlow::Continue(());
        }
        (self.take)(Found::Move(Box::new(moved)))
    }

    /// Takes numbers that have no record.
    fn note_missing(&mut self, numbers: Range<Offset>) {
        if self.unused.used_in(numbers.clone()) > 0 {
            let at_unix_ms = self.scanned.reached_unix_ms;
            self.scanned.gaps.push(HistoryGap { number: numbers.start, at_unix_ms, gap: GapReason::Repair });
        }
    }
}
