//! WriteTxnMarkers from an admin tool (T-840, T-846 R).

use super::*;
use crate::Refusal;
use crate::coordinator::admin_markers::AdminMarkerAction;
use crate::partition::{AdminMarker, TxnProtocol};
use crate::txn::end::after_failure;

fn check(bench: &Bench, producer: Producer, outcome: Outcome, part: PartitionId) -> Result<AdminMarkerAction, Refusal> {
    let marker = AdminMarker { producer, outcome, coordinator_epoch: 0, protocol: TxnProtocol::Classic };
    bench.coordinator.check_admin_marker(&marker, part)
}

fn abort(bench: &Bench, producer: Producer, part: PartitionId) -> Result<AdminMarkerAction, Refusal> {
    check(bench, producer, Outcome::Abort, part)
}

fn under(producer: Producer, epoch: i16) -> Producer {
    Producer { epoch, ..producer }
}

const PARTITION_ONLY: Result<AdminMarkerAction, Refusal> = Ok(AdminMarkerAction::PartitionOnly);

#[test]
fn an_unknown_transaction_is_left_to_the_partition() {
    let mut bench = Bench::new();
    let a = bench.init("a");
    let idempotent = Producer { id: bench.coordinator.allocate_producer_id(), epoch: 0 };
    bench.coordinator.commit();
    let never = Producer { id: idempotent.id + 1, epoch: 0 };
    for (why, producer, expected) in [
        ("nothing was begun", a, PARTITION_ONLY),
        ("the partition checks T-406", under(a, 0), PARTITION_ONLY),
        ("a producer without an id", idempotent, PARTITION_ONLY),
        ("only partitions know its epoch", under(idempotent, 7), PARTITION_ONLY),
        ("it would fence the owner", under(a, a.epoch + 1), Err(Refusal::InvalidProducerEpoch)),
        ("it would fence the id's future holder", never, Err(Refusal::InvalidProducerIdMapping)),
        ("negative", under(a, -1), Err(Refusal::InvalidRequest)),
        ("negative", Producer { id: -1, epoch: 0 }, Err(Refusal::InvalidRequest)),
    ] {
        assert_eq!(abort(&bench, producer, P), expected, "{why}: {producer:?}");
        let commit = check(&bench, producer, Outcome::Commit, P);
        assert!(commit.is_err(), "only the coordinator's decisions commit: {producer:?}");
    }
}

#[test]
fn an_open_transaction_ends_as_a_whole_or_not_at_all() {
    let mut bench = Bench::new();
    bench.init("a");
    let a = bench.init("a");
    let number = bench.add("a", a, &[P], &["g"]);
    let whole = Ok(AdminMarkerAction::AbortTransaction { id: "a".into(), number });
    assert_eq!(abort(&bench, a, P), whole, "T-846 R");
    assert_eq!(check(&bench, a, Outcome::Commit, P), Err(Refusal::InvalidTxnState), "T-846 R");
    assert_eq!(abort(&bench, a, Q), PARTITION_ONLY, "Q was not added, so a transaction there is hanging (T-847)");
    assert_eq!(abort(&bench, under(a, 0), P), PARTITION_ONLY, "an older epoch is another transaction");
    assert_eq!(abort(&bench, under(a, 2), P), Err(Refusal::InvalidProducerEpoch));
    bench.add("a", a, &[Q], &[]);
    assert_eq!(abort(&bench, a, Q), whole);
}

#[test]
fn an_admin_marker_cannot_override_a_decision() {
    for (decided, expected) in [
        (Outcome::Abort, Ok(AdminMarkerAction::InProgress { id: "a".into() })),
        (Outcome::Commit, Err(Refusal::InvalidTxnState)),
    ] {
        let mut bench = Bench::new();
        bench.init("a");
        let a = bench.init("a");
        let number = bench.add("a", a, &[P, Q], &[]);
        let decision_id = bench.decide("a", number, decided).unwrap();
        let mut stages = vec![MarkerState::Due { at_mono_ms: 0, tries: 0 }, MarkerState::Requested { tries: 0 }];
        stages.push(after_failure(stages[1], 5));
        for stage in stages {
            bench.coordinator.set_marker_state(decision_id, P, stage);
            assert_eq!(abort(&bench, a, P), expected, "{decided:?} {stage:?}");
            assert_eq!(abort(&bench, under(a, 0), P), expected, "{decided:?} {stage:?}");
            let higher =
                if decided == Outcome::Abort { Refusal::InvalidProducerEpoch } else { Refusal::InvalidTxnState };
            assert_eq!(abort(&bench, under(a, 2), P), Err(higher), "{decided:?} {stage:?}");
            assert_eq!(check(&bench, a, Outcome::Commit, P), Err(Refusal::InvalidTxnState));
        }
        for stage in [MarkerState::Parked, MarkerState::Deferred] {
            bench.coordinator.set_marker_state(decision_id, P, stage);
            assert_eq!(abort(&bench, a, P), Err(Refusal::KafkaStorageError), "{decided:?} {stage:?}");
        }
        assert_eq!(abort(&bench, a, Q), expected, "{decided:?}: each partition by itself");
        bench.coordinator.set_marker_state(decision_id, Q, MarkerState::Synced);
        assert_eq!(abort(&bench, a, Q), PARTITION_ONLY, "{decided:?}: the decided marker is already written");
        bench.coordinator.set_marker_state(decision_id, P, MarkerState::Synced);
        assert_eq!(abort(&bench, a, P), PARTITION_ONLY, "{decided:?}");
    }
}

/// The epochs are exhausted, so the transactional id gets a new producer id after the abort.
#[test]
fn pending_markers_are_matched_by_producer_id() {
    let mut bench = Bench::new();
    let mut a = bench.init("a");
    while a.epoch < 32_766 {
        a = bench.init("a");
    }
    let number = bench.add("a", a, &[P], &[]);
    let decision_id =
        bench.decide_with("a", number, Outcome::Abort, EndCause::Timeout, &SortedMap::from([(P, Some(10))])).unwrap();
    assert_eq!(abort(&bench, a, P), Ok(AdminMarkerAction::InProgress { id: "a".into() }));
    bench.complete(decision_id);
    let next = bench.init("a");
    assert_ne!(next.id, a.id);
    assert_eq!(abort(&bench, a, P), PARTITION_ONLY, "T-406: 32767 is there by now");
    bench.add("a", next, &[P], &[]);
    assert_eq!(abort(&bench, a, P), PARTITION_ONLY, "another producer's transaction is not touched by it");
}
