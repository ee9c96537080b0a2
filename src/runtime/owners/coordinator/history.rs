//! Records decisions in the history, and hands the waiting records to its writer.

use std::ops::Range;
use std::sync::Arc;

use oncelog_engine::history::Entry;
use oncelog_engine::{Now, PartitionId, ReplyTo};

use super::{Coordinator, CoordinatorTurn, Effects};
use crate::events::Event;
use crate::messages::{HistoryCommand, Outgoing, Reply, TakenRecords};

/// A batch ends with the row that takes it to this size.
const BATCH_BYTES: usize = 256 << 10;

/// What the coordinator knows of the history's writer.
#[derive(Debug, Default)]
pub(super) struct HistoryProgress {
    /// The writer, while it waits for records.
    writer: Option<ReplyTo>,
    /// The records below this order are on disk in the topic.
    pub(super) written_end: u64,
}

/// Whether a decision is stored with its entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum EntrySpace {
    Assumed,
    /// The disk has refused the decision together with its entry, so the history gets a gap.
    Lacking,
}

impl Coordinator {
    pub(super) fn record(&mut self, entry: Entry, space: EntrySpace, now: Now, effects: &mut Effects) {
        if space == EntrySpace::Lacking {
            self.state.record_gap(now);
        } else if self.state.record(entry, now) {
            return;
        }
        effects.emit(Event::EntryDropped { now });
    }

    pub(super) fn serve_history(&mut self, to: ReplyTo, command: &HistoryCommand, effects: &mut Effects) {
        match command {
            HistoryCommand::Await { written_end } => {
                self.history.written_end = *written_end;
                self.history.writer = Some(to);
            }
            HistoryCommand::Resume { last_key } => {
                let last = self.state.waiting_rows(0).find(|row| last_key.starts_with(row.key_prefix().as_bytes()));
                effects.reply(to, Reply::HistoryOrder(last.map_or(0, |record| record.order + 1)));
            }
            HistoryCommand::Take { written_end } => {
                self.history.written_end = *written_end;
                effects.reply(to, Reply::HistoryRecords(self.take_records()));
            }
            HistoryCommand::Backlog => effects.reply(to, Reply::HistoryBacklog(self.backlog())),
        }
    }

    fn take_records(&mut self) -> TakenRecords {
        self.state.close_history_row();
        let mut taken = TakenRecords { part: self.history_partition(), records: Vec::new(), has_more: false };
        let mut bytes = 0;
        for record in self.state.waiting_rows(self.history.written_end) {
            if bytes >= BATCH_BYTES {
                taken.has_more = true;
                break;
            }
            bytes += record.json.len();
            taken.records.push(Arc::clone(record));
        }
        taken
    }

    fn backlog(&self) -> Range<u64> {
        let start = self.history.written_end;
        start..self.state.waiting_rows(start).last().map_or(start, |last| last.order + 1)
    }

    fn history_partition(&self) -> Option<PartitionId> {
        self.state.catalog().history()?.part(0)
    }

    /// Whether rows are left whose records are in the topic.
    pub(super) fn has_written_rows(&self) -> bool {
        self.state.waiting_rows(0).next().is_some_and(|first| first.order < self.history.written_end)
    }

    /// Call this after the turn's commit.
    pub(super) fn wake_history_writer(&mut self, turn: &mut CoordinatorTurn) {
        let end = self.history.written_end;
        if let Some(to) = self.history.writer.take_if(|_| self.state.waiting_rows(end).next().is_some()) {
            turn.at_once.push(Outgoing::Reply(to, Reply::HistoryPartition(self.history_partition())));
        }
    }
}
