//! The history's records between their decision and the topic (T-630 to T-632).
//!
//! A decision's commit also stores its entry. The history's writer takes the waiting records in their order, and a later commit
//! removes those that it has written. One more row says that the history is unbroken. A run that records nothing removes that
//! row, and so do earlier releases.

use std::sync::Arc;

use super::CoordinatorState;
use super::offsets::OffsetKey;
use super::rows::{RowKey, RowValue};
use crate::history::{self, Cause, Entry, Gap, Span, Spans, WaitingRow};
use crate::known_bugs::{Bug, is_in};
use crate::layered::Layered;
use crate::log::epochs::topic_id_text;
use crate::txn::lost::TxnRecords;
use crate::txn::{StagedOffset, Txn};
use crate::{Now, Offset, Outcome, PartitionId, SortedMap, TransactionalId};

/// The memory of a waiting row beside its JSON.
const ROW_BYTES: usize = 128;
/// A row of this size takes no further entry, because each one copies it.
const FULL_ROW_BYTES: usize = 16 << 10;
/// Waiting records take at most the reserve divided by this, so that on a full disk most of it is left for decisions.
const RESERVE_DIVISOR: u64 = 8;
/// A small reserve must not cost a healthy broker its entries.
const LEAST_LIMIT_BYTES: usize = 1 << 20;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HistoryRow {
    Waiting(Arc<WaitingRow>),
    /// It takes the place of the last record that was written, so that no order is used again.
    Unbroken {
        /// Whether a power cut can lose records that count as written.
        is_relaxed: bool,
    },
}

/// How a run records its decisions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Recording {
    pub incarnation: i32,
    pub is_relaxed: bool,
    /// The disk space that is set aside for decisions and markers, or 0 for none.
    pub reserve_bytes: u64,
}

/// What may have happened to the data since the last run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Interruption {
    Stop,
    PowerCut,
    Restore,
}

#[derive(Debug, Default)]
pub(super) struct History {
    /// `None` while the history is off.
    recording: Option<Recording>,
    waiting: Layered<u64, Arc<WaitingRow>>,
    tally: Layered<(), Tally>,
    /// The last row, while further entries may join it. It is not stored yet.
    open_row: Option<Arc<WaitingRow>>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Tally {
    bytes: usize,
    /// The order of the last waiting record, if that is a gap.
    last_gap: Option<u64>,
    /// The key and the value of the row that says that the history is unbroken.
    unbroken: Option<(u64, bool)>,
}

impl History {
    pub(super) fn commit(&mut self) {
        self.open_row = None;
        self.waiting.commit();
        self.tally.commit();
    }

    pub(super) fn discard(&mut self) {
        self.open_row = None;
        self.waiting.discard();
        self.tally.discard();
    }

    fn tally(&self) -> Tally {
        self.tally.get(&()).copied().unwrap_or_default()
    }

    fn add(&mut self, record: Arc<WaitingRow>) {
        let before = self.tally();
        let replaced = self.waiting.get(&record.order).map_or(0, |row| bytes_of(row));
        let bytes = before.bytes.saturating_add(bytes_of(&record)).saturating_sub(replaced);
        self.tally.put((), Tally { bytes, last_gap: record.is_gap().then_some(record.order), ..before });
        self.waiting.put(record.order, record);
    }
}

fn bytes_of(record: &WaitingRow) -> usize {
    record.json.len().saturating_add(ROW_BYTES)
}

/// Startup.
impl CoordinatorState {
    /// The rows must be in their order.
    pub(super) fn load_history(&mut self, rows: Vec<(u64, HistoryRow)>) {
        for (order, row) in rows {
            self.advance_order_past(order);
            match row {
                HistoryRow::Waiting(record) => self.history.add(record),
                HistoryRow::Unbroken { is_relaxed } => {
                    self.history.tally.put((), Tally { unbroken: Some((order, is_relaxed)), ..self.history.tally() });
                }
            }
        }
    }

    /// Adds a gap if entries may be missing, and returns its reason. Call this before the run's first decision.
    pub fn begin_history(&mut self, recording: Option<Recording>, after: Interruption, now: Now) -> Option<Gap> {
        self.history.recording = recording;
        let Some(recording) = self.recording() else {
            self.forget_history();
            return None;
        };
        let unbroken = self.history.tally().unbroken;
        if unbroken.is_none() && self.catalog().history().is_none() {
            return None;
        }
        let may_lack_records = unbroken.is_some_and(|(_, is_relaxed)| is_relaxed) && after != Interruption::Stop;
        if may_lack_records {
            // The records before these may be lost, and a reader must meet the gap before it passes them.
            self.forget_history();
        }
        let gap = match after {
            Interruption::Restore => Some(Gap::Restore),
            Interruption::PowerCut if may_lack_records => Some(Gap::PowerCut),
            Interruption::PowerCut | Interruption::Stop => unbroken.is_none().then_some(Gap::NotRecorded),
        };
        if let Some(gap) = gap {
            self.add_row(recording, gap.into_json(), now);
        }
        if let Some((order, is_relaxed)) = self.history.tally().unbroken
            && is_relaxed != recording.is_relaxed
        {
            self.move_unbroken(Some((order, recording.is_relaxed)));
        }
        gap
    }

    /// Removes all rows of the history.
    pub(super) fn forget_history(&mut self) {
        for order in self.history.waiting.iter().map(|(order, _)| *order).collect::<Vec<u64>>() {
            self.remove_row(order);
        }
        self.move_unbroken(None);
    }
}

/// Recording decisions.
impl CoordinatorState {
    /// Returns `None` if the history is off, or a user's topic has its name.
    pub fn recording(&self) -> Option<Recording> {
        let is_free = || self.catalog().topic(history::TOPIC).is_none_or(|topic| topic.is_history());
        self.history.recording.filter(|_| is_free())
    }

    /// Describes the id's open transaction, if decisions are recorded. Call this before the decision, which replaces the
    /// offsets at which its input begins.
    pub fn entry_of(
        &self,
        id: &TransactionalId,
        outcome: Outcome,
        cause: Cause,
        records: &dyn Fn(PartitionId) -> TxnRecords,
        now: Now,
    ) -> Option<Entry> {
        self.recording()?;
        let txn @ Txn { producer, .. } = self.txns.get(id)?;
        let open = txn.ongoing()?;
        let mut topic_ids = SortedMap::new();
        let mut add = |spans: &mut Spans, part: PartitionId, first: Option<Offset>, end: Option<Offset>| {
            let Some((topic, partition)) = self.catalog().part(part) else { return };
            topic_ids.entry(topic.name.to_string()).or_insert_with(|| topic_id_text(topic.id));
            spans.entry(topic.name.to_string()).or_default().push(Span { partition, first, end });
        };
        let mut wrote = Spans::new();
        for &part in open.parts.iter() {
            match records(part) {
                TxnRecords::None => {}
                TxnRecords::Between { first, last } => add(&mut wrote, part, Some(first), Some(last.saturating_add(1))),
                TxnRecords::Unknown => add(&mut wrote, part, None, None),
            }
        }
        let mut read: SortedMap<String, Spans> = SortedMap::new();
        for (key, staged) in open.staged.iter() {
            let first = self.input_start(key, staged);
            if first.unwrap_or(0) < staged.position.offset {
                add(read.entry(key.group.to_string()).or_default(), key.part, first, Some(staged.position.offset));
            }
        }
        let client = self.client_of(id).map(|last| &*last.client);
        Some(Entry {
            id: id.to_string(),
            producer: (producer.id, producer.epoch),
            outcome: outcome.into(),
            cause: (outcome == Outcome::Abort).then_some(cause),
            began_unix_ms: open.started_wall_ms,
            ended_unix_ms: now.wall_ms,
            user: client.and_then(|client| client.user.clone()),
            client: client.and_then(|client| client.client_id.clone()),
            address: client.map(|client| client.address.clone()),
            read,
            moved: SortedMap::new(),
            expired: SortedMap::new(),
            wrote,
            topic_ids,
            cut: false,
        })
    }

    /// The group's offset says nothing about the start if it was written later, or if the consumer has gone back.
    fn input_start(&self, key: &OffsetKey, staged: &StagedOffset) -> Option<Offset> {
        let before = self.offsets.get(key).filter(|before| before.order < staged.order)?;
        Some(before.position.offset).filter(|first| (0..=staged.position.offset).contains(first))
    }

    /// Adds the entry to this turn's commit. Returns false if a gap stands for it, because too much waits already.
    pub fn record(&mut self, entry: Entry, now: Now) -> bool {
        let Some(recording) = self.history.recording else { return true };
        match entry.into_json() {
            Ok(json) if self.history.tally().bytes < self.max_waiting_bytes(recording) => {
                self.add_entry(recording, json, now);
                true
            }
            Ok(_) | Err(_) => {
                self.record_gap(now);
                false
            }
        }
    }

    fn max_waiting_bytes(&self, Recording { reserve_bytes, .. }: Recording) -> usize {
        let most = self.portions().waiting_history_bytes;
        match usize::try_from(reserve_bytes / RESERVE_DIVISOR) {
            Ok(0) | Err(_) => most,
            Ok(share) => share.max(LEAST_LIMIT_BYTES).min(most),
        }
    }

    /// Adds a gap for an entry that has no space. One gap stands for all entries that are dropped in a row.
    pub fn record_gap(&mut self, now: Now) {
        if let Some(recording) = self.history.recording
            && self.history.tally().last_gap.is_none()
            && !is_in(Bug::EntryDroppedSilently)
        {
            self.add_row(recording, Gap::NoSpace.into_json(), now);
        }
    }

    fn add_entry(&mut self, recording: Recording, json: Vec<u8>, now: Now) {
        let open =
            self.history.open_row.take().filter(|row| row.wall_ms == now.wall_ms && row.json.len() < FULL_ROW_BYTES);
        self.history.open_row = Some(match open {
            Some(row) => self.put_waiting(WaitingRow { json: [&*row.json, b"\n", &json].concat().into(), ..*row }),
            None => self.add_row(recording, json, now),
        });
    }

    fn add_row(
        &mut self,
        Recording { incarnation, is_relaxed, .. }: Recording,
        json: Vec<u8>,
        now: Now,
    ) -> Arc<WaitingRow> {
        self.close_history_row();
        if self.history.tally().unbroken.is_none() {
            let order = self.next_order();
            self.move_unbroken(Some((order, is_relaxed)));
        }
        let order = self.next_order();
        self.put_waiting(WaitingRow { order, incarnation, wall_ms: now.wall_ms, json: json.into() })
    }

    fn put_waiting(&mut self, row: WaitingRow) -> Arc<WaitingRow> {
        let row = Arc::new(row);
        self.rows.put(RowKey::History(row.order), Some(RowValue::History(HistoryRow::Waiting(Arc::clone(&row)))));
        self.history.add(Arc::clone(&row));
        row
    }

    fn move_unbroken(&mut self, unbroken: Option<(u64, bool)>) {
        let before = self.history.tally();
        if let Some((order, _)) = before.unbroken {
            self.rows.put(RowKey::History(order), None);
        }
        if let Some((order, is_relaxed)) = unbroken {
            self.rows.put(RowKey::History(order), Some(RowValue::History(HistoryRow::Unbroken { is_relaxed })));
        }
        self.history.tally.put((), Tally { unbroken, ..before });
    }
}

/// Passing records on.
impl CoordinatorState {
    /// Call this before rows are passed on, because an entry that joined one of them afterwards would never be written.
    pub fn close_history_row(&mut self) {
        self.history.open_row = None;
    }

    /// Iterates in order over the waiting rows whose order is at least `from`.
    pub fn waiting_rows(&self, from: u64) -> impl Iterator<Item = &Arc<WaitingRow>> {
        self.history.waiting.range(from, |_| true).map(|(_, record)| record)
    }

    pub fn waiting_history_bytes(&self) -> usize {
        self.history.tally().bytes
    }

    /// Removes as many records below this order as fit in a turn. They must be on disk in the topic.
    pub fn remove_written_rows(&mut self, end: u64) {
        let written = self.waiting_rows(0).map(|record| record.order).take_while(|order| *order < end);
        let written: Vec<u64> = written.take(self.portions().visits_per_turn).collect();
        for order in &written {
            self.remove_row(*order);
        }
        if let (Some(last), Some((_, is_relaxed))) = (written.last(), self.history.tally().unbroken) {
            self.move_unbroken(Some((*last, is_relaxed)));
        }
    }

    fn remove_row(&mut self, order: u64) {
        self.history.open_row.take_if(|open| open.order == order);
        let Some(record) = self.history.waiting.get(&order) else { return };
        let before = self.history.tally();
        let bytes = before.bytes.saturating_sub(bytes_of(record));
        self.history.tally.put((), Tally { bytes, last_gap: before.last_gap.filter(|gap| *gap != order), ..before });
        self.history.waiting.remove(order);
        self.rows.put(RowKey::History(order), None);
    }
}
