use std::sync::LazyLock;
use std::sync::mpsc::{Receiver, Sender, channel};

use opentelemetry::trace::{SpanId, Status, TracerProvider};
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{Sampler, SdkTracerProvider, SpanData, SpanProcessor};

use oncelog_engine::{Now, Refusal, TopicName};
use oncelog_metrics::FencingReason;

use super::*;

const OWNER: Producer = Producer { id: 7, epoch: 1 };
const DECISION_ID: Option<u64> = Some(90);
const NOW: Now = Now { mono_ms: 0, wall_ms: 0 };
const FINISHED: Event<'static> = Event::Finished { number: 1, decision_id: 90, all_synced: true, now: NOW };

#[derive(Debug)]
struct SpanSink(Sender<SpanData>);

impl SpanProcessor for SpanSink {
    fn on_start(&self, _: &mut Span, _: &opentelemetry::Context) {}

    fn on_end(&self, span: SpanData) {
        // The send fails only for spans that end after the test.
        drop(self.0.send(span));
    }

    fn force_flush(&self) -> OTelSdkResult {
        Ok(())
    }

    fn shutdown_with_timeout(&self, _: Duration) -> OTelSdkResult {
        Ok(())
    }
}

fn transactions(sampler: Sampler) -> (Transactions, Arc<SpanCounts>, Receiver<SpanData>) {
    let ((sender, spans), counts) = (channel(), Arc::new(SpanCounts::default()));
    let provider = SdkTracerProvider::builder().with_span_processor(SpanSink(sender)).with_sampler(sampler).build();
    (Transactions::new(provider.tracer("test"), Arc::clone(&counts)), counts, spans)
}

fn begun(id: &TransactionalId, number: u64) -> Event<'_> {
    Event::Begun { number, id: id.clone(), producer: OWNER, now: NOW }
}

const fn requested(number: u64, cause: EndCause) -> Event<'static> {
    Event::EndRequested { number, outcome: Outcome::Abort, cause }
}

fn decided(number: u64, decision_id: Option<u64>, cause: EndCause, named: &[NamedPartition]) -> Event<'_> {
    static ID: LazyLock<TransactionalId> = LazyLock::new(|| "unused".into());
    let (outcome, partitions) = (Outcome::Abort, named.len());
    let decision = TxnDecision { number, decision_id, outcome, cause, partitions, open_ms: 0, sealing_ms: 0, now: NOW };
    Event::Decided { id: &ID, decision, named }
}

fn timeout_fencing(id: &TransactionalId) -> FencingEvent {
    let (id, reason) = (id.clone(), FencingReason::TimeoutBump);
    FencingEvent { id, old: OWNER, new: OWNER, reason, old_client: None, new_client: None, aborts: true, now: NOW }
}

fn named(count: i32) -> Vec<NamedPartition> {
    let partition = |index| NamedPartition { part: part(index), topic: TopicName::from("t"), index };
    (0..count).map(partition).collect()
}

fn part(index: i32) -> PartitionId {
    PartitionId(i64::from(index))
}

fn reported(index: i32, result: MarkerStatus) -> Event<'static> {
    Event::MarkerReported { decision_id: 90, part: part(index), result, pending: None }
}

/// Returns the names of the spans in the order in which they ended, each with the names of its events.
fn span_names(spans: &Receiver<SpanData>) -> Vec<String> {
    let line = |span: SpanData| {
        let events: Vec<_> = span.events.iter().map(|event| event.name.to_string()).collect();
        let failed = if matches!(span.status, Status::Error { .. }) { "!" } else { "" };
        format!("{}{failed} {}", span.name, events.join(", ")).trim_end().to_owned()
    };
    spans.try_iter().map(line).collect()
}

/// Checks that these events produce the expected spans and leave no state.
fn check(what: &str, events: &[Event<'_>], expected: &[&str]) {
    let (transactions, _, spans) = transactions(Sampler::AlwaysOn);
    events.iter().for_each(|event| transactions.record(event));
    assert_eq!(span_names(&spans), expected, "{what}");
    let left = transactions.traced.lock();
    assert!(left.by_number.is_empty() && left.by_id.is_empty() && left.by_decision.is_empty(), "{what}");
}

#[test]
fn events_become_spans() {
    let id = TransactionalId::from("a");
    let two = named(2);
    let request = |index| Event::MarkerRequested { decision_id: 90, part: part(index) };
    let append = |index| Event::MarkerAppended { decision_id: 90, part: part(index) };
    let full = MarkerStatus::Failed(Refusal::KafkaStorageError);
    let fencing = timeout_fencing(&id);
    let fenced = Event::Fenced { fencing: &fencing, previous: None };
    let table: &[(&str, Vec<Event<'_>>, &[&str])] = &[
        (
            "offsets alone need no marker",
            vec![begun(&id, 1), requested(1, EndCause::Client), decided(1, None, EndCause::Client, &[])],
            &["prepare asked, decision stored", "transaction"],
        ),
        (
            "a timeout, a full disk, a deleted partition",
            vec![
                begun(&id, 1),
                requested(1, EndCause::Timeout),
                Event::Sealed { number: 1, part: part(0) },
                fenced,
                decided(1, DECISION_ID, EndCause::Timeout, &two),
                request(0),
                reported(0, full),
                request(0),
                append(0),
                reported(1, MarkerStatus::Gone),
                reported(0, MarkerStatus::Synced),
                FINISHED,
            ],
            &[
                "prepare asked, sealed, and all before it on disk, decision stored",
                "marker not written, to be tried again",
                "marker!",
                "markers",
                "complete marker on disk, partition deleted",
                "transaction! fenced",
            ],
        ),
        (
            "a decision is requested again after a full disk",
            vec![
                begun(&id, 1),
                requested(1, EndCause::Client),
                Event::SealAttemptAbandoned { number: 1 },
                requested(1, EndCause::Client),
                decided(1, None, EndCause::Client, &[]),
            ],
            &["prepare asked, decision stored", "transaction asked, undone"],
        ),
        (
            "a transaction without a Begun event is not traced",
            vec![requested(1, EndCause::Client), decided(1, DECISION_ID, EndCause::Client, &two), request(0), FINISHED],
            &[],
        ),
    ];
    table.iter().for_each(|(what, events, expected)| check(what, events, expected));
}

#[test]
fn shutdown_sends_unfinished_traces() {
    let (transactions, _, spans) = transactions(Sampler::AlwaysOn);
    let (open, decided_one) = (TransactionalId::from("open"), TransactionalId::from("decided"));
    transactions.record(&begun(&open, 1));
    transactions.record(&begun(&decided_one, 2));
    let one = named(1);
    transactions.record(&requested(2, EndCause::Client));
    transactions.record(&decided(2, DECISION_ID, EndCause::Client, &one));
    transactions.stop();
    let spans: Vec<SpanData> = spans.try_iter().collect();
    let roots: Vec<_> = spans.iter().filter(|span| span.parent_span_id == SpanId::INVALID).collect();
    assert_eq!((roots.len(), spans.len()), (2, 6), "{spans:?}");
    assert!(spans.iter().any(|span| span.events.iter().any(|event| event.name == "broker stops")));
    assert_eq!(transactions.context(&open), None);
}

#[test]
fn memory_is_bounded() {
    let (transactions, counts, spans) = transactions(Sampler::AlwaysOn);
    let id = TransactionalId::from("a");
    for number in 0..u64::try_from(MAX_TRACED).unwrap() + 3 {
        transactions.record(&begun(&id, number));
    }
    assert_eq!((transactions.traced.lock().by_number.len(), counts.take_dropped()), (MAX_TRACED, 3));
    let context = transactions.context(&id).unwrap();
    for _ in 0..MAX_LINKS + 5 {
        let (request, other) = (context.clone(), context.clone());
        transactions.produced(&id, Some(&request), vec![other]);
    }
    let last = u64::try_from(MAX_TRACED).unwrap() - 1;
    let many = named(i32::try_from(MAX_MARKERS).unwrap() + 9);
    transactions.record(&decided(last, DECISION_ID, EndCause::Client, &many));
    assert_eq!(span_names(&spans).len(), 0);
    transactions.record(&FINISHED);
    let spans: Vec<SpanData> = spans.try_iter().collect();
    assert_eq!(spans.len(), MAX_MARKERS + 4);
    assert_eq!(spans.last().unwrap().links.len(), MAX_LINKS + 1, "the same producer once");
}

#[test]
fn an_unsampled_transaction_keeps_no_state() {
    let (transactions, counts, spans) = transactions(Sampler::AlwaysOff);
    let id = TransactionalId::from("a");
    transactions.record(&begun(&id, 1));
    assert!(transactions.traced.lock().by_number.is_empty());
    transactions.record(&requested(1, EndCause::Client));
    transactions.record(&decided(1, None, EndCause::Client, &[]));
    assert_eq!((span_names(&spans).len(), counts.take_dropped()), (0, 0));
}
