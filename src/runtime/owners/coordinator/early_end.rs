//! Lets an ordinary EndTxn be sealed and decided in one turn.
//!
//! A request is normally validated by its step, and its seals are sent after the turn's commit. But validating and sealing
//! store nothing. So if no other step of the turn can change the result, both happen before the steps run. If every
//! partition is sealed at once, the decision is one of those steps. Otherwise it follows the last report, as usual.

use std::sync::Arc;

use oncelog_engine::txn::TxnClaim;
use oncelog_engine::txn::end::{EndCause, EndTxnCheck, TxnResolution};
use oncelog_engine::{Now, ReplyTo};

use super::end_txn::{EndRequest, SealAttempt};
use super::history::EntrySpace;
use super::{Coordinator, CoordinatorTurn, Step, TrySeal};
use crate::messages::{Command, StageOffsets};

/// What the steps of a turn so far mean for an EndTxn that has arrived after them. Each step is looked at once.
#[derive(Default)]
pub(super) struct EarlierSteps {
    seen: usize,
    /// Whether a step can change the result of any EndTxn.
    has_other: bool,
    /// A bit for the id of each producer with a step, modulo 1,024. A shared bit only sends a request the usual way.
    producers: [u64; 16],
}

impl EarlierSteps {
    /// Whether an EndTxn of this producer may be handled before all `steps`. A producer's own requests keep their order: an
    /// addition that it has given up must not follow its abort, or it would begin a transaction that nobody ends.
    fn allow_end_of(&mut self, ending: i64, steps: &[Step]) -> bool {
        for step in steps.iter().skip(std::mem::replace(&mut self.seen, steps.len())) {
            let Step::Request(_, command) = step else {
                self.has_other |= !matches!(step, Step::Decide(..));
                continue;
            };
            if let Command::Add { producer, .. }
            | Command::StageOffsets(StageOffsets { producer, .. })
            | Command::EndTxn { producer, .. } = &**command
            {
                if let Some(word) = self.word(producer.id) {
                    *word |= 1 << (producer.id & 63);
                }
            } else {
                self.has_other |=
                    !matches!(&**command, Command::Heartbeat(..) | Command::Confirm | Command::History(_));
            }
        }
        !self.has_other && self.word(ending).is_some_and(|word| *word & 1 << (ending & 63) == 0)
    }

    fn word(&mut self, producer_id: i64) -> Option<&mut u64> {
        self.producers.get_mut(usize::try_from(producer_id >> 6 & 15).ok()?)
    }
}

impl Coordinator {
    /// Returns the seal attempt for a request that is a valid EndTxn, unless a step or a timer must come first.
    pub(super) fn early_end(
        &mut self,
        to: ReplyTo,
        command: &Arc<Command>,
        steps: &[Step],
        earlier: &mut EarlierSteps,
        now: Now,
    ) -> Option<SealAttempt> {
        let Command::EndTxn { ref id, producer, outcome, protocol, .. } = **command else { return None };
        let is_first = earlier.allow_end_of(producer.id, steps);
        if !is_first
            || self.phase != super::Phase::Running
            || self.state.deadline_mono_ms().is_some_and(|at| at <= now.mono_ms)
            || self.check_origin(command).is_err()
        {
            return None;
        }
        let Ok((EndTxnCheck::Decide, number)) = self.state.check_end(TxnClaim { id, producer }, outcome, protocol)
        else {
            return None;
        };
        let resolution = TxnResolution { outcome, cause: EndCause::Client, protocol };
        let request = EndRequest { caller: Some((to, Arc::clone(command))), resolution, client: None, author: None };
        Some(SealAttempt { id: id.clone(), number, request })
    }

    /// Starts the seal attempt, and returns the decision's step if it is ready.
    pub(super) fn seal_early(
        &mut self,
        attempt: SealAttempt,
        now: Now,
        try_seal: &mut TrySeal<'_>,
        turn: &mut CoordinatorTurn,
    ) -> Option<Step> {
        let id = attempt.id.clone();
        let turns = self.turns;
        self.start_seal_attempt(attempt, now, try_seal, turn)?
            .enter_turn(turns)
            .then_some(Step::Decide(id, EntrySpace::Assumed))
    }
}
