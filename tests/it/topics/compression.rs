//! A topic's `compression.type`, and batches that are slow to validate.

use kafka_protocol::messages::ProduceRequest;
use oncelog_test_support::error_codes::{INVALID_RECORD, MESSAGE_TOO_LARGE, OUT_OF_ORDER_SEQUENCE_NUMBER};

use crate::broker::TestBroker;
use crate::raw::Client;
use crate::raw::batch::{Batch, Codec, Pid};
use crate::raw::data::{Isolation, produce_request};

const CODECS: [Codec; 5] = [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];

/// Codecs of the batches that a partition holds.
fn stored(client: &mut Client, topic: &str) -> Vec<u8> {
    let records = client.fetch(topic, 0, 0, Isolation::ReadUncommitted).records;
    let (mut rest, mut codecs) = (&records[..], Vec::new());
    while !rest.is_empty() {
        codecs.push(rest[22] & 7);
        rest = &rest[12 + usize::try_from(i32::from_be_bytes(rest[8..12].try_into().unwrap())).unwrap()..];
    }
    codecs
}

/// T-344.
#[test]
fn batches_are_stored_with_the_topic_codec() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    for (name, codecs) in [
        ("producer", [0, 1, 2, 3, 4]),
        ("uncompressed", [0; 5]),
        ("gzip", [1; 5]),
        ("snappy", [2; 5]),
        ("lz4", [3; 5]),
        ("zstd", [4; 5]),
    ] {
        assert_eq!(client.create_topic_with(name, 1, &[("compression.type", name)]), 0);
        let mut values = Vec::new();
        for codec in CODECS {
            let prefix = format!("{codec:?}").repeat(2_000);
            let batch = Batch::plain(0).values(&prefix, 3).compressed(codec);
            assert_eq!(client.produce(name, 0, None, &batch).code, 0, "{name}");
            values.extend((0..3).map(|n| format!("{prefix}-{n}")));
        }
        assert_eq!(stored(&mut client, name), codecs, "{name}");
        assert!(client.read_all(name, 0, Isolation::ReadUncommitted) == values, "{name}");
        assert_eq!(client.set_topic(name, &[("compression.type", "gzip")]), 0);
        assert_eq!(client.produce(name, 0, None, &Batch::plain(1)).code, 0);
        assert_eq!(stored(&mut client, name).last(), Some(&1), "{name}: from the next append on");
    }
}

/// T-331, T-341.
#[test]
fn a_batch_must_fit_as_it_comes_and_as_it_is_stored() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    let small = |packing| [("max.message.bytes", "1000"), ("compression.type", packing)];
    assert_eq!(client.create_topic_with("packed", 1, &small("zstd")), 0);
    assert_eq!(client.create_topic_with("unpacked", 1, &small("uncompressed")), 0);
    let large = Batch::plain(0).values(&"x".repeat(2000), 1);
    for (topic, codec, code) in [
        ("packed", Codec::None, MESSAGE_TOO_LARGE),
        ("packed", Codec::Gzip, 0),
        ("unpacked", Codec::None, MESSAGE_TOO_LARGE),
        ("unpacked", Codec::Gzip, MESSAGE_TOO_LARGE),
        ("unpacked", Codec::Zstd, MESSAGE_TOO_LARGE),
    ] {
        let batch = large.clone().compressed(codec);
        assert_eq!(client.produce(topic, 0, None, &batch).code, code, "{codec:?} to {topic}");
    }
}

/// A connection's batches are stored in order and within their transaction, even if the first is the slowest to
/// process.
#[test]
fn a_slow_batch_is_not_overtaken() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic_with("gzip", 1, &[("compression.type", "gzip")]), 0);
    assert_eq!(client.create_topic("plain", 1), 0);
    let (code, producer) = client.init_producer(Some("a"), 60_000);
    assert_eq!(code, 0);
    assert_eq!(client.add_partitions("a", producer, &[("gzip", 0), ("plain", 0)]), [0, 0]);
    for topic in ["gzip", "plain"] {
        let batches = [
            Batch::transactional(producer, 0, 1).values(&"x".repeat(9 << 20), 1).compressed(Codec::Zstd),
            Batch::transactional(producer, 1, 1).compressed(Codec::Gzip),
            Batch::transactional(producer, 2, 1).values(&"x".repeat(500_000), 1),
            Batch::transactional(producer, 3, 1).compressed(Codec::Gzip),
        ];
        let sent: Vec<_> = batches
            .iter()
            .map(|batch| client.send::<ProduceRequest>(9, &produce_request(topic, 0, Some("a"), batch.bytes())))
            .collect();
        for (at, sent) in (0..).zip(sent) {
            let answer = client.receive::<ProduceRequest>(sent);
            let part = &answer.responses[0].partition_responses[0];
            assert_eq!((part.error_code, part.base_offset), (0, at), "{topic}");
        }
    }
    client.end_txn_surely("a", producer, true);
    assert_eq!(client.read_all("gzip", 0, Isolation::ReadCommitted).len(), 4);
    let (code, offset, _) = client.list_offsets("plain", 0, 0, Isolation::ReadCommitted);
    assert_eq!((code, offset), (0, 0), "a timestamp is looked for in a batch that takes long");
}

/// KAFKA-14920, X-62: a producer's first batch is too large, so the producer splits and resends it.
#[test]
fn a_first_batch_that_was_refused_is_not_overtaken() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic_with("t", 1, &[("max.message.bytes", "1000")]), 0);
    let producer = Pid { id: 7_000, epoch: 0 };
    let batch =
        |sequence, count, bytes: usize| Batch::idempotent(producer, sequence, 0).values(&"x".repeat(bytes), count);
    for (what, batch, code) in [
        ("the first one, too large", batch(0, 4, 400), MESSAGE_TOO_LARGE),
        ("the second one", batch(4, 1, 10), OUT_OF_ORDER_SEQUENCE_NUMBER),
        ("half of the first one", batch(0, 2, 400), 0),
        ("the second one, too early again", batch(4, 1, 10), OUT_OF_ORDER_SEQUENCE_NUMBER),
        ("the other half", batch(2, 2, 400), 0),
        ("the second one at last", batch(4, 1, 10), 0),
    ] {
        assert_eq!(client.produce("t", 0, None, &batch).code, code, "{what}");
    }
    let alone =
        |id, sequence, bytes: usize| Batch::idempotent(Pid { id, epoch: 0 }, sequence, 0).values(&"x".repeat(bytes), 1);
    assert_eq!(client.produce("t", 0, None, &alone(7_001, 0, 2_000)).code, MESSAGE_TOO_LARGE);
    assert_eq!(client.produce("t", 0, None, &alone(7_001, 1, 10)).code, 0, "a single record is given up");
    assert_eq!(client.create_topic_with("keys", 1, &[("cleanup.policy", "compact")]), 0);
    let keyed = |sequence| Batch { records: vec![(Some(b"k".to_vec()), None)], ..alone(7_002, sequence, 1) };
    assert_eq!(client.produce("keys", 0, None, &alone(7_002, 0, 10)).code, INVALID_RECORD);
    assert_eq!(client.produce("keys", 0, None, &keyed(1)).code, 0, "a record without a key is given up");
}
