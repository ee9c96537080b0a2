//! Finds the superseded records of a log whose keys do not fit in memory, in one read of the log.
//!
//! The records are numbered from the start of the log. A map keeps each key's latest number, and becomes a sorted run on
//! disk whenever it is full. Merging the runs then brings the numbers of each key together.

use oncelog_engine::batch::BatchHeader;
use oncelog_engine::batch::thin::{KeyId, each_record};
use oncelog_engine::compaction::{CompactionKeyMap, FilterError, SupersededRecords};
use oncelog_engine::{Offset, SortedMap};

use super::pass::PassLimits;
use super::runs::{KeyEntry, Runs};
use super::source::Batches;
use crate::StoreError;

pub(super) struct Overflow {
    map: CompactionKeyMap,
    runs: Runs,
    /// The entry that was merged last.
    previous: Option<KeyEntry>,
    /// How many records are numbered.
    records: i64,
    pub(super) superseded: SupersededRecords,
    /// The number of each segment's first record, by its base offset.
    pub(super) firsts: SortedMap<Offset, i64>,
}

impl Overflow {
    /// A quarter of the memory goes to the bits, which is two records for each byte of the whole.
    pub(super) fn new(runs: Runs, limits: &PassLimits) -> Self {
        let bit_bytes = limits.map_bytes / 4;
        let map = CompactionKeyMap::new(limits.map_bytes.saturating_sub(bit_bytes), limits.seed);
        Self {
            map,
            runs,
            previous: None,
            records: 0,
            superseded: SupersededRecords::new(bit_bytes),
            firsts: SortedMap::new(),
        }
    }

    /// Numbers the records of the current batch, and takes in their keys if it `counts`. Returns false, and takes in
    /// nothing, if no bits are left for them.
    pub(super) fn add(
        &mut self,
        batches: &mut Batches,
        header: &BatchHeader,
        counts: bool,
    ) -> Result<bool, StoreError> {
        let first = *self.firsts.entry(batches.chain.segment.base).or_insert(self.records);
        let end = first.saturating_add(batches.records.end);
        if !self.superseded.holds(end) {
            return Ok(false);
        }
        let mut numbers = first.saturating_add(batches.records.start)..end;
        let mut result = Ok(());
        self.records = end;
        if counts {
            let read = each_record(batches.bytes()?, header, |record| {
                if let (Some(number), Some(key), Ok(())) = (numbers.next(), &record.key, &result) {
                    result = self.insert(key, number);
                }
            });
            read.map_err(|error| batches.chain.segment.damaged(batches.pos, &FilterError::Records(error).to_string()))?;
        }
        result.map(|()| true)
    }

    fn insert(&mut self, key: &KeyId, record: i64) -> Result<(), StoreError> {
        if let Some(earlier) = self.map.get(key) {
            self.superseded.insert(earlier);
        }
        // An empty map holds any key.
        while !self.map.insert(key, record) {
            self.runs.add(&mut self.map)?;
        }
        Ok(())
    }

    /// Makes the last run. No batch may be added afterwards.
    pub(super) fn close(&mut self) -> Result<(), StoreError> {
        self.runs.add(&mut self.map)
    }

    /// Merges entries until a block has been read. Returns its size, or `None` when all are merged.
    pub(super) fn merge(&mut self) -> Result<Option<u64>, StoreError> {
        let before = self.runs.read_bytes;
        while self.runs.read_bytes == before {
            let Some(entry) = self.runs.pop()? else { return Ok(None) };
            if let Some((_, earlier)) = self.previous.take().filter(|(key, _)| *key == entry.0) {
                self.superseded.insert(earlier);
            }
            self.previous = Some(entry);
        }
        Ok(Some(self.runs.read_bytes.saturating_sub(before)))
    }
}
