//! How often the owners run, which shows how many requests share a commit, and how often they cannot.

use prometheus::{Error, IntCounter, IntGauge};

use oncelog_engine::pauses::PauseCause;

use super::Metrics;
use super::series::{Counters, Registrar};

#[derive(Debug)]
pub(super) struct Rounds {
    rounds: IntCounter,
    stalls: IntCounter,
    is_offloaded: IntGauge,
    coordinator_turns: IntCounter,
    pauses: Counters<PauseCause>,
}

impl Rounds {
    pub(super) fn new(registrar: &Registrar) -> Result<Self, Error> {
        Ok(Self {
            rounds: registrar.counter(
                "rounds_total",
                "Rounds, in each of which the broker stores all waiting small requests together",
            )?,
            stalls: registrar.counter(
                "round_stalls_total",
                "Rounds that took 50 ms or longer; after a stall, writes move off the network thread for a while",
            )?,
            is_offloaded: registrar.int_gauge(
                "rounds_offloaded",
                "1 while other cores take over work from the thread that runs small requests (net.offload), as of the last write",
            )?,
            coordinator_turns: registrar
                .counter("coordinator_turns_total", "Times the coordinator handled its waiting requests and timers")?,
            pauses: registrar.counters(
                "pauses_total",
                "Times the broker stood still for more than a second, which sessions and transactions got back",
                "cause",
            )?,
        })
    }
}

impl Metrics {
    pub fn round_ran(&self) {
        self.rounds.rounds.inc();
    }

    pub fn round_stalled(&self) {
        self.rounds.stalls.inc();
    }

    pub fn set_rounds_offloaded(&self, is_offloaded: bool) {
        self.rounds.is_offloaded.set(is_offloaded.into());
    }

    pub fn paused(&self, cause: PauseCause) {
        self.rounds.pauses.inc(cause);
    }

    pub fn coordinator_turns(&self) -> u64 {
        self.rounds.coordinator_turns.get()
    }

    pub fn coordinator_turned(&self) {
        self.rounds.coordinator_turns.inc();
    }
}
