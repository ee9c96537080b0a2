//! Reads the OTLP `MetricsData` message that clients push (KIP-714).
//!
//! A decoded message can be a hundred times as large as its bytes. So the outer lists are walked in place, and only one
//! metric of bounded size is decoded at a time.

use opentelemetry_proto::tonic::common::v1::{KeyValue, any_value};
use opentelemetry_proto::tonic::metrics::v1::metric::Data;
use opentelemetry_proto::tonic::metrics::v1::{AggregationTemporality, Metric, number_data_point};
use opentelemetry_proto::tonic::resource::v1::Resource;
use prost::Message;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

use oncelog_engine::{Refusal, SortedMap};

/// The largest metric or resource. Kafka's clients write about a hundred bytes for each.
const MAX_MESSAGE_BYTES: usize = 32 << 10;
/// The limit on the samples of one push, measured by [`MetricSample::weight`]. Data points repeat their metric's name and
/// their resource's labels, so the size of the push alone does not bound them.
const MAX_WEIGHT: usize = 4 << 20;
/// What a sample and a label weigh besides their texts.
const OVERHEAD: usize = 48;

/// The field numbers of `MetricsData.resource_metrics`, of `ResourceMetrics.resource` and `scope_metrics`, and of
/// `ScopeMetrics.metrics`.
const RESOURCE_METRICS: u32 = 1;
const RESOURCE: u32 = 1;
const SCOPE_METRICS: u32 = 2;
const METRICS: u32 = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SampleKind {
    Gauge,
    /// A total since the client started.
    Sum,
    /// A total since the previous push.
    Delta,
}

/// One data point.
#[derive(Debug, Clone, PartialEq)]
pub struct MetricSample {
    pub name: String,
    pub kind: SampleKind,
    /// The attributes of the data point and of its resource.
    pub labels: SortedMap<String, String>,
    pub value: f64,
}

impl MetricSample {
    fn weight(&self) -> usize {
        let labels = self.labels.iter().map(|(key, value)| key.len() + value.len() + OVERHEAD);
        self.name.len() + OVERHEAD + labels.sum::<usize>()
    }
}

/// Passes the data points of all gauges and sums to `each`. Kafka's clients push no other type, and others are skipped.
///
/// # Errors
/// `InvalidRecord` if the message is malformed, and `TelemetryTooLarge` at a limit.
pub fn read(payload: &[u8], mut each: impl FnMut(MetricSample)) -> Result<(), Refusal> {
    let mut weight = 0;
    let mut count = |sample: MetricSample| {
        weight += sample.weight();
        (weight <= MAX_WEIGHT).then(|| each(sample)).ok_or(Refusal::TelemetryTooLarge)
    };
    for_each_field(payload, RESOURCE_METRICS, |resource_metrics| {
        let mut shared = SortedMap::new();
        for_each_field(resource_metrics, RESOURCE, |resource| {
            shared = labels(decode::<Resource>(resource)?.attributes).collect();
            Ok(())
        })?;
        for_each_field(resource_metrics, SCOPE_METRICS, |scope_metrics| {
            for_each_field(scope_metrics, METRICS, |metric| samples(decode(metric)?, &shared).try_for_each(&mut count))
        })
    })
}

/// Calls `each` with the bytes of every nested message that has this field number.
fn for_each_field(
    mut message: &[u8],
    number: u32,
    mut each: impl FnMut(&[u8]) -> Result<(), Refusal>,
) -> Result<(), Refusal> {
    let malformed = |_| Refusal::InvalidRecord;
    while !message.is_empty() {
        let (found, wire_type) = decode_key(&mut message).map_err(malformed)?;
        if found == number && wire_type == WireType::LengthDelimited {
            let length = usize::try_from(decode_varint(&mut message).map_err(malformed)?).unwrap_or(usize::MAX);
            each(message.split_off(..length).ok_or(Refusal::InvalidRecord)?)?;
        } else {
            skip_field(wire_type, found, &mut message, DecodeContext::default()).map_err(malformed)?;
        }
    }
    Ok(())
}

fn decode<M: Message + Default>(bytes: &[u8]) -> Result<M, Refusal> {
    if bytes.len() > MAX_MESSAGE_BYTES {
        return Err(Refusal::TelemetryTooLarge);
    }
    M::decode(bytes).map_err(|_| Refusal::InvalidRecord)
}

#[expect(clippy::cast_precision_loss, reason = "a value is only shown, and is exact up to 2^53")]
fn samples(metric: Metric, shared: &SortedMap<String, String>) -> impl Iterator<Item = MetricSample> {
    let (kind, points) = match metric.data {
        Some(Data::Gauge(gauge)) => (SampleKind::Gauge, gauge.data_points),
        Some(Data::Sum(sum)) if sum.aggregation_temporality() == AggregationTemporality::Delta => {
            (SampleKind::Delta, sum.data_points)
        }
        Some(Data::Sum(sum)) => (SampleKind::Sum, sum.data_points),
        Some(Data::Histogram(_) | Data::ExponentialHistogram(_) | Data::Summary(_)) | None => {
            (SampleKind::Gauge, Vec::new())
        }
    };
    points.into_iter().filter_map(move |point| {
        let value = match point.value? {
            number_data_point::Value::AsDouble(value) => value,
            number_data_point::Value::AsInt(value) => value as f64,
        };
        let labels = shared.clone().into_iter().chain(labels(point.attributes)).collect();
        Some(MetricSample { name: metric.name.clone(), kind, labels, value })
    })
}

/// Keeps the attributes that are texts or numbers.
fn labels(attributes: Vec<KeyValue>) -> impl Iterator<Item = (String, String)> {
    attributes.into_iter().filter_map(|attribute| {
        #[expect(clippy::wildcard_enum_match_arm, reason = "OTLP adds types of values")]
        let value = match attribute.value?.value? {
            any_value::Value::StringValue(text) => text,
            any_value::Value::IntValue(number) => number.to_string(),
            any_value::Value::DoubleValue(number) => number.to_string(),
            any_value::Value::BoolValue(flag) => flag.to_string(),
            _ => return None,
        };
        Some((attribute.key, value))
    })
}

#[cfg(test)]
mod tests;
