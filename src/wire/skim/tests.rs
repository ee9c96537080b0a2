use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{ProduceRequest, RequestHeader, TopicName};
use kafka_protocol::protocol::{Encodable, HeaderVersion, StrBytes};

use super::{KEPT_BYTES, Malformed, ProduceSkim};

/// A frame with records of these lengths, each partition with a topic of its own; `None` for null.
fn frame(version: i16, lengths: &[Option<usize>]) -> Vec<u8> {
    let topic = |(at, length): (usize, &Option<usize>)| {
        let records = length.map(|length| Bytes::from(vec![0x5a; length]));
        let partition = |index| PartitionProduceData::default().with_index(index).with_records(records.clone());
        let name = TopicName(StrBytes::from_string(format!("topic-{at}")));
        TopicProduceData::default().with_name(name).with_partition_data(vec![partition(0), partition(7)])
    };
    let request = ProduceRequest::default()
        .with_transactional_id(Some(StrBytes::from_static_str("payer").into()))
        .with_acks(-1)
        .with_topic_data(lengths.iter().enumerate().map(topic).collect());
    let header = RequestHeader::default()
        .with_request_api_version(version)
        .with_correlation_id(7)
        .with_client_id(Some(StrBytes::from_static_str("me")));
    let mut frame = BytesMut::new();
    header.encode(&mut frame, ProduceRequest::header_version(version)).unwrap();
    request.encode(&mut frame, version).unwrap();
    frame.to_vec()
}

#[test]
fn only_the_records_are_left_out() {
    let max = 2 * KEPT_BYTES;
    let long = Some(KEPT_BYTES + 1);
    for version in 3..=13 {
        let whole = frame(version, &[Some(1), None, Some(3000), long, Some(200)]);
        let expected = frame(version, &[None, None, None, Some(0), None]);
        for piece in [1, 2, 7, 100, 8192, whole.len()] {
            let mut skim = ProduceSkim::new(version, max);
            whole.chunks(piece).for_each(|piece| skim.take(piece).unwrap());
            assert_eq!(skim.end(), expected, "version {version}, {piece} bytes at a time");
        }
    }
}

#[test]
fn a_malformed_produce_is_refused() {
    let mut skim = ProduceSkim::new(9, 100);
    let names = frame(9, &vec![None; 2000]);
    assert_eq!(skim.take(&names), Err(Malformed::TooManyElements));
    let mut skim = ProduceSkim::new(3, 100);
    assert_eq!(skim.take(&[0xfe; 100]), Err(Malformed::NegativeLength));
}
