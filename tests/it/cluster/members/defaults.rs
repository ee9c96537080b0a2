//! What a cluster does without being told to: when it is founded, when it stops, and when it shares its prefix.

use std::io::Write;
use std::sync::Arc;

use oncelog_cluster::backend::{BucketObjects, SharedJournal};
use oncelog_cluster::memory::{BucketFault, MemObjects};
use oncelog_cluster::{ClaimResult, JournalFollower, inspect_replica};
use oncelog_config::Config;
use oncelog_runtime::cluster::BucketProbe;
use oncelog_test_support::child::{eventually, until};
use tempfile::TempDir;

use super::follower;
use crate::cluster::restore::{FORCED, HOUR_MS, assert_refused, bucket, checkpoint, run, with_empty_database};
use crate::cluster::{MemBackEnds, await_checkpoint, begin, commit, counts, crash, large, leader, long_lease, stop};
use crate::process::{child, oncelog};

fn rare_checkpoints(config: &mut Config) {
    long_lease(config);
    config.cluster.checkpoint_interval_ms = HOUR_MS;
}

#[test]
fn a_follower_from_before_the_first_checkpoint_claims_without_the_bucket() {
    for (what, is_same_bucket, failures, leads) in [
        ("the cluster's bucket", true, 0, true),
        ("a bucket that fails at first", true, 2, true),
        ("a bucket that has never answered", true, 3, false),
        ("another bucket", false, 0, false),
    ] {
        let (mut broker, _) = leader(rare_checkpoints);
        crash(&mut broker);
        broker.back_ends = MemBackEnds::default();
        let objects = if is_same_bucket { broker.back_ends.objects.clone() } else { MemObjects::default() };
        let own = MemBackEnds { objects, ..broker.back_ends.clone() };
        let dir = TempDir::new().unwrap();
        let mut follower = Box::new(JournalFollower::join(&own.setup(&dir)).unwrap());

        // A single checkpoint trims no frame that the follower has yet to read.
        broker.start_again(|_| {});
        let mut client = broker.connect();
        assert_eq!(client.create_topic("t", 2), 0);
        commit(&mut client, "first");
        let membership = Arc::clone(&broker.running().broker.leadership().unwrap().membership);
        crash(&mut broker);
        while follower.poll().unwrap().frames > 0 {}

        (0..failures).for_each(|_| own.objects.inject(BucketFault::Refused));
        let probe = BucketProbe::new(Arc::clone(follower.replicated_state()), membership);
        for _ in 0..3 {
            probe.step();
        }
        own.objects.set_away(true);
        assert_eq!(matches!(follower.claim().unwrap(), ClaimResult::Won(_)), leads, "{what}");
    }
}

#[test]
fn only_another_cluster_in_the_prefix_blocks_a_restore() {
    let (mut broker, _) = leader(rare_checkpoints);
    crash(&mut broker);
    let id = bucket(&broker.back_ends).id().to_owned();
    let other = format!("other/checkpoints/{0:020}-{0:020}-{0:020}", 1);
    let signed = format!("other/checkpoints/{0:+020}-{0:020}-{0:020}", 1);
    let rows: [(&[&str], bool); 6] = [
        (&[&signed], true),
        (&[&format!(".{other}")], true),
        (&["exports/monday.tar"], true),
        (&["+first/a", "zz/data/b"], true),
        (&["flink/checkpoints/job/chk-1/_metadata"], true),
        (&["exports/monday.tar", &other], false),
    ];
    for (strays, is_restored) in rows {
        let back_ends = with_empty_database(&broker.back_ends);
        strays.iter().for_each(|name| back_ends.objects.put(name, "x".into()).unwrap());
        assert_eq!(inspect_replica(&back_ends.connect().objects).is_ok(), is_restored, "{strays:?}");
        let restored = run(&back_ends, FORCED);
        if is_restored {
            assert_eq!(restored.unwrap().cluster_id, id);
            JournalFollower::join(&back_ends.setup(&TempDir::new().unwrap())).unwrap();
        } else {
            let mut names = [id.as_str(), "other"];
            names.sort_unstable();
            assert_refused(restored, &format!("({})", names.join(", ")));
        }
    }
}

#[test]
fn only_the_objects_of_a_cluster_keep_a_new_one_out_of_the_prefix() {
    let numbers = format!("{0:020}-{0:020}-{0:020}", 1);
    for (stray, is_founded) in [
        ("exports/monday.tar".to_owned(), true),
        ("flink/checkpoints/job/chk-1/_metadata".to_owned(), true),
        ("logs/tails/2026-01-02-03".to_owned(), true),
        ("zz/data/b".to_owned(), true),
        (format!("other/checkpoints/{numbers}"), false),
        (format!("other/rescues/{numbers}"), false),
        (format!("other/signs/{numbers}"), false),
        (format!("other/data/{numbers}"), false),
        (format!("other/tails/{numbers}-{:020}", 1), false),
        ("other/draft".to_owned(), false),
        ("notes/draft".to_owned(), true),
        ("notes/copying".to_owned(), true),
    ] {
        let back_ends = MemBackEnds::default();
        let content = if stray == "other/draft" { "An adoption is not final yet.\n" } else { "x" };
        back_ends.objects.put(&stray, content.into()).unwrap();
        // The second broker finds the cluster in the database, and nothing of it in the bucket yet.
        for _ in 0..2 {
            assert_eq!(
                JournalFollower::join(&back_ends.setup(&TempDir::new().unwrap())).is_ok(),
                is_founded,
                "{stray}"
            );
        }
    }
}

#[test]
fn the_last_broker_takes_a_checkpoint_if_it_can() {
    #[derive(Debug)]
    enum Stop {
        Alone,
        JustAfterItsFollower,
        WithoutTheBucket,
        WithASilentBucket,
    }
    for (how, in_bucket) in
        [(Stop::Alone, 2), (Stop::JustAfterItsFollower, 2), (Stop::WithoutTheBucket, 1), (Stop::WithASilentBucket, 1)]
    {
        let (mut broker, mut client) = leader(rare_checkpoints);
        let MemBackEnds { mut journal, objects } = broker.back_ends.clone();
        commit(&mut client, "first");
        checkpoint(&broker);
        commit(&mut client, "second");
        let open = begin(&mut client, "open");
        match how {
            Stop::Alone => {}
            Stop::JustAfterItsFollower => {
                let follower = follower(&broker, 2);
                follower.started.abort();
                eventually("one member", || (journal.announce(None, false).unwrap().members.len() == 1).then_some(()));
            }
            Stop::WithoutTheBucket => objects.set_away(true),
            Stop::WithASilentBucket => {
                let has_left = move || journal.clone().announce(None, false).unwrap().members.is_empty();
                objects.before_put(Some(Arc::new(move |_| until("the leader has left", &has_left))));
            }
        }
        broker.stop();
        objects.before_put(None);
        objects.set_away(false);
        let without_database = with_empty_database(&broker.back_ends);

        broker.start_again(|_| {});
        let mut client = broker.connect();
        assert_eq!((client.end_txn("open", open, true), counts(&mut client)), (0, [3, 3]), "{how:?}");
        stop(&mut broker);
        run(&without_database, FORCED).unwrap();
        broker.back_ends = without_database;
        broker.start_again(|_| {});
        assert_eq!(counts(&mut broker.connect()), [in_bucket; 2], "{how:?}");
    }
}

#[test]
fn a_stale_bucket_is_not_called_a_full_disk() {
    let (broker, mut client) = leader(|config| {
        long_lease(config);
        config.cluster.journal_bytes = Some(4 << 20);
        config.storage.low_free_bytes = 1 << 20;
    });
    let stale = broker.back_ends.objects.with(|objects| objects.clone());
    await_checkpoint(&broker);
    broker.back_ends.objects.with(|objects| *objects = stale);
    eventually("a full journal", || (client.produce("t", 1, None, &large()).code != 0).then_some(()));
    let mut input = tempfile::NamedTempFile::new().unwrap();
    input.write_all(b"record\n").unwrap();
    for command in ["topic create new", "topic add-partitions t --total 3", "produce t"] {
        let line = format!("{command} --timeout-s 3 --bootstrap {}", broker.address());
        let error =
            child::run(oncelog(broker.dir().path()).args(line.split(' ')).stdin(input.reopen().unwrap())).stderr;
        assert!(error.contains("bucket") && !error.contains("disk is"), "{command}: {error}");
    }
}
