//! ListOffsets (key 2, versions 1 to 8).

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::list_offsets_request::ListOffsetsPartition;
use kafka_protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use kafka_protocol::messages::{ListOffsetsRequest, ListOffsetsResponse};

use super::codes::Codes;
use super::join::join_all;
use super::service::Reply;
use super::{Call, Ctx};
use crate::engine::access::Operation;
use crate::engine::fetch::{Isolation, ReadBounds, check_leader_epoch};
use crate::engine::{Offset, PartitionId, Refusal};
use crate::runtime::readable::{Readable, bounds, whole_bounds};
use crate::runtime::reading::TimestampMatch;

/// Answers one request.
pub(super) async fn answer(ctx: &Ctx, call: &Call) -> Reply {
    let request: ListOffsetsRequest = match call.decode() {
        Ok(request) => request,
        Err(reply) => return reply,
    };
    let isolation = Isolation::of(request.isolation_level);
    let repeated = repeated(&request);
    let catalog = ctx.broker.catalog();
    let wishes = request.topics.iter().flat_map(|topic| {
        let known = call.rights(ctx).topic(Operation::Describe, &topic.name).map(|()| catalog.topic(&topic.name));
        let repeated = repeated.get(topic.name.as_str());
        topic.partitions.iter().map(move |partition| {
            let index = partition.partition_index;
            let is_repeated = repeated.is_some_and(|repeated| repeated.contains(&index));
            (known.map(|topic| topic?.part(index)), partition, is_repeated)
        })
    });
    let found = wishes.map(async |(part, partition, is_repeated)| {
        let part = part?;
        let wish = wish(partition, call.version, is_repeated)?;
        let part = part.ok_or(Refusal::UnknownTopicOrPartition)?;
        OffsetTarget { ctx, part, isolation: isolation?, leader_epoch: partition.current_leader_epoch }.find(wish).await
    });
    let found = join_all(found.collect()).await;
    call.encode(&response(ctx, call, request, found))
}

/// Partitions named more than once, by topic (T-528).
fn repeated(request: &ListOffsetsRequest) -> BTreeMap<&str, BTreeSet<i32>> {
    let mut seen: BTreeMap<&str, BTreeSet<i32>> = BTreeMap::new();
    let mut repeated: BTreeMap<&str, BTreeSet<i32>> = BTreeMap::new();
    for topic in &request.topics {
        let seen = seen.entry(topic.name.as_str()).or_default();
        let again = topic.partitions.iter().map(|partition| partition.partition_index);
        let again: BTreeSet<i32> = again.filter(|index| !seen.insert(*index)).collect();
        if !again.is_empty() {
            repeated.entry(topic.name.as_str()).or_default().extend(again);
        }
    }
    repeated
}

/// What is looked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OffsetQuery {
    /// The end of what this reader may have (T-520).
    Latest,
    /// The first offset; without tiers it is the first one here, too (T-521, T-523).
    Earliest,
    /// The largest timestamp (T-522).
    MaxTimestamp,
    /// The first record no earlier than this (T-526).
    AtOrAfter(i64),
}

fn wish(partition: &ListOffsetsPartition, version: i16, is_repeated: bool) -> Result<OffsetQuery, Refusal> {
    match partition.timestamp {
        _ if is_repeated => Err(Refusal::InvalidRequest),
        -1 => Ok(OffsetQuery::Latest),
        -2 => Ok(OffsetQuery::Earliest),
        -3 if version >= 7 => Ok(OffsetQuery::MaxTimestamp),
        -4 if version >= 8 => Ok(OffsetQuery::Earliest),
        timestamp if timestamp >= 0 => Ok(OffsetQuery::AtOrAfter(timestamp)),
        _ => Err(Refusal::UnsupportedVersion),
    }
}

/// An offset, its timestamp and its leader epoch; -1 for what there is not.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ListedOffset {
    offset: Offset,
    timestamp: i64,
    leader_epoch: i32,
}

impl From<TimestampMatch> for ListedOffset {
    fn from(found: TimestampMatch) -> Self {
        match found {
            Some(found) => Self { offset: found.offset, timestamp: found.timestamp, leader_epoch: found.leader_epoch },
            None => Self { offset: -1, timestamp: -1, leader_epoch: -1 },
        }
    }
}

/// One partition of the request.
struct OffsetTarget<'a> {
    ctx: &'a Ctx,
    part: PartitionId,
    isolation: Isolation,
    leader_epoch: i32,
}

/// How often it is looked again when the log start moves beyond what was just read.
const MAX_ATTEMPTS: u32 = 3;

impl OffsetTarget<'_> {
    async fn find(&self, wish: OffsetQuery) -> Result<ListedOffset, Refusal> {
        for _ in 0..MAX_ATTEMPTS {
            match self.try_find(wish).await {
                Err(Refusal::OffsetOutOfRange) => {}
                looked => return looked,
            }
        }
        // No client expects to be out of the range that it asks for, and this code has it come again.
        Err(Refusal::KafkaStorageError)
    }

    async fn try_find(&self, wish: OffsetQuery) -> Result<ListedOffset, Refusal> {
        let broker = &self.ctx.broker;
        let readable = broker.readable(self.part).await?;
        check_leader_epoch(self.leader_epoch, broker.identity().incarnation)?;
        let view = &readable.published;
        let bounds = match wish {
            OffsetQuery::Latest | OffsetQuery::MaxTimestamp => whole_bounds(view)?,
            OffsetQuery::Earliest | OffsetQuery::AtOrAfter(_) => bounds(view)?,
        };
        let within = bounds.log_start..bounds.limit(self.isolation);
        match wish {
            OffsetQuery::Latest => Ok(ListedOffset {
                offset: within.end,
                timestamp: -1,
                leader_epoch: self.latest_epoch(&readable, &bounds),
            }),
            OffsetQuery::Earliest => {
                let epoch = if bounds.log_start < bounds.high_watermark {
                    broker.epoch_at(&readable, bounds.log_start).await?
                } else {
                    Some(self.latest_epoch(&readable, &bounds))
                };
                Ok(ListedOffset { offset: bounds.log_start, timestamp: -1, leader_epoch: epoch.unwrap_or(-1) })
            }
            OffsetQuery::MaxTimestamp => broker.find_latest_time(&readable, within).await.map(ListedOffset::from),
            OffsetQuery::AtOrAfter(timestamp) => {
                let found = broker.find_time(&readable, timestamp, within).await?;
                if found.is_none() {
                    // Of a damaged partition it is not known whether there is a later one.
                    whole_bounds(view)?;
                }
                Ok(ListedOffset::from(found))
            }
        }
    }

    /// The epoch of the last record; ours while there is none. Not ours in any case: a client that comes back with an
    /// epoch in which nothing was written would be told that its log has parted from this one (F-731).
    fn latest_epoch(&self, readable: &Readable, bounds: &ReadBounds) -> i32 {
        readable.epoch_end(self.ctx.broker.identity().incarnation, i32::MAX, bounds.high_watermark).0
    }
}

fn response(
    ctx: &Ctx,
    call: &Call,
    request: ListOffsetsRequest,
    found: Vec<Result<ListedOffset, Refusal>>,
) -> ListOffsetsResponse {
    let mut codes = Codes::new(ctx, call);
    let mut found = found.into_iter();
    let topics = request.topics.into_iter().map(|topic| {
        let asked = topic.partitions.iter().zip(&mut found);
        let partitions = asked.map(|(asked, found)| {
            let answer = ListOffsetsPartitionResponse::default().with_partition_index(asked.partition_index);
            match found {
                // Versions before 4 have no field for the epoch.
                Ok(found) => answer
                    .with_offset(found.offset)
                    .with_timestamp(found.timestamp)
                    .with_leader_epoch(if call.version >= 4 { found.leader_epoch } else { -1 }),
                Err(refusal) => answer.with_error_code(codes.of(Some(refusal))),
            }
        });
        ListOffsetsTopicResponse::default().with_partitions(partitions.collect()).with_name(topic.name)
    });
    ListOffsetsResponse::default().with_topics(topics.collect())
}

#[cfg(test)]
mod tests;
