//! Decides which transactions are the group's. One that aborts before it sends offsets does not name its group.

use std::collections::VecDeque;

use oncelog_engine::history::{HistoryEntry, RecordedOutcome};
use oncelog_engine::{SortedMap, SortedSet};

use crate::marks::Mark;

const MAX_IDS: usize = 50_000;
const MAX_ORPHANS: usize = 256;

/// How sure it is that a transaction is the group's.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Claim {
    /// It has the group's offsets, or its id has had them.
    Own,
    /// Its id has never committed, and it wrote where the group writes. It raises suspicion, and proves nothing.
    Possible,
}

pub(super) type Claimed = (i64, Box<HistoryEntry>, Claim);

#[derive(Default)]
pub(super) struct Members {
    /// Whether each id has sent the group's offsets.
    ids: SortedMap<Mark, bool>,
    /// The latest aborts without offsets, of ids that have not sent the group's offsets.
    orphans: VecDeque<(i64, Mark, Box<HistoryEntry>)>,
    topics: SortedSet<String>,
}

impl Members {
    /// Returns the transactions that turn out to be the group's with this one, in their order.
    pub(super) fn claim(&mut self, group: &str, number: i64, entry: Box<HistoryEntry>) -> Vec<Claimed> {
        let id = Mark::of(&entry.id);
        let known = self.ids.get(&id).copied();
        if self.ids.len() >= MAX_IDS {
            self.ids.clear();
        }
        let mut claimed = Vec::new();
        let has_offsets = !entry.read.is_empty() || !entry.moved.is_empty();
        if entry.read.contains_key(group) || entry.moved.contains_key(group) {
            if known != Some(true) {
                self.ids.insert(id, true);
                claimed.extend(self.take_orphans(id).map(|(number, entry)| (number, entry, Claim::Own)));
            }
            if entry.wrote.keys().any(|topic| !self.topics.contains(topic)) {
                self.topics.extend(entry.wrote.keys().cloned());
                let possible = self.orphans.iter().filter(|(_, id, orphan)| self.is_possible(*id, orphan));
                claimed.extend(possible.map(|(number, _, orphan)| (*number, orphan.clone(), Claim::Possible)));
            }
            claimed.push((number, entry, Claim::Own));
        } else if known == Some(true) {
            claimed.extend((!has_offsets).then_some((number, entry, Claim::Own)));
        } else if has_offsets || entry.outcome == RecordedOutcome::Committed {
            if known.is_none() && !entry.cut {
                self.ids.insert(id, false);
            }
        } else {
            claimed.extend(self.is_possible(id, &entry).then(|| (number, entry.clone(), Claim::Possible)));
            if self.orphans.len() >= MAX_ORPHANS {
                let foreign = self.orphans.iter().position(|(_, id, _)| self.ids.contains_key(id));
                self.orphans.remove(foreign.unwrap_or(0));
            }
            self.orphans.push_back((number, id, entry));
        }
        claimed
    }

    fn take_orphans(&mut self, of: Mark) -> impl Iterator<Item = (i64, Box<HistoryEntry>)> + use<> {
        let (own, others): (VecDeque<_>, _) = self.orphans.drain(..).partition(|(_, id, _)| *id == of);
        self.orphans = others;
        own.into_iter().map(|(number, _, entry)| (number, entry))
    }

    fn is_possible(&self, id: Mark, orphan: &HistoryEntry) -> bool {
        !self.ids.contains_key(&id) && orphan.wrote.keys().any(|topic| self.topics.contains(topic))
    }
}
