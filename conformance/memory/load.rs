//! The concurrent workload and its results.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::child::now;
use crate::host::Host;
use crate::raw::Client;
use crate::{readers, writers};

/// The topic for records of 1 KiB in batches of up to a megabyte. Each partition has its own producer.
pub(crate) const SMALL: (&str, i32) = ("small", 4);
/// The topic for messages of 20 MB.
pub(crate) const LARGE: (&str, i32) = ("large", 1);
pub(crate) const TRANSACTIONAL: (&str, i32) = ("paid", 4);

/// With the five verifying readers and the transactional one, this makes fifty readers.
const OTHER_READERS: usize = 44;
/// How many of them read large messages.
const OTHER_READERS_OF_LARGE: usize = 4;
/// The number of idle connections.
const IDLE: usize = 200;

/// How long followers may take to read the remaining records.
const PATIENCE: Duration = Duration::from_secs(120);

/// The maximum lead of a producer over its verifying reader. With more, retention could delete unverified records.
pub(crate) const LEAD_BYTES: u64 = 128 << 20;

fn parts((topic, partitions): (&'static str, i32)) -> impl Iterator<Item = (&'static str, i32)> {
    (0..partitions).map(move |part| (topic, part))
}

/// State shared by the clients of a run.
pub(crate) struct Run {
    pub(crate) address: SocketAddr,
    until: Instant,
    /// Set when the writers have finished. Only followers keep reading after that.
    written: AtomicBool,
    /// Set when the followers may stop reading.
    compared: AtomicBool,
    pub(crate) tracks: BTreeMap<(&'static str, i32), Track>,
    pub(crate) read_bytes: AtomicU64,
    pub(crate) transactions: AtomicU64,
    /// Counts of retried errors, by message.
    retried: Mutex<BTreeMap<String, u64>>,
    wrong: Mutex<Vec<String>>,
}

/// How much of a partition has been acknowledged and read back.
#[derive(Default)]
pub(crate) struct Track {
    pub(crate) acknowledged: AtomicU64,
    pub(crate) acknowledged_bytes: AtomicU64,
    pub(crate) followed: AtomicU64,
    pub(crate) followed_bytes: AtomicU64,
}

impl Track {
    pub(crate) fn is_ahead(&self) -> bool {
        let followed = self.followed_bytes.load(Ordering::Relaxed);
        self.acknowledged_bytes.load(Ordering::Relaxed) > followed + LEAD_BYTES
    }

    fn is_complete(&self) -> bool {
        self.followed.load(Ordering::Relaxed) >= self.acknowledged.load(Ordering::Relaxed)
    }
}

impl Run {
    /// Creates the topics.
    fn new(address: SocketAddr, time: Duration) -> Self {
        let mut tracks = BTreeMap::new();
        for (topic, partitions) in [SMALL, LARGE, TRANSACTIONAL] {
            let largest = if topic == LARGE.0 { "21000000" } else { "1048588" };
            let configs = [("max.message.bytes", largest)];
            assert_eq!(Client::connect(address).create_topic_with(topic, partitions, &configs), 0);
            tracks.extend((0..partitions).map(|part| ((topic, part), Track::default())));
        }
        Self {
            address,
            until: now() + time,
            written: AtomicBool::new(false),
            compared: AtomicBool::new(false),
            tracks,
            read_bytes: AtomicU64::new(0),
            transactions: AtomicU64::new(0),
            retried: Mutex::default(),
            wrong: Mutex::default(),
        }
    }

    pub(crate) fn writes(&self) -> bool {
        now() < self.until && self.wrong.lock().is_empty()
    }

    pub(crate) fn reads(&self, follows: bool) -> bool {
        !if follows { &self.compared } else { &self.written }.load(Ordering::Relaxed)
    }

    /// Waits until the followers have read all acknowledged records.
    fn wait_until_read(&self) {
        self.written.store(true, Ordering::Relaxed);
        let began = now();
        while !self.tracks.values().all(Track::is_complete) && self.wrong.lock().is_empty() {
            if began.elapsed() > PATIENCE {
                self.wrong("what was acknowledged is not read back".to_owned());
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        self.compared.store(true, Ordering::Relaxed);
    }

    /// Counts a retried error.
    pub(crate) fn retried(&self, what: String) {
        *self.retried.lock().entry(what).or_default() += 1;
    }

    pub(crate) fn wrong(&self, what: String) {
        self.wrong.lock().push(what);
    }
}

pub(crate) struct Figures {
    time: Duration,
    written_bytes: u64,
    read_bytes: u64,
    transactions: u64,
    large: u64,
    peak_bytes: u64,
    /// Counts of retried errors, by message.
    pub(crate) retried: BTreeMap<String, u64>,
    pub(crate) wrong: Vec<String>,
}

impl Figures {
    fn of(run: &Run, host: &Host, time: Duration) -> Self {
        let compared = run.tracks.iter().filter_map(|((topic, part), track)| {
            let (said, read) = (track.acknowledged.load(Ordering::Relaxed), track.followed.load(Ordering::Relaxed));
            (said != read).then(|| format!("{topic}-{part}: {said} records acknowledged, {read} read back"))
        });
        let wrong = run.wrong.lock().iter().cloned().chain(compared).collect();
        let count = |figure: fn(&Track) -> &AtomicU64, topic: Option<&str>| -> u64 {
            let tracks = run.tracks.iter().filter(|((own, _), _)| topic.is_none_or(|topic| topic == *own));
            tracks.map(|(_, track)| figure(track).load(Ordering::Relaxed)).sum()
        };
        Self {
            time,
            written_bytes: count(|track| &track.acknowledged_bytes, None),
            read_bytes: run.read_bytes.load(Ordering::Relaxed),
            transactions: run.transactions.load(Ordering::Relaxed),
            large: count(|track| &track.acknowledged, Some(LARGE.0)),
            peak_bytes: host.peak_bytes(),
            retried: run.retried.lock().clone(),
            wrong,
        }
    }

    pub(crate) fn heading() -> String {
        let columns = [
            "memory, MiB",
            "written, MB/s",
            "read, MB/s",
            "transactions/s",
            "20 MB messages",
            "own memory at most, MiB",
            "tried again",
        ];
        format!("| {} |\n|{}", columns.join(" | "), "---|".repeat(columns.len()))
    }

    pub(crate) fn line(&self, mib: u64) -> String {
        let each = |count: u64| count / self.time.as_secs().max(1);
        let columns = [
            mib,
            each(self.written_bytes) / 1_000_000,
            each(self.read_bytes) / 1_000_000,
            each(self.transactions),
            self.large,
            self.peak_bytes >> 20,
            self.retried.values().sum(),
        ];
        format!("| {} |", columns.map(|column| column.to_string()).join(" | "))
    }
}

/// Runs the load for `time`, then verifies the remaining records.
pub(crate) fn run(host: &Host, time: Duration) -> Figures {
    let address = host.address();
    let run = Run::new(address, time);
    let idle: Vec<Client> = (0..IDLE).map(|_| Client::connect(address)).collect();
    std::thread::scope(|scope| {
        let run = &run;
        // Each partition has one verifying reader. The others reread everything in a loop.
        let followed = parts(SMALL).chain(parts(LARGE)).map(|(topic, part)| (topic, part..part + 1, true));
        let others = (0..OTHER_READERS).map(|at| if at < OTHER_READERS_OF_LARGE { LARGE } else { SMALL });
        let others = others.map(|(topic, partitions)| (topic, 0..partitions, false));
        for (topic, partitions, follows) in followed.chain(others) {
            scope.spawn(move || readers::read(run, (topic, partitions), follows));
        }
        scope.spawn(|| readers::follow_transactions(run));
        let mut writers: Vec<_> = parts(SMALL).map(|place| scope.spawn(move || writers::small(run, place))).collect();
        writers.extend(parts(TRANSACTIONAL).map(|place| scope.spawn(move || writers::transactions(run, place))));
        writers.push(scope.spawn(|| writers::large(run, (LARGE.0, 0))));
        writers.into_iter().for_each(|writer| writer.join().unwrap());
        run.wait_until_read();
    });
    drop(idle);
    Figures::of(&run, host, time)
}
