//! Compares the map and the set with those of the standard library.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use proptest::prelude::*;

use super::{SortedMap, SortedSet};

/// Large entries make small chunks, so a few hundred keys reach every split and every packing.
type Value = [u64; 20];

#[derive(Debug, Clone)]
enum Change {
    Insert(u16),
    Add(u16),
    Remove(u16),
    Extend { from: u16, count: u16, step: u16 },
    RemoveRun { from: u16, count: u16 },
    KeepEvery(u16),
    TakeEvery(u16),
    PopFirst,
    PopLast,
    AddToAll,
    Clear,
    Drain,
    Clone,
}

fn key() -> impl Strategy<Value = u16> {
    0..600_u16
}

fn change() -> impl Strategy<Value = Change> {
    prop_oneof![
        12 => key().prop_map(Change::Insert),
        6 => key().prop_map(Change::Add),
        6 => key().prop_map(Change::Remove),
        6 => (key(), 0..200_u16, 1..4_u16).prop_map(|(from, count, step)| Change::Extend { from, count, step }),
        4 => (key(), 0..200_u16).prop_map(|(from, count)| Change::RemoveRun { from, count }),
        2 => (1..40_u16).prop_map(Change::KeepEvery),
        2 => (1..4_u16).prop_map(Change::TakeEvery),
        3 => Just(Change::PopFirst),
        3 => Just(Change::PopLast),
        2 => Just(Change::AddToAll),
        1 => Just(Change::Clear),
        1 => Just(Change::Drain),
        3 => Just(Change::Clone),
    ]
}

fn bound() -> impl Strategy<Value = Bound<u16>> {
    prop_oneof![key().prop_map(Bound::Included), key().prop_map(Bound::Excluded), Just(Bound::Unbounded)]
}

fn apply(ours: &mut SortedMap<u16, Value>, theirs: &mut BTreeMap<u16, Value>, change: &Change, value: Value) {
    match *change {
        Change::Insert(key) => assert_eq!(ours.insert(key, value), theirs.insert(key, value)),
        Change::Add(key) => assert_eq!(
            ours.entry(key).and_modify(|value| value[0] ^= 1).or_insert(value),
            theirs.entry(key).and_modify(|value| value[0] ^= 1).or_insert(value)
        ),
        Change::Remove(key) => assert_eq!(ours.remove(&key), theirs.remove(&key)),
        Change::Extend { from, count, step } => {
            let entries = (from..from.saturating_add(count)).step_by(step.into()).map(|key| (key, value));
            ours.extend(entries.clone());
            theirs.extend(entries);
        }
        Change::RemoveRun { from, count } => {
            for key in from..from.saturating_add(count) {
                assert_eq!(ours.remove(&key), theirs.remove(&key));
            }
        }
        Change::KeepEvery(step) => {
            ours.retain(|key, _| key.is_multiple_of(step));
            theirs.retain(|key, _| key.is_multiple_of(step));
        }
        Change::TakeEvery(step) => {
            let taken: Vec<_> = theirs.extract_if(.., |key, _| key.is_multiple_of(step)).collect();
            assert_eq!(ours.take_where(|key, _| key.is_multiple_of(step)), taken);
        }
        Change::PopFirst => assert_eq!(ours.pop_first(), theirs.pop_first()),
        Change::PopLast => assert_eq!(ours.pop_last(), theirs.pop_last()),
        Change::AddToAll => ours.values_mut().chain(theirs.values_mut()).for_each(|value| value[1] ^= 1),
        Change::Clear => {
            ours.clear();
            theirs.clear();
        }
        Change::Drain => {
            ours.drain(|key, value| assert_eq!(Some((key, value)), theirs.pop_first()));
            assert!(theirs.is_empty());
        }
        Change::Clone => *ours = ours.clone(),
    }
}

/// Takes from both ends, as the bits say.
fn from_both_ends<T>(mut items: impl DoubleEndedIterator<Item = T>, mut bits: u64) -> Vec<T> {
    let next = || {
        bits = bits.rotate_left(1);
        if bits & 1 == 0 { items.next() } else { items.next_back() }
    };
    std::iter::from_fn(next).collect()
}

proptest! {
    #[test]
    fn the_map_acts_like_the_standard_one(
        steps in prop::collection::vec((change(), key(), (bound(), bound()), any::<u64>()), 0..60)
    ) {
        let (mut ours, mut theirs) = (SortedMap::new(), BTreeMap::new());
        for (change, key, range, bits) in steps {
            apply(&mut ours, &mut theirs, &change, [bits; 20]);
            ours.assert_well_formed();
            assert_eq!((ours.len(), ours.iter().len()), (theirs.len(), theirs.len()));
            assert_eq!(ours.get(&key), theirs.get(&key));
            assert_eq!(ours.get_mut(&key), theirs.get_mut(&key));
            assert_eq!(from_both_ends(ours.iter(), bits), from_both_ends(theirs.iter(), bits));
            // The standard map panics at a range that ends before it starts.
            let within = theirs.iter().filter(|(key, _)| std::ops::RangeBounds::contains(&range, *key));
            assert_eq!(from_both_ends(ours.range(range), bits), from_both_ends(within, bits));
        }
        assert!(ours.into_iter().eq(theirs));
    }

    #[test]
    fn the_set_acts_like_the_standard_one(one: Vec<u8>, other: Vec<u8>, shared in 0..100_usize) {
        let other: Vec<u8> = other.into_iter().take(shared % 7).chain(one.iter().copied().take(shared)).collect();
        let (a, b): (SortedSet<u8>, SortedSet<u8>) = (one.iter().copied().collect(), other.iter().copied().collect());
        let (x, y): (BTreeSet<u8>, BTreeSet<u8>) = (one.into_iter().collect(), other.into_iter().collect());
        assert!(a.union(&b).eq(x.union(&y)));
        assert!(a.difference(&b).eq(x.difference(&y)));
        assert!(a.intersection(&b).eq(x.intersection(&y)));
        assert_eq!((a.is_subset(&b), a.is_superset(&b)), (x.is_subset(&y), x.is_superset(&y)));
        assert_eq!((a == b, a.cmp(&b)), (x == y, x.cmp(&y)));
        assert_eq!(format!("{a:?}"), format!("{x:?}"));
    }
}

#[test]
fn json_is_an_object_in_key_order_and_the_last_value_of_a_key_wins() {
    let map: SortedMap<String, i32> = serde_json::from_str(r#"{"b":1,"a":2,"b":3}"#).unwrap();
    assert_eq!(serde_json::to_string(&map).unwrap(), r#"{"a":2,"b":3}"#);
    assert_eq!(serde_json::to_string(&SortedSet::from([2, 1, 2])).unwrap(), "[1,2]");
}
