//! Monitors free disk space, reports when it runs low or recovers, and renews the reserve.

use std::sync::Arc;
use std::sync::mpsc::Sender;

use oncelog_engine::Now;
use oncelog_metrics::DiskGauges;
use oncelog_store::StoreError;
use oncelog_store::space::{DiskSpace, ReserveRenewal, SpaceLevel, SpaceUsage};

use crate::messages::CoordinatorMessage;
use crate::scheduler::router::Router;
use crate::waiting::sleeper::SweepMessage;

/// The interval between measurements. Even a fast disk writes less than the low threshold in this time.
const INTERVAL_MS: i64 = 1_000;
/// The longest backoff after renewing the reserve failed. Each attempt fills a disk that overstates its free space.
const MAX_PAUSE_MS: i64 = 3_600_000;

/// The monitor runs on its own thread, because the disk may block it.
pub struct SpaceMonitor {
    space: Arc<DiskSpace>,
    sweeps: Sender<SweepMessage>,
    next_mono_ms: i64,
    /// The time of the next attempt to renew the reserve.
    renew_mono_ms: i64,
    pause_ms: i64,
    last_level: SpaceLevel,
    /// How often the reserve had been spent at the last measurement.
    spent: u64,
    has_warned: bool,
}

impl SpaceMonitor {
    /// The monitor requests a retention sweep through `sweeps` when space runs low.
    pub fn new(space: Arc<DiskSpace>, sweeps: Sender<SweepMessage>) -> Self {
        Self {
            space,
            sweeps,
            next_mono_ms: 0,
            renew_mono_ms: 0,
            pause_ms: 0,
            last_level: SpaceLevel::Ample,
            spent: 0,
            has_warned: false,
        }
    }

    /// Measures the disk without renewing the reserve, which would be too slow for startup. Returns the current time.
    pub fn measure(&mut self, now: Now, router: &Router) -> i64 {
        match self.space.measure() {
            Ok(measured) => self.report(&measured, router),
            Err(error) => self.warn_once(&format!("the free space of the disk is not known: {error}")),
        }
        now.mono_ms
    }

    /// Runs the periodic checks if they are due, and returns the monotonic time of the next run.
    pub fn turn(&mut self, now: Now, router: &Router, is_stopping: &dyn Fn() -> bool) -> i64 {
        if now.mono_ms < self.next_mono_ms {
            return self.next_mono_ms;
        }
        self.next_mono_ms = now.mono_ms.saturating_add(INTERVAL_MS);
        if self.space.is_dir_missing() {
            let why = "the data directory is no longer at its path: was a volume unmounted, or the directory moved?";
            router.broken(&StoreError::Broken(why.to_owned()));
        }
        self.measure(now, router);
        if now.mono_ms >= self.renew_mono_ms {
            self.renew(now, router, is_stopping);
        }
        router.partitions.retry_after_full_disk(router);
        router.partitions.backups().expire(now, self.last_level, |part| router.unlink_kept_files(part));
        self.next_mono_ms
    }

    fn renew(&mut self, now: Now, router: &Router, is_stopping: &dyn Fn() -> bool) {
        match self.space.renew_reserve(is_stopping) {
            Ok(ReserveRenewal::Created) => {
                self.pause_ms = 0;
                tracing::info!("disk space reserved for commits and aborts on a full disk");
            }
            Ok(ReserveRenewal::NotDue | ReserveRenewal::Interrupted) => {}
            Ok(ReserveRenewal::Failed(error)) => {
                self.pause_ms = self.pause_ms.saturating_mul(2).clamp(INTERVAL_MS, MAX_PAUSE_MS);
                self.renew_mono_ms = now.mono_ms.saturating_add(self.pause_ms);
                self.warn_once(&format!("no disk space can be reserved for commits and aborts: {error}"));
            }
            Err(error) => router.broken(&error),
        }
    }

    fn report(&mut self, measured: &SpaceUsage, router: &Router) {
        let SpaceUsage { total, free, level, thresholds, .. } = *measured;
        router.metrics().set_disk(&DiskGauges {
            total_bytes: total,
            free_bytes: free,
            low_free_bytes: thresholds.low,
            is_low: level == SpaceLevel::Low,
        });
        match (self.last_level, level) {
            (SpaceLevel::Ample, SpaceLevel::Low) => {
                tracing::error!("{}", self.space.low_message(free, &thresholds));
                // The send fails only after shutdown.
                drop(self.sweeps.send(SweepMessage::Now));
            }
            (SpaceLevel::Low, SpaceLevel::Ample) => {
                tracing::info!(free, "space is back: records and topics are accepted again")
            }
            (SpaceLevel::Ample, SpaceLevel::Ample) | (SpaceLevel::Low, SpaceLevel::Low) => {}
        }
        self.last_level = level;
        let spent = self.space.times_spent();
        for _ in self.spent..spent {
            router.metrics().disk_reserve_spent();
            tracing::error!(free, "the disk is full: the space reserved for commits and aborts was used");
        }
        self.spent = spent;
        if level == SpaceLevel::Ample && router.disk_full_reason().is_some() {
            router.to_coordinator(CoordinatorMessage::SpaceAvailable);
        }
    }

    fn warn_once(&mut self, why: &str) {
        if !self.has_warned {
            self.has_warned = true;
            tracing::warn!("{why}");
        }
    }
}
