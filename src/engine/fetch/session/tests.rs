use super::*;

type SessionPartitions = super::FetchSessionParts<()>;

fn included(session: &SessionPartitions, outcomes: &[FetchOutcome]) -> Vec<bool> {
    session.orders().into_iter().zip(outcomes).map(|(order, outcome)| session.must_report(order, *outcome)).collect()
}

fn wanted(topic: &str, index: i32, offset: i64) -> PartitionFetch {
    let position = FetchPosition { offset, leader_epoch: -1, last_epoch: -1 };
    PartitionFetch { topic: TopicKey::Name(topic.into()), index, position, max_bytes: 100 }
}

fn name(topic: &str, index: i32) -> (TopicKey, i32) {
    (TopicKey::Name(topic.into()), index)
}

/// Returns the partitions in read order, with their fetch offsets.
fn order(session: &SessionPartitions) -> Vec<(&str, i32, i64)> {
    let entries = session.partitions().map(|wanted| match &wanted.topic {
        TopicKey::Name(name) => (name.as_str(), wanted.index, wanted.position.offset),
        TopicKey::Id(id) => panic!("{id:?} is in a session of names"),
    });
    entries.collect()
}

const PART: PartitionId = PartitionId(7);
const BOUNDS: ReadBounds = ReadBounds { log_start: 5, high_watermark: 50, last_stable: 40 };
const REPORTED: LastFetchedOffsets = LastFetchedOffsets { part: PART, bounds: BOUNDS };

#[test]
fn incremental_requests_update_the_session() {
    let mut session =
        SessionPartitions::of(vec![wanted("b", 0, 1), wanted("a", 1, 2), wanted("b", 0, 3), wanted("a", 0, 4)]);
    assert_eq!(order(&session), [("b", 0, 3), ("a", 1, 2), ("a", 0, 4)], "the later entry wins");
    let whole = session.bytes();
    let changes =
        |changed: Vec<PartitionFetch>, forgotten: Vec<(TopicKey, i32)>, expected: &[(&str, i32, i64)], rule: &str| {
            session.apply(changed, forgotten);
            assert_eq!(order(&session), expected, "{rule}");
            assert_eq!(session.bytes(), whole / 3 * expected.len(), "memory is counted: {rule}");
            assert_eq!((session.len(), session.is_empty()), (expected.len(), expected.is_empty()));
        };
    let mut changes = changes;
    changes(vec![], vec![], &[("b", 0, 3), ("a", 1, 2), ("a", 0, 4)], "F-709 nothing is changed");
    changes(
        vec![wanted("c", 9, 0), wanted("a", 1, 7)],
        vec![],
        &[("b", 0, 3), ("a", 1, 7), ("a", 0, 4), ("c", 9, 0)],
        "F-709 updated in place, new ones at the end",
    );
    changes(
        vec![wanted("d", 0, 1), wanted("a", 0, 5)],
        vec![name("a", 1), name("d", 0), name("never", 1)],
        &[("b", 0, 3), ("a", 0, 5), ("c", 9, 0)],
        "F-709 forgotten partitions are removed, even if just added",
    );
    changes(vec![], vec![name("b", 0), name("a", 0), name("c", 9)], &[], "F-710");
}

/// F-712, T-517. Columns: earlier outcomes, the current one, and whether the response includes it.
#[test]
fn only_unchanged_partitions_are_omitted() {
    use FetchOutcome::{Diverged, Empty, Records, Refused};
    let changed = |bounds| LastFetchedOffsets { bounds, ..REPORTED };
    let lines = [
        ("the same", vec![Empty(REPORTED)], Empty(REPORTED), false),
        ("after records", vec![Records(REPORTED)], Empty(REPORTED), false),
        ("records", vec![Empty(REPORTED)], Records(REPORTED), true),
        ("watermark", vec![Empty(REPORTED)], Empty(changed(ReadBounds { high_watermark: 51, ..BOUNDS })), true),
        ("log start", vec![Empty(REPORTED)], Empty(changed(ReadBounds { log_start: 6, ..BOUNDS })), true),
        ("last stable offset", vec![Empty(REPORTED)], Empty(changed(ReadBounds { last_stable: 41, ..BOUNDS })), true),
        (
            "another partition under the name",
            vec![Empty(REPORTED)],
            Empty(LastFetchedOffsets { part: PartitionId(8), ..REPORTED }),
            true,
        ),
        ("an error", vec![Empty(REPORTED)], Refused, true),
        ("the same error again", vec![Refused], Refused, true),
        ("an error is over", vec![Empty(REPORTED), Refused], Empty(REPORTED), true),
        ("the recovery was reported", vec![Empty(REPORTED), Refused, Empty(REPORTED)], Empty(REPORTED), false),
        ("diverged", vec![Empty(REPORTED)], Diverged(REPORTED), true),
        ("and again", vec![Diverged(REPORTED)], Diverged(REPORTED), true),
        ("nothing was reported", vec![], Empty(REPORTED), true),
    ];
    for (why, before, now, reported) in lines {
        let mut session = SessionPartitions::of(vec![wanted("t", 0, 1)]);
        before.into_iter().for_each(|answered| session.record_response(&[answered]));
        assert_eq!(included(&session, &[now]), [reported], "F-712 {why}");
    }
}

#[test]
fn a_partition_that_is_added_again_is_reported() {
    let mut session = SessionPartitions::of(vec![wanted("t", 0, 1), wanted("t", 1, 1)]);
    session.record_response(&[FetchOutcome::Empty(REPORTED), FetchOutcome::Empty(REPORTED)]);
    session.apply(vec![wanted("t", 1, 9)], []);
    assert_eq!(
        included(&session, &[FetchOutcome::Empty(REPORTED), FetchOutcome::Empty(REPORTED)]),
        [false, false],
        "F-709 only moved on"
    );
    session.apply(vec![], [name("t", 0)]);
    session.apply(vec![wanted("t", 0, 1)], []);
    assert_eq!(order(&session), [("t", 1, 9), ("t", 0, 1)]);
    assert_eq!(included(&session, &[FetchOutcome::Empty(REPORTED), FetchOutcome::Empty(REPORTED)]), [false, true]);
}

/// F-712: partitions that returned records move to the end and keep their relative order.
#[test]
fn served_partitions_move_to_the_end() {
    let mut session = SessionPartitions::of((0..4).map(|index| wanted("t", index, 0)).collect());
    let (empty, records) = (FetchOutcome::Empty(REPORTED), FetchOutcome::Records(REPORTED));
    for (answered, expected) in [
        ([empty, empty, empty, empty], [0, 1, 2, 3]),
        ([records, empty, records, empty], [1, 3, 0, 2]),
        ([records, records, records, records], [1, 3, 0, 2]),
        ([empty, FetchOutcome::Refused, empty, records], [1, 3, 0, 2]),
        ([empty, FetchOutcome::Refused, records, empty], [1, 3, 2, 0]),
    ] {
        session.record_response(&answered);
        let found: Vec<i32> = session.partitions().map(|wanted| wanted.index).collect();
        assert_eq!(found, expected, "{answered:?}");
    }
    let bytes = session.bytes();
    session.apply((0..4).map(|index| wanted("t", index, 9)).collect(), []);
    assert_eq!((session.len(), session.bytes()), (4, bytes), "the index by name is still correct");
}
