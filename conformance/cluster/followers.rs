//! Followers with node ids of their own: their cache, their tunnel to the leader, and their copy of the credentials.

use std::io::Write;
use std::net::SocketAddr;
use std::time::Duration;

use kafka_protocol::messages::{MetadataRequest, SaslAuthenticateRequest, SaslHandshakeRequest};
use rdkafka::producer::{BaseRecord, Producer as _};
use rustix::process::Signal;

use super::brokers::{wide_value, write_wide};
use super::fixture::Cluster;
use super::link::{FaultyRelay, Link};
use super::records::{self, TICKS};
use super::three::{ALL, others};
use super::{WAIT, wait};
use crate::child::{Wait, free_port, now};
use crate::librdkafka::{self, CALL, settle};
use crate::raw::{Client, text};

const SASL_AUTHENTICATION_FAILED: i16 = 58;

/// The followers start after the last checkpoint, so only warming can fill their caches. The bucket is away from the kill
/// on, so the new leader can download nothing.
pub(super) fn warm(cluster: &mut Cluster<'_>) {
    let logs = cluster.long_or(1_000, 50);
    cluster.make_three(None);
    let relay = cluster.relay_bucket();
    cluster.start();
    write_wide(cluster, logs);
    let producer = librdkafka::producer(&cluster.run.bootstrap(), "stock");
    let begin = |value: &str| {
        producer.begin_transaction().unwrap();
        producer.send(BaseRecord::<(), str>::to("stock").payload(value)).unwrap();
        wait("a delivery", || producer.flush(Duration::from_millis(200)).is_ok());
    };
    assert_eq!(Client::connect(cluster.nodes[0].process.address()).create_topic("stock", 1), 0);
    settle(|| producer.init_transactions(CALL)).unwrap();
    cluster.checkpoint(0);
    others(0).into_iter().for_each(|node| cluster.nodes[node].process.spawn());
    // A follower downloads one log at a time.
    let patience = WAIT.patience + Duration::from_millis(500) * logs.unsigned_abs();
    Wait { patience, ..WAIT }.until("warm followers", || cluster.nodes.iter().all(|node| node.is_ready()));
    assert_eq!(cluster.await_three(), 0);
    let open = cluster.pairs.begin();
    begin("before");
    let misses = ALL.map(|node| cluster.nodes[node].metric("cache_misses_total"));
    for node in others(0) {
        wait("downloads that warm the cache", || cluster.nodes[node].metric("downloaded_bytes_total") > 0.0);
    }

    relay.set(Link::Cut);
    let began = now();
    cluster.nodes[0].destroy();
    let leader = cluster.await_successor(0);
    cluster.pairs.commit(&open);
    let took = began.elapsed();
    settle(|| producer.commit_transaction(CALL)).unwrap();
    begin("after");
    settle(|| producer.commit_transaction(CALL)).unwrap();
    write_wide(cluster, logs);
    cluster.say(&format!("with {logs} logs and no bucket, an open transaction committed {took:.1?} after the kill"));
    assert_eq!(cluster.nodes[leader].metric("cache_misses_total"), misses[leader]);
    cluster.nodes[leader].assert_first_life();

    relay.set(Link::Open);
    assert_eq!(
        (producer.context().failed(), records::read(cluster.run, ("stock", 0)).join(" ")),
        (0, "before after".into())
    );
    (0..logs).for_each(|part| assert_eq!(records::read(cluster.run, ("wide", part)), [part; 2].map(wide_value)));
    cluster.pairs.check();
}

/// Each broker has its own level, which it changes without its database too.
pub(super) fn log_level(cluster: &mut Cluster<'_>) {
    cluster.make_three(None);
    let relay = cluster.relay_database();
    cluster.start();
    others(0).into_iter().for_each(|node| cluster.nodes[node].process.spawn());
    assert_eq!(cluster.await_three(), 0);
    let change = |cluster: &Cluster<'_>, node: usize, level| {
        cluster.nodes[node].output(&["log-level", level], 0);
        ALL.map(|node| cluster.nodes[node].logged("log level changed"))
    };
    assert_eq!(change(cluster, 1, "debug"), [0, 1, 0]);
    assert_eq!(change(cluster, 0, "debug"), [1, 1, 0]);
    cluster.checkpoint(0);
    wait("a debug line", || cluster.nodes[0].logged("checkpoint taken") > 0);
    assert_eq!(["DEBUG hyper", "DEBUG reqwest"].map(|text| cluster.nodes[0].logged(text)), [0, 0]);
    relay.set(Link::Cut);
    cluster.nodes[0].await_unready("cut off");
    assert_eq!(change(cluster, 0, "info"), [2, 1, 0]);
}

/// The address that the leader advertises for its tunnel falls silent, while all brokers reach the database.
pub(super) fn unreachable_tunnel(cluster: &mut Cluster<'_>) {
    cluster.make_three(None);
    let port = free_port();
    let relay = FaultyRelay::to(port);
    cluster.nodes[0].process.set("ONCELOG_CLUSTER__BIND", &format!("127.0.0.1:{port}"));
    cluster.nodes[0].process.set("ONCELOG_CLUSTER__ADVERTISED", &relay.host());
    // This scenario expects no change of the leader.
    cluster.set("CLUSTER__LEASE_MS", "5000");
    cluster.start_three();
    relay.set(Link::Silent);
    let mut client = Client::connect(cluster.nodes[1].process.address());
    assert!(client.try_call(9, &MetadataRequest::default()).is_err(), "a follower answers Metadata by itself");
    for node in others(0) {
        cluster.nodes[node].await_unready(&format!("the leader cannot be reached at {}", relay.host()));
        assert_eq!(cluster.nodes[node].metric("leader_unreachable"), 1.0);
    }
    cluster.pairs.commit_one();
    assert!(cluster.nodes[0].is_ready() && records::tick(cluster.run) == 0);
    relay.set(Link::Open);
    assert_eq!(cluster.await_three(), 0);
    others(0).into_iter().for_each(|node| assert_eq!(cluster.nodes[node].metric("leader_unreachable"), 0.0));
    cluster.nodes.iter().for_each(|node| node.assert_first_life());
    assert_eq!(records::read(cluster.run, (TICKS, 0)).len(), 1);
}

/// Returns a connection on which only the password is missing.
fn greet(address: SocketAddr) -> Option<Client> {
    let mut client = Client::try_connect(address).ok()?;
    let answer = client.try_call(1, &SaslHandshakeRequest::default().with_mechanism(text("PLAIN"))).ok()?;
    (answer.error_code == 0).then_some(client)
}

fn login(password: &str) -> SaslAuthenticateRequest {
    SaslAuthenticateRequest::default().with_auth_bytes(format!("\0alice\0{password}").into_bytes().into())
}

/// Repeats a login until it gets an answer, and returns the error code.
fn try_password(address: SocketAddr, password: &str) -> i16 {
    let mut answer = None;
    wait("an answer to a login", || {
        answer = greet(address).and_then(|mut client| client.try_call(2, &login(password)).ok());
        answer.is_some()
    });
    answer.unwrap().error_code
}

/// Changes the password through the leader, and returns how long that took.
fn set_password(cluster: &Cluster<'_>, password: &str) -> Duration {
    let (file, leader) = (cluster.dir_of(0).join("password"), cluster.nodes[0].process.address().to_string());
    std::fs::File::create(&file).unwrap().write_all(password.as_bytes()).unwrap();
    let words = ["user", "set", "alice", "--new-password-file", file.to_str().unwrap(), "--bootstrap", &leader];
    let said = cluster.nodes[0].run(&[&words[..], &["--timeout-s", "120"]].concat());
    assert_eq!(said.code, Some(0), "{said:?}");
    said.took
}

pub(super) fn changed_password(cluster: &mut Cluster<'_>) {
    /// It is shorter than a member's row lasts, whose end would let the leader answer too.
    const LEASE: Duration = Duration::from_secs(3);
    cluster.make_three(None);
    let secured = ALL.map(|node| {
        let address = SocketAddr::from(([127, 0, 0, 1], free_port()));
        cluster.nodes[node].process.set("ONCELOG_LISTENERS__SECURED__BIND", &address.to_string());
        cluster.nodes[node].process.set("ONCELOG_LISTENERS__SECURED__ADVERTISED", &address.to_string());
        address
    });
    cluster.set("LISTENERS__SECURED__PROTOCOL", "SASL_PLAINTEXT");
    cluster.set("CLUSTER__LEASE_MS", &LEASE.as_millis().to_string());
    cluster.start_three();
    let mut quick = LEASE;
    wait("a change that waits for no lease, because all members run", || {
        quick = set_password(cluster, "the old password");
        quick < LEASE / 2
    });
    assert_eq!(secured.map(|address| try_password(address, "the old password")), [0; 3]);

    let mut waiting = greet(secured[1]).unwrap();
    cluster.nodes[1].process.signal(Signal::STOP);
    let took = set_password(cluster, "the new password");
    cluster.say(&format!("a change took {quick:.1?}, and {took:.1?} with a paused follower; the lease is {LEASE:?}"));
    assert!(took >= LEASE, "the change is answered while the paused follower has its lease");
    assert_eq!(try_password(secured[2], "the old password"), SASL_AUTHENTICATION_FAILED);
    // The follower finds this login when it wakes, before it can have read the change.
    let sent = waiting.send(2, &login("the old password"));
    cluster.nodes[1].process.signal(Signal::CONT);
    let code = waiting.try_receive::<SaslAuthenticateRequest>(sent).map(|answer| answer.error_code);
    assert!(!matches!(code, Ok(0)), "the follower wakes and accepts the old password");
    wait("the new password at the follower", || {
        assert_ne!(try_password(secured[1], "the old password"), 0);
        try_password(secured[1], "the new password") == 0
    });
    cluster.await_three();
    assert_eq!(secured.map(|address| try_password(address, "the old password")), [SASL_AUTHENTICATION_FAILED; 3]);
    assert_eq!(secured.map(|address| try_password(address, "the new password")), [0; 3]);
}
