//! The matcher of all searches. An input is a filter, a separator and a value.

use std::time::Duration;

use oncelog_engine::batch::build::{UnencodedBatch, UnencodedRecord};
use oncelog_engine::batch::contents::BatchContents;
use oncelog_payload::{RecordSearch, SchemaDecoder, SearchFilter, SearchVerdict};

use crate::Seeds;
use crate::schemas::{SEPARATOR, split};

fn judge(filter: &SearchFilter, value: &[u8]) -> SearchVerdict {
    let record = UnencodedRecord { key: Some(value.into()), value: Some(value.into()), ..UnencodedRecord::default() };
    let batch = UnencodedBatch { producer: (-1, -1, -1), transactional: false, wall_ms: 0, records: vec![record] };
    let batch = batch.encode().unwrap();
    let contents = BatchContents::of(&batch, usize::MAX).unwrap();
    let record = contents.records().next().unwrap().unwrap();
    RecordSearch::new(filter).judge(&SchemaDecoder::new(None, Duration::ZERO).show("t", &record))
}

pub(crate) fn check(input: &[u8]) {
    let Some((text, value)) = split(input) else { return };
    let text = String::from_utf8_lossy(text).into_owned();
    let by_text = judge(&SearchFilter { text: text.clone(), ..SearchFilter::default() }, value);
    assert!(by_text == SearchVerdict::Match || !str::from_utf8(value).is_ok_and(|value| value.contains(&text)));
    let by_key = judge(&SearchFilter { key: Some(text.clone()), ..SearchFilter::default() }, value);
    assert!(by_key == SearchVerdict::Match || value != text.as_bytes());
    let Ok(condition) = text.parse() else { return };
    let by_field = SearchFilter { conditions: vec![condition], ..SearchFilter::default() };
    let verdict = judge(&by_field, value);
    // Blanks do not decide. Only JSON that its parser leaves as it is can be laid out anew without another change.
    let json = serde_json::from_slice::<serde_json::Value>(value);
    if let Some(json) = json.ok().filter(|json| json.to_string().as_bytes() == value) {
        assert_eq!(judge(&by_field, format!("{json:#}").as_bytes()), verdict);
    }
}

pub(crate) fn seeds() -> Seeds {
    let order = r#"{"id":7,"items":[{"sku":"Ü\"1"},[{"sku":null}]],"to":{"a.b":[1.5,true]}}"#;
    let filters =
        ["id=7", "items.1.0.sku=null", r#"items.sku="\u00dc\"1""#, r#"to={"a.b": [1.5, true]}"#, r#""sku": "ü"#];
    filters.map(|filter| [filter.as_bytes(), order.as_bytes()].join(SEPARATOR)).to_vec()
}
