//! Suggests corrections for misspelled names.

use strsim::levenshtein;

use super::settings::SETTINGS;

/// The quantity that a name's unit suffix measures.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Quantity {
    Time,
    Size,
}

const TIMES: &[&str] = &[
    "ms",
    "msec",
    "msecs",
    "millis",
    "milliseconds",
    "s",
    "sec",
    "secs",
    "second",
    "seconds",
    "min",
    "mins",
    "minute",
    "minutes",
    "h",
    "hour",
    "hours",
    "d",
    "day",
    "days",
    "week",
    "weeks",
];
const SIZES: &[&str] = &["byte", "bytes", "kb", "kib", "mb", "mib", "gb", "gib"];

/// Splits the unit suffix off a name.
fn measured(name: &str) -> (&str, Option<Quantity>) {
    match name.rsplit_once(['_', '.']) {
        Some((stem, unit)) if TIMES.contains(&unit) => (stem, Some(Quantity::Time)),
        Some((stem, unit)) if SIZES.contains(&unit) => (stem, Some(Quantity::Size)),
        Some(_) | None => (name, None),
    }
}

/// Returns the closest setting, if it is close enough. If `wrong` ends in a unit, only settings of the same quantity
/// qualify, so a size is never suggested for a time.
pub(super) fn setting(wrong: &str) -> Option<&'static str> {
    let wrong = wrong.to_lowercase();
    let (stem, quantity) = measured(&wrong);
    let keys = SETTINGS.iter().map(|setting| setting.key);
    let is_alike = |key: &&str| matches!(measured(key), (_, other) if quantity.is_none() || other == quantity);
    let keys = keys.filter(is_alike).collect::<Vec<_>>();
    let distance = |key: &str| {
        let without_unit = levenshtein(stem, measured(key).0);
        if quantity.is_some() { without_unit } else { without_unit.min(levenshtein(&wrong, key)) }
    };
    // On a tie, the earlier row of `SETTINGS` wins.
    let nearest = keys.iter().map(|key| (distance(key), *key)).min_by_key(|(distance, _)| *distance);
    if let Some((_, key)) = nearest.filter(|(distance, _)| *distance <= (stem.len() / 4).max(2)) {
        return Some(key);
    }
    // The name may be right but in the wrong section. It is suggested only if it is unambiguous.
    let last = |name: &str| name.rsplit('.').next().unwrap_or_default().to_owned();
    let mut moved = keys.into_iter().filter(|key| last(measured(key).0) == last(stem));
    let first = moved.next()?;
    moved.all(|other| measured(other).0 == measured(first).0).then_some(first)
}

/// Returns the unit of `meant` if `wrong` has a different one, because the user must then convert the value too.
pub(super) fn unit(wrong: &str, meant: &str) -> Option<&'static str> {
    let end = |name: &str| name.rsplit(['_', '.']).next().unwrap_or_default().to_lowercase();
    let unit = match end(meant).as_str() {
        "ms" => "milliseconds",
        "minutes" => "minutes",
        "bytes" => "bytes",
        _ => return None,
    };
    (end(wrong) != end(meant)).then_some(unit)
}

/// Returns the built-in listener name that is one or two edits away from `wrong`.
pub(super) fn listener(wrong: &str) -> Option<&'static str> {
    let nearest = ["external", "internal"].into_iter().map(|name| (levenshtein(wrong, name), name)).min();
    nearest.filter(|(distance, _)| (1..=2).contains(distance)).map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distances() {
        for (a, b, want) in [("", "", 0), ("abc", "", 3), ("", "ab", 2), ("kitten", "sitting", 3), ("ab", "ba", 2)] {
            assert_eq!(levenshtein(a, b), want, "{a} {b}");
        }
    }

    #[test]
    fn listeners() {
        for (wrong, want) in [
            ("extrenal", Some("external")),
            ("intern4l", Some("internal")),
            ("internal", None),
            ("external", None),
            ("lan", None),
        ] {
            assert_eq!(listener(wrong), want, "{wrong}");
        }
    }

    #[test]
    fn suggestions() {
        for (wrong, want) in [
            ("topics.auto_craete", Some("topics.auto_create")),
            ("durabilty", Some("durability")),
            ("default_partitions", Some("topics.default_partitions")),
            ("transaction.max_timeout_ms", Some("transactions.max_timeout_ms")),
            ("id_expiration_ms", None),
            ("topics.retention", Some("topics.retention_ms")),
            ("topics.retention_hours", Some("topics.retention_ms")),
            ("topics.retention_minutes", Some("topics.retention_ms")),
            ("topics.retenton_days", Some("topics.retention_ms")),
            ("topics.retention_mb", Some("topics.retention_bytes")),
            ("topics.segment_hours", Some("topics.segment_ms")),
            ("retention_hours", Some("topics.retention_ms")),
            ("log.retention.hours", Some("topics.retention_ms")),
            ("groups.offsets_retention_hours", Some("groups.offsets_retention_minutes")),
            ("topics.max_message_ms", None),
            ("something_else_altogether", None),
        ] {
            assert_eq!(setting(wrong), want, "{wrong}");
        }
    }
}
