//! Why a group lags, and resets of its offsets.

use oncelog_clock::Clock;
use oncelog_engine::Refusal;
use oncelog_engine::coordinator::offsets::OffsetReset;
use oncelog_runtime::audit::ChangeAuthor;
use serde_json::json;

use super::{fields, list, open, with_topic};
use crate::broker::TestBroker;
use crate::raw::batch::Batch;
use crate::raw::groups::reads;
use crate::raw::txn::Member;

#[test]
fn each_diagnosis_has_its_cause() {
    let clock = Clock::manual(Batch::plain(1).timestamp + 59_000);
    let broker = TestBroker::on(|_| {}, |parts| parts.clock = clock.clone());
    let mut client = broker.connect();
    client.create_topic("t", 1);
    let seen = || fields(&broker.get("groups")["items"][0], "diagnosis left_records lag_stable lag_high_watermark");
    let owner = open(&mut client, "first", 2);
    client.end_txn_surely("first", owner, true);
    let member = client.join("g", "consumer", &reads("t"));
    // This assignment claims to have two billion topics.
    assert_eq!(client.sync("g", &member, b"\0\0\x7f\xff\xff\xff"), 0);
    assert_eq!(seen(), json!(["well", 2, 3, 3]));
    clock.advance(2_000);
    assert_eq!(seen(), json!(["unknown", 2, 3, 3]));
    assert_eq!(client.offset_commit("g", &member, "t", 0, 2), 0);
    assert_eq!(seen(), json!(["well", 0, 0, 0]), "a marker is no lag");
    let owner = open(&mut client, "second", 5);
    assert_eq!(seen(), json!(["well", 0, 0, 5]), "a young transaction is no cause");
    let held = || fields(&broker.get("broker")["counts"], "held_partitions long_held_partitions");
    assert_eq!(held(), json!([1, 0]));
    clock.advance(1_000);
    assert_eq!((seen(), held()), (json!(["held", 0, 0, 5]), json!([1, 1])));
    assert_eq!(broker.get("groups/g")["offsets"][0]["holder"]["transactional_id"], "second");
    client.end_txn_surely("second", owner, false);
    client.leave("g", &member);
    assert_eq!(seen(), json!(["idle", 0, 0, 0]), "nor are aborted records");
    client.produce("t", 0, None, &Batch::plain(1_000));
    assert_eq!(seen(), json!(["stopped", null, 1_007, 1_007]));
    for diagnosis in ["unknown", "rebalancing"] {
        let member = client.join("g", "consumer", &reads("t"));
        assert_eq!(seen()[0], diagnosis);
        client.leave("g", &member);
    }
}

#[test]
fn a_reset_changes_only_what_the_operator_saw() {
    let (broker, mut client) = with_topic(1);
    client.produce("t", 0, None, &Batch { timestamp: 100, ..Batch::plain(10) });
    let outside = Member { generation: -1, id: String::new(), instance: None };
    assert_eq!(client.offset_commit("g", &outside, "t", 0, 5), 0);
    let reset = |dry_run: bool, item: &str, status| {
        let body = format!(r#"{{"dry_run": {dry_run}, "items": [{{"topic": "t", "partition": 0, {item}}}]}}"#);
        broker.call("POST /v1/groups/g/reset", &body, status)
    };
    for (dry_run, item, status, after) in [
        (true, r#""offset": 1"#, 200, 5),
        (false, r#""offset": 1, "expected": 4"#, 409, 5),
        (false, r#""offset": 1, "expected": null"#, 409, 5),
        (false, r#""expected": 5"#, 400, 5),
        (false, r#""time_unix_ms": 103, "expected": 5"#, 200, 3),
        (false, r#""offset": 99"#, 200, 10),
    ] {
        reset(dry_run, item, status);
        assert_eq!(client.offset_fetch("g", "t", 0, false), (0, after), "{item}");
    }

    // The coordinator refuses a reset if the group has changed since the console read it.
    let (inside, runtime) = (&broker.running().broker, tokio::runtime::Builder::new_current_thread().build().unwrap());
    let part = inside.catalog().part_id("t", 0).unwrap();
    let author = ChangeAuthor::settings();
    let late = |before| {
        runtime.block_on(inside.reset_offsets(
            &author,
            "g".into(),
            vec![OffsetReset { part, before, finished: [].into(), offset: 0 }],
        ))
    };
    assert_eq!(late(Some(3)), Err(Refusal::UnstableOffsetCommit));
    client.join("g", "consumer", &reads("t"));
    assert_eq!(late(Some(10)), Err(Refusal::NonEmptyGroup));
    reset(true, r#""offset": 1"#, 409);
}

#[test]
fn a_group_is_configured_before_it_exists_and_deleted_when_it_has_no_members() {
    let (broker, mut client) = with_topic(1);
    let own = || {
        let all = broker.get("groups/g/settings");
        list(&all["settings"])
            .iter()
            .filter(|it| it["source"] == "group")
            .map(|it| fields(it, "name value"))
            .collect::<Vec<_>>()
    };
    broker.call("PATCH /v1/groups/g/settings", r#"{"consumer.session.timeout.ms": "1m"}"#, 200);
    for wrong in [r#"{"share.delivery.count.limit": "1"}"#, r#"{"unknown": "1"}"#] {
        broker.call("PATCH /v1/groups/g/settings", wrong, 400);
    }
    assert_eq!(own(), [json!(["consumer.session.timeout.ms", "60000"])]);
    broker.call("DELETE /v1/groups/g", "", 404);
    let member = client.join("g", "consumer", &reads("t"));
    broker.call("DELETE /v1/groups/g", "", 409);
    client.leave("g", &member);
    broker.call("DELETE /v1/groups/g", "", 200);
    broker.call("PATCH /v1/groups/g/settings", r#"{"consumer.session.timeout.ms": ""}"#, 200);
    assert_eq!((broker.get("groups")["total"].clone(), own()), (json!(0), vec![]));
}
