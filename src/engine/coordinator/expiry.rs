//! Removes what has expired or belongs to a deleted topic, in sweeps that take as many turns as they need.

use super::CoordinatorState;
use crate::{GroupId, Now, TransactionalId};

/// Where a sweep continues. It is not rolled back, so what a full disk keeps from expiring is left to the next sweep.
#[derive(Debug, Default)]
pub(super) enum Sweep {
    #[default]
    Finished,
    Ids(TransactionalId),
    Groups(GroupId),
}

impl CoordinatorState {
    /// Starts a sweep over, whether one is under way or not.
    pub fn begin_sweep(&mut self) {
        self.sweep = Sweep::Ids("".into());
    }

    /// Continues the sweep, if there is one, and returns the transactional ids that it has removed.
    pub fn sweep(&mut self, id_expiration_ms: i64, offset_retention_ms: i64, now: Now) -> Vec<TransactionalId> {
        if matches!(&self.sweep, Sweep::Ids(from) if from.is_empty()) {
            self.expire_unfinished(id_expiration_ms, now);
        }
        let ids = match self.sweep {
            Sweep::Finished => return Vec::new(),
            Sweep::Ids(_) => self.expire_ids(id_expiration_ms, now),
            Sweep::Groups(_) => Vec::new(),
        };
        if !matches!(self.sweep, Sweep::Ids(_)) {
            self.expire_offsets(offset_retention_ms, now);
        }
        ids
    }

    pub fn is_sweeping(&self) -> bool {
        !matches!(self.sweep, Sweep::Finished)
    }
}
