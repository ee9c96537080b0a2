//! Limits on connections, before and after they have authenticated.

use std::net::SocketAddr;
use std::time::Duration;

use kafka_protocol::messages::MetadataRequest;

use super::sasl::{NO_TIMEOUT, alice, assert_closed, await_log, broker, is_served};
use crate::process::child::{eventually, free_port};
use crate::process::serve;
use crate::raw::Client;
use crate::sign_in::SignIn;

#[test]
fn silent_connections_make_room_for_clients_that_authenticate() {
    let server = broker(&[NO_TIMEOUT, "net.max_connections=2"]);
    let mut earlier = alice(&server);
    let silent: Vec<Client> = (0..200).map(|_| server.connect()).collect();
    assert!(is_served(&mut alice(&server)) && is_served(&mut earlier));
    for displaced in silent.into_iter().skip(64 / 4).take(200 - 64) {
        assert_eq!(displaced.ended().received, b"");
    }
    assert!(server.metrics().unwrap()[r#"oncelog_connections_refused_total{reason="displaced"}"#] >= 136.0);
}

#[test]
fn the_oldest_login_may_finish_however_many_clients_come_after_it() {
    let server = broker(&[NO_TIMEOUT, "net.max_connections=2"]);
    let first = server.connect();
    let _later: Vec<Client> = (0..100).map(|_| server.connect()).collect();
    await_log(&server, "made room for a newer one");
    assert!(is_served(&mut first.signed_in("PLAIN", "alice", "wonderland")));
}

#[test]
fn unfinished_frames_of_strangers_take_no_memory_from_users() {
    let server = broker(&[NO_TIMEOUT, "net.request_memory_bytes=1048576"]);
    let mut strangers: Vec<Client> = (0..60).map(|_| server.connect()).collect();
    strangers.iter_mut().for_each(|client| client.send_bytes(&[0, 1, 0, 0, 0, 18, 0, 3]));
    assert_eq!(alice(&server).create_topic("t", 1), 0);
}

#[test]
fn only_authentication_has_a_deadline() {
    let server = broker(&["net.authentication_timeout_ms=2000"]);
    let (mut user, mut slow) = (alice(&server), server.connect());
    slow.sasl_handshake(1, "PLAIN");
    assert_eq!(slow.ended().received, b"");
    await_log(&server, "net.authentication_timeout_ms");
    assert!(is_served(&mut user));
}

#[test]
fn an_address_has_only_so_many_connections() {
    let server = serve(&["net.max_connections_per_ip=2"]);
    let served = || {
        eventually("a connection that is served", || {
            let mut client = server.connect();
            is_served(&mut client).then_some(client)
        })
    };
    let (first, _second) = (served(), served());
    assert_closed(server.connect());
    await_log(&server, "net.max_connections_per_ip");
    drop(first);
    served();
}

#[test]
fn an_exception_may_name_a_host_and_refuse_it() {
    let server = serve(&["net.max_connections_by_ip=localhost:0"]);
    assert_closed(server.connect());
    await_log(&server, "net.max_connections_per_ip");
}

#[test]
fn connections_beyond_the_rate_wait_and_are_served() {
    let server = serve(&["listeners.external.max_connections_per_second=10", "net.quota_windows=2"]);
    let began = oncelog_test_support::child::now();
    let mut clients: Vec<Client> = (0..20).map(|_| server.connect()).collect();
    assert!(clients.iter_mut().all(is_served));
    assert!(began.elapsed() >= Duration::from_millis(900), "ten are the burst, and ten more take a second");
}

#[test]
fn all_listeners_share_the_limit_of_connections() {
    let other = SocketAddr::from(([127, 0, 0, 1], free_port()));
    let [bind, advertised] = ["bind", "advertised"].map(|key| format!("listeners.other.{key}={other}"));
    let server = broker(&["net.max_connections=1", "listeners.other.protocol=PLAINTEXT", &bind, &advertised]);
    let mut first = alice(&server);
    assert!(is_served(&mut first) && !server.log().contains("new connections wait"));
    let mut second = Client::connect(other);
    let waiting = second.send(9, &MetadataRequest::default());
    await_log(&server, "new connections wait: net.max_connections is 1");
    drop(first);
    second.receive::<MetadataRequest>(waiting);
}
