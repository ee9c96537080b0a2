//! Log sizes, fsync latency and disk space.

use std::time::Duration;

use prometheus::{Error, Gauge, IntCounter, IntGauge};

use super::series::{Histograms, Registrar};
use super::{BUCKETS, Metrics, SyncedFile, count, seconds};

#[derive(Debug)]
pub(super) struct Storage {
    fsync: Histograms<SyncedFile>,
    journal_stalls: IntCounter,
    journal_erased_until: Gauge,
    partitions_offline: IntGauge,
    log_verified_bytes: IntCounter,
    segments_removed: IntCounter,
    bytes_removed: IntCounter,
    log_bytes: IntGauge,
    log_segments: IntGauge,
    unverified_bytes: IntGauge,
    disk_total_bytes: IntGauge,
    disk_free_bytes: IntGauge,
    disk_reclaiming_bytes: IntGauge,
    disk_low_free_bytes: IntGauge,
    disk_space_low: IntGauge,
    disk_reserve_spent: IntCounter,
}

/// The totals over all loaded logs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LogSizes {
    pub bytes: u64,
    pub segments: u64,
    /// Bytes that a recovery would have to verify.
    pub unverified_bytes: u64,
}

/// The space on the file system of the data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DiskGauges {
    pub total_bytes: u64,
    pub free_bytes: u64,
    /// Free bytes below which records are refused.
    pub low_free_bytes: u64,
    /// Whether records are refused now.
    pub is_low: bool,
}

impl Storage {
    pub(super) fn new(registrar: &Registrar) -> Result<Self, Error> {
        Ok(Self {
            fsync: registrar.histograms(
                "fsync_duration_seconds",
                "Duration of fsync calls on the journal, partition logs (log) and meta.db (ledger)",
                "file",
                BUCKETS,
            )?,
            journal_stalls: registrar.counter(
                "journal_stalls_total",
                "Times the journal was full, so that writes had to wait for other files to be flushed",
            )?,
            journal_erased_until: registrar.gauge(
                "journal_erased_until_timestamp_seconds",
                "A single node's journal files hold no record from before this Unix timestamp; 0 until the files are first erased",
            )?,
            partitions_offline: registrar.int_gauge(
                "partitions_offline",
                "Partitions that are partly or wholly unreadable because their files are damaged",
            )?,
            log_verified_bytes: registrar.counter(
                "log_verified_bytes_total",
                "Bytes of partition logs verified because the broker had not been shut down cleanly",
            )?,
            segments_removed: registrar.counter(
                "log_segments_removed_total",
                "Segment files deleted from partition logs, by retention or on request",
            )?,
            bytes_removed: registrar
                .counter("log_bytes_removed_total", "Bytes deleted from partition logs, by retention or on request")?,
            log_bytes: registrar.int_gauge("log_bytes", "Size of the logs of partitions used since startup")?,
            log_segments: registrar.int_gauge("log_segments", "Segment files of partitions used since startup")?,
            unverified_bytes: registrar.int_gauge(
                "checkpoint_debt_bytes",
                "Bytes of partition logs that recovery would have to verify if the broker crashed now",
            )?,
            disk_total_bytes: registrar.int_gauge("disk_total_bytes", "Size of the file system that holds data_dir")?,
            disk_free_bytes: registrar.int_gauge("disk_free_bytes", "Free disk space for data_dir")?,
            disk_reclaiming_bytes: registrar.int_gauge("disk_reclaiming_bytes", "Disk space of removed files that is still being freed in small steps")?,
            disk_low_free_bytes: registrar.int_gauge(
                "disk_low_free_bytes",
                "Free disk space below which records are refused (storage.low_free_bytes)",
            )?,
            disk_space_low: registrar
                .int_gauge("disk_space_low", "1 while records are refused because the disk is almost full")?,
            disk_reserve_spent: registrar.counter(
                "disk_reserve_spent_total",
                "Times the disk was completely full and the space reserved for commits and aborts was used",
            )?,
        })
    }
}

impl Metrics {
    /// Returns an upper bound on the p99 fsync latency since startup, if one is known.
    pub fn fsync_p99_seconds(&self) -> Option<f64> {
        self.storage.fsync.p99()
    }

    pub fn synced(&self, file: SyncedFile, took: Duration) {
        self.storage.fsync.observe(file, took.as_secs_f64());
    }

    /// Counts a wait for space in the journal.
    pub fn journal_stalled(&self) {
        self.storage.journal_stalls.inc();
    }

    pub fn set_journal_erased_until(&self, wall_ms: i64) {
        self.storage.journal_erased_until.set(seconds(wall_ms));
    }

    pub fn set_partitions_offline(&self, count: i64) {
        self.storage.partitions_offline.set(count);
    }

    /// Counts the bytes verified when a partition is opened after an unclean shutdown.
    pub fn log_verified(&self, bytes: u64) {
        self.storage.log_verified_bytes.inc_by(bytes);
    }

    pub fn log_verified_bytes(&self) -> u64 {
        self.storage.log_verified_bytes.get()
    }

    /// Counts segments deleted by retention or DeleteRecords.
    pub fn segments_removed(&self, segments: u64, bytes: u64) {
        self.storage.segments_removed.inc_by(segments);
        self.storage.bytes_removed.inc_by(bytes);
    }

    pub fn set_log_sizes(&self, sizes: &LogSizes) {
        self.storage.log_bytes.set(count(sizes.bytes));
        self.storage.log_segments.set(count(sizes.segments));
        self.storage.unverified_bytes.set(count(sizes.unverified_bytes));
    }

    pub fn set_disk(&self, disk: &DiskGauges) {
        self.storage.disk_total_bytes.set(count(disk.total_bytes));
        self.storage.disk_free_bytes.set(count(disk.free_bytes));
        self.storage.disk_low_free_bytes.set(count(disk.low_free_bytes));
        self.storage.disk_space_low.set(i64::from(disk.is_low));
    }

    pub fn set_reclaiming_bytes(&self, bytes: u64) {
        self.storage.disk_reclaiming_bytes.set(count(bytes));
    }

    /// Counts a release of the reserved space for a write that hit a full disk.
    pub fn disk_reserve_spent(&self) {
        self.storage.disk_reserve_spent.inc();
    }
}
