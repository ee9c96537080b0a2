//! Runs the rounds. Each has load, a fault, more load, a pause and a check.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use crate::checker::Checker;
use crate::child::now;
use crate::clients::{Reconnecting, Run, queue};
use crate::dice::Dice;
use crate::fault::Fault;
use crate::history::{AnomalyKind, Kind, Part, Topic};
use crate::process::{Broker, Failed};
use crate::raw::batch::Batch;
use crate::raw::data::{Appended, produce_request};

/// The options of a run.
pub(crate) struct Plan {
    pub(crate) rounds: u32,
    /// How long clients work in a round, excluding the fault and the pause.
    pub(crate) work: Duration,
    /// The volume that holds the broker's data.
    pub(crate) volume: PathBuf,
    pub(crate) can_fill: bool,
    pub(crate) clients: Vec<String>,
}

pub(crate) struct Rounds<'a> {
    run: &'a Run,
    plan: &'a Plan,
    broker: Broker,
    dice: Dice,
    checker: Checker<'a>,
}

impl<'a> Rounds<'a> {
    pub(crate) fn new(run: &'a Run, plan: &'a Plan, broker: Broker) -> Self {
        let (dice, checker) = (Dice::new(run.seed, 1 << 42), Checker::new(run, &plan.clients));
        Self { run, plan, broker, dice, checker }
    }

    /// Runs rounds until one finds an anomaly. Returns the number of rounds run.
    pub(crate) fn drive(&mut self) -> u32 {
        for round in 1..=self.plan.rounds {
            let began = now();
            let fault = Fault::of(round, self.plan.can_fill);
            self.run.history.lock().enter_round(round);
            if let Err(failed) = self.round(fault) {
                self.run.history.lock().wrong(AnomalyKind::Broker, None, failed.to_string());
            }
            self.say(round, fault, began.elapsed());
            if !self.run.history.lock().anomalies().is_empty() {
                return round;
            }
        }
        if let Err(failed) = self.once_more() {
            self.run.history.lock().wrong(AnomalyKind::Broker, None, failed.to_string());
        }
        self.plan.rounds
    }

    fn say(&self, round: u32, fault: Fault, took: Duration) {
        let history = self.run.history.lock();
        let (count, wrong) = (history.count(), history.anomalies().len());
        eprintln!(
            "round {round:>3}  {fault:<20} {:>4.1} s  starts {:<4} so far: transactions {} committed {} aborted {} \
             records {} anomalies {wrong}",
            took.as_secs_f32(),
            self.broker.starts(),
            count.transactions,
            count.committed,
            count.aborted,
            count.records
        );
    }

    fn round(&mut self, fault: Fault) -> Result<(), Failed> {
        self.run.gate.open();
        let before = self.plan.work.mul_f64(0.3 + f64::from(self.dice.roll(400)) / 1_000.0);
        std::thread::sleep(before);
        self.broker.runs()?;
        let mut probe = || probe(self.run);
        fault.inject(&mut self.broker, &mut self.dice, &self.plan.volume, &mut probe)?;
        std::thread::sleep(self.plan.work.saturating_sub(before));
        self.rest()
    }

    fn rest(&mut self) -> Result<(), Failed> {
        let has_paused = self.checker.pause();
        self.broker.runs()?;
        if has_paused { self.checker.check() } else { Ok(()) }
    }

    /// Restarts the broker cleanly and checks all records again.
    fn once_more(&mut self) -> Result<(), Failed> {
        self.broker.terminate()?;
        self.broker.spawn();
        self.broker.serves()?;
        self.checker.rewind();
        self.rest()?;
        self.checker.check_history(self.broker.program())?;
        queue::drain(self.run);
        self.broker.terminate()
    }

    /// Kills the broker.
    pub(crate) fn end(&mut self) {
        self.broker.kill();
    }
}

/// Produces a batch while the disk is full. Any error must be retriable.
fn probe(run: &Run) {
    let mut line = Reconnecting::new(run, &run.broker, "probe");
    let mut codes: BTreeMap<i16, u32> = BTreeMap::new();
    for number in 0..5 {
        let part = Part { topic: Topic::Out, number };
        let mut history = run.history.lock();
        let attempt = history.begin("probe", Kind::Plain);
        let value = history.write(attempt, part, None);
        drop(history);
        let mut batch = Batch::plain(0);
        // The record must not fit in the segment's last allocated block.
        batch.records = vec![(None, Some(format!("{value} {}", "x".repeat(20_000)).into_bytes()))];
        let request = produce_request(part.topic.name(), part.number, None, batch.bytes());
        let Some(answer) = line.ask(9, &request) else { continue };
        let appended = Appended::of(&answer);
        *codes.entry(appended.code).or_default() += 1;
        let mut history = run.history.lock();
        if appended.code == 0 {
            history.acknowledged(value, Some(appended.base_offset));
        } else if !crate::clients::RETRIABLE.contains(&appended.code) {
            history.wrong(AnomalyKind::Broker, Some(value), format!("without room, code {}", appended.code));
        }
    }
    eprintln!("           Produce errors on the full disk (code: count): {codes:?}");
}
