//! A server's process, with the processes that it has started.

use std::fs::File;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process};

use crate::child::{now, output_of, run_within};

/// Servers start slowly on a machine that runs other suites too.
const START_PATIENCE: Duration = Duration::from_secs(90);
const COMMAND_PATIENCE: Duration = Duration::from_secs(600);

pub(super) struct Process {
    command: Command,
    log: PathBuf,
    /// Ends the server at once, as a crash would.
    end: Signal,
    child: Option<Child>,
}

impl Process {
    pub(super) fn new(command: Command, log: PathBuf, end: Signal) -> Self {
        Self { command, log, end, child: None }
    }

    pub(super) fn spawn(&mut self) {
        assert!(self.child.is_none(), "the server runs already");
        let log = File::options().create(true).append(true).open(&self.log).unwrap();
        self.child =
            Some(self.command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap());
    }

    /// Polls until `is_so`, and fails with the server's log if it ends or takes too long.
    pub(super) fn wait_until(&mut self, what: &str, mut is_so: impl FnMut() -> bool) {
        let began = now();
        while !is_so() {
            if let Some(status) = self.child.as_mut().and_then(|child| child.try_wait().unwrap()) {
                self.child = None;
                panic!("{what}: the server ended ({status}) and said:\n{}", self.log());
            }
            assert!(began.elapsed() < START_PATIENCE, "{what}: not in time; the server said:\n{}", self.log());
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    pub(super) fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// Signals the server first, so that a paused one starts no further process. PostgreSQL's children leave its process
    /// group, so they are found by their parent.
    pub(super) fn signal(&self, signal: Signal) {
        let Some(server) = self.child.as_ref().map(Pid::from_child) else { return };
        kill_process(server, signal).unwrap();
        for child in children(server) {
            assert!(matches!(kill_process(child, signal), Ok(()) | Err(Errno::SRCH)));
        }
    }

    /// Signals the server alone, and waits until it has ended.
    pub(super) fn end_with(&mut self, signal: Signal) {
        if let Some(child) = self.child.take() {
            kill_process(Pid::from_child(&child), signal).unwrap();
            output_of(child);
        }
    }

    pub(super) fn stop(&mut self) {
        self.signal(self.end);
        self.signal(Signal::CONT);
        if let Some(child) = self.child.take() {
            output_of(child);
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.stop();
    }
}

fn children(parent: Pid) -> Vec<Pid> {
    let child = |entry: std::fs::DirEntry| {
        let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
        let status = std::fs::read_to_string(entry.path().join("stat")).ok()?;
        let its_parent = status.rsplit_once(") ")?.1.split(' ').nth(1)?.parse().ok()?;
        (Pid::from_raw(its_parent) == Some(parent)).then_some(pid)
    };
    std::fs::read_dir("/proc").unwrap().flatten().filter_map(child).collect()
}

/// Returns the first of the folders, or else of those in `PATH`, that holds the program.
pub(super) fn folder_of(program: &str, folders: impl IntoIterator<Item = PathBuf>) -> PathBuf {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = folders.into_iter().chain(std::env::split_paths(&path)).find(|folder| folder.join(program).is_file());
    found.unwrap_or_else(|| panic!("the program {program} is missing: run conformance/back-ends/install"))
}

/// Runs a command to its end, and returns its output or its complaint.
pub(super) fn output(command: &mut Command) -> Result<String, String> {
    let said = run_within(COMMAND_PATIENCE, command.stdin(Stdio::null()));
    if said.code == Some(0) { Ok(said.stdout.trim().to_owned()) } else { Err(said.stderr.trim().to_owned()) }
}
