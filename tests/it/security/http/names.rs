//! No route tells a user with one rule the name of anything else.

use std::io::BufRead;

use oncelog_broker::net::tunnel::HttpPort;
use oncelog_clock::Clock;
use oncelog_config::{Config, HostPort, ListenerName, ProxyConfig};
use oncelog_http::routes::{self, HttpRoute};
use serde_json::json;

use super::{REMOTE, admin, basic, console, ok, secure, set_rules, sign_in, text};
use crate::broker::TestBroker;
use crate::process::child::{free_port, until};
use crate::raw::Client;
use crate::raw::batch::Batch;
use crate::raw::data::Isolation::ReadUncommitted;
use crate::raw::groups::reads;
use crate::raw::txn::Member;
use crate::transactions::lost_commits::{TIMEOUT_MS, time_out};

const ADDRESS: &str = "192.0.2.77";
const MARKS: [&str; 6] = ["secret-topic", "secret-group", "secret-id", "secret-user", "secret-client", ADDRESS];
const QUERIES: [&str; 7] =
    ["", "?limit=0", "?from=oldest", "?format=csv", "?topic=t", "?topic=t&partition=0&offset=0", "?record=t:0:0"];
const BODIES: [&str; 3] = [
    r#"{"dry_run": true}"#,
    r#"{"dry_run": true, "items": [{"topic": "t", "partition": 0, "to": "earliest"}]}"#,
    r#"{"dry_run": true, "settings": {"retention.ms": "1h"}}"#,
];

/// Only the topic `t` and the group `g` have no marked name. All else uses them, in every way that leaves a trace.
fn marked() -> (TestBroker, Client) {
    let bind = HostPort::new("127.0.0.1", free_port());
    // The console gives its records the real time.
    let clock = Clock::manual(Clock::system().now().wall_ms);
    let configure = |config: &mut Config| {
        secure(config);
        config.admin.open_metrics = false;
        config.acl.super_users.push("User:secret-user".to_owned());
        let sources = vec!["127.0.0.0/8".parse().unwrap()];
        config.listeners.open(ListenerName::External).proxy = Some(ProxyConfig { bind: bind.clone(), sources });
    };
    let broker = TestBroker::on(configure, |parts| parts.clock = clock.clone());
    let connect = || {
        let mut client = Client::connect(bind.to_string().parse().unwrap()).named(Some("secret-client"));
        client.send_bytes(format!("PROXY TCP4 {ADDRESS} 127.0.0.1 {} 9092\r\n", free_port()).as_bytes());
        client
    };
    let mut client = connect();
    assert_eq!([client.create_topic("t", 2), client.create_topic("secret-topic", 1)], [0, 0]);
    let write = |client: &mut Client, id: &str, timeout_ms: i32| {
        let (_, owner) = client.init_producer(Some(id), timeout_ms);
        for topic in ["t", "secret-topic"] {
            assert_eq!(client.add_partitions(id, owner, &[(topic, 0)]), [0]);
            assert_eq!(client.produce(topic, 0, Some(id), &Batch::transactional(owner, 0, 1)).code, 0);
            for group in ["g", "secret-group"] {
                assert_eq!(client.add_offsets(id, owner, group), 0);
                assert_eq!(client.txn_offset_commit(id, owner, group, &Member::default(), (topic, 0, 1)), 0);
            }
        }
        owner
    };
    let committed = write(&mut client, "secret-id-1", 600_000);
    client.end_txn_surely("secret-id-1", committed, true);
    let lost = write(&mut client, "secret-id-2", TIMEOUT_MS.cast_signed());
    time_out(&mut client, &clock, "secret-id-2");
    assert_ne!(client.end_txn("secret-id-2", lost, true), 0);
    write(&mut connect(), "secret-id-1", 600_000);
    assert_ne!(client.end_txn("secret-id-1", committed, true), 0);
    assert!(!client.read_all("t", 0, ReadUncommitted).is_empty());
    client.join("secret-group-2", "consumer", &reads("t"));
    clock.advance(2_000);

    ok(console(&broker, &[], "PUT /v1/users/secret-user", r#"{"password": "p:w"}"#));
    let quota = json!({"entity": {"user": "secret-user"}, "rates": {"producer_byte_rate": "1GiB"}});
    ok(console(&broker, &[], "PATCH /v1/quotas", &quota.to_string()));
    let sent = r#"{"transaction": "open", "partition": 1}"#;
    ok(console(&broker, &[&sign_in(&broker, "secret-user")], "POST /v1/topics/t/records", sent));
    until("the reader of aborted records", || {
        ok(console(&broker, &[], "GET /v1/topics/t", ""))["aborted_readers"].is_array()
    });
    (broker, client)
}

/// Returns all that a route says, whichever of the queries and bodies it takes.
fn said(broker: &TestBroker, writer: &mut Client, route: &HttpRoute, port: HttpPort, headers: &[&str]) -> String {
    let name = |segment: &'static str| match segment {
        "{topic}" => "t",
        "{id}" | "{group}" if route.path.starts_with("/v1/groups") => "g",
        _ if segment.starts_with('{') => "0",
        _ => segment,
    };
    let path = route.path.split('/').map(name).collect::<Vec<_>>().join("/");
    let ask = |(query, body): (&str, &str)| {
        let line = format!("{} {path}{query}", route.method);
        let answer =
            if port == HttpPort::Admin { admin(broker, headers, &line) } else { console(broker, headers, &line, body) };
        if !path.ends_with("/live") || answer.status != 200 {
            return text(answer);
        }
        let owner = writer.patient_owner("secret-id-3");
        assert_eq!(writer.add_partitions("secret-id-3", owner, &[("t", 0)]), [0]);
        assert_eq!(writer.produce("t", 0, Some("secret-id-3"), &Batch::transactional(owner, 0, 1)).code, 0);
        answer.body.lines().map(Result::unwrap).find(|line| line.contains(r#""kind":"record""#)).unwrap()
    };
    let bodies = BODIES.into_iter().filter(|_| route.method != "GET").map(|body| ("", body));
    QUERIES.into_iter().map(|query| (query, "")).chain(bodies).map(ask).collect()
}

#[test]
fn no_route_gives_a_user_with_one_read_rule_a_marked_name() {
    let (broker, mut writer) = marked();
    let calls = || routes::all().flat_map(|route| route.ports.iter().map(move |port| (route, *port)));
    let reads = calls().filter(|(route, _)| route.method == "GET");
    let known: String = reads.map(|(route, port)| said(&broker, &mut writer, route, port, &[])).collect();
    assert_eq!(MARKS.map(|mark| known.contains(mark)), [true; 6], "an operator sees each of {MARKS:?}");
    for rule in ["Read topic t", "Read group g"] {
        set_rules(&broker, rule);
        let (mut cookie, password) = (sign_in(&broker, "alice"), basic("alice:p:w"));
        for (route, port) in calls() {
            let credential = if port == HttpPort::Admin { &password } else { &cookie };
            let said = said(&broker, &mut writer, route, port, &[REMOTE, credential]);
            let leaks = MARKS.iter().any(|mark| said.contains(mark));
            assert!(!leaks, "{} {} on {port:?} with {rule}: {said}", route.method, route.path);
            if route.path == "/v1/session" {
                cookie = sign_in(&broker, "alice");
            }
        }
        let own = if rule.contains("topic") { "GET /v1/topics/t/records" } else { "GET /v1/groups/g" };
        ok(console(&broker, &[REMOTE, &cookie], own, ""));
    }
}
