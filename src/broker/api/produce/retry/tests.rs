use bytes::Bytes;

use oncelog_engine::batch::Header;
use oncelog_engine::batch::samples::{assemble, header};

use super::retried_header;

const TOO_LARGE: i16 = 10;

fn batch(count: i32) -> Vec<u8> {
    assemble(&Header { producer_id: 7, producer_epoch: 0, base_sequence: 3, ..header(count) }, b"records")
}

fn damaged(at: usize) -> Vec<u8> {
    let mut bytes = batch(2);
    bytes[at] ^= 1;
    bytes
}

#[test]
fn only_batches_that_will_be_retried_are_reported() {
    let lines = [
        ("disk full", batch(1), 56, true),
        ("too few replicas", batch(1), 19, true),
        ("too large: it comes in pieces", batch(2), TOO_LARGE, true),
        ("a single record that is too large", batch(1), TOO_LARGE, false),
        ("INVALID_RECORD", batch(2), 87, false),
        ("INVALID_TIMESTAMP", batch(2), 32, false),
        ("RECORD_LIST_TOO_LARGE", batch(2), 18, false),
        ("no producer", assemble(&header(2), b"records"), 56, false),
        ("another producer's id, by damage", damaged(50), 2, false),
        ("damaged and too large", damaged(62), TOO_LARGE, false),
        ("cut off", batch(2)[..65].to_vec(), 56, false),
        ("nothing", Vec::new(), 56, false),
    ];
    for (what, bytes, code, comes) in lines {
        let reported =
            retried_header(Some(&Bytes::from(bytes)), code).map(|header| (header.producer_id, header.base_sequence));
        assert_eq!(reported, comes.then_some((7, 3)), "{what}");
    }
}
