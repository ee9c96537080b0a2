//! The positions of OffsetCommit and TxnOffsetCommit: which of them the coordinator is asked about, and what each
//! partition is told afterwards (O-601 to O-614, T-241).

use super::rights::Verdict;
use crate::engine::catalog::Catalog;
use crate::engine::txn::ConsumerOffset;
use crate::engine::{PartitionId, Refusal};

/// One partition as the request has it.
pub(super) struct CommitEntry<'a> {
    /// The topic.
    pub(super) topic: &'a str,
    /// The partition's number.
    pub(super) index: i32,
    /// Next offset to read.
    pub(super) offset: i64,
    /// Leader epoch of the last record read, -1 for none.
    pub(super) leader_epoch: i32,
    /// The consumer's own text.
    pub(super) metadata: Option<&'a str>,
}

/// What becomes of one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum EntryStatus {
    /// Goes to the coordinator.
    Accepted,
    /// Is left out of what goes there, and told so only if the coordinator accepts the rest.
    MetadataTooLong,
    /// Is denied, or does not exist.
    Refused(Refusal),
}

/// A commit, its partitions sorted out.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct CommitEntries {
    fates: Vec<EntryStatus>,
    offsets: Vec<(PartitionId, ConsumerOffset)>,
}

impl CommitEntries {
    /// Looks every partition up. Metadata may have `most_units` in UTF-16 (O-614).
    pub(super) fn of<'a>(
        catalog: &Catalog,
        named: impl Iterator<Item = CommitEntry<'a>>,
        most_units: usize,
        mut authorize: impl FnMut(&'a str) -> Verdict,
    ) -> Self {
        let mut positions = Self { fates: Vec::new(), offsets: Vec::new() };
        for named in named {
            let fate = authorize(named.topic)
                .map_or_else(EntryStatus::Refused, |()| positions.take(catalog, &named, most_units));
            positions.fates.push(fate);
        }
        positions
    }

    fn take(&mut self, catalog: &Catalog, named: &CommitEntry<'_>, most_units: usize) -> EntryStatus {
        let Some(part) = catalog.part_id(named.topic, named.index) else {
            return EntryStatus::Refused(Refusal::UnknownTopicOrPartition);
        };
        let metadata = named.metadata.unwrap_or("");
        // No text has more UTF-16 units than bytes.
        if metadata.len() > most_units && metadata.encode_utf16().count() > most_units {
            return EntryStatus::MetadataTooLong;
        }
        let (offset, leader_epoch) = (named.offset, named.leader_epoch);
        self.offsets.push((part, ConsumerOffset { offset, leader_epoch, metadata: metadata.to_owned() }));
        EntryStatus::Accepted
    }

    /// What to commit, if the coordinator is to be asked at all: a request that names only unknown partitions is
    /// answered without (O-605, T-241 row 6), one whose metadata is all too long is not, so that a fenced member hears
    /// of it.
    pub(super) fn take_accepted(&mut self) -> Option<Vec<(PartitionId, ConsumerOffset)>> {
        let asks = self.fates.iter().any(|fate| !matches!(fate, EntryStatus::Refused(_)));
        asks.then(|| std::mem::take(&mut self.offsets))
    }

    /// What each partition is told, in the order of the request, after this verdict of the coordinator.
    pub(super) fn verdicts(&self, verdict: Result<(), Refusal>) -> impl Iterator<Item = Option<Refusal>> {
        self.fates.iter().map(move |fate| match (fate, verdict) {
            (EntryStatus::Refused(refusal), _) => Some(*refusal),
            (EntryStatus::Accepted | EntryStatus::MetadataTooLong, Err(refusal)) => Some(refusal),
            (EntryStatus::Accepted, Ok(())) => None,
            (EntryStatus::MetadataTooLong, Ok(())) => Some(Refusal::OffsetMetadataTooLarge),
        })
    }
}

#[cfg(test)]
mod tests;
