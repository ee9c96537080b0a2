//! Records and explains decisions: the history, lost commits, fencings, the diagnosis of groups, the probe and the events.
//! Nothing here changes an outcome. The plain commits that share it are settled here, between its entry and what is kept of it.

use oncelog_engine::coordinator::clients::LastAbort;
use oncelog_engine::history::{HistoryEntry, OffsetMoveCause};
use oncelog_engine::partition::TxnProtocol;
use oncelog_engine::txn::end::{EndCause, TxnResolution};
use oncelog_engine::txn::lost::{AbortedBy, LostCommitStage};
use oncelog_engine::txn::{OngoingTxn, TxnMetadata};
use oncelog_engine::{GroupId, Now, Outcome, PartitionId, Producer, TransactionalId};
use oncelog_metrics::{FencingReason, PreviousClient};
use oncelog_store::meta::RowFormat;

use super::end_txn::Ending;
use super::history::EntrySpace;
use super::{AfterCommit, Coordinator, Effects};
use crate::events::fencing::FencingEvent;
use crate::events::{Event, MAX_NAMED_PARTITIONS, NamedPartition, TxnDecision};
use crate::owners::faults::mishaps::TimedOutTxn;

/// What the observers need of a transaction, copied before its decision replaces it.
pub(super) struct BeforeDecision {
    /// It has no `decision_id` yet.
    decision: TxnDecision,
    producer: Option<Producer>,
    entry: Option<HistoryEntry>,
    aborted: Option<Box<OngoingTxn>>,
    /// Set if plain commits have overtaken it.
    overtaken: Option<Box<OngoingTxn>>,
    /// Set if its producer may still try to commit it.
    unfinished: Option<(TxnMetadata, AbortedBy)>,
    pub(super) group: Option<GroupId>,
}

impl Coordinator {
    #[inline(always)]
    pub(super) fn before_decision(
        &self,
        id: &TransactionalId,
        ending: &Ending,
        TxnResolution { outcome, cause, .. }: TxnResolution,
        now: Now,
        effects: &mut Effects,
    ) -> BeforeDecision {
        let txn = self.state.txns.get(id);
        let open = txn.and_then(TxnMetadata::ongoing);
        let records = |part| ending.records(part);
        if let Some(open) = open.filter(|_| outcome == Outcome::Commit) {
            self.observe_commit(open, &records, effects);
        }
        let number = ending.number;
        let partitions = ending.seals.len();
        let open_ms = open.map_or(0, |open| open.age_ms(now));
        let sealing_ms = now.mono_ms.saturating_sub(ending.requested_mono_ms);
        BeforeDecision {
            decision: TxnDecision { number, decision_id: None, outcome, cause, partitions, open_ms, sealing_ms, now },
            producer: txn.map(|txn| txn.producer),
            entry: self.state.entry_of(id, outcome, cause.into(), &records, now),
            aborted: open.filter(|_| outcome == Outcome::Abort).cloned().map(Box::new),
            overtaken: open.filter(|open| open.staged.values().any(|it| it.overtaken.is_some())).cloned().map(Box::new),
            unfinished: ending.aborted_by().and_then(|by| Some((txn?.clone(), by))),
            group: open.and_then(|open| open.groups.iter().next()).cloned(),
        }
    }

    /// Adds the observers' rows to the commit of the decision, and returns the decision for the event stream.
    #[inline(always)]
    pub(super) fn observe_decision(
        &mut self,
        id: &TransactionalId,
        before: BeforeDecision,
        decision_id: Option<u64>,
        space: EntrySpace,
        effects: &mut Effects,
    ) -> TxnDecision {
        let TxnDecision { outcome, cause, now, .. } = before.decision;
        effects.after_commit.extend(before.aborted.map(|open| AfterCommit::Aborted(id.clone(), open)));
        if let Some(entry) = before.entry {
            self.record(entry, space, now);
        }
        if let Some(old) = before.producer {
            self.record_fencing_abort(id, old, cause, space, now, effects);
        }
        if let Some(ended) = before.overtaken {
            self.settle_overtaken(&ended, outcome, space, now);
        }
        if let Some((txn, by)) = before.unfinished
            && let Some(ending) = self.endings.get(id)
        {
            // The rows of earlier formats know only timeouts, and a commit is lost after either.
            let by = if self.store.can_store(RowFormat::Release080) { by } else { AbortedBy::Timeout };
            self.state.keep_unfinished(id, &txn, LostCommitStage::Aborted(by), &|part| ending.records(part), now);
        }
        TxnDecision { decision_id, ..before.decision }
    }

    fn settle_overtaken(&mut self, ended: &OngoingTxn, outcome: Outcome, space: EntrySpace, now: Now) {
        let cause = match outcome {
            Outcome::Commit => OffsetMoveCause::Commit,
            Outcome::Abort if self.store.can_store(RowFormat::Release080) => OffsetMoveCause::Abort,
            // Release 0.7.0 would take an unknown cause for a gap.
            Outcome::Abort => OffsetMoveCause::Reset,
        };
        self.state.settle_overtaken(ended, outcome, (space == EntrySpace::Assumed).then_some(cause), now);
    }

    /// Records that the producer was fenced, unless it ended the transaction itself.
    fn record_fencing_abort(
        &mut self,
        id: &TransactionalId,
        old: Producer,
        cause: EndCause,
        space: EntrySpace,
        now: Now,
        effects: &mut Effects,
    ) {
        self.events.connected().expected.forget(id);
        let reason = match cause {
            EndCause::Client => return,
            EndCause::Timeout => FencingReason::TimeoutBump,
            EndCause::NewOwner => FencingReason::InitProducerId,
            EndCause::Admin => FencingReason::Admin,
        };
        let fencing = self.endings.get(id).and_then(|ending| ending.fencing());
        let new_client = fencing.and_then(|request| request.client.clone());
        let goes_on = fencing.is_some_and(|request| request.resolution.protocol == TxnProtocol::EpochPerTransaction);
        let author = fencing.and_then(|request| request.author.clone());
        let old_client = self.state.client_of(id).cloned();
        match &new_client {
            // The new client will retry InitProducerId, and that retry must not count as a second takeover.
            Some(client) => drop(self.record_takeover(id, client, now)),
            None => self.state.record_fenced(id),
        }
        let new = self.state.txns.get(id).map_or(old, |txn| txn.producer);
        let fencing = FencingEvent { id: id.clone(), old, new, reason, old_client, new_client, aborts: true, now };
        if space == EntrySpace::Assumed && !goes_on {
            self.record_fencing(&fencing, author.as_deref());
        }
        effects.fenced(fencing);
    }

    /// Tells the observers that cannot be rolled back. Call it after the commit, while the `Ending` is still there.
    #[inline(always)]
    pub(super) fn observe_stored_decision(&mut self, id: &TransactionalId, decision: TxnDecision) {
        match decision.outcome {
            Outcome::Abort => self.on_aborted(id, decision),
            Outcome::Commit => self.state.end_abort_run(id),
        }
        let traced = if self.events.is_traced(decision.number) { self.endings.get(id) } else { None };
        let named = traced.map(|ending| self.named_partitions(ending)).unwrap_or_default();
        self.events.emit(&Event::Decided { id, decision, named: &named });
    }

    /// Returns the names of a transaction's partitions for its trace. Deleted partitions are left out.
    fn named_partitions(&self, ending: &Ending) -> Vec<NamedPartition> {
        let catalog = self.state.stored_catalog();
        let named = |part: &PartitionId| {
            let (topic, index) = catalog.part(*part)?;
            Some(NamedPartition { part: *part, topic: topic.name.clone(), index })
        };
        ending.seals.keys().take(MAX_NAMED_PARTITIONS).filter_map(named).collect()
    }

    fn on_aborted(&mut self, id: &TransactionalId, TxnDecision { cause, open_ms, now, .. }: TxnDecision) {
        self.state.note_abort(id, LastAbort { cause, open_ms, at_wall_ms: now.wall_ms });
        // A timeout that a test has injected comes early, and is no mishap.
        if let Some(faults) = &self.faults
            && cause == EndCause::Timeout
            && let Some(txn) = self.state.txns.get(id)
            && open_ms >= i64::from(txn.timeout_ms)
        {
            let is_connected = self.state.client_of(id).is_some_and(|last| self.events.connected().has(&last.client));
            faults.mishaps().add_timeout(id, TimedOutTxn { timeout_ms: txn.timeout_ms, is_connected });
        }
    }

    pub(super) fn on_fenced(&self, fencing: &FencingEvent) {
        let previous = self.events.previous_client(fencing);
        self.events.emit(&Event::Fenced { fencing, previous });
        let Some(faults) = &self.faults else { return };
        let FencingEvent { id, old_client: Some(old), new_client: Some(new), .. } = fencing else { return };
        // A correct program may start its new producer before it closes the old one. So only a busy old producer is a mishap.
        let was_at_work = if fencing.reason == FencingReason::StaleEpoch {
            old.client != *new && self.state.client_of(id).is_some_and(|last| last.takeover.is_some())
        } else {
            fencing.aborts && previous == Some(PreviousClient::Connected)
        };
        if was_at_work {
            faults.mishaps().add_takeover(id, &old.client, new);
        }
    }
}
