//! Reads during which the files change after the view was taken.

use std::sync::Arc;

use oncelog_engine::{Offset, PartitionId, Refusal, TopicId};
use oncelog_store::StoreError;
use oncelog_store::disk::Disk;
use oncelog_store::log::{LogRead, ReadMode};

use super::damaged::aborting;
use super::retention::small;
use crate::harness::Harness;
use crate::owners::partition::readable::{ReadFailure, ReadableLog};

impl Harness {
    fn readable(&self, part: PartitionId) -> ReadableLog {
        ReadableLog::of(part, Arc::clone(&self.parts[&part].shared))
    }
}

impl ReadableLog {
    fn refused<T: std::fmt::Debug>(&self, from: Offset, done: Result<T, StoreError>) -> Refusal {
        match self.validate_read(from, done) {
            Err(ReadFailure::Refused(refusal)) => refusal,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn a_read_during_retention_reports_no_damage_t_526() {
    let (mut harness, p) = aborting();
    let then = harness.readable(p);
    let (from, end) = (then.published.log_start, then.published.high_watermark);
    let reader = then.reader().unwrap();
    assert_eq!(reader.aborted(from, end, ReadMode::Block).unwrap().unwrap().len(), 8);
    // A reader has looked up the first segment, and finds its files gone when it comes to them.
    let dir = harness.log_dir(p);
    for name in harness.disk.list(&dir).unwrap().iter().filter(|name| name.starts_with("00000000000000000000.")) {
        harness.disk.remove(&dir.join(name)).unwrap();
    }
    let aborted = || reader.aborted(from, end, ReadMode::Block);
    let first = aborted();
    assert!(matches!(first, Err(StoreError::Damaged(_))), "the index is gone: {first:?}");
    let second = aborted();
    assert!(
        matches!(then.validate_read(from, first), Err(ReadFailure::Failed(_))),
        "the new log start is not published yet"
    );
    assert_eq!(harness.delete_records(p, end - 1), Ok(end - 1));
    assert_eq!(then.refused(from, second), Refusal::OffsetOutOfRange);
    let here: Result<(), _> = Err(StoreError::damaged("bits".to_owned()));
    assert!(
        matches!(then.validate_read(end - 1, here), Err(ReadFailure::Failed(_))),
        "a missing file above the log start"
    );
}

#[test]
fn a_reader_of_a_deleted_topic_sees_nothing_of_its_successor() {
    let mut harness = Harness::new(small());
    let p = harness.topic("t", 1)[0];
    for value in ["a", "b", "c", "d"] {
        assert!(harness.plain(value, p).is_ok());
    }
    harness.close(p);
    harness.load(p);
    let then = harness.readable(p);
    harness.delete("t");
    let successor = harness.topic_as(TopicId([7; 16]), "t", 1)[0];
    for value in ["A", "B", "C", "D"] {
        assert!(harness.plain(value, successor).is_ok());
    }
    let request = LogRead {
        from: 0,
        limit: then.published.high_watermark,
        max_bytes: 10_000,
        at_least_one: true,
        memory_bytes: usize::MAX,
        mode: ReadMode::Block,
    };
    let read = then.reader().unwrap().read(&request);
    assert!(format!("{read:?}").contains("has leader epoch"), "the directory is reused: {read:?}");
    assert_eq!(then.refused(0, read), Refusal::UnknownTopicOrPartition);
}
