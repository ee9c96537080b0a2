//! Compares the transaction rates of two brokers that run in turns.
//!
//! A machine's speed drifts by more than the differences of interest. Turns of a second give both brokers the same drift.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::child::{Server, now};
use crate::transactions::Producer;

const TURN: Duration = Duration::from_secs(1);

/// Two brokers, each with its own producers that commit at full speed. The control is suspended between its turns.
pub(crate) struct Pair<'a> {
    subject: Side<'a>,
    control: Side<'a>,
}

struct Side<'a> {
    server: &'a Server,
    commits: AtomicU64,
}

/// The rates of the subject and of the control in each round.
pub(crate) struct Rounds(Vec<(f64, f64)>);

/// Calls `measure` while the producers run.
pub(crate) fn under_load(subject: &Server, control: &Server, producers: i32, measure: impl FnOnce(&Pair) + Send) {
    let side = |server| Side { server, commits: AtomicU64::new(0) };
    let (pair, stop) = (Pair { subject: side(subject), control: side(control) }, AtomicBool::new(false));
    std::thread::scope(|scope| {
        for side in [&pair.subject, &pair.control] {
            assert_eq!(side.server.connect().create_topic("topic", producers), 0, "CreateTopics");
            for part in 0..producers {
                let (producer, stop) = (Producer::new(side.server, part), &stop);
                scope.spawn(move || side.commit_until(stop, producer));
            }
        }
        pair.control.signal(Signal::STOP);
        // The producers must stop even if the measurement fails.
        let measured = scope.spawn(|| measure(&pair)).join();
        stop.store(true, Ordering::Relaxed);
        pair.subject.signal(Signal::CONT);
        pair.control.signal(Signal::CONT);
        measured.unwrap();
    });
}

impl Pair<'_> {
    /// Plays rounds until `is_done`. It is called between rounds, where the subject runs and nothing is counted.
    pub(crate) fn rounds(&self, mut is_done: impl FnMut() -> bool) -> Rounds {
        let mut rounds = Vec::new();
        loop {
            self.subject.signal(Signal::STOP);
            let control = self.control.turn();
            self.control.signal(Signal::STOP);
            rounds.push((self.subject.turn(), control));
            // The error cannot be estimated from one round.
            if is_done() && rounds.len() > 1 {
                return Rounds(rounds);
            }
        }
    }
}

impl Side<'_> {
    fn commit_until(&self, stop: &AtomicBool, mut producer: Producer) {
        while !stop.load(Ordering::Relaxed) {
            producer.open();
            producer.commit();
            self.commits.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_raw(self.server.pid().cast_signed()).unwrap(), signal).unwrap();
    }

    /// Resumes the broker, and returns its rate during one turn.
    fn turn(&self) -> f64 {
        let (before, began) = (self.commits.load(Ordering::Relaxed), now());
        self.signal(Signal::CONT);
        std::thread::sleep(TURN);
        (self.commits.load(Ordering::Relaxed) - before) as f64 / began.elapsed().as_secs_f64()
    }
}

impl Rounds {
    /// How long the subject has run.
    pub(crate) fn subject_time(&self) -> Duration {
        TURN * u32::try_from(self.0.len()).unwrap()
    }

    /// Describes both mean rates, and their difference with two standard errors.
    pub(crate) fn summary(&self) -> String {
        let count = self.0.len() as f64;
        let subject = self.0.iter().map(|(subject, _)| subject).sum::<f64>() / count;
        let control = self.0.iter().map(|(_, control)| control).sum::<f64>() / count;
        let ratio = subject / control;
        let squares: f64 = self.0.iter().map(|(subject, control)| (subject - ratio * control).powi(2)).sum();
        let error = (squares / (count * (count - 1.0))).sqrt() / control;
        format!("{subject:.0} against {control:.0}: {:+.1} % ± {:.1}", 100.0 * (ratio - 1.0), 200.0 * error)
    }
}
