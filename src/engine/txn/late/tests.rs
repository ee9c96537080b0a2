use std::sync::Arc;

use super::*;
use crate::{GroupId, Now};

/// Plays a script for one producer, and returns the words that got [`Refusal::MayBeLate`], by position.
///
/// A word is a connection's letter and what happens on it. `+` opens it with ApiVersions, `~` with another request that is
/// answered, and `?` with the next word. A connection that is not opened is older than the run.
///
/// `i` is InitProducerId, `p` adds partitions and `g` the group, `e` commits, `a` aborts, `o` is offsets and `b` a batch. A digit tells
/// requests apart, and `*` marks one that gets another retriable error.
fn refused(style: ClientRetryStyle, script: &str) -> Vec<usize> {
    let mut carriers = LastConnections::default();
    let mut batches = ProduceConnections::NEW;
    let mut granted = LastConnection::default();
    let mut open = None::<OngoingTxn>;
    let begun = || OngoingTxn::new(1, Now::default());
    let group = GroupId::from("g");
    let mut connections = SortedMap::<u8, ConnectionLiveness>::new();
    let mut ticks = FIRST_TICK..ArrivalOrder::MAX;
    let mut refused = Vec::new();
    for (at, word) in script.split(' ').enumerate() {
        let (name, request) = (word.as_bytes()[0], word[1..].trim_end_matches('*'));
        let connection = connections.entry(name).or_default();
        let openings = [
            ("+", ConnectionOpening::Confirmed),
            ("~", ConnectionOpening::Answered),
            ("?", ConnectionOpening::Unconfirmed),
        ];
        if let Some((_, opening)) = openings.into_iter().find(|(sign, _)| *sign == request) {
            *connection = ConnectionLiveness { opening, ..ConnectionLiveness::opened(ticks.next().unwrap()) };
            continue;
        }
        let prints = || vec![RequestFingerprint::of(request, [(); 0])];
        let origin = connection.arrive(
            RequestArrival { connection: name.into(), tick: ticks.start, style, is_produce: request.starts_with('b') },
            &prints,
        );
        // The coordinator runs a step again if its turn could not be stored.
        let mut admit = |kind| (0..2).try_for_each(|_| carriers.admit(kind, origin, open.as_ref()));
        let admitted = match &request[..1] {
            "i" => admit(RequestKind::Init).map(|()| carriers = LastConnections::of_new_producer(origin)),
            "p" => admit(RequestKind::AddPartitions).map(|()| {
                open.get_or_insert_with(begun);
                granted = carriers.batches;
            }),
            "g" => admit(RequestKind::AddOffsets)
                .map(|()| open.get_or_insert_with(begun).groups = Arc::new([group.clone()].into_iter().collect())),
            end @ ("e" | "a") => {
                let outcome = if end == "e" { Outcome::Commit } else { Outcome::Abort };
                admit(RequestKind::End(outcome)).map(|()| {
                    open = None;
                    batches.is_doubted = outcome == Outcome::Abort;
                })
            }
            "o" => admit(RequestKind::Offsets),
            "b" => batches.check(granted, origin).map(|()| batches.carry(origin)),
            other => panic!("{other}"),
        };
        if admitted.is_err() || word.ends_with('*') {
            assert!(connection.refuse(ticks.next().unwrap(), prints()));
        }
        refused.extend(admitted.is_err().then_some(at));
    }
    refused
}

fn check(style: ClientRetryStyle, rows: &[(&str, &str, &[usize])]) {
    for (what, script, expected) in rows {
        assert_eq!(refused(style, script), *expected, "{style:?}: {what}");
    }
}

#[test]
fn a_healthy_network_costs_no_client_a_retry_t_261() {
    use ClientRetryStyle::{KeepsBatches, Pipelined, ReusesSequences, Serial};
    let one_connection = "A+ Ai Ap Ab Ag Ao1 Aa Ap Ab Aa Ap Aa Ap Ab Ag Ao2 Ag Ao3 Ae";
    let own_for_batches = "A+ B+ Bi Bp Ab Bg Bo1 Ba Bp Ab Ba Bp Ba Bp Ab Bg Bo2 Bg Bo3 Be";
    let own_for_control = "A+ B+ Bi Bp Ab Bg Ao1 Ba Bp Ab Ba Bp Ba Bp Ab Bg Ao2 Bg Ao3 Be";
    let idle_control_is_closed = "A+ B+ Bi Bp Ab Bg Ao1 Ba C+ Cp Ab Ca Cp Ab Cg Ao2 Ce";
    for (styles, script) in [
        (&[Pipelined, KeepsBatches, ReusesSequences, Serial][..], one_connection),
        (&[Pipelined, KeepsBatches, ReusesSequences, Serial], own_for_batches),
        (&[Pipelined, ReusesSequences], own_for_control),
        (&[Pipelined, ReusesSequences], idle_control_is_closed),
        (&[KeepsBatches], "A+ Ai Ap B+ Ba C? Bp Cb Be"),
        (&[Serial], "A~ B? Ai Ap Bb Ag Ao1 Aa C~ Cg Co2 Ce"),
    ] {
        styles.iter().for_each(|style| check(*style, &[(script, script, &[])]));
    }
}

#[test]
fn a_request_passes_only_on_a_connection_that_is_known_to_be_alive_t_261() {
    check(
        ClientRetryStyle::Pipelined,
        &[
            ("a repeated commit", "A+ Ai Ap B+ Be Bp Ae", &[6]),
            ("a repeated InitProducerId", "A+ B+ Bi Bp Ai", &[4]),
            ("repeated offsets", "A+ B+ Ai Ag C+ Co Bo", &[6]),
            ("offsets that are given up for an abort", "A+ B+ Ai Ag Bo1 Aa Ag Aa Ag Bo2", &[9]),
            ("their repeat on another connection", "A+ B+ Ai Ag Bo1 C+ Aa Ag Co1", &[8]),
            ("their repeat after a retriable error", "A+ B+ Ai Ag Bo1* Aa Ag Bo1", &[7]),
            ("the same in time", "A+ B+ Ai Ag Bo1* Bo1", &[]),
            ("writes that are given up with the only connection", "A+ Ai Ap Ag Ao1 B+ Ba Bp Bg Ab Ao2", &[9, 10]),
            ("their repeat on a connection that is given up too", "A+ Ai Ap B+ C+ Cp Ca Cp Bb", &[8]),
            ("their repeat on a connection that is opened late", "A+ Ai Ap B+ Ba Bp C? Cb", &[7]),
            ("a batch after one over a newer connection", "A+ B+ Ai Ap Aa C+ Ap Cb1 Bb2", &[8]),
            ("a second batch answers no refusal", "A+ B+ C+ Ai Ap Cb Bb1 Bb2 Bb3", &[6, 7, 8]),
            ("any repeat does", "A+ B+ C+ Ai Ap Cb Bb1 Bb2 Bb2 Bb1", &[6, 7]),
            ("a repeat that is late itself", "A+ B+ Bi Bp Ae Be Ae", &[4, 6]),
            ("a pool goes back to its older connection", "A+ Ai Ap B+ Ap Bp", &[5]),
            ("a committer with an older connection", "A+ B+ Bi Bp Ae Ae", &[4]),
            ("a standby is not kept out by a busy producer", "A+ B+ Bi Bp Ai Bp Ai Ap", &[4]),
            ("a new instance needs no retry", "A+ Ai Ap B+ C+ Aa Bi Bp Bg Cb Co", &[]),
            ("connections that have outlived a leader", "Ap Ap Bb Aa Ap Bb Bb Co Di", &[0, 5, 7, 8]),
            ("a commit that opens its connection", "A+ Ai Ap B? Be Be", &[4]),
            ("the same after a restart", "A? Ae Ae", &[1]),
            ("the same after a request that its client need not have waited for", "A+ Ai Ap B~ Be", &[4]),
            ("a tunnel is never newer", "A+ Ai Bi", &[2]),
        ],
    );
    check(
        ClientRetryStyle::ReusesSequences,
        &[
            ("batches after a lost connection", "A+ B+ Ai Ap C+ Ca Cp Bb", &[]),
            ("batches that have outlived a leader", "Ab Bb Ab", &[2]),
        ],
    );
}

#[test]
fn a_serial_client_needs_no_repeat_t_261() {
    check(
        ClientRetryStyle::Serial,
        &[
            ("its next connection overtakes the last", "A+ Ai B~ Ap Be Ae", &[5]),
            ("a commit that opens its connection", "A+ Ai Ap B? Be", &[4]),
            ("its abort follows refused offsets", "A+ Ai Ap B? Bg Ba", &[4]),
            ("only a repeat answers the refusal of a batch", "A+ Ai Ap B+ Ba Bp Ab1 Ab2 Ab2", &[6, 7]),
            ("a batch that opens its connection after an abort", "A+ Ai Ap Aa Ap B~ Bb1 C? Cb2", &[8]),
            ("the first request after a take-over", "Ae", &[0]),
            ("offsets over a connection that it has left", "A+ Ai Ag Ao1 B~ C~ Ca Cg Bo1", &[8]),
        ],
    );
}

#[test]
fn only_the_first_transaction_of_a_connection_that_has_outlived_a_leader_is_doubted() {
    let arrival =
        RequestArrival { connection: 1, tick: FIRST_TICK, style: ClientRetryStyle::ReusesSequences, is_produce: true };
    let origin = ConnectionLiveness::default().arrive(arrival, &Vec::new);
    let mut batches = ProduceConnections::NEW;
    for is_doubted in [true, false] {
        batches.carry(origin);
        assert_eq!(std::mem::take(&mut batches.is_doubted), is_doubted);
    }
}

#[test]
fn a_fingerprint_ignores_only_the_order_of_entries() {
    let print = |subject, entries: [(i32, i64); 2]| RequestFingerprint::of(subject, entries);
    assert_eq!(print("a", [(0, 5), (1, 7)]), print("a", [(1, 7), (0, 5)]));
    assert_ne!(print("a", [(0, 5), (1, 7)]), print("a", [(0, 7), (1, 5)]));
    assert_ne!(print("a", [(0, 5), (1, 7)]), print("b", [(0, 5), (1, 7)]));
}

#[test]
fn a_connection_remembers_a_limited_number_of_refusals() {
    let prints = |all: std::ops::Range<usize>| all.map(|one| RequestFingerprint::of(one, [(); 0])).collect();
    let mut connection = ConnectionLiveness::opened(FIRST_TICK);
    assert!(connection.refuse(2, prints(0..MAX_REFUSED)));
    assert!(!connection.refuse(3, prints(MAX_REFUSED..MAX_REFUSED + 1)));
    let arrival = RequestArrival { connection: 1, tick: 4, style: ClientRetryStyle::Pipelined, is_produce: true };
    connection.arrive(arrival, &|| prints(7..8));
    assert!(connection.refused.is_empty());
}
