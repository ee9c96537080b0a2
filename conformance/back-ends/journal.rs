//! What every journal must do.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use oncelog_cluster::backend::{
    ClusterIdentity, FramePosition, FrameRow, HaltReason, READ_BYTES, RosterRow, SharedJournal,
};
use oncelog_test_support::child::{eventually, now};

use crate::{SECRET, check};

/// Opens another connection to the same database.
pub(crate) type Connect<'a> = &'a (dyn Fn() -> Box<dyn SharedJournal> + Sync);

pub(crate) const START: FramePosition = FramePosition { number: 0, writer: i64::MIN, lap: 0 };

/// The database must be empty.
pub(crate) fn all(connect: Connect<'_>) {
    check("one of several racing brokers creates the cluster", || creation(connect));
    check("a frame is appended only after its predecessor", || appends(&mut *connect()));
    check("a read ends at its limit, but returns a larger frame", || large_reads(&mut *connect()));
    check("the ring turns, and a stale trim removes nothing", || ring(&mut *connect()));
    check("members, halts and a restore", || members(&mut *connect()));
    check("a member's row is withdrawn only by its writer, and forgotten only then", || withdrawal(&mut *connect()));
    check("racing writers that trim never fork the chain", || race(connect));
}

pub(crate) fn row_at(at: FramePosition) -> FrameRow {
    FrameRow { at, body: Bytes::from(format!("{SECRET} \0\\'$$ {at:?}")) }
}

pub(crate) fn successor(after: FramePosition, writer: i64, lap: i64) -> FrameRow {
    row_at(FramePosition { number: after.number + 1, writer, lap })
}

#[track_caller]
pub(crate) fn append(journal: &mut dyn SharedJournal, after: FramePosition, lap: i64) -> FramePosition {
    let row = successor(after, 1, lap);
    assert_eq!(journal.append(after, &row), Ok(true));
    row.at
}

pub(crate) fn reset(journal: &mut dyn SharedJournal) {
    journal.recreate("id", &row_at(START)).unwrap();
}

fn creation(connect: Connect<'_>) {
    let mut journal = connect();
    assert_eq!(journal.identity(), Ok(None));
    assert!(
        journal.bounds().is_err()
            && journal.announce(None, false).is_err()
            && journal.halt(&HaltReason::Loss("why".to_owned())).is_err()
    );
    let id = |writer: i64| format!("it's $$ \\ é {writer}");
    std::thread::scope(|scope| {
        for writer in 0..4 {
            // A call may time out while it waits for the winner.
            let first = row_at(FramePosition { writer, ..START });
            scope.spawn(move || eventually("a creation", || connect().create(&id(writer), &first).ok()));
        }
    });
    let bounds = journal.bounds().unwrap();
    assert_eq!(bounds.first, bounds.last);
    assert_eq!(journal.identity(), Ok(Some(ClusterIdentity { id: id(bounds.first.writer), halted: None })));
    assert_eq!(journal.read(FramePosition { number: -1, ..START }), Ok(vec![row_at(bounds.first)]));
    journal.create("later", &row_at(START)).unwrap();
    assert_eq!(journal.contains(START), Ok(false));
}

fn appends(journal: &mut dyn SharedJournal) {
    reset(journal);
    let first = append(journal, START, 0);
    let stranger = FramePosition { writer: 2, ..first };
    for (after, writer) in [(START, 1), (START, 2), (stranger, 2), (FramePosition { number: 5, ..first }, 1)] {
        assert_eq!(journal.append(after, &successor(after, writer, 0)), Ok(false), "{after:?}");
    }
    let empty = FrameRow { body: Bytes::new(), ..successor(first, i64::MAX, 0) };
    assert_eq!(journal.append(first, &empty), Ok(true));
    assert_eq!(journal.read(START), Ok(vec![row_at(first), empty.clone()]));
    assert_eq!(journal.read(empty.at), Ok(Vec::new()));
    assert_eq!([START, first, stranger].map(|at| journal.contains(at).unwrap()), [true, true, false]);
    let bounds = journal.bounds().unwrap();
    assert!((bounds.first, bounds.last) == (START, empty.at) && bounds.bytes > 0, "{bounds:?}");
}

fn large_reads(journal: &mut dyn SharedJournal) {
    reset(journal);
    let mut rows = vec![row_at(START)];
    for (fill, bytes) in [(1, READ_BYTES - 10), (2, 10), (3, 1), (4, READ_BYTES + 1), (5, 1)] {
        let after = rows.last().unwrap().at;
        rows.push(FrameRow { body: vec![fill; bytes].into(), ..successor(after, 1, 0) });
        assert_eq!(journal.append(after, rows.last().unwrap()), Ok(true));
    }
    for (after, last) in [(0, 2), (2, 3), (3, 4), (4, 5)] {
        assert!(journal.read(rows[after].at).unwrap() == rows[after + 1..=last], "after {after}");
    }
    assert!(journal.bounds().unwrap().bytes > 2 * READ_BYTES as u64);
}

fn ring(journal: &mut dyn SharedJournal) {
    reset(journal);
    let (mut ends, mut at) = (Vec::new(), START);
    for lap in 0..7 {
        let within = append(journal, at, lap);
        assert_eq!(journal.trim(FramePosition { writer: 2, ..within }), Ok(false));
        assert_eq!(journal.trim(within), Ok(true));
        at = append(journal, within, lap + 1);
        // The frame that raises the lap is the last of its table, so a rival collides with it.
        assert_eq!(journal.append(within, &successor(within, 2, lap)), Ok(false));
        assert_eq!(journal.read(within), Ok(vec![row_at(at)]));
        ends.push(within);
    }
    let last = append(journal, at, 7);
    let before = journal.bounds().unwrap();
    assert_eq!((before.first, before.last), (ends[5], last));
    for stale in ends {
        assert_eq!(journal.contains(stale), Ok(stale.lap >= 5));
        assert_eq!(journal.trim(stale), Ok(false), "{stale:?}");
        assert_eq!(journal.append(stale, &successor(stale, 2, stale.lap)), Ok(false), "{stale:?}");
    }
    assert_eq!(journal.bounds(), Ok(before));

    let restored = FramePosition { number: 1 << 32, writer: 9, lap: 2 };
    journal.recreate("id", &row_at(restored)).unwrap();
    assert_eq!(journal.trim(last), Ok(false));
    assert_eq!(journal.bounds().unwrap().first, restored);
    append(journal, restored, 2);
}

pub(crate) fn member(node: i32, writer: i64, body: &'static str) -> RosterRow {
    RosterRow { node, writer, body: Bytes::from(body) }
}

fn members(journal: &mut dyn SharedJournal) {
    reset(journal);
    assert_eq!(journal.announce(None, true).unwrap().members, []);
    let (second, first, renewed, twin) =
        (member(2, 20, ""), member(1, 10, "a"), member(1, 10, "b"), member(1, 11, "c"));
    assert_eq!(journal.announce(Some(&second), false).unwrap().members, std::slice::from_ref(&second));
    for (me, leads, holder) in
        [(&first, false, &first), (&renewed, false, &renewed), (&twin, false, &renewed), (&twin, true, &twin)]
    {
        assert_eq!(journal.announce(Some(me), leads).unwrap().members, [holder.clone(), second.clone()]);
    }
    journal.halt(&HaltReason::Loss("it's the first".to_owned())).unwrap();
    journal.halt(&HaltReason::Loss("the second".to_owned())).unwrap();
    assert_eq!(journal.identity().unwrap().unwrap().halted, Some(HaltReason::Loss("it's the first".to_owned())));
    assert_eq!(journal.announce(None, false).unwrap().halted, Some(HaltReason::Loss("it's the first".to_owned())));
    journal.recreate("other", &row_at(START)).unwrap();
    assert_eq!(journal.identity(), Ok(Some(ClusterIdentity { id: "other".to_owned(), halted: None })));
    assert_eq!(journal.announce(None, false).unwrap().members, []);
}

/// The present members, and the absent ones.
fn rows(journal: &mut dyn SharedJournal) -> (Vec<RosterRow>, Vec<RosterRow>) {
    journal.announce(None, false).map(|roster| (roster.members, roster.absent)).unwrap()
}

fn withdrawal(journal: &mut dyn SharedJournal) {
    reset(journal);
    let (first, second, twin) = (member(1, 10, "a"), member(2, 20, "b"), member(1, 11, "c"));
    [&first, &second].into_iter().for_each(|me| drop(journal.announce(Some(me), false).unwrap()));
    for (node, writer) in [(1, 11), (1, 20), (2, 10), (3, 10)] {
        assert_eq!((journal.withdraw(node, writer), journal.forget(node, None)), (Ok(()), Ok(())));
        assert_eq!(rows(journal), (vec![first.clone(), second.clone()], vec![]), "node {node}, writer {writer}");
    }
    journal.withdraw(1, 10).unwrap();
    assert_eq!(rows(journal), (vec![second.clone()], vec![first]));
    // The next process gets the row at once, and late calls about the last one leave it.
    journal.announce(Some(&twin), false).unwrap();
    assert_eq!((journal.withdraw(1, 10), journal.forget(1, None)), (Ok(()), Ok(())));
    assert_eq!(rows(journal), (vec![twin.clone(), second.clone()], vec![]));
    [(1, 11), (2, 20)].into_iter().for_each(|(node, writer)| journal.withdraw(node, writer).unwrap());
    journal.forget(2, None).unwrap();
    assert_eq!(rows(journal), (vec![], vec![twin]));
    journal.announce(Some(&second), false).unwrap();
    [1, 2].into_iter().for_each(|node| journal.forget(node, Some(b"gone")).unwrap());
    assert_eq!(rows(journal), (vec![second], vec![member(1, 11, "gone")]));
    reset(journal);
    assert_eq!(rows(journal), (vec![], vec![]));
}

const RACING_WRITERS: i64 = 4;
/// The race ends at this lap. Each table has been emptied several times by then.
const LAST_LAP: i64 = 20;

/// The scheduler decides how often the writer changes, so the race is repeated until it has changed often enough.
fn race(connect: Connect<'_>) {
    let mut changes = 0;
    for _ in 0..10 {
        changes += race_once(connect);
        if changes >= 10 {
            break;
        }
    }
    assert!(changes >= 10, "the writers did not race");
}

fn race_once(connect: Connect<'_>) -> usize {
    reset(&mut *connect());
    let confirmed: Vec<(FramePosition, FramePosition)> = std::thread::scope(|scope| {
        let writers: Vec<_> =
            (1..=RACING_WRITERS).map(|writer| scope.spawn(move || write(&mut *connect(), writer))).collect();
        writers.into_iter().flat_map(|writer| writer.join().unwrap()).collect()
    });
    let mut chain = BTreeMap::from([(0, START)]);
    for (_, at) in &confirmed {
        assert_eq!(chain.insert(at.number, *at), None, "number {} was confirmed twice", at.number);
    }
    // A frame whose append failed may be in the chain without having been confirmed.
    for (after, at) in &confirmed {
        assert_eq!(chain.entry(after.number).or_insert(*after), after, "a fork before {at:?}");
    }
    let changes = confirmed.iter().filter(|(after, at)| after.writer != at.writer).count();
    assert!(chain.values().any(|at| at.lap == LAST_LAP), "the writers did not reach the last lap");
    println!("            {} frames, {changes} changes of writer", confirmed.len());
    changes
}

/// Returns the confirmed appends. It pauses between a trim and the next append, and then goes on as if it still led.
fn write(journal: &mut dyn SharedJournal, writer: i64) -> Vec<(FramePosition, FramePosition)> {
    let (began, mut confirmed, mut at) = (now(), Vec::new(), START);
    for turn in writer.. {
        if at.lap >= LAST_LAP || began.elapsed() > Duration::from_secs(30) {
            break;
        }
        let leads = confirmed.last().is_some_and(|(_, last)| *last == at);
        let may_raise = leads && at.number % 8 == 0 && journal.trim(at) == Ok(true);
        if turn % 5 == 0 {
            std::thread::sleep(Duration::from_millis(if turn % 35 == 0 { 150 } else { 2 }));
        }
        let row = successor(at, writer, at.lap + i64::from(may_raise));
        if journal.append(at, &row) == Ok(true) {
            confirmed.push((at, row.at));
            at = row.at;
        } else if let Ok(bounds) = journal.bounds() {
            at = bounds.last;
        }
    }
    confirmed
}
