use kafka_protocol::messages::ProducerId;
use kafka_protocol::messages::fetch_response::AbortedTransaction;

use oncelog_engine::Producer;
use oncelog_engine::batch::build::UnencodedBatch;
use oncelog_engine::batch::marker::TxnMarker;
use oncelog_engine::batch::patch;

use super::*;

/// A batch that is appended at the next free offset.
enum Piece {
    /// Values of a producer, within a transaction if it has an id.
    Data(i64, &'static [&'static str]),
    Marker(i64, Outcome),
}

fn log(pieces: &[Piece]) -> Bytes {
    let (mut log, mut offset) = (Vec::new(), 0);
    for piece in pieces {
        match piece {
            Piece::Data(id, values) => {
                let transactional = *id >= 0;
                let records: Vec<_> = values.iter().map(|value| (*value).to_owned().into()).collect();
                let count = i64::try_from(values.len()).unwrap();
                let mut batch = UnencodedBatch { producer: (*id, 0, 0), transactional, wall_ms: 1, records }
                    .encode()
                    .unwrap()
                    .to_vec();
                patch(&mut batch, offset, 0);
                log.extend(batch);
                offset = offset.checked_add(count).unwrap();
            }
            Piece::Marker(id, outcome) => {
                let producer = Producer { id: *id, epoch: 0 };
                let marker = TxnMarker { producer, outcome: *outcome, coordinator_epoch: 0 };
                log.extend(marker::write(&marker, offset, 0, 1, false));
                offset = offset.checked_add(1).unwrap();
            }
        }
    }
    Bytes::from(log)
}

fn visible(pieces: &[Piece], aborted: &[(i64, i64)], isolation: Isolation, from: i64) -> (i64, u64, Vec<String>) {
    let transaction = |(id, first): &(i64, i64)| {
        AbortedTransaction::default().with_producer_id(ProducerId(*id)).with_first_offset(*first)
    };
    let partition = PartitionData::default()
        .with_records(Some(log(pieces)))
        .with_aborted_transactions(Some(aborted.iter().map(transaction).collect()));
    let mut read = PartitionRead {
        part: PartitionName::new("t", 0),
        from,
        next: from,
        end: 0,
        visible: 0,
        batches: Vec::new(),
        hidden: Vec::new(),
    };
    collect_visible(&partition, isolation, &mut read).unwrap();
    (read.next, read.visible, read.values().unwrap().into_iter().map(|(_, value)| value).collect())
}

const COMMITTED: Isolation = Isolation::ReadCommitted;
const ALL: Isolation = Isolation::ReadUncommitted;

/// An aborted transaction is hidden from its first offset to its marker, and all other records are visible (KIP-98).
#[test]
fn aborted_records_and_markers_are_left_out() {
    let log = [
        Piece::Data(1, &["a0", "a1"]),
        Piece::Data(-1, &["plain"]),
        Piece::Data(2, &["b"]),
        Piece::Marker(1, Outcome::Abort),
        Piece::Marker(2, Outcome::Commit),
        Piece::Data(1, &["a2"]),
        Piece::Marker(1, Outcome::Commit),
    ];
    type Line = (Isolation, &'static [(i64, i64)], i64, u64, &'static [&'static str]);
    let lines: &[Line] = &[
        (COMMITTED, &[(1, 0)], 0, 3, &["plain", "b", "a2"]),
        (ALL, &[], 0, 5, &["a0", "a1", "plain", "b", "a2"]),
        (ALL, &[], 1, 4, &["a1", "plain", "b", "a2"]),
        (COMMITTED, &[(1, 0)], 3, 2, &["b", "a2"]),
        (COMMITTED, &[], 6, 1, &["a2"]),
        (COMMITTED, &[(1, 0), (2, 3)], 0, 2, &["plain", "a2"]),
    ];
    for (isolation, aborted, from, count, want) in lines {
        let want = (8, *count, want.iter().map(|value| (*value).to_owned()).collect::<Vec<_>>());
        assert_eq!(visible(&log, aborted, *isolation, *from), want, "{isolation:?} {aborted:?} {from}");
    }
}
