//! The directory of a new backup. It has a temporary name until it is complete.

use std::ffi::OsString;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use oncelog_store::disk::Disk;
use oncelog_store::os_disk::OsDisk;
use oncelog_store::restored;

use super::copy::sync;
use super::manifest::Manifest;

/// This file proves that a directory holds an unfinished backup and may be removed.
const UNFINISHED_FILE: &str = "backup.unfinished";

pub(super) struct BackupDir {
    path: PathBuf,
    partial: PathBuf,
    pub(super) disk: OsDisk,
    state: State,
}

#[derive(PartialEq, Eq)]
enum State {
    Partial,
    Complete,
}

impl BackupDir {
    /// Creates `TARGET.partial`, replacing the remains of an interrupted backup.
    pub(super) fn create(path: &Path) -> Result<Self, String> {
        let label = path.display();
        let path = std::path::absolute(path).map_err(|error| format!("{label}: {error}"))?;
        let path: PathBuf = path.components().collect();
        let failed = |error: io::Error| format!("{label} cannot be created: {error}");
        // A directory cannot be renamed over a symbolic link, so the link is resolved.
        let path = match path.canonicalize() {
            Ok(found) => found,
            Err(_) if path.is_symlink() => return Err(format!("{label} is a dangling symbolic link")),
            Err(_) => path,
        };
        match std::fs::read_dir(&path).map(|mut entries| entries.next().is_some()) {
            Ok(_) if is_mounted(&path).map_err(failed)? => {
                return Err(format!(
                    "{label} is where a volume is mounted: name a new directory in it, such as {label}/1"
                ));
            }
            Ok(true) => return Err(format!("{label} is not empty: name a directory that does not exist yet")),
            Ok(false) => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(failed(error)),
        }
        let mut name =
            path.file_name().map(OsString::from).ok_or_else(|| format!("{label} does not name a new directory"))?;
        name.push(".partial");
        let partial = path.with_file_name(name);
        clear(&partial)?;
        let disk = OsDisk::new(&partial).map_err(failed)?;
        disk.create(Path::new(UNFINISHED_FILE)).map_err(failed)?;
        Ok(Self { path, partial, disk, state: State::Partial })
    }

    pub(super) fn root(&self) -> &Path {
        &self.partial
    }

    /// Flushes all files, then writes the manifest, then gives the directory its final name.
    pub(super) fn finish(mut self, manifest: &Manifest) -> Result<(), String> {
        let failed = |error: io::Error| format!("{} cannot be finished: {error}", self.path.display());
        self.disk.remove(Path::new(UNFINISHED_FILE)).map_err(failed)?;
        // A backup that is copied into place by hand, or started on, is a restore too.
        restored::mark(&self.disk).map_err(|error| format!("{} cannot be finished: {error}", self.path.display()))?;
        sync(&self.disk, &manifest.files)?;
        manifest.write(&self.disk)?;
        let parent = OsDisk::existing(self.path.parent().unwrap_or(Path::new("/"))).map_err(failed)?;
        let from = self.partial.file_name().unwrap_or_default();
        let to = self.path.file_name().unwrap_or_default();
        parent.rename(Path::new(from), Path::new(to)).map_err(failed)?;
        parent.sync_dir(Path::new("")).map_err(failed)?;
        self.state = State::Complete;
        Ok(())
    }
}

impl Drop for BackupDir {
    /// Removes an unfinished backup.
    fn drop(&mut self) {
        if self.state == State::Partial {
            drop(std::fs::remove_dir_all(&self.partial));
        }
    }
}

/// Removes what an interrupted backup left, and refuses anything else.
fn clear(partial: &Path) -> Result<(), String> {
    let label = partial.display();
    let failed = |error: io::Error| format!("{label} is in the way and cannot be removed: {error}");
    match std::fs::read_dir(partial) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(failed(error)),
        Ok(mut entries) => {
            if entries.next().is_some() && !partial.join(UNFINISHED_FILE).exists() {
                return Err(format!("{label} is in the way: it is not an unfinished backup, so it is left as it is"));
            }
            std::fs::remove_dir_all(partial).map_err(failed)
        }
    }
}

fn is_mounted(path: &Path) -> io::Result<bool> {
    let parent = path.parent().unwrap_or(path);
    Ok(std::fs::metadata(path)?.dev() != std::fs::metadata(parent)?.dev())
}
