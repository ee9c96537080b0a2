//! Monitoring across restarts. No gauge may report that a problem is over while it persists.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read, Write};

use serde_json::Value;

use super::child::{self, Server, connect, eventually, free_port};
use super::sync_failure::{arm, serve_with_admin};
use crate::raw::batch::Batch;
use crate::raw::groups::reads;

type Series = BTreeMap<String, f64>;

/// The gauges that must not decrease while their cause persists.
const RISING: [&str; 9] = [
    "oncelog_transaction_open_age_seconds_max",
    "oncelog_transactions{state=\"ongoing\"}",
    "oncelog_partitions_held_back",
    "oncelog_partition_lso_lag_records{topic=\"held\"}",
    "oncelog_partition_lso_lag_seconds{topic=\"held\"}",
    "oncelog_transaction_markers_pending",
    "oncelog_transaction_marker_oldest_pending_seconds",
    "oncelog_group_lag_records{group=\"behind\",to=\"last_stable_offset\"}",
    "oncelog_group_lag_records{group=\"behind\",to=\"watermark\"}",
];
const BEGAN: &str = "oncelog_transaction_oldest_open_start_timestamp_seconds";

/// A broker with every problem that can survive a restart.
struct Troubled {
    server: Server,
    admin: String,
}

impl Troubled {
    fn begin() -> Self {
        let port = free_port();
        let server = serve_with_admin("restart", port);
        let mut troubled = Self { server, admin: format!("127.0.0.1:{port}") };
        let mut client = troubled.server.connect();
        for (topic, partitions) in [("held", 1), ("read", 3), ("torn", 1), ("spare", 1)] {
            assert_eq!(client.create_topic(topic, partitions), 0);
        }
        for part in 0..2 {
            assert_eq!(client.produce("read", part, None, &Batch::plain(500).values("a", 500)).code, 0);
        }
        // The group subscribes to the topic, so it also lags in partitions where it never committed.
        let member = client.join("behind", "consumer", &reads("read"));
        assert_eq!(client.sync("behind", &member, &[]), 0);
        assert_eq!(client.offset_commit("behind", &member, "read", 0, 50), 0);
        assert_eq!(client.leave("behind", &member), 0);
        drop(client);
        troubled.leave_open("owing", "torn");
        // The partition is damaged, so its marker stays pending.
        assert_eq!(troubled.server.terminate().code(), Some(0), "{}", troubled.server.log());
        let torn = troubled.server.dir().join("data/torn-0/00000000000000000000.log");
        let torn = File::options().write(true).open(torn).unwrap();
        torn.set_len(torn.metadata().unwrap().len() - 1).unwrap();
        troubled.server.start_again();
        troubled.abort("owing");
        // This transaction starts after the shutdown's recovery points, so only the coordinator knows its start time.
        troubled.leave_open("open", "held");
        troubled
    }

    /// Opens a transaction and disconnects.
    fn leave_open(&self, id: &str, topic: &str) {
        let mut client = self.server.connect().named(Some("dead"));
        let (code, owner) = client.init_producer(Some(id), 900_000);
        assert_eq!((code, client.add_partitions(id, owner, &[(topic, 0)])), (0, vec![0]));
        assert_eq!(client.produce(topic, 0, Some(id), &Batch::transactional(owner, 0, 3).values("b", 3)).code, 0);
        assert_eq!(client.produce(topic, 0, None, &Batch::plain(2).values("c", 2)).code, 0);
    }

    fn abort(&self, id: &str) {
        let mut stream = connect(&self.admin).unwrap();
        let head = "Host: a\r\nX-Oncelog-Operator: a\r\nConnection: close\r\nContent-Length: 0";
        write!(stream, "POST /v1/transactions/{id}/abort HTTP/1.1\r\n{head}\r\n\r\n").unwrap();
        stream.read_to_string(&mut String::new()).unwrap();
    }

    fn series(&self) -> Option<Series> {
        child::page(&self.admin, "/metrics").map(|text| child::series(&text))
    }

    /// Returns the gauges once all are positive and the ages are large enough for a reset to be noticed.
    fn settled(&self) -> Series {
        eventually("every trouble is seen", || {
            let seen = self.series()?;
            let old = |name: &str| !name.contains("seconds") || seen[name] >= 1.5;
            RISING.iter().all(|name| seen.get(*name).is_some_and(|value| *value > 0.0) && old(name)).then_some(seen)
        })
    }

    /// Polls from the first response on. No reported value may be lower than before, and eventually all are reported.
    fn watch(&self, how: &str, before: &Series) {
        let mut looks = 0;
        eventually(how, || {
            let seen = self.series()?;
            looks += 1;
            for name in RISING {
                let Some(value) = seen.get(name) else { continue };
                assert!(*value >= before[name], "{how}, look {looks}: {name} fell from {} to {value}", before[name]);
            }
            assert!(seen.get(BEGAN).is_none_or(|began| *began == before[BEGAN]), "{how}, look {looks}: {BEGAN}");
            (looks >= 20 && RISING.iter().all(|name| seen.contains_key(*name))).then_some(())
        });
        let blocked = child::page(&self.admin, "/v1/partitions/blocked").unwrap();
        let blocked: Value = serde_json::from_str(&blocked).unwrap();
        let held = &blocked["items"][0];
        assert_eq!((&held["topic"], &held["holder"]["client"]["client_id"]), (&"held".into(), &"dead".into()));
        assert!(held["held_ms"].as_i64() >= Some(1_500) && held["holder"]["age_ms"].as_i64() >= Some(1_500), "{held}");
        assert!(held["holder"]["time_left_ms"].as_i64() > Some(800_000), "the timeout itself restarts: {held}");
    }

    /// Writes records after the last recovery point.
    fn write(&self, topic: &str) {
        assert_eq!(self.server.connect().produce(topic, 1, None, &Batch::plain(10).values("d", 10)).code, 0);
    }
}

#[test]
fn no_gauge_falls_while_its_cause_goes_on() {
    let mut troubled = Troubled::begin();
    let before = troubled.settled();
    assert_eq!(before[RISING[8]], 950.0, "50 of 500 are read in one, and nothing in the other");

    troubled.write("read");
    let before = troubled.settled();
    troubled.server.kill();
    troubled.server.spawn_again();
    troubled.watch("SIGKILL", &before);

    troubled.write("read");
    let before = troubled.settled();
    assert_eq!(troubled.server.terminate().code(), Some(0));
    troubled.server.spawn_again();
    troubled.watch("a clean restart", &before);

    let before = troubled.settled();
    arm(&troubled.server, "spare-0/");
    let mut client = troubled.server.connect();
    client.send(9, &crate::raw::data::produce_request("spare", 0, None, Batch::plain(1).bytes()));
    assert!(client.ended().received.is_empty(), "its sync fails");
    troubled.watch("the process starts itself over", &before);
    assert_eq!(troubled.server.log().matches("starting over error=").count(), 1);
}

#[test]
fn only_a_start_that_begins_a_directory_says_so_and_each_names_the_cluster() {
    let mut server = super::serve(&[]);
    let lines = |server: &Server, words: &str| server.log().lines().filter(|line| line.contains(words)).count();
    let (begins, opened) = ("starting with an empty data directory", "data directory opened");
    assert_eq!((lines(&server, begins), lines(&server, opened)), (1, 1), "{}", server.log());
    let log = server.log();
    let (_, id) = log.rsplit_once("cluster_id=").unwrap();
    let id = format!("cluster_id={}", id.split_whitespace().next().unwrap());
    server.kill();
    server.start_again();
    // This works whether the restart appends to the log file or starts a new one.
    let log = server.log();
    let last = log.lines().rfind(|line| line.contains(opened)).unwrap();
    assert!(last.contains(&id), "{id}: {last}");
    assert!(lines(&server, begins) < lines(&server, opened), "{log}");
}
