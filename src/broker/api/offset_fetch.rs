//! OffsetFetch (O-621 to O-632, T-821, T-822).

mod response;

use std::sync::Arc;

use futures_util::future::join_all;
use kafka_protocol::messages::OffsetFetchRequest;
use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use kafka_protocol::protocol::StrBytes;

use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::catalog::Catalog;
use oncelog_engine::coordinator::diagnosis::GroupStatus;
use oncelog_engine::coordinator::offsets::OffsetLookup;
use oncelog_engine::{GroupId, MemberClaim, PartitionId, Refusal, SortedMap, SortedSet, TopicId, TopicKey};
use oncelog_wire::Api;

use super::convert;
use super::ctx::{Call, CloseConnection, Codes, Ctx, HandlerResult};
use super::large_responses::ListResponse;
use super::rights::{Rights, Verdict, split};
use super::topic_keys::Named;

/// The first version that fetches several groups at once (O-631).
pub(super) const BATCHED: i16 = 8;
/// This many groups are looked up together, so that they share a turn of the coordinator.
const GROUPS_PER_TURN: usize = 16;

/// The request for one group. Without `topics` it selects every partition that has an offset (O-625).
struct GroupQuery {
    group: StrBytes,
    member: Option<MemberClaim>,
    topics: Option<Vec<Topic<i32>>>,
}

/// The result for one group.
struct GroupLookup {
    group: StrBytes,
    topics: Result<Vec<Topic<(i32, OffsetLookup)>>, RefusedGroup>,
    /// The named topics that the principal may not describe, and unknown topic ids.
    denied: Vec<(Topic<i32>, Refusal)>,
}

/// A refused group and its requested partitions, which carry the error code in version 1 (O-621).
struct RefusedGroup {
    refusal: Refusal,
    requested: Vec<Topic<i32>>,
}

/// A topic with a query or a result for each partition.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Topic<T> {
    key: TopicKey,
    parts: Vec<T>,
}

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: OffsetFetchRequest = call.decode()?;
    let require_stable = request.require_stable;
    let wants_status = request.unknown_tagged_fields.contains_key(&GroupStatus::TAG);
    let mut requested = SortedSet::new();
    let mut list = ListResponse::new(ctx, call);
    let mut codes = Codes::new(ctx, call);
    let rights = call.rights(ctx);
    let queries = queries(call.version, request);
    let mut statuses = SortedMap::new();
    if wants_status {
        let visible = queries.iter().filter(|query| rights.may_describe(ResourceType::Group, &query.group));
        let ids = visible.take(GroupStatus::MAX_GROUPS).map(|query| GroupId::from(query.group.as_str())).collect();
        let found = Arc::clone(&ctx.broker).group_statuses(ids, rights.permissions().clone(), &ctx.config);
        statuses = Box::pin(found).await.unwrap_or_default();
    }
    let mut queries = queries.into_iter().peekable();
    while queries.peek().is_some() {
        let mut lookups = Vec::new();
        for query in queries.by_ref().take(GROUPS_PER_TURN) {
            if requested.is_empty() {
                call.trace_group(&query.group);
            }
            // A repeated group is refused, because each entry would add all its offsets to the response.
            let once = if requested.insert(query.group.clone()) { Ok(()) } else { Err(Refusal::InvalidRequest) };
            let verdict = rights.group(Operation::Describe, &query.group).and_then(|()| list.admit(0)).and(once);
            lookups.push(async move {
                match verdict {
                    Ok(()) => look_up(ctx, call, query, require_stable).await,
                    Err(refusal) => refused(query, refusal),
                }
            });
        }
        for mut found in join_all(lookups).await {
            if let Some(Err(refusal)) = found.topics.is_ok().then(|| list.admit(0)) {
                found = refused(GroupQuery { group: found.group, member: None, topics: None }, refusal);
            }
            let status = (wants_status && found.topics.is_ok()).then(|| statuses.remove(&GroupId::from(&*found.group)));
            let fields = status.flatten().into_iter().flat_map(|status| {
                let (details, lag) = (status.encode_details(), status.encode_lag());
                [(GroupStatus::TAG, status.encode()), (GroupStatus::DETAILS_TAG, details), (GroupStatus::LAG_TAG, lag)]
            });
            let fields = fields.map(|(tag, bytes)| (tag, bytes.into())).collect();
            if call.version < BATCHED {
                return call.encode(
                    &response::single_group(call.version, found, &mut codes).with_unknown_tagged_fields(fields),
                );
            }
            list.push(&response::batched_group(found, &mut codes).with_unknown_tagged_fields(fields))?;
        }
    }
    Ok(list.finish())
}

/// Returns the most memory that the offsets can take in the response.
pub(super) fn response_bytes(ctx: &Ctx, call: &Call) -> Result<usize, CloseConnection> {
    let partitions = |query: &GroupQuery| {
        query.topics.as_ref().map_or(usize::MAX, |topics| topics.iter().map(|topic| topic.parts.len()).sum())
    };
    let all = queries(call.version, call.decode()?).iter().map(partitions).fold(0, usize::saturating_add);
    Ok(all.saturating_mul(ctx.config.groups.offset_metadata_max_bytes.saturating_mul(2).saturating_add(256)))
}

/// Whether every group and topic that the request names may be described (T-914).
pub(super) fn authorize_all(
    catalog: &Catalog,
    rights: Rights<'_>,
    version: i16,
    request: OffsetFetchRequest,
) -> Verdict {
    let authorize = |topic: &Topic<i32>| Named::from(&topic.key).authorize(catalog, rights, Operation::Describe);
    queries(version, request).iter().try_for_each(|query| {
        rights.group(Operation::Describe, &query.group)?;
        query.topics.iter().flatten().try_for_each(authorize)
    })
}

fn refused(query: GroupQuery, refusal: Refusal) -> GroupLookup {
    let requested = query.topics.unwrap_or_default();
    GroupLookup { group: query.group, topics: Err(RefusedGroup { refusal, requested }), denied: Vec::new() }
}

fn queries(version: i16, request: OffsetFetchRequest) -> Vec<GroupQuery> {
    if version < BATCHED {
        let topic = |topic: OffsetFetchRequestTopic| Topic {
            key: TopicKey::Name(topic.name.as_str().into()),
            parts: topic.partition_indexes,
        };
        let topics = request.topics.map(|topics| distinct(topics.into_iter().map(topic)));
        return vec![GroupQuery { group: request.group_id.0, member: None, topics }];
    }
    let topic = |topic: OffsetFetchRequestTopics| Topic {
        key: match Api::OffsetFetch.names_topics_by_id(version) {
            true => TopicKey::Id(TopicId(topic.topic_id.into_bytes())),
            false => TopicKey::Name(topic.name.as_str().into()),
        },
        parts: topic.partition_indexes,
    };
    let group = |group: OffsetFetchRequestGroup| GroupQuery {
        group: group.group_id.0,
        member: member(group.member_id.unwrap_or_default(), group.member_epoch),
        topics: group.topics.map(|topics| distinct(topics.into_iter().map(topic))),
    };
    request.groups.into_iter().map(group).collect()
}

/// Tools and classic consumers name no member (O-627).
fn member(id: StrBytes, epoch: i32) -> Option<MemberClaim> {
    (!id.is_empty() || epoch >= 0).then(|| convert::claim(epoch, &id, None))
}

/// Removes duplicate partitions, because each four-byte entry would add the offset's metadata to the response.
fn distinct(topics: impl Iterator<Item = Topic<i32>>) -> Vec<Topic<i32>> {
    let mut seen = SortedSet::new();
    let once = |mut topic: Topic<i32>| {
        topic.parts.retain(|index| seen.insert((topic.key.clone(), *index)));
        topic
    };
    topics.map(once).collect()
}

async fn look_up(ctx: &Ctx, call: &Call, query: GroupQuery, require_stable: bool) -> GroupLookup {
    let rights = call.rights(ctx);
    let GroupQuery { group, member, topics } = query;
    let id = GroupId::from(group.as_str());
    let mut denied = Vec::new();
    let topics = match topics {
        None => {
            let seen = fetch(ctx, id, member, None, require_stable).await;
            let catalog = ctx.broker.catalog();
            let visible = |topic: Topic<_>| {
                let known = Named::from(&topic.key).lookup(&catalog)?;
                let key = if call.api.names_topics_by_id(call.version) { TopicKey::Id(known.id) } else { topic.key };
                rights.may_describe(ResourceType::Topic, known.name.as_str()).then_some(Topic { key, ..topic })
            };
            seen.map(|seen| all(&catalog, seen).into_iter().filter_map(visible).collect())
                .map_err(|refusal| RefusedGroup { refusal, requested: Vec::new() })
        }
        Some(mut requested) => {
            let catalog = ctx.broker.catalog();
            // An unknown name has no offsets, but an unknown id is an error (O-622, O-624).
            (requested, denied) = split(requested, |topic| match Named::from(&topic.key) {
                Named::ByName(name) => rights.topic(Operation::Describe, name),
                id @ Named::ById(_) => id.find(&catalog, rights, Operation::Describe).map(drop),
            });
            let ids = resolve(&catalog, &requested);
            let known = ids.iter().flat_map(|topic| topic.parts.iter().filter_map(|(_, part)| *part)).collect();
            match fetch(ctx, id, member, Some(known), require_stable).await {
                Ok(seen) => Ok(in_request_order(ids, seen)),
                Err(refusal) => Err(RefusedGroup { refusal, requested }),
            }
        }
    };
    GroupLookup { group, topics, denied }
}

async fn fetch(
    ctx: &Ctx,
    group: GroupId,
    member: Option<MemberClaim>,
    parts: Option<Vec<PartitionId>>,
    require_stable: bool,
) -> Result<Vec<(PartitionId, OffsetLookup)>, Refusal> {
    let mut found = ctx.broker.fetch_offsets(group.clone(), member, parts, require_stable).await?;
    if ctx.config.groups.offsets_skip_markers {
        Box::pin(ctx.broker.skip_markers(&group, &mut found)).await;
    }
    Ok(found)
}

/// Groups all offsets by topic. A partition whose first offset is still pending in a transaction is reported as
/// unstable with `require_stable`, and is otherwise omitted (T-822).
fn all(catalog: &Catalog, seen: Vec<(PartitionId, OffsetLookup)>) -> Vec<Topic<(i32, OffsetLookup)>> {
    let seen = seen.into_iter().filter(|(_, seen)| *seen != OffsetLookup::Absent);
    let topics = convert::by_topic(catalog, seen).into_iter();
    topics.map(|(name, parts)| Topic { key: TopicKey::Name(name), parts: parts.into_iter().collect() }).collect()
}

/// Looks up the id of each partition, which is `None` if it does not exist.
fn resolve(catalog: &Catalog, requested: &[Topic<i32>]) -> Vec<Topic<(i32, Option<PartitionId>)>> {
    let topic = |topic: &Topic<i32>| {
        let known = Named::from(&topic.key).lookup(catalog);
        let find = |index: &i32| (*index, known.and_then(|known| known.part(*index)));
        Topic { key: topic.key.clone(), parts: topic.parts.iter().map(find).collect() }
    };
    requested.iter().map(topic).collect()
}

/// Puts the offsets in request order. An unknown partition is reported as having no offset (O-622).
fn in_request_order(
    requested: Vec<Topic<(i32, Option<PartitionId>)>>,
    seen: Vec<(PartitionId, OffsetLookup)>,
) -> Vec<Topic<(i32, OffsetLookup)>> {
    let mut seen: SortedMap<PartitionId, OffsetLookup> = seen.into_iter().collect();
    let mut topic = |topic: Topic<(i32, Option<PartitionId>)>| {
        let mut known =
            |part: Option<PartitionId>| part.and_then(|part| seen.remove(&part)).unwrap_or(OffsetLookup::Absent);
        let parts = topic.parts.into_iter().map(|(index, part)| (index, known(part))).collect();
        Topic { key: topic.key, parts }
    };
    requested.into_iter().map(&mut topic).collect()
}

#[cfg(test)]
mod tests;
