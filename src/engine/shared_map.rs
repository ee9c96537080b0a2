//! An ordered copy-on-write map. A clone shares all chunks, and a change copies only one chunk.
//!
//! It is for state that readers get as a snapshot after each change. A clone of a `SortedMap` would copy every entry.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::sync::Arc;

/// A chunk that grows beyond this is split in two.
const CHUNK_ENTRIES: usize = 128;

/// Sorted entries in chunks. A clone copies one pointer per chunk, which is about a hundred for ten thousand topics. No
/// chunk is empty, and the keys of one chunk are all smaller than those of the next.
#[derive(Debug, Clone)]
pub(super) struct SharedMap<K, V> {
    chunks: Vec<Arc<Vec<(K, V)>>>,
    len: usize,
}

impl<K: Ord + Clone, V: Clone + PartialEq> PartialEq for SharedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl<K: Ord + Clone, V: Clone + Eq> Eq for SharedMap<K, V> {}

impl<K, V> Default for SharedMap<K, V> {
    fn default() -> Self {
        Self { chunks: Vec::new(), len: 0 }
    }
}

impl<K: Ord + Clone, V: Clone> FromIterator<(K, V)> for SharedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::default();
        for (key, value) in entries {
            map.insert(key, value);
        }
        map
    }
}

impl<K: Ord + Clone, V: Clone> SharedMap<K, V> {
    /// Returns the index of the only chunk that can hold `key`: the last one that does not start after it.
    fn chunk_of<Q: Ord + ?Sized>(&self, key: &Q) -> usize
    where
        K: Borrow<Q>,
    {
        let starts_before = |chunk: &Arc<Vec<(K, V)>>| chunk.first().is_some_and(|(first, _)| first.borrow() <= key);
        self.chunks.partition_point(starts_before).saturating_sub(1)
    }

    pub(super) fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let chunk = self.chunks.get(self.chunk_of(key))?;
        let at = chunk.partition_point(|(k, _)| k.borrow() < key);
        chunk.get(at).filter(|(k, _)| k.borrow() == key).map(|(_, value)| value)
    }

    pub(super) fn insert(&mut self, key: K, value: V) {
        let index = self.chunk_of(&key);
        let Some(chunk) = self.chunks.get_mut(index) else {
            self.chunks.push(Arc::new(vec![(key, value)]));
            self.len = 1;
            return;
        };
        let chunk = Arc::make_mut(chunk);
        let at = chunk.partition_point(|(k, _)| *k < key);
        match chunk.get_mut(at) {
            Some(entry) if entry.0.cmp(&key) == Ordering::Equal => entry.1 = value,
            Some(_) | None => {
                chunk.insert(at, (key, value));
                self.len = self.len.saturating_add(1);
            }
        }
        if chunk.len() > CHUNK_ENTRIES {
            let upper = chunk.split_off(chunk.len().div_euclid(2));
            self.chunks.insert(index.saturating_add(1), Arc::new(upper));
        }
    }

    pub(super) fn remove<Q: Ord + ?Sized>(&mut self, key: &Q)
    where
        K: Borrow<Q>,
    {
        if self.get(key).is_none() {
            return;
        }
        let index = self.chunk_of(key);
        if let Some(chunk) = self.chunks.get_mut(index) {
            let chunk = Arc::make_mut(chunk);
            chunk.retain(|(k, _)| k.borrow() != key);
            self.len = self.len.saturating_sub(1);
            if chunk.is_empty() {
                self.chunks.remove(index);
            }
        }
    }

    /// Like [`Self::remove`], and returns the value.
    pub(super) fn take(&mut self, key: &K) -> Option<V> {
        let value = self.get(key).cloned()?;
        self.remove(key);
        Some(value)
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// All entries in the order of their keys.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.chunks.iter().flat_map(|chunk| chunk.iter()).map(|(key, value)| (key, value))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(super) fn contains_key(&self, key: &K) -> bool {
        self.get(key).is_some()
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }

    /// The entries that `other` may lack or have with another value. It skips the chunks that both maps share.
    pub(super) fn unshared<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a (K, V)> {
        let is_shared = |chunk: &Arc<Vec<(K, V)>>| {
            let twin = chunk.first().and_then(|(first, _)| other.chunks.get(other.chunk_of(first)));
            twin.is_some_and(|twin| Arc::ptr_eq(twin, chunk))
        };
        self.chunks.iter().filter(move |chunk| !is_shared(chunk)).flat_map(|chunk| chunk.iter())
    }

    /// The entries for which `order` gives `Equal`. It must agree with the order of the keys.
    pub(super) fn equal_range(&self, order: impl Fn(&K) -> Ordering) -> impl Iterator<Item = &(K, V)> {
        let before = |(key, _): &(K, V)| order(key).is_lt();
        let index = self.chunks.partition_point(|chunk| chunk.last().is_some_and(before));
        let mut chunks = self.chunks.iter().skip(index);
        let first = chunks.next().and_then(|chunk| chunk.get(chunk.partition_point(before)..)).unwrap_or_default();
        first.iter().chain(chunks.flat_map(|chunk| chunk.iter())).take_while(move |(key, _)| order(key).is_eq())
    }

    /// The last key for which `holds` is true. It must be true for all smaller keys too.
    pub(super) fn last_key_while(&self, holds: impl Fn(&K) -> bool) -> Option<&K> {
        let holds = |(key, _): &(K, V)| holds(key);
        let index = self.chunks.partition_point(|chunk| chunk.first().is_some_and(holds));
        let chunk = self.chunks.get(index.checked_sub(1)?)?;
        chunk.get(chunk.partition_point(holds).checked_sub(1)?).map(|(key, _)| key)
    }

    /// The entries from `key` on, in the order of their keys.
    pub(super) fn iter_from<'a, Q: Ord + ?Sized>(
        &'a self,
        key: &Q,
    ) -> impl Iterator<Item = (&'a K, &'a V)> + use<'a, K, V, Q>
    where
        K: Borrow<Q>,
    {
        let index = self.chunk_of(key);
        let within = self.chunks.get(index).map_or(0, |chunk| chunk.partition_point(|(k, _)| k.borrow() < key));
        let chunks = self.chunks.iter().skip(index);
        chunks.flat_map(|chunk| chunk.iter()).skip(within).map(|(key, value)| (key, value))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    const KEYS: u16 = 700;

    fn check(map: &SharedMap<u16, u16>, model: &BTreeMap<u16, u16>) {
        assert!(map.chunks.iter().all(|chunk| (1..=CHUNK_ENTRIES).contains(&chunk.len())));
        assert_eq!(map.len(), model.len());
        assert!(map.iter().eq(model));
        for key in 0..=KEYS {
            assert_eq!(map.get(&key), model.get(&key), "{key}");
            assert!(map.iter_from(&key).take(3).eq(model.range(key..).take(3)), "{key}");
            assert_eq!(map.last_key_while(|other| *other < key), model.range(..key).next_back().map(|(last, _)| last));
        }
        // Some of these ranges are longer than a chunk.
        for width in [7, 200] {
            for n in 0..=KEYS.div_euclid(width) {
                let found = map.equal_range(|key| key.div_euclid(width).cmp(&n)).map(|(key, value)| (key, value));
                assert!(found.eq(model.iter().filter(|(key, _)| key.div_euclid(width) == n)), "{width} {n}");
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(16))]

        /// Each step inserts or removes a run of keys, so chunks are both split and emptied.
        #[test]
        fn it_acts_like_a_btree_map_and_clones_do_not_change(
            steps in prop::collection::vec((0..KEYS, 1..300_usize, prop::option::weighted(0.6, any::<u16>())), 1..12),
        ) {
            let (mut map, mut model) = (SharedMap::default(), BTreeMap::new());
            let mut clones = vec![(map.clone(), model.clone())];
            for (first, length, value) in steps {
                for key in (first..KEYS).take(length) {
                    if let Some(value) = value {
                        map.insert(key, value);
                        model.insert(key, value);
                    } else {
                        map.remove(&key);
                        model.remove(&key);
                    }
                }
                clones.push((map.clone(), model.clone()));
            }
            clones.iter().for_each(|(map, model)| check(map, model));
        }
    }

    #[test]
    fn a_change_copies_one_chunk() {
        let mut before = SharedMap::default();
        (0..KEYS).for_each(|key| before.insert(key, 0));
        let mut after = before.clone();
        after.insert(350, 1);
        after.remove(&KEYS);
        assert!(before.chunks.len() > 2);
        assert_eq!(before.chunks.iter().zip(&after.chunks).filter(|(old, new)| !Arc::ptr_eq(old, new)).count(), 1);
    }
}
