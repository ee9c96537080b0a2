//! Durations as people write them, on the command line and in the console.

use jiff::{Span, SpanRelativeTo};

/// Parses a duration such as `2h` or `PT2H`.
pub fn duration_ms(text: &str) -> Result<i64, String> {
    let length = text.parse::<Span>().ok().and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()).ok());
    let length =
        length.filter(|length| !length.is_negative()).and_then(|length| i64::try_from(length.as_millis()).ok());
    length.ok_or_else(|| "write a duration such as 90s, 2h, \"1d 12h\" or PT2H".to_owned())
}
