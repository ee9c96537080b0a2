//! Encodes JSON as Protobuf. Fields have their names of the schema or of Protobuf's own JSON, and `null` leaves one out.

use std::str::FromStr;

use prost::Message;
use prost::encoding::encode_varint;
use prost_reflect::{Cardinality, DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, Value};
use serde_json::value::{RawValue, to_raw_value};

use super::Place;
use crate::protobuf::{File, message_types, read_path};

const NS_PER_SECOND: i128 = 1_000_000_000;

/// Returns the message of that name or else the first, and its index among those of the file.
pub(super) fn top_level(file: &File, name: Option<&str>) -> Result<(u64, MessageDescriptor), String> {
    let mut all = (0..).zip(file.descriptor.messages());
    all.find(|(_, it)| name.is_none_or(|name| name == it.name() || name == it.full_name())).ok_or_else(|| {
        let names: Vec<String> = file.descriptor.messages().map(|it| it.name().to_owned()).collect();
        format!("the schema has no such message, but only these: {:.200}", names.join(", "))
    })
}

/// The message is that of the body `like`, or else the one that is named.
pub(super) fn encode(
    file: &File,
    name: Option<&str>,
    like: Option<&[u8]>,
    json: &RawValue,
    place: &Place<'_>,
    out: &mut Vec<u8>,
) -> Result<(), String> {
    let kinds = if let Some(body) = like {
        let mut rest = body;
        let kinds = read_path(&mut rest).map(|path| message_types(file, &path));
        out.extend(body.strip_suffix(rest).unwrap_or_default());
        kinds.unwrap_or_default()
    } else {
        let (index, kind) = top_level(file, name)?;
        // A path is its length and its indexes, as signed numbers. The first message has the empty one.
        out.extend((index > 0).then_some(2));
        encode_varint(2 * index, out);
        vec![kind]
    };
    let built = kinds.into_iter().map(|kind| message(kind, json, place)).reduce(Result::or);
    out.extend(built.ok_or("the stored bytes name no message of the schema")??.encode_to_vec());
    Ok(())
}

fn message(kind: MessageDescriptor, json: &RawValue, place: &Place<'_>) -> Result<DynamicMessage, String> {
    let mut message = DynamicMessage::new(kind.clone());
    if kind.full_name() == "google.protobuf.Timestamp" {
        let time_ns = place.time(json)?;
        let seconds = i64::try_from(time_ns.div_euclid(NS_PER_SECOND)).map_err(|error| error.to_string())?;
        let nanos = i32::try_from(time_ns.rem_euclid(NS_PER_SECOND)).map_err(|error| error.to_string())?;
        message.set_field_by_number(1, Value::I64(seconds));
        message.set_field_by_number(2, Value::I32(nanos));
        return Ok(message);
    }
    for (name, json) in place.fields(json)? {
        let place = place.within(&name)?;
        let field = kind.get_field_by_name(&name).or_else(|| kind.get_field_by_json_name(&name));
        let field = field.ok_or_else(|| place.wrong("is not in the schema"))?;
        if json.get() == "null" {
            continue;
        }
        let rivals = field.containing_oneof().map_or_else(|| vec![field.clone()], |oneof| oneof.fields().collect());
        if let Some(rival) = rivals.iter().find(|rival| message.has_field(rival)) {
            return Err(place.wrong(&format!("cannot be set together with {}", rival.name())));
        }
        message.set_field(&field, field_value(&field, json, &place)?);
    }
    match kind.fields().find(|field| field.cardinality() == Cardinality::Required && !message.has_field(field)) {
        Some(field) => Err(place.within(field.name())?.wrong("is missing")),
        None => Ok(message),
    }
}

fn field_value(field: &FieldDescriptor, json: &RawValue, place: &Place<'_>) -> Result<Value, String> {
    let kind = field.kind();
    if let Some(entry) = kind.as_message().filter(|_| field.is_map()) {
        let mut entries = Vec::new();
        for (name, json) in place.fields(json)? {
            let place = place.within(&name)?;
            let key = to_raw_value(&name).map_err(|error| error.to_string())?;
            let key = value(&entry.map_entry_key_field().kind(), &key, &place)?.into_map_key();
            let key = key.ok_or_else(|| place.needs("the key of a map"))?;
            entries.push((key, value(&entry.map_entry_value_field().kind(), json, &place)?));
        }
        Ok(Value::Map(entries.into_iter().collect()))
    } else if field.is_list() {
        let mut items = Vec::new();
        for (index, json) in place.items(json)?.into_iter().enumerate() {
            items.push(value(&kind, json, &place.within(&index.to_string())?)?);
        }
        Ok(Value::List(items))
    } else {
        value(&kind, json, place)
    }
}

fn value(kind: &Kind, json: &RawValue, place: &Place<'_>) -> Result<Value, String> {
    Ok(match kind {
        Kind::Bool => Value::Bool(scalar(json, place, "true or false")?),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => Value::I32(scalar(json, place, "a whole number of 32 bits")?),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => Value::I64(scalar(json, place, "a whole number of 64 bits")?),
        Kind::Uint32 | Kind::Fixed32 => Value::U32(scalar(json, place, "an unsigned number of 32 bits")?),
        Kind::Uint64 | Kind::Fixed64 => Value::U64(scalar(json, place, "an unsigned number of 64 bits")?),
        Kind::Float => Value::F32(place.float(json)?),
        Kind::Double => Value::F64(place.float(json)?),
        Kind::String => Value::String(place.text(json)?),
        Kind::Bytes => Value::Bytes(place.bytes(json)?.into()),
        Kind::Message(kind) => Value::Message(message(kind.clone(), json, place)?),
        Kind::Enum(choices) => {
            let named = place.text(json).ok().and_then(|name| choices.get_value_by_name(&name));
            let number = named.map(|choice| choice.number()).or_else(|| json.get().parse().ok());
            Value::EnumNumber(number.ok_or_else(|| {
                let names: Vec<String> = choices.values().map(|choice| choice.name().to_owned()).collect();
                place.needs(&format!("one of {:.200}", names.join(", ")))
            })?)
        }
    })
}

/// Protobuf's own JSON has large numbers and the keys of maps in quotes.
fn scalar<T: FromStr>(json: &RawValue, place: &Place<'_>, what: &str) -> Result<T, String> {
    json.get().trim_matches('"').parse().map_err(|_| place.needs(what))
}
