use super::*;

/// Plays a script for one producer, and returns the words that got [`LATE`], by position.
///
/// A word is a connection's letter and what happens on it: `+` opens it, `?` doubts that, `i` is InitProducerId, `c` a commit or an
/// addition, `a` an abort, `o` offsets and `b` a batch. Further characters tell requests apart, and `!` marks one that
/// its client never repeats. A connection that is not opened is of unknown age.
fn refused(script: &str) -> Vec<usize> {
    let mut carriers = Carriers::default();
    let mut connections = SortedMap::<&str, Liveness>::new();
    let mut ticks = FIRST_TICK..Tick::MAX;
    let mut refused = Vec::new();
    for (at, word) in script.split(' ').enumerate() {
        let (name, request) = word.split_at(1);
        let connection = connections.entry(name).or_default();
        if request == "+" {
            *connection = Liveness::opened(ticks.next().unwrap());
            continue;
        }
        if request == "?" {
            connection.doubt_opening();
            continue;
        }
        let prints = || vec![Fingerprint::of(request, [(); 0])];
        let origin =
            connection.arrive(ticks.start, if word.ends_with('!') { Retry::Never } else { Retry::Repeats }, &prints);
        let next = match &request[..1] {
            "i" => carriers.after(Kind::Init, origin).map(|_| Carriers::of_new_producer(origin)),
            "c" => carriers.after(Kind::Control, origin),
            "a" => carriers.after(Kind::ClassicAbort, origin),
            "o" => carriers.after(Kind::Offsets, origin),
            "b" => carriers.batches.check(origin).map(|()| carriers),
            other => panic!("{other}"),
        };
        if next.is_err() {
            assert!(connection.refuse(ticks.next().unwrap(), prints()));
            refused.push(at);
        }
        carriers = next.unwrap_or(carriers);
    }
    refused
}

#[test]
fn a_request_passes_only_on_a_connection_that_is_known_to_be_alive_t_261() {
    let rows: [(&str, &str, &[usize]); 20] = [
        ("each kind may have its connection", "A+ B+ C+ Ai Ac Bb Co Ac Ac Bb Co Ac", &[]),
        ("a client with one connection aborts at no cost", "A+ Ai Ac Ab Ao Aa Ac Ab Ao", &[]),
        ("a repeated commit", "A+ Ai Ac B+ Bc Bc Ac", &[6]),
        ("a repeated InitProducerId", "A+ B+ Bi Bc Ai", &[4]),
        ("repeated offsets", "A+ B+ Ai Ac C+ Co Bo", &[6]),
        ("writes that are given up for an abort", "A+ B+ C+ Ai Ac Bb1 Aa Ac Bb2 Co", &[8, 9]),
        ("a write that is given up with the only connection", "A+ Ai Ac B+ Bc Bc Ab", &[6]),
        ("a second batch is no sign of life", "A+ B+ Ai Aa Bb1 Bb2 Bb3", &[4, 5, 6]),
        ("any repeat is, and for all kinds", "A+ B+ Ai Aa Bb1 Bb2 Bb2 Bb1 Bo", &[4, 5]),
        ("a repeat that is late itself", "A+ B+ Ai Aa Bb Aa Bb", &[4, 6]),
        ("a pool goes back to its older connection", "A+ Ai Ac B+ Ac Bc", &[5]),
        ("a committer with an older connection", "A+ B+ Bi Bc Ac Ac", &[4]),
        ("a standby is not kept out by a busy producer", "A+ B+ Bi Bc Ai Bc Ai Ac", &[4]),
        ("a new instance needs no retry", "A+ Ai Ac B+ C+ Aa Bi Bc Cb Co", &[]),
        ("connections that have outlived a leader", "Ac Ac Ac Bb Bb Co Di", &[0, 3, 5, 6]),
        ("a connection that a proxy has opened late", "A+ Ai Aa B+ B? Bb Bb", &[5]),
        ("the same after a restart, with no abort since", "A+ A? Ab Ac", &[]),
        ("a tunnel is never newer", "A+ Ai Bi", &[2]),
        ("a client that never repeats, after a take-over", "Ac! Ao! Ac!", &[]),
        ("its next connection overtakes the last", "A+ Ai B+ Ac! Ba! Ac!", &[5]),
    ];
    for (what, script, expected) in rows {
        assert_eq!(refused(script), expected, "{what}");
    }
}

#[test]
fn a_fingerprint_ignores_only_the_order_of_entries() {
    let print = |subject, entries: [(i32, i64); 2]| Fingerprint::of(subject, entries);
    assert_eq!(print("a", [(0, 5), (1, 7)]), print("a", [(1, 7), (0, 5)]));
    assert_ne!(print("a", [(0, 5), (1, 7)]), print("a", [(0, 7), (1, 5)]));
    assert_ne!(print("a", [(0, 5), (1, 7)]), print("b", [(0, 5), (1, 7)]));
}

#[test]
fn a_connection_remembers_a_limited_number_of_refusals() {
    let prints = |all: std::ops::Range<usize>| all.map(|one| Fingerprint::of(one, [(); 0])).collect();
    let mut connection = Liveness::opened(FIRST_TICK);
    assert!(connection.refuse(2, prints(0..MAX_REFUSED)));
    assert!(!connection.refuse(3, prints(MAX_REFUSED..MAX_REFUSED + 1)));
    connection.arrive(4, Retry::Repeats, &|| prints(7..8));
    assert!(connection.refused.is_empty());
}
