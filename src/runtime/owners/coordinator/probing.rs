//! Shows the probe what groups commit. Its rules are in `engine::probe`.
//!
//! A step runs twice on a full disk, so steps only ask the probe, and it learns the outcome after the commit.

use std::sync::Arc;

use parking_lot::MutexGuard;

use oncelog_engine::coordinator::OffsetKey;
use oncelog_engine::coordinator::clients::TxnClient;
use oncelog_engine::group::share::letters::REDRIVE_SUFFIX;
use oncelog_engine::probe::{AbortProbe, ProbeObservation, SentOffset, TxnResults};
use oncelog_engine::txn::lost::TxnRecordRange;
use oncelog_engine::txn::{ConsumerOffset, OngoingTxn, TxnClaim, TxnMetadata};
use oncelog_engine::{GroupId, Now, PartitionId, Refusal};
use oncelog_metrics::FaultKind;

use super::{AfterCommit, Coordinator, Effects};
use crate::messages::StageOffsets;

impl Coordinator {
    pub(super) fn probe(&self) -> Option<MutexGuard<'_, AbortProbe>> {
        self.faults.as_ref()?.probe()
    }

    /// Returns `None` unless the group is probed. A redrive is oncelog's own work, and no application to test.
    pub(super) fn probed_offsets(
        &self,
        group: &GroupId,
        offsets: &[(PartitionId, ConsumerOffset)],
    ) -> Option<Vec<SentOffset>> {
        if self.probe().is_none_or(|probe| probe.exempt.contains(group)) || group.as_str().ends_with(REDRIVE_SUFFIX) {
            return None;
        }
        let mut all = Vec::new();
        for &(part, ConsumerOffset { offset, .. }) in offsets {
            let Some((topic, index)) = self.state.catalog().part(part) else { continue };
            let committed = self.state.reached_offset(&OffsetKey { group: group.clone(), part });
            let has_committed = committed > 0 || self.state.committed(group, part).is_some();
            all.push(SentOffset { part, topic: topic.name.clone(), index, committed, has_committed, offset });
        }
        Some(all)
    }

    pub(super) fn stage_unless_probed(
        &mut self,
        stage: &StageOffsets,
        now: Now,
        effects: &mut Effects,
    ) -> Result<(), Refusal> {
        let StageOffsets { id, producer, group, claim, offsets, .. } = stage;
        let client = || stage.client.as_ref().map(|sender| Arc::clone(&sender.client));
        let claimed = TxnClaim { id, producer: *producer };
        let mut probed = self.probed_offsets(group, offsets);
        if let Some(sent) = probed.take_if(|sent| self.probe().is_some_and(|probe| probe.refuses(group, sent))) {
            // A request that fails anyway keeps its own error, and tests nothing.
            self.state.check_staging(claimed, group, claim, offsets, now)?;
            let has_results =
                self.state.txns.get(id).and_then(TxnMetadata::ongoing).is_some_and(|open| !open.parts.is_empty());
            let refusal =
                ProbeObservation::Refused { id: id.clone(), offsets: sent, has_results, wall_ms: now.wall_ms };
            effects.observe(group, client(), refusal);
            return Err(Refusal::IllegalGeneration);
        }
        self.state.stage_for_group(claimed, group, claim, offsets.clone(), now)?;
        if let Some(sent) = probed {
            effects.observe(group, client(), ProbeObservation::Staged(id.clone(), sent));
        }
        Ok(())
    }

    /// Call it with a transaction that is about to commit.
    pub(super) fn observe_commit(
        &self,
        open: &OngoingTxn,
        records: &dyn Fn(PartitionId) -> TxnRecordRange,
        effects: &mut Effects,
    ) {
        if self.probe().is_none() {
            return;
        }
        let at_most = |part: &PartitionId| match records(*part) {
            TxnRecordRange::None => 0,
            TxnRecordRange::Between { first, last } => last.saturating_sub(first).saturating_add(1),
            TxnRecordRange::Unknown => i64::MAX,
        };
        let written = open.parts.iter().filter(|part| at_most(part) > 0);
        let topic = written.filter_map(|part| Some(self.state.catalog().part(*part)?.0.id)).min();
        let results = TxnResults { records: open.parts.iter().map(at_most).fold(0, i64::saturating_add), topic };
        for group in open.groups.iter() {
            let staged = open.staged.iter().filter(|(key, _)| key.group == *group);
            let staged: Vec<_> = staged.map(|(key, staged)| (key.part, staged.position.clone())).collect();
            if let Some(offsets) = self.probed_offsets(group, &staged).filter(|offsets| !offsets.is_empty()) {
                effects.observe(group, None, ProbeObservation::TxnCommitted { offsets, results });
            }
        }
    }

    pub(super) fn observe_join(&self, group: &GroupId, is_new: bool, effects: &mut Effects) {
        if is_new && self.probe().is_some() {
            effects.observe(group, None, ProbeObservation::Joined);
        }
    }

    pub(super) fn on_observed(&self, group: &GroupId, client: Option<Arc<TxnClient>>, observation: ProbeObservation) {
        if self.probe().is_some_and(|mut probe| probe.record(group, client, observation)) {
            self.events.metrics().fault(FaultKind::Probe);
            tracing::warn!(
                target: "oncelog::audit", group = group.as_str(),
                "the probe has refused a transaction's offsets as after a rebalance, with ILLEGAL_GENERATION, or with \
                 GROUP_AUTHORIZATION_FAILED before version 3; the application must abort, and process that input again"
            );
        }
    }
}

impl Effects {
    pub(super) fn observe(&mut self, group: &GroupId, client: Option<Arc<TxnClient>>, observation: ProbeObservation) {
        self.after_commit.push(AfterCommit::Observed { group: group.clone(), client, observation });
    }
}
