//! What one pass over the history tells of a group: its topics, where it stood at a time, and what happened to deleted offsets.
//! The audit is right without it, but can then prove less.

use std::collections::VecDeque;
use std::ops::Range;

use oncelog_client::history::HistoryError;
use oncelog_client::{ClientError, Isolation, OffsetSpec, PartitionName};
use oncelog_engine::history::{
    GapReason, HistoryEntry, HistoryRecord, OffsetMove, OffsetMoveCause, OffsetMoveRecord, RecordedOutcome,
};
use oncelog_engine::{Offset, SortedMap};

use super::offsets::OffsetLedger;
use crate::reader::{LineageReader, UnreadCause};
use crate::{LineageCaller, LineageError, mover};

const KEPT_MARKERS: usize = 16;

#[derive(Default)]
pub(super) struct GroupPast {
    group: String,
    /// The time for which the partitions have the group's positions.
    pub(super) mark_ms: i64,
    pub(super) topics: SortedMap<String, TopicPast>,
    /// The group has committed at this time, and perhaps before.
    pub(super) first_commit_ms: Option<i64>,
    /// From this time on, the history has every move of the group. It is `None` if it has not even the latest.
    pub(super) known_since_ms: Option<i64>,
    /// The time of the oldest record, if older ones are deleted.
    pub(super) oldest_ms: Option<i64>,
    /// The last gap since the group's first commit: why it is there, and the time of the next record.
    pub(super) gap: Option<(String, i64)>,
    /// Whether entries are missing before the next record.
    is_after_gap: bool,
}

pub(super) struct TopicPast {
    /// Its present id.
    pub(super) id: Result<String, UnreadCause>,
    pub(super) read: TopicUse,
    pub(super) written: TopicUse,
    pub(super) partitions: Vec<PartitionPast>,
}

/// What the group's commits did with one side of a topic.
#[derive(Clone, Copy, Default)]
pub(super) struct TopicUse {
    pub(super) is_used: bool,
    /// The last use of offsets that are deleted now, or of an earlier topic of this name.
    pub(super) deleted_use_ms: Option<i64>,
}

#[derive(Default)]
pub(super) struct PartitionPast {
    log_start: Offset,
    /// The lowest offset from which the group has moved on, and the lowest that it has written.
    pub(super) first_read: Option<Offset>,
    pub(super) first_written: Option<Offset>,
    pub(super) read_at_mark: ReadPosition,
    /// The end of what the group wrote before the mark, and the first offset that it wrote after it.
    pub(super) written_before_mark: Offset,
    pub(super) written_after_mark: Option<Offset>,
    /// The last markers and the last committed record below the log start, of any producer.
    deleted_markers: VecDeque<Offset>,
    pub(super) last_deleted_record: Option<Offset>,
    pub(super) has_transactions: bool,
    pub(super) ledger: OffsetLedger,
}

#[derive(Clone, Copy, Default)]
pub(super) enum ReadPosition {
    #[default]
    Unmoved,
    /// The first move came later, and had no start.
    Unknown,
    /// The highest offset that the group had reached, so input that it reads again is old.
    Reached(Offset),
}

impl PartitionPast {
    pub(super) fn has_only_markers(&self, offsets: &Range<Offset>) -> bool {
        self.deleted_markers.iter().filter(|marker| offsets.contains(marker)).count() as u64
            == offsets.end.abs_diff(offsets.start)
    }
}

impl TopicPast {
    /// Returns `None` if the record means an earlier topic of this name.
    fn partition(&mut self, id: Option<&String>, index: i32) -> Option<&mut PartitionPast> {
        let is_same = self.id.as_ref().ok() == id;
        self.partitions.get_mut(usize::try_from(index).ok().filter(|_| is_same)?)
    }

    fn has_lost(&mut self, id: Option<&String>, index: i32, offset: Option<Offset>) -> bool {
        self.id != Err(UnreadCause::Denied)
            && self.partition(id, index).is_none_or(|past| offset.unwrap_or(0) < past.log_start)
    }
}

fn lowest(one: Option<Offset>, other: Option<Offset>) -> Option<Offset> {
    one.into_iter().chain(other).min()
}

impl GroupPast {
    /// Take the group's offsets first, so that the history has every move that led to them.
    pub(super) async fn read(
        reader: &mut LineageReader,
        caller: &LineageCaller<'_>,
        group: &str,
        topics: Vec<String>,
        mark_ms: i64,
    ) -> Result<Self, LineageError> {
        let mut past = Self { group: group.to_owned(), ..Self::unknown(mark_ms) };
        for topic in &topics {
            past.look_up(reader, topic).await?;
        }
        let Some(mut history) = reader.history().await? else { return Ok(past) };
        let numbers = history.numbers();
        past.is_after_gap = numbers.start > 0;
        past.known_since_ms = Some(i64::MIN);
        loop {
            let (number, record) = match history.next(&mut reader.cluster, numbers.end).await {
                Ok(Some(next)) => next,
                Ok(None) => break,
                // Retention has overtaken this reader.
                Err(HistoryError::Deleted(_)) => {
                    return Box::pin(Self::read(reader, caller, group, topics, mark_ms)).await;
                }
                Err(HistoryError::Denied) => return Ok(Self { topics: past.topics, ..Self::unknown(mark_ms) }),
                Err(failure) => return Err(failure.into()),
            };
            caller.tell(number, &numbers);
            let is_own = |entry: &HistoryEntry| {
                entry.outcome == RecordedOutcome::Committed
                    && (entry.read.contains_key(group) || entry.moved.contains_key(group))
            };
            match record {
                HistoryRecord::Entry(entry) if entry.cut => past.note_gap("an entry was too large"),
                HistoryRecord::Entry(entry) => {
                    past.note_time(entry.ended_unix_ms, numbers.start > 0);
                    if is_own(&entry) {
                        past.take_commit(reader, &entry).await?;
                    }
                    past.take_writes(&entry, is_own(&entry));
                }
                HistoryRecord::Moved(moved) if moved.group == group => {
                    past.note_time(moved.at_unix_ms, numbers.start > 0);
                    past.take_moved(&moved);
                }
                // A restore takes the offsets back with the history.
                HistoryRecord::Moved(_) | HistoryRecord::Fenced(_) | HistoryRecord::Gap(GapReason::Restore) => {}
                HistoryRecord::Gap(gap) => past.note_gap(gap.explanation()),
            }
        }
        match history.check_complete(&mut reader.cluster).await {
            Err(cut @ (HistoryError::Off(_) | HistoryError::Behind(_))) => past.note_gap(&cut.to_string()),
            checked => checked?,
        }
        past.known_since_ms.take_if(|_| past.is_after_gap || past.first_commit_ms.is_none());
        Ok(past)
    }

    pub(super) fn unknown(mark_ms: i64) -> Self {
        Self { mark_ms, ..Self::default() }
    }

    pub(super) fn covers(&self, unix_ms: i64) -> bool {
        self.known_since_ms.is_some_and(|since| since <= unix_ms)
    }

    pub(super) fn partition(&self, part: &PartitionName) -> Option<&PartitionPast> {
        self.topics.get(&*part.topic)?.partitions.get(usize::try_from(part.index).ok()?)
    }

    async fn look_up(&mut self, reader: &mut LineageReader, name: &str) -> Result<(), ClientError> {
        if self.topics.contains_key(name) {
            return Ok(());
        }
        let found = reader.topic(name).await?;
        let parts = found.as_ref().map_or(&[][..], |(_, parts)| parts);
        let starts = reader.cluster.readable_offsets(parts, Isolation::ReadUncommitted, OffsetSpec::Start).await?;
        let past =
            |part| PartitionPast { log_start: starts.get(part).copied().unwrap_or(0), ..PartitionPast::default() };
        let partitions = parts.iter().map(past).collect();
        let (id, unused) = (found.map(|(id, _)| id), TopicUse::default());
        self.topics.insert(name.to_owned(), TopicPast { id, read: unused, written: unused, partitions });
        Ok(())
    }

    fn note_time(&mut self, at_ms: i64, is_trimmed: bool) {
        if std::mem::take(&mut self.is_after_gap) {
            self.known_since_ms = self.known_since_ms.map(|_| at_ms + 1);
            self.gap.iter_mut().for_each(|(_, next_ms)| *next_ms = at_ms);
            self.oldest_ms = self.oldest_ms.or(is_trimmed.then_some(at_ms));
        }
    }

    fn note_gap(&mut self, why: &str) {
        self.is_after_gap = true;
        self.gap = self.first_commit_ms.map(|_| (why.to_owned(), i64::MAX));
        self.topics.values_mut().flat_map(|topic| &mut topic.partitions).for_each(|past| past.ledger.lose_track());
    }

    async fn take_commit(&mut self, reader: &mut LineageReader, entry: &HistoryEntry) -> Result<(), ClientError> {
        for topic in entry.read.get(&self.group).into_iter().flat_map(SortedMap::keys).chain(entry.wrote.keys()) {
            self.look_up(reader, topic).await?;
        }
        let at_ms = entry.ended_unix_ms;
        self.first_commit_ms.get_or_insert(at_ms);
        self.known_since_ms.get_or_insert(at_ms);
        for (name, spans) in entry.expired.get(&self.group).into_iter().flatten() {
            for span in spans {
                let topic = self.topics.get_mut(name);
                let past = topic.and_then(|topic| topic.partition(entry.topic_ids.get(name), span.partition));
                if let Some((past, (first, end))) = past.zip(span.first.zip(span.end))
                    && !past.has_only_markers(&(first..end))
                {
                    past.ledger.note_expired(first..end, at_ms);
                }
            }
        }
        for step in entry.moves() {
            if step.group == self.group
                && let Some(past) = self.take_move(step, entry.topic_ids.get(step.topic), at_ms)
            {
                past.ledger.note_commit(step.from, step.to);
            }
        }
        Ok(())
    }

    fn take_moved(&mut self, moved: &OffsetMoveRecord) {
        for mut step in moved.moves() {
            if moved.moved == OffsetMoveCause::Start {
                step.from = step.to;
            }
            let Some(past) = self.take_move(step, moved.topic_ids.get(step.topic), moved.at_unix_ms) else { continue };
            match (moved.moved, step.from.zip(step.to)) {
                (OffsetMoveCause::Reset, Some((from, to))) => {
                    past.ledger.note_reset(from, to, mover(moved), moved.at_unix_ms)
                }
                (_, _) => past.ledger.lose_track(),
            }
        }
        // The moves before a start are not on record, and neither are those after a plain commit or a deletion.
        if !matches!(moved.moved, OffsetMoveCause::Reset | OffsetMoveCause::Abort) {
            self.known_since_ms = None;
        }
    }

    fn take_move(&mut self, step: OffsetMove<'_>, topic_id: Option<&String>, at_ms: i64) -> Option<&mut PartitionPast> {
        let topic = self.topics.get_mut(step.topic)?;
        topic.read.is_used = true;
        if step.to > step.from && topic.has_lost(topic_id, step.partition, step.from) {
            topic.read.deleted_use_ms = Some(at_ms);
        }
        let past = topic.partition(topic_id, step.partition)?;
        past.first_read = lowest(past.first_read, step.from.filter(|_| step.to > step.from));
        let reached = match past.read_at_mark {
            ReadPosition::Unmoved if at_ms >= self.mark_ms => step.from,
            ReadPosition::Unknown | ReadPosition::Reached(_) if at_ms >= self.mark_ms => return Some(past),
            ReadPosition::Unmoved | ReadPosition::Unknown => step.from.max(step.to),
            ReadPosition::Reached(offset) => step.from.max(step.to).max(Some(offset)),
        };
        past.read_at_mark = reached.map_or(ReadPosition::Unknown, ReadPosition::Reached);
        Some(past)
    }

    /// It takes the entries of all producers. A result need not come with an offset, and only the writers of an input can tell
    /// whether its deleted offsets held records, because a consumer that has read everything stands before a marker.
    fn take_writes(&mut self, entry: &HistoryEntry, is_own: bool) {
        let is_committed = entry.outcome == RecordedOutcome::Committed;
        for (name, span) in entry.wrote.iter().flat_map(|(name, spans)| spans.iter().map(move |span| (name, span))) {
            let Some(topic) = self.topics.get_mut(name) else { continue };
            topic.written.is_used |= is_own;
            if is_committed && topic.has_lost(entry.topic_ids.get(name), span.partition, span.first) {
                topic.written.deleted_use_ms = Some(entry.ended_unix_ms);
            }
            let Some(past) = topic.partition(entry.topic_ids.get(name), span.partition) else { continue };
            past.has_transactions = true;
            let Some((first, end)) = span.first.zip(span.end) else { continue };
            if end < past.log_start {
                past.deleted_markers.truncate(KEPT_MARKERS);
                past.deleted_markers.push_front(end);
            }
            let record = [end - 1, first].into_iter().find(|offset| *offset < past.log_start);
            past.last_deleted_record = past.last_deleted_record.max(record.filter(|_| is_committed && first < end));
            past.first_written = lowest(past.first_written, span.first.filter(|_| is_own));
            if is_own && entry.ended_unix_ms < self.mark_ms {
                past.written_before_mark = past.written_before_mark.max(end);
            } else if is_own {
                past.written_after_mark = lowest(past.written_after_mark, span.first);
            }
        }
    }
}
