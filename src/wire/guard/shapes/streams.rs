//! The shapes of the requests of streams groups. Their fields are in the order of the codec's structs.

use super::{BYTE, FieldKind, INT, INTS, LONG, SHORT, Shape, ShapeField, TEXT, TEXTS, list, shape};

pub(super) const STREAMS_GROUP_HEARTBEAT: Shape = shape(&[
    TEXT,
    TEXT,
    INT,
    INT,
    TEXT.nullable(),
    TEXT.nullable(),
    INT,
    ShapeField::of(FieldKind::Maybe(&TOPOLOGY)),
    list(&TASK_IDS).nullable(),
    list(&TASK_IDS).nullable(),
    list(&TASK_IDS).nullable(),
    TEXT.nullable(),
    ShapeField::of(FieldKind::Maybe(&ENDPOINT)),
    list(&KEY_VALUE).nullable(),
    list(&TASK_OFFSET).nullable(),
    list(&TASK_OFFSET).nullable(),
    BYTE,
]);
const TOPOLOGY: Shape = shape(&[INT, list(&SUBTOPOLOGY)]);
const SUBTOPOLOGY: Shape =
    shape(&[TEXT, TEXTS, TEXTS, list(&INTERNAL_TOPIC), TEXTS, list(&INTERNAL_TOPIC), list(&COPARTITIONED)]);
const COPARTITIONED: Shape = shape(&[SHORTS, SHORTS, SHORTS]);
const INTERNAL_TOPIC: Shape = shape(&[TEXT, INT, SHORT, list(&KEY_VALUE)]);
const KEY_VALUE: Shape = shape(&[TEXT, TEXT]);
const ENDPOINT: Shape = shape(&[TEXT, SHORT]);
const TASK_IDS: Shape = shape(&[TEXT, INTS]);
const TASK_OFFSET: Shape = shape(&[TEXT, INT, LONG]);
const SHORTS: ShapeField = ShapeField::of(FieldKind::FixedList(2));

pub(super) const STREAMS_GROUP_DESCRIBE: Shape = shape(&[TEXTS, BYTE, BYTE.since(1)]);
