use super::*;

/// A log of one series: each partition's records as (number, offset), in order.
struct Logs {
    answered: u64,
    finished: bool,
    starts: [i64; PARTS],
    records: [Vec<(u64, i64)>; PARTS],
}

/// Four acknowledged transactions at offsets 0, 10, 20 and 30 of each partition.
fn intact() -> Logs {
    let records = || (1..=4).map(|n| (n, offset(n))).collect::<Vec<_>>();
    Logs { answered: 4, finished: true, starts: [0; PARTS], records: [records(), records(), records()] }
}

fn offset(n: u64) -> i64 {
    i64::try_from(n).unwrap() * 10 - 10
}

fn check(logs: &Logs) -> Findings {
    let series =
        Series { writer: 0, answered: logs.answered, at: [offset(logs.answered); PARTS], finished: logs.finished };
    let mut checker = Checker::new(SortedMap::from([("s".to_owned(), series)]));
    for (part, records) in logs.records.iter().enumerate() {
        let start = logs.starts[part];
        for (n, at) in records.iter().filter(|(_, at)| *at >= start) {
            let before = if *n == 1 { -1 } else { offset(*n - 1) };
            checker.add(part, start, *at, &TxnTag { series: "s".to_owned(), n: *n, before, aborted: false });
        }
    }
    checker.finish(&logs.starts, &[1_000; PARTS])
}

/// A change to intact logs, and the expected counts: expired, lost, torn, twice.
type Row = (&'static str, fn(&mut Logs), [u64; 4]);

const ROWS: &[Row] = &[
    ("nothing", |_| {}, [0, 0, 0, 0]),
    ("the last one is lost", |logs| logs.records.iter_mut().for_each(|log| log.truncate(3)), [0, 1, 0, 0]),
    (
        "the first one is lost",
        |logs| logs.records.iter_mut().for_each(|log| log.retain(|(n, _)| *n != 1)),
        [0, 1, 0, 0],
    ),
    ("two in the middle", |logs| logs.records.iter_mut().for_each(|log| drop(log.drain(1..3))), [0, 2, 0, 0]),
    ("all of them", |logs| logs.records.iter_mut().for_each(Vec::clear), [0, 4, 0, 0]),
    ("one partition has lost one", |logs| logs.records[1].retain(|(n, _)| *n != 3), [0, 0, 1, 0]),
    ("one partition has lost all", |logs| logs.records[1].clear(), [0, 0, 4, 0]),
    ("one record is there again", |logs| logs.records[2].push((3, 90)), [0, 0, 0, 1]),
    ("retention took the first two", |logs| logs.starts = [15; PARTS], [2, 0, 0, 0]),
    ("retention took them in one partition", |logs| logs.starts[0] = 15, [2, 0, 0, 0]),
    ("retention took all", |logs| logs.starts = [99; PARTS], [4, 0, 0, 0]),
    (
        "retention took one, and another is lost",
        |logs| {
            logs.starts = [5; PARTS];
            logs.records.iter_mut().for_each(|log| log.retain(|(n, _)| *n != 3));
        },
        [1, 1, 0, 0],
    ),
    (
        "retention took one, and the next is lost",
        |logs| {
            logs.starts = [5; PARTS];
            logs.records.iter_mut().for_each(|log| log.retain(|(n, _)| *n != 2));
        },
        [1, 1, 0, 0],
    ),
    (
        "retention took one, and one partition has lost the last",
        |logs| {
            logs.starts = [5; PARTS];
            logs.records[0].pop();
        },
        [1, 0, 1, 0],
    ),
    ("a commit came about that was not answered", |logs| logs.answered = 3, [0, 0, 0, 0]),
    (
        "half of a commit that was not answered",
        |logs| {
            logs.answered = 3;
            logs.records[1].pop();
        },
        [0, 0, 1, 0],
    ),
    (
        "the same while the series goes on",
        |logs| {
            (logs.answered, logs.finished) = (3, false);
            logs.records[1].pop();
        },
        [0, 0, 0, 0],
    ),
];

#[test]
fn findings_match_the_damage() {
    for (what, change, expected) in ROWS {
        let mut logs = intact();
        change(&mut logs);
        let found = check(&logs);
        assert_eq!([found.expired, found.lost, found.torn, found.twice], *expected, "{what}: {:?}", found.problems);
        assert_eq!(found.are_good(), expected[1..] == [0, 0, 0], "{what}");
        assert_eq!(found.problems.is_empty(), found.are_good(), "{what}: {:?}", found.problems);
    }
}

#[test]
fn a_visible_aborted_record_is_reported() {
    let mut checker = Checker::new(SortedMap::from([("s".to_owned(), Series::new(0))]));
    checker.add(0, 0, 5, &TxnTag { series: "s".to_owned(), n: 1, before: -1, aborted: true });
    checker.add(0, 0, 6, &TxnTag { series: "unknown".to_owned(), n: 1, before: -1, aborted: true });
    let found = checker.finish(&[0; PARTS], &[10; PARTS]);
    assert_eq!((found.aborted, found.are_good()), (1, false));
    assert!(found.to_string().ends_with("1 visible although aborted"), "{found}");
}

#[test]
fn a_truncated_log_is_reported() {
    let mut series = Series::new(0);
    (series.answered, series.at) = (2, [0, 50, 0]);
    let found = Checker::new(SortedMap::from([("s".to_owned(), series)])).finish(&[0; PARTS], &[40; PARTS]);
    assert!(found.problems[0].contains("the data directory is an older copy"), "{:?}", found.problems);
    assert_eq!(found.to_string(), "2 transactions acknowledged, 2 lost, none twice, none torn");
}
