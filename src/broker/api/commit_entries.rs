//! Validates the partitions of OffsetCommit and TxnOffsetCommit, and combines their errors with the coordinator's
//! result (O-601 to O-614, T-241).

use std::sync::Arc;

use oncelog_engine::access::Operation;
use oncelog_engine::catalog::Topic;
use oncelog_engine::txn::ConsumerOffset;
use oncelog_engine::{PartitionId, Refusal};

use super::ctx::{Call, Ctx};
use super::topic_keys::Named;

/// One partition of the request.
pub(super) struct CommitEntry<'a> {
    pub(super) topic: Named<'a>,
    pub(super) index: i32,
    /// The next offset to read.
    pub(super) offset: i64,
    /// The leader epoch of the last record read, or -1.
    pub(super) leader_epoch: i32,
    pub(super) metadata: Option<&'a str>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum EntryStatus {
    /// The offset is sent to the coordinator.
    Accepted,
    /// The offset is not sent. This error is reported only if the coordinator accepts the commit.
    MetadataTooLong,
    /// The partition is denied or does not exist.
    Refused(Refusal),
}

/// The validated partitions of one commit.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct CommitEntries {
    statuses: Vec<EntryStatus>,
    offsets: Vec<(PartitionId, ConsumerOffset)>,
}

impl CommitEntries {
    /// Validates the partitions of a request against the catalog and the client's rights.
    pub(super) fn check<'a>(ctx: &Ctx, call: &Call, named: impl Iterator<Item = CommitEntry<'a>>) -> Self {
        let catalog = ctx.broker.catalog();
        let find = |topic: Named<'_>| topic.find(&catalog, call.rights(ctx), Operation::Read);
        Self::of(named, ctx.config.groups.offset_metadata_max_bytes, find)
    }

    /// Validates every partition. Metadata may have at most `max_units` UTF-16 code units (O-614). `find` authorizes a
    /// topic and looks it up, once for consecutive entries.
    fn of<'a, 'c>(
        named: impl Iterator<Item = CommitEntry<'a>>,
        max_units: usize,
        find: impl Fn(Named<'a>) -> Result<&'c Arc<Topic>, Refusal>,
    ) -> Self {
        let mut entries = Self { statuses: Vec::new(), offsets: Vec::new() };
        let mut last = None;
        for named in named {
            let known = last.filter(|(topic, _)| is_same(*topic, named.topic));
            let (_, topic) = *last.insert(known.unwrap_or_else(|| (named.topic, find(named.topic))));
            let status = topic.map_or_else(EntryStatus::Refused, |topic| entries.take(topic, &named, max_units));
            entries.statuses.push(status);
        }
        entries
    }

    fn take(&mut self, topic: &Topic, named: &CommitEntry<'_>, max_units: usize) -> EntryStatus {
        let Some(part) = topic.part(named.index) else {
            return EntryStatus::Refused(Refusal::UnknownTopicOrPartition);
        };
        let metadata = named.metadata.unwrap_or("");
        // No text has more UTF-16 units than bytes.
        if metadata.len() > max_units && metadata.encode_utf16().count() > max_units {
            return EntryStatus::MetadataTooLong;
        }
        let offset = named.offset;
        let leader_epoch = named.leader_epoch;
        self.offsets.push((part, ConsumerOffset { offset, leader_epoch, metadata: metadata.to_owned() }));
        EntryStatus::Accepted
    }

    /// Takes the offsets to commit. Returns `None` if every partition is unknown or denied, and the coordinator is then
    /// skipped (O-605, T-241). Oversized metadata does not skip it, so that a fenced member learns that it is fenced.
    pub(super) fn take_accepted(&mut self) -> Option<Vec<(PartitionId, ConsumerOffset)>> {
        let needs_coordinator = self.statuses.iter().any(|status| !matches!(status, EntryStatus::Refused(_)));
        needs_coordinator.then(|| std::mem::take(&mut self.offsets))
    }

    /// Returns each partition's error in request order, given the coordinator's result.
    pub(super) fn verdicts(&self, verdict: Result<(), Refusal>) -> impl Iterator<Item = Option<Refusal>> {
        self.statuses.iter().map(move |status| match (status, verdict) {
            (EntryStatus::Refused(refusal), _) => Some(*refusal),
            (EntryStatus::Accepted | EntryStatus::MetadataTooLong, Err(refusal)) => Some(refusal),
            (EntryStatus::Accepted, Ok(())) => None,
            (EntryStatus::MetadataTooLong, Ok(())) => Some(Refusal::OffsetMetadataTooLarge),
        })
    }
}

/// A long name is not compared again for each of its partitions.
fn is_same(one: Named<'_>, other: Named<'_>) -> bool {
    matches!((one, other), (Named::ByName(one), Named::ByName(other)) if std::ptr::eq(one, other)) || one == other
}

#[cfg(test)]
mod tests;
