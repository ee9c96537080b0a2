//! Finds out whether a replay that a failed read has stopped would get through now.

use std::path::{Path, PathBuf};

use oncelog_engine::log::segments::{FileKind, parse_file_name};

use super::is_kept_file;
use crate::StoreError;
use crate::cache::fill_cache;
use crate::disk::Disk;
use crate::log::{METADATA_FILE, RecoveryPoint};

/// Reads every file that replay may read for the log in `dir`, and changes nothing.
pub fn read_replayed_files(disk: &dyn Disk, dir: &Path, point: Option<RecoveryPoint>) -> Result<(), StoreError> {
    let failed = |path: &Path, error| StoreError::from_read(&path.display().to_string(), &error);
    let list = |dir: &Path| disk.list(dir).map_err(|error| failed(dir, error));
    let is_replayed = |name: &String| match parse_file_name(name) {
        Some((base, kind)) => kind == FileKind::Log && point.is_none_or(|point| base >= point.active_base),
        None => name == METADATA_FILE,
    };
    let own = list(dir)?.into_iter().filter(is_replayed).map(|name| dir.join(name));
    let kept = list(Path::new(""))?.into_iter().filter(|name| is_kept_file(name)).map(PathBuf::from);
    own.chain(kept)
        .try_for_each(|path| disk.open(&path).and_then(|file| fill_cache(&*file)).map_err(|error| failed(&path, error)))
}
