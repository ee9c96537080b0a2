//! A topic's config overrides and the effective values for its logs.

use std::borrow::Cow;

use crate::batch::check::TimestampType;

use crate::batch::recompress::CompressionType;
use crate::catalog::describe::ConfigSource;
use crate::catalog::keys::{ConfigKey, KEYS, Parsed, list_items, topic_key};
use crate::catalog::{BrokerConfigLevels, CatalogError};
use crate::fetch::Isolation;
use crate::{Refusal, SortedMap};

#[cfg(test)]
mod tests;

/// The topic config that hides aborted and open records from all consumers. Kafka does not have it.
pub const ISOLATION_CONFIG: &str = "isolation.level";

/// Longest value a setting may have, in characters.
const MAX_VALUE_CHARS: usize = 32_767;

/// A topic's config overrides, exactly as written. All other configs follow the broker's defaults.
///
/// `alter.rs` changes them, `row.rs` encodes them, and `describe.rs` reports them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TopicSettings {
    given: SortedMap<String, String>,
}

/// A topic's `cleanup.policy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CleanupPolicy {
    /// Whole segments are deleted by age and size.
    Delete,
    /// Only the latest record of each key must be kept.
    Compact,
    CompactAndDelete,
    /// The empty list, with which nothing is deleted.
    Never,
}

impl CleanupPolicy {
    pub fn deletes(self) -> bool {
        matches!(self, Self::Delete | Self::CompactAndDelete)
    }

    pub fn compacts(self) -> bool {
        matches!(self, Self::Compact | Self::CompactAndDelete)
    }
}

/// The effective configs of a partition's log. The fields are named after the topic configs in `keys.rs`.
#[derive(Debug, Clone, PartialEq)]
pub struct LogSettings {
    pub cleanup: CleanupPolicy,
    /// `None` means no limit.
    pub retention_ms: Option<i64>,
    /// `None` means no limit.
    pub retention_bytes: Option<i64>,
    /// `segment.bytes`, or `internal.segment.bytes` where that is given.
    pub segment_bytes: i32,
    pub segment_ms: i64,
    /// The maximum amount by which a partition rolls earlier than `segment_ms`.
    pub segment_jitter_ms: i64,
    pub segment_index_bytes: i32,
    pub index_interval_bytes: i32,
    /// The limit on a batch's size as received.
    pub max_message_bytes: i32,
    /// `compression.type`, and the level that belongs to it.
    pub compression: CompressionType,
    pub timestamp_type: TimestampType,
    pub timestamp_before_max_ms: i64,
    pub timestamp_after_max_ms: i64,
    pub delete_retention_ms: i64,
    pub min_compaction_lag_ms: i64,
    pub max_compaction_lag_ms: i64,
    /// `min.cleanable.dirty.ratio`, from 0 to 1.
    pub min_cleanable_dirty_ratio: f64,
    pub file_delete_delay_ms: i64,
}

/// By which rules new configs may remove records that the present ones keep.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StricterCleanup {
    pub older_than_ms: Option<i64>,
    pub beyond_bytes: Option<i64>,
    pub compacts: bool,
}

impl LogSettings {
    pub fn stricter_than(&self, present: &Self) -> StricterCleanup {
        let lowered = |limit: fn(&Self) -> Option<i64>| {
            let [new, old] = [self, present].map(|settings| limit(settings).filter(|_| settings.cleanup.deletes()));
            new.filter(|new| old.is_none_or(|old| *new < old))
        };
        let compacts_sooner = !present.cleanup.compacts() || self.min_compaction_lag_ms < present.min_compaction_lag_ms;
        StricterCleanup {
            older_than_ms: lowered(|settings| settings.retention_ms),
            beyond_bytes: lowered(|settings| settings.retention_bytes),
            compacts: self.cleanup.compacts() && compacts_sooner,
        }
    }
}

/// One level at which a setting has a value.
pub(super) struct Level<'a> {
    pub(super) source: ConfigSource,
    /// The setting's name at that level.
    pub(super) name: &'static str,
    /// Its text there, in that name's unit.
    pub(super) text: Cow<'a, str>,
    /// The value it gives the topic.
    pub(super) parsed: Parsed,
}

impl TopicSettings {
    /// Validates a topic's complete set of overrides. For a duplicate key, the last value wins. A null or
    /// invalid value, an unknown key, or a contradiction is INVALID_CONFIG (M-223).
    pub fn of(given: &[(String, Option<String>)], levels: &BrokerConfigLevels) -> Result<Self, CatalogError> {
        let mut settings = Self::default();
        for (name, value) in given {
            let Some(value) = value else {
                return Err(invalid(format!("Null value not supported for topic configs: {}", excerpt(name))));
            };
            settings = settings.set(name, value)?;
        }
        settings.check_consistent(levels)?;
        Ok(settings)
    }

    /// Wraps stored overrides without validation. Those that are no longer valid have no effect.
    pub(super) fn stored(given: SortedMap<String, String>) -> Self {
        Self { given }
    }

    /// Iterates over the overrides in key order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.given.iter().map(|(key, value)| (key.as_str(), value.as_str()))
    }

    /// Estimates their memory. Texts count twice, because startup holds their rows too.
    pub fn bytes(&self) -> usize {
        self.iter().map(|(key, value)| key.len().saturating_add(value.len()).saturating_add(64).saturating_mul(2)).sum()
    }

    /// Returns the override of this key.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.given.get(name).map(String::as_str)
    }

    pub(super) fn set(mut self, name: &str, value: &str) -> Result<Self, CatalogError> {
        let key = known(name)?;
        check_length(name, value)?;
        key.check
            .parse(value)
            .map_err(|why| invalid(format!("Invalid value {} for configuration {name}: {why}", excerpt(value))))?;
        self.given.insert(name.to_owned(), value.to_owned());
        Ok(self)
    }

    pub(super) fn unset(mut self, name: &str) -> Self {
        self.given.remove(name);
        self
    }

    /// Checks that the effective values do not contradict each other.
    pub(super) fn check_consistent(&self, levels: &BrokerConfigLevels) -> Result<(), CatalogError> {
        let min = self.long("min.compaction.lag.ms", levels);
        let max = self.long("max.compaction.lag.ms", levels);
        if min > max {
            return Err(invalid(format!(
                "The setting min.compaction.lag.ms ({min}) is above max.compaction.lag.ms ({max})"
            )));
        }
        Ok(())
    }

    /// Resolves each config from the topic's override, then the broker's config, then Kafka's default.
    pub fn in_effect(&self, levels: &BrokerConfigLevels) -> LogSettings {
        LogSettings {
            cleanup: self.cleanup(levels),
            retention_ms: Some(self.long("retention.ms", levels)).filter(|ms| *ms >= 0),
            retention_bytes: Some(self.long("retention.bytes", levels)).filter(|bytes| *bytes >= 0),
            segment_bytes: match self.value("internal.segment.bytes", levels) {
                Some(small) => small.int(),
                None => self.int("segment.bytes", levels),
            },
            segment_ms: self.long("segment.ms", levels),
            segment_jitter_ms: self.long("segment.jitter.ms", levels),
            segment_index_bytes: self.int("segment.index.bytes", levels),
            index_interval_bytes: self.int("index.interval.bytes", levels),
            max_message_bytes: self.int("max.message.bytes", levels),
            compression: self.compression(levels),
            timestamp_type: self.timestamp_type(levels),
            timestamp_before_max_ms: self.long("message.timestamp.before.max.ms", levels),
            timestamp_after_max_ms: self.long("message.timestamp.after.max.ms", levels),
            delete_retention_ms: self.long("delete.retention.ms", levels),
            min_compaction_lag_ms: self.long("min.compaction.lag.ms", levels),
            max_compaction_lag_ms: self.long("max.compaction.lag.ms", levels),
            min_cleanable_dirty_ratio: self.value("min.cleanable.dirty.ratio", levels).map_or(0.5, |v| v.double()),
            file_delete_delay_ms: self.long("file.delete.delay.ms", levels),
        }
    }

    /// The effective `cleanup.policy`, at a small part of the cost of all settings.
    pub fn cleanup(&self, levels: &BrokerConfigLevels) -> CleanupPolicy {
        let items = list_items(&self.text("cleanup.policy", levels));
        let has = |policy: &str| items.iter().any(|item| item == policy);
        match (has("compact"), has("delete")) {
            (true, true) => CleanupPolicy::CompactAndDelete,
            (true, false) => CleanupPolicy::Compact,
            (false, true) => CleanupPolicy::Delete,
            (false, false) => CleanupPolicy::Never,
        }
    }

    /// The effective `isolation.level`, which every Fetch looks up. `default` is the broker's.
    pub fn isolation(&self, default: Isolation) -> Isolation {
        self.get(ISOLATION_CONFIG).and_then(|name| Isolation::named(name.trim())).unwrap_or(default)
    }

    /// Every level at which the key has a valid value, the one in effect first.
    pub(super) fn levels<'a>(&'a self, key: &'static ConfigKey, levels: &'a BrokerConfigLevels) -> Vec<Level<'a>> {
        let mut found = Vec::new();
        if let Some(text) = self.given.get(key.name)
            && let Ok(parsed) = key.check.parse(text)
        {
            found.push(Level { source: ConfigSource::Topic, name: key.name, text: Cow::Borrowed(text), parsed });
        }
        for (source, given) in levels.highest_first() {
            for fallback in key.fallback {
                if let Some(text) = given.get(fallback.name)
                    && let Ok(parsed) = fallback.parse(key, text)
                {
                    found.push(Level { source, name: fallback.name, text: Cow::Borrowed(text), parsed });
                }
            }
        }
        if let Some(fallback) = key.fallback.last()
            && let Some(text) = fallback.default_text(key)
            && let Ok(parsed) = fallback.parse(key, &text)
        {
            found.push(Level { source: ConfigSource::Default, name: fallback.name, text, parsed });
        }
        found
    }

    /// Returns the effective value, or `None` for an unset key without a default.
    pub(super) fn value(&self, name: &str, levels: &BrokerConfigLevels) -> Option<Parsed> {
        let key = topic_key(name)?;
        match self.levels(key, levels).into_iter().next() {
            Some(level) => Some(level.parsed),
            None => key.check.parse(key.default?).ok(),
        }
    }

    // A name that is missing from `KEYS` reads as 0 or empty. The test of the defaults checks every field for this.

    fn long(&self, name: &str, levels: &BrokerConfigLevels) -> i64 {
        self.value(name, levels).map_or(0, |value| value.long())
    }

    fn int(&self, name: &str, levels: &BrokerConfigLevels) -> i32 {
        self.value(name, levels).map_or(0, |value| value.int())
    }

    pub(super) fn text(&self, name: &str, levels: &BrokerConfigLevels) -> String {
        self.value(name, levels).map_or_else(String::new, |value| value.text())
    }

    fn compression(&self, levels: &BrokerConfigLevels) -> CompressionType {
        match self.text("compression.type", levels).as_str() {
            "uncompressed" => CompressionType::Uncompressed,
            // Level -1 becomes `None`, which is gzip's default.
            "gzip" => CompressionType::Gzip(u32::try_from(self.int("compression.gzip.level", levels)).ok()),
            "snappy" => CompressionType::Snappy,
            "lz4" => CompressionType::Lz4,
            "zstd" => CompressionType::Zstd(self.int("compression.zstd.level", levels)),
            _ => CompressionType::AsSent,
        }
    }

    fn timestamp_type(&self, levels: &BrokerConfigLevels) -> TimestampType {
        match self.text("message.timestamp.type", levels).as_str() {
            "LogAppendTime" => TimestampType::LogAppendTime,
            _ => TimestampType::CreateTime,
        }
    }

    /// Returns the stored keys that are no longer known.
    pub fn unknown(&self) -> impl Iterator<Item = &str> {
        self.given.keys().map(String::as_str).filter(|name| topic_key(name).is_none())
    }

    /// Returns the known keys that have a value.
    pub(super) fn visible_keys(&self, levels: &BrokerConfigLevels) -> impl Iterator<Item = &'static ConfigKey> {
        KEYS.iter().filter(|key| key.default.is_some() || !self.levels(key, levels).is_empty())
    }
}

/// Looks up a key. An unknown one is INVALID_CONFIG.
pub(super) fn known(name: &str) -> Result<&'static ConfigKey, CatalogError> {
    topic_key(name).ok_or_else(|| invalid(format!("Unknown topic config name: {}", excerpt(name))))
}

/// Rejects a value that is too long.
pub(super) fn check_length(name: &str, value: &str) -> Result<(), CatalogError> {
    if value.chars().count() <= MAX_VALUE_CHARS {
        return Ok(());
    }
    let name = excerpt(name);
    Err(invalid(format!("The value of configuration {name} is longer than {MAX_VALUE_CHARS} characters")))
}

pub(super) fn invalid(message: String) -> CatalogError {
    CatalogError::new(Refusal::InvalidConfig, message)
}

/// Truncates a client's text so that an error message always fits in the response.
pub(super) fn excerpt(text: &str) -> &str {
    const SHOWN_CHARS: usize = 200;
    text.char_indices().nth(SHOWN_CHARS).and_then(|(end, _)| text.get(..end)).unwrap_or(text)
}
