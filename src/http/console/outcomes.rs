//! Shows the transaction of each row on a page: what the log says of it, and what the coordinator and its timeline add.

use serde::Serialize;
use tokio::time::Instant;

use oncelog_engine::log::outline::TxnExtent;
use oncelog_engine::{Offset, Outcome, PartitionId, Producer, Refusal, SortedMap, SortedSet};
use oncelog_runtime::broker::Broker;
use oncelog_runtime::events::timelines::{TimelinePartition, TxnTimeline};
use oncelog_runtime::owners::partition::published::Availability;
use oncelog_runtime::owners::partition::readable::ReadableLog;
use oncelog_runtime::reading::transactions::{FoundTxn, MAX_HEADS, OpenTxns, TxnSearch};

use super::Console;
use super::items::Item;
use super::scan::Cursor;
use crate::Caller;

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

/// Must be called after the view is taken and before the index of aborted transactions is read. A transaction that is
/// no longer open is then either in that index or committed.
pub(super) async fn open_in(broker: &Broker, log: &ReadableLog) -> Result<OpenTxns, Refusal> {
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
        let max_heads = MAX_HEADS / cursors.len();
        let search = TxnSearch { reader: broker.reader(), log: &cursor.log, open, max_heads, deadline };
        let rows = items.iter().filter(|item| item.partition == cursor.index);
        let on_page = search.of_records(&rows.filter_map(|item| Some((item.offset, item.txn_producer?))).collect())?;
        let others = search.other_open(&on_page, limit)?;
        limit -= others.len();
        all.extend(on_page.into_iter().chain(others).map(|found| Txn::of(&found, cursor)));
    }
    Ok(all)
}

impl Txn {
    fn of(found: &FoundTxn, cursor: &Cursor) -> Self {
        let extent = found.extent;
        let marker = extent.marker.filter(|_| extent.has_start);
        Self {
            name: String::new(),
            transactional_id: None,
            producer_id: extent.producer.id,
            producer_epoch: extent.producer.epoch,
            partition: cursor.index,
            state: match found.outcome {
                None => State::Open,
                Some(Outcome::Commit) => State::Committed,
                Some(Outcome::Abort) => State::Aborted,
            },
            first_offset: found.first_offset,
            marker_offset: found.marker_offset,
            records: extent.records,
            records_exact: found.has_all_records,
            began_unix_ms: extent.first_timestamp,
            open_ms: marker.map(|(_, at)| at.saturating_sub(extent.first_timestamp).max(0)),
            part: cursor.log.part(),
            extent,
        }
    }

    /// Prefers the timeline, whose times are more reliable than producer timestamps and whose count is not limited by a
    /// scan.
    fn apply_timeline(&mut self, timeline: &TxnTimeline, here: &TimelinePartition) {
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
        let position = |timeline: &TxnTimeline, here: &TimelinePartition| {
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
