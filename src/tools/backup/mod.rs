//! `oncelog backup` and `oncelog restore`: a point-in-time copy of a running broker's data.
//!
//! The broker reports how long each file was at the *backup point* and keeps those files. This process does the
//! copying, with the permissions of the user who runs the command. The copy equals what a SIGKILL at that point would
//! have left, so ordinary crash recovery opens it. Every `String` error here is a message for the user.
//!
//! The journal is not copied, because a running broker has also written its contents to the other files. Its kept files
//! are copied.

mod copy;
mod destination;
mod gaps;
mod lease;
mod lost_ends;
mod manifest;
mod mark;
mod partition;
mod restore;
mod staging;
mod target;

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use signal_hook::consts::{SIGINT, SIGTERM};

use oncelog_admin_api::{BackupLease, BackupSnapshot};
use oncelog_clock::Clock;
use oncelog_cluster::ExportedBackup;
use oncelog_engine::SortedSet;
use oncelog_engine::log::segments::{FileKind, file_name};
use oncelog_store::disk::Disk;
use oncelog_store::meta::accept_backup;
use oncelog_store::names::{BackupTreatment, META, META_WAL, PROVEN_END_SUFFIX, root_file};
use oncelog_store::os_disk::OsDisk;

use crate::size;
use crate::verify::{VerifiedBackup, read_all};
pub use gaps::GapOptions;
pub use gaps::effect_on_offsets;
pub use lease::AdminAccess;
use lease::Lease;
pub use manifest::differences;
use manifest::{BackupFile, Manifest};
pub use mark::mark_restored;
pub use mark::{declared, effect_on_clients, mark};
use partition::{PartitionCopy, Segments};
pub use restore::{RestoreOptions, give_to_owner, restore};
use target::BackupDir;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// The options of `oncelog backup`.
#[expect(clippy::struct_excessive_bools, reason = "the options are independent")]
pub struct BackupOptions {
    pub target: PathBuf,
    pub even_damaged: bool,
    pub link: bool,
}

/// Copies the data directory of the broker at `admin`, verifies the copy and returns a summary to print. `data_dir` is
/// tried if the broker's own path does not lead to its directory here. A failure leaves no backup.
pub fn backup(
    BackupOptions { target, even_damaged, link }: &BackupOptions,
    admin: &AdminAccess,
    data_dir: Option<&Path>,
) -> Result<String, String> {
    let clock = Clock::system();
    let interrupted = interruptible()?;
    let began = clock.exact();
    let backup_dir = BackupDir::create(target)?;
    let (lease, begun) = Lease::begin(admin, Arc::clone(&interrupted))?;
    let root = find_data_dir(&begun, data_dir)?;
    let mut manifest =
        Manifest::new(begun.release.clone(), begun.cluster_id.clone(), begun.moment_unix_ms, begun.partitions.len());
    manifest.files = copy_meta(&root, &backup_dir, &begun, &lease)?;
    manifest.files.append(&mut copy_kept(&root, &backup_dir, &lease)?);
    let segments = if *link { Segments::Linked } else { Segments::copied(&root, backup_dir.root())? };
    let mut last_progress = clock.exact();
    for (done, files) in begun.partitions.iter().enumerate() {
        let mut partition = PartitionCopy::new(&root, backup_dir.root(), files, segments)?;
        partition.run(&|| lease.check_active())?;
        manifest.files.append(&mut partition.copied);
        if clock.exact().saturating_sub(last_progress) > PROGRESS_INTERVAL {
            last_progress = clock.exact();
            print_progress(&format!(
                "{done} of {} partitions, {}",
                begun.partitions.len(),
                size::whole(manifest.bytes())
            ));
        }
    }
    let held = lease.end().map_err(|why| format!("the copy is incomplete and is removed: {why}"))?;
    apply_truncations(&held, &backup_dir.disk, &mut manifest)?;
    manifest.files.append(&mut record_ends(&begun, &held, &backup_dir.disk)?);
    // The broker is not held up by this, and the copy is what a restore will depend on.
    let VerifiedBackup { damage, totals } = read_all(backup_dir.root())?;
    let damage = damage.join("\n");
    if interrupted.load(Ordering::Relaxed) {
        return Err("interrupted".to_owned());
    }
    if !damage.is_empty() && !even_damaged {
        return Err(format!(
            "the broker's files are damaged, so no backup was made:\n{damage}\nStop the broker and run `oncelog repair`, or keep \
             a damaged copy with --even-damaged"
        ));
    }
    backup_dir.finish(&manifest)?;
    if !damage.is_empty() {
        print_progress(&format!("the backup is damaged, as the broker's files are:\n{damage}"));
    }
    let shared = manifest.files.iter().filter(|file| file.crc32c.is_none()).map(|file| file.bytes).sum();
    let shared = format!(", {} of it shared with the broker's own files", size::decimal(shared));
    Ok(format!(
        "{}: {totals} as of {}{}; made in {:.1} s, in which the broker paused for {:.1} ms\n",
        target.display(),
        manifest.timestamp(),
        if *link { shared.as_str() } else { "" },
        clock.exact().saturating_sub(began).as_secs_f64(),
        begun.pause_ms,
    ))
}

/// Makes a backup of the files that `export` writes, and verifies it. Returns their size too. A failure leaves no backup.
pub fn create(
    target: &Path,
    export: impl FnOnce(&dyn Disk) -> Result<ExportedBackup, String>,
) -> Result<(ExportedBackup, u64), String> {
    let backup_dir = BackupDir::create(target)?;
    let exported = export(&backup_dir.disk)?;
    let dirs: SortedSet<&str> = exported.paths.iter().filter_map(|path| Some(path.split_once('/')?.0)).collect();
    let release = env!("CARGO_PKG_VERSION").to_owned();
    let id = exported.cluster_id.clone();
    let mut manifest = Manifest::new(release, id, exported.wall_ms, dirs.len());
    for path in &exported.paths {
        manifest.files.push(copy::describe(&backup_dir.disk, Path::new(path))?.ok_or(format!("{path} is gone"))?);
    }
    let damage = read_all(backup_dir.root())?.damage.join("\n");
    if !damage.is_empty() {
        return Err(format!("the cluster's files are damaged, so no backup was made:\n{damage}"));
    }
    backup_dir.finish(&manifest).map(|()| (exported, manifest.bytes()))
}

/// Returns the path under which this process sees the broker's data directory.
fn find_data_dir(begun: &BackupSnapshot, data_dir: Option<&Path>) -> Result<PathBuf, String> {
    let reported = PathBuf::from(&begun.data_dir);
    let is_data_dir = |root: &&Path| {
        OsDisk::read_only(root).and_then(|disk| disk.identity()).is_ok_and(|identity| identity == begun.identity)
    };
    let found = [Some(reported.as_path()), data_dir].into_iter().flatten().find(is_data_dir);
    found.map(Path::to_path_buf).ok_or_else(|| {
        format!(
            "the broker's data directory, {}, cannot be read from here: run this command where the broker runs, as its user \
             (docker exec, kubectl exec)",
            reported.display()
        )
    })
}

/// Copies `meta.db`, which the broker leaves unchanged meanwhile, and its write-ahead log up to the backup point. The
/// copy is then accepted, because startup would otherwise refuse it as a file-by-file copy of a running broker.
fn copy_meta(
    root: &Path,
    backup_dir: &BackupDir,
    begun: &BackupSnapshot,
    lease: &Lease,
) -> Result<Vec<BackupFile>, String> {
    let from = OsDisk::read_only(root).map_err(|error| format!("{}: {error}", root.display()))?;
    let names = [META, META_WAL].map(Path::new);
    for (name, bytes) in names.into_iter().zip([None, Some(begun.meta_log_bytes)]) {
        if bytes != Some(0) {
            copy::create_as_private(&root.join(name), &backup_dir.root().join(name))?;
            copy::copy(&from, &backup_dir.disk, name, name, bytes, &|| lease.check_active())?;
        }
    }
    lease.release_meta()?;
    accept_backup(backup_dir.root(), begun.meta_log_bytes)
        .map_err(|error| format!("the copy of {META} cannot be opened: {error}"))?;
    names.into_iter().filter_map(|name| copy::describe(&backup_dir.disk, name).transpose()).collect()
}

/// Copies the journal entries that were kept for damaged partitions, which change only at startup. The journal itself
/// is not needed, because a running broker has written its contents to the other files too.
fn copy_kept(root: &Path, backup_dir: &BackupDir, lease: &Lease) -> Result<Vec<BackupFile>, String> {
    let failed = |error: io::Error| format!("{}: {error}", root.display());
    let from = OsDisk::read_only(root).map_err(failed)?;
    let names = from.list(Path::new("")).map_err(failed)?;
    let kept = names.iter().filter(|name| root_file(name) == Some(BackupTreatment::Whole)).map(Path::new);
    kept.map(|name| copy::copy(&from, &backup_dir.disk, name, name, None, &|| lease.check_active())).collect()
}

/// Repeats the truncations that the broker made during the backup. The bytes after them are newer than the backup
/// point.
fn apply_truncations(held: &BackupLease, disk: &dyn Disk, manifest: &mut Manifest) -> Result<(), String> {
    for cut in &held.cut {
        let segment = file_name(cut.base, FileKind::Log);
        let path = format!("{}/{segment}", cut.dir);
        let Some(file) = manifest.files.iter_mut().find(|file| file.path == path && file.bytes > cut.bytes) else {
            continue;
        };
        let failed = |error: io::Error| format!("{path} cannot be truncated: {error}");
        disk.open(Path::new(&path)).and_then(|copy| copy.truncate(cut.bytes)).map_err(failed)?;
        file.crc32c = copy::describe(disk, Path::new(&path))?.and_then(|cut| cut.crc32c);
        file.bytes = cut.bytes;
    }
    Ok(())
}

/// Records where each open log ended. Otherwise damage in its last batches would pass for a write that a crash tore.
fn record_ends(begun: &BackupSnapshot, held: &BackupLease, disk: &dyn Disk) -> Result<Vec<BackupFile>, String> {
    let whole = begun.partitions.iter().filter(|files| held.cut.iter().all(|cut| cut.dir != files.dir));
    let mut written = Vec::new();
    for (dir, end) in whole.filter_map(|files| Some((&files.dir, files.end.filter(|end| *end > 0)?))) {
        written.push(copy::write(disk, &Path::new(dir).join(format!("{end:020}{PROVEN_END_SUFFIX}")), &[])?);
    }
    Ok(written)
}

/// Whether `oncelog backup` made this directory.
pub fn is_backup(dir: &Path) -> bool {
    dir.join(manifest::NAME).exists()
}

/// Returns a flag that SIGINT and SIGTERM set, so that the command can clean up before it exits.
fn interruptible() -> Result<Arc<AtomicBool>, String> {
    let interrupted = Arc::new(AtomicBool::new(false));
    for signal in [SIGINT, SIGTERM] {
        signal_hook::flag::register(signal, Arc::clone(&interrupted))
            .map_err(|error| format!("cannot install signal handlers: {error}"))?;
    }
    Ok(interrupted)
}

fn print_progress(text: &str) {
    drop(writeln!(io::stderr(), "oncelog: {text}"));
}

#[cfg(test)]
mod tests;
