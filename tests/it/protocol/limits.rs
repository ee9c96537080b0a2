//! The limits in bytes. `conformance/limits` tries them all in a real memory limit.

use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::{
    ConsumerGroupHeartbeatRequest, CreateTopicsRequest, DeleteTopicsRequest, DescribeConfigsRequest,
    DescribeGroupsRequest, OffsetFetchRequest, ShareGroupDescribeRequest, ShareGroupHeartbeatRequest,
};
use oncelog_clock::Clock;
use oncelog_test_support::error_codes::{GROUP_ID_NOT_FOUND, POLICY_VIOLATION, UNKNOWN_TOPIC_OR_PARTITION};

use crate::broker::TestBroker;
use crate::process::child::{Server, eventually};
use crate::process::serve_among;
use crate::raw::batch::{Batch, Pid};
use crate::raw::data::{Isolation, fetch_request};
use crate::raw::txn::Member;
use crate::raw::{Client, text};

fn with_one_mib(budget: &str) -> Server {
    serve_among(&[&format!("memory.{budget}=1048576"), "groups.initial_rebalance_delay_ms=0"], &[])
}

fn long(number: usize, bytes: usize) -> String {
    format!("{number}{}", "x".repeat(bytes))
}

fn consumer_joins(client: &mut Client, group: &str, member: &str, topics: Vec<String>) -> (i16, i32) {
    let request =
        ConsumerGroupHeartbeatRequest::default().with_group_id(text(group).into()).with_member_id(text(member));
    let names = Some(topics.iter().map(|name| text(name).into()).collect());
    let request = request.with_rebalance_timeout_ms(1).with_topic_partitions(Some(Vec::new()));
    let response = client.call(1, &request.with_subscribed_topic_names(names));
    (response.error_code, response.member_epoch)
}

fn share_joins(client: &mut Client, member: &str, topics: Vec<String>) -> i16 {
    let request = ShareGroupHeartbeatRequest::default().with_group_id(text("s").into()).with_member_id(text(member));
    client
        .call(1, &request.with_subscribed_topic_names(Some(topics.iter().map(|name| text(name).into()).collect())))
        .error_code
}

#[test]
fn each_kind_of_state_is_refused_at_its_limit_and_leaves_room_for_transactions() {
    type Grow = fn(&mut Client, usize) -> i16;
    let cases: [(&str, bool, Grow); 6] = [
        ("topics", true, |client, number| client.create_topic(&long(number, 1), 10)),
        ("topics", true, |client, number| {
            client.create_topic_with(&long(number, 1), 1, &[("retention.ms", &"0".repeat(30_000))])
        }),
        ("transactional_ids", true, |client, number| client.init_producer(Some(&long(number, 20_000)), 1_000).0),
        ("groups", true, |client, number| client.offset_commit(&long(number, 20_000), &Member::default(), "t", 0, 1)),
        ("groups", true, |client, number| {
            consumer_joins(client, "g", &long(number, 1), (0..200).map(|topic| long(topic, 200)).collect()).0
        }),
        ("groups", false, |client, number| {
            share_joins(client, &long(number, 1), (0..200).map(|topic| long(topic, 200)).collect())
        }),
    ];
    for (case, (kind, is_stored, grow)) in cases.into_iter().enumerate() {
        let mut server = with_one_mib("state_bytes");
        let mut client = server.connect();
        assert_eq!(client.create_topic("t", 1), 0);
        client.owner("id");
        let refused = (0..40).map(|number| (number, grow(&mut client, number))).find(|(_, code)| *code != 0);
        assert!(matches!(refused, Some((4.., POLICY_VIOLATION))), "case {case}: {refused:?}");
        eventually("the log line", || server.log().contains("memory.state_bytes").then_some(()));
        let used = |server: &Server| {
            eventually("a gauge", || server.metrics()?.remove(&format!("oncelog_state_bytes{{kind=\"{kind}\"}}")))
        };
        let before = used(&server);
        assert!((400_000.0..=700_000.0).contains(&before), "case {case}: {before}");
        server.kill();
        server.start_again();
        assert_eq!(used(&server), if is_stored { before } else { 0.0 }, "case {case} after a restart");
        let mut client = server.connect();
        let producer = client.owner("id");
        assert_eq!(client.add_partitions("id", producer, &[("t", 0)]), [0]);
        client.end_txn_surely("id", producer, true);
    }
}

#[test]
fn the_producers_of_all_partitions_share_a_limit() {
    let server = with_one_mib("state_bytes");
    let mut client = server.connect();
    assert_eq!(client.create_topic("t", 4), 0);
    let mut write = |number: i32| {
        let batch = Batch::idempotent(Pid { id: number.into(), epoch: 0 }, 0, 1);
        client.produce("t", number % 4, None, &batch).code
    };
    assert_eq!(
        (0..2_000).map(|number| (number, write(number))).find(|(_, code)| *code != 0),
        Some((1_024, POLICY_VIOLATION))
    );
}

#[test]
fn the_producers_of_an_idle_partition_expire_and_make_room() {
    let clock = Clock::manual(Batch::plain(1).timestamp);
    let broker = TestBroker::on(
        |config| {
            config.memory.state_bytes = 1 << 20;
            config.producers.id_expiration_ms = 8_000;
            config.durability = oncelog_config::Durability::Relaxed;
        },
        |parts| parts.clock = clock.clone(),
    );
    let mut client = broker.connect();
    assert_eq!((client.create_topic("idle", 1), client.create_topic("live", 1)), (0, 0));
    let mut write = |topic, id, sequence| {
        client.produce(topic, 0, None, &Batch::idempotent(Pid { id, epoch: 0 }, sequence, 1)).code
    };
    assert_eq!(write("live", 0, 0), 0);
    assert!((1..5_000).any(|id| write("idle", id, 0) == POLICY_VIOLATION));
    let mut sequence = 0;
    eventually("room for a second producer", || {
        clock.advance(100);
        sequence += 1;
        assert_eq!(write("live", 0, sequence), 0);
        (write("live", 9_999, 0) == 0).then_some(())
    });
}

#[test]
fn markers_cannot_make_partitions_remember_producers_without_limit() {
    let server = with_one_mib("state_bytes");
    let mut client = server.connect();
    assert_eq!((client.create_topic("t", 64), client.create_topic("unused", 1)), (0, 0));
    let all: Vec<_> = (0..64).map(|index| ("t", index)).collect();
    let mut abort = |number: usize, parts: &[(&str, i32)]| {
        let id = long(number, 1);
        let producer = client.owner(&id);
        let code = client.add_partitions(&id, producer, parts)[0];
        if code == 0 {
            client.end_txn_surely(&id, producer, false);
        }
        code
    };
    let refused = (0..40).map(|number| (number, abort(number, &all))).find(|(_, code)| *code != 0);
    assert!(matches!(refused, Some((20..=22, POLICY_VIOLATION))), "{refused:?}");
    assert_eq!(abort(0, &all), 0, "a known producer goes on");
    assert_eq!(abort(99, &[("unused", 0)]), 0, "every partition takes a first one");
}

#[test]
fn declarations_and_new_members_pass_when_stored_topics_exceed_the_limit() {
    let server = serve_among(&["memory.state_bytes=1048576", "create_topics=t:300"], &[]);
    let mut client = server.connect();
    assert_eq!(client.create_topic("more", 1), POLICY_VIOLATION);
    assert_eq!(consumer_joins(&mut client, "g", "m", vec!["t".to_owned()]).0, 0);
    assert_eq!(share_joins(&mut client, "m", vec!["t".to_owned()]), 0);
    assert_eq!(client.offset_commit("other", &Member::default(), "t", 299, 1), 0);
}

#[test]
fn a_new_topic_cannot_make_waiting_groups_outgrow_the_memory() {
    let server = with_one_mib("state_bytes");
    let mut client = server.connect();
    let join = |client: &mut Client, group| consumer_joins(client, &long(group, 1), "m", vec!["t".to_owned()]).0;
    (0..60).for_each(|group| assert_eq!(join(&mut client, group), 0));
    assert_eq!(client.create_topic("t", 100), 0);
    let codes: Vec<i16> = (0..60).map(|group| join(&mut client, group)).collect();
    assert_eq!((codes[0], codes[59]), (0, POLICY_VIOLATION));
    assert_eq!(client.delete_topic("t"), 0);
    assert_eq!(join(&mut client, 59), 0);
}

#[test]
fn a_response_that_is_a_product_ends_at_the_limit() {
    let server = with_one_mib("answer_bytes");
    let (mut client, names) = (server.connect(), || (0..1_500).map(|number| text(&long(number, 1))));
    let topic = CreatableTopic::default().with_num_partitions(1).with_replication_factor(1);
    let topics = names().map(|name| topic.clone().with_name(name.into())).collect();
    assert!(
        client
            .call(7, &CreateTopicsRequest::default().with_topics(topics))
            .topics
            .iter()
            .all(|one| one.error_code == 0)
    );
    let resource = DescribeConfigsResource::default().with_resource_type(2).with_configuration_keys(None);
    let resources = names().map(|name| resource.clone().with_resource_name(name));
    let request = DescribeConfigsRequest::default().with_resources(resources.collect());
    for version in [1, 4] {
        let mut codes: Vec<i16> = client.call(version, &request).results.iter().map(|one| one.error_code).collect();
        assert_eq!(codes.len(), 1_500);
        codes.dedup();
        assert_eq!(codes, [0, POLICY_VIOLATION]);
    }
    assert_eq!(client.create_topic("wide", 2_000), 0);
    let describe = ShareGroupDescribeRequest::default().with_group_ids(vec![text("s").into()]);
    for (members, expected) in [(0..10, 0), (10..70, POLICY_VIOLATION)] {
        members.for_each(|member| assert_eq!(share_joins(&mut client, &long(member, 1), vec!["wide".to_owned()]), 0));
        assert_eq!(client.call(1, &describe).groups[0].error_code, expected);
    }
}

#[test]
fn a_request_that_would_outgrow_the_memory_closes_its_connection() {
    let server = with_one_mib("decoding_bytes");
    for (count, bytes, fits) in [(1_500, 1, true), (1_700, 1, false), (20, 30_000, true), (25, 30_000, false)] {
        let request = DeleteTopicsRequest::default()
            .with_topic_names((0..count).map(|number| text(&long(number, bytes)).into()).collect());
        let results = server.connect().try_call(5, &request).map(|response| response.responses.len());
        assert_eq!(results.ok(), fits.then_some(count), "{count} names of {bytes} bytes");
    }
    eventually("the log line", || server.log().contains("memory.decoding_bytes").then_some(()));
}

#[test]
fn a_request_may_name_every_partition_that_exists() {
    let server = serve_among(&["memory.decoding_bytes=1048576", "create_topics=t:2000"], &[]);
    for (count, fits) in [(2_000, true), (2_500, false)] {
        let topic = OffsetFetchRequestTopic::default().with_name(text("t").into());
        let topics = Some(vec![topic.with_partition_indexes((0..count).collect())]);
        let request = OffsetFetchRequest::default().with_group_id(text("g").into()).with_topics(topics);
        assert_eq!(server.connect().try_call(5, &request).is_ok(), fits, "{count} partitions");
    }
}

/// One client does not read its large response, so the second one's request waits. The last one needs the whole budget.
#[test]
fn the_first_request_that_waits_for_response_memory_holds_no_budget() {
    let server = serve_among(&["memory.decoding_bytes=8388608", "memory.answer_bytes=1048576"], &[]);
    let describe = |count, bytes| {
        DescribeGroupsRequest::default().with_groups((0..count).map(|at| text(&long(at, bytes)).into()).collect())
    };
    let (mut slow, mut waiting, large) = (server.connect(), server.connect(), describe(250, 30_000));
    let metric = |name: &str| eventually("the metrics", || server.metrics()).remove(name).unwrap_or(0.0);
    let unread = slow.send(0, &large);
    eventually("the response", || (metric("oncelog_requests_total{api=\"DescribeGroups\"}") > 0.0).then_some(()));
    let read_before = metric("oncelog_request_queue_seconds_count");
    let queued = waiting.send(0, &describe(3_000, 1));
    eventually("the request", || (metric("oncelog_request_queue_seconds_count") > read_before).then_some(()));
    let names = (0..7_000).map(|number| text(&long(number, 1)).into()).collect();
    let deleted = server.connect().call(5, &DeleteTopicsRequest::default().with_topic_names(names));
    assert_eq!(deleted.responses.len(), 7_000);
    assert_eq!(slow.receive::<DescribeGroupsRequest>(unread).groups.len(), 250, "it was not closed for reading slowly");
    assert_eq!(waiting.receive::<DescribeGroupsRequest>(queued).groups.len(), 3_000);
}

/// The last request needs the whole budget, so it would wait for as long as any other kept a part.
#[test]
fn requests_that_wait_hold_no_budget() {
    let server = with_one_mib("decoding_bytes");
    let mut client = server.connect();
    assert_eq!(client.create_topic("t", 200), 0);
    client.join("g", "other", b"");
    let mut poll = fetch_request("t", 0, 0, Isolation::ReadCommitted).with_max_wait_ms(3_600_000).with_min_bytes(1);
    poll.topics[0].partitions =
        (0..200).map(|index| poll.topics[0].partitions[0].clone().with_partition(index)).collect();
    let mut join = Client::join_request("g", &Member::default()).with_protocol_type(text("other"));
    join = join.with_rebalance_timeout_ms(600_000);
    join.protocols[0].metadata = vec![0; 300_000].into();
    let mut waiting = Vec::new();
    for number in 0..40 {
        let mut other = server.connect();
        if number % 4 == 0 {
            other.send(3, &join)
        } else {
            other.send(12, &poll)
        };
        waiting.push(other);
        let names: Vec<String> = (0..900).map(|number| long(number, 1)).collect();
        assert_eq!(client.describe_groups(5, &names.iter().map(String::as_str).collect::<Vec<_>>()).groups.len(), 900);
    }
    assert_eq!(client.describe_groups(5, &["g"]).groups[0].members.len(), 11, "the joins are waiting");
    assert_eq!(client.produce("t", 0, None, &Batch::plain(1)).code, 0);
}

#[test]
fn deletions_that_take_several_turns_answer_every_entry() {
    let server = serve_among(&[], &[]);
    let mut client = server.connect();
    let names = ["a", "missing", "b", "c"];
    ["a", "b", "c"].into_iter().for_each(|name| assert_eq!(client.create_topic(name, 600), 0));
    let request = DeleteTopicsRequest::default().with_topic_names(names.map(|name| text(name).into()).into());
    let mut results: Vec<_> = client
        .call(5, &request)
        .responses
        .into_iter()
        .map(|one| (one.name.unwrap().to_string(), one.error_code))
        .collect();
    results.sort();
    assert_eq!(
        results,
        [("a", 0), ("b", 0), ("c", 0), ("missing", UNKNOWN_TOPIC_OR_PARTITION)]
            .map(|(name, code)| (name.to_owned(), code))
    );
    assert_eq!(client.create_topic("t", 1), 0);
    let groups: Vec<String> = (0..600).map(|number| long(number, 1)).collect();
    groups
        .iter()
        .step_by(50)
        .for_each(|group| assert_eq!(client.offset_commit(group, &Member::default(), "t", 0, 1), 0));
    let mut expected: Vec<_> = groups
        .iter()
        .enumerate()
        .map(|(number, group)| (group.clone(), if number % 50 == 0 { 0 } else { GROUP_ID_NOT_FOUND }))
        .collect();
    expected.sort();
    assert_eq!(client.delete_groups(2, &groups.iter().map(String::as_str).collect::<Vec<_>>()), expected);
}
