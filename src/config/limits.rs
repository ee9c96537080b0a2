//! Keeps limits that depend on each other consistent.

use super::sources::ValueOrigin;
use super::table::range;
use super::values::Values;
use super::{ConfigError, Net};

/// Each row has an upper limit, a lower limit, and the margin to add when the upper one is raised automatically. The
/// order matters, because raising one limit can raise the next.
const PAIRS: &[(&str, &str, i64)] = &[
    ("net.max_request_bytes", "topics.max_message_bytes", 1 << 20),
    ("net.request_memory_bytes", "net.max_request_bytes", 0),
    ("groups.max_session_timeout_ms", "groups.min_session_timeout_ms", 0),
];

impl Net {
    /// For how long an idle client saves up its quota. The newest of Kafka's windows has only just begun.
    pub fn quota_burst_ms(&self) -> i64 {
        (self.quota_windows - 1).max(1) * self.quota_window_seconds * 1_000
    }
}

/// Resolves each conflict by moving the limit that the user did not set.
///
/// If the user set both, that is an error. The exception is a value from a `KAFKA_…` variable: Kafka accepts any
/// combination, so the lower limit is reduced instead.
pub(super) fn reconcile(values: &mut Values, notes: &mut Vec<String>) -> Result<(), ConfigError> {
    for (upper, lower, margin) in PAIRS {
        let high: i64 = values.get(upper)?;
        let low: i64 = values.get(lower)?;
        if high >= low {
            continue;
        }
        let (key, number) = match (values.given(upper), values.given(lower)) {
            (None, _) => (upper, low.saturating_add(*margin).min(*range(upper).end())),
            (Some(_), None) => (lower, high),
            (Some(above), Some(below)) => {
                let conflict =
                    format!("{upper} is {high} ({}), less than {lower}, {low} ({})", above.origin, below.origin);
                if !above.origin.is_kafka_property() && !below.origin.is_kafka_property() {
                    return Err(ConfigError(format!("{conflict}: write {low} or more, or lower the other")));
                }
                notes.push(format!("{conflict}: {high} is used for both"));
                (lower, high)
            }
        };
        values.adjust(key, number, ValueOrigin::Default);
    }
    Ok(())
}
