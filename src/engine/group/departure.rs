//! Members that a group has lost, as operators are told of them. Nothing is decided by it.

use std::sync::Arc;

use super::{Group, Member};
use crate::engine::{MemberId, Now};

/// Why a member is no longer in its group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DepartureReason {
    /// It, or an administrator for it, sent LeaveGroup; with the reason given there.
    Left(Option<String>),
    /// It sent no heartbeat within its session timeout.
    SessionTimedOut,
    /// It did not join again within the rebalance timeout.
    DidNotRejoin,
    /// It joined and did not ask for its assignment in time.
    DidNotSync,
    /// The group holds more members than it may.
    GroupFull,
}

/// A member that is no longer in its group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Departure {
    /// The member as it was.
    pub member: Arc<Member>,
    /// Why it is gone.
    pub reason: DepartureReason,
    /// How long nothing had been heard of it, in milliseconds.
    pub silent_ms: i64,
    /// How many members the group has without it.
    pub members_left: usize,
}

impl Group {
    /// The member as it leaves for this reason; `None` if there is no such member.
    pub(super) fn departure(&self, id: &MemberId, why: DepartureReason, now: Now) -> Option<Departure> {
        let member = Arc::clone(self.roster.get(id)?);
        let session_ends_ms = self.sessions.get(id).copied().unwrap_or(now.mono_ms);
        let heard_ms = session_ends_ms.saturating_sub(i64::from(member.session_timeout_ms));
        let silent_ms = now.mono_ms.saturating_sub(heard_ms).max(0);
        Some(Departure { member, reason: why, silent_ms, members_left: self.roster.len().saturating_sub(1) })
    }
}
