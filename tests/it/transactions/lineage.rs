//! `group audit`, `trace`, and the records of `txn history`. `audit_model.rs` tests the audit's counts.

use serde_json::{Value, json};

use crate::broker::TestBroker;
use crate::commands::produce_consume::{finish, json_lines, start};
use crate::commands::topic_and_group::ask;
use crate::process::child::{self, Said, eventually};
use crate::process::oncelog;
use crate::raw::Client;
use crate::raw::batch::Batch;
use crate::raw::data::Isolation;
use crate::raw::txn::Member;
use crate::storage::backup::said;

/// Writes each key as a record to `to`, in one transaction of the group with the same name, which has read `from` up to `end`.
fn process(client: &mut Client, (from, to): (&str, &str), keys: &[&str], end: i64, commits: bool) {
    let owner = client.patient_owner(to);
    assert_eq!(client.add_partitions(to, owner, &[(to, 0)]), [0]);
    for (sequence, key) in (0..).zip(keys) {
        assert_eq!(client.produce(to, 0, Some(to), &keyed(Batch::transactional(owner, sequence, 1), key)).code, 0);
    }
    assert_eq!(client.add_offsets(to, owner, to), 0);
    assert_eq!(client.txn_offset_commit(to, owner, to, &Member::default(), (from, 0, end)), 0);
    client.end_txn_surely(to, owner, commits);
}

fn keyed(mut batch: Batch, key: &str) -> Batch {
    batch.records[0].0 = Some(key.as_bytes().to_vec());
    batch
}

/// Five orders become invoices at the offsets 0, 1, 3 and 4, and one waits. The ledger loses `key-b` in an abort.
///
/// One connection does it all. A new one could find the last still open, and that takeover would take a number in the history.
pub(crate) fn fill(broker: &TestBroker) {
    let mut client = broker.connect();
    assert_eq!(["orders", "invoices", "ledger"].map(|topic| client.create_topic(topic, 1)), [0; 3]);
    for key in ["key-a", "key-b", "key-c", "key-d", "key-e"] {
        assert_eq!(client.produce("orders", 0, None, &keyed(Batch::plain(1), key)).code, 0);
    }
    process(&mut client, ("orders", "invoices"), &["key-a", "key-b"], 2, true);
    process(&mut client, ("orders", "invoices"), &["key-c", "key-d"], 4, true);
    process(&mut client, ("invoices", "ledger"), &["key-a"], 1, true);
    process(&mut client, ("invoices", "ledger"), &["key-b"], 2, false);
    process(&mut client, ("invoices", "ledger"), &["key-c", "key-d"], 5, true);
}

fn pipeline() -> TestBroker {
    let broker = TestBroker::with(|_| {});
    fill(&broker);
    broker
}

fn run(broker: &TestBroker, line: &str) -> String {
    let said = ask(broker.address(), line);
    assert_eq!(said.code, Some(0), "{line}: {said:?}");
    said.stdout
}

/// Expects the exit code, and a part of each line with single blanks.
#[track_caller]
fn check(broker: &TestBroker, line: &str, code: i32, parts: &[&str]) {
    let said = ask(broker.address(), line);
    let lines: Vec<String> =
        said.stdout.lines().map(|it| it.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
    let are_there = lines.len() >= parts.len() && lines.iter().zip(parts).all(|(line, part)| line.contains(part));
    assert!(said.code == Some(code) && are_there, "{line}: {said:?}");
}

fn send(broker: &TestBroker, line: &str, input: &str) {
    let (code, said) = finish(start(broker, &format!("produce {line}"), input));
    assert_eq!(code, 0, "{line}: {said}");
}

fn commit(broker: &TestBroker, group: &str, topic: &str, offset: i64) {
    assert_eq!(broker.connect().offset_commit(group, &Member::default(), topic, 0, offset), 0);
}

#[test]
fn an_audit_names_the_lost_record_and_who_moved_the_offsets() {
    let broker = pipeline();
    let rule = "Rule: --match key --inputs orders --results invoices";
    check(
        &broker,
        "group audit invoices --match key",
        0,
        &[rule, "4 passed inputs, 1 waiting, and 4 results", "Each passed"],
    );
    let lost =
        "missing key-b invoices:0:1 1 input and 0 results; aborted in transaction 3, then passed in transaction 4";
    check(&broker, "group audit ledger --match key", 1, &[lost, "Rule", "Counted", "Missing: 1 result."]);
    check(&broker, "group audit ledger --match key --expect at-most-one", 0, &[]);
    check(&broker, "group audit ledger --match key --since 2999-01-01T00:00", 0, &[]);
    check(&broker, "group audit ledger --match key --until 2020-01-01T00:00", 0, &["Rule", "0 passed inputs"]);
    check(
        &broker,
        "group audit invoices --match trace",
        3,
        &["Rule", "No id is found by `trace` in 4 records of invoices-0"],
    );
    for wrong in ["nobody", "ledger --match key --results none", "ledger --match key --inputs ledger --results ledger"]
    {
        check(&broker, &format!("group audit {wrong}"), 2, &[]);
    }
    run(&broker, "group reset invoices --to-latest --execute");
    check(
        &broker,
        "group audit invoices --match key",
        1,
        &["missing key-e orders:0:4 1 input and 0 results; passed by a reset at"],
    );
    check(
        &broker,
        "group audit invoices --offsets-only",
        1,
        &["skipped - orders:0:4 offset 4 was passed by a reset at"],
    );
    run(&broker, "group reset invoices --to-offset 3 --execute");
    check(&broker, "group audit invoices --offsets-only", 0, &["Only the offsets were checked"]);
    process(&mut broker.connect(), ("orders", "invoices"), &["key-d", "key-e"], 5, true);
    check(
        &broker,
        "group audit invoices",
        1,
        &["repeated - orders:0:3 offset 3 was processed again after a reset", "Only"],
    );
    let twice = "extra key-d invoices:0:4,invoices:0:6 1 input and 2 results; passed in transaction 1, then moved back by a reset";
    check(&broker, "group audit invoices --match key", 1, &[twice, "Rule", "Counted", "Extra: 1 result."]);
}

#[test]
fn without_a_rule_an_audit_passes_nothing_and_suggests_one() {
    let broker = pipeline();
    let suggested = "oncelog group audit invoices --match key --results invoices # 4 of 4 sampled inputs";
    check(&broker, "group audit invoices", 3, &["Only the offsets were checked", "No rule was checked", suggested]);
    check(&broker, "group audit invoices --offsets-only", 0, &[]);

    let order = |id: usize| format!(r#"{{"id":{id},"currency":"EUR","kind":"{}"}}"#, ["card", "gift"][id % 2]);
    let lines = |ids: &mut dyn Iterator<Item = usize>, field: &str| {
        ids.map(|id| order(id).replace("id", field) + "\n").collect::<String>()
    };
    send(&broker, "carts", &lines(&mut (0..20), "id"));
    send(&broker, "payments", &lines(&mut (0..20).step_by(2), "cart_id"));
    send(&broker, "mails", &lines(&mut (0..20).filter(|id| *id != 7), "id"));
    send(&broker, "dead", &lines(&mut (7..8), "id"));
    commit(&broker, "shop", "carts", 20);
    for (topics, rule) in [
        ("payments", "--match 'id=cart_id' --where 'kind=card' --results payments"),
        ("mails,dead", "--match id --results 'dead,mails'"),
    ] {
        let said = ask(broker.address(), &format!("group audit shop --results {topics}"));
        assert!(said.code == Some(3) && said.stdout.contains(rule), "{said:?}");
        check(&broker, &format!("group audit shop {}", rule.replace('\'', "")), 0, &[]);
    }
    check(&broker, "group audit shop --match id --results mails --within 0", 1, &["missing 7 carts:0:7"]);
    check(
        &broker,
        "group audit shop --match id --results mails,dead --results-where kind=card --where kind=card",
        0,
        &[],
    );
    check(&broker, "group audit shop --match id", 3, &["The rule is not complete"]);
}

#[test]
fn what_is_deleted_or_held_back_is_unverified() {
    let broker = pipeline();
    let mut client = broker.connect();
    let owner = client.owner("slow");
    assert_eq!(client.add_partitions("slow", owner, &[("ledger", 0)]), [0]);
    assert_eq!(client.produce("ledger", 0, Some("slow"), &Batch::transactional(owner, 0, 1)).code, 0);
    let held = ["unverified key-b", "Rule", r#"An open transaction of "slow" holds ledger-0 back"#];
    check(&broker, "group audit ledger --match key --timeout-s 1", 3, &held);
    client.end_txn_surely("slow", owner, false);

    run(&broker, "topic delete-records invoices --all");
    check(&broker, "group audit ledger --match key", 3, &["Rule", "Records of invoices are deleted"]);
    check(&broker, "group audit ledger --offsets-only", 0, &["Only the offsets"]);
    run(&broker, "topic delete-records orders --all");
    check(
        &broker,
        "group audit invoices",
        1,
        &["skipped - orders:0:4 offset 4 was deleted before the group had passed"],
    );
    run(&broker, "topic delete-records __transactions --before 1");
    check(&broker, "group audit invoices", 3, &["unverified - orders:0:4 offset 4 was deleted unread"]);
}

#[test]
fn the_window_begins_where_both_sides_are_whole() {
    let broker = pipeline();
    run(&broker, "topic delete-records orders --before 2");
    run(&broker, "topic delete-records invoices --before 1");
    check(&broker, "group audit invoices --match key", 0, &["Rule", "2 passed inputs, 1 waiting, and 2 results since"]);
    check(&broker, "group audit invoices --match key --since 1h", 3, &["Rule", "may belong to the audited time"]);
    send(&broker, "orders -K :", "key-f:x\n");
    process(&mut broker.connect(), ("orders", "invoices"), &["key-e", "key-e"], 6, true);
    check(&broker, "group audit invoices --match key", 1, &["missing key-f", "extra key-e"]);
}

#[test]
fn a_topic_that_is_created_again_accuses_nobody() {
    let broker = pipeline();
    let mut client = broker.connect();
    assert_eq!((client.delete_topic("invoices"), client.create_topic("invoices", 1)), (0, 0));
    check(&broker, "group audit invoices --match key", 3, &["Rule", "Records of invoices are deleted"]);
    send(&broker, "invoices -K :", "key-z:x\n");
    process(&mut broker.connect(), ("invoices", "ledger"), &["key-z"], 1, true);
    check(&broker, "group audit ledger --match key", 0, &["Rule", "1 passed input, 0 waiting, and 1 result since"]);
}

#[test]
fn compaction_leaves_a_hole_and_a_hidden_abort_does_not() {
    let broker = TestBroker::with(|config| config.topics.compaction_check_interval_ms = 5);
    let mut client = broker.connect();
    assert_eq!(client.create_topic("prices", 1), 0);
    assert_eq!(client.create_topic_with("offers", 1, &[("isolation.level", "read_committed")]), 0);
    for key in ["key-a", "key-b", "key-c", "key-c"] {
        assert_eq!(client.produce("prices", 0, None, &keyed(Batch::plain(1), key)).code, 0);
    }
    process(&mut broker.connect(), ("prices", "offers"), &["key-a"], 1, true);
    process(&mut broker.connect(), ("prices", "offers"), &["key-b"], 2, false);
    process(&mut broker.connect(), ("prices", "offers"), &["key-b", "key-c", "key-c"], 4, true);
    check(&broker, "group audit offers --match key", 0, &["Rule", "4 results.", "Several inputs share 1 id"]);
    assert_eq!(client.set_topic("prices", &[("cleanup.policy", "compact"), ("max.compaction.lag.ms", "1")]), 0);
    eventually("compaction", || (client.read_all("prices", 0, Isolation::ReadCommitted).len() == 3).then_some(()));
    check(
        &broker,
        "group audit offers --match key",
        3,
        &["unverified key-c", "Rule", "Records of prices-0 are deleted or compacted"],
    );
}

#[test]
fn a_repair_sends_each_missing_input_once() {
    let broker = pipeline();
    let missing = |flags: &str| ask(broker.address(), &format!("group audit ledger --match key --missing{flags}"));
    commit(&broker, "mailer", "invoices", 0);
    let refused = missing("");
    assert!(refused.code == Some(2) && refused.stdout.is_empty() && refused.stderr.contains("mailer"), "{refused:?}");
    let copies = missing(" --allow-other-groups");
    let keys: Value = json_lines(&copies.stdout).iter().map(|copy| copy["key"].clone()).collect();
    assert_eq!((copies.code, keys), (Some(0), json!(["key-b"])), "{copies:?}");
    send(&broker, "invoices --json --new-timestamps", &copies.stdout);
    let again = missing("");
    assert!(again.code == Some(0) && again.stdout.is_empty() && again.stderr.contains("waiting: 1"), "{again:?}");
    check(&broker, "group audit ledger --match key", 1, &["a copy is waiting"]);
    process(&mut broker.connect(), ("invoices", "ledger"), &["key-b"], 7, true);
    check(&broker, "group audit ledger --match key", 0, &["Rule", "4 passed inputs, 0 waiting, and 4 results"]);
    check(&broker, "group audit invoices --match key", 0, &["Rule", "4 passed inputs, 1 waiting, and 4 results"]);

    // In another topic the header means nothing, so this is a second input with the key of one that has its result.
    send(&broker, "orders --json --new-timestamps", &copies.stdout);
    process(&mut broker.connect(), ("orders", "invoices"), &["key-e"], 6, true);
    let repeating = ask(broker.address(), "group audit invoices --match key --results ledger --missing");
    let keys: Value = json_lines(&repeating.stdout).iter().map(|copy| copy["key"].clone()).collect();
    assert_eq!((repeating.code, keys), (Some(3), json!(["key-e"])), "{repeating:?}");
    assert!(repeating.stderr.contains("an id repeats"), "{repeating:?}");
}

#[test]
fn a_rule_that_leaves_records_out_hides_no_fault() {
    let broker = TestBroker::with(|_| {});
    let events = |all: &[(u32, &str)]| {
        all.iter().map(|(id, kind)| format!("{{\"id\":{id},\"kind\":\"{kind}\"}}\n")).collect::<String>()
    };
    send(
        &broker,
        "events",
        &events(&[(1, "order"), (1, "paid"), (2, "order"), (2, "paid"), (2, "paid"), (3, "order")]),
    );
    send(&broker, "life", &events(&[(1, "order"), (2, "order"), (2, "shipped")]));
    send(&broker, "paid", &events(&[(1, "paid"), (2, "paid"), (2, "paid")]));
    commit(&broker, "g", "events", 6);
    commit(&broker, "g", "life", 3);
    for (flags, code, parts) in [
        ("events --results events --where kind=order --results-where kind=paid", 1, &["missing 3", "extra 2"][..]),
        ("events --results events --where kind=order", 2, &[]),
        ("life --results paid --where kind=order", 3, &["unverified 2"]),
        ("life --results paid,paid", 0, &[]),
        ("life --results paid --where sort=order", 3, &["Rule", "no passed input fits the rule"]),
        ("life --results paid --results-where kind=Paid", 3, &["Rule", "No result has the id of any input"]),
    ] {
        check(&broker, &format!("group audit g --match id --within 0 --inputs {flags}"), code, parts);
    }
}

#[test]
fn until_leaves_out_later_input_and_no_result_of_earlier_input() {
    let broker = TestBroker::with(|_| {});
    let mut client = broker.connect();
    assert_eq!(["in", "out"].map(|topic| client.create_topic_with(topic, 1, &[("retention.ms", "-1")])), [0; 2]);
    let (early, late) = (1_600_000_000_000, 1_700_000_000_000);
    let records =
        [("in", "a", early), ("in", "later", late), ("in", "lost", early), ("out", "a", late), ("out", "a", late)];
    for (topic, key, timestamp) in records {
        assert_eq!(client.produce(topic, 0, None, &Batch { timestamp, ..keyed(Batch::plain(1), key) }).code, 0);
    }
    commit(&broker, "g", "in", 3);
    check(
        &broker,
        "group audit g --match key --results out --within 0 --until 2021-01-01T00:00",
        1,
        &["missing lost", "extra a", "Rule"],
    );
}

#[test]
fn a_purged_topic_of_dead_letters_accuses_nobody() {
    let broker = pipeline();
    send(&broker, "dead -K :", "key-b:x\n");
    check(&broker, "group audit ledger --match key --results ledger,dead", 0, &[]);
    run(&broker, "topic delete-records dead --all");
    check(&broker, "group audit ledger --match key --results ledger,dead", 3, &["Rule", "Records of dead are deleted"]);
    check(
        &broker,
        "trace invoices:0:1 --match key --results ledger,dead",
        0,
        &["key-b", "aborted", "ledger: unverified"],
    );
}

#[test]
fn a_command_can_list_the_results() {
    let broker = pipeline();
    for (command, code, words) in [
        (r"printf '\357\273\277key-a\r\n key-b\nkey-c\nkey-d\n\n'", 0, "4 passed inputs, 1 waiting, and 4 results"),
        ("printf '%s\n' key-a key-c key-d", 1, "missing  key-b"),
        ("printf '%s\n' key-a key-b key-b key-c key-d", 1, "extra  key-b"),
        // The first call lists nothing, as for a sink that commits its offsets before its rows.
        ("[ -e called ] && printf '%s\n' key-a key-b key-c key-d; touch called", 0, "waiting"),
        ("echo key-a; exit 4", 2, "--results-command has failed: exit status: 4"),
        (r"printf '\377\376k\0\n\0'", 2, "UTF-8"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let within = if command.contains("called") { "2s" } else { "0" };
        let line =
            format!("group audit invoices --match key --within {within} -b {} --results-command", broker.address());
        let said = child::run(oncelog(dir.path()).args(line.split(' ')).arg(command));
        assert!(said.code == Some(code) && (said.stdout.clone() + &said.stderr).contains(words), "{command}: {said:?}");
    }
}

#[test]
fn a_trace_states_facts_and_only_a_rule_says_that_a_result_is_missing() {
    let broker = pipeline();
    let invoice = [
        "orders:0:1 key key-b",
        "a result has the same key; left out: 1 other result",
        "invoices:0:1 key key-b",
        "ledger: aborted in 3",
    ];
    check(&broker, "trace orders --key key-b", 0, &[&invoice[..], &["ledger: passed in 4"]].concat());
    let by_rule =
        ["key-b", "invoices: committed in 0", "invoices:0:1", "ledger: aborted in 3", "ledger: no result in 4"];
    check(&broker, "trace orders --key key-b --match key", 0, &by_rule);
    check(&broker, "trace orders --key key-b --match key --group ledger", 0, &[&invoice[..], &by_rule[4..]].concat());
    check(&broker, "trace orders:0:4", 0, &["key-e", "invoices: waiting: the group stands at offset 4"]);
    check(&broker, "trace orders:0:4 --match key", 0, &["key-e", "invoices: waiting"]);
    let back =
        ["key-d", "ledger: committed", "invoices:0:4", "invoices: committed", "orders:0:3", "outside a transaction"];
    check(&broker, "trace ledger --key key-d --back", 0, &back);
    check(&broker, "trace ledger --key key-d --back --match key", 0, &back);
    for wrong in ["orders:0:5", "orders:1:0", "invoices:0:2", "none:0:0", "orders", "orders --key none"] {
        check(&broker, &format!("trace {wrong}"), 1, &[]);
    }
    process(&mut broker.connect(), ("orders", "invoices"), &["key-e", "its own"], 5, true);
    let both = ["key-e", "invoices: committed", "key key-e", "waiting", "invoices: passed", "key its own"];
    check(&broker, "trace orders:0:4", 0, &both);

    let mut client = broker.connect();
    let owner = client.owner("slow");
    assert_eq!(client.add_partitions("slow", owner, &[("orders", 0)]), [0]);
    assert_eq!(client.produce("orders", 0, Some("slow"), &Batch::transactional(owner, 0, 1)).code, 0);
    send(&broker, "orders -K :", "key-f:x\n");
    check(&broker, "trace orders --key key-f", 0, &["orders:0:6", "invoices: waiting", "An open transaction holds"]);
    client.end_txn_surely("slow", owner, false);
    run(&broker, "group reset invoices --to-latest --execute");
    check(&broker, "trace orders:0:6", 0, &["key-f", "invoices: skipped: passed by a reset"]);
}

#[test]
fn a_trace_leaves_a_circle() {
    let broker = TestBroker::with(|_| {});
    let mut client = broker.connect();
    assert_eq!(client.create_topic("circle", 1), 0);
    assert_eq!(client.produce("circle", 0, None, &keyed(Batch::plain(1), "k")).code, 0);
    for round in 0..20 {
        process(&mut broker.connect(), ("circle", "circle"), &["k"], (2 * round).max(1), true);
    }
    let way = run(&broker, "trace circle:0:0");
    assert!(way.matches("committed in").count() == 17 && way.contains("and 1 more, which are not followed"), "{way}");
}

#[test]
fn the_history_gives_the_records_of_selected_transactions() {
    let broker = pipeline();
    let records = |line: &str| ask(broker.address(), &format!("txn history {line}"));
    let keys = |said: &Said| json_lines(&said.stdout).iter().map(|it| it["key"].clone()).collect::<Value>();
    for (line, code, expected) in [
        ("--group ledger --results", 0, json!(["key-a", "key-c", "key-d"])),
        ("--group ledger --results --aborted", 0, json!(["key-b"])),
        ("--results --topic invoices --numbers 0", 0, json!(["key-a", "key-b"])),
        ("invoices --inputs --numbers 1-", 0, json!(["key-c", "key-d"])),
        ("invoices --inputs --client nobody", 0, json!([])),
        // The group's first input has no known start.
        ("invoices --inputs", 1, json!(["key-a", "key-b", "key-c", "key-d"])),
    ] {
        let said = records(line);
        assert_eq!((said.code, keys(&said)), (Some(code), expected), "{line}: {said:?}");
    }
    assert!(records("invoices").stderr.contains("name the broker with --admin"));
    let admin = broker.admin().to_string();
    for (line, count) in
        [("--group ledger", 3), ("--group ledger --committed", 2), ("--topic invoices", 5), ("--numbers 0", 1)]
    {
        let listed = said(
            &[&["txn", "--admin", &admin, "--json", "history"], &line.split(' ').collect::<Vec<_>>()[..]].concat(),
        );
        assert_eq!(json_lines(&listed.stdout).len(), count, "{line}: {listed:?}");
    }
}
