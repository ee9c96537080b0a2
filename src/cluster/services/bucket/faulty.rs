//! Remembers the *faulty* objects: those that are missing, wrong or unreadable.
//!
//! A leader's next checkpoint moves what can still be had of them to new objects. It then forgets them, unless one of its
//! reads has failed: the state still names such an object, and a later checkpoint tries again.

use std::ops::Range;

use parking_lot::Mutex;

use oncelog_engine::{SortedMap, SortedSet};
use oncelog_store::error::DataDamage;

use super::Bucket;
use crate::journal::format::ObjectName;
use crate::state::spans::intersection;

/// An entry takes less than 1 KiB.
const MAX_OBJECTS: usize = 10_000;
/// One checkpoint takes on this many new ones, and this many that an earlier one has left.
const NEW_AT_ONCE: usize = 64;
const LEFT_AT_ONCE: usize = 8;
const RETRY_MS: i64 = 600_000;
/// The operator gets the names of this many.
const NAMED: usize = 5;

/// The range of a read that concerns a whole object.
pub(crate) const WHOLE: Range<u64> = 0..u64::MAX;

/// By their whole names.
#[derive(Default)]
pub(crate) struct FaultyObjects(Mutex<SortedMap<String, Faulty>>);

struct Faulty {
    /// It is a failed read if the object is unreadable.
    damage: DataDamage,
    /// The bytes of the object whose read has failed.
    range: Range<u64>,
    standing: Standing,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Standing {
    New,
    /// The running checkpoint has taken it on.
    Moving,
    /// A read of it has failed since.
    Stuck,
    Left {
        mono_ms: i64,
    },
}

impl Faulty {
    fn fail(&mut self) {
        if self.standing == Standing::Moving {
            self.standing = Standing::Stuck;
        }
    }

    fn is_left(&self) -> bool {
        matches!(self.standing, Standing::Left { .. })
    }
}

/// What reads find.
impl FaultyObjects {
    pub(crate) fn note(&self, name: &str, range: Range<u64>, damage: &DataDamage) {
        let mut all = self.0.lock();
        if let Some(known) = all.get_mut(name) {
            known.damage = damage.clone();
            known.range = range;
            return known.fail();
        }
        // The cache may have the last copy of the new one, and has nothing of those that are left.
        if all.len() >= MAX_OBJECTS {
            let Some(left) = all.iter().find(|(_, it)| it.is_left()).map(|(name, _)| name.clone()) else { return };
            all.remove(&left);
        }
        tracing::error!("{damage}");
        all.insert(name.to_owned(), Faulty { damage: damage.clone(), range, standing: Standing::New });
    }

    /// Adds no object, because the read may have gone to another bucket.
    pub(super) fn note_failure(&self, name: &str) {
        if let Some(known) = self.0.lock().get_mut(name) {
            known.fail();
        }
    }

    pub(super) fn note_sound(&self, name: &str, range: &Range<u64>) {
        let mut all = self.0.lock();
        if all.get(name).is_some_and(|known| !intersection(&known.range, range).is_empty()) {
            tracing::info!(object = name, "an object can be read again");
            all.remove(name);
        }
    }

    pub(crate) fn contains(&self, name: &str) -> bool {
        self.0.lock().contains_key(name)
    }

    pub(super) fn is_unreadable(&self, name: &str) -> bool {
        self.0.lock().get(name).is_some_and(|known| known.damage.is_failed_read())
    }

    /// A follower does this at each checkpoint, which may have replaced them.
    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }
}

/// What the operator is told.
impl FaultyObjects {
    /// Returns a sentence for each of the first objects, and one for all others.
    pub(crate) fn sentences(&self) -> Vec<String> {
        let all = self.0.lock();
        let mut sentences: Vec<String> = all.values().take(NAMED).map(|it| it.damage.why.clone()).collect();
        if all.len() > NAMED {
            sentences.push(format!("{} more objects are missing, wrong or unreadable", all.len() - NAMED));
        }
        sentences
    }

    pub(crate) fn count_unreadable(&self) -> usize {
        self.0.lock().values().filter(|it| it.damage.is_failed_read()).count()
    }

    /// Returns the first unreadable objects, each with the range that has failed.
    pub(crate) fn first_unreadable(&self) -> Vec<(String, Range<u64>)> {
        let all = self.0.lock();
        let unreadable = all.iter().filter(|(_, it)| it.damage.is_failed_read());
        unreadable.take(NAMED).map(|(name, it)| (name.clone(), it.range.clone())).collect()
    }
}

/// What a checkpoint does.
impl FaultyObjects {
    pub(crate) fn has_new(&self) -> bool {
        self.0.lock().values().any(|it| it.standing == Standing::New)
    }

    /// The data objects whose cached bytes no checkpoint holds yet.
    pub(crate) fn new_data(&self) -> SortedSet<ObjectName> {
        let all = self.0.lock();
        all.iter()
            .filter(|(_, it)| it.standing == Standing::New)
            .filter_map(|(name, _)| Bucket::data_in(name))
            .collect()
    }

    /// Returns the data objects that a new checkpoint takes on. The one before it may have been abandoned.
    pub(crate) fn take_due(&self, now_mono_ms: i64) -> SortedSet<ObjectName> {
        let mut all = self.0.lock();
        let mut new = Vec::new();
        let mut left = Vec::new();
        for (name, faulty) in all.iter_mut() {
            match faulty.standing {
                Standing::New | Standing::Moving | Standing::Stuck => {
                    faulty.standing = Standing::New;
                    new.push((name, faulty));
                }
                Standing::Left { mono_ms } if now_mono_ms - mono_ms >= RETRY_MS => left.push((mono_ms, (name, faulty))),
                Standing::Left { .. } => {}
            }
        }
        left.sort_by_key(|(mono_ms, _)| *mono_ms);
        let oldest = left.into_iter().take(LEFT_AT_ONCE).map(|(_, entry)| entry);
        let mut due = SortedSet::new();
        for (name, faulty) in new.into_iter().take(NEW_AT_ONCE).chain(oldest) {
            faulty.standing = Standing::Moving;
            due.extend(Bucket::data_in(name));
        }
        due
    }

    /// Leaves the objects that were taken on to the next checkpoint.
    pub(crate) fn put_off(&self) {
        for faulty in self.0.lock().values_mut().filter(|it| !it.is_left()) {
            faulty.standing = Standing::New;
        }
    }

    /// Whether the running checkpoint should not ask for the object, because that would fail again.
    pub(crate) fn is_hopeless(&self, name: &str) -> bool {
        self.0.lock().get(name).is_some_and(|known| known.standing != Standing::Moving)
    }

    pub(crate) fn end_checkpoint(&self, mono_ms: i64) {
        self.0.lock().retain(|name, faulty| {
            match faulty.standing {
                Standing::Moving => {
                    tracing::info!(object = name, "the newest checkpoint does without a faulty object");
                    return false;
                }
                Standing::Stuck => faulty.standing = Standing::Left { mono_ms },
                Standing::New | Standing::Left { .. } => {}
            }
            true
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_list_makes_room_for_new_objects_and_each_checkpoint_takes_a_few() {
        let faulty = FaultyObjects::default();
        let name = |counter| format!("c/data/{}", ObjectName { counter, ..ObjectName::default() });
        let note = |counter| faulty.note(&name(counter), WHOLE, &DataDamage::of_content(String::new()));
        (0..=10_000).for_each(note);
        assert!(!faulty.contains(&name(10_000)));
        assert_eq!(faulty.take_due(0).len(), NEW_AT_ONCE);
        (0..20).for_each(note);
        faulty.end_checkpoint(0);
        assert_eq!([19, 20].map(|counter| faulty.contains(&name(counter))), [true, false]);
        (10_000..10_050).for_each(note);
        assert_eq!(faulty.0.lock().len(), MAX_OBJECTS);
        assert!(faulty.contains(&name(10_049)));
        assert_eq!(faulty.take_due(RETRY_MS - 1).len(), NEW_AT_ONCE);
        assert_eq!(faulty.take_due(RETRY_MS).len(), NEW_AT_ONCE + LEFT_AT_ONCE);
        assert_eq!(faulty.sentences().len(), NAMED + 1);
    }
}
