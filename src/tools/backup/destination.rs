//! Prepares the destination of a restore. Only a broker's own files are ever removed.

use std::io;
use std::path::Path;

use oncelog_config::CERTS_DIR;
use oncelog_engine::SortedSet;
use oncelog_engine::log::loss::RestoreLossNote;
use oncelog_engine::log::segments::is_deleted_dir;
use oncelog_store::disk::Disk;
use oncelog_store::log::is_partition;
use oncelog_store::names::{
    DAMAGE_DIR, LOCK, LOSS_NOTES, META, METADATA_FILE, RESTORE_COPY, RESTORE_UNFINISHED, RESTORED, STOPPED, THIS_BOOT,
    UNUSED, is_damage_file, partition_file, root_file,
};
use oncelog_store::os_disk::OsDisk;
use oncelog_store::restored;

use super::manifest::{self, Manifest};
use super::print_progress;
use super::restore::OldData;

/// A directory that holds only such names counts as empty.
fn is_ignored(name: &str) -> bool {
    UNUSED.contains(&name) || [STOPPED, THIS_BOOT, CERTS_DIR, RESTORE_COPY].contains(&name)
}

/// Refuses a destination that is itself a backup or is inside the backup to restore. Changes nothing.
pub(super) fn refuse_backup(backup: &Path, data_dir: &Path) -> Result<(), String> {
    let label = data_dir.display();
    let below = backup.canonicalize().map_err(|error| format!("{}: {error}", backup.display()))?;
    let absolute = std::path::absolute(data_dir).map_err(|error| format!("{label}: {error}"))?;
    // The destination may not exist yet.
    if absolute.ancestors().find_map(|dir| dir.canonicalize().ok()).is_some_and(|dir| dir.starts_with(&below)) {
        return Err(format!("{label} is the backup itself, or is inside it: name another directory"));
    }
    if super::is_backup(data_dir) {
        return Err(format!(
            "{label} has a {}, so it is a backup, and is left as it is: name another directory",
            manifest::NAME
        ));
    }
    Ok(())
}

/// The remains of an interrupted restore, or the data to be replaced. Other files stay, such as backups inside the directory.
pub(super) struct OldFiles(Vec<String>);

impl OldFiles {
    /// Fails if a file is in the way. Changes nothing.
    pub(super) fn find(
        to: &OsDisk,
        data_dir: &Path,
        backup: &Path,
        manifest: &Manifest,
        old: OldData,
    ) -> Result<Self, String> {
        let label = data_dir.display();
        let failed = |error: io::Error| format!("{label}: {error}");
        let [below, above] = [backup, data_dir].map(|path| path.canonicalize().map_err(failed));
        let above = above?;
        let holds_backup =
            below?.strip_prefix(&above).ok().and_then(|rest| Some(rest.iter().next()?.to_string_lossy().into_owned()));
        let names = to.list(Path::new("")).map_err(failed)?;
        let is_there = |wanted: &str| names.iter().any(|name| name == wanted);
        let mut others = names.iter().filter(|name| !is_ignored(name) && holds_backup.as_ref() != Some(*name));
        if is_there(RESTORE_UNFINISHED) {
            print_progress(&format!("{label} holds a part of an interrupted restore, which is removed"));
        } else if others.next().is_some() && !(old == OldData::Replace && is_there(META)) {
            return Err(format!(
                "{label} is not empty: move its contents away, name another directory, or delete the old broker's \
                 data with --replace"
            ));
        }
        let wanted: SortedSet<&str> = manifest.files.iter().filter_map(|file| file.path.split('/').next()).collect();
        let mut removable = Vec::new();
        for name in names.iter().filter(|name| ![RESTORE_UNFINISHED, LOCK, LOSS_NOTES].contains(&name.as_str())) {
            let path = data_dir.join(name);
            if is_broker_data(&path, name).map_err(failed)? {
                removable.push(name.clone());
            } else if wanted.contains(name.as_str()) || path.join(METADATA_FILE).exists() {
                return Err(format!(
                    "{} is in the way and holds more than a broker's files: move it away",
                    path.display()
                ));
            }
        }
        Ok(Self(removable))
    }

    /// Marks the restore as unfinished, and removes the files. The note on their ends is stored before that, so that a repeated
    /// restore still knows those.
    pub(super) fn remove(self, to: &OsDisk, data_dir: &Path, note: Option<&RestoreLossNote>) -> Result<(), String> {
        let label = data_dir.display();
        let failed = |error: io::Error| format!("{label}: {error}");
        to.create(Path::new(RESTORE_UNFINISHED)).and_then(|_| to.sync_dir(Path::new(""))).map_err(failed)?;
        let noted = note.map_or(Ok(()), |note| restored::put_note(to, note));
        noted.and_then(|()| restored::remove_notes(to, note)).map_err(|error| format!("{label}: {error}"))?;
        for name in &self.0 {
            let path = data_dir.join(name);
            let removed = if path.is_dir() { std::fs::remove_dir_all(&path) } else { to.remove(Path::new(name)) };
            removed.map_err(failed)?;
        }
        Ok(())
    }
}

/// Whether a broker created this file, or this directory and everything in it.
fn is_broker_data(path: &Path, name: &str) -> io::Result<bool> {
    let kind = std::fs::symlink_metadata(path)?.file_type();
    if !kind.is_dir() {
        return Ok(root_file(name).is_some());
    }
    let is_ours: fn(&str) -> bool = match name {
        DAMAGE_DIR => is_damage_file,
        _ if is_partition(name) || is_deleted_dir(name) || name == RESTORED => |file| partition_file(file).is_some(),
        _ => return Ok(false),
    };
    for entry in std::fs::read_dir(path)? {
        let entry = entry?;
        if !entry.file_type()?.is_file() || !entry.file_name().to_str().is_some_and(is_ours) {
            return Ok(false);
        }
    }
    Ok(true)
}
