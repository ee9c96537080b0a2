//! Parsers for flag values. Each error names the expected form.

use std::time::Duration;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use oncelog_config::units::{config_value, duration_ms};

use oncelog_clock::Clock;
use oncelog_config::HostPort;

use super::reset::TopicArg;

const MAX_MS: i64 = 365 * 24 * 3_600_000;
/// A smaller number is more likely a time in seconds, an age or an offset than a time before 1974.
const EARLIEST_UNIX_MS: i64 = 100_000_000_000;

/// Parses `HOST:PORT` or `PLAINTEXT://HOST:PORT`.
pub(super) fn bootstrap(text: &str) -> Result<HostPort, String> {
    address(text, "PLAINTEXT")
}

/// Parses `HOST:PORT` or `http://HOST:PORT`.
pub(super) fn admin(text: &str) -> Result<HostPort, String> {
    address(text, "http")
}

/// Parses `HOST:PORT` with an optional scheme, which must be `allowed`.
fn address(text: &str, allowed: &str) -> Result<HostPort, String> {
    let text = text.trim();
    let address = match text.split_once("://") {
        None => text,
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case(allowed) => rest.strip_suffix('/').unwrap_or(rest),
        Some((scheme, _)) => {
            let needs = match scheme.to_ascii_uppercase().as_str() {
                "SSL" | "HTTPS" => "TLS; write HOST:PORT with --tls or --ca-file".to_owned(),
                "SASL_SSL" => "TLS and SASL; write HOST:PORT with --user, and with --tls or --ca-file".to_owned(),
                "SASL_PLAINTEXT" => "SASL; write HOST:PORT with --user".to_owned(),
                _ => format!("an unsupported protocol; write HOST:PORT or {allowed}://HOST:PORT"),
            };
            return Err(format!("{scheme}:// means {needs}"));
        }
    };
    match address.parse::<HostPort>() {
        Ok(address) if address.port > 0 => Ok(address),
        Ok(_) => Err("cannot connect to port 0".to_owned()),
        Err(why) => Err(format!("{why}; write HOST:PORT")),
    }
}

/// Parses a number of seconds, or a duration with a unit.
pub(super) fn seconds(text: &str) -> Result<Duration, String> {
    let ms = text.parse::<i64>().map(|seconds| seconds.saturating_mul(1_000)).or_else(|_| duration_ms(text));
    match ms {
        Ok(ms @ 1..=MAX_MS) => Ok(Duration::from_millis(ms.unsigned_abs())),
        Ok(_) | Err(_) => Err("write a number of seconds, 1 or more, or a duration such as 90s or 5m".to_owned()),
    }
}

/// Parses a number of milliseconds, or a duration with a unit.
pub(super) fn milliseconds(text: &str) -> Result<u64, String> {
    text.parse().or_else(|_| duration_ms(text).map(i64::unsigned_abs))
}

/// Parses a separator. A shell passes `'\t'` as two characters, and kcat takes them for a tab.
pub(super) fn separator(text: &str) -> String {
    let byte = text.strip_prefix("\\x").and_then(|digits| u8::from_str_radix(digits, 16).ok()).filter(u8::is_ascii);
    match (text, byte) {
        (_, Some(byte)) => char::from(byte).to_string(),
        ("\\t", None) => "\t".to_owned(),
        ("\\0", None) => "\0".to_owned(),
        ("\\n", None) => "\n".to_owned(),
        (_, None) => text.to_owned(),
    }
}

/// Parses `KEY=VALUE` for a topic or a group. A duration or a size may have a unit.
pub(super) fn config(text: &str) -> Result<(String, String), String> {
    let (key, value) = setting(text)?;
    let value = config_value(&key, &value)?;
    Ok((key, value))
}

/// Parses `KEY=VALUE`.
pub(super) fn setting(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or_else(|| format!("write {text}=VALUE"))?;
    Ok((key.to_owned(), value.to_owned()))
}

/// Parses `TOPIC` or `TOPIC:0,1`.
pub(super) fn topic_selection(text: &str) -> Result<TopicArg, String> {
    let (topic, partitions) = text.split_once(':').map_or((text, None), |(topic, rest)| (topic, Some(rest)));
    let number = |word: &str| word.trim().parse::<i32>().ok().filter(|number| *number >= 0);
    let partitions = partitions.map_or(Some(Vec::new()), |list| list.split(',').map(number).collect());
    match partitions {
        Some(partitions) if !topic.is_empty() => Ok(TopicArg { topic: topic.to_owned(), partitions }),
        Some(_) | None => Err("write TOPIC, or TOPIC:0,1 for some of its partitions".to_owned()),
    }
}

/// Parses a date and time, or an age such as `12h`.
pub(super) fn time_or_age(text: &str) -> Result<i64, String> {
    match duration_ms(text.trim_end_matches(" ago")) {
        Ok(age_ms) => Ok(Clock::system().now().wall_ms.saturating_sub(age_ms)),
        Err(_) => unix_ms(text).map_err(|advice| format!("{advice}, an age such as 1h")),
    }
}

/// Parses a date and time, which is UTC without a zone, or Unix milliseconds as JSON output has them.
pub(super) fn unix_ms(text: &str) -> Result<i64, String> {
    if let Ok(unix_ms @ EARLIEST_UNIX_MS..) = text.parse() {
        return Ok(unix_ms);
    }
    let utc = |_| text.parse::<DateTime>().and_then(|time| TimeZone::UTC.to_timestamp(time));
    let time = text.parse::<Timestamp>().or_else(utc);
    let time = time.map_err(|_| "write a time such as 2026-12-24T18:00:00Z or 2026-12-24T18:00:00+01:00")?;
    Ok(time.as_millisecond())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_may_be_in_unix_milliseconds_but_not_in_seconds() {
        for (text, expected) in [
            ("1700000000000", Some(1_700_000_000_000)),
            ("2023-11-14T22:13:20Z", Some(1_700_000_000_000)),
            ("1700000000", None),
        ] {
            assert_eq!(time_or_age(text).ok(), expected, "{text}");
        }
    }
}
