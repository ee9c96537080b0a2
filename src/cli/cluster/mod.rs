//! `oncelog cluster`: these commands talk to the database and the bucket themselves, so they work while no broker does.

mod checks;
mod status;

use std::cell::Cell;
use std::io::{self, Write};

use clap::{Args, Subcommand};

use super::doctor::{DoctorError, Report};
use super::{size, values};
use crate::clock::Clock;
use crate::config::Config;
use crate::server::BackEnds;
use crate::store::StoreError;
use crate::store::cluster::{RestoreRequest, Setup, leave, restore};
pub(in crate::cli) use checks::check;

const PROGRESS_MS: i64 = 1_000;

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct Cluster {
    #[command(subcommand)]
    pub subcommand: Option<ClusterCommand>,
}

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum ClusterCommand {
    /// Show the leader, the journal and the checkpoints (default)
    Status {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Check that the database and the bucket can be used; exit 0 if they can
    Doctor,
    /// Start a new journal from the bucket, after the database was lost or the cluster was halted
    Restore(Restore),
    /// Halt the cluster and move all that its database has to the bucket, before a restore into another database
    Leave {
        /// Go on although objects are missing
        #[arg(long)]
        force: bool,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct Restore {
    /// Go back to the last checkpoint up to TIME, such as 2026-03-01T12:00:00Z, and leave out everything after it
    #[arg(long, value_name = "TIME", value_parser = values::unix_ms)]
    pub at: Option<i64>,
    /// Go on although the newest checkpoint is less than two minutes old, or objects are missing
    #[arg(long)]
    pub force: bool,
}

impl Cluster {
    pub fn run(&self, config: &Config, out: &mut (dyn Write + Send)) -> Result<(), DoctorError> {
        let text = match &self.subcommand {
            None => status::show(config, false),
            Some(ClusterCommand::Status { json }) => status::show(config, *json),
            Some(ClusterCommand::Restore(args)) => args.run(config),
            Some(ClusterCommand::Leave { force }) => run_leave(config, *force),
            Some(ClusterCommand::Doctor) => {
                let mut report = Report::new(out);
                check(&config.cluster, &mut report);
                return report.finish();
            }
        };
        Ok(out.write_all(text.map_err(DoctorError::Problem)?.as_bytes())?)
    }
}

fn timestamp(wall_ms: i64) -> String {
    jiff::Timestamp::from_millisecond(wall_ms).map_or_else(|_| wall_ms.to_string(), |time| format!("{time:.3}"))
}

type Step<T> = fn(&Setup, RestoreRequest, &dyn Fn(&str)) -> Result<T, StoreError>;

/// The command has a cache of its own, because a halted broker may be running in the same data directory.
fn with_cache<T>(config: &Config, args: &Restore, step: Step<T>) -> Result<T, String> {
    let back_ends = BackEnds::of(&config.cluster)?;
    let dir = config.data_dir.join(format!("restore.{}", std::process::id()));
    std::fs::create_dir_all(&dir).map_err(|error| format!("{} cannot be created: {error}", dir.display()))?;
    let (clock, shown) = (Clock::system(), Cell::new((0, String::new())));
    // A stage is shown at once, and its count once a second.
    let progress = |text: &str| {
        let (stage, (mono_ms, before)) = (text.split(':').next().unwrap_or_default().to_owned(), shown.take());
        let is_due = stage != before || clock.mono_ms() >= mono_ms + PROGRESS_MS;
        is_due.then(|| drop(writeln!(io::stderr(), "{text}")));
        shown.set((if is_due { clock.mono_ms() } else { mono_ms }, stage));
    };
    let request = RestoreRequest {
        at_wall_ms: args.at,
        force: args.force,
        lease_ms: config.cluster.lease_ms.unsigned_abs(),
        checkpoint_interval_ms: config.cluster.checkpoint_interval_ms,
    };
    let setup = back_ends.setup(config, &dir, &clock);
    let outcome = setup.and_then(|setup| step(&setup, request, &progress).map_err(|error| error.to_string()));
    if let Err(error) = std::fs::remove_dir_all(&dir) {
        drop(writeln!(io::stderr(), "{} is left behind: {error}", dir.display()));
    }
    outcome
}

fn run_leave(config: &Config, force: bool) -> Result<String, String> {
    let id = with_cache(config, &Restore { at: None, force }, leave)?;
    Ok(format!(
        "Cluster {id} is halted, and the bucket has all of it. Set cluster.database to an empty database, and run `oncelog \
         cluster restore --force`.\n"
    ))
}

impl Restore {
    fn run(&self, config: &Config) -> Result<String, String> {
        let restored = with_cache(config, self, restore)?;
        let extent = match restored.has_journal {
            true => "with all that the database still had".to_owned(),
            false => format!("as of {}", timestamp(restored.wall_ms)),
        };
        let lost = match restored.missing_objects {
            0 => String::new(),
            count => format!(" The bucket lacks {count} of its objects, whose records cannot be read."),
        };
        let undo = restored.undo_wall_ms.map(|at| format!(" To undo this, restore with --at {}.", timestamp(at)));
        let lost = lost + &undo.unwrap_or_default();
        let (id, bytes) = (restored.cluster_id, size::decimal(restored.live_bytes));
        Ok(format!(
            "Restored cluster {id} {extent}: {bytes}.{lost} Start its brokers; those that are waiting go on by themselves.\n"
        ))
    }
}
