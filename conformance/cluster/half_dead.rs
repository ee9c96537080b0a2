//! Servers that still answer, but on which the cluster cannot go on.

use std::time::Duration;

use oncelog_test_support::servers::Postgres;

use super::fixture::{Cluster, JOURNAL_BYTES};
use super::link::Link;
use super::load::Load;
use super::records::Bulk;
use super::three::ALL;
use super::{WAIT, wait};

const STRANGER: &str = "not from a known member";

/// All three brokers must have their rows on the promoted server, also after a restart, and so must commands.
#[track_caller]
fn expect_all_on_standby(cluster: &mut Cluster<'_>, database: &mut Postgres) {
    let live = "SELECT count(*) FROM oncelog.broker WHERE seen > now() - interval '2 s'";
    wait("three rows on the new primary", || database.standby().sql(live) == "3");
    let leader = cluster.await_three();
    cluster.checkpoint(leader);
    let restarted = (leader + 1) % 3;
    cluster.nodes[restarted].destroy();
    cluster.nodes[restarted].process.spawn();
    assert_eq!(cluster.await_three(), leader);
    assert_eq!(cluster.nodes[restarted].logged("cluster restore"), 0);
    let status = cluster.nodes[leader].output(&["cluster", "status"], 0);
    assert_eq!(status.matches("warm").count(), 2, "{status}");

    let exported = cluster.dir_of(3);
    let exported = exported.to_str().unwrap();
    let mut to_old = cluster.nodes[leader].process.command();
    to_old.env("ONCELOG_CLUSTER__DATABASE", Postgres::url_of(&database.primary.host()));
    let said = crate::child::run_within(WAIT.patience, to_old.args(["cluster", "export", exported]));
    assert!(said.code != Some(0) && said.stderr.contains("new primary"), "{said:?}");
    cluster.nodes[leader].output(&["cluster", "export", exported], 0);
}

/// The standby is promoted, and the old primary runs on without one.
pub(super) fn old_primary_runs_on(cluster: &mut Cluster<'_>) {
    cluster.make_three(None);
    let mut database = cluster.own_database();
    cluster.start_three();
    let (load, open) = (Load::start(cluster), cluster.pairs.begin());
    load.burst(Duration::from_millis(300));
    database.standby().promote();
    expect_all_on_standby(cluster, &mut database);
    cluster.pairs.commit(&open);
    cluster.pairs.check();
    load.work();
    load.finish();
}

pub(super) fn old_primary_returns(cluster: &mut Cluster<'_>) {
    cluster.make_three(None);
    let mut database = cluster.own_database();
    cluster.start_three();
    let open = cluster.pairs.begin();
    // A database that was only slow has the same lines, so those of the outages that have ended do not count.
    let ended = ALL.map(|node| cluster.nodes[node].logged("the database is back"));
    database.primary.stop();
    for node in ALL {
        wait("a line about the outage", || cluster.nodes[node].logged("the database is away") > ended[node]);
    }
    database.standby().promote();
    cluster.await_three();
    for node in ALL {
        wait("a line about its end", || cluster.nodes[node].logged("the database is back") > ended[node]);
    }
    cluster.pairs.commit(&open);
    database.primary.start();
    expect_all_on_standby(cluster, &mut database);
    cluster.pairs.commit_one();
    cluster.pairs.check();
    assert_eq!(ALL.map(|node| cluster.nodes[node].logged(STRANGER)), [0; 3]);
}

/// Only the leader loses the bucket. The cluster then takes more than the journal's limit.
pub(super) fn leader_without_bucket(cluster: &mut Cluster<'_>) {
    cluster.make_three(None);
    let relay = cluster.relay_bucket_of_first();
    cluster.set("CLUSTER__LEASE_MS", "30000");
    cluster.start_three();
    let open = cluster.pairs.begin();
    relay.set(Link::Cut);
    wait("a handover", || cluster.nodes[0].logged("alone has lost the bucket") == 1);
    cluster.await_successor(0);
    assert_eq!(cluster.nodes[0].logged("the bucket is away"), 1);
    cluster.pairs.commit(&open);
    let mut bulk = Bulk::create(cluster.run, "bulk");
    while bulk.bytes() <= JOURNAL_BYTES {
        bulk.write(1);
    }
    relay.set(Link::Open);
    cluster.await_three();
    cluster.pairs.check();
}
