//! A transaction as a whole: from one of its records, and by the markers of a partition.

use serde_json::json;

use super::{fields, list, with_topic};
use crate::broker::TestBroker;
use crate::commands::produce_consume::json_lines;
use crate::commands::topic_and_group::told;
use crate::process::child::{eventually, run};
use crate::process::oncelog;
use crate::raw::Client;
use crate::raw::batch::{Batch, Codec, Pid};
use crate::raw::txn::Member;

fn write(client: &mut Client, (id, owner): (&str, Pid), partition: i32, sequence: i32) {
    assert_eq!(client.add_partitions(id, owner, &[("t", partition)]), [0]);
    let batch = Batch::transactional(owner, sequence, 2).values(&format!("{id}{sequence}"), 2);
    assert_eq!(client.produce("t", partition, Some(id), &batch).code, 0);
}

/// In `t-0`: x at 0, y at 2, a plain record at 4, x at 5, y's abort at 7, x's commit at 8, and x's next one, open, at 9.
fn interleaved() -> TestBroker {
    let (broker, mut client) = with_topic(2);
    let [x, y] = ["x", "y"].map(|id| (id, client.owner(id)));
    write(&mut client, x, 0, 0);
    write(&mut client, y, 0, 0);
    client.produce("t", 0, None, &Batch::plain(1));
    write(&mut client, x, 0, 2);
    write(&mut client, x, 1, 0);
    let outside = Member { generation: -1, id: String::new(), instance: None };
    assert_eq!(client.add_offsets("x", x.1, "g"), 0);
    assert_eq!(client.txn_offset_commit("x", x.1, "g", &outside, ("t", 1, 77)), 0);
    client.end_txn_surely("y", y.1, false);
    client.end_txn_surely("x", x.1, true);
    write(&mut client, x, 0, 4);
    broker
}

#[test]
fn any_record_leads_to_all_that_its_transaction_wrote() {
    let mut broker = interleaved();
    let of = |place: &str| format!("transaction-of-record?topic=t&{place}");
    for place in ["partition=0&offset=0", "partition=0&offset=6", "partition=1&offset=1"] {
        let whole = eventually("the last marker", || {
            Some(broker.get(&of(place))).filter(|whole| whole["state"] == "committed")
        });
        let written: Vec<_> =
            list(&whole["partitions"]).iter().map(|it| fields(it, "partition records ranges")).collect();
        assert_eq!(written, [json!([0, 4, [[0, 1], [5, 6]]]), json!([1, 2, [[0, 1]]])]);
        assert_eq!(whole["offsets"], json!([{"group_id": "g", "topic": "t", "partition": 1, "offset": 77}]));
    }
    for (offset, expected) in [(3, json!(["y", "aborted", true])), (9, json!(["x", "open", true]))] {
        assert_eq!(
            fields(&broker.get(&of(&format!("partition=0&offset={offset}"))), "transactional_id state is_complete"),
            expected
        );
    }
    let own = broker.get(&format!(
        "topics/t/records?partition=0&from=oldest&until=7&producer={}",
        broker.get("transactions/x")["producer_id"]
    ));
    assert_eq!(super::column(&own["items"], "offset"), json!([0, 1, 5, 6]));

    let show = |broker: &TestBroker, words: &str| {
        let said = run(oncelog(broker.dir().path())
            .args(format!("txn show --admin {} --record {words}", broker.admin()).split(' ')));
        said.stdout + &said.stderr
    };
    let shown = show(&broker, &format!("t:1:0 --bootstrap {}", broker.address()));
    let records = "\tx0-0\n\tx0-1\n\tx2-0\n\tx2-1\n# t-1: committed";
    assert!(
        ["t-0        4        0-1 5-6\n", "g      t-1        77\n", records].iter().all(|it| shown.contains(it)),
        "{shown}"
    );
    for (record, why) in [
        ("t:0:4", "without a transaction"),
        ("t:0:8", "is a marker"),
        ("t:0:99", "no record"),
        ("t:5:0", "no partition"),
        ("t:0", "TOPIC:PARTITION:OFFSET"),
    ] {
        assert!(show(&broker, record).contains(why), "{record}: {}", show(&broker, record));
    }
    broker.stop();
    broker.start_again(|_| {});
    assert!(show(&broker, "t:0:0").contains("t-0        4        0-1 5-6\n"), "{}", show(&broker, "t:0:0"));
}

#[test]
fn consume_groups_records_by_their_markers_without_a_history() {
    let mut broker = interleaved();
    let [x, y] = ["x", "y"].map(|id| broker.get(&format!("transactions/{id}"))["producer_id"].clone());
    broker.stop();
    broker.start_again(|_| {});
    let plain = "# t-0: without a transaction\nvalue-0\n";
    let aborted = format!("# t-0: aborted transaction of producer {y}, from offset 2, marker at 7\ny0-0\ny0-1\n");
    let committed =
        format!("# t-0: committed transaction of producer {x}, from offset 0, marker at 8\nx0-0\nx0-1\nx2-0\nx2-1\n");
    let still_open = format!("# t-0: open transaction of producer {x}, from offset 9\nx4-0\nx4-1\n");
    for (flags, expected) in [
        ("", [plain, &committed].concat()),
        (" --max-records 2", [plain, &committed].concat()),
        (" --max-records 1", plain.to_owned()),
        (" --isolation read_uncommitted", [plain, &aborted, &committed, &still_open].concat()),
    ] {
        assert_eq!(told(&broker, &format!("consume t --partition 0 --by-transaction{flags}")), expected, "{flags}");
    }
    let last = json_lines(&told(&broker, "consume t --partition 0 --by-transaction --json --search X2-1"));
    assert_eq!(
        (last.len(), fields(&last[0]["transaction"], "first_offset marker_offset state")),
        (1, json!([0, 8, "committed"]))
    );
}

#[test]
fn a_transaction_that_is_too_large_to_keep_is_fetched_again() {
    let (broker, mut client) = with_topic(1);
    let owner = client.patient_owner("large");
    assert_eq!(client.add_partitions("large", owner, &[("t", 0)]), [0]);
    assert_eq!(client.produce("t", 0, Some("large"), &Batch::transactional(owner, 0, 1)).code, 0);
    let padded = Batch::transactional(owner, 0, 1).values(&"x".repeat(1_000_000), 1).compressed(Codec::None);
    for sequence in 1..=68 {
        assert_eq!(client.produce("t", 0, Some("large"), &Batch { sequence, ..padded.clone() }).code, 0);
    }
    client.produce("t", 0, None, &Batch::plain(1).values("value-beside", 1));
    assert_eq!(
        client.produce("t", 0, Some("large"), &Batch::transactional(owner, 69, 1).values("value-last", 1)).code,
        0
    );
    client.end_txn_surely("large", owner, true);
    let printed = told(&broker, "consume t --by-transaction --search value");
    let values: Vec<_> = printed.lines().filter(|line| !line.starts_with('#')).collect();
    assert_eq!(values, ["value-beside-0", "value-0", "value-last-0"]);
}
