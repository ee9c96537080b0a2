//! Collects into a `BTreeMap` or `BTreeSet` by insertion.
//!
//! `Iterator::collect` sorts the items first, and the compiler makes a copy of that sort for every call. Those copies
//! would be a tenth of the program, and of the time that it takes to build.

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_trees_equal_those_of_collect() {
        for items in [&[][..], &[(1, 'a')], &[(2, 'a'), (1, 'b'), (2, 'c'), (1, 'b')]] {
            let items = || items.iter().copied();
            assert_eq!(items().collect_btree::<BTreeMap<_, _>>(), items().collect());
            assert_eq!(items().collect_btree::<BTreeSet<_>>(), items().collect());
        }
    }
}
