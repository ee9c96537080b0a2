//! Decides what becomes of the rescues that a checkpoint has passed.
//!
//! A rescue may be the only copy of acknowledged records. So it is deleted only if the journal has had its frame, or when
//! the history has passed since a restore, with which an operator gives it up.

use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_store::StoreError;

use crate::journal::evidence::BEHIND;
use crate::journal::format::RetainedCheckpoint;
use crate::services::backend::{FramePosition, SharedJournal, Unavailable};
use crate::services::bucket::Bucket;
use crate::state::notes::Term;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SnapshotFate {
    /// The cluster has its frames, or the history has passed since a restore.
    Needless,
    /// A restore has followed it within the history.
    Replaced,
    /// The cluster has gone on without its last frames, and no operator has given them up.
    Waiting,
}

impl SnapshotFate {
    /// Tells an operator why the rescue with this last frame is kept.
    pub fn sentence(self, frame: i64) -> Option<String> {
        match self {
            Self::Needless => None,
            Self::Replaced => {
                Some(format!("the rescue of frame {frame} is from before a restore, and stays for cluster.history_ms"))
            }
            Self::Waiting => Some(format!(
                "{BEHIND}: the rescue of frame {frame} has them, and the cluster has gone on without it. To fence \
                 all clients and give the rescue up, stop the brokers and run `oncelog cluster restore`. To restore \
                 the rescue instead, add --at with the time that `oncelog cluster history` lists for it"
            )),
        }
    }
}

/// How the cluster has come to a checkpoint.
pub(crate) struct Lineage<'a> {
    /// The retained checkpoints, which end with that one.
    pub(crate) checkpoints: &'a [RetainedCheckpoint],
    pub(crate) terms: &'a [Term],
    /// All that the bucket has. It has those that have left the history until the needless rescues are deleted.
    pub(crate) manifests: &'a [FramePosition],
}

impl Lineage<'_> {
    /// `is_in_journal` answers for the frames of releases that note no terms.
    pub(crate) fn fate_of(
        &self,
        bucket: &Bucket,
        rescue: FramePosition,
        is_in_journal: &mut dyn FnMut(FramePosition) -> Result<bool, Unavailable>,
    ) -> Result<SnapshotFate, StoreError> {
        let of_checkpoints = self.checkpoints.iter().map(|checkpoint| Term::ending_with(checkpoint.at));
        let is_included = of_checkpoints.chain(self.terms.iter().copied()).any(|term| term.includes(rescue));
        if is_included || is_in(Bug::ForsakenRescueCollected) || is_in_journal(rescue)? {
            return Ok(SnapshotFate::Needless);
        }
        // A root is retained for the history.
        if self.checkpoints.iter().any(|checkpoint| checkpoint.is_root && checkpoint.at.number > rescue.number) {
            return Ok(SnapshotFate::Replaced);
        }
        Ok(if self.has_dropped_root_after(bucket, rescue)? { SnapshotFate::Needless } else { SnapshotFate::Waiting })
    }

    fn has_dropped_root_after(&self, bucket: &Bucket, rescue: FramePosition) -> Result<bool, StoreError> {
        let newest = self.checkpoints.last().map_or(0, |newest| newest.at.number);
        // A root begins the first lap.
        for at in self.manifests.iter().filter(|at| at.lap == 0 && (rescue.number..newest).contains(&at.number)) {
            match bucket.manifest(*at) {
                Ok(manifest) if manifest.checkpoints.last().is_some_and(|own| own.is_root) => return Ok(true),
                Err(StoreError::Damaged(damage)) if !damage.is_failed_read() => {}
                Ok(_) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(false)
    }
}

/// Returns the last frame and the fate of each rescue up to the newest checkpoint. It only reads.
pub fn passed_rescues(
    bucket: &Bucket,
    mut journal: Option<&mut dyn SharedJournal>,
) -> Result<Vec<(i64, SnapshotFate)>, StoreError> {
    let mut rescues = bucket.rescues()?;
    let manifests = bucket.manifests()?;
    let newest = manifests.last().copied().unwrap_or_default();
    rescues.retain(|at| at.number <= newest.number);
    if rescues.is_empty() {
        return Ok(Vec::new());
    }
    let manifest = bucket.manifest(newest)?;
    let terms: Vec<Term> = manifest.dirs.iter().filter_map(|dir| Term::named(dir)).collect();
    let lineage = Lineage { checkpoints: &manifest.checkpoints, terms: &terms, manifests: &manifests };
    let mut is_in_journal = |at| journal.as_mut().map_or(Ok(false), |journal| journal.contains(at));
    let mut fates = Vec::new();
    for at in rescues {
        fates.push((at.number, lineage.fate_of(bucket, at, &mut is_in_journal)?));
    }
    Ok(fates)
}
