//! A bucket that is slow or away, or has lost objects.

use std::time::Duration;

use bytes::Bytes;

use super::fixture::{Cluster, JOURNAL_BYTES};
use super::link::Link;
use super::load::Load;
use super::records::{self, Bulk, IN_BULK, KAFKA_STORAGE_ERROR, Keyed, PADDING, PAIRS};
use super::{throughout, wait};
use crate::child::now;
use crate::clients::{RETRIABLE, Reconnecting};
use crate::raw::txn::end_txn_request;

const STALLED: &str = "a checkpoint cannot go on";
/// A commit takes milliseconds. One that waited for the bucket would take at least its timeout.
const COMMIT: Duration = Duration::from_secs(4);

/// Starts the leader again with an empty cache. It begins to warm that at once, so a fault must be there before.
fn restart_after(cluster: &mut Cluster<'_>, fault: impl FnOnce()) {
    cluster.checkpoint(0);
    cluster.nodes[0].process.terminate().unwrap();
    fault();
    cluster.lead(0);
}

/// The bucket is slow, then silent, and then closes all connections.
pub(super) fn away(cluster: &mut Cluster<'_>) {
    let relay = cluster.relay_bucket();
    cluster.start_for_bulk();
    let mut cold = Bulk::create(cluster.run, "cold");
    cold.write(10);
    restart_after(cluster, || relay.withhold(Some(IN_BULK)));
    cluster.pairs.check();
    let load = Load::start(cluster);
    relay.set(Link::Slow);
    cluster.checkpoint(0);
    load.work();
    let mut keyed = Keyed::create(cluster.run);

    let (half, mut longest) = (Duration::from_secs(cluster.long_or(30, 4)), Duration::ZERO);
    for link in [Link::Silent, Link::Cut] {
        relay.set(link);
        relay.withhold(None);
        (0..2).for_each(|_| keyed.write());
        throughout(half, || {
            let began = now();
            cluster.pairs.commit_one();
            cluster.pairs.check();
            longest = longest.max(began.elapsed());
            assert!(!keyed.is_compacted(), "a segment is compacted without the bucket");
            let (code, batches) = cold.try_read(2).unwrap();
            assert!(
                batches == 0 && code != KAFKA_STORAGE_ERROR && (code == 0 || RETRIABLE.contains(&code)),
                "a cold read: {code}"
            );
            assert!(cluster.nodes[0].is_ready());
        });
        load.work();
    }
    cluster.say(&format!("during {:?} without the bucket, a commit and its read took at most {longest:.1?}", 2 * half));
    assert!(longest < COMMIT || cluster.options.is_short);
    cluster.nodes[0].await_saying(STALLED);
    cluster.nodes[1].process.spawn();
    cluster.nodes[1].await_unready("the bucket");
    assert_eq!(cluster.nodes[1].logged("joined the cluster"), 0);

    relay.set(Link::Open);
    cold.check();
    wait("a compaction", || keyed.is_compacted());
    cluster.checkpoint(0);
    assert_eq!((cluster.leader(), cluster.nodes[0].logged("starting over")), (0, 0));
    // The bucket now has all that was written without it.
    cluster.nodes.iter_mut().for_each(|node| node.destroy());
    cluster.lead(0);
    cluster.pairs.check();
    load.finish();
}

/// The new leader needs downloads to open the logs of an open transaction.
pub(super) fn take_over_without(cluster: &mut Cluster<'_>) {
    let relay = cluster.relay_bucket();
    cluster.start();
    let open = cluster.pairs.begin();
    cluster.checkpoint(0);
    relay.withhold(Some(PADDING));
    cluster.follow(1);
    relay.set(Link::Cut);
    relay.withhold(None);
    cluster.nodes[0].destroy();
    wait("the claim", || cluster.nodes[1].metric("claims_total") > 0.0);
    let run = cluster.run;
    let answer = std::thread::scope(|scope| {
        let mut asker = None;
        throughout(2 * cluster.lease(), || {
            cluster.nodes[1].process.runs().unwrap();
            let Some(fetched) = records::fetch(run, (PAIRS, 0), 0) else { return };
            assert!(
                fetched.records.is_empty() && (fetched.code == 0 || RETRIABLE.contains(&fetched.code)),
                "{fetched:?}"
            );
            let request = end_txn_request(open.id, open.producer, true);
            asker.get_or_insert_with(|| {
                scope.spawn(move || Reconnecting::new(run, &run.broker, "early").ask(3, &request))
            });
        });
        cluster.say(&format!("without the bucket the new leader says {:?}", cluster.nodes[1].page("/readyz")));
        relay.set(Link::Open);
        asker.and_then(|asker| asker.join().unwrap())
    });
    assert!(
        answer.as_ref().is_none_or(|answer| answer.error_code == 0 || RETRIABLE.contains(&answer.error_code)),
        "{answer:?}"
    );
    cluster.await_lead_of(1);
    cluster.pairs.commit(&open);
    cluster.pairs.check();
    cluster.nodes[1].assert_first_life();
}

pub(super) fn journal_limit(cluster: &mut Cluster<'_>) {
    let relay = cluster.relay_bucket();
    cluster.start_for_bulk();
    let (mut bulk, load, open) = (Bulk::create(cluster.run, "bulk"), Load::start(cluster), cluster.pairs.begin());
    relay.set(Link::Cut);
    wait("a refusal", || {
        assert!(bulk.bytes() <= JOURNAL_BYTES, "the journal is beyond its limit");
        bulk.try_write() == KAFKA_STORAGE_ERROR
    });
    cluster.say(&format!("records were refused after {} bytes, with a limit of {JOURNAL_BYTES}", bulk.bytes()));
    assert!(bulk.bytes() > JOURNAL_BYTES / 2);
    cluster.pairs.commit(&open);
    cluster.pairs.check();
    throughout(Duration::from_secs(2), || assert_eq!(bulk.try_write(), KAFKA_STORAGE_ERROR));
    assert!(cluster.nodes[0].is_ready());
    relay.set(Link::Open);
    bulk.write(1);
    wait("a small journal", || cluster.nodes[0].metric("journal_bytes") < f64::from(JOURNAL_BYTES / 4));
    cluster.nodes[0].assert_first_life();
    cluster.nodes[0].destroy();
    cluster.lead(0);
    bulk.check();
    load.finish();
}

/// One topic's objects are deleted, and another's are overwritten. Later they are put back.
pub(super) fn lost_object(cluster: &mut Cluster<'_>) {
    let objects = cluster.objects();
    cluster.start_for_bulk();
    cluster.pairs.check();
    cluster.checkpoint(0);
    let (folder, mut saved) = (format!("{}/data", objects.folders().unwrap()[0]), Vec::<(String, Bytes)>::new());
    let topics = ["missing", "wrong"].map(|topic| {
        let (mut bulk, before) = (Bulk::create(cluster.run, topic), objects.list(&folder).unwrap());
        bulk.write(10);
        cluster.checkpoint(0);
        let new = objects.list(&folder).unwrap().into_iter().filter(|object| !before.contains(object));
        let names: Vec<_> =
            new.filter(|object| object.bytes > 450_000).map(|object| format!("{folder}/{}", object.name)).collect();
        saved.extend(names.iter().map(|name| (name.clone(), objects.get(name, None).unwrap().unwrap())));
        (bulk, names)
    });
    // The log's end is in an object that stays whole. It is short, so its upload takes in no large piece before it.
    let [(mut missing, deleted), (mut wrong, overwritten)] = topics;
    [&mut missing, &mut wrong].into_iter().for_each(|bulk| bulk.write(1));
    restart_after(cluster, || {
        objects.delete(&deleted).unwrap();
        for (name, bytes) in saved.iter().filter(|(name, _)| overwritten.contains(name)) {
            objects.put(name, vec![0xa5; bytes.len()].into()).unwrap();
        }
    });

    for (count, bulk) in [(1.0, &missing), (2.0, &wrong)] {
        wait("a read that fails", || {
            let (code, batches) = bulk.try_read(2).unwrap_or_default();
            assert_eq!(batches, 0, "records of a lost object");
            code == KAFKA_STORAGE_ERROR
        });
        wait("a count of lost pieces", || cluster.nodes[0].metric("lost_pieces_total") >= count);
    }
    let status = cluster.nodes[0].output(&["cluster", "status"], 0);
    assert!(status.contains("the bucket lacks"), "{status}");
    for _ in 0..2 {
        cluster.pairs.commit_one();
        cluster.checkpoint(0);
    }
    cluster.pairs.check();
    assert_eq!(cluster.nodes[0].logged("starting over"), 0);
    restart_after(cluster, || saved.into_iter().for_each(|(name, bytes)| objects.put(&name, bytes).unwrap()));
    [missing, wrong].iter().for_each(Bulk::check);
}
