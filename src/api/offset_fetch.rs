//! OffsetFetch (O-621 to O-632, T-821, T-822).

mod show;

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::{OffsetFetchRequest, TopicName};
use kafka_protocol::protocol::StrBytes;

use super::ctx::{Call, Ctx};
use super::rights::{Rights, Verdict, split};
use super::service::Reply;
use super::words;
use crate::engine::access::{Operation, ResourceType};
use crate::engine::catalog::Catalog;
use crate::engine::coordinator::offsets::OffsetLookup;
use crate::engine::{GroupId, PartitionId, Refusal};

/// First version that asks for many groups at once (O-631).
pub(super) const BATCHED: i16 = 8;

/// What is asked of one group; `None` for every partition it has an offset of (O-625).
struct GroupQuery {
    group: StrBytes,
    topics: Option<Vec<Topic<i32>>>,
}

/// What one group is answered.
struct GroupLookup {
    group: StrBytes,
    topics: Result<Vec<Topic<(i32, OffsetLookup)>>, RefusedGroup>,
    /// The named topics that the principal may not describe.
    denied: Vec<(Topic<i32>, Refusal)>,
}

/// A group that is refused, and what was asked of it: version 1 has no other place for the code than the partitions
/// (O-621).
struct RefusedGroup {
    refusal: Refusal,
    asked: Vec<Topic<i32>>,
}

/// A topic, and what is asked or known of its partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Topic<T> {
    name: TopicName,
    parts: Vec<T>,
}

pub(super) async fn answer(ctx: &Ctx, call: &Call) -> Reply {
    let request: OffsetFetchRequest = match call.decode() {
        Ok(request) => request,
        Err(reply) => return reply,
    };
    let require_stable = request.require_stable;
    let mut asked = BTreeSet::new();
    let mut found = Vec::new();
    let rights = call.rights(ctx);
    for question in questions(call.version, request) {
        let first = asked.insert(question.group.clone());
        found.push(match rights.group(Operation::Describe, &question.group) {
            Err(refusal) => refused(question, refusal),
            Ok(()) if first => look_up(ctx, rights, question, require_stable).await,
            // A group's second entry would tell its offsets once more, and a thousandth a thousand times.
            Ok(()) => refused(question, Refusal::InvalidRequest),
        });
    }
    show::show(ctx, call, found)
}

/// Whether every group and topic that the request names may be described (T-914).
pub(super) fn authorize_all(rights: Rights<'_>, version: i16, request: OffsetFetchRequest) -> Verdict {
    questions(version, request).iter().try_for_each(|question| {
        rights.group(Operation::Describe, &question.group)?;
        question.topics.iter().flatten().try_for_each(|topic| rights.topic(Operation::Describe, &topic.name))
    })
}

fn refused(question: GroupQuery, refusal: Refusal) -> GroupLookup {
    let asked = question.topics.unwrap_or_default();
    GroupLookup { group: question.group, topics: Err(RefusedGroup { refusal, asked }), denied: Vec::new() }
}

fn questions(version: i16, request: OffsetFetchRequest) -> Vec<GroupQuery> {
    if version < BATCHED {
        let topic = |topic: kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic| Topic {
            name: topic.name,
            parts: topic.partition_indexes,
        };
        let topics = request.topics.map(|topics| distinct(topics.into_iter().map(topic)));
        return vec![GroupQuery { group: request.group_id.0, topics }];
    }
    let topic = |topic: kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopics| Topic {
        name: topic.name,
        parts: topic.partition_indexes,
    };
    let group = |group: kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup| GroupQuery {
        group: group.group_id.0,
        topics: group.topics.map(|topics| distinct(topics.into_iter().map(topic))),
    };
    request.groups.into_iter().map(group).collect()
}

/// Each partition once: four bytes of a request could else be answered with all its metadata, again and again.
fn distinct(topics: impl Iterator<Item = Topic<i32>>) -> Vec<Topic<i32>> {
    let mut seen = BTreeSet::new();
    let once = |mut topic: Topic<i32>| {
        topic.parts.retain(|index| seen.insert((topic.name.clone(), *index)));
        topic
    };
    topics.map(once).collect()
}

async fn look_up(ctx: &Ctx, rights: Rights<'_>, question: GroupQuery, require_stable: bool) -> GroupLookup {
    let GroupQuery { group, topics } = question;
    let id = GroupId::from(group.as_str());
    let mut denied = Vec::new();
    let topics = match topics {
        None => {
            let seen = ctx.broker.fetch_offsets(id, None, require_stable).await;
            let is_shown = |topic: &Topic<_>| rights.may_describe(ResourceType::Topic, &topic.name);
            seen.map(|seen| all(&ctx.broker.catalog(), seen).into_iter().filter(is_shown).collect())
                .map_err(|refusal| RefusedGroup { refusal, asked: Vec::new() })
        }
        Some(mut asked) => {
            (asked, denied) = split(asked, |topic| rights.topic(Operation::Describe, &topic.name));
            let ids = resolve(&ctx.broker.catalog(), &asked);
            let known = ids.iter().flat_map(|topic| topic.parts.iter().filter_map(|(_, part)| *part)).collect();
            match ctx.broker.fetch_offsets(id, Some(known), require_stable).await {
                Ok(seen) => Ok(put_back(ids, seen)),
                Err(refusal) => Err(RefusedGroup { refusal, asked }),
            }
        }
    };
    GroupLookup { group, topics, denied }
}

/// Every partition with an offset, by topic. One that has none is there because a transaction carries its first: told
/// as unstable to those who ask for that, not at all to others (T-822 R).
fn all(catalog: &Catalog, seen: Vec<(PartitionId, OffsetLookup)>) -> Vec<Topic<(i32, OffsetLookup)>> {
    let seen = seen.into_iter().filter(|(_, seen)| *seen != OffsetLookup::Absent);
    let topics = words::by_topic(catalog, seen).into_iter();
    topics.map(|(name, parts)| Topic { name: words::topic(&name), parts: parts.into_iter().collect() }).collect()
}

/// The partitions that exist.
fn resolve(catalog: &Catalog, asked: &[Topic<i32>]) -> Vec<Topic<(i32, Option<PartitionId>)>> {
    let topic = |topic: &Topic<i32>| {
        let find = |index: &i32| (*index, catalog.part_id(&topic.name, *index));
        Topic { name: topic.name.clone(), parts: topic.parts.iter().map(find).collect() }
    };
    asked.iter().map(topic).collect()
}

/// What is known of each partition, in the order of the request; of one that does not exist, nothing (O-622).
fn put_back(
    asked: Vec<Topic<(i32, Option<PartitionId>)>>,
    seen: Vec<(PartitionId, OffsetLookup)>,
) -> Vec<Topic<(i32, OffsetLookup)>> {
    let mut seen: BTreeMap<PartitionId, OffsetLookup> = seen.into_iter().collect();
    let mut topic = |topic: Topic<(i32, Option<PartitionId>)>| {
        let mut known =
            |part: Option<PartitionId>| part.and_then(|part| seen.remove(&part)).unwrap_or(OffsetLookup::Absent);
        let parts = topic.parts.into_iter().map(|(index, part)| (index, known(part))).collect();
        Topic { name: topic.name, parts }
    };
    asked.into_iter().map(&mut topic).collect()
}

#[cfg(test)]
mod tests;
