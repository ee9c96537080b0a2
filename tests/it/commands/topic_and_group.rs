//! Runs `oncelog topic` and `oncelog group` against a broker.

use std::io::pipe;
use std::net::{SocketAddr, TcpListener};
use std::process::Stdio;
use std::thread;

use oncelog_test_support::error_codes::INVALID_REPLICATION_FACTOR;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::broker::TestBroker;
use crate::commands::demo::with_enough_seconds;
use crate::process::child::{Said, free_port, now, output_of, run};
use crate::process::oncelog;
use crate::raw::Client;
use crate::raw::batch::Batch;
use crate::raw::groups::reads;
use crate::raw::txn::Member;
use crate::transactions::operators::series;

/// Runs a command against the broker at this address.
pub(crate) fn ask(at: impl ToString, line: &str) -> Said {
    let dir = TempDir::new().unwrap();
    run(oncelog(dir.path()).args(line.split(' ')).args(["--bootstrap", &at.to_string()]))
}

/// Runs a command that must succeed, and returns its output.
pub(crate) fn told(broker: &TestBroker, line: &str) -> String {
    let said = ask(broker.address(), line);
    let note = said.stderr.lines().find(|line| !line.starts_with("searching: "));
    assert_eq!((said.code, note), (Some(0), None), "{line}: {said:?}");
    said.stdout
}

pub(crate) fn told_json(broker: &TestBroker, line: &str) -> Value {
    serde_json::from_str(&told(broker, &format!("{line} --json"))).unwrap()
}

/// Asserts that the command fails with one line that contains all of these words.
pub(crate) fn refused(broker: &TestBroker, line: &str, words: &[&str]) {
    let said = ask(broker.address(), line);
    assert_eq!((said.code, said.stdout.as_str(), said.stderr.lines().count()), (Some(1), "", 1), "{line}: {said:?}");
    for word in words {
        assert!(said.stderr.contains(word), "{line}: {word:?} is not in {said:?}");
    }
}

#[test]
fn topics_from_their_making_to_their_end() {
    let broker = TestBroker::start();
    assert_eq!(told(&broker, "topic"), "there are no topics\n");
    told(&broker, "topic create payments --partitions 3 --config retention.ms=5000 --config segment.bytes=2097152");
    told(&broker, "topic create audit");
    let replicas = if crate::cluster::spreads_reads() { 3 } else { 1 };
    assert_eq!(
        told(&broker, "topic list"),
        format!(
            "TOPIC     PARTITIONS  REPLICAS  SIZE\naudit     1           {replicas}         0\npayments  3           {replicas}         0\n"
        )
    );
    let row = json!({"topic": "audit", "partitions": 1, "replicas": replicas, "bytes": 0, "internal": false});
    assert_eq!(told_json(&broker, "topic list")[0], row);

    let mut client = broker.connect();
    let owner = client.owner("id");
    assert_eq!(client.produce("payments", 1, None, &Batch::plain(4)).code, 0);
    assert_eq!(client.add_partitions("id", owner, &[("payments", 1)]), [0]);
    assert_eq!(client.produce("payments", 1, Some("id"), &Batch::transactional(owner, 0, 2)).code, 0);
    assert_eq!(client.delete_records(2, "payments", 1, 1), (0, 1));
    let shown = told(&broker, "topic show payments");
    for line in [
        "PARTITION  LEADER  START  LAST STABLE  END\n0          1       0      0            0\n",
        "1          1       1      4            6\n",
        "retention.ms   5000     this topic\n",
        "segment.bytes  2097152  this topic\n",
    ] {
        assert!(shown.contains(line), "{line:?} is not in {shown}");
    }

    told(&broker, "topic set payments retention.ms=-1 retention.bytes=7 --remove segment.bytes --execute");
    let settings = json!([
        {"name": "retention.bytes", "value": "7", "set_for": "this topic"},
        {"name": "retention.ms", "value": "-1", "set_for": "this topic"},
    ]);
    assert_eq!(told_json(&broker, "topic show payments")["settings"], settings);
    assert!(told(&broker, "topic show audit").ends_with("\nall its settings have their defaults\n"));
    let unset = "nothing is changed: topic payments has no segment.bytes or segment.ms of its own\n";
    assert_eq!(told(&broker, "topic set payments --remove segment.bytes --remove segment.ms"), unset);
    told(&broker, "topic delete payments");
    assert_eq!(told_json(&broker, "topic").as_array().unwrap().len(), 1);
}

#[test]
fn programs_are_told_what_was_done() {
    let broker = TestBroker::start();
    for (line, done) in [
        ("topic create t --config segment.bytes=2097152", json!({"topic": "t", "action": "created"})),
        (
            "topic set t retention.ms=5 --remove segment.bytes --remove segment.ms",
            json!({
                "topic": "t", "action": "changed",
                "set": ["retention.ms"], "removed": ["segment.bytes"], "not_set": ["segment.ms"],
            }),
        ),
        (
            "topic set t --remove segment.ms",
            json!({"topic": "t", "action": "unchanged", "set": [], "removed": [], "not_set": ["segment.ms"]}),
        ),
        ("topic delete t", json!({"topic": "t", "action": "deleted"})),
    ] {
        assert_eq!(told_json(&broker, line), done, "{line}");
    }
    assert_eq!(told(&broker, "topic"), "there are no topics\n");
}

#[test]
fn invalid_topic_commands_are_refused() {
    let broker = TestBroker::start();
    told(&broker, "topic create payments");
    for (line, words) in [
        ("topic show nosuch", &["there is no topic \"nosuch\"", "UNKNOWN_TOPIC_OR_PARTITION"][..]),
        ("topic delete pay", &["there is no topic \"pay\"", "UNKNOWN_TOPIC_OR_PARTITION"]),
        ("topic set nosuch retention.ms=1", &["nosuch", "UNKNOWN_TOPIC_OR_PARTITION"]),
        ("topic create payments", &["payments", "already exists", "TOPIC_ALREADY_EXISTS"]),
        ("topic create a/b", &["has the character '/'", "INVALID_TOPIC_EXCEPTION"]),
        ("topic create b --config cleanup.policy=soon", &["cleanup.policy", "soon", "INVALID_CONFIG"]),
        ("topic set payments retention.sm=1", &["retention.sm", "INVALID_CONFIG"]),
        ("topic set payments retention.ms=1 --remove nosuch", &["nothing is changed", "no setting \"nosuch\""]),
        ("topic set nosuch --remove retention.ms", &["nosuch", "UNKNOWN_TOPIC_OR_PARTITION"]),
    ] {
        refused(&broker, line, words);
    }
    assert_eq!(told_json(&broker, "topic").as_array().unwrap().len(), 1);
}

/// Writes six records and two of an open transaction to `t-0`, and two records to `t-1`. Group `g` commits offsets 2
/// and 0.
fn behind(client: &mut Client) {
    assert_eq!(client.create_topic("t", 2), 0);
    assert_eq!(client.produce("t", 0, None, &Batch::plain(6)).code, 0);
    assert_eq!(client.produce("t", 1, None, &Batch::plain(2)).code, 0);
    let owner = client.owner("id");
    assert_eq!(client.add_partitions("id", owner, &[("t", 0)]), [0]);
    assert_eq!(client.produce("t", 0, Some("id"), &Batch::transactional(owner, 0, 2)).code, 0);
    for (part, offset) in [(0, 2), (1, 0)] {
        assert_eq!(client.offset_commit("g", &Member::default(), "t", part, offset), 0);
    }
}

/// Encodes a consumer assignment of the topic's first partition.
fn first_of(topic: &str) -> Vec<u8> {
    let length = i16::try_from(topic.len()).unwrap();
    let one = [0, 0, 0, 1];
    [&[0, 0][..], &one, &length.to_be_bytes(), topic.as_bytes(), &one, &[0; 4], &[0xff; 4]].concat()
}

#[test]
fn groups_and_how_far_they_are_behind() {
    let broker = TestBroker::start();
    assert_eq!(told(&broker, "group"), "there are no groups\n");
    let mut client = broker.connect();
    behind(&mut client);
    let member = client.join("g", "consumer", &reads("t"));
    assert_eq!(client.sync("g", &member, &first_of("t")), 0);
    let listed = told(&broker, "group list");
    let start = "GROUP  STATE   PROTOCOL  TYPE     LAG  LAG AGE";
    assert!(listed.starts_with(start) && listed.contains("\ng      Stable  consumer  classic  6  "), "{listed}");
    assert!(listed.ends_with("  unassigned\n"), "{listed}");
    let shown = told(&broker, "group show g");
    for line in [
        "state     Stable\nassignor  range\n",
        "PARTITION  COMMITTED  LAG  LAG TO END\nt-0        2          4    6\nt-1        0          2    2\n",
    ] {
        assert!(shown.contains(line), "{line:?} is not in {shown}");
    }
    let shown = told_json(&broker, "group show g");
    let row = json!([{"member": member.id, "client": "raw", "host": "/127.0.0.1", "partitions": ["t-0"]}]);
    assert_eq!(shown["members"], row);
    let row = json!({"topic": "t", "partition": 0, "committed": 2, "lag": 4, "lag_to_end": 6});
    assert_eq!(shown["offsets"][0], row);
    assert_eq!(client.delete_records(2, "t", 0, 5), (0, 5));
    let row = json!({"topic": "t", "partition": 0, "committed": 2, "lag": 1, "lag_to_end": 3});
    assert_eq!(told_json(&broker, "group show g")["offsets"][0], row, "what is gone is not behind");

    let fresh = client.join("fresh", "consumer", &reads("t"));
    assert_eq!(client.sync("fresh", &fresh, &first_of("t")), 0);
    let row = json!({"topic": "t", "partition": 0, "committed": null, "lag": 1, "lag_to_end": 3});
    assert_eq!(told_json(&broker, "group show fresh")["offsets"], json!([row]), "nothing is committed, all is ahead");

    refused(&broker, "group delete g", &["group \"g\" is active: stop its members first", "NON_EMPTY_GROUP"]);
    assert_eq!(client.leave("g", &member), 0);
    assert!(told(&broker, "group show g").contains("it has no members"));
    assert_eq!(told_json(&broker, "group delete g"), json!({"group": "g", "action": "deleted"}));
    for line in ["group show g", "group delete g", "group reset g --to-latest"] {
        refused(&broker, line, &["there is no group \"g\"", "GROUP_ID_NOT_FOUND"]);
    }
}

#[test]
fn groups_go_on_from_elsewhere() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    behind(&mut client);
    assert_eq!(client.delete_records(2, "t", 0, 1), (0, 1));
    let dry = told(&broker, "group reset g --to-latest --dry-run");
    assert!(dry.starts_with("PARTITION  FROM  TO\nt-0        2     8\nt-1        0     2\n\nthe group skips"), "{dry}");
    assert!(dry.ends_with("nothing is changed: this is a dry run\n"), "{dry}");
    // The batches of these tests have timestamps in 2023.
    for (target, offsets) in [
        ("--to-latest", [8, 2]),
        ("--to-earliest", [1, 0]),
        ("--to-offset 2", [2, 2]),
        ("--to-offset 5 --topic t:0", [5, 2]),
        ("--to-datetime 2000-01-01T00:00:00+01:00", [1, 0]),
        ("--to-datetime 2999-01-01", [8, 2]),
        ("--to-earliest --topic t", [1, 0]),
        ("--to-latest --topic t:0 --topic t:0", [8, 0]),
        ("--to-earliest --topic t:0 --topic t", [1, 0]),
        ("--by-duration PT1M", [8, 2]),
        ("--by-duration 5000w", [1, 0]),
    ] {
        told(&broker, &format!("group reset g {target} --execute"));
        let found = [0, 1].map(|part| client.offset_fetch("g", "t", part, true));
        assert_eq!(found, offsets.map(|offset| (0, offset)), "{target}");
    }

    for (line, words) in [
        ("group reset g --to-offset 3", &["offset 3 is not in t-1, which starts at 0 and ends at 2"][..]),
        ("group reset g --to-offset 0 --topic t:0", &["offset 0 is not in t-0, which starts at 1 and ends at 8"]),
        ("group reset g --to-latest --topic t:2", &["topic \"t\" has no partition 2"]),
        ("group reset g --to-latest --topic u", &["there is no topic \"u\"", "UNKNOWN_TOPIC_OR_PARTITION"]),
    ] {
        refused(&broker, line, words);
    }
    let member = client.join("g", "consumer", &reads("t"));
    refused(&broker, "group reset g --to-latest", &["group \"g\" is active: stop its members first"]);
    assert!(told(&broker, "group reset g --to-latest --dry-run").contains("the group is active"));
    assert_eq!(client.leave("g", &member), 0);
    assert_eq!(client.offset_fetch("g", "t", 0, true), (0, 1), "what was refused has changed nothing");
    told(&broker, "group reset new --to-earliest --topic t:1 --execute");
    assert_eq!(client.offset_fetch("new", "t", 1, true), (0, 0));
}

#[test]
fn an_unreachable_broker_is_reported() {
    let silent = TcpListener::bind(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
    let said = ask(silent.local_addr().unwrap(), "topic list --timeout-s 1");
    assert!(said.code == Some(1) && said.stderr.lines().count() == 1, "{said:?}");
    // The limits of the request and of the whole command are so close that either may be noticed first.
    assert!(
        said.stderr.contains("no response within 900ms") || said.stderr.contains("has not responded within 1s"),
        "{said:?}"
    );
    let broker = TestBroker::start();
    for (at, why) in [
        (format!("127.0.0.1:{}", free_port()), "nobody listens there"),
        (broker.admin().to_string(), "no Kafka broker responds"),
    ] {
        let said = ask(&at, "group list");
        assert!(said.code == Some(1) && said.stderr.lines().count() == 1, "{said:?}");
        assert!(said.stderr.contains("--bootstrap HOST:PORT") && said.stderr.contains(why), "{said:?}");
    }
}

#[test]
fn an_admin_port_that_stays_silent() {
    let silent = TcpListener::bind(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
    let at = silent.local_addr().unwrap().to_string();
    thread::scope(|scope| {
        for line in ["txn list", "txn abort x", "fault list", "fault reset"] {
            let at = &at;
            scope.spawn(move || {
                let dir = TempDir::new().unwrap();
                let said = run(oncelog(dir.path()).args(line.split(' ')).args(["--admin", at]));
                let why = format!("{at} (admin.bind) accepted the connection and did not respond in 5 s");
                assert!(said.code == Some(1) && said.stderr.contains(&why), "{line}: {said:?}");
            });
        }
    });
}

#[test]
fn a_reader_that_has_gone_is_no_error() {
    let broker = TestBroker::start();
    let ours = format!("--bootstrap={}", broker.address());
    for line in [
        &["config"][..],
        &["--help"],
        &["--version"],
        &["completions", "bash"],
        &["topic", &ours],
        &["txn", "--admin", &broker.admin().to_string()],
        &["doctor", &ours],
    ] {
        let said = without_reader(line);
        assert_eq!((said.code, said.stderr.as_str()), (Some(0), ""), "{line:?}");
    }
    let said = with_enough_seconds(2, |seconds| without_reader(&["demo", "--seconds", seconds, &ours]));
    assert_eq!((said.code, said.stderr.as_str()), (Some(0), ""));
}

fn without_reader(line: &[&str]) -> Said {
    let (reader, writer) = pipe().unwrap();
    drop(reader);
    let dir = TempDir::new().unwrap();
    let began = now();
    let output = output_of(oncelog(dir.path()).args(line).stdout(writer).stderr(Stdio::piped()).spawn().unwrap());
    let stderr = String::from_utf8(output.stderr).unwrap();
    Said { code: output.status.code(), stdout: String::new(), stderr, took: began.elapsed() }
}

#[test]
fn more_replicas_are_refused_unless_a_setting_accepts_them() {
    use kafka_protocol::messages::CreateTopicsRequest;
    use kafka_protocol::messages::create_topics_request::CreatableTopic;

    let topic = CreatableTopic::default().with_name(crate::raw::text("t").into()).with_num_partitions(1);
    let request = CreateTopicsRequest::default().with_topics(vec![topic.with_replication_factor(3)]);
    for (accepts, code) in [(false, INVALID_REPLICATION_FACTOR), (true, 0)] {
        let server = crate::process::serve(&[&format!("topics.accept_replication_factor={accepts}")]);
        let answer = server.connect().call(7, &request.clone().with_timeout_ms(30_000)).topics.remove(0);
        assert_eq!(answer.error_code, code);
        assert_eq!(answer.error_message.unwrap_or_default().contains("topics.accept_replication_factor"), !accepts);
        assert!(accepts || server.log().contains("topics.accept_replication_factor"));
    }
}

#[test]
fn settings_of_groups_and_quotas_are_set_listed_and_removed() {
    let broker = TestBroker::start();
    assert_eq!(told(&broker, "group set g share.delivery.count.limit=3"), "group g has its new settings\n");
    let limit = || {
        told(&broker, "group settings g")
            .lines()
            .find(|line| line.contains("count.limit"))
            .unwrap()
            .split_whitespace()
            .skip(1)
            .collect::<Vec<_>>()
            .join(" ")
    };
    assert_eq!(limit(), "3 this group");
    refused(&broker, "group set g share.delivery.count.limit=1", &["from 2 to 25"]);
    refused(&broker, "group set g --remove share.limit", &["groups have no setting"]);
    assert_eq!(told_json(&broker, "group set g --remove share.delivery.count.limit")["group"], "g");
    assert_eq!(limit(), "5 all groups");

    assert_eq!(told(&broker, "quota"), "there are no quotas\n");
    told(&broker, "quota set --of-user alice --default-client-id producer_byte_rate=1000 consumer_byte_rate=2000");
    broker.call(
        "PATCH /v1/quotas",
        r#"{"entity": {"client-id": "app"}, "rates": {"consumer_byte_rate": "1MiB"}}"#,
        200,
    );
    for wrong in
        [r#"{"entity": {}, "rates": {}}"#, r#"{"entity": {"user": "a"}, "rates": {"consumer_byte_rate": "fast"}}"#]
    {
        broker.call("PATCH /v1/quotas", wrong, 400);
    }
    refused(&broker, "quota set --default-user request_percentage=5", &["does not enforce request_percentage"]);
    refused(&broker, "quota remove --of-user alice", &["no such quota for user alice"]);
    told(&broker, "quota remove --of-user alice --default-client-id consumer_byte_rate");
    let listed = "FOR                            QUOTA               VALUE\n\
                  client-id app                  consumer_byte_rate  1048576\n\
                  user alice, default client-id  producer_byte_rate  1000\n";
    assert_eq!(told(&broker, "quota list"), listed);
    let alice = json!({"entity": {"user": "alice", "client-id": null}, "rates": {"producer_byte_rate": 1000}});
    assert_eq!(broker.get("quotas")["items"][1], alice);
}

#[test]
fn new_configs_delete_records_only_with_consent() {
    let broker = TestBroker::start();
    told(&broker, "topic create t");
    for harmless in ["retention.ms=1 cleanup.policy=compact", "retention.ms=forever cleanup.policy=delete"] {
        told(&broker, &format!("topic set t {harmless}"));
    }
    let two_days_ago = oncelog_clock::Clock::system().now().wall_ms - 2 * 86_400_000;
    let old = json!({"key": "k", "value": "v", "timestamp_unix_ms": two_days_ago}).to_string();
    crate::commands::produce_consume::play(&broker, &[("produce t --json", &old, 0, "wrote 1 record in topic t\n")]);
    for (change, effect) in [
        ("retention.ms=1d", "older than 86400000 ms"),
        ("retention.bytes=1", "more than 1 bytes"),
        ("cleanup.policy=compact,delete", "compaction"),
        ("--remove retention.ms", "the broker's default"),
    ] {
        let said = ask(broker.address(), &format!("topic set t {change}"));
        assert!(said.code == Some(1) && said.stderr.contains(effect) && said.stderr.contains("--execute"), "{said:?}");
    }
    for (settings, status) in [
        (json!({"retention.ms": "1d"}), 409),
        (json!({"retention.ms": "30"}), 400),
        (json!({"retention.bytes": "30"}), 400),
        (json!({"retention.ms": "30d"}), 200),
    ] {
        broker.call("PATCH /v1/topics/t/settings", &settings.to_string(), status);
    }
    for allowed in ["retention.ms=3d retention.bytes=1GiB", "segment.ms=1h", "retention.ms=1d --execute"] {
        told(&broker, &format!("topic set t {allowed}"));
    }
}

#[test]
fn a_list_and_a_trace_ask_for_many_groups_at_once() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!((client.create_topic("t", 1), client.produce("t", 0, None, &Batch::plain(130)).code), (0, 0));
    for offset in 0..130 {
        assert_eq!(client.offset_commit(&format!("g{offset:03}"), &Member::default(), "t", 0, offset), 0);
    }
    let requests = || series(&broker, "oncelog_requests_total{api=\"OffsetFetch\"}");
    assert_eq!(crate::console::column(&told_json(&broker, "group list"), "lag"), (1..=130).rev().collect::<Value>());
    assert_eq!(requests(), 3.0);
    let way = ask(broker.address(), "trace t:0:0").stdout;
    assert!(way.contains("g000: waiting") && way.contains("g001: unverified"), "{way}");
    assert_eq!(requests(), 4.0);
}
