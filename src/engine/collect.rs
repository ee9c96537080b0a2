//! Sorts, and collects into a `BTreeMap` or `BTreeSet`, with little code for each caller.
//!
//! The compiler makes a copy of the standard sort for every call, also for the one inside `Iterator::collect`. Those
//! copies would be a seventh of the program, and of the time that it takes to build.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

pub trait BTree<Item>: Default {
    fn add(&mut self, item: Item);
}

impl<K: Ord, V> BTree<(K, V)> for BTreeMap<K, V> {
    fn add(&mut self, (key, value): (K, V)) {
        self.insert(key, value);
    }
}

impl<T: Ord> BTree<T> for BTreeSet<T> {
    fn add(&mut self, item: T) {
        self.insert(item);
    }
}

pub trait CollectBTree: Iterator + Sized {
    /// Works like `collect`: the last value of a key wins. Prefer `collect` only for a very large tree that is kept,
    /// because it fills the nodes completely.
    fn collect_btree<T: BTree<Self::Item>>(self) -> T {
        let mut tree = T::default();
        for item in self {
            tree.add(item);
        }
        tree
    }
}

impl<I: Iterator> CollectBTree for I {}

/// A stable sort for code that is not hot. It sorts positions, so that all callers share one copy.
pub fn sort_by<T>(items: &mut [T], compare: impl Fn(&T, &T) -> Ordering) {
    let pair = |one, other| items.get(one).zip(items.get(other));
    let swaps = swaps(items.len(), &|one, other| pair(one, other).map_or(Ordering::Equal, |(a, b)| compare(a, b)));
    swaps.into_iter().for_each(|(one, other)| items.swap(one, other));
}

pub fn sort_by_key<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    sort_by(items, |one, other| key(one).cmp(&key(other)));
}

/// Returns the swaps that sort the positions below `count`.
fn swaps(count: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<(usize, usize)> {
    let (mut sources, mut swaps): (Vec<usize>, _) = ((0..count).collect(), Vec::new());
    sources.sort_by(|one, other| compare(*one, *other));
    for first in 0..count {
        // A position that has its item becomes its own source, so each cycle is walked once.
        let mut at = first;
        while let Some(source) =
            sources.get_mut(at).map(|it| std::mem::replace(it, at)).filter(|it| *it != first && *it != at)
        {
            swaps.push((at, source));
            at = source;
        }
    }
    swaps
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn the_order_equals_that_of_the_standard_stable_sort(items: Vec<(u8, u8)>) {
            let (mut ours, mut theirs) = (items.clone(), items);
            sort_by_key(&mut ours, |(key, _)| key / 16);
            theirs.sort_by_key(|(key, _)| key / 16);
            assert_eq!(ours, theirs);
        }
    }

    #[test]
    fn the_trees_equal_those_of_collect() {
        for items in [&[][..], &[(1, 'a')], &[(2, 'a'), (1, 'b'), (2, 'c'), (1, 'b')]] {
            let items = || items.iter().copied();
            assert_eq!(items().collect_btree::<BTreeMap<_, _>>(), items().collect());
            assert_eq!(items().collect_btree::<BTreeSet<_>>(), items().collect());
        }
    }
}
