//! The oncelog binary: arguments, configuration, run, exit code.

mod allocator;
mod cli;
#[cfg(target_env = "gnu")]
mod name_lookup;

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use oncelog_admin_api::client::AdminPort;
use oncelog_broker::telemetry;
use oncelog_config::{BuildFacts, Config, ConfigError, Environment, Flags, HostPort, LoadedConfig, hide_url_secrets};
use oncelog_server::Dependencies;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::cli::group::{Group, GroupCommand};
use crate::cli::run::{Run, cleanup, end_like};
use crate::cli::{Command, Credentials, backup, demo, dev_certs, doctor, fault, repair, txn, verify};

const BUILD: BuildFacts = BuildFacts { revision: env!("BUILT_FROM_REVISION"), rustc: env!("BUILT_WITH_RUSTC") };

/// How long shutdown waits for threads that are still reading files.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// Why the program ends with a code other than 0.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error("{0}")]
    Config(#[from] ConfigError),
    #[error("{0}")]
    Start(#[from] oncelog_server::StartError),
    #[error("not healthy: {0}")]
    Health(String),
    #[error("{0}")]
    Doctor(#[from] doctor::DoctorError),
    #[error("{0}")]
    Demo(#[from] demo::DemoError),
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

impl Failure {
    /// Whether the reader of standard output has gone, as `head` does when it has seen enough.
    fn is_reader_gone(&self) -> bool {
        let (Self::Output(error)
        | Self::Doctor(doctor::DoctorError::Output(error))
        | Self::Demo(demo::DemoError::System(error))
        | Self::Verify(verify::VerifyError::Output(error))) = self
        else {
            return false;
        };
        error.kind() == io::ErrorKind::BrokenPipe
    }
}

fn main() -> ExitCode {
    oncelog_payload::panics::end_process_on_panic();
    match run() {
        Ok(code) => code,
        Err(failure) if failure.is_reader_gone() => ExitCode::SUCCESS,
        Err(failure) => {
            // If standard error is closed, only the exit code can report it.
            let output = writeln!(io::stderr(), "oncelog: {}", hide_url_secrets(&failure.to_string()));
            let is_usage = matches!(
                failure,
                Failure::Config(_) | Failure::Audit(_) | Failure::Verify(verify::VerifyError::Denied(_))
            );
            if is_usage && output.is_ok() { ExitCode::from(2) } else { ExitCode::FAILURE }
        }
    }
}

fn run() -> Result<ExitCode, Failure> {
    #[cfg(target_env = "gnu")]
    name_lookup::avoid_host_modules()
        .map_err(|error| Failure::System(format!("cannot set up the lookup of host names: {error}")))?;
    let (command, flags) = cli::parse(std::env::args_os().skip(1))?;
    let done = match command {
        Command::Serve => {
            if let Err(error) = oncelog_server::restore_name() {
                drop(writeln!(io::stderr(), "oncelog: the process has another name since its restart: {error}"));
            }
            let loaded = load(&flags)?;
            if let Err(error) = allocator::fit_to(loaded.config.memory.limit_bytes) {
                drop(writeln!(io::stderr(), "oncelog: uses more memory than necessary: huge pages stay on: {error}"));
            }
            oncelog_server::register_signals()
                .map_err(|error| Failure::System(format!("cannot register signal handlers: {error}")))?;
            serve(loaded)
        }
        Command::Run(args) => return serve_temporarily(&args, flags),
        Command::RunCleanup => cleanup::run().map_err(Failure::Run),
        Command::Config => check_config(&load(&flags)?),
        Command::Healthcheck { admin, credentials } => {
            let port = match admin {
                Some(admin) => credentials.named_admin(&admin),
                None => credentials.local_port(&load(&flags)?.config),
            };
            let output = port.and_then(|port| port.check_ready()).map_err(Failure::Health)?;
            Ok(io::stdout().write_all(output.as_bytes())?)
        }
        Command::Txn(args) => {
            if let Some(txn::TxnCommand::History(history)) = &args.subcommand
                && let Some(printed) = history.print_records(&args)
            {
                return printed.map(|()| ExitCode::SUCCESS).map_err(Failure::System);
            }
            let (admin, operator) = admin(args.admin.as_ref(), &args.credentials, &flags)?;
            let is_change = args.subcommand.as_ref().is_some_and(txn::TxnCommand::is_change);
            // The variable may name another broker than the one that answers here.
            if is_change || cli::bootstrap_variable().is_some() {
                announce(args.admin.as_ref(), &admin);
            }
            print(txn::run(&args, &admin, &operator, &flags))
        }
        Command::Fault(args) => return run_fault(&args, &flags),
        Command::Clients(args) => {
            print(cli::clients::run(&args, &admin(args.admin.as_ref(), &args.credentials, &flags)?.0))
        }
        Command::ClientMetrics(args) => {
            let (admin, _) = admin(args.admin.as_ref(), &args.credentials, &flags)?;
            print(cli::client_metrics::run(&args, &admin))
        }
        Command::LogLevel(args) => {
            let (admin, operator) = admin(args.admin.as_ref(), &args.credentials, &flags)?;
            if args.level.is_some() {
                announce(args.admin.as_ref(), &admin);
            }
            print(cli::log_level::run(&args, &admin, &operator))
        }
        Command::Backup(args) => back_up(&args, &flags),
        Command::Restore(args) => {
            let data_dir = data_dir(args.data_dir.as_deref(), &flags)?;
            print(backup::restore(&args, &data_dir, &verify::read_all))
        }
        Command::MarkRestored(args) => print(backup::mark_restored(&args, &data_dir(args.dir.as_deref(), &flags)?)),
        Command::Import(args) => print(args.run(&load(&flags)?.config, &data_dir(args.dir.as_deref(), &flags)?)),
        Command::Produce(args) => print(args.run(args.registry(flags)?)),
        Command::Consume(args) => args.run(args.registry(flags)?).map_err(Failure::System),
        Command::Topic(args) => print(args.run()),
        Command::Group(Group { subcommand: Some(GroupCommand::Audit(audit)), broker, json }) => {
            let (output, code) = audit.run(&broker, json).map_err(Failure::Audit)?;
            return print_verdict(output, code.into());
        }
        Command::Group(args) => print(args.run()),
        Command::Trace(args) => print(args.run()),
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
        Command::Demo(args) => Ok(demo::run(&args, &mut io::stdout())?),
        Command::Verify(args) => Ok(verify::run(&args, &data_dir(args.dir.as_deref(), &flags)?, &mut io::stdout())?),
        Command::Repair(args) => Ok(repair::run(&args, &data_dir(args.dir.as_deref(), &flags)?, &mut io::stdout())?),
        Command::Completions(args) => Ok(io::stdout().write_all(&args.script())?),
        Command::Version => print(Ok(version())),
        Command::Help(text) => Ok(io::stdout().write_all(text.as_bytes())?),
    };
    done.map(|()| ExitCode::SUCCESS)
}

/// Between releases many programs have one version, and only the commit tells them apart.
fn version() -> String {
    let version = env!("CARGO_PKG_VERSION");
    if version.ends_with("-dev") {
        format!("oncelog {version} ({})\n", BUILD.revision)
    } else {
        format!("oncelog {version}\n")
    }
}

/// The settings are printed first, because they help to understand a refusal.
fn check_config(loaded: &LoadedConfig) -> Result<(), Failure> {
    print_config(loaded)?;
    Ok(oncelog_server::check(&loaded.config).map_err(|error| ConfigError(error.to_string()))?)
}

/// Returns the directory that the command names, or else the configured one.
fn data_dir(named: Option<&Path>, flags: &Flags) -> Result<PathBuf, ConfigError> {
    let configured = || cli::configured_data_dir(&load(flags)?.config, flags, Path::new(cli::PACKAGE_CONFIG));
    named.map_or_else(configured, |dir| Ok(dir.to_path_buf()))
}

fn run_fault(args: &fault::Fault, flags: &Flags) -> Result<ExitCode, Failure> {
    let (admin, operator) = admin(args.admin.as_ref(), &args.credentials, flags)?;
    if let Some(fault::FaultCommand::Verdicts { allow_untested }) = args.subcommand {
        let (output, code) = fault::verdicts(args, allow_untested, &admin).map_err(Failure::System)?;
        return print_verdict(output, code);
    }
    if !matches!(args.subcommand, None | Some(fault::FaultCommand::List)) {
        announce(args.admin.as_ref(), &admin);
    }
    print(fault::run(args, &admin, &operator)).map(|()| ExitCode::SUCCESS)
}

fn run_cluster(args: &cli::cluster::Cluster, flags: &Flags) -> Result<(), Failure> {
    if std::env::var_os(oncelog_config::UNDER_RUN).is_some() {
        let why = "the broker of `oncelog run` is a single node, so this command could only reach a real cluster";
        return Err(ConfigError(why.to_owned()).into());
    }
    let Some((via, run)) = args.via_admin() else { return Ok(args.run(&load(flags)?.config, &mut io::stdout())?) };
    let (admin, operator) = admin(via.admin.as_ref(), &via.credentials, flags)?;
    announce(via.admin.as_ref(), &admin);
    print(run(&admin, &operator))
}

fn back_up(args: &backup::Backup, flags: &Flags) -> Result<(), Failure> {
    // The broker reports its data directory. The configured one is a fallback.
    let data_dir = match (load(flags), &args.admin) {
        (Ok(loaded), _) => Some(loaded.config.data_dir),
        (Err(_), Some(_)) => None,
        (Err(error), None) => return Err(error.into()),
    };
    let (port, operator) = admin(args.admin.as_ref(), &args.credentials, flags)?;
    print(backup::backup(args, &backup::AdminAccess { port, operator }, data_dir.as_deref(), &verify::read_all))
}

/// Returns the admin port, from the argument or else the configuration, and the operator's name.
fn admin(named: Option<&HostPort>, credentials: &Credentials, flags: &Flags) -> Result<(AdminPort, String), Failure> {
    let admin = match named {
        Some(admin) => credentials.named_admin(admin),
        None => credentials.local_admin(&load(flags)?.config),
    };
    let admin = admin.map_err(Failure::System)?;
    let user = std::env::var("USER").unwrap_or_default();
    let user: String = user.chars().filter(|character| !character.is_control()).collect();
    Ok((admin, if user.trim().is_empty() { "oncelog".to_owned() } else { user }))
}

/// Call this before a change, so that one at the wrong broker does not go unnoticed.
fn announce(named: Option<&HostPort>, port: &AdminPort) {
    if named.is_none() {
        cli::warn(&format!(
            "using the admin port at {} (admin.bind); select another broker with --admin",
            port.address
        ));
    }
}

fn print(output: Result<String, String>) -> Result<(), Failure> {
    Ok(io::stdout().write_all(output.map_err(Failure::System)?.as_bytes())?)
}

/// The exit code is the result, so it holds even if nobody reads the output.
fn print_verdict(output: String, code: ExitCode) -> Result<ExitCode, Failure> {
    match print(Ok(output)) {
        Err(failure) if !failure.is_reader_gone() => Err(failure),
        Ok(()) | Err(_) => Ok(code),
    }
}

/// Raises the limit of open files to its maximum. Each connection and each segment being read needs one.
fn raise_open_files() {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit { current: limit.maximum, maximum: limit.maximum };
    match setrlimit(Resource::Nofile, raised) {
        Ok(()) => tracing::info!(from = limit.current, to = limit.maximum, "limit of open files"),
        Err(error) => tracing::warn!(limit = limit.current, %error, "cannot raise the limit of open files"),
    }
}

/// Logs the memory limit, its origin and its largest shares.
fn log_memory(loaded: &LoadedConfig) {
    let Config { memory, net, .. } = &loaded.config;
    let limit = loaded.values.iter().find(|setting| setting.key == "memory.limit_bytes");
    let from = limit.map(|setting| setting.origin.to_string()).unwrap_or_default();
    let mib = |bytes: usize| bytes >> 20;
    tracing::info!(
        limit_mib = memory.limit_bytes >> 20,
        from,
        requests_mib = mib(net.request_memory_bytes),
        answers_mib = mib(memory.answer_bytes),
        "memory limit of the broker"
    );
}

fn load(flags: &Flags) -> Result<LoadedConfig, ConfigError> {
    let mut loaded = Config::load(flags, &Environment::of_process())?;
    loaded.config.build = BUILD;
    Ok(loaded)
}

fn print_config(loaded: &LoadedConfig) -> io::Result<()> {
    let mut out = io::stdout().lock();
    for setting in &loaded.values {
        let value = if setting.value.is_empty() { "(not set)" } else { &setting.value };
        writeln!(out, "{:<38} {value:<24} {:<16} {}", setting.key, setting.origin.to_string(), setting.description)?;
    }
    loaded.notes.iter().try_for_each(|note| writeln!(out, "note: {note}"))
}

fn serve(loaded: LoadedConfig) -> Result<(), Failure> {
    let telemetry = telemetry::init(&loaded.config).map_err(Failure::System)?;
    for note in &loaded.notes {
        tracing::warn!("{note}");
    }
    if env!("BUILT_WITH_OPT_LEVEL") == "0" {
        tracing::warn!("this build is unoptimized: for production and for measuring, build it with --release");
    }
    warn_of_faults(&loaded.config);
    log_memory(&loaded);
    let runtime = runtime()?;
    let dependencies = Dependencies { traces: telemetry.traces(), ..Dependencies::real(&loaded.config) };
    let ended = runtime.block_on(oncelog_server::serve(loaded.config, dependencies));
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    telemetry.finish();
    Ok(ended?)
}

fn serve_temporarily(args: &Run, flags: Flags) -> Result<ExitCode, Failure> {
    let mut cleanup = cleanup::Cleanup::start().map_err(Failure::Run)?;
    let LoadedConfig { config, notes, .. } =
        load(&Flags { temporary_dir: Some(cleanup.dir.clone()), ..args.with_port(flags) })?;
    let telemetry = telemetry::init(&config).map_err(Failure::System)?;
    for note in &notes {
        tracing::warn!("{note}");
    }
    // Faults are what this broker is for, so they deserve a warning only if other machines can inject them.
    if !config.admin.bind.is_loopback() {
        warn_of_faults(&config);
    }
    let runtime = runtime()?;
    let dependencies = Dependencies {
        traces: telemetry.traces(),
        // A restart of this process would run the command a second time.
        on_broken: Box::new(|error| {
            tracing::error!(%error, "storage failed, so the temporary broker and its command are stopped");
            std::process::exit(1);
        }),
        ..Dependencies::real(&config)
    };
    let running = runtime.block_on(oncelog_server::start(config.clone(), dependencies))?;
    let status = args.lend(&config, &running, &mut cleanup);
    let status = status.map(|status| runtime.block_on(args.conclude(&running, status)));
    // The data is removed anyway, so this failure must not replace the result of the tests.
    if let Err(error) = runtime.block_on(running.stop()) {
        tracing::warn!(%error, "the temporary broker did not stop cleanly");
    }
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    telemetry.finish();
    drop(cleanup);
    status.and_then(end_like).map_err(Failure::Run)
}

fn warn_of_faults(config: &Config) {
    if config.faults.enabled {
        tracing::warn!(
            "faults.enabled: any client that reaches admin.bind can make this broker fail and delete all its data"
        );
    }
}

/// Prepares the process for serving clients.
fn runtime() -> Result<tokio::runtime::Runtime, Failure> {
    raise_open_files();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .thread_name("oncelog")
        .build()
        .map_err(|error| Failure::System(format!("the threads that serve clients cannot start: {error}")))?;
    runtime.spawn(allocator::return_free_memory());
    Ok(runtime)
}
