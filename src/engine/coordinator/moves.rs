//! Puts the moves of a group's offsets on record (T-636).
//!
//! A reset is the same request as the commit of a consumer that assigns its partitions itself, and most groups never use a
//! transaction. So a group is on record only from its first committed transaction until it is removed, and a row says so.

use super::CoordinatorState;
use super::history::HistoryRow;
use super::offsets::{OffsetKey, StoredOffset};
use super::rows::{RowKey, RowValue};
use crate::history::{HistoryClient, OffsetMoveCause, OffsetMoveRecord, OffsetSpan, TopicSpans};
use crate::known_bugs::{Bug, is_in};
use crate::log::epochs::topic_id_text;
use crate::txn::TxnMetadata;
use crate::{GroupId, Now, Offset, PartitionId, SortedMap, TransactionalId};

/// This many partitions with the longest names stay below the limit of an entry.
const PARTITIONS_PER_RECORD: usize = 1_000;

/// Offsets of a group that is on record, as they were before a step.
#[derive(Debug)]
pub struct OffsetsBeforeMove {
    group: GroupId,
    offsets: SortedMap<PartitionId, Before>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Before {
    offset: Option<Offset>,
    is_in_run: bool,
}

/// A negative offset says that the group has none.
pub(super) fn position_of(stored: &StoredOffset) -> Option<Offset> {
    Some(stored.position.offset).filter(|offset| *offset >= 0)
}

impl CoordinatorState {
    /// Returns the groups whose offsets the id's transaction would commit, and that are not on record.
    pub fn groups_off_record(&self, id: &TransactionalId) -> Vec<GroupId> {
        let Some(open) = self.txns.get(id).and_then(TxnMetadata::ongoing) else { return Vec::new() };
        let is_new = |group: &&GroupId| {
            self.history.groups.get(*group).is_none() && open.staged.keys().any(|key| key.group == **group)
        };
        open.groups.iter().filter(is_new).cloned().collect()
    }

    /// Records the offsets that the group has, so that a reader can follow them from here.
    pub fn put_on_record(&mut self, group: GroupId, now: Now) {
        let offsets = self.stored_offsets(&group).map(|(part, _)| (part, Before::default())).collect();
        self.record_moves(Some(OffsetsBeforeMove { group: group.clone(), offsets }), OffsetMoveCause::Start, None, now);
        let order = self.next_order();
        if !is_in(Bug::GroupLeavesTheRecord) {
            self.rows.put(RowKey::History(order), Some(RowValue::History(HistoryRow::Group(group.clone()))));
        }
        self.history.groups.put(group, order);
    }

    pub(super) fn take_off_record(&mut self, group: &GroupId) {
        if let Some(order) = self.history.groups.get(group).copied() {
            self.rows.put(RowKey::History(order), None);
            self.history.groups.remove(group.clone());
        }
    }

    /// Call this before a step that may change these offsets, and [`Self::record_moves`] after it.
    pub fn offsets_before(
        &self,
        group: &GroupId,
        parts: &mut dyn Iterator<Item = PartitionId>,
    ) -> Option<OffsetsBeforeMove> {
        self.history.groups.get(group)?;
        let before =
            |stored: &StoredOffset| Before { offset: position_of(stored), is_in_run: stored.last_move.is_in_run };
        let of = |part| self.offsets.get(&OffsetKey { group: group.clone(), part }).map(before).unwrap_or_default();
        Some(OffsetsBeforeMove { group: group.clone(), offsets: parts.map(|part| (part, of(part))).collect() })
    }

    pub fn record_moves(
        &mut self,
        before: Option<OffsetsBeforeMove>,
        cause: OffsetMoveCause,
        by: Option<&HistoryClient>,
        now: Now,
    ) {
        let Some(OffsetsBeforeMove { group, offsets }) = before else { return };
        // Only a member's commit has no author. Any other may be a reset by an admin client that looks like a consumer.
        let is_of_member = cause == OffsetMoveCause::Commit && by.is_none();
        let mut moves = Vec::new();
        for (part, Before { offset: from, is_in_run }) in offsets {
            let key = OffsetKey { group: group.clone(), part };
            let to = self.offsets.get(&key).and_then(position_of);
            let continues_run = is_of_member && is_in_run && from <= to;
            if from != to && !continues_run {
                moves.push((part, from, to));
            }
            if is_of_member
                && (from != to || is_in_run)
                && let Some(mut stored) = self.offsets.get(&key).cloned()
            {
                stored.last_move.is_in_run = true;
                self.offsets.put(key, stored);
            }
        }
        for some in moves.chunks(PARTITIONS_PER_RECORD) {
            let mut names = TopicNames::default();
            let mut offsets = TopicSpans::new();
            some.iter().for_each(|(part, from, to)| names.add(self, &mut offsets, *part, *from, *to));
            if !offsets.is_empty() {
                let group = group.to_string();
                let by = by.cloned();
                let moved = OffsetMoveRecord {
                    moved: cause,
                    group,
                    at_unix_ms: now.wall_ms,
                    by,
                    offsets,
                    topic_ids: names.ids,
                };
                self.record_json(serde_json::to_vec(&moved), now);
            }
        }
    }
}

/// Collects the ids of the topics that a record names.
#[derive(Default)]
pub(super) struct TopicNames {
    pub(super) ids: SortedMap<String, String>,
}

impl TopicNames {
    /// Adds a span, unless its topic is deleted.
    pub(super) fn add(
        &mut self,
        state: &CoordinatorState,
        spans: &mut TopicSpans,
        part: PartitionId,
        first: Option<Offset>,
        end: Option<Offset>,
    ) {
        let Some((topic, partition)) = state.catalog().part(part) else { return };
        let (name, span) = (topic.name.as_str(), OffsetSpan { partition, first, end });
        if let Some(known) = spans.get_mut(name) {
            return known.push(span);
        }
        self.ids.entry(name.to_owned()).or_insert_with(|| topic_id_text(topic.id));
        spans.entry(name.to_owned()).or_default().push(span);
    }
}
