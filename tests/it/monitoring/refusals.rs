//! What the log says when the broker refuses a client, or deletes its records.

use oncelog_test_support::child::{Server, until};
use serde_json::Value;

use crate::console::fields;
use crate::groups::consumer_groups::joining;
use crate::process::serve;
use crate::raw::batch::{Batch, Pid};
use crate::raw::data::Isolation::ReadCommitted;
use crate::raw::txn::Member;
use crate::raw::{Client, text};

fn lines(server: &Server, message: &str) -> Vec<Value> {
    let all = server.log().lines().map(|line| serde_json::from_str::<Value>(line).unwrap()).collect::<Vec<_>>();
    all.into_iter().filter(|line| line["message"] == message).collect()
}

fn from_the_future() -> Batch {
    Batch { timestamp: 1 << 50, ..Batch::plain(1) }
}

#[test]
fn a_refusal_names_the_client_its_subject_and_the_cause() {
    type Request = fn(&mut Client) -> i16;
    const NOBODY: Pid = Pid { id: 9, epoch: 0 };
    let rows: [(Request, &str); 11] = [
        (
            |client| client.produce("t", 0, None, &from_the_future()).code,
            "INVALID_TIMESTAMP t message.timestamp.after.max.ms",
        ),
        (|client| client.produce("t", 0, None, &Batch::plain(1_000)).code, "MESSAGE_TOO_LARGE t max.message.bytes"),
        (|client| client.produce("none", 0, None, &Batch::plain(1)).code, "UNKNOWN_TOPIC_OR_PARTITION none exist"),
        (|client| client.fetch("t", 0, 7, ReadCommitted).code, "OFFSET_OUT_OF_RANGE t auto.offset.reset"),
        (|client| client.end_txn("id", NOBODY, true), "INVALID_PRODUCER_ID_MAPPING id expired"),
        (
            |client| client.init_producer(Some("id"), i32::MAX).0,
            "INVALID_TRANSACTION_TIMEOUT id transaction.timeout.ms",
        ),
        (|client| client.create_topic_with("u", 1, &[("retention.ms", "x")]), "INVALID_CONFIG u retention.ms"),
        (
            |client| client.call(1, &joining("a", &["t"]).with_server_assignor(Some(text("mine")))).error_code,
            "UNSUPPORTED_ASSIGNOR g uniform",
        ),
        (
            |client| {
                let old = client.join_alone("static", Some("pod"));
                client.join_alone("static", Some("pod"));
                client.offset_commit("static", &old, "t", 0, 0)
            },
            "FENCED_INSTANCE_ID static group.instance.id",
        ),
        (
            |client| {
                let mut request = Client::join_request("static", &Member::default());
                request.protocols[0].name = text("sticky");
                client.call(3, &request).error_code
            },
            "INCONSISTENT_GROUP_PROTOCOL static assignor",
        ),
        (
            |client| client.heartbeat("static", &Member { id: "gone".to_owned(), ..Member::default() }),
            "UNKNOWN_MEMBER_ID static member",
        ),
    ];
    let server = serve(&["log.format=json", "groups.initial_rebalance_delay_ms=0"]);
    let mut client = server.connect().named(Some("shop"));
    assert_eq!(client.create_topic_with("t", 1, &[("max.message.bytes", "1000")]), 0);
    for (number, (request, expected)) in rows.into_iter().enumerate() {
        assert_ne!(request(&mut client), 0, "{expected}");
        until(expected, || lines(&server, "request refused").len() > number);
        let line = lines(&server, "request refused").remove(number);
        let [error, name, cause] = expected.split(' ').collect::<Vec<_>>()[..] else { panic!("{expected}") };
        assert_eq!(fields(&line, "error client_id"), serde_json::json!([error, "shop"]));
        assert!(["topic", "group", "transactional_id"].iter().any(|field| line[field] == name), "{line}");
        assert!(line["cause"].as_str().unwrap().contains(cause), "{line}");
        assert_eq!(line["instance_id"] == "pod", error == "FENCED_INSTANCE_ID", "{line}");
    }
}

#[test]
fn ten_thousand_refused_batches_write_few_lines_and_hide_no_other_cause() {
    let server = serve(&["log.format=json", "log.max_lines_per_second=0"]);
    let mut client = server.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let began = oncelog_test_support::child::now();
    for number in 0..10_000 {
        client = client.named(Some(&format!("client-{number}")));
        assert_ne!(client.produce("t", 0, None, &from_the_future()).code, 0);
    }
    let windows = usize::try_from(began.elapsed().as_secs() / 10).unwrap() + 2;
    assert_ne!(client.produce("none", 0, None, &Batch::plain(1)).code, 0);
    until("the other cause", || server.log().contains("UNKNOWN_TOPIC_OR_PARTITION"));
    let logged = lines(&server, "request refused");
    let silenced: u64 = logged.iter().map(|line| line["silenced"].as_u64().unwrap()).sum();
    assert!(logged.len() <= 10 * windows + 1, "{}", logged.len());
    assert_eq!(silenced + u64::try_from(logged.len()).unwrap(), 10_001);
}

#[test]
fn a_removed_segment_has_its_reason_and_its_newest_timestamp() {
    let server = serve(&["log.format=json", "topics.retention_check_interval_ms=100"]);
    let mut client = server.connect();
    for (number, (reason, configs)) in [
        ("retention.ms", [("retention.ms", "1000"), ("retention.bytes", "1000000")]),
        ("retention.bytes", [("retention.ms", "-1"), ("retention.bytes", "0")]),
        ("DeleteRecords", [("retention.ms", "-1"), ("retention.bytes", "1000000")]),
    ]
    .into_iter()
    .enumerate()
    {
        assert_eq!(client.create_topic_with(reason, 1, &configs), 0);
        assert_eq!(client.produce(reason, 0, None, &Batch { timestamp: 86_400_000, ..Batch::plain(1) }).code, 0);
        if reason == "DeleteRecords" {
            assert_eq!(client.delete_records(2, reason, 0, 1).0, 0);
        }
        until(reason, || lines(&server, "segments removed").len() > number);
        let line = lines(&server, "segments removed").remove(number);
        assert_eq!(fields(&line, "reason newest_timestamp"), serde_json::json!([reason, "1970-01-02T00:00:00Z"]));
    }
}
