use super::*;

/// The beginning of 2026.
const WALL_MS: i64 = 1_767_225_600_000;
const NUMBER: i32 = 189_388_800;
const YEAR_MS: i64 = 31_557_600_000;

#[test]
fn an_incarnation_is_the_second_of_its_startup() {
    for (before, wall_ms, want, why) in [
        (None, WALL_MS, NUMBER, "a new directory"),
        (Some(3), WALL_MS, NUMBER, "one whose starts were counted"),
        (Some(NUMBER - 1), WALL_MS, NUMBER, "a second later"),
        (Some(NUMBER), WALL_MS, NUMBER, "within the second"),
        (Some(NUMBER), WALL_MS + 999, NUMBER, "within the second"),
        (Some(NUMBER), WALL_MS + 1_000, NUMBER + 1, "the next one"),
        (Some(NUMBER + 500), WALL_MS, NUMBER + 501, "a clock that was set back"),
        (None, 0, 0, "a clock that was never set"),
        (Some(0), 0, 1, "a clock that was never set"),
        (Some(1), -5, 2, "a clock before 1970"),
        (Some(NUMBER), 0, NUMBER + 1, "a clock that lost its battery"),
        (None, WALL_MS + 60 * YEAR_MS, NUMBER + 1_893_456_000, "in sixty years"),
        (None, i64::MAX, 0x7EFF_FFFF, "a clock beyond all reason"),
        (Some(0x7EFF_FFFF), i64::MAX, 0x7F00_0000, "which leaves room for more starts"),
        (Some(i32::MAX), WALL_MS, i32::MAX, "the end of all numbers"),
    ] {
        assert_eq!(next_incarnation(before, wall_ms), want, "{why}: after {before:?} at {wall_ms}");
    }
}

/// After restarts every 30 ms, a new directory must not get a lower incarnation.
#[test]
fn quick_restarts_do_not_overtake_a_new_directory() {
    let mut last = None;
    for start in 0..1_000 {
        let now = WALL_MS + 30 * start;
        assert!(next_incarnation(None, now) >= last.unwrap_or(0), "start {start}");
        last = Some(next_incarnation(last, now));
    }
}

#[test]
fn unused_incarnations_are_recognized() {
    let range = |first, last| IncarnationRange { first, last };
    let known = |starts: &Incarnations| -> Vec<i32> { (-1..30).filter(|number| starts.contains(*number)).collect() };
    let starts = Incarnations { this: 25, earlier: Arc::new([range(0, 3), range(10, 10), range(20, 22)]) };
    assert_eq!(known(&starts), [0, 1, 2, 3, 10, 20, 21, 22, 25]);
    assert!(starts.is_earlier(22) && !starts.is_earlier(25), "an earlier one");
    assert_eq!(known(&Incarnations::up_to(2)), [0, 1, 2]);
    assert_eq!(known(&Incarnations::up_to(0)), [0]);
}

/// Each case has the stored ranges, the previous incarnation and the expected new ranges.
#[test]
fn numbers_are_kept_as_ranges() {
    let range = |first, last| IncarnationRange { first, last };
    for (stored, before, want) in [
        (vec![], None, vec![range(NUMBER, NUMBER)]),
        (vec![], Some(7), vec![range(0, 7), range(NUMBER, NUMBER)]),
        (vec![range(0, 7)], Some(9), vec![range(0, 9), range(NUMBER, NUMBER)]),
        (vec![range(0, 7), range(NUMBER, NUMBER)], Some(NUMBER), vec![range(0, 7), range(NUMBER, NUMBER)]),
        (vec![range(NUMBER - 1, NUMBER - 1)], Some(NUMBER - 1), vec![range(NUMBER - 1, NUMBER)]),
        (vec![range(NUMBER + 5, NUMBER + 5)], Some(NUMBER + 5), vec![range(NUMBER + 5, NUMBER + 6)]),
    ] {
        assert_eq!(Incarnations::begin(stored.clone(), before, WALL_MS).ranges(), want, "{stored:?}, {before:?}");
    }
}

#[test]
fn only_the_oldest_ranges_are_merged() {
    let (mut stored, mut before) = (Vec::new(), None);
    for start in 0..1_000 {
        let starts = Incarnations::begin(stored, before, WALL_MS + 2_000 * start);
        (stored, before) = (starts.ranges(), Some(starts.current()));
    }
    assert_eq!(stored.len(), MAX_RANGES);
    assert_eq!(stored.first().map(|range| range.first), Some(NUMBER));
    let starts = Incarnations::begin(stored, before, WALL_MS + 2_000_000);
    assert!(starts.contains(NUMBER + 1_998) && !starts.contains(NUMBER + 1_997) && starts.contains(NUMBER + 1));
}
