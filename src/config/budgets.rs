//! Derives the default budgets and count limits from the available memory.

use super::ConfigError;
use super::memory::AvailableMemory;
use super::sources::ValueOrigin;
use super::table::range;
use super::values::Values;

const LIMIT_KEY: &str = "memory.limit_bytes";

/// The cap on each default, in 64ths of the memory limit. Even with one request and one response of the maximum size,
/// enough memory remains for the process, its socket buffers and the page cache.
const SHARES: &[(&str, i64)] = &[
    ("net.request_memory_bytes", 8),
    ("net.max_request_bytes", 24),
    ("memory.decoding_bytes", 4),
    ("memory.answer_bytes", 8),
    ("memory.unpacking_bytes", 8),
    ("memory.session_bytes", 2),
    ("memory.compaction_bytes", 4),
    ("memory.state_bytes", 24),
];

/// The count limits, each with the bytes of memory that allow one item. At the limit, connections use a quarter of the
/// memory, including kernel buffers. Ids of ordinary length use less than half.
const COUNTS: &[(&str, i64)] = &[
    ("net.max_connections", 64 << 10),
    ("groups.max_groups", 4 << 10),
    ("transactions.max_ids", 2 << 10),
    ("producers.max_ids", 1 << 10),
];

/// Whether a setting's default depends on the available memory.
pub(super) fn is_derived(key: &str) -> bool {
    SHARES.iter().chain(COUNTS).any(|(share, _)| *share == key)
}

/// Lowers the defaults that exceed their share of the memory. Nothing changes if the available memory is unknown.
pub(super) fn derive(
    values: &mut Values,
    available: Option<AvailableMemory>,
    notes: &mut Vec<String>,
) -> Result<(), ConfigError> {
    let total = match (values.get::<i64>(LIMIT_KEY)?, available) {
        (0, None) => return Ok(()),
        (0, Some(available)) => {
            values.adjust(LIMIT_KEY, available.bytes, ValueOrigin::Detected(available.source));
            available.bytes
        }
        (set, Some(available)) if set > available.bytes => {
            let has = available.bytes;
            let source = available.source.name();
            notes.push(format!(
                "{LIMIT_KEY} is {set}, more than this {source} has, {has}: the system may kill the process"
            ));
            set
        }
        (set, _) => set,
    };
    let shares = SHARES.iter().map(|(key, part)| (*key, (total / 64).saturating_mul(*part)));
    for (key, share) in shares.chain(COUNTS.iter().map(|(key, bytes)| (*key, total / bytes))) {
        let share = share.max(*range(key).start());
        if values.given(key).is_none() && values.get::<i64>(key)? > share {
            values.adjust(key, share, ValueOrigin::Share);
        }
    }
    let message: i64 = values.get("topics.max_message_bytes")?;
    let request: i64 = values.get("net.max_request_bytes")?;
    if message > request {
        notes.push(format!(
            "topics.max_message_bytes is {message}, but a request may have {request} bytes, because {LIMIT_KEY} is \
             {total}: give the broker more memory, or set net.max_request_bytes"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
