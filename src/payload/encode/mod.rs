//! Encodes JSON with a registered schema, as Confluent's serializers do. It reads JSON as the decoders write it.

mod avro;
pub(super) mod json_schema;
mod protobuf;
#[cfg(test)]
mod tests;

use std::fmt::Display;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::str::FromStr;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::value::RawValue;

use oncelog_engine::SortedSet;

use super::json::respell;
use super::limits::{Flaw, LIST_NODES, MAX_JSON_BYTES, OBJECT_NODES, bounded, count, spend};
use super::node::{Field, Node, Tokens, content, is_too_deep};
use super::registry::{RegistryClient, Wanted};
use super::schema::{Parts, Purpose, Schema};
use super::{RecordPart, unframe};

/// A schema that is ready for writing.
pub struct SchemaEncoder {
    id: i32,
    schema: Schema,
    /// The name of a Protobuf message. Without it, the first is meant.
    message: Option<String>,
}

impl RegistryClient {
    /// Loads the latest version of `SUBJECT`, or of `SUBJECT#Message`.
    pub async fn encoder_of_subject(&self, name: &str) -> Result<SchemaEncoder, String> {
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
        Ok(SchemaEncoder { id, schema, message })
    }

    /// Loads the schema that the id means in this part of a record of the topic.
    pub async fn encoder_of_id(&self, id: i32, topic: &str, part: RecordPart) -> Result<SchemaEncoder, String> {
        let (id, schema) = self.load_for_writing(Wanted::Id(id, &part.subject(topic))).await?;
        Ok(SchemaEncoder { id, schema, message: None })
    }
}

impl SchemaEncoder {
    /// Takes a schema that is at hand, and that has no references.
    pub fn new(id: i32, kind: &str, text: &str) -> Result<Self, String> {
        Ok(Self { id, schema: Schema::parse(kind, text, &[], Purpose::Writing, &mut Parts::default())?, message: None })
    }

    /// Writes this Protobuf message, unless the subject has named one.
    #[must_use]
    pub fn or_message(self, name: Option<String>) -> Self {
        Self { message: self.message.or(name), ..self }
    }

    /// The text is JSON. Only if the schema allows nothing but a string, that may lack its quotes.
    pub fn encode(&self, text: &[u8]) -> Result<Vec<u8>, String> {
        let text = str::from_utf8(text).map_err(|_| "it is not UTF-8, so it cannot be JSON")?;
        let is_string = match &self.schema {
            Schema::Avro(schemas) => avro::is_string(schemas),
            Schema::Protobuf(_) => false,
            Schema::Json(documents) => documents.as_ref().is_some_and(|it| it.is_string),
        };
        if is_string && !text.trim_start().starts_with(['{', '[', '"']) {
            return self.write(&serde_json::Value::from(text).to_string(), None);
        }
        self.write(text, None)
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
        let elsewhere =
            |why| format!("{why}; if they come from another schema context, write the value with a subject");
        let original = self.decode(stored).map_err(elsewhere)?;
        if self.checked(decoded, |_| Ok(mean_the_same(&original, decoded)))? {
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
        self.checked(text, |json| {
            let mut out = [&[0][..], &self.id.to_be_bytes()].concat();
            match &self.schema {
                Schema::Avro(schemas) => avro::encode(schemas, json, &mut out),
                Schema::Protobuf(file) => protobuf::encode(file, self.message.as_deref(), like, json.get(), &mut out),
                Schema::Json(documents) => documents.as_ref().ok_or("the schema is not loaded")?.encode(json, &mut out),
            }?;
            Ok(out)
        })
    }

    /// All text enters the encoders here, and `work` runs within the limits.
    fn checked<T>(&self, text: &str, work: impl FnOnce(&RawValue) -> Result<T, String>) -> Result<T, String> {
        if text.len() > MAX_JSON_BYTES {
            return Err(Flaw::TooLarge.to_string());
        } else if is_too_deep(text.as_bytes()) {
            return Err(Flaw::TooDeep.to_string());
        }
        let json: &RawValue = serde_json::from_str(text).map_err(|error| format!("it is not JSON: {error}"))?;
        let are_messages = matches!(&self.schema, Schema::Protobuf(file) if protobuf::has_well_known_types(file));
        let done =
            bounded(|| measure(text, are_messages).and_then(|()| work(json))).map_err(|flaw| flaw.to_string())?;
        done.map_err(|why| format!("it does not fit the {} schema {}: {why:.1000}", self.schema.format(), self.id))
    }
}

/// Counts the nodes of valid JSON. It refuses a name that is given twice, because readers differ in which they take.
/// `are_messages` says that each value may become a Protobuf message, and each part of a string a path of a `FieldMask`.
fn measure(json: &str, are_messages: bool) -> Result<(), String> {
    let least = if are_messages { OBJECT_NODES } else { 1 };
    let mut tokens = Tokens(json.as_bytes());
    let mut names = Vec::new();
    while let Some(token) = tokens.next() {
        match (token, content(token).map_err(|_| "it has half of a surrogate pair")?) {
            (b"{", _) => {
                count(OBJECT_NODES + least - 1);
                names.push(SortedSet::new());
            }
            (b"}", _) => drop(names.pop()),
            (b"[", _) => count(LIST_NODES * least),
            (b"]", _) => {}
            (_, Some(name)) if tokens.0.trim_ascii_start().starts_with(b":") => {
                count(1);
                if names.last_mut().is_some_and(|seen| !seen.insert(name)) {
                    return Err(format!("the name {} is given twice", String::from_utf8_lossy(token)));
                }
            }
            _ if are_messages => count(least + memchr::memchr_iter(b',', token).count()),
            _ => count(least),
        }
    }
    Ok(())
}

fn mean_the_same(one: &str, other: &str) -> bool {
    let keys = RandomState::new();
    let [one, other] = [one, other].map(|json| {
        let mut hasher = keys.build_hasher();
        respell(json, &mut |piece| hasher.write(piece.as_bytes())).map(|()| hasher.finish())
    });
    one.is_some() && one == other
}

/// Words a library's refusal of the field with this path.
fn misfit(path: &str, why: &dyn Display) -> String {
    if path.is_empty() { why.to_string() } else { format!("the field {path:.200} must fit the schema: {why}") }
}

/// Where in a value an encoder is.
#[derive(Default)]
struct Place<'a> {
    parent: Option<&'a Place<'a>>,
    name: &'a str,
}

impl Place<'_> {
    fn within<'a>(&'a self, name: &'a str) -> Place<'a> {
        spend(1);
        Place { parent: Some(self), name }
    }

    /// `problem` is the rest of a sentence about this field.
    fn wrong(&self, problem: &str) -> String {
        let places = std::iter::successors(Some(self), |place| place.parent);
        let mut names: Vec<&str> = places.map(|place| place.name).filter(|name| !name.is_empty()).collect();
        names.reverse();
        spend(names.iter().map(|name| 1 + name.len() / 64).sum());
        if names.is_empty() { format!("it {problem}") } else { format!("the field {} {problem}", names.join(".")) }
    }

    fn needs(&self, what: &str) -> String {
        self.wrong(&format!("must be {what}"))
    }

    fn read<'a>(&self, json: &'a RawValue) -> Result<Node<'a>, String> {
        spend(1 + json.get().len() / 64);
        Node::read(json.get()).map_err(|error| self.wrong(&format!("cannot be read: {error}")))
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
        spend(json.get().len() / 64);
        json.get().parse().map_err(|_| self.needs(what))
    }

    /// Infinity and NaN are strings. A number that is too large does not become one of them.
    fn float<T: FromStr + Into<f64> + Copy>(&self, json: &RawValue) -> Result<T, String> {
        spend(json.get().len() / 64);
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
