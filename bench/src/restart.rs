//! Measures one startup on an existing data directory.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Mutex, Once};
use std::time::{Duration, Instant};

use crate::child::{Server, Wait, free_port, now};
use crate::figures::{figure, heading, mib, ms, peak_kib};
use crate::raw::Client;
use crate::raw::batch::Batch;
use crate::raw::data::Isolation::{ReadCommitted, ReadUncommitted};

/// The time limit for a startup.
const LIMIT: Duration = Duration::from_secs(300);
/// A short startup needs short pauses to be measured, and a long one must not be slowed by them.
const WAIT: Wait =
    Wait { patience: LIMIT, shortest_pause: Duration::from_micros(100), longest_pause: Duration::from_millis(1) };
/// The number of connections that fetch concurrently.
const READERS: usize = 8;
/// Returned while a partition or its topic is being opened.
const AGAIN: [i16; 3] = [3, 5, 6];

pub(crate) const TOPIC: &str = "t";

/// A broker whose process and directory are cleaned up even after a panic, which does not unwind in a release build.
pub(crate) struct Broker {
    pub(crate) server: Server,
    admin: u16,
}

/// The process to kill and the directory to remove after a panic.
static OURS: Mutex<Option<(u32, std::path::PathBuf)>> = Mutex::new(None);

/// Flushes the file system, so that a measurement does not pay for what was written or deleted before it.
pub(crate) fn settle(server: &Server) {
    rustix::fs::syncfs(std::fs::File::open(server.dir()).unwrap()).unwrap();
}

impl Broker {
    pub(crate) fn of(program: &std::path::Path) -> Self {
        let broker = Self::quiet(program);
        figure("directory", &broker.server.dir().display().to_string());
        broker
    }

    /// Starts a broker and prints nothing.
    pub(crate) fn quiet(program: &std::path::Path) -> Self {
        static HOOK: Once = Once::new();
        HOOK.call_once(Self::clear_up_on_panic);
        let admin = free_port();
        let bind = format!("admin.bind=127.0.0.1:{admin}");
        let broker = Self { server: Server::of(program, &[bind.as_str()]), admin };
        broker.remember();
        broker
    }

    fn clear_up_on_panic() {
        let before = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |why| {
            before(why);
            // The lock keeps another panicking thread from ending the process before the cleanup is done.
            let mut ours = OURS.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
            if let Some((pid, dir)) = ours.take() {
                let pid = i32::try_from(pid).ok().and_then(rustix::process::Pid::from_raw);
                let killed = pid.map(|pid| rustix::process::kill_process(pid, rustix::process::Signal::KILL));
                let removed = std::fs::remove_dir_all(&dir);
                figure("ended and removed", &format!("{killed:?}, {removed:?}"));
            }
            std::process::exit(1);
        }));
    }

    pub(crate) fn settle(&self) {
        settle(&self.server);
    }

    /// Restarts the exited broker and waits until its port is open. Returns the time of the spawn.
    pub(crate) fn listen(&mut self) -> Instant {
        let began = now();
        self.server.spawn_again();
        self.remember();
        let address = self.server.address();
        WAIT.eventually("listening", || TcpStream::connect(address).ok());
        began
    }

    fn remember(&self) {
        *OURS.lock().unwrap() = Some((self.server.pid(), self.server.dir().to_path_buf()));
    }

    /// Sends SIGTERM and prints how long the shutdown took.
    pub(crate) fn stop(&mut self) {
        let began = now();
        let status = self.server.terminate();
        assert!(status.success(), "{status}");
        figure("SIGTERM to the end", &ms(began.elapsed()));
    }

    /// Starts the broker and prints the measurements.
    pub(crate) fn start(&mut self, what: &str, partitions: i32) {
        heading(what);
        let began = self.listen();
        figure("spawn to listening", &ms(began.elapsed()));
        WAIT.eventually("ready", || self.page("/readyz").filter(|page| page.starts_with("HTTP/1.1 200")));
        figure("spawn to readiness 200", &ms(began.elapsed()));
        figure("peak memory (VmHWM) until ready", &mib(peak_kib(self.server.pid()) << 10));
        figure("verified until ready", &mib(self.verified()));
        let mut client = self.server.connect();
        let produced = WAIT.eventually("a batch taken", || {
            let answer = client.produce(TOPIC, 0, None, &Batch::plain(1));
            accepted(answer.code, "Produce").then_some(answer)
        });
        figure("spawn to first accepted produce", &ms(began.elapsed()));
        figure("its offset", &produced.base_offset.to_string());
        let first = fetch_all(self, partitions, began);
        figure("spawn to first fetch", &ms(first));
        figure("spawn to a fetch of every partition", &ms(began.elapsed()));
        figure("verified until then", &mib(self.verified()));
        figure("peak memory until then", &mib(peak_kib(self.server.pid()) << 10));
    }

    /// Returns the number of log bytes that the broker has verified since startup.
    fn verified(&self) -> u64 {
        let page = self.page("/metrics").unwrap_or_default();
        let line = page.lines().find_map(|line| line.strip_prefix("oncelog_log_verified_bytes_total "));
        line.and_then(|number| number.parse().ok()).unwrap_or(0)
    }

    fn page(&self, path: &str) -> Option<String> {
        let mut stream = TcpStream::connect(("127.0.0.1", self.admin)).ok()?;
        stream.set_read_timeout(Some(Duration::from_secs(10))).ok()?;
        stream.write_all(format!("GET {path} HTTP/1.1\r\nhost: bench\r\nconnection: close\r\n\r\n").as_bytes()).ok()?;
        let mut page = String::new();
        stream.read_to_string(&mut page).ok()?;
        Some(page)
    }

    /// Reads all committed records and returns the number of bytes.
    pub(crate) fn read_everything(&self, partitions: i32) -> u64 {
        let began = now();
        let next = AtomicI32::new(0);
        let bytes = std::thread::scope(|scope| {
            let threads: Vec<_> = (0..READERS).map(|_| scope.spawn(|| self.read_some(&next, partitions))).collect();
            threads.into_iter().map(|thread| thread.join().unwrap()).sum()
        });
        let rate = u64::try_from(u128::from(bytes) * 1000 / began.elapsed().as_millis().max(1)).unwrap();
        figure("read back, read_committed", &format!("{} in {}, {}/s", mib(bytes), ms(began.elapsed()), mib(rate)));
        figure("peak memory after reading", &mib(peak_kib(self.server.pid()) << 10));
        bytes
    }

    fn read_some(&self, next: &AtomicI32, partitions: i32) -> u64 {
        let mut client = self.server.connect();
        let mut bytes = 0;
        loop {
            let part = next.fetch_add(1, Ordering::Relaxed);
            if part >= partitions {
                return bytes;
            }
            let mut offset = 0;
            loop {
                let fetched = client.fetch(TOPIC, part, offset, ReadCommitted);
                assert_eq!(fetched.code, 0, "Fetch of partition {part} at {offset}");
                let Some(next) = next_offset(&fetched.records) else { break };
                assert!(next > offset, "partition {part} goes on at {offset}");
                bytes += u64::try_from(fetched.records.len()).unwrap();
                offset = next;
            }
        }
    }

    /// Returns each partition's high watermark.
    pub(crate) fn ends(&self, partitions: i32) -> Vec<i64> {
        let mut client = self.server.connect();
        let end = |part| client.list_offsets(TOPIC, part, crate::raw::data::LATEST, ReadUncommitted).1;
        (0..partitions).map(end).collect()
    }
}

impl Drop for Broker {
    /// Dropping the server kills its process and removes its directory, so the panic hook no longer has to.
    fn drop(&mut self) {
        *OURS.lock().unwrap() = None;
    }
}

/// Returns whether the code means success. Panics on an error that is not transient.
fn accepted(code: i16, what: &str) -> bool {
    assert!(code == 0 || AGAIN.contains(&code), "{what}: error {code}");
    code == 0
}

/// Fetches once from the start of each partition. Returns the time until the first successful response.
fn fetch_all(broker: &Broker, partitions: i32, began: Instant) -> Duration {
    let next = AtomicI32::new(0);
    let one = || {
        let mut client = broker.server.connect();
        let mut first: Option<Duration> = None;
        loop {
            let part = next.fetch_add(1, Ordering::Relaxed);
            if part >= partitions {
                return first;
            }
            fetch_one(&mut client, part);
            first.get_or_insert(began.elapsed());
        }
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..READERS).map(|_| scope.spawn(one)).collect();
        threads.into_iter().filter_map(|thread| thread.join().unwrap()).min().unwrap_or_default()
    })
}

fn fetch_one(client: &mut Client, part: i32) {
    WAIT.eventually("a fetch", || accepted(client.fetch(TOPIC, part, 0, ReadCommitted).code, "Fetch").then_some(()));
}

/// Returns the offset after the last complete batch.
fn next_offset(mut records: &[u8]) -> Option<i64> {
    let mut next = None;
    while let (Some(base), Some(length)) = (records.first_chunk::<8>(), records.get(8..12)) {
        let size = usize::try_from(i32::from_be_bytes(length.try_into().unwrap())).unwrap() + 12;
        let Some(delta) = records.get(23..27).filter(|_| size <= records.len()) else { break };
        next = Some(i64::from_be_bytes(*base) + i64::from(i32::from_be_bytes(delta.try_into().unwrap())) + 1);
        records = &records[size..];
    }
    next
}
