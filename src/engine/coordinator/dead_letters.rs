//! The coordinator's part of dead letters: it knows which are owed, and stores each pending batch before and after its append
//! (G-709). The dead-letter writer (`runtime/dead_letters`) reads the records and writes the batches.

use std::ops::Bound;
use std::sync::Arc;

use super::CoordinatorState;
use super::offsets::OffsetKey;
use super::share_fetches::ShareTurn;
use crate::catalog::Catalog;
use crate::group::share::letters::{LetterConfig, LetterOrigin, NoTopic};
use crate::group::share::{DeadRun, GiveUpFate, PendingBatch, ShareWindow};
use crate::{Producer, Refusal};

const MAX_RUNS: usize = 32;

/// The next letters of one window.
#[derive(Debug, Clone)]
pub struct OwedLetters {
    pub key: OffsetKey,
    pub origin: LetterOrigin,
    pub config: Option<LetterConfig>,
    pub catalog: Arc<Catalog>,
    /// It must be sent again before `runs`, which include its own.
    pub pending_batch: Option<PendingBatch>,
    pub runs: Vec<DeadRun>,
}

/// What the dead-letter writer reports about a window.
#[derive(Debug, Clone)]
pub enum LetterReport {
    /// The batch may be appended once this is on disk.
    Shipping(PendingBatch),
    /// The batch of this producer is on disk.
    Arrived(Producer),
    /// The partition will never take the batch of this producer, so its letters need a new pending batch.
    Refused(Producer),
    Undeliverable(Vec<DeadRun>, NoTopic),
}

/// Records that have become done after they were given up.
#[derive(Debug, Clone)]
pub struct BuriedRecords {
    pub runs: Vec<DeadRun>,
    /// `None` if their letters are written.
    pub dropped: Option<NoTopic>,
}

impl CoordinatorState {
    pub fn owes_letters(&self) -> bool {
        !self.owing.is_empty()
    }

    /// Counts the records whose letters are not written yet.
    pub fn owed_letters(&self) -> i64 {
        self.owing.iter().filter_map(|key| self.windows.get(key)).map(|window| window.view(0).owed).sum()
    }

    /// Returns the letters of the first window after `after` that owes any.
    pub fn next_owed(&self, after: Option<&OffsetKey>) -> Option<OwedLetters> {
        let from = after.cloned().map_or(Bound::Unbounded, Bound::Excluded);
        self.owing.range((from, Bound::Unbounded)).find_map(|key| {
            let window = self.windows.get(key)?;
            let (topic, partition) = self.catalog().part(key.part)?;
            let mut room = self.portions().letters_per_batch;
            let within = |run: DeadRun| {
                let end = run.offsets.end.min(run.offsets.start.saturating_add(room));
                room = room.saturating_sub(end.saturating_sub(run.offsets.start));
                Some(DeadRun { offsets: run.offsets.start..end, ..run }).filter(|run| !run.offsets.is_empty())
            };
            Some(OwedLetters {
                key: key.clone(),
                origin: LetterOrigin {
                    group: key.group.clone(),
                    topic: topic.name.clone(),
                    topic_id: topic.id,
                    partition,
                },
                config: self.group_configs(&key.group).dead_letters(),
                catalog: Arc::clone(self.catalog()),
                pending_batch: window.pending_batch().cloned(),
                runs: window.dead().take(MAX_RUNS).map_while(within).collect(),
            })
        })
    }

    /// # Errors
    /// `InvalidRecordState` if the window has changed since the dead-letter writer saw it, as after a reset of its start offset.
    pub fn report_letters(
        &mut self,
        key: &OffsetKey,
        report: &LetterReport,
        turn: &mut ShareTurn<'_>,
    ) -> Result<(), Refusal> {
        let mut window = self.windows.get(key).ok_or(Refusal::InvalidRecordState)?.clone();
        match (report, window.pending_batch().cloned()) {
            (LetterReport::Shipping(pending_batch), None) if window.has_dead(&pending_batch.runs) => {
                window.set_pending_batch(Some(pending_batch.clone()));
            }
            (LetterReport::Arrived(producer), Some(pending_batch)) if pending_batch.producer == *producer => {
                window.set_pending_batch(None);
                bury(key, &mut window, BuriedRecords { runs: pending_batch.runs, dropped: None }, turn);
            }
            (LetterReport::Refused(producer), Some(pending_batch)) if pending_batch.producer == *producer => {
                window.set_pending_batch(None);
            }
            (LetterReport::Undeliverable(runs, why), None) if window.has_dead(runs) => {
                bury(key, &mut window, BuriedRecords { runs: runs.clone(), dropped: Some(why.clone()) }, turn);
            }
            (_, _) => return Err(Refusal::InvalidRecordState),
        }
        self.store_window(key.clone(), window, turn.now);
        Ok(())
    }

    /// Drops what a group without a dead-letter topic has given up, in the step that gave it up.
    pub(super) fn drop_unaddressed(&self, key: &OffsetKey, window: &mut ShareWindow, turn: &mut ShareTurn<'_>) {
        if window.owes_letters()
            && window.pending_batch().is_none()
            && self.group_configs(&key.group).dead_letters().is_none()
        {
            let runs = window.dead().collect();
            bury(key, window, BuriedRecords { runs, dropped: Some(NoTopic::NotNamed) }, turn);
        }
    }
}

fn bury(key: &OffsetKey, window: &mut ShareWindow, buried: BuriedRecords, turn: &mut ShareTurn<'_>) {
    window.bury(&buried.runs, if buried.dropped.is_some() { GiveUpFate::Dropped } else { GiveUpFate::Lettered });
    turn.effects.buried.push((key.clone(), buried));
}
