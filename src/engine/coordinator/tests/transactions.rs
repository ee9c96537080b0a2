//! Producer ids, decisions, pending markers and transaction listings.

use super::*;
use crate::Refusal;
use crate::coordinator::describe::{KafkaTxnState, TxnFilter};
use crate::coordinator::rows::{RowKey, RowValue};
use crate::partition::TxnProtocol;
use crate::txn::end::TxnResolution;

#[test]
fn producer_ids_are_reserved_on_disk_before_they_are_handed_out() {
    let mut coordinator = CoordinatorState::load(LoadedRows::default(), &settings(), now(0));
    let mut end = 0;
    for wanted in 0..2_500 {
        assert_eq!(coordinator.allocate_producer_id(), wanted, "T-105, T-149");
        for (key, value) in coordinator.rows().changes() {
            let (RowKey::IdCounters, Some(RowValue::IdCounters(counters))) = (key, value) else { panic!("{key:?}") };
            end = counters.producer_ids_end;
        }
        assert!(wanted < end, "T-132 R: {wanted} is not reserved");
        coordinator.commit();
    }
    assert_eq!(end, 3_000, "blocks of a thousand");
    let counters = IdCounters { producer_ids_end: end, next_producer_id: 0, next_part: 0 };
    let mut next =
        CoordinatorState::load(LoadedRows { id_counters: counters, ..LoadedRows::default() }, &settings(), now(0));
    assert_eq!(next.allocate_producer_id(), 3_000, "T-132 R: a restart skips the rest of a block");
    next.discard();
    assert_eq!(next.allocate_producer_id(), 3_000, "T-148 R: a discarded id is allocated again");
}

#[test]
fn producer_ids_map_to_their_transactional_id() {
    let mut bench = Bench::new();
    let a = bench.init("a");
    assert_eq!(bench.coordinator.owner_of(a.id), Some(&"a".into()));
    let request = InitRequest { timeout_ms: 1, expected: None };
    let empty = bench.coordinator.init_producer(&"".into(), request, now(0));
    assert_eq!(empty, Err(Refusal::InvalidRequest), "T-106");
    for epoch in 1..=32_766 {
        assert_eq!(bench.init("a").epoch, epoch);
    }
    let rotated = bench.init("a");
    assert_eq!((rotated.id, rotated.epoch), (a.id + 1, 0), "T-127");
    assert_eq!(bench.coordinator.owner_of(a.id), None, "T-263");
    assert_eq!(bench.coordinator.owner_of(rotated.id), Some(&"a".into()));
}

#[test]
fn requests_are_refused_while_markers_are_pending() {
    let mut bench = Bench::new();
    let a = bench.init("a");
    let number = bench.add("a", a, &[P], &["g"]);
    let decision_id = bench.decide("a", number, Outcome::Commit).unwrap();
    let id = TransactionalId::from("a");
    let stranger = Producer { id: 77, epoch: 9 };
    for producer in [a, stranger] {
        let claimed = TxnClaim { id: &id, producer };
        let add = bench.coordinator.add_to_txn(claimed, &TxnAddition::Group("g".into()), now(1));
        assert_eq!(add, Err(Refusal::ConcurrentTransactions), "T-020, T-212 row 4");
        let init =
            bench.coordinator.init_producer(&id, InitRequest { timeout_ms: 1, expected: Some(producer) }, now(1));
        assert_eq!(init, Err(Refusal::ConcurrentTransactions), "T-112, T-121");
    }
    let claimed = TxnClaim { id: &id, producer: a };
    assert_eq!(bench.coordinator.verify_partition(claimed, P), Err(Refusal::ConcurrentTransactions), "T-222");
    let foreign = TxnClaim { id: &id, producer: stranger };
    assert_eq!(bench.coordinator.verify_partition(foreign, P), Err(Refusal::InvalidProducerIdMapping), "T-222 step 3");
    assert_eq!(bench.coordinator.may_stage(claimed, &"g".into()), Err(Refusal::ConcurrentTransactions), "T-243");
    assert_eq!(bench.coordinator.may_stage(foreign, &"g".into()), Err(Refusal::InvalidProducerIdMapping), "T-243");
    bench.complete(decision_id);
    assert!(bench.coordinator.add_to_txn(claimed, &TxnAddition::Group("g".into()), now(1)).is_ok());
}

#[test]
fn unknown_and_empty_ids() {
    let bench = Bench::new();
    let producer = Producer { id: 0, epoch: 0 };
    for (id, refusal) in [("", Refusal::InvalidRequest), ("never", Refusal::InvalidProducerIdMapping)] {
        let id = TransactionalId::from(id);
        let claimed = TxnClaim { id: &id, producer };
        assert_eq!(bench.coordinator.verify_partition(claimed, P), Err(refusal), "T-222");
        assert_eq!(bench.coordinator.may_stage(claimed, &"g".into()), Err(refusal), "T-243");
        assert_eq!(bench.coordinator.check_end(claimed, Outcome::Commit, TxnProtocol::Classic), Err(refusal), "T-253");
    }
    assert_eq!(bench.coordinator.describe_txn(&"".into()), Err(Refusal::InvalidRequest), "T-801");
    assert_eq!(bench.coordinator.describe_txn(&"x".into()), Err(Refusal::TransactionalIdNotFound), "T-801");
}

#[test]
fn only_sealed_partitions_get_a_pending_marker() {
    let mut bench = Bench::new();
    let a = bench.init("a");
    let number = bench.add("a", a, &[P, Q], &[]);
    let sealed = SortedMap::from([(P, Some(42)), (Q, None)]);
    let decision_id = bench.decide_with("a", number, Outcome::Abort, EndCause::Timeout, &sealed).unwrap();
    let decision = bench.coordinator.pending_markers.get(&decision_id).unwrap().clone();
    assert_eq!(decision.parts.keys().copied().collect::<Vec<_>>(), [P], "a deleted partition needs no marker");
    assert_eq!((decision.parts[&P].sealed_end, decision.number), (42, number), "the seal identifies the transaction");
    assert_eq!(decision.marker, Producer { epoch: a.epoch + 1, ..a }, "T-404");
    assert!(
        bench
            .coordinator
            .decide(
                &"a".into(),
                number,
                TxnResolution::classic(Outcome::Commit, EndCause::Client),
                &|part| *sealed.get(&part)?,
                now(1)
            )
            .is_err()
    );
}

#[test]
fn a_decision_without_markers_completes_at_once() {
    let mut bench = Bench::new();
    let a = bench.init("a");
    let number = bench.add("a", a, &[], &["g"]);
    bench.stage("a", a, "g", (P, 4));
    assert_eq!(bench.decide("a", number, Outcome::Commit), None);
    assert!(!bench.coordinator.is_completing(&"a".into()));
    assert_eq!(bench.seen("g", P), OffsetLookup::At(at(4)));
    assert!(!bench.is_unstable("g", P));
}

#[test]
fn descriptions_use_kafkas_states() {
    let mut bench = Bench::new();
    let a = bench.init("a");
    let describe = |bench: &Bench| {
        let described = bench.coordinator.describe_txn(&"a".into()).unwrap();
        (described.state, described.started_wall_ms, described.parts)
    };
    assert_eq!(describe(&bench), (KafkaTxnState::Empty, -1, vec![]), "T-803");
    bench.ms = 7;
    let number = bench.add("a", a, &[P, Q], &["g"]);
    let start = now(7).wall_ms;
    assert_eq!(describe(&bench), (KafkaTxnState::Ongoing, start, vec![P, Q]), "T-802");
    bench.ms = 9;
    let decision_id = bench.decide("a", number, Outcome::Commit).unwrap();
    assert_eq!(describe(&bench), (KafkaTxnState::PrepareCommit, start, vec![P, Q]), "T-802");
    bench.coordinator.set_marker_state(decision_id, P, MarkerState::Synced);
    bench.coordinator.commit();
    assert_eq!(describe(&bench), (KafkaTxnState::PrepareCommit, start, vec![Q]), "T-802: those that lack a marker");
    bench.complete(decision_id);
    assert_eq!(describe(&bench), (KafkaTxnState::CompleteCommit, start, vec![]), "T-803");
    let number = bench.add("a", a, &[P], &[]);
    let decision_id = bench.decide("a", number, Outcome::Abort).unwrap();
    assert_eq!(describe(&bench).0, KafkaTxnState::PrepareAbort);
    bench.complete(decision_id);
    assert_eq!(describe(&bench).0, KafkaTxnState::CompleteAbort);
    let all: Vec<&str> = bench.coordinator.describe_txns().map(|described| described.state.name()).collect();
    assert_eq!(all, ["CompleteAbort"], "T-811, T-812: idle ones are listed too");
}

#[test]
fn deadlines_follow_the_state() {
    let mut bench = Bench::new();
    let a = bench.init("a");
    assert_eq!(bench.coordinator.deadline_mono_ms(), None);
    bench.ms = 50;
    let number = bench.add("a", a, &[P], &[]);
    let timer = CoordinatorTimer::Txn("a".into());
    assert_eq!(bench.coordinator.timer_deadline(&timer), Some(1_050), "T-601");
    bench.ms = 60;
    bench.add("a", a, &[Q], &[]);
    assert_eq!(bench.coordinator.timer_deadline(&timer), Some(1_050), "T-602");
    assert!(bench.coordinator.due(1_049).is_empty());
    assert_eq!(bench.coordinator.due(1_050), std::slice::from_ref(&timer));
    let decision_id = bench.decide("a", number, Outcome::Commit).unwrap();
    assert_eq!(bench.coordinator.timer_deadline(&timer), None);
    assert_eq!(bench.coordinator.timer_deadline(&CoordinatorTimer::Markers(decision_id)), Some(60));
    for part in [P, Q] {
        bench.coordinator.set_marker_state(decision_id, part, MarkerState::Requested { tries: 0 });
    }
    bench.coordinator.commit();
    assert_eq!(bench.coordinator.deadline_mono_ms(), None, "requested markers have no timer");
    bench.complete(decision_id);
    assert_eq!(bench.coordinator.deadline_mono_ms(), None);
}

#[test]
fn reordered_messages_do_not_move_a_marker_state_back() {
    let mut bench = Bench::new();
    let a = bench.init("a");
    let number = bench.add("a", a, &[P], &[]);
    let decision_id = bench.decide("a", number, Outcome::Commit).unwrap();
    bench.coordinator.set_marker_state(decision_id, P, MarkerState::Synced);
    bench.coordinator.set_marker_state(decision_id, P, MarkerState::Parked);
    assert_eq!(bench.coordinator.pending_markers.get(&decision_id).unwrap().parts[&P].state, MarkerState::Synced);
    bench.coordinator.set_marker_state(999, P, MarkerState::Synced);
    bench.coordinator.set_marker_state(decision_id, PartitionId(99), MarkerState::Synced);
}

#[test]
fn only_idle_ids_expire() {
    let mut bench = Bench::new();
    let (idle, open, prepared) = (bench.init("idle"), bench.init("open"), bench.init("prepared"));
    bench.add("open", open, &[P], &[]);
    let number = bench.add("prepared", prepared, &[P], &[]);
    bench.decide("prepared", number, Outcome::Abort);
    assert_eq!(bench.coordinator.expire_ids(100, now(99)), []);
    assert_eq!(bench.coordinator.expire_ids(100, now(100)), [TransactionalId::from("idle")], "T-612");
    bench.coordinator.commit();
    assert_eq!(bench.coordinator.owner_of(idle.id), None);
    assert_eq!(bench.coordinator.txn(&"idle".into()).err(), Some(Refusal::InvalidProducerIdMapping), "T-613");
    assert_ne!(bench.init("idle").id, idle.id, "T-613: a fresh id");
}

/// A step that takes a producer and the number of its open transaction.
type Action = fn(&mut Bench, Producer, u64);

#[test]
fn a_discarded_step_leaves_nothing() {
    let steps: &[(&str, Action)] = &[
        ("init", |bench, _, _| {
            bench
                .coordinator
                .init_producer(&"new".into(), InitRequest { timeout_ms: 1, expected: None }, now(2))
                .unwrap();
        }),
        ("again", |bench, _, _| {
            bench
                .coordinator
                .init_producer(&"b".into(), InitRequest { timeout_ms: 1, expected: None }, now(2))
                .unwrap();
        }),
        ("fresh", |bench, _, _| assert!(bench.coordinator.allocate_producer_id() > 0)),
        ("add", |bench, a, _| {
            let parts = TxnAddition::of_parts([Q, PartitionId(2)]);
            bench.coordinator.add_to_txn(TxnClaim { id: &"a".into(), producer: a }, &parts, now(2)).unwrap();
        }),
        ("stage", |bench, a, _| {
            let claimed = TxnClaim { id: &"a".into(), producer: a };
            bench.coordinator.stage_for_group(claimed, &"g".into(), &no_member(), vec![(Q, at(5))], now(2)).unwrap();
        }),
        ("commit", |bench, _, _| {
            bench.coordinator.commit_offsets(&"h".into(), &no_member(), &[(P, at(1))], None, now(2)).unwrap();
        }),
        ("decide", |bench, _, number| {
            let sealed = SortedMap::from([(P, Some(3))]);
            let how = TxnResolution::classic(Outcome::Commit, EndCause::Client);
            bench.coordinator.decide(&"a".into(), number, how, &|part| *sealed.get(&part)?, now(2)).unwrap();
        }),
        ("abort", |bench, _, number| {
            let sealed = SortedMap::from([(P, Some(3))]);
            let how = TxnResolution::classic(Outcome::Abort, EndCause::Timeout);
            bench.coordinator.decide(&"a".into(), number, how, &|part| *sealed.get(&part)?, now(2)).unwrap();
        }),
        ("delete", |bench, _, _| {
            let topic = bench.coordinator.deletable("t").unwrap();
            bench.coordinator.delete_topics(&[topic]);
        }),
        ("expire", |bench, _, _| {
            bench.coordinator.expire_ids(0, now(9));
            bench.coordinator.expire_offsets(0, now(i64::MAX / 4));
        }),
    ];
    for (name, step) in steps {
        let mut bench = Bench::new();
        let a = bench.init("a");
        bench.init("b");
        let number = bench.add("a", a, &[P], &["g"]);
        bench.plain("g", P, 1);
        bench.stage("a", a, "g", (P, 4));
        let before = dump(&bench.coordinator);
        step(&mut bench, a, number);
        bench.coordinator.discard();
        assert_eq!(dump(&bench.coordinator), before, "{name}");
        // The discarded attempt must not affect a second one.
        step(&mut bench, a, number);
        bench.coordinator.commit();
        assert_ne!(dump(&bench.coordinator), before, "{name} did something");
    }
}

#[test]
fn find_filters_and_lists_the_oldest_first() {
    let mut bench = Bench::new();
    for (ms, id) in [(30, "b1"), (10, "a1"), (20, "a2")] {
        bench.ms = ms;
        let producer = bench.init(id);
        bench.add(id, producer, &[P], &[]);
    }
    bench.init("a3");
    bench.ms = 40;
    let find = |find: TxnFilter| {
        let (total, found) = bench.coordinator.find_txns(&find, bench.now());
        (total, found.into_iter().map(|described| described.id.to_string()).collect::<Vec<_>>().join(" "))
    };
    let all = || TxnFilter { limit: 10, ..TxnFilter::default() };
    for (what, filter, total, found) in [
        ("all", all(), 4, "a1 a2 b1 a3"),
        ("two of them", TxnFilter { limit: 2, ..all() }, 4, "a1 a2"),
        ("none of them", TxnFilter { limit: 0, ..all() }, 4, ""),
        ("a prefix", TxnFilter { prefix: "a".to_owned(), ..all() }, 3, "a1 a2 a3"),
        (
            "two states",
            TxnFilter { states: vec![KafkaTxnState::Ongoing, KafkaTxnState::CompleteAbort], ..all() },
            3,
            "a1 a2 b1",
        ),
        ("idle", TxnFilter { states: vec![KafkaTxnState::Empty], ..all() }, 1, "a3"),
        ("longer than", TxnFilter { open_longer_than_ms: Some(19), ..all() }, 2, "a1 a2"),
        ("no longer", TxnFilter { open_longer_than_ms: Some(30), ..all() }, 0, ""),
        ("all at once", TxnFilter { prefix: "a".to_owned(), open_longer_than_ms: Some(9), limit: 1, ..all() }, 2, "a1"),
    ] {
        assert_eq!(find(filter), (total, found.to_owned()), "{what}");
    }
}

/// T-257, T-259.
#[test]
fn an_end_at_the_last_epoch_allocates_a_producer_id() {
    use crate::txn::end::EndTxnCheck;
    use crate::txn::{LAST_EPOCH, TxnAddition, TxnMetadata};
    let (mut bench, id, protocol) = (Bench::new(), "a".into(), TxnProtocol::EpochPerTransaction);
    let last = Producer { epoch: LAST_EPOCH, ..bench.init("a") };
    let state = &mut bench.coordinator;
    state.put_txn(&id, TxnMetadata { producer: last, ..state.txn(&id).unwrap().clone() });
    let claimed = TxnClaim { id: &id, producer: last };
    let number = state.add_to_txn(claimed, &TxnAddition::of_parts([P]), now(1)).unwrap().number;
    let resolution = TxnResolution { outcome: Outcome::Commit, cause: EndCause::Client, protocol };
    let decision = state.decide(&id, number, resolution, &|part| (part == P).then_some(10), now(1)).unwrap().unwrap();
    assert_eq!(state.pending_markers.get(&decision).unwrap().marker, Producer { epoch: i16::MAX, ..last });
    let next = state.txn(&id).unwrap().producer;
    assert_eq!((next, state.allocate_producer_id()), (Producer { id: last.id + 1, epoch: 0 }, last.id + 2));
    assert_eq!(state.check_end(claimed, Outcome::Commit, protocol), Ok((EndTxnCheck::InProgress { same: true }, 0)));
}
