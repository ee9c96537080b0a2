//! `oncelog verify` reads a whole data directory and reports damage. Only `--accept-copy` changes the directory.

mod access;
mod checker;
mod overlay;
mod report;
mod transactions;

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use oncelog_store::error::DataDamage;

use oncelog_clock::Clock;
use oncelog_store::StoreError;
use oncelog_store::dir_lock::{self, DirLock};
use oncelog_store::disk::Disk;
use oncelog_store::journal;
use oncelog_store::log::{FileFinding, FindingKind};
use oncelog_store::meta::{InspectedMeta, MetaOrigin, accept_copy, inspect};
use oncelog_store::names::{META, REPAIR_UNFINISHED};
use oncelog_store::os_disk::OsDisk;
use oncelog_store::restored;

use crate::backup::{GapOptions, differences, mark};
pub(crate) use checker::{Checker, StoredPartition};
pub(crate) use overlay::Overlay;
use report::Report;

/// This directory is writable even in a container with a read-only root file system.
const SHARED_MEMORY: &str = "/dev/shm";

/// The options of `oncelog verify`.
#[expect(clippy::struct_excessive_bools, reason = "the options are independent")]
pub struct VerifyOptions {
    pub accept_copy: bool,
    pub even_damaged: bool,
    pub is_final: bool,
    pub json: bool,
}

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
pub fn run(options: &VerifyOptions, root: &Path, out: &mut dyn Write) -> Result<(), VerifyError> {
    let label = root.display();
    check_access(root)?;
    oncelog_store::unfinished::refuse_unfinished_import(root).map_err(VerifyError::Failed)?;
    let _lock = DirLock::take_shared(root).map_err(|error| {
        VerifyError::Failed(if error.kind() == io::ErrorKind::WouldBlock {
            format!("{label} is in use by {}: stop it first, or verify a backup", dir_lock::holder(root))
        } else {
            format!("{label}: {error}")
        })
    })?;
    let mut report = Report::default();
    let Examined { started, is_journal_in_the_way, is_copy } = examine(root, &mut report)?;
    report.add(compare_manifest(root, started)?);
    let accepts = options.accept_copy && !is_journal_in_the_way && (report.damaged == 0 || options.even_damaged);
    if accepts {
        // The mark comes first, so that no interruption leaves a copy that starts without it.
        if !options.is_final {
            mark(root, &GapOptions::default().note()).map_err(VerifyError::Failed)?;
        }
        if report.refused.is_some() || is_copy {
            accept_copy(root)?;
            report.accepted = report.refused.is_some();
        }
    }
    let start_marks_it = is_copy && !accepts && report.refused.is_none();
    report.restored = start_marks_it || restored::is_marked(&OsDisk::read_only(root)?)?;
    report.tells_effect = accepts || start_marks_it;
    out.write_all(if options.json { report.json()? } else { report.text() }.as_bytes())?;
    report.verdict(&label.to_string()).map_err(VerifyError::Failed)
}

/// What reading all of a backup has shown.
pub struct VerifiedBackup {
    /// Describes each damaged place.
    pub damage: Vec<String>,
    /// The partitions, records and bytes, as `oncelog verify` prints them.
    pub totals: String,
}

/// Reads all of a backup, without comparing it with `backup.json`.
pub fn read_all(root: &Path) -> Result<VerifiedBackup, String> {
    let mut report = Report::default();
    check_access(root).and_then(|()| examine(root, &mut report)).map_err(|error| error.to_string())?;
    Ok(VerifiedBackup { damage: report.damage(), totals: report.totals() })
}

/// Fails unless `root` is a data directory or a backup that the user may read.
pub fn check_access(root: &Path) -> Result<(), VerifyError> {
    if let Some(path) = access::denied(root) {
        return Err(VerifyError::Denied(path));
    }
    if !root.join(META).exists() {
        return Err(VerifyError::Failed(format!("{} holds no data of oncelog: there is no {META}", root.display())));
    }
    Ok(())
}

/// Reads a temporary copy of `meta.db`, and the journal on `disk`.
pub fn inspect_meta(root: &Path, disk: &dyn Disk, clock: &Clock) -> Result<InspectedMeta, StoreError> {
    inspect(root, disk, &[std::env::temp_dir(), PathBuf::from(SHARED_MEMORY)], clock.now().wall_ms)
}

#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
struct Examined {
    /// If this is a backup, whether a broker was started on it.
    started: bool,
    is_journal_in_the_way: bool,
    is_copy: bool,
}

fn examine(root: &Path, report: &mut Report) -> Result<Examined, VerifyError> {
    let clock = Clock::system();
    let overlay = Arc::new(Overlay::new(OsDisk::read_only(root)?));
    let found = match inspect_meta(root, &*overlay, &clock) {
        Err(StoreError::Damaged(DataDamage { why, .. })) => {
            report.add([FileFinding::damage(PathBuf::from(META), None, why)]);
            return Ok(Examined::default());
        }
        found => found?,
    };
    let is_copy = found.birth == MetaOrigin::Copied;
    let mut examined = Examined { started: found.started, is_journal_in_the_way: false, is_copy };
    report.refused.clone_from(&found.refused);
    match &found.journal {
        Ok(_) => {}
        Err(why) if journal::FILES.iter().any(|name| root.join(name).exists()) => {
            report.add([FileFinding::damage(PathBuf::from("journal"), None, why)]);
            examined.is_journal_in_the_way = true;
        }
        Err(why) => report.refused = Some(why.clone()),
    }
    report.stopped_in_order = found.boot.clean;
    report.add(found.flaws.iter().map(|flaw| FileFinding::damage(PathBuf::from(META), None, flaw.clone())));
    let checker = Checker::new(&(Arc::clone(&overlay) as Arc<dyn Disk>), &found)?;
    let mut progress = checker.progress(&clock);
    let elsewhere = report.damaged;
    if root.join(REPAIR_UNFINISHED).exists() {
        report.add([FileFinding::damage(PathBuf::from(REPAIR_UNFINISHED), None, "a repair was interrupted")]);
    }
    for part in &checker.parts {
        let log = checker.check(part, &mut progress)?;
        report.records = report.records.saturating_add(log.records);
        report.bytes = report.bytes.saturating_add(log.bytes);
        report.add(log.findings);
    }
    report.partitions = checker.parts.len();
    report.has_damaged_logs = report.damaged > elsewhere;
    report.add(checker.unknown_dirs()?);
    report.add(overlay.findings());
    Ok(examined)
}

/// Compares a backup with its manifest, unless a broker was started on it and has changed the files.
fn compare_manifest(root: &Path, started: bool) -> Result<Vec<FileFinding>, StoreError> {
    let list = PathBuf::from("backup.json");
    let disk = OsDisk::read_only(root).map_err(|error| StoreError::from_read("data directory", &error))?;
    if started {
        let what = "a broker was started on this backup, so its files are not compared with the list any more";
        let remark = FileFinding { kind: FindingKind::Remark, ..FileFinding::damage(list.clone(), None, what) };
        return Ok(if root.join(&list).exists() { vec![remark] } else { Vec::new() });
    }
    Ok(match differences(&disk, root) {
        Ok(found) => found.unwrap_or_default().iter().map(|found| manifest_finding(found)).collect(),
        Err(why) => vec![FileFinding::damage(list, None, why)],
    })
}

/// Each difference begins with the file's name, which contains no space.
fn manifest_finding(found: &str) -> FileFinding {
    let (file, what) = found.split_once(' ').unwrap_or(("backup.json", found));
    FileFinding::damage(PathBuf::from(file), None, format!("{what}, according to backup.json"))
}
