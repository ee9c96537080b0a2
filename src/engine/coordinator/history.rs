//! The history's records between their decision and the topic (T-630 to T-632).
//!
//! A decision's commit also stores its entry. The history's writer takes the waiting records in their order, and a later commit
//! removes those that it has written. One more row says that the history is unbroken. A run that records nothing removes that
//! row, and so do earlier releases.

use std::sync::Arc;

use super::CoordinatorState;
use super::moves::{TopicNames, position_of};
use super::offsets::OffsetKey;
use super::rows::{RowKey, RowValue};
use crate::history::{self, GapReason, HistoryEntry, RecordedAbortCause, TopicSpans, UnwrittenHistoryRow};
use crate::known_bugs::{Bug, is_in};
use crate::layered::LayeredMap;
use crate::txn::lost::TxnRecordRange;
use crate::txn::{StagedOffset, TxnMetadata};
use crate::{GroupId, Now, Offset, Outcome, PartitionId, SortedMap, TransactionalId};

/// The memory of a waiting row beside its JSON.
const ROW_BYTES: usize = 128;
/// A row of this size takes no further entry, because each one copies it.
const FULL_ROW_BYTES: usize = 16 << 10;
/// While the topic cannot be written, waiting records take at most the reserve divided by this, so that on a full disk most
/// of it is left for decisions.
const RESERVE_DIVISOR: u64 = 8;
/// A small reserve must not cost the entries of a short failure.
const LEAST_LIMIT_BYTES: usize = 1 << 20;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HistoryRow {
    Waiting(Arc<UnwrittenHistoryRow>),
    /// It takes the place of the last record that was written, so that no order is used again.
    Unbroken {
        /// Whether a power cut can lose records that count as written.
        is_relaxed: bool,
    },
    /// The moves of this group's offsets are on record.
    Group(GroupId),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum HistoryWriterState {
    #[default]
    Working,
    /// The topic cannot be written, so it is no use to wait for the writer.
    Failing,
}

/// How a run records its decisions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HistoryRecording {
    pub incarnation: i32,
    pub is_relaxed: bool,
    /// The disk space that is set aside for decisions and markers, or 0 for none.
    pub reserve_bytes: u64,
}

/// What may have happened to the data since the last run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HistoryInterruption {
    Stop,
    PowerCut,
    Restore,
}

#[derive(Debug, Default)]
pub(super) struct History {
    /// `None` while the history is off.
    recording: Option<HistoryRecording>,
    waiting: LayeredMap<u64, Arc<UnwrittenHistoryRow>>,
    tally: LayeredMap<(), Tally>,
    /// The last row, while further entries may join it. It is not stored yet.
    open_row: Option<Arc<UnwrittenHistoryRow>>,
    /// The groups that are on record, each with the key of its row.
    pub(super) groups: LayeredMap<GroupId, u64>,
    writer: HistoryWriterState,
    /// The records that the present step has dropped.
    dropped: u64,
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
        self.groups.commit();
    }

    pub(super) fn discard(&mut self) {
        self.open_row = None;
        self.waiting.discard();
        self.tally.discard();
        self.groups.discard();
    }

    fn tally(&self) -> Tally {
        self.tally.get(&()).copied().unwrap_or_default()
    }

    fn add(&mut self, record: Arc<UnwrittenHistoryRow>) {
        let before = self.tally();
        let replaced = self.waiting.get(&record.order).map_or(0, |row| bytes_of(row));
        let bytes = before.bytes.saturating_add(bytes_of(&record)).saturating_sub(replaced);
        self.tally.put((), Tally { bytes, last_gap: record.is_gap().then_some(record.order), ..before });
        self.waiting.put(record.order, record);
    }
}

fn bytes_of(record: &UnwrittenHistoryRow) -> usize {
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
                HistoryRow::Group(group) => self.history.groups.put(group, order),
            }
        }
    }

    /// Adds a gap if entries may be missing, and returns its reason. Call this before the run's first decision.
    pub fn begin_history(
        &mut self,
        recording: Option<HistoryRecording>,
        after: HistoryInterruption,
        now: Now,
    ) -> Option<GapReason> {
        self.history.recording = recording;
        let Some(recording) = self.recording() else {
            self.forget_history();
            return None;
        };
        let unbroken = self.history.tally().unbroken;
        if unbroken.is_none() && self.catalog().history().is_none() {
            return None;
        }
        let may_lack_records = unbroken.is_some_and(|(_, is_relaxed)| is_relaxed) && after != HistoryInterruption::Stop;
        if may_lack_records {
            // The records before these may be lost, and a reader must meet the gap before it passes them.
            self.forget_waiting_rows();
        }
        let gap = match after {
            HistoryInterruption::Restore => Some(GapReason::Restore),
            HistoryInterruption::PowerCut if may_lack_records => Some(GapReason::PowerCut),
            HistoryInterruption::PowerCut | HistoryInterruption::Stop => {
                unbroken.is_none().then_some(GapReason::NotRecorded)
            }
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
        for group in self.history.groups.iter().map(|(group, _)| group.clone()).collect::<Vec<GroupId>>() {
            self.take_off_record(&group);
        }
        self.forget_waiting_rows();
    }

    fn forget_waiting_rows(&mut self) {
        for order in self.history.waiting.iter().map(|(order, _)| *order).collect::<Vec<u64>>() {
            self.remove_row(order);
        }
        self.move_unbroken(None);
    }
}

/// What a commit would do to one offset of a group.
struct Input {
    /// Where the input begins. The group's offset says nothing about that if it was written later, or if the consumer has
    /// gone back.
    first: Option<Offset>,
    from: Option<Offset>,
    to: Option<Offset>,
}

/// Recording decisions.
impl CoordinatorState {
    /// Returns `None` if the history is off, or a user's topic has its name.
    pub fn recording(&self) -> Option<HistoryRecording> {
        let is_free = || self.catalog().topic(history::TOPIC).is_none_or(|topic| topic.is_history());
        self.history.recording.filter(|_| is_free())
    }

    /// Describes the id's open transaction, if decisions are recorded. Call this before the decision, which replaces the
    /// offsets at which its input begins.
    pub fn entry_of(
        &self,
        id: &TransactionalId,
        outcome: Outcome,
        cause: RecordedAbortCause,
        records: &dyn Fn(PartitionId) -> TxnRecordRange,
        now: Now,
    ) -> Option<HistoryEntry> {
        self.recording()?;
        let txn @ TxnMetadata { producer, .. } = self.txns.get(id)?;
        let open = txn.ongoing()?;
        let mut names = TopicNames::default();
        let mut add = |spans: &mut TopicSpans, part, first, end| names.add(self, spans, part, first, end);
        let mut wrote = TopicSpans::new();
        for &part in open.parts.iter() {
            match records(part) {
                TxnRecordRange::None => {}
                TxnRecordRange::Between { first, last } => {
                    add(&mut wrote, part, Some(first), Some(last.saturating_add(1)))
                }
                TxnRecordRange::Unknown => add(&mut wrote, part, None, None),
            }
        }
        let [mut read, mut moved, mut expired]: [SortedMap<String, TopicSpans>; 3] = Default::default();
        for (key, staged) in open.staged.iter() {
            let mut add = |list: &mut SortedMap<String, TopicSpans>, first, end| {
                add(list.entry(key.group.to_string()).or_default(), key.part, first, end);
            };
            let Input { first, from, to } = self.input_of(key, staged);
            let end = staged.position.offset;
            let is_read = first.unwrap_or(0) < end;
            if is_read {
                add(&mut read, first, Some(end));
            }
            let is_told = if is_read { (first, Some(end)) == (from, to) } else { from == to };
            if outcome == Outcome::Commit && !is_told && !is_in(Bug::MoveBackNotRecorded) {
                add(&mut moved, from, to);
            }
            let kept_from = self.part(key.part).map_or(0, |row| row.log_start).min(end);
            if first.is_some_and(|first| first < kept_from) {
                add(&mut expired, first, Some(kept_from));
            }
        }
        let client = self.client_of(id).map(|last| &*last.client);
        Some(HistoryEntry {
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
            moved,
            expired,
            wrote,
            topic_ids: names.ids,
            cut: false,
        })
    }

    fn input_of(&self, key: &OffsetKey, staged: &StagedOffset) -> Input {
        let stored = self.offsets.get(key);
        let from = stored.and_then(position_of);
        if stored.is_some_and(|stored| stored.order > staged.order) {
            // The later write wins (T-823).
            return Input { first: None, from, to: from };
        }
        let to = Some(staged.position.offset).filter(|offset| *offset >= 0);
        Input { first: from.filter(|_| from <= to), from, to }
    }

    /// Adds the entry to this turn's commit.
    pub fn record(&mut self, entry: HistoryEntry, now: Now) {
        self.record_json(entry.into_json(), now);
    }

    /// Adds the record to this turn's commit, or a gap if too much waits already.
    pub(super) fn record_json(&mut self, json: serde_json::Result<Vec<u8>>, now: Now) {
        let Some(recording) = self.history.recording else { return };
        match json {
            Ok(json) if self.history.tally().bytes < self.max_waiting_bytes(recording) => {
                self.add_entry(recording, json, now);
            }
            Ok(_) | Err(_) => self.record_gap(now),
        }
    }

    fn max_waiting_bytes(&self, HistoryRecording { reserve_bytes, .. }: HistoryRecording) -> usize {
        let most = self.portions().waiting_history_bytes;
        match (self.history.writer, usize::try_from(reserve_bytes / RESERVE_DIVISOR)) {
            (HistoryWriterState::Working, _) | (_, Ok(0) | Err(_)) => most,
            (HistoryWriterState::Failing, Ok(share)) => share.max(LEAST_LIMIT_BYTES).min(most),
        }
    }

    /// Whether decisions must let the writer catch up. The other half of the limit is for the records that cannot wait.
    pub fn is_history_behind(&self) -> bool {
        self.history.tally().bytes >= self.portions().waiting_history_bytes / 2
            && self.history.writer == HistoryWriterState::Working
    }

    pub fn set_history_writer(&mut self, state: HistoryWriterState) {
        self.history.writer = state;
    }

    /// Returns how many records were dropped since the last call.
    pub fn take_dropped_records(&mut self) -> u64 {
        std::mem::take(&mut self.history.dropped)
    }

    /// Adds a gap for a record that has no space. One gap stands for all records that are dropped in a row.
    pub fn record_gap(&mut self, now: Now) {
        self.history.dropped = self.history.dropped.saturating_add(1);
        if let Some(recording) = self.history.recording
            && self.history.tally().last_gap.is_none()
            && !is_in(Bug::EntryDroppedSilently)
        {
            self.add_row(recording, GapReason::NoSpace.into_json(), now);
        }
    }

    fn add_entry(&mut self, recording: HistoryRecording, json: Vec<u8>, now: Now) {
        let open =
            self.history.open_row.take().filter(|row| row.wall_ms == now.wall_ms && row.json.len() < FULL_ROW_BYTES);
        self.history.open_row = Some(match open {
            Some(row) => {
                self.put_waiting(UnwrittenHistoryRow { json: [&*row.json, b"\n", &json].concat().into(), ..*row })
            }
            None => self.add_row(recording, json, now),
        });
    }

    fn add_row(
        &mut self,
        HistoryRecording { incarnation, is_relaxed, .. }: HistoryRecording,
        json: Vec<u8>,
        now: Now,
    ) -> Arc<UnwrittenHistoryRow> {
        self.close_history_row();
        if self.history.tally().unbroken.is_none() {
            let order = self.next_order();
            self.move_unbroken(Some((order, is_relaxed)));
        }
        let order = self.next_order();
        self.put_waiting(UnwrittenHistoryRow { order, incarnation, wall_ms: now.wall_ms, json: json.into() })
    }

    fn put_waiting(&mut self, row: UnwrittenHistoryRow) -> Arc<UnwrittenHistoryRow> {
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
    pub fn waiting_rows(&self, from: u64) -> impl Iterator<Item = &Arc<UnwrittenHistoryRow>> {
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
