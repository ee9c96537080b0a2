//! Schedules the leader's purges. A [`BucketPurge`] has the bucket's objects that contain deleted records rewritten without
//! those records.
//!
//! Deleted records must be erased within about twice `cluster.history_ms`. They wait up to half of `cluster.history_ms`
//! for the next purge, and the old objects stay for `cluster.history_ms` after that purge. So the purge itself may take
//! the remaining half.

use oncelog_cluster::{BucketPurge, LeaderWriter, NextPurgeStep};
use oncelog_engine::Now;
use oncelog_store::StoreError;

/// A purge runs this many steps before the `Checkpointer` checks what else is due.
const STEPS: usize = 32;
/// The checkpoint interval while a purge waits for checkpoints to rewrite objects. `LATE_MS` applies instead once the
/// purge has used half of its time.
const REPACKING_MS: i64 = 5_000;
const LATE_MS: i64 = 500;
const RETRY_MS: i64 = 1_000;

pub(super) struct Purger {
    history_ms: i64,
    stage: Stage,
    not_before_mono_ms: i64,
}

enum Stage {
    /// No purge begins before the next checkpoint. That checkpoint proves that a new leader has the right bucket, and
    /// stores the `PurgeNote` of the last purge.
    AwaitingCheckpoint,
    Idle,
    Running {
        purge: Box<BucketPurge>,
        need: NextPurgeStep,
        late_mono_ms: i64,
    },
}

impl Purger {
    pub(super) fn new(history_ms: i64) -> Self {
        Self { history_ms, stage: Stage::AwaitingCheckpoint, not_before_mono_ms: i64::MIN }
    }

    pub(super) fn note_checkpoint(&mut self) {
        if matches!(self.stage, Stage::AwaitingCheckpoint) {
            self.stage = Stage::Idle;
        }
    }

    pub(super) fn is_reading_pages(&self) -> bool {
        matches!(&self.stage, Stage::Running { purge, .. } if purge.is_reading_pages())
    }

    pub(super) fn is_running(&self) -> bool {
        matches!(self.stage, Stage::Running { .. })
    }

    /// Returns the longest checkpoint interval that lets the purge make progress.
    pub(super) fn interval_ms(&self, usual_ms: i64, now: Now) -> i64 {
        match self.stage {
            Stage::AwaitingCheckpoint => usual_ms,
            Stage::Running { need: NextPurgeStep::Checkpoint, late_mono_ms, .. } => {
                usual_ms.min(if now.mono_ms < late_mono_ms { REPACKING_MS } else { LATE_MS })
            }
            Stage::Idle | Stage::Running { .. } => i64::MAX,
        }
    }

    /// Runs a few steps if a purge is due or running, and returns whether the caller should call again without a pause.
    pub(super) fn step(&mut self, writer: &LeaderWriter, now: Now) -> Result<bool, StoreError> {
        if now.mono_ms < self.not_before_mono_ms {
            return Ok(false);
        }
        if matches!(self.stage, Stage::Idle) && self.is_due(writer, now) {
            let purge = Box::new(BucketPurge::begin(writer)?);
            let late_mono_ms = now.mono_ms + self.history_ms / 4;
            self.stage = Stage::Running { purge, need: NextPurgeStep::Step, late_mono_ms };
        }
        let Stage::Running { purge, need, .. } = &mut self.stage else { return Ok(false) };
        match run_steps(purge, writer) {
            Ok(NextPurgeStep::Nothing) => self.stage = Stage::AwaitingCheckpoint,
            Ok(next) => {
                *need = next;
                return Ok(next == NextPurgeStep::Step);
            }
            // No warning is needed, because the next checkpoint reports an unavailable bucket.
            Err(StoreError::Busy(_)) => self.not_before_mono_ms = now.mono_ms + RETRY_MS,
            Err(error @ StoreError::Damaged(_)) => {
                tracing::warn!(%error, "deleted records may stay in the bucket until a later purge");
                self.not_before_mono_ms = now.mono_ms + self.history_ms / 10;
                self.stage = Stage::AwaitingCheckpoint;
            }
            Err(error) => return Err(error),
        }
        Ok(false)
    }

    /// A purge is due by the age of the last one, even if an earlier leader ran that one. Otherwise frequent take-overs
    /// could postpone purges for ever.
    fn is_due(&self, writer: &LeaderWriter, now: Now) -> bool {
        let Some(last) = writer.last_purge_note().filter(|last| last.is_complete) else { return true };
        !(0..self.history_ms / 2).contains(&now.wall_ms.saturating_sub(last.began_wall_ms))
    }
}

/// Runs up to `STEPS` steps. Stops early when the purge has finished reading the checkpoint's pages, because garbage
/// collection can begin only while the purge reads none.
fn run_steps(purge: &mut BucketPurge, writer: &LeaderWriter) -> Result<NextPurgeStep, StoreError> {
    for _ in 0..STEPS {
        let was_reading = purge.is_reading_pages();
        let need = purge.step(writer)?;
        if need != NextPurgeStep::Step || was_reading && !purge.is_reading_pages() {
            return Ok(need);
        }
    }
    Ok(NextPurgeStep::Step)
}
