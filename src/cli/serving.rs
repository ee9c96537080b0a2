//! Runs the broker in this process, for `oncelog serve` and `oncelog run`.

use std::io;
use std::process::ExitCode;
use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use oncelog_broker::telemetry;
use oncelog_config::{BuildFacts, Config, ConfigError, ConfigFlags, Environment, LoadedConfig};
use oncelog_server::BrokerDependencies;

use crate::dispatch::CommandFailure;
use crate::run::{Run, cleanup, end_like};
use crate::warn;

/// This is as long as the allocator keeps free memory while it is busy.
const RETURN_INTERVAL: Duration = Duration::from_secs(1);
/// How long shutdown waits for threads that are still reading files.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// What only the program's own crate has: the facts of its build, and its calls into C.
pub struct ProgramHooks {
    pub build: BuildFacts,
    pub is_optimized: bool,
    pub avoid_host_modules: fn() -> io::Result<()>,
    /// Its argument is the memory limit in bytes.
    pub fit_allocator: fn(i64) -> io::Result<()>,
    pub return_free_memory: fn(),
}

impl ProgramHooks {
    fn load(&self, flags: &ConfigFlags) -> Result<LoadedConfig, ConfigError> {
        let mut loaded = Config::load(flags, &Environment::of_process())?;
        loaded.config.build = self.build;
        Ok(loaded)
    }
}

pub(crate) fn serve(program: &ProgramHooks, flags: &ConfigFlags) -> Result<(), CommandFailure> {
    if let Err(error) = oncelog_server::restore_name() {
        warn(&format!("the process has another name since its restart: {error}"));
    }
    let loaded = program.load(flags)?;
    if let Err(error) = (program.fit_allocator)(loaded.config.memory.limit_bytes) {
        warn(&format!("uses more memory than necessary: huge pages stay on: {error}"));
    }
    oncelog_server::register_signals()
        .map_err(|error| CommandFailure::System(format!("cannot register signal handlers: {error}")))?;
    let telemetry = telemetry::init(&loaded.config).map_err(CommandFailure::System)?;
    for note in &loaded.notes {
        tracing::warn!("{note}");
    }
    if !program.is_optimized {
        tracing::warn!("this build is unoptimized: for production and for measuring, build it with --release");
    }
    warn_of_faults(&loaded.config);
    log_memory(&loaded);
    let runtime = runtime(program.return_free_memory)?;
    let dependencies = BrokerDependencies { traces: telemetry.traces(), ..BrokerDependencies::real(&loaded.config) };
    let ended = runtime.block_on(oncelog_server::serve(loaded.config, dependencies));
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    telemetry.finish();
    Ok(ended?)
}

pub(crate) fn serve_temporarily(
    program: &ProgramHooks,
    args: &Run,
    flags: ConfigFlags,
) -> Result<ExitCode, CommandFailure> {
    let mut cleanup = cleanup::Cleanup::start().map_err(CommandFailure::Run)?;
    let LoadedConfig { config, notes, .. } =
        program.load(&ConfigFlags { temporary_dir: Some(cleanup.dir.clone()), ..args.with_port(flags) })?;
    let telemetry = telemetry::init(&config).map_err(CommandFailure::System)?;
    for note in &notes {
        tracing::warn!("{note}");
    }
    // Faults are what this broker is for, so they deserve a warning only if other machines can inject them.
    if !config.admin.bind.is_loopback() {
        warn_of_faults(&config);
    }
    let runtime = runtime(program.return_free_memory)?;
    let dependencies = BrokerDependencies {
        traces: telemetry.traces(),
        // A restart of this process would run the command a second time.
        on_broken: Box::new(|error| {
            tracing::error!(%error, "storage failed, so the temporary broker and its command are stopped");
            std::process::exit(1);
        }),
        ..BrokerDependencies::real(&config)
    };
    let running = runtime.block_on(oncelog_server::start(config.clone(), dependencies))?;
    let status = args.lend(&config, &running, &mut cleanup);
    let status = status.map(|status| runtime.block_on(args.conclude(&config, &running, status)));
    // The data is removed anyway, so this failure must not replace the result of the tests.
    if let Err(error) = runtime.block_on(running.stop()) {
        tracing::warn!(%error, "the temporary broker did not stop cleanly");
    }
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    telemetry.finish();
    drop(cleanup);
    status.and_then(end_like).map_err(CommandFailure::Run)
}

fn warn_of_faults(config: &Config) {
    if config.faults.enabled {
        tracing::warn!(
            "faults.enabled: any client that reaches admin.bind can make this broker fail and delete all its data"
        );
    }
}

/// Prepares the process for serving clients.
fn runtime(return_free_memory: fn()) -> Result<tokio::runtime::Runtime, CommandFailure> {
    raise_open_files();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .thread_name("oncelog")
        .build()
        .map_err(|error| CommandFailure::System(format!("the threads that serve clients cannot start: {error}")))?;
    // The allocator has no thread of its own, so an idle broker would keep all that startup or the last request has freed.
    runtime.spawn(async move {
        loop {
            tokio::time::sleep(RETURN_INTERVAL).await;
            return_free_memory();
        }
    });
    Ok(runtime)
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
