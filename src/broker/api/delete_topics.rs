//! DeleteTopics (20), by name or by id.

use kafka_protocol::messages::delete_topics_response::DeletableTopicResult;
use kafka_protocol::messages::{DeleteTopicsRequest, DeleteTopicsResponse, TopicName as WireName};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::catalog::Catalog;
use oncelog_engine::{Refusal, SortedMap, TopicId, TopicName};
use oncelog_runtime::messages::TopicKey;

use super::convert::topic as wire_name;
use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::rights::{DENIED, Rights, Verdict, split};

#[cfg(test)]
mod tests;

const DUPLICATE: &str = "Duplicate topic.";

/// A topic as the request names it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum DeleteTarget {
    Name(WireName),
    Id(TopicId),
    /// The entry has both a name and an id, or neither.
    Invalid(Option<WireName>, TopicId),
}

/// The request's timeout is ignored, because the topics are deleted before the response is sent.
pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: DeleteTopicsRequest = call.decode()?;
    let catalog = ctx.broker.catalog();
    let rights = call.rights(ctx);
    // Denied entries are removed first. Finding duplicates among them would reveal which name belongs to which id.
    let (allowed, denied) = split(named(request), |named| authorize(rights, &catalog, named));
    let (valid, mut refused) = split_invalid(allowed, &catalog);
    let results = delete(ctx, call, valid.iter().map(|(key, _)| key.clone()).collect()).await;
    let mut codes = Codes::new(ctx, call);
    let mut responses = Vec::with_capacity(valid.len() + refused.len());
    for ((_, named), result) in valid.into_iter().zip(results) {
        responses.push(match result {
            Ok((id, name)) => topic_result(Some(wire_name(&name)), id),
            Err(refusal) => error_result(named, codes.of(Some(refusal)), reason(refusal, ctx.broker.is_disk_full())),
        });
    }
    let mut denied_once = SortedMap::new();
    for (named, why) in denied {
        if denied_once.insert(named.clone(), why).is_some() {
            refused.insert(named, DUPLICATE);
        }
    }
    for (named, (refusal, name)) in denied_once.into_iter().filter(|(named, _)| !refused.contains_key(named)) {
        let mut result = error_result(named, codes.of(Some(refusal)), reason(refusal, false));
        result.name = result.name.or(name);
        responses.push(result);
    }
    for (named, message) in refused {
        responses.push(error_result(named, codes.of(Some(Refusal::InvalidRequest)), message));
    }
    call.encode(&DeleteTopicsResponse::default().with_responses(responses))
}

/// Authorizes one entry (S-905). Describe alone reveals whether the topic exists, and the name of a topic id.
fn authorize(rights: Rights<'_>, catalog: &Catalog, named: &DeleteTarget) -> Result<(), (Refusal, Option<WireName>)> {
    if rights.allow_on_cluster(Operation::Delete) {
        return Ok(());
    }
    let nameless = |refusal| (refusal, None);
    match named {
        DeleteTarget::Name(name) => {
            rights.topic(Operation::Describe, name).map_err(nameless)?;
            catalog.topic(name).ok_or((Refusal::UnknownTopicOrPartition, None))?;
            rights.topic(Operation::Delete, name).map_err(nameless)
        }
        DeleteTarget::Id(id) => {
            rights.topic_ids().map_err(nameless)?;
            let name = &catalog.topic_by_id(*id).ok_or((Refusal::UnknownTopicId, None))?.name;
            let visible_name = || rights.may_describe(ResourceType::Topic, name.as_str()).then(|| wire_name(name));
            rights.topic(Operation::Delete, name.as_str()).map_err(|refusal| (refusal, visible_name()))
        }
        DeleteTarget::Invalid(..) => Ok(()),
    }
}

/// Whether every topic of the request may be deleted.
pub(super) fn authorize_all(catalog: &Catalog, rights: Rights<'_>, request: DeleteTopicsRequest) -> Verdict {
    named(request).iter().try_for_each(|named| authorize(rights, catalog, named).map_err(|(refusal, _)| refusal))
}

type Deleted = Result<(TopicId, TopicName), Refusal>;

async fn delete(ctx: &Ctx, call: &Call, keys: Vec<TopicKey>) -> Vec<Deleted> {
    let count = keys.len();
    if count == 0 {
        return Vec::new();
    }
    if !ctx.config.topics.allow_delete {
        // Older versions do not know TOPIC_DELETION_DISABLED.
        let refusal = if call.version < 3 { Refusal::InvalidRequest } else { Refusal::TopicDeletionDisabled };
        return vec![Err(refusal); count];
    }
    // Admin clients do not expect coordinator errors here, but they can retry REQUEST_TIMED_OUT.
    ctx.broker
        .delete_topics(&call.author(), keys)
        .await
        .unwrap_or_else(|_stopping| vec![Err(Refusal::RequestTimedOut); count])
}

/// Versions below 6 list names. Later versions list names or ids.
fn named(request: DeleteTopicsRequest) -> Vec<DeleteTarget> {
    let by_name = request.topic_names.into_iter().map(DeleteTarget::Name);
    let by_either = request.topics.into_iter().map(|topic| {
        let id = TopicId(topic.topic_id.into_bytes());
        match topic.name {
            Some(name) if topic.topic_id.is_nil() => DeleteTarget::Name(name),
            None if !topic.topic_id.is_nil() => DeleteTarget::Id(id),
            name => DeleteTarget::Invalid(name, id),
        }
    });
    by_name.chain(by_either).collect()
}

type InvalidTargets = SortedMap<DeleteTarget, &'static str>;

/// Separates the topics to delete, in request order, from the invalid entries. A topic that appears twice, by name or
/// by id, is not deleted, and each distinct entry for it gets one error (M-231).
fn split_invalid(all: Vec<DeleteTarget>, catalog: &Catalog) -> (Vec<(TopicKey, DeleteTarget)>, InvalidTargets) {
    let same = |named: &DeleteTarget| match named {
        DeleteTarget::Name(name) => {
            catalog.topic(name).map_or_else(|| named.clone(), |topic| DeleteTarget::Id(topic.id))
        }
        DeleteTarget::Id(_) | DeleteTarget::Invalid(..) => named.clone(),
    };
    let mut times: SortedMap<DeleteTarget, usize> = SortedMap::new();
    for named in &all {
        *times.entry(same(named)).or_default() += 1;
    }
    let mut valid = Vec::new();
    let mut refused = InvalidTargets::new();
    for named in all {
        let key = match &named {
            DeleteTarget::Invalid(..) => Err("Specify either the topic name or the topic id."),
            DeleteTarget::Name(_) | DeleteTarget::Id(_) if times.get(&same(&named)) != Some(&1) => Err(DUPLICATE),
            DeleteTarget::Name(name) => Ok(TopicKey::Name(TopicName::from(name.as_str()))),
            DeleteTarget::Id(id) => Ok(TopicKey::Id(*id)),
        };
        match key {
            Ok(key) => valid.push((key, named)),
            Err(message) => drop(refused.insert(named, message)),
        }
    }
    (valid, refused)
}

fn reason(refusal: Refusal, full: bool) -> &'static str {
    if refusal == Refusal::UnknownTopicOrPartition || refusal == Refusal::UnknownTopicId {
        "There is no such topic."
    } else if refusal == Refusal::InvalidRequest {
        "Internal topics cannot be deleted, except for __transactions with transactions.history = false."
    } else if refusal == Refusal::TopicDeletionDisabled {
        "Topic deletion is disabled."
    } else if refusal == Refusal::TopicAuthorizationFailed {
        DENIED
    } else if full {
        "The disk is full, so the deletion cannot be stored."
    } else {
        "The broker cannot delete topics at present."
    }
}

fn topic_result(name: Option<WireName>, id: TopicId) -> DeletableTopicResult {
    DeletableTopicResult::default().with_name(name).with_topic_id(Uuid::from_bytes(id.0))
}

fn error_result(named: DeleteTarget, code: i16, message: &'static str) -> DeletableTopicResult {
    let nil = TopicId([0; 16]);
    let topic_result = match named {
        DeleteTarget::Name(name) => topic_result(Some(name), nil),
        DeleteTarget::Id(id) => topic_result(None, id),
        DeleteTarget::Invalid(name, id) => topic_result(name, id),
    };
    topic_result.with_error_code(code).with_error_message(Some(StrBytes::from_static_str(message)))
}
