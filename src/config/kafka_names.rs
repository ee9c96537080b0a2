//! Kafka's names of settings: what each property of its broker is here.

use figment::value::Value;

use super::check::plain;
use super::{Config, shares};

/// Properties that are one setting under another name, in the same unit.
pub(super) const SAME: &[(&str, &str)] = &[
    ("auto.create.topics.enable", "topics.auto_create"),
    ("compression.gzip.level", "topics.compression_gzip_level"),
    ("compression.type", "topics.compression_type"),
    ("compression.zstd.level", "topics.compression_zstd_level"),
    ("connections.max.idle.ms", "net.idle_timeout_ms"),
    ("delete.topic.enable", "topics.allow_delete"),
    ("group.initial.rebalance.delay.ms", "groups.initial_rebalance_delay_ms"),
    ("group.max.session.timeout.ms", "groups.max_session_timeout_ms"),
    ("group.max.size", "groups.max_size"),
    ("group.min.session.timeout.ms", "groups.min_session_timeout_ms"),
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

/// How a name counts beside the one of [`SAME`], which wins over all of these.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Unit {
    /// The setting's own.
    Same,
    /// Minutes, where the setting has milliseconds.
    Minutes,
    /// Hours, where the setting has milliseconds.
    Hours,
}

/// Further names of settings: older ones, and those in larger units. The last one that is given counts.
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

/// Properties that a compose file for one broker usually has, and that change nothing on a broker that is alone and keeps
/// its state in one file: they are not worth a word.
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

/// Beginnings of the same kind: the Java machine and its log, the quorum, replicas of internal topics, and what only
/// Confluent's edition reads.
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

/// Whether a property has no meaning here and needs none.
pub(super) fn is_ignored(property: &str) -> bool {
    IGNORED.contains(&property) || IGNORED_PREFIXES.iter().any(|start| property.starts_with(start))
}

/// A setting as Kafka's tools know it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Property {
    /// Kafka's name of it.
    pub name: &'static str,
    /// Its value in force.
    pub value: String,
    /// Whether somebody set it; else it is built in.
    pub set: bool,
}

impl Config {
    /// Every setting that has a name in Kafka, by that name.
    #[must_use]
    pub fn properties(&self) -> Vec<Property> {
        let (own, builtin) = (self.parts(), Self::builtin().parts());
        let one = |(name, key): &(&'static str, &'static str)| {
            let value = part(&own, key)?;
            let before = part(&builtin, key);
            // What a small container lowers is as little a setting of the user's as what is built in.
            let number = |text: &Option<String>| text.as_ref().and_then(|text| text.parse::<i64>().ok());
            let lowered = shares::is_derived(key) && value.parse().ok() < number(&before);
            let moved = !lowered && before.as_ref() != Some(&value);
            let set = self.given.contains(key) || moved;
            Some(Property { name, value, set })
        };
        SAME.iter().filter_map(one).collect()
    }

    /// The tables of settings that have such names.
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
    let value = parts.iter().find(|(own, _)| *own == table)?.1.as_ref()?;
    if name.is_empty() { Some(plain(value)) } else { value.find_ref(name).map(plain) }
}
