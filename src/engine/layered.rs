//! A map with a layer of uncommitted changes on top.
//!
//! The steps of a turn write to the upper layer and read through it. `commit` merges it into the base once the store
//! has the changes, and `discard` drops it. The upper layer is never visible outside the turn. Only fields that
//! are never stored may be changed in the base.

use std::borrow::Borrow;

use crate::SortedMap;
use crate::sorted::{LookupHint, MapEntry};

#[derive(Debug, Clone)]
pub struct LayeredMap<K, V> {
    base: SortedMap<K, V>,
    uncommitted: SortedMap<K, Option<V>>,
    /// The checks of one request look up the same key several times.
    last_read: LookupHint,
}

impl<K: Ord + Clone, V: Clone> Default for LayeredMap<K, V> {
    fn default() -> Self {
        Self { base: SortedMap::new(), uncommitted: SortedMap::new(), last_read: LookupHint::default() }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for LayeredMap<K, V> {
    /// Builds a table of committed rows.
    fn from_iter<I: IntoIterator<Item = (K, V)>>(rows: I) -> Self {
        Self { base: rows.into_iter().collect(), uncommitted: SortedMap::new(), last_read: LookupHint::default() }
    }
}

pub(crate) type OnChange<'a, K, V> = dyn FnMut(K, Option<V>, Option<&V>) + 'a;

#[derive(Debug)]
pub(crate) struct RowChange<K, V> {
    pub key: K,
    /// The committed row before this turn.
    pub before: Option<V>,
    /// Whether the row exists after the commit.
    pub exists: bool,
}

impl<K: Ord + Clone, V: Clone> LayeredMap<K, V> {
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        // Most tables are unchanged in most turns.
        match if self.uncommitted.is_empty() { None } else { self.uncommitted.get(key) } {
            Some(row) => row.as_ref(),
            None => self.base.get_hinted(key, &self.last_read),
        }
    }

    /// Returns the row for a change. Only the turn's first call copies it.
    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        if !self.uncommitted.contains_key(key) {
            self.put(key.clone(), self.base.get(key)?.clone());
        }
        self.uncommitted.get_mut(key)?.as_mut()
    }

    /// Returns the row for a change that is never stored, and that `discard` therefore need not undo.
    pub(crate) fn get_mut_unstored(&mut self, key: &K) -> Option<&mut V> {
        match if self.uncommitted.is_empty() { None } else { self.uncommitted.get_mut(key) } {
            Some(row) => row.as_mut(),
            None => self.base.get_mut(key),
        }
    }

    /// Removes a row that is never stored. `discard` does not bring it back.
    pub(crate) fn remove_unstored(&mut self, key: &K) {
        if self.has_changes() {
            self.uncommitted.remove(key);
        }
        self.base.remove(key);
    }

    /// Returns the row as of the last commit.
    pub fn committed(&self, key: &K) -> Option<&V> {
        self.base.get(key)
    }

    pub fn put(&mut self, key: K, row: V) {
        self.uncommitted.insert(key, Some(row));
    }

    pub fn remove(&mut self, key: K) {
        self.uncommitted.insert(key, None);
    }

    /// Iterates over the unchanged rows and then over the uncommitted ones, each in key order.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        let lower = self.base.iter().filter(|(key, _)| !self.uncommitted.contains_key(*key));
        let upper = self.uncommitted.iter().filter_map(|(key, row)| row.as_ref().map(|row| (key, row)));
        lower.chain(upper)
    }

    /// Like `iter`, but starts at `from` and continues while `within` holds.
    pub fn range<'a>(
        &'a self,
        from: K,
        within: impl Fn(&K) -> bool + Copy + 'a,
    ) -> impl Iterator<Item = (&'a K, &'a V)> {
        let lower = self.base.range(from.clone()..).take_while(move |(key, _)| within(key));
        let lower = lower.filter(|(key, _)| !self.uncommitted.contains_key(*key));
        let upper = self.uncommitted.range(from..).take_while(move |(key, _)| within(key));
        lower.chain(upper.filter_map(|(key, row)| row.as_ref().map(|row| (key, row))))
    }

    /// Iterates in order over the keys as of the last commit, starting at `from`.
    pub(crate) fn committed_keys(&self, from: K) -> impl Iterator<Item = &K> {
        self.base.range(from..).map(|(key, _)| key)
    }

    /// Iterates over the keys of the rows that this turn has put.
    pub(crate) fn uncommitted_keys(&self) -> impl Iterator<Item = &K> {
        self.uncommitted.iter().filter(|(_, row)| row.is_some()).map(|(key, _)| key)
    }

    /// Counts committed rows only.
    pub fn len(&self) -> usize {
        self.base.len()
    }

    /// Whether there are at least `count` rows, including uncommitted changes.
    pub(crate) fn has_at_least(&self, count: usize) -> bool {
        if self.base.len().saturating_add(self.uncommitted.len()) < count {
            return false;
        }
        let covered = self.uncommitted.keys().filter(|key| self.base.contains_key(key)).count();
        self.base.len().saturating_sub(covered).saturating_add(self.uncommitted.values().flatten().count()) >= count
    }

    /// Considers committed rows only.
    pub fn is_empty(&self) -> bool {
        self.base.is_empty()
    }

    pub(crate) fn has_changes(&self) -> bool {
        !self.uncommitted.is_empty()
    }

    /// Merges the upper layer into the base.
    #[inline]
    pub fn commit(&mut self) {
        self.commit_with(&mut |_, _, _| {});
    }

    /// Like [`commit`](Self::commit), and passes each changed row's key, old value and new value to `changed`.
    #[inline]
    pub(crate) fn commit_with(&mut self, changed: &mut OnChange<'_, K, V>) {
        if self.has_changes() {
            self.merge(changed);
        }
    }

    /// Like [`commit`](Self::commit), and returns the changes.
    #[inline]
    pub(crate) fn commit_changes(&mut self) -> Vec<RowChange<K, V>> {
        let mut changes = Vec::new();
        self.commit_with(&mut |key, before, after| changes.push(RowChange { key, before, exists: after.is_some() }));
        changes
    }

    fn merge(&mut self, changed: &mut OnChange<'_, K, V>) {
        self.uncommitted.drain(|key, row| {
            let Some(row) = row else {
                let before = self.base.remove(&key);
                return changed(key, before, None);
            };
            match self.base.entry(key.clone()) {
                MapEntry::Occupied(stored) => changed(key, Some(std::mem::replace(stored, row)), Some(stored)),
                MapEntry::Vacant(entry) => changed(key, None, Some(entry.insert(row))),
            }
        });
    }

    pub fn discard(&mut self) {
        self.uncommitted.clear();
    }
}
