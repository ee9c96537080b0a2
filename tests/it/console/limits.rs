//! The read limits of a request, and the stream of new records.

use std::io::BufRead;

use serde_json::{Value, json};

use super::{OWN, column, fields, list, with_topic};
use crate::broker::TestBroker;
use crate::process::child::eventually;
use crate::raw::batch::{Batch, Codec};
use crate::raw::http::Answer;

fn one(value: impl Into<Vec<u8>>) -> Batch {
    Batch { records: vec![(None, Some(value.into()))], ..Batch::plain(1) }
}

#[test]
fn a_scan_says_which_limit_ended_it() {
    let (broker, mut client) = with_topic(65);
    client.produce("t", 0, None, &Batch::plain(6_000));
    assert_eq!(client.set_topic("t", &[("segment.bytes", "2097152")]), 0);
    for _ in 0..9 {
        client.produce("t", 1, None, &one(vec![b'x'; 1_000_000]));
    }
    for (query, scans) in [
        ("partition=0&search=nothing", json!([[5_000, "offsets"], [1_000, "end"]])),
        ("partition=1", json!([[8, "bytes"], [1, "end"]])),
    ] {
        let pages = broker.pages("newest", query);
        assert_eq!(pages.iter().map(|page| fields(&page["scan"], "offsets ended_by")).collect::<Value>(), scans);
    }
    let page = broker.get("topics/t/records?limit=9999");
    assert_eq!(fields(&page["scan"], "offsets ended_by partitions_left_out"), json!([500, "limit", 1]));
    assert_eq!(list(&broker.get("topics/t/records?limit=0")["partitions"]).len(), 65);
}

#[test]
fn a_search_goes_through_all_partitions() {
    let (broker, mut client) = with_topic(130);
    for partition in [0, 64, 64, 64, 129] {
        client.produce("t", partition, None, &one("needle"));
    }
    for from in ["newest", "oldest", "time:0"] {
        let pages = broker.pages(from, "search=needle&limit=2");
        let found: Value =
            pages.iter().flat_map(|page| list(&page["items"])).map(|item| item["partition"].clone()).collect();
        assert_eq!(found, json!([0, 64, 64, 64, 129]), "{from}");
        assert!(pages.iter().all(|page| page["scan"]["partitions_left_out"] == 0));
    }
}

#[test]
fn a_batch_that_unpacks_beyond_the_memory_is_skipped_and_counted() {
    let broker = TestBroker::with(|config| config.memory.limit_bytes = 64 << 20);
    let mut client = broker.connect();
    client.create_topic("t", 1);
    for batch in [one("before"), one(vec![0; 3 << 20]).compressed(Codec::Zstd), one("after")] {
        assert_eq!(client.produce("t", 0, None, &batch).code, 0);
    }
    let pages = broker.pages("oldest", "");
    let pages: Value =
        pages.iter().map(|page| json!([column(&page["items"], "offset"), page["scan"]["too_large"]])).collect();
    assert_eq!(pages, json!([[[0], 0], [[], 1], [[2], 0]]));
    broker.call("GET /v1/topics/t/partitions/0/records/1", "", 413);
    broker.call("GET /v1/topics/t/partitions/0/records/1/value", "", 413);
}

#[test]
fn long_text_is_cut_between_characters_and_around_a_match() {
    let (broker, mut client) = with_topic(1);
    // The match spans byte 16,384, where the search starts its next chunk.
    let text = format!("{0}Needle{0}", "€".repeat(5_460));
    client.produce("t", 0, None, &one(text.clone()).headed("name", "value"));
    let item = |query: &str| broker.get(&format!("topics/t/records?{query}"))["items"][0].clone();
    assert_eq!(fields(&item("cut=7"), "value headers_cut"), json!([{"size": 32_766, "text": "€€", "cut": true}, true]));
    assert_eq!(fields(&item("cut=10&search=nEEDLE")["value"], "text skipped"), json!(["€Needle", 16_377]));
    assert_eq!(item("search=NAME")["offset"], 0);
    assert_eq!(broker.get("topics/t/partitions/0/records/0")["value"], json!({"size": 32_766, "text": text}));
}

/// The id and the data of the next event of this name.
fn event(stream: &mut Answer, name: &str) -> (String, Value) {
    let mut lines =
        (&mut stream.body).lines().map(Result::unwrap).take(40).skip_while(|line| *line != format!("event: {name}"));
    let (id, data) = (lines.nth(1).unwrap(), lines.next().unwrap());
    (id["id: ".len()..].to_owned(), serde_json::from_str(&data["data: ".len()..]).unwrap())
}

#[test]
fn a_stream_continues_without_loss_and_counts_what_it_skips() {
    let (broker, mut client) = with_topic(2);
    client.produce("t", 1, None, &Batch::plain(1));
    let mut stream = broker.ask("GET /v1/topics/t/live", &OWN, "");
    client.produce("t", 1, None, &Batch::plain(2));
    let (id, page) = event(&mut stream, "rows");
    assert_eq!(column(&page["items"], "offset"), json!([1, 2]));
    drop(stream);

    client.produce("t", 1, None, &Batch::plain(2));
    let mut stream = broker.ask("GET /v1/topics/t/live", &[OWN[0], &format!("Last-Event-ID: {id}")], "");
    assert_eq!(column(&event(&mut stream, "rows").1["items"], "offset"), json!([3, 4]));
    client.produce("t", 0, None, &Batch::plain(2_000));
    assert_eq!(event(&mut stream, "gap").1["skipped"], 1_500);
    assert_eq!(column(&event(&mut stream, "rows").1["items"], "offset"), (1_500..2_000).collect::<Value>());

    broker.call("POST /v1/topics/t/partitions", r#"{"count": 3}"#, 200);
    client.produce("t", 2, None, &Batch::plain(1));
    let rows = (0..2).map(|_| event(&mut stream, "rows").1).find(|page| !list(&page["items"]).is_empty());
    assert_eq!(column(&rows.unwrap()["items"], "partition"), json!([2]));
}

#[test]
fn there_are_sixteen_streams_and_a_closed_one_frees_its_place() {
    let (broker, _client) = with_topic(1);
    let follow = || broker.ask("GET /v1/topics/t/live", &OWN, "");
    let mut streams: Vec<_> = std::iter::repeat_with(follow).take(17).take_while(|own| own.status == 200).collect();
    assert_eq!(streams.len(), 16);
    streams.pop();
    eventually("a free place", || (follow().status == 200).then_some(()));
}
