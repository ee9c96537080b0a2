//! Derives transaction boundaries and record counts from batch headers alone.

use std::ops::Range;

use crate::batch::BatchHeader;
use crate::partition::AbortedTxn;
use crate::{Offset, Outcome, Producer, SortedMap};

/// A stored batch without its records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchHead {
    pub header: BatchHeader,
    /// How a transaction ends here, if the batch is a marker.
    pub marker: Option<Outcome>,
}

impl BatchHead {
    /// How many of its records have an offset in `range`. A control batch has none.
    pub fn records_in(&self, range: &Range<Offset>) -> i64 {
        if self.header.is_control() {
            return 0;
        }
        let from = self.header.base_offset.max(range.start);
        let to = self.header.next_offset().min(range.end);
        to.saturating_sub(from).min(self.header.count.into()).max(0)
    }

    /// Whether it belongs to one of these aborted transactions.
    pub fn is_among(&self, aborted: &[AbortedTxn]) -> bool {
        let BatchHeader { producer_id, base_offset, .. } = self.header;
        self.header.is_transactional() && aborted.iter().any(|txn| txn.holds(producer_id, base_offset))
    }
}

impl AbortedTxn {
    /// Whether this producer's transactional batch at `offset` belongs to the transaction.
    pub fn holds(&self, producer_id: i64, offset: Offset) -> bool {
        self.producer_id == producer_id && (self.first_offset..=self.last_offset).contains(&offset)
    }
}

/// The part of one transaction that is within a scanned range of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TxnExtent {
    /// The producer of its first batch. The marker has a higher epoch if that producer was fenced.
    pub producer: Producer,
    /// The first offset in the range. It is the marker's offset if the range has none of the records.
    pub first_offset: Offset,
    /// The last offset in the range, including the marker.
    pub last_offset: Offset,
    /// The timestamp at `first_offset`.
    pub first_timestamp: i64,
    /// The number of records in the range.
    pub records: i64,
    /// Whether the transaction is known to start within the range.
    pub has_start: bool,
    /// The marker's outcome and timestamp, if the marker is in the range.
    pub marker: Option<(Outcome, i64)>,
}

impl TxnExtent {
    /// Returns an extent without batches.
    pub fn starting_at(producer: Producer, offset: Offset, first_timestamp: i64) -> Self {
        Self {
            producer,
            first_offset: offset,
            last_offset: offset,
            first_timestamp,
            records: 0,
            has_start: false,
            marker: None,
        }
    }

    /// Adds the producer's next transactional batch, which may be the marker.
    pub fn extend(&mut self, head: &BatchHead) {
        self.records = self.records.saturating_add(head.records_in(&(0..Offset::MAX)));
        self.last_offset = head.header.last_offset();
        self.marker = head.marker.map(|outcome| (outcome, head.header.max_timestamp));
    }

    /// Whether this producer's transactional batch at `offset` belongs to the transaction.
    pub fn holds(&self, producer_id: i64, offset: Offset) -> bool {
        self.producer.id == producer_id && (self.first_offset..=self.last_offset).contains(&offset)
    }
}

/// The transactions in consecutive batches, by first offset.
pub fn extents(heads: &[BatchHead]) -> Vec<TxnExtent> {
    let from_zero = heads.first().is_some_and(|first| first.header.base_offset == 0);
    let mut all: Vec<TxnExtent> = Vec::new();
    let mut newest: SortedMap<i64, usize> = SortedMap::new();
    for head in heads.iter().filter(|head| head.header.is_transactional()) {
        let header = &head.header;
        let Some(producer) = header.producer() else { continue };
        match newest.get(&producer.id).and_then(|at| all.get_mut(*at)) {
            Some(open) if open.marker.is_none() => open.extend(head),
            earlier => {
                let mut extent = TxnExtent::starting_at(producer, header.base_offset, header.first_timestamp());
                // Sequence 0 is the first batch of an epoch, and no transaction spans two epochs.
                extent.has_start = from_zero || earlier.is_some() || header.base_sequence == 0;
                extent.extend(head);
                newest.insert(producer.id, all.len());
                all.push(extent);
            }
        }
    }
    all
}

/// The records of a partition, counted batch by batch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RecordCount {
    /// The offsets that have been counted.
    pub range: Range<Offset>,
    /// Records that are not aborted, including those of open transactions.
    pub records: i64,
    /// Records of aborted transactions.
    pub aborted: i64,
    /// Commit and abort markers.
    pub markers: i64,
    open: SortedMap<i64, i64>,
}

impl RecordCount {
    pub fn starting_at(offset: Offset) -> Self {
        Self { range: offset..offset, ..Self::default() }
    }

    pub fn add(&mut self, head: &BatchHead) {
        let records = head.records_in(&(self.range.end..Offset::MAX));
        self.range.end = head.header.next_offset();
        self.records = self.records.saturating_add(records);
        if let Some(outcome) = head.marker {
            self.markers = self.markers.saturating_add(1);
            let ended = self.open.remove(&head.header.producer_id).unwrap_or(0);
            if outcome == Outcome::Abort {
                self.records = self.records.saturating_sub(ended);
                self.aborted = self.aborted.saturating_add(ended);
            }
        } else if head.header.is_transactional() {
            let open = self.open.entry(head.header.producer_id).or_default();
            *open = open.saturating_add(records);
        }
    }
}
