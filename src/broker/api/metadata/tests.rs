use oncelog_engine::catalog::ReplicaBrokers;
use oncelog_engine::catalog::{Topic, TopicSettings};
use oncelog_engine::{PartitionId, TopicId, TopicName};

use super::{Placement, RequestedTopic, TopicSelection, describe_topic, select_topics};
use bytes::BytesMut;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{BrokerId, MetadataRequest, MetadataResponse};
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};

fn request(names: Option<&[&'static str]>) -> MetadataRequest {
    let topic =
        |name: &&'static str| MetadataRequestTopic::default().with_name(Some(StrBytes::from_static_str(name).into()));
    MetadataRequest::default().with_topics(names.map(|names| names.iter().map(topic).collect()))
}

#[test]
fn which_topics() {
    let check = |rule: &str, version, names: Option<&[&'static str]>, expected: Option<&[&'static str]>| {
        let requested = |name: &&'static str| RequestedTopic::Name(StrBytes::from_static_str(name));
        let expected =
            expected.map_or(TopicSelection::All, |names| TopicSelection::Listed(names.iter().map(requested).collect()));
        assert_eq!(select_topics(&request(names), version), expected, "{rule}, version {version}");
    };
    check("M-204", 0, Some(&[]), None);
    for version in 1..=13 {
        check("M-204", version, Some(&[]), Some(&[]));
        check("M-204", version, None, None);
        check("M-207", version, Some(&["b", "a", "b", "", "b"]), Some(&["b", "a", ""]));
    }
}

/// M-205: an id takes precedence over a name, and versions 10 and 11 refuse it.
#[test]
fn by_id() {
    let id = uuid::Uuid::from_u128(7);
    let topic = |id, name: Option<&'static str>| {
        MetadataRequestTopic::default()
            .with_topic_id(id)
            .with_name(name.map(|name| StrBytes::from_static_str(name).into()))
    };
    let topics = vec![topic(id, None), topic(id, Some("a")), topic(uuid::Uuid::nil(), None)];
    let request = MetadataRequest::default().with_topics(Some(topics));
    let requested = vec![RequestedTopic::Id(TopicId(id.into_bytes())), RequestedTopic::Neither];
    for version in 10..=13 {
        let expected = if version < 12 { TopicSelection::Invalid } else { TopicSelection::Listed(requested.clone()) };
        assert_eq!(select_topics(&request, version), expected, "version {version}");
    }
}

/// M-208, C-113: the codec omits the fields that a version lacks, instead of failing.
#[test]
fn a_topic_is_complete_in_every_version() {
    let topic = Topic {
        id: TopicId([7; 16]),
        name: TopicName::from("orders"),
        parts: vec![PartitionId(4), PartitionId(5)],
        settings: TopicSettings::default(),
        raised_epoch: None,
        declared: None,
        replicas: None,
    };
    let brokers = ReplicaBrokers { leader: 1, registered: [1, 2].into_iter().collect(), are_all_replicas: false };
    let placement = Placement { brokers, serving: vec![BrokerId(1)], incarnation: 3 };
    let response = MetadataResponse::default().with_topics(vec![describe_topic(&topic, &placement)]);
    for version in 0..=13 {
        let mut bytes = BytesMut::new();
        response.encode(&mut bytes, version).unwrap();
        let decoded = MetadataResponse::decode(&mut bytes.freeze(), version).unwrap();
        let partitions = &decoded.topics[0].partitions;
        assert_eq!(partitions.len(), 2, "version {version}");
        assert_eq!(partitions[1].partition_index, 1);
        assert_eq!(partitions[1].leader_epoch, if version >= 7 { 3 } else { -1 }, "version {version}");
        assert_eq!((partitions[1].leader_id, &partitions[1].isr_nodes), (BrokerId(1), &vec![BrokerId(1)]));
    }
}
