use super::samples::Writer;
use super::shapes::{FieldKind, Shape, of};
use super::{BodySize, MAX_DECODED_BYTES, Malformed, STRUCT_BYTES, TEXT_BYTES, check};
use crate::Api;
use crate::cursor::{Cursor, Width};
use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};
use proptest::prelude::*;

/// The number of bytes that the codec decoded, and its encoding of the decoded request.
#[derive(Debug)]
struct Decoded {
    consumed: usize,
    again: Bytes,
}

fn decode_as<T: Decodable + Encodable>(version: i16, body: &Bytes) -> Result<Decoded, String> {
    let mut rest = body.clone();
    let request = T::decode(&mut rest, version).map_err(|error| error.to_string())?;
    let mut again = BytesMut::new();
    request.encode(&mut again, version).map_err(|error| error.to_string())?;
    Ok(Decoded { consumed: body.len() - rest.len(), again: again.freeze() })
}

/// The independent codec that `api` decodes with.
fn codec(api: Api, version: i16, body: &Bytes) -> Result<Decoded, String> {
    match api {
        Api::Produce => decode_as::<ProduceRequest>(version, body),
        Api::Fetch => decode_as::<FetchRequest>(version, body),
        Api::ListOffsets => decode_as::<ListOffsetsRequest>(version, body),
        Api::Metadata => decode_as::<MetadataRequest>(version, body),
        Api::OffsetCommit => decode_as::<OffsetCommitRequest>(version, body),
        Api::OffsetFetch => decode_as::<OffsetFetchRequest>(version, body),
        Api::FindCoordinator => decode_as::<FindCoordinatorRequest>(version, body),
        Api::JoinGroup => decode_as::<JoinGroupRequest>(version, body),
        Api::Heartbeat => decode_as::<HeartbeatRequest>(version, body),
        Api::LeaveGroup => decode_as::<LeaveGroupRequest>(version, body),
        Api::SyncGroup => decode_as::<SyncGroupRequest>(version, body),
        Api::DescribeGroups => decode_as::<DescribeGroupsRequest>(version, body),
        Api::ListGroups => decode_as::<ListGroupsRequest>(version, body),
        Api::SaslHandshake => decode_as::<SaslHandshakeRequest>(version, body),
        Api::ApiVersions => decode_as::<ApiVersionsRequest>(version, body),
        Api::CreateTopics => decode_as::<CreateTopicsRequest>(version, body),
        Api::DeleteTopics => decode_as::<DeleteTopicsRequest>(version, body),
        Api::DeleteRecords => decode_as::<DeleteRecordsRequest>(version, body),
        Api::InitProducerId if version == 6 => decode_init_producer_id_6(body),
        Api::InitProducerId => decode_as::<InitProducerIdRequest>(version, body),
        Api::OffsetForLeaderEpoch => decode_as::<OffsetForLeaderEpochRequest>(version, body),
        Api::AddPartitionsToTxn => decode_as::<AddPartitionsToTxnRequest>(version, body),
        Api::AddOffsetsToTxn => decode_as::<AddOffsetsToTxnRequest>(version, body),
        Api::EndTxn => decode_as::<EndTxnRequest>(version, body),
        Api::WriteTxnMarkers => decode_as::<WriteTxnMarkersRequest>(version, body),
        Api::TxnOffsetCommit => decode_as::<TxnOffsetCommitRequest>(version, body),
        Api::DescribeAcls => decode_as::<DescribeAclsRequest>(version, body),
        Api::CreateAcls => decode_as::<CreateAclsRequest>(version, body),
        Api::DeleteAcls => decode_as::<DeleteAclsRequest>(version, body),
        Api::DescribeConfigs => decode_as::<DescribeConfigsRequest>(version, body),
        Api::AlterConfigs => decode_as::<AlterConfigsRequest>(version, body),
        Api::AlterReplicaLogDirs => decode_as::<AlterReplicaLogDirsRequest>(version, body),
        Api::DescribeLogDirs => decode_as::<DescribeLogDirsRequest>(version, body),
        Api::SaslAuthenticate => decode_as::<SaslAuthenticateRequest>(version, body),
        Api::CreatePartitions => decode_as::<CreatePartitionsRequest>(version, body),
        Api::CreateDelegationToken => decode_as::<CreateDelegationTokenRequest>(version, body),
        Api::RenewDelegationToken => decode_as::<RenewDelegationTokenRequest>(version, body),
        Api::ExpireDelegationToken => decode_as::<ExpireDelegationTokenRequest>(version, body),
        Api::DescribeDelegationToken => decode_as::<DescribeDelegationTokenRequest>(version, body),
        Api::DeleteGroups => decode_as::<DeleteGroupsRequest>(version, body),
        Api::ElectLeaders => decode_as::<ElectLeadersRequest>(version, body),
        Api::IncrementalAlterConfigs => decode_as::<IncrementalAlterConfigsRequest>(version, body),
        Api::AlterPartitionReassignments => decode_as::<AlterPartitionReassignmentsRequest>(version, body),
        Api::ListPartitionReassignments => decode_as::<ListPartitionReassignmentsRequest>(version, body),
        Api::OffsetDelete => decode_as::<OffsetDeleteRequest>(version, body),
        Api::DescribeClientQuotas => decode_as::<DescribeClientQuotasRequest>(version, body),
        Api::GetTelemetrySubscriptions => decode_as::<GetTelemetrySubscriptionsRequest>(version, body),
        Api::PushTelemetry => decode_as::<PushTelemetryRequest>(version, body),
        Api::AlterClientQuotas => decode_as::<AlterClientQuotasRequest>(version, body),
        Api::DescribeUserScramCredentials => decode_as::<DescribeUserScramCredentialsRequest>(version, body),
        Api::AlterUserScramCredentials => decode_as::<AlterUserScramCredentialsRequest>(version, body),
        Api::DescribeQuorum => decode_as::<DescribeQuorumRequest>(version, body),
        Api::UpdateFeatures => decode_as::<UpdateFeaturesRequest>(version, body),
        Api::DescribeCluster => decode_as::<DescribeClusterRequest>(version, body),
        Api::DescribeProducers => decode_as::<DescribeProducersRequest>(version, body),
        Api::UnregisterBroker => decode_as::<UnregisterBrokerRequest>(version, body),
        Api::DescribeTransactions => decode_as::<DescribeTransactionsRequest>(version, body),
        Api::ListTransactions => decode_as::<ListTransactionsRequest>(version, body),
        Api::ConsumerGroupHeartbeat => decode_as::<ConsumerGroupHeartbeatRequest>(version, body),
        Api::ConsumerGroupDescribe => decode_as::<ConsumerGroupDescribeRequest>(version, body),
        Api::ListConfigResources => decode_as::<ListConfigResourcesRequest>(version, body),
        Api::DescribeTopicPartitions => decode_as::<DescribeTopicPartitionsRequest>(version, body),
        Api::ShareGroupHeartbeat => decode_as::<ShareGroupHeartbeatRequest>(version, body),
        Api::ShareGroupDescribe => decode_as::<ShareGroupDescribeRequest>(version, body),
        Api::ShareFetch => decode_as::<ShareFetchRequest>(version, body),
        Api::ShareAcknowledge => decode_as::<ShareAcknowledgeRequest>(version, body),
        Api::StreamsGroupHeartbeat => decode_as::<StreamsGroupHeartbeatRequest>(version, body),
        Api::StreamsGroupDescribe => decode_as::<StreamsGroupDescribeRequest>(version, body),
        Api::DescribeShareGroupOffsets => decode_as::<DescribeShareGroupOffsetsRequest>(version, body),
        Api::AlterShareGroupOffsets => decode_as::<AlterShareGroupOffsetsRequest>(version, body),
        Api::DeleteShareGroupOffsets => decode_as::<DeleteShareGroupOffsetsRequest>(version, body),
    }
}

/// The codec ends at version 5. Version 6 has two more bytes after the id and 14 bytes of numbers.
fn decode_init_producer_id_6(body: &Bytes) -> Result<Decoded, String> {
    let position = |bytes: &[u8]| {
        let mut cursor = Cursor::new(bytes);
        let length = cursor.length(Width::Compact)?;
        cursor.take(length.unwrap_or(0) + 14).map(|_| bytes.len() - cursor.remaining())
    };
    let at = position(body).map_err(|error| error.to_string())?;
    let new = body.get(at..at + 2).ok_or("it ends early")?;
    let Decoded { consumed, again } = decode_as::<InitProducerIdRequest>(5, &replace(body, at, 2, &[]))?;
    Ok(Decoded { consumed: consumed + 2, again: replace(&again, position(&again).unwrap(), 0, new) })
}

fn every_version() -> impl Iterator<Item = (Api, i16)> {
    Api::ALL.iter().flat_map(|&api| (api.versions().lowest..=api.versions().highest).map(move |version| (api, version)))
}

/// The guard consumes each valid body completely and refuses every truncation. The bodies cover all APIs and versions,
/// with arrays of 0, 1 and 3 elements, with and without nulls.
#[test]
fn whole_bodies_pass_and_cut_ones_do_not() {
    for (api, version) in every_version() {
        for (elements, nulls) in [(0, false), (0, true), (1, false), (1, true), (3, false), (3, true)] {
            let name = format!("{api} {version} with {elements} elements, nulls: {nulls}");
            let body = Writer::write(api, version, elements, nulls).body();
            let decoded = codec(api, version, &body).unwrap_or_else(|error| panic!("{name}: {error}"));
            assert_eq!(decoded.consumed, body.len(), "{name}: the codec stopped early");
            assert_eq!(decoded.again, body, "{name}: the codec read something else");
            let passed = check(api, version, &decoded.again);
            assert_eq!(passed.map(|passed| passed.consumed), Ok(body.len()), "{name}");
            for cut in 0..body.len() {
                let short = check(api, version, &body[..cut]);
                assert!(short.is_err(), "{name}: cut at {cut} of {} it passes", body.len());
            }
            let mut longer = BytesMut::from(&body[..]);
            longer.put_slice(b"after");
            assert_eq!(check(api, version, &longer), passed, "{name}: V-105, trailing bytes are ignored");
        }
    }
}

/// Replaces the length prefix at `at`, which is one byte long in flexible versions.
fn replace(body: &Bytes, at: usize, old_bytes: usize, new: &[u8]) -> Bytes {
    [&body[..at], new, &body[at + old_bytes..]].concat().into()
}

const VARINT_MAX_I32: [u8; 5] = [0xff, 0xff, 0xff, 0xff, 0x07];
const VARINT_MAX_U32: [u8; 5] = [0xff, 0xff, 0xff, 0xff, 0x0f];
const VARINT_TOO_LONG: [u8; 5] = [0xff, 0xff, 0xff, 0xff, 0xff];

/// C-107, V-105, V-106.
#[test]
fn counts_beyond_the_frame_are_refused() {
    for (api, version) in every_version() {
        let writer = Writer::write(api, version, 3, false);
        let body = writer.body();
        let refused = |at: usize, old: usize, new: &[u8], expected: Malformed| {
            let hostile = replace(&body, at, old, new);
            assert_eq!(check(api, version, &hostile), Err(expected), "{api} {version} at {at}: {new:x?}");
        };
        for &at in &writer.counts {
            if writer.flexible() {
                refused(at, 1, &VARINT_MAX_I32, Malformed::CountBeyondFrame);
                refused(at, 1, &VARINT_MAX_U32, Malformed::CountBeyondFrame);
                refused(at, 1, &VARINT_TOO_LONG, Malformed::VarintTooLong);
            } else {
                refused(at, 4, &i32::MAX.to_be_bytes(), Malformed::CountBeyondFrame);
                refused(at, 4, &(-2_i32).to_be_bytes(), Malformed::NegativeLength);
                refused(at, 4, &i32::MIN.to_be_bytes(), Malformed::NegativeLength);
            }
        }
        for &at in &writer.tag_counts {
            refused(at, 1, &VARINT_MAX_U32, Malformed::TooManyTags);
            refused(at, 1, &[65], Malformed::TooManyTags);
        }
    }
}

#[test]
fn lengths_beyond_the_frame_are_refused() {
    for (api, version) in every_version() {
        let writer = Writer::write(api, version, 1, false);
        let body = writer.body();
        for &at in &writer.lengths {
            let hostile: &[(usize, &[u8])] = if writer.flexible() {
                &[(1, &VARINT_MAX_I32), (1, &VARINT_MAX_U32), (1, &VARINT_TOO_LONG), (1, &[0xff, 0xff, 0x03])]
            } else {
                &[(2, &[0x7f, 0xff]), (2, &[0x80, 0]), (2, &[0xff, 0xfe])]
            };
            for (old, new) in hostile {
                let refused = check(api, version, &replace(&body, at, *old, new));
                assert!(refused.is_err(), "{api} {version} at {at}: {new:x?} passes");
            }
        }
    }
}

/// V-108: the guard refuses every null that a version forbids, including those that the codec would accept.
#[test]
fn forbidden_nulls_are_refused() {
    use Malformed::ForbiddenNull;
    let check_null = |api, version, body: &[u8], expected: Result<usize, Malformed>, rule: &str| {
        let found = check(api, version, body).map(|passed| passed.consumed);
        assert_eq!(found, expected, "{api} {version}: {rule}");
    };
    let null_list = (-1_i32).to_be_bytes();
    check_null(Api::Metadata, 0, &null_list, Err(ForbiddenNull), "V-108");
    check_null(Api::Metadata, 1, &null_list, Ok(4), "M-204");
    check_null(Api::OffsetFetch, 1, &[&[0, 1, b'g'][..], &null_list].concat(), Err(ForbiddenNull), "V-108");
    check_null(Api::OffsetFetch, 2, &[&[0, 1, b'g'][..], &null_list].concat(), Ok(7), "O-625");
    check_null(Api::Heartbeat, 4, &[0, 0, 0, 0, 0, 2, b'm', 0, 0], Err(ForbiddenNull), "compact 0 is null");
    check_null(Api::DescribeTransactions, 0, &[2, 0, 0], Err(ForbiddenNull), "a null id in a list");
}

/// Requests as the codec's own builders write them.
#[test]
fn requests_built_with_the_codec_pass() {
    fn check_built<T: Encodable>(api: Api, version: i16, request: &T) {
        let mut body = BytesMut::new();
        request.encode(&mut body, version).unwrap();
        let passed = check(api, version, &body).map(|passed| passed.consumed);
        assert_eq!(passed, Ok(body.len()), "{api} {version}");
    }
    let text = StrBytes::from_static_str;
    let topic = || TopicName(text("orders"));
    for version in 3..=9 {
        let partitions = vec![
            produce_request::PartitionProduceData::default().with_records(Some(Bytes::from(vec![7; 70_000]))),
            produce_request::PartitionProduceData::default().with_index(1).with_records(None),
        ];
        let topics = vec![
            produce_request::TopicProduceData::default().with_name(topic()).with_partition_data(partitions),
            produce_request::TopicProduceData::default(),
        ];
        let request = ProduceRequest::default()
            .with_transactional_id(Some(TransactionalId(text("t"))))
            .with_acks(-1)
            .with_topic_data(topics);
        check_built(Api::Produce, version, &request);
    }
    let partition = || fetch_request::FetchPartition::default().with_partition(3).with_fetch_offset(1 << 40);
    let fetched = fetch_request::FetchTopic::default().with_topic(topic()).with_partitions(vec![partition(); 3]);
    let fetch = FetchRequest::default()
        .with_cluster_id(Some(text("a cluster id in a tagged field")))
        .with_topics(vec![fetched.clone(), fetched])
        .with_forgotten_topics_data(vec![
            fetch_request::ForgottenTopic::default().with_topic(topic()).with_partitions(vec![1, 2, 3]),
        ])
        .with_rack_id(text("rack"));
    check_built(Api::Fetch, 12, &fetch);
    let of_follower = partition().with_replica_directory_id(uuid::Uuid::from_u128(7)).with_high_watermark(9);
    let follower = FetchRequest::default()
        .with_replica_state(fetch_request::ReplicaState::default().with_replica_id(BrokerId(2)).with_replica_epoch(3))
        .with_topics(vec![fetch_request::FetchTopic::default().with_partitions(vec![of_follower])]);
    check_built(Api::Fetch, 18, &follower);
    let group = offset_fetch_request::OffsetFetchRequestGroup::default().with_group_id(GroupId(text("g")));
    let all = group.clone().with_topics(None);
    let some = group.with_topics(Some(vec![
        offset_fetch_request::OffsetFetchRequestTopics::default().with_name(topic()).with_partition_indexes(vec![0]),
    ]));
    let several = OffsetFetchRequest::default().with_groups(vec![all, some]).with_require_stable(true);
    check_built(Api::OffsetFetch, 8, &several);
}

/// The number and sizes of unknown tags are checked, both in the body and inside a struct.
#[test]
fn unknown_tags_are_bounded() {
    let with_tags = |count: u8, size: u8| {
        let mut body = BytesMut::from(&[2, 2, b't'][..]);
        body.put_u8(count);
        for tag in 0..count {
            body.put_u8(tag);
            body.put_u8(size);
            body.put_bytes(b'x', usize::from(size));
        }
        body.put_slice(&[1, 0, 0, 0]);
        body.freeze()
    };
    for (count, size, passes) in [(0, 0, true), (1, 3, true), (64, 0, true), (64, 9, true), (65, 0, false)] {
        let body = with_tags(count, size);
        let found = check(Api::Metadata, 9, &body).map(|passed| passed.consumed);
        let expected = if passes { Ok(body.len()) } else { Err(Malformed::TooManyTags) };
        assert_eq!(found, expected, "{count} tags of {size} bytes: C-107");
        if passes {
            assert_eq!(codec(Api::Metadata, 9, &body).unwrap().consumed, body.len());
        }
    }
    let truncated = [1, 0, 0, 0, 1, 9, 0xff, 0xff, 0xff, 0xff, 0x0f];
    assert_eq!(check(Api::Metadata, 9, &truncated), Err(Malformed::Truncated));
}

/// The codec ignores a known tag's size. If the size were wrong, guard and codec would read different requests.
#[test]
fn a_known_tag_has_the_size_of_its_value() {
    let mut head = BytesMut::new();
    head.put_bytes(0, 25);
    head.put_slice(&[1, 1, 1]);
    let body = |tags: &[u8]| [&head[..], tags].concat();
    assert_eq!(check(Api::Fetch, 12, &body(&[1, 0, 3, 3, b'i', b'd'])).map(|passed| passed.consumed), Ok(34));
    for size in [0, 2, 4, 90] {
        assert_eq!(check(Api::Fetch, 12, &body(&[1, 0, size, 3, b'i', b'd'])), Err(Malformed::TagSize), "{size}");
    }
}

/// A frame of a few hundred kilobytes must not decode to tens of megabytes.
#[test]
fn small_elements_do_not_multiply_into_much_memory() {
    let count = MAX_DECODED_BYTES / STRUCT_BYTES;
    let topics = |count: usize| {
        let mut body = BytesMut::new();
        body.put_i32(i32::try_from(count).unwrap());
        for _ in 0..count {
            body.put_slice(&[0, 1, b't']);
        }
        body.freeze()
    };
    let max = topics(count);
    let passed = BodySize { consumed: max.len(), decoded_bytes: MAX_DECODED_BYTES, work_bytes: count * 1_283 };
    assert_eq!(check(Api::Metadata, 0, &max), Ok(passed));
    assert_eq!(check(Api::Metadata, 0, &topics(count + 1)), Err(Malformed::TooManyElements));
}

/// The guard charges at least the size of the decoded element.
#[test]
fn decoded_elements_take_no_more_than_they_are_charged() {
    macro_rules! structs {
        ($($module:ident :: $name:ident),+ $(,)?) => {$(
            let size = std::mem::size_of::<$module::$name>();
            assert!(size <= STRUCT_BYTES, "{} takes {size}", stringify!($name));
        )+};
    }
    structs!(
        produce_request::TopicProduceData,
        produce_request::PartitionProduceData,
        fetch_request::FetchTopic,
        fetch_request::FetchPartition,
        fetch_request::ForgottenTopic,
        list_offsets_request::ListOffsetsTopic,
        list_offsets_request::ListOffsetsPartition,
        metadata_request::MetadataRequestTopic,
        offset_commit_request::OffsetCommitRequestTopic,
        offset_commit_request::OffsetCommitRequestPartition,
        offset_fetch_request::OffsetFetchRequestTopic,
        offset_fetch_request::OffsetFetchRequestTopics,
        offset_fetch_request::OffsetFetchRequestGroup,
        join_group_request::JoinGroupRequestProtocol,
        leave_group_request::MemberIdentity,
        sync_group_request::SyncGroupRequestAssignment,
        create_topics_request::CreatableTopic,
        create_topics_request::CreatableReplicaAssignment,
        create_topics_request::CreatableTopicConfig,
        delete_records_request::DeleteRecordsTopic,
        delete_records_request::DeleteRecordsPartition,
        offset_for_leader_epoch_request::OffsetForLeaderTopic,
        offset_for_leader_epoch_request::OffsetForLeaderPartition,
        add_partitions_to_txn_request::AddPartitionsToTxnTopic,
        add_partitions_to_txn_request::AddPartitionsToTxnTransaction,
        write_txn_markers_request::WritableTxnMarker,
        write_txn_markers_request::WritableTxnMarkerTopic,
        txn_offset_commit_request::TxnOffsetCommitRequestTopic,
        txn_offset_commit_request::TxnOffsetCommitRequestPartition,
        describe_configs_request::DescribeConfigsResource,
        alter_configs_request::AlterConfigsResource,
        alter_configs_request::AlterableConfig,
        create_partitions_request::CreatePartitionsTopic,
        create_partitions_request::CreatePartitionsAssignment,
        incremental_alter_configs_request::AlterConfigsResource,
        incremental_alter_configs_request::AlterableConfig,
        offset_delete_request::OffsetDeleteRequestTopic,
        offset_delete_request::OffsetDeleteRequestPartition,
        describe_log_dirs_request::DescribableLogDirTopic,
        describe_producers_request::TopicRequest,
        create_acls_request::AclCreation,
        delete_acls_request::DeleteAclsFilter,
        alter_replica_log_dirs_request::AlterReplicaLogDir,
        alter_replica_log_dirs_request::AlterReplicaLogDirTopic,
        create_delegation_token_request::CreatableRenewers,
        describe_delegation_token_request::DescribeDelegationTokenOwner,
        elect_leaders_request::TopicPartitions,
        alter_partition_reassignments_request::ReassignableTopic,
        alter_partition_reassignments_request::ReassignablePartition,
        list_partition_reassignments_request::ListPartitionReassignmentsTopics,
        describe_client_quotas_request::ComponentData,
        alter_client_quotas_request::EntryData,
        alter_client_quotas_request::EntityData,
        alter_client_quotas_request::OpData,
        describe_user_scram_credentials_request::UserName,
        alter_user_scram_credentials_request::ScramCredentialDeletion,
        alter_user_scram_credentials_request::ScramCredentialUpsertion,
        describe_quorum_request::TopicData,
        describe_quorum_request::PartitionData,
        update_features_request::FeatureUpdateKey,
        consumer_group_heartbeat_request::TopicPartitions,
        describe_topic_partitions_request::TopicRequest,
        delete_topics_request::DeleteTopicState,
        share_fetch_request::FetchTopic,
        share_fetch_request::FetchPartition,
        share_fetch_request::AcknowledgementBatch,
        streams_group_heartbeat_request::TopicInfo,
        streams_group_heartbeat_request::CopartitionGroup,
        streams_group_heartbeat_request::KeyValue,
        streams_group_heartbeat_request::TaskIds,
    );
    assert!(std::mem::size_of::<StrBytes>() <= TEXT_BYTES);
}

/// The shapes are tables, so their depth bounds the walk's recursion.
#[test]
fn shapes_are_shallow() {
    fn depth(shape: &'static Shape, version: i16) -> usize {
        let inner = shape.fields_in(version).map(|field| match field.kind {
            FieldKind::List(inner) | FieldKind::Maybe(inner) | FieldKind::Struct(inner) => depth(inner, version),
            FieldKind::Fixed(_) | FieldKind::Text | FieldKind::Blob | FieldKind::FixedList(_) | FieldKind::TextList => {
                0
            }
        });
        1 + inner.max().unwrap_or(0)
    }
    for (api, version) in every_version() {
        assert!(depth(of(api), version) <= 5, "{api} {version}");
    }
}

/// If the guard accepts a body, the codec must decode the same bytes or refuse them. A count that the guard missed
/// would abort this process with a failed allocation.
fn agrees(api: Api, version: i16, body: &Bytes) -> Result<(), TestCaseError> {
    if let Ok(passed) = check(api, version, body)
        && let Ok(decoded) = codec(api, version, body)
    {
        prop_assert_eq!(passed.consumed, decoded.consumed, "{} {}: {:x?}", api, version, body);
    }
    Ok(())
}

fn any_version() -> impl Strategy<Value = (Api, i16)> {
    proptest::sample::select(every_version().collect::<Vec<_>>())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 20_000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn random_bytes((api, version) in any_version(), body in proptest::collection::vec(any::<u8>(), 0..200)) {
        agrees(api, version, &body.into())?;
    }

    /// Small bytes often form valid lengths and counts, so these inputs reach nested fields.
    #[test]
    fn random_small_bytes((api, version) in any_version(), body in proptest::collection::vec(0_u8..4, 0..300)) {
        agrees(api, version, &body.into())?;
    }

    #[test]
    fn damaged_bodies(
        (api, version) in any_version(),
        elements in 0_usize..4,
        nulls in any::<bool>(),
        edits in proptest::collection::vec((any::<proptest::sample::Index>(), any::<u8>(), 0_u8..3), 1..4),
    ) {
        let mut body = Writer::write(api, version, elements, nulls).body().to_vec();
        for (index, byte, deed) in edits {
            let at = index.index(body.len() + 1);
            match (deed, at < body.len()) {
                (0, true) => body[at] = byte,
                (1, true) => drop(body.remove(at)),
                _ => body.insert(at, byte),
            }
        }
        agrees(api, version, &body.into())?;
    }
}
