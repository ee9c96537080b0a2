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

use oncelog_engine::SortedSet;

use super::common_types;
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

/// A parsed schema.
pub(super) struct File {
    pub(super) descriptor: FileDescriptor,
    /// Whether the registry gave its text, and not its descriptor.
    is_text: bool,
}

pub(super) fn parse(text: &str, references: &[Source], parts: &mut Parts) -> Result<File, String> {
    let mut pool = DescriptorPool::new();
    let sources = references.iter().map(|source| (source.name.as_str(), source.text.as_str()));
    sources.chain([(MAIN_FILE, text)]).try_for_each(|(name, text)| add(&mut pool, name, text, parts))?;
    let descriptor = pool.get_file_by_name(MAIN_FILE).ok_or("it is empty")?;
    Ok(File { descriptor, is_text: BASE64_STANDARD.decode(text.trim()).is_err() })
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
    for (name, text) in file.dependency.iter().filter_map(|name| Some((name, common_types::text(name)?))) {
        add(pool, name, &text, parts)?;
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
    let is_edition =
        |line: &str| line.trim_start().strip_prefix("edition").is_some_and(|rest| rest.trim_start().starts_with('='));
    protox_parse::parse(name, text).map_err(|error| match text.lines().any(is_edition) {
        true => "it is of a Protobuf edition, and only proto2 and proto3 are read from text".to_owned(),
        false => error.to_string(),
    })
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
    let mut numbers = SortedSet::new();
    choices.options = None;
    choices.value.retain(|value| numbers.insert(value.number()));
    choices.value.iter_mut().for_each(|value| value.options = None);
    (0..=choices.value.len()).try_for_each(|_| parts.add(scope_bytes))
}

pub(super) fn decode(file: &File, mut body: &[u8], out: &mut Writer) -> Written {
    let path = read_path(&mut body).ok_or(Flaw::Mismatch)?;
    let mut readings: Vec<_> = message_types(file, &path).into_iter().map(|kind| decode_as(kind, body)).collect();
    let fits =
        |reading: &Result<DynamicMessage, Flaw>| reading.as_ref().is_ok_and(|it| it.unknown_fields().next().is_none());
    if readings.iter().any(fits) {
        readings.retain(fits);
    } else if readings.iter().any(Result::is_ok) {
        readings.retain(Result::is_ok);
    }
    match readings.into_iter().collect::<Result<Vec<_>, _>>()?.as_slice() {
        [] => Err(Flaw::Mismatch),
        [message] => write_message(message, out),
        both => {
            let names: Vec<_> = both.iter().map(|it| format!("if it is {}", it.descriptor().full_name())).collect();
            let named: Vec<_> = names.iter().map(String::as_str).zip(both).collect();
            out.object(&named, &mut |out, message| write_message(message, out))
        }
    }
}

fn decode_as(kind: MessageDescriptor, body: &[u8]) -> Result<DynamicMessage, Flaw> {
    let mut input = Rationed { rest: body, reads_left: MAX_READS };
    match DynamicMessage::decode(kind, &mut input) {
        _ if input.reads_left == 0 => Err(Flaw::TooLarge),
        Ok(message) => Ok(message),
        Err(error) if error.to_string().contains("recursion limit") => Err(Flaw::TooDeep),
        Err(_) => Err(Flaw::Mismatch),
    }
}

/// Reads the path of the message among those of its file. An empty path stands for the first one.
pub(super) fn read_path(body: &mut &[u8]) -> Option<Vec<usize>> {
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
pub(super) fn message_types(file: &File, path: &[usize]) -> Vec<MessageDescriptor> {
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
    let mut named: Vec<_> = shown.iter().map(|field| (field.name(), Some(field))).collect();
    let unknown: SortedSet<u32> = message.unknown_fields().map(|field| field.number()).collect();
    if !unknown.is_empty() {
        named.push(("fields that the schema lacks", None));
    }
    out.object(&named, &mut |out, field| match field {
        Some(field) => write(&message.get_field(field), &field.kind(), out),
        None => out.plain(&unknown),
    })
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
            entries.sort_by(|one, other| one.0.cmp(&other.0));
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
