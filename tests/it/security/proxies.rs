//! The PROXY protocol: who may name a client, and who then sees that client's address.

use std::net::SocketAddr;

use kafka_protocol::messages::CreateAclsRequest;
use kafka_protocol::messages::create_acls_request::AclCreation;
use oncelog_test_support::error_codes::TOPIC_AUTHORIZATION_FAILED;

use super::sasl::{NO_TIMEOUT, assert_closed, await_log, is_served};
use super::tls::Certs;
use crate::process::child::{Server, eventually, free_port};
use crate::process::serve;
use crate::raw::{Client, text};
use crate::sign_in::SignIn;

const TEXT_HEADER: &[u8] = b"PROXY TCP4 192.0.2.7 127.0.0.1 4711 9092\r\n";

fn broker(sources: &str, more: &[&str]) -> (Server, SocketAddr) {
    let port = SocketAddr::from(([127, 0, 0, 1], free_port()));
    let own = [format!("listeners.external.proxy_bind={port}"), format!("listeners.external.proxy_sources={sources}")];
    (serve(&[&[NO_TIMEOUT, &own[0], &own[1]], more].concat()), port)
}

fn after(header: &[u8], port: SocketAddr) -> Client {
    let mut client = Client::connect(port);
    client.send_bytes(header);
    client
}

/// A header of version 2, whose `kind` is its command and its address family.
fn binary_header(kind: [u8; 2], body: &[u8]) -> Vec<u8> {
    let length = u16::try_from(body.len()).unwrap().to_be_bytes();
    [b"\r\n\r\n\0\r\nQUIT\n".as_slice(), &kind, &length, body].concat()
}

fn from(last_byte: u8) -> Vec<u8> {
    binary_header([0x21, 0x11], &[192, 0, 2, last_byte, 127, 0, 0, 1, 0x12, 0x67, 0x23, 0x84])
}

#[test]
fn the_list_of_clients_has_the_address_of_the_header() {
    let (server, port) = broker("10.0.0.0/8, 127.0.0.1", &[]);
    let with_extension = [192, 0, 2, 9, 127, 0, 0, 1, 0, 1, 0, 2, 0xea, 0, 2, 1, 1];
    let _silent = Client::connect(port);
    for (name, header, address) in [
        ("text", TEXT_HEADER.to_vec(), "192.0.2.7"),
        ("six", b"PROXY TCP6 2001:db8::7 ::1 4711 9092\r\n".to_vec(), "2001:db8::7"),
        ("binary", from(8), "192.0.2.8"),
        ("extended", binary_header([0x21, 0x11], &with_extension), "192.0.2.9"),
        ("check", binary_header([0x20, 0], &[]), "127.0.0.1"),
    ] {
        let mut client = Client::connect(port).named(Some(name));
        header.chunks(5).for_each(|piece| client.send_bytes(piece));
        assert!(is_served(&mut client), "{name}");
        let listed = eventually(name, || {
            let all: serde_json::Value = serde_json::from_str(&server.page("/v1/clients")?).unwrap();
            all["items"].as_array()?.iter().find(|it| it["client_id"] == name).map(ToString::to_string)
        });
        assert!(listed.contains(&format!("\"{address}\"")), "{listed}");
    }
    assert!(is_served(&mut server.connect()));
}

#[test]
fn acls_and_limits_apply_to_the_client_after_tls_and_sasl() {
    let certs = Certs::new();
    let [cert, key] = [("cert", "server.crt"), ("key", "server.key")]
        .map(|(key, name)| format!("tls.{key}_file={}", certs.file(name).display()));
    let users = "users=admin:sesame-sesame,alice:wonderland";
    let acls = ["acl.enabled=true", "acl.super_users=User:admin", "net.max_connections_by_ip=192.0.2.9:0"];
    let (server, port) =
        broker("127.0.0.0/8", &[&["listeners.external.protocol=SASL_SSL", &cert, &key, users], &acls[..]].concat());
    let secured = |client: Client| client.try_tls(&certs.file("ca.crt"), None).unwrap();
    let create_from_there = AclCreation::default()
        .with_resource_type(2)
        .with_resource_name(text("*"))
        .with_principal(text("User:alice"))
        .with_host(text("192.0.2.7"))
        .with_operation(5)
        .with_permission_type(3);
    let request = CreateAclsRequest::default().with_creations(vec![create_from_there]);
    let mut admin = secured(server.connect()).signed_in("PLAIN", "admin", "sesame-sesame");
    assert_eq!(admin.call(2, &request).results[0].error_code, 0);
    for (last_byte, code) in [(8, TOPIC_AUTHORIZATION_FAILED), (7, 0)] {
        let mut alice = secured(after(&from(last_byte), port)).signed_in("PLAIN", "alice", "wonderland");
        assert_eq!(alice.create_topic("t", 1), code);
    }
    assert_eq!(after(&from(9), port).ended().received, b"");
    await_log(&server, "net.max_connections_per_ip");
    assert_eq!(after(&from(7), server.address()).ended().received, b"");
    await_log(&server, "only a listener's proxy_bind");
}

#[test]
fn a_header_is_refused_from_other_networks_and_on_the_other_port() {
    let (server, port) = broker("192.0.2.0/24", &[]);
    assert_eq!(after(TEXT_HEADER, port).ended().received, b"");
    await_log(&server, "is not among this listener's proxy_sources");
    assert_eq!(after(TEXT_HEADER, server.address()).ended().received, b"");
    await_log(&server, "only a listener's proxy_bind");
    assert_eq!(server.metrics().unwrap()[r#"oncelog_connections_refused_total{reason="protocol"}"#], 1.0);
}

#[test]
fn the_proxy_port_serves_nobody_without_a_valid_header() {
    let (server, port) = broker("127.0.0.1", &[]);
    assert_closed(Client::connect(port));
    await_log(&server, "no valid PROXY header");
    for header in [b"PROXY TCP4 nobody 127.0.0.1 1 2\r\n".to_vec(), binary_header([0x21, 0x11], &[0; 4_000])] {
        assert_eq!(after(&header, port).ended().received, b"");
    }
    let (_impatient, port) = broker("127.0.0.1", &["net.authentication_timeout_ms=50"]);
    assert_eq!(after(b"PROXY TCP4", port).ended().received, b"");
}
