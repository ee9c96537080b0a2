//! Merges the entries of all sources and validates the result.

use std::collections::BTreeMap;

use figment::Figment;
use figment::providers::Serialized;
use figment::value::Value;

use super::declared::DeclaredTopics;
use super::flags::Flags;
use super::settings::{Accepts, RawConfig, SETTINGS, Setting, find};
use super::sources::{Entry, Environment, Origin, collect};
use super::{
    Config, ConfigError, EffectiveSetting, Endpoint, HostPort, LoadedConfig, Ratio, console, limits, listeners,
    securing, shares,
};

/// See [`Config::load`].
pub(super) fn load(flags: &Flags, environment: &Environment) -> Result<LoadedConfig, ConfigError> {
    let sources = collect(flags, environment)?;
    let mut figment = Figment::from(Serialized::defaults(RawConfig::default()));
    let mut winners = BTreeMap::new();
    for entry in sources.entries {
        winners.insert(entry.key.clone(), entry);
    }
    let mut notes = sources.notes;
    for (entry, why) in sources.invalid {
        match winners.get(&entry.key) {
            Some(winner) if winner.origin != entry.origin => {
                notes.push(format!("{why}; it has no effect now, because {} comes from {}", entry.key, winner.origin));
            }
            Some(_) | None => return Err(why),
        }
    }
    for entry in winners.values() {
        if let Some(setting) = find(&entry.key) {
            check(setting, entry)?;
        }
        figment = figment.merge(Serialized::default(&entry.key, entry.value.clone()));
    }
    let figment = limits::reconcile(figment, &winners, &mut notes)?;
    let (figment, derived) = shares::derive(figment, &winners, environment.memory, &mut notes);
    let settings = figment.extract::<RawConfig>().map_err(|error| ConfigError(error.to_string()))?;
    let listeners = listeners::resolve(&settings, &winners, environment)?;
    let set = |key: &&str| winners.get(*key).is_some_and(|entry| entry.origin != Origin::Default);
    let given = SETTINGS.iter().map(|setting| setting.key).filter(set).collect();
    let mut config = Config { given, ..settings.clone().with_listeners(listeners) };
    config.console.bind = config.console.bind.set_by(winners.get("console.bind").map(|entry| &entry.origin));
    listeners::check_distinct(&config)?;
    securing::secure(&mut config, &settings, &environment.dir).map_err(ConfigError)?;
    notes.extend(securing::warnings(&config, &settings));
    Ok(LoadedConfig { values: effective_values(&figment, &winners, &derived), config, notes })
}

/// Validates one value against the type and range of its setting.
fn check(setting: &Setting, entry: &Entry) -> Result<(), ConfigError> {
    let value = &entry.value;
    let wrong =
        |why| ConfigError(format!("{} ({}): {why}: write {}", entry.key, entry.origin, expected(setting.accepts)));
    let good = match setting.accepts {
        Accepts::Switch => value.to_bool().is_some(),
        Accepts::Number { min, max, .. } => {
            value.to_i128().is_some_and(|n| n >= i128::from(min) && n <= i128::from(max))
        }
        Accepts::Age => {
            let least = if is_kafkas(&entry.origin) { 1 } else { 0 };
            whole(value).is_some_and(|ms| ms == -1 || (least..=i128::from(i64::MAX)).contains(&ms))
        }
        Accepts::Choice(words) => value.as_str().is_some_and(|word| words.contains(&word)),
        Accepts::Address => value.as_str().is_some_and(|text| text.parse::<HostPort>().is_ok()),
        Accepts::AddressOrOff => {
            value.as_str().is_some_and(|text| text == console::OFF || text.parse::<HostPort>().is_ok())
        }
        Accepts::Hosts => console::hosts(value).is_some(),
        Accepts::Advertised | Accepts::Directory => value.as_str().is_some_and(|text| !text.is_empty()),
        Accepts::Level => value.as_str().is_some_and(is_level),
        Accepts::Endpoint => value.as_str().is_some_and(|text| Endpoint::read(text).is_some()),
        Accepts::Ratio => Ratio::read(value).is_some(),
        Accepts::Words(words) => value.as_str().is_some_and(|list| are_words(list, words)),
        Accepts::Topics => return DeclaredTopics::read(value).map(drop).map_err(wrong),
        Accepts::Parsed(syntax) => return syntax.show(value).map(drop).map_err(wrong),
    };
    if good { Ok(()) } else { Err(refuse(entry, &expected(setting.accepts))) }
}

/// Whether the value came from a `KAFKA_…` variable.
fn is_kafkas(origin: &Origin) -> bool {
    matches!(origin, Origin::Env(name) if name.starts_with("KAFKA_"))
}

/// Whether a comma-separated list contains only `words`, each at most once.
fn are_words(list: &str, words: &[&str]) -> bool {
    let items = list.split(',').filter(|_| !list.is_empty()).collect::<Vec<_>>();
    items
        .iter()
        .enumerate()
        .all(|(at, item)| words.contains(item) && !items.iter().take(at).any(|before| before == item))
}

/// A directive without `=` must be a level. `EnvFilter` would accept a misspelled level as a module name.
fn is_level(text: &str) -> bool {
    let plain = |word: &str| ["off", "error", "warn", "info", "debug", "trace"].contains(&word);
    let directive = |word: &str| word.split_once('=').map_or_else(|| plain(word), |(_, level)| plain(level));
    text.split(',').all(directive) && tracing_subscriber::EnvFilter::try_new(text).is_ok()
}

/// Describes the valid values, for the reference and for errors that end in "write …".
pub(super) fn expected(accepts: Accepts) -> String {
    match accepts {
        Accepts::Switch => "true or false".to_owned(),
        Accepts::Number { unit: "", min, max } => format!("a whole number from {min} to {max}"),
        Accepts::Number { unit, min, max: i64::MAX } => format!("a whole number of {unit}, {min} or more"),
        Accepts::Number { unit, min, max } => format!("a whole number of {unit} from {min} to {max}"),
        Accepts::Age => "a whole number of milliseconds, 1 or more, or -1 for no limit".to_owned(),
        Accepts::Choice(words) => words.join(" or "),
        Accepts::Address => "an address with a port, such as 0.0.0.0:9092 or [::1]:9092".to_owned(),
        Accepts::AddressOrOff => "an address with a port, such as 127.0.0.1:9645, or off".to_owned(),
        Accepts::Hosts => "host names without scheme or port, such as oncelog,console.example.com".to_owned(),
        Accepts::Advertised => "a name clients can reach, such as broker.example.com:9092 or {hostname}".to_owned(),
        Accepts::Parsed(syntax) => syntax.expected().to_owned(),
        Accepts::Directory => "a directory".to_owned(),
        Accepts::Level => "error, warn, info, debug or trace, or directives like info,oncelog::net=debug".to_owned(),
        Accepts::Endpoint => "an OTLP/HTTP URL, such as http://localhost:4318; https is not supported".to_owned(),
        Accepts::Ratio => "a number from 0 to 1, such as 0.1".to_owned(),
        Accepts::Words(words) => format!("{}, or both with a comma between them", words.join(" or ")),
        Accepts::Topics => {
            "name, partitions and configs for each, or in one line orders:6,audit:1:1:compact".to_owned()
        }
    }
}

fn refuse(entry: &Entry, instead: &str) -> ConfigError {
    let Entry { key, value, origin } = entry;
    ConfigError(format!("{key} is {} ({origin}): write {instead}", quoted(value)))
}

/// Lists the settings in the order of [`SETTINGS`]. Additional listener keys follow the two built-in listeners.
fn effective_values(
    figment: &Figment,
    winners: &BTreeMap<String, Entry>,
    derived: &BTreeMap<&'static str, Origin>,
) -> Vec<EffectiveSetting> {
    let implicit = |key: &str| derived.get(key).cloned().unwrap_or(Origin::Default);
    let line = |key: &str, setting: &Setting| EffectiveSetting {
        key: key.to_owned(),
        value: figment.find_value(key).map(|value| readable(setting, &value)).unwrap_or_default(),
        origin: winners.get(key).map_or_else(|| implicit(key), |entry| entry.origin.clone()),
        description: setting.description,
    };
    let mut lines = Vec::new();
    for setting in SETTINGS {
        if setting.key == "admin.bind" {
            let named = winners.keys().filter(|key| SETTINGS.iter().all(|setting| setting.key != key.as_str()));
            lines.extend(named.filter_map(|key| Some(line(key, find(key)?))));
        }
        lines.push(line(setting.key, setting));
    }
    lines
}

fn readable(setting: &Setting, value: &Value) -> String {
    match setting.accepts {
        Accepts::Topics => DeclaredTopics::read(value).map(|topics| topics.to_string()).unwrap_or_default(),
        Accepts::Hosts => console::hosts(value).unwrap_or_default().join(","),
        Accepts::Parsed(syntax) => syntax.show(value).unwrap_or_default(),
        Accepts::Switch
        | Accepts::AddressOrOff
        | Accepts::Number { .. }
        | Accepts::Age
        | Accepts::Choice(_)
        | Accepts::Words(_)
        | Accepts::Address
        | Accepts::Advertised
        | Accepts::Directory
        | Accepts::Level
        | Accepts::Endpoint
        | Accepts::Ratio => plain(value),
    }
}

/// Formats a value without quotes.
pub(super) fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| quoted(value), str::to_owned)
}

/// Formats a value for an error message, with strings in quotes.
fn quoted(value: &Value) -> String {
    match value {
        Value::String(_, text) => format!("{text:?}"),
        Value::Char(_, character) => format!("{character:?}"),
        Value::Bool(_, on) => on.to_string(),
        Value::Num(_, number) => match whole(value) {
            Some(whole) => whole.to_string(),
            None => number.to_f64().map_or_else(String::new, |float| float.to_string()),
        },
        Value::Empty(..) => String::new(),
        Value::Dict(..) => "a table".to_owned(),
        Value::Array(..) => "a list".to_owned(),
    }
}

pub(super) fn whole(value: &Value) -> Option<i128> {
    value.to_i128().or_else(|| value.to_u128().and_then(|n| i128::try_from(n).ok()))
}
