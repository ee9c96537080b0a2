//! `oncelog run`: a temporary broker for one test suite. It runs in this process, so it cannot outlive it.

mod audits;
pub(crate) mod cleanup;
mod mishaps;

use std::ffi::{OsString, c_int};
use std::io::{self, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, ExitCode, ExitStatus};

use clap::Args;
use rustix::process::{Pid, Signal, getpgid, getpgrp, kill_process};
use serde::Serialize;
use signal_hook::consts::{SIGCHLD, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithRawSiginfo;

use oncelog_config::{Config, ConfigFlags, UNDER_RUN};
use oncelog_monitoring::probe_report;
use oncelog_server::RunningBroker;

use super::audit::RuleArgs;
use super::warn;
use cleanup::Cleanup;

/// The variables that every command gets. Our own commands read these names, so they reach this broker and not the one of
/// `oncelog.toml`.
const VARIABLES: [&str; 5] =
    ["ONCELOG_CLIENT_BOOTSTRAP", "ONCELOG_ADMIN__BIND", "ONCELOG_CONSOLE__BIND", "ONCELOG_DATA_DIR", UNDER_RUN];
const NO_CLIENT: &str = "no client connected to the temporary broker, except perhaps oncelog's own commands. Have the \
    tests read its address from ONCELOG_CLIENT_BOOTSTRAP, name their own variable with --env, or give --port 9092 if \
    that port is in their source.";
pub(super) const NOTHING_PROBED: &str = "the run fails, because no group was probed, so it has shown nothing. Give \
    --allow-untested if the tests send no offsets in a transaction.";
const PASSED_ON: [c_int; 6] = [SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2];
// These exit codes are those of a shell.
const NOT_EXECUTABLE: i32 = 126;
const NOT_FOUND: i32 = 127;
const SIGNALED: i32 = 128;

type Signals = SignalsInfo<WithRawSiginfo>;

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[expect(clippy::struct_excessive_bools, reason = "one field per flag")]
#[command(mut_arg("matching", |rule| rule.requires("chaos")))]
pub(crate) struct Run {
    /// Make each group abort one transaction, and fail if an application can lose input
    #[arg(long)]
    chaos: bool,
    /// With --chaos, leave this group alone; may be repeated
    #[arg(long = "exempt-group", value_name = "GROUP", requires = "chaos")]
    exempt_groups: Vec<String>,
    /// With --chaos, pass even if no group was probed, as in tests that only produce, or if an audit cannot verify one
    #[arg(long, requires = "chaos")]
    allow_untested: bool,
    /// With --chaos, pass even if a consumer has read aborted records
    #[arg(long, requires = "chaos")]
    allow_aborted_reads: bool,
    /// Pass even if an injected fault never fired
    #[arg(long)]
    allow_unfired_faults: bool,
    /// Fail if no client connects
    #[arg(long)]
    require_clients: bool,
    /// Serve clients at 127.0.0.1 on this port, such as 9092, instead of a free one
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,
    /// Also put the broker's address into this variable, such as SPRING_KAFKA_BOOTSTRAP_SERVERS; may be repeated
    #[arg(long = "env", value_name = "NAME", requires = "command", value_parser = variable_name)]
    address_variables: Vec<String>,
    /// The command to run. It finds the broker at ONCELOG_CLIENT_BOOTSTRAP and its admin port at ONCELOG_ADMIN__BIND.
    /// Without a command, the addresses are printed as JSON, and the broker runs until standard input closes
    #[arg(value_name = "COMMAND", trailing_var_arg = true)]
    command: Vec<OsString>,
    #[command(flatten)]
    rule: RuleArgs,
}

#[derive(Serialize)]
struct Addresses {
    bootstrap: String,
    admin: String,
    console: Option<String>,
    data_dir: String,
}

impl Addresses {
    fn of(config: &Config, running: &RunningBroker) -> Option<Self> {
        let (name, bound) = running.listening.first()?;
        Some(Self {
            bootstrap: config.listener(name)?.advertised.at(bound.port()).to_string(),
            admin: running.admin.to_string(),
            console: running.console.map(|address| address.to_string()),
            data_dir: config.data_dir.display().to_string(),
        })
    }
}

fn variable_name(name: &str) -> Result<String, &'static str> {
    if name.is_empty() || name.contains('=') {
        return Err("give only the variable's name; its value is the broker's address");
    }
    if VARIABLES.contains(&name) {
        return Err("oncelog run sets this variable anyway");
    }
    Ok(name.to_owned())
}

impl Run {
    pub(crate) fn with_port(&self, mut flags: ConfigFlags) -> ConfigFlags {
        if let Some(port) = self.port {
            flags.set.push((
                "listeners.external.bind".to_owned(),
                format!("127.0.0.1:{port}"),
                format!("--port {port}"),
            ));
        }
        flags
    }

    fn variables(&self, addresses: &Addresses) -> Vec<(&str, String)> {
        let Addresses { bootstrap, admin, console, data_dir } = addresses;
        let values =
            [bootstrap, admin, console.as_deref().unwrap_or("off"), data_dir, &self.address_variables.join("=")];
        let named = self.address_variables.iter().map(|name| (name.as_str(), bootstrap.clone()));
        VARIABLES.into_iter().zip(values.map(str::to_owned)).chain(named).collect()
    }

    /// Hands the broker to the test suite, and returns when the suite needs it no more.
    pub(crate) fn lend(
        &self,
        config: &Config,
        running: &RunningBroker,
        cleanup: &mut Cleanup,
    ) -> io::Result<ExitStatus> {
        let addresses = Addresses::of(config, running).ok_or_else(|| io::Error::other("the broker has no listener"))?;
        if self.chaos {
            let faults = running.broker.faults().ok_or_else(|| io::Error::other("--chaos needs faults.enabled"))?;
            faults.arm_probe(self.exempt_groups.iter().map(|group| group.as_str().into()).collect());
        }
        let mut signals = catch_signals()?;
        let Some((program, arguments)) = self.command.split_first() else {
            writeln!(io::stdout(), "{}", serde_json::to_string(&addresses)?)?;
            return wait_for_end_of_input(&mut signals);
        };
        signals.add_signal(SIGCHLD)?;
        let mut child = match Command::new(program).args(arguments).envs(self.variables(&addresses)).spawn() {
            Ok(child) => child,
            Err(error) => {
                warn(&format!("cannot run {}: {error}", program.display()));
                let code = if error.kind() == io::ErrorKind::NotFound { NOT_FOUND } else { NOT_EXECUTABLE };
                return Ok(ExitStatus::from_raw(code << 8));
            }
        };
        cleanup.watch(Some(&child));
        let status = wait_for_command(&mut child, &mut signals)?;
        cleanup.watch(None);
        Ok(status)
    }

    /// Says on standard error what the broker has seen, and returns the status of the whole run.
    pub(crate) async fn conclude(&self, config: &Config, running: &RunningBroker, status: ExitStatus) -> ExitStatus {
        let mut has_failed =
            mishaps::report(running, self.chaos && !self.allow_aborted_reads, !self.allow_unfired_faults).await;
        // A test may seed its topics with oncelog's commands, while its application connects elsewhere.
        let is_unused = !running.broker.has_had_application()
            && (self.require_clients || self.chaos || !running.broker.has_had_clients());
        if is_unused && (self.require_clients || status.success() && !self.command.is_empty()) {
            warn(NO_CLIENT);
            has_failed |= self.require_clients;
        }
        if self.chaos {
            if let Ok(Some(report)) = probe_report(&running.broker).await {
                report.lines().into_iter().for_each(warn);
                has_failed |= report.failed;
                has_failed |= audits::report(running, config, &self.rule.rule(), self.allow_untested).await;
                if !self.allow_untested && !report.has_probed() {
                    warn(NOTHING_PROBED);
                    has_failed = true;
                }
            } else {
                warn("the probe has no verdicts, because the broker has stopped");
                has_failed = true;
            }
        }
        if has_failed && status.success() { ExitStatus::from_raw(1 << 8) } else { status }
    }
}

/// Ends like the command. A shell goes on with its script after Ctrl-C, unless its child has died of that signal.
pub(crate) fn end_like(status: ExitStatus) -> io::Result<ExitCode> {
    if status.signal() == Some(SIGINT) {
        signal_hook::low_level::emulate_default_handler(SIGINT)?;
    }
    let code = status.code().or(status.signal().map(|signal| SIGNALED + signal));
    Ok(code.and_then(|code| u8::try_from(code).ok()).map_or(ExitCode::FAILURE, ExitCode::from))
}

/// A signal that is ignored, as under `nohup`, stays ignored, also for the command.
fn catch_signals() -> io::Result<Signals> {
    let status = procfs::process::Process::myself().and_then(|process| process.status()).map_err(io::Error::other)?;
    Signals::new(PASSED_ON.iter().filter(|signal| status.sigign & (1 << (*signal - 1)) == 0))
}

fn wait_for_end_of_input(signals: &mut Signals) -> io::Result<ExitStatus> {
    let waiting = signals.handle();
    std::thread::Builder::new().spawn(move || {
        if let Err(error) = io::copy(&mut io::stdin(), &mut io::sink()) {
            warn(&format!("cannot read standard input, so the broker stops: {error}"));
        }
        waiting.close();
    })?;
    signals.forever().next();
    Ok(ExitStatus::default())
}

fn wait_for_command(child: &mut Child, signals: &mut Signals) -> io::Result<ExitStatus> {
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(status);
        }
        for received in signals.wait() {
            // The terminal has sent it to our whole process group, and a second Ctrl-C would cut the command's teardown short.
            let is_typed = matches!(received.si_signo, SIGINT | SIGQUIT) && received.si_code == nix::libc::SI_KERNEL;
            let has_it = is_typed && getpgid(Some(Pid::from_child(child)))? == getpgrp();
            if has_it || received.si_signo == SIGCHLD {
                continue;
            }
            if let Some(signal) = Signal::from_named_raw(received.si_signo) {
                kill_process(Pid::from_child(child), signal)?;
            }
        }
    }
}
