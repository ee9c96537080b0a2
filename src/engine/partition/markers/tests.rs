use super::*;
use crate::batch::BatchHeader;
use crate::partition::tests::{Sent, give, header, now};
use crate::{Epoch, TransactionalId};

const P: i64 = 1000;

fn sent(epoch: Epoch, sequence: i32, txn: Option<&'static str>) -> BatchHeader {
    header(&Sent { id: P, epoch, sequence, count: 5, txn })
}

/// The partition's contents before the marker arrives.
#[derive(Debug, Clone, Copy)]
enum Known {
    Nothing,
    /// Five plain records of this epoch, at 0.
    Idle(Epoch),
    /// A transaction of this epoch with five records, at 0.
    Open(Epoch),
}

fn partition(known: Known) -> PartitionState {
    let mut partition = PartitionState::new(0, 0);
    match known {
        Known::Nothing => {}
        Known::Idle(epoch) => {
            partition.admit(&sent(epoch, 0, None), None, TxnProtocol::Classic, now(1)).unwrap();
        }
        Known::Open(epoch) => {
            partition.grant(give(epoch, 1));
            partition
                .admit(&sent(epoch, 0, Some("orders")), Some(&"orders".into()), TxnProtocol::Classic, now(1))
                .unwrap();
        }
    }
    partition
}

/// Like `partition`, but without a grant.
fn orphaned(known: Known) -> PartitionState {
    let mut partition = partition(known);
    partition.grants.close(Producer { id: P, epoch: 0 }, Some(1));
    partition
}

/// T-406, every column, and T-407.
#[test]
fn admin() {
    use Known::{Idle, Nothing, Open};
    use TxnProtocol::{Classic, EpochPerTransaction as Own};
    let last = Epoch::MAX;
    let lines = [
        (Classic, Nothing, 0, true),
        (Classic, Idle(5), 4, false),
        (Classic, Idle(5), 5, true),
        (Classic, Idle(5), 6, true),
        (Classic, Open(5), 4, false),
        (Classic, Open(5), 5, true),
        (Classic, Open(5), 6, true),
        (Own, Nothing, 0, true),
        (Own, Idle(5), 4, false),
        (Own, Idle(5), 5, true),
        (Own, Idle(5), 6, true),
        (Own, Open(5), 4, false),
        (Own, Open(5), 5, false),
        (Own, Open(5), 6, true),
        (Own, Open(last), last, true),
        (Own, Open(last), last - 1, false),
    ];
    for (protocol, known, epoch, fits) in lines {
        let line = format!("T-406 {protocol:?} {known:?} marker {epoch}");
        let mut partition = orphaned(known);
        let (before, end) = (partition.snapshot(), partition.log_end());
        let producer = Producer { id: P, epoch };
        let mark = AdminMarker { producer, outcome: Outcome::Abort, coordinator_epoch: 3, protocol };
        let got = partition.apply_admin_marker(&mark, now(2));
        if fits {
            let closes = matches!(known, Open(_)).then_some(0);
            assert_eq!(got.map(|written| (written.offset, written.closes)), Ok((end, closes)), "{line}");
            assert_eq!(partition.log_end(), end + 1, "{line}");
            let earlier = AdminMarker { coordinator_epoch: 2, ..mark };
            let fenced = partition.apply_admin_marker(&earlier, now(3));
            assert_eq!(fenced, Err(Refusal::TransactionCoordinatorFenced), "T-407 after {line}");
            assert!(partition.apply_admin_marker(&mark, now(3)).is_ok(), "T-406: a repeat is written, {line}");
        } else {
            assert_eq!(got, Err(Refusal::InvalidProducerEpoch), "{line}");
            assert_eq!((partition.snapshot(), partition.log_end()), (before, end), "{line}");
        }
    }
}

/// T-846 R: a tool may not end a granted transaction, sealed or not. It may end an orphan of an older epoch.
#[test]
fn admin_and_coordinator() {
    let mark = |epoch| AdminMarker {
        producer: Producer { id: P, epoch },
        outcome: Outcome::Abort,
        coordinator_epoch: 0,
        protocol: TxnProtocol::Classic,
    };
    for sealed in [false, true] {
        let mut partition = partition(Known::Open(5));
        if sealed {
            partition.seal(P, 1);
        }
        let (before, end) = (partition.snapshot(), partition.log_end());
        for (epoch, refusal) in [
            (4, Refusal::InvalidProducerEpoch),
            (5, Refusal::ConcurrentTransactions),
            (6, Refusal::ConcurrentTransactions),
        ] {
            assert_eq!(
                partition.apply_admin_marker(&mark(epoch), now(2)),
                Err(refusal),
                "sealed: {sealed}, marker {epoch}"
            );
        }
        assert_eq!((partition.snapshot(), partition.log_end()), (before, end));
    }
    let mut partition = orphaned(Known::Open(5));
    partition.grant(give(6, 2));
    assert_eq!(partition.apply_admin_marker(&mark(6), now(2)), Err(Refusal::ConcurrentTransactions));
    assert_eq!(partition.apply_admin_marker(&mark(5), now(2)).map(|written| written.closes), Ok(Some(0)));
    assert_eq!(partition.first_unstable(), None);
    let txn = TransactionalId::from("orders");
    assert!(
        partition.admit(&sent(6, 0, Some("orders")), Some(&txn), TxnProtocol::Classic, now(3)).is_ok(),
        "the grant remains"
    );
    assert_eq!(partition.apply_admin_marker(&mark(5), now(4)), Err(Refusal::InvalidProducerEpoch), "T-406");
}

#[derive(Debug, PartialEq)]
enum Effect {
    Closes,
    ClosesNothing,
    Done,
    Fenced,
}

/// Markers from the coordinator (T-405, T-413). Columns: the partition's contents, the marker's epoch, the sealed end,
/// and whether it is a retry.
#[rustfmt::skip]
const COORDINATOR_MARKERS: &[(Known, Epoch, Offset, bool, Effect, &str)] = &[
    (Known::Open(5), 5, 5, false, Effect::Closes, "plain"),
    (Known::Open(5), 6, 5, false, Effect::Closes, "T-404 fence"),
    (Known::Open(5), 5, 5, true, Effect::Closes, "below the sealed end, the marker was lost"),
    (Known::Open(5), 5, 1, true, Effect::Closes, "first offset below the sealed end"),
    (Known::Open(5), 5, 0, true, Effect::Done, "at the sealed end, the next transaction"),
    (Known::Open(5), 5, 0, false, Effect::Done, "a late first try does not end it either"),
    (Known::Open(5), 6, 0, true, Effect::Done, "nor does a fence"),
    (Known::Open(5), 6, Offset::MAX, true, Effect::Closes, "an orphan"),
    (Known::Idle(5), 5, 5, false, Effect::ClosesNothing, "T-405"),
    (Known::Nothing, 5, 0, false, Effect::ClosesNothing, "T-405"),
    (Known::Idle(5), 5, 5, true, Effect::Done, "nothing open"),
    (Known::Idle(5), 6, 5, true, Effect::ClosesNothing, "the fence was lost"),
    (Known::Nothing, 6, 0, true, Effect::ClosesNothing, "the marker was lost"),
    (Known::Open(7), 6, 5, false, Effect::Fenced, "T-413"),
    (Known::Idle(7), 6, 5, true, Effect::Fenced, "T-413"),
];

#[test]
fn coordinator_markers() {
    for (known, epoch, sealed_end, redo, wanted, why) in COORDINATOR_MARKERS {
        let (known, epoch, sealed_end, redo) = (*known, *epoch, *sealed_end, *redo);
        let mut partition = partition(known);
        let (before, end) = (partition.snapshot(), partition.log_end());
        let producer = Producer { id: P, epoch };
        let request =
            MarkerRequest { producer, outcome: Outcome::Abort, coordinator_epoch: 1, sealed_end, txn_no: None, redo };
        let line = format!("{why}: {known:?} {request:?}");
        let came = match partition.apply_marker(&request, now(2)) {
            MarkerStep::Write(written) => {
                assert_eq!((written.offset, partition.log_end()), (end, end + 1), "{line}");
                assert_eq!(partition.first_unstable(), None, "{line}");
                assert_eq!(written.aborted.is_some(), written.closes.is_some(), "{line}: T-505");
                if written.closes.is_some() { Effect::Closes } else { Effect::ClosesNothing }
            }
            MarkerStep::AlreadyDone => Effect::Done,
            MarkerStep::Fenced => Effect::Fenced,
        };
        assert_eq!(came, *wanted, "{line}");
        if matches!(came, Effect::Done | Effect::Fenced) {
            assert_eq!((partition.snapshot(), partition.log_end()), (before, end), "{line}");
        }
    }
}

/// The first transaction's marker is in the log, but its completion was lost. The marker is repeated while a second
/// transaction with the same epoch is open.
#[test]
fn equal_epoch() {
    let mut partition = partition(Known::Open(5));
    partition.seal(P, 1);
    let sealed_end = partition.log_end();
    let producer = Producer { id: P, epoch: 5 };
    let request = MarkerRequest {
        producer,
        outcome: Outcome::Commit,
        coordinator_epoch: 1,
        sealed_end,
        txn_no: Some(1),
        redo: false,
    };
    assert!(matches!(partition.apply_marker(&request, now(2)), MarkerStep::Write(_)));
    partition.grant(give(5, 2));
    partition.admit(&sent(5, 5, Some("orders")), Some(&"orders".into()), TxnProtocol::Classic, now(3)).unwrap();
    let again = MarkerRequest { redo: true, ..request };
    assert_eq!(partition.apply_marker(&again, now(4)), MarkerStep::AlreadyDone);
    assert_eq!(partition.first_unstable(), Some(6));
    assert!(partition.grants.get(P).is_some(), "the second grant remains");
    partition.seal(P, 2);
    let second = MarkerRequest { sealed_end: partition.log_end(), txn_no: Some(2), redo: true, ..request };
    assert!(matches!(
        partition.apply_marker(&second, now(5)),
        MarkerStep::Write(AppendedMarker { closes: Some(6), .. })
    ));
}
