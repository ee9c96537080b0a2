//! Back-to-back transactions from a client that never retries (C-27, C-28).

use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{FetchRequest, ProduceRequest};
use oncelog_test_support::dice::scaled;

use super::Scene;
use crate::raw::batch::Batch;
use crate::raw::data::{Fetched, Isolation, fetch_request};
use crate::raw::text;

const TOPIC: &str = "t";

/// Builds a request that writes the batch to every partition.
fn everywhere(id: &str, batch: &Batch, parts: i32) -> ProduceRequest {
    let records = bytes::Bytes::from(batch.bytes());
    let data =
        (0..parts).map(|part| PartitionProduceData::default().with_index(part).with_records(Some(records.clone())));
    let topic = TopicProduceData::default().with_name(text(TOPIC).into()).with_partition_data(data.collect());
    ProduceRequest::default()
        .with_transactional_id(Some(text(id).into()))
        .with_acks(-1)
        .with_timeout_ms(30_000)
        .with_topic_data(vec![topic])
}

/// Asserts that every request succeeds without a retry.
fn check(parts: i32, usual_transactions: u32) {
    let transactions = scaled(usual_transactions).cast_signed();
    // The broker's clock stands still, so a slow disk cannot make the wait for the markers time out.
    let (scene, _) = Scene::by_hand();
    let mut client = scene.connect();
    assert_eq!(client.create_topic(TOPIC, parts), 0);
    let owner = client.owner("id");
    let all: Vec<(&str, i32)> = (0..parts).map(|part| (TOPIC, part)).collect();
    for n in 0..transactions {
        assert_eq!(client.add_in(3, ("id", owner), &all), 0, "C-27, transaction {n}");
        let batch = Batch::transactional(owner, n, 1);
        let answer = client.call(9, &everywhere("id", &batch, parts));
        let codes = answer.responses[0].partition_responses.iter().map(|part| part.error_code);
        assert!(codes.clone().all(|code| code == 0), "C-27, transaction {n}: {:?}", codes.collect::<Vec<_>>());
        assert_eq!(client.end_txn("id", owner, true), 0, "C-27, transaction {n}");
    }
    for part in 0..parts {
        let fetched = client.fetch(TOPIC, part, 0, Isolation::ReadCommitted);
        assert_eq!(fetched.last_stable, i64::from(2 * transactions), "C-27");
    }
}

#[test]
fn over_one_partition() {
    check(1, 200);
}

#[test]
fn over_fifty_partitions() {
    check(50, 100);
}

#[test]
fn a_waiting_consumer_gets_each_commit() {
    const COMMITS: i32 = 200;
    let (scene, _) = Scene::by_hand();
    let mut client = scene.connect();
    assert_eq!(client.create_topic(TOPIC, 1), 0);
    let owner = client.owner("id");
    let mut consumer = scene.connect();
    for n in 0..COMMITS {
        assert_eq!(client.add_partitions("id", owner, &[(TOPIC, 0)]), [0]);
        assert_eq!(client.produce(TOPIC, 0, Some("id"), &Batch::transactional(owner, n, 1)).code, 0);
        let request = fetch_request(TOPIC, 0, i64::from(2 * n), Isolation::ReadCommitted);
        let sent = consumer.send(12, &request.with_max_wait_ms(20_000).with_min_bytes(1));
        assert_eq!(client.end_txn("id", owner, true), 0);
        let fetched = Fetched::of(&consumer.receive::<FetchRequest>(sent));
        assert_eq!(fetched.shown(Isolation::ReadCommitted).len(), 1, "commit {n}");
    }
}
