//! The sizes at which the store changes its course.

/// A [`Disk`](crate::disk::Disk) says which sizes suit it. A real one has [`StoreSizes::REAL`], with `open_logs` from
/// the process's limit and `reclaim_step_bytes` from the page size. A simulated one can be given small sizes, so that a short run crosses every limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoreSizes {
    /// The size of a new half of the journal. It is small to keep startup fast.
    pub new_half_bytes: usize,
    /// The size limit of an entry of the journal. For a larger append, flushing the segment is cheaper than a copy.
    pub entry_bytes: usize,
    /// A few files are settled after this many bytes of journal, and more files after more.
    pub settle_bytes: u64,
    /// A log is flushed once it has more than this in the journal alone, because a long flush delays the journal's own writes.
    pub write_back_bytes: usize,
    /// The slots of the table `recent`. They limit how long a fold takes, which is a few milliseconds if no row changes twice.
    pub recent_slots: usize,
    /// A real slot fills a page of 1 KiB. All have one size, because SQLite then overwrites one without touching another page.
    /// No slot may be larger than a real one.
    pub slot_bytes: usize,
    /// An idle `meta.db` is checkpointed after this many commits.
    pub idle_commits: u64,
    /// With at least this many files, one flush of the whole file system is cheaper than one for each.
    pub sync_all_files: usize,
    /// How much one read passes over in search of a batch that its topic does not hide.
    pub hidden_scan_bytes: usize,
    /// How many threads may wait for the disk side by side. With one, the order of operations is the same in every run.
    pub threads: usize,
    /// How many logs may have a file open during recovery. A broker with more partitions may run short of files.
    pub open_logs: usize,
    /// How much of a removed segment is freed at a time. It must be a multiple of the largest folio.
    pub reclaim_step_bytes: u64,
}

impl StoreSizes {
    pub const REAL: Self = Self {
        new_half_bytes: 128 << 10,
        entry_bytes: 64 << 10,
        settle_bytes: 16 << 20,
        write_back_bytes: 512 << 10,
        recent_slots: 128,
        slot_bytes: 980,
        idle_commits: 64,
        sync_all_files: 32,
        hidden_scan_bytes: 16 << 20,
        threads: 8,
        open_logs: usize::MAX,
        reclaim_step_bytes: 4 << 20,
    };

    /// The largest folio is a huge page, which has as many pages as one page has entries of 8 bytes.
    pub(crate) fn for_pages_of(page_bytes: u64) -> Self {
        let folio_bytes = page_bytes.saturating_mul(page_bytes / 8);
        Self { reclaim_step_bytes: Self::REAL.reclaim_step_bytes.max(folio_bytes), ..Self::REAL }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_of_reclaiming_cuts_through_no_folio() {
        for (page_kib, folio_mib, step_mib) in [(4, 2, 4), (16, 32, 32), (64, 512, 512)] {
            let step_bytes = StoreSizes::for_pages_of(page_kib << 10).reclaim_step_bytes;
            assert_eq!((step_bytes % (folio_mib << 20), step_bytes >> 20), (0, step_mib), "{page_kib} KiB");
        }
    }
}
