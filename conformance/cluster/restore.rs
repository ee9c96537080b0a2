//! A database that has lost confirmed groups for good, and `oncelog cluster restore`.

use std::path::Path;
use std::time::Duration;

use oncelog_test_support::servers::Postgres;

use super::database::{fail_over_with_loss, leave_standby_behind};
use super::fixture::Cluster;
use super::link::{FaultyRelay, Link};
use super::{throughout, wait};

const ADVICE: &str = "oncelog cluster restore";
const HALTED: &str = "the cluster is halted";
const RESTORE: &[&str] = &["cluster", "restore"];
const FORCE: &[&str] = &["cluster", "restore", "--skip-leader-check", "--accept-loss"];
const DOCTOR: &[&str] = &["cluster", "doctor"];

#[track_caller]
pub(super) fn assert_says(output: &str, text: &str) {
    assert!(output.contains(text), "{text:?} is not in:\n{output}");
}

fn replace_database(cluster: &Cluster<'_>, template: &str) {
    cluster.administer(&format!("DROP DATABASE \"{}\" WITH (FORCE)", cluster.name));
    cluster.administer(&format!("CREATE DATABASE \"{}\" OWNER oncelog TEMPLATE \"{template}\"", cluster.name));
}

/// No broker may become ready, for longer than it would wait before a claim.
#[track_caller]
fn assert_stays_down(cluster: &Cluster<'_>) {
    throughout(cluster.lease() + Duration::from_secs(1), || assert!(!cluster.nodes.iter().any(|node| node.is_ready())));
}

/// The restored cluster must take writes, and keep them across the loss of its brokers.
#[track_caller]
fn assert_goes_on(cluster: &mut Cluster<'_>) {
    cluster.pairs.check();
    cluster.pairs.commit_one();
    cluster.nodes.iter_mut().for_each(|node| node.destroy());
    cluster.lead(1);
    cluster.pairs.check();
}

/// A new broker claims the promoted standby before the old leader can send the lost frames again.
pub(super) fn loss_halted(cluster: &mut Cluster<'_>) {
    let mut database = cluster.own_database();
    let relay = FaultyRelay::to(database.standby().port());
    relay.set(Link::Cut);
    let url = Postgres::url_of(&format!("{},{}", database.primary.host(), relay.host()));
    cluster.nodes[0].process.set("ONCELOG_CLUSTER__DATABASE", &url);
    // A checkpoint or a sign that tells of the lost frames would keep the new broker from starting.
    let bucket = cluster.relay_bucket_of_first();
    cluster.set("CLUSTER__CHECKPOINT_INTERVAL_MS", "3600000");
    cluster.start();
    bucket.set(Link::Cut);
    let kept = cluster.pairs.committed.clone();
    leave_standby_behind(&mut database);
    (0..3).for_each(|_| cluster.pairs.commit_one());
    fail_over_with_loss(&mut database);
    cluster.lead(1);
    cluster.pairs.committed = kept;
    cluster.pairs.check();
    cluster.pairs.commit_one();

    bucket.set(Link::Open);
    cluster.nodes[0].await_unready("is saved in the bucket");
    relay.set(Link::Open);
    cluster.nodes.iter_mut().for_each(|node| node.await_unready(HALTED));
    assert_says(&database.standby().sql("SELECT halted FROM oncelog.cluster"), "has lost confirmed data");
    // A leader saves its rescue first, and sets the metric once it has started over.
    wait("the halt in the metrics", || cluster.nodes[1].metric("halted") > 0.0);
    assert_says(&cluster.nodes[1].output(&["cluster", "status"], 0), ADVICE);
    assert_says(&cluster.nodes[1].output(DOCTOR, 1), ADVICE);
    assert_stays_down(cluster);
    // With this checkpoint interval, the watch for a living leader would take half a minute.
    assert_says(&cluster.nodes[1].output(FORCE, 0), "with all that the database still had");
    cluster.leader();
    assert_goes_on(cluster);
}

/// The database is dropped under a leader that cannot reach the bucket, and whose last checkpoint was cut among transactions.
pub(super) fn dropped(cluster: &mut Cluster<'_>) {
    let bucket = cluster.relay_bucket();
    cluster.set("CLUSTER__CHECKPOINT_INTERVAL_MS", "200");
    cluster.start();
    assert_says(&cluster.nodes[0].output(FORCE, 1), "a broker is leading");
    (0..10).for_each(|_| cluster.pairs.commit_one());
    cluster.checkpoint(0);
    let (certain, taken) = (cluster.pairs.committed.len(), cluster.nodes[0].metric("checkpoint_timestamp_seconds"));
    wait("a checkpoint among transactions", || {
        (0..20).for_each(|_| cluster.pairs.commit_one());
        cluster.nodes[0].metric("checkpoint_timestamp_seconds") > taken
    });
    bucket.set(Link::Cut);
    (0..3).for_each(|_| cluster.pairs.commit_one());
    replace_database(cluster, "template0");
    cluster.nodes[0].await_unready("holds no cluster");
    cluster.nodes[0].destroy();
    bucket.set(Link::Open);

    assert_says(
        &cluster.nodes[1].output(&["cluster", "restore", "--dry-run", "--skip-leader-check", "--accept-loss"], 0),
        "would be lost",
    );
    assert_says(&cluster.nodes[1].output(RESTORE, 0), "Whatever was acknowledged after that time is lost");
    cluster.lead(1);
    // The checkpoint may have an open transaction.
    cluster.pairs.init("quick", Duration::from_secs(60));
    let (shown, committed) = (cluster.pairs.shown(), std::mem::take(&mut cluster.pairs.committed));
    cluster.say(&format!("{} of {} transactions are restored", shown.len(), committed.len()));
    assert!(committed.starts_with(&shown) && (certain..=committed.len() - 3).contains(&shown.len()), "{shown:?}");
    cluster.pairs.committed = shown;
    assert_goes_on(cluster);
}

/// Neither the broker that runs nor one that starts may begin an empty cluster. Both go on by themselves after a restore.
pub(super) fn empty(cluster: &mut Cluster<'_>) {
    cluster.start();
    cluster.checkpoint(0);
    cluster.pairs.commit_one();
    replace_database(cluster, "template0");
    cluster.nodes[1].process.spawn();
    cluster.nodes[0].await_unready("holds no cluster");
    cluster.nodes[1].await_unready(ADVICE);
    assert_says(&cluster.nodes[1].output(DOCTOR, 1), ADVICE);
    assert_stays_down(cluster);
    assert_eq!(cluster.sql("SELECT count(*) FROM pg_namespace WHERE nspname = 'oncelog'"), "0");
    cluster.nodes[0].await_unready("is saved in the bucket");
    assert_says(&cluster.nodes[1].output(RESTORE, 1), "waits for its database");
    assert_says(&cluster.nodes[1].output(FORCE, 0), "with all that its leader had saved");
    cluster.leader();
    assert_goes_on(cluster);
}

/// Somebody else's files are below the prefix, and for a while another cluster's checkpoint too.
pub(super) fn shared_prefix(cluster: &mut Cluster<'_>) {
    cluster.start();
    cluster.checkpoint(0);
    let objects = cluster.objects();
    let id = objects.folders().unwrap().remove(0);
    objects.put("--exports/monday.tar", "x".into()).unwrap();
    cluster.nodes[0].output(DOCTOR, 0);
    let other = format!("neighbor/checkpoints/{0:020}-{0:020}-{0:020}", 1);
    objects.put(&other, "x".into()).unwrap();
    assert_says(&cluster.nodes[0].output(DOCTOR, 1), "its directory neighbor holds a cluster");
    cluster.nodes[0].destroy();
    replace_database(cluster, "template0");
    assert_says(&cluster.nodes[1].output(FORCE, 1), "neighbor");
    objects.delete(&[other]).unwrap();
    assert_says(&cluster.nodes[1].output(&["cluster", "status"], 0), &id);
    cluster.nodes[1].output(FORCE, 0);
    cluster.lead(0);
    assert_goes_on(cluster);
}

/// The database comes back from a copy that is older than the newest checkpoint, and no broker has survived.
pub(super) fn old(cluster: &mut Cluster<'_>) {
    cluster.start();
    cluster.nodes[0].process.terminate().unwrap();
    let copy = format!("{}-copy", cluster.name);
    cluster.administer(&format!("CREATE DATABASE \"{copy}\" OWNER oncelog TEMPLATE \"{}\"", cluster.name));
    cluster.lead(0);
    cluster.pairs.commit_one();
    cluster.checkpoint(0);
    cluster.nodes[0].destroy();
    replace_database(cluster, &copy);
    cluster.nodes[0].process.spawn();
    cluster.nodes[0].await_unready("the database is behind the bucket");
    cluster.nodes[0].await_unready(ADVICE);
    assert_stays_down(cluster);
    cluster.nodes[1].output(FORCE, 0);
    cluster.await_lead_of(0);
    assert_goes_on(cluster);
}

/// A leader of an earlier release loses its database. This release then meets its rescue and a copy that lacks those commits.
pub(super) fn rescue_of(cluster: &mut Cluster<'_>, earlier: &Path) {
    cluster.nodes[0].process.terminate().unwrap();
    let copy = format!("{}-copy", cluster.name);
    cluster.administer(&format!("CREATE DATABASE \"{copy}\" OWNER oncelog TEMPLATE \"{}\"", cluster.name));
    cluster.set("CLUSTER__CHECKPOINT_INTERVAL_MS", "3600000");
    cluster.nodes[0].process.set_program(earlier);
    cluster.lead(0);
    (0..3).for_each(|_| cluster.pairs.commit_one());
    replace_database(cluster, "template0");
    cluster.nodes[0].await_unready("is saved in the bucket");
    cluster.nodes[0].destroy();
    replace_database(cluster, &copy);

    cluster.nodes[0].process.set_program(&cluster.options.broker);
    cluster.nodes[0].process.spawn();
    cluster.nodes[0].await_unready("the rescue of frame");
    assert_says(&cluster.nodes[1].output(FORCE, 0), "with all that its leader had saved");
    cluster.await_lead_of(0);
    assert_goes_on(cluster);
}

/// The manual's steps for moving to another database, with an open transaction.
pub(super) fn moved(cluster: &mut Cluster<'_>) {
    cluster.set("CLUSTER__CHECKPOINT_INTERVAL_MS", "3600000");
    cluster.start();
    let open = cluster.pairs.begin();
    cluster.nodes[0].process.terminate().unwrap();
    assert_says(&cluster.nodes[0].output(&["cluster", "leave"], 0), "the bucket has all of it");
    // A supervisor starts a broker with the old settings.
    cluster.nodes[1].process.spawn();
    cluster.nodes[1].await_unready("has left this database");
    assert_says(&cluster.nodes[1].output(RESTORE, 1), "has left this database");
    cluster.administer("CREATE DATABASE moved OWNER oncelog");
    let url = cluster.url(&cluster.servers.database.hosts()).replace(cluster.name, "moved");
    cluster.set("CLUSTER__DATABASE", &url);
    assert_says(&cluster.nodes[0].output(FORCE, 0), "fenced nobody");
    cluster.lead(0);
    throughout(cluster.lease() + Duration::from_secs(1), || assert!(!cluster.nodes[1].is_ready()));
    cluster.pairs.commit(&open);
    assert_goes_on(cluster);
}
