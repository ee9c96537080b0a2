//! A consumer meets a marker at the end, begins inside a batch, and reads across the gaps of a repair.

use std::fs;

use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::KafkaError;
use rdkafka::{Message, Offset, TopicPartitionList};

use crate::child::{Server, until};
use crate::librdkafka::{self, CALL};
use crate::raw::batch::{Batch, Codec};
use crate::raw::data::Isolation;
use crate::{ONE_SEGMENT, command, serve};

/// Starts a broker with the topic `t`.
fn topic(configs: &[(&str, &str)]) -> Server {
    let server = serve(&[]);
    assert_eq!(server.connect().create_topic_with("t", 1, configs), 0);
    server
}

/// Writes a transaction of one record for each outcome, and commits those that are true.
fn transactions(server: &Server, outcomes: &[bool]) {
    let mut client = server.connect();
    let owner = client.owner("id");
    for (sequence, commit) in (0..).zip(outcomes) {
        assert_eq!(client.add_partitions("id", owner, &[("t", 0)]), [0]);
        let batch = Batch::transactional(owner, sequence, 1).values(&format!("txn{sequence}"), 1);
        assert_eq!(client.produce("t", 0, Some("id"), &batch).code, 0);
        client.end_txn_surely("id", owner, *commit);
    }
}

/// Creates a consumer of `t-0`.
fn consumer(server: &Server, isolation: &str, from: i64) -> BaseConsumer {
    let consumer = librdkafka::consumer(&server.address().to_string(), "nobody", isolation);
    let mut at = TopicPartitionList::new();
    at.add_partition_offset("t", 0, Offset::Offset(from)).unwrap();
    consumer.assign(&at).unwrap();
    consumer
}

/// A consumer does not hang on a marker at the end of a segment or partition.
#[test]
fn c_46_the_last_offset_is_a_marker() {
    for configs in [&ONE_SEGMENT[..], &[("internal.segment.bytes", "100")]] {
        let server = topic(configs);
        transactions(&server, &[true, false, true]);
        for (isolation, values) in [("read_committed", 2), ("read_uncommitted", 3)] {
            let consumer = consumer(&server, isolation, 0);
            let (mut seen, mut at_the_end) = (0, false);
            until("the end, as the client sees it", || {
                match consumer.poll(CALL) {
                    Some(Ok(_)) => seen += 1,
                    Some(Err(KafkaError::PartitionEOF(_))) => at_the_end = true,
                    Some(Err(error)) => panic!("{error}"),
                    None => {}
                }
                at_the_end
            });
            assert_eq!(seen, values, "{isolation}");
        }
    }
}

#[test]
fn c_77_an_offset_inside_a_batch() {
    for codec in [Codec::None, Codec::Lz4] {
        let server = topic(&[ONE_SEGMENT[0], ("index.interval.bytes", "1")]);
        for prefix in ["a", "b"] {
            let batch = Batch::plain(5).values(prefix, 5).compressed(codec);
            assert_eq!(server.connect().produce("t", 0, None, &batch).code, 0);
        }
        for offset in [0, 3, 4, 5, 9] {
            let consumer = consumer(&server, "read_committed", offset);
            let mut got = None;
            until("a record", || {
                got = match consumer.poll(CALL) {
                    Some(Ok(message)) => Some((message.offset(), message.payload().unwrap().to_vec())),
                    Some(Err(KafkaError::PartitionEOF(_))) | None => None,
                    Some(Err(error)) => panic!("{error}"),
                };
                got.is_some()
            });
            let prefix = if offset < 5 { "a" } else { "b" };
            assert_eq!(got, Some((offset, format!("{prefix}-{}", offset % 5).into_bytes())));
        }
    }
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the test damages files")]
fn a_repair_leaves_gaps_at_the_start_in_the_middle_and_at_the_end() {
    let mut server = topic(&[ONE_SEGMENT[0], ("internal.segment.bytes", "500")]);
    transactions(&server, &[true, false, true].repeat(6));
    let before = server.connect().read_all("t", 0, Isolation::ReadCommitted);
    assert!(server.terminate().success());
    let mut segments = Vec::new();
    for entry in fs::read_dir(server.dir().join("data/t-0")).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_some_and(|extension| extension == "log") {
            segments.push(path);
        }
    }
    segments.sort();
    // This byte is in the record of the first batch.
    let mut first = fs::read(&segments[0]).unwrap();
    first[70] ^= 1;
    fs::write(&segments[0], first).unwrap();
    fs::remove_file(&segments[1]).unwrap();
    fs::remove_file(segments.last().unwrap()).unwrap();
    command(&server, &["repair", "data", "--give-up"]);
    server.start_again();

    let mut left = server.connect().read_all("t", 0, Isolation::ReadCommitted);
    assert!(left.len() > 2 && left.first() != before.first() && left.last() != before.last(), "{left:?}");
    let read = || librdkafka::read(&server.address().to_string(), "t", 1, "read_committed").remove(0);
    assert_eq!(read(), left);
    assert_eq!(server.connect().produce("t", 0, None, &Batch::plain(1).values("next", 1)).code, 0);
    left.push("next-0".to_owned());
    assert_eq!(read(), left);
}
