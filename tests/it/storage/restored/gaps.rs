//! A restore that loses records uses none of their offsets again (T-753 to T-756).

mod hidden;

use std::fs;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use oncelog_clock::Clock;
use oncelog_cluster::RestoreRequest;
use oncelog_config::DatabaseReplication;
use oncelog_engine::log::loss::{EndCertainty, RestoreGapSize};
use oncelog_engine::log::restore_gaps::UnusedOffsets;
use oncelog_test_support::child::eventually;
use oncelog_test_support::error_codes::OFFSET_OUT_OF_RANGE;
use serde_json::json;
use tempfile::TempDir;

use super::{FENCING_WAYS, Stage, Way, write};
use crate::broker::TestBroker;
use crate::cluster::restore::{FORCED, HOUR_MS, bucket, checkpoint, fork, newest_wall_ms, run, with_empty_database};
use crate::cluster::{await_checkpoint, crash, leader, stop};
use crate::commands::topic_and_group::{told, told_json};
use crate::console::fields;
use crate::process::copies::copy_dir;
use crate::raw::Client;
use crate::raw::batch::Batch;
use crate::raw::data::Isolation::{ReadCommitted, ReadUncommitted};
use crate::raw::data::{LATEST, list_offsets_request};
use crate::raw::streams::{counting, join};
use crate::raw::txn::Member;
use crate::storage::backup::{said, text, well};
use crate::storage::import;
use crate::topics::retention::{earliest, names};
use crate::transactions::operators::series;

const CHANGELOG: &str = "app-store-changelog";
const CERTAIN: &str = "The end offsets before the restore are known";
const ESTIMATE: &str = "Its size is an estimate";

/// Writes records with one key and the present time, and returns the offset of the first.
fn put(client: &mut Client, topic: &str, value: &str, count: usize) -> i64 {
    let mut batch = Batch { timestamp: Clock::system().now().wall_ms - 1_000, ..Batch::plain(1).values(value, count) };
    batch.records.iter_mut().for_each(|(key, _)| *key = Some(value.into()));
    let appended = client.produce(topic, 0, None, &batch);
    assert_eq!(appended.code, 0, "{topic}");
    appended.base_offset
}

/// Returns the offset that the next record will get, also after a hidden gap.
fn end_in(client: &mut Client, topic: &str, index: i32) -> i64 {
    let request = list_offsets_request(topic, index, LATEST, ReadUncommitted);
    let response = client.call(7, &request.with_unknown_tagged_field(UnusedOffsets::TAG, Bytes::new()));
    let listed = &response.topics[0].partitions[0];
    let unused = listed.unknown_tagged_fields.get(&UnusedOffsets::TAG).cloned().unwrap_or_default();
    UnusedOffsets::decode(&unused).next_offset(listed.offset)
}

fn end(client: &mut Client, topic: &str) -> i64 {
    end_in(client, topic, 0)
}

/// Creates the topic if it is missing. A transaction in its second partition makes [`CHANGELOG`] an exactly-once one.
fn create(client: &mut Client, topic: &str) {
    client.create_topic(topic, if topic == CHANGELOG { 2 } else { 1 });
    if topic == CHANGELOG {
        let producer = client.owner("store");
        assert_eq!(client.add_partitions("store", producer, &[(topic, 1)]), [0]);
        client.end_txn_surely("store", producer, true);
    }
}

fn values_from(client: &mut Client, topic: &str, position: i64) -> Vec<String> {
    client.read_from((topic, 0), position, ReadCommitted).into_iter().map(|(_, value)| value).collect()
}

fn is_refused(client: &mut Client, topic: &str, position: i64) -> bool {
    client.fetch(topic, 0, position, ReadCommitted).code == OFFSET_OUT_OF_RANGE
}

impl Stage {
    fn data(&self) -> PathBuf {
        self.broker.config().data_dir.clone()
    }

    /// Restores the backup over the data of the broker, which has ended. Returns what the command says.
    fn replace(&self, flags: &[&str]) -> String {
        well(&[&["restore", text(&self.saved()), text(&self.data()), "--replace"], flags].concat())
    }

    fn start(&mut self) -> Client {
        self.broker.start_again(|_| {});
        self.broker.connect()
    }

    /// Starts the broker on a clock that is ahead.
    fn start_later(&mut self, ahead_ms: i64) -> (Client, Clock) {
        let clock = Clock::manual(Clock::system().now().wall_ms + ahead_ms);
        let own = clock.clone();
        self.broker.start_again(|parts| parts.clock = own);
        (self.broker.connect(), clock)
    }

    /// Loses the broker's disk, and restores the backup.
    fn lose_disk(&mut self, flags: &[&str]) -> String {
        self.broker.crash();
        fs::remove_dir_all(self.data()).unwrap();
        well(&[&["restore", text(&self.saved()), text(&self.data())], flags].concat())
    }
}

/// Each topic has ten records in the backup, and five that come after it.
fn with_lost_records(topics: &[&str]) -> Stage {
    let mut stage = Stage::new(Way::Restore);
    let mut client = stage.broker.connect();
    for topic in topics {
        create(&mut client, topic);
        put(&mut client, topic, "kept", 10);
    }
    let mut client = stage.save();
    for topic in topics {
        put(&mut client, topic, "lost", 5);
    }
    stage
}

#[expect(clippy::disallowed_methods, reason = "it changes a file without the broker's knowledge")]
fn flip(path: &Path, byte: usize) {
    let mut bytes = fs::read(path).unwrap();
    bytes[byte] ^= 0x10;
    fs::remove_file(path).unwrap();
    fs::write(path, bytes).unwrap();
}

fn segment(dir: &Path, base: i64) -> PathBuf {
    dir.join(format!("{base:020}.log"))
}

#[test]
fn a_reader_beyond_the_restored_end_gets_every_new_record_also_after_a_second_restore() {
    for way in FENCING_WAYS {
        let mut stage = Stage::new(way);
        // At this rate, the estimate grows by ten offsets in each millisecond. Nobody has used `credits` yet.
        put(&mut stage.broker.connect(), "debits", "kept", 1_000);
        let mut client = stage.save();
        put(&mut client, "debits", "lost", 5_000);
        put(&mut client, "credits", "lost", 3);

        let mut client = stage.put_back();
        for (topic, positions) in [("debits", [1_000, 1_001, 6_000]), ("credits", [0, 1, 3])] {
            put(&mut client, topic, "new", 2);
            for position in positions {
                assert_eq!(
                    values_from(&mut client, topic, position),
                    ["new-0", "new-1"],
                    "{way:?}: {topic} at {position}"
                );
            }
        }
        let reached = end(&mut client, "debits");

        let mut client = stage.put_back();
        assert!(put(&mut client, "debits", "newer", 1) > reached, "{way:?}");
        assert_eq!(values_from(&mut client, "debits", reached), ["newer-0"], "{way:?}");
        // A start that follows no restore leaves no gap.
        let reached = end(&mut client, "debits");
        stage.broker.crash();
        assert_eq!(end(&mut stage.start(), "debits"), reached, "{way:?}");
    }
}

#[test]
fn a_marker_carries_readers_across_and_the_old_leader_epoch_ends_with_the_restored_records() {
    let mut stage = Stage::new(Way::Restore);
    let mut client = stage.broker.connect();
    let producer = client.owner("last");
    assert_eq!(client.add_partitions("last", producer, &[("debits", 0)]), [0]);
    let batch = Batch { timestamp: Clock::system().now().wall_ms, ..Batch::transactional(producer, 0, 9) };
    assert_eq!(client.produce("debits", 0, Some("last"), &batch).code, 0);
    client.end_txn_surely("last", producer, true);
    put(&mut stage.save(), "debits", "lost", 5);
    let old_epoch = stage.broker.connect().fetch("debits", 0, 0, ReadCommitted).batches()[0].leader_epoch;
    assert!(stage.lose_disk(&[]).contains(ESTIMATE));
    let (mut client, _) = stage.start_later(HOUR_MS);
    let marker = end(&mut client, "debits") - 1;
    // Nine or ten offsets in a second, for an hour and the few seconds of this test.
    assert!((1_000 + 91 * 3_600..101 * 4_000).contains(&marker), "T-753: {marker}");
    assert!((1_000 + 3_600..5_000).contains(&end(&mut client, "credits")), "T-753: an idle partition");
    for (position, isolation) in [(10, ReadCommitted), (15, ReadUncommitted), (marker, ReadCommitted)] {
        let batches = client.fetch("debits", 0, position, isolation).batches();
        assert_eq!(Vec::from_iter(batches.iter().map(|it| (it.base_offset, it.marker))), [(marker, Some(false))]);
    }
    assert_eq!(client.epoch_end("debits", old_epoch), 10);
}

#[test]
fn a_gap_is_certain_only_in_a_cleanly_stopped_and_sound_directory() {
    type Before = fn(&mut Stage);
    let cases: [(&str, Before, bool); 5] = [
        ("stopped", |stage| stage.broker.stop(), true),
        ("killed", |stage| stage.broker.crash(), false),
        (
            "damaged",
            |stage| {
                stage.broker.stop();
                flip(&segment(&stage.data().join("debits-0"), 0), 70);
            },
            false,
        ),
        (
            "without its meta.db",
            |stage| {
                stage.broker.crash();
                fs::File::create(stage.data().join("meta.db")).unwrap().set_len(8_192).unwrap();
            },
            false,
        ),
        (
            "restored already",
            |stage| {
                stage.broker.stop();
                stage.replace(&[]);
            },
            false,
        ),
    ];
    for (what, before, is_certain) in cases {
        let mut stage = Stage::new(Way::Restore);
        put(&mut stage.broker.connect(), "credits", "kept", 3);
        put(&mut stage.broker.connect(), "debits", "kept", 1);
        // No estimate reaches this far.
        put(&mut stage.save(), "debits", "lost", 20_000);
        before(&mut stage);
        let said = stage.replace(&[]);
        assert_eq!((said.contains(CERTAIN), said.contains(ESTIMATE)), (is_certain, !is_certain), "{what}: {said}");
        let mut client = stage.start();
        assert_eq!(put(&mut client, "debits", "new", 1), 20_003, "T-753: {what}");
        assert_eq!(end(&mut client, "credits") == 3, is_certain, "{what}: a partition that has lost nothing");
    }
}

#[test]
fn a_topic_that_was_deleted_after_the_backup_gets_an_estimate() {
    let mut stage = with_lost_records(&["debits", "deleted"]);
    assert_eq!(stage.broker.connect().delete_topic("deleted"), 0);
    stage.broker.stop();
    assert!(stage.replace(&[]).contains("a topic that had been deleted"));
    let mut client = stage.start();
    assert_eq!([end(&mut client, "debits"), end(&mut client, "credits")], [17, 0]);
    assert!(end(&mut client, "deleted") > 1_010);
}

#[test]
fn an_estimate_allows_for_records_that_compaction_or_retention_has_removed() {
    let compacting = [("cleanup.policy", "compact"), ("max.compaction.lag.ms", "1")];
    for (settings, bursts) in [(&compacting[..], 1), (&compacting, 20), (&[("retention.ms", "1")], 1)] {
        let mut stage = Stage::new(Way::Restore);
        stage.broker.stop();
        stage.broker.reconfigure(|config| {
            config.topics.compaction_check_interval_ms = 5;
            config.topics.retention_check_interval_ms = 5;
        });
        let mut client = stage.start();
        (0..bursts).for_each(|_| _ = put(&mut client, "debits", "gone", 20_000 / bursts));
        put(&mut client, "debits", "gone", 1);
        assert_eq!(client.set_topic("debits", settings), 0);
        eventually("the removal", || {
            (earliest(&mut client, "debits", 0) > 20_000
                || settings == compacting && client.read_all("debits", 0, ReadCommitted).len() <= 1)
                .then_some(())
        });
        stage.save();
        stage.lose_disk(&[]);
        // Without any rate, the gap would have 1,000 offsets and one for each second.
        assert!(end(&mut stage.start_later(60_000).0, "debits") > 25_000, "T-753: {settings:?} in {bursts}");
    }
}

#[test]
fn no_end_is_certain_that_the_replaced_directory_has_not_reached() {
    type Later = fn(&mut Client);
    let cases: [(&str, Later, (&str, i32)); 3] = [
        ("more records", |client| _ = put(client, "debits", "kept", 20_000), ("debits", 0)),
        (
            "a new partition",
            |client| assert_eq!(client.create_partitions(3, &[("debits", 2)], false)[0].1, 0),
            ("debits", 1),
        ),
        ("a new topic", |client| assert_eq!(client.create_topic("later", 1), 0), ("later", 0)),
    ];
    for (what, later, (topic, index)) in cases {
        let mut stage = Stage::new(Way::Restore);
        let mut client = stage.save();
        let earlier = stage.place.path().join("earlier");
        copy_dir(&stage.saved(), &earlier);
        fs::remove_dir_all(stage.saved()).unwrap();
        later(&mut client);
        let saved_end = stage.save().list_offsets(topic, index, LATEST, ReadUncommitted).1;
        stage.broker.crash();
        fs::remove_dir_all(stage.data()).unwrap();
        well(&["restore", text(&earlier), text(&stage.data())]);
        stage.start();
        stage.broker.stop();
        assert!(stage.replace(&[]).contains("estimate"), "{what}");
        assert!(end_in(&mut stage.start(), topic, index) > saved_end + 1_000, "{what}");
    }
}

#[test]
fn a_flag_sets_the_size_or_keeps_the_offsets_and_a_final_move_leaves_no_gap() {
    let mut stage = with_lost_records(&["debits", CHANGELOG]);
    for (flags, says, new_end) in [
        (&["--gap", "70"][..], "a gap of 70 offsets", 81),
        (&["--gap", "0"], "offsets are used again", 10),
        (&["--final"], "final", 10),
    ] {
        assert!(stage.lose_disk(flags).contains(says), "{flags:?}");
        let mut client = stage.start();
        assert_eq!([end(&mut client, "debits"), end(&mut client, CHANGELOG)], [new_end; 2], "{flags:?}");
    }
    // The last command decides.
    stage.lose_disk(&[]);
    assert!(well(&["mark-restored", text(&stage.data()), "--gap", "5"]).contains("a gap of 5 offsets"));
    assert_eq!(end(&mut stage.start(), "debits"), 16);
    // One without the flag keeps the size that no broker has used yet.
    stage.lose_disk(&["--gap", "5000000"]);
    assert!(well(&["mark-restored", text(&stage.data())]).contains("a gap of 5000000 offsets"));
    assert!(stage.replace(&[]).contains("a gap of 5000000 offsets"));
    assert_eq!(end(&mut stage.start(), "debits"), 5_000_011);
    for flags in [&["--gap=-1"][..], &["--gap", "5", "--final"], &["--changelog", "a b"]] {
        assert_eq!(said(&[&["restore", text(&stage.saved()), "unused"], flags].concat()).code, Some(2), "{flags:?}");
    }
}

#[test]
fn only_a_changelog_refuses_a_fetch_inside_its_gap() {
    let mut stage = Stage::new(Way::Restore);
    let mut client = stage.broker.connect();
    // The topology creates the topic `changelog`.
    assert_eq!(client.call(1, &join("g", "a", counting("debits"))).error_code, 0);
    let topics = [(CHANGELOG, true), ("changelog", true), ("named", true), ("debits", false)];
    for (topic, _) in topics {
        client.create_topic(topic, 1);
        let producer = client.owner(topic);
        let mut batch = Batch::transactional(producer, 0, 9);
        batch.records.iter_mut().for_each(|(key, _)| *key = Some("kept".into()));
        assert_eq!(client.add_partitions(topic, producer, &[(topic, 0)]), [0]);
        assert_eq!(client.produce(topic, 0, Some(topic), &batch).code, 0);
        client.end_txn_surely(topic, producer, true);
    }
    stage.save();
    let mistyped =
        said(&["restore", text(&stage.saved()), text(&stage.place.path().join("other")), "--changelog", "name"]);
    assert!(mistyped.code == Some(1) && mistyped.stderr.contains("no such topic"), "{mistyped:?}");
    stage.lose_disk(&["--changelog", "named"]);
    for _ in 0..2 {
        let mut client = stage.start();
        for (topic, refuses) in topics {
            let marker = end(&mut client, topic) - 1;
            assert_eq!(marker > 10_000_000, refuses, "T-753: {topic} at {marker}");
            let refused = [9, 10, 11, marker - 1, marker].map(|position| is_refused(&mut client, topic, position));
            assert_eq!(refused, [false, false, refuses, refuses, false], "T-754: {topic}");
            assert_eq!(client.read_all(topic, 0, ReadCommitted).len(), 9, "{topic}");
        }
        stage.broker.crash();
    }
    // A refused reader begins again at the log start.
    let mut client = stage.start();
    assert_eq!(client.delete_records(2, CHANGELOG, 0, 500), (0, 500));
    assert_eq!([500, 501].map(|position| is_refused(&mut client, CHANGELOG, position)), [false, true]);
}

#[test]
fn a_changelogs_gap_begins_with_the_open_transactions_that_end_it() {
    // `t` is a record of the open transaction, and `-` any other.
    for (records, start) in [("--tt", 2), ("tt", 0), ("-t-t", 3), ("t--", 3)] {
        let mut stage = Stage::new(Way::Restore);
        let mut client = stage.broker.connect();
        assert_eq!(client.create_topic(CHANGELOG, 1), 0);
        let producer = client.owner("open");
        let mut sequences = 0..;
        for record in records.chars() {
            match record {
                't' => assert_eq!(write(&mut client, "open", producer, CHANGELOG, sequences.next().unwrap()), 0),
                _ => drop(put(&mut client, CHANGELOG, "kept", 1)),
            }
        }
        stage.save().end_txn_surely("open", producer, true);
        let mut client = stage.put_back();
        let refused = [start, start + 1].map(|position| is_refused(&mut client, CHANGELOG, position));
        assert_eq!(refused, [false, true], "T-754: {records}");
        for timestamp in [1, Batch::plain(1).timestamp] {
            let found = client.list_offsets(CHANGELOG, 0, timestamp, ReadUncommitted).1;
            assert!(found < start || found > 10_000_000, "{records}: {found} is inside the gap");
        }
        put(&mut client, CHANGELOG, "new", 1);
        // No response ends inside the gap, or a store could never be rebuilt.
        let kept = records.matches('-').count();
        assert_eq!(
            client.read_all(CHANGELOG, 0, ReadCommitted),
            [vec!["kept-0"; kept], vec!["new-0"]].concat(),
            "{records}"
        );
    }
}

#[test]
fn readers_and_commands_take_a_wide_gap_also_after_compaction() {
    for (gap, segment_bytes) in [("50", "1000000"), ("1000000000000", "1000000"), ("30000000000", "300")] {
        let mut stage = with_lost_records(&["debits", CHANGELOG]);
        stage.lose_disk(&["--gap", gap]);
        stage.broker.reconfigure(|config| config.topics.compaction_check_interval_ms = 5);
        let mut client = stage.start();
        let compacting = [
            ("cleanup.policy", "compact"),
            ("max.compaction.lag.ms", "1"),
            ("delete.retention.ms", "0"),
            ("internal.segment.bytes", segment_bytes),
        ];
        for topic in ["debits", CHANGELOG] {
            put(&mut client, topic, "kept", 2);
            put(&mut client, topic, "new", 2);
            assert_eq!(client.set_topic(topic, &compacting), 0);
            eventually("compaction", || {
                (client.read_all(topic, 0, ReadCommitted) == ["kept-1", "new-1"]).then_some(())
            });
            assert_eq!(values_from(&mut client, topic, 10), ["kept-1", "new-1"], "{gap}: {topic}");
            assert_eq!(is_refused(&mut client, topic, 15), topic == CHANGELOG, "{gap}: {topic}");
        }

        // A backup of such a log is restored with its gap.
        fs::remove_dir_all(stage.saved()).unwrap();
        stage.save();
        stage.broker.stop();
        assert!(well(&["verify", text(&stage.data())]).contains("all sound"), "{gap}");
        well(&["repair", text(&stage.data())]);
        stage.replace(&["--final"]);
        let mut client = stage.start();
        assert!(is_refused(&mut client, CHANGELOG, 15), "{gap}");
        assert_eq!(client.read_all(CHANGELOG, 0, ReadCommitted), ["kept-1", "new-1"], "{gap}");
    }
}

#[test]
fn a_repair_and_an_import_keep_the_offsets_after_a_gap() {
    let mut stage = with_lost_records(&[CHANGELOG]);
    stage.lose_disk(&["--gap", "1000000000000"]);
    let new = put(&mut stage.start(), CHANGELOG, "new", 1);
    stage.broker.stop();
    let expected = [(9, "kept-9".to_owned()), (new, "new-0".to_owned())];
    let dir = stage.data().join(format!("{CHANGELOG}-0"));
    // A filler's checksum, and then a record before the gap.
    for (base, byte) in [(10, 61 * 200 + 18), (0, 18)] {
        flip(&segment(&dir, base), byte);
        assert_eq!(said(&["verify", text(&stage.data())]).code, Some(1));
        well(&["repair", text(&stage.data()), "--from", text(&stage.saved())]);
        assert_eq!(stage.start().read_from((CHANGELOG, 0), 9, ReadCommitted), expected);
        stage.broker.stop();
    }

    let [source, copy] = [(); 2].map(|()| TempDir::new().unwrap());
    copy_dir(&stage.data(), &source.path().join("data"));
    let source = import::start(source);
    let imported = import::import(&source, &copy, &[]);
    assert_eq!(imported.code, Some(0), "{imported:?}");
    assert_eq!(import::start(copy).connect().read_from((CHANGELOG, 0), 9, ReadCommitted), expected);
}

#[test]
fn a_damaged_partition_gets_its_gap_after_the_repair() {
    let mut stage = with_lost_records(&["debits", "credits"]);
    stage.lose_disk(&["--gap", "70"]);
    let first = segment(&stage.data().join("debits-0"), 0);
    let sound = stage.place.path().join("sound.log");
    fs::copy(&first, &sound).unwrap();
    flip(&first, 70);
    let mut client = stage.start();
    assert_ne!(client.produce("debits", 0, None, &Batch::plain(1)).code, 0);
    assert_eq!(client.create_topic("later", 1), 0);
    stage.broker.stop();

    fs::copy(&sound, &first).unwrap();
    let mut client = stage.start();
    assert_eq!(["debits", "credits", "later"].map(|topic| end(&mut client, topic)), [81, 81, 0]);
    assert!(!stage.data().join("restored.losses").exists());
}

#[test]
fn retention_keeps_a_gap_until_a_record_after_it_expires() {
    for (topic, gap) in [("debits", "70"), ("debits", "1000000000000"), (CHANGELOG, "70")] {
        let mut stage = with_lost_records(&[topic]);
        stage.lose_disk(&["--gap", gap]);
        stage.broker.reconfigure(|config| config.topics.retention_check_interval_ms = 1_000);
        let (mut client, clock) = stage.start_later(0);
        assert_eq!(client.set_topic(topic, &[("retention.ms", "3600000"), ("segment.ms", "60000")]), 0);
        // The topic `clock` shows that retention has looked at the logs.
        assert_eq!(client.create_topic_with("clock", 1, &[("retention.ms", "1")]), 0);
        let pass = |client: &mut Client, ms: u32| {
            clock.advance(ms);
            for _ in 0..2 {
                let next = client.produce("clock", 0, None, &Batch::plain(1)).base_offset + 1;
                eventually("retention", || {
                    clock.advance(1_000);
                    (earliest(client, "clock", 0) == next).then_some(())
                });
            }
        };
        // Each partition deletes its own segments, so `clock` can be done before the topic is.
        let expire_up_to = |client: &mut Client, start: i64| {
            pass(client, 7_200_000);
            eventually("the deletion", || (earliest(client, topic, 0) >= start).then_some(()));
            pass(client, 0);
            assert_eq!(earliest(client, topic, 0), start, "T-755: {topic}, {gap}");
        };
        expire_up_to(&mut client, 10);
        let new = Batch { timestamp: clock.now().wall_ms, ..Batch::plain(1).values("new", 1) };
        let new = client.produce(topic, 0, None, &new).base_offset;
        assert_eq!(new, 11 + gap.parse::<i64>().unwrap(), "T-753: {topic}");
        pass(&mut client, 600_000);
        assert_eq!(values_from(&mut client, topic, 10), ["new-0"], "T-755: {topic}, {gap}");
        expire_up_to(&mut client, new + 1);
    }
}

#[test]
fn lags_and_counts_leave_a_gap_out() {
    let mut stage = Stage::new(Way::Restore);
    let mut client = stage.broker.connect();
    put(&mut client, "debits", "kept", 10);
    for (group, offset) in [("done", 10), ("behind", 7)] {
        assert_eq!(client.offset_commit(group, &Member::default(), "debits", 0, offset), 0);
    }
    stage.save();
    stage.lose_disk(&["--gap", "1000000000000"]);
    let lags = |broker: &TestBroker, new: i32| {
        for (group, lag) in [("done", new), ("behind", 3 + new)] {
            let metric = format!("oncelog_group_lag_records{{group=\"{group}\",to=\"watermark\"}}");
            eventually("the lag", || {
                crate::storage::recovery::admin(broker, "/metrics").contains(&metric).then_some(())
            });
            assert_eq!(series(broker, &metric), f64::from(lag), "{group}");
            assert_eq!(told_json(broker, &format!("group show {group}"))["offsets"][0]["lag"], lag, "{group}");
            assert_eq!(fields(&broker.get(&format!("groups/{group}")), "lag_stable left_records"), json!([lag, lag]));
        }
    };
    let mut client = stage.start();
    lags(&stage.broker, 0);
    put(&mut client, "debits", "new", 2);
    // After a clean shutdown, the lag comes from the names of the files.
    stage.broker.stop();
    stage.start();
    lags(&stage.broker, 2);

    let broker = &stage.broker;
    assert_eq!(told(broker, "consume debits --from -3"), "kept-9\nnew-0\nnew-1\n");
    assert_eq!(fields(&broker.get("topics/debits"), "offsets records"), json!([12, 12]));
    for from in ["oldest", "newest"] {
        let page = broker.get(&format!("topics/debits/records?from={from}"));
        assert_eq!((page["items"].as_array().unwrap().len(), &page["next"]), (12, &json!(null)), "{from}");
    }
}

/// The leader has ten records in a checkpoint, and five more in its journal.
fn leader_with_later_records() -> TestBroker {
    let (broker, mut client) = leader(|config| config.cluster.checkpoint_interval_ms = HOUR_MS);
    for topic in ["debits", "idle", CHANGELOG] {
        create(&mut client, topic);
        put(&mut client, topic, "kept", 10);
    }
    checkpoint(&broker);
    let saved_ms = newest_wall_ms(&broker.back_ends);
    eventually("a later time", || (Clock::system().now().wall_ms > saved_ms).then_some(()));
    for topic in ["debits", CHANGELOG] {
        put(&mut client, topic, "lost", 5);
    }
    broker
}

#[test]
fn a_clusters_gaps_are_certain_if_its_journal_is_whole() {
    let mut broker = leader_with_later_records();
    let earlier = RestoreRequest { at_wall_ms: Some(newest_wall_ms(&broker.back_ends)), ..FORCED };
    crash(&mut broker);
    let original = broker.back_ends.clone();
    let promoted = fork(&original);
    promoted.journal.fail_over(0);
    let sized = RestoreRequest { gap_size: RestoreGapSize::Offsets(70), ..earlier };
    for (what, back_ends, requests, certainty, ends) in [
        ("the latest state", fork(&original), &[FORCED][..], EndCertainty::Certain, Some([15, 10])),
        ("an earlier time", fork(&original), &[earlier], EndCertainty::Certain, Some([17, 10])),
        ("the same twice", fork(&original), &[earlier, earlier], EndCertainty::Certain, Some([17, 10])),
        ("after a restore of the latest", fork(&original), &[FORCED, earlier], EndCertainty::Certain, Some([17, 10])),
        ("a size", fork(&original), &[sized], EndCertainty::Certain, Some([81, 81])),
        ("a lost database", with_empty_database(&original), &[FORCED], EndCertainty::Estimated, None),
        ("the same twice", with_empty_database(&original), &[FORCED, FORCED], EndCertainty::Estimated, None),
        ("a promoted replica", promoted, &[FORCED, earlier], EndCertainty::Estimated, None),
    ] {
        for request in requests {
            assert_eq!(run(&back_ends, *request).unwrap().lost_ends, certainty, "{what}");
        }
        broker.back_ends = back_ends;
        broker.start_again(|_| {});
        let mut client = broker.connect();
        let found = ["debits", "idle"].map(|topic| end(&mut client, topic));
        assert!(ends.map_or(found.iter().all(|end| *end > 1_010), |ends| found == ends), "T-753: {what}: {found:?}");
        assert_eq!(is_refused(&mut client, CHANGELOG, 15), found[0] > 15, "{what}");
        put(&mut client, "debits", "new", 1);
        assert_eq!(values_from(&mut client, "debits", 15), ["new-0"], "{what}");
        assert!(names(&broker, "", "restored.losses").is_empty(), "{what}");
        stop(&mut broker);
    }
}

#[test]
fn a_leader_that_fences_in_doubt_leaves_gaps() {
    for (replication, has_gaps) in [(DatabaseReplication::None, true), (DatabaseReplication::Storage, false)] {
        let (mut broker, mut client) = leader(|config| {
            config.cluster.checkpoint_interval_ms = 1_000;
            config.cluster.database_replication = replication;
        });
        create(&mut client, CHANGELOG);
        put(&mut client, "t", "kept", 10);
        eventually("a sign", || bucket(&broker.back_ends).last_sign().unwrap());
        crash(&mut broker);
        broker.back_ends.journal.fail_over(0);
        let sign_ms = bucket(&broker.back_ends).last_sign().unwrap().unwrap().wall_ms;
        broker.start_again(|_| {});
        let mut client = broker.connect();
        let most = 10 + 1_000 + 101 * (2 + (Clock::system().now().wall_ms - sign_ms) / 1_000);
        let new = put(&mut client, "t", "new", 1);
        assert!(if has_gaps { (1_010..most + 2).contains(&new) } else { new == 10 }, "T-753: {replication:?}: {new}");
        assert_eq!(end(&mut client, CHANGELOG) > 10_000_000, has_gaps, "{replication:?}");
        // A leader that has only warned leaves the gaps to a restore.
        await_checkpoint(&broker);
        stop(&mut broker);
        let expected = if has_gaps { EndCertainty::Certain } else { EndCertainty::Estimated };
        assert_eq!(run(&broker.back_ends, FORCED).unwrap().lost_ends, expected, "{replication:?}");
    }
}
