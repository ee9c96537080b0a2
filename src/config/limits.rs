//! Limits that one another must leave room for, and which of them gives way.

use std::collections::BTreeMap;

use figment::Figment;
use figment::providers::Serialized;

use super::ConfigError;
use super::check::whole;
use super::settings::{Accepts, find};
use super::sources::{Entry, Origin};

/// The larger one, the smaller one, and the room that is left between them where the larger one rises by itself. One that
/// rises may have the next one rise.
const PAIRS: &[(&str, &str, i64)] = &[
    ("net.max_request_bytes", "topics.max_message_bytes", 1 << 20),
    ("net.request_memory_bytes", "net.max_request_bytes", 0),
    ("groups.max_session_timeout_ms", "groups.min_session_timeout_ms", 0),
];

/// The values with those moved that nobody set and that are in the way of one that somebody set. Kafka starts with any
/// two of its own, so of these the smaller one is lowered.
///
/// # Errors
/// Two that were set and contradict each other.
pub(super) fn reconcile(
    mut values: Figment,
    winners: &BTreeMap<String, Entry>,
    notes: &mut Vec<String>,
) -> Result<Figment, ConfigError> {
    for (upper, lower, room) in PAIRS {
        let number = |key: &str| values.find_value(key).ok().and_then(|value| whole(&value));
        let (Some(high), Some(low)) = (number(upper), number(lower)) else { continue };
        if high >= low {
            continue;
        }
        let (above, below) = (winners.get(*upper), winners.get(*lower));
        let (key, number) = match (above, below) {
            (None, _) => (upper, low.saturating_add(i128::from(*room)).min(maximum(upper))),
            (Some(_), None) => (lower, high),
            (Some(above), Some(below)) => {
                let said = format!("{upper} is {high} ({}), less than {lower}, {low} ({})", above.origin, below.origin);
                if !is_kafkas(above) && !is_kafkas(below) {
                    return Err(ConfigError(format!("{said}: write {low} or more, or lower the other")));
                }
                notes.push(format!("{said}: {high} is used for both"));
                (lower, high)
            }
        };
        let number = i64::try_from(number).unwrap_or(i64::MAX);
        values = values.merge(Serialized::default(key, number));
    }
    Ok(values)
}

fn is_kafkas(entry: &Entry) -> bool {
    matches!(&entry.origin, Origin::Env(name) if name.starts_with("KAFKA_"))
}

fn maximum(key: &str) -> i128 {
    match find(key).map(|setting| setting.accepts) {
        Some(Accepts::Number { max, .. }) => i128::from(max),
        _ => i128::from(i64::MAX),
    }
}
