//! The commands take what other tools have taught, and answer a mistake with its cause and its cure.

use std::collections::BTreeSet;
use std::io::{Write, pipe};

use tempfile::TempDir;

use crate::broker::TestBroker;
use crate::commands::produce_consume::{play, start};
use crate::commands::topic_and_group::{refused, told, told_json};
use crate::process::child::{output_of, run};
use crate::process::{oncelog, serve_among};

#[test]
fn the_words_and_units_of_other_tools_work() {
    let steps = [
        ("topics create -t t --partitions 1 --replication-factor 1", "", 0, "topic t is created\n"),
        (r"produce -t t -K \t -H h=1", "k\ta\nk\tb\nk\tc\n", 0, "wrote 3 records in topic t\n"),
        ("consume -t t -n 1 --from earliest", "", 0, "a\n"),
        ("consume --topic t --from-beginning --max-messages 2", "", 0, "a\nb\n"),
        ("consume -t t -o -1 -e -K :", "", 0, "k:c\n"),
        ("consume t --from 1h --timeout 2m", "", 0, "a\nb\nc\n"),
        ("consume -C -q t --from latest", "", 0, ""),
        ("topic alter -t t -p 2", "", 0, "topic t has 2 partitions\n"),
        ("topic alter t --config a=b", "", 2, "`oncelog topic set TOPIC KEY=VALUE`"),
        ("topic set t retention.ms=3M", "", 2, "3m for minutes"),
        ("group set -g g share.delivery.count.limit=3", "", 0, "group g has its new settings\n"),
    ];
    let broker = TestBroker::start();
    play(&broker, &steps);
    told(&broker, "group reset-offsets --group g --topic t --to-latest --execute");
    for (written, stored) in
        [("retention.ms=30d", "2592000000"), ("retention.ms=forever", "-1"), ("retention.bytes=1.5GiB", "1610612736")]
    {
        told(&broker, &format!("topic set -t t {written}"));
        assert_eq!(told_json(&broker, "topic describe t")["settings"][0]["value"], stored);
    }
}

#[test]
fn the_variable_names_the_broker_unless_the_flag_does() {
    let broker = TestBroker::start();
    let address = broker.address().to_string();
    let create = |variable: &str, arguments: &[&str]| {
        let mut command = oncelog(broker.dir().path());
        run(command.env("ONCELOG_CLIENT_BOOTSTRAP", variable).args(["topic", "create"]).args(arguments))
    };
    for said in [create(&address, &["a"]), create("no port:", &["b", "-b", &address])] {
        assert_eq!((said.code, said.stderr.as_str()), (Some(0), ""));
    }
    assert!(create("no port:", &["c"]).stderr.contains("ONCELOG_CLIENT_BOOTSTRAP: "));
    assert_eq!(told_json(&broker, "topic list").as_array().unwrap().len(), 2);
}

/// The missing file ends each command before it connects.
#[test]
fn a_change_names_the_address_that_nobody_has_given() {
    let dir = TempDir::new().unwrap();
    let is_named = |line: &str| {
        let said = run(oncelog(dir.path()).args(line.split(' ')).args(["--ca-file", "missing"]));
        assert!(said.stderr.contains("missing"), "{line}: {said:?}");
        said.stderr.contains("using the broker at localhost:9092")
    };
    for line in ["topic delete t", "group delete g", "produce t", "user delete u", "acl add allow u Read topic t"] {
        assert!(is_named(line), "{line}");
    }
    assert!(!is_named("topic list"));
}

#[test]
fn what_acl_list_prints_is_taken_by_add_and_by_the_configuration() {
    let rules = [
        r#"allow User:a Read group "\u{1b}[2J""#,
        r#"allow User:b Read group "say \"hi\"; now""#,
        r#"allow "User:CN=c, O=d\\e" Read group "literal*""#,
    ];
    let listed: String = rules.iter().map(|rule| format!("{rule}\n")).collect();
    let settings = ["acl.enabled=true", "acl.super_users=User:ANONYMOUS"];
    let server = serve_among(&settings, &[("ONCELOG_ACLS", &listed)]);
    let acl = |line: &str, input: &str| {
        let (reader, mut writer) = pipe().unwrap();
        writer.write_all(input.as_bytes()).unwrap();
        drop(writer);
        let mut command = oncelog(server.dir());
        let said = run(command.args(line.split(' ')).args(["-b", &server.address().to_string()]).stdin(reader));
        assert_eq!(said.code, Some(0), "{said:?}");
        said.stdout
    };
    let printed = acl("acl list", "");
    assert_eq!(printed.lines().collect::<BTreeSet<_>>(), BTreeSet::from(rules));
    acl("acl remove -", &printed);
    assert!(!acl("acl list", "").contains("allow"));
    acl("acl add -", &printed);
    assert_eq!(acl("acl list", ""), printed);
}

#[test]
fn a_refusal_names_its_cause_and_its_cure() {
    let broker = TestBroker::start();
    told(&broker, "topic create t --partitions 2 --config cleanup.policy=compact --config max.message.bytes=200");
    for (line, words) in [
        ("topic create a/b", ["INVALID_TOPIC", "a-z"]),
        ("topic create t", ["exists", "`oncelog topic set`"]),
        ("topic add-partitions t --total 1", ["INVALID_PARTITIONS", "can only gain"]),
        ("topic show nosuch", ["there is no topic", "`oncelog topic list`"]),
        ("group delete nosuch", ["there is no group", "`oncelog group list`"]),
    ] {
        refused(&broker, line, &words);
    }
    let steps = [
        ("produce t", "x\n", 1, "needs a key"),
        ("produce t --key k", &"x".repeat(300), 1, "max.message.bytes"),
        ("produce ü", "x\n", 1, "a-z"),
        ("produce t --transactional-id x --transaction-timeout-s 9d", "", 1, "transactions.max_timeout_ms"),
    ];
    play(&broker, &steps);
}

#[test]
fn every_setting_that_would_drop_jobs_gets_a_warning() {
    const ENABLED: &str = "--config errors.deadletterqueue.group.enable=true";
    let broker = TestBroker::start();
    for topic in [format!("dlq.good {ENABLED}"), format!("jobs-dlq {ENABLED}"), "dlq.plain".to_owned()] {
        told(&broker, &format!("topic create {topic}"));
    }
    told(&broker, "group set g errors.deadletterqueue.topic.name=dlq.good");
    for (change, cause) in [
        ("errors.deadletterqueue.topic.name=jobs-dlq", "does not begin with \"dlq.\""),
        ("errors.deadletterqueue.topic.name=dlq.none", "`oncelog topic create dlq.none"),
        ("errors.deadletterqueue.topic.name=dlq.plain", "`oncelog topic set dlq.plain"),
        ("--remove errors.deadletterqueue.topic.name", "are dropped"),
        ("errors.deadletterqueue.copy.record.enable=true", "are dropped"),
    ] {
        let said = output_of(start(&broker, &format!("group set g {change}"), ""));
        assert!(said.status.success() && String::from_utf8_lossy(&said.stderr).contains(cause), "{change}: {said:?}");
    }
}

#[test]
fn the_flag_of_the_other_port_leads_to_the_right_flag() {
    let dir = TempDir::new().unwrap();
    let rows = [
        ("txn list --bootstrap", "so use --admin HOST:PORT"),
        ("fault --bootstrap-server", "so use --admin HOST:PORT"),
        ("backup copy -b", "so use --admin HOST:PORT"),
        ("cluster handover --bootstrap", "so use --admin HOST:PORT"),
        ("topic list --admin", "so use --bootstrap HOST:PORT"),
        ("cluster status --bootstrap", "found; `oncelog cluster status --help`"),
    ];
    for (line, advice) in rows {
        let said = run(oncelog(dir.path()).args(line.split(' ')).arg("127.0.0.1:0"));
        assert!(said.code == Some(2) && said.stderr.contains(advice), "{line}: {said:?}");
    }
}

#[test]
fn turning_the_log_cleaner_off_gets_a_note() {
    let dir = TempDir::new().unwrap();
    for (value, has_note) in [("false", true), ("FALSE", true), ("true", false)] {
        let said = run(oncelog(dir.path()).arg("config").env("KAFKA_LOG_CLEANER_ENABLE", value));
        let is_noted = said.stdout.contains("note: KAFKA_LOG_CLEANER_ENABLE is ignored");
        assert_eq!((said.code, is_noted), (Some(0), has_note), "{value}");
    }
}
