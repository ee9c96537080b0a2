//! Runs the broker as a child process.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream, ToSocketAddrs};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU16, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, getuid, kill_process};
use tempfile::TempDir;
use tokio::net::TcpSocket;

use crate::raw::Client;

/// How long a client may go without progress.
pub const PATIENCE: Duration = Duration::from_secs(20);
/// When a helper gives up. It only ends a test that hangs, so it allows for a very busy machine.
pub const DEADLINE: Duration = Duration::from_secs(60);
const WAIT: Wait = Wait { longest_pause: Duration::from_millis(50), ..Wait::new(DEADLINE, Duration::from_millis(2)) };

/// How many ports one lock covers.
const BLOCK_PORTS: u16 = 100;
/// How many blocks one process takes before it begins again. The integration tests need fewer than half of them.
const MAX_BLOCKS: usize = 20;

/// An ApiVersions v0 frame with a null client id.
const API_VERSIONS: &[u8] = &[0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0xff, 0xff];

#[expect(clippy::disallowed_methods, reason = "a test may look at the clock")]
pub fn now() -> Instant {
    Instant::now()
}

/// How long to poll for an event before a panic, and how often.
#[derive(Debug, Clone, Copy)]
pub struct Wait {
    pub patience: Duration,
    /// The pause between two polls is a fiftieth of the time waited so far, within these bounds.
    pub shortest_pause: Duration,
    pub longest_pause: Duration,
}

impl Wait {
    pub const fn new(patience: Duration, pause: Duration) -> Self {
        Self { patience, shortest_pause: pause, longest_pause: pause }
    }

    /// Polls until the closure returns a value.
    #[track_caller]
    pub fn eventually<T>(self, what: &str, mut look: impl FnMut() -> Option<T>) -> T {
        let began = now();
        loop {
            if let Some(seen) = look() {
                return seen;
            }
            assert!(began.elapsed() < self.patience, "{what}: not within {:?}", self.patience);
            std::thread::sleep((began.elapsed() / 50).clamp(self.shortest_pause, self.longest_pause));
        }
    }

    /// Polls until the condition holds.
    #[track_caller]
    pub fn until(self, what: &str, mut holds: impl FnMut() -> bool) {
        self.eventually(what, || holds().then_some(()));
    }
}

/// Polls until the closure returns a value. Panics after [`DEADLINE`].
#[track_caller]
pub fn eventually<T>(what: &str, look: impl FnMut() -> Option<T>) -> T {
    WAIT.eventually(what, look)
}

/// Polls until the condition holds. Panics after [`DEADLINE`].
#[track_caller]
pub fn until(what: &str, holds: impl FnMut() -> bool) {
    WAIT.until(what, holds);
}

/// Runs cases that mostly wait at the same time. Their threads have the test's name, on which its mode can depend.
pub fn side_by_side<T: Send>(cases: impl IntoIterator<Item = T>, run: impl Fn(T) + Sync) {
    let (name, run) = (std::thread::current().name().unwrap_or_default().to_owned(), &run);
    std::thread::scope(|scope| {
        for case in cases {
            std::thread::Builder::new().name(name.clone()).spawn_scoped(scope, move || run(case)).unwrap();
        }
    });
}

/// Returns a free port below the ephemeral range. Otherwise, while the broker is down, a reconnecting client could take
/// the port or connect to itself.
///
/// A port also looks free while its broker is down or has not started yet, so it must not come up again during a test.
pub fn free_port() -> u16 {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    static BLOCKS: [OnceLock<(u16, File)>; MAX_BLOCKS] = [const { OnceLock::new() }; MAX_BLOCKS];
    eventually("a free port", || {
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let block = &BLOCKS[usize::from(number / BLOCK_PORTS) % MAX_BLOCKS];
        let (first, _) = block.get_or_init(|| eventually("a free block of ports", lock_ports));
        let port = first + number % BLOCK_PORTS;
        // It must not listen. A process that another thread is starting would keep a copy, and with it the port.
        let probe = TcpSocket::new_v4().unwrap();
        probe.set_reuseaddr(true).unwrap();
        probe.bind(SocketAddr::from(([127, 0, 0, 1], port))).is_ok().then_some(port)
    })
}

/// Returns the first port of a block that no other process uses while the file is open. The suites in Python and shell
/// keep their locks in the same folder, and take lower ports.
fn lock_ports() -> Option<(u16, File)> {
    let locks = PathBuf::from(format!("/tmp/oncelog-locks-{}", getuid().as_raw()));
    std::fs::create_dir_all(&locks).unwrap();
    (20_000..32_000).step_by(BLOCK_PORTS.into()).find_map(|first| {
        let lock = File::create(locks.join(format!("ports-{first}"))).unwrap();
        lock.try_lock().is_ok().then_some((first, lock))
    })
}

/// Opens a connection whose reads fail after [`DEADLINE`].
pub fn connect(address: impl ToSocketAddrs) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(DEADLINE))?;
    Ok(stream)
}

/// The only setting that tests take from their environment, so that all of them can run with either placement of threads.
pub const OFFLOAD: &str = "ONCELOG_NET__OFFLOAD";

/// Builds a command that picks up no other settings from the environment or from a configuration file.
pub fn quiet(program: &Path, dir: &Path) -> Command {
    let mut command = Command::new(program);
    let means_something = |name: &str| ["ONCELOG_", "KAFKA_", "OTEL_"].iter().any(|front| name.starts_with(front));
    for (name, _) in std::env::vars().filter(|(name, _)| means_something(name) && name != OFFLOAD) {
        command.env_remove(name);
    }
    command.current_dir(dir).stdin(Stdio::null());
    command
}

/// The exit code and output of a finished process.
#[derive(Debug)]
pub struct Said {
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
    pub took: Duration,
}

/// Runs the command to completion.
pub fn run(command: &mut Command) -> Said {
    run_within(DEADLINE, command)
}

/// Like `run`, but kills the command only after `patience`.
pub fn run_within(patience: Duration, command: &mut Command) -> Said {
    let began = now();
    let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let Output { status, stdout, stderr } = output_within(patience, child);
    let text = |bytes| String::from_utf8(bytes).unwrap();
    Said { code: status.code(), stdout: text(stdout), stderr: text(stderr), took: began.elapsed() }
}

/// Like [`Child::wait_with_output`], but kills the process after [`DEADLINE`].
pub fn output_of(child: Child) -> Output {
    output_within(DEADLINE, child)
}

fn output_within(patience: Duration, mut child: Child) -> Output {
    drop(child.stdin.take());
    // A process that has filled a pipe cannot end until that pipe is read.
    let stdout = read_on_thread(child.stdout.take());
    let stderr = read_on_thread(child.stderr.take());
    let ended = catch_unwind(AssertUnwindSafe(|| {
        Wait { patience, ..WAIT }.eventually("its end", || child.try_wait().unwrap())
    }));
    let status = ended.unwrap_or_else(|_| {
        child.kill().unwrap();
        child.wait().unwrap()
    });
    // A process that it has started may keep the pipes open.
    until("the end of its output", || stdout.is_finished() && stderr.is_finished());
    Output { status, stdout: stdout.join().unwrap(), stderr: stderr.join().unwrap() }
}

fn read_on_thread(pipe: Option<impl Read + Send + 'static>) -> JoinHandle<Vec<u8>> {
    std::thread::spawn(move || {
        let mut bytes = Vec::new();
        if let Some(mut pipe) = pipe {
            pipe.read_to_end(&mut bytes).unwrap();
        }
        bytes
    })
}

/// A broker process that keeps its port across restarts. Dropping it kills the process.
pub struct Server {
    child: Child,
    command: Command,
    port: u16,
    dir: TempDir,
    /// The length of the log before the last start.
    earlier_log_bytes: usize,
}

impl Server {
    /// Starts `program` on a new temporary directory.
    pub fn of(program: &Path, settings: &[&str]) -> Self {
        Self::among(program, settings, &[])
    }

    /// Like `of`, with environment variables.
    pub fn among(program: &Path, settings: &[&str], variables: &[(&str, &str)]) -> Self {
        Self::on(TempDir::new().unwrap(), program, settings, variables)
    }

    /// Like `among`, on a directory that may already contain `data`.
    pub fn on(dir: TempDir, program: &Path, settings: &[&str], variables: &[(&str, &str)]) -> Self {
        let port = free_port();
        let mut command = quiet(program, dir.path());
        command.envs(variables.iter().copied());
        let own = [
            "data_dir=data".to_owned(),
            "admin.bind=127.0.0.1:0".to_owned(),
            format!("listeners.external.bind=127.0.0.1:{port}"),
            format!("listeners.external.advertised=127.0.0.1:{port}"),
        ];
        for setting in own.iter().map(String::as_str).chain(settings.iter().copied()) {
            command.args(["--set", setting]);
        }
        Self::run(command, dir, port)
    }

    /// Spawns the command and waits until it serves. It must listen on `port` and log to standard error.
    pub fn run(mut command: Command, dir: TempDir, port: u16) -> Self {
        let child = spawn(&mut command, dir.path());
        let mut server = Self { child, command, port, dir, earlier_log_bytes: 0 };
        server.wait_until_it_serves();
        server
    }

    fn wait_until_it_serves(&mut self) {
        eventually("a broker that serves", || {
            if let Some(status) = self.child.try_wait().unwrap() {
                panic!("the broker ended ({status}) and said:\n{}", self.log());
            }
            self.accepts().then_some(())
        });
    }

    /// On an empty directory the port opens before the broker serves. It closes a connection only once it has accepted it.
    fn accepts(&self) -> bool {
        let closed = connect(self.address()).and_then(|mut stream| {
            stream.shutdown(Shutdown::Write)?;
            stream.read_to_end(&mut Vec::new())
        });
        closed.is_ok()
    }

    pub fn address(&self) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.port))
    }

    pub fn connect(&self) -> Client {
        Client::connect(self.address())
    }

    /// Reconnects until the broker responds. Connecting is not enough, because an exiting process closes its sockets
    /// one by one.
    pub fn connect_again(&self) -> Client {
        eventually("a broker that serves again", || {
            let mut stream = connect(self.address()).ok()?;
            stream.write_all(API_VERSIONS).ok()?;
            stream.read_exact(&mut [0; 4]).ok()?;
            Some(self.connect())
        })
    }

    /// The parent of the broker's `data` directory.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Whether the broker is still running with this process id.
    pub fn is_same_process(&self, pid: u32) -> bool {
        self.child.id() == pid && Path::new(&format!("/proc/{pid}")).exists()
    }

    /// Returns the log output, including that from before restarts.
    pub fn log(&self) -> String {
        std::fs::read_to_string(log_path(self.dir.path())).unwrap()
    }

    /// Returns the admin address from the log, where it appears shortly after the broker starts serving. Each
    /// start has a port of its own.
    pub fn admin(&self) -> String {
        eventually("a line that says where the admin port is", || {
            let log = self.log();
            let (_, after) = log[self.earlier_log_bytes..].rsplit_once(" admin=")?;
            let (address, _) = after.split_once(char::is_whitespace)?;
            Some(address.to_owned())
        })
    }

    /// Fetches a page from the admin port. Returns `None` if the port does not respond.
    pub fn page(&self, path: &str) -> Option<String> {
        let admin = self.admin();
        match std::fs::read_to_string(self.dir().join("data/admin.token")) {
            Ok(token) => page_with(&admin, path, &format!("Authorization: Bearer {token}\r\n")),
            Err(_) => page(&admin, path),
        }
    }

    /// Returns all metric series by name and labels, or `None` if the admin port does not respond.
    pub fn metrics(&self) -> Option<BTreeMap<String, f64>> {
        self.page("/metrics").map(|text| series(&text))
    }

    /// Whether the last startup followed a clean shutdown.
    pub fn started_clean(&self) -> bool {
        let log = self.log();
        let (_, after) = log.rsplit_once(" clean=").expect("a line that says whether the end was clean");
        after.starts_with("true")
    }

    /// Sends SIGKILL.
    pub fn kill(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }

    /// Sends SIGTERM and waits for the process to exit.
    pub fn terminate(&mut self) -> ExitStatus {
        kill_process(Pid::from_child(&self.child), Signal::TERM).unwrap();
        self.end()
    }

    /// Waits for the process to exit.
    pub fn end(&mut self) -> ExitStatus {
        eventually("the end of the broker", || self.child.try_wait().unwrap())
    }

    /// Restarts the exited process and waits until it serves requests.
    pub fn start_again(&mut self) {
        self.spawn_again();
        self.wait_until_it_serves();
    }

    /// Like `start_again`, but returns false if the broker exits with an error message instead.
    pub fn start_unless_refused(&mut self) -> bool {
        self.spawn_again();
        eventually("a broker that serves or has refused to", || match self.child.try_wait().unwrap() {
            Some(status) => {
                assert!(status.code().is_some_and(|code| ![0, 101].contains(&code)), "the broker ended ({status})");
                Some(false)
            }
            None => self.accepts().then_some(true),
        })
    }

    /// Restarts the exited process without waiting.
    pub fn spawn_again(&mut self) {
        self.earlier_log_bytes = self.log().len();
        self.child = spawn(&mut self.command, self.dir.path());
    }
}

/// Fetches a page from an admin port. Returns `None` if the response is missing or incomplete.
pub fn page(admin: &str, path: &str) -> Option<String> {
    page_with(admin, path, "")
}

fn page_with(admin: &str, path: &str, headers: &str) -> Option<String> {
    let mut stream = connect(admin).ok()?;
    write!(stream, "GET {path} HTTP/1.1\r\nHost: a\r\n{headers}Connection: close\r\n\r\n").ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    let (head, body) = answer.split_once("\r\n\r\n")?;
    head.starts_with("HTTP/1.1 200").then(|| body.to_owned())
}

/// Parses Prometheus text into values by series.
pub fn series(text: &str) -> BTreeMap<String, f64> {
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    lines
        .map(|line| line.rsplit_once(' ').unwrap())
        .map(|(name, value)| (name.to_owned(), value.parse().unwrap()))
        .collect()
}

impl Drop for Server {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("the broker's log:\n{}", self.log());
        }
        if self.child.try_wait().unwrap().is_none() {
            self.kill();
        }
    }
}

fn log_path(dir: &Path) -> PathBuf {
    dir.join("log")
}

/// The child's standard input is a pipe, which closes when this process exits.
fn spawn(command: &mut Command, dir: &Path) -> Child {
    let log = File::options().create(true).append(true).open(log_path(dir)).unwrap();
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log).spawn().unwrap()
}

#[test]
fn a_port_on_which_nothing_listens_is_not_given_out_again() {
    let port = free_port();
    for _ in 0..3 * BLOCK_PORTS {
        assert_ne!(free_port(), port);
    }
}

#[test]
fn a_command_may_print_more_than_a_pipe_holds() {
    let said = run(Command::new("sh").args(["-c", "printf %2000000s out; printf %2000000s err >&2"]));
    assert_eq!((said.code, said.stdout.len(), said.stderr.len()), (Some(0), 2_000_000, 2_000_000));
}
