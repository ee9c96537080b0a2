//! Leaders save their confirmed state while later changes wait, and go on or are replaced meanwhile.
//!
//! The bucket alone must then give exactly the newest state that was saved, unless a checkpoint is newer.

use std::collections::BTreeMap;
use std::sync::Arc;

use oncelog_cluster::memory::BucketFault;
use oncelog_cluster::{
    Bucket, EmergencySnapshot, EmergencySnapshotUse, FinishedCheckpoint, LeaderWriter, RestoreFencing, RestoreRequest,
    RestoreResult, restore,
};
use oncelog_store::StoreError;

use super::{Model, State, state_of};
use crate::cluster::{Cluster, ID};

#[derive(Default)]
pub(super) struct Rescues {
    /// Its leader may have been replaced since.
    running: Option<(EmergencySnapshot, Arc<LeaderWriter>)>,
    /// The confirmed state of each rescue that was begun, by the number of its last group.
    states: BTreeMap<i64, State>,
    /// The highest of those numbers that a leader has reported as saved.
    saved: Option<i64>,
    /// Those that were under way during a collection, which may have listed the rescues before.
    late: Vec<i64>,
    pub(super) restored: usize,
}

fn restore_at(cluster: &mut Cluster, at_wall_ms: Option<i64>) -> (RestoreResult, State) {
    let request =
        RestoreRequest { at_wall_ms, skips_leader_check: true, accepts_loss: true, ..RestoreRequest::default() };
    let restored = restore(&cluster.process().setup(), request, &|_| {}).expect("a restore from the bucket alone");
    assert_eq!(restored.missing_objects, 0, "objects are lost");
    assert_eq!(restored.fenced, RestoreFencing::Everybody);
    (restored, state_of(&cluster.take_over().0))
}

impl Model {
    fn rescues(&mut self) -> &mut Rescues {
        self.rescues.as_mut().expect("a run with rescues")
    }

    fn bucket(&self) -> Bucket {
        Bucket::new(Arc::new(self.cluster.objects.fork()), ID)
    }

    pub(super) fn step_rescue(&mut self) -> Result<(), StoreError> {
        if self.rescues().running.is_none() {
            self.begin_rescue()?;
        }
        let Some((mut rescue, writer)) = self.rescues().running.take() else { return Ok(()) };
        if self.cluster.leader.as_ref().is_some_and(|leader| leader.collection.is_some()) {
            self.rescues().late.push(rescue.at().number);
        }
        for _ in 0..self.dice.pick(&[3, 1_000]) {
            if self.dice.once_in(20) {
                self.cluster.objects.inject(self.dice.pick(&[BucketFault::Refused, BucketFault::AnswerLost]));
            }
            match rescue.step(&writer) {
                Ok(true) => {
                    self.rescues().saved = self.rescues().saved.max(Some(rescue.at().number));
                    self.check_bucket_alone();
                    return Ok(());
                }
                Ok(false) | Err(StoreError::Busy(_)) => {}
                Err(error) => panic!("a rescue fails: {error}"),
            }
        }
        self.rescues().running = Some((rescue, writer));
        Ok(())
    }

    fn begin_rescue(&mut self) -> Result<(), StoreError> {
        self.writer.confirm()?;
        self.sent.drain(..self.sent.len() - 1);
        let confirmed = self.state().clone();
        let position = self.writer.position();
        for _ in 0..self.dice.roll(25) {
            self.tick();
            self.change()?;
            if self.dice.once_in(5) {
                self.writer.replicated_state().evict_down_to(0);
                self.writer.replicated_state().tidy()?;
            }
        }
        // After a flush that has confirmed a part of its bytes, the model does not know the confirmed state.
        if self.writer.position() == position && self.writer.check().is_ok() {
            let rescue = EmergencySnapshot::begin(&self.writer).expect("a rescue that begins");
            assert_eq!(rescue.at().number, position);
            self.rescues().states.insert(position, confirmed);
            self.rescues().running = Some((rescue, Arc::clone(&self.writer)));
        }
        Ok(())
    }

    pub(super) fn check_collected_rescues(&mut self, finished: &FinishedCheckpoint) {
        if self.rescues.is_none() {
            return;
        }
        let mut kept = self.bucket().rescues().unwrap();
        let late = std::mem::take(&mut self.rescues().late);
        // These leaders note no terms, so a rescue of another one stays once its frame is trimmed. `forsaken.rs` tests that.
        let journal = self.cluster.journal.positions();
        kept.retain(|at| !late.contains(&at.number) && (at.writer == finished.at.writer || journal.contains(at)));
        assert!(kept.iter().all(|at| at.number > finished.at.number), "a needless rescue is kept: {kept:?}");
        if self.rescues().saved > Some(finished.at.number) || self.dice.once_in(5) {
            self.check_bucket_alone();
        }
    }

    fn check_bucket_alone(&mut self) {
        let Some(newest) = self.bucket().usage().unwrap().checkpoints.pop() else { return };
        // An upload whose answer was lost counts too.
        let listed = self.bucket().rescues().unwrap().pop().map(|at| at.number);
        let rescued = listed.max(self.rescues().saved).filter(|number| *number > newest.at.number);
        let (restored, found) = restore_at(&mut self.cluster.fork_bucket(), None);
        let Some(number) = rescued else {
            return assert_eq!(found, self.cuts[&newest.wall_ms], "a rescue has replaced a later checkpoint");
        };
        assert_eq!(restored.rescue, EmergencySnapshotUse::Used, "the rescue of group {number} is not used");
        assert_eq!(found, self.rescues().states[&number], "the rescue of group {number} is not what was confirmed");
        self.rescues().restored += 1;
        if self.dice.once_in(4) {
            let mut alone = self.cluster.fork_bucket();
            let (earlier, found) = restore_at(&mut alone, Some(newest.wall_ms));
            assert_eq!(found, self.cuts[&newest.wall_ms], "--at does not give the checkpoint before a rescue");
            let (_, found) = restore_at(&mut alone.fork_bucket(), earlier.undo_wall_ms);
            assert_eq!(found, self.rescues().states[&number], "leaving out a rescue cannot be undone");
        }
    }
}
