//! `oncelog cluster adopt` and `export` move a single node's data into a cluster, and out of one.

use std::io;
use std::path::{Path, PathBuf};

use clap::Args;

use oncelog_clock::Clock;
use oncelog_cluster::{CommandProgress, NodeAdoption, adopt, export};
use oncelog_config::Config;
use oncelog_engine::log::loss::RestoreLossNote;
use oncelog_server::BackEnds;
use oncelog_store::StoreError;
use oncelog_store::dir_lock::{self, DirLock};
use oncelog_store::disk::Disk;
use oncelog_store::journal::is_kept_file;
use oncelog_store::log::is_partition;
use oncelog_store::meta::{MetaOrigin, MetaReplica};
use oncelog_store::names::{META, META_WAL, partition_file};
use oncelog_store::os_disk::OsDisk;
use oncelog_store::restored::{self, RestoreCompleteness};
use oncelog_store::unfinished::refuse_unfinished_copy;
use oncelog_tools::{backup, size, verify};

use super::{timestamp, with_cache, with_cache_of};
use crate::storage::GapFlags;
use crate::values;

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of the command")]
pub(crate) struct Adopt {
    /// The data directory of a single node that was shut down cleanly, or a backup; it is only read
    #[arg(value_name = "DIR")]
    pub dir: PathBuf,
    /// Leave the cluster halted, so that a later `cluster adopt` uploads only what has changed
    #[arg(long)]
    pub draft: bool,
    /// Do not fence clients although DIR is a backup or a copy; use this only if nothing was acknowledged after it was
    /// taken
    #[arg(long = "final", conflicts_with_all = ["draft", "gap", "changelog"])]
    pub is_final: bool,
    #[command(flatten)]
    pub gaps: GapFlags,
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct Export {
    /// The directory to write the backup to; it must be empty or not exist
    #[arg(value_name = "TARGET")]
    pub target: PathBuf,
    /// Export the last saved state at or before TIME, such as 2026-03-01T12:00:00Z, instead of the current state
    #[arg(long, value_name = "TIME", value_parser = values::unix_ms)]
    pub at: Option<i64>,
}

impl Adopt {
    pub(super) fn run(&self, config: &Config) -> Result<String, String> {
        let root = self.dir.as_path();
        let label = self.dir.display();
        let failed = |error: io::Error| format!("{label}: {error}");
        verify::check_access(root).map_err(|error| error.to_string())?;
        let scratch = std::path::absolute(&config.data_dir).map_err(failed)?;
        if scratch.canonicalize().unwrap_or(scratch).starts_with(root.canonicalize().map_err(failed)?) {
            return Err(format!("data_dir is in {label}, which is only read: name another directory with --data-dir"));
        }
        let _lock = DirLock::take_shared(root).map_err(|error| match error.kind() == io::ErrorKind::WouldBlock {
            true => format!("{label} is in use by {}: stop it first, or adopt a backup", dir_lock::holder(root)),
            false => failed(error),
        })?;
        let disk = OsDisk::read_only(root).map_err(failed)?;
        let paths = partition_files(&disk, root).map_err(failed)?;
        self.gaps.options().check_changelogs(root)?;
        let note = self.note(&disk).map_err(|error| format!("{label}: {error}"))?;
        let back_ends = BackEnds::for_new_cluster(&config.cluster)?;
        let (id, adopted, completeness) = with_cache_of(back_ends, config, |setup, progress| {
            progress(CommandProgress::Stage("verifying the files"));
            let completeness = match check_source(&disk, root)? {
                Source::Backup | Source::Copy => backup::declared(self.is_final),
                Source::Restored => RestoreCompleteness::MayLackWrites,
                Source::StoppedNode => RestoreCompleteness::Final,
            };
            for name in [META, META_WAL].into_iter().filter(|name| root.join(name).exists()) {
                // A copy of the file's mode could be read-only.
                let mut copy = std::fs::File::create_new(setup.cache_root.join(name)).map_err(failed)?;
                std::fs::File::open(root.join(name))
                    .and_then(|mut from| io::copy(&mut from, &mut copy))
                    .map_err(failed)?;
            }
            let id = MetaReplica::adopt(&setup.cache_root).map_err(|error| error.to_string())?;
            let loss = (completeness == RestoreCompleteness::MayLackWrites).then_some(&note);
            let adoption = NodeAdoption { cluster_id: &id, disk: &disk, paths: &paths, is_draft: self.draft, loss };
            let adopted = adopt(setup, &adoption, progress).map_err(|error| error.to_string())?;
            Ok((id, adopted, completeness))
        })?;
        let bytes = size::decimal(adopted.bytes);
        let uploaded = size::decimal(adopted.bytes - adopted.reused_bytes);
        let next = if self.draft {
            "It is a draft, which no broker serves. Stop the single node, and adopt its directory without --draft."
                .to_owned()
        } else {
            let mut effect = backup::effect_on_clients(completeness).to_owned();
            if completeness == RestoreCompleteness::MayLackWrites {
                effect = format!("{effect}\n{}", backup::effect_on_offsets(note.size, note.certainty()));
            }
            format!("Start its brokers on an empty data_dir, and do not start the single node again. {effect}")
        };
        Ok(format!("Adopted {label} as cluster {id}: {bytes}, of which {uploaded} had to be uploaded. {next}\n"))
    }

    /// A directory that was restored has notes already. The flags take the place of those that its restore was given.
    fn note(&self, disk: &OsDisk) -> Result<RestoreLossNote, StoreError> {
        let mut note = self.gaps.options().note();
        match restored::notes(disk)?.as_slice() {
            [earlier] if self.gaps == GapFlags::default() => {
                note = RestoreLossNote { parts_end: None, ..earlier.clone() }
            }
            earlier => earlier.iter().for_each(|earlier| note.take_over(earlier)),
        }
        Ok(note)
    }
}

/// What is adopted.
enum Source {
    /// It lacks all that its node has stored since.
    Backup,
    /// A data directory that was put back, and on which no broker has fenced the clients yet.
    Restored,
    /// A copy of a stopped node's directory. That node may have run again.
    Copy,
    StoppedNode,
}

/// Only the files themselves are uploaded, so they must be sound and no journal may have more than they do.
fn check_source(disk: &OsDisk, root: &Path) -> Result<Source, String> {
    let label = root.display();
    refuse_unfinished_copy(root)?;
    let found = verify::inspect_meta(root, disk, &Clock::system()).map_err(|error| error.to_string())?;
    let is_backup = backup::is_backup(root) && !found.started;
    let damaged = |damage: Vec<String>, advice: &str| match damage.is_empty() {
        true => Ok(()),
        false => Err(format!("{label} is damaged, so {advice}:\n{}", damage.join("\n"))),
    };
    if is_backup {
        damaged(backup::differences(disk, root)?.into_iter().flatten().collect(), "take another backup")?;
    }
    let names = disk.list(Path::new("")).map_err(|error| format!("{label}: {error}"))?;
    if let Some(why) = found.refused {
        return Err(why);
    }
    if !is_backup && !found.boot.clean || names.iter().any(|name| is_kept_file(name)) {
        return Err(format!(
            "{label} needs a recovery: start a single node on it and stop it with SIGTERM, or adopt a backup"
        ));
    }
    damaged(verify::read_all(root)?.damage, "run `oncelog repair` first")?;
    Ok(if is_backup {
        Source::Backup
    } else if restored::is_marked(disk).map_err(|error| error.to_string())? {
        Source::Restored
    } else if found.birth == MetaOrigin::Copied {
        Source::Copy
    } else {
        Source::StoppedNode
    })
}

fn partition_files(disk: &OsDisk, root: &Path) -> io::Result<Vec<String>> {
    let mut paths = Vec::new();
    for dir in disk.list(Path::new(""))?.into_iter().filter(|name| is_partition(name) && root.join(name).is_dir()) {
        let names = disk.list(Path::new(&dir))?.into_iter().filter(|name| partition_file(name).is_some());
        paths.extend(names.map(|name| format!("{dir}/{name}")));
    }
    Ok(paths)
}

impl Export {
    pub(super) fn run(&self, config: &Config) -> Result<String, String> {
        let (exported, bytes) = with_cache(config, |setup, progress| {
            backup::create(&self.target, |to| {
                let exported = export(setup, self.at, to, progress).map_err(|error| error.to_string())?;
                progress(CommandProgress::Stage("verifying the files"));
                Ok(exported)
            })
        })?;
        Ok(format!(
            "{}: {} of cluster {} as of {}. It is an ordinary backup, which `oncelog restore` can restore for a \
             single node.\n",
            self.target.display(),
            size::decimal(bytes),
            exported.cluster_id,
            timestamp(exported.wall_ms),
        ))
    }
}
