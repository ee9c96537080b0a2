//! Three brokers are restarted one at a time with other settings or another release, while the clients work.

use std::path::Path;
use std::time::Duration;

use super::fixture::Cluster;
use super::load::Load;
use super::node::Node;
use super::records::Bulk;
use super::restore::{assert_says, rescue_of};
use super::three::ALL;
use super::wait;

const DIFFERS: &str = "the members differ in";
const UPGRADE: &[&str] = &["cluster", "upgrade"];
const UPGRADED: &str = "now writes format 4";
const BULK_BATCHES: u32 = 20;

/// A transaction stays open during each restart. `mixed` runs after the first.
#[track_caller]
fn roll(cluster: &mut Cluster<'_>, load: &mut Load, change: &dyn Fn(&mut Node), mixed: &dyn Fn(&mut Cluster<'_>)) {
    for node in ALL {
        let open = cluster.pairs.begin();
        load.burst(Duration::from_millis(300));
        cluster.nodes[node].process.terminate().unwrap();
        change(&mut cluster.nodes[node]);
        cluster.nodes[node].process.spawn();
        cluster.await_three();
        if node == 0 {
            mixed(cluster);
        }
        cluster.pairs.commit(&open);
        load.work();
        load.check();
        cluster.pairs.check();
    }
}

fn await_agreement(cluster: &mut Cluster<'_>) {
    wait("members that agree", || cluster.nodes.iter().all(|node| node.metric("differences") == 0.0));
}

/// ACLs are switched on and off again, and other settings change on the way.
pub(super) fn mixed_settings(cluster: &mut Cluster<'_>) {
    cluster.make_three(None);
    cluster.start_three();
    let mut load = Load::start(cluster);
    let stricter = |node: &mut Node| {
        node.process.set("ONCELOG_ACL__ENABLED", "true");
        node.process.set("ONCELOG_ACL__SUPER_USERS", "User:ANONYMOUS");
        node.process.set("ONCELOG_CLUSTER__HISTORY_MS", "120000");
    };
    roll(cluster, &mut load, &stricter, &|cluster| {
        ALL.into_iter().for_each(|node| cluster.nodes[node].await_saying(DIFFERS));
        for command in [&["cluster", "status"][..], &["doctor"]] {
            let said = cluster.nodes[1].run(command);
            assert!(said.stdout.contains("acl.enabled") && said.stdout.contains("cluster.history_ms"), "{said:?}");
        }
        assert!(cluster.nodes[1].logged(DIFFERS) > 0);
    });
    await_agreement(cluster);
    wait("a strict cluster", || cluster.nodes.iter().any(|node| node.logged("all members enforce ACLs") > 0));

    cluster.nodes[0].process.terminate().unwrap();
    cluster.nodes[0].process.set("ONCELOG_ACL__ENABLED", "false");
    cluster.nodes[0].process.spawn();
    cluster.nodes[0].await_unready("cluster.relax_acls");
    cluster.await_successor(0);
    let laxer = |node: &mut Node| {
        node.process.set("ONCELOG_ACL__ENABLED", "false");
        node.process.set("ONCELOG_CLUSTER__RELAX_ACLS", "true");
    };
    roll(cluster, &mut load, &laxer, &|cluster| cluster.nodes[0].await_saying(DIFFERS));
    await_agreement(cluster);
    cluster.say(&load.finish());
}

/// Creates a cluster with an earlier release. The returned load still runs.
fn start_with(cluster: &mut Cluster<'_>, earlier: &Path) -> (Load, Bulk) {
    cluster.make_three(None);
    cluster.set("CLUSTER__HISTORY_MS", "3600000");
    cluster.set("CREATE_TOPICS", "declared:1:1:retention.ms=60000");
    cluster.nodes.iter_mut().for_each(|node| node.process.set_program(earlier));
    cluster.start_three();
    let mut bulk = Bulk::create(cluster.run, "bulk");
    bulk.write(BULK_BATCHES);
    (Load::start(cluster).without_history(), bulk)
}

fn there_and_back(cluster: &mut Cluster<'_>, load: &mut Load, earlier: &Path) {
    let present = cluster.options.broker.clone();
    roll(cluster, load, &|node| node.process.set_program(&present), &|_| {});
    // The earlier release must start from a checkpoint of this one, with what only this one writes.
    let leader = cluster.await_three();
    assert_eq!(crate::raw::Client::connect(cluster.nodes[leader].process.address()).create_topic("new", 1), 0);
    cluster.checkpoint(leader);
    cluster.say("upgraded");
    roll(cluster, load, &|node| node.process.set_program(earlier), &|_| {});
    let leader = cluster.await_three();
    let metadata = crate::raw::Client::connect(cluster.nodes[leader].process.address()).metadata(Some(&["new"]), false);
    assert_eq!(metadata.topics[0].partitions.len(), 1);
    cluster.say("rolled back");
}

/// From the latest release to this one, back, and on again with empty disks and into the newest format.
pub(super) fn from_latest_release(cluster: &mut Cluster<'_>) {
    let latest = cluster.options.latest_release.clone().unwrap();
    let present = cluster.options.broker.clone();
    let (mut load, mut bulk) = start_with(cluster, &latest);
    there_and_back(cluster, &mut load, &latest);
    let of_latest = Moment::take(cluster);
    let replace = |node: &mut Node| {
        node.destroy();
        node.process.set_program(&present);
    };
    assert_eq!(set_declared_retention(cluster, "-1"), "60000");
    roll(cluster, &mut load, &replace, &|cluster| assert_says(&cluster.nodes[0].output(UPGRADE, 1), "format"));
    assert!(cluster.nodes.iter().any(|node| node.logged("run `oncelog cluster upgrade`") > 0));
    assert_eq!(set_declared_retention(cluster, "-1"), "-1", "the rows of the latest release need no upgrade");
    omit_retention(cluster);
    load.burst(Duration::from_millis(300));
    assert_says(&cluster.nodes[0].output(UPGRADE, 0), UPGRADED);
    omit_retention(cluster);
    roll(cluster, &mut load, &Node::destroy, &|_| {});
    bulk.check();
    cluster.say(&format!("upgraded again: {}", load.finish()));
    bulk.is_restored = true;
    of_latest.restore(cluster);
    cluster.pairs.committed = cluster.pairs.shown();
    rescue_of(cluster, &latest);
    bulk.check();
}

/// A follower without the setting is refused, by the leader's value before the upgrade and by the stored one after it.
fn omit_retention(cluster: &mut Cluster<'_>) {
    const RETENTION: &str = "ONCELOG_TOPICS__RETENTION_MS";
    let follower = (cluster.await_three() + 1) % ALL.len();
    let node = &mut cluster.nodes[follower];
    node.process.terminate().unwrap();
    node.process.set(RETENTION, "");
    node.process.spawn();
    node.await_unready("kept with topics.retention_ms = -1");
    node.process.terminate().unwrap();
    node.process.unset(RETENTION);
    node.process.spawn();
    cluster.await_three();
}

/// Returns the value before.
fn set_declared_retention(cluster: &mut Cluster<'_>, value: &str) -> String {
    let leader = cluster.await_three();
    let mut client = crate::raw::Client::connect(cluster.nodes[leader].process.address());
    let (key, before) = client.given_to("declared").remove(0);
    assert_eq!(client.alter_keys((2, "declared"), &[(&key, 0, Some(value))]), 0);
    before
}

pub(super) fn from_format_1(cluster: &mut Cluster<'_>) {
    from_old_release(cluster, &cluster.options.old_release.clone().unwrap());
}

pub(super) fn from_format_2(cluster: &mut Cluster<'_>) {
    from_old_release(cluster, &cluster.options.format_2_release.clone().unwrap());
}

/// This release does not join a cluster of an old release, but takes over its bucket once that has stopped.
fn from_old_release(cluster: &mut Cluster<'_>, old: &Path) {
    let present = cluster.options.broker.clone();
    let (mut load, mut bulk) = start_with(cluster, old);
    load.work();
    let in_old_format = Moment::take(cluster);
    assert_eq!(set_declared_retention(cluster, "-1"), "60000");
    let begun_by_old = cluster.pairs.begin();
    for node in ALL {
        cluster.nodes[node].process.terminate().unwrap();
        cluster.nodes[node].process.set_program(&present);
        cluster.nodes[node].process.spawn();
        if node == 0 {
            cluster.nodes[node].await_unready("stop all brokers of the old release");
            load.work();
            assert!(!cluster.nodes[node].is_ready());
        }
    }
    assert_eq!(set_declared_retention(cluster, "-1"), "60000", "the earlier format keeps the earlier behavior");
    cluster.pairs.commit(&begun_by_old);
    assert!(cluster.nodes.iter().any(|node| node.logged("run `oncelog cluster upgrade`") > 0));
    let open = cluster.pairs.begin();
    load.burst(Duration::from_millis(300));
    assert_says(&cluster.nodes[0].output(UPGRADE, 0), UPGRADED);
    cluster.pairs.commit(&open);
    let in_newest_format = Moment::take(cluster);
    // Each broker starts from the bucket alone.
    roll(cluster, &mut load, &Node::destroy, &|_| {});
    assert_eq!(set_declared_retention(cluster, "-1"), "-1");
    bulk.check();
    cluster.say(&format!("upgraded to the newest format: {}", load.finish()));
    bulk.is_restored = true;
    for moment in [in_newest_format, in_old_format] {
        moment.restore(cluster);
        bulk.check();
    }
}

/// The time of a checkpoint, and the scenario's own transactions in it.
struct Moment {
    time: jiff::Timestamp,
    committed: Vec<u32>,
}

impl Moment {
    fn take(cluster: &mut Cluster<'_>) -> Self {
        let leader = cluster.await_three();
        cluster.checkpoint(leader);
        let seconds = cluster.nodes[leader].metric("checkpoint_timestamp_seconds");
        #[expect(clippy::cast_possible_truncation, reason = "it is a whole number of milliseconds")]
        let time = jiff::Timestamp::from_millisecond((seconds * 1_000.0).round() as i64).unwrap();
        Self { time, committed: cluster.pairs.committed.clone() }
    }

    fn restore(self, cluster: &mut Cluster<'_>) {
        cluster.nodes.iter_mut().for_each(Node::destroy);
        cluster.nodes[0].output(&["cluster", "restore", "--skip-leader-check", "--at", &self.time.to_string()], 0);
        cluster.lead(0);
        assert!(self.committed.len() < cluster.pairs.committed.len());
        assert_eq!(cluster.pairs.shown(), self.committed);
    }
}
