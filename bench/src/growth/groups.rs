//! The work with groups, their members and their offsets.

use kafka_protocol::messages::*;

use super::logs::create;
use super::{Measured, all_right, names};
use crate::child::Server;
use crate::raw::batch::Batch;
use crate::raw::streams::{self, StreamThread};
use crate::raw::{Client, text};

/// Each group commits an offset. All are then listed, described and deleted.
pub(super) fn groups(server: &Server, count: usize) -> Measured<'_> {
    Box::new(move || {
        let (mut client, names) = (server.connect(), names(count));
        assert_eq!(client.create_topic("t", 1), 0);
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        all_right(names.iter().map(|name| client.offset_commit(name, &Default::default(), "t", 0, 1)));
        assert_eq!(
            (client.list_groups(5, &[], &[]).len(), client.describe_groups(5, &names).groups.len()),
            (count, count)
        );
        all_right(client.delete_groups(2, &names).into_iter().map(|(_, code)| code));
    })
}

/// Groups commit and fetch the offsets of a hundred partitions, whose topic is then deleted.
pub(super) fn offsets(server: &Server, count: usize) -> Measured<'_> {
    use offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
    Box::new(move || {
        let mut client = server.connect();
        assert_eq!(client.create_topic("t", 100), 0);
        let partitions =
            (0..100).map(|index| OffsetCommitRequestPartition::default().with_partition_index(index)).collect();
        let topics = vec![OffsetCommitRequestTopic::default().with_name(text("t").into()).with_partitions(partitions)];
        for group in names(count / 100) {
            let committed = client.call(
                8,
                &OffsetCommitRequest::default().with_group_id(text(&group).into()).with_topics(topics.clone()),
            );
            all_right(committed.topics[0].partitions.iter().map(|partition| partition.error_code));
            let fetched =
                client.call(7, &OffsetFetchRequest::default().with_group_id(text(&group).into()).with_topics(None));
            assert_eq!(fetched.topics[0].partitions.len(), 100);
        }
        assert_eq!(client.delete_topic("t"), 0);
    })
}

/// A member of the consumer protocol, as its next heartbeat.
struct Consumer(ConsumerGroupHeartbeatRequest);

impl Consumer {
    fn join(client: &mut Client, name: &str, pattern: Option<&str>) -> Self {
        let request =
            ConsumerGroupHeartbeatRequest::default().with_group_id(text("g").into()).with_member_id(text(name));
        let request = request.with_rebalance_timeout_ms(600_000).with_topic_partitions(Some(Vec::new()));
        let names = pattern.is_none().then(|| vec![text("t").into()]);
        let mut consumer =
            Self(request.with_subscribed_topic_names(names).with_subscribed_topic_regex(pattern.map(text)));
        consumer.beat(client);
        (consumer.0.subscribed_topic_names, consumer.0.subscribed_topic_regex) = (None, None);
        consumer
    }

    fn beat(&mut self, client: &mut Client) {
        let response = client.call(1, &self.0);
        assert_eq!(response.error_code, 0);
        self.0.member_epoch = response.member_epoch;
        let owned = |topic: consumer_group_heartbeat_response::TopicPartitions| {
            consumer_group_heartbeat_request::TopicPartitions::default()
                .with_topic_id(topic.topic_id)
                .with_partitions(topic.partitions)
        };
        self.0.topic_partitions =
            response.assignment.map(|assigned| assigned.topic_partitions.into_iter().map(owned).collect());
    }
}

fn rounds(client: &mut Client, consumers: &mut [Consumer]) {
    (0..3).for_each(|_| consumers.iter_mut().for_each(|consumer| consumer.beat(client)));
}

fn share_beat(client: &mut Client, group: &str, member: &str, epoch: i32) -> i32 {
    let request = ShareGroupHeartbeatRequest::default().with_group_id(text(group).into()).with_member_id(text(member));
    let names = (epoch == 0).then(|| vec![text("t").into()]);
    let response = client.call(1, &request.with_member_epoch(epoch).with_subscribed_topic_names(names));
    assert_eq!(response.error_code, 0);
    response.member_epoch
}

/// A consumer group with a partition for each member gets ten more, and all move to their targets. A share group of the
/// same size sends heartbeats.
pub(super) fn members(server: &Server, count: usize) -> Measured<'_> {
    let (mut client, names) = (server.connect(), names(count));
    assert_eq!(client.create_topic("t", i32::try_from(count).unwrap()), 0);
    let mut consumers: Vec<_> = names.iter().map(|name| Consumer::join(&mut client, name, None)).collect();
    let mut epochs: Vec<_> = names.iter().map(|name| share_beat(&mut client, "s", name, 0)).collect();
    rounds(&mut client, &mut consumers);
    Box::new(move || {
        for number in 0..10 {
            consumers.push(Consumer::join(&mut client, &format!("new-{number}"), None));
            rounds(&mut client, &mut consumers);
            names.iter().zip(&mut epochs).for_each(|(name, epoch)| *epoch = share_beat(&mut client, "s", name, *epoch));
        }
    })
}

/// A streams group with two tasks and a standby for each member gets ten more, and all move to their targets.
pub(super) fn stream_threads(server: &Server, count: usize) -> Measured<'_> {
    const GROUP_RESOURCE: i8 = 32;
    let mut client = server.connect();
    assert_eq!(client.create_topic("t", i32::try_from(count).unwrap()), 0);
    assert_eq!(client.alter_keys((GROUP_RESOURCE, "g"), &[("streams.num.standby.replicas", 0, Some("1"))]), 0);
    let join = |client: &mut Client, name: &str| {
        let mut thread = StreamThread { request: streams::join("g", name, streams::counting("t")) };
        thread.beat(client);
        thread
    };
    let rounds = |client: &mut Client, threads: &mut [StreamThread]| {
        (0..3).for_each(|_| threads.iter_mut().for_each(|thread| drop(thread.beat(client))));
    };
    let mut threads: Vec<_> = names(count).iter().map(|name| join(&mut client, name)).collect();
    rounds(&mut client, &mut threads);
    Box::new(move || {
        for number in 0..10 {
            threads.push(join(&mut client, &format!("new-{number}")));
            rounds(&mut client, &mut threads);
        }
    })
}

/// A classic group, whose members have a connection each, rebalances ten times.
pub(super) fn classic_members(server: &Server, count: usize) -> Measured<'_> {
    let protocol = join_group_request::JoinGroupRequestProtocol::default().with_name(text("p"));
    let join = JoinGroupRequest::default().with_group_id(text("g").into()).with_protocol_type(text("other"));
    let join = join.with_session_timeout_ms(600_000).with_rebalance_timeout_ms(600_000);
    let join = join.with_protocols(vec![protocol]);
    let with_id = |_| {
        let mut client = server.connect();
        let id = client.call(5, &join).member_id;
        (client, join.clone().with_member_id(id))
    };
    let mut members: Vec<_> = (0..count).map(with_id).collect();
    Box::new(move || {
        for round in 0..10 {
            members.iter_mut().for_each(|(_, join)| join.protocols[0].metadata = vec![round].into());
            let sent: Vec<_> = members.iter_mut().map(|(client, join)| client.send(5, join)).collect();
            let sync = |((client, _), sent): (&mut (Client, _), _)| {
                let joined = client.receive::<JoinGroupRequest>(sent);
                let sync = SyncGroupRequest::default().with_group_id(text("g").into());
                client.send(3, &sync.with_member_id(joined.member_id).with_generation_id(joined.generation_id))
            };
            let sent: Vec<_> = members.iter_mut().zip(sent).map(sync).collect();
            let synced =
                members.iter_mut().zip(sent).map(|((client, _), sent)| client.receive::<SyncGroupRequest>(sent));
            all_right(synced.map(|synced| synced.error_code));
        }
    })
}

/// As many members as there are topics subscribe to all by a pattern. Ten topics are then created, one at a time.
pub(super) fn patterns(server: &Server, count: usize) -> Measured<'_> {
    let (mut client, names) = (server.connect(), names(count));
    create(&mut client, &names);
    let mut consumers: Vec<_> = names.iter().map(|name| Consumer::join(&mut client, name, Some("n.*"))).collect();
    rounds(&mut client, &mut consumers);
    Box::new(move || {
        for number in 0..10 {
            assert_eq!(client.create_topic(&format!("new-{number}"), 1), 0);
            rounds(&mut client, &mut consumers);
        }
    })
}

/// Each group gets a member, which fetches and accepts ten records one by one, and keeps its session.
pub(super) fn share_groups(server: &Server, count: usize) -> Measured<'_> {
    use share_fetch_request::{AcknowledgementBatch, FetchPartition, FetchTopic};
    let mut client = server.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    all_right((0..10).map(|_| client.produce("t", 0, None, &Batch::plain(1)).code));
    let topic = FetchTopic::default()
        .with_topic_id(client.call(12, &MetadataRequest::default().with_topics(None)).topics[0].topic_id);
    Box::new(move || {
        for group in names(count) {
            assert_eq!(client.alter_keys((32, &group), &[("share.auto.offset.reset", 0, Some("earliest"))]), 0);
            share_beat(&mut client, &group, "m", 0);
            let request =
                ShareFetchRequest::default().with_group_id(Some(text(&group).into())).with_member_id(Some(text("m")));
            for epoch in 0..10 {
                let accepted = AcknowledgementBatch::default()
                    .with_first_offset((epoch - 1).into())
                    .with_last_offset((epoch - 1).into());
                let acks = (epoch > 0).then(|| accepted.with_acknowledge_types(vec![1])).into_iter().collect();
                let topics = vec![
                    topic.clone().with_partitions(vec![FetchPartition::default().with_acknowledgement_batches(acks)]),
                ];
                let fetched = client
                    .call(1, &request.clone().with_share_session_epoch(epoch).with_max_records(1).with_topics(topics));
                let first = fetched.responses[0].partitions[0].acquired_records.first().map(|run| run.first_offset);
                assert_eq!(first, Some(epoch.into()), "{group}: {fetched:?}");
            }
        }
    })
}
