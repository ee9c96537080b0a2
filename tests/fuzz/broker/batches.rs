//! Record batches: checking, decompression, recompression, and what the console and traces read of them.

use oncelog_engine::batch::check::{self, BatchRules, KeyRequirement, TimestampType};
use oncelog_engine::batch::contents::BatchContents;
use oncelog_engine::batch::headers::{HeaderSearch, header_values};
use oncelog_engine::batch::recompress::{CompressionType, RecompressedBatch, recompress};
use oncelog_engine::batch::samples::TestRecord;
use oncelog_engine::batch::{BatchHeader, CodecBudget, HEADER_BYTES, marker, samples};

use super::{Choices, Seeds};

const REACH: CodecBudget = CodecBudget { output_bytes: 64 << 10, window_log: 23 };
const SEARCH: HeaderSearch = HeaderSearch { plain_bytes: 4096, decompressed_bytes: 4096, values: 2, value_bytes: 8 };
const PACKINGS: [CompressionType; 5] = [
    CompressionType::Uncompressed,
    CompressionType::Gzip(Some(1)),
    CompressionType::Snappy,
    CompressionType::Lz4,
    CompressionType::Zstd(1),
];

pub(crate) fn check(input: &[u8]) {
    is_accepted(input);
}

/// The input is four bytes of choices and a batch. The batch's length and checksum are usually corrected, because
/// otherwise no mutation would pass those checks.
fn is_accepted(input: &[u8]) -> bool {
    let mut choices = Choices(input);
    let (wrapping, packing) = (choices.pick(&[0, 1, 2, 3, 4, 5, -1]), choices.pick(&PACKINGS));
    let rules = BatchRules {
        max_message_bytes: 1 << 20,
        segment_bytes: 1 << 20,
        keys: choices.pick(&[KeyRequirement::Optional, KeyRequirement::Needed]),
        timestamp_type: TimestampType::CreateTime,
        before_max_ms: i64::MAX,
        after_max_ms: choices.pick(&[i64::MAX, 1000]),
        now_wall_ms: 1_700_000_000_000,
        produce_version: 9,
    };
    let mut batch = match BatchHeader::read(choices.0) {
        Some(header) if wrapping >= 0 => sealed(header, wrapping, &choices.0[HEADER_BYTES..]),
        _ => choices.0.to_vec(),
    };
    // These also read stored batches, which a disk may have damaged.
    std::hint::black_box(marker::read(&batch));
    let values = header_values(&batch, b"h", &SEARCH);
    assert!(values.len() <= SEARCH.values && values.iter().all(|value| value.len() <= SEARCH.value_bytes));
    let shown = records(&batch);

    let Ok(Some(header)) = check::check(Some(&batch), &rules, &mut { REACH }) else { return false };
    let shown = shown.expect("an accepted batch cannot be read");
    assert!(shown.iter().map(|record| record.offset).eq(0..i64::from(header.count)));
    assert_eq!(header.max_timestamp, shown.iter().map(|record| record.timestamp).fold(-1, i64::max));
    assert!(rules.keys == KeyRequirement::Optional || shown.iter().all(|record| record.fields[0].is_some()));
    batch.truncate(header.size().unwrap());
    check::fix_max_timestamp(&mut batch, &header);
    let Ok(RecompressedBatch::Batch(repacked)) = recompress(&batch, packing, 1 << 20, REACH) else {
        panic!("an accepted batch cannot be recompressed")
    };
    assert_eq!(
        check::check(Some(&repacked), &rules, &mut { CodecBudget::SMALL_WINDOW }),
        Ok(BatchHeader::read(&repacked))
    );
    assert_eq!(records(&repacked), Some(shown));
    true
}

#[derive(Debug, PartialEq)]
struct Record {
    offset: i64,
    timestamp: i64,
    /// Key, value, then the name and value of each header.
    fields: Vec<Option<Vec<u8>>>,
}

fn records(batch: &[u8]) -> Option<Vec<Record>> {
    let most_bytes = 2 * REACH.output_bytes;
    let contents = BatchContents::of(batch, most_bytes).ok()?;
    assert!(contents.size() <= most_bytes);
    let mut records = Vec::new();
    for record in contents.records() {
        let record = record.ok()?;
        let headers = record.headers().flat_map(|(name, value)| [Some(name), value]);
        let fields = [record.key, record.value].into_iter().chain(headers).map(|field| field.map(Vec::from)).collect();
        records.push(Record { offset: record.offset, timestamp: record.timestamp, fields });
    }
    Some(records)
}

fn sealed(mut header: BatchHeader, codec: i16, payload: &[u8]) -> Vec<u8> {
    header.attributes |= samples::attributes(codec);
    samples::assemble(&header, &samples::compress(codec, payload))
}

pub(crate) fn payload(count: i32) -> Vec<u8> {
    let entry = |delta_ms| TestRecord {
        delta_ms,
        key: (delta_ms != 1).then(|| b"key".to_vec()),
        value: (delta_ms != 2).then(|| vec![b'v'; 20]),
        headers: vec![("h", Some("1")), ("n", None)],
    };
    samples::encode(&(0..i64::from(count)).map(entry).collect::<Vec<_>>())
}

pub(crate) fn sample(codec: i16, count: i32) -> Vec<u8> {
    sealed(samples::header(count), codec, &payload(count))
}

/// Each codec has two kinds of seed. Mutations change the compressed bytes of one and the records of the other.
pub(crate) fn seeds() -> Seeds {
    let mut seeds = Vec::new();
    for (codec, count) in (0..=5).flat_map(|codec| [(codec, 1), (codec, 4)]) {
        seeds.push([vec![0, codec + 1, 0, 0], sample(codec.into(), count)].concat());
        seeds.push([vec![codec, 0, 0, 1], sample(0, count)].concat());
    }
    assert!(seeds.iter().all(|seed| is_accepted(seed)));
    seeds
}
