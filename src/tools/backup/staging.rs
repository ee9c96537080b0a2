//! The copy of a backup inside the data directory, until it is complete and verified.

use std::io;
use std::path::{Path, PathBuf};

use oncelog_engine::SortedSet;
use oncelog_store::disk::Disk;
use oncelog_store::names::RESTORE_COPY;
use oncelog_store::os_disk::OsDisk;

use super::manifest::Manifest;

/// What is left in the folder is removed when this is dropped.
pub(super) struct Staging {
    pub(super) root: PathBuf,
    pub(super) disk: OsDisk,
}

impl Staging {
    /// Replaces what a killed restore has left. The data directory must be locked.
    pub(super) fn create(data_dir: &Path) -> io::Result<Self> {
        let root = data_dir.join(RESTORE_COPY);
        if root.try_exists()? {
            std::fs::remove_dir_all(&root)?;
        }
        Ok(Self { disk: OsDisk::new(&root)?, root })
    }

    /// Moves the files into the data directory, which must be marked as unfinished.
    pub(super) fn move_into(self, data_dir: &OsDisk, manifest: &Manifest) -> io::Result<()> {
        let names: SortedSet<&str> = manifest.files.iter().filter_map(|file| file.path.split('/').next()).collect();
        for name in names {
            data_dir.rename(&Path::new(RESTORE_COPY).join(name), Path::new(name))?;
        }
        drop(self);
        data_dir.sync_dir(Path::new(""))
    }
}

impl Drop for Staging {
    fn drop(&mut self) {
        drop(std::fs::remove_dir_all(&self.root));
    }
}
