//! The coordinator's part of dead letters: it knows which are owed, and stores each pending batch before and after its append
//! (G-709). The dead-letter writer (`runtime/dead_letters`) reads the records and writes the batches.

use std::ops::Bound;
use std::sync::Arc;

use super::CoordinatorState;
use super::offsets::OffsetKey;
use super::share_fetches::ShareTurn;
use crate::catalog::Catalog;
use crate::group::share::letters::{DeadLetterConfig, DeadLetterOrigin, NoDeadLetterTopic};
use crate::group::share::{DeadLetterRange, GiveUpFate, PendingDeadLetters, ShareWindow};
use crate::{Producer, Refusal};

const MAX_RUNS: usize = 32;

/// The next letters of one window.
#[derive(Debug, Clone)]
pub struct OwedDeadLetters {
    pub key: OffsetKey,
    pub origin: DeadLetterOrigin,
    pub config: Option<DeadLetterConfig>,
    pub catalog: Arc<Catalog>,
    /// It must be sent again before `runs`, which include its own.
    pub pending_batch: Option<PendingDeadLetters>,
    pub runs: Vec<DeadLetterRange>,
}

/// What the dead-letter writer reports about a window.
#[derive(Debug, Clone)]
pub enum DeadLetterReport {
    /// The batch may be appended once this is on disk.
    Shipping(PendingDeadLetters),
    /// The batch of this producer is on disk.
    Arrived(Producer),
    /// The partition will never take the batch of this producer, so its letters need a new pending batch.
    Refused(Producer),
    Undeliverable(Vec<DeadLetterRange>, NoDeadLetterTopic),
}

/// Records that have become done after they were given up.
#[derive(Debug, Clone)]
pub struct DeadLetteredRecords {
    pub runs: Vec<DeadLetterRange>,
    /// `None` if their letters are written.
    pub dropped: Option<NoDeadLetterTopic>,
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
    pub fn next_owed(&self, after: Option<&OffsetKey>) -> Option<OwedDeadLetters> {
        let from = after.cloned().map_or(Bound::Unbounded, Bound::Excluded);
        self.owing.range((from, Bound::Unbounded)).find_map(|key| {
            let window = self.windows.get(key)?;
            let (topic, partition) = self.catalog().part(key.part)?;
            let mut room = self.portions().letters_per_batch;
            let within = |run: DeadLetterRange| {
                let end = run.offsets.end.min(run.offsets.start.saturating_add(room));
                room = room.saturating_sub(end.saturating_sub(run.offsets.start));
                Some(DeadLetterRange { offsets: run.offsets.start..end, ..run }).filter(|run| !run.offsets.is_empty())
            };
            Some(OwedDeadLetters {
                key: key.clone(),
                origin: DeadLetterOrigin {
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
        report: &DeadLetterReport,
        turn: &mut ShareTurn<'_>,
    ) -> Result<(), Refusal> {
        let mut window = self.windows.get(key).ok_or(Refusal::InvalidRecordState)?.clone();
        match (report, window.pending_batch().cloned()) {
            (DeadLetterReport::Shipping(pending_batch), None) if window.has_dead(&pending_batch.runs) => {
                window.set_pending_batch(Some(pending_batch.clone()));
            }
            (DeadLetterReport::Arrived(producer), Some(pending_batch)) if pending_batch.producer == *producer => {
                window.set_pending_batch(None);
                bury(key, &mut window, DeadLetteredRecords { runs: pending_batch.runs, dropped: None }, turn);
            }
            (DeadLetterReport::Refused(producer), Some(pending_batch)) if pending_batch.producer == *producer => {
                window.set_pending_batch(None);
            }
            (DeadLetterReport::Undeliverable(runs, why), None) if window.has_dead(runs) => {
                bury(key, &mut window, DeadLetteredRecords { runs: runs.clone(), dropped: Some(why.clone()) }, turn);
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
            bury(key, window, DeadLetteredRecords { runs, dropped: Some(NoDeadLetterTopic::NotNamed) }, turn);
        }
    }
}

fn bury(key: &OffsetKey, window: &mut ShareWindow, buried: DeadLetteredRecords, turn: &mut ShareTurn<'_>) {
    window.bury(&buried.runs, if buried.dropped.is_some() { GiveUpFate::Dropped } else { GiveUpFate::Lettered });
    turn.effects.buried.push((key.clone(), buried));
}
