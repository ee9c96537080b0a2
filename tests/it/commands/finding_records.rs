//! Finds records and acts on them, with the commands and the console's routes.

use std::io::Write;
use std::net::TcpStream;
use std::process::{Command, Stdio};

use oncelog_config::ListenerName;
use oncelog_test_support::relay::{Connection, Relay, each_read, read_frame};
use serde_json::json;

use crate::broker::TestBroker;
use crate::commands::produce_consume::{json_lines, play, start};
use crate::commands::topic_and_group::{ask, refused, told, told_json};
use crate::console::column;
use crate::process::child::{free_port, output_of, run};
use crate::process::oncelog;
use crate::raw::data::Isolation;
use crate::raw::txn::Member;

/// Runs a command with input, and returns its standard error.
fn notes(broker: &TestBroker, line: &str, input: &str) -> String {
    String::from_utf8(output_of(start(broker, line, input)).stderr).unwrap()
}

#[test]
fn consume_the_console_and_its_download_find_the_same_records() {
    let broker = TestBroker::start();
    let now_ms = oncelog_clock::Clock::system().now().wall_ms;
    let values =
        [r#"{"id": 471, "name": "M\u00fcller"}"#, r#"{"id":4711,"name":"Müller"}"#, r#"{"id": 471, "a": NaN}"#];
    let records = values.iter().zip(["k", "k1", "k"]).zip(0..);
    let input: Vec<_> =
        records.map(|((value, key), n)| json!({"key": key, "value": value, "ts": now_ms + n}).to_string()).collect();
    assert_eq!(notes(&broker, "produce t --json", &input.join("\n")), "");
    let until = jiff::Timestamp::from_millisecond(now_ms + 1).unwrap();
    for (flags, query, offsets, unparsed) in [
        ("--search MÜLLER".to_owned(), "search=M%C3%9CLLER".to_owned(), json!([0, 1]), false),
        ("--key k".to_owned(), "key=k".to_owned(), json!([0, 2]), false),
        ("--where id=471".to_owned(), "where=id=471".to_owned(), json!([0]), true),
        (
            "--where name=Müller --where id=4711".to_owned(),
            "where=name=M%C3%BCller&where=id=4711".to_owned(),
            json!([1]),
            false,
        ),
        (format!("--until {until}"), format!("until_unix_ms={}", now_ms + 1), json!([0, 1]), false),
    ] {
        let said = ask(broker.address(), &format!("consume t --json {flags}"));
        assert_eq!(column(&json!(json_lines(&said.stdout)), "offset"), offsets, "{flags}");
        assert_eq!(said.stderr.contains("1 record could not be searched"), unparsed, "{said:?}");
        assert_eq!(said.code, Some(unparsed.into()), "{said:?}");
        let page = broker.get(&format!("topics/t/records?from=oldest&{query}"));
        assert_eq!((column(&page["items"], "offset"), page["scan"]["unparsed"] == 1), (offsets, unparsed), "{query}");
        let query = format!("{query}&skip_unsearched={unparsed}");
        assert_eq!(crate::console::export::export(&broker, &query), said.stdout, "{query}");
    }
    assert!(broker.call("GET /v1/topics/t/records?where=id%20=%201", "", 400).to_string().contains("blanks"));
    assert_eq!(notes(&broker, "produce u --key k1", "paid\n"), "");
    let mut found: Vec<_> = told(&broker, "consume t u t --key k1").lines().map(str::to_owned).collect();
    found.sort();
    assert_eq!(found, [format!("t: {}", values[1]), "u: paid".to_owned()]);
    refused(&broker, "consume t c", &["no topic \"c\""]);
}

#[test]
fn rows_are_in_order_from_a_time_within_the_batches() {
    let broker = TestBroker::start();
    told(&broker, "topic create t --partitions 3 --config retention.ms=-1");
    let input: Vec<_> = (0..30).map(|n| json!({"value": n, "ts": n, "partition": n * 2 % 3}).to_string()).collect();
    assert_eq!(notes(&broker, "produce t --json --keep-partitions", &input.join("\n")), "");
    for (query, times) in [("from=time:13", [13, 14, 15, 16]), ("until_unix_ms=13", [13, 12, 11, 10])] {
        assert_eq!(
            column(&broker.get(&format!("topics/t/records?limit=4&{query}"))["items"], "timestamp_unix_ms"),
            json!(times)
        );
    }
}

#[test]
fn a_shift_moves_one_partition_and_shows_what_it_skips() {
    let broker = TestBroker::start();
    told(&broker, "topic create t --partitions 2");
    assert_eq!(notes(&broker, "produce t -p 0 -K :", "a:good\nb:poison\n"), "");
    assert_eq!(notes(&broker, "produce t -p 0 --transactional-id x --abort", "aborted\n"), "");
    assert_eq!(notes(&broker, "produce t -p 0", &"later\n".repeat(9)), "");
    let shown = told(&broker, "group reset g --topic t:0 --shift-by 1 --dry-run");
    assert!(shown.contains("t-0        -     1") && shown.contains("a    good"), "{shown}");
    for (part, offset) in [(0, 1), (1, 0)] {
        assert_eq!(broker.connect().offset_commit("g", &Member::default(), "t", part, offset), 0);
    }
    let shown = told(&broker, "group reset g --to-latest --dry-run");
    assert!(shown.contains("and up to 5 more in t-0") && !shown.contains("aborted"), "{shown}");
    assert_eq!(
        told(&broker, "group reset g --topic t:0 --shift-by 1 --execute"),
        "PARTITION  FROM  TO\nt-0        1     2\n\nthe group skips these records:\n\
         PARTITION  OFFSET  KEY  VALUE\nt-0        1       b    poison\n\nthe offsets are reset\n"
    );
    assert!(
        told(&broker, "group reset g --topic t:0 --shift-by 1 --execute").contains("its next record is at offset 4")
    );
    assert_eq!(column(&told_json(&broker, "group reset g --shift-by -9 --execute"), "to"), json!([0, 0]));
    assert_eq!(column(&told_json(&broker, "group reset g --shift-by 99 --execute"), "to"), json!([13, 0]));
}

#[test]
fn a_shift_that_only_reaches_a_skipped_marker_fails() {
    let broker = TestBroker::with(|config| config.groups.offsets_skip_markers = true);
    assert_eq!(notes(&broker, "produce t --transactional-id x", "a\nb\n"), "");
    assert_eq!(broker.connect().offset_commit("g", &Member::default(), "t", 0, 2), 0);
    refused(&broker, "group reset g --shift-by -1 --execute", &["reads nothing again", "go further back"]);
    told(&broker, "group reset g --shift-by -2 --execute");
    assert_eq!(broker.connect().offset_fetch("g", "t", 0, true), (0, 1));

    told(&broker, "group reset g --to-latest --execute");
    for (by, status) in [(-1, 409), (-2, 200)] {
        let reset = json!({ "dry_run": true, "items": [{ "topic": "t", "partition": 0, "shift_by": by }] });
        broker.call("POST /v1/groups/g/reset", &reset.to_string(), status);
    }
    assert_eq!(notes(&broker, "produce plain", "a\n"), "");
    assert_eq!(broker.connect().offset_commit("g", &Member::default(), "plain", 0, 1), 0);
    assert!(notes(&broker, "group reset g --shift-by -1 --execute", "").contains("reads nothing again in t-0,"));
}

/// `script` gives the command a terminal.
#[test]
fn a_reset_needs_execute_or_a_yes_on_a_terminal() {
    let broker = TestBroker::start();
    assert_eq!(notes(&broker, "produce t", "a\nb\n"), "");
    let mut client = broker.connect();
    let line = "group reset --group g --all-topics --to-latest";
    for (answer, offset) in [(None, 0), (Some("\n"), 0), (Some("no\n"), 0), (Some("y\n"), 2), (Some(" Yes \n"), 2)] {
        assert_eq!(client.offset_commit("g", &Member::default(), "t", 0, 0), 0);
        let (output, advice) = match answer {
            None => (output_of(start(&broker, line, "y\n")), "give --execute"),
            Some(answer) => {
                let line = format!("{} {line} --bootstrap {}", env!("CARGO_BIN_EXE_oncelog"), broker.address());
                let mut script = Command::new("script");
                script.args(["-qec", &line, "/dev/null"]).stdin(Stdio::piped()).stdout(Stdio::piped());
                let mut child = script.spawn().unwrap();
                let mut keyboard = child.stdin.take().unwrap();
                keyboard.write_all(answer.as_bytes()).unwrap();
                (output_of(child), "Reset these offsets?")
            }
        };
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(said.contains("the group skips these records") && said.contains(advice), "{said}");
        let after = (output.status.success(), client.offset_fetch("g", "t", 0, true).1);
        assert_eq!(after, (offset > 0, offset), "{answer:?}: {said}");
    }
}

#[test]
fn nothing_is_written_if_the_retention_cannot_be_read() {
    const DESCRIBE_CONFIGS: [u8; 2] = 32_i16.to_be_bytes();
    let port = free_port();
    let broker = TestBroker::with(|config| config.listeners.open(ListenerName::External).advertised.port = Some(port));
    let address = broker.address();
    let carry = |it: &Connection| {
        let requests = || loop {
            let frame = read_frame(&it.client)?;
            if frame[4..6] == DESCRIBE_CONFIGS {
                return Ok(());
            }
            (&it.server).write_all(&frame)?;
        };
        it.both_ways(requests, || each_read(&it.server, |bytes| (&it.client).write_all(bytes)))
    };
    let relay = Relay::start(([127, 0, 0, 1], port).into(), move || TcpStream::connect(address).ok(), carry).unwrap();
    let mut command = oncelog(broker.dir().path());
    command.args(["produce", "t", "--json", "--timeout-s", "1", "--bootstrap", &relay.address().to_string()]);
    let input = broker.dir().path().join("old.json");
    std::fs::File::create(&input).unwrap().write_all(br#"{"value":"old","ts":1000}"#).unwrap();
    let said = run(command.stdin(std::fs::File::open(input).unwrap()));
    assert_eq!(said.code, Some(1), "{said:?}");
    assert_eq!(broker.connect().fetch("t", 0, 0, Isolation::ReadUncommitted).high_watermark, 0);
}

#[test]
fn an_expired_record_is_refused_unless_it_gets_a_new_timestamp() {
    let broker = TestBroker::start();
    told(&broker, "topic create kept --config cleanup.policy=compact");
    told(&broker, "topic create stamped --config message.timestamp.type=LogAppendTime");
    let old = r#"{"key":"k","value":"old","ts":1000}"#;
    let second = format!("{{\"value\":\"fresh\"}}\n{old}");
    let steps = [
        ("produce t --json", old, 1, "give --new-timestamps"),
        ("produce t --json --transactional-id x", &second, 1, "line 2: the record is so old"),
        ("produce t --json --new-timestamps", old, 0, "wrote 1 record in topic t\n"),
        ("produce kept --json", old, 0, "wrote 1 record in topic kept\n"),
        ("produce stamped --json", old, 0, "wrote 1 record in topic stamped\n"),
        ("produce t --json", r#"{"value":"moon","ts":-14182940000}"#, 0, "wrote 1 record in topic t\n"),
    ];
    play(&broker, &steps);
    let times = column(&json!(json_lines(&told(&broker, "consume t --json"))), "timestamp_unix_ms");
    assert!(times[0].as_i64() > Some(1 << 40) && times[1] == -14_182_940_000_i64 && times[2].is_null(), "{times}");
    assert!(!notes(&broker, "produce t --json", "{value}").contains("kcat"));
}

#[test]
fn records_are_deleted_before_an_offset() {
    let steps = [
        ("topic create t --partitions 2", "", 0, "topic t is created\n"),
        ("produce t -p 1", "a\nb\nc\n", 0, "wrote 3 records in topic t\n"),
        ("topic delete-records t --before 2", "", 1, "pass --partition N"),
        ("topic delete-records t --before 4 -p 1", "", 1, "beyond the end of the log"),
        ("topic delete-records t --before 2 -p 1", "", 0, "t-1 now starts at offset 2\n"),
        ("consume t", "", 0, "c\n"),
        ("topic delete-records t --all", "", 0, "t-0 now starts at offset 0\nt-1 now starts at offset 3\n"),
        ("topic create kept --config cleanup.policy=compact", "", 0, "topic kept is created\n"),
        ("topic delete-records kept --all", "", 1, "cleanup.policy must include delete: POLICY_VIOLATION (44)\n"),
    ];
    play(&TestBroker::start(), &steps);
}

#[test]
fn states_have_both_spellings_and_small_topics_are_counted_at_once() {
    let mut broker = TestBroker::start();
    assert_eq!(notes(&broker, "produce t --transactional-id x --abort", "a\nb\n"), "");
    for state in ["aborted", "CompleteAbort"] {
        assert!(
            crate::transactions::operators::txn(broker.admin(), &["list", "--state", state])
                .1
                .contains("aborted (CompleteAbort)")
        );
    }
    let (_, shown) = crate::transactions::operators::txn(broker.admin(), &["show", "x"]);
    assert!(shown.contains("last abort") && !shown.contains("groups") && !shown.contains("taken from"), "{shown}");
    let (_, help) = crate::transactions::operators::txn(broker.admin(), &["show", "--help"]);
    assert!(help.contains("--prefix") && !help.contains("--state") && !help.contains("--longer-than"), "{help}");
    broker.stop();
    broker.start_again(|_| {});
    assert_eq!(broker.get("topics?prefix=t")["items"][0]["aborted_records"], 2);
}
