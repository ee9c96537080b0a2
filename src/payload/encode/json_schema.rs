//! Checks JSON against a JSON Schema, of draft 4 to 2020-12. `format` is only a note, as in the later drafts.

use std::borrow::Cow;
use std::error::Error;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};

use jsonschema::json::{self, NodeIdentity, SerdeJson};
use jsonschema::{Draft, JsonType, Keyword, PatternOptions, Retrieve, Uri, ValidationError, Validator};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use regex_lite::{Captures, Regex};
use serde_json::value::RawValue;
use serde_json::{Map, Number, Value};

use oncelog_engine::SortedSet;

use super::misfit;
use crate::json_record::compact;
use crate::limits::spend;
use crate::schema::{Parts, SchemaSource};

/// All patterns of a schema share this. Each takes its share several times.
const PATTERN_BYTES: usize = 4 << 20;
/// A schema without `$schema` that is invalid in 2020-12 is of the first of these in which it is valid.
const OLDER_DRAFTS: [Draft; 2] = [Draft::Draft7, Draft::Draft4];
/// The library checks these unless it is told not to. Confluent's serializers do not.
const CONTENT_ENCODINGS: [&str; 5] = ["base64", "base64url", "base32", "base32hex", "base16"];
/// The library compiles a schema anew for each path of references that leads to it. This added keyword counts that work.
const COUNTER: &str = "$ counted";
/// Each takes about 700 bytes.
const MAX_COMPILED: usize = 32_768;
const TOO_ENTANGLED: &str = "its references lead to the same schemas on too many paths";

const BRACKETS: &AsciiSet = &CONTROLS.add(b'<').add(b'>').add(b'[').add(b']').add(b'{').add(b'}');
const NOT_IN_URI: &AsciiSet = &BRACKETS.add(b' ').add(b'"').add(b'\\').add(b'^').add(b'`').add(b'|');

/// A schema together with those that it refers to.
pub(crate) struct Documents {
    validator: Box<Validator<Metered>>,
    costs: Costs,
    pub(super) is_string: bool,
}

/// The steps that depend on the schema.
#[derive(Default)]
struct Costs {
    /// An upper bound on the states of a pattern, each of which may have to read every byte of a string.
    pattern_states: usize,
    /// An error may hold a copy of a part of the schema.
    error: usize,
}

impl Documents {
    pub(crate) fn parse(text: &str, references: &[SchemaSource], parts: &mut Parts) -> Result<Self, String> {
        let mut patterns = SortedSet::new();
        let mut read = |text: &str| {
            memchr::memchr_iter(b'{', text.as_bytes()).try_for_each(|_| parts.add(0))?;
            let mut schema = serde_json::from_str(text).map_err(|error| error.to_string())?;
            name_draft(&mut schema);
            prepare(&mut schema, &mut patterns);
            Ok::<Value, String>(schema)
        };
        let root = read(text)?;
        let known = references.iter().map(|it| Ok((as_uri(it.name.trim_start_matches("./")), read(&it.text)?)));
        let known = References(known.collect::<Result<_, String>>()?);
        let share = PATTERN_BYTES / patterns.len().max(2);
        let compiled = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&compiled);
        let options = jsonschema::options_for::<Metered>()
            .with_keyword(COUNTER, move |_, parts, _| {
                let parts = parts.as_u64().and_then(|it| usize::try_from(it).ok()).unwrap_or(0).min(MAX_COMPILED);
                if counter.fetch_add(parts, Ordering::Relaxed) > MAX_COMPILED {
                    return Err(ValidationError::custom(TOO_ENTANGLED));
                }
                Ok(Box::new(Counted))
            })
            .with_retriever(known)
            .with_pattern_options(PatternOptions::regex().size_limit(share).dfa_size_limit(share))
            .without_content_media_type_support("application/json")
            .should_validate_formats(false);
        let options =
            CONTENT_ENCODINGS.into_iter().fold(options, |all, name| all.without_content_encoding_support(name));
        let mut built = options.build(&root);
        for draft in OLDER_DRAFTS.into_iter().filter(|_| root.get("$schema").is_none()) {
            built = built.or_else(|first| options.clone().with_draft(draft).build(&root).map_err(|_| first));
        }
        if compiled.load(Ordering::Relaxed) > MAX_COMPILED {
            return Err(TOO_ENTANGLED.to_owned());
        }
        let costs = Costs {
            pattern_states: patterns.iter().map(|pattern| states(pattern)).max().unwrap_or(0),
            error: 1_000 + text.len() + references.iter().map(|it| it.text.len()).sum::<usize>(),
        };
        let is_string = root.get("type").is_some_and(|kind| kind == "string");
        Ok(Self { validator: Box::new(built.map_err(|error| error.to_string())?), costs, is_string })
    }

    pub(super) fn encode(&self, json: &RawValue, out: &mut Vec<u8>) -> Result<(), String> {
        let value = serde_json::from_str(json.get()).map_err(|error| error.to_string())?;
        let node = Node(&value, &self.costs);
        if !self.validator.is_valid(node) {
            return Err(self
                .validator
                .validate(node)
                .err()
                .as_ref()
                .map_or_else(|| "it is invalid".to_owned(), explain));
        }
        out.extend(compact(json.get()).map_err(|error| error.to_string())?);
        Ok(())
    }
}

/// Replaces a `$schema` that names no draft by the draft for which Confluent's registry takes it.
fn name_draft(schema: &mut Value) {
    let is_unknown = Draft::default().detect(schema) == Draft::Unknown;
    let Some(Value::String(dialect)) = schema.get_mut("$schema") else { return };
    if dialect.trim_end_matches('#').ends_with("://json-schema.org/schema") {
        "http://json-schema.org/draft-04/schema#".clone_into(dialect);
    } else if is_unknown {
        "http://json-schema.org/draft-07/schema#".clone_into(dialect);
    }
}

struct Counted;

impl<'i> Keyword<'i, Metered> for Counted {
    fn validate(&self, _: Node<'i>) -> Result<(), ValidationError<'i>> {
        Ok(())
    }

    fn is_valid(&self, _: Node<'i>) -> bool {
        true
    }
}

fn explain(error: &ValidationError<'_>) -> String {
    misfit(&error.instance_path().as_str().trim_start_matches('/').replace('/', "."), &error.masked_with("it"))
}

/// The schemas that the registry lists as references, each with its name. Nothing else is fetched.
struct References(Vec<(String, Value)>);

impl Retrieve for References {
    fn retrieve(&self, uri: &Uri<String>) -> Result<Value, Box<dyn Error + Send + Sync>> {
        let uri = uri.as_str();
        // A name may be relative, and so the end of the address.
        let fit = |(name, schema): &(String, Value)| match uri.strip_suffix(name.as_str()) {
            Some(base) if base.is_empty() || base.ends_with('/') || name.starts_with('/') => Some(name.len()),
            Some(_) | None => schema.get("$id").filter(|id| *id == uri).map(|_| 0),
        };
        let best = self.0.iter().filter_map(fit).max().ok_or("it is not among the references of the schema")?;
        let mut found = self.0.iter().filter(|it| fit(it) == Some(best)).map(|(_, schema)| schema);
        let first = found.next().filter(|first| found.all(|other| other == *first));
        Ok(first.ok_or("the references of the schema have two versions of it")?.clone())
    }
}

/// An escape, a class with the hyphen after it, a count, or a lone brace.
static PATTERN_PARTS: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?s)\\[dswDSW]-|\\[pPu]\{[^}]*\}|\\.|(\))?\{(?:\d+,)?(\d+),?\}|[{}]").expect("the pattern is valid")
});

/// Escapes what the library would refuse or misread: in references, and what JavaScript's patterns take literally without
/// the flag `u`. Also adds [`COUNTER`] to each schema that has others within it.
fn prepare(schema: &mut Value, all: &mut SortedSet<String>) {
    let mut respell = |pattern: &str| {
        let respelled = PATTERN_PARTS.replace_all(pattern, |part: &Captures<'_>| match &part[0] {
            sign @ (r"\<" | r"\>") => sign.replace('\\', ""),
            brace @ ("{" | "}") => format!(r"\{brace}"),
            class if class.len() == 3 && class.ends_with('-') => class.replace('-', r"\-"),
            other => other.to_owned(),
        });
        all.insert(respelled.to_string());
        respelled.into_owned()
    };
    let Value::Object(keys) = schema else {
        return schema.as_array_mut().into_iter().flatten().for_each(|inner| prepare(inner, all));
    };
    if let Some(Value::String(pattern)) = keys.get_mut("pattern") {
        *pattern = respell(pattern);
    }
    for keyword in ["$ref", "$id"] {
        if let Some(Value::String(name)) = keys.get_mut(keyword) {
            *name = as_uri(name);
        }
    }
    if let Some(Value::Object(rules)) = keys.get_mut("patternProperties") {
        *rules = std::mem::take(rules).into_iter().map(|(pattern, rule)| (respell(&pattern), rule)).collect();
    }
    let mut parts = 0_usize;
    for (keyword, inner) in keys.iter_mut() {
        match (keyword.as_str(), inner) {
            ("const" | "enum" | "default" | "examples" | "dependentRequired" | "$vocabulary", _) => {}
            ("definitions" | "$defs", Value::Object(named)) => {
                named.values_mut().for_each(|inner| prepare(inner, all));
            }
            ("properties" | "patternProperties" | "dependencies" | "dependentSchemas", Value::Object(named)) => {
                parts += named.len();
                named.values_mut().for_each(|inner| prepare(inner, all));
            }
            (_, inner) => {
                parts += usize::from(inner.is_object());
                parts += inner.as_array().into_iter().flatten().filter(|it| it.is_object()).count();
                prepare(inner, all);
            }
        }
    }
    if parts > 0 {
        keys.insert(COUNTER.to_owned(), Value::from(parts));
    }
}

/// Generators write names such as `Page<Order>` into a reference as they are.
fn as_uri(name: &str) -> String {
    utf8_percent_encode(name, NOT_IN_URI).to_string()
}

/// A count after a group multiplies what may be the whole pattern, and any other count adds to it.
fn states(pattern: &str) -> usize {
    let mut sum = pattern.len();
    let mut factor = 1_usize;
    for part in PATTERN_PARTS.captures_iter(pattern) {
        let Some(count) = part.get(2).map(|digits| digits.as_str().parse().unwrap_or(usize::MAX)) else { continue };
        match part.get(1) {
            Some(_) => factor = factor.saturating_mul(count.max(1)),
            None => sum = sum.saturating_add(count),
        }
    }
    // No larger pattern fits its share of the memory.
    sum.saturating_mul(factor).min(PATTERN_BYTES / 32)
}

/// A value for which each look of the library costs steps, which is the only way to limit its work.
struct Metered;

#[derive(Clone, Copy)]
struct Node<'a>(&'a Value, &'a Costs);

struct Children<'a, T>(&'a T, &'a Costs);

impl json::Json for Metered {
    type Node<'a> = Node<'a>;
    type PreparedKey = String;
    type StringBuffer = ();

    fn prepare_key(key: &str) -> String {
        key.to_owned()
    }

    fn with_string_node<T>((): &mut (), name: &str, check: impl FnOnce(Node<'_>) -> T) -> T {
        check(Node(&Value::from(name), &Costs::default()))
    }
}

impl Costs {
    fn read<'a>(&self, text: &'a str) -> &'a str {
        spend(1 + text.len().saturating_mul(2 + self.pattern_states) / 256);
        text
    }
}

impl<'a> Node<'a> {
    fn look(&self) -> &'a Value {
        spend(1);
        self.0
    }

    /// For what reads all of it.
    fn whole(&self) -> &'a Value {
        spend(self.look().as_str().map_or(0, |text| text.len() / 64));
        let fields = self.0.as_object().into_iter().flatten().inspect(|(name, _)| spend(name.len() / 64));
        for inner in fields.map(|(_, inner)| inner).chain(self.0.as_array().into_iter().flatten()) {
            Node(inner, self.1).whole();
        }
        self.0
    }
}

impl<'a> json::Node<'a, Metered> for Node<'a> {
    type Object = Children<'a, Map<String, Value>>;
    type Array = Children<'a, Vec<Value>>;
    type Number = &'a Number;

    fn as_object(&self) -> Option<Self::Object> {
        Some(Children(self.look().as_object()?, self.1))
    }

    fn as_array(&self) -> Option<Self::Array> {
        Some(Children(self.look().as_array()?, self.1))
    }

    fn as_string(&self) -> Option<Cow<'a, str>> {
        Some(self.1.read(self.look().as_str()?).into())
    }

    fn string_length(&self) -> Option<u64> {
        Some(self.look().as_str().inspect(|text| spend(text.len() / 256))?.chars().count() as u64)
    }

    fn as_number(&self) -> Option<&'a Number> {
        self.look().as_number()
    }

    fn as_boolean(&self) -> Option<bool> {
        self.look().as_bool()
    }

    fn is_null(&self) -> bool {
        self.look().is_null()
    }

    fn json_type(&self) -> JsonType {
        json::Node::<SerdeJson>::json_type(&self.look())
    }

    fn equals_value(&self, expected: &Value) -> bool {
        json::cmp::equal(self.look(), Node(expected, self.1).whole())
    }

    fn to_value(&self) -> Cow<'a, Value> {
        Cow::Borrowed(self.whole())
    }

    /// Only errors ask for it. They would copy it, and their text leaves it out.
    fn lazy_value(&self) -> jsonschema_value::LazyInstance<'a> {
        spend(self.1.error);
        jsonschema_value::LazyInstance::Ready(Cow::Owned(Value::Null))
    }

    fn identity(&self) -> Option<NodeIdentity> {
        json::Node::<SerdeJson>::identity(&self.look())
    }
}

impl<'a> json::Object<'a, Metered> for Children<'a, Map<String, Value>> {
    type Node = Node<'a>;
    type MemberName = &'a str;
    type MembersIter = Box<dyn Iterator<Item = (&'a str, Node<'a>)> + 'a>;

    fn len(&self) -> usize {
        self.0.len()
    }

    fn get(&self, key: &String) -> Option<Node<'a>> {
        spend(1);
        Some(Node(self.0.get(key)?, self.1))
    }

    fn members(&self) -> Self::MembersIter {
        let costs = self.1;
        Box::new(self.0.iter().map(move |(name, value)| (costs.read(name), Node(value, costs))))
    }
}

impl<'a> json::Array<'a, Metered> for Children<'a, Vec<Value>> {
    type Node = Node<'a>;
    type ElementsIter = Box<dyn Iterator<Item = Node<'a>> + 'a>;

    fn len(&self) -> usize {
        self.0.len()
    }

    fn elements(&self) -> Self::ElementsIter {
        let costs = self.1;
        Box::new(self.0.iter().inspect(|_| spend(1)).map(move |value| Node(value, costs)))
    }
}
