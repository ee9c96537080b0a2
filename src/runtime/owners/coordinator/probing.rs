//! Shows the probe what groups commit. Its rules are in `engine::probe`.
//!
//! A step runs twice on a full disk, so steps only ask the probe, and it learns the outcome after the commit.

use std::sync::Arc;

use parking_lot::MutexGuard;

use oncelog_engine::coordinator::OffsetKey;
use oncelog_engine::coordinator::clients::TxnClient;
use oncelog_engine::group::share::letters::REDRIVE_SUFFIX;
use oncelog_engine::probe::{Observation, Probe, SentOffset};
use oncelog_engine::txn::{ConsumerOffset, TxnClaim};
use oncelog_engine::{GroupId, Now, PartitionId, Refusal};
use oncelog_metrics::FaultKind;

use super::{AfterCommit, Coordinator, Effects};
use crate::messages::StageOffsets;

impl Coordinator {
    pub(super) fn probe(&self) -> Option<MutexGuard<'_, Probe>> {
        self.faults.as_ref()?.probe()
    }

    /// Returns `None` unless the group is probed. A redrive is oncelog's own work, and no application to test.
    pub(super) fn probed_offsets(
        &self,
        group: &GroupId,
        offsets: &[(PartitionId, ConsumerOffset)],
    ) -> Option<Vec<SentOffset>> {
        if self.probe().is_none() || group.as_str().ends_with(REDRIVE_SUFFIX) {
            return None;
        }
        let mut all = Vec::new();
        for &(part, ConsumerOffset { offset, .. }) in offsets {
            let Some((topic, index)) = self.state.catalog().part(part) else { continue };
            let committed = self.state.reached_offset(&OffsetKey { group: group.clone(), part });
            all.push(SentOffset { part, topic: topic.name.clone(), index, committed, offset });
        }
        Some(all)
    }

    pub(super) fn stage_unless_probed(
        &mut self,
        stage: &StageOffsets,
        now: Now,
        effects: &mut Effects,
    ) -> Result<(), Refusal> {
        let StageOffsets { id, producer, group, claim, offsets, client, .. } = stage;
        let claimed = TxnClaim { id, producer: *producer };
        let mut probed = self.probed_offsets(group, offsets);
        if let Some(sent) = probed.take_if(|sent| self.probe().is_some_and(|probe| probe.refuses(group, sent))) {
            // A request that fails anyway keeps its own error, and tests nothing.
            self.state.check_staging(claimed, group, claim, offsets, now)?;
            effects.observe(group, client.clone(), Observation::Refused(sent));
            return Err(Refusal::IllegalGeneration);
        }
        self.state.stage_for_group(claimed, group, claim, offsets.clone(), now)?;
        if let Some(sent) = probed {
            effects.observe(group, client.clone(), Observation::Staged(sent));
        }
        Ok(())
    }

    pub(super) fn on_observed(&self, group: &GroupId, client: Option<Arc<TxnClient>>, observation: Observation) {
        if self.probe().is_some_and(|mut probe| probe.record(group, client, observation)) {
            self.events.metrics().fault(FaultKind::Probe);
            tracing::warn!(
                target: "oncelog::audit", group = group.as_str(),
                "the probe has refused a transaction's offsets with ILLEGAL_GENERATION; the application must abort, and \
                 process that input again"
            );
        }
    }
}

impl Effects {
    pub(super) fn observe(&mut self, group: &GroupId, client: Option<Arc<TxnClient>>, observation: Observation) {
        self.after_commit.push(AfterCommit::Observed { group: group.clone(), client, observation });
    }
}
