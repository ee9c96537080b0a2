//! Maps Kafka's broker properties to oncelog's settings.

use figment::value::Value;

use oncelog_engine::SortedMap;
use oncelog_engine::catalog::BrokerConfigLevels;

use super::accepts::plain;
use super::settings::SETTINGS;
use super::{Config, IsolationLevel, budgets};

/// Returns the properties that equal a setting, each with its key, sorted by property.
pub(super) fn properties() -> SortedMap<&'static str, &'static str> {
    SETTINGS.iter().filter_map(|setting| Some((setting.property?, setting.key))).collect()
}

/// The unit of an alias. Minutes and hours are converted to milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Unit {
    /// The unit of the setting.
    Same,
    Minutes,
    Hours,
}

/// Older names and names with larger units. A later row overrides an earlier one, and a setting's own property
/// overrides them all.
pub(super) const ALIASES: &[(&str, &str, Unit)] = &[
    ("create.topics", "create_topics", Unit::Same),
    ("log.cleaner.dedupe.buffer.size", "memory.compaction_bytes", Unit::Same),
    ("log.cleaner.io.max.bytes.per.second", "topics.compaction_bytes_per_second", Unit::Same),
    ("log.dir", "data_dir", Unit::Same),
    ("log.message.timestamp.difference.max.ms", "topics.message_timestamp_after_max_ms", Unit::Same),
    ("log.message.timestamp.difference.max.ms", "topics.message_timestamp_before_max_ms", Unit::Same),
    ("log.retention.hours", "topics.retention_ms", Unit::Hours),
    ("log.retention.minutes", "topics.retention_ms", Unit::Minutes),
    ("log.roll.hours", "topics.segment_ms", Unit::Hours),
    ("log.roll.jitter.hours", "topics.segment_jitter_ms", Unit::Hours),
    ("max.connections.per.ip", "net.max_connections_per_ip", Unit::Same),
    ("max.connections.per.ip.overrides", "net.max_connections_by_ip", Unit::Same),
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
    "group.share.assignors",
    "inter.broker.protocol.version",
    "kraft.cluster.id",
    // The value `false` gets a warning of its own.
    "log.cleaner.enable",
    "metric.reporters",
    "min.insync.replicas",
    "node.id",
    "process.roles",
    "schema.registry.url",
    // A transaction is aborted at its deadline, which is as early as any interval could ask for.
    "transaction.abort.timed.out.transaction.cleanup.interval.ms",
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

/// Whether a property gives the value of one setting.
pub(super) fn is_setting(property: &str) -> bool {
    SETTINGS.iter().any(|setting| setting.property == Some(property))
        || ALIASES.iter().any(|(name, ..)| *name == property)
}

pub(super) fn is_known(property: &str) -> bool {
    is_setting(property) || is_ignored(property)
}

/// Whether a property is ignored without a warning.
fn is_ignored(property: &str) -> bool {
    IGNORED.contains(&property) || IGNORED_PREFIXES.iter().any(|start| property.starts_with(start))
}

/// A setting's effective value under its Kafka name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KafkaProperty {
    pub name: &'static str,
    pub value: String,
    /// Whether the value was configured rather than built in.
    pub set: bool,
}

fn text(value: &Value) -> String {
    value.as_array().map_or_else(|| plain(value), |items| items.iter().map(plain).collect::<Vec<_>>().join(","))
}

impl Config {
    /// Returns the settings that DescribeConfigs reports.
    pub fn properties(&self) -> Vec<KafkaProperty> {
        let builtin = Self::builtin();
        let one = |(name, key): (&'static str, &'static str)| {
            let value = text(&self.property(name)?);
            let before = text(&builtin.property(name)?);
            // A default that was lowered to fit the available memory still counts as a default.
            let is_lower = matches!((value.parse::<i64>(), before.parse::<i64>()), (Ok(now), Ok(then)) if now < then);
            let lowered = is_lower && budgets::is_derived(key);
            let set = self.given.contains(key) || (!lowered && before != value);
            Some(KafkaProperty { name, value, set })
        };
        properties().into_iter().filter_map(one).collect()
    }

    /// Returns the broker's settings under Kafka's names. Only explicit settings are reported as set, because tools
    /// copy those.
    pub fn broker_levels(&self) -> BrokerConfigLevels {
        let set = self.properties().into_iter().filter(|property| property.set || property.name == "log.dirs");
        let mut configured: SortedMap<_, _> = set.map(|property| (property.name.to_owned(), property.value)).collect();
        // Kafka has no such property, so no variable sets it, and it is reported only if it has an effect.
        if self.topics.isolation_level == IsolationLevel::ReadCommitted {
            configured.insert("log.isolation.level".to_owned(), self.topics.isolation_level.as_str().to_owned());
        }
        BrokerConfigLevels { configured, ..BrokerConfigLevels::default() }
    }
}
