//! Share sessions, which remember the partitions that a member fetches and keep its requests in order (G-703).

use std::sync::Arc;

use super::SharePosition;
use crate::group::GroupSettings;
use crate::{GroupId, MemberId, PartitionId, ReplyTo};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ShareSessionKey {
    pub group: GroupId,
    pub member: MemberId,
}

/// One ShareFetch. It loses the session to the member's next request, which may come on another connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareFetchTicket {
    pub key: ShareSessionKey,
    pub number: u64,
}

/// What a request does to its session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ShareSessionEpoch {
    /// Replaces the member's session, if it has one.
    Open,
    Continue(i32),
    Close,
}

impl ShareSessionEpoch {
    pub fn of(epoch: i32) -> Self {
        match epoch {
            0 => Self::Open,
            -1 => Self::Close,
            epoch => Self::Continue(epoch),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareSession {
    /// The connection that opened it. The session ends when that closes.
    pub connection: u64,
    /// The epoch that the next request must have.
    pub next_epoch: i32,
    /// The number of the latest request's [`ShareFetchTicket`].
    pub ticket: u64,
    /// In ascending order.
    pub parts: Arc<[PartitionId]>,
    /// The ShareFetch that waits for records to become available.
    pub parked: Option<ParkedShareFetch>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ParkedShareFetch {
    pub to: ReplyTo,
    /// The view in which it found no records.
    pub seen: Arc<ShareSessionView>,
}

/// Where a session can look for records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareSessionView {
    pub settings: GroupSettings,
    /// In ascending order.
    pub positions: Vec<(PartitionId, SharePosition)>,
}

impl ShareSessionView {
    pub fn position(&self, part: PartitionId) -> Option<SharePosition> {
        let at = self.positions.binary_search_by_key(&part, |(part, _)| *part).ok()?;
        self.positions.get(at).map(|(_, position)| *position)
    }
}
