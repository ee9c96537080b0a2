//! Shows keys and values to people: decodes and encodes those that a schema registry describes, searches them, and writes
//! records as JSON Lines and CSV. The console and the commands share it. Nothing on the path of a Kafka request uses it.
//!
//! This crate must not know the broker's state.

mod avro;
mod common_types;
pub mod csv;
mod encode;
mod field_path;
mod json;
pub mod json_line;
pub mod json_record;
mod limits;
mod node;
pub mod panics;
mod protobuf;
mod record_id;
mod registry;
mod schema;
mod search;
#[cfg(test)]
mod tests;
mod text;

use std::sync::Arc;
use std::time::Duration;

pub use encode::SchemaEncoder;
pub use field_path::FieldPath;
pub use record_id::{IdSource, comparable};
pub use registry::RegistryClient;
use registry::{Failure, Found};
use schema::{Parts, Purpose, Schema, SchemaSource};
pub use search::{FieldCondition, RecordSearch, SearchFilter, SearchObstacle, SearchVerdict};
use tokio::runtime::Handle;
use tokio::time::Instant;

use oncelog_engine::SortedMap;
use oncelog_engine::batch::contents::StoredRecord;

/// How many schemas one reader keeps at hand. The registry's cache has the others.
const KEPT_SCHEMAS: usize = 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RecordPart {
    Key,
    Value,
}

impl RecordPart {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Key => "key",
            Self::Value => "value",
        }
    }

    /// The header in which a serializer may put the schema id. A deserializer then looks for none in the bytes.
    pub const fn id_header(self) -> &'static str {
        match self {
            Self::Key => "__key_schema_id",
            Self::Value => "__value_schema_id",
        }
    }

    /// Fails if bytes that begin with their schema id would be misread beside headers with these names.
    pub fn check_headers<'a>(self, mut names: impl Iterator<Item = &'a [u8]>) -> Result<(), String> {
        let header = self.id_header();
        let why = || format!("its record has the header {header}, with which deserializers would misread it");
        if names.any(|name| name == header.as_bytes()) { Err(why()) } else { Ok(()) }
    }

    fn subject(self, topic: &str) -> String {
        format!("{topic}-{}", self.name())
    }
}

/// A key or value that begins as Confluent's serializers write it: a zero byte, and a schema id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SchemaFramed {
    pub schema_id: i32,
    pub meaning: ValueMeaning,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ValueMeaning {
    /// No registry is set.
    Unknown,
    /// `json` is one line. `message` names a Protobuf message other than the schema's first.
    Decoded { format: &'static str, json: String, is_encrypted: bool, message: Option<String> },
    /// Holds the end of a sentence that begins with "not decoded:".
    Undecoded(String),
    /// The same, but the registry may give the schema later.
    Unanswered(String),
}

impl SchemaFramed {
    pub fn json(&self) -> Option<&str> {
        match &self.meaning {
            ValueMeaning::Decoded { json, .. } => Some(json),
            ValueMeaning::Unknown | ValueMeaning::Undecoded(_) | ValueMeaning::Unanswered(_) => None,
        }
    }

    fn is_protobuf(&self) -> bool {
        matches!(self.meaning, ValueMeaning::Decoded { format: "Protobuf", .. })
    }
}

/// A record with what its key and value mean.
pub struct ShownRecord<'a> {
    pub record: &'a StoredRecord<'a>,
    pub key: Option<SchemaFramed>,
    pub value: Option<SchemaFramed>,
}

impl ShownRecord<'_> {
    fn meanings(&self) -> impl Iterator<Item = &ValueMeaning> {
        [&self.key, &self.value].into_iter().flatten().map(|framed| &framed.meaning)
    }

    /// Whether the registry may give a schema later that it lacks now.
    pub fn is_unanswered(&self) -> bool {
        self.meanings().any(|meaning| matches!(meaning, ValueMeaning::Unanswered(_)))
    }

    /// Returns the key or the value if it has a schema id and is not decoded.
    pub fn undecoded(&self) -> Option<&SchemaFramed> {
        [&self.value, &self.key].into_iter().flatten().find(|framed| framed.json().is_none())
    }
}

/// Splits off the schema id. Registries count from 1, so a small number in eight bytes is not taken for one.
pub fn unframe(bytes: &[u8]) -> Option<(i32, &[u8])> {
    let (id, body) = bytes.strip_prefix(&[0])?.split_first_chunk()?;
    Some((i32::from_be_bytes(*id), body)).filter(|(id, _)| *id > 0)
}

fn meaning(schema: &Schema, is_encrypted: bool, body: &[u8]) -> ValueMeaning {
    let message = if let Schema::Protobuf(file) = schema { protobuf::later_message(file, body) } else { None };
    match schema.decode(body) {
        Ok(json) => ValueMeaning::Decoded { format: schema.format(), json, is_encrypted, message },
        Err(flaw) => ValueMeaning::Undecoded(flaw.to_string()),
    }
}

/// Decodes what follows a schema id, with a schema that is at hand. Each of the `references` is a name and a text.
pub fn decode_with(kind: &str, text: &str, references: &[(&str, &str)], body: &[u8]) -> ValueMeaning {
    let source = |(name, text): &(&str, &str)| SchemaSource { name: (*name).to_owned(), text: (*text).to_owned() };
    let references: Vec<SchemaSource> = references.iter().map(source).collect();
    let parsed = Schema::parse(kind, text, &references, Purpose::Reading, &mut Parts::default());
    parsed.map_or_else(ValueMeaning::Undecoded, |schema| meaning(&schema, false, body))
}

/// Decodes the records of one page or one command.
pub struct SchemaDecoder {
    registry: Option<(Arc<RegistryClient>, Handle)>,
    /// How much longer it may wait for the registry, in all.
    patience: Duration,
    waited: Duration,
    /// The topic of the last record, and its schemas.
    topic: String,
    schemas: SortedMap<(i32, RecordPart), Found>,
}

impl SchemaDecoder {
    /// With a registry, this must be called within a runtime, which must run while the decoder is used.
    pub fn new(registry: Option<&Arc<RegistryClient>>, patience: Duration) -> Self {
        let registry = registry.map(|registry| (Arc::clone(registry), Handle::current()));
        Self { registry, patience, waited: Duration::ZERO, topic: String::new(), schemas: SortedMap::new() }
    }

    /// The time that it has spent waiting for the registry.
    pub fn waited(&self) -> Duration {
        self.waited
    }

    /// It blocks, so it must not run on a thread of the runtime.
    pub fn show<'a>(&mut self, topic: &str, record: &'a StoredRecord<'a>) -> ShownRecord<'a> {
        let key = record.key.and_then(|bytes| self.decode(topic, RecordPart::Key, bytes));
        let value = record.value.and_then(|bytes| self.decode(topic, RecordPart::Value, bytes));
        ShownRecord { record, key, value }
    }

    /// Decodes a key or a value, and waits for the registry without blocking.
    pub async fn decode_part(&mut self, topic: &str, part: RecordPart, bytes: &[u8]) -> Option<SchemaFramed> {
        let (schema_id, body) = unframe(bytes)?;
        if self.lacks(topic, part, schema_id) {
            Box::pin(self.load(topic, part, schema_id)).await;
        }
        Some(self.decode_body(part, schema_id, body))
    }

    /// It blocks, so it must not run on a thread of the runtime.
    pub fn decode(&mut self, topic: &str, part: RecordPart, bytes: &[u8]) -> Option<SchemaFramed> {
        let (schema_id, body) = unframe(bytes)?;
        if let Some((_, runtime)) = self.registry.as_ref().filter(|_| self.lacks(topic, part, schema_id)) {
            runtime.clone().block_on(self.load(topic, part, schema_id));
        }
        Some(self.decode_body(part, schema_id, body))
    }

    fn lacks(&self, topic: &str, part: RecordPart, schema_id: i32) -> bool {
        self.registry.is_some() && (self.topic != topic || !self.schemas.contains_key(&(schema_id, part)))
    }

    async fn load(&mut self, topic: &str, part: RecordPart, schema_id: i32) {
        let Some((registry, _)) = &self.registry else { return };
        if self.topic != topic || self.schemas.len() >= KEPT_SCHEMAS {
            topic.clone_into(&mut self.topic);
            self.schemas.clear();
        }
        let began = Instant::now();
        let found = registry.schema(&(schema_id, part.subject(topic)), self.patience.saturating_sub(self.waited)).await;
        self.waited += began.elapsed();
        self.schemas.insert((schema_id, part), found);
    }

    fn decode_body(&self, part: RecordPart, schema_id: i32, body: &[u8]) -> SchemaFramed {
        let meaning = match self.schemas.get(&(schema_id, part)) {
            None => ValueMeaning::Unknown,
            Some(Ok(loaded)) => meaning(&loaded.schema, loaded.is_encrypted, body),
            Some(Err(Failure::OfSchema(why))) => ValueMeaning::Undecoded(why.clone()),
            Some(Err(Failure::Away(why) | Failure::Unanswered(why))) => ValueMeaning::Unanswered(why.clone()),
        };
        SchemaFramed { schema_id, meaning }
    }
}
