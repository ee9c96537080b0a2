//! `cluster restore` and `leave`, with brokers on the back ends in memory. The simulator plays the watch for a living leader.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use oncelog_clock::Clock;
use oncelog_cluster::backend::{
    BucketObjects, FramePosition, FrameRow, HaltReason, ListedObject, SharedJournal, Unavailable,
};
use oncelog_cluster::memory::{BucketFault, MemJournal, MemObjects};
use oncelog_cluster::{
    Bucket, CheckpointRun, ClusterSetup, EmergencySnapshotUse, JournalFollower, RestoreFencing, RestorePreview,
    RestoreRequest, RestoreResult, leave, preview, restore, restore_into,
};
use oncelog_config::Config;
use oncelog_store::StoreError;
use oncelog_test_support::child::eventually;
use tempfile::TempDir;

use crate::broker::TestBroker;
use crate::cluster::{
    LONG_LEASE_MS, MemBackEnds, await_checkpoint, commit, counts, crash, enable, large, leader, long_lease, metric,
    readiness, stop,
};
use crate::raw::batch::Batch;

pub(crate) const HOUR_MS: i64 = 3_600_000;
pub(crate) const PLAIN: RestoreRequest = RestoreRequest {
    at_wall_ms: None,
    skips_leader_check: false,
    accepts_loss: false,
    is_final: false,
    lease_ms: 0,
    checkpoint_interval_ms: 0,
    chosen: &[],
    gap_size: oncelog_engine::log::loss::RestoreGapSize::Automatic,
    changelogs: &[],
};
pub(crate) const FORCED: RestoreRequest = RestoreRequest { skips_leader_check: true, accepts_loss: true, ..PLAIN };
const FINAL: RestoreRequest = RestoreRequest { is_final: true, ..FORCED };

/// A bucket that a command must not change.
pub(crate) struct ReadOnly(pub(crate) MemObjects);

impl BucketObjects for ReadOnly {
    fn put(&self, name: &str, _: Bytes) -> Result<(), Unavailable> {
        panic!("{name} is written")
    }

    fn get(&self, name: &str, range: Option<Range<u64>>) -> Result<Option<Bytes>, Unavailable> {
        self.0.get(name, range)
    }

    fn list(&self, folder: &str) -> Result<Vec<ListedObject>, Unavailable> {
        self.0.list(folder)
    }

    fn folders(&self) -> Result<Vec<String>, Unavailable> {
        self.0.folders()
    }

    fn delete(&self, names: &[String]) -> Result<(), Unavailable> {
        panic!("{names:?} are deleted")
    }
}

/// Returns a leader with one transaction in a checkpoint, and two more in the journal alone.
pub(crate) fn with_three_commits(lease_ms: i64) -> TestBroker {
    let (broker, mut client) = leader(|config| {
        config.cluster.checkpoint_interval_ms = HOUR_MS;
        config.cluster.lease_ms = lease_ms;
    });
    commit(&mut client, "first");
    checkpoint(&broker);
    eventually("a sign", || bucket(&broker.back_ends).last_sign().unwrap());
    commit(&mut client, "second");
    commit(&mut client, "third");
    broker
}

/// The leader resigns, and leaves its last commits in the journal alone.
pub(crate) fn stop_without_checkpoint(broker: &mut TestBroker) {
    broker.back_ends.objects.set_away(true);
    stop(broker);
    broker.back_ends.objects.set_away(false);
}

pub(crate) fn checkpoint(broker: &TestBroker) {
    let writer = &broker.running().broker.leadership().unwrap().writer;
    let mut checkpoint = CheckpointRun::begin(writer).unwrap();
    while checkpoint.step(writer).unwrap().is_none() {}
}

pub(crate) fn bucket(back_ends: &MemBackEnds) -> Bucket {
    Bucket::new(Arc::new(back_ends.objects.clone()), &back_ends.objects.folders().unwrap()[0])
}

pub(crate) fn newest_wall_ms(back_ends: &MemBackEnds) -> i64 {
    bucket(back_ends).usage().unwrap().checkpoints.pop().unwrap().wall_ms
}

pub(crate) fn with_empty_database(back_ends: &MemBackEnds) -> MemBackEnds {
    MemBackEnds { journal: MemJournal::default(), objects: back_ends.objects.fork() }
}

pub(crate) fn fork(back_ends: &MemBackEnds) -> MemBackEnds {
    MemBackEnds { journal: back_ends.journal.fork(), objects: back_ends.objects.fork() }
}

pub(crate) fn command<T>(
    back_ends: &MemBackEnds,
    run: impl FnOnce(ClusterSetup) -> Result<T, StoreError>,
) -> Result<T, String> {
    let dir = TempDir::new().unwrap();
    run(back_ends.setup(&dir)).map_err(|error| error.to_string())
}

pub(crate) fn run(back_ends: &MemBackEnds, request: RestoreRequest) -> Result<RestoreResult, String> {
    command(back_ends, |setup| restore(&setup, request, &|_| {}))
}

fn reading_only(back_ends: &MemBackEnds, setup: ClusterSetup) -> ClusterSetup {
    ClusterSetup { objects: Arc::new(ReadOnly(back_ends.objects.clone())), ..setup }
}

pub(crate) fn dry_run(back_ends: &MemBackEnds, request: RestoreRequest) -> RestorePreview {
    let before = (back_ends.journal.positions(), back_ends.journal.halted());
    let said = command(back_ends, |setup| preview(&reading_only(back_ends, setup), request, None, &|_| {})).unwrap();
    assert_eq!((back_ends.journal.positions(), back_ends.journal.halted()), before);
    said
}

#[track_caller]
pub(crate) fn assert_refused<T: std::fmt::Debug>(result: Result<T, String>, why: &str) {
    let said = result.unwrap_err();
    assert!(said.contains(why), "{why:?} is not in {said:?}");
}

/// Whether the newest manifest has the directory that makes the next leader fence.
fn is_marked(back_ends: &MemBackEnds) -> bool {
    let newest = |(name, bytes): (&String, &Bytes)| name.contains("/checkpoints/").then(|| bytes.clone());
    let manifest = back_ends.objects.with(|objects| objects.iter().rev().find_map(newest)).unwrap();
    manifest.windows(8).any(|name| name == b"restored")
}

/// Starts the stopped broker on these back ends, counts its transactions, and stops it again.
pub(crate) fn transactions_in(broker: &mut TestBroker, back_ends: &MemBackEnds) -> usize {
    broker.back_ends = back_ends.clone();
    broker.start_again(|_| {});
    let [first, second] = counts(&mut broker.connect());
    stop(broker);
    assert_eq!(first, second, "a transaction is torn");
    first
}

pub(crate) fn await_rescue(broker: &TestBroker) {
    broker.back_ends.journal.set_away(true);
    eventually("a rescue", || readiness(broker).contains("is saved in the bucket").then_some(()));
}

#[test]
fn a_leader_that_outlives_its_database_loses_nothing() {
    type Loss = fn(&mut TestBroker);
    let killed_later: Loss = |broker| {
        await_rescue(broker);
        eventually("a scrape", || (metric(broker, "oncelog_cluster_rescue_timestamp_seconds") > 0.0).then_some(()));
        crash(broker);
    };
    let stopped_at_once: Loss = |broker| {
        broker.back_ends.journal.set_away(true);
        stop(broker);
    };
    let halted: Loss = |broker| {
        broker.back_ends.journal.halt(&HaltReason::Loss("the database has lost confirmed data".to_owned())).unwrap();
        eventually("a restart", || broker.is_broken().then_some(()));
        crash(broker);
    };
    let replaced: Loss = |broker| {
        let first = FrameRow { at: FramePosition::default(), body: Bytes::new() };
        broker.back_ends.journal.recreate("another", &first).unwrap();
        eventually("a restart", || broker.is_broken().then_some(()));
        crash(broker);
    };
    // With the long lease, only the end of the lead can cause the rescue.
    for (name, lease_ms, lose) in [
        ("killed later", 1_000, killed_later),
        ("stopped at once", 1_000, stopped_at_once),
        ("halted", HOUR_MS, halted),
        ("replaced", HOUR_MS, replaced),
    ] {
        let mut broker = with_three_commits(lease_ms);
        let manifests = bucket(&broker.back_ends).manifests().unwrap();
        lose(&mut broker);
        let alone = with_empty_database(&broker.back_ends);
        assert_eq!(bucket(&alone).manifests().unwrap(), manifests, "{name}: a starting broker would find the rescue");
        assert_refused(run(&alone, FINAL), "the cluster has lost its database");
        let restored = run(&alone, FORCED).unwrap();
        assert_eq!(
            (restored.rescue, restored.fenced),
            (EmergencySnapshotUse::Used, RestoreFencing::Everybody),
            "{name}"
        );
        assert!(is_marked(&alone), "{name}");
        assert_eq!(transactions_in(&mut broker, &alone), 3, "{name}");
    }
}

#[test]
fn a_rescue_is_used_only_if_nothing_later_is_known() {
    let mut broker = with_three_commits(1_000);
    let backup = broker.back_ends.journal.fork();
    commit(&mut broker.connect(), "fourth");
    await_rescue(&broker);
    let rescued = with_empty_database(&broker.back_ends);
    broker.back_ends.journal.set_away(false);
    eventually("ready", || (!readiness(&broker).contains("cut off")).then_some(()));
    commit(&mut broker.connect(), "fifth");
    let later_journal = fork(&broker.back_ends);
    checkpoint(&broker);
    let later_checkpoint = with_empty_database(&broker.back_ends);
    stop(&mut broker);

    let earlier_journal = MemBackEnds { journal: backup.fork(), objects: rescued.objects.fork() };
    assert_refused(command(&earlier_journal, |setup| leave(&setup, FORCED, &|_| {})), "lacks a part");
    // The rescue and the signs reach this bucket only after another leader has gone on.
    let other_leader = fork(&earlier_journal);
    let is_late = |name: &String| name.contains("/rescues/") || name.contains("/signs/");
    other_leader.objects.with(|objects| objects.retain(|name, _| !is_late(name)));
    assert_eq!(transactions_in(&mut broker, &other_leader), 3);
    for (name, bytes) in rescued.objects.with(|objects| objects.clone()).iter().filter(|(name, _)| is_late(name)) {
        other_leader.objects.put(name, bytes.clone()).unwrap();
    }
    let damaged = fork(&rescued);
    damaged.objects.with(|objects| {
        let name = objects.keys().find(|name| name.contains("/rescues/")).unwrap().clone();
        objects.insert(name, "damaged".into());
    });
    assert_refused(run(&damaged, PLAIN), "rescue is damaged");
    for (name, back_ends, is_used, expected) in [
        ("an earlier journal", earlier_journal, true, 4),
        ("a later journal", later_journal, false, 5),
        ("a later checkpoint", later_checkpoint, false, 5),
        ("another leader on the earlier journal", other_leader, false, 3),
        ("a damaged rescue", damaged, false, 1),
    ] {
        assert_eq!(run(&back_ends, FORCED).unwrap().rescue == EmergencySnapshotUse::Used, is_used, "{name}");
        assert_eq!(transactions_in(&mut broker, &back_ends), expected, "{name}");
    }
}

/// Appends a well-formed group with these entries. `skipped` groups are missing before it.
fn append_group(journal: &mut MemJournal, entries: &[u8], skipped: i64, predecessor: Option<i64>) {
    let last = journal.positions().pop().unwrap();
    let at = FramePosition { number: last.number + 1 + skipped, ..last };
    let header = [predecessor.unwrap_or(last.writer), 0, last.number].map(i64::to_be_bytes);
    let body = [&[1], header.as_flattened(), entries].concat();
    let place = [at.number, at.writer, at.lap].map(i64::to_be_bytes);
    let sum = crc32c::crc32c(&[place.as_flattened(), &body].concat());
    assert_eq!(journal.append(last, &FrameRow { at, body: [&body[..], &sum.to_be_bytes()].concat().into() }), Ok(true));
}

#[test]
fn a_forced_restore_gets_past_what_no_broker_can_apply() {
    let entry = |kind: u8, blob: &[u8]| [&[kind][..], &u32::try_from(blob.len()).unwrap().to_be_bytes(), blob].concat();
    let mut broker = with_three_commits(LONG_LEASE_MS);
    stop_without_checkpoint(&mut broker);
    let sound = fork(&broker.back_ends);
    let at_wall_ms = Some(newest_wall_ms(&sound));
    for (name, entries, skipped, predecessor) in [
        ("a directory that exists", entry(1, b"t-0"), 0, None),
        ("the removal of a directory with files", entry(2, b"t-1"), 0, None),
        ("a commit of an unknown version", entry(0, &[99; 9]), 0, None),
        ("a commit with an unknown statement", entry(0, &[1, 0, 0, 0, 0, 0, 0, 0, 0, 255]), 0, None),
        ("a missing group", Vec::new(), 1, None),
        ("a group of another chain", Vec::new(), 0, Some(7)),
    ] {
        // An entry is applied when a later group confirms it, or else by the claim.
        for (is_last, at_wall_ms) in [(true, at_wall_ms), (false, None)] {
            let mut back_ends = fork(&sound);
            append_group(&mut back_ends.journal, &entries, skipped, predecessor);
            if !is_last {
                append_group(&mut back_ends.journal, &[], 0, None);
            }
            assert_refused(run(&back_ends, RestoreRequest { at_wall_ms, ..PLAIN }), "only the journal has");
            assert_eq!(back_ends.journal.halted(), None, "{name}");
            assert_eq!(run(&back_ends, RestoreRequest { at_wall_ms, ..FORCED }).unwrap().given_up.len(), 1, "{name}");
            if is_last {
                assert_eq!(transactions_in(&mut broker, &back_ends), 1, "{name}");
            }
        }
    }
}

#[test]
fn a_dry_run_says_what_a_restore_does_and_changes_nothing() {
    let mut broker = with_three_commits(LONG_LEASE_MS);
    assert_eq!(broker.connect().produce("t", 1, None, &large()).code, 0);
    stop_without_checkpoint(&mut broker);
    let own = broker.back_ends.clone();
    let earlier = RestoreRequest { at_wall_ms: Some(newest_wall_ms(&own)), ..PLAIN };
    let mut losses = dry_run(&own, earlier).outcome.losses;
    // The history is written on a timer, so it may or may not have grown since the checkpoint.
    losses.retain(|loss| loss.partition != "__transactions-0");
    assert_eq!(losses.iter().map(|loss| loss.partition.as_str()).collect::<Vec<_>>(), ["t-0", "t-1"]);
    assert!(losses[0].bytes < 1_000 && (500_000..501_000).contains(&losses[1].bytes), "{losses:?}");

    let incomplete = fork(&own);
    assert_eq!(run(&incomplete, PLAIN).unwrap().missing_objects, 0);
    incomplete.objects.with(|objects| objects.retain(|_, bytes| !(500_000..502_000).contains(&bytes.len())));
    for (back_ends, request, is_refused) in [
        (fork(&own), PLAIN, false),
        (fork(&own), earlier, false),
        (with_empty_database(&own), FORCED, false),
        (fork(&own), RestoreRequest { is_final: true, ..earlier }, true),
        (incomplete, PLAIN, true),
    ] {
        let RestorePreview { outcome, objections } = dry_run(&back_ends, request);
        assert_eq!(!objections.is_empty(), is_refused, "{objections:?}");
        assert_eq!(run(&back_ends, request), objections.first().map_or(Ok(outcome), |why| Err(why.clone())));
    }
}

#[test]
fn a_copy_becomes_a_new_cluster_and_the_original_is_only_read() {
    let mut original = with_three_commits(LONG_LEASE_MS);
    let first_wall_ms = newest_wall_ms(&original.back_ends);
    assert_eq!(original.connect().create_topic("large", 1), 0);
    assert_eq!(original.connect().produce("large", 0, None, &large()).code, 0);
    checkpoint(&original);
    let objects = original.back_ends.objects.clone();
    let copy = |into: &MemBackEnds, request| {
        let source = MemBackEnds { journal: into.journal.clone(), objects: objects.clone() };
        let target: Arc<dyn BucketObjects> = Arc::new(into.objects.clone());
        command(&source, |setup| restore_into(&reading_only(&source, setup), request, &target, &|_| {}))
    };
    let own_database = MemBackEnds { journal: original.back_ends.journal.clone(), ..MemBackEnds::default() };
    assert_refused(copy(&own_database, FORCED), "the database holds a cluster");
    assert_refused(copy(&with_empty_database(&original.back_ends), FORCED), "choose an empty prefix");
    assert_refused(copy(&MemBackEnds::default(), FINAL), "not a final move");
    let shared = MemBackEnds::default();
    shared.objects.put("exports/monday.tar", "x".into()).unwrap();
    copy(&shared, PLAIN).unwrap();

    let (mut rehearsal, _) = leader(long_lease);
    stop(&mut rehearsal);
    for (at_wall_ms, calls_before_failure, expected) in
        [(None, None, 3), (Some(first_wall_ms), None, 1), (None, Some(4), 3)]
    {
        let into = MemBackEnds::default();
        let request = RestoreRequest { at_wall_ms, ..PLAIN };
        if let Some(calls) = calls_before_failure {
            (0..calls).for_each(|_| into.objects.inject(BucketFault::Pass));
            into.objects.inject(BucketFault::Refused);
            assert_refused(copy(&into, request), "does not answer");
        }
        let restored = copy(&into, request).unwrap();
        assert_eq!(into.objects.folders().unwrap(), std::slice::from_ref(&restored.cluster_id));
        assert_ne!(restored.cluster_id, bucket(&original.back_ends).id());
        assert!(is_marked(&into) && bucket(&into).usage().unwrap().missing == 0);
        assert_eq!(transactions_in(&mut rehearsal, &into), expected);
    }

    commit(&mut original.connect(), "fourth");
    checkpoint(&original);
    assert_eq!(counts(&mut original.connect()), [4, 4]);
    stop(&mut original);
    objects.with(|objects| {
        objects
            .values_mut()
            .filter(|bytes| bytes.len() > 500_000)
            .for_each(|bytes| *bytes = vec![0; bytes.len()].into());
    });
    assert_refused(copy(&MemBackEnds::default(), PLAIN), "the bucket lacks 1 of");
}

#[test]
fn only_a_final_move_fences_nobody() {
    let mut broker = with_three_commits(LONG_LEASE_MS);
    stop_without_checkpoint(&mut broker);
    let stopped = fork(&broker.back_ends);
    let left = fork(&stopped);
    command(&left, |setup| leave(&setup, PLAIN, &|_| {})).unwrap();
    let left_at = RestoreRequest { at_wall_ms: Some(newest_wall_ms(&left)), ..FORCED };
    let left_by_earlier_release = with_empty_database(&left);
    left_by_earlier_release
        .objects
        .with(|objects| objects.retain(|name, _| !name.ends_with("/left") && !name.contains("/signs/")));
    let has_run = with_empty_database(&left);
    run(&has_run, PLAIN).unwrap();
    assert_eq!(transactions_in(&mut broker, &has_run), 3);
    let mut halted = fork(&stopped);
    halted.journal.halt(&HaltReason::Loss("the database has lost confirmed data".to_owned())).unwrap();

    for (name, back_ends, request, expected) in [
        ("after leave", with_empty_database(&left), PLAIN, Ok(RestoreFencing::Nobody)),
        ("the released recipe", with_empty_database(&left), FORCED, Ok(RestoreFencing::Nobody)),
        ("back into the database that it has left", fork(&left), FORCED, Ok(RestoreFencing::Nobody)),
        ("declared", fork(&left_by_earlier_release), FINAL, Ok(RestoreFencing::Nobody)),
        ("not declared", fork(&left_by_earlier_release), FORCED, Ok(RestoreFencing::Everybody)),
        ("a second time", with_empty_database(&has_run), FORCED, Ok(RestoreFencing::Everybody)),
        ("back to the time of leave", fork(&has_run), left_at, Ok(RestoreFencing::Everybody)),
        ("without leave", fork(&stopped), PLAIN, Ok(RestoreFencing::Everybody)),
        ("with --at", fork(&has_run), RestoreRequest { is_final: true, ..left_at }, Err("--at leaves out")),
        ("without the journal", with_empty_database(&stopped), FINAL, Err("a leader has gone on")),
        ("after a loss", halted, FINAL, Err("halted over a loss")),
    ] {
        match expected {
            Ok(fenced) => {
                assert_eq!(run(&back_ends, request).unwrap().fenced, fenced, "{name}");
                assert_eq!(is_marked(&back_ends), fenced == RestoreFencing::Everybody, "{name}");
            }
            Err(why) => assert_refused(run(&back_ends, request), why),
        }
    }

    run(&stopped, PLAIN).unwrap();
    command(&stopped, |setup| leave(&setup, PLAIN, &|_| {})).unwrap();
    let moved = with_empty_database(&stopped);
    assert_eq!(run(&moved, PLAIN).unwrap().fenced, RestoreFencing::Nobody);
    assert!(is_marked(&moved), "a final move has removed the mark of an earlier restore");
}

/// Returns a leader that was killed after it had saved the state before a deletion, and the time of that state.
fn after_a_deletion() -> (TestBroker, i64) {
    let clock = Clock::manual(Batch::plain(1).timestamp);
    let rarely = |config: &mut Config| {
        enable(config);
        long_lease(config);
        config.cluster.checkpoint_interval_ms = HOUR_MS;
        config.cluster.database_bytes_per_second = 0;
    };
    let mut broker = TestBroker::on(rarely, |parts| parts.clock = clock.clone());
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 2), 0);
    assert_eq!(client.create_topic("large", 1), 0);
    commit(&mut client, "in no checkpoint");
    assert_eq!(client.produce("large", 0, None, &large()).code, 0);
    clock.advance(1_000);
    assert_eq!(client.delete_topic("t"), 0);
    let objects = broker.back_ends.objects.clone();
    eventually("a tail", || objects.with(|objects| objects.keys().any(|name| name.contains("/tails/"))).then_some(()));
    crash(&mut broker);
    (broker, clock.wall_ms())
}

#[test]
fn a_copy_has_the_state_just_before_a_deletion() {
    let (mut broker, deleted_ms) = after_a_deletion();
    let copy = MemBackEnds::default();
    let source = MemBackEnds { journal: copy.journal.clone(), objects: broker.back_ends.objects.clone() };
    let target: Arc<dyn BucketObjects> = Arc::new(copy.objects.clone());
    let request = RestoreRequest { at_wall_ms: Some(deleted_ms), ..PLAIN };
    command(&source, |setup| restore_into(&reading_only(&source, setup), request, &target, &|_| {})).unwrap();
    assert_eq!(transactions_in(&mut broker, &copy), 1);
}

#[test]
fn a_stale_copy_of_the_bucket_does_not_replace_a_sound_journal() {
    let (mut broker, mut client) = leader(long_lease);
    commit(&mut client, "in the copy");
    await_checkpoint(&broker);
    let copy = broker.back_ends.objects.fork();
    let copied = broker.back_ends.journal.positions().pop().unwrap();
    eventually("a trim", || {
        commit(&mut client, "later");
        (broker.back_ends.journal.positions()[0].number > copied.number).then_some(())
    });
    stop(&mut broker);
    let stale = MemBackEnds { journal: broker.back_ends.journal.fork(), objects: copy };
    let started = command(&stale, |setup| JournalFollower::start(&setup).map(drop)).unwrap_err();
    assert!(started.contains("stale copy") && !started.contains("restore"), "{started}");
    let before = stale.journal.positions();
    assert_refused(run(&stale, PLAIN), "stale copy");
    assert_eq!(stale.journal.positions(), before);
    assert!(run(&stale, FORCED).unwrap().given_up[0].contains("stale copy"));
    assert_eq!(transactions_in(&mut broker, &stale), 1);
}

#[test]
fn a_restore_judges_the_objects_that_only_the_state_before_a_deletion_has() {
    let (broker, deleted_ms) = after_a_deletion();
    let back_ends = with_empty_database(&broker.back_ends);
    let request = RestoreRequest { at_wall_ms: Some(deleted_ms), ..FORCED };
    assert_eq!(dry_run(&back_ends, FORCED).outcome.later_wall_ms, Some(deleted_ms));
    assert!(dry_run(&back_ends, request).outcome.live_bytes > 500_000);
    back_ends.objects.with(|objects| objects.retain(|name, bytes| !name.contains("/data/") || bytes.len() < 500_000));
    assert_eq!(dry_run(&back_ends, request).outcome.missing_objects, 1);
    assert_eq!(run(&back_ends, request).unwrap().missing_objects, 1);
}

#[test]
fn a_broker_does_not_join_on_an_old_primary_that_answers_alone() {
    let (broker, mut client) = leader(|config| {
        long_lease(config);
        config.cluster.checkpoint_interval_ms = HOUR_MS;
    });
    let old_primary = broker.back_ends.journal.fork();
    let new_primary = broker.back_ends.journal.clone();
    assert_eq!(client.create_topic("later", 1), 0);
    let old_end = old_primary.positions().last().unwrap().number;
    eventually("a later sign", || {
        bucket(&broker.back_ends).last_sign().unwrap().filter(|sign| sign.at.number > old_end)
    });

    let join = |journal| {
        let dir = TempDir::new().unwrap();
        let back_ends = MemBackEnds { journal, objects: broker.back_ends.objects.clone() };
        oncelog_cluster::JournalFollower::join(&back_ends.setup(&dir)).map(drop)
    };
    let refused = join(old_primary);
    assert!(
        matches!(&refused, Err(oncelog_cluster::JoinError::Behind(_, why)) if why.contains("the new primary")),
        "{refused:?}"
    );
    join(new_primary).unwrap();
}
