//! Which transaction each row of a page belongs to, and what became of it.
//!
//! The state is always exact: it comes from the marker, the index of aborted transactions and the partition's open
//! transactions. Where a transaction begins and ends is looked for in a bounded number of batch headers around the page.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde::Serialize;
use tokio::time::Instant;

use super::Console;
use super::items::Item;
use super::scan::Cursor;
use crate::engine::log::outline::{TxnExtent, extents};
use crate::engine::partition::Aborted;
use crate::engine::{Offset, Outcome, PartitionId, Producer, Refusal};
use crate::http::Caller;
use crate::runtime::broker::{Broker, Readable};
use crate::runtime::history::{InPartition, Timeline};
use crate::runtime::partition::published::Availability;

/// Batch headers beyond the page that one look takes, in all partitions together.
const MAX_HEADS: usize = 8_192;
/// Offsets by which the look is widened, one after the other.
const WIDENINGS: [i64; 6] = [1 << 5, 1 << 8, 1 << 11, 1 << 14, 1 << 18, 1 << 24];
/// Open transactions without a row on the page that an answer names.
const MAX_OPEN: usize = 100;

/// What one transaction did in one partition.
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

/// A partition's open transactions by first offset; `None` of a damaged partition, which cannot be asked.
pub(super) type Open = Option<BTreeMap<Offset, Producer>>;

/// To be asked after the view was taken and before the index of aborted transactions is read: a transaction that is not
/// open any more is then in that index, unless it was committed.
pub(super) async fn open_in(broker: &Broker, log: &Readable) -> Result<Open, Refusal> {
    let view = log.published;
    if view.last_stable >= view.high_watermark {
        return Ok(Some(BTreeMap::new()));
    } else if view.availability == Availability::Damaged {
        return Ok(None);
    }
    let producers = broker.describe_producers(log.part()).await?.into_iter();
    let open = producers.filter_map(|own| Some((own.current_txn_start?, Producer { id: own.id, epoch: own.epoch })));
    Ok(Some(open.filter(|(first, _)| *first < view.high_watermark).collect()))
}

/// The transactions of these items, and the open ones of these partitions. It blocks.
pub(super) fn find(
    broker: &Broker,
    cursors: &[Cursor],
    open: &[Open],
    items: &[Item],
    deadline: Instant,
) -> Result<Vec<Txn>, Refusal> {
    let (mut all, mut room) = (Vec::new(), MAX_OPEN);
    for (cursor, open) in cursors.iter().zip(open) {
        let look = Look { broker, cursor, open, most: MAX_HEADS / cursors.len(), deadline };
        let own = items.iter().filter(|item| item.partition == cursor.index);
        let shown = look.of_rows(&own.filter_map(|item| Some((item.offset, item.txn_producer?))).collect())?;
        let others = look.open_beside(&shown, room)?;
        room -= others.len();
        all.extend(shown.into_iter().chain(others));
    }
    Ok(all)
}

struct Look<'a> {
    broker: &'a Broker,
    cursor: &'a Cursor,
    open: &'a Open,
    most: usize,
    deadline: Instant,
}

impl Look<'_> {
    /// `rows` has the producer id at each offset.
    fn of_rows(&self, rows: &BTreeMap<Offset, i64>) -> Result<Vec<Txn>, Refusal> {
        let (Some(first), Some(last)) = (rows.keys().next(), rows.keys().next_back()) else { return Ok(Vec::new()) };
        let (log, view, mut range) = (&self.cursor.log, self.cursor.log.published, *first..last + 1);
        let aborted = self.broker.aborted_in(log, &range)?;
        let has_row =
            |own: &TxnExtent| rows.range(own.first_offset..=own.last_offset).any(|(_, id)| *id == own.producer.id);
        let judged = |heads: &[_], range: &Range<Offset>| -> Vec<Txn> {
            extents(heads).into_iter().filter(has_row).map(|own| self.judge(own, range.end, &aborted)).collect()
        };
        let heads = self.broker.batch_heads(log, &range, usize::MAX)?;
        let (mut found, most) = (judged(&heads, &range), heads.len() + self.most);
        for by in WIDENINGS {
            let back = if found.iter().all(|txn| txn.extent.has_start) { 0 } else { by };
            let ahead = if found.iter().all(|txn| txn.extent.marker.is_some()) { 0 } else { by };
            let wider = (range.start - back).max(view.log_start)..(range.end + ahead).min(view.high_watermark);
            if wider == range || Instant::now() >= self.deadline {
                break;
            }
            let heads = self.broker.batch_heads(log, &wider, most)?;
            if heads.len() >= most {
                break;
            }
            (found, range) = (judged(&heads, &wider), wider);
        }
        Ok(found)
    }

    /// The oldest `room` open transactions that are not among `shown`.
    fn open_beside(&self, shown: &[Txn], room: usize) -> Result<Vec<Txn>, Refusal> {
        let open = self.open.iter().flatten().filter(|(first, _)| shown.iter().all(|txn| txn.first_offset != **first));
        let open: Vec<_> = open.take(room).collect();
        let Some((oldest, _)) = open.first() else { return Ok(Vec::new()) };
        let view = self.cursor.log.published;
        let range = view.log_start.max(**oldest)..view.high_watermark;
        let heads = self.broker.batch_heads(&self.cursor.log, &range, self.most)?;
        let (seen, end) = (extents(&heads), heads.last().map_or(range.start, |last| last.header.next_offset()));
        let txn = |(&first_offset, &producer): (&Offset, &Producer)| {
            let own = seen.iter().find(|own| own.producer.id == producer.id && own.first_offset >= first_offset);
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
            let txn = self.judge(own.copied().unwrap_or(unseen), end, &[]);
            Txn { records_exact: txn.records_exact && own.is_some(), ..txn }
        };
        Ok(open.into_iter().map(txn).collect())
    }

    /// `end` is the offset up to which headers were read.
    fn judge(&self, mut extent: TxnExtent, end: Offset, aborted: &[Aborted]) -> Txn {
        let (view, producer) = (self.cursor.log.published, extent.producer);
        let aborted = aborted.iter().find(|txn| txn.holds(producer.id, extent.first_offset));
        let mut open = self.open.iter().flat_map(|open| open.range(..=extent.first_offset));
        let open = open.find(|(_, own)| own.id == producer.id).map(|(first, _)| *first);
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
    /// The broker's own measurement is better than the producer's timestamps, and its count reaches further.
    fn recall(&mut self, timeline: &Timeline, here: &InPartition) {
        self.transactional_id = Some(timeline.id.to_string());
        self.began_unix_ms = timeline.began_wall_ms;
        if let Some(decided) = timeline.decided.filter(|_| self.state != State::Open) {
            self.open_ms = Some(decided.at_us / 1_000);
        }
        if !self.records_exact && timeline.records.is_some() {
            (self.first_offset, self.records, self.records_exact) = (here.offsets.start, here.records, true);
        }
    }
}

impl Console {
    /// Adds what the coordinator and the history know, and gives each item the `ref` of its transaction.
    pub(super) async fn name_transactions(
        &self,
        txns: &mut [Txn],
        items: &mut [Item],
        caller: &Caller,
    ) -> Result<(), Refusal> {
        if txns.is_empty() {
            return Ok(());
        }
        let producers: BTreeSet<i64> = txns.iter().map(|txn| txn.producer_id).collect();
        let mut owners = self.broker.describe_owners(producers.into_iter().collect()).await?;
        owners.retain(|owner| caller.sees_transaction(owner.id.as_str()));
        let starts: BTreeMap<_, _> =
            txns.iter().enumerate().map(|(at, txn)| ((txn.producer_id, txn.part, txn.first_offset), at)).collect();
        let position = |timeline: &Timeline, here: &InPartition| {
            let key = |offset| (timeline.producer.id, here.part, offset);
            starts.range(key(here.offsets.start)..key(here.offsets.end)).next().map(|(_, at)| *at)
        };
        let timelines = self.timelines(txns.len(), |own| own.parts.iter().any(|here| position(own, here).is_some()));
        for timeline in timelines.into_iter().filter(|own| caller.sees_transaction(own.id.as_str())) {
            for here in &timeline.parts {
                if let Some(txn) = position(&timeline, here).and_then(|at| txns.get_mut(at)) {
                    txn.recall(&timeline, here);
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
