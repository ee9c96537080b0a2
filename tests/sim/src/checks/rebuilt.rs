//! T-636: the history alone gives the offsets of a group that commits only in transactions and by resets, from its first
//! transaction on. After a gap, an offset is known again from its next move.

use std::collections::BTreeMap;

use oncelog_engine::coordinator::offsets::OffsetLookup;
use oncelog_engine::history::{HistoryRecord, OffsetMoveCause};
use oncelog_runtime::harness::Harness;

use super::recorded::records;

/// Returns how many moves were compared with the offset before them.
///
/// A cluster before format 3 does not record the offsets with which a group starts. If the run began in such a format, they
/// are therefore unknown, as after a gap: the group may have committed them while the history was off.
pub fn check(harness: &mut Harness, group: &str, began_in_old_format: bool) -> usize {
    let mut offsets = BTreeMap::new();
    let mut has_gap = began_in_old_format;
    let mut compared = 0;
    for record in records(harness) {
        if matches!(record, HistoryRecord::Gap(_)) {
            has_gap = true;
            offsets.clear();
        }
        let is_start = matches!(&record, HistoryRecord::Moved(moved) if moved.moved == OffsetMoveCause::Start);
        for one in record.moves().into_iter().filter(|one| one.group == group) {
            let part = harness.catalog.part_id(one.topic, one.partition).unwrap();
            let known = offsets.insert(part, one.to).or((!has_gap).then_some(None));
            if let Some(known) = known.filter(|_| !is_start) {
                assert_eq!(one.from, known, "T-636: a move of {group} is missing before {record:?}");
                compared += 1;
            }
        }
    }
    if !has_gap && !offsets.is_empty() {
        for part in harness.coordinator().parts_with_offsets(&group.into()) {
            offsets.entry(part).or_default();
        }
    }
    for (part, rebuilt) in offsets {
        let stored = match harness.offset(group, part, true) {
            OffsetLookup::At(position) => Some(position.offset),
            OffsetLookup::Absent => None,
            OffsetLookup::Unstable => panic!("P6: an offset of {group} stays pending"),
        };
        assert_eq!(rebuilt, stored, "T-636: the history has another offset of {group} in {part:?}");
    }
    compared
}
