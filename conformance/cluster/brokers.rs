//! Brokers that are killed or paused, or whose disk fails.

use std::fs::File;
use std::net::TcpStream;
use std::time::Duration;

use kafka_protocol::messages::{EndTxnRequest, FetchRequest, ListOffsetsRequest, ProduceRequest};
use rdkafka::producer::{BaseRecord, Producer as _};
use rustix::process::Signal;

use super::fixture::{CACHE_BYTES, Cluster};
use super::link::Link;
use super::load::Load;
use super::node::FOLLOWS;
use super::records::{self, Bulk, Open, PADDING, PAIRS, TICKS};
use super::{throughout, wait};
use crate::ballast::Ballast;
use crate::child::now;
use crate::dice::Dice;
use crate::librdkafka::{self, Deliveries, Producer};
use crate::raw::Client;
use crate::raw::batch::Batch;
use crate::raw::data::Isolation::ReadUncommitted;
use crate::raw::data::{Appended, Fetched, LATEST, fetch_request, list_offsets_request, produce_request};
use crate::raw::txn::end_txn_request;

const OFFSET_OUT_OF_RANGE: i16 = 1;
const TOPIC_ALREADY_EXISTS: i16 = 36;
/// Together they exceed the cache.
const BULK_BATCHES: u32 = 76;
/// So many rounds lie between two that read more than the cache holds.
const EVICTION_ROUNDS: u32 = 20;

/// Ends the lead of a broker, and commits the open transaction on the next leader. Returns the time without a leader.
type Fault = fn(&mut Cluster<'_>, usize, &Open, &mut Dice) -> Duration;

pub(super) fn lost_disk(cluster: &mut Cluster<'_>) {
    rounds(cluster, 1, |cluster, _, open, dice| {
        cluster.nodes[0].destroy();
        // The second kill meets the start, the claim or the recovery.
        if dice.permille(150) {
            cluster.nodes[0].process.spawn();
            std::thread::sleep(dice.ms(0, 1_300));
            cluster.nodes[0].destroy();
        }
        let began = now();
        cluster.lead(0);
        let gap = began.elapsed();
        cluster.pairs.commit(open);
        gap
    });
}

pub(super) fn take_over(cluster: &mut Cluster<'_>) {
    rounds(cluster, 2, |cluster, old, open, _| {
        let began = now();
        cluster.nodes[old].destroy();
        cluster.await_lead_of(1 - old);
        let gap = began.elapsed();
        cluster.nodes[old].process.spawn();
        cluster.pairs.commit(open);
        gap
    });
}

pub(super) fn pause(cluster: &mut Cluster<'_>) {
    rounds(cluster, 2, |cluster, old, open, dice| {
        let clients = greeted_clients(cluster.nodes[old].process.address());
        let began = now();
        cluster.nodes[old].process.signal(Signal::STOP);
        cluster.run.broker.prefer(cluster.nodes[1 - old].process.address());
        cluster.await_lead_of(1 - old);
        let gap = began.elapsed();
        cluster.pairs.commit(open);
        cluster.pairs.commit_one();
        std::thread::sleep(dice.ms(0, 200));
        wake(cluster, old, clients, open);
        // Only a restart makes a follower of a leader.
        cluster.nodes[old].await_unready(FOLLOWS);
        gap
    });
}

/// A client waits for ApiVersions before its first request in a transaction, and a stopped broker would not answer.
pub(super) fn greeted_clients(address: std::net::SocketAddr) -> [Client; 4] {
    [(); 4].map(|()| {
        let mut client = Client::connect(address);
        client.api_versions();
        client
    })
}

/// Wakes a deposed leader with requests waiting, to which its old state would give wrong answers.
pub(super) fn wake(cluster: &Cluster<'_>, old: usize, clients: [Client; 4], committed: &Open) {
    let mut end = None;
    wait("the new leader's end", || {
        end = records::fetch(cluster.run, (PAIRS, 0), 0).filter(|it| it.code == 0).map(|it| it.high_watermark);
        end.is_some()
    });
    let end = end.unwrap();
    let [mut lister, mut reader, mut writer, mut aborter] = clients;
    let listed = lister.send(8, &list_offsets_request(PAIRS, 0, LATEST, ReadUncommitted));
    let read = reader.send(12, &fetch_request(PAIRS, 0, end, ReadUncommitted));
    let written = writer.send(9, &produce_request(TICKS, 0, None, Batch::plain(1).bytes()));
    let aborted = aborter.send(3, &end_txn_request(committed.id, committed.producer, false));
    cluster.nodes[old].process.signal(Signal::CONT);
    if let Ok(answer) = lister.try_receive::<ListOffsetsRequest>(listed) {
        let result = &answer.topics[0].partitions[0];
        assert!(result.error_code != 0 || result.offset >= end, "the deposed leader gives an old end: {result:?}");
    }
    let code = reader.try_receive::<FetchRequest>(read).map(|answer| Fetched::of(&answer).code);
    assert!(!matches!(code, Ok(OFFSET_OUT_OF_RANGE)), "the deposed leader says that the end is out of range");
    let code = writer.try_receive::<ProduceRequest>(written).map(|answer| Appended::of(&answer).code);
    assert!(!matches!(code, Ok(0)), "the deposed leader acknowledges a record");
    let code = aborter.try_receive::<EndTxnRequest>(aborted).map(|answer| answer.error_code);
    assert!(!matches!(code, Ok(0)), "the deposed leader aborts a committed transaction");
}

fn rounds(cluster: &mut Cluster<'_>, brokers: usize, fault: Fault) {
    let count = cluster.options.rounds.unwrap_or(cluster.long_or(200, 3));
    cluster.start_for_bulk();
    let mut bulk = Bulk::create(cluster.run, "bulk");
    bulk.write(BULK_BATCHES);
    cluster.checkpoint(0);
    cluster.nodes[0].process.terminate().unwrap();
    cluster.set("CLUSTER__LEASE_MS", cluster.long_or("1000", "5000"));
    cluster.set("CLUSTER__CHECKPOINT_INTERVAL_MS", "1500");
    cluster.nodes.iter_mut().take(brokers).for_each(|node| node.process.spawn());
    cluster.leader();
    let (mut load, mut dice) = (Load::start(cluster), Dice::new(cluster.options.seed, 1 << 42));
    let (first_group, mut gaps, began) = (cluster.journal().0, Vec::new(), now());
    for round in 1..=count {
        cluster.run.history.lock().enter_round(round);
        let open = cluster.pairs.begin();
        cluster.leader();
        load.burst(dice.ms(60, 300));
        // With the short lease, a busy machine can change the leader at any time.
        let leader = cluster.leader();
        gaps.push(fault(cluster, leader, &open, &mut dice));
        load.work();
        if round % EVICTION_ROUNDS == 2 {
            evict(cluster, &bulk);
        }
        load.check();
        if round % 10 == 0 {
            cluster.pairs.check();
            cluster.say(&format!("round {round} after {:.0} s: {}", began.elapsed().as_secs_f32(), load.summary()));
        }
    }
    let leader = cluster.leader();
    cluster.checkpoint(leader);
    wait("a trim of the journal", || records::tick(cluster.run) == 0 && cluster.journal().0 > first_group);
    cluster.nodes.iter_mut().for_each(|node| node.destroy());
    cluster.lead(0);
    cluster.pairs.check();
    gaps.sort();
    let gap = |index: usize| gaps.get(index).map_or(0.0, Duration::as_secs_f32);
    let (median, longest) = (gap(gaps.len() / 2), gap(gaps.len().saturating_sub(1)));
    cluster.say(&format!("rounds {count} {}; without a leader {median:.1} s, at most {longest:.1} s", load.finish()));
}

/// Reads more than the cache holds while the clients work. On a busy machine the leader may change meanwhile.
fn evict(cluster: &mut Cluster<'_>, bulk: &Bulk) {
    let excess = f64::from(bulk.bytes().checked_sub(CACHE_BYTES).unwrap());
    wait("downloads, and a cache within its limit", || {
        let leader = cluster.leader();
        let node = &cluster.nodes[leader];
        bulk.check();
        let Ok(chunks) = std::fs::read_dir(node.process.data_dir().join("cache/chunks")) else { return false };
        let cached: u64 = chunks.flatten().filter_map(|chunk| chunk.metadata().ok()).map(|chunk| chunk.len()).sum();
        cached <= CACHE_BYTES.into() && node.metric("downloaded_bytes_total") > excess
    });
}

/// The leader is paused and never woken, so that no connection is closed.
pub(super) fn silent_leader(cluster: &mut Cluster<'_>) {
    const TIMEOUT: Duration = Duration::from_secs(6);
    cluster.start_both();
    let mut config = librdkafka::client(&cluster.run.bootstrap());
    for setting in ["socket.timeout.ms", "request.timeout.ms"] {
        config.set(setting, TIMEOUT.as_millis().to_string());
    }
    let producer: Producer =
        config.set("enable.idempotence", "true").create_with_context(Deliveries::default()).unwrap();
    let deliver = |value: &str| {
        producer.send(BaseRecord::<(), str>::to(TICKS).payload(value)).unwrap();
        wait("a delivery", || {
            producer.poll(Duration::ZERO);
            producer.in_flight_count() == 0
        });
    };
    deliver("before");
    let (open, brief) = (cluster.pairs.begin(), cluster.pairs.begin_brief());
    cluster.nodes[0].process.signal(Signal::STOP);
    let began = now();
    let took = std::thread::scope(|scope| {
        let delivery = scope.spawn(|| (deliver("after"), began.elapsed()).1);
        cluster.await_lead_of(1);
        delivery.join().unwrap()
    });
    cluster.say(&format!("a producer with a timeout of {TIMEOUT:?} went on after {took:.1?}"));
    assert_eq!(
        (producer.context().failed(), records::read(cluster.run, (TICKS, 0)).join(" ")),
        (0, "before after".into())
    );
    cluster.pairs.commit(&open);
    // The read ends only when the brief transaction has expired.
    cluster.pairs.check();
    assert_ne!(cluster.pairs.try_commit(&brief), 0);
}

pub(super) fn wide_value(part: i32) -> String {
    format!("{part} {}", "x".repeat(2_000))
}

/// Writes a record to each log of the topic `wide`, which the first call creates.
pub(super) fn write_wide(cluster: &Cluster<'_>, logs: i32) {
    let mut client = None;
    wait("a leader", || {
        client = cluster.run.broker.leader("scenario");
        client.is_some()
    });
    let mut client = client.unwrap();
    assert!(matches!(client.create_topic("wide", logs), 0 | TOPIC_ALREADY_EXISTS));
    let batch = |part| Batch { records: vec![(None, Some(wide_value(part).into_bytes()))], ..Batch::plain(1) };
    (0..logs).for_each(|part| wait("a write", || client.produce("wide", part, None, &batch(part)).code == 0));
}

/// The follower starts after the last write and can download no record, so that its cache has no byte of any log.
pub(super) fn cold_follower(cluster: &mut Cluster<'_>) {
    let (logs, relay) = (cluster.long_or(1_000, 50), cluster.relay_bucket());
    cluster.start();
    write_wide(cluster, logs);
    let open = cluster.pairs.begin();
    cluster.checkpoint(0);
    relay.withhold(Some(PADDING));
    cluster.follow(1);
    cluster.nodes[0].destroy();
    let began = now();
    wait("the claim", || cluster.nodes[1].logged("has taken the lead") > 0);
    assert_eq!(cluster.nodes[1].logged("the cache is warm"), 0);
    relay.withhold(None);
    cluster.await_lead_of(1);
    let ready = began.elapsed();
    cluster.pairs.commit(&open);
    (0..logs).for_each(|part| assert_eq!(records::read(cluster.run, ("wide", part)), [wide_value(part)]));
    cluster.say(&format!("ready after {ready:.1?}, and {logs} logs read after {:.1?}", began.elapsed()));
    wait("a download for each log", || cluster.nodes[1].metric("cache_misses_total") >= f64::from(logs));
    cluster.pairs.check();
}

/// A new process opens a log that is longer than its cache, from a slow bucket. If all of it had to be verified, each
/// attempt would evict what the next one needs first.
pub(super) fn long_log(cluster: &mut Cluster<'_>) {
    let relay = cluster.relay_bucket();
    cluster.start_for_bulk();
    let mut bulk = Bulk::create(cluster.run, "bulk");
    bulk.write(BULK_BATCHES);
    cluster.checkpoint(0);
    cluster.nodes[0].destroy();
    cluster.lead(1);
    relay.set(Link::Slow);
    let began = now();
    wait("the first batch", || bulk.try_read(0).is_some_and(|(_, count)| count > 0));
    let downloaded = cluster.nodes[1].metric("downloaded_bytes_total");
    cluster.say(&format!("the first batch came after {:.1?} and {downloaded} bytes", began.elapsed()));
    assert!(downloaded < f64::from(CACHE_BYTES), "opening one log has downloaded more than the cache holds");
    relay.set(Link::Open);
    bulk.check();
}

/// The chunks lose their bytes without the leader's knowledge.
pub(super) fn failing_cache(cluster: &mut Cluster<'_>) {
    cluster.start_both();
    let (load, open) = (Load::start(cluster), cluster.pairs.begin());
    for chunk in std::fs::read_dir(cluster.nodes[0].process.data_dir().join("cache/chunks")).unwrap() {
        // The leader may have removed it meanwhile.
        drop(File::options().write(true).truncate(true).open(chunk.unwrap().path()));
    }
    cluster.await_lead_of(1);
    cluster.nodes[0].await_unready(FOLLOWS);
    assert!(cluster.nodes[0].logged("the cache in data_dir") > 0);
    cluster.pairs.commit(&open);
    cluster.pairs.check();
    load.finish();
}

pub(super) fn full_cache(cluster: &mut Cluster<'_>) {
    let volume = cluster.options.small_volume.clone().unwrap();
    cluster.move_first(&volume);
    cluster.start_both();
    let (load, open) = (Load::start(cluster), cluster.pairs.begin());
    let ballast = Ballast::fill(&volume);
    cluster.await_lead_of(1);
    // The disk is now smaller than the cache, which stops the start.
    wait("the end of the old leader", || cluster.nodes[0].process.runs().is_err());
    assert!(cluster.nodes[0].logged("starting over") > 0 && cluster.nodes[0].logged("give it a larger disk") > 0);
    drop(ballast);
    cluster.follow(0);
    cluster.pairs.commit(&open);
    cluster.pairs.check();
    load.finish();
}

pub(super) fn one_node_id(cluster: &mut Cluster<'_>) {
    cluster.start_both();
    let (holder, open) = (cluster.sql("SELECT node, writer FROM oncelog.broker"), cluster.pairs.begin());
    // That is longer than a row lasts without its holder.
    throughout(Duration::from_secs(6), || {
        assert_eq!(cluster.sql("SELECT node, writer FROM oncelog.broker"), holder);
        assert!(cluster.nodes[0].is_ready() && !cluster.nodes[1].is_ready());
        assert!(TcpStream::connect(cluster.nodes[1].process.address()).is_err(), "the follower's port is open");
    });
    let status = cluster.nodes[1].output(&["cluster", "status"], 0);
    assert!(status.contains("leader") && !status.contains("follower") && !status.contains("problem"), "{status}");
    cluster.nodes[0].process.terminate().unwrap();
    let began = now();
    cluster.await_lead_of(1);
    cluster.say(&format!(
        "after SIGTERM the other led within {:.1?}; the lease is {:?}",
        began.elapsed(),
        cluster.lease()
    ));
    assert_eq!(cluster.nodes[0].logged("this broker has resigned"), 1);
    assert_ne!(cluster.sql("SELECT node, writer FROM oncelog.broker"), holder);
    cluster.pairs.commit(&open);
    cluster.pairs.check();
}
