//! Loading the state from rows and reconciling it with the logs.

use std::sync::Arc;

use super::*;
use crate::coordinator::offsets::StoredOffset;
use crate::coordinator::recover::ReconciledTxn;
use crate::coordinator::rows::RowKey;
use crate::txn::end::{PendingMarker, PendingMarkers};
use crate::txn::{OngoingTxn, StagedOffset, TxnMetadata, TxnState};

fn txn(id: i64, epoch: i16, state: TxnState) -> TxnMetadata {
    let producer = Producer { id, epoch };
    TxnMetadata { producer, last_epoch: -1, previous_producer_id: -1, timeout_ms: 500, state, updated_wall_ms: 0 }
}

fn open(number: u64, parts: &[PartitionId]) -> TxnState {
    TxnState::Ongoing(OngoingTxn {
        number,
        parts: Arc::new(parts.iter().copied().collect()),
        groups: Arc::default(),
        staged: Arc::default(),
        started_wall_ms: 5,
        since_mono_ms: 0,
        lacks_records: false,
    })
}

fn ended() -> TxnState {
    TxnState::Ended { outcome: Outcome::Commit, started_wall_ms: 5 }
}

fn loaded() -> LoadedRows {
    let staged = |order| StagedOffset::new(order, at(3));
    let part = PendingMarker { sealed_end: 4, state: MarkerState::Synced };
    let decision = PendingMarkers {
        id: "prepared".into(),
        number: 70,
        marker: Producer { id: 3, epoch: 0 },
        outcome: Outcome::Commit,
        parts: SortedMap::from([(P, part)]),
        offsets: Vec::new(),
        since_mono_ms: -5,
        decided_wall_ms: 5,
    };
    LoadedRows {
        txns: vec![
            ("empty".into(), txn(1, 4, TxnState::Empty)),
            ("open".into(), txn(2, 4, open(40, &[P]))),
            ("prepared".into(), txn(3, 0, ended())),
        ],
        pending: vec![
            ("open".into(), OffsetKey { group: "g".into(), part: P }, staged(90)),
            ("empty".into(), OffsetKey { group: "g".into(), part: Q }, staged(91)),
            ("never".into(), OffsetKey { group: "g".into(), part: Q }, staged(92)),
        ],
        pending_markers: vec![(80, decision)],
        ..LoadedRows::default()
    }
}

#[test]
fn rows_become_state() {
    let mut coordinator = CoordinatorState::load(loaded(), &settings(), now(1_000));
    assert_eq!(coordinator.timer_deadline(&CoordinatorTimer::Txn("open".into())), Some(1_500), "timeouts restart");
    assert_eq!(coordinator.timer_deadline(&CoordinatorTimer::Markers(80)), Some(1_000), "the marker is due now");
    assert!(coordinator.is_completing(&"prepared".into()) && !coordinator.is_completing(&"open".into()));
    let gone: Vec<RowKey> = coordinator.rows().changes().map(|(key, _)| key.clone()).collect();
    let pending = |id: &str| RowKey::Pending(id.into(), "g".into(), Q);
    assert_eq!(gone, [pending("empty"), pending("never")], "staged offsets need an open transaction");
    assert!(
        coordinator.is_pending(&OffsetKey { group: "g".into(), part: P })
            && !coordinator.is_pending(&OffsetKey { group: "g".into(), part: Q })
    );
    assert!(coordinator.next_order() > 92, "order numbers are not reused");
}

/// T-821, T-826: two transactions have an offset for one key, and one of them is decided before the restart.
#[test]
fn loading_counts_pending_offsets() {
    let key = OffsetKey { group: GroupId::from("g"), part: P };
    let mut rows = loaded();
    let committed = StoredOffset {
        last_move: Default::default(),
        order: 60,
        position: at(2),
        at_wall_ms: 0,
        expires_wall_ms: None,
    };
    rows.pending_markers[0].1.offsets.push((key.clone(), committed.clone()));
    rows.offsets.push((key.clone(), committed));
    let mut coordinator = CoordinatorState::load(rows, &settings(), now(0));
    assert!(coordinator.is_pending(&key));
    coordinator.set_marker_state(80, P, MarkerState::Synced);
    assert!(coordinator.complete_if_ready(80, now(0)));
    coordinator.commit();
    assert!(coordinator.is_pending(&key), "the open transaction still carries one");
    coordinator.remove_offsets(vec![key.clone()]);
    coordinator.commit();
    assert!(!coordinator.is_pending(&key), "T-824");
    assert!(coordinator.open_transactions().all(|(_, _, ongoing)| ongoing.staged.is_empty()), "T-824");
}

#[test]
fn logs_are_compared_with_the_coordinator() {
    // Each row has the producer id, epoch and partition of a transaction that is open in a log.
    let table: &[(&str, (i64, i16), PartitionId, ReconciledTxn)] = &[
        ("known", (2, 4), P, ReconciledTxn::Known),
        ("registration of a partition lost", (2, 4), Q, ReconciledTxn::Reopened),
        ("registration lost", (1, 4), P, ReconciledTxn::Reopened),
        ("next transaction of a decided id", (3, 0), P, ReconciledTxn::Reopened),
        ("lower epoch", (2, 3), P, ReconciledTxn::Orphan { marker: Producer { id: 2, epoch: 4 } }),
        ("higher epoch", (2, 6), P, ReconciledTxn::Orphan { marker: Producer { id: 2, epoch: 6 } }),
        ("no row", (99, 6), P, ReconciledTxn::Orphan { marker: Producer { id: 99, epoch: 7 } }),
    ];
    for (case, (id, epoch), part, wanted) in table {
        let mut coordinator = CoordinatorState::load(loaded(), &settings(), now(0));
        let producer = Producer { id: *id, epoch: *epoch };
        assert_eq!(coordinator.reconcile(producer, *part, now(7)), *wanted, "{case}");
        coordinator.commit();
        let listed = coordinator
            .open_transactions()
            .any(|(_, txn, ongoing)| txn.producer == producer && ongoing.parts.contains(part));
        assert_eq!(listed, !matches!(wanted, ReconciledTxn::Orphan { .. }), "{case}");
        if *wanted == ReconciledTxn::Reopened {
            assert_eq!(
                coordinator.reconcile(producer, *part, now(7)),
                ReconciledTxn::Known,
                "{case}: twice does no harm"
            );
        }
    }
}

#[test]
fn one_transaction_found_in_two_partitions_is_one() {
    let mut coordinator = CoordinatorState::load(loaded(), &settings(), now(0));
    let producer = Producer { id: 1, epoch: 4 };
    assert_eq!(coordinator.reconcile(producer, P, now(7)), ReconciledTxn::Reopened);
    assert_eq!(coordinator.reconcile(producer, Q, now(7)), ReconciledTxn::Reopened);
    coordinator.commit();
    let (_, _, ongoing) = coordinator.open_transactions().find(|(_, txn, _)| txn.producer == producer).unwrap();
    assert_eq!(ongoing.parts.len(), 2);
    assert_eq!(coordinator.timer_deadline(&CoordinatorTimer::Txn("empty".into())), Some(507));
}

#[test]
fn the_first_add_flags_a_partition_as_transactional() {
    let mut bench = Bench::new();
    let a = bench.init("a");
    let id = TransactionalId::from("a");
    let claimed = TxnClaim { id: &id, producer: a };
    let parts = TxnAddition::of_parts([P]);
    let first = bench.coordinator.add_to_txn(claimed, &parts, now(0)).unwrap();
    assert!(first.first_ever == [P] && bench.coordinator.rows().changes().any(|(key, _)| *key == RowKey::Part(P)));
    bench.coordinator.commit();
    let number = first.number;
    let decision_id = bench.decide("a", number, Outcome::Abort).unwrap();
    bench.complete(decision_id);
    let later = bench.coordinator.add_to_txn(claimed, &parts, now(0)).unwrap();
    assert!(later.first_ever.is_empty() && later.number > number);
}

/// The only marker of the first decision is deferred, and the id has begun another transaction.
#[test]
fn a_superseded_decision_blocks_no_offset_after_a_restart() {
    let mut bench = Bench::new();
    let a = bench.init("a");
    let one = bench.add("a", a, &[P, Q], &["g"]);
    bench.stage("a", a, "g", (Q, 7));
    let first = bench.decide("a", one, Outcome::Commit).unwrap();
    bench.coordinator.set_marker_state(first, Q, MarkerState::Synced);
    bench.coordinator.set_marker_state(first, P, MarkerState::Parked);
    assert!(bench.coordinator.complete_if_ready(first, now(10_000)));
    bench.coordinator.commit();
    assert!(!bench.is_unstable("g", Q));
    bench.ms = 10_000;
    let two = bench.add("a", a, &[P], &[]);
    let second = bench.decide("a", two, Outcome::Abort).unwrap();
    let decision: Vec<_> =
        bench.coordinator.pending_decisions().map(|(decision_id, decision)| (decision_id, decision.clone())).collect();
    let txn = bench.coordinator.txns.get(&TransactionalId::from("a")).unwrap().clone();
    let offsets = bench.coordinator.offsets.iter().map(|(key, value)| (key.clone(), value.clone())).collect();
    let loaded =
        LoadedRows { pending_markers: decision, txns: vec![("a".into(), txn)], offsets, ..LoadedRows::default() };
    let mut again = CoordinatorState::load(loaded, &settings(), now(0));
    for decision_id in [first, second] {
        for part in [P, Q] {
            again.set_marker_state(decision_id, part, MarkerState::Synced);
        }
        again.complete_if_ready(decision_id, now(0));
        again.remove_pending_markers(decision_id);
    }
    again.commit();
    assert_eq!(again.pending_decisions().count(), 0);
    assert_eq!(again.pending_offsets(), 0, "the offset is still pending after all markers");
}
