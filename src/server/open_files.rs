//! The process's limit of open files, which partitions and connections share.

use procfs::process::Process;

use oncelog_store::disk::Disk;
use oncelog_store::os_disk::open_files_limit;

/// Whether more than three quarters of the limit are in use, which is just below the alert for open files. Counting takes
/// a file itself, so a failure means yes.
pub(super) fn are_short() -> bool {
    !Process::myself().and_then(|process| process.fd_count()).is_ok_and(|open| open <= open_files_limit() / 4 * 3)
}

/// A cluster's partitions have no files of their own.
pub(super) fn warn_if_too_few(disk: &dyn Disk, partitions: usize) {
    if !disk.is_replicated() && partitions > disk.sizes().open_logs {
        tracing::warn!(
            limit = open_files_limit(),
            partitions,
            "the limit of open files is too low for the partitions, so clients may have to wait for idle ones to close \
             theirs: raise it to at least twice the number of partitions (ulimit -n, LimitNOFILE=)"
        );
    }
}
