//! Schemas of a registry, and the values that they describe.
//!
//! An input is a schema, a separator and a value. A second separator puts a schema before them to which the first refers.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use oncelog_payload::{SchemaEncoder, ValueMeaning, decode_with};
use prost::Message;

use crate::Seeds;

pub(crate) const SEPARATOR: &[u8] = b"\xff\xfe";
const REFERENCE: &str = "other.proto";

const ORDER: &str = r#"{"type":"record","name":"Order","namespace":"shop","fields":[{"name":"id","type":"long"},
{"name":"next","type":["null","Order"],"default":null},{"name":"tags","type":{"type":"map","values":"double"}},
{"name":"sum","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}},
{"name":"days","type":{"type":"array","items":{"type":"int","logicalType":"date"}}}]}"#;
const STATE: &str = r#"{"type":"enum","name":"State","symbols":["OPEN","DONE"]}"#;
const TREE: &str = r#"syntax = "proto3"; package a.b; import "google/protobuf/timestamp.proto";
message Tree { Tree child = 1; repeated sint64 sizes = 2; map<string, Leaf> leaves = 3; oneof kind { float f = 4; bytes b = 5; }
optional State state = 6 [deprecated = true]; google.protobuf.Timestamp at = 7; message Leaf { string name = 1; } reserved 9 to 11; }
enum State { option allow_alias = true; OPEN = 0; NEW = 0; DONE = 1; } /* c */ service S { rpc Get(Tree) returns (stream Tree); }"#;
const OLD: &str = r#"syntax = "proto2"; option (o) = { a: "x\n" [a/b]: 1.5f };
message M { required fixed32 a = 1 [default = 7]; repeated group G = 2 { optional bool b = 3; } extensions 100 to max; }
extend M { optional int32 e = 100; } // end"#;
const IMPORTING: &str = r#"syntax = "proto3"; import public "other.proto"; message Outer { a.b.Tree tree = 1; }"#;
const TREE_VALUE: &[u8] =
    b"\0\x0a\x02\x30\x01\x12\x02\x01\x02\x1a\x08\x0a\x01k\x12\x03\x0a\x01x\x25\0\0\x80\x3f\x3a\x02\x08\x01";
const OLD_VALUE: &[u8] = b"\0\x0d\x01\0\0\0\x13\x18\x01\x14";

/// Splits at the first separator.
pub(crate) fn split(input: &[u8]) -> Option<(&[u8], &[u8])> {
    let at = input.windows(SEPARATOR.len()).position(|bytes| bytes == SEPARATOR)?;
    Some((&input[..at], &input[at + SEPARATOR.len()..]))
}

fn check(kind: &str, input: &[u8], as_text: fn(&[u8]) -> String) {
    let (first, rest) = split(input).unwrap_or((input, b"\0"));
    let (reference, schema, value) = match split(rest) {
        Some((schema, value)) => (Some(as_text(first)), schema, value),
        None => (None, first, rest),
    };
    let references: Vec<_> = reference.iter().map(|text| (REFERENCE, text.as_str())).collect();
    // A thread has the small stack on which the console decodes.
    let decode = || decode_with(kind, &as_text(schema), &references, value);
    match std::thread::scope(|scope| scope.spawn(decode).join().unwrap()) {
        ValueMeaning::Decoded { json, .. } => {
            assert!(!json.contains('\n'), "{json}");
            serde_json::from_str::<serde::de::IgnoredAny>(&json).unwrap();
        }
        ValueMeaning::Undecoded(why) => assert!(!why.is_empty() && why.len() < 1_000, "{why}"),
        ValueMeaning::Unknown | ValueMeaning::Unanswered(_) => panic!("no registry was asked"),
    }
}

fn lossy(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

pub(crate) fn check_avro(input: &[u8]) {
    check("AVRO", input, lossy);
}

pub(crate) fn check_protobuf(input: &[u8]) {
    check("PROTOBUF", input, lossy);
}

pub(crate) fn check_descriptor(input: &[u8]) {
    check("PROTOBUF", input, |bytes| BASE64_STANDARD.encode(bytes));
}

pub(crate) fn check_json(input: &[u8]) {
    check("JSON", &[SEPARATOR, input].concat(), lossy);
}

/// The first byte chooses the format, and the value is JSON.
pub(crate) fn check_encoders(input: &[u8]) {
    let Some((format, (schema, value))) = input.split_first().and_then(|(first, rest)| Some((first, split(rest)?)))
    else {
        return;
    };
    let kind = ["AVRO", "PROTOBUF", "JSON"][usize::from(*format) % 3];
    let encode = || {
        let encoder = SchemaEncoder::new(1, kind, &lossy(schema))?;
        let stored = encoder.encode(value)?;
        // It may be beyond a limit of reading, but it must match its schema.
        let read = encoder.decode(&stored);
        assert!(!read.as_ref().is_err_and(|why| why.contains("does not match")), "{read:?}");
        assert_eq!(encoder.apply_edit(Some(&stored), &read?).ok().filter(|again| *again != stored), None);
        Ok::<(), String>(())
    };
    let refusal = std::thread::scope(|scope| scope.spawn(encode).join().unwrap()).err();
    assert!(refusal.as_ref().is_none_or(|why| !why.is_empty() && why.len() < 5_000), "{refusal:?}");
}

pub(crate) fn encoder_seeds() -> Seeds {
    let known = r#"syntax = "proto3"; import "google/protobuf/any.proto"; import "google/protobuf/struct.proto";
    message M { google.protobuf.Any a = 1; google.protobuf.Struct s = 2; double d = 3; }"#;
    let rules = r##"{"properties":{"a":{"pattern":"^[\\w-.]{1,9}$"},"b":{"items":{"$ref":"#"},"uniqueItems":true}},
    "anyOf":[{"required":["a"]},{"enum":[1.5,null]}],"additionalProperties":{"multipleOf":0.01}}"##;
    let rows = [
        (
            0,
            ORDER,
            r#"{"id":1,"next":{"id":2,"tags":{},"sum":0,"days":[]},"tags":{"k":1.5},"sum":"1.25","days":["2026-12-24"]}"#,
        ),
        (0, STATE, "OPEN"),
        (
            1,
            TREE,
            r#"{"child":{"f":"NaN"},"sizes":[1,"2"],"leaves":{"k":{"name":"x"}},"state":"NEW","at":"2026-12-24T18:00:00Z"}"#,
        ),
        (1, OLD, r#"{"a":1,"g":[{"b":true}]}"#),
        (1, known, r#"{"a":{"@type":"x/M","d":1e2},"s":{"k":[1,null,{"b":"c"}]}}"#),
        (2, rules, r#"{"a":"x.y","b":[{"a":"z"},null],"c":19.99}"#),
    ];
    rows.map(|(format, schema, value)| [&[format], schema.as_bytes(), SEPARATOR, value.as_bytes()].concat()).to_vec()
}

pub(crate) fn avro_seeds() -> Seeds {
    let logical = |name: &str, kind: &str| {
        format!(r#"{{"type":"{kind}","name":"F","size":12,"logicalType":"{name}","precision":5}}"#)
    };
    let kinds = [
        ("timestamp-micros", "long"),
        ("duration", "fixed"),
        ("decimal", "fixed"),
        ("big-decimal", "bytes"),
        ("uuid", "bytes"),
    ];
    let mut seeds = kinds.map(|(name, kind)| [logical(name, kind).as_bytes(), &[2; 12]].join(SEPARATOR)).to_vec();
    seeds.push([ORDER.as_bytes(), b"\x54\0\x02\x02k\0\0\0\0\0\0\xf0\x3f\0\x04\x04\xd2\x02\x02\0"].join(SEPARATOR));
    seeds.push([STATE.as_bytes(), br#"["null","State","string","float","boolean"]"#, b"\x02\x02"].join(SEPARATOR));
    seeds
}

fn protobuf_seeds_as(form: fn(&str) -> Vec<u8>) -> Seeds {
    vec![
        [&form(TREE), TREE_VALUE].join(SEPARATOR),
        [&form(TREE), &b"\x04\0\x02\x0a\x01x"[..]].join(SEPARATOR),
        [&form(OLD), OLD_VALUE].join(SEPARATOR),
        [&form(TREE), &form(IMPORTING), &b"\0\x0a\x02\x30\x01"[..]].join(SEPARATOR),
    ]
}

pub(crate) fn protobuf_seeds() -> Seeds {
    protobuf_seeds_as(|text| text.into())
}

pub(crate) fn descriptor_seeds() -> Seeds {
    let mut seeds = protobuf_seeds_as(|text| {
        let mut file = protox_parse::parse(REFERENCE, text).unwrap();
        file.source_code_info = None;
        file.encode_to_vec()
    });
    // A message with one string, in the edition 2023.
    let edition = b"\x22\x0e\x0a\x01M\x12\x09\x0a\x01s\x18\x01\x20\x01\x28\x09\x62\x08editions\x70\xe8\x07";
    seeds.push([&edition[..], b"\0\x0a\x01x"].join(SEPARATOR));
    seeds
}

pub(crate) fn json_seeds() -> Seeds {
    [r#"{ "a": [1, -2.5e10, true, null], "b": {"c": "\u00fc\n\ud83d\ude00"} }"#, "[[[]]]", "\"x\""]
        .map(Vec::from)
        .to_vec()
}
