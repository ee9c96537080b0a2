//! A duplicate has the records of its original (T-352, T-352a).

use oncelog_test_support::error_codes::{OUT_OF_ORDER_SEQUENCE_NUMBER, TRANSACTION_ABORTABLE};

use super::{FREE, Scene};
use crate::raw::batch::{Batch, Codec};
use crate::raw::data::Isolation;

#[test]
fn only_a_batch_with_the_stored_records_is_a_duplicate() {
    let mut scene = Scene::new();
    let mut client = scene.connect();
    let topics = [
        ("as-sent", ("compression.type", "producer")),
        ("recompressed", ("compression.type", "zstd")),
        ("stamped", ("message.timestamp.type", "LogAppendTime")),
    ];
    let (_, producer) = client.init_producer(None, 1_000);
    let original = Batch::idempotent(producer, 0, 2).values("second", 2).headed("trace", "1");
    for (topic, config) in topics {
        assert_eq!(client.create_topic_with(topic, 1, &[config]), 0);
        assert_eq!(client.produce(topic, 0, None, &original).code, 0);
    }
    let rows = [
        ("the same bytes", original.clone(), 0),
        ("other values", original.clone().values("thirds", 2), OUT_OF_ORDER_SEQUENCE_NUMBER),
        (
            "other values, compressed",
            original.clone().values("x", 2).compressed(Codec::Lz4),
            OUT_OF_ORDER_SEQUENCE_NUMBER,
        ),
        (
            "another header",
            Batch { headers: Vec::new(), ..original.clone() }.headed("trace", "2"),
            OUT_OF_ORDER_SEQUENCE_NUMBER,
        ),
        ("a later time", Batch { timestamp: original.timestamp + 9, ..original.clone() }, 0),
        ("another codec", original.clone().compressed(Codec::Gzip), 0),
        ("an interceptor's further header", original.clone().headed("trace", "2"), 0),
    ];
    for run in ["the first run", "after a kill"] {
        for (topic, _) in topics {
            for (what, batch, code) in &rows {
                let said = client.produce(topic, 0, None, batch);
                assert_eq!((said.code, said.base_offset), (*code, -i64::from(*code != 0)), "{run}, {topic}: {what}");
            }
            assert_eq!(client.read_all(topic, 0, Isolation::ReadCommitted), ["second-0", "second-1"]);
        }
        scene.crash_and_start(|_| {});
        client = scene.connect();
    }
}

#[test]
fn a_batch_whose_original_is_deleted_counts_as_a_duplicate() {
    let scene = Scene::new();
    let mut client = scene.connect();
    let (_, producer) = client.init_producer(None, 1_000);
    let batch = Batch::idempotent(producer, 0, 1);
    let first = client.produce(FREE, 0, None, &batch);
    assert_eq!(client.delete_records(2, FREE, 0, -1).0, 0);
    let again = client.produce(FREE, 0, None, &batch.values("other", 1));
    assert_eq!((again.code, again.base_offset), (0, first.base_offset));
}

#[test]
fn a_transaction_that_lacks_the_refused_batch_can_only_abort() {
    let mut scene = Scene::new();
    let mut client = scene.connect();
    let owner = client.owner("id");
    let batch = |sequence, value| Batch::transactional(owner, sequence, 1).values(value, 1);
    assert_eq!(client.add_partitions("id", owner, &[(FREE, 0)]), [0]);
    assert_eq!(client.produce(FREE, 0, Some("id"), &batch(0, "given up")).code, 0);
    assert_eq!(client.produce(FREE, 0, Some("id"), &batch(0, "next")).code, OUT_OF_ORDER_SEQUENCE_NUMBER);
    assert_eq!(client.end_txn("id", owner, true), TRANSACTION_ABORTABLE);
    scene.crash_and_start(|_| {});
    let mut client = scene.connect();
    assert_eq!(client.end_txn("id", owner, true), TRANSACTION_ABORTABLE);
    client.end_txn_surely("id", owner, false);

    assert_eq!(client.add_partitions("id", owner, &[(FREE, 0)]), [0]);
    for _ in 0..2 {
        assert_eq!(client.produce(FREE, 0, Some("id"), &batch(1, "repeated")).code, 0);
    }
    client.end_txn_surely("id", owner, true);
    assert_eq!(client.read_all(FREE, 0, Isolation::ReadCommitted), ["first-0", "repeated-0"]);
}
