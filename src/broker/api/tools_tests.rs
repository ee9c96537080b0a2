//! Tests the handlers for admin tools in every supported version. Disabled features return Kafka's error code, and the
//! other APIs describe a single node.

use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use kafka_protocol::messages::describe_quorum_request::{PartitionData as RequestPartition, TopicData as RequestTopic};
use kafka_protocol::messages::describe_topic_partitions_request::{Cursor, TopicRequest};
use kafka_protocol::messages::describe_user_scram_credentials_request::UserName;
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};
use uuid::Uuid;

use oncelog_wire::Api;
use oncelog_wire::error_codes::{
    BROKER_ID_NOT_REGISTERED, DELEGATION_TOKEN_REQUEST_NOT_ALLOWED, DUPLICATE_RESOURCE, ELECTION_NOT_NEEDED,
    ILLEGAL_SASL_STATE, INVALID_REPLICA_ASSIGNMENT, INVALID_REQUEST, INVALID_UPDATE_VERSION, LOG_DIR_NOT_FOUND,
    NO_REASSIGNMENT_IN_PROGRESS, RESOURCE_NOT_FOUND, SECURITY_DISABLED, UNACCEPTABLE_CREDENTIAL, UNKNOWN_TOPIC_ID,
    UNKNOWN_TOPIC_OR_PARTITION, UNSUPPORTED_SASL_MECHANISM, UNSUPPORTED_VERSION,
};

use super::data_tests::Bench;

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

fn name(name: &str) -> TopicName {
    TopicName(text(name))
}

/// Sends the same request in every version, and checks the value that `read` extracts from each response.
async fn every<Q: Encodable, A: Decodable, T: PartialEq + std::fmt::Debug>(
    bench: &Bench,
    api: Api,
    request: Q,
    read: impl Fn(A) -> T,
    expected: T,
) {
    for version in api.versions().lowest..=api.versions().highest {
        assert_eq!(read(bench.send(api, version, &request).await), expected, "{api} {version}");
    }
}

#[tokio::test]
async fn disabled_features_return_an_error() {
    let bench = &Bench::new().await;
    let acls = DescribeAclsRequest::default();
    every(
        bench,
        Api::DescribeAcls,
        acls,
        |a: DescribeAclsResponse| (a.error_code, a.resources.len()),
        (SECURITY_DISABLED, 0),
    )
    .await;
    let acls = CreateAclsRequest::default().with_creations(vec![AclCreation::default(); 2]);
    let codes = |a: CreateAclsResponse| a.results.iter().map(|one| one.error_code).collect::<Vec<_>>();
    every(bench, Api::CreateAcls, acls, codes, vec![SECURITY_DISABLED, SECURITY_DISABLED]).await;
    let acls = DeleteAclsRequest::default().with_filters(vec![DeleteAclsFilter::default()]);
    let codes = |a: DeleteAclsResponse| a.filter_results.iter().map(|one| one.error_code).collect::<Vec<_>>();
    every(bench, Api::DeleteAcls, acls, codes, vec![SECURITY_DISABLED]).await;

    let sasl = SaslHandshakeRequest::default().with_mechanism(text("PLAIN"));
    every(
        bench,
        Api::SaslHandshake,
        sasl,
        |a: SaslHandshakeResponse| (a.error_code, a.mechanisms.len()),
        (ILLEGAL_SASL_STATE, 0),
    )
    .await;
    let sasl = SaslAuthenticateRequest::default();
    every(bench, Api::SaslAuthenticate, sasl, |a: SaslAuthenticateResponse| a.error_code, ILLEGAL_SASL_STATE).await;

    let token = CreateDelegationTokenRequest::default();
    every(
        bench,
        Api::CreateDelegationToken,
        token,
        |a: CreateDelegationTokenResponse| a.error_code,
        DELEGATION_TOKEN_REQUEST_NOT_ALLOWED,
    )
    .await;
    let token = RenewDelegationTokenRequest::default();
    every(
        bench,
        Api::RenewDelegationToken,
        token,
        |a: RenewDelegationTokenResponse| a.error_code,
        DELEGATION_TOKEN_REQUEST_NOT_ALLOWED,
    )
    .await;
    let token = ExpireDelegationTokenRequest::default();
    every(
        bench,
        Api::ExpireDelegationToken,
        token,
        |a: ExpireDelegationTokenResponse| a.error_code,
        DELEGATION_TOKEN_REQUEST_NOT_ALLOWED,
    )
    .await;
    let token = DescribeDelegationTokenRequest::default();
    every(
        bench,
        Api::DescribeDelegationToken,
        token,
        |a: DescribeDelegationTokenResponse| a.error_code,
        DELEGATION_TOKEN_REQUEST_NOT_ALLOWED,
    )
    .await;
}

/// the lists are empty, and changes that would not be enforced are refused.
#[tokio::test]
async fn quotas_and_credentials() {
    let bench = &Bench::new().await;
    let component = |kind, way, name: Option<&str>| {
        ComponentData::default().with_entity_type(text(kind)).with_match_type(way).with_match(name.map(text))
    };
    for (components, expected) in [
        (vec![], 0),
        (vec![component("user", 0, Some("a")), component("client-id", 2, None)], 0),
        (vec![component("group", 2, None)], UNSUPPORTED_VERSION),
        (vec![component("user", 2, None), component("user", 1, None)], INVALID_REQUEST),
        (vec![component("user", 0, None)], INVALID_REQUEST),
        (vec![component("user", 1, Some("a"))], INVALID_REQUEST),
        (vec![component("user", 3, None)], INVALID_REQUEST),
    ] {
        let read = |a: DescribeClientQuotasResponse| (a.error_code, a.entries.map(|all| all.len()));
        let request = DescribeClientQuotasRequest::default().with_components(components);
        every(bench, Api::DescribeClientQuotas, request, read, (expected, (expected == 0).then_some(0))).await;
    }
    let entry = |kinds: &[&str], remove| {
        let entity = kinds.iter().map(|kind| EntityData::default().with_entity_type(text(kind)).with_entity_name(None));
        EntryData::default().with_entity(entity.collect()).with_ops(vec![OpData::default().with_remove(remove)])
    };
    let entries = vec![
        entry(&["user", "client-id"], true),
        entry(&["user"], false),
        entry(&[], true),
        entry(&["group"], true),
        entry(&["user", "user"], true),
        entry(&["ip", "user"], true),
    ];
    let codes = |a: AlterClientQuotasResponse| a.entries.iter().map(|one| one.error_code).collect::<Vec<_>>();
    let request = AlterClientQuotasRequest::default().with_entries(entries);
    every(
        bench,
        Api::AlterClientQuotas,
        request,
        codes,
        vec![0, INVALID_REQUEST, INVALID_REQUEST, INVALID_REQUEST, INVALID_REQUEST, INVALID_REQUEST],
    )
    .await;

    let codes = |a: DescribeUserScramCredentialsResponse| {
        a.results.iter().map(|one| (one.user.to_string(), one.error_code)).collect::<Vec<_>>()
    };
    let users = ["a", "b", "b"].map(|user| UserName::default().with_name(text(user))).to_vec();
    let request = DescribeUserScramCredentialsRequest::default().with_users(Some(users));
    let expected = vec![("a".to_owned(), RESOURCE_NOT_FOUND), ("b".to_owned(), DUPLICATE_RESOURCE)];
    every(bench, Api::DescribeUserScramCredentials, request, codes, expected).await;
    let request = DescribeUserScramCredentialsRequest::default().with_users(None);
    every(bench, Api::DescribeUserScramCredentials, request, codes, vec![]).await;
    let deletion =
        |(user, mechanism)| ScramCredentialDeletion::default().with_name(text(user)).with_mechanism(mechanism);
    let upsertion = |user| ScramCredentialUpsertion::default().with_name(text(user)).with_mechanism(1);
    let request = AlterUserScramCredentialsRequest::default()
        .with_deletions([("a", 1), ("a", 2), ("b", 1), ("", 1), ("d", 3)].map(deletion).to_vec())
        .with_upsertions(["b", "c"].map(upsertion).to_vec());
    let codes = |a: AlterUserScramCredentialsResponse| a.results.iter().map(|one| one.error_code).collect::<Vec<_>>();
    every(
        bench,
        Api::AlterUserScramCredentials,
        request,
        codes,
        vec![
            UNACCEPTABLE_CREDENTIAL,
            RESOURCE_NOT_FOUND,
            DUPLICATE_RESOURCE,
            SECURITY_DISABLED,
            UNSUPPORTED_SASL_MECHANISM,
        ],
    )
    .await;
}

/// M-240 to M-245: there is one node, and everything is on it.
#[tokio::test]
async fn one_node() {
    let bench = &Bench::new().await;
    let node = BrokerId(bench.running.broker.identity().node_id);
    let partitions = |topic, partitions| TopicPartitions::default().with_topic(name(topic)).with_partitions(partitions);
    let read = |a: ElectLeadersResponse| {
        let partitions = a.replica_election_results.into_iter().flat_map(|topic| topic.partition_result);
        (a.error_code, partitions.map(|one| one.error_code).collect::<Vec<_>>())
    };
    let requested = Some(vec![partitions("t", vec![0, 1, 2, -1]), partitions("none", vec![0])]);
    let request = ElectLeadersRequest::default().with_topic_partitions(requested);
    every(
        bench,
        Api::ElectLeaders,
        request,
        read,
        (
            0,
            vec![
                ELECTION_NOT_NEEDED,
                ELECTION_NOT_NEEDED,
                UNKNOWN_TOPIC_OR_PARTITION,
                UNKNOWN_TOPIC_OR_PARTITION,
                UNKNOWN_TOPIC_OR_PARTITION,
            ],
        ),
    )
    .await;
    let request = ElectLeadersRequest::default().with_topic_partitions(None);
    every(bench, Api::ElectLeaders, request, read, (0, vec![])).await;
    let requested = Some(vec![partitions("t", vec![0, 9])]);
    let request = ElectLeadersRequest::default().with_election_type(2).with_topic_partitions(requested);
    assert_eq!(
        read(bench.send(Api::ElectLeaders, 2, &request).await),
        (INVALID_REQUEST, vec![INVALID_REQUEST, INVALID_REQUEST])
    );

    let to = |index, replicas: Option<Vec<BrokerId>>| {
        ReassignablePartition::default().with_partition_index(index).with_replicas(replicas)
    };
    let moves = vec![
        to(0, Some(vec![node])),
        to(0, None),
        to(1, Some(vec![])),
        to(1, Some(vec![node, node])),
        to(1, Some(vec![BrokerId(77)])),
        to(2, Some(vec![node])),
    ];
    let topic = ReassignableTopic::default().with_name(name("t")).with_partitions(moves);
    let request = AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]);
    let codes = |a: AlterPartitionReassignmentsResponse| {
        a.responses[0].partitions.iter().map(|one| one.error_code).collect::<Vec<_>>()
    };
    every(
        bench,
        Api::AlterPartitionReassignments,
        request,
        codes,
        vec![
            0,
            NO_REASSIGNMENT_IN_PROGRESS,
            INVALID_REPLICA_ASSIGNMENT,
            INVALID_REPLICA_ASSIGNMENT,
            INVALID_REPLICA_ASSIGNMENT,
            UNKNOWN_TOPIC_OR_PARTITION,
        ],
    )
    .await;
    let request = ListPartitionReassignmentsRequest::default();
    let read = |a: ListPartitionReassignmentsResponse| (a.error_code, a.topics.len());
    every(bench, Api::ListPartitionReassignments, request, read, (0, 0)).await;

    let topic = AlterReplicaLogDirTopic::default().with_name(name("t")).with_partitions(vec![0]);
    let dir = AlterReplicaLogDir::default().with_path(text("/no/such/directory")).with_topics(vec![topic]);
    let codes = |a: AlterReplicaLogDirsResponse| a.results[0].partitions[0].error_code;
    every(
        bench,
        Api::AlterReplicaLogDirs,
        AlterReplicaLogDirsRequest::default().with_dirs(vec![dir]),
        codes,
        LOG_DIR_NOT_FOUND,
    )
    .await;

    let read = |a: UnregisterBrokerResponse| a.error_code;
    let request = UnregisterBrokerRequest::default().with_broker_id(BrokerId(77));
    every(bench, Api::UnregisterBroker, request, read, BROKER_ID_NOT_REGISTERED).await;
    let request = UnregisterBrokerRequest::default().with_broker_id(node);
    every(bench, Api::UnregisterBroker, request, read, INVALID_REQUEST).await;
}

#[tokio::test]
async fn quorum_and_features() {
    let bench = &Bench::new().await;
    let quorum = |topic, partitions: &[i32]| {
        let partition = |index: &i32| RequestPartition::default().with_partition_index(*index);
        let partitions = partitions.iter().map(partition).collect();
        let topic = RequestTopic::default().with_topic_name(name(topic)).with_partitions(partitions);
        DescribeQuorumRequest::default().with_topics(vec![topic])
    };
    let read = |a: DescribeQuorumResponse| {
        let partitions = a.topics.into_iter().flat_map(|topic| topic.partitions);
        partitions.map(|one| (one.error_code, one.current_voters.len())).collect::<Vec<_>>()
    };
    every(bench, Api::DescribeQuorum, quorum("__cluster_metadata", &[0]), read, vec![(0, 1)]).await;
    every(bench, Api::DescribeQuorum, quorum("__cluster_metadata", &[1]), read, vec![(UNKNOWN_TOPIC_OR_PARTITION, 0)])
        .await;
    every(
        bench,
        Api::DescribeQuorum,
        quorum("t", &[0, 1]),
        read,
        vec![(UNKNOWN_TOPIC_OR_PARTITION, 0), (UNKNOWN_TOPIC_OR_PARTITION, 0)],
    )
    .await;

    for (feature, level, expected) in [
        ("transaction.version", 1, 0),
        ("transaction.version", 2, INVALID_UPDATE_VERSION),
        ("metadata.version", 7, INVALID_UPDATE_VERSION),
        ("metadata.version", 0, INVALID_UPDATE_VERSION),
        ("group.version", 1, 0),
        ("group.version", 0, INVALID_UPDATE_VERSION),
        ("share.version", 1, 0),
        ("streams.version", 1, 0),
        ("streams.version", 0, INVALID_UPDATE_VERSION),
        ("", -1, INVALID_UPDATE_VERSION),
    ] {
        let update = FeatureUpdateKey::default().with_feature(text(feature)).with_max_version_level(level);
        let request = UpdateFeaturesRequest::default().with_feature_updates(vec![update]);
        every(bench, Api::UpdateFeatures, request, |a: UpdateFeaturesResponse| a.error_code, expected).await;
    }

    for (version, supported, finalized) in [(0, 0, 0), (2, 0, 0), (3, 1, 5), (4, 5, 5)] {
        let software = || if version >= 3 { text("tests") } else { text("") };
        let request = ApiVersionsRequest::default()
            .with_client_software_name(software())
            .with_client_software_version(software());
        let response: ApiVersionsResponse = bench.send(Api::ApiVersions, version, &request).await;
        let found = (response.supported_features.len(), response.finalized_features.len());
        assert_eq!(found, (supported, finalized), "ApiVersions {version}: V-125");
        let transactions = response.finalized_features.iter().find(|one| one.name.as_str() == "transaction.version");
        assert!(transactions.is_none_or(|one| one.max_version_level < 2), "clients would change their protocol");
    }
}

#[tokio::test]
async fn config_resources() {
    let bench = &Bench::new().await;
    for (version, kinds, code, expected) in [
        (0, vec![], 0, vec![]),
        (1, vec![], 0, vec!["2 t", "4 1", "8 1"]),
        (1, vec![2, 2], 0, vec!["2 t"]),
        (1, vec![16, 32], 0, vec![]),
        (1, vec![2, 3], UNSUPPORTED_VERSION, vec![]),
    ] {
        let request = ListConfigResourcesRequest::default().with_resource_types(kinds.clone());
        let response: ListConfigResourcesResponse = bench.send(Api::ListConfigResources, version, &request).await;
        let found = response.config_resources.iter().filter(|one| !one.resource_name.starts_with("__"));
        let found: Vec<String> = found.map(|one| format!("{} {}", one.resource_type, &*one.resource_name)).collect();
        assert_eq!(
            (response.error_code, found),
            (code, expected.iter().map(|one| (*one).to_owned()).collect()),
            "{kinds:?}"
        );
    }
}

/// M-235, M-236: `t` has two partitions.
#[tokio::test]
async fn topics_in_pages() {
    let bench = &Bench::new().await;
    let check = async |names: &[&str], limit, from: Option<(&str, i32)>, expected: &str| {
        let cursor =
            from.map(|(topic, index)| Cursor::default().with_topic_name(name(topic)).with_partition_index(index));
        let request = DescribeTopicPartitionsRequest::default()
            .with_topics(names.iter().map(|one| TopicRequest::default().with_name(name(one))).collect())
            .with_response_partition_limit(limit)
            .with_cursor(cursor);
        let response: DescribeTopicPartitionsResponse = bench.send(Api::DescribeTopicPartitions, 0, &request).await;
        let topic = |one: &describe_topic_partitions_response::DescribeTopicPartitionsResponseTopic| {
            let partitions: Vec<i32> = one.partitions.iter().map(|partition| partition.partition_index).collect();
            format!("{} {} {partitions:?}", one.name.as_ref().unwrap().as_str(), one.error_code)
        };
        let mut found: Vec<String> = response.topics.iter().map(topic).collect();
        let next =
            response.next_cursor.map(|next| format!("next {} {}", next.topic_name.as_str(), next.partition_index));
        found.extend(next);
        assert_eq!(found.join(", "), expected, "{names:?} {limit} {from:?}");
    };
    check(&["t"], 2000, None, "t 0 [0, 1]").await;
    check(&["t", "none", "a b", "t"], 2000, None, "a b 17 [], none 3 [], t 0 [0, 1]").await;
    check(&["t"], 1, None, "t 0 [0], next t 1").await;
    check(&["t"], 0, None, "t 0 [0], next t 1").await;
    check(&["t"], i32::MIN, Some(("t", 1)), "t 0 [1]").await;
    check(&["t"], 2, Some(("t", 0)), "t 0 [0, 1]").await;
    check(&["t"], 2, Some(("t", i32::MAX)), "t 0 []").await;
    check(&["t"], 2, Some(("t", -1)), "t 42 []").await;
    check(&["t"], 2, Some(("u", 0)), "t 42 []").await;
    check(&[], 2000, Some(("t", 1)), "t 0 [1]").await;
    check(&[], 2000, Some(("u", 0)), "").await;
}

/// M-205, M-206, M-231, M-232.
#[tokio::test]
async fn topics_by_id() {
    let bench = &Bench::new().await;
    let id = Uuid::from_bytes(bench.running.broker.catalog().topic("t").unwrap().id.0);
    let (other, nil) = (Uuid::from_u128(7), Uuid::nil());
    for (version, topic, expected) in [
        (12, (id, None), (0, Some("t"), id)),
        (13, (id, Some("none")), (0, Some("t"), id)),
        (12, (other, None), (UNKNOWN_TOPIC_ID, None, other)),
        (13, (nil, None), (INVALID_REQUEST, None, nil)),
        (12, (nil, Some("none")), (UNKNOWN_TOPIC_OR_PARTITION, Some("none"), nil)),
        (11, (id, Some("t")), (INVALID_REQUEST, Some("t"), id)),
        (10, (nil, None), (INVALID_REQUEST, Some(""), nil)),
    ] {
        let requested = MetadataRequestTopic::default().with_topic_id(topic.0).with_name(topic.1.map(name));
        let request =
            MetadataRequest::default().with_topics(Some(vec![requested])).with_allow_auto_topic_creation(false);
        let response: MetadataResponse = bench.send(Api::Metadata, version, &request).await;
        let found = &response.topics[0];
        let actual = found.name.as_ref().map(|name| name.as_str());
        assert_eq!((found.error_code, actual, found.topic_id), expected, "Metadata {version} {topic:?}");
    }
    let delete = async |topics: &[(Uuid, Option<&str>)]| {
        let topic = |(id, named): &(Uuid, Option<&str>)| {
            DeleteTopicState::default().with_topic_id(*id).with_name(named.map(name))
        };
        let request = DeleteTopicsRequest::default().with_topics(topics.iter().map(topic).collect());
        let response: DeleteTopicsResponse = bench.send(Api::DeleteTopics, 6, &request).await;
        response.responses.iter().map(|one| one.error_code).collect::<Vec<_>>()
    };
    assert_eq!(delete(&[(id, Some("t"))]).await, [INVALID_REQUEST], "by both");
    assert_eq!(delete(&[(nil, None)]).await, [INVALID_REQUEST], "by neither");
    assert_eq!(
        delete(&[(id, None), (nil, Some("t"))]).await,
        [INVALID_REQUEST, INVALID_REQUEST],
        "one topic named in two ways"
    );
    assert_eq!(delete(&[(id, None), (id, None)]).await, [INVALID_REQUEST], "twice by id");
    assert_eq!(delete(&[(other, None), (id, None)]).await, [UNKNOWN_TOPIC_ID, 0], "by id");
    assert_eq!(
        delete(&[(id, None), (nil, Some("t"))]).await,
        [UNKNOWN_TOPIC_ID, UNKNOWN_TOPIC_OR_PARTITION],
        "it is gone"
    );
}
