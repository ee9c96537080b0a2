//! Runs the broker in a container with a memory limit, or as a process with a configured limit.

use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use tempfile::TempDir;

use crate::child::{Server, eventually, free_port, run};

/// Short retention keeps a long run from filling the disk.
const SETTINGS: [&str; 3] =
    ["topics.segment_bytes=33554432", "topics.retention_bytes=268435456", "topics.retention_check_interval_ms=2000"];

/// The base image in which the broker's binary runs.
const IMAGE: &str = "debian:bookworm-slim";

enum Place {
    Container { name: String, _dir: TempDir },
    Process(Box<Server>),
}

/// A broker with a memory limit.
pub(crate) struct Host {
    place: Place,
    address: SocketAddr,
    limit_bytes: u64,
    watch: Watch,
}

impl Host {
    pub(crate) fn start(program: &Path, mib: u64, in_container: bool) -> Self {
        let limit_bytes = mib << 20;
        let (place, address, pid) = if in_container {
            container(program, mib)
        } else {
            let limit = format!("memory.limit_bytes={limit_bytes}");
            let server = Server::of(program, &[SETTINGS.as_slice(), &[&limit]].concat());
            let (address, pid) = (server.address(), server.pid());
            (Place::Process(Box::new(server)), address, pid)
        };
        Self { place, address, limit_bytes, watch: Watch::begin(pid) }
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the peak memory use, excluding the executable and cached files.
    pub(crate) fn peak_bytes(&self) -> u64 {
        self.watch.peak_bytes.load(Ordering::Relaxed)
    }

    /// Stops the broker and returns any problems.
    pub(crate) fn end(self) -> Vec<String> {
        let mut wrong = Vec::new();
        let peak = self.peak_bytes();
        if peak > self.limit_bytes {
            wrong.push(format!("it had {peak} bytes, {} are allowed", self.limit_bytes));
        }
        self.watch.end();
        match self.place {
            Place::Container { name, _dir } => {
                let lived = docker(&["inspect", "-f", "{{.State.Running}} {{.State.OOMKilled}}", &name]);
                if lived != "true false" {
                    let log = run(Command::new("docker").args(["logs", "--tail", "20", &name]));
                    wrong.push(format!("running and killed for its memory: {lived}\n{}{}", log.stdout, log.stderr));
                }
                docker(&["rm", "-f", &name]);
            }
            Place::Process(mut server) => {
                if !server.is_same_process(server.pid()) {
                    wrong.push(format!("it ended:\n{}", server.log()));
                } else if !server.terminate().success() {
                    wrong.push(format!("it did not end well:\n{}", server.log()));
                }
            }
        }
        wrong
    }
}

fn container(program: &Path, mib: u64) -> (Place, SocketAddr, u32) {
    let (dir, port) = (TempDir::new().unwrap(), free_port());
    let name = format!("oncelog-memory-{}-{mib}", std::process::id());
    let (memory, swap) = (format!("--memory={mib}m"), format!("--memory-swap={mib}m"));
    let (program, data) = (format!("{}:/oncelog:ro", program.display()), format!("{}:/data", dir.path().display()));
    let bind = format!("listeners.external.bind=127.0.0.1:{port}");
    let advertised = format!("listeners.external.advertised=127.0.0.1:{port}");
    let mut words =
        vec!["run", "-d", "--name", &name, "--network", "host", &memory, &swap, "-v", &program, "-v", &data];
    words.extend([IMAGE, "/oncelog", "serve", "--data-dir", "/data"]);
    for setting in ["admin.bind=127.0.0.1:0", &bind, &advertised].into_iter().chain(SETTINGS) {
        words.extend(["--set", setting]);
    }
    docker(&words);
    let address = SocketAddr::from(([127, 0, 0, 1], port));
    eventually("a broker that serves", || TcpStream::connect(address).ok());
    let pid = docker(&["inspect", "-f", "{{.State.Pid}}", &name]).parse().unwrap();
    (Place::Container { name, _dir: dir }, address, pid)
}

fn docker(words: &[&str]) -> String {
    let said = run(Command::new("docker").args(words));
    assert_eq!(said.code, Some(0), "docker {words:?}: {}", said.stderr);
    said.stdout.trim().to_owned()
}

/// Samples a process's memory use.
struct Watch {
    peak_bytes: Arc<AtomicU64>,
    is_over: Arc<AtomicBool>,
    thread: JoinHandle<()>,
}

impl Watch {
    fn begin(pid: u32) -> Self {
        let (peak_bytes, is_over) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicBool::new(false)));
        let (peak, over) = (Arc::clone(&peak_bytes), Arc::clone(&is_over));
        let thread = std::thread::spawn(move || {
            while !over.load(Ordering::Relaxed) {
                let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
                let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:"));
                let kib = line.and_then(|line| line.trim().strip_suffix(" kB")?.parse::<u64>().ok());
                peak.fetch_max(kib.unwrap_or(0) << 10, Ordering::Relaxed);
                std::thread::sleep(Duration::from_millis(10));
            }
        });
        Self { peak_bytes, is_over, thread }
    }

    fn end(self) {
        self.is_over.store(true, Ordering::Relaxed);
        self.thread.join().unwrap();
    }
}
