//! Builds one trace for each transaction, with spans for the phases of its end and for each partition's marker.
//!
//! While a transaction runs, only the times of its events are stored, under a lock that is held for one lookup. The
//! spans are built from those times when the transaction has finished, outside the lock.

mod spans;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use opentelemetry::KeyValue;
use opentelemetry::trace::{Event as SpanEvent, Span as _, SpanContext, Tracer};
use opentelemetry_sdk::trace::{SdkTracer, Span};
use parking_lot::Mutex;

use oncelog_engine::txn::end::EndCause;
use oncelog_engine::{Outcome, PartitionId, Producer, SortedMap, TransactionalId};
use oncelog_runtime::events::fencing::FencingEvent;
use oncelog_runtime::events::{Event, NamedPartition, TxnDecision};
use oncelog_runtime::messages::MarkerStatus;

use super::export::SpanCounts;

/// The limit on transactions that are traced at the same time.
const MAX_TRACED: usize = 4_096;
/// A transaction links to at most this many of its latest Produce requests, and as many producer contexts.
const MAX_LINKS: usize = 32;
/// The limit on span events for one transaction.
const MAX_EVENTS: usize = 64;
/// The limit on recorded failures of one marker. A full disk causes one every second.
const MAX_FAILURES: usize = 4;
/// The limit on marker spans for one transaction.
const MAX_MARKERS: usize = 256;

pub(super) struct Transactions {
    tracer: SdkTracer,
    counts: Arc<SpanCounts>,
    traced: Mutex<TracedTxns>,
}

#[derive(Default)]
struct TracedTxns {
    by_number: SortedMap<u64, TxnTrace>,
    /// The number of each id's latest transaction.
    by_id: SortedMap<TransactionalId, u64>,
    by_decision: SortedMap<u64, u64>,
}

/// The data collected so far for one transaction's trace.
struct TxnTrace {
    id: TransactionalId,
    span: Span,
    /// When the end was first requested. The next request after an abandoned seal attempt resets it.
    requested: Option<SystemTime>,
    is_abandoned: bool,
    /// How many of `events` came before that request.
    earlier: usize,
    decided: Option<Decided>,
    /// Links to Produce requests, oldest first.
    requests: VecDeque<SpanContext>,
    producers: VecDeque<SpanContext>,
    /// The partitions in which all of the transaction's records are on disk.
    sealed: Vec<(PartitionId, SystemTime)>,
    events: Vec<SpanEvent>,
}

struct Decided {
    at: SystemTime,
    decision_id: Option<u64>,
    outcome: Outcome,
    cause: EndCause,
    /// When the first marker was requested. The decision may reach the disk later, with the markers.
    first_request: Option<SystemTime>,
    markers: SortedMap<PartitionId, Marker>,
    /// The total number of partitions, including those without a marker span.
    partitions: usize,
}

struct Marker {
    partition: NamedPartition,
    requested: Option<SystemTime>,
    appended: Option<SystemTime>,
    ended: Option<(SystemTime, MarkerStatus)>,
    failures: Vec<SpanEvent>,
}

/// Reads the clock that OpenTelemetry uses for all other spans.
#[expect(clippy::disallowed_methods, reason = "only spans use it, and they need more precision than milliseconds")]
fn now() -> SystemTime {
    SystemTime::now()
}

impl Transactions {
    pub(super) fn new(tracer: SdkTracer, counts: Arc<SpanCounts>) -> Self {
        Self { tracer, counts, traced: Mutex::default() }
    }

    /// Returns the span context of the id's latest transaction, if it is traced.
    pub(super) fn context(&self, id: &TransactionalId) -> Option<SpanContext> {
        let traced = self.traced.lock();
        let trace = traced.by_number.get(traced.by_id.get(id)?)?;
        Some(trace.span.span_context().clone())
    }

    /// Links the id's transaction to a Produce request and to the trace contexts in its records.
    pub(super) fn produced(&self, id: &TransactionalId, request: Option<&SpanContext>, producers: Vec<SpanContext>) {
        let mut traced = self.traced.lock();
        let Some(number) = traced.by_id.get(id).copied() else { return };
        let Some(trace) = traced.by_number.get_mut(&number) else { return };
        if let Some(request) = request {
            push_link(&mut trace.requests, request.clone());
        }
        for producer in producers {
            if !trace.producers.contains(&producer) {
                push_link(&mut trace.producers, producer);
            }
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "each reader of the stream picks the events that it needs")]
    pub(super) fn record(&self, event: &Event<'_>) {
        let at = now();
        match *event {
            Event::Begun { number, ref id, producer, .. } => self.begin(number, id, producer, None),
            Event::FoundOpen { id, producer, ongoing } => {
                self.begin(ongoing.number, id, producer, Some(ongoing.started_wall_ms))
            }
            Event::EndRequested { number, outcome, cause } => self.change(number, |trace| {
                if trace.requested.is_none() || trace.is_abandoned {
                    trace.requested = Some(at);
                    trace.is_abandoned = false;
                    trace.earlier = trace.events.len();
                }
                trace.event(SpanEvent::new("asked", at, spans::end_attributes(outcome, cause).into(), 0));
            }),
            Event::Sealed { number, part } => self.change(number, |trace| {
                if trace.sealed.len() < MAX_MARKERS {
                    trace.sealed.push((part, at));
                }
            }),
            Event::SealAttemptAbandoned { number } => self.change(number, |trace| {
                trace.is_abandoned = true;
                trace.sealed.clear();
                trace.event(SpanEvent::new("undone", at, Vec::new(), 0));
            }),
            Event::Decided { decision, named, .. } => {
                let TxnDecision { number, decision_id, outcome, cause, partitions, .. } = decision;
                self.decide(number, Decided::new(at, decision_id, outcome, cause, named, partitions));
            }
            Event::Discarded { number } => {
                self.decide(number, Decided::new(at, None, Outcome::Abort, EndCause::Admin, &[], 0))
            }
            Event::MarkerRequested { decision_id, part } => self.change_decided(decision_id, |decided| {
                decided.first_request.get_or_insert(at);
                decided.change(part, |marker| marker.requested = marker.requested.or(Some(at)));
            }),
            Event::MarkerAppended { decision_id, part } => self.change_decided(decision_id, |decided| {
                decided.change(part, |marker| marker.appended = marker.appended.or(Some(at)));
            }),
            Event::MarkerReported { decision_id, part, result, .. } => {
                self.change_decided(decision_id, |decided| decided.change(part, |marker| marker.record(at, result)));
            }
            Event::Finished { decision_id, .. } => {
                let number = self.traced.lock().by_decision.get(&decision_id).copied();
                if let Some(number) = number {
                    self.end(number, at);
                }
            }
            Event::Fenced { fencing, .. } if !fencing.is_idle_takeover() => {
                let FencingEvent { ref id, old, new, reason, .. } = *fencing;
                let number = self.traced.lock().by_id.get(id).copied();
                let fenced = || SpanEvent::new("fenced", at, spans::fenced(old, new, reason), 0);
                if let Some(number) = number {
                    self.change(number, |trace| trace.event(fenced()));
                }
            }
            _ => {}
        }
    }

    /// Sends the traces of unfinished transactions at shutdown.
    pub(super) fn stop(&self) {
        let TracedTxns { by_number, .. } = std::mem::take(&mut *self.traced.lock());
        let at = now();
        for (_, mut trace) in by_number {
            trace.event(SpanEvent::new("broker stops", at, Vec::new(), 0));
            spans::send(&self.tracer, trace, at);
        }
    }

    /// Starts a trace. The sampling decision made here applies to the whole transaction.
    fn begin(&self, number: u64, id: &TransactionalId, producer: Producer, found_since_wall_ms: Option<i64>) {
        let started = found_since_wall_ms
            .and_then(|ms| SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(u64::try_from(ms).ok()?)));
        if self.traced.lock().by_number.len() >= MAX_TRACED {
            self.counts.add_dropped(1);
            return;
        }
        let mut builder = self.tracer.span_builder("transaction").with_attributes(spans::txn_attributes(id, producer));
        builder.start_time = started;
        let mut span = self.tracer.build_with_context(builder, &opentelemetry::Context::new());
        if !span.is_recording() {
            return;
        }
        if started.is_some() {
            span.set_attribute(KeyValue::new("oncelog.transaction.found_at_start", true));
        }
        let mut traced = self.traced.lock();
        traced.by_number.insert(number, TxnTrace::new(id.clone(), span));
        traced.by_id.insert(id.clone(), number);
    }

    fn decide(&self, number: u64, decided: Decided) {
        let at = decided.at;
        let decision_id = decided.decision_id;
        let mut traced = self.traced.lock();
        let Some(trace) = traced.by_number.get_mut(&number) else { return };
        trace.decided = Some(decided);
        if let Some(decision_id) = decision_id {
            traced.by_decision.insert(decision_id, number);
            return;
        }
        drop(traced);
        self.end(number, at);
    }

    fn end(&self, number: u64, at: SystemTime) {
        let trace = self.traced.lock().take(number);
        if let Some(trace) = trace {
            spans::send(&self.tracer, trace, at);
        }
    }

    fn change(&self, number: u64, change: impl FnOnce(&mut TxnTrace)) {
        if let Some(trace) = self.traced.lock().by_number.get_mut(&number) {
            change(trace);
        }
    }

    pub(super) fn is_traced(&self, number: u64) -> bool {
        self.traced.lock().by_number.contains_key(&number)
    }

    fn change_decided(&self, decision_id: u64, change: impl FnOnce(&mut Decided)) {
        let mut traced = self.traced.lock();
        let Some(number) = traced.by_decision.get(&decision_id).copied() else { return };
        if let Some(decided) = traced.by_number.get_mut(&number).and_then(|trace| trace.decided.as_mut()) {
            change(decided);
        }
    }
}

impl TracedTxns {
    fn take(&mut self, number: u64) -> Option<TxnTrace> {
        let trace = self.by_number.remove(&number)?;
        if self.by_id.get(&trace.id) == Some(&number) {
            self.by_id.remove(&trace.id);
        }
        if let Some(decision_id) = trace.decided.as_ref().and_then(|decided| decided.decision_id) {
            self.by_decision.remove(&decision_id);
        }
        Some(trace)
    }
}

impl TxnTrace {
    fn new(id: TransactionalId, span: Span) -> Self {
        Self {
            id,
            span,
            requested: None,
            is_abandoned: false,
            earlier: 0,
            decided: None,
            requests: VecDeque::new(),
            producers: VecDeque::new(),
            sealed: Vec::new(),
            events: Vec::new(),
        }
    }

    fn event(&mut self, event: SpanEvent) {
        if self.events.len() < MAX_EVENTS {
            self.events.push(event);
        }
    }
}

impl Decided {
    fn new(
        at: SystemTime,
        decision_id: Option<u64>,
        outcome: Outcome,
        cause: EndCause,
        named: &[NamedPartition],
        partitions: usize,
    ) -> Self {
        let first = named.iter().take(MAX_MARKERS);
        let markers = first.map(|partition| (partition.part, Marker::at(partition.clone()))).collect();
        Self { at, decision_id, outcome, cause, first_request: None, markers, partitions }
    }

    fn change(&mut self, part: PartitionId, change: impl FnOnce(&mut Marker)) {
        if let Some(marker) = self.markers.get_mut(&part) {
            change(marker);
        }
    }
}

impl Marker {
    fn at(partition: NamedPartition) -> Self {
        Self { partition, requested: None, appended: None, ended: None, failures: Vec::new() }
    }

    fn record(&mut self, at: SystemTime, result: MarkerStatus) {
        match result {
            MarkerStatus::Synced | MarkerStatus::Gone | MarkerStatus::Parked => self.ended = Some((at, result)),
            MarkerStatus::Failed(refusal) => {
                // The marker is not in the file, and will be requested again.
                self.appended = None;
                if self.failures.len() < MAX_FAILURES {
                    let why = KeyValue::new("error.type", oncelog_wire::codes::name(refusal));
                    self.failures.push(SpanEvent::new("not written, to be tried again", at, vec![why], 0));
                }
            }
        }
    }
}

fn push_link(links: &mut VecDeque<SpanContext>, context: SpanContext) {
    if links.len() >= MAX_LINKS {
        links.pop_front();
    }
    links.push_back(context);
}

#[cfg(test)]
mod tests;
