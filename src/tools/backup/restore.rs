//! Restores a backup into a data directory.

use std::io;
use std::path::{Path, PathBuf};

use oncelog_store::os_disk::FileOwner;

use oncelog_engine::log::loss::RestoreLossNote;
use oncelog_store::dir_lock::{self, DirLock};
use oncelog_store::disk::Disk;
use oncelog_store::log::is_partition;
use oncelog_store::names::{
    DAMAGE_DIR, LOCK, LOSS_NOTES, RESTORE_UNFINISHED, is_damage_file, partition_file, root_file,
};
use oncelog_store::os_disk::OsDisk;
use oncelog_store::restored::{RestoreCompleteness, path_of};

use super::copy::{CancelCheck, copy, create_as_private, sync};
use super::destination::{OldFiles, refuse_backup};
use super::gaps::{GapOptions, effect_on_offsets};
use super::lost_ends::add_lost_ends;
use super::manifest::{BackupFile, Manifest, difference, length_mismatch};
use super::mark::{declared, effect_on_clients, mark};
use super::staging::Staging;
use super::{META, META_WAL, interruptible, print_progress};
use crate::size;
use crate::verify::{VerifiedBackup, read_all};

/// The options of `oncelog restore`.
#[expect(clippy::struct_excessive_bools, reason = "the options are independent")]
pub struct RestoreOptions {
    pub backup: PathBuf,
    pub replace: bool,
    pub delete_first: bool,
    pub even_damaged: bool,
    pub is_final: bool,
    pub gaps: GapOptions,
}

/// What a restore does with a broker's existing data in the destination.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OldData {
    /// The restore is refused.
    Keep,
    /// The data is removed after the backup has been verified, and copied unless `--delete-first` is given.
    Replace,
}

/// Copies the backup to `data_dir` and returns a summary to print.
pub fn restore(options: &RestoreOptions, data_dir: &Path) -> Result<String, String> {
    let backup = options.backup.as_path();
    let old = if options.replace { OldData::Replace } else { OldData::Keep };
    let completeness = declared(options.is_final);
    let interrupted = interruptible()?;
    let from = OsDisk::read_only(backup).map_err(|error| format!("{}: {error}", backup.display()))?;
    let manifest = Manifest::read(&from, backup)?;
    refuse_backup(backup, data_dir)?;
    options.gaps.check_changelogs(backup)?;
    let stop = || match interrupted.load(std::sync::atomic::Ordering::Relaxed) {
        true => Err("interrupted: run the restore again".to_owned()),
        false => Ok(()),
    };
    check(&from, &manifest, old, &stop)?;
    // A checksum in the manifest only proves that a file is as it was copied, and it may have been damaged by then.
    let VerifiedBackup { damage, totals } = read_all(backup)?;
    let damage = damage.join("\n");
    stop()?;
    if !damage.is_empty() {
        tolerate(&damage, old, completeness)?;
    }
    let label = data_dir.display();
    let failed = |error: io::Error| format!("{label}: {error}");
    let to = OsDisk::new(data_dir).map_err(failed)?;
    let _lock = DirLock::take(data_dir).map_err(|error| {
        if error.kind() == io::ErrorKind::WouldBlock {
            format!("{label} is in use by {}: stop it first", dir_lock::holder(data_dir))
        } else {
            failed(error)
        }
    })?;
    let has_old_data = [META, RESTORE_UNFINISHED].iter().any(|name| data_dir.join(name).exists());
    let old_data = OldFiles::find(&to, data_dir, backup, &manifest, old)?;
    let mut effects = effect_on_clients(completeness).to_owned();
    let note = (completeness == RestoreCompleteness::MayLackWrites).then(|| {
        let mut note = RestoreLossNote { since_wall_ms: Some(manifest.moment_unix_ms), ..options.gaps.note() };
        add_lost_ends(&mut note, backup, data_dir);
        effects = format!("{effects}\n{}", effect_on_offsets(note.size, note.certainty()));
        note
    });
    let owner = to.owner(Path::new("")).map_err(failed)?;
    set_owner(&to, Path::new(LOCK), owner).map_err(failed)?;
    let staging = Staging::create(data_dir).map_err(failed)?;
    // What an interrupted restore has left is not worth keeping.
    let has_broker = data_dir.join(META).exists() && !data_dir.join(RESTORE_UNFINISHED).exists();
    if has_broker && !options.delete_first {
        require_room(manifest.files.iter().map(|file| file.bytes).sum(), to.free_bytes().map_err(failed)?)?;
        let copied = copy_all(options, &from, &staging, &manifest, owner, &stop);
        copied.map_err(|why| format!("{why}; the data in {label} is unchanged"))?;
        old_data.remove(&to, data_dir, note.as_ref())?;
    } else {
        old_data.remove(&to, data_dir, note.as_ref())?;
        copy_all(options, &from, &staging, &manifest, owner, &stop)?;
    }
    staging.move_into(&to, &manifest).map_err(failed)?;
    if let Some(note) = &note {
        mark(data_dir, note)?;
    }
    to.remove(Path::new(RESTORE_UNFINISHED)).and_then(|()| to.sync_dir(Path::new(""))).map_err(failed)?;
    if old == OldData::Replace && !has_old_data {
        print_progress(&nothing_replaced(data_dir));
    }
    Ok(format!(
        "{label}: {totals} as of {}, of the broker with cluster id {}\nStart the broker on it. {effects}\n",
        manifest.timestamp(),
        manifest.cluster_id,
    ))
}

pub(super) fn require_room(bytes: u64, free_bytes: u64) -> Result<(), String> {
    if bytes <= free_bytes {
        return Ok(());
    }
    Err(format!(
        "nothing is changed, because the backup's {} do not fit beside the old data, where {} are free: make room, or \
         give --delete-first",
        size::decimal(bytes),
        size::decimal(free_bytes)
    ))
}

/// Copies, verifies and flushes every file of the backup.
fn copy_all(
    options: &RestoreOptions,
    from: &OsDisk,
    to: &Staging,
    manifest: &Manifest,
    owner: FileOwner,
    check_active: &dyn Fn() -> Result<(), String>,
) -> Result<(), String> {
    for file in &manifest.files {
        if [META, META_WAL].contains(&file.path.as_str()) {
            create_as_private(&options.backup.join(&file.path), &to.root.join(&file.path))?;
        }
        // `oncelog repair` can mend a partition's file, but only in a restored directory.
        let is_excused = options.even_damaged && file.path.contains('/');
        let file = BackupFile { crc32c: file.crc32c.filter(|_| !is_excused), ..file.clone() };
        restore_file(from, &to.disk, &file, owner, check_active)?;
    }
    sync(&to.disk, &manifest.files)
}

/// The default `data_dir` is relative, so a command that is typed in the wrong place makes a new directory there.
fn nothing_replaced(data_dir: &Path) -> String {
    let data_dir = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.to_path_buf());
    format!(
        "--replace has found no broker's data in {}, so nothing was replaced. If your broker keeps its data elsewhere, run \
         the command again with that directory as its second argument",
        data_dir.display()
    )
}

/// A damaged backup may only be restored into an empty directory, for a repair.
fn tolerate(damage: &str, old: OldData, completeness: RestoreCompleteness) -> Result<(), String> {
    if old == OldData::Replace {
        return Err(format!(
            "the backup is damaged, so nothing was removed:\n{damage}\nRestore it into an empty directory with --even-damaged, and run \
             `oncelog repair` there"
        ));
    }
    if completeness == RestoreCompleteness::Final {
        return Err(format!("the backup is damaged, so the move cannot be final:\n{damage}\nLeave out --final"));
    }
    print_progress(&format!("the backup is damaged, so run `oncelog repair` afterwards:\n{damage}"));
    Ok(())
}

/// Checks the backup before anything is changed, since it may have lost files or a broker may have run on it. Checksums
/// are verified here only if existing data will be removed. Otherwise the copy verifies them.
fn check(from: &dyn Disk, manifest: &Manifest, old: OldData, check_active: CancelCheck<'_>) -> Result<(), String> {
    for file in &manifest.files {
        check_active()?;
        if let Some(found) = length_mismatch(from, file) {
            return Err(format!(
                "{found}: the backup was changed since. If a broker has run on it, stop that broker and copy the directory without \
                 backup.json, as any stopped broker's data directory"
            ));
        }
        let damage = match old {
            OldData::Keep => None,
            OldData::Replace => difference(from, file),
        };
        if let Some(found) = damage {
            return Err(format!("{found}: the backup is damaged, so nothing was removed"));
        }
    }
    Ok(())
}

/// Copies one file and verifies its checksum.
fn restore_file(
    from: &OsDisk,
    to: &OsDisk,
    file: &BackupFile,
    owner: FileOwner,
    check_active: &dyn Fn() -> Result<(), String>,
) -> Result<(), String> {
    let path = Path::new(&file.path);
    let failed = |error: io::Error| format!("{}: {error}", file.path);
    if let Some(dir) = path.parent().filter(|dir| !dir.as_os_str().is_empty()) {
        match to.create_dir(dir) {
            Ok(()) => set_owner(to, dir, owner).map_err(failed)?,
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(failed(error)),
        }
    }
    let copied = copy(from, to, path, path, None, check_active)?;
    if file.crc32c.is_some_and(|crc| copied.crc32c != Some(crc)) {
        let advice = if file.path.contains('/') { "; --even-damaged restores it anyway" } else { "" };
        return Err(format!("{} is not what was saved: its checksum differs{advice}", file.path));
    }
    set_owner(to, path, owner).map_err(failed)
}

/// Gives what root has created in the data directory and its folders to the owner of `meta.db`.
pub fn give_to_owner(data_dir: &Path) -> Result<(), String> {
    let failed =
        |error: io::Error| format!("the files cannot be given to the owner of {}: {error}", data_dir.display());
    let disk = OsDisk::existing(data_dir).map_err(failed)?;
    let root = Path::new("");
    let owner = disk.owner(Path::new(META)).map_err(failed)?;
    let names = disk.list(root).map_err(failed)?;
    let folders = names.iter().filter(|name| is_partition(name) || *name == DAMAGE_DIR).map(Path::new);
    for dir in folders.filter(|dir| data_dir.join(dir).is_dir()).chain([root]) {
        let is_ours = |name: &String| match dir.to_str() {
            Some("") => root_file(name).is_some(),
            Some(DAMAGE_DIR) => is_damage_file(name),
            Some(_) | None => partition_file(name).is_some(),
        };
        let files = disk.list(dir).map_err(failed)?.into_iter().filter(is_ours);
        for path in files.map(|name| dir.join(name)).chain((dir != root).then(|| dir.to_path_buf())) {
            if disk.owner(&path).map_err(failed)?.user == 0 {
                set_owner(&disk, &path, owner).map_err(failed)?;
            }
        }
    }
    Ok(())
}

/// The broker changes the note, and removes it.
pub(super) fn give_note_to_owner(disk: &OsDisk, note: &RestoreLossNote) -> io::Result<()> {
    let owner = disk.owner(Path::new(META))?;
    set_owner(disk, Path::new(LOSS_NOTES), owner)?;
    set_owner(disk, &path_of(note), owner)
}

/// Only root can change a file's owner. Any other user who restores is assumed to run the broker too.
fn set_owner(to: &OsDisk, path: &Path, owner: FileOwner) -> io::Result<()> {
    if !rustix::process::geteuid().is_root() || to.owner(path)? == owner { Ok(()) } else { to.set_owner(path, owner) }
}
