//! Encodes Protobuf's own JSON, in which a field has its name of the schema or that name in camel case.

use prost::Message;
use prost::encoding::encode_varint;
use prost_reflect::{DynamicMessage, MessageDescriptor};

use super::misfit;
use crate::node::Tokens;
use crate::protobuf::{File, Survey, message_types, read_path, show};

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
    json: &str,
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
    // Its JSON has been counted, and these bytes are what a reader counts.
    crate::limits::count_anew();
    let survey = Survey::of(kind, &body).map_err(|flaw| flaw.to_string())?;
    let given = negative_zeros(json);
    if given > 0 && negative_zeros(&show(kind, &survey, &body).map_err(|flaw| flaw.to_string())?) < given {
        return Err("it has -0.0 in a field that cannot be absent, which would be written as 0".to_owned());
    }
    survey.invalid.map_or(Ok(body), Err)
}

fn negative_zeros(json: &str) -> usize {
    let texts = Tokens(json.as_bytes()).filter_map(|token| str::from_utf8(token).ok()).map(|it| it.trim_matches('"'));
    texts.filter(|text| text.starts_with("-0.") && text.parse() == Ok(0.0)).count()
}
