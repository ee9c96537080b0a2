//! A reader that never met a transaction gets no marker from a restore (T-756).

use super::*;

const MAX_TIMESTAMP: i64 = -3;
const GAP: [&str; 2] = ["--gap", "70"];

/// Returns the last stable offset and the high watermark, which ListOffsets and a Fetch at `position` must agree on.
fn ends(client: &mut Client, topic: &str, position: i64) -> [i64; 2] {
    let listed = [ReadCommitted, ReadUncommitted].map(|isolation| client.list_offsets(topic, 0, LATEST, isolation).1);
    let fetched = client.fetch(topic, 0, position, ReadCommitted);
    assert_eq!((fetched.code, [fetched.last_stable, fetched.high_watermark]), (0, listed), "{topic} at {position}");
    listed
}

fn batches_at(client: &mut Client, topic: &str, position: i64) -> Vec<i64> {
    client.fetch(topic, 0, position, ReadUncommitted).batches().iter().map(|batch| batch.base_offset).collect()
}

#[test]
fn the_end_stays_until_a_record_comes_also_after_restarts_and_a_second_restore() {
    let mut stage = with_lost_records(&["debits", "faust-table-changelog"]);
    stage.lose_disk(&GAP);
    stage.start();
    fs::remove_dir_all(stage.saved()).unwrap();
    stage.save();
    stage.lose_disk(&GAP);
    let topics = [("debits", 10), ("faust-table-changelog", 10), ("credits", 0)];
    let into_gaps = [0, 5, 70, 71, 141, 142];
    for stop in [TestBroker::crash, TestBroker::stop] {
        let mut client = stage.start();
        for (topic, kept) in topics {
            for position in into_gaps.map(|offsets| kept + offsets) {
                assert_eq!(ends(&mut client, topic, position), [kept; 2], "{topic}");
                assert!(batches_at(&mut client, topic, position).is_empty(), "{topic} at {position}");
            }
            assert!(is_refused(&mut client, topic, kept + 143), "{topic}");
            assert_eq!(client.list_offsets(topic, 0, MAX_TIMESTAMP, ReadUncommitted).1, kept - 1, "{topic}");
        }
        stop(&mut stage.broker);
    }
    let mut client = stage.start();
    for (topic, kept) in topics {
        assert_eq!(put(&mut client, topic, "new", 1), kept + 142, "T-753: {topic}");
        for position in into_gaps.map(|offsets| kept + offsets) {
            assert_eq!(ends(&mut client, topic, position), [kept + 143; 2], "{topic}");
            assert_eq!(batches_at(&mut client, topic, position), [kept + 142], "{topic} at {position}");
        }
    }
}

#[test]
fn an_open_transaction_after_the_gap_holds_the_last_stable_offset_before_it() {
    let mut stage = with_lost_records(&["debits"]);
    stage.lose_disk(&GAP);
    let mut client = stage.start();
    let producer = client.owner("first");
    assert_eq!(write(&mut client, "first", producer, "debits", 0), 0);
    assert_eq!([10, 15].map(|position| ends(&mut client, "debits", position)), [[10, 82]; 2]);
    assert_eq!(stage.broker.get("topics/debits")["held"]["records"], 1);
    client.end_txn_surely("first", producer, true);
    assert_eq!(ends(&mut client, "debits", 10), [83; 2]);
    assert_eq!(values_from(&mut client, "debits", 15).len(), 1);
}

#[test]
fn a_reader_reaches_the_end_after_the_last_records_are_compacted_or_deleted() {
    let mut stage = Stage::new(Way::Restore);
    let mut client = stage.broker.connect();
    put(&mut client, "debits", "gone", 8);
    for key in ["gone", "last"] {
        let tombstone = Batch { records: vec![(Some(key.into()), None)], ..Batch::plain(1) };
        assert_eq!(client.produce("debits", 0, None, &tombstone).code, 0);
    }
    put(&mut client, "credits", "gone", 10);
    stage.save();
    stage.lose_disk(&GAP);
    stage.broker.reconfigure(|config| config.topics.compaction_check_interval_ms = 5);
    let mut client = stage.start();
    let compacting = [("cleanup.policy", "compact"), ("max.compaction.lag.ms", "1"), ("delete.retention.ms", "0")];
    assert_eq!(client.set_topic("debits", &compacting), 0);
    eventually("only the last tombstone", || (batches_at(&mut client, "debits", 0) == [9]).then_some(()));
    assert_eq!(client.delete_records(2, "credits", 0, -1), (0, 10));
    for topic in ["debits", "credits"] {
        assert_eq!(ends(&mut client, topic, 10), [10; 2], "{topic}");
        assert_eq!(put(&mut client, topic, "new", 1), 81, "{topic}");
        assert_eq!(values_from(&mut client, topic, 10), ["new-0"], "{topic}");
    }
}

#[test]
fn an_empty_changelog_refuses_only_if_it_belongs_to_kafka_streams() {
    let mut stage = Stage::new(Way::Restore);
    let mut client = stage.broker.connect();
    client.owner("ledger-0f8fad5b-d9cb-469f-a165-70867728950e-1");
    client.owner("faust-0-0");
    // The topology creates the topic `changelog`.
    assert_eq!(client.call(1, &join("g", "a", counting("debits"))).error_code, 0);
    let topics =
        [("ledger-store-changelog", true), ("changelog", true), (CHANGELOG, true), ("faust-table-changelog", false)];
    for (topic, _) in topics {
        create(&mut client, topic);
    }
    stage.save();
    stage.lose_disk(&GAP);
    let mut client = stage.start();
    for (topic, refuses) in topics {
        assert_eq!(is_refused(&mut client, topic, 5), refuses, "T-754: {topic}");
        assert_eq!(ends(&mut client, topic, 0), [if refuses { 71 } else { 0 }; 2], "{topic}");
    }
}

#[test]
fn commands_take_a_position_inside_the_gap() {
    let mut stage = with_lost_records(&["debits"]);
    stage.lose_disk(&GAP);
    let mut client = stage.start();
    assert_eq!(told(&stage.broker, "consume debits --from 15"), "");
    told(&stage.broker, "group reset sink -t debits --to-offset 15 --execute");
    assert_eq!(client.offset_fetch("sink", "debits", 0, false), (0, 15));
}

#[test]
fn an_import_says_how_to_keep_the_lost_offsets_unused() {
    let mut stage = with_lost_records(&["debits"]);
    stage.lose_disk(&GAP);
    stage.start();
    stage.broker.stop();
    let [source, copy] = [(); 2].map(|()| TempDir::new().unwrap());
    copy_dir(&stage.data(), &source.path().join("data"));
    well(&["verify", "--accept-copy", "--final", text(&source.path().join("data"))]);
    let imported = import::import(&import::start(source), &copy, &[]);
    assert!(imported.stdout.contains("mark-restored") && imported.stdout.contains("--gap 71`"), "{imported:?}");
    well(&["mark-restored", text(&copy.path().join("data")), "--gap", "71"]);
    assert_eq!(put(&mut import::start(copy).connect(), "debits", "new", 1), 82);
}
