//! Log compaction. A [`CompactionJob`] takes one partition through one pass, and the [`cleaner`] thread picks and runs the jobs.
//!
//! A job is a plain value that returns the messages for the partition's owner, so a test can interleave its steps with
//! anything else. `partition/compact.rs` has the owner's side.
//!
//! The owner swaps the new segments in oldest first. If retention or a reload has changed the log meanwhile, the pass
//! ends, because a tombstone or marker may go only after the records before it. Readers open files by name, so a read
//! that overlaps a swap is repeated.

pub mod cleaner;
mod pace;

use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use crate::messages::{CompactionAnswer, CompactionRequest, PreparedCompaction};
use oncelog_engine::Now;
use oncelog_engine::compaction::CompactionConfig;
use oncelog_store::StoreError;
use oncelog_store::log::SegmentSwapSizes;
use oncelog_store::log::{CompactionChange, CompactionPass, CompactionStep, LogReader, PassLimits};

use crate::messages::PartitionMessage;

/// What one step of a job did.
#[derive(Debug)]
pub enum JobStep {
    /// The caller must deliver this message to the partition.
    Send(PartitionMessage),
    /// It read this many bytes of the log.
    Read(u64),
    /// The owner has not answered yet.
    Waiting,
    /// A backup is active, so the next step should not follow at once.
    Postponed,
    /// Some segments were replaced by one.
    Swapped(SegmentSwapSizes),
    /// The pass is complete.
    Finished,
    /// There was nothing to do, or the partition has changed under the pass.
    Abandoned,
}

pub struct CompactionJob {
    settings: CompactionConfig,
    limits: PassLimits,
    pass: Option<(LogReader, CompactionPass)>,
    state: JobState,
}

enum JobState {
    Asking(CompactionRequest, Receiver<CompactionAnswer>, SegmentSwapSizes),
    /// Holds the sizes of the change that the owner is applying.
    Waiting(Receiver<CompactionAnswer>, SegmentSwapSizes),
    Working,
}

impl JobState {
    fn applying(change: Box<CompactionChange>) -> Self {
        let (to, answers) = channel();
        let sizes = change.sizes();
        Self::Asking(CompactionRequest::Apply { change, to }, answers, sizes)
    }
}

impl CompactionJob {
    pub fn new(settings: CompactionConfig, limits: PassLimits, rolls: bool) -> Self {
        let (to, answers) = channel();
        let state = JobState::Asking(CompactionRequest::Prepare { rolls, to }, answers, SegmentSwapSizes::default());
        Self { settings, limits, pass: None, state }
    }

    /// Takes the next step, and waits up to `patience` if that needs an answer. The job is over after `Finished`,
    /// `Abandoned` or an error. An error never means that the log has lost anything, whatever its kind.
    pub fn step(&mut self, now: Now, patience: Duration) -> Result<JobStep, StoreError> {
        match std::mem::replace(&mut self.state, JobState::Working) {
            JobState::Asking(request, answers, sizes) => {
                self.state = JobState::Waiting(answers, sizes);
                Ok(JobStep::Send(PartitionMessage::Compact(Box::new(request))))
            }
            JobState::Waiting(answers, sizes) => match answers.recv_timeout(patience) {
                Ok(answer) => self.answered(answer, sizes, now),
                Err(RecvTimeoutError::Disconnected) => Ok(JobStep::Abandoned),
                Err(RecvTimeoutError::Timeout) => {
                    self.state = JobState::Waiting(answers, sizes);
                    Ok(JobStep::Waiting)
                }
            },
            JobState::Working => self.work(),
        }
    }

    /// Whether the job has begun to read another opening of the log than `current`.
    pub fn is_stale(&self, current: &LogReader) -> bool {
        self.pass.as_ref().is_some_and(|(reader, _)| !reader.is_same(current))
    }

    fn answered(&mut self, answer: CompactionAnswer, sizes: SegmentSwapSizes, now: Now) -> Result<JobStep, StoreError> {
        match answer {
            CompactionAnswer::Prepared(PreparedCompaction { reader, stable, durably_stable, producers }) => {
                if !reader.compaction_need(&self.settings, stable, now.wall_ms)?.is_due {
                    return Ok(JobStep::Abandoned);
                }
                // The log may have rolled since its recovery point was stored.
                let end = reader.compaction_need(&self.settings, durably_stable, now.wall_ms)?.end;
                let pass = CompactionPass::new(
                    reader.clone(),
                    self.settings,
                    end,
                    stable,
                    producers,
                    self.limits,
                    now.wall_ms,
                );
                self.pass = Some((reader, pass));
                Ok(JobStep::Read(0))
            }
            CompactionAnswer::Applied => Ok(JobStep::Swapped(sizes)),
            CompactionAnswer::Later(change) => {
                self.state = JobState::applying(change);
                Ok(JobStep::Postponed)
            }
            CompactionAnswer::Refused(_, error) => error.map_or(Ok(JobStep::Abandoned), Err),
        }
    }

    fn work(&mut self) -> Result<JobStep, StoreError> {
        let Some((_, pass)) = &mut self.pass else { return Ok(JobStep::Abandoned) };
        match pass.step() {
            Ok(CompactionStep::Read(bytes)) => Ok(JobStep::Read(bytes)),
            Ok(CompactionStep::Change(change)) => {
                self.state = JobState::applying(change);
                Ok(JobStep::Read(0))
            }
            Ok(CompactionStep::Done) => Ok(JobStep::Finished),
            Err(_) if pass.is_overtaken() => Ok(JobStep::Abandoned),
            Err(error) => Err(error),
        }
    }
}
