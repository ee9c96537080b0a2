//! A deadline for each member of a group. Every heartbeat changes one, which must not copy or visit the others.

use crate::engine::MemberId;
use crate::engine::shared_map::SharedMap;

/// Times are monotonic milliseconds.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Deadlines {
    by_id: SharedMap<MemberId, i64>,
    by_time: SharedMap<(i64, MemberId), ()>,
}

impl Deadlines {
    pub(super) fn get(&self, id: &MemberId) -> Option<i64> {
        self.by_id.get(id).copied()
    }

    pub(super) fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Iterates from the earliest deadline to the latest.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&MemberId, i64)> {
        self.by_time.keys().map(|(until_ms, id)| (id, *until_ms))
    }

    pub(super) fn first(&self) -> Option<i64> {
        self.iter().next().map(|(_, until_ms)| until_ms)
    }

    /// Iterates over the members whose deadline has come.
    pub(super) fn due(&self, now_ms: i64) -> impl Iterator<Item = &MemberId> {
        self.iter().take_while(move |(_, until_ms)| *until_ms <= now_ms).map(|(id, _)| id)
    }

    pub(super) fn set(&mut self, id: &MemberId, until_ms: i64) {
        match self.get(id) {
            Some(before_ms) if before_ms == until_ms => return,
            Some(before_ms) => self.by_time.remove(&(before_ms, id.clone())),
            None => {}
        }
        self.by_time.insert((until_ms, id.clone()), ());
        self.by_id.insert(id.clone(), until_ms);
    }

    pub(super) fn remove(&mut self, id: &MemberId) {
        if let Some(until_ms) = self.get(id) {
            self.by_time.remove(&(until_ms, id.clone()));
            self.by_id.remove(id);
        }
    }
}
