//! The audit log has one line for each change by an admin request, and none for what clients do all day.

use std::io::Read;
use std::net::SocketAddr;
use std::process::Stdio;

use oncelog_engine::catalog::{ChangeConfigs, ResourceKind};
use oncelog_test_support::child::{eventually, free_port};

use crate::process::{oncelog, serve};
use crate::raw::Client;
use crate::raw::batch::Batch;
use crate::raw::data::Isolation::ReadCommitted;
use crate::raw::groups::reads;
use crate::raw::http::request;
use crate::raw::txn::Member;
use crate::storage::backup::said;

const CLIENT_METRICS: i8 = 16;

/// Returns the audit lines beyond the `known` ones. A line is written before the response, so nothing needs to wait.
fn new_lines(log: &str, known: &mut usize) -> Vec<String> {
    let lines: Vec<String> =
        log.lines().filter(|line| line.contains("oncelog::audit")).skip(*known).map(str::to_owned).collect();
    *known += lines.len();
    lines
}

fn commit(client: &mut Client, group: &str, offset: i64) -> i16 {
    client.offset_commit(group, &Member::default(), "t", 0, offset)
}

fn set(client: &mut Client, kind: i8, name: &str, key: &str, value: &str) -> i16 {
    client.alter_keys((kind, name), &[(key, ChangeConfigs::SET, Some(value))])
}

#[test]
fn each_change_by_a_kafka_request_gets_one_line() {
    type Act = fn(&mut Client) -> i16;
    let rows: &[(Act, Option<&str>)] = &[
        (
            |it| it.create_topic_with("t", 1, &[("retention.ms", "99999999")]),
            Some(r#"topic created: "t", partitions 1, configs [retention.ms="99999999"]"#),
        ),
        (|it| i16::from(it.create_topic("t", 1) == 0), None),
        (
            |it| it.set_topic("t", &[("retention.ms", "-1")]),
            Some(r#"configs changed: topic "t", retention.ms from "99999999" to "-1""#),
        ),
        (|it| it.set_topic("t", &[("retention.ms", "-1")]), None),
        (
            |it| set(it, ResourceKind::GROUP, "two\nlines", "share.auto.offset.reset", "earliest"),
            Some(r#"group "two\nlines", share.auto.offset.reset from the default to "earliest""#),
        ),
        (|it| set(it, CLIENT_METRICS, "all", "interval.ms", "5000"), Some(r#"client metrics "all", interval.ms from"#)),
        (|it| it.produce("t", 0, None, &Batch::plain(9)).code, None),
        (
            |it| it.delete_records(2, "t", 0, 2).0,
            Some(r#"records deleted: topic "t", partition 0, log start from 0 to 2"#),
        ),
        (|it| it.delete_records(2, "t", 0, 2).0, None),
        (|it| it.create_topic("app-a-repartition", 1), Some("topic created")),
        (|it| it.produce("app-a-repartition", 0, None, &Batch::plain(9)).code, None),
        (|it| it.delete_records(2, "app-a-repartition", 0, 2).0, None),
        (|it| commit(it, "g", 7), Some(r#"offsets changed: group "g", t-0 from none to 7"#)),
        (|it| it.offset_delete("g", &[("t", &[0])]).0, Some(r#"offsets changed: group "g", t-0 from 7 to none"#)),
        (|it| commit(it, "g", 8), Some("t-0 from none to 8")),
        (|it| it.delete_groups(2, &["g"])[0].1, Some(r#"group deleted: "g", offsets [t-0 from 8 to none]"#)),
        (
            |it| {
                let member = it.join("members", "consumer", &reads("t"));
                it.sync("members", &member, b"") + it.offset_commit("members", &member, "t", 0, 3)
            },
            None,
        ),
        // From here on it is a consumer that assigns its partitions itself.
        (|it| it.fetch("t", 0, 2, ReadCommitted).code + commit(it, "alone", 5) + commit(it, "alone", 6), None),
        (|it| commit(it, "alone", 2), Some("t-0 from 6 to 2")),
        (|it| it.delete_topic("t"), Some(r#"topic deleted: "t", partitions 1, configs [retention.ms="-1"]"#)),
    ];
    let server = serve(&[]);
    let mut client = server.connect();
    let author = format!(r#"by="User:ANONYMOUS" address={}"#, client.own_address());
    let mut known = 0;
    for (row, (act, expected)) in rows.iter().enumerate() {
        assert_eq!(act(&mut client), 0, "row {row}");
        let lines = new_lines(&server.log(), &mut known);
        assert_eq!(lines.len(), usize::from(expected.is_some()), "row {row}: {lines:?}");
        for (line, expected) in lines.iter().zip(expected) {
            assert!(line.contains(expected) && line.contains(&author), "row {row}: {line}");
        }
    }
}

#[test]
fn each_change_in_the_console_gets_one_line() {
    let console = SocketAddr::from(([127, 0, 0, 1], free_port()));
    let server = serve(&[&format!("console.bind={console}")]);
    let (host, origin) = (format!("Host: {console}"), format!("Origin: http://{console}"));
    let headers = ["X-Oncelog-Operator: ann", "Content-Type: application/json", &host, &origin];
    let mut known = 0;
    for (line, body, expected) in [
        ("POST /v1/topics", r#"{"name": "t", "partitions": 1}"#, r#"topic created: "t""#),
        ("POST /v1/topics", r#"{"name": "t"}"#, "operator action refused"),
        ("POST /v1/topics/t/partitions", r#"{"count": 3}"#, r#"partitions added: topic "t", from 1 to 3"#),
        ("PATCH /v1/topics/t/settings", r#"{"retention.ms": "1s"}"#, r#"retention.ms from the default to "1000""#),
        (
            "PATCH /v1/quotas",
            r#"{"entity": {"user": "u"}, "rates": {"producer_byte_rate": "9"}}"#,
            r#"quotas changed: user "u", producer_byte_rate from none to 9"#,
        ),
        (
            "PATCH /v1/quotas",
            r#"{"entity": {"user": "u"}, "rates": {"producer_byte_rate": "7", "consumer_byte_rate": "8"}}"#,
            "producer_byte_rate from 9 to 7, consumer_byte_rate from none to 8",
        ),
        (
            "PATCH /v1/quotas",
            r#"{"entity": {"user": "u"}, "rates": {"consumer_byte_rate": ""}}"#,
            r#""u", consumer_byte_rate from 8 to none"#,
        ),
        ("DELETE /v1/topics/t", "", r#"topic deleted: "t", partitions 3"#),
    ] {
        let answer = request(console, line, &headers, body).json();
        let lines = new_lines(&server.log(), &mut known);
        let is_right = |line: &str| [expected, "ann\"", "127.0.0.1:"].iter().all(|part| line.contains(part));
        assert!(matches!(&lines[..], [only] if is_right(only)), "{line}: {answer}: {lines:?}");
    }
}

#[test]
fn a_reset_is_logged_while_our_own_consumer_reads() {
    let server = serve(&[]);
    let mut client = server.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    assert_eq!(commit(&mut client, "g", 0), 0);
    assert_eq!(client.produce("t", 0, None, &Batch::plain(1)).code, 0);
    let address = server.address().to_string();
    let mut consume = oncelog(server.dir());
    let mut consumer =
        consume.args(["consume", "t", "-f", "--bootstrap", &address]).stdout(Stdio::piped()).spawn().unwrap();
    let mut output = consumer.stdout.take().unwrap();
    output.read_exact(&mut [0]).unwrap();
    let reset = said(&["group", "reset", "g", "--to-latest", "--execute", "--bootstrap", &address]);
    consumer.kill().and_then(|()| consumer.wait()).unwrap();
    let lines = new_lines(&server.log(), &mut 0);
    assert!(lines.last().unwrap().contains("from 0 to 1"), "{reset:?}: {lines:?}");
}

#[test]
fn an_abort_by_markers_gets_one_line() {
    let server = serve(&[]);
    let mut client = server.connect();
    assert_eq!(client.create_topic("t", 2), 0);
    let both = [("t", 0), ("t", 1)];
    let [wide, odd] = ["wide", "two\nlines"].map(|id| {
        let owner = client.owner(id);
        assert_eq!(client.add_partitions(id, owner, &both), [0, 0]);
        owner
    });
    let (_, without_id) = client.init_producer(None, 0);
    let mut known = 1;
    assert_ne!(client.write_markers(wide, true, &both), [0, 0], "a refused marker changes nothing, and gets no line");
    for (producer, parts, id, named) in [
        (wide, &both[..], r#""wide""#, "t-0, t-1"),
        (odd, &both[1..], r#""two\nlines""#, "t-1"),
        (without_id, &both[..1], "none", "t-0"),
    ] {
        assert_eq!(client.write_markers(producer, false, parts), vec![0; parts.len()]);
        let lines = eventually("the line", || Some(new_lines(&server.log(), &mut known)).filter(|new| !new.is_empty()));
        let change =
            format!("abort requested: transactional id {id}, producer {}, epoch 0, partitions [{named}]", producer.id);
        let expected = format!(r#"{change} by="User:ANONYMOUS" address={}"#, client.own_address());
        assert!(matches!(&lines[..], [only] if only.contains(&expected)), "{lines:?}");
    }
}

#[test]
fn a_default_client_id_does_not_pass_for_the_consumer_that_has_it_too() {
    let server = serve(&["create_topics=t:1"]);
    assert_eq!(server.connect().produce("t", 0, None, &Batch::plain(9)).code, 0);
    let mut known = 0;
    for (id, lines) in [("billing", 0), ("rdkafka", 1), ("aiokafka-0.14.0", 1), ("aiokafka-billing", 0)] {
        let [mut consumer, mut script] = [(); 2].map(|()| server.connect().named(Some(id)));
        assert_eq!(consumer.fetch("t", 0, 0, ReadCommitted).code, 0);
        new_lines(&server.log(), &mut known);
        assert_eq!(commit(&mut script, id, 9), 0);
        assert_eq!(new_lines(&server.log(), &mut known).len(), lines, "{id}");
    }
}
