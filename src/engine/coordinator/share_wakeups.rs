//! Parks the ShareFetch requests that have found no records, and wakes them.
//!
//! A parked request is woken when its session's view differs from the one that it has seen. No step has to wake anyone:
//! each commit notes what it has changed of the things that a view is made of.

use std::sync::Arc;

use super::CoordinatorState;
use super::offsets::OffsetKey;
use super::share_fetches::ShareTurn;
use crate::group::GroupConfig;
use crate::group::share::ShareSessionKey;
use crate::group::share::{ParkedShareFetch, ShareFetchTicket, SharePosition, ShareSession, ShareSessionView};
use crate::known_bugs::{Bug, is_in};
use crate::{GroupId, PartitionId, ReplyTo, SortedSet};

/// Where views may have changed since the last look.
#[derive(Debug, Default)]
pub(super) struct Wakeups {
    /// Without a partition, it may be any of the group's.
    changed: SortedSet<(GroupId, Option<PartitionId>)>,
    /// The groups with a request that may be waiting for ranges to become free.
    cramped: SortedSet<GroupId>,
}

impl CoordinatorState {
    /// Parks a ShareFetch, or wakes it at once if the view is no longer the one that it has `seen`.
    pub fn park_share_fetch(
        &mut self,
        ticket: &ShareFetchTicket,
        seen: &Arc<ShareSessionView>,
        to: ReplyTo,
        turn: &mut ShareTurn<'_>,
    ) {
        let session = self.session_of(ticket).filter(|_| self.session_view(ticket, turn.broker) == **seen);
        let Some(mut session) = session.cloned() else { return turn.effects.woken.push(to) };
        let earlier = session.parked.replace(ParkedShareFetch { to, seen: Arc::clone(seen) });
        turn.effects.woken.extend(earlier.map(|earlier| earlier.to));
        self.share_sessions.put(ticket.key.clone(), session);
        // A window that is blocked by its locks may lack ranges by the time that they end.
        if seen.positions.iter().any(|(_, position)| *position == SharePosition::Blocked) {
            self.wakeups.cramped.insert(ticket.key.group.clone());
        }
    }

    /// Notes a committed change of a group's window, or without a partition, of its existence or its configs.
    pub(super) fn note_for_wakeups(&mut self, group: &GroupId, part: Option<PartitionId>) {
        if !self.share_sessions.is_empty() && (part.is_none() || !is_in(Bug::WindowWakesNobody)) {
            self.wakeups.changed.insert((group.clone(), part));
        }
    }

    /// Returns the parked requests whose view has changed. The caller must commit afterwards, which writes no row.
    pub fn wake_share_fetches(&mut self, broker: &GroupConfig) -> Vec<ReplyTo> {
        let mut woken = Vec::new();
        for (group, part) in std::mem::take(&mut self.wakeups.changed) {
            let settings = self.group_settings(&group, broker);
            let sessions = self
                .share_sessions
                .range(ShareSessionKey { group: group.clone(), member: "".into() }, |key| key.group == group);
            let mut outdated = Vec::new();
            let mut position = None;
            for (key, session) in sessions {
                let Some(ParkedShareFetch { to, seen }) = &session.parked else { continue };
                let is_current = match part {
                    Some(part) => seen.position(part).is_none_or(|seen| {
                        seen == *position
                            .get_or_insert_with(|| self.position(&OffsetKey { group: group.clone(), part }, &settings))
                    }),
                    None => {
                        self.session_view(&ShareFetchTicket { key: key.clone(), number: session.ticket }, broker)
                            == **seen
                    }
                };
                if !is_current {
                    woken.push(*to);
                    outdated.push((key.clone(), ShareSession { parked: None, ..session.clone() }));
                }
            }
            for (key, session) in outdated {
                self.share_sessions.put(key, session);
            }
        }
        woken
    }

    /// Notes that a commit has freed ranges.
    pub(super) fn note_free_ranges(&mut self) {
        for group in std::mem::take(&mut self.wakeups.cramped) {
            self.note_for_wakeups(&group, None);
            let mut sessions = self
                .share_sessions
                .range(ShareSessionKey { group: group.clone(), member: "".into() }, |key| key.group == group);
            if sessions.any(|(_, session)| session.parked.is_some()) {
                self.wakeups.cramped.insert(group.clone());
            }
        }
    }
}
