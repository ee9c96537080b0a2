//! A record as one line of JSON, which `oncelog consume` and the console write and `oncelog produce` reads.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use oncelog_engine::Offset;
use oncelog_engine::batch::build::Record;

use super::{Framed, Meaning, Shown};

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object such as {\"key\":\"k\",\"value\":\"v\"}")]
struct JsonRecord {
    // These three say where a record was read. They do not decide where it is written.
    topic: Option<String>,
    partition: Option<i32>,
    offset: Option<i64>,
    timestamp_unix_ms: Option<i64>,
    key: Option<Payload>,
    /// It must be present, so that no record becomes a tombstone by an oversight.
    #[serde(deserialize_with = "Option::deserialize")]
    value: Option<Payload>,
    /// A list, because names may repeat.
    #[serde(default)]
    headers: Vec<Header>,
    // These explain a record, and `write` adds them by itself. The key and the value keep their bytes.
    #[serde(default, rename = "key_schema", skip_serializing)]
    _key_schema: IgnoredAny,
    #[serde(default, rename = "value_schema", skip_serializing)]
    _value_schema: IgnoredAny,
    #[serde(default, skip_serializing)]
    transaction: Option<Fate>,
}

#[derive(Deserialize)]
struct Fate {
    state: Option<String>,
}

/// The transaction that wrote a record, as far as its partition shows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Transaction {
    pub producer_id: i64,
    pub first_offset: Offset,
    /// `None` if its marker has not been read.
    pub marker_offset: Option<Offset>,
    /// `committed`, `aborted` or `open`.
    pub state: &'static str,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object such as {\"name\":\"n\",\"value\":\"v\"}")]
struct Header {
    name: Payload,
    value: Option<Payload>,
}

#[derive(Serialize, Deserialize)]
#[serde(untagged, deny_unknown_fields, expecting = "a key, value or header must be a string or {\"base64\":\"…\"}")]
enum Payload {
    Text(String),
    Binary { base64: String },
}

impl Payload {
    fn of(bytes: &[u8]) -> Self {
        match str::from_utf8(bytes) {
            Ok(text) => Self::Text(text.to_owned()),
            Err(_) => Self::Binary { base64: BASE64_STANDARD.encode(bytes) },
        }
    }

    fn into_bytes(self) -> Result<Vec<u8>, String> {
        match self {
            Self::Text(text) => Ok(text.into_bytes()),
            Self::Binary { base64 } => BASE64_STANDARD.decode(base64).map_err(|error| format!("bad base64: {error}")),
        }
    }
}

/// Appends the record to `out`, without a line break.
pub fn write(
    topic: &str,
    partition: i32,
    Shown { record, key, value }: &Shown<'_>,
    transaction: Option<&Transaction>,
    out: &mut Vec<u8>,
) -> serde_json::Result<()> {
    let header =
        |(name, value): (&[u8], Option<&[u8]>)| Header { name: Payload::of(name), value: value.map(Payload::of) };
    let record = JsonRecord {
        topic: Some(topic.to_owned()),
        partition: Some(partition),
        offset: Some(record.offset),
        timestamp_unix_ms: Some(record.timestamp),
        key: record.key.map(Payload::of),
        value: record.value.map(Payload::of),
        headers: record.headers().map(header).collect(),
        _key_schema: IgnoredAny,
        _value_schema: IgnoredAny,
        transaction: None,
    };
    serde_json::to_writer(&mut *out, &record)?;
    // The object is opened again, because a decoded value is JSON already.
    out.pop();
    for (name, framed) in [("key_schema", key), ("value_schema", value)] {
        framed.iter().for_each(|framed| out.extend_from_slice(format!(",\"{name}\":{}", schema(framed)).as_bytes()));
    }
    if let Some(transaction) = transaction {
        out.extend_from_slice(b",\"transaction\":");
        serde_json::to_writer(&mut *out, transaction)?;
    }
    out.push(b'}');
    Ok(())
}

fn schema(Framed { schema_id, meaning }: &Framed) -> String {
    match meaning {
        Meaning::Unknown => format!(r#"{{"id":{schema_id}}}"#),
        Meaning::Decoded { format, json } => format!(r#"{{"id":{schema_id},"format":"{format}","decoded":{json}}}"#),
        Meaning::Undecoded(why) | Meaning::Unanswered(why) => {
            format!(r#"{{"id":{schema_id},"error":{}}}"#, serde_json::Value::from(why.as_str()))
        }
    }
}

/// Returns `None` for an aborted record, which would be a committed one if it were written again.
pub fn read(line: &[u8]) -> Result<Option<Record>, String> {
    // The caller names the line of the input, and the parser knows only this one.
    let explain = |error: serde_json::Error| error.to_string().replace(" at line 1 column ", " at column ");
    let JsonRecord { timestamp_unix_ms, key, value, headers, transaction, .. } =
        serde_json::from_slice(line).map_err(explain)?;
    if transaction.and_then(|fate| fate.state).is_some_and(|state| state == "aborted") {
        return Ok(None);
    }
    // Kafka writes -1 for a record without a timestamp. A batch stores differences, which must not overflow.
    if timestamp_unix_ms.is_some_and(|timestamp| !(-1..i64::MAX).contains(&timestamp)) {
        return Err("timestamp_unix_ms is out of range".to_owned());
    }
    let bytes = |payload: Option<Payload>| payload.map(Payload::into_bytes).transpose();
    let header = |Header { name, value }| Ok((name.into_bytes()?, bytes(value)?));
    let headers = headers.into_iter().map(header).collect::<Result<_, String>>()?;
    Ok(Some(Record { key: bytes(key)?, value: bytes(value)?, headers, timestamp_ms: timestamp_unix_ms }))
}
