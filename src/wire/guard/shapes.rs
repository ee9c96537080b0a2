//! The shapes of request bodies: every field in its order, with the versions that have it.

mod share;
mod streams;
mod tools;

use crate::apis::Api;

#[derive(Debug, Clone, Copy)]
pub enum FieldKind {
    /// This many bytes.
    Fixed(usize),
    Text,
    /// Length-prefixed bytes.
    Blob,
    /// An array of values of this many bytes each.
    FixedList(usize),
    /// An array of strings.
    TextList,
    /// An array of structs.
    List(&'static Shape),
    /// A nullable struct, preceded by a presence byte.
    Maybe(&'static Shape),
    /// A struct that is the value of a tagged field.
    Struct(&'static Shape),
}

/// A field and the versions that have it.
#[derive(Debug, Clone, Copy)]
pub struct ShapeField {
    pub kind: FieldKind,
    pub since: i16,
    pub until: i16,
    /// The first version in which it may be null.
    pub null_since: i16,
}

/// The fields of a struct, and its known tagged fields by number.
#[derive(Debug)]
pub struct Shape {
    fields: &'static [ShapeField],
    pub tags: &'static [(u32, ShapeField)],
}

impl Shape {
    pub fn fields_in(&self, version: i16) -> impl Iterator<Item = &'static ShapeField> + use<> {
        self.fields.iter().filter(move |field| field.since <= version && version <= field.until)
    }

    /// Returns the minimum encoded size of a value of this shape.
    pub fn min_bytes(&self, version: i16, flexible: bool) -> usize {
        let fields: usize = self
            .fields_in(version)
            .map(|field| match field.kind {
                FieldKind::Fixed(width) => width,
                FieldKind::Maybe(_) => 1,
                FieldKind::Struct(shape) => shape.min_bytes(version, flexible),
                FieldKind::Text
                | FieldKind::Blob
                | FieldKind::FixedList(_)
                | FieldKind::TextList
                | FieldKind::List(_)
                    if flexible =>
                {
                    1
                }
                FieldKind::Text => 2,
                FieldKind::Blob | FieldKind::FixedList(_) | FieldKind::TextList | FieldKind::List(_) => 4,
            })
            .sum();
        fields.saturating_add(usize::from(flexible))
    }
}

impl ShapeField {
    const fn of(kind: FieldKind) -> Self {
        Self { kind, since: 0, until: i16::MAX, null_since: i16::MAX }
    }

    const fn since(mut self, version: i16) -> Self {
        self.since = version;
        self
    }

    const fn until(mut self, version: i16) -> Self {
        self.until = version;
        self
    }

    /// May be null in every version.
    const fn nullable(self) -> Self {
        self.null_since(0)
    }

    const fn null_since(mut self, version: i16) -> Self {
        self.null_since = version;
        self
    }
}

const BYTE: ShapeField = ShapeField::of(FieldKind::Fixed(1));
const SHORT: ShapeField = ShapeField::of(FieldKind::Fixed(2));
const INT: ShapeField = ShapeField::of(FieldKind::Fixed(4));
const LONG: ShapeField = ShapeField::of(FieldKind::Fixed(8));
const UUID: ShapeField = ShapeField::of(FieldKind::Fixed(16));
const TEXT: ShapeField = ShapeField::of(FieldKind::Text);
const BLOB: ShapeField = ShapeField::of(FieldKind::Blob);
const INTS: ShapeField = ShapeField::of(FieldKind::FixedList(4));
const LONGS: ShapeField = ShapeField::of(FieldKind::FixedList(8));
const TEXTS: ShapeField = ShapeField::of(FieldKind::TextList);

const fn list(shape: &'static Shape) -> ShapeField {
    ShapeField::of(FieldKind::List(shape))
}

const fn shape(fields: &'static [ShapeField]) -> Shape {
    Shape { fields, tags: &[] }
}

/// The shape of an API's request body.
pub const fn of(api: Api) -> &'static Shape {
    match api {
        Api::Produce => &PRODUCE,
        Api::Fetch => &FETCH,
        Api::ListOffsets => &LIST_OFFSETS,
        Api::Metadata => &METADATA,
        Api::OffsetCommit => &OFFSET_COMMIT,
        Api::OffsetFetch => &OFFSET_FETCH,
        Api::FindCoordinator => &FIND_COORDINATOR,
        Api::JoinGroup => &JOIN_GROUP,
        Api::Heartbeat => &HEARTBEAT,
        Api::LeaveGroup => &LEAVE_GROUP,
        Api::SyncGroup => &SYNC_GROUP,
        Api::DescribeGroups => &DESCRIBE_GROUPS,
        Api::ListGroups => &LIST_GROUPS,
        Api::ApiVersions => &API_VERSIONS,
        Api::CreateTopics => &CREATE_TOPICS,
        Api::DeleteTopics => &DELETE_TOPICS,
        Api::DeleteRecords => &DELETE_RECORDS,
        Api::InitProducerId => &INIT_PRODUCER_ID,
        Api::OffsetForLeaderEpoch => &OFFSET_FOR_LEADER_EPOCH,
        Api::AddPartitionsToTxn => &ADD_PARTITIONS_TO_TXN,
        Api::AddOffsetsToTxn => &ADD_OFFSETS_TO_TXN,
        Api::EndTxn => &END_TXN,
        Api::WriteTxnMarkers => &WRITE_TXN_MARKERS,
        Api::TxnOffsetCommit => &TXN_OFFSET_COMMIT,
        Api::DescribeConfigs => &DESCRIBE_CONFIGS,
        Api::AlterConfigs => &ALTER_CONFIGS,
        Api::DescribeLogDirs => &DESCRIBE_LOG_DIRS,
        Api::CreatePartitions => &CREATE_PARTITIONS,
        Api::DeleteGroups => &DELETE_GROUPS,
        Api::IncrementalAlterConfigs => &INCREMENTAL_ALTER_CONFIGS,
        Api::OffsetDelete => &OFFSET_DELETE,
        Api::DescribeCluster => &DESCRIBE_CLUSTER,
        Api::DescribeProducers => &DESCRIBE_PRODUCERS,
        Api::DescribeTransactions => &DESCRIBE_TRANSACTIONS,
        Api::ListTransactions => &LIST_TRANSACTIONS,
        Api::SaslHandshake => &tools::SASL_HANDSHAKE,
        Api::DescribeAcls => &tools::DESCRIBE_ACLS,
        Api::CreateAcls => &tools::CREATE_ACLS,
        Api::DeleteAcls => &tools::DELETE_ACLS,
        Api::AlterReplicaLogDirs => &tools::ALTER_REPLICA_LOG_DIRS,
        Api::SaslAuthenticate => &tools::SASL_AUTHENTICATE,
        Api::CreateDelegationToken => &tools::CREATE_DELEGATION_TOKEN,
        Api::RenewDelegationToken => &tools::RENEW_DELEGATION_TOKEN,
        Api::ExpireDelegationToken => &tools::EXPIRE_DELEGATION_TOKEN,
        Api::DescribeDelegationToken => &tools::DESCRIBE_DELEGATION_TOKEN,
        Api::ElectLeaders => &tools::ELECT_LEADERS,
        Api::AlterPartitionReassignments => &tools::ALTER_PARTITION_REASSIGNMENTS,
        Api::ListPartitionReassignments => &tools::LIST_PARTITION_REASSIGNMENTS,
        Api::DescribeClientQuotas => &tools::DESCRIBE_CLIENT_QUOTAS,
        Api::AlterClientQuotas => &tools::ALTER_CLIENT_QUOTAS,
        Api::GetTelemetrySubscriptions => &tools::GET_TELEMETRY_SUBSCRIPTIONS,
        Api::PushTelemetry => &tools::PUSH_TELEMETRY,
        Api::DescribeUserScramCredentials => &tools::DESCRIBE_USER_SCRAM_CREDENTIALS,
        Api::AlterUserScramCredentials => &tools::ALTER_USER_SCRAM_CREDENTIALS,
        Api::DescribeQuorum => &tools::DESCRIBE_QUORUM,
        Api::UpdateFeatures => &tools::UPDATE_FEATURES,
        Api::UnregisterBroker => &tools::UNREGISTER_BROKER,
        Api::ConsumerGroupHeartbeat => &tools::CONSUMER_GROUP_HEARTBEAT,
        Api::ConsumerGroupDescribe => &tools::CONSUMER_GROUP_DESCRIBE,
        Api::ListConfigResources => &tools::LIST_CONFIG_RESOURCES,
        Api::DescribeTopicPartitions => &tools::DESCRIBE_TOPIC_PARTITIONS,
        Api::ShareGroupHeartbeat => &share::SHARE_GROUP_HEARTBEAT,
        Api::ShareGroupDescribe => &share::SHARE_GROUP_DESCRIBE,
        Api::ShareFetch => &share::SHARE_FETCH,
        Api::ShareAcknowledge => &share::SHARE_ACKNOWLEDGE,
        Api::StreamsGroupHeartbeat => &streams::STREAMS_GROUP_HEARTBEAT,
        Api::StreamsGroupDescribe => &streams::STREAMS_GROUP_DESCRIBE,
        Api::DescribeShareGroupOffsets => &share::DESCRIBE_SHARE_GROUP_OFFSETS,
        Api::AlterShareGroupOffsets => &share::ALTER_SHARE_GROUP_OFFSETS,
        Api::DeleteShareGroupOffsets => &share::DELETE_SHARE_GROUP_OFFSETS,
    }
}

// Transactional id, acks, timeout, topics.
const PRODUCE: Shape = shape(&[TEXT.nullable(), SHORT, INT, list(&PRODUCE_TOPIC)]);
const PRODUCE_TOPIC: Shape = shape(&[TEXT.until(12), UUID.since(13), list(&PRODUCE_PARTITION)]);
const PRODUCE_PARTITION: Shape = shape(&[INT, BLOB.nullable()]);

// Replica, max wait, min bytes, max bytes, isolation, session id and epoch, topics, forgotten topics, rack.
const FETCH: Shape = Shape {
    fields: &[
        INT.until(14),
        INT,
        INT,
        INT,
        BYTE,
        INT.since(7),
        INT.since(7),
        list(&FETCH_TOPIC),
        list(&FORGOTTEN_TOPIC).since(7),
        TEXT.since(11),
    ],
    // The cluster id, and the replica from version 15 on.
    tags: &[(0, TEXT.nullable()), (1, ShapeField::of(FieldKind::Struct(&FETCH_REPLICA)))],
};
// Id, epoch.
const FETCH_REPLICA: Shape = shape(&[INT, LONG]);
const FETCH_TOPIC: Shape = shape(&[TEXT.until(12), UUID.since(13), list(&FETCH_PARTITION)]);
// Partition, leader epoch, offset, last fetched epoch, log start, max bytes.
const FETCH_PARTITION: Shape = Shape {
    fields: &[INT, INT.since(9), LONG, INT.since(12), LONG.since(5), INT],
    // A follower's directory and high watermark.
    tags: &[(0, UUID), (1, LONG)],
};
const FORGOTTEN_TOPIC: Shape = shape(&[TEXT.until(12), UUID.since(13), INTS]);

// Replica, isolation, topics, timeout.
const LIST_OFFSETS: Shape = shape(&[INT, BYTE.since(2), list(&LIST_OFFSETS_TOPIC), INT.since(10)]);
const LIST_OFFSETS_TOPIC: Shape = shape(&[TEXT, list(&LIST_OFFSETS_PARTITION)]);
// Partition, leader epoch, timestamp.
const LIST_OFFSETS_PARTITION: Shape = shape(&[INT, INT.since(4), LONG]);

// Topics (null from 1: M-204, V-108), auto-creation, authorized operations of cluster and topics.
const METADATA: Shape =
    shape(&[list(&METADATA_TOPIC).null_since(1), BYTE.since(4), BYTE.since(8).until(10), BYTE.since(8)]);
// Id, name.
const METADATA_TOPIC: Shape = shape(&[UUID.since(10), TEXT.null_since(10)]);

// Group, generation, member, instance, retention, topics.
const OFFSET_COMMIT: Shape =
    shape(&[TEXT, INT, TEXT, TEXT.since(7).nullable(), LONG.until(4), list(&OFFSET_COMMIT_TOPIC)]);
const OFFSET_COMMIT_TOPIC: Shape = shape(&[TEXT.until(9), UUID.since(10), list(&OFFSET_COMMIT_PARTITION)]);
// Partition, offset, leader epoch, metadata.
const OFFSET_COMMIT_PARTITION: Shape = shape(&[INT, LONG, INT.since(6), TEXT.nullable()]);

// One group and its topics (null from 2: V-108), or several groups, then whether offsets must be stable.
const OFFSET_FETCH: Shape = shape(&[
    TEXT.until(7),
    list(&OFFSET_FETCH_TOPIC).until(7).null_since(2),
    list(&OFFSET_FETCH_GROUP).since(8),
    BYTE.since(7),
]);
const OFFSET_FETCH_TOPIC: Shape = shape(&[TEXT.until(9), UUID.since(10), INTS]);
// Group, member and its epoch, topics.
const OFFSET_FETCH_GROUP: Shape =
    shape(&[TEXT, TEXT.since(9).nullable(), INT.since(9), list(&OFFSET_FETCH_TOPIC).nullable()]);

// Key, key type, keys.
const FIND_COORDINATOR: Shape = shape(&[TEXT.until(3), BYTE.since(1), TEXTS.since(4)]);

// Group, session and rebalance timeouts, member, instance, protocol type, protocols, reason.
const JOIN_GROUP: Shape = shape(&[
    TEXT,
    INT,
    INT.since(1),
    TEXT,
    TEXT.since(5).nullable(),
    TEXT,
    list(&JOIN_GROUP_PROTOCOL),
    TEXT.since(8).nullable(),
]);
const JOIN_GROUP_PROTOCOL: Shape = shape(&[TEXT, BLOB]);

// Group, generation, member, instance.
const HEARTBEAT: Shape = shape(&[TEXT, INT, TEXT, TEXT.since(3).nullable()]);

// Group, then one member or several.
const LEAVE_GROUP: Shape = shape(&[TEXT, TEXT.until(2), list(&LEAVE_GROUP_MEMBER).since(3)]);
// Member, instance, reason.
const LEAVE_GROUP_MEMBER: Shape = shape(&[TEXT, TEXT.nullable(), TEXT.since(5).nullable()]);

// Group, generation, member, instance, protocol type and name, assignments.
const SYNC_GROUP: Shape = shape(&[
    TEXT,
    INT,
    TEXT,
    TEXT.since(3).nullable(),
    TEXT.since(5).nullable(),
    TEXT.since(5).nullable(),
    list(&SYNC_GROUP_ASSIGNMENT),
]);
const SYNC_GROUP_ASSIGNMENT: Shape = shape(&[TEXT, BLOB]);

// Groups, authorized operations.
const DESCRIBE_GROUPS: Shape = shape(&[TEXTS, BYTE.since(3)]);

// States, types.
const LIST_GROUPS: Shape = shape(&[TEXTS.since(4), TEXTS.since(5)]);

// The client software's name and version.
const API_VERSIONS: Shape = shape(&[TEXT.since(3), TEXT.since(3)]);

// Topics, timeout, validate only.
const CREATE_TOPICS: Shape = shape(&[list(&CREATE_TOPICS_TOPIC), INT, BYTE]);
// Name, partitions, replication factor, assignments, settings.
const CREATE_TOPICS_TOPIC: Shape =
    shape(&[TEXT, INT, SHORT, list(&CREATE_TOPICS_ASSIGNMENT), list(&CREATE_TOPICS_SETTING)]);
const CREATE_TOPICS_ASSIGNMENT: Shape = shape(&[INT, INTS]);
const CREATE_TOPICS_SETTING: Shape = shape(&[TEXT, TEXT.nullable()]);

// Topics, or their names, and timeout.
const DELETE_TOPICS: Shape = shape(&[list(&DELETE_TOPICS_TOPIC).since(6), TEXTS.until(5), INT]);
// Name, id.
const DELETE_TOPICS_TOPIC: Shape = shape(&[TEXT.nullable(), UUID]);

// Topics, timeout.
const DELETE_RECORDS: Shape = shape(&[list(&DELETE_RECORDS_TOPIC), INT]);
const DELETE_RECORDS_TOPIC: Shape = shape(&[TEXT, list(&DELETE_RECORDS_PARTITION)]);
// Partition, new log start offset.
const DELETE_RECORDS_PARTITION: Shape = shape(&[INT, LONG]);

// Transactional id, timeout, producer id and epoch.
const INIT_PRODUCER_ID: Shape =
    shape(&[TEXT.nullable(), INT, LONG.since(3), SHORT.since(3), BYTE.since(6), BYTE.since(6)]);

// Replica, topics.
const OFFSET_FOR_LEADER_EPOCH: Shape = shape(&[INT.since(3), list(&OFFSET_FOR_LEADER_TOPIC)]);
const OFFSET_FOR_LEADER_TOPIC: Shape = shape(&[TEXT, list(&OFFSET_FOR_LEADER_PARTITION)]);
// Partition, current epoch, requested epoch.
const OFFSET_FOR_LEADER_PARTITION: Shape = shape(&[INT, INT, INT]);

// Several transactions, or one transactional id with its producer id, epoch and topics.
const ADD_PARTITIONS_TO_TXN: Shape = shape(&[
    list(&ADD_PARTITIONS_TRANSACTION).since(4),
    TEXT.until(3),
    LONG.until(3),
    SHORT.until(3),
    list(&ADD_PARTITIONS_TOPIC).until(3),
]);
// Transactional id, producer id and epoch, verify only, topics.
const ADD_PARTITIONS_TRANSACTION: Shape = shape(&[TEXT, LONG, SHORT, BYTE, list(&ADD_PARTITIONS_TOPIC)]);
const ADD_PARTITIONS_TOPIC: Shape = shape(&[TEXT, INTS]);

// Transactional id, producer id and epoch, group.
const ADD_OFFSETS_TO_TXN: Shape = shape(&[TEXT, LONG, SHORT, TEXT]);

// Transactional id, producer id and epoch, committed.
const END_TXN: Shape = shape(&[TEXT, LONG, SHORT, BYTE]);

const WRITE_TXN_MARKERS: Shape = shape(&[list(&WRITE_TXN_MARKER)]);
// Producer id and epoch, committed, topics, coordinator epoch.
const WRITE_TXN_MARKER: Shape = shape(&[LONG, SHORT, BYTE, list(&WRITE_TXN_MARKER_TOPIC), INT]);
const WRITE_TXN_MARKER_TOPIC: Shape = shape(&[TEXT, INTS]);

// Transactional id, group, producer id and epoch, generation, member, instance, topics.
const TXN_OFFSET_COMMIT: Shape = shape(&[
    TEXT,
    TEXT,
    LONG,
    SHORT,
    INT.since(3),
    TEXT.since(3),
    TEXT.since(3).nullable(),
    list(&TXN_OFFSET_COMMIT_TOPIC),
]);
const TXN_OFFSET_COMMIT_TOPIC: Shape = shape(&[TEXT.until(5), UUID.since(6), list(&TXN_OFFSET_COMMIT_PARTITION)]);
// Partition, offset, leader epoch, metadata.
const TXN_OFFSET_COMMIT_PARTITION: Shape = shape(&[INT, LONG, INT.since(2), TEXT.nullable()]);

// Resources, synonyms, documentation.
const DESCRIBE_CONFIGS: Shape = shape(&[list(&DESCRIBE_CONFIGS_RESOURCE), BYTE, BYTE.since(3)]);
// Kind, name, keys.
const DESCRIBE_CONFIGS_RESOURCE: Shape = shape(&[BYTE, TEXT, TEXTS.nullable()]);

// Resources, validate only.
const ALTER_CONFIGS: Shape = shape(&[list(&ALTER_CONFIGS_RESOURCE), BYTE]);
// Kind, name, settings.
const ALTER_CONFIGS_RESOURCE: Shape = shape(&[BYTE, TEXT, list(&ALTER_CONFIGS_SETTING)]);
const ALTER_CONFIGS_SETTING: Shape = shape(&[TEXT, TEXT.nullable()]);

// Topics, timeout, validate only.
const CREATE_PARTITIONS: Shape = shape(&[list(&CREATE_PARTITIONS_TOPIC), INT, BYTE]);
// Name, count, assignments.
const CREATE_PARTITIONS_TOPIC: Shape = shape(&[TEXT, INT, list(&CREATE_PARTITIONS_ASSIGNMENT).nullable()]);
const CREATE_PARTITIONS_ASSIGNMENT: Shape = shape(&[INTS]);

const DELETE_GROUPS: Shape = shape(&[TEXTS]);

// Resources, validate only.
const INCREMENTAL_ALTER_CONFIGS: Shape = shape(&[list(&INCREMENTAL_ALTER_CONFIGS_RESOURCE), BYTE]);
// Kind, name, settings.
const INCREMENTAL_ALTER_CONFIGS_RESOURCE: Shape = shape(&[BYTE, TEXT, list(&INCREMENTAL_ALTER_CONFIGS_SETTING)]);
// Name, operation, value.
const INCREMENTAL_ALTER_CONFIGS_SETTING: Shape = shape(&[TEXT, BYTE, TEXT.nullable()]);

// Group, topics.
const OFFSET_DELETE: Shape = shape(&[TEXT, list(&OFFSET_DELETE_TOPIC)]);
const OFFSET_DELETE_TOPIC: Shape = shape(&[TEXT, INTS]);

// Topics; null for all.
const DESCRIBE_LOG_DIRS: Shape = shape(&[list(&DESCRIBE_LOG_DIRS_TOPIC).nullable()]);
const DESCRIBE_LOG_DIRS_TOPIC: Shape = shape(&[TEXT, INTS]);

// Authorized operations, endpoint type, fenced brokers.
const DESCRIBE_CLUSTER: Shape = shape(&[BYTE, BYTE.since(1), BYTE.since(2)]);

const DESCRIBE_PRODUCERS: Shape = shape(&[list(&DESCRIBE_PRODUCERS_TOPIC)]);
const DESCRIBE_PRODUCERS_TOPIC: Shape = shape(&[TEXT, INTS]);

const DESCRIBE_TRANSACTIONS: Shape = shape(&[TEXTS]);

// States, producer ids, duration, pattern.
const LIST_TRANSACTIONS: Shape = shape(&[TEXTS, LONGS, LONG.since(1), TEXT.since(2).nullable()]);
