//! A fail-over loses confirmed groups. The cluster must halt if, and only if, no broker can append them again.

use std::sync::Arc;

use oncelog_cluster::backend::{FramePosition, SharedJournal};
use oncelog_cluster::{CheckpointRun, ClaimResult, ClusterSetup, JournalFollower, LeaderWriter, REPAIR_MS};
use oncelog_engine::Now;
use oncelog_store::StoreError;

use super::process::Process;
use super::{Cluster, Rates};

/// Panics at a wrong outcome.
pub fn run() {
    a_checkpoint_meets_the_loss_first();
    a_follower_without_copies_waits();
    the_repair_ends_within_a_resync();
    nobody_has_the_groups();
    a_slow_repair_is_awaited();
    a_claim_ends_the_wait();
    another_broker_has_claimed();
    the_database_holds_a_new_cluster();
}

/// Returns a cluster whose journal ends two groups after a checkpoint's cut, and a follower that has started from that.
fn after_a_checkpoint() -> (Cluster, Arc<LeaderWriter>, Box<JournalFollower>, Process) {
    let mut cluster = Cluster::new(0, Rates::default());
    let (writer, _) = cluster.take_over();
    (0..5).for_each(|_| writer.confirm().unwrap());
    let mut checkpoint = CheckpointRun::begin(&writer).unwrap();
    while checkpoint.step(&writer).unwrap().is_none() {}
    let (mut follower, process) = cluster.start_follower().unwrap();
    follower.poll().unwrap();
    (cluster, writer, follower, process)
}

/// A fail-over breaks every connection, so the follower's next call fails.
fn lose_the_checkpoint(cluster: &Cluster, follower: &mut JournalFollower) {
    cluster.journal.fail_over(5);
    assert_busy(follower.poll());
}

#[track_caller]
fn assert_busy<T>(result: Result<T, StoreError>) {
    let error = result.err();
    assert!(matches!(error, Some(StoreError::Busy(_))), "{error:?}");
}

#[track_caller]
fn assert_halts<T>(cluster: &Cluster, result: Result<T, StoreError>) {
    assert!(result.err().is_some_and(|error| error.to_string().contains("the cluster is halted")));
    assert!(cluster.journal.halted().is_some_and(|halt| halt.reason().contains("has lost confirmed data")));
}

#[track_caller]
fn assert_follows(cluster: &Cluster, writer: &LeaderWriter, follower: &mut JournalFollower) {
    (0..2).for_each(|_| writer.confirm().unwrap());
    while follower.poll().unwrap().frames > 0 {}
    assert_eq!(follower.position().number, writer.position() - 1);
    cluster.check_journal();
}

fn a_checkpoint_meets_the_loss_first() {
    let (cluster, writer, mut follower, _) = after_a_checkpoint();
    lose_the_checkpoint(&cluster, &mut follower);
    CheckpointRun::begin(&writer).unwrap();
    assert_follows(&cluster, &writer, &mut follower);
}

fn a_follower_without_copies_waits() {
    let (cluster, writer, mut follower, _) = after_a_checkpoint();
    lose_the_checkpoint(&cluster, &mut follower);
    for mono_ms in [0, 1, REPAIR_MS - 1] {
        cluster.set_time(Now { mono_ms, wall_ms: 0 });
        assert_busy(follower.poll());
    }
    assert_follows(&cluster, &writer, &mut follower);
}

fn the_repair_ends_within_a_resync() {
    let (cluster, writer, mut follower, process) = after_a_checkpoint();
    lose_the_checkpoint(&cluster, &mut follower);
    let leader = Arc::clone(&writer);
    process.before_bounds(move || leader.confirm().unwrap());
    assert_busy(follower.poll());
    assert_follows(&cluster, &writer, &mut follower);
}

fn nobody_has_the_groups() {
    let (cluster, _, mut follower, _) = after_a_checkpoint();
    lose_the_checkpoint(&cluster, &mut follower);
    assert_busy(follower.poll());
    cluster.set_time(Now { mono_ms: REPAIR_MS, wall_ms: 0 });
    assert_halts(&cluster, follower.poll());
}

/// Each group that comes back starts the wait again.
fn a_slow_repair_is_awaited() {
    let (cluster, writer, mut follower, _) = after_a_checkpoint();
    let rows = cluster.journal.clone().read(FramePosition::default()).unwrap();
    lose_the_checkpoint(&cluster, &mut follower);
    assert_busy(follower.poll());
    let end = cluster.journal.positions().pop().unwrap();
    let next = rows.iter().find(|row| row.at.number == end.number + 1).unwrap();
    assert_eq!(cluster.journal.clone().append(end, next), Ok(true));
    for mono_ms in [REPAIR_MS - 1, REPAIR_MS + 1] {
        cluster.set_time(Now { mono_ms, wall_ms: 0 });
        assert_busy(follower.poll());
    }
    assert_follows(&cluster, &writer, &mut follower);
}

/// A follower that lags has seen no loss, and takes over.
fn a_claim_ends_the_wait() {
    let mut cluster = Cluster::new(0, Rates::default());
    let (writer, _) = cluster.take_over();
    let (mut lagging, _) = cluster.start_follower().unwrap();
    (0..5).for_each(|_| writer.confirm().unwrap());
    let mut checkpoint = CheckpointRun::begin(&writer).unwrap();
    while checkpoint.step(&writer).unwrap().is_none() {}
    let (mut follower, _) = cluster.start_follower().unwrap();
    lose_the_checkpoint(&cluster, &mut follower);
    assert_busy(follower.poll());
    while !lagging.poll().is_ok_and(|polled| polled.frames == 0) {}
    assert!(matches!(lagging.claim(), Ok(ClaimResult::Won(_))));
    assert_halts(&cluster, follower.poll());
}

fn another_broker_has_claimed() {
    let mut cluster = Cluster::new(0, Rates::default());
    let (writer, _) = cluster.take_over();
    (0..5).for_each(|_| writer.confirm().unwrap());
    cluster.journal.fail_over(2);
    cluster.depose();
    assert_halts(&cluster, writer.confirm());
}

/// Every journal begins with the same position, so the old groups would fit into the new one.
fn the_database_holds_a_new_cluster() {
    let mut cluster = Cluster::new(0, Rates::default());
    let (writer, _) = cluster.take_over();
    let (mut follower, _) = cluster.start_follower().unwrap();
    (0..5).for_each(|_| writer.confirm().unwrap());
    follower.poll().unwrap();
    cluster.journal.clear();
    JournalFollower::start(&ClusterSetup { fresh_id: "new".to_owned(), ..cluster.process().setup() }).unwrap();
    assert_busy(follower.poll());
    assert!(follower.poll().is_err_and(|error| error.to_string().contains("now holds another cluster")));
    assert_eq!((cluster.journal.positions().len(), cluster.journal.halted()), (1, None));
}
