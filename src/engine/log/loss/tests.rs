use std::sync::LazyLock;

use super::EndBeforeRestore::{AtLeast, Certain};
use super::*;
use crate::log::restore_gaps::RestoreGap;

const HOUR_MS: i64 = 3_600_000;

fn note(number: i64, size: RestoreGapSize, end: EndBeforeRestore) -> RestoreLossNote {
    let ends = SortedMap::from([("t-0".to_owned(), end)]);
    RestoreLossNote { since_wall_ms: Some(number), size, ends, ..RestoreLossNote::unknown(number) }
}

fn part(topic: &str) -> LossNotePartition<'_> {
    static APPLICATIONS: LazyLock<SortedSet<String>> = LazyLock::new(|| SortedSet::from(["my-app".to_owned()]));
    LossNotePartition {
        id: PartitionId(5),
        dir: "t-0",
        topic,
        is_stated_changelog: false,
        has_had_transactions: false,
        applications: &APPLICATIONS,
    }
}

/// The log ends at 100.
fn marker(notes: &[RestoreLossNote], topic: &str, rate: i64, now_ms: i64) -> Option<Offset> {
    let loss = LogLoss::uncovered(&LogLoss::of(notes, part(topic)), &RestoreGaps::default())?;
    loss.marker::<()>(loss.kind(LastBatchKind::Transactional), 100, now_ms, &|| Ok(rate)).unwrap()
}

#[test]
fn a_gap_is_as_wide_as_the_loss_requires() {
    use RestoreGapSize::{Automatic, NoGap, Offsets};
    for (size, end, topic, rate, expected) in [
        (Automatic, Certain(100), "t", 5, None),
        (Automatic, Certain(90), "t-changelog", 5, None),
        (Automatic, Certain(105), "t", 5, Some(106)),
        (Automatic, Certain(105), "t-changelog", 5, Some(106)),
        (Automatic, AtLeast(0), "t", 0, Some(100 + 1_000 + 3_601)),
        (Automatic, AtLeast(105), "t", 5, Some(100 + 1_000 + 51 * 3_601)),
        (Automatic, AtLeast(9_000_000), "t", 5, Some(9_000_001)),
        (Automatic, AtLeast(0), "t-changelog", 0, Some(100 + 1_000 + 10_000_000 * 3_601)),
        (Automatic, AtLeast(Offset::MAX), "t", i64::MAX, Some(100 + MAX_GAP_OFFSETS)),
        (Offsets(7), AtLeast(0), "t-changelog", 5, Some(107)),
        (Offsets(7), AtLeast(200), "t", 5, Some(201)),
        (Offsets(7), Certain(102), "t", 5, Some(107)),
        (Offsets(7), EndBeforeRestore::NOTHING_LOST, "t", 5, Some(107)),
        (NoGap, Certain(105), "t", 5, None),
    ] {
        assert_eq!(marker(&[note(0, size, end)], topic, rate, HOUR_MS), expected, "T-753: {size:?} {end:?} {topic}");
    }
}

#[test]
fn a_second_restore_from_one_backup_passes_what_the_first_has_used() {
    let notes = [note(0, RestoreGapSize::Automatic, EndBeforeRestore::UNKNOWN)];
    for (topic, rate, written_per_second) in
        [("t", 0, 1), ("t", 3, 30), ("t", 9_000, 90_000), ("t-changelog", 0, 1 << 20)]
    {
        let first = marker(&notes, topic, rate, 2_000).unwrap();
        let second = marker(&notes, topic, rate, 62_000).unwrap();
        assert!(second >= first + 60 * written_per_second, "T-753: {topic} at {rate}: {first} and {second}");
    }
}

#[test]
fn notes_without_a_startup_between_them_give_one_gap() {
    let automatic = |number, end| note(number, RestoreGapSize::Automatic, end);
    for (notes, expected) in [
        ([automatic(0, Certain(150)), automatic(1, Certain(120))], Some(151)),
        ([automatic(0, Certain(150)), automatic(1, EndBeforeRestore::NOTHING_LOST)], Some(151)),
        ([automatic(0, AtLeast(0)), automatic(HOUR_MS, Certain(120))], Some(100 + 1_000 + 3_601)),
        ([automatic(0, AtLeast(150)), note(1, RestoreGapSize::Offsets(9), AtLeast(0))], Some(151)),
        ([automatic(0, Certain(150)), note(1, RestoreGapSize::NoGap, AtLeast(0))], None),
    ] {
        assert_eq!(marker(&notes, "t", 0, HOUR_MS), expected, "{notes:?}");
    }
}

#[test]
fn a_note_gives_no_second_gap_and_none_to_a_later_partition() {
    let notes = [1, 2].map(|number| note(number, RestoreGapSize::Automatic, AtLeast(0)));
    let losses = LogLoss::of(&notes, part("t"));
    for (covered, expected) in [(0, Some(1)), (1, Some(2)), (2, None)] {
        let gaps = RestoreGaps::of(vec![RestoreGap { start: 1, marker: 2, note: covered, kind: RestoreGapKind::Open }]);
        assert_eq!(LogLoss::uncovered(&losses, &gaps).map(|loss| loss.since_wall_ms), expected);
    }
    assert_eq!(LogLoss::of(&[RestoreLossNote { parts_end: Some(5), ..notes[0].clone() }], part("t")), []);
}

#[test]
fn the_kind_of_gap_follows_from_the_topic_and_its_last_batch() {
    use RestoreGapKind::{Hidden, Open, Refusing};
    let notes = [RestoreLossNote { changelogs: SortedSet::from(["named".to_owned()]), ..RestoreLossNote::unknown(0) }];
    for (part, kinds) in [
        (part("changelog-of-prices"), [Hidden, Hidden, Open]),
        (part("my-app-output"), [Hidden, Hidden, Open]),
        (LossNotePartition { has_had_transactions: true, ..part("orders") }, [Hidden, Hidden, Open]),
        (part("my-apple-table-changelog"), [Hidden, Hidden, Refusing]),
        (part("my-app-store-changelog"), [Refusing, Hidden, Refusing]),
        (LossNotePartition { is_stated_changelog: true, ..part("stated") }, [Refusing, Hidden, Refusing]),
        (LossNotePartition { has_had_transactions: true, ..part("idle-store-changelog") }, [Refusing; 3]),
        (part("named"), [Refusing; 3]),
    ] {
        let loss = LogLoss::of(&notes, part)[0];
        let found =
            [LastBatchKind::None, LastBatchKind::Plain, LastBatchKind::Transactional].map(|last| loss.kind(last));
        assert_eq!(found, kinds, "T-754, T-756: {}", part.topic);
    }
}

#[test]
fn a_transactional_id_of_kafka_streams_names_its_application() {
    for (id, application) in [
        ("my-app-0f8fad5b-d9cb-469f-a165-70867728950e-12", Some("my-app")),
        ("my-app-0f8fad5b-d9cb-469f-a165-70867728950e", None),
        ("0f8fad5b-d9cb-469f-a165-70867728950e-1", None),
        ("shop-0-1", None),
    ] {
        assert_eq!(streams_application(id), application, "{id}");
    }
}

#[test]
fn a_note_is_read_back_unless_a_bit_has_flipped() {
    let changelogs = SortedSet::from(["named".to_owned()]);
    for size in [RestoreGapSize::Automatic, RestoreGapSize::NoGap, RestoreGapSize::Offsets(7)] {
        let note = RestoreLossNote { parts_end: Some(3), changelogs: changelogs.clone(), ..note(9, size, Certain(4)) };
        let mut bytes = note.encode();
        assert_eq!(RestoreLossNote::decode(&bytes), Some(note));
        bytes[20] ^= 1;
        assert_eq!(RestoreLossNote::decode(&bytes), None);
    }
    assert_eq!(RestoreLossNote::decode(&RestoreLossNote::unknown(4).encode()), Some(RestoreLossNote::unknown(4)));
}

#[test]
fn the_peak_is_that_of_the_busiest_second() {
    for (points, peak) in [
        (&[][..], 0),
        (&[(0, 0), (0, 10)], 10),
        (&[(0, 0), (60_000, 600)], 10),
        (&[(0, 0), (60_000, 6), (60_100, 40), (60_900, 50), (90_000, 30)], 90),
        (&[(60_000, 0), (0, 60), (500, 7)], 7),
    ] {
        let mut rate = PeakRate::default();
        points.iter().for_each(|(wall_ms, offsets)| rate.add(*wall_ms, *offsets));
        assert_eq!(rate.per_second, peak, "{points:?}");
    }
}
