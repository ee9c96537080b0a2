//! What the broker writes to `__transactions` beside entries, and that it writes each record once (T-631 to T-637).

use oncelog_config::DeclaredTopic;
use oncelog_test_support::error_codes::PRODUCER_FENCED;
use serde_json::{Value, json};

use crate::broker::TestBroker;
use crate::commands::produce_consume::json_lines;
use crate::commands::topic_and_group::ask;
use crate::console::fields;
use crate::process::child::until;
use crate::raw::Client;
use crate::raw::batch::Batch;
use crate::raw::data::Isolation::ReadCommitted;
use crate::raw::groups::reads;
use crate::raw::txn::Member;
use crate::storage::backup::well;
use crate::transactions::history::HISTORY;
use crate::transactions::lost_commits::{self, with_clock};
use crate::transactions::operators::series;

fn with_input(change: impl FnOnce(&mut oncelog_config::Config)) -> (TestBroker, Client) {
    let broker = TestBroker::with(change);
    let mut client = broker.connect();
    assert_eq!(client.create_topic("in", 2), 0);
    assert_eq!(client.produce("in", 0, None, &Batch::plain(20)).code, 0);
    (broker, client)
}

/// Commits the offset of `g` in partition 0. Each id is used once, so that none is taken over.
fn process(client: &mut Client, id: &str, end: i64) {
    let owner = client.patient_owner(id);
    assert_eq!(client.add_offsets(id, owner, "g"), 0);
    assert_eq!(client.txn_offset_commit(id, owner, "g", &Member::default(), ("in", 0, end)), 0);
    client.end_txn_surely(id, owner, true);
}

fn reset(client: &mut Client, group: &str, partition: i32, offset: i64) {
    assert_eq!(client.offset_commit(group, &Member::default(), "in", partition, offset), 0);
}

fn await_writer(broker: &TestBroker) {
    until("all records are written", || broker.get("history?limit=1")["scanned"]["state"] == "current");
}

fn records(broker: &TestBroker) -> Vec<Value> {
    await_writer(broker);
    let said = ask(broker.address(), &format!("consume {HISTORY}"));
    assert_eq!(said.code, Some(0), "{said:?}");
    json_lines(&said.stdout)
}

/// Returns the id and the input of each entry, and the cause and the offsets of each move.
fn moves(broker: &TestBroker) -> Value {
    let told = |record: &Value| match record.get("outcome") {
        Some(_) => json!([record["id"], record["read"]["g"]["in"], record["moved"]["g"]["in"]]),
        None => json!([record["moved"], record["offsets"]["in"]]),
    };
    records(broker).iter().map(told).collect()
}

#[test]
fn every_move_is_on_record_from_a_groups_first_transaction_through_a_crash_t_636() {
    let (mut broker, mut client) = with_input(|_| {});
    reset(&mut client, "g", 1, 7);
    process(&mut client, "first", 3);
    broker.crash();
    broker.start_again(|_| {});
    let mut client = broker.connect();
    for (group, offset) in [("g", 5), ("g", 5), ("g", 6), ("other", 9)] {
        reset(&mut client, group, 0, offset);
    }
    process(&mut client, "back", 2);
    process(&mut client, "zero", 0);
    client.offset_delete("g", &[("in", &[1])]);
    assert_eq!(client.delete_groups(2, &["g"])[0].1, 0);
    reset(&mut client, "g", 0, 4);
    let expected = json!([
        ["start", [[1, null, 7]]],
        ["first", [[0, null, 3]], null],
        ["reset", [[0, 3, 5]]],
        ["reset", [[0, 5, 6]]],
        ["back", [[0, null, 2]], [[0, 6, 2]]],
        ["zero", null, [[0, 2, 0]]],
        ["deletion", [[1, 7, null]]],
        ["deletion", [[0, 0, null]]],
    ]);
    assert_eq!(moves(&broker), expected);
    assert_eq!(records(&broker)[2]["by"]["address"], client.own_address().to_string());
}

#[test]
fn a_run_of_plain_commits_has_one_record_until_one_goes_back_t_636() {
    let (broker, mut client) = with_input(|_| {});
    process(&mut client, "first", 1);
    let member = client.join("g", "consumer", &reads("in"));
    assert_eq!(client.sync("g", &member, b""), 0);
    for offset in [1, 2, 3, 3, 9, 4, 5] {
        assert_eq!(client.offset_commit("g", &member, "in", 0, offset), 0);
    }
    assert_eq!(client.leave("g", &member), 0);
    process(&mut client, "second", 8);
    let expected = json!([
        ["first", [[0, null, 1]], null],
        ["commit", [[0, 1, 2]]],
        ["commit", [[0, 9, 4]]],
        ["second", [[0, 5, 8]], null]
    ]);
    assert_eq!(moves(&broker), expected);
}

#[test]
fn offsets_that_expire_are_on_record_t_636() {
    let (broker, mut client, clock) = with_clock(|config| config.groups.offsets_retention_minutes = 1);
    assert_eq!(client.create_topic("in", 1), 0);
    process(&mut client, "first", 1);
    reset(&mut client, "g", 0, 2);
    clock.advance(3_600_000);
    until("the offset expires", || client.offset_fetch("g", "in", 0, false).1 < 0);
    assert_eq!(moves(&broker)[2], json!(["expiry", [[0, 2, null]]]));
}

#[test]
fn input_that_was_deleted_before_the_decision_is_named_t_630() {
    let (broker, mut client) = with_input(|_| {});
    process(&mut client, "first", 2);
    assert_eq!(client.delete_records(2, "in", 0, 6).0, 0);
    process(&mut client, "second", 9);
    process(&mut client, "third", 12);
    let expired: Value = records(&broker).iter().map(|entry| entry["expired"]["g"]["in"].clone()).collect();
    assert_eq!(expired, json!([null, [[0, 2, 6]], null]));
}

#[test]
fn a_takeover_and_an_operators_fence_name_both_sides_t_637() {
    let (mut broker, _) = with_input(|_| {});
    let [mut old, mut new] = ["old", "new"].map(|name| broker.connect().named(Some(name)));
    old.owner("id");
    let owner = new.owner("id");
    assert_eq!(new.add_partitions("id", owner, &[("in", 0)]), [0]);
    old.patient_owner("id");
    well(&["txn", "--admin", &broker.admin().to_string(), "fence", "id"]);
    broker.crash();
    broker.start_again(|_| {});
    let records = records(&broker);
    let told =
        |it: &Value| json!([it["fenced"], it["old"]["client"], it["by"]["client"], it["connected"], it["aborted"]]);
    let expected = json!([
        ["takeover", "old", "new", true, false],
        [null, null, null, null, null],
        ["takeover", "new", "old", true, true],
        ["admin", "old", null, false, false],
    ]);
    assert_eq!(records.iter().map(told).collect::<Value>(), expected);
    assert_eq!(fields(&records[1], "outcome cause client"), json!(["aborted", "fenced", "new"]));
    assert!(records[3]["by"]["operator"].is_string(), "{records:?}");
}

#[test]
fn a_fight_over_an_id_does_not_flood_the_history_t_637() {
    let (broker, _, clock) = with_clock(|_| {});
    let mut replicas = [broker.connect(), broker.connect()];
    for turn in 0..40 {
        replicas[turn % 2].owner("id");
    }
    clock.advance(60_000);
    replicas[0].owner("id");
    let is_last: Vec<bool> = records(&broker).iter().map(|it| it["unlisted_until_unix_ms"].is_i64()).collect();
    assert_eq!(is_last, [&[false; 9][..], &[true, false]].concat());
}

#[test]
fn timeouts_that_fall_together_and_exceed_the_limit_all_get_their_entry_t_632() {
    let (broker, mut client, clock) = with_clock(|_| {});
    let ids: Vec<String> = (0..320).map(|number| format!("{number:030000}")).collect();
    for id in &ids {
        let owner = client.init_producer(Some(id), 10_000).1;
        assert_eq!(client.add_partitions(id, owner, &[("t", 0)]), [0]);
    }
    lost_commits::time_out(&mut client, &clock, &ids[0]);
    // The clock stands still otherwise, and with it the decisions that wait.
    until("all are aborted", || {
        await_writer(&broker);
        clock.advance(50);
        ids.iter().rev().all(|id| client.state_of(id).is_ok_and(|state| state == "CompleteAbort"))
    });
    assert_eq!(records(&broker).iter().filter(|record| record["cause"] == "timeout").count(), ids.len());
}

#[test]
fn deleted_entries_do_not_return_after_a_crash_t_631() {
    let (mut broker, mut client) = with_input(|_| {});
    process(&mut client, "deleted", 1);
    await_writer(&broker);
    assert_eq!(client.delete_records(2, HISTORY, 0, 1), (0, 1));
    broker.crash();
    broker.start_again(|_| {});
    process(&mut broker.connect(), "kept", 2);
    assert_eq!(moves(&broker), json!([["kept", [[0, 1, 2]], null]]));
}

#[test]
fn the_retention_can_be_set_or_declared_at_any_time_t_633() {
    const LONG: &str = "34560000000";
    let declare = |config: &mut oncelog_config::Config| {
        let configs = [("retention.ms".to_owned(), LONG.to_owned())].into();
        config.create_topics = vec![DeclaredTopic { name: HISTORY.to_owned(), partitions: None, configs }];
    };
    for how in ["set", "declared", "declared later"] {
        let (mut broker, mut client) = if how == "declared" { with_input(declare) } else { with_input(|_| {}) };
        if how == "set" {
            assert_eq!(client.set_topic(HISTORY, &[("retention.ms", LONG)]), 0);
        }
        process(&mut client, "first", 1);
        assert_eq!(records(&broker).len(), 1, "{how}");
        if how == "declared later" {
            broker.stop();
            broker.reconfigure(declare);
            broker.start_again(|_| {});
        }
        let configs = broker.connect().given_to(HISTORY);
        assert!(configs.contains(&("retention.ms".to_owned(), LONG.to_owned())), "{how}: {configs:?}");
        assert!(configs.iter().any(|(key, _)| key == "retention.bytes"), "{how}: {configs:?}");
    }
}

#[test]
fn a_metric_has_the_age_of_the_oldest_entry() {
    let (broker, mut client, clock) = with_clock(|_| {});
    let age = || series(&broker, "oncelog_history_oldest_entry_age_seconds");
    assert_eq!((client.create_topic("in", 1), age()), (0, 0.0));
    for id in ["first", "second"] {
        process(&mut client, id, 1);
        await_writer(&broker);
        clock.advance(100_000);
    }
    assert!((200.0..300.0).contains(&age()), "{}", age());
    until("the rows are removed", || {
        clock.advance(1_000);
        series(&broker, "oncelog_history_waiting_bytes") == 0.0
    });
    let before = age();
    assert_eq!(client.delete_records(2, HISTORY, 0, 1).0, 0);
    assert!((99.0..101.0).contains(&(before - age())), "{before} {}", age());
}

#[test]
fn a_program_that_leaves_between_transactions_and_comes_back_fences_nobody_t_637() {
    let (broker, client) = with_input(|_| {});
    drop(client);
    for end in [1, 2] {
        until("no client is connected", || series(&broker, r#"oncelog_connections{listener="external"}"#) == 0.0);
        process(&mut broker.connect(), "id", end);
    }
    assert_eq!(moves(&broker), json!([["id", [[0, null, 1]], null], ["id", [[0, 1, 2]], null]]));
}

#[test]
fn an_idle_producer_that_a_namesake_fences_after_a_restart_is_on_record_t_637() {
    let (mut broker, mut client) = with_input(|_| {});
    let idle = client.owner("id");
    broker.stop();
    broker.start_again(|_| {});
    broker.connect().owner("id");
    assert_eq!(broker.connect().add_partitions("id", idle, &[("in", 0)]), [PRODUCER_FENCED]);
    let told: Vec<Value> = records(&broker).iter().map(|it| fields(it, "fenced producer")).collect();
    assert_eq!(told, [json!(["takeover", [idle.id, idle.epoch]])]);
    let stale = &broker.get("fencings")["items"][0];
    assert!(stale["reason"] == "StaleEpoch" && stale["old_client"]["address"].is_string(), "{stale}");
}

#[test]
fn each_reset_of_a_client_that_also_reads_is_on_record_t_636() {
    let (broker, mut client) = with_input(|_| {});
    process(&mut client, "first", 1);
    assert_eq!(client.read_all("in", 0, ReadCommitted).len(), 20);
    for offset in [4, 8] {
        reset(&mut client, "g", 0, offset);
    }
    assert_eq!(
        moves(&broker),
        json!([["first", [[0, null, 1]], null], ["commit", [[0, 1, 4]]], ["commit", [[0, 4, 8]]]])
    );
}
