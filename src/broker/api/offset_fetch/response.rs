//! Encodes the OffsetFetch response, which has one group up to version 7 and a list of groups from version 8 on.

use kafka_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup as GroupResult, OffsetFetchResponsePartition as OnePartition,
    OffsetFetchResponsePartitions as PartitionOfMany, OffsetFetchResponseTopic as OneTopic,
    OffsetFetchResponseTopics as TopicOfMany,
};
use kafka_protocol::messages::{GroupId, OffsetFetchResponse, TopicName};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use oncelog_engine::coordinator::offsets::OffsetLookup;
use oncelog_engine::{Refusal, TopicKey};

use super::{BATCHED, GroupLookup, RefusedGroup, Topic};
use crate::api::convert;
use crate::api::ctx::Codes;

/// The entry for one partition, independent of the version.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct PartitionEntry {
    pub(super) index: i32,
    pub(super) offset: i64,
    pub(super) leader_epoch: i32,
    pub(super) metadata: String,
    pub(super) refusal: Option<Refusal>,
}

impl PartitionEntry {
    /// Builds the entry for a committed, absent or unstable offset (O-622, T-821).
    pub(super) fn of(index: i32, lookup: OffsetLookup) -> Self {
        match lookup {
            OffsetLookup::Absent => Self::without_offset(index, None),
            OffsetLookup::Unstable => Self::without_offset(index, Some(Refusal::UnstableOffsetCommit)),
            OffsetLookup::At(position) => Self {
                index,
                offset: position.offset,
                leader_epoch: position.leader_epoch,
                metadata: position.metadata,
                refusal: None,
            },
        }
    }

    fn without_offset(index: i32, refusal: Option<Refusal>) -> Self {
        Self { index, offset: -1, leader_epoch: -1, metadata: String::new(), refusal }
    }
}

pub(super) fn single_group(version: i16, found: GroupLookup, codes: &mut Codes<'_>) -> OffsetFetchResponse {
    let (topics, refusal) = entries(version, found.topics);
    let topics = topics.into_iter().chain(denied(found.denied)).map(|topic| {
        let entry = |entry: PartitionEntry| {
            OnePartition::default()
                .with_partition_index(entry.index)
                .with_committed_offset(entry.offset)
                .with_committed_leader_epoch(entry.leader_epoch)
                .with_metadata(Some(StrBytes::from_string(entry.metadata)))
                .with_error_code(codes.of(entry.refusal))
        };
        let (name, _) = name_and_id(&topic.key);
        OneTopic::default().with_name(name).with_partitions(topic.parts.into_iter().map(entry).collect())
    });
    let response = OffsetFetchResponse::default().with_topics(topics.collect());
    response.with_error_code(codes.of(refusal))
}

pub(super) fn batched_group(found: GroupLookup, codes: &mut Codes<'_>) -> GroupResult {
    let (topics, refusal) = entries(BATCHED, found.topics);
    let topics = topics.into_iter().chain(denied(found.denied)).map(|topic| {
        let entry = |entry: PartitionEntry| {
            PartitionOfMany::default()
                .with_partition_index(entry.index)
                .with_committed_offset(entry.offset)
                .with_committed_leader_epoch(entry.leader_epoch)
                .with_metadata(Some(StrBytes::from_string(entry.metadata)))
                .with_error_code(codes.of(entry.refusal))
        };
        let (name, id) = name_and_id(&topic.key);
        TopicOfMany::default()
            .with_name(name)
            .with_topic_id(id)
            .with_partitions(topic.parts.into_iter().map(entry).collect())
    });
    let result = GroupResult::default().with_group_id(GroupId(found.group)).with_topics(topics.collect());
    result.with_error_code(codes.of(refusal))
}

/// The field that the request's version lacks is empty.
fn name_and_id(key: &TopicKey) -> (TopicName, Uuid) {
    match key {
        TopicKey::Name(name) => (convert::topic(name), Uuid::nil()),
        TopicKey::Id(id) => (TopicName::default(), Uuid::from_bytes(id.0)),
    }
}

/// Returns a group's entries and its group-level error. Version 1 repeats that error on each partition, while later
/// versions report it once and list no partitions (O-621).
pub(super) fn entries(
    version: i16,
    topics: Result<Vec<Topic<(i32, OffsetLookup)>>, RefusedGroup>,
) -> (Vec<Topic<PartitionEntry>>, Option<Refusal>) {
    match topics {
        Ok(topics) => (each(topics, |(index, lookup)| PartitionEntry::of(index, lookup)), None),
        Err(RefusedGroup { refusal, requested }) if version < 2 => {
            (each(requested, |index| PartitionEntry::without_offset(index, Some(refusal))), None)
        }
        Err(RefusedGroup { refusal, .. }) => (Vec::new(), Some(refusal)),
    }
}

fn each<T>(topics: Vec<Topic<T>>, entry: impl Fn(T) -> PartitionEntry) -> Vec<Topic<PartitionEntry>> {
    let topic = |topic: Topic<T>| Topic { key: topic.key, parts: topic.parts.into_iter().map(&entry).collect() };
    topics.into_iter().map(topic).collect()
}

fn denied(topics: Vec<(Topic<i32>, Refusal)>) -> impl Iterator<Item = Topic<PartitionEntry>> {
    topics
        .into_iter()
        .flat_map(|(topic, refusal)| each(vec![topic], |index| PartitionEntry::without_offset(index, Some(refusal))))
}
