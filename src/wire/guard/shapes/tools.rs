//! The shapes of the requests for security, cluster administration and unsupported features.

use super::{BLOB, BYTE, FieldKind, INT, INTS, LONG, SHORT, Shape, ShapeField, TEXT, TEXTS, UUID, list, shape};

// Mechanism.
pub(super) const SASL_HANDSHAKE: Shape = shape(&[TEXT]);
pub(super) const SASL_AUTHENTICATE: Shape = shape(&[BLOB]);

// Kind, name and pattern of the resource, principal, host, operation, permission.
pub(super) const DESCRIBE_ACLS: Shape =
    shape(&[BYTE, TEXT.nullable(), BYTE, TEXT.nullable(), TEXT.nullable(), BYTE, BYTE]);
pub(super) const CREATE_ACLS: Shape = shape(&[list(&CREATE_ACLS_ENTRY)]);
const CREATE_ACLS_ENTRY: Shape = shape(&[BYTE, TEXT, BYTE, TEXT, TEXT, BYTE, BYTE]);
pub(super) const DELETE_ACLS: Shape = shape(&[list(&DESCRIBE_ACLS)]);

// Directories, each with the partitions to move there.
pub(super) const ALTER_REPLICA_LOG_DIRS: Shape = shape(&[list(&ALTER_REPLICA_LOG_DIR)]);
const ALTER_REPLICA_LOG_DIR: Shape = shape(&[TEXT, list(&TOPIC_PARTITIONS)]);
const TOPIC_PARTITIONS: Shape = shape(&[TEXT, INTS]);

// Owner's type and name, renewers, max lifetime.
pub(super) const CREATE_DELEGATION_TOKEN: Shape =
    shape(&[TEXT.since(3).nullable(), TEXT.since(3).nullable(), list(&PRINCIPAL), LONG]);
const PRINCIPAL: Shape = shape(&[TEXT, TEXT]);
// Token's HMAC, period.
pub(super) const RENEW_DELEGATION_TOKEN: Shape = shape(&[BLOB, LONG]);
pub(super) const EXPIRE_DELEGATION_TOKEN: Shape = shape(&[BLOB, LONG]);
pub(super) const DESCRIBE_DELEGATION_TOKEN: Shape = shape(&[list(&PRINCIPAL).nullable()]);

// Election type, partitions, timeout.
pub(super) const ELECT_LEADERS: Shape = shape(&[BYTE.since(1), list(&TOPIC_PARTITIONS).nullable(), INT]);

// Timeout, whether the number of replicas may change, topics.
pub(super) const ALTER_PARTITION_REASSIGNMENTS: Shape = shape(&[INT, BYTE.since(1), list(&REASSIGNED_TOPIC)]);
const REASSIGNED_TOPIC: Shape = shape(&[TEXT, list(&REASSIGNED_PARTITION)]);
// Partition, replicas.
const REASSIGNED_PARTITION: Shape = shape(&[INT, INTS.nullable()]);
// Timeout, topics.
pub(super) const LIST_PARTITION_REASSIGNMENTS: Shape = shape(&[INT, list(&TOPIC_PARTITIONS).nullable()]);

// Components, strict.
pub(super) const DESCRIBE_CLIENT_QUOTAS: Shape = shape(&[list(&QUOTA_COMPONENT), BYTE]);
// Entity type, match type, name.
const QUOTA_COMPONENT: Shape = shape(&[TEXT, BYTE, TEXT.nullable()]);
// Entries, validate only.
pub(super) const ALTER_CLIENT_QUOTAS: Shape = shape(&[list(&QUOTA_ENTRY), BYTE]);
// Entity, operations.
const QUOTA_ENTRY: Shape = shape(&[list(&QUOTA_ENTITY), list(&QUOTA_OPERATION)]);
const QUOTA_ENTITY: Shape = shape(&[TEXT, TEXT.nullable()]);
// Key, value, remove.
const QUOTA_OPERATION: Shape = shape(&[TEXT, LONG, BYTE]);

// Client instance id.
pub(super) const GET_TELEMETRY_SUBSCRIPTIONS: Shape = shape(&[UUID]);
// Client instance id, subscription id, terminating, codec, metrics.
pub(super) const PUSH_TELEMETRY: Shape = shape(&[UUID, INT, BYTE, BYTE, BLOB]);

pub(super) const DESCRIBE_USER_SCRAM_CREDENTIALS: Shape = shape(&[list(&USER).nullable()]);
const USER: Shape = shape(&[TEXT]);
// Deletions, upsertions.
pub(super) const ALTER_USER_SCRAM_CREDENTIALS: Shape = shape(&[list(&SCRAM_DELETION), list(&SCRAM_UPSERTION)]);
// User, mechanism.
const SCRAM_DELETION: Shape = shape(&[TEXT, BYTE]);
// User, mechanism, iterations, salt, salted password.
const SCRAM_UPSERTION: Shape = shape(&[TEXT, BYTE, INT, BLOB, BLOB]);

pub(super) const DESCRIBE_QUORUM: Shape = shape(&[list(&QUORUM_TOPIC)]);
const QUORUM_TOPIC: Shape = shape(&[TEXT, list(&QUORUM_PARTITION)]);
const QUORUM_PARTITION: Shape = shape(&[INT]);

// Timeout, updates, validate only.
pub(super) const UPDATE_FEATURES: Shape = shape(&[INT, list(&FEATURE_UPDATE), BYTE.since(1)]);
// Feature, level, allow downgrade, upgrade type.
const FEATURE_UPDATE: Shape = shape(&[TEXT, SHORT, BYTE.until(0), BYTE.since(1)]);

// Broker.
pub(super) const UNREGISTER_BROKER: Shape = shape(&[INT]);

// Group, member and its epoch, instance, rack, rebalance timeout, names and pattern of topics, assignor, partitions.
pub(super) const CONSUMER_GROUP_HEARTBEAT: Shape = shape(&[
    TEXT,
    TEXT,
    INT,
    TEXT.nullable(),
    TEXT.nullable(),
    INT,
    TEXTS.nullable(),
    TEXT.since(1).nullable(),
    TEXT.nullable(),
    list(&OWNED_PARTITIONS).nullable(),
]);
const OWNED_PARTITIONS: Shape = shape(&[UUID, INTS]);
// Groups, authorized operations.
pub(super) const CONSUMER_GROUP_DESCRIBE: Shape = shape(&[TEXTS, BYTE]);

// Resource types.
pub(super) const LIST_CONFIG_RESOURCES: Shape = shape(&[BYTES.since(1)]);
const BYTES: ShapeField = ShapeField::of(FieldKind::FixedList(1));

// Topics, partition limit, cursor.
pub(super) const DESCRIBE_TOPIC_PARTITIONS: Shape =
    shape(&[list(&USER), INT, ShapeField::of(FieldKind::Maybe(&TOPIC_PARTITIONS_CURSOR)).nullable()]);
// Topic, partition.
const TOPIC_PARTITIONS_CURSOR: Shape = shape(&[TEXT, INT]);
