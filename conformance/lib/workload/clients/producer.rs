//! A librdkafka producer whose delivery reports are recorded in the history.

use std::time::Duration;

use rdkafka::ClientContext;
use rdkafka::Message;
use rdkafka::error::KafkaError;
use rdkafka::message::DeliveryResult;
use rdkafka::producer::{BaseRecord, Producer as _, ProducerContext, ThreadedProducer};
use rdkafka::types::RDKafkaErrorCode;

use super::{Run, TRANSACTION_TIMEOUT_MS};
use crate::dice::Dice;
use crate::history::{Part, Value};
use crate::librdkafka::{self, CALL, Stop, settle};

/// Collects delivery reports on the producer's thread until they are copied to the history.
#[derive(Default)]
pub(super) struct Reports {
    acknowledged: parking_lot::Mutex<Vec<(Value, i64)>>,
    /// Set when an idempotent producer has a fatal error.
    fatal: std::sync::atomic::AtomicBool,
}

impl ClientContext for Reports {
    fn error(&self, error: KafkaError, _: &str) {
        if matches!(error, KafkaError::Global(RDKafkaErrorCode::Fatal)) {
            self.fatal.store(true, std::sync::atomic::Ordering::Release);
        }
    }
}

impl ProducerContext for Reports {
    type DeliveryOpaque = Box<Value>;

    fn delivery(&self, result: &DeliveryResult<'_>, value: Box<Value>) {
        if let Ok(message) = result {
            self.acknowledged.lock().push((*value, message.offset()));
        }
    }
}

pub(super) struct Producer {
    pub(super) client: ThreadedProducer<Reports>,
}

impl Producer {
    /// Creates an idempotent producer without transactions.
    pub(super) fn plain(run: &Run) -> Self {
        let mut config = librdkafka::client(&run.bootstrap());
        config
            .set("linger.ms", "1")
            .set("enable.idempotence", "true")
            .set("max.in.flight.requests.per.connection", "5")
            // A record that times out makes librdkafka bump its epoch, and send stored batches again under the new one.
            .set("message.timeout.ms", "0");
        Self { client: config.create_with_context(Reports::default()).unwrap() }
    }

    /// Creates a transactional producer and initializes its id, which fences any earlier producer.
    pub(super) fn owner(run: &Run, id: &str) -> Result<Self, Stop> {
        let mut config = librdkafka::client(&run.bootstrap());
        config
            .set("linger.ms", "1")
            .set("transactional.id", id)
            .set("transaction.timeout.ms", TRANSACTION_TIMEOUT_MS.to_string())
            .set("message.timeout.ms", TRANSACTION_TIMEOUT_MS.to_string());
        let producer = Self { client: config.create_with_context(Reports::default()).unwrap() };
        settle(|| producer.client.init_transactions(CALL)).map(|()| producer)
    }

    /// Sends a new record of the attempt.
    pub(super) fn send(
        &self,
        run: &Run,
        attempt: usize,
        part: Part,
        source: Option<(i32, i64)>,
        dice: &mut Dice,
    ) -> Result<(), Stop> {
        let value = run.history.lock().write(attempt, part, source);
        let payload = format!("{value} {}", dice.padding());
        let record = BaseRecord::<(), String, Box<Value>>::with_opaque_to(part.topic.name(), Box::new(value));
        let sent = self.client.send(record.partition(part.number).payload(&payload));
        sent.map_err(|(error, _)| Stop::Abort(error))
    }

    /// Waits up to `at_most` until every record is acknowledged or has failed.
    pub(super) fn flush(&self, run: &Run, at_most: Duration) {
        let began = crate::child::now();
        while self.client.in_flight_count() > 0 && began.elapsed() < at_most {
            std::thread::sleep(Duration::from_millis(1));
        }
        self.report(run);
    }

    /// Copies the acknowledgements to the history.
    pub(super) fn report(&self, run: &Run) {
        let acknowledged = std::mem::take(&mut *self.client.context().acknowledged.lock());
        let mut history = run.history.lock();
        for (value, offset) in acknowledged {
            history.acknowledged(value, (offset >= 0).then_some(offset));
        }
    }

    pub(super) fn is_fatal(&self) -> bool {
        self.client.context().fatal.load(std::sync::atomic::Ordering::Acquire)
            || self.client.client().fatal_error().is_some()
    }

    pub(super) fn commit(&self, run: &Run) -> Result<(), Stop> {
        let ended = settle(|| self.client.commit_transaction(CALL));
        self.report(run);
        ended
    }

    pub(super) fn abort(&self, run: &Run) -> Result<(), Stop> {
        let ended = settle(|| self.client.abort_transaction(CALL));
        self.report(run);
        ended
    }
}
