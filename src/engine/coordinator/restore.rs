//! What startup does so that no client goes on from a state that a restore has given up (T-750 to T-752).

use super::CoordinatorState;
use super::rows::IdCounters;
use crate::group::AnyGroup;
use crate::group::epochs::EpochStep;
use crate::history::{OffsetMoveCause, RecordedAbortCause};
use crate::known_bugs::{Bug, is_in};
use crate::txn::end::{EndCause, TxnResolution};
use crate::txn::lost::{LostCommitStage, TxnRecordRange};
use crate::txn::{OngoingTxn, TxnMetadata};
use crate::{
    GroupId, Now, Offset, Outcome, PartitionId, Producer, Refusal, SortedMap, SortedSet, TopicName, TransactionalId,
};

/// Stored producer ids that are ahead of the clock are skipped by less than this many.
const MAX_SKIP: i64 = 1 << 36;
/// A clock that is set far ahead must leave ids for the time after it is corrected.
const LAST_ID_BY_CLOCK: i64 = 1 << 62;

/// A transactional id that has lost its producer to a restore.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IdFencedByRestore {
    pub old: Producer,
    pub new: Producer,
    /// The transaction that was open.
    pub aborted: Option<OngoingTxn>,
}

/// Returns the first producer id of a run.
///
/// The rows may be an old copy, or new while the clients of an earlier directory still run, so `stored_end` does not tell which
/// ids are in use. The clock does: a run begins at the time in microseconds, and no broker hands out a million ids a second. If
/// the stored ids are ahead of the clock, as after an import, the time still separates two runs that begin from the same rows.
fn first_producer_id(stored_end: i64, wall_ms: i64) -> i64 {
    let by_clock = wall_ms.saturating_mul(1_000).clamp(0, LAST_ID_BY_CLOCK);
    if by_clock >= stored_end {
        return by_clock;
    }
    stored_end.checked_add(by_clock % MAX_SKIP).unwrap_or(stored_end)
}

impl CoordinatorState {
    /// Skips the producer ids that an earlier run may have handed out without these rows knowing.
    pub fn skip_producer_ids(&mut self, now: Now) {
        if is_in(Bug::ProducerIdRepeated) {
            return;
        }
        let counters = self.id_counters();
        let next_producer_id = first_producer_id(counters.producer_ids_end, now.wall_ms);
        self.id_counters.put((), IdCounters { next_producer_id, ..counters });
        self.id_counters.commit();
    }

    /// Notes that this run follows a restore. It must not have handed out a producer id yet.
    pub fn begin_after_restore(&mut self) {
        self.first_id_after_restore = Some(self.id_counters().next_producer_id);
    }

    /// Whether this run follows a restore, and the producer has its id from before that.
    pub fn is_from_before_restore(&self, producer: Producer) -> bool {
        let next = self.id_counters().next_producer_id;
        self.first_id_after_restore.is_some_and(|first| !(first..next).contains(&producer.id))
    }

    /// Aborts the id's open transaction, and gives the id a producer id that no client has. A higher epoch would not do,
    /// because a living client may hold any later one. A decision that is stored already keeps its markers.
    pub fn replace_producer(&mut self, id: &TransactionalId, now: Now) -> Result<IdFencedByRestore, Refusal> {
        let txn = self.txn(id)?.clone();
        let old = txn.producer;
        let aborted = txn.ongoing().cloned();
        if is_in(Bug::RestoreKeepsProducers) {
            return Ok(IdFencedByRestore { old, new: old, aborted: None });
        }
        if let Some(ongoing) = &aborted {
            // The old producer id begins no further transaction, so its markers need no end.
            let abort = TxnResolution::classic(Outcome::Abort, EndCause::Admin);
            let entry =
                self.entry_of(id, Outcome::Abort, RecordedAbortCause::Restore, &|_| TxnRecordRange::Unknown, now);
            self.decide(id, ongoing.number, abort, &|_| Some(Offset::MAX), now)?;
            if let Some(entry) = entry {
                self.record(entry, now);
            }
            // The history has a gap here, as which an earlier release also reads the record of an abort.
            self.settle_overtaken(ongoing, Outcome::Abort, Some(OffsetMoveCause::Abort), now);
            self.keep_unfinished(id, &txn, LostCommitStage::Restored, &|_| TxnRecordRange::Unknown, now);
        }
        let new = if is_in(Bug::RestoreOnlyRaisesEpoch) {
            Producer { epoch: old.epoch.saturating_add(1), ..old }
        } else {
            Producer { id: self.allocate_producer_id(), epoch: 0 }
        };
        let next = TxnMetadata {
            producer: new,
            last_epoch: -1,
            previous_producer_id: -1,
            updated_wall_ms: now.wall_ms,
            ..self.txn(id)?.clone()
        };
        self.put_txn(id, next);
        self.record_fenced(id);
        Ok(IdFencedByRestore { old, new, aborted })
    }

    /// Returns the topics that the topologies of streams groups have as changelogs.
    pub fn stated_changelogs(&self) -> SortedSet<TopicName> {
        let mut names = SortedSet::new();
        for (_, group) in self.groups.iter() {
            if let AnyGroup::Streams(group) = group {
                let changelogs = group.topology().subtopologies.iter().flat_map(|part| &part.changelogs);
                names.extend(changelogs.map(|topic| topic.name.clone()));
            }
        }
        names
    }

    /// Returns the transactions that may still commit, by partition. Each is a producer id with an offset above its records.
    pub fn may_commit(&self) -> SortedMap<PartitionId, Vec<(i64, Offset)>> {
        let mut found: SortedMap<PartitionId, Vec<(i64, Offset)>> = SortedMap::new();
        for (_, pending) in self.pending_decisions().filter(|(_, pending)| pending.outcome == Outcome::Commit) {
            for (part, marker) in &pending.parts {
                found.entry(*part).or_default().push((pending.marker.id, marker.sealed_end));
            }
        }
        for (_, txn, ongoing) in self.open_transactions() {
            for part in ongoing.parts.iter() {
                found.entry(*part).or_default().push((txn.producer.id, Offset::MAX));
            }
        }
        found
    }

    /// Removes a group's members, whose positions may lie beyond the restored offsets. Returns how many it had.
    pub fn remove_members(&mut self, id: &GroupId, now: Now) -> usize {
        let Some(group) = self.groups.get(id).filter(|group| !group.is_empty()) else { return 0 };
        if is_in(Bug::RestoreKeepsMembers) {
            return 0;
        }
        let members = group.member_count();
        let next = match group {
            AnyGroup::Classic(group) => AnyGroup::Classic(group.without_members(now)),
            AnyGroup::Consumer(group) => AnyGroup::Consumer(group.without_members(now)),
            AnyGroup::Streams(group) => AnyGroup::Streams(group.without_members(now)),
            // Its members are not stored, so it has none at startup.
            AnyGroup::Share(_) => return 0,
        };
        self.apply_epoch_step(id, EpochStep { next, replies: Vec::new(), departures: Vec::new() });
        members
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_begins_above_the_stored_ids_and_apart_from_other_runs() {
        let now = 1_800_000_000_000;
        let imported = 1 << 60;
        for (stored_end, wall_ms, first) in [
            (0, now, now * 1_000),
            (5_000, now, now * 1_000),
            (5_000, now + 1, now * 1_000 + 1_000),
            (imported, now, imported + now * 1_000 % MAX_SKIP),
            (imported, now + 1, imported + now * 1_000 % MAX_SKIP + 1_000),
            (5_000, -1, 5_000),
            (5_000, i64::MAX, LAST_ID_BY_CLOCK),
            (i64::MAX - 1, now, i64::MAX - 1),
        ] {
            assert_eq!(first_producer_id(stored_end, wall_ms), first, "T-752: {stored_end} at {wall_ms}");
        }
    }
}
