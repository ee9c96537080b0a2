//! Starts, signals and restarts the broker's process.

use std::fs::File;
use std::io::{ErrorKind, Read, Write};
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::child::{PATIENCE, now, quiet};

pub struct Broker {
    program: PathBuf,
    /// The parent of the broker's `data` directory.
    dir: PathBuf,
    /// The directory for the broker's log and process id. It stays writable when `dir` is full.
    notes: PathBuf,
    address: SocketAddr,
    /// The network namespace in which it runs, unless that is the suite's.
    namespace: Option<PathBuf>,
    advertised: SocketAddr,
    transaction_version: i16,
    /// These variables override the usual settings.
    variables: Vec<(String, String)>,
    /// How long a startup or a shutdown may take.
    pub patience: Duration,
    starts: u32,
    child: Option<Child>,
}

/// A failure of the broker's process.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Failed(String);

impl Failed {
    pub fn new(why: &str) -> Self {
        Self(why.to_owned())
    }
}

impl Broker {
    pub fn new(
        program: &Path,
        dir: &Path,
        notes: &Path,
        port: u16,
        advertised: SocketAddr,
        transaction_version: i16,
    ) -> Self {
        let (program, dir, notes) = (program.to_owned(), dir.to_owned(), notes.to_owned());
        Self {
            program,
            dir,
            notes,
            address: SocketAddr::from(([127, 0, 0, 1], port)),
            namespace: None,
            advertised,
            transaction_version,
            variables: Vec::new(),
            patience: PATIENCE,
            starts: 0,
            child: None,
        }
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Later startups and commands run in this network namespace, and listen on this host.
    pub fn move_to(&mut self, namespace: PathBuf, host: IpAddr) {
        self.namespace = Some(namespace);
        self.address.set_ip(host);
    }

    /// Later startups and commands run this program.
    pub fn set_program(&mut self, program: &Path) {
        program.clone_into(&mut self.program);
    }

    pub fn starts(&self) -> u32 {
        self.starts
    }

    /// Sets a variable for later startups and commands.
    pub fn set(&mut self, name: &str, value: &str) {
        self.variables.push((name.to_owned(), value.to_owned()));
    }

    /// Takes back all variables whose names begin like this.
    pub fn unset(&mut self, start: &str) {
        self.variables.retain(|(name, _)| !name.starts_with(start));
    }

    pub fn data_dir(&self) -> PathBuf {
        self.dir.join("data")
    }

    /// The log of all startups.
    pub fn log(&self) -> String {
        std::fs::read_to_string(self.notes.join("broker.log")).unwrap()
    }

    pub fn program(&self) -> &Path {
        &self.program
    }

    /// The program with this broker's settings. Successive startups cycle through journal sizes.
    pub fn command(&self) -> Command {
        let mut command = quiet(self.namespace.as_ref().map_or(&self.program, |_| Path::new("nsenter")), &self.dir);
        if let Some(namespace) = &self.namespace {
            command.arg(format!("--net={}", namespace.display())).arg(&self.program);
        }
        // A developer's keys, endpoint or proxy must not lead a cluster's broker anywhere else.
        let leads_away = |name: &str| name.starts_with("AWS_") || name.to_lowercase().ends_with("_proxy");
        for (name, _) in std::env::vars().filter(|(name, _)| leads_away(name)) {
            command.env_remove(name);
        }
        let journal_bytes = match self.starts % 5 {
            0 => 0,
            1 | 3 => 256 << 10,
            _ => 64 << 20,
        };
        let settings = [
            ("DATA_DIR", self.data_dir().display().to_string()),
            ("ADMIN__BIND", "127.0.0.1:0".to_owned()),
            ("LISTENERS__EXTERNAL__BIND", self.address().to_string()),
            ("LISTENERS__EXTERNAL__ADVERTISED", self.advertised.to_string()),
            ("STORAGE__JOURNAL_BYTES", journal_bytes.to_string()),
            ("TOPICS__SEGMENT_BYTES", (1 << 20).to_string()),
            // The test's batches have old timestamps, and a full disk triggers retention immediately.
            ("TOPICS__RETENTION_MS", "-1".to_owned()),
            ("TRANSACTIONS__VERSION", self.transaction_version.to_string()),
            ("TOPICS__COMPACTION_CHECK_INTERVAL_MS", "200".to_owned()),
            ("TOPICS__RETENTION_CHECK_INTERVAL_MS", "500".to_owned()),
            ("GROUPS__CONSUMER_SESSION_TIMEOUT_MS", "3000".to_owned()),
            ("GROUPS__CONSUMER_HEARTBEAT_INTERVAL_MS", "300".to_owned()),
            ("GROUPS__MIN_SESSION_TIMEOUT_MS", "1000".to_owned()),
        ];
        for (name, value) in settings {
            command.env(format!("ONCELOG_{name}"), value);
        }
        command.envs(self.variables.iter().cloned());
        command
    }

    /// Starts the process without waiting.
    pub fn spawn(&mut self) {
        assert!(self.child.is_none(), "one broker at a time");
        self.starts += 1;
        let log = File::options().create(true).append(true).open(self.notes.join("broker.log")).unwrap();
        let child = self.run(&mut self.command(), log);
        let mut pid = File::create(self.notes.join("broker.pid")).unwrap();
        write!(pid, "{}", child.id()).unwrap();
        self.child = Some(child);
    }

    fn run(&self, command: &mut Command, log: File) -> Child {
        let child = command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log).spawn();
        child.unwrap_or_else(|error| panic!("{}: {error}", self.program.display()))
    }

    /// Waits until the broker responds to requests.
    pub fn serves(&mut self) -> Result<(), Failed> {
        let began = now();
        loop {
            self.runs()?;
            if is_answered(self.address()) {
                return Ok(());
            }
            if began.elapsed() > self.patience {
                return Err(Failed(format!("the broker does not serve within {:?}", self.patience)));
            }
            std::thread::sleep(Duration::from_millis(2));
        }
    }

    /// Whether it was started, and has not been seen to end.
    pub fn is_started(&self) -> bool {
        self.child.is_some()
    }

    /// Fails if the process has exited unexpectedly.
    pub fn runs(&mut self) -> Result<(), Failed> {
        match self.child.as_mut().unwrap().try_wait().unwrap() {
            None => Ok(()),
            Some(status) => {
                self.child = None;
                Err(Failed(format!("the broker ended by itself: {status}")))
            }
        }
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().unwrap();
            child.wait().unwrap();
        }
    }

    /// Sends SIGSTOP, and SIGCONT after `how_long`.
    pub fn freeze(&mut self, how_long: Duration) {
        self.signal(Signal::STOP);
        std::thread::sleep(how_long);
        self.signal(Signal::CONT);
    }

    /// Sends SIGTERM. Fails unless the process exits successfully in time.
    pub fn terminate(&mut self) -> Result<(), Failed> {
        self.signal(Signal::TERM);
        let mut child = self.child.take().unwrap();
        let began = now();
        while began.elapsed() < self.patience {
            match child.try_wait().unwrap() {
                Some(status) if status.success() => return Ok(()),
                Some(status) => return Err(Failed(format!("told to stop, the broker ended with {status}"))),
                None => std::thread::sleep(Duration::from_millis(2)),
            }
        }
        child.kill().unwrap();
        child.wait().unwrap();
        Err(Failed(format!("told to stop, the broker did not within {:?}", self.patience)))
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(self.child.as_ref().unwrap()), signal).unwrap();
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Returns whether the broker responds to ApiVersions.
fn is_answered(address: SocketAddr) -> bool {
    const ASKED: &[u8] = &[0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0xff, 0xff];
    let ask = || {
        let mut stream = TcpStream::connect(address)?;
        stream.set_read_timeout(Some(Duration::from_secs(2)))?;
        stream.write_all(ASKED)?;
        stream.read_exact(&mut [0; 4])
    };
    match ask() {
        Ok(()) => true,
        Err(error) => {
            let passing = [ErrorKind::ConnectionRefused, ErrorKind::ConnectionReset, ErrorKind::UnexpectedEof];
            let passing = passing.contains(&error.kind()) || error.kind() == ErrorKind::WouldBlock;
            assert!(passing || error.kind() == ErrorKind::BrokenPipe, "asking the broker: {error}");
            false
        }
    }
}
