use std::fmt::Write;

use proptest::prelude::*;
use serde_json::{Value, json};

use oncelog_engine::batch::build::{UnencodedBatch, UnencodedRecord};
use oncelog_engine::batch::contents::BatchContents;

use super::SearchObstacle::{Encrypted, IdInHeader, Undecoded, Unparsed};
use super::SearchVerdict::{Match, Miss, Unsearched};
use super::*;
use crate::SchemaDecoder;

fn judge(filter: &SearchFilter, key: Option<&[u8]>, value: &[u8]) -> SearchVerdict {
    judge_record(
        filter,
        UnencodedRecord { key: key.map(Vec::from), value: Some(value.into()), ..UnencodedRecord::default() },
        None,
    )
}

/// `meaning` is what a registry would make of the value.
fn judge_record(filter: &SearchFilter, record: UnencodedRecord, meaning: Option<ValueMeaning>) -> SearchVerdict {
    let batch = UnencodedBatch { producer: (-1, -1, -1), transactional: false, wall_ms: 50, records: vec![record] }
        .encode()
        .unwrap();
    let contents = BatchContents::of(&batch, usize::MAX).unwrap();
    let record = contents.records().next().unwrap().unwrap();
    let mut shown = SchemaDecoder::new(None, std::time::Duration::ZERO).show("t", &record);
    shown.value = meaning.map(|meaning| SchemaFramed { schema_id: 1, meaning }).or(shown.value);
    RecordSearch::new(filter).judge(&shown)
}

fn text(text: &str) -> SearchFilter {
    SearchFilter { text: text.to_owned(), ..SearchFilter::default() }
}

fn fields(conditions: &[&str]) -> SearchFilter {
    SearchFilter { conditions: conditions.iter().map(|it| it.parse().unwrap()).collect(), ..SearchFilter::default() }
}

#[test]
fn text_is_found_in_any_spelling_and_case() {
    for (wanted, stored, verdict) in [
        ("MÜLLER", r#"{"name": "M\u00fcller"}"#, Match),
        (r"M\u00FCller", r#"{"name":"Müller"}"#, Match),
        ("strasse", "Straße", Match),
        ("ΟΔΌΣ", "οδός", Match),
        ("istanbul", "İSTANBUL", Match),
        ("😀/", r#""\ud83d\ude00\/""#, Match),
        (r#""id":4711"#, "{\"id\" :\n 4711}", Match),
        (r#"id": 4711"#, r#"{"order_id":4711}"#, Match),
        (r#"say "hi""#, r#"{"a":"say \"hi\""}"#, Match),
        (r"C:\new", r#"["c:\\new"]"#, Match),
        ("[1, 2", "[1,2]", Match),
        ("hello, world", r#"["hello,world"]"#, Miss),
        ("a b", r#"["ab"]"#, Miss),
        ("ü", r#"["{\"a\": \"\\u00dc\"}"]"#, Match),
        ("4711", "\0\0\0\0\x01x", Unsearched(Undecoded)),
    ] {
        assert_eq!(judge(&text(wanted), None, stored.as_bytes()), verdict, "{wanted} in {stored}");
    }
    assert_eq!(RecordSearch::new(&text("müller")).find(br#"{"a": "\u00e4", "b": "M\u00fcller"}"#), Some(22));
}

#[test]
fn fields_are_compared_exactly_and_what_cannot_be_read_is_told() {
    let order = r#"{"id": 9007199254740993, "sum": 1.50, "to": {"name": "Zo\u00eb"}, "a.b": null,
        "items": [{"sku": "x"}, {"sku": "y=z"}], "tags": ["471"]}"#;
    let deep = format!(r#"{{"id":1,"a":{}{}}}"#, "[".repeat(100_000), "]".repeat(100_000));
    for (conditions, stored, verdict) in [
        (&["id=9007199254740993", "sum=1.50", "to.name=Zoë", r#"to.name="Zoë""#, "a.b=null"][..], order, Match),
        (&["items.sku=y=z", "items.0.sku=x", "tags=471", r#"to={"name":"Zoë"}"#], order, Match),
        (&["id=9007199254740992"], order, Miss),
        (&["id=900"], order, Miss),
        (&["sum=1.5"], order, Miss),
        (&["to.name=zoë"], order, Miss),
        (&["name=Zoë"], order, Miss),
        (&["items.1.sku=x"], order, Miss),
        (&["sum=1.50", "id=1"], order, Miss),
        (&[r#"id="1""#], r#"{"id":1}"#, Miss),
        (&["id=1"], "\u{feff}{\"id\":2,\"id\":1}", Match),
        (&["id=1"], "id=1", Miss),
        (&["l.1=y"], r#"{"l":[{"1":"y"}]}"#, Match),
        (&["id=1"], r#"{"a": NaN, "id": 1}"#, Unsearched(Unparsed)),
        (&["0.0.0.0.0.0.0.0.0.0.0.0.a=xy"], &format!(r#"{}"xy",1{}"#, "[".repeat(60), "]".repeat(60)), Miss),
        (&[r#""a[0]"="=1""#], r#"{"a[0]":"=1"}"#, Match),
        (&["l=[1, 2]"], r#"{"l":[[1],[],[1,2]]}"#, Match),
        (&["l=[1]"], r#"{"l":[[1,1],{}],"m":[1]}"#, Miss),
        (&["id=1"], &deep, Unsearched(Unparsed)),
        (&["id=1"], "\0\0\0\0\x01x", Unsearched(Undecoded)),
    ] {
        assert_eq!(judge(&fields(conditions), None, stored.as_bytes()), verdict, "{conditions:?}");
    }
}

#[test]
fn another_notation_is_refused_with_ours() {
    let paths = [".id=7", "$.id=7", "a[0].b=1", "a.*.b=1", "/a/b=1", "a->b=1"];
    for text in ["id", "id = 7", "id= 7", "id==7", "id!=8", "id>=7", "id=~7", "id='7'"].into_iter().chain(paths) {
        assert!(text.parse::<FieldCondition>().unwrap_err().contains("such as customer.id=42"), "{text}");
    }
}

#[test]
fn what_a_schema_hides_is_no_miss() {
    let decoded = |format, is_encrypted| {
        Some(ValueMeaning::Decoded { format, json: r#"{"order_id":5}"#.to_owned(), is_encrypted, message: None })
    };
    for (condition, value, header, meaning, verdict) in [
        ("orderId=5", "", "h", decoded("Protobuf", false), Match),
        ("orderId=5", "", "h", decoded("Avro", false), Miss),
        ("order_id=6", "", "h", decoded("Avro", true), Unsearched(Encrypted)),
        ("id=1", "\x02", "__value_schema_id", None, Unsearched(IdInHeader)),
        ("id=1", "{\x02", "__value_schema_id", None, Unsearched(IdInHeader)),
        ("id=1", r#"{"id":2}"#, "__value_schema_id", None, Miss),
        ("id=1", "\x02", "__key_schema_id", None, Miss),
    ] {
        let record = UnencodedRecord {
            value: Some(value.into()),
            headers: vec![(header.into(), None)],
            ..UnencodedRecord::default()
        };
        assert_eq!(
            judge_record(&fields(&[condition]), record.clone(), meaning.clone()),
            verdict,
            "{condition} {value}"
        );
        if verdict != Match {
            assert_eq!(judge_record(&text("absent"), record, meaning), verdict, "{value}");
        }
    }
}

#[test]
fn a_key_and_a_time_are_exact() {
    let rows: [(&str, Option<&[u8]>, i64, SearchVerdict); 7] = [
        ("order-471", Some(b"order-471"), 50, Match),
        ("order-471", Some(b"order-471"), 49, Miss),
        ("order-471", Some(b"order-4711"), 50, Miss),
        ("", None, 50, Miss),
        ("258", Some(b"\0\0\0\0\0\0\x01\x02"), 50, Match),
        ("k", Some(b"\0\0\0\0\x01\x02k"), 50, Unsearched(Undecoded)),
        ("k", Some(b"\0\0\0\0\x01\x02k"), 49, Miss),
    ];
    for (wanted, key, until, verdict) in rows {
        let filter =
            SearchFilter { key: Some(wanted.to_owned()), until_unix_ms: Some(until), ..SearchFilter::default() };
        assert_eq!(judge(&filter, key, b""), verdict, "{wanted} {key:?} {until}");
    }
}

fn word() -> impl Strategy<Value = String> {
    let characters = prop::sample::select("abAüÜжЖ注😀 ,:\"\\/\n".chars().collect::<Vec<_>>());
    prop::collection::vec(characters, 1..4).prop_map(String::from_iter)
}

fn object() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![word().prop_map(Value::from), (0..12).prop_map(Value::from), Just(json!(null))];
    let of = |inner: BoxedStrategy<Value>| prop::collection::vec(("[aü]", inner), 0..3).prop_map(Value::from_iter);
    let value = leaf.prop_recursive(3, 12, 3, move |inner| {
        prop_oneof![prop::collection::vec(inner.clone(), 0..3).prop_map(Value::from), of(inner)]
    });
    of(value.boxed())
}

/// Returns the value as compact JSON, indented, with Python's escapes, and with some ASCII escaped too.
fn spellings(value: &Value) -> [String; 4] {
    let escaped = |json: &str, applies: fn(char) -> bool| {
        let mut text = String::new();
        for character in json.chars() {
            if applies(character) {
                character.encode_utf16(&mut [0; 2]).iter().for_each(|unit| write!(text, "\\u{unit:04X}").unwrap());
            } else {
                text.push(character);
            }
        }
        text
    };
    let [compact, indented] = [format!("{value}"), format!("{value:#}")];
    let python = escaped(&indented, |it| !it.is_ascii());
    let all = escaped(&compact, |it| !it.is_ascii() || "abA/".contains(it));
    [compact, indented, python, all]
}

/// Returns all strings, and each value that is neither a list nor an object with its path.
fn flatten<'a>(value: &'a Value, path: &str, texts: &mut Vec<&'a str>, leaves: &mut Vec<(String, &'a Value)>) {
    if let Some(items) = value.as_array() {
        items.iter().for_each(|item| flatten(item, path, texts, leaves));
    } else if let Some(fields) = value.as_object() {
        for (name, inner) in fields {
            texts.push(name);
            flatten(inner, format!("{path}.{name}").trim_start_matches('.'), texts, leaves);
        }
    } else {
        texts.extend(value.as_str());
        leaves.push((path.to_owned(), value));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2_000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_matcher_agrees_with_a_plain_reading(value in object(), other in object(), sought in word()) {
        let (mut texts, mut leaves, mut other_leaves) = (Vec::new(), Vec::new(), Vec::new());
        flatten(&value, "", &mut texts, &mut leaves);
        flatten(&other, "", &mut Vec::new(), &mut other_leaves);
        for stored in spellings(&value) {
            let verdict = |filter: &SearchFilter| judge(filter, None, stored.as_bytes());
            let has_text = texts.iter().any(|it| it.to_lowercase().contains(&sought.to_lowercase()));
            // ASCII may also match JSON's own punctuation and escapes.
            if has_text || sought.chars().all(|it| !it.is_ascii()) {
                prop_assert_eq!(verdict(&text(&sought)), has_text.into(), "{}", stored);
            }
            for whole in &texts {
                prop_assert_eq!(verdict(&text(&whole.to_uppercase())), Match, "{}", stored);
            }
            for (name, inner) in value.as_object().unwrap() {
                for part in spellings(inner) {
                    prop_assert_eq!(verdict(&text(&format!("{name}\": {part}"))), Match, "{}", stored);
                }
            }
            for (path, leaf) in leaves.iter().chain(&other_leaves) {
                for wanted in spellings(leaf).into_iter().chain(leaf.as_str().filter(|it| !it.starts_with(' ')).map(str::to_owned)) {
                    let parsed = serde_json::from_str::<Value>(&wanted).ok().filter(|_| wanted.trim() == wanted);
                    let is_wanted = |it: &Value| Some(it) == parsed.as_ref() || *it == wanted;
                    let has_field = leaves.iter().any(|(at, it)| at == path && is_wanted(it));
                    prop_assert_eq!(verdict(&fields(&[&format!("{path}={wanted}")])), has_field.into(), "{}", stored);
                }
            }
        }
    }
}
