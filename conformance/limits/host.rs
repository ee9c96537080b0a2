//! A broker in a cgroup, and a client that commits transactions beside the load.

#![expect(clippy::disallowed_methods, reason = "these files need not be durable")]

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use kafka_protocol::messages::MetadataRequest;
use parking_lot::Mutex;
use tempfile::TempDir;

use crate::child::{Server, eventually, now};
use crate::raw::Client;
use crate::raw::batch::{Batch, Pid};

const LIMIT_BYTES: u64 = 64 << 20;
/// The topic and the transactional id of the client that commits.
const WITNESS: &str = "witness";

const VARIABLES: [(&str, &str); 6] = [
    ("ONCELOG_LISTENERS__EXTERNAL__PROTOCOL", "SASL_PLAINTEXT"),
    ("ONCELOG_USERS", "admin:secret"),
    ("ONCELOG_ACL__ENABLED", "true"),
    ("ONCELOG_ACL__SUPER_USERS", "User:admin"),
    ("ONCELOG_GROUPS__INITIAL_REBALANCE_DELAY_MS", "0"),
    ("ONCELOG_GROUPS__CONSUMER_SESSION_TIMEOUT_MS", "600000"),
];

pub(crate) struct Host {
    server: Server,
    phase: Mutex<String>,
    _cgroup: Cgroup,
}

#[derive(Default)]
pub(crate) struct Figures {
    /// Without the program and cached files.
    pub(crate) peak_kib: u64,
    /// The longest transaction, and the phase in which it began.
    pub(crate) longest: (Duration, String),
}

struct Cgroup(PathBuf);

impl Cgroup {
    fn new() -> Self {
        let own = fs::read_to_string("/proc/self/cgroup").unwrap();
        let (parent, limit, swap) = match own.lines().find_map(|line| line.split_once(":memory:")) {
            Some((_, path)) => (format!("/sys/fs/cgroup/memory{path}"), "memory.limit_in_bytes", "memory.swappiness"),
            None => ("/sys/fs/cgroup".to_owned(), "memory.max", "memory.swap.max"),
        };
        let dir = Path::new(&parent).join(format!("oncelog-limits-{}", std::process::id()));
        fs::create_dir_all(&dir).unwrap_or_else(|error| panic!("{}: {error}; this suite needs root", dir.display()));
        fs::write(dir.join(limit), LIMIT_BYTES.to_string()).unwrap();
        if dir.join(swap).exists() {
            fs::write(dir.join(swap), "0").unwrap();
        }
        Self(dir)
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir(&self.0) {
            eprintln!("{} is left: {error}", self.0.display());
        }
    }
}

impl Host {
    pub(crate) fn start(program: &Path) -> Self {
        let (dir, cgroup) = (TempDir::new().unwrap(), Cgroup::new());
        let (launcher, procs) = (dir.path().join("launch"), cgroup.0.join("cgroup.procs"));
        fs::write(
            &launcher,
            format!("#!/bin/sh\necho $$ > '{}' && exec '{}' \"$@\"\n", procs.display(), program.display()),
        )
        .unwrap();
        fs::set_permissions(&launcher, fs::Permissions::from_mode(0o755)).unwrap();
        let host =
            Self { server: Server::on(dir, &launcher, &[], &VARIABLES), phase: Mutex::default(), _cgroup: cgroup };
        assert_eq!(host.connect().create_topic(WITNESS, 1), 0);
        assert!(host.server.log().contains("limit_mib=64"), "the broker does not see its limit");
        // Writing the reserve delays commits once, and has nothing to do with the load.
        eventually("the reserve", || host.server.log().contains("disk space reserved").then_some(()));
        host
    }

    pub(crate) fn connect(&self) -> Client {
        let mut client = self.server.connect();
        assert_eq!(client.sasl_handshake(1, "PLAIN").error_code, 0);
        assert_eq!(client.sasl_authenticate("\0admin\0secret").error_code, 0);
        client
    }

    /// Returns the ids of the topics of the load.
    pub(crate) fn topic_ids(&self) -> Vec<[u8; 16]> {
        let topics = self.connect().call(12, &MetadataRequest::default().with_topics(None)).topics.into_iter();
        topics
            .filter(|topic| topic.name.as_ref().is_some_and(|name| name.as_str() != WITNESS))
            .map(|topic| topic.topic_id.into_bytes())
            .collect()
    }

    /// Names what the load does from now on.
    pub(crate) fn enter(&self, phase: String) {
        *self.phase.lock() = phase;
    }

    /// Runs `load` beside transactions, of which at least one commits before it and one after it.
    pub(crate) fn watching(&self, load: impl FnOnce(&Self) + Send) -> Figures {
        let (mut client, is_over, mut figures) = (self.connect(), AtomicBool::new(false), Figures::default());
        let producer = client.owner(WITNESS);
        commit(&mut client, producer, 0);
        std::thread::scope(|scope| {
            let peak = scope.spawn(|| {
                let mut peak_kib = self.anonymous_kib();
                while !is_over.load(Ordering::Relaxed) {
                    peak_kib = peak_kib.max(self.anonymous_kib());
                    std::thread::sleep(Duration::from_millis(5));
                }
                peak_kib
            });
            let _ends_sampling = SetOnDrop(&is_over);
            let load = scope.spawn(|| load(self));
            for sequence in 1.. {
                let (is_last, phase, began) = (load.is_finished(), self.phase.lock().clone(), now());
                commit(&mut client, producer, sequence);
                figures.longest = (began.elapsed(), phase).max(std::mem::take(&mut figures.longest));
                if is_last {
                    break;
                }
                std::thread::sleep(Duration::from_millis(5));
            }
            is_over.store(true, Ordering::Relaxed);
            figures.peak_kib = peak.join().unwrap();
        });
        figures
    }

    fn anonymous_kib(&self) -> u64 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.server.pid())).unwrap_or_default();
        status
            .lines()
            .find_map(|line| line.strip_prefix("RssAnon:")?.trim().strip_suffix(" kB")?.parse().ok())
            .unwrap_or(0)
    }

    pub(crate) fn restart(&mut self) {
        self.enter("the restart".to_owned());
        self.server.kill();
        self.server.start_again();
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("it failed during {}", self.phase.lock());
        }
    }
}

struct SetOnDrop<'a>(&'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

fn commit(client: &mut Client, producer: Pid, sequence: i32) {
    assert_eq!(client.add_partitions(WITNESS, producer, &[(WITNESS, 0)]), [0]);
    assert_eq!(client.produce(WITNESS, 0, Some(WITNESS), &Batch::transactional(producer, sequence, 1)).code, 0);
    client.end_txn_surely(WITNESS, producer, true);
}
