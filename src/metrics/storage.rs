//! What is on the disk, and what the disk takes.

use std::time::Duration;

use prometheus::{Error, IntCounter, IntGauge};

use super::series::{Histograms, Registrar};
use super::{BUCKETS, Metrics, SyncedFile, count};

#[derive(Debug)]
pub(super) struct Storage {
    fsync: Histograms<SyncedFile>,
    journal_stalls: IntCounter,
    partitions_offline: IntGauge,
    log_verified_bytes: IntCounter,
    segments_removed: IntCounter,
    bytes_removed: IntCounter,
    log_bytes: IntGauge,
    log_segments: IntGauge,
    unverified_bytes: IntGauge,
    disk_total_bytes: IntGauge,
    disk_free_bytes: IntGauge,
    disk_low_free_bytes: IntGauge,
    disk_space_low: IntGauge,
    disk_reserve_spent: IntCounter,
}

/// What logs take at one moment, those that are loaded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LogSizes {
    /// Bytes of batches.
    pub bytes: u64,
    /// Segments.
    pub segments: u64,
    /// Bytes that a recovery would have to verify.
    pub unverified_bytes: u64,
}

/// The disk that the data directory is on, at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DiskGauges {
    /// Bytes of the whole disk.
    pub total_bytes: u64,
    /// Bytes that may still be written.
    pub free_bytes: u64,
    /// Free bytes below which records are refused.
    pub low_free_bytes: u64,
    /// Whether records are refused now.
    pub is_low: bool,
}

impl Storage {
    pub(super) fn new(table: &Registrar) -> Result<Self, Error> {
        Ok(Self {
            fsync: table.histograms(
                (
                    "fsync_duration_seconds",
                    "Duration of fsync calls on the journal, partition logs (log) and meta.db (ledger)",
                ),
                "file",
                BUCKETS,
            )?,
            journal_stalls: table.counter(
                "journal_stalls_total",
                "Times writes waited because the journal was full until other files were flushed",
            )?,
            partitions_offline: table.int_gauge(
                "partitions_offline",
                "Partitions that can be neither read nor written because their files are damaged",
            )?,
            log_verified_bytes: table.counter(
                "log_verified_bytes_total",
                "Bytes of partition logs verified because the broker had not been shut down cleanly",
            )?,
            segments_removed: table.counter(
                "log_segments_removed_total",
                "Segment files deleted from partition logs, by retention or on request",
            )?,
            bytes_removed: table
                .counter("log_bytes_removed_total", "Bytes deleted from partition logs, by retention or on request")?,
            log_bytes: table.int_gauge("log_bytes", "Size of the logs of partitions used since the start")?,
            log_segments: table.int_gauge("log_segments", "Segment files of partitions used since the start")?,
            unverified_bytes: table.int_gauge(
                "checkpoint_debt_bytes",
                "Bytes of partition logs that the next start would have to verify if the broker crashed now",
            )?,
            disk_total_bytes: table.int_gauge("disk_total_bytes", "Size of the file system that holds data_dir")?,
            disk_free_bytes: table.int_gauge("disk_free_bytes", "Free disk space for data_dir")?,
            disk_low_free_bytes: table.int_gauge(
                "disk_low_free_bytes",
                "Free disk space below which records are refused (storage.low_free_bytes)",
            )?,
            disk_space_low: table
                .int_gauge("disk_space_low", "1 while records are refused because the disk is almost full")?,
            disk_reserve_spent: table.counter(
                "disk_reserve_spent_total",
                "Times the disk was completely full and the space reserved for commits and aborts was used",
            )?,
        })
    }
}

impl Metrics {
    /// An upper bound of the seconds that 99 of 100 flushes since the start took, if one is known.
    #[must_use]
    pub fn fsync_p99_seconds(&self) -> Option<f64> {
        self.storage.fsync.p99()
    }

    /// A sync came back.
    pub fn synced(&self, file: SyncedFile, took: Duration) {
        self.storage.fsync.observe(file, took.as_secs_f64());
    }

    /// The journal was full while somebody waited for it.
    pub fn journal_stalled(&self) {
        self.storage.journal_stalls.inc();
    }

    /// Sets how many partitions cannot be served.
    pub fn set_partitions_offline(&self, count: i64) {
        self.storage.partitions_offline.set(count);
    }

    /// A partition was opened after an end that was not in order, and so many bytes of its log were verified.
    pub fn log_verified(&self, bytes: u64) {
        self.storage.log_verified_bytes.inc_by(bytes);
    }

    /// Bytes verified so far.
    #[must_use]
    pub fn log_verified_bytes(&self) -> u64 {
        self.storage.log_verified_bytes.get()
    }

    /// Segments left a log, by retention or because a client asked.
    pub fn segments_removed(&self, segments: u64, bytes: u64) {
        self.storage.segments_removed.inc_by(segments);
        self.storage.bytes_removed.inc_by(bytes);
    }

    /// Sets what logs take.
    pub fn set_log_sizes(&self, sizes: &LogSizes) {
        self.storage.log_bytes.set(count(sizes.bytes));
        self.storage.log_segments.set(count(sizes.segments));
        self.storage.unverified_bytes.set(count(sizes.unverified_bytes));
    }

    /// Sets how much room the disk has.
    pub fn set_disk(&self, disk: &DiskGauges) {
        self.storage.disk_total_bytes.set(count(disk.total_bytes));
        self.storage.disk_free_bytes.set(count(disk.free_bytes));
        self.storage.disk_low_free_bytes.set(count(disk.low_free_bytes));
        self.storage.disk_space_low.set(i64::from(disk.is_low));
    }

    /// What was set aside was given up for a write that found the disk full.
    pub fn disk_reserve_spent(&self) {
        self.storage.disk_reserve_spent.inc();
    }
}
