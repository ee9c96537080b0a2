//! One topic.

use std::sync::Arc;

use crate::catalog::{TopicReplicas, TopicSettings, names};
use crate::{PartitionId, TopicId, TopicName, history};

/// A topic. One that is deleted and created again gets a new topic id and new partition ids.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Topic {
    /// The id never changes (M-202).
    pub id: TopicId,
    pub name: TopicName,
    /// The partition ids, indexed by partition number.
    pub parts: Vec<PartitionId>,
    pub settings: TopicSettings,
    /// The configs that `create_topics` has last declared for it. They are stored in a row of their own.
    pub declared: Option<TopicSettings>,
    /// The leader epoch that it was created with, if a deletion had raised that above the incarnation. No later
    /// incarnation is below it, so it is stored only for a cluster's followers, with the replicas.
    pub raised_epoch: Option<i32>,
    /// `None` if a single node or an earlier release has created it.
    pub replicas: Option<Arc<TopicReplicas>>,
}

impl Topic {
    /// The leader epoch of its partitions (M-239).
    pub fn leader_epoch(&self, incarnation: i32) -> i32 {
        self.raised_epoch.map_or(incarnation, |raised| raised.max(incarnation))
    }

    pub fn part(&self, index: i32) -> Option<PartitionId> {
        self.parts.get(usize::try_from(index).ok()?).copied()
    }

    pub fn partition_count(&self) -> i32 {
        i32::try_from(self.parts.len()).unwrap_or(i32::MAX)
    }

    pub fn numbered_parts(&self) -> impl Iterator<Item = (i32, PartitionId)> {
        (0..).zip(self.parts.iter().copied())
    }

    /// Whether Metadata marks it as internal (M-201).
    pub fn is_internal(&self) -> bool {
        names::is_internal(self.name.as_str()) || self.is_history()
    }

    /// Whether it is the history of transactions, which a user's topic of that name is not.
    pub fn is_history(&self) -> bool {
        history::is_topic(self.name.as_str(), self.id)
    }
}

/// Whether a random UUID may be a topic id (M-202). It must not be reserved, and its base64 form must not contain '-',
/// which a command line could mistake for an option. The caller generates ids until one passes.
pub fn is_valid_topic_id(id: TopicId) -> bool {
    /// The six-bit value that URL-safe base64 writes as '-'.
    const DASH: u128 = 62;
    let bits = u128::from_be_bytes(id.0);
    // There are 21 full six-bit groups. The remaining two bits never encode a dash.
    let has_dash = (2..=122_u32).step_by(6).any(|shift| bits.wrapping_shr(shift) & 0b11_1111 == DASH);
    bits > 1 && !has_dash
}
