//! A record as one row of CSV, in which a spreadsheet finds no formula.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use super::json_line::RecordTxnState;
use super::{SchemaFramed, ShownRecord};

/// Without the byte order mark, Excel would not read UTF-8.
pub const HEADING: &str = "\u{feff}partition,offset,time,aborted,key,value,headers,tombstone\r\n";

/// With these a cell is a formula. East Asian versions of Excel take the wide forms too.
const FORMULA_SIGNS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

const CELL_ENDS: [char; 4] = [';', '\t', '\n', '\r'];

/// Appends the row with its line break. The cell `aborted` is empty while that is not decided.
pub fn write(partition: i32, shown: &ShownRecord<'_>, state: RecordTxnState, out: &mut Vec<u8>) {
    let is_aborted = match state {
        RecordTxnState::Committed => "false",
        RecordTxnState::Aborted => "true",
        RecordTxnState::Open | RecordTxnState::Unstable => "",
    };
    let record = shown.record;
    let time = jiff::Timestamp::from_millisecond(record.timestamp).ok().filter(|_| record.timestamp >= 0);
    let time = time.map(|time| time.to_string()).unwrap_or_default();
    out.extend_from_slice(format!("{partition},{},{time},{is_aborted}", record.offset).as_bytes());
    let header = |(name, value)| format!("{}: {}", text(Some(name), None), text(value, None));
    let headers = record.headers().map(header).collect::<Vec<_>>().join("\n");
    for cell in [text(record.key, shown.key.as_ref()), text(record.value, shown.value.as_ref()), headers] {
        out.push(b',');
        out.extend_from_slice(quoted(&cell).as_bytes());
    }
    out.extend_from_slice(format!(",{}\r\n", record.value.is_none()).as_bytes());
}

fn text(bytes: Option<&[u8]>, framed: Option<&SchemaFramed>) -> String {
    let bytes = bytes.unwrap_or_default();
    let plain = str::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
    let readable = framed.and_then(SchemaFramed::json).or(plain).map(str::to_owned);
    readable.unwrap_or_else(|| format!("base64:{}", BASE64_STANDARD.encode(bytes)))
}

/// Puts an apostrophe before a sign with which a cell could begin. A spreadsheet that expects semicolons or tabs ignores
/// these quotes, so a cell may also begin after one of those, and after a line break. Numbers are left alone.
pub(super) fn quoted(text: &str) -> String {
    let mut cell = String::from('"');
    let mut may_begin = true;
    for (at, next) in text.char_indices() {
        if may_begin && FORMULA_SIGNS.contains(&next) && !are_numbers(text.split_at(at).1) {
            cell.push('\'');
        }
        if next == '"' {
            cell.push('"');
        }
        cell.push(next);
        let is_skipped = next.is_whitespace() || next.is_control() || next == '"';
        may_begin = CELL_ENDS.contains(&next) || may_begin && is_skipped;
    }
    cell + "\""
}

/// Whether the cell with which the text begins has only numbers, and the punctuation that follows them in JSON.
fn are_numbers(text: &str) -> bool {
    let cell = text.split(CELL_ENDS).next().unwrap_or_default();
    let is_number = |word: &str| word.ends_with(|last: char| last.is_ascii_digit()) && word.parse::<f64>().is_ok();
    cell.trim_end_matches([' ', ',', ']', '}']).split(',').all(|word| is_number(word.trim_start_matches(' ')))
}
