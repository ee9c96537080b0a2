use oncelog_engine::catalog::{Catalog, Topic, TopicSettings};
use oncelog_engine::{PartitionId, TopicId, TopicName};
use oncelog_runtime::messages::TopicKey;
use oncelog_wire::error_codes::UNKNOWN_TOPIC_OR_PARTITION;

use super::{DeleteTarget, error_result, split_invalid, topic_result};
use bytes::BytesMut;
use kafka_protocol::messages::DeleteTopicsResponse;
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};

const A: TopicId = TopicId([1; 16]);
const UNKNOWN_ID: TopicId = TopicId([9; 16]);

fn name(name: &'static str) -> DeleteTarget {
    DeleteTarget::Name(StrBytes::from_static_str(name).into())
}

/// M-231: a repeated topic is not deleted, and each distinct entry for it gets one error.
#[test]
fn repeated_topics() {
    let parts = vec![PartitionId(1)];
    let catalog = Catalog::of([Topic {
        id: A,
        name: TopicName::from("a"),
        parts,
        settings: TopicSettings::default(),
        raised_epoch: None,
        declared: None,
        replicas: None,
    }]);
    let check = |requested: &[DeleteTarget], valid: &[DeleteTarget], refused: &[DeleteTarget]| {
        let (found, error_result) = split_invalid(requested.to_vec(), &catalog);
        assert_eq!(found.iter().map(|(_, named)| named.clone()).collect::<Vec<_>>(), valid, "{requested:?}");
        assert_eq!(error_result.into_keys().collect::<Vec<_>>(), refused, "{requested:?}");
    };
    let badly = || DeleteTarget::Invalid(None, TopicId([0; 16]));
    check(&[], &[], &[]);
    check(&[name("b"), name("a")], &[name("b"), name("a")], &[]);
    check(&[name("b"), name("a"), name("b"), name("c"), name("b")], &[name("a"), name("c")], &[name("b")]);
    check(&[name("b"), name("a"), name("a"), name("b")], &[], &[name("a"), name("b")]);
    check(&[DeleteTarget::Id(A), name("b")], &[DeleteTarget::Id(A), name("b")], &[]);
    check(&[DeleteTarget::Id(A), name("a")], &[], &[name("a"), DeleteTarget::Id(A)]);
    check(
        &[DeleteTarget::Id(UNKNOWN_ID), DeleteTarget::Id(UNKNOWN_ID), DeleteTarget::Id(A)],
        &[DeleteTarget::Id(A)],
        &[DeleteTarget::Id(UNKNOWN_ID)],
    );
    check(&[badly(), badly(), name("a")], &[name("a")], &[badly()]);
    let (found, _) = split_invalid(vec![DeleteTarget::Id(A), name("b")], &catalog);
    let keys: Vec<TopicKey> = found.into_iter().map(|(key, _)| key).collect();
    assert_eq!(keys, [TopicKey::Id(A), TopicKey::Name(TopicName::from("b"))]);
}

/// C-113: the codec omits the fields that a version lacks, instead of failing.
#[test]
fn the_response_encodes_in_every_version() {
    let orders = Some(StrBytes::from_static_str("orders").into());
    let responses = vec![topic_result(orders.clone(), A), error_result(name("none"), 3, "There is no such topic.")];
    let response = DeleteTopicsResponse::default().with_responses(responses);
    for version in 1..=6 {
        let mut bytes = BytesMut::new();
        response.encode(&mut bytes, version).unwrap();
        let decoded = DeleteTopicsResponse::decode(&mut bytes.freeze(), version).unwrap();
        assert_eq!(decoded.responses[0].name, orders, "version {version}");
        assert_eq!((decoded.responses[0].error_code, decoded.responses[1].error_code), (0, UNKNOWN_TOPIC_OR_PARTITION));
        assert_eq!(decoded.responses[1].error_message.is_some(), version >= 5, "version {version}");
    }
}
