//! Checks read permissions first, so that a forbidden file is not reported as damaged.

use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};
use rustix::io::Errno;

use oncelog_store::journal::is_journal_file;
use oncelog_store::log::is_partition;

/// The files that are read besides the partitions and the journal.
const FILES: [&str; 4] = [".lock", "meta.db", "meta.db-wal", "backup.json"];

/// Returns the first file or directory that the user may not read.
pub(super) fn denied(root: &Path) -> Option<PathBuf> {
    let is_journal = |path: &PathBuf| path.file_name().is_some_and(|name| is_journal_file(&name.to_string_lossy()));
    let files = FILES.iter().map(|name| root.join(name)).chain(entries(root).filter(is_journal));
    std::iter::once(root.to_path_buf()).chain(files).find(|path| is_denied(path)).or_else(|| {
        let is_dir = |path: &PathBuf| path.file_name().is_some_and(|name| is_partition(&name.to_string_lossy()));
        let with_files = |dir: PathBuf| std::iter::once(dir.clone()).chain(entries(&dir));
        entries(root).filter(is_dir).flat_map(with_files).find(|path| is_denied(path))
    })
}

fn is_denied(path: &Path) -> bool {
    matches!(access(path, Access::READ_OK), Err(Errno::ACCESS | Errno::PERM))
}

/// Errors are ignored here, because the verification reports them.
fn entries(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path())
}
