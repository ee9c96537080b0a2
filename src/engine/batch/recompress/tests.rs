use super::*;
use crate::batch::check::{BatchRules, KeyRequirement, TimestampType, check};
use crate::batch::samples::{self, TestRecord};

const ALL: [CompressionType; 8] = [
    CompressionType::Uncompressed,
    CompressionType::Gzip(None),
    CompressionType::Gzip(Some(9)),
    CompressionType::Snappy,
    CompressionType::Lz4,
    CompressionType::Zstd(3),
    CompressionType::Zstd(-5),
    CompressionType::Zstd(22),
];

const RULES: BatchRules = BatchRules {
    max_message_bytes: 1 << 20,
    segment_bytes: 1 << 30,
    keys: KeyRequirement::Optional,
    timestamp_type: TimestampType::CreateTime,
    before_max_ms: i64::MAX,
    after_max_ms: i64::MAX,
    now_wall_ms: 1_700_000_000_000,
    produce_version: 9,
};

/// Returns varied records that are larger than one block of any codec.
fn payload() -> Vec<u8> {
    let entry =
        |index: usize| TestRecord { value: Some(index.to_string().repeat(200).into_bytes()), ..TestRecord::default() };
    samples::encode(&(0..300).map(entry).collect::<Vec<_>>())
}

/// Returns a transactional batch with a codec of `samples::compress`.
fn batch(codec: i16) -> Vec<u8> {
    let header = BatchHeader {
        attributes: 0x10 | samples::attributes(codec),
        producer_id: 7,
        producer_epoch: 3,
        base_sequence: 99,
        ..samples::header(300)
    };
    samples::assemble(&header, &samples::compress(codec, &payload()))
}

fn decompressed(batch: &[u8]) -> Vec<u8> {
    let header = BatchHeader::read(batch).unwrap();
    let mut all = Vec::new();
    if header.codec() == 0 {
        return batch[HEADER_BYTES..].to_vec();
    }
    let mut source = Decompressed::new(header.codec(), &batch[HEADER_BYTES..], CodecBudget::MAX).unwrap();
    while let Some(piece) = source.piece().unwrap() {
        all.extend_from_slice(piece);
    }
    all
}

/// T-344: the records are unchanged, and only the codec, length and checksum differ in the header.
#[test]
fn every_codec_into_every_other() {
    for codec in [0, 1, 2, 3, 4, 5, 22] {
        for compression in ALL {
            let name = format!("{codec} as {compression:?}");
            let sent = batch(codec);
            let RecompressedBatch::Batch(stored) = recompress(&sent, compression, 1 << 20, CodecBudget::MAX).unwrap()
            else {
                panic!("{name}: too large")
            };
            let (before, after) = (BatchHeader::read(&sent).unwrap(), BatchHeader::read(&stored).unwrap());
            let Some(wanted) = compression.instead_of(before.codec()) else {
                assert_eq!(stored, sent, "{name}: it stays as it is");
                continue;
            };
            let (batch_length, crc) = (i32::try_from(stored.len() - 12).unwrap(), checksum(&stored));
            let expected = BatchHeader { attributes: 0x10 | wanted, batch_length, crc, ..before };
            assert_eq!(after, expected, "{name}");
            assert_eq!(decompressed(&stored), payload(), "{name}");
            assert_eq!(check(Some(&stored), &RULES, &mut { CodecBudget::MAX }), Ok(Some(after)), "{name}");
        }
    }
}

/// T-341.
#[test]
fn the_size_limit_is_enforced() {
    for compression in ALL {
        let sent = batch(if compression == CompressionType::Uncompressed { 4 } else { 0 });
        let RecompressedBatch::Batch(stored) = recompress(&sent, compression, 1 << 20, CodecBudget::MAX).unwrap()
        else {
            panic!()
        };
        let fits = recompress(&sent, compression, stored.len(), CodecBudget::MAX);
        assert_eq!(fits, Ok(RecompressedBatch::Batch(stored.clone())), "{compression:?}");
        let larger = recompress(&sent, compression, stored.len() - 1, CodecBudget::MAX);
        assert_eq!(larger, Ok(RecompressedBatch::TooLarge), "{compression:?}");
    }
    let budget = CodecBudget { output_bytes: 1000, ..CodecBudget::MAX };
    assert_eq!(recompress(&batch(1), CompressionType::Snappy, 1 << 20, budget), Err(RecordsError::OverBudget));
}
