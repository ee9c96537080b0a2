//! Lets an ordinary EndTxn be sealed and decided in one turn.
//!
//! A request is normally validated by its step, and its seals are sent after the turn's commit. But validating and sealing
//! store nothing. So if no other step of the turn can change the result, both happen before the steps run. If every
//! partition is sealed at once, the decision is one of those steps. Otherwise it follows the last report, as usual.

use std::sync::Arc;

use super::end_txn::{EndRequest, SealRound};
use super::{Coordinator, CoordinatorTurn, Step, TrySeal};
use crate::engine::txn::TxnClaim;
use crate::engine::txn::end::{EndCause, EndCheck, Resolution};
use crate::engine::{Now, ReplyTo};
use crate::runtime::messages::{Command, StageOffsets};

impl Step {
    /// Whether an EndTxn of this producer may be handled before this step, which has arrived earlier. A producer's own
    /// requests keep their order: an addition that it has given up must not follow its abort, or it would begin a
    /// transaction that nobody ends.
    fn may_follow_end_of(&self, ending: i64) -> bool {
        let Self::Request(_, command) = self else { return matches!(self, Self::Decide(_)) };
        matches!(&**command, Command::Heartbeat(..))
            || matches!(
                &**command,
                Command::Add { producer, .. }
                | Command::StageOffsets(StageOffsets { producer, .. })
                | Command::EndTxn { producer, .. } if producer.id != ending
            )
    }
}

impl Coordinator {
    /// Returns the seal round for a request that is a valid EndTxn, unless a step or a timer must come first.
    pub(super) fn early_end(
        &self,
        to: ReplyTo,
        command: &Arc<Command>,
        earlier: &[Step],
        now: Now,
    ) -> Option<SealRound> {
        let Command::EndTxn { ref id, producer, outcome, protocol, .. } = **command else { return None };
        let is_first = earlier.iter().all(|step| step.may_follow_end_of(producer.id));
        if !is_first || self.stopping || self.state.deadline_mono_ms().is_some_and(|at| at <= now.mono_ms) {
            return None;
        }
        let Ok((EndCheck::Decide, number)) = self.state.check_end(TxnClaim { id, producer }, outcome, protocol) else {
            return None;
        };
        let resolution = Resolution { outcome, cause: EndCause::Client, protocol };
        let request = EndRequest { caller: Some((to, Arc::clone(command))), resolution, client: None };
        Some(SealRound { id: id.clone(), number, request })
    }

    /// Starts the seal round, and returns the decision's step if it is ready.
    pub(super) fn seal_early(
        &mut self,
        round: SealRound,
        now: Now,
        try_seal: &mut TrySeal<'_>,
        turn: &mut CoordinatorTurn,
    ) -> Option<Step> {
        let (id, turns) = (round.id.clone(), self.turns);
        self.start_seal_round(round, now, try_seal, turn)?.enter_turn(turns).then_some(Step::Decide(id))
    }
}
