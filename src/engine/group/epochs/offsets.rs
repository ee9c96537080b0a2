//! Which client may commit or fetch offsets, and when they expire (O-610, O-612, O-627, O-644, T-245).

use super::{EpochGroup, EpochMember, GroupProtocolKind};
use crate::group::{CommitKind, OffsetAge};
use crate::{MemberClaim, Now, Refusal};

impl<K: GroupProtocolKind> EpochGroup<K> {
    /// Checks the member of an OffsetCommit or TxnOffsetCommit. `items` has the item that reads each partition, if any.
    ///
    /// A member's epoch can rise at any heartbeat, so a commit may carry an older one. That is accepted for items that
    /// the member has held ever since, because no other member can have worked on them meanwhile. A transaction
    /// has the same limit while the member is revoking, because it may have released other items without getting a new
    /// epoch. A plain commit does not, because clients commit all that they have ever read, and do not repeat a refused one.
    pub(in crate::group) fn may_commit_for(
        &self,
        commit: CommitKind,
        claim: &MemberClaim,
        mut items: impl Iterator<Item = Option<K::Item>>,
    ) -> Result<(), Refusal> {
        if claim.generation < 0 && self.is_empty() {
            return Ok(());
        }
        let member = self.member(&claim.member, None)?;
        let since = |item: Option<K::Item>| member.held_since(item?);
        let has_kept = |item| since(item).is_some_and(|since| since <= claim.generation);
        let is_epoch_enough = commit == CommitKind::Plain || member.revoking.is_empty();
        let is_current = (claim.generation == member.epoch && is_epoch_enough)
            || (claim.generation <= member.epoch && items.all(has_kept));
        if claim.generation >= 0 && is_current { Ok(()) } else { Err(stale(member)) }
    }

    /// Checks the member that an OffsetFetch names.
    pub(crate) fn may_fetch(&self, claim: &MemberClaim) -> Result<(), Refusal> {
        let member = self.member(&claim.member, None)?;
        if claim.generation == member.epoch { Ok(()) } else { Err(stale(member)) }
    }

    /// Whether the claim is that of a member that does not use the classic protocol.
    pub(crate) fn has_member_epoch(&self, claim: &MemberClaim) -> bool {
        self.members.get(&claim.member).is_some_and(|member| !member.is_classic())
    }

    /// Whether a committed offset is old enough to expire. Unlike in Kafka, an empty group's retention starts when its
    /// last member left, so a short stop does not cost the offsets of quiet partitions.
    pub(in crate::group) fn is_offset_old(&self, offset: OffsetAge, retention_ms: i64, now: Now) -> bool {
        let from_ms = if self.is_empty() { offset.committed_ms.max(self.empty_since_ms) } else { offset.committed_ms };
        now.wall_ms >= offset.expires_ms.unwrap_or_else(|| from_ms.saturating_add(retention_ms))
    }
}

fn stale<K: GroupProtocolKind>(member: &EpochMember<K>) -> Refusal {
    if member.is_classic() { Refusal::IllegalGeneration } else { Refusal::StaleMemberEpoch }
}
