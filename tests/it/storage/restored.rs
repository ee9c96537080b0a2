//! Clients that live through each way of putting data back (T-750 to T-752). `conformance/restores` does the same with
//! stock clients.

mod gaps;

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use kafka_protocol::messages::ConsumerGroupHeartbeatRequest;
use oncelog_cluster::{RestoreRequest, restore};
use oncelog_test_support::error_codes::{
    INVALID_PRODUCER_EPOCH, INVALID_PRODUCER_ID_MAPPING, OUT_OF_ORDER_SEQUENCE_NUMBER, PRODUCER_FENCED,
    UNKNOWN_MEMBER_ID,
};
use tempfile::TempDir;

use crate::broker::TestBroker;
use crate::cluster::{self, MemBackEnds, await_checkpoint};
use crate::process::copies::copy_dir;
use crate::raw::batch::{Batch, Pid};
use crate::raw::data::Isolation::ReadCommitted;
use crate::raw::groups::reads;
use crate::raw::txn::Member;
use crate::raw::{self, Client};
use crate::storage::backup::{refused, text, well};
use crate::transactions::operators::series;

const FENCES: &str = "fences all transactional producers";
const FENCES_NOBODY: &str = "nobody is fenced";

/// How data is saved and put back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Way {
    Restore,
    /// A backup is copied into place by hand.
    CopiedBackup,
    /// The files of a killed broker, with `verify --accept-copy`.
    AcceptedCopy,
    /// The files of a stopped broker, with `mark-restored`.
    MarkedCopy,
    /// The same without that command.
    UnmarkedCopy,
    Bucket,
    FinalRestore,
    FinalCopy,
    /// The files of a stopped broker, declared final.
    Move,
}

const FENCING_WAYS: [Way; 6] =
    [Way::Restore, Way::CopiedBackup, Way::AcceptedCopy, Way::MarkedCopy, Way::UnmarkedCopy, Way::Bucket];

struct Stage {
    way: Way,
    broker: TestBroker,
    place: TempDir,
    bucket: MemBackEnds,
}

impl Stage {
    fn new(way: Way) -> Self {
        let broker = TestBroker::with(|config| {
            config.groups.initial_rebalance_delay_ms = 0;
            if way == Way::Bucket {
                cluster::enable(config);
            }
        });
        for topic in ["debits", "credits"] {
            assert_eq!(broker.connect().create_topic(topic, 1), 0);
        }
        Self { way, broker, place: TempDir::new().unwrap(), bucket: MemBackEnds::default() }
    }

    fn saved(&self) -> PathBuf {
        self.place.path().join("saved")
    }

    /// Saves the data, and returns a new connection.
    fn save(&mut self) -> Client {
        match self.way {
            Way::Restore | Way::CopiedBackup | Way::FinalRestore => {
                well(&["backup", text(&self.saved()), "--admin", &self.broker.admin().to_string()]);
            }
            Way::AcceptedCopy | Way::FinalCopy => {
                self.broker.crash();
                self.copy_and_start();
            }
            Way::MarkedCopy | Way::UnmarkedCopy | Way::Move => {
                self.broker.stop();
                self.copy_and_start();
            }
            Way::Bucket => {
                await_checkpoint(&self.broker);
                self.bucket.objects = self.broker.back_ends.objects.fork();
            }
        }
        self.broker.connect()
    }

    fn copy_and_start(&mut self) {
        copy_dir(&self.broker.config().data_dir, &self.saved());
        self.broker.start_again(|_| {});
    }

    /// Puts the saved data back, and returns a connection to the broker that starts on it.
    fn put_back(&mut self) -> Client {
        self.broker.crash();
        let data = self.broker.config().data_dir.clone();
        let saved = self.saved();
        fs::remove_dir_all(&data).unwrap();
        if ![Way::Restore, Way::FinalRestore, Way::Bucket].contains(&self.way) {
            copy_dir(&saved, &data);
        }
        let says = |words: &[&str], expected: &str| {
            let said = well(words);
            assert!(said.contains(expected), "{words:?}: {said}");
        };
        match self.way {
            Way::Restore => says(&["restore", text(&saved), text(&data)], FENCES),
            Way::FinalRestore => says(&["restore", text(&saved), text(&data), "--final"], FENCES_NOBODY),
            Way::AcceptedCopy => says(&["verify", "--accept-copy", text(&data)], FENCES),
            Way::FinalCopy | Way::Move => says(&["verify", "--accept-copy", "--final", text(&data)], FENCES_NOBODY),
            Way::MarkedCopy => says(&["mark-restored", text(&data)], FENCES),
            Way::CopiedBackup | Way::UnmarkedCopy => {}
            Way::Bucket => {
                self.broker.back_ends = MemBackEnds { objects: self.bucket.objects.fork(), ..MemBackEnds::default() };
                let forced =
                    RestoreRequest { skips_leader_check: true, accepts_loss: true, ..RestoreRequest::default() };
                restore(&self.broker.back_ends.setup(&TempDir::new().unwrap()), forced, &|_| {}).unwrap();
            }
        }
        self.broker.start_again(|_| {});
        self.broker.connect()
    }
}

/// Adds the topic and writes one leg of a transfer. Returns the first error code.
fn write(client: &mut Client, id: &str, producer: Pid, topic: &str, sequence: i32) -> i16 {
    let batch = Batch::transactional(producer, sequence, 1).values(id, 1);
    match client.add_partitions(id, producer, &[(topic, 0)])[0] {
        0 => client.produce(topic, 0, Some(id), &batch).code,
        code => code,
    }
}

fn legs(client: &mut Client) -> [Vec<String>; 2] {
    ["debits", "credits"].map(|topic| client.read_all(topic, 0, ReadCommitted))
}

fn transfer(client: &mut Client, id: &str) {
    let producer = client.owner(id);
    for topic in ["debits", "credits"] {
        assert_eq!(write(client, id, producer, topic, 0), 0);
    }
    client.end_txn_surely(id, producer, true);
}

#[test]
fn no_transfer_has_one_leg_after_a_restore() {
    for way in FENCING_WAYS {
        let mut stage = Stage::new(way);
        let mut client = stage.broker.connect();
        transfer(&mut client, "kept");
        let [open, idle, _, _] = ["open", "idle", "next-epoch", "later-epoch"].map(|id| client.owner(id));
        assert_eq!(write(&mut client, "open", open, "debits", 0), 0);
        assert_eq!(client.add_offsets("open", open, "g"), 0);
        assert_eq!(client.txn_offset_commit("open", open, "g", &Member::default(), ("debits", 0, 7)), 0);

        let mut client = stage.save();
        assert_eq!(write(&mut client, "open", open, "debits", 1), 0);
        client.owner("later-epoch");
        let mut living = vec![("open", open), ("idle", idle)];
        living.extend(["next-epoch", "later-epoch", "new"].map(|id| (id, client.owner(id))));
        for (id, producer) in &living[1..] {
            assert_eq!(write(&mut client, id, *producer, "debits", 0), 0);
        }

        let mut client = stage.put_back();
        let fenced = "oncelog_fencing_events_total{reason=\"restore\"}";
        assert_eq!(series(&stage.broker, fenced), 1.0, "{way:?}: the open transaction");
        for (id, producer) in &living {
            assert_eq!(write(&mut client, id, *producer, "credits", 0), INVALID_PRODUCER_ID_MAPPING, "{way:?}: {id}");
            assert_eq!(client.end_txn(id, *producer, true), INVALID_PRODUCER_ID_MAPPING, "{way:?}: {id}");
        }
        assert_eq!(series(&stage.broker, fenced), 11.0, "{way:?}: each refused request");
        let late = client.produce("debits", 0, Some("open"), &Batch::transactional(open, 1, 1)).code;
        assert_eq!(late, INVALID_PRODUCER_EPOCH, "{way:?}");
        assert_eq!(client.init_producer_as(Some("idle"), 60_000, idle).0, PRODUCER_FENCED, "{way:?}");
        assert_eq!(client.offset_fetch("g", "debits", 0, true), (0, -1), "{way:?}");

        // Nothing holds readers back, and the next restart fences nobody.
        let producer = client.owner("open");
        assert_eq!(write(&mut client, "open", producer, "debits", 0), 0);
        stage.broker.crash();
        stage.broker.start_again(|_| {});
        let mut client = stage.broker.connect();
        assert_eq!(write(&mut client, "open", producer, "credits", 0), 0, "{way:?}");
        client.end_txn_surely("open", producer, true);
        assert_eq!(legs(&mut client), [["kept-0", "open-0"]; 2], "{way:?}");
    }
}

fn heartbeat(client: &mut Client, epoch: i32) -> (i16, i32) {
    let request = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(raw::text("modern").into())
        .with_member_id(raw::text("member"))
        .with_member_epoch(epoch)
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_names(Some(vec![raw::text("debits").into()]))
        .with_topic_partitions(Some(Vec::new()));
    let response = client.call(1, &request);
    (response.error_code, response.member_epoch)
}

#[test]
fn members_of_groups_join_again_and_find_the_restored_offsets() {
    for way in FENCING_WAYS {
        let mut stage = Stage::new(way);
        let mut client = stage.broker.connect();
        let classic = client.join("classic", "consumer", &reads("debits"));
        assert_eq!(client.sync("classic", &classic, b"all"), 0);
        assert_eq!(client.offset_commit("classic", &classic, "debits", 0, 3), 0);
        let (_, epoch) = heartbeat(&mut client, 0);
        assert_eq!(stage.save().offset_commit("classic", &classic, "debits", 0, 9), 0);

        let mut client = stage.put_back();
        assert_eq!(client.offset_commit("classic", &classic, "debits", 0, 10), UNKNOWN_MEMBER_ID, "{way:?}");
        assert_eq!(heartbeat(&mut client, epoch).0, UNKNOWN_MEMBER_ID, "{way:?}");
        assert_eq!(client.offset_fetch("classic", "debits", 0, true), (0, 3), "{way:?}");
        assert!(client.join("classic", "consumer", &reads("debits")).generation > classic.generation, "{way:?}");
        assert_eq!(heartbeat(&mut client, 0).0, 0, "{way:?}");
    }
}

#[test]
fn no_producer_id_is_handed_out_twice() {
    let new_id = |client: &mut Client| client.init_producer(None, 60_000).1;
    // With no id before the backup, its rows are those of a new directory.
    for (way, ids_before) in [(Way::Restore, 0), (Way::UnmarkedCopy, 0), (Way::UnmarkedCopy, 2), (Way::Bucket, 2)] {
        let mut stage = Stage::new(way);
        let mut client = stage.broker.connect();
        let mut all: Vec<i64> = (0..ids_before).map(|_| new_id(&mut client).id).collect();
        all.push(new_id(&mut stage.save()).id);
        stage.broker.crash();
        stage.broker.start_again(|_| {});
        all.push(new_id(&mut stage.broker.connect()).id);
        for _ in 0..2 {
            let mut client = stage.put_back();
            all.extend([new_id(&mut client).id, client.owner("a").id]);
        }
        assert_eq!(BTreeSet::from_iter(&all).len(), all.len(), "{way:?}: {all:?}");
    }
}

#[test]
fn an_idempotent_producers_records_are_stored_or_refused() {
    let mut stage = Stage::new(Way::Restore);
    let send = |client: &mut Client, producer, sequence, value: &str| {
        client.produce("debits", 0, None, &Batch::idempotent(producer, sequence, 1).values(value, 1)).code
    };
    let mut client = stage.broker.connect();
    let (_, old) = client.init_producer(None, 60_000);
    assert_eq!(send(&mut client, old, 0, "kept"), 0);
    stage.save();
    stage.broker.stop();
    stage.broker.start_again(|_| {});
    let mut client = stage.broker.connect();
    let (_, running) = client.init_producer(None, 60_000);
    assert_eq!([send(&mut client, old, 1, "lost"), send(&mut client, running, 0, "lost")], [0, 0]);

    let mut client = stage.put_back();
    let (_, new) = client.init_producer(None, 60_000);
    assert_eq!([send(&mut client, new, 0, "new"), send(&mut client, new, 1, "newer")], [0, 0]);
    assert_eq!(send(&mut client, running, 1, "running"), 0);
    assert_eq!(send(&mut client, old, 2, "old"), OUT_OF_ORDER_SEQUENCE_NUMBER);
    assert_eq!(send(&mut client, Pid { epoch: 1, ..old }, 0, "old"), 0);
    assert_eq!(client.read_all("debits", 0, ReadCommitted), ["kept-0", "new-0", "newer-0", "running-0", "old-0"]);
}

#[test]
fn a_final_move_fences_nobody() {
    for way in [Way::FinalRestore, Way::FinalCopy, Way::Move] {
        let mut stage = Stage::new(way);
        let mut client = stage.broker.connect();
        let producer = client.owner("open");
        assert_eq!(write(&mut client, "open", producer, "debits", 0), 0);
        let (_, epoch) = heartbeat(&mut client, 0);
        stage.save();

        let mut client = stage.put_back();
        assert_eq!(heartbeat(&mut client, epoch), (0, epoch), "{way:?}");
        assert_eq!(write(&mut client, "open", producer, "credits", 0), 0, "{way:?}");
        client.end_txn_surely("open", producer, true);
        assert_eq!(legs(&mut client), [["open-0"]; 2], "{way:?}");
    }
}

#[test]
fn only_a_stopped_single_nodes_data_is_marked() {
    let stage = Stage::new(Way::MarkedCopy);
    refused(&["mark-restored", text(&stage.broker.config().data_dir)], "is in use by");
    refused(&["mark-restored", text(stage.place.path())], "holds no data of oncelog");
    let cluster = Stage::new(Way::Bucket);
    refused(&["mark-restored", text(&cluster.broker.config().data_dir)], "oncelog cluster restore");
}

/// T-752. With the same id, the batches of one producer would count as retries of the other's.
#[test]
fn a_new_directory_or_cluster_repeats_no_producer_id_of_an_earlier_one() {
    let mut handed_out = BTreeSet::new();
    for is_cluster in [false, false, true, true, false] {
        let broker = TestBroker::with(|config| {
            if is_cluster {
                cluster::enable(config);
            }
        });
        let mut client = broker.connect();
        for id in [None, Some("shop"), None] {
            let (code, producer) = client.init_producer(id, 60_000);
            assert_eq!(code, 0);
            assert!(handed_out.insert(producer.id), "{producer:?} is among {handed_out:?}");
        }
    }
}
