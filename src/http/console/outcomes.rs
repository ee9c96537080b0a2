//! Finds the transaction of each row on a page, and its outcome.
//!
//! The state is always exact: it comes from the marker, the index of aborted transactions and the partition's open
//! transactions. The search for a transaction's first and last offset reads a bounded number of batch headers.

use std::ops::Range;

use serde::Serialize;
use tokio::time::Instant;

use oncelog_engine::log::outline::{TxnExtent, extents};
use oncelog_engine::partition::Aborted;
use oncelog_engine::{Offset, Outcome, PartitionId, Producer, Refusal, SortedMap, SortedSet};
use oncelog_runtime::broker::Broker;
use oncelog_runtime::events::timelines::{InPartition, Timeline};
use oncelog_runtime::owners::partition::published::Availability;
use oncelog_runtime::owners::partition::readable::Readable;

use super::Console;
use super::items::Item;
use super::scan::Cursor;
use crate::Caller;

/// The maximum number of batch headers read outside the page, across all partitions.
const MAX_HEADS: usize = 8_192;
/// The successive steps, in offsets, by which the searched range grows.
const WIDENINGS: [i64; 6] = [1 << 5, 1 << 8, 1 << 11, 1 << 14, 1 << 18, 1 << 24];
/// The maximum number of open transactions that a response lists although they have no row on the page.
const MAX_OPEN: usize = 100;

/// The part of a transaction that is in one partition.
#[derive(Serialize)]
pub(super) struct Txn {
    #[serde(rename = "ref")]
    pub(super) name: String,
    transactional_id: Option<String>,
    producer_id: i64,
    producer_epoch: i16,
    partition: i32,
    state: State,
    first_offset: Offset,
    marker_offset: Option<Offset>,
    records: i64,
    records_exact: bool,
    began_unix_ms: i64,
    open_ms: Option<i64>,
    #[serde(skip)]
    part: PartitionId,
    #[serde(skip)]
    extent: TxnExtent,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum State {
    Open,
    Committed,
    Aborted,
}

/// A partition's open transactions by first offset. It is `None` for a damaged partition, which cannot be queried.
pub(super) type OpenTxns = Option<SortedMap<Offset, Producer>>;

/// Must be called after the view is taken and before the index of aborted transactions is read. A transaction that is
/// no longer open is then either in that index or committed.
pub(super) async fn open_in(broker: &Broker, log: &Readable) -> Result<OpenTxns, Refusal> {
    let view = log.published;
    if view.last_stable >= view.high_watermark {
        return Ok(Some(SortedMap::new()));
    } else if view.availability == Availability::Damaged {
        return Ok(None);
    }
    let producers = broker.describe_producers(log.part()).await?.into_iter();
    let open =
        producers.filter_map(|state| Some((state.current_txn_start?, Producer { id: state.id, epoch: state.epoch })));
    Ok(Some(open.filter(|(first, _)| *first < view.high_watermark).collect()))
}

/// Returns the transactions of these items, and the open ones of these partitions. This function blocks.
pub(super) fn find(
    broker: &Broker,
    cursors: &[Cursor],
    open: &[OpenTxns],
    items: &[Item],
    deadline: Instant,
) -> Result<Vec<Txn>, Refusal> {
    let mut all = Vec::new();
    let mut limit = MAX_OPEN;
    for (cursor, open) in cursors.iter().zip(open) {
        let finder = TxnFinder { broker, cursor, open, max: MAX_HEADS / cursors.len(), deadline };
        let rows = items.iter().filter(|item| item.partition == cursor.index);
        let on_page = finder.of_rows(&rows.filter_map(|item| Some((item.offset, item.txn_producer?))).collect())?;
        let others = finder.open_beside(&on_page, limit)?;
        limit -= others.len();
        all.extend(on_page.into_iter().chain(others));
    }
    Ok(all)
}

struct TxnFinder<'a> {
    broker: &'a Broker,
    cursor: &'a Cursor,
    open: &'a OpenTxns,
    max: usize,
    deadline: Instant,
}

impl TxnFinder<'_> {
    /// `rows` has the producer id at each offset.
    fn of_rows(&self, rows: &SortedMap<Offset, i64>) -> Result<Vec<Txn>, Refusal> {
        let (Some(first), Some(last)) = (rows.keys().next(), rows.keys().next_back()) else { return Ok(Vec::new()) };
        let log = &self.cursor.log;
        let view = self.cursor.log.published;
        let mut range = *first..last + 1;
        let aborted = self.broker.reader().aborted_in(log, &range)?;
        let has_row = |extent: &TxnExtent| {
            rows.range(extent.first_offset..=extent.last_offset).any(|(_, id)| *id == extent.producer.id)
        };
        let resolve_all = |heads: &[_], range: &Range<Offset>| -> Vec<Txn> {
            extents(heads).into_iter().filter(has_row).map(|extent| self.resolve(extent, range.end, &aborted)).collect()
        };
        let heads = self.broker.reader().batch_heads(log, &range, usize::MAX)?;
        let mut found = resolve_all(&heads, &range);
        let max = heads.len() + self.max;
        for by in WIDENINGS {
            let back = if found.iter().all(|txn| txn.extent.has_start) { 0 } else { by };
            let ahead = if found.iter().all(|txn| txn.extent.marker.is_some()) { 0 } else { by };
            let wider = (range.start - back).max(view.log_start)..(range.end + ahead).min(view.high_watermark);
            if wider == range || Instant::now() >= self.deadline {
                break;
            }
            let heads = self.broker.reader().batch_heads(log, &wider, max)?;
            if heads.len() >= max {
                break;
            }
            found = resolve_all(&heads, &wider);
            range = wider;
        }
        Ok(found)
    }

    /// Returns the oldest `limit` open transactions that are not in `on_page`.
    fn open_beside(&self, on_page: &[Txn], limit: usize) -> Result<Vec<Txn>, Refusal> {
        let open =
            self.open.iter().flatten().filter(|(first, _)| on_page.iter().all(|txn| txn.first_offset != **first));
        let open: Vec<_> = open.take(limit).collect();
        let Some((oldest, _)) = open.first() else { return Ok(Vec::new()) };
        let view = self.cursor.log.published;
        let range = view.log_start.max(**oldest)..view.high_watermark;
        let heads = self.broker.reader().batch_heads(&self.cursor.log, &range, self.max)?;
        let seen = extents(&heads);
        let end = heads.last().map_or(range.start, |last| last.header.next_offset());
        let txn = |(&first_offset, &producer): (&Offset, &Producer)| {
            let extent =
                seen.iter().find(|extent| extent.producer.id == producer.id && extent.first_offset >= first_offset);
            let first_timestamp = view.oldest_open.map_or(0, |oldest| oldest.started_wall_ms);
            let unseen = TxnExtent {
                producer,
                first_offset,
                last_offset: first_offset,
                first_timestamp,
                records: 0,
                has_start: false,
                marker: None,
            };
            let txn = self.resolve(extent.copied().unwrap_or(unseen), end, &[]);
            Txn { records_exact: txn.records_exact && extent.is_some(), ..txn }
        };
        Ok(open.into_iter().map(txn).collect())
    }

    /// Determines a transaction's state. `end` is the offset up to which headers were read.
    fn resolve(&self, mut extent: TxnExtent, end: Offset, aborted: &[Aborted]) -> Txn {
        let view = self.cursor.log.published;
        let producer = extent.producer;
        let aborted = aborted.iter().find(|txn| txn.holds(producer.id, extent.first_offset));
        let mut open = self.open.iter().flat_map(|open| open.range(..=extent.first_offset));
        let open = open.find(|(_, other)| other.id == producer.id).map(|(first, _)| *first);
        let may_be_open = self.open.is_none() && extent.first_offset >= view.last_stable;
        let state = match extent.marker {
            Some((Outcome::Commit, _)) => State::Committed,
            Some((Outcome::Abort, _)) => State::Aborted,
            None if open.is_some() || end >= view.high_watermark => State::Open,
            None if aborted.is_some() => State::Aborted,
            None if may_be_open => State::Open,
            None => State::Committed,
        };
        let known_start = open.or(aborted.map(|txn| txn.first_offset));
        extent.has_start = known_start.map_or(extent.has_start, |first| first == extent.first_offset);
        let abort_marker = aborted.filter(|_| state == State::Aborted).map(|txn| txn.last_offset);
        Txn {
            name: String::new(),
            transactional_id: None,
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            partition: self.cursor.index,
            state,
            first_offset: known_start.unwrap_or(extent.first_offset),
            marker_offset: extent.marker.map(|_| extent.last_offset).or(abort_marker),
            records: extent.records,
            records_exact: extent.has_start && (extent.marker.is_some() || end >= view.high_watermark),
            began_unix_ms: extent.first_timestamp,
            open_ms: extent
                .marker
                .filter(|_| extent.has_start)
                .map(|(_, at)| at.saturating_sub(extent.first_timestamp).max(0)),
            part: self.cursor.log.part(),
            extent,
        }
    }
}

impl Txn {
    /// Prefers the timeline, whose times are more reliable than producer timestamps and whose count is not limited by a
    /// scan.
    fn apply_timeline(&mut self, timeline: &Timeline, here: &InPartition) {
        self.transactional_id = Some(timeline.id.to_string());
        self.began_unix_ms = timeline.began_wall_ms;
        if let Some(decided) = timeline.decided.filter(|_| self.state != State::Open) {
            self.open_ms = Some(decided.at_us / 1_000);
        }
        if !self.records_exact && timeline.records.is_some() {
            self.first_offset = here.offsets.start;
            self.records = here.records;
            self.records_exact = true;
        }
    }
}

impl Console {
    /// Adds details from the coordinator and the timelines, and gives each item the `ref` of its transaction.
    pub(super) async fn name_transactions(
        &self,
        txns: &mut [Txn],
        items: &mut [Item],
        caller: &Caller,
    ) -> Result<(), Refusal> {
        if txns.is_empty() {
            return Ok(());
        }
        let producers: SortedSet<i64> = txns.iter().map(|txn| txn.producer_id).collect();
        let mut owners = self.broker.describe_owners(producers.into_iter().collect()).await?;
        owners.retain(|owner| caller.sees_transaction(owner.id.as_str()));
        let starts: SortedMap<_, _> =
            txns.iter().enumerate().map(|(at, txn)| ((txn.producer_id, txn.part, txn.first_offset), at)).collect();
        let position = |timeline: &Timeline, here: &InPartition| {
            let key = |offset| (timeline.producer.id, here.part, offset);
            starts.range(key(here.offsets.start)..key(here.offsets.end)).next().map(|(_, at)| *at)
        };
        let timelines =
            self.timelines(txns.len(), |timeline| timeline.parts.iter().any(|here| position(timeline, here).is_some()));
        for timeline in timelines.into_iter().filter(|timeline| caller.sees_transaction(timeline.id.as_str())) {
            for here in &timeline.parts {
                if let Some(txn) = position(&timeline, here).and_then(|at| txns.get_mut(at)) {
                    txn.apply_timeline(&timeline, here);
                }
            }
        }
        for txn in txns {
            let owner = owners.iter().find(|owner| owner.producer.id == txn.producer_id);
            if let Some(owner) = owner.filter(|_| txn.transactional_id.is_none()) {
                txn.transactional_id = Some(owner.id.to_string());
                if txn.state == State::Open && owner.parts.contains(&txn.part) {
                    txn.began_unix_ms = owner.started_wall_ms;
                }
            }
            txn.name = format!("{}.{}", txn.partition, txn.first_offset);
            for item in items.iter_mut().filter(|item| item.partition == txn.partition) {
                if item.txn_producer.is_some_and(|id| txn.extent.holds(id, item.offset)) {
                    item.txn = Some(txn.name.clone());
                }
            }
        }
        Ok(())
    }
}
