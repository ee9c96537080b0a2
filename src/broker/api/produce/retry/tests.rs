use bytes::Bytes;

use oncelog_engine::batch::BatchHeader;
use oncelog_engine::batch::samples::{assemble, header};
use oncelog_wire::error_codes::{
    INVALID_RECORD, INVALID_TIMESTAMP, KAFKA_STORAGE_ERROR, MESSAGE_TOO_LARGE, NOT_ENOUGH_REPLICAS,
    RECORD_LIST_TOO_LARGE,
};

use super::retried_header;

fn batch(count: i32) -> Vec<u8> {
    assemble(&BatchHeader { producer_id: 7, producer_epoch: 0, base_sequence: 3, ..header(count) }, b"records")
}

fn damaged(at: usize) -> Vec<u8> {
    let mut bytes = batch(2);
    bytes[at] ^= 1;
    bytes
}

#[test]
fn only_batches_that_will_be_retried_are_reported() {
    let lines = [
        ("disk full", batch(1), KAFKA_STORAGE_ERROR, true),
        ("too few replicas", batch(1), NOT_ENOUGH_REPLICAS, true),
        ("too large: it comes in pieces", batch(2), MESSAGE_TOO_LARGE, true),
        ("a single record that is too large", batch(1), MESSAGE_TOO_LARGE, false),
        ("INVALID_RECORD", batch(2), INVALID_RECORD, false),
        ("INVALID_TIMESTAMP", batch(2), INVALID_TIMESTAMP, false),
        ("RECORD_LIST_TOO_LARGE", batch(2), RECORD_LIST_TOO_LARGE, false),
        ("no producer", assemble(&header(2), b"records"), KAFKA_STORAGE_ERROR, false),
        ("another producer's id, by damage", damaged(50), 2, false),
        ("damaged and too large", damaged(62), MESSAGE_TOO_LARGE, false),
        ("cut off", batch(2)[..65].to_vec(), KAFKA_STORAGE_ERROR, false),
        ("nothing", Vec::new(), KAFKA_STORAGE_ERROR, false),
    ];
    for (what, bytes, code, comes) in lines {
        let reported =
            retried_header(Some(&Bytes::from(bytes)), code).map(|header| (header.producer_id, header.base_sequence));
        assert_eq!(reported, comes.then_some((7, 3)), "{what}");
    }
}
