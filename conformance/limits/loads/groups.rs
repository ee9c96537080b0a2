//! Offsets, and the members of all types of group.

use kafka_protocol::messages::streams_group_heartbeat_request::Endpoint;
use kafka_protocol::messages::*;

use super::{POLICY_VIOLATION, first_error, name, topics, until_refused};
use crate::host::Host;
use crate::raw::streams;
use crate::raw::txn::Member;
use crate::raw::{Client, text};

pub(super) fn offsets(host: &Host, metadata_bytes: usize) {
    use offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
    let partition = |index| {
        OffsetCommitRequestPartition::default()
            .with_partition_index(index)
            .with_committed_metadata(Some(text(&"x".repeat(metadata_bytes))))
    };
    let topic = |(name, _, count): super::Topic| {
        OffsetCommitRequestTopic::default()
            .with_name(text(&name).into())
            .with_partitions((0..count).map(partition).collect())
    };
    let request = OffsetCommitRequest::default().with_topics(topics(host, 500).into_iter().map(topic).collect());
    until_refused(host, 1, |client, number| {
        client.call(8, &request.clone().with_group_id(text(&name(number, 0)).into())).topics[0].partitions[0].error_code
    });
}

pub(super) fn groups(host: &Host, name_bytes: usize) {
    let (topic, ..) = &topics(host, 1)[0];
    until_refused(host, 16, |client, number| {
        client.offset_commit(&name(number, name_bytes), &Member::default(), topic, 0, 1)
    });
}

/// Before version 4, a member joins with its first request.
fn join_request(group: &str, metadata_bytes: usize) -> JoinGroupRequest {
    let protocol = join_group_request::JoinGroupRequestProtocol::default()
        .with_name(text("p"))
        .with_metadata(vec![0; metadata_bytes].into());
    let request = JoinGroupRequest::default().with_group_id(text(group).into()).with_protocol_type(text("other"));
    request.with_session_timeout_ms(600_000).with_rebalance_timeout_ms(600_000).with_protocols(vec![protocol])
}

pub(super) fn members(host: &Host, bytes: usize) {
    until_refused(host, 8, |client, number| {
        let joined = client.call(3, &join_request(&name(number, 0), bytes));
        if joined.error_code != 0 {
            return joined.error_code;
        }
        let own = sync_group_request::SyncGroupRequestAssignment::default().with_member_id(joined.member_id.clone());
        let sync =
            SyncGroupRequest::default().with_group_id(text(&name(number, 0)).into()).with_member_id(joined.member_id);
        let sync = sync
            .with_generation_id(joined.generation_id)
            .with_assignments(vec![own.with_assignment(vec![0; bytes].into())]);
        client.call(3, &sync).error_code
    });
}

pub(super) fn rebalance(host: &Host) {
    assert_eq!(host.connect().call(3, &join_request("waiting", 1)).error_code, 0);
    let join = |_| {
        let mut client = host.connect();
        client.send(3, &join_request("waiting", 60 << 10));
        client
    };
    let _waiting: Vec<Client> = (0..300).map(join).collect();
    until_refused(host, 1, |client, number| client.call(3, &join_request(&name(number, 0), 60 << 10)).error_code);
}

fn joining(group: usize, member: usize, topics: impl Iterator<Item = String>) -> ConsumerGroupHeartbeatRequest {
    let request = ConsumerGroupHeartbeatRequest::default().with_group_id(text(&name(group, 0)).into());
    let request = request.with_member_id(text(&name(member, 0))).with_rebalance_timeout_ms(600_000);
    request
        .with_subscribed_topic_names(Some(topics.map(|name| text(&name).into()).collect()))
        .with_topic_partitions(Some(Vec::new()))
}

pub(super) fn consumers(host: &Host) {
    let (topic, ..) = &topics(host, 100)[0];
    until_refused(host, 4, |client, number| {
        client.call(1, &joining(0, number, [topic.clone()].into_iter())).error_code
    });
}

pub(super) fn subscriptions(host: &Host) {
    until_refused(host, 4, |client, number| {
        client.call(1, &joining(0, number, (number..).take(5_000).map(|topic| name(topic, 90)))).error_code
    });
}

pub(super) fn patterns(host: &Host) {
    until_refused(host, 1, |client, number| {
        client.call(1, &joining(number, 0, [].into_iter()).with_subscribed_topic_regex(Some(text("n.*")))).error_code
    });
}

pub(super) fn late_topic(host: &Host) {
    let (mut client, join) = (host.connect(), |group| joining(group, 0, [name(0, 0)].into_iter()));
    let epochs: Vec<i32> = (0..1_000).map(|group| client.call(1, &join(group)).member_epoch).collect();
    topics(host, 2_000);
    let codes = epochs
        .iter()
        .enumerate()
        .map(|(group, epoch)| client.call(1, &join(group).with_member_epoch(*epoch)).error_code);
    assert_eq!(codes.max(), Some(POLICY_VIOLATION));
}

/// Each group has a topology of 2,000 sources, which do not exist.
pub(super) fn topologies(host: &Host) {
    until_refused(host, 4, |client, number| {
        let subtopology = |at| streams::reading(&format!("{at}"), &name(at, 90));
        client.call(1, &streams::join(&name(number, 0), "m", (0..2_000).map(subtopology).collect())).error_code
    });
}

/// The threads of one group each have a process and an endpoint, and so get all endpoints with each join. They join
/// one at a time, because the broker closes a connection when too many such responses wait for memory.
pub(super) fn stream_threads(host: &Host) {
    let (topic, ..) = &topics(host, 100)[0];
    until_refused(host, 1, |client, number| {
        let mut join = streams::join(&name(0, 0), &name(number, 0), vec![streams::reading("0", topic)]);
        join.user_endpoint = Some(Endpoint::default().with_host(name(number, 8_000).into()).with_port(1));
        client.call(1, &join).error_code
    });
}

fn share_join(client: &mut Client, group: usize, member: usize) -> i16 {
    let request = ShareGroupHeartbeatRequest::default()
        .with_group_id(text(&name(group, 0)).into())
        .with_member_id(text(&name(member, 0)));
    client.call(1, &request.with_subscribed_topic_names(Some(vec![text(&name(0, 0)).into()]))).error_code
}

pub(super) fn share_members(host: &Host) {
    until_refused(host, 4, |client, number| share_join(client, number / 1_000, number));
}

/// The sessions end with their connection.
pub(super) fn share_sessions(host: &Host) {
    use share_fetch_request::{FetchPartition, FetchTopic};
    let (_, id, count) = topics(host, 1)[0];
    let partitions = (0..count).map(|index| FetchPartition::default().with_partition_index(index)).collect();
    let request = ShareFetchRequest::default()
        .with_topics(vec![FetchTopic::default().with_topic_id(id).with_partitions(partitions)]);
    until_refused(host, 1, |client, number| {
        let request =
            request.clone().with_group_id(Some(text(&name(number, 0)).into())).with_member_id(Some(text("m")));
        first_error([share_join(client, number, 0), client.call(1, &request.with_max_records(1)).error_code])
    });
}

pub(super) fn share_offsets(host: &Host) {
    use alter_share_group_offsets_request::{
        AlterShareGroupOffsetsRequestPartition as Partition, AlterShareGroupOffsetsRequestTopic as Topic,
    };
    let (topic, _, count) = &topics(host, 1)[0];
    let partitions = (0..*count).map(|index| Partition::default().with_partition_index(index)).collect();
    let request = AlterShareGroupOffsetsRequest::default()
        .with_topics(vec![Topic::default().with_topic_name(text(topic).into()).with_partitions(partitions)]);
    until_refused(host, 1, |client, number| {
        client.call(0, &request.clone().with_group_id(text(&name(number, 0)).into())).error_code
    });
}
