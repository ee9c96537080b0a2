//! A stable sort that is compiled once. The standard one is compiled again for every call.

use std::cmp::Ordering;

/// Sorts in code that is not hot. It sorts positions, so that all callers share one copy.
pub fn sort_by<T>(items: &mut [T], compare: impl Fn(&T, &T) -> Ordering) {
    let pair = |one, other| items.get(one).zip(items.get(other));
    let swaps = swaps(items.len(), &|one, other| pair(one, other).map_or(Ordering::Equal, |(a, b)| compare(a, b)));
    for (one, other) in swaps {
        items.swap(one, other);
    }
}

pub fn sort_by_key<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    sort_by(items, |one, other| key(one).cmp(&key(other)));
}

/// Returns the swaps that sort the positions below `count`.
fn swaps(count: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<(usize, usize)> {
    let mut sources: Vec<usize> = (0..count).collect();
    let mut swaps = Vec::new();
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
}
