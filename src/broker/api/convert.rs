//! Converts between the codec's types and the engine's. Values are copied, since a slice would keep its frame alive.

use bytes::Bytes;
use kafka_protocol::messages;
use kafka_protocol::protocol::StrBytes;

use oncelog_engine::catalog::Catalog;
use oncelog_engine::{InstanceId, MemberClaim, MemberId, PartitionId, Producer, SortedMap, TopicName};

pub(super) fn text(value: &str) -> StrBytes {
    StrBytes::from_string(value.to_owned())
}

pub(super) fn topic(name: &TopicName) -> messages::TopicName {
    messages::TopicName(text(name.as_str()))
}

/// Copies bytes that outlive their request.
pub(super) fn copied(slice: &Bytes) -> Bytes {
    Bytes::copy_from_slice(slice)
}

pub(super) fn member(id: &StrBytes) -> MemberId {
    MemberId::from(id.as_str())
}

pub(super) fn instance(id: Option<&StrBytes>) -> Option<InstanceId> {
    id.map(|id| InstanceId::from(id.as_str()))
}

pub(super) fn instance_text(id: Option<&InstanceId>) -> Option<StrBytes> {
    id.map(|id| text(id.as_str()))
}

pub(super) fn claim(generation: i32, member_id: &StrBytes, instance_id: Option<&StrBytes>) -> MemberClaim {
    MemberClaim { generation, member: member(member_id), instance: instance(instance_id) }
}

pub(super) fn producer(id: messages::ProducerId, epoch: i16) -> Producer {
    Producer { id: id.0, epoch }
}

/// Groups values by topic name and partition index. Partitions of deleted topics are omitted.
pub(super) fn by_topic<T>(
    catalog: &Catalog,
    parts: impl IntoIterator<Item = (PartitionId, T)>,
) -> SortedMap<TopicName, SortedMap<i32, T>> {
    let mut topics: SortedMap<TopicName, SortedMap<i32, T>> = SortedMap::new();
    for (part, value) in parts {
        if let Some((topic, index)) = catalog.part(part) {
            topics.entry(topic.name.clone()).or_default().insert(index, value);
        }
    }
    topics
}

#[cfg(test)]
pub(super) mod tests;
