//! A parsed schema of any format, and the limits on its size.

use parking_lot::Mutex;

use super::encode::json_schema::Documents;
use super::limits::{Flaw, MAX_VALUE_BYTES, bounded};
use super::{avro, json, protobuf};
use crate::panics::{CaughtPanic, contain};

/// A parsed schema has a full name for each of its types and fields, so these bound its size, and its text does not.
const MAX_PARTS: usize = 8_192;
const MAX_NAME_BYTES: usize = 512;
const PART_BYTES: usize = 256;
/// Parsers recurse, and a chain of references can be thousands of levels deep although each is within the limit.
const PARSER_STACK_BYTES: usize = 32 << 20;

/// A parser takes many times the memory of its result, so one runs at a time.
static PARSING: Mutex<()> = Mutex::new(());

/// Counts the types and fields of a schema and its references, before a library builds them.
#[derive(Default)]
pub(super) struct Parts(usize);

impl Parts {
    pub(super) fn add(&mut self, name_bytes: usize) -> Result<(), String> {
        self.0 += 1;
        match (self.0 > MAX_PARTS, name_bytes > MAX_NAME_BYTES) {
            (true, _) => Err(format!("it has more than {MAX_PARTS} types and fields")),
            (false, true) => Err(format!("it has a name of more than {MAX_NAME_BYTES} bytes")),
            (false, false) => Ok(()),
        }
    }

    /// About how much memory they take.
    pub(super) fn bytes(&self) -> usize {
        self.0 * PART_BYTES
    }
}

/// The text of a schema, with the name by which others refer to it.
pub(super) struct SchemaSource {
    pub(super) name: String,
    pub(super) text: String,
}

/// Writing needs more of a schema than reading.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Reading,
    Writing,
}

pub(super) enum Schema {
    Avro(Box<avro::Schemas>),
    Protobuf(protobuf::File),
    /// Reading needs nothing of it.
    Json(Option<Documents>),
}

impl Schema {
    /// `kind` is the registry's name for the format. Each of the `references` comes after those that it needs.
    pub(super) fn parse(
        kind: &str,
        text: &str,
        references: &[SchemaSource],
        purpose: Purpose,
        parts: &mut Parts,
    ) -> Result<Self, String> {
        let mut parse = || match kind {
            "AVRO" => {
                avro::Schemas::parse(text, references, purpose, parts).map(|schemas| Self::Avro(Box::new(schemas)))
            }
            "PROTOBUF" => protobuf::parse(text, references, purpose, parts).map(Self::Protobuf),
            "JSON" if purpose == Purpose::Reading => Ok(Self::Json(None)),
            "JSON" => Documents::parse(text, references, parts).map(|it| Self::Json(Some(it))),
            _ => Err(format!("its type is {kind:?}")),
        };
        let _parsing = PARSING.lock();
        let parsed = std::thread::scope(|scope| {
            let parser = std::thread::Builder::new().name("schemas".to_owned()).stack_size(PARSER_STACK_BYTES);
            let parser = parser.spawn_scoped(scope, || contain(&mut parse)).map_err(|error| error.to_string())?;
            let parsed = parser.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            parsed.unwrap_or_else(|CaughtPanic(message)| Err(format!("its parser has failed: {message}")))
        });
        parsed.map_err(|why| format!("its schema cannot be read: {why:.200}"))
    }

    pub(super) const fn format(&self) -> &'static str {
        match self {
            Self::Avro(_) => "Avro",
            Self::Protobuf(_) => "Protobuf",
            Self::Json(_) => "JSON Schema",
        }
    }

    /// Returns the value as one line of JSON. `body` is what follows the schema id.
    pub(super) fn decode(&self, body: &[u8]) -> Result<String, Flaw> {
        if body.len() > MAX_VALUE_BYTES {
            return Err(Flaw::TooLarge);
        }
        bounded(|| match self {
            Self::Avro(schemas) => schemas.decode(body),
            Self::Protobuf(file) => protobuf::decode(file, body),
            Self::Json(_) => json::copy(body),
        })?
    }
}
