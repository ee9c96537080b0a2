//! Builds the entries of a DescribeConfigs response.

use std::borrow::Cow;

use crate::catalog::broker::{BROKER_KEYS, BrokerKey, all_fallbacks};
use crate::catalog::create::no_such_topic;
use crate::catalog::keys::{ConfigKey, Fallback};
use crate::catalog::settings::excerpt;
use crate::catalog::{Catalog, CatalogError, TopicDefaults, TopicSettings, names};
use crate::{Refusal, SortedSet};

#[cfg(test)]
mod tests;

/// The type of a config resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ResourceKind {
    Topic,
    /// Named by node id. The empty name selects the cluster-wide defaults.
    Broker,
    /// Named by node id.
    BrokerLogger,
    ClientMetrics,
    Group,
}

impl ResourceKind {
    /// The protocol codes of `Topic` and `Group`.
    pub const TOPIC: i8 = 2;
    pub const GROUP: i8 = 32;

    /// Returns `None` for an unknown code, which makes the whole request invalid.
    pub fn from_code(code: i8) -> Option<Self> {
        match code {
            Self::TOPIC => Some(Self::Topic),
            4 => Some(Self::Broker),
            8 => Some(Self::BrokerLogger),
            16 => Some(Self::ClientMetrics),
            Self::GROUP => Some(Self::Group),
            _ => None,
        }
    }
}

/// Where a value comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConfigSource {
    /// The key is unknown.
    Unknown,
    Topic,
    /// Set at run time for this broker.
    DynamicBroker,
    /// Set at run time for all brokers.
    DynamicDefaultBroker,
    /// Set in the broker's configuration.
    StaticBroker,
    /// Set in a subscription to client metrics.
    ClientMetrics,
    /// Set for a group.
    Group,
    /// Not set anywhere.
    Default,
}

impl ConfigSource {
    /// Returns the protocol code.
    pub fn code(self) -> i8 {
        match self {
            Self::Unknown => 0,
            Self::Topic => 1,
            Self::DynamicBroker => 2,
            Self::DynamicDefaultBroker => 3,
            Self::StaticBroker => 4,
            Self::Default => 5,
            Self::ClientMetrics => 7,
            Self::Group => 8,
        }
    }
}

/// What kind of value a key has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConfigType {
    Unknown,
    Boolean,
    String,
    Int,
    Short,
    Long,
    Double,
    List,
}

impl ConfigType {
    /// Returns the protocol code.
    pub fn code(self) -> i8 {
        match self {
            Self::Unknown => 0,
            Self::Boolean => 1,
            Self::String => 2,
            Self::Int => 3,
            Self::Short => 4,
            Self::Long => 5,
            Self::Double => 6,
            Self::List => 7,
        }
    }
}

/// A value as the response reports it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConfigValue {
    /// The normalized value.
    Text(String),
    Absent,
    /// The value might be a secret, so the response marks it as sensitive and omits it.
    Secret,
}

/// A level at which a key has a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigSynonym {
    /// The key's name at that level.
    pub name: String,
    /// Its value there, in that name's unit.
    pub value: String,
    pub source: ConfigSource,
}

/// One entry of a DescribeConfigs response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigEntry {
    pub name: String,
    pub value: ConfigValue,
    pub source: ConfigSource,
    /// Whether only a restart can change it.
    pub read_only: bool,
    /// All levels at which it has a value, the one in effect first.
    pub synonyms: Vec<ConfigSynonym>,
    pub kind: ConfigType,
    pub documentation: Option<Cow<'static, str>>,
}

/// The requested keys. A null or empty list selects all keys.
#[derive(Clone, Copy)]
struct KeyFilter<'a>(Option<&'a [String]>);

impl KeyFilter<'_> {
    fn has(self, name: &str) -> bool {
        match self.0 {
            None | Some([]) => true,
            Some(names) => names.iter().any(|wanted| wanted == name),
        }
    }
}

impl Catalog {
    /// Returns a resource's configs, sorted by key. Unknown `keys` are omitted.
    ///
    /// A bad topic name is INVALID_TOPIC_EXCEPTION or UNKNOWN_TOPIC_OR_PARTITION. A bad name of any other resource is
    /// INVALID_REQUEST.
    pub fn describe(
        &self,
        kind: ResourceKind,
        name: &str,
        keys: Option<&[String]>,
        defaults: &TopicDefaults,
    ) -> Result<Vec<ConfigEntry>, CatalogError> {
        match kind {
            ResourceKind::Topic => {
                names::check_name(name).map_err(|bad| CatalogError::new(Refusal::InvalidTopic, bad.to_string()))?;
                let topic = self.topic(name).ok_or_else(|| no_such_topic(name))?;
                Ok(topic.settings.describe(keys, defaults))
            }
            ResourceKind::Broker if name.is_empty() => Ok(describe_all_brokers(KeyFilter(keys), defaults)),
            ResourceKind::Broker => {
                let node_id = check_own_id(name, defaults)?;
                Ok(describe_broker(KeyFilter(keys), &TopicDefaults { node_id, ..defaults.clone() }))
            }
            // Clients cannot read or set the log level. `kafka-configs.sh` sends a change only for a logger that is listed,
            // so without this one its user would never get the refusal that names the right command.
            ResourceKind::BrokerLogger => {
                check_own_id(name, defaults)?;
                let root = ConfigEntry { value: ConfigValue::Absent, ..describe_unknown("root") };
                Ok(if KeyFilter(keys).has(&root.name) { vec![root] } else { Vec::new() })
            }
            // The catalog has no configs of these resources. As in Kafka, any non-empty name is accepted.
            ResourceKind::ClientMetrics | ResourceKind::Group if name.is_empty() => {
                Err(CatalogError::new(Refusal::InvalidRequest, "The resource has no name."))
            }
            ResourceKind::ClientMetrics | ResourceKind::Group => Ok(Vec::new()),
        }
    }
}

/// Returns the id. A cluster's leader answers for every member.
pub(super) fn check_own_id(name: &str, defaults: &TopicDefaults) -> Result<i32, CatalogError> {
    let node_id = defaults.node_id;
    if let Ok(named @ 0..) = name.parse()
        && (named == node_id || defaults.replication == super::ReplicationPolicy::Cluster)
    {
        return Ok(named);
    }
    let message = format!("This broker's id is {node_id}, not '{}'.", excerpt(name));
    Err(CatalogError::new(Refusal::InvalidRequest, message))
}

impl TopicSettings {
    /// Returns the topic's effective configs, sorted by key. The CreateTopics response uses them too (M-226).
    pub fn describe(&self, keys: Option<&[String]>, defaults: &TopicDefaults) -> Vec<ConfigEntry> {
        let wanted = KeyFilter(keys);
        let known = self
            .visible_keys(&defaults.levels)
            .filter(|key| wanted.has(key.name))
            .map(|key| self.describe_key(key, defaults));
        let unknown = self.unknown().filter(|name| wanted.has(name)).map(describe_unknown);
        let mut entries: Vec<_> = known.chain(unknown).collect();
        entries.sort_by(|a, b| a.name.cmp(&b.name));
        entries
    }

    fn describe_key(&self, key: &'static ConfigKey, defaults: &TopicDefaults) -> ConfigEntry {
        let levels = self.levels(key, &defaults.levels);
        let synonyms: Vec<_> = levels
            .into_iter()
            .map(|level| ConfigSynonym {
                name: level.name.to_owned(),
                // A topic override is normalized. Broker values are reported as written.
                value: if level.source == ConfigSource::Topic { level.parsed.text() } else { level.text.into_owned() },
                source: level.source,
            })
            .collect();
        let value = self.value(key.name, &defaults.levels);
        ConfigEntry {
            name: key.name.to_owned(),
            value: value.map_or(ConfigValue::Absent, |value| ConfigValue::Text(value.text())),
            source: source_of(&synonyms),
            read_only: false,
            synonyms,
            kind: key.check.kind(),
            documentation: Some(Cow::Borrowed(key.doc)),
        }
    }
}

fn source_of(synonyms: &[ConfigSynonym]) -> ConfigSource {
    synonyms.first().map_or(ConfigSource::Default, |synonym| synonym.source)
}

/// Describes a stored key that is no longer known. Its value is hidden, because it might be sensitive.
fn describe_unknown(name: &str) -> ConfigEntry {
    ConfigEntry {
        name: name.to_owned(),
        value: ConfigValue::Secret,
        source: ConfigSource::Topic,
        read_only: false,
        synonyms: Vec::new(),
        kind: ConfigType::Unknown,
        documentation: None,
    }
}

/// Returns the topic defaults and the read-only broker configs.
fn describe_broker(wanted: KeyFilter<'_>, defaults: &TopicDefaults) -> Vec<ConfigEntry> {
    let mut entries = Vec::new();
    for key in BROKER_KEYS.iter().filter(|key| wanted.has(key.name)) {
        entries.extend(describe_broker_key(key, defaults));
    }
    for (key, fallback) in all_fallbacks().filter(|(_, fallback)| wanted.has(fallback.name)) {
        let entry = describe_fallback(key, fallback, defaults);
        if key.default.is_some() || !entry.synonyms.is_empty() {
            entries.push(entry);
        }
    }
    entries.sort_by(|a, b| a.name.cmp(&b.name));
    entries
}

/// Returns only the dynamic cluster-wide defaults.
fn describe_all_brokers(wanted: KeyFilter<'_>, defaults: &TopicDefaults) -> Vec<ConfigEntry> {
    let given: SortedSet<&str> = defaults.levels.dynamic_default.keys().map(String::as_str).collect();
    let set = all_fallbacks().filter(|(_, fallback)| given.contains(fallback.name) && wanted.has(fallback.name));
    let mut entries: Vec<_> = set
        .map(|(key, fallback)| {
            let mut entry = describe_fallback(key, fallback, defaults);
            entry.synonyms.retain(|synonym| synonym.source == ConfigSource::DynamicDefaultBroker);
            entry.source = ConfigSource::DynamicDefaultBroker;
            if let Some(synonym) = entry.synonyms.first() {
                entry.value = ConfigValue::Text(synonym.value.clone());
            }
            entry
        })
        .collect();
    entries.sort_by(|a, b| a.name.cmp(&b.name));
    entries
}

fn describe_fallback(key: &'static ConfigKey, fallback: &'static Fallback, defaults: &TopicDefaults) -> ConfigEntry {
    let mut synonyms = broker_synonyms(fallback.name, defaults);
    if synonyms.is_empty() {
        synonyms.extend(in_its_unit(key, fallback, defaults));
    }
    let is_last = key.fallback.last().is_some_and(|last| last.name == fallback.name);
    if let Some(text) = fallback.default_text(key).filter(|_| is_last) {
        let value = text.into_owned();
        synonyms.push(ConfigSynonym { name: fallback.name.to_owned(), value, source: ConfigSource::Default });
    }
    ConfigEntry {
        name: fallback.name.to_owned(),
        value: value_of(&synonyms),
        source: source_of(&synonyms),
        // The value comes from the configuration, which is read only at startup.
        read_only: true,
        synonyms,
        kind: if fallback.unit == 1 { key.check.kind() } else { ConfigType::Int },
        documentation: Some(Cow::Owned(format!("The default for topics that do not set {}. {}", key.name, key.doc))),
    }
}

/// Converts the value of a higher-priority synonym into this config's unit, if the result is a whole number.
fn in_its_unit(key: &ConfigKey, fallback: &Fallback, defaults: &TopicDefaults) -> Option<ConfigSynonym> {
    let stronger = key.fallback.iter().take_while(|other| other.name != fallback.name);
    let mut given =
        stronger.flat_map(|other| broker_synonyms(other.name, defaults).into_iter().map(move |one| (other, one)));
    let (other, given) = given.next()?;
    let amount = other.parse(key, &given.value).ok()?.long();
    let value = match amount {
        ..0 => -1,
        _ if amount.checked_rem(fallback.unit)? == 0 => amount.checked_div(fallback.unit)?,
        _ => return None,
    };
    Some(ConfigSynonym { name: fallback.name.to_owned(), value: value.to_string(), source: given.source })
}

/// Returns `None` if the config has neither a value nor a default.
fn describe_broker_key(key: &BrokerKey, defaults: &TopicDefaults) -> Option<ConfigEntry> {
    let mut synonyms = broker_synonyms(key.name, defaults);
    let actual = match key.name {
        "broker.id" | "node.id" => Some(defaults.node_id),
        "num.partitions" if key.default != Some(defaults.partitions.to_string().as_str()) => Some(defaults.partitions),
        _ => None,
    };
    if let Some(number) = actual {
        let name = key.name.to_owned();
        let value = number.to_string();
        synonyms = vec![ConfigSynonym { name, value, source: ConfigSource::StaticBroker }];
    }
    if let Some(default) = key.default {
        let name = key.name.to_owned();
        let value = default.to_owned();
        synonyms.push(ConfigSynonym { name, value, source: ConfigSource::Default });
    }
    if synonyms.is_empty() {
        return None;
    }
    Some(ConfigEntry {
        name: key.name.to_owned(),
        value: value_of(&synonyms),
        source: source_of(&synonyms),
        read_only: true,
        synonyms,
        kind: key.kind,
        documentation: Some(Cow::Borrowed(key.doc)),
    })
}

fn broker_synonyms(name: &str, defaults: &TopicDefaults) -> Vec<ConfigSynonym> {
    let levels = defaults.levels.highest_first();
    let found = levels.into_iter().filter_map(|(source, given)| {
        given.get(name).map(|value| ConfigSynonym { name: name.to_owned(), value: value.clone(), source })
    });
    found.collect()
}

fn value_of(synonyms: &[ConfigSynonym]) -> ConfigValue {
    synonyms.first().map_or(ConfigValue::Absent, |synonym| ConfigValue::Text(synonym.value.clone()))
}
