//! Topics changed, records sent and transactions ended through the console.

use oncelog_config::ListenerName;
use oncelog_engine::partition::{MarkerRequest, WriteGrant};
use oncelog_engine::{Outcome, Producer};
use oncelog_runtime::messages::{Outgoing, PartitionMessage};
use serde_json::json;

use super::{column, fields, open, with_topic};
use crate::broker::TestBroker;
use crate::raw::batch::Batch;
use crate::raw::data::Isolation;

const SEND: &str = "POST /v1/topics/t/records";

#[test]
fn topics_are_changed_by_the_rules_that_clients_meet() {
    let broker = TestBroker::with(|config| {
        config.topics.allow_delete = false;
        // Sending does not depend on the address that clients are given.
        config.listeners.open(ListenerName::External).advertised.port = Some(1);
    });
    let settings = "PATCH /v1/topics/t/settings";
    for (line, body, status) in [
        ("POST /v1/topics", r#"{"name": "t", "partitions": 2, "retention": "12h"}"#, 200),
        ("POST /v1/topics", r#"{"name": "t"}"#, 409),
        ("POST /v1/topics", r#"{"name": "a/b"}"#, 400),
        ("POST /v1/topics/t/partitions", r#"{"count": 1}"#, 400),
        (SEND, r#"{"value": {"text": "a"}, "partition": 0}"#, 200),
        (SEND, r#"{"value": {"text": "a", "cut": true}}"#, 400),
        (SEND, &" ".repeat((1 << 20) + 1), 413),
        (settings, r#"{"retention.bytes": "9999999999TiB"}"#, 400),
        (settings, r#"{"cleanup.policy": "compact"}"#, 409),
        (settings, r#"{"retention.bytes": "2 GiB"}"#, 200),
        (
            "POST /v1/topics/t/settings",
            r#"{"dry_run": false, "may_delete": true, "settings": {"cleanup.policy": "compact"}}"#,
            200,
        ),
        (SEND, r#"{"value": {"text": "no key"}, "transaction": "open"}"#, 409),
        ("POST /v1/topics/t/purge", "", 409),
        (settings, r#"{"cleanup.policy": ""}"#, 200),
        ("POST /v1/topics/t/purge", r#"{"dry_run": true}"#, 400),
        ("POST /v1/topics/t/purge", "", 200),
        ("DELETE /v1/topics/t", "", 409),
    ] {
        broker.call(line, body, status);
    }
    assert_eq!(
        json!(broker.connect().given_to("t")),
        json!([["retention.bytes", "2147483648"], ["retention.ms", "43200000"]])
    );
    assert_eq!(fields(&broker.get("topics/t"), "partitions offsets records"), json!([2, 0, 0]));
    assert_eq!(broker.get("transactions?state=Ongoing")["total"], 0, "a refused record leaves nothing open");
}

#[test]
fn the_console_commits_its_own_transactions_only_also_after_a_restart() {
    let (mut broker, mut client) = with_topic(1);
    let application = open(&mut client, "console-1", 1);
    broker.call("POST /v1/transactions/console-1/commit", "", 409);
    client.end_txn_surely("console-1", application, false);
    let sent = broker.call(SEND, r#"{"value": {"text": "mine"}, "transaction": "open"}"#, 200);
    assert_eq!(fields(&sent, "transactional_id producer_epoch"), json!(["console-2", 0]));
    broker.stop();
    broker.start_again(|_| {});
    for (epoch, status) in [(7, 409), (0, 200), (0, 409)] {
        broker.call("POST /v1/transactions/console-2/commit", &json!({ "producer_epoch": epoch }).to_string(), status);
    }
    assert_eq!(broker.connect().read_all("t", 0, Isolation::ReadCommitted), ["mine"]);
}

#[test]
fn an_abort_is_remembered_with_its_moments_and_its_operator() {
    let (broker, mut client) = with_topic(1);
    let owner = open(&mut client, "a/b", 3);
    client.end_txn_surely("a/b", owner, true);
    let kinds = ["begun", "partition", "records", "asked", "sealed", "decided", "marker", "over"];
    assert_eq!(column(&broker.get("transactions/a%2Fb")["moments"], "kind"), json!(kinds));
    open(&mut client, "a/b", 2);
    let shown = broker.get("transactions/a%2Fb");
    assert_eq!(fields(&shown["moments"][2], "topic records first_offset last_offset"), json!(["t", 2, 4, 5]));
    assert_eq!(fields(&shown["history"][0], "outcome cause records partitions"), json!(["commit", "Client", 3, 1]));
    assert_eq!(column(&shown["holds"], "held_records"), json!([2]));
    broker.call("POST /v1/transactions/a%2Fb/abort", r#"{"producer_epoch": 0}"#, 409);
    broker.call("POST /v1/transactions/a%2Fb/abort", "", 200);
    broker.call("POST /v1/transactions/a%2Fb/fence", "", 200);
    assert_eq!(column(&broker.get("fencings")["items"], "operator"), json!(["me", "me"]));
}

/// No client can make a transaction hang, so the test sends the partition a grant that the coordinator never issued.
#[test]
fn a_transaction_that_no_coordinator_knows_is_ended() {
    let (broker, mut client) = with_topic(1);
    let (inside, (_, lost)) = (&broker.running().broker, client.init_producer(None, 0));
    let producer = Producer { id: lost.id, epoch: lost.epoch };
    let grant =
        WriteGrant { txn: "lost".into(), producer, txn_no: 1 << 40, started_wall_ms: 0, carrier: Default::default() };
    let part = inside.catalog().part_id("t", 0).unwrap();
    inside.router().deliver(Outgoing::Partition(part, PartitionMessage::Grant(grant)));
    assert_eq!(client.produce("t", 0, Some("lost"), &Batch::transactional(lost, 0, 1)).code, 0);
    // A request about an earlier transaction writes nothing and revokes the grant.
    let order = MarkerRequest {
        producer,
        outcome: Outcome::Abort,
        coordinator_epoch: 0,
        sealed_end: 0,
        txn_no: Some(1 << 40),
        redo: true,
    };
    inside.router().deliver(Outgoing::Partition(part, PartitionMessage::WriteMarkers(vec![(1 << 41, order)])));
    let known = open(&mut client, "known", 1);
    let holder = || broker.get("partitions/blocked")["items"][0]["holder"].clone();
    assert_eq!(fields(&holder(), "producer_id transactional_id"), json!([lost.id, null]));
    for (producer_id, status) in [(known.id, 409), (lost.id, 200), (lost.id, 409)] {
        broker.call("POST /v1/partitions/t/0/end", &json!({ "producer_id": producer_id }).to_string(), status);
    }
    assert_eq!(holder()["transactional_id"], "known");
}
