//! Reads the files of a Protobuf schema, and keeps of them what decides the encoding.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use prost::Message;
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, EnumOptions, FileDescriptorProto, MessageOptions,
};
use prost_reflect::{DescriptorPool, FileDescriptor};

use oncelog_engine::SortedSet;

use super::survey::next_field;
use crate::common_types;
use crate::limits::{Flaw, MAX_DEPTH};
use crate::schema::{Parts, Purpose, SchemaSource};

const MAIN_FILE: &str = "(the schema)";
/// The numbers of `message_type` and `nested_type` in descriptor.proto.
const MESSAGE_OF_FILE: u32 = 4;
const MESSAGE_OF_MESSAGE: u32 = 3;

/// A parsed schema.
pub(crate) struct File {
    pub(crate) descriptor: FileDescriptor,
    /// Whether the registry gave its text, and not its descriptor.
    pub(super) is_text: bool,
}

pub(crate) fn parse(
    text: &str,
    references: &[SchemaSource],
    purpose: Purpose,
    parts: &mut Parts,
) -> Result<File, String> {
    let mut pool = DescriptorPool::new();
    let sources = references.iter().map(|source| (source.name.as_str(), source.text.as_str()));
    sources.chain([(MAIN_FILE, text)]).try_for_each(|(name, text)| add(&mut pool, name, text, purpose, parts))?;
    let descriptor = pool.get_file_by_name(MAIN_FILE).ok_or("it is empty")?;
    Ok(File { descriptor, is_text: BASE64_STANDARD.decode(text.trim()).is_err() })
}

/// Options and services do not change the encoding, so they and the imports that only they need are left out.
fn add(pool: &mut DescriptorPool, name: &str, text: &str, purpose: Purpose, parts: &mut Parts) -> Result<(), String> {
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
    file.dependency.iter().filter(is_wanted).try_for_each(|name| add(pool, name, "", purpose, parts))?;
    for (name, text) in file.dependency.iter().filter_map(|name| Some((name, common_types::text(name)?))) {
        add(pool, name, &text, purpose, parts)?;
    }
    file.dependency.retain(|name| pool.get_file_by_name(name).is_some());
    file.public_dependency = (0..).take(file.dependency.len()).collect();
    file.weak_dependency.clear();
    file.service.clear();
    file.extension.clear();
    let scope_bytes = file.package().len();
    file.message_type.iter_mut().try_for_each(|message| strip_options(message, scope_bytes, purpose, parts))?;
    file.enum_type.iter_mut().try_for_each(|choices| strip_enum(choices, scope_bytes, purpose, parts))?;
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
        let Some((number, _, content)) = next_field(&mut rest) else { continue };
        let holds_message = number == if open.is_empty() { MESSAGE_OF_FILE } else { MESSAGE_OF_MESSAGE };
        open.push(rest);
        if holds_message {
            deepest = deepest.max(open.len());
            open.push(content);
        }
    }
    deepest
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
fn strip_options(
    message: &mut DescriptorProto,
    scope_bytes: usize,
    purpose: Purpose,
    parts: &mut Parts,
) -> Result<(), String> {
    let scope_bytes = scope_bytes + 1 + message.name().len();
    parts.add(scope_bytes)?;
    message.options =
        is_map_entry(message).then(|| MessageOptions { map_entry: Some(true), ..MessageOptions::default() });
    let mut spellings = SortedSet::new();
    for field in &mut message.field {
        field.options = None;
        // The library refuses `username` beside `user_name`, which protoc takes. Blanks tell them apart, and are not shown.
        let name = field.name().to_owned();
        while !spellings.insert(field.name().replace('_', "").to_lowercase()) && field.name().len() < name.len() + 8 {
            field.name.get_or_insert_default().push(' ');
            field.json_name = Some(name.clone());
        }
        parts.add(scope_bytes + field.name().len())?;
    }
    for oneof in &mut message.oneof_decl {
        oneof.options = None;
        parts.add(scope_bytes)?;
    }
    message.extension.clear();
    message.extension_range.clear();
    message.enum_type.iter_mut().try_for_each(|choices| strip_enum(choices, scope_bytes, purpose, parts))?;
    message.nested_type.iter_mut().try_for_each(|nested| strip_options(nested, scope_bytes, purpose, parts))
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

/// A number is shown by its first name, so only writing needs the aliases.
fn strip_enum(
    choices: &mut EnumDescriptorProto,
    scope_bytes: usize,
    purpose: Purpose,
    parts: &mut Parts,
) -> Result<(), String> {
    let mut numbers = SortedSet::new();
    choices.options = Some(EnumOptions { allow_alias: Some(true), ..EnumOptions::default() });
    choices.value.retain(|value| numbers.insert(value.number()) || purpose == Purpose::Writing);
    choices.value.iter_mut().for_each(|value| value.options = None);
    (0..=choices.value.len()).try_for_each(|_| parts.add(scope_bytes))
}
