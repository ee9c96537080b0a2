//! Access to the console's port, and startup when the port is in use.

use std::net::TcpListener;

use oncelog_config::{ConsoleBind, HostPort};
use serde_json::json;

use super::{OWN, column, with_topic};
use crate::broker::TestBroker;
use crate::process::child::free_port;
use crate::raw::http::request;

#[test]
fn only_the_consoles_own_page_reads_and_changes() {
    let broker = TestBroker::with(|config| config.console.hosts = vec!["logs.example".to_owned()]);
    let [host, origin, kind, operator] = OWN;
    let (read, change, cross) = ("GET /v1/topics", "POST /v1/topics", "Sec-Fetch-Site: cross-site");
    let cases: &[(&str, &[&str], u16)] = &[
        (read, &[host], 200),
        (read, &["Host: [::1]:9"], 200),
        (read, &["Host: LOGS.example", "Origin: https://logs.example"], 200),
        (read, &[], 421),
        (read, &["Host: other.example"], 421),
        (read, &["Host: localhost.other.example"], 421),
        (read, &["Host: other.example@localhost"], 421),
        ("GET /", &["Host: 127.0.0.1.other.example"], 421),
        (read, &[host, "Sec-Fetch-Site: same-site"], 403),
        (read, &[host, "Origin: null"], 403),
        (read, &[host, cross, "Sec-Fetch-Dest: document"], 403),
        ("GET /", &[host, cross, "Sec-Fetch-Dest: document"], 200),
        ("GET /", &[host, cross, "Sec-Fetch-Dest: iframe"], 403),
        ("GET /../Cargo.toml", &[host], 404),
        ("OPTIONS /v1/topics", &[host, "Origin: http://localhost:2"], 403),
        (change, &[host, "Origin: http://localhost:2", kind, operator], 403),
        (change, &[host, kind, operator], 403),
        (change, &[host, origin, "Content-Type: text/plain", operator], 403),
        (change, &[host, origin, kind], 403),
        (change, &[host, origin, kind, operator, cross], 403),
        ("POST /v1/faults/reset", &OWN, 404),
    ];
    for (line, headers, status) in cases {
        let answer = broker.ask(line, headers, r#"{"name": "foreign"}"#);
        assert_eq!(answer.status, *status, "{line} {headers:?}");
        assert!(answer.head.contains("frame-ancestors 'none'") && !answer.head.contains("access-control"));
    }
    broker.call(change, r#"{"name": "own"}"#, 200);
    assert_eq!(column(&broker.get("topics")["items"], "name"), json!(["own"]));
}

#[test]
fn the_admin_port_shows_no_records() {
    let (broker, _client) = with_topic(1);
    assert_eq!(request(broker.admin(), "GET /v1/topics/t/records", &OWN[..1], "").status, 404);
}

#[test]
fn every_file_that_the_page_names_is_served_and_a_second_visit_is_one_304() {
    let broker = TestBroker::start();
    let answer = broker.ask("GET /", &OWN, "");
    let tag = answer.head.lines().find_map(|line| line.strip_prefix("etag: ")).unwrap().to_owned();
    let page = String::from_utf8(answer.bytes()).unwrap();
    let files: Vec<&str> = page.split('"').filter(|word| word.starts_with(tag.trim_matches('"'))).collect();
    assert!(files.len() > 20, "{page}");
    for file in files {
        assert_eq!(broker.ask(&format!("GET /{file}"), &OWN, "").status, 200, "{file}");
    }
    assert_eq!(broker.ask("GET /", &[OWN[0], &format!("If-None-Match: {tag}")], "").status, 304);
}

#[test]
fn a_default_port_gives_way_to_another_process_and_to_the_brokers_own_ports() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let own = free_port();
    for (console, admin) in [(taken.local_addr().unwrap().port(), 0), (own, own)] {
        let broker = TestBroker::with(|config| {
            config.console.bind = ConsoleBind::IfFree(HostPort::new("127.0.0.1", console));
            config.admin.bind.port = admin;
        });
        assert_eq!(broker.running().console, None);
        assert_eq!(request(broker.admin(), "GET /readyz", &OWN[..1], "").status, 200);
    }
}
