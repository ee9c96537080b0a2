//! Turns Protobuf values into Protobuf's own JSON, with the field names of the schema and 64-bit numbers as numbers.

mod schema;
mod survey;

use prost::Message;
use prost::encoding::decode_varint;
use prost_reflect::{DynamicMessage, FieldDescriptor, MessageDescriptor, SerializeOptions};
use serde_json::value::RawValue;

use oncelog_engine::SortedSet;

pub(crate) use schema::{File, parse};
pub(crate) use survey::Survey;

use crate::json::{Writer, Written};
use crate::limits::{Flaw, MAX_DEPTH};
use crate::node::{Field, Node};

/// A field that cannot be absent is shown with its default.
const SHOWN: SerializeOptions =
    SerializeOptions::new().use_proto_field_name(true).stringify_64_bit_integers(false).skip_default_fields(false);

pub(crate) fn decode(file: &File, mut body: &[u8]) -> Result<String, Flaw> {
    let kinds = read_kinds(file, &mut body);
    let read = |kind: MessageDescriptor| {
        let survey = Survey::of(&kind, body)?;
        Ok((survey.unknown.is_empty(), show(&kind, &survey, body)?, kind))
    };
    let mut readings: Vec<Result<_, Flaw>> = kinds.into_iter().map(read).collect();
    let rank = |reading: &Result<(bool, _, _), Flaw>| reading.as_ref().ok().map(|(fits, ..)| *fits);
    let best = readings.iter().map(rank).max();
    readings.retain(|reading| Some(rank(reading)) == best);
    let mut readings = readings.into_iter().collect::<Result<Vec<_>, _>>()?;
    if readings.len() < 2 {
        return readings.pop().map(|(_, json, _)| json).ok_or(Flaw::Mismatch);
    }
    let quoted = |kind: &MessageDescriptor| serde_json::Value::from(format!("if it is {}", kind.full_name()));
    let both: Vec<_> = readings.iter().map(|(_, json, kind)| format!("{}:{json}", quoted(kind))).collect();
    Ok(format!("{{{}}}", both.join(",")))
}

pub(crate) fn show(kind: &MessageDescriptor, survey: &Survey, body: &[u8]) -> Result<String, Flaw> {
    let mut out = Writer::default();
    let message = DynamicMessage::decode(kind.clone(), body).map_err(|_| Flaw::Mismatch)?;
    let written = message.serialize_with_options(&mut serde_json::Serializer::new(&mut out), &SHOWN);
    written.map_err(|error| Flaw::Unmapped(error.to_string()))?;
    drop(message);
    let mut json = out.finish()?;
    if survey.has_map || json.contains(" \":") {
        let mut out = Writer::default();
        tidy(Some(kind), serde_json::from_str(&json).map_err(|_| Flaw::Mismatch)?, &mut out)?;
        json = out.finish()?;
    }
    if let Some(fields) = json.strip_suffix('}').filter(|_| !survey.unknown.is_empty()) {
        let comma = if fields == "{" { "" } else { "," };
        let unknown = serde_json::Value::from_iter(survey.unknown.iter().cloned());
        json = format!("{fields}{comma}\"fields that the schema lacks\":{unknown}}}");
    }
    Ok(json)
}

/// Sorts the entries of maps, which the library gives in a random order, and takes the added blanks from names.
fn tidy(kind: Option<&MessageDescriptor>, json: &RawValue, out: &mut Writer) -> Written {
    let Some(kind) = kind else { return out.plain(json) };
    match Node::read(json.get()).map_err(|_| Flaw::Mismatch)? {
        Node::List(items) => out.list(&items, &mut |out, item| tidy(Some(kind), item, out)),
        Node::Object(mut fields) => {
            let kind = unpacked(kind, &fields);
            if kind.is_map_entry() {
                fields.sort_by(|one, other| one.0.cmp(&other.0));
            }
            let described = fields.iter().map(|(name, value)| {
                let field = kind.get_field_by_name(name).filter(|_| !kind.is_map_entry());
                let name = if field.is_some() { name.trim_end_matches(' ') } else { name };
                let field = field.or_else(|| kind.is_map_entry().then(|| kind.map_entry_value_field()));
                (name, (field.and_then(|field| field.kind().as_message().cloned()), *value))
            });
            out.object(&described.collect::<Vec<_>>(), &mut |out, (kind, value)| tidy(kind.as_ref(), value, out))
        }
        Node::Null | Node::Bool | Node::Number(_) | Node::Text(_) => out.plain(json),
    }
}

/// Returns the message that an object stands for, which an `Any` names itself.
fn unpacked(kind: &MessageDescriptor, fields: &[Field<'_>]) -> MessageDescriptor {
    let url = fields.iter().find(|(name, _)| name == "@type" && kind.full_name() == survey::ANY);
    let packed = url.and_then(|(_, url)| survey::packed_in(kind, url.get().trim_matches('"').as_bytes()));
    packed.unwrap_or_else(|| kind.clone())
}

/// Finds a field that valid JSON gives under both of its names. The library would keep only the last value.
pub(crate) fn given_twice(kind: &MessageDescriptor, json: &str) -> Option<FieldDescriptor> {
    let fields = match Node::read(json).ok()? {
        Node::List(items) => return items.iter().find_map(|item| given_twice(kind, item.get())),
        Node::Object(fields) => fields,
        Node::Null | Node::Bool | Node::Number(_) | Node::Text(_) => return None,
    };
    let kind = unpacked(kind, &fields);
    let mut numbers = SortedSet::new();
    fields.iter().find_map(|(name, value)| {
        let named = || kind.get_field_by_json_name(name).or_else(|| kind.get_field_by_name(name));
        let field = if kind.is_map_entry() { kind.map_entry_value_field() } else { named()? };
        let is_again = !kind.is_map_entry() && !numbers.insert(field.number());
        if is_again { Some(field) } else { given_twice(field.kind().as_message()?, value.get()) }
    })
}

/// Reads what stands before a message, and returns the messages that it may mean.
pub(crate) fn read_kinds(file: &File, body: &mut &[u8]) -> Vec<MessageDescriptor> {
    if let Some((kind, rest)) = read_name(file, body) {
        *body = rest;
        return vec![kind];
    }
    read_path(body).map(|path| message_types(file, &path)).unwrap_or_default()
}

/// Returns the name of a body's message, unless that is the first of the file.
pub(crate) fn later_message(file: &File, mut body: &[u8]) -> Option<String> {
    let kind = read_kinds(file, &mut body).into_iter().next()?;
    // Without its package, a name also fits the same message in another schema.
    let name = if kind.parent_message().is_some() { kind.full_name() } else { kind.name() };
    (kind != file.descriptor.messages().next()?).then(|| name.to_owned())
}

/// In place of a path, Apicurio's serializer writes a message with its length, whose field 1 is the name.
fn read_name<'a>(file: &File, mut body: &'a [u8]) -> Option<(MessageDescriptor, &'a [u8])> {
    let length = usize::try_from(decode_varint(&mut body).ok()?).ok()?;
    let (named, rest) = body.split_at_checked(length)?;
    // The library reads a string as a message with only that field.
    let name = String::decode(named).ok()?;
    Some((file.descriptor.messages().find(|kind| kind.name() == name)?, rest))
}

/// Reads the path of the message among those of its file. An empty path stands for the first one.
fn read_path(body: &mut &[u8]) -> Option<Vec<usize>> {
    let mut next = || {
        let zigzag = decode_varint(body).ok().filter(|zigzag| zigzag % 2 == 0)?;
        usize::try_from(zigzag / 2).ok()
    };
    match next()? {
        0 => Some(vec![0]),
        length @ 1..=MAX_DEPTH => (0..length).map(|_| next()).collect(),
        _ => None,
    }
}

/// Returns the messages that a path may mean. Java's serializer counts the messages that the text declares. Others count
/// those of the descriptor, which has one more for the entries of each map field, and no serializer means such an entry.
fn message_types(file: &File, path: &[usize]) -> Vec<MessageDescriptor> {
    let follow = |counts_entries: bool| {
        let (top, rest) = path.split_first()?;
        let child = |outer: MessageDescriptor, index: &usize| {
            let child = outer.child_messages().filter(|it| counts_entries || !it.is_map_entry()).nth(*index);
            child.filter(|it| !it.is_map_entry())
        };
        rest.iter().try_fold(file.descriptor.messages().nth(*top)?, child)
    };
    match (follow(false), follow(true)) {
        (Some(declared), Some(counted)) if file.is_text && declared != counted => vec![declared, counted],
        (declared, counted) => counted.or(declared).into_iter().collect(),
    }
}
