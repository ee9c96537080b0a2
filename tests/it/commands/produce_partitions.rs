//! Where `oncelog produce` puts a record that was read from its topic, and a tombstone.

use serde_json::json;

use crate::broker::TestBroker;
use crate::commands::produce_consume::{finish, json_lines, start};
use crate::commands::topic_and_group::told;
use crate::console::open;

/// Writes the input to `t`, and returns the partitions that have got a record.
fn partitions_of(broker: &TestBroker, flags: &str, input: &str) -> Vec<i64> {
    let ends =
        || (0..6).map(|part| broker.get(&format!("topics/t/records?limit=0&partition={part}"))["partitions"].clone());
    let before: Vec<_> = ends().collect();
    let (code, said) = finish(start(broker, format!("produce t --json {flags}").trim(), input));
    assert_eq!(code, 0, "{said}");
    (0..).zip(ends().zip(before)).filter(|(_, (after, before))| after != before).map(|(part, _)| part).collect()
}

#[test]
fn a_record_that_goes_back_and_a_tombstone_stay_with_their_key() {
    let broker = TestBroker::start();
    told(&broker, "topic create t -p 6");
    let java = i64::from(oncelog_client::partition_for(b"k", 6));
    let [one, two] = if java < 2 { [4, 5] } else { [0, 1] };
    let record = |topic: &str, part| json!({"topic": topic, "partition": part, "key": "k", "value": "v"}).to_string();
    let tombstone = json!({"key": "k", "value": null}).to_string();
    assert_eq!(partitions_of(&broker, "", &record("t", one)), [one]);
    assert_eq!(partitions_of(&broker, "", &told(&broker, "consume t --json")), [one]);
    assert_eq!(partitions_of(&broker, "", &tombstone), [one]);
    assert_eq!(partitions_of(&broker, "", &format!("{}\n{tombstone}", record("t", two))), [one, two]);
    let last =
        |part| json_lines(&told(&broker, &format!("consume t --json -p {part}"))).pop().unwrap()["value"].clone();
    assert!(last(one).is_null() && last(two).is_null());
    assert_eq!(partitions_of(&broker, &format!("-p {two}"), &tombstone), [two]);
    assert_eq!(partitions_of(&broker, &format!("-p {two}"), &record("t", one)), [two]);
    assert_eq!(partitions_of(&broker, "", &record("other", one)), [java]);
    let (code, said) = finish(start(&broker, "produce t --json", &record("t", 6)));
    assert!(code == 1 && said.contains("it names partition 6"), "{said}");
}

#[test]
fn a_tombstone_also_goes_where_an_open_transaction_may_hide_its_key() {
    for (level, expected) in [("read_uncommitted", vec![3]), ("read_committed", vec![0, 3])] {
        let broker = TestBroker::start();
        told(&broker, &format!("topic create t -p 6 -c isolation.level={level}"));
        partitions_of(&broker, "-p 3", r#"{"key": "wanted", "value": "v"}"#);
        open(&mut broker.connect(), "other", 1);
        assert_eq!(partitions_of(&broker, "", r#"{"key": "wanted", "value": null}"#), expected, "{level}");
    }
}
