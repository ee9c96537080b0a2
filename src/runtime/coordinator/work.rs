//! What a decision owes, carried out: markers asked for, looked after, forgotten.

use super::ending::{EndRequest, Ending};
use super::wait::{OnCompletion, WaitingRequest, max_wait_ms};
use super::{Coordinator, CoordinatorTurn, Reply, Step};
use crate::engine::txn::end::{EndCause, MarkerState, after_failure};
use crate::engine::{Now, Outcome, PartitionId, TransactionalId};
use crate::runtime::events::Event;
use crate::runtime::messages::{CoordinatorMessage, MarkerStatus, Outgoing, PartitionMessage};
use crate::runtime::tracks::{MAX_NAMED_PARTITIONS, Moment, NamedPartition};

impl Coordinator {
    /// A decision is stored. Its gather is over; who asked for it waits for its markers; others are judged again.
    pub(super) fn on_decided(
        &mut self,
        id: &TransactionalId,
        seq: Option<u64>,
        outcome: Outcome,
        cause: EndCause,
        now: Now,
        turn: &mut CoordinatorTurn,
    ) {
        let ending = self.endings.remove(id);
        if let Some(ending) = ending.as_ref().filter(|_| self.events.is_recorded()) {
            let number = ending.number;
            let places = if self.events.is_traced(number) { self.named_partitions(ending) } else { Vec::new() };
            let partitions = ending.seals.len();
            self.events.note(&Moment::Decided { number, debt: seq, outcome, cause, places: &places, partitions });
        }
        let wants = ending.map(|ending| ending.requests).unwrap_or_default();
        for EndRequest { caller: asked, outcome: wanted, cause: wants, .. } in wants {
            let Some((to, command)) = asked else { continue };
            // A tool has what it wants however the transaction came to be aborted; a client only by its own decision.
            let same = wanted == outcome && (cause == EndCause::Client || wants != EndCause::Client);
            match (same, seq) {
                (true, None) => turn.held.push(Outgoing::Reply(to, Reply::Done)),
                (true, Some(_)) => {
                    let until_mono_ms = now.mono_ms.saturating_add(max_wait_ms(&command));
                    let waiting = WaitingRequest { to, how: OnCompletion::Succeed { outcome, command }, until_mono_ms };
                    self.waiting.entry(id.clone()).or_default().push(waiting);
                }
                (false, _) => turn.at_once.push(Outgoing::Coordinator(CoordinatorMessage::Request(to, command))),
            }
        }
        if seq.is_none() {
            turn.at_once.extend(self.retry_waiting(id));
        }
    }

    /// The partitions of a transaction by their names; one of a deleted topic has none any more.
    fn named_partitions(&self, ending: &Ending) -> Vec<NamedPartition> {
        let catalog = self.state.stored_catalog();
        let place = |part: &PartitionId| {
            let (topic, index) = catalog.part(*part)?;
            Some(NamedPartition { part: *part, topic: topic.name.clone(), index })
        };
        ending.seals.keys().take(MAX_NAMED_PARTITIONS).filter_map(place).collect()
    }

    /// Nothing is owed: who waits for this id is judged again in the next turn.
    pub(super) fn retry_waiting(&mut self, id: &TransactionalId) -> Vec<Outgoing> {
        let again = |waiting: WaitingRequest| match waiting.how {
            OnCompletion::Succeed { command, .. } | OnCompletion::Retry(command) => {
                Outgoing::Coordinator(CoordinatorMessage::Request(waiting.to, command))
            }
        };
        self.waiting.remove(id).unwrap_or_default().into_iter().map(again).collect()
    }

    /// A deleted partition owes nothing. One that was damaged cannot say so itself: it is not asked again.
    pub(super) fn cancel_markers(&self, deleted: &[PartitionId]) -> Vec<Outgoing> {
        let debts = |part: &PartitionId| -> Vec<u64> {
            let own = self.state.pending_decisions().filter(|(_, owed)| owed.parts.contains_key(part));
            own.map(|(seq, _)| seq).collect()
        };
        let parts = deleted.iter().map(|part| (*part, debts(part))).filter(|(_, debts)| !debts.is_empty());
        parts
            .map(|(part, debts)| {
                Outgoing::Coordinator(CoordinatorMessage::MarkersWritten(part, debts, MarkerStatus::Gone))
            })
            .collect()
    }

    /// What a partition says of markers. A failed one is tried again with a pause; the decision stands.
    pub(super) fn on_marker_result(&mut self, part: PartitionId, debts: &[u64], result: MarkerStatus, now: Now) {
        for seq in debts {
            self.count_marker(*seq, part, result);
            self.events.note(&Moment::MarkerReported { debt: *seq, part, result });
            let stage = match result {
                MarkerStatus::Synced | MarkerStatus::Gone => MarkerState::Synced,
                MarkerStatus::Parked => MarkerState::Parked,
                MarkerStatus::Failed(refusal) => {
                    let Some(owed) = self.state.pending_markers.get(seq) else { continue };
                    self.events.emit(&Event::MarkerRetried { id: owed.id.clone(), refusal });
                    let Some(before) = owed.parts.get(&part).map(|part| part.state) else { continue };
                    after_failure(before, now.mono_ms)
                }
            };
            self.state.set_marker_state(*seq, part, stage);
            self.progressed.insert(*seq);
        }
    }

    /// Lets go of ids whose decision is over, and notes debts that are paid everywhere.
    pub(super) fn complete_decisions(&mut self, now: Now, turn: &mut CoordinatorTurn, steps: &mut Vec<Step>) {
        let parked = self.state.due(now.mono_ms).into_iter().filter_map(|who| match who {
            crate::engine::coordinator::Timer::Markers(seq) => Some(seq),
            crate::engine::coordinator::Timer::Txn(_) | crate::engine::coordinator::Timer::Group(_) => None,
        });
        self.progressed.extend(parked);
        for seq in std::mem::take(&mut self.progressed) {
            let Some(owed) = self.state.pending_markers.get(&seq) else { continue };
            let (id, outcome, done) = (owed.id.clone(), owed.outcome, owed.all_synced());
            let released = self.state.complete_if_ready(seq, now);
            if released {
                self.phases_over(seq, now);
                self.reply_to_waiting(&id, outcome, turn, steps);
            }
            // What was given up never comes to an end.
            if done || released && self.has_left(seq) {
                self.events.note(&Moment::Finished { debt: seq });
            }
            if done {
                self.phases_done(seq, now);
                self.completed.insert(seq);
            }
        }
    }

    fn has_left(&self, seq: u64) -> bool {
        let owed = self.state.pending_markers.get(&seq);
        owed.is_some_and(|owed| owed.parts.values().any(|part| part.state == MarkerState::Deferred))
    }

    /// Asks each partition for the markers that are due there.
    pub(super) fn send_markers(&mut self, now: Now, turn: &mut CoordinatorTurn) {
        let due: Vec<u64> = (self.state.due(now.mono_ms).into_iter())
            .filter_map(|who| match who {
                crate::engine::coordinator::Timer::Markers(seq) => Some(seq),
                crate::engine::coordinator::Timer::Txn(_) | crate::engine::coordinator::Timer::Group(_) => None,
            })
            .collect();
        for seq in due {
            let Some(owed) = self.state.pending_markers.get(&seq).cloned() else { continue };
            for (part, state) in owed.due(now.mono_ms) {
                let tries = match state.state {
                    MarkerState::Due { tries, .. } => tries,
                    MarkerState::Requested { .. }
                    | MarkerState::Parked
                    | MarkerState::Deferred
                    | MarkerState::Synced => 0,
                };
                let order = owed.request(&state, self.settings.incarnation, tries > 0);
                if self.first_unflushed.contains(&part) {
                    // A start looks for unproven markers only in partitions that are stored as transactional.
                    turn.held.push(Outgoing::Partition(part, PartitionMessage::WriteMarkers(vec![(seq, order)])));
                } else {
                    turn.markers.entry(part).or_default().push((seq, order));
                }
                self.state.set_marker_state(seq, part, MarkerState::Requested { tries });
            }
        }
    }
}
