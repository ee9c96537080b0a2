//! Compares pages of records with a model of the writes.

use std::collections::BTreeMap;

use oncelog_test_support::dice::scaled;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::{column, fields, list, open, with_topic};
use crate::broker::TestBroker;
use crate::process::child::eventually;
use crate::raw::Client;
use crate::raw::batch::{Batch, Codec};
use crate::raw::data::Isolation;

/// The producer (4 is non-transactional), the partition, the record count, and how the transaction then ends.
type Step = (usize, i32, u8, Option<bool>);
/// The id, state and record count of each record's transaction, by partition and offset.
type Model = BTreeMap<(i64, i64), Value>;

fn write(client: &mut Client, steps: &[Step]) -> Model {
    let ids = ["a", "b", "c", "d"];
    let (owners, mut unended) = (ids.map(|id| client.patient_owner(id)), ids.map(|_| Vec::new()));
    let (mut model, mut sequences) = (Model::new(), BTreeMap::new());
    for (n, &(who, part, count, end)) in steps.iter().enumerate() {
        let (id, mut batch) = (ids.get(who).copied(), Batch::plain(count.into()));
        if let Some(id) = id {
            let sequence = sequences.entry((who, part)).or_insert(0);
            assert_eq!(client.add_partitions(id, owners[who], &[("t", part)]), [0]);
            batch = Batch::transactional(owners[who], *sequence, count.into());
            *sequence += i32::from(count);
        }
        batch.timestamp += i64::try_from(n * 7 % 40).unwrap();
        let first = client.produce("t", part, id, &batch.compressed([Codec::None, Codec::Gzip][n % 2])).base_offset;
        let written = (first..first + i64::from(count)).map(|offset| (i64::from(part), offset));
        let Some(id) = id else {
            model.extend(written.map(|at| (at, Value::Null)));
            continue;
        };
        unended[who].extend(written);
        let state = end.map_or("open", |commit| if commit { "committed" } else { "aborted" });
        for at in &unended[who] {
            model.insert(*at, json!([id, state, unended[who].iter().filter(|own| own.0 == at.0).count(), true]));
        }
        if let Some(commit) = end {
            client.end_txn_surely(id, owners[who], commit);
            unended[who].clear();
        }
    }
    model
}

fn compare(broker: &TestBroker, model: &Model, limit: usize) {
    let place = |item: &Value| (item["partition"].as_i64().unwrap(), item["offset"].as_i64().unwrap());
    for from in ["oldest", "newest"] {
        let mut shown = Model::new();
        for page in broker.pages(from, &format!("limit={limit}")) {
            for item in list(&page["items"]).iter().filter(|item| item["kind"] == "record") {
                let txn = list(&page["transactions"]).iter().find(|txn| txn["ref"] == item["txn"]);
                let txn = txn.map_or(Value::Null, |txn| fields(txn, "transactional_id state records records_exact"));
                assert_eq!(shown.insert(place(item), txn), None, "twice: {item}");
            }
        }
        assert_eq!(&shown, model, "from {from}");
        let pages = broker.pages(from, &format!("limit={limit}&view=committed"));
        for part in 0..3 {
            let own = pages.iter().flat_map(|page| list(&page["items"])).filter(|item| item["partition"] == part);
            let mut own: Vec<_> =
                own.map(|item| (place(item).1, item["value"]["text"].as_str().unwrap().to_owned())).collect();
            if from == "newest" {
                own.reverse();
            }
            assert_eq!(own, broker.connect().read_from(("t", part), 0, Isolation::ReadCommitted));
        }
    }
    let aborted = model.values().filter(|txn| txn[1] == "aborted").count();
    let counted = eventually("counts", || Some(broker.get("topics/t")).filter(|topic| !topic["records"].is_null()));
    assert_eq!(fields(&counted, "records aborted_records"), json!([model.len() - aborted, aborted]));
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: scaled(2), max_shrink_iters: 30, failure_persistence: None, ..Default::default()
    })]

    /// After the restart the broker remembers nothing, and everything comes from the log.
    #[test]
    fn cursors_lead_to_every_record_once_with_its_transaction(
        steps in prop::collection::vec((0..5_usize, 0..3, 1..20_u8, prop::option::weighted(0.3, any::<bool>())), 80),
        limit in 5..90_usize,
    ) {
        let (mut broker, mut client) = with_topic(3);
        let model = write(&mut client, &steps);
        compare(&broker, &model, limit);
        broker.stop();
        broker.start_again(|_| {});
        compare(&broker, &model, limit);
    }
}

#[test]
fn the_state_is_right_where_the_marker_is_beyond_reach() {
    // With 64 partitions, a request scans at most 128 batch headers in each.
    let (mut broker, mut client) = with_topic(64);
    let [_, commits, aborts] = ["stays", "commits", "aborts"].map(|id| open(&mut client, id, 1));
    for _ in 0..400 {
        client.produce("t", 0, None, &Batch::plain(1));
    }
    client.end_txn_surely("commits", commits, true);
    client.end_txn_surely("aborts", aborts, false);
    for is_remembered in [true, false] {
        let txns = &broker.get("topics/t/records?from=oldest&limit=3")["transactions"];
        assert_eq!(column(txns, "state"), json!(["open", "committed", "aborted"]));
        assert_eq!(column(txns, "marker_offset"), json!([null, null, 404]));
        assert_eq!(column(txns, "records_exact"), json!(vec![is_remembered; 3]));
        let txns = &broker.get("topics/t/records?limit=1")["transactions"];
        assert_eq!(column(txns, "transactional_id"), json!(["aborts", "stays"]));
        broker.stop();
        broker.start_again(|_| {});
    }
}

#[test]
fn the_search_for_a_marker_counts_records_over_several_steps_and_stops_at_the_marker() {
    let (mut broker, mut client) = with_topic(1);
    let owner = open(&mut client, "spread", 1);
    // The search reads 16, 32 and 64 headers. The transaction has two records in each of these steps.
    for sequence in [1, 3, 5] {
        for _ in 0..sequence * 10 {
            client.produce("t", 0, None, &Batch::plain(1));
        }
        assert_eq!(client.produce("t", 0, Some("spread"), &Batch::transactional(owner, sequence, 2)).code, 0);
    }
    client.end_txn_surely("spread", owner, true);
    assert_eq!(client.add_partitions("spread", owner, &[("t", 0)]), [0]);
    assert_eq!(client.produce("t", 0, Some("spread"), &Batch::transactional(owner, 7, 1)).code, 0);
    client.end_txn_surely("spread", owner, false);
    // A restart drops the timelines, so everything comes from the log and the history.
    broker.stop();
    broker.start_again(|_| {});
    let page = broker.get("topics/t/records?from=oldest&limit=1");
    let found = fields(&page["transactions"][0], "state records records_exact marker_offset");
    assert_eq!(found, json!(["committed", 7, true, 97]));
    let whole = broker.get("transaction-of-record?topic=t&partition=0&offset=0");
    assert_eq!(whole["state"], "committed");
    assert_eq!(whole["partitions"][0]["ranges"], json!([[0, 0], [11, 12], [43, 44], [95, 96]]));
}

#[test]
fn partitions_are_merged_by_time_and_a_page_starts_where_it_is_told() {
    let (broker, mut client) = with_topic(2);
    for (part, timestamp) in [(0, 10), (0, 30), (1, 20), (1, 40)] {
        client.produce("t", part, None, &Batch { timestamp, ..Batch::plain(2) });
    }
    assert_eq!(client.delete_records(2, "t", 0, 1), (0, 1));
    for (query, times) in [
        ("", json!([41, 40, 31, 30, 21, 20, 11])),
        ("from=oldest&search=E-1", json!([11, 21, 31, 41])),
        ("from=time:31", json!([31, 40, 41])),
        ("from=offset:3&partition=1", json!([41])),
        ("from=offset:-9223372036854775808&limit=1", json!([11])),
        ("from=offset:9223372036854775807", json!([])),
        ("from=before:0.9223372036854775807,1.-9223372036854775808", json!([31, 30, 11])),
    ] {
        assert_eq!(
            column(&broker.get(&format!("topics/t/records?{query}"))["items"], "timestamp_unix_ms"),
            times,
            "{query}"
        );
    }
    for (rest, status) in [
        ("records?from=later", 400),
        ("records?limit=-1", 400),
        ("records?veiw=all", 400),
        ("records?partition=2", 404),
        ("partitions/0/records/0", 404),
        ("partitions/0/records/1/key", 404),
        ("partitions/0/records/9223372036854775807", 404),
    ] {
        broker.call(&format!("GET /v1/topics/t/{rest}"), "", status);
    }
}

#[test]
fn records_are_shown_up_to_a_damaged_batch() {
    let (broker, mut client) = with_topic(1);
    (0..9).for_each(|_| assert_eq!(client.produce("t", 0, None, &Batch::plain(1)).code, 0));
    crate::storage::scrub::flip_last_byte(&broker.config().data_dir.join(format!("t-0/{:020}.log", 0)));
    let page = broker.get("topics/t/records?from=oldest");
    assert_eq!(column(&page["items"], "offset"), json!([0, 1, 2, 3, 4, 5, 6, 7]));
    assert_eq!(page["scan"]["unreadable"], json!([0]));
}
