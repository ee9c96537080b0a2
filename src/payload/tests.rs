use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use super::limits::{Flaw, MAX_NODES, MAX_VALUE_BYTES, OBJECT_NODES};
use super::schema::{Parts, Purpose, Schema, SchemaSource};
use super::{ValueMeaning, csv, decode_with, unframe};

fn parse(kind: &str, text: &str, references: &[SchemaSource]) -> Result<Schema, String> {
    Schema::parse(kind, text, references, Purpose::Reading, &mut Parts::default())
}

fn schema(kind: &str, text: &str) -> Schema {
    parse(kind, text, &[]).unwrap()
}

const ORDER: &str = r#"{"type": "record", "name": "Order", "fields": [
    {"name": "id", "type": "long"}, {"name": "note", "type": ["null", "string"]},
    {"name": "amount", "type": {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}},
    {"name": "day", "type": {"type": "int", "logicalType": "date"}}]}"#;
const CHAIN: &str = r#"{"type": "record", "name": "Link", "fields": [{"name": "next", "type": ["null", "Link"]}]}"#;
const NULLS: &str = r#"{"type": "array", "items": "null"}"#;
const TREE: &str = r#"syntax = "proto3"; message Tree { Tree child = 1; int64 size = 2; repeated Tree more = 3; message Leaf { string name = 1; } }"#;

/// A `Tree` with this many children, one inside the other.
fn nested_tree(depth: usize) -> Vec<u8> {
    let wrap = |inner: Vec<u8>, _| {
        let mut outer = vec![0x0a];
        prost::encoding::encode_varint(inner.len() as u64, &mut outer);
        [outer, inner].concat()
    };
    [vec![0], (0..depth).fold(Vec::new(), wrap)].concat()
}

#[test]
fn values_are_decoded_or_get_a_plain_reason() {
    let order = b"\x54\x02\x04ok\x04\x04\xd2\x02";
    let cases = [
        ("AVRO", ORDER, order.to_vec(), Ok(r#"{"id":42,"note":"ok","amount":"12.34","day":"1970-01-02"}"#)),
        ("AVRO", ORDER, order[..4].to_vec(), Err(Flaw::Mismatch)),
        ("AVRO", ORDER, [&order[..], b"x"].concat(), Err(Flaw::Mismatch)),
        ("AVRO", CHAIN, vec![2, 0], Ok(r#"{"next":{"next":null}}"#)),
        ("AVRO", CHAIN, [vec![2; 100_000], vec![0]].concat(), Err(Flaw::TooDeep)),
        // Six bytes claim two billion items.
        ("AVRO", NULLS, b"\xfe\xff\xff\xff\x0f\x00".to_vec(), Err(Flaw::TooLarge)),
        ("AVRO", r#""string""#, vec![0; MAX_VALUE_BYTES + 1], Err(Flaw::TooLarge)),
        ("PROTOBUF", TREE, b"\0\x10\x07".to_vec(), Ok(r#"{"size":7,"more":[]}"#)),
        ("PROTOBUF", TREE, b"\x04\0\0\x0a\x01x".to_vec(), Ok(r#"{"name":"x"}"#)),
        ("PROTOBUF", TREE, b"\x02\x0a".to_vec(), Err(Flaw::Mismatch)),
        ("PROTOBUF", TREE, b"\0\x0a\x05\x10".to_vec(), Err(Flaw::Mismatch)),
        ("PROTOBUF", TREE, nested_tree(70), Err(Flaw::TooDeep)),
        ("PROTOBUF", TREE, nested_tree(5_000), Err(Flaw::TooDeep)),
        ("PROTOBUF", TREE, [&b"\0"[..], &b"\x1a\0".repeat(400_000)].concat(), Err(Flaw::TooLarge)),
        (
            "JSON",
            "{}",
            br#"{ "b": 12345678901234567890.10, "a": "\u00fc" }"#.to_vec(),
            Ok(r#"{"b":12345678901234567890.10,"a":"ü"}"#),
        ),
        ("JSON", "{}", br#"{"a": "#.to_vec(), Err(Flaw::Mismatch)),
        ("JSON", "{}", [vec![b'['; 100_000], vec![b']'; 100_000]].concat(), Err(Flaw::TooDeep)),
    ];
    for (at, (kind, text, body, expected)) in cases.into_iter().enumerate() {
        assert_eq!(schema(kind, text).decode(&body), expected.map(str::to_owned), "case {at}");
    }
}

#[test]
fn a_schema_finds_the_types_of_its_references() {
    let source = |name: &str, text: &str| [SchemaSource { name: name.to_owned(), text: text.to_owned() }];
    let outer = r#"{"type": "record", "name": "Outer", "fields": [{"name": "link", "type": "Link"}]}"#;
    let avro = parse("AVRO", outer, &source("Link", CHAIN)).unwrap();
    assert_eq!(avro.decode(&[0]).unwrap(), r#"{"link":{"next":null}}"#);
    let outer = r#"syntax = "proto3"; import "tree.proto"; message Outer { Tree.Leaf leaf = 1; }"#;
    let protobuf = parse("PROTOBUF", outer, &source("tree.proto", TREE)).unwrap();
    assert_eq!(
        serde_json::from_str::<Value>(&protobuf.decode(b"\0\x0a\x03\x0a\x01x").unwrap()).unwrap(),
        json!({"leaf": {"name": "x"}})
    );
}

#[test]
fn a_schema_that_cannot_be_used_is_refused_with_a_reason() {
    let deep_avro = r#"{"type": "array", "items": "#.repeat(5_000) + r#""int""# + &"}".repeat(5_000);
    let deep_protobuf = "message A { ".repeat(20_000) + &"}".repeat(20_000);
    for (kind, text) in [
        ("AVRO", r#"{"type": "record", "name": "A", "fields": [{"name": "b", "type": "Missing"}]}"#),
        ("AVRO", &deep_avro),
        ("PROTOBUF", "message A { Missing b = 1; }"),
        ("PROTOBUF", &deep_protobuf),
        ("PROTOBUF", &format!("package {}; message A {{}}", "a".repeat(600))),
        ("AVRO", &format!(r#"{{"type": "enum", "name": "A", "namespace": "{}", "symbols": []}}"#, "a".repeat(600))),
        ("XML", "<a/>"),
    ] {
        let why = parse(kind, text, &[]).err().unwrap_or_else(|| panic!("{kind} {text:.60} is accepted"));
        assert!(why.starts_with("its schema cannot be read: ") && why.len() < 400, "{why}");
    }
}

#[test]
fn only_a_zero_byte_with_a_positive_id_is_a_frame() {
    assert_eq!(unframe(b"\0\0\0\0\x07rest"), Some((7, &b"rest"[..])));
    for bytes in [&b"text"[..], b"\0\0\0\x07", &5_i64.to_be_bytes(), b"\0\xff\0\0\0"] {
        assert_eq!(unframe(bytes), None, "{bytes:?}");
    }
}

#[test]
fn no_cell_of_csv_can_become_a_formula() {
    for (text, cell) in [
        ("a=b", r#""a=b""#),
        ("=1+1", r#""'=1+1""#),
        (" \t@SUM(A1)", "\" \t'@SUM(A1)\""),
        ("x;-2+3", r#""x;'-2+3""#),
        ("x\n+A1", "\"x\n'+A1\""),
        ("-1,cmd|1", r#""'-1,cmd|1""#),
        ("-inf", r#""'-inf""#),
        ("-73.98", r#""-73.98""#),
        ("[\n  -73.98,\n  -1e-5, -2]", "\"[\n  -73.98,\n  -1e-5, -2]\""),
        ("\"=1", r#""""'=1""#),
        ("＝1", r#""'＝1""#),
    ] {
        assert_eq!(csv::quoted(text), cell);
    }
}

#[test]
fn a_value_is_decoded_up_to_the_limit_on_its_nodes() {
    let numbers = schema("PROTOBUF", r#"syntax = "proto3"; message M { repeated int32 a = 1; }"#);
    let decode = |count| numbers.decode(&[vec![0], field(1, &vec![1; count])].concat()).map(drop);
    assert_eq!([0, 1].map(|more| decode(MAX_NODES - OBJECT_NODES + more)), [Ok(()), Err(Flaw::TooLarge)]);
    let mut floats = Vec::new();
    prost::encoding::encode_varint(2 * 100_000, &mut floats);
    floats.resize(floats.len() + 4 * 100_000 + 1, 0);
    assert!(schema("AVRO", r#"{"type": "array", "items": "float"}"#).decode(&floats).is_ok());
}

#[test]
fn well_known_types_appear_as_in_protobufs_json() {
    let schema = schema(
        "PROTOBUF",
        r#"syntax = "proto3"; import "google/protobuf/any.proto"; import "google/protobuf/wrappers.proto";
        message M { google.protobuf.Any event = 1; google.protobuf.FloatValue share = 2; map<string, M> more = 3; }"#,
    );
    let packed = |name: &str, body: &[u8]| field(1, &[field(1, name.as_bytes()), field(2, body)].concat());
    let share = |number: f32| field(2, &[&[0x0d][..], &number.to_le_bytes()].concat());
    let entries: Vec<u8> = "hgfedcba".bytes().flat_map(|key| field(3, &field(1, &[key]))).collect();
    let sorted = "abcdefgh".chars().map(|key| format!(r#""{key}":{{"more":{{}}}}"#)).collect::<Vec<_>>().join(",");
    let sorted = format!(r#"{{"event":{{"@type":"x/M","more":{{{sorted}}}}},"more":{{}}}}"#);
    for (body, expected) in [
        (packed("x/M", &share(1.5)), r#"{"event":{"@type":"x/M","share":1.5,"more":{}},"more":{}}"#),
        (packed("x/M", &entries), &sorted),
        (packed("x/Other", b""), "message 'Other' not found"),
        (share(f32::NAN), "a wrapper holds NaN"),
        ((0..2_000).fold(Vec::new(), |inner, _| packed("x/M", &inner)), "nested deeper"),
        (packed("x/M", &field(3, b"").repeat(40_000)), "more than 300000 parts"),
        ([packed("x/Other", &entries), field(1, &field(1, b"x/M"))].concat(), "does not match"),
    ] {
        let shown = schema.decode(&[vec![0], body].concat()).unwrap_or_else(|flaw| flaw.to_string());
        assert!(shown.contains(expected), "{shown}");
    }
}

#[test]
fn a_checksum_does_not_depend_on_spelling_and_is_that_of_earlier_exports() {
    let expected = crc32c::crc32c(br#"{1:a:[1.5,100,"1:x,null],2:bb:{}}"#);
    assert_eq!(super::json::checksum(r#"{"bb": {}, "a": [1.50, 1e2, "\u0078", null]}"#), Some(expected));
}

#[test]
fn what_a_library_would_choke_on_is_decoded_as_it_was_written() {
    let level = |at| {
        format!(
            r#"{{"type": "record", "name": "L{at}", "fields": [{{"name": "a", "type": ["null", INNER], "default": {{}}}}]}}"#
        )
    };
    let defaults = (0..12).fold(r#""int""#.to_owned(), |inner, at| level(at).replace("INNER", &inner));
    let place = r#"{"type": "fixed", "name": "Place", "namespace": "", "size": 1}"#;
    let entry = |fields| {
        format!(
            r#"syntax = "proto3"; message M {{ repeated E e = 1; message E {{ option map_entry = true; {fields} }} }}"#
        )
    };
    for (kind, text, body, expected) in [
        ("AVRO", &*defaults, &b"\0"[..], r#"{"a":null}"#),
        ("AVRO", r#"{"type": "string", "logicalType": "uuid"}"#, b"\0", r#""""#),
        ("AVRO", r#"{"type": "int", "logicalType": "date"}"#, b"\xc0\x82\xe6\x02", r#""9999-12-31""#),
        ("AVRO", &record("Trip", &[place, r#""Place""#]).text, b"\x01\x02", r#"{"f0":"AQ==","f1":"Ag=="}"#),
        ("AVRO", r#"{"type": "error", "name": "E", "fields": []}"#, b"", "{}"),
        (
            "PROTOBUF",
            r#"syntax = "proto3"; message M { bool a_b = 1; bool ab = 2; }"#,
            b"\0\x10\x01",
            r#"{"a_b":false,"ab":true}"#,
        ),
        ("PROTOBUF", &entry(""), b"\0\x0a\0", r#"{"e":[{}]}"#),
        ("PROTOBUF", &entry("string key = 1; int32 value = 2;"), b"\0\x0a\x05\x0a\x01k\x10\x07", r#"{"e":{"k":7}}"#),
    ] {
        assert_eq!(schema(kind, text).decode(body).as_deref(), Ok(expected), "{text}");
    }
}

#[test]
fn a_long_chain_of_deep_references_is_read() {
    let link = |at: usize| {
        let arrays = r#"{"type": "array", "items": "#.repeat(110) + &format!(r#""R{}""#, at + 1) + &"}".repeat(110);
        let text = format!(r#"{{"type": "record", "name": "R{at}", "fields": [{{"name": "a", "type": {arrays}}}]}}"#);
        SchemaSource { name: format!("R{at}"), text }
    };
    let last = SchemaSource { name: String::new(), text: r#"{"type": "fixed", "name": "R60", "size": 1}"#.to_owned() };
    let references: Vec<_> = [last].into_iter().chain((0..60).rev().map(link)).collect();
    assert_eq!(parse("AVRO", r#""R0""#, &references).unwrap().decode(&[0]).unwrap(), r#"{"a":[]}"#);
}

fn record(name: &str, kinds: &[&str]) -> SchemaSource {
    let fields = kinds.iter().enumerate().map(|(at, kind)| format!(r#"{{"name": "f{at}", "type": {kind}}}"#));
    let fields = fields.collect::<Vec<_>>().join(", ");
    let text = format!(r#"{{"type": "record", "name": "{name}", "namespace": "shop", "fields": [{fields}]}}"#);
    SchemaSource { name: name.to_owned(), text }
}

#[test]
fn a_shared_type_may_define_or_name_its_own_types() {
    let freshness = r#"{"type": "enum", "name": "Currency", "symbols": ["EUR"]}"#;
    let (defining, naming) = (record("Money", &[freshness]).text, record("Money", &[r#""shop.Currency""#]).text);
    let references = [record("Price", &[&defining]), record("Refund", &[freshness, &naming])];
    let decoded = parse("AVRO", r#""shop.Refund""#, &references).unwrap().decode(&[0, 0]);
    assert_eq!(decoded.unwrap(), r#"{"f0":"EUR","f1":{"f0":"EUR"}}"#);
}

#[test]
fn what_the_avro_parser_would_copy_again_and_again_is_left_out_or_refused() {
    let aliases: Vec<_> = (0..2_000).map(|at| format!("A{at}")).collect();
    let text = json!({"type": "fixed", "name": "A", "size": 1, "aliases": aliases, "note": "x".repeat(200_000)});
    let mut parts = Parts::default();
    Schema::parse("AVRO", &text.to_string(), &[], Purpose::Reading, &mut parts).unwrap();
    assert!(parts.bytes() < 1_000, "{} bytes", parts.bytes());
    for (levels, is_read) in [(5, true), (35, false)] {
        let wide = record("Wide", &[r#""int""#; 5_000]).text;
        let nested = (0..levels).fold(wide, |inner, at| record(&format!("R{at}"), &[&inner]).text);
        assert_eq!(parse("AVRO", &nested, &[]).is_ok(), is_read, "{levels}");
    }
}

#[test]
fn references_may_share_a_type() {
    let first = r#"{"type": "enum", "name": "Currency", "symbols": ["EUR", "USD"]}"#;
    for (second, is_read) in [
        (first, true),
        (r#""Currency""#, true),
        (r#"{"type": "enum", "name": "shop.Currency", "doc": "ISO 4217", "symbols": ["EUR", "USD"]}"#, true),
        (r#"{"type": "enum", "name": "Currency", "namespace": "bank", "symbols": ["CHF", "USD"]}"#, true),
        (r#"{"type": "enum", "name": "Currency", "symbols": ["USD", "EUR"]}"#, false),
    ] {
        let references = [record("Price", &[first]), record("Refund", &[second])];
        let decoded = parse("AVRO", &record("Order", &[r#""Price""#, r#""Refund""#]).text, &references)
            .map(|schema| schema.decode(&[0, 2]).unwrap());
        match decoded {
            Ok(json) => assert!(is_read && json == r#"{"f0":{"f0":"EUR"},"f1":{"f0":"USD"}}"#, "{second}: {json}"),
            Err(why) => {
                assert!(!is_read && why.contains("two different definitions of shop.Currency"), "{second}: {why}")
            }
        }
    }
}

/// A field of a descriptor that has a length.
fn field(number: u8, content: &[u8]) -> Vec<u8> {
    let mut bytes = vec![number << 3 | 2];
    prost::encoding::encode_varint(content.len() as u64, &mut bytes);
    [&bytes, content].concat()
}

#[test]
fn a_descriptor_is_decoded_or_gets_a_reason_whatever_its_parser_makes_of_it() {
    let string_field = |more: &[u8]| field(2, &[&field(1, b"s"), &b"\x18\x01\x20\x01\x28\x09"[..], more].concat());
    let message = |more: &[u8]| [field(1, b"M"), string_field(more)].concat();
    let nested = |depth| (1..depth).fold(message(b""), |inner, _| [message(b""), field(3, &inner)].concat());
    let file = |message: &[u8], syntax: &[u8]| [field(4, message), field(12, syntax)].concat();
    for (descriptor, expected) in [
        (file(&message(b""), b"editions"), r#"{"s":"x"}"#),
        (file(&message(b""), b"proto4"), "its parser has failed"),
        (file(&message(b""), b"Proto3"), "its parser has failed"),
        (file(&nested(60), b"proto3"), r#"{"s":"x"}"#),
        (file(&nested(90), b"proto3"), "nested deeper"),
    ] {
        let shown = match decode_with("PROTOBUF", &BASE64_STANDARD.encode(descriptor), &[], b"\0\x0a\x01x") {
            ValueMeaning::Decoded { json, .. } => json,
            other @ (ValueMeaning::Unknown | ValueMeaning::Undecoded(_) | ValueMeaning::Unanswered(_)) => {
                format!("{other:?}")
            }
        };
        assert!(shown.contains(expected), "{shown}");
    }
}

#[test]
fn no_option_hides_the_nesting_of_a_schema() {
    for before in ["option (o) = { [a/b]: 1 };", "option (o) = { >> };", "option (o) = { ]] };"] {
        let text = format!("message A {{ {before} ").repeat(70) + &"}".repeat(70);
        let why = parse("PROTOBUF", &text, &[]).err().unwrap();
        assert!(why.contains("nested deeper than 64"), "{before}: {why}");
    }
}

#[test]
fn a_message_after_a_map_field_is_found_however_its_serializer_counts() {
    let order =
        |nested: &str| format!(r#"syntax = "proto3"; message Order {{ map<string, string> tags = 1; {nested} }}"#);
    let one = order("message Created { string customer = 1; }");
    let two = order("message Created { string customer = 1; } message Paid { int64 cents = 2; }");
    let alike = order("message Created { string customer = 1; } message Shipped { string carrier = 1; }");
    let deep = order("message Line { map<int32, int32> sizes = 1; message Part { string sku = 1; } }");
    let either = r#"{"if it is Order.Shipped":{"carrier":"x"},"if it is Order.Created":{"customer":"x"}}"#;
    for (text, body, expected) in [
        (&one, &b"\x04\0\0\x0a\x01x"[..], r#"{"customer":"x"}"#),
        (&one, b"\x04\0\x02\x0a\x01x", r#"{"customer":"x"}"#),
        (&two, b"\x04\0\x02\x10\x07", r#"{"cents":7}"#),
        (&two, b"\x04\0\x02\x0a\x01x", r#"{"customer":"x"}"#),
        (&alike, b"\x04\0\x02\x0a\x01x", either),
        (&deep, b"\x06\0\0\0\x0a\x01x", r#"{"sku":"x"}"#),
        (&one, b"\x04\0\0\x48\x01", r#"{"customer":"","fields that the schema lacks":["Created.9"]}"#),
    ] {
        assert_eq!(schema("PROTOBUF", text).decode(body).as_deref(), Ok(expected), "{text}: {body:?}");
    }
    let descriptor = prost::Message::encode_to_vec(&protox_parse::parse("order.proto", &alike).unwrap());
    let decoded = schema("PROTOBUF", &BASE64_STANDARD.encode(descriptor)).decode(b"\x04\0\x02\x0a\x01x");
    assert_eq!(decoded.as_deref(), Ok(r#"{"customer":"x"}"#));
}

#[test]
fn avro_takes_the_names_that_serializers_take() {
    for (name, field, symbol) in
        [("my-shop.Order-v2", "unit-price", "on-hold"), ("注文", "数量", "済"), ("a.1b.9", "2nd", "1")]
    {
        let choice = json!({"type": "enum", "name": "Größe", "symbols": [symbol]});
        let fields = json!([{"name": field, "type": choice}, {"name": "again", "type": "Größe"}]);
        let text = json!({"type": "record", "name": name, "fields": fields}).to_string();
        assert_eq!(
            schema("AVRO", &text).decode(&[0, 0]),
            Ok(format!(r#"{{"{field}":"{symbol}","again":"{symbol}"}}"#))
        );
    }
}

#[test]
fn the_text_of_an_edition_gets_a_plain_reason() {
    let why = parse("PROTOBUF", "// Orders\nedition = \"2023\";\nmessage M { string s = 1; }", &[]).err().unwrap();
    assert!(why.contains("of a Protobuf edition"), "{why}");
}

#[test]
fn a_search_finds_json_as_the_console_lays_it_out() {
    let stored = br#"{"tier":"GOLD","tags":["a b","c"],"note":"x: y"}"#;
    for (text, is_found) in [
        (r#""tier": "gold""#, true),
        (r#"{ "tier": "GOLD", "tags": ["#, true),
        (r#""a b",   "c" ]"#, true),
        (r#""note": "x: y""#, true),
        (r#""tier": "GO LD""#, false),
    ] {
        assert_eq!(super::text::Text::new(text).find(stored).is_some(), is_found, "{text}");
    }
}
