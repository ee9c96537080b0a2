//! `oncelog cluster`: except for those in `lead`, these commands talk to the database and the bucket themselves, so they
//! work while no broker does.

mod agreement;
mod checks;
mod history;
pub(crate) mod lead;
mod moving;
mod replica;
mod restore;
mod retries;
mod status;

use std::io::{self, Write};
use std::path::Path;

use clap::{Args, Subcommand};

use oncelog_admin_api::client::AdminEndpoint;
use oncelog_clock::Clock;
use oncelog_cluster::{ClusterSetup, CommandProgress, timestamp};
use oncelog_config::Config;
use oncelog_server::BackEnds;
use oncelog_store::dir_lock::DirLock;
use oncelog_store::names::CACHE;
use oncelog_store::os_disk::create_private_dir;
use oncelog_tools::progress::ProgressLine;

use super::doctor::{DoctorError, Report};
pub(crate) use checks::check;
use moving::{Adopt, Export};
use restore::{Restore, Risks, run_leave};

/// The folder of a command's cache in `data_dir` has this name and the process id.
const CACHE_PREFIX: &str = "restore.";

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct Cluster {
    #[command(subcommand)]
    pub subcommand: Option<ClusterCommand>,
}

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Show the cluster's brokers, its journal in the database and its checkpoints in the bucket (default)
    Status {
        /// Print JSON
        #[arg(long, short = 'J')]
        json: bool,
    },
    /// Check that the database and the bucket can be used; exit 0 if they can
    Doctor,
    /// Move the leadership to another broker and wait until it leads; the old leader restarts as a follower
    Handover(lead::HandOver),
    /// Switch to a newer storage format once all brokers support it; afterwards only a restore can go back
    Upgrade(lead::ViaAdmin),
    /// List the points in time that `cluster restore --at` can restore
    History {
        /// Print JSON
        #[arg(long, short = 'J')]
        json: bool,
    },
    /// Show the age of the newest complete state in a replica of the bucket; exit 1 if that state is too old
    Replica(replica::Replica),
    /// Restore a cluster from its bucket, after the database was lost or the cluster was halted
    Restore(Restore),
    /// Halt the cluster and save the database's contents to the bucket, to prepare a move to another database
    Leave(Risks),
    /// Create a cluster from a single node's data, with all offsets, ids, groups, users and ACLs
    Adopt(Adopt),
    /// Write a backup of the cluster, from which a single node can start
    Export(Export),
}

/// Takes an admin port and the operator's name.
type AdminCommand = Box<dyn Fn(&AdminEndpoint, &str) -> Result<String, String>>;

impl Cluster {
    /// Returns the arguments and the work of a command that needs a running broker.
    pub(crate) fn via_admin(&self) -> Option<(&lead::ViaAdmin, AdminCommand)> {
        if let Some(ClusterCommand::Handover(lead::HandOver { to, via })) = &self.subcommand {
            let to = *to;
            return Some((via, Box::new(move |port, operator| lead::hand_over(port, operator, to))));
        }
        if let Some(ClusterCommand::Upgrade(args)) = &self.subcommand {
            Some((args, Box::new(lead::upgrade)))
        } else {
            None
        }
    }

    /// Runs any other command.
    pub(crate) fn run(&self, config: &Config, out: &mut (dyn Write + Send)) -> Result<(), DoctorError> {
        let text = match &self.subcommand {
            Some(ClusterCommand::Handover(_) | ClusterCommand::Upgrade(_)) => {
                Err("this needs an admin port".to_owned())
            }
            None => status::show(config, false),
            Some(ClusterCommand::Status { json }) => status::show(config, *json),
            Some(ClusterCommand::History { json }) => history::show(config, *json),
            Some(ClusterCommand::Replica(args)) => return args.run(config, out),
            Some(ClusterCommand::Restore(args)) => return args.run(config, out),
            Some(ClusterCommand::Leave(risks)) => run_leave(config, *risks),
            Some(ClusterCommand::Adopt(args)) => args.run(config),
            Some(ClusterCommand::Export(args)) => args.run(config),
            Some(ClusterCommand::Doctor) => {
                let mut report = Report::new(out);
                check(&config.cluster, &mut report);
                return report.finish();
            }
        };
        Ok(out.write_all(text.map_err(DoctorError::Problem)?.as_bytes())?)
    }
}

/// The command has a cache of its own, because a halted broker may be running in the same data directory.
fn with_cache<T>(
    config: &Config,
    work: impl FnOnce(&ClusterSetup, &dyn Fn(CommandProgress<'_>)) -> Result<T, String>,
) -> Result<T, String> {
    with_cache_of(BackEnds::of(&config.cluster)?, config, work)
}

fn with_cache_of<T>(
    back_ends: BackEnds,
    config: &Config,
    work: impl FnOnce(&ClusterSetup, &dyn Fn(CommandProgress<'_>)) -> Result<T, String>,
) -> Result<T, String> {
    let dir = config.data_dir.join(format!("{CACHE_PREFIX}{}", std::process::id()));
    let lock =
        create_private_dir(&config.data_dir).and_then(|()| create_private_dir(&dir)).and_then(|()| DirLock::take(&dir));
    let lock = lock.map_err(|error| {
        format!("{} cannot be created: {error}. Name a writable directory with --data-dir", dir.display())
    })?;
    remove_stale_caches(&config.data_dir);
    let clock = Clock::system();
    let display = ProgressLine::new(Clock::system());
    let show = |progress: CommandProgress<'_>| match progress {
        CommandProgress::Stage(text) => display.stage(text),
        CommandProgress::Bytes { doing, done, total } => {
            display.share(doing, done, total, &oncelog_tools::size::decimal(total))
        }
    };
    let outcome = back_ends.setup(config, &dir, &clock).and_then(|setup| work(&retries::waiting(setup), &show));
    drop(display);
    // NFS keeps a directory that has an open file.
    drop(lock);
    remove_cache(&dir);
    outcome
}

fn remove_cache(dir: &Path) {
    if let Err(error) = std::fs::remove_dir_all(dir) {
        drop(writeln!(io::stderr(), "{} is left behind: {error}", dir.display()));
    }
}

/// A command that is killed leaves its cache, and its lock is then free. A failure here only leaves it for longer.
fn remove_stale_caches(data_dir: &Path) {
    let is_cache = |name: &str| name.strip_prefix(CACHE_PREFIX).is_some_and(|pid| pid.parse::<u32>().is_ok());
    for entry in std::fs::read_dir(data_dir).into_iter().flatten().flatten() {
        let dir = entry.path();
        if entry.file_name().to_str().is_some_and(is_cache) && dir.join(CACHE).is_dir() && DirLock::take(&dir).is_ok() {
            remove_cache(&dir);
        }
    }
}
