//! An idempotent producer that writes the processors' input.

use std::time::Duration;

use super::producer::Producer;
use super::{Client, INPUTS, Run};
use crate::dice::Dice;
use crate::history::{Kind, Part, Topic};

/// Records of one attempt.
const RECORDS: usize = 10;
/// How long a broker that serves again may take to acknowledge the backlog.
const LONGEST: Duration = Duration::from_secs(15);

pub(super) struct Feeder<'a> {
    run: &'a Run,
    name: String,
    dice: Dice,
    producer: Option<Producer>,
}

impl<'a> Feeder<'a> {
    pub(super) fn new(run: &'a Run, name: &str, dice: Dice) -> Self {
        Self { run, name: name.to_owned(), dice, producer: None }
    }
}

impl Client for Feeder<'_> {
    fn attempt(&mut self) {
        let producer = self.producer.get_or_insert_with(|| Producer::plain(self.run));
        let attempt = self.run.history.lock().begin(&self.name, Kind::Plain);
        for _ in 0..RECORDS {
            let part = Part { topic: Topic::In, number: self.dice.partition(INPUTS) };
            if producer.send(self.run, attempt, part, None, &mut self.dice).is_err() {
                break;
            }
        }
        // Bounds the backlog while still keeping several batches in flight.
        if producer.client_is_behind() {
            producer.flush(self.run, Duration::from_millis(200));
        }
        std::thread::sleep(self.dice.ms(5, 25));
        producer.report(self.run);
        if producer.is_fatal() {
            producer.flush(self.run, self.run.allow(LONGEST));
            self.producer = None;
        }
    }

    fn rest(&mut self) {
        if let Some(producer) = &self.producer {
            producer.flush(self.run, self.run.allow(LONGEST));
        }
    }
}

impl Producer {
    fn client_is_behind(&self) -> bool {
        use rdkafka::producer::Producer as _;
        self.client.in_flight_count() > 200
    }
}
