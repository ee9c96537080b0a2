//! Limits on the number of things that clients can make the broker remember.
//!
//! A limit refuses only what is new. Nothing is evicted to make room: forgetting a transactional id would end its
//! fencing, and forgetting a group would lose its offsets. A directory that holds more than a limit is loaded whole.

use super::CoordinatorState;
use crate::engine::Refusal;

/// The most that the coordinator keeps of each kind. 0 means no limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CoordinatorLimits {
    /// Groups, with or without members.
    pub groups: usize,
    /// Transactional ids, in any state.
    pub transactional_ids: usize,
    /// ACLs.
    pub acls: usize,
    /// Users with a credential.
    pub users: usize,
}

/// A limit whose refusal has no room for a message on the wire, so the log has to explain it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LimitKind {
    /// [`CoordinatorLimits::groups`].
    Groups,
    /// [`CoordinatorLimits::transactional_ids`].
    TransactionalIds,
}

impl CoordinatorState {
    /// The same coordinator, with these limits from now on.
    #[must_use]
    pub fn with_limits(self, limits: CoordinatorLimits) -> Self {
        Self { limits, ..self }
    }

    /// The limit that refused the last step, if one did, and the name that was refused.
    pub fn take_reached_limit(&mut self) -> Option<(LimitKind, String)> {
        self.reached_limit.take()
    }

    /// Checks that there is room for one more, counting those that this turn has added.
    pub(super) fn check_limit(&mut self, limit: LimitKind, name: &str) -> Result<(), Refusal> {
        let CoordinatorLimits { groups, transactional_ids, .. } = self.limits;
        let reached = match limit {
            LimitKind::Groups => groups > 0 && self.groups.has_at_least(groups),
            LimitKind::TransactionalIds => transactional_ids > 0 && self.txns.has_at_least(transactional_ids),
        };
        if reached {
            self.reached_limit = Some((limit, name.to_owned()));
            return Err(Refusal::PolicyViolation);
        }
        Ok(())
    }
}
