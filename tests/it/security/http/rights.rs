//! The rights that each route requires, and how it filters its response.

use oncelog_config::{ListenerName, Mechanism, TlsConfig};
use serde_json::{Value, json};

use super::{REMOTE, TOKEN, admin, basic, console, ok, secure, set_rules, sign_in, text};
use crate::broker::TestBroker;
use crate::process::child::eventually;
use crate::raw::batch::Batch;
use crate::raw::groups::reads;
use crate::raw::txn::Member;
use crate::transactions::lost_commits;

const RESET: &str = r#"{"dry_run": false, "items": [{"topic": "mine", "partition": 0, "offset": 0}]}"#;
const RULE: &str = r#"{"principal": "User:x", "allow": true, "operations": ["Read"], "resource": "topic", "pattern": "literal",
    "name": "x", "host": "*"}"#;

const HISTORY: &str = "Describe cluster, Read topic __transactions";

/// A request, its body, the rights that it needs, and its status with exactly those.
type Route = (&'static str, &'static str, &'static str, u16);

const CONSOLE: &[Route] = &[
    ("GET /v1/broker", "", "", 200),
    ("GET /v1/listeners", "", "DescribeConfigs cluster", 200),
    ("GET /v1/clients", "", "Describe cluster", 200),
    ("GET /v1/clients?topic=mine", "", "Describe cluster, Describe topic mine", 200),
    ("GET /v1/access", "", "Describe cluster", 200),
    ("GET /v1/topics", "", "", 200),
    ("GET /v1/topics/mine", "", "Describe topic mine", 200),
    ("GET /v1/topics/mine/readers", "", "Describe topic mine", 200),
    ("GET /v1/topics/mine/records?limit=0", "", "Describe topic mine", 200),
    ("GET /v1/topics/mine/records", "", "Read topic mine", 200),
    ("GET /v1/topics/mine/live", "", "Read topic mine", 200),
    ("GET /v1/topics/mine/partitions/0/records/0", "", "Read topic mine", 200),
    ("GET /v1/topics/mine/partitions/0/records/0/value", "", "Read topic mine", 200),
    ("GET /v1/topics/mine/partitions/0/records/0/key", "", "Read topic mine", 404),
    ("GET /v1/topics/mine/export", "", "Read topic mine", 200),
    ("GET /v1/topics/mine/export/1", "", "Read topic mine", 200),
    ("GET /v1/transaction-of-record?topic=mine&partition=0&offset=1", "", "Read topic mine, Describe txn mine", 200),
    ("GET /v1/history", "", HISTORY, 200),
    ("GET /v1/history-summary", "", HISTORY, 200),
    ("GET /v1/history/0", "", HISTORY, 404),
    ("GET /v1/groups/mine/audit", "", "Describe group mine", 200),
    ("GET /v1/trace?record=mine:0:0", "", "Describe cluster, Read topic __transactions, Read topic mine", 200),
    ("GET /v1/quotas", "", "DescribeConfigs cluster", 200),
    ("GET /v1/groups", "", "", 200),
    ("GET /v1/groups/mine/settings", "", "DescribeConfigs group mine", 200),
    ("GET /v1/groups/mine", "", "Describe group mine", 200),
    ("GET /v1/transactions", "", "", 200),
    ("GET /v1/transactions/mine", "", "Describe txn mine", 200),
    ("GET /v1/partitions/blocked", "", "", 200),
    ("GET /v1/fencings", "", "", 200),
    ("POST /v1/topics", r#"{"name": "new"}"#, "Create topic new", 200),
    ("PATCH /v1/topics/mine/settings", r#"{"retention.ms": "forever"}"#, "AlterConfigs topic mine", 200),
    ("POST /v1/topics/mine/partitions", r#"{"count": 2}"#, "Alter topic mine", 200),
    ("POST /v1/topics/mine/records", "", "Write topic mine", 200),
    ("POST /v1/topics/mine/records", r#"{"transaction": "open"}"#, "Write topic mine, Write txn *", 200),
    ("POST /v1/transactions/console-alice-1/commit", "", "Write txn console-alice-1", 200),
    ("POST /v1/transactions/mine/abort", r#"{"producer_epoch": 9}"#, "Write txn mine", 409),
    ("POST /v1/transactions/mine/abort", "", "Write txn mine", 200),
    ("POST /v1/transactions/mine/fence", "", "Write txn mine", 200),
    ("POST /v1/partitions/mine/0/end", r#"{"producer_id": 0}"#, "Alter cluster", 409),
    ("POST /v1/groups/mine/reset", RESET, "Read group mine, Read topic mine", 200),
    ("PATCH /v1/groups/mine/settings", "", "AlterConfigs group mine", 200),
    ("POST /v1/groups/mine/redrive", r#"{"dry_run": true}"#, "DescribeConfigs group mine", 409),
    ("POST /v1/groups/mine/remove-member", r#"{"instance_id": "none"}"#, "Read group mine", 404),
    ("DELETE /v1/groups/none", "", "Delete group none", 404),
    ("PATCH /v1/quotas", r#"{"entity": {"user": "x"}, "rates": {}}"#, "AlterConfigs cluster", 200),
    ("POST /v1/topics/mine/purge", "", "Delete topic mine", 200),
    ("DELETE /v1/topics/mine", "", "Delete topic mine", 200),
    ("PUT /v1/users/mine", r#"{"password": "x"}"#, "Alter cluster", 200),
    ("DELETE /v1/users/mine", "", "Alter cluster", 200),
    ("POST /v1/rules", RULE, "Alter cluster", 200),
    ("DELETE /v1/rules", RULE, "Alter cluster", 404),
];

const ADMIN: &[Route] = &[
    ("GET /metrics", "", "Describe cluster", 200),
    ("GET /v1/listeners", "", "DescribeConfigs cluster", 200),
    ("GET /v1/clients", "", "Describe cluster", 200),
    ("GET /v1/clients?topic=mine", "", "Describe cluster, Describe topic mine", 200),
    ("GET /v1/transaction-of-record?topic=mine&partition=0&offset=1", "", "Read topic mine, Describe txn mine", 200),
    ("GET /v1/history", "", HISTORY, 200),
    ("GET /v1/history-summary", "", HISTORY, 200),
    ("GET /v1/history/0", "", HISTORY, 404),
    ("GET /v1/client-metrics", "", "Describe cluster", 200),
    ("GET /v1/client-metrics/none", "", "Describe cluster", 404),
    ("GET /v1/log-level", "", "DescribeConfigs cluster", 409),
    ("POST /v1/log-level?level=debug", "", "AlterConfigs cluster", 409),
    ("GET /v1/transactions", "", "", 200),
    ("GET /v1/transactions/mine", "", "Describe txn mine", 200),
    ("GET /v1/partitions/blocked", "", "", 200),
    ("POST /v1/transactions/mine/abort", "", "Write txn mine", 200),
    ("POST /v1/transactions/mine/fence", "", "Write txn mine", 200),
    ("GET /v1/faults", "", "Alter cluster", 200),
    ("POST /v1/faults/reset", "", "Alter cluster", 200),
    ("POST /v1/backup/begin", "", "Alter cluster", 200),
];

/// Starts a broker with topics, groups and transactional ids named `mine` and `secret`, which all refer to each other.
/// The transaction `secret` is the older one.
fn entangled() -> TestBroker {
    let broker = TestBroker::with(|config| {
        secure(config);
        config.admin.open_metrics = false;
    });
    let (names, outsider) = (["secret", "mine"], Member { generation: -1, id: String::new(), instance: None });
    assert_eq!(names.map(|name| broker.connect().create_topic(name, 1)), [0, 0]);
    for id in names {
        let mut client = broker.connect().named(Some(id));
        client.owner(id);
        ok(admin(&broker, &[], &format!("POST /v1/transactions/{id}/fence")));
        let (_, owner) = client.init_producer(Some(id), 600_000);
        for name in names {
            assert_eq!(client.add_partitions(id, owner, &[(name, 0)]), [0]);
            assert_eq!(client.produce(name, 0, Some(id), &Batch::transactional(owner, 0, 1)).code, 0);
            assert_eq!(client.offset_commit(id, &outsider, name, 0, 0), 0);
            assert_eq!(client.add_offsets(id, owner, name), 0);
            assert_eq!(client.txn_offset_commit(id, owner, name, &outsider, ("mine", 0, 0)), 0);
        }
    }
    broker
}

#[test]
fn every_route_needs_exactly_its_rights() {
    for routes in [CONSOLE, ADMIN] {
        let broker = entangled();
        let credential = if routes == ADMIN { basic("alice:p:w") } else { sign_in(&broker, "alice") };
        let ask = |credential: &str, line: &str, body: &str| {
            let headers = [REMOTE, credential];
            if routes == ADMIN { admin(&broker, &headers, line) } else { console(&broker, &headers, line, body) }
        };
        for &(line, body, rights, status) in routes {
            assert_eq!(ask(REMOTE, line, body).status, 401, "{line}");
            for right in rights.split_terminator(", ") {
                // Rights on the cluster imply some other rights.
                let cluster = if right.ends_with("cluster") { "All cluster, !ClusterAction" } else { "Describe" };
                set_rules(&broker, &format!("All topic *, All group *, All txn *, {cluster} cluster, !{right}"));
                assert_eq!(ask(&credential, line, body).status, 403, "{line} with all but {right}");
            }
            if line.contains("mine") {
                set_rules(&broker, "");
                let absent = text(ask(&credential, &line.replace("mine", "absent"), body));
                assert_eq!(absent.replace("absent", "mine"), text(ask(&credential, line, body)));
            }
            set_rules(&broker, rights);
            let answer = ask(&credential, line, body);
            assert_eq!(answer.status, status, "{line} with {rights}");
            if line.starts_with("POST /v1/transactions") || line.ends_with("/end") {
                assert!(!text(answer).contains("secret"), "{line}");
            }
        }
    }
}

#[test]
fn a_group_names_the_transaction_with_its_offsets_only_to_who_may_describe_it() {
    let broker = entangled();
    let mut client = broker.connect();
    let member = client.join("g", "consumer", &reads("mine"));
    assert_eq!(client.sync("g", &member, &[]), 0);
    let (_, owner) = client.init_producer(Some("app"), 600_000);
    assert_eq!(client.add_offsets("app", owner, "g"), 0);
    assert_eq!(client.txn_offset_commit("app", owner, "g", &member, ("mine", 0, 1)), 0);
    assert_eq!(client.offset_commit("g", &member, "mine", 0, 1), 0);
    let cookie = sign_in(&broker, "alice");
    for (txn, shown) in [("app", json!("app")), ("mine", Value::Null)] {
        set_rules(&broker, &format!("All topic mine, All group g, Describe txn {txn}"));
        let get = || ok(console(&broker, &[&cookie], "GET /v1/groups/g", ""));
        let group = eventually("an old transaction", || Some(get()).filter(|group| group["held_by"][0].is_object()));
        assert_eq!(group["overtaken"]["committed_offset"], 1);
        assert_eq!([&group["held_by"][0]["transactional_id"], &group["overtaken"]["transactional_id"]], [&shown; 2]);
    }
}

#[test]
fn no_answer_names_or_counts_what_the_user_may_not_describe() {
    let broker = entangled();
    let (cookie, password) = (sign_in(&broker, "alice"), basic("alice:p:w"));
    set_rules(&broker, "All topic mine, All group mine, All txn mine");
    let mut telling = 0;
    for (line, ..) in CONSOLE.iter().filter(|(line, ..)| line.starts_with("GET") && !line.ends_with("live")) {
        telling += usize::from(text(console(&broker, &[], line, "")).contains("secret"));
        for answer in [console(&broker, &[&cookie], line, ""), admin(&broker, &[&password], line)].map(text) {
            assert!(!answer.contains("secret"), "{line}: {answer}");
        }
    }
    assert_eq!(telling, 15, "so many routes name it to an operator");
    let get = |path: &str| ok(console(&broker, &[&cookie], &format!("GET /v1/{path}"), ""));
    for path in
        ["topics?limit=1", "groups?limit=1", "transactions?limit=1", "partitions/blocked", "topics/mine/readers"]
    {
        assert_eq!((&get(path)["total"], get(path)["items"].to_string().contains("mine")), (&json!(1), true), "{path}");
    }
    let own = get("broker");
    let is_own = |(name, count): (&String, &Value)| count == 1 || name == "long_held_partitions" && count == 0;
    assert!(own["counts"].as_object().unwrap().iter().all(is_own), "{own}");
    assert!(["storage", "listeners", "limits"].iter().all(|name| own[name].is_null()), "{own}");
    assert_eq!([&get("topics/mine")["groups"], &get("groups/mine")["lag_high_watermark"]], [1, 2]);
    assert_eq!(get("partitions/blocked")["items"][0]["holder"]["hidden"], true);
    ok(admin(&broker, &[&password], "POST /v1/transactions/mine/abort"));
    let moments = get("transactions/mine")["moments"].to_string();
    assert!(
        moments.contains("\"of\":1") && moments.contains("\"partitions\":1") && !moments.contains("secret"),
        "{moments}"
    );

    set_rules(&broker, "Describe cluster, Describe topic mine");
    let clients = get("clients");
    let writers = clients["items"].as_array().unwrap().iter().filter(|it| it["wrote"] != json!([]));
    assert_eq!(json!(writers.map(|it| &it["wrote"]).collect::<Vec<_>>()), json!([["mine"], ["mine"]]));

    set_rules(&broker, "Describe topic mine");
    let own = get("topics/mine");
    assert_eq!(json!([own["offsets"], own["records"], own["size_bytes"], own["settings"]]), json!([3, null, null, []]));
    assert_eq!(get("partitions/blocked")["items"][0]["holder"]["producer_id"], -1);
}

#[test]
fn the_history_shows_only_the_ids_groups_and_topics_that_the_user_may_see() {
    let broker = entangled();
    for id in ["secret", "mine"] {
        ok(admin(&broker, &[], &format!("POST /v1/transactions/{id}/abort")));
    }
    for id in ["secret", "mine"] {
        let mut client = broker.connect().named(Some(id));
        let owner = client.patient_owner(id);
        for name in ["secret", "mine"] {
            assert_eq!(client.add_offsets(id, owner, name), 0);
            assert_eq!(client.txn_offset_commit(id, owner, name, &Member::default(), ("mine", 0, 1)), 0);
        }
        client.end_txn_surely(id, owner, false);
    }
    let password = basic("alice:p:w");
    let get = |path: &str| admin(&broker, &[&password], &format!("GET /v1/{path}"));
    let of_record = "transaction-of-record?topic=mine&partition=0&offset=1";
    set_rules(&broker, "Read topic *, Describe group *, Describe txn *");
    assert_eq!((get("history").status, &ok(get(of_record))["entry"]), (403, &Value::Null));

    set_rules(&broker, &format!("{HISTORY}, Read topic mine, Describe group mine, Describe txn mine"));
    let newest_of = |id: &str| {
        format!("history/{}", ok(admin(&broker, &[], &format!("GET /v1/history?id={id}")))["items"][0]["number"])
    };
    for path in ["history", "history-summary", &newest_of("mine"), "history?input=mine:0:0", of_record] {
        let answer = ok(get(path)).to_string();
        assert!(answer.contains("mine") && !answer.contains("secret"), "{path}: {answer}");
    }
    assert_eq!(ok(get("history"))["items"][0]["is_complete"], false);
    assert_eq!([get(&newest_of("secret")).status, get("history?input=secret:0:0").status], [404, 403]);
}

#[test]
fn the_history_hides_the_fencings_and_moves_that_the_user_may_not_see() {
    let broker = entangled();
    let names = ["secret", "mine"];
    for id in names {
        ok(admin(&broker, &[], &format!("POST /v1/transactions/{id}/abort")));
    }
    let mut client = broker.connect();
    let mut commit = |offset: i64| {
        let owner = client.patient_owner("mine");
        for group in names {
            assert_eq!(client.add_offsets("mine", owner, group), 0);
            for topic in names {
                assert_eq!(client.txn_offset_commit("mine", owner, group, &Member::default(), (topic, 0, offset)), 0);
            }
        }
        client.end_txn_surely("mine", owner, true);
    };
    // These move the offsets back, and then over deleted records.
    commit(1);
    commit(0);
    for topic in names {
        assert_eq!(broker.connect().produce(topic, 0, None, &Batch::plain(1)).code, 0);
        assert_eq!(broker.connect().delete_records(2, topic, 0, 1).0, 0);
    }
    commit(2);
    for group in names {
        let items = names.map(|topic| json!({"topic": topic, "partition": 0, "offset": 1}));
        ok(console(
            &broker,
            &[],
            &format!("POST /v1/groups/{group}/reset"),
            &json!({"dry_run": false, "items": items}).to_string(),
        ));
    }
    set_rules(&broker, &format!("{HISTORY}, Read topic mine, Describe group mine, Describe txn mine"));
    let pages = [&[][..], &[&*basic("alice:p:w")]].map(|headers| ok(admin(&broker, headers, "GET /v1/history")));
    for (page, has_secrets) in pages.iter().zip([true, false]) {
        let field = |name: &str| page["items"].as_array().unwrap().iter().map(|it| it[name].clone()).collect::<Value>();
        for list in [page["fencings"].clone(), page["moves"].clone(), field("moved"), field("expired")] {
            let list = list.to_string();
            assert!(list.contains("mine") && list.contains("secret") == has_secrets, "{list}");
        }
        assert_eq!(page.to_string().contains("secret"), has_secrets, "{page}");
    }
}

#[test]
fn the_operator_on_record_is_the_authenticated_one() {
    let broker = entangled();
    set_rules(&broker, "Write txn mine");
    let fence = "POST /v1/transactions/mine/fence";
    let operator = |answer| {
        ok(answer);
        ok(console(&broker, &[], "GET /v1/fencings", ""))["items"][0]["operator"].clone()
    };
    assert_eq!(operator(console(&broker, &[&sign_in(&broker, "bob")], fence, "")), "User:bob");
    assert_eq!(operator(admin(&broker, &[&basic("alice:p:w")], fence)), "User:alice");
    assert_eq!(operator(admin(&broker, &[TOKEN], fence)), "token:claimed");
    assert_eq!(operator(admin(&broker, &[], fence)), "loopback:claimed");
}

#[test]
fn users_send_over_sasl_ssl_and_cannot_end_each_others_transactions() {
    let mut broker = TestBroker::with(|config| {
        secure(config);
        (config.dev_certs, config.acl.super_users) = (Some(Vec::new()), Vec::new());
        let listener = config.listeners.open(ListenerName::External);
        (listener.tls, listener.mechanisms) = (Some(TlsConfig::dev(&config.data_dir)), vec![Mechanism::ScramSha512]);
    });
    ok(console(&broker, &[], "POST /v1/topics", r#"{"name": "t"}"#));
    let open =
        |headers: &[&str]| ok(console(&broker, headers, "POST /v1/topics/t/records", r#"{"transaction": "open"}"#));
    assert_eq!(open(&[])["transactional_id"], "console-1");
    set_rules(&broker, "Write topic t, Write txn *");
    for user in ["alice", "bob"] {
        assert_eq!(open(&[&sign_in(&broker, user)])["transactional_id"], format!("console-{user}-1"));
    }
    broker.stop();
    broker.start_again(|_| {});
    let (alice, bob) = (sign_in(&broker, "alice"), sign_in(&broker, "bob"));
    let end = |cookie: &str, what: &str| {
        console(&broker, &[cookie], &format!("POST /v1/transactions/console-{what}"), "").status
    };
    for what in ["alice-1/commit", "alice-1/abort", "alice-1/fence", "1/commit", "1/abort"] {
        assert_eq!(end(&bob, what), 403, "{what}");
    }
    assert_eq!(admin(&broker, &[&basic("bob:p:w")], "POST /v1/transactions/console-alice-1/abort").status, 403);
    assert_eq!([end(&alice, "alice-1/commit"), end(&bob, "bob-1/abort")], [200, 200]);
    set_rules(&broker, "Alter cluster, Describe txn *");
    assert_eq!([end(&bob, "1/commit"), end(&bob, "1/abort")], [403, 200], "an administrator can free readers");
}

#[test]
fn a_send_id_repeats_only_the_response_to_its_own_user() {
    let broker = TestBroker::with(secure);
    assert_eq!(broker.connect().create_topic("t", 1), 0);
    set_rules(&broker, "Write topic t");
    let send =
        |user| ok(console(&broker, &[&sign_in(&broker, user)], "POST /v1/topics/t/records", r#"{"send_id": 7}"#));
    assert_eq!(["alice", "bob", "alice"].map(|user| send(user)["offset"].clone()), [0, 1, 0]);
}

#[test]
fn a_replay_needs_the_rights_of_its_producer() {
    let (broker, mut client, clock) = lost_commits::with_clock(secure);
    lost_commits::lose(&mut client, &clock, "sink", "v");
    let number = ok(admin(&broker, &[], "GET /v1/lost-commits"))["items"][0]["number"].clone();
    let (cookie, password) = (sign_in(&broker, "alice"), basic("alice:p:w"));
    let ask = |line: &str| [console(&broker, &[&cookie], line, ""), admin(&broker, &[&password], line)];
    let path = format!("/v1/lost-commits/{number}");
    let [inspect, replay, dismiss] =
        [format!("GET {path}"), format!("POST {path}/replay"), format!("POST {path}/dismiss")];
    for (rules, listed, refused, status) in [
        ("All topic t", 0, &[&inspect, &replay, &dismiss][..], 404),
        ("All topic t, Describe txn sink", 1, &[&inspect, &replay, &dismiss], 403),
        ("Read topic t, Write txn sink", 1, &[&inspect, &replay], 403),
        ("Write txn sink", 1, &[&inspect, &replay], 403),
    ] {
        set_rules(&broker, rules);
        assert_eq!(ask("GET /v1/lost-commits").map(|answer| ok(answer)["total"].clone()), [listed; 2], "{rules}");
        for line in refused {
            assert_eq!(ask(line).map(|answer| answer.status), [status; 2], "{line} with {rules}");
        }
    }
    let [listed, _] = ask("GET /v1/lost-commits");
    assert_eq!(ok(listed)["items"][0]["partitions"], json!([]), "the topic may not be described");
    set_rules(&broker, "Write topic t, Write txn sink");
    assert_eq!(ask(&replay).map(|answer| answer.status), [200, 409]);
}
