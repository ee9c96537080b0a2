//! Finds everything that the transaction of one record has written. The history knows its partitions and offsets, and
//! batch headers tell its records from those of other producers.

use std::sync::Arc;

use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::{Offset, Outcome, PartitionId, Refusal};
use oncelog_runtime::events::history::{InPartition, Timeline};
use oncelog_runtime::waiting::futures::blocking;

use super::Ops;
use super::routes::{Call, Right, Route, RouteResult, get, ok};
use super::transactions::{is_visible, named};
use crate::query::Query;
use crate::v1::{SentOffset, TopicPartition, WholeTransaction, WrittenPartition};
use crate::{ApiError, Caller};

/// The most batch headers that one request reads.
const MAX_HEADS: usize = 8_192;

pub(super) const ROUTES: &[Route] = &[get("/v1/transaction-of-record", Right::ByHandler, |call| Box::pin(show(call)))];

async fn show(call: Call) -> RouteResult {
    let mut query = call.query();
    let record = RecordName::of(&mut query)?;
    if let Some(other) = query.0.first() {
        return Err(ApiError::invalid(format!("{} is not a parameter of this route", other.name)));
    }
    ok(&call.ops()?.whole_transaction(record, &call.caller).await?)
}

pub(crate) struct RecordName {
    topic: String,
    partition: i32,
    offset: Offset,
}

impl RecordName {
    pub(crate) fn of(query: &mut Query<'_>) -> Result<Self, ApiError> {
        let wrong = || ApiError::invalid("Name a record with topic, partition and offset.");
        let mut take = |name| query.take(name).map_err(ApiError::invalid)?.ok_or_else(wrong);
        let topic = take("topic")?;
        let partition = take("partition")?.parse();
        let offset = take("offset")?.parse();
        Ok(Self { topic, partition: partition.map_err(|_| wrong())?, offset: offset.map_err(|_| wrong())? })
    }
}

impl Ops {
    /// It needs Read on the record's topic, as Fetch does, and Describe on the transactional id (T-917).
    pub(crate) async fn whole_transaction(
        self: &Arc<Self>,
        record: RecordName,
        caller: &Caller,
    ) -> Result<WholeTransaction, ApiError> {
        let RecordName { topic, partition, offset } = record;
        caller.needs_on_topic(Operation::Read, &topic)?;
        let part = self.broker.catalog().part_id(&topic, partition);
        let part = part.ok_or_else(|| ApiError::unknown(format!("There is no partition {topic}-{partition}.")))?;
        let timeline = self.timeline_of(part, offset, self.producer_of(part, offset).await?)?;
        if !caller.may(Operation::Describe, ResourceType::TransactionalId, timeline.id.as_str()) {
            return Err(ApiError::forbidden("You need the Describe permission on this record's transactional id."));
        }
        let ops = Arc::clone(self);
        let caller = caller.clone();
        blocking(move || ops.describe_whole(&timeline, &caller)).await.map_err(ApiError::internal)
    }

    async fn producer_of(&self, part: PartitionId, offset: Offset) -> Result<i64, ApiError> {
        let log = self.broker.reader().readable_with_acknowledged(part).await?;
        let broker = Arc::clone(&self.broker);
        let absent = || ApiError::unknown("There is no record at this offset.");
        if !(log.published.log_start..log.published.high_watermark).contains(&offset) {
            return Err(absent());
        }
        let heads = blocking(move || broker.reader().batch_heads(&log, &(offset..offset + 1), 1))
            .await
            .map_err(ApiError::internal)?;
        match heads?.pop().ok_or_else(absent)?.header {
            header if header.is_control() => {
                Err(ApiError::unknown("This offset is a marker. Name a record before it."))
            }
            header if header.is_transactional() => Ok(header.producer_id),
            _ => Err(ApiError::unknown("This record was written without a transaction.")),
        }
    }

    fn timeline_of(&self, part: PartitionId, offset: Offset, producer_id: i64) -> Result<Timeline, ApiError> {
        let off = || ApiError::conflict("The broker keeps no history of transactions, because its console is off.");
        let wrote = |timeline: &Timeline| {
            timeline.producer.id == producer_id
                && timeline.parts.iter().any(|it| it.part == part && it.offsets.contains(&offset))
        };
        self.history.as_ref().ok_or_else(off)?.timelines(1, wrote).pop().ok_or_else(|| {
            ApiError::unknown(
                "The history no longer holds this record's transaction. \
                 oncelog consume --by-transaction shows its records in this partition.",
            )
        })
    }

    /// This function blocks.
    fn describe_whole(&self, timeline: &Timeline, caller: &Caller) -> WholeTransaction {
        let catalog = self.broker.catalog();
        let mut heads_left = MAX_HEADS;
        let place = |part| named(&catalog, part).filter(|_| is_visible(&caller.permissions, &catalog, part));
        let may_read = |it: &TopicPartition| caller.may(Operation::Read, ResourceType::Topic, &it.topic);
        let written = |here: &InPartition| {
            let TopicPartition { topic, partition } = place(here.part).filter(may_read)?;
            let ranges = self.ranges(here, timeline.producer.id, &mut heads_left).unwrap_or_default();
            let first_offset = here.offsets.start;
            let last_offset = here.offsets.end - 1;
            Some(WrittenPartition { topic, partition, records: here.records, first_offset, last_offset, ranges })
        };
        let with_records = || timeline.parts.iter().filter(|here| here.records > 0);
        let mut partitions: Vec<_> = with_records().filter_map(written).collect();
        partitions.sort_by(|one, other| (&one.topic, one.partition).cmp(&(&other.topic, other.partition)));
        let groups = timeline.groups.iter().filter(|entry| caller.sees_group(entry.group.as_str()));
        let offsets = groups.flat_map(|entry| entry.offsets.iter().map(move |staged| (&entry.group, *staged)));
        let offsets = offsets.filter_map(|(group, (part, offset))| {
            Some(SentOffset { group_id: group.to_string(), location: place(part)?, offset })
        });
        let offsets: Vec<_> = offsets.collect();
        let staged: usize = timeline.groups.iter().map(|entry| entry.offsets.len()).sum();
        // The history learns of a decision before it is stored, but of the last marker only afterwards.
        let state = match timeline.decided.filter(|_| timeline.finished_us.is_some()).map(|end| end.outcome) {
            Some(Outcome::Commit) => "committed",
            Some(Outcome::Abort) => "aborted",
            None => "open",
        };
        WholeTransaction {
            transactional_id: timeline.id.to_string(),
            producer_id: timeline.producer.id,
            producer_epoch: timeline.producer.epoch,
            state: state.to_owned(),
            began_unix_ms: timeline.began_wall_ms,
            is_complete: timeline.is_whole && partitions.len() == with_records().count() && offsets.len() == staged,
            partitions,
            offsets,
        }
    }

    /// An unreadable partition costs only its ranges. The runtime has reported the error.
    fn ranges(
        &self,
        here: &InPartition,
        producer_id: i64,
        heads_left: &mut usize,
    ) -> Result<Option<Vec<[Offset; 2]>>, Refusal> {
        if here.records == here.offsets.end - here.offsets.start {
            return Ok(Some(vec![[here.offsets.start, here.offsets.end - 1]]));
        }
        let Some(log) = self.broker.reader().readable_now(here.part).filter(|_| *heads_left > 0) else {
            return Ok(None);
        };
        let heads = self.broker.reader().batch_heads(&log?, &here.offsets, *heads_left)?;
        *heads_left = heads_left.saturating_sub(heads.len());
        let mut ranges: Vec<[Offset; 2]> = Vec::new();
        for header in heads.iter().map(|head| head.header).filter(|header| header.producer_id == producer_id) {
            match ranges.last_mut() {
                Some([_, last]) if *last + 1 == header.base_offset => *last = header.last_offset(),
                Some(_) | None => ranges.push([header.base_offset, header.last_offset()]),
            }
        }
        let found: i64 = ranges.iter().map(|[first, last]| last - first + 1).sum();
        Ok((found == here.records).then_some(ranges))
    }
}
