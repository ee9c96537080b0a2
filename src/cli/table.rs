//! Formats command output as tables or JSON.

use serde::Serialize;

pub(crate) use oncelog_tools::progress::warn;

/// Escapes control characters. Clients choose ids, so an id could contain terminal escape sequences. Quotes and
/// backslashes stay, so that a listed name can be given to another command.
pub(super) fn escape(text: &str) -> String {
    let is_plain = |c: char| "\"'\\".contains(c);
    let escaped = |piece: &str| {
        let rest = piece.trim_end_matches(is_plain);
        format!("{}{}", rest.escape_debug(), piece.strip_prefix(rest).unwrap_or_default())
    };
    text.split_inclusive(is_plain).map(escaped).collect()
}

/// Escapes text for a table. Empty text becomes `-`.
pub(super) fn cell(text: &str) -> String {
    if text.is_empty() { "-".to_owned() } else { escape(text) }
}

/// Formats a duration, or `-` for `None`.
pub(super) fn time(ms: Option<i64>) -> String {
    match ms {
        None => "-".to_owned(),
        Some(ms @ ..1_000) => format!("{ms} ms"),
        Some(ms @ ..60_000) => format!("{}.{} s", ms / 1_000, ms % 1_000 / 100),
        Some(ms @ ..3_600_000) => format!("{} min {} s", ms / 60_000, ms % 60_000 / 1_000),
        Some(ms) => format!("{} h {} min", ms / 3_600_000, ms % 3_600_000 / 60_000),
    }
}

/// Formats a time in UTC, to the millisecond.
pub(super) fn instant(unix_ms: i64) -> String {
    jiff::Timestamp::from_millisecond(unix_ms).map_or_else(|_| "-".to_owned(), |time| format!("{time:.3}"))
}

pub(super) fn or_dash(number: Option<impl ToString>) -> String {
    number.map_or_else(|| "-".to_owned(), |number| number.to_string())
}

pub(super) fn json(output: &impl Serialize) -> Result<String, String> {
    let text =
        serde_json::to_string_pretty(output).map_err(|error| format!("it cannot be written as JSON: {error}"))?;
    // JSON escapes only the control characters below a space, and terminals also obey those from DEL on.
    let mut escaped = String::with_capacity(text.len() + 1);
    for c in text.chars().chain(['\n']) {
        if c.is_control() && c > ' ' { escaped += &format!("\\u{:04x}", u32::from(c)) } else { escaped.push(c) }
    }
    Ok(escaped)
}

/// Returns the name that a variant has in JSON, with blanks between its words.
pub(super) fn word(variant: impl Serialize) -> String {
    serde_json::json!(variant).as_str().unwrap_or_default().replace('_', " ")
}

/// Reports a completed action as a sentence or as JSON.
pub(super) fn done(as_json: bool, done: &impl Serialize, sentence: &str) -> Result<String, String> {
    if as_json { json(done) } else { Ok(format!("{sentence}\n")) }
}

pub(super) fn with_header(names: &[&str], rows: impl Iterator<Item = Vec<String>>) -> String {
    let names = names.iter().map(|name| (*name).to_owned()).collect();
    table(&std::iter::once(names).chain(rows).collect::<Vec<_>>())
}

/// The maximum width of a cell. It holds any topic name with a partition number.
const CELL_CHARS: usize = 260;

fn truncate(cell: &str) -> String {
    if cell.chars().count() <= CELL_CHARS {
        return cell.to_owned();
    }
    cell.chars().take(CELL_CHARS).chain(['…']).collect()
}

/// Aligns rows in columns. All cells but a row's last are truncated, because an id can be very long. The last one widens no column.
pub(super) fn table(rows: &[Vec<String>]) -> String {
    let rows: Vec<(&String, &[String])> = rows.iter().filter_map(|row| row.split_last()).collect();
    let columns = rows.iter().map(|(_, row)| row.len()).max().unwrap_or(0);
    let width = |at: usize| {
        rows.iter().filter_map(|(_, row)| row.get(at)).map(|cell| truncate(cell).chars().count()).max().unwrap_or(0)
    };
    let widths: Vec<usize> = (0..columns).map(width).collect();
    let mut text = String::new();
    for (last, row) in rows {
        let mut line = String::new();
        for (cell, width) in row.iter().zip(&widths) {
            let cell = truncate(cell);
            let missing = width.saturating_sub(cell.chars().count()).saturating_add(2);
            line.push_str(&cell);
            line.extend(std::iter::repeat_n(' ', missing));
        }
        line.push_str(last);
        text.push_str(line.trim_end());
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_holds_no_control_character() {
        assert_eq!(json(&"\u{1b}\u{9b}ü").unwrap(), "\"\\u001b\\u009bü\"\n");
    }

    #[test]
    fn times_are_short() {
        let cases = [
            (None, "-"),
            (Some(7), "7 ms"),
            (Some(41_230), "41.2 s"),
            (Some(61_000), "1 min 1 s"),
            (Some(3_661_000), "1 h 1 min"),
        ];
        for (ms, text) in cases {
            assert_eq!(time(ms), text);
        }
    }

    #[test]
    fn tables_are_aligned_escaped_and_truncated() {
        let rows = [vec!["A".to_owned(), "B".to_owned()], vec![escape("x\u{1b}[31m"), "2".to_owned()]];
        assert_eq!(table(&rows), "A            B\nx\\u{1b}[31m  2\n");
        assert_eq!(escape("O'Brien \"CN=a\\,b\"\n"), "O'Brien \"CN=a\\,b\"\\n");
        let long = [vec!["x".repeat(100_000), "y".repeat(100_000)]];
        assert_eq!(table(&long).chars().count(), CELL_CHARS + 1 + 2 + 100_000 + 1);
    }
}
