//! Durations and sizes as people write them: in settings, on the command line and in the console.

use jiff::{Span, SpanRelativeTo};

/// Parses a duration such as `2h` or `PT2H`.
pub fn duration_ms(text: &str) -> Result<i64, String> {
    let span = text.to_ascii_lowercase().parse::<Span>().ok().filter(|_| !may_mean_months(text));
    let length = span.and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()).ok());
    let length =
        length.filter(|length| !length.is_negative()).and_then(|length| i64::try_from(length.as_millis()).ok());
    length.ok_or_else(|| "write a duration such as 90s, 2h, \"1d 12h\" or PT2H".to_owned())
}

/// A retention of three minutes in place of three months would delete the records. In ISO 8601, a `T` tells them apart.
fn may_mean_months(text: &str) -> bool {
    let has_time_part = text.starts_with(['P', 'p']) && text.contains(['T', 't']);
    !has_time_part && text.split(|c: char| !c.is_alphabetic()).any(|unit| unit == "M")
}

/// Parses a number of bytes, or a size such as `10MB` or `1.5GiB`. A bare `M` is refused, because tools disagree about it.
pub fn size_bytes(text: &str) -> Option<i64> {
    let text = text.trim().to_ascii_lowercase();
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let units = [("", "b"), ("kib", "kb"), ("mib", "mb"), ("gib", "gb"), ("tib", "tb")];
    let (power, (binary, _)) = (0..).zip(units).find(|(_, (binary, decimal))| unit == *binary || unit == *decimal)?;
    let unit_bytes = if unit == binary { 1_024_i128 } else { 1_000 }.pow(power);
    // Without a unit, a point could separate thousands.
    let (whole, fraction) = number.trim().split_once('.').filter(|_| power > 0).unwrap_or((number.trim(), ""));
    let digits: i128 = format!("{whole}{fraction}").parse().ok()?;
    let scale = 10_i128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    i64::try_from(digits.checked_mul(unit_bytes)? / scale).ok()
}

/// Parses bytes per second, such as `10MiB` or `5 MB/s`.
pub fn byte_rate(text: &str) -> Option<u64> {
    u64::try_from(size_bytes(text.trim().trim_end_matches("/s"))?).ok()
}

/// Parses a quantity with a unit, for a setting that counts in `unit`. It must be a whole number of those.
pub(super) fn in_unit(unit: &str, text: &str) -> Option<i64> {
    let unit_ms = match unit {
        "milliseconds" => 1,
        "seconds" => 1_000,
        "minutes" => 60_000,
        _ if unit.starts_with("bytes") => return size_bytes(text),
        _ => return None,
    };
    duration_ms(text).ok().filter(|ms| ms % unit_ms == 0).map(|ms| ms / unit_ms)
}

/// Converts the value of a topic's or a group's config to Kafka's form, such as `7d` or `forever` to milliseconds.
/// The end of the key tells the unit, and other values stay as they are.
pub fn config_value(key: &str, written: &str) -> Result<String, String> {
    let is_retention = key.starts_with("retention.");
    let wrong = |such_as, unlimited| {
        let unlimited = if is_retention { unlimited } else { "" };
        format!("{key} is {written:?}: write a number, or a value such as {such_as}{unlimited}")
    };
    let number = match (key.rsplit('.').next(), written.trim().to_ascii_lowercase().as_str()) {
        (Some("ms"), "forever") | (Some("bytes"), "any") if is_retention => -1,
        (Some("ms"), _) if may_mean_months(written) => return Err(wrong("3m for minutes, or 90d", ", or forever")),
        (Some("ms"), time) => {
            time.parse().or_else(|_| duration_ms(time)).map_err(|_| wrong("7d or 12h", ", or forever"))?
        }
        (Some("bytes"), size) => size_bytes(size).ok_or_else(|| wrong("512MiB or 1GiB", ", or any"))?,
        _ => return Ok(written.to_owned()),
    };
    Ok(number.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantities_are_converted_to_the_unit_of_their_setting() {
        for (unit, text, number) in [
            ("bytes", "1.5GiB", Some(3 << 29)),
            ("bytes", "10 MB", Some(10_000_000)),
            ("bytes", "-1", Some(-1)),
            ("bytes", "1.000", None),
            ("bytes", "1G", None),
            ("bytes", "9999999999TiB", None),
            ("milliseconds", "30d", Some(2_592_000_000)),
            ("milliseconds", "1 month", None),
            ("milliseconds", "3M", None),
            ("milliseconds", "PT3M", Some(180_000)),
            ("minutes", "2h", Some(120)),
            ("minutes", "90s", None),
            ("partitions", "1kb", None),
        ] {
            assert_eq!(in_unit(unit, text), number, "{text} in {unit}");
        }
    }
}
