//! Turns Avro values into JSON. Unions show their value alone, and logical types what they stand for.

use std::hash::{BuildHasher, RandomState};

use apache_avro::error::Details;
use apache_avro::reader::datum::GenericDatumReader;
use apache_avro::schema::{DecimalSchema, InnerDecimalSchema, NamesRef, RecordSchema, ResolvedSchema, UuidSchema};
use apache_avro::types::Value;
use apache_avro::{AvroResult, BigDecimal, Schema, util, validator};
use prost::encoding::encode_varint;
use serde_json::{Value as Json, json};

use oncelog_engine::{SortedMap, SortedSet};

use super::json::{Writer, Written, utc};
use super::limits::{Flaw, MAX_DEPTH, MAX_NODES, NODE_BYTES};
use super::schema::{Parts, Purpose, SchemaSource};

/// Printing a decimal takes quadratic time, and its scale is a number of zeros.
pub(super) const MAX_DECIMAL_BYTES: usize = 128;
pub(super) const MAX_SCALE: u64 = 300;
/// The library counts a union and its value as two levels. Without optimization each takes 35 KiB of a stack of 2 MiB.
const MAX_LEVELS: usize = if cfg!(debug_assertions) { 40 } else { 2 * MAX_DEPTH };
const PARSER_FAILED: &str = "its parser has failed";
/// About 20 MB while a schema is parsed.
const MAX_COPIES: usize = 65_536;
/// The keys of a schema that hold other types, and the others that decide how a value is decoded.
const TYPE_KEYS: [&str; 4] = ["type", "fields", "items", "values"];
const SHAPE_KEYS: [&str; 6] = ["name", "symbols", "size", "logicalType", "precision", "scale"];
/// A field's default is kept under this key, which the library does not check.
pub(super) const DEFAULT_KEY: &str = "unchecked default";
/// Names a record's type where its fields do not tell it. Unlike a wrapper, it leaves the paths of the fields as they are.
pub(super) const TYPE_FIELD: &str = "@type";
/// The library cannot name a type without a namespace from within a namespace, so such a type gets this one.
const NO_NAMESPACE: &str = "(none)";
const BUILT_IN: [&str; 13] =
    ["null", "boolean", "int", "long", "float", "double", "bytes", "string", "record", "enum", "fixed", "array", "map"];
const NS_PER_DAY: i128 = 86_400_000_000_000;

/// A schema, and those that it refers to.
pub(super) struct Schemas {
    pub(super) main: Schema,
    references: Vec<Schema>,
}

impl Schemas {
    pub(super) fn parse(
        text: &str,
        references: &[SchemaSource],
        purpose: Purpose,
        parts: &mut Parts,
    ) -> Result<Self, String> {
        util::max_allocation_bytes(MAX_NODES * NODE_BYTES);
        util::max_decode_recursion_depth(MAX_LEVELS);
        accept_any_name();
        let mut defined = Defined::default();
        let mut fields = Vec::new();
        let mut copies = 0;
        for text in references.iter().map(|source| source.text.as_str()).chain([text]) {
            let mut json: Json = serde_json::from_str(text).map_err(|error| error.to_string())?;
            reduce(&mut json, 0, purpose, parts, &mut copies)?;
            defined.name_repeats(&mut json, NO_NAMESPACE).map_err(|why| as_written(&why))?;
            fields.push(json!({"name": format!("f{}", fields.len()), "type": json}));
        }
        // The library parses a list of schemas in any order, but the fields of a record one after the other.
        let all = Schema::parse(json!({"type": "record", "name": "__all", "fields": fields}));
        let Schema::Record(all) = all.map_err(|error| as_written(&error.to_string()))? else {
            return Err(PARSER_FAILED.to_owned());
        };
        let mut references: Vec<Schema> = all.fields.into_iter().map(|field| field.schema).collect();
        let main = references.pop().ok_or(PARSER_FAILED)?;
        let schemas = Self { main, references };
        schemas.resolved().map_err(|error| error.to_string())?;
        Ok(schemas)
    }

    pub(super) fn resolved(&self) -> Result<ResolvedSchema<'_>, apache_avro::Error> {
        ResolvedSchema::new_with_schemata(self.references.iter().chain([&self.main]).collect())
    }

    /// Whether two bodies have the same values in the same branches, which their JSON does not tell.
    pub(super) fn are_equal(&self, one: &[u8], other: &[u8]) -> bool {
        one == other || self.read(one).is_ok_and(|value| Ok(value) == self.read(other))
    }

    /// If the whole schema is stored as `bytes`, Confluent's serializers write them without their length.
    pub(super) fn is_bare(&self) -> bool {
        matches!(
            self.main,
            Schema::Bytes
                | Schema::BigDecimal
                | Schema::Uuid(UuidSchema::Bytes)
                | Schema::Decimal(DecimalSchema { inner: InnerDecimalSchema::Bytes, .. })
        )
    }

    fn read(&self, body: &[u8]) -> Result<Value, Flaw> {
        let mut with_length = Vec::new();
        let mut body = if self.is_bare() {
            put_bytes(body, &mut with_length);
            &with_length
        } else {
            body
        };
        let reader = GenericDatumReader::builder(&self.main).resolved_writer_schemata(self.resolved().map_err(flaw)?);
        let value = reader.build().and_then(|reader| reader.read_value(&mut body)).map_err(flaw)?;
        if body.is_empty() { Ok(value) } else { Err(Flaw::Mismatch) }
    }

    pub(super) fn decode(&self, body: &[u8]) -> Result<String, Flaw> {
        let mut out = Writer::default();
        write(&self.read(body)?, &self.main, self.resolved().map_err(flaw)?.get_names(), &mut out)?;
        out.finish()
    }
}

pub(super) fn put_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    encode_varint(2 * bytes.len() as u64, out);
    out.extend(bytes);
}

/// Gives the types in a text the names that they have in their schema.
pub(super) fn as_written(text: &str) -> String {
    text.replace(&format!("{NO_NAMESPACE}."), "")
}

/// Serializers take hyphens, leading digits and any script, although the specification does not. No name changes the encoding.
struct AnyName;

/// The library keeps the first validators that it is given, so a later call changes nothing.
fn accept_any_name() {
    drop(validator::set_schema_name_validator(Box::new(AnyName)));
    drop(validator::set_schema_namespace_validator(Box::new(AnyName)));
    drop(validator::set_enum_symbol_name_validator(Box::new(AnyName)));
    drop(validator::set_record_field_name_validator(Box::new(AnyName)));
}

impl validator::SchemaNameValidator for AnyName {
    /// Returns where the name begins, after its namespace.
    fn validate(&self, name: &str) -> AvroResult<usize> {
        Ok(name.rfind('.').map_or(0, |dot| dot + 1))
    }
}

impl validator::SchemaNamespaceValidator for AnyName {
    fn validate(&self, _: &str) -> AvroResult<()> {
        Ok(())
    }
}

impl validator::EnumSymbolNameValidator for AnyName {
    fn validate(&self, _: &str) -> AvroResult<()> {
        Ok(())
    }
}

impl validator::RecordFieldNameValidator for AnyName {
    fn validate(&self, _: &str) -> AvroResult<()> {
        Ok(())
    }
}

/// The named types so far, each with a hash of its definition.
#[derive(Default)]
struct Defined {
    hasher: RandomState,
    types: SortedMap<String, u64>,
    /// These include the types whose definition has only begun.
    names: SortedSet<String>,
}

impl Defined {
    /// Replaces each repeated definition by its name. Generators write every type into each schema that uses it, and the
    /// library takes a name only once. Returns a hash that is the same for a definition and for its name.
    fn name_repeats(&mut self, json: &mut Json, outer_namespace: &str) -> Result<u64, String> {
        let Some(name) = defined_name(json, outer_namespace) else { return self.shape(json, outer_namespace) };
        let namespace = name.rsplit_once('.').map_or("", |(namespace, _)| namespace);
        if let Some(keys) = json.as_object_mut() {
            drop(keys.remove("name"));
        }
        self.names.insert(name.clone());
        let shape = self.shape(json, namespace)?;
        match (self.types.insert(name.clone(), shape), json) {
            (Some(first), _) if first != shape => return Err(format!("it has two different definitions of {name}")),
            (None, Json::Object(keys)) => drop(keys.insert("name".to_owned(), name.as_str().into())),
            (_, json) => *json = name.as_str().into(),
        }
        Ok(self.hasher.hash_one(&name))
    }

    /// Hashes what decides how a type or a field is decoded.
    fn shape(&mut self, json: &mut Json, namespace: &str) -> Result<u64, String> {
        let mut hashes = Vec::new();
        match json {
            Json::String(name) => {
                // Java writes a type without a namespace as its bare name, also within a namespace.
                let meant = [namespace, NO_NAMESPACE].map(|namespace| full_name(name, namespace));
                if let Some(full) = meant.into_iter().find(|it| self.names.contains(it) && !BUILT_IN.contains(&&**name))
                {
                    *name = full;
                }
                return Ok(self.hasher.hash_one(name));
            }
            Json::Object(keys) => {
                hashes.push(self.hasher.hash_one(SHAPE_KEYS.map(|key| keys.get(key))));
                for key in TYPE_KEYS {
                    hashes.push(keys.get_mut(key).map_or(Ok(0), |inner| self.name_repeats(inner, namespace))?);
                }
            }
            Json::Array(items) => {
                for item in items {
                    hashes.push(self.name_repeats(item, namespace)?);
                }
            }
            Json::Null | Json::Bool(_) | Json::Number(_) => {}
        }
        Ok(self.hasher.hash_one(hashes))
    }
}

fn full_name(name: &str, namespace: &str) -> String {
    let (namespace, name) = name.rsplit_once('.').unwrap_or((namespace, name));
    format!("{}.{name}", if namespace.is_empty() { NO_NAMESPACE } else { namespace })
}

/// Returns the full name of the type that `json` defines, if it defines one.
fn defined_name(json: &Json, outer_namespace: &str) -> Option<String> {
    let text = |key: &str| json.get(key)?.as_str();
    let name = text("name").filter(|_| matches!(text("type"), Some("record" | "enum" | "fixed")))?;
    Some(full_name(name, text("namespace").unwrap_or(outer_namespace)))
}

/// Keeps only what decides the encoding. Defaults can take exponential time, each alias is a copy of its type, and the check
/// of a stored UUID's text can fail. The library also copies every record, so `copies` counts a part once for each of the
/// `records` around it.
fn reduce(
    json: &mut Json,
    records: usize,
    purpose: Purpose,
    parts: &mut Parts,
    copies: &mut usize,
) -> Result<(), String> {
    let (inner, records): (Vec<&mut Json>, usize) = match json {
        Json::Object(keys) => {
            let default = keys.remove("default").filter(|_| purpose == Purpose::Writing);
            keys.retain(|key, _| TYPE_KEYS.iter().chain(&SHAPE_KEYS).chain(&["namespace"]).any(|kept| kept == key));
            match keys.get("type").and_then(Json::as_str) {
                Some("string") if purpose == Purpose::Reading => drop(keys.remove("logicalType")),
                Some("error") if keys.contains_key("fields") => drop(keys.insert("type".to_owned(), "record".into())),
                _ => {}
            }
            parts.add(["namespace", "name"].iter().filter_map(|key| keys.get(*key)?.as_str()).map(str::len).sum())?;
            *copies += records * (1 + default.as_ref().map_or(0, |it| it.to_string().len() / 16));
            let records = records + usize::from(keys.contains_key("fields"));
            keys.extend(default.map(|default| (DEFAULT_KEY.to_owned(), default)));
            (keys.iter_mut().filter(|(key, _)| *key != DEFAULT_KEY).map(|(_, inner)| inner).collect(), records)
        }
        Json::Array(items) => {
            // Each name in a union gets the namespace too.
            for item in items.iter().filter(|item| !item.is_object()) {
                parts.add(item.as_str().map_or(0, str::len))?;
                *copies += records;
            }
            (items.iter_mut().collect(), records)
        }
        Json::String(_) | Json::Null | Json::Bool(_) | Json::Number(_) => return Ok(()),
    };
    if *copies > MAX_COPIES {
        return Err("it has too many fields in records that are nested so deeply".to_owned());
    }
    inner.into_iter().try_for_each(|json| reduce(json, records, purpose, parts, copies))
}

fn flaw(error: apache_avro::Error) -> Flaw {
    if matches!(error.details(), Details::DecodeRecursionLimit { .. }) {
        Flaw::TooDeep
    } else if matches!(error.details(), Details::MemoryAllocation { .. }) {
        Flaw::TooLarge
    } else {
        Flaw::Mismatch
    }
}

/// Only the schema has the scale of a decimal, so it is walked along with the value.
fn write(value: &Value, schema: &Schema, names: &NamesRef<'_>, out: &mut Writer) -> Written {
    match (value, schema) {
        (_, Schema::Ref { name }) => write(value, names.get(name).ok_or(Flaw::Mismatch)?, names, out),
        (Value::Union(index, inner), Schema::Union(union)) => {
            let branch = union.variants().get(*index as usize).ok_or(Flaw::Mismatch)?;
            match (&**inner, record_of(branch, names)) {
                (Value::Record(values), Some(record)) if has_twin(record, union.variants(), names) => {
                    let name = Value::String(as_written(record.name.as_ref()));
                    write_record(Some(&name), values, record, names, out)
                }
                (_, _) => write(inner, branch, names, out),
            }
        }
        (Value::Array(items), Schema::Array(array)) => {
            out.list(items, &mut |out, item| write(item, &array.items, names, out))
        }
        (Value::Map(entries), Schema::Map(map)) => {
            let mut entries: Vec<_> = entries.iter().map(|(key, value)| (key.as_str(), value)).collect();
            entries.sort_by_key(|(key, _)| *key);
            out.object(&entries, &mut |out, value| write(value, &map.types, names, out))
        }
        (Value::Record(values), Schema::Record(record)) => write_record(None, values, record, names, out),
        (Value::Decimal(decimal), Schema::Decimal(shape)) => {
            let scale = i64::try_from(shape.scale).unwrap_or(i64::MAX);
            write_decimal(&BigDecimal::new(decimal.clone().into(), scale), out)
        }
        (_, _) => write_plain(value, out),
    }
}

fn write_record(
    type_name: Option<&Value>,
    values: &[(String, Value)],
    record: &RecordSchema,
    names: &NamesRef<'_>,
    out: &mut Writer,
) -> Written {
    let fields = values.iter().zip(&record.fields).map(|((name, value), field)| (&**name, (value, &field.schema)));
    let fields: Vec<_> =
        type_name.map(|name| (TYPE_FIELD, (name, &Schema::String))).into_iter().chain(fields).collect();
    out.object(&fields, &mut |out, (value, schema)| write(value, schema, names, out))
}

fn record_of<'a>(schema: &'a Schema, names: &NamesRef<'a>) -> Option<&'a RecordSchema> {
    let schema = if let Schema::Ref { name } = schema { names.get(name)? } else { schema };
    if let Schema::Record(record) = schema { Some(record) } else { None }
}

/// Whether another branch has all the fields of this record, so that the record's JSON may fit it too.
fn has_twin(record: &RecordSchema, branches: &[Schema], names: &NamesRef<'_>) -> bool {
    let mut others = branches.iter().filter_map(|branch| record_of(branch, names)).filter(|it| it.name != record.name);
    others.any(|other| record.fields.iter().all(|field| other.lookup.contains_key(&field.name)))
}

fn write_decimal(number: &BigDecimal, out: &mut Writer) -> Written {
    let (digits, scale) = number.as_bigint_and_scale();
    let is_small = digits.bits() <= 8 * MAX_DECIMAL_BYTES as u64 && scale.unsigned_abs() <= MAX_SCALE;
    if is_small { out.plain(&number.to_plain_string()) } else { Err(Flaw::TooLarge) }
}

/// Times of day and local times stay numbers, because they name no moment.
fn write_plain(value: &Value, out: &mut Writer) -> Written {
    match value {
        Value::Null => out.plain(&()),
        Value::Boolean(flag) => out.plain(flag),
        Value::Int(number) | Value::TimeMillis(number) => out.plain(number),
        Value::Long(number)
        | Value::TimeMicros(number)
        | Value::LocalTimestampMillis(number)
        | Value::LocalTimestampMicros(number)
        | Value::LocalTimestampNanos(number) => out.plain(number),
        Value::Float(number) => out.float(*number),
        Value::Double(number) => out.float(*number),
        Value::Bytes(bytes) | Value::Fixed(_, bytes) => out.bytes(bytes),
        Value::String(text) | Value::Enum(_, text) => out.plain(text),
        Value::Uuid(id) => out.plain(&id.to_string()),
        Value::BigDecimal(number) => write_decimal(number, out),
        Value::Date(days) => match utc(i128::from(*days) * NS_PER_DAY) {
            Some(time) => out.plain(&time.date().to_string()),
            None => out.plain(days),
        },
        Value::TimestampMillis(ms) => out.time(i128::from(*ms) * 1_000_000, *ms),
        Value::TimestampMicros(us) => out.time(i128::from(*us) * 1_000, *us),
        Value::TimestampNanos(ns) => out.time(i128::from(*ns), *ns),
        Value::Duration(span) => {
            let parts: [(&str, u32); 3] =
                [("months", span.months().into()), ("days", span.days().into()), ("millis", span.millis().into())];
            out.object(&parts, &mut |out, number| out.plain(number))
        }
        Value::Union(..) | Value::Array(_) | Value::Map(_) | Value::Record(_) | Value::Decimal(_) => {
            Err(Flaw::Mismatch)
        }
    }
}
