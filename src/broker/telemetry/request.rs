//! Builds a span for each sampled Kafka request.
//!
//! The attributes follow the semantic convention for messaging, because there is none for brokers.

use std::sync::Arc;

use opentelemetry::trace::{SpanContext, Status, TraceContextExt};
use opentelemetry_sdk::trace::SdkTracer;
use parking_lot::Mutex;
use tracing::{Instrument, Span};
use tracing_opentelemetry::OpenTelemetrySpanExt;

use oncelog_engine::batch::BatchHeader;
use oncelog_engine::{Producer, Refusal, TransactionalId};
use oncelog_runtime::events::{Event, TxnTracer};

use super::SENT;
use super::export::SpanCounts;
use super::traceparent;
use super::transactions::Transactions;
use crate::api::service::{ClientPeer, HandledRequest, HandlerFuture, IncomingRequest};
use crate::api::traces::{self as api, RequestTrace, TraceFact};

/// Text from a client is cut to this many characters. A topic name has at most 249.
const TEXT_CHARS: usize = 256;

/// Traces requests and transactions, and links them to each other.
pub struct BrokerTracer {
    transactions: Arc<Transactions>,
    counts: Arc<SpanCounts>,
}

impl BrokerTracer {
    pub(super) fn new(tracer: SdkTracer, counts: Arc<SpanCounts>) -> Self {
        Self { transactions: Arc::new(Transactions::new(tracer, Arc::clone(&counts))), counts }
    }

    /// Returns the number of spans lost since the last call, because the queue was full or the export failed.
    pub fn take_dropped(&self) -> u64 {
        self.counts.take_dropped()
    }

    /// Sends the traces of unfinished transactions at shutdown.
    pub(super) fn stop(&self) {
        self.transactions.stop();
    }
}

impl TxnTracer for BrokerTracer {
    fn record(&self, event: &Event<'_>) {
        self.transactions.record(event);
    }

    fn is_traced(&self, number: u64) -> bool {
        self.transactions.is_traced(number)
    }

    fn trace_id(&self, id: &TransactionalId) -> Option<String> {
        self.transactions.context(id).map(|context| context.trace_id().to_string())
    }
}

/// Returns a span for the broker's own work, such as startup.
pub fn stage(name: &'static str) -> Span {
    tracing::info_span!(target: SENT, "stage", otel.name = name)
}

impl api::RequestTracer for BrokerTracer {
    fn request(&self, peer: &ClientPeer, request: &IncomingRequest) -> Option<Arc<dyn RequestTrace>> {
        let api = request.api.name();
        let span = tracing::info_span!(target: SENT, parent: None, "request", otel.name = api, otel.kind = "server");
        let context = span.context().span().span_context().clone();
        if !context.is_sampled() {
            return None;
        }
        let log_span = tracing::error_span!(parent: None, "request", api, trace_id = %context.trace_id());
        span.set_attribute("messaging.system", "kafka");
        span.set_attribute("kafka.api_version", i64::from(request.version));
        span.set_attribute("kafka.correlation_id", i64::from(request.correlation_id));
        span.set_attribute("network.peer.address", peer.address.ip().to_string());
        span.set_attribute("network.peer.port", i64::from(peer.address.port()));
        span.set_attribute("server.port", i64::from(peer.local_port));
        if let Some(client_id) = &request.client_id {
            span.set_attribute("messaging.client.id", shorten(client_id));
        }
        let facts = Mutex::new(RequestFacts::default());
        let transactions = Arc::clone(&self.transactions);
        Some(Arc::new(Request { span, log_span, context, transactions, facts }))
    }
}

struct Request {
    span: Span,
    /// The span that adds the API name and trace id to log lines.
    log_span: Span,
    context: SpanContext,
    transactions: Arc<Transactions>,
    facts: Mutex<RequestFacts>,
}

#[derive(Default)]
struct RequestFacts {
    id: Option<TransactionalId>,
    /// The transaction that the request's span links to.
    linked: Option<SpanContext>,
    topics: Topics,
    /// How many partitions the request names.
    partitions: i64,
    last_index: i32,
    messages: Option<i64>,
    refused: Option<Refusal>,
    answered: bool,
}

/// Which topics a request names.
#[derive(Default)]
enum Topics {
    #[default]
    None,
    One(String),
    Several,
}

impl RequestTrace for Request {
    fn follow(&self, work: HandlerFuture) -> HandlerFuture {
        Box::pin(work.instrument(self.log_span.clone()).instrument(self.span.clone()))
    }

    fn record(&self, fact: TraceFact<'_>) {
        match fact {
            TraceFact::Transaction(id) => self.record_transaction(id),
            TraceFact::Producer(producer) => self.record_producer(producer),
            TraceFact::Group(group) => self.span.set_attribute("messaging.consumer.group.name", shorten(group)),
            TraceFact::Partition { topic, index } => self.facts.lock().record_partition(topic, index),
            TraceFact::Batch { header, bytes } => self.record_batch(header, bytes),
            TraceFact::Refused(refusal) => {
                let mut facts = self.facts.lock();
                facts.refused = facts.refused.or(Some(refusal));
            }
        }
    }

    fn responded(&self, handled: &HandledRequest) {
        self.facts.lock().answered = true;
        if let HandledRequest::Close(why) = handled {
            self.span.set_status(Status::error(why.clone()));
        }
    }
}

impl Request {
    fn record_transaction(&self, id: &str) {
        self.span.set_attribute("kafka.transactional_id", shorten(id));
        let id = TransactionalId::from(id);
        let linked = self.link(&id);
        let mut facts = self.facts.lock();
        facts.linked = linked;
        facts.id = Some(id);
    }

    /// Links the request to the id's transaction, if that is traced.
    fn link(&self, id: &TransactionalId) -> Option<SpanContext> {
        let context = self.transactions.context(id)?;
        self.span.add_link(context.clone());
        Some(context)
    }

    fn record_producer(&self, producer: Producer) {
        self.span.set_attribute("kafka.producer_id", producer.id);
        self.span.set_attribute("kafka.producer_epoch", i64::from(producer.epoch));
    }

    fn record_batch(&self, header: &BatchHeader, bytes: &[u8]) {
        let contexts = traceparent::of_batch(bytes);
        for context in &contexts {
            self.span.add_link(context.clone());
        }
        let mut facts = self.facts.lock();
        let first = facts.messages.is_none();
        facts.messages = Some(facts.messages.unwrap_or(0).saturating_add(i64::from(header.count)));
        if let Some(id) = facts.id.as_ref().filter(|_| header.is_transactional()) {
            self.transactions.produced(id, first.then_some(&self.context), contexts);
        }
        drop(facts);
        if let Some(producer) = header.producer().filter(|_| first) {
            self.record_producer(producer);
        }
    }
}

impl RequestFacts {
    fn record_partition(&mut self, topic: &str, index: i32) {
        self.partitions = self.partitions.saturating_add(1);
        self.last_index = index;
        match &self.topics {
            Topics::None => self.topics = Topics::One(topic.to_owned()),
            Topics::One(first) if first == topic => {}
            Topics::One(_) | Topics::Several => self.topics = Topics::Several,
        }
    }
}

impl Drop for Request {
    /// Sets the attributes that are known only when the request has ended.
    fn drop(&mut self) {
        let facts = std::mem::take(self.facts.get_mut());
        if let Some(id) = facts.id.filter(|_| facts.linked.is_none()) {
            // A request that began the transaction could not link to it earlier.
            drop(self.link(&id));
        }
        let partitions = facts.partitions;
        if partitions > 0 {
            self.span.set_attribute("kafka.partitions", partitions);
        }
        if partitions == 1 {
            self.span.set_attribute("messaging.destination.partition.id", facts.last_index.to_string());
        }
        if let Topics::One(topic) = facts.topics {
            self.span.set_attribute("messaging.destination.name", shorten(&topic));
        }
        if let Some(messages) = facts.messages {
            self.span.set_attribute("messaging.batch.message_count", messages);
        }
        if let Some(refusal) = facts.refused {
            self.span.set_attribute("error.type", oncelog_wire::codes::name(refusal));
            self.span.set_status(Status::error(refusal.to_string()));
        }
        if !facts.answered {
            self.span.set_attribute("kafka.answered", false);
        }
    }
}

fn shorten(text: &str) -> String {
    text.chars().take(TEXT_CHARS).collect()
}
