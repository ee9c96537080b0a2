use oncelog_engine::batch::build::UnencodedBatch;
use oncelog_engine::batch::check::{self, BatchRules, KeyRequirement, TimestampType};
use oncelog_engine::batch::contents::BatchContents;
use oncelog_engine::batch::samples::{self, TestRecord};
use oncelog_engine::batch::{CodecBudget, RecordsError};

use super::*;

const RULES: BatchRules = BatchRules {
    max_message_bytes: 1 << 20,
    segment_bytes: 1 << 30,
    keys: KeyRequirement::Optional,
    timestamp_type: TimestampType::CreateTime,
    before_max_ms: i64::MAX,
    after_max_ms: 1000,
    now_wall_ms: 1_700_000_000_000,
    produce_version: 9,
};

fn batch(producer: (i64, i16, i32), transactional: bool, values: &[&str]) -> UnencodedBatch {
    let records = values.iter().map(|value| (*value).to_owned().into()).collect();
    UnencodedBatch { producer, transactional, wall_ms: RULES.now_wall_ms, records }
}

fn values(batch: &[u8]) -> Result<Vec<(i64, String)>, RecordsError> {
    let text = |value: Option<&[u8]>| String::from_utf8(value.unwrap_or_default().to_vec()).unwrap();
    BatchContents::of(batch, usize::MAX)?
        .records()
        .map(|record| record.map(|one| (one.offset, text(one.value))))
        .collect()
}

/// The broker's validation accepts the client's batches and decodes the same fields.
#[test]
fn encoded_batches_pass_the_brokers_validation() {
    let long = "x".repeat(70_000);
    for (producer, transactional, values) in [
        ((-1, -1, -1), false, &["a"] as &[&str]),
        ((7, 0, 0), false, &["a", "", "ccc"]),
        ((i64::MAX, i16::MAX, i32::MAX), true, &["ü", &long]),
    ] {
        let mut bytes = batch(producer, transactional, values).encode().unwrap();
        let header = check::check(Some(&bytes), &RULES, &mut { CodecBudget::MAX }).unwrap().unwrap();
        assert_eq!((header.producer_id, header.producer_epoch, header.base_sequence), producer);
        assert_eq!(header.is_transactional(), transactional);
        let (read, whole) = next(&mut bytes).unwrap().unwrap();
        let want: Vec<(i64, String)> = (0..).zip(values.iter().map(|value| (*value).to_owned())).collect();
        assert_eq!((read, self::values(&whole).unwrap()), (header, want));
        assert_eq!(next(&mut bytes), Ok(None), "nothing is left");
    }
}

/// Other producers also write keys, headers, timestamp deltas and null values.
#[test]
fn other_producers_records_are_read() {
    let entries = [
        TestRecord {
            delta_ms: -5,
            key: Some(vec![1; 300]),
            value: Some(b"one".to_vec()),
            headers: vec![("h", Some("v"))],
        },
        TestRecord { delta_ms: i64::MAX, value: None, ..TestRecord::default() },
    ];
    let mut header = samples::header(2);
    header.base_offset = 40;
    let mut bytes = Bytes::from(samples::assemble(&header, &samples::encode(&entries)));
    let (_, whole) = next(&mut bytes).unwrap().unwrap();
    assert_eq!(values(&whole), Ok(vec![(40, "one".to_owned()), (41, String::new())]));
}

#[test]
fn malformed_batches_are_refused() {
    let good = batch((-1, -1, -1), false, &["a", "b"]).encode().unwrap();
    let changed = |at: usize, to: u8| {
        let mut bytes = good.to_vec();
        bytes[at] = to;
        Bytes::from(bytes)
    };
    for (name, mut bytes, want) in [
        ("the rest was cut off", good.slice(..good.len() - 1), Ok(None)),
        ("nothing", Bytes::new(), Ok(None)),
        ("a negative length", changed(8, 0xff), Err("a batch has no length")),
        ("an old format", changed(16, 1), Err("a batch is not of format 2")),
        ("a changed byte", changed(70, 0x7f), Err("a batch has a wrong checksum")),
    ] {
        assert_eq!(next(&mut bytes), want, "{name}");
    }
    let payload = samples::encode(&[TestRecord { value: Some(b"v".to_vec()), ..TestRecord::default() }]);
    let mut bytes = Bytes::from(samples::assemble(&samples::header(i32::MAX), &payload));
    let (_, whole) = next(&mut bytes).unwrap().unwrap();
    assert!(values(&whole).is_err(), "more records are counted than are there");
}
