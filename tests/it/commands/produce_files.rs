//! `oncelog produce` takes files as people save them, and exports without committing what was not committed.

use std::io::{ErrorKind, Write};

use serde_json::{Value, json};

use crate::broker::TestBroker;
use crate::commands::produce_consume::{finish, json_lines, play, start};
use crate::commands::topic_and_group::told;
use crate::console::{fields, open};
use crate::process::child::{eventually, output_of};
use crate::raw::batch::Batch;

/// Returns whether the command has succeeded, and its standard error.
fn produce(broker: &TestBroker, arguments: &str, input: &[u8]) -> (bool, String) {
    let mut child = start(broker, &format!("produce {arguments}"), "");
    if let Err(error) = child.stdin.as_mut().unwrap().write_all(input) {
        assert_eq!(error.kind(), ErrorKind::BrokenPipe);
    }
    let said = output_of(child);
    (said.status.success(), String::from_utf8(said.stderr).unwrap())
}

fn stored(broker: &TestBroker, topic: &str, names: &str) -> Value {
    let (code, text) = finish(start(broker, &format!("consume {topic} --json"), ""));
    assert_eq!(code, 0, "{text}");
    json_lines(&text).iter().map(|record| fields(record, names)).collect()
}

fn utf_16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(unit).collect()
}

#[test]
fn a_saved_file_gives_the_records_of_a_clean_one_and_a_note() {
    let broker = TestBroker::start();
    let [one, two] = [r#"{"key":"a","value":"ü"}"#, r#"{"key":"b","value":{"n":1.10}}"#];
    let pretty = "{\r\n  \"key\": \"a\",\r\n  \"value\": \"ü\"\r\n}\r\n{\"key\": \"b\", \"value\": {\r\n\"n\": 1.10 }}";
    let kcat = r#"{"topic":"x","partition":4,"offset":9,"tstype":"create","broker":1,"key":"a","payload":"ü"}
{"topic":"x","partition":4,"offset":10,"tstype":"create","broker":1,"key":"b","payload":"{\"n\":1.10}"}"#;
    let files: [(&str, Vec<u8>, &str); 11] = [
        ("-K =", "a=ü\nb={\"n\":1.10}\n".into(), ""),
        ("-K =", "a=ü\r\nb={\"n\":1.10}".into(), "CRLF"),
        ("-K =", "\u{feff}a=ü\nb={\"n\":1.10}\n".into(), ""),
        (r"-K \t", utf_16("\u{feff}a\tü\r\nb\t{\"n\":1.10}\r\n", u16::to_le_bytes), "CRLF"),
        ("-K =", utf_16("\u{feff}a=ü\nb={\"n\":1.10}", u16::to_be_bytes), ""),
        ("--json", format!("{one}\r\n\r\n{two}\r\n").into(), ""),
        ("--json", format!("[{one},{two}]").into(), "array"),
        ("--json", format!("\n [\n{one}\n]\n[]\n[ {two} ]\n").into(), "array"),
        ("--json", utf_16(&format!("\u{feff}[{one},\r\n{two}]"), u16::to_le_bytes), "array"),
        ("--json", pretty.into(), "spans lines"),
        ("-J", kcat.into(), ""),
    ];
    for (number, (flags, input, note)) in files.iter().enumerate() {
        let topic = format!("t{number}");
        let (has_succeeded, said) = produce(&broker, &format!("{topic} {flags}"), input);
        assert!(has_succeeded && said.contains(note) && said.is_empty() == note.is_empty(), "{topic}: {said}");
        assert_eq!(stored(&broker, &topic, "key value"), json!([["a", "ü"], ["b", "{\"n\":1.10}"]]), "{topic}");
    }
}

#[test]
fn a_file_that_cannot_be_read_is_refused_with_its_cause() {
    let broker = TestBroker::start();
    let files: [(&str, Vec<u8>, &str); 10] = [
        ("", b"\xff\xfe\0\0a\0\0\0".into(), "save it as UTF-8"),
        ("", b"a\ns\xf6hne\n".into(), "line 2: "),
        ("", b"s\xf6hne\n".into(), "--raw keeps every byte"),
        ("", utf_16("ab\n", u16::to_le_bytes), "save it as UTF-8"),
        ("", b"\xff\xfea\0\0\xd8b\0\n\0".into(), "save it as UTF-8"),
        ("", "a\rb\r".into(), "carriage return alone"),
        (" --json", "[{\"value\":1}\n{\"value\":2}]".into(), "line 2: a comma is missing"),
        (" --json", "[{\"value\":1}".into(), "ends before its array"),
        (" --json", "{\n\"value\":1,\n\"id\":2}".into(), "line 3: unknown field `id`"),
        (" --json", "{\n\"value\":1,\n}".into(), "line 3: trailing comma"),
    ];
    for (flags, input, cause) in files {
        let (has_succeeded, said) = produce(&broker, &format!("t --transactional-id x{flags}"), &input);
        assert!(!has_succeeded && said.contains(cause), "{cause}: {said}");
    }
    assert_eq!(told(&broker, "consume t"), "");
}

#[test]
fn an_object_is_stored_without_needless_escapes() {
    let input = r#"{"value": {"n": "M\u00fcller \" \\", "all": [ 1e3, "a b" ]}}"#;
    let stored = concat!(r#"{"n":"Müller \" \\","all":[1e3,"a b"]}"#, "\n");
    play(
        &TestBroker::start(),
        &[("produce t --json", input, 0, "wrote 1 record in topic t\n"), ("consume t", "", 0, stored)],
    );
}

#[test]
fn raw_keeps_every_byte() {
    let broker = TestBroker::start();
    let text = "\u{feff}a\r\nb\rc\r\n";
    play(&broker, &[("produce t --raw", text, 0, "wrote 2 records in topic t\n"), ("consume t", "", 0, text)]);
}

#[test]
fn a_record_is_written_before_its_file_has_ended() {
    let broker = TestBroker::start();
    let starts: [(&str, Vec<u8>); 4] = [
        ("short", "a\n".into()),
        ("lines", utf_16("\u{feff}a\r\n", u16::to_le_bytes)),
        ("array --json", "[{\"value\":\"a\"}".into()),
        ("pretty --json", "{\n\"value\":\"a\"\n}".into()),
    ];
    for (arguments, input) in starts {
        let topic = arguments.split(' ').next().unwrap();
        told(&broker, &format!("topic create {topic}"));
        let mut child = start(&broker, &format!("produce {arguments}"), "");
        child.stdin.as_mut().unwrap().write_all(&input).unwrap();
        eventually(topic, || (told(&broker, &format!("consume {topic}")) == "a\n").then_some(()));
        output_of(child);
    }
}

#[test]
fn partitions_can_be_kept() {
    let broker = TestBroker::start();
    let records = "{\"partition\":2,\"key\":\"k\",\"value\":\"a\"}\n{\"partition\":0,\"key\":\"k\",\"value\":\"b\"}\n";
    let steps = [
        ("topic create t -p 2", "", 0, "topic t is created\n"),
        ("produce t --json --keep-partitions", records, 1, "`oncelog topic add-partitions` adds more"),
        ("topic add-partitions t --total 3", "", 0, "topic t has 3 partitions\n"),
        ("produce t --json --keep-partitions", records, 0, "wrote 2 records in topic t\n"),
        ("produce t --json --keep-partitions", "{\"value\":\"c\"}", 1, "it has no \"partition\""),
        ("consume t -p 0", "", 0, "b\n"),
        ("consume t -p 2", "", 0, "a\n"),
    ];
    play(&broker, &steps);
}

#[test]
fn no_export_that_is_read_back_commits_an_open_or_aborted_record() {
    let broker = TestBroker::with(|config| config.topics.retention_ms = -1);
    let mut client = broker.connect();
    client.create_topic("t", 1);
    client.produce("t", 0, None, &Batch::plain(1));
    for (id, commits) in [("committed", true), ("aborted", false)] {
        let owner = open(&mut client, id, 2);
        client.end_txn_surely(id, owner, commits);
    }
    open(&mut client, "open", 2);
    let after = open(&mut client, "aborted after the open one", 2);
    client.end_txn_surely("aborted after the open one", after, false);
    let committed = stored(&broker, "t", "value");
    let after = open(&mut client, "committed after the open one", 1);
    client.end_txn_surely("committed after the open one", after, true);
    let committed: Value = committed.as_array().unwrap().iter().cloned().chain([json!(["value-0"])]).collect();
    let console = |query: &str| {
        String::from_utf8(broker.ask(&format!("GET /v1/topics/t/export{query}"), &["Host: localhost"], "").bytes())
    };
    let exports = [
        console("").unwrap(),
        console("?search=value").unwrap(),
        told(&broker, "consume t --json --isolation read_uncommitted"),
        told(&broker, "consume t --json --isolation read_uncommitted --by-transaction"),
    ];
    for (number, export) in exports.iter().enumerate() {
        assert_eq!(export.lines().count(), 10, "{export}");
        let copy = format!("copy{number}");
        let (has_succeeded, said) = produce(&broker, &format!("{copy} --json"), export.as_bytes());
        assert!(has_succeeded && said.contains("are left out"), "{said}");
        assert_eq!(stored(&broker, &copy, "value"), committed, "{export}");
    }
    let plain = output_of(start(&broker, "consume t --isolation read_uncommitted", ""));
    assert!(String::from_utf8_lossy(&plain.stderr).contains("not all of these records are committed"), "{plain:?}");
}
