//! Groups of the consumer protocol (KIP-848) over the wire. `conformance/replay` compares each response with Kafka's.

use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
};
use oncelog_clock::Clock;
use oncelog_test_support::error_codes::{
    GROUP_AUTHORIZATION_FAILED, GROUP_ID_NOT_FOUND, GROUP_MAX_SIZE_REACHED, ILLEGAL_GENERATION,
    TOPIC_AUTHORIZATION_FAILED, UNKNOWN_MEMBER_ID, UNSUPPORTED_ASSIGNOR, UNSUPPORTED_VERSION,
};
use serde_json::json;

use crate::broker::TestBroker;
use crate::process::child::eventually;
use crate::process::serve_among;
use crate::raw::batch::Batch;
use crate::raw::txn::Member;
use crate::raw::{Client, http, text};
use crate::sign_in::SignIn;

pub(crate) fn beat(member: &str, epoch: i32) -> ConsumerGroupHeartbeatRequest {
    let request = ConsumerGroupHeartbeatRequest::default().with_group_id(text("g").into());
    request.with_member_id(text(member)).with_member_epoch(epoch)
}

pub(crate) fn joining(member: &str, topics: &[&str]) -> ConsumerGroupHeartbeatRequest {
    beat(member, 0)
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_names(Some(topics.iter().map(|topic| text(topic).into()).collect()))
        .with_topic_partitions(Some(Vec::new()))
}

/// The error code, the member epoch, and the partition numbers of all topics.
fn seen(response: &ConsumerGroupHeartbeatResponse) -> (i16, i32, Option<Vec<i32>>) {
    let topics = response.assignment.as_ref().map(|assignment| assignment.topic_partitions.iter());
    (response.error_code, response.member_epoch, topics.map(|all| all.flat_map(|one| one.partitions.clone()).collect()))
}

trait Heartbeats {
    fn beats(&mut self, request: &ConsumerGroupHeartbeatRequest) -> (i16, i32, Option<Vec<i32>>);

    /// Returns the error code, and the topics that are assigned in the group.
    fn assigned_topics(&mut self) -> (i16, Vec<String>);
}

impl Heartbeats for Client {
    fn beats(&mut self, request: &ConsumerGroupHeartbeatRequest) -> (i16, i32, Option<Vec<i32>>) {
        seen(&self.call(1, request))
    }

    fn assigned_topics(&mut self) -> (i16, Vec<String>) {
        let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![text("g").into()]);
        let group = self.call(1, &request).groups.remove(0);
        let topics = group.members.iter().flat_map(|member| &member.assignment.topic_partitions);
        (group.error_code, topics.map(|topic| topic.topic_name.to_string()).collect())
    }
}

#[test]
fn a_handover_survives_crashes_and_fences_the_old_owner() {
    let mut broker = TestBroker::start();
    let mut client = broker.connect();
    client.create_topic("t", 2);
    let first = client.call(1, &joining("a", &["t"]));
    assert_eq!(seen(&first), (0, 2, Some(vec![0, 1])));
    let kept = TopicPartitions::default().with_topic_id(first.assignment.unwrap().topic_partitions[0].topic_id);
    for (request, expected) in [
        (joining("b", &["t"]), (0, 3, Some(vec![]))),
        (beat("a", 2), (0, 2, Some(vec![0]))),
        (beat("b", 3), (0, 3, None)),
        (beat("a", 2).with_topic_partitions(Some(vec![kept.with_partitions(vec![0])])), (0, 3, None)),
        (beat("b", 3), (0, 3, Some(vec![1]))),
    ] {
        assert_eq!(client.beats(&request), expected, "G-582 {request:?}");
        broker.crash();
        broker.start_again(|_| {});
        client = broker.connect();
    }
    let producer = client.owner("x");
    assert_eq!(client.add_offsets("x", producer, "g"), 0);
    for (id, generation, part, expected) in [
        ("a", 2, 1, ILLEGAL_GENERATION),
        ("b", 2, 1, ILLEGAL_GENERATION),
        ("c", 3, 1, UNKNOWN_MEMBER_ID),
        ("a", 2, 0, 0),
    ] {
        let member = Member { generation, id: id.to_owned(), instance: None };
        assert_eq!(
            client.txn_offset_commit("x", producer, "g", &member, ("t", part, 7)),
            expected,
            "T-245 {id} {part}"
        );
    }
    client.end_txn_surely("x", producer, true);
    assert_eq!([0, 1].map(|part| client.offset_fetch("g", "t", part, true)), [(0, 7), (0, -1)]);
}

#[test]
fn operators_see_members_and_lag_until_the_session_ends() {
    let clock = Clock::manual(Batch::plain(1).timestamp);
    let broker =
        TestBroker::on(|config| config.groups.consumer_session_timeout_ms = 9_000, |parts| parts.clock = clock.clone());
    let mut client = broker.connect();
    client.create_topic("t", 2);
    client.produce("t", 1, None, &Batch::plain(4));
    assert_eq!(client.call(1, &joining("a", &["t"])).heartbeat_interval_ms, 3_000, "a third of the session");
    client.beats(&joining("b", &["t"]));

    let console = broker.running().console.unwrap();
    let group = http::request(console, "GET /v1/groups/g", &["Host: localhost:1"], "").json();
    let shown = ["group_type", "state", "assignor", "generation", "lag_stable"].map(|name| group[name].clone());
    assert_eq!(json!(shown), json!(["consumer", "Reconciling", "uniform", 3, 4]));
    assert_eq!(group["members"][0]["partitions"], json!([["t", [0, 1]]]));
    assert_eq!(client.list_groups(5, &[], &["Consumer"]), [["g", "consumer", "Reconciling", "consumer"]]);
    let metrics =
        String::from_utf8(http::request(broker.admin(), "GET /metrics", &["Host: localhost"], "").bytes()).unwrap();
    for line in [
        "oncelog_groups{state=\"reconciling\"} 1",
        "oncelog_group_members 2",
        "oncelog_group_lag_records{group=\"g\",to=\"watermark\"} 4",
    ] {
        assert!(metrics.lines().any(|one| one == line), "{line} is not in\n{metrics}");
    }
    let mut show = std::process::Command::new(env!("CARGO_BIN_EXE_oncelog"));
    show.args(["group", "show", "g", "--bootstrap", &broker.address().to_string()]);
    let said = oncelog_test_support::child::run(&mut show).stdout;
    assert!(["Reconciling", "uniform", "raw"].iter().all(|word| said.contains(word)), "{said}");

    clock.advance(9_000);
    eventually("an empty group", || client.list_groups(5, &["Empty"], &[]).pop());
    assert_eq!(client.beats(&beat("a", 2)).0, UNKNOWN_MEMBER_ID, "G-534");
}

#[test]
fn a_pattern_matches_only_what_the_member_may_describe() {
    let server = serve_among(
        &[],
        &[
            ("ONCELOG_LISTENERS__EXTERNAL__PROTOCOL", "SASL_PLAINTEXT"),
            ("ONCELOG_USERS", "admin:secret,alice:secret,bob:secret"),
            ("ONCELOG_ACL__ENABLED", "true"),
            ("ONCELOG_ACL__SUPER_USERS", "User:admin"),
            ("ONCELOG_ACLS", "allow alice Read group g; allow alice Read topic open; allow alice Read topic later"),
        ],
    );
    let [mut admin, mut alice, mut bob] =
        ["admin", "alice", "bob"].map(|user| server.connect().signed_in("PLAIN", user, "secret"));
    // There are more topics than are matched at once.
    (0..20).for_each(|n| assert_eq!(admin.create_topic(&format!("hidden{n}"), 1), 0));
    admin.create_topic("open", 1);
    let everything = |member| joining(member, &[]).with_subscribed_topic_regex(Some(text(".*")));
    assert_eq!(bob.beats(&everything("b")).0, GROUP_AUTHORIZATION_FAILED, "S-921");
    assert_eq!(alice.beats(&joining("a", &["open", "hidden0"])).0, TOPIC_AUTHORIZATION_FAILED, "S-921");
    assert_eq!(alice.beats(&everything("a")), (0, 2, Some(vec![0])), "G-542");
    admin.create_topic("later", 1);
    assert_eq!(alice.beats(&beat("a", 2)), (0, 3, Some(vec![0, 0])));
    assert_eq!(alice.assigned_topics(), (0, vec!["later".to_owned(), "open".to_owned()]));

    // What another member may see is not shared with this one.
    assert_eq!(admin.beats(&everything("root")).2.map(|parts| parts.len()), Some(20));
    assert_eq!(alice.beats(&beat("a", 3)), (0, 4, None));
    assert_eq!(
        (alice.assigned_topics(), bob.assigned_topics()),
        ((TOPIC_AUTHORIZATION_FAILED, vec![]), (GROUP_AUTHORIZATION_FAILED, vec![])),
        "S-919"
    );
}

#[test]
fn the_brokers_settings_limit_assignors_members_and_migration() {
    let broker = TestBroker::with(|config| {
        (config.groups.consumer_assignors, config.groups.consumer_max_size) = (vec!["range".to_owned()], Some(1));
        config.groups.consumer_migration_policy = oncelog_config::MigrationPolicy::Disabled;
    });
    let mut client = broker.connect();
    client.create_topic("t", 1);
    let with = |member, assignor| joining(member, &["t"]).with_server_assignor(Some(text(assignor)));
    assert_eq!(client.beats(&with("a", "uniform")).0, UNSUPPORTED_ASSIGNOR);
    assert_eq!(client.beats(&with("a", "range")).0, 0);
    assert_eq!(client.beats(&with("b", "range")).0, GROUP_MAX_SIZE_REACHED);
    client.join("classic", "consumer", &crate::raw::groups::reads("t"));
    assert_eq!(client.beats(&with("a", "range").with_group_id(text("classic").into())).0, GROUP_ID_NOT_FOUND);
}

#[test]
fn the_protocol_can_be_switched_off() {
    let broker = TestBroker::with(|config| config.groups.protocols = vec!["classic".to_owned()]);
    let refused = broker.connect().call(1, &joining("a", &["t"]));
    assert_eq!(refused.error_code, UNSUPPORTED_VERSION);
    assert!(refused.error_message.unwrap().contains("groups.protocols"));
}
