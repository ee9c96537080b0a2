//! Finds the partitions that hold a key. Libraries choose a key's partition differently, and so does one library after
//! partitions were added, so only the records tell where a tombstone must go.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use oncelog_client::{ClientError, ClusterClient, Isolation, OffsetSpec, PartitionName, PartitionRead};
use oncelog_engine::{SortedMap, SortedSet};

use crate::broker::Offsets;
use crate::streaming::retrying;

/// The keys of one topic. The topic is read once, however many tombstones the input has.
#[derive(Default)]
pub(super) struct KeyIndex {
    /// The hash of each key, with a partition that holds it. A collision only costs a needless tombstone.
    held: SortedSet<(u64, i32)>,
    /// The first offset of each partition that is not in `held`.
    positions: SortedMap<PartitionName, i64>,
    /// The partitions whose topic hides their last records behind an open transaction. They may hold any key.
    hidden: SortedSet<i32>,
}

fn hash(key: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    key.hash(&mut hasher);
    hasher.finish()
}

impl KeyIndex {
    /// Reads the records that were written since the last call, including those of open transactions.
    pub(super) async fn catch_up(
        &mut self,
        cluster: &mut ClusterClient,
        parts: &[PartitionName],
        timeout: Duration,
    ) -> Result<(), ClientError> {
        let starts = cluster.offsets(parts, Isolation::ReadUncommitted, OffsetSpec::Start).await?;
        let ends = cluster.offsets(parts, Isolation::ReadUncommitted, OffsetSpec::End).await?;
        let stable = cluster.offsets(parts, Isolation::ReadCommitted, OffsetSpec::End).await?;
        self.hidden.clear();
        for (part, mut end) in ends {
            let mut next = self.positions.get(&part).max(starts.get(&part)).copied().unwrap_or(0);
            if let Some(stable) = stable.get(&part).copied().filter(|stable| *stable < end)
                && cluster.hides_aborted(&part, next).await?
            {
                self.hidden.insert(part.index);
                end = stable;
            }
            while next < end {
                let from = Offsets::from([(part.clone(), next)]);
                let fetch = async || cluster.read(&from, Isolation::ReadUncommitted, Duration::ZERO).await;
                if let Some(read) = retrying(timeout, fetch).await?.pop() {
                    self.add_all(&read)?;
                    next = read.next;
                }
            }
            self.positions.insert(part, next);
        }
        Ok(())
    }

    fn add_all(&mut self, read: &PartitionRead) -> Result<(), ClientError> {
        for batch in read.batches() {
            for record in read.records(&batch?) {
                self.add(record?.key, read.part.index);
            }
        }
        Ok(())
    }

    pub(super) fn add(&mut self, key: Option<&[u8]>, partition: i32) {
        self.held.extend(key.map(|key| (hash(key), partition)));
    }

    pub(super) fn partitions_of(&self, key: &[u8]) -> SortedSet<i32> {
        let hash = hash(key);
        let holding = self.held.range((hash, 0)..=(hash, i32::MAX)).map(|(_, partition)| *partition);
        holding.chain(self.hidden.iter().copied()).collect()
    }
}
