//! A topic that is deleted and created again has a higher leader epoch (M-239).

use kafka_protocol::messages::OffsetForLeaderEpochRequest;
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use oncelog_clock::Clock;
use oncelog_test_support::error_codes::FENCED_LEADER_EPOCH;

use crate::broker::TestBroker;
use crate::raw::batch::Batch;
use crate::raw::data::{Fetched, Isolation, fetch_request};
use crate::raw::{Client, text};
use crate::topics::retention::{START_MS, by_hand};

fn epoch(client: &mut Client, topic: &str) -> i32 {
    client.metadata(Some(&[topic]), false).topics[0].partitions[0].leader_epoch
}

/// Returns the offset up to which a consumer's records of `last_epoch` are in this log.
fn end_of(client: &mut Client, topic: &str, last_epoch: i32) -> i64 {
    let part = OffsetForLeaderPartition::default().with_current_leader_epoch(epoch(client, topic));
    let topic = OffsetForLeaderTopic::default()
        .with_topic(text(topic).into())
        .with_partitions(vec![part.with_leader_epoch(last_epoch)]);
    let answer = client.call(4, &OffsetForLeaderEpochRequest::default().with_topics(vec![topic]));
    assert_eq!(answer.topics[0].partitions[0].error_code, 0);
    answer.topics[0].partitions[0].end_offset
}

fn fetch_as(client: &mut Client, topic: &str, leader_epoch: i32) -> Fetched {
    let mut request = fetch_request(topic, 0, 0, Isolation::ReadCommitted);
    request.topics[0].partitions[0].current_leader_epoch = leader_epoch;
    Fetched::of(&client.call(12, &request))
}

/// Creates the topic and commits a transaction of `count` records.
fn create_with_records(client: &mut Client, topic: &str, count: usize) {
    assert_eq!(client.create_topic(topic, 1), 0);
    let producer = client.owner(topic);
    assert_eq!(client.add_partitions(topic, producer, &[(topic, 0)]), [0]);
    assert_eq!(client.produce(topic, 0, Some(topic), &Batch::transactional(producer, 0, count)).code, 0);
    client.end_txn_surely(topic, producer, true);
}

#[test]
fn a_position_in_the_old_topic_is_not_valid_in_a_longer_new_one() {
    let (broker, clock) = by_hand();
    let mut client = broker.connect();
    create_with_records(&mut client, "other", 1);
    create_with_records(&mut client, "t", 5);
    let first = epoch(&mut client, "t");
    for round in 1..=2 {
        let old = epoch(&mut client, "t");
        clock.advance(7_000);
        assert_eq!(client.delete_topic("t"), 0);
        create_with_records(&mut client, "t", 8 * round);
        let new = epoch(&mut client, "t");
        assert_eq!(new, old + 7, "the epoch follows the clock");
        assert_eq!(fetch_as(&mut client, "t", old).code, FENCED_LEADER_EPOCH);
        assert_eq!(end_of(&mut client, "t", old), 0);
        let batches = fetch_as(&mut client, "t", new).batches();
        assert_eq!(batches.iter().map(|batch| batch.leader_epoch).collect::<Vec<_>>(), [new, new]);
    }
    assert_eq!(fetch_as(&mut client, "other", first).code, 0, "consumers of other topics notice nothing");
}

/// An epoch ahead of the clock would be above that of a restored directory, whose metadata clients would then ignore.
#[test]
fn quick_deletions_do_not_push_the_epoch_ahead_of_the_clock() {
    let (broker, clock) = by_hand();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let first = epoch(&mut client, "t");
    clock.advance(1_000);
    for _ in 0..5 {
        assert_eq!((client.delete_topic("t"), client.create_topic("t", 1)), (0, 0));
        assert_eq!(epoch(&mut client, "t"), first + 1);
    }
    clock.set_wall(START_MS - 5_000);
    assert_eq!((client.delete_topic("t"), client.create_topic("t", 1)), (0, 0));
    assert_eq!(epoch(&mut client, "t"), first + 1, "nor does it follow a clock that is set back");
}

#[test]
fn a_restart_keeps_the_records_of_a_raised_epoch_and_does_not_go_below_it() {
    // The deletion is 60 s after the first startup, and the restart is this long after that startup.
    for (crashes, restart_ms, above) in [(true, 90_000, 30), (false, 60_000, 0), (true, 0, 1), (false, 0, 1)] {
        let (mut broker, clock) = by_hand();
        let mut client = broker.connect();
        create_with_records(&mut client, "t", 1);
        clock.advance(60_000);
        assert_eq!(client.delete_topic("t"), 0);
        create_with_records(&mut client, "t", 3);
        let raised = epoch(&mut client, "t");
        drop(client);
        if crashes {
            broker.crash()
        } else {
            broker.stop()
        }
        broker.start_again(|parts| parts.clock = Clock::manual(START_MS + restart_ms));
        let mut client = broker.connect();
        let case = format!("crash: {crashes}, restart at {restart_ms} ms");
        assert_eq!(epoch(&mut client, "t"), raised + above, "{case}");
        assert_eq!(client.read_all("t", 0, Isolation::ReadCommitted).len(), 3, "{case}");
        assert_eq!(end_of(&mut client, "t", raised), 4, "{case}");
    }
}

#[test]
fn a_topic_that_is_deleted_at_once_still_makes_way_for_a_higher_epoch() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    let mut epochs = Vec::new();
    for _ in 0..4 {
        assert_eq!(client.create_topic("t", 1), 0);
        assert_eq!(client.produce("t", 0, None, &Batch::plain(1)).code, 0);
        epochs.push(epoch(&mut client, "t"));
        assert_eq!(client.delete_topic("t"), 0);
    }
    assert!(epochs.is_sorted_by(|before, after| before < after), "{epochs:?}");
}
