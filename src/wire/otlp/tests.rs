use opentelemetry_proto::tonic::common::v1::AnyValue;
use opentelemetry_proto::tonic::metrics::v1::number_data_point::Value::{AsDouble, AsInt};
use opentelemetry_proto::tonic::metrics::v1::{
    Gauge, Histogram, MetricsData, NumberDataPoint, ResourceMetrics, ScopeMetrics, Sum,
};

use super::*;

fn attribute(key: &str, value: any_value::Value) -> Vec<KeyValue> {
    vec![KeyValue { key: key.to_owned(), value: Some(AnyValue { value: Some(value) }), ..KeyValue::default() }]
}

fn points(value: number_data_point::Value, count: usize) -> Vec<NumberDataPoint> {
    let attributes = attribute("node", any_value::Value::IntValue(1));
    vec![NumberDataPoint { value: Some(value), attributes, ..NumberDataPoint::default() }; count]
}

fn payload(name: &str, all: Vec<Data>) -> Vec<u8> {
    let metrics = all.into_iter().map(|data| Metric { name: name.to_owned(), data: Some(data), ..Metric::default() });
    let attributes = attribute("group_id", any_value::Value::StringValue("g".to_owned()));
    let resource_metrics = vec![ResourceMetrics {
        resource: Some(Resource { attributes, ..Resource::default() }),
        scope_metrics: vec![ScopeMetrics { metrics: metrics.collect(), ..ScopeMetrics::default() }],
        schema_url: "skipped".to_owned(),
    }];
    MetricsData { resource_metrics }.encode_to_vec()
}

#[test]
fn payloads() {
    let gauge = |count| Data::Gauge(Gauge { data_points: points(AsDouble(0.5), count) });
    let sum = |aggregation_temporality| {
        Data::Sum(Sum { data_points: points(AsInt(7), 1), aggregation_temporality, is_monotonic: true })
    };
    let whole = payload("m", vec![gauge(1), Data::Histogram(Histogram::default()), sum(2), sum(1)]);
    let all = [(SampleKind::Gauge, 0.5), (SampleKind::Sum, 7.0), (SampleKind::Delta, 7.0)];
    let labels = SortedMap::from([("group_id".to_owned(), "g".to_owned()), ("node".to_owned(), "1".to_owned())]);
    let all = all.map(|(kind, value)| MetricSample { name: "m".to_owned(), kind, labels: labels.clone(), value });
    for (what, payload, expected) in [
        ("each type", whole.clone(), Ok(all.to_vec())),
        ("nothing", Vec::new(), Ok(Vec::new())),
        ("cut short", whole[..whole.len() - 1].to_vec(), Err(Refusal::InvalidRecord)),
        ("no message", vec![0xff; 20], Err(Refusal::InvalidRecord)),
        ("groups nested without end", vec![0x13; 100_000], Err(Refusal::InvalidRecord)),
        ("a large metric", payload("m", vec![gauge(2_000)]), Err(Refusal::TelemetryTooLarge)),
        ("a long name on many points", payload(&"m".repeat(10_000), vec![gauge(500)]), Err(Refusal::TelemetryTooLarge)),
    ] {
        let mut found = Vec::new();
        let result = read(&payload, |sample| found.push(sample));
        assert_eq!(result.map(|()| found), expected, "{what}");
    }
}
