//! The oncelog binary: arguments, configuration, run, exit code.

use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::process::ExitCode;
use std::time::Duration;

use oncelog::cli::{self, Command, Credentials, fault, txn};
use oncelog::config::{Config, ConfigError, Environment, Flags, HostPort, LoadedConfig};
use oncelog::http::admin_client::AdminPort;
use oncelog::http::probe;
use oncelog::server::Dependencies;
use oncelog::telemetry;
use oncelog::{backup, demo, dev_certs, doctor, server, verify};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Tells the allocator to give back what is free at once. It would keep it for a second, which comes to several times what
/// is in use.
const GIVE_BACK: [(&str, &str); 2] = [("MIMALLOC_PURGE_DELAY", "0"), ("MIMALLOC_ALLOW_THP", "0")];

/// With less memory than this, it is worth the time that giving back takes.
const LITTLE_MEMORY_BYTES: i64 = 2 << 30;

/// How long the end waits for threads that are still reading files.
const FAREWELL: Duration = Duration::from_secs(5);

/// Why the program ends with a code other than 0.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error("{0}")]
    Config(#[from] ConfigError),
    #[error("{0}")]
    Start(#[from] server::StartError),
    #[error("not healthy: {0}")]
    Health(String),
    #[error("{0}")]
    Doctor(#[from] doctor::DoctorError),
    #[error("{0}")]
    Demo(#[from] demo::DemoError),
    #[error("{0}")]
    Verify(#[from] verify::VerifyError),
    #[error("{0}")]
    System(String),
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
    match act() {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) if failure.is_reader_gone() => ExitCode::SUCCESS,
        Err(failure) => {
            // Nowhere is left to say that standard error is closed; the exit code still does.
            let said = writeln!(io::stderr(), "oncelog: {failure}");
            let is_usage = matches!(failure, Failure::Config(_) | Failure::Verify(verify::VerifyError::Denied(_)));
            if is_usage && said.is_ok() { ExitCode::from(2) } else { ExitCode::FAILURE }
        }
    }
}

fn act() -> Result<(), Failure> {
    let (command, flags) = cli::parse(std::env::args_os().skip(1))?;
    match command {
        Command::Serve => {
            let loaded = load(&flags)?;
            // Before signals are listened to: what came in between would be lost.
            spare_memory(loaded.config.memory.limit_bytes);
            server::register_signals()
                .map_err(|error| Failure::System(format!("signals cannot be listened to: {error}")))?;
            serve(loaded)
        }
        Command::Config => Ok(show(&load(&flags)?)?),
        Command::Healthcheck(credentials) => {
            let said = credentials
                .local_port(&load(&flags)?.config)
                .and_then(|port| probe::ready(&port))
                .map_err(Failure::Health)?;
            Ok(io::stdout().write_all(said.as_bytes())?)
        }
        Command::Txn(own) => {
            let (admin, operator) = admin(own.admin.as_ref(), &own.credentials, &flags)?;
            tell(txn::run(&own, &admin, &operator))
        }
        Command::Fault(own) => {
            let (admin, operator) = admin(own.admin.as_ref(), &own.credentials, &flags)?;
            tell(fault::run(&own, &admin, &operator))
        }
        Command::Backup(own) => back_up(&own, &flags),
        Command::Restore(own) => {
            let data_dir = own.data_dir.map_or_else(|| Ok(load(&flags)?.config.data_dir), Ok::<_, Failure>)?;
            let old = if own.replace { backup::OldData::Replace } else { backup::OldData::Keep };
            tell(backup::restore(&own.backup, &data_dir, old))
        }
        Command::Topic(own) => tell(own.run()),
        Command::Group(own) => tell(own.run()),
        Command::User(own) => tell(own.run()),
        Command::Acl(own) => tell(own.run()),
        Command::DevCerts(own) => tell(dev_certs::run(&load(&flags)?.config, &own.hosts)),
        Command::Doctor(own) => Ok(doctor::run(&own, &mut io::stdout())?),
        Command::Demo(own) => Ok(demo::run(&own, &mut io::stdout())?),
        Command::Verify(own) => {
            let root = match &own.dir {
                Some(dir) => dir.clone(),
                None => load(&flags)?.config.data_dir,
            };
            Ok(verify::run(&own, &root, &mut io::stdout())?)
        }
        Command::Completions(own) => Ok(io::stdout().write_all(&own.script())?),
        Command::Version => Ok(writeln!(io::stdout(), "oncelog {}", env!("CARGO_PKG_VERSION"))?),
        Command::Help(text) => Ok(io::stdout().write_all(text.as_bytes())?),
    }
}

fn back_up(own: &cli::Backup, flags: &Flags) -> Result<(), Failure> {
    // The broker says where its data are; this is where else they may be.
    let data_dir = match (load(flags), &own.admin) {
        (Ok(loaded), _) => Some(loaded.config.data_dir),
        (Err(_), Some(_)) => None,
        (Err(error), None) => return Err(error.into()),
    };
    let (port, operator) = admin(own.admin.as_ref(), &own.credentials, flags)?;
    tell(backup::backup(&own.target, &backup::AdminAccess { port, operator }, data_dir.as_deref()))
}

/// The admin port that is named, or the one that this configuration describes, and who asks there.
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

fn tell(said: Result<String, String>) -> Result<(), Failure> {
    Ok(io::stdout().write_all(said.map_err(Failure::System)?.as_bytes())?)
}

/// Lets the process have as many files open as it is allowed to: each segment that is read and each client takes one.
fn raise_open_files() {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit { current: limit.maximum, maximum: limit.maximum };
    match setrlimit(Resource::Nofile, raised) {
        Ok(()) => tracing::info!(from = limit.current, to = limit.maximum, "limit of open files"),
        Err(error) => tracing::warn!(limit = limit.current, %error, "the limit of open files stays"),
    }
}

/// The allocator reads its environment before `main`, so the process begins again with it. Whoever set one of these
/// knows better.
fn spare_memory(limit_bytes: i64) {
    let is_told = GIVE_BACK.iter().any(|(name, _)| std::env::var_os(name).is_some());
    if is_told || !(1..LITTLE_MEMORY_BYTES).contains(&limit_bytes) {
        return;
    }
    let (Ok(program), mut words) = (std::env::current_exe(), std::env::args_os()) else { return };
    let mut command = std::process::Command::new(program);
    if let Some(name) = words.next() {
        command.arg0(name);
    }
    // Comes back only where the system does not let it: the broker then works as it is.
    let error = command.args(words).envs(GIVE_BACK).exec();
    drop(writeln!(io::stderr(), "oncelog: takes more memory than it needs to: cannot begin anew: {error}"));
}

/// How much memory the broker may take, who says so, and what that makes of the largest shares.
fn say_memory(loaded: &LoadedConfig) {
    let Config { memory, net, .. } = &loaded.config;
    let limit = loaded.values.iter().find(|shown| shown.key == "memory.limit_bytes");
    let from = limit.map(|shown| shown.origin.to_string()).unwrap_or_default();
    let mib = |bytes: usize| bytes >> 20;
    tracing::info!(
        limit_mib = memory.limit_bytes >> 20,
        from,
        requests_mib = mib(net.request_memory_bytes),
        answers_mib = mib(memory.answer_bytes),
        "memory that the broker may take"
    );
}

fn load(flags: &Flags) -> Result<LoadedConfig, ConfigError> {
    Config::load(flags, &Environment::of_process())
}

fn show(loaded: &LoadedConfig) -> io::Result<()> {
    let mut out = io::stdout().lock();
    for shown in &loaded.values {
        let value = if shown.value.is_empty() { "(not set)" } else { &shown.value };
        writeln!(out, "{:<38} {value:<24} {:<16} {}", shown.key, shown.origin.to_string(), shown.description)?;
    }
    loaded.notes.iter().try_for_each(|note| writeln!(out, "note: {note}"))
}

fn serve(loaded: LoadedConfig) -> Result<(), Failure> {
    let telemetry = telemetry::init(&loaded.config).map_err(Failure::System)?;
    for note in &loaded.notes {
        tracing::warn!("{note}");
    }
    say_memory(&loaded);
    raise_open_files();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .thread_name("oncelog")
        .build()
        .map_err(|error| Failure::System(format!("the threads that serve clients cannot start: {error}")))?;
    let parts = Dependencies { traces: telemetry.traces(), ..Dependencies::real(&loaded.config) };
    let ended = runtime.block_on(server::serve(loaded.config, parts));
    runtime.shutdown_timeout(FAREWELL);
    telemetry.finish();
    Ok(ended?)
}
