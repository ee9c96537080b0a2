//! The process that cleans up after `oncelog run`, which cannot do so itself after SIGKILL.
//!
//! It creates the temporary directory and prints its path, so it can never be made to remove another one. Each line of
//! its input is the process id of the command, or empty once that has ended. The input ends when `oncelog run` does.

use std::fs::{self, DirBuilder};
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use nix::sys::signal::SigSet;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process};

use crate::warn;

/// Dropping it removes the directory.
pub(crate) struct Cleanup {
    process: Child,
    pub(crate) dir: PathBuf,
}

impl Cleanup {
    pub(crate) fn start() -> io::Result<Self> {
        let mut command = Command::new(std::env::current_exe()?);
        // In its own process group, it survives a test runner that kills ours.
        command.arg("run-cleanup").process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = command.spawn()?;
        match process.stdout.take().and_then(|output| BufReader::new(output).lines().next()) {
            Some(line) => Ok(Self { process, dir: line?.into() }),
            None => Err(io::Error::other("there is no temporary directory; TMPDIR says where it is created")),
        }
    }

    /// Names the command that is to be stopped if this process dies.
    pub(super) fn watch(&mut self, command: Option<&Child>) {
        let line = command.map_or_else(|| "\n".to_owned(), |command| format!("{}\n", command.id()));
        if let Some(input) = &mut self.process.stdin
            && let Err(error) = input.write_all(line.as_bytes())
        {
            warn(&format!("the process that cleans up has ended early: {error}"));
        }
    }
}

impl Drop for Cleanup {
    fn drop(&mut self) {
        // Waiting closes its input.
        let has_cleaned = self.process.wait().is_ok_and(|status| status.success());
        if !has_cleaned && let Err(error) = remove(&self.dir) {
            warn(&error.to_string());
        }
    }
}

/// Runs as the process that cleans up.
pub(crate) fn run() -> io::Result<()> {
    SigSet::all().thread_block()?;
    let parent = std::env::var_os("TMPDIR").filter(|parent| !parent.is_empty()).unwrap_or_else(|| "/tmp".into());
    let dir = std::path::absolute(parent)?.join(format!("oncelog-run-{}", uuid::Uuid::new_v4().simple()));
    // Such a path would arrive as that of another directory, which would then be used and removed.
    if dir.to_str().is_none_or(|path| path.contains(char::is_control)) {
        return Err(io::Error::other("TMPDIR must be UTF-8 without control characters"));
    }
    let created = DirBuilder::new().mode(0o700).create(&dir);
    created.map_err(|error| io::Error::other(format!("cannot create {}: {error}", dir.display())))?;
    let stopped = writeln!(io::stdout(), "{}", dir.display()).and_then(|()| stop_command_at_end_of_input());
    remove(&dir).and(stopped)
}

fn stop_command_at_end_of_input() -> io::Result<()> {
    let mut command = None;
    for line in io::stdin().lines() {
        command = line?.parse().ok().filter(|id| *id > 0).and_then(Pid::from_raw);
    }
    match command.map(|command| kill_process(command, Signal::TERM)) {
        None | Some(Ok(()) | Err(Errno::SRCH)) => Ok(()),
        Some(Err(error)) => Err(error.into()),
    }
}

fn remove(dir: &Path) -> io::Result<()> {
    fs::remove_dir_all(dir).map_err(|error| io::Error::other(format!("cannot remove {}: {error}", dir.display())))
}
