//! Translates the `KAFKA_…` variables of Kafka's container images, and with them `server.properties`, into settings.

use oncelog_engine::SortedMap;

use super::accepts::Accepts;
use super::kafka_names::{ALIASES, Unit, is_known, properties};
use super::kafka_scopes::Scoped;
use super::kafka_security::{self, RequestedSecurity};
use super::sources::{SourceEntries, ValueOrigin, entry, unquoted};
use super::table::find;
use super::{ConfigError, kafka_file, kafka_listeners, kafka_nodes};

/// The values that are set, by the name of their variable.
pub(super) type Vars = SortedMap<String, Given>;

/// The value of a variable, or of a line in Kafka's file.
#[derive(Clone)]
pub(super) struct Given {
    /// What messages call it.
    pub(super) name: String,
    pub(super) value: String,
    pub(super) origin: ValueOrigin,
}

impl Given {
    pub(super) fn as_variable(&self) -> Variable<'_> {
        Variable { name: &self.name, value: &self.value, origin: &self.origin }
    }
}

const SEPARATOR: &str = "KAFKA_CREATE_TOPICS_SEPARATOR";

/// These settings decide how long data is kept, so an out-of-range value fails startup instead of being clamped.
const RETENTION_KEYS: &[&str] = &[
    "groups.offsets_retention_minutes",
    "producers.id_expiration_ms",
    "topics.cleanup_policy",
    "topics.delete_retention_ms",
    "topics.min_compaction_lag_ms",
    "topics.retention_bytes",
    "topics.retention_ms",
    "transactions.id_expiration_ms",
];

/// A borrowed [`Given`].
#[derive(Clone, Copy)]
pub(super) struct Variable<'a> {
    pub(super) name: &'a str,
    pub(super) value: &'a str,
    pub(super) origin: &'a ValueOrigin,
}

/// Lays the variables over the properties of the file, as Kafka's image does.
pub(super) fn merge(mut vars: Vars, environment: &SortedMap<String, String>) -> Vars {
    // An empty value counts as unset, except where nothing is a value of its own.
    let is_set = |name: &str, value: &str| {
        !unquoted(value).is_empty() || name.ends_with("_DEADLETTERQUEUE_TOPIC_NAME_PREFIX") || name == SEPARATOR
    };
    // In Kafka's file an empty policy keeps all records, which the default would delete.
    vars.retain(|name, given| is_set(name, &given.value) || name.ends_with("_LOG_CLEANUP_POLICY"));
    for (name, value) in environment {
        if name.starts_with("KAFKA_") && is_set(name, value) {
            let origin = ValueOrigin::Env(name.clone());
            vars.insert(name.clone(), Given { name: name.clone(), value: value.clone(), origin });
        }
    }
    vars
}

/// Adds an entry for each supported variable, and one note that lists the unsupported ones.
pub(super) fn add(
    vars: &Vars,
    security: Option<&RequestedSecurity>,
    sources: &mut SourceEntries,
) -> Result<(), ConfigError> {
    let topics = topics(vars);
    let mut given = by_property(vars);
    kafka_nodes::check(&given, sources);
    if let (Some(topics), Some(variable)) = (&topics, given.get_mut("create.topics")) {
        variable.value = topics;
    }
    for (property, key, unit) in ALIASES {
        if let Some(variable) = given.get(*property) {
            match unit {
                Unit::Same => take(variable, key, sources)?,
                Unit::Minutes => take_duration(variable, key, "minutes", 60_000, sources)?,
                Unit::Hours => take_duration(variable, key, "hours", 3_600_000, sources)?,
            }
        }
    }
    for (property, key) in properties() {
        if let Some(variable) = given.get(property) {
            take(variable, key, sources)?;
        }
    }
    sources.entries.extend(kafka_listeners::entries(vars)?);
    let mut scoped = Scoped::new(given, kafka_listeners::renamed(vars)?);
    for listener in scoped.listeners() {
        for (property, key) in
            [("max.connections", "max_connections"), ("max.connection.creation.rate", "max_connections_per_second")]
        {
            if let Some(variable) = scoped.take(Some(&listener), property) {
                take(&variable, &format!("listeners.{listener}.{key}"), sources)?;
            }
        }
    }
    security.map_or(Ok(()), |security| kafka_security::add(&mut scoped, security, sources))?;
    warn_ignored(&scoped.into_unread(), sources);
    Ok(())
}

/// Returns `KAFKA_CREATE_TOPICS` with one topic per line, if a separator is set. As in the original image, each
/// character of the separator splits topics, and it may be shell-quoted, such as `$'\n'`.
fn topics(vars: &Vars) -> Option<String> {
    let topics = unquoted(&vars.get("KAFKA_CREATE_TOPICS")?.value);
    let given = &vars.get(SEPARATOR)?.value;
    let bare = given.trim().trim_start_matches('$');
    let within = |quote: char| bare.strip_prefix(quote)?.strip_suffix(quote);
    let bare = within('\'').or_else(|| within('"')).unwrap_or(if bare.is_empty() { given } else { bare });
    let separators = bare.replace("\\n", "\n").replace("\\t", "\t");
    // Characters that occur inside a declaration never act as separators.
    let ends = |c: char| separators.contains(c) && !c.is_ascii_alphanumeric() && !"._-:=".contains(c);
    Some(topics.replace(ends, "\n"))
}

/// Indexes the variables by Kafka property. The prefix `KAFKA_` overrides Bitnami's `KAFKA_CFG_`.
fn by_property(vars: &Vars) -> SortedMap<String, Variable<'_>> {
    let mut given = SortedMap::new();
    let (bitnamis, plain): (Vec<_>, Vec<_>) = vars.iter().partition(|(name, _)| name.starts_with("KAFKA_CFG_"));
    for (name, value) in bitnamis.into_iter().chain(plain) {
        let property = plain_name(name).trim_start_matches("KAFKA_").to_lowercase().replace('_', ".");
        given.insert(property, value.as_variable());
    }
    given
}

fn plain_name(name: &str) -> String {
    name.replacen("KAFKA_CFG_", "KAFKA_", 1)
}

pub(super) fn take(variable: &Variable<'_>, key: &str, sources: &mut SourceEntries) -> Result<(), ConfigError> {
    let name = variable.name;
    let value = converted(key, variable.value);
    if key == "data_dir" && value.contains(',') {
        let instead = "write one directory: partitions are not spread over several";
        return defer_error(variable, key, format!("{name} is {value:?}, a list: {instead}"), sources);
    }
    let text = match (find(key).map(|setting| setting.accepts), unquoted(&value).parse::<i64>()) {
        (Some(Accepts::Number { min, max, .. }), Ok(number)) => match within(key, number, min, max) {
            Some(fits) if fits != number && number >= 0 => {
                sources.notes.push(format!("{name} is {number}: {fits} is used, the nearest supported value"));
                fits.to_string()
            }
            Some(fits) => fits.to_string(),
            None => return Ok(()),
        },
        // Any negative number means no limit.
        (Some(Accepts::Age), Ok(ms)) => ms.max(-1).to_string(),
        _ => value,
    };
    sources.entries.push(entry(key, &text, variable.origin.clone())?);
    Ok(())
}

/// Rewrites the values that Kafka spells differently.
fn converted(key: &str, value: &str) -> String {
    match (key, unquoted(value).parse::<f64>()) {
        // Kafka takes a fraction for this rate.
        ("topics.compaction_bytes_per_second", Ok(rate)) if rate >= 1.0 => format!("{:.0}", rate.min(1e18)),
        ("groups.consumer_assignors", _) => {
            value.replace("org.apache.kafka.coordinator.group.assignor.", "").to_lowercase().replace("assignor", "")
        }
        _ => value.to_owned(),
    }
}

/// Maps a number into the setting's range, which can be narrower than Kafka's. `None` leaves the setting unchanged.
fn within(key: &str, number: i64, min: i64, max: i64) -> Option<i64> {
    match key {
        // Any negative number means no limit.
        "topics.retention_bytes" => Some(number.max(-1)),
        "net.idle_timeout_ms" if number < 0 => Some(max),
        // Kafka has no limit by default, but oncelog always has one.
        "net.request_memory_bytes" if number < 0 => None,
        _ if number < 0 || RETENTION_KEYS.contains(&key) => Some(number),
        _ => Some(number.clamp(min, max)),
    }
}

/// Converts minutes or hours for a setting in milliseconds.
fn take_duration(
    variable: &Variable<'_>,
    key: &str,
    unit: &str,
    length_ms: i64,
    sources: &mut SourceEntries,
) -> Result<(), ConfigError> {
    let Variable { name, value, .. } = variable;
    let allows_unlimited = key == "topics.retention_ms";
    let ms = match unquoted(value).parse::<i64>() {
        Ok(0) if key == "topics.segment_jitter_ms" => 0,
        Ok(count) if count > 0 => count.saturating_mul(length_ms),
        Ok(count) if count < 0 && allows_unlimited => -1,
        Ok(_) | Err(_) => {
            let end = if allows_unlimited { ", or -1 for no limit" } else { "" };
            let why = format!("{name} is {value:?}: write a whole number of {unit}, 1 or more{end}");
            return defer_error(variable, key, why, sources);
        }
    };
    sources.entries.push(entry(key, &ms.to_string(), variable.origin.clone())?);
    Ok(())
}

/// Records an invalid value. It fails startup only if no later entry overrides `key`.
fn defer_error(
    variable: &Variable<'_>,
    key: &str,
    why: String,
    sources: &mut SourceEntries,
) -> Result<(), ConfigError> {
    let entry = entry(key, variable.value, variable.origin.clone())?;
    sources.entries.push(entry.clone());
    sources.invalid.push((entry, ConfigError(why)));
    Ok(())
}

fn warn_ignored(given: &SortedMap<String, Variable<'_>>, sources: &mut SourceEntries) {
    let mut ignored = Vec::new();
    let mut in_files = SortedMap::<_, Vec<_>>::new();
    for (property, variable) in given {
        if is_known(property) {
            continue;
        }
        if let ValueOrigin::Property { path, line, name } = variable.origin {
            if !kafka_listeners::is_listener_variable(&kafka_file::variable_of(name)) {
                in_files.entry(path).or_default().push(format!("{name} (line {line})"));
            }
        } else if !kafka_listeners::is_listener_variable(variable.name) && !of_kubernetes(&plain_name(variable.name)) {
            ignored.push(variable.name);
        }
    }
    for (path, names) in in_files {
        let path = path.display();
        sources
            .notes
            .push(format!("these properties in {path} have no meaning here and are ignored: {}", names.join(", ")));
    }
    if !ignored.is_empty() {
        sources.notes.push(format!("these variables have no meaning here and are ignored: {}", ignored.join(", ")));
    }
    if let Some(Variable { name, value, .. }) = given.get("log.cleaner.enable")
        && unquoted(value).eq_ignore_ascii_case("false")
    {
        sources.notes.push(format!("{name} is ignored: topics with cleanup.policy=compact are always compacted"));
    }
    if let Some(Variable { name, .. }) = given.get("authorizer.class.name") {
        sources.notes.push(format!(
            "{name} needs ONCELOG_ACL__ENABLED=true with plaintext listeners: clients may do everything"
        ));
    }
}

/// Whether Kubernetes generates this variable for a Service named kafka.
fn of_kubernetes(name: &str) -> bool {
    name == "KAFKA_PORT"
        || name.starts_with("KAFKA_PORT_")
        || name.starts_with("KAFKA_SERVICE_")
        || name.contains("_SERVICE_HOST")
        || name.contains("_SERVICE_PORT")
        || name.contains("_PORT_")
}

#[cfg(test)]
mod tests;
