//! Collects the evidence for a group's diagnosis that its offsets and members do not show: progress, and runs of aborts or exits.
//! None of it is stored, so after a restart a cause is unknown until it has shown itself again.

use super::diagnosis::{MAX_NAMED, PendingTxn};
use super::groups::GroupTopics;
use super::offsets::{GroupProgress, Mover};
use super::{CoordinatorState, OffsetKey};
use crate::activity::{ClientIdentity, ConsumerRewind};
use crate::group::{AnyGroup, AwaitedMember, GroupDescription, MemberDescription};
use crate::quirks::DEFAULT_CLIENT_IDS;
use crate::txn::OngoingTxn;
use crate::{GroupId, Now, Offset, PartitionId, SortedMap, SortedSet, TopicName, TransactionalId};

/// An offset that has moved within this time shows progress.
pub(super) const PROGRESS_MS: i64 = 60_000;
/// A rebalance or a restart explains fewer aborts or exits than this.
const MIN_ABORTS: u32 = 3;
/// A run of aborts or exits is over after this time without one. Kubernetes restarts a crashing program every five minutes.
const RUN_ENDS_MS: i64 = 360_000;
/// Only this many partitions of an aborted transaction are noted, so that it does not fill the table. The same goes for
/// the topics of a group's last members.
const MAX_NOTED_PARTS: usize = 16;
/// A healthy service rarely keeps a transaction open for longer.
const OWN_OPEN_MS: i64 = 10_000;

#[derive(Debug, Clone, Default)]
pub struct GroupSymptoms {
    pub(super) waits: Vec<AwaitedMember>,
    /// The partitions whose offsets have gone forward lately.
    pub(super) moving: SortedSet<PartitionId>,
    /// The aborts that carried the offset of a partition.
    pub(super) aborts: SortedMap<PartitionId, AbortRun>,
    /// The aborts of the producer that was the last to commit the offset of a partition.
    pub(super) aborts_of_committer: SortedMap<PartitionId, AbortRun>,
    /// The aborts of a producer that has the client id and the host of a member.
    pub(super) aborts_of_client: Option<AbortRun>,
    /// The offsets to which consumers with the client id and the host of a member keep going back.
    pub(super) rewinds: SortedMap<PartitionId, ConsumerRewind>,
    /// The partitions with a committed offset that have been in a transaction.
    pub(super) with_markers: SortedSet<PartitionId>,
    /// How often in a row the group has lost its last member without progress, if that makes a loop.
    pub(super) exits: Option<u32>,
    /// The old open transactions of its own producers. Only a question about one group gets them.
    pub(super) own_transactions: Vec<PendingTxn>,
}

/// Aborts with no commit between them.
#[derive(Debug, Clone)]
pub(super) struct AbortRun {
    /// The id of the last one. It is `None` for a caller who may not describe the id.
    pub(super) id: Option<TransactionalId>,
    pub(super) count: u32,
    last_mono_ms: i64,
}

impl AbortRun {
    fn after(earlier: Option<&Self>, id: &TransactionalId, now: Now) -> Self {
        let before = earlier.filter(|run| run.goes_on(now)).map_or(0, |run| run.count);
        Self { id: Some(id.clone()), count: before.saturating_add(1), last_mono_ms: now.mono_ms }
    }

    fn goes_on(&self, now: Now) -> bool {
        now.mono_ms.saturating_sub(self.last_mono_ms) < RUN_ENDS_MS
    }

    fn is_loop(&self, now: Now) -> bool {
        self.count >= MIN_ABORTS && self.goes_on(now)
    }
}

/// The times that a group has lost its last member, with no move of its offsets between them.
#[derive(Debug, Clone, Copy)]
pub(super) struct ExitRun {
    count: u32,
    /// The sum of the group's offsets, and their number.
    position: (Offset, usize),
    last_mono_ms: i64,
}

impl GroupProgress {
    /// Adds what the connections of its members show. A Fetch names no group.
    pub fn note_rewinds(&mut self, clients: &[(ClientIdentity, Vec<ConsumerRewind>)]) {
        for (client, rewinds) in clients {
            let mut members = self.description.members.iter();
            if !members
                .any(|it| it.client_id == client.client_id && it.client_host.trim_start_matches('/') == client.host)
            {
                continue;
            }
            for rewind in rewinds {
                // Without an offset, only a client id of its own ties the connection to this group.
                let has_own_name = !DEFAULT_CLIENT_IDS.contains(&client.client_id.as_str());
                let committed = self.offsets.get(&rewind.part).map(|seen| seen.offset);
                let Some(committed) = committed.or(has_own_name.then_some(-1)) else { continue };
                // Markers can lie between the two offsets. But a group that moves may only share its client id with another.
                if rewind.offset == committed || rewind.offset > committed && !self.signs.moving.contains(&rewind.part)
                {
                    self.signs.rewinds.insert(rewind.part, rewind.clone());
                }
            }
        }
    }
}

impl CoordinatorState {
    /// Counts an abort that is stored. `aborted` is the transaction as it was open.
    pub fn count_abort(&mut self, id: &TransactionalId, aborted: &OngoingTxn, now: Now) {
        // An abort with offsets says itself which group it concerns.
        if aborted.staged.is_empty() {
            let run = AbortRun::after(self.observed.id_aborts.get(id), id, now);
            self.observed.id_aborts.put(id.clone(), run, id.as_str().len());
        }
        let moved = aborted.staged.iter().filter(|(key, staged)| staged.position.offset > self.reached_offset(key));
        for key in moved.take(MAX_NOTED_PARTS).map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            let offset = self.reached_offset(&key);
            let earlier = self.observed.offset_aborts.get(&key).filter(|(_, at)| *at == offset);
            let run = AbortRun::after(earlier.map(|(run, _)| run), id, now);
            let name_bytes = key.group.as_str().len().saturating_add(id.as_str().len());
            self.observed.offset_aborts.put(key, (run, offset), name_bytes);
        }
    }

    /// Counts that the group has lost its last member.
    pub fn count_exit(&mut self, id: &GroupId, now: Now) {
        let count = self.exits_in_a_row(id, now).saturating_add(1);
        let run = ExitRun { count, position: self.position_of(id), last_mono_ms: now.mono_ms };
        self.observed.exits.put(id.clone(), run, id.as_str().len());
    }

    fn exits_in_a_row(&self, id: &GroupId, now: Now) -> u32 {
        let run = self.observed.exits.get(id).filter(|_| self.is_just_left(id, RUN_ENDS_MS, now));
        run.filter(|run| run.position == self.position_of(id)).map_or(0, |run| run.count)
    }

    fn position_of(&self, id: &GroupId) -> (Offset, usize) {
        let offsets = || self.stored_offsets(id).map(|(_, stored)| stored.position.offset);
        (offsets().fold(0, Offset::wrapping_add), offsets().count())
    }

    pub(super) fn note_last_topics(&mut self, id: &GroupId, before: &AnyGroup) {
        let topics: SortedSet<TopicName> = GroupTopics::of(before).topics.into_iter().take(MAX_NOTED_PARTS).collect();
        let bytes = topics.iter().map(|name| name.as_str().len()).fold(id.as_str().len(), usize::saturating_add);
        self.observed.last_topics.put(id.clone(), topics, bytes);
    }

    /// A program that keeps restarting still means to read its topics, which no offset may name yet.
    pub(super) fn topics_of(&self, id: &GroupId, group: &AnyGroup, signs: &GroupSymptoms) -> GroupTopics {
        let mut reads = GroupTopics::of(group);
        if signs.exits.is_some() && !reads.has_members {
            reads.topics = self.observed.last_topics.get(id).cloned().unwrap_or_default();
        }
        reads
    }

    /// Returns the old open transactions of the group's own producers that carry none of its offsets.
    pub(super) fn own_transactions(&self, id: &GroupId, description: &GroupDescription, now: Now) -> Vec<PendingTxn> {
        let is_committer = |txn: &TransactionalId| {
            self.stored_offsets(id)
                .any(|(_, stored)| matches!(&stored.last_move.by, Mover::Transaction(it) if it == txn))
        };
        let open = self.timers.txns.iter().filter_map(|(_, txn)| {
            let metadata = self.txns.get(txn)?;
            Some((txn, metadata, metadata.ongoing()?))
        });
        let old = open.filter(|(.., open)| open.age_ms(now) >= OWN_OPEN_MS && open.staged.is_empty());
        let own = old.filter(|(txn, ..)| self.has_client_of_member(txn, description) || is_committer(txn));
        own.take(MAX_NAMED).map(|(txn, metadata, open)| PendingTxn::of(txn, metadata, open, now)).collect()
    }

    fn has_client_of_member(&self, id: &TransactionalId, description: &GroupDescription) -> bool {
        self.client_of(id).is_some_and(|last| {
            let (name, host) = (last.client.client_id.as_deref().unwrap_or_default(), last.client.host());
            let is_same = |member: &MemberDescription| {
                member.client_id == name && member.client_host.trim_start_matches('/') == host.trim_matches(['[', ']'])
            };
            !DEFAULT_CLIENT_IDS.contains(&name) && description.members.iter().any(is_same)
        })
    }

    /// Whether the group's program may be between two starts, or its operator about to give it offsets.
    pub(super) fn is_just_left(&self, id: &GroupId, retention_ms: i64, now: Now) -> bool {
        let kept_ms = RUN_ENDS_MS.min(retention_ms);
        self.observed.exits.get(id).is_some_and(|run| now.mono_ms.saturating_sub(run.last_mono_ms) < kept_ms)
    }

    /// Ends the id's run of aborts, because a commit of it is stored.
    pub fn end_abort_run(&mut self, id: &TransactionalId) {
        self.observed.id_aborts.remove(id);
    }

    /// Returns the ids whose transactions keep aborting.
    pub(super) fn aborting_ids(&self, now: Now) -> SortedMap<&TransactionalId, &AbortRun> {
        self.observed.id_aborts.iter().filter(|(_, run)| run.is_loop(now)).collect()
    }

    pub(super) fn signs_of(
        &self,
        id: &GroupId,
        group: &AnyGroup,
        description: &GroupDescription,
        aborting_ids: &SortedMap<&TransactionalId, &AbortRun>,
        now: Now,
    ) -> GroupSymptoms {
        let mut signs = GroupSymptoms { waits: group.waits(now), ..GroupSymptoms::default() };
        let is_recent = |wall_ms: i64| wall_ms > 0 && now.wall_ms.saturating_sub(wall_ms) < PROGRESS_MS;
        for (part, stored) in self.stored_offsets(id) {
            // An operator's reset is no progress of the members.
            let is_by_outsider = stored.last_move.by == Mover::Unknown && !description.members.is_empty();
            if is_recent(stored.last_move.wall_ms) && !is_by_outsider {
                signs.moving.insert(part);
            }
            if self.part(part).is_some_and(|row| row.transactional) {
                signs.with_markers.insert(part);
            }
            if let Mover::Transaction(mover) = &stored.last_move.by
                && let Some(run) = aborting_ids.get(&mover)
            {
                signs.aborts_of_committer.insert(part, AbortRun::clone(run));
            }
        }
        for (part, window) in self.windows_of(id) {
            if is_recent(window.stored_wall_ms()) {
                signs.moving.insert(part);
            }
        }
        let first = OffsetKey { group: id.clone(), part: PartitionId(i64::MIN) };
        for (key, (run, at)) in self.observed.offset_aborts.iter_from(first).take_while(|(key, _)| key.group == *id) {
            if run.is_loop(now) && *at == self.reached_offset(key) {
                signs.aborts.insert(key.part, run.clone());
            }
        }
        let found = aborting_ids.iter().find(|(id, _)| self.has_client_of_member(id, description));
        signs.aborts_of_client = found.map(|(_, run)| AbortRun::clone(run));
        signs.exits =
            Some(self.exits_in_a_row(id, now)).filter(|count| *count >= MIN_ABORTS && group.share().is_none());
        signs
    }
}
