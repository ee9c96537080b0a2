//! `transactions.version = 2` (KIP-890). `conformance/replay` compares its single responses with Kafka's.

use kafka_protocol::messages::{
    ApiVersionsRequest, InitProducerIdRequest, InitProducerIdResponse, ProduceRequest, TxnOffsetCommitRequest,
};
use kafka_protocol::protocol::Decodable;
use oncelog_test_support::error_codes::{
    INVALID_PRODUCER_EPOCH, PRODUCER_FENCED, TRANSACTIONAL_ID_AUTHORIZATION_FAILED, UNKNOWN_TOPIC_ID,
    UNSUPPORTED_VERSION,
};

use crate::broker::TestBroker;
use crate::raw::batch::{Batch, Pid};
use crate::raw::data::{Isolation, produce_request};
use crate::raw::{Client, http, text};
use crate::transactions::lost_commits::{TIMEOUT_MS, time_out, with_clock};

fn start() -> (TestBroker, Client) {
    let broker = TestBroker::with(|config| config.transactions.version = 2);
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    (broker, client)
}

fn batch(producer: Pid, sequence: i32, value: &str) -> ProduceRequest {
    produce_request("t", 0, Some("id"), Batch::transactional(producer, sequence, 1).values(value, 1).bytes())
}

fn write(client: &mut Client, producer: Pid, sequence: i32, value: &str) -> i16 {
    client.call(12, &batch(producer, sequence, value)).responses[0].partition_responses[0].error_code
}

fn end(client: &mut Client, producer: Pid, commit: bool) -> Result<Pid, i16> {
    let response = client.end_retrying_in(5, "id", producer, commit);
    match response.error_code {
        0 => Ok(Pid { id: response.producer_id.0, epoch: response.producer_epoch }),
        code => Err(code),
    }
}

fn committed(client: &mut Client) -> Vec<String> {
    client.read_all("t", 0, Isolation::ReadCommitted)
}

#[test]
fn the_setting_decides_what_is_advertised() {
    for (version, highest) in [(1, [9, 3, 3]), (2, [13, 5, 6])] {
        let broker = TestBroker::with(|config| config.transactions.version = version);
        let request = ApiVersionsRequest::default().with_client_software_name(text("x"));
        let response = broker.connect().call(3, &request.with_client_software_version(text("1")));
        let listed = |key| response.api_keys.iter().find(|row| row.api_key == key).unwrap().max_version;
        assert_eq!([0, 26, 28].map(listed), highest, "Produce, EndTxn, TxnOffsetCommit");
        let level = response.finalized_features.iter().find(|feature| feature.name.as_str() == "transaction.version");
        assert_eq!(level.unwrap().max_version_level, version);
    }
}

/// T-261, C-01.
#[test]
fn late_requests_leave_the_next_transaction_untouched() {
    for commit in [true, false] {
        let (broker, mut client) = start();
        let (first, mut late) = (client.owner("id"), broker.connect());
        assert_eq!(write(&mut client, first, 0, "a"), 0);
        let second = end(&mut client, first, commit).unwrap();
        assert_eq!(write(&mut client, second, 0, "b"), 0);
        assert_eq!(end(&mut late, first, commit), Err(PRODUCER_FENCED));
        assert_eq!(write(&mut late, first, 1, "late"), INVALID_PRODUCER_EPOCH);
        assert_eq!(client.state_of("id").as_deref(), Ok("Ongoing"));
        assert_eq!(write(&mut client, second, 1, "c"), 0);
        end(&mut client, second, !commit).unwrap();
        assert_eq!(committed(&mut client), if commit { vec!["a-0"] } else { vec!["b-0", "c-0"] });
    }
}

/// T-258.
#[test]
fn an_empty_commit_succeeds_and_raises_the_epoch() {
    let (_broker, mut client) = start();
    let mut producer = client.owner("id");
    for (after, commit) in [("a commit", true), ("an abort", false), ("the last", true)] {
        let next = Pid { epoch: producer.epoch + 1, ..producer };
        assert_eq!(
            [end(&mut client, producer, true), end(&mut client, producer, true)],
            [Ok(next); 2],
            "before {after}"
        );
        assert_eq!(write(&mut client, producer, 0, "late"), INVALID_PRODUCER_EPOCH);
        assert_eq!(write(&mut client, next, 0, "a"), 0);
        producer = end(&mut client, next, commit).unwrap();
    }
    assert_eq!(committed(&mut client), ["a-0", "a-0"]);
}

/// T-607e, T-607f.
#[test]
fn a_commit_after_the_timeout_is_fenced_and_lost() {
    let (broker, mut client, clock) = with_clock(|config| config.transactions.version = 2);
    let (_, producer) = client.init_producer(Some("id"), TIMEOUT_MS.cast_signed());
    assert_eq!(write(&mut client, producer, 0, "a"), 0);
    time_out(&mut client, &clock, "id");
    assert_eq!(end(&mut client, producer, true), Err(PRODUCER_FENCED));
    assert_eq!(broker.get("lost-commits")["items"][0]["transactional_id"], "id");
    assert_eq!(end(&mut client, producer, false), Ok(Pid { epoch: producer.epoch + 1, ..producer }));
}

/// A batch overtakes another only in a race, which is most likely on a new broker. So the test starts many of them.
#[test]
fn pipelined_batches_stay_in_order_while_their_partition_is_added() {
    for round in 0..30 {
        let (_broker, mut client) = start();
        let mut producer = client.owner("id");
        for _ in 0..2 {
            let sent: Vec<_> = (0..40).map(|sequence| client.send(12, &batch(producer, sequence, "a"))).collect();
            for sent in sent {
                let response = client.receive::<ProduceRequest>(sent);
                assert_eq!(response.responses[0].partition_responses[0].error_code, 0, "round {round}");
            }
            producer = end(&mut client, producer, true).unwrap();
        }
        assert_eq!(committed(&mut client).len(), 80);
    }
}

#[test]
fn an_id_changes_its_protocol_across_a_restart() {
    let (mut broker, mut client) = start();
    let classic = client.owner("id");
    assert_eq!(client.add_partitions("id", classic, &[("t", 0)]), [0]);
    assert_eq!(client.produce("t", 0, Some("id"), &Batch::transactional(classic, 0, 1).values("a", 1)).code, 0);
    client.end_txn_surely("id", classic, true);
    let newer = client.owner("id");
    assert_eq!(write(&mut client, newer, 0, "b"), 0);
    let next = end(&mut client, newer, true).unwrap();
    broker.crash();
    broker.start_again(|_| {});
    let mut client = broker.connect();
    assert_eq!(end(&mut client, newer, true), Ok(next), "T-259: a retry after the restart");
    assert_eq!(write(&mut client, next, 0, "c"), 0);
    client.owner("id");
    assert_eq!(end(&mut client, next, false), Err(PRODUCER_FENCED));
    assert_eq!(committed(&mut client), ["a-0", "b-0"]);
}

/// An add records its client, so the recorded client shows whether a write asked the coordinator. A write does ask if
/// it finds its partition in a turn, so one of many must get by without.
#[test]
fn a_write_to_a_granted_partition_does_not_ask_the_coordinator() {
    let (broker, mut client) = start();
    let producer = client.owner("id");
    let mut asks = (0..50).map(|sequence| {
        let name = format!("writer-{sequence}-");
        assert_eq!(write(&mut broker.connect().named(Some(&name)), producer, sequence, "a"), 0);
        http::request(broker.admin(), "GET /v1/transactions/id", &[], "").json().to_string().contains(&name)
    });
    assert_eq!(asks.next(), Some(true), "the first write adds the partition");
    assert!(asks.any(|asked| !asked));
}

#[test]
fn init_producer_id_6_is_served_without_two_phase_commit() {
    let (_broker, mut client) = start();
    for (flags, code, rule) in [
        ([1, 0], TRANSACTIONAL_ID_AUTHORIZATION_FAILED, "T-107"),
        ([0, 1], UNSUPPORTED_VERSION, "T-108"),
        ([0, 0], 0, "neither flag"),
    ] {
        let body = [b"\x03id".as_slice(), &60_000_i32.to_be_bytes(), &[0xff; 10], &flags, &[0]].concat();
        let mut response = client.call_encoded::<InitProducerIdRequest>(6, &body);
        let response = InitProducerIdResponse::decode(&mut response, 6).unwrap();
        let seen = (response.error_code, *response.producer_id >= 0, *response.ongoing_txn_producer_id);
        assert_eq!(seen, (code, code == 0, -1), "{rule}");
    }
}

#[test]
fn an_offset_for_a_deleted_topic_does_not_reach_its_successor() {
    let (_broker, mut client) = start();
    let id_of = |client: &mut Client| {
        let all = client.call(12, &kafka_protocol::messages::MetadataRequest::default().with_topics(None));
        all.topics[0].topic_id.into_bytes()
    };
    let old = id_of(&mut client);
    assert_eq!((client.delete_topic("t"), client.create_topic("t", 1)), (0, 0));
    let (new, mut producer) = (id_of(&mut client), client.owner("id"));
    for (topic, offset, code) in [(new, 5_i64, 0), (old, 9, u8::try_from(UNKNOWN_TOPIC_ID).unwrap())] {
        let pair = [producer.id.to_be_bytes().as_slice(), &producer.epoch.to_be_bytes()].concat();
        // No generation, member or instance. Then one topic with partition 0, no leader epoch and no metadata.
        let front = [b"\x03id\x02g".as_slice(), &pair, &[0xff; 4], &[1, 0]].concat();
        let partition = [[0; 4].as_slice(), &offset.to_be_bytes(), &[0xff; 4], &[0, 0]].concat();
        let body = [front.as_slice(), &[2], &topic, &[2], &partition, &[0, 0]].concat();
        let expected = [[0, 0, 0, 0, 2].as_slice(), &topic, &[2, 0, 0, 0, 0, 0, code, 0, 0, 0]].concat();
        assert_eq!(client.call_encoded::<TxnOffsetCommitRequest>(6, &body), expected, "T-241");
        producer = end(&mut client, producer, code == 0).unwrap();
    }
    assert_eq!(client.offset_fetch("g", "t", 0, true), (0, 5));
}
