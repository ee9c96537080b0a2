use oncelog_engine::batch::build::{self, UnencodedRecord};
use oncelog_engine::batch::marker::{self, TxnMarker};
use oncelog_engine::batch::patch;
use oncelog_engine::batch::remains::gap;
use oncelog_engine::{Outcome, Producer};

use super::Difference::{In, OnlyIn};
use super::*;

const END: Offset = 10;

fn read(bytes: Vec<u8>) -> Batch {
    (BatchHeader::read(&bytes).unwrap(), bytes.into())
}

/// A batch with a record at each of these offsets, after `change` has seen it.
fn changed(offsets: Range<Offset>, change: impl FnOnce(&mut build::UnencodedBatch)) -> Batch {
    let records = offsets.clone().map(|offset| UnencodedRecord::from(format!("value {offset}"))).collect();
    let mut batch = build::UnencodedBatch { producer: (7, 0, 0), transactional: true, wall_ms: 1_000, records };
    change(&mut batch);
    let mut bytes = batch.encode().unwrap().to_vec();
    patch(&mut bytes, offsets.start, 0);
    read(bytes)
}

fn whole(offsets: Range<Offset>) -> Batch {
    changed(offsets, |_| {})
}

fn ended(offset: Offset, outcome: Outcome) -> Batch {
    let marker = TxnMarker { producer: Producer { id: 7, epoch: 0 }, outcome, coordinator_epoch: 0 };
    read(marker::write(&marker, offset, 0, 1_000, false).to_vec())
}

/// Feeds one batch at a time, as the least that a side may deliver.
fn compared(source: &[Batch], copy: &[Batch], from: Offset, compacted_end: Offset) -> Comparison {
    let mut comparison = Comparison::new(from..END, compacted_end);
    while let Some(side) = comparison.advance().unwrap() {
        let all = if side == Side::Source { source } else { copy };
        let next = all.iter().find(|(header, _)| header.next_offset() > comparison.at());
        let known_end = next.map_or(END, |(header, _)| header.next_offset());
        comparison.feed(side, next.into_iter().cloned().collect(), known_end);
    }
    comparison
}

#[test]
fn every_part_of_a_record_is_compared() {
    type Change = fn(&mut build::UnencodedBatch);
    let source = [whole(0..4), whole(4..6), ended(6, Outcome::Commit)];
    let cases: [(Change, &[(Offset, Difference)]); 8] = [
        (|_| {}, &[]),
        (|it| it.records[1].key = Some(Vec::new()), &[(5, In("its key"))]),
        (|it| it.records[0].value = None, &[(4, In("its value"))]),
        (|it| it.records[1].headers.push((b"a".to_vec(), None)), &[(5, In("its headers"))]),
        (|it| it.records[0].timestamp_ms = Some(999), &[(4, In("its timestamp"))]),
        (|it| it.producer.1 = 1, &[(4, In("its producer")), (5, In("its producer"))]),
        (|it| it.transactional = false, &[4, 5].map(|at| (at, In("being part of a transaction")))),
        (|it| drop(it.records.pop()), &[(5, OnlyIn(Side::Source))]),
    ];
    for (change, expected) in cases {
        let comparison = compared(&source, &[whole(0..4), changed(4..6, change), ended(6, Outcome::Commit)], 0, 0);
        assert_eq!(comparison.differences, expected);
        assert_eq!(comparison.same, 6 - expected.len() as u64, "{expected:?}");
    }
    let aborted = compared(&source, &[whole(0..4), whole(4..6), ended(6, Outcome::Abort)], 0, 0);
    assert_eq!(aborted.differences, [(6, In("its outcome"))]);
}

#[test]
fn the_bounds_of_batches_and_empty_ones_do_not_matter() {
    let source = [whole(0..5), whole(8..10)];
    let copy = [whole(0..2), whole(2..5), read(gap(&(5..8), 0, -1)), whole(8..10)];
    for (from, same) in [(0, 7), (3, 4), (9, 1), (END, 0)] {
        for comparison in [compared(&source, &copy, from, 0), compared(&copy, &source, from, 0)] {
            assert_eq!(comparison.differences, [], "from {from}");
            assert_eq!(comparison.same, same, "from {from}");
        }
    }
}

#[test]
fn only_the_source_may_have_compacted_and_only_the_first_differences_are_named() {
    let (all, few) = ([whole(0..10)], [whole(7..9)]);
    let first = |side| (0..5).map(|offset| (offset, OnlyIn(side))).collect::<Vec<_>>();
    assert_eq!(compared(&few, &all, 0, 0).differences, first(Side::Copy));
    assert_eq!(compared(&all, &few, 0, END).differences, first(Side::Source));
    let compacted = compared(&few, &all, 0, END);
    assert_eq!(compacted.differences, []);
    assert_eq!([compacted.same, compacted.compacted], [2, 8]);
}
