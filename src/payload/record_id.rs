//! What identifies an item in a record. An audit counts the inputs and the results that have the same id.

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

use serde::Deserialize;
use serde_json::Value;

use super::field_path::FieldPath;
use super::node::{Tokens, content};
use super::{RecordPart, SchemaFramed, ShownRecord, ValueMeaning, unframe};

/// [`IdSource::offered_by`] looks at this many names, and this deep, in a value of at most this size.
const OFFERED_SOURCES: usize = 48;
const OFFERED_DEPTH: usize = 3;
const OFFERING_BYTES: usize = 64 << 10;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IdSource {
    Key,
    /// The trace id in the W3C header `traceparent`.
    Trace,
    Header(String),
    Field(FieldPath),
}

impl FromStr for IdSource {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match (text, text.strip_prefix("header:"), text.strip_prefix('.').unwrap_or(text)) {
            ("key", _, _) => Ok(Self::Key),
            ("trace", _, _) => Ok(Self::Trace),
            (_, Some(""), _) | (_, _, "") => Err("write key, trace, header:NAME, or a field such as order.id"),
            (_, Some(name), _) => Ok(Self::Header(name.to_owned())),
            (_, None, path) => path.parse().map(Self::Field),
        }
    }
}

impl fmt::Display for IdSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Key => f.write_str("key"),
            Self::Trace => f.write_str("trace"),
            Self::Header(name) => write!(f, "header:{name}"),
            Self::Field(path) if matches!(&*path.to_string(), "key" | "trace") => write!(f, ".{path}"),
            Self::Field(path) => path.fmt(f),
        }
    }
}

impl IdSource {
    /// The part of a record that must be decoded to find the id.
    pub fn part(&self) -> Option<RecordPart> {
        match self {
            Self::Key => Some(RecordPart::Key),
            Self::Field(_) => Some(RecordPart::Value),
            Self::Trace | Self::Header(_) => None,
        }
    }

    /// Calls `each` with the record's ids. A list has one for each element. The number 7 and the string "7" are the same id,
    /// because services differ in how they write it.
    pub fn visit(&self, ShownRecord { record, key, value }: &ShownRecord<'_>, each: &mut dyn FnMut(&[u8])) {
        // A service that adds its own header leaves the last one.
        let header = |wanted: &str| record.headers().filter(|(name, _)| *name == wanted.as_bytes()).last()?.1;
        match self {
            Self::Key => match key.as_ref().map(|framed| &framed.meaning) {
                Some(ValueMeaning::Decoded { json, .. }) => visit_json(&Tokens(json.as_bytes()), each),
                Some(ValueMeaning::Unanswered(_)) => {}
                // A number in eight bytes can look as if it had a schema id.
                Some(ValueMeaning::Unknown | ValueMeaning::Undecoded(_)) | None => visit_bytes(record.key, each),
            },
            Self::Trace => {
                let id = header("traceparent").and_then(|parent| parent.split(|byte| *byte == b'-').nth(1));
                id.filter(|id| id.len() == 32 && id.iter().any(|digit| *digit != b'0')).into_iter().for_each(each);
            }
            Self::Header(name) => visit_bytes(header(name), each),
            Self::Field(path) => {
                let is_protobuf = value.as_ref().is_some_and(SchemaFramed::is_protobuf);
                path.has(json_of(record.value, value.as_ref()), is_protobuf, &mut |tokens| {
                    visit_json(tokens, each);
                    Ok(false)
                });
            }
        }
    }

    /// Returns the sources in which the record may have an id.
    pub fn offered_by(ShownRecord { record, value, .. }: &ShownRecord<'_>) -> Vec<Self> {
        let mut all = vec![Self::Key];
        let json = Some(json_of(record.value, value.as_ref())).filter(|json| json.len() <= OFFERING_BYTES);
        if let Some(Ok(value)) = json.map(serde_json::from_slice) {
            add_fields(&value, &mut Vec::new(), &mut all);
        }
        let names = record.headers().filter_map(|(name, _)| str::from_utf8(name).ok());
        let names = names.filter(|name| is_plain(name) && *name != "traceparent");
        all.extend(names.map(|name| Self::Header(name.to_owned())));
        all.truncate(OFFERED_SOURCES);
        all.push(Self::Trace);
        all
    }
}

/// JSON that has a schema id needs no registry.
fn json_of<'a>(stored: Option<&'a [u8]>, framed: Option<&'a SchemaFramed>) -> &'a [u8] {
    let stored = stored.unwrap_or_default();
    let decoded = framed.and_then(SchemaFramed::json).map(str::as_bytes);
    let json = decoded.or(unframe(stored).map(|(_, body)| body)).unwrap_or(stored);
    json.strip_prefix("\u{feff}".as_bytes()).unwrap_or(json)
}

fn visit_bytes(bytes: Option<&[u8]>, each: &mut dyn FnMut(&[u8])) {
    let Some(bytes) = bytes else { return };
    match java_number(bytes).filter(|_| is_binary(bytes)) {
        Some(number) => each(number.to_string().as_bytes()),
        None => each(bytes),
    }
}

fn is_binary(bytes: &[u8]) -> bool {
    str::from_utf8(bytes).is_err() || bytes.iter().any(u8::is_ascii_control)
}

/// The bytes of some large numbers read as text, and a key that has them is taken for that. This gives such a number the same
/// id. Use it for all ids if one side has keys or headers, and the other does not.
pub fn comparable(id: &[u8]) -> Cow<'_, [u8]> {
    let number = str::from_utf8(id).ok().and_then(|text| text.parse::<i64>().ok());
    let bytes = number
        .map(|long| i32::try_from(long).map_or_else(|_| long.to_be_bytes().to_vec(), |int| int.to_be_bytes().to_vec()));
    bytes.filter(|bytes| !is_binary(bytes)).map_or(id.into(), Cow::Owned)
}

/// Java's serializers write an Integer as four bytes, and a Long as eight.
pub(super) fn java_number(bytes: &[u8]) -> Option<i64> {
    let integer = bytes.try_into().map(|integer| i32::from_be_bytes(integer).into());
    integer.or_else(|_| bytes.try_into().map(i64::from_be_bytes)).ok()
}

/// Takes the value with which the tokens begin. The elements of a list get calls of their own.
fn visit_json(tokens: &Tokens<'_>, each: &mut dyn FnMut(&[u8])) {
    let mut rest = tokens.clone();
    match rest.next() {
        None | Some(b"[" | b"null") => {}
        Some(b"{") => {
            // Printing it again sorts its fields.
            let object = tokens.0.get(tokens.0.len() - rest.0.len() - 1..).unwrap_or_default();
            if let Ok(object) = Value::deserialize(&mut serde_json::Deserializer::from_slice(object)) {
                each(object.to_string().as_bytes());
            }
        }
        Some(token) => each(content(token).unwrap_or_default().as_deref().unwrap_or(token)),
    }
}

fn add_fields<'a>(value: &'a Value, path: &mut Vec<&'a str>, all: &mut Vec<IdSource>) {
    match value {
        Value::Object(fields) => {
            let has_room = path.len() < OFFERED_DEPTH;
            for (name, inner) in fields.iter().filter(|(name, _)| has_room && is_plain(name)) {
                path.push(name);
                add_fields(inner, path, all);
                path.pop();
            }
        }
        Value::Array(items) => items.first().into_iter().for_each(|first| add_fields(first, path, all)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
            all.extend(path.join(".").parse().into_iter().filter(|_| !path.is_empty()).map(IdSource::Field));
        }
    }
}

/// Whether a flag can have the name as it is.
fn is_plain(name: &str) -> bool {
    !name.is_empty() && name.len() <= 100 && name.chars().all(|c| c.is_alphanumeric() || "_-.".contains(c))
}

#[cfg(test)]
mod tests {
    use oncelog_engine::batch::build::{UnencodedBatch, UnencodedRecord};
    use oncelog_engine::batch::contents::BatchContents;

    use super::*;

    fn ids(source: &str, key: &[u8], value: &str) -> Vec<String> {
        let parent = "00-0123456789abcdef0123456789abcdef-0123456789abcdef-01";
        let headers = [("id", "old"), ("id", "new"), ("traceparent", parent)];
        let headers = headers.map(|(name, value)| (name.into(), Some(value.into()))).into();
        let record = UnencodedRecord { key: Some(key.into()), value: Some(value.into()), headers, timestamp_ms: None };
        let batch = UnencodedBatch { producer: (-1, -1, -1), transactional: false, wall_ms: 0, records: vec![record] };
        let batch = batch.encode().unwrap();
        let contents = BatchContents::of(&batch, usize::MAX).unwrap();
        let record = contents.records().next().unwrap().unwrap();
        let mut all = Vec::new();
        let shown = ShownRecord { record: &record, key: None, value: None };
        source.parse::<IdSource>().unwrap().visit(&shown, &mut |id| all.push(String::from_utf8_lossy(id).into_owned()));
        all
    }

    #[test]
    fn a_number_whose_bytes_read_as_text_equals_its_key() {
        for key in [&b"AL4<"[..], b"AL4<AL4<", &(-7_i32).to_be_bytes(), &7_i64.to_be_bytes()] {
            let [of_key] = &ids("key", key, "")[..] else { panic!() };
            assert_eq!(comparable(of_key.as_bytes()), comparable(java_number(key).unwrap().to_string().as_bytes()));
        }
    }

    #[test]
    fn an_id_is_the_same_however_a_service_writes_it() {
        let rows: [(&str, &[u8], &str, &[&str]); 14] = [
            ("key", b"a b1", "", &["a b1"]),
            ("key", &7_i32.to_be_bytes(), "", &["7"]),
            ("key", &(1_i64 << 40).to_be_bytes(), "", &["1099511627776"]),
            ("trace", b"", "", &["0123456789abcdef0123456789abcdef"]),
            ("header:id", b"", "", &["new"]),
            ("header:none", b"", "", &[]),
            ("order.id", b"", r#"{"order": {"id": 7}}"#, &["7"]),
            ("order.id", b"", "\u{feff}{\"order\": {\"id\": \"\\u0037\"}}", &["7"]),
            (".key", b"other", "\0\0\0\0\x01{\"key\": 7}", &["7"]),
            ("items.sku", b"", r#"{"items": [{"sku": "a"}, {"sku": "b"}]}"#, &["a", "b"]),
            ("ids", b"", r#"{"ids": [1, null, 2]}"#, &["1", "2"]),
            ("id", b"", r#"{"id": {"b": 1, "a": 2}, "c": 3}"#, &[r#"{"a":2,"b":1}"#]),
            ("id", b"", r#"{"id": null}"#, &[]),
            ("id", b"", r#"{"id": 7"#, &[]),
        ];
        for (source, key, value, expected) in rows {
            assert_eq!(ids(source, key, value), expected, "{source} of {value}");
        }
    }
}
