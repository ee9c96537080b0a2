//! Builds the spans of a transaction from its recorded times.

use std::time::SystemTime;

use opentelemetry::trace::{Event as SpanEvent, Span as _, Status, TraceContextExt, Tracer};
use opentelemetry::{Context, KeyValue};
use opentelemetry_sdk::trace::{SdkTracer, Span};

use oncelog_engine::txn::end::EndCause;
use oncelog_engine::{Outcome, PartitionId, Producer, TopicName, TransactionalId};
use oncelog_metrics::FencingReason;
use oncelog_runtime::events::NamedPartition;
use oncelog_runtime::messages::MarkerStatus;

use super::{Decided, Marker, TxnTrace};

pub(super) fn txn_attributes(id: &TransactionalId, producer: Producer) -> [KeyValue; 4] {
    [
        KeyValue::new("messaging.system", "kafka"),
        KeyValue::new("kafka.transactional_id", id.to_string()),
        KeyValue::new("kafka.producer_id", producer.id),
        KeyValue::new("kafka.producer_epoch", i64::from(producer.epoch)),
    ]
}

pub(super) fn end_attributes(outcome: Outcome, cause: EndCause) -> [KeyValue; 2] {
    let outcome = match outcome {
        Outcome::Commit => "commit",
        Outcome::Abort => "abort",
    };
    [
        KeyValue::new("oncelog.transaction.outcome", outcome),
        KeyValue::new("oncelog.transaction.cause", cause_name(cause)),
    ]
}

const fn cause_name(cause: EndCause) -> &'static str {
    match cause {
        EndCause::Client => "client",
        EndCause::Timeout => "timeout",
        EndCause::NewOwner => "new_owner",
        EndCause::Admin => "admin",
    }
}

pub(super) fn fenced(old: Producer, new: Producer, reason: FencingReason) -> Vec<KeyValue> {
    vec![
        KeyValue::new("oncelog.fencing.reason", format!("{reason:?}")),
        KeyValue::new("kafka.producer_id", old.id),
        KeyValue::new("kafka.producer_epoch", i64::from(old.epoch)),
        KeyValue::new("oncelog.fencing.new_producer_id", new.id),
        KeyValue::new("oncelog.fencing.new_producer_epoch", i64::from(new.epoch)),
    ]
}

/// Sends the spans of a transaction that has finished or was interrupted by shutdown.
pub(super) fn send(tracer: &SdkTracer, trace: TxnTrace, finished: SystemTime) {
    let TxnTrace { mut span, requested, earlier, decided, requests, producers, sealed, mut events, .. } = trace;
    let parent = Context::new().with_remote_span_context(span.span_context().clone());
    // Without a decision there are no phases, so all events belong to the root span.
    let later = if decided.is_some() { events.split_off(earlier.min(events.len())) } else { Vec::new() };
    let (whole, in_prepare): (Vec<SpanEvent>, Vec<SpanEvent>) =
        later.into_iter().partition(|event| event.name == "fenced");
    events.into_iter().chain(whole).for_each(|event| add(&mut span, event));
    if let Some(decided) = decided {
        span.set_attributes(end_attributes(decided.outcome, decided.cause));
        if decided.cause != EndCause::Client {
            span.set_status(Status::error(format!("aborted by the broker: {}", cause_name(decided.cause))));
        }
        let partitions = i64::try_from(decided.partitions).unwrap_or(i64::MAX);
        span.set_attribute(KeyValue::new("kafka.partitions", partitions));
        let seals = sealed.into_iter().filter_map(|(part, at)| decided.sealed(part, at));
        let events = in_prepare.into_iter().chain(seals).collect();
        phases(tracer, &parent, requested.unwrap_or(decided.at), finished, decided, events);
    }
    for context in requests.into_iter().chain(producers) {
        span.add_link(context, Vec::new());
    }
    span.end_with_timestamp(finished);
}

impl Decided {
    fn sealed(&self, part: PartitionId, at: SystemTime) -> Option<SpanEvent> {
        let NamedPartition { topic, index, .. } = &self.markers.get(&part)?.partition;
        Some(SpanEvent::new("sealed, and all before it on disk", at, partition_attributes(topic, *index), 0))
    }
}

fn phases(
    tracer: &SdkTracer,
    parent: &Context,
    requested: SystemTime,
    finished: SystemTime,
    decided: Decided,
    mut events: Vec<SpanEvent>,
) {
    let first_request = decided.first_request.unwrap_or(decided.at);
    events.push(SpanEvent::new("decision stored", decided.at, Vec::new(), 0));
    let mut prepare = begin(tracer, parent, "prepare", requested);
    for event in events {
        add(&mut prepare, event);
    }
    prepare.end_with_timestamp(first_request);
    if decided.decision_id.is_none() {
        return;
    }
    let last = |marker: &Marker| marker.appended.or(marker.ended.map(|(at, _)| at));
    let written = decided.markers.values().filter_map(last).max().unwrap_or(finished);
    let mut markers = begin(tracer, parent, "markers", first_request);
    let in_markers = parent.with_remote_span_context(markers.span_context().clone());
    for marker in decided.markers.values() {
        send_marker(tracer, &in_markers, marker, first_request, finished);
    }
    markers.end_with_timestamp(written);
    let mut complete = begin(tracer, parent, "complete", written);
    for Marker { partition, ended, .. } in decided.markers.into_values() {
        if let Some((at, result)) = ended {
            add(
                &mut complete,
                SpanEvent::new(status_text(result), at, partition_attributes(&partition.topic, partition.index), 0),
            );
        }
    }
    complete.end_with_timestamp(finished);
}

/// Sends the span from a marker's request to its append. The flush belongs to the `complete` span.
fn send_marker(tracer: &SdkTracer, parent: &Context, marker: &Marker, first_request: SystemTime, finished: SystemTime) {
    let mut span = begin(tracer, parent, "marker", marker.requested.unwrap_or(first_request));
    span.set_attributes(partition_attributes(&marker.partition.topic, marker.partition.index));
    marker.failures.iter().cloned().for_each(|event| add(&mut span, event));
    match marker.ended {
        Some((_, MarkerStatus::Synced)) => {}
        Some((_, result)) => span.set_status(Status::error(status_text(result))),
        None => span.set_status(Status::error("not heard of again")),
    }
    span.end_with_timestamp(marker.appended.or(marker.ended.map(|(at, _)| at)).unwrap_or(finished));
}

const fn status_text(result: MarkerStatus) -> &'static str {
    match result {
        MarkerStatus::Synced => "marker on disk",
        MarkerStatus::Gone => "partition deleted",
        MarkerStatus::Parked => "partition damaged",
        MarkerStatus::Failed(_) => "marker not written",
    }
}

fn partition_attributes(topic: &TopicName, index: i32) -> Vec<KeyValue> {
    vec![
        KeyValue::new("messaging.destination.name", topic.to_string()),
        KeyValue::new("messaging.destination.partition.id", index.to_string()),
    ]
}

fn begin(tracer: &SdkTracer, parent: &Context, name: &'static str, at: SystemTime) -> Span {
    tracer.build_with_context(tracer.span_builder(name).with_start_time(at), parent)
}

fn add(span: &mut Span, SpanEvent { name, timestamp, attributes, .. }: SpanEvent) {
    span.add_event_with_timestamp(name, timestamp, attributes);
}
