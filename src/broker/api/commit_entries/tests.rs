use oncelog_engine::Refusal as R;

use super::{CommitEntries, CommitEntry, Named};
use crate::api::convert::tests::catalog;

fn entries_of<'a>(named: impl Iterator<Item = CommitEntry<'a>>) -> CommitEntries {
    let catalog = catalog();
    CommitEntries::of(named, 4096, |topic| topic.lookup(&catalog).ok_or(R::UnknownTopicOrPartition))
}

/// Checks the partition ids sent to the coordinator (`None` if it is skipped), and each partition's error.
fn check(
    named: &[(&str, i32, &str)],
    verdict: Result<(), R>,
    requested: Option<&[i64]>,
    reported: &[Option<R>],
    rule: &str,
) {
    let named = named.iter().map(|(topic, index, metadata)| CommitEntry {
        topic: Named::ByName(topic),
        index: *index,
        offset: 5,
        leader_epoch: -1,
        metadata: Some(metadata),
    });
    let mut entries = entries_of(named);
    let taken = entries.take_accepted().map(|offsets| offsets.into_iter().map(|(part, _)| part.0).collect::<Vec<_>>());
    assert_eq!(taken.as_deref(), requested, "{rule}");
    assert_eq!(entries.verdicts(verdict).collect::<Vec<_>>(), reported, "{rule}");
}

#[test]
fn each_partition_gets_its_own_error() {
    let (fits, long) = ("m".repeat(4096), "m".repeat(4097));
    // The first text has 4096 UTF-16 units of two bytes each. The second has 4098 units in surrogate pairs.
    let (umlauts, pairs) = ("ü".repeat(4096), "😀".repeat(2049));
    let (unknown, too_long) = (Some(R::UnknownTopicOrPartition), Some(R::OffsetMetadataTooLarge));
    let fenced = Some(R::FencedInstanceId);
    let refused = Err(R::FencedInstanceId);
    check(&[], Ok(()), None, &[], "O-605 nothing named");
    check(&[("c", 0, ""), ("a", 2, ""), ("a", -1, "")], refused, None, &[unknown; 3], "O-605, T-241");
    check(&[("a", 0, ""), ("c", 0, ""), ("b", 0, "")], Ok(()), Some(&[1, 7]), &[None, unknown, None], "O-604");
    check(&[("a", 1, &fits), ("a", 0, &long)], Ok(()), Some(&[2]), &[None, too_long], "O-614");
    check(&[("a", 1, &umlauts), ("a", 0, &pairs)], Ok(()), Some(&[2]), &[None, too_long], "O-614 UTF-16");
    check(
        &[("a", 1, ""), ("a", 0, &long), ("c", 0, "")],
        refused,
        Some(&[2]),
        &[fenced, fenced, unknown],
        "T-241: mixed errors",
    );
    check(&[("a", 0, &long)], refused, Some(&[]), &[fenced], "T-241: fencing comes first");
    check(&[("a", 0, &long)], Ok(()), Some(&[]), &[too_long], "T-241: oversized metadata");
}

#[test]
fn absent_metadata_is_the_empty_text() {
    let named = CommitEntry { topic: Named::ByName("a"), index: 0, offset: -9, leader_epoch: 3, metadata: None };
    let offsets = entries_of([named].into_iter()).take_accepted().unwrap();
    let (_, position) = &offsets[0];
    assert_eq!((position.offset, position.leader_epoch, position.metadata.as_str()), (-9, 3, ""), "O-617");
}
