//! Client metrics (KIP-714) on the wire and on the admin port.

use kafka_protocol::messages::{ApiVersionsRequest, GetTelemetrySubscriptionsRequest, PushTelemetryRequest};
use oncelog_clock::Clock;
use oncelog_test_support::error_codes::{
    INVALID_RECORD, INVALID_REQUEST, TELEMETRY_TOO_LARGE, THROTTLING_QUOTA_EXCEEDED, UNKNOWN_SUBSCRIPTION_ID,
    UNSUPPORTED_COMPRESSION_TYPE,
};
use opentelemetry_proto::tonic::metrics::v1::metric::Data;
use opentelemetry_proto::tonic::metrics::v1::number_data_point::Value::AsDouble;
use opentelemetry_proto::tonic::metrics::v1::{
    Gauge, Metric, MetricsData, NumberDataPoint, ResourceMetrics, ScopeMetrics,
};
use prost::Message;
use serde_json::{Value, json};

use crate::broker::TestBroker;
use crate::raw::batch::{Codec, compress};
use crate::raw::{Client, http, text};

const SUBSCRIPTION: (i8, &str) = (16, "s");
const SET: i8 = 0;
const DELETE: i8 = 1;

/// Starts a broker that asks the software `app` for the metrics `m.` every second.
fn start() -> (TestBroker, Clock) {
    let clock = Clock::manual(1_700_000_000_000);
    let broker = TestBroker::on(|_| {}, |parts| parts.clock = clock.clone());
    let keys = [("metrics", "m."), ("interval.ms", "1000"), ("match", "client_software_name=app")];
    assert_eq!(broker.connect().alter_keys(SUBSCRIPTION, &keys.map(|(key, value)| (key, SET, Some(value)))), 0);
    (broker, clock)
}

fn connect(broker: &TestBroker, software: &str) -> Client {
    let mut client = broker.connect();
    let hello = ApiVersionsRequest::default().with_client_software_name(text(software));
    assert_eq!(client.call(3, &hello.with_client_software_version(text("1.0"))).error_code, 0);
    client
}

fn payload(value: f64) -> Vec<u8> {
    let data_points = vec![NumberDataPoint { value: Some(AsDouble(value)), ..NumberDataPoint::default() }];
    let metric = Metric { name: "m.a".to_owned(), data: Some(Data::Gauge(Gauge { data_points })), ..Metric::default() };
    let scope_metrics = vec![ScopeMetrics { metrics: vec![metric], ..ScopeMetrics::default() }];
    MetricsData { resource_metrics: vec![ResourceMetrics { scope_metrics, ..ResourceMetrics::default() }] }
        .encode_to_vec()
}

/// Registers a new client instance, and returns a valid push for it.
fn register(client: &mut Client) -> PushTelemetryRequest {
    let given = client.call(0, &GetTelemetrySubscriptionsRequest::default());
    let push = PushTelemetryRequest::default().with_client_instance_id(given.client_instance_id);
    push.with_subscription_id(given.subscription_id).with_metrics(payload(0.5).into())
}

fn get(broker: &TestBroker, rest: &str) -> Value {
    http::request(broker.admin(), &format!("GET /v1/client-metrics{rest}"), &[], "").json()
}

/// V-124, A-381.
#[test]
fn the_requests_are_advertised_while_a_subscription_is_stored() {
    let (mut broker, _) = start();
    let listed = |broker: &TestBroker| {
        broker.connect().api_versions().api_keys.iter().filter(|row| [71, 72].contains(&row.api_key)).count()
    };
    let push = register(&mut connect(&broker, "app"));
    broker.crash();
    broker.start_again(|_| {});
    assert_eq!((listed(&broker), connect(&broker, "app").call(0, &push).error_code), (2, 0));
    for (software, metrics, interval_ms) in [("app", vec![text("m.")], 1_000), ("other", vec![], 300_000)] {
        let given = connect(&broker, software).call(0, &GetTelemetrySubscriptionsRequest::default());
        assert_eq!((given.requested_metrics, given.push_interval_ms), (metrics, interval_ms), "{software}");
    }
    let keys = ["metrics", "interval.ms", "match"].map(|key| (key, DELETE, None));
    assert_eq!(broker.connect().alter_keys(SUBSCRIPTION, &keys), 0);
    assert_eq!((listed(&broker), connect(&broker, "app").call(0, &push).error_code), (0, UNKNOWN_SUBSCRIPTION_ID));
    broker.stop();
    broker.start_again(|_| {});
    assert_eq!(listed(&broker), 0);
}

#[test]
fn the_last_push_is_shown_until_it_is_too_old() {
    let (broker, clock) = start();
    let mut unasked = connect(&broker, "other");
    let push = register(&mut unasked);
    assert_eq!((unasked.call(0, &push).error_code, &get(&broker, "")["total"]), (0, &json!(0)));

    let mut client = connect(&broker, "app");
    let push = register(&mut client);
    for codec in [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
        clock.advance(1_000);
        let value = f64::from(codec as i8);
        let push =
            push.clone().with_compression_type(codec as i8).with_metrics(compress(codec, &payload(value)).into());
        assert_eq!([(); 2].map(|()| client.call(0, &push).error_code), [0, THROTTLING_QUOTA_EXCEEDED], "{codec:?}");
        let id = get(&broker, "")["items"][0]["client_instance_id"].as_str().unwrap().to_owned();
        let expected = json!({
            "client_instance_id": id, "client_id": "raw", "principal": "User:ANONYMOUS",
            "address": client.own_address().to_string(), "software_name": "app", "software_version": "1.0",
            "pushed_unix_ms": clock.now().wall_ms, "interval_ms": 1_000, "terminating": false, "data_points": 1,
            "metrics": [{"name": "m.a", "kind": "gauge", "labels": {}, "value": value}],
        });
        assert_eq!(get(&broker, &format!("/{id}")), expected);
    }
    assert_eq!([(); 2].map(|()| client.call(0, &push.clone().with_terminating(true)).error_code), [0, INVALID_REQUEST]);
    assert_eq!(get(&broker, "")["items"][0]["terminating"], true);
    clock.advance(60_001);
    assert_eq!(get(&broker, ""), json!({"total": 0, "items": []}));
    assert_eq!(http::request(broker.admin(), "GET /v1/client-metrics/gone", &[], "").status, 404);
}

///
#[test]
fn a_refused_push_leaves_nothing() {
    let (broker, _) = start();
    let mut client = connect(&broker, "app");
    let push = register(&mut client);
    let with = |codec: i8, bytes: Vec<u8>| push.clone().with_compression_type(codec).with_metrics(bytes.into());
    let large = vec![0; (1 << 20) + 1];
    for (what, push, code) in [
        ("no instance id", push.clone().with_client_instance_id(Default::default()), INVALID_REQUEST),
        ("another subscription", push.clone().with_subscription_id(!push.subscription_id), UNKNOWN_SUBSCRIPTION_ID),
        ("an unknown codec", with(5, payload(1.0)), UNSUPPORTED_COMPRESSION_TYPE),
        ("the wrong codec", with(Codec::Gzip as i8, payload(1.0)), INVALID_RECORD),
        ("not OTLP", with(0, vec![0xff; 9]), INVALID_RECORD),
        ("too large", with(0, large.clone()), TELEMETRY_TOO_LARGE),
        ("too large after zstd", with(Codec::Zstd as i8, compress(Codec::Zstd, &large)), TELEMETRY_TOO_LARGE),
        ("too large after snappy", with(Codec::Snappy as i8, compress(Codec::Snappy, &large)), TELEMETRY_TOO_LARGE),
    ] {
        assert_eq!(client.call(0, &push).error_code, code, "{what}");
    }
    assert_eq!(get(&broker, "")["total"], 0);
}
