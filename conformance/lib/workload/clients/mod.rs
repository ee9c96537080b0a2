//! The clients that write.

mod duellist;
mod feeder;
mod processor;
mod producer;
pub mod queue;
mod raw;

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU32;
use std::time::Duration;

use parking_lot::Mutex;

use crate::child::PATIENCE;
use crate::dice::Dice;
use crate::gate::Gate;
use crate::history::{History, Topic};
use crate::route::Route;

pub use processor::GROUP;
pub use raw::{RETRIABLE, Reconnecting};

/// Partitions of the topic that is read.
pub const INPUTS: i32 = 4;
/// Partitions of the topic that is written.
pub const OUTPUTS: i32 = 6;
/// Limits how long an abandoned transaction blocks consumers.
pub const TRANSACTION_TIMEOUT_MS: i32 = 1_500;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    SingleNode,
    /// Many clusters share the machine, so the load is light. A fetch may be empty while its records are downloaded.
    Cluster,
}

impl Mode {
    /// The pause before a raw client repeats a request.
    fn retry(self) -> Duration {
        Duration::from_millis(if self == Self::Cluster { 50 } else { 10 })
    }

    /// How long a raw client repeats a request. TCP notices the end of a partition long after it.
    fn patience(self) -> Duration {
        if self == Self::Cluster { 3 * PATIENCE } else { PATIENCE }
    }

    /// How long a reader waits before it asks again.
    pub fn idle(self) -> Duration {
        Duration::from_millis(if self == Self::Cluster { 400 } else { 20 })
    }
}

/// State shared by all threads of a run.
pub struct Run {
    pub seed: u64,
    pub mode: Mode,
    /// Multiplies the checks' bounds on time, for a run that shares its machine and only looks for hangs.
    pub slack: u32,
    /// The address of the fault-injecting proxy.
    pub proxy: Route,
    /// The broker's direct address.
    pub broker: Route,
    pub history: Mutex<History>,
    pub queue: Mutex<queue::Ledger>,
    pub gate: Gate,
    /// The `group.protocol` of `processor-b`. The other members are classic.
    pub group_protocol: String,
    /// Whether the broker offers transaction version 2, which only raw clients know.
    pub offers_version_2: bool,
    /// How many transactions raw clients have ended with that version.
    pub version_2_ends: AtomicU32,
    /// How often raw clients got each error code.
    pub refusals: Mutex<BTreeMap<i16, u32>>,
}

impl Run {
    /// The clients use the classic protocols, and wait at a shut gate.
    pub fn new(seed: u64, mode: Mode, proxy: Route, broker: Route) -> Self {
        Self {
            seed,
            mode,
            slack: 1,
            proxy,
            broker,
            history: Mutex::default(),
            queue: Mutex::default(),
            gate: Gate::default(),
            group_protocol: "classic".to_owned(),
            offers_version_2: false,
            version_2_ends: AtomicU32::new(0),
            refusals: Mutex::default(),
        }
    }

    /// Returns the time that this run allows for something that has this bound on an idle machine.
    pub fn allow(&self, bound: Duration) -> Duration {
        self.slack * bound
    }

    pub fn bootstrap(&self) -> String {
        self.proxy.list()
    }
}

trait Client {
    /// Makes one attempt and records its outcome, as far as it is known.
    fn attempt(&mut self);

    /// Waits for requests in flight. The client then writes nothing until its next attempt.
    fn rest(&mut self) {}
}

/// Creates the clients' topics.
pub fn prepare(client: &mut crate::raw::Client) {
    for (topic, partitions) in [(Topic::In, INPUTS), (Topic::Out, OUTPUTS)] {
        assert_eq!(client.create_topic(topic.name(), partitions), 0, "{}", topic.name());
    }
    queue::prepare(client);
}

pub fn names(count: usize) -> Vec<String> {
    (0..count)
        .map(|n| format!("{}-{}", KINDS[n % KINDS.len()], n / KINDS.len()))
        .chain(QUEUE.map(str::to_owned))
        .collect()
}

const QUEUE: [&str; 3] = ["enqueuer-0", "worker-0", "worker-1"];
const KINDS: [&str; 6] = ["processor-a", "duellist-a", "feeder", "processor-b", "duellist-b", "raw"];

/// Runs the named client until the run ends.
pub fn work(run: &Run, name: &str, number: u64) {
    let registration = run.gate.registration(name);
    let dice = Dice::new(run.seed, (1 << 40) + number);
    let Some((kind, pair)) = name.rsplit_once('-') else { return };
    let mut client: Box<dyn Client + '_> = match kind {
        "feeder" => Box::new(feeder::Feeder::new(run, name, dice)),
        "enqueuer" => Box::new(queue::Enqueuer::new(run, name, dice)),
        "worker" => Box::new(queue::Worker::new(run, name, Some(dice))),
        "raw" => Box::new(raw::Raw::new(run, name, dice)),
        "duellist-a" | "duellist-b" => Box::new(duellist::Duellist::new(run, name, &format!("duel-{pair}"), dice)),
        _ => Box::new(processor::Processor::new(run, name, dice)),
    };
    loop {
        if !registration.is_open() {
            client.rest();
            if !registration.wait() {
                return;
            }
        }
        client.attempt();
        registration.pace();
    }
}
