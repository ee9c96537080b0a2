//! A record as one line of JSON, which `oncelog consume` and the console write. [`json_record`](super::json_record) reads it.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::{Deserialize, Serialize};

use oncelog_engine::Offset;
use oncelog_engine::batch::contents::StoredRecord;

use super::json::checksum;
use super::{SchemaFramed, ShownRecord, ValueMeaning};

#[derive(Serialize)]
struct JsonRecord<'a> {
    topic: &'a str,
    partition: i32,
    offset: i64,
    timestamp_unix_ms: i64,
    key: Option<Payload<'a>>,
    value: Option<Payload<'a>>,
    /// A list, because names may repeat.
    headers: Vec<Header<'a>>,
}

/// The transaction that wrote a record, as far as its partition shows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct RecordTxn {
    pub producer_id: i64,
    /// `None` if its first record has not been looked for.
    pub first_offset: Option<Offset>,
    /// `None` if its marker has not been read.
    pub marker_offset: Option<Offset>,
    pub state: RecordTxnState,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RecordTxnState {
    Committed,
    Aborted,
    Open,
    /// The record is at or above the last stable offset, where a Fetch does not tell how its transaction stands.
    Unstable,
}

impl RecordTxnState {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Committed => "committed",
            Self::Aborted => "aborted",
            Self::Open => "open",
            Self::Unstable => "unstable",
        }
    }
}

#[derive(Serialize)]
struct Header<'a> {
    name: Payload<'a>,
    value: Option<Payload<'a>>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Payload<'a> {
    Text(&'a str),
    Binary { base64: String },
}

impl<'a> Payload<'a> {
    fn of(bytes: &'a [u8]) -> Self {
        str::from_utf8(bytes).map_or_else(|_| Self::Binary { base64: BASE64_STANDARD.encode(bytes) }, Self::Text)
    }
}

impl<'a> JsonRecord<'a> {
    fn of(topic: &'a str, partition: i32, record: &StoredRecord<'a>) -> Self {
        let header = |(name, value): (_, Option<_>)| Header { name: Payload::of(name), value: value.map(Payload::of) };
        Self {
            topic,
            partition,
            offset: record.offset,
            timestamp_unix_ms: record.timestamp,
            key: record.key.map(Payload::of),
            value: record.value.map(Payload::of),
            headers: record.headers().map(header).collect(),
        }
    }
}

/// Appends the record as it is stored, with one more header in place of those with its name.
pub fn write_copy(
    topic: &str,
    partition: i32,
    record: &StoredRecord<'_>,
    (name, value): (&str, &str),
    out: &mut Vec<u8>,
) -> serde_json::Result<()> {
    let mut copy = JsonRecord::of(topic, partition, record);
    copy.headers.retain(|header| !matches!(header.name, Payload::Text(other) if other == name));
    copy.headers.push(Header { name: Payload::Text(name), value: Some(Payload::Text(value)) });
    serde_json::to_writer(out, &copy)
}

/// Appends the record to `out`, without a line break.
pub fn write(
    topic: &str,
    partition: i32,
    ShownRecord { record, key, value }: &ShownRecord<'_>,
    transaction: Option<&RecordTxn>,
    out: &mut Vec<u8>,
) -> serde_json::Result<()> {
    serde_json::to_writer(&mut *out, &JsonRecord::of(topic, partition, record))?;
    // The object is opened again, because a decoded value is JSON already.
    out.pop();
    for (name, framed) in [("key_schema", key), ("value_schema", value)] {
        if let Some(framed) = &framed {
            out.extend_from_slice(format!(",\"{name}\":{}", schema(framed)).as_bytes());
        }
    }
    if let Some(transaction) = transaction {
        out.extend_from_slice(b",\"transaction\":");
        serde_json::to_writer(&mut *out, transaction)?;
    }
    out.push(b'}');
    Ok(())
}

fn schema(SchemaFramed { schema_id, meaning }: &SchemaFramed) -> String {
    match meaning {
        ValueMeaning::Unknown => format!(r#"{{"id":{schema_id}}}"#),
        ValueMeaning::Decoded { format, json, .. } => {
            let checksum = serde_json::Value::from(checksum(json));
            format!(r#"{{"id":{schema_id},"format":"{format}","decoded":{json},"checksum":{checksum}}}"#)
        }
        ValueMeaning::Undecoded(why) | ValueMeaning::Unanswered(why) => {
            format!(r#"{{"id":{schema_id},"error":{}}}"#, serde_json::Value::from(why.as_str()))
        }
    }
}
