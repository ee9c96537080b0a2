//! Finds transactions in a log by their batch headers. Every call blocks on disk reads.
//!
//! An outcome is always exact: it comes from the marker, the index of aborted transactions and the partition's open
//! transactions. The search for a transaction's first offset and its marker reads a bounded number of headers.

use std::ops::Range;

use tokio::time::Instant;

use oncelog_engine::log::outline::{TxnExtent, extents};
use oncelog_engine::partition::AbortedTxn;
use oncelog_engine::txn::lost::TxnBatchPicker;
use oncelog_engine::{Offset, Outcome, Producer, Refusal, SortedMap};

use super::FetchReader;
use crate::owners::partition::readable::ReadableLog;

/// The most batch headers that one request reads around its records, and that the search for a marker holds.
pub const MAX_HEADS: usize = 8_192;
/// The search for a marker begins with this many headers, and doubles them in each step.
const FIRST_HEADS: usize = 16;
/// The steps, in offsets, by which the search for a transaction's first offset goes back.
const STEPS_BACK: [i64; 6] = [1 << 5, 1 << 8, 1 << 11, 1 << 14, 1 << 18, 1 << 24];

/// A partition's open transactions by first offset. It is `None` for a damaged partition, which cannot be queried.
pub type OpenTxns = Option<SortedMap<Offset, Producer>>;

/// The part of a transaction that is in one partition.
pub struct FoundTxn {
    /// What the headers that were read show of it.
    pub extent: TxnExtent,
    /// `None` while it is open.
    pub outcome: Option<Outcome>,
    pub first_offset: Offset,
    pub marker_offset: Option<Offset>,
    /// Whether `extent` covers all its records.
    pub has_all_records: bool,
}

/// A search in one partition. It reads at most `max_heads` headers beyond the offsets that it is given.
pub struct TxnSearch<'a> {
    pub reader: &'a FetchReader,
    pub log: &'a ReadableLog,
    pub open: &'a OpenTxns,
    pub max_heads: usize,
    pub deadline: Instant,
}

impl TxnSearch<'_> {
    /// Returns the transactions of some records. `records` has the producer id at each of their offsets.
    pub fn of_records(&self, records: &SortedMap<Offset, i64>) -> Result<Vec<FoundTxn>, Refusal> {
        let Self { reader, log, deadline, .. } = *self;
        let Some((first, last)) = records.keys().next().zip(records.keys().next_back()) else { return Ok(Vec::new()) };
        let mut range = *first..last + 1;
        let aborted = reader.aborted_in(log, &range)?;
        let has_record = |extent: &TxnExtent| {
            records.range(extent.first_offset..=extent.last_offset).any(|(_, id)| *id == extent.producer.id)
        };
        let mut heads = reader.batch_heads(log, &range, usize::MAX)?;
        let max_heads = heads.len() + self.max_heads;
        let mut found: Vec<_> = extents(&heads).into_iter().filter(has_record).collect();
        for step in STEPS_BACK {
            let has_starts = found.iter().all(|extent| self.resolve(*extent, range.end, &aborted).extent.has_start);
            if has_starts || range.start <= log.published.log_start || Instant::now() >= deadline {
                break;
            }
            range.start = (range.start - step).max(log.published.log_start);
            let more = reader.batch_heads(log, &range, max_heads)?;
            if more.len() >= max_heads {
                break;
            }
            heads = more;
            found = extents(&heads).into_iter().filter(has_record).collect();
        }
        let from = heads.last().map_or(range.end, |last| last.header.next_offset());
        let end = reader.extend_to_markers(log, &mut found, from, max_heads - heads.len(), deadline)?;
        Ok(found.into_iter().map(|extent| self.resolve(extent, end, &aborted)).collect())
    }

    /// Returns the oldest `limit` open transactions that are not in `known`.
    pub fn other_open(&self, known: &[FoundTxn], limit: usize) -> Result<Vec<FoundTxn>, Refusal> {
        let open = self.open.iter().flatten().filter(|(first, _)| known.iter().all(|txn| txn.first_offset != **first));
        let open: Vec<_> = open.take(limit).collect();
        let Some((oldest, _)) = open.first() else { return Ok(Vec::new()) };
        let view = self.log.published;
        let range = view.log_start.max(**oldest)..view.high_watermark;
        let heads = self.reader.batch_heads(self.log, &range, self.max_heads)?;
        let seen = extents(&heads);
        let end = heads.last().map_or(range.start, |last| last.header.next_offset());
        let txn = |(&first_offset, &producer): (&Offset, &Producer)| {
            let extent =
                seen.iter().find(|extent| extent.producer.id == producer.id && extent.first_offset >= first_offset);
            let first_timestamp = view.oldest_open.map_or(0, |oldest| oldest.started_wall_ms);
            let unseen = TxnExtent::starting_at(producer, first_offset, first_timestamp);
            let txn = self.resolve(extent.copied().unwrap_or(unseen), end, &[]);
            FoundTxn { has_all_records: txn.has_all_records && extent.is_some(), ..txn }
        };
        Ok(open.into_iter().map(txn).collect())
    }

    /// Determines a transaction's outcome. `end` is the offset up to which headers were read.
    fn resolve(&self, mut extent: TxnExtent, end: Offset, aborted: &[AbortedTxn]) -> FoundTxn {
        let view = self.log.published;
        let aborted = aborted.iter().find(|txn| txn.holds(extent.producer.id, extent.first_offset));
        let mut open = self.open.iter().flat_map(|open| open.range(..=extent.first_offset));
        let open = open.find(|(_, other)| other.id == extent.producer.id).map(|(first, _)| *first);
        let may_be_open = self.open.is_none() && extent.first_offset >= view.last_stable;
        let outcome = match extent.marker {
            Some((outcome, _)) => Some(outcome),
            None if open.is_some() || end >= view.high_watermark => None,
            None if aborted.is_some() => Some(Outcome::Abort),
            None if may_be_open => None,
            None => Some(Outcome::Commit),
        };
        let known_start = open.or(aborted.map(|txn| txn.first_offset));
        extent.has_start = known_start.map_or(extent.has_start, |first| first == extent.first_offset);
        let abort_marker = aborted.filter(|_| outcome == Some(Outcome::Abort)).map(|txn| txn.last_offset);
        FoundTxn {
            extent,
            outcome,
            first_offset: known_start.unwrap_or(extent.first_offset),
            marker_offset: extent.marker.map(|_| extent.last_offset).or(abort_marker),
            has_all_records: extent.has_start && (extent.marker.is_some() || end >= view.high_watermark),
        }
    }
}

impl FetchReader {
    /// Returns the time of the producer's first marker after `offset`, or the present time if the search has not reached it
    /// by `deadline`. Returns `None` if the transaction is open.
    pub fn marker_time(
        &self,
        log: &ReadableLog,
        producer: Producer,
        offset: Offset,
        deadline: Instant,
    ) -> Result<Option<i64>, Refusal> {
        let mut txns = [TxnExtent::starting_at(producer, offset, 0)];
        let end = self.extend_to_markers(log, &mut txns, offset, usize::MAX, deadline)?;
        let [TxnExtent { marker, .. }] = txns;
        let gave_up = end < log.published.high_watermark;
        Ok(marker.map(|(_, wall_ms)| wall_ms).or(gave_up.then(|| self.clock.wall_ms())))
    }

    /// Adds the batches from offset `from` on to `txns`, until each has its marker or a limit is reached. Returns the offset up
    /// to which headers were read.
    fn extend_to_markers(
        &self,
        log: &ReadableLog,
        txns: &mut [TxnExtent],
        mut from: Offset,
        mut heads_left: usize,
        deadline: Instant,
    ) -> Result<Offset, Refusal> {
        let end = log.published.high_watermark;
        let mut unended: SortedMap<i64, &mut TxnExtent> =
            txns.iter_mut().filter(|txn| txn.marker.is_none()).map(|txn| (txn.producer.id, txn)).collect();
        let mut step = FIRST_HEADS.min(heads_left);
        while !unended.is_empty() && from < end && step > 0 && Instant::now() < deadline {
            let heads = self.batch_heads(log, &(from..end), step)?;
            for head in heads.iter().filter(|head| head.header.is_transactional()) {
                if let Some(txn) = unended.get_mut(&head.header.producer_id) {
                    txn.extend(head);
                }
                if head.marker.is_some() {
                    unended.remove(&head.header.producer_id);
                }
            }
            from = heads.get(step - 1).map_or(end, |last| last.header.next_offset());
            heads_left -= heads.len();
            step = (2 * step).min(MAX_HEADS).min(heads_left);
        }
        Ok(from)
    }

    /// Returns the first and last offset of each run of a transaction's records within `offsets`. Returns `None` if some
    /// records are gone, or if that takes more than `heads_left` headers.
    pub fn record_ranges(
        &self,
        log: &ReadableLog,
        producer: Producer,
        offsets: &Range<Offset>,
        heads_left: &mut usize,
    ) -> Result<Option<Vec<[Offset; 2]>>, Refusal> {
        let heads = self.batch_heads(log, offsets, *heads_left)?;
        *heads_left = heads_left.saturating_sub(heads.len());
        let mut picker = TxnBatchPicker::new(producer, offsets.start, offsets.end - 1);
        let mut ranges: Vec<[Offset; 2]> = Vec::new();
        for header in heads.iter().map(|head| head.header).filter(|header| picker.picks(header)) {
            match ranges.last_mut() {
                Some([_, last]) if *last + 1 == header.base_offset => *last = header.last_offset(),
                Some(_) | None => ranges.push([header.base_offset, header.last_offset()]),
            }
        }
        Ok(picker.has_all().then_some(ranges))
    }
}
