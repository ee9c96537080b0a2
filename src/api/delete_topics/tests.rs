use super::{DeleteTarget, no, shown, sort_out};
use crate::engine::catalog::{Catalog, Topic, TopicSettings};
use crate::engine::{PartitionId, TopicId, TopicName};
use crate::runtime::messages::TopicKey;
use bytes::BytesMut;
use kafka_protocol::messages::DeleteTopicsResponse;
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};

const A: TopicId = TopicId([1; 16]);
const NOBODY: TopicId = TopicId([9; 16]);

fn name(name: &'static str) -> DeleteTarget {
    DeleteTarget::Name(StrBytes::from_static_str(name).into())
}

/// M-231: a topic that stands there twice is deleted not even once, and each way to name it is answered once.
#[test]
fn repeated_topics() {
    let parts = vec![PartitionId(1)];
    let catalog = Catalog::of([Topic { id: A, name: TopicName::from("a"), parts, settings: TopicSettings::default() }]);
    let check = |asked: &[DeleteTarget], once: &[DeleteTarget], refused: &[DeleteTarget]| {
        let (found, no) = sort_out(asked.to_vec(), &catalog);
        assert_eq!(found.iter().map(|(_, named)| named.clone()).collect::<Vec<_>>(), once, "{asked:?}");
        assert_eq!(no.into_keys().collect::<Vec<_>>(), refused, "{asked:?}");
    };
    let badly = || DeleteTarget::Invalid(None, TopicId([0; 16]));
    check(&[], &[], &[]);
    check(&[name("b"), name("a")], &[name("b"), name("a")], &[]);
    check(&[name("b"), name("a"), name("b"), name("c"), name("b")], &[name("a"), name("c")], &[name("b")]);
    check(&[name("b"), name("a"), name("a"), name("b")], &[], &[name("a"), name("b")]);
    check(&[DeleteTarget::Id(A), name("b")], &[DeleteTarget::Id(A), name("b")], &[]);
    check(&[DeleteTarget::Id(A), name("a")], &[], &[name("a"), DeleteTarget::Id(A)]);
    check(
        &[DeleteTarget::Id(NOBODY), DeleteTarget::Id(NOBODY), DeleteTarget::Id(A)],
        &[DeleteTarget::Id(A)],
        &[DeleteTarget::Id(NOBODY)],
    );
    check(&[badly(), badly(), name("a")], &[name("a")], &[badly()]);
    let (found, _) = sort_out(vec![DeleteTarget::Id(A), name("b")], &catalog);
    let keys: Vec<TopicKey> = found.into_iter().map(|(key, _)| key).collect();
    assert_eq!(keys, [TopicKey::Id(A), TopicKey::Name(TopicName::from("b"))]);
}

/// C-113: what a version has no field for is left out, not refused by the codec.
#[test]
fn answers_in_every_version() {
    let orders = Some(StrBytes::from_static_str("orders").into());
    let responses = vec![shown(orders.clone(), A), no(name("none"), 3, "There is no such topic.")];
    let response = DeleteTopicsResponse::default().with_responses(responses);
    for version in 1..=6 {
        let mut bytes = BytesMut::new();
        response.encode(&mut bytes, version).unwrap();
        let decoded = DeleteTopicsResponse::decode(&mut bytes.freeze(), version).unwrap();
        assert_eq!(decoded.responses[0].name, orders, "version {version}");
        assert_eq!((decoded.responses[0].error_code, decoded.responses[1].error_code), (0, 3));
        assert_eq!(decoded.responses[1].error_message.is_some(), version >= 5, "version {version}");
    }
}
