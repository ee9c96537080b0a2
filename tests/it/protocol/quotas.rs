//! Quotas on the wire. The broker's clock stands still unless a test moves it, so throttle times are exact.

use std::time::{Duration, Instant};

use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::{
    AlterClientQuotasRequest, DescribeClientQuotasRequest, FetchRequest, FetchResponse, ProduceRequest,
};
use kafka_protocol::protocol::Encodable;
use oncelog_clock::Clock;
use oncelog_test_support::error_codes::UNSUPPORTED_VERSION;

use crate::broker::TestBroker;
use crate::raw::batch::Batch;
use crate::raw::data::{Isolation, fetch_request, produce_request};
use crate::raw::{Client, http, text};

const PRODUCE: &str = "producer_byte_rate";
const FETCH: &str = "consumer_byte_rate";

fn start() -> (TestBroker, Clock) {
    let clock = Clock::manual(1_700_000_000_000);
    let broker = TestBroker::on(|_| {}, |parts| parts.clock = clock.clone());
    assert_eq!(broker.connect().create_topic("t", 1), 0);
    (broker, clock)
}

/// Sets or removes a quota of one client id, or of the default.
pub(crate) fn alter(broker: &TestBroker, client_id: Option<&str>, key: &str, rate: Option<u32>) -> i16 {
    let entity = EntityData::default().with_entity_type(text("client-id")).with_entity_name(client_id.map(text));
    let op = OpData::default().with_key(text(key)).with_value(rate.unwrap_or(0).into()).with_remove(rate.is_none());
    let entry = EntryData::default().with_entity(vec![entity]).with_ops(vec![op]);
    broker.connect().call(1, &AlterClientQuotasRequest::default().with_entries(vec![entry])).entries[0].error_code
}

fn described(broker: &TestBroker) -> Vec<String> {
    let entries = broker.connect().call(1, &DescribeClientQuotasRequest::default()).entries.unwrap();
    let lines = entries.iter().flat_map(|entry| {
        let name = entry.entity[0].entity_name.as_deref().unwrap_or("default");
        entry.values.iter().map(move |value| format!("{name} {}={}", value.key.as_str(), value.value))
    });
    lines.collect()
}

fn batch() -> Vec<u8> {
    Batch::plain(100).bytes()
}

/// A Produce request, and the bytes that it counts as.
fn produce() -> (ProduceRequest, u32) {
    let request = produce_request("t", 0, None, batch());
    let bytes = request.compute_size(9).unwrap().try_into().unwrap();
    (request, bytes)
}

/// Produces on a new connection, which no earlier throttle time mutes, and returns the throttle time.
fn throttle_of(broker: &TestBroker, client_id: &str) -> i32 {
    let response = broker.connect().named(Some(client_id)).call(9, &produce().0);
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0, "a throttled Produce is stored (V-162)");
    response.throttle_time_ms
}

///
#[test]
fn each_client_id_gets_the_default_quota_unless_it_has_its_own() {
    let (broker, clock) = start();
    let bytes = produce().1;
    assert_eq!(
        [alter(&broker, None, PRODUCE, Some(bytes)), alter(&broker, Some("b"), PRODUCE, Some(bytes * 9))],
        [0; 2]
    );
    let times = |client_id| (0..12).map(|_| throttle_of(&broker, client_id)).collect::<Vec<_>>();
    assert_eq!(times("a"), [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1_000, 2_000]);
    assert_eq!((times("b"), throttle_of(&broker, "c")), (vec![0; 12], 0));
    clock.advance(2_500);
    assert_eq!(throttle_of(&broker, "a"), 500);
    let metrics = String::from_utf8(http::request(broker.admin(), "GET /metrics", &[], "").bytes()).unwrap();
    assert!(metrics.contains("oncelog_throttle_seconds_sum{quota=\"producer_byte_rate\"} 3.5\n"), "{metrics}");
    assert_eq!((alter(&broker, None, PRODUCE, None), throttle_of(&broker, "a")), (0, 0));
}

#[test]
fn quotas_are_in_force_after_a_crash_and_after_a_stop() {
    let (mut broker, _) = start();
    for (client_id, key, rate, code) in [
        (None, FETCH, Some(7), 0),
        (Some("a"), PRODUCE, Some(1), 0),
        (Some("b"), PRODUCE, Some(1), 0),
        (Some("b"), PRODUCE, None, 0),
        (Some("a"), "request_percentage", Some(1), UNSUPPORTED_VERSION),
    ] {
        assert_eq!(alter(&broker, client_id, key, rate), code, "{client_id:?} {key}");
    }
    for end in [TestBroker::crash, TestBroker::stop] {
        end(&mut broker);
        broker.start_again(|_| {});
        assert_eq!(described(&broker), ["default consumer_byte_rate=7", "a producer_byte_rate=1"]);
        assert_eq!((throttle_of(&broker, "a") > 0, throttle_of(&broker, "b")), (true, 0));
    }
}

/// V-161.
#[test]
#[expect(clippy::disallowed_methods, reason = "a connection is muted in real time")]
fn a_client_that_ignores_its_throttle_time_is_not_read() {
    let (broker, clock) = start();
    let (request, bytes) = produce();
    alter(&broker, None, PRODUCE, Some(bytes));
    (0..10).for_each(|_| assert_eq!(throttle_of(&broker, "raw"), 0));
    clock.advance(600);
    let (mut client, began) = (broker.connect(), Instant::now());
    assert_eq!(client.call(9, &request).throttle_time_ms, 400);
    client.api_versions();
    assert!(began.elapsed() >= Duration::from_millis(400), "{:?}", began.elapsed());
}

/// The throttle time is many minutes, so the test would time out if anything waited for it.
#[test]
fn a_muted_connection_holds_no_memory_and_does_not_delay_shutdown() {
    let mut broker = TestBroker::with(|config| config.net.request_memory_bytes = 1 << 20);
    broker.connect().create_topic("t", 1);
    alter(&broker, Some("slow"), PRODUCE, Some(1));
    let muted = |_| {
        let mut client = broker.connect().named(Some("slow"));
        assert!(client.call(9, &produce().0).throttle_time_ms > 600_000);
        // The start of a Produce request of 512 KiB.
        client.send_bytes(&[0, 8, 0, 0, 0, 0, 0, 9]);
        client
    };
    let clients: Vec<Client> = (0..8).map(muted).collect();
    assert_eq!(broker.connect().produce("t", 0, None, &Batch::plain(20_000)).code, 0);
    broker.stop();
    clients.into_iter().for_each(|client| assert!(client.ended().received.is_empty()));
}

#[test]
fn a_muted_producer_without_acks_can_close_without_losing_records() {
    let (broker, _) = start();
    alter(&broker, None, PRODUCE, Some(1));
    let mut client = broker.connect();
    assert!(client.call(9, &produce().0).throttle_time_ms > 600_000);
    client.send(9, &produce().0.with_acks(0));
    client.shut();
    client.ended();
    assert_eq!(broker.connect().produce("t", 0, None, &Batch::plain(1)).base_offset, 200);
}

#[test]
fn a_muted_consumer_gains_nothing_by_closing_its_sending_side() {
    let (broker, _) = start();
    assert_eq!(throttle_of(&broker, "writer"), 0);
    alter(&broker, None, FETCH, Some(1));
    let (mut client, fetch) = (broker.connect(), fetch_request("t", 0, 0, Isolation::ReadUncommitted));
    assert!(client.call(12, &fetch).throttle_time_ms > 600_000);
    client.send(12, &fetch);
    client.shut();
    assert!(client.ended().received.is_empty());
}

/// Returns the throttle time, and the number of batches if the response has the partition.
fn outcome(response: &FetchResponse) -> (i32, Option<usize>) {
    let records = response.responses.first().map(|topic| topic.partitions[0].records.as_ref().unwrap());
    (response.throttle_time_ms, records.map(|records| records.len() / batch().len()))
}

/// V-162, A-365.
#[test]
fn a_consumer_gets_a_second_of_its_quota_at_a_time_and_keeps_its_session() {
    let (broker, clock) = start();
    (0..5).for_each(|_| assert_eq!(throttle_of(&broker, "writer"), 0));
    alter(&broker, None, FETCH, Some((2 * batch().len()).try_into().unwrap()));
    let full = fetch_request("t", 0, 0, Isolation::ReadUncommitted);
    let (mut first, mut second) = (broker.connect(), broker.connect());
    let session = first.call(12, &full.clone().with_session_epoch(0)).session_id;
    let incremental = |epoch| FetchRequest::default().with_session_id(session).with_session_epoch(epoch);
    (0..9).for_each(|_| assert_eq!(outcome(&second.call(12, &full)), (0, Some(2))));
    clock.advance(990);
    assert_eq!(outcome(&second.call(12, &full)), (10, Some(2)), "the quota is used up");

    let refused = broker.connect().call(12, &full.clone().with_session_epoch(0));
    assert_eq!((outcome(&refused), refused.session_id), ((10, None), 0), "a new connection gains nothing");
    let refused = first.call(12, &incremental(1));
    assert_eq!((outcome(&refused), refused.error_code, refused.session_id), ((10, None), 0, session));
    assert_eq!(outcome(&first.call(12, &incremental(2))), (1_010, Some(2)), "it has waited for its turn");

    alter(&broker, None, FETCH, Some(1));
    assert_eq!(outcome(&broker.connect().call(4, &full)).1, Some(1), "a batch that exceeds the quota is served");
}
