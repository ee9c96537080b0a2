//! Encodes JSON with a registered schema, as Confluent's serializers do. It reads JSON as the decoders write it.

mod avro;
pub(super) mod json_schema;
mod protobuf;
#[cfg(test)]
mod tests;

use std::cell::Cell;
use std::str::FromStr;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::value::RawValue;

use oncelog_engine::SortedSet;

use super::json::canonical;
use super::node::{Field, Node, is_too_deep};
use super::panics::contain;
use super::registry::{Registry, Wanted};
use super::schema::{Flaw, MAX_DEPTH, Schema};
use super::unframe;

/// Unions, defaults and references can make the work exponential in the size of a schema.
const MAX_STEPS: usize = 2_000_000;
/// A level of a value may take several steps through its schema.
const MAX_LEVELS: usize = 3 * MAX_DEPTH;

/// A schema that is ready for writing.
pub struct Encoder {
    id: i32,
    schema: Schema,
    /// The name of a Protobuf message. Without it, the first is meant.
    message: Option<String>,
}

impl Registry {
    /// Loads the latest version of `SUBJECT`, or of `SUBJECT#Message`.
    pub async fn encoder_of_subject(&self, name: &str) -> Result<Encoder, String> {
        let (subject, message) =
            name.rsplit_once('#').map_or((name, None), |(subject, it)| (subject, Some(it.to_owned())));
        let (id, schema) = self.load_for_writing(Wanted::Latest(subject)).await?;
        match &schema {
            Schema::Protobuf(file) => drop(protobuf::top_level(file, message.as_deref())?),
            Schema::Avro(_) | Schema::Json(_) if message.is_none() => {}
            Schema::Avro(_) | Schema::Json(_) => {
                return Err(format!("the schema of {subject} is not Protobuf, so it has no messages"));
            }
        }
        Ok(Encoder { id, schema, message })
    }

    pub async fn encoder_of_id(&self, id: i32) -> Result<Encoder, String> {
        let (id, schema) = self.load_for_writing(Wanted::Id(id)).await?;
        Ok(Encoder { id, schema, message: None })
    }
}

impl Encoder {
    /// Text that does not fit as JSON is tried as a string, unless it begins as an object or a list.
    pub fn encode(&self, text: &[u8]) -> Result<Vec<u8>, String> {
        let text = str::from_utf8(text).map_err(|_| "it is not UTF-8, so it cannot be JSON")?;
        let as_json = self.write(text, None);
        if as_json.is_ok() || text.trim_start().starts_with(['{', '[', '"']) {
            return as_json;
        }
        self.write(&serde_json::Value::from(text).to_string(), None).or(as_json)
    }

    /// Returns the stored bytes if `decoded` is what they mean, and otherwise the encoding of `decoded`.
    pub fn apply_edit(&self, stored: Option<&[u8]>, decoded: &str) -> Result<Vec<u8>, String> {
        let Some((stored, (_, body))) = stored.zip(stored.and_then(unframe)).filter(|(_, (id, _))| *id == self.id)
        else {
            return Err(format!(
                "its bytes lack the schema id {} of its `decoded`: change only one of the two",
                self.id
            ));
        };
        let original = self.decode(stored)?;
        if canonical(&original).is_some_and(|it| Some(it) == canonical(decoded)) {
            return Ok(stored.to_vec());
        }
        // An edit of one field must not move another to a different branch of its union, or drop an unknown field.
        let is_faithful = self.write(&original, Some(body)).is_ok_and(|again| match (&self.schema, unframe(&again)) {
            (Schema::Avro(schemas), Some((_, again))) => schemas.are_equal(body, again),
            (_, _) => true,
        });
        if !is_faithful && !matches!(self.schema, Schema::Json(_)) {
            return Err("its JSON lacks something of the stored value, such as the branch of a union or an unknown \
                        field, so an edit would change more; write the whole value with a subject instead"
                .to_owned());
        }
        self.write(decoded, Some(body))
    }

    /// Returns the JSON of stored bytes that have this schema.
    pub fn decode(&self, stored: &[u8]) -> Result<String, String> {
        let body = unframe(stored).ok_or(Flaw::Mismatch);
        body.and_then(|(_, body)| self.schema.decode(body))
            .map_err(|flaw| format!("its stored bytes cannot be decoded: {flaw}"))
    }

    /// `like` is an earlier body, whose Protobuf message is kept.
    fn write(&self, text: &str, like: Option<&[u8]>) -> Result<Vec<u8>, String> {
        let json: &RawValue = serde_json::from_str(text).map_err(|error| format!("it is not JSON: {error}"))?;
        if is_too_deep(text.as_bytes()) {
            return Err(Flaw::TooDeep.to_string());
        }
        let write = || {
            let steps = Cell::new(MAX_STEPS);
            let place = Place { parent: None, name: "", level: 0, steps: &steps };
            let mut out = [&[0][..], &self.id.to_be_bytes()].concat();
            let written = match &self.schema {
                Schema::Avro(schemas) => avro::encode(schemas, json, &place, &mut out),
                Schema::Protobuf(file) => protobuf::encode(file, self.message.as_deref(), like, json, &place, &mut out),
                Schema::Json(documents) => documents.encode(json, &place, &mut out),
            };
            // A limit that was reached in one branch of a union must not count as a branch that does not fit.
            if steps.get() == 0 { Err("checking it takes too many steps".to_owned()) } else { written.map(|()| out) }
        };
        let written = contain(write).unwrap_or_else(|_| Err("the encoder has failed at it".to_owned()));
        written.map_err(|why| format!("it does not fit the {} schema {}: {why}", self.schema.format(), self.id))
    }
}

/// Where in a value an encoder is.
pub(super) struct Place<'a> {
    parent: Option<&'a Place<'a>>,
    name: &'a str,
    level: usize,
    steps: &'a Cell<usize>,
}

impl Place<'_> {
    /// An empty name is a step in the schema alone.
    fn within<'a>(&'a self, name: &'a str) -> Result<Place<'a>, String> {
        self.steps.set(if self.level < MAX_LEVELS { self.steps.get().saturating_sub(1) } else { 0 });
        let inner = Place { parent: Some(self), name, level: self.level + 1, steps: self.steps };
        if self.steps.get() == 0 { Err(String::new()) } else { Ok(inner) }
    }

    /// `problem` is the rest of a sentence about this field.
    fn wrong(&self, problem: &str) -> String {
        let places = std::iter::successors(Some(self), |place| place.parent);
        let mut names: Vec<&str> = places.map(|place| place.name).filter(|name| !name.is_empty()).collect();
        names.reverse();
        if names.is_empty() { format!("it {problem}") } else { format!("the field {} {problem}", names.join(".")) }
    }

    fn needs(&self, what: &str) -> String {
        self.wrong(&format!("must be {what}"))
    }

    fn read<'a>(&self, json: &'a RawValue) -> Result<Node<'a>, String> {
        let node = Node::read(json.get()).map_err(|_| self.wrong("has half of a surrogate pair"))?;
        if let Node::Object(fields) = &node {
            let mut seen = SortedSet::new();
            if let Some((name, _)) = fields.iter().find(|(name, _)| !seen.insert(name)) {
                return Err(self.within(name)?.wrong("is given twice"));
            }
        }
        Ok(node)
    }

    fn fields<'a>(&self, json: &'a RawValue) -> Result<Vec<Field<'a>>, String> {
        if let Node::Object(fields) = self.read(json)? { Ok(fields) } else { Err(self.needs("an object")) }
    }

    fn items<'a>(&self, json: &'a RawValue) -> Result<Vec<&'a RawValue>, String> {
        if let Node::List(items) = self.read(json)? { Ok(items) } else { Err(self.needs("a list")) }
    }

    fn text(&self, json: &RawValue) -> Result<String, String> {
        if let Node::Text(text) = self.read(json)? { Ok(text) } else { Err(self.needs("a string")) }
    }

    fn bytes(&self, json: &RawValue) -> Result<Vec<u8>, String> {
        BASE64_STANDARD.decode(self.text(json)?).map_err(|_| self.needs("bytes in base64"))
    }

    /// Reads a number or a boolean.
    fn parsed<T: FromStr>(&self, json: &RawValue, what: &str) -> Result<T, String> {
        json.get().parse().map_err(|_| self.needs(what))
    }

    /// Infinity and NaN are strings. A number that is too large does not become one of them.
    fn float<T: FromStr + Into<f64> + Copy>(&self, json: &RawValue) -> Result<T, String> {
        match json.get().trim_matches('"').parse::<T>() {
            Ok(number) if number.into().is_finite() != json.get().starts_with('"') => Ok(number),
            Ok(_) | Err(_) => Err(self.needs("a number in its range")),
        }
    }

    /// Reads a time such as `2026-12-24T18:00:00Z`, and returns its nanoseconds since 1970.
    fn time(&self, json: &RawValue) -> Result<i128, String> {
        let text = self.text(json)?;
        // Unlike a `Timestamp`, this reaches the end of the year 9999.
        let in_utc = text.strip_suffix('Z').and_then(|time| time.parse::<jiff::civil::DateTime>().ok());
        let since_1970 =
            |time: jiff::civil::DateTime| time.duration_since(jiff::civil::date(1970, 1, 1).into()).as_nanos();
        let time = in_utc.map(since_1970).or_else(|| Some(text.parse::<jiff::Timestamp>().ok()?.as_nanosecond()));
        time.ok_or_else(|| self.needs("a time such as 2026-12-24T18:00:00Z"))
    }
}
