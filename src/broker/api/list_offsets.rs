//! ListOffsets (key 2, versions 1 to 10).

use futures_util::future::join_all;
use kafka_protocol::messages::list_offsets_request::ListOffsetsPartition;
use kafka_protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use kafka_protocol::messages::{ListOffsetsRequest, ListOffsetsResponse};

use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::fetch::{Isolation, ReadBounds, check_leader_epoch};
use oncelog_engine::log::restore_gaps::UnusedOffsets;
use oncelog_engine::{Offset, PartitionId, Refusal, SortedMap, SortedSet, history};
use oncelog_runtime::owners::partition::readable::{ReadableLog, bounds, whole_bounds};
use oncelog_runtime::reading::log_reads::TimestampMatch;
use oncelog_wire::HISTORY_BEHIND_TAG;

use super::ctx::{Call, Codes, Ctx, HandlerResult};

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: ListOffsetsRequest = call.decode()?;
    let isolation = Isolation::of(request.isolation_level);
    // A history that cannot be written now is listed as it is, and the lookups report a broker that stops.
    let is_behind = names_history(ctx, call, &request) && Box::pin(ctx.broker.await_history()).await != Ok(true);
    let tells_behind = is_behind && request.unknown_tagged_fields.contains_key(&HISTORY_BEHIND_TAG);
    let repeated = repeated(&request);
    let catalog = ctx.broker.catalog();
    let queries = request.topics.iter().flat_map(|topic| {
        let known = call.rights(ctx).topic(Operation::Describe, &topic.name).map(|()| catalog.topic(&topic.name));
        let repeated = repeated.get(topic.name.as_str());
        topic.partitions.iter().map(move |partition| {
            let index = partition.partition_index;
            let is_repeated = repeated.is_some_and(|repeated| repeated.contains(&index));
            (known.map(|topic| topic?.part(index)), partition, is_repeated)
        })
    });
    let found = queries.map(async |(part, partition, is_repeated)| {
        let part = part?;
        let query = parse_query(partition, call.version, is_repeated)?;
        let part = part.ok_or(Refusal::UnknownTopicOrPartition)?;
        let target = OffsetTarget { ctx, part, isolation: isolation?, leader_epoch: partition.current_leader_epoch };
        let found = target.find(query).await?;
        if !call.is_own_command() {
            ctx.broker.reader().probe_lookup(part, (query == OffsetQuery::Latest).then_some(found.offset));
        }
        Ok(found)
    });
    let found = join_all(found).await;
    let mut response = response(ctx, call, request, found);
    let behind = response.topics.iter_mut().filter(|topic| tells_behind && topic.name.as_str() == history::TOPIC);
    for partition in behind.flat_map(|topic| &mut topic.partitions) {
        partition.unknown_tagged_fields.insert(HISTORY_BEHIND_TAG, bytes::Bytes::new());
    }
    call.encode(&response)
}

/// The end of the history includes every transaction that was decided before the request (T-635).
fn names_history(ctx: &Ctx, call: &Call, request: &ListOffsetsRequest) -> bool {
    request.topics.iter().any(|topic| topic.name.as_str() == history::TOPIC)
        && call.rights(ctx).allow(Operation::Read, ResourceType::Topic, history::TOPIC)
}

/// Returns the partitions that the request lists more than once, by topic (T-528).
fn repeated(request: &ListOffsetsRequest) -> SortedMap<&str, SortedSet<i32>> {
    let mut seen: SortedMap<&str, SortedSet<i32>> = SortedMap::new();
    let mut repeated: SortedMap<&str, SortedSet<i32>> = SortedMap::new();
    for topic in &request.topics {
        let seen = seen.entry(topic.name.as_str()).or_default();
        let again = topic.partitions.iter().map(|partition| partition.partition_index);
        let again: SortedSet<i32> = again.filter(|index| !seen.insert(*index)).collect();
        if !again.is_empty() {
            repeated.entry(topic.name.as_str()).or_default().extend(again);
        }
    }
    repeated
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OffsetQuery {
    /// The high watermark, or the last stable offset for `read_committed` (T-520).
    Latest,
    /// The log start offset. Without tiered storage it is also the earliest local offset (T-521, T-523).
    Earliest,
    /// The record with the largest timestamp (T-522).
    MaxTimestamp,
    /// The last offset in tiered storage, of which there is none (T-524).
    LatestTiered,
    /// The first record with at least this timestamp (T-526).
    AtOrAfter(i64),
}

fn parse_query(partition: &ListOffsetsPartition, version: i16, is_repeated: bool) -> Result<OffsetQuery, Refusal> {
    match partition.timestamp {
        _ if is_repeated => Err(Refusal::InvalidRequest),
        -1 => Ok(OffsetQuery::Latest),
        -2 => Ok(OffsetQuery::Earliest),
        -3 if version >= 7 => Ok(OffsetQuery::MaxTimestamp),
        -4 if version >= 8 => Ok(OffsetQuery::Earliest),
        -5 if version >= 9 => Ok(OffsetQuery::LatestTiered),
        timestamp if timestamp >= 0 => Ok(OffsetQuery::AtOrAfter(timestamp)),
        _ => Err(Refusal::UnsupportedVersion),
    }
}

/// The result for one partition. Absent values are -1.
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

/// How often a lookup is tried if the log start keeps moving past the data that it reads.
const MAX_ATTEMPTS: u32 = 3;

impl OffsetTarget<'_> {
    async fn find(&self, query: OffsetQuery) -> Result<ListedOffset, Refusal> {
        for _ in 0..MAX_ATTEMPTS {
            match self.try_find(query).await {
                Err(Refusal::OffsetOutOfRange) => {}
                result => return result,
            }
        }
        // Clients do not expect OFFSET_OUT_OF_RANGE from ListOffsets, but they retry on this code.
        Err(Refusal::KafkaStorageError)
    }

    async fn try_find(&self, query: OffsetQuery) -> Result<ListedOffset, Refusal> {
        let broker = &self.ctx.broker;
        let readable = match query {
            OffsetQuery::Earliest | OffsetQuery::LatestTiered => broker.reader().readable(self.part).await?,
            OffsetQuery::Latest | OffsetQuery::MaxTimestamp | OffsetQuery::AtOrAfter(_) => {
                broker.reader().readable_with_acknowledged(self.part).await?
            }
        };
        check_leader_epoch(self.leader_epoch, readable.leader_epoch())?;
        let view = &readable.published;
        let bounds = match query {
            OffsetQuery::Latest | OffsetQuery::MaxTimestamp => whole_bounds(view)?,
            OffsetQuery::Earliest | OffsetQuery::LatestTiered | OffsetQuery::AtOrAfter(_) => bounds(view)?,
        };
        let within = bounds.log_start..bounds.limit(self.isolation);
        match query {
            OffsetQuery::Latest => {
                Ok(ListedOffset { offset: within.end, timestamp: -1, leader_epoch: latest_epoch(&readable, &bounds) })
            }
            OffsetQuery::Earliest => {
                let epoch = if bounds.log_start < bounds.high_watermark {
                    broker.reader().epoch_at(&readable, bounds.log_start).await?
                } else {
                    Some(latest_epoch(&readable, &bounds))
                };
                Ok(ListedOffset { offset: bounds.log_start, timestamp: -1, leader_epoch: epoch.unwrap_or(-1) })
            }
            OffsetQuery::LatestTiered => Ok(ListedOffset::from(None)),
            OffsetQuery::MaxTimestamp => {
                broker.reader().find_latest_time(&readable, within).await.map(ListedOffset::from)
            }
            OffsetQuery::AtOrAfter(timestamp) => {
                let found = broker.reader().find_time(&readable, timestamp, within).await?;
                if found.is_none() {
                    // In a damaged partition, the record could be in the unreadable part.
                    whole_bounds(view)?;
                }
                Ok(ListedOffset::from(found))
            }
        }
    }
}

/// Returns the epoch of the last record, or the current epoch if there is none. A client that fetched with an epoch
/// in which nothing was written would get a diverging epoch in the response (F-731).
fn latest_epoch(readable: &ReadableLog, bounds: &ReadBounds) -> i32 {
    let (epoch, _) = readable.epoch_end(readable.leader_epoch(), i32::MAX, bounds.high_watermark);
    epoch
}

/// Returns the offsets that restores have left unused in a partition, if there are any.
fn unused(ctx: &Ctx, topic: &str, index: i32) -> Option<UnusedOffsets> {
    let log = ctx.broker.reader().readable_now(ctx.broker.catalog().part_id(topic, index)?)?.ok()?;
    Some(log.unused()).filter(|unused| !unused.is_empty())
}

fn response(
    ctx: &Ctx,
    call: &Call,
    request: ListOffsetsRequest,
    found: Vec<Result<ListedOffset, Refusal>>,
) -> ListOffsetsResponse {
    let mut codes = Codes::new(ctx, call);
    let mut found = found.into_iter();
    let wants_unused = request.unknown_tagged_fields.contains_key(&UnusedOffsets::TAG);
    let topics = request.topics.into_iter().map(|topic| {
        let requested = topic.partitions.iter().zip(&mut found);
        let partitions = requested.map(|(requested, found)| {
            let mut entry = ListOffsetsPartitionResponse::default().with_partition_index(requested.partition_index);
            if wants_unused
                && found.is_ok()
                && let Some(unused) = unused(ctx, &topic.name, requested.partition_index)
            {
                entry.unknown_tagged_fields.insert(UnusedOffsets::TAG, unused.encode().into());
            }
            match found {
                // Versions before 4 have no field for the epoch.
                Ok(found) => entry
                    .with_offset(found.offset)
                    .with_timestamp(found.timestamp)
                    .with_leader_epoch(if call.version >= 4 { found.leader_epoch } else { -1 }),
                Err(refusal) => entry.with_error_code(codes.of(Some(refusal))),
            }
        });
        ListOffsetsTopicResponse::default().with_partitions(partitions.collect()).with_name(topic.name)
    });
    ListOffsetsResponse::default().with_topics(topics.collect())
}

#[cfg(test)]
mod tests;
