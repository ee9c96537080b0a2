//! The shapes of the requests of share groups.

use super::{BYTE, FieldKind, INT, INTS, LONG, Shape, ShapeField, TEXT, TEXTS, UUID, list, shape};

// Group, member and its epoch, rack, names of topics.
pub(super) const SHARE_GROUP_HEARTBEAT: Shape = shape(&[TEXT, TEXT, INT, TEXT.nullable(), TEXTS.nullable()]);
// Groups, authorized operations.
pub(super) const SHARE_GROUP_DESCRIBE: Shape = shape(&[TEXTS, BYTE]);

// Group, member, session epoch, max wait, min and max bytes, max records, batch size, acquire mode, renewal, topics,
// forgotten topics.
pub(super) const SHARE_FETCH: Shape = shape(&[
    TEXT.nullable(),
    TEXT.nullable(),
    INT,
    INT,
    INT,
    INT,
    INT,
    INT,
    BYTE.since(2),
    BYTE.since(2),
    list(&ACKNOWLEDGED_TOPIC),
    list(&FORGOTTEN_TOPIC),
]);
const FORGOTTEN_TOPIC: Shape = shape(&[UUID, INTS]);
// Group, member, session epoch, renewal, topics.
pub(super) const SHARE_ACKNOWLEDGE: Shape =
    shape(&[TEXT.nullable(), TEXT.nullable(), INT, BYTE.since(2), list(&ACKNOWLEDGED_TOPIC)]);
const ACKNOWLEDGED_TOPIC: Shape = shape(&[UUID, list(&ACKNOWLEDGED_PARTITION)]);
const ACKNOWLEDGED_PARTITION: Shape = shape(&[INT, list(&ACKNOWLEDGMENTS)]);
// First and last offset, verdicts.
const ACKNOWLEDGMENTS: Shape = shape(&[LONG, LONG, ShapeField::of(FieldKind::FixedList(1))]);

pub(super) const DESCRIBE_SHARE_GROUP_OFFSETS: Shape = shape(&[list(&DESCRIBED_GROUP)]);
const DESCRIBED_GROUP: Shape = shape(&[TEXT, list(&DESCRIBED_TOPIC).nullable()]);
const DESCRIBED_TOPIC: Shape = shape(&[TEXT, INTS]);
// Group, topics.
pub(super) const ALTER_SHARE_GROUP_OFFSETS: Shape = shape(&[TEXT, list(&ALTERED_TOPIC)]);
const ALTERED_TOPIC: Shape = shape(&[TEXT, list(&ALTERED_PARTITION)]);
// Partition, start offset.
const ALTERED_PARTITION: Shape = shape(&[INT, LONG]);
// Group, topics.
pub(super) const DELETE_SHARE_GROUP_OFFSETS: Shape = shape(&[TEXT, list(&DELETED_TOPIC)]);
const DELETED_TOPIC: Shape = shape(&[TEXT]);
