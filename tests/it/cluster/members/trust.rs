//! The database comes back without its last commits. The simulator plays many more orders of events.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use oncelog_clock::Clock;
use oncelog_cluster::backend::{BucketObjects, ListedObject, Outage, Unavailable};
use oncelog_cluster::memory::{MemJournal, MemObjects};
use oncelog_cluster::{
    BEHIND, Bucket, CheckpointRun, DatabaseBehind, EmergencySnapshot, HeartbeatWriter, JoinError, LeaderIntervals,
    LeaderWriter, RestoreRequest, restore,
};
use oncelog_config::Config;
use oncelog_engine::SortedMap;
use oncelog_server::BackEnds;
use oncelog_test_support::child::side_by_side;
use oncelog_test_support::child::{eventually, page};
use parking_lot::RwLock;
use tempfile::TempDir;

use super::settings::await_unready;
use super::{Follower, follower_on, metric, spawn_follower};
use crate::broker::TestBroker;
use crate::cluster::restore::{FORCED, run, stop_without_checkpoint};
use crate::cluster::{MemBackEnds, commit, counts, crash, enable, long_lease, readiness, stop};
use crate::raw::Client;

const HOUR_MS: i64 = 3_600_000;
const LEASE_MS: i64 = 2_000;

/// One broker's way to the bucket.
#[derive(Default)]
struct Way {
    shared: MemObjects,
    /// Requests hang while this is locked for writing.
    gate: RwLock<()>,
    listings: AtomicUsize,
}

impl BucketObjects for Way {
    fn put(&self, name: &str, bytes: Bytes) -> Result<(), Unavailable> {
        drop(self.gate.read());
        self.shared.put(name, bytes)
    }

    fn get(&self, name: &str, range: Option<Range<u64>>) -> Result<Option<Bytes>, Unavailable> {
        drop(self.gate.read());
        self.shared.get(name, range)
    }

    fn list(&self, folder: &str) -> Result<Vec<ListedObject>, Unavailable> {
        self.listings.fetch_add(1, Ordering::Relaxed);
        drop(self.gate.read());
        self.shared.list(folder)
    }

    fn folders(&self) -> Result<Vec<String>, Unavailable> {
        self.shared.folders()
    }

    fn delete(&self, names: &[String]) -> Result<(), Unavailable> {
        self.shared.delete(names)
    }
}

fn bucket(broker: &TestBroker) -> Bucket {
    let objects = &broker.back_ends.objects;
    Bucket::new(Arc::new(objects.clone()), &objects.folders().unwrap()[0])
}

fn unaffected(back_ends: &MemBackEnds) -> BackEnds {
    BackEnds { connect: back_ends.journal.unaffected(), ..back_ends.connect() }
}

/// A leader with one transaction, which takes no checkpoint by itself after its first. It keeps its database while that is
/// away for others.
fn with_one_commit() -> TestBroker {
    let back_ends = MemBackEnds::default();
    let change = |config: &mut Config| {
        enable(config);
        long_lease(config);
        config.cluster.checkpoint_interval_ms = HOUR_MS;
    };
    let mut broker = TestBroker::on(change, |parts| parts.back_ends = Some(unaffected(&back_ends)));
    broker.back_ends = back_ends;
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 2), 0);
    commit(&mut client, "kept");
    eventually("a sign", || bucket(&broker).last_sign().unwrap());
    broker
}

fn rescue(writer: &LeaderWriter) {
    let mut rescue = EmergencySnapshot::begin(writer).unwrap();
    while !rescue.step(writer).unwrap() {}
}

fn checkpoint(writer: &LeaderWriter) {
    let mut checkpoint = CheckpointRun::begin(writer).unwrap();
    while checkpoint.step(writer).unwrap().is_none() {}
}

/// The last of these has a higher name than the leader's own.
fn sign(writer: &LeaderWriter) {
    let mut heartbeat_writer =
        HeartbeatWriter::new(LeaderIntervals { checkpoint_interval_ms: 1_000, lease_ms: LEASE_MS });
    (0..100).for_each(|_| heartbeat_writer.sign(writer, false).unwrap());
}

type Trace = fn(&LeaderWriter);

/// Each with the words that name it, and the transactions that a restore then has.
const TRACES: [(Trace, &str, usize); 3] =
    [(rescue, "the rescue of frame", 2), (checkpoint, "acknowledged: checkpoint", 2), (sign, "sign of life shows", 1)];

/// Commits a transaction that only the trace shows afterwards, and no follower has read. The database is then away.
fn lose_a_commit(broker: &mut TestBroker, trace: Trace) {
    let journal = broker.back_ends.journal.clone();
    journal.set_away(true);
    let copy = journal.fork();
    commit(&mut broker.connect(), "lost");
    trace(&broker.running().broker.leadership().unwrap().writer);
    crash(broker);
    journal.go_back_to(&copy);
}

#[track_caller]
fn assert_waits(waiting: &Follower, words: &str) {
    await_unready(waiting, BEHIND);
    await_unready(waiting, words);
    assert_eq!(metric(waiting.admin, "oncelog_cluster_database_behind"), 1.0);
    assert_eq!(metric(waiting.admin, "oncelog_cluster_waiting_rescue_frame") > 0.0, words.contains("rescue"));
    assert_eq!(metric(waiting.admin, "oncelog_cluster_claims_total"), 0.0);
}

fn follower_by_way(broker: &TestBroker) -> (Follower, Arc<Way>) {
    let way = Arc::new(Way { shared: broker.back_ends.objects.clone(), ..Way::default() });
    let back_ends = BackEnds { objects: way.clone(), ..broker.back_ends.connect() };
    (follower_on(broker, 2, back_ends, |config| config.cluster.lease_ms = LEASE_MS), way)
}

#[test]
fn a_broker_that_starts_waits_for_a_restore() {
    for (trace, words, restored) in TRACES {
        let mut broker = with_one_commit();
        lose_a_commit(&mut broker, trace);
        broker.back_ends.journal.set_away(false);
        let waiting = spawn_follower(&broker, 2, (broker.back_ends.connect(), Clock::system()), |_| {});
        assert_waits(&waiting, words);
        let dir = TempDir::new().unwrap();
        let forced = RestoreRequest { skips_leader_check: true, accepts_loss: true, ..RestoreRequest::default() };
        restore(&broker.back_ends.setup(&dir), forced, &|_| {}).unwrap();
        eventually("a leader", || waiting.started.is_finished().then_some(()));
        assert_eq!(counts(&mut Client::connect(waiting.kafka)), [restored; 2], "{words}");
        assert_eq!(metric(waiting.admin, "oncelog_cluster_database_behind"), 0.0);
    }
}

#[test]
fn a_follower_does_not_claim_even_if_the_bucket_then_falls_silent() {
    side_by_side(TRACES, |(trace, words, _)| {
        let mut broker = with_one_commit();
        let (follower, way) = follower_by_way(&broker);
        lose_a_commit(&mut broker, trace);
        broker.back_ends.journal.set_away(false);
        assert_waits(&follower, words);
        let silence = way.gate.write();
        let asked = way.listings.load(Ordering::Relaxed);
        // A look at the bucket begins with three listings, so the one before has been given up by then.
        eventually("two more looks", || (way.listings.load(Ordering::Relaxed) > asked + 3).then_some(()));
        assert_waits(&follower, words);
        drop(silence);
    });
}

#[test]
fn a_follower_claims_without_a_slow_bucket_and_halts_when_it_answers() {
    side_by_side(TRACES, |(trace, words, _)| {
        let mut broker = with_one_commit();
        let (follower, way) = follower_by_way(&broker);
        lose_a_commit(&mut broker, trace);
        let before = broker.back_ends.objects.with(|objects| objects.clone());
        let silence = way.gate.write();
        broker.back_ends.journal.set_away(false);
        eventually("a claim", || (metric(follower.admin, "oncelog_cluster_claims_total") > 0.0).then_some(()));
        drop(silence);
        let halt = eventually("a halt", || broker.back_ends.journal.halted());
        assert!(halt.reason().starts_with(BEHIND) && halt.reason().contains(words), "{halt:?}");
        let evidence = |objects: &SortedMap<String, Bytes>| -> Vec<String> {
            objects.keys().filter(|name| name.contains("/signs/") || name.contains("/checkpoints/")).cloned().collect()
        };
        assert_eq!(broker.back_ends.objects.with(|objects| evidence(objects)), evidence(&before), "{words}");
    });
}

#[test]
fn brokers_go_on_when_a_living_leader_has_appended_what_was_lost() {
    let (broker, mut client) = crate::cluster::leader(|config| config.cluster.checkpoint_interval_ms = HOUR_MS);
    let journal = broker.back_ends.journal.clone();
    let copy = journal.fork();
    commit(&mut client, "repaired");
    journal.set_away(true);
    eventually("a rescue", || readiness(&broker).contains("is saved in the bucket").then_some(()));
    journal.go_back_to(&copy);
    let patient = |config: &mut Config| config.cluster.lease_ms = HOUR_MS;
    let waiting = spawn_follower(&broker, 2, (unaffected(&broker.back_ends), Clock::system()), patient);
    assert_waits(&waiting, "the rescue of frame");
    journal.set_away(false);
    eventually("a ready follower", || page(&waiting.admin.to_string(), "/readyz"));
    assert_eq!((counts(&mut broker.connect()), journal.halted()), ([1, 1], None));
    assert_eq!(metric(waiting.admin, "oncelog_cluster_database_behind"), 0.0);
}

#[test]
fn a_sign_that_cannot_be_read_is_judged_by_its_name() {
    let mut broker = with_one_commit();
    stop(&mut broker);
    let before_the_claim = broker.back_ends.journal.fork();
    broker.start_again(|_| {});
    let end = before_the_claim.positions().pop().unwrap();
    eventually("a sign", || bucket(&broker).last_sign().unwrap().filter(|sign| sign.at.number > end.number));
    stop_without_checkpoint(&mut broker);
    let objects = &broker.back_ends.objects;
    let names: Vec<String> = objects.with(|all| all.keys().filter(|name| name.contains("/signs/")).cloned().collect());
    names.iter().for_each(|name| objects.set_unreadable(name, Some(Outage::Failed)));
    let join = |journal: &MemJournal| {
        let dir = TempDir::new().unwrap();
        let back_ends = MemBackEnds { journal: journal.clone(), objects: objects.clone() };
        oncelog_cluster::JournalFollower::join(&back_ends.setup(&dir)).map(drop)
    };
    join(&broker.back_ends.journal).unwrap();
    let refused = join(&before_the_claim);
    assert!(matches!(refused, Err(JoinError::Behind(DatabaseBehind::Sign(_), _))), "{refused:?}");
    assert!(run(&broker.back_ends, FORCED).unwrap().has_journal);
}
