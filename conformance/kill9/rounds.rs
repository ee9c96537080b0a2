//! Runs the rounds. Each has load, a fault, more load, a pause and a check.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::child::now;
use crate::clients::{GROUP, INPUTS, Reconnecting, Run, queue};
use crate::dice::Dice;
use crate::fault::Fault;
use crate::history::{AnomalyKind, Kind, Part, Rest, Topic, View};
use crate::process::{Broker, Failed};
use crate::raw::batch::Batch;
use crate::raw::data::{Appended, produce_request};
use crate::readers::{Poller, parts};

/// How long clients may take to finish an attempt. This exceeds all their own timeouts.
const OUTCOME: Duration = Duration::from_secs(25);
/// How long transactions may take to time out and have their markers written.
const AT_REST: Duration = Duration::from_secs(10);
const GLANCE: Duration = Duration::from_millis(10);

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
    poller: Poller<'a>,
    /// The offset up to which each partition has been checked.
    checked: BTreeMap<Part, i64>,
}

impl<'a> Rounds<'a> {
    pub(crate) fn new(run: &'a Run, plan: &'a Plan, broker: Broker) -> Self {
        let (dice, poller) = (Dice::new(run.seed, 1 << 42), Poller::new(run));
        Self { run, plan, broker, dice, poller, checked: BTreeMap::new() }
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
        self.run.refuses.store(fault.refuses(), Ordering::Release);
        self.run.gate.open();
        let before = self.plan.work.mul_f64(0.3 + f64::from(self.dice.roll(400)) / 1_000.0);
        std::thread::sleep(before);
        self.broker.runs()?;
        let mut probe = || probe(self.run);
        fault.inject(&mut self.broker, &mut self.dice, &self.plan.volume, &mut probe)?;
        std::thread::sleep(self.plan.work.saturating_sub(before));
        self.rest(AT_REST)
    }

    /// Pauses the clients, waits for transactions to end, then reads and checks the new records.
    fn rest(&mut self, at_rest: Duration) -> Result<(), Failed> {
        let busy = self.run.gate.shut(OUTCOME);
        self.broker.runs()?;
        if !busy.is_empty() {
            let detail = format!("without an outcome within {OUTCOME:?}: {}", busy.join(", "));
            self.run.history.lock().wrong(AnomalyKind::Stuck, None, detail);
            return Ok(());
        }
        let mut rest = self.settle(at_rest)?;
        for (part, stable, high_watermark) in &rest.ends {
            let from = self.checked.insert(*part, *stable).unwrap_or(0);
            // A partition that is being opened or reloaded returns a retriable error.
            let read = (0..40).any(|tries| {
                std::thread::sleep(Duration::from_millis(if tries == 0 { 0 } else { 250 }));
                self.poller.read(View::Uncommitted, *part, (from, *high_watermark))
                    && self.poller.read(View::Committed, *part, (from, *stable))
            });
            if !read {
                return Err(Failed::new(&format!("{part} cannot be read")));
            }
        }
        rest.processors = (GROUP.to_owned(), BTreeMap::new());
        for number in 0..INPUTS {
            let stands = patiently("a group's offset", || self.poller.group(GROUP, number))?;
            rest.processors.1.insert(number, stands);
        }
        for name in self.plan.clients.iter().filter(|name| name.starts_with("raw")) {
            let stands = patiently("a client's own offset", || self.poller.group(name, 0))?;
            rest.own.insert(name.clone(), stands);
        }
        let began = now();
        while !self.run.history.lock().not_consumed().is_empty() && began.elapsed() < AT_REST {
            std::thread::sleep(GLANCE);
        }
        self.run.history.lock().check(&rest);
        patiently("the share group's progress", || queue::check(self.run)).map(drop)
    }

    /// Waits until no transaction is open or blocks a last stable offset, and returns that state.
    fn settle(&mut self, at_most: Duration) -> Result<Rest, Failed> {
        let began = now();
        loop {
            let mut ends = Vec::new();
            for part in parts() {
                let poller = &mut self.poller;
                let stable = patiently("a last stable offset", || poller.end(part, View::Committed))?;
                let high_watermark = patiently("a high watermark", || poller.end(part, View::Uncommitted))?;
                ends.push((part, stable, high_watermark));
            }
            let open = patiently("the transactions", || self.poller.open())?;
            let settled = open.is_empty() && ends.iter().all(|(_, stable, high_watermark)| stable == high_watermark);
            if settled || began.elapsed() > at_most {
                return Ok(Rest { ends, open, ..Rest::default() });
            }
            std::thread::sleep(GLANCE);
        }
    }

    /// Restarts the broker cleanly and checks all records again.
    fn once_more(&mut self) -> Result<(), Failed> {
        self.broker.terminate()?;
        self.broker.spawn();
        self.broker.serves()?;
        self.checked.clear();
        self.rest(AT_REST)?;
        queue::drain(self.run);
        self.broker.terminate()
    }

    /// Kills the broker.
    pub(crate) fn end(&mut self) {
        self.broker.kill();
    }
}

fn patiently<T>(what: &str, mut ask: impl FnMut() -> Option<T>) -> Result<T, Failed> {
    let began = now();
    loop {
        if let Some(answer) = ask() {
            return Ok(answer);
        }
        if began.elapsed() > AT_REST {
            return Err(Failed::new(&format!("{what} cannot be had within {AT_REST:?}")));
        }
        std::thread::sleep(GLANCE);
    }
}

/// Produces a batch while the disk is full. Any error must be retriable.
fn probe(run: &Run) {
    let mut line = Reconnecting::new(run, run.broker, "probe");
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
