//! The scrub's thread. It reads all segments from the device at a limited rate, and reports damage as a failed read does.
//!
//! A partition that is not open is read from its files. It is opened only if it needs recovery or seems damaged.
//! In a cluster, each pass begins with the bucket's copy of the cached bytes, because its own downloads evict those.

use std::sync::Arc;
use std::time::Duration;

use oncelog_clock::Clock;
use oncelog_cluster::{CacheScrub, ReplicatedState};
use oncelog_config::Storage;
use oncelog_engine::{Offset, PartitionId};
use oncelog_store::StoreError;
use oncelog_store::damage_notes::{DamageNote, ReadKind, RepeatableRead};
use oncelog_store::disk::Disk;
use oncelog_store::error::DataDamage;
use oncelog_store::log::SegmentScrub;
use oncelog_store::log::repair::repair_advice;
use oncelog_store::scrub_position::ScrubPosition;

use crate::messages::{Outgoing, PartitionMessage};
use crate::owners::partition::published::Availability;
use crate::scheduler::partitions::PartitionSlot;
use crate::scheduler::router::Router;
use crate::waiting::sleeper::{ShuttingDown, SweepSleeper, lower_priority};

const STEP_BYTES: u64 = 256 << 10;

/// Each step counts as at least this much, because opening a tiny segment is work too.
const MIN_STEP_BYTES: u64 = 64 << 10;

/// After startup the disk is left to recovery and to consumers that catch up.
const START_DELAY_MS: i64 = 600_000;

const SAVE_INTERVAL_MS: i64 = 60_000;

/// A partition that cannot be opened or read for now gets this many attempts in a pass, with a pause after each.
const ATTEMPTS: u32 = 100;
const RETRY_PAUSE: Duration = Duration::from_millis(100);

pub struct LogScrubber {
    settings: Storage,
    disk: Arc<dyn Disk>,
    /// `None` on a single node.
    replicated_state: Option<Arc<ReplicatedState>>,
    router: Arc<Router>,
    clock: Clock,
    sleeper: SweepSleeper,
    position: ScrubPosition,
    stored_mono_ms: i64,
    /// The time of the broker's startup. The scrub's thread has a low priority, and may begin much later.
    started_wall_ms: i64,
}

impl LogScrubber {
    pub fn new(
        settings: Storage,
        disk: Arc<dyn Disk>,
        replicated_state: Option<Arc<ReplicatedState>>,
        router: Arc<Router>,
        sleeper: SweepSleeper,
    ) -> Self {
        let clock = sleeper.clock();
        let position = ScrubPosition::default();
        let now = clock.now();
        Self {
            settings,
            disk,
            replicated_state,
            router,
            stored_mono_ms: now.mono_ms,
            started_wall_ms: now.wall_ms,
            clock,
            sleeper,
            position,
        }
    }

    /// Runs until it receives `Stop`.
    pub fn run(mut self) {
        if self.settings.scrub_interval_ms == 0 {
            return;
        }
        lower_priority("the scrub");
        match ScrubPosition::read(&*self.disk) {
            Ok(stored) => self.position = stored.unwrap_or_default(),
            Err(error) => tracing::warn!(%error, "the scrub begins a new pass"),
        }
        if self.disk.is_replicated() {
            // The file is lost with the cache. A fixed schedule keeps each take-over from downloading the whole bucket.
            let into_interval_ms = self.started_wall_ms.rem_euclid(self.settings.scrub_interval_ms);
            self.position.began_wall_ms = Some(self.started_wall_ms - into_interval_ms);
        }
        self.router.metrics().set_scrub_finished(self.position.finished_wall_ms);
        let Err(ShuttingDown) = self.run_passes();
    }

    fn run_passes(&mut self) -> Result<std::convert::Infallible, ShuttingDown> {
        let interval_ms = self.settings.scrub_interval_ms;
        let first_mono_ms = self.stored_mono_ms.saturating_add(START_DELAY_MS.min(interval_ms));
        self.hand_over_findings();
        self.sleeper.sleep_until(first_mono_ms)?;
        loop {
            if self.position.next.is_none() {
                let now = self.clock.now();
                let passed_ms =
                    self.position.began_wall_ms.map_or(interval_ms, |began| now.wall_ms.saturating_sub(began));
                self.sleeper.sleep_until(now.mono_ms.saturating_add(interval_ms - passed_ms.clamp(0, interval_ms)))?;
                self.position.began_wall_ms = Some(self.clock.now().wall_ms);
            }
            self.finish_pass()?;
        }
    }

    /// Earlier releases kept what they found in the scrub's own file.
    fn hand_over_findings(&mut self) {
        let findings = std::mem::take(&mut self.position.damaged);
        if findings.is_empty() {
            return;
        }
        for (part, from) in findings {
            let why = format!("an earlier scrub has found damage in the partition with id {}", part.0);
            let read = RepeatableRead { from, kind: ReadKind::Scrub };
            self.router
                .partitions
                .damages()
                .record_earlier(part, DamageNote { read, damage: DataDamage::of_content(why) });
        }
        self.router.store_damages();
        self.store();
    }

    fn scrub_cached(&self) -> Result<(), ShuttingDown> {
        let Some(mut scrub) = self.replicated_state.clone().map(CacheScrub::new) else { return Ok(()) };
        let mut failures = 0;
        loop {
            let pause = match scrub.step() {
                Ok(None) => return Ok(()),
                Ok(Some(bytes)) => {
                    failures = 0;
                    pause_after(bytes, self.settings.scrub_bytes_per_second)
                }
                Err(error) if failures >= ATTEMPTS => {
                    tracing::warn!(%error, "the scrub skips the objects of cached records until its next pass");
                    return Ok(());
                }
                Err(_) => {
                    failures += 1;
                    RETRY_PAUSE
                }
            };
            self.sleeper.pause(Some(pause))?;
        }
    }

    fn finish_pass(&mut self) -> Result<(), ShuttingDown> {
        self.scrub_cached()?;
        let (first, offset) = self.position.next.unwrap_or((PartitionId(0), 0));
        let parts: Vec<_> = self.router.partitions.all().into_iter().map(|(part, _)| part).collect();
        for part in parts.into_iter().filter(|part| *part >= first) {
            self.scrub_partition(part, if part == first { offset } else { 0 })?;
        }
        self.position.next = None;
        self.position.finished_wall_ms = Some(self.clock.now().wall_ms);
        self.store();
        self.router.metrics().set_scrub_finished(self.position.finished_wall_ms);
        tracing::info!(
            damaged_partitions = self.router.partitions.damages().count(),
            "the scrub has read all partitions"
        );
        Ok(())
    }

    fn scrub_partition(&mut self, part: PartitionId, mut from: Offset) -> Result<(), ShuttingDown> {
        let mut why = "it cannot be opened".to_owned();
        for _ in 0..ATTEMPTS {
            match self.attempt(part, &mut from)? {
                Attempt::Done => return Ok(()),
                Attempt::Damaged(DamageNote { read, damage }) => {
                    if self.router.partitions.damages().record(part, read, &damage) {
                        self.router.store_damages();
                        let advice = repair_advice(self.disk.is_replicated());
                        tracing::error!(part = part.0, why = damage.why, "the scrub has found damage; {advice}");
                    }
                    return Ok(());
                }
                Attempt::Later(error) => why = error.map_or(why, |error| error.to_string()),
            }
            self.sleeper.pause(Some(RETRY_PAUSE))?;
        }
        tracing::warn!(part = part.0, why, "the scrub skips a partition until its next pass");
        Ok(())
    }

    /// Verifies the partition from `from` on, and moves that past the sound segments.
    fn attempt(&mut self, part: PartitionId, from: &mut Offset) -> Result<Attempt, ShuttingDown> {
        let Some(slot) = self.router.partitions.slot(part) else { return Ok(Attempt::Done) };
        let reader = slot.shared.reader();
        let view = slot.shared.published();
        let reader = match (view.availability, reader) {
            (Availability::Open, Some(reader)) => reader,
            (Availability::Open, None) => return Ok(Attempt::Later(None)),
            (Availability::Unloaded, _) => return self.attempt_unopened(part, &slot, from),
            (Availability::Damaged | Availability::Gone, _) => return Ok(Attempt::Done),
        };
        let mut scrub = SegmentScrub::new(reader.clone(), *from, view.high_watermark);
        let verified = self.verify(part, &mut scrub, from)?;
        let read = RepeatableRead { from: scrub.reached().max(view.log_start), kind: ReadKind::Scrub };
        // A reload or the topic's deletion is published before it changes a file.
        let is_current = slot.shared.published().availability == Availability::Open
            && slot.shared.reader().is_some_and(|now| now.is_same(&reader));
        Ok(match verified {
            Ok(()) => Attempt::Done,
            Err(StoreError::Damaged(damage)) if is_current => Attempt::Damaged(DamageNote { read, damage }),
            Err(error) => Attempt::Later(Some(error)),
        })
    }

    fn attempt_unopened(
        &mut self,
        part: PartitionId,
        slot: &PartitionSlot,
        from: &mut Offset,
    ) -> Result<Attempt, ShuttingDown> {
        let partitions = &self.router.partitions;
        let Some(source) = partitions.unopened(slot) else { return Ok(Attempt::Later(None)) };
        let verified = match source.scrub(partitions.starts(), *from) {
            Ok(Some(mut scrub)) => self.verify(part, &mut scrub, from)?,
            Ok(None) => Ok(()),
            Err(error) => Err(error),
        };
        let Err(error) = verified else { return Ok(Attempt::Done) };
        self.router.deliver(Outgoing::Partition(part, PartitionMessage::Load));
        Ok(Attempt::Later(Some(error)))
    }

    fn verify(
        &mut self,
        part: PartitionId,
        scrub: &mut SegmentScrub,
        from: &mut Offset,
    ) -> Result<Result<(), StoreError>, ShuttingDown> {
        loop {
            let step = scrub.step(STEP_BYTES);
            *from = scrub.resumes_at();
            let bytes = match step {
                Ok(Some(bytes)) => bytes,
                Ok(None) => return Ok(Ok(())),
                Err(error) => return Ok(Err(error)),
            };
            self.router.metrics().scrubbed(bytes);
            self.position.next = Some((part, *from));
            if self.clock.now().mono_ms.saturating_sub(self.stored_mono_ms) >= SAVE_INTERVAL_MS {
                self.store();
            }
            self.sleeper.pause(Some(pause_after(bytes, self.settings.scrub_bytes_per_second)))?;
        }
    }

    fn store(&mut self) {
        self.stored_mono_ms = self.clock.now().mono_ms;
        if let Err(error) = self.position.write(&*self.disk) {
            tracing::warn!(%error, "the scrub cannot store its position, and will begin again after a restart");
        }
    }
}

enum Attempt {
    /// The partition is sound, deleted or offline already.
    Done,
    Damaged(DamageNote),
    /// The partition is being opened, has changed, or cannot be read for now.
    Later(Option<StoreError>),
}

/// Returns the pause that keeps a step below the rate, however fast it was. Time that is lost is never made up.
fn pause_after(bytes: u64, bytes_per_second: u64) -> Duration {
    Duration::from_micros(bytes.max(MIN_STEP_BYTES).saturating_mul(1_000_000).div_ceil(bytes_per_second.max(1)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pause_keeps_each_step_below_the_rate() {
        for (bytes, rate, micros) in [(1 << 20, 8 << 20, 125_000), (0, 1 << 20, 62_500), (1 << 20, u64::MAX, 1)] {
            assert_eq!(pause_after(bytes, rate), Duration::from_micros(micros), "{bytes} bytes at {rate}");
        }
    }
}
