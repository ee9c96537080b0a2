//! Reads one page of records from several partitions, merged by time, within the limits of a request. A scan blocks.
//!
//! Partitions are merged by their batch headers, and a batch is read only when it is next in order. Each partition is
//! scanned without gaps, and every scan makes progress, so the next page continues exactly where this one ended.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use serde::Serialize;
use tokio::time::Instant;

use oncelog_engine::batch::RecordsError;
use oncelog_engine::batch::contents::BatchContents;
use oncelog_engine::log::outline::BatchHead;
use oncelog_engine::partition::AbortedTxn;
use oncelog_engine::{Offset, Refusal};
use oncelog_payload::{RecordSearch, SchemaDecoder, SearchObstacle, SearchVerdict};
use oncelog_runtime::broker::Broker;
use oncelog_runtime::owners::partition::readable::ReadableLog;

use super::items::{Item, is_default};
use crate::parameters::Rows;

const MAX_OFFSETS: i64 = 5_000;
const MAX_BATCH_BYTES: usize = 8 << 20;
/// The memory limit for decoded rows, across all partitions.
const MAX_ROW_BYTES: usize = 4 << 20;
/// Batch headers that are read at a time.
const HEADS: u8 = 128;
/// Within a batch, the time is looked up after this many records, and after each that is large or has a schema.
const DEADLINE_EVERY: usize = 16;
const LARGE_RECORD_BYTES: usize = 4_096;
const MAX_REACH: i64 = 1 << 40;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Forward,
    Backward,
}

impl Direction {
    /// The first `count` offsets of a range in this direction.
    fn first(self, range: &Range<Offset>, count: i64) -> Range<Offset> {
        match self {
            Self::Forward => range.start..range.end.min(range.start.saturating_add(count)),
            Self::Backward => range.start.max(range.end.saturating_sub(count))..range.end,
        }
    }

    /// The offsets of a range that come before `offset` in this direction.
    fn before(self, range: &Range<Offset>, offset: Offset) -> Range<Offset> {
        match self {
            Self::Forward => range.start..range.end.min(offset),
            Self::Backward => range.start.max(offset + 1)..range.end,
        }
    }

    /// The offsets of a range that come after `passed` in this direction.
    fn after(self, range: &Range<Offset>, passed: &Range<Offset>) -> Range<Offset> {
        match self {
            Self::Forward => passed.end..range.end,
            Self::Backward => range.start..passed.start,
        }
    }
}

fn overlap(one: &Range<Offset>, other: &Range<Offset>) -> Range<Offset> {
    one.start.max(other.start)..one.end.min(other.end)
}

/// The position of a scan in one partition.
pub(super) struct Cursor {
    pub(super) index: i32,
    pub(super) log: ReadableLog,
    /// The offsets that remain to be scanned.
    pub(super) left: Range<Offset>,
    /// The next batches, and the aborted transactions that touch them.
    heads: VecDeque<BatchHead>,
    aborted: Vec<AbortedTxn>,
    /// The decoded offsets of the first of those batches, and the matching rows in them.
    decoded: Range<Offset>,
    rows: VecDeque<Item>,
    /// The records among them that the search could not judge. They count once the scan has passed them.
    unsearched: VecDeque<(Offset, SearchObstacle)>,
    /// The number of offsets whose headers are read at a time. It grows in the gaps of a compacted log.
    reach: i64,
    has_failed: bool,
}

impl Cursor {
    pub(super) fn new(index: i32, log: ReadableLog, left: Range<Offset>) -> Self {
        Self {
            index,
            log,
            left,
            heads: VecDeque::new(),
            aborted: Vec::new(),
            decoded: 0..0,
            rows: VecDeque::new(),
            unsearched: VecDeque::new(),
            reach: HEADS.into(),
            has_failed: false,
        }
    }

    /// The cursor with the lowest key is next. The key is `None`, which sorts first, until the next header is read.
    fn sort_key(&self, direction: Direction) -> Option<i64> {
        let batch = self.heads.front()?.header;
        let row = self.rows.front().map(|row| row.timestamp_unix_ms);
        Some(match direction {
            Direction::Forward => row.unwrap_or(batch.first_timestamp()),
            Direction::Backward => row.unwrap_or(batch.max_timestamp).saturating_neg(),
        })
    }
}

/// The totals of a scan, including the records that were filtered out.
#[derive(Default, Serialize)]
pub(super) struct Scanned {
    offsets: i64,
    records: i64,
    aborted_records: i64,
    markers: i64,
    bytes: usize,
    pub(super) ended_by: EndedBy,
    /// Records that were skipped, because their batch alone needs more memory than a scan has.
    pub(super) too_large: i64,
    /// Records that a search has not found, and in which it has seen only the stored or encrypted bytes.
    undecoded: i64,
    /// The partition and the offset of a record whose schema the registry may give later.
    #[serde(skip_serializing_if = "is_default")]
    unanswered: Option<(i32, Offset)>,
    /// Records whose fields a search could not read, because their JSON is invalid or too deeply nested.
    #[serde(skip_serializing_if = "is_default")]
    unparsed: i64,
    pub(super) partitions_left_out: usize,
    pub(super) unreadable: Vec<i32>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum EndedBy {
    Limit,
    Offsets,
    Bytes,
    Time,
    #[default]
    End,
}

pub(super) struct Scan<'a> {
    broker: &'a Broker,
    direction: Direction,
    options: &'a Rows,
    search: RecordSearch,
    decoder: &'a mut SchemaDecoder,
    /// When the scan must end, not counting the waits for a schema registry.
    deadline: Instant,
    max_decompressed_bytes: usize,
    decompressed_bytes: usize,
    row_bytes: usize,
    items: Vec<Item>,
    scanned: Scanned,
}

enum Stop {
    OutOfBytes,
    Unreadable,
}

impl From<Refusal> for Stop {
    /// The runtime has already reported the error. The page lists the partition as unreadable and shows the others.
    fn from(_: Refusal) -> Self {
        Self::Unreadable
    }
}

impl<'a> Scan<'a> {
    pub(super) fn new(
        broker: &'a Broker,
        direction: Direction,
        options: &'a Rows,
        max_decompressed_bytes: usize,
        decoder: &'a mut SchemaDecoder,
        deadline: Instant,
    ) -> Self {
        let search = RecordSearch::new(&options.filter);
        let items = Vec::new();
        let scanned = Scanned::default();
        Self {
            broker,
            direction,
            options,
            search,
            decoder,
            deadline,
            max_decompressed_bytes,
            decompressed_bytes: 0,
            row_bytes: 0,
            items,
            scanned,
        }
    }

    pub(super) fn run(mut self, cursors: &mut [Cursor]) -> (Vec<Item>, Scanned) {
        self.scanned.ended_by = loop {
            let going = cursors.iter_mut().filter(|cursor| !cursor.left.is_empty() && !cursor.has_failed);
            let Some(cursor) = going.min_by_key(|cursor| cursor.sort_key(self.direction)) else { break EndedBy::End };
            if self.items.len() >= self.options.limit {
                break EndedBy::Limit;
            } else if self.scanned.offsets >= MAX_OFFSETS {
                break EndedBy::Offsets;
            } else if self.is_late() {
                break EndedBy::Time;
            }
            match self.step(cursor) {
                Ok(()) => {}
                Err(Stop::OutOfBytes) => break EndedBy::Bytes,
                Err(Stop::Unreadable) => {
                    cursor.has_failed = true;
                    self.scanned.unreadable.push(cursor.index);
                }
            }
        };
        // A scan that has reached a limit while it looked for its first row must still make progress.
        let waiting = cursors.iter_mut().filter(|cursor| self.scanned.offsets == 0 && !cursor.rows.is_empty());
        if let Some(cursor) = waiting.min_by_key(|cursor| cursor.sort_key(self.direction)) {
            while self.items.is_empty() && !cursor.rows.is_empty() && self.step(cursor).is_ok() {}
        }
        (self.items, self.scanned)
    }

    fn is_late(&self) -> bool {
        Instant::now() >= self.deadline + self.decoder.waited() || self.options.has_client_left()
    }

    /// Takes the cursor's next row, or skips the offsets before it.
    fn step(&mut self, cursor: &mut Cursor) -> Result<(), Stop> {
        let Some(head) = cursor.heads.front().copied() else { return self.read_heads(cursor) };
        let batch = head.header.base_offset..head.header.next_offset();
        let mut passed = self.direction.first(&overlap(&batch, &cursor.left), MAX_OFFSETS - self.scanned.offsets);
        let is_aborted = head.is_among(&cursor.aborted);
        let is_wanted = self.options.producer.is_none_or(|id| id == head.header.producer_id);
        if head.header.is_control() {
            let visible =
                head.marker.filter(|_| is_wanted && !self.options.only_committed && self.options.filter.is_empty());
            self.items.extend(visible.map(|outcome| Item::marker(cursor.index, &head.header, outcome)));
            self.scanned.markers += 1;
        } else if is_wanted && !(is_aborted && self.options.only_committed) {
            if overlap(&passed, &cursor.decoded).is_empty() {
                let bound = cursor.sort_key(self.direction);
                self.decode(cursor, &head, &passed)?;
                // The header gives only a bound for the time of the first row, so another partition may come before it.
                if cursor.sort_key(self.direction) > bound {
                    return Ok(());
                }
            }
            passed = overlap(&passed, &cursor.decoded);
            match cursor.rows.front().map(|row| self.direction.before(&passed, row.offset)) {
                Some(before) if before.is_empty() => {
                    passed = self.direction.first(&passed, 1);
                    self.items.extend(cursor.rows.pop_front());
                }
                Some(before) => passed = before,
                None => {}
            }
        }
        while let Some((_, obstacle)) = cursor.unsearched.pop_front_if(|(offset, _)| passed.contains(offset)) {
            match obstacle {
                SearchObstacle::Undecoded | SearchObstacle::IdInHeader | SearchObstacle::Encrypted => {
                    self.scanned.undecoded += 1
                }
                SearchObstacle::Unparsed => self.scanned.unparsed += 1,
            }
        }
        let counted = if is_aborted { &mut self.scanned.aborted_records } else { &mut self.scanned.records };
        *counted += head.records_in(&passed);
        self.scanned.offsets += passed.end - passed.start;
        cursor.left = self.direction.after(&cursor.left, &passed);
        if overlap(&batch, &cursor.left).is_empty() {
            cursor.heads.pop_front();
        }
        Ok(())
    }

    fn read_heads(&self, cursor: &mut Cursor) -> Result<(), Stop> {
        let range = self.direction.first(&cursor.left, cursor.reach);
        let mut heads = match self.broker.reader().batch_heads(&cursor.log, &range, usize::from(HEADS) + 1) {
            // The batches on this side of the damage are still shown.
            Err(Refusal::KafkaStorageError) if range.end - range.start > 1 => {
                cursor.reach = (range.end - range.start) / 2;
                return Ok(());
            }
            heads => heads?,
        };
        if heads.len() > HEADS.into() {
            cursor.reach = (cursor.reach / 4).max(HEADS.into());
            return Ok(());
        } else if heads.is_empty() {
            cursor.reach = (cursor.reach * 2).min(MAX_REACH);
            cursor.left = self.direction.after(&cursor.left, &range);
        } else if heads.iter().any(|head| head.header.is_transactional()) {
            cursor.aborted = self.broker.reader().aborted_in(&cursor.log, &range)?;
        }
        if self.direction == Direction::Backward {
            heads.reverse();
        }
        cursor.heads = heads.into();
        Ok(())
    }

    /// Decodes as many rows in `range` as fit on the page. The first batch of a scan is exempt from the limits on bytes
    /// read, because a scan could otherwise never get past a large batch.
    fn decode(&mut self, cursor: &mut Cursor, head: &BatchHead, range: &Range<Offset>) -> Result<(), Stop> {
        let size = head.header.size().unwrap_or(0);
        let is_first = self.decompressed_bytes == 0;
        if !is_first && (self.scanned.bytes + size > MAX_BATCH_BYTES || self.row_bytes > MAX_ROW_BYTES) {
            return Err(Stop::OutOfBytes);
        }
        let budget = self.max_decompressed_bytes.saturating_sub(self.decompressed_bytes);
        let batch = (size <= budget).then(|| self.broker.reader().read_batch(&cursor.log, &head.header)).transpose()?;
        cursor.decoded = range.clone();
        let contents =
            match batch.as_ref().map_or(Err(RecordsError::OverBudget), |batch| BatchContents::of(batch, budget)) {
                Ok(contents) => contents,
                Err(RecordsError::OverBudget) if is_first => {
                    self.scanned.too_large += head.records_in(range);
                    self.decompressed_bytes = self.max_decompressed_bytes;
                    return Ok(());
                }
                Err(RecordsError::OverBudget) => return Err(Stop::OutOfBytes),
                Err(_) => return Err(Stop::Unreadable),
            };
        self.scanned.bytes += size;
        self.decompressed_bytes += contents.size();
        let records = contents.records().filter(|record| record.map_or(true, |record| range.contains(&record.offset)));
        let mut records: Vec<_> = records.collect::<Result<_, _>>().map_err(|_| Stop::Unreadable)?;
        if self.direction == Direction::Backward {
            records.reverse();
        }
        let topic = self
            .broker
            .catalog()
            .part(cursor.log.part())
            .map(|(topic, _)| Arc::clone(topic))
            .ok_or(Stop::Unreadable)?;
        let mut was_slow = false;
        for (at, record) in records.iter().enumerate() {
            let is_full = self.items.len() + cursor.rows.len() >= self.options.limit;
            // Decoding can take much longer than reading.
            if is_full || at > 0 && (was_slow || at % DEADLINE_EVERY == 0) && self.is_late() {
                cursor.decoded = self.direction.before(range, record.offset);
                break;
            }
            let shown = self.decoder.show(topic.name.as_str(), record);
            was_slow = shown.key.is_some() || shown.value.is_some() || record.size > LARGE_RECORD_BYTES;
            if shown.is_unanswered() {
                self.scanned.unanswered = Some((cursor.index, record.offset));
            }
            let cut = self.options.cut;
            match self.search.judge(&shown) {
                SearchVerdict::Match => {
                    self.row_bytes += Item::bytes_of(&shown, cut);
                    cursor.rows.push_back(Item::record(cursor.index, &head.header, &shown, cut, &mut self.search));
                }
                SearchVerdict::Miss => {}
                SearchVerdict::Unsearched(obstacle) => cursor.unsearched.push_back((record.offset, obstacle)),
            }
        }
        Ok(())
    }
}
