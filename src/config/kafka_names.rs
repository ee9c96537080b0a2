//! Maps Kafka's broker properties to oncelog's settings.

use figment::value::Value;

use super::check::plain;
use super::{Config, shares};

/// The properties that equal a setting, in the same unit.
pub(super) const SAME: &[(&str, &str)] = &[
    ("auto.create.topics.enable", "topics.auto_create"),
    ("compression.gzip.level", "topics.compression_gzip_level"),
    ("compression.type", "topics.compression_type"),
    ("compression.zstd.level", "topics.compression_zstd_level"),
    ("connections.max.idle.ms", "net.idle_timeout_ms"),
    ("delete.topic.enable", "topics.allow_delete"),
    ("group.consumer.heartbeat.interval.ms", "groups.consumer_heartbeat_interval_ms"),
    ("group.consumer.session.timeout.ms", "groups.consumer_session_timeout_ms"),
    ("group.initial.rebalance.delay.ms", "groups.initial_rebalance_delay_ms"),
    ("group.max.session.timeout.ms", "groups.max_session_timeout_ms"),
    ("group.max.size", "groups.max_size"),
    ("group.min.session.timeout.ms", "groups.min_session_timeout_ms"),
    ("log.cleaner.backoff.ms", "topics.compaction_check_interval_ms"),
    ("log.cleaner.delete.retention.ms", "topics.delete_retention_ms"),
    ("log.cleaner.max.compaction.lag.ms", "topics.max_compaction_lag_ms"),
    ("log.cleaner.min.cleanable.ratio", "topics.min_cleanable_dirty_ratio"),
    ("log.cleaner.min.compaction.lag.ms", "topics.min_compaction_lag_ms"),
    ("log.cleanup.policy", "topics.cleanup_policy"),
    ("log.dirs", "data_dir"),
    ("log.index.interval.bytes", "topics.index_interval_bytes"),
    ("log.index.size.max.bytes", "topics.segment_index_bytes"),
    ("log.message.timestamp.after.max.ms", "topics.message_timestamp_after_max_ms"),
    ("log.message.timestamp.before.max.ms", "topics.message_timestamp_before_max_ms"),
    ("log.message.timestamp.type", "topics.message_timestamp_type"),
    ("log.retention.bytes", "topics.retention_bytes"),
    ("log.retention.check.interval.ms", "topics.retention_check_interval_ms"),
    ("log.retention.ms", "topics.retention_ms"),
    ("log.roll.jitter.ms", "topics.segment_jitter_ms"),
    ("log.roll.ms", "topics.segment_ms"),
    ("log.segment.bytes", "topics.segment_bytes"),
    ("max.connections", "net.max_connections"),
    ("message.max.bytes", "topics.max_message_bytes"),
    ("num.partitions", "topics.default_partitions"),
    ("offset.metadata.max.bytes", "groups.offset_metadata_max_bytes"),
    ("offsets.retention.check.interval.ms", "groups.offsets_retention_check_interval_ms"),
    ("offsets.retention.minutes", "groups.offsets_retention_minutes"),
    ("producer.id.expiration.ms", "producers.id_expiration_ms"),
    ("queued.max.request.bytes", "net.request_memory_bytes"),
    ("socket.request.max.bytes", "net.max_request_bytes"),
    ("transaction.max.timeout.ms", "transactions.max_timeout_ms"),
    ("transactional.id.expiration.ms", "transactions.id_expiration_ms"),
];

/// The unit of an alias. Minutes and hours are converted to milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Unit {
    /// The unit of the setting.
    Same,
    Minutes,
    Hours,
}

/// Older names and names with larger units. A later row overrides an earlier one, and [`SAME`] overrides them all.
pub(super) const ALIASES: &[(&str, &str, Unit)] = &[
    ("create.topics", "create_topics", Unit::Same),
    ("log.dir", "data_dir", Unit::Same),
    ("log.message.timestamp.difference.max.ms", "topics.message_timestamp_after_max_ms", Unit::Same),
    ("log.message.timestamp.difference.max.ms", "topics.message_timestamp_before_max_ms", Unit::Same),
    ("log.retention.hours", "topics.retention_ms", Unit::Hours),
    ("log.retention.minutes", "topics.retention_ms", Unit::Minutes),
    ("log.roll.hours", "topics.segment_ms", Unit::Hours),
    ("log.roll.jitter.hours", "topics.segment_jitter_ms", Unit::Hours),
];

/// Properties that are ignored without a warning. They are common in compose files and mean nothing on a single broker.
const IGNORED: &[&str] = &[
    "advertised.host.name",
    "advertised.port",
    "auto.leader.rebalance.enable",
    "broker.id",
    "broker.id.generation.enable",
    "cluster.id",
    "create.topics.separator",
    "default.replication.factor",
    "enable.kraft",
    "inter.broker.protocol.version",
    "kraft.cluster.id",
    "log.cleaner.enable",
    "metric.reporters",
    "min.insync.replicas",
    "node.id",
    "process.roles",
    "schema.registry.url",
    "unclean.leader.election.enable",
    "version",
];

/// Prefixes that are ignored without a warning: JVM and logging options, the quorum, internal topics and Confluent's
/// extensions.
const IGNORED_PREFIXES: &[&str] = &[
    "confluent.",
    "controller.quorum.",
    "gc.log.",
    "heap.",
    "jmx.",
    "jvm.",
    "log4j.",
    "offsets.topic.",
    "opts",
    "share.coordinator.state.topic.",
    "tools.log4j.",
    "transaction.state.log.",
    "volumes.dir",
    "zookeeper.",
];

/// Whether a property is ignored without a warning.
pub(super) fn is_ignored(property: &str) -> bool {
    IGNORED.contains(&property) || IGNORED_PREFIXES.iter().any(|start| property.starts_with(start))
}

/// A setting's effective value under its Kafka name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Property {
    pub name: &'static str,
    pub value: String,
    /// Whether the value was configured rather than built in.
    pub set: bool,
}

impl Config {
    /// Returns the settings that DescribeConfigs reports.
    pub fn properties(&self) -> Vec<Property> {
        let (current, builtin) = (self.parts(), Self::builtin().parts());
        let one = |(name, key): &(&'static str, &'static str)| {
            let value = part(&current, key)?;
            let before = part(&builtin, key);
            // A default that was lowered to fit the available memory still counts as a default.
            let number = |text: &Option<String>| text.as_ref().and_then(|text| text.parse::<i64>().ok());
            let lowered = shares::is_derived(key) && value.parse().ok() < number(&before);
            let moved = !lowered && before.as_ref() != Some(&value);
            let set = self.given.contains(key) || moved;
            Some(Property { name, value, set })
        };
        SAME.iter().filter_map(one).collect()
    }

    /// Serializes the sections that [`SAME`] refers to.
    fn parts(&self) -> [(&'static str, Option<Value>); 6] {
        [
            ("data_dir", Value::serialize(&self.data_dir).ok()),
            ("groups", Value::serialize(&self.groups).ok()),
            ("net", Value::serialize(&self.net).ok()),
            ("producers", Value::serialize(&self.producers).ok()),
            ("topics", Value::serialize(&self.topics).ok()),
            ("transactions", Value::serialize(&self.transactions).ok()),
        ]
    }
}

fn part(parts: &[(&str, Option<Value>)], key: &str) -> Option<String> {
    let (table, name) = key.split_once('.').unwrap_or((key, ""));
    let value = parts.iter().find(|(section, _)| *section == table)?.1.as_ref()?;
    if name.is_empty() { Some(plain(value)) } else { value.find_ref(name).map(plain) }
}
