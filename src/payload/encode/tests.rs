use proptest::prelude::*;
use serde_json::{Value, json};

use super::SchemaEncoder;
use crate::schema::{Parts, Purpose, Schema, SchemaSource};

fn encoder(kind: &str, text: &str) -> SchemaEncoder {
    let references =
        [SchemaSource { name: "id.json".to_owned(), text: r#"{"type": "integer", "minimum": 1}"#.to_owned() }];
    let references = if kind == "JSON" { &references[..] } else { &[] };
    let schema = Schema::parse(kind, text, references, Purpose::Writing, &mut Parts::default()).unwrap();
    SchemaEncoder { id: 7, schema, message: None }
}

/// Each row has a value, and what it is decoded as or a part of its error.
fn check(encoder: &SchemaEncoder, rows: &[(&str, Result<&str, &str>)]) {
    for (given, expected) in rows {
        match (encoder.encode(given.as_bytes()), expected) {
            (Ok(bytes), Ok(json)) => {
                assert_eq!(encoder.schema.decode(bytes.strip_prefix(b"\0\0\0\0\x07").unwrap()).unwrap(), *json);
                assert_eq!(encoder.encode(json.as_bytes()).map(|again| again.len()), Ok(bytes.len()), "{json}");
            }
            (Err(why), Err(part)) => assert!(why.contains(part), "{given}: {why}"),
            (result, _) => panic!("{given}: {result:?}"),
        }
    }
}

#[test]
fn each_avro_type_is_encoded_as_it_is_decoded_or_refused_by_name() {
    let logical = |kind: &str, name: &str| json!({"type": kind, "logicalType": name, "precision": 4, "scale": 2});
    let fixed = |size: usize, name: &str| json!({"type": "fixed", "name": "F", "size": size, "logicalType": name, "precision": 4, "scale": 2});
    let event = |name: &str| json!({"type": "record", "name": name, "fields": [{"name": "id", "type": "int"}]});
    let rows: [(Value, &str, &str, &str); 20] = [
        (json!("int"), "-2147483648", "2147483648", "x must be a whole number of 32 bits"),
        (json!("long"), "9007199254740993", "1.5", "x must be a whole number of 64 bits"),
        (json!("float"), "0.1", "1e39", "x must be a number in its range"),
        (json!("double"), r#""NaN""#, r#""1""#, "x must be a number"),
        (json!("boolean"), "true", "1", "x must be true or false"),
        (json!("bytes"), r#""/wA=""#, r#""ü""#, "x must be bytes in base64"),
        (json!(["null", "string"]), r#""Zoë""#, "1", "x must be a string"),
        (json!({"type": "enum", "name": "E", "symbols": ["A", "B"]}), r#""B""#, r#""C""#, "x must be one of A, B"),
        (json!({"type": "array", "items": "int"}), "[1,2]", "[1,null]", "x.1 must be"),
        (json!({"type": "map", "values": "null"}), r#"{"a":null}"#, r#"{"a":null,"a":null}"#, r#""a" is given twice"#),
        (logical("bytes", "decimal"), r#""-12.30""#, "1.234", "x may have 4 digits, 2 of them"),
        (fixed(4, "decimal"), r#""-0.01""#, "100", "x may have 4 digits"),
        (fixed(16, "uuid"), r#""00112233-4455-6677-8899-aabbccddeeff""#, r#""1""#, "x must be a UUID"),
        (fixed(12, "duration"), r#"{"months":1,"days":2,"millis":3}"#, "{}", "x must be an object with months"),
        (logical("int", "date"), r#""1969-12-31""#, r#""2026-12-24T23:00:00-08:00""#, "x must be a date"),
        (
            logical("long", "timestamp-millis"),
            r#""9999-12-31T23:59:59.999Z""#,
            r#""2026-12-24T18:00:00.0001Z""#,
            "x is more precise",
        ),
        (logical("string", "uuid"), r#""00112233-4455-6677-8899-aabbccddeeff""#, r#""order-17""#, "x must be a UUID"),
        (logical("int", "time-millis"), "86399999", "86400000", "x must be a time of day"),
        (
            logical("long", "timestamp-millis"),
            r#""0001-01-01T00:00:00Z""#,
            "1798135200000000",
            "x must be in the years",
        ),
        (json!(["null", event("A")]), r#"{"id":1}"#, r#"{"id":1,"di":2}"#, "x.di is not in the schema"),
    ];
    let holder = |kind: Value, default: Value| {
        let mut field = json!({"name": "x", "type": kind, "default": default});
        field.as_object_mut().unwrap().retain(|_, it| !it.is_null());
        encoder("AVRO", &json!({"type": "record", "name": "R", "fields": [field]}).to_string())
    };
    for (kind, right, wrong, why) in rows {
        let [right, wrong] = [right, wrong].map(|json| format!(r#"{{"x":{json}}}"#));
        check(&holder(kind, Value::Null), &[(&right, Ok(&right)), (&wrong, Err(why)), ("{}", Err("x is missing"))]);
    }
    check(&holder(json!("bytes"), json!("ÿ")), &[("{}", Ok(r#"{"x":"/w=="}"#))]);
    check(&holder(json!(["null", "long"]), Value::Null), &[(r#"{"x":{"long":5}}"#, Ok(r#"{"x":5}"#))]);
    check(
        &encoder("AVRO", r#""string""#),
        &[("471", Ok(r#""471""#)), ("a b", Ok(r#""a b""#)), ("{a", Err("not JSON"))],
    );
    check(&encoder("AVRO", r#"["int", "string"]"#), &[("null", Err("must be")), ("a", Err("not JSON"))]);
    let map = holder(json!(["null", {"type": "map", "values": "string"}]), Value::Null);
    check(&map, &[(r#"{"x":{"map":"y"}}"#, Ok(r#"{"x":{"map":"y"}}"#))]);
    let wide = holder(json!(["float", "double", "int", "long"]), Value::Null);
    check(&wide, &[r#"{"x":9007199254740993}"#, r#"{"x":0.123456789012345}"#].map(|json| (json, Ok(json))));
    let long = wide.encode(br#"{"x":{"long":1}}"#).unwrap();
    assert!(wide.apply_edit(Some(&long), r#"{"x":2}"#).unwrap_err().contains("the branch of a union"));
    let events = holder(json!([event("A"), event("B")]), Value::Null);
    assert!(events.encode(br#"{"x":{"id":1}}"#).unwrap_err().contains("x fits both A and B"));
    assert_eq!(events.encode(br#"{"x":{"B":{"id":1}}}"#).unwrap()[5..], [2, 2]);
    let second = b"\0\0\0\0\x07\x02\x02";
    assert_eq!(events.decode(second).unwrap(), r#"{"x":{"@type":"B","id":1}}"#);
    assert_eq!(events.apply_edit(Some(second), r#"{"x":{"@type":"B","id":2}}"#).unwrap()[5..], [2, 4]);
    check(&events, &[(r#"{"x":{"@type":"C","id":1}}"#, Err("x.@type must be A, or the field x.@type must be B"))]);
}

#[test]
fn a_schema_that_is_only_bytes_has_no_length() {
    for (logical, json, body) in [
        ("none", r#""BNI=""#, &b"\x04\xd2"[..]),
        ("decimal", r#""12.34""#, b"\x04\xd2"),
        ("big-decimal", r#""12.34""#, b"\x04\x04\xd2\x04"),
        ("uuid", r#""30313233-3435-3637-3839-616263646566""#, b"0123456789abcdef"),
    ] {
        let schema = json!({"type": "bytes", "logicalType": logical, "precision": 4, "scale": 2});
        let bare = encoder("AVRO", &schema.to_string());
        assert_eq!(&bare.encode(json.as_bytes()).unwrap()[5..], body, "{logical}");
        assert_eq!(bare.schema.decode(body).unwrap(), json);
    }
}

#[test]
fn a_schema_cannot_make_the_work_endless() {
    let endless = r#"{"type": "record", "name": "R", "fields": [{"name": "a", "type": "R", "default": {}}]}"#;
    check(&encoder("AVRO", endless), &[("{}", Err("nested deeper"))]);
    check(
        &encoder("JSON", r#"{"pattern": "(a|b)*a(a|b){2000}c"}"#),
        &[(&json!("ab".repeat(99_999)).to_string(), Err("too many steps"))],
    );
    let list = |item: &str, count| format!("[{}]", vec![item; count].join(","));
    let line = json!({"type": "record", "name": "L", "fields": [{"name": "a", "type": "string", "default": "t".repeat(1_000)}]});
    let lines = encoder("AVRO", &json!({"type": "array", "items": line}).to_string());
    check(&lines, &[(&list("{}", 20_000), Err("larger than")), (&list("{}", 300_000), Err("300000 parts"))]);
    let fork = |at: usize| {
        (format!("{at}"), json!({"allOf": vec![json!({"items": {"$ref": format!("#/$defs/{}", at + 1)}}); 2]}))
    };
    let forks: Value = (0..40).map(fork).chain([("40".to_owned(), json!({"minimum": 0}))]).collect();
    let forks = encoder("JSON", &json!({"$ref": "#/$defs/0", "$defs": forks}).to_string());
    let nested = forks.encode(format!("{}-1{}", "[".repeat(40), "]".repeat(40)).as_bytes());
    assert!(nested.is_err());
    check(&encoder("JSON", "{}"), &[(&format!("{}{}", "[".repeat(9_999), "]".repeat(9_999)), Err("nested deeper"))]);
}

const SHOP: &str = r#"syntax = "proto3"; import "google/protobuf/timestamp.proto";
    message Order { int64 order_id = 1; enum State { OPEN = 0; PAID = 1; } State state = 2; map<int32, Item> items = 3;
                    oneof pay { string card = 4; bytes token = 5; } google.protobuf.Timestamp at = 6; }
    message Item { repeated uint32 sizes = 1; }"#;

#[test]
fn protobuf_is_encoded_as_it_is_decoded_or_refused_by_name() {
    let full =
        r#"{"order_id":-1,"state":"PAID","items":{"2":{"sizes":[3]}},"token":"/w==","at":"1969-12-31T23:59:59.500Z"}"#;
    check(
        &encoder("PROTOBUF", SHOP),
        &[
            (full, Ok(full)),
            (r#"{"orderId":"5","card":null}"#, Ok(r#"{"order_id":5,"state":"OPEN","items":{}}"#)),
            (r#"{"state":"LOST"}"#, Err("state must fit the schema: unrecognized enum value 'LOST'")),
            (r#"{"items":{"2":{"sizes":[-3]}}}"#, Err("items.2.sizes[0] must fit")),
            (r#"{"card":"","token":""}"#, Err("multiple fields provided for oneof 'pay'")),
            (r#"{"order_id":1,"orderId":2}"#, Err("order_id is given twice")),
            (r#"{"id":1}"#, Err("unrecognized field name 'id'")),
        ],
    );
    check(&encoder("PROTOBUF", "message M { required int32 a = 1; }"), &[("{}", Err("a is missing"))]);
    let closed =
        encoder("PROTOBUF", "enum E { option allow_alias = true; A = 1; B = 1; } message M { optional E e = 1; }");
    check(&closed, &[(r#"{"e":2}"#, Err("M.e must be a value of E"))]);
    assert_eq!(closed.encode(br#"{"e":"B"}"#), closed.encode(br#"{"e":1}"#));
    let zeros = encoder("PROTOBUF", r#"syntax = "proto3"; message M { double a_b = 1; optional double ab = 2; }"#);
    check(&zeros, &[(r#"{"a_b":-0.0}"#, Err("written as 0")), (r#"{"ab":-0.0}"#, Ok(r#"{"a_b":0.0,"ab":-0.0}"#))]);
    check(
        &encoder("PROTOBUF", r#"syntax = "proto3"; message M { float f = 1; uint64 u = 2; }"#),
        &[
            (r#"{"f":"1e39"}"#, Err("too large for its field")),
            (r#"{"u":9007199254740993.0}"#, Err("written as 9007199254740992")),
            (r#"{"u":18446744073709551616}"#, Err("written as 18446744073709551615")),
            (r#"{"f":"Infinity","u":1e18}"#, Ok(r#"{"f":"Infinity","u":1000000000000000000}"#)),
        ],
    );
}

#[test]
fn an_edit_keeps_the_message_and_no_edit_keeps_the_bytes() {
    let shop = encoder("PROTOBUF", SHOP);
    let item = SchemaEncoder { message: Some("Item".to_owned()), ..encoder("PROTOBUF", SHOP) }
        .encode(br#"{"sizes":[1]}"#)
        .unwrap();
    assert_eq!(item[5..], [2, 2, 10, 1, 1]);
    assert_eq!(shop.apply_edit(Some(&item), r#"{"sizes":[2]}"#).unwrap()[5..], [2, 2, 10, 1, 2]);
    let named = b"\0\0\0\0\x07\x06\x0a\x04Item\x08\x01";
    assert_eq!(shop.decode(named).unwrap(), r#"{"sizes":[1]}"#);
    assert_eq!(shop.apply_edit(Some(named), r#"{"sizes":[2]}"#).unwrap()[5..], *b"\x06\x0a\x04Item\x0a\x01\x02");
    let unpacked = b"\0\0\0\0\x07\x02\x02\x08\x01";
    assert_eq!(shop.apply_edit(Some(unpacked), r#"{ "sizes": [1.0] }"#).unwrap(), unpacked);
    let edited = encoder("JSON", "{}").apply_edit(Some(b"\0\0\0\0\x071.000000000000000001"), "1.000000000000000009");
    assert!(edited.unwrap().ends_with(b"9"));
    assert!(shop.apply_edit(None, "{}").unwrap_err().contains("lack the schema id 7"));
}

#[test]
fn json_schema_refuses_by_name() {
    for (rule, right, wrong, field) in [
        (json!({"type": ["integer", "null"]}), "1.0", "1.5", "x"),
        (json!({"$ref": "./id.json"}), "1", "0", "x"),
        (json!({"$ref": "#/$defs/sm%61ll"}), "9007199254740992", "9007199254740993", "x"),
        (json!({"$ref": "#/$defs/Page`1<Größe>"}), "1", "2", "x"),
        (json!({"maximum": 1, "exclusiveMaximum": true}), "0", "1", "x"),
        (json!({"multipleOf": 0.01}), "19.99", "0.001", "x"),
        (json!({"enum": [1, {"pattern": "{"}]}), r#"{"pattern":"{"}"#, "2", "x"),
        (json!({"maxLength": 1.0}), r#""ä""#, r#""ab""#, "x"),
        (json!({"pattern": r"^[\w-\.]+@\w{1,}$"}), r#""a-.b@c""#, r#""a,b@c""#, "x"),
        (json!({"pattern": r"^{\<\p{L}{2}\>}$"}), r#""{<ää>}""#, r#""{ää}""#, "x"),
        (json!({"prefixItems": [true], "unevaluatedItems": false}), "[1]", "[1,3]", "x"),
        (json!({"items": [true], "additionalItems": {"const": 2}}), "[1,2]", "[1,3]", "x.1"),
        (json!({"uniqueItems": true}), "[1,2]", "[1,1.0]", "x"),
        (json!({"propertyNames": {"maxLength": 1}}), r#"{"a":1}"#, r#"{"ab":1}"#, "x"),
    ] {
        let mut schema = json!({"properties": {"x": rule}});
        if rule.get("$ref").is_some() {
            schema["$defs"] =
                json!({"small": {"exclusiveMaximum": 9_007_199_254_740_993_u64}, "Page`1<Größe>": {"const": 1}});
        }
        let [right, wrong] = [right, wrong].map(|json| format!(r#"{{"x":{json}}}"#));
        let why = format!("the field {field} must fit the schema: ");
        check(&encoder("JSON", &schema.to_string()), &[(&right, Ok(&right)), (&wrong, Err(&why))]);
    }
}

#[test]
fn a_json_schema_has_the_draft_that_confluent_gives_it() {
    for (dialect, rule, right, wrong) in [
        ("http://json-schema.org/schema#", json!({"minimum": 1, "exclusiveMinimum": true}), "2", "1"),
        ("http://example.com/own#", json!({"exclusiveMinimum": 1}), "2", "1"),
        ("http://example.com/own#", json!({"type": "string", "contentEncoding": "base64"}), r#""!""#, "1"),
        ("http://example.com/own#", json!({"type": "string", "contentEncoding": "base16"}), r#""!""#, "1"),
        ("http://example.com/own#", json!({"type": "string", "contentMediaType": "application/json"}), r#""!""#, "1"),
    ] {
        let schema = json!({"$schema": dialect, "allOf": [rule]});
        check(&encoder("JSON", &schema.to_string()), &[(right, Ok(right)), (wrong, Err("does not fit"))]);
    }
}

#[test]
fn a_json_schema_gets_nothing_but_its_references() {
    let all: Value = (0..14).map(|at| (format!("p{at}"), json!({"$ref": format!("d{at}")}))).collect();
    let types: Value =
        (0..14).map(|at| (format!("d{at}"), json!({"$id": format!("d{at}"), "properties": all}))).collect();
    for (schema, why) in [
        (json!({"$id": "https://shop.example/root", "$defs": types, "$ref": "d0"}), "too many paths"),
        (json!({"$ref": "file:///schema.json"}), "not among the references"),
        (json!({"$ref": "http://127.0.0.1:1/schema.json"}), "not among the references"),
        (json!({"pattern": "(?=a)"}), "regex"),
    ] {
        let refusal = SchemaEncoder::new(1, "JSON", &schema.to_string()).err().unwrap();
        assert!(refusal.contains(why), "{refusal}");
    }
}

/// An order with random fields, which each of the three schemas below describes.
fn order() -> impl Strategy<Value = Value> {
    let double = || any::<u64>().prop_map(f64::from_bits).prop_filter("JSON has it", |it| it.is_normal());
    let line = (".{0,8}", any::<i32>(), double())
        .prop_map(|(sku, count, price)| json!({"sku": sku, "count": count, "price": price}));
    let lines = prop::collection::vec(line, 0..4);
    let tags = prop::collection::btree_map(".{0,3}", any::<i64>(), 0..4);
    let bytes = any::<Vec<u8>>().prop_map(|bytes| base64::Engine::encode(&base64::prelude::BASE64_STANDARD, bytes));
    let at = (-60_000_000_000_i64..250_000_000_000)
        .prop_map(|seconds| jiff::Timestamp::from_second(seconds).unwrap().to_string());
    (any::<i64>(), any::<bool>(), lines, tags, bytes, "OPEN|PAID", at).prop_map(|(id, paid, lines, tags, token, state, at)| {
        json!({"id": id, "paid": paid, "lines": lines, "tags": tags, "token": token, "state": state, "at": at})
    })
}

const ORDERS: [(&str, &str); 3] = [
    (
        "AVRO",
        r#"{"type": "record", "name": "Order", "fields": [{"name": "id", "type": ["null", "double", "long"]},
        {"name": "paid", "type": "boolean"}, {"name": "lines", "type": {"type": "array", "items": {"type": "record", "name": "Line",
        "fields": [{"name": "sku", "type": "string"}, {"name": "count", "type": "int"}, {"name": "price", "type": "double"}]}}},
        {"name": "tags", "type": {"type": "map", "values": "long"}}, {"name": "token", "type": "bytes"},
        {"name": "state", "type": {"type": "enum", "name": "State", "symbols": ["OPEN", "PAID"]}},
        {"name": "at", "type": {"type": "long", "logicalType": "timestamp-micros"}}]}"#,
    ),
    (
        "PROTOBUF",
        r#"syntax = "proto3"; import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto";
        message Order { sint64 id = 1; google.protobuf.BoolValue paid = 2; repeated Line lines = 3; map<string, int64> tags = 4;
        bytes token = 5; State state = 6; google.protobuf.Timestamp at = 7; }
        message Line { string sku = 1; int32 count = 2; double price = 3; } enum State { OPEN = 0; PAID = 1; }"#,
    ),
    (
        "JSON",
        r#"{"required": ["id"], "properties": {"id": {"type": "integer"}, "state": {"enum": ["OPEN", "PAID"]},
        "lines": {"items": {"properties": {"sku": {"maxLength": 8}}}}, "tags": {"additionalProperties": {"type": "integer"}}}}"#,
    ),
];

#[test]
fn a_random_value_is_read_back_as_it_was_written() {
    let encoders = ORDERS.map(|(kind, text)| encoder(kind, text));
    proptest!(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() }, |(order in order())| {
        for encoder in &encoders {
            let stored = encoder.encode(order.to_string().as_bytes()).unwrap();
            let decoded = encoder.decode(&stored).unwrap();
            prop_assert_eq!(&serde_json::from_str::<Value>(&decoded).unwrap(), &order);
            prop_assert_eq!(encoder.apply_edit(Some(&stored), &format!("{order:#}")), Ok(stored));
        }
    });
}
