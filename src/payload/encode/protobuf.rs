//! Encodes Protobuf's own JSON, in which a field has its name of the schema or that name in camel case.

use prost::Message;
use prost::encoding::encode_varint;
use prost_reflect::{DynamicMessage, MessageDescriptor};

use super::misfit;
use crate::json::decimal;
use crate::node::Tokens;
use crate::protobuf::{File, Survey, given_twice, read_kinds, show};

/// From here on, a double lacks some whole numbers.
const INEXACT: f64 = 9_007_199_254_740_992.0;

/// Returns the message of that name or else the first, and its index among those of the file.
pub(super) fn top_level(file: &File, name: Option<&str>) -> Result<(u64, MessageDescriptor), String> {
    let mut all = (0..).zip(file.descriptor.messages());
    all.find(|(_, it)| name.is_none_or(|name| name == it.name() || name == it.full_name())).ok_or_else(|| {
        let names: Vec<String> = file.descriptor.messages().map(|it| it.name().to_owned()).collect();
        let (wanted, names) = (name.unwrap_or_default(), names.join(", "));
        format!("the schema has no message {wanted:.200}, and SUBJECT#Name selects one of these: {names:.200}")
    })
}

/// The message is that of the body `like`, or else the one that is named.
pub(super) fn encode(
    file: &File,
    name: Option<&str>,
    like: Option<&[u8]>,
    json: &str,
    out: &mut Vec<u8>,
) -> Result<(), String> {
    let kinds = if let Some(body) = like {
        let mut rest = body;
        let kinds = read_kinds(file, &mut rest);
        out.extend(body.strip_suffix(rest).unwrap_or_default());
        kinds
    } else {
        let (index, kind) = top_level(file, name)?;
        // A path is its length and its indexes, as signed numbers. The first message has the empty one.
        out.extend((index > 0).then_some(2));
        encode_varint(2 * index, out);
        vec![kind]
    };
    let built = kinds.into_iter().map(|kind| message(&kind, json)).reduce(Result::or);
    out.extend(built.ok_or("the stored bytes name no message of the schema")??);
    Ok(())
}

/// With such a type, the library may build a message for any value.
pub(super) fn has_well_known_types(file: &File) -> bool {
    file.descriptor.parent_pool().files().any(|it| it.package_name() == "google.protobuf")
}

fn message(kind: &MessageDescriptor, json: &str) -> Result<Vec<u8>, String> {
    let mut track = serde_path_to_error::Track::new();
    let mut source = serde_json::Deserializer::from_str(json);
    let message =
        DynamicMessage::deserialize(kind.clone(), serde_path_to_error::Deserializer::new(&mut source, &mut track));
    let body = message.map_err(|error| misfit(track.path().to_string().trim_matches('.'), &error))?.encode_to_vec();
    if let Some(field) = given_twice(kind, json) {
        return Err(format!("the field {} is given twice, also as {}", field.name(), field.json_name()));
    }
    // Its JSON has been counted, and these bytes are what a reader counts.
    crate::limits::count_anew();
    let survey = Survey::of(kind, &body).map_err(|flaw| flaw.to_string())?;
    if texts(json).any(|text| is_negative_zero(text) || may_be_rounded(text)) {
        check_numbers(json, &show(kind, &survey, &body).map_err(|flaw| flaw.to_string())?)?;
    }
    survey.invalid.map_or(Ok(body), Err)
}

/// Fails if the library has altered a number, as it does with some in silence.
fn check_numbers(given: &str, shown: &str) -> Result<(), String> {
    let zeros = |json: &str| texts(json).filter(|text| is_negative_zero(text)).count();
    let spelled = texts(given).filter(|text| text.to_ascii_lowercase().contains("inf")).count();
    if zeros(shown) < zeros(given) {
        return Err("it has -0.0 in a field that cannot be absent, which would be written as 0".to_owned());
    } else if texts(shown).filter(|text| matches!(*text, "Infinity" | "-Infinity")).count() > spelled {
        return Err("it has a number that is too large for its field".to_owned());
    }
    let is_large = |text: &&str| text.parse::<f64>().is_ok_and(|it| (INEXACT..2e19).contains(&it.abs()));
    let mut exact: Vec<_> = texts(given).filter(is_large).filter_map(decimal).collect();
    exact.sort_unstable();
    let mut whole = texts(shown).filter(is_large).filter(|text| text.parse::<i128>().is_ok()).filter_map(decimal);
    match whole.find(|number| exact.binary_search(number).is_err()) {
        Some(number) => Err(format!("it has a number that would be written as {number}")),
        None => Ok(()),
    }
}

fn texts(json: &str) -> impl Iterator<Item = &str> {
    Tokens(json.as_bytes()).filter_map(|token| str::from_utf8(token).ok()).map(|it| it.trim_matches('"'))
}

fn is_negative_zero(text: &str) -> bool {
    text.starts_with("-0.") && text.parse::<f64>() == Ok(0.0)
}

fn may_be_rounded(text: &str) -> bool {
    text.parse::<f64>().is_ok_and(|it| it.abs() >= INEXACT)
        && text.parse::<i64>().is_err()
        && text.parse::<u64>().is_err()
}
