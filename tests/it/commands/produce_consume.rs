//! Runs `oncelog produce` and `oncelog consume` against a broker.

use std::io::{BufRead, BufReader, ErrorKind, Write, pipe};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use oncelog_test_support::child::side_by_side;

use crate::broker::TestBroker;
use crate::commands::topic_and_group::told;
use crate::process::child::now;
use crate::process::child::{eventually, output_of, run};
use crate::process::oncelog;
use crate::protocol::quotas;
use crate::raw::batch::{Batch, Codec};
use crate::transactions::operators::series;

/// A command line, its input, its exit code, and then its whole output or a part of its error.
pub(crate) type Step<'a> = (&'a str, &'a str, i32, &'a str);

fn command(broker: &TestBroker, line: &str) -> Command {
    let mut command = oncelog(broker.dir().path());
    command.args(line.split(' ')).arg(format!("--bootstrap={}", broker.address()));
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

pub(crate) fn start(broker: &TestBroker, line: &str, input: &str) -> Child {
    let mut child = command(broker, line).spawn().unwrap();
    // A command that fails does not read all of its input.
    if let Err(error) = child.stdin.as_mut().unwrap().write_all(input.as_bytes()) {
        assert_eq!(error.kind(), ErrorKind::BrokenPipe, "{line}");
    }
    child
}

/// Ends the input, and returns the exit code with the output, or with the error if the command failed.
pub(crate) fn finish(child: Child) -> (i32, String) {
    let said = output_of(child);
    let (text, other) = if said.status.success() { (said.stdout, said.stderr) } else { (said.stderr, said.stdout) };
    let other = String::from_utf8_lossy(&other);
    let notes = ["not all of these records are committed", "an open transaction hides", "searching: "];
    assert_eq!(other.lines().find(|line| !notes.iter().any(|note| line.contains(note))), None);
    (said.status.code().unwrap(), String::from_utf8(text).unwrap())
}

pub(crate) fn play(broker: &TestBroker, steps: &[Step<'_>]) {
    for (line, input, code, expected) in steps {
        let (ended, text) = finish(start(broker, line, input));
        let is_expected = if *code == 0 { text == *expected } else { text.contains(expected) };
        assert!(ended == *code && is_expected, "{line}: exit code {ended}, {text:?}");
    }
}

fn signal(child: &Child, signal: Signal) {
    kill_process(Pid::from_child(child), signal).unwrap();
}

pub(crate) fn json_lines(text: &str) -> Vec<Value> {
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn a_transaction_is_visible_only_if_it_commits() {
    let steps = [
        ("produce t --transactional-id a", "hello\n", 0, "committed 1 record in topic t\n"),
        ("consume t", "", 0, "hello\n"),
        ("produce t --transactional-id a --abort", "x\ny", 0, "aborted 2 records in topic t\n"),
        ("produce t --transactional-id a", "", 0, "committed 0 records in topic t\n"),
        (
            "produce t --transactional-id a --key-separator :",
            "k:z\nbad\nk:never\n",
            1,
            "line 2: it lacks the key separator \":\"; the transaction is aborted",
        ),
        ("consume t", "", 0, "hello\n"),
        ("consume t --isolation read_uncommitted", "", 0, "hello\nx\ny\nz\n"),
        ("produce t --abort", "", 2, "--transactional-id"),
        ("produce t --transactional-id a --transaction-timeout-s 999999", "", 1, "INVALID_TRANSACTION_TIMEOUT"),
    ];
    play(&TestBroker::start(), &steps);
}

#[test]
fn reading_starts_and_stops_where_it_is_told() {
    let timed = "{\"value\":\"a\",\"timestamp_unix_ms\":1000}\n\n{\"value\":\"b\",\"timestamp_unix_ms\":3000}\n";
    let steps = [
        ("topic create t --partitions 2 --config retention.ms=-1", "", 0, "topic t is created\n"),
        ("consume t", "", 0, ""),
        ("produce t --partition 0 --json", timed, 0, "wrote 2 records in topic t\n"),
        ("produce t --partition 0 --key-separator =>", "k=>c=>d\n", 0, "wrote 1 record in topic t\n"),
        ("produce t --partition 1 --key q", "\n", 0, "wrote 1 record in topic t\n"),
        ("consume t --partition 0 --key-separator :", "", 0, ":a\n:b\nk:c=>d\n"),
        ("consume t --partition 1 --key-separator :", "", 0, "q:\n"),
        ("consume t --partition 0 --from 1", "", 0, "b\nc=>d\n"),
        ("consume t --partition 0 --from 3", "", 0, ""),
        ("consume t --partition 0 --from 1970-01-01T00:00:02Z", "", 0, "b\nc=>d\n"),
        ("consume t --from 2999-01-01T00:00:00Z", "", 0, ""),
        ("consume t --from end", "", 0, ""),
        ("consume t --partition 0 --follow --max-records 1", "", 0, "a\n"),
        ("consume t --from 2", "", 1, "offset 2 is not in t-1, which starts at 0 and ends at 1"),
        ("consume t --from soon", "", 2, "an offset, beginning or end"),
        ("consume t --partition 2", "", 1, "topic \"t\" has no partition 2; its last is 1"),
        ("produce t --partition 2", "x\n", 1, "topic \"t\" has no partition 2; its last is 1"),
        ("consume nosuch", "", 1, "there is no topic \"nosuch\""),
        ("produce nosuch", "x\n", 1, "there is no topic \"nosuch\""),
    ];
    play(&TestBroker::with(|config| config.topics.auto_create = false), &steps);
}

#[test]
fn the_batches_of_several_partitions_fit_a_small_request_and_fail_apart() {
    let many: String = (0..300).flat_map(|key| [format!("{key}:"), "x".repeat(999), "\n".to_owned()]).collect();
    let one_large =
        format!("{{\"partition\":0,\"value\":\"{}\"}}\n{{\"partition\":1,\"value\":1}}\n", "x".repeat(2000));
    let steps = [
        ("topic create t -p 12", "", 0, "topic t is created\n"),
        ("produce t -K :", &many, 0, "wrote 300 records in topic t\n"),
        ("consume t", "", 0, &format!("{}\n", "x".repeat(999)).repeat(300)),
        ("topic create u -p 2 --config max.message.bytes=1000", "", 0, "topic u is created\n"),
        ("produce u --json --keep-partitions", &one_large, 1, "MESSAGE_TOO_LARGE (10); wrote 1 record in topic u\n"),
    ];
    play(&TestBroker::with(|config| config.net.max_request_bytes = 65_536), &steps);
}

const PRODUCE_REQUESTS: &str = "oncelog_requests_total{api=\"Produce\"}";

fn one_for_each(partitions: usize, value: &str) -> String {
    (0..partitions).map(|partition| json!({"partition": partition, "value": value}).to_string() + "\n").collect()
}

#[test]
fn a_request_names_at_most_128_partitions() {
    let broker = TestBroker::start();
    told(&broker, "topic create t -p 129");
    play(
        &broker,
        &[("produce t --json --keep-partitions", &one_for_each(129, ""), 0, "wrote 129 records in topic t\n")],
    );
    assert!(series(&broker, PRODUCE_REQUESTS) >= 2.0);
}

#[test]
fn requests_grow_again_after_one_was_too_large() {
    let broker = TestBroker::with(|config| config.net.max_request_bytes = 65_536);
    told(&broker, "topic create t -p 4");
    let mut producer = start(&broker, "produce t --json --keep-partitions", "");
    let mut records = 0;
    let mut requests_for = |value: &str| {
        let before = series(&broker, PRODUCE_REQUESTS);
        producer.stdin.as_mut().unwrap().write_all(one_for_each(4, value).as_bytes()).unwrap();
        records += 4;
        told(&broker, &format!("consume t --follow --max-records {records}"));
        series(&broker, PRODUCE_REQUESTS) - before
    };
    // The first try of four batches fails, unless the command has read them apart.
    eventually("a request that is too large", || (requests_for(&"x".repeat(40_000)) > 4.0).then_some(()));
    eventually("one request for all partitions", || (requests_for("") < 2.0).then_some(()));
    assert_eq!(finish(producer).0, 0);
}

#[test]
fn a_failure_says_how_many_records_were_written() {
    let (many, large) = (format!("{}\n", "x".repeat(99)).repeat(50), format!("ok\n{}\nnever\n", "x".repeat(2000)));
    let endless = format!("ok\n{}", "x".repeat(17 << 20));
    let steps = [
        ("topic create t --config max.message.bytes=1000", "", 0, "topic t is created\n"),
        ("produce t", &many, 0, "wrote 50 records in topic t\n"),
        ("consume t", "", 0, &many),
        ("produce t", &large, 1, "MESSAGE_TOO_LARGE (10); wrote 1 record in topic t\n"),
        ("produce t", &endless, 1, "line 2: it is longer than 16 MiB; wrote 1 record in topic t\n"),
        ("produce t --json", "{\"value\":\"ok\"}\n{\"value\"", 1, "at column 8; wrote 1 record in topic t\n"),
        ("produce t --json", "{\"key\":\"k\"}", 1, "line 1: missing field `value`"),
        ("produce t --json", "{\"value\":\"v\",\"kye\":\"k\"}", 1, "line 1: unknown field `kye`"),
        ("produce t --json", "\"v\"", 1, "expected an object such as"),
        ("produce t --json", "{\"value\":{\"base64\":\"!\"}}", 1, "line 1: bad base64"),
        ("produce t --json", "{\"value\":null,\"timestamp_unix_ms\":9223372036854775807}", 1, "is out of range"),
        ("consume t --from 50", "", 0, "ok\nok\nok\n"),
    ];
    play(&TestBroker::start(), &steps);
}

#[test]
fn json_is_copied_without_loss() {
    let broker = TestBroker::with(|config| config.topics.retention_ms = -1);
    let binary = json!({"base64": "/wA="});
    let twice = json!([{"name": "h", "value": "1"}, {"name": "h", "value": null}, {"name": "b", "value": binary}]);
    let rows = [
        (json!(null), json!("two\nlines, ü, \u{0}"), json!([]), 1_700_000_000_000_i64),
        (json!(""), json!(null), twice, 5),
        (binary.clone(), binary, json!([]), 1_700_000_000_001),
    ];
    let records = |topic: &str| -> Vec<Value> {
        let record = |(offset, (key, value, headers, time)): (u8, &(Value, Value, Value, i64))| {
            json!({
                "topic": topic, "partition": 0, "offset": offset, "timestamp_unix_ms": time,
                "key": key, "value": value, "headers": headers,
            })
        };
        (0..).zip(&rows).map(record).collect()
    };
    let mut text: String = records("elsewhere").iter().map(|record| format!("{record}\n")).collect();
    for topic in ["first", "copy"] {
        told(&broker, &format!("topic create {topic} --config retention.ms=-1"));
        assert_eq!(finish(start(&broker, &format!("produce {topic} --json"), &text)).0, 0);
        text = told(&broker, &format!("consume {topic} --json"));
        assert_eq!(json_lines(&text), records(topic));
    }
}

/// The hashes are those that Kafka's own test of murmur2 expects.
#[test]
fn keys_choose_the_partition_as_in_the_java_client() {
    let broker = TestBroker::start();
    told(&broker, "topic create t --partitions 7");
    for (key, hash) in [("21", -973_932_308), ("foobar", -790_332_482), ("abc", 479_470_107)] {
        assert_eq!(finish(start(&broker, &format!("produce t --key {key} --header h=1 --header h=2"), "v")).0, 0);
        let all = json_lines(&told(&broker, "consume t --json"));
        let record = all.iter().find(|record| record["key"] == key).unwrap();
        assert_eq!(record["partition"], (hash & i32::MAX) % 7, "{key}");
        assert_eq!(record["headers"], json!([{"name": "h", "value": "1"}, {"name": "h", "value": "2"}]));
    }
}

#[test]
fn every_codec_is_read() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    for codec in [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
        let topic = format!("{codec:?}");
        assert_eq!(client.create_topic(&topic, 1), 0);
        assert_eq!(client.produce(&topic, 0, None, &Batch::plain(0).values("v", 3).compressed(codec)).code, 0);
        assert_eq!(told(&broker, &format!("consume {topic} --from 1")), "v-1\nv-2\n", "{topic}");
    }
}

#[test]
fn a_line_is_sent_at_once_and_a_signal_aborts() {
    let broker = TestBroker::start();
    for (topic, flags, sent, error, visible) in [
        ("a", " --transactional-id a", Signal::INT, "interrupted; the transaction is aborted", ""),
        ("b", " --transactional-id b", Signal::TERM, "interrupted; the transaction is aborted", ""),
        ("c", "", Signal::INT, "interrupted; wrote 1 record in topic c", "typed\n"),
    ] {
        told(&broker, &format!("topic create {topic}"));
        let producer = start(&broker, &format!("produce {topic}{flags}"), "typed\n");
        let follow = format!("consume {topic} --isolation read_uncommitted --follow --max-records 1");
        play(&broker, &[(&follow, "", 0, "typed\n")]);
        signal(&producer, sent);
        assert_eq!(finish(producer), (1, format!("oncelog: {error}\n")));
        // An open transaction would hide this record.
        assert_eq!(finish(start(&broker, &format!("produce {topic}"), "later\n")).0, 0);
        assert_eq!(told(&broker, &format!("consume {topic}")), format!("{visible}later\n"));
    }
}

#[test]
fn a_fenced_producer_commits_nothing() {
    let broker = TestBroker::start();
    told(&broker, "topic create t");
    let old = start(&broker, "produce t --transactional-id a", "old\n");
    told(&broker, "consume t --isolation read_uncommitted --follow --max-records 1 --json");
    play(&broker, &[("produce t --transactional-id a", "new\n", 0, "committed 1 record in topic t\n")]);
    let (code, error) = finish(old);
    assert!(code == 1 && error.contains("the transaction is over"), "{error}");
    assert_eq!(told(&broker, "consume t"), "new\n");
}

#[test]
fn a_group_commits_only_what_was_printed() {
    let broker = TestBroker::start();
    play(&broker, &[("produce t", "a\nb\nc\nd\n", 0, "wrote 4 records in topic t\n")]);
    let full = std::fs::File::options().write(true).open("/dev/full").unwrap();
    let (code, error) = finish(command(&broker, "consume t --group g").stdout(full).spawn().unwrap());
    assert!(code == 1 && error.contains("cannot write to standard output"), "{error}");
    let (_, closed) = pipe().unwrap();
    assert_eq!(finish(command(&broker, "consume t --group g").stdout(closed).spawn().unwrap()), (0, String::new()));
    let steps = [
        ("consume t --group g --max-records 1", "", 0, "a\n"),
        ("consume t --group g --max-records 1 --from end", "", 0, "b\n"),
        ("consume t --group g", "", 0, "c\nd\n"),
        ("consume t --group g", "", 0, ""),
        ("consume t --group behind --max-records 1", "", 0, "a\n"),
        ("consume t --group g --partition 0", "", 2, "cannot be used with"),
    ];
    play(&broker, &steps);
    assert_eq!(broker.connect().delete_records(2, "t", 0, 3), (0, 3));
    play(&broker, &[("consume t --group behind", "", 1, "OFFSET_OUT_OF_RANGE (1); `oncelog group reset`")]);
}

#[test]
fn members_of_one_group_follow_their_own_topics_until_they_are_stopped() {
    let broker = TestBroker::start();
    let [(mut first, closed), (mut second, _open)] = ["t", "u"].map(|topic| {
        assert_eq!(finish(start(&broker, &format!("produce {topic}"), topic)).0, 0);
        let mut member = start(&broker, &format!("consume {topic} --group g --follow"), "");
        let mut lines = BufReader::new(member.stdout.take().unwrap()).lines();
        assert_eq!(lines.next().unwrap().unwrap(), topic);
        (member, lines)
    });
    drop(closed);
    signal(&second, Signal::INT);
    for (member, topic) in [(&mut first, "t"), (&mut second, "u")] {
        assert!(eventually("the member's end", || member.try_wait().unwrap()).success(), "{topic}");
        assert_eq!(broker.connect().offset_fetch("g", topic, 0, true), (0, 1), "{topic}");
    }
}

#[test]
fn a_consumer_follows_added_partitions_and_a_topic_that_is_created_again() {
    let broker = TestBroker::start();
    side_by_side(
        [("plain", "--from -1"), ("grouped", "--group g"), ("whole", "--by-transaction --json")],
        |(topic, flags)| {
            let produce = |partition: i32, input: &str| {
                assert_eq!(finish(start(&broker, &format!("produce {topic} --partition {partition}"), input)).0, 0);
            };
            produce(0, "old");
            let mut consumer = start(&broker, &format!("consume {topic} --follow {flags}"), "");
            let (sender, lines) = std::sync::mpsc::channel();
            let printed = BufReader::new(consumer.stdout.take().unwrap()).lines();
            std::thread::spawn(move || printed.map_while(Result::ok).try_for_each(|line| sender.send(line)));
            let expect = |value: &str| {
                let line = eventually(value, || lines.try_recv().ok());
                assert!(line.contains(value), "{topic}: {line} instead of {value}");
            };
            expect("old");
            assert_eq!(broker.connect().create_partitions(3, &[(topic, 2)], false)[0].1, 0);
            produce(1, "added");
            expect("added");
            // The new topic is longer than the old one, and then shorter. It lacks the second partition.
            for values in [&["first", "second", "third"][..], &["only"]] {
                signal(&consumer, Signal::STOP);
                assert_eq!(broker.connect().delete_topic(topic), 0);
                produce(0, &values.join("\n"));
                signal(&consumer, Signal::CONT);
                values.iter().for_each(|value| expect(value));
            }
            consumer.kill().unwrap();
            consumer.wait().unwrap();
        },
    );
}

#[test]
fn a_consumer_that_was_suspended_beyond_its_timeout_goes_on() {
    let broker = TestBroker::start();
    assert_eq!(finish(start(&broker, "produce t", "before")).0, 0);
    let mut consumer = start(&broker, "consume t --follow --timeout 3s", "");
    let mut lines = BufReader::new(consumer.stdout.take().unwrap()).lines();
    assert_eq!(lines.next().unwrap().unwrap(), "before");
    let fetches = || series(&broker, "oncelog_requests_total{api=\"Fetch\"}");
    let before = fetches();
    eventually("a Fetch that waits", || (fetches() > before).then_some(()));
    signal(&consumer, Signal::STOP);
    let stopped = now();
    eventually("the end of its timeout", || (stopped.elapsed().as_secs() > 3).then_some(()));
    signal(&consumer, Signal::CONT);
    assert_eq!(finish(start(&broker, "produce t", "after")).0, 0);
    assert_eq!(lines.next().unwrap().unwrap(), "after");
    consumer.kill().unwrap();
    consumer.wait().unwrap();
}

#[test]
fn a_group_that_starts_at_the_end_skips_nothing_afterwards() {
    let steps = [
        ("topic create t --partitions 2", "", 0, "topic t is created\n"),
        ("produce t --partition 0", "old\n", 0, "wrote 1 record in topic t\n"),
        ("consume t --group g --from end", "", 0, ""),
        ("produce t --partition 0", "a\n", 0, "wrote 1 record in topic t\n"),
        ("consume t --group g --from end", "", 0, "a\n"),
        ("produce t --partition 1", "b\n", 0, "wrote 1 record in topic t\n"),
        ("consume t --group g --from end", "", 0, "b\n"),
    ];
    play(&TestBroker::start(), &steps);
}

#[test]
fn a_throttle_longer_than_the_timeout_only_slows_the_commands() {
    let broker = TestBroker::start();
    let lines = format!("{}\n", "x".repeat(999)).repeat(40);
    for rate in ["producer_byte_rate", "consumer_byte_rate"] {
        assert_eq!(quotas::alter(&broker, None, rate, Some(10_000)), 0);
    }
    let steps = [
        ("produce t --transactional-id a --timeout-s 2", &*lines, 0, "committed 40 records in topic t\n"),
        ("consume t", "", 0, &lines),
        ("consume t", "", 0, &lines),
    ];
    play(&broker, &steps);
}

#[test]
fn a_lost_answer_to_the_first_batch_is_retried() {
    let broker = TestBroker::with(|config| config.faults.enabled = true);
    let fault = run(oncelog(broker.dir().path()).args([
        "fault",
        "lose-answer",
        "Produce",
        "--admin",
        &broker.admin().to_string(),
    ]));
    assert_eq!(fault.code, Some(0), "{fault:?}");
    play(&broker, &[("produce t", "a\nb\n", 0, "wrote 2 records in topic t\n"), ("consume t", "", 0, "a\nb\n")]);
}

#[test]
fn a_tail_counts_only_the_records_that_the_reader_may_see() {
    let broker = TestBroker::start();
    let aborted = "x\n".repeat(100);
    let steps = [
        ("topic create t", "", 0, "topic t is created\n"),
        ("consume t --tail 1", "", 0, ""),
        ("produce t --transactional-id a", "a\nb\nc\n", 0, "committed 3 records in topic t\n"),
        ("consume t --tail 1", "", 0, "c\n"),
        ("produce t --transactional-id a --abort", &aborted, 0, "aborted 100 records in topic t\n"),
        ("consume t --tail 2", "", 0, "b\nc\n"),
        ("produce t", "d\n", 0, "wrote 1 record in topic t\n"),
        ("consume t --tail 2 --isolation read_uncommitted", "", 0, "x\nd\n"),
        ("consume t --tail 18446744073709551615", "", 0, "a\nb\nc\nd\n"),
        ("consume t --tail 0", "", 0, ""),
        ("consume t --tail 2 --follow -n 1", "", 0, "c\n"),
        ("consume t --tail 2 --from 0", "", 2, "cannot be used with"),
    ];
    play(&broker, &steps);

    let open = start(&broker, "produce t --transactional-id a", "open\n");
    let last = || finish(start(&broker, "consume t --tail 1 --isolation read_uncommitted", "")).1;
    eventually("the open record is written", || (last() == "open\n").then_some(()));
    play(&broker, &[("consume t --tail 2", "", 0, "c\nd\n")]);
    assert_eq!(finish(open).0, 0);
}

#[test]
fn a_tail_has_the_newest_records_of_all_partitions() {
    let broker = TestBroker::start();
    play(&broker, &[("topic create t --partitions 3 --config retention.ms=-1", "", 0, "topic t is created\n")]);
    for (partition, value, time) in [(0, "a", 9), (0, "b", 1), (0, "c", 5), (1, "d", 3), (1, "e", 7)] {
        let record = json!({ "value": value, "timestamp_unix_ms": time }).to_string();
        play(&broker, &[(&format!("produce t -p {partition} --json"), &record, 0, "wrote 1 record in topic t\n")]);
    }
    for (flags, expected) in [("1", "e"), ("2", "ce"), ("4", "bcde"), ("9", "abcde"), ("2 -p 0", "bc")] {
        let (code, text) = finish(start(&broker, &format!("consume t --tail {flags}"), ""));
        let mut values: Vec<_> = text.lines().collect();
        values.sort_unstable();
        assert_eq!((code, values.concat().as_str()), (0, expected), "--tail {flags}");
    }
}

#[test]
fn empty_lines_are_skipped_if_lines_have_keys() {
    let steps = [
        ("produce t -K :", "a:1\n\nb:\n\n", 0, "wrote 2 records in topic t\n"),
        ("produce t -K : --transactional-id a", "\nc:3\n\n", 0, "committed 1 record in topic t\n"),
        ("produce t -K :", "\nbad\n", 1, "line 2: it lacks the key separator"),
        ("consume t -K :", "", 0, "a:1\nb:\nc:3\n"),
    ];
    play(&TestBroker::start(), &steps);
}

#[test]
fn going_back_over_markers_alone_suggests_a_tail() {
    let broker = TestBroker::start();
    let steps = [
        ("topic create t", "", 0, "topic t is created\n"),
        ("consume t --from -1", "", 0, ""),
        ("produce t --transactional-id a", "a\n", 0, "committed 1 record in topic t\n"),
        ("consume t --from -2", "", 0, "a\n"),
        ("consume t --from -2 --search b", "", 0, ""),
    ];
    play(&broker, &steps);
    let said = run(&mut command(&broker, "consume t --from -1"));
    assert!(said.code == Some(0) && said.stdout.is_empty() && said.stderr.contains("use --tail 1"), "{said:?}");
}

#[test]
fn a_commit_that_waits_for_its_markers_is_not_to_be_repeated() {
    let broker = TestBroker::with(|config| config.faults.enabled = true);
    let admin = broker.admin().to_string();
    let fault = |name| run(oncelog(broker.dir().path()).args(["fault", name, "--admin", &admin])).code;
    assert_eq!(fault("fail-markers"), Some(0));
    let (code, error) = finish(start(&broker, "produce t --transactional-id a --timeout-s 3", "a\n"));
    assert!(code == 1 && error.contains("`oncelog txn show` before") && !error.contains("try again"), "{error}");
    assert_eq!(fault("lift"), Some(0));
    play(&broker, &[("consume t --follow --max-records 1", "", 0, "a\n")]);
}

#[test]
fn a_search_fails_while_an_open_transaction_hides_records() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let owner = crate::console::open(&mut client, "other", 1);
    let incomplete = "the search is incomplete, because an open transaction hides the records of t-0 from offset 0 on";
    let steps = [
        ("produce t -K :", "k:paid\n", 0, "wrote 1 record in topic t\n"),
        ("consume t --key k", "", 1, incomplete),
        ("consume t --search paid", "", 1, incomplete),
        ("consume t", "", 0, ""),
    ];
    play(&broker, &steps);
    client.end_txn_surely("other", owner, false);
    play(&broker, &[("consume t --key k", "", 0, "paid\n")]);
}
