//! A deadline for each member of a group. Every heartbeat changes one, which must not copy or visit the others.

use crate::MemberId;
use crate::shared_map::SharedMap;

/// Times are monotonic milliseconds.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Deadlines {
    by_id: SharedMap<MemberId, i64>,
    /// It lacks the deadlines that are paused.
    by_time: SharedMap<(i64, MemberId), ()>,
}

impl Deadlines {
    pub(super) fn get(&self, id: &MemberId) -> Option<i64> {
        self.by_id.get(id).copied()
    }

    pub(super) fn len(&self) -> usize {
        self.by_id.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    pub(super) fn contains(&self, id: &MemberId) -> bool {
        self.by_id.contains_key(id)
    }

    /// Iterates from the earliest deadline to the latest, without those that are paused.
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

    /// A deadline that is paused stays so.
    pub(super) fn set(&mut self, id: &MemberId, until_ms: i64) {
        let is_running = match self.get(id) {
            Some(before_ms) if before_ms == until_ms => return,
            Some(before_ms) => self.by_time.take(&(before_ms, id.clone())).is_some(),
            None => true,
        };
        if is_running {
            self.by_time.insert((until_ms, id.clone()), ());
        }
        self.by_id.insert(id.clone(), until_ms);
    }

    /// A paused deadline keeps its time, but is never due.
    pub(super) fn set_paused(&mut self, id: &MemberId, is_paused: bool) {
        match self.get(id) {
            Some(until_ms) if is_paused => self.by_time.remove(&(until_ms, id.clone())),
            Some(until_ms) => self.by_time.insert((until_ms, id.clone()), ()),
            None => {}
        }
    }

    pub(super) fn remove(&mut self, id: &MemberId) {
        if let Some(until_ms) = self.get(id) {
            self.by_time.remove(&(until_ms, id.clone()));
            self.by_id.remove(id);
        }
    }
}
