//! Measures cluster mode on PostgreSQL with a synchronous standby and on SeaweedFS, all on this machine.

mod age;
mod bulk;
mod commits;
mod distant_bucket;
mod latency;
mod stand_ins;
mod storage;

use std::cell::Cell;
use std::path::Path;
use std::time::{Duration, SystemTime};

use oncelog_test_support::servers::{Postgres, Servers, Standby};
use tempfile::TempDir;

use crate::child::{Server, Wait, now};
use crate::figures::{figure, heading, mib, ms, peak_kib};
use crate::load::{Producer, transactions_per_second};
use crate::only::chosen;
use crate::raw::batch::Batch;
use crate::restart::TOPIC;
use bulk::{BATCH_BYTES, Bulk, PARTITIONS};

const CACHE: &str = "cluster.cache_bytes=2147483648";
const OFTEN: &str = "cluster.checkpoint_interval_ms=5000";
/// The database shares its disk with the cache and the bucket here, so a bulk load can stall it for seconds.
const LONG_LEASE: &str = "cluster.lease_ms=15000";
/// For the broker's work in the background.
const WAIT: Wait = Wait::new(Duration::from_secs(600), Duration::from_millis(200));

pub(crate) struct Plan<'a> {
    pub(crate) program: &'a Path,
    /// The speed is compared with a cluster of this build, if any, and otherwise with a single node.
    pub(crate) before: Option<&'a Path>,
    pub(crate) rounds: u32,
    pub(crate) time: Duration,
    pub(crate) gigabytes: f64,
    pub(crate) minutes: u32,
}

struct Bench<'a> {
    plan: &'a Plan<'a>,
    servers: Servers,
    clusters: Cell<u32>,
}

type Part = (&'static str, fn(&mut Bench<'_>));

const PARTS: [Part; 10] = [
    ("speed", |bench| {
        bench.servers.database.grow_log();
        bench.speed();
    }),
    ("volume", |bench| bench.volume()),
    ("garbage", |bench| bench.garbage()),
    ("lifetimes", |bench| bench.lifetimes()),
    ("bill", |bench| bench.bill()),
    ("journal", |bench| bench.journal()),
    ("commits", |bench| bench.commits()),
    ("age", |bench| bench.age()),
    ("warming", |bench| bench.warming()),
    ("cold", |bench| bench.cold()),
];

pub(crate) fn run(plan: &Plan<'_>, only: Option<&str>) {
    let parts = chosen(&PARTS, only, |(name, _)| name);
    // The other parts do not depend on a standby, and take much longer with one.
    let needs_standby = parts.iter().any(|(name, _)| matches!(*name, "speed" | "journal"));
    let standby = if needs_standby { Standby::Synchronous } else { Standby::None };
    let mut bench = Bench { plan, servers: Servers::start(standby), clusters: Cell::new(0) };
    for (_, part) in parts {
        part(&mut bench);
    }
}

fn median(mut numbers: Vec<f64>) -> f64 {
    numbers.sort_by(f64::total_cmp);
    numbers[numbers.len() / 2]
}

/// Prints the medians of a cluster's and a single node's rates, and of their ratios.
fn compare(what: &str, rounds: &[(f64, f64)]) {
    let [cluster, single, ratio] = [|(it, _)| it, |(_, it)| it, |(cluster, single)| cluster / single]
        .map(|of: fn((f64, f64)) -> f64| median(rounds.iter().copied().map(of).collect()));
    figure(what, &format!("{cluster:.0} against {single:.0}: {ratio:.2}"));
}

fn metric(server: &Server, name: &str) -> f64 {
    server.metrics().expect("the broker's metrics")[name]
}

fn requests(server: &Server) -> f64 {
    let all = server.metrics().expect("the broker's metrics");
    all.iter()
        .filter(|(name, _)| name.starts_with("oncelog_cluster_bucket_requests_total"))
        .map(|(_, count)| count)
        .sum()
}

fn await_warm(follower: &Server) {
    WAIT.until("a warm follower", || metric(follower, "oncelog_cluster_warm") == 1.0);
}

/// Waits for a checkpoint that has everything written so far.
fn await_checkpoint(server: &Server) {
    let since = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs_f64();
    WAIT.until("a checkpoint", || metric(server, "oncelog_cluster_checkpoint_timestamp_seconds") > since);
}

fn folder_bytes(folder: &Path) -> u64 {
    let size = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => folder_bytes(&entry.path()),
        found => found.map_or(0, |metadata| metadata.len()),
    };
    std::fs::read_dir(folder).unwrap().flatten().map(size).sum()
}

/// Stops the broker and removes its directory. Returns how long the next one takes to serve, and to store a record.
fn start_empty(server: &mut Server) -> (Duration, Duration) {
    assert!(server.terminate().success());
    std::fs::remove_dir_all(server.dir().join("data")).unwrap();
    crate::restart::settle(server);
    let began = now();
    server.start_again();
    let serves = began.elapsed();
    assert_eq!(server.connect().produce(TOPIC, 0, None, &Batch::plain(1)).code, 0, "Produce");
    (serves, began.elapsed())
}

impl Bench<'_> {
    fn database(&self) -> String {
        format!("bench_{}", self.clusters.get())
    }

    fn url(&self, hosts: &str) -> String {
        format!("postgres://oncelog:{}@{hosts}/{}", Postgres::PASSWORD, self.database())
    }

    fn create_database(&self) {
        self.clusters.set(self.clusters.get() + 1);
        self.servers.database.primary.sql(&format!("CREATE DATABASE {} OWNER oncelog", self.database()));
    }

    /// Starts the broker of a new cluster.
    fn cluster(&self, settings: &[&str]) -> Server {
        self.create_database();
        self.member(self.plan.program, settings)
    }

    /// Starts a broker of the newest cluster.
    fn member(&self, program: &Path, settings: &[&str]) -> Server {
        let (name, Servers { database, bucket, .. }) = (self.database(), &self.servers);
        let url = self.url(&database.hosts());
        let own = [format!("cluster.database={url}"), format!("cluster.bucket={}/{name}", bucket.url())];
        let mut environment = bucket.environment();
        let is_folder = settings.iter().any(|setting| setting.starts_with("cluster.bucket=file:"));
        environment.retain(|_| !is_folder);
        let variables: Vec<(&str, &str)> = environment.iter().map(|(name, value)| (*name, value.as_str())).collect();
        let trial: &[&str] = if database.standby.is_none() { &["cluster.database_replication=none"] } else { &[] };
        Server::among(program, &[&[own[0].as_str(), own[1].as_str()], trial, settings].concat(), &variables)
    }

    fn speed(&self) {
        let other = |settings: &[&str]| match self.plan.before {
            Some(before) => {
                self.create_database();
                self.member(before, settings)
            }
            None => Server::of(self.plan.program, &[]),
        };
        let name = self.plan.before.map_or("a single node".into(), Path::to_string_lossy);
        heading(&format!("cluster mode against {name}, in turns"));
        let (&Plan { rounds, time, .. }, bulk) = (self.plan, Bulk::new());
        for producers in [1, 16, 64] {
            let rate = |server: Server| transactions_per_second(&server, producers, time);
            let round = |_| {
                self.servers.database.recycle_log();
                (rate(self.cluster(&[])), rate(other(&[])))
            };
            let rates: Vec<_> = (0..rounds).map(round).collect();
            compare(&format!("transactions a second, {producers} producers"), &rates);
        }
        let pair = [self.cluster(&[OFTEN, LONG_LEASE]), other(&[OFTEN, LONG_LEASE])];
        let rate = |took: Duration| f64::from(PARTITIONS) * 128.0 * BATCH_BYTES as f64 / 1e6 / took.as_secs_f64();
        let topics = pair.each_ref().map(|server| bulk.create(server, "bulk", &[]));
        let mut batches = 0..0;
        let mut written = Vec::new();
        for _ in 0..rounds {
            batches = batches.end..batches.end + 128;
            written.push(topics.each_ref().map(|topic| rate(topic.write(batches.clone()))).into());
        }
        compare("MB produced a second", &written);
        await_checkpoint(&pair[0]);
        crate::restart::settle(&pair[0]);
        let read = |_| topics.each_ref().map(|topic| rate(topic.read(batches.clone()))).into();
        compare("MB fetched from the cache a second", &(0..4 * rounds).map(read).collect::<Vec<_>>());
    }

    fn volume(&self) {
        heading(&format!("{} GiB through a cache of 2 GiB, with a memory limit of 256 MB", self.plan.gigabytes));
        let (mut server, bulk) =
            (self.cluster(&[CACHE, OFTEN, LONG_LEASE, "memory.limit_bytes=256000000"]), Bulk::new());
        let each = self.plan.gigabytes * f64::from(1 << 30) / BATCH_BYTES as f64 / f64::from(PARTITIONS);
        #[expect(clippy::cast_possible_truncation, reason = "it is a count of batches")]
        let (all, mut starts) = (each.ceil() as i64, Vec::new());
        let rate = |batches: i64, took: Duration| {
            format!(
                "{:.0} MB/s",
                f64::from(PARTITIONS) * batches as f64 * BATCH_BYTES as f64 / 1e6 / took.as_secs_f64()
            )
        };
        assert_eq!(server.connect().create_topic(TOPIC, 1), 0, "CreateTopics");
        bulk.create(&server, "bulk", &[]);
        for batches in [0..all / 10, all / 10..all] {
            let took = bulk.of(&server, "bulk").write(batches.clone());
            await_checkpoint(&server);
            let (peak, cache) = (peak_kib(server.pid()) << 10, folder_bytes(&server.dir().join("data")));
            let uploaded = metric(&server, "oncelog_cluster_uploaded_bytes_total");
            let count = batches.end - batches.start;
            let share = uploaded / (f64::from(PARTITIONS) * count as f64 * BATCH_BYTES as f64);
            figure(&format!("batches {batches:?} of each partition are written at"), &rate(count, took));
            figure("peak memory, local disk, uploaded per byte", &format!("{}, {}, {share:.2}", mib(peak), mib(cache)));
            let (serves, stores) = (0..5).map(|_| start_empty(&mut server)).min().unwrap();
            figure("a start on an empty disk: serves, stores a record", &format!("{}, {}", ms(serves), ms(stores)));
            starts.push(serves.as_secs_f64());
        }
        figure("a start with ten times the data takes", &format!("{:.2} times as long", starts[1] / starts[0]));
        figure(
            "all is read back from an empty disk, and is equal, at",
            &rate(all, bulk.of(&server, "bulk").read(0..all)),
        );
        let (peak, cache) = (peak_kib(server.pid()) << 10, folder_bytes(&server.dir().join("data")));
        figure("peak memory, local disk", &format!("{}, {}", mib(peak), mib(cache)));
    }

    /// The bucket is a folder here, so that its size is known without asking the broker.
    fn garbage(&self) {
        heading("the bucket after retention, compaction, a deletion and a history of one minute");
        let (folder, bulk) = (TempDir::new().unwrap(), Bulk::new());
        let bucket = format!("cluster.bucket=file://{}", folder.path().display());
        let checks = ["topics.retention_check_interval_ms=1000", "topics.compaction_check_interval_ms=1000"];
        let server = self.cluster(
            &[&[&bucket, LONG_LEASE, "cluster.checkpoint_interval_ms=500", "cluster.history_ms=60000"], &checks[..]]
                .concat(),
        );
        let segments = ("segment.bytes", "8000000");
        let topics = [
            bulk.create(&server, "kept", &[]),
            bulk.create(&server, "deleted", &[]),
            bulk.create(&server, "retained", &[segments, ("retention.bytes", "8000000")]),
            bulk.create(&server, "compacted", &[segments, ("cleanup.policy", "compact")]),
        ];
        // One batch for each partition and checkpoint, so that the topics share their objects.
        for batch in 0..40 {
            topics.iter().for_each(|topic| _ = topic.write(batch..batch + 1));
            std::thread::sleep(Duration::from_millis(500));
        }
        assert_eq!(server.connect().delete_topic("deleted"), 0, "DeleteTopics");
        let (began, mut peak) = (now(), 0);
        WAIT.until("three histories", || {
            peak = peak.max(folder_bytes(folder.path()));
            began.elapsed() > Duration::from_secs(180)
        });
        let topics = server.connect().log_dirs(4, None).results.remove(0).topics;
        let live: i64 = topics.iter().flat_map(|topic| &topic.partitions).map(|part| part.partition_size).sum();
        let (live, stored) = (live.cast_unsigned(), folder_bytes(folder.path()));
        figure("segments, bucket, its peak", &format!("{}, {}, {}", mib(live), mib(stored), mib(peak)));
        figure("stored for each live byte", &format!("{:.2}", stored as f64 / live as f64));
        bulk.of(&server, "kept").read(0..40);
    }

    fn journal(&self) {
        const RATE: u32 = 40;
        heading(&format!(
            "the database during {} minutes of {RATE} transactions of 10 KiB a second",
            self.plan.minutes
        ));
        let server = self.cluster(&[CACHE, LONG_LEASE]);
        assert_eq!(server.connect().create_topic(TOPIC, 6), 0, "CreateTopics");
        let (mut producer, began) = (Producer::new(&server, 0, 6), now());
        let size = format!("SELECT pg_database_size('{}')", self.database());
        let (seconds, mut peak, mut commits) = (self.plan.minutes * 60, 0, 0);
        for second in 1..=seconds {
            // The size follows the rate, so what a slow second has missed is not made up for.
            for _ in (0..RATE).take_while(|_| began.elapsed().as_secs() < second.into()) {
                producer.commit_anywhere();
                commits += 1;
            }
            std::thread::sleep(Duration::from_secs(second.into()).saturating_sub(began.elapsed()));
            if second % 5 == 0 {
                peak = peak.max(self.servers.database.primary.sql(&size).trim().parse().unwrap());
            }
            if second % 300 == 0 || second == seconds {
                let what = format!("largest size in the five minutes up to minute {}", second / 60);
                figure(&what, &format!("{}, after {commits} commits", mib(std::mem::take(&mut peak))));
            }
        }
    }
}
