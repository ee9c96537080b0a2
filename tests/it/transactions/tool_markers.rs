//! An operator's tool aborts transactions (C-51, T-840 to T-847).

use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use kafka_protocol::messages::{
    DescribeProducersRequest, DescribeTransactionsRequest, ListTransactionsRequest, WriteTxnMarkersRequest,
};
use oncelog_test_support::error_codes::{
    INVALID_PRODUCER_EPOCH, INVALID_PRODUCER_ID_MAPPING, INVALID_REQUEST, INVALID_TXN_STATE, PRODUCER_FENCED,
    TRANSACTION_COORDINATOR_FENCED, UNKNOWN_TOPIC_OR_PARTITION,
};

use crate::broker::TestBroker;
use crate::raw::batch::{Batch, Pid};
use crate::raw::data::{Isolation, LATEST};
use crate::raw::txn::Member;
use crate::raw::{Client, text};

const COMMITTED: Isolation = Isolation::ReadCommitted;
const ALL: Isolation = Isolation::ReadUncommitted;

/// Finds the producer whose transaction begins at this offset, as `kafka-transactions.sh abort` does (T-845).
fn producer_at(client: &mut Client, topic: &str, part: i32, start: i64) -> Option<Pid> {
    let topic = TopicRequest::default().with_name(text(topic).into()).with_partition_indexes(vec![part]);
    let answer = client.call(0, &DescribeProducersRequest::default().with_topics(vec![topic]));
    let producers = &answer.topics[0].partitions[0].active_producers;
    let found = producers.iter().find(|producer| producer.current_txn_start_offset == start)?;
    Some(Pid { id: found.producer_id.0, epoch: i16::try_from(found.producer_epoch).unwrap() })
}

/// Returns the coordinator epoch of the producer's last marker, which tools copy into their own markers.
fn coordinator_epoch(client: &mut Client, topic: &str, part: i32, producer: Pid) -> i32 {
    let topic = TopicRequest::default().with_name(text(topic).into()).with_partition_indexes(vec![part]);
    let answer = client.call(0, &DescribeProducersRequest::default().with_topics(vec![topic]));
    let producers = &answer.topics[0].partitions[0].active_producers;
    producers.iter().find(|found| found.producer_id.0 == producer.id).unwrap().coordinator_epoch
}

fn stable(client: &mut Client, part: i32) -> i64 {
    client.list_offsets("t", part, LATEST, COMMITTED).1
}

#[test]
fn an_open_transaction_is_aborted_in_all_its_partitions() {
    let mut broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 3), 0);
    let owner = client.owner("id");
    assert_eq!(client.add_partitions("id", owner, &[("t", 0), ("t", 1)]), [0, 0]);
    for part in [0, 1] {
        let batch = Batch::transactional(owner, 0, 2).values("dropped", 2);
        assert_eq!(client.produce("t", part, Some("id"), &batch).code, 0);
        assert_eq!(client.produce("t", part, None, &Batch::plain(1).values("kept", 1)).code, 0);
    }
    assert_eq!(client.add_offsets("id", owner, "g"), 0);
    assert_eq!(client.txn_offset_commit("id", owner, "g", &Member::default(), ("t", 0, 2)), 0);
    assert_eq!(producer_at(&mut client, "t", 1, 0), Some(owner));
    assert_eq!((stable(&mut client, 0), stable(&mut client, 1)), (0, 0));
    assert_eq!(
        client.write_markers(owner, false, &[("t", 1), ("none", 0), ("t", 9)]),
        [0, UNKNOWN_TOPIC_OR_PARTITION, UNKNOWN_TOPIC_OR_PARTITION],
        "T-409"
    );
    assert_eq!(producer_at(&mut client, "t", 1, 0), None);
    let check = |client: &mut Client| {
        for part in [0, 1] {
            assert_eq!(stable(client, part), 4, "T-846 R");
            assert_eq!(client.read_all("t", part, COMMITTED), ["kept-0"], "T-846 R");
        }
        assert_eq!(client.offset_fetch("g", "t", 0, true), (0, -1));
        let ids = vec![text("id").into()];
        let answer = client.call(0, &DescribeTransactionsRequest::default().with_transactional_ids(ids));
        assert_eq!(answer.transaction_states[0].transaction_state.as_str(), "CompleteAbort");
    };
    check(&mut client);
    assert_eq!(client.end_txn("id", owner, true), PRODUCER_FENCED, "C-51: its producer is told");
    let zombie = client.produce("t", 0, Some("id"), &Batch::transactional(owner, 2, 1));
    assert_eq!(zombie.code, INVALID_PRODUCER_EPOCH, "T-404");
    drop(client);
    broker.crash();
    broker.start_again(|_| {});
    let mut client = broker.connect();
    check(&mut client);
    let owner = client.owner("id");
    assert_eq!(client.add_partitions("id", owner, &[("t", 0)]), [0]);
    assert_eq!(client.produce("t", 0, Some("id"), &Batch::transactional(owner, 0, 1).values("new", 1)).code, 0);
    client.end_txn_surely("id", owner, true);
    assert_eq!(client.read_all("t", 0, COMMITTED), ["kept-0", "new-0"]);
}

#[test]
fn one_request_writes_the_markers_of_many_producers() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let topic = WritableTxnMarkerTopic::default().with_name(text("t").into()).with_partition_indexes(vec![0]);
    let marker = |id: i64| WritableTxnMarker::default().with_producer_id(id.into()).with_topics(vec![topic.clone()]);
    let answer = client.call(1, &WriteTxnMarkersRequest::default().with_markers((0..100).map(marker).collect()));
    let codes: Vec<i16> = answer.markers.iter().map(|marker| marker.topics[0].partitions[0].error_code).collect();
    assert_eq!((codes, stable(&mut client, 0)), (vec![0; 100], 100));
}

#[test]
fn what_a_tool_may_not_do() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    assert!(client.call(1, &WriteTxnMarkersRequest::default()).markers.is_empty(), "T-409");
    assert_eq!(client.create_topic("t", 2), 0);
    let owner = client.owner("id");
    assert_eq!(client.add_partitions("id", owner, &[("t", 0)]), [0]);
    assert_eq!(client.produce("t", 0, Some("id"), &Batch::transactional(owner, 0, 1).values("kept", 1)).code, 0);
    for (why, producer, commit, code) in [
        ("T-846 R: it would commit a part", owner, true, INVALID_TXN_STATE),
        ("an epoch that is nobody's yet", Pid { epoch: owner.epoch + 1, ..owner }, false, INVALID_PRODUCER_EPOCH),
        (
            "a producer id that is nobody's yet",
            Pid { id: owner.id + 100_000, epoch: 0 },
            false,
            INVALID_PRODUCER_ID_MAPPING,
        ),
        ("negative", Pid { epoch: -1, ..owner }, false, INVALID_REQUEST),
    ] {
        assert_eq!(client.write_markers(producer, commit, &[("t", 0), ("t", 1)]), [code, code], "{why}");
    }
    assert_eq!(stable(&mut client, 0), 0);
    // The producer has no open transaction in the other partition, so a marker there ends nothing (T-408).
    assert_eq!(client.write_markers(owner, false, &[("t", 1)]), [0]);
    assert_eq!((client.list_offsets("t", 1, LATEST, ALL).1, stable(&mut client, 1), stable(&mut client, 0)), (1, 1, 0));
    client.end_txn_surely("id", owner, true);
    assert_eq!(client.read_all("t", 0, COMMITTED), ["kept-0"]);
    assert_eq!(
        client.write_markers(owner, false, &[("t", 0)]),
        [TRANSACTION_COORDINATOR_FENCED],
        "T-407: the last marker's coordinator is a later one"
    );
    let last = coordinator_epoch(&mut client, "t", 0, owner);
    assert_eq!(client.write_markers_of(owner, false, last, &[("t", 0)]), [0], "T-406: too late to end anything");
    assert_eq!(client.read_all("t", 0, COMMITTED), ["kept-0"]);
}

/// T-847: on a healthy broker, the requests of `find-hanging` show that the transaction includes the partition.
#[test]
fn nothing_hangs_on_a_broker_that_is_well() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let owner = client.owner("id");
    assert_eq!(client.add_partitions("id", owner, &[("t", 0)]), [0]);
    assert_eq!(client.produce("t", 0, Some("id"), &Batch::transactional(owner, 0, 1)).code, 0);
    let found = producer_at(&mut client, "t", 0, 0).unwrap();
    let filter = ListTransactionsRequest::default().with_producer_id_filters(vec![found.id.into()]);
    let ids: Vec<_> = client.call(0, &filter).transaction_states.into_iter().map(|one| one.transactional_id).collect();
    let described = client.call(0, &DescribeTransactionsRequest::default().with_transactional_ids(ids));
    let topics = &described.transaction_states[0].topics;
    assert!(topics.iter().any(|topic| topic.topic.as_str() == "t" && topic.partitions == [0]));
}

#[test]
fn a_marker_that_is_named_often_is_written_once() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let nobody = client.owner("gone");
    let often = vec![("t", 0); 20_000];
    assert_eq!(client.write_markers(nobody, false, &often), vec![0; 20_000], "T-405: written though nothing is open");
    assert_eq!(client.list_offsets("t", 0, LATEST, ALL).1, 1);
    let owner = client.owner("id");
    assert_eq!(client.add_partitions("id", owner, &[("t", 0)]), [0]);
    assert_eq!(client.produce("t", 0, Some("id"), &Batch::transactional(owner, 0, 1)).code, 0);
    assert_eq!(client.write_markers(owner, false, &often), vec![0; 20_000], "one end, one answer");
    assert_eq!(client.list_offsets("t", 0, LATEST, ALL).1, 3);
}
