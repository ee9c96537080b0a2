//! Paces the steps in which the space of removed segments is given back.

use std::time::Duration;

use oncelog_store::disk::Disk;
use oncelog_store::reclaim::NextReclaimStep;
use oncelog_store::space::{DiskSpace, SpaceLevel};

use crate::scheduler::router::Router;
use crate::waiting::sleeper::SweepSleeper;

/// Commits have the disk to themselves for this long between two steps.
const PAUSE: Duration = Duration::from_millis(20);

/// Runs until the broker stops. The disk's reclaimer must wake `sleeper`.
pub fn run(disk: &dyn Disk, space: &DiskSpace, router: &Router, sleeper: &SweepSleeper) {
    let Some(reclaimer) = disk.reclaimer() else { return };
    loop {
        let wait = match reclaimer.step(disk, sleeper.clock().mono_ms(), space.level() == SpaceLevel::Low) {
            Ok(NextReclaimStep::AtOnce) => Some(Duration::ZERO),
            Ok(NextReclaimStep::AfterPause) => Some(PAUSE),
            Ok(NextReclaimStep::WhenWoken) => None,
            Err(error) => {
                router.broken(&error);
                break;
            }
        };
        router.metrics().set_reclaiming_bytes(reclaimer.waiting_bytes());
        if sleeper.pause(wait).is_err() {
            break;
        }
    }
    reclaimer.stop();
}
