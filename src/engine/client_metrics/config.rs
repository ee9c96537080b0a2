//! One subscription, which is a config resource of the type CLIENT_METRICS.

use std::borrow::Cow;
use std::ops::RangeInclusive;

use regex_lite::{Regex, RegexBuilder};

use super::{ClientInstance, DEFAULT_INTERVAL_MS};
use crate::catalog::{
    AlterOp, CatalogError, ConfigAlteration, ConfigEntry, ConfigSource, ConfigSynonym, ConfigType, ConfigValue,
};
use crate::{Refusal, SortedMap, SortedSet};

const INTERVAL: &str = "interval.ms";
const MATCH: &str = "match";
const METRICS: &str = "metrics";

/// The name, type and documentation of each key.
const KEYS: [(&str, ConfigType, &str); 3] = [
    (INTERVAL, ConfigType::Int, "How often a client pushes its metrics, in milliseconds."),
    (MATCH, ConfigType::List, "The selector=pattern pairs that a client must all match. Empty matches every client."),
    (METRICS, ConfigType::List, "The prefixes of the metrics to push, or * for all. Empty asks for none."),
];

const INTERVALS_MS: RangeInclusive<i32> = 100..=3_600_000;

const MAX_VALUE_BYTES: usize = 8 << 10;
/// These two bound the time that matching takes. A longer text matches no pattern.
const MAX_COMPILED_BYTES: usize = 16 << 10;
const MAX_MATCHED_BYTES: usize = 1_024;

type Selector = (&'static str, fn(&ClientInstance) -> &str);

const SELECTORS: [Selector; 6] = [
    ("client_instance_id", |client| &client.id),
    ("client_id", |client| &client.client_id),
    ("client_software_name", |client| &client.software_name),
    ("client_software_version", |client| &client.software_version),
    ("client_source_address", |client| &client.source_address),
    ("client_source_port", |client| &client.source_port),
];

/// A valid subscription.
#[derive(Debug, Default)]
pub struct MetricsSubscription {
    configs: SortedMap<String, String>,
    /// The patterns of `match` by selector. Of two patterns for one selector the later counts, as in Kafka.
    patterns: SortedMap<&'static str, Regex>,
}

impl PartialEq for MetricsSubscription {
    fn eq(&self, other: &Self) -> bool {
        self.configs == other.configs
    }
}

impl Eq for MetricsSubscription {}

impl MetricsSubscription {
    /// Validates a complete set of configs.
    pub fn of(configs: SortedMap<String, String>) -> Result<Self, CatalogError> {
        let mut patterns = SortedMap::new();
        for (key, value) in &configs {
            check_length(key, value)?;
            match key.as_str() {
                INTERVAL => check_interval(value)?,
                MATCH => patterns = items(value).map(pattern).collect::<Result<_, _>>()?,
                METRICS => {}
                _ => {
                    let message = format!("A subscription has metrics, interval.ms and match, but no {key:.64}.");
                    return Err(CatalogError { refusal: Refusal::InvalidRequest, message });
                }
            }
        }
        Ok(Self { configs, patterns })
    }

    /// Applies all changes or none.
    pub fn altered(&self, changes: Vec<ConfigAlteration>) -> Result<Self, CatalogError> {
        let mut configs = self.configs.clone();
        for ConfigAlteration { key, op } in changes {
            let before = configs.remove(&key).unwrap_or_default();
            let value = match op {
                AlterOp::Delete => continue,
                AlterOp::Set(value) => value,
                AlterOp::Append(_) | AlterOp::Subtract(_) if key == INTERVAL => {
                    return Err(invalid(format!("{INTERVAL} is not a list, so APPEND and SUBTRACT do not apply.")));
                }
                AlterOp::Append(more) => {
                    check_length(&key, &more)?;
                    let mut seen = SortedSet::new();
                    joined(items(&before).chain(items(&more)).filter(|item| seen.insert(*item)))
                }
                AlterOp::Subtract(gone) => {
                    check_length(&key, &gone)?;
                    let gone: SortedSet<_> = items(&gone).collect();
                    joined(items(&before).filter(|item| !gone.contains(item)))
                }
            };
            configs.insert(key, value);
        }
        Self::of(configs)
    }

    /// Returns the configs that are set, as they were written.
    pub const fn configs(&self) -> &SortedMap<String, String> {
        &self.configs
    }

    /// Returns the entries of a DescribeConfigs response. Without `keys` it has all.
    pub fn describe(&self, keys: &[String]) -> Vec<ConfigEntry> {
        let entry = |(name, kind, documentation): (&str, ConfigType, &'static str)| {
            let value = match name {
                INTERVAL => self.interval_ms().to_string(),
                _ => joined(self.list(name)),
            };
            let is_set = self.configs.contains_key(name);
            let source = if is_set { ConfigSource::ClientMetrics } else { ConfigSource::Default };
            let synonym = is_set.then(|| ConfigSynonym { name: name.to_owned(), value: value.clone(), source });
            ConfigEntry {
                name: name.to_owned(),
                value: ConfigValue::Text(value),
                source,
                read_only: false,
                synonyms: synonym.into_iter().collect(),
                kind,
                documentation: Some(Cow::Borrowed(documentation)),
            }
        };
        KEYS.into_iter().filter(|(name, ..)| keys.is_empty() || keys.iter().any(|key| key == name)).map(entry).collect()
    }

    pub fn is_empty(&self) -> bool {
        self.configs.is_empty()
    }

    pub(super) fn metrics(&self) -> impl Iterator<Item = &str> {
        self.list(METRICS)
    }

    pub(super) fn interval_ms(&self) -> i32 {
        self.configs.get(INTERVAL).and_then(|value| value.trim().parse().ok()).unwrap_or(DEFAULT_INTERVAL_MS)
    }

    pub(super) fn matches(&self, client: &ClientInstance) -> bool {
        SELECTORS.iter().all(|(name, select)| {
            let text = select(client);
            self.patterns.get(name).is_none_or(|pattern| text.len() <= MAX_MATCHED_BYTES && pattern.is_match(text))
        })
    }

    fn list<'a>(&'a self, key: &str) -> impl Iterator<Item = &'a str> + use<'a> {
        items(self.configs.get(key).map_or("", String::as_str))
    }
}

fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}

fn joined<'a>(items: impl Iterator<Item = &'a str>) -> String {
    items.collect::<Vec<_>>().join(",")
}

fn check_length(key: &str, value: &str) -> Result<(), CatalogError> {
    if value.len() > MAX_VALUE_BYTES {
        return Err(invalid(format!("The value of {key:.64} is longer than {MAX_VALUE_BYTES} bytes.")));
    }
    Ok(())
}

/// Kafka has one error for a number out of range and another for a text that is no number.
fn check_interval(value: &str) -> Result<(), CatalogError> {
    let refusal = match value.trim().parse() {
        Ok(interval_ms) if INTERVALS_MS.contains(&interval_ms) => return Ok(()),
        Ok(_) => Refusal::InvalidRequest,
        Err(_) => Refusal::InvalidConfig,
    };
    let message = format!("{INTERVAL} must be a number from {} to {}.", INTERVALS_MS.start(), INTERVALS_MS.end());
    Err(CatalogError { refusal, message })
}

/// Parses `selector=pattern`. The pattern must match the whole text.
fn pattern(item: &str) -> Result<(&'static str, Regex), CatalogError> {
    let names = SELECTORS.map(|(name, _)| name);
    let parsed = item.split_once('=').and_then(|(selector, pattern)| {
        Some((names.into_iter().find(|name| *name == selector.trim())?, pattern.trim()))
    });
    let (name, pattern) = parsed.ok_or_else(|| {
        invalid(format!("{item:.64} must be selector=pattern with one of the selectors {}.", names.join(", ")))
    })?;
    let compile = |pattern: &str| RegexBuilder::new(pattern).size_limit(MAX_COMPILED_BYTES).build();
    // The pattern is checked alone first, because one like `a)|(b` is valid only inside the anchors.
    let compiled = compile(pattern).and_then(|_| compile(&format!("^(?:{pattern})$")));
    compiled.map(|regex| (name, regex)).map_err(|why| invalid(format!("The pattern for {name} is not valid: {why}.")))
}

fn invalid(message: String) -> CatalogError {
    CatalogError { refusal: Refusal::InvalidConfig, message }
}
