//! One scenario's cluster: two brokers behind one address, a database and a prefix in the bucket. `three.rs` makes
//! three brokers of them.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use oncelog_backends::bucket::{BucketSettings, S3KeySource, S3RequestOptions};
use oncelog_cluster::backend::BucketObjects;
use oncelog_test_support::servers::{Postgres, Seaweed, Servers, Standby};

use super::link::FaultyRelay;
use super::node::{FOLLOWS, Node};
use super::records::{self, Pairs};
use super::{Options, wait};
use crate::clients::{Mode, Run};
use crate::proxy::Proxy;
use crate::route::Route;

pub(super) const CACHE_BYTES: u32 = 32 << 20;
pub(super) const JOURNAL_BYTES: u32 = 24 << 20;
pub(super) const JOURNAL: &str =
    "(TABLE oncelog.journal_0 UNION ALL TABLE oncelog.journal_1 UNION ALL TABLE oncelog.journal_2) AS j";

/// The brokers' folders.
const NAMES: [&str; 4] = ["a", "b", "c", "d"];

pub(super) struct Cluster<'a> {
    pub(super) options: &'a Options,
    pub(super) servers: &'a Servers,
    /// It also names the database and the prefix.
    pub(super) name: &'static str,
    pub(super) nodes: Vec<Node>,
    /// It is never freed, because a client that hangs must not keep the other scenarios from their end.
    pub(super) run: &'static Run,
    pub(super) pairs: Pairs,
    /// One for each address that brokers advertise.
    pub(super) proxies: Vec<Proxy>,
}

impl<'a> Cluster<'a> {
    /// No broker runs yet.
    pub(super) fn new(options: &'a Options, servers: &'a Servers, name: &'static str) -> Self {
        let route = Route::to(&[]);
        let proxy = Proxy::start(options.seed, ([127, 0, 0, 1], 0).into(), route.clone()).unwrap();
        let nodes = [NAMES[0], NAMES[1]].map(|node| {
            let dir = options.dir.join(name).join(node);
            Node::new(&options.broker, &dir, &dir, proxy.address())
        });
        nodes.iter().rev().for_each(|node| route.prefer(node.process.address()));
        let run = Run::new(options.seed, Mode::Cluster, Route::to(&[proxy.address()]), route);
        let run = Box::leak(Box::new(Run { slack: if options.is_short { 6 } else { 1 }, ..run }));
        let (nodes, proxies) = (nodes.into(), vec![proxy]);
        let mut cluster = Self { options, servers, name, nodes, run, pairs: Pairs::new(run), proxies };
        cluster.administer(&format!("CREATE DATABASE \"{name}\" OWNER oncelog"));
        [0, 1].into_iter().for_each(|node| cluster.configure(node));
        cluster
    }

    /// Gives a broker the right settings, whatever was set before.
    pub(super) fn configure(&mut self, node: usize) {
        let settings = [
            ("DATABASE", self.url(&self.servers.database.hosts())),
            ("BUCKET", self.bucket_url()),
            ("LEASE_MS", self.lease().as_millis().to_string()),
            ("CHECKPOINT_INTERVAL_MS", "1000".to_owned()),
            ("HISTORY_MS", "60000".to_owned()),
            ("CACHE_BYTES", CACHE_BYTES.to_string()),
            ("JOURNAL_BYTES", JOURNAL_BYTES.to_string()),
        ];
        let process = &mut self.nodes[node].process;
        process.set("ONCELOG_CLUSTER__DATABASE_BYTES_PER_SECOND", "0");
        self.servers.bucket.environment().iter().for_each(|(name, value)| process.set(name, value));
        settings.iter().for_each(|(name, value)| process.set(&format!("ONCELOG_CLUSTER__{name}"), value));
    }

    /// Sets `ONCELOG_NAME` for all brokers.
    pub(super) fn set(&mut self, name: &str, value: &str) {
        self.nodes.iter_mut().for_each(|node| node.process.set(&format!("ONCELOG_{name}"), value));
    }

    /// The folder of a broker's log and data directory.
    pub(super) fn dir_of(&self, node: usize) -> PathBuf {
        self.options.dir.join(self.name).join(NAMES[node])
    }

    /// Gives the first broker a data directory in `dir`.
    pub(super) fn move_first(&mut self, dir: &Path) {
        let notes = self.dir_of(0);
        let old =
            std::mem::replace(&mut self.nodes[0], Node::new(&self.options.broker, dir, &notes, self.run.proxy.first()));
        self.run.broker.close();
        drop(old);
        self.nodes.iter().rev().for_each(|node| self.run.broker.prefer(node.process.address()));
        self.configure(0);
    }

    /// Chooses between the long and the short form.
    pub(super) fn long_or<T>(&self, long: T, short: T) -> T {
        if self.options.is_short { short } else { long }
    }

    /// A stall of this length changes the leader, which most scenarios do not expect. The long form has the default, and
    /// the short one may share its machine.
    pub(super) fn lease(&self) -> Duration {
        Duration::from_secs(self.long_or(2, 5))
    }

    pub(super) fn say(&self, text: &str) {
        eprintln!("   {}: {text}", self.name);
    }
}

/// The database and the bucket.
impl Cluster<'_> {
    pub(super) fn url(&self, hosts: &str) -> String {
        format!("postgres://oncelog:{}@{hosts}/{}", Postgres::PASSWORD, self.name)
    }

    fn bucket_url(&self) -> String {
        format!("s3://{}/{}", Seaweed::BUCKET, self.name)
    }

    #[track_caller]
    pub(super) fn sql(&self, sql: &str) -> String {
        self.servers.database.primary.sql_in(self.name, sql).unwrap()
    }

    /// Runs SQL outside the scenario's database.
    #[track_caller]
    pub(super) fn administer(&self, sql: &str) -> String {
        self.servers.database.primary.sql_in("postgres", sql).unwrap()
    }

    /// The numbers of the journal's first and last group.
    pub(super) fn journal(&self) -> (i64, i64) {
        let bounds = self.sql(&format!("SELECT min(number), max(number) FROM {JOURNAL}"));
        bounds.split_once('|').map(|(first, last)| (first.parse().unwrap(), last.parse().unwrap())).unwrap()
    }

    /// Moves both brokers to servers that the scenario may stop.
    pub(super) fn own_database(&mut self) -> Postgres {
        let database = Postgres::start(Standby::Synchronous);
        self.set("CLUSTER__DATABASE", &database.url());
        database
    }

    /// Puts a relay between the first broker and the database.
    pub(super) fn relay_database(&mut self) -> FaultyRelay {
        let relay = FaultyRelay::to(self.servers.database.primary.port());
        let url = self.url(&relay.host());
        self.nodes[0].process.set("ONCELOG_CLUSTER__DATABASE", &url);
        relay
    }

    /// Puts a relay between all brokers and the bucket.
    pub(super) fn relay_bucket(&mut self) -> FaultyRelay {
        let relay = FaultyRelay::to(self.servers.bucket.port());
        self.set("CLUSTER__BUCKET_ENDPOINT", &format!("http://{}", relay.host()));
        relay
    }

    /// Puts a relay between the first broker and the bucket.
    pub(super) fn relay_bucket_of_first(&mut self) -> FaultyRelay {
        let relay = FaultyRelay::to(self.servers.bucket.port());
        self.nodes[0].process.set("ONCELOG_CLUSTER__BUCKET_ENDPOINT", &format!("http://{}", relay.host()));
        relay
    }

    pub(super) fn objects(&self) -> Arc<dyn BucketObjects> {
        let (url, endpoint, variables) =
            (self.bucket_url(), self.servers.bucket.endpoint(), self.servers.bucket.environment());
        let env = &|name: &str| variables.iter().find(|(known, _)| *known == name).map(|(_, value)| value.clone());
        let settings = BucketSettings {
            url: &url,
            endpoint: Some(&endpoint),
            region: None,
            credentials: S3KeySource::Keys,
            keys_file: None,
            policy: S3RequestOptions::NONE,
            env,
        };
        oncelog_backends::bucket::open(&settings).unwrap()
    }
}

/// The brokers.
impl Cluster<'_> {
    /// Starts the first broker on an empty cluster, and commits a transaction.
    pub(super) fn start(&mut self) {
        self.lead(0);
        records::prepare(&mut crate::raw::Client::connect(self.nodes[0].process.address()));
        self.pairs.commit_one();
    }

    /// Like `start`, but that process keeps its connections through a stall of the database. A batch of [`records::Bulk`]
    /// whose answer is lost could not be sent again.
    pub(super) fn start_for_bulk(&mut self) {
        self.set("CLUSTER__LEASE_MS", "30000");
        self.start();
        self.set("CLUSTER__LEASE_MS", &self.lease().as_millis().to_string());
    }

    pub(super) fn start_both(&mut self) {
        self.start();
        self.follow(1);
    }

    /// Starts a broker, and waits until it leads.
    #[track_caller]
    pub(super) fn lead(&mut self, node: usize) {
        self.nodes[node].process.spawn();
        self.await_lead_of(node);
    }

    /// Starts a broker, and waits until it follows.
    #[track_caller]
    pub(super) fn follow(&mut self, node: usize) {
        self.nodes[node].process.spawn();
        self.nodes[node].await_unready(FOLLOWS);
    }

    #[track_caller]
    pub(super) fn await_lead_of(&mut self, node: usize) {
        self.nodes[node].await_ready();
        self.run.broker.prefer(self.nodes[node].process.address());
    }

    /// Waits until one broker is ready and the other, if it runs, follows. Returns the leader.
    #[track_caller]
    pub(super) fn leader(&mut self) -> usize {
        let mut leader = None;
        wait("a leader, and a follower if two brokers run", || {
            self.nodes
                .iter_mut()
                .filter(|node| node.process.is_started())
                .for_each(|node| node.process.runs().unwrap());
            let follows = |node: &Node| !node.process.is_started() || node.page("/readyz").contains(FOLLOWS);
            leader = (0..2).find(|node| self.nodes[*node].is_ready() && follows(&self.nodes[1 - node]));
            leader.is_some()
        });
        self.run.broker.prefer(self.nodes[leader.unwrap()].process.address());
        leader.unwrap()
    }

    /// Waits for a checkpoint whose cut is after this call. An idle leader would take none, so this writes a record.
    #[track_caller]
    #[expect(clippy::disallowed_methods, reason = "a checkpoint has the wall clock's time")]
    pub(super) fn checkpoint(&self, leader: usize) {
        let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap().as_secs_f64();
        assert_eq!(records::tick(self.run), 0);
        wait("a checkpoint", || {
            std::thread::sleep(Duration::from_millis(200));
            self.nodes[leader].metric("checkpoint_timestamp_seconds") > since
        });
    }
}

impl Drop for Cluster<'_> {
    fn drop(&mut self) {
        self.run.broker.close();
        for (name, node) in NAMES.iter().zip(&self.nodes).filter(|(_, node)| node.process.starts() > 0) {
            if std::thread::panicking() {
                let log = node.process.log();
                let last: Vec<_> = log.lines().skip(log.lines().count().saturating_sub(12)).collect();
                self.say(&format!(
                    "broker {name} says {:?}, and its log ends:\n{}",
                    node.page("/readyz"),
                    last.join("\n")
                ));
            }
        }
    }
}
