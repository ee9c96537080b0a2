#![expect(clippy::arithmetic_side_effects, reason = "a test may count freely: an overflow fails it")]

use super::*;
use crate::batch::samples::{self, TestRecord};
use crate::batch::{patch, stamp_log_append_time};

fn sample() -> Vec<TestRecord> {
    (0..500)
        .map(|index| TestRecord {
            delta_ms: i64::from(index) * 3 - 100,
            key: (index % 3 != 0).then(|| vec![b'k'; usize::try_from(index).unwrap() % 7]),
            value: (index % 5 != 0).then(|| vec![b'v'; 300]),
            headers: if index % 2 == 0 { vec![("trace", Some("1")), ("none", None)] } else { Vec::new() },
        })
        .collect()
}

fn compressed(codec: i16, payload: &[u8], count: i32) -> Vec<u8> {
    samples::assemble(
        &BatchHeader { attributes: samples::attributes(codec), ..samples::header(count) },
        &samples::compress(codec, payload),
    )
}

/// Every codec gives the same records.
#[test]
fn codecs() {
    let payload = samples::encode(&sample());
    let wanted: Vec<RecordMeta> = sample()
        .iter()
        .enumerate()
        .map(|(index, entry)| RecordMeta {
            offset_delta: i32::try_from(index).unwrap(),
            timestamp: 1_700_000_000_000 + entry.delta_ms,
            key: entry.key.as_ref().map_or(FieldLength::Null, |key| FieldLength::Bytes(key.len())),
            value: entry.value.as_ref().map_or(FieldLength::Null, |value| FieldLength::Bytes(value.len())),
        })
        .collect();
    for codec in 0..=5 {
        let mut bytes = compressed(codec, &payload, 500);
        patch(&mut bytes, 77, 3);
        // Bytes after the batch are ignored.
        bytes.extend_from_slice(&[7; 100]);
        let read: Vec<RecordMeta> = records(&bytes, CodecBudget::MAX).collect::<Result<_, _>>().unwrap();
        assert_eq!(read, wanted, "codec {codec}");
        bytes.truncate(bytes.len() - 100);
        stamp_log_append_time(&mut bytes, &[], 55);
        assert!(
            records(&bytes, CodecBudget::MAX).all(|record| record.unwrap().timestamp == 55),
            "codec {codec}, T-345"
        );
    }
}

/// A large decompressed size costs time up to the budget, but no memory.
#[test]
fn budgets() {
    const VALUE_BYTES: usize = 9 << 20;
    let large = TestRecord { value: Some(vec![0; VALUE_BYTES]), ..TestRecord::default() };
    let payload = samples::encode(&[TestRecord::default(), large]);
    let budget = |output_bytes, window_log| CodecBudget { output_bytes, window_log };
    for (name, codec, budget, is_enough) in [
        ("gzip", 1, budget(10 << 20, 10), true),
        ("gzip, too long", 1, budget(8 << 20, 27), false),
        ("snappy", 2, budget(10 << 20, 24), true),
        ("snappy, too long", 2, budget(8 << 20, 27), false),
        ("snappy, a block too large", 2, budget(10 << 20, 23), false),
        ("snappy of Java, small blocks", 5, budget(10 << 20, 15), true),
        ("lz4", 3, budget(10 << 20, 10), true),
        ("lz4, too long", 3, budget(8 << 20, 27), false),
        ("zstd", 4, budget(10 << 20, 23), true),
        ("zstd, too long", 4, budget(8 << 20, 27), false),
        ("zstd, a window too large", 4, budget(10 << 20, 20), false),
        ("zstd of level 22", 22, budget(10 << 20, 27), true),
        ("zstd of level 22, a window too large", 22, budget(10 << 20, 26), false),
    ] {
        let bytes = compressed(codec, &payload, 2);
        let value = |read: &Result<RecordMeta, RecordsError>| read.map(|record| record.value);
        let wanted = if is_enough { Ok(FieldLength::Bytes(VALUE_BYTES)) } else { Err(RecordsError::OverBudget) };
        assert_eq!(records(&bytes, budget).last().as_ref().map(value), Some(wanted), "{name}");
    }
    // A block of snappy that claims four gigabytes.
    let oversized =
        samples::assemble(&BatchHeader { attributes: 2, ..samples::header(1) }, &[0xff, 0xff, 0xff, 0xff, 0x0f, 0, 0]);
    assert_eq!(records(&oversized, CodecBudget::MAX).last(), Some(Err(RecordsError::Compression)));
}

#[rustfmt::skip]
const BROKEN: &[(&str, i16, &[u8], RecordsError)] = &[
    ("no bytes", 0, &[], RecordsError::Record),
    ("negative size", 0, &[1], RecordsError::Record),
    ("size too small", 0, &[10, 0, 0, 0, 1, 1, 0], RecordsError::Record),
    ("size too large", 0, &[14, 0, 0, 0, 1, 1, 0], RecordsError::Record),
    ("key of -2", 0, &[12, 0, 0, 0, 3, 1, 0], RecordsError::Record),
    ("negative headers", 0, &[12, 0, 0, 0, 1, 1, 1], RecordsError::Record),
    ("header name null", 0, &[16, 0, 0, 0, 1, 1, 2, 1, 1], RecordsError::Record),
    ("endless number", 0, &[0xff; 12], RecordsError::Record),
    ("codec 5", 5, &[1], RecordsError::UnknownCodec),
    ("no gzip", 1, &[1; 40], RecordsError::Compression),
    ("no snappy", 2, &[40, 1, 1], RecordsError::Compression),
    ("no lz4", 3, &[1; 40], RecordsError::Compression),
    ("no zstd", 4, &[1; 40], RecordsError::Compression),
];

#[test]
fn broken() {
    let batch =
        |codec, payload: &[u8]| samples::assemble(&BatchHeader { attributes: codec, ..samples::header(1) }, payload);
    for (name, codec, payload, wanted) in BROKEN {
        assert_eq!(
            records(&batch(*codec, payload), CodecBudget::MAX).collect::<Vec<_>>(),
            vec![Err(*wanted)],
            "{name}"
        );
    }
    assert!(
        records(&batch(0, &[12, 0, 0, 0, 1, 1, 0]), CodecBudget::MAX).all(|record| record.is_ok()),
        "the smallest record"
    );
    assert_eq!(records(&[0; 60], CodecBudget::MAX).count(), 0);
}

proptest::proptest! {
    /// Malformed input causes at most an error with every codec.
    #[test]
    fn hostile(codec in 0_i16..=5, at in proptest::collection::vec((0_usize..4000, 0_u8..), 1..6)) {
        let payload = samples::encode(&sample());
        let mut bytes = compressed(codec, &payload, 500);
        for (target, value) in at {
            let length = bytes.len() - HEADER_BYTES;
            bytes[HEADER_BYTES + target % length] = value;
        }
        proptest::prop_assert!(records(&bytes, CodecBudget::MAX).count() <= 500);
    }
}
