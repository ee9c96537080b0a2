//! librdkafka producers that report failed deliveries.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::message::DeliveryResult;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _, ProducerContext};
use rdkafka::{ClientConfig, ClientContext};

use crate::load::{Run, Track};

type Producer = BaseProducer<Deliveries>;

/// How long a call is retried.
const PATIENCE: Duration = Duration::from_secs(120);

/// Counts a producer's stored and failed records.
#[derive(Default, Clone)]
struct Deliveries(Arc<Counts>);

#[derive(Default)]
struct Counts {
    stored: AtomicU64,
    stored_bytes: AtomicU64,
    failed: AtomicU64,
}

impl ClientContext for Deliveries {}

impl ProducerContext for Deliveries {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        match result {
            Ok(message) => {
                self.0.stored.fetch_add(1, Ordering::Relaxed);
                self.0.stored_bytes.fetch_add(u64::try_from(message.payload_len()).unwrap(), Ordering::Relaxed);
            }
            Err(_) => {
                self.0.failed.fetch_add(1, Ordering::Relaxed);
            }
        }
    }
}

fn producer(run: &Run, settings: &[(&str, &str)]) -> (Producer, Arc<Counts>) {
    let deliveries = Deliveries::default();
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", run.address.to_string()).set("enable.idempotence", "true").set("log_level", "2");
    for (name, value) in settings {
        config.set(*name, *value);
    }
    let counts = Arc::clone(&deliveries.0);
    (config.create_with_context(deliveries).unwrap(), counts)
}

/// Queues a record, waiting while the producer's queue is full.
fn send(producer: &Producer, (topic, part): (&str, i32), value: &[u8]) {
    loop {
        match producer.send(BaseRecord::<(), [u8]>::to(topic).partition(part).payload(value)) {
            Ok(()) => return,
            Err((KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull), _)) => {
                producer.poll(Duration::from_millis(5));
            }
            Err((error, _)) => panic!("a record cannot be sent: {error}"),
        }
    }
}

/// Copies the acknowledged counts to `track` and reports failed deliveries.
fn tell(run: &Run, track: &Track, counts: &Counts) {
    track.acknowledged.store(counts.stored.load(Ordering::Relaxed), Ordering::Relaxed);
    track.acknowledged_bytes.store(counts.stored_bytes.load(Ordering::Relaxed), Ordering::Relaxed);
    let failed = counts.failed.load(Ordering::Relaxed);
    if failed > 0 {
        run.wrong(format!("{failed} records were given up by their producer"));
    }
}

/// Writes records of 1 KiB as fast as possible, in batches of up to a megabyte.
pub(crate) fn small(run: &Run, place: (&'static str, i32)) {
    let settings = [("batch.size", "1000000"), ("linger.ms", "20"), ("queue.buffering.max.kbytes", "32768")];
    write(run, place, &settings, 1024, Duration::ZERO);
}

/// Writes messages of 20 MB with a pause of one second between them.
pub(crate) fn large(run: &Run, place: (&'static str, i32)) {
    let settings = [("message.max.bytes", "20500000"), ("queue.buffering.max.messages", "1")];
    write(run, place, &settings, 20_000_000, Duration::from_secs(1));
}

fn write(run: &Run, place: (&'static str, i32), settings: &[(&str, &str)], record_bytes: usize, pause: Duration) {
    let (producer, counts) = producer(run, settings);
    let track = &run.tracks[&place];
    let value = vec![b'x'; record_bytes];
    while run.writes() {
        if track.is_ahead() {
            producer.poll(Duration::from_millis(5));
        } else {
            send(&producer, place, &value);
            producer.poll(pause);
        }
        tell(run, track, &counts);
    }
    if producer.flush(PATIENCE).is_err() {
        run.wrong(format!("{place:?}: records are neither stored nor given up"));
    }
    tell(run, track, &counts);
}

/// Writes transactions of ten records and aborts every tenth transaction.
pub(crate) fn transactions(run: &Run, place: (&'static str, i32)) {
    let id = format!("payer-{}", place.1);
    let (producer, counts) = producer(run, &[("transactional.id", &id), ("linger.ms", "0")]);
    let track = &run.tracks[&place];
    let call = Duration::from_secs(5);
    with_retries(run, "init_transactions", || producer.init_transactions(call));
    let mut number = 0_u64;
    while run.writes() {
        number += 1;
        with_retries(run, "begin_transaction", || producer.begin_transaction());
        (0..10).for_each(|_| send(&producer, place, &[b'x'; 100]));
        while producer.in_flight_count() > 0 {
            producer.poll(Duration::from_millis(1));
        }
        if number.is_multiple_of(10) {
            with_retries(run, "abort_transaction", || producer.abort_transaction(call));
        } else {
            with_retries(run, "commit_transaction", || producer.commit_transaction(call));
            track.acknowledged.fetch_add(10, Ordering::Relaxed);
            run.transactions.fetch_add(1, Ordering::Relaxed);
        }
        let failed = counts.failed.load(Ordering::Relaxed);
        if failed > 0 {
            run.wrong(format!("{failed} records of transactions were given up"));
        }
    }
}

/// Retries a call while its error is retriable.
fn with_retries(run: &Run, what: &str, call: impl Fn() -> KafkaResult<()>) {
    let began = crate::child::now();
    while let Err(error) = call() {
        let may_again = matches!(&error, KafkaError::Transaction(inner) if inner.is_retriable());
        if !may_again || began.elapsed() > PATIENCE {
            return run.wrong(format!("{what}: {error}"));
        }
        run.retried(format!("{what}: {error}"));
    }
}
