//! What everything that grows with its use may take of the memory there is.

use std::collections::BTreeMap;

use figment::Figment;
use figment::providers::Serialized;

use super::check::whole;
use super::memory::AvailableMemory;
use super::settings::{Accepts, find};
use super::sources::{Entry, Origin};

/// The setting of the whole.
const LIMIT_KEY: &str = "memory.limit_bytes";

/// Settings that nobody set are no more than so many 64ths of the whole. Together with one request and one answer of the
/// largest size these leave room for the process itself, for what sockets hold and for the page cache.
const SHARES: &[(&str, i64)] = &[
    ("net.request_memory_bytes", 8),
    ("net.max_request_bytes", 24),
    ("memory.decoding_bytes", 4),
    ("memory.answer_bytes", 8),
    ("memory.unpacking_bytes", 8),
    ("memory.session_bytes", 2),
];

/// Limits on a number of things, and the bytes of the whole that allow for one more. Connections, with their buffers and
/// what the kernel keeps for them, take a quarter of the memory when all are open. Ids of ordinary length take less than half.
const COUNTS: &[(&str, i64)] = &[
    ("net.max_connections", 64 << 10),
    ("groups.max_groups", 4 << 10),
    ("transactions.max_ids", 2 << 10),
    ("producers.max_ids", 1 << 10),
];

/// Whether a setting is derived from the memory there is where nobody sets it.
pub(super) fn is_derived(key: &str) -> bool {
    SHARES.iter().chain(COUNTS).any(|(share, _)| *share == key)
}

/// The values with those lowered that nobody set and that the memory does not allow, and who says so. Where it is not
/// known how much there is, nothing changes.
pub(super) fn derive(
    mut values: Figment,
    (winners, available): (&BTreeMap<String, Entry>, Option<AvailableMemory>),
    notes: &mut Vec<String>,
) -> (Figment, BTreeMap<&'static str, Origin>) {
    let mut derived = BTreeMap::new();
    let number = |values: &Figment, key: &str| {
        values.find_value(key).ok().and_then(|value| i64::try_from(whole(&value)?).ok()).unwrap_or(0)
    };
    let total = match (number(&values, LIMIT_KEY), available) {
        (0, None) => return (values, derived),
        (0, Some(available)) => {
            values = values.merge(Serialized::default(LIMIT_KEY, available.bytes));
            derived.insert(LIMIT_KEY, Origin::Detected(available.source));
            available.bytes
        }
        (set, Some(available)) if set > available.bytes => {
            let (has, who) = (available.bytes, available.source.name());
            notes
                .push(format!("{LIMIT_KEY} is {set}, more than this {who} has, {has}: the system may end the process"));
            set
        }
        (set, _) => set,
    };
    let shares = SHARES.iter().map(|(key, part)| (*key, (total / 64).saturating_mul(*part)));
    for (key, share) in shares.chain(COUNTS.iter().map(|(key, bytes)| (*key, total / bytes))) {
        let share = share.max(minimum(key));
        if !winners.contains_key(key) && number(&values, key) > share {
            values = values.merge(Serialized::default(key, share));
            derived.insert(key, Origin::Share);
        }
    }
    let (message, request) = (number(&values, "topics.max_message_bytes"), number(&values, "net.max_request_bytes"));
    if message > request {
        notes.push(format!(
            "topics.max_message_bytes is {message}, but a request may have {request} bytes, for {LIMIT_KEY} is {total}: \
             give the broker more memory, or set net.max_request_bytes"
        ));
    }
    (values, derived)
}

fn minimum(key: &str) -> i64 {
    match find(key).map(|setting| setting.accepts) {
        Some(Accepts::Number { min, .. }) => min,
        _ => 0,
    }
}

#[cfg(test)]
mod tests;
