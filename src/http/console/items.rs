//! The JSON form of records and markers.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::Serialize;

use oncelog_engine::batch::{BatchHeader, add_sequence};
use oncelog_engine::{Offset, Outcome};
use oncelog_payload::{RecordSearch, SchemaFramed, ShownRecord, ValueMeaning};

/// The size charged for a header in addition to its name and value, so that many empty headers are truncated too.
const HEADER_COST_BYTES: usize = 16;
/// The number of bytes that an excerpt includes before a search match.
const CONTEXT_BYTES: usize = 40;

#[derive(Serialize)]
pub(super) struct Item {
    pub(super) partition: i32,
    pub(super) offset: Offset,
    pub(super) timestamp_unix_ms: i64,
    /// The `ref` of its transaction, once that is known.
    pub(super) txn: Option<String>,
    /// The producer id, if it belongs to a transaction.
    #[serde(skip)]
    pub(super) txn_producer: Option<i64>,
    #[serde(flatten)]
    kind: Kind,
}

#[derive(Serialize)]
#[serde(tag = "kind", rename_all = "lowercase")]
enum Kind {
    Record(Box<Record>),
    Marker { outcome: &'static str },
}

#[derive(Serialize)]
struct Record {
    timestamp_type: &'static str,
    key: Option<Excerpt>,
    value: Option<Excerpt>,
    headers: Vec<RecordHeader>,
    #[serde(skip_serializing_if = "is_default")]
    headers_cut: bool,
    size_bytes: usize,
    compression: &'static str,
    producer: Option<Sequenced>,
}

#[derive(Serialize)]
struct RecordHeader {
    name: String,
    value: Option<Excerpt>,
}

#[derive(Serialize)]
struct Sequenced {
    producer_id: i64,
    producer_epoch: i16,
    sequence: i32,
}

/// A key or value, possibly truncated.
#[derive(Serialize)]
struct Excerpt {
    size: usize,
    #[serde(flatten)]
    content: Content,
    #[serde(skip_serializing_if = "is_default")]
    cut: bool,
    #[serde(skip_serializing_if = "is_default")]
    skipped: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema: Option<Box<SchemaJson>>,
}

/// What a schema registry makes of a key or value. Without a registry, only the id is known.
#[derive(Serialize)]
struct SchemaJson {
    id: i32,
    format: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<String>,
    /// Its text is JSON.
    decoded: Option<Excerpt>,
    error: Option<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum Content {
    Text(String),
    Base64(String),
}

pub(super) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

pub(super) fn outcome_name(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Commit => "commit",
        Outcome::Abort => "abort",
    }
}

impl Item {
    pub(super) fn marker(partition: i32, batch: &BatchHeader, outcome: Outcome) -> Self {
        let offset = batch.base_offset;
        let timestamp_unix_ms = batch.max_timestamp;
        let kind = Kind::Marker { outcome: outcome_name(outcome) };
        Self { partition, offset, timestamp_unix_ms, txn: None, txn_producer: Some(batch.producer_id), kind }
    }

    pub(super) fn record(
        partition: i32,
        batch: &BatchHeader,
        shown: &ShownRecord<'_>,
        cut: usize,
        search: &mut RecordSearch,
    ) -> Self {
        let record = shown.record;
        let mut headers = Vec::new();
        let mut headers_cut = false;
        let mut budget = cut;
        for (name, value) in record.headers() {
            let Some(left) = budget.checked_sub(name.len() + HEADER_COST_BYTES) else {
                headers_cut = true;
                break;
            };
            budget = left.saturating_sub(value.map_or(0, <[u8]>::len));
            let value = value.map(|value| Excerpt::of(value, left, search));
            headers.push(RecordHeader { name: String::from_utf8_lossy(name).into_owned(), value });
        }
        let delta = i32::try_from(record.offset - batch.base_offset).unwrap_or(0);
        let codec = (0..).zip(["none", "gzip", "snappy", "lz4", "zstd"]).find(|(codec, _)| *codec == batch.codec());
        let kind = Kind::Record(Box::new(Record {
            timestamp_type: if batch.is_log_append_time() { "log_append" } else { "create" },
            key: record.key.map(|key| Excerpt::described(key, shown.key.as_ref(), cut, search)),
            value: record.value.map(|value| Excerpt::described(value, shown.value.as_ref(), cut, search)),
            headers,
            headers_cut,
            size_bytes: record.size,
            compression: codec.map_or("unknown", |(_, name)| name),
            producer: batch.producer().map(|producer| Sequenced {
                producer_id: producer.id,
                producer_epoch: producer.epoch,
                sequence: add_sequence(batch.base_sequence, delta),
            }),
        }));
        let txn_producer = batch.is_transactional().then_some(batch.producer_id);
        Self { partition, offset: record.offset, timestamp_unix_ms: record.timestamp, txn: None, txn_producer, kind }
    }

    /// Estimates the memory that the item for this record needs.
    pub(super) fn bytes_of(shown: &ShownRecord<'_>, cut: usize) -> usize {
        let decoded = [&shown.key, &shown.value].into_iter().flatten().map(|framed| framed.json().map_or(0, str::len));
        let decoded: usize = decoded.map(|bytes| size_of::<SchemaJson>() + bytes.min(cut)).sum();
        size_of::<Self>() + size_of::<Record>() + shown.record.size.min(3 * cut) + decoded
    }
}

impl Excerpt {
    fn described(bytes: &[u8], framed: Option<&SchemaFramed>, max: usize, search: &mut RecordSearch) -> Self {
        let schema = framed.map(|SchemaFramed { schema_id: id, meaning }| {
            let (format, decoded, error) = match meaning {
                ValueMeaning::Unknown => (None, None, None),
                ValueMeaning::Decoded { format, json, .. } => {
                    (Some(*format), Some(Self::of(json.as_bytes(), max, search)), None)
                }
                ValueMeaning::Undecoded(why) | ValueMeaning::Unanswered(why) => (None, None, Some(why.clone())),
            };
            let message = if let ValueMeaning::Decoded { message, .. } = meaning { message.clone() } else { None };
            Box::new(SchemaJson { id: *id, format, message, decoded, error })
        });
        Self { schema, ..Self::of(bytes, max, search) }
    }

    /// Takes the first `max` bytes, or the bytes around the search match if it comes later.
    fn of(bytes: &[u8], max: usize, search: &mut RecordSearch) -> Self {
        let size = bytes.len();
        let cut = bytes.len() > max;
        let found = if cut { search.find(bytes) } else { None };
        let beyond = found.filter(|at| at + search.bytes() > max);
        let from = beyond.map_or(0, |at| at.saturating_sub(CONTEXT_BYTES.min(max.saturating_sub(search.bytes()))));
        let to = size.min(from + max);
        let Ok(text) = std::str::from_utf8(bytes) else {
            let content = Content::Base64(BASE64_STANDARD.encode(bytes.get(from..to).unwrap_or_default()));
            return Self { size, content, cut, skipped: from, schema: None };
        };
        let mut boundaries = (from..=to).filter(|at| text.is_char_boundary(*at));
        let from = boundaries.next().unwrap_or(from);
        let part = text.get(from..boundaries.next_back().unwrap_or(from)).unwrap_or_default();
        Self { size, content: Content::Text(part.to_owned()), cut, skipped: from, schema: None }
    }
}
