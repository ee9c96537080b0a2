//! An ordered map in chunks of sorted entries.
//!
//! Search, insertion and removal are never inlined into their users, so that each is compiled once for a pair of
//! key and value.

#![expect(
    clippy::indexing_slicing,
    clippy::arithmetic_side_effects,
    reason = "a position comes from a search of the same map, and counts are of entries in memory"
)]

use std::borrow::Borrow;
use std::cell::Cell;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::{Bound, Index, RangeBounds};
use std::{fmt, mem, slice, vec};

use super::iter::{IterMut, MapIter, MapKeys, MapRange};

/// A search takes logarithmic time. An insertion or removal moves the entries of one chunk, and seldom the list of chunks.
///
/// The keys of a chunk are all smaller than those of the next. Only the last chunk may be empty, and the others are on
/// average about two fifths full or more, which bounds both the unused memory and the length of the list. Moving the
/// list begins to matter at about a million large entries.
#[derive(Clone)]
pub struct SortedMap<K, V> {
    earlier: Vec<Vec<(K, V)>>,
    /// It stands apart so that a small map is a single allocation.
    last: Vec<(K, V)>,
    len: usize,
}

/// A map keeps room for this many entries, so that one which fills and empties all the time does not allocate each time.
const KEPT_ENTRIES: usize = 16;
/// Up to this many plain keys are compared in turn, which takes fewer steps than a binary search.
const SCANNED_ENTRIES: usize = 8;

/// Where an entry is, or would be inserted. The last chunk has the number `earlier.len()`.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    chunk: usize,
    at: usize,
}

/// See [`SortedMap::get_hinted`]. An outdated hint costs only a comparison.
#[derive(Debug, Default, Clone)]
pub struct LookupHint(Cell<Position>);

impl Position {
    const FIRST: Self = Self { chunk: 0, at: 0 };

    fn next(self) -> Self {
        Self { at: self.at + 1, ..self }
    }
}

impl<K, V> SortedMap<K, V> {
    /// The most entries in a chunk. It is a power of two, as the capacities of a growing chunk are.
    const CHUNK: usize = match size_of::<(K, V)>() {
        0..=32 => 256,
        33..=128 => 128,
        _ => 64,
    };

    pub const fn new() -> Self {
        Self { earlier: Vec::new(), last: Vec::new(), len: 0 }
    }

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Keeps room for a few entries, which saves an allocation in a map that is filled at every turn.
    pub fn clear(&mut self) {
        self.earlier = Vec::new();
        self.last.clear();
        self.len = 0;
        self.release_memory();
    }

    /// Removes all entries and passes them to `each`, in order. It keeps the room of one chunk.
    pub fn drain(&mut self, mut each: impl FnMut(K, V)) {
        self.len = 0;
        for chunk in self.earlier.iter_mut().chain([&mut self.last]) {
            chunk.drain(..).for_each(|(key, value)| each(key, value));
        }
        self.earlier.clear();
    }

    pub fn iter(&self) -> MapIter<'_, K, V> {
        let range = MapRange { front: slice::Iter::default(), middle: self.earlier.iter(), back: self.last.iter() };
        MapIter { range, left: self.len }
    }

    pub fn iter_mut(&mut self) -> IterMut<'_, K, V> {
        IterMut { front: slice::IterMut::default(), middle: self.earlier.iter_mut(), back: self.last.iter_mut() }
    }

    pub fn keys(&self) -> MapKeys<'_, K, V> {
        MapKeys(self.iter())
    }

    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> + ExactSizeIterator + Clone {
        self.iter().map(|(_, value)| value)
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.iter_mut().map(|(_, value)| value)
    }

    pub fn into_keys(self) -> impl DoubleEndedIterator<Item = K> + ExactSizeIterator {
        self.into_iter().map(|(key, _)| key)
    }

    pub fn into_values(self) -> impl DoubleEndedIterator<Item = V> + ExactSizeIterator {
        self.into_iter().map(|(_, value)| value)
    }

    pub fn first_key_value(&self) -> Option<(&K, &V)> {
        self.iter().next()
    }

    pub fn last_key_value(&self) -> Option<(&K, &V)> {
        self.iter().next_back()
    }

    pub(crate) fn pop_first(&mut self) -> Option<(K, V)> {
        (self.len > 0).then(|| self.remove_at(Position::FIRST))
    }

    pub(crate) fn pop_last(&mut self) -> Option<(K, V)> {
        let chunk = self.earlier.len().checked_sub(usize::from(self.last.is_empty()))?;
        Some(self.remove_at(Position { chunk, at: self.chunk(chunk).len() - 1 }))
    }

    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        self.retain_by(&mut keep);
    }

    #[inline(never)]
    fn retain_by(&mut self, keep: &mut dyn FnMut(&K, &mut V) -> bool) {
        self.len = 0;
        for number in 0..=self.earlier.len() {
            let chunk = self.chunk_mut(number);
            chunk.retain_mut(|(key, value)| keep(key, value));
            self.len += chunk.len();
        }
        self.drop_empty_chunks();
    }

    /// Removes and returns the entries that are chosen, in order.
    pub fn take_where(&mut self, mut is_chosen: impl FnMut(&K, &mut V) -> bool) -> Vec<(K, V)> {
        let mut taken = Vec::new();
        for number in 0..=self.earlier.len() {
            taken.extend(self.chunk_mut(number).extract_if(.., |(key, value)| is_chosen(key, value)));
        }
        self.len -= taken.len();
        self.drop_empty_chunks();
        taken
    }

    fn drop_empty_chunks(&mut self) {
        self.earlier.retain(|chunk| !chunk.is_empty());
        self.release_memory();
    }

    fn chunk(&self, number: usize) -> &Vec<(K, V)> {
        self.earlier.get(number).unwrap_or(&self.last)
    }

    fn chunk_mut(&mut self, number: usize) -> &mut Vec<(K, V)> {
        self.earlier.get_mut(number).unwrap_or(&mut self.last)
    }

    fn value_mut(&mut self, position: Position) -> &mut V {
        &mut self.chunk_mut(position.chunk)[position.at].1
    }

    /// This is part of each caller, because a call would copy the entry once more.
    #[inline(always)]
    fn insert_at(&mut self, mut position: Position, entry: (K, V)) -> &mut V {
        let chunk = self.chunk(position.chunk);
        if chunk.len() == chunk.capacity().min(Self::CHUNK) {
            position = self.make_room(position);
        }
        self.len = self.len.wrapping_add(1);
        let chunk = self.chunk_mut(position.chunk);
        chunk.insert(position.at, entry);
        &mut chunk[position.at].1
    }

    /// Returns where the position is afterwards.
    #[inline(never)]
    fn make_room(&mut self, mut position: Position) -> Position {
        if self.chunk(position.chunk).is_empty() {
            *self.chunk_mut(position.chunk) = Vec::with_capacity(4);
            return position;
        }
        if self.chunk(position.chunk).len() == Self::CHUNK {
            position = self.split_chunk(position);
        }
        let chunk = self.chunk_mut(position.chunk);
        // A clone has no spare room, and doubling its length could pass the size of a chunk.
        chunk.reserve_exact((chunk.len() + 1).next_power_of_two().max(4) - chunk.len());
        position
    }

    /// Makes room in a full chunk, and returns where the position is afterwards.
    fn split_chunk(&mut self, position: Position) -> Position {
        // Keys that only rise, like offsets, leave full chunks.
        let kept = if position.at == Self::CHUNK { Self::CHUNK } else { Self::CHUNK / 2 };
        let chunk = self.chunk_mut(position.chunk);
        let upper = chunk.split_off(kept);
        let lower = mem::replace(chunk, upper);
        self.earlier.insert(position.chunk, lower);
        position.at.checked_sub(kept).map_or(position, |at| Position { chunk: position.chunk + 1, at })
    }

    /// Adds an entry whose key is the greatest.
    #[inline(never)]
    fn push(&mut self, entry: (K, V)) {
        if self.last.len() == self.last.capacity().min(Self::CHUNK) {
            self.make_room(self.end());
        }
        self.len = self.len.wrapping_add(1);
        self.last.push(entry);
    }

    #[inline(always)]
    fn remove_at(&mut self, position: Position) -> (K, V) {
        let chunk = self.chunk_mut(position.chunk);
        let entry = chunk.remove(position.at);
        self.len = self.len.wrapping_sub(1);
        if self.may_be_sparse() {
            self.pack_after_removal(position.chunk);
        }
        entry
    }

    #[cold]
    #[inline(never)]
    fn pack_after_removal(&mut self, chunk: usize) {
        if self.earlier.get(chunk).is_some_and(Vec::is_empty) {
            self.earlier.remove(chunk);
        }
        self.pack_if_sparse();
    }

    fn may_be_sparse(&self) -> bool {
        !self.earlier.is_empty() || self.is_last_oversized()
    }

    fn is_last_oversized(&self) -> bool {
        self.last.capacity() > KEPT_ENTRIES && self.last.capacity() / 4 > self.len
    }

    /// Packs a map that has become sparse. That happens only after removals in proportion to its size.
    fn release_memory(&mut self) {
        if self.may_be_sparse() {
            self.pack_if_sparse();
        }
    }

    #[inline(never)]
    fn pack_if_sparse(&mut self) {
        let has_sparse_chunks = (self.len - self.last.len()) * 5 < self.earlier.len() * Self::CHUNK * 2;
        if has_sparse_chunks || self.is_last_oversized() {
            for entry in mem::take(self) {
                self.push(entry);
            }
        }
    }

    fn end(&self) -> Position {
        Position { chunk: self.earlier.len(), at: self.last.len() }
    }

    fn between(&self, from: Position, to: Position) -> MapRange<'_, K, V> {
        let first = self.chunk(from.chunk);
        let to = to.max(from);
        if from.chunk == to.chunk {
            let front = first[from.at..to.at].iter();
            return MapRange { front, middle: slice::Iter::default(), back: slice::Iter::default() };
        }
        let middle = self.earlier[from.chunk + 1..to.chunk].iter();
        MapRange { front: first[from.at..].iter(), middle, back: self.chunk(to.chunk)[..to.at].iter() }
    }
}

impl<K: Ord, V> SortedMap<K, V> {
    /// Returns the position of the key, or as the error, the one at which it belongs.
    #[inline]
    fn find<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Position, Position>
    where
        K: Borrow<Q>,
    {
        let (chunk, entries) = self.chunk_of(key);
        Self::search(entries, key).map(|at| Position { chunk, at }).map_err(|at| Position { chunk, at })
    }

    #[inline]
    fn chunk_of<Q: Ord + ?Sized>(&self, key: &Q) -> (usize, &[(K, V)])
    where
        K: Borrow<Q>,
    {
        if self.earlier.is_empty() {
            return (0, &self.last);
        }
        let chunk = self.find_chunk(key);
        (chunk, self.chunk(chunk))
    }

    #[inline(never)]
    fn search<Q: Ord + ?Sized>(entries: &[(K, V)], key: &Q) -> Result<usize, usize>
    where
        K: Borrow<Q>,
    {
        // A key that owns memory is costly to compare, so its search ends at the first match.
        if const { mem::needs_drop::<K>() } {
            let mut low = 0;
            let mut high = entries.len();
            while low < high {
                let middle = low.wrapping_add(high) / 2;
                match entries[middle].0.borrow().cmp(key) {
                    Ordering::Less => low = middle.wrapping_add(1),
                    Ordering::Equal => return Ok(middle),
                    Ordering::Greater => high = middle,
                }
            }
            return Err(low);
        }
        if entries.len() > SCANNED_ENTRIES {
            return entries.binary_search_by(|(known, _)| known.borrow().cmp(key));
        }
        let at = entries.iter().position(|(known, _)| known.borrow() >= key).ok_or(entries.len())?;
        if entries[at].0.borrow() == key { Ok(at) } else { Err(at) }
    }

    #[cold]
    #[inline(never)]
    fn find_chunk<Q: Ord + ?Sized>(&self, key: &Q) -> usize
    where
        K: Borrow<Q>,
    {
        let mut chunk = 0;
        let mut end = self.earlier.len();
        while chunk < end {
            let middle = chunk.midpoint(end);
            match self.earlier[middle].last() {
                Some((last, _)) if last.borrow() < key => chunk = middle + 1,
                _ => end = middle,
            }
        }
        chunk
    }

    pub fn get_key_value<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K, &V)>
    where
        K: Borrow<Q>,
    {
        let (_, entries) = self.chunk_of(key);
        let (key, value) = entries.get(Self::search(entries, key).ok()?)?;
        Some((key, value))
    }

    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        Some(self.get_key_value(key)?.1)
    }

    /// Like [`get`](Self::get), but first tries the entry that the last call with this hint has found.
    #[inline]
    pub(crate) fn get_hinted<Q: Ord + ?Sized>(&self, key: &Q, hint: &LookupHint) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let entry = |Position { chunk, at }| self.chunk(chunk).get(at);
        if let Some((_, value)) = entry(hint.0.get()).filter(|(known, _)| known.borrow().cmp(key).is_eq()) {
            return Some(value);
        }
        hint.0.set(self.find(key).ok()?);
        entry(hint.0.get()).map(|(_, value)| value)
    }

    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        Some(self.value_mut(self.find(key).ok()?))
    }

    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.find(key).is_ok()
    }

    #[inline(never)]
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.find(&key) {
            Ok(position) => Some(mem::replace(self.value_mut(position), value)),
            Err(position) => {
                self.insert_at(position, (key, value));
                None
            }
        }
    }

    /// Inserts without a search if the key is the greatest, as it is when sorted entries are loaded.
    pub(super) fn put(&mut self, key: K, value: V) {
        if self.last.last().map_or(self.len == 0, |(greatest, _)| *greatest < key) {
            self.push((key, value));
        } else {
            self.insert(key, value);
        }
    }

    #[inline(never)]
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        Some(self.remove_at(self.find(key).ok()?).1)
    }

    pub fn entry(&mut self, key: K) -> MapEntry<'_, K, V> {
        match self.find(&key) {
            Ok(position) => MapEntry::Occupied(self.value_mut(position)),
            Err(position) => MapEntry::Vacant(VacantEntry { map: self, position, key }),
        }
    }

    /// A range that ends before it starts is empty.
    pub fn range<Q: Ord + ?Sized>(&self, range: impl RangeBounds<Q>) -> MapRange<'_, K, V>
    where
        K: Borrow<Q>,
    {
        let from = match range.start_bound() {
            Bound::Included(key) => self.before(key),
            Bound::Excluded(key) => self.after(key),
            Bound::Unbounded => Position::FIRST,
        };
        let to = match range.end_bound() {
            Bound::Included(key) => self.after(key),
            Bound::Excluded(key) => self.before(key),
            Bound::Unbounded => self.end(),
        };
        self.between(from, to)
    }

    fn before<Q: Ord + ?Sized>(&self, key: &Q) -> Position
    where
        K: Borrow<Q>,
    {
        let (Ok(position) | Err(position)) = self.find(key);
        position
    }

    fn after<Q: Ord + ?Sized>(&self, key: &Q) -> Position
    where
        K: Borrow<Q>,
    {
        self.find(key).map_or_else(|position| position, Position::next)
    }
}

/// The place of a key in a map.
#[derive(Debug)]
pub enum MapEntry<'a, K, V> {
    Occupied(&'a mut V),
    Vacant(VacantEntry<'a, K, V>),
}

#[derive(Debug)]
pub struct VacantEntry<'a, K, V> {
    map: &'a mut SortedMap<K, V>,
    position: Position,
    key: K,
}

impl<'a, K, V> VacantEntry<'a, K, V> {
    pub fn key(&self) -> &K {
        &self.key
    }

    #[inline(never)]
    pub fn insert(self, value: V) -> &'a mut V {
        self.map.insert_at(self.position, (self.key, value))
    }
}

impl<'a, K, V> MapEntry<'a, K, V> {
    pub fn or_insert_with(self, make: impl FnOnce() -> V) -> &'a mut V {
        match self {
            Self::Occupied(value) => value,
            Self::Vacant(vacant) => vacant.insert(make()),
        }
    }

    pub fn or_insert(self, value: V) -> &'a mut V {
        self.or_insert_with(|| value)
    }

    pub fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        self.or_insert_with(V::default)
    }

    pub(crate) fn and_modify(mut self, change: impl FnOnce(&mut V)) -> Self {
        if let Self::Occupied(value) = &mut self {
            change(value);
        }
        self
    }
}

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SortedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for SortedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        let mut others = other.iter();
        self.len == other.len && self.iter().all(|entry| Some(entry) == others.next())
    }
}

impl<K: Eq, V: Eq> Eq for SortedMap<K, V> {}

impl<K: PartialOrd, V: PartialOrd> PartialOrd for SortedMap<K, V> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        self.iter().partial_cmp(other)
    }
}

impl<K: Ord, V: Ord> Ord for SortedMap<K, V> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.iter().cmp(other)
    }
}

impl<K: serde::Serialize, V: serde::Serialize> serde::Serialize for SortedMap<K, V> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self)
    }
}

impl<'de, K: serde::Deserialize<'de> + Ord, V: serde::Deserialize<'de>> serde::Deserialize<'de> for SortedMap<K, V> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        BTreeMap::deserialize(deserializer).map(Self::from_iter)
    }
}

impl<K: Ord + Borrow<Q>, Q: Ord + ?Sized, V> Index<&Q> for SortedMap<K, V> {
    type Output = V;

    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("the key is in the map")
    }
}

impl<K: Ord, V> Extend<(K, V)> for SortedMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.put(key, value);
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for SortedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::new();
        map.extend(entries);
        map
    }
}

impl<K: Ord, V, const N: usize> From<[(K, V); N]> for SortedMap<K, V> {
    fn from(entries: [(K, V); N]) -> Self {
        Self::from_iter(entries)
    }
}

impl<K, V> IntoIterator for SortedMap<K, V> {
    type Item = (K, V);
    type IntoIter = vec::IntoIter<(K, V)>;

    #[inline(never)]
    fn into_iter(mut self) -> Self::IntoIter {
        if self.earlier.is_empty() {
            return self.last.into_iter();
        }
        let mut entries = Vec::with_capacity(self.len);
        for number in 0..=self.earlier.len() {
            // Each chunk is freed at once, so its memory can be used again before the end.
            entries.append(&mut mem::take(self.chunk_mut(number)));
        }
        entries.into_iter()
    }
}

impl<'a, K, V> IntoIterator for &'a SortedMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = MapIter<'a, K, V>;

    fn into_iter(self) -> MapIter<'a, K, V> {
        self.iter()
    }
}

impl<'a, K, V> IntoIterator for &'a mut SortedMap<K, V> {
    type Item = (&'a K, &'a mut V);
    type IntoIter = IterMut<'a, K, V>;

    fn into_iter(self) -> IterMut<'a, K, V> {
        self.iter_mut()
    }
}

#[cfg(test)]
impl<K: Ord, V> SortedMap<K, V> {
    /// Checks what the type's comment says of the chunks.
    pub(super) fn assert_well_formed(&self) {
        assert!(self.earlier.iter().all(|chunk| (1..=Self::CHUNK).contains(&chunk.len())));
        assert!(self.last.len() <= Self::CHUNK);
        assert_eq!(self.earlier.iter().chain([&self.last]).flatten().count(), self.len);
        assert!(self.keys().is_sorted_by(|one, next| one < next));
        assert!(self.earlier.iter().chain([&self.last]).all(|chunk| chunk.capacity() <= Self::CHUNK));
        let room: usize = self.earlier.iter().map(Vec::capacity).sum();
        assert!(room <= 3 * self.len + Self::CHUNK, "room for {room} entries holds {}", self.len);
    }
}
