//! Authorization cases that cannot be compared with Kafka. `conformance/replay/scripts/secured-*` covers the error
//! codes of every API.

use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{CreateAclsRequest, CreateTopicsRequest, FetchRequest};
use oncelog_test_support::error_codes::{
    CLUSTER_AUTHORIZATION_FAILED, INVALID_PRODUCER_ID_MAPPING, INVALID_TOPIC_EXCEPTION, INVALID_TXN_STATE,
    MESSAGE_TOO_LARGE, OUT_OF_ORDER_SEQUENCE_NUMBER, REQUEST_TIMED_OUT, TOPIC_AUTHORIZATION_FAILED,
    TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
};

use crate::process::child::{Server, eventually, now};
use crate::process::serve_among;
use crate::raw::batch::{Batch, Pid};
use crate::raw::data::Isolation::{ReadCommitted, ReadUncommitted};
use crate::raw::data::fetch_request;
use crate::raw::{Client, http, text};
use crate::sign_in::SignIn;
use crate::transactions::history::HISTORY;

/// Starts a broker with the topics `own` and `hidden.topic`, and connects as the super user and as alice.
fn start(more: &[(&str, &str)]) -> (Server, Client, Client) {
    let variables = [
        ("ONCELOG_LISTENERS__EXTERNAL__PROTOCOL", "SASL_PLAINTEXT"),
        ("ONCELOG_USERS", "admin:secret,alice:secret"),
        ("ONCELOG_ACL__ENABLED", "true"),
        ("ONCELOG_ACL__SUPER_USERS", "User:admin"),
        (
            "ONCELOG_ACLS",
            "allow alice All topic own; allow alice Write transactional-id own; allow alice Create cluster",
        ),
    ];
    let server = serve_among(&[], &[&variables, more].concat());
    let [mut admin, alice] = ["admin", "alice"].map(|user| server.connect().signed_in("PLAIN", user, "secret"));
    assert_eq!((admin.create_topic("own", 1), admin.create_topic("hidden.topic", 1)), (0, 0));
    (server, admin, alice)
}

#[test]
fn write_on_a_topic_gives_no_hold_on_the_transactions_of_others() {
    let (_server, mut admin, mut alice) = start(&[]);
    let producer = admin.owner("foreign");
    assert_eq!(admin.add_partitions("foreign", producer, &[("own", 0)]), [0]);
    assert_eq!(admin.produce("own", 0, Some("foreign"), &Batch::transactional(producer, 0, 1)).code, 0);
    alice.owner("own");
    let forged = Batch::transactional(producer, 1, 1);
    for (id, code) in [
        (None, TRANSACTIONAL_ID_AUTHORIZATION_FAILED),
        (Some("foreign"), TRANSACTIONAL_ID_AUTHORIZATION_FAILED),
        (Some("own"), INVALID_PRODUCER_ID_MAPPING),
    ] {
        assert_eq!(alice.produce("own", 0, id, &forged).code, code, "{id:?}");
    }
    assert_eq!(alice.init_producer(Some("foreign"), 60_000).0, TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
    assert_eq!(alice.end_txn("foreign", producer, false), TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
    assert_eq!(alice.write_markers(producer, false, &[("own", 0)]), [CLUSTER_AUTHORIZATION_FAILED]);
    admin.end_txn_surely("foreign", producer, true);
    assert_eq!(admin.read_all("own", 0, ReadCommitted).len(), 1);
}

#[test]
fn a_rule_for_all_topics_does_not_open_the_history_t_634() {
    for (rules, code) in [
        ("allow alice All topic *", TOPIC_AUTHORIZATION_FAILED),
        ("allow alice All topic *; allow alice Describe cluster", 0),
    ] {
        let (_server, mut admin, mut alice) = start(&[("ONCELOG_ACLS", rules)]);
        let producer = admin.owner("foreign");
        assert_eq!(admin.add_partitions("foreign", producer, &[("own", 0)]), [0]);
        admin.end_txn_surely("foreign", producer, true);
        eventually("the entry", || admin.fetch(HISTORY, 0, 0, ReadUncommitted).batches().pop());
        let fetched = alice.fetch(HISTORY, 0, 0, ReadUncommitted);
        assert_eq!((fetched.code, fetched.records.is_empty()), (code, code != 0), "{rules}");
        let shown = alice.fetch(HISTORY, 0, 0, ReadUncommitted).shown(ReadUncommitted);
        assert!(shown.iter().all(|(_, entry)| entry.contains(r#""user":"User:admin""#)), "{shown:?}");
        assert_eq!(alice.alter_keys((2, HISTORY), &[("retention.ms", 0, Some("9999999"))]), code, "{rules}");
        assert_eq!(alice.delete_records(2, HISTORY, 0, 1).0, code, "{rules}");
    }
}

#[test]
fn an_idempotent_batch_cannot_fence_the_transactional_producer_of_another_user() {
    let (_server, mut admin, mut alice) = start(&[]);
    let producer = admin.owner("foreign");
    let forged = Batch::idempotent(Pid { epoch: i16::MAX, ..producer }, 0, 1);
    for sequence in 0..2 {
        assert_eq!(admin.add_partitions("foreign", producer, &[("own", 0)]), [0]);
        assert_eq!(alice.produce("own", 0, None, &forged).code, INVALID_TXN_STATE, "before the first batch");
        let batch = Batch::transactional(producer, sequence, 1);
        for attempt in ["first", "retry"] {
            assert_eq!(admin.produce("own", 0, Some("foreign"), &batch).code, 0, "{attempt}");
        }
        admin.end_txn_surely("foreign", producer, true);
        assert_eq!(alice.produce("own", 0, None, &forged).code, INVALID_TXN_STATE, "between transactions");
    }
    assert_eq!(admin.read_all("own", 0, ReadCommitted).len(), 2);
}

#[test]
fn a_transactional_batch_is_not_taken_for_a_duplicate_of_a_forged_one() {
    let (_server, mut admin, mut alice) = start(&[]);
    let producer = admin.owner("foreign");
    assert_eq!(alice.produce("own", 0, None, &Batch::idempotent(producer, 0, 1)).code, 0);
    assert_eq!(admin.add_partitions("foreign", producer, &[("own", 0)]), [0]);
    assert_eq!(
        admin.produce("own", 0, Some("foreign"), &Batch::transactional(producer, 0, 1)).code,
        OUT_OF_ORDER_SEQUENCE_NUMBER
    );
}

#[test]
fn another_principal_can_neither_use_nor_close_a_fetch_session() {
    let (_server, mut admin, mut alice) = start(&[]);
    let id = admin.call(12, &fetch_request("hidden.topic", 0, 0, ReadUncommitted).with_session_epoch(0)).session_id;
    assert_ne!(id, 0);
    let within = |id, epoch| FetchRequest::default().with_session_id(id).with_session_epoch(epoch);
    for epoch in [1, 2, 0, -1] {
        assert_eq!(alice.call(12, &within(id, epoch)), alice.call(12, &within(id ^ 1, epoch)), "epoch {epoch}");
    }
    let next = admin.call(12, &within(id, 1));
    assert_eq!((next.error_code, next.session_id), (0, id));
}

#[test]
fn a_new_acl_reaches_the_idle_partitions_of_a_fetch_session() {
    let (_server, mut admin, mut alice) = start(&[]);
    let id = alice.call(12, &fetch_request("own", 0, 0, ReadUncommitted).with_session_epoch(0)).session_id;
    let within = |epoch| FetchRequest::default().with_session_id(id).with_session_epoch(epoch);
    assert_eq!(alice.call(12, &within(1)).responses, []);
    let deny_read = AclCreation::default()
        .with_resource_type(2)
        .with_resource_name(text("own"))
        .with_principal(text("User:alice"))
        .with_host(text("*"))
        .with_operation(3)
        .with_permission_type(2);
    assert_eq!(admin.call(2, &CreateAclsRequest::default().with_creations(vec![deny_read])).results[0].error_code, 0);
    assert_eq!(alice.call(12, &within(2)).responses[0].partitions[0].error_code, TOPIC_AUTHORIZATION_FAILED);
}

#[test]
fn a_produce_that_is_too_long_is_denied_first() {
    let (_server, _, mut alice) = start(&[("ONCELOG_NET__MAX_REQUEST_BYTES", "2000000")]);
    for (topic, id, code) in [
        ("own", None, MESSAGE_TOO_LARGE),
        ("hidden.topic", None, TOPIC_AUTHORIZATION_FAILED),
        ("own", Some("x"), TRANSACTIONAL_ID_AUTHORIZATION_FAILED),
    ] {
        assert_eq!(alice.produce_bytes(topic, 0, id, vec![0; 2_100_000]).code, code, "{topic} {id:?}");
    }
}

#[test]
fn a_denied_request_meets_no_fault_and_a_fault_names_no_hidden_topic() {
    let (server, _, mut alice) =
        start(&[("ONCELOG_FAULTS__ENABLED", "true"), ("ONCELOG_ADMIN__TOKEN", "a-token-for-this-test")]);
    for api in ["Produce", "InitProducerId", "Metadata"] {
        let line = format!("POST /v1/faults/error?api={api}&error=7");
        let answer = http::request(
            server.admin().parse().unwrap(),
            &line,
            &["X-Oncelog-Operator: tests", "Authorization: Bearer a-token-for-this-test"],
            "",
        );
        assert_eq!(answer.status, 200);
    }
    assert_eq!(alice.produce("hidden.topic", 0, None, &Batch::plain(1)).code, TOPIC_AUTHORIZATION_FAILED);
    assert_eq!(alice.produce("own", 0, None, &Batch::plain(1)).code, REQUEST_TIMED_OUT);
    assert_eq!(alice.init_producer(Some("foreign"), 60_000).0, TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
    assert_eq!(alice.init_producer(Some("own"), 60_000).0, REQUEST_TIMED_OUT);
    let topics = alice.metadata(None, false).topics;
    let topics: Vec<_> = topics.iter().map(|topic| (topic.name.as_ref().unwrap().as_str(), topic.error_code)).collect();
    assert_eq!(topics, [("own", REQUEST_TIMED_OUT)]);
}

#[test]
fn a_collision_does_not_name_the_hidden_topic() {
    let (_server, admin, alice) = start(&[]);
    let topic = CreatableTopic::default().with_name(text("hidden_topic").into());
    let request =
        CreateTopicsRequest::default().with_topics(vec![topic.with_num_partitions(1).with_replication_factor(1)]);
    for (mut client, is_named) in [(admin, true), (alice, false)] {
        let result = client.call(7, &request).topics.remove(0);
        assert_eq!(
            (result.error_code, result.error_message.unwrap().contains("hidden.topic")),
            (INVALID_TOPIC_EXCEPTION, is_named)
        );
    }
}

#[test]
fn a_repeated_denial_is_one_line_and_filtering_is_none() {
    let began = now();
    let (server, mut admin, mut alice) = start(&[]);
    admin.join("hidden", "consumer", &[]);
    for _ in 0..100 {
        assert_eq!(alice.metadata(None, false).topics.len(), 1);
        assert!(alice.list_groups(5, &[], &[]).is_empty());
        assert_eq!(alice.produce("hidden.topic", 0, None, &Batch::plain(1)).code, TOPIC_AUTHORIZATION_FAILED);
    }
    assert_eq!(alice.init_producer(Some("last\nforged"), 60_000).0, TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
    let log = eventually("the last denial", || Some(server.log()).filter(|log| log.contains("forged")));
    let lines: Vec<_> = log.lines().filter(|line| line.contains("request denied")).collect();
    let repetitions = usize::try_from(began.elapsed().as_secs() / 10).unwrap();
    assert!((2..=2 + repetitions).contains(&lines.len()), "one line in ten seconds: {log}");
    assert!(["User:alice", "Produce", "Write", "hidden.topic"].iter().all(|part| lines[0].contains(part)), "{log}");
    assert!(lines[lines.len() - 1].contains("forged"), "a name cannot begin a line of its own: {log}");
    let page = server.page("/metrics").unwrap();
    for (kind, count) in [("topic", 100), ("transactional_id", 1), ("group", 0), ("cluster", 0)] {
        let series = format!("oncelog_authorization_denials_total{{resource_type=\"{kind}\"}} {count}\n");
        assert!(page.contains(&series), "{series}");
    }
}
