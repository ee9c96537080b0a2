//! `oncelog verify` reads a whole data directory and reports damage. Only `--accept-copy` changes the directory.

mod access;
mod overlay;
mod report;
mod transactions;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::backup::differences;
use crate::cli::Verify;
use crate::clock::Clock;
use crate::engine::PartitionId;
use crate::engine::catalog::Topic;
use crate::engine::coordinator::rows::PartitionRow;
use crate::store::StoreError;
use crate::store::dir_lock::{self, DirLock};
use crate::store::disk::Disk;
use crate::store::journal::{self, ReplayedLog, StoredJournal};
use crate::store::log::{
    DirOwner, Finding, FindingKind, LogFacts, Tail, VerifiedLog, dir_owner, dirs_with_records, is_from_unknown_start,
    stored_dir, verify,
};
use crate::store::meta::{InspectedMeta, accept_copy, inspect};
use crate::store::os_disk::OsDisk;
use overlay::Overlay;
use report::{Progress, Report};
use transactions::Transactions;

/// This directory is writable even in a container with a read-only root file system.
const SHARED_MEMORY: &str = "/dev/shm";

/// The reason for a nonzero exit code.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    /// The data is damaged or could not be read.
    #[error("{0}")]
    Failed(String),
    /// The user may not read this path, so nothing was verified.
    #[error("{} cannot be read: run it as the broker's user", .0.display())]
    Denied(PathBuf),
    #[error("the report cannot be written: {0}")]
    Output(#[from] io::Error),
}

impl From<StoreError> for VerifyError {
    fn from(error: StoreError) -> Self {
        Self::Failed(error.to_string())
    }
}

/// Verifies the directory at `root` and writes the report to `out`.
pub fn run(flags: &Verify, root: &Path, out: &mut dyn Write) -> Result<(), VerifyError> {
    let label = root.display();
    if let Some(path) = access::denied(root) {
        return Err(VerifyError::Denied(path));
    }
    if !root.join("meta.db").exists() {
        return Err(VerifyError::Failed(format!("{label} holds no data of oncelog: there is no meta.db")));
    }
    let _lock = DirLock::take_shared(root).map_err(|error| {
        VerifyError::Failed(if error.kind() == io::ErrorKind::WouldBlock {
            format!("{label} is in use by {}: stop it first, or verify a backup", dir_lock::holder(root))
        } else {
            format!("{label}: {error}")
        })
    })?;
    let clock = Clock::system();
    let mut report = Report::default();
    let overlay = Arc::new(Overlay::new(OsDisk::read_only(root)?));
    let scratch = [std::env::temp_dir(), PathBuf::from(SHARED_MEMORY)];
    let mut is_journal_in_the_way = false;
    let started = match inspect(root, &*overlay, &scratch, clock.now().wall_ms) {
        Ok(found) => {
            report.refused.clone_from(&found.refused);
            match &found.journal {
                Ok(_) => {}
                Err(why) if journal::FILES.iter().any(|name| root.join(name).exists()) => {
                    report.add([Finding::damage(PathBuf::from("journal"), None, why)]);
                    is_journal_in_the_way = true;
                }
                Err(why) => report.refused = Some(why.clone()),
            }
            read(&overlay, &found, &clock, &mut report)?;
            found.started
        }
        Err(StoreError::Damaged(why)) => {
            report.add([Finding::damage(PathBuf::from("meta.db"), None, why)]);
            false
        }
        Err(error) => return Err(error.into()),
    };
    report.add(compare_manifest(root, started)?);
    let accepts = flags.accept_copy && !is_journal_in_the_way && (report.damaged == 0 || flags.even_damaged);
    if report.refused.is_some() && accepts {
        accept_copy(root)?;
        report.accepted = true;
    }
    out.write_all(if flags.json { report.json()? } else { report.text() }.as_bytes())?;
    report.verdict(&label.to_string()).map_err(VerifyError::Failed)
}

/// A partition's directory, with its state in `meta.db` and the journal.
struct StoredPartition<'a> {
    id: PartitionId,
    topic: &'a Topic,
    row: Option<&'a PartitionRow>,
    dir: PathBuf,
    replayed: ReplayedLog,
}

/// Verifies the logs as they will be after startup has replayed the journal.
fn read(overlay: &Arc<Overlay>, found: &InspectedMeta, clock: &Clock, report: &mut Report) -> Result<(), VerifyError> {
    let disk = Arc::clone(overlay) as Arc<dyn Disk>;
    let mut replayed =
        journal::apply_all(&disk, found.journal.as_ref().unwrap_or(&StoredJournal::default()), &found.rows)?;
    let rows: BTreeMap<PartitionId, &PartitionRow> = found.rows.parts.iter().map(|(part, row)| (*part, row)).collect();
    let parts: Vec<StoredPartition<'_>> = (found.rows.topics.iter())
        .flat_map(|topic| topic.parts.iter().zip(0..).map(move |(id, index)| (topic, *id, index)))
        .map(|(topic, id, index)| {
            let (row, dir) = (rows.get(&id).copied(), stored_dir(&*disk, topic.name.as_str(), index)?);
            Ok(StoredPartition { id, topic, row, dir, replayed: replayed.remove(&id).unwrap_or_default() })
        })
        .collect::<Result<_, StoreError>>()?;
    report.stopped_in_order = found.boot.clean;
    report.partitions = parts.len();
    report.add(found.flaws.iter().map(|flaw| Finding::damage(PathBuf::from("meta.db"), None, flaw.clone())));
    let transactions = Transactions::new(found);
    let mut progress = Progress::new(clock, parts.iter().map(|part| size_of(&*disk, &part.dir)).sum());
    for part in &parts {
        let mut log = read_part(&disk, part, found, &transactions, &mut progress)?;
        if let Some(why) = &part.replayed.damage {
            log.findings.push(Finding::damage(
                part.dir.clone(),
                None,
                format!("the journal cannot be replayed: {why}"),
            ));
        }
        for open in &log.open {
            log.findings.extend(transactions.check_open(part.id, &part.dir, open));
        }
        report.records = report.records.saturating_add(log.records);
        report.bytes = report.bytes.saturating_add(log.bytes);
        report.add(log.findings);
    }
    report.add(unknown_dirs(&*disk, found, &parts)?);
    report.add(overlay.findings());
    Ok(())
}

fn read_part(
    disk: &Arc<dyn Disk>,
    part: &StoredPartition<'_>,
    found: &InspectedMeta,
    transactions: &Transactions<'_>,
    progress: &mut Progress<'_>,
) -> Result<VerifiedLog, VerifyError> {
    let damaged = |what: &str| {
        let findings = vec![Finding::damage(part.dir.clone(), None, what)];
        Ok(VerifiedLog { findings, ..VerifiedLog::default() })
    };
    let Some(row) = part.row else { return damaged("meta.db has no row for this partition") };
    let proven_end = transactions.reached(part.id).max(part.replayed.end);
    match dir_owner(&**disk, &part.dir)? {
        // A partition has no directory until it is first used.
        DirOwner::Absent if row.point.is_none() && proven_end.max(row.log_start) == 0 => {
            return Ok(VerifiedLog::default());
        }
        DirOwner::Absent => return damaged("the directory is missing"),
        DirOwner::Topic(topic) if topic != part.topic.id => return damaged("the files are those of another topic"),
        DirOwner::Topic(_) | DirOwner::Unknown => {}
    }
    let facts = LogFacts {
        point: row.point,
        log_start: row.log_start,
        clean: found.boot.clean,
        proven_end,
        tail: found.notes.as_ref().map_or(Tail::MayBeTorn, |notes| notes.tail(part.id)),
        starts: &found.boot.starts,
    };
    Ok(verify(disk, &part.dir, &facts, &mut |bytes| progress.read(bytes))?)
}

/// Reports the directories that hold records but belong to no partition.
fn unknown_dirs(
    disk: &dyn Disk,
    found: &InspectedMeta,
    parts: &[StoredPartition<'_>],
) -> Result<Vec<Finding>, StoreError> {
    let known: BTreeSet<&Path> = parts.iter().map(|part| part.dir.as_path()).collect();
    let unknown = dirs_with_records(disk)?.into_iter().map(PathBuf::from).filter(|dir| !known.contains(dir.as_path()));
    let classify = |dir: PathBuf| match known.is_empty() || is_from_unknown_start(disk, &dir, &found.boot.starts) {
        true => Finding::damage(dir, None, "holds records of a topic that meta.db does not know"),
        false => Finding::unfinished(dir, None, "is left over from a deleted topic, and the next start removes it"),
    };
    Ok(unknown.map(classify).collect())
}

/// Returns the total size of a partition's segments, ignoring errors.
fn size_of(disk: &dyn Disk, dir: &Path) -> u64 {
    let names = disk.list(dir).unwrap_or_default();
    let logs = names.iter().filter(|name| name.ends_with(".log"));
    logs.map(|name| disk.size(&dir.join(name)).unwrap_or(0)).sum()
}

/// Compares a backup with its manifest, unless a broker was started on it and has changed the files.
fn compare_manifest(root: &Path, started: bool) -> Result<Vec<Finding>, StoreError> {
    let list = PathBuf::from("backup.json");
    let disk = OsDisk::read_only(root).map_err(|error| StoreError::from_read("data directory", &error))?;
    if started {
        let what = "a broker was started on this backup, so its files are not compared with the list any more";
        let remark = Finding { kind: FindingKind::Remark, ..Finding::damage(list.clone(), None, what) };
        return Ok(if root.join(&list).exists() { vec![remark] } else { Vec::new() });
    }
    Ok(match differences(&disk, root) {
        Ok(found) => found.unwrap_or_default().iter().map(|found| manifest_finding(found)).collect(),
        Err(why) => vec![Finding::damage(list, None, why)],
    })
}

/// Each difference begins with the file's name, which contains no space.
fn manifest_finding(found: &str) -> Finding {
    let (file, what) = found.split_once(' ').unwrap_or(("backup.json", found));
    Finding::damage(PathBuf::from(file), None, format!("{what}, according to backup.json"))
}
