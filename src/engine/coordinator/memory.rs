//! Counts the memory that the state takes, and refuses what would exceed `memory.state_bytes`.
//!
//! Sizes are estimates, which include the indexes, what other owners keep for an item, and its copy during startup. A
//! commit adds up what has changed. Until then, the growth that each step of the turn was allowed counts instead. Only
//! growth is ever refused, so state that is above the limit already keeps working.

use super::offsets::OffsetKey;
use super::{CoordinatorState, LimitKind, ReachedLimit};
use crate::catalog::{CatalogError, TopicSettings, name_bytes};
use crate::counts::without;
use crate::group::{AnyGroup, GroupOverrides};
use crate::txn::{ConsumerOffset, TxnMetadata};
use crate::{GroupId, PartitionId, Refusal, TransactionalId};

/// A partition that is open and has a producer.
const PARTITION_BYTES: usize = 6 << 10;
const TOPIC_BYTES: usize = 512;
const GROUP_BYTES: usize = 1 << 10;
const OFFSET_BYTES: usize = 320;
/// Kafka Streams, for example, writes this little, and its length varies.
const SHORT_METADATA_BYTES: usize = 32;
/// A share group's window with the runs that `share_ranges` does not count, and what it remembers of dead letters.
const WINDOW_BYTES: usize = 3 << 9;
const ID_BYTES: usize = 768;
/// A partition or a group in an open transaction, with its grant and its marker.
const ADDED_BYTES: usize = 256;
const SMALL_TRANSACTION_BYTES: usize = 8 << 10;

/// The message for the responses that can have one.
pub(crate) const STATE_IS_FULL: &str =
    "The broker has no memory for more of this. Delete what is unused, or raise memory.state_bytes.";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StateKind {
    /// Topics, their partitions and their configs.
    Topics,
    /// Groups, their members and their configs.
    Groups,
    /// Committed offsets, and the start offsets of share groups.
    Offsets,
    TransactionalIds,
    /// ACLs, credentials and quotas.
    Access,
    /// The partitions, groups and offsets in open transactions. They have a limit of their own, so that no stored state
    /// can keep a transaction from running.
    OpenTransactions,
}

impl StateKind {
    pub const ALL: [Self; 6] =
        [Self::Topics, Self::Groups, Self::Offsets, Self::TransactionalIds, Self::Access, Self::OpenTransactions];
}

/// Bytes for each kind.
#[derive(Debug, Default)]
pub(super) struct Usage([usize; StateKind::ALL.len()]);

impl Usage {
    fn get(&self, kind: StateKind) -> usize {
        self.0.get(kind as usize).copied().unwrap_or(0)
    }

    /// Counts an item that has changed its size.
    pub(super) fn change(&mut self, kind: StateKind, before: usize, after: usize) {
        if let Some(bytes) = self.0.get_mut(kind as usize) {
            *bytes = without(bytes.saturating_add(after), before);
        }
    }

    /// Counts a transactional id that was added, changed or removed.
    pub(super) fn change_txn(
        &mut self,
        id: &TransactionalId,
        before: Option<&TxnMetadata>,
        after: Option<&TxnMetadata>,
    ) {
        let [id_before, id_after] = [before, after].map(|txn| txn.map_or(0, |_| id_bytes(id)));
        let [open_before, open_after] = [before, after].map(|txn| txn.map_or(0, |txn| open_bytes(id, txn)));
        self.change(StateKind::TransactionalIds, id_before, id_after);
        self.change(StateKind::OpenTransactions, open_before, open_after);
    }
}

pub(super) fn topic_bytes(topics: usize, partitions: usize) -> usize {
    topics.saturating_mul(TOPIC_BYTES).saturating_add(partitions.saturating_mul(PARTITION_BYTES))
}

pub(super) fn configs_bytes(id: &GroupId, configs: &GroupOverrides) -> usize {
    group_bytes(id, configs.audit_bytes())
}

/// A group whose members take `members` bytes.
pub(super) fn group_bytes(id: &GroupId, members: usize) -> usize {
    GROUP_BYTES.saturating_add(id.as_str().len().saturating_mul(3)).saturating_add(members)
}

pub(super) fn offset_bytes(group: &GroupId, position: &ConsumerOffset) -> usize {
    OFFSET_BYTES.saturating_add(group.as_str().len().saturating_add(position.metadata.len()).saturating_mul(2))
}

pub(super) fn window_bytes(group: &GroupId) -> usize {
    WINDOW_BYTES.saturating_add(group.as_str().len().saturating_mul(2))
}

pub(super) fn id_bytes(id: &TransactionalId) -> usize {
    ID_BYTES.saturating_add(id.as_str().len().saturating_mul(3))
}

/// The row of a staged offset repeats the transactional id.
pub(super) fn staged_bytes(id: &TransactionalId, group: &GroupId, position: &ConsumerOffset) -> usize {
    offset_bytes(group, position).saturating_add(id.as_str().len())
}

pub(super) fn open_bytes(id: &TransactionalId, txn: &TxnMetadata) -> usize {
    let Some(open) = txn.ongoing() else { return 0 };
    let groups = open.groups.iter().map(|group| ADDED_BYTES.saturating_add(group.as_str().len().saturating_mul(2)));
    let staged = open.staged.iter().map(|(OffsetKey { group, .. }, staged)| {
        let later = staged.later_commit().map_or(0, |later| staged_bytes(id, group, &later.position));
        staged_bytes(id, group, &staged.position).saturating_add(later)
    });
    groups.chain(staged).fold(open.parts.len().saturating_mul(ADDED_BYTES), usize::saturating_add)
}

impl CoordinatorState {
    /// Returns the memory that a kind of state takes as of the last commit.
    pub fn state_bytes(&self, kind: StateKind) -> usize {
        match kind {
            StateKind::Topics => topic_bytes(self.catalog.len(), self.catalog.partition_count())
                .saturating_add(self.catalog.text_bytes()),
            StateKind::Access => self.access.bytes(),
            StateKind::Groups | StateKind::Offsets | StateKind::TransactionalIds | StateKind::OpenTransactions => {
                self.usage.get(kind)
            }
        }
    }

    /// Returns how much of what it may take a kind has taken, in thousandths. `count` is the number of its items, if that is limited.
    pub fn state_share(&self, kind: StateKind, count: usize) -> usize {
        let share = |used: usize, most: usize| used.saturating_mul(1_000).checked_div(most).unwrap_or(0);
        let (own, limit) = (self.state_bytes(kind), self.limits.state_bytes);
        let left = limit.saturating_sub(self.stored_beside(kind)).min(self.most_of_a_kind()).max(limit / 12);
        match kind {
            StateKind::OpenTransactions => share(own, limit / 3),
            StateKind::Groups => share(own, left).max(share(count, self.limits.groups)),
            StateKind::TransactionalIds => share(own, left).max(share(count, self.limits.transactional_ids)),
            StateKind::Topics | StateKind::Offsets | StateKind::Access => share(own, left),
        }
    }

    /// Recomputes the memory counts, and panics if a running count has drifted from that. Call it between two turns.
    #[cfg(any(test, feature = "testing"))]
    pub fn check_state_bytes(&self) {
        let mut fresh = Usage::default();
        for (id, txn) in self.txns.iter() {
            fresh.change_txn(id, None, Some(txn));
        }
        for (id, group) in self.groups.iter() {
            fresh.change(StateKind::Groups, 0, group_bytes(id, group.bytes()));
        }
        for (id, configs) in self.group_configs.iter() {
            fresh.change(StateKind::Groups, 0, configs_bytes(id, configs));
        }
        for (key, stored) in self.offsets.iter() {
            fresh.change(StateKind::Offsets, 0, offset_bytes(&key.group, &stored.position));
        }
        for (key, _) in self.windows.iter() {
            fresh.change(StateKind::Offsets, 0, window_bytes(&key.group));
        }
        assert_eq!(self.usage.0, fresh.0, "the counts of {:?} have drifted", StateKind::ALL);
    }

    /// 0 means no limit.
    pub fn limit_state(&mut self, bytes: usize) {
        self.limits.state_bytes = bytes;
    }

    /// Allows a step to add `bytes`, before it changes anything. One kind may take two thirds of the limit, so that a
    /// runaway client leaves room for the others. Each may take a twelfth in any case, so that consumers can still join
    /// and an operator can still deny that client. `name` is for the log.
    ///
    /// # Errors
    /// `PolicyViolation`.
    pub(super) fn admit(&mut self, kind: StateKind, bytes: usize, name: &str) -> Result<(), Refusal> {
        let limit = self.limits.state_bytes;
        let own = self.used(kind).saturating_add(bytes);
        let fits = || {
            own <= limit / 12 || own <= self.most_of_a_kind() && own.saturating_add(self.stored_beside(kind)) <= limit
        };
        self.admit_if(limit == 0 || bytes == 0 || fits(), kind, bytes, name)
    }

    /// Allows a transaction to grow. A quarter of the memory for open transactions is left to small ones.
    pub(super) fn admit_open(&mut self, id: &TransactionalId, bytes: usize) -> Result<(), Refusal> {
        let kind = StateKind::OpenTransactions;
        let limit = self.limits.state_bytes;
        let own = || self.txns.get(id).map_or(0, |txn| open_bytes(id, txn)).saturating_add(bytes);
        let all = self.used(kind).saturating_add(bytes);
        let fits = limit == 0 || bytes == 0 || all <= limit / 4 || all <= limit / 3 && own() <= SMALL_TRANSACTION_BYTES;
        self.admit_if(fits, kind, bytes, id.as_str())
    }

    /// Allows a group to take in new partitions of its topics. No member has asked for them, so they may go an eighth
    /// beyond the limit.
    pub(super) fn admit_assignment(&mut self, id: &GroupId, bytes: usize) -> Result<(), Refusal> {
        let limit = self.limits.state_bytes;
        let all =
            || self.used(StateKind::Groups).saturating_add(bytes).saturating_add(self.stored_beside(StateKind::Groups));
        let fits = limit == 0
            || bytes == 0
            || all() <= limit.saturating_add(limit / 8)
            || self.used(StateKind::Groups).saturating_add(bytes) <= limit / 12;
        self.admit_if(fits, StateKind::Groups, bytes, id.as_str())
    }

    fn admit_if(&mut self, fits: bool, kind: StateKind, bytes: usize, name: &str) -> Result<(), Refusal> {
        if !fits {
            self.reached_limit = Some((ReachedLimit::Bytes(kind), name.to_owned()));
            return Err(Refusal::PolicyViolation);
        }
        self.admitted.change(kind, 0, bytes);
        Ok(())
    }

    /// Includes what this turn has admitted.
    fn used(&self, kind: StateKind) -> usize {
        self.state_bytes(kind).saturating_add(self.admitted.get(kind))
    }

    fn most_of_a_kind(&self) -> usize {
        (self.limits.state_bytes / 3).saturating_mul(2)
    }

    /// Sums the other kinds that share the limit. One that was stored under a higher limit counts only as much as it may
    /// take now, or it would leave the others nothing.
    fn stored_beside(&self, own: StateKind) -> usize {
        let kinds = StateKind::ALL.into_iter().filter(|kind| ![own, StateKind::OpenTransactions].contains(kind));
        kinds.map(|kind| self.used(kind).min(self.most_of_a_kind())).fold(0, usize::saturating_add)
    }

    /// Allows a group to be created or changed, so that its members take `members` bytes.
    pub(super) fn admit_group(&mut self, id: &GroupId, members: usize) -> Result<(), Refusal> {
        let before = self.groups.get(id).map(AnyGroup::bytes);
        if before.is_none() {
            self.check_limit(LimitKind::Groups, id.as_str())?;
        }
        let before = before.map_or(0, |members| group_bytes(id, members));
        self.admit(StateKind::Groups, group_bytes(id, members).saturating_sub(before), id.as_str())
    }

    /// Allows these offsets to replace the group's committed ones. Metadata that stays short counts as no growth.
    pub(super) fn admit_offsets(
        &mut self,
        id: &GroupId,
        offsets: &[(PartitionId, ConsumerOffset)],
    ) -> Result<(), Refusal> {
        let growth = offsets.iter().map(|(part, position)| {
            match self.offsets.get(&OffsetKey { group: id.clone(), part: *part }) {
                Some(_) if position.metadata.len() <= SHORT_METADATA_BYTES => 0,
                Some(stored) => offset_bytes(id, position).saturating_sub(offset_bytes(id, &stored.position)),
                None => offset_bytes(id, position),
            }
        });
        let growth = growth.fold(0, usize::saturating_add);
        self.admit(StateKind::Offsets, growth, id.as_str())
    }

    /// Allows a topic to get more partitions, or other configs. It is created if it does not exist.
    pub fn admit_topic(
        &mut self,
        name: &str,
        partitions: i32,
        configs: Option<&TopicSettings>,
    ) -> Result<(), CatalogError> {
        let before = self.catalog().topic(name).map(|topic| topic.settings.bytes());
        let more = configs.map_or(0, TopicSettings::bytes).saturating_sub(before.unwrap_or(0));
        let partitions = usize::try_from(partitions).unwrap_or(0);
        let bytes = topic_bytes(before.is_none().into(), partitions)
            .saturating_add(name_bytes(name, partitions))
            .saturating_add(more);
        self.admit(StateKind::Topics, bytes, name)
            .map_err(|refusal| CatalogError { refusal, message: STATE_IS_FULL.to_owned() })
    }
}
