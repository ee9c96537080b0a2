//! A group that has no record left to read has no lag, and `groups.offsets_skip_markers` shows other tools that (O-633).

use std::sync::Arc;

use kafka_protocol::messages::OffsetCommitRequest;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use oncelog_store::faults::{DiskFaults, FaultyDisk, Operation};
use serde_json::json;

use crate::broker::TestBroker;
use crate::commands::topic_and_group::{ask, told_json};
use crate::console::{fields, open};
use crate::groups::diagnoses::assignment;
use crate::raw::admin::offset_fetch_request;
use crate::raw::batch::Batch;
use crate::raw::groups::reads;
use crate::raw::txn::Member;
use crate::raw::{Client, text};
use crate::transactions::operators::series;

/// Appends to `t-0`: `r` is a plain record, `c` and `a` are a committed and an aborted record with their marker, `m` is a marker
/// alone, `o` an open record, and `A` is 9,000 aborted records with their marker.
fn write(client: &mut Client, log: &str) {
    for letter in log.chars() {
        match letter {
            'r' => assert_eq!(client.produce("t", 0, None, &Batch::plain(1)).code, 0),
            'o' => drop(open(client, "open", 1)),
            'm' => {
                let owner = client.owner("id");
                assert_eq!(client.add_partitions("id", owner, &[("t", 0)]), [0]);
                client.end_txn_surely("id", owner, true);
            }
            _ => {
                let owner = open(client, "id", if letter == 'A' { 9_000 } else { 1 });
                client.end_txn_surely("id", owner, letter == 'c');
            }
        }
    }
}

fn start(log: &str, skips_markers: bool) -> (TestBroker, Client) {
    let broker = TestBroker::with(|config| config.groups.offsets_skip_markers = skips_markers);
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    write(&mut client, log);
    (broker, client)
}

fn metric(broker: &TestBroker) -> [f64; 2] {
    ["last_stable_offset", "watermark"]
        .map(|to| series(broker, &format!("oncelog_group_lag_records{{group=\"g\",to=\"{to}\"}}")))
}

#[test]
fn the_metric_the_console_and_the_command_give_0_when_no_record_is_left() {
    for (log, committed, lag, lag_to_end) in [
        ("c", Some(1), 0, 0),
        ("c", Some(0), 2, 2),
        ("cmmmmmmmmm", Some(1), 0, 0),
        ("caa", Some(1), 0, 0),
        ("cAAm", Some(1), 0, 0),
        ("cAr", Some(1), 9_003, 9_003),
        ("cac", Some(1), 5, 5),
        ("com", Some(1), 0, 2),
        ("aa", None, 0, 0),
        ("ca", None, 4, 4),
    ] {
        let (mut broker, mut client) = start(log, false);
        let member = client.join("g", "consumer", &reads("t"));
        assert_eq!(client.sync("g", &member, &assignment("t", &[0])), 0);
        if let Some(offset) = committed {
            assert_eq!(client.offset_commit("g", &member, "t", 0, offset), 0);
        }
        for _ in 0..2 {
            assert_eq!(metric(&broker), [lag, lag_to_end].map(f64::from), "{log}");
            assert_eq!(
                fields(&broker.get("groups/g"), "lag_stable lag_high_watermark"),
                json!([lag, lag_to_end]),
                "{log}"
            );
            let shown = told_json(&broker, "group show g");
            assert_eq!(
                fields(&shown["offsets"][0], "committed lag lag_to_end"),
                json!([committed, lag, lag_to_end]),
                "{log}"
            );
            broker.stop();
            broker.start_again(|_| {});
        }
    }
}

#[test]
fn the_lag_follows_the_log_as_it_grows() {
    let (broker, mut client) = start("c", false);
    assert_eq!(client.offset_commit("g", &Member::default(), "t", 0, 1), 0);
    for (more, lag) in [("", 0.0), ("a", 0.0), ("mmmmmm", 0.0), ("ra", 12.0), ("a", 14.0)] {
        write(&mut client, more);
        assert_eq!(metric(&broker), [lag; 2], "{more}");
    }
    assert_eq!(client.offset_commit("g", &Member::default(), "t", 0, 11), 0);
    assert_eq!(metric(&broker), [0.0; 2]);
}

#[test]
fn offset_fetch_passes_markers_and_nothing_else() {
    for (log, committed, expected) in [
        ("c", 1, 2),
        ("c", 0, 0),
        ("c", 2, 2),
        ("c", 99, 99),
        ("cmmmmmmmmmmmmmmmmmmr", 1, 20),
        ("ca", 1, 2),
        ("com", 1, 2),
        ("A", 5, 5),
    ] {
        let (mut broker, mut client) = start(log, true);
        let partition = OffsetCommitRequestPartition::default()
            .with_committed_offset(committed)
            .with_committed_leader_epoch(0)
            .with_committed_metadata(Some(text("kept")));
        let topic = OffsetCommitRequestTopic::default().with_name(text("t").into()).with_partitions(vec![partition]);
        let commit = OffsetCommitRequest::default().with_group_id(text("g").into()).with_topics(vec![topic]);
        assert_eq!(client.call(7, &commit).topics[0].partitions[0].error_code, 0);
        for (skips_markers, expected) in [(true, expected), (true, expected), (false, committed)] {
            broker.reconfigure(|config| config.groups.offsets_skip_markers = skips_markers);
            broker.stop();
            broker.start_again(|_| {});
            let named = offset_fetch_request("g", "t", 0, true);
            let mut all = named.clone();
            all.groups[0].topics = None;
            for request in [named, all] {
                let found = broker.connect().call(8, &request).groups.remove(0).topics.remove(0).partitions.remove(0);
                let epoch = if expected == committed { 0 } else { -1 };
                let seen = (found.committed_offset, found.committed_leader_epoch, found.metadata.as_deref());
                assert_eq!(seen, (expected, epoch, Some("kept")), "O-633: {log} from {committed}");
            }
        }
    }
}

#[test]
fn the_answer_goes_back_only_with_the_committed_offset() {
    let (broker, mut client) = start("cc", true);
    let commit = |offset| assert_eq!(broker.connect().offset_commit("g", &Member::default(), "t", 0, offset), 0);
    commit(3);
    for (more, expected) in [("", 4), ("m", 5), ("r", 5), ("cm", 5)] {
        write(&mut client, more);
        assert_eq!(client.offset_fetch("g", "t", 0, false), (0, expected), "{more}");
    }
    commit(1);
    assert_eq!(client.offset_fetch("g", "t", 0, false), (0, 2));
    assert_eq!(client.delete_records(2, "t", 0, 7).0, 0);
    assert_eq!(client.offset_fetch("g", "t", 0, false), (0, 2), "deleted records are not passed");
    assert_eq!(ask(broker.address(), "doctor --transaction").code, Some(0));
}

#[test]
fn an_unchanged_partition_is_not_read_again() {
    let faults = DiskFaults::default();
    let own = faults.clone();
    let broker = TestBroker::on(
        |config| config.groups.offsets_skip_markers = true,
        |parts| parts.wrap_disk = Box::new(|disk| Arc::new(FaultyDisk::new(disk, own))),
    );
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    write(&mut client, "ca");
    assert_eq!(client.offset_commit("g", &Member::default(), "t", 0, 1), 0);
    for is_first in [true, false, false] {
        faults.start_recording();
        assert_eq!((metric(&broker), client.offset_fetch("g", "t", 0, false)), ([0.0; 2], (0, 2)));
        let has_read =
            faults.calls().iter().any(|(call, path)| *call == Operation::Read && path.iter().any(|it| it == "t-0"));
        assert_eq!(has_read, is_first);
    }
}
