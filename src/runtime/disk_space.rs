//! Looks after the disk's room: measures it, says when it gets low and when it is back, sets some aside.

use std::sync::Arc;
use std::sync::mpsc::Sender;

use crate::engine::Now;
use crate::metrics::DiskGauges;
use crate::runtime::messages::CoordinatorMessage;
use crate::runtime::retention::SweepMessage;
use crate::runtime::router::Router;
use crate::store::StoreError;
use crate::store::space::{ReserveRenewal, Space, SpaceLevel, SpaceUsage, low_space_message};

/// Between two looks, in milliseconds. A fast disk takes less than the low mark in that time.
const INTERVAL_MS: i64 = 1_000;
/// Longest pause after room could not be set aside, in milliseconds: trying fills a disk that shows more room than it has.
const MAX_PAUSE_MS: i64 = 3_600_000;

/// Who looks. A plain value that a thread of its own drives, since the disk may make it wait.
pub struct SpaceMonitor {
    space: Arc<Space>,
    sweeps: Sender<SweepMessage>,
    next_mono_ms: i64,
    /// When room is to be set aside again, and how long the pause before was.
    renew_mono_ms: i64,
    pause_ms: i64,
    /// The room that was told of last.
    said: SpaceLevel,
    /// Times the reserve had been given up at the last look.
    spent: u64,
    told: Told,
}

/// Whether it was said already that something does not work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Told {
    Nothing,
    Failure,
}

impl SpaceMonitor {
    /// Looks after `space`; has what may go swept away when it gets low.
    #[must_use]
    pub fn new(space: Arc<Space>, sweeps: Sender<SweepMessage>) -> Self {
        Self {
            space,
            sweeps,
            next_mono_ms: 0,
            renew_mono_ms: 0,
            pause_ms: 0,
            said: SpaceLevel::Ample,
            spent: 0,
            told: Told::Nothing,
        }
    }

    /// The first look, which sets nothing aside: that takes a while.
    pub fn measure(&mut self, now: Now, router: &Router) -> i64 {
        match self.space.measure() {
            Ok(measured) => self.report(&measured, router),
            Err(error) => self.warn_once(&format!("the free space of the disk is not known: {error}")),
        }
        now.mono_ms
    }

    /// Looks if it is time to, and does what there is to be done; gives the moment of the next look, on the monotonic clock.
    pub fn turn(&mut self, now: Now, router: &Router) -> i64 {
        if now.mono_ms < self.next_mono_ms {
            return self.next_mono_ms;
        }
        self.next_mono_ms = now.mono_ms.saturating_add(INTERVAL_MS);
        if self.space.is_dir_missing() {
            let why =
                "the data directory is not in its place any more: was a volume unmounted, or the directory moved?";
            router.broken(&StoreError::Broken(why.to_owned()));
        }
        self.measure(now, router);
        if now.mono_ms >= self.renew_mono_ms {
            self.renew(now, router);
        }
        router.partitions.retry_after_full_disk(router);
        router.partitions.backups().expire(now, self.said, router);
        self.next_mono_ms
    }

    fn renew(&mut self, now: Now, router: &Router) {
        match self.space.renew_reserve() {
            Ok(ReserveRenewal::Created) => {
                self.pause_ms = 0;
                tracing::info!("disk space reserved for commits and aborts on a full disk");
            }
            Ok(ReserveRenewal::NotDue) => {}
            Ok(ReserveRenewal::Failed(error)) => {
                self.pause_ms = self.pause_ms.saturating_mul(2).clamp(INTERVAL_MS, MAX_PAUSE_MS);
                self.renew_mono_ms = now.mono_ms.saturating_add(self.pause_ms);
                self.warn_once(&format!("no disk space can be reserved for commits and aborts: {error}"));
            }
            Err(error) => router.broken(&error),
        }
    }

    fn report(&mut self, measured: &SpaceUsage, router: &Router) {
        let SpaceUsage { total, free, level: room, thresholds: marks, .. } = *measured;
        router.metrics().set_disk(&DiskGauges {
            total_bytes: total,
            free_bytes: free,
            low_free_bytes: marks.low,
            is_low: room == SpaceLevel::Low,
        });
        match (self.said, room) {
            (SpaceLevel::Ample, SpaceLevel::Low) => {
                tracing::error!("{}", low_space_message(free, &marks));
                // Nobody reads it any more once the broker has ended.
                drop(self.sweeps.send(SweepMessage::Now));
            }
            (SpaceLevel::Low, SpaceLevel::Ample) => {
                tracing::info!(free, "disk space is back: records and topics are taken again")
            }
            (SpaceLevel::Ample, SpaceLevel::Ample) | (SpaceLevel::Low, SpaceLevel::Low) => {}
        }
        self.said = room;
        let spent = self.space.times_spent();
        for _ in self.spent..spent {
            router.metrics().disk_reserve_spent();
            tracing::error!(free, "the disk is full: the space reserved for commits and aborts was used");
        }
        self.spent = spent;
        if room == SpaceLevel::Ample && router.disk_full_reason().is_some() {
            router.to_coordinator(CoordinatorMessage::SpaceAvailable);
        }
    }

    fn warn_once(&mut self, why: &str) {
        if self.told == Told::Nothing {
            self.told = Told::Failure;
            tracing::warn!("{why}");
        }
    }
}
