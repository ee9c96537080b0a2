use oncelog_engine::catalog::{
    BrokerConfigLevels, CreateTopic, NameCase, ReplicationPolicy, TopicCreator, TopicDefaults,
};
use oncelog_engine::{TopicId, TopicName};
use oncelog_runtime::messages::CreatedTopic;
use oncelog_wire::error_codes::TOPIC_ALREADY_EXISTS;

use super::{failure, spec, success};
use bytes::BytesMut;
use kafka_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use kafka_protocol::messages::{BrokerId, CreateTopicsResponse};
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};

fn text(text: &'static str) -> StrBytes {
    StrBytes::from_static_str(text)
}

#[test]
fn the_request_is_converted() {
    let topic = CreatableTopic::default()
        .with_name(text("orders").into())
        .with_num_partitions(-1)
        .with_replication_factor(-1)
        .with_assignments(vec![
            CreatableReplicaAssignment::default().with_partition_index(3).with_broker_ids(vec![BrokerId(1)]),
        ])
        .with_configs(vec![
            CreatableTopicConfig::default().with_name(text("a")).with_value(None),
            CreatableTopicConfig::default().with_name(text("b")).with_value(Some(text(""))),
        ]);
    let expected = CreateTopic {
        name: "orders".to_owned(),
        partitions: Some(-1),
        replication_factor: -1,
        assignments: vec![(3, vec![1])],
        registered: [1, 2].into(),
        configs: vec![("a".to_owned(), None), ("b".to_owned(), Some(String::new()))],
        validate_only: true,
        by: TopicCreator::Client,
    };
    assert_eq!(spec(&topic, &expected.registered, true), expected);
}

/// M-226, C-113: the codec omits the fields that a version lacks, instead of failing.
#[test]
fn the_response_encodes_in_every_version() {
    let defaults = TopicDefaults {
        has_history: true,
        partitions: 1,
        node_id: 1,
        replication: ReplicationPolicy::Refuse,
        levels: BrokerConfigLevels::default(),
        case: NameCase::Distinguished,
    };
    let created = CreatedTopic { name: TopicName::from("orders"), id: TopicId([7; 16]), partitions: 6 };
    let given = [("cleanup.policy".to_owned(), Some("compact".to_owned()))];
    let topics = vec![
        success(created, &given, &defaults),
        failure("x".to_owned(), TOPIC_ALREADY_EXISTS, "There is one.".to_owned()),
    ];
    let response = CreateTopicsResponse::default().with_topics(topics);
    for version in 2..=7 {
        let mut bytes = BytesMut::new();
        response.encode(&mut bytes, version).unwrap();
        let decoded = CreateTopicsResponse::decode(&mut bytes.freeze(), version).unwrap();
        let [results, refused] = decoded.topics.as_slice() else { panic!("two topics") };
        assert_eq!((results.error_code, &results.error_message), (0, &None), "version {version}");
        assert_eq!(
            (refused.error_code, refused.num_partitions, refused.replication_factor),
            (TOPIC_ALREADY_EXISTS, -1, -1)
        );
        assert_eq!(refused.topic_id.as_bytes(), &[0; 16]);
        assert_eq!(results.topic_id.as_bytes(), if version >= 7 { &[7; 16] } else { &[0; 16] }, "version {version}");
        if version < 5 {
            continue;
        }
        assert_eq!(results.num_partitions, 6, "version {version}");
        let configs = results.configs.as_ref().unwrap();
        assert!(configs.is_sorted_by_key(|config| config.name.to_string()), "M-226: sorted by name");
        let policy = configs.iter().find(|config| config.name.as_str() == "cleanup.policy").unwrap();
        assert_eq!((policy.value.as_deref(), policy.config_source), (Some("compact"), 1), "M-226");
    }
}
