//! Downloads of a view.

use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::json;

use super::{OWN, fields, open, with_topic};
use crate::broker::TestBroker;
use crate::commands::produce_consume::{json_lines, play, start};
use crate::commands::topic_and_group::told;
use crate::process::child::{connect, eventually, output_of};
use crate::raw::batch::{Batch, Codec};
use crate::storage::scrub::flip_last_byte;

pub(crate) fn export(broker: &TestBroker, query: &str) -> String {
    let answer = broker.ask(&format!("GET /v1/topics/t/export?{query}"), &OWN, "");
    assert!(answer.status == 200 && answer.head.contains("attachment; filename=\"t."), "{}", answer.head);
    String::from_utf8(answer.bytes()).unwrap()
}

#[test]
fn an_export_has_the_whole_view_and_is_read_back() {
    let broker = TestBroker::with(|config| config.topics.retention_ms = -1);
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 2), 0);
    let odd = vec![(Some(vec![0xff]), None), (Some(Vec::new()), Some(b"=1+1".to_vec()))];
    client.produce("t", 0, None, &Batch { records: odd, ..Batch::plain(1).headed("h", "v") });
    let owner = open(&mut client, "x", 1);
    client.end_txn_surely("x", owner, false);
    open(&mut client, "y", 1);
    (0..3).for_each(|_| assert_eq!(client.produce("t", 1, None, &Batch::plain(4_000).compressed(Codec::Gzip)).code, 0));

    for (query, records) in
        [("", 12_004), ("view=committed", 12_002), ("partition=1&from=offset:11990", 10), ("search=VALUE-3999", 3)]
    {
        assert_eq!(export(&broker, query).lines().count(), records, "{query}");
    }
    let aborted = &json_lines(&export(&broker, "partition=0"))[2]["transaction"];
    assert_eq!(fields(aborted, "state marker_offset"), json!(["aborted", 3]));
    let committed = export(&broker, "partition=0&view=committed");
    play(&broker, &[("produce copy --json", &committed, 0, "wrote 2 records in topic copy\n")]);
    assert_eq!(told(&broker, "consume copy --json").replace("\"copy\"", "\"t\""), committed);
    let said = output_of(start(&broker, "produce other --json", &export(&broker, "partition=0")));
    assert_eq!(said.stdout, b"wrote 2 records in topic other\n");
    assert!(String::from_utf8_lossy(&said.stderr).contains("aborted are left out"));
    let csv = "\u{feff}partition,offset,time,aborted,key,value,headers,tombstone\r\n\
               0,0,2023-11-14T22:13:20Z,false,\"base64:/w==\",\"\",\"h: v\",true\r\n\
               0,1,2023-11-14T22:13:20.001Z,false,\"\",\"'=1+1\",\"h: v\",false\r\n";
    assert_eq!(export(&broker, "partition=0&view=committed&format=csv"), csv);
    for wrong in ["format=xml", "limit=5"] {
        broker.call(&format!("GET /v1/topics/t/export?{wrong}"), "", 400);
    }
}

/// With HTTP/1.1, a body is whole only if its last chunk is empty.
fn begin(broker: &TestBroker, query: &str) -> TcpStream {
    let mut socket = connect(broker.running().console.unwrap()).unwrap();
    write!(socket, "GET /v1/topics/t/export?{query} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").unwrap();
    socket
}

#[test]
fn an_export_that_meets_damage_does_not_look_complete() {
    let (broker, mut client) = with_topic(1);
    (0..2).for_each(|_| assert_eq!(client.produce("t", 0, None, &Batch::plain(3_000)).code, 0));
    let is_whole = || {
        let mut bytes = Vec::new();
        begin(&broker, "").read_to_end(&mut bytes).is_ok() && bytes.ends_with(b"\r\n0\r\n\r\n")
    };
    assert!(is_whole());
    flip_last_byte(&broker.config().data_dir.join(format!("t-0/{:020}.log", 0)));
    assert!(!is_whole());
}

#[test]
fn two_exports_run_at_once_and_end_with_their_clients() {
    let (broker, mut client) = with_topic(1);
    // More than the sockets hold, so that both wait for their clients.
    let large = Batch::plain(1).values(&"x".repeat(100_000), 9).compressed(Codec::Gzip);
    (0..40).for_each(|_| assert_eq!(client.produce("t", 0, None, &large).code, 0));
    let mut stalled = [begin(&broker, ""), begin(&broker, "")];
    stalled.iter_mut().for_each(|socket| socket.read_exact(&mut [0; 16]).unwrap());
    let status = || broker.ask("GET /v1/topics/t/export?from=offset:360&id=7", &OWN, "").status;
    assert_eq!(status(), 503);
    assert!(broker.get("topics/t/export/7")["failure"].to_string().contains("Two exports run already"));
    drop(stalled);
    eventually("a free place", || (status() == 200).then_some(()));
}

#[test]
fn an_export_whose_search_is_incomplete_fails_and_says_why() {
    let (broker, mut client) = with_topic(1);
    client.produce("t", 0, None, &Batch { records: vec![(None, Some(b"\0\0\0\0\x01{}".to_vec()))], ..Batch::plain(1) });
    assert_eq!(broker.get("topics/t/export/1")["ended"], false);
    let mut bytes = Vec::new();
    assert!(begin(&broker, "where=a=1&id=1").read_to_end(&mut bytes).is_err() || !bytes.ends_with(b"\r\n0\r\n\r\n"));
    let end = eventually("its end", || Some(broker.get("topics/t/export/1")).filter(|end| end["ended"] == true));
    assert!(end["failure"].to_string().contains("1 record could not be decoded"), "{end}");
}
