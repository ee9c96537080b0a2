//! SyncGroup: distributes the leader's assignment to the members (G-441 to G-447).

use std::sync::Arc;

use super::{ClassicGroup, Elected, GroupStep, Stable, State, SyncReply, SyncRequest};
use crate::{MemberId, Now, Refusal, ReplyTo};

impl ClassicGroup {
    /// Handles SyncGroup. The leader's request makes the group Stable and replies to all parked members. Those replies
    /// wait until the row is stored (see [`GroupStep`]).
    pub fn sync(&self, sync: &SyncRequest, reply: ReplyTo, now: Now) -> GroupStep {
        let mut step = GroupStep::of(self);
        if let Err(refusal) = self.check_sync(sync) {
            step.reply(reply, SyncReply::refused(refusal));
            return step;
        }
        let member = &sync.claim.member;
        match &mut step.next.state {
            State::Empty { .. } | State::Preparing(_) => {}
            State::Stable(stable) => {
                stable.barrier.missing.remove(member);
                step.next.restart_session(member, now);
                step.reply_to_sync(member, reply);
            }
            State::Completing(completing) => {
                completing.barrier.missing.remove(member);
                let leads = completing.elected.leader == *member;
                step.park(member, reply);
                if leads {
                    step.apply_assignment(sync, now);
                }
            }
        }
        step
    }

    fn check_sync(&self, sync: &SyncRequest) -> Result<(), Refusal> {
        self.check_member(&sync.claim.member, sync.claim.instance.as_ref())?;
        if sync.claim.generation != self.generation {
            return Err(Refusal::IllegalGeneration);
        }
        let differs = |claimed: &Option<String>, actual: Option<&Arc<str>>| {
            claimed.as_deref().zip(actual).is_some_and(|(claimed, actual)| claimed != &**actual)
        };
        let chosen = self.elected().map(|elected| &elected.protocol);
        if differs(&sync.protocol_type, self.protocol_type.as_ref()) || differs(&sync.protocol, chosen) {
            return Err(Refusal::InconsistentGroupProtocol);
        }
        match &self.state {
            State::Empty { .. } => Err(Refusal::UnknownMemberId),
            State::Preparing(_) => Err(Refusal::RebalanceInProgress),
            State::Completing(_) | State::Stable(_) => Ok(()),
        }
    }

    fn sync_reply(&self, id: &MemberId, elected: &Elected) -> SyncReply {
        SyncReply {
            refusal: None,
            protocol_type: self.protocol_type.clone(),
            protocol: Some(Arc::clone(&elected.protocol)),
            assignment: self.roster.get(id).map(|m| m.assignment.clone()).unwrap_or_default(),
        }
    }
}

impl GroupStep {
    /// Makes the group Stable (G-444). Members that have not sent SyncGroup yet must still do so before the deadline.
    fn apply_assignment(&mut self, sync: &SyncRequest, now: Now) {
        let State::Completing(completing) = &self.next.state else {
            return;
        };
        let elected = completing.elected.clone();
        let barrier = completing.barrier.clone();
        let parked = self.unpark_all();
        self.next.state = State::Stable(Stable { elected, barrier });
        self.next.roster.assign(&sync.assignments);
        self.store_row();
        for (id, reply) in parked.iter() {
            self.next.restart_session(id, now);
            self.reply_to_sync(id, *reply);
        }
    }

    fn reply_to_sync(&mut self, id: &MemberId, reply: ReplyTo) {
        let response = match self.next.elected() {
            Some(elected) => self.next.sync_reply(id, elected),
            None => SyncReply::refused(Refusal::RebalanceInProgress),
        };
        self.reply(reply, response);
    }
}
