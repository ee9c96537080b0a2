//! Turns Protobuf values into JSON, with the field names of the schema and 64-bit numbers as numbers.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Buf;
use prost::Message;
use prost::encoding::{WireType, decode_key, decode_varint};
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorProto, MessageOptions};
use prost_reflect::{
    DescriptorPool, DynamicMessage, FileDescriptor, Kind, MapKey, MessageDescriptor, ReflectMessage, Value,
};

use oncelog_engine::sort_by;

use super::json::{Writer, Written};
use super::schema::{Flaw, MAX_DEPTH, Parts, Source};

/// A field takes two reads, and a few hundred bytes of memory at most.
const MAX_READS: usize = 40_000;
/// A read of a number relies on this many bytes staying there.
const READ_BYTES: usize = 16;
const MAIN_FILE: &str = "(the schema)";
/// The numbers of `message_type` and `nested_type` in descriptor.proto.
const MESSAGE_OF_FILE: u32 = 4;
const MESSAGE_OF_MESSAGE: u32 = 3;

/// Confluent's serializers know these files, so they are not registered as references. Each row has the file, its package,
/// and the message.
const UNREGISTERED: [(&str, &str, &str); 5] = [
    (
        "confluent/type/decimal.proto",
        "confluent.type",
        "Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }",
    ),
    ("google/type/date.proto", "google.type", "Date { int32 year = 1; int32 month = 2; int32 day = 3; }"),
    ("google/type/latlng.proto", "google.type", "LatLng { double latitude = 1; double longitude = 2; }"),
    ("google/type/money.proto", "google.type", "Money { string currency_code = 1; int64 units = 2; int32 nanos = 3; }"),
    (
        "google/type/timeofday.proto",
        "google.type",
        "TimeOfDay { int32 hours = 1; int32 minutes = 2; int32 seconds = 3; int32 nanos = 4; }",
    ),
];

pub(super) fn parse(text: &str, references: &[Source], parts: &mut Parts) -> Result<FileDescriptor, String> {
    let mut pool = DescriptorPool::new();
    let sources = references.iter().map(|source| (source.name.as_str(), source.text.as_str()));
    sources.chain([(MAIN_FILE, text)]).try_for_each(|(name, text)| add(&mut pool, name, text, parts))?;
    pool.get_file_by_name(MAIN_FILE).ok_or_else(|| "it is empty".to_owned())
}

/// Options and services do not change the encoding, so they and the imports that only they need are left out.
fn add(pool: &mut DescriptorPool, name: &str, text: &str, parts: &mut Parts) -> Result<(), String> {
    if pool.get_file_by_name(name).is_some() {
        return Ok(());
    }
    let well_known = DescriptorPool::global();
    let file = well_known
        .get_file_by_name(name)
        .map_or_else(|| read(name, text), |it| Ok(it.file_descriptor_proto().clone()))?;
    let mut file = FileDescriptorProto { name: Some(name.to_owned()), options: None, source_code_info: None, ..file };
    let is_wanted =
        |name: &&String| *name != "google/protobuf/descriptor.proto" && well_known.get_file_by_name(name).is_some();
    file.dependency.iter().filter(is_wanted).try_for_each(|name| add(pool, name, "", parts))?;
    for (name, package, message) in UNREGISTERED.iter().filter(|(name, ..)| file.dependency.iter().any(|it| it == name))
    {
        add(pool, name, &format!("syntax = \"proto3\"; package {package}; message {message}"), parts)?;
    }
    file.dependency.retain(|name| pool.get_file_by_name(name).is_some());
    file.public_dependency = (0..).take(file.dependency.len()).collect();
    file.weak_dependency.clear();
    file.service.clear();
    file.extension.clear();
    let scope_bytes = file.package().len();
    file.message_type.iter_mut().try_for_each(|message| strip_options(message, scope_bytes, parts))?;
    file.enum_type.iter_mut().try_for_each(|choices| strip_enum(choices, scope_bytes, parts))?;
    pool.add_file_descriptor_proto(file).map_err(|error| error.to_string())
}

/// A registry holds the text of a file, or its descriptor in base64.
fn read(name: &str, text: &str) -> Result<FileDescriptorProto, String> {
    if let Ok(descriptor) = BASE64_STANDARD.decode(text.trim()) {
        return read_descriptor(&descriptor);
    }
    if nesting(text) > MAX_DEPTH {
        return Err(Flaw::TooDeep.to_string());
    }
    protox_parse::parse(name, text).map_err(|error| error.to_string())
}

fn read_descriptor(descriptor: &[u8]) -> Result<FileDescriptorProto, String> {
    if message_nesting(descriptor) > MAX_DEPTH {
        return Err(Flaw::TooDeep.to_string());
    }
    let mut file = FileDescriptorProto::decode(descriptor).map_err(|_| "it is not a descriptor".to_owned())?;
    // The library knows no editions. Unless its features say otherwise, an edition is encoded as proto2 is.
    if file.syntax() == "editions" {
        file.syntax = None;
    }
    Ok(file)
}

/// Returns how deep the messages of a file's descriptor are nested, as far as it can be read.
fn message_nesting(descriptor: &[u8]) -> usize {
    let mut open = vec![descriptor];
    let mut deepest = 0;
    while let Some(mut rest) = open.pop().filter(|_| deepest <= MAX_DEPTH) {
        let Some((number, content)) = next_field(&mut rest) else { continue };
        let holds_message = number == if open.is_empty() { MESSAGE_OF_FILE } else { MESSAGE_OF_MESSAGE };
        open.push(rest);
        if holds_message {
            deepest = deepest.max(open.len());
            open.push(content);
        }
    }
    deepest
}

/// Returns the number of the next field, and its content if it has a length.
fn next_field<'a>(rest: &mut &'a [u8]) -> Option<(u32, &'a [u8])> {
    let (number, kind) = decode_key(rest).ok()?;
    let length = match kind {
        WireType::LengthDelimited => usize::try_from(decode_varint(rest).ok()?).ok()?,
        WireType::Varint => return decode_varint(rest).ok().map(|_| (number, &[][..])),
        WireType::SixtyFourBit => 8,
        WireType::ThirtyTwoBit => 4,
        WireType::StartGroup | WireType::EndGroup => 0,
    };
    Some((number, rest.split_off(..length)?))
}

/// Returns the deepest level of braces outside strings and comments.
fn nesting(mut rest: &str) -> usize {
    let mut depth = 0_usize;
    let mut deepest = 0;
    while let Some(first) = rest.chars().next() {
        let mut after = rest.get(first.len_utf8()..).unwrap_or_default();
        match first {
            '{' => depth += 1,
            '}' => depth = depth.saturating_sub(1),
            '/' if after.starts_with('*') => {
                after = after.get(1..).and_then(|it| it.split_once("*/")).unwrap_or_default().1
            }
            '/' if !after.starts_with('/') => {}
            '/' | '#' => after = after.split_once('\n').unwrap_or_default().1,
            '"' | '\'' => {
                let mut is_escaped = false;
                let ends = |next: char| {
                    let was_escaped = std::mem::replace(&mut is_escaped, false);
                    is_escaped = next == '\\' && !was_escaped;
                    next == '\n' || next == first && !was_escaped
                };
                after = after.split_once(ends).unwrap_or_default().1;
            }
            _ => {}
        }
        rest = after;
        deepest = deepest.max(depth);
    }
    deepest
}

/// `scope_bytes` is the length of the full name of what contains the message.
fn strip_options(message: &mut DescriptorProto, scope_bytes: usize, parts: &mut Parts) -> Result<(), String> {
    let scope_bytes = scope_bytes + 1 + message.name().len();
    parts.add(scope_bytes)?;
    message.options =
        is_map_entry(message).then(|| MessageOptions { map_entry: Some(true), ..MessageOptions::default() });
    for field in &mut message.field {
        field.options = None;
        parts.add(scope_bytes + field.name().len())?;
    }
    for oneof in &mut message.oneof_decl {
        oneof.options = None;
        parts.add(scope_bytes)?;
    }
    message.extension.clear();
    message.extension_range.clear();
    message.enum_type.iter_mut().try_for_each(|choices| strip_enum(choices, scope_bytes, parts))?;
    message.nested_type.iter_mut().try_for_each(|nested| strip_options(nested, scope_bytes, parts))
}

/// The library panics at an entry without a proper key and value, so that one counts as a plain message.
fn is_map_entry(message: &DescriptorProto) -> bool {
    let is_declared = message.options.as_ref().is_some_and(|options| {
        let mut texts = options.uninterpreted_option.iter().filter(|option| option.identifier_value() == "true");
        options.map_entry() || texts.any(|option| option.name.iter().any(|name| name.name_part == "map_entry"))
    });
    let [key, value] = &*message.field else { return false };
    let no_keys = [Type::Double, Type::Float, Type::Bytes, Type::Message, Type::Group, Type::Enum];
    let is_key = key.type_name.is_none() && !no_keys.contains(&key.r#type());
    let is_single = [key, value].iter().all(|field| field.label() != Label::Repeated);
    is_declared && is_key && is_single && (key.number(), value.number()) == (1, 2)
}

/// Without its options an enum may have no aliases, so a number keeps its first name.
fn strip_enum(choices: &mut EnumDescriptorProto, scope_bytes: usize, parts: &mut Parts) -> Result<(), String> {
    let mut numbers = oncelog_engine::SortedSet::new();
    choices.options = None;
    choices.value.retain(|value| numbers.insert(value.number()));
    choices.value.iter_mut().for_each(|value| value.options = None);
    (0..=choices.value.len()).try_for_each(|_| parts.add(scope_bytes))
}

pub(super) fn decode(file: &FileDescriptor, mut body: &[u8], out: &mut Writer) -> Written {
    let kind = message_type(file, &mut body).ok_or(Flaw::Mismatch)?;
    let mut input = Rationed { rest: body, reads_left: MAX_READS };
    match DynamicMessage::decode(kind, &mut input) {
        _ if input.reads_left == 0 => Err(Flaw::TooLarge),
        Ok(message) => write_message(&message, out),
        Err(error) if error.to_string().contains("recursion limit") => Err(Flaw::TooDeep),
        Err(_) => Err(Flaw::Mismatch),
    }
}

/// Reads the path of the message among those of its file. An empty path stands for the first one.
fn message_type(file: &FileDescriptor, body: &mut &[u8]) -> Option<MessageDescriptor> {
    let mut next = || {
        let zigzag = decode_varint(body).ok().filter(|zigzag| zigzag % 2 == 0)?;
        usize::try_from(zigzag / 2).ok()
    };
    let length = next()?;
    let top = file.messages().nth(if length == 0 { 0 } else { next()? })?;
    (1..length).try_fold(top, |outer, _| outer.child_messages().nth(next()?))
}

/// Input that ends after a number of reads. A few bytes can stand for a message, so their number does not bound the memory.
struct Rationed<'a> {
    rest: &'a [u8],
    reads_left: usize,
}

impl Buf for Rationed<'_> {
    fn remaining(&self) -> usize {
        self.rest.len()
    }

    fn chunk(&self) -> &[u8] {
        self.rest
    }

    fn advance(&mut self, count: usize) {
        self.reads_left = self.reads_left.saturating_sub(1);
        let rest = self.rest.get(count..).unwrap_or_default();
        self.rest = rest.get(..READ_BYTES).filter(|_| self.reads_left == 0).unwrap_or(rest);
    }
}

/// A field that cannot be absent is shown with its default.
fn write_message(message: &DynamicMessage, out: &mut Writer) -> Written {
    let kind = message.descriptor();
    if kind.full_name() == "google.protobuf.Timestamp" {
        let seconds = message.get_field_by_number(1).and_then(|it| it.as_i64()).unwrap_or(0);
        let nanos = message.get_field_by_number(2).and_then(|it| it.as_i32()).unwrap_or(0);
        return out.time(i128::from(seconds) * 1_000_000_000 + i128::from(nanos), seconds);
    }
    let shown: Vec<_> = kind.fields().filter(|field| !field.supports_presence() || message.has_field(field)).collect();
    let named: Vec<_> = shown.iter().map(|field| (field.name(), field)).collect();
    out.object(&named, &mut |out, field| write(&message.get_field(field), &field.kind(), out))
}

fn write(value: &Value, kind: &Kind, out: &mut Writer) -> Written {
    match value {
        Value::Bool(flag) => out.plain(flag),
        Value::I32(number) => out.plain(number),
        Value::I64(number) => out.plain(number),
        Value::U32(number) => out.plain(number),
        Value::U64(number) => out.plain(number),
        Value::F32(number) => out.float(*number),
        Value::F64(number) => out.float(*number),
        Value::String(text) => out.plain(text),
        Value::Bytes(bytes) => out.bytes(bytes),
        Value::EnumNumber(number) => match kind.as_enum().and_then(|choices| choices.get_value(*number)) {
            Some(choice) => out.plain(choice.name()),
            None => out.plain(number),
        },
        Value::Message(message) => write_message(message, out),
        Value::List(items) => out.list(items, &mut |out, item| write(item, kind, out)),
        Value::Map(entries) => {
            let kind = kind.as_message().ok_or(Flaw::Mismatch)?.map_entry_value_field().kind();
            let mut entries: Vec<_> = entries.iter().map(|(key, value)| (key_text(key), value)).collect();
            sort_by(&mut entries, |one, other| one.0.cmp(&other.0));
            let named: Vec<_> = entries.iter().map(|(key, value)| (key.as_str(), *value)).collect();
            out.object(&named, &mut |out, value| write(value, &kind, out))
        }
    }
}

fn key_text(key: &MapKey) -> String {
    match key {
        MapKey::Bool(flag) => flag.to_string(),
        MapKey::I32(number) => number.to_string(),
        MapKey::I64(number) => number.to_string(),
        MapKey::U32(number) => number.to_string(),
        MapKey::U64(number) => number.to_string(),
        MapKey::String(text) => text.clone(),
    }
}
