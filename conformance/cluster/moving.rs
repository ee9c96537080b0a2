//! A single node's data moves into a cluster and out again. The first broker is the single node, and the second the cluster's.

use std::path::Path;

use super::fixture::Cluster;
use super::records::Bulk;
use super::restore::assert_says;
use super::{WAIT, throughout, wait};
use crate::raw::Client;
use crate::raw::txn::Member;

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// Runs a command against a broker.
#[track_caller]
fn ask(cluster: &Cluster<'_>, node: usize, words: &[&str]) -> String {
    let address = cluster.nodes[node].process.address().to_string();
    cluster.nodes[node].output(&[words, &["--bootstrap", &address]].concat(), 0)
}

/// All that must move besides the records: ids, configs, a group's offset, users and ACLs.
fn settings_of(cluster: &Cluster<'_>, node: usize) -> String {
    let mut client = Client::connect(cluster.nodes[node].process.address());
    let metadata = client.metadata(None, false);
    let topics: Vec<_> = metadata.topics.iter().map(|it| (&it.name, it.topic_id, it.partitions.len())).collect();
    let (configs, offset) = (client.given_to("bulk"), client.offset_fetch("readers", "bulk", 0, true));
    let (users, acls) = (ask(cluster, node, &["user", "list"]), ask(cluster, node, &["acl", "list"]));
    format!("{:?} {topics:?} {configs:?} {offset:?} {users} {acls}", metadata.cluster_id)
}

#[expect(clippy::disallowed_methods, reason = "the file of a user")]
fn change_settings(cluster: &Cluster<'_>, node: usize, (user, offset): (&str, i64)) -> String {
    let mut client = Client::connect(cluster.nodes[node].process.address());
    assert_eq!(client.set_topic("bulk", &[("delete.retention.ms", &format!("{offset}000000"))]), 0);
    assert_eq!(client.offset_commit("readers", &Member::default(), "bulk", 0, offset), 0);
    let password = cluster.options.dir.join(cluster.name).join("password");
    std::fs::write(&password, "a password").unwrap();
    ask(cluster, node, &["user", "set", user, "--new-password-file", text(&password)]);
    ask(cluster, node, &["acl", "add", "allow", user, "Read", "topic", "bulk"]);
    let settings = settings_of(cluster, node);
    assert!(settings.matches(user).count() >= 2 && settings.contains(&format!("(0, {offset})")), "{settings}");
    settings
}

pub(super) fn in_and_out(cluster: &mut Cluster<'_>) {
    cluster.set("ACL__ENABLED", "true");
    cluster.set("ACL__SUPER_USERS", "User:ANONYMOUS");
    cluster.set("CLUSTER__LEASE_MS", "30000");
    cluster.set("CLUSTER__HISTORY_MS", "3600000");
    cluster.nodes[0].process.unset("ONCELOG_CLUSTER__");
    cluster.start();
    let mut bulk = Bulk::create(cluster.run, "bulk");
    move_in(cluster, &mut bulk);
    move_out(cluster, &mut bulk);
}

/// The backup becomes a draft, and the directory with later changes and an open transaction the cluster.
fn move_in(cluster: &mut Cluster<'_>, bulk: &mut Bulk) {
    let (data, backup) = (cluster.nodes[0].process.data_dir(), cluster.options.dir.join(cluster.name).join("backup"));
    let adopt = |cluster: &Cluster<'_>, words: &[&str], code| {
        cluster.nodes[1].output(&[&["cluster", "adopt"], words].concat(), code)
    };
    bulk.write(18);
    cluster.nodes[0].output(&["backup", text(&backup)], 0);
    assert_says(&adopt(cluster, &[text(&data)], 1), "is in use by");
    assert_says(&adopt(cluster, &[text(&backup), "--data-dir", text(&backup)], 1), "is only read");
    assert_says(&adopt(cluster, &[text(&backup), "--draft"], 0), "It is a draft");
    cluster.nodes[1].process.spawn();
    cluster.nodes[1].await_unready("the draft of an adoption");
    assert_says(&cluster.nodes[1].output(&["cluster", "restore", "--skip-leader-check"], 1), "without --draft");
    assert_says(&cluster.nodes[1].output(&["cluster", "export", text(&backup.with_extension("out"))], 1), "the draft");

    bulk.write(1);
    let (settings, open) = (change_settings(cluster, 0, ("alice", 7)), cluster.pairs.begin());
    cluster.nodes[0].process.kill();
    assert_says(&adopt(cluster, &[text(&data)], 1), "needs a recovery");
    cluster.lead(0);
    throughout(cluster.lease(), || assert!(!cluster.nodes[1].is_ready()));
    cluster.nodes[0].process.terminate().unwrap();
    // The draft has all but half a megabyte.
    assert_says(&adopt(cluster, &[text(&data)], 0), "kB had to be uploaded");
    cluster.nodes[0].destroy();
    cluster.await_lead_of(1);
    assert_eq!(settings_of(cluster, 1), settings);
    cluster.pairs.commit(&open);
    cluster.pairs.check();
    bulk.check();
    // A command that was killed has left its cache.
    let stale = cluster.nodes[1].process.data_dir().join("restore.1");
    std::fs::create_dir_all(stale.join("cache")).unwrap();
    assert_says(&adopt(cluster, &[text(&backup)], 1), "not a draft of this data");
    assert!(!stale.exists());
}

/// One export is taken among transactions, one of a checkpoint before them, and one after the leader has died.
fn move_out(cluster: &mut Cluster<'_>, bulk: &mut Bulk) {
    let [early, busy, last] = ["early", "busy", "last"].map(|it| cluster.options.dir.join(cluster.name).join(it));
    bulk.write(1);
    let settings = change_settings(cluster, 1, ("bob", 8));
    cluster.checkpoint(1);
    let (taken_ms, at_checkpoint) =
        (cluster.nodes[1].metric("checkpoint_timestamp_seconds") * 1_000.0, cluster.pairs.committed.clone());
    cluster.pairs.commit_one();
    let (before, mut export) = (cluster.pairs.committed.len(), cluster.nodes[1].process.command());
    std::thread::scope(|scope| {
        let export =
            scope.spawn(|| crate::child::run_within(WAIT.patience, export.args(["cluster", "export", text(&busy)])));
        wait("the export", || {
            cluster.pairs.commit_one();
            export.is_finished()
        });
        assert_eq!(
            export.join().map(|said| (said.code, said.stdout.contains("ordinary backup"))).unwrap(),
            (Some(0), true)
        );
    });
    let open = cluster.pairs.begin();
    cluster.nodes[1].destroy();
    #[expect(clippy::cast_possible_truncation, reason = "it is a whole number of milliseconds")]
    let time = jiff::Timestamp::from_millisecond(taken_ms.round() as i64).unwrap().to_string();
    cluster.nodes[1].output(&["cluster", "export", text(&early), "--at", &time], 0);
    cluster.nodes[1].output(&["cluster", "export", text(&last)], 0);

    let committed = cluster.pairs.committed.clone();
    for (backup, least, most) in [(early, at_checkpoint.len(), at_checkpoint.len()), (busy, before, committed.len())] {
        start_on(cluster, &backup, &[]);
        let shown = cluster.pairs.shown();
        assert!(committed.starts_with(&shown) && (least..=most).contains(&shown.len()), "{backup:?}: {shown:?}");
    }
    start_on(cluster, &last, &["--final"]);
    assert_eq!(settings_of(cluster, 0), settings);
    cluster.pairs.commit(&open);
    cluster.pairs.check();
    bulk.check();
}

fn start_on(cluster: &mut Cluster<'_>, backup: &Path, flags: &[&str]) {
    cluster.nodes[0].destroy();
    cluster.nodes[0].output(&[&["restore", text(backup)], flags].concat(), 0);
    cluster.lead(0);
}
