//! One object of the bucket is missing, wrong or unreadable, under whole brokers on the back ends in memory.

use std::sync::Arc;

use oncelog_cluster::backend::{BucketObjects, Outage};
use oncelog_cluster::memory::MemObjects;
use oncelog_cluster::{Bucket, CheckpointRun, LogRepair, RestoreRequest, restore};
use oncelog_config::Config;
use oncelog_store::damage_notes;
use oncelog_store::log::repair::ChosenOutcome;
use oncelog_test_support::child::eventually;
use oncelog_test_support::error_codes::KAFKA_STORAGE_ERROR;
use tempfile::TempDir;

use crate::broker::TestBroker;
use crate::cluster::restore::checkpoint;
use crate::cluster::{await_checkpoint, commit, counts, evict, large, leader, metric, readiness};
use crate::raw::Client;
use crate::raw::batch::Batch;
use crate::raw::data::Isolation::ReadCommitted;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    Missing,
    Wrong,
    Unreadable(Outage),
}

const FAULTS: [Fault; 4] =
    [Fault::Missing, Fault::Wrong, Fault::Unreadable(Outage::Failed), Fault::Unreadable(Outage::Lasting)];

fn rarely(config: &mut Config) {
    config.cluster.checkpoint_interval_ms = 3_600_000;
}

/// The journal would otherwise still have the bytes of a lost object.
fn trim_journal(broker: &TestBroker) {
    let writer = &broker.running().broker.leadership().unwrap().writer;
    for _ in 0..3 {
        writer.confirm().unwrap();
        let mut checkpoint = CheckpointRun::begin(writer).unwrap();
        let finished = std::iter::repeat_with(|| checkpoint.step(writer).unwrap()).flatten().next().unwrap();
        assert!(writer.trim(finished.at).unwrap());
    }
}

fn holders(objects: &MemObjects, text: &str) -> Vec<String> {
    let all = objects.with(|objects| objects.clone()).into_iter();
    all.filter(|(_, bytes)| String::from_utf8_lossy(bytes).contains(text)).map(|(name, _)| name).collect()
}

fn strike(objects: &MemObjects, name: &str, fault: Fault) {
    match fault {
        Fault::Missing => drop(objects.with(|all| all.remove(name))),
        Fault::Wrong => drop(objects.with(|all| all.insert(name.to_owned(), "wrong".into()))),
        Fault::Unreadable(outage) => objects.set_unreadable(name, Some(outage)),
    }
}

/// Strikes the one object with this text, and returns its name.
fn strike_holder(broker: &TestBroker, text: &str, fault: Fault) -> String {
    let [name] = holders(&broker.back_ends.objects, text).try_into().unwrap();
    strike(&broker.back_ends.objects, &name, fault);
    name
}

fn produce(client: &mut Client, text: &str, times: usize) {
    assert_eq!(client.produce("t", 0, None, &Batch::plain(1).values(&text.repeat(times), 1)).code, 0);
}

#[test]
fn an_unreadable_object_is_named_and_served_again_when_it_can_be_read() {
    for outage in [Outage::Failed, Outage::Lasting] {
        let (broker, mut client) = leader(|_| {});
        let objects = broker.back_ends.objects.clone();
        assert_eq!(client.produce("t", 0, None, &large()).code, 0);
        evict(&broker);
        let name = strike_holder(&broker, "xxxxxxxx", Fault::Unreadable(outage));
        assert_eq!(client.fetch("t", 0, 0, ReadCommitted).code, KAFKA_STORAGE_ERROR);
        eventually("a gauge", || (metric(&broker, "oncelog_cluster_unreadable_objects") == 1.0).then_some(()));
        assert!(readiness(&broker).contains(&format!("{name} cannot be read")));
        assert_eq!(client.produce("t", 1, None, &Batch::plain(1)).code, 0);
        await_checkpoint(&broker);
        let bucket = Bucket::new(Arc::new(objects.clone()), &objects.folders().unwrap()[0]);
        assert!(eventually("a name", || bucket.still_unreadable().unwrap().pop()).contains(&name));
        assert_eq!((bucket.usage().unwrap().missing, metric(&broker, "oncelog_cluster_lost_pieces_total")), (0, 0.0));
        objects.set_unreadable(&name, None);
        assert_eq!(bucket.still_unreadable().unwrap(), [""; 0]);
        eventually("no problem", || (!readiness(&broker).contains(&name)).then_some(()));
        assert_eq!(counts(&mut client), [1, 1]);
    }
}

#[test]
fn no_unreadable_part_of_a_checkpoint_stops_a_start_or_the_next_checkpoint() {
    // The last objects of a checkpoint are the two with `meta.db`, and the two with the list of files.
    for (folder, from_end) in [("/checkpoints/", 0), ("/data/", 1), ("/data/", 3)] {
        let (mut broker, mut client) = leader(rarely);
        for id in ["a", "b"] {
            commit(&mut client, id);
            checkpoint(&broker);
        }
        broker.crash();
        let objects = broker.back_ends.objects.clone();
        let name = holders(&objects, "").into_iter().filter(|name| name.contains(folder)).nth_back(from_end).unwrap();
        strike(&objects, &name, Fault::Unreadable(Outage::Failed));
        let newest = || holders(&objects, "").into_iter().rfind(|name| name.contains("/checkpoints/"));
        let before = newest();
        broker.start_again(|_| {});
        assert!(objects.failed_gets(&name) > 0, "the start does not need {name}");
        assert_eq!(counts(&mut broker.connect()), [2, 2], "{name}");
        eventually("a checkpoint without it", || (newest() != before).then_some(()));
    }
}

#[test]
fn a_failed_download_is_not_repeated_for_each_batch() {
    for fault in FAULTS {
        let (mut broker, mut client) = leader(rarely);
        (0..100).for_each(|_| produce(&mut client, "small", 10));
        checkpoint(&broker);
        produce(&mut client, "newest", 300);
        checkpoint(&broker);
        broker.crash();
        let name = strike_holder(&broker, "newestnewest", fault);
        broker.start_again(|_| {});
        let mut client = broker.connect();
        assert_eq!(client.produce("t", 0, None, &Batch::plain(1)).code, KAFKA_STORAGE_ERROR, "{fault:?}");
        assert_eq!(client.produce("t", 1, None, &Batch::plain(1)).code, 0, "{fault:?}");
        let lost = broker.running().broker.leadership().unwrap().writer.replicated_state().counts().lost_pieces;
        let asked = broker.back_ends.objects.failed_gets(&name);
        assert!(asked < 20 && lost < 10, "{fault:?}: {asked} requests, and {lost} downloads");
    }
}

#[test]
fn the_scrub_has_cached_records_uploaded_again() {
    for fault in FAULTS {
        let (mut broker, mut client) = leader(|config| config.storage.scrub_interval_ms = 300);
        produce(&mut client, "precious", 1_000);
        await_checkpoint(&broker);
        await_checkpoint(&broker);
        let name = strike_holder(&broker, "preciousprecious", fault);
        let is_copied = || holders(&broker.back_ends.objects, "preciousprecious").iter().any(|other| *other != name);
        eventually("another object", || is_copied().then_some(()));
        await_checkpoint(&broker);
        broker.crash();
        broker.start_again(|_| {});
        assert_eq!(counts(&mut broker.connect()), [1, 0], "{fault:?}");
    }
}

fn force(broker: &mut TestBroker) -> Vec<LogRepair> {
    broker.stop();
    let dir = TempDir::new().unwrap();
    // The lost offset could have been a marker, so the operator must say that the transaction went on.
    let chosen = vec![ChosenOutcome { dir: "t-0".into(), offset: 0, outcome: None }].leak();
    let request = RestoreRequest { skips_leader_check: true, accepts_loss: true, chosen, ..RestoreRequest::default() };
    let repairs = restore(&broker.back_ends.setup(&dir), request, &|_| {}).unwrap().repairs;
    broker.start_again(|_| {});
    repairs
}

#[test]
fn a_forced_restore_gives_up_what_is_gone_and_names_the_transaction() {
    for fault in FAULTS {
        let (mut broker, mut client) = leader(rarely);
        let owner = client.owner("bank");
        assert_eq!(client.add_partitions("bank", owner, &[("t", 0)]), [0]);
        // Each batch is shorter than the one before it, so it gets an object of its own.
        for (sequence, text, times) in [(0, "first", 9_000), (1, "unlucky", 3_000), (2, "last", 1_000)] {
            let batch = Batch::transactional(owner, sequence, 1).values(&text.repeat(times), 1);
            assert_eq!(client.produce("t", 0, Some("bank"), &batch).code, 0);
            checkpoint(&broker);
        }
        client.end_txn_surely("bank", owner, true);
        trim_journal(&broker);
        broker.stop();
        let name = strike_holder(&broker, "unluckyunlucky", fault);
        broker.start_again(|_| {});
        assert_eq!(broker.connect().fetch("t", 0, 1, ReadCommitted).code, KAFKA_STORAGE_ERROR, "{fault:?}");
        // No listing shows a wrong object, so the restore needs the broker's note, which follows the answer.
        eventually("a note", || (!damage_notes::read(&*broker.disk()).ok()?.is_empty()).then_some(()));
        broker.running().broker.leadership().unwrap().writer.confirm().unwrap();
        let [repair] = force(&mut broker).try_into().unwrap();
        let lines = repair.lines.join("\n");
        if matches!(fault, Fault::Unreadable(_)) {
            assert!(!repair.is_complete && lines.contains(&format!("{name} cannot be read")), "{lines}");
            broker.back_ends.objects.set_unreadable(&name, None);
            assert_eq!((force(&mut broker), counts(&mut broker.connect())), (Vec::new(), [3, 0]));
            continue;
        }
        assert!(repair.is_complete && lines.contains(": offset 1\n"), "{lines}");
        assert!(lines.contains("incomplete: t-0: the committed transaction of \"bank\" at offset 0"), "{lines}");
        let mut client = broker.connect();
        produce(&mut client, "later", 1);
        assert_eq!(counts(&mut client), [3, 0], "{fault:?}");
        eventually("no damage", || broker.running().broker.readiness().ready.then_some(()));
    }
}
