//! Streams groups (KIP-1071) over the wire. `conformance/replay` compares each response with Kafka's.

mod topologies;

use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::streams_group_heartbeat_request::{TaskIds, TaskOffset};
use kafka_protocol::messages::{CreateAclsRequest, StreamsGroupDescribeRequest};
use oncelog_engine::access::{Operation, PatternType, Permission, ResourceType};
use oncelog_test_support::error_codes::{
    GROUP_AUTHORIZATION_FAILED, GROUP_ID_NOT_FOUND, ILLEGAL_GENERATION, INCONSISTENT_GROUP_PROTOCOL, INVALID_REQUEST,
    TOPIC_AUTHORIZATION_FAILED, UNSUPPORTED_VERSION,
};
use serde_json::json;

use crate::broker::TestBroker;
use crate::commands::topic_and_group::{told, told_json};
use crate::console::fields;
use crate::raw::batch::Batch;
use crate::raw::groups::reads;
use crate::raw::streams::{StreamThread, counting, join, reading};
use crate::raw::txn::Member;
use crate::raw::{Client, text};
use crate::transactions::operators::series;

const GROUP_RESOURCE: i8 = 32;

fn thread(client: &mut Client, name: &str) -> StreamThread {
    let mut thread = StreamThread { request: join("g", name, counting("t")) };
    thread.beat(client);
    thread
}

fn settle(client: &mut Client, threads: &mut [StreamThread]) {
    (0..4).for_each(|_| threads.iter_mut().for_each(|thread| drop(thread.beat(client))));
}

/// Two threads, each with a task of both subtopologies, and a standby.
fn running() -> (TestBroker, Client, [StreamThread; 2]) {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 2), 0);
    assert_eq!(client.alter_keys((GROUP_RESOURCE, "g"), &[("streams.num.standby.replicas", 0, Some("1"))]), 0);
    let mut threads = ["a", "b"].map(|name| thread(&mut client, name));
    settle(&mut client, &mut threads);
    assert_eq!(threads.each_ref().map(StreamThread::tasks), ["0_0 1_0 (1_1)", "0_1 1_1 (1_0)"]);
    (broker, client, threads)
}

#[test]
fn the_answer_to_a_join_has_tasks_for_the_topics_that_it_has_created() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 2), 0);
    assert_eq!(thread(&mut client, "a").tasks(), "0_0 0_1 1_0 1_1");
    assert_eq!(client.given_to("changelog"), [("cleanup.policy".to_owned(), "compact".to_owned())]);
    assert_eq!(client.list_groups(5, &[], &["Streams"]), [["g", "streams", "Stable", "streams"].map(str::to_owned)]);
}

#[test]
fn reported_tasks_are_refused_only_where_kafka_refuses_them() {
    let (_broker, mut client, [first, _]) = running();
    let epoch = first.request.member_epoch;
    for (member_epoch, subtopology, partition, code) in [
        (epoch, "1", 1, 0),
        (epoch, "0", 0, 0),
        (epoch, "7", 0, INVALID_REQUEST),
        (epoch, "1", -1, INVALID_REQUEST),
        (-1, "1", -1, 0),
    ] {
        let warmup = TaskIds::default().with_subtopology_id(text(subtopology)).with_partitions(vec![partition]);
        let request = first.request.clone().with_member_epoch(member_epoch).with_warmup_tasks(Some(vec![warmup]));
        assert_eq!(client.call(1, &request).error_code, code, "G-802: {subtopology}_{partition} at {member_epoch}");
    }
}

#[test]
fn members_keep_their_tasks_through_a_crash_and_a_zombie_commits_nothing() {
    let (mut broker, _, mut threads) = running();
    broker.crash();
    broker.start_again(|_| {});
    let mut client = broker.connect();
    let epoch = threads[0].request.member_epoch;
    settle(&mut client, &mut threads);
    assert_eq!((threads[0].tasks().as_str(), threads[0].request.member_epoch), ("0_0 1_0 (1_1)", epoch));
    let owner = client.owner("x");
    assert_eq!(client.add_offsets("x", owner, "g"), 0);
    let earlier = Member { generation: epoch - 1, id: "a".to_owned(), instance: None };
    let codes = [0, 1].map(|part| client.txn_offset_commit("x", owner, "g", &earlier, ("repartition", part, 0)));
    assert_eq!(codes, [0, ILLEGAL_GENERATION], "G-807");
}

#[test]
fn an_empty_group_changes_between_classic_and_streams_with_its_offsets() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    assert_eq!(client.offset_commit("g", &Member::default(), "t", 0, 7), 0);
    let classic = client.join("g", "consumer", &reads("t"));
    assert_eq!(client.call(1, &join("g", "a", counting("t"))).error_code, GROUP_ID_NOT_FOUND);
    assert_eq!(client.leave("g", &classic), 0);
    let first = thread(&mut client, "a");
    assert_eq!(client.call(3, &Client::join_request("g", &Member::default())).error_code, INCONSISTENT_GROUP_PROTOCOL);
    assert_eq!(client.call(1, &first.request.with_member_epoch(-1)).error_code, 0);
    assert!(client.join("g", "consumer", &reads("t")).generation > classic.generation);
    assert_eq!(client.offset_fetch("g", "t", 0, true), (0, 7));
}

#[test]
fn operators_see_tasks_standbys_and_lag() {
    let (broker, mut client, [mut first, _]) = running();
    assert_eq!(client.produce("t", 0, None, &Batch::plain(3)).code, 0);
    let position =
        |offset| Some(vec![TaskOffset::default().with_subtopology_id(text("1")).with_partition(1).with_offset(offset)]);
    first.request.task_offsets = position(5);
    first.request.task_end_offsets = position(9);
    first.beat(&mut client);
    let tasks = told_json(&broker, "group show g")["tasks"].clone();
    assert_eq!(fields(&tasks[0], "task role member lag"), json!(["0_0", "active", "a", 3]));
    assert_eq!(fields(&tasks[5], "task role member lag"), json!(["1_1", "standby", "a", 4]));
    assert!(told(&broker, "group show g").contains("1_1   standby"));
    let shown = broker.get("groups/g");
    assert_eq!(fields(&shown, "group_type state lag_stable"), json!(["streams", "Stable", 3]));
    assert_eq!(fields(&shown["streams"]["tasks"][0], "task lag"), json!(["0_0", 3]));
    assert_eq!(fields(&shown["streams"]["tasks"][3]["standbys"][0], "member_id changelog_lag"), json!(["a", 4]));
    for (name, value) in [
        ("oncelog_groups_by_type{type=\"streams\"}", 1.0),
        ("oncelog_streams_tasks{group=\"g\",role=\"active\"}", 4.0),
        ("oncelog_streams_tasks{group=\"g\",role=\"standby\"}", 2.0),
        ("oncelog_streams_standby_lag_records{group=\"g\"}", 4.0),
        ("oncelog_group_lag_records{group=\"g\",to=\"watermark\"}", 3.0),
    ] {
        assert_eq!(series(&broker, name), value, "{name}");
    }
}

#[test]
fn operators_see_why_a_group_is_not_ready() {
    let broker = TestBroker::start();
    thread(&mut broker.connect(), "a");
    let why = "Source topics are missing: t.";
    assert_eq!(fields(&told_json(&broker, "group show g"), "state not_ready"), json!(["NotReady", why]));
    let shown = broker.get("groups/g");
    assert_eq!([&shown["diagnosis"], &shown["streams"]["not_ready"]["detail"]], ["not_ready", why]);
    assert_eq!(series(&broker, "oncelog_streams_not_ready{group=\"g\",reason=\"missing_source_topics\"}"), 1.0);
}

#[test]
fn a_member_needs_its_group_and_topics_and_creates_with_its_own_rights() {
    let describe = StreamsGroupDescribeRequest::default().with_group_ids(vec![text("g").into()]);
    for (rules, code, status) in [
        ("All topic *", GROUP_AUTHORIZATION_FAILED, None),
        ("Read group g, All topic t, All topic repartition", TOPIC_AUTHORIZATION_FAILED, None),
        ("Read group g, All topic t, Describe topic *", 0, Some("lacks the Create permission on changelog")),
        ("Read group g, Describe topic *, Create topic *", 0, None),
    ] {
        let broker = TestBroker::with(|config| {
            config.acl.enabled = true;
            let rules = format!("allow User:ANONYMOUS {}", rules.replace(", ", "; allow User:ANONYMOUS "));
            config.acls = oncelog_config::DeclaredAcl::read_all(&rules).unwrap();
        });
        let mut client = broker.connect();
        assert_eq!(client.create_topic("t", 1), 0);
        let response = client.call(0, &join("g", "a", counting("t")));
        let detail = response.status.unwrap().pop().map(|status| status.status_detail);
        assert_eq!((response.error_code, detail.is_some()), (code, status.is_some()), "{rules}: {detail:?}");
        assert!(detail.unwrap_or_default().contains(status.unwrap_or_default()), "{rules}");
        assert_eq!(client.call(1, &describe).groups[0].error_code == 0, code == 0, "{rules}");
    }
}

#[test]
fn the_heartbeat_after_a_missing_right_is_granted_creates_all_topics() {
    let broker = TestBroker::with(|config| {
        config.acl.enabled = true;
        let rules = ["Alter cluster", "Read group g", "All topic t", "Describe topic *"];
        let rules = rules.map(|rule| format!("allow User:ANONYMOUS {rule}")).join("; ");
        config.acls = oncelog_config::DeclaredAcl::read_all(&rules).unwrap();
    });
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let mut member = StreamThread { request: join("g", "a", counting("t")) };
    for _ in 0..2 {
        assert!(
            member.beat(&mut client).status.unwrap()[0]
                .status_detail
                .contains("lacks the Create permission on changelog")
        );
    }
    let right = AclCreation::default()
        .with_resource_type(ResourceType::Topic.code())
        .with_resource_pattern_type(PatternType::Literal.code())
        .with_resource_name(text("*"))
        .with_principal(text("User:ANONYMOUS"))
        .with_host(text("*"))
        .with_operation(Operation::Create.code())
        .with_permission_type(Permission::Allow.code());
    assert_eq!(client.call(3, &CreateAclsRequest::default().with_creations(vec![right])).results[0].error_code, 0);
    member.beat(&mut client);
    assert_eq!(member.tasks(), "0_0 1_0");
}

#[test]
fn the_protocol_can_be_switched_off() {
    let broker = TestBroker::with(|config| config.groups.protocols = vec!["classic".to_owned(), "consumer".to_owned()]);
    assert_eq!(broker.connect().call(0, &join("g", "a", vec![reading("0", "t")])).error_code, UNSUPPORTED_VERSION);
}
