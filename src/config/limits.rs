//! Keeps limits that depend on each other consistent.

use std::collections::BTreeMap;

use figment::Figment;
use figment::providers::Serialized;

use super::ConfigError;
use super::check::whole;
use super::settings::{Accepts, find};
use super::sources::{Entry, Origin};

/// Each row has an upper limit, a lower limit, and the margin to add when the upper one is raised automatically. The
/// order matters, because raising one limit can raise the next.
const PAIRS: &[(&str, &str, i64)] = &[
    ("net.max_request_bytes", "topics.max_message_bytes", 1 << 20),
    ("net.request_memory_bytes", "net.max_request_bytes", 0),
    ("groups.max_session_timeout_ms", "groups.min_session_timeout_ms", 0),
];

/// Resolves each conflict by moving the limit that the user did not set.
///
/// If the user set both, that is an error. The exception is a value from a `KAFKA_…` variable: Kafka accepts any
/// combination, so the lower limit is reduced instead.
pub(super) fn reconcile(
    mut values: Figment,
    winners: &BTreeMap<String, Entry>,
    notes: &mut Vec<String>,
) -> Result<Figment, ConfigError> {
    for (upper, lower, margin) in PAIRS {
        let number = |key: &str| values.find_value(key).ok().and_then(|value| whole(&value));
        let (Some(high), Some(low)) = (number(upper), number(lower)) else { continue };
        if high >= low {
            continue;
        }
        let (above, below) = (winners.get(*upper), winners.get(*lower));
        let (key, number) = match (above, below) {
            (None, _) => (upper, low.saturating_add(i128::from(*margin)).min(maximum(upper))),
            (Some(_), None) => (lower, high),
            (Some(above), Some(below)) => {
                let conflict =
                    format!("{upper} is {high} ({}), less than {lower}, {low} ({})", above.origin, below.origin);
                if !is_kafkas(above) && !is_kafkas(below) {
                    return Err(ConfigError(format!("{conflict}: write {low} or more, or lower the other")));
                }
                notes.push(format!("{conflict}: {high} is used for both"));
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
