//! Reads a record from JSON: as [`json_line`](super::json_line) or `kcat -J` writes it, or as a person does.

use std::fmt;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::de::{IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use oncelog_engine::batch::build::UnencodedRecord;

use super::json::checksum;
use super::json_line::RecordTxnState;
use super::node::Node;

type Json<'a> = &'a RawValue;

/// A record with what its source says about it.
pub struct ParsedRecord {
    pub record: UnencodedRecord,
    pub partition: Option<i32>,
    /// Where it was read, which decides what its schema ids mean.
    pub topic: Option<String>,
    /// A record without a transaction counts as committed.
    pub state: RecordTxnState,
    /// What the source says that the key and the value mean.
    pub decoded: [Option<DecodedValue>; 2],
}

pub struct DecodedValue {
    pub schema_id: i32,
    pub json: String,
    /// It is unknown without a checksum.
    pub is_edited: Option<bool>,
}

#[derive(Deserialize)]
struct Described<'a> {
    id: i32,
    #[serde(borrow)]
    decoded: Json<'a>,
    checksum: Option<u32>,
}

/// Reads `key_schema` or `value_schema`. Without `decoded`, it only explains the bytes, and may be anything.
fn decoded(described: Option<&RawValue>) -> Result<Option<DecodedValue>, String> {
    let has_decoded = |json: &&RawValue| matches!(Node::read(json.get()), Ok(Node::Object(fields)) if fields.iter().any(|(name, _)| name == "decoded"));
    let Some(described) = described.filter(has_decoded) else { return Ok(None) };
    let described: Described<'_> = serde_json::from_str(described.get())
        .map_err(|_| "`decoded` needs the whole numbers `id` and `checksum` as they were exported")?;
    let json = described.decoded.get().to_owned();
    let is_edited = described.checksum.map(|sum| Some(sum) != checksum(&json));
    Ok(Some(DecodedValue { schema_id: described.id, json, is_edited }))
}

/// The fields of one object.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object such as {\"key\":\"k\",\"value\":\"v\"}")]
pub struct JsonRecordFields<'a> {
    #[serde(borrow)]
    key: Option<Json<'a>>,
    /// It must be present, so that no record becomes a tombstone by an oversight.
    #[serde(alias = "payload", deserialize_with = "Option::deserialize")]
    value: Option<Json<'a>>,
    headers: Option<Headers<'a>>,
    #[serde(alias = "ts")]
    timestamp_unix_ms: Option<i64>,
    partition: Option<i32>,
    transaction: Option<Transaction>,
    key_schema: Option<Json<'a>>,
    value_schema: Option<Json<'a>>,
    // These say where the record was read.
    topic: Option<Json<'a>>,
    #[serde(default, rename = "offset")]
    _offset: IgnoredAny,
    #[serde(default, rename = "broker")]
    _broker: IgnoredAny,
    #[serde(default, rename = "tstype")]
    _timestamp_type: IgnoredAny,
}

#[derive(Deserialize)]
struct Transaction {
    state: Option<RecordTxnState>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Header<'a> {
    #[serde(borrow, alias = "key")]
    name: Json<'a>,
    value: Option<Json<'a>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Binary<'a> {
    #[serde(borrow)]
    base64: Json<'a>,
}

/// They keep their order, and names may repeat.
struct Headers<'a>(Vec<Header<'a>>);

impl<'de: 'a, 'a> Deserialize<'de> for Headers<'a> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(Self(Vec::new()))
    }
}

impl<'de: 'a, 'a> Visitor<'de> for Headers<'a> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("headers such as [{\"name\":\"n\",\"value\":\"v\"}] or {\"n\":\"v\"}")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<Self, A::Error> {
        while let Some((name, value)) = entries.next_entry()? {
            self.0.push(Header { name, value });
        }
        Ok(self)
    }

    /// kcat writes each name and then its value into one list.
    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<Self, A::Error> {
        while let Some(item) = items.next_element::<Json<'a>>()? {
            let header = if item.get().starts_with('"') {
                let value = items.next_element()?;
                value.map(|value| Header { name: item, value })
            } else {
                serde_json::from_str(item.get()).ok()
            };
            let wrong = || serde::de::Error::custom("a header must be like {\"name\":\"n\",\"value\":\"v\"}");
            self.0.push(header.ok_or_else(wrong)?);
        }
        Ok(self)
    }
}

impl JsonRecordFields<'_> {
    pub fn parse(self) -> Result<ParsedRecord, String> {
        // A batch stores differences, which must not overflow.
        if self.timestamp_unix_ms.is_some_and(|timestamp| !(i64::MIN / 2..i64::MAX).contains(&timestamp)) {
            return Err("timestamp_unix_ms is out of range".to_owned());
        }
        let optional = |json: Option<Json<'_>>| json.map(bytes).transpose();
        let header = |Header { name, value }| Ok((bytes(name)?, optional(value)?));
        let headers =
            self.headers.into_iter().flat_map(|Headers(all)| all).map(header).collect::<Result<_, String>>()?;
        let record = UnencodedRecord {
            key: optional(self.key)?,
            value: optional(self.value)?,
            headers,
            timestamp_ms: self.timestamp_unix_ms,
        };
        let state = self.transaction.and_then(|transaction| transaction.state).unwrap_or(RecordTxnState::Committed);
        let decoded = [decoded(self.key_schema)?, decoded(self.value_schema)?];
        let topic = self.topic.and_then(|topic| serde_json::from_str(topic.get()).ok());
        Ok(ParsedRecord { record, partition: self.partition, topic, state, decoded })
    }
}

/// A string stands for its text, `{"base64":"…"}` for its bytes, and all else for itself, as JSON without blanks.
fn bytes(json: &RawValue) -> Result<Vec<u8>, String> {
    let text = |json: &RawValue| serde_json::from_str::<String>(json.get());
    let invalid = |_| "a string has half of a surrogate pair".to_owned();
    if json.get().starts_with('"') {
        return text(json).map(String::into_bytes).map_err(invalid);
    }
    match serde_json::from_str::<Binary<'_>>(json.get()) {
        Ok(Binary { base64 }) if json.get().starts_with('{') => {
            let encoded = text(base64).map_err(|_| "bad base64: it is not a string")?;
            BASE64_STANDARD.decode(encoded).map_err(|error| format!("bad base64: {error}"))
        }
        Ok(_) | Err(_) => compact(json.get()).map_err(invalid),
    }
}

/// Leaves out blanks and needless escapes. Numbers keep their digits, and fields their order.
pub(super) fn compact(mut json: &str) -> Result<Vec<u8>, serde_json::Error> {
    let mut out = Vec::with_capacity(json.len());
    loop {
        let (plain, rest) = json.split_at(json.find('"').unwrap_or(json.len()));
        out.extend(plain.bytes().filter(|byte| !byte.is_ascii_whitespace()));
        let mut strings = serde_json::Deserializer::from_str(rest).into_iter::<String>();
        let Some(string) = strings.next() else { return Ok(out) };
        serde_json::to_writer(&mut out, &string?)?;
        (_, json) = rest.split_at(strings.byte_offset());
    }
}
