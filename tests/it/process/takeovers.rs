//! How takeovers of a transactional id appear in the log, at `/v1`, in the metrics, and after a restart.

use std::collections::BTreeMap;

use oncelog_test_support::error_codes::PRODUCER_FENCED;
use serde_json::Value;

use super::child::{Server, eventually};
use super::serve;
use crate::raw::Client;
use crate::raw::batch::Batch;

const FENCED: &str = "both use the same transactional.id";
const GONE: &str = "from a disconnected client";
const BACK: &str = "came back and reinitialized its transactional.id";

/// Waits for a log line that contains `what`, and asserts that there is only one.
fn told(server: &Server, what: &str) -> String {
    eventually(what, || {
        let log = server.log();
        let mut lines = log.lines().filter(|line| line.contains(what));
        let line = lines.next()?.to_owned();
        assert_eq!(lines.next(), None, "one line for one takeover");
        Some(line)
    })
}

/// Retries, because the broker logs its admin address shortly after it starts serving.
fn metrics(server: &Server) -> BTreeMap<String, f64> {
    eventually("its metrics", || server.metrics())
}

fn takeovers(server: &Server) -> [f64; 3] {
    let page = metrics(server);
    ["connected", "gone", "same"]
        .map(|previous| page[&format!("oncelog_transactional_id_takeovers_total{{previous=\"{previous}\"}}")])
}

fn shown(server: &Server) -> Value {
    let page = eventually("the id at its admin port", || server.page("/v1/transactions/id"));
    serde_json::from_str(&page).unwrap()
}

fn has(line: &str, words: &[&str]) {
    for word in words {
        assert!(line.contains(word), "{word} in {line}");
    }
}

/// Disconnects the client and waits until the broker notices.
fn leave(server: &Server, client: Client) {
    let open = || metrics(server)["oncelog_connections{listener=\"external\"}"];
    let before = open();
    drop(client);
    eventually("its connection ends", || (open() < before).then_some(()));
}

#[test]
fn every_takeover_names_both_clients_also_with_nothing_open() {
    let mut server = serve(&[]);
    let connect = |server: &Server, name: &str| server.connect().named(Some(name));
    let mut first = connect(&server, "billing-1");
    assert_eq!(first.create_topic("t", 1), 0);
    let old = first.owner("id");
    assert_eq!(first.owner("id").epoch, old.epoch + 1, "the same producer again");
    assert_eq!(takeovers(&server), [0.0; 3], "takes the id from nobody");

    let mut second = connect(&server, "billing-2");
    let new = second.owner("id");
    let line = told(&server, FENCED);
    let (from, to) = (first.own_address().to_string(), second.own_address().to_string());
    has(&line, &["WARN", "transactional_id=\"id\"", "reason=init_producer_id", "aborts_transaction=false"]);
    has(&line, &["old_client_id=\"billing-1\"", &format!("old_client_address=\"{from}\"")]);
    has(&line, &["new_client_id=\"billing-2\"", &format!("new_client_address=\"{to}\"")]);
    assert_eq!(takeovers(&server), [1.0, 0.0, 0.0]);

    assert_eq!(first.add_partitions("id", old, &[("t", 0)]), [PRODUCER_FENCED], "it is fenced");
    has(&told(&server, "reason=stale_epoch"), &["old_client_id=\"billing-1\"", "new_client_id=\"billing-2\""]);

    assert_eq!(second.add_partitions("id", new, &[("t", 0)]), [0]);
    leave(&server, second);
    let third = &mut connect(&server, "billing-2");
    third.owner("id");
    has(&told(&server, BACK), &["INFO", "aborts_transaction=true"]);
    assert_eq!(takeovers(&server), [1.0, 0.0, 1.0]);

    server.kill();
    server.start_again();
    let known = shown(&server);
    assert_eq!(known["client"]["client_id"], "billing-2");
    assert_eq!(known["client"]["address"], third.own_address().to_string());
    assert_eq!(known["taken_over"]["from_client_id"], "billing-1");
    assert_eq!(known["taken_over"]["from_address"], from);
    connect(&server, "billing-4").owner("id");
    has(&told(&server, GONE), &["old_client_id=\"billing-2\"", "new_client_id=\"billing-4\""]);
    assert_eq!(takeovers(&server), [0.0, 1.0, 0.0]);
}

/// After a restart, a producer can continue its transaction without contacting the coordinator.
#[test]
fn a_client_that_went_on_after_a_restart_is_not_taken_for_gone() {
    for commits in [false, true] {
        let mut server = serve(&[]);
        let mut first = server.connect().named(Some("billing-1"));
        assert_eq!(first.create_topic("t", 1), 0);
        let owner = first.owner("id");
        assert_eq!(first.add_partitions("id", owner, &[("t", 0)]), [0]);
        assert_eq!(first.produce("t", 0, Some("id"), &Batch::transactional(owner, 0, 1)).code, 0);

        server.kill();
        server.start_again();
        let mut first = server.connect().named(Some("billing-1"));
        if commits {
            first.end_txn_surely("id", owner, true);
        } else {
            assert_eq!(first.produce("t", 0, Some("id"), &Batch::transactional(owner, 1, 1)).code, 0);
        }
        let address = first.own_address().to_string();
        assert_eq!(shown(&server)["client"]["address"], address, "commits: {commits}");
        server.connect().named(Some("billing-2")).owner("id");
        has(&told(&server, FENCED), &["WARN", &format!("old_client_address=\"{address}\"")]);
        assert_eq!(takeovers(&server), [1.0, 0.0, 0.0]);
    }
}

#[test]
fn a_fight_over_an_id_does_not_fill_the_log() {
    let server = serve(&[]);
    let mut clients = [server.connect(), server.connect()];
    for n in 0..100 {
        clients[n % 2].owner("id");
    }
    assert_eq!(takeovers(&server), [99.0, 0.0, 0.0], "all are counted");
    let told = server.log().lines().filter(|line| line.contains(FENCED)).count();
    assert!((5..=20).contains(&told), "{told} lines");
}
