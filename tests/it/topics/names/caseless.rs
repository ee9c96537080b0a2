//! A volume that keeps the case of names and ignores it in lookups, as macOS and Windows do.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use oncelog_store::disk::{Disk, File};

pub(super) struct Caseless(pub(super) Arc<dyn Disk>);

impl Caseless {
    /// Spells each name as the existing file or directory does.
    fn resolve(&self, path: &Path) -> PathBuf {
        path.iter().fold(PathBuf::new(), |dir, name| {
            let existing = self.0.list(&dir).unwrap_or_default().into_iter().find(|one| name.eq_ignore_ascii_case(one));
            existing.map_or_else(|| dir.join(name), |existing| dir.join(existing))
        })
    }
}

macro_rules! by_path {
    ($($method:ident -> $result:ty),*) => {
        $(fn $method(&self, path: &Path) -> io::Result<$result> {
            self.0.$method(&self.resolve(path))
        })*
    };
}

impl Disk for Caseless {
    by_path!(open -> Arc<dyn File>, create -> Arc<dyn File>, size -> u64, modified_ms -> i64, exists -> bool);
    by_path!(created_ns -> Option<i64>, remove -> (), create_dir -> (), remove_dir -> (), list -> Vec<String>);
    by_path!(sync_dir -> ());

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.0.rename(&self.resolve(from), &self.resolve(to))
    }

    fn sync_all(&self) -> io::Result<()> {
        self.0.sync_all()
    }

    fn free_bytes(&self) -> io::Result<u64> {
        self.0.free_bytes()
    }
}
