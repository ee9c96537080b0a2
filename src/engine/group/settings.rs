//! The configs of one group, which is a config resource of the type GROUP.

use std::borrow::Cow;
use std::ops::RangeInclusive;

use super::GroupConfig;
use super::audits::{self, AuditCheckpoint, AuditConfigKey};
use super::share::letters::{COPY_CONFIG, DeadLetterConfig, TOPIC_CONFIG};
use super::streams::ASSIGNOR;
use crate::catalog::{
    AlterOp, CatalogError, ConfigAlteration, ConfigEntry, ConfigSource, ConfigSynonym, ConfigType, ConfigValue,
};
use crate::fetch::Isolation;
use crate::{Refusal, SortedMap};

/// The values in effect for a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GroupSettings {
    pub consumer_session_timeout_ms: i32,
    pub consumer_heartbeat_interval_ms: i32,
    pub share_session_timeout_ms: i32,
    pub share_heartbeat_interval_ms: i32,
    pub offset_reset: OffsetReset,
    pub isolation: Isolation,
    pub lock_duration_ms: i32,
    pub delivery_limit: i16,
    /// The most records between a partition's start offset and its last record in flight.
    pub max_record_locks: i32,
    pub may_renew: bool,
    pub streams: StreamsSettings,
}

/// The values in effect for a streams group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StreamsSettings {
    pub session_timeout_ms: i32,
    pub heartbeat_interval_ms: i32,
    pub standbys: u8,
    pub initial_rebalance_delay_ms: i32,
    /// These two are only passed on to the members.
    pub task_offset_interval_ms: i32,
    pub recovery_lag: i64,
    pub max_size: usize,
}

/// The broker's defaults for streams groups.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StreamsTuning {
    pub session_timeout_ms: Option<i32>,
    pub heartbeat_interval_ms: Option<i32>,
    pub standbys: u8,
    pub initial_rebalance_delay_ms: Option<i32>,
    pub task_offset_interval_ms: i32,
    pub recovery_lag: i64,
    pub max_size: Option<usize>,
}

/// The broker's defaults and limits for groups of the newer types. Where one is `None`, that of other groups applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GroupTuning {
    pub consumer_max_size: Option<usize>,
    pub share_max_size: Option<usize>,
    pub share_session_timeout_ms: Option<i32>,
    pub share_heartbeat_interval_ms: Option<i32>,
    pub lock_duration_ms: i32,
    pub delivery_limit: i16,
    pub max_record_locks: i32,
    /// In all share groups together.
    pub max_share_sessions: usize,
    pub streams: StreamsTuning,
    pub bounds: [ConfigBound; 10],
}

/// Narrows what a group's config may be set to. A value that is stored already stays in effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConfigBound {
    pub key: &'static str,
    pub min: i32,
    pub max: i32,
}

impl GroupTuning {
    /// Kafka's defaults, without its bounds.
    pub const DEFAULT: Self = Self {
        consumer_max_size: None,
        share_max_size: None,
        share_session_timeout_ms: None,
        share_heartbeat_interval_ms: None,
        lock_duration_ms: 30_000,
        delivery_limit: 5,
        max_record_locks: 2_000,
        max_share_sessions: 2_000,
        streams: StreamsTuning {
            session_timeout_ms: None,
            heartbeat_interval_ms: None,
            standbys: 0,
            initial_rebalance_delay_ms: None,
            task_offset_interval_ms: 60_000,
            recovery_lag: 10_000,
            max_size: None,
        },
        bounds: [ConfigBound { key: "", min: 0, max: 0 }; 10],
    };

    fn check(&self, name: &str, value: &str) -> Result<(), String> {
        match self.bounds.iter().find(|bound| bound.key == name) {
            Some(ConfigBound { min, max, .. }) if within(value, *min..=*max).is_none() => {
                Err(format!("Invalid value {value} for {name}. This broker's settings allow {min} to {max}."))
            }
            Some(_) | None => Ok(()),
        }
    }
}

/// Where a share group starts in a partition that it has not read before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OffsetReset {
    Earliest,
    Latest,
    /// At the first record that is at most this old.
    ByDuration {
        ms: i64,
    },
}

/// The configs that are set for a group, as they were written. All of them are valid.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GroupOverrides(SortedMap<String, String>);

struct Key {
    name: &'static str,
    kind: ConfigType,
    /// Says what the key does and accepts.
    doc: &'static str,
    /// Returns `None` for a value that the key does not accept.
    set: fn(&mut GroupSettings, &str) -> Option<()>,
    default: fn(&GroupSettings) -> String,
}

const SESSION_MS: RangeInclusive<i32> = 1_000..=3_600_000;
const HEARTBEAT_MS: RangeInclusive<i32> = 100..=1_200_000;
const BATCH_JOB: &str = "batch.job";
const MAX_STANDBYS: u8 = 8;
/// The longest name of a topic.
const MAX_TOPIC_BYTES: usize = 249;
const MAX_VALUE_BYTES: usize = 64;

/// A key whose value is a number in a range, and goes to one field of [`GroupSettings`].
macro_rules! number {
    ($name:literal => $($field:ident).+ in $range:expr; $doc:literal) => {
        Key {
            name: $name,
            kind: ConfigType::Int,
            doc: $doc,
            set: |all, text| within(text, $range).map(|number| all.$($field).+ = number),
            default: |all| all.$($field).+.to_string(),
        }
    };
}

/// Partitions are assigned with each change, so no interval between assignments is needed.
const fn assignment_interval(name: &'static str) -> Key {
    Key {
        name,
        kind: ConfigType::Int,
        doc: "No effect: partitions and tasks are assigned at once. From 0 ms, or -1.",
        set: |_, text| within(text, -1..=i32::MAX).map(drop),
        default: |_| "0".to_owned(),
    }
}

const KEYS: [Key; 26] = [
    Key {
        name: BATCH_JOB,
        kind: ConfigType::Boolean,
        doc: "Whether the group runs only now and then, so that its lag and its stops raise no alert: true or false.",
        set: |_, text| text.to_lowercase().parse::<bool>().ok().map(drop),
        default: |_| "false".to_owned(),
    },
    assignment_interval("consumer.assignment.interval.ms"),
    number!("consumer.heartbeat.interval.ms" => consumer_heartbeat_interval_ms in HEARTBEAT_MS;
        "How often members with group.protocol=consumer send a heartbeat, from 100 to 1200000 ms."),
    number!("consumer.session.timeout.ms" => consumer_session_timeout_ms in SESSION_MS;
        "How long a member with group.protocol=consumer may be silent, from 1000 to 3600000 ms."),
    Key {
        name: COPY_CONFIG,
        kind: ConfigType::Boolean,
        doc: "Whether a dead-letter record has the key and value of the original record: true or false.",
        set: |_, text| text.to_lowercase().parse::<bool>().ok().map(drop),
        default: |_| "false".to_owned(),
    },
    Key {
        name: TOPIC_CONFIG,
        kind: ConfigType::String,
        doc: "The topic for the records that a share group gives up, or nothing. Its name must not begin with __.",
        set: |_, text| (!text.starts_with("__")).then_some(()),
        default: |_| String::new(),
    },
    assignment_interval("share.assignment.interval.ms"),
    Key {
        name: "share.auto.offset.reset",
        kind: ConfigType::String,
        doc: "Where a share group starts in a new partition: earliest, latest, or by_duration:PnDTnHnMnS.",
        set: |all, text| OffsetReset::parse(text).map(|reset| all.offset_reset = reset),
        default: |_| "latest".to_owned(),
    },
    number!("share.delivery.count.limit" => delivery_limit in 2..=25;
        "How often a record is delivered at most, from 2 to 25."),
    number!("share.heartbeat.interval.ms" => share_heartbeat_interval_ms in HEARTBEAT_MS;
        "How often the members of a share group send a heartbeat, from 100 to 1200000 ms."),
    Key {
        name: "share.isolation.level",
        kind: ConfigType::String,
        doc: "Whether a share group gets aborted and undecided records: read_uncommitted or read_committed.",
        set: |all, text| Isolation::named(text).map(|isolation| all.isolation = isolation),
        default: |_| "read_committed".to_owned(),
    },
    number!("share.partition.max.record.locks" => max_record_locks in 100..=10_000;
        "How far a share group may read beyond its oldest unfinished record, from 100 to 10000 records."),
    number!("share.record.lock.duration.ms" => lock_duration_ms in SESSION_MS;
        "How long a member has to acknowledge a record, from 1000 to 3600000 ms."),
    Key {
        name: "share.renew.acknowledge.enable",
        kind: ConfigType::Boolean,
        doc: "Whether a member may renew its lock on a record: true or false.",
        set: |all, text| text.to_lowercase().parse().ok().map(|may_renew| all.may_renew = may_renew),
        default: |all| all.may_renew.to_string(),
    },
    number!("share.session.timeout.ms" => share_session_timeout_ms in SESSION_MS;
        "How long a member of a share group may be silent, from 1000 to 3600000 ms."),
    Key {
        kind: ConfigType::Long,
        ..number!("streams.acceptable.recovery.lag" => streams.recovery_lag in 0..=i64::MAX;
            "The lag in records at which members count a task as caught up, from 0.")
    },
    assignment_interval("streams.assignment.interval.ms"),
    Key {
        name: "streams.assignor.name",
        kind: ConfigType::String,
        doc: "The assignor of tasks: sticky.",
        set: |_, text| (text == ASSIGNOR).then_some(()),
        default: |_| ASSIGNOR.to_owned(),
    },
    Key {
        name: "streams.assignor.offload.enable",
        kind: ConfigType::Boolean,
        doc: "No effect: tasks are assigned at once. true or false.",
        set: |_, text| text.to_lowercase().parse::<bool>().ok().map(drop),
        default: |_| "false".to_owned(),
    },
    number!("streams.heartbeat.interval.ms" => streams.heartbeat_interval_ms in HEARTBEAT_MS;
        "How often the members of a stable streams group send a heartbeat, from 100 to 1200000 ms."),
    number!("streams.initial.rebalance.delay.ms" => streams.initial_rebalance_delay_ms in 0..=i32::MAX;
        "How long an empty streams group waits for more members before it assigns tasks, from 0 ms."),
    number!("streams.num.standby.replicas" => streams.standbys in 0..=MAX_STANDBYS;
        "How many other processes keep a copy of each stateful task, from 0 to 8."),
    Key {
        name: "streams.num.warmup.replicas",
        kind: ConfigType::Int,
        doc: "No effect: there are no warm-up tasks. From 0.",
        set: |_, text| within(text, 0..=i32::MAX).map(drop),
        default: |_| "0".to_owned(),
    },
    Key {
        name: "streams.rack.aware.assignment.tags",
        kind: ConfigType::List,
        doc: "No effect: standbys are placed by process alone.",
        set: |_, _| Some(()),
        default: |_| String::new(),
    },
    number!("streams.session.timeout.ms" => streams.session_timeout_ms in SESSION_MS;
        "How long a member of a streams group may be silent, from 1000 to 3600000 ms."),
    number!("streams.task.offset.interval.ms" => streams.task_offset_interval_ms in SESSION_MS;
        "How often members report their positions in changelogs, from 1000 to 3600000 ms."),
];

impl GroupSettings {
    /// Returns the values of a group without configs.
    pub fn defaults(broker: &GroupConfig) -> Self {
        let tuning = &broker.tuning;
        let streams = &tuning.streams;
        Self {
            consumer_session_timeout_ms: broker.consumer_session_timeout_ms,
            consumer_heartbeat_interval_ms: broker.consumer_heartbeat_interval_ms,
            share_session_timeout_ms: tuning.share_session_timeout_ms.unwrap_or(broker.consumer_session_timeout_ms),
            share_heartbeat_interval_ms: tuning
                .share_heartbeat_interval_ms
                .unwrap_or(broker.consumer_heartbeat_interval_ms),
            offset_reset: OffsetReset::Latest,
            isolation: Isolation::ReadCommitted,
            lock_duration_ms: tuning.lock_duration_ms,
            delivery_limit: tuning.delivery_limit,
            max_record_locks: tuning.max_record_locks,
            may_renew: true,
            streams: StreamsSettings {
                session_timeout_ms: streams.session_timeout_ms.unwrap_or(broker.consumer_session_timeout_ms),
                heartbeat_interval_ms: streams.heartbeat_interval_ms.unwrap_or(broker.consumer_heartbeat_interval_ms),
                standbys: streams.standbys,
                initial_rebalance_delay_ms: streams
                    .initial_rebalance_delay_ms
                    .unwrap_or(broker.initial_rebalance_delay_ms),
                task_offset_interval_ms: streams.task_offset_interval_ms,
                recovery_lag: streams.recovery_lag,
                max_size: streams.max_size.unwrap_or(broker.max_size),
            },
        }
    }
}

impl GroupOverrides {
    /// Takes stored configs. One that this release does not accept is kept, and has no effect.
    pub fn from_stored(configs: SortedMap<String, String>) -> Self {
        Self(configs)
    }

    pub fn configs(&self) -> &SortedMap<String, String> {
        &self.0
    }

    /// Returns the configs without what the broker has stored for audits.
    pub fn set_by_users(&self) -> SortedMap<String, String> {
        let is_set = |key: &str| AuditConfigKey::parse(key).is_none_or(|(kind, _)| kind.is_settable());
        self.0.iter().filter(|(key, _)| is_set(key)).map(|(key, value)| (key.clone(), value.clone())).collect()
    }

    pub fn audit_rules(&self) -> usize {
        audits::rules_in(&self.0).count()
    }

    pub fn audit_ledger(&self, rule_name: &str) -> Option<&str> {
        self.0.get(&AuditConfigKey::Ledger.of(rule_name)).map(String::as_str)
    }

    /// Returns the size of all that belongs to audits. The other configs are short.
    pub fn audit_bytes(&self) -> usize {
        self.0.iter().filter(|(key, _)| AuditConfigKey::parse(key).is_some()).map(|(_, value)| value.len()).sum()
    }

    /// Returns `None` if the checkpoint's rule is gone.
    pub fn with_checkpoint(
        &self,
        AuditCheckpoint { name, rule, status, ledger, .. }: &AuditCheckpoint,
    ) -> Option<Self> {
        self.0.get(&AuditConfigKey::Rule.of(name)).filter(|stored| *stored == rule)?;
        let mut configs = self.0.clone();
        configs.insert(AuditConfigKey::Status.of(name), status.clone());
        configs.insert(AuditConfigKey::Ledger.of(name), ledger.clone());
        Some(Self(configs))
    }

    /// Takes over what the broker has stored for the rules that are unchanged.
    #[must_use]
    pub fn succeeding(mut self, before: &Self) -> Self {
        audits::carry_over(&before.0, &mut self.0);
        self
    }

    pub fn is_batch_job(&self) -> bool {
        self.0.get(BATCH_JOB).is_some_and(|it| it.eq_ignore_ascii_case("true"))
    }

    /// Returns `None` if the group names no dead-letter topic.
    pub fn dead_letters(&self) -> Option<DeadLetterConfig> {
        let topic = self.0.get(TOPIC_CONFIG).filter(|name| !name.is_empty())?.clone();
        Some(DeadLetterConfig {
            topic,
            copies: self.0.get(COPY_CONFIG).is_some_and(|it| it.eq_ignore_ascii_case("true")),
        })
    }

    /// Applies all changes or none.
    pub fn altered(&self, changes: Vec<ConfigAlteration>, broker: &GroupConfig) -> Result<Self, CatalogError> {
        let invalid = |message| CatalogError { refusal: Refusal::InvalidConfig, message };
        let mut configs = self.0.clone();
        for ConfigAlteration { key: name, op } in changes {
            if let Some((kind, rule)) = AuditConfigKey::parse(&name) {
                let altered = audits::alter(&mut configs, kind, rule, op);
                altered.map_err(|why| invalid(format!("Invalid value for {name:.96}: {why}.")))?;
                continue;
            }
            let accepts = |key: &Key, value: &str| {
                let max_bytes = if key.name == TOPIC_CONFIG { MAX_TOPIC_BYTES } else { MAX_VALUE_BYTES };
                value.len() <= max_bytes && (key.set)(&mut GroupSettings::defaults(broker), value).is_some()
            };
            match (KEYS.iter().find(|key| key.name == name), op) {
                (_, AlterOp::Delete) => configs.remove(&name),
                (None, _) => return Err(invalid(format!("Unknown group config name: {name:.64}"))),
                (Some(key), AlterOp::Set(value)) if accepts(key, value.trim()) => {
                    broker.tuning.check(&name, value.trim()).map_err(invalid)?;
                    configs.insert(name, value.trim().to_owned())
                }
                (Some(key), AlterOp::Set(value)) => {
                    return Err(invalid(format!("Invalid value {value:.64} for {name}. {}", key.doc)));
                }
                (Some(_), AlterOp::Append(_) | AlterOp::Subtract(_)) => {
                    return Err(invalid(format!("{name} is not a list, so APPEND and SUBTRACT do not apply.")));
                }
            };
        }
        Ok(Self(configs))
    }

    /// A heartbeat interval is cut to a third of its session timeout, so that one lost heartbeat removes no member.
    pub fn in_effect(&self, broker: &GroupConfig) -> GroupSettings {
        let mut all = GroupSettings::defaults(broker);
        for key in &KEYS {
            self.0.get(key.name).and_then(|value| (key.set)(&mut all, value));
        }
        let cut = |interval_ms: i32, session_ms: i32| interval_ms.min(session_ms.div_euclid(3).max(1));
        all.consumer_heartbeat_interval_ms = cut(all.consumer_heartbeat_interval_ms, all.consumer_session_timeout_ms);
        all.share_heartbeat_interval_ms = cut(all.share_heartbeat_interval_ms, all.share_session_timeout_ms);
        all.streams.heartbeat_interval_ms = cut(all.streams.heartbeat_interval_ms, all.streams.session_timeout_ms);
        all
    }

    /// Returns the entries of a DescribeConfigs response. Without `names` it has all.
    pub fn describe(&self, names: &[String], broker: &GroupConfig) -> Vec<ConfigEntry> {
        let entry = |key: &Key| {
            let set = self.0.get(key.name).cloned();
            let source = if set.is_some() { ConfigSource::Group } else { ConfigSource::Default };
            ConfigEntry {
                name: key.name.to_owned(),
                synonyms: set
                    .iter()
                    .map(|it| ConfigSynonym { name: key.name.to_owned(), value: it.clone(), source })
                    .collect(),
                value: ConfigValue::Text(set.unwrap_or_else(|| (key.default)(&GroupSettings::defaults(broker)))),
                source,
                read_only: false,
                kind: key.kind,
                documentation: Some(Cow::Borrowed(key.doc)),
            }
        };
        let is_asked = |key: &str| names.is_empty() || names.iter().any(|name| name == key);
        let of_audits =
            self.0.iter().filter(|(key, _)| is_asked(key)).filter_map(|(key, value)| audits::describe(key, value));
        of_audits.chain(KEYS.iter().filter(|key| is_asked(key.name)).map(entry)).collect()
    }
}

impl OffsetReset {
    fn parse(text: &str) -> Option<Self> {
        match text {
            "earliest" => Some(Self::Earliest),
            "latest" => Some(Self::Latest),
            _ => {
                let span: jiff::Span =
                    text.strip_prefix("by_duration:").filter(|it| it.starts_with('P'))?.parse().ok()?;
                let duration = span.to_duration(jiff::SpanRelativeTo::days_are_24_hours()).ok()?;
                Some(Self::ByDuration { ms: i64::try_from(duration.as_millis()).ok()? })
            }
        }
    }
}

fn within<T: std::str::FromStr + PartialOrd>(text: &str, range: RangeInclusive<T>) -> Option<T> {
    text.parse().ok().filter(|number| range.contains(number))
}
