//! Which client may commit offsets, and when they expire.

use std::sync::Arc;

use super::ConsumerGroup;
use crate::group::{CommitKind, OffsetAge};
use crate::{MemberClaim, Now, PartitionId, Refusal, SortedSet, TopicName};

impl ConsumerGroup {
    pub(crate) fn may_commit(
        &self,
        commit: CommitKind,
        claim: &MemberClaim,
        parts: impl Iterator<Item = PartitionId>,
    ) -> Result<(), Refusal> {
        self.may_commit_for(commit, claim, parts.map(Some))
    }

    pub fn subscribed_topics(&self) -> SortedSet<TopicName> {
        let mut seen = SortedSet::new();
        let distinct = self.members.values().filter(|member| seen.insert(Arc::as_ptr(&member.own.subscribed)));
        distinct.flat_map(|member| member.own.subscribed.topics()).cloned().collect()
    }

    pub(crate) fn is_offset_expired(&self, topic: &TopicName, offset: OffsetAge, retention_ms: i64, now: Now) -> bool {
        self.is_offset_old(offset, retention_ms, now)
            && !self.members.values().any(|member| member.own.subscribed.covers(topic))
    }
}
