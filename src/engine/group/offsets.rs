//! A group's rules for offsets: which client may commit them, and when they expire or may be deleted.

use super::{CONSUMER, ClassicGroup, GroupStep, State};
use crate::fields::RowReader;
use crate::{MemberClaim, Now, Refusal, SortedSet, TopicName};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GroupSubscription {
    /// The subscribed topics. An empty group has none.
    Topics(SortedSet<TopicName>),
    /// The group has members, but their metadata is not a consumer subscription.
    Unknown,
}

impl GroupSubscription {
    /// Whether the group may be reading the topic. An unknown subscription covers every topic (G-466).
    pub fn covers(&self, topic: &TopicName) -> bool {
        match self {
            Self::Topics(topics) => topics.contains(topic),
            Self::Unknown => true,
        }
    }
}

/// Whether offsets come with OffsetCommit or with TxnOffsetCommit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CommitKind {
    Plain,
    Transactional,
}

/// The times that determine when an offset expires (O-617).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OffsetAge {
    /// Commit time, wall-clock milliseconds.
    pub committed_ms: i64,
    /// An explicit wall-clock expiry time. Only OffsetCommit versions 2 to 4 can set one.
    pub expires_ms: Option<i64>,
}

/// Handles a commit to a group that does not exist (O-606, T-244). A commit without a generation creates a simple
/// group, and any other is refused.
///
/// `names_missing_groups` selects GROUP_ID_NOT_FOUND, which Kafka uses from OffsetCommit 9 and TxnOffsetCommit 6 on.
pub fn commit_to_unknown(claim: &MemberClaim, names_missing_groups: bool, now: Now) -> Result<ClassicGroup, Refusal> {
    match (claim.generation < 0, names_missing_groups) {
        (true, _) => Ok(ClassicGroup::new(now)),
        (false, true) => Err(Refusal::GroupIdNotFound),
        (false, false) => Err(Refusal::IllegalGeneration),
    }
}

impl ClassicGroup {
    /// Checks an OffsetCommit (O-607). It is accepted in PreparingRebalance, because consumers commit while their
    /// partitions are being revoked. It is refused in CompletingRebalance (G-459).
    pub(crate) fn may_commit(&self, claim: &MemberClaim) -> Result<(), Refusal> {
        if self.is_standalone(claim) {
            return Ok(());
        }
        if claims_nothing(claim) {
            return Err(Refusal::UnknownMemberId);
        }
        self.check_claim(claim)?;
        match &self.state {
            State::Completing(_) => Err(Refusal::RebalanceInProgress),
            State::Empty { .. } | State::Preparing(_) | State::Stable(_) => Ok(()),
        }
    }

    /// Checks a TxnOffsetCommit (T-244), which a rebalance does not block. A request without group metadata is accepted
    /// even if the group has members, because old clients cannot send any.
    pub(crate) fn may_stage(&self, claim: &MemberClaim) -> Result<(), Refusal> {
        if self.is_standalone(claim) || claims_nothing(claim) {
            return Ok(());
        }
        self.check_claim(claim)
    }

    /// Renews the member's session, since a commit counts as a heartbeat (G-452). The row does not change.
    pub(crate) fn record_commit(&self, claim: &MemberClaim, now: Now) -> GroupStep {
        let mut step = GroupStep::of(self);
        match &self.state {
            State::Preparing(_) | State::Stable(_) => step.next.restart_session(&claim.member, now),
            State::Empty { .. } | State::Completing(_) => {}
        }
        step
    }

    /// Whether an administrator or a standalone consumer is committing to an empty group.
    fn is_standalone(&self, claim: &MemberClaim) -> bool {
        claim.generation < 0 && self.is_empty()
    }

    fn check_claim(&self, claim: &MemberClaim) -> Result<(), Refusal> {
        self.check_member(&claim.member, claim.instance.as_ref())?;
        if claim.generation == self.generation { Ok(()) } else { Err(Refusal::IllegalGeneration) }
    }

    /// Returns the topics that the members subscribe to (G-467). While no protocol is chosen, all of them count.
    pub fn subscription(&self) -> GroupSubscription {
        if self.is_empty() {
            return GroupSubscription::Topics(SortedSet::new());
        }
        if !self.is_consumer() {
            return GroupSubscription::Unknown;
        }
        let chosen = self.elected().map(|elected| &*elected.protocol);
        let mut topics = SortedSet::new();
        for (name, metadata) in self.roster.iter().flat_map(|m| &m.protocols) {
            if chosen.is_some_and(|chosen| chosen != name) {
                continue;
            }
            match subscribed_topics(metadata) {
                Some(named) => topics.extend(named),
                None => return GroupSubscription::Unknown,
            }
        }
        GroupSubscription::Topics(topics)
    }

    /// Whether a committed offset has expired (O-641 to O-644). None expires during a rebalance or while the
    /// subscription is unknown. The caller must keep an offset for which a transaction has a pending value (T-826).
    pub(crate) fn is_offset_expired(&self, topic: &TopicName, offset: OffsetAge, retention_ms: i64, now: Now) -> bool {
        let counted_from_ms = match &self.state {
            State::Empty { since_ms } if self.protocol_type.is_some() => *since_ms,
            State::Empty { .. } => offset.committed_ms,
            State::Stable(_) if !self.subscription().covers(topic) => offset.committed_ms,
            State::Stable(_) | State::Preparing(_) | State::Completing(_) => return false,
        };
        let end_ms = offset.expires_ms.unwrap_or_else(|| counted_from_ms.saturating_add(retention_ms));
        now.wall_ms >= end_ms
    }

    /// Whether the group may be removed once it has no committed or pending offsets (O-644, T-826). It stays while a
    /// client may still join with an issued member id.
    pub(crate) fn is_removable(&self) -> bool {
        self.is_empty() && self.pending.is_empty()
    }

    /// Refuses OffsetDelete if the group has members that are not consumers. The caller must also refuse each topic
    /// that [`ClassicGroup::subscription`] covers (G-466).
    pub(crate) fn may_delete_offsets(&self) -> Result<(), Refusal> {
        if self.is_empty() || self.is_consumer() { Ok(()) } else { Err(Refusal::NonEmptyGroup) }
    }

    fn is_consumer(&self) -> bool {
        self.protocol_type() == CONSUMER
    }
}

pub(super) fn claims_nothing(claim: &MemberClaim) -> bool {
    claim.generation < 0 && claim.member.is_empty() && claim.instance.is_none()
}

/// Parses the prefix that all versions of a consumer subscription share (G-1502): a version and an array of topics.
fn subscribed_topics(metadata: &[u8]) -> Option<Vec<TopicName>> {
    let mut reader = RowReader::new(metadata);
    let _version = reader.i16()?;
    let count = reader.count()?;
    (0..count).map(|_| reader.short_text().map(TopicName::from)).collect()
}
