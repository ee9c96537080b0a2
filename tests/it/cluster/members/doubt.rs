//! The leader is gone, and the database may be another one. Nothing in the bucket shows a loss.

use std::path::Path;
use std::sync::Arc;

use oncelog_clock::Clock;
use oncelog_cluster::backend::{BucketObjects, SharedJournal};
use oncelog_cluster::members::BrokerDescription;
use oncelog_cluster::{Bucket, ClusterDisk, RestoreRequest, leave};
use oncelog_config::{Config, DatabaseReplication};
use oncelog_server::BackEnds;
use oncelog_store::disk::Disk;
use oncelog_test_support::child::eventually;
use oncelog_test_support::error_codes::INVALID_PRODUCER_ID_MAPPING;

use super::{follower_on, metric};
use crate::broker::TestBroker;
use crate::cluster::restore::{FORCED, HOUR_MS, assert_refused, bucket, command, dry_run};
use crate::cluster::{await_checkpoint, begin, counts, crash, leader, long_lease, readiness, stop};
use crate::raw::Client;

const DOUBT: &str = "oncelog_cluster_doubt_timestamp_seconds";
const POSSIBLE_LOSS: &str = "oncelog_cluster_possible_loss_timestamp_seconds";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Nothing,
    Warned,
    Fenced,
}

fn unreplicated(config: &mut Config) {
    config.cluster.database_replication = DatabaseReplication::None;
}

/// The time of the last sign, in seconds.
fn signed(broker: &TestBroker) -> Option<f64> {
    let objects = &broker.back_ends.objects;
    let bucket = Bucket::new(Arc::new(objects.clone()), &objects.folders().unwrap()[0]);
    bucket.last_sign().unwrap().map(|sign| sign.wall_ms as f64 / 1000.0)
}

fn noted_timeline(broker: &TestBroker) -> String {
    broker.disk().list(Path::new("")).unwrap().into_iter().find(|name| name.starts_with("timeline.")).unwrap()
}

fn confirm(broker: &TestBroker) {
    broker.running().broker.leadership().unwrap().writer.confirm().unwrap();
}

fn killed_with_the_database(broker: &mut TestBroker) {
    crash(broker);
    broker.back_ends.journal.fail_over(0);
}

/// Returns when the leader has seen the change, and has confirmed a frame since.
fn set_synchronous(broker: &TestBroker, is_synchronous: bool) {
    broker.back_ends.journal.set_synchronous(is_synchronous);
    let is_noted = || broker.disk().list(Path::new("")).unwrap().iter().any(|name| name == "standby.none");
    eventually("the note of the standby", || (is_noted() != is_synchronous).then_some(()));
    confirm(broker);
}

/// What the new database says about its own standbys plays no part.
fn killed_without_a_standby(broker: &mut TestBroker) {
    set_synchronous(broker, false);
    killed_with_the_database(broker);
    broker.back_ends.journal.set_synchronous(true);
}

fn killed_long_without_a_standby(broker: &mut TestBroker) {
    set_synchronous(broker, false);
    await_checkpoint(broker);
    killed_with_the_database(broker);
}

fn killed_with_a_new_standby(broker: &mut TestBroker) {
    set_synchronous(broker, false);
    set_synchronous(broker, true);
    killed_with_the_database(broker);
    broker.back_ends.journal.set_synchronous(false);
}

fn killed_with_an_unreadable_sign(broker: &mut TestBroker) {
    killed_with_the_database(broker);
    broker.back_ends.objects.with(|objects| {
        objects.iter_mut().filter(|(name, _)| name.contains("/signs/")).for_each(|(_, bytes)| *bytes = "wrong".into());
    });
}

/// The signs of an earlier release end before the number of the last change.
fn rolled_back(broker: &mut TestBroker) {
    killed_with_the_database(broker);
    broker.back_ends.objects.with(|objects| {
        for (name, bytes) in objects.iter_mut() {
            let Some((_, own)) = name.split_once("/signs/") else { continue };
            let numbers: Vec<[u8; 8]> = own.split('-').map(|it| it.parse::<u64>().unwrap().to_be_bytes()).collect();
            let body = &bytes[..bytes.len() - 12];
            let sum = crc32c::crc32c(&[&numbers[0], &numbers[2], &numbers[1], body].concat());
            *bytes = [body, &sum.to_be_bytes()].concat().into();
        }
    });
}

fn killed_alone(broker: &mut TestBroker) {
    crash(broker);
    broker.back_ends.journal = broker.back_ends.journal.fork();
}

fn resigned_before(broker: &mut TestBroker) {
    stop(broker);
    broker.back_ends.journal.fail_over(0);
}

fn killed_after_the_fail_over(broker: &mut TestBroker) {
    let before = noted_timeline(broker);
    broker.back_ends.journal.fail_over(0);
    eventually("the new timeline", || (noted_timeline(broker) != before).then_some(()));
    confirm(broker);
    crash(broker);
}

/// A leader of this release notes the timeline again at its next announcement, so the database is copied before that.
fn of_an_earlier_release(broker: &mut TestBroker) {
    let journal = broker.back_ends.journal.clone();
    let writer = Arc::clone(&broker.running().broker.leadership().unwrap().writer);
    let disk = ClusterDisk::new(Arc::clone(&writer));
    let without_note = eventually("a journal without the note", || {
        let is_noted = || disk.list(Path::new("")).unwrap().into_iter().find(|name| name.starts_with("timeline."));
        disk.remove_dir(Path::new(&is_noted()?)).unwrap();
        // A follower applies a frame only when a later one shows it to be confirmed.
        (0..2).for_each(|_| writer.confirm().unwrap());
        let copy = journal.fork();
        is_noted().is_none().then_some(copy)
    });
    drop((writer, disk));
    crash(broker);
    journal.go_back_to(&without_note);
    // The bucket has no trace of what came after the copy.
    broker.back_ends.objects.with(|objects| objects.retain(|name, _| !name.contains("/signs/")));
}

#[test]
fn a_new_leader_on_another_timeline_acts_by_the_settings() {
    type Settings = fn(&mut Config);
    type End = fn(&mut TestBroker);
    let storage: Settings = |config| config.cluster.database_replication = DatabaseReplication::Storage;
    let patient: Settings = |config| {
        unreplicated(config);
        long_lease(config);
    };
    let cases: [(&str, Settings, End, Outcome); 14] = [
        ("none", unreplicated, killed_with_the_database, Outcome::Fenced),
        ("on request", |config| config.cluster.fence_in_doubt = true, killed_with_the_database, Outcome::Fenced),
        ("standby", |_| {}, killed_with_the_database, Outcome::Warned),
        ("storage", storage, killed_with_the_database, Outcome::Warned),
        ("no standby was synchronous", |_| {}, killed_without_a_standby, Outcome::Fenced),
        ("a checkpoint says that none was", |_| {}, killed_long_without_a_standby, Outcome::Fenced),
        ("a standby was synchronous again", |_| {}, killed_with_a_new_standby, Outcome::Warned),
        ("storage needs no standby", storage, killed_without_a_standby, Outcome::Warned),
        ("a sign that may hide a loss", storage, killed_with_an_unreadable_sign, Outcome::Fenced),
        ("a restart of the same database", unreplicated, killed_alone, Outcome::Nothing),
        ("a leader that has resigned", patient, resigned_before, Outcome::Nothing),
        ("a leader that has outlived the fail-over", unreplicated, killed_after_the_fail_over, Outcome::Nothing),
        ("an earlier release has led since the note", unreplicated, rolled_back, Outcome::Nothing),
        ("no timeline is noted", unreplicated, of_an_earlier_release, Outcome::Nothing),
    ];
    for (what, settings, end, outcome) in cases {
        let (mut broker, mut client) = leader(|config| {
            // Only a wait for the next sign needs a short interval.
            config.cluster.checkpoint_interval_ms = if outcome == Outcome::Fenced { 1_000 } else { 3_600_000 };
            settings(config);
        });
        let open = begin(&mut client, "open");
        eventually("a sign", || signed(&broker));
        end(&mut broker);
        let last_sign = signed(&broker);
        broker.start_again(|_| {});
        let mut client = broker.connect();
        let expected = if outcome == Outcome::Fenced { (INVALID_PRODUCER_ID_MAPPING, [0, 0]) } else { (0, [1, 1]) };
        assert_eq!((client.end_txn_retrying("open", open, true), counts(&mut client)), expected, "{what}");
        let since = if outcome == Outcome::Nothing { 0.0 } else { last_sign.unwrap_or(1.0) };
        assert!(
            metric(broker.admin(), DOUBT) >= since && (metric(broker.admin(), DOUBT) > 0.0) == (since > 0.0),
            "{what}"
        );
        assert_eq!(metric(broker.admin(), POSSIBLE_LOSS), metric(broker.admin(), DOUBT), "{what}");

        if outcome == Outcome::Fenced {
            let next = begin(&mut client, "next");
            killed_alone(&mut broker);
            broker.start_again(|_| {});
            assert_eq!(broker.connect().end_txn_retrying("next", next, true), 0, "{what}: one doubt fences twice");
        }
    }
}

#[test]
fn a_leader_that_lives_without_the_new_database_leaves_no_doubt() {
    let (broker, mut client) = leader(|config| {
        (config.cluster.checkpoint_interval_ms, config.cluster.lease_ms) = (1_000, 2_000);
        unreplicated(config);
    });
    let journal = broker.back_ends.journal.clone();
    let back_ends = BackEnds { connect: journal.unaffected(), ..broker.back_ends.connect() };
    let follower = follower_on(&broker, 2, back_ends, |_| {});
    let open = begin(&mut client, "open");
    journal.set_away(true);
    journal.fail_over(0);
    eventually("a take-over", || follower.started.is_finished().then_some(()));
    let mut client = Client::connect(follower.kafka);
    assert_eq!((client.end_txn_retrying("open", open, true), counts(&mut client)), (0, [1, 1]));
    assert_eq!(metric(follower.admin, DOUBT), 0.0);
}

#[test]
fn no_move_is_final_while_a_loss_is_in_doubt() {
    type End = fn(&mut TestBroker);
    type Change = fn(&mut Config);
    let cases: [(&str, Change, End, bool); 4] = [
        ("killed with the database", |_| {}, killed_with_the_database, true),
        ("killed alone", |_| {}, killed_alone, false),
        ("resigned before", long_lease, resigned_before, false),
        ("killed after the fail-over", |_| {}, killed_after_the_fail_over, false),
    ];
    for (what, change, end, is_in_doubt) in cases {
        let (mut broker, mut client) = leader(change);
        begin(&mut client, "open");
        eventually("a sign", || signed(&broker));
        end(&mut broker);
        let objections = dry_run(&broker.back_ends, RestoreRequest { is_final: true, ..FORCED }).objections;
        assert_eq!(
            objections.iter().any(|why| why.contains("has not resigned")),
            is_in_doubt,
            "{what}: {objections:?}"
        );
        let left = command(&broker.back_ends, |setup| leave(&setup, FORCED, &|_| {}));
        if is_in_doubt {
            assert_refused(left, "has not resigned");
            assert_eq!(broker.back_ends.journal.halted(), None);
        } else {
            left.expect(what);
        }
    }
}

#[test]
fn a_possible_loss_is_reported_for_a_day_after_the_take_over() {
    type End = fn(&mut TestBroker);
    let (mut broker, _) = leader(|_| {});
    let began_ms = Clock::system().wall_ms();
    // Each row has the hour of the next startup, and then the hours between which commits may be lost.
    let rows: [(End, i64, Option<[i64; 2]>); 5] = [
        (killed_with_the_database, 72, Some([0, 72])),
        (killed_with_the_database, 80, Some([0, 80])),
        (killed_alone, 103, Some([0, 80])),
        (killed_alone, 105, None),
        (killed_with_the_database, 106, Some([105, 106])),
    ];
    for (end, hour, expected) in rows {
        eventually("a sign", || (metric(broker.admin(), "oncelog_cluster_sign_timestamp_seconds") > 0.0).then_some(()));
        end(&mut broker);
        broker.start_again(|parts| parts.clock = Clock::manual(began_ms + hour * HOUR_MS));
        let roster = broker.back_ends.journal.clone().announce(None, false).unwrap();
        let loss = BrokerDescription::all(&roster)[0].condition.possible_loss;
        let hours = loss.map(|loss| [loss.since_wall_ms, loss.found_wall_ms].map(|ms| (ms - began_ms) / HOUR_MS));
        assert_eq!(hours, expected, "hour {hour}");
        assert_eq!(metric(broker.admin(), POSSIBLE_LOSS) > 0.0, expected.is_some(), "hour {hour}");
        assert_eq!(readiness(&broker).trim(), "ready");
        if loss.is_some() {
            await_checkpoint(&broker);
            assert_eq!(bucket(&broker.back_ends).usage().unwrap().possible_loss, loss, "hour {hour}");
        }
    }
}
