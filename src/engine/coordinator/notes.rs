//! What the coordinator remembers only to explain an application's mistakes. It is not stored. No Kafka request's
//! outcome depends on it, except that a group without offsets is kept a little longer.

use super::OffsetKey;
use super::clients::{LastAbort, RecentTakeovers};
use super::overtaking::OvertakingCommit;
use super::signs::{AbortRun, ExitRun};
use crate::counts::without;
use crate::{GroupId, Offset, SortedMap, SortedSet, TopicName, TransactionalId};

const MAX_BYTES: usize = 1 << 20;
/// An entry without its names.
const ENTRY_BYTES: usize = 160;

#[derive(Debug, Default)]
pub(super) struct Observed {
    pub(super) last_aborts: Notes<TransactionalId, LastAbort>,
    pub(super) takeovers: Notes<TransactionalId, RecentTakeovers>,
    /// The aborts of transactions without offsets.
    pub(super) id_aborts: Notes<TransactionalId, AbortRun>,
    /// The aborts that would have moved an offset, and the value at which that offset has stayed.
    pub(super) offset_aborts: Notes<OffsetKey, (AbortRun, Offset)>,
    pub(super) overtakings: Notes<GroupId, OvertakingCommit>,
    pub(super) exits: Notes<GroupId, ExitRun>,
    /// The topics to which a group's last members subscribed.
    pub(super) last_topics: Notes<GroupId, SortedSet<TopicName>>,
}

/// A table of at most [`MAX_BYTES`]. It starts again when it is full, so old entries never keep new ones out.
#[derive(Debug)]
pub(super) struct Notes<K, V> {
    entries: SortedMap<K, (V, usize)>,
    bytes: usize,
}

impl<K: Ord, V> Default for Notes<K, V> {
    fn default() -> Self {
        Self { entries: SortedMap::new(), bytes: 0 }
    }
}

impl<K: Ord, V> Notes<K, V> {
    pub(super) fn get(&self, key: &K) -> Option<&V> {
        self.entries.get(key).map(|(value, _)| value)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.entries.iter().map(|(key, (value, _))| (key, value))
    }

    /// Iterates over the entries from this key on.
    pub(super) fn iter_from(&self, first: K) -> impl Iterator<Item = (&K, &V)> {
        self.entries.range(first..).map(|(key, (value, _))| (key, value))
    }

    /// `name_bytes` is the length of all texts in the key and the value.
    pub(super) fn put(&mut self, key: K, value: V, name_bytes: usize) {
        let bytes = ENTRY_BYTES.saturating_add(name_bytes);
        if self.bytes.saturating_add(bytes) > MAX_BYTES {
            *self = Self::default();
        }
        let replaced = self.entries.insert(key, (value, bytes)).map_or(0, |(_, bytes)| bytes);
        self.bytes = without(self.bytes.saturating_add(bytes), replaced);
    }

    pub(super) fn remove(&mut self, key: &K) {
        if let Some((_, bytes)) = self.entries.remove(key) {
            self.bytes = without(self.bytes, bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_table_makes_room_for_the_newest_entry() {
        for (keys, kept) in
            [(&[1, 2, 3, 4][..], &[1, 2, 3, 4][..]), (&[1, 2, 3, 4, 5], &[5]), (&[1, 2, 2, 2, 2], &[1, 2])]
        {
            let mut notes = Notes::default();
            for key in keys {
                notes.put(*key, (), MAX_BYTES / 4 - ENTRY_BYTES);
            }
            assert_eq!(notes.entries.keys().copied().collect::<Vec<i32>>(), kept);
        }
    }
}
