use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::FetchResponse;
use kafka_protocol::protocol::Decodable;

use oncelog_engine::{TopicId, TopicKey};

use super::{FetchResponseWriter, FetchedPartition, INLINE_BYTES};
use crate::Api;

fn joined(pieces: &[Bytes]) -> Bytes {
    let mut whole = BytesMut::new();
    pieces.iter().for_each(|piece| whole.extend_from_slice(piece));
    whole.freeze()
}

fn served(index: i32, records: usize, aborted: Option<Vec<(i64, i64)>>) -> FetchedPartition {
    FetchedPartition {
        index,
        error_code: 0,
        high_watermark: 100,
        last_stable_offset: 90,
        log_start_offset: 5,
        diverging: None,
        preferred_replica: (index == 4).then_some(2),
        aborted,
        records: Bytes::from(vec![7; records]),
    }
}

fn topics() -> Vec<(String, Vec<FetchedPartition>)> {
    let many = (0..200).map(|at| (at, at * 2)).collect();
    let diverged = FetchedPartition { diverging: Some((3, 50)), ..served(4, 0, None) };
    vec![
        ("a".to_owned(), vec![served(0, 0, None), served(1, INLINE_BYTES, Some(Vec::new())), diverged]),
        ("b".repeat(249), vec![served(0, INLINE_BYTES + 1, Some(vec![(1000, 10), (1, 2)])), served(2, 9, Some(many))]),
        ("c".to_owned(), Vec::new()),
        (
            "d".to_owned(),
            vec![FetchedPartition::refused(3, 1, None), FetchedPartition::refused(9, 3, Some(Vec::new()))],
        ),
        ("e".to_owned(), vec![served(0, 300_000, None)]),
    ]
}

fn key(name: &str, version: i16) -> TopicKey {
    if version >= 13 { TopicKey::Id(TopicId([name.as_bytes()[0]; 16])) } else { TopicKey::Name(name.into()) }
}

/// Returns the partition as a client of this version decodes it.
fn as_read(mut partition: FetchedPartition, version: i16) -> FetchedPartition {
    if version < 5 {
        partition.log_start_offset = -1;
    }
    if version < 11 {
        partition.preferred_replica = None;
    }
    if version < 12 {
        partition.diverging = None;
    }
    partition
}

#[test]
fn the_codec_decodes_every_version() {
    let versions = Api::Fetch.versions();
    for version in versions.lowest..=versions.highest {
        let mut writer = FetchResponseWriter::begin(version, 0, 77, topics().len());
        for (name, partitions) in topics() {
            writer.topic(&key(&name, version), partitions.into_iter());
        }
        let mut body = joined(&writer.end());
        let read = FetchResponse::decode(&mut body, version).unwrap();
        assert!(body.is_empty(), "v{version}: {} bytes too many", body.len());
        let session_id = if version >= 7 { 77 } else { 0 };
        assert_eq!((read.throttle_time_ms, read.error_code, read.session_id), (0, 0, session_id), "v{version}");
        let keys = read.responses.iter().map(|topic| match version {
            13.. => TopicKey::Id(TopicId(topic.topic_id.into_bytes())),
            _ => TopicKey::Name(topic.topic.as_str().into()),
        });
        assert!(keys.eq(topics().iter().map(|(name, _)| key(name, version))), "v{version}");
        for (topic, (_, written)) in read.responses.into_iter().zip(topics()) {
            let read = topic.partitions.into_iter().map(|read| {
                let aborted = |all: Vec<kafka_protocol::messages::fetch_response::AbortedTransaction>| {
                    all.iter().map(|one| (*one.producer_id, one.first_offset)).collect()
                };
                let diverging = (read.diverging_epoch.epoch, read.diverging_epoch.end_offset);
                FetchedPartition {
                    index: read.partition_index,
                    error_code: read.error_code,
                    high_watermark: read.high_watermark,
                    last_stable_offset: read.last_stable_offset,
                    log_start_offset: read.log_start_offset,
                    diverging: (diverging != (-1, -1)).then_some(diverging),
                    preferred_replica: Some(read.preferred_read_replica.0).filter(|node| *node >= 0),
                    aborted: read.aborted_transactions.map(aborted),
                    records: read.records.unwrap(),
                }
            });
            let expected = written.into_iter().map(|partition| as_read(partition, version));
            assert_eq!(read.collect::<Vec<_>>(), expected.collect::<Vec<_>>(), "v{version}");
        }
    }
}

/// F-707: no topics, no session.
#[test]
fn the_codec_decodes_a_top_level_error() {
    for version in 7..=18 {
        let mut body = joined(&FetchResponseWriter::refusal(version, 70));
        let read = FetchResponse::decode(&mut body, version).unwrap();
        assert_eq!((read.error_code, read.session_id, read.responses.len(), body.len()), (70, 0, 0, 0), "v{version}");
    }
}

#[test]
fn records_are_not_copied() {
    let records = Bytes::from(vec![1; INLINE_BYTES + 1]);
    let at = records.as_ptr();
    let mut writer = FetchResponseWriter::begin(12, 0, 0, 1);
    writer.topic(&key("t", 12), [FetchedPartition { records, ..served(0, 0, None) }].into_iter());
    assert!(writer.end().iter().any(|piece| piece.as_ptr() == at));
}
