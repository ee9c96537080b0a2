//! What is kept of a record: the marks by which an input and its result are recognized.

use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;
use std::str::FromStr;

use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};

use oncelog_engine::Offset;
use oncelog_engine::batch::contents::StoredRecord;
use oncelog_payload::FieldPath;

/// A hash, so that the memory does not depend on the size of keys, and no verdict can reveal one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Mark(u64);

impl Mark {
    pub fn of(value: impl Hash) -> Self {
        let mut hasher = DefaultHasher::new();
        value.hash(&mut hasher);
        Self(hasher.finish())
    }
}

/// What the user declares that each input has in common with its result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Matching {
    Trace,
    Key,
    Field(FieldPath),
}

impl FromStr for Matching {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match (text, text.strip_prefix('.').unwrap_or(text)) {
            ("trace", _) => Ok(Self::Trace),
            ("key", _) => Ok(Self::Key),
            (_, "") => Err("write trace, key, or a field of the JSON values, such as order.id"),
            (_, path) => path.parse().map(Self::Field),
        }
    }
}

impl fmt::Display for Matching {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Trace => f.write_str("trace id"),
            Self::Key => f.write_str("key"),
            Self::Field(path) => write!(f, "field {path}"),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Seen {
    pub offset: Offset,
    /// Its trace id. With a [`Matching`], this is the declared mark, and there is no key.
    pub trace: Option<Mark>,
    pub key: Option<Mark>,
    /// Its key and its value together.
    pub content: Mark,
}

impl Seen {
    pub(crate) fn of(record: &StoredRecord<'_>, declared: Option<&Matching>) -> Self {
        let trace = || trace_id(record).map(|id| Mark::of((0_u8, id)));
        let key = record.key.map(|key| Mark::of((1_u8, key)));
        let seen = Self { offset: record.offset, trace: None, key: None, content: Mark::of((key, record.value)) };
        match declared {
            None => Self { trace: trace(), key, ..seen },
            Some(Matching::Trace) => Self { trace: trace(), ..seen },
            Some(Matching::Key) => Self { trace: key, ..seen },
            Some(Matching::Field(path)) => Self { trace: record.value.and_then(|value| field(value, path)), ..seen },
        }
    }
}

/// Returns the second part of a W3C `traceparent` header. A service that adds its own header leaves the last one.
fn trace_id<'a>(record: &StoredRecord<'a>) -> Option<&'a [u8]> {
    let (_, value) = record.headers().filter(|(name, _)| *name == b"traceparent").last()?;
    value?.split(|byte| *byte == b'-').nth(1).filter(|id| id.len() == 32 && id.iter().any(|digit| *digit != b'0'))
}

/// The number 7 and the string "7" are the same mark, because services differ in how they write an id.
fn field(value: &[u8], path: &FieldPath) -> Option<Mark> {
    let mut all = None;
    path.visit(oncelog_payload::unframe(value).map_or(value, |(_, body)| body), &mut |json| {
        if let Ok(Some(mark)) = ValueMark.deserialize(&mut serde_json::Deserializer::from_slice(json)) {
            all = Some(Mark::of((all, mark)));
        }
    });
    all
}

/// Hashes one JSON value. `null` has no mark.
struct ValueMark;

impl<'de> DeserializeSeed<'de> for ValueMark {
    type Value = Option<Mark>;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<Self::Value, D::Error> {
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for ValueMark {
    type Value = Option<Mark>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E: Error>(self) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Self::Value, E> {
        Ok(Some(Mark::of(value.to_string())))
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Self::Value, E> {
        Ok(Some(Mark::of(value.to_string())))
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Self::Value, E> {
        Ok(Some(Mark::of(value.to_string())))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Self::Value, E> {
        Ok(Some(Mark::of(serde_json::Value::from(value).to_string())))
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<Self::Value, E> {
        Ok(Some(Mark::of(value)))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self::Value, A::Error> {
        let mut all = Mark(0);
        while let Some(item) = items.next_element_seed(Self)? {
            all = Mark::of((all, item));
        }
        Ok(Some(Mark::of(all)))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        // A sum does not depend on the order of the members.
        let mut sum = 0_u64;
        while let Some(member) = members.next_entry_seed(Self, Self)? {
            sum = sum.wrapping_add(Mark::of(member).0);
        }
        Ok(Some(Mark::of(sum)))
    }
}

/// Why records were not read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lack {
    Deleted,
    Compacted,
    Denied,
    /// Their topic hides aborted records, or an open transaction holds them back.
    Hidden,
    Damaged,
    TooMany,
    /// They lie before the time that is audited.
    Unasked,
}

impl Lack {
    /// Completes a sentence about records.
    pub(crate) fn predicate(self) -> &'static str {
        match self {
            Self::Deleted => "are deleted",
            Self::Compacted => "are deleted or compacted away",
            Self::Denied => "are in a topic that you may not read",
            Self::Hidden => "are hidden by their topic or by an open transaction",
            Self::Damaged => "are in a damaged partition",
            Self::TooMany => "are too many to compare",
            Self::Unasked => "are older than the audited time",
        }
    }
}

/// The committed records of a range, in their order.
#[derive(Debug, Clone, Default)]
pub struct Records {
    pub seen: Vec<Seen>,
    /// The offsets among which records are missing.
    pub lack: Option<(Range<Offset>, Lack)>,
}

/// A record that a transaction wrote.
#[derive(Debug, Clone, Copy)]
pub struct Output {
    pub topic: Mark,
    pub seen: Seen,
}

impl Output {
    /// Its topic and its key together, which a later result of an aggregation shares.
    pub(crate) fn entity(&self) -> Mark {
        Mark::of((self.topic, self.seen.key))
    }
}

/// What a transaction wrote.
#[derive(Debug, Clone, Default)]
pub struct Results {
    pub outputs: Vec<Output>,
    pub lack: Option<Lack>,
}
