//! Tests the checker with a minimal history for each anomaly.

use std::collections::BTreeMap;

use super::{AnomalyKind, History, Kind, KnownOutcome, Part, Rest, Topic, Value, View};

const A: Part = Part { topic: Topic::Out, number: 0 };
const B: Part = Part { topic: Topic::Out, number: 1 };
const IN: Part = Part { topic: Topic::In, number: 0 };

/// Builds a history and its final state.
#[derive(Default)]
struct Fixture {
    history: History,
    rest: Rest,
}

impl Fixture {
    fn attempt(&mut self, kind: Kind, reported: KnownOutcome, parts: &[Part]) -> Vec<Value> {
        let attempt = self.history.begin("client", kind);
        self.history.end(attempt, reported);
        parts.iter().map(|part| self.history.write(attempt, *part, None)).collect()
    }

    /// Adds an input record at `source`, and a committed transaction with its result at `offset`.
    fn processed(&mut self, source: i64, offset: i64) {
        let value = self.attempt(Kind::Plain, KnownOutcome::Nothing, &[IN])[0];
        self.both(IN, source, value);
        let attempt = self.history.begin("processor", Kind::Transaction);
        self.history.end(attempt, KnownOutcome::Committed);
        let value = self.history.write(attempt, A, Some((0, source)));
        self.both(A, offset, value);
    }

    /// Records that the value was read at both isolation levels.
    fn both(&mut self, part: Part, offset: i64, value: Value) {
        self.seen(View::Committed, part, offset, value);
        self.seen(View::Uncommitted, part, offset, value);
    }

    fn seen(&mut self, view: View, part: Part, offset: i64, value: Value) {
        self.history.consumed(view, part, offset, &format!("{value} and some more"));
    }

    fn stand(&mut self, processed: i64) {
        self.rest.processors = ("processors".to_owned(), BTreeMap::from([(0, processed)]));
    }
}

/// Asserts which kinds of anomaly the history has.
fn check(name: &str, tell: impl Fn(&mut Fixture), expected: &[AnomalyKind]) {
    let mut fixture = Fixture::default();
    tell(&mut fixture);
    fixture.history.check(&fixture.rest.clone());
    let mut found: Vec<_> = fixture.history.anomalies().iter().map(|anomaly| anomaly.what).collect();
    found.sort();
    found.dedup();
    assert_eq!(found, expected, "{name}: {:#?}", fixture.history.anomalies());
}

#[test]
fn what_may_be_is_found_right() {
    check("nothing at all", |_| (), &[]);
    check(
        "committed, aborted, unknown with and without its records",
        |fixture| {
            let done = fixture.attempt(Kind::Transaction, KnownOutcome::Committed, &[A, B]);
            fixture.history.acknowledged(done[0], Some(3));
            fixture.both(A, 3, done[0]);
            fixture.both(B, 0, done[1]);
            let undone = fixture.attempt(Kind::Transaction, KnownOutcome::Aborted, &[A]);
            fixture.history.acknowledged(undone[0], Some(5));
            fixture.seen(View::Uncommitted, A, 5, undone[0]);
            let all = fixture.attempt(Kind::Transaction, KnownOutcome::Nothing, &[A, B]);
            fixture.both(A, 7, all[0]);
            fixture.both(B, 7, all[1]);
            let none = fixture.attempt(Kind::Transaction, KnownOutcome::Nothing, &[A, B]);
            fixture.seen(View::Uncommitted, A, 9, none[0]);
        },
        &[],
    );
    check(
        "plain records, one without an answer",
        |fixture| {
            let values = fixture.attempt(Kind::Plain, KnownOutcome::Nothing, &[A, A, A]);
            fixture.history.acknowledged(values[0], Some(0));
            fixture.history.acknowledged(values[1], None);
            fixture.both(A, 0, values[0]);
            fixture.both(A, 1, values[1]);
        },
        &[],
    );
    check(
        "two of three records processed",
        |fixture| {
            fixture.processed(0, 10);
            fixture.processed(1, 12);
            let value = fixture.attempt(Kind::Plain, KnownOutcome::Nothing, &[IN])[0];
            fixture.both(IN, 2, value);
            fixture.stand(2);
        },
        &[],
    );
    check("fenced and refused", |fixture| drop(fixture.attempt(Kind::Fenced, KnownOutcome::Nothing, &[A])), &[]);
    check(
        "ends and offsets that rise or stay",
        |fixture| {
            for end in [1, 1, 4] {
                let known = fixture.history.known_end(View::Committed, A);
                fixture.history.ends_at(View::Committed, A, (known, end));
                let known = fixture.history.known_committed("group", 0);
                fixture.history.record_committed("group", 0, known, end - 2);
            }
        },
        &[],
    );
}

#[test]
fn a_lost_write_is_found() {
    let lost = &[AnomalyKind::LostWrite];
    check(
        "acknowledged and nowhere",
        |fixture| {
            let values = fixture.attempt(Kind::Plain, KnownOutcome::Nothing, &[A]);
            fixture.history.acknowledged(values[0], Some(0));
        },
        lost,
    );
    check(
        "acknowledged within a transaction that came to nothing",
        |fixture| {
            let values = fixture.attempt(Kind::Transaction, KnownOutcome::Aborted, &[A]);
            fixture.history.acknowledged(values[0], Some(0));
        },
        lost,
    );
    check(
        "committed and nowhere",
        |fixture| drop(fixture.attempt(Kind::Transaction, KnownOutcome::Committed, &[A, B])),
        lost,
    );
    check(
        "plain, and held back from readers of committed records",
        |fixture| {
            let values = fixture.attempt(Kind::Plain, KnownOutcome::Nothing, &[A]);
            fixture.history.acknowledged(values[0], Some(0));
            fixture.seen(View::Uncommitted, A, 0, values[0]);
        },
        lost,
    );
    check(
        "read, and gone when it is read again",
        |fixture| {
            let values = fixture.attempt(Kind::Plain, KnownOutcome::Nothing, &[A, A]);
            fixture.both(A, 0, values[0]);
            fixture.both(A, 1, values[1]);
            fixture.history.read(View::Uncommitted, A, (0, 2), &[(0, values[0].to_string())]);
        },
        lost,
    );
    check(
        "shown as committed, and not any more",
        |fixture| {
            let values = fixture.attempt(Kind::Transaction, KnownOutcome::Committed, &[A]);
            fixture.both(A, 0, values[0]);
            fixture.history.read(View::Committed, A, (0, 1), &[]);
        },
        lost,
    );
}

#[test]
fn an_aborted_read_is_found() {
    let aborted = &[AnomalyKind::AbortedRead];
    let show = |fixture: &mut Fixture| {
        let values = fixture.attempt(Kind::Transaction, KnownOutcome::Aborted, &[A]);
        fixture.both(A, 0, values[0]);
    };
    check("aborted and shown", show, aborted);
    check(
        "shown before its client was told",
        |fixture| {
            let values = fixture.attempt(Kind::Transaction, KnownOutcome::Nothing, &[A]);
            fixture.both(A, 0, values[0]);
            fixture.history.end(0, KnownOutcome::Aborted);
        },
        aborted,
    );
    check(
        "nothing by the one check, shown later",
        |fixture| {
            let values = fixture.attempt(Kind::Transaction, KnownOutcome::Nothing, &[A]);
            fixture.history.check(&Rest::default());
            fixture.both(A, 0, values[0]);
        },
        aborted,
    );
}

#[test]
fn a_duplicate_is_found() {
    check(
        "stored twice in a partition",
        |fixture| {
            let values = fixture.attempt(Kind::Plain, KnownOutcome::Nothing, &[A]);
            fixture.both(A, 0, values[0]);
            fixture.seen(View::Uncommitted, A, 1, values[0]);
            assert_eq!(fixture.history.unnamed_copies(), [(A, 0), (A, 1)]);
            fixture.history.name_producer(A, 0, 7, 3);
            fixture.history.name_producer(A, 1, 7, 4);
            let report = fixture.history.anomalies()[0].to_string();
            assert!(report.contains("0 is from producer 7 with epoch 3") && report.ends_with("epoch 4"), "{report}");
        },
        &[AnomalyKind::Duplicate],
    );
}

#[test]
fn a_torn_transaction_is_found() {
    for reported in [KnownOutcome::Nothing, KnownOutcome::Committed] {
        check(
            "one partition without the other",
            |fixture| {
                let values = fixture.attempt(Kind::Transaction, reported, &[A, B]);
                fixture.both(A, 0, values[0]);
                fixture.seen(View::Uncommitted, B, 0, values[1]);
            },
            &[AnomalyKind::Torn],
        );
    }
}

#[test]
fn what_goes_back_is_found() {
    let back = &[AnomalyKind::WentBack];
    for view in [View::Committed, View::Uncommitted] {
        check(
            "an end",
            |fixture| {
                for end in [5, 4] {
                    let known = fixture.history.known_end(view, A);
                    fixture.history.ends_at(view, A, (known, end));
                }
            },
            back,
        );
    }
    let stands = |fixture: &mut Fixture| {
        for offset in [5, -1] {
            let known = fixture.history.known_committed("group", 0);
            fixture.history.record_committed("group", 0, known, offset);
        }
    };
    check(
        "an answer on its way while another asks",
        |fixture| {
            let known = fixture.history.known_end(View::Committed, A);
            fixture.history.ends_at(View::Committed, A, (known, 5));
            fixture.history.ends_at(View::Committed, A, (known, 4));
        },
        &[],
    );
    check("a committed offset", stands, back);
}

#[test]
fn divergence_is_found() {
    let divergent = &[AnomalyKind::Divergent];
    check(
        "two values at one place",
        |fixture| {
            let values = fixture.attempt(Kind::Plain, KnownOutcome::Nothing, &[A, A]);
            fixture.both(A, 0, values[0]);
            fixture.both(A, 1, values[1]);
            fixture.history.read(View::Uncommitted, A, (0, 1), &[(0, values[0].to_string())]);
            fixture.history.read(View::Uncommitted, B, (0, 1), &[(0, "7.0 by nobody".to_owned())]);
        },
        divergent,
    );
    check(
        "a place reused",
        |fixture| {
            let values = fixture.attempt(Kind::Plain, KnownOutcome::Nothing, &[A, A]);
            fixture.both(A, 0, values[0]);
            fixture.both(A, 0, values[1]);
        },
        divergent,
    );
    check(
        "not where the acknowledgement says",
        |fixture| {
            let values = fixture.attempt(Kind::Plain, KnownOutcome::Nothing, &[A]);
            fixture.history.acknowledged(values[0], Some(4));
            fixture.both(A, 5, values[0]);
        },
        divergent,
    );
}

#[test]
fn offsets_apart_from_their_records_are_found() {
    check(
        "passed over",
        |fixture| {
            fixture.processed(0, 10);
            let value = fixture.attempt(Kind::Plain, KnownOutcome::Nothing, &[IN])[0];
            fixture.both(IN, 1, value);
            fixture.stand(2);
        },
        &[AnomalyKind::OffsetsWithoutRecords],
    );
    check(
        "the offset stayed behind",
        |fixture| {
            fixture.processed(0, 10);
            fixture.processed(1, 12);
            fixture.stand(1);
        },
        &[AnomalyKind::RecordsWithoutOffsets],
    );
    check(
        "processed twice",
        |fixture| {
            fixture.processed(0, 10);
            let again = fixture.history.begin("processor", Kind::Transaction);
            fixture.history.end(again, KnownOutcome::Committed);
            let value = fixture.history.write(again, B, Some((0, 0)));
            fixture.both(B, 0, value);
            fixture.stand(1);
        },
        &[AnomalyKind::RecordsWithoutOffsets],
    );
    for (stands, found) in
        [(2, vec![AnomalyKind::OffsetsWithoutRecords]), (1, vec![]), (0, vec![AnomalyKind::RecordsWithoutOffsets])]
    {
        check(
            "a client's own group",
            |fixture| {
                for (mark, shown) in [(1, true), (2, false)] {
                    let values = fixture.attempt(Kind::Transaction, KnownOutcome::Nothing, &[A]);
                    fixture.history.stage(values[0].attempt, mark);
                    if shown {
                        fixture.both(A, mark, values[0]);
                    }
                }
                fixture.rest.own.insert("client".to_owned(), stands);
            },
            &found,
        );
    }
}

#[test]
fn what_hangs_is_found() {
    let stuck = &[AnomalyKind::Stuck];
    check("a last stable offset", |fixture| fixture.rest.ends.push((A, 3, 4)), stuck);
    check("an open transaction", |fixture| fixture.rest.open.push("id is Ongoing".to_owned()), stuck);
}

#[test]
fn a_fenced_write_is_found() {
    check(
        "stored, though nobody is shown it as committed",
        |fixture| {
            let values = fixture.attempt(Kind::Fenced, KnownOutcome::Nothing, &[A]);
            fixture.seen(View::Uncommitted, A, 0, values[0]);
        },
        &[AnomalyKind::FencedWrite],
    );
}

#[test]
fn a_missed_record_is_found() {
    for view in [View::Committed, View::Uncommitted] {
        check(
            "there for one who reads again, passed over by the consumer",
            |fixture| {
                let values = fixture.attempt(Kind::Transaction, KnownOutcome::Committed, &[A]);
                fixture.history.read(View::Uncommitted, A, (0, 1), &[(0, values[0].to_string())]);
                fixture.history.read(View::Committed, A, (0, 1), &[(0, values[0].to_string())]);
                fixture.seen(view, A, 0, values[0]);
            },
            &[AnomalyKind::Missed],
        );
    }
}

#[test]
fn the_recorded_transactions_must_be_the_committed_ones() {
    let whole = || vec![(A, 0), (B, 0)];
    for (name, lines, is_right) in [
        ("each once", vec![whole()], true),
        ("missing", vec![], false),
        ("twice", vec![whole(), whole()], false),
        ("torn", vec![vec![(A, 0)]], false),
        ("with a foreign record", vec![vec![(A, 0), (A, 1)]], false),
        ("aborted", vec![whole(), vec![(A, 1)]], false),
    ] {
        let tell = |it: &mut Fixture| {
            let committed = it.attempt(Kind::Transaction, KnownOutcome::Committed, &[A, B]);
            it.both(A, 0, committed[0]);
            it.both(B, 0, committed[1]);
            let aborted = it.attempt(Kind::Transaction, KnownOutcome::Aborted, &[A]);
            it.seen(View::Uncommitted, A, 1, aborted[0]);
            it.history.check_recorded(&lines);
        };
        check(name, tell, if is_right { &[] } else { &[AnomalyKind::Misrecorded] });
    }
}
