//! `cluster restore` with a database and a bucket of different ages, and repeated. The simulator plays random pairs.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use oncelog_clock::Clock;
use oncelog_cluster::backend::BucketObjects;
use oncelog_cluster::memory::{BucketFault, MemJournal, MemObjects};
use oncelog_cluster::{
    HeartbeatWriter, LeaderIntervals, RestorePointKind, RestoreRequest, RestoreResult, inspect_replica, leave,
    reachable_states, timestamp,
};
use oncelog_test_support::child::eventually;

use crate::broker::TestBroker;
use crate::cluster::restore::{
    FORCED, HOUR_MS, PLAIN, ReadOnly, assert_refused, await_rescue, bucket, checkpoint, command, dry_run, fork,
    newest_wall_ms, run, transactions_in, with_empty_database, with_three_commits,
};
use crate::cluster::{MemBackEnds, commit, large, leader};
use crate::raw::batch::Batch;

/// A stopped leader that has taken a checkpoint after each of three transactions, and has committed a fourth.
struct Aged {
    broker: TestBroker,
    journal: MemJournal,
    /// The bucket after each checkpoint.
    copies: Vec<MemObjects>,
}

impl Aged {
    /// With `has_large_append`, records that no frame has come before the third transaction.
    fn new(has_large_append: bool) -> Self {
        let (mut broker, mut client) = leader(|config| {
            config.cluster.checkpoint_interval_ms = HOUR_MS;
            config.cluster.database_bytes_per_second = 0;
        });
        assert_eq!(client.create_topic("other", 1), 0);
        let mut copies = Vec::new();
        for id in ["first", "second", "third"] {
            if has_large_append && id == "third" {
                let saved_wall_ms = newest_wall_ms(&broker.back_ends);
                eventually("a later time", || (Clock::system().wall_ms() > saved_wall_ms + 1).then_some(()));
                assert_eq!(client.produce("other", 0, None, &large()).code, 0);
            }
            commit(&mut client, id);
            // A small file is in the manifest itself.
            for _ in 0..30 {
                assert_eq!(client.produce("other", 0, None, &Batch::plain(1)).code, 0);
            }
            checkpoint(&broker);
            copies.push(broker.back_ends.objects.fork());
        }
        commit(&mut client, "fourth");
        broker.stop();
        Self { journal: broker.back_ends.journal.fork(), broker, copies }
    }

    /// Returns the bucket after one checkpoint, with those later objects that have arrived.
    fn replica(&self, whole: usize, has_arrived: HasArrived) -> MemObjects {
        let replica = self.copies[whole].fork();
        let mut later = self.copies[2].with(|all| all.clone());
        later.retain(|name, bytes| has_arrived(name, bytes));
        replica.with(|all| all.extend(later));
        replica
    }
}

type HasArrived = fn(&str, &[u8]) -> bool;
const NOTHING: HasArrived = |_, _| false;
const MANIFESTS: HasArrived = |name, _| name.contains("/checkpoints/");
const ALL_BUT_MANIFESTS: HasArrived = |name, _| !name.contains("/checkpoints/");
/// A page begins with its version, and a log with the offset of its first batch.
const ALL_BUT_RECORDS: HasArrived = |name, bytes| !name.contains("/data/") || bytes.first() == Some(&2);

/// Follows the advice of a restore that is refused.
#[track_caller]
fn restore_as_offered(back_ends: &MemBackEnds) -> RestoreResult {
    let at_wall_ms = dry_run(back_ends, FORCED).outcome.whole_wall_ms;
    let said = dry_run(back_ends, PLAIN).objections.remove(0);
    assert_refused(run(back_ends, PLAIN), &said);
    let offered = said.find(&format!("--at {}", timestamp(at_wall_ms.unwrap())));
    assert!(offered.is_some() && offered < said.find("--accept-loss"), "{said}");
    assert_eq!(back_ends.journal.halted(), None);
    // The first leader's signs have stopped, and the watch for it would take an hour.
    let request = RestoreRequest { at_wall_ms, ..PLAIN };
    assert!(dry_run(back_ends, request).objections.iter().all(|why| why.contains("may be running")));
    let restored = run(back_ends, RestoreRequest { skips_leader_check: true, accepts_loss: true, ..request }).unwrap();
    assert_eq!((restored.missing_objects, Some(restored.wall_ms)), (0, at_wall_ms));
    restored
}

#[test]
fn the_journal_gives_what_a_lagging_bucket_lacks() {
    let mut aged = Aged::new(false);
    for (name, whole, has_arrived) in [
        ("two checkpoints behind", 0, NOTHING),
        ("manifests without their pages", 0, MANIFESTS),
        ("checkpoints without their records", 0, ALL_BUT_RECORDS),
        ("objects without their manifest", 1, ALL_BUT_MANIFESTS),
    ] {
        let back_ends = MemBackEnds { journal: aged.journal.fork(), objects: aged.replica(whole, has_arrived) };
        let moved = fork(&back_ends);
        let said = dry_run(&back_ends, FORCED).outcome;
        assert!(said.has_journal && said.missing_objects == 0 && said.given_up.is_empty(), "{name}: {said:?}");
        assert_eq!(run(&back_ends, FORCED), Ok(said), "{name}");
        assert_eq!(bucket(&back_ends).usage().unwrap().missing, 0, "{name}");
        assert_eq!(transactions_in(&mut aged.broker, &back_ends), 4, "{name}");
        if name == "two checkpoints behind" {
            (0..2).for_each(|_| drop(command(&moved, |setup| leave(&setup, FORCED, &|_| {})).unwrap()));
            let moved = with_empty_database(&moved);
            assert_eq!(run(&moved, PLAIN).unwrap().missing_objects, 0);
            assert_eq!(transactions_in(&mut aged.broker, &moved), 4);
        }
    }
}

#[test]
fn the_newest_whole_state_is_offered_before_force() {
    let mut aged = Aged::new(true);
    for (name, has_database, whole, has_arrived) in [
        ("two checkpoints without their records", false, 0, ALL_BUT_RECORDS),
        ("a manifest without its pages", false, 1, MANIFESTS),
        ("a journal that names a large append", true, 0, NOTHING),
    ] {
        let journal = if has_database { aged.journal.fork() } else { MemJournal::default() };
        let back_ends = MemBackEnds { journal, objects: aged.replica(whole, has_arrived) };
        restore_as_offered(&back_ends);
        let expected = if has_database { 2 } else { whole + 1 };
        assert_eq!(transactions_in(&mut aged.broker, &back_ends), expected, "{name}");
    }
}

#[test]
fn a_restore_that_cannot_upload_halts_nothing() {
    let mut broker = with_three_commits(1_000);
    broker.stop();
    for folder in ["/probes/", "/data/", "/restores/"] {
        let back_ends = fork(&broker.back_ends);
        let objects = back_ends.objects.clone();
        let refuse = move |name: &str| {
            if name.contains(folder) {
                objects.inject(BucketFault::Refused);
            }
        };
        back_ends.objects.before_put(Some(Arc::new(refuse)));
        assert_refused(run(&back_ends, PLAIN), "does not answer");
        back_ends.objects.before_put(None);
        assert_eq!(back_ends.journal.halted(), None, "{folder}");
        assert_eq!(transactions_in(&mut broker, &back_ends), 3, "{folder}");
    }
}

/// Ends a restore just after it has uploaded this many manifests.
fn interrupt(back_ends: &MemBackEnds, request: RestoreRequest, manifests: usize) {
    let objects = back_ends.objects.clone();
    let seen = AtomicUsize::new(0);
    back_ends.objects.before_put(Some(Arc::new(move |name| {
        if name.contains("/checkpoints/") && seen.fetch_add(1, Ordering::Relaxed) + 1 == manifests {
            objects.inject(BucketFault::AnswerLost);
        }
    })));
    assert_eq!(run(back_ends, request).is_ok(), manifests > 2);
    back_ends.objects.before_put(None);
}

#[test]
fn a_repeated_restore_says_the_same_and_its_undo_undoes() {
    let mut broker = with_three_commits(1_000);
    let at_wall_ms = Some(newest_wall_ms(&broker.back_ends));
    let with_journal = fork(&broker.back_ends);
    await_rescue(&broker);
    broker.crash();
    let with_rescue = with_empty_database(&broker.back_ends);
    for (name, original) in [("a journal", with_journal), ("a rescue", with_rescue)] {
        for (at_wall_ms, manifests) in [(None, 1), (None, 3), (at_wall_ms, 1), (at_wall_ms, 2), (at_wall_ms, 3)] {
            let back_ends = fork(&original);
            let request = RestoreRequest { at_wall_ms, ..FORCED };
            let first = dry_run(&back_ends, request).outcome;
            interrupt(&back_ends, request, manifests);
            let again = run(&back_ends, request).unwrap();
            assert_eq!(RestoreResult { live_bytes: first.live_bytes, ..again }, first, "{name}, {manifests} manifests");
            assert_eq!(first.undo_wall_ms.is_some(), at_wall_ms.is_some());
            if manifests == 2 {
                assert_eq!(transactions_in(&mut broker, &back_ends), 1, "{name}");
                run(&back_ends, RestoreRequest { at_wall_ms: first.undo_wall_ms, ..FORCED }).unwrap();
                assert_eq!(transactions_in(&mut broker, &back_ends), 3, "{name}");
            }
        }
    }
}

#[test]
fn every_listed_state_can_be_restored() {
    let aged = Aged::new(false);
    let back_ends = MemBackEnds { journal: aged.journal.fork(), objects: aged.replica(1, ALL_BUT_RECORDS) };
    let objects: Arc<dyn BucketObjects> = Arc::new(back_ends.objects.clone());
    let listed = reachable_states(&objects, Some(Box::new(back_ends.journal.clone()))).unwrap();
    let kinds: Vec<RestorePointKind> = listed.states.iter().map(|state| state.kind).collect();
    assert_eq!(kinds, [[RestorePointKind::Checkpoint; 4].as_slice(), &[RestorePointKind::Journal]].concat());
    assert_eq!(listed.whole_wall_ms, Some(listed.states[2].last_wall_ms));
    for state in listed.states {
        let wall_ms = state.first_wall_ms.midpoint(state.last_wall_ms);
        let restored = run(&fork(&back_ends), RestoreRequest { at_wall_ms: Some(wall_ms), ..FORCED }).unwrap();
        assert_eq!((restored.wall_ms, restored.missing_objects), (wall_ms, 0), "{state:?}");
    }
}

#[test]
fn an_idle_leaders_replica_stays_current_until_something_changes() {
    let (broker, mut client) = leader(|config| config.cluster.checkpoint_interval_ms = HOUR_MS);
    let writer = &broker.running().broker.leadership().unwrap().writer;
    let objects: Arc<dyn BucketObjects> = Arc::new(ReadOnly(broker.back_ends.objects.clone()));
    let mut heartbeat_writer =
        HeartbeatWriter::new(LeaderIntervals { checkpoint_interval_ms: HOUR_MS, lease_ms: 1_000 });
    let mut idle_ms = |is_cut_off| {
        let saved_wall_ms = newest_wall_ms(&broker.back_ends);
        eventually("a later time", || (Clock::system().wall_ms() > saved_wall_ms).then_some(()));
        broker.back_ends.objects.with(|all| all.retain(|name, _| !name.contains("/signs/")));
        heartbeat_writer.sign(writer, is_cut_off).unwrap();
        let whole = inspect_replica(&objects).unwrap().whole.unwrap();
        assert_eq!(whole.wall_ms, saved_wall_ms);
        whole.current_wall_ms - whole.wall_ms
    };
    eventually("an idle leader", || {
        checkpoint(&broker);
        (idle_ms(false) > 0).then_some(())
    });
    let said = dry_run(&with_empty_database(&broker.back_ends), FORCED).outcome;
    assert_eq!(said.led_until_wall_ms, None, "an idle leader's signs are taken for lost work");
    assert_eq!(idle_ms(true), 0, "another broker may have taken over from one that is cut off");
    commit(&mut client, "later");
    assert_eq!(idle_ms(false), 0);
}
