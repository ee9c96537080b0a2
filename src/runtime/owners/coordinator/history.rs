//! Records decisions, moves of offsets and fencings in the history, and hands the waiting records to its writer.

use std::ops::Range;
use std::sync::Arc;

use oncelog_engine::coordinator::history::HistoryWriterState;
use oncelog_engine::coordinator::moves::OffsetsBeforeMove;
use oncelog_engine::history::{FenceCause, FencingRecord, HistoryClient, HistoryEntry, OffsetMoveCause};
use oncelog_engine::{Now, PartitionId, Producer, ReplyTo, TransactionalId};
use oncelog_metrics::{FencingReason, PreviousClient};
use oncelog_store::meta::RowFormat;

use super::{Coordinator, CoordinatorTurn, Effects, Phase, Step};
use crate::audit::ChangeAuthor;
use crate::events::fencing::FencingEvent;
use crate::messages::{
    CoordinatorMessage, HistoryBatch, HistoryCommand, MoveLogStart, Outgoing, PartitionMessage, Reply,
};

/// A decision that waits for the writer is tried again after this time.
const POSTPONE_MS: i64 = 50;
/// A writer that lets decisions wait for this long without progress counts as failing.
const PATIENCE_MS: i64 = 5_000;
/// A batch ends with the row that takes it to this size.
const BATCH_BYTES: usize = 256 << 10;

/// What the coordinator knows of the history's writer.
#[derive(Debug, Default)]
pub(super) struct HistoryProgress {
    /// The writer, while it waits for records.
    writer: Option<ReplyTo>,
    /// The records below this order are on disk in the topic.
    pub(super) written_end: u64,
    /// No record from this order on is in the topic. That is not known until the writer has resumed.
    taken_end: Option<u64>,
    /// Since when decisions have been waiting for the writer's next progress.
    awaited_since_mono_ms: Option<i64>,
    /// The moves of the topic's log start that wait, each with the `taken_end` of its arrival.
    trims: Vec<(MoveLogStart, Option<u64>)>,
    /// The time of this run's first turn.
    pub(super) began_wall_ms: Option<i64>,
}

/// Whether a decision is stored with its entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum EntrySpace {
    Assumed,
    /// The disk has refused the decision together with its entry, so the history gets a gap.
    Lacking,
}

impl Coordinator {
    pub(super) fn record(&mut self, entry: HistoryEntry, space: EntrySpace, now: Now) {
        match space {
            EntrySpace::Assumed => self.state.record(entry, now),
            EntrySpace::Lacking => self.state.record_gap(now),
        }
    }

    /// A release before 0.7.0 takes any record but an entry for a gap, and cannot load the row of a group.
    fn records_all_kinds(&self) -> bool {
        self.state.recording().is_some() && self.store.can_store(RowFormat::Release070)
    }

    /// Call this before a decision that moves offsets.
    pub(super) fn put_groups_on_record(&mut self, id: &TransactionalId, now: Now) {
        let groups = self.state.groups_off_record(id);
        if !groups.is_empty() && self.records_all_kinds() {
            groups.into_iter().for_each(|group| self.state.put_on_record(group, now));
        }
    }

    pub(super) fn record_moves(
        &mut self,
        before: Option<OffsetsBeforeMove>,
        cause: OffsetMoveCause,
        now: Now,
        effects: &Effects,
    ) {
        let by = before.as_ref().and(effects.author.as_deref()).map(HistoryClient::from);
        self.state.record_moves(before, cause, by.as_ref(), now);
    }

    /// Records who took the id. A timeout needs no record beside its entry. A producer that aborts its own transaction by
    /// InitProducerId fences nobody, and neither does a program that has left between transactions and comes back.
    /// Whether it has left is not known if this run has not seen it.
    pub(super) fn record_fencing(&mut self, fencing: &FencingEvent, author: Option<&ChangeAuthor>) {
        let FencingEvent { id, old, new, reason, old_client, new_client, aborts, now } = fencing;
        let was_seen = old_client.as_ref().map(|last| last.seen_wall_ms) >= self.history.began_wall_ms;
        let old_client = old_client.as_ref().map(|last| &*last.client);
        let previous = self.events.previous_client(fencing);
        let (fenced, by) = match new_client.as_deref() {
            Some(_) if previous == Some(PreviousClient::Same) && was_seen && !aborts => return,
            Some(client) if Some(client) == old_client => return,
            Some(client) => (FenceCause::Takeover, Some(HistoryClient::from(client))),
            None if *reason == FencingReason::TimeoutBump => return,
            None => (FenceCause::Admin, author.map(HistoryClient::from)),
        };
        if !self.records_all_kinds() {
            return;
        }
        let pair = |producer: &Producer| (producer.id, producer.epoch);
        let record = FencingRecord {
            fenced,
            id: id.to_string(),
            at_unix_ms: now.wall_ms,
            producer: pair(old),
            new_producer: pair(new),
            old: old_client.map(HistoryClient::from),
            by,
            connected: previous == Some(PreviousClient::Connected),
            aborted: *aborts,
            unlisted_until_unix_ms: None,
        };
        self.state.record_fencing(id, record, *now);
    }

    /// Lets the decision wait if its entry might otherwise be dropped although the topic can be written (T-632). That takes
    /// a burst, such as of ten thousand timeouts.
    pub(super) fn postpones_decision(&mut self, id: &TransactionalId, now: Now) -> bool {
        if !self.state.is_history_behind() || self.phase != Phase::Running {
            self.history.awaited_since_mono_ms = None;
            return false;
        }
        let since_mono_ms = *self.history.awaited_since_mono_ms.get_or_insert(now.mono_ms);
        if now.mono_ms.saturating_sub(since_mono_ms) >= PATIENCE_MS {
            self.state.set_history_writer(HistoryWriterState::Failing);
            return false;
        }
        if let Some(ending) = self.endings.get_mut(id) {
            ending.retry_mono_ms = Some(now.mono_ms.saturating_add(POSTPONE_MS));
        }
        true
    }

    /// Returns the step that moves a log start. That of the history waits until the rows of the records in the topic are
    /// removed. After a crash, the writer would otherwise miss its last key and write those rows again (T-631).
    pub(super) fn accept_log_start(&mut self, moved: MoveLogStart) -> Option<Step> {
        if Some(moved.part) != self.history_partition() {
            return Some(Step::MoveLogStart(moved));
        }
        self.history.trims.push((moved, self.history.taken_end));
        None
    }

    fn may_trim(&self, taken_end: Option<u64>) -> bool {
        let end = taken_end.into_iter().chain(self.history.taken_end).min();
        self.state.waiting_rows(0).next().is_none_or(|first| end.is_some_and(|end| end <= first.order))
    }

    pub(super) fn add_history_trims(&mut self, turn: &mut CoordinatorTurn, steps: &mut Vec<Step>) {
        for (moved @ MoveLogStart { part, to, .. }, taken_end) in std::mem::take(&mut self.history.trims) {
            if self.may_trim(taken_end) {
                steps.push(Step::MoveLogStart(moved));
            } else if self.phase == Phase::Stopping {
                turn.held.push(Outgoing::Partition(part, PartitionMessage::LogStartRefused { to }));
            } else {
                self.history.trims.push((moved, taken_end));
            }
        }
    }

    fn note_written(&mut self, written_end: u64) {
        if written_end > self.history.written_end {
            self.history.awaited_since_mono_ms = None;
            self.state.set_history_writer(HistoryWriterState::Working);
        }
        self.history.written_end = written_end;
        self.history.taken_end = Some(written_end);
    }

    pub(super) fn serve_history(&mut self, to: ReplyTo, command: &HistoryCommand, effects: &mut Effects) {
        match command {
            HistoryCommand::Await { written_end } => {
                if let Some(written_end) = *written_end {
                    self.note_written(written_end);
                }
                self.history.writer = Some(to);
            }
            HistoryCommand::Failed => {
                self.state.set_history_writer(HistoryWriterState::Failing);
                effects.reply(to, Reply::Done);
            }
            HistoryCommand::Resume { last_key, wall_ms } => {
                let last = self
                    .state
                    .waiting_rows(0)
                    .find(|row| row.wall_ms == *wall_ms && last_key.starts_with(row.key_prefix().as_bytes()));
                effects.reply(to, Reply::HistoryOrder(last.map_or(0, |record| record.order + 1)));
            }
            HistoryCommand::Take { written_end } => {
                self.note_written(*written_end);
                effects.reply(to, Reply::HistoryRecords(self.take_records()));
            }
            HistoryCommand::Backlog => effects.reply(to, Reply::HistoryBacklog(self.backlog())),
        }
    }

    fn take_records(&mut self) -> HistoryBatch {
        self.state.close_history_row();
        let mut taken = HistoryBatch { part: self.history_partition(), records: Vec::new(), has_more: false };
        let mut bytes = 0;
        for record in self.state.waiting_rows(self.history.written_end) {
            if bytes >= BATCH_BYTES {
                taken.has_more = true;
                break;
            }
            bytes += record.json.len();
            taken.records.push(Arc::clone(record));
            self.history.taken_end = Some(record.order + 1);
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
        if self.history.trims.iter().any(|(_, taken_end)| self.may_trim(*taken_end)) {
            turn.at_once.push(Outgoing::Coordinator(CoordinatorMessage::Wake));
        }
        let end = self.history.written_end;
        if let Some(to) = self.history.writer.take_if(|_| self.state.waiting_rows(end).next().is_some()) {
            turn.at_once.push(Outgoing::Reply(to, Reply::HistoryPartition(self.history_partition())));
        }
    }
}
