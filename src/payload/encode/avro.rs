//! Encodes JSON as Avro. A union takes its value alone, or in an object that names its branch, as Avro's own JSON has it.

use std::ops::Range;

use apache_avro::schema::{DecimalSchema, InnerDecimalSchema, NamesRef, RecordSchema, UuidSchema};
use apache_avro::{Schema, Uuid};
use prost::encoding::encode_varint;
use serde_json::value::{RawValue, to_raw_value};

use super::Place;
use crate::avro::{DEFAULT_KEY, MAX_DECIMAL_BYTES, MAX_SCALE, Schemas, TYPE_FIELD, as_written, put_bytes};
use crate::json::decimal;
use crate::limits::{Flaw, MAX_JSON_BYTES, spend, stop};
use crate::node::Node;

type Written = Result<(), String>;

const MS_PER_DAY: i64 = 86_400_000;
/// The years 1 to 9999, in days since 1970. Python's deserializer fails at any other.
const DAYS: Range<i64> = -719_162..2_932_897;

pub(super) fn is_string(schemas: &Schemas) -> bool {
    matches!(schemas.main, Schema::String | Schema::Uuid(_) | Schema::Enum(_))
}

pub(super) fn encode(schemas: &Schemas, json: &RawValue, out: &mut Vec<u8>) -> Written {
    let place = &Place::default();
    let resolved = schemas.resolved().map_err(|error| error.to_string())?;
    let walk = Walk { names: resolved.get_names(), is_default: false };
    if schemas.is_bare() {
        out.extend(walk.bytes_of(&schemas.main, json, place)?);
        return Ok(());
    }
    walk.write(&schemas.main, json, place, out)
}

#[derive(Clone, Copy)]
struct Walk<'a> {
    names: &'a NamesRef<'a>,
    /// In a schema's default, each character of a string stands for a byte.
    is_default: bool,
}

impl<'a> Walk<'a> {
    fn resolve(self, schema: &'a Schema) -> &'a Schema {
        if let Schema::Ref { name } = schema { self.names.get(name).copied().unwrap_or(schema) } else { schema }
    }

    fn write(self, schema: &'a Schema, json: &RawValue, place: &Place<'_>, out: &mut Vec<u8>) -> Written {
        if out.len() > MAX_JSON_BYTES {
            stop(Flaw::TooLarge);
        }
        let schema = self.resolve(schema);
        if let Schema::Record(record) = schema {
            return self.write_record(record, json, place, out);
        } else if let Schema::Union(union) = schema {
            return self.write_union(union.variants(), json, place, out);
        } else if let Schema::Array(array) = schema {
            let items = place.items(json)?;
            begin_block(items.len(), out);
            for (index, item) in items.iter().enumerate() {
                self.write(&array.items, item, &place.within(&index.to_string()), out)?;
            }
        } else if let Schema::Map(map) = schema {
            let entries = place.fields(json)?;
            begin_block(entries.len(), out);
            for (name, value) in &entries {
                put_bytes(name.as_bytes(), out);
                self.write(&map.types, value, &place.within(name), out)?;
            }
        } else {
            return self.write_plain(schema, json, place, out);
        }
        put_long(0, out);
        Ok(())
    }

    fn write_record(self, record: &'a RecordSchema, json: &RawValue, place: &Place<'_>, out: &mut Vec<u8>) -> Written {
        let mut given = vec![None; record.fields.len()];
        spend(given.len() / 64);
        for (name, value) in place.fields(json)? {
            let slot = record.lookup.get(&*name).and_then(|index| given.get_mut(*index));
            if slot.is_none() && name == TYPE_FIELD {
                let own = as_written(record.name.as_ref());
                if place.within(&name).text(value)? != own {
                    return Err(place.within(&name).needs(&own));
                }
                continue;
            }
            *slot.ok_or_else(|| place.within(&name).wrong("is not in the schema"))? = Some(value);
        }
        for (field, value) in record.fields.iter().zip(given) {
            let place = place.within(&field.name);
            if let Some(value) = value {
                self.write(&field.schema, value, &place, out)?;
            } else {
                let default = field.custom_attributes.get(DEFAULT_KEY).and_then(|it| to_raw_value(it).ok());
                let default = default.ok_or_else(|| place.wrong("is missing, and has no default"))?;
                // Nothing else makes a value much longer than its JSON.
                spend(default.get().len() / 4);
                Self { is_default: true, ..self }.write(&field.schema, &default, &place, out)?;
            }
        }
        Ok(())
    }

    /// Takes the first branch that fits. If two records fit, their type is all that tells them apart, so it must be named.
    fn write_union(self, branches: &'a [Schema], json: &RawValue, place: &Place<'_>, out: &mut Vec<u8>) -> Written {
        let wrapped = if let Node::Object(mut fields) = place.read(json)? {
            fields.pop().filter(|_| fields.is_empty())
        } else {
            None
        };
        let mut fitting = Vec::new();
        let mut misfits = Vec::new();
        for (index, branch) in (0..).zip(branches.iter().map(|branch| self.resolve(branch))) {
            let inner = wrapped.as_ref().filter(|(given, _)| *given == name_of(branch)).map(|(_, inner)| *inner);
            let attempt = |json| {
                spend(1);
                let mut bytes = Vec::new();
                put_long(index, &mut bytes);
                self.write(branch, json, place, &mut bytes).map(|()| bytes)
            };
            // A map may have the key `map`, and a record a field with its own name.
            let tried = match inner.map(attempt) {
                Some(Ok(bytes)) => {
                    fitting = vec![(branch, bytes)];
                    break;
                }
                Some(Err(why)) => attempt(json).map_err(|_| why),
                None if matches!(branch, Schema::Null) && json.get() != "null" => continue,
                None => attempt(json),
            };
            match tried {
                Ok(bytes) => fitting.push((branch, bytes)),
                Err(why) => misfits.push(format!("{why:.1000}")),
            }
            // These two round what the others keep.
            fitting.sort_by_key(|(branch, _)| (matches!(branch, Schema::Float), matches!(branch, Schema::Double)));
            fitting.truncate(2);
            if self.is_default && !fitting.is_empty() {
                break;
            }
        }
        match fitting.as_slice() {
            [(first @ Schema::Record(_), _), (second @ Schema::Record(_), _), ..] => {
                let [first, second] = [first, second].map(|branch| name_of(branch));
                Err(place.wrong(&format!(
                    "fits both {first} and {second}: name its type, as in \"{TYPE_FIELD}\": \"{first}\""
                )))
            }
            [(_, bytes), ..] => {
                out.extend(bytes);
                Ok(())
            }
            [] if misfits.is_empty() => Err(place.needs("null")),
            [] => Err(format!("{:.1000}", misfits.join(", or "))),
        }
    }

    fn write_plain(self, schema: &Schema, json: &RawValue, place: &Place<'_>, out: &mut Vec<u8>) -> Written {
        let int = || place.parsed::<i32>(json, "a whole number of 32 bits").map(i64::from);
        let long = || place.parsed::<i64>(json, "a whole number of 64 bits");
        let is_text = json.get().starts_with('"');
        let time = |unit_ns: i128| {
            let time_ns = if is_text { place.time(json)? } else { return long() };
            let units = i64::try_from(time_ns / unit_ns).ok().filter(|_| time_ns % unit_ns == 0);
            units.ok_or_else(|| place.wrong("is more precise than its type, or out of its range"))
        };
        let within = |number: i64, per_day: i64, days: Range<i64>, what: &str| {
            if days.contains(&number.div_euclid(per_day)) { Ok(number) } else { Err(place.needs(what)) }
        };
        let moment = |number, per_day| within(number, per_day, DAYS, "in the years 1 to 9999");
        let of_day = |number, per_day| within(number, per_day, 0..1, "a time of day, counted from midnight");
        match schema {
            Schema::Null if json.get() == "null" => {}
            Schema::Null => return Err(place.needs("null")),
            Schema::Boolean => out.push(place.parsed::<bool>(json, "true or false")?.into()),
            Schema::Date if is_text => {
                let date = jiff::civil::Date::strptime("%Y-%m-%d", place.text(json)?);
                let date = date.map_err(|_| place.needs("a date such as 2026-12-24"))?;
                put_long(moment(date.duration_since(jiff::civil::date(1970, 1, 1)).as_hours() / 24, 1)?, out);
            }
            Schema::Int => put_long(int()?, out),
            Schema::Long | Schema::LocalTimestampNanos => put_long(long()?, out),
            Schema::Date => put_long(moment(int()?, 1)?, out),
            Schema::TimeMillis => put_long(of_day(int()?, MS_PER_DAY)?, out),
            Schema::TimeMicros => put_long(of_day(long()?, 1_000 * MS_PER_DAY)?, out),
            Schema::LocalTimestampMillis => put_long(moment(long()?, MS_PER_DAY)?, out),
            Schema::LocalTimestampMicros => put_long(moment(long()?, 1_000 * MS_PER_DAY)?, out),
            Schema::TimestampMillis => put_long(moment(time(1_000_000)?, MS_PER_DAY)?, out),
            Schema::TimestampMicros => put_long(moment(time(1_000)?, 1_000 * MS_PER_DAY)?, out),
            Schema::TimestampNanos => put_long(time(1)?, out),
            Schema::Float => out.extend(place.float::<f32>(json)?.to_le_bytes()),
            Schema::Double => out.extend(place.float::<f64>(json)?.to_le_bytes()),
            Schema::String => put_bytes(place.text(json)?.as_bytes(), out),
            Schema::Uuid(UuidSchema::String) => {
                // Java takes only the form with hyphens.
                let text = Some(place.text(json)?).filter(|text| text.len() == 36 && text.parse::<Uuid>().is_ok());
                put_bytes(text.ok_or_else(|| place.needs("a UUID"))?.as_bytes(), out);
            }
            Schema::Enum(choices) => {
                let symbol = place.text(json)?;
                spend(choices.symbols.len() / 64);
                let Some((index, _)) = (0..).zip(&choices.symbols).find(|(_, it)| **it == symbol) else {
                    let some: Vec<_> = choices.symbols.iter().take(20).map(|it| format!("{it:.50}")).collect();
                    spend(some.len());
                    return Err(place.needs(&format!("one of {}", some.join(", "))));
                };
                put_long(index, out);
            }
            Schema::Bytes
            | Schema::BigDecimal
            | Schema::Uuid(UuidSchema::Bytes)
            | Schema::Decimal(DecimalSchema { inner: InnerDecimalSchema::Bytes, .. }) => {
                put_bytes(&self.bytes_of(schema, json, place)?, out);
            }
            Schema::Fixed(fixed)
            | Schema::Duration(fixed)
            | Schema::Uuid(UuidSchema::Fixed(fixed))
            | Schema::Decimal(DecimalSchema { inner: InnerDecimalSchema::Fixed(fixed), .. }) => {
                let bytes = self.bytes_of(schema, json, place)?;
                let is_short_decimal =
                    matches!(schema, Schema::Decimal(_)) && (bytes.len()..=MAX_DECIMAL_BYTES).contains(&fixed.size);
                if is_short_decimal {
                    let sign = if bytes.first() >= Some(&0x80) { 0xff } else { 0 };
                    out.extend(std::iter::repeat_n(sign, fixed.size - bytes.len()));
                } else if bytes.len() != fixed.size {
                    return Err(place.wrong(&format!("must have {} bytes", fixed.size)));
                }
                out.extend(bytes);
            }
            Schema::Ref { .. } | Schema::Record(_) | Schema::Union(_) | Schema::Array(_) | Schema::Map(_) => {
                return Err(place.wrong("has a type that the schema does not define"));
            }
        }
        Ok(())
    }

    /// Returns the bytes of a type that Avro stores as `bytes` or `fixed`.
    fn bytes_of(self, schema: &Schema, json: &RawValue, place: &Place<'_>) -> Result<Vec<u8>, String> {
        let decimal = || decimal(json.get().trim_matches('"')).ok_or_else(|| place.needs("a decimal"));
        let mut bytes = Vec::new();
        spend(4 + json.get().len() / 16);
        if self.is_default {
            let bytes: Result<_, _> = place.text(json)?.chars().map(u8::try_from).collect();
            return bytes.map_err(|_| place.wrong("has an invalid default"));
        } else if let Schema::Decimal(DecimalSchema { precision, scale, .. }) = schema {
            let number = decimal()?;
            let scaled = number.with_scale((*scale as u64).min(MAX_SCALE).cast_signed());
            if scaled != number || scaled.digits() > precision.get() as u64 || *scale as u64 > MAX_SCALE {
                return Err(place.wrong(&format!("may have {precision} digits, {scale} of them after the point")));
            }
            bytes = scaled.as_bigint_and_scale().0.to_signed_bytes_be();
        } else if let Schema::BigDecimal = schema {
            let (digits, scale) = decimal()?.into_bigint_and_scale();
            put_bytes(&digits.to_signed_bytes_be(), &mut bytes);
            put_long(scale, &mut bytes);
        } else if let Schema::Uuid(_) = schema {
            bytes.extend(place.text(json)?.parse::<Uuid>().map_err(|_| place.needs("a UUID"))?.as_bytes());
        } else if let Schema::Duration(_) = schema {
            let given = place.fields(json)?;
            for part in ["months", "days", "millis"] {
                let found = given.iter().find(|(name, _)| name == part).filter(|_| given.len() == 3);
                let (_, number) = found.ok_or_else(|| place.needs("an object with months, days and millis"))?;
                bytes.extend(place.within(part).parsed::<u32>(number, "a whole number, 0 or more")?.to_le_bytes());
            }
        } else {
            bytes = place.bytes(json)?;
        }
        Ok(bytes)
    }
}

/// The name by which Avro's JSON chooses this branch of a union.
fn name_of(branch: &Schema) -> String {
    if let Some(name) = branch.name() {
        return as_written(name.as_ref());
    } else if let Schema::Array(_) | Schema::Map(_) = branch {
        return if matches!(branch, Schema::Map(_)) { "map" } else { "array" }.to_owned();
    }
    let written = serde_json::to_value(branch).unwrap_or_default();
    written.get("type").unwrap_or(&written).as_str().unwrap_or_default().to_owned()
}

fn put_long(number: i64, out: &mut Vec<u8>) {
    encode_varint(((number << 1) ^ (number >> 63)).cast_unsigned(), out);
}

/// An empty list or map has no block, but only its end.
fn begin_block(count: usize, out: &mut Vec<u8>) {
    if count > 0 {
        encode_varint(2 * count as u64, out);
    }
}
