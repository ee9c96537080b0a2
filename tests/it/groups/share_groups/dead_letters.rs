//! Dead letters (G-709), what operators see of them, and sending them back.

use serde_json::{Value, json};

use super::{ACCEPT, GROUP_RESOURCE, RELEASE, UNCOMMITTED, Worker, prepare, with_manual_clock};
use crate::broker::TestBroker;
use crate::cluster;
use crate::commands::produce_consume::{json_lines, play};
use crate::commands::topic_and_group::{refused, told, told_json};
use crate::console::fields;
use crate::process::child::{eventually, page, run, series};
use crate::process::{oncelog, serve_among};
use crate::raw::Client;
use crate::raw::batch::Batch;
use crate::sign_in::SignIn;
use crate::transactions::hidden_aborts::{self, HIDING};

const REJECT: i8 = 3;
const TOPIC: &str = "errors.deadletterqueue.topic.name";
const COPIES: (&str, &str) = ("errors.deadletterqueue.copy.record.enable", "true");
const ENABLED: (&str, &str) = ("errors.deadletterqueue.group.enable", "true");

/// Gives the group the dead-letter topic `dlq.t`, and writes `value-0` to `value-3` with a header.
fn with_letters(client: Client, configs: &[(&str, &str)]) -> Client {
    let mut client = prepare(client, &[&[(TOPIC, "dlq.t"), ("share.delivery.count.limit", "2")], configs].concat());
    assert_eq!(client.create_topic_with("dlq.t", 1, &[ENABLED]), 0);
    assert_eq!(client.produce("t", 0, None, &Batch::plain(4).headed("trace", "x")).code, 0);
    client
}

fn read(broker: &TestBroker, topic: &str) -> Vec<Value> {
    json_lines(&told(broker, &format!("consume {topic} --json")))
}

/// Waits until the group has passed its records, which it does only when their letters are written or they are dropped.
fn await_start(broker: &TestBroker, start: i64) {
    eventually("the start offset", || {
        (broker.get("groups/g")["offsets"][0]["committed_offset"] == start).then_some(())
    });
}

/// Accepts the records 0 and 2, and rejects 1 and 3.
fn reject_odd(broker: &TestBroker) {
    let mut worker = Worker::join(broker.connect(), "a");
    assert_eq!(worker.fetch(4), [(0..=3, 1)]);
    assert_eq!(worker.ack(&[(0..=0, ACCEPT), (1..=1, REJECT), (2..=2, ACCEPT), (3..=3, REJECT)]), 0);
    await_start(broker, 4);
}

fn given_up(broker: &TestBroker) -> [f64; 2] {
    let all = series(&page(&broker.admin().to_string(), "/metrics").unwrap());
    ["dead_letter", "dropped"].map(|fate| all[&format!("oncelog_share_given_up_total{{fate=\"{fate}\"}}")])
}

#[test]
fn a_letter_has_kafkas_headers_on_one_node_and_in_a_cluster() {
    for (mut broker, copies) in [(TestBroker::start(), "true"), (TestBroker::with(cluster::enable), "false")] {
        with_letters(broker.connect(), &[(COPIES.0, copies)]);
        let mut worker = Worker::join(broker.connect(), "a");
        assert_eq!(worker.fetch(4), [(0..=3, 1)]);
        assert_eq!(worker.ack(&[(0..=0, ACCEPT), (1..=1, REJECT), (2..=2, RELEASE), (3..=3, ACCEPT)]), 0);
        assert_eq!((worker.fetch(4), worker.ack(&[(2..=2, RELEASE)])), (vec![(2..=2, 2)], 0));
        await_start(&broker, 4);
        assert_eq!(given_up(&broker), [2.0, 0.0]);
        broker.crash();
        broker.start_again(|_| {});
        await_start(&broker, 4);
        let letter = |offset: i64, deliveries, message| {
            let named = [("topic", "t"), ("partition", "0"), ("offset", &offset.to_string()), ("group", "g")];
            let named = named.into_iter().chain([("delivery.count", deliveries), ("message", message)]);
            let headers: Value =
                named.map(|(name, value)| json!({"name": format!("__dlq.errors.{name}"), "value": value})).collect();
            json!([(copies == "true").then(|| format!("value-{offset}")), headers])
        };
        let of_kafka = |mut letter: Value| {
            assert_eq!(letter["headers"].as_array_mut().unwrap().pop().unwrap()["name"], "__oncelog.topic.id");
            fields(&letter, "value headers")
        };
        let letters: Vec<_> = read(&broker, "dlq.t").into_iter().map(of_kafka).collect();
        let exhausted = letter(2, "2", "Offset delivery count exceeded the threshold.");
        assert_eq!(letters, [letter(1, "1", "Offset rejected by client."), exhausted]);
    }
}

#[test]
fn without_a_usable_topic_records_are_dropped_counted_and_shown() {
    for (name, problem) in [
        ("", None),
        ("other", Some("does not begin")),
        ("dlq.none", Some("does not exist")),
        ("dlq.plain", Some("does not have")),
    ] {
        let broker = TestBroker::start();
        let mut client = with_letters(broker.connect(), &[(TOPIC, name)]);
        assert_eq!([client.create_topic_with("other", 1, &[ENABLED]), client.create_topic("dlq.plain", 1)], [0, 0]);
        reject_odd(&broker);
        let group = broker.get("groups/g");
        let said = group["share"]["dead_letters"]["problem"].as_str();
        assert!(
            said.is_some() == problem.is_some() && said.unwrap_or_default().contains(problem.unwrap_or_default()),
            "{said:?}"
        );
        assert_eq!(fields(&group["share"]["given_up"][0], "first_offset cause dropped"), json!([3, "rejected", true]));
        assert_eq!([&group["diagnosis"], &broker.get("groups")["items"][0]["diagnosis"]], ["dropping"; 2]);
        assert_eq!(
            (given_up(&broker), read(&broker, "other"), read(&broker, "dlq.plain")),
            ([0.0, 2.0], vec![], vec![]),
            "{name}"
        );
    }
}

#[test]
fn the_topic_may_be_created_compacted_or_too_small_for_a_copy() {
    let broker = TestBroker::with(|config| config.groups.dead_letter_auto_create = true);
    let mut client = with_letters(broker.connect(), &[(TOPIC, "dlq.new"), COPIES]);
    reject_odd(&broker);
    assert_eq!(told(&broker, "consume dlq.new"), "value-1\nvalue-3\n");

    assert_eq!(
        client.create_topic_with(
            "dlq.small",
            1,
            &[ENABLED, ("cleanup.policy", "compact"), ("max.message.bytes", "600")]
        ),
        0
    );
    assert_eq!(client.alter_keys((GROUP_RESOURCE, "g"), &[(TOPIC, 0, Some("dlq.small"))]), 0);
    client.produce("t", 0, None, &Batch::plain(1).values(&"x".repeat(1_000), 1));
    client.produce("t", 0, None, &Batch::plain(2));
    let mut worker = Worker::join(broker.connect(), "b");
    assert_eq!((worker.fetch(9), worker.ack(&[(4..=6, REJECT)])), (vec![(4..=6, 1)], 0));
    await_start(&broker, 7);
    assert_eq!(told(&broker, "consume dlq.small --key-separator ="), "g:t-0@4=\ng:t-0@5=value-0\ng:t-0@6=value-1\n");
}

#[test]
fn the_console_the_command_and_the_metrics_have_one_lag() {
    let (broker, clock) = with_manual_clock();
    let mut client = with_letters(broker.connect(), &[]);
    let mut worker = Worker::join(broker.connect(), "a");
    assert_eq!((worker.fetch(4), worker.ack(&[(1..=2, ACCEPT), (3..=3, RELEASE)])), (vec![(0..=3, 1)], 0));
    let owner = client.owner("x");
    assert_eq!(client.add_partitions("x", owner, &[("t", 0)]), [0]);
    assert_eq!(client.produce("t", 0, Some("x"), &Batch::transactional(owner, 0, 5)).code, 0);
    for (level, lag) in [("read_uncommitted", 7), ("read_committed", 2)] {
        told(&broker, &format!("group set g share.isolation.level={level}"));
        let group = broker.get("groups/g");
        assert_eq!(
            fields(&group["offsets"][0], "lag_stable lag_high_watermark in_flight available"),
            json!([lag, 7, 1, lag - 1])
        );
        assert_eq!(fields(&told_json(&broker, "group show g")["offsets"][0], "lag lag_to_end"), json!([lag, 7]));
        let metrics = series(&page(&broker.admin().to_string(), "/metrics").unwrap());
        let metric = |to| metrics[&format!("oncelog_group_lag_records{{group=\"g\",to=\"{to}\"}}")];
        assert_eq!([metric("last_stable_offset"), metric("watermark")], [f64::from(lag), 7.0]);
    }
    let (group, until_ms) = (broker.get("groups/g"), clock.now().wall_ms + 30_000);
    assert_eq!(
        fields(&group["share"]["locks"][0], "first_offset last_offset member_id attempt until_unix_ms"),
        json!([0, 0, "a", 1, until_ms])
    );
    assert_eq!(group["members"][0]["shared_topics"], json!(["t"]));
    let shown = told_json(&broker, "group show g");
    assert_eq!(json!([shown["type"], shown["members"][0]["partitions"]]), json!(["share", ["t-0"]]));
}

#[test]
fn each_letter_is_sent_back_once_with_the_headers_of_its_record() {
    let broker = TestBroker::start();
    let mut client = with_letters(broker.connect(), &[]);
    reject_odd(&broker);
    // Another group's letter, and a record that is none.
    let foreign = ["topic=t", "partition=0", "offset=0", "group=h"].map(|header| header.split_once('=').unwrap());
    let foreign = foreign
        .into_iter()
        .fold(Batch::plain(1), |batch, (name, value)| batch.headed(&format!("__dlq.errors.{name}"), value));
    [foreign, Batch::plain(1)].iter().for_each(|batch| assert_eq!(client.produce("dlq.t", 0, None, batch).code, 0));

    assert_eq!(told(&broker, "group redrive g --dry-run"), "2 records from dlq.t would be sent back\nto t: 2\n");
    assert_eq!(fields(&told_json(&broker, "group redrive g --max-records 1"), "records has_more"), json!([1, true]));
    assert_eq!(
        fields(&broker.call("POST /v1/groups/g/redrive", r#"{"dry_run": false}"#, 200), "records has_more"),
        json!([1, false])
    );
    assert_eq!(told(&broker, "group redrive g"), "dlq.t has no record of group g to send back\n");
    let again: Vec<_> = read(&broker, "t").iter().skip(4).map(|record| fields(record, "value headers")).collect();
    assert_eq!(again, [1, 3].map(|n| json!([format!("value-{n}"), [{"name": "trace", "value": "x"}]])));
    refused(&broker, "group redrive unknown", &[TOPIC, "--from"]);
}

#[test]
fn a_deleted_record_is_sent_from_its_copy_or_stops_the_whole_redrive() {
    for copies in ["true", "false"] {
        let broker = TestBroker::start();
        let mut client = with_letters(broker.connect(), &[(COPIES.0, copies)]);
        reject_odd(&broker);
        assert_eq!(client.delete_records(2, "t", 0, 2), (0, 2));
        let (line, counts, values) = if copies == "true" {
            ("group redrive g", [2, 1, 0], "value-1\nvalue-3\n")
        } else {
            refused(&broker, "group redrive g", &["nothing was sent back", "offset 1 of t-0", "--skip-lost"]);
            ("group redrive g --skip-lost", [1, 0, 1], "value-3\n")
        };
        assert_eq!(fields(&told_json(&broker, line), "records from_copies lost"), json!(counts));
        assert_eq!(told(&broker, "consume t --from 4"), values);
    }
}

#[test]
fn a_topic_that_is_deleted_or_created_again_never_gives_a_redrive_another_record() {
    for (copies, counts) in [("true", [2, 2, 0]), ("false", [0, 0, 2])] {
        let broker = TestBroker::start();
        let mut client = with_letters(broker.connect(), &[(COPIES.0, copies)]);
        reject_odd(&broker);
        told(&broker, "topic delete t");
        refused(&broker, "group redrive g", &["of t-0", "--skip-lost"]);
        assert_eq!(told_json(&broker, "group redrive g --dry-run")["lost"], 2);
        assert_eq!(client.create_topic_with("t", 1, &[]), 0);
        assert_eq!(client.produce("t", 0, None, &Batch::plain(2).values("innocent", 2)).code, 0);
        refused(&broker, "group redrive g", &["start a member first"]);
        assert_eq!(Worker::join(broker.connect(), "b").fetch(2), [(0..=1, 1)]);
        assert_eq!(
            fields(&told_json(&broker, "group redrive g --skip-lost"), "records from_copies lost"),
            json!(counts)
        );
        assert!(!told(&broker, "consume t --from 2").contains("innocent"));
    }
}

#[test]
fn offsets_that_are_done_and_deleted_count_once_in_the_lag_and_a_command_resets_the_group() {
    let mut broker = TestBroker::start();
    let mut client = with_letters(broker.connect(), &[]);
    let mut worker = Worker::join(broker.connect(), "a");
    assert_eq!((worker.fetch(4), worker.ack(&[(0..=0, RELEASE), (1..=3, ACCEPT)])), (vec![(0..=3, 1)], 0));
    client.produce("t", 0, None, &Batch::plain(2));
    assert_eq!(client.delete_records(2, "t", 0, 4), (0, 4));
    assert_eq!(told_json(&broker, "group show g")["offsets"][0]["lag"], 2);
    broker.crash();
    broker.start_again(|_| {});
    told(&broker, "group reset g --to-latest --execute");
    await_start(&broker, 6);
}

#[test]
fn offsets_that_are_done_and_deleted_hide_no_later_ones_from_the_lag() {
    let broker = TestBroker::start();
    let mut client = with_letters(broker.connect(), &[]);
    let mut worker = Worker::join(broker.connect(), "a");
    assert_eq!((worker.fetch(4), worker.ack(&[(1..=2, ACCEPT)])), (vec![(0..=3, 1)], 0));
    assert_eq!(client.delete_records(2, "t", 0, 3), (0, 3));
    assert_eq!(told_json(&broker, "group show g")["offsets"][0]["lag"], 1);
}

#[test]
fn a_redrive_waits_for_records_that_are_only_in_the_bucket() {
    let broker = TestBroker::with(|config| {
        cluster::enable(config);
        cluster::long_lease(config);
    });
    let mut client = with_letters(broker.connect(), &[]);
    reject_odd(&broker);
    assert_eq!(client.produce("t", 0, None, &cluster::large()).code, 0);
    cluster::evict(&broker);
    assert_eq!(read(&broker, "dlq.t").len(), 2);
    broker.back_ends.objects.set_away(true);
    std::thread::scope(|scope| {
        let redrive = scope.spawn(|| told_json(&broker, "group redrive g --dry-run --timeout-s 60"));
        eventually("a refusal", || {
            let metrics = page(&broker.admin().to_string(), "/metrics")?;
            metrics.contains(r#"oncelog_request_errors_total{api="Fetch""#).then_some(())
        });
        broker.back_ends.objects.set_away(false);
        assert_eq!(redrive.join().unwrap()["records"], 2);
    });
}

#[test]
fn an_aborted_record_is_never_sent_back_as_a_committed_one() {
    let broker = TestBroker::start();
    let mut client = with_letters(broker.connect(), &[COPIES, UNCOMMITTED]);
    let owner = client.owner("x");
    assert_eq!(client.add_partitions("x", owner, &[("t", 0)]), [0]);
    assert_eq!(client.produce("t", 0, Some("x"), &Batch::transactional(owner, 0, 1).values("secret", 1)).code, 0);
    let mut worker = Worker::join(broker.connect(), "a");
    assert_eq!((worker.fetch(9), worker.ack(&[(0..=2, ACCEPT), (3..=4, REJECT)])), (vec![(0..=4, 1)], 0));
    await_start(&broker, 5);
    refused(&broker, "group redrive g", &["offset 4 of t-0 waits for an open transaction"]);
    client.end_txn_surely("x", owner, false);
    assert_eq!(fields(&told_json(&broker, "group redrive g --dry-run"), "records aborted"), json!([1, 1]));
    assert_eq!(client.set_topic("t", &[HIDING]), 0);
    assert_eq!(fields(&told_json(&broker, "group redrive g"), "records aborted"), json!([1, 1]));
    assert_eq!(told(&broker, "consume t --from 4"), "value-3\n");
}

/// The first job is rejected, and then replaced by another with its key. The topic hides aborted records.
#[test]
fn a_job_that_compaction_has_removed_is_not_taken_for_an_aborted_one() {
    let job = |batch: Batch, value: &str| Batch { records: vec![(Some(b"key".to_vec()), Some(value.into()))], ..batch };
    for (is_transactional, is_within_aborted, copies, expected) in
        [(true, false, true, [1, 1, 0, 0]), (false, true, true, [1, 1, 0, 0]), (false, false, false, [0, 0, 1, 0])]
    {
        let broker = TestBroker::with(|config| config.topics.compaction_check_interval_ms = 5);
        let mut client = prepare(broker.connect(), &[(TOPIC, "dlq.t"), (COPIES.0, &copies.to_string())]);
        assert_eq!(client.create_topic_with("dlq.t", 1, &[ENABLED]), 0);
        assert_eq!(client.set_topic("t", &[HIDING, ("retention.ms", "-1")]), 0);
        let (id, owner) = ("x", client.owner("x"));
        assert_eq!(client.add_partitions(id, owner, &[("t", 0)]), [0]);
        if is_transactional || is_within_aborted {
            assert_eq!(client.produce("t", 0, Some(id), &job(Batch::transactional(owner, 0, 1), "first")).code, 0);
        }
        if !is_transactional {
            assert_eq!(client.produce("t", 0, None, &job(Batch::plain(1), "first")).code, 0);
        }
        client.end_txn_surely(id, owner, is_transactional);
        let at = i64::from(is_within_aborted);
        let mut worker = Worker::join(broker.connect(), "a");
        assert_eq!((worker.fetch(1), worker.ack(&[(at..=at, REJECT)])), (vec![(at..=at, 1)], 0));
        eventually("the letter", || (read(&broker, "dlq.t").len() == 1).then_some(()));

        assert_eq!(client.produce("t", 0, None, &job(Batch::plain(1), "later")).code, 0);
        let compacts = [("cleanup.policy", "compact"), ("max.compaction.lag.ms", "1")];
        assert_eq!(client.set_topic("t", &[&[HIDING][..], &compacts].concat()), 0);
        eventually("compaction", || (told(&broker, "consume t") == "later\n").then_some(()));
        let done = told_json(&broker, "group redrive g --skip-lost");
        assert_eq!(fields(&done, "records from_copies lost aborted"), json!(expected));
        assert_eq!(told(&broker, "consume t").ends_with("first\n"), copies);
    }
}

/// The group has read the records before their topic began to hide them. The last lies just before an open transaction.
#[test]
fn every_aborted_record_that_a_topic_hides_stays_unsent() {
    let broker = TestBroker::start();
    let mut client = with_letters(broker.connect(), &[COPIES, UNCOMMITTED]);
    let owner = hidden_aborts::write(&mut client, "x", &["secret"; 3], None);
    hidden_aborts::write(&mut client, "open", &["open"], None);
    let mut worker = Worker::join(broker.connect(), "a");
    assert_eq!((worker.fetch(9), worker.ack(&[(0..=2, ACCEPT), (3..=6, REJECT)])), (vec![(0..=7, 1)], 0));
    await_start(&broker, 7);
    client.end_txn_surely("x", owner, false);
    assert_eq!(client.set_topic("t", &[HIDING]), 0);
    assert_eq!(fields(&told_json(&broker, "group redrive g"), "records aborted"), json!([1, 3]));
}

#[test]
fn a_redrive_needs_the_rights_that_the_manual_lists() {
    let rules = [
        "Describe,DescribeConfigs group g",
        "Read topic dlq.t",
        "Read,Write topic t",
        "Read group g.redrive",
        "Write transactional-id g.redrive",
    ];
    // Each of the users `without-N` lacks one rule.
    let users: Vec<_> = (0..=rules.len()).map(|number| format!("without-{number}")).collect();
    let others = |(lacking, user): (usize, &String)| {
        let kept = rules.iter().enumerate().filter(|(at, _)| *at != lacking);
        kept.map(|(_, rule)| format!("allow {user} {rule}")).collect::<Vec<_>>()
    };
    let acls = users.iter().enumerate().flat_map(others).collect::<Vec<_>>().join(";");
    let passwords = users
        .iter()
        .map(String::as_str)
        .chain(["admin"])
        .map(|user| format!("{user}:secret"))
        .collect::<Vec<_>>()
        .join(",");
    let server = serve_among(
        &["listeners.external.protocol=SASL_PLAINTEXT", "acl.enabled=true", "acl.super_users=User:admin"],
        &[("ONCELOG_USERS", &passwords), ("ONCELOG_ACLS", &acls)],
    );
    let mut worker = Worker::join(with_letters(server.connect().signed_in("PLAIN", "admin", "secret"), &[]), "a");
    assert_eq!((worker.fetch(4), worker.ack(&[(0..=3, REJECT)])), (vec![(0..=3, 1)], 0));
    eventually("the letters", || {
        (server.metrics()?[r#"oncelog_share_given_up_total{fate="dead_letter"}"#] >= 4.0).then_some(())
    });
    for (lacking, user) in users.iter().enumerate() {
        let mut redrive = oncelog(server.dir());
        redrive.args([
            "group",
            "redrive",
            "g",
            "--mechanism",
            "PLAIN",
            "--user",
            user,
            "--bootstrap",
            &server.address().to_string(),
        ]);
        let said = run(redrive.env("ONCELOG_CLIENT_PASSWORD", "secret"));
        let expected = if lacking < rules.len() { "AUTHORIZATION_FAILED" } else { "4 records from dlq.t sent back" };
        assert!((said.stdout.clone() + &said.stderr).contains(expected), "{user}: {said:?}");
    }
}

#[test]
fn a_forged_letter_is_not_sent_to_a_topic_that_the_group_does_not_read() {
    let broker = TestBroker::start();
    let mut client = with_letters(broker.connect(), &[]);
    reject_odd(&broker);
    assert_eq!(client.create_topic("payouts", 1), 0);
    assert_eq!(client.produce("payouts", 0, None, &Batch::plain(1)).code, 0);
    let headers = [("topic", "payouts"), ("partition", "0"), ("offset", "0"), ("group", "g")];
    let headers = headers.map(|(name, value)| format!("-H __dlq.errors.{name}={value}")).join(" ");
    play(&broker, &[(&format!("produce dlq.t {headers}"), "value-0\n", 0, "wrote 1 record in topic dlq.t\n")]);
    refused(&broker, "group redrive g", &["\"payouts\", which the group does not read", "--skip-lost"]);
    assert_eq!(fields(&told_json(&broker, "group redrive g --skip-lost"), "targets foreign"), json!([{"t": 2}, 1]));
    assert_eq!((read(&broker, "payouts").len(), read(&broker, "t").len()), (1, 6));
}
