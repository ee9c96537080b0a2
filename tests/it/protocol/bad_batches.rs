//! Malformed batches. Each is refused with the right error code, without affecting the rest of its request.

use std::io::Write;
use std::net::SocketAddr;

use bytes::Bytes;
use kafka_protocol::messages::ProduceRequest;
use kafka_protocol::messages::produce_request::PartitionProduceData;
use oncelog_test_support::error_codes::{CORRUPT_MESSAGE, INVALID_RECORD, UNSUPPORTED_COMPRESSION_TYPE};

use crate::broker::TestBroker;
use crate::raw::Client;
use crate::raw::batch::{Batch, Codec, Pid, put_varint, seal};
use crate::raw::data::{Isolation, produce_request};

const ANYONE: Pid = Pid { id: 7_000, epoch: 0 };

/// Modifies a valid batch and recomputes its checksum.
fn sealed(change: impl Fn(&mut Vec<u8>)) -> Vec<u8> {
    let mut bytes = Batch::plain(3).bytes();
    change(&mut bytes);
    seal(&mut bytes);
    bytes
}

/// Modifies a valid batch and keeps its old checksum.
fn unsealed(change: impl Fn(&mut Vec<u8>)) -> Vec<u8> {
    let mut bytes = Batch::plain(3).bytes();
    change(&mut bytes);
    bytes
}

/// Wraps these bytes in a batch whose header claims this codec and three records.
fn packed(codec: Codec, payload: &[u8]) -> Vec<u8> {
    let mut bytes = Batch::plain(3).compressed(codec).bytes();
    bytes.truncate(61);
    bytes.extend_from_slice(payload);
    let length = i32::try_from(bytes.len() - 12).unwrap();
    bytes[8..12].copy_from_slice(&length.to_be_bytes());
    seal(&mut bytes);
    bytes
}

/// Produces `bad` to one partition and a valid batch to another in one request. Returns both error codes.
fn produce_both(client: &mut Client, version: i16, bad: Option<Vec<u8>>) -> (i16, i16) {
    let request: ProduceRequest = produce_request("t", 0, None, Vec::new());
    let mut topic = request.topic_data[0].clone();
    topic.partition_data[0].records = bad.map(Bytes::from);
    let good = PartitionProduceData::default().with_index(1).with_records(Some(Bytes::from(Batch::plain(1).bytes())));
    topic.partition_data.push(good);
    let answer = client.call(version, &request.with_topic_data(vec![topic]));
    let parts = &answer.responses[0].partition_responses;
    let code = |index| parts.iter().find(|part| part.index == index).unwrap().error_code;
    (code(0), code(1))
}

/// C-115, X-97.
#[test]
fn malformed_batches() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 2), 0);
    let mut monster = Vec::new();
    put_varint(&mut monster, i64::from(i32::MAX));
    let rows: Vec<(&str, i16, Option<Vec<u8>>)> = vec![
        ("T-321 null", INVALID_RECORD, None),
        ("T-321 empty", INVALID_RECORD, Some(Vec::new())),
        ("T-321 half a batch", INVALID_RECORD, Some(unsealed(|bytes| bytes.truncate(70)))),
        ("T-322 two batches", INVALID_RECORD, Some([Batch::plain(1).bytes(), Batch::plain(1).bytes()].concat())),
        ("T-323 magic 0", INVALID_RECORD, Some(unsealed(|bytes| bytes[16] = 0))),
        ("T-323 magic 1", INVALID_RECORD, Some(unsealed(|bytes| bytes[16] = 1))),
        ("T-323 magic 3", CORRUPT_MESSAGE, Some(unsealed(|bytes| bytes[16] = 3))),
        ("T-323 magic -1", CORRUPT_MESSAGE, Some(unsealed(|bytes| bytes[16] = 0xff))),
        ("T-323 negative length", CORRUPT_MESSAGE, Some(unsealed(|bytes| bytes[8] = 0x80))),
        ("T-323 no length", CORRUPT_MESSAGE, Some(unsealed(|bytes| bytes[8..12].fill(0)))),
        ("T-330 base offset", INVALID_RECORD, Some(unsealed(|bytes| bytes[7] = 1))),
        ("T-332 checksum", CORRUPT_MESSAGE, Some(unsealed(|bytes| bytes[65] ^= 1))),
        ("T-333 count and delta", INVALID_RECORD, Some(sealed(|bytes| bytes[26] = 9))),
        ("T-333 count 0", INVALID_RECORD, Some(sealed(|bytes| bytes[57..61].fill(0)))),
        (
            "T-333 greatest count",
            INVALID_RECORD,
            Some(sealed(|bytes| bytes[57..61].copy_from_slice(&[0x7f, 0xff, 0xff, 0xff]))),
        ),
        ("T-334 control", INVALID_RECORD, Some(sealed(|bytes| bytes[22] |= 0x20))),
        ("T-335 no sequence", INVALID_RECORD, Some(Batch { sequence: -1, ..Batch::idempotent(ANYONE, 0, 1) }.bytes())),
        ("T-336 a record beyond the batch", INVALID_RECORD, Some(sealed(|bytes| bytes[61] = 0x7e))),
        ("T-336 a record of two gigabytes", INVALID_RECORD, Some(packed(Codec::None, &monster))),
        ("T-336 not what the codec makes", INVALID_RECORD, Some(packed(Codec::Gzip, b"no gzip"))),
        ("T-346 codec 5", INVALID_RECORD, Some(sealed(|bytes| bytes[22] = 5))),
        ("T-346 codec 7", INVALID_RECORD, Some(sealed(|bytes| bytes[22] = 7))),
    ];
    let count = rows.len();
    for (name, code, bytes) in rows {
        assert_eq!(produce_both(&mut client, 9, bytes), (code, 0), "{name}");
    }
    let zstd = Batch::plain(3).compressed(Codec::Zstd).bytes();
    assert_eq!(produce_both(&mut client, 6, Some(zstd)), (UNSUPPORTED_COMPRESSION_TYPE, 0), "T-324");
    assert_eq!(client.read_all("t", 0, Isolation::ReadUncommitted), Vec::<String>::new(), "nothing bad is stored");
    assert_eq!(client.read_all("t", 1, Isolation::ReadUncommitted).len(), count + 1, "everything good is");
    for codec in [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
        assert_eq!(client.produce("t", 0, None, &Batch::plain(3).compressed(codec)).code, 0, "C-110, {codec:?}");
    }
    assert_eq!(client.read_all("t", 0, Isolation::ReadUncommitted).len(), 15, "what is compressed is read again");
}

/// One highly compressible record of zeros. It is built in pieces so that it does not distort memory measurements.
fn bomb(codec: Codec) -> Vec<u8> {
    let payload = match codec {
        Codec::None => front(0),
        Codec::Gzip => {
            let encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
            drain(encoder).finish().unwrap()
        }
        Codec::Lz4 => drain(lz4_flex::frame::FrameEncoder::new(Vec::new())).finish().unwrap(),
        Codec::Zstd => drain(zstd::Encoder::new(Vec::new(), 3).unwrap()).finish().unwrap(),
        // The value is smaller, so that the compressed batch stays within the size limit.
        Codec::Snappy => snappy_zeros(&front(16 << 20), 16 << 20),
    };
    let mut bytes = packed(codec, &payload);
    bytes[23..27].fill(0);
    bytes[57..61].copy_from_slice(&1_i32.to_be_bytes());
    seal(&mut bytes);
    bytes
}

/// Encodes the part of a record before its value. The caller appends the value and a header count of zero.
fn front(value_bytes: u32) -> Vec<u8> {
    let (mut value, mut record) = (Vec::new(), Vec::new());
    put_varint(&mut value, i64::from(value_bytes));
    put_varint(&mut record, i64::from(value_bytes) + i64::try_from(value.len()).unwrap() + 5);
    record.extend([0, 0, 0]);
    put_varint(&mut record, -1);
    [record, value].concat()
}

/// Writes a record with a 65 MiB value to the encoder.
fn drain<W: Write>(mut encoder: W) -> W {
    const VALUE_BYTES: u32 = 65 << 20;
    encoder.write_all(&front(VALUE_BYTES)).unwrap();
    let zeros = vec![0; 64 << 10];
    for _ in 0..VALUE_BYTES / (64 << 10) {
        encoder.write_all(&zeros).unwrap();
    }
    encoder.write_all(&[0]).unwrap();
    encoder
}

/// Encodes `front` and `count + 1` zeros in Snappy format. The output is the length, a literal that ends with a zero,
/// and copies of that zero in runs of 64.
fn snappy_zeros(front: &[u8], count: u32) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut rest = count + 1 + u32::try_from(front.len()).unwrap();
    while rest >= 0x80 {
        bytes.push(u8::try_from(rest & 0x7f).unwrap() | 0x80);
        rest >>= 7;
    }
    bytes.extend([u8::try_from(rest).unwrap(), u8::try_from(front.len()).unwrap() << 2]);
    bytes.extend_from_slice(front);
    bytes.push(0);
    for _ in 0..count / 64 {
        bytes.extend([0xfe, 1, 0]);
    }
    let left = u8::try_from(count % 64).unwrap();
    if left > 0 {
        bytes.extend([((left - 1) << 2) | 2, 1, 0]);
    }
    bytes
}

/// C-116: as in Kafka, batches that expand a thousandfold are stored, even many at once. Malformed ones are refused.
pub(crate) fn bombs(address: SocketAddr) {
    let mut client = Client::connect(address);
    assert_eq!(client.create_topic("t", 2), 0);
    let codecs = [Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];
    for codec in codecs {
        let bytes = bomb(codec);
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    let codes = produce_both(&mut Client::connect(address), 9, Some(bytes.clone()));
                    assert_eq!(codes, (0, 0), "C-116, {codec:?}");
                });
            }
        });
    }
    let chunk = [b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01".as_slice(), &[0xff, 0xff, 0xff, 0xff, 1, 2, 3]].concat();
    assert_eq!(
        produce_both(&mut client, 9, Some(packed(Codec::Snappy, &chunk))).0,
        INVALID_RECORD,
        "C-116: a chunk of length -1"
    );
    assert_eq!(
        produce_both(&mut client, 9, Some(packed(Codec::Zstd, &bomb(Codec::Zstd)[61..]))).0,
        INVALID_RECORD,
        "three records"
    );
    let (code, end, _) = client.list_offsets("t", 0, -1, Isolation::ReadUncommitted);
    assert_eq!((code, end), (0, 4 * i64::try_from(codecs.len()).unwrap()));
}

#[test]
fn snappy_zeros_are_what_they_say() {
    let zeros = snap::raw::Decoder::new().decompress_vec(&snappy_zeros(b"abc", 1000)).unwrap();
    assert_eq!(zeros, [b"abc".as_slice(), &[0; 1001]].concat());
}
