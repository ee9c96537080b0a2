//! The members that a group waits for, which its diagnosis names.

use super::{ClassicGroup, ClassicMember, JoinWait, State};
use crate::{InstanceId, Now};

/// A member that has sent no heartbeat for this long, or for half of its session, is taken to be away.
const SILENT_MS: i64 = 15_000;
/// Members learn of a rebalance with their next heartbeat, which usually comes within this time.
const LATE_MS: i64 = 3_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AwaitedMember {
    pub instance: Option<InstanceId>,
    pub client_id: String,
    pub client_host: String,
    pub wait: MemberWait,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemberWait {
    pub awaited: GroupWait,
    pub waited_ms: i64,
    /// The time until the group gives up.
    pub left_ms: i64,
}

/// What a group waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupWait {
    /// A static member has said that it stops.
    Return,
    Heartbeat,
    Join,
    Sync,
    Revocation,
}

impl MemberWait {
    /// Describes a wait of `timeout_ms` that ends at `until_ms`, if it has lasted longer than is usual.
    pub(super) fn if_long(awaited: GroupWait, until_ms: i64, timeout_ms: i64, now: Now) -> Option<Self> {
        let left_ms = until_ms.saturating_sub(now.mono_ms).max(0);
        let waited_ms = timeout_ms.saturating_sub(left_ms).max(0);
        let usual_ms = match awaited {
            GroupWait::Return => 0,
            GroupWait::Heartbeat => SILENT_MS.min(timeout_ms / 2),
            GroupWait::Join | GroupWait::Sync | GroupWait::Revocation => LATE_MS,
        };
        (waited_ms >= usual_ms).then_some(Self { awaited, waited_ms, left_ms })
    }

    pub(super) fn of(self, member: &ClassicMember) -> AwaitedMember {
        let ClassicMember { instance, client_id, client_host, .. } = member.clone();
        AwaitedMember { instance, client_id, client_host, wait: self }
    }
}

impl ClassicGroup {
    pub(super) fn waits(&self, now: Now) -> Vec<AwaitedMember> {
        let timeout_ms = self.roster.rebalance_timeout_ms();
        let mut all = Vec::new();
        for member in self.roster.iter() {
            let id = &member.id;
            let owed = match &self.state {
                State::Preparing(preparing) if preparing.parked.contains_key(id) => continue,
                State::Completing(completing) if completing.parked.contains_key(id) => continue,
                State::Preparing(preparing) => match preparing.wait {
                    JoinWait::Joining { until_ms } => Some((GroupWait::Join, until_ms)),
                    JoinWait::Initial { .. } => None,
                },
                State::Completing(completing) => Some((GroupWait::Sync, completing.barrier.until_ms)),
                State::Empty { .. } | State::Stable(_) => None,
            };
            let session_ms = member.session_timeout_ms.into();
            let silence = self
                .sessions
                .get(id)
                .and_then(|until| MemberWait::if_long(GroupWait::Heartbeat, until, session_ms, now));
            let delay = owed.and_then(|(awaited, until_ms)| MemberWait::if_long(awaited, until_ms, timeout_ms, now));
            all.extend(silence.or(delay).map(|wait| wait.of(member)));
        }
        all
    }
}
