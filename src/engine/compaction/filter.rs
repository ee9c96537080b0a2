//! Decides what a pass keeps of each batch.
//!
//! A record is gone only when its segment is swapped, which a backup can delay for any time. A tombstone or a marker
//! therefore gets its delete horizon from a later pass than the one that removes the records before it (T-552).

use super::{CompactionKeyMap, SupersededRecords};
use crate::batch::recompress::RecompressedBatch;
use crate::batch::thin::{KeptRecords, each_record, header_only, thin};
use crate::batch::{BatchHeader, RecordsError};
use crate::known_bugs::{Bug, is_in};
use crate::{Epoch, Offset, SortedMap};

/// A rewritten batch may be this much larger than twice the original, whose producer may have compressed it better.
const MAX_GROWTH_BYTES: usize = 16 << 20;

/// The last write of a producer that the partition remembers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LastWrite {
    /// The data batch that ends at this offset.
    Batch(Offset),
    /// A marker that raised the producer's epoch to this one.
    Marker(Epoch),
}

/// What holds for a whole pass.
pub struct CompactionRules {
    /// The latest offset of each key among the dirty records below `map_end`, without aborted ones (T-551).
    pub map: CompactionKeyMap,
    /// What takes the place of `map` if that is too small.
    pub superseded: SupersededRecords,
    pub map_end: Offset,
    /// The offset up to which earlier passes have compacted the log.
    pub clean_end: Offset,
    /// The last stable offset. The record before it stays, because readers take it as the sign that they are done (T-556).
    pub stable: Offset,
    pub producers: SortedMap<i64, LastWrite>,
    pub now_ms: i64,
    pub delete_retention_ms: i64,
    /// How soon a pass must follow that can give the delete horizons which this one cannot.
    pub follow_up_ms: i64,
}

/// What the log says about a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "the two facts are independent")]
pub struct CompactedBatchFacts {
    /// Whether a transaction index lists the batch's transaction as aborted.
    pub is_aborted: bool,
    /// Whether the batch is the last of the segment that is being written. It always stays, at least as a header. Each
    /// segment thus ends where the next begins, and a consumer always gets a batch that moves it on (T-556).
    pub ends_segment: bool,
    /// The number of its first record in [`CompactionRules::superseded`], if it has one.
    pub first_record: Option<i64>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BatchFate {
    Kept,
    Rewritten(Vec<u8>),
    Dropped,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FilterError {
    #[error("the records cannot be read ({0:?})")]
    Records(RecordsError),
    #[error("the batch would grow too much if it were compressed again")]
    TooLarge,
}

/// The state that a pass carries from batch to batch, across all segments (T-557).
#[derive(Debug, Clone, Default)]
pub struct CompactionFilter {
    /// The producers with a batch that no marker has followed yet, and whether any such batch stays.
    unended: SortedMap<i64, bool>,
    /// The earliest time at which a later pass has a delete horizon to give, or something to remove.
    pub horizon_ms: Option<i64>,
    /// Whether an expired tombstone stays because it is the last record.
    pub keeps_last: bool,
}

impl CompactionFilter {
    /// Decides on the next batch of the log. All transactions that it belongs to must be complete.
    pub fn apply(
        &mut self,
        batch: &[u8],
        header: &BatchHeader,
        place: CompactedBatchFacts,
        rules: &CompactionRules,
    ) -> Result<BatchFate, FilterError> {
        if header.is_control() {
            return self.marker(batch, header, place, rules);
        }
        let is_last_write = rules.producers.get(&header.producer_id) == Some(&LastWrite::Batch(header.last_offset()));
        let fate = match if place.is_aborted { BatchFate::Dropped } else { self.records(batch, header, place, rules)? }
        {
            BatchFate::Dropped if !place.ends_segment && !is_last_write => BatchFate::Dropped,
            BatchFate::Dropped if header.count == 0 => BatchFate::Kept,
            BatchFate::Dropped => BatchFate::Rewritten(header_only(batch, header)),
            fate @ (BatchFate::Kept | BatchFate::Rewritten(_)) => fate,
        };
        if header.is_transactional() {
            *self.unended.entry(header.producer_id).or_default() |= fate != BatchFate::Dropped;
        }
        Ok(fate)
    }

    /// A record without a key stays. It was written before the topic was compacted, and nothing can replace it (C-78).
    fn records(
        &mut self,
        batch: &[u8],
        header: &BatchHeader,
        place: CompactedBatchFacts,
        rules: &CompactionRules,
    ) -> Result<BatchFate, FilterError> {
        let has_expired = header.has_delete_horizon() && header.base_timestamp <= rules.now_ms;
        let mut survivors = KeptRecords::default();
        let mut has_tombstone = false;
        let mut numbers = place.first_record.into_iter().flat_map(|first| first..);
        each_record(batch, header, |record| {
            let is_superseded = numbers.next().is_some_and(|number| rules.superseded.contains(number));
            let is_tombstone = record.key.is_some() && !record.has_value;
            let latest = record.key.and_then(|key| rules.map.get(&key));
            let is_latest = !is_superseded && latest.is_none_or(|latest| latest <= record.offset);
            let is_over = is_tombstone && has_expired;
            let is_last = record.offset.saturating_add(1) == rules.stable && !is_in(Bug::LastRecordRemoved);
            has_tombstone |= is_latest && is_tombstone && !has_expired;
            self.keeps_last |= is_over && is_last;
            survivors.push(record, is_latest && (!is_over || is_last));
        })
        .map_err(FilterError::Records)?;
        let mut horizon_ms = None;
        if has_tombstone && (header.has_delete_horizon() || header.last_offset() < rules.clean_end) {
            horizon_ms = self.schedule(header, rules);
        } else if has_tombstone {
            self.follow_up(rules);
        }
        match survivors.count() {
            0 => Ok(BatchFate::Dropped),
            count if count == header.count && horizon_ms.is_none() => Ok(BatchFate::Kept),
            _ => rewritten(batch, header, &survivors, horizon_ms),
        }
    }

    /// A marker outlives all batches of its transaction by `delete.retention.ms` (T-552). Its key means nothing (T-553).
    fn marker(
        &mut self,
        batch: &[u8],
        header: &BatchHeader,
        place: CompactedBatchFacts,
        rules: &CompactionRules,
    ) -> Result<BatchFate, FilterError> {
        let is_last_write = rules.producers.get(&header.producer_id) == Some(&LastWrite::Marker(header.producer_epoch));
        if let Some(has_batches) = self.unended.remove(&header.producer_id) {
            if !has_batches {
                self.follow_up(rules);
            }
            return Ok(BatchFate::Kept);
        }
        if header.has_delete_horizon() && header.base_timestamp <= rules.now_ms {
            if place.ends_segment || is_last_write {
                return Ok(BatchFate::Kept);
            }
            // A crash can leave the old transaction index beside the new segment. An entry without its marker would
            // hide the producer's later transactions, so the entry goes one pass earlier.
            if !place.is_aborted {
                return Ok(BatchFate::Dropped);
            }
        }
        let Some(horizon_ms) = self.schedule(header, rules) else { return Ok(BatchFate::Kept) };
        let mut survivors = KeptRecords::default();
        each_record(batch, header, |record| survivors.push(record, true)).map_err(FilterError::Records)?;
        rewritten(batch, header, &survivors, Some(horizon_ms))
    }

    /// Notes when the batch expires. Returns its delete horizon if it has none yet.
    fn schedule(&mut self, header: &BatchHeader, rules: &CompactionRules) -> Option<i64> {
        let new = (!header.has_delete_horizon()).then(|| rules.now_ms.saturating_add(rules.delete_retention_ms));
        self.due_at(new.unwrap_or(header.base_timestamp));
        new
    }

    fn follow_up(&mut self, rules: &CompactionRules) {
        self.due_at(rules.now_ms.saturating_add(rules.follow_up_ms));
    }

    fn due_at(&mut self, at_ms: i64) {
        self.horizon_ms = Some(self.horizon_ms.map_or(at_ms, |earliest| earliest.min(at_ms)));
    }
}

fn rewritten(
    batch: &[u8],
    header: &BatchHeader,
    survivors: &KeptRecords,
    horizon_ms: Option<i64>,
) -> Result<BatchFate, FilterError> {
    let max_bytes = batch.len().saturating_mul(2).saturating_add(MAX_GROWTH_BYTES);
    match thin(batch, header, survivors, horizon_ms, max_bytes).map_err(FilterError::Records)? {
        RecompressedBatch::Batch(bytes) => Ok(BatchFate::Rewritten(bytes)),
        RecompressedBatch::TooLarge => Err(FilterError::TooLarge),
    }
}
