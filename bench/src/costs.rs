//! Measures the time, flushes and CPU of a durable transaction under different loads.

use std::path::Path;
use std::time::Duration;

use crate::figures::{figure, heading, spread};
use crate::load::{Load, Measured, Pace, measure};
use crate::only::chosen;
use crate::{counts, starts};

const USUAL: Load = Load { durability: "strict", producers: 16, partitions: 6, pace: Pace::Unthrottled, bulk: None };
/// Transactions per second and bulk megabytes per second that do not saturate two cores.
const PACED: (u32, u32) = (1_000, 50);

type Section = (&'static str, fn(&Plan));

const SECTIONS: [Section; 7] = [
    ("start", |plan| starts::empty(plan.program)),
    ("counts", |plan| counts::print(plan.program)),
    ("producers", producers),
    ("relaxed", relaxed),
    ("partitions", partitions),
    ("paced", paced),
    ("bulk", |plan| beside(plan, "unthrottled", Pace::Unthrottled, Pace::Unthrottled)),
];

/// The broker to measure, the number of rounds per load, and the length of a round.
pub(crate) struct Plan<'a> {
    pub(crate) program: &'a Path,
    pub(crate) rounds: u32,
    pub(crate) time: Duration,
}

/// Measures the sections in a comma-separated list, or all of them.
pub(crate) fn run(plan: &Plan, only: Option<&str>) {
    assert!(plan.rounds > 0 && !plan.time.is_zero(), "--rounds and --seconds must be above 0");
    let sections = chosen(&SECTIONS, only, |(name, _)| name);
    figure("a transaction", "10 records of 1 KiB over 2 partitions drawn at random");
    figure("rounds of each load, each on a fresh broker", &format!("{} of {:?}", plan.rounds, plan.time));
    for (_, section) in sections {
        section(plan);
    }
}

fn producers(plan: &Plan) {
    for rounds in plan.interleave([1, 16, 64].map(|producers| Load { producers, ..USUAL })) {
        rounds.print(&format!("{} producers, {} partitions", rounds.load.producers, rounds.load.partitions));
    }
}

fn relaxed(plan: &Plan) {
    let [relaxed, strict] = plan.interleave([Load { durability: "relaxed", ..USUAL }, USUAL]);
    relaxed.print("16 producers, relaxed");
    strict.print("16 producers, strict");
    share("transactions a second, against relaxed", strict.rate(transactions), relaxed.rate(transactions));
}

fn partitions(plan: &Plan) {
    let [few, many @ ..] = plan.interleave([6, 100, 1_000].map(|partitions| Load { partitions, ..USUAL }));
    few.print("6 partitions, 16 producers");
    for rounds in many {
        rounds.print(&format!("{} partitions, 16 producers", rounds.load.partitions));
        share("flushes a transaction, against 6 partitions", rounds.flushes_each(), few.flushes_each());
    }
}

fn paced(plan: &Plan) {
    let (rate, megabytes) = PACED;
    let how = format!("paced at {rate} transactions and {megabytes} MB a second");
    beside(plan, &how, Pace::PerSecond(rate), Pace::PerSecond(megabytes));
}

fn beside(plan: &Plan, how: &str, pace: Pace, bulk: Pace) {
    let both = Load { pace, bulk: Some(bulk), ..USUAL };
    let [small, large, both] = plan.interleave([Load { bulk: None, ..both }, Load { producers: 0, ..both }, both]);
    small.print(&format!("{how}: 16 producers alone"));
    large.print(&format!("{how}: a bulk writer alone"));
    both.print(&format!("{how}: both together"));
    share("transactions a second, against alone", both.rate(transactions), small.rate(transactions));
    share("bulk MB a second, against alone", both.rate(batches), large.rate(batches));
}

fn share(what: &str, part: f64, whole: f64) {
    figure(what, &format!("{:.0} %", 100.0 * part / whole));
}

impl Plan<'_> {
    /// Every other round goes backwards, so that a machine whose speed drifts favours none of the loads.
    fn interleave<const N: usize>(&self, loads: [Load; N]) -> [Rounds; N] {
        let mut all = loads.map(|load| Rounds { load, measured: Vec::new() });
        for round in 0..self.rounds {
            for n in 0..N {
                let rounds = &mut all[if round % 2 == 0 { n } else { N - 1 - n }];
                rounds.measured.push(measure(self.program, rounds.load, self.time));
            }
        }
        all
    }
}

/// All rounds of one load. Results use their sums, so that a burst of flushes in one round is counted.
struct Rounds {
    load: Load,
    measured: Vec<Measured>,
}

/// Picks the times of one kind of writer.
type Times = fn(&Measured) -> &[Duration];

fn transactions(round: &Measured) -> &[Duration] {
    &round.transactions
}

fn batches(round: &Measured) -> &[Duration] {
    &round.batches
}

impl Rounds {
    fn per_second(&self, amount: impl Fn(&Measured) -> f64) -> f64 {
        self.measured.iter().map(amount).sum::<f64>() / self.measured.iter().map(|round| round.seconds).sum::<f64>()
    }

    fn rate(&self, times: Times) -> f64 {
        self.per_second(|round| times(round).len() as f64)
    }

    fn flushes_each(&self) -> f64 {
        self.per_second(|round| round.flushes) / self.rate(transactions)
    }

    fn print(&self, title: &str) {
        heading(title);
        let cores = self.per_second(|round| round.cpu_seconds);
        if self.load.producers > 0 {
            self.print_speed("transactions a second", "AddPartitions, Produce, EndTxn", transactions);
        }
        if self.load.bulk.is_some() {
            self.print_speed("bulk MB a second", "Produce of 1 MB", batches);
        } else {
            figure("flushes a transaction", &format!("{:.3}", self.flushes_each()));
            figure("broker CPU a transaction", &format!("{:.0} µs", 1e6 * cores / self.rate(transactions)));
        }
        figure("cores that the broker used", &format!("{cores:.2}"));
    }

    fn print_speed(&self, rate: &str, latency: &str, times: Times) {
        let each = self.measured.iter().map(|round| format!("{:.0}", times(round).len() as f64 / round.seconds));
        figure(rate, &format!("{:.0} (rounds: {})", self.rate(times), each.collect::<Vec<_>>().join(", ")));
        spread(latency, self.measured.iter().flat_map(times).copied().collect());
    }
}
