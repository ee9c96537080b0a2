//! Writes what a plan has decided. All that can fail for lack of an object, of room or of a right in the bucket comes before
//! the cluster is halted, and changes no state that a broker or another restore would find.

use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_store::StoreError;
use oncelog_store::log::repair::ChosenOutcome;

use super::plan::Plan;
use super::receipt::Receipt;
use super::states::{StateSource, States};
use super::{LEAP, RestoreFencing};
use crate::ClusterSetup;
use crate::checkpoints::manifest::Manifest;
use crate::gaps;
use crate::journal::format::{ObjectName, RetainedCheckpoint};
use crate::services::backend::{FramePosition, HaltReason};
use crate::services::bucket::Bucket;

/// A state whose objects are in the bucket, and whose manifest is not.
pub(super) struct Root {
    pub(super) own: RetainedCheckpoint,
    manifest: Manifest,
}

impl Root {
    /// Makes a state the root that follows `checkpoints`.
    pub(super) fn new(
        setup: &ClusterSetup,
        mut manifest: Manifest,
        checkpoints: &[RetainedCheckpoint],
        number: i64,
        wall_ms: i64,
    ) -> Self {
        let own = RetainedCheckpoint {
            at: FramePosition { number, writer: setup.writer, lap: 0 },
            wall_ms: checkpoints.last().map_or(wall_ms, |newest| wall_ms.max(newest.wall_ms + 1)),
            floor: ObjectName { claim: number, ..ObjectName::default() },
            is_root: true,
        };
        manifest.checkpoints = [checkpoints, &[own]].concat();
        Self { own, manifest }
    }

    pub(super) fn put(&self, bucket: &Bucket) -> Result<(), StoreError> {
        Ok(bucket.put_manifest(self.own.at, &self.manifest, &[])?)
    }
}

impl Plan<'_> {
    /// Uploads the objects and the receipts of a restore, and returns the roots of the latest and of the chosen state.
    pub(super) fn prepare_restore(&mut self, chosen: &[ChosenOutcome]) -> Result<(Option<Root>, Root), StoreError> {
        let highest = self.begin_uploads()?;
        let is_latest = self.chosen.state.source == self.latest.state.source;
        // The plan has examined the chosen state last, so the cache usually still has it.
        let other = if is_latest { None } else { Some(self.states.upload(&self.chosen.state.source, highest + 2)?) };
        let is_fenced = self.outcome.fenced == RestoreFencing::Everybody;
        let of_latest = self.prepare_latest(highest, is_fenced)?;
        let mut manifest = match (other, &of_latest) {
            (Some(manifest), _) => manifest,
            (None, Some(root)) => root.manifest.clone(),
            (None, None) => self.states.manifest(&self.chosen.state.source)?,
        };
        if self.outcome.repairs.iter().any(|log| log.is_complete) {
            self.states.unload();
            let States { setup, survey, progress, .. } = &self.states;
            (manifest, self.outcome.repairs) =
                gaps::give_up(setup, &survey.bucket, manifest, highest + 3, chosen, progress)?;
        }
        if is_fenced {
            manifest.mark_restored(&self.notes.of_chosen);
        }
        let survey = &self.states.survey;
        let checkpoints = of_latest.as_ref().map_or(&survey.manifests.checkpoints, |root| &root.manifest.checkpoints);
        let now_ms = self.states.setup.timing.now().wall_ms;
        let root = Root::new(self.states.setup, manifest, checkpoints, highest + LEAP + 1, now_ms);
        let latest = of_latest.as_ref().map(|root| root.own.at).or(self.latest_checkpoint()).unwrap_or(root.own.at);
        let receipt = Receipt { latest, provenance: self.latest.provenance.clone(), earlier: self.chosen.earlier };
        survey.bucket.put_receipt(root.own.at, receipt.encode(root.own.at))?;
        Ok((of_latest, root))
    }

    /// Returns the highest number of a frame so far.
    ///
    /// New objects get the next numbers as their claims. No leader has a floor above those yet, and if the restore is given
    /// up, the next leader collects them.
    pub(super) fn begin_uploads(&mut self) -> Result<i64, StoreError> {
        let survey = &mut self.states.survey;
        if let Some(database) = survey.database.as_mut().filter(|_| is_in(Bug::HaltedBeforeUploads)) {
            database.halt(&HaltReason::Restoring)?;
        }
        survey.bucket.probe(self.states.setup.node)?;
        survey.bucket.delete_receipts_except(&survey.manifests.positions)?;
        survey.highest_number()
    }

    fn latest_checkpoint(&self) -> Option<FramePosition> {
        match &self.latest.state.source {
            StateSource::Saved(moment) => Some(moment.base.at),
            StateSource::Rescue(_) | StateSource::Journal { .. } => None,
        }
    }

    /// Unless the latest state is a checkpoint already, it becomes one with its own time, so that `--at` can undo a restore.
    pub(super) fn prepare_latest(&mut self, highest: i64, is_fenced: bool) -> Result<Option<Root>, StoreError> {
        if self.latest_checkpoint().is_some() {
            return Ok(None);
        }
        let latest = &self.latest.state;
        let mut manifest = self.states.upload(&latest.source, highest + 1)?;
        if is_fenced {
            manifest.mark_restored(&self.notes.of_latest);
        }
        let survey = &mut self.states.survey;
        if let (StateSource::Journal { base, .. }, Some(database)) = (&latest.source, &mut survey.database)
            && let Some(deletion) = latest.reached.and_then(|reached| reached.last_deletion)
        {
            database.save_tail(&survey.bucket, base.at, deletion)?;
        }
        let root =
            Root::new(self.states.setup, manifest, &survey.manifests.checkpoints, highest + LEAP, latest.wall_ms);
        let receipt = Receipt { latest: root.own.at, provenance: self.latest.provenance.clone(), earlier: None };
        survey.bucket.put_receipt(root.own.at, receipt.encode(root.own.at))?;
        Ok(Some(root))
    }

    /// Otherwise a broker could acknowledge records that the new journal will lack.
    pub(super) fn halt(&mut self, halt: &HaltReason) -> Result<(), StoreError> {
        let Some(database) = &mut self.states.survey.database else { return Ok(()) };
        if let Some(reached) = self.latest.state.reached {
            database.depose(self.states.setup, reached)?;
        }
        database.halt(halt)
    }
}
