//! Runs the command that the arguments name, and turns its result into output and an exit code.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use oncelog_admin_api::client::AdminEndpoint;
use oncelog_config::{Config, ConfigError, ConfigFlags, Environment, HostPort, LoadedConfig, hide_url_secrets};
use oncelog_demo::DemoError;
use oncelog_tools::{backup, repair, verify};

use crate::group::{Group, GroupCommand};
use crate::run::cleanup;
use crate::serving::{ProgramHooks, serve, serve_temporarily};
use crate::settings::{PACKAGE_CONFIG, configured_data_dir};
use crate::{Command, Credentials, dev_certs, doctor, fault, servers, storage, txn, warn};

/// Why the program ends with a code other than 0.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CommandFailure {
    #[error("{0}")]
    Config(#[from] ConfigError),
    #[error("{0}")]
    Start(#[from] oncelog_server::StartError),
    #[error("not healthy: {0}")]
    Health(String),
    #[error("{0}")]
    Doctor(#[from] doctor::DoctorError),
    #[error("{0}")]
    Demo(#[from] DemoError),
    #[error("{0}")]
    Verify(#[from] verify::VerifyError),
    /// The exit code 1 is that of a finding, so this has another.
    #[error("{0}")]
    Audit(String),
    #[error("{0}")]
    System(String),
    #[error("{0}")]
    Run(io::Error),
    #[error("cannot write to standard output: {0}")]
    Output(#[from] io::Error),
}

impl CommandFailure {
    /// Whether the reader of standard output has gone, as `head` does when it has seen enough.
    fn is_reader_gone(&self) -> bool {
        let (Self::Output(error)
        | Self::Doctor(doctor::DoctorError::Output(error))
        | Self::Demo(DemoError::System(error))
        | Self::Verify(verify::VerifyError::Output(error))) = self
        else {
            return false;
        };
        error.kind() == io::ErrorKind::BrokenPipe
    }
}

/// Call this before any thread starts.
pub fn main(program: &ProgramHooks) -> ExitCode {
    oncelog_payload::panics::end_process_on_panic();
    match run(program) {
        Ok(code) => code,
        Err(failure) if failure.is_reader_gone() => ExitCode::SUCCESS,
        Err(failure) => {
            // If standard error is closed, only the exit code can report it.
            let output = writeln!(io::stderr(), "oncelog: {}", hide_url_secrets(&failure.to_string()));
            let is_usage = matches!(
                failure,
                CommandFailure::Config(_)
                    | CommandFailure::Audit(_)
                    | CommandFailure::Verify(verify::VerifyError::Denied(_))
            );
            if is_usage && output.is_ok() { ExitCode::from(2) } else { ExitCode::FAILURE }
        }
    }
}

fn run(program: &ProgramHooks) -> Result<ExitCode, CommandFailure> {
    (program.avoid_host_modules)()
        .map_err(|error| CommandFailure::System(format!("cannot set up the lookup of host names: {error}")))?;
    let (command, flags) = crate::parse(std::env::args_os().skip(1))?;
    let done = match command {
        Command::Serve => serve(program, &flags),
        Command::Run(args) => return serve_temporarily(program, &args, flags),
        Command::RunCleanup => cleanup::run().map_err(CommandFailure::Run),
        Command::Config => check_config(&load(&flags)?),
        Command::Healthcheck { admin, credentials } => {
            let port = match admin {
                Some(admin) => credentials.named_admin(&admin),
                None => credentials.local_port(&load(&flags)?.config),
            };
            let output = port.and_then(|port| port.check_ready()).map_err(CommandFailure::Health)?;
            Ok(io::stdout().write_all(output.as_bytes())?)
        }
        Command::Txn(args) => {
            if let Some(txn::TxnCommand::History(history)) = &args.subcommand
                && let Some(printed) = history.print_records(&args)
            {
                return printed.map(|()| ExitCode::SUCCESS).map_err(CommandFailure::System);
            }
            let (admin, operator) = admin(args.admin.as_ref(), &args.credentials, &flags)?;
            let is_change = args.subcommand.as_ref().is_some_and(txn::TxnCommand::is_change);
            // The variable may name another broker than the one that answers here.
            if is_change || servers::variable().is_some() {
                announce(args.admin.as_ref(), &admin);
            }
            print(txn::run(&args, &admin, &operator, &flags))
        }
        Command::Fault(args) => return run_fault(&args, &flags),
        Command::Clients(args) => {
            print(crate::clients::run(&args, &admin(args.admin.as_ref(), &args.credentials, &flags)?.0))
        }
        Command::ClientMetrics(args) => {
            let (admin, _) = admin(args.admin.as_ref(), &args.credentials, &flags)?;
            print(crate::client_metrics::run(&args, &admin))
        }
        Command::LogLevel(args) => {
            let (admin, operator) = admin(args.admin.as_ref(), &args.credentials, &flags)?;
            if args.level.is_some() {
                announce(args.admin.as_ref(), &admin);
            }
            print(crate::log_level::run(&args, &admin, &operator))
        }
        Command::Backup(args) => back_up(&args, &flags),
        Command::Restore(args) => {
            let data_dir = data_dir(args.data_dir.as_deref(), &flags)?;
            print(backup::restore(&args.options(), &data_dir))
        }
        Command::MarkRestored(args) => {
            print(backup::mark_restored(&args.gaps.options(), &data_dir(args.dir.as_deref(), &flags)?))
        }
        Command::Import(args) => print(args.run(&load(&flags)?.config, &data_dir(args.dir.as_deref(), &flags)?)),
        Command::Produce(args) => print(args.run(args.registry(flags)?)),
        Command::Consume(args) => args.run(args.registry(flags)?).map_err(CommandFailure::System),
        Command::Topic(args) => print(args.run()),
        Command::Group(Group { subcommand: Some(GroupCommand::Audit(audit)), broker, json }) => {
            let (output, code) = audit.run(&broker, json, flags).map_err(CommandFailure::Audit)?;
            return print_verdict(output, code.into());
        }
        Command::Group(args) => print(args.run()),
        Command::Trace(args) => print(args.run(flags)),
        Command::User(args) => print(args.run()),
        Command::Acl(args) => print(args.run()),
        Command::Quota(args) => print(args.run()),
        Command::DevCerts(args) => {
            let config = Config { data_dir: data_dir(None, &flags)?, ..load(&flags)?.config };
            print(dev_certs::run(&config, &args.hosts))
        }
        Command::Doctor(args) => {
            let cluster = load(&flags).map(|loaded| loaded.config.cluster);
            Ok(doctor::run(&args, cluster.as_ref(), &mut io::stdout())?)
        }
        Command::Cluster(args) => run_cluster(&args, &flags),
        Command::Demo(args) => Ok(args.run(&mut io::stdout())?),
        Command::Verify(args) => {
            Ok(verify::run(&args.options(), &data_dir(args.dir.as_deref(), &flags)?, &mut io::stdout())?)
        }
        Command::Repair(args) => {
            Ok(repair::run(&args.options(), &data_dir(args.dir.as_deref(), &flags)?, &mut io::stdout())?)
        }
        Command::Completions(args) => Ok(io::stdout().write_all(&args.script())?),
        Command::Version => print(Ok(version(program.build.revision))),
        Command::Help(text) => Ok(io::stdout().write_all(text.as_bytes())?),
    };
    done.map(|()| ExitCode::SUCCESS)
}

/// Between releases many programs have one version, and only the commit tells them apart.
fn version(revision: &str) -> String {
    let version = env!("CARGO_PKG_VERSION");
    if version.ends_with("-dev") { format!("oncelog {version} ({revision})\n") } else { format!("oncelog {version}\n") }
}

/// The settings are printed first, because they help to understand a refusal.
fn check_config(loaded: &LoadedConfig) -> Result<(), CommandFailure> {
    print_config(loaded)?;
    Ok(oncelog_server::check(&loaded.config).map_err(|error| ConfigError(error.to_string()))?)
}

/// Returns the directory that the command names, or else the configured one.
fn data_dir(named: Option<&Path>, flags: &ConfigFlags) -> Result<PathBuf, ConfigError> {
    let configured = || configured_data_dir(&load(flags)?.config, flags, Path::new(PACKAGE_CONFIG));
    named.map_or_else(configured, |dir| Ok(dir.to_path_buf()))
}

fn run_fault(args: &fault::Fault, flags: &ConfigFlags) -> Result<ExitCode, CommandFailure> {
    let (admin, operator) = admin(args.admin.as_ref(), &args.credentials, flags)?;
    if let Some(fault::FaultCommand::Verdicts { allow_untested }) = args.subcommand {
        let (output, code) = fault::verdicts(args, allow_untested, &admin).map_err(CommandFailure::System)?;
        return print_verdict(output, code);
    }
    if !matches!(args.subcommand, None | Some(fault::FaultCommand::List)) {
        announce(args.admin.as_ref(), &admin);
    }
    print(fault::run(args, &admin, &operator)).map(|()| ExitCode::SUCCESS)
}

fn run_cluster(args: &crate::cluster::Cluster, flags: &ConfigFlags) -> Result<(), CommandFailure> {
    if std::env::var_os(oncelog_config::UNDER_RUN).is_some() {
        let why = "the broker of `oncelog run` is a single node, so this command could only reach a real cluster";
        return Err(ConfigError(why.to_owned()).into());
    }
    let Some((via, run)) = args.via_admin() else { return Ok(args.run(&load(flags)?.config, &mut io::stdout())?) };
    let (admin, operator) = admin(via.admin.as_ref(), &via.credentials, flags)?;
    announce(via.admin.as_ref(), &admin);
    print(run(&admin, &operator))
}

fn back_up(args: &storage::Backup, flags: &ConfigFlags) -> Result<(), CommandFailure> {
    // The broker reports its data directory. The configured one is a fallback.
    let data_dir = match (load(flags), &args.admin) {
        (Ok(loaded), _) => Some(loaded.config.data_dir),
        (Err(_), Some(_)) => None,
        (Err(error), None) => return Err(error.into()),
    };
    let (port, operator) = admin(args.admin.as_ref(), &args.credentials, flags)?;
    print(backup::backup(&args.options(), &backup::AdminAccess { port, operator }, data_dir.as_deref()))
}

/// Returns the admin port, from the argument or else the configuration, and the operator's name.
fn admin(
    named: Option<&HostPort>,
    credentials: &Credentials,
    flags: &ConfigFlags,
) -> Result<(AdminEndpoint, String), CommandFailure> {
    let admin = match named {
        Some(admin) => credentials.named_admin(admin),
        None => credentials.local_admin(&load(flags)?.config),
    };
    let admin = admin.map_err(CommandFailure::System)?;
    let user = std::env::var("USER").unwrap_or_default();
    let user: String = user.chars().filter(|character| !character.is_control()).collect();
    Ok((admin, if user.trim().is_empty() { "oncelog".to_owned() } else { user }))
}

/// Call this before a change, so that one at the wrong broker does not go unnoticed.
fn announce(named: Option<&HostPort>, port: &AdminEndpoint) {
    if named.is_none() {
        warn(&format!("using the admin port at {} (admin.bind); select another broker with --admin", port.address));
    }
}

fn print(output: Result<String, String>) -> Result<(), CommandFailure> {
    Ok(io::stdout().write_all(output.map_err(CommandFailure::System)?.as_bytes())?)
}

/// The exit code is the result, so it holds even if nobody reads the output.
fn print_verdict(output: String, code: ExitCode) -> Result<ExitCode, CommandFailure> {
    match print(Ok(output)) {
        Err(failure) if !failure.is_reader_gone() => Err(failure),
        Ok(()) | Err(_) => Ok(code),
    }
}

fn load(flags: &ConfigFlags) -> Result<LoadedConfig, ConfigError> {
    Config::load(flags, &Environment::of_process())
}

fn print_config(loaded: &LoadedConfig) -> io::Result<()> {
    let mut out = io::stdout().lock();
    for setting in &loaded.values {
        let value = if setting.value.is_empty() { "(not set)" } else { &setting.value };
        writeln!(out, "{:<38} {value:<24} {:<16} {}", setting.key, setting.origin.to_string(), setting.description)?;
    }
    loaded.notes.iter().try_for_each(|note| writeln!(out, "note: {note}"))
}
