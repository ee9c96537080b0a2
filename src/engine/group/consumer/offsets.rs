//! Which client may commit or fetch offsets, and when they expire (O-610, O-612, O-627, O-644, T-245).

use std::sync::Arc;

use super::ConsumerGroup;
use super::member::ConsumerMember;
use crate::group::OffsetAge;
use crate::{MemberClaim, Now, PartitionId, Refusal, SortedSet, TopicName};

impl ConsumerGroup {
    /// Checks the member of an OffsetCommit or TxnOffsetCommit.
    ///
    /// A member's epoch can rise at any heartbeat, so a commit may carry an older one. That is accepted for partitions
    /// that the member has held ever since, because no other member can have consumed them meanwhile. The same
    /// limit applies while it is revoking, because it may have released other partitions without getting a new epoch.
    pub(crate) fn may_commit(
        &self,
        claim: &MemberClaim,
        mut parts: impl Iterator<Item = PartitionId>,
    ) -> Result<(), Refusal> {
        if claim.generation < 0 && self.is_empty() {
            return Ok(());
        }
        let member = self.member(&claim.member, None)?;
        let has_kept = |part| member.held_since(part).is_some_and(|since| since <= claim.generation);
        let is_reconciled = claim.generation == member.epoch && member.revoking.is_empty();
        let is_current = is_reconciled || (claim.generation <= member.epoch && parts.all(has_kept));
        if claim.generation >= 0 && is_current { Ok(()) } else { Err(stale(member)) }
    }

    /// Checks the member that an OffsetFetch names.
    pub(crate) fn may_fetch(&self, claim: &MemberClaim) -> Result<(), Refusal> {
        let member = self.member(&claim.member, None)?;
        if claim.generation == member.epoch { Ok(()) } else { Err(stale(member)) }
    }

    /// Whether the claim is that of a member of the consumer protocol.
    pub(crate) fn has_member_epoch(&self, claim: &MemberClaim) -> bool {
        self.members.get(&claim.member).is_some_and(|member| !member.is_classic())
    }

    pub fn subscribed_topics(&self) -> SortedSet<TopicName> {
        let mut seen = SortedSet::new();
        let distinct = self.members.values().filter(|member| seen.insert(Arc::as_ptr(&member.subscribed)));
        distinct.flat_map(|member| member.subscribed.topics()).cloned().collect()
    }

    /// Whether a committed offset has expired. Unlike in Kafka, an empty group's retention starts when its last member
    /// left, so a short stop does not cost the offsets of quiet partitions.
    pub(crate) fn is_offset_expired(&self, topic: &TopicName, offset: OffsetAge, retention_ms: i64, now: Now) -> bool {
        let from_ms = if self.is_empty() { offset.committed_ms.max(self.empty_since_ms) } else { offset.committed_ms };
        now.wall_ms >= offset.expires_ms.unwrap_or_else(|| from_ms.saturating_add(retention_ms))
            && !self.members.values().any(|member| member.subscribed.covers(topic))
    }
}

fn stale(member: &ConsumerMember) -> Refusal {
    if member.is_classic() { Refusal::IllegalGeneration } else { Refusal::StaleMemberEpoch }
}
