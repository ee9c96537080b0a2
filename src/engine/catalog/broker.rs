//! The broker configs: defaults for topics, and the other values that DescribeConfigs reports.

use std::borrow::Cow;

use crate::SortedMap;
use crate::catalog::describe::{ConfigSource, ConfigType};
use crate::catalog::keys::{ConfigKey, Fallback, KEYS, Parsed};
use crate::catalog::names::NameCase;

/// The broker's defaults for topics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicDefaults {
    /// `num.partitions`.
    pub partitions: i32,
    /// The id of this broker (M-203).
    pub node_id: i32,
    pub replication: ReplicationPolicy,
    pub levels: BrokerConfigLevels,
    pub case: NameCase,
    /// `transactions.history`.
    pub has_history: bool,
}

/// How a replication factor above 1 is handled (M-230).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplicationPolicy {
    /// The request fails with INVALID_REPLICATION_FACTOR, as in Kafka.
    Refuse,
    /// The topic gets one replica, and the response reports that.
    Clamp,
    /// All members of the cluster count as replicas of everything, so any factor is accepted.
    Cluster,
}

/// The broker configs under Kafka's names, by source. Earlier fields override later ones.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BrokerConfigLevels {
    /// Set at run time for this broker.
    pub dynamic: SortedMap<String, String>,
    /// Set at run time for all brokers.
    pub dynamic_default: SortedMap<String, String>,
    /// The static configuration, including values resolved at startup such as `listeners`.
    pub configured: SortedMap<String, String>,
}

impl BrokerConfigLevels {
    /// Returns the levels in order of priority.
    pub(super) fn highest_first(&self) -> [(ConfigSource, &SortedMap<String, String>); 3] {
        [
            (ConfigSource::DynamicBroker, &self.dynamic),
            (ConfigSource::DynamicDefaultBroker, &self.dynamic_default),
            (ConfigSource::StaticBroker, &self.configured),
        ]
    }

    /// Validates the topic defaults at startup. The error names the config, its value and the valid values.
    pub fn check(&self) -> Result<(), String> {
        for (_, given) in self.highest_first() {
            for (key, fallback) in all_fallbacks() {
                if let Some(text) = given.get(fallback.name) {
                    let name = fallback.name;
                    let wrong = |why| format!("Invalid value {text} for configuration {name}: {why}");
                    fallback.parse(key, text).map_err(wrong)?;
                }
            }
        }
        Ok(())
    }
}

/// Returns every broker config that supplies a topic default, paired with the topic config.
pub(super) fn all_fallbacks() -> impl Iterator<Item = (&'static ConfigKey, &'static Fallback)> {
    KEYS.iter().flat_map(|key| key.fallback.iter().map(move |fallback| (key, fallback)))
}

/// Returns the default of a broker config. oncelog's settings take theirs from here, so that each is written once.
pub fn broker_default(name: &str) -> Option<Cow<'static, str>> {
    match all_fallbacks().find(|(_, fallback)| fallback.name == name) {
        Some((key, fallback)) => fallback.default_text(key),
        None => BROKER_KEYS.iter().find(|key| key.name == name)?.default.map(Cow::Borrowed),
    }
}

impl Fallback {
    /// Parses the broker's value as a value of the topic config, converting hours and minutes to milliseconds.
    pub(super) fn parse(&self, key: &ConfigKey, text: &str) -> Result<Parsed, String> {
        if self.unit == 1 {
            return key.check.parse(text);
        }
        let units: i64 = text.trim().parse().map_err(|_| "Not a number of type INT".to_owned())?;
        let millis = if units < 0 { -1 } else { units.saturating_mul(self.unit) };
        key.check.parse(&millis.to_string())
    }

    /// Returns the topic config's default in this config's unit.
    pub(super) fn default_text(&self, key: &ConfigKey) -> Option<Cow<'static, str>> {
        let text = key.default?;
        if self.unit == 1 {
            return Some(Cow::Borrowed(text));
        }
        let millis: i64 = text.parse().ok()?;
        Some(Cow::Owned(millis.checked_div(self.unit)?.to_string()))
    }
}

/// A read-only broker config.
pub(super) struct BrokerKey {
    pub(super) name: &'static str,
    pub(super) kind: ConfigType,
    /// `None` if the value is known only at startup.
    pub(super) default: Option<&'static str>,
    pub(super) doc: &'static str,
}

const fn key(name: &'static str, kind: ConfigType, default: Option<&'static str>, doc: &'static str) -> BrokerKey {
    BrokerKey { name, kind, default, doc }
}

/// The broker configs that tools read besides the topic defaults, sorted by name.
pub(super) static BROKER_KEYS: &[BrokerKey] = &[
    key("advertised.listeners", ConfigType::List, None, "The addresses advertised to clients."),
    key("auto.create.topics.enable", ConfigType::Boolean, Some("true"), "Whether Metadata creates missing topics."),
    key("broker.id", ConfigType::Int, None, "This broker's node id under its older name."),
    key("broker.rack", ConfigType::String, None, "This broker's rack."),
    key("connections.max.idle.ms", ConfigType::Long, Some("600000"), "When a connection without traffic is closed."),
    key("default.replication.factor", ConfigType::Int, Some("1"), "The default replication factor."),
    key("delete.topic.enable", ConfigType::Boolean, Some("true"), "Whether a client may delete topics."),
    key(
        "errors.deadletterqueue.auto.create.topics.enable",
        ConfigType::Boolean,
        Some("false"),
        "Whether a missing dead-letter topic is created.",
    ),
    key(
        "errors.deadletterqueue.topic.name.prefix",
        ConfigType::String,
        Some("dlq."),
        "How the name of a dead-letter topic must begin.",
    ),
    key("fetch.max.bytes", ConfigType::Int, Some("57671680"), "The most bytes of records in a Fetch response."),
    key("group.consumer.assignors", ConfigType::List, Some("uniform,range"), "The assignors of KIP-848."),
    key("group.consumer.heartbeat.interval.ms", ConfigType::Int, Some("5000"), "The heartbeat interval of KIP-848."),
    key(
        "group.consumer.max.heartbeat.interval.ms",
        ConfigType::Int,
        Some("1200000"),
        "The highest value a group may set.",
    ),
    key(
        "group.consumer.max.session.timeout.ms",
        ConfigType::Int,
        Some("3600000"),
        "The highest value a group may set.",
    ),
    key("group.consumer.max.size", ConfigType::Int, None, "The most members with KIP-848."),
    key("group.consumer.migration.policy", ConfigType::String, Some("bidirectional"), "How protocols may change."),
    key("group.consumer.min.heartbeat.interval.ms", ConfigType::Int, Some("100"), "The lowest value a group may set."),
    key("group.consumer.min.session.timeout.ms", ConfigType::Int, Some("1000"), "The lowest value a group may set."),
    key("group.consumer.session.timeout.ms", ConfigType::Int, Some("45000"), "The session timeout of KIP-848."),
    key(
        "group.coordinator.rebalance.protocols",
        ConfigType::List,
        Some("classic,consumer,streams"),
        "The protocols of consumer groups.",
    ),
    key("group.initial.rebalance.delay.ms", ConfigType::Int, Some("0"), "How long a new group waits for members."),
    key("group.max.session.timeout.ms", ConfigType::Int, Some("1800000"), "The longest session timeout of a member."),
    key("group.max.size", ConfigType::Int, Some("10000"), "The maximum number of members in a group."),
    key("group.min.session.timeout.ms", ConfigType::Int, Some("6000"), "The shortest session timeout of a member."),
    key("group.share.delivery.count.limit", ConfigType::Int, Some("5"), "How often a record is delivered at most."),
    key("group.share.heartbeat.interval.ms", ConfigType::Int, None, "The heartbeat interval in a share group."),
    key("group.share.max.delivery.count.limit", ConfigType::Int, Some("25"), "The highest value a group may set."),
    key(
        "group.share.max.heartbeat.interval.ms",
        ConfigType::Int,
        Some("1200000"),
        "The highest value a group may set.",
    ),
    key(
        "group.share.max.partition.max.record.locks",
        ConfigType::Int,
        Some("10000"),
        "The highest value a group may set.",
    ),
    key(
        "group.share.max.record.lock.duration.ms",
        ConfigType::Int,
        Some("3600000"),
        "The highest value a group may set.",
    ),
    key("group.share.max.session.timeout.ms", ConfigType::Int, Some("3600000"), "The highest value a group may set."),
    key("group.share.max.share.sessions", ConfigType::Int, Some("2000"), "The maximum number of share sessions."),
    key("group.share.max.size", ConfigType::Int, None, "The most members of a share group."),
    key("group.share.min.delivery.count.limit", ConfigType::Int, Some("2"), "The lowest value a group may set."),
    key("group.share.min.heartbeat.interval.ms", ConfigType::Int, Some("100"), "The lowest value a group may set."),
    key(
        "group.share.min.partition.max.record.locks",
        ConfigType::Int,
        Some("100"),
        "The lowest value a group may set.",
    ),
    key("group.share.min.record.lock.duration.ms", ConfigType::Int, Some("1000"), "The lowest value a group may set."),
    key("group.share.min.session.timeout.ms", ConfigType::Int, Some("1000"), "The lowest value a group may set."),
    key("group.share.partition.max.record.locks", ConfigType::Int, Some("2000"), "The most records in flight."),
    key("group.share.record.lock.duration.ms", ConfigType::Int, Some("30000"), "The time to acknowledge a record."),
    key("group.share.session.timeout.ms", ConfigType::Int, None, "The session timeout in a share group."),
    key(
        "group.streams.acceptable.recovery.lag",
        ConfigType::Long,
        Some("10000"),
        "The lag of a task that is caught up.",
    ),
    key("group.streams.heartbeat.interval.ms", ConfigType::Int, None, "The heartbeat interval in a streams group."),
    key("group.streams.initial.rebalance.delay.ms", ConfigType::Int, None, "How long a new streams group waits."),
    key(
        "group.streams.max.heartbeat.interval.ms",
        ConfigType::Int,
        Some("1200000"),
        "The highest value a group may set.",
    ),
    key("group.streams.max.session.timeout.ms", ConfigType::Int, Some("3600000"), "The highest value a group may set."),
    key("group.streams.max.size", ConfigType::Int, None, "The most members of a streams group."),
    key("group.streams.max.standby.replicas", ConfigType::Int, Some("2"), "The highest value a group may set."),
    key("group.streams.min.heartbeat.interval.ms", ConfigType::Int, Some("100"), "The lowest value a group may set."),
    key("group.streams.min.session.timeout.ms", ConfigType::Int, Some("1000"), "The lowest value a group may set."),
    key("group.streams.num.standby.replicas", ConfigType::Int, Some("0"), "The standbys of each stateful task."),
    key("group.streams.session.timeout.ms", ConfigType::Int, None, "The session timeout in a streams group."),
    key("group.streams.task.offset.interval.ms", ConfigType::Int, Some("60000"), "How often members report positions."),
    key("listeners", ConfigType::List, None, "The addresses that are bound."),
    key("log.cleaner.backoff.ms", ConfigType::Long, Some("15000"), "How often logs are checked for compaction."),
    key("log.dirs", ConfigType::List, None, "The data directory."),
    key("log.retention.check.interval.ms", ConfigType::Long, Some("300000"), "How often retention is checked."),
    key("max.connection.creation.rate", ConfigType::Int, Some("2147483647"), "New connections per second."),
    key("max.connections", ConfigType::Int, Some("10000"), "The maximum number of connections."),
    key("max.incremental.fetch.session.cache.slots", ConfigType::Int, Some("1000"), "The most fetch sessions."),
    key("max.request.partition.size.limit", ConfigType::Int, Some("2000"), "The most partitions on one page."),
    key("node.id", ConfigType::Int, None, "This broker's node id."),
    key("num.partitions", ConfigType::Int, Some("1"), "The default partition count of a topic."),
    key("offset.metadata.max.bytes", ConfigType::Int, Some("4096"), "The longest metadata of a committed offset."),
    key("offsets.retention.check.interval.ms", ConfigType::Long, Some("60000"), "How often offset expiry is checked."),
    key("offsets.retention.minutes", ConfigType::Int, Some("10080"), "How long offsets of an empty group are kept."),
    key("offsets.topic.num.partitions", ConfigType::Int, Some("50"), "Reported for compatibility."),
    key("offsets.topic.replication.factor", ConfigType::Short, Some("1"), "Replicas of committed offsets."),
    key("process.roles", ConfigType::List, Some("broker,controller"), "One process is broker and controller."),
    key("producer.id.expiration.check.interval.ms", ConfigType::Int, Some("600000"), "How often producers expire."),
    key("producer.id.expiration.ms", ConfigType::Int, Some("86400000"), "How long an idle producer is remembered."),
    key("queued.max.request.bytes", ConfigType::Long, Some("268435456"), "The memory for queued requests, in bytes."),
    key("quota.window.num", ConfigType::Int, Some("11"), "The windows over which a quota is measured."),
    key("quota.window.size.seconds", ConfigType::Int, Some("1"), "The length of a quota's window."),
    key("socket.request.max.bytes", ConfigType::Int, Some("104857600"), "The largest request that is read."),
    key("telemetry.max.bytes", ConfigType::Int, Some("1048576"), "The largest push of a client's metrics."),
    key("transaction.max.timeout.ms", ConfigType::Int, Some("900000"), "The longest timeout of a transaction."),
    key(
        "transaction.remove.expired.transaction.cleanup.interval.ms",
        ConfigType::Int,
        Some("3600000"),
        "How often the expiry of transactional ids is checked at least.",
    ),
    key("transaction.state.log.min.isr", ConfigType::Int, Some("1"), "Replicas a transaction's state must reach."),
    key("transaction.state.log.num.partitions", ConfigType::Int, Some("50"), "Reported for compatibility."),
    key("transaction.state.log.replication.factor", ConfigType::Short, Some("1"), "Replicas of transactional state."),
    key(
        "transactional.id.expiration.ms",
        ConfigType::Int,
        Some("604800000"),
        "How long an idle transactional id is kept.",
    ),
];
