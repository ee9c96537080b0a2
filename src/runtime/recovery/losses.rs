//! Turns the notes of restores into an order for each log that may need a gap. Loading a partition carries its order out.
//!
//! The notes stay until a startup has loaded all those partitions, so a damaged one gets its gap after its repair.

use std::path::Path;
use std::sync::Arc;

use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::log::incarnations::wall_ms_of;
use oncelog_engine::log::loss::{LogLoss, LossNotePartition, RestoreLossNote, streams_application};
use oncelog_engine::log::segments::partition_dir;
use oncelog_engine::{PartitionId, Producer, SortedMap, SortedSet, TopicId};
use oncelog_store::log::last_write;
use oncelog_store::{StoreError, parallel, restored};

use super::PartitionRecovery;
use super::restored::commit;
use crate::owners::partition::load::PartitionOpenArgs;
use crate::owners::partition::restore_gap::RestoreGapRequest;

pub(super) type GapOrders = SortedMap<PartitionId, Arc<RestoreGapRequest>>;

impl PartitionRecovery<'_> {
    /// Returns the notes, after it has stored in them what only the first startup can tell.
    pub(super) fn complete_notes(&self, is_restored: bool) -> Result<Vec<RestoreLossNote>, StoreError> {
        let mut notes = restored::notes(self.disk)?;
        if !is_restored {
            // An earlier release has removed the mark of such a note, and has used the offsets already.
            notes.retain(|note| note.parts_end.is_some());
            return Ok(notes);
        }
        if notes.is_empty() {
            notes.push(RestoreLossNote::unknown(self.now.wall_ms));
        }
        for note in notes.iter_mut().filter(|note| note.parts_end.is_none()) {
            note.parts_end = Some(self.coordinator.id_counters().next_part);
            if note.since_wall_ms.is_none() {
                note.since_wall_ms = Some(self.last_write_ms()?);
            }
            restored::put_note(self.disk, note)?;
        }
        Ok(notes)
    }

    /// Returns a time at which the data was still in use.
    fn last_write_ms(&self) -> Result<i64, StoreError> {
        let first_start = self.settings.starts.ranges().first().map_or(0, |range| range.first);
        let mut wall_ms = wall_ms_of(first_start);
        let sources = self.coordinator.all_parts().filter_map(|(part, row)| (self.source)(part, row)).collect();
        let read = |source: PartitionOpenArgs| last_write(&source.disk, Path::new(&source.dir));
        for found in parallel::map(self.disk.sizes().threads, sources, read) {
            match found {
                Ok(found) => wall_ms = wall_ms.max(found.wall_ms),
                Err(error) if error.is_fatal() => return Err(error),
                // An earlier time only makes the gaps wider.
                Err(_) => {}
            }
        }
        Ok(wall_ms)
    }

    /// Call this after the clients are fenced, because that decides which transactions may still commit.
    pub(super) fn gap_orders(&mut self, notes: &[RestoreLossNote]) -> Result<GapOrders, StoreError> {
        let mut orders = GapOrders::new();
        if notes.is_empty() {
            return Ok(orders);
        }
        let producer = Producer { id: self.coordinator.allocate_producer_id(), epoch: 0 };
        commit(self.coordinator, self.store)?;
        let changelogs = self.coordinator.stated_changelogs();
        let ids = self.coordinator.txns.iter();
        let applications: SortedSet<String> =
            ids.filter_map(|(id, _)| streams_application(id.as_str()).map(str::to_owned)).collect();
        let with_transactions: SortedSet<TopicId> =
            self.coordinator.all_parts().filter(|(_, row)| row.transactional).map(|(_, row)| row.topic).collect();
        let mut may_commit = self.coordinator.may_commit();
        for (id, row) in self.coordinator.all_parts() {
            let Some(topic) = self.coordinator.stored_catalog().topic_by_id(row.topic) else { continue };
            let name = topic.name.as_str();
            let part = LossNotePartition {
                id,
                dir: &partition_dir(name, row.index),
                topic: name,
                is_stated_changelog: changelogs.contains(&topic.name),
                has_had_transactions: with_transactions.contains(&row.topic),
                applications: &applications,
            };
            let losses = LogLoss::of(notes, part);
            let is_pending =
                || self.coordinator.pending_decisions().any(|(_, pending)| pending.parts.contains_key(&id));
            if !losses.is_empty() && (!is_in(Bug::RestoreUsesOffsetsAgain) || is_pending()) {
                let may_commit = may_commit.remove(&id).unwrap_or_default();
                orders.insert(id, Arc::new(RestoreGapRequest { losses, producer, may_commit }));
            }
        }
        Ok(orders)
    }
}
