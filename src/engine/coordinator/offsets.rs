//! Committed offsets: OffsetCommit, OffsetFetch, deletion and expiry. TxnOffsetCommit is in `transactions`.
//!
//! A commit decision stores its offsets at once, but consumers see the old ones until the markers are written.
//! Otherwise a consumer could resume from a position whose output is not visible yet.

use std::cell::LazyCell;
use std::ops::Range;
use std::sync::Arc;

use super::CoordinatorState;
use super::diagnosis::PendingTxn;
use super::expiry::Sweep;
use super::groups::GroupTopics;
use super::overtaking::OvertakingCommit;
use super::rows::{RowKey, RowValue};
use super::share_groups::ShareProgress;
use super::signs::GroupSymptoms;
use crate::group::share::ShareWindow;
use crate::group::share::letters::{REDRIVE_SUFFIX, takes_letters};
use crate::group::streams::StreamsGroup;
use crate::group::{AnyGroup, CommitKind, GroupConfig, GroupDescription, GroupType, OffsetAge, commit_to_unknown};
use crate::history::OffsetMoveCause;
use crate::txn::{ConsumerOffset, LaterPlainCommit};
use crate::{GroupId, MemberClaim, Now, Offset, PartitionId, Refusal, SortedMap, SortedSet, TransactionalId};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct OffsetKey {
    pub group: GroupId,
    pub part: PartitionId,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredOffset {
    /// The position in the order of all offset writes.
    pub order: u64,
    pub position: ConsumerOffset,
    /// The commit time (O-617).
    pub at_wall_ms: i64,
    /// The expiry time, if the client set a retention (O-617).
    pub expires_wall_ms: Option<i64>,
    pub last_move: LastOffsetMove,
}

impl StoredOffset {
    pub(super) fn new(order: u64, position: ConsumerOffset, now: Now) -> Self {
        Self { order, position, at_wall_ms: now.wall_ms, expires_wall_ms: None, last_move: LastOffsetMove::default() }
    }
}

/// How an offset got its value, as far as this run has seen it. It is not stored.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LastOffsetMove {
    /// When the offset last went forward, or 0.
    pub(super) wall_ms: i64,
    pub(super) by: Mover,
    /// Whether the history has a plain commit as its last move, so that further forward ones need no record.
    pub(super) is_in_run: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) enum Mover {
    #[default]
    Unknown,
    /// A member's plain commits, which have moved the offset forward from `from` since `since_wall_ms`. `from` is negative
    /// for the partition's first commit, and for one that repeats an offset from before this run.
    Member {
        from: Offset,
        since_wall_ms: i64,
        generation: i32,
    },
    Transaction(TransactionalId),
}

/// Hides a stored offset while the decisions that wrote it wait for their markers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingOffsetMask {
    /// The value that consumers see meanwhile.
    pub(super) visible: Option<StoredOffset>,
    /// The number of decisions that still wait.
    pub(super) holders: u32,
    /// The `order` at which the offset was last deleted. Offsets staged before that never become visible.
    pub(super) deleted_at: Option<u64>,
}

/// A committed offset as consumers see it, for listings and metrics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VisibleOffset {
    /// The next offset to read, or -1 while the first commit waits for its transaction's markers.
    pub offset: Offset,
    /// The time of the group's last commit for this partition.
    pub at_wall_ms: i64,
    /// Set for a share group, whose start offset `offset` is.
    pub share: Option<ShareProgress>,
}

/// The result of OffsetFetch for one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OffsetLookup {
    Absent,
    At(ConsumerOffset),
    /// A transaction has a pending offset, and the request set `require_stable` (T-821).
    Unstable,
}

/// A snapshot of a group's members and offsets.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct GroupProgress {
    pub id: GroupId,
    pub description: GroupDescription,
    pub group_type: GroupType,
    /// The generation or the group epoch.
    pub generation: i32,
    /// Whether it began three generations within the last minute.
    pub keeps_rebalancing: bool,
    pub is_batch_job: bool,
    pub reads: GroupTopics,
    /// The group itself, if it has tasks.
    pub streams: Option<StreamsGroup>,
    /// Its committed offsets, as consumers see them.
    pub offsets: SortedMap<PartitionId, VisibleOffset>,
    /// The open transactions that have staged newer offsets, the oldest for each partition.
    pub pending: SortedMap<PartitionId, Arc<PendingTxn>>,
    pub overtaking: Option<OvertakingCommit>,
    pub signs: GroupSymptoms,
}

/// An operator's request to replace one committed offset.
#[derive(Debug, Clone)]
pub struct OffsetReset {
    pub part: PartitionId,
    /// The offset that the operator saw, or `None` if there was none.
    pub before: Option<Offset>,
    /// What a share group had finished above that offset.
    pub finished: Box<[Range<Offset>]>,
    pub offset: Offset,
}

/// Writing offsets.
impl CoordinatorState {
    /// Handles OffsetCommit: checks the member and stores the offsets in one step. An offset that overtakes an open
    /// transaction is stored with that transaction. Returns the transactions that are overtaken further than before.
    ///
    /// # Errors
    /// O-606, O-607, O-610, or `PolicyViolation` at a limit. Nothing is committed then.
    pub fn commit_offsets(
        &mut self,
        id: &GroupId,
        claim: &MemberClaim,
        offsets: &[(PartitionId, ConsumerOffset)],
        retention_ms: Option<i64>,
        now: Now,
    ) -> Result<Vec<OvertakingCommit>, Refusal> {
        let overtaken = self.overtaken_by_commit(id, claim, offsets)?;
        match self.groups.get(id) {
            Some(AnyGroup::Consumer(group)) => {
                group.may_commit(CommitKind::Plain, claim, offsets.iter().map(|(part, _)| *part))?;
                self.admit_offsets(id, offsets)?;
            }
            Some(AnyGroup::Streams(group)) => {
                group.may_commit(CommitKind::Plain, claim, offsets.iter().map(|(part, _)| *part), self.catalog())?;
                self.admit_offsets(id, offsets)?;
            }
            Some(AnyGroup::Classic(group)) => {
                group.may_commit(claim)?;
                let step = group.record_commit(claim, now);
                self.admit_offsets(id, offsets)?;
                self.apply_step(id, step);
            }
            Some(AnyGroup::Share(_)) => return Err(Refusal::GroupIdNotFound),
            None => {
                let group = commit_to_unknown(claim, false, now)?;
                self.admit_offsets(id, offsets)?;
                self.create_group(id, group)?;
            }
        }
        let expires_wall_ms = retention_ms.map(|retention| now.wall_ms.saturating_add(retention));
        let mut overtakings = Vec::new();
        for (part, position) in offsets {
            let key = OffsetKey { group: id.clone(), part: *part };
            let order = self.next_order();
            if let Some(txn) = overtaken.get(part) {
                let later = LaterPlainCommit { order, generation: claim.generation, position: position.clone() };
                self.store_with_transaction(txn, key, later, &mut overtakings, now);
                continue;
            }
            let committed = StoredOffset { expires_wall_ms, ..StoredOffset::new(order, position.clone(), now) };
            self.commit_offset(key, committed, claim.has_generation().then_some(claim.generation));
        }
        Ok(overtakings)
    }

    /// Replaces all of these offsets of an empty group, or none.
    ///
    /// # Errors
    /// `UnstableOffsetCommit` if an offset is no longer the one that the operator saw.
    pub fn reset_offsets(&mut self, id: &GroupId, resets: &[OffsetReset], now: Now) -> Result<(), Refusal> {
        if !self.groups.get(id).ok_or(Refusal::GroupIdNotFound)?.is_empty() {
            return Err(Refusal::NonEmptyGroup);
        }
        for reset in resets {
            self.catalog().part(reset.part).ok_or(Refusal::UnknownTopicOrPartition)?;
            let window = self.windows.get(&OffsetKey { group: id.clone(), part: reset.part });
            let finished = window.map(ShareWindow::done).unwrap_or_default();
            if self.committed(id, reset.part) != reset.before || finished != reset.finished {
                return Err(Refusal::UnstableOffsetCommit);
            }
        }
        if self.share_group(id).is_ok() {
            let starts: Vec<_> = resets.iter().map(|reset| (reset.part, reset.offset)).collect();
            return self.set_start_offsets(id, &starts, now);
        }
        for reset in resets {
            let position = ConsumerOffset { offset: reset.offset, leader_epoch: -1, metadata: String::new() };
            let committed = StoredOffset::new(self.next_order(), position, now);
            self.commit_offset(OffsetKey { group: id.clone(), part: reset.part }, committed, None);
        }
        Ok(())
    }

    /// Commits an offset outside a transaction. The caller has checked the member. The last write wins, and an offset
    /// may move backward (O-618). Only a member's commit has a `generation`.
    pub(super) fn commit_offset(&mut self, key: OffsetKey, committed: StoredOffset, generation: Option<i32>) {
        let mut mover = Mover::Unknown;
        if let Some(generation) = generation {
            self.overtake_unfinished(&key, committed.position.offset);
            mover = self.mover_of_plain_commit(&key, &committed, generation);
        }
        if let Some(mask) = self.masks.get(&key).cloned() {
            self.masks.put(key.clone(), PendingOffsetMask { visible: Some(committed.clone()), ..mask });
        }
        let before = self.offsets.get(&key);
        let repeats_reset = mover != Mover::Unknown
            && before
                .is_some_and(|it| it.last_move.by == Mover::Unknown && it.position.offset == committed.position.offset);
        let wall_ms = if repeats_reset { 0 } else { moved_wall_ms(before, &committed) };
        self.store_offset(key, committed, LastOffsetMove { wall_ms, by: mover, is_in_run: false });
    }

    pub(super) fn store_offset(&mut self, key: OffsetKey, committed: StoredOffset, last_move: LastOffsetMove) {
        self.rows.put(RowKey::Offset(key.group.clone(), key.part), Some(RowValue::Offset(committed.clone())));
        self.offsets.put(key, StoredOffset { last_move, ..committed });
    }
}

/// Returns when the offset last went forward. A first commit may only say where the consumer began, so it does not count.
pub(super) fn moved_wall_ms(before: Option<&StoredOffset>, next: &StoredOffset) -> i64 {
    match before {
        Some(before) if before.position.offset < next.position.offset => next.at_wall_ms,
        Some(before) if before.position.offset == next.position.offset => before.last_move.wall_ms,
        Some(_) | None => 0,
    }
}

/// Reading offsets.
impl CoordinatorState {
    /// Returns the committed offset as consumers see it.
    pub fn visible_offset(&self, key: &OffsetKey, require_stable: bool) -> OffsetLookup {
        if require_stable && self.pending.get(key).is_some() {
            return OffsetLookup::Unstable;
        }
        let committed = match self.masks.get(key) {
            Some(mask) => mask.visible.as_ref(),
            None => self.offsets.get(key),
        };
        committed.map_or(OffsetLookup::Absent, |committed| OffsetLookup::At(committed.position.clone()))
    }

    fn start_of(&self, id: &GroupId, window: &ShareWindow, broker: &GroupConfig) -> VisibleOffset {
        let share = Some(self.progress_of(id, window, broker));
        VisibleOffset { offset: window.start(), at_wall_ms: window.stored_wall_ms(), share }
    }

    /// Returns up to `limit` visible offsets, starting at `from`. The start offsets of share groups are among them.
    pub fn visible_offsets(
        &self,
        from: Option<&OffsetKey>,
        limit: usize,
        broker: &GroupConfig,
    ) -> Vec<(OffsetKey, VisibleOffset)> {
        let first = || OffsetKey { group: GroupId::from(""), part: PartitionId(i64::MIN) };
        let visible = |(key, stored): (&OffsetKey, &StoredOffset)| {
            let offset = match self.masks.get(key) {
                Some(mask) => mask.visible.as_ref().map_or(-1, |visible| visible.position.offset),
                None => stored.position.offset,
            };
            (key.clone(), VisibleOffset { offset, at_wall_ms: stored.at_wall_ms, share: None })
        };
        let from = from.cloned().unwrap_or_else(first);
        let committed = self
            .offsets
            .range(from.clone(), |_| true)
            .filter(|(key, _)| self.has_part(key.part))
            .take(limit)
            .map(visible);
        let starts = self
            .windows
            .range(from, |_| true)
            .filter(|(key, _)| self.has_part(key.part))
            .take(limit)
            .map(|(key, window)| (key.clone(), self.start_of(&key.group, window, broker)));
        let mut all: Vec<_> = committed.chain(starts).collect();
        all.sort_by(|(one, _), (other, _)| one.cmp(other));
        all.truncate(limit);
        all
    }

    /// Returns the committed offset as consumers see it, or the start offset of a share group.
    pub fn committed(&self, id: &GroupId, part: PartitionId) -> Option<Offset> {
        let key = OffsetKey { group: id.clone(), part };
        match self.visible_offset(&key, false) {
            OffsetLookup::At(position) => (position.offset >= 0).then_some(position.offset),
            OffsetLookup::Absent | OffsetLookup::Unstable => self.windows.get(&key).map(ShareWindow::start),
        }
    }

    /// Returns the partitions in which the group has a committed offset or a start offset.
    pub fn parts_read_by(&self, id: &GroupId) -> Vec<PartitionId> {
        self.stored_offsets(id).map(|(part, _)| part).chain(self.windows_of(id).map(|(part, _)| part)).collect()
    }

    /// Skips groups that do not exist.
    pub fn group_progress(&self, ids: &[GroupId], broker: &GroupConfig, now: Now) -> Vec<GroupProgress> {
        self.progress_within(ids, usize::MAX, broker, now)
    }

    /// Returns up to `max_groups` of the groups after this one. It stops early once they have `max_offsets`.
    pub fn progress_after(
        &self,
        after: Option<&GroupId>,
        (max_groups, max_offsets): (usize, usize),
        broker: &GroupConfig,
        now: Now,
    ) -> Vec<GroupProgress> {
        let ids =
            self.groups.committed_keys(after.cloned().unwrap_or_else(|| "".into())).filter(|id| Some(*id) != after);
        self.progress_within(&ids.take(max_groups).cloned().collect::<Vec<_>>(), max_offsets, broker, now)
    }

    fn progress_within(
        &self,
        ids: &[GroupId],
        max_offsets: usize,
        broker: &GroupConfig,
        now: Now,
    ) -> Vec<GroupProgress> {
        let has_pending = |id: &GroupId| {
            let from = OffsetKey { group: id.clone(), part: PartitionId(i64::MIN) };
            self.pending.range(from, |key| key.group == *id).next().is_some()
        };
        // The search passes over every transactional id.
        let open = ids.iter().any(has_pending).then(|| self.open_transactions());
        let mut pending: SortedMap<&GroupId, SortedMap<PartitionId, Arc<PendingTxn>>> = SortedMap::new();
        for (id, txn, open) in open.into_iter().flatten() {
            let described = LazyCell::new(|| Arc::new(PendingTxn::of(id, txn, open, now)));
            for OffsetKey { group, part } in open.staged.keys().filter(|OffsetKey { group, .. }| ids.contains(group)) {
                let of_group = pending.entry(group).or_default();
                if of_group.get(part).is_none_or(|other| other.age_ms < described.age_ms) {
                    of_group.insert(*part, Arc::clone(&described));
                }
            }
        }
        let aborting_ids = self.aborting_ids(now);
        let progress = |id: &GroupId| {
            let group = self.groups.get(id)?;
            let offsets = self.stored_offsets(id).filter_map(|(part, stored)| {
                let mask = self.masks.get(&OffsetKey { group: id.clone(), part });
                let offset = mask.map_or(Some(stored), |mask| mask.visible.as_ref())?.position.offset;
                (offset >= 0).then_some((part, VisibleOffset { offset, at_wall_ms: stored.at_wall_ms, share: None }))
            });
            let description = group.describe(self.catalog(), self.policy);
            let mut signs = self.signs_of(id, group, &description, &aborting_ids, now);
            if ids.len() == 1 && max_offsets == usize::MAX {
                signs.own_transactions = self.own_transactions(id, &description, now);
            }
            Some(GroupProgress {
                id: id.clone(),
                reads: self.topics_of(id, group, &signs),
                signs,
                is_batch_job: self.group_configs.get(id).is_some_and(|configs| configs.is_batch_job()),
                description,
                group_type: group.group_type(),
                generation: group.generation(),
                keeps_rebalancing: group.keeps_rebalancing(now),
                streams: group.streams().map(|group| group.seen_with(self.catalog())),
                offsets: offsets
                    .chain(self.windows_of(id).map(|(part, window)| (part, self.start_of(id, window, broker))))
                    .filter(|(part, _)| self.has_part(*part))
                    .collect(),
                pending: pending.remove(id).unwrap_or_default(),
                overtaking: self.last_overtaking(id, now).cloned(),
            })
        };
        let mut found = Vec::new();
        let mut offsets = 0_usize;
        for group in ids.iter().filter_map(progress) {
            offsets = offsets.saturating_add(group.offsets.len());
            found.push(group);
            if offsets >= max_offsets {
                break;
            }
        }
        found
    }

    /// Returns the partitions for which `group` has a committed or pending offset (T-822 R).
    pub fn parts_with_offsets(&self, group: &GroupId) -> Vec<PartitionId> {
        let from = OffsetKey { group: group.clone(), part: PartitionId(i64::MIN) };
        let stored = self.offsets.range(from.clone(), |key| key.group == *group).map(|(key, _)| key.part);
        let pending = self.pending.range(from, |key| key.group == *group).map(|(key, _)| key.part);
        let mut parts: Vec<PartitionId> = stored.chain(pending).collect();
        parts.sort_unstable();
        parts.dedup();
        parts
    }

    pub(crate) fn offset_keys(&self, matches: impl Fn(&PartitionId) -> bool) -> Vec<OffsetKey> {
        self.offsets.iter().filter(|(key, _)| matches(&key.part)).map(|(key, _)| key.clone()).collect()
    }

    pub(crate) fn stored_offsets<'a>(
        &'a self,
        group: &'a GroupId,
    ) -> impl Iterator<Item = (PartitionId, &'a StoredOffset)> + 'a {
        let from = OffsetKey { group: group.clone(), part: PartitionId(i64::MIN) };
        self.offsets.range(from, move |key| key.group == *group).map(|(key, committed)| (key.part, committed))
    }

    /// Returns the number of offsets that wait for a decision or for its markers.
    pub fn pending_offsets(&self) -> usize {
        self.pending.len()
    }

    /// Whether an open or completing transaction has an offset for this key.
    pub fn is_pending(&self, key: &OffsetKey) -> bool {
        self.pending.get(key).is_some()
    }
}

/// Deleting and expiring offsets.
impl CoordinatorState {
    /// Handles OffsetDelete, with one result for each partition (G-466). A missing offset is not an error.
    pub fn delete_offsets(&mut self, id: &GroupId, parts: &[PartitionId]) -> Result<Vec<Result<(), Refusal>>, Refusal> {
        if id.is_empty() {
            return Err(Refusal::InvalidGroupId);
        }
        let group = self.groups.get(id).ok_or(Refusal::GroupIdNotFound)?;
        group.may_delete_offsets()?;
        let subscription = group.subscription();
        let results: Vec<Result<(), Refusal>> = (parts.iter())
            .map(|part| {
                let (topic, _) = self.catalog().part(*part).ok_or(Refusal::UnknownTopicOrPartition)?;
                if subscription.covers(&topic.name) { Err(Refusal::GroupSubscribedToTopic) } else { Ok(()) }
            })
            .collect();
        let allowed = parts.iter().zip(&results).filter(|(_, check)| check.is_ok());
        self.remove_offsets(allowed.map(|(part, _)| OffsetKey { group: id.clone(), part: *part }).collect());
        Ok(results)
    }

    /// Removes expired offsets (O-641 to O-644), and groups that have neither members nor offsets left.
    pub(crate) fn expire_offsets(&mut self, retention_ms: i64, now: Now) {
        let from = if let Sweep::Groups(from) = std::mem::take(&mut self.sweep) { from } else { "".into() };
        let ids = self.groups.committed_keys(from).take(self.portions().visits_per_turn.saturating_add(1)).cloned();
        let mut visits = 0;
        for id in ids.collect::<Vec<_>>() {
            if visits >= self.portions().visits_per_turn {
                self.sweep = Sweep::Groups(id);
                return;
            }
            visits = visits
                .saturating_add(self.stored_offsets(&id).count())
                .saturating_add(self.windows_of(&id).count())
                .saturating_add(1);
            let expired = self.expired_offsets(&id, retention_ms, now);
            let before = self.offsets_before(&id, &mut expired.iter().map(|key| key.part));
            self.remove_offsets(expired);
            self.record_moves(before, OffsetMoveCause::Expiry, None, now);
            self.remove_orphaned_windows(&id);
            let empty = self.parts_with_offsets(&id).is_empty() && self.windows_of(&id).next().is_none();
            if empty
                && self.groups.get(&id).is_some_and(AnyGroup::is_removable)
                && !self.is_just_left(&id, retention_ms, now)
            {
                self.remove_group(&id);
            }
        }
    }

    fn expired_offsets(&self, id: &GroupId, retention_ms: i64, now: Now) -> Vec<OffsetKey> {
        let Some(group) = self.groups.get(id) else { return Vec::new() };
        let old = self.stored_offsets(id).filter(|(part, committed)| {
            let Some((topic, _)) = self.catalog().part(*part) else { return true };
            // Without its position, the next redrive would send all letters again.
            if id.as_str().ends_with(REDRIVE_SUFFIX) && takes_letters(topic) {
                return false;
            }
            let age = OffsetAge { committed_ms: committed.at_wall_ms, expires_ms: committed.expires_wall_ms };
            group.is_offset_expired(&topic.name, age, retention_ms, now)
                && !self.is_pending(&OffsetKey { group: id.clone(), part: *part })
        });
        old.map(|(part, _)| OffsetKey { group: id.clone(), part }).collect()
    }

    /// Deletes offsets, including values that are staged (T-824) or decided but not visible yet.
    pub(crate) fn remove_offsets(&mut self, keys: Vec<OffsetKey>) {
        let mut pending = SortedSet::new();
        for key in keys {
            if let Some(mask) = self.masks.get(&key).cloned() {
                let deleted_at = Some(self.next_order());
                self.masks.put(key.clone(), PendingOffsetMask { visible: None, deleted_at, ..mask });
            }
            self.rows.put(RowKey::Offset(key.group.clone(), key.part), None);
            if self.is_pending(&key) {
                pending.insert(key.clone());
            }
            self.offsets.remove(key);
        }
        if !pending.is_empty() {
            self.unstage_keys(&pending);
        }
    }
}
