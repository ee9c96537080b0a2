//! Finds everything that one transaction has written. Its partitions and offsets come from the timelines in memory, or else from
//! its entry in the topic `__transactions`. Batch headers tell its records from those of other producers.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use oncelog_admin_api::{PastTransaction, TopicPartition, TxnOffsetView, WholeTransaction, WrittenPartition};
use oncelog_engine::RecordLocation;
use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::batch::BatchHeader;
use oncelog_engine::coordinator::describe::KafkaTxnState;
use oncelog_engine::history::{OffsetSpan, RecordedOutcome};
use oncelog_engine::{Offset, PartitionId, Producer, Refusal};
use oncelog_monitoring::{is_visible, named};
use oncelog_runtime::events::timelines::{TimelinePartition, TxnTimeline};
use oncelog_runtime::reading::transactions::MAX_HEADS;
use oncelog_runtime::reading::walk::WalkDirection;
use oncelog_runtime::waiting::futures::blocking;

use super::BrokerOps;
use super::history::query::HistoryQuery;
use crate::query::parse;
use crate::routes::{BOTH, FILTERED, HttpRoute, read};
use crate::{ApiError, Caller};

const MARKER_SEARCH_TIME: Duration = Duration::from_secs(5);
/// How many pages of the history are searched in each direction for a record without a timeline.
const ENTRY_PAGES: usize = 2;

/// The first and last offset of each run of a transaction's records, or `None` if some are gone or take too long to find.
type Ranges = Option<Vec<[Offset; 2]>>;

pub(super) const ROUTES: &[HttpRoute] = &[BOTH.get("/v1/transaction-of-record", |site, caller, _, given| {
    let record = given.record()?;
    read(FILTERED, async move { site.reply(site.ops()?.whole_transaction(record, caller).await?) })
})];

impl BrokerOps {
    /// It needs Read on the record's topic, as Fetch does, and Describe on the transactional id (T-917). The entry needs the
    /// rights of the history too.
    pub(crate) async fn whole_transaction(
        self: &Arc<Self>,
        record: RecordLocation,
        caller: &Caller,
    ) -> Result<WholeTransaction, ApiError> {
        let RecordLocation { topic, partition, offset } = record.clone();
        caller.needs_on_topic(Operation::Read, &topic)?;
        let part = self.broker.catalog().part_id(&topic, partition);
        let part = part.ok_or_else(|| ApiError::unknown(format!("There is no partition {topic}-{partition}.")))?;
        let producer = self.producer_of(part, offset).await?;
        let timeline = match self.timeline_of(part, offset, producer.id) {
            Ok(timeline) => timeline,
            Err(forgotten) if caller.needs_history().is_err() => return Err(forgotten),
            Err(forgotten) => {
                let past = self.entry_of(record, part, producer, ENTRY_PAGES, caller).await?;
                return self.describe_past(past.ok_or(forgotten)?).await;
            }
        };
        if !caller.may(Operation::Describe, ResourceType::TransactionalId, timeline.id.as_str()) {
            return Err(ApiError::forbidden("You need the Describe permission on this record's transactional id."));
        }
        // The timeline answers by itself if the history is damaged or not for this caller.
        let mut problems = Vec::new();
        let mut entry = None;
        if timeline.finished_us.is_some() && caller.needs_history().is_ok() {
            match self.entry_of(record, part, producer, 1, caller).await {
                Ok(Some(past)) if !timeline.is_whole && !past.entry.cut => return self.describe_past(past).await,
                Ok(found) => entry = found,
                Err(failure) => problems.push(format!("Its input and its client are not known. {}", failure.sentence)),
            }
        }
        let decided = self.outcome_before_markers(&timeline).await?.map(|outcome| outcome.name().to_owned());
        let ops = Arc::clone(self);
        let caller = caller.clone();
        let mut whole = blocking(move || ops.describe_whole(&timeline, &caller)).await.map_err(ApiError::internal)?;
        whole.problems.extend(problems);
        Ok(WholeTransaction { decided, entry, ..whole })
    }

    /// A timeline learns of a decision before it is stored, so the coordinator must confirm it.
    async fn outcome_before_markers(&self, timeline: &TxnTimeline) -> Result<Option<RecordedOutcome>, Refusal> {
        let Some(decided) = timeline.decided.filter(|_| timeline.finished_us.is_none()) else { return Ok(None) };
        let described = self.broker.describe_txns(vec![timeline.id.clone()]).await?;
        let is_stored = described.iter().flatten().any(|txn| {
            txn.started_wall_ms == timeline.began_wall_ms
                && matches!(txn.state, KafkaTxnState::PrepareCommit | KafkaTxnState::PrepareAbort)
        });
        Ok(is_stored.then(|| decided.outcome.into()))
    }

    pub(crate) async fn numbered_transaction(
        self: &Arc<Self>,
        number: &str,
        caller: &Caller,
    ) -> Result<WholeTransaction, ApiError> {
        let number = parse("The number", number, "a whole number")?;
        let past = self.past_transactions(HistoryQuery::for_number(number), caller).await?.items.pop();
        let absent = || ApiError::unknown(format!("The history has no transaction {number} that you may describe."));
        self.describe_past(past.ok_or_else(absent)?).await
    }

    /// Returns the header of the batch that holds the offset.
    pub(super) async fn header_at(&self, part: PartitionId, offset: Offset) -> Result<Option<BatchHeader>, ApiError> {
        let log = self.broker.reader().readable_with_acknowledged(part).await?;
        if !(log.published.log_start..log.published.high_watermark).contains(&offset) {
            return Ok(None);
        }
        let broker = Arc::clone(&self.broker);
        Ok(blocking(move || broker.reader().header_at(&log, offset)).await.map_err(ApiError::internal)??)
    }

    /// Whether the offset has a marker or an aborted record.
    pub(super) async fn is_hidden(&self, place: &RecordLocation) -> Result<bool, ApiError> {
        let Some(part) = self.broker.catalog().part_id(&place.topic, place.partition) else { return Ok(false) };
        let offset = place.offset;
        let Some(header) = self.header_at(part, offset).await?.filter(BatchHeader::is_transactional) else {
            return Ok(false);
        };
        let log = self.broker.reader().readable(part).await?;
        let broker = Arc::clone(&self.broker);
        let aborted = blocking(move || broker.reader().aborted_in(&log, &(offset..offset + 1)));
        let aborted = aborted.await.map_err(ApiError::internal)??;
        Ok(header.is_control() || aborted.iter().any(|it| it.producer_id == header.producer_id))
    }

    async fn producer_of(&self, part: PartitionId, offset: Offset) -> Result<Producer, ApiError> {
        match self.header_at(part, offset).await? {
            None => Err(ApiError::unknown("There is no record at this offset.")),
            Some(header) if header.is_control() => {
                Err(ApiError::unknown("This offset is a marker. Name a record before it."))
            }
            Some(header) if header.is_transactional() => {
                Ok(Producer { id: header.producer_id, epoch: header.producer_epoch })
            }
            Some(_) => Err(ApiError::unknown("This record was written without a transaction.")),
        }
    }

    fn timeline_of(&self, part: PartitionId, offset: Offset, producer_id: i64) -> Result<TxnTimeline, ApiError> {
        let off = || {
            ApiError::conflict(
                "The history does not hold this record's transaction, and open ones are kept only while the console is on.",
            )
        };
        let wrote = |timeline: &TxnTimeline| {
            timeline.producer.id == producer_id
                && timeline.parts.iter().any(|it| it.part == part && it.offsets.contains(&offset))
        };
        self.timelines.as_ref().ok_or_else(off)?.newest(1, wrote).pop().ok_or_else(|| {
            ApiError::unknown(
                "The history holds no transaction of this record that you may see. It may be too old, lie in a gap that oncelog txn \
                 history reports, or have been open since before a restart. oncelog consume --by-transaction shows its records in this partition.",
            )
        })
    }

    async fn entry_of(
        self: &Arc<Self>,
        record: RecordLocation,
        part: PartitionId,
        producer: Producer,
        pages: usize,
        caller: &Caller,
    ) -> Result<Option<PastTransaction>, ApiError> {
        caller.needs_history()?;
        let log = self.broker.reader().readable(part).await?;
        let broker = Arc::clone(&self.broker);
        let offset = record.offset;
        let search = move || broker.reader().marker_time(&log, producer, offset, Instant::now() + MARKER_SEARCH_TIME);
        let Some(marker_ms) = blocking(search).await.map_err(ApiError::internal)?? else { return Ok(None) };
        let start = |direction| (HistoryQuery::for_output(record.clone(), producer, marker_ms, direction), pages);
        let mut searches = VecDeque::from([WalkDirection::Backward, WalkDirection::Forward].map(start));
        let mut searched = 0;
        let mut has_searched_all = true;
        while let Some((query, pages)) = searches.pop_front() {
            let mut page = self.past_transactions(query.clone(), caller).await?;
            if let Some(past) = page.items.pop() {
                return Ok(Some(past));
            }
            searched += page.scanned.entries;
            match page.scanned.next.and_then(|next| query.continued(&next)) {
                Some(rest) if pages > 1 => searches.push_back((rest, pages - 1)),
                Some(_) => has_searched_all = false,
                None => {}
            }
        }
        if has_searched_all {
            return Ok(None);
        }
        Err(ApiError::unknown(format!(
            "This record's transaction is not among the {searched} entries of the history that were searched. It may be older \
             than the history."
        )))
    }

    async fn describe_past(self: &Arc<Self>, past: PastTransaction) -> Result<WholeTransaction, ApiError> {
        let entry = &past.entry;
        let producer = entry.producer();
        let is_kept = |topic: &str| !past.gone.iter().any(|gone| gone.topic == topic && gone.below_offset.is_none());
        let mut is_complete = past.is_complete && past.gone.iter().all(|gone| gone.below_offset.is_some());
        let mut partitions = Vec::new();
        let mut heads_left = MAX_HEADS;
        let mut problems = Vec::new();
        for (topic, spans) in entry.wrote.iter().filter(|(topic, _)| is_kept(topic)) {
            for span in spans {
                let (OffsetSpan { partition, first: Some(first), end: Some(end) }, Some(part)) =
                    (*span, self.broker.catalog().part_id(topic, span.partition))
                else {
                    is_complete = false;
                    continue;
                };
                let ranges = self.logged_ranges(part, producer, first..end, &mut heads_left).await?;
                let ranges = noting_failure(ranges, topic, partition, &mut problems);
                let records = ranges.as_deref().map(count);
                let topic = topic.clone();
                partitions.push(WrittenPartition {
                    topic,
                    partition,
                    records,
                    first_offset: first,
                    last_offset: end - 1,
                    ranges,
                });
            }
        }
        let mut offsets = Vec::new();
        for (group, topics) in &entry.read {
            for (topic, spans) in topics.iter().filter(|(topic, _)| is_kept(topic)) {
                offsets.extend(spans.iter().filter_map(|span| {
                    let location = TopicPartition { topic: topic.clone(), partition: span.partition };
                    Some(TxnOffsetView { group_id: group.clone(), location, offset: span.end? })
                }));
            }
        }
        Ok(WholeTransaction {
            transactional_id: entry.id.clone(),
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            state: entry.outcome.name().to_owned(),
            decided: None,
            began_unix_ms: entry.began_unix_ms,
            is_complete,
            partitions,
            offsets,
            entry: Some(past),
            problems,
        })
    }

    /// Like [`Self::ranges`], but opens the partition if it is closed.
    async fn logged_ranges(
        self: &Arc<Self>,
        part: PartitionId,
        producer: Producer,
        offsets: Range<Offset>,
        heads_left: &mut usize,
    ) -> Result<Result<Ranges, Refusal>, ApiError> {
        if let Err(refusal) = self.broker.reader().readable(part).await {
            return Ok(Err(refusal));
        }
        let ops = Arc::clone(self);
        let mut left = *heads_left;
        let work = move || (ops.ranges(part, producer, &offsets, &mut left), left);
        let (ranges, left) = blocking(work).await.map_err(ApiError::internal)?;
        *heads_left = left;
        Ok(ranges)
    }

    /// This function blocks.
    fn describe_whole(&self, timeline: &TxnTimeline, caller: &Caller) -> WholeTransaction {
        let catalog = self.broker.catalog();
        let mut heads_left = MAX_HEADS;
        let place = |part| named(&catalog, part).filter(|_| is_visible(&caller.permissions, &catalog, part));
        let may_read = |it: &TopicPartition| caller.may(Operation::Read, ResourceType::Topic, &it.topic);
        let mut problems = Vec::new();
        let written = |here: &TimelinePartition| {
            let TopicPartition { topic, partition } = place(here.part).filter(may_read)?;
            let first_offset = here.offsets.start;
            let last_offset = here.offsets.end - 1;
            let ranges = if here.records == here.offsets.end - here.offsets.start {
                Some(vec![[first_offset, last_offset]])
            } else {
                let ranges = self.ranges(here.part, timeline.producer, &here.offsets, &mut heads_left);
                noting_failure(ranges, &topic, partition, &mut problems)
            };
            // A timeline lacks the records from before startup.
            let records = timeline.records.and(Some(here.records));
            Some(WrittenPartition { topic, partition, records, first_offset, last_offset, ranges })
        };
        let with_records = || timeline.parts.iter().filter(|here| here.records > 0);
        let mut partitions: Vec<_> = with_records().filter_map(written).collect();
        partitions.sort_by(|one, other| (&one.topic, one.partition).cmp(&(&other.topic, other.partition)));
        let groups = timeline.groups.iter().filter(|entry| caller.sees_group(entry.group.as_str()));
        let offsets = groups.flat_map(|entry| entry.offsets.iter().map(move |staged| (&entry.group, *staged)));
        let offsets = offsets.filter_map(|(group, (part, offset))| {
            Some(TxnOffsetView { group_id: group.to_string(), location: place(part)?, offset })
        });
        let offsets: Vec<_> = offsets.collect();
        let staged: usize = timeline.groups.iter().map(|entry| entry.offsets.len()).sum();
        // A timeline learns of a decision before it is stored, but of the last marker only afterwards.
        let state = match timeline.decided.filter(|_| timeline.finished_us.is_some()).map(|end| end.outcome) {
            Some(outcome) => RecordedOutcome::from(outcome).name(),
            None => "open",
        };
        WholeTransaction {
            transactional_id: timeline.id.to_string(),
            producer_id: timeline.producer.id,
            producer_epoch: timeline.producer.epoch,
            state: state.to_owned(),
            decided: None,
            began_unix_ms: timeline.began_wall_ms,
            is_complete: timeline.is_whole && partitions.len() == with_records().count() && offsets.len() == staged,
            partitions,
            offsets,
            entry: None,
            problems,
        }
    }

    /// This function blocks.
    fn ranges(
        &self,
        part: PartitionId,
        producer: Producer,
        offsets: &Range<Offset>,
        heads_left: &mut usize,
    ) -> Result<Ranges, Refusal> {
        let Some(log) = self.broker.reader().readable_now(part).filter(|_| *heads_left > 0) else { return Ok(None) };
        match self.broker.reader().record_ranges(&log?, producer, offsets, heads_left) {
            Err(Refusal::OffsetOutOfRange) => Ok(None),
            ranges => ranges,
        }
    }
}

/// A partition that is unreadable costs only its ranges, and the answer says so.
fn noting_failure(ranges: Result<Ranges, Refusal>, topic: &str, partition: i32, problems: &mut Vec<String>) -> Ranges {
    ranges.unwrap_or_else(|refusal| {
        problems.push(format!("{topic}-{partition} cannot be read. {}", ApiError::from(refusal).sentence));
        None
    })
}

fn count(ranges: &[[Offset; 2]]) -> i64 {
    ranges.iter().map(|[first, last]| last - first + 1).sum()
}
