//! The cleaner's thread. It periodically looks for partitions that are due, and compacts one at a time, dirtiest first.
//!
//! Like retention, it examines a partition that is not open by its file names and sizes, and opens it only if it is due.

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

use oncelog_clock::Clock;
use oncelog_config::Config;
use oncelog_engine::catalog::BrokerConfigLevels;
use oncelog_engine::compaction::{CompactionConfig, CompactionNeed};
use oncelog_engine::{PartitionId, SortedMap, TopicId};
use oncelog_store::StoreError;
use oncelog_store::log::SegmentSwapSizes;
use oncelog_store::log::repair::repair_advice;
use oncelog_store::log::{PassLimits, estimate_need};
use oncelog_store::space::SpaceLevel;

use super::pace::Pace;
use super::{CompactionJob, JobStep};
use crate::events::compaction::{CompactionPhase, CompactionStatus};
use crate::messages::{CoordinatorMessage, Outgoing};
use crate::owners::partition::published::Availability;
use crate::scheduler::router::Router;
use crate::waiting::sleeper::{ShuttingDown, SweepSleeper, lower_priority};

const STEP_BYTES: u64 = 256 << 10;

/// The longest wait between two checks for shutdown.
const PATIENCE: Duration = Duration::from_millis(50);

/// The pause after a failure. Each attempt may read the whole log before it fails again.
const FIRST_RETRY_MS: i64 = 15_000;
const MAX_RETRY_MS: i64 = 3_600_000;

pub struct LogCleaner {
    config: Config,
    levels: BrokerConfigLevels,
    clock: Clock,
    router: Arc<Router>,
    sleeper: SweepSleeper,
    /// The partitions whose last attempt failed.
    failed: SortedMap<PartitionId, Retry>,
    /// The partitions of compacted topics at the last survey.
    compacted: Vec<PartitionId>,
}

#[derive(Clone, Copy)]
struct Retry {
    at_mono_ms: i64,
    pause_ms: i64,
}

struct Candidate {
    topic: TopicId,
    part: PartitionId,
    /// The name of the partition's directory.
    name: String,
    settings: CompactionConfig,
    need: CompactionNeed,
}

impl LogCleaner {
    pub fn new(config: &Config, router: Arc<Router>, sleeper: SweepSleeper) -> Self {
        Self {
            config: config.clone(),
            levels: config.broker_levels(),
            clock: sleeper.clock(),
            router,
            sleeper,
            failed: SortedMap::new(),
            compacted: Vec::new(),
        }
    }

    /// Runs until it receives `Stop`. The first sweep is one interval after `began_mono_ms`.
    pub fn run(mut self, began_mono_ms: i64) {
        lower_priority("compaction");
        let mut due_mono_ms = began_mono_ms.saturating_add(self.config.topics.compaction_check_interval_ms);
        // Segments are sealed at most once in an interval. A log that gets records with old timestamps is always
        // overdue, and would otherwise be read again without a pause.
        let mut roll_mono_ms = due_mono_ms;
        while self.sleeper.sleep_until(due_mono_ms).is_ok() {
            let now_ms = self.clock.now().mono_ms;
            let may_roll = now_ms >= roll_mono_ms;
            if may_roll {
                roll_mono_ms = now_ms.saturating_add(self.config.topics.compaction_check_interval_ms);
            }
            match self.sweep(may_roll) {
                Ok(true) => {}
                Ok(false) => due_mono_ms = roll_mono_ms,
                Err(ShuttingDown) => return,
            }
        }
    }

    /// Gives each partition that is due one pass. Returns whether any was completed, in which case more may be due.
    fn sweep(&mut self, may_roll: bool) -> Result<bool, ShuttingDown> {
        let mut has_worked = false;
        let mut candidates = self.survey(may_roll);
        candidates.sort_by(|one, other| other.need.dirty_ratio.total_cmp(&one.need.dirty_ratio));
        let mut pace = Pace::new(self.config.topics.compaction_busy_percent, self.appended(), self.clock.now().mono_ms);
        for candidate in &candidates {
            match self.compact(candidate, &mut pace)? {
                Ok(is_complete) => {
                    has_worked |= is_complete;
                    self.failed.remove(&candidate.part);
                    self.router.compaction.update(candidate.part, &|status| CompactionStatus {
                        phase: CompactionPhase::Waiting,
                        ..status
                    });
                }
                Err(error) => {
                    if matches!(error, StoreError::Damaged(_)) {
                        self.look_for_damage(candidate.part)?;
                    }
                    self.record_failure(candidate.part, &candidate.name, &error);
                }
            }
            self.router.metrics().set_uncleanable_partitions(self.failed.len());
        }
        self.router.metrics().set_compaction_delay(0);
        Ok(has_worked)
    }

    /// Returns the partitions that have work, updates the gauges, and tells the coordinator which records are gone.
    fn survey(&mut self, may_roll: bool) -> Vec<Candidate> {
        let catalog = self.router.catalog();
        let now = self.clock.now();
        let mut candidates = Vec::new();
        let mut clean_ends = Vec::new();
        let mut dirty_bytes = 0_u64;
        let failed_before = std::mem::take(&mut self.failed);
        self.compacted.clear();
        let compacted: Vec<_> =
            catalog.iter().filter(|topic| topic.settings.cleanup(&self.levels).compacts()).collect();
        for topic in compacted {
            let Some(settings) = CompactionConfig::of(&topic.settings.in_effect(&self.levels)) else { continue };
            self.compacted.extend(topic.parts.iter());
            for (index, part) in topic.parts.iter().copied().enumerate() {
                let retry = failed_before.get(&part).copied();
                self.failed.extend(retry.map(|retry| (part, retry)));
                let name = format!("{}-{index}", topic.name);
                let need = self.need(part, &settings, now.wall_ms);
                dirty_bytes = dirty_bytes.saturating_add(need.as_ref().map_or(0, |need| need.dirty_bytes));
                if let Ok(need) = &need {
                    self.report_need(part, need, retry.is_some());
                    clean_ends.extend((need.clean_end > 0).then_some((part, need.clean_end)));
                }
                match need.map(|need| CompactionNeed { wants_roll: need.wants_roll && may_roll, ..need }) {
                    _ if retry.is_some_and(|retry| now.mono_ms < retry.at_mono_ms) => {}
                    Ok(need) if need.is_due || need.wants_roll => {
                        candidates.push(Candidate { topic: topic.id, part, name, settings, need });
                    }
                    Ok(_) => drop(self.failed.remove(&part)),
                    Err(error) => self.record_failure(part, &name, &error),
                }
            }
        }
        if !clean_ends.is_empty() {
            self.router.to_coordinator(CoordinatorMessage::Compacted(clean_ends));
        }
        self.router.compaction.keep_only(&self.compacted);
        self.router.metrics().set_dirty_bytes(dirty_bytes);
        self.router.metrics().set_uncleanable_partitions(self.failed.len());
        candidates
    }

    fn report_need(&self, part: PartitionId, need: &CompactionNeed, has_failed: bool) {
        let phase = match (need.is_due, has_failed) {
            (false, _) => CompactionPhase::Waiting,
            (true, false) => CompactionPhase::Due,
            (true, true) => CompactionPhase::Failed,
        };
        self.router.compaction.update(part, &|status| CompactionStatus {
            phase,
            dirty_bytes: need.dirty_bytes,
            ..status
        });
    }

    fn need(&self, part: PartitionId, settings: &CompactionConfig, now_ms: i64) -> Result<CompactionNeed, StoreError> {
        let partitions = &self.router.partitions;
        let Some(slot) = partitions.slot(part) else { return Ok(CompactionNeed::default()) };
        let view = slot.shared.published();
        let need = match view.availability {
            Availability::Open => {
                slot.shared.reader().map(|log| log.compaction_need(settings, view.last_stable, now_ms))
            }
            Availability::Unloaded => {
                partitions.unopened(&slot).map(|source| estimate_need(&source.disk, &source.dir, settings, now_ms))
            }
            Availability::Damaged | Availability::Gone => None,
        };
        // Retention or the topic's deletion may have removed a file meanwhile.
        let after = slot.shared.published();
        let is_steady = (after.availability, after.log_start) == (view.availability, view.log_start);
        need.filter(|need| need.is_ok() || is_steady).unwrap_or(Ok(CompactionNeed::default()))
    }

    /// Runs one job. Returns whether it completed a pass.
    fn compact(&self, candidate: &Candidate, pace: &mut Pace) -> Result<Result<bool, StoreError>, ShuttingDown> {
        let router = &self.router;
        let part = candidate.part;
        let began = self.clock.exact();
        let limits = PassLimits {
            map_bytes: self.config.memory.compaction_bytes,
            seed: RandomState::new().hash_one(part.0),
            step_bytes: STEP_BYTES,
            low_free_bytes: router.partitions.space().thresholds().low,
        };
        let mut job = CompactionJob::new(candidate.settings, limits, candidate.need.wants_roll);
        let began_mono_ms = self.clock.now().mono_ms;
        let mut read_bytes = 0;
        let mut bytes_before = 0;
        let mut bytes_after = 0;
        loop {
            let step_began = self.clock.exact();
            let step = job.step(self.clock.now(), PATIENCE);
            let may_change = matches!(step, Ok(JobStep::Send(_)) | Err(_));
            if router.failure().is_some() || may_change && !self.is_current(candidate, &job) {
                return Ok(Ok(false));
            }
            match step {
                Ok(JobStep::Send(message)) => router.deliver(Outgoing::Partition(part, message)),
                Ok(JobStep::Read(bytes)) => {
                    router.metrics().compaction_read(bytes);
                    read_bytes = bytes.saturating_add(read_bytes);
                    router.compaction.update(part, &|status| CompactionStatus {
                        phase: CompactionPhase::Running,
                        read_bytes,
                        ..status
                    });
                    router.metrics().set_compaction_delay(self.clock.now().mono_ms.saturating_sub(pace.began_mono_ms));
                    pace.count(bytes, &|| self.appended(), self.clock.now().mono_ms);
                    self.rest(pace, self.clock.exact().saturating_sub(step_began))?;
                }
                Ok(JobStep::Waiting) => {}
                Ok(JobStep::Postponed) => self.sleeper.pause(Some(PATIENCE))?,
                Ok(JobStep::Swapped(SegmentSwapSizes { old_bytes: before, new_bytes: after })) => {
                    router.metrics().segments_compacted(before, after);
                    bytes_before = before.saturating_add(bytes_before);
                    bytes_after = after.saturating_add(bytes_after);
                }
                Ok(JobStep::Finished) => break,
                Ok(JobStep::Abandoned) => return Ok(Ok(false)),
                Err(error) => return Ok(Err(error)),
            }
            let earned_ms = read_bytes
                .saturating_mul(1_000)
                .checked_div(self.config.topics.compaction_bytes_per_second)
                .unwrap_or(0);
            self.sleeper.sleep_until(began_mono_ms.saturating_add_unsigned(earned_ms))?;
        }
        router.metrics().compaction_finished();
        let finished_wall_ms = Some(self.clock.now().wall_ms);
        let freed_bytes = u64::saturating_sub(bytes_before, bytes_after);
        router.compaction.update(part, &|status| CompactionStatus { finished_wall_ms, freed_bytes, ..status });
        let dir = &candidate.name;
        let took = self.clock.exact().saturating_sub(began);
        tracing::info!(part = part.0, %dir, read_bytes, bytes_before, bytes_after, ?took, "log compacted");
        Ok(Ok(true))
    }

    /// On a full disk, freeing space is what helps transactions.
    fn rest(&self, pace: &Pace, worked: Duration) -> Result<(), ShuttingDown> {
        let partitions = &self.router.partitions;
        let since_commit_ms = self.clock.now().mono_ms.saturating_sub(partitions.commits().decided_mono_ms());
        match pace.rest(worked, since_commit_ms) {
            Some(rest) if partitions.space().level() != SpaceLevel::Low => self.sleeper.pause(Some(rest)),
            Some(_) | None => Ok(()),
        }
    }

    /// Adds up the bytes that were appended to compacted topics.
    fn appended(&self) -> u64 {
        let slots = self.compacted.iter().filter_map(|part| self.router.partitions.slot(*part));
        slots.map(|slot| slot.shared.appended_bytes()).sum()
    }

    /// Whether the partition still has the settings and the files that the job began with.
    fn is_current(&self, candidate: &Candidate, job: &CompactionJob) -> bool {
        let catalog = self.router.catalog();
        let topic = catalog.topic_by_id(candidate.topic);
        let settings = topic.and_then(|topic| CompactionConfig::of(&topic.settings.in_effect(&self.levels)));
        let Some(slot) = self.router.partitions.slot(candidate.part) else { return false };
        settings == Some(candidate.settings) && !slot.shared.reader().is_some_and(|reader| job.is_stale(&reader))
    }

    /// The error of a pass proves no damage of the log, because the pass also reads files of its own.
    fn look_for_damage(&self, part: PartitionId) -> Result<(), ShuttingDown> {
        let partitions = &self.router.partitions;
        let Some(slot) = partitions.slot(part) else { return Ok(()) };
        let mut between_steps = || self.sleeper.pause(Some(Duration::ZERO));
        if let Some(why) = partitions.damages().examine(part, &slot.shared, &mut between_steps)? {
            self.router.store_damages();
            let advice = repair_advice(self.config.cluster.is_enabled);
            tracing::error!(part = part.0, why, "compaction has found damage; {advice}");
        }
        Ok(())
    }

    fn record_failure(&mut self, part: PartitionId, dir: &str, error: &StoreError) {
        let doubled = |retry: &Retry| retry.pause_ms.saturating_mul(2).min(MAX_RETRY_MS);
        // The end of an outage of the bucket or the database is not announced, so the pause stays short.
        let is_outage = self.config.cluster.is_enabled && matches!(error, StoreError::Busy(_) | StoreError::Full(_));
        let earlier = self.failed.get(&part).copied();
        let pause_ms = earlier.as_ref().filter(|_| !is_outage).map_or(FIRST_RETRY_MS, doubled);
        self.failed.insert(part, Retry { at_mono_ms: self.clock.now().mono_ms.saturating_add(pause_ms), pause_ms });
        self.router.compaction.update(part, &|status| CompactionStatus { phase: CompactionPhase::Failed, ..status });
        let what = "a partition cannot be compacted; it is served as before";
        if earlier.is_none() || !is_outage {
            tracing::warn!(part = part.0, %dir, %error, retry_in_ms = pause_ms, "{what}");
        }
    }
}
